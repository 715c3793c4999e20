//! Builds the error message of a failed command.

use std::io::{self, IsTerminal};

use cetcd_api::Code;
use cetcd_text::normalize_keyword;

use super::{
    Exit, Global,
    client::{Client, Error},
    declaration::{Invocation, Refusals},
    names,
    output::one_line,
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
        Some((typed, meant)) => format!("there is no instance named {}. Did you mean {meant}?", one_line(typed)),
        None => message,
    }
}

fn message_without_code(error: &anyhow::Error) -> String {
    let causes = error.chain().map(|cause| match cause.downcast_ref() {
        Some(Error::Refused { code, message, .. })
            if USER_ERROR_CODES.iter().any(|own| code.starts_with(own.as_str())) =>
        {
            message.clone()
        }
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
