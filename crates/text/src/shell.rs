//! Quoting for commands that are printed for a user to paste.

/// Returns `text` as one shell word, quoted if a shell would otherwise split or expand it.
///
/// Control characters are written as escapes in `$'…'`, so the word is also safe to print on a terminal. So is a
/// backtick, which would end the inline code around the command.
pub fn quote(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_.:@/=,+%".contains(c);
    // zsh expands a leading `=`.
    if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) {
        return text.to_owned();
    }
    if !text.contains(|c| c == '`' || is_terminal_control(c)) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    let escaped = |c: char| match c {
        '\'' | '\\' => format!("\\{c}"),
        '`' => r"\x60".to_owned(),
        _ if is_terminal_control(c) => c.to_string().as_bytes().escape_ascii().to_string(),
        _ => c.to_string(),
    };
    format!("$'{}'", text.chars().map(escaped).collect::<String>())
}

/// Returns true for control characters, line separators and the marks that reverse the direction of text.
pub fn is_terminal_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        for plain in ["orders", "订单", "--endpoints=https://10.0.0.1:2379"] {
            assert_eq!(quote(plain), plain);
        }
        for special in ["", "my app", "$HOME", "a;b", "~", "*", "https://[::1]:2379", "=ls", "#1"] {
            assert_eq!(quote(special), format!("'{special}'"));
        }
        assert_eq!(quote("`ls`"), r"$'\x60ls\x60'");
        assert_eq!(quote("Bob's"), r"'Bob'\''s'");
        assert_eq!(quote("a\n'\u{1b}\u{9b}"), r"$'a\n\'\x1b\xc2\x9b'");
    }
}
