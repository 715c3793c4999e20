//! Writing, rotating, verifying and reading the log.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cetcd_store::ManualClock;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::file::{line_timestamp, open_all, rotated_path, with_suffix};
use super::log::Log;
use super::*;

const START: i64 = 1_800_000_000;
const REFUSED: &str = "AuthFailure.UnauthorizedOperation";

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(START + second).unwrap()
}

fn record(second: i64, account: &str, user: &str, action: &str, outcome: &str) -> Record {
    Record {
        time: at(second),
        request_id: format!("r{second}"),
        account: account.to_owned(),
        user: user.to_owned(),
        action: action.to_owned(),
        outcome: outcome.to_owned(),
        ..Record::default()
    }
}

fn wanted(account: &str, most: usize) -> RecordQuery {
    RecordQuery { account: account.to_owned(), instance: None, user: None, only_changes: false, before: None, most }
}

/// A log of four small files. Each record is one second newer than the previous one.
struct Bed {
    _folder: tempfile::TempDir,
    options: AuditOptions,
    second: i64,
}

impl Bed {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let options = AuditOptions { max_bytes: 8000, files: 4, ..AuditOptions::new(folder.path().join("audit.log")) };
        Self { _folder: folder, options, second: 0 }
    }

    /// Opens the log, as after a restart, and appends `count` records.
    fn write(&mut self, count: usize, account: &str, user: &str, action: &str, outcome: &str) {
        let mut log = Log::open(self.options.clone()).unwrap();
        for _ in 0..count {
            log.append(&record(self.second, account, user, action, outcome), at(self.second)).unwrap();
            self.second += 1;
        }
    }

    /// Appends several times as much as the log holds.
    fn flood(&mut self, account: &str, user: &str, outcome: &str) {
        self.write(400, account, user, "Flood", outcome);
    }

    fn page(&self, wanted: &RecordQuery) -> read::Page {
        read_page(&self.options, wanted, |_| {}, |_| true).unwrap()
    }

    fn count(&self, account: &str, action: &str) -> usize {
        self.page(&wanted(account, 10_000)).records.iter().filter(|record| record.action == action).count()
    }

    fn checked(&self) -> Checked {
        check(&self.options).unwrap()
    }

    fn assert_intact(&self) {
        let checked = self.checked();
        assert_eq!((checked.broken, checked.start_is_missing, checked.found_broken_at), (Vec::new(), false, None));
    }

    fn dropped(&self) -> Vec<(String, Reason)> {
        self.checked().dropped.into_iter().map(|dropped| (dropped.account, dropped.reason)).collect()
    }

    fn file(&self, age: u32) -> PathBuf {
        rotated_path(&self.options.path, age)
    }

    fn edit(&self, age: u32, edit: impl FnOnce(&str) -> String) {
        fs::write(self.file(age), edit(&fs::read_to_string(self.file(age)).unwrap())).unwrap();
    }
}

#[test]
fn flood_drops_only_its_own_accounts_records_and_counts_them() {
    let mut bed = Bed::new();
    bed.write(10, "1", "root", "Delete", OK);
    bed.write(2, "1", "eve", "Delete", REFUSED);
    bed.flood("2", "root", OK);
    assert_eq!(bed.count("1", "Delete"), 12);
    assert_eq!(bed.dropped(), [("2".to_owned(), Reason::OverBudget)]);
    let page = bed.page(&wanted("2", 10_000));
    assert_eq!((page.dropped[0].records + page.records.len() as u64, page.dropped[0].from), (400, at(12)));
    assert_eq!(bed.page(&wanted("1", 1)).dropped, []);
    let size: u64 = open_all(&bed.options).unwrap().iter().map(|file| file.size).sum();
    assert!(size <= 4 * (8000 + 400), "{size}");
    bed.assert_intact();
}

#[test]
fn refusals_do_not_displace_changes_of_their_account() {
    let mut bed = Bed::new();
    // More than half of the budget, so an equal share would not be enough.
    bed.write(45, "1", "alice", "Delete", OK);
    bed.flood("1", "alice", REFUSED);
    assert_eq!(bed.count("1", "Delete"), 45);
    assert_eq!(bed.dropped(), [("1".to_owned(), Reason::RefusalsOverBudget)]);
    bed.assert_intact();
}

#[test]
fn successful_flood_hides_neither_other_users_nor_other_actions() {
    let mut bed = Bed::new();
    bed.write(3, "1", "alice", "Flood", OK);
    bed.write(3, "1", "eve", "Delete", OK);
    bed.write(3, "1", "eve", "Probe", REFUSED);
    bed.flood("1", "eve", OK);
    assert_eq!(bed.page(&RecordQuery { user: Some("alice".to_owned()), ..wanted("1", 10) }).records.len(), 3);
    assert_eq!((bed.count("1", "Delete"), bed.count("1", "Probe")), (3, 3));
}

#[test]
fn role_sessions_of_one_actor_share_a_budget() {
    let session = |name: &str| Record {
        session: Some(name.to_owned()),
        actor_id: Some("7".to_owned()),
        ..record(0, "1", &format!("40:{name}"), "Flood", OK)
    };
    assert_eq!(budget::Stream::for_record(&session("a")), budget::Stream::for_record(&session("b")));
}

#[test]
fn many_outside_actors_do_not_shrink_the_share_of_own_users() {
    for origin in ["2", "oidc/ci"] {
        let mut usage = budget::Usage::default();
        let own = record(0, "1", "root", "Delete", OK);
        usage.add(&own, 400);
        for number in 0..100 {
            usage
                .add(&Record { actor: Some(format!("{origin}/{number}")), ..record(1, "1", "40:a", "Flood", OK) }, 100);
        }
        let cutoffs = usage.cutoffs(1000);
        assert_eq!((cutoffs.contains_key(&budget::Stream::for_record(&own)), cutoffs.len()), (false, 100), "{origin}");
    }
}

#[test]
fn old_records_expire_only_when_the_log_is_full() {
    let mut bed = Bed::new();
    bed.options.keep = SignedDuration::from_secs(1000);
    bed.write(3, "1", "root", "Delete", OK);
    bed.second += 2000;
    bed.write(40, "2", "root", "Flood", OK);
    assert_eq!(bed.count("1", "Delete"), 3);
    bed.flood("2", "root", OK);
    let expired = Dropped { account: "1".to_owned(), reason: Reason::Expired, records: 3, from: at(0), to: at(2) };
    assert_eq!((bed.count("1", "Delete"), bed.page(&wanted("1", 1)).dropped), (0, vec![expired]));
}

#[test]
fn changed_removed_and_added_records_break_the_chain() {
    let mut bed = Bed::new();
    bed.write(5, "1", "root", "Delete", OK);
    let whole = fs::read_to_string(bed.file(0)).unwrap();
    let third = format!("{}\n", whole.lines().nth(2).unwrap());
    let unlinked = format!("{}\n{third}", record(9, "1", "root", "Forged", OK).to_json_line());
    for replacement in [third.replace("root", "else"), String::new(), unlinked] {
        bed.edit(0, |_| whole.replace(&third, &replacement));
        assert_eq!(bed.checked().broken, [format!("{}:3", bed.file(0).display())]);
    }
    bed.edit(0, |_| format!("{whole}{}", chain::to_kept_line(third.trim_end())));
    assert_eq!(bed.checked().broken.len(), 1);
}

#[test]
fn changed_kept_record_is_reported_even_after_more_rotations() {
    let mut bed = Bed::new();
    bed.write(1, "1", "alice", "Delete", OK);
    bed.flood("2", "root", OK);
    (0..4).for_each(|age| bed.edit(age, |text| text.replace("alice", "carol")));
    assert_eq!(bed.checked().broken.len(), 1);
    bed.flood("2", "root", OK);
    assert!(bed.checked().found_broken_at.is_some());
}

#[test]
fn removing_the_oldest_file_breaks_the_chain() {
    for (count, oldest) in [(40, 1), (400, 3)] {
        let mut bed = Bed::new();
        bed.write(count, "1", "root", "Delete", OK);
        bed.assert_intact();
        fs::remove_file(bed.file(oldest)).unwrap();
        assert_eq!(bed.checked().broken, [format!("{}:1", bed.file(oldest - 1).display())]);
    }
}

#[test]
fn log_rotated_by_an_earlier_release_verifies_and_is_kept() {
    let mut bed = Bed::new();
    let unlinked = record(-2, "1", "root", "Delete", OK).to_json_line();
    let (linked, _) =
        chain::line_with_link("a link that rotated away", &record(-1, "1", "root", "Delete", OK).to_json_line());
    fs::write(bed.file(1), format!("{unlinked}\n{linked}")).unwrap();
    bed.write(40, "2", "root", "Flood", OK);
    assert_eq!((bed.checked().broken.len(), bed.checked().start_is_missing), (0, true));
    bed.flood("2", "root", OK);
    assert_eq!((bed.count("1", "Delete"), bed.checked().broken.len()), (2, 0));
}

#[test]
fn line_cut_short_by_a_crash_breaks_nothing() {
    let mut bed = Bed::new();
    bed.write(3, "1", "root", "Delete", OK);
    fs::write(bed.file(0), [fs::read(bed.file(0)).unwrap(), b"{\"time\":\"\xe4\xb8".to_vec()].concat()).unwrap();
    fs::set_permissions(bed.file(0), fs::Permissions::from_mode(0o644)).unwrap();
    bed.write(2, "1", "root", "Delete", OK);
    assert_eq!((bed.checked().records, bed.count("1", "Delete")), (5, 5));
    assert_eq!(fs::metadata(bed.file(0)).unwrap().permissions().mode() & 0o777, 0o600);
    bed.assert_intact();
}

#[test]
fn rotation_interrupted_at_any_step_loses_nothing() {
    for renames in 0..=5 {
        let mut bed = Bed::new();
        bed.write(3, "1", "root", "Delete", OK);
        while !bed.file(3).exists() || fs::metadata(bed.file(0)).unwrap().len() < bed.options.max_bytes {
            bed.write(1, "2", "root", "Flood", OK);
        }
        // Rotate, then rebuild the state before the first rename.
        let (before, next) =
            ([0, 1, 2, 3].map(|age| fs::read(bed.file(age)).unwrap()), with_suffix(&bed.file(0), "next"));
        bed.write(1, "2", "root", "Flood", OK);
        fs::rename(bed.file(0), &next).unwrap();
        (0..4).zip(before).for_each(|(age, content)| fs::write(bed.file(age), content).unwrap());
        let steps = (0..4).rev().map(|age| (bed.file(age), bed.file(age + 1))).chain([(next, bed.file(0))]);
        steps.take(renames).for_each(|(from, to)| fs::rename(from, to).unwrap());
        bed.assert_intact();
        assert_eq!(bed.count("1", "Delete"), 3);
        bed.flood("2", "root", OK);
        bed.assert_intact();
        assert_eq!((bed.count("1", "Delete"), open_all(&bed.options).unwrap().len()), (3, 4));
    }
}

#[test]
fn files_start_in_increasing_seconds_although_the_clock_stands_still() {
    let bed = Bed::new();
    let mut log = Log::open(bed.options.clone()).unwrap();
    (0..200).for_each(|second| log.append(&record(second, "1", "root", "Flood", OK), at(0)).unwrap());
    let starts =
        [3, 2, 1, 0].map(|age| line_timestamp(&fs::read_to_string(bed.file(age)).unwrap()).unwrap().as_second());
    assert!(starts.is_sorted_by(|older, newer| older < newer), "{starts:?}");
}

#[test]
fn pages_return_each_record_once_despite_equal_and_unordered_times() {
    let mut bed = Bed::new();
    bed.options.max_bytes = 1 << 20;
    let mut log = Log::open(bed.options.clone()).unwrap();
    for number in 0..600 {
        let request_id = format!("r{number}");
        // One line is longer than the chunks in which files are read.
        let message = (number == 300).then(|| "长".repeat(100_000));
        log.append(&Record { request_id, message, ..record(number * 7 % 10, "1", "root", "A", OK) }, at(0)).unwrap();
    }
    let (mut wanted, mut seen) = (wanted("1", 45), Vec::new());
    loop {
        let page = bed.page(&wanted);
        seen.extend(page.records.into_iter().map(|record| (record.time, record.request_id)));
        let Some(next) = page.next else { break };
        wanted.before = Position::parse(&next.to_string());
    }
    assert_eq!(seen.len(), 600);
    assert!(seen.is_sorted_by(|newer, older| newer > older));
}

#[test]
fn page_is_filled_with_records_that_the_caller_may_see() {
    let mut bed = Bed::new();
    assert_eq!(bed.page(&wanted("1", 2)), read::Page::default());
    bed.write(3, "1", "root", "Visible", OK);
    bed.write(5, "1", "root", "Hidden", OK);
    let page = read_page(&bed.options, &wanted("1", 2), |_| {}, |record| record.action == "Visible").unwrap();
    assert_eq!(page.records.iter().map(|record| record.time).collect::<Vec<_>>(), [at(2), at(1)]);
    assert_eq!(page.next.unwrap().to_string(), at(1).to_string());
}

#[test]
fn dry_runs_of_earlier_releases_are_recognized() {
    let plain = record(0, "1", "root", "RecoverEtcdInstance", OK);
    let by_parameter = Record { parameters: Some(json!({ "DryRun": true })), ..plain.clone() };
    let records = [plain, by_parameter, record(0, "1", "root", "A", "DryRunOperation")];
    assert_eq!(records.map(|record| record.is_dry_run()), [false, true, true]);
}

#[test]
fn checks_and_listings_are_recorded_as_dry_runs() {
    for (action, parameter) in [("StartEtcdMigration", "CheckOnly"), ("ScanEtcdBackups", "ListOnly")] {
        for is_set in [true, false] {
            let parameters = Some(json!({ parameter: is_set }));
            let request = Record { parameters, ..record(0, "1", "root", action, OK) };

            assert_eq!(request.is_dry_run(), is_set, "{action}");
            assert_eq!(request.is_change(), !is_set, "{action}");
        }
    }
}

#[test]
fn padding_is_shortened_and_hides_no_other_parameter() {
    for padding in [json!("\u{1}".repeat(800_000)), json!(vec![vec!["x".repeat(100); 100]; 100])] {
        for (outcome, limit) in [(OK, 16 << 10), (REFUSED, 1 << 10)] {
            let mut record = record(0, "1", "root", "A", outcome);
            record.set_parameters(&json!({ "A": padding, "InstanceId": "etcd-abcd1234", "Size": 3 }));
            let parameters = record.parameters.as_ref().unwrap();
            assert!(record.truncated && parameters.to_string().len() <= limit);
            assert_eq!((record.instance(), &parameters["Size"]), (Some("etcd-abcd1234"), &json!(3)));
        }
    }
}

#[test]
fn each_record_is_forwarded_once_although_rotation_copies_it() {
    let mut bed = Bed::new();
    let (mut after, mut seen) = (None, Vec::new());
    for round in 0..20 {
        bed.write(20, if round == 0 { "1" } else { "2" }, "root", "A", OK);
        loop {
            let next = pending(&bed.options, after.as_deref(), 2000).unwrap();
            if next.lines.is_empty() {
                break;
            }
            assert!(!next.has_gap);
            let records = next.lines.iter().map(|line| serde_json::from_str::<Value>(line).unwrap());
            seen.extend(records.filter(|record| record["action"] == "A").map(|record| record["request_id"].clone()));
            after = next.last_link;
        }
    }
    assert_eq!(seen, (0..400).map(|number| json!(format!("r{number}"))).collect::<Vec<_>>());
    bed.flood("2", "root", OK);
    assert!(pending(&bed.options, after.as_deref(), 2000).unwrap().has_gap);
}

#[tokio::test]
async fn unwritable_log_catches_up_and_reports_its_losses() {
    let mut bed = Bed::new();
    bed.options.max_bytes = 1 << 20;
    bed.write(1, "1", "root", "Delete", OK);
    // The file is so large that no write succeeds without a rotation.
    let large = Record { message: Some("x".repeat(200_000)), ..record(0, "3", "root", "Large", OK) };
    Log::open(bed.options.clone()).unwrap().append(&large, at(0)).unwrap();
    bed.options.max_bytes = 100_000;
    let lost = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&lost);
    let on_loss = move || {
        counter.fetch_add(1, Ordering::SeqCst);
    };
    let log = AuditLog::open(bed.options.clone(), Arc::new(ManualClock::new(at(0))), on_loss).unwrap();
    log.flush().await;
    let obstacle = with_suffix(&bed.file(0), "next");
    fs::create_dir(&obstacle).unwrap();
    for second in 1..=520 {
        log.record(record(second, "2", "eve", "Flood", REFUSED)).await;
    }
    log.record(record(521, "1", "root", "Delete", OK)).await;
    log.flush().await;
    assert_eq!((lost.load(Ordering::SeqCst), bed.count("1", "Delete")), (8, 1));
    fs::remove_dir(&obstacle).unwrap();
    log.flush().await;
    let dropped = bed.checked().dropped;
    let lost = dropped.iter().find(|dropped| dropped.reason == Reason::NotWritten).unwrap();
    assert_eq!((lost.account.as_str(), lost.records, lost.from, lost.to), ("2", 8, at(513), at(520)));
    assert_eq!(bed.page(&wanted("1", 1)).records[0].time, at(521));
    bed.assert_intact();
}

#[tokio::test]
async fn host_record_stays_in_the_inbox_until_the_log_is_writable() {
    let bed = Bed::new();
    // The file is so large that no write succeeds without a rotation.
    let large = Record { message: Some("x".repeat(20_000)), ..record(0, "3", "root", "Large", OK) };
    Log::open(bed.options.clone()).unwrap().append(&large, at(0)).unwrap();
    let log = AuditLog::open(bed.options.clone(), Arc::new(ManualClock::new(at(0))), || {}).unwrap();
    let obstacle = with_suffix(&bed.file(0), "next");
    fs::create_dir(&obstacle).unwrap();
    let (inbox, draft) = (bed.options.path.with_extension("inbox"), with_suffix(&bed.file(0), "draft"));
    let waiting = inbox.join("command.json");
    fs::create_dir(&inbox).unwrap();
    fs::write(&draft, record(1, "1", "uid:0", "key create", OK).to_json_line()).unwrap();
    fs::rename(&draft, &waiting).unwrap();
    log.flush().await;
    assert_eq!((waiting.exists(), bed.count("1", "key create")), (true, 0));
    fs::remove_dir(&obstacle).unwrap();
    log.flush().await;
    assert_eq!((waiting.exists(), bed.count("1", "key create")), (false, 1));
    assert_eq!(fs::read_to_string(bed.file(0)).unwrap().matches("key create").count(), 1);
}
