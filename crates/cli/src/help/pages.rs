//! The layout of a command's help page: examples first, and rare flags last.

use clap::{Arg, Command};

use super::examples;

/// The flags that few people need, in whichever command they appear.
const RARE: &[&str] = &[
    "accept-loss",
    "accept-new-cluster",
    "address",
    "after",
    "bucket",
    "client-ca",
    "client-ca-cert",
    "client-ca-key",
    "client-ca-root",
    "discard-data",
    "discard-v2-data",
    "drop-leases",
    "election-timeout",
    "escaped",
    "exclude",
    "heartbeat-interval",
    "index",
    "into-region",
    "json",
    "latest",
    "lease-checkpoints",
    "max-request-bytes",
    "max-txn-ops",
    "no-wait",
    "option",
    "pod-settings",
    "preview-revision",
    "record-only",
    "reverse",
    "service-annotations",
    "service-subnet",
    "show-secrets",
    "skip-archive",
    "skip-backup",
    "snapshot-count",
    "storage-class",
    "subnet",
    "timeline",
    "timeout",
    "vpc",
];

/// A page with fewer flags is read at a glance, and gets no second list.
const MANY_FLAGS: usize = 6;

const GLOBAL_OPTIONS: &str = "Global options, such as -o json, --dry-run and --yes: see `cetcd help --all`.";

/// Lays out the pages of all commands below `root`.
pub fn laid_out(root: Command) -> Command {
    root.mut_subcommands(|command| page(command, ""))
}

fn page(mut command: Command, parents: &str) -> Command {
    let path = format!("{parents}{}", command.get_name());
    let bold = *command.get_styles().get_header();

    if command.get_arguments().filter(|argument| argument.get_long().is_some()).count() >= MANY_FLAGS {
        command = command.mut_args(rare_last);
    }

    // Manual pages and the reference take the examples from `after_help` too.
    let examples = examples::of(&path).iter().map(|(purpose, line)| format!("  # {purpose}\n  cetcd {line}"));
    let examples = examples.collect::<Vec<_>>().join("\n");
    if !examples.is_empty() {
        let note = command.get_after_help().map(|note| format!("\n\n{note}")).unwrap_or_default();
        command = command.after_help(format!("{bold}Examples:{bold:#}\n{examples}{note}"));
    }
    command.help_template(template("")).mut_subcommands(|below| page(below, &format!("{path} ")))
}

fn rare_last(argument: Arg) -> Arg {
    if argument.get_long().is_some_and(|long| RARE.contains(&long)) {
        argument.help_heading("Less common options")
    } else {
        argument
    }
}

fn template(footer: &str) -> String {
    format!("{{about}}\n\n{{usage-heading}} {{usage}}{{after-help}}\n\n{{all-args}}{footer}")
}

/// Replaces the global options on every page with one line.
pub fn without_global_options(root: Command) -> Command {
    fn with_footer(command: Command) -> Command {
        command.help_template(template(&format!("\n\n{GLOBAL_OPTIONS}"))).mut_subcommands(with_footer)
    }
    let hidden = |argument: Arg| if argument.is_global_set() { argument.hide(true) } else { argument };
    root.mut_args(hidden).mut_subcommands(with_footer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::help;

    #[test]
    fn page_has_examples_then_common_flags_then_rare_ones() {
        let root = without_global_options(help::command());
        let page = root.try_get_matches_from(["cetcd", "create", "--help"]).unwrap_err().to_string();
        let parts = ["Usage:", "Examples:", "--size <", "Less common options:", "--vpc <", GLOBAL_OPTIONS];
        assert!(parts.map(|part| page.find(part).expect(part)).is_sorted(), "{page}");
        assert!(!page.contains("--data-dir"), "{page}");
    }

    #[test]
    fn every_rare_flag_exists() {
        fn has(command: &Command, long: &str) -> bool {
            command.get_arguments().any(|argument| argument.get_long() == Some(long))
                || command.get_subcommands().any(|below| has(below, long))
        }
        let root = help::command();
        for long in RARE {
            assert!(has(&root, long), "{long}");
        }
    }
}
