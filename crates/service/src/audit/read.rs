//! Reading the log back, newest first.

use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;

use cetcd_api::{Code, DRY_RUN};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;

use super::file::numbered;
use crate::AuditOptions;

/// Bytes that are read at once.
const CHUNK: u64 = 64 << 10;
/// The beginning of a line that is longer than this is dropped.
const LONGEST: usize = 1 << 20;
/// Bytes that one request goes through: the next page has more.
const BUDGET: u64 = 32 << 20;

/// Which records are wanted.
#[derive(Debug, Clone)]
pub(crate) struct Wanted {
    /// Of this account.
    pub account: String,
    /// About this instance.
    pub instance: Option<String>,
    /// By the user with this ID or name.
    pub user: Option<String>,
    /// From before then.
    pub before: Option<Timestamp>,
    /// How many at most.
    pub most: usize,
}

/// A record as it was written.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub(crate) struct AuditRecord {
    pub time: Timestamp,
    pub request_id: String,
    account: String,
    pub user: String,
    #[serde(default)]
    pub user_name: Option<String>,
    pub secret_id: String,
    pub action: String,
    pub region: String,
    pub source_ip: String,
    #[serde(default)]
    pub decided: Option<String>,
    pub parameters: Option<Value>,
    #[serde(default)]
    created_instance: Option<String>,
    #[serde(default)]
    dry_run: bool,
    pub outcome: String,
    #[serde(default)]
    pub message: Option<String>,
    pub milliseconds: u64,
}

impl AuditRecord {
    /// The ID of the instance that the request named or created.
    pub fn instance(&self) -> Option<&str> {
        self.created_instance.as_deref().or_else(|| self.parameters.as_ref()?.get("InstanceId")?.as_str())
    }

    /// Records of earlier releases lack `dry_run`, but their outcome or parameters show a dry run that succeeded.
    pub fn is_dry_run(&self) -> bool {
        self.dry_run
            || self.outcome == Code::DryRunOperation.as_str()
            || self.parameters.as_ref().is_some_and(|parameters| parameters[DRY_RUN.name] == true)
    }
}

/// What an observation found.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Page {
    /// Newest first.
    pub records: Vec<AuditRecord>,
    /// From where there may be more; `None` at the end of the log.
    pub next: Option<Timestamp>,
}

/// Goes through the files from the newest line to the oldest, until the page is full or enough was read. `may_see` is asked
/// by the instance that a record is about, if any. `name_of` supplies the user's name for records that lack it.
pub(crate) fn read_back(
    options: &AuditOptions,
    wanted: &Wanted,
    may_see: impl Fn(Option<&str>) -> bool,
    name_of: impl Fn(&str) -> Option<String>,
) -> io::Result<Page> {
    let mut page = Page::default();
    let mut left = BUDGET;
    for number in 0..options.files.max(1) {
        let path = if number == 0 { options.path.clone() } else { numbered(&options.path, number) };
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => break,
            Err(error) => return Err(error),
        };
        let mut seen = wanted.before;
        let each = |line: &[u8]| {
            // A line that was cut short by a crash is none.
            let Ok(mut record) = serde_json::from_slice::<AuditRecord>(line) else { return ControlFlow::Continue(()) };
            if wanted.before.is_some_and(|before| record.time >= before) {
                return ControlFlow::Continue(());
            }
            if page.records.len() == wanted.most {
                page.next = page.records.last().map(|last| last.time);
                return ControlFlow::Break(());
            }
            seen = Some(record.time);
            if record.user_name.is_none() && record.account == wanted.account {
                record.user_name = name_of(&record.user);
            }
            if is_wanted(&record, wanted) && may_see(record.instance()) {
                page.records.push(record);
            }
            ControlFlow::Continue(())
        };
        let ended = lines_back(&file, &mut left, each)?;
        match ended {
            Ended::AtTheBeginning => {}
            Ended::ByTheReader => return Ok(page),
            Ended::OutOfBudget => {
                page.next = seen;
                return Ok(page);
            }
        }
    }
    Ok(page)
}

fn is_wanted(record: &AuditRecord, wanted: &Wanted) -> bool {
    record.account == wanted.account
        && wanted.instance.as_deref().is_none_or(|id| record.instance() == Some(id))
        && wanted.user.as_ref().is_none_or(|user| record.user == *user || record.user_name.as_ref() == Some(user))
}

pub(super) enum Ended {
    AtTheBeginning,
    ByTheReader,
    OutOfBudget,
}

/// Hands over the lines of a file, the last one first.
pub(super) fn lines_back(
    file: &File,
    left: &mut u64,
    mut each: impl FnMut(&[u8]) -> ControlFlow<()>,
) -> io::Result<Ended> {
    let mut position = file.metadata()?.len();
    // What was read of the line that goes on before `position`.
    let mut unfinished: Vec<u8> = Vec::new();
    while position > 0 {
        let size = position.min(CHUNK);
        if *left < size {
            return Ok(Ended::OutOfBudget);
        }
        *left -= size;
        position -= size;
        let mut bytes = vec![0; usize::try_from(size).unwrap_or_default()];
        file.read_exact_at(&mut bytes, position)?;
        bytes.append(&mut unfinished);
        let mut end = bytes.len();
        while let Some(place) = bytes[..end].iter().rposition(|byte| *byte == b'\n') {
            if place + 1 < end && each(&bytes[place + 1..end]).is_break() {
                return Ok(Ended::ByTheReader);
            }
            end = place;
        }
        bytes.truncate(end);
        unfinished = if bytes.len() > LONGEST { Vec::new() } else { bytes };
    }
    let ends = !unfinished.is_empty() && each(&unfinished).is_break();
    Ok(if ends { Ended::ByTheReader } else { Ended::AtTheBeginning })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fmt::Write;

    use super::*;

    fn line(second: u32, account: &str, instance: &str) -> String {
        format!(
            r#"{{"time":"2026-01-01T00:{:02}:{:02}Z","request_id":"r{second}","account":"{account}","user":"root","secret_id":"s","action":"A","region":"x","source_ip":"127.0.0.1","parameters":{{"InstanceId":"{instance}"}},"outcome":"OK","milliseconds":1}}"#,
            second / 60,
            second % 60
        ) + "\n"
    }

    fn wanted(most: usize) -> Wanted {
        Wanted { account: "1".to_owned(), instance: None, user: None, before: None, most }
    }

    fn ids(page: &Page) -> Vec<&str> {
        page.records.iter().map(|record| record.request_id.as_str()).collect()
    }

    /// Two files, the older one longer than a chunk, with another account's lines between.
    fn log() -> (tempfile::TempDir, AuditOptions) {
        let folder = tempfile::tempdir().unwrap();
        let options = AuditOptions::new(folder.path().join("audit.log"));
        let mut older = String::new();
        for second in 0..1500 {
            write!(older, "{}{}", line(second, "1", "etcd-a"), line(second, "2", "etcd-a")).unwrap();
        }
        std::fs::write(folder.path().join("audit.log.1"), older).unwrap();
        let newer = line(1500, "1", "etcd-b") + &line(1501, "1", "etcd-a") + "{\"time\":\"2026-01-01T00:2";
        std::fs::write(&options.path, newer).unwrap();
        (folder, options)
    }

    #[test]
    fn pages_go_on_where_the_last_one_ended_across_files() {
        let (_folder, options) = log();
        let first = read_back(&options, &wanted(3), |_| true, |_| None).unwrap();
        assert_eq!(ids(&first), ["r1501", "r1500", "r1499"]);
        let second = read_back(&options, &Wanted { before: first.next, ..wanted(2) }, |_| true, |_| None).unwrap();
        assert_eq!(ids(&second), ["r1498", "r1497"]);
        let all = read_back(&options, &wanted(5000), |_| true, |_| None).unwrap();
        assert_eq!((all.records.len(), all.next), (1502, None));
        assert_eq!(all.records.last().unwrap().request_id, "r0");
    }

    #[test]
    fn another_account_sees_its_own_lines_and_an_instance_only_what_is_about_it() {
        let (_folder, options) = log();
        let others = read_back(&options, &Wanted { account: "2".to_owned(), ..wanted(1) }, |_| true, |_| None).unwrap();
        assert_eq!(ids(&others), ["r1499"]);
        let about =
            read_back(&options, &Wanted { instance: Some("etcd-b".to_owned()), ..wanted(10) }, |_| true, |_| None)
                .unwrap();
        assert_eq!(ids(&about), ["r1500"]);
        let none = read_back(&options, &Wanted { account: "3".to_owned(), ..wanted(10) }, |_| true, |_| None).unwrap();
        assert_eq!(none, Page::default());
    }

    #[test]
    fn a_page_is_full_of_what_may_be_seen() {
        let (_folder, options) = log();
        let page = read_back(&options, &wanted(2), |instance| instance == Some("etcd-a"), |_| None).unwrap();
        assert_eq!(ids(&page), ["r1501", "r1499"]);
    }

    #[test]
    fn records_of_earlier_releases_get_names_and_dry_run_marks() {
        let folder = tempfile::tempdir().unwrap();
        let options = AuditOptions::new(folder.path().join("audit.log"));
        let changed = |second, old, new| line(second, "1", "etcd-a").replace(old, new);
        let lines = [
            line(0, "1", "etcd-a"),
            changed(1, "OK", "DryRunOperation"),
            changed(2, r#""InstanceId""#, r#""DryRun":true,"InstanceId""#),
            changed(3, r#""action""#, r#""user_name":"former","action""#),
        ];
        std::fs::write(&options.path, lines.concat()).unwrap();
        let by_name = Wanted { user: Some("alice".to_owned()), ..wanted(10) };
        let page = read_back(&options, &by_name, |_| true, |_| Some("alice".to_owned())).unwrap();
        assert_eq!(ids(&page), ["r2", "r1", "r0"], "a recorded name is not replaced");
        assert_eq!(page.records.iter().map(AuditRecord::is_dry_run).collect::<Vec<_>>(), [true, true, false]);
    }

    #[test]
    fn a_log_that_is_not_there_is_empty() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(
            read_back(&AuditOptions::new(folder.path().join("x")), &wanted(1), |_| true, |_| None).unwrap(),
            Page::default()
        );
    }
}
