//! A time of day in a time zone, at which something happens once on each day that is due.

use jiff::{
    Span, Timestamp,
    civil::{Date, Time},
    tz::TimeZone,
};
use serde::{Deserialize, Serialize};

use super::window::{parse_time_of_day, parse_zone};
use crate::ParseError;

/// A time such as `02:30`, in UTC unless a time zone follows after a space.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeOfDay(String);

/// Every `days` days at one time.
#[derive(Debug, Clone)]
pub struct DailySchedule {
    time: Time,
    zone: TimeZone,
    first_day: Date,
    days: i64,
}

impl TimeOfDay {
    /// Checks a time such as `02:30 Asia/Shanghai`.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let own = Self(text.to_owned());
        own.time_and_zone().map(|_| own)
    }

    /// As it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    fn time_and_zone(&self) -> Result<(Time, TimeZone), ParseError> {
        let (time, zone) = self.0.split_once(' ').unwrap_or((&self.0, "UTC"));
        let time = parse_time_of_day(time).ok_or_else(|| ParseError::TimeOfDay(self.0.clone()))?;
        Ok((time, parse_zone(zone)?))
    }

    /// The schedule that begins at the first such time from `start` on. `None` if this machine does not know the zone.
    pub fn every(&self, days: i64, start: Timestamp) -> Option<DailySchedule> {
        let (time, zone) = self.time_and_zone().ok()?;
        let first_day = start.to_zoned(zone.clone()).date();
        let schedule = DailySchedule { time, zone, first_day, days: days.max(1) };
        let first_day = if schedule.slot(0) < start { first_day.tomorrow().ok()? } else { first_day };
        Some(DailySchedule { first_day, ..schedule })
    }
}

impl DailySchedule {
    /// The slot of this number, counted from the first. A time that daylight saving skips moves past the gap, and one that
    /// it repeats counts only the first time.
    pub fn slot(&self, number: i64) -> Timestamp {
        let at = || {
            let day = self.first_day.checked_add(Span::new().try_days(number.saturating_mul(self.days))?)?;
            self.zone.to_timestamp(day.to_datetime(self.time))
        };
        at().unwrap_or(if number < 0 { Timestamp::MIN } else { Timestamp::MAX })
    }

    /// The number of the latest slot up to `now`. It is negative before the first.
    pub fn latest(&self, now: Timestamp) -> i64 {
        let passed_days = now.to_zoned(self.zone.clone()).date().duration_since(self.first_day).as_hours() / 24;
        let number = passed_days.div_euclid(self.days);
        // A slot that a gap moves past midnight is still ahead on the next day.
        (number - 2..=number).rev().find(|number| self.slot(*number) <= now).unwrap_or(number - 2)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use jiff::SignedDuration;

    use super::*;

    /// The slots that begin in the `hours` from `start`, as they are found minute by minute.
    fn slots(time: &str, days: i64, start: &str, hours: i64) -> Vec<String> {
        let start: Timestamp = start.parse().unwrap();
        let schedule = TimeOfDay::parse(time).unwrap().every(days, start).unwrap();
        let mut numbers: Vec<i64> =
            (0..hours * 60).map(|minute| schedule.latest(start + SignedDuration::from_mins(minute))).collect();
        numbers.dedup();
        numbers.into_iter().filter(|number| *number >= 0).map(|number| schedule.slot(number).to_string()).collect()
    }

    #[test]
    fn daylight_saving_neither_skips_nor_doubles_a_slot() {
        let spring = slots("02:30 Europe/Berlin", 1, "2027-03-27T00:00:00Z", 72);
        assert_eq!(spring, ["2027-03-27T01:30:00Z", "2027-03-28T01:30:00Z", "2027-03-29T00:30:00Z"]);
        let autumn = slots("02:30 Europe/Berlin", 1, "2027-10-30T00:00:00Z", 72);
        assert_eq!(autumn, ["2027-10-30T00:30:00Z", "2027-10-31T00:30:00Z", "2027-11-01T01:30:00Z"]);
    }

    #[test]
    fn schedule_begins_at_the_next_such_time() {
        assert_eq!(slots("02:00", 3, "2027-01-01T12:00:00Z", 144), ["2027-01-02T02:00:00Z", "2027-01-05T02:00:00Z"]);
    }

    #[test]
    fn bad_times_and_zones_are_refused() {
        for text in ["24:00", "2", "02:00 Mars/Olympus", ""] {
            assert!(TimeOfDay::parse(text).is_err(), "{text}");
        }
    }
}
