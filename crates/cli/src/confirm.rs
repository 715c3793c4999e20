//! A person at a terminal types the name of what a command destroys. Which commands do follows from the class of their action.

use std::io::{self, IsTerminal};

use anyhow::{Result, ensure};
use cetcd_api::{ActionInfo, Class, DRY_RUN};
use serde_json::Value;

use super::{
    client::Client,
    output::{inform, text},
};

/// Whether the request destroys something, and there is a person to ask. Scripts are not asked.
pub fn is_needed(action: &ActionInfo, parameters: &Value) -> bool {
    let destroys =
        action.class == Class::Destroy && parameters[DRY_RUN.name] != true && parameters["NewInstance"].is_null();
    destroys && is_run_by_a_person()
}

/// An interactive shell makes each command the leader of the terminal's foreground process group. A script that was
/// started from a terminal leads that group itself, and its commands only inherit the terminal.
fn is_run_by_a_person() -> bool {
    io::stderr().is_terminal() && rustix::termios::tcgetpgrp(io::stdin()) == Ok(rustix::process::getpid())
}

/// Asks; an error where anything else is typed.
pub fn ask(client: &Client, endpoint: &str, action: &ActionInfo, parameters: &Value) -> Result<()> {
    let mut texts = parameters.as_object().into_iter().flatten().filter_map(|(_, value)| value.as_str());
    let name = match parameters["InstanceId"].as_str() {
        // Backups outlive their instance.
        Some(id) => client.instance(id).map_or_else(|_| id.to_owned(), |instance| text(&instance["Name"])),
        None => texts.next().unwrap_or("yes").to_owned(),
    };
    inform!("{} at {endpoint}: {}\nType {name} to continue:", action.name, action.doc.trim());
    let mut typed = String::new();
    io::stdin().read_line(&mut typed)?;
    ensure!(
        typed.trim() == name.trim(),
        "the input does not match {name}, so nothing was changed. Use --yes to skip this prompt"
    );
    Ok(())
}
