//! Reactions to Kubernetes objects that someone else deleted or recreated.

use cetcd_core::{
    backup::{Origin, Snapshot, bucket_for_requests},
    objects::{Emergency, NewAddress},
};
use cetcd_store::{Compare, records};

use super::{Subject, settled};
use crate::{Result, World, place};

/// Records a pending snapshot, which the backup controller takes at once. It counts as manual, so retention never deletes it.
pub(super) async fn request_backup(world: &World, subject: &Subject<'_>) -> Result<()> {
    let (instance, now) = (&subject.instance.value, world.clock.now());
    let policies = records::policies(world.store.as_ref(), &instance.id).await?;
    let policies: Vec<_> = policies.into_iter().map(|record| record.value).collect();
    let name = format!("emergency-{}-{}", now.strftime("%Y%m%dT%H%M%SZ"), world.entropy.lowercase_alphanumeric(4));
    let object = Snapshot::draw_object(world.entropy.as_ref());
    let snapshot = Snapshot {
        bucket: bucket_for_requests(instance, &policies),
        ..Snapshot::wanted(instance, name.clone(), Origin::Manual, now, object)
    };
    let mut status = subject.status.value.clone();
    let for_namespace = subject.observed.objects.deleted_namespace.is_some();
    status.objects.emergency = Some(Emergency { snapshot: name, for_namespace });
    let txn = subject
        .unless_changed()
        .when(Compare::absent(records::snapshot_key(&instance.id, &snapshot.name)))
        .then(records::put_snapshot(&snapshot))
        .then(records::put_status(&instance.id, &status));
    settled(world.store.txn(txn).await?.succeeded, "the status")
}

/// Records new addresses and moves their reservations.
///
/// Kubernetes assigns the addresses, so a reservation of another instance is stale and is overwritten. Waiting for it would
/// deadlock two instances that swapped addresses.
pub(super) async fn record_addresses(world: &World, subject: &Subject<'_>, addresses: &[NewAddress]) -> Result<()> {
    let id = &subject.instance.value.id;
    let mut status = subject.status.value.clone();
    for NewAddress { ordinal, ip } in addresses {
        if let Some(record) = status.members.iter_mut().find(|record| Some(record.ordinal) == *ordinal) {
            record.client.set_ip(*ip);
            record.peer.set_ip(*ip);
            status.objects.readdressed = true;
        } else if let Some(endpoint) = status.endpoint.as_mut().filter(|_| ordinal.is_none()) {
            endpoint.set_ip(*ip);
        }
    }
    let (before, after) = (place::reserved_keys(&subject.status.value), place::reserved_keys(&status));
    let mut txn = subject.unless_changed().then(records::put_status(id, &status));
    for key in before.iter().filter(|key| !after.contains(key)) {
        let reservation = world.store.get(key).await?;
        if let Some(own) = reservation.filter(|entry| entry.value[..] == *id.as_str().as_bytes()) {
            txn = txn.when(Compare::mod_revision(key.clone(), own.mod_revision)).delete(key.clone());
        }
    }
    for key in after.iter().filter(|key| !before.contains(key)) {
        txn = txn.put(key.clone(), id.as_str().as_bytes().to_vec());
    }
    settled(world.store.txn(txn).await?.succeeded, "the addresses")
}

/// Changes only the member's record. Its pod is then recreated, because it differs.
pub(super) async fn assign_resources(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let (instance, mut status) = (&subject.instance.value, subject.status.value.clone());
    for record in status.members.iter_mut().filter(|record| record.ordinal == ordinal) {
        record.run.resources = instance.spec.cluster.resources;
    }
    let txn = subject.unless_changed().then(records::put_status(&instance.id, &status));
    settled(world.store.txn(txn).await?.succeeded, "the desired state")
}
