//! Tests of how branches fork, are ordered, and are read from earlier releases.

#![allow(clippy::unwrap_used)]

use super::{derived, *};
use crate::{
    recorded::recovery::{Recovered, Survivor},
    report::reason::{Fact, Reason},
    testing::at,
};

fn image() -> Status {
    Status { cluster_id: Some(0xab), ..Status::default() }
}

fn fall(status: &mut Status) {
    status.record_history_condition(Fact::RevisionFell { from: 9, to: 1 }.into(), at(1));
}

fn dismiss(status: &mut Status) {
    status.record_history_condition(Reason::default(), at(2));
}

fn forked(before: &Status, incarnation: u64, random: &str, change: fn(&mut Status)) -> Status {
    let mut next = before.clone();
    change(&mut next);
    ForkReason::between(before, &next).unwrap().record(before, &mut next, random, incarnation, &[]);
    assert_eq!(ForkReason::between(&next, &next), None);
    next
}

#[test]
fn two_boots_of_one_image_get_distinct_ordered_branches() {
    let first = forked(&image(), 1, "first", fall).branch().unwrap();
    let second = forked(&image(), 2, "second", fall).branch().unwrap();
    assert!(first.id != second.id && first.number < second.number);
    assert!(!second.follows(first.loss.as_ref().unwrap()));
    assert!(image().is_on_branch(Some(second.before_loss())));
}

#[test]
fn loss_outlasts_a_recovery_but_not_an_acceptance() {
    let fallen = forked(&image(), 0, "fall", fall);
    let recovered = forked(&fallen, 0, "recovery", |status| {
        status.recovered = Some(Recovered::new(Survivor::default(), at(5)));
    });
    assert_eq!(recovered.branch().unwrap().loss, fallen.branch().unwrap().loss);

    let accepted = forked(&recovered, 0, "acceptance", |status| {
        status.history.accepted += 1;
        dismiss(status);
    });
    assert_eq!(accepted.branch().map(|branch| (branch.id, branch.loss)), Some(("ab-acceptance".to_owned(), None)));
}

#[test]
fn dismissed_loss_returns_to_the_earlier_branch() {
    let fallen = forked(&image(), 0, "fall", fall);
    let resumed = forked(&fallen, 0, "unused", dismiss).branch().unwrap();
    assert!(image().is_on_branch(Some(&resumed)) && resumed.number > fallen.branch().unwrap().number);
}

#[test]
fn labels_of_earlier_releases_are_converted() {
    let read: Branch = serde_json::from_str(r#"{"number": 2, "id": "ab-0-0-1"}"#).unwrap();
    assert_eq!(read.cluster_id, 0xab);
    assert!(image().is_on_branch(Some(read.before_loss())));
    assert_eq!(serde_json::from_value::<Branch>(serde_json::to_value(&read).unwrap()).unwrap(), read);
}

#[test]
fn raised_branch_is_never_before_a_known_one() {
    let branch = derived::branch_from_derived_id;
    for (known, expected) in [
        (vec![], 1),
        (vec![branch(1, "a"), branch(2, "live")], 2),
        (vec![branch(1, "live"), branch(2, "a")], 3),
        (vec![branch(2, "a"), branch(2, "live")], 3),
    ] {
        assert_eq!(branch(1, "live").numbered_after(&known).number, expected, "{known:?}");
    }
}
