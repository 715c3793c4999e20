//! How timelines relate to each other, and their summaries. No I/O.

use std::collections::BTreeMap;

use cetcd_backup::About;
use cetcd_core::recorded::backup::timeline::TimelineSummary;
use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use crate::{Catalog, Timeline, catalog::timeline_number};

/// How long an earlier timeline may still grow after the next one has started.
pub(crate) const HANDOVER_GRACE_PERIOD: SignedDuration = SignedDuration::from_secs(10);
const LINEAGE_LABEL: &str = "lineage";

/// Where a timeline branched off from those of other services. Each of its bases has this as a label.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The incarnation of the metadata store of the service that writes the timeline.
    pub writer: u64,
    /// For each timeline of another service, the revision that it had reached when the data for this timeline was
    /// chosen.
    pub inherited: BTreeMap<String, i64>,
}

impl Lineage {
    /// Adds the label to a base.
    pub fn add_label_to(&self, about: &mut About) {
        about.labels.extend(serde_json::to_string(self).ok().map(|text| (LINEAGE_LABEL.to_owned(), text)));
    }
}

impl Timeline {
    fn newest_base_about(&self) -> Option<&About> {
        self.bases.last().map(|base| &base.manifest.about)
    }

    fn lineage(&self) -> Option<Lineage> {
        serde_json::from_str(self.newest_base_about()?.labels.get(LINEAGE_LABEL)?).ok()
    }

    /// Whether `other` is a *rival*: it has writes that were unknown when this timeline's data was chosen.
    fn is_rivalled_by(&self, other: &Self, summary: &TimelineSummary) -> bool {
        let (Some(own), Some(first)) = (self.newest_base_about(), self.bases.first()) else { return false };
        let is_same_history = match own.branch().zip(summary.branch.as_ref()) {
            Some((own, theirs)) => own.id == theirs.id,
            None => Some(own.cluster_id) == summary.cluster_id,
        };
        if is_same_history {
            return false;
        }
        let known = if let Some(lineage) = self.lineage() {
            let is_foreign = other.lineage().is_some_and(|theirs| theirs.writer != lineage.writer);
            lineage.inherited.get(&other.id).copied().or(is_foreign.then_some(summary.start.revision))
        } else {
            // Earlier releases stored no lineage, so compare times. A wrong clock can only cause too many refusals.
            let before = other.points().filter(|point| point.time.duration_since(first.time) <= HANDOVER_GRACE_PERIOD);
            before.map(|point| point.revision).max()
        };
        known.is_some_and(|known| summary.reached.revision > known)
    }
}

/// Brings the summaries up to date with a listing. A timeline that has vanished keeps its summary.
pub(crate) fn update_summaries(summaries: &mut Vec<TimelineSummary>, catalog: &Catalog) {
    for timeline in &catalog.timelines {
        let Some(start) = timeline.points().min_by_key(|point| point.index) else { continue };
        let position = summaries.iter().position(|summary| summary.id == timeline.id).unwrap_or_else(|| {
            summaries.push(TimelineSummary { id: timeline.id.clone(), start, ..TimelineSummary::default() });
            summaries.len() - 1
        });
        let summary = &mut summaries[position];
        summary.reached.advance(timeline.furthest_point());
        summary.needs = timeline.required_versions();
        if let Some(about) = timeline.newest_base_about() {
            summary.cluster_id = Some(about.cluster_id);
            summary.branch = about.branch().or(summary.branch.take());
        }
    }
    summaries.sort_by(|a, b| (timeline_number(&a.id), &a.id).cmp(&(timeline_number(&b.id), &b.id)));
    let newest = catalog.timelines.iter().rfind(|timeline| !timeline.bases.is_empty());
    // Only its bases say what a timeline knew of the others. If the last one has none, its rivals are not cleared.
    let is_last_known = newest.zip(summaries.last()).is_some_and(|(newest, last)| newest.id == last.id);
    for summary in summaries {
        let vanished = Timeline { id: summary.id.clone(), ..Timeline::default() };
        let other = catalog.timeline(&summary.id).unwrap_or(&vanished);
        let is_rival = newest.is_some_and(|newest| newest.id != other.id && newest.is_rivalled_by(other, summary));
        summary.is_rival = is_rival || (summary.is_rival && !is_last_known);
    }
}
