//! DescribeEtcdHealth.

use cetcd_api::{
    Code,
    actions::{
        DescribeEtcdHealth, DescribeEtcdHealthRequest, DescribeEtcdHealthSummary, DescribeEtcdHealthSummaryRequest,
    },
};
use cetcd_core::{
    desired::{
        instance::Hosting,
        network::{EndpointKind, OnKubernetes},
    },
    report::condition::{self, ConditionKind},
};
use cetcd_store::{Txn, records};

use super::{Bench, at, elsewhere, refusal, running, stranger};

fn about(id: &cetcd_core::InstanceId) -> DescribeEtcdHealthRequest {
    DescribeEtcdHealthRequest { instance_id: id.to_string() }
}

#[tokio::test]
async fn nothing_is_healthy_before_it_was_observed() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    let answer = bench.ask::<DescribeEtcdHealth>(about(&id)).await.unwrap();
    assert_eq!((answer.healthy, answer.conditions), (false, Some(Vec::new())));
}

#[tokio::test]
async fn what_does_not_hold_comes_with_its_reason_and_with_what_to_do() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    let mut status = running(3);
    status.conditions.clear();
    condition::set(&mut status.conditions, ConditionKind::Quorum, true, "2 of 3 voters serve".to_owned(), at(5));
    condition::set(
        &mut status.conditions,
        ConditionKind::MembersHealthy,
        false,
        "member 2 has ended".to_owned(),
        at(7),
    );
    bench.set_status(&id, &status).await;
    let answer = bench.ask::<DescribeEtcdHealth>(about(&id)).await.unwrap();
    assert!(!answer.healthy);
    let conditions = answer.conditions.unwrap();
    let [members, quorum, ..] = &conditions[..] else { panic!("{conditions:?}") };
    assert_eq!((members.kind.as_str(), members.holds), ("MembersHealthy", false));
    assert_eq!((members.reason.as_str(), members.since.as_str()), ("member 2 has ended", "2023-11-14T22:13:27Z"));
    assert_ne!(members.advice, "");
    assert_eq!((quorum.kind.as_str(), quorum.holds, quorum.advice.as_str()), ("Quorum", true, ""));
}

#[tokio::test]
async fn the_worst_of_each_instance_is_reported_in_the_request_s_language() {
    let bench = Bench::new().await;
    let (well, unwell) = (bench.made().await, bench.made().await);
    let mut status = running(3);
    bench.set_status(&well, &status).await;
    for kind in [ConditionKind::MembersHealthy, ConditionKind::Quorum, ConditionKind::Fragmentation] {
        condition::set(&mut status.conditions, kind, false, "why".to_owned(), at(5));
    }
    bench.set_status(&unwell, &status).await;
    let reported =
        bench.ask::<DescribeEtcdHealthSummary>(DescribeEtcdHealthSummaryRequest { instance_ids: None }).await;
    let reported = reported.unwrap().instances.unwrap();
    let of = |id: &cetcd_core::InstanceId| {
        let found = reported.iter().find(|summary| summary.instance_id == id.as_str()).unwrap();
        (found.healthy, found.severity.as_str(), found.trouble.as_str())
    };
    assert_eq!(of(&well), (true, "", ""));
    assert_eq!(of(&unwell), (false, "critical", "the cluster has lost quorum"));
}

#[tokio::test]
async fn the_health_of_another_accounts_instance_is_not_reported() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    for other in [stranger(), elsewhere()] {
        refusal(bench.ask_as::<DescribeEtcdHealth>(&other, about(&id)).await, Code::ResourceNotFound);
    }
}

#[tokio::test]
async fn members_that_share_a_host_or_node_are_reported() {
    let bench = Bench::new().await;
    let id = bench.made().await;
    let shared = async |nodes: &[Option<&str>]| {
        let mut status = running(nodes.len().try_into().unwrap());
        status.members.iter_mut().zip(nodes).for_each(|(member, node)| member.node = node.map(str::to_owned));
        bench.set_status(&id, &status).await;
        let hosts = bench.ask::<DescribeEtcdHealth>(about(&id)).await.unwrap().shared_hosts.unwrap();
        hosts.into_iter().map(|host| (host.node, host.members.unwrap().len(), host.loses_quorum)).collect::<Vec<_>>()
    };
    assert_eq!(shared(&[None]).await, []);
    assert_eq!(shared(&[None; 3]).await, [(None, 3, true)]);

    let mut instance = bench.instance(&id).await;
    let on = OnKubernetes { namespace: "etcd".to_owned(), endpoint: EndpointKind::default() };
    instance.spec.hosting = Hosting::Kubernetes(on);
    bench.write(Txn::new().then(records::put_instance(&instance))).await;
    let [a, b, c] = ["a", "b", "c"].map(Some);
    assert_eq!(shared(&[a, b, c]).await, []);
    assert_eq!(shared(&[a, None, None]).await, []);
    assert_eq!(shared(&[a, b, a]).await, [(Some("a".to_owned()), 2, true)]);
    assert_eq!(shared(&[a, a, b, c, None]).await, [(Some("a".to_owned()), 2, false)]);
}
