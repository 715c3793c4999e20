//! Builds the command line with its help and its completion, and parses it.

mod pages;

use std::ffi::OsString;

use anyhow::Result;
use clap::{ArgMatches, Args, Command, CommandFactory, FromArgMatches, Parser};
use clap_complete::{ArgValueCandidates, CompleteEnv, CompletionCandidate};

use super::{
    Arguments, Exit, Global,
    client::Client,
    declaration::{Common, Group, InstanceName},
    failure, guesses, names,
    output::Ui,
    values,
};

/// The variable by which a shell asks for completions.
pub const COMPLETION_VARIABLE: &str = "CETCD_COMPLETE";

/// The command line with its full help.
pub fn command() -> Command {
    let command = pages::with_page_layout(super::arguments::with_lenient_parsers(Arguments::command()));
    let bold = *command.get_styles().get_header();
    let section = |title: &str, lines: Vec<String>| format!("{bold}{title}:{bold:#}\n{}\n", lines.concat());
    let group = |(title, commands): (&str, Vec<&Command>)| section(title, commands.into_iter().map(summary).collect());
    let groups: String = groups(&command).into_iter().map(group).collect();
    let codes = section("Exit codes", Exit::ALL.map(|(exit, meaning)| format!("  {}  {meaning}\n", exit as u8)).into());
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}{bold}Options:{bold:#}\n{{options}}{{after-help}}"
    );
    command.help_template(template).after_help(codes)
}

/// The public top-level commands under their headings.
fn groups(root: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let mut groups: Vec<(&str, Vec<&Command>)> = Vec::new();
    for command in root.get_subcommands() {
        let Some(Group(title)) = command.get() else { continue };
        match groups.last_mut() {
            Some((last, commands)) if last == title => commands.push(command),
            _ => groups.push((title, vec![command])),
        }
    }
    groups
}

/// The line that describes a command in a list.
fn summary(command: &Command) -> String {
    let names = command.get_name_and_visible_aliases().join(", ");
    format!("  {names:15}{}\n", command.get_about().map_or_default(ToString::to_string))
}

/// Replaces the top-level help with one that fits on a screen.
fn with_short_help(command: Command) -> Command {
    let bold = *command.get_styles().get_header();
    let position = |command: &Command| command.get::<Common>().map(|common| common.0);

    let mut common = Vec::new();
    let mut others = Vec::new();
    for (title, commands) in groups(&command) {
        let (described, rest): (Vec<_>, Vec<_>) = commands.into_iter().partition(|one| position(one).is_some());
        common.extend(described);

        let title = title.split_once(" and ").map_or(title, |(first, _)| first);
        let names: Vec<&str> = rest.into_iter().map(Command::get_name).collect();
        if !names.is_empty() {
            others.push(format!("  {title:15}{}\n", names.join(" ")));
        }
    }
    common.sort_by_key(|one| position(one));

    let common: String = common.into_iter().map(summary).collect();
    let others = others.concat();
    command.help_template(format!(
        "{{about}}\n{{usage-heading}} {{usage}}\n\n{bold}Common commands:{bold:#}\n{common}\n\
         {bold}More commands:{bold:#}\n{others}\
         For options, run `cetcd COMMAND --help`. For everything, `cetcd help --all`."
    ))
}

/// Parses the process's arguments. Exits if they are invalid, or if they only ask for help or completions.
///
/// `root` declares the commands, without their help. `explain` may replace the error for an invalid command line with advice.
#[expect(clippy::disallowed_methods, reason = "nothing is open yet, and clap's own errors exit in the same way")]
pub fn parse(root: &Command, explain: impl Fn(&[OsString]) -> Option<String>) -> Arguments {
    CompleteEnv::with_factory(|| with_instance_completion(command())).var(COMPLETION_VARIABLE).complete();
    let words: Vec<OsString> = std::env::args_os().collect();
    let matches = if let Some(matches) = parse_without_help(root, &words) {
        Ok(matches)
    } else if std::env::args_os().skip(1).eq(["help", "--all"]) {
        // clap's own `help` subcommand takes no flags.
        command().try_get_matches_from(["cetcd", "--help"])
    } else {
        guesses::parse(&Ui::default(), &pages::without_global_options(with_short_help(command())), words)
    };
    let matches = matches.unwrap_or_else(|error| {
        let arguments: Vec<_> = std::env::args_os().skip(1).collect();
        if let Some(advice) = error.use_stderr().then(|| explain(&arguments)).flatten() {
            Ui::default().note(format_args!("{advice}"));
            failure::report_usage(&advice, &arguments);
            std::process::exit(Exit::Usage as i32);
        }

        let error = values::explain(error);
        // A closed stream is no reason for another exit code.
        let _ = error.print();
        if error.use_stderr() {
            failure::report_usage(&error.to_string(), &arguments);
        }
        std::process::exit(error.exit_code())
    });
    let parsed = Arguments::from_arg_matches(&matches)
        .and_then(|arguments| Ok(Arguments { global: Global::from_matches(&matches)?, ..arguments }));
    parsed.unwrap_or_else(|error| error.exit())
}

/// Parses a valid command line with only the command that it names. Preparing all commands and their help pages is
/// needed only to print help, to explain an error, or to guess what a word after `backup` means.
fn parse_without_help(root: &Command, words: &[OsString]) -> Option<ArgMatches> {
    let named = words.iter().skip(1).find_map(|word| root.find_subcommand(word));
    let named = named.filter(|command| command.get_name() != "backup")?;
    let parser = Global::augment_args(Command::new("cetcd")).subcommand_required(true).subcommand(named.clone());
    super::arguments::with_lenient_parsers(parser).try_get_matches_from(words).ok()
}

/// Lets every argument that names an instance be completed from the service.
fn with_instance_completion(command: Command) -> Command {
    let completed = command.mut_args(|argument| {
        let is_instance = argument.get::<InstanceName>().is_some();
        if is_instance {
            argument.add(ArgValueCandidates::new(|| instance_candidates().unwrap_or_default()))
        } else {
            argument
        }
    });
    completed.mut_subcommands(with_instance_completion)
}

fn instance_candidates() -> Result<Vec<CompletionCandidate>> {
    let global = Arguments::try_parse_from(["cetcd", "list"])?.global;
    global.ui.silence();
    let all = names::instances(&Client::open(&global)?)?;
    let words = all.iter().flat_map(|instance| [instance.name.clone(), instance.instance_id.clone()]);
    // Offer only plain words: another user may have chosen the name, and the shell inserts it without quoting.
    let is_plain = |word: &String| word.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter));
    Ok(words.filter(is_plain).map(CompletionCandidate::new).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_help_names_every_command_on_one_screen() {
        let help = with_short_help(command()).render_long_help().to_string();
        assert!(help.lines().count() <= 32 && help.lines().all(|line| line.len() <= 80), "{help}");
        let words: Vec<&str> = help.split([' ', ',', '\n']).collect();
        for name in command().get_subcommands().filter(|one| !one.is_hide_set()).map(Command::get_name) {
            assert!(words.contains(&name), "{name} is missing from {help}");
        }
    }

    #[test]
    fn every_argument_for_an_instance_is_declared() {
        let root = command();
        for (path, command) in crate::declaration::all_subcommands(&root) {
            for argument in command.get_arguments() {
                let help = argument.get_help().map_or_default(ToString::to_string);
                let is_declared = argument.get::<InstanceName>().is_some();
                assert!(is_declared || !help.starts_with("Name or ID of the instance"), "{path}");
            }
        }
    }

    #[test]
    fn restore_takes_the_instance_before_the_snapshot() {
        let parse = |line: &str| command().try_get_matches_from(line.split(' '));
        for restore in ["cetcd restore", "cetcd snapshot restore"] {
            let help = parse(&format!("{restore} -h")).unwrap_err().to_string();
            assert!(help.contains(&format!("Usage: {restore} [OPTIONS] [ID] [NAME]")), "{help}");
            for (rest, is_valid) in
                [("a b", true), ("a --at latest", true), ("--all", true), ("a", true), ("--at latest", false)]
            {
                assert_eq!(parse(&format!("{restore} {rest}")).is_ok(), is_valid, "{restore} {rest}");
            }
        }
    }

    #[test]
    fn only_valid_command_lines_are_parsed_without_help() {
        let root = Arguments::command();
        let parse = |line: &str| parse_without_help(&root, &line.split(' ').map(OsString::from).collect::<Vec<_>>());
        for line in ["cetcd kv get shop list -o JSON", "cetcd -y --region r kv list shop", "cetcd create a --size 1"] {
            let parsed = |matches: &ArgMatches| format!("{:?}", Arguments::from_arg_matches(matches).unwrap());
            let full = command().try_get_matches_from(line.split(' ')).unwrap();
            assert_eq!(parsed(&parse(line).expect(line)), parsed(&full));
        }
        for line in
            ["cetcd", "cetcd kv get", "cetcd kv -h", "cetcd help kv", "cetcd backup ls", "cetcd --region kv list"]
        {
            assert!(parse(line).is_none(), "{line}");
        }
    }

    #[test]
    fn no_option_clashes_with_another() {
        command().debug_assert();
    }
}
