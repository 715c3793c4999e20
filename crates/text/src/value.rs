//! Single values: words from a fixed list, lists and paths.

use std::path::{Path, PathBuf};

/// Returns true for a character that is not displayed or that only looks like a space.
pub fn is_invisible(character: char) -> bool {
    let is_format = matches!(
        character,
        '\u{ad}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
    );
    is_format || character.is_control() || (character.is_whitespace() && character != ' ')
}

/// The value of an environment variable, unless it is empty.
pub fn non_empty_env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| trim(&value).to_owned()).filter(|value| !value.is_empty())
}

/// Removes spaces and invisible characters from both ends.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|character| character == ' ' || is_invisible(character))
}

/// Returns the form in which a word is compared with a fixed list: trimmed, in lower case and without full-width forms.
pub fn normalize_keyword(text: &str) -> String {
    trim(text).chars().map(|character| half_width(character).unwrap_or(character).to_ascii_lowercase()).collect()
}

/// Returns the ASCII character for the full-width form that a Chinese or Japanese input method types.
pub(crate) fn half_width(character: char) -> Option<char> {
    matches!(character, '\u{ff01}'..='\u{ff5e}').then(|| char::from_u32(u32::from(character) - 0xfee0)).flatten()
}

/// Splits at commas and line breaks, trims the items and drops empty ones.
pub fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', '，', '\n']).map(trim).filter(|item| !item.is_empty())
}

/// Writes invisible characters as `<U+00A0>`, so that an error can show them.
pub fn reveal_invisible(text: &str) -> String {
    let shown = |c: char| if is_invisible(c) { format!("<U+{:04X}>", u32::from(c)) } else { c.to_string() };
    text.chars().map(shown).collect()
}

/// The reason why the start of a path cannot be expanded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path starts at the home directory, which is unknown.
    #[error("the path starts at the home directory, but HOME is not set. Use an absolute path")]
    NoHome,
    /// The path starts with `~USER/`.
    #[error("`~USER/` is not supported. Use `~/` or an absolute path")]
    OtherUser,
}

/// Trims a path and expands a leading `~` or `$HOME`. A path that exists exactly as written is not changed, because it
/// may already hold data.
pub fn expand_path(text: &str) -> Result<PathBuf, PathError> {
    expand_home(text, std::env::home_dir().as_deref())
}

fn expand_home(text: &str, home: Option<&Path>) -> Result<PathBuf, PathError> {
    let trimmed = trim(text);
    if trimmed.is_empty() || Path::new(text).exists() {
        return Ok(text.into());
    }
    let (first, rest) = trimmed.split_once('/').unwrap_or((trimmed, ""));
    match first {
        "~" | "$HOME" | "${HOME}" => Ok(home.ok_or(PathError::NoHome)?.join(rest.trim_start_matches('/'))),
        _ if first.starts_with('~') && first != trimmed => Err(PathError::OtherUser),
        _ => Ok(trimmed.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keyword_ignores_case_width_and_surrounding_spaces() {
        for word in ["warn", "WARN", "Warn", "ｗａｒｎ", "ＷＡＲＮ"] {
            for space in ["", " ", "\t", "\r", "\u{a0}", "\u{200b}", "\u{3000}", "\u{feff}"] {
                assert_eq!(normalize_keyword(&format!("{space}{word}{space}")), "warn");
            }
        }
        assert_eq!(normalize_keyword("wa rn."), "wa rn.");
    }

    #[test]
    fn list_items_are_trimmed_and_empty_ones_dropped() {
        assert_eq!(split_list(" a,\u{a0}b，c\r\nd,,").collect::<Vec<_>>(), ["a", "b", "c", "d"]);
    }

    #[test]
    fn reveal_shows_only_invisible_characters() {
        assert_eq!(reveal_invisible("a b\u{a0}订\r"), "a b<U+00A0>订<U+000D>");
    }

    #[test]
    fn home_is_expanded_only_at_the_start() {
        let expanded = |text| expand_home(text, Some(Path::new("/home/ann")));
        for text in ["~/cetcd", "~//cetcd", "$HOME/cetcd", "${HOME}/cetcd", " ~/cetcd\r"] {
            assert_eq!(expanded(text).unwrap(), Path::new("/home/ann/cetcd"), "{text:?}");
        }
        for text in ["a/~/b", "~draft", "-", "", "$HOMES/a"] {
            assert_eq!(expanded(text).unwrap(), Path::new(text));
        }
        assert_eq!(expanded("~bob/cetcd"), Err(PathError::OtherUser));
        assert_eq!(expand_home("~/cetcd", None), Err(PathError::NoHome));
    }

    #[test]
    fn existing_path_is_not_changed() {
        let dir = tempfile::tempdir().unwrap();
        let spaced = dir.path().join("data ");
        assert_eq!(expand_path(spaced.to_str().unwrap()).unwrap(), dir.path().join("data"));
        std::fs::create_dir(&spaced).unwrap();
        assert_eq!(expand_path(spaced.to_str().unwrap()).unwrap(), spaced);
    }
}
