//! Checks that backups are as recent as their policies require, and that they pass their restore tests.

use std::borrow::Borrow;

use cetcd_core::{
    Instance,
    desired::policy::Policy,
    recorded::backup::{MemoryShortage, Snapshot, SnapshotState, StorageHealth, TroubleKind},
    report::{
        condition::ConditionKind,
        event::{Event, EventKind, Level},
        finding::{Finding, Findings, Verdict},
        reason::{Fact, Reason},
    },
};
use jiff::{SignedDuration, Timestamp};

use crate::changes::patching;

/// How long a snapshot may wait for its restore test. The tests of all instances run one at a time, and yield to load.
const RESTORE_TEST_TIMEOUT_SECS: i64 = 6 * 3600;

/// Checks an instance's snapshots against its policies.
pub fn findings(
    instance: &Instance,
    policies: &[impl Borrow<Policy>],
    snapshots: &[impl Borrow<Snapshot>],
    now: Timestamp,
) -> Findings {
    let policies: Vec<&Policy> = policies.iter().map(Borrow::borrow).collect();
    let snapshots: Vec<&Snapshot> = snapshots.iter().map(Borrow::borrow).collect();
    // A rebuilt snapshot must not hide that snapshots of the cluster are late or fail their tests.
    let of_cluster: Vec<&Snapshot> = snapshots.iter().copied().filter(|snapshot| !snapshot.rebuilt).collect();
    let telling: Vec<&Snapshot> = snapshots.iter().copied().filter(|one| !(one.rebuilt && one.is_good())).collect();
    vec![
        (ConditionKind::BackupsRecent, check_recent(instance, &policies, &of_cluster, now)),
        (ConditionKind::BackupsProved, check_restore_tests(instance, &policies, &telling, now)),
        (ConditionKind::BackupsRemoved, check_deletions(instance, &snapshots)),
        (ConditionKind::BackupsPresent, check_present(instance, &snapshots)),
        (ConditionKind::RestoreTestsFit, check_restore_tests_fit(instance, &of_cluster, now)),
    ]
}

/// A notice if the newest checked snapshot got no restore test for lack of memory.
fn check_restore_tests_fit(instance: &Instance, snapshots: &[&Snapshot], now: Timestamp) -> Finding {
    let last = newest_matching(snapshots, |one| one.is_stored() && !one.is_unchecked());
    let Some((last, MemoryShortage { needed, limit })) = last.and_then(|last| Some((last, last.read_back?))) else {
        return Verdict::Inapplicable.into();
    };
    let fact = Fact::OnlyReadBack { name: last.name.clone(), needed, limit };

    let allows_patch = |one: &&Snapshot| one.is_verified() && patching::is_recent(one, now);
    let patches_wait = instance.spec.meta.auto_patch && !snapshots.iter().any(allows_patch);
    let reason = Reason::from(fact).and(patches_wait.then_some(Fact::PatchesAwaitRestoreTest));
    Finding::new(false, reason).since(last.taken_at())
}

/// Checks that the storage for the instance's new backups passed its last probe and belongs to this service, and that
/// the metadata store is being copied.
pub fn check_storage(instance: &Instance, policies: &[impl Borrow<Policy>], health: &StorageHealth) -> Finding {
    let (probe, copy) = (health.failure_for(instance, policies), health.store_copy.as_ref());
    // The store is copied to `backup.url`, even if all of the instance's snapshots go to other buckets.
    let unwritable = health.failure(None).filter(|failure| !failure.writable && probe != Some(failure));
    let copy = copy.map(|failure| (failure.since, &failure.reason));
    let copy = copy.or(unwritable.map(|failure| (failure.since, &failure.reason)));
    let clone = health.possible_clone.as_ref();
    let starts = [probe.map(|failure| failure.since), copy.map(|(since, _)| since), clone.map(|clone| clone.since)];
    let Some(since) = starts.into_iter().flatten().min() else {
        return Finding::new(true, Reason::default()).since(instance.created_at);
    };

    let probe = probe.map(|failure| Fact::StorageProbeFailed { error: failure.reason.clone() });
    let copy = copy.map(|(_, error)| Fact::StoreNotCopied { error: error.clone() });
    let clone = clone.map(|clone| Fact::PossibleClone { location: clone.location.clone() });
    Finding::new(false, Reason::from(probe).and(copy).and(clone)).since(since)
}

/// Returns an event if the instance's [`check_storage`] condition differs between two results of the probe.
pub fn storage_event(
    instance: &Instance,
    policies: &[impl Borrow<Policy>],
    before: &StorageHealth,
    after: &StorageHealth,
    now: Timestamp,
) -> Option<Event> {
    let [before, after] = [before, after].map(|health| check_storage(instance, policies, health));
    let event = match (before.failure(), after.failure()) {
        (None, Some(reason)) => {
            Event::new(EventKind::ConditionRaised, now).level(Level::Warning).reason(reason.clone())
        }
        (Some(_), None) => Event::new(EventKind::ConditionCleared, now),
        _ => return None,
    };
    Some(event.detail(ConditionKind::BackupStorageUsable.as_str()))
}

/// Checks that every stored snapshot was found at the last check.
fn check_present(instance: &Instance, snapshots: &[&Snapshot]) -> Finding {
    let stored = snapshots.iter().filter(|snapshot| snapshot.is_stored());
    let troubled: Vec<_> = stored.filter_map(|snapshot| Some((snapshot, snapshot.trouble.as_ref()?))).collect();
    let Some(since) = troubled.iter().map(|(_, trouble)| trouble.since).min() else {
        return Finding::new(true, Reason::default()).since(instance.created_at);
    };
    let fact = |kind: TroubleKind| {
        let of_kind = troubled.iter().filter(|(_, trouble)| trouble.kind == kind);
        let (snapshot, trouble) = of_kind.clone().max_by_key(|(snapshot, _)| snapshot.taken_at())?;
        let (count, name, error) = (of_kind.count(), snapshot.name.clone(), trouble.reason.clone());
        Some(match kind {
            TroubleKind::Missing => Fact::BackupsMissing { count, name, error },
            TroubleKind::Unreadable => Fact::BackupsUnreadable { count, name, error },
        })
    };
    Finding::new(false, Reason::from(fact(TroubleKind::Missing)).and(fact(TroubleKind::Unreadable))).since(since)
}

fn add_seconds(at: Timestamp, seconds: i64) -> Timestamp {
    at.saturating_add(SignedDuration::from_secs(seconds)).unwrap_or(Timestamp::MAX)
}

fn newest_matching<'a>(snapshots: &[&'a Snapshot], wanted: impl Fn(&Snapshot) -> bool) -> Option<&'a Snapshot> {
    snapshots.iter().copied().filter(|snapshot| wanted(snapshot)).max_by_key(|snapshot| snapshot.sort_key())
}

/// Checks the age of the newest good snapshot against the policy with the shortest interval.
fn check_recent(instance: &Instance, policies: &[&Policy], snapshots: &[&Snapshot], now: Timestamp) -> Finding {
    let Some(policy) = policies.iter().min_by_key(|policy| policy.interval()) else {
        return Finding::new(true, Fact::NoPolicyTakesBackups).since(instance.created_at);
    };
    let interval = policy.interval();
    let limit = policy.max_backup_age();
    // The age of a backup that was taken in the future is unknown.
    let dated = snapshots.iter().copied().filter(|snapshot| snapshot.is_good() && snapshot.taken_at() <= now);
    let newest = dated.max_by_key(|snapshot| snapshot.taken_at());
    let from = newest.map_or_else(|| policy.first_slot(&instance.id, instance.created_at), Snapshot::taken_at);
    let overdue_at = add_seconds(from, limit);
    // A first failure may be transient, for example during a leader change.
    let fails = |s: &&&Snapshot| {
        let failures = s.attempts - u32::from(s.state == SnapshotState::Running).min(s.attempts);
        let is_tried = failures > 1 || s.state == SnapshotState::Failed;
        s.policy().is_some() && is_tried && !s.is_good() && !s.message.is_empty() && s.requested_at >= from
    };
    let failing_since = snapshots.iter().filter(fails).map(|snapshot| snapshot.requested_at).min();
    let holds = now < overdue_at && failing_since.is_none();
    let policy = policy.name.clone();
    let age = match newest {
        Some(snapshot) => {
            let (name, seconds) = (snapshot.name.clone(), now.duration_since(snapshot.taken_at()).as_secs().max(0));
            Fact::BackupAge { name, seconds, policy, interval }
        }
        None => Fact::NoBackupYet { policy, interval },
    };
    let failed = snapshots.iter().filter(|s| !holds && !s.message.is_empty()).max_by_key(|s| s.ended_at);
    let failed = failed.map(|s| Fact::BackupFailed { name: s.name.clone(), error: s.message.clone() });
    let reason = Reason::from(age).and(failed);
    let since = failing_since.map_or(overdue_at, |since| since.min(overdue_at));
    Finding::new(holds, reason).since(if holds { from } else { since })
}

/// Consecutive refusals before the condition reports them: a storage may be unavailable for a moment.
const REFUSALS_BEFORE_REPORT: u32 = 3;

/// Checks that the storage does not keep refusing to delete snapshots.
fn check_deletions(instance: &Instance, snapshots: &[&Snapshot]) -> Finding {
    let refusals = snapshots.iter().filter_map(|snapshot| Some((snapshot, snapshot.refusal.as_ref()?)));
    let refused: Vec<_> = refusals.filter(|(_, refusal)| refusal.times >= REFUSALS_BEFORE_REPORT).collect();
    let Some((snapshot, refusal)) = refused.iter().max_by_key(|(_, refusal)| refusal.at) else {
        return Finding::new(true, Reason::default()).since(instance.created_at);
    };
    let (count, name, error) = (refused.len(), snapshot.name.clone(), refusal.reason.clone());
    Finding::new(false, Fact::RemovalRefused { count, name, error }).since(refusal.at)
}

/// Checks that the last restore test passed, and that no due test has waited too long.
fn check_restore_tests(instance: &Instance, policies: &[&Policy], snapshots: &[&Snapshot], now: Timestamp) -> Finding {
    let snapshots: &[&Snapshot] = &snapshots.iter().copied().filter(|s| !s.is_missing()).collect::<Vec<_>>();
    let tested = snapshots.iter().filter_map(|snapshot| {
        let report = snapshot.restore_test.as_ref().or(snapshot.retested_failure.as_ref())?;
        Some((snapshot, report))
    });
    let last = tested.max_by_key(|(_, restore_test)| restore_test.at);
    if let Some((snapshot, restore_test)) = last
        && !restore_test.passed
    {
        let fact = Fact::DoesNotRestore { name: snapshot.name.clone(), error: restore_test.message.clone() };
        return Finding::new(false, fact).since(restore_test.at);
    }
    let wants = |snapshot: &Snapshot| {
        let policy = policies.iter().find(|policy| Some(policy.name.as_str()) == snapshot.policy());
        policy.is_some_and(|policy| policy.test_every == 1)
    };
    let is_open = |snapshot: &&&Snapshot| {
        snapshot.state == SnapshotState::Done && !snapshot.deleting && snapshot.is_unchecked() && wants(snapshot)
    };
    // The newest snapshots are tested first, so an older one may wait behind them.
    let newest_verified = newest_matching(snapshots, Snapshot::is_verified).map(Snapshot::sort_key);
    let newer = |snapshot: &&&Snapshot| newest_verified.is_none_or(|verified| snapshot.sort_key() > verified);
    let oldest = snapshots.iter().filter(is_open).filter(newer).min_by_key(|snapshot| snapshot.taken_at());
    if let Some(snapshot) = oldest {
        let overdue_at = add_seconds(snapshot.ended_at.unwrap_or(snapshot.requested_at), RESTORE_TEST_TIMEOUT_SECS);
        if now >= overdue_at {
            let fact = Fact::AwaitsRestoreTest { name: snapshot.name.clone(), hours: RESTORE_TEST_TIMEOUT_SECS / 3600 };
            let error = Some(snapshot.test_error.clone()).filter(|error| !error.is_empty());
            let reason = Reason::from(fact).and(error.map(|error| Fact::RestoreTestBlocked { error }));
            return Finding::new(false, reason).since(overdue_at);
        }
    }
    match last {
        Some((snapshot, restore_test)) => {
            let fact = Fact::RestoreTested { name: snapshot.name.clone(), millis: restore_test.millis };
            Finding::new(true, fact).since(restore_test.at)
        }
        None => Finding::new(true, Fact::NoRestoreTestYet).since(instance.created_at),
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::recorded::backup::{
        RestoreTestReport,
        testing::{policy, stored_snapshot},
    };
    use cetcd_core::report::{condition::Condition, finding::to_conditions};

    use super::*;
    use crate::testing::{at, instance};

    fn conditions(instance: &Instance, policies: &[Policy], snapshots: &[Snapshot], now: Timestamp) -> Vec<Condition> {
        findings(instance, policies, snapshots, now).into_iter().flat_map(|found| to_conditions([found], now)).collect()
    }

    fn seen(policies: &[Policy], snapshots: &[Snapshot], now: i64) -> [(bool, String, i64); 2] {
        let all = conditions(&instance(1), policies, snapshots, at(now));
        assert_eq!([all[0].kind, all[1].kind], [ConditionKind::BackupsRecent, ConditionKind::BackupsProved]);
        [0, 1].map(|n| (all[n].holds, all[n].reason.english(), all[n].since.as_second()))
    }

    #[test]
    fn a_backup_is_overdue_once_the_last_is_older_than_the_shortest_interval_and_its_grace() {
        let policies = [policy("p", 3600, 3), policy("daily", 86_400, 3)];
        let all = [stored_snapshot("p", 10_000)];
        assert!(seen(&policies, &all, 10_000 + 4499)[0].0);
        let (holds, reason, since) = seen(&policies, &all, 10_000 + 4500 + 7)[0].clone();
        assert!(!holds && reason.contains("is 1 h 15 min old"), "{reason}");
        assert_eq!(since, 14_500);
        let made_up_for = [stored_snapshot("p", 10_000), stored_snapshot("p", 14_507)];
        assert!(seen(&policies, &made_up_for, 14_508)[0].0);
    }

    #[test]
    fn a_new_instance_has_until_after_its_first_slot() {
        let p = policy("p", 3600, 3);
        let first = p.first_slot(&instance(1).id, at(0)).as_second();
        assert!(seen(std::slice::from_ref(&p), &[], first + 4499)[0].0);
        assert!(!seen(&[p], &[], first + 4500)[0].0);
    }

    #[test]
    fn what_went_wrong_is_reported_with_what_is_overdue() {
        let mut failed = stored_snapshot("p", 5000);
        failed.fail("the bucket is full", at(5001));
        let (holds, reason, _) = seen(&[policy("p", 600, 3)], &[failed], 90_000)[0].clone();
        assert!(!holds && reason.contains("the bucket is full"), "{reason}");
    }

    #[test]
    fn a_run_that_fails_again_is_reported_long_before_a_backup_is_overdue() {
        let policies = [policy("p", 86_400, 3)];
        let mut run = stored_snapshot("p", 90_000);
        (run.state, run.contents, run.attempts) = (SnapshotState::Pending, None, 0);
        let assert_holds = |run: &Snapshot, holds: bool| {
            let all = [stored_snapshot("p", 3600), run.clone()];
            let (held, reason, _) = seen(&policies, &all, 90_003)[0].clone();
            assert!(held == holds && reason.contains("403 AccessDenied") != holds, "{reason}");
        };
        for holds in [true, false] {
            run.begin_attempt(at(90_001));
            assert_holds(&run, true);
            run.fail("403 AccessDenied", at(90_002));
            assert_holds(&run, holds);
        }
    }

    #[test]
    fn a_storage_that_refuses_to_remove_is_reported_at_the_third_time() {
        let mut kept = stored_snapshot("p", 100);
        let mut holds = Vec::new();
        for second in 1..=3 {
            kept.record_refused_deletion("403 AccessDenied".to_owned(), at(second));
            let all = conditions(&instance(1), &[policy("p", 600, 3)], std::slice::from_ref(&kept), at(200));
            holds.push(all[2].holds);
            assert_eq!(all[2].reason.english().contains("403 AccessDenied"), !all[2].holds);
        }
        assert_eq!(holds, [true, true, false]);
    }

    #[test]
    fn a_failed_restore_test_is_reported_until_a_later_one_passes() {
        let mut all = vec![stored_snapshot("p", 100), stored_snapshot("p", 200)];
        all[0].restore_test =
            Some(RestoreTestReport { at: at(150), passed: false, message: "3 keys are missing".into(), millis: 9 });
        let (holds, reason, since) = seen(&[policy("p", 600, 3)], &all, 300)[1].clone();
        assert!(!holds && reason == "snapshot p-100 failed its restore test: 3 keys are missing", "{reason}");
        assert_eq!(since, 150);

        for _ in 0..2 {
            all[0].request_test();
            assert!(!seen(&[policy("p", 600, 3)], &all, 300)[1].0, "a repeated test proves nothing before it ends");
        }
        all[1].restore_test = Some(RestoreTestReport { at: at(250), passed: true, message: String::new(), millis: 9 });
        assert!(seen(&[policy("p", 600, 3)], &all, 300)[1].0);
    }

    #[test]
    fn snapshot_that_was_only_read_back_is_a_notice() {
        let mut instance = instance(1);
        instance.spec.meta.auto_patch = true;
        let mut all = vec![stored_snapshot("p", 100)];
        all[0].record_read_back(MemoryShortage { needed: 768 << 20, limit: 512 << 20 });
        let now = at(101 + RESTORE_TEST_TIMEOUT_SECS);
        let failing = |all: &[Snapshot]| {
            let conditions = conditions(&instance, &[policy("p", 86_400, 3)], all, now);
            conditions.into_iter().filter(|one| !one.holds).collect::<Vec<_>>()
        };

        let [notice] = &failing(&all)[..] else { panic!("{:?}", failing(&all)) };
        let text = notice.reason.english();
        assert_eq!(notice.kind, ConditionKind::RestoreTestsFit);
        assert!(text.contains("768 MiB") && text.contains("patches wait"), "{text}");
        assert!(!all[0].is_verified());

        all.push(stored_snapshot("p", 200));
        all[1].record_restore_test(RestoreTestReport { at: at(250), passed: true, message: String::new(), millis: 9 });
        assert_eq!(failing(&all), []);
    }

    #[test]
    fn a_restore_test_that_does_not_come_is_reported_until_it_has_come() {
        let all = [stored_snapshot("p", 100)];
        assert!(seen(&[policy("p", 600, 3)], &all, 101 + RESTORE_TEST_TIMEOUT_SECS - 1)[1].0);
        assert!(!seen(&[policy("p", 600, 3)], &all, 101 + RESTORE_TEST_TIMEOUT_SECS)[1].0);
        let mut verified = all.clone();
        verified[0].restore_test = Some(RestoreTestReport {
            at: at(101 + RESTORE_TEST_TIMEOUT_SECS),
            passed: true,
            message: String::new(),
            millis: 9,
        });
        assert!(seen(&[policy("p", 600, 3)], &verified, 102 + RESTORE_TEST_TIMEOUT_SECS)[1].0);
        let mut never = policy("p", 600, 3);
        never.test_every = 0;
        assert!(seen(&[never], &all, 101 + RESTORE_TEST_TIMEOUT_SECS)[1].0);
    }
}
