//! What of the log was not handed on yet, for a copy of it elsewhere.

use std::collections::VecDeque;
use std::io;
use std::ops::ControlFlow;

use super::chain::split;
use super::file::{lines_back, open_all};
use crate::AuditOptions;

/// The next records to be handed on.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Pending {
    /// Their lines, the oldest first: each a JSON object with its link.
    pub lines: Vec<String>,
    /// The link of the last of them.
    pub last_link: Option<String>,
    /// Whether there are records that `after` was not among: some between may have left with the oldest file.
    pub has_gap: bool,
}

/// The records that follow the one with the link `after`, or all that are kept; of many the oldest, in about `most` bytes.
///
/// # Errors
/// A file of the log cannot be read.
pub fn pending(options: &AuditOptions, after: Option<&str>, most: usize) -> io::Result<Pending> {
    let mut next: VecDeque<String> = VecDeque::new();
    let (mut bytes, mut is_found) = (0, false);
    for file in open_all(options)? {
        let found = lines_back(&file, |line| {
            // Kept records were forwarded when they were new. They have no link, like a line that a crash cut short.
            let Some((_, link)) = split(line) else { return ControlFlow::Continue(()) };
            if after == Some(link) {
                return ControlFlow::Break(());
            }
            bytes += line.len();
            next.push_back(line.to_owned());
            while bytes > most && next.len() > 1 {
                bytes -= next.pop_front().map_or(0, |newest| newest.len());
            }
            ControlFlow::Continue(())
        })?;
        is_found = found.is_some();
        if is_found {
            break;
        }
    }
    let lines: Vec<String> = next.into_iter().rev().collect();
    let last_link = lines.last().and_then(|line| Some(split(line)?.1.to_owned()));
    Ok(Pending { has_gap: after.is_some() && !is_found && !lines.is_empty(), lines, last_link })
}
