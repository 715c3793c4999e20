//! Each record is linked to the one before it, so that no record can be changed or taken out of the middle unseen.
//!
//! A link is the SHA-256 of the link before and the record, at the end of the record's own line. Anyone who notes the last link
//! elsewhere also sees that nothing was taken off the end.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::ops::ControlFlow;
use std::path::PathBuf;

use serde::Serialize;
use sha2::{Digest, Sha256};

use super::file::numbered;
use super::read::lines_back;
use crate::AuditOptions;

/// What stands between a record and its link.
const LINK: &str = ",\"link\":\"";

/// The last link of the log.
#[derive(Debug, Default)]
pub(super) struct Chain(String);

impl Chain {
    /// Goes on after the last record that has a link, in whichever file that is.
    pub(super) fn resume(options: &AuditOptions) -> io::Result<Self> {
        let mut last = None;
        for path in files(options) {
            let mut left = u64::MAX;
            lines_back(&File::open(path)?, &mut left, |line| {
                last = std::str::from_utf8(line).ok().and_then(split).map(|(_, link)| link.to_owned());
                // A line that was cut short by a crash has none.
                if last.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
            if last.is_some() {
                break;
            }
        }
        Ok(Self(last.unwrap_or_default()))
    }

    /// The line of a record, a JSON object, with its link.
    pub(super) fn line(&mut self, record: &str) -> String {
        let record = record.strip_suffix('}').unwrap_or(record);
        self.0 = link(&self.0, record);
        format!("{record}{LINK}{}\"}}", self.0)
    }
}

fn link(before: &str, record: &str) -> String {
    hex::encode(Sha256::new().chain_update(before).chain_update(record).finalize())
}

/// A line as the record without its last bracket, and its link.
pub(super) fn split(text: &str) -> Option<(&str, &str)> {
    let (record, link) = text.rsplit_once(LINK)?;
    Some((record, link.strip_suffix("\"}")?))
}

/// The files that there are, the newest first.
pub(super) fn files(options: &AuditOptions) -> Vec<PathBuf> {
    let older = (1..options.files.max(1)).map(|number| numbered(&options.path, number));
    std::iter::once(options.path.clone()).chain(older).filter(|path| path.exists()).collect()
}

/// What a check of the whole log found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Checked {
    /// Records that follow from the one before.
    pub records: u64,
    /// The last link: to be noted elsewhere, where the end of the log matters.
    pub last_link: Option<String>,
    /// Lines that do not follow from the one before, as `file:line`: something was changed or taken out there.
    pub broken: Vec<String>,
}

/// Checks every record that is kept against the one before it. Records of an earlier release have no link and are
/// passed over, and so is the rest of a line that a crash cut short.
pub fn check(options: &AuditOptions) -> io::Result<Checked> {
    let mut checked = Checked { records: 0, last_link: None, broken: Vec::new() };
    for path in files(options).into_iter().rev() {
        for (number, line) in BufReader::new(File::open(&path)?).lines().enumerate() {
            let line = line?;
            let Some((record, found)) = split(&line) else { continue };
            // Before the oldest that is kept there was another.
            let follows = checked.last_link.as_ref().is_none_or(|before| link(before, record) == found);
            if follows {
                checked.records += 1;
            } else {
                checked.broken.push(format!("{}:{}", path.display(), number + 1));
            }
            checked.last_link = Some(found.to_owned());
        }
    }
    Ok(checked)
}

#[cfg(test)]
pub(super) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::file::RotatedFile;
    use super::*;

    pub fn options(folder: &tempfile::TempDir) -> AuditOptions {
        AuditOptions { path: folder.path().join("audit.log"), max_bytes: 500, files: 4 }
    }

    pub fn write(options: &AuditOptions, numbers: std::ops::Range<u32>) {
        let mut chain = Chain::resume(options).unwrap();
        let mut file = RotatedFile::open(options.clone()).unwrap();
        for number in numbers {
            file.append(&chain.line(&format!("{{\"request\":{number}}}"))).unwrap();
        }
    }

    #[test]
    fn records_follow_each_other_across_files_and_starts() {
        let folder = tempfile::tempdir().unwrap();
        let options = options(&folder);
        write(&options, 0..5);
        write(&options, 5..10);
        let checked = check(&options).unwrap();
        assert_eq!((checked.records, checked.broken.len()), (10, 0));
        assert!(numbered(&options.path, 1).exists(), "they are in several files");
        let line = std::fs::read_to_string(&options.path).unwrap().lines().last().unwrap().to_owned();
        let record: serde_json::Value = serde_json::from_str(&line).unwrap();
        assert_eq!((record["request"].as_u64(), record["link"].as_str()), (Some(9), checked.last_link.as_deref()));
    }

    #[test]
    fn what_is_changed_or_taken_out_shows() {
        let folder = tempfile::tempdir().unwrap();
        let options = AuditOptions { max_bytes: 1 << 20, ..options(&folder) };
        write(&options, 0..5);
        let whole = std::fs::read_to_string(&options.path).unwrap();
        std::fs::write(&options.path, whole.replace("\"request\":2", "\"request\":7")).unwrap();
        assert_eq!(check(&options).unwrap().broken, [format!("{}:3", options.path.display())]);
        let without: Vec<_> =
            whole.lines().enumerate().filter(|(number, _)| *number != 2).map(|(_, line)| line).collect();
        std::fs::write(&options.path, without.join("\n")).unwrap();
        assert_eq!(check(&options).unwrap().broken, [format!("{}:3", options.path.display())]);
    }

    #[test]
    fn a_line_that_was_cut_short_breaks_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let options = AuditOptions { max_bytes: 1 << 20, ..options(&folder) };
        write(&options, 0..3);
        let whole = std::fs::read_to_string(&options.path).unwrap();
        std::fs::write(&options.path, whole + "{\"request\":3,\"li\n").unwrap();
        write(&options, 4..6);
        let checked = check(&options).unwrap();
        assert_eq!((checked.records, checked.broken.len()), (5, 0));
    }
}
