//! What the command line says of itself: help in groups, completions and manual pages.

use std::path::Path;

use anyhow::{Context, Result};
use clap::{Command, CommandFactory, FromArgMatches, Parser};
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate, Shell, env::Shells};

use super::{
    Arguments, Exit,
    client::Client,
    names,
    output::{self},
    values,
};

/// The variable by which a shell asks for completions.
const COMPLETE: &str = "CETCD_COMPLETE";

/// Every command, by what a person wants to do.
pub const GROUPS: [(&str, &[&str]); 8] = [
    ("Get started", &["serve", "create", "credentials", "ctl"]),
    ("Inspect", &["status", "list", "get", "members", "top", "alarm", "events", "logs", "tasks", "wait"]),
    ("Change", &["apply", "diff", "resize", "upgrade", "modify", "settings", "cancel", "protect", "delete"]),
    (
        "Maintain and repair",
        &["restart", "move-leader", "defrag", "compact", "pause", "resume", "recover", "doctor", "report"],
    ),
    ("Back up and monitor", &["snapshot", "policy", "store", "prometheus", "silence"]),
    ("Control access", &["auth", "internet", "access", "account", "key", "audit"]),
    ("Resources and billing", &["versions", "subnets", "quota", "usage", "renew"]),
    ("Tools", &["context", "api", "completions"]),
];

/// The command line with its help.
pub fn command() -> Command {
    let command = super::arguments::tolerant(Arguments::command());
    let bold = *command.get_styles().get_header();
    let section = |title: &str, lines: Vec<String>| format!("{bold}{title}:{bold:#}\n{}\n", lines.concat());
    let line = |name: &&str| Some(format!("  {name:13}{}\n", command.find_subcommand(name)?.get_about()?));
    let groups = GROUPS.map(|(title, names)| section(title, names.iter().filter_map(line).collect())).concat();
    let codes = section("Exit codes", Exit::ALL.map(|(exit, meaning)| format!("  {}  {meaning}\n", exit as u8)).into());
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}{bold}Options:{bold:#}\n{{options}}{{after-help}}"
    );
    command.help_template(template).after_help(codes)
}

/// Reads the process's arguments. Ends the process where they are wrong, or only help or completions are wanted.
pub fn parse() -> Arguments {
    CompleteEnv::with_factory(|| with_names(command())).var(COMPLETE).complete();
    let matches = command().try_get_matches().unwrap_or_else(|error| values::explain(error).exit());
    Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

/// Lets every argument that names an instance be completed from the service.
fn with_names(command: Command) -> Command {
    let completed = command.mut_args(|argument| {
        let is_instance =
            argument.get_help().is_some_and(|help| help.to_string().starts_with("Name or ID of the instance"));
        if is_instance { argument.add(ArgValueCandidates::new(|| instances().unwrap_or_default())) } else { argument }
    });
    completed.mut_subcommands(with_names)
}

fn instances() -> Result<Vec<CompletionCandidate>> {
    let global = Arguments::try_parse_from(["cetcd", "list"])?.global;
    let all = names::instances(&Client::open(&global)?)?;
    let words = all.iter().flat_map(|instance| [instance.name.clone(), instance.instance_id.clone()]);
    // Another user chose the name, and a shell puts it on the command line as it is.
    let is_plain = |word: &String| word.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter));
    Ok(words.filter(is_plain).map(CompletionCandidate::new).collect())
}

/// Prints the script that a shell completes with.
pub fn completions(shell: Shell, with_names: bool) -> Result<()> {
    let mut script = Vec::new();
    if with_names {
        let shells = Shells::builtins();
        let completer =
            shells.completer(&shell.to_string()).context("name completion is not supported for that shell")?;
        completer.write_registration(COMPLETE, "cetcd", "cetcd", "cetcd", &mut script)?;
    } else {
        clap_complete::generate(shell, &mut command(), "cetcd", &mut script);
    }
    output::write(format_args!("{}", String::from_utf8_lossy(&script)))
}

/// Writes a manual page for each command.
pub fn manual(dir: &Path) -> Result<()> {
    let written = std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(command(), dir));
    written.with_context(|| format!("cannot write to {}", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let command = command();
        let mut shown: Vec<&str> =
            command.get_subcommands().filter(|one| !one.is_hide_set()).map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        shown.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, shown);
    }

    #[test]
    fn no_option_clashes_with_another() {
        command().debug_assert();
    }
}
