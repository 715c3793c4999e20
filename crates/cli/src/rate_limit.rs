//! Waits out the service's rate limit.

use std::time::Duration;

use anyhow::Result;
use cetcd_api::Code;

use crate::client::Error;

/// How many times a request is retried after the rate limit has refused it.
const RATE_LIMIT_RETRIES: usize = 10;

/// Repeats a request that the rate limit refused. Such a request has done nothing.
pub fn retry_if_rate_limited<T>(call: impl Fn() -> Result<T>) -> Result<T> {
    for _ in 0..RATE_LIMIT_RETRIES {
        let result = call();
        match result.as_ref().err().and_then(anyhow::Error::downcast_ref::<Error>) {
            Some(Error::Refused { code, .. }) if code.starts_with(Code::RequestLimitExceeded.as_str()) => {
                std::thread::park_timeout(Duration::from_secs(1));
            }
            _ => return result,
        }
    }
    call()
}
