//! The migration of an attached cluster to hosted members. See `docs/design/external-clusters.md#migration`.

mod clients;
mod describe;
mod end;
mod peers;
mod plain;
mod preflight;
mod start;
mod tokens;

use cetcd_api::{Code, Error};

fn invalid(english: impl Into<String>, chinese: impl Into<String>) -> Error {
    Error::new(Code::InvalidParameterValue, english.into(), chinese.into())
}

fn denied(english: impl Into<String>, chinese: impl Into<String>) -> Error {
    Error::new(Code::OperationDenied, english.into(), chinese.into())
}

/// A source that cannot be migrated as it is.
fn unfit(english: impl Into<String>, chinese: impl Into<String>) -> Error {
    Error::new(Code::FailedOperation, english.into(), chinese.into())
}
