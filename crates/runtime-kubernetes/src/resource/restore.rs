//! Resolves `spec.bootstrap` and `spec.restore` to requests.

use std::time::Duration;

use cetcd_api::actions::{
    DescribeEtcdMembersRequest, DescribeEtcdRecoveryRequest, DescribeEtcdRecoveryResponse, RestoreEtcdSnapshotRequest,
};
use cetcd_core::{Instance, Status};
use jiff::Timestamp;
use serde_json::json;
use tokio::time::Instant;

use super::{
    Error, backup,
    instance::Reconciler,
    recovery::{self, REASON_RESTORED, REASON_RESTORING},
    requests::{Request, RestoreSource},
    schema::{BackupPhase, Bootstrap, EtcdBackup, PointInTime, Restore},
    status::{NoteCondition, RESTORE_APPLIED},
    subject::Subject,
};

/// The delay before a refused request for a point in time or an archive is repeated. These requests use the backup
/// storage.
const REFUSAL_RETRY_DELAY: Duration = Duration::from_secs(30);

/// How long a restore waits for a backup that does not exist. Manifests that are applied together arrive in any order.
const MISSING_BACKUP_TIMEOUT: Duration = Duration::from_mins(1);

/// The last refusal of a request that uses the backup storage: the resource's generation, the time and the message.
#[derive(Default)]
pub struct LastRefusal(Option<(Option<i64>, Instant, String)>);

/// The restore request whose backup does not exist, and since when.
#[derive(Default)]
pub struct MissingBackup(Option<(String, Instant)>);

impl MissingBackup {
    fn is_overdue(&mut self, request: &str, is_missing: bool) -> bool {
        let since = self.0.take().filter(|(known, _)| known == request).map_or_else(Instant::now, |(_, since)| since);
        self.0 = is_missing.then(|| (request.to_owned(), since));
        is_missing && since.elapsed() >= MISSING_BACKUP_TIMEOUT
    }
}

/// The outcome of `spec.restore` in one round.
pub enum Outcome {
    Accepted(NoteCondition),
    Refused(NoteCondition, Error),
    NotRequested(NoteCondition),
}

impl<'a> Reconciler<'a> {
    pub async fn describe_recovery(self, id: &str, refresh: bool) -> Result<DescribeEtcdRecoveryResponse, Error> {
        self.query_api(&DescribeEtcdRecoveryRequest { instance_id: id.to_owned(), refresh: Some(refresh) }).await
    }

    pub fn find_backup(self, name: &str) -> Option<&'a EtcdBackup> {
        self.round.backups.iter().find(|one| one.namespace() == self.resource.namespace() && one.name() == name)
    }

    fn source_in_backup(self, field: &'static str, name: &str) -> Result<RestoreSource, Error> {
        let found = self
            .find_backup(name)
            .ok_or_else(|| Error::Missing { field, missing: format!("the EtcdBackup {name}") })?;
        let is_open = matches!(found.status.phase, BackupPhase::Pending | BackupPhase::Running);
        backup::requested_snapshot(found).filter(|_| !is_open).ok_or_else(|| Error::BackupIncomplete(name.to_owned()))
    }

    /// Resolves the names in `spec.bootstrap`. The service checks that the backups belong to this namespace.
    pub fn bootstrap_source(self, bootstrap: &Bootstrap) -> Result<RestoreSource, Error> {
        if let Some(name) = &bootstrap.backup {
            return self.source_in_backup("bootstrap.backup", name);
        }
        let instance_id = match &bootstrap.instance {
            Some(name) => {
                let missing =
                    || Error::Missing { field: "bootstrap.instance", missing: format!("the instance {name}") };
                let owner = format!("{}/{name}", self.resource.namespace());
                self.round.instances_owned_by(&owner).next().ok_or_else(missing)?.id.to_string()
            }
            None => bootstrap.instance_id.clone().unwrap_or_default(),
        };
        Ok(RestoreSource { instance_id, snapshot: bootstrap.snapshot.clone().unwrap_or_default() })
    }

    /// The request for a point in time of the source's instance, or else for its snapshot.
    pub async fn build_restore_request(
        self,
        source: RestoreSource,
        point: Option<&PointInTime>,
    ) -> Result<RestoreEtcdSnapshotRequest, Error> {
        let RestoreSource { instance_id, snapshot } = source;
        let Some(point) = point else {
            return Ok(RestoreEtcdSnapshotRequest { instance_id, snapshot_name: Some(snapshot), ..Default::default() });
        };
        match recovery::point_in_time_request(&instance_id, point) {
            Some(request) => Ok(request),
            None => recovery::newest_data_request(
                &instance_id,
                &self.describe_recovery(&instance_id, true).await?,
                point.accept_loss,
            ),
        }
    }

    /// Makes an attempt that uses the storage, unless it failed recently and the resource is unchanged.
    pub async fn attempt_with_backoff(
        self,
        memory: &mut LastRefusal,
        attempt: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let generation = self.resource.metadata.generation;
        if let Some((_, _, message)) =
            memory.0.as_ref().filter(|last| last.0 == generation && last.1.elapsed() < REFUSAL_RETRY_DELAY)
        {
            return Err(Error::Earlier(message.clone()));
        }
        let outcome = attempt.await;
        let refusal = outcome.as_ref().err().filter(|_| !self.round.is_outdated());
        memory.0 = refusal.map(|error| (generation, Instant::now(), error.to_string()));
        outcome
    }

    /// The new value of [`cetcd_core::desired::owner::Owner::premature_restore`].
    ///
    /// The value is kept in the store, so it survives a restart of cetcd and the recreation of the resource from the
    /// same manifest.
    pub async fn premature_restore(
        self,
        instance: &Instance,
        missing: &mut MissingBackup,
    ) -> Result<Option<String>, Error> {
        let wanted = self.resource.spec.restore.as_ref();
        let Some(open) = wanted.filter(|wanted| recovery::restore_id_for_token(instance, &wanted.token).is_none())
        else {
            *missing = MissingBackup::default();
            return Ok(None);
        };
        let request = json!(open).to_string();
        let known = instance.spec.meta.owner.as_ref().and_then(|owner| owner.premature_restore.as_ref());
        let is_premature = match &open.point_in_time {
            _ if known == Some(&request) => true,
            Some(point) => self.is_in_future(instance.id.as_str(), point).await?,
            None => missing.is_overdue(&request, !self.has_backup(instance, open)),
        };
        Ok(is_premature.then_some(request))
    }

    /// Whether the backup or snapshot that a restore names exists, in any state.
    fn has_backup(self, instance: &Instance, wanted: &Restore) -> bool {
        let snapshot = |name: &String| self.round.api.snapshot(self.resource.namespace(), &instance.id, name);
        wanted.backup.as_ref().is_some_and(|name| self.find_backup(name).is_some())
            || wanted.snapshot.as_ref().and_then(snapshot).is_some()
    }

    async fn is_in_future(self, id: &str, point: &PointInTime) -> Result<bool, Error> {
        let Some(revision) = point.revision else {
            let time = point.time.as_ref().and_then(|time| time.parse::<Timestamp>().ok());
            return Ok(time.is_some_and(|time| time > self.round.now()));
        };
        let stored = self.describe_recovery(id, false).await?;
        if stored.ranges.iter().chain(&stored.gaps).any(|span| revision <= span.last_revision) {
            return Ok(false);
        }
        let members = self.query_api(&DescribeEtcdMembersRequest { instance_id: id.to_owned() }).await?.members;
        Ok(match members.iter().flatten().filter_map(|member| member.revision).max() {
            Some(current) => revision.unsigned_abs() > current,
            // A lost cluster creates no new revision while this token is valid, and its storage may just be unreadable.
            None => stored.state == recovery::STATE_SERVING,
        })
    }

    /// Requests the restore in place if its token is the current one.
    pub async fn reconcile_restore(
        self,
        instance: &Instance,
        status: &Status,
        wanted: &Restore,
        is_premature: bool,
        memory: &mut LastRefusal,
    ) -> Outcome {
        let token = &wanted.token;
        let known = self.resource.status.conditions.iter().find(|one| one.type_ == RESTORE_APPLIED);
        // A store that was recovered from an older copy has forgotten the restore, but the resource has not.
        let was_restored = known
            .is_some_and(|one| one.reason == REASON_RESTORED && Subject::of_restore(token).is_subject_of(&one.message));
        if was_restored || *token != recovery::restore_token(instance, status) {
            return Outcome::NotRequested(recovery::inactive_token_note(instance, status, token, was_restored));
        }
        if is_premature {
            let (outcome, error) = match wanted.point_in_time {
                Some(_) => ("named a future moment, and will not start.", Error::PrematureRestore),
                None => ("named a backup that did not exist, and will not start.", Error::NoSuchBackup),
            };
            return Outcome::Refused(recovery::restore_note(token, "RestoreRefused", outcome), error);
        }
        let attempt = Box::pin(self.request_restore(instance, wanted));
        match if wanted.point_in_time.is_some() {
            self.attempt_with_backoff(memory, attempt).await
        } else {
            attempt.await
        } {
            Ok(()) => Outcome::Accepted(recovery::restore_note(token, REASON_RESTORING, "is in progress.")),
            Err(error) => Outcome::Refused(
                recovery::restore_note(token, "RestorePending", "has not started. The condition Ready has the cause."),
                error.with_advice("The restore starts as soon as it is accepted. Correct or remove `spec.restore`."),
            ),
        }
    }

    async fn request_restore(self, instance: &Instance, wanted: &Restore) -> Result<(), Error> {
        let (instance_id, point) = (instance.id.to_string(), wanted.point_in_time.as_ref());
        let is_newest = point.is_some_and(|point| point.latest && point.timeline.is_none());
        if is_newest && self.describe_recovery(&instance_id, false).await?.state == recovery::STATE_SERVING {
            return Err(Error::HasNewestData);
        }
        let source = match &wanted.backup {
            Some(name) => self.source_in_backup("restore.backup", name)?,
            None => RestoreSource { instance_id, snapshot: wanted.snapshot.clone().unwrap_or_default() },
        };
        // A request with another instance's snapshot would replace the data of that instance.
        if source.instance_id != instance.id.as_str() {
            return Err(Error::OtherInstance(source.instance_id));
        }
        let data = self.build_restore_request(source, point).await?;
        let request =
            RestoreEtcdSnapshotRequest { skip_backup: wanted.skip_backup, restore_users: wanted.restore_users, ..data };
        self.send_change(Request::new(&request)).await
    }

    /// See [`recovery::predecessor_note`].
    pub async fn predecessor_note(self, instance: &Instance) -> Result<Option<NoteCondition>, Error> {
        let (key, mut predecessors) = (self.resource.key(), Vec::new());
        for (id, _) in self.round.deleted.iter().filter(|(_, owner)| *owner == key) {
            match self.describe_recovery(id.as_str(), false).await {
                Ok(recovery) => predecessors.push((id.to_string(), recovery)),
                // Its last backup has just expired, or it is in another region.
                Err(Error::Api(error)) if error.code() == cetcd_api::Code::ResourceNotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(recovery::predecessor_note(instance, predecessors))
    }
}
