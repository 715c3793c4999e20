//! Prints the code's declarations as data, from which `scripts/docs` generates the reference pages and the runbooks.

use anyhow::Result;
use cetcd_core::report::{condition::ConditionKind, event::EventKind};
use cetcd_rules::diagnosis::causes::{CAUSES, CauseEntry};
use cetcd_text::Text;
use clap::Command;
use serde_json::{Value, json};

use crate::{Global, help, output::Format};

/// Print the data that the reference docs are generated from
#[derive(Debug, clap::Args)]
pub struct Reference {}

pub fn print(global: &Global, _: &Reference) -> Result<()> {
    let both = |text: Text<&'static str>| [text.en, text.zh];
    let condition = |kind: ConditionKind| json!({ "Name": kind.as_str(), "Alert": kind.alert(), "Severity": kind.severity(), "Trouble": both(kind.trouble()), "Advice": both(kind.advice()) });
    let event = |kind: &EventKind| json!({ "Name": kind.as_str(), "Meaning": kind.meaning() });
    let all = json!({
        "Conditions": ConditionKind::ALL.map(condition).to_vec(),
        "Causes": CAUSES.iter().map(cause_to_json).collect::<Vec<_>>(),
        "Events": EventKind::ALL.iter().map(event).collect::<Vec<_>>(),
        "Commands": command_help_entries(&help::command(), "cetcd"),
    });
    global.ui.print_as(Format::Json, &all)
}

fn cause_to_json(entry: &CauseEntry) -> Value {
    let explained = ConditionKind::ALL.into_iter().filter(|kind| (entry.explains)(*kind));
    json!({
        "Name": entry.name,
        "Summary": entry.summary,
        "Advice": entry.advice,
        "Scope": format!("{:?}", entry.scope),
        "Explains": explained.map(ConditionKind::as_str).collect::<Vec<_>>(),
        "CanLoseData": !entry.losses.is_empty(),
    })
}

/// The help of a command and of all its subcommands. Global options appear only in the top-level help.
fn command_help_entries(command: &Command, path: &str) -> Vec<Value> {
    let own = command.clone().bin_name(path).term_width(100).disable_help_subcommand(true);
    let help = own
        .mut_args(|argument| if argument.get_env().is_some() { argument.hide_env_values(true) } else { argument })
        .render_help();
    let below = command.get_subcommands().filter(|one| !one.is_hide_set());
    let below = below.flat_map(|one| command_help_entries(one, &format!("{path} {}", one.get_name())));
    std::iter::once(json!({ "Name": path, "Help": help.to_string() })).chain(below).collect()
}
