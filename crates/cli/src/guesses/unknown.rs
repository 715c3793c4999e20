//! The errors for an unknown command or flag. They suggest what was meant, and never run it.

use clap::{
    Arg, Command,
    error::{ContextKind, ContextValue, ErrorKind},
};

use crate::{
    declaration::{CalledElsewhere, Group},
    output::one_line,
    similar,
};

/// Words of other tools, and the commands that do their job. The first command that exists at that level is meant.
const SYNONYMS: &[(&[&str], &[&str])] = &[
    (&["new", "add", "init", "launch", "provision", "make"], &["create", "add"]),
    (&["rm", "remove", "destroy", "drop", "terminate", "del"], &["delete"]),
    (&["ps", "ls", "instances", "clusters"], &["list"]),
    (&["health", "info", "state", "stat", "ping"], &["status", "list"]),
    (&["show", "inspect", "describe", "endpoint", "endpoints", "url"], &["status", "get", "list"]),
    (&["set", "write"], &["put", "kv put"]),
    (&["read", "cat"], &["kv get", "get"]),
    (&["keys", "range", "scan"], &["kv ls", "ls"]),
    (&["edit", "config", "configure", "update", "patch"], &["settings", "modify"]),
    (&["connect", "cert", "certs", "certificate", "certificates", "tls", "creds"], &["credentials"]),
    (&["save", "dump", "take", "snap"], &["backup", "create", "export"]),
    (&["backups", "snapshots"], &["snapshot list"]),
    (&["clone", "copy", "fork", "pitr"], &["restore"]),
    (&["revert", "rollback", "undelete"], &["undo"]),
    (&["changes", "blame"], &["history"]),
    (&["stop", "suspend", "sleep"], &["hibernate"]),
    (&["start"], &["wake"]),
    (&["run", "server", "up", "daemon"], &["serve"]),
    (&["down"], &["shutdown"]),
    (&["reboot", "reload"], &["restart"]),
    (&["failover", "switchover", "promote"], &["move-leader"]),
    (&["defragment"], &["defrag"]),
    (&["compaction"], &["compact"]),
    (&["member", "nodes"], &["members"]),
    (&["metrics", "stats"], &["top"]),
    (&["check", "diagnose"], &["doctor"]),
    (&["dashboard", "ui", "web", "open"], &["console"]),
    (&["etcdctl", "exec", "shell", "txn", "lease", "lock", "elect"], &["ctl"]),
    (&["user", "users"], &["auth user"]),
    (&["role", "roles"], &["auth role"]),
    (&["logout"], &["context delete"]),
    (&["detach"], &["delete"]),
];

/// Former commands, and their present names.
const RENAMED_COMMANDS: [(&str, &str); 5] = [
    ("modify", "settings"),
    ("policy", "backup-policy"),
    ("key", "account key"),
    ("snapshot prove", "snapshot test"),
    ("snapshot import", "import"),
];

/// If more commands than this have a flag, the flag does not show which command was meant.
const MAX_COMMANDS_WITH_FLAG: usize = 2;

/// Words that people try as commands, although their subjects are set in the server's configuration file.
const SERVER_SETTING_WORDS: [&str; 8] =
    ["config", "configure", "alert", "alerts", "webhook", "webhooks", "s3", "storage"];

/// Replaces clap's suggestions. `words` are the positional words of the command line.
pub fn explain(root: &Command, words: &[&str], mut error: clap::Error) -> clap::Error {
    let (mut above, mut parent, mut path) = (root, root, vec!["cetcd"]);
    for word in words.iter().filter(|word| **word != "help") {
        let Some(below) = parent.find_subcommand(word) else { break };
        // A person who types the name of an internal command means something else.
        if below.is_hide_set() && error.use_stderr() && synonym(parent, word).is_some() {
            return unknown_command_error(parent, &path, word);
        }
        (above, parent) = (parent, below);
        path.push(word);
    }

    let context = |kind| error.get(kind).map_or_default(ContextValue::to_string);
    match (error.kind(), &path[1..]) {
        (ErrorKind::InvalidSubcommand, _) => {
            unknown_command_error(parent, &path, &context(ContextKind::InvalidSubcommand))
        }
        // As in `etcdctl get KEY`.
        (ErrorKind::UnknownArgument, [verb @ ("get" | "delete" | "ls" | "list")])
            if !context(ContextKind::InvalidArg).starts_with('-') =>
        {
            let subject = if matches!(*verb, "get" | "delete") { "takes one instance" } else { "is for instances" };
            let tip = format!("`cetcd {verb}` {subject}. For keys, use `cetcd kv {verb}`");
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            error
        }
        (ErrorKind::UnknownArgument, [siblings @ .., _]) => {
            let typed = context(ContextKind::InvalidArg);
            let Some(flag) = typed.strip_prefix("--").and_then(|flag| flag.split('=').next()) else { return error };

            let own = equivalent_flag(parent, flag).map(|own| format!("this command calls it --{own}"));
            if own.is_some() {
                // clap's suggestion is only a similar spelling.
                error.remove(ContextKind::SuggestedArg);
            }
            let prefix = [&["cetcd"], siblings].concat().join(" ");
            let owners: Vec<String> =
                siblings_with_flag(above, parent, flag).map(|name| format!("`{prefix} {name}`")).collect();
            let others = (1..=MAX_COMMANDS_WITH_FLAG).contains(&owners.len());
            let others = others.then(|| format!("--{flag} is a flag of {}", owners.join(" and ")));

            let tips: Vec<_> = own.into_iter().chain(others).map(Into::into).collect();
            if !tips.is_empty() {
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
            }
            error
        }
        _ => error,
    }
}

/// The flag of `command` that does what `flag` does in other commands.
fn equivalent_flag<'a>(command: &'a Command, flag: &str) -> Option<&'a str> {
    let is_meant = |argument: &&Arg| argument.get().is_some_and(|CalledElsewhere(names)| names.contains(&flag));
    command.get_arguments().find(is_meant)?.get_long()
}

/// The commands beside `command` that have `flag`. At the top level, those are the commands under the same heading.
fn siblings_with_flag<'a>(parent: &'a Command, command: &'a Command, flag: &'a str) -> impl Iterator<Item = &'a str> {
    let heading = |command: &Command| command.get().map(|Group(title)| *title);
    let siblings = parent.get_subcommands().filter(move |one| !one.is_hide_set() && heading(one) == heading(command));
    siblings
        .filter(move |one| one.get_arguments().any(|argument| argument.get_long() == Some(flag)))
        .map(Command::get_name)
}

/// The present name of a former command. Both are the words after `cetcd`.
pub fn present_name(former: &str) -> Option<&'static str> {
    RENAMED_COMMANDS.iter().find(|(name, _)| *name == former).map(|(_, present)| *present)
}

fn unknown_command_error(parent: &Command, path: &[&str], typed: &str) -> clap::Error {
    let command = [&path[1..], &[typed]].concat().join(" ");
    if let Some(present) = present_name(&command) {
        let message = format!("unknown command '{command}'. Use `cetcd {present}` instead.\n");
        return clap::Error::raw(ErrorKind::InvalidSubcommand, message);
    }

    let is_setting = path.len() == 1 && SERVER_SETTING_WORDS.contains(&typed.to_lowercase().as_str());
    let path = path.join(" ");
    let advice = match intended_command(parent, typed) {
        _ if is_setting => "Backup storage and alerts are set in the server's configuration file: see `cetcd serve \
            --help`. For the settings of an instance, use `cetcd settings`."
            .to_owned(),
        Some(command) => format!("Did you mean `{path} {command}`?"),
        None => format!("`{path} --help` lists the commands."),
    };
    clap::Error::raw(ErrorKind::InvalidSubcommand, format!("unknown command '{}'. {advice}\n", one_line(typed)))
}

/// The command below `parent` that an unknown word stands for.
fn intended_command(parent: &Command, typed: &str) -> Option<String> {
    let typed = typed.to_lowercase();
    let public = || parent.get_subcommands().filter(|one| !one.is_hide_set());

    // A verb that several commands have says nothing about the command.
    let owners: Vec<_> = public().filter(|one| one.find_subcommand(&typed).is_some()).collect();
    let owned = if let [owner] = owners[..] { Some(format!("{} {typed}", owner.get_name())) } else { None };
    let of_keys = parent.find_subcommand("kv").and_then(|kv| kv.find_subcommand(&typed));
    let of_keys = of_keys.filter(|_| parent.find_subcommand(&typed).is_none()).map(|_| format!("kv {typed}"));
    let misspelled = || similar::closest_match(&typed, public().flat_map(Command::get_name_and_visible_aliases));

    of_keys.or_else(|| synonym(parent, &typed).map(str::to_owned)).or(owned).or_else(|| misspelled().map(str::to_owned))
}

fn synonym(parent: &Command, typed: &str) -> Option<&'static str> {
    let (_, commands) = SYNONYMS.iter().find(|(words, _)| words.contains(&typed))?;
    let exists =
        |path: &&str| path.split(' ').try_fold(parent, |command, name| command.find_subcommand(name)).is_some();
    commands.iter().copied().find(exists)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;
    use crate::{guesses::parse, help, output::Ui};

    fn refusal(line: &str) -> String {
        let words = format!("cetcd {line}").split(' ').map(OsString::from).collect();
        parse(&Ui::default(), &help::command(), words).unwrap_err().to_string()
    }

    #[test]
    fn typing_errors_and_other_tools_words_get_one_suggestion() {
        for (line, command) in [
            ("sattus", "status"),
            ("-o json sattus a", "status"),
            ("log a", "logs"),
            ("archives", "archive"),
            ("grant", "auth grant"),
            ("export", "kv export"),
            ("del a b", "kv del"),
            ("rm a", "delete"),
            ("stop a", "hibernate"),
            ("logout", "context delete"),
            ("endpoint health", "status"),
            ("kv set a b c", "kv put"),
            ("kv rm a b", "kv delete"),
            ("snapshot save a", "snapshot create"),
            ("auth user lisst a", "auth user list"),
        ] {
            let refusal = refusal(line);
            assert!(refusal.ends_with(&format!(". Did you mean `cetcd {command}`?\n")), "{line}: {refusal}");
        }
    }

    #[test]
    fn every_former_command_is_gone_and_its_successor_exists() {
        let root = help::command();
        let exists = |path: &str| path.split(' ').try_fold(&root, |above, name| above.find_subcommand(name)).is_some();
        for (former, present) in RENAMED_COMMANDS {
            assert!(!exists(former) && exists(present), "{former}");
        }
    }

    #[test]
    fn unlikely_and_internal_commands_are_not_suggested() {
        for line in ["frobnicate", "enable", "agen", "sql", "kv frobnicate"] {
            assert!(refusal(line).ends_with("--help` lists the commands.\n"), "{line}: {}", refusal(line));
        }
    }

    #[test]
    fn subject_of_the_configuration_file_points_to_serve() {
        for line in ["config --help", "help config", "alerts", "S3"] {
            assert!(refusal(line).contains("see `cetcd serve --help`"), "{line}: {}", refusal(line));
        }
    }

    #[test]
    fn key_after_an_instance_command_points_to_kv() {
        assert!(refusal("get shop /config/mode").contains("use `cetcd kv get`"));
        assert!(!refusal("get shop --wide").contains("cetcd kv"));
    }

    #[test]
    fn flag_of_a_sibling_leads_to_the_right_flag_and_command() {
        for (line, tips) in [
            ("restore a --to 5m", &["this command calls it --at", "--to is a flag of `cetcd undo`"][..]),
            ("snapshot restore a --to=5m", &["this command calls it --at"]),
            ("undo a --at 5m", &["calls it --to", "--at is a flag of `cetcd backup` and `cetcd restore`"]),
            ("undo a --new b", &["--new is a flag of `cetcd restore`"]),
            ("kv get a b --ttl 5s", &["--ttl is a flag of `cetcd kv put`"]),
            ("logs a --watch", &["this command calls it --follow"]),
        ] {
            let refusal = refusal(line);
            assert!(tips.iter().all(|tip| refusal.contains(tip)), "{line}: {refusal}");
        }
        assert!(!refusal("restore a --to 5m").contains("similar"));
    }

    #[test]
    fn every_synonym_leads_to_a_command() {
        let root = help::command();
        for word in SYNONYMS.iter().flat_map(|(words, _)| *words) {
            assert!(synonym(&root, word).is_some(), "{word}");
        }
    }
}
