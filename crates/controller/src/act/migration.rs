//! The steps of a migration. The cluster is changed only through a [`Migrator`] while the source has members.

use std::sync::Arc;

use cetcd_cluster::{
    Target,
    grant::{GrantIssuer, Migrator},
};
use cetcd_core::{
    Status,
    desired::migration::options::Exposed,
    effects::migration::MigrationStep,
    recorded::{
        lineage::detection::History,
        migration::{Findings, Stage},
    },
    report::reason::Reason,
};
use cetcd_store::{
    Txn, external, issued, migration,
    records::{self, InstanceCertificates},
    user_ca,
};

use super::{Disruption, Subject, endpoint, members, required};
use crate::{Error, Result, World, act::place, error::require_committed};

pub(super) async fn run_step(world: &World, subject: &Subject<'_>, step: &MigrationStep) -> Result<()> {
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    let record = |ordinal: u32| required(status.member(ordinal), &instance.id.member_name(ordinal));
    let migrator = || -> Result<Migrator> {
        let granted = GrantIssuer::new(Arc::clone(&world.admin)).for_migration(instance, status);
        granted.ok_or(Error::NotGranted { action: step.name() })
    };
    match *step {
        MigrationStep::Add { ordinal } => {
            let through = serving_voter_targets(world, subject, |_| true).await;
            Ok(migrator()?.add_learner(&through, &record(ordinal)?.peer_url()).await?)
        }
        MigrationStep::Promote { ordinal, id } => {
            let through = serving_voter_targets(world, subject, |_| true).await;
            if migrator()?.promote(&through, id).await? {
                members::record_promotion(world, subject, ordinal, id).await?;
            }
            Ok(())
        }
        MigrationStep::Withdraw { id, .. } | MigrationStep::RemoveSource { id } => {
            let through = serving_voter_targets(world, subject, |other| other != id).await;
            Ok(migrator()?.remove(&through, id).await?)
        }
        MigrationStep::MoveLeader { from, to } => {
            let (migrator, leader) = (migrator()?, serving_voter_targets(world, subject, |id| id == from).await);
            let transfer = async { Ok(migrator.move_leader(&leader, to).await?) };
            endpoint::while_paused(world, subject, Disruption::LeaderChange, transfer).await
        }
        MigrationStep::Separate => separate_from_source(world, subject).await,
        MigrationStep::Readdress { ordinal, id } => {
            Ok(world.admin.update_member(&subject.targets(), id, &record(ordinal)?.own_peer_url()).await?)
        }
        MigrationStep::Complete => complete(world, subject).await,
        MigrationStep::Revert => revert(world, subject).await,
    }
}

/// Returns the serving voters of both sides whose ID satisfies `wanted`. The leader comes first, because older
/// followers mishandle a forwarded promotion.
async fn serving_voter_targets(
    world: &World,
    subject: &Subject<'_>,
    wanted: impl Fn(u64) -> bool + Send,
) -> Vec<Target> {
    let clusters = world.clusters();
    let source = clusters.targets.external(&subject.instance.value).await.ok();
    let hosted = subject.observed.members.iter().filter_map(|member| {
        let serving = member.serving().filter(|serving| !serving.learner)?;
        Some((serving.member_id, serving.leader, subject.target(member.ordinal).ok()?))
    });
    let contacts = subject.observed.source.serving.iter();
    let contacts = contacts.filter_map(|one| Some((one.id, one.leads, source.as_ref()?.target(&one.url)?)));
    let mut all: Vec<(u64, bool, Target)> = hosted.chain(contacts).filter(|(id, ..)| wanted(*id)).collect();
    all.sort_by_key(|(_, leads, _)| !*leads);
    all.into_iter().map(|(.., target)| target).collect()
}

/// Builds a transaction that writes `status` and the instance's certificates, after `change` has edited them.
fn status_and_certificates_txn(
    world: &World,
    subject: &Subject<'_>,
    status: &Status,
    change: impl FnOnce(&mut InstanceCertificates),
) -> Result<Txn> {
    let (id, stored) = (&subject.instance.value.id, required(subject.issued, "the certificates")?);
    let (key, mut all) = (records::certificates_key(id), stored.value.clone());
    change(&mut all);
    Ok(subject
        .txn_if_unchanged()
        .replace_secret(&world.sealer, &key, &records::encode(&all), stored.revision)
        .then(records::put_status(id, status)))
}

fn status_at_stage(subject: &Subject<'_>, stage: Stage) -> Status {
    let mut status = subject.status.value.clone();
    if let Some(progress) = &mut status.migration {
        (progress.stage, progress.findings) = (stage, Findings::default());
    }
    status
}

/// Members get their own peer certificates from here on. They trust the source's CA until all of them have switched.
async fn separate_from_source(world: &World, subject: &Subject<'_>) -> Result<()> {
    let id = &subject.instance.value.id;
    let mut status = status_at_stage(subject, Stage::Separating);
    status.history = History::kept_after_migration(&status.history);
    status.record_history_condition(Reason::default(), world.clock.now());
    crate::backups::ancestry::start_branch_if_forked(
        world,
        &subject.instance.value.id,
        &subject.status.value,
        &mut status,
    )
    .await?;
    let txn = status_and_certificates_txn(world, subject, &status, |all| {
        if let Some(source) = &mut all.source {
            source.members.clear();
        }
    })?;
    let txn = txn.delete(migration::key(id)).delete(external::key(id));
    require_committed(world.store.txn(txn).await?.succeeded, "the migration")?;
    // This drops the source's connections and password.
    world.admin.forget_instance(id);
    Ok(())
}

async fn complete(world: &World, subject: &Subject<'_>) -> Result<()> {
    let mut instance = subject.instance.value.clone();
    (instance.spec.requests.migration, instance.spec.meta.allowed_keys) = (None, None);
    instance.spec.meta.auto_defrag = false;
    instance.spec.meta.yield_to_archive_obstacle();
    let mut status = status_at_stage(subject, Stage::Finished);
    let exposed: Vec<_> =
        status.members.iter_mut().filter_map(|record| record.exposed.take()).flat_map(Exposed::addresses).collect();
    // Members read their CAs only at start, so this restarts them. Add two: an odd number means a rotation in progress.
    status.rotation.trust += 2;
    let mut txn = status_and_certificates_txn(world, subject, &status, |all| all.source = None)?
        .then(records::put_instance(&instance));
    for key in place::address_keys(exposed) {
        txn = txn.delete(key);
    }
    require_committed(world.store.txn(txn).await?.succeeded, "the migration")
}

/// Turns the instance back into an attached cluster. That cluster's reconciler finishes the task once it has observed
/// the source.
async fn revert(world: &World, subject: &Subject<'_>) -> Result<()> {
    let (id, hosted) = (&subject.instance.value.id, &subject.status.value);
    let open = required(subject.instance.value.spec.requests.migration.as_deref(), "the migration")?;
    // Forgetting the members would end a running restore test.
    let _no_backup_work = world.slots.lock_instance(id).await;
    world.members.clean_up_instance(id).await?;

    let (instance, status) = open.records_after_abort(&subject.instance.value, hosted);
    let mut txn = subject
        .txn_if_unchanged()
        .then(records::put_instance(&instance))
        .then(records::put_status(id, &status))
        .delete(migration::key(id))
        .delete(records::certificates_key(id))
        .delete(user_ca::key(id))
        .delete_prefix(issued::prefix(id));
    for key in place::reserved_keys(hosted) {
        txn = txn.delete(key);
    }
    require_committed(world.store.txn(txn).await?.succeeded, "the migration")?;
    world.admin.forget_instance(id);
    world.certificates.forget(id);
    Ok(())
}
