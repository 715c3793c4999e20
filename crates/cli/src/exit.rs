//! The exit codes, and the errors that select them.

use std::process::ExitCode;

use super::client::Error;

/// The exit code of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done = 0,
    Failed = 1,
    /// clap also exits with this code.
    Usage = 2,
    Refused = 3,
    NotFound = 4,
    Unreachable = 5,
    Differs = 6,
}

/// An invalid command line that clap cannot recognise.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UsageError(pub String);

/// The error for something that does not exist, if no API request has failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NotFound(pub String);

impl Exit {
    /// Every code with its meaning, for the help.
    pub const ALL: [(Self, &str); 7] = [
        (Self::Done, "Success. With --dry-run, the change would succeed"),
        (Self::Failed, "The task failed, the wait timed out, or another error occurred"),
        (Self::Usage, "The command line is invalid"),
        (Self::Refused, "The server refused the request"),
        (Self::NotFound, "The named resource does not exist"),
        (Self::Unreachable, "The server is unreachable, or its response did not arrive"),
        (Self::Differs, "`diff` or `--exit-code` found differences, `apply` left some, or a `doctor` check failed"),
    ];

    /// The code of an error as JSON, if the API gave none.
    pub fn name(self) -> &'static str {
        match self {
            Self::Usage => "Usage",
            Self::NotFound => "ResourceNotFound",
            Self::Unreachable => "Unreachable",
            Self::Done | Self::Failed | Self::Refused | Self::Differs => "Failed",
        }
    }

    /// The code of an error.
    pub fn from_error(error: &anyhow::Error) -> Self {
        match error.downcast_ref() {
            Some(Error::Refused { code, .. }) if code.starts_with("ResourceNotFound") => Self::NotFound,
            Some(Error::Refused { .. }) => Self::Refused,
            Some(Error::DryRun { .. }) => Self::Done,
            Some(
                Error::Unreachable { .. }
                | Error::NoResponse { .. }
                | Error::Interrupted { .. }
                | Error::Untrusted { .. },
            ) => Self::Unreachable,
            None if error.is::<NotFound>() => Self::NotFound,
            None if error.is::<UsageError>() => Self::Usage,
            Some(Error::Mismatch { .. }) | None => Self::Failed,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        (exit as u8).into()
    }
}

/// The error of a command that has already printed its result, and only needs a non-zero exit code.
#[derive(Debug, thiserror::Error)]
#[error("the command has reported its result")]
pub struct AlreadyReported(pub ExitCode);

/// The result of a command that exits with `code` and prints no error message.
pub fn with_code(code: impl Into<ExitCode>) -> anyhow::Result<()> {
    match code.into() {
        code if code == ExitCode::SUCCESS => Ok(()),
        code => Err(AlreadyReported(code).into()),
    }
}
