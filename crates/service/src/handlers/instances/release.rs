//! ReleaseEtcdInstance. The first call returns the files and stores nothing, so an abandoned release needs no cleanup. The
//! second call confirms those files and records the request. See `docs/design/reconciler.md#releasing-an-instance`.

mod files;
mod pods;
pub(crate) mod snapshot;
mod systemd;

use std::time::Duration;

use async_trait::async_trait;
use cetcd_api::{
    Effect, Error, Text,
    actions::{ReleaseEtcdInstance, ReleaseEtcdInstanceRequest, ReleaseEtcdInstanceResponse},
    refusal,
};
use cetcd_core::{
    Instance, InstanceId, Status, Task,
    desired::{
        instance::{AutoCompaction, CompactionMode, RunConfig},
        task::TaskKind,
    },
    effects::{
        member::{MemberSpec, Start},
        release::Site,
    },
    recorded::{internet::shared_urls, status::Phase},
    report::{reason::Fact, suggestion::Suggestion},
};
use cetcd_rules::changes::progress::phase;
use cetcd_store::{
    Compare, Txn,
    records::{self, InstanceCertificates},
};

use self::files::{Member, ReleaseFiles};
use crate::{
    Context, Handler, Service,
    changes::{admission::Intent, commit::store_error},
    handlers::state_words::localized_state_name,
    steps::SuggestionExt,
};

/// The longest wait for a runtime to describe one member.
const SITE_LOOKUP_TIMEOUT: Duration = Duration::from_secs(20);

/// The history that released members keep, if the owner has chosen none. The history budget keeps at least this much.
const RELEASED_RETENTION: &str = "1h";

/// Asks the runtimes where members run.
#[async_trait]
pub trait MemberSites: Send + Sync + 'static {
    /// Describes one member. Changes nothing.
    async fn site(&self, instance: &Instance, member: &MemberSpec, subnet_id: &str) -> Result<Site, SiteError>;

    /// Describes the shortage, if `count` empty members on this host would take the space that the running ones need.
    async fn lack_of_room(&self, _count: u32) -> Option<String> {
        None
    }

    /// The users and roles in a member's database. `None` if they cannot be read.
    async fn stored_users(
        &self,
        _instance: &Instance,
        _ordinal: u32,
    ) -> Option<cetcd_core::security::users::UserTable> {
        None
    }
}

/// Why it is unknown where a member runs.
#[derive(Debug, thiserror::Error)]
pub enum SiteError {
    /// This control plane does not have the instance's runtime.
    #[error("the instance's runtime is not in the `networks` setting")]
    NoRuntime,
    /// The runtime did not respond in time.
    #[error("the runtime did not respond within {} s", SITE_LOOKUP_TIMEOUT.as_secs())]
    Timeout,
    /// The runtime failed.
    #[error(transparent)]
    Runtime(Box<dyn std::error::Error + Send + Sync>),
}

/// The files of an instance, and the preconditions under which they are current.
struct PreparedRelease {
    files: ReleaseFiles,
    unchanged: [Compare; 2],
}

impl Handler<ReleaseEtcdInstance> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: ReleaseEtcdInstanceRequest,
    ) -> Result<ReleaseEtcdInstanceResponse, Error> {
        let id = request.instance_id.as_str();
        context.require_effect(Effect::TAKES_CLUSTER, &context.instance_resource(id))?;
        // Some SDKs send an empty string for a parameter that is not set.
        if let Some(checksum) = request.checksum.as_deref().filter(|checksum| !checksum.is_empty()) {
            self.retry_on_conflict(id, || self.try_confirm_release(context, id, checksum)).await?;
            return Ok(ReleaseEtcdInstanceResponse::default());
        }
        let current = self.load_instance_for_change(context, id).await?;
        self.require_view_revision(current.revision).await?;
        let PreparedRelease { files, .. } = self.prepare_release(context, &current.value).await?;
        Ok(ReleaseEtcdInstanceResponse {
            checksum: Some(files.checksum()),
            files: Some(files.into_api_files()),
            snapshot_path: Some(snapshot::RELEASE_SNAPSHOT_PATH.to_owned()),
            ticket: Some(self.issue_release_ticket(context, &current.value.id)),
        })
    }
}

impl Service {
    /// Returns `None` if it lost a race with another change.
    async fn try_confirm_release(&self, context: &Context, id: &str, checksum: &str) -> Result<Option<()>, Error> {
        let _alone = self.queues.lock_instance(id).await;
        let current = self.load_instance_for_change(context, id).await?;
        if current.value.spec.requests.releasing {
            return Ok(Some(()));
        }
        self.require_view_revision(current.revision).await?;
        let PreparedRelease { files, unchanged } = self.prepare_release(context, &current.value).await?;
        if files.checksum() != checksum {
            return Err(checksum_mismatch_error(&current.value.id));
        }
        let mut instance = current.value.clone();
        instance.spec.requests.releasing = true;
        instance.generation += 1;
        let gate = Box::pin(self.load_admission_state(context, &current, Intent::Change)).await?;
        let (_, txn) = self.admit_change(context, *gate, &instance.spec)?;
        let txn = unchanged.into_iter().fold(txn, Txn::when).then(records::put_instance(&instance));
        let txn = self.fail_snapshot_tasks(txn, &instance, Fact::InstanceReleased, context.now).await?;
        let task = Task::start(self.entropy.uuid(), TaskKind::ReleaseInstance, &instance, context.now);
        let txn = txn.create_task(&task);
        Ok(self.commit(txn).await?.then_some(()))
    }

    /// Checks that the instance can be released, and renders its files. The view must have reached the instance's revision.
    async fn prepare_release(&self, context: &Context, instance: &Instance) -> Result<PreparedRelease, Error> {
        let id = &instance.id;
        require_unprotected_and_unmanaged(instance)?;
        self.require_state_allows(context, instance, &[])?;
        let status_key = records::status_key(id);
        let status = records::get::<Status>(self.store.as_ref(), &status_key).await;
        let status = status.map_err(|error| store_error("read a status", &error))?;
        let shown = phase(instance, status.as_ref().map(|status| &status.value), None, context.now);
        let status = status.filter(|_| shown == Phase::Running).ok_or_else(|| not_running_error(id, shown))?;
        let issued = self.instance_certificates(id).await?.ok_or_else(|| not_running_error(id, Phase::Creating))?;
        require_no_ca_rotation(id, &issued.value)?;
        // Wait until the members enforce all revocations, because nothing would deliver the revocation list after the
        // release.
        if status.value.enforced_revocations() < issued.value.revocations.number {
            return Err(revocation_pending_error(id));
        }

        let mut members = Vec::new();
        for record in &status.value.members {
            let certificates = issued
                .value
                .member_certificates(record.ordinal)
                .ok_or_else(|| not_running_error(id, Phase::Updating))?;
            let spec = MemberSpec {
                instance: id.clone(),
                ordinal: record.ordinal,
                run: released_run_config(instance, &record.run),
                client: record.client,
                peer: record.peer,
                // The gateway that replaces the endpoint has no member ports.
                advertised: shared_urls(instance, &status.value, record),
                start: Start::Existing,
                skip_corruption_check: false,
                initial_cluster: status.value.initial_cluster(id, |_| true),
                token: status.value.cluster_token.clone(),
                certificates,
                migration: None,
            };
            let site = self.member_site(instance, &spec, &record.subnet_id).await;
            let site = site.map_err(|error| site_lookup_error(&spec.name(), &error))?;
            members.push(Member { spec, site });
        }
        Ok(PreparedRelease {
            files: ReleaseFiles::render(instance, &status.value, &issued.value, &members),
            unchanged: [
                Compare::mod_revision(status_key, status.revision),
                Compare::mod_revision(records::certificates_key(id), issued.revision),
            ],
        })
    }

    async fn member_site(&self, instance: &Instance, member: &MemberSpec, subnet_id: &str) -> Result<Site, SiteError> {
        let sites = self.sites.as_ref().ok_or(SiteError::NoRuntime)?;
        self.with_timeout(SITE_LOOKUP_TIMEOUT, sites.site(instance, member, subnet_id))
            .await
            .ok_or(SiteError::Timeout)?
    }
}

/// Lets etcd take over the compaction from cetcd, unless the owner has chosen how much history to keep. Without any, the
/// history would fill the quota.
fn released_run_config(instance: &Instance, run: &RunConfig) -> RunConfig {
    let mut run = run.clone();
    if instance.spec.measures_history() {
        let retention = RELEASED_RETENTION.to_owned();
        run.auto_compaction = Some(AutoCompaction { mode: CompactionMode::Periodic, retention });
    }
    run
}

/// Refuses an instance that deletion protection or a custom resource keeps in cetcd.
fn require_unprotected_and_unmanaged(instance: &Instance) -> Result<(), Error> {
    let (id, meta) = (&instance.id, &instance.spec.meta);
    if meta.deletion_protection {
        return Err(refusal!(
            OperationDenied,
            "The instance `{id}` is protected from deletion, so it cannot be released. Turn off deletion protection with DisableEtcdInstanceDeletionProtection first.",
            "实例 `{id}` 已开启删除保护，无法移交。请先通过 DisableEtcdInstanceDeletionProtection 关闭。"
        )
        .with_suggested_action(Suggestion::Unprotect, "DisableEtcdInstanceDeletionProtection"));
    }
    let Some(name) = meta.owner.as_ref().filter(|owner| !owner.released).map(|owner| &owner.name) else {
        return Ok(());
    };
    Err(refusal!(
        OperationDenied,
        "The Kubernetes resource EtcdInstance `{name}` manages the instance `{id}`. Set its deletionPolicy to Retain, delete the resource, and then release the instance.",
        "实例 `{id}` 由 Kubernetes 资源 EtcdInstance `{name}` 管理。请先把它的 deletionPolicy 设为 Retain 并删除该资源，再移交实例。"
    ))
}

/// Refuses a release during a CA rotation: nothing would finish the rotation, and the old CA would stay trusted. A
/// retired CA is allowed, because nobody asked to end its access.
fn require_no_ca_rotation(id: &InstanceId, issued: &InstanceCertificates) -> Result<(), Error> {
    let others = [&issued.incoming, &issued.outgoing, &issued.peers_incoming];
    if others.iter().all(|ca| ca.is_none()) && issued.peers_outgoing.is_empty() {
        return Ok(());
    }
    Err(refusal!(
        OperationDenied,
        "The instance `{id}` is rotating its CA. Wait until the rotation has finished, or end its overlap period with `EndOverlap` of RotateEtcdCredentials.",
        "实例 `{id}` 正在轮换 CA。请等待轮换结束，或通过 RotateEtcdCredentials 的 `EndOverlap` 结束重叠期。"
    )
    .with_suggestion_phrase(
        Suggestion::EndOverlap,
        Text::new("`EndOverlap` of RotateEtcdCredentials", "RotateEtcdCredentials 的 `EndOverlap`"),
    ))
}

fn revocation_pending_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The members of the instance `{id}` still accept a certificate that was revoked. Try again in a few seconds.",
        "实例 `{id}` 的成员仍在接受一张已吊销的证书，请几秒后重试。"
    )
}

fn not_running_error(id: &InstanceId, phase: Phase) -> Error {
    let phase = localized_state_name(phase.as_str());
    refusal!(
        OperationDenied,
        [phase],
        "The instance `{id}` is {phase}. It can be released only when it is running and all members are healthy. See `cetcd status {id}`.",
        "实例 `{id}` 当前状态为“{phase}”，所有成员正常运行后才能移交。请查看 `cetcd status {id}`。"
    )
}

fn site_lookup_error(member: &str, error: &SiteError) -> Error {
    refusal!(
        ResourceUnavailable,
        "The files of the member `{member}` cannot be prepared: {error}. The instance was not released.",
        "无法生成成员 `{member}` 的文件：{error}。实例未被移交。"
    )
}

fn checksum_mismatch_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The Checksum does not match the current files of the instance `{id}`. Its members or certificates may have changed. The instance was not released. Start the release again to get new files.",
        "Checksum 与实例 `{id}` 当前的文件不符，其成员或证书可能已变更。实例未被移交，请重新发起移交以获取新文件。"
    )
}
