//! Reverts the host to any of its images. The product must find the loss from its records and the storage alone.

use cetcd_archive::plan;
use cetcd_core::recorded::{
    backup::Origin,
    lineage::{Branch, ancestry::Decision},
};

use super::{
    Bug, POLICY_NAME, Scenario, checks,
    host::{Archiver, Cluster, Host},
    world::WriteId,
};

impl Scenario<'_> {
    pub(super) fn roll_back(&mut self) -> Result<(), String> {
        let Some(image) = self.world.rng.pick(&Vec::from_iter(&self.images)).cloned() else { return Ok(()) };
        let Some(cluster) = image.cluster else { return Ok(()) };
        self.record_event("rollback");
        if image.status.cluster_id != self.host.status.cluster_id {
            self.record_event("image of another cluster");
        }

        let original = self.host.clone();
        // Keeping a store that was superseded in that way is a decision to abandon the newer cluster.
        let keeps_store = self.rebuilt_by <= image.incarnation && self.draw_event(700, "older store kept");
        if !self.boot(image, keeps_store) {
            return Ok(());
        }

        let (branch, writes) = (self.host.status.branch(), self.world.writes.len());
        // The archive takes a base before the controller observes the cluster.
        self.keeper(0).run()?;
        if self.has_early_snapshots && self.take_early_snapshot() && self.draw_event(500, "lost before the report") {
            self.host.lose_cluster(&self.world);
            return self.check_restorable().map(drop);
        }
        if self.report_rollback(cluster, branch.as_ref(), writes)?
            && self.draw_event(150, "original runs beside its copy")
        {
            self.other = Some(original);
        }
        Ok(())
    }

    /// Boots an image, with its own store or with the newest one. Returns whether the host then has a cluster.
    pub(super) fn boot(&mut self, image: Host, keeps_store: bool) -> bool {
        let Some(cluster) = image.cluster else { return false };
        let newest = self.host.incarnation;
        self.decided.is_reverted = true;

        if keeps_store {
            self.host = Host { skew: self.host.skew, ..image };
            self.keep_store(newest);
        } else if image.status.cluster_id == self.host.status.cluster_id {
            self.host.archiver = image.archiver;
        } else {
            // The members of another cluster count as lost.
            self.host.lose_cluster(&self.world);
            self.host.archiver = Archiver::default();
            return false;
        }

        self.host.incarnation = newest + 1;
        self.host.restart_service();
        self.revert_members(cluster);
        true
    }

    /// Starts the members with the data of an image, and lets the supervisor decide whether their archiver continues.
    pub(super) fn revert_members(&mut self, cluster: Cluster) {
        self.host.cluster = Some(Cluster { history: usize::MAX - self.round as usize, ..cluster });
        // Otherwise they would fork the timeline, which only the digests in real segments reveal.
        self.world.lost.clear();

        drop(self.keeper(0).list());
        self.resume_archiver(self.world.writes[cluster.data].revision);
    }

    /// Lets the controller observe the reverted `cluster`, and returns whether it reports a loss. `branch` is the
    /// image's branch, and `writes` is the number of writes before the rollback.
    pub(super) fn report_rollback(
        &mut self,
        cluster: Cluster,
        branch: Option<&Branch>,
        writes: usize,
    ) -> Result<bool, String> {
        self.host.observe(&mut self.world);
        self.keeper(0).run()?;
        if self.host.status.is_on_branch(branch) {
            return self.check_unreported_rollback(cluster).map(|()| false);
        }

        self.host.reverted_at = writes;
        Ok(true)
    }

    /// Stores a new write if a later branch shows the rollback. Otherwise, only the running cluster could show it.
    fn take_early_snapshot(&mut self) -> bool {
        let (head, known) = (self.host.status.branch().unwrap_or_default(), self.host.branches(&self.world));
        if self.world.decisions.newest_later_branch(&head, &known).is_none() {
            return false;
        }

        self.record_event("snapshot before the report");
        self.host.write(&mut self.world);
        self.host.take_snapshot(&mut self.world, Origin::Policy { policy: POLICY_NAME.to_owned() });
        if self.bug == Bug::ForgetsLaterBranch {
            let contents = self.world.snapshots.iter_mut().filter_map(|(snapshot, _)| snapshot.contents.as_mut());
            contents.filter_map(|all| all.position.as_mut()).for_each(|position| position.branch.outdated_by = None);
        }
        true
    }

    /// Simulates the supervisor, which ends a timeline that is ahead of the cluster.
    fn resume_archiver(&mut self, revision: i64) {
        let Some(current) = self.host.record.current.clone() else { return };
        let timelines = self.host.record.summary().timelines;
        let stored = timelines.iter().find(|one| one.id == current.timeline).map(|one| one.reached);

        // A report about an earlier timeline does not count.
        let report = Some(&self.host.archiver.report).filter(|report| report.timeline == current.timeline);
        let mut reported = report.map_or_default(|report| report.stored);
        reported.advance(current.start.unwrap_or_default());
        if plan::may_resume_timeline(stored.unwrap_or_default(), reported, Some(revision)) == Some(false) {
            self.host.record.end_timeline();
            self.host.archiver = Archiver::default();
        }
    }

    /// Simulates `store recover --keep-current`.
    fn keep_store(&mut self, newest: u64) {
        let Host { status, incarnation, .. } = &self.host;
        let known = self.host.branches(&self.world);
        let decision = Decision::keep_superseded_cluster(status, &known, [*incarnation, newest]);
        if let Some(decision) = decision.filter(|_| newest > *incarnation) {
            self.world.decisions.add(decision);
        }
    }

    /// A cluster that lacks stored writes must be reported, within the limits in
    /// `docs/design/backups.md#limits-of-lineage`.
    fn check_unreported_rollback(&mut self, cluster: Cluster) -> Result<(), String> {
        let world = &self.world;
        let lost =
            checks::required_writes(world, &self.given_up).filter(|data| !world.includes_write(cluster.data, *data));
        // During a reported loss, only the histories since then can show another one. The original host may have extended
        // the lost history beside its copy.
        let earlier = &world.writes[..self.host.reverted_at];
        let is_earlier = |data: &WriteId| earlier.iter().any(|write| write.history == world.writes[*data].history);
        let is_reported = |data: &WriteId| self.host.status.has_lost_history() && is_earlier(data);
        // The cluster never had the writes of a second writer.
        let is_foreign = |data: &WriteId| self.given_up.contains_key(&world.writes[*data].history);
        let lost = lost.filter(|data| !is_reported(data) && !is_foreign(data));
        let Some(highest) = lost.map(|data| world.writes[data].revision).max() else {
            return Ok(());
        };

        if highest > world.writes[cluster.data].revision && plan::is_archived(&self.host.instance) {
            return Err(format!("the loss of the stored revision {highest} is not reported"));
        }
        self.record_event("undetectable rollback");
        self.is_beyond_limits = true;
        Ok(())
    }

    /// Simulates `accept-loss`.
    pub(super) fn accept_rollback(&mut self) {
        let known = self.host.branches(&self.world);
        let Host { instance, status, incarnation, .. } = &mut self.host;
        if let Some(decision) = Decision::accept_loss(status, &known, *incarnation) {
            self.world.decisions.add(decision);
        }
        instance.spec.requests.rebuilds_accepted = status.history.next_acceptance();

        self.commit_to_current_cluster();
        self.host.observe(&mut self.world);
        self.host.take_snapshot(&mut self.world, Origin::Policy { policy: POLICY_NAME.to_owned() });
    }
}
