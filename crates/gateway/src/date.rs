//! The `Date` header of responses.
//!
//! hyper refreshes its own header only when the clock has passed the cached time. After the clock is set back, it would
//! keep sending the wrong time, and clients use this header to judge their own clocks.

use std::cell::RefCell;

use http::{HeaderMap, HeaderValue, header::DATE};
use jiff::{Timestamp, fmt::rfc2822::DateTimePrinter};

thread_local! {
    /// The last second that was formatted, and its header.
    static LAST: RefCell<Option<(i64, HeaderValue)>> = const { RefCell::new(None) };
}

/// Sets the header to `now`.
pub(crate) fn set(headers: &mut HeaderMap, now: Timestamp) {
    LAST.with_borrow_mut(|last| {
        if last.as_ref().is_none_or(|(second, _)| *second != now.as_second()) {
            *last = header_value(now).map(|value| (now.as_second(), value));
        }
        if let Some((_, value)) = last {
            headers.insert(DATE, value.clone());
        }
    });
}

fn header_value(time: Timestamp) -> Option<HeaderValue> {
    let text = DateTimePrinter::new().timestamp_to_rfc9110_string(&time).ok()?;
    HeaderValue::try_from(text).ok()
}
