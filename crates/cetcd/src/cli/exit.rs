//! Exit codes.

use std::process::ExitCode;

use super::client::Error;

/// How a command ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done = 0,
    Failed = 1,
    /// clap ends with it.
    Usage = 2,
    Refused = 3,
    NotFound = 4,
    Unreachable = 5,
    Differs = 6,
}

impl Exit {
    /// Every code with its meaning, for the help.
    pub const ALL: [(Self, &str); 7] = [
        (Self::Done, "it was done; with --dry-run, it would succeed"),
        (Self::Failed, "the task failed, waiting timed out, or another error"),
        (Self::Usage, "the command line is wrong"),
        (Self::Refused, "the service refused the request"),
        (Self::NotFound, "what was named does not exist"),
        (Self::Unreachable, "the service does not answer"),
        (Self::Differs, "`diff` found differences, or a check of `doctor` failed"),
    ];

    /// The code of an error.
    pub fn of(error: &anyhow::Error) -> Self {
        match error.downcast_ref() {
            Some(Error::Refused { code, .. }) if code.starts_with("ResourceNotFound") => Self::NotFound,
            Some(Error::Refused { .. }) => Self::Refused,
            Some(Error::DryRun) => Self::Done,
            Some(Error::Unreachable { .. }) => Self::Unreachable,
            None => Self::Failed,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        (exit as u8).into()
    }
}
