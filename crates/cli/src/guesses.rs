//! Command lines that people guess: verbs after `cetcd backup`, and misspelled commands.

mod unknown;

use std::ffi::OsString;

use anyhow::Result;
use clap::{Arg, ArgMatches, Command};

use super::{
    Global,
    client::{Client, unless_refused},
    names,
    output::{Ui, inform},
};

/// Parses a command line. `backup VERB` stands for `snapshot VERB`, unless an instance is named VERB.
pub fn parse(ui: &Ui, command: &Command, words: Vec<OsString>) -> Result<ArgMatches, clap::Error> {
    let options: Vec<&Arg> = command.get_arguments().collect();
    let parse = |words: Vec<OsString>| {
        command.clone().try_get_matches_from(&words).map_err(|error| {
            let first = next_positional(&options, &words, 1);
            let places = std::iter::successors(first, |at| next_positional(&options, &words, at + 1));
            let positional: Vec<&str> = places.filter_map(|at| words[at].to_str()).collect();
            unknown::explain(command, &positional, error)
        })
    };
    let Some((verb, rewritten)) = as_snapshot_command(command, &words) else {
        return parse(words).inspect(|matches| warn_about_late_verb(ui, command, matches));
    };
    let meant = format!("snapshot {verb}");
    let meant = unknown::present_name(&meant).unwrap_or(&meant);

    let (literal, guessed) = (parse(words), parse(rewritten));
    match guessed.as_ref().or(literal.as_ref()).map(|matches| instance_exists(matches, &verb)) {
        Ok(Ok(true)) => {
            inform!(ui, "`{verb}` is the name of an instance here. For the command, run `cetcd {meant}`.");
            literal
        }
        // The instance may exist, so a valid command line keeps its meaning.
        Ok(Err(_)) if literal.is_ok() => {
            inform!(ui, "It is unknown whether an instance is named `{verb}`. `cetcd {meant}` needs no such check.");
            literal
        }
        _ => guessed,
    }
}

/// Warns that `backup ID ls` takes a snapshot named `ls`, and likewise for other verbs.
fn warn_about_late_verb(ui: &Ui, root: &Command, matches: &ArgMatches) {
    let name = matches.subcommand_matches("backup").and_then(|backup| backup.get_one::<String>("name"));
    if let Some(verb) = name.and_then(|name| snapshot_verb(root, name)) {
        inform!(
            ui,
            "warning: `{verb}` is taken as the name of a new snapshot. For the command, run `cetcd backup {verb} ID`."
        );
    }
}

fn instance_exists(matches: &ArgMatches, name: &str) -> Result<bool> {
    let client = Client::open(&Global::from_matches(matches)?)?;
    // A caller who may not list instances cannot use their names.
    Ok(unless_refused(names::ids_for_name(&client, name))?.is_some_and(|ids| !ids.is_empty()))
}

/// If `words` are `backup VERB …`, returns the verb and the words for `snapshot VERB …`. A former verb counts too, so
/// that its error names the present command.
fn as_snapshot_command(root: &Command, words: &[OsString]) -> Option<(String, Vec<OsString>)> {
    let options: Vec<&Arg> = root.get_arguments().chain(root.find_subcommand("backup")?.get_arguments()).collect();
    let backup = next_positional(&options, words, 1).filter(|at| words[*at] == "backup")?;
    let place = next_positional(&options, words, backup + 1)?;
    let is_verb = |word: &&str| {
        snapshot_verb(root, word).is_some() || unknown::present_name(&format!("snapshot {word}")).is_some()
    };
    let verb = words[place].to_str().filter(is_verb)?;

    let mut rewritten = words.to_vec();
    rewritten.remove(place);
    rewritten.splice(backup..=backup, ["snapshot".into(), verb.into()]);
    Some((verb.to_owned(), rewritten))
}

/// Returns `word` if it is a name of a subcommand of `cetcd snapshot`.
fn snapshot_verb<'a>(root: &'a Command, word: &str) -> Option<&'a str> {
    let subcommand = root.find_subcommand("snapshot")?.find_subcommand(word)?;
    std::iter::once(subcommand.get_name()).chain(subcommand.get_all_aliases()).find(|name| *name == word)
}

/// The index of the first word from `at` on that is neither an option nor its value. Words after `--` are never verbs.
fn next_positional(options: &[&Arg], words: &[OsString], mut at: usize) -> Option<usize> {
    loop {
        let word = words.get(at)?.to_str().filter(|word| *word != "--")?;
        let Some(option) = word.strip_prefix('-') else { return Some(at) };
        let is_meant = |argument: &Arg| match option.strip_prefix('-') {
            Some(long) => argument.get_long() == Some(long),
            None => option.len() == 1 && argument.get_short().is_some_and(|short| option.starts_with(short)),
        };
        at += if options.iter().any(|one| is_meant(one) && one.get_action().takes_values()) { 2 } else { 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::help;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn verb_is_found_among_options() {
        let rewritten = |line| as_snapshot_command(&help::command(), &words(line)).map(|(_, words)| words);
        for (line, meant) in [
            ("cetcd backup ls", "cetcd snapshot ls"),
            ("cetcd backup download a b", "cetcd snapshot download a b"),
            ("cetcd -o json -y backup --timeout 5s create a", "cetcd -o json -y snapshot create --timeout 5s a"),
            ("cetcd --context backup backup delete a b", "cetcd --context backup snapshot delete a b"),
        ] {
            assert_eq!(rewritten(line), Some(words(meant)), "{line}");
        }
        for line in ["cetcd backup a list", "cetcd backup --user list a", "cetcd backup -- ls", "cetcd get backup ls"] {
            assert_eq!(rewritten(line), None, "{line}");
        }
    }
}
