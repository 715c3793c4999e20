//! Compares a document with an instance's current settings, and plans the requests that remove the differences. No I/O.

use anyhow::{Result, bail};
use cetcd_api::{
    Record,
    actions::{CreateEtcdInstanceRequest, ModifyEtcdConfigurationRequest, ModifyEtcdSettingsRequest},
    structures::{EtcdAdvancedSettings, EtcdOption, EtcdSecuritySettings},
    values::AutoUpgrade,
};
use cetcd_core::{
    EtcdVersion,
    desired::{options::EtcdOptions, tuning::Tuning},
};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::{meaning::is_same, unapplied::Unapplied};
use crate::names::INSTANCE_ID;

/// The action that changes an existing instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Update {
    ArchiveOff,
    ArchiveOn,
    Attribute,
    Close,
    Configuration,
    Open,
    Protect,
    Resize,
    Settings,
    Unprotect,
    Upgrade,
}

const CREATE_FIELDS: <CreateEtcdInstanceRequest as Record>::Fields = CreateEtcdInstanceRequest::FIELD;
const SETTINGS_FIELDS: <ModifyEtcdSettingsRequest as Record>::Fields = ModifyEtcdSettingsRequest::FIELD;
const ADVANCED_FIELDS: <EtcdAdvancedSettings as Record>::Fields = EtcdAdvancedSettings::FIELD;
const SECURITY_FIELDS: <EtcdSecuritySettings as Record>::Fields = EtcdSecuritySettings::FIELD;

/// The field that identifies a document's instance.
pub const NAME_FIELD: &str = CREATE_FIELDS.name.name;
pub const VERSION_FIELD: &str = CREATE_FIELDS.etcd_version.name;
pub const ARCHIVE_FIELD: &str = CREATE_FIELDS.archive.name;

pub const OPTIONS_FIELD: &str = CREATE_FIELDS.options.name;

/// How a field of an existing instance is changed.
#[derive(Clone, Copy)]
enum ChangeMethod {
    /// By this action, which has a parameter of the same name.
    By(Update),
    /// By ModifyEtcdSettings; CreateEtcdInstance does not take it.
    AfterCreation,
    /// By one action for `true` and one for `false`.
    Switch(Update, Update),
    /// The field cannot be changed after the creation.
    Never,
}

/// The paths of the compared fields, in the order in which they are changed. The current settings are a flat object,
/// whose keys are the last parts of these paths.
const COMPARED_FIELDS: [(&[&str], ChangeMethod); 27] = [
    (&[CREATE_FIELDS.vpc_id.name], ChangeMethod::Never),
    (&[CREATE_FIELDS.service_subnet_id.name], ChangeMethod::Never),
    (
        &[CREATE_FIELDS.advanced_settings.name, ADVANCED_FIELDS.security_settings.name, SECURITY_FIELDS.https.name],
        ChangeMethod::Never,
    ),
    (
        &[
            CREATE_FIELDS.advanced_settings.name,
            ADVANCED_FIELDS.security_settings.name,
            SECURITY_FIELDS.client_cert_auth.name,
        ],
        ChangeMethod::Never,
    ),
    (&[CREATE_FIELDS.deletion_protection.name], ChangeMethod::Switch(Update::Protect, Update::Unprotect)),
    (&[CREATE_FIELDS.description.name], ChangeMethod::By(Update::Attribute)),
    (&[CREATE_FIELDS.subnet_ids.name], ChangeMethod::By(Update::Attribute)),
    (&[CREATE_FIELDS.size.name], ChangeMethod::By(Update::Resize)),
    (&[CREATE_FIELDS.disk_size.name], ChangeMethod::By(Update::Settings)),
    (&[CREATE_FIELDS.advanced_settings.name, ADVANCED_FIELDS.custom_domains.name], ChangeMethod::By(Update::Settings)),
    (&[CREATE_FIELDS.advanced_settings.name, ADVANCED_FIELDS.custom_ips.name], ChangeMethod::By(Update::Settings)),
    (&[CREATE_FIELDS.pod_settings.name], ChangeMethod::By(Update::Settings)),
    (&[CREATE_FIELDS.storage_class.name], ChangeMethod::By(Update::Settings)),
    (&[CREATE_FIELDS.service_annotations.name], ChangeMethod::By(Update::Settings)),
    (&[OPTIONS_FIELD], ChangeMethod::By(Update::Settings)),
    (&[SETTINGS_FIELDS.max_request_bytes.name], ChangeMethod::AfterCreation),
    (&[SETTINGS_FIELDS.max_txn_ops.name], ChangeMethod::AfterCreation),
    (&[SETTINGS_FIELDS.snapshot_count.name], ChangeMethod::AfterCreation),
    (&[SETTINGS_FIELDS.heartbeat_interval.name], ChangeMethod::AfterCreation),
    (&[SETTINGS_FIELDS.election_timeout.name], ChangeMethod::AfterCreation),
    (&[SETTINGS_FIELDS.lease_checkpoints.name], ChangeMethod::AfterCreation),
    (&[SETTINGS_FIELDS.maintenance_window.name], ChangeMethod::AfterCreation),
    (&[SETTINGS_FIELDS.auto_upgrade.name], ChangeMethod::AfterCreation),
    (
        &[CREATE_FIELDS.advanced_settings.name, ADVANCED_FIELDS.auto_compaction_settings.name],
        ChangeMethod::By(Update::Configuration),
    ),
    (&[CREATE_FIELDS.charge_type.name], ChangeMethod::By(Update::Configuration)),
    (&[ARCHIVE_FIELD], ChangeMethod::Switch(Update::ArchiveOn, Update::ArchiveOff)),
    (&[CREATE_FIELDS.etcd_version.name], ChangeMethod::By(Update::Upgrade)),
];

/// A field whose current value differs from the document's.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Difference {
    pub field: String,
    pub from: Value,
    pub to: Value,
    /// Whether `apply` leaves the field as it is.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
}

/// The differences, and the requests that remove them.
#[derive(Debug, Default)]
pub struct Plan {
    pub differences: Vec<Difference>,
    pub requests: Vec<(Update, Map<String, Value>)>,
    pub unapplied: Unapplied,
    /// The networks that stay open although the document does not allow them.
    pub left_open: Vec<String>,
    /// The warning about a skipped difference in the networks.
    pub network_warning: Option<String>,
}

/// Returns true for a field that only ModifyEtcdSettings takes.
pub fn is_setting(name: &str) -> bool {
    COMPARED_FIELDS.iter().any(|(path, how)| *path == [name] && matches!(how, ChangeMethod::AfterCreation))
}

/// The parameters of CreateEtcdInstance in a document, and those that only ModifyEtcdSettings takes.
pub fn split_creation_and_settings(document: &Value) -> (Map<String, Value>, Map<String, Value>) {
    let fields = document.as_object().cloned().unwrap_or_default();
    let (settings, creation) = fields.into_iter().partition(|(name, _)| is_setting(name));
    (creation, settings)
}

/// The value at a path of field names.
fn value_at_path<'a>(document: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(document, |value, name| value.get(name))
}

/// Compares a document with the current settings. Fields that the document leaves out are not changed.
pub fn compare(document: &Value, in_force: &Value) -> Result<Plan> {
    let mut plan = Plan::default();
    for (path, how) in COMPARED_FIELDS {
        let field = path.last().copied().unwrap_or_default();
        let (from, Some(to)) = (&in_force[field], value_at_path(document, path)) else { continue };
        // Null selects no compaction setting, so it does not replace the history budget.
        let names_compaction = field == ADVANCED_FIELDS.auto_compaction_settings.name && !to.is_null();
        let budget = super::meaning::history_budget_settings(in_force).filter(|_| names_compaction);
        let from = budget.as_ref().unwrap_or(from);
        let changes = (field == OPTIONS_FIELD).then(|| option_changes(from, to)).transpose()?;
        if changes.as_ref().is_some_and(Vec::is_empty)
            || is_same(field, from, to)
            || (field == VERSION_FIELD && runs_desired_version(document, in_force))
            || (field == SETTINGS_FIELDS.lease_checkpoints.name && lacks_lease_checkpoints(document, in_force))
        {
            continue;
        }
        let (action, is_parameter) = match how {
            ChangeMethod::By(action) => (action, true),
            ChangeMethod::AfterCreation => (Update::Settings, true),
            ChangeMethod::Switch(on, off) => (if *to == true { on } else { off }, false),
            ChangeMethod::Never => {
                bail!("{field} is {from} and cannot be changed. Create a new instance to use another value")
            }
        };
        if plan.requests.last().is_none_or(|(last, _)| *last != action) {
            plan.requests.push((action, Map::from_iter([(INSTANCE_ID.to_owned(), in_force[INSTANCE_ID].clone())])));
        }
        if let Some((_, parameters)) = plan.requests.last_mut().filter(|_| is_parameter) {
            parameters.insert(field.to_owned(), changes.map_or_else(|| to.clone(), |changes| json!(changes)));
            if let Some(prepaid) =
                document.get(CREATE_FIELDS.charge_prepaid.name).filter(|_| field == CREATE_FIELDS.charge_type.name)
            {
                parameters
                    .insert(ModifyEtcdConfigurationRequest::FIELD.prepaid_config.name.to_owned(), prepaid.clone());
            }
        }
        plan.differences.push(Difference {
            field: field.to_owned(),
            from: from.clone(),
            to: to.clone(),
            skipped: false,
        });
    }
    Ok(plan)
}

/// Reads a list of options. Null is an empty list.
pub fn parse_options(list: &Value) -> Result<EtcdOptions> {
    let list: Option<Vec<EtcdOption>> = serde_json::from_value(list.clone())?;
    EtcdOptions::default().with_changes(list.iter().flatten().map(EtcdOption::name_and_value)).map_err(|refusal| {
        let english = refusal.text().en;
        anyhow::Error::msg(english)
    })
}

/// A document lists all options of its instance, so those that it lacks are removed.
fn option_changes(from: &Value, to: &Value) -> Result<Vec<EtcdOption>> {
    Ok(parse_options(from)?.changes_to(&parse_options(to)?).map(EtcdOption::from).collect())
}

fn version(fields: &Value) -> Option<EtcdVersion> {
    fields[VERSION_FIELD].as_str()?.parse().ok()
}

/// Returns true if the instance runs the document's version, or a later patch release that `AutoUpgrade` allows.
fn runs_desired_version(document: &Value, in_force: &Value) -> bool {
    let auto_upgrade = SETTINGS_FIELDS.auto_upgrade.name;
    let is_patched = *document.get(auto_upgrade).unwrap_or(&in_force[auto_upgrade]) == AutoUpgrade::Patch.as_str();
    version(in_force)
        .zip(version(document))
        .is_some_and(|(runs, wanted)| runs == wanted || (is_patched && runs.minor == wanted.minor && runs > wanted))
}

/// Returns true if the document sets `LeaseCheckpoints` for an etcd that is too old for it. The service then reports
/// `false` whatever is stored, so the field cannot be compared.
pub fn lacks_lease_checkpoints(document: &Value, in_force: &Value) -> bool {
    let newest = version(in_force).max(version(document));
    document.get(SETTINGS_FIELDS.lease_checkpoints.name).is_some()
        && newest.is_some_and(|version| !Tuning::default().checkpoints_leases(&version))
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
            [(
                Update::Settings,
                json!({ "InstanceId": "etcd-abcd1234", "DiskSize": 30, "MaxTxnOps": 256 }).as_object().unwrap().clone()
            )]
        );
    }

    #[test]
    fn compared_fields_have_the_same_name_in_responses_and_updates() {
        use cetcd_api::{FieldInfo, actions, structures::Etcd};

        let shown = [
            Etcd::TABLE,
            actions::DescribeEtcdConfigurationResponse::TABLE,
            EtcdSecuritySettings::TABLE,
            actions::DescribeEtcdChargeResponse::TABLE,
        ]
        .concat();
        for (path, how) in COMPARED_FIELDS {
            let name = *path.last().unwrap();
            let is_in = |table: &[FieldInfo]| table.iter().any(|field| field.name == name);
            assert!([VERSION_FIELD, ARCHIVE_FIELD].contains(&name) || is_in(&shown), "{name}");
            let request = match how {
                ChangeMethod::By(Update::Attribute) => actions::ModifyEtcdAttributeRequest::TABLE,
                ChangeMethod::By(Update::Configuration) => actions::ModifyEtcdConfigurationRequest::TABLE,
                ChangeMethod::By(Update::Resize) => actions::ResizeEtcdInstanceRequest::TABLE,
                ChangeMethod::By(Update::Upgrade) => actions::UpgradeEtcdInstanceRequest::TABLE,
                ChangeMethod::By(_) | ChangeMethod::AfterCreation => ModifyEtcdSettingsRequest::TABLE,
                ChangeMethod::Switch(..) | ChangeMethod::Never => continue,
            };
            assert!(is_in(request), "{name}");
        }
    }

    #[test]
    fn a_patch_that_came_by_itself_is_no_difference() {
        let differences = |version| compare(&json!({ "EtcdVersion": version }), &in_force()).unwrap().differences.len();
        assert_eq!(["v3.5.16", "v3.5.31", "v3.4.23"].map(differences), [0, 1, 1]);
    }

    #[test]
    fn older_patch_is_a_difference_if_the_document_ends_automatic_upgrades() {
        let plan = compare(&json!({ "EtcdVersion": "v3.5.16", "AutoUpgrade": "off" }), &in_force()).unwrap();
        assert_eq!(plan.requests.last().unwrap().0, Update::Upgrade);
    }

    #[test]
    fn lease_checkpoints_do_not_differ_on_a_version_without_them() {
        let differences = |version| {
            let current = json!({ "EtcdVersion": version, "LeaseCheckpoints": false });
            compare(&json!({ "LeaseCheckpoints": true }), &current).unwrap().differences.len()
        };
        assert_eq!(["v3.5.12", "v3.5.13"].map(differences), [0, 1]);
    }

    #[test]
    fn options_that_a_document_lacks_are_removed() {
        let option = |name, value| json!({ "Name": name, "Value": value });
        let current = json!({ "Options": [option("log-level", "warn"), option("tls-min-version", "TLS1.3")] });
        let requests = |wanted: Value| compare(&json!({ "Options": wanted }), &current).unwrap().requests;
        assert_eq!(requests(json!([option("tls-min-version", "tls1.3"), option("log-level", "warn")])), []);
        let removal = requests(json!([option("log-level", "warn")]));
        assert_eq!(removal[0].1["Options"], json!([option("tls-min-version", "")]));
    }

    #[test]
    fn history_budget_differs_from_keeping_everything() {
        let differs = |has_budget: bool, retention: Option<&str>| {
            let settings = retention.map(crate::commands::settings::compaction_settings);
            let document = json!({ "AdvancedSettings": { "AutoCompactionSettings": settings } });
            !compare(&document, &json!({ "HistoryBudget": has_budget })).unwrap().requests.is_empty()
        };
        assert_eq!([None, Some("auto"), Some("all")].map(|wanted| differs(true, wanted)), [false, false, true]);
        assert_eq!([None, Some("auto"), Some("all")].map(|wanted| differs(false, wanted)), [false, true, false]);
    }

    #[test]
    fn switch_to_prepaid_sends_the_period() {
        let plan = compare(&json!({ "ChargeType": "PREPAID", "ChargePrepaid": { "Period": 2 } }), &in_force()).unwrap();
        assert_eq!(plan.requests[0].1["PrepaidConfig"], json!({ "Period": 2 }));
    }

    #[test]
    fn what_cannot_be_changed_is_refused() {
        assert!(compare(&json!({ "VpcId": "b" }), &in_force()).unwrap_err().to_string().contains("VpcId"));
    }
}
