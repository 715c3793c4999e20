//! Tests that a snapshot built from the archive never counts as a snapshot of the cluster.

use cetcd_core::{
    Status,
    desired::{
        external::Attachment,
        instance::{Hosting, Moment},
    },
    recorded::{
        backup::{
            RestoreTestReport, Snapshot,
            testing::{contents, manual_snapshot, policy, stored_snapshot, with_position},
        },
        lineage::detection::is_retention_suspended,
    },
    testing::attachment,
};
use proptest::prelude::*;

use crate::{
    backups::{
        plan::{self, Next, Observation},
        retention,
    },
    diagnosis::checks::backups,
    testing::{at, instance},
};

fn requested(second: i64) -> Snapshot {
    manual_snapshot("moment", second).with_archive_moment(Moment {
        timeline: "1".to_owned(),
        time: at(second),
        index: 1,
        revision: None,
    })
}

fn tested(snapshot: Snapshot, second: i64, passed: bool) -> Snapshot {
    let report = RestoreTestReport { at: at(second), passed, message: String::new(), millis: 1 };
    Snapshot { restore_test: Some(report), ..snapshot }
}

fn built(second: i64, revision: i64) -> Snapshot {
    let mut snapshot = requested(second);
    snapshot.begin_attempt(at(second));
    snapshot.succeed(contents(), at(9000));
    tested(with_position(snapshot, 1, revision), 9001, true)
}

proptest! {
    #[test]
    fn rebuilt_snapshot_changes_neither_retention_nor_health(
        results in prop::collection::vec(prop::option::of(any::<bool>()), 0..6),
        second in 0..9000_i64,
        revision in 1..70_i64,
    ) {
        let mut attached = instance(1);
        attached.spec.hosting = Hosting::External(Box::new(Attachment { cluster_id: 1, ..attachment(&[]) }));
        let policies = [policy("p", 600, 2)];
        let scheduled = (1..).zip(results).map(|(run, result): (i64, _)| {
            let snapshot = with_position(stored_snapshot("p", run * 600), 1, run * 10);
            result.map_or(snapshot.clone(), |passed| tested(snapshot, run * 600 + 5, passed))
        });
        let judged = |all: &[Snapshot]| {
            let surplus = retention::surplus(&policies, all).into_iter().cloned().collect::<Vec<_>>();
            let conditions = backups::findings(&attached, &policies, all, at(9002));
            (surplus, conditions, is_retention_suspended(&attached, &Status::default(), all))
        };
        let before: Vec<Snapshot> = scheduled.collect();
        let after = [before.clone(), vec![built(second, revision)]].concat();
        prop_assert_eq!(judged(&before), judged(&after));
    }
}

#[test]
fn moment_is_built_and_retried_during_a_hibernation() {
    let next = |snapshot: &Snapshot, now| {
        let observation = Observation {
            instance: &snapshot.instance,
            born: at(0),
            ready: true,
            hibernating: true,
            holds_retention: false,
            unconfirmed: &[],
            has_kept_archive: false,
            running_time: cetcd_core::base::running_time::RunningTime::default(),
            final_retention: jiff::SignedDuration::from_hours(1),
            policies: &[],
            snapshots: std::slice::from_ref(snapshot),
            before_change: "",
        };
        plan::next_step(&observation, at(now))
    };
    let mut snapshot = requested(10);
    assert_eq!(next(&snapshot, 10), Next::Take { name: "moment".to_owned() });
    snapshot.begin_attempt(at(10));
    snapshot.fail("the storage is away", at(11));
    assert_eq!(next(&snapshot, 12), Next::Wait { until: Some(at(16)) });
}
