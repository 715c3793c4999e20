//! Rewrites the API's refusals to name the command's flags instead of the API's parameters.

use clap::{Arg, ArgMatches, Command, CommandFactory, parser::ValueSource};

use super::{
    Arguments, Global,
    client::Error,
    declaration::{Invocation, Refusals},
    duration,
    steps::replace_steps_with_commands,
};

/// The IDs of the arguments that can set a parameter, unless the ID is simply the parameter's name in snake case. The
/// first one that was typed is used, or else the first that the command has.
const PARAMETER_ARGUMENTS: &[(&str, &[&str])] = &[
    ("AccessKeyId", &["secret_id"]),
    ("AccountIds", &["accounts"]),
    ("ActionName", &["action"]),
    ("AllowedNetworks", &["allow"]),
    ("AutoCompactionRetention", &["keep_history"]),
    ("BackupInterval", &["interval"]),
    ("CommonName", &["user"]),
    ("CosBucketName", &["bucket"]),
    ("CustomIPs", &["custom_ips"]),
    ("DataRetention", &["retention"]),
    ("DurationSeconds", &["duration"]),
    ("EtcdVersion", &["version"]),
    ("FromSnapshotName", &["from"]),
    ("GrafanaUserName", &["grafana_user"]),
    ("GroupName", &["name"]),
    ("MaintenanceWindow", &["window"]),
    ("MaxBackupCount", &["keep"]),
    ("Mem", &["memory"]),
    ("NewInstance", &["new"]),
    ("NewInstance.Name", &["new"]),
    ("NewInstance.Region", &["into_region"]),
    ("OverlapSeconds", &["overlap"]),
    ("PeerAllowedCidrs", &["peer_allow"]),
    ("PeerCredentials", &["peer_ca"]),
    ("PeerCredentials.Ca", &["peer_ca"]),
    ("PeerCredentials.Certificate", &["peer_cert"]),
    ("Period", &["months"]),
    ("PodSettings", &["pod_settings", "pods"]),
    ("PointInTime", &["at"]),
    ("PointInTime.Time", &["at"]),
    ("PolicyName", &["name"]),
    ("PrometheusCreationParam", &["new"]),
    ("ProveEvery", &["test_every"]),
    ("ResourceId", &["resource"]),
    ("RoleArn", &["arn"]),
    ("RoleName", &["name", "role"]),
    ("RoleSessionName", &["session"]),
    ("Rows", &["top"]),
    ("Seconds", &["time", "since"]),
    ("SerialNumber", &["serial"]),
    ("ServiceSubnetId", &["service_subnet", "subnets"]),
    ("SilenceId", &["silence"]),
    ("SinceSnapshotName", &["since"]),
    ("SnapshotName", &["name", "snapshot"]),
    ("SnapshotPolicyName", &["name"]),
    ("SortBy", &["sort"]),
    ("SourceIp", &["from"]),
    ("SubnetIds", &["subnets"]),
    ("TaskID", &["task"]),
    ("ToSnapshotName", &["to"]),
    ("VpcId", &["vpc"]),
];

/// If `error` is a refusal, replaces the parameters in its message with the arguments of the command.
pub fn rewrite_error_with_flags(error: &mut anyhow::Error, invoked: &Invocation<'_>) {
    if let Some(Error::Refused { message, steps, .. }) = error.downcast_mut() {
        if invoked.declared() != Some(&Refusals::Raw) {
            *message = replace_steps_with_commands(message, steps, invoked.instance());
        }
        *message = replace_parameter_names(message, invoked);
    } else if let Some(invalid) = error.downcast_ref::<cetcd_api::Error>().filter(|_| error.source().is_none()) {
        let message = replace_parameter_names(invalid.message(cetcd_api::Language::En), invoked);
        *error = anyhow::Error::msg(message);
    }
}

/// Replaces the parameters in a refusal that a command reports itself, and does not fail with.
pub fn rewrite_message_with_flags(global: &Global, message: &str) -> String {
    replace_parameter_names(message, &Invocation::new(&Arguments::command(), &global.matches))
}

/// Replaces the names of parameters, which the API puts in backticks in both languages.
fn replace_parameter_names(message: &str, invoked: &Invocation<'_>) -> String {
    if invoked.declared::<Refusals>().is_some() {
        return message.to_owned();
    }

    let (command, matches) = (invoked.command(), invoked.matches);
    let part = |(index, text): (usize, &str)| {
        let argument = if index % 2 == 1 { argument_for(text, command, matches) } else { None };
        argument.map_or_else(|| text.to_owned(), argument_label)
    };
    let reworded = message.split('`').enumerate().map(part).collect::<Vec<_>>().join("`");
    let typed = command.get_arguments().filter_map(|argument| matches.get_raw(argument.get_id().as_str()));
    let reworded = typed.flatten().filter_map(|value| value.to_str()).fold(reworded, show_duration);
    // Some messages already give the flag after the parameter.
    command.get_arguments().map(argument_label).fold(reworded, |text, flag| {
        let once = format!("`{flag}`");
        text.replace(&format!("{once} ({once})"), &once).replace(&format!("{once}（{once}）"), &once)
    })
}

/// The API repeats a duration as a bare number. Shows it as it was `typed`, and gives the number its unit.
fn show_duration(message: String, typed: &str) -> String {
    if typed.trim().parse::<u64>().is_ok() {
        return message;
    }
    let counts = [(duration::seconds(typed), "s"), (duration::millis(typed), "ms")];
    counts.into_iter().fold(message, |message, (count, unit)| match count {
        Ok(count) => message.replace(&format!("`{count}`"), &format!("`{typed}` ({count} {unit})")),
        Err(_) => message,
    })
}

/// The argument that sets the parameter at `path`, such as `NewInstance.SubnetIds.0`.
fn argument_for<'a>(path: &str, command: &'a Command, matches: &ArgMatches) -> Option<&'a Arg> {
    // Values are in backticks too, so skip any text that the user gave as a value.
    let values = command.get_arguments().filter_map(|argument| matches.get_raw(argument.get_id().as_str()));
    if values.flatten().any(|value| value == path) {
        return None;
    }
    let name = path.rsplit('.').find(|part| part.parse::<usize>().is_err())?;
    if !name.starts_with(|letter: char| letter.is_ascii_uppercase()) {
        return None;
    }
    let find = |id: &str| command.get_arguments().find(|argument| argument.get_id() == id);
    let listed = |parameter: &str| PARAMETER_ARGUMENTS.iter().find(|(known, _)| *known == parameter);
    let is_typed = |argument: &Arg| matches.value_source(argument.get_id().as_str()) == Some(ValueSource::CommandLine);
    let argument = match listed(path).or_else(|| listed(name)) {
        Some((_, ids)) => ids.iter().copied().filter_map(find).min_by_key(|argument| !is_typed(argument)),
        None => find(&snake_case(name)),
    }?;
    // Beside `--json`, a parameter whose flag was not typed may come from the JSON.
    (is_typed(argument) || !find("json").is_some_and(is_typed)).then_some(argument)
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

/// An argument as the help shows it: `--disk-size`, or `SIZE` for a positional one.
fn argument_label(argument: &Arg) -> String {
    argument.get_long().map_or_else(|| argument.get_id().as_str().to_uppercase(), |long| format!("--{long}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{declaration, help};

    fn reworded(line: &str, message: &str) -> String {
        declaration::invoke(line, |invoked| replace_parameter_names(message, invoked))
    }

    #[test]
    fn parameters_become_the_arguments_of_the_command() {
        for (line, parameter, argument) in [
            ("cetcd create a --size 2", "Size", "--size"),
            ("cetcd scale a 2", "Size", "SIZE"),
            ("cetcd create a --subnet x", "SubnetIds.0", "--subnet"),
            ("cetcd settings a --heartbeat-interval 900", "ElectionTimeout", "--election-timeout"),
            ("cetcd snapshot restore a b --new c", "NewInstance.Name", "--new"),
            ("cetcd restore a b --new c --vpc x", "NewInstance.VpcId", "--vpc"),
            ("cetcd backup-policy create a b --keep 0", "BackupSettings.MaxBackupCount", "--keep"),
            ("cetcd create a --size 2 --json {}", "Size", "--size"),
        ] {
            assert_eq!(reworded(line, &format!("Size `{parameter}` x")), format!("Size `{argument}` x"), "{line}");
        }
    }

    #[test]
    fn values_and_parameters_without_a_flag_are_unchanged() {
        for (line, message) in [
            ("cetcd create Size", "The name `Size` is taken."),
            ("cetcd create a", "The value `size` of `ChargeType` is not `valid"),
            ("cetcd create a --json {}", "`Size` is not valid."),
            ("cetcd api call X", "`Action` is not valid."),
        ] {
            assert_eq!(reworded(line, message), message, "{line}");
        }
    }

    #[test]
    fn refused_duration_is_shown_as_typed_and_with_its_unit() {
        assert_eq!(reworded("cetcd silence add a --note n --for 40d", "`3456000`"), "`40d` (3456000 s)");
        assert_eq!(reworded("cetcd settings a --election-timeout 90s", "`90000`"), "`90s` (90000 ms)");
        assert_eq!(reworded("cetcd settings a --election-timeout 90000", "`90000`"), "`90000`");
    }

    #[test]
    fn every_listed_parameter_and_argument_exists() {
        fn has_argument(command: &Command, id: &str) -> bool {
            command.get_arguments().any(|argument| argument.get_id() == id)
                || command.get_subcommands().any(|below| has_argument(below, id))
        }
        let (command, schema) = (help::command(), cetcd_api::combined_schema().to_string());
        for (path, ids) in PARAMETER_ARGUMENTS {
            assert!(path.split('.').all(|name| schema.contains(&format!("\"{name}\""))), "{path}");
            assert!(ids.iter().all(|id| has_argument(&command, id)), "{path}: {ids:?}");
        }
    }
}
