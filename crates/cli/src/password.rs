//! Passwords from standard input, environment variables and the terminal.
//!
//! A byte-order mark and the line ending belong to the file, and are removed. Nothing else is: a new password with
//! stray spaces or invisible characters is refused, because its owner may or may not mean them.

use std::{
    env,
    fs::File,
    io::{self, Read},
    os::fd::AsFd,
    sync::OnceLock,
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_text::{describe_confusable, is_invisible, limits, trim};
use console::Term;
use secrecy::SecretString;

use super::{
    confirm,
    output::{Ui, inform},
};

/// The variable with root's password. Commands read it before they ask anybody.
pub const ROOT_PASSWORD_VARIABLE: &str = "CETCD_ROOT_PASSWORD";

/// Reads a new password from the first line of standard input.
pub fn new_from_stdin(ui: &Ui) -> Result<SecretString> {
    let text = cetcd_text::read_line_from(io::stdin(), "standard input", limits::SECRET)?;
    let (password, rest) = text.split_once('\n').unwrap_or((&text, ""));
    ensure!(!password.is_empty(), "standard input contains no password on its first line");
    check_new(password).context("cannot use the password from standard input")?;
    if !trim(rest).is_empty() {
        inform!(ui, "warning: standard input has several lines. Only the first is used as the password.");
    }
    Ok(password.into())
}

/// Reads an existing password from the first line of standard input. It may contain any character.
pub fn existing_from_stdin() -> Result<String> {
    existing_from(io::stdin())
}

/// Like [`existing_from_stdin`], but leaves everything after the first line unread.
pub fn existing_from_first_line() -> Result<String> {
    // `io::stdin` has a buffer, which would swallow the start of what follows.
    let mut input = File::from(io::stdin().as_fd().try_clone_to_owned()?).take(limits::SECRET + 1);
    let mut line = Vec::new();
    let mut byte = [0];
    while byte != *b"\n" && input.read(&mut byte).context("cannot read standard input")? == 1 {
        line.push(byte[0]);
    }
    existing_from(line.as_slice())
}

fn existing_from(input: impl Read) -> Result<String> {
    let text = cetcd_text::read_line_from(input, "standard input", limits::SECRET)?;
    let password = text.lines().next().filter(|line| !line.is_empty());
    Ok(password.context("standard input contains no password on its first line")?.to_owned())
}

/// Reads a new password from a variable. Returns `None` if the variable is unset or empty.
pub fn new_from_variable(name: &str) -> Result<Option<String>> {
    let Some(password) = from_variable(name)?.filter(|password| !password.is_empty()) else { return Ok(None) };
    check_new(&password).with_context(|| format!("cannot use the password in {name}"))?;
    Ok(Some(password))
}

/// Returns root's present password: from its variable, or else from a person, who is asked only once.
pub fn current_root_password() -> Result<Option<SecretString>> {
    static TYPED_PASSWORD: OnceLock<SecretString> = OnceLock::new();

    if let Some(password) = from_variable(ROOT_PASSWORD_VARIABLE)?.filter(|password| !password.is_empty()) {
        return Ok(Some(password.into()));
    }
    let terminal = Term::stderr();
    if TYPED_PASSWORD.get().is_none() && terminal.is_term() && confirm::should_prompt(false) {
        terminal.write_str("Password of the etcd user root: ")?;
        let typed = terminal.read_secure_line().context("cannot read the password from the terminal")?;
        if !typed.is_empty() {
            TYPED_PASSWORD.get_or_init(|| typed.into());
        }
    }
    Ok(TYPED_PASSWORD.get().cloned())
}

/// Reads the password of the etcd user that takes snapshots, if there is such a user.
pub fn for_snapshots(user: Option<&str>) -> Result<Option<String>> {
    user.map_or(Ok(None), |_| from_variable("CETCD_SNAPSHOT_PASSWORD"))
}

/// Reads a password from a variable. Removes the byte-order mark and the final CR, which `$(cat FILE)` keeps.
pub fn from_variable(name: &str) -> Result<Option<String>> {
    let Some(value) = env::var_os(name) else { return Ok(None) };
    let text = value.to_str().with_context(|| format!("{name} must be UTF-8 text"))?;
    Ok(Some(text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned()))
}

fn check_new(password: &str) -> Result<()> {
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
