//! Detects a sharp fall in the number of an instance's keys. No I/O. See `docs/design/alerts.md#a-sharp-fall-in-keys`.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use cetcd_core::{InstanceId, base::clock::has_elapsed, report::reason::Fact};
use jiff::{SignedDuration, Timestamp};

use crate::text::Reading;

const KEYS_METRIC: &str = "etcd_debugging_mvcc_keys_total";
const REVISION_METRIC: &str = "etcd_debugging_mvcc_current_revision";
const START_TIME_METRIC: &str = "process_start_time_seconds";
/// The metric families that a [`Count`] is made of.
pub(crate) const FAMILIES: [&str; 3] = [KEYS_METRIC, REVISION_METRIC, START_TIME_METRIC];

/// A count is compared with the highest count of this period, or of the last [`MIN_WINDOW_SAMPLES`] samples if those
/// span longer.
const WINDOW: Duration = Duration::from_mins(5);
const MIN_WINDOW_SAMPLES: usize = 4;
/// A loss of fewer keys than this never counts as a sharp fall.
const MIN_LOST_KEYS: u64 = 50;
/// A fall that continues is reported after this many samples.
const MAX_SAMPLES_BEFORE_REPORT: u32 = 6;
/// How long the alert fires if the keys do not return.
const ALERT_DURATION: SignedDuration = SignedDuration::from_hours(1);

/// The least by which a restore raises the revision.
const REVISION_BUMP: i64 = 1_000_000_000;

/// Removes the bump's record from a member's count of keys. `restored_revision` is the revision at the last restore.
///
/// `etcdutl` raises the revision by writing a record with an empty name. No client can read or delete it, but etcd's gauge
/// counts it from then on. Further restores reuse that name.
pub(crate) fn discount_bump_record(reading: &mut Reading, restored_revision: i64) {
    if let Some(keys) = reading.value(KEYS_METRIC).filter(|_| restored_revision >= REVISION_BUMP) {
        reading.insert(KEYS_METRIC, (keys - 1.0).max(0.0));
    }
}

/// One member's count.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Count {
    keys: u64,
    /// 0 if the member does not report it.
    revision: u64,
    /// Identifies the member's process.
    started: u64,
}

impl Count {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "these are whole numbers")]
    pub fn from_reading(reading: &Reading) -> Option<Self> {
        Some(Self {
            keys: reading.value(KEYS_METRIC)? as u64,
            revision: reading.value(REVISION_METRIC).unwrap_or(0.0) as u64,
            started: reading.value(START_TIME_METRIC).unwrap_or(0.0).to_bits(),
        })
    }
}

/// A sharp fall in the number of keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyDrop {
    /// When it was detected.
    pub at: Timestamp,
    /// A time at which the keys still existed.
    pub since: Timestamp,
    from: u64,
    to: u64,
    has_recovered: bool,
}

impl KeyDrop {
    /// The counts, and the command that lists the deletions.
    pub fn fact(&self, id: &InstanceId) -> Fact {
        Fact::KeysFell { from: self.from, to: self.to, id: id.to_string(), since: self.since }
    }

    /// Whether the alert for a fall at this time has run out.
    pub fn has_alert_expired(at: Timestamp, now: Timestamp) -> bool {
        has_elapsed(at, ALERT_DURATION, now)
    }

    /// Whether the fall is recent and the keys are still missing.
    pub fn is_alarming(&self, now: Timestamp) -> bool {
        !self.has_recovered && !Self::has_alert_expired(self.at, now)
    }
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    /// The start of the round that read it.
    at: Timestamp,
    keys: u64,
}

/// The recent counts of one instance.
#[derive(Debug, Default)]
pub(crate) struct KeyCounts {
    /// The counts of the current round, by ordinal.
    pub fresh: BTreeMap<u32, Count>,
    /// The process that each member was last read from.
    processes: BTreeMap<u32, u64>,
    /// The highest revision that was seen.
    revision: u64,
    samples: VecDeque<Sample>,
    /// The peak before a fall that is not reported yet, and the number of samples that show the fall.
    falling: Option<(Sample, u32)>,
    pub last_drop: Option<KeyDrop>,
}

impl KeyCounts {
    /// Forgets the counts, because the data is being replaced.
    pub fn reset(&mut self) {
        *self = Self { last_drop: self.last_drop, ..Self::default() };
    }

    /// Judges the counts of the round that began at `began`. A `percent` of 0 detects nothing.
    pub fn finish_round(&mut self, percent: u8, round: Duration, began: Timestamp, now: Timestamp) {
        let fresh = std::mem::take(&mut self.fresh);
        let Some(&newest) = fresh.values().max_by_key(|count| (count.revision, count.keys)) else { return };
        // Start over if all members have restarted. Every restore restarts them, even a restore that cetcd knows
        // nothing about.
        if !fresh.iter().any(|(ordinal, count)| self.processes.get(ordinal) == Some(&count.started)) {
            self.reset();
        }
        self.processes.extend(fresh.iter().map(|(ordinal, count)| (*ordinal, count.started)));
        // Only lagging members were read.
        if newest.revision < self.revision {
            return;
        }
        self.revision = newest.revision;
        let keys = newest.keys;
        let is_sharp = |from: u64| {
            let lost = from.saturating_sub(keys);
            percent > 0 && lost >= MIN_LOST_KEYS && lost.saturating_mul(100) >= from.saturating_mul(percent.into())
        };
        if let Some(drop) = &mut self.last_drop {
            drop.has_recovered |= !is_sharp(drop.from);
        }
        let highest = self.samples.iter().max_by_key(|sample| sample.keys).map(|peak| (*peak, 0));
        self.falling = self.falling.or(highest).filter(|(peak, _)| is_sharp(peak.keys)).map(|(peak, n)| (peak, n + 1));
        // A member counts from 0 while it loads a snapshot, so a single sample proves nothing.
        let has_settled = self.samples.back().is_some_and(|last| last.keys.abs_diff(keys) < MIN_LOST_KEYS);
        if let Some((peak, _)) =
            self.falling.take_if(|(_, n)| (*n > 1 && has_settled) || *n >= MAX_SAMPLES_BEFORE_REPORT)
        {
            self.last_drop = Some(KeyDrop { at: now, since: peak.at, from: peak.keys, to: keys, has_recovered: false });
            self.samples.clear();
        }
        let kept = usize::try_from(WINDOW.as_millis() / round.as_millis().max(1)).unwrap_or(usize::MAX);
        while self.samples.len() >= kept.max(MIN_WINDOW_SAMPLES) {
            self.samples.pop_front();
        }
        // The first sample after a report gets the current time, so that the next fall does not seem to have begun
        // before that report.
        self.samples.push_back(Sample { at: if self.samples.is_empty() { now } else { began }, keys });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A member's ordinal, process, revision and keys.
    type Read = (u32, u64, u64, u64);

    fn at(round: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_secs(10 * round)
    }

    fn drops(rounds: impl IntoIterator<Item = Vec<Read>>) -> Vec<KeyDrop> {
        let (mut counts, mut drops) = (KeyCounts::default(), Vec::new());
        for (round, reads) in (0..).zip(rounds) {
            for (ordinal, started, revision, keys) in reads {
                counts.fresh.insert(ordinal, Count { keys, revision, started });
            }
            counts.finish_round(20, Duration::from_secs(10), at(round), at(round));
            drops.retain(|known: &KeyDrop| counts.last_drop.is_none_or(|last| last.at != known.at));
            drops.extend(counts.last_drop);
        }
        drops
    }

    fn of_one_member(keys: impl IntoIterator<Item = u64>) -> Vec<KeyDrop> {
        drops((1..).zip(keys).map(|(revision, keys)| vec![(0, 1, revision, keys)]))
    }

    #[test]
    fn a_deletion_over_several_rounds_is_one_drop() {
        let found = of_one_member([1000, 1000, 900, 700, 400, 400, 400, 400]);
        assert_eq!(found, [KeyDrop { at: at(5), since: at(1), from: 1000, to: 400, has_recovered: false }]);
        assert!(found[0].is_alarming(at(300)) && !found[0].is_alarming(at(400)));
    }

    #[test]
    fn only_a_bumped_cluster_counts_one_key_fewer() {
        for (restored_revision, keys) in [(0, 5), (70, 5), (REVISION_BUMP + 70, 4)] {
            let mut reading = Reading::default();
            reading.insert(KEYS_METRIC, 5.0);
            discount_bump_record(&mut reading, restored_revision);
            assert_eq!(Count::from_reading(&reading).map(|count| count.keys), Some(keys));
        }
    }

    #[test]
    fn the_alarm_ends_when_the_keys_return() {
        assert!(!of_one_member([1000, 0, 0, 990])[0].is_alarming(at(3)));
    }

    #[test]
    fn small_slow_and_passing_falls_are_no_drop() {
        assert_eq!(of_one_member([49, 0, 0, 0]), []);
        assert_eq!(of_one_member([1000, 801, 801, 801]), []);
        assert_eq!(of_one_member((0..100).map(|round| 10_000 - 30 * round)), []);
        assert_eq!(of_one_member([1000, 0, 1000, 1000]), []);
    }

    #[test]
    fn a_lagging_member_is_ignored_even_if_it_alone_responds() {
        let (ahead, behind) = ((0, 1, 900, 1000), (1, 1, 100, 100));
        assert_eq!(drops([vec![ahead, behind], vec![behind], vec![behind], vec![behind]]), []);
        // Nor does it hide a deletion.
        let stale = (1, 1, 900, 1000);
        assert_eq!(drops([vec![ahead, stale], vec![(0, 1, 901, 0), stale], vec![(0, 1, 901, 0), stale]]).len(), 1);
    }

    #[test]
    fn a_restore_is_no_drop_but_a_later_deletion_is() {
        for revision in [50, 1_000_000] {
            let restored = |keys| vec![(0, 2, revision, keys)];
            let rounds = [vec![(0, 1, 900, 1000)], vec![], restored(300), restored(300), restored(300)];
            assert_eq!(drops(rounds.clone()), []);
            assert_eq!(drops(rounds.into_iter().chain([restored(0), restored(0)]))[0].from, 300);
        }
    }

    #[test]
    fn the_restart_of_one_member_hides_no_drop() {
        let after = vec![(0, 2, 901, 0), (1, 1, 901, 0)];
        assert_eq!(drops([vec![(0, 1, 900, 1000), (1, 1, 900, 1000)], after.clone(), after]).len(), 1);
    }
}
