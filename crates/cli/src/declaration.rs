//! Facts that a command or an argument declares about itself, as in `#[command(add = Examples(…))]`.
//!
//! The help, completion, the audit log and error messages read these facts, so none of them has a list of commands.

use clap::{
    Arg, ArgAction, ArgMatches, Command,
    builder::{ArgExt, CommandExt},
    parser::ValueSource,
};

use super::output::target::Reach;

/// The heading under which the help lists a top-level command.
#[derive(Debug, Clone, Copy)]
pub struct Group(pub &'static str);

/// The short help describes this top-level command, in this order. It lists only the names of the others.
#[derive(Debug, Clone, Copy)]
pub struct Common(pub u8);

/// The examples on a help page. Each is a purpose and the command line after `cetcd`.
#[derive(Debug, Clone, Copy)]
pub struct Examples(pub &'static [(&'static str, &'static str)]);

/// The command and its subcommands work on the service's files, so they ignore the flags that select an API.
#[derive(Debug, Clone, Copy)]
pub struct OnHost;

/// What the command works on, if that is not the API and it is not [`OnHost`]. A printed command repeats only the
/// global options that apply to it.
#[derive(Debug, Clone, Copy)]
pub struct Works(pub Reach);

/// The command uses `--timeout` even with `--no-wait`, because it waits for all but its last change.
#[derive(Debug, Clone, Copy)]
pub struct AlwaysWaits;

/// The command changes the service's files, and is written to the audit log before it runs.
#[derive(Debug, Clone, Copy)]
pub struct Audited;

/// How a command prints the API's refusals, if its users write the API's parameters themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusals {
    /// Parameters keep their names, and are not replaced with flags.
    WithParameters,
    /// As the API sent them, with the error code and the request's ID.
    Raw,
}

impl CommandExt for Group {}
impl CommandExt for Common {}
impl CommandExt for Examples {}
impl CommandExt for OnHost {}
impl CommandExt for Works {}
impl CommandExt for AlwaysWaits {}
impl CommandExt for Audited {}
impl CommandExt for Refusals {}

/// The argument is the name or the ID of an instance.
#[derive(Debug, Clone, Copy)]
pub struct InstanceName;

/// Few people need this flag, so a long help page lists it under a heading of its own.
#[derive(Debug, Clone, Copy)]
pub struct Rare;

/// Former names of this flag, and its names in other commands. They are not accepted, but their error names this flag.
#[derive(Debug, Clone, Copy)]
pub struct CalledElsewhere(pub &'static [&'static str]);

/// The API parameters that this argument sets, by name or by path. A refusal that names one shows the argument instead.
///
/// An argument whose ID is its parameter's name in snake case needs no declaration.
#[derive(Debug, Clone, Copy)]
pub struct Parameters(pub &'static [&'static str]);

impl ArgExt for CalledElsewhere {}
impl ArgExt for Parameters {}
impl ArgExt for InstanceName {}
impl ArgExt for Rare {}

/// The command that a command line selects, with its declaration and its arguments.
pub struct Invocation<'a> {
    root: &'a Command,
    /// The top-level command, then its subcommands.
    pub path: Vec<&'a Command>,
    /// The arguments of the last command in `path`, including the global ones.
    pub matches: &'a ArgMatches,
}

impl<'a> Invocation<'a> {
    /// `matches` must be the result of parsing with `root`.
    pub fn new(root: &'a Command, matches: &'a ArgMatches) -> Self {
        let mut invoked = Self { root, path: Vec::new(), matches };
        while let Some((name, below)) = invoked.matches.subcommand()
            && let Some(subcommand) = invoked.command().find_subcommand(name)
        {
            invoked.path.push(subcommand);
            invoked.matches = below;
        }
        invoked
    }

    pub fn command(&self) -> &'a Command {
        self.path.last().copied().unwrap_or(self.root)
    }

    /// A fact that the command or one of its parents declares. The innermost declaration wins.
    pub fn declared<T: CommandExt>(&self) -> Option<&'a T> {
        self.path.iter().rev().find_map(|command| command.get::<T>())
    }

    /// The command's own argument with this ID, or the global one.
    pub fn argument(&self, id: &str) -> Option<&'a Arg> {
        self.command().get_arguments().chain(self.root.get_arguments()).find(|argument| argument.get_id() == id)
    }

    /// Whether the argument is on the command line, and does not come from a variable or a default.
    pub fn is_on_command_line(&self, id: &str) -> bool {
        self.matches.ids().any(|known| known == id) && self.matches.value_source(id) == Some(ValueSource::CommandLine)
    }

    /// The instance as the user wrote it, if the command is about exactly one.
    pub fn instance(&self) -> Option<&'a str> {
        let is_one_instance = |argument: &&Arg| {
            argument.get::<InstanceName>().is_some() && matches!(argument.get_action(), ArgAction::Set)
        };
        let argument = self.command().get_arguments().find(is_one_instance)?;
        self.matches.get_one::<String>(argument.get_id().as_str()).map(String::as_str)
    }
}

/// Parses a command line, and passes the command that it selects to `test`.
#[cfg(test)]
pub fn invoke<T>(line: &str, test: impl FnOnce(&Invocation<'_>) -> T) -> T {
    let root = crate::help::command();
    let matches = root.clone().try_get_matches_from(line.split(' ')).expect(line);
    test(&Invocation::new(&root, &matches))
}

/// Every command below `root`, with its path, such as `kv put`.
#[cfg(test)]
pub fn all_subcommands(root: &Command) -> Vec<(String, &Command)> {
    let mut found = Vec::new();
    for command in root.get_subcommands() {
        let name = command.get_name();
        found.push((name.to_owned(), command));
        found.extend(all_subcommands(command).into_iter().map(|(path, below)| (format!("{name} {path}"), below)));
    }
    found
}
