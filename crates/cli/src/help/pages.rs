//! The layout of a command's help page: examples first, and rare flags last.

use clap::{Arg, Command};

use crate::declaration::{Examples, Rare};

/// A page with fewer flags than this is short enough to need no "Less common options" section.
const MIN_FLAGS_FOR_RARE_SECTION: usize = 6;

const GLOBAL_OPTIONS_FOOTER: &str = "Global options, such as -o json, --dry-run and --yes: see `cetcd help --all`.";

/// Lays out the pages of all commands below `root`.
pub fn with_page_layout(root: Command) -> Command {
    root.mut_subcommands(lay_out_page)
}

fn lay_out_page(mut command: Command) -> Command {
    let bold = *command.get_styles().get_header();

    if command.get_arguments().filter(|argument| argument.get_long().is_some()).count() >= MIN_FLAGS_FOR_RARE_SECTION {
        command = command.mut_args(move_to_rare_section);
    }

    // Manual pages and the reference take the examples from `after_help` too.
    let examples = examples(&command).iter().map(|(purpose, line)| format!("  # {purpose}\n  cetcd {line}"));
    let examples = examples.collect::<Vec<_>>().join("\n");
    if !examples.is_empty() {
        let note = command.get_after_help().map_or_default(|note| format!("\n\n{note}"));
        command = command.after_help(format!("{bold}Examples:{bold:#}\n{examples}{note}"));
    }
    command.help_template(template("")).mut_subcommands(lay_out_page)
}

fn examples(command: &Command) -> &'static [(&'static str, &'static str)] {
    command.get::<Examples>().map_or(&[], |examples| examples.0)
}

fn move_to_rare_section(argument: Arg) -> Arg {
    if argument.get::<Rare>().is_some() { argument.help_heading("Less common options") } else { argument }
}

fn template(footer: &str) -> String {
    format!("{{about}}\n\n{{usage-heading}} {{usage}}{{after-help}}\n\n{{all-args}}{footer}")
}

/// Replaces the global options on every page with one line.
pub fn without_global_options(root: Command) -> Command {
    fn with_footer(command: Command) -> Command {
        command.help_template(template(&format!("\n\n{GLOBAL_OPTIONS_FOOTER}"))).mut_subcommands(with_footer)
    }
    let hidden = |argument: Arg| if argument.is_global_set() { argument.hide(true) } else { argument };
    root.mut_args(hidden).mut_subcommands(with_footer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        declaration::{self, Common, Invocation},
        help, ignored,
        output::Ui,
    };

    #[test]
    fn page_has_examples_then_common_flags_then_rare_ones() {
        let root = without_global_options(help::command());
        let page = root.try_get_matches_from(["cetcd", "create", "--help"]).unwrap_err().to_string();
        let parts = ["Usage:", "Examples:", "--size <", "Less common options:", "--vpc <", GLOBAL_OPTIONS_FOOTER];
        assert!(parts.map(|part| page.find(part).expect(part)).is_sorted(), "{page}");
        assert!(!page.contains("--data-dir"), "{page}");
    }

    /// Splits a line as a shell does, up to a redirection.
    fn words(line: &str) -> Vec<&str> {
        let command = line.split(['<', '>']).next().unwrap();
        let parts = command.split('\'').enumerate();
        let words =
            parts.flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() });
        words.filter(|word| *word != "\\").collect()
    }

    #[test]
    fn every_example_is_a_valid_use_of_its_command() {
        let root = help::command();
        let mut parser = root.clone();
        for (path, command) in declaration::all_subcommands(&root) {
            assert!(examples(command).len() <= 3, "{path}");
            for (purpose, line) in examples(command) {
                assert!(format!("{line} ").starts_with(&format!("{path} ")), "{path}: {line}");
                let matches = parser.try_get_matches_from_mut([vec!["cetcd"], words(line)].concat());
                let matches = matches.unwrap_or_else(|error| panic!("{line}: {error}"));
                ignored::check(&Ui::default(), &Invocation::new(&root, &matches)).unwrap();
                assert!(format!("  # {purpose}\n  cetcd {line}").lines().all(|shown| shown.len() <= 80), "{line}");
            }
        }
    }

    #[test]
    fn every_common_command_has_an_example() {
        let root = help::command();
        for command in root.get_subcommands().filter(|command| command.get::<Common>().is_some()) {
            assert!(!examples(command).is_empty(), "{}", command.get_name());
        }
    }
}
