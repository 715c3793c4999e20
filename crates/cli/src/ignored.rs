//! Refuses or reports flags that a command would accept without acting on them.
//!
//! clap drops a flag's `requires` when the required flag conflicts with another one that is present. It also accepts
//! the global flags for every command.

use anyhow::{Result, bail};
use clap::{Arg, builder::CommandExt};

pub use self::When::{Always, With, Without};
use super::{
    declaration::{AlwaysWaits, Invocation, OnHost},
    output::{Ui, inform},
};

/// The flags that a command and its subcommands accept without acting on them.
#[derive(Debug, Clone)]
pub struct Ignores(pub Vec<Rule>);

impl CommandExt for Ignores {}

/// The condition under which a flag is ignored. Each string is the ID of another argument.
#[derive(Debug, Clone, Copy)]
pub enum When {
    Always,
    With(&'static str),
    Without(&'static str),
}

/// Flags that a command ignores under one condition.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// The IDs of the flags.
    flags: &'static [&'static str],
    when: When,
    /// Whether the flag is refused, because ignoring it would give another result than the user asked for.
    is_refused: bool,
    why: &'static str,
}

impl Rule {
    /// The same rule under another condition.
    pub const fn only(self, when: When) -> Self {
        Self { when, ..self }
    }
}

/// A rule that refuses the flags, because ignoring them would give a wrong result.
pub const fn refuse(flags: &'static [&'static str], when: When, why: &'static str) -> Rule {
    Rule { flags, when, is_refused: true, why }
}

/// A rule for flags that are harmless to ignore.
pub const fn warn(flags: &'static [&'static str], when: When, why: &'static str) -> Rule {
    Rule { flags, when, is_refused: false, why }
}

/// For a command that would write its files even in a dry run.
pub const WRITES_FILES: Rule = refuse(
    &["dry_run"],
    Always,
    "this command writes files on this machine, and only changes made through the API have a dry run",
);

pub const ONE_FORMAT: Rule = warn(&["output"], Always, "this command has one output format");

const ON_HOST_RULES: [Rule; 3] = [
    refuse(
        &["endpoint"],
        Without("data_dir"),
        "this command works on the service's files on this machine. Choose them with --data-dir",
    ),
    warn(&["endpoint"], With("data_dir"), "this command works on the files in --data-dir"),
    warn(&["region", "ca_file"], Always, "this command makes no API request"),
];

const NO_WAIT_RULE: Rule = warn(&["timeout"], With("no_wait"), "--no-wait returns at once");

/// Fails if a flag would be ignored with a wrong result. Warns about the other flags that are ignored.
pub fn check(ui: &Ui, invoked: &Invocation<'_>) -> Result<()> {
    for warning in warnings(invoked)? {
        inform!(ui, "warning: {warning}");
    }
    Ok(())
}

fn rules(invoked: &Invocation<'_>) -> Vec<Rule> {
    let mut rules = Vec::new();
    if invoked.declared::<OnHost>().is_some() {
        rules.extend(ON_HOST_RULES);
    }
    for Ignores(own) in invoked.path.iter().filter_map(|command| command.get::<Ignores>()) {
        rules.extend(own);
    }
    if invoked.declared::<AlwaysWaits>().is_none() {
        rules.push(NO_WAIT_RULE);
    }
    rules
}

fn warnings(invoked: &Invocation<'_>) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    for rule in rules(invoked) {
        // Variables and defaults serve many commands, so only typed flags count.
        let applies = match rule.when {
            Always => true,
            With(other) => invoked.is_on_command_line(other),
            Without(other) => !invoked.is_on_command_line(other),
        };
        for id in rule.flags.iter().filter(|id| applies && invoked.is_on_command_line(id)) {
            let flag = invoked.argument(id).and_then(Arg::get_long).unwrap_or(id);
            if rule.is_refused {
                bail!("--{flag} cannot be used here: {}. Nothing was changed", rule.why);
            }
            warnings.push(format!("--{flag} is ignored: {}", rule.why));
        }
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{declaration, help};

    fn outcome(line: &str) -> Result<Vec<String>> {
        declaration::invoke(line, warnings)
    }

    #[test]
    fn every_rule_names_flags_that_its_command_has() {
        let root = help::command();
        for (path, command) in declaration::all_subcommands(&root) {
            for rule in command.get::<Ignores>().map_or(&ON_HOST_RULES[..], |own| &own.0) {
                let other = if let With(other) | Without(other) = rule.when { Some(other) } else { None };
                for id in rule.flags.iter().copied().chain(other) {
                    let mut arguments = command.get_arguments().chain(root.get_arguments());
                    assert!(arguments.any(|argument| argument.get_id() == id), "{path} has no {id}");
                }
            }
        }
    }

    #[test]
    fn flag_that_would_give_a_wrong_result_is_refused() {
        for (line, flag) in [
            ("cetcd restore a --at latest --replace --vpc b", "--vpc"),
            ("cetcd snapshot restore a --at latest --replace --option metrics=basic", "--option"),
            ("cetcd --dry-run ctl a -- del b", "--dry-run"),
            ("cetcd account list --endpoint https://elsewhere.example", "--endpoint"),
        ] {
            assert!(outcome(line).unwrap_err().to_string().starts_with(flag), "{line}");
        }
    }

    #[test]
    fn only_a_typed_flag_without_effect_gets_a_warning() {
        for (line, count) in [
            ("cetcd restore a --at latest --new b --skip-backup", 1),
            ("cetcd restore a --at latest --new b --vpc c", 0),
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
