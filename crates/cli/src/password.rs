//! Passwords from standard input and the terminal. [`cetcd_server::command::password`] has the rules for them.

use std::{
    fs::File,
    io::{self, IsTerminal, Read},
    os::fd::AsFd,
    sync::OnceLock,
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_server::command::password::check_new;
pub use cetcd_server::command::password::{ROOT_PASSWORD_VARIABLE, from_variable, new_from_variable};
use cetcd_text::{limits, trim};
use console::Term;
use secrecy::SecretString;

use super::{
    confirm,
    output::{Ui, inform},
};

/// Where the password comes from: CETCD_ROOT_PASSWORD, standard input, or the terminal.
#[derive(Debug, clap::Args)]
pub struct Source {
    /// Read the root password from standard input instead of CETCD_ROOT_PASSWORD or a prompt
    #[arg(long)]
    pub password_stdin: bool,
}

impl Source {
    /// The password from standard input or the variable.
    pub fn read_without_prompt(&self, ui: &Ui) -> Result<Option<SecretString>> {
        if self.password_stdin {
            new_from_stdin(ui).map(Some)
        } else {
            Ok(new_from_variable(ROOT_PASSWORD_VARIABLE)?.map(Into::into))
        }
    }
}

/// Asks twice for a password, once `check` has accepted the command. Returns `None` without a terminal or an answer.
pub fn prompt_for_password(prompt: &str, check: impl FnOnce() -> Result<()>) -> Result<Option<SecretString>> {
    let terminal = Term::stderr();
    if !(io::stdin().is_terminal() && terminal.is_term()) {
        return Ok(None);
    }
    check()?;
    let ask = |prompt: &str| -> Result<String> {
        terminal.write_str(prompt)?;
        terminal.read_secure_line().context("cannot read the password from the terminal")
    };
    let password = ask(prompt)?;
    if password.is_empty() {
        return Ok(None);
    }
    if ask("Repeat the password: ")? != password {
        bail!("the passwords do not match. Nothing was changed");
    }
    Ok(Some(password.into()))
}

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
