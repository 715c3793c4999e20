//! Tests for a resource's backup status and restore requests.

#![allow(clippy::unwrap_used)]

use cetcd_api::structures::EtcdRecoveryOmission;
use cetcd_core::{
    InstanceId,
    desired::{
        instance::Restore,
        owner::{OwnRestore, Owner, Restores},
    },
    report::condition::Condition,
};
use cetcd_rules::diagnosis::next_step::NextStep;
use jiff::Timestamp;
use serde_json::json;

use super::*;
use crate::resource::{Progress, advice, requests};

const SOURCE: &str = "etcd-aaaa1111";

fn restorable(state: &str, source: &str, is_blocked: bool) -> Recovery {
    let newest = EtcdRecoveryPoint {
        source: source.to_owned(),
        snapshot_name: "monday".to_owned(),
        timeline: "1-a".to_owned(),
        index: 30,
        revision: 21,
        time: "2026-01-02T09:30:00Z".to_owned(),
    };
    let gap = EtcdRecoveryOmission {
        kind: "gap".to_owned(),
        message: "a segment is missing".to_owned(),
        message_spans: None,
        blocking: true,
    };
    let omissions = Vec::from_iter(is_blocked.then_some(gap));
    Recovery { state: state.to_owned(), newest: Some(newest), omissions, ..Default::default() }
}

fn instance(restores: Restores, restored_from: Option<&str>) -> Instance {
    let mut instance = requests::tests::instance();
    instance.spec.meta.owner = Some(Owner { restores, ..Owner::default() });
    instance.spec.requests.restore = restored_from.map(|source| Restore {
        id: "r".to_owned(),
        source: InstanceId::parse(source).unwrap(),
        snapshot: "monday".to_owned(),
        object: None,
        restores_users: false,
        skip_backup: false,
        moment: None,
        recovery: None,
    });
    instance
}

#[test]
fn latest_is_the_newest_data_in_every_state() {
    let expected = json!({ "InstanceId": SOURCE, "Latest": true });
    let without_backups = Recovery { newest: None, ..restorable(STATE_SERVING, SOURCE_ARCHIVE, true) };
    assert_eq!(json!(newest_data_request(SOURCE, &without_backups, false).unwrap()), expected);
    for (state, source) in [(STATE_LOST, SOURCE_ARCHIVE), ("deleted", "snapshot")] {
        assert_eq!(json!(newest_data_request(SOURCE, &restorable(state, source, false), false).unwrap()), expected);
        let refusal = newest_data_request(SOURCE, &restorable(state, source, true), false).unwrap_err().to_string();
        assert!(refusal.contains("a segment is missing") && refusal.contains("`acceptLoss: true`"), "{refusal}");
        let accepted = newest_data_request(SOURCE, &restorable(state, source, true), true).unwrap();
        assert_eq!(accepted.accept_loss, accepted.latest);
    }
}

#[test]
fn a_token_ends_with_a_restore_an_outage_or_its_cluster() {
    let serving = Status { cluster_id: Some(7), ..Status::default() };
    let outage = |second| Status {
        conditions: vec![Condition::new(ConditionKind::Quorum, false, "", Timestamp::from_second(second).unwrap())],
        ..serving.clone()
    };
    let (new, restored) =
        (instance(Restores::default(), None), instance(Restores { count: 1, ..Default::default() }, None));
    let tokens = [
        restore_token(&new, &serving),
        restore_token(&restored, &serving),
        restore_token(&new, &outage(100)),
        restore_token(&new, &outage(200)),
        restore_token(&new, &Status { cluster_id: Some(8), ..Status::default() }),
    ];
    // Users keep tokens in Git, so these values must never change.
    let stored = ["1-00000007", "2-00000007", "1-00000063", "1-000000cf", "1-00000008"];
    assert_eq!(tokens, stored.map(|rest| format!("etcd-abcd1234-{rest}")));
}

#[test]
fn only_a_finished_restore_is_reported_as_restored() {
    let fresh = instance(Restores::default(), None);
    let token = restore_token(&fresh, &Status::default());
    let restores = Restores { count: 1, own: Some(OwnRestore { number: 1, id: "r".to_owned() }), origin: None };
    let (accepted, cancelled) = (instance(restores.clone(), Some(fresh.id.as_str())), instance(restores, None));
    let by_api = instance(Restores { count: 1, ..Default::default() }, Some(fresh.id.as_str()));
    let record = serde_json::from_value(json!({ "id": "r", "at": Timestamp::UNIX_EPOCH })).unwrap();
    let done = Status { restored: record, ..Status::default() };
    let failed = Status { restore: RestoreState::Refused("r".to_owned()), ..Status::default() };
    for (instance, status, reason) in [
        (&accepted, &Status::default(), REASON_RESTORING),
        (&accepted, &done, REASON_RESTORED),
        (&accepted, &failed, "RestoreFailed"),
        (&cancelled, &Status::default(), "RestoreSuperseded"),
        (&by_api, &done, "RestoreIgnored"),
    ] {
        assert_ne!(restore_token(instance, status), token);
        assert_eq!(inactive_token_note(instance, status, &token, false).reason, reason);
    }
}

#[test]
fn unreadable_backups_are_no_reason_to_start_empty() {
    let status = Status { cluster_id: Some(7), ..Status::default() };
    let progress = Progress { status: status.into(), next_step: Some(NextStep::Delete), ..Progress::default() };
    let advice = |is_blocked| {
        let nothing = Recovery { newest: None, ..restorable(STATE_LOST, SOURCE_ARCHIVE, is_blocked) };
        advice::for_instance(&instance(Restores::default(), None), &progress, &nothing, Timestamp::UNIX_EPOCH).unwrap()
    };
    assert!(advice(false).contains("start empty") && !advice(true).contains("start empty"));
}

#[test]
fn the_last_predecessor_is_named_unless_it_was_restored() {
    let mut older = restorable("deleted", SOURCE_ARCHIVE, false);
    older.newest.as_mut().unwrap().time = "2026-01-01T00:00:00Z".to_owned();
    let both =
        vec![(SOURCE.to_owned(), restorable("deleted", SOURCE_ARCHIVE, false)), ("etcd-bbbb2222".to_owned(), older)];
    let own = requests::tests::instance().id;
    let in_place = |origin: Option<&str>| {
        instance(Restores { count: 1, own: None, origin: origin.and_then(InstanceId::parse) }, Some(own.as_str()))
    };
    for (instance, reason) in [
        (instance(Restores::default(), None), "StartedEmpty"),
        (in_place(None), "StartedEmpty"),
        (instance(Restores::default(), Some("etcd-bbbb2222")), "StartedFromOtherData"),
        (instance(Restores::default(), Some(SOURCE)), "PredecessorRestored"),
        (in_place(Some(SOURCE)), "PredecessorRestored"),
    ] {
        let note = predecessor_note(&instance, both.clone()).unwrap();
        assert_eq!(note.reason, reason);
        assert!(note.message.contains(SOURCE), "{}", note.message);
    }
    assert!(predecessor_note(&in_place(None), vec![(SOURCE.to_owned(), Recovery::default())]).is_none());
}
