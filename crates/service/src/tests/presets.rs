//! Checks the promises of the read-only and operator presets against every action and parameter.
//!
//! The checks look only at responses and stored state. They do not use the declared effects, so they also find an effect
//! that nobody declared.

use std::collections::BTreeSet;

use cetcd_api::{ActionInfo, Class, FieldInfo, Target, WireType};
use cetcd_core::{
    desired::{instance::Auth, policy::Policy},
    recorded::backup::Origin,
};
use cetcd_rules::backups::retention;
use serde_json::{Value, json};

use super::{
    authorize::with,
    effects::{FULL, OPERATOR, PASSWORD, READER, World, leaves, preset},
    *,
};

/// The state that the presets must not weaken.
struct Protected {
    auth: Auth,
    /// The backups that retention keeps after the policies have run for another hour.
    backups: BTreeSet<String>,
    /// Ways in which data can leak or be deleted later.
    risks: Vec<&'static str>,
}

async fn protected(world: &World) -> Protected {
    let view = &world.bench.service.view;
    let spec = world.bench.instance(&world.id).await.spec;
    let present: Vec<Snapshot> = view.snapshots_of(&world.id).iter().map(|one| Snapshot::clone(one)).collect();
    let policies: Vec<Policy> = view.policies_of(&world.id).iter().map(|one| Policy::clone(one)).collect();
    let (mut all, sample) = (present.clone(), present.iter().find(|one| one.is_stored()).unwrap());
    for policy in &policies {
        all.extend((1..=3600 / policy.interval()).map(|run| Snapshot {
            name: format!("{}+{run}", policy.name),
            origin: Origin::Policy { policy: policy.name.clone() },
            started_at: Some(at(run * policy.interval())),
            ..sample.clone()
        }));
    }
    let surplus = retention::surplus(&policies, &all);
    let kept = present.iter().filter(|one| one.is_stored() && surplus.iter().all(|gone| gone.name != one.name));
    let risks = [
        ("deletes the instance", spec.requests.is_being_deleted()),
        ("deletes the backups with the instance", spec.meta.delete_backups),
        ("lets the instance expire", spec.meta.charge.renew_flag.is_some_and(|flag| flag != "NOTIFY_AND_AUTO_RENEW")),
        ("shares a backup", present.iter().any(|one| !one.shared_with.is_empty())),
        ("restores a backup", !view.instances_where(|one| one.spec.requests.restore.is_some()).is_empty()),
        ("chooses a Grafana password", view.prometheus_instances().len() > 1),
        ("changes etcd's users or roles", !world.bench.clusters.changed.lock().unwrap().is_empty()),
    ];
    Protected {
        auth: spec.cluster.auth,
        backups: kept.map(|one| one.name.clone()).collect(),
        risks: risks.into_iter().filter_map(|(risk, is_present)| is_present.then_some(risk)).collect(),
    }
}

/// A world with authentication on. For a cancellation, a change of the password is still under way.
async fn world_for(info: &ActionInfo) -> World {
    let world = World::new().await;
    world.prepare("ModifyEtcdAttribute", &json!({ "EnableAuth": true })).await;
    world.finish_task().await;
    if info.name == "CancelEtcdTask" {
        world.prepare("ModifyEtcdAttribute", &json!({ "Password": "replaces a leaked one" })).await;
    }
    world
}

/// The sample value of a parameter, and its extremes.
fn values(world: &World, field: &FieldInfo) -> Vec<Value> {
    let mut values = vec![world.sample(field)];
    match field.wire {
        WireType::Bool => values = vec![json!(true), json!(false)],
        WireType::String => values.extend(field.values.iter().chain(&["", "gone"]).map(|value| json!(value))),
        _ => {
            values.extend(field.min.into_iter().chain(field.max).map(|limit| json!(limit)));
            values.extend(field.one_of.iter().map(|number| json!(number)));
        }
    }
    values
}

/// Calls the action with each value of each parameter, and describes every call that did harm.
async fn harm(preset: &str, info: &'static ActionInfo) -> Vec<String> {
    let caller = with(info, &[("preset", preset)]);
    let mut world = world_for(info).await;
    let (mut untouched, before) = (world.bench.everything().await, protected(&world).await);
    let mut requests = vec![json!({})];
    for (path, field) in leaves(info.request) {
        let nest = |value| path.rsplit('.').fold(value, |value, name| json!({ name: value }));
        requests.extend(values(&world, field).into_iter().map(nest));
    }
    let mut found = Vec::new();
    for request in requests {
        let mut problems = Vec::new();
        if let Ok(response) = world.send(&caller, info, &request).await {
            // The ticket opens a stream that only names the instances that changed. An import's ticket only creates
            // an instance from the caller's own file.
            let has_secret = !["OpenEtcdEventStream", "ImportEtcdSnapshot"].contains(&info.name)
                && cetcd_api::redacted(info.response, &response).to_string().contains("[redacted]");
            if has_secret || response.to_string().contains(PASSWORD) {
                problems.push("returns a secret");
            }
            if matches!(info.class, Class::Secret | Class::Destroy) {
                problems.push("is a secret or destructive action");
            }
        }
        let after = protected(&world).await;
        problems.extend(after.risks);
        if after.auth != before.auth {
            problems.push("changes authentication");
        }
        if !after.backups.is_superset(&before.backups) {
            problems.push("deletes a backup");
        }
        found.extend(problems.into_iter().map(|problem| format!("{} {request} {problem}", info.name)));
        if world.bench.everything().await != untouched {
            world = world_for(info).await;
            untouched = world.bench.everything().await;
        }
    }
    found
}

#[tokio::test]
async fn reader_and_operator_get_no_secrets_and_destroy_no_backups() {
    let mut found = Vec::new();
    for document in [READER, OPERATOR].map(preset) {
        // Actions about the caller return only the caller's own permissions.
        for info in cetcd_api::actions().iter().filter(|info| info.target != Target::Caller) {
            found.extend(harm(&document, info).await);
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

/// Shows that the test above can fail.
#[tokio::test]
async fn same_requests_do_harm_with_full_access() {
    let (full, mut harmful) = (preset(FULL), Vec::new());
    for info in cetcd_api::actions().iter().filter(|info| info.class == Class::Write) {
        if !harm(&full, info).await.is_empty() {
            harmful.push(info.name);
        }
    }
    assert_eq!(
        harmful,
        [
            "CancelEtcdTask",
            "CreateEtcdInstance",
            "CreateEtcdSnapshotPolicy",
            "ModifyEtcdAttribute",
            "ModifyEtcdConfiguration",
            "ModifyEtcdSnapshotPolicy",
            "ModifyEtcdSnapshotRetention",
        ]
    );
}
