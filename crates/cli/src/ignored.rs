//! Refuses or reports flags that a command would accept without acting on them.
//!
//! clap drops a flag's `requires` when the required flag conflicts with another one that is present. It also accepts the
//! global flags for every command.

use anyhow::{Result, bail};
use clap::{ArgMatches, CommandFactory, parser::ValueSource};

use self::When::{Always, With, Without};
use super::{Arguments, output::inform};

/// When a flag is ignored. The texts are IDs of other arguments.
#[derive(Clone, Copy)]
enum When {
    Always,
    With(&'static str),
    Without(&'static str),
}

struct Rule {
    /// Each also stands for its subcommands. The empty text stands for all commands.
    commands: &'static [&'static str],
    /// The IDs of the flags.
    flags: &'static [&'static str],
    when: When,
    /// Whether the result would differ from what the flag asks for.
    is_refused: bool,
    why: &'static str,
}

type Names = &'static [&'static str];

const fn refuse(commands: Names, flags: Names, when: When, why: &'static str) -> Rule {
    Rule { commands, flags, when, is_refused: true, why }
}

const fn warn(commands: Names, flags: Names, when: When, why: &'static str) -> Rule {
    Rule { commands, flags, when, is_refused: false, why }
}

const RESTORE: Names = &["restore", "snapshot restore"];
/// The commands that work on the files of the service on this machine.
const ON_HOST: Names = &["serve", "store", "account", "key", "versions add", "versions import", "versions export"];
/// The commands that write files, which a dry run would write all the same.
const WRITE_FILES: Names = &["report", "prometheus dashboards", "snapshot download"];
const OWN_FILES: &str = "this command works on the service's files on this machine. Choose them with --data-dir";
const WRITES: &str = "this command writes files on this machine, and only changes made through the API have a dry run";

/// `restore` itself checks `--version` and `--size`, which may agree with the instance.
const RULES: &[Rule] = &[
    refuse(
        RESTORE,
        &["into_region", "vpc", "subnets", "storage_class", "pod_settings", "options"],
        Without("new"),
        "a restore in place keeps the instance's settings. Use --new NAME, or change them afterwards",
    ),
    warn(RESTORE, &["skip_backup"], With("new"), "a restore into a new instance replaces no data"),
    refuse(&["ctl"], &["dry_run"], Always, "etcdctl has no dry run, and would make the change"),
    refuse(WRITE_FILES, &["dry_run"], Always, WRITES),
    refuse(&["credentials", "env"], &["dry_run"], With("write"), WRITES),
    refuse(ON_HOST, &["endpoint"], Without("data_dir"), OWN_FILES),
    warn(ON_HOST, &["endpoint"], With("data_dir"), "this command works on the files in --data-dir"),
    warn(ON_HOST, &["region", "ca_file"], Always, "this command makes no API request"),
    refuse(
        &["migrate start"],
        &["peer_key"],
        With("peer_ca_key"),
        "it is the key of --peer-cert, and --peer-ca-key is given instead",
    ),
    warn(&["migrate start"], &["peer_key"], With("plain_peers"), "plain peers use no certificates"),
    warn(&["attach"], &["accept_new_cluster"], Without("update"), "it applies only with --update"),
    warn(&["credentials"], &["address"], Without("write"), "it applies only with --write"),
    warn(
        &["prometheus attach"],
        &["retention", "grafana_user", "grafana_password_env"],
        Without("new"),
        "it applies only to a Prometheus that --new creates",
    ),
    warn(&["analyze"], &["timeout"], With("file"), "a file is analyzed on this machine"),
    warn(&["usage"], &["output"], With("csv"), "--csv chooses the format"),
    warn(&["ctl", "serve", "completions"], &["output"], Always, "this command has one output format"),
    warn(&[""], &["timeout"], With("no_wait"), "--no-wait returns at once"),
];

/// `settings` waits for all but its last change even with `--no-wait`.
const WAIT_ANYWAY: Names = &["settings", "modify"];

/// Fails if a flag would be ignored with a wrong result. Warns about the other flags that are ignored.
pub fn check(matches: &ArgMatches) -> Result<()> {
    for warning in warnings(matches)? {
        inform!("warning: {warning}");
    }
    Ok(())
}

fn warnings(mut matches: &ArgMatches) -> Result<Vec<String>> {
    let mut path = Vec::new();
    while let Some((name, below)) = matches.subcommand() {
        path.push(name);
        matches = below;
    }
    // Variables and defaults serve many commands, so only typed flags count.
    let is_typed =
        |id: &str| matches.ids().any(|known| known == id) && matches.value_source(id) == Some(ValueSource::CommandLine);
    let is_meant = |command: &&str| path.starts_with(&command.split_whitespace().collect::<Vec<_>>());
    let mut warnings = Vec::new();
    for rule in RULES.iter().filter(|rule| rule.commands.iter().any(is_meant)) {
        let applies = match rule.when {
            Always => true,
            With("no_wait") if WAIT_ANYWAY.iter().any(is_meant) => false,
            With(other) => is_typed(other),
            Without(other) => !is_typed(other),
        };
        for id in rule.flags.iter().filter(|id| applies && is_typed(id)) {
            let (flag, why) = (spelling(&path, id).unwrap_or_default(), rule.why);
            if rule.is_refused {
                bail!("{flag} cannot be used here: {why}. Nothing was changed");
            }
            warnings.push(format!("{flag} is ignored: {why}"));
        }
    }
    Ok(warnings)
}

/// The flag as it is typed, if the command has it.
fn spelling(path: &[&str], id: &str) -> Option<String> {
    let root = Arguments::command();
    let command = path.iter().try_fold(&root, |command, name| command.find_subcommand(name))?;
    let argument = command.get_arguments().chain(root.get_arguments()).find(|argument| argument.get_id() == id)?;
    Some(format!("--{}", argument.get_long()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(line: &str) -> Result<Vec<String>> {
        warnings(&Arguments::command().try_get_matches_from(line.split(' ')).expect(line))
    }

    #[test]
    fn every_rule_names_flags_that_its_commands_have() {
        for rule in RULES.iter().filter(|rule| rule.commands != [""]) {
            let other = if let With(other) | Without(other) = rule.when { Some(other) } else { None };
            for command in rule.commands {
                let path: Vec<_> = command.split(' ').collect();
                for id in rule.flags.iter().copied().chain(other) {
                    assert!(spelling(&path, id).is_some(), "{command} has no {id}");
                }
            }
        }
    }

    #[test]
    fn flag_that_would_give_a_wrong_result_is_refused() {
        for (line, flag) in [
            ("cetcd restore a --latest --replace --vpc b", "--vpc"),
            ("cetcd snapshot restore a --latest --replace --option metrics=basic", "--option"),
            ("cetcd --dry-run ctl a -- del b", "--dry-run"),
            ("cetcd account list --endpoint https://elsewhere.example", "--endpoint"),
        ] {
            assert!(outcome(line).unwrap_err().to_string().starts_with(flag), "{line}");
        }
    }

    #[test]
    fn only_a_typed_flag_without_effect_gets_a_warning() {
        for (line, count) in [
            ("cetcd restore a --latest --new b --skip-backup", 1),
            ("cetcd restore a --latest --new b --vpc c", 0),
            ("cetcd resize a 3 --no-wait --timeout 5s", 1),
            ("cetcd resize a 3 --no-wait", 0),
            ("cetcd settings a --no-wait --timeout 5s", 0),
            ("cetcd prometheus attach a b --retention 3", 1),
            ("cetcd prometheus attach a b", 0),
        ] {
            assert_eq!(outcome(line).unwrap().len(), count, "{line}");
        }
    }
}
