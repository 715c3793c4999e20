//! A person at a terminal types the name of what a command destroys. Which commands do follows from the class of their action.

use std::io::{self, IsTerminal};

use anyhow::{Result, ensure};
use cetcd_api::{ActionInfo, Class, DRY_RUN, Record, actions::RestoreEtcdSnapshotRequest};
use serde_json::{Map, Value};

use super::{client::Client, output::inform};

/// Whether the request destroys something, and there is a person to ask. Scripts are not asked.
pub fn is_needed(action: &ActionInfo, parameters: &Map<String, Value>) -> bool {
    let get = |name: &str| parameters.get(name).unwrap_or(&Value::Null);
    let is_into_new_instance = !get(RestoreEtcdSnapshotRequest::FIELD.new_instance.name).is_null();
    let destroys = action.class == Class::Destroy && *get(DRY_RUN.name) != true && !is_into_new_instance;
    destroys && is_run_by_a_person()
}

/// An interactive shell makes each command the leader of the terminal's foreground process group. A script that was
/// started from a terminal leads that group itself, and its commands only inherit the terminal.
fn is_run_by_a_person() -> bool {
    io::stderr().is_terminal() && rustix::termios::tcgetpgrp(io::stdin()) == Ok(rustix::process::getpid())
}

/// Asks; an error where anything else is typed.
pub fn ask(client: &Client, endpoint: &str, action: &ActionInfo, parameters: &Map<String, Value>) -> Result<()> {
    let mut texts = parameters.values().filter_map(Value::as_str);
    let name = match parameters.get(super::names::INSTANCE_ID).and_then(Value::as_str) {
        // Backups outlive their instance.
        Some(id) => client.instance(id).map_or_else(|_| id.to_owned(), |instance| instance.name.clone()),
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
