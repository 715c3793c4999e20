//! Settings, and many changes at once.

use cetcd_api::{
    Code,
    actions::{
        DescribeEtcdConfiguration, DescribeEtcdConfigurationRequest, ModifyEtcdAttribute, ModifyEtcdAttributeRequest,
        ModifyEtcdConfiguration, ModifyEtcdConfigurationRequest, ModifyEtcdSettings, ModifyEtcdSettingsRequest,
    },
    structures::InstanceConfig,
};
use futures::future::join_all;

use super::*;

fn settings(id: &InstanceId) -> ModifyEtcdSettingsRequest {
    ModifyEtcdSettingsRequest { instance_id: id.to_string(), ..Default::default() }
}

#[tokio::test]
async fn settings_that_are_named_change_and_the_others_stay() {
    let (bench, id) = settled().await;
    let named = ModifyEtcdSettingsRequest {
        disk_size: Some(50),
        custom_domains: Some("etcd.example.com, *.etcd.example.com".to_owned()),
        max_request_bytes: Some(4 << 20),
        ..settings(&id)
    };
    bench.ask::<ModifyEtcdSettings>(named).await.unwrap();
    let spec = bench.instance(&id).await.spec;
    assert_eq!(spec.cluster.custom_domains, ["etcd.example.com", "*.etcd.example.com"]);
    assert_eq!(
        (spec.cluster.disk_size_gb, spec.cluster.tuning.max_request_bytes, spec.cluster.tuning.max_txn_ops),
        (50, Some(4 << 20), None)
    );
    let request = DescribeEtcdConfigurationRequest { instance_id: id.to_string() };
    let reported = bench.ask::<DescribeEtcdConfiguration>(request).await.unwrap();
    assert!(!reported.applied, "members have yet to be restarted");
    assert_eq!((reported.disk_size, reported.max_request_bytes, reported.election_timeout), (50, 3 << 19, 1000));
}

#[tokio::test]
async fn configuration_offers_valid_versions_and_prefers_an_installed_one() {
    let (mut bench, id) = settled().await;
    let available = [(4, 23), (5, 10), (5, 16), (5, 30), (5, 33), (6, 18)];
    let available = available.map(|(minor, patch)| EtcdVersion::new(3, minor, patch));

    for (installed, proposed) in [(&available[..4], "v3.5.30"), (&available[..3], "v3.5.33")] {
        bench.service.versions =
            Arc::new(FakeVersions { installed: installed.to_vec(), available: available.to_vec() });
        let request = DescribeEtcdConfigurationRequest { instance_id: id.to_string() };
        let reported = bench.ask::<DescribeEtcdConfiguration>(request).await.unwrap();

        assert_eq!(reported.upgrade_versions.unwrap(), ["v3.5.33", "v3.5.30"], "3.6 cannot follow 3.5.16");
        assert_eq!(reported.default_upgrade_version.unwrap(), proposed);
        assert_eq!(reported.downgrade_versions.unwrap(), ["v3.5.10"]);
    }
}

#[tokio::test]
async fn configuration_reports_cpu_and_memory_limits() {
    let (bench, id) = settled().await;
    let limits = async || {
        let request = DescribeEtcdConfigurationRequest { instance_id: id.to_string() };
        let reported = bench.ask::<DescribeEtcdConfiguration>(request).await.unwrap();
        (reported.cpu, reported.mem)
    };
    assert_eq!(limits().await, (None, None));
    let request = ModifyEtcdConfigurationRequest {
        instance_id: id.to_string(),
        instance_config: Some(InstanceConfig { cpu: 2, mem: 4, size: 3 }),
        ..Default::default()
    };
    bench.ask::<ModifyEtcdConfiguration>(request).await.unwrap();
    assert_eq!(limits().await, (None, None), "the members still run without limits");
    let (resources, mut status) = (bench.instance(&id).await.spec.cluster.resources, running(3));
    for member in &mut status.members {
        member.run.resources = resources;
    }
    bench.set_status(&id, &status).await;
    assert_eq!(limits().await, (Some(2), Some(4)));
}

#[tokio::test]
async fn only_repeating_a_held_memory_limit_confirms_it() {
    use cetcd_core::{
        desired::instance::Resources,
        report::{
            condition::{Condition, ConditionKind},
            reason::{Fact, Reason},
        },
    };

    for (is_held, cpu, size, confirmations) in [(true, 2, 3, 1), (false, 2, 3, 0), (true, 1, 3, 0), (true, 2, 5, 0)] {
        let (bench, id) = settled().await;
        let mut instance = bench.instance(&id).await;
        instance.spec.cluster.resources = Some(Resources::from_cores_and_gib(2, 4));
        bench.write(Txn::new().then(records::put_instance(&instance))).await;

        let reason = Reason::from(Fact::MemoryLimitHeld { ordinals: vec![0], limit: 4 << 30 });
        let conditions = vec![Condition::new(ConditionKind::ResourcesLimited, !is_held, reason, at(1))];
        bench.set_status(&id, &Status { conditions, ..running(3) }).await;

        let request = ModifyEtcdConfigurationRequest {
            instance_id: id.to_string(),
            instance_config: Some(InstanceConfig { cpu, mem: 4, size }),
            ..Default::default()
        };
        bench.ask::<ModifyEtcdConfiguration>(request).await.unwrap();
        assert_eq!(bench.instance(&id).await.spec.cluster.limit_confirmations, confirmations, "{is_held} {cpu} {size}");
    }
}

#[tokio::test]
async fn storage_never_shrinks_and_an_election_takes_five_heartbeats() {
    let (bench, id) = settled().await;
    let before = bench.everything().await;
    let smaller = ModifyEtcdSettingsRequest { disk_size: Some(19), ..settings(&id) };
    assert!(refusal(bench.ask::<ModifyEtcdSettings>(smaller).await, Code::OperationDenied).contains("20 GB"));
    let hasty = ModifyEtcdSettingsRequest { heartbeat_interval: Some(500), ..settings(&id) };
    assert!(refusal(bench.ask::<ModifyEtcdSettings>(hasty).await, Code::InvalidParameterParam).contains("2500 ms"));
    bench.ask::<ModifyEtcdSettings>(settings(&id)).await.unwrap();
    assert_eq!(bench.everything().await, before);
}

#[tokio::test]
async fn many_changes_at_once_are_all_made() {
    let (bench, id) = settled().await;
    let rename = |n: usize| ModifyEtcdAttributeRequest {
        instance_id: id.to_string(),
        description: Some(format!("change {n}")),
        ..Default::default()
    };
    let answers = join_all((0..50).map(|n| bench.ask::<ModifyEtcdAttribute>(rename(n)))).await;
    assert!(answers.iter().all(Result::is_ok), "{answers:?}");
}
