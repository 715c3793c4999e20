//! Decides on automatic upgrades to the newest patch of the same minor version.
//!
//! They run in the maintenance window, and only with a backup that passed its restore test. See
//! `docs/design/maintenance.md#automatic-patches`.

use cetcd_core::{
    EtcdVersion, Instance, Status,
    recorded::{backup::Snapshot, status::Phase},
    report::advisory::adds_known_bug,
};
use jiff::{SignedDuration, Timestamp};

use crate::{changes::progress::phase, cluster::policies::Policies};

/// A restore test of a snapshot that is older than this proves too little about the current data.
const MAX_SNAPSHOT_AGE: SignedDuration = SignedDuration::from_hours(24);

/// The next step towards a patch upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PatchStep {
    /// Take a snapshot; its restore test follows by itself.
    TakeSnapshot,
    /// Upgrade to this version.
    Upgrade(EtcdVersion),
}

/// Returns the next step for an instance that may be upgraded to one of `candidates`.
pub fn next_step(
    instance: &Instance,
    status: &Status,
    snapshots: &[&Snapshot],
    candidates: &[EtcdVersion],
    policies: &Policies,
    now: Timestamp,
) -> Option<PatchStep> {
    let spec = &instance.spec;
    let is_quiet = spec.meta.pause.is_none() && phase(instance, Some(status), None, now) == Phase::Running;
    if !spec.meta.auto_patch || !is_quiet || !policies.in_maintenance_window(spec, now) {
        return None;
    }
    let runs = status.version(spec);
    let is_patch = |to: &&EtcdVersion| (to.major, to.minor) == (runs.major, runs.minor) && to.patch > runs.patch;
    let skipped = spec.cluster.skipped_patch.as_ref().filter(|skipped| skipped.minor == runs.minor);
    let is_wanted = |to: &&EtcdVersion| Some(*to) > skipped && !adds_known_bug(&policies.advisories, runs, to);
    let version = candidates.iter().filter(is_patch).filter(is_wanted).max()?;
    let recent = || snapshots.iter().filter(|one| is_recent(one, now));
    match recent().filter(|one| one.restore_test.is_some()).max_by_key(|one| one.sort_key()) {
        Some(tested) => tested.is_verified().then(|| PatchStep::Upgrade(version.clone())),
        // A snapshot in progress is waited for, and a failed one is reported as a condition.
        None => recent().next().is_none().then_some(PatchStep::TakeSnapshot),
    }
}

/// Whether a restore test of this snapshot would allow a patch.
pub(crate) fn is_recent(snapshot: &Snapshot, now: Timestamp) -> bool {
    !snapshot.deleting && !snapshot.rebuilt && now.duration_since(snapshot.taken_at()).abs() < MAX_SNAPSHOT_AGE
}

#[cfg(test)]
mod tests {
    use cetcd_core::{
        base::window::OwnWindow,
        desired::operation::Pause,
        recorded::backup::{RestoreTestReport, testing::stored_snapshot},
        report::{
            advisory::{Advisory, AdvisoryKind},
            condition::{Condition, ConditionKind},
        },
    };

    use super::*;
    use crate::testing::{self, at, policies_with_open_window};

    /// At midnight.
    const NOW: i64 = 10 * 24 * 3600;

    fn version(minor: u16, patch: u16) -> EtcdVersion {
        EtcdVersion::new(3, minor, patch)
    }

    fn tested(second: i64, passed: bool) -> Snapshot {
        Snapshot {
            restore_test: Some(RestoreTestReport { at: at(second), passed, message: String::new(), millis: 1 }),
            ..stored_snapshot("hourly", second)
        }
    }

    fn decided(
        snapshots: &[&Snapshot],
        change: impl Fn(&mut Instance, &mut Status, &mut Policies),
    ) -> Option<PatchStep> {
        let (mut instance, mut status, mut policies) =
            (testing::instance(3), testing::status(3), policies_with_open_window());
        (instance.spec.meta.auto_patch, instance.spec.cluster.version, status.observed_generation) =
            (true, version(5, 16), 1);
        let kinds = [ConditionKind::MembersHealthy, ConditionKind::EndpointServing];
        status.conditions = kinds.map(|kind| Condition::new(kind, true, "", at(0))).to_vec();
        change(&mut instance, &mut status, &mut policies);
        let candidates = [version(6, 40), version(5, 30), version(5, 20), version(5, 9)];
        next_step(&instance, &status, snapshots, &candidates, &policies, at(NOW))
    }

    #[test]
    fn picks_the_newest_patch_that_adds_no_known_bug() {
        let good = tested(NOW - 60, true);
        assert_eq!(decided(&[&good], |_, _, _| {}), Some(PatchStep::Upgrade(version(5, 30))));
        let bad = Advisory {
            kind: AdvisoryKind::KnownBad,
            from: version(5, 30),
            fixed: version(5, 31),
            source: String::new(),
            summary: None,
            severity: None,
            auth_bypass: None,
            rare: false,
        };
        let advised = decided(&[&good], |_, _, policies| policies.advisories = [bad.clone()].into());
        assert_eq!(advised, Some(PatchStep::Upgrade(version(5, 20))));
        let shared = Advisory { from: version(5, 0), ..bad };
        let advised = decided(&[&good], |_, _, policies| policies.advisories = [shared.clone()].into());
        assert_eq!(advised, Some(PatchStep::Upgrade(version(5, 30))), "the running version has the same bug");
    }

    #[test]
    fn releases_that_a_downgrade_passed_over_are_skipped() {
        let good = [&tested(NOW - 60, true)];
        let skipping = |minor, patch| {
            decided(&good, |instance, _, _| instance.spec.cluster.skipped_patch = Some(version(minor, patch)))
        };
        assert_eq!(skipping(5, 30), None);
        assert_eq!(skipping(5, 20), Some(PatchStep::Upgrade(version(5, 30))));
        assert_eq!(skipping(6, 40), Some(PatchStep::Upgrade(version(5, 30))));
    }

    #[test]
    fn a_recent_restore_test_that_passed_comes_first() {
        let with = |snapshots: &[&Snapshot]| decided(snapshots, |_, _, _| {});
        assert_eq!(with(&[&tested(NOW - 25 * 3600, true)]), Some(PatchStep::TakeSnapshot));
        assert_eq!(with(&[&stored_snapshot("hourly", NOW - 60)]), None, "its test is still to come");
        assert_eq!(with(&[&tested(NOW - 120, true), &tested(NOW - 60, false)]), None, "the last one failed");
    }

    #[test]
    fn nothing_is_patched_unasked_paused_unwell_or_outside_its_own_window() {
        let good = [&tested(NOW - 60, true)];
        assert_eq!(decided(&good, |instance, _, _| instance.spec.meta.auto_patch = false), None);
        let pause = Pause { since: at(0), note: String::new() };
        assert_eq!(decided(&good, |instance, _, _| instance.spec.meta.pause = Some(pause.clone())), None);
        assert_eq!(decided(&good, |_, status, _| status.conditions[0].holds = false), None);
        assert_eq!(
            decided(&good, |instance, _, _| instance.spec.meta.window = OwnWindow::parse("02:00-05:00").ok()),
            None
        );
    }
}
