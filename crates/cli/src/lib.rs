//! The `cetcd` command line. Data goes to stdout, progress goes to stderr, and the exit code gives the kind of failure.

mod address;
mod arguments;
mod auth_warning;
mod auto_defrag;
mod backups;
mod basis;
mod ca_files;
mod caller;
mod change;
mod client;
mod client_needs;
mod clock;
mod commands;
mod confirm;
mod connect;
mod context;
mod declaration;
mod duration;
mod exit;
mod external;
mod failure;
mod global;
mod guesses;
mod help;
mod ignored;
mod key_access;
mod key_text;
mod moment;
mod names;
mod open_connections;
mod options;
mod output;
mod parameters;
mod password;
mod permissions;
mod progress;
mod recovery;
mod refusal;
mod selection;
mod similar;
mod spans;
mod steps;
mod titles;
mod value_display;
mod values;
mod version;
mod waiting;

use std::process::ExitCode;

use anyhow::Result;
use cetcd_container::conversion;
use cetcd_server::command::signals;
use clap::{CommandFactory, Parser};

use self::{
    commands::{Command, audit, shutdown},
    declaration::Invocation,
    exit::Exit,
    global::Global,
};

/// cetcd is a managed etcd service that you run yourself.
#[derive(Debug, Parser)]
#[command(name = "cetcd", version, max_term_width = 100, propagate_version = false)]
struct Arguments {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// Runs the command that the process's arguments name, and returns its exit code. `commit` is the source of this
/// build, if it is known.
pub fn main(commit: Option<&'static str>) -> ExitCode {
    let root = Arguments::command();
    let Arguments { mut global, command } = help::parse(&root, conversion::explain_command);
    global.commit = commit;
    // The service words its own commands, which its log must show too.
    if !matches!(command, Command::Serve(_)) {
        global.ui.set_target(selection::of_command_line(&global, &root));
    }
    let invoked = Invocation::new(&root, &global.matches);

    let Err(mut error) = run(&global, &command, &invoked) else { return ExitCode::SUCCESS };
    if let Some(exit::AlreadyReported(code)) = error.downcast_ref() {
        return *code;
    }
    if error.is::<output::StdoutClosed>() {
        return ExitCode::SUCCESS;
    }

    let code = failure::code(&error);
    refusal::rewrite_error_with_flags(&mut error, &invoked);
    global.ui.note(format_args!("cetcd: {}", failure::message(&error, &global, &invoked)));
    permissions::suggest_sudo(&global.ui, &error, &global.data_dir());
    shutdown::suggest_start(&global, &error);

    let exit = Exit::from_error(&error);
    if global.output == output::Format::Json && exit != Exit::Done {
        global.ui.note_json(&failure::to_json(&error, &code));
    }
    exit.into()
}

fn run(global: &Global, command: &Command, invoked: &Invocation<'_>) -> Result<()> {
    ignored::check(&global.ui, invoked)?;
    let _attempt = audit::record_attempt(&global.data_dir(), invoked);
    command.run(global)?;
    global.ui.finish()
}
