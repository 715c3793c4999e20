//! The archive's watch as evidence that an attached cluster continues its history.
//!
//! A compaction and a restart can erase all evidence that a fingerprint needs. The watch compares the newest revision
//! instead, but reconnects a little later than the reconciler. The snapshots are therefore kept at once, and released
//! when the watch has continued without a gap.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::{History, Reading};
use crate::{Instance, base::clock::has_elapsed, recorded::backup::Snapshot};

/// How long the warning waits for the watch. This exceeds the watch's longest backoff.
const CONFIRMATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(90);

/// A part of a watched timeline without a gap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stretch {
    /// The timeline's ID.
    pub timeline: String,
    /// The first revision after the timeline's start or its last gap.
    pub first_revision: u64,
}

/// The state of the archive's watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchReport {
    /// The stretch that it records.
    pub stretch: Stretch,
    /// The latest time at which the cluster is known to have continued that stretch. `None` while the watch is down.
    pub confirmed_at: Option<Timestamp>,
}

/// A comparison that found no evidence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Doubt {
    /// The stretch at the comparison before it.
    stretch: Stretch,
    at: Timestamp,
    /// The objects of the snapshots that are kept for no other reason.
    objects: BTreeSet<String>,
}

impl History {
    /// Whether the watch has begun a stretch since the last comparison. A stretch confirms only later fingerprints.
    pub fn predates_watch_stretch(&self, watch: Option<&WatchReport>) -> bool {
        watch.is_some_and(|watch| self.stretch.as_deref() != Some(&watch.stretch))
    }

    /// Like [`compare`](Self::compare), but lets the watch settle a doubt. `watch` is from before the reading, and `now`
    /// from after it.
    pub fn compare_attached(
        &mut self,
        reading: &Reading,
        was_watched: bool,
        watch: Option<&WatchReport>,
        instance: &Instance,
        snapshots: &[&Snapshot],
        now: Timestamp,
    ) {
        let is_in_doubt =
            self.fingerprints_to_compare(instance, snapshots).iter().any(|one| !reading.continues(one, was_watched));
        let kept_before = self.unconfirmed.clone();
        self.compare(reading, was_watched, instance, snapshots);

        let stretch = std::mem::replace(&mut self.stretch, watch.map(|watch| Box::new(watch.stretch.clone())));
        if is_in_doubt {
            let earlier = self.doubt.take().filter(|doubt| Some(&doubt.stretch) == stretch.as_deref());
            let mut objects = earlier.map_or_default(|doubt| doubt.objects);
            objects.extend(self.unconfirmed.iter().filter(|object| !kept_before.contains(object)).cloned());
            self.doubt = stretch.map(|stretch| Box::new(Doubt { stretch: *stretch, at: now, objects }));
        }
    }

    /// Stops keeping the snapshots of an inconclusive comparison once the watch confirms the history. After a gap or a
    /// loss, they stay kept.
    pub fn apply_watch_report(&mut self, watch: &WatchReport, now: Timestamp) {
        let Some(doubt) = self.doubt.take() else { return };
        if self.fall.is_some() || doubt.stretch != watch.stretch {
            return;
        }

        // A time in the future is from before the clock was set back.
        if watch.confirmed_at.is_some_and(|at| doubt.at < at && at <= now) {
            self.unconfirmed.retain(|object| !doubt.objects.contains(object));
        } else {
            self.doubt = Some(doubt);
        }
    }

    /// Whether a snapshot is kept, and the watch is no longer expected to release it.
    pub fn warns_about(&self, object: &str, now: Timestamp) -> bool {
        let awaited = self.doubt.as_ref().filter(|doubt| !has_elapsed(doubt.at, CONFIRMATION_TIMEOUT, now));
        let is_kept = self.unconfirmed.iter().any(|kept| kept == object);
        is_kept && awaited.is_none_or(|doubt| !doubt.objects.contains(object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        recorded::{backup::testing::stored_snapshot, lineage::detection::tests::attached},
        testing::at,
    };

    const OBJECT: &str = "before";

    fn watch(first_revision: u64, second: i64) -> WatchReport {
        let stretch = Stretch { timeline: "1-watch".to_owned(), first_revision };
        WatchReport { stretch, confirmed_at: Some(at(second)) }
    }

    /// A comparison without any evidence, by a control plane that has just started.
    fn compare(stored: &mut History, watch: Option<&WatchReport>, second: i64) {
        let snapshot = Snapshot { object: OBJECT.to_owned(), ..stored_snapshot("p", 100) };
        let reading = Reading { revision: second, ..Reading::default() };
        let mut seen = stored.before_observation(&History::default(), &attached(), &[&snapshot], at(second));
        seen.compare_attached(&reading, false, watch, &attached(), &[&snapshot], at(second));
        stored.update(&seen, at(second));
    }

    /// A cluster that was compacted and restarted between the seconds 200 and 300.
    fn restarted(watch_before: Option<&WatchReport>) -> History {
        let mut history = History::default();
        compare(&mut history, watch_before, 200);
        compare(&mut history, Some(&watch(5, 290)), 300);
        history
    }

    #[test]
    fn unbroken_watch_releases_the_snapshot_without_a_warning() {
        let mut history = restarted(Some(&watch(5, 200)));
        for outdated in [290, 9000] {
            history.apply_watch_report(&watch(5, outdated), at(302));
            assert_eq!(history.unconfirmed, [OBJECT]);
        }
        assert_eq!([302, 400].map(|second| history.warns_about(OBJECT, at(second))), [false, true]);

        compare(&mut history, Some(&watch(5, 290)), 310);
        history.apply_watch_report(&watch(5, 311), at(312));
        assert_eq!(history.unconfirmed, [""; 0]);
    }

    #[test]
    fn watch_with_a_gap_or_a_later_start_confirms_nothing() {
        for (before, after) in [(Some(watch(5, 200)), 250), (Some(watch(2, 200)), 5), (None, 5)] {
            let mut history = restarted(before.as_ref());
            history.apply_watch_report(&watch(after, 301), at(302));
            assert!(history.warns_about(OBJECT, at(302)), "{before:?}");
        }
    }

    #[test]
    fn confirmed_restart_does_not_settle_an_earlier_doubt() {
        let mut history = restarted(None);
        compare(&mut history, Some(&watch(5, 390)), 400);
        history.apply_watch_report(&watch(5, 401), at(402));
        assert!(history.warns_about(OBJECT, at(402)));
    }
}
