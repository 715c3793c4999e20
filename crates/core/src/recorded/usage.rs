//! The resource usage of instances, for the account that pays for them. It is counted in seconds and stored by day.

use std::collections::BTreeMap;

use jiff::{Timestamp, civil::Date, tz::TimeZone};
use serde::{Deserialize, Serialize};

use crate::{Instance, Status, desired::instance::Resources, recorded::backup::Snapshot};

/// The amount of each resource that an instance has. In a [`UsageRecord`], each amount is multiplied by the seconds for
/// which the instance had it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Amounts {
    /// Members that are running or should be.
    pub members: u64,
    /// The CPU limits of all members, or else their requests, rounded up to cores.
    pub cpu: u64,
    /// The same for memory, in GiB.
    pub memory_gib: u64,
    /// GB of storage of all members together.
    pub disk_gb: u64,
    /// MB of its backups as they are stored.
    pub backup_mb: u64,
}

impl Amounts {
    /// The instance's current amounts.
    pub fn for_instance<'a>(
        instance: &Instance,
        status: Option<&Status>,
        snapshots: impl IntoIterator<Item = &'a Snapshot>,
    ) -> Self {
        let spec = &instance.spec;
        let members = status.map_or(0, |status| status.members.len() as u64);
        let running = if status.is_some_and(Status::is_asleep) { 0 } else { members };
        let each = spec.cluster.resources.map_or_default(Resources::limits_or_requests);
        let stored = snapshots.into_iter().filter_map(|snapshot| Some(snapshot.contents.as_ref()?.stored_bytes));
        Self {
            members: running,
            cpu: (running * each.millicores.unwrap_or(0)).div_ceil(1000),
            memory_gib: (running * each.memory_bytes.unwrap_or(0)).div_ceil(1 << 30),
            disk_gb: members * u64::from(spec.cluster.disk_size_gb),
            backup_mb: stored.sum::<u64>().div_ceil(1_000_000),
        }
    }

    /// The sum of two.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            members: self.members.saturating_add(other.members),
            cpu: self.cpu.saturating_add(other.cpu),
            memory_gib: self.memory_gib.saturating_add(other.memory_gib),
            disk_gb: self.disk_gb.saturating_add(other.disk_gb),
            backup_mb: self.backup_mb.saturating_add(other.backup_mb),
        }
    }

    fn multiplied_by(self, seconds: u64) -> Self {
        Self {
            members: self.members.saturating_mul(seconds),
            cpu: self.cpu.saturating_mul(seconds),
            memory_gib: self.memory_gib.saturating_mul(seconds),
            disk_gb: self.disk_gb.saturating_mul(seconds),
            backup_mb: self.backup_mb.saturating_mul(seconds),
        }
    }
}

/// What one instance has used in one month, by UTC. It outlives the instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageRecord {
    /// The instance.
    pub instance: String,
    /// Its most recent name.
    pub name: String,
    /// Its region.
    pub region: String,
    /// The time up to which usage has been counted.
    pub until: Timestamp,
    /// The usage for each day of the month.
    pub days: BTreeMap<i8, Amounts>,
}

/// The day of a moment, in UTC.
pub fn utc_day(moment: Timestamp) -> Date {
    moment.to_zoned(TimeZone::UTC).date()
}

/// The month of a day in the form that record keys use: `2026-12`.
pub fn month_key(day: Date) -> String {
    day.strftime("%Y-%m").to_string()
}

/// The usage, by day, of having the amounts `held` from `from` to `until`. Empty unless `until` is after `from`.
pub fn usage_by_day(held: Amounts, from: Timestamp, until: Timestamp) -> Vec<(Date, Amounts)> {
    let mut days = Vec::new();
    let mut from = from;
    while from < until {
        let today = utc_day(from);
        let midnight = today.tomorrow().and_then(|next| next.to_zoned(TimeZone::UTC)).map(|next| next.timestamp());
        let end = midnight.unwrap_or(until).min(until);
        let seconds = u64::try_from(end.duration_since(from).as_secs()).unwrap_or(0);
        if seconds > 0 {
            days.push((today, held.multiplied_by(seconds)));
        }
        from = end;
    }
    days
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{
        recorded::backup::testing::stored_snapshot,
        testing::{instance, status},
    };

    #[test]
    fn an_instance_uses_what_all_of_its_members_may_and_what_its_backups_take() {
        let mut instance = instance(3);
        let without = Amounts::for_instance(&instance, Some(&status(3)), []);
        assert_eq!(without, Amounts { members: 3, disk_gb: 60, ..Amounts::default() });
        instance.spec.cluster.resources = Some(Resources::from_cores_and_gib(2, 4));
        let used = Amounts::for_instance(&instance, Some(&status(3)), [&stored_snapshot("daily", 1)]);
        assert_eq!((used.cpu, used.memory_gib, used.backup_mb), (6, 12, 1));
        assert_eq!(Amounts::for_instance(&instance, None, []), Amounts::default(), "nothing is there yet");
    }

    #[test]
    fn time_is_counted_on_the_day_on_which_it_passes() {
        let at = |text: &str| text.parse::<Timestamp>().unwrap();
        let held = Amounts { members: 3, ..Amounts::default() };
        let days = usage_by_day(held, at("2026-12-31T23:00:00Z"), at("2027-01-02T00:00:10Z"));
        let found: Vec<_> = days.iter().map(|(day, used)| (day.to_string(), used.members)).collect();
        let expected = [("2026-12-31", 3 * 3600), ("2027-01-01", 3 * 86400), ("2027-01-02", 30)];
        assert_eq!(found, expected.map(|(day, seconds)| (day.to_owned(), seconds)));
        assert_eq!(month_key(days[1].0), "2027-01");
        assert_eq!(usage_by_day(held, at("2027-01-01T00:00:00Z"), at("2026-12-31T00:00:00Z")), []);
    }
}
