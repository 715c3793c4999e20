//! A command's stdout and stderr, and everything that the command remembers about them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    io::{self, IsTerminal, Write},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    Format, StdoutClosed, printable,
    target::{Selection, Target},
};

/// Writes a command's output and messages. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Ui {
    pub format: Format,
    /// Whether the command line has `--output`.
    is_format_chosen: bool,
    state: Arc<Mutex<State>>,
    target: Arc<Mutex<Target>>,
}

#[derive(Debug, Default)]
struct State {
    outcome: Outcome,
    /// Whether the terminal's last line shows progress.
    is_progress_drawn: bool,
    /// The subjects of the warnings that appear only once.
    warned: BTreeSet<&'static str>,
    is_quiet: bool,
    /// Whether a pipe gets the output of a terminal.
    has_one_layout: bool,
}

/// The result that a command prints as JSON or YAML when it finishes, unless it has printed data itself.
#[derive(Debug, Default)]
enum Outcome {
    #[default]
    Nothing,
    Known(Value),
    Printed,
}

impl Ui {
    pub fn new(format: Format, is_format_chosen: bool) -> Self {
        Self { format, is_format_chosen, state: Arc::default(), target: Arc::default() }
    }

    /// The same output, for messages about another region. Names may mean other instances there.
    pub fn in_region(&self, region: &str) -> Self {
        let mut target = self.target().clone();
        target.selection.region = Some(region.to_owned());
        target.names.iter_mut().for_each(BTreeMap::clear);
        Self { target: Arc::new(target.into()), ..self.clone() }
    }

    fn target(&self) -> MutexGuard<'_, Target> {
        self.target.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether stdout is formatted for a terminal. A pipe, and `-o table`, get stable columns and values instead.
    pub fn is_terminal(&self) -> bool {
        let is_screen = !self.is_format_chosen && io::stdout().is_terminal();
        self.format == Format::Table && (is_screen || self.state().has_one_layout)
    }

    /// Formats all later output as for a terminal, also in a pipe. This is for a report that only people read.
    pub fn use_terminal_layout(&self) {
        self.state().has_one_layout = true;
    }

    /// Prints data on stdout, without adding a newline. Control characters other than line ends and tabs are escaped.
    pub fn write(&self, text: fmt::Arguments<'_>) -> Result<()> {
        self.write_bytes(printable(&text.to_string()).as_bytes())
    }

    /// Prints without escaping. Never pass users' data while stdout is a terminal.
    pub fn write_bytes(&self, bytes: &[u8]) -> Result<()> {
        self.state().outcome = Outcome::Printed;
        self.erase_progress();

        let mut stdout = io::stdout().lock();
        match stdout.write_all(bytes).and_then(|()| stdout.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(StdoutClosed.into()),
            written => Ok(written?),
        }
    }

    /// Moves the cursor to the top left corner and erases the screen from there.
    pub fn clear_screen(&self) -> Result<()> {
        self.write_bytes(b"\x1b[H\x1b[J")
    }

    /// Prints a message on stderr, [with its commands](Self::with_commands). A closed stderr is not an error, because
    /// no results are written there.
    pub fn note(&self, text: fmt::Arguments<'_>) {
        if self.state().is_quiet {
            return;
        }

        self.erase_progress();
        let message = self.format_message(&text.to_string());
        let _ = writeln!(io::stderr().lock(), "{message}");
    }

    /// Prints one line of JSON on stderr. Unlike a message, it is printed as it is.
    pub fn note_json(&self, data: &Value) {
        self.erase_progress();
        let _ = writeln!(io::stderr().lock(), "{}", printable(&data.to_string()));
    }

    /// Prints a warning, unless one about the same subject was printed before.
    pub fn warn_once(&self, subject: &'static str, text: fmt::Arguments<'_>) {
        let is_first = self.state().warned.insert(subject);
        if is_first {
            self.note(format_args!("warning: {text}"));
        }
    }

    /// Drops all later messages. During completion, they would garble the line being typed.
    pub fn silence(&self) {
        self.state().is_quiet = true;
    }

    /// A message as [`Self::note`] prints it.
    pub fn format_message(&self, text: &str) -> String {
        printable(&self.with_commands(text))
    }

    /// Sets what printed commands must reach.
    pub fn set_target(&self, target: Target) {
        *self.target() = target;
    }

    /// Changes the global options that printed commands repeat.
    pub fn select(&self, change: impl FnOnce(&mut Selection)) {
        change(&mut self.target().selection);
    }

    /// Whether the user ran this command with sudo.
    pub fn is_sudo(&self) -> bool {
        self.target().is_sudo
    }

    /// Makes commands call the instance `id` by `name`, which no other instance in the region may have.
    pub fn use_name(&self, id: &str, name: &str) {
        if let Some(names) = self.target().names.as_mut().filter(|_| !name.starts_with('-')) {
            names.insert(id.to_owned(), name.to_owned());
        }
    }

    /// Makes all later commands keep their IDs, as they must after a deletion, a renaming or the reuse of a name.
    pub fn forget_names(&self) {
        self.target().names = None;
    }

    /// The instance as the user called it, for a sentence.
    pub fn name_of(&self, id: &str) -> String {
        super::excerpt(self.target().name_of(id))
    }

    /// A command to print outside backticks. It reaches what the user has addressed.
    pub fn command(&self, command: impl fmt::Display) -> String {
        self.target().complete(&command.to_string())
    }

    /// Makes the commands in backticks reach what the user has addressed.
    pub fn with_commands(&self, text: &str) -> String {
        self.target().complete_inline_commands(text)
    }

    /// Overwrites the terminal's last line. Other output erases it first.
    pub fn draw_progress(&self, line: &str) {
        let _ = write!(io::stderr().lock(), "\r{line}\x1b[K");
        self.state().is_progress_drawn = true;
    }

    pub fn erase_progress(&self) {
        let was_drawn = std::mem::take(&mut self.state().is_progress_drawn);
        if was_drawn {
            let _ = write!(io::stderr().lock(), "\r\x1b[K");
        }
    }

    /// Keeps the result of a change, for [`Self::finish`].
    pub fn set_outcome(&self, data: Value) {
        let mut state = self.state();
        if !matches!(state.outcome, Outcome::Printed) {
            state.outcome = Outcome::Known(data);
        }
    }

    /// Records that a child process has written the command's output, so that [`Self::finish`] adds none.
    pub fn note_printed_by_child(&self) {
        self.state().outcome = Outcome::Printed;
    }

    /// Prints the outcome of a command that printed no data, so that a program always has something to parse.
    pub fn finish(&self) -> Result<()> {
        let outcome = std::mem::replace(&mut self.state().outcome, Outcome::Printed);
        match outcome {
            _ if self.format == Format::Table => Ok(()),
            Outcome::Known(data) => self.print_data(&data),
            Outcome::Nothing => self.print_data(&json!({})),
            Outcome::Printed => Ok(()),
        }
    }
}
