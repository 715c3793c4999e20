//! Passwords from environment variables, and the check of a new password.
//!
//! A byte-order mark and the line ending belong to the file, and are removed. Nothing else is: a new password with
//! stray spaces or invisible characters is refused, because its owner may or may not mean them.

use std::env;

use anyhow::{Context, Result, bail, ensure};
use cetcd_text::{describe_confusable, is_invisible, trim};

/// The variable with root's password. Commands read it before they ask anybody.
pub const ROOT_PASSWORD_VARIABLE: &str = "CETCD_ROOT_PASSWORD";

/// Reads a new password from a variable. Returns `None` if the variable is unset or empty.
pub fn new_from_variable(name: &str) -> Result<Option<String>> {
    let Some(password) = from_variable(name)?.filter(|password| !password.is_empty()) else { return Ok(None) };
    check_new(&password).with_context(|| format!("cannot use the password in {name}"))?;
    Ok(Some(password))
}

/// Reads a password from a variable. Removes the byte-order mark and the final CR, which `$(cat FILE)` keeps.
pub fn from_variable(name: &str) -> Result<Option<String>> {
    let Some(value) = env::var_os(name) else { return Ok(None) };
    let text = value.to_str().with_context(|| format!("{name} must be UTF-8 text"))?;
    Ok(Some(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned()))
}

/// Refuses a new password that has stray spaces or invisible characters.
pub fn check_new(password: &str) -> Result<()> {
    // Persian words and emoji contain joiners.
    let is_stray = |character: &char| is_invisible(*character) && !matches!(character, '\u{200c}' | '\u{200d}');
    if let Some(name) = password.chars().find(is_stray).and_then(describe_confusable) {
        bail!("it contains {name}. Remove that character");
    }
    ensure!(
        trim(password) == password,
        "it starts or ends with a space or an invisible character. Remove that character"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stray_characters_in_a_new_password_are_named() {
        for (password, cause) in [
            ("hunter2 ", "ends with a space"),
            (" hunter2", "ends with a space"),
            ("hunter2\u{200d}", "an invisible character"),
            ("hunter2\u{a0}x", "a no-break space (U+00A0)"),
            ("hunter2\u{200b}", "U+200B"),
        ] {
            let message = check_new(password).unwrap_err().to_string();
            assert!(message.contains(cause) && !message.contains("hunter2"), "{message}");
        }
    }

    #[test]
    fn visible_characters_and_inner_spaces_are_accepted() {
        for password in ["correct horse", "\"quoted\"", "密码，Ａ", "👨\u{200d}💻", "#$\\"] {
            assert!(check_new(password).is_ok(), "{password}");
        }
    }
}
