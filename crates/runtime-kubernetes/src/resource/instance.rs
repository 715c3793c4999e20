//! Reconciles one `EtcdInstance`.

use std::time::Duration;

use cetcd_api::{
    Action, RequestOf,
    actions::{
        CancelEtcdTaskRequest, DescribeEtcdHealthRequest, DescribeEtcdInstancesRequest, EnableEtcdArchive,
        RecoverEtcdInstanceRequest,
    },
    structures::EtcdSharedHost,
};
use cetcd_core::{
    Instance,
    desired::owner::{Field, Owner, namespace_of},
    report::condition::ConditionKind,
};
use cetcd_rules::cluster::planned::PlannedOutages;
use k8s_openapi::{api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::Time};
use serde_json::json;
use tokio::time::Instant;

use super::{
    Error, Progress, ReconcileContext, advice, ca, client_auth, connection, events, recovery,
    requests::{self, CurrentState, Request, Timing},
    restore::{self, Outcome},
    schema::{EtcdInstance, InstanceStatus},
    status::{self, MEMBERS_SPREAD, NOT_SERVED, NoteCondition, Report},
    users,
};

/// Annotation: the ID of the resource's instance. Unlike the status, it survives a backup and restore of the resource.
const INSTANCE_ID_ANNOTATION: &str = "cetcd.io/instance-id";
/// The phase of a resource whose instance is not being observed.
const UNKNOWN_PHASE: &str = "unknown";
/// An unchanged status is written this often.
const HEARTBEAT_INTERVAL: Duration = Duration::from_mins(1);

/// State that is kept between reconciliations of a resource. Its only purpose is to avoid repeated requests.
#[derive(Default)]
pub struct ReconcilerState {
    status_written_at: Option<Instant>,
    ca: ca::LastCaCheck,
    restore: restore::LastRefusal,
    missing_backup: restore::MissingBackup,
    archive: restore::LastRefusal,
    pub connection: connection::ConnectionChecks,
    pub users: users::UserChecks,
    pub events: events::PublishedEvents,
}

#[derive(Clone, Copy)]
pub struct Reconciler<'a> {
    pub round: ReconcileContext<'a>,
    pub resource: &'a EtcdInstance,
}

fn status_with_phase(phase: &str) -> InstanceStatus {
    InstanceStatus { phase: phase.to_owned(), ..InstanceStatus::default() }
}

/// The status for an instance that is not observed. It says nothing about backups.
fn unobserved_status(before: &InstanceStatus) -> InstanceStatus {
    InstanceStatus { phase: UNKNOWN_PHASE.to_owned(), recovery: None, ..before.clone() }
}

fn spread_note(shared: &[EtcdSharedHost]) -> NoteCondition {
    if shared.is_empty() {
        return NoteCondition {
            kind: MEMBERS_SPREAD,
            holds: true,
            reason: "SeparateNodes",
            message: "No members share a node.".to_owned(),
        };
    }
    let summaries: Vec<&str> = shared.iter().map(|host| host.summary.as_str()).collect();
    let message = format!("{} cetcd moves a member when it sees a free node.", summaries.join(" "));
    NoteCondition { kind: MEMBERS_SPREAD, holds: false, reason: "SharedNode", message }
}

fn options_note(instance: &Instance) -> Option<NoteCondition> {
    let cluster = &instance.spec.cluster;
    let message = cluster.options.ineffective_options_warning(cluster.security.https)?.en;
    Some(NoteCondition { kind: status::OPTIONS_EFFECTIVE, holds: false, reason: "NoEffect", message })
}

impl<'a> Reconciler<'a> {
    pub async fn reconcile(self, memory: &mut ReconcilerState) -> Result<(), Error> {
        let Self { round, resource } = self;
        let recorded = resource.status.instance_id.as_deref().or_else(|| resource.annotation(INSTANCE_ID_ANNOTATION));
        let known = recorded.and_then(|id| self.owned_instance(Some(id)));
        let is_served = round.serves_namespace(resource.namespace());
        if resource.is_terminating() {
            // An unserved resource with an unknown instance may belong to another installation.
            let is_ours = is_served || known.is_some() || self.is_reported_unserved();
            // A resource that never took over the instance of its name must not delete it.
            let instance =
                self.owned_instance(recorded).filter(|_| recorded.is_some() || resource.status.phase != UNKNOWN_PHASE);
            return if is_ours { self.finalize(instance, memory).await } else { Ok(()) };
        }
        if !is_served {
            return self.report_unserved(known.is_some(), memory).await;
        }
        let policy = self.apply_deletion_policy().await?;
        let mut report = match self.find_instance(recorded).await {
            Ok(Some(instance)) if instance.spec.requests.is_being_deleted() && recorded.is_none() => {
                // This instance belongs to an earlier resource with the same name. A new one is created when it is
                // gone.
                Report { status: status_with_phase("creating"), ..Report::default() }
            }
            Ok(Some(instance)) if self.replaces_unstarted_instance(instance) => {
                match self.delete_unstarted_instance(instance).await {
                    Ok(()) => Report { status: status_with_phase("creating"), ..Report::default() },
                    Err(error) => Report::refused(status_with_phase(UNKNOWN_PHASE), error),
                }
            }
            Ok(Some(instance)) => self.converge(instance, memory).await?,
            Ok(None) => Report {
                status: status_with_phase("creating"),
                refusal: self.create_instance(memory).await.err(),
                ..Report::default()
            },
            Err(error) => Report::refused(unobserved_status(&resource.status), error),
        };
        report.notes.push(policy);
        self.write_status(report, memory).await
    }

    pub async fn query_api<A: Action>(self, request: &(impl RequestOf<A> + Sync)) -> Result<A::Response, Error> {
        let parameters = json!(request);
        let response = self.round.api.call(&self.resource.key(), A::INFO.name, parameters).await?;
        serde_json::from_value(response).map_err(|_| cetcd_api::Error::internal().into())
    }

    pub async fn send_change(self, request: Request) -> Result<(), Error> {
        self.round.send_after_dry_run(&self.resource.key(), request).await
    }

    /// Deletes an instance that never started. Also removes the annotation with its ID, which the resource has if its
    /// manifest was exported from the earlier resource.
    async fn delete_unstarted_instance(self, instance: &Instance) -> Result<(), Error> {
        if self.resource.annotation(INSTANCE_ID_ANNOTATION).is_some() {
            self.round
                .client
                .patch_metadata(self.resource, json!({ "annotations": { INSTANCE_ID_ANNOTATION: null } }))
                .await?;
        }
        let deleted = self.send_change(requests::deletion(&instance.id, false)).await;
        deleted.map_err(|error| error.with_advice("To leave that instance alone, give this resource another name."))
    }

    /// The instance that a resource of this name created. With an `id`, only that one.
    fn owned_instance(self, id: Option<&str>) -> Option<&'a Instance> {
        self.round.instances_owned_by(&self.resource.key()).find(|one| id.is_none_or(|id| one.id.as_str() == id))
    }

    /// Finds the resource's instance.
    ///
    /// Returns `None` only if nothing shows that the resource ever had one. If the store has forgotten a cluster, its
    /// clients must not be pointed at a new one.
    async fn find_instance(self, recorded: Option<&str>) -> Result<Option<&'a Instance>, Error> {
        let id = match recorded {
            Some(id) => Some(id.to_owned()),
            None => self.instance_in_secret().await?,
        };
        match (self.owned_instance(id.as_deref()), id) {
            (None, Some(id)) => self.assigned_instance(id).map(Some),
            (found, _) => Ok(found),
        }
    }

    async fn create_instance(self, memory: &mut ReconcilerState) -> Result<(), Error> {
        self.check_old_claim().await?;
        // Nothing is created for a resource whose Secrets are missing.
        let password = self.read_root_password().await?;
        let ca = self.read_ca_secret().await?;
        let bootstrap = self.resource.spec.bootstrap.as_ref();
        let source = bootstrap.map(|bootstrap| self.bootstrap_source(bootstrap)).transpose()?;
        source.iter().try_for_each(|source| self.check_source_client_auth(&source.instance_id))?;
        let point = bootstrap.and_then(|bootstrap| bootstrap.point_in_time.as_ref());
        let advised =
            |error: Error| error.with_advice("No instance was created. Correct `spec`, or delete this resource.");
        let attempt = Box::pin(async {
            let data = match source {
                Some(source) => Some(self.build_restore_request(source, point).await.map_err(advised)?),
                None => None,
            };
            let request =
                requests::creation(self.resource, &self.round.kubernetes.0.options, data, ca.as_ref(), password)?;
            self.send_change(request).await.map_err(advised)
        });
        if point.is_some() { self.attempt_with_backoff(&mut memory.restore, attempt).await } else { attempt.await }
    }

    /// Fails if an instance restored from the instance `id` would authenticate clients differently than the resource
    /// describes.
    fn check_source_client_auth(self, id: &str) -> Result<(), Error> {
        let namespace = self.resource.namespace();
        let is_ours =
            |one: &Instance| one.spec.meta.owner.as_ref().is_some_and(|owner| namespace_of(&owner.name) == namespace);
        let source = self.round.instances.iter().find(|one| one.id.as_str() == id && is_ours(one));
        let deleted =
            self.round.deleted.iter().find(|(one, owner)| one.as_str() == id && namespace_of(owner) == namespace);

        let outline = deleted.and_then(|(id, _)| self.round.api.inherited_settings(id));
        client_auth::check_source(&self.resource.spec, source.map(|source| &source.spec), outline.as_ref())
    }

    /// Reads keys of a Secret that `field` of the resource names.
    pub async fn read_secret<const N: usize>(
        self,
        field: &'static str,
        name: &str,
        keys: [&str; N],
    ) -> Result<[Option<String>; N], Error> {
        let secret = self.round.client.get::<Secret>(self.resource.namespace(), name).await?;
        let secret = secret.ok_or_else(|| Error::Missing { field, missing: format!("the Secret {name}") })?;
        Ok(keys.map(|key| connection::secret_value(&secret, key).map(str::to_owned)))
    }

    /// The root password, if the resource turns authentication on.
    async fn read_root_password(self) -> Result<Option<String>, Error> {
        let auth = self.resource.spec.auth.as_ref().filter(|auth| auth.enabled);
        let Some(from) = auth.and_then(|auth| auth.root_password_secret.as_ref()) else { return Ok(None) };
        let field = "auth.rootPasswordSecret";
        let [password] = self.read_secret(field, &from.name, [&from.key]).await?;
        let missing = || Error::Missing { field, missing: format!("the key {} of the Secret {}", from.key, from.name) };
        password.ok_or_else(missing).map(Some)
    }

    async fn unapplied_root_password(self, instance: &Instance) -> Result<Option<String>, Error> {
        let Some(password) = self.read_root_password().await? else { return Ok(None) };
        Ok((!self.round.api.is_root_password(instance, &password).await?).then_some(password))
    }

    /// The instance's phase, endpoint, version, conditions and restorable data.
    pub async fn observe(self, instance: &Instance) -> Result<Report, Error> {
        let id = instance.id.to_string();
        let listed = self
            .query_api(&DescribeEtcdInstancesRequest { instance_ids: Some(vec![id.clone()]), ..Default::default() })
            .await?;
        let health = self.query_api(&DescribeEtcdHealthRequest { instance_id: id.clone() }).await?;
        let shown = listed.etcds.into_iter().flatten().next().unwrap_or_default();
        let restorable = self.describe_recovery(&id, false).await?;
        let now = self.round.now();
        let recorded = self.round.api.progress(instance, now).status;
        let token = recovery::restore_token(instance, &recorded);
        let stale_since = health.stale_since.as_deref().and_then(|time| time.parse().ok());
        let status = InstanceStatus {
            recovery: Some(recovery::status(&restorable, token)),
            instance_id: Some(id),
            endpoint: Some(shown.endpoint.unwrap_or_default()),
            version: Some(shown.version),
            ..status_with_phase(status::phase(&shown.status, &recorded, stale_since, now))
        };
        Ok(Report {
            status,
            recovery: restorable,
            is_planned_outage: recorded.fails_due_to_planned_stop(ConditionKind::Quorum, now),
            health: health.conditions.unwrap_or_default(),
            waiting: health.activity.filter(|activity| activity.waiting).map(|activity| activity.reason),
            notes: Vec::from_iter(health.shared_hosts.as_deref().map(spread_note)),
            ..Report::default()
        })
    }

    async fn converge(self, instance: &Instance, memory: &mut ReconcilerState) -> Result<Report, Error> {
        let Self { round, resource } = self;
        let premature_restore = self.premature_restore(instance, &mut memory.missing_backup).await?;
        let (is_premature, fields) = (premature_restore.is_some(), requests::owned_fields(&resource.spec));
        let lists_users = resource.spec.users.is_some();
        let owner = Owner { lists_users, premature_restore, ..Owner::with_fields(resource.key(), fields) };
        round.api.set_owner(instance, owner).await?;
        if resource.annotation(INSTANCE_ID_ANNOTATION) != Some(instance.id.as_str()) {
            round
                .client
                .patch_metadata(resource, json!({ "annotations": { INSTANCE_ID_ANNOTATION: instance.id } }))
                .await?;
        }
        let mut report = self.observe(instance).await?;
        if instance.spec.requests.is_being_deleted() {
            return Ok(report);
        }
        let has_served = !["creating", "restoring"].contains(&report.status.phase.as_str());
        let progress = round.api.progress(instance, round.now());
        report.advice = advice::for_instance(instance, &progress, &report.recovery, round.now());
        report.notes.extend(self.creation_notes(instance));
        report.notes.extend(options_note(instance));
        report.notes.extend(self.predecessor_note(instance).await?);
        self.restore_or_change(instance, &progress, is_premature, &mut report, memory).await;
        let secret = self.ensure_connection_secret(instance, has_served, &mut memory.connection).await;
        report.refusal = report.refusal.or(secret.err());
        Box::pin(self.apply_users(instance, &progress.status, has_served, &mut report, &mut memory.users)).await;
        let address = self.ensure_service_address(instance, &mut report, &mut memory.connection).await;
        report.status.address = address.as_ref().ok().cloned();
        report.service = Some(address.map(drop));
        self.publish_events(instance, &mut memory.events).await;
        Ok(report)
    }

    /// Maintains the resource's Service and its names in the server certificate, and returns its URL.
    async fn ensure_service_address(
        self,
        instance: &Instance,
        report: &mut Report,
        memory: &mut connection::ConnectionChecks,
    ) -> Result<String, Error> {
        let names = requests::service_names(self.resource, &self.round.kubernetes.0.options);
        if names.is_empty() {
            return Err(Error::NoServiceName);
        }
        let address = self.ensure_alias_service(instance, memory).await?;
        let Some(request) = requests::add_certificate_names(instance, &names) else { return Ok(address) };
        // The user did not ask for this change, so it is requested only while the instance is running and cannot delay
        // a repair.
        if report.status.phase == "running" {
            self.send_change(request).await?;
            "updating".clone_into(&mut report.status.phase);
        }
        Err(Error::NamesPending)
    }

    /// Requests a restore or the next change. A restore comes first, because other changes may be waiting for the data.
    async fn restore_or_change(
        self,
        instance: &Instance,
        progress: &Progress,
        is_premature: bool,
        report: &mut Report,
        memory: &mut ReconcilerState,
    ) {
        let mut refusal = None;
        if let Some(wanted) = &self.resource.spec.restore {
            match self.reconcile_restore(instance, &progress.status, wanted, is_premature, &mut memory.restore).await {
                Outcome::Accepted(note) => {
                    report.notes.push(note);
                    report.advice = None;
                    return "restoring".clone_into(&mut report.status.phase);
                }
                Outcome::Refused(note, error) => {
                    report.notes.push(note);
                    refusal = Some(error);
                }
                Outcome::NotRequested(note) => report.notes.push(note),
            }
        }
        self.request_next_change(instance, progress, report, memory).await;
        report.refusal = refusal.or(report.refusal.take());
    }

    /// Sends the first change that the service accepts. A refused change is reported, and does not block the others.
    async fn request_next_change(
        self,
        instance: &Instance,
        progress: &Progress,
        report: &mut Report,
        memory: &mut ReconcilerState,
    ) {
        let api = self.round.api;
        let is_idle = progress.task.is_none() && ["running", "abnormal"].contains(&report.status.phase.as_str());
        let new_password = self.unapplied_root_password(instance).await.unwrap_or_else(|error| {
            report.refusal = Some(error);
            None
        });
        let ca = self.ca_step(instance, &progress.status, &mut memory.ca).await.unwrap_or_else(|error| {
            report.refusal.get_or_insert(error);
            ca::CaStep::default()
        });
        report.notes.extend(ca.note);
        if let Err(error) = client_auth::check_existing(&self.resource.spec, &instance.spec) {
            report.refusal.get_or_insert(error);
        }
        let policy = api.default_policy(&instance.id);
        let current = CurrentState {
            instance,
            policy: policy.as_deref(),
            new_password: new_password.as_deref(),
            new_ca: ca.new.as_ref(),
        };
        let mut changes = Vec::from_iter(ca.end_overlap);
        changes.extend(requests::changes(&self.resource.spec, current));
        // After a failed upgrade, the instance still asks for the failed version, and a request for the running one is
        // a no-op.
        let has_version = progress.status.version(&instance.spec).to_string() == self.resource.spec.version;
        changes.retain(|request| !has_version || request.field != Field::Version.path());
        if self.resource.spec.archive.as_ref().is_some_and(|one| one.enabled && one.optional) && !api.can_archive() {
            changes.retain(|request| request.action != EnableEtcdArchive::INFO.name);
            let message = "The archive is off, because pods cannot upload to the service's `backup.url`. They need a \
                           bucket, such as an `s3://` location, and for some also the chart value `backup.podSecret`."
                .to_owned();
            report.notes.push(NoteCondition { kind: "ArchiveSupported", holds: false, reason: "NoBucket", message });
        } else if let Some(obstacle) = instance.spec.meta.archive_off_because() {
            let has_gone = obstacle == cetcd_core::desired::default_archive::Obstacle::NoBucket && api.can_archive();
            let (reason, message) = if has_gone {
                (
                    "NotEnabled",
                    "The archive was left off while pods had no bucket. To turn it on, set `spec.archive.enabled`."
                        .to_owned(),
                )
            } else {
                let reason = if api.can_archive() { "StorageUnsuitable" } else { "NoBucket" };
                (reason, format!("The archive is off, because {}.", obstacle.cause().0))
            };
            report.notes.push(NoteCondition { kind: "ArchiveSupported", holds: false, reason, message });
        }
        changes.extend(self.unblocking_request(instance, progress));
        changes.extend(super::data_loss::accept_loss_request(self.resource, instance, &progress.status));
        report.advice = super::data_loss::with_advice(report.advice.take(), &progress.status);
        report.is_pending = !changes.is_empty() || ca.is_imminent;
        for request in changes.into_iter().filter(|request| is_idle || request.timing != Timing::Idle) {
            let (may_wait, field) = (!is_idle && request.timing == Timing::Early, request.field);
            let tries_uploads = request.action == EnableEtcdArchive::INFO.name;
            let sent = Box::pin(self.send_change(request));
            match if tries_uploads { self.attempt_with_backoff(&mut memory.archive, sent).await } else { sent.await } {
                Ok(()) if is_idle || report.status.phase == "hibernated" => {
                    return "updating".clone_into(&mut report.status.phase);
                }
                Ok(()) => return,
                Err(error) if may_wait && error.is_denial() => {}
                Err(error) => {
                    report.refusal = report.refusal.take().or_else(|| Some(advice::add_field_advice(error, field)));
                }
            }
        }
        let wanted = &instance.spec.cluster.version;
        if is_idle && report.refusal.is_none() && report.status.version.as_ref() != Some(&self.resource.spec.version) {
            let running = report.status.version.clone().unwrap_or_default();
            report.refusal = Some(Error::UpgradeFailed { wanted: wanted.clone(), running });
        }
    }

    /// A recovery that the user has approved, or the cancellation of a stuck task that the resource no longer asks for.
    fn unblocking_request(self, instance: &Instance, progress: &Progress) -> Option<Request> {
        if advice::recovery_code(progress)
            .is_some_and(|code| self.resource.annotation(advice::RECOVER_ANNOTATION) == Some(code.as_str()))
        {
            return Some(Request::new(&RecoverEtcdInstanceRequest {
                instance_id: instance.id.to_string(),
                accept_loss: advice::needs_accept_loss(&progress.status).then_some(true),
                ..Default::default()
            }));
        }
        let cancel =
            |task: &String| Request::for_field("", Timing::Early, &CancelEtcdTaskRequest { task_id: task.clone() });
        if let Some(task) =
            advice::failing_restore_task(instance, progress).filter(|_| self.resource.spec.restore.is_none())
        {
            return Some(cancel(task));
        }
        let task = progress.task.as_ref().filter(|task| advice::is_stuck(task, self.round.now()))?;
        requests::withdraws_task_change(&self.resource.spec, task.before.as_deref()?, &instance.spec)
            .then(|| cancel(&task.id))
    }

    fn is_reported_unserved(self) -> bool {
        status::ready_condition(&self.resource.status.conditions).is_some_and(|ready| ready.reason == NOT_SERVED)
    }

    /// Reports that the namespace is not served. Another installation may serve it, so a status that it may have
    /// written is left alone.
    async fn report_unserved(self, has_our_instance: bool, memory: &mut ReconcilerState) -> Result<(), Error> {
        let before = &self.resource.status;
        if !(before.conditions.is_empty() || has_our_instance || self.is_reported_unserved()) {
            return Ok(());
        }
        let status = unobserved_status(before);
        self.write_status(Report::refused(status, Error::NotServed(self.resource.namespace().to_owned())), memory).await
    }

    /// Writes the status if it has changed or a heartbeat is due.
    pub async fn write_status(self, report: Report, memory: &mut ReconcilerState) -> Result<(), Error> {
        let Self { round, resource } = self;
        if round.is_outdated() {
            return Err(Error::Outdated);
        }
        let (before, now) = (&resource.status, round.kubernetes.0.clock.now());
        let mut status = report.into_status(resource, now);
        if status::is_equivalent(before, &status)
            && memory.status_written_at.is_some_and(|at| at.elapsed() < HEARTBEAT_INTERVAL)
        {
            return Ok(());
        }
        status.last_heartbeat_time = Some(Time(now));
        round.client.patch_status(resource, &status, round.serves_namespace(resource.namespace())).await?;
        memory.status_written_at = Some(Instant::now());
        events::publish_readiness(round, resource, &before.conditions, &status.conditions).await;
        events::publish_notes(round, resource, &before.conditions, &status.conditions).await;
        Ok(())
    }
}
