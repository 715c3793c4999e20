//! Where a snapshot's objects are, and what is recorded if they cannot be found or read.
//!
//! A missing or unreadable snapshot is not damaged. Retention neither deletes it nor counts it, and its record recovers
//! when the objects are found again. A snapshot in a cold storage class is known to exist, so it still expires.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{RestoreTestReport, Snapshot, SnapshotState};

/// The interval between two checks of an instance's snapshots.
const CHECK_INTERVAL: SignedDuration = SignedDuration::from_mins(1);
/// The interval right after a snapshot went missing or became unreadable. It grows back to [`CHECK_INTERVAL`].
const RECHECK_INTERVAL: SignedDuration = SignedDuration::from_secs(5);
/// The interval for a deleted instance. A restore checks its snapshot itself.
const DELETED_INSTANCE_CHECK_INTERVAL: SignedDuration = SignedDuration::from_hours(24);

/// Why a snapshot that was stored cannot be restored at present.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// Whether the objects are known to be absent.
    pub kind: TroubleKind,
    /// When this was first seen.
    pub since: Timestamp,
    /// The location and what the storage returned.
    pub reason: String,
    /// Whether the objects exist, but in a storage class that cannot be read directly.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cold: bool,
}

/// The difference between "not found" and "could not read".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TroubleKind {
    /// The storage responded, and the objects are not there.
    Missing,
    /// The storage returned an error, so it is unknown whether the objects are there.
    Unreadable,
}

/// The result of looking for one snapshot in one location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LookupResult {
    /// The manifest and the data are there, and the data has the recorded size.
    Complete,
    /// Both are there, but the data has this other size: a copy in progress, or damage.
    WrongSize(u64),
    /// The data is there without its manifest.
    NoManifest,
    /// The manifest is there without its data.
    NoData,
    /// Neither is there.
    Absent,
    /// The storage returned this error.
    Unknown(String),
    /// Both are there, but this error shows that one is in a cold storage class.
    Cold(String),
}

/// The result of looking for a snapshot in all known locations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The snapshot is at this location.
    At(String),
    /// The snapshot is still at this location, but its data changed size, as the second text describes.
    Resized(String, String),
    /// The snapshot cannot be used, for this reason.
    Unusable(TroubleKind, String),
    /// The snapshot is unreadable because it is in a cold storage class, as the text describes.
    Cold(String),
}

/// Decides where a snapshot is. `sightings` starts with the recorded location, or with the `configured` one if the
/// record has none. Further sightings can change only an unusable or cold result, so the caller may stop at any other
/// result.
pub fn locate_snapshot(snapshot: &Snapshot, configured: &str, sightings: &[(String, LookupResult)]) -> Finding {
    let Some(((expected, first), others)) = sightings.split_first() else {
        return Finding::Unusable(TroubleKind::Unreadable, "no location was checked".to_owned());
    };
    // If the data changed size in place, a restore test decides whether it is damaged. Data that is still being copied
    // is not tested.
    let stayed = snapshot.location.is_some() && !snapshot.is_missing();
    if stayed && matches!(first, LookupResult::WrongSize(_)) {
        return Finding::Resized(expected.clone(), describe(snapshot, expected, first));
    }
    if *first == LookupResult::Complete {
        return Finding::At(expected.clone());
    }
    // An outage must not send a record back to a leftover copy in an earlier location.
    let is_unknown = matches!(first, LookupResult::Unknown(_) | LookupResult::Cold(_));
    let may_take = |location: &str| !is_unknown || snapshot.location.is_none() || location == configured;
    if let Some((location, _)) =
        others.iter().find(|(at, sighting)| *sighting == LookupResult::Complete && may_take(at))
    {
        return Finding::At(location.clone());
    }
    if matches!(first, LookupResult::Cold(_)) {
        return Finding::Cold(describe(snapshot, expected, first));
    }
    let telling = others.iter().filter(|(_, sighting)| !is_unknown && *sighting != LookupResult::Absent);
    let evidence: Vec<String> = sightings[..1]
        .iter()
        .chain(telling)
        .map(|(location, sighting)| describe(snapshot, location, sighting))
        .collect();
    // An error does not show that missing objects have returned.
    let kind = if is_unknown && !snapshot.is_missing() { TroubleKind::Unreadable } else { TroubleKind::Missing };
    Finding::Unusable(kind, evidence.join("; "))
}

fn describe(snapshot: &Snapshot, location: &str, sighting: &LookupResult) -> String {
    match sighting {
        LookupResult::Complete => format!("a copy is in {location}"),
        LookupResult::WrongSize(bytes) => {
            let expected = snapshot.contents.as_ref().map_or(0, |contents| contents.stored_bytes);
            format!("its data in {location} has {bytes} bytes instead of {expected}")
        }
        LookupResult::NoManifest => format!("its manifest was not found in {location}"),
        LookupResult::NoData => format!("its data was not found in {location}"),
        LookupResult::Absent => format!("its objects were not found in {location}"),
        LookupResult::Unknown(error) | LookupResult::Cold(error) => format!("{location}: {error}"),
    }
}

/// When an instance's snapshots are checked next.
pub fn next_check<'a>(
    snapshots: impl Iterator<Item = &'a Snapshot>,
    checked_at: Timestamp,
    is_deleted: bool,
) -> Timestamp {
    let longest = if is_deleted { DELETED_INSTANCE_CHECK_INTERVAL } else { CHECK_INTERVAL };
    let newest =
        snapshots.filter(|snapshot| snapshot.is_stored()).filter_map(|s| Some(s.trouble.as_ref()?.since)).max();
    let pause = newest.map(|since| (checked_at.duration_since(since) / 10).clamp(RECHECK_INTERVAL, longest));
    checked_at.saturating_add(pause.unwrap_or(longest)).unwrap_or(Timestamp::MAX)
}

/// The snapshots whose objects a check opens, because a listing does not show whether they can be read.
///
/// These are the oldest readable snapshot, which a storage transition rule reaches first, the newest readable one,
/// which a recovery needs, and the newest cold one. Two more are chosen in rotation.
pub fn snapshots_to_probe(snapshots: &[Snapshot], now: Timestamp) -> Vec<&Snapshot> {
    let readable = || snapshots.iter().filter(|one| one.trouble.is_none());
    let oldest = readable().min_by_key(|one| one.taken_at());
    let newest = readable().max_by_key(|one| one.sort_key());
    let newest_cold = snapshots.iter().filter(|one| one.is_cold()).max_by_key(|one| one.sort_key());

    let round = usize::try_from(now.as_second() / CHECK_INTERVAL.as_secs()).unwrap_or(0);
    let in_turn = snapshots.iter().cycle().skip(2 * round % snapshots.len().max(1)).take(2);
    [oldest, newest, newest_cold].into_iter().flatten().chain(in_turn).collect()
}

impl Snapshot {
    /// Whether it was taken and is not being deleted, so that its objects should exist.
    pub fn is_stored(&self) -> bool {
        self.state == SnapshotState::Done && !self.deleting
    }

    /// Whether its objects were not found at the last check.
    pub fn is_missing(&self) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| trouble.kind == TroubleKind::Missing)
    }

    /// Whether it was in a cold storage class at the last check.
    pub fn is_cold(&self) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| trouble.is_cold)
    }

    /// Records that the stored bytes are wrong. Retention stops counting the snapshot, and deletes it only if a restore
    /// test confirms the damage.
    pub fn record_damage(&mut self, message: String, now: Timestamp) {
        if self.restore_test.as_ref().is_none_or(|test| test.passed) {
            self.restore_test = Some(RestoreTestReport { at: now, passed: false, message, millis: 0 });
            self.test_wanted = true;
        }
    }

    /// Records the result of a check. A location is recorded only if the objects were found there.
    pub fn record_check(&mut self, finding: Finding, now: Timestamp) {
        if self.restore_test.as_ref().is_some_and(RestoreTestReport::is_legacy_not_found) {
            (self.restore_test, self.test_wanted) = (None, true);
        }
        match finding {
            Finding::At(location) => {
                let moved = self.location.as_ref().is_some_and(|recorded| *recorded != location);
                // These may be other bytes than the ones that were tested.
                self.test_wanted |= (moved || self.is_missing()) && self.restore_test.is_some();
                if self.trouble.take().is_some() {
                    self.test_error.clear();
                }
                self.location = Some(location);
            }
            Finding::Resized(location, reason) => {
                self.record_check(Finding::At(location), now);
                self.record_damage(format!("the snapshot is damaged: {reason}"), now);
            }
            Finding::Unusable(kind, reason) => {
                self.record_trouble(Trouble { kind, since: now, reason, is_cold: false });
            }
            Finding::Cold(reason) => {
                // After an absence, these may be other bytes than the ones that were tested.
                self.test_wanted |= self.is_missing() && self.restore_test.is_some();
                self.record_trouble(Trouble { kind: TroubleKind::Unreadable, since: now, reason, is_cold: true });
            }
        }
    }

    fn record_trouble(&mut self, trouble: Trouble) {
        let same = self.trouble.as_ref().filter(|known| known.kind == trouble.kind);
        let since = same.map_or(trouble.since, |known| known.since);
        self.trouble = Some(Trouble { since, ..trouble });
    }
}

impl RestoreTestReport {
    /// Whether an earlier release recorded "not found" as a failed test. Such a result says nothing about the data.
    fn is_legacy_not_found(&self) -> bool {
        !self.passed && [" has no snapshot ", "its data are gone"].iter().any(|text| self.message.contains(text))
    }
}

#[cfg(test)]
mod tests {
    use super::{LookupResult::*, *};
    use crate::{recorded::backup::testing::stored_snapshot, testing::at};

    fn recorded_at(location: Option<&str>) -> Snapshot {
        Snapshot { location: location.map(str::to_owned), ..stored_snapshot("p", 100) }
    }

    /// The location or the kind of trouble, with "new" as the configured location.
    fn found<const N: usize>(snapshot: &Snapshot, sightings: [(&str, LookupResult); N]) -> String {
        match locate_snapshot(snapshot, "new", &sightings.map(|(location, sighting)| (location.to_owned(), sighting))) {
            Finding::At(location) | Finding::Resized(location, _) => location,
            Finding::Cold(_) => "Cold".to_owned(),
            Finding::Unusable(kind, _) => format!("{kind:?}"),
        }
    }

    fn refused() -> LookupResult {
        Unknown("AccessDenied".to_owned())
    }

    fn report(passed: bool, message: &str) -> RestoreTestReport {
        RestoreTestReport { at: at(101), passed, message: message.to_owned(), millis: 1 }
    }

    #[test]
    fn snapshot_follows_only_complete_copies() {
        let snapshot = recorded_at(Some("old"));
        assert_eq!(found(&snapshot, [("old", Complete), ("new", Complete)]), "old");
        assert_eq!(found(&snapshot, [("old", Absent), ("new", Complete)]), "new");
        assert_eq!(found(&snapshot, [("old", NoData), ("new", NoManifest)]), "Missing");
        assert_eq!(found(&snapshot, [("old", Absent), ("new", WrongSize(7))]), "Missing");
    }

    #[test]
    fn storage_error_is_unreadable_not_missing() {
        assert_eq!(found(&recorded_at(Some("old")), [("old", refused()), ("new", Absent)]), "Unreadable");
        assert_eq!(found(&recorded_at(Some("old")), [("old", refused()), ("new", Complete)]), "new");
        assert_eq!(found(&recorded_at(Some("new")), [("new", refused()), ("old", Complete)]), "Unreadable");
    }

    #[test]
    fn record_without_location_is_pinned_only_where_found() {
        let mut snapshot = recorded_at(None);
        snapshot.record_check(locate_snapshot(&snapshot, "typo", &[("typo".to_owned(), Absent)]), at(200));
        assert_eq!((snapshot.location.as_deref(), snapshot.is_missing(), snapshot.is_good()), (None, true, false));
        assert_eq!(found(&snapshot, [("new", refused()), ("old", Complete)]), "old");
    }

    #[test]
    fn wrong_size_is_left_to_the_restore_test_unless_returning() {
        let mut snapshot = recorded_at(Some("new"));
        assert_eq!(found(&snapshot, [("new", WrongSize(7))]), "new");
        snapshot.record_check(Finding::Unusable(TroubleKind::Missing, String::new()), at(200));
        assert_eq!(found(&snapshot, [("new", WrongSize(7))]), "Missing");
        assert_eq!(found(&snapshot, [("new", refused())]), "Missing");
    }

    #[test]
    fn truncated_snapshot_is_not_good_and_is_tested_once() {
        let mut snapshot = Snapshot { restore_test: Some(report(true, "")), ..recorded_at(Some("new")) };
        let finding = locate_snapshot(&snapshot, "new", &[("new".to_owned(), WrongSize(7))]);
        snapshot.record_check(finding.clone(), at(200));
        assert!(!snapshot.is_good() && snapshot.test_wanted);
        snapshot.test_wanted = false;
        snapshot.record_check(finding, at(300));
        assert!(!snapshot.is_good() && !snapshot.test_wanted);
    }

    #[test]
    fn returned_snapshot_is_good_and_tested_again() {
        let mut snapshot = Snapshot { restore_test: Some(report(true, "")), ..recorded_at(Some("new")) };
        snapshot.record_check(Finding::Unusable(TroubleKind::Missing, String::new()), at(200));
        assert!(!snapshot.is_verified());
        assert_eq!(next_check([&snapshot].into_iter(), at(201), false), at(206));
        snapshot.record_check(Finding::At("new".to_owned()), at(300));
        assert!(snapshot.is_good() && snapshot.test_wanted);
        assert_eq!(next_check([&snapshot].into_iter(), at(300), false), at(360));
    }

    #[test]
    fn snapshots_of_a_deleted_instance_are_checked_daily() {
        assert_eq!(next_check([&stored_snapshot("p", 100)].into_iter(), at(300), true), at(300 + 86_400));
    }

    #[test]
    fn samples_have_both_ends_and_reach_every_snapshot() {
        let all: Vec<Snapshot> = (1..=10).map(|second| stored_snapshot("p", second)).collect();
        let samples: Vec<_> = (0..5).map(|minute| snapshots_to_probe(&all, at(minute * 60))).collect();

        assert!(samples.iter().all(|one| one.len() == 4 && one.contains(&&all[0]) && one.contains(&&all[9])));
        assert!(all.iter().all(|snapshot| samples.concat().contains(&snapshot)));
        assert_eq!(snapshots_to_probe(&[], at(0)), [] as [&Snapshot; 0]);
    }

    #[test]
    fn old_not_found_failure_is_dropped_and_real_damage_kept() {
        for (message, is_good) in [
            ("etcd-abcd1234 has no snapshot snap-1", true),
            ("snapshot snap-1 of etcd-abcd1234 is damaged and cannot be used: its data are gone", true),
            ("3 keys are missing", false),
        ] {
            let mut snapshot = Snapshot { restore_test: Some(report(false, message)), ..recorded_at(None) };
            snapshot.record_check(Finding::At("new".to_owned()), at(200));
            assert_eq!(snapshot.is_good(), is_good, "{message}");
        }
    }
}
