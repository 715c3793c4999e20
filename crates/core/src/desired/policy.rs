//! Backup policies and their schedules. A slot is a time at which a backup is due.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    InstanceId,
    base::time_of_day::{DailySchedule, TimeOfDay},
    desired::instance::{BackupSettings, Spec},
};

/// The default count covers one day, and a fault that is noticed after a weekend needs an older snapshot.
const DEFAULT_DAILY_SNAPSHOTS: u32 = 7;

/// The first runs of policies that were created together are spread over at most this many seconds.
const SPREAD_SECONDS: u64 = 3600;

const DAY_SECONDS: i64 = 24 * 3600;

/// The shortest time that a run may be late. A quarter of the interval applies if that is longer.
const MIN_GRACE_SECONDS: i64 = 300;

/// When an instance is backed up, and how much is kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// Its name, unique within the instance.
    pub name: String,
    /// Its interval, retention count, user and bucket.
    pub settings: BackupSettings,
    /// The time at which it runs, if its interval is a number of whole days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_of_day: Option<TimeOfDay>,
    /// The origin of its schedule. If absent, the instance's creation is used.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// The last slot for which a run was started, so that none runs twice. It is written with the snapshot's record.
    #[serde(default)]
    pub last_slot: Option<Timestamp>,
    /// The snapshots that are kept in addition to the newest `settings.max_count`.
    #[serde(default)]
    pub tiers: Tiers,
    /// One in this many snapshots gets a restore test. 0 means none.
    #[serde(default = "every_one", rename = "drill_every")]
    pub test_every: u32,
    /// Whether it deletes snapshots early if their disk has no room for a new one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub thins: bool,
    /// When it last did that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thinned_at: Option<Timestamp>,
}

/// Retention by age: keeps the newest snapshot of each of this many hours, days and weeks that have one. Times are in
/// UTC, and weeks start on Monday. 0 disables a tier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Tiers {
    /// Hours.
    pub hourly: u32,
    /// Days.
    pub daily: u32,
    /// Weeks.
    pub weekly: u32,
}

fn every_one() -> u32 {
    1
}

impl Policy {
    /// A policy created at `now`, with a restore test for every snapshot. Only the default policy thins its snapshots.
    pub fn new(name: String, settings: BackupSettings, now: Timestamp) -> Self {
        Self {
            thins: name == DEFAULT_POLICY,
            name,
            settings,
            time_of_day: None,
            created_at: Some(now),
            last_slot: None,
            tiers: Tiers::default(),
            test_every: every_one(),
            thinned_at: None,
        }
    }

    /// The policy that an instance is created with.
    pub fn for_new_instance(spec: &Spec, now: Timestamp) -> Self {
        let policy = Self::new(DEFAULT_POLICY.to_owned(), spec.cluster.backup.clone(), now);
        policy.with_default_tiers(spec.meta.has_chosen_backup_count)
    }

    /// Lets a new default policy keep daily snapshots too, unless its count was chosen.
    #[must_use]
    pub fn with_default_tiers(mut self, has_chosen_count: bool) -> Self {
        let has_default_count = !has_chosen_count && self.settings.max_count == BackupSettings::default().max_count;
        if has_default_count && self.name == DEFAULT_POLICY {
            self.tiers.daily = DEFAULT_DAILY_SNAPSHOTS;
        }
        self
    }

    /// Seconds between two runs; at least one.
    pub fn interval(&self) -> i64 {
        i64::try_from(self.settings.interval_seconds.max(1)).unwrap_or(i64::MAX)
    }

    /// The age in seconds at which the newest backup is overdue.
    pub fn max_backup_age(&self) -> i64 {
        self.interval().saturating_add((self.interval() / 4).max(MIN_GRACE_SECONDS))
    }

    /// Whether its interval allows a time of day.
    pub fn runs_in_whole_days(&self) -> bool {
        self.interval() % DAY_SECONDS == 0
    }

    /// Replaces the time of day. The next run is at the first such time from `now` on, or without one an interval after the
    /// last run.
    pub fn set_time_of_day(&mut self, instance: &InstanceId, time: Option<TimeOfDay>, now: Timestamp) {
        if time == self.time_of_day {
            return;
        }
        self.time_of_day = time;
        let last = self.last_slot.filter(|_| self.time_of_day.is_none());
        self.created_at = Some(last.map_or(now, |last| add_seconds(last, -self.jitter(instance))));
    }

    /// Without its time zone, a machine runs the policy at its interval only.
    fn daily_schedule(&self, born: Timestamp) -> Option<DailySchedule> {
        let time = self.time_of_day.as_ref().filter(|_| self.runs_in_whole_days())?;
        time.every(self.interval() / DAY_SECONDS, self.created_at.unwrap_or(born))
    }

    /// The first slot. Without a time of day, each policy of each instance has its own offset within the interval, up to an hour, so that
    /// instances created together are not backed up together. `born` is the instance's creation.
    pub fn first_slot(&self, instance: &InstanceId, born: Timestamp) -> Timestamp {
        let spread = || add_seconds(self.created_at.unwrap_or(born), self.jitter(instance));
        self.daily_schedule(born).map_or_else(spread, |schedule| schedule.slot(0))
    }

    /// Replaces the settings. A new interval counts from the last run. If it counted from the original start of the
    /// schedule, each change of the interval could make a run due at once, and repeated changes would push older
    /// backups out of retention.
    pub fn set_settings(&mut self, instance: &InstanceId, settings: BackupSettings) {
        let is_rescheduled = settings.interval_seconds != self.settings.interval_seconds;
        self.settings = settings;
        if let Some(last) = self.last_slot.filter(|_| is_rescheduled) {
            self.created_at = Some(add_seconds(last, -self.jitter(instance)));
        }
    }

    /// Seconds from the start of the schedule to the first slot.
    fn jitter(&self, instance: &InstanceId) -> i64 {
        let spread = self.settings.interval_seconds.clamp(1, SPREAD_SECONDS);
        let text = instance.as_str().bytes().chain([0]).chain(self.name.bytes());
        let hash = text.fold(0xcbf2_9ce4_8422_2325_u64, |h, b| (h ^ u64::from(b)).wrapping_mul(0x0100_0000_01b3));
        // The low bits of this hash follow the last bytes too closely.
        i64::try_from((hash >> 17) % spread).unwrap_or_default()
    }

    /// The latest slot up to `now`, or `None` before the first.
    pub fn latest_slot(&self, instance: &InstanceId, born: Timestamp, now: Timestamp) -> Option<Timestamp> {
        // A creation in the future means that the clock was ahead. The slots then extend backwards from it.
        let made_ahead = self.created_at.unwrap_or(born) > now;
        if let Some(schedule) = self.daily_schedule(born) {
            let number = schedule.latest(now);
            return (number >= 0 || made_ahead).then(|| schedule.slot(number));
        }

        let first = self.first_slot(instance, born);
        // Round the elapsed seconds down, so that the result is never later than `now`. `due_slot` takes a run that is
        // recorded for a future time as a sign of a wrong clock, and would start another backup.
        let is_partial = now.subsec_nanosecond() < first.subsec_nanosecond();
        let passed = now.as_second() - first.as_second() - i64::from(is_partial);
        (passed >= 0 || made_ahead).then(|| add_seconds(first, passed.div_euclid(self.interval()) * self.interval()))
    }

    /// The latest slot, unless a run was already started for it. That one run also covers any missed slots.
    pub fn due_slot(&self, instance: &InstanceId, born: Timestamp, now: Timestamp) -> Option<Timestamp> {
        let slot = self.latest_slot(instance, born, now)?;
        // A last slot in the future was started while the clock was ahead.
        self.last_slot.is_none_or(|last| last < slot || last > now).then_some(slot)
    }

    /// The first slot after `now`.
    pub fn next_slot(&self, instance: &InstanceId, born: Timestamp, now: Timestamp) -> Timestamp {
        match self.latest_slot(instance, born, now) {
            Some(_) if let Some(schedule) = self.daily_schedule(born) => schedule.slot(schedule.latest(now) + 1),
            Some(slot) => add_seconds(slot, self.interval()),
            None => self.first_slot(instance, born),
        }
    }
}

/// Adds seconds to a time, saturating.
fn add_seconds(at: Timestamp, seconds: i64) -> Timestamp {
    at.saturating_add(SignedDuration::from_secs(seconds)).unwrap_or(Timestamp::MAX)
}

/// The name of the policy that is created with an instance.
pub const DEFAULT_POLICY: &str = "default-backup-policy";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{recorded::backup::testing::policy, testing::at};

    #[test]
    fn missed_daily_slots_run_once() {
        let (instance, born) = (id("etcd-abcd1234"), Timestamp::UNIX_EPOCH);
        let hour = |hours: i64| add_seconds(born, hours * 3600);
        let mut nightly = policy("nightly", 24 * 3600, 3);
        nightly.set_time_of_day(&instance, TimeOfDay::parse("02:00").ok(), hour(12));
        assert_eq!(
            (nightly.due_slot(&instance, born, hour(25)), nightly.next_slot(&instance, born, hour(25))),
            (None, hour(26))
        );

        nightly.last_slot = nightly.due_slot(&instance, born, hour(110));
        assert_eq!(nightly.last_slot, Some(hour(98)));
        assert_eq!(
            (nightly.due_slot(&instance, born, hour(111)), nightly.next_slot(&instance, born, hour(111))),
            (None, hour(122))
        );
    }

    fn id(text: &str) -> InstanceId {
        InstanceId::parse(text).expect("well formed")
    }

    #[test]
    fn slots_are_an_interval_apart_and_the_first_comes_within_it() {
        let policy = policy("p", 600, 3);
        let id = id("etcd-abcd1234");
        let first = policy.first_slot(&id, at(0)).as_second();
        assert!((0..600).contains(&first), "{first}");
        assert_eq!(policy.latest_slot(&id, at(0), at(first - 1)), None);
        assert_eq!(policy.latest_slot(&id, at(0), at(first)), Some(at(first)));
        assert_eq!(policy.latest_slot(&id, at(0), at(first + 1799)), Some(at(first + 1200)));
        assert_eq!(policy.next_slot(&id, at(0), at(first - 1)), at(first));
        assert_eq!(policy.next_slot(&id, at(0), at(first)), at(first + 600));
    }

    #[test]
    fn a_slot_runs_once_and_not_earlier_in_its_second() {
        let (mut policy, id) = (policy("p", 600, 3), id("etcd-abcd1234"));
        let millis = SignedDuration::from_millis;
        let born = at(0) + millis(700);
        policy.created_at = Some(born);
        let first = policy.first_slot(&id, born);
        for slot in [first, add_seconds(first, 600)] {
            assert_eq!(policy.due_slot(&id, born, slot - millis(500)), None);
            assert_eq!(policy.next_slot(&id, born, slot - millis(500)), slot);
            assert_eq!(policy.due_slot(&id, born, slot), Some(slot));
            policy.last_slot = Some(slot);
            assert_eq!(policy.due_slot(&id, born, slot + millis(500)), None);
        }
    }

    #[test]
    fn new_interval_counts_from_the_last_run() {
        let (mut policy, id) = (policy("p", 600, 3), id("etcd-abcd1234"));
        let last = policy.first_slot(&id, at(0)).as_second() + 6000;
        policy.last_slot = Some(at(last));
        for interval_seconds in [601, 602, 7200, 300] {
            policy.set_settings(&id, BackupSettings { interval_seconds, ..policy.settings.clone() });
            let next = last + policy.interval();
            assert_eq!(policy.due_slot(&id, at(0), at(next - 1)), None);
            assert_eq!(policy.due_slot(&id, at(0), at(next)), Some(at(next)));
        }
    }

    #[test]
    fn a_clock_that_was_ahead_keeps_no_one_from_being_backed_up() {
        let (mut policy, id, year) = (policy("p", 600, 3), id("etcd-abcd1234"), 365 * 24 * 3600);
        policy.last_slot = Some(at(year));
        let slot = policy.due_slot(&id, at(0), at(10_000)).expect("it is due");
        policy.last_slot = Some(slot);
        assert_eq!(policy.due_slot(&id, at(0), at(10_000)), None);
        policy.created_at = Some(at(year));
        policy.last_slot = None;
        let slot = policy.due_slot(&id, at(year), at(10_000)).expect("it is due");
        assert!((9_400..=10_000).contains(&slot.as_second()), "{slot}");
    }

    #[test]
    fn instances_made_together_are_not_backed_up_together() {
        let policy = policy("default-backup-policy", 3600, 24);
        let slots: std::collections::BTreeSet<i64> =
            (0..100).map(|n| policy.first_slot(&id(&format!("etcd-abcd12{n:02}")), at(0)).as_second() / 60).collect();
        assert!(slots.len() > 30, "100 instances share {} of 60 minutes", slots.len());
    }

    #[test]
    fn a_long_interval_does_not_leave_an_instance_without_a_backup_for_as_long() {
        let policy = policy("weekly", 7 * 24 * 3600, 4);
        assert!(policy.first_slot(&id("etcd-abcd1234"), at(0)) < at(3600));
    }

    #[test]
    fn runs_that_were_missed_are_due_once() {
        let mut policy = policy("p", 60, 3);
        let id = id("etcd-abcd1234");
        let slot = policy.due_slot(&id, at(0), at(100_000)).expect("many were missed");
        policy.last_slot = Some(slot);
        assert_eq!(policy.due_slot(&id, at(0), at(100_000)), None);
        assert_eq!(policy.due_slot(&id, at(0), policy.next_slot(&id, at(0), at(100_000))), Some(add_seconds(slot, 60)));
    }

    #[test]
    fn a_record_from_before_is_still_read() {
        let text = r#"{"name":"default-backup-policy","settings":{"interval_seconds":3600,"max_count":24,"user":null,"cos_bucket_name":null}}"#;
        let policy: Policy = serde_json::from_str(text).expect("the form of the first release");
        assert_eq!((policy.test_every, policy.created_at, policy.tiers), (1, None, Tiers::default()));
    }
}
