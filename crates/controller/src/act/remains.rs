//! Describes and records what a deletion leaves behind. See `docs/design/backups.md#quarantined-data`.

use cetcd_core::{
    base::{running_time::Expiry, shell},
    recorded::{
        backup::{Origin, Snapshot, bucket_for_requests},
        deletion::{DeletionProgress, LastCopy, UnsavedData},
    },
    report::reason::{Fact, Reason},
};
use cetcd_store::{
    Txn,
    kept_data::{KeptData, LateSnapshot},
    records::{self, Record},
};

use super::{Subject, deletion::request, restore::final_instance_outline};
use crate::{Result, World, backups::ancestry, error::require_committed};

/// The data that a deletion leaves behind, apart from the backups.
#[derive(Default)]
pub(super) struct Remains {
    /// The record of the quarantined data, if any is kept.
    pub kept: Option<KeptData>,
    /// Set if that data may be newer than every backup.
    pub unsaved: Option<UnsavedData>,
    /// The note for the task. Empty if a snapshot has all the data, or the owner gave it up.
    pub note: Reason,
}

/// Describes the remains of a deletion whose members are gone.
pub(super) async fn describe(world: &World, subject: &Subject<'_>, expiry: Expiry) -> Result<Remains> {
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    let Some(request) = instance.spec.deletion_keeping_data() else { return Ok(Remains::default()) };
    let progress = request.progress(status);
    let unsaved = progress.unsaved.clone();
    let chosen = if let LastCopy::Kept(ordinals) = &progress.last_copy { ordinals.as_slice() } else { &[] };
    let has_earlier_copy = status.quarantined.iter().any(|copy| copy.is_last_copy);
    // A quarantine that cannot be listed may have data.
    let may_have_copies = subject.observed.quarantine.names.as_ref().is_none_or(|names| !names.is_empty());

    let reason = match chosen.first() {
        Some(&ordinal) if unsaved.is_empty() => Fact::FinalSnapshotLacksWrites { ordinal }.into(),
        Some(_) => unsaved,
        None if has_earlier_copy => unsaved.and(Fact::EarlierQuarantineKept),
        None if progress.follows_restore && (may_have_copies || !status.quarantined.is_empty()) => {
            unsaved.and(Fact::ReplacedDataKept)
        }
        None if unsaved.is_empty() => return Ok(Remains::default()),
        None => return Ok(Remains { note: unsaved.and(Fact::DeletedWithoutData), ..Remains::default() }),
    };

    let (place, steps) = place_and_steps(world, subject, &progress, chosen);
    let may_be_newest = !chosen.is_empty() || (has_earlier_copy && !progress.unsaved.is_empty());
    let unsaved = may_be_newest.then(|| UnsavedData {
        branch: status.branch().map(|branch| branch.number),
        end: progress.end.filter(|_| chosen.len() == 1),
        stored_as: None,
    });
    let note = reason.clone().and(Fact::DeletedDataQuarantined { place: place.clone(), until: expiry.at });
    let kept = KeptData {
        instance: instance.clone(),
        place,
        reason,
        expires_at: expiry.at,
        running_expiry: expiry.running,
        steps,
        late_snapshot: plan_late_snapshot(world, subject, &progress, chosen).await?,
    };
    Ok(Remains { kept: Some(kept), unsaved, note })
}

/// The name under which the data of a chosen member was quarantined.
fn copy_name<'a>(subject: &Subject<'a>, progress: &DeletionProgress, ordinal: u32) -> Option<&'a String> {
    let name = format!("{}-{ordinal}", progress.label.as_ref()?);
    // The runtime adds a number if that name is taken.
    let is_own = |one: &&String| one.strip_prefix(&name).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'));
    subject.observed.quarantine.names.iter().flatten().filter(is_own).max()
}

/// Where the data is, and the commands that copy the best member's data into a new instance.
fn place_and_steps(
    world: &World,
    subject: &Subject<'_>,
    progress: &DeletionProgress,
    chosen: &[u32],
) -> (String, Vec<String>) {
    let namespace = subject.instance.value.spec.hosting.kubernetes().map(|on| &on.namespace);
    let folder = namespace.unwrap_or(&subject.observed.quarantine.folder);
    let best = chosen.first().and_then(|&ordinal| {
        if namespace.is_some() {
            let volume = world.objects.as_ref()?.describe_volume(ordinal)?;
            return Some((format!("{folder}/{}", volume.claim), volume.copy_steps, format!("./{}", volume.claim)));
        }
        let path = format!("{folder}/{}", copy_name(subject, progress, ordinal)?);
        Some((path.clone(), Vec::new(), path))
    });
    let Some((place, mut steps, path)) = best else { return (folder.clone(), Vec::new()) };

    steps.push(format!("cetcd import {} --new NAME", shell::quote(&path)));
    // A restore may have quarantined a member with more writes.
    let is_alone = chosen.len() == 1 && !progress.follows_restore;
    (if is_alone { place } else { folder.clone() }, steps)
}

/// Plans the snapshot of the best member's data. There is none of a volume, or while a restore is replacing that data.
async fn plan_late_snapshot(
    world: &World,
    subject: &Subject<'_>,
    progress: &DeletionProgress,
    chosen: &[u32],
) -> Result<Option<Box<LateSnapshot>>> {
    let (instance, status) = (&subject.instance.value, &subject.status.value);
    let is_readable = instance.spec.hosting.is_process() && !status.restore.is_replacing_data();
    let end = progress.end.filter(|end| is_readable && Some(end.cluster_id) == status.cluster_id);
    let Some((end, &ordinal)) = end.zip(chosen.first()) else { return Ok(None) };
    let Some(copy) = copy_name(subject, progress, ordinal) else { return Ok(None) };
    let Some(branch) = ancestry::branch_for_new_snapshot(world.store.as_ref(), instance, status).await? else {
        return Ok(None);
    };

    let policies = records::policies(world.store.as_ref(), &instance.id).await?;
    let policies: Vec<_> = policies.into_iter().map(|record| record.value).collect();
    let name = format!("{}-quarantined", request(subject)?.snapshot_name(status));
    let object = Snapshot::generate_object_id(world.entropy.as_ref());
    let snapshot = Snapshot {
        bucket: bucket_for_requests(instance, &policies),
        outline: Some(Box::new(final_instance_outline(world, instance).await?)),
        ..Snapshot::new_pending(instance, name, Origin::BeforeDeletion, world.clock.now(), object)
    };
    let version = status.member(ordinal).map_or_else(|| status.version(&instance.spec), |record| &record.run.version);
    Ok(Some(Box::new(LateSnapshot {
        snapshot,
        copy: copy.clone(),
        is_only_copy: subject.observed.quarantine.names.as_ref().is_some_and(|names| names.len() == 1),
        cluster_id: end.cluster_id,
        version: version.clone(),
        branch,
    })))
}

/// Gives the snapshots that nobody asked for their expiry.
pub(super) async fn limit_final_snapshots(world: &World, subject: &Subject<'_>, expiry: Expiry) -> Result<()> {
    if request(subject).is_ok_and(|request| request.final_snapshot.is_some()) {
        return Ok(());
    }

    let snapshots = records::snapshots(world.store.as_ref(), &subject.instance.value.id).await?;
    for Record { value, revision } in snapshots {
        if value.origin == Origin::BeforeDeletion && !value.adopted && value.expires_at.is_none() {
            let txn = Txn::new().replace_snapshot(&value.with_expiry(Some(expiry)), revision);
            require_committed(world.store.txn(txn).await?.succeeded, "a snapshot")?;
        }
    }
    Ok(())
}

/// Adds a write to `txn` that keeps root's passwords for a restore of the backups.
pub(super) async fn add_root_passwords(world: &World, subject: &Subject<'_>, txn: Txn) -> Result<Txn> {
    let id = &subject.instance.value.id;
    let passwords = records::root_passwords(world.store.as_ref(), &world.sealer, id).await?.value;
    if passwords.newest_first().is_empty() {
        return Ok(txn);
    }
    Ok(txn.then(cetcd_store::remains::keep_passwords(&world.sealer, id, &passwords)))
}
