//! Makes printed commands reach the service, the region and the instance that the user addressed. See
//! `docs/design/diagnosis.md#printed-commands`. No I/O.

use std::collections::BTreeMap;

use cetcd_core::InstanceId;
use cetcd_text::{CommandLine, shell::quote};

/// What a command works on, and so which global options it takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The API.
    Api,
    /// The service's files on this machine.
    Host,
    /// The user's saved contexts.
    Contexts,
}

/// The global options that a printed command must repeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    pub context: Option<String>,
    pub data_dir: Option<String>,
    pub endpoint: Option<String>,
    pub ca_file: Option<String>,
    pub region: Option<String>,
}

/// What the user has addressed.
#[derive(Debug, Clone, Default)]
pub struct Target {
    pub selection: Selection,
    /// A user who needed sudo for this command needs it for the next one.
    pub is_sudo: bool,
    /// The subcommands, such as `versions add`, that do not work on the API.
    pub exceptions: Vec<(String, Reach)>,
    /// The names that the user typed, by the IDs of their instances. `None` once a name may identify another instance.
    pub names: Option<BTreeMap<String, String>>,
}

impl Target {
    /// The instance as the user called it.
    pub fn name_of<'a>(&'a self, id: &'a str) -> &'a str {
        self.names.as_ref().and_then(|names| names.get(id)).map_or(id, String::as_str)
    }

    /// Completes each command that is inline code in `text`. No argument has a backtick, so none is taken for one.
    pub fn complete_inline_commands(&self, text: &str) -> String {
        let mut parts = text.split('`');
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |done, part| done + "`" + &self.complete(part))
    }

    /// Completes one command. It stays as it is if it is another program's, or already has global options.
    pub fn complete(&self, command: &str) -> String {
        let starts_with_subcommand = |rest: &&str| rest.starts_with(|c: char| c.is_ascii_lowercase());
        let Some(rest) = command.strip_prefix(CommandLine::START).filter(starts_with_subcommand) else {
            return command.to_owned();
        };

        let reach = self.reach_of(rest);
        let sudo = if self.is_sudo { "sudo " } else { "" };
        let names_directory = reach == Reach::Host && rest.contains(" --data-dir ");
        let options = if names_directory { String::new() } else { self.options_for(reach) };

        let rest = if reach == Reach::Api { self.with_typed_name(rest) } else { rest.to_owned() };
        format!("{sudo}{}{options}{rest}", CommandLine::START)
    }

    fn reach_of(&self, words: &str) -> Reach {
        let is_named =
            |path: &str| words.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
        self.exceptions.iter().find(|(path, _)| is_named(path)).map_or(Reach::Api, |(_, reach)| *reach)
    }

    /// The global options, each followed by a space.
    fn options_for(&self, reach: Reach) -> String {
        let Selection { context, data_dir, endpoint, ca_file, region } = &self.selection;
        let options = match reach {
            Reach::Api => vec![
                ("--context", context),
                ("--data-dir", data_dir),
                ("--endpoint", endpoint),
                ("--ca-file", ca_file),
                ("--region", region),
            ],
            Reach::Host => vec![("--data-dir", data_dir)],
            Reach::Contexts => Vec::new(),
        };

        let given = options.into_iter().fold(CommandLine::new(""), |all, (flag, value)| all.options(flag, value));
        match given.parameters() {
            none if none.is_empty() => none,
            words => words + " ",
        }
    }

    /// The instance is the first argument, so only the first word that is an ID can be it.
    fn with_typed_name(&self, words: &str) -> String {
        let is_subcommand = |word: &str| word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        let mut start = 0;
        for word in words.split(' ') {
            let name = self.name_of(word);
            if name != word {
                return format!("{}{}{}", &words[..start], quote(name), &words[start + word.len()..]);
            }

            let is_instance = InstanceId::parse(word).is_some() || self.is_typed_name(word);
            if is_instance || word.starts_with('-') || !is_subcommand(word) {
                break;
            }
            start += word.len() + 1;
        }
        words.to_owned()
    }

    fn is_typed_name(&self, word: &str) -> bool {
        self.names.iter().flat_map(BTreeMap::values).any(|name| name == word)
    }
}

#[cfg(test)]
mod tests {
    use cetcd_text::command;

    use super::*;

    const ID: &str = "etcd-abcd1234";

    fn target(name: &str) -> Target {
        let selection = Selection {
            context: Some("my lab".into()),
            data_dir: Some("/d".into()),
            region: Some("ap-shanghai".into()),
            ..Selection::default()
        };
        let exceptions = vec![("versions add".into(), Reach::Host), ("login".into(), Reach::Contexts)];
        Target { selection, is_sudo: false, exceptions, names: Some([(ID.to_owned(), name.to_owned())].into()) }
    }

    #[test]
    fn command_repeats_the_options_that_it_takes() {
        let shown =
            target("shop").complete_inline_commands("`cetcd versions`, `cetcd versions add 3.6` or `cetcd login`");
        let expected = "`cetcd --context 'my lab' --data-dir /d --region ap-shanghai versions`, \
                        `cetcd --data-dir /d versions add 3.6` or `cetcd login`";
        assert_eq!(shown, expected);
        assert_eq!(target("shop").complete_inline_commands(&shown), expected);
    }

    #[test]
    fn only_the_instance_becomes_its_name() {
        let complete = |name: &str, command: CommandLine| {
            Target { selection: Selection::default(), ..target(name) }
                .complete_inline_commands(&format!("{ID}: `{command}`"))
        };

        let key = format!("a {ID} `cetcd b`");
        let expected = format!(r"{ID}: `cetcd undo 'a$(touch ran)' $'a {ID} \x60cetcd b\x60'`");
        assert_eq!(complete("a$(touch ran)", command!("undo", ID, key)), expected);
        for instance in [ID, "shop"] {
            assert_eq!(complete("shop", command!("undo", instance, ID)), format!("{ID}: `cetcd undo shop {ID}`"));
        }
    }

    #[test]
    fn command_for_another_data_directory_is_unchanged() {
        let command = command!("versions add", "3.6"; "--data-dir" = "/other").to_string();
        assert_eq!(target("shop").complete(&command), command);
    }

    #[test]
    fn command_of_another_program_is_unchanged() {
        let command = format!("kubectl delete pod {ID}");
        assert_eq!(target("shop").complete(&command), command);
    }
}
