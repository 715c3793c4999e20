//! Describes the world without its times and random names, to compare how two runs ended.

use cetcd_core::InstanceId;
use serde_json::{Map, Value, json};

use crate::{Sim, host::ProcessState};

/// The fields that depend on times, on random names or on the number of attempts.
const VOLATILE_FIELDS: [&str; 31] = [
    "root_password_index",
    "next_event",
    "created_at",
    "updated_at",
    "started_at",
    "ended_at",
    "since",
    "monitored_at",
    "taken_at",
    "served_at",
    "recovered",
    "defragmented_at",
    "replaced",
    "quarantined",
    "overlap_since",
    "cluster_token",
    "cluster_id",
    "member_id",
    "id",
    "at",
    "token",
    "task",
    "restore",
    "refused_restore",
    "restore_notes",
    "past_restores",
    "revision",
    "raised_to",
    "above",
    "history",
    "data_repairs",
];

impl Sim {
    /// Describes the whole world in a form in which two runs with the same result are equal.
    pub fn comparable_state(&self) -> Value {
        let state = self.state();
        let audit = &state.audit;
        let members = state.host.members.iter().map(|((id, ordinal), member)| {
            let process = match member.process {
                ProcessState::Never => "never started",
                ProcessState::Running { .. } => "runs",
                ProcessState::Exited { .. } => "ended",
            };
            let serves = state.host.cluster_served_by(id, *ordinal, state.now).is_some();
            (id.member_name(*ordinal), json!({ "process": process, "data": member.has_data(), "serves": serves }))
        });
        let routes = state.host.routes.iter().map(|(id, route)| (id.to_string(), json!(route.settings())));
        let auth =
            state.host.clusters.iter().filter(|(id, _)| audit.instances.contains_key(id)).map(|(id, cluster)| {
                let word = if cluster.auth { "on" } else { "off" };
                (id.to_string(), json!({ "auth": word, "password": cluster.root_password }))
            });
        // The number of final snapshots depends on whether a write arrived while the first was taken.
        let snapshots = audit.snapshots.values().filter(|snapshot| snapshot.expires_at.is_none());
        let mut tasks: Vec<Value> = audit.tasks.values().map(|task| mask_volatile_fields(json!(task))).collect();
        tasks.sort_by_key(ToString::to_string);
        json!({
            "instances": audit.instances.values().map(|instance| mask_volatile_fields(json!(instance))).collect::<Vec<_>>(),
            "status": audit.status.iter().map(|(id, status)| (id.to_string(), mask_volatile_fields(json!(status)))).collect::<Map<_, _>>(),
            "snapshots": snapshots.map(|snapshot| mask_volatile_fields(mask_attempt_details(json!(snapshot)))).collect::<Vec<_>>(),
            "tasks": tasks,
            "addresses": audit.addresses.keys().map(ToString::to_string).collect::<Vec<_>>(),
            "policies and secrets": audit.others.keys().collect::<Vec<_>>(),
            "members": members.collect::<Map<_, _>>(),
            "auth": auth.collect::<Map<_, _>>(),
            "routes": routes.collect::<Map<_, _>>(),
        })
    }

    /// The names of an instance's good snapshots.
    pub fn good_snapshot_names(&self, id: &InstanceId) -> Vec<String> {
        let state = self.state();
        let good = state.audit.snapshots.values().filter(|snapshot| snapshot.instance == *id && snapshot.is_good());
        good.map(|snapshot| snapshot.name.clone()).collect()
    }

    /// The instances that are recorded.
    pub fn instances(&self) -> Vec<InstanceId> {
        self.state().audit.instances.keys().cloned().collect()
    }
}

/// Removes the details of a snapshot that depend on the number of attempts.
fn mask_attempt_details(mut snapshot: Value) -> Value {
    for field in ["attempts", "object", "requested_at", "contents"] {
        snapshot[field] = json!(!snapshot[field].is_null());
    }
    snapshot["drill"]["at"] = json!(true);
    // A snapshot is taken even if its fingerprint cannot be read.
    snapshot["fingerprint"] = Value::Null;
    // The name contains a random ID.
    if snapshot["name"].as_str().is_some_and(|name| name.starts_with("before-restore-")) {
        snapshot["name"] = json!("before-restore");
    }
    snapshot
}

/// Replaces the value of each random field with whether it is set.
fn mask_volatile_fields(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(mask_volatile_fields).collect(),
        Value::Object(fields) => {
            // This condition's reason contains a time.
            let dated = fields.get("kind").is_some_and(|kind| kind == "CertificatesFresh");
            // How long quarantined data is kept depends only on time.
            let kept = fields.get("kind").is_some_and(|kind| kind == "QuarantineSettled");
            let plain_field = |(name, value): (String, Value)| {
                let drawn = VOLATILE_FIELDS.contains(&name.as_str()) || (dated && name == "reason");
                let value = match &value {
                    _ if kept && name == "reason" => json!(true),
                    // The other fields of `retirement` are times.
                    _ if name == "retirement" => json!({ "trust": value["trust"] }),
                    _ if drawn => json!(!(value.is_null() || value == "")),
                    // The rest of the text has times.
                    Value::String(reason) if name == "reason" => {
                        json!(reason.split(". A forced recovery finished at ").next())
                    }
                    _ => mask_volatile_fields(value),
                };
                (name, value)
            };
            // Drop `because`, since the reason's text already contains all its facts.
            // Whether an interruption is counted depends on when the control plane runs.
            let compared = fields.into_iter().filter(|(name, _)| name != "because" && name != "interruptions");
            Value::Object(compared.map(plain_field).collect())
        }
        other => other,
    }
}
