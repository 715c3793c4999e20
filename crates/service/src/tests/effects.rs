//! Permissions that follow from the effect of a request, not from its action's name.

use std::collections::BTreeSet;

use cetcd_api::{ActionInfo, Effect, FieldInfo, Input, Product, WireType};
use cetcd_core::{
    desired::{
        instance::BackupSettings,
        policy::{Policy, Tiers},
    },
    recorded::backup::Origin,
};
use serde_json::{Value, json};

use super::{
    authorize::{is_refusal, with},
    *,
};
use crate::Dispatch;

pub const PROMETHEUS: &str = "prom-abcd1234";
pub const PASSWORD: &str = "known to the owner";
pub const OPERATOR: &str = "QcloudCetcdOperatorAccess";
pub const READER: &str = "QcloudCetcdReadOnlyAccess";
pub const FULL: &str = "QcloudCetcdFullAccess";

pub fn preset(name: &str) -> String {
    cetcd_identity::presets().into_iter().find(|preset| preset.name == name).unwrap().document
}

fn policy(effect: &str, action: &str, resource: &str) -> String {
    json!({ "version": "2.0", "statement": { "effect": effect, "action": action, "resource": resource } }).to_string()
}

/// A service with one instance that has something to lose: backups, a root password and automatic renewal.
pub struct World {
    pub bench: Bench,
    pub id: InstanceId,
}

impl World {
    /// The instance has the manual snapshot `test`, the policy `test`, and the backups of the deleted policy `gone`.
    pub async fn new() -> Self {
        let catalogue = PrometheusCatalogue { can_run: true, grafana: true, ..Default::default() };
        let mut bench = Bench::with(Limits { public_ports: 2, ..Limits::default() }, catalogue).await;
        bench.service.charging.deletes_expired = true;
        bench.service.history = Some(Arc::new(super::history::FakeHistory::default()));
        bench.service.past = Some(Arc::new(super::history::FakeHistory::default()));
        let id = snapshots::made(&bench).await;
        let world = Self { bench, id };
        world.bench.serving_prometheus(PROMETHEUS).await;
        let manual = snapshots::taken(&world.bench, &world.id, "test").await;
        let backup = |policy: &str, hours: i64| {
            records::put_snapshot(&Snapshot {
                name: format!("{policy}-{hours}"),
                origin: Origin::Policy { policy: policy.to_owned() },
                started_at: Some(at(-hours * 3600)),
                ..manual.clone()
            })
        };
        let settings = BackupSettings { interval_seconds: 3600, max_count: 3, ..BackupSettings::default() };
        let tiers = Tiers { hourly: 1, daily: 2, weekly: 2 };
        let mut txn = Txn::new();
        txn.then.push(records::put_policy(&world.id, &Policy { tiers, ..Policy::new("test".into(), settings, at(0)) }));
        txn.then.extend([1, 2, 3, 30, 200].map(|hours| backup("test", hours)));
        txn.then.extend((1..=25).map(|hours| backup("gone", hours)));
        world.bench.write(txn).await;
        world.prepare("ModifyEtcdAttribute", &json!({ "Password": PASSWORD })).await;
        world.prepare("ModifyEtcdConfiguration", &prepaid("NOTIFY_AND_AUTO_RENEW")).await;
        world.finish_task().await;
        world
    }

    pub async fn finish_task(&self) {
        if let Some(task) = self.bench.service.open_change_task(&self.id) {
            let mut task = Task::clone(&task);
            task.advance(task.steps.len(), at(1));
            self.bench.write(Txn::new().then(records::put_task(&task))).await;
        }
    }

    /// Finishes the open task and sends a request as the root user. The request's own task stays open.
    pub async fn prepare(&self, action: &str, parameters: &Value) {
        self.finish_task().await;
        self.send(&context(), cetcd_api::find(action).unwrap(), parameters).await.unwrap();
    }

    /// Sends `parameters`, with the missing required ones filled in.
    pub async fn send(&self, caller: &Context, info: &'static ActionInfo, parameters: &Value) -> Result<Value, Error> {
        let mut request = parameters.clone();
        // These actions require one of two parameters.
        for (action, name, other, value) in [
            ("RestoreEtcdSnapshot", "SnapshotName", "PointInTime", json!("test")),
            ("StartEtcdMigration", "PeerCredentials", "PlainPeers", json!({})),
            ("DescribeEtcdUndo", "Revision", "Time", json!(1)),
            ("DescribeEtcdUndo", "Key", "Prefix", json!("/a")),
            ("UndoEtcdKeys", "Key", "Prefix", json!("/a")),
        ] {
            if info.name == action && [name, other, "Latest"].iter().all(|one| request[one].is_null()) {
                request[name] = value;
            }
        }
        let body = self.complete(info.request, request).to_string();
        let outcome = self.bench.service.dispatch(caller, info, Input::Json(body.as_bytes()), || Ok(())).await;
        Ok(serde_json::from_slice::<Value>(&outcome.result?).unwrap()["Response"].take())
    }

    async fn send_as(&self, documents: &[&str], action: &str, parameters: &Value) -> Result<Value, Error> {
        let info = cetcd_api::find(action).unwrap();
        let policies: Vec<_> = documents.iter().map(|document| ("test", *document)).collect();
        self.send(&with(info, &policies), info, parameters).await
    }

    fn complete(&self, fields: &[FieldInfo], mut request: Value) -> Value {
        for field in fields {
            if field.required && request[field.name].is_null() {
                request[field.name] = self.sample(field);
            }
            if let (WireType::Struct(nested), true) = (field.wire, request[field.name].is_object()) {
                request[field.name] = self.complete(nested.fields, request[field.name].take());
            }
        }
        request
    }

    /// A value of the parameter that fits this world.
    pub fn sample(&self, field: &FieldInfo) -> Value {
        match (field.name, field.wire, field.example) {
            ("InstanceId", ..) => json!(self.id),
            ("SubnetId", ..) => json!("subnet-abcd1234"),
            ("EtcdVersion", ..) => json!("v3.5.16"),
            ("TaskID", ..) => {
                json!(self.bench.service.open_change_task(&self.id).map_or("none".into(), |task| task.id.clone()))
            }
            (_, WireType::Struct(_), _) => json!({}),
            (_, WireType::String, example) => json!(example),
            (_, _, example) => example.and_then(|example| serde_json::from_str(example).ok()).unwrap_or_default(),
        }
    }
}

fn prepaid(flag: &str) -> Value {
    json!({ "ChargeType": "PREPAID", "PrepaidConfig": { "Period": 12, "RenewFlag": flag } })
}

fn history(retention: &str) -> Value {
    json!({ "AutoCompactionSettings": { "AutoCompactionMode": "periodic", "AutoCompactionRetention": retention } })
}

fn schedule(interval: u64, count: u64) -> Value {
    json!({ "BackupSettings": { "BackupInterval": interval, "MaxBackupCount": count } })
}

fn monitored_by(id: &str) -> Value {
    json!({ "MonitorSettings": { "ExistedPrometheusInstanceId": id } })
}

/// Returns a world and a request in which `parameter` causes `effect`.
async fn scenario(action: &str, effect: &Effect, parameter: &str) -> (World, Value) {
    let mut world = World::new().await;
    // With Grafana, creating a Prometheus has a second effect, which needs an allow.
    world.bench.service.prometheus.grafana = effect != Effect::CREATES_PROMETHEUS;
    let (configure, attributes) = ("ModifyEtcdConfiguration", "ModifyEtcdAttribute");
    let networks = json!({ "AllowedNetworks": ["10.0.0.0/8"] });
    let new_prometheus = json!({ "MonitorSettings": { "PrometheusCreationParam": {} } });
    let earlier = match (action, parameter) {
        ("CancelEtcdTask", _) if effect == Effect::SETS_ROOT_PASSWORD => {
            vec![(attributes, json!({ "Password": "new" }))]
        }
        ("CancelEtcdTask", _) if effect == Effect::LEAVES_AUTH_OFF => vec![(attributes, json!({ "EnableAuth": true }))],
        ("CancelEtcdTask", _) if effect == Effect::OPENS_PUBLIC_ADDRESS => {
            vec![("EnableEtcdInternet", networks.clone()), ("DisableEtcdInternet", json!({}))]
        }
        ("CancelEtcdTask", _) if effect == Effect::EXPOSES_METRICS => {
            vec![(configure, monitored_by(PROMETHEUS)), (configure, monitored_by(""))]
        }
        ("CancelEtcdTask", _) if effect == Effect::SHORTENS_HISTORY => {
            vec![(configure, history("1h")), (configure, history("2h"))]
        }
        ("CancelEtcdTask", _) if effect == Effect::RESIZES => vec![("ResizeEtcdInstance", json!({ "Size": 5 }))],
        ("DeleteEtcdInstance", "InstanceId") => vec![(attributes, json!({ "EnableDeleteCos": true }))],
        (_, "OverrideProtection") => vec![("EnableEtcdInstanceDeletionProtection", json!({}))],
        ("DescribeEtcdPrometheusAccess", _) => vec![(configure, monitored_by(PROMETHEUS))],
        ("DeleteEtcdUser", _) => vec![("IssueEtcdCertificate", json!({ "CommonName": "app" }))],
        ("EnableEtcdArchive", _) => vec![(action, json!({ "RetentionDays": 7 }))],
        (_, "ChargeType") => vec![(configure, json!({ "ChargeType": "POSTPAID_BY_HOUR" }))],
        _ => Vec::new(),
    };
    if action == "ReleaseEtcdInstance" {
        release::make_releasable(&world.bench, &world.id).await;
    }
    if ["StartEtcdMigration", "ModifyEtcdKeyAccess", "ModifyEtcdMaintenance"].contains(&action) {
        states::enter(&world, cetcd_api::State::External).await;
    }
    if action == "DeleteEtcdBackups" {
        world.bench.write(Txn::new().delete(records::instance_key(&world.id))).await;
    }
    if parameter.ends_with("Latest") {
        // The cluster's revision is in no backup.
        *world.bench.clusters.applied.lock().unwrap() = vec![Some(20); 3];
    }
    if parameter == "FinalSnapshotName" {
        // No controller runs, so the request repeats one whose snapshot is finished.
        let mut snapshot = snapshots::taken(&world.bench, &world.id, "final").await;
        snapshot.final_for = Some(world.bench.instance(&world.id).await.generation);
        world.bench.write(Txn::new().then(records::put_snapshot(&snapshot))).await;
    }
    if ["GrantEtcdAccess", "IssueEtcdCertificate", "DeleteEtcdUser"].contains(&action) {
        *world.bench.clusters.auth.lock().unwrap() = Some(true);
        super::certificates::certify(&world.bench, &world.id).await;
    }
    for (action, parameters) in earlier {
        world.prepare(action, &parameters).await;
    }
    let request = match parameter {
        "Days" => json!({ "Days": 1 }),
        "EnableAuth" => json!({ "EnableAuth": true }),
        "RootPassword" if ["GrantEtcdAccess", "IssueEtcdCertificate"].contains(&action) => {
            json!({ "EnableAuth": true, "RootPassword": "mine" })
        }
        "" | "Name" | "TaskID" | "InstanceId" | "PrometheusId" | "AccountIds" => json!({}),
        "Password" => json!({ "Password": "mine" }),
        "RootPassword" => json!({ "ClientAuth": "password", "RootPassword": "mine" }),
        "EnableDeleteCos" => json!({ "EnableDeleteCos": true }),
        "ChargeType" | "PrepaidConfig" => prepaid("NOTIFY_AND_MANUAL_RENEW"),
        "AutoCompactionSettings" => history("5m"),
        "InstanceConfig.Size" => json!({ "InstanceConfig": { "Size": 5 } }),
        "AutoUpgrade" => json!({ "AutoUpgrade": "patch" }),
        "AutoDefrag" => json!({ "AutoDefrag": true }),
        "KeepHourly" | "KeepDaily" | "KeepWeekly" => json!({ parameter: 0 }),
        "BackupSettings.MaxBackupCount" => schedule(3600, 2),
        "BackupSettings.BackupInterval" => schedule(60, 3),
        "SnapshotPolicyName" => json!({ "SnapshotPolicyName": "gone" }),
        "NewInstance" => json!({ "NewInstance": {} }),
        "AllowedNetworks" => networks,
        "Archive" => json!({ "Archive": effect == Effect::STARTS_ARCHIVE }),
        "NewInstance.Archive" => json!({ "NewInstance": { "Archive": effect == Effect::STARTS_ARCHIVE } }),
        "PeerAddress" => json!({ "PeerAddress": "192.0.2.10" }),
        "ClientCa" => json!({ "ClientCa": user_ca::input() }),
        "NewInstance.ClientCa" => json!({ "NewInstance": { "ClientCa": user_ca::input() } }),
        "FinalSnapshotName" => json!({ "FinalSnapshotName": "final" }),
        "OverrideProtection" => json!({ "OverrideProtection": true }),
        "MaxSizeMiB" => json!({ "MaxSizeMiB": 1 }),
        "RetentionDays" => json!({ "RetentionDays": 1 }),
        "PointInTime.BeforeDeleteOf" => json!({ "PointInTime": { "BeforeDeleteOf": "/a" } }),
        "Latest" => json!({ "Latest": true, "NewInstance": {} }),
        "PointInTime.Latest" => json!({ "PointInTime": { "Latest": true }, "NewInstance": {} }),
        "AllowKeys" => json!({ "AllowKeys": "write" }),
        "Purpose" if effect == Effect::DELETES_KEYS => json!({ "Purpose": "kv del" }),
        "Purpose" if effect == Effect::SETS_KEYS => json!({ "Purpose": "kv put" }),
        "Purpose" => json!({ "Purpose": "kv get" }),
        "UseApi" => json!({ "UseApi": 1 }),
        "MonitorSettings" | "MonitorSettings.ExistedPrometheusInstanceId" => monitored_by(PROMETHEUS),
        "MonitorSettings.PrometheusCreationParam" => new_prometheus,
        "AdvancedSettings.MonitorSettings.ExistedPrometheusInstanceId" => {
            json!({ "AdvancedSettings": monitored_by(PROMETHEUS) })
        }
        "AdvancedSettings.MonitorSettings.PrometheusCreationParam" => json!({ "AdvancedSettings": new_prometheus }),
        _ => panic!("write a request in which {parameter} of {action} has its effect"),
    };
    (world, request)
}

/// Every declared effect, once for each of its parameters. The parameter is empty if every request has the effect.
fn declared() -> Vec<(&'static ActionInfo, &'static Effect, &'static str)> {
    let mut all = Vec::new();
    for info in cetcd_api::actions() {
        for one in info.effects {
            let parameters = if one.parameters.is_empty() { &[""] } else { one.parameters };
            all.extend(parameters.iter().map(|parameter| (*info, one.effect, *parameter)));
        }
    }
    all
}

/// The paths of all parameters that are not structures themselves.
pub fn leaves(fields: &'static [FieldInfo]) -> Vec<(String, &'static FieldInfo)> {
    let of = |field: &'static FieldInfo| match field.wire {
        WireType::Struct(nested) => {
            leaves(nested.fields).into_iter().map(|(path, leaf)| (format!("{}.{path}", field.name), leaf)).collect()
        }
        _ => vec![(field.name.to_owned(), field)],
    };
    fields.iter().flat_map(of).collect()
}

fn rows(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().filter(|line| !line.starts_with('#')).map(|line| line.split_whitespace().collect())
}

#[test]
fn every_parameter_was_reviewed_for_effects() {
    let mut reviewed = BTreeSet::new();
    for row in rows(include_str!("reviewed_parameters.txt")) {
        reviewed.extend(row[1..].iter().map(|path| format!("{} {path}", row[0])));
    }
    let mut found = BTreeSet::new();
    for info in cetcd_api::actions().iter().filter(|info| info.product == Product::Cetcd) {
        found.extend(leaves(info.request).into_iter().map(|(path, _)| format!("{} {path}", info.name)));
    }
    let differing: Vec<_> = found.symmetric_difference(&reviewed).collect();
    assert!(differing.is_empty(), "declare any effects of {differing:?}, then update reviewed_parameters.txt");
}

#[test]
fn effects_name_existing_parameters_and_actions() {
    for (info, effect, parameter) in declared() {
        let is_named = |path: &str| path == parameter || path.starts_with(&format!("{parameter}."));
        let exists = parameter.is_empty() || leaves(info.request).iter().any(|(path, _)| is_named(path));
        assert!(exists, "{} has no parameter {parameter}", info.name);
        for permission in effect.needs.iter().chain(effect.blocked_by) {
            assert_eq!(
                cetcd_api::find(permission).map(|other| (other.name, other.product)),
                Some((*permission, info.product))
            );
        }
    }
}

#[tokio::test]
async fn effects_that_need_an_allow_match_the_access_matrix() {
    let mut found = BTreeSet::new();
    for (info, effect, parameter) in declared().into_iter().filter(|(_, effect, _)| !effect.needs.is_empty()) {
        let mut row = vec![info.name, if parameter.is_empty() { "-" } else { parameter }, effect.needs[0]];
        for word in ["full", "read", "operate", "one"] {
            let (world, request) = scenario(info.name, effect, parameter).await;
            let document = match word {
                "full" => preset(FULL),
                "read" => preset(READER),
                "operate" => preset(OPERATOR),
                _ => policy("allow", "*", &format!("qcs::cetcd:::instance/{}", world.id)),
            };
            let answer = world.send_as(&[&document], info.name, &request).await;
            // These need a real cluster. Permissions are checked before ports and credentials.
            let lacks_source = |error: &Error| {
                ["StartEtcdMigration", "AttachEtcdCluster"].contains(&info.name)
                    && matches!(error.code(), Code::InvalidParameterValue | Code::ResourceInsufficient)
            };
            // This response is the effect itself: it reveals the key's history.
            let has_read_history = |error: &Error| {
                parameter == "PointInTime.BeforeDeleteOf"
                    && error.message(Language::En).contains("no deletion of this key")
            };
            let is_allowed = answer.as_ref().err().is_none_or(|error| lacks_source(error) || has_read_history(error));
            assert!(is_allowed || is_refusal(&answer), "{row:?}: {answer:?}");
            row.push(if is_allowed { word } else { "-" });
        }
        found.insert(row);
    }
    assert_eq!(found, rows(include_str!("access_by_parameter.txt")).collect());
}

#[tokio::test]
async fn explicit_deny_holds_for_every_declared_effect() {
    let everything = policy("allow", "*", "*");
    for (info, effect, parameter) in declared() {
        let (world, request) = scenario(info.name, effect, parameter).await;
        let before = world.bench.everything().await;
        for permission in effect.needs.iter().chain(effect.blocked_by) {
            // If a deny blocks several effects of a request, the error names the first. It always blocks `effect`.
            let of_request = info.effects.iter().filter(|one| one.parameters.is_empty() || one.effect == effect);
            let is_blocked = |one: &&Effect| one.needs.contains(permission) || one.blocked_by.contains(permission);
            let named = of_request.map(|one| one.effect).find(is_blocked).unwrap();
            let permission = format!("{}:{permission}", info.product.name());
            let answer = world.send_as(&[&everything, &policy("deny", &permission, "*")], info.name, &request).await;
            let message = refusal(answer, Code::AuthFailureUnauthorizedOperation);
            assert!(message.contains(&permission) && message.contains(named.text.en), "{message}");
            assert_eq!(world.bench.everything().await, before, "{} {parameter}", info.name);
        }
        // Without a deny, the action's own permission is enough unless the effect needs an allow.
        let only = policy("allow", &format!("{}:{}", info.product.name(), info.name), "*");
        let answer = world.send_as(&[&only], info.name, &request).await;
        let mut of_request = info.effects.iter().filter(|one| one.parameters.is_empty() || one.effect == effect);
        let needs_allow = of_request.any(|one| !one.effect.needs.is_empty()) || request.get("NewInstance").is_some();
        assert_eq!(is_refusal(&answer), needs_allow, "{} {parameter}: {answer:?}", info.name);
    }
}

#[tokio::test]
async fn restore_checks_the_source_and_the_destination_region() {
    let world = World::new().await;
    let everything = policy("allow", "*", "*");
    let request = json!({ "NewInstance": { "Region": "ap-shanghai" } });
    let source = format!("qcs::cetcd:{REGION}::instance/{}", world.id);
    for (action, resource, is_denied) in [
        ("cetcd:DescribeEtcdCredentials", source.as_str(), true),
        ("cetcd:CreateEtcdInstance", "qcs::cetcd:ap-shanghai::instance/*", true),
        ("cetcd:CreateEtcdInstance", "qcs::cetcd:ap-guangzhou::instance/*", false),
        ("cetcd:DescribeEtcdCredentials", "qcs::cetcd:::instance/etcd-zzzz9999", false),
    ] {
        let deny = policy("deny", action, resource);
        let answer = world.send_as(&[&everything, &deny], "RestoreEtcdSnapshot", &request).await;
        assert_eq!((is_refusal(&answer), answer.is_ok()), (is_denied, !is_denied), "{action} {resource}: {answer:?}");
    }
}

#[tokio::test]
async fn operator_can_repeat_values_and_keep_more() {
    let world = World::new().await;
    world.prepare("ModifyEtcdAttribute", &json!({ "EnableDeleteCos": true })).await;
    let operator = preset(OPERATOR);
    for (action, request) in [
        ("ModifyEtcdAttribute", json!({ "Name": "renamed", "EnableDeleteCos": true })),
        ("ModifyEtcdAttribute", json!({ "EnableDeleteCos": false, "EnableAuth": true })),
        ("ModifyEtcdSnapshotPolicy", schedule(3600, 3)),
        ("ModifyEtcdSnapshotPolicy", schedule(1800, 6)),
        ("ModifyEtcdSnapshotRetention", json!({ "KeepHourly": 1, "KeepDaily": 7, "KeepWeekly": 2, "ProveEvery": 5 })),
        ("CreateEtcdSnapshotPolicy", json!({ "SnapshotPolicyName": "new" })),
        ("ModifyEtcdConfiguration", prepaid("NOTIFY_AND_AUTO_RENEW")),
        ("ModifyEtcdConfiguration", history("5m")),
        ("ModifyEtcdConfiguration", monitored_by(PROMETHEUS)),
        ("ModifyEtcdConfiguration", json!({ "InstanceConfig": { "Size": 5 } })),
        ("ModifyEtcdSettings", json!({ "AutoUpgrade": "patch" })),
    ] {
        let answer = world.send_as(&[&operator], action, &request).await;
        assert!(answer.is_ok(), "{action} {request}: {answer:?}");
        world.finish_task().await;
    }
}

#[tokio::test]
async fn operator_cannot_confirm_the_current_root_password() {
    let world = World::new().await;
    let answer = world.send_as(&[&preset(OPERATOR)], "ModifyEtcdAttribute", &json!({ "Password": PASSWORD })).await;
    assert!(is_refusal(&answer), "{answer:?}");
}

#[tokio::test]
async fn effects_that_the_server_settings_rule_out_need_no_permission() {
    let mut world = World::new().await;
    world.bench.service.charging.deletes_expired = false;
    world.bench.service.prometheus.grafana = false;
    for request in [prepaid("NOTIFY_AND_MANUAL_RENEW"), json!({ "MonitorSettings": { "PrometheusCreationParam": {} } })]
    {
        world.send_as(&[&preset(OPERATOR)], "ModifyEtcdConfiguration", &request).await.unwrap();
    }
}

#[tokio::test]
async fn denied_user_can_still_stop_sharing_a_snapshot() {
    let world = World::new().await;
    world.prepare("ShareEtcdSnapshot", &json!({ "AccountIds": ["100000000002"] })).await;
    let (everything, deny) = (policy("allow", "*", "*"), policy("deny", "cetcd:DescribeEtcdCredentials", "*"));
    world.send_as(&[&everything, &deny], "ShareEtcdSnapshot", &json!({ "AccountIds": [] })).await.unwrap();
}
