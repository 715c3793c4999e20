//! Reconciles one `EtcdInstance`.

use std::time::Duration;

use cetcd_api::Code;
use cetcd_core::{Instance, owner::Owner};
use cetcd_pki::CheckedCa;
use k8s_openapi::{api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::Time};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    Error, Round, backup, connection, events,
    requests::{self, Ca, Current, Request, Source, Timing},
    schema::{BackupPhase, Bootstrap, DeletionPolicy, EtcdInstance, InstanceStatus},
    status::{self, NOT_SERVED, Report},
    text,
};

/// Only resources with `deletionPolicy: Delete` have it. The others can be deleted while cetcd is not running.
const FINALIZER: &str = "cetcd.io/instance";
/// Annotation: the ID of the resource's instance. Unlike the status, it survives a backup and restore of the resource.
const INSTANCE_ID: &str = "cetcd.io/instance-id";
/// The phase of a resource whose instance is not being observed.
const UNKNOWN: &str = "unknown";
/// An unchanged status is written this often.
const HEARTBEAT: Duration = Duration::from_secs(60);

/// How often a CA that the instance already has is compared again.
const RECHECK_CA: Duration = Duration::from_secs(10);

/// What is remembered about a resource between rounds. It only saves requests.
#[derive(Default)]
pub struct Memory {
    status_written_at: Option<Instant>,
    /// When the instance last had the resource's CA, and the resource's generation at that time.
    ca_checked: Option<(Instant, Option<i64>)>,
    pub connection: connection::Memory,
    pub events: events::Memory,
}

#[derive(Clone, Copy)]
pub struct Reconciler<'a> {
    pub round: Round<'a>,
    pub resource: &'a EtcdInstance,
}

fn in_phase(phase: &str) -> InstanceStatus {
    InstanceStatus { phase: phase.to_owned(), ..InstanceStatus::default() }
}

fn is_denial(error: &Error) -> bool {
    matches!(error, Error::Api(error) if error.code() == Code::OperationDenied)
}

impl<'a> Reconciler<'a> {
    pub async fn reconcile(self, memory: &mut Memory) -> Result<(), Error> {
        let Self { round, resource } = self;
        let recorded = resource.status.instance_id.as_deref().or_else(|| resource.annotation(INSTANCE_ID));
        let known = recorded.and_then(|id| self.instance(Some(id)));
        let is_served = round.serves(resource.namespace());
        if resource.is_terminating() {
            // An unserved resource with an unknown instance may belong to another installation.
            let is_ours = is_served || known.is_some() || self.is_reported_unserved();
            // A resource that never took over the instance of its name must not delete it.
            let instance = self.instance(recorded).filter(|_| recorded.is_some() || resource.status.phase != UNKNOWN);
            return if is_ours { self.finalize(instance, memory).await } else { Ok(()) };
        }
        if !is_served {
            return self.report_unserved(known.is_some(), memory).await;
        }
        self.set_finalizer(resource.spec.deletion_policy == DeletionPolicy::Delete).await?;
        let report = match self.find(recorded).await {
            Ok(Some(instance)) if instance.spec.requests.deleting && recorded.is_none() => {
                // The instance of an earlier resource with this name. A new one is created when it is gone.
                Report { status: in_phase("creating"), ..Report::default() }
            }
            Ok(Some(instance)) => self.converge(instance, memory).await?,
            Ok(None) => {
                Report { status: in_phase("creating"), refusal: self.create().await.err(), ..Report::default() }
            }
            Err(error) => {
                Report::refused(InstanceStatus { phase: UNKNOWN.to_owned(), ..resource.status.clone() }, error)
            }
        };
        self.write(report, memory).await
    }

    pub async fn call(self, action: &str, parameters: Value) -> Result<Value, Error> {
        self.round.api.call(&self.resource.key(), action, parameters).await
    }

    async fn send(self, request: Request) -> Result<(), Error> {
        self.round.change(&self.resource.key(), request.action, request.parameters).await
    }

    /// The instance that a resource of this name created. With an `id`, only that one.
    fn instance(self, id: Option<&str>) -> Option<&'a Instance> {
        self.round.instances_of(&self.resource.key()).find(|one| id.is_none_or(|id| one.id.as_str() == id))
    }

    /// Returns `None` only if nothing shows that the resource ever had an instance. Clients of a cluster that the store has
    /// forgotten must not be pointed at another one.
    async fn find(self, recorded: Option<&str>) -> Result<Option<&'a Instance>, Error> {
        let id = match recorded {
            Some(id) => Some(id.to_owned()),
            None => self.instance_in_secret().await?,
        };
        match (self.instance(id.as_deref()), id) {
            (None, Some(id)) => Err(Error::InstanceUnknown(id)),
            (found, _) => Ok(found),
        }
    }

    async fn create(self) -> Result<(), Error> {
        // Nothing is created for a resource whose Secrets are missing.
        self.password().await?;
        let ca = self.ca().await?;
        let source = self.resource.spec.bootstrap.as_ref().map(|bootstrap| self.source(bootstrap)).transpose()?;
        self.send(requests::creation(self.resource, &self.round.kubernetes.0.options, source.as_ref(), ca.as_ref())?)
            .await
    }

    /// Resolves names only. The service checks that the snapshot belongs to this namespace.
    fn source(self, bootstrap: &Bootstrap) -> Result<Source, Error> {
        let (round, namespace) = (self.round, self.resource.namespace());
        if let Some(name) = &bootstrap.backup {
            let found = round.backups.iter().find(|one| one.namespace() == namespace && one.name() == name);
            let missing = || Error::Missing { field: "bootstrap.backup", missing: format!("the EtcdBackup {name}") };
            let found = found.ok_or_else(missing)?;
            let is_open = matches!(found.status.phase, BackupPhase::Pending | BackupPhase::Running);
            return backup::source(found).filter(|_| !is_open).ok_or_else(|| Error::BackupIncomplete(name.clone()));
        }
        let instance_id = match &bootstrap.instance {
            Some(name) => {
                let missing =
                    || Error::Missing { field: "bootstrap.instance", missing: format!("the instance {name}") };
                round.instances_of(&format!("{namespace}/{name}")).next().ok_or_else(missing)?.id.to_string()
            }
            None => bootstrap.instance_id.clone().unwrap_or_default(),
        };
        Ok(Source { instance_id, snapshot: bootstrap.snapshot.clone().unwrap_or_default() })
    }

    /// Reads keys of a Secret that `field` of the resource names.
    async fn read_secret<const N: usize>(
        self,
        field: &'static str,
        name: &str,
        keys: [&str; N],
    ) -> Result<[Option<String>; N], Error> {
        let secret = self.round.client.get::<Secret>(self.resource.namespace(), name).await?;
        let secret = secret.ok_or_else(|| Error::Missing { field, missing: format!("the Secret {name}") })?;
        Ok(keys.map(|key| connection::entry(&secret, key).map(str::to_owned)))
    }

    /// The root password, if the resource turns authentication on.
    async fn password(self) -> Result<Option<String>, Error> {
        let auth = self.resource.spec.auth.as_ref().filter(|auth| auth.enabled);
        let Some(from) = auth.and_then(|auth| auth.root_password_secret.as_ref()) else { return Ok(None) };
        let field = "auth.rootPasswordSecret";
        let [password] = self.read_secret(field, &from.name, [&from.key]).await?;
        let missing = || Error::Missing { field, missing: format!("the key {} of the Secret {}", from.key, from.name) };
        password.ok_or_else(missing).map(Some)
    }

    async fn new_password(self, instance: &Instance) -> Result<Option<String>, Error> {
        let Some(password) = self.password().await? else { return Ok(None) };
        Ok((!self.round.api.is_root_password(instance, &password).await?).then_some(password))
    }

    async fn ca(self) -> Result<Option<Ca>, Error> {
        let Some(name) = &self.resource.spec.tls.ca_secret else { return Ok(None) };
        let field = "tls.caSecret";
        let [certificate, key, root] = self.read_secret(field, name, ["tls.crt", "tls.key", "ca.crt"]).await?;
        let missing = |key| Error::Missing { field, missing: format!("the key {key} of the Secret {name}") };
        let (certificate, key) =
            (certificate.ok_or_else(|| missing("tls.crt"))?, key.ok_or_else(|| missing("tls.key"))?);
        Ok(Some(Ca { certificate, key, root }))
    }

    /// An unusable CA counts as new, so that the API explains what is wrong with it.
    async fn new_ca(self, instance: &Instance, memory: &mut Memory) -> Result<Option<Ca>, Error> {
        let generation = self.resource.metadata.generation;
        if memory.ca_checked.is_some_and(|(at, checked)| at.elapsed() < RECHECK_CA && checked == generation) {
            return Ok(None);
        }
        let Some(ca) = self.ca().await? else { return Ok(None) };
        let known = self.call("DescribeEtcdCertificates", json!({ "InstanceId": instance.id })).await?;
        let (root, now) = (ca.root.as_deref().unwrap_or_default(), self.round.kubernetes.0.clock.now());
        let checked = CheckedCa::read(&ca.certificate, &ca.key, root, now);
        if checked.is_ok_and(|checked| checked.chain_fingerprint == text(&known["RequestedCaFingerprint"])) {
            memory.ca_checked = Some((Instant::now(), generation));
            return Ok(None);
        }
        Ok(Some(ca))
    }

    /// The instance's phase, endpoint, version and conditions.
    async fn observe(self, instance: &Instance) -> Result<Report, Error> {
        let listed = self.call("DescribeEtcdInstances", json!({ "InstanceIds": [instance.id] })).await?;
        let health = self.call("DescribeEtcdHealth", json!({ "InstanceId": instance.id })).await?;
        let shown = &listed["Etcds"][0];
        let status = InstanceStatus {
            instance_id: Some(instance.id.to_string()),
            endpoint: Some(text(&shown["Endpoint"]).to_owned()),
            version: shown["Version"].as_str().map(str::to_owned),
            ..in_phase(text(&shown["Status"]))
        };
        Ok(Report { status, health: health["Conditions"].as_array().cloned().unwrap_or_default(), ..Report::default() })
    }

    async fn converge(self, instance: &Instance, memory: &mut Memory) -> Result<Report, Error> {
        let Self { round, resource } = self;
        let owner = Owner { name: resource.key(), released: false, fields: requests::owned_fields(&resource.spec) };
        round.api.set_owner(instance, owner).await?;
        if resource.annotation(INSTANCE_ID) != Some(instance.id.as_str()) {
            round.client.patch_metadata(resource, json!({ "annotations": { INSTANCE_ID: instance.id } })).await?;
        }
        let mut report = self.observe(instance).await?;
        if instance.spec.requests.deleting {
            return Ok(report);
        }
        let has_served = !["creating", "restoring"].contains(&report.status.phase.as_str());
        self.change(instance, &mut report, memory).await;
        let secret = self.keep_secret(instance, has_served, &mut memory.connection).await;
        report.refusal = report.refusal.or(secret.err());
        let address = self.keep_address(instance, &mut report, &mut memory.connection).await;
        report.status.address = address.as_ref().ok().cloned();
        report.service = Some(address.map(drop));
        self.publish_events(instance, &mut memory.events).await;
        Ok(report)
    }

    /// Keeps the resource's Service and its names in the server certificate, and returns its URL.
    async fn keep_address(
        self,
        instance: &Instance,
        report: &mut Report,
        memory: &mut connection::Memory,
    ) -> Result<String, Error> {
        let names = requests::service_names(self.resource, &self.round.kubernetes.0.options);
        if names.is_empty() {
            return Err(Error::NoServiceName);
        }
        let address = self.keep_service(instance, memory).await?;
        let Some(request) = requests::add_names(instance, &names) else { return Ok(address) };
        // The user did not ask for this task, so it must not get in the way of a repair.
        if report.status.phase == "running" {
            self.send(request).await?;
            "updating".clone_into(&mut report.status.phase);
        }
        Err(Error::NamesPending)
    }

    /// Sends the first change that the service accepts. A refused change is reported, and does not block the others.
    async fn change(self, instance: &Instance, report: &mut Report, memory: &mut Memory) {
        let api = self.round.api;
        let is_idle = !api.is_changing(&instance.id) && ["running", "abnormal"].contains(&report.status.phase.as_str());
        let new_password = self.new_password(instance).await.unwrap_or_else(|error| {
            report.refusal = Some(error);
            None
        });
        let new_ca = self.new_ca(instance, memory).await.unwrap_or_else(|error| {
            report.refusal.get_or_insert(error);
            None
        });
        let storage_class = &self.resource.spec.storage_class;
        if storage_class.is_some() && *storage_class != instance.spec.cluster.storage_class {
            report.refusal.get_or_insert(Error::StorageClassDiffers);
        }
        let policy = api.default_policy(&instance.id);
        let current = Current {
            instance,
            policy: policy.as_deref(),
            new_password: new_password.as_deref(),
            new_ca: new_ca.as_ref(),
        };
        let changes = requests::changes(&self.resource.spec, current);
        report.is_pending = !changes.is_empty();
        for request in changes.into_iter().filter(|request| is_idle || request.timing != Timing::Idle) {
            let may_wait = !is_idle && request.timing == Timing::Early;
            match self.send(request).await {
                Ok(()) if is_idle || report.status.phase == "hibernated" => {
                    return "updating".clone_into(&mut report.status.phase);
                }
                Ok(()) => return,
                Err(error) if may_wait && is_denial(&error) => {}
                Err(error) => report.refusal = report.refusal.take().or(Some(error)),
            }
        }
        let wanted = &instance.spec.cluster.version;
        if is_idle && report.refusal.is_none() && report.status.version != Some(wanted.to_string()) {
            report.refusal = Some(Error::UpgradeFailed(wanted.clone()));
        }
    }

    /// Applies the deletion policy. The finalizer stays until the instance is gone, unless it would block the deletion of the
    /// namespace: the instance may be protected or paused, or cetcd may have lost its permissions there.
    async fn finalize(self, instance: Option<&Instance>, memory: &mut Memory) -> Result<(), Error> {
        let Self { round, resource } = self;
        let Some(instance) = instance else { return self.set_finalizer(false).await };
        if resource.spec.deletion_policy == DeletionPolicy::Retain {
            return self.release(instance).await;
        }
        let mut refusal = None;
        if !instance.spec.requests.deleting {
            let parameters = json!({ "InstanceId": instance.id });
            refusal = round.change(&resource.key(), "DeleteEtcdInstance", parameters).await.err();
        }
        // Any other failure may pass, and is retried.
        let is_final = refusal.as_ref().is_none_or(is_denial);
        if is_final && round.client.is_terminating(resource.namespace()).await.unwrap_or(false) {
            if let Some(error) = refusal {
                let (instance, resource) = (&instance.id, resource.key());
                tracing::warn!(%instance, resource, %error, "keeping an instance whose resource is deleted with its namespace");
            }
            return self.release(instance).await;
        }
        self.write(Report { refusal, is_pending: true, ..self.observe(instance).await? }, memory).await
    }

    /// Leaves the instance to API users, and lets the resource go.
    async fn release(self, instance: &Instance) -> Result<(), Error> {
        if let Some(owner) = instance.spec.meta.owner.clone() {
            self.round.api.set_owner(instance, Owner { released: true, ..owner }).await?;
        }
        self.set_finalizer(false).await
    }

    async fn set_finalizer(self, is_wanted: bool) -> Result<(), Error> {
        let metadata = &self.resource.metadata;
        let mut finalizers = metadata.finalizers.clone().unwrap_or_default();
        if finalizers.iter().any(|name| name == FINALIZER) == is_wanted {
            return Ok(());
        }
        finalizers.retain(|name| name != FINALIZER);
        finalizers.extend(is_wanted.then(|| FINALIZER.to_owned()));
        let patch = json!({ "finalizers": finalizers, "resourceVersion": metadata.resource_version });
        Ok(self.round.client.patch_metadata(self.resource, patch).await?)
    }

    fn is_reported_unserved(self) -> bool {
        status::ready(&self.resource.status.conditions).is_some_and(|ready| ready.reason == NOT_SERVED)
    }

    /// Another installation may serve the namespace, so a status that it may have written is left alone.
    async fn report_unserved(self, has_our_instance: bool, memory: &mut Memory) -> Result<(), Error> {
        let before = &self.resource.status;
        if !(before.conditions.is_empty() || has_our_instance || self.is_reported_unserved()) {
            return Ok(());
        }
        let status = InstanceStatus { phase: UNKNOWN.to_owned(), ..before.clone() };
        self.write(Report::refused(status, Error::NotServed(self.resource.namespace().to_owned())), memory).await
    }

    /// Writes the status if it has changed or a heartbeat is due.
    async fn write(self, report: Report, memory: &mut Memory) -> Result<(), Error> {
        let Self { round, resource } = self;
        let (before, now) = (&resource.status, round.kubernetes.0.clock.now());
        let mut status = report.into_status(resource, now);
        // The CRD of an earlier release drops the address and the heartbeat, so neither can tell when to write.
        let is_same = *before == InstanceStatus { address: before.address.clone(), ..status.clone() };
        if is_same && memory.status_written_at.is_some_and(|at| at.elapsed() < HEARTBEAT) {
            return Ok(());
        }
        status.last_heartbeat_time = Some(Time(now));
        round.client.patch_status(resource, &status).await?;
        memory.status_written_at = Some(Instant::now());
        events::publish_readiness(round, resource, &before.conditions, &status.conditions).await;
        Ok(())
    }
}
