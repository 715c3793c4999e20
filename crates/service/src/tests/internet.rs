//! Tests who may open a public address, for which networks, and the refusals.

use cetcd_api::actions::{
    CreateEtcdInstance, CreateEtcdInstanceRequest, DescribeEtcdInternet, DescribeEtcdInternetRequest,
    DescribeEtcdInternetResponse, DisableEtcdAuth, DisableEtcdAuthRequest, DisableEtcdInternet,
    DisableEtcdInternetRequest, EnableEtcdInternet, EnableEtcdInternetRequest,
};
use cetcd_core::{
    desired::{
        instance::Auth,
        task::{TaskKind, TaskState},
    },
    recorded::internet::PublicAddress,
    report::condition::{Condition, ConditionKind},
};

use super::*;

/// A service with this many public ports, and a created instance.
async fn made(public_ports: usize) -> (Bench, InstanceId) {
    let bench = Bench::with_limits(Limits { public_ports, ..Limits::default() }).await;
    let id = settled(&bench).await;
    (bench, id)
}

async fn settled(bench: &Bench) -> InstanceId {
    let id = bench.made().await;
    end(bench, &id).await;
    bench.set_status(&id, &running(3)).await;
    id
}

/// Finishes the open task.
async fn end(bench: &Bench, id: &InstanceId) {
    if let Some(task) = bench.service.open_change_task(id) {
        let mut task = Task::clone(&task);
        task.advance(task.steps.len(), at(1));
        bench.write(Txn::new().then(records::put_task(&task))).await;
    }
}

impl Bench {
    async fn enable(&self, id: &InstanceId, networks: &[&str]) -> Result<(), Error> {
        let allowed_networks = networks.iter().map(|network| (*network).to_owned()).collect();
        let request = EnableEtcdInternetRequest { instance_id: id.to_string(), allowed_networks };
        self.ask::<EnableEtcdInternet>(request).await.map(drop)
    }

    async fn disable(&self, id: &InstanceId) -> Result<(), Error> {
        self.ask::<DisableEtcdInternet>(DisableEtcdInternetRequest { instance_id: id.to_string() }).await.map(drop)
    }

    async fn internet(&self, id: &InstanceId) -> DescribeEtcdInternetResponse {
        let request = DescribeEtcdInternetRequest { instance_id: id.to_string() };
        self.ask::<DescribeEtcdInternet>(request).await.unwrap()
    }

    async fn listed_endpoint(&self) -> Option<String> {
        use cetcd_api::actions::{DescribeEtcdHealthSummary, DescribeEtcdHealthSummaryRequest};
        let answer = self.ask::<DescribeEtcdHealthSummary>(DescribeEtcdHealthSummaryRequest::default()).await.unwrap();
        answer.instances.unwrap().remove(0).public_endpoint
    }

    async fn change(&self, id: &InstanceId, change: impl FnOnce(&mut Instance)) {
        let mut instance = self.instance(id).await;
        change(&mut instance);
        self.write(Txn::new().then(records::put_instance(&instance))).await;
    }

    fn networks(&self, id: &InstanceId) -> Vec<String> {
        let instance = self.service.view.instance(id).unwrap().value;
        let wanted = instance.spec.cluster.internet.as_ref();
        wanted.map_or_else(Vec::new, |wanted| wanted.allowed.iter().map(ToString::to_string).collect())
    }
}

#[tokio::test]
async fn opening_is_desired_state_with_a_task_and_each_network_counts_once() {
    let (bench, id) = made(1).await;
    bench.enable(&id, &["2001:db8::/32", "10.1.2.3", "10.0.0.0/8", "10.1.2.3/32"]).await.unwrap();
    assert_eq!(bench.networks(&id), ["10.0.0.0/8", "10.1.2.3/32", "2001:db8::/32"]);
    let task = bench.service.open_change_task(&id).unwrap();
    assert_eq!((task.kind, task.generation), (TaskKind::EnableInternet, 2));
    end(&bench, &id).await;
    bench.enable(&id, &["10.0.0.0/8", "10.1.2.3", "2001:db8::/32"]).await.unwrap();
    assert!(bench.service.open_change_task(&id).is_none(), "the same again is no change");
    bench.enable(&id, &["10.0.0.0/8"]).await.unwrap();
    assert_eq!(bench.networks(&id), ["10.0.0.0/8"]);
}

#[tokio::test]
async fn what_is_no_network_is_refused_by_its_place() {
    let (bench, id) = made(1).await;
    for wrong in ["", "10.0.0.0/33", "10.1.2.3/8", "example.com", "10.0.0.0/8 ", "2001:db8::1/32", "*"] {
        let text = refusal(bench.enable(&id, &["10.0.0.0/8", wrong]).await, Code::InvalidParameterValue);
        assert!(text.contains("AllowedNetworks.1"), "{text}");
    }
    assert_eq!(bench.networks(&id), [""; 0]);
}

#[tokio::test]
async fn refusal_names_the_setting_if_public_access_is_off() {
    let (bench, id) = made(0).await;
    let text = refusal(bench.enable(&id, &["10.0.0.0/8"]).await, Code::UnsupportedOperation);
    assert!(text.contains("`internet.enabled`"), "{text}");
    bench.disable(&id).await.unwrap();
    assert!(bench.service.open_change_task(&id).is_none(), "what is closed is closed");
}

#[tokio::test]
async fn what_neither_certificates_nor_a_password_protect_is_not_opened() {
    let guarded = [(true, true, None), (true, false, Some(true)), (false, false, Some(true))];
    let not = [(true, false, None), (false, false, None), (true, false, Some(false)), (false, true, None)];
    for (guarded, (https, client_cert_auth, enabled)) in
        guarded.map(|g| (true, g)).into_iter().chain(not.map(|n| (false, n)))
    {
        let (bench, id) = made(1).await;
        bench
            .change(&id, |instance| {
                instance.spec.cluster.security = Security { https, client_cert_auth };
                instance.spec.cluster.auth = Auth { enabled, password_generation: 1, ..Auth::default() };
            })
            .await;
        let answer = bench.enable(&id, &["10.0.0.0/8"]).await;
        if guarded {
            answer.unwrap();
        } else {
            let text = refusal(answer, Code::OperationDenied);
            assert!(text.contains("`EnableAuth`") && text.contains(id.as_str()), "{text}");
        }
        assert_eq!(!bench.networks(&id).is_empty(), guarded);
    }
}

#[tokio::test]
async fn the_password_that_protects_what_is_open_is_not_turned_off() {
    let (bench, id) = made(1).await;
    bench
        .change(&id, |instance| {
            instance.spec.cluster.security.client_cert_auth = false;
            instance.spec.cluster.auth = Auth { enabled: Some(true), password_generation: 1, ..Auth::default() };
        })
        .await;
    bench.enable(&id, &["10.0.0.0/8"]).await.unwrap();
    end(&bench, &id).await;
    let off = || DisableEtcdAuthRequest { instance_id: id.to_string() };
    let text = refusal(bench.ask::<DisableEtcdAuth>(off()).await, Code::OperationDenied);
    assert!(text.contains("DisableEtcdInternet"), "{text}");
    bench.disable(&id).await.unwrap();
    end(&bench, &id).await;
    bench.ask::<DisableEtcdAuth>(off()).await.unwrap();
}

#[tokio::test]
async fn the_last_port_is_given_once_and_again_when_it_is_free() {
    let (bench, first) = made(1).await;
    let second = settled(&bench).await;
    bench.enable(&first, &["10.0.0.0/8"]).await.unwrap();
    let text = refusal(bench.enable(&second, &["10.0.0.0/8"]).await, Code::ResourceInsufficient);
    assert!(text.contains("`internet.ports`"), "{text}");
    end(&bench, &first).await;
    bench.disable(&first).await.unwrap();
    bench.enable(&second, &["10.0.0.0/8"]).await.unwrap();
}

#[tokio::test]
async fn closing_takes_the_place_of_an_opening_that_fails_and_of_nothing_else() {
    let (bench, id) = made(1).await;
    bench.enable(&id, &["10.0.0.0/8"]).await.unwrap();
    let text = refusal(bench.disable(&id).await, Code::OperationDenied);
    assert!(text.contains("enable_internet"), "{text}");
    let opening = bench.service.open_change_task(&id).unwrap();
    let mut failing = Task::clone(&opening);
    failing.set_step_failure("cannot listen at 192.0.2.1:32000", at(2));
    bench.write(Txn::new().then(records::put_task(&failing))).await;
    bench.disable(&id).await.unwrap();
    let tasks = bench.service.view.tasks_of_instance(&id);
    let ended = tasks.iter().find(|task| task.id == opening.id).unwrap();
    assert_eq!(ended.state, TaskState::Failed);
    assert_eq!(bench.service.open_change_task(&id).unwrap().kind, TaskKind::DisableInternet);
    assert_eq!(bench.networks(&id), [""; 0]);
}

#[tokio::test]
async fn how_to_reach_it_is_distinguished_from_the_request_to_the_end() {
    let (bench, id) = made(1).await;
    let shown = bench.internet(&id).await;
    assert_eq!((shown.enabled, shown.open, shown.endpoint, shown.allowed_networks), (false, false, None, None));
    bench.enable(&id, &["10.0.0.0/8"]).await.unwrap();
    let shown = bench.internet(&id).await;
    assert_eq!((shown.enabled, shown.open, shown.endpoint), (true, false, None));
    let name = Some("etcd.example.com".to_owned());
    let address = PublicAddress { opened: true, ..PublicAddress::new("192.0.2.1:32000".parse().unwrap(), name) };
    let condition =
        |holds, reason: &str| Condition::new(ConditionKind::PublicAddressServing, holds, reason.to_owned(), at(1));
    let status = |condition| Status { public: Some(address.clone()), conditions: vec![condition], ..running(3) };
    bench.set_status(&id, &status(condition(true, ""))).await;
    let shown = bench.internet(&id).await;
    assert_eq!((shown.open, shown.endpoint.as_deref()), (true, Some("https://etcd.example.com:32000")));
    assert_eq!(shown.allowed_networks.unwrap(), ["10.0.0.0/8"]);
    assert_eq!(bench.listed_endpoint().await.as_deref(), Some("https://etcd.example.com:32000"));
    bench.set_status(&id, &status(condition(false, "cannot listen"))).await;
    assert_eq!(bench.listed_endpoint().await, None);
    let shown = bench.internet(&id).await;
    assert_eq!((shown.open, shown.reason.as_str()), (false, "cannot listen"));
}

fn creation_allowing(network: &str) -> CreateEtcdInstanceRequest {
    CreateEtcdInstanceRequest { allowed_networks: Some(vec![network.to_owned()]), ..creation() }
}

#[tokio::test]
async fn creation_with_allowed_networks_takes_a_public_port() {
    let bench = Bench::with_limits(Limits { public_ports: 1, ..Limits::default() }).await;
    refusal(bench.ask::<CreateEtcdInstance>(creation_allowing("10.0.0.1/8")).await, Code::InvalidParameterValue);
    let created = bench.ask::<CreateEtcdInstance>(creation_allowing("10.0.0.0/8")).await.unwrap();
    assert_eq!(bench.networks(&InstanceId::parse(&created.instance_id).unwrap()), ["10.0.0.0/8"]);
    refusal(bench.ask::<CreateEtcdInstance>(creation_allowing("10.0.0.0/8")).await, Code::ResourceInsufficient);
}

#[tokio::test]
async fn creation_with_allowed_networks_needs_client_certificates() {
    let bench = Bench::with_limits(Limits { public_ports: 1, ..Limits::default() }).await;
    let settings = serde_json::json!({ "SecuritySettings": { "Https": true, "ClientCertAuth": false } });
    let advanced_settings = Some(serde_json::from_value(settings).unwrap());
    let request = CreateEtcdInstanceRequest { advanced_settings, ..creation_allowing("10.0.0.0/8") };
    let text = refusal(bench.ask::<CreateEtcdInstance>(request).await, Code::OperationDenied);
    assert!(text.contains("`ClientCertAuth`"), "{text}");
}

#[tokio::test]
async fn concurrent_requests_cannot_exceed_the_port_limit_of_an_account() {
    let limits = Limits { public_ports: 4, public_ports_per_account: Some(1), ..Limits::default() };
    let bench = Bench::with_limits(limits).await;
    let ids = [settled(&bench).await, settled(&bench).await];
    let [one, other] = ids.map(|id| {
        let allowed_networks = vec!["10.0.0.0/8".to_owned()];
        bench.ask::<EnableEtcdInternet>(EnableEtcdInternetRequest { instance_id: id.into(), allowed_networks })
    });
    let (one, other) = tokio::join!(biased; one, other);
    one.unwrap();
    assert!(refusal(other, Code::LimitExceeded).contains("`limits.public_ports_per_account`"));
    refusal(bench.ask::<CreateEtcdInstance>(creation_allowing("10.0.0.0/8")).await, Code::LimitExceeded);
    bench.ask_as::<CreateEtcdInstance>(&stranger(), creation_allowing("10.0.0.0/8")).await.unwrap();
}
