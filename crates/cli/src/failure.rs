//! Builds the error message of a failed command.

use std::{
    ffi::OsString,
    io::{self, IsTerminal},
};

use cetcd_api::Code;
use cetcd_text::normalize_keyword;
use serde_json::{Value, json};

use super::{
    Exit, Global,
    client::{Client, Error},
    declaration::{Invocation, Refusals},
    exit::UsageError,
    names,
    output::{Ui, excerpt, one_line},
    similar,
};

/// The refusals that the user can correct. A terminal shows them without the code and the request's ID, because nobody
/// has to find the request in the server's log.
const USER_ERROR_CODES: [Code; 8] = [
    Code::InvalidParameter,
    Code::MissingParameter,
    Code::ResourceNotFound,
    Code::ResourceInUse,
    Code::FailedOperationResourceExistAlready,
    Code::OperationDenied,
    Code::UnsupportedOperation,
    Code::LimitExceeded,
];

/// Builds the message. It always has the API's error code and request ID if stderr is not a terminal, or the command is
/// `cetcd api`.
pub fn message(error: &anyhow::Error, global: &Global, invoked: &Invocation<'_>) -> String {
    if !io::stderr().is_terminal() || invoked.declared() == Some(&Refusals::Raw) {
        return format!("{error:#}");
    }
    let message = message_without_code(error);
    match misspelled_instance_name(error, global, invoked).filter(|(typed, _)| message.contains(typed)) {
        Some((typed, meant)) => format!("there is no instance named {}. Did you mean {meant}?", excerpt(typed)),
        None => message,
    }
}

/// The error for a program. `code` is that of [`code`], and the message never includes it.
pub fn to_json(error: &anyhow::Error, code: &str) -> Value {
    let request_id = match error.downcast_ref() {
        Some(Error::Refused { request_id, .. }) => Some(request_id),
        _ => None,
    };
    let message = join_causes(error, |_| true);
    json!({ "Error": { "Code": code, "Message": message }, "RequestId": request_id })
}

/// The API's error code. If the API was not involved, a word for the exit code.
pub fn code(error: &anyhow::Error) -> String {
    if let Some(Error::Refused { code, .. }) = error.downcast_ref() {
        return code.clone();
    }
    if let Some(invalid) = error.downcast_ref::<cetcd_api::Error>() {
        return invalid.code().as_str().to_owned();
    }
    Exit::from_error(error).name().to_owned()
}

/// Reports a command line that cannot be parsed as JSON too, if its `words` ask for that.
pub fn report_usage(message: &str, words: &[OsString]) {
    if asks_for_json(words) {
        let error = anyhow::Error::from(UsageError(message.trim_end().to_owned()));
        Ui::default().note_json(&to_json(&error, Exit::Usage.name()));
    }
}

fn asks_for_json(words: &[OsString]) -> bool {
    let own: Vec<&str> = words.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--").collect();
    own.windows(2).any(|pair| matches!(pair, ["-o" | "--output", "json"]))
        || own.iter().any(|word| matches!(*word, "-ojson" | "-o=json" | "--output=json"))
}

fn message_without_code(error: &anyhow::Error) -> String {
    join_causes(error, |code| USER_ERROR_CODES.iter().any(|own| code.starts_with(own.as_str())))
}

/// Joins the messages of the error's causes. A refusal has its code and request ID unless it `omits_code`.
fn join_causes(error: &anyhow::Error, omits_code: impl Fn(&str) -> bool) -> String {
    let causes = error.chain().map(|cause| match cause.downcast_ref() {
        Some(Error::Refused { code, message, .. }) if omits_code(code) => message.clone(),
        _ => cause.to_string(),
    });
    causes.collect::<Vec<_>>().join(": ")
}

/// Returns the instance name that was typed and the one that was probably meant, if no existing or deleted instance has
/// the typed name.
fn misspelled_instance_name<'a>(
    error: &anyhow::Error,
    global: &Global,
    invoked: &Invocation<'a>,
) -> Option<(&'a str, String)> {
    let typed = invoked.instance().filter(|_| Exit::from_error(error) == Exit::NotFound)?;
    let known = names::names_by_id(&Client::open(global).ok()?);
    // A name that differs only in letter case or spaces has had a warning already.
    if known
        .iter()
        .any(|(id, name)| normalize_keyword(name) == normalize_keyword(typed) || *id == normalize_keyword(typed))
    {
        return None;
    }
    similar::closest_match(typed, known.values().map(String::as_str)).map(|meant| (typed, one_line(meant)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_has_the_code_apart_from_the_message() {
        let shown = |error: anyhow::Error| to_json(&error, &code(&error));
        assert_eq!(
            shown(crate::client::not_found("No.".to_owned(), "1").context("failed")),
            json!({ "Error": { "Code": "ResourceNotFound", "Message": "failed: No." }, "RequestId": "1" })
        );
        assert_eq!(
            shown(anyhow::anyhow!("No.")),
            json!({ "Error": { "Code": "Failed", "Message": "No." }, "RequestId": null })
        );
    }

    #[test]
    fn invalid_command_line_may_still_ask_for_json() {
        let asks = |line: &str| asks_for_json(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        assert!(asks("cetcd lost -o json") && asks("cetcd --output=json lost"));
        assert!(!asks("cetcd lost json") && !asks("cetcd ctl a -- -o json"));
    }

    #[test]
    fn only_faults_of_the_server_keep_their_code_and_request() {
        let shown = |code: &str| {
            let (message, request_id) = ("No.".to_owned(), "1".to_owned());
            let refusal =
                Error::Refused { code: code.to_owned(), message, steps: Vec::new(), spans: Vec::new(), request_id };
            message_without_code(&anyhow::Error::from(refusal).context("failed"))
        };
        assert_eq!(shown("InvalidParameterValue"), "failed: No.");
        assert_eq!(shown("InternalError"), "failed: InternalError: No. (request 1)");
        assert_eq!(shown("OfALaterRelease"), "failed: OfALaterRelease: No. (request 1)");
    }
}
