//! Compares the fields that `apply` leaves as they are, and finds the commands that change them.

use anyhow::Result;
use cetcd_api::{
    Action, RequestOf,
    actions::{
        CreateEtcdInstanceRequest, DescribeEtcdArchiveRequest, DescribeEtcdCertificatesRequest,
        DescribeEtcdPrometheusRequest, DescribeEtcdSnapshotPoliciesRequest,
    },
    structures::{Etcd, EtcdBackupSettings, EtcdCaInput, EtcdMonitorSettings},
    values::ChargeType,
};
use cetcd_client::Reply;
use cetcd_core::desired::policy::DEFAULT_POLICY;
use cetcd_pki::CheckedCa;
use cetcd_text::{CommandLine, command};
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    manifest::{self, DesiredInstance},
    plan::{ARCHIVE_FIELD, NAME_FIELD, OPTIONS_FIELD, VERSION_FIELD, lacks_lease_checkpoints, parse_options},
};
use crate::{
    client::{Client, unless_refused},
    output::{Ui, inform, one_line, text},
};

/// The text fields that can be cleared, with their flags of `cetcd settings`.
const CLEARABLE_FIELDS: [(&str, &str); 7] = [
    ("Description", "--description"),
    ("CustomDomains", "--custom-domains"),
    ("CustomIPs", "--custom-ips"),
    ("PodSettings", "--pod-settings"),
    ("StorageClass", "--storage-class"),
    ("ServiceAnnotations", "--service-annotations"),
    ("MaintenanceWindow", "--window"),
];
const UNREADABLE_REASON: &str = "credentials are not read back";

/// The fields of a document that may still differ after `apply`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Unapplied {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_applied: Vec<Differing>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_compared: Vec<Unknown>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Differing {
    field: String,
    from: Value,
    to: Value,
    command: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Unknown {
    field: String,
    reason: String,
}

impl Unapplied {
    pub fn has_differences(&self) -> bool {
        !self.not_applied.is_empty()
    }

    pub fn is_partial(&self) -> bool {
        !self.not_compared.is_empty()
    }

    /// Records a field if its values differ.
    pub fn record_if_different(
        &mut self,
        field: &str,
        from: impl Into<Value>,
        to: impl Into<Value>,
        command: &CommandLine,
    ) {
        let (from, to) = (from.into(), to.into());
        if text(&from) != text(&to) {
            self.not_applied.push(Differing { field: field.to_owned(), from, to, command: command.to_string() });
        }
    }

    /// Records a field that cannot be compared.
    pub fn record_not_compared(&mut self, field: &str, reason: &str) {
        self.not_compared.push(Unknown { field: field.to_owned(), reason: reason.to_owned() });
    }

    pub fn warn(&self, ui: &Ui, name: &str) {
        let shown = |value| Some(one_line(&text(value))).filter(|text| !text.is_empty()).unwrap_or("empty".into());
        for Differing { field, from, to, command } in &self.not_applied {
            let (from, to) = (shown(from), shown(to));
            inform!(
                ui,
                "warning: {name}: {field} differs and is not applied (now {from}, in the file {to}). To change it, run \
                 `{command}`."
            );
        }
        for Unknown { field, reason } in &self.not_compared {
            inform!(ui, "warning: {name}: {field} is not compared, because {reason}.");
        }
    }
}

/// The comparison of one instance with its document.
pub struct Comparison<'a> {
    pub client: &'a Client,
    pub id: &'a str,
    /// The instance as commands name it.
    pub name: &'a str,
    pub found: &'a mut Unapplied,
}

impl Comparison<'_> {
    /// Compares an existing instance.
    pub fn compare_hosted(&mut self, desired: &DesiredInstance, in_force: &Value) -> Result<()> {
        self.compare_dependent_fields(&desired.document, in_force)?;
        self.compare_blank_fields(&desired.blanks, in_force)?;
        // An even number of members means that the document was exported during a resize.
        if let Some(count) = desired.members.filter(|count| count % 2 == 1 && desired.document["Size"].is_null()) {
            self.found.record_if_different(
                "Members",
                in_force["Size"].clone(),
                count,
                &command!("resize", self.name, count),
            );
        }
        let CreateEtcdInstanceRequest { client_ca, client_auth, root_password, advanced_settings, .. } =
            manifest::create_request(&desired.document)?;
        if client_auth.is_some() {
            self.found.record_not_compared("ClientAuth", "it applies only to a new instance");
        }
        if root_password.is_some() {
            self.found.record_not_compared("RootPassword", UNREADABLE_REASON);
        }
        let advanced = advanced_settings.unwrap_or_default();
        advanced.backup_settings.map_or(Ok(()), |wanted| self.compare_backups(wanted))?;
        advanced.monitor_settings.map_or(Ok(()), |wanted| self.compare_monitoring(wanted))?;
        client_ca.map_or(Ok(()), |wanted| self.compare_ca(&wanted, in_force))
    }

    /// Compares an attached cluster, of which `apply` changes nothing.
    pub fn compare_attached(&mut self, document: &Value, instance: &Reply<Etcd>) -> Result<()> {
        let name = self.name;
        for (field, to) in document.as_object().into_iter().flatten() {
            let from = if field == VERSION_FIELD { json!(instance.version) } else { instance.json()[field].clone() };
            match field.as_str() {
                NAME_FIELD => {}
                _ if from == *to => {}
                ARCHIVE_FIELD => self.compare_archive(*to == true)?,
                "Description" => {
                    let command = command!("settings", name; "--description" = text(to));
                    self.found.record_if_different(field, from, to.clone(), &command);
                }
                "DeletionProtection" => {
                    let command = command!("protect", name).flag_if("--off", *to != true);
                    self.found.record_if_different(field, from, to.clone(), &command);
                }
                _ => self.found.record_not_compared(field, "the cluster is attached"),
            }
        }
        Ok(())
    }

    /// Compares the fields whose effect depends on another field. They can be without effect for a new instance too.
    pub fn compare_dependent_fields(&mut self, document: &Value, in_force: &Value) -> Result<()> {
        if lacks_lease_checkpoints(document, in_force) {
            let field = "LeaseCheckpoints";
            self.found.record_if_different(field, false, document[field].clone(), &command!("upgrade", self.name));
        }
        let creation = manifest::create_request(document)?;
        let prepaid = ChargeType::Prepaid.as_str();
        let is_sent = creation.charge_type == Some(ChargeType::Prepaid) && in_force["ChargeType"] != prepaid;
        if let Some(wanted) = creation.charge_prepaid.filter(|_| !is_sent) {
            let request = json!({ "InstanceId": self.id, "ChargeType": prepaid, "PrepaidConfig": wanted });
            let command = command!("api call", "ModifyEtcdConfiguration"; "--json" = request);
            for (field, to) in [("Period", json!(wanted.period)), ("RenewFlag", json!(wanted.renew_flag))] {
                self.found.record_if_different(
                    &format!("ChargePrepaid.{field}"),
                    in_force[field].clone(),
                    to,
                    &command,
                );
            }
        }
        Ok(())
    }

    /// Reports the fields that have no value. They count as left out, although their author may have meant to clear
    /// them.
    fn compare_blank_fields(&mut self, blanks: &[&str], in_force: &Value) -> Result<()> {
        let name = self.name;
        for (field, flag) in CLEARABLE_FIELDS.into_iter().filter(|(field, _)| blanks.contains(field)) {
            self.found.record_if_different(
                field,
                in_force[field].clone(),
                Value::Null,
                &command!("settings", name).option(flag, ""),
            );
        }
        if blanks.contains(&OPTIONS_FIELD) {
            for (option, value) in parse_options(&in_force[OPTIONS_FIELD])?.iter() {
                let command = command!("settings", name; "--option" = format!("{option}="));
                self.found.record_if_different(&format!("{OPTIONS_FIELD}.{option}"), value, Value::Null, &command);
            }
        }
        Ok(())
    }

    /// Sends `request`, and records `field` as not compared if the service refuses it. That must not fail `apply`,
    /// which does not need the result.
    fn look_up<A: Action>(&mut self, field: &str, request: &impl RequestOf<A>) -> Result<Option<Reply<A::Response>>> {
        let reply = unless_refused(self.client.call(request))?;
        if reply.is_none() {
            self.found.record_not_compared(field, &format!("the service refused {}", A::INFO.name));
        }
        Ok(reply)
    }

    /// Whether the archive is on. `None` if the service does not tell.
    pub fn is_archived(&mut self) -> Result<Option<bool>> {
        let archive = self.look_up(ARCHIVE_FIELD, &DescribeEtcdArchiveRequest { instance_id: self.id.into() })?;
        Ok(archive.map(|archive| !["disabled", "stopping", "deleting"].contains(&archive.state.as_str())))
    }

    fn compare_archive(&mut self, wanted: bool) -> Result<()> {
        if let Some(is_on) = self.is_archived()? {
            let command = CommandLine::new(if wanted { "archive enable" } else { "archive disable" });
            self.found.record_if_different(ARCHIVE_FIELD, is_on, wanted, &command.argument(self.name));
        }
        Ok(())
    }

    /// Compares the backup settings with the default policy, which a creation makes from them.
    fn compare_backups(&mut self, wanted: EtcdBackupSettings) -> Result<()> {
        let request = DescribeEtcdSnapshotPoliciesRequest { instance_id: self.id.into() };
        let Some(reply) = self.look_up("BackupSettings", &request)? else { return Ok(()) };
        let policy = reply.snapshot_policies.iter().flatten().find(|policy| policy.name == DEFAULT_POLICY);
        let current = json!(policy.map(|policy| &policy.backup_settings));
        let mut fields = vec![
            ("BackupInterval", "--interval", json!(wanted.backup_interval)),
            ("MaxBackupCount", "--keep", json!(wanted.max_backup_count)),
            ("User", "--user", json!(wanted.user)),
            ("CosBucketName", "--bucket", json!(wanted.cos_bucket_name)),
        ];
        fields.retain(|(field, _, to)| !to.is_null() && text(to) != text(&current[field]));
        let verb = if policy.is_some() { "backup-policy modify" } else { "backup-policy create" };
        let command = CommandLine::new(verb).argument(self.name).argument(DEFAULT_POLICY);
        let command = fields.iter().fold(command, |command, (_, flag, to)| command.option(flag, text(to)));
        for (field, _, to) in fields {
            self.found.record_if_different(&format!("BackupSettings.{field}"), current[field].clone(), to, &command);
        }
        if wanted.password.is_some_and(|password| !password.is_empty()) {
            self.found.record_not_compared("Password", UNREADABLE_REASON);
        }
        Ok(())
    }

    fn compare_monitoring(&mut self, wanted: EtcdMonitorSettings) -> Result<()> {
        let request = DescribeEtcdPrometheusRequest::default();
        let Some(reply) = self.look_up("MonitorSettings", &request)? else { return Ok(()) };
        let (id, name) = (self.id, self.name);
        let mut all = reply.prometheus.iter().flatten();
        let current = all.find(|one| one.watched.iter().flatten().any(|watched| watched.instance_id == id));
        if let Some(new) = wanted.prometheus_creation_param {
            let days = new.data_retention;
            let command = command!("prometheus attach", name; "--new" = new.subnet_id, "--retention" = days)
                .option("--grafana-user", &new.grafana_user_name);
            for (field, to) in [("SubnetId", json!(new.subnet_id)), ("DataRetention", json!(days))] {
                let path = format!("MonitorSettings.PrometheusCreationParam.{field}");
                self.found.record_if_different(&path, json!(current)[field].clone(), to, &command);
            }
            self.found.record_not_compared("GrafanaUserName", UNREADABLE_REASON);
            self.found.record_not_compared("GrafanaPassword", UNREADABLE_REASON);
        } else if let Some(to) = wanted.existed_prometheus_instance_id {
            let command = match to.as_str() {
                "" => command!("prometheus detach", name),
                other => command!("prometheus attach", name, other),
            };
            let from = current.map(|one| one.prometheus_id.as_str());
            self.found.record_if_different("MonitorSettings.ExistedPrometheusInstanceId", from, to, &command);
        }
        Ok(())
    }

    /// Compares fingerprints, so that no key is printed.
    fn compare_ca(&mut self, wanted: &EtcdCaInput, in_force: &Value) -> Result<()> {
        const FIELD: &str = "ClientCa";
        let root = wanted.root.as_deref().unwrap_or_default();
        match CheckedCa::read(&wanted.certificate, &wanted.key, root, Timestamp::now()) {
            _ if in_force["Https"] == false => self.found.record_not_compared(FIELD, "the instance has no TLS"),
            Err(refusal) => self.found.record_not_compared(FIELD, &format!("it is not a usable CA ({refusal})")),
            Ok(checked) => {
                let request = DescribeEtcdCertificatesRequest { instance_id: self.id.into() };
                let Some(known) = self.look_up(FIELD, &request)? else { return Ok(()) };
                let command = command!("credentials rotate", self.name; "--client-ca" = "DIR");
                let from = known.requested_ca_fingerprint.as_deref();
                self.found.record_if_different(FIELD, from, checked.chain_fingerprint.as_str(), &command);
            }
        }
        Ok(())
    }
}
