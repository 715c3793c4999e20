//! RecoverEtcdInstance.

use cetcd_api::{
    Code,
    actions::{RecoverEtcdInstance, RecoverEtcdInstanceRequest, ResizeEtcdInstance, ResizeEtcdInstanceRequest},
};
use cetcd_core::{
    desired::task::{TaskKind, TaskState},
    recorded::recovery::{QuorumLoss, QuorumState, Survivor},
    report::reason::LostVoter,
};

use super::*;

fn recover(id: &InstanceId, dry_run: bool) -> RecoverEtcdInstanceRequest {
    RecoverEtcdInstanceRequest { instance_id: id.to_string(), dry_run: Some(dry_run), ..Default::default() }
}

fn survivor(ordinal: u32, index: u64) -> Survivor {
    Survivor { ordinal, index, revision: 5, complete_until: Some(at(3)), ..Survivor::default() }
}

/// An instance that lost its quorum, with these survivors.
async fn without_quorum(survivors: Vec<Survivor>) -> (Bench, InstanceId) {
    let bench = Bench::new().await;
    let id = bench.made().await;
    let mut task = Task::clone(&bench.task(&id));
    task.advance(task.steps.len(), at(1));
    bench.write(Txn::new().then(records::put_task(&task))).await;
    let lost = vec![LostVoter::Member(2)];
    let quorum = QuorumState::Lost(QuorumLoss {
        since: at(5),
        listed: true,
        voters: 3,
        lost,
        unresponsive: Vec::new(),
        survivors,
        misplaced: Vec::new(),
        strangers: 0,
        joined_at: None,
    });
    bench.set_status(&id, &Status { quorum, ..running(3) }).await;
    (bench, id)
}

#[tokio::test]
async fn a_dry_run_reports_who_is_left_and_changes_nothing() {
    let (bench, id) = without_quorum(vec![survivor(0, 7), survivor(1, 9)]).await;
    let before = bench.everything().await;
    let answer = bench.ask::<RecoverEtcdInstance>(recover(&id, true)).await.unwrap();
    assert!(answer.recoverable && answer.reason.contains("Member 2 cannot come back"), "{answer:?}");
    let left: Vec<_> = answer.survivors.unwrap().into_iter().map(|s| (s.member, s.log_index, s.chosen)).collect();
    assert_eq!(left, [(id.member_name(0), 7, false), (id.member_name(1), 9, true)]);
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn a_recovery_is_a_new_generation_and_a_task_and_ends_the_one_that_cannot_go_on() {
    let (bench, id) = without_quorum(vec![survivor(0, 7)]).await;
    let resize = || ResizeEtcdInstanceRequest { instance_id: id.to_string(), size: 5 };
    assert!(refusal(bench.ask::<ResizeEtcdInstance>(resize()).await, Code::OperationDenied).contains("lost quorum"));

    // The quorum is lost during the resize.
    let lost = bench.service.view.status(&id).unwrap();
    bench.set_status(&id, &running(3)).await;
    bench.ask::<ResizeEtcdInstance>(resize()).await.unwrap();
    bench.set_status(&id, &lost).await;

    bench.ask::<RecoverEtcdInstance>(recover(&id, false)).await.unwrap();
    let instance = bench.instance(&id).await;
    assert_eq!((instance.generation, instance.spec.requests.recovery_asked, instance.spec.cluster.size), (3, 3, 5));
    let tasks = bench.service.view.tasks_of_instance(&id);
    let state = |kind| tasks.iter().find(|task| task.kind == kind).unwrap().state;
    assert_eq!(state(TaskKind::ResizeInstance), TaskState::Failed);
    assert_eq!(state(TaskKind::RecoverInstance), TaskState::Process);
    // A repeated request refers to the same recovery.
    let before = bench.everything().await;
    bench.ask::<RecoverEtcdInstance>(recover(&id, false)).await.unwrap();
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn what_serves_or_has_no_survivor_is_not_recovered() {
    let (bench, id) = without_quorum(Vec::new()).await;
    let text = refusal(bench.ask::<RecoverEtcdInstance>(recover(&id, false)).await, Code::OperationDenied);
    assert!(text.contains("No member has any data left"), "{text}");
    bench.set_status(&id, &running(3)).await;
    let text = refusal(bench.ask::<RecoverEtcdInstance>(recover(&id, false)).await, Code::OperationDenied);
    assert!(text.contains("nothing to recover"), "{text}");
}

#[tokio::test]
async fn between_two_leaders_nothing_is_recovered() {
    let led = Survivor { led: true, ..survivor(0, 7) };
    let (bench, id) = without_quorum(vec![led]).await;
    refusal(bench.ask::<RecoverEtcdInstance>(recover(&id, false)).await, Code::OperationDenied);
}

#[tokio::test]
async fn another_accounts_instance_is_not_recovered() {
    let (bench, id) = without_quorum(vec![survivor(0, 7)]).await;
    for (other, dry_run) in [(stranger(), true), (elsewhere(), false)] {
        refusal(bench.ask_as::<RecoverEtcdInstance>(&other, recover(&id, dry_run)).await, Code::ResourceNotFound);
    }
}

#[tokio::test]
async fn members_that_reject_the_login_are_not_recovered() {
    use cetcd_core::report::{condition, reason::Fact};
    let (bench, id) = without_quorum(vec![survivor(0, 7)]).await;
    let mut status = Status::clone(&bench.service.view.status(&id).unwrap());
    condition::set(&mut status.conditions, ConditionKind::Reconciled, false, Fact::AwaitsRootPassword, at(5));
    bench.set_status(&id, &status).await;
    let text = refusal(bench.ask::<RecoverEtcdInstance>(recover(&id, false)).await, Code::OperationDenied);
    assert!(text.contains("cetcd auth password"), "{text}");
}

#[tokio::test]
async fn fault_of_the_host_needs_accept_loss() {
    use cetcd_core::recorded::host_fault::HostFault;
    let (bench, id) = without_quorum(vec![survivor(0, 7)]).await;
    let mut status = Status::clone(&bench.service.view.status(&id).unwrap());
    status.members[0].host_fault = HostFault::from_error("bind: address already in use").map(Box::new);
    bench.set_status(&id, &status).await;

    let plan = bench.ask::<RecoverEtcdInstance>(recover(&id, true)).await.unwrap();
    assert!(!plan.recoverable && plan.needs_accept_loss == Some(true), "{plan:?}");
    let text = refusal(bench.ask::<RecoverEtcdInstance>(recover(&id, false)).await, Code::OperationDenied);
    assert!(text.contains("address already in use") && text.contains("--accept-loss"), "{text}");

    let accepting = RecoverEtcdInstanceRequest { accept_loss: Some(true), ..recover(&id, false) };
    bench.ask::<RecoverEtcdInstance>(accepting).await.unwrap();
    assert_ne!(bench.instance(&id).await.spec.requests.recovery_asked, 0);
}
