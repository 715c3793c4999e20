//! A person at a terminal types the name of what a command destroys. Which commands do follows from the class of their action.

use std::io::{self, IsTerminal};

use anyhow::{Result, ensure};
use cetcd_api::{ActionInfo, Class, DRY_RUN, Record, actions::RestoreEtcdSnapshotRequest};
use serde_json::{Map, Value};

use super::{
    client::{Client, unless_refused},
    names,
    output::inform,
};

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

/// Warns if another instance has `name` already, and asks a person whether to continue. `renamed` is the name or ID of
/// the instance that gets the name, if that instance exists.
pub fn name_reuse(client: &Client, name: &str, renamed: Option<&str>) -> Result<()> {
    let own = renamed.and_then(|renamed| client.names().get(renamed).cloned());
    let mut others = unless_refused(names::existing(client, name))?.unwrap_or_default();
    if others.is_empty() || own.is_some_and(|own| others.contains(&own)) {
        return Ok(());
    }
    others.sort();
    inform!(
        "warning: the name {name} is already used by {}. Commands need an ID to tell such instances apart.",
        others.join(" and ")
    );
    if client.is_confirmed() || client.is_dry_run() || !is_run_by_a_person() {
        return Ok(());
    }
    inform!("Use the name again? [y/N]");
    let mut typed = String::new();
    io::stdin().read_line(&mut typed)?;
    ensure!(
        matches!(typed.trim().to_lowercase().as_str(), "y" | "yes"),
        "nothing was changed. Choose another name, or use --yes to skip this prompt"
    );
    Ok(())
}

/// Asks; an error where anything else is typed.
pub fn ask(client: &Client, endpoint: &str, action: &ActionInfo, parameters: &Map<String, Value>) -> Result<()> {
    let mut texts = parameters.values().filter_map(Value::as_str);
    let name = match parameters.get(names::INSTANCE_ID).and_then(Value::as_str) {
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
