//! From a document and what is in force to the requests that make them equal. No I/O.

use anyhow::{Result, bail, ensure};
use cetcd_core::EtcdVersion;
use serde::Serialize;
use serde_json::{Value, json};

pub const SETTINGS: &str = "ModifyEtcdSettings";
const ATTRIBUTE: &str = "ModifyEtcdAttribute";
const CONFIGURATION: &str = "ModifyEtcdConfiguration";

/// How a field of an instance that exists is changed.
#[derive(Clone, Copy)]
enum Changed {
    /// By this action, which has a parameter of the same name.
    By(&'static str),
    /// By [`SETTINGS`]; CreateEtcdInstance does not take it.
    AfterCreation,
    /// By one action for `true` and one for `false`.
    Switch(&'static str, &'static str),
    /// It stays what it was at the creation.
    Never,
}

/// The fields that are compared, in the order in which they are changed. What is in force has each under its last name.
const FIELDS: [(&str, Changed); 21] = [
    ("/VpcId", Changed::Never),
    ("/ServiceSubnetId", Changed::Never),
    ("/AdvancedSettings/SecuritySettings/Https", Changed::Never),
    ("/AdvancedSettings/SecuritySettings/ClientCertAuth", Changed::Never),
    (
        "/DeletionProtection",
        Changed::Switch("EnableEtcdInstanceDeletionProtection", "DisableEtcdInstanceDeletionProtection"),
    ),
    ("/Description", Changed::By(ATTRIBUTE)),
    ("/SubnetIds", Changed::By(ATTRIBUTE)),
    ("/Size", Changed::By("ResizeEtcdInstance")),
    ("/DiskSize", Changed::By(SETTINGS)),
    ("/AdvancedSettings/CustomDomains", Changed::By(SETTINGS)),
    ("/AdvancedSettings/CustomIPs", Changed::By(SETTINGS)),
    ("/MaxRequestBytes", Changed::AfterCreation),
    ("/MaxTxnOps", Changed::AfterCreation),
    ("/SnapshotCount", Changed::AfterCreation),
    ("/HeartbeatInterval", Changed::AfterCreation),
    ("/ElectionTimeout", Changed::AfterCreation),
    ("/MaintenanceWindow", Changed::AfterCreation),
    ("/AutoUpgrade", Changed::AfterCreation),
    ("/AdvancedSettings/AutoCompactionSettings", Changed::By(CONFIGURATION)),
    ("/ChargeType", Changed::By(CONFIGURATION)),
    ("/EtcdVersion", Changed::By("UpgradeEtcdInstance")),
];

/// Fields that count at the creation only, and the command that changes each later.
pub const AT_CREATION: [(&str, &str); 3] = [
    ("/AdvancedSettings/BackupSettings", "cetcd policy"),
    ("/AdvancedSettings/MonitorSettings", "cetcd prometheus"),
    ("/ChargePrepaid", "cetcd renew"),
];

/// A field that is not as the document has it.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Difference {
    pub field: String,
    pub from: Value,
    pub to: Value,
}

/// What differs, and the actions with their parameters that change it.
#[derive(Debug, Default)]
pub struct Plan {
    pub differences: Vec<Difference>,
    pub requests: Vec<(&'static str, Value)>,
}

/// The parameters of CreateEtcdInstance in a document, and those that only ModifyEtcdSettings takes.
pub fn split(document: &Value) -> (Value, Value) {
    let is_setting =
        |name: &str| FIELDS.iter().any(|(path, how)| &path[1..] == name && matches!(how, Changed::AfterCreation));
    let fields = document.as_object().cloned().unwrap_or_default();
    let (settings, creation) = fields.into_iter().partition(|(name, _)| is_setting(name));
    (Value::Object(creation), Value::Object(settings))
}

/// Compares. What the document leaves out stays as it is.
pub fn compare(document: &Value, in_force: &Value) -> Result<Plan> {
    let mut plan = Plan::default();
    for (path, how) in FIELDS {
        let field = path.rsplit('/').next().unwrap_or_default();
        let (from, Some(to)) = (&in_force[field], document.pointer(path)) else { continue };
        if to.is_null() || from == to || (field == "EtcdVersion" && has_version(in_force, to)) {
            continue;
        }
        let (action, is_parameter) = match how {
            Changed::By(action) => (action, true),
            Changed::AfterCreation => (SETTINGS, true),
            Changed::Switch(on, off) => {
                ensure!(to.is_boolean(), "{field} must be true or false, without quotes");
                (if *to == true { on } else { off }, false)
            }
            Changed::Never => {
                bail!("{field} is {from} and cannot be changed. Create a new instance to use another value")
            }
        };
        if plan.requests.last().is_none_or(|(last, _)| *last != action) {
            plan.requests.push((action, json!({ "InstanceId": in_force["InstanceId"] })));
        }
        if let Some((_, parameters)) = plan.requests.last_mut().filter(|_| is_parameter) {
            parameters[field] = to.clone();
        }
        plan.differences.push(Difference { field: field.to_owned(), from: from.clone(), to: to.clone() });
    }
    Ok(plan)
}

/// Whether it runs that version, or a later patch of it that came by itself.
fn has_version(in_force: &Value, wanted: &Value) -> bool {
    let version = |value: &Value| value.as_str()?.parse::<EtcdVersion>().ok();
    version(&in_force["EtcdVersion"]).zip(version(wanted)).is_some_and(|(runs, wanted)| {
        runs == wanted || (in_force["AutoUpgrade"] == "patch" && runs.minor == wanted.minor && runs > wanted)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn in_force() -> Value {
        json!({ "InstanceId": "etcd-abcd1234", "VpcId": "a", "Size": 3, "DiskSize": 20, "EtcdVersion": "v3.5.30", "AutoUpgrade": "patch" })
    }

    #[test]
    fn fields_of_one_action_are_changed_together_so_that_members_restart_once() {
        let plan = compare(&json!({ "Size": 3, "DiskSize": 30, "MaxTxnOps": 256 }), &in_force()).unwrap();
        assert_eq!(
            plan.requests,
            [(SETTINGS, json!({ "InstanceId": "etcd-abcd1234", "DiskSize": 30, "MaxTxnOps": 256 }))]
        );
    }

    #[test]
    fn a_patch_that_came_by_itself_is_no_difference() {
        let differences = |version| compare(&json!({ "EtcdVersion": version }), &in_force()).unwrap().differences.len();
        assert_eq!(["v3.5.16", "v3.5.31", "v3.4.23"].map(differences), [0, 1, 1]);
    }

    #[test]
    fn what_cannot_be_changed_is_refused() {
        assert!(compare(&json!({ "VpcId": "b" }), &in_force()).unwrap_err().to_string().contains("VpcId"));
    }
}
