//! Shows the characters of a value that a reader cannot see.

use crate::base::shell::is_terminal_control;

/// Whether a character has no glyph, or passes for an ordinary space.
pub fn is_invisible(c: char) -> bool {
    is_terminal_control(c)
        || matches!(
            c,
            '\u{a0}' | '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{180e}' | '\u{2000}'..='\u{200f}'
            | '\u{202f}' | '\u{205f}'..='\u{206f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}' | '\u{fff9}'..='\u{fffb}'
            | '\u{fffe}' | '\u{ffff}' | '\u{e0000}'..='\u{e007f}'
        )
}

/// Replaces the selected characters with YAML's escapes, such as `\n` and `\u001b`. Up to U+FFFF, JSON has the same.
pub fn escape(text: &str, is_selected: impl Fn(char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            _ if !is_selected(c) => escaped.push(c),
            '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
            ..='\u{ffff}' => escaped.extend(["\\u", &format!("{:04x}", u32::from(c))]),
            _ => escaped.extend(["\\U", &format!("{:08x}", u32::from(c))]),
        }
    }
    escaped
}

/// Escapes a value for a table cell or a labelled line, where a line end or a tab would imitate other rows or columns.
pub fn one_line(text: &str) -> String {
    escape(text, is_terminal_control)
}

/// A user's text for a message: on one line, without a backtick that would end inline code, and cut to a bound.
pub fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 128;
    let end = text.char_indices().nth(MAX_CHARS).map_or(text.len(), |(at, _)| at);
    let ellipsis = if end < text.len() { "…" } else { "" };
    escape(&text[..end], |c| c == '`' || is_terminal_control(c)) + ellipsis
}

/// Returns the value with escapes, or `None` if it can be read as it is. Spaces at the end of a line count as invisible,
/// and the characters in `kept` do not. Backslashes are doubled, so different values never get the same escaped form.
pub fn escaped_value(value: &[u8], kept: &[char]) -> Option<String> {
    let is_hidden = |c: char| is_invisible(c) && !kept.contains(&c);
    let is_plain = |text: &str| !text.contains(is_hidden) && !text.ends_with(' ') && !text.contains(" \n");
    if str::from_utf8(value).is_ok_and(is_plain) {
        return None;
    }
    let mut text = String::new();
    for chunk in value.utf8_chunks() {
        text += &escape(&chunk.valid().replace('\\', r"\\"), is_hidden);
        text += &chunk.invalid().escape_ascii().to_string();
    }
    let mark_end = |line: &str| line.strip_suffix(' ').map_or_else(|| line.to_owned(), |line| format!(r"{line}\x20"));
    Some(text.split('\n').map(mark_end).collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_value_with_invisible_characters_is_escaped() {
        for plain in ["", r#"{"a":"\n"}"#, "订单 a\n  b\n", "ก้"] {
            assert_eq!(escaped_value(plain.as_bytes(), &['\n']), None, "{plain}");
        }
        for (value, shown) in [
            (&b"a \nb  "[..], "a\\x20\nb \\x20"),
            (b"\\r\r\n\xff", "\\\\r\\r\n\\xff"),
            ("\u{feff}a\u{a0}\u{200b}\u{e0041}".as_bytes(), r"\ufeffa\u00a0\u200b\U000e0041"),
        ] {
            assert_eq!(escaped_value(value, &['\n']).as_deref(), Some(shown));
        }
    }
}
