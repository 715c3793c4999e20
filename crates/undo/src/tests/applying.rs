//! Tests of applying a plan while the cluster changes, and of reversing it.

use super::*;

#[test]
fn a_plan_of_several_pages_survives_compaction_and_repetition() {
    let etcd = InMemoryCluster::default();
    let rig = UndoHarness::new().unwrap();
    for number in 0..1100 {
        etcd.put(format!("/{number}"), number.to_string(), 0);
    }
    let before = contents(&etcd);
    let deletion = etcd.delete_prefix("/");
    let plan = rig.plan(&etcd, &reverting(&etcd, &[deletion])).unwrap();
    etcd.compact(deletion);

    assert_eq!(plan.summary.preview, deletion);
    assert!(plan.page(None, false).unwrap().has_more);
    assert!(matches!(plan.page(Some(b"/other"), false), Err(Error::UnknownCursor)));
    let revisions = [(); 2].map(|()| {
        assert!(rig.apply(&etcd, &plan).unwrap().is_complete());
        assert_eq!(contents(&etcd), before);
        etcd.revision()
    });
    assert_eq!(revisions[0], revisions[1], "the repetition writes nothing");
}

#[test]
fn keys_that_cannot_be_written_as_previewed_are_reported() {
    let etcd = InMemoryCluster::default();
    let rig = UndoHarness::new().unwrap();
    etcd.grant(1);
    etcd.put("/expiring", "old", 1);
    etcd.put("/large", vec![0; 1600 << 10], 0);
    etcd.put("/quiet", "old", 0);
    etcd.put("/raced", "old", 0);
    let plan = rig.plan(&etcd, &reverting(&etcd, &[etcd.delete_prefix("/")])).unwrap();
    etcd.revoke(1);
    etcd.put("/raced", "theirs", 0);

    let report = rig.apply(&etcd, &plan).unwrap();

    assert!(!report.is_complete());
    assert_eq!(left_out(&report), ["/expiring lease-gone", "/large too-large", "/raced changed"]);
    assert_eq!(contents(&etcd), ["/quiet=old", "/raced=theirs"]);
}

#[test]
fn a_reversal_changes_only_the_undos_own_writes() {
    let etcd = InMemoryCluster::default();
    let rig = UndoHarness::new().unwrap();
    etcd.grant(1);
    etcd.put("/edited", "old", 0);
    let target = etcd.put("/leased", "old", 1);
    let change = reverting(&etcd, &[etcd.delete_prefix("/"), etcd.put("/new", "new", 0)]);

    for request in [change, returning_to(target)] {
        let etcd = etcd.clone();
        let preview = rig.undo(&etcd, &request).unwrap().summary.preview;
        etcd.put("/edited", "theirs", 0);
        etcd.put("/other", "theirs", 0);

        let report = rig.undo(&etcd, &Request { reverse: Some(preview), ..request }).unwrap();

        assert!(report.is_complete());
        assert_eq!(left_out(&report), ["/edited changed"]);
        assert_eq!(contents(&etcd), ["/edited=theirs", "/new=new", "/other=theirs"]);
    }
}
