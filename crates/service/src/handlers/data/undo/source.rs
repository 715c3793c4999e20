//! Chooses the history that an undo reads from, among the data that [`Restorable`] offers. No I/O.

use std::{collections::HashMap, sync::Arc};

use cetcd_api::Error;
use cetcd_archive::is_fed_by_watch;
use cetcd_core::{
    Status,
    recorded::{
        backup::{
            Snapshot,
            timeline::{Span, TimelineSummary},
        },
        lineage::ancestry::Ancestry,
    },
};
use cetcd_history::rows::ChangeId;
use cetcd_rules::backups::restorable::{Restorable, RestorePoint};
use cetcd_undo::{
    Source,
    branches::{Branches, FormerBranchSource},
};

use super::{super::changes::CURRENT_TIMELINE, errors};

/// The facts about the running cluster.
#[derive(Default)]
pub(super) struct RunningCluster {
    pub cluster_id: u64,
    /// The ID of the cluster's branch.
    pub branch: String,
    pub revision: u64,
    /// The revision at which the branch forked. Later revisions belong to this branch only.
    pub fork: u64,
    pub was_recovered: bool,
    /// Whether the watch that feeds the newest timeline has found that the cluster's data diverged from that timeline.
    pub has_diverged: bool,
    /// The timeline that a healthy archiver is extending.
    pub continued: Option<String>,
    /// The owner's decisions. The cluster never had the revisions of a host that was abandoned.
    pub ancestry: Ancestry,
}

pub(super) fn fork_revision(status: &Status) -> u64 {
    let restored = status.restored.as_ref().map(|restored| (restored.at, status.revision));
    let recovered = status.recovered.as_ref().map(|recovered| (recovered.at, recovered.from.revision));
    restored.max(recovered).filter(|_| !status.has_lost_history()).map_or(0, |(_, revision)| revision.unsigned_abs())
}

/// An instance's branches and timelines, and how they relate to the running cluster.
pub(in super::super) struct Histories {
    /// The ID of the running cluster's branch.
    pub branch: String,
    /// The timelines that the running cluster is known to continue.
    pub own: Vec<String>,
    /// Those that it is known not to continue.
    pub others: Vec<String>,
    /// The IDs of the former branches, by their timelines.
    former: HashMap<String, String>,
    branches: Branches,
}

/// The newest restorable snapshot that `is_wanted` accepts, with its name.
pub(super) fn newest_snapshot(
    restorable: &Restorable,
    is_wanted: impl Fn(&RestorePoint) -> bool,
) -> Option<(&str, &RestorePoint)> {
    restorable.snapshots.iter().find_map(|choice| match choice {
        RestorePoint::Snapshot { name, .. } if is_wanted(choice) => Some((name.as_str(), choice)),
        _ => None,
    })
}

impl Histories {
    /// Data that cannot be restored is never chosen, but still shows that a revision was used twice.
    pub(super) fn new(
        running: RunningCluster,
        restorable: &Restorable,
        timelines: &[TimelineSummary],
        snapshots: &[Arc<Snapshot>],
    ) -> Self {
        let (mut own, mut others, mut copies) = (Vec::new(), Vec::new(), Vec::new());
        let mut former = HashMap::new();
        for (age, TimelineSummary { id, cluster_id, branch, .. }) in timelines.iter().rev().enumerate() {
            // An earlier release recorded no branch, and a new timeline may not have its first base yet.
            let seems_own =
                cluster_id.is_none_or(|own| own == running.cluster_id) && (age == 0 || !running.was_recovered);
            let is_own = branch.as_ref().map_or(seems_own, |own| own.id == running.branch);
            if is_own && !(is_fed_by_watch(id) && age == 0 && running.has_diverged) {
                // Only a running watch shows that an attached cluster was not replaced. Otherwise that is unknown.
                own.extend((!is_fed_by_watch(id) || running.continued.as_ref() == Some(id)).then(|| id.clone()));
                continue;
            }
            others.push(id.clone());
            if let Some(branch) = branch.as_ref().filter(|_| !is_own) {
                former.insert(id.clone(), branch.id.clone());
            }
            if running.ancestry.abandons(branch.as_ref()) {
                continue;
            }
            for (spans, floor) in [(&restorable.ranges, 0), (&restorable.gaps, running.fork + 1)] {
                copies.extend(spans.iter().filter(|span| span.timeline == *id).map(|Span { from, to, .. }| {
                    FormerBranchSource {
                        branch: branch.as_ref().map_or(id, |own| &own.id).clone(),
                        source: Source::Timeline(id.clone()),
                        revisions: from.revision.unsigned_abs().max(floor)..=to.revision.unsigned_abs(),
                    }
                }));
            }
        }
        let copy_of = |snapshot: &Arc<Snapshot>| {
            let branch = snapshot.branch().filter(|own| !running.ancestry.abandons(Some(own)));
            let branch = branch.filter(|own| own.id != running.branch && !snapshot.deleting)?.id.clone();
            let revisions = 0..=snapshot.contents.as_ref()?.revision.unsigned_abs();
            let is_it =
                |choice: &RestorePoint| matches!(choice, RestorePoint::Snapshot { name, .. } if *name == snapshot.name);
            Some((
                restorable.snapshots.iter().any(is_it),
                FormerBranchSource { branch, source: Source::Snapshot(snapshot.name.clone()), revisions },
            ))
        };
        let mut of_snapshots: Vec<(bool, FormerBranchSource)> = snapshots.iter().filter_map(copy_of).collect();
        of_snapshots.sort_by_key(|(is_restorable, copy)| (!is_restorable, *copy.revisions.end()));
        copies.extend(of_snapshots.into_iter().map(|(_, copy)| copy));
        let branches = Branches { current: running.revision, fork: running.fork, others: copies };
        Self { branch: running.branch, own, others, former, branches }
    }

    /// The ID of the branch on which a timeline was written, if that is known.
    pub fn branch_of(&self, timeline: &str) -> Option<&str> {
        if self.others.iter().any(|other| other == timeline) {
            return self.former.get(timeline).map(String::as_str);
        }
        Some(self.branch.as_str())
    }

    /// The revision at which the running cluster's branch forked.
    pub fn fork_revision(&self) -> u64 {
        self.branches.fork
    }

    pub fn source_for_revision(&self, timeline: Option<&str>, revision: u64) -> Result<Source, Error> {
        match timeline {
            Some(timeline) if timeline == CURRENT_TIMELINE || self.own.iter().any(|own| own == timeline) => {
                Ok(Source::Cluster)
            }
            Some(timeline) => Ok(Source::Timeline(timeline.to_owned())),
            None => {
                self.branches.choose_source(revision).map_err(|sources| errors::ambiguous_revision(revision, &sources))
            }
        }
    }

    /// The timeline that later requests must name to get the same source.
    pub fn timeline_to_pin(&self, source: &Source, ids: &[ChangeId], revision: u64) -> Option<String> {
        let unnamed =
            if ids.is_empty() { self.source_for_revision(None, revision) } else { self.source_for_changes(None, ids) };
        match source {
            Source::Timeline(timeline) => Some(timeline.clone()),
            Source::Cluster if !matches!(unnamed, Ok(Source::Cluster)) => Some(CURRENT_TIMELINE.to_owned()),
            Source::Cluster | Source::Snapshot(_) => None,
        }
    }

    /// The one history that has all of these changes.
    pub fn source_for_changes(&self, timeline: Option<&str>, ids: &[ChangeId]) -> Result<Source, Error> {
        if timeline.is_some() {
            return self.source_for_revision(timeline, 0);
        }
        let mut sources = Vec::new();
        // The record of an import names its branch, and is used only while the cluster is on that.
        let of_any_branch = ids.iter().filter(|id| id.import_number().is_none());
        sources.extend(ids.iter().find_map(ChangeId::import_number).map(|_| Source::Cluster));
        for revision in of_any_branch.flat_map(|id| [id.first, id.last]) {
            for source in self.branches.choose_source(revision).map_or_else(|all| all, |one| vec![one]) {
                // A snapshot has no list of changes, but the ID may have been listed before the restore.
                sources.extend((!sources.contains(&source)).then_some(source));
            }
            if sources.len() > 1 {
                sources.retain(|source| !matches!(source, Source::Snapshot(_)));
                return Err(errors::ambiguous_revision(revision, &sources));
            }
        }
        Ok(sources.pop().unwrap_or(Source::Cluster))
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::recorded::{
        backup::timeline::{ArchiveSummary, Point},
        lineage::{
            ancestry::{Decision, Kept},
            derived,
        },
    };
    use cetcd_rules::backups::restorable::{Cluster, Sources, State};

    use super::*;

    /// The cluster is at revision 50 of the branch `b`. The archive has 1 to 20 of the branch `a`, and has lost 21 to 30.
    fn histories(newest: &str, running: RunningCluster) -> Histories {
        let point = |index: u64| Point { index, revision: index.cast_signed(), ..Point::default() };
        let span = |timeline: &str, from, to| Span { timeline: timeline.to_owned(), from: point(from), to: point(to) };
        let timeline = |id: &str, number, branch: &str| TimelineSummary {
            id: id.to_owned(),
            cluster_id: None,
            branch: Some(derived::branch_from_derived_id(number, branch)),
            start: point(1),
            reached: point(30),
            needs: Vec::new(),
            is_rival: false,
        };
        let archive = ArchiveSummary {
            timelines: vec![timeline("1-a", 1, "a"), timeline(newest, 2, "b")],
            spans: vec![span("1-a", 1, 20), span(newest, running.fork, 50)],
            gaps: vec![span("1-a", 20, 30)],
            ..ArchiveSummary::default()
        };
        let cluster = Cluster::new(State::Serving);
        let restorable =
            Restorable::from_sources(&Sources { snapshots: &[], unlisted: &[], archive: &archive, cluster: &cluster });
        Histories::new(
            RunningCluster { branch: "b".to_owned(), revision: 50, ..running },
            &restorable,
            &archive.timelines,
            &[],
        )
    }

    #[test]
    fn only_restorable_data_is_chosen_but_all_makes_a_revision_ambiguous() {
        let histories = histories("2-b", RunningCluster { fork: 25, ..RunningCluster::default() });
        let old = Some(Source::Timeline("1-a".to_owned()));
        let chosen = [5, 22, 28, 40].map(|revision| histories.source_for_revision(None, revision).ok());
        assert_eq!(chosen, [old, Some(Source::Cluster), None, Some(Source::Cluster)]);
        assert_eq!(histories.source_for_revision(Some("2-b"), 28).ok(), Some(Source::Cluster));
    }

    #[test]
    fn the_current_timeline_is_named_only_for_an_ambiguous_revision() {
        let histories = histories("2-b", RunningCluster { fork: 25, ..RunningCluster::default() });
        let named = [28, 40].map(|revision| histories.timeline_to_pin(&Source::Cluster, &[], revision));
        assert_eq!(named, [Some(CURRENT_TIMELINE.to_owned()), None]);
    }

    #[test]
    fn an_abandoned_host_makes_no_revision_ambiguous() {
        let (mut ancestry, branch) = (Ancestry::default(), derived::branch_from_derived_id(1, "b"));
        ancestry.add(Decision { incarnation: 2, branch, kept: Kept::Cluster { since: 1, head: None } });
        let histories = histories("2-b", RunningCluster { ancestry, ..RunningCluster::default() });
        assert_eq!(histories.source_for_revision(None, 15).ok(), Some(Source::Cluster));
        assert_eq!(histories.source_for_revision(Some("1-a"), 15).ok(), Some(Source::Timeline("1-a".to_owned())));
    }

    #[test]
    fn a_timeline_from_before_a_restore_keeps_its_branch() {
        let restored = histories("2-b", RunningCluster::default());
        let branches = ["1-a", "2-b", CURRENT_TIMELINE].map(|timeline| restored.branch_of(timeline));
        assert_eq!(branches, [Some("a"), Some("b"), Some("b")]);

        let diverged = histories("2-watch-b", RunningCluster { has_diverged: true, ..RunningCluster::default() });
        assert_eq!(diverged.branch_of("2-watch-b"), None);
    }

    #[test]
    fn changes_must_all_be_in_one_history() {
        let histories = histories("2-b", RunningCluster { fork: 10, ..RunningCluster::default() });
        let source = |timeline, ids: &str| {
            histories.source_for_changes(timeline, &ids.split(' ').filter_map(ChangeId::parse).collect::<Vec<_>>()).ok()
        };
        assert_eq!(source(None, "a@35-40 b@45"), Some(Source::Cluster));
        assert_eq!([source(None, "a@5-15"), source(None, "a@5 a@40")], [None, None]);
        assert_eq!(source(Some(CURRENT_TIMELINE), "a@15"), Some(Source::Cluster));
    }

    #[test]
    fn a_watched_timeline_is_the_clusters_only_while_its_watch_runs() {
        let id = "2-watch-b".to_owned();
        let judged =
            |running| Some(histories(&id, running)).map(|all| (all.own.contains(&id), all.others.contains(&id)));
        assert_eq!(
            judged(RunningCluster { continued: Some(id.clone()), ..RunningCluster::default() }),
            Some((true, false))
        );
        assert_eq!(judged(RunningCluster::default()), Some((false, false)));
        assert_eq!(judged(RunningCluster { has_diverged: true, ..RunningCluster::default() }), Some((false, true)));
    }
}
