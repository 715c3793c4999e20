//! What of the log was not handed on yet, for a copy of it elsewhere.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::ControlFlow;

use super::chain::{files, split};
use super::read::{Ended, lines_back};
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
    let mut kept: VecDeque<String> = VecDeque::new();
    let (mut bytes, mut is_found, mut left) = (0, false, u64::MAX);
    for path in files(options) {
        let ended = lines_back(&File::open(path)?, &mut left, |line| {
            // A line that was cut short by a crash has no link.
            let Some((text, link)) = std::str::from_utf8(line).ok().and_then(|text| Some((text, split(text)?.1)))
            else {
                return ControlFlow::Continue(());
            };
            if after == Some(link) {
                is_found = true;
                return ControlFlow::Break(());
            }
            bytes += text.len();
            kept.push_back(text.to_owned());
            while bytes > most && kept.len() > 1 {
                bytes -= kept.pop_front().map_or(0, |newest| newest.len());
            }
            ControlFlow::Continue(())
        })?;
        if matches!(ended, Ended::ByTheReader) {
            break;
        }
    }
    let lines: Vec<String> = kept.into_iter().rev().collect();
    let last_link = lines.last().and_then(|line| Some(split(line)?.1.to_owned()));
    Ok(Pending { has_gap: after.is_some() && !is_found && !lines.is_empty(), lines, last_link })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::chain::tests::{options, write};
    use super::*;

    fn numbers(pending: &Pending) -> Vec<u64> {
        let number = |line: &String| serde_json::from_str::<serde_json::Value>(line).unwrap()["request"].as_u64();
        pending.lines.iter().filter_map(number).collect()
    }

    #[test]
    fn records_are_handed_on_in_their_order_across_files_and_each_once() {
        let folder = tempfile::tempdir().unwrap();
        let options = options(&folder);
        write(&options, 0..9);
        let (mut after, mut seen) = (None, Vec::new());
        loop {
            let next = pending(&options, after.as_deref(), 250).unwrap();
            if next.lines.is_empty() {
                break;
            }
            assert!(!next.has_gap);
            seen.extend(numbers(&next));
            after = next.last_link;
        }
        assert_eq!(seen, (0..9).collect::<Vec<u64>>());
        write(&options, 9..10);
        assert_eq!(numbers(&pending(&options, after.as_deref(), 250).unwrap()), [9]);
    }

    #[test]
    fn it_is_said_where_records_left_before_they_were_handed_on() {
        let folder = tempfile::tempdir().unwrap();
        let options = options(&folder);
        write(&options, 0..2);
        let after = pending(&options, None, 1000).unwrap().last_link;
        write(&options, 2..40);
        let next = pending(&options, after.as_deref(), 100_000).unwrap();
        assert!(next.has_gap && numbers(&next)[0] > 2);
    }
}
