//! Performs the planner's actions. Each action can be interrupted after any step and repeated.

mod archive;
mod auth;
mod budget;
mod bump;
mod deletion;
mod downgrade;
mod endpoint;
pub(crate) mod halt;
mod hibernation;
pub(crate) mod job;
pub(crate) mod jobs;
mod maintenance;
mod members;
mod migration;
mod monitoring;
mod objects;
pub(crate) mod operation;
mod place;
mod recovery;
mod release;
mod remains;
mod replaced;
mod restore;
mod restored_access;
mod salvage;
mod staging;
mod superseding;
mod trim;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cetcd_cluster::{AlarmKind, Target};
use cetcd_core::{
    Instance, InstanceId, Status,
    base::running_time::Now,
    desired::{migration::Migration, task::TaskKind},
    effects::{
        action::Action,
        member::{MemberCertificates, MemberSpec, Start},
        migration::MigratingMember,
    },
    observed::Observed,
    recorded::{
        backup::{Snapshot, SnapshotState},
        internet::advertised_urls,
    },
    report::reason::Fact,
    security::certificates::RotationStage,
};
use cetcd_rules::{
    cluster::{membership, quarantine},
    record::trust,
};
use cetcd_runtime::{ObjectInputs, Stop};
use cetcd_store::{
    Txn, events,
    records::{self, InstanceCertificates, Record, SnapshotPolicy},
};
use futures::future::join_all;
use tokio::sync::broadcast;

use self::endpoint::Disruption;
use crate::{
    Error, Result, World,
    certificates::{
        self,
        cache::Certificates,
        user_ca::{self, CaChange},
    },
    error::{require_committed, required},
    world::{reading, targets::target},
};

/// How long to wait for a founding member to serve its peers. It needs a tenth of this on an idle machine.
const FOUNDER_START_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for any other member to serve its peers. Such a member has to read its database first.
const MEMBER_START_TIMEOUT: Duration = Duration::from_secs(5);

/// The instance that an action works on, with its records and its last observation.
pub(crate) struct Subject<'a> {
    pub instance: &'a Record<Instance>,
    pub status: &'a Record<Status>,
    pub observed: &'a Observed,
    /// The cached certificates, with the credentials for connecting to members.
    pub certificates: Option<&'a Arc<Certificates>>,
    /// All certificates of the instance, with their keys.
    pub issued: Option<&'a Record<InstanceCertificates>>,
}

impl Subject<'_> {
    /// Returns the address and credentials of member `ordinal`.
    pub fn target(&self, ordinal: u32) -> Result<Target> {
        let instance = &self.instance.value;
        let record = required(self.status.value.member(ordinal), &instance.id.member_name(ordinal))?;
        required(target(instance, record.client, self.certificates.map(Arc::as_ref)), "the certificates")
    }

    /// Returns the targets of the serving members, for requests that any member can handle.
    pub fn targets(&self) -> Vec<Target> {
        let serving = self.observed.members.iter().filter(|member| member.serving().is_some());
        serving.filter_map(|member| self.target(member.ordinal).ok()).collect()
    }

    /// Starts a transaction that fails if the desired state or the status has changed since the decision.
    pub fn txn_if_unchanged(&self) -> Txn {
        let id = &self.instance.value.id;
        Txn::new().if_instance_at(id, self.instance.revision).if_status_at(id, self.status.revision)
    }
}

/// Performs `action`, unless it belongs to a [`job`].
pub(crate) async fn perform_action(world: &World, subject: &Subject<'_>, action: &Action) -> Result<()> {
    let instance = &subject.instance.value;
    let status = &subject.status.value;
    let objects = || required(world.objects.as_ref(), "the orchestrator");
    match action {
        Action::Place => place::reserve_addresses(world, instance, status, subject.status.revision).await,
        Action::IssueCredentials => issue_credentials(world, subject).await,
        Action::DeliverCertificates { ordinals } => deliver_certificates(world, subject, ordinals).await,
        Action::ChangeAuthority { to } => advance_ca_rotation(world, subject, *to).await,
        Action::Bootstrap { ordinals } => start_members(world, subject, ordinals, Start::New).await,
        Action::LatchCluster { cluster_id } => record_cluster_id(world, subject, *cluster_id).await,
        Action::RestartMembers { ordinals } => start_members(world, subject, ordinals, Start::Existing).await,
        Action::JoinMember { ordinal } => start_members(world, subject, &[*ordinal], Start::Join).await,
        Action::AddToCluster { ordinal } => members::add(world, subject, *ordinal).await,
        Action::PromoteMember { ordinal, id } => members::promote(world, subject, *ordinal, *id).await,
        Action::RemoveStranger { id } => Ok(world.admin.remove_member(&subject.targets(), *id).await?),
        Action::PutPeerUrlBack { id, url, .. } => Ok(world.admin.update_member(&subject.targets(), *id, url).await?),
        Action::RemoveFromCluster { ordinal, id } => members::remove(world, subject, *ordinal, *id).await,
        Action::MoveLeader { from, id, .. } => {
            let from = subject.target(*from)?;
            let transfer = async { Ok(world.admin.move_leader(&from, *id).await?) };
            endpoint::while_paused(world, subject, Disruption::LeaderChange, transfer).await
        }
        Action::RollMember { ordinal } => members::stop_for_rolling_restart(world, subject, *ordinal).await,
        Action::MoveClients { ordinal } => members::restart_to_move_clients(world, subject, *ordinal).await,
        Action::AbandonUpgrade { ordinal, back_to } => {
            members::abandon_upgrade(world, subject, *ordinal, back_to.as_ref()).await
        }
        Action::EnableDowngrade => downgrade::enable(world, subject).await,
        Action::EndDowngrade => downgrade::disable(world, subject).await,
        Action::AssignVersion { ordinal, version } => {
            downgrade::assign_version(world, subject, *ordinal, version).await
        }
        Action::DropMember { ordinal } => members::drop_record(world, subject, *ordinal).await,
        Action::RetireMember { ordinal } => members::retire(world, subject, *ordinal).await,
        Action::AbandonMember { ordinal } => {
            Ok(objects()?.quarantine_volume(*ordinal, &quarantine::name_prefix(world.clock.now())).await?)
        }
        Action::ApplyObjects => {
            Ok(objects()?.apply(ObjectInputs { instance, status, members: &subject.observed.members }).await?)
        }
        Action::RequestDrainSnapshot => objects::request_drain_snapshot(world, subject).await,
        Action::HandOverPlace { from, to } => objects::hand_over_slot(world, subject, *from, *to).await,
        Action::RequestEmergencyBackup => objects::request_emergency_snapshot(world, subject).await,
        Action::AssignResources { ordinal } => objects::assign_resources(world, subject, *ordinal).await,
        Action::RecordAddresses { addresses } => objects::record_addresses(world, subject, addresses).await,
        Action::InstallVersion
        | Action::AgeLog
        | Action::TrimHistory
        | Action::SalvageDatabase { .. }
        | Action::StageBump { .. }
        | Action::TakeUpgradeSnapshot
        | Action::TakeFinalBackup
        | Action::SaveBeforeDeletion
        | Action::Compact
        | Action::Defragment { .. }
        | Action::FinishJob { .. } => Err(Error::WrongExecutor { action: action.name() }),
        Action::RemoveLeftovers { ordinal } => {
            Ok(world.members.remove_defrag_leftovers(&instance.id, *ordinal).await?)
        }
        Action::FailOperation { reason } => maintenance::fail_operation(world, subject, reason).await,
        Action::DisarmSpace => maintenance::disarm_alarms(world, subject, AlarmKind::NoSpace).await,
        Action::EnableAuth => auth::enable(world, subject).await,
        Action::DisableAuth => auth::disable(world, subject).await,
        Action::SetRootPassword => auth::set_root_password(world, subject).await,
        Action::ServeEndpoint { backends, public } => {
            endpoint::route_to_backends(world, subject, backends, public.as_ref()).await
        }
        Action::EndConnections { cutoff } => {
            Ok(world.endpoints.close_connections(&instance.id, cutoff.to_number()).await?)
        }
        Action::ReservePublicAddress => {
            place::reserve_public_address(world, instance, status, subject.status.revision).await
        }
        Action::FreePublicAddress => place::free_public_address(world, instance, status, subject.status.revision).await,
        Action::StartMonitoring => monitoring::start(world, subject).await,
        Action::CreateBackupPolicy => create_backup_policy(world, instance).await,
        Action::BeginRestore => restore::begin(world, subject).await,
        Action::FetchSnapshot | Action::BackUpReplaced | Action::StageRestore { .. } => {
            Err(Error::WrongExecutor { action: action.name() })
        }
        Action::CommitRestore => staging::commit(world, subject).await,
        Action::FailRestore { reason } => restore::fail(world, subject, reason).await,
        Action::DiscardRestore => staging::discard_cancelled_restore(world, subject).await,
        Action::RestoreMembers { ordinals } => staging::swap_in_staged_data(world, subject, ordinals).await,
        Action::LatchRestored { cluster_id } => restore::record_restored_cluster(world, subject, *cluster_id).await,
        Action::CheckRestored => restore::verify_restored_cluster(world, subject).await,
        Action::RecordHibernation { stage } => hibernation::record_stage(world, subject, *stage).await,
        Action::ShutDownMembers { ordinals } => hibernation::stop_members(world, subject, ordinals).await,
        Action::Migrate(step) => Box::pin(migration::run_step(world, subject, step)).await,
        Action::CommitDeletion { unsaved } => deletion::commit(world, subject, unsaved.as_ref()).await,
        Action::WithdrawDeletion { reason } => deletion::withdraw(world, subject, reason).await,
        Action::KeepLastCopy => deletion::keep_last_copy(world, subject).await,
        Action::RemoveEndpoint => Ok(world.endpoints.remove(&instance.id).await?),
        Action::StopMembers { ordinals } => {
            archive::flush_before_deletion(world, instance).await?;
            replaced::flush_members(world, subject).await;
            let stop = |ordinal: &u32| world.members.stop(&instance.id, *ordinal, Stop::AtOnce);
            let stopped = join_all(ordinals.iter().map(stop)).await;
            Ok(stopped.into_iter().collect::<Result<(), _>>()?)
        }
        Action::RemoveMembers { ordinals } => {
            for ordinal in ordinals {
                world.members.remove(&instance.id, *ordinal).await?;
            }
            Ok(())
        }
        Action::DisarmCorrupt => maintenance::disarm_alarms(world, subject, AlarmKind::Corrupt).await,
        Action::EndUnresponsive { ordinal } => members::stop_unresponsive(world, subject, *ordinal).await,
        Action::RestoreArchive { end } => recovery::restore_archive(world, subject, end).await,
        Action::BeginRecovery { from } => recovery::begin(world, subject, from).await,
        Action::Quarantine { ordinals } => recovery::quarantine(world, subject, ordinals).await,
        Action::DropQuarantined { name } => Ok(world.members.drop_quarantined(&instance.id, name).await?),
        Action::ForceNewCluster { ordinal } => recovery::force_new_cluster(world, subject, *ordinal).await,
        Action::SwapBump { ordinal } => bump::swap(world, subject, *ordinal).await,
        Action::EndRecovery { forced } => recovery::finish(world, subject, *forced).await,
        Action::Release => release::release(world, subject).await,
        Action::Forget => forget_instance(world, subject).await,
    }
}

async fn issue_credentials(world: &World, subject: &Subject<'_>) -> Result<()> {
    let instance = &subject.instance.value;
    let key = records::certificates_key(&instance.id);
    let revision = subject.issued.map_or(0, |issued| issued.revision);
    let supplied = user_ca::load_supplied_ca(world.store.as_ref(), &world.sealer, instance).await?;
    let (issuer, status, now) = (world.issuer.as_ref(), &subject.status.value, world.clock.now());
    let change = CaChange { issuer, instance, status, supplied: supplied.as_ref(), now };
    // The instance must still exist: a secret written after its deletion would never be removed.
    let exists = Txn::new().if_instance_exists(&instance.id);
    let (present, txn) = match subject.issued {
        None => (change.initial_certificates()?, exists),
        Some(stored) => match change.replace_invalid_ca(&stored.value)? {
            Some((all, next)) => (Some(all), subject.txn_if_unchanged().then(records::put_status(&instance.id, &next))),
            None => (Some(stored.value.clone()), exists),
        },
    };
    let mut all = certificates::issue_missing_or_due(issuer, instance, status, present, now)?;
    if Migration::while_source_remains(instance, status).is_some() {
        let credentials = cetcd_store::migration::get(world.store.as_ref(), &world.sealer, &instance.id).await?;
        let credentials = required(credentials, "the record with the source's peer credentials")?;
        let (issuer, now) = (world.issuer.as_ref(), world.clock.now());
        certificates::migration::add_source_trust(issuer, credentials, instance, status, &mut all, now)?;
    }
    let txn = txn.replace_secret(&world.sealer, &key, &records::encode(&all), revision);
    require_committed(world.store.txn(txn).await?.succeeded, "the certificates")
}

/// Takes a CA rotation to the step `to`. The certificates and the status are written in one transaction.
async fn advance_ca_rotation(world: &World, subject: &Subject<'_>, to: RotationStage) -> Result<()> {
    let id = &subject.instance.value.id;
    let present = required(subject.issued, "the certificates")?;
    let (issuer, now) = (world.issuer.as_ref(), world.clock.now());
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    let supplied = user_ca::load_supplied_ca(world.store.as_ref(), &world.sealer, instance).await?;
    let change = CaChange { issuer, instance, status, supplied: supplied.as_ref(), now };
    let last_expiry = certificates::retirement::last_client_expiry(
        world.store.as_ref(),
        &world.sealer,
        world.issuer.as_ref(),
        id,
        &present.value,
    )
    .await?;
    let (all, next) = change.advance_rotation(&present.value, to, last_expiry)?;
    let key = records::certificates_key(id);
    let txn = subject
        .txn_if_unchanged()
        .replace_secret(&world.sealer, &key, &records::encode(&all), present.revision)
        .then(records::put_status(id, &next));
    require_committed(world.store.txn(txn).await?.succeeded, "the certificates")
}

/// Delivers certificates to each of the members, even if the delivery to one of them fails.
async fn deliver_certificates(world: &World, subject: &Subject<'_>, ordinals: &[u32]) -> Result<()> {
    let mut failed = None;
    for ordinal in ordinals {
        let certificates = member_certificates(subject, *ordinal)?;
        let id = &subject.instance.value.id;
        if let Err(error) = world.members.put_certificates(id, *ordinal, &certificates).await {
            failed = Some(error);
        }
    }
    failed.map_or(Ok(()), |error| Err(error.into()))
}

pub(crate) async fn start_members(world: &World, subject: &Subject<'_>, ordinals: &[u32], start: Start) -> Result<()> {
    let specs: Vec<MemberSpec> =
        ordinals.iter().map(|o| member_spec(world, subject, *o, start)).collect::<Result<_>>()?;
    // Try every member: one that fails at once must not stop the others, which could form the cluster without it.
    let mut failed = None;
    for (index, spec) in specs.iter().enumerate() {
        let ended = world.members.changes();
        match start_member(world, spec).await {
            Ok(()) if specs[index + 1..].iter().any(|later| !later.skip_corruption_check) => {
                wait_until_serving_peers(world, spec, ended).await;
            }
            Ok(()) => {}
            Err(error) => failed = Some(error),
        }
    }
    failed.map_or(Ok(()), Err)
}

/// Waits until a member that was just started serves its peers, exits, or exceeds the time limit.
///
/// A starting member queries each of its peers: a founder asks whether the cluster already exists, and a member with
/// data asks for their hashes. A peer that is down is skipped at once, but one that listens without serving costs one
/// second, or seven. So each member should serve before the next one starts.
async fn wait_until_serving_peers(world: &World, spec: &MemberSpec, mut ended: broadcast::Receiver<InstanceId>) {
    let longest = if spec.start == Start::New { FOUNDER_START_TIMEOUT } else { MEMBER_START_TIMEOUT };
    let its_end = async {
        // A receiver that lagged may have missed the exit, so that ends the wait too.
        while ended.recv().await.is_ok_and(|id| id != spec.instance) {}
    };
    tokio::select! {
        biased;
        _ = world.admin.wait_until_serving_peers(spec.advertised_peer(), &spec.certificates, longest) => {}
        () = its_end => {}
    }
}

/// Starts a member. The planner has seen its version installed, so nothing is downloaded here.
async fn start_member(world: &World, spec: &MemberSpec) -> Result<()> {
    world.software.ensure(&spec.run.version).await?;
    Ok(world.members.ensure(spec).await?)
}

fn member_spec(world: &World, subject: &Subject<'_>, ordinal: u32, start: Start) -> Result<MemberSpec> {
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    let name = instance.id.member_name(ordinal);
    let record = required(status.member(ordinal), &name)?;
    // etcd refuses to join if this list differs from the cluster's member list.
    let mut initial_cluster = status.initial_cluster(&instance.id, |member| {
        // If the member list is unavailable, a member with data can still start, because it uses the list in its data.
        // A joining member is then given itself and the members that have data.
        let has_data = subject.observed.member(member.ordinal).is_some_and(|seen| !seen.data.is_absent());
        let blind = start != Start::Join || member.ordinal == ordinal || has_data;
        start == Start::New
            || (subject.observed.membership.is_none() && blind)
            || membership::member_list_entry(status, subject.observed, member).is_some()
    });
    if start == Start::Join {
        for peer in membership::unknown_members(status, subject.observed) {
            initial_cluster.extend(peer.urls.iter().map(|url| format!(",{:x}={url}", peer.id)));
        }
    }
    Ok(MemberSpec {
        instance: instance.id.clone(),
        ordinal,
        run: record.run.clone(),
        client: record.client,
        peer: record.peer,
        advertised: advertised_urls(instance, status, record),
        start,
        skip_corruption_check: start == Start::Existing
            && (trust::was_recently_stopped_healthy(record, world.clock.now())
                || restore::will_compare_members(subject)),
        initial_cluster,
        token: status.cluster_token.clone(),
        certificates: member_certificates(subject, ordinal)?,
        migration: instance.spec.requests.migration.as_ref().map(|_| MigratingMember { exposed: record.exposed }),
    })
}

/// Returns a member's stored certificates and the CAs that it trusts.
fn member_certificates(subject: &Subject<'_>, ordinal: u32) -> Result<MemberCertificates> {
    let name = subject.instance.value.id.member_name(ordinal);
    let all = &required(subject.issued, "the certificates")?.value;
    required(all.member_certificates(ordinal), &format!("the certificate of {name}"))
}

async fn record_cluster_id(world: &World, subject: &Subject<'_>, cluster_id: u64) -> Result<()> {
    let mut status = subject.status.value.clone();
    (status.cluster_id, status.may_have_formed) = (Some(cluster_id), false);
    write_status(world, subject, &status).await
}

pub(crate) async fn create_backup_policy(world: &World, instance: &Instance) -> Result<()> {
    let now = world.clock.now();
    let policy = SnapshotPolicy::for_new_instance(&instance.spec, now);
    let txn = Txn::new().if_instance_exists(&instance.id).create_policy(&instance.id, &policy);
    require_committed(world.store.txn(txn).await?.succeeded, "the backup policy")
}

/// Deletes the records of an instance that was deleted or is being released. A release keeps all data and all backups.
pub(crate) async fn forget_instance(world: &World, subject: &Subject<'_>) -> Result<()> {
    let (id, spec) = (&subject.instance.value.id, &subject.instance.value.spec);
    let is_released = spec.requests.releasing || subject.observed.released;
    // A running snapshot or restore test would outlive the deletion, and write beside backups that are gone.
    let _no_backup_work = world.slots.lock_instance(id).await;
    world.backups.clear_restore_tests(id).await?;
    // A store restored from before the release has no release request, so its Prometheus drops the instance only when
    // the record is deleted.
    if !subject.observed.released {
        monitoring::require_not_scraped(world, subject).await?;
    }
    world.admin.forget_instance(id);
    let expiry = Now::read(world.clock.as_ref()).expiry_after(world.policies.quarantine_retention);
    let remains = remains::describe(world, subject, expiry).await?;
    if is_released {
        world.members.release(id).await?;
    } else if remains.kept.is_some() {
        world.members.clean_up_except_quarantine(id).await?;
    } else {
        world.members.clean_up_instance(id).await?;
    }
    restore::clean_up_replaced_restore(world, subject).await?;
    replaced::reinstate_safety_backup(world, subject).await?;
    let deletes_backups = spec.meta.delete_backups && !is_released;
    let outline = restore::final_instance_outline(world, &subject.instance.value).await?;
    let archive = archive::keep_or_discard(world, &subject.instance.value, &outline, deletes_backups).await?;
    let (kept, left) = forget_snapshots(world, id, deletes_backups).await?;
    remains::limit_final_snapshots(world, subject, expiry).await?;
    restore::save_outline_in_snapshots(world, &subject.instance.value, outline).await?;
    let mut txn = subject
        .txn_if_unchanged()
        .delete(records::instance_key(id))
        .delete(records::status_key(id))
        .delete(cetcd_store::holds::key(id))
        .delete(cetcd_store::key_imports::key(id))
        .delete(cetcd_store::undos::key(id))
        .delete_prefix(cetcd_store::callers::prefix(id))
        .delete_prefix(records::policies_prefix(id))
        .delete(events::key_drops_key(id))
        .delete_prefix(events::prefix(id))
        .delete_prefix(records::secrets_prefix(id));
    if kept || archive.is_some() || remains.kept.is_some() {
        let (instance, status) = (&subject.instance.value, &subject.status.value);
        let unsaved = remains.unsaved.clone();
        txn = crate::backups::ancestry::add_last_losses(world.store.as_ref(), instance, status, unsaved, txn).await?;
        if !deletes_backups {
            txn = remains::add_root_passwords(world, subject, txn).await?;
        }
    } else {
        txn = cetcd_store::remains::forget(txn, id);
    }
    if let Some(data) = &remains.kept {
        txn = txn.put(cetcd_store::kept_data::key(id), records::encode(data));
    }
    if let Some(archive) = archive {
        txn = txn.put(cetcd_store::kept_archive::key(id), records::encode(&archive));
    }
    if let Some(restore) = subject.status.value.pending_restore(&subject.instance.value) {
        staging::remove_files(world, subject, &restore.id).await;
        txn = restore::release_snapshot_hold(world, restore, txn, |_| {}).await?;
    }
    // Released processes keep their addresses, also while they are down. On Kubernetes, their Services do that.
    if !(is_released && spec.hosting.is_process()) {
        for key in place::reserved_keys(&subject.status.value) {
            txn = txn.delete(key);
        }
    }
    let now = world.clock.now();
    let mut ended = Vec::new();
    for Record { value: mut task, revision } in reading::open_tasks(world.store.as_ref(), id).await? {
        match task.kind {
            TaskKind::DeleteInstance | TaskKind::ReleaseInstance => {
                task.advance(task.steps.len(), now);
                if let Some(last) = task.steps.last_mut() {
                    last.failure = remains.note.clone().and(left.clone());
                }
            }
            _ if is_released => task.fail(Fact::InstanceReleased, now),
            _ => task.fail(Fact::InstanceDeleted, now),
        }
        txn = txn.replace_task(&task, revision);
        ended.push(task);
    }
    require_committed(world.store.txn(txn).await?.succeeded, "the instance")?;
    world.certificates.forget(id);
    for task in &ended {
        world.task_metrics.record_finished(task);
    }
    Ok(())
}

/// Keeps the snapshots that were taken, unless they are to be deleted with the instance, and drops the other records. If the
/// storage fails, the deletion continues: the remaining snapshots stay marked for the backup controller to retry.
///
/// Returns whether any record stays, and a report of the snapshots that could not be removed.
async fn forget_snapshots(world: &World, id: &InstanceId, delete: bool) -> Result<(bool, Option<Fact>)> {
    let snapshots = records::snapshots(world.store.as_ref(), id).await?;
    let is_taken = |snapshot: &Snapshot| snapshot.state == SnapshotState::Done;
    // Errors by location. A location is not tried again after a failure, because each attempt may take a timeout.
    let mut errors = BTreeMap::new();
    let mut left = Vec::new();
    // One transaction for each snapshot: transactions are limited in size, and these changes need not be atomic.
    for Record { value: snapshot, revision } in snapshots.iter().filter(|record| delete || !is_taken(&record.value)) {
        let place = (&snapshot.location, &snapshot.bucket);
        if delete
            && !snapshot.record_only
            && !errors.contains_key(&place)
            && let Err(error) = world.backups.remove(snapshot).await
        {
            errors.insert(place, error.reason);
        }
        let txn = match errors.get(&place).filter(|_| is_taken(snapshot)) {
            Some(error) => {
                let mut marked = Snapshot { deleting: true, ..snapshot.clone() };
                marked.record_refused_deletion(error.clone(), world.clock.now());
                left.push(error.clone());
                Txn::new().replace_snapshot(&marked, *revision)
            }
            None => Txn::new().remove(records::snapshot_key(id, &snapshot.name), *revision),
        };
        require_committed(world.store.txn(txn).await?.succeeded, "a snapshot")?;
    }
    let count = left.len();
    if let Some(error) = left.pop() {
        tracing::warn!(instance = %id, count, error, "snapshots of a deleted instance could not be removed; they will be retried");
        return Ok((true, Some(Fact::BackupsLeft { count, error })));
    }
    if delete {
        world.backups.remove_backup_key(id).await?;
    }
    Ok((!delete && snapshots.iter().any(|record| is_taken(&record.value)), None))
}

/// Writes the status. Fails with a conflict if it has changed since it was read.
pub(crate) async fn write_status(world: &World, subject: &Subject<'_>, status: &Status) -> Result<()> {
    let id = &subject.instance.value.id;
    let txn = Txn::new().replace_status(id, status, subject.status.revision);
    require_committed(world.store.txn(txn).await?.succeeded, "the status")
}

/// Returns the transaction that writes `status` with an event, for a job whose event depends on its result.
fn status_and_event_txn(subject: &Subject<'_>, mut status: Status, event: cetcd_core::Event) -> Txn {
    let id = &subject.instance.value.id;
    let event = cetcd_core::Event { number: status.next_event, ..event };
    status.next_event += 1;
    Txn::new().then(events::put(id, &event)).replace_status(id, &status, subject.status.revision)
}
