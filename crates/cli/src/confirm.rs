//! Confirmation prompts. A person at a terminal types the name of the thing that a command destroys. [`should_prompt`]
//! decides whether any prompt is shown.

pub mod choice;
mod losses;

use std::{
    fs::File,
    io::{self, IsTerminal, Write},
    os::fd::AsFd,
};

use anyhow::{Result, bail, ensure};
use cetcd_api::{
    Action, ActionInfo, Class, DRY_RUN, Record,
    actions::{
        DisableEtcdAuth, RestoreEtcdSnapshot, RestoreEtcdSnapshotRequest, RevokeEtcdCertificate, RotateEtcdCredentials,
        RotateEtcdCredentialsRequest,
    },
    structures::Etcd,
};
use serde_json::{Map, Value};

pub use self::losses::BackupSummary;
use super::{
    client::{Client, Error, unless_refused},
    external::is_external,
    names,
    output::{Ui, inform, one_line, wrap_for_terminal},
};

/// Whether a request needs confirmation: it destroys data, locks clients out at once, or opens the data to every
/// client.
pub fn is_needed(action: &ActionInfo, parameters: &Map<String, Value>) -> bool {
    let get = |name: &str| parameters.get(name).unwrap_or(&Value::Null);
    let rotation = RotateEtcdCredentialsRequest::FIELD;
    let is_drastic = if action.name == RotateEtcdCredentials::INFO.name {
        *get(rotation.overlap_seconds.name) == 0 || *get(rotation.end_overlap.name) == true
    } else if action.class == Class::Destroy {
        get(RestoreEtcdSnapshotRequest::FIELD.new_instance.name).is_null()
    } else {
        [DisableEtcdAuth::INFO.name, RevokeEtcdCertificate::INFO.name].contains(&action.name)
    };
    is_drastic && *get(DRY_RUN.name) != true
}

/// Whether to ask for confirmation: `--yes` or an earlier answer has not given it, and the input is a terminal.
pub fn should_prompt(is_confirmed: bool) -> bool {
    !is_confirmed && io::stdin().is_terminal()
}

/// Refuses a name that another instance has, because no command could then use it. The errors of `check` come first.
/// `renamed` is the name or ID of the instance that gets the name, if that instance exists.
pub fn check_name_reuse(
    client: &Client,
    name: &str,
    renamed: Option<&str>,
    check: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let own = renamed.and_then(|renamed| client.instance_id_cache().get(renamed).cloned());
    let mut others = unless_refused(names::ids_for_name(client, name))?.unwrap_or_default();
    if renamed.is_some() || !others.is_empty() {
        client.ui().forget_names();
    }
    if others.is_empty() || own.is_some_and(|own| others.contains(&own)) {
        return Ok(());
    }

    check()?;
    others.sort();
    bail!("the name {name} is already used by {}, so nothing was changed. Choose another name", others.join(" and "))
}

/// Refuses a risk that the user may not know of, unless a person can be asked about it. `--yes` does not accept such a
/// risk. `step` says how to accept it on the command line.
pub fn require_person(client: &Client, step: &str) -> Result<()> {
    ensure!(should_prompt(client.is_confirmed()), "nothing was changed. {step}");
    Ok(())
}

/// Whether a change is about to be made, and there is a person who has not confirmed it.
pub fn is_interactive(client: &Client) -> bool {
    !client.is_dry_run() && should_prompt(client.is_confirmed())
}

/// Explains what the request destroys, and fails unless the person types the name of its subject.
/// `outcome` has the sentences of the request's dry run.
fn prompt_for_request(
    client: &Client,
    action: &ActionInfo,
    parameters: &Map<String, Value>,
    outcome: &[String],
) -> Result<()> {
    let id = parameters.get(names::INSTANCE_ID).and_then(Value::as_str);
    // Backups outlive their instance.
    let instance = id.and_then(|id| client.instance(id).ok());
    let instance = instance.as_deref();
    let name = instance
        .map(|one| one.name.as_str())
        .or(id)
        .or_else(|| parameters.values().find_map(Value::as_str))
        .unwrap_or("yes");
    let backups = id.map_or_default(|id| BackupSummary::fetch(client, id));
    let subject = instance.map_or_else(|| name.to_owned(), instance_label);
    let loss = losses::describe(action.name, parameters, &subject, instance.is_some_and(is_external), &backups);
    let loss = loss.unwrap_or_else(|| action.doc.to_owned());
    explain_loss(client, &outcome.iter().fold(loss, |text, line| text + "\n" + line));
    require_typed_name(client.ui(), name)
}

/// Asks for confirmation if the request needs it, and none was given yet.
pub fn prompt_if_needed(client: &Client, info: &ActionInfo, parameters: &Map<String, Value>) -> Result<()> {
    let is_only_checked = client.is_dry_run() && info.takes_dry_run();
    if is_only_checked || !is_needed(info, parameters) || !should_prompt(client.is_confirmed()) {
        return Ok(());
    }
    // Check with a dry run first, so that the user is not asked to confirm a request that will be refused. A prompt for
    // several requests has no parameters to check.
    let mut outcome = Vec::new();
    if !parameters.is_empty() {
        let mut trial = parameters.clone();
        trial.insert(DRY_RUN.name.to_owned(), true.into());
        match client.api().call_raw(info.name, trial) {
            Err(Error::DryRun { warnings }) if info.name == RestoreEtcdSnapshot::INFO.name => {
                super::recovery::print_warnings(client.ui(), &warnings);
            }
            Err(Error::DryRun { warnings }) => outcome = warnings,
            Ok(_) => {}
            Err(error) => return Err(error.into()),
        }
    }
    prompt_for_request(client, info, parameters, &outcome)?;
    client.set_confirmed();
    Ok(())
}

/// An instance as a prompt names it.
pub fn instance_label(instance: &Etcd) -> String {
    format!("{} ({})", one_line(&instance.name), instance.instance_id)
}

/// Prints what a command destroys, on which server and in which account.
pub fn explain_loss(client: &Client, loss: &str) {
    let ui = client.ui();
    let account = super::caller::account_line(client);
    let text = wrap_for_terminal(
        &format!("{}\nServer: {}\n{account}", ui.with_commands(loss), client.endpoint()),
        &console::Term::stderr(),
    );
    ui.erase_progress();
    // If the terminal is gone, the question fails.
    let _ = write_to_terminal(&format!("{}\n", ui.format_message(&text)));
}

/// Shows a part of a question. If stderr is redirected, the text goes to the terminal that the answer is read from.
fn write_to_terminal(text: &str) -> io::Result<()> {
    if io::stderr().is_terminal() {
        return io::stderr().lock().write_all(text.as_bytes());
    }
    File::from(io::stdin().as_fd().try_clone_to_owned()?).write_all(text.as_bytes())
}

/// Prints sentences at the terminal's width.
pub fn print_wrapped(ui: &Ui, text: &str) {
    inform!(ui, "{}", wrap_for_terminal(&ui.with_commands(text), &console::Term::stderr()));
}

/// Asks, and returns the typed line.
pub fn read_answer(ui: &Ui, question: &str) -> Result<String> {
    ui.erase_progress();
    write_to_terminal(&format!("{} ", one_line(question)))?;
    let mut typed = String::new();
    io::stdin().read_line(&mut typed)?;
    ensure!(!typed.is_empty(), "there was no answer, so nothing was changed");
    Ok(typed.trim().to_owned())
}

/// Asks a question whose default is no.
pub fn ask_yes_no(ui: &Ui, question: &str) -> bool {
    read_answer(ui, question).is_ok_and(|typed| matches!(cetcd_text::normalize_keyword(&typed).as_str(), "y" | "yes"))
}

/// Like `ask_yes_no`, but first names the account whose instance is about to change.
pub fn ask_yes_no_with_account(client: &Client, question: &str) -> bool {
    let ui = client.ui();
    ui.erase_progress();
    write_to_terminal(&format!("{}\n", one_line(&super::caller::account_line(client)))).is_ok()
        && ask_yes_no(ui, question)
}

/// Fails unless the person types `name`.
pub fn require_typed_name(ui: &Ui, name: &str) -> Result<()> {
    let typed = read_answer(ui, &format!("Type {name} to continue:"))?;
    ensure!(
        typed == name.trim(),
        "the input does not match {name}, so nothing was changed. Use --yes to skip this prompt"
    );
    Ok(())
}
