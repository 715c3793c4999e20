//! Rewrites the API's refusals to name the command's flags instead of the API's parameters.

use std::ffi::OsStr;

use cetcd_api::{Language, parameter_name, structures::EtcdTextSpan};
use clap::Arg;

use super::{
    client::Error,
    declaration::{Invocation, Parameters, Refusals},
    duration,
    spans::{self, Replacement},
    steps,
};

/// If `error` is a refusal, replaces the parameters and steps in its message with arguments and commands.
pub fn rewrite_error_with_flags(error: &mut anyhow::Error, invoked: &Invocation<'_>) {
    if let Some(Error::Refused { message, steps, spans, .. }) = error.downcast_mut() {
        let mut replacements = flags(spans, invoked);
        if invoked.declared() != Some(&Refusals::Raw) {
            replacements.extend(steps::commands(steps, invoked.instance()));
        }
        *message = spans::replace(message, replacements);
    } else if let Some(invalid) = error.downcast_ref::<cetcd_api::Error>().filter(|_| error.source().is_none()) {
        let spans = invalid.spans(Language::En);
        let message = spans::replace(invalid.message(Language::En), flags(&spans, invoked));
        *error = anyhow::Error::msg(message);
    }
}

/// Replaces only the parameters, in a refusal that a command reports itself and does not fail with.
pub fn rewrite_parameters(error: &mut anyhow::Error, invoked: &Invocation<'_>) {
    if let Some(Error::Refused { message, spans, .. }) = error.downcast_mut() {
        *message = spans::replace(message, flags(spans, invoked));
    }
}

/// The replacements that show parameters and durations as the user typed them.
fn flags<'a>(spans: &'a [EtcdTextSpan], invoked: &Invocation<'_>) -> Vec<Replacement<'a>> {
    if invoked.declared::<Refusals>().is_some() {
        return Vec::new();
    }

    let mut replacements: Vec<Replacement<'a>> = Vec::new();
    for span in spans {
        let words = match span.kind.as_str() {
            EtcdTextSpan::PARAMETER => argument_for(&span.value, invoked).map(argument_label),
            EtcdTextSpan::NUMBER => typed_values(invoked).find_map(|typed| show_duration(&span.value, typed)),
            // The flag is redundant if its parameter has just become that flag.
            EtcdTextSpan::FLAG => replacements.last().filter(|(_, label)| *label == span.value).map(|_| String::new()),
            _ => None,
        };
        replacements.extend(words.map(|words| (span, words)));
    }
    replacements
}

fn typed_values<'a>(invoked: &Invocation<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let matches = invoked.matches;
    let values =
        invoked.command().get_arguments().filter_map(move |argument| matches.get_raw(argument.get_id().as_str()));
    values.flatten().filter_map(OsStr::to_str)
}

/// The API repeats a duration as a bare `number`. Shows it as it was `typed`, and gives the number its unit.
fn show_duration(number: &str, typed: &str) -> Option<String> {
    if typed.trim().parse::<u64>().is_ok() {
        return None;
    }
    let counts = [(duration::seconds(typed), "s"), (duration::millis(typed), "ms")];
    let (_, unit) = counts.iter().find(|(count, _)| count.as_ref().is_ok_and(|count| count.to_string() == number))?;
    Some(format!("`{typed}` ({number} {unit})"))
}

/// The argument that sets the parameter at `path`, such as `NewInstance.SubnetIds.0`. Prefers one that was typed, and
/// then the most specific one.
fn argument_for<'a>(path: &str, invoked: &Invocation<'a>) -> Option<&'a Arg> {
    // A message may quote a value that is spelled like a parameter.
    if typed_values(invoked).any(|value| value == path) {
        return None;
    }

    let name = parameter_name(path)?;
    let arguments = || invoked.command().get_arguments();
    let is_typed = |argument: &Arg| invoked.is_on_command_line(argument.get_id().as_str());
    let declaring = |parameter: &str| {
        let declared = |argument: &Arg| argument.get::<Parameters>().map_or_default(|all| all.0);
        let candidates = arguments().filter(|argument| declared(argument).contains(&parameter));
        candidates.min_by_key(|argument| (!is_typed(argument), declared(argument).len()))
    };
    let with_id = |id: &str| arguments().find(|argument| argument.get_id() == id);
    let argument = declaring(path).or_else(|| declaring(name)).or_else(|| with_id(&snake_case(name)))?;

    // Beside `--json`, a parameter whose flag was not typed may come from the JSON.
    (is_typed(argument) || !with_id("json").is_some_and(is_typed)).then_some(argument)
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
    use cetcd_api::{Code, Text};

    use super::*;
    use crate::{declaration, help};

    fn reworded(line: &str, message: &str) -> String {
        let refusal = cetcd_api::Error::new(Code::InvalidParameter, Text::new(message, message));
        let mut error = anyhow::Error::from(refusal);
        declaration::invoke(line, |invoked| rewrite_error_with_flags(&mut error, invoked));
        error.to_string()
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
            ("cetcd create a --subnet x", "ServiceSubnetId", "--subnet"),
            ("cetcd create a --subnet x --service-subnet y", "ServiceSubnetId", "--service-subnet"),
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
    fn flag_after_its_parameter_is_shown_once() {
        assert_eq!(reworded("cetcd create a", "Set `Size` (`--size`)."), "Set `--size`.");
        assert_eq!(reworded("cetcd list", "Set `Size` (`--size`)."), "Set `Size` (`--size`).");
    }

    #[test]
    fn parameter_becomes_a_flag_in_any_wording() {
        let message = "the member count is even, unlike `Size`".to_owned();
        let spans = vec![spans::locate("parameter", &message, "the member count", "Size")];
        let refusal = Error::Refused { code: "X".into(), message, steps: Vec::new(), spans, request_id: "1".into() };
        let mut error = anyhow::Error::from(refusal);
        declaration::invoke("cetcd create a --size 2", |invoked| rewrite_error_with_flags(&mut error, invoked));
        assert_eq!(error.to_string(), "X: --size is even, unlike `Size` (request 1)");
    }

    #[test]
    fn every_declared_parameter_exists() {
        let root = help::command();
        for (name, command) in declaration::all_subcommands(&root) {
            for path in command.get_arguments().filter_map(Arg::get::<Parameters>).flat_map(|all| all.0) {
                assert!(path.split('.').all(|part| parameter_name(part).is_some()), "{name}: {path}");
            }
        }
    }
}
