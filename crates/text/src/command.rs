//! Builds the `cetcd` commands that messages print. See `docs/design/diagnosis.md#printed-commands`.

use std::fmt::{self, Display};

use crate::shell::quote;

/// A `cetcd` command for a user to paste. It takes plain values, quotes each once when it is displayed, and cuts none.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct CommandLine {
    /// The subcommand, such as `snapshot list`.
    name: &'static str,
    arguments: Vec<String>,
    /// The flags, with their values.
    options: Vec<(&'static str, Option<String>)>,
}

impl CommandLine {
    /// What every displayed command starts with.
    pub const START: &'static str = "cetcd ";

    /// A subcommand without arguments. [`command!`](crate::command) is shorter if the arguments are known.
    pub fn new(name: &'static str) -> Self {
        Self { name, arguments: Vec::new(), options: Vec::new() }
    }

    /// Adds a positional argument.
    pub fn argument(mut self, value: impl Display) -> Self {
        self.arguments.push(value.to_string());
        self
    }

    /// Adds a flag that has no value.
    pub fn flag(mut self, flag: &'static str) -> Self {
        self.options.push((flag, None));
        self
    }

    /// Adds the flag if `is_set`.
    pub fn flag_if(self, flag: &'static str, is_set: bool) -> Self {
        if is_set { self.flag(flag) } else { self }
    }

    /// Adds a flag with its value.
    pub fn option(mut self, flag: &'static str, value: impl Display) -> Self {
        self.options.push((flag, Some(value.to_string())));
        self
    }

    /// Adds the flag once for each value, such as that of an `Option`.
    pub fn options(self, flag: &'static str, values: impl IntoIterator<Item: Display>) -> Self {
        values.into_iter().fold(self, |command, value| command.option(flag, value))
    }

    /// The command without the program's and the subcommand's names.
    #[must_use]
    pub fn parameters(&self) -> String {
        let arguments = self.arguments.iter().map(|argument| quote(argument));
        let options = self.options.iter().map(|(flag, value)| match value {
            None => (*flag).to_owned(),
            // On its own, the value would be taken for a flag.
            Some(value) if value.starts_with('-') => format!("{flag}={}", quote(value)),
            Some(value) => format!("{flag} {}", quote(value)),
        });

        let words: Vec<String> = if self.arguments.iter().any(|argument| argument.starts_with('-')) {
            options.chain(["--".to_owned()]).chain(arguments).collect()
        } else {
            arguments.chain(options).collect()
        };
        words.join(" ")
    }
}

impl Display for CommandLine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parameters = self.parameters();
        let separator = if parameters.is_empty() { "" } else { " " };
        write!(formatter, "{}{}{separator}{parameters}", Self::START, self.name)
    }
}

/// Builds a [`CommandLine`] from a subcommand, its positional arguments and, after a semicolon, its flags.
///
/// ```
/// let command = cetcd_text::command!("restore", "my shop"; "--at" = "latest", "--replace");
/// assert_eq!(command.to_string(), "cetcd restore 'my shop' --at latest --replace");
/// ```
#[macro_export]
macro_rules! command {
    (@add $command:expr, $flag:literal) => { $command.flag($flag) };
    (@add $command:expr, $flag:literal, $value:expr) => { $command.option($flag, &$value) };
    ($name:literal $(, $argument:expr)* $(; $($flag:literal $(= $value:expr)?),+)?) => {{
        let command = $crate::CommandLine::new($name)$(.argument(&$argument))*;
        $($(let command = $crate::command!(@add command, $flag $(, $value)?);)+)?
        command
    }};
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_value_is_quoted_once() {
        let command = command!("undo", "a$(touch ran)", "Bob's"; "--prefix" = "", "--dry-run");
        assert_eq!(command.to_string(), r"cetcd undo 'a$(touch ran)' 'Bob'\''s' --prefix '' --dry-run");
        assert_eq!(command!("list").to_string(), "cetcd list");
    }

    #[test]
    fn value_with_a_leading_dash_is_not_taken_for_a_flag() {
        let command = command!("auth user set", "shop", "-x"; "--role" = "-y");
        assert_eq!(command.to_string(), "cetcd auth user set --role=-y -- shop -x");
    }

    #[test]
    fn long_argument_is_whole() {
        let key = "k".repeat(5000);
        assert!(command!("undo", "shop", key).to_string().ends_with(&key));
    }
}
