//! Parses points in time in the forms that people and programs write. Every flag that takes a time uses this module.

mod calendar;

use std::time::Duration;

use anyhow::ensure;
use cetcd_api::{
    actions::{DescribeEtcdArchiveRequest, DescribeEtcdMembersRequest},
    structures::EtcdPointInTime,
};
use cetcd_text::{command, normalize_keyword};
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp, tz::TimeZone};

use super::{
    client::{Client, unless_refused},
    declaration::{CalledElsewhere, Parameters, Rare},
    output::{Ui, inform},
    waiting::{Poll, WaitLimit, poll_until},
};

const LATEST: &str = "latest";
const NOW: &str = "now";

/// The flags that choose a moment.
#[derive(Debug, Clone, Default, clap::Args)]
#[group(id = "moment", multiple = false)]
pub struct Moment {
    /// `latest` for the newest data. With the archive, also a time: 2026-11-29T20:15:00Z, 10m (ago) or now
    #[arg(long, value_name = "TIME")]
    #[arg(add = CalledElsewhere(&["to", "time", "latest"]), add = Parameters(&["PointInTime", "PointInTime.Time"]))]
    at: Option<String>,
    /// Restore the archive up to this revision
    #[arg(long)]
    revision: Option<i64>,
    /// Restore the archive up to this Raft index
    #[arg(long, add = Rare)]
    index: Option<u64>,
    /// Restore the archive up to the revision before this key was last deleted
    #[arg(long, value_name = "KEY")]
    before_delete_of: Option<String>,
}

impl Moment {
    /// The same as `--index`.
    pub fn at_index(index: u64) -> Self {
        Self { index: Some(index), ..Self::default() }
    }

    /// Whether this is `--at latest`.
    pub fn is_latest(&self) -> bool {
        self.at.as_deref().is_some_and(|text| normalize_keyword(text) == LATEST)
    }

    /// The requested moment, if any flag is given.
    pub fn to_point_in_time(&self, ui: &Ui, timeline: Option<String>) -> Option<EtcdPointInTime> {
        let is_latest =
            self.at.as_deref().is_some_and(|text| [LATEST, NOW].contains(&normalize_keyword(text).as_str()));
        let point = EtcdPointInTime {
            // The service refuses an unclear time, and can name the usable ones.
            time: self.at.clone().filter(|_| !is_latest).map(|text| rfc3339_or_original(ui, text)),
            latest: is_latest.then_some(true),
            index: self.index,
            revision: self.revision,
            before_delete_of: self.before_delete_of.clone(),
            timeline: None,
        };
        (point != EtcdPointInTime::default()).then_some(EtcdPointInTime { timeline, ..point })
    }

    /// For `--at now`, waits until the archive has the writes that the members have now.
    pub fn await_archive(&self, client: &Client, id: &str) -> anyhow::Result<()> {
        const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(90);
        if self.at.as_deref().is_none_or(|text| !is_now(text)) {
            return Ok(());
        }
        // A deleted instance has no members, and its archive is final.
        let members = unless_refused(client.call(&DescribeEtcdMembersRequest { instance_id: id.into() }))?;
        let newest = members.and_then(|reply| reply.members.iter().flatten().filter_map(|one| one.revision).max());
        let wanted = i64::try_from(newest.unwrap_or(0))?;

        poll_until(client, WaitLimit::new(ARCHIVE_TIMEOUT), |_| {
            let archive = client.call(&DescribeEtcdArchiveRequest { instance_id: id.into() })?;
            if archive.latest_revision >= wanted {
                return Ok(Poll::Done(()));
            }

            let problem = format!(
                "the archive of {id} is {} and lacks the newest writes. Take a snapshot, or copy the \
                 instance with `{}`",
                archive.state,
                command!("restore", id; "--at" = "latest", "--new" = "NAME")
            );
            ensure!(["starting", "archiving"].contains(&archive.state.as_str()), problem);
            Ok(Poll::Pending(problem))
        })
    }
}

/// Converts a moment to RFC 3339. `docs/guides/automate.md#moments` lists the forms.
pub fn time(text: &str) -> Result<String, String> {
    timestamp(text).map(|time| time.to_string())
}

/// Converts a moment, and leaves other text for the server to read or refuse.
pub fn rfc3339_or_original(ui: &Ui, text: String) -> String {
    suggest_epoch(ui, &text);
    time(&text).unwrap_or(text)
}

/// Whether the text is the word `now`.
pub fn is_now(text: &str) -> bool {
    normalize_keyword(text) == NOW
}

/// Points out `@` if a bare number looks like epoch seconds within a year of now.
pub fn suggest_epoch(ui: &Ui, text: &str) {
    let number = text.trim().parse::<i64>().ok();
    if let Some(number) = number.filter(|number| number.abs_diff(Timestamp::now().as_second()) < 366 * 86_400) {
        inform!(ui, "If {number} is a time in epoch seconds, write @{number}.");
    }
}

/// Returns the word in the time zone's position, if it is the reason why a date cannot be parsed.
fn find_ambiguous_zone(text: &str) -> Option<&str> {
    let mut words = text.split_whitespace().filter(|word| word.bytes().all(|byte| byte.is_ascii_uppercase()));
    words.find(|word| calendar::parse(&normalize_keyword(&text.replace(word, "UTC"))).is_some())
}

pub fn timestamp(text: &str) -> Result<Timestamp, String> {
    let time = parse(text, Timestamp::now());
    if time != parse(text, Timestamp::UNIX_EPOCH) {
        super::clock::record_age_argument();
    }
    time.ok_or_else(|| {
        if let Some(zone) = find_ambiguous_zone(text) {
            return format!(
                "the zone {zone} is unknown or has several meanings. Write UTC, or an offset such as +0800"
            );
        }
        "expected a time with UTC or an offset, such as 2026-11-29T20:15:00Z or \"2026-11-30 04:15:00 +0800\", an age \
         such as 10m, `now`, or @ and epoch seconds"
            .to_owned()
    })
}

/// Reads the start of a period that ends now, and returns its length in seconds. A bare number is in seconds.
pub fn seconds_since(text: &str) -> Result<u64, String> {
    super::duration::seconds(text).or_else(|_| {
        let seconds = Timestamp::now().duration_since(timestamp(text)?).as_secs();
        u64::try_from(seconds + 1).map_err(|_| "expected a time in the past".to_owned())
    })
}

/// Returns the day of a moment in UTC. Other text, such as a date, is left for the server to read.
pub fn utc_day_or_original(text: &str) -> String {
    timestamp(text).map_or_else(|_| text.to_owned(), |time| time.to_zoned(TimeZone::UTC).date().to_string())
}

fn parse(text: &str, now: Timestamp) -> Option<Timestamp> {
    if let Ok(time) = cetcd_text::trim(text).parse() {
        return Some(time);
    }
    let text = normalize_keyword(text);
    if text == NOW {
        return Some(now);
    }
    if let Some(seconds) = text.strip_prefix('@') {
        let is_number = seconds.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
        let since_epoch = format!("{seconds}s").parse::<SignedDuration>().ok().filter(|_| is_number)?;
        return Timestamp::from_duration(since_epoch).ok();
    }
    // jiff would read a time of day, such as 20:15:00, as a duration.
    if !text.contains(':') && !text.starts_with('+') {
        let age = text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
        return now.checked_sub(age.abs()).ok();
    }
    text.parse().ok().or_else(|| calendar::parse(&text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Option<String> {
        parse(text, "2026-12-30T14:22:00Z".parse().unwrap()).map(|time| time.to_string())
    }

    #[test]
    fn every_form_gives_the_same_moment() {
        for text in [
            "10m",
            "10 minutes",
            "10 minutes ago",
            "9min 60s ago",
            "-10m",
            "@1798639920",
            "2026-12-30T14:12Z",
            "2026-12-30t14:12:00z",
            "2026-12-30T22:12:00+0800",
            "2026-12-30T22:12:00,000000000+08:00",
            "2026-12-30 22:12:00 +0800",
            "2026-12-30T14:12:00 UTC",
            "Wed Dec 30 14:12:00 UTC 2026",
            "Wed Dec 30 02:12:00 PM UTC 2026",
            "Wed 30 Dec 2026 02:12:00 PM GMT",
            "Wed Dec 30 12:12:00 AM -14 2026",
            "Wed Dec 30 15:12:00 CET 2026",
            "Wed Dec 30 19:42:00 2026 +0530",
            "Wed, 30 Dec 2026 09:12:00 -0500",
            "Wed 2026-12-30 14:12:00 UTC",
            "Wed 2026-12-30 14:12:00 UTC; 10min ago",
            "2026-12-30 14:12:00 +0000 UTC",
            "2026-12-30 22:12:00 +0800 CST m=+0.000021",
            "2026-12-30 22:12:00 +0800 +08",
            "2026-12-30 22:12:00 +08:00",
            "2026-12-30 14:12 UTC",
            "Wed 30 Dec 14:12:00 GMT 2026",
        ] {
            assert_eq!(parsed(text).as_deref(), Some("2026-12-30T14:12:00Z"), "{text}");
        }
        assert_eq!(parsed("NOW").as_deref(), Some("2026-12-30T14:22:00Z"));
        assert_eq!(parsed("@1798639920.25").as_deref(), Some("2026-12-30T14:12:00.25Z"));
        assert_eq!(parsed("Thu Dec  3 14:12:00.5 UTC 2026").as_deref(), Some("2026-12-03T14:12:00.5Z"));
    }

    #[test]
    fn unclear_and_contradictory_moments_are_refused() {
        for text in [
            "",
            "204",
            "1798639920",
            "@1798639920000",
            "@5m",
            "+5m",
            "1mo",
            "20:15",
            "20:15:00",
            "2026-12-30",
            "2026-12-30 14:12:00",
            "2026-12-30 14:12:00 CST",
            "2026-12-30 14:12:00 UTC+8",
            "2026-12-30 14:12:00 +0800 UTC",
            "Wed Dec 30 14:12:00 PST 2026",
            "Thu Dec 30 14:12:00 UTC 2026",
            "Wed Dec 30 14:12:00 AM UTC 2026",
            "Dec 30 14:12:00 UTC",
            "30 Dec 26 14:12 UTC",
            "26-12-30 14:12:00 UTC",
            "2026-12-30 02:12:00 +0000 PM",
            "2026-12-30 UTC",
            "01/02/2026 14:12:00 UTC",
        ] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }
}
