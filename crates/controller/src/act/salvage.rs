//! Stores the intact database of a member that cannot start.

use cetcd_backup_storage::StoppedMember;
use cetcd_core::{
    Event,
    recorded::backup::{Origin, Snapshot, bucket_for_requests, snapshot::MAX_ATTEMPTS},
    report::{event::EventKind, reason::Fact},
};
use cetcd_store::records;

use super::{Subject, required, status_and_event_txn};
use crate::{Result, World, backups::ancestry, error::require_committed};

/// Uploads the member's database to backup storage as a snapshot, and returns it. The snapshot has no record in the
/// store yet.
pub(super) async fn run(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<Box<Snapshot>> {
    let now = world.clock.now();
    let name = format!("salvaged-{}-{}", now.strftime("%Y%m%d-%H%M%S"), world.entropy.lowercase_alphanumeric(6));
    // The snapshot may be the only copy of the data, so it is marked as manual to keep retention from removing it.
    store_database(world, subject, ordinal, name, Origin::Manual).await
}

/// Takes a snapshot before a planned stop of a member whose database file was deleted. Fails if that is not possible,
/// unless another member has the data.
pub(super) async fn save_deleted_database(world: &World, subject: &Subject<'_>) -> Result<()> {
    let (instance, now) = (&subject.instance.value, world.clock.now());
    let policies = records::policies(world.store.as_ref(), &instance.id).await?;
    let policies: Vec<_> = policies.into_iter().map(|record| record.value).collect();

    let name = format!("before-restart-{}-{}", now.strftime("%Y%m%d-%H%M%S"), world.entropy.lowercase_alphanumeric(6));
    let object = Snapshot::generate_object_id(world.entropy.as_ref());
    let snapshot = Snapshot {
        bucket: bucket_for_requests(instance, &policies),
        // The reconciler repeats this, so the backup controller must not.
        attempts: MAX_ATTEMPTS - 1,
        ..Snapshot::new_pending(instance, name, Origin::BeforeDrain, now, object)
    };
    let taken = super::maintenance::take_and_read_back(world, subject, snapshot).await;
    let is_held_elsewhere =
        subject.observed.members.iter().any(|member| member.serves_reads() && !member.lacks_database);
    taken.or_else(|error| if is_held_elsewhere { Ok(()) } else { Err(error) })
}

/// Like [`run`], with the snapshot's name and origin.
pub(super) async fn store_database(
    world: &World,
    subject: &Subject<'_>,
    ordinal: u32,
    name: String,
    origin: Origin,
) -> Result<Box<Snapshot>> {
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    let cluster_id = required(status.cluster_id, "the cluster ID")?;
    let record = required(status.member(ordinal), &instance.id.member_name(ordinal))?;
    let from = StoppedMember {
        members: world.members.as_ref(),
        ordinal,
        cluster_id,
        version: record.run.version.clone(),
        branch: required(
            ancestry::branch_for_new_snapshot(world.store.as_ref(), instance, status).await?,
            "the branch",
        )?,
    };
    let now = world.clock.now();
    let mut snapshot =
        Snapshot::new_pending(instance, name, origin, now, Snapshot::generate_object_id(world.entropy.as_ref()));
    snapshot.begin_attempt(now);
    let taken = world.backups.salvage_database(instance, &snapshot, &from).await?;
    snapshot.location = Some(taken.location);
    snapshot.succeed(taken.contents, world.clock.now());
    Ok(Box::new(snapshot))
}

/// Records the snapshot together with the status, so that no reader sees one without the other.
pub(super) async fn record_salvaged_snapshot(world: &World, subject: &Subject<'_>, snapshot: &Snapshot) -> Result<()> {
    let mut status = subject.status.value.clone();
    let found = required(status.database_to_salvage(), "the intact database")?;
    let (ordinal, revision, name) = (found.ordinal, found.end.revision, &snapshot.name);
    for one in status.intact_databases.iter_mut().filter(|one| one.ordinal == ordinal) {
        one.snapshot = Some(name.clone());
    }
    let because = Fact::DatabaseSalvaged { ordinal, revision, snapshot: name.clone() };
    let mut txn = status_and_event_txn(
        subject,
        status,
        Event::new(EventKind::BackupTaken, world.clock.now()).detail(name).reason(because),
    );
    // A scan of the storage may have registered it already.
    let key = records::snapshot_key(&snapshot.instance, name);
    if world.store.get(&key).await?.is_none() {
        txn = txn.create_snapshot(snapshot);
    }
    require_committed(world.store.txn(txn).await?.succeeded, "the status")
}
