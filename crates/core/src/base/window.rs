//! Maintenance windows: the time of day at which maintenance may disturb clients.

use std::str::FromStr;

use jiff::{
    Timestamp,
    civil::{Date, Time},
    tz::TimeZone,
};
use serde::{Deserialize, Serialize};

use crate::ParseError;

/// A daily period in one time zone. It may cross midnight.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window {
    from: Time,
    to: Time,
    zone: TimeZone,
}

impl Window {
    /// Reads a window such as `02:00-05:00`. `zone` is a name of the IANA database, for example `Asia/Shanghai`.
    pub fn parse(text: &str, zone: &str) -> Result<Self, ParseError> {
        let bad = || ParseError::Window(text.to_owned());
        let (from, to) = text.split_once('-').ok_or_else(bad)?;
        let (from, to) = (parse_time_of_day(from).ok_or_else(bad)?, parse_time_of_day(to).ok_or_else(bad)?);
        if from == to {
            return Err(ParseError::EmptyWindow(text.to_owned()));
        }
        Ok(Self { from, to, zone: parse_zone(zone)? })
    }

    /// Whether the window contains the moment. Its start is included, and its end is not.
    pub fn contains(&self, moment: Timestamp) -> bool {
        let time = moment.to_zoned(self.zone.clone()).time();
        if self.from < self.to { self.from <= time && time < self.to } else { self.from <= time || time < self.to }
    }

    /// The day on which the window opened, if it contains the moment. It identifies one opening, even if daylight saving
    /// time skips or repeats the start.
    pub fn opening_day(&self, moment: Timestamp) -> Option<Date> {
        if !self.contains(moment) {
            return None;
        }
        let local = moment.to_zoned(self.zone.clone());
        if self.from <= local.time() { Some(local.date()) } else { local.date().yesterday().ok() }
    }
}

impl Default for Window {
    /// Nightly, from two to five, UTC.
    fn default() -> Self {
        Self { from: Time::constant(2, 0, 0, 0), to: Time::constant(5, 0, 0, 0), zone: TimeZone::UTC }
    }
}

/// The window of one instance as its owner wrote it: `02:00-05:00`, in UTC unless a time zone follows after a space.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnWindow(String);

impl OwnWindow {
    /// Checks a window such as `02:00-05:00 Asia/Shanghai`.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let own = Self(text.to_owned());
        own.window().map(|_| own)
    }

    /// As it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the window contains the moment. Always false if this machine does not know the time zone.
    pub fn contains(&self, moment: Timestamp) -> bool {
        self.window().is_ok_and(|window| window.contains(moment))
    }

    /// See [`Window::opening_day`].
    pub fn opening_day(&self, moment: Timestamp) -> Option<Date> {
        self.window().ok()?.opening_day(moment)
    }

    fn window(&self) -> Result<Window, ParseError> {
        let (times, zone) = self.0.split_once(' ').unwrap_or((&self.0, "UTC"));
        Window::parse(times, zone)
    }
}

pub(super) fn parse_zone(name: &str) -> Result<TimeZone, ParseError> {
    if name == "UTC" {
        return Ok(TimeZone::UTC);
    }
    TimeZone::get(name).map_err(|_| ParseError::TimeZone(name.to_owned()))
}

pub(super) fn parse_time_of_day(text: &str) -> Option<Time> {
    let (hour, minute) = text.trim().split_once(':')?;
    Time::new(i8::from_str(hour).ok()?, i8::from_str(minute).ok()?, 0, 0).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn within(window: &str, moment: &str) -> bool {
        Window::parse(window, "UTC").unwrap().contains(moment.parse().unwrap())
    }

    #[test]
    fn a_window_has_its_beginning_and_not_its_end() {
        assert!(within("02:00-05:00", "2026-11-23T02:00:00Z"));
        assert!(within("02:00-05:00", "2026-11-23T04:59:59Z"));
        assert!(!within("02:00-05:00", "2026-11-23T05:00:00Z"));
        assert!(!within("02:00-05:00", "2026-11-23T01:59:59Z"));
    }

    #[test]
    fn a_window_may_go_over_midnight() {
        assert!(within("22:30-01:00", "2026-11-23T23:00:00Z") && within("22:30-01:00", "2026-11-23T00:59:00Z"));
        assert!(!within("22:30-01:00", "2026-11-23T12:00:00Z"));
    }

    #[test]
    fn one_opening_has_one_day_across_midnight() {
        let window = Window::parse("22:30-01:00", "UTC").unwrap();
        let day = |moment: &str| window.opening_day(moment.parse().unwrap()).map(Date::day);
        let moments = ["2026-11-23T22:30:00Z", "2026-11-24T00:59:00Z", "2026-11-24T01:00:00Z", "2026-11-24T23:00:00Z"];
        assert_eq!(moments.map(day), [Some(23), Some(23), None, Some(24)]);
    }

    #[test]
    fn what_is_no_window_is_refused() {
        for text in ["", "02:00", "25:00-26:00", "02:00-02:00", "two-five"] {
            assert!(Window::parse(text, "UTC").is_err(), "{text}");
        }
        assert!(Window::parse("02:00-05:00", "Mars/Olympus").is_err());
    }
}
