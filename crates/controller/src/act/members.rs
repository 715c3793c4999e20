//! Adds, promotes, restarts and removes members.

use cetcd_core::{
    EtcdVersion,
    base::quorum::quorum,
    effects::member::Start,
    observed::ObservedMember,
    recorded::status::{FailedUpgrade, UpgradeState},
    report::reason::{Fact, Reason},
};
use cetcd_rules::cluster::health::why_down;
use cetcd_runtime::Stop;
use cetcd_store::records;

use super::{Disruption, Subject, endpoint, required, start_members, write_status};
use crate::{Result, World, act::place, error::require_committed};

/// Adds the member to the cluster, as a learner if its version has learners.
pub(super) async fn add(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let name = subject.instance.value.id.member_name(ordinal);
    let record = required(subject.status.value.member(ordinal), &name)?;
    let learner = record.run.version.has_learners();
    if is_growing_after_recovery(subject) {
        let serving = subject.observed.members.iter().filter_map(ObservedMember::serving);
        let bytes = serving.map(|serving| serving.database_bytes).max().unwrap_or(0);
        world.members.require_room_for_members(1, bytes).await?;
    }
    if !learner && !record.adding {
        let mut status = subject.status.value.clone();
        for member in status.members.iter_mut().filter(|member| member.ordinal == ordinal) {
            // The member list may be unavailable until the member runs. Its new ID is then read from its disk.
            (member.adding, member.identity) = (true, None);
        }
        write_status(world, subject, &status).await?;
    }
    world.admin.add_member(&subject.targets(), &record.peer_url(), learner).await?;
    Ok(())
}

/// Whether a forced recovery has left fewer members than the instance had. Its revision bump may have used the reserve.
fn is_growing_after_recovery(subject: &Subject<'_>) -> bool {
    let status = &subject.status.value;
    let voters = subject.observed.membership.as_ref().map_or(0, Vec::len);
    let is_open = status.is_recovery_requested(&subject.instance.value)
        || voters + 1 < usize::from(subject.instance.value.spec.cluster.size);
    status.recovered.is_some() && is_open
}

/// Promotes the learner, and records etcd's confirmation. The member list alone does not prove a promotion.
pub(super) async fn promote(world: &World, subject: &Subject<'_>, ordinal: u32, id: u64) -> Result<()> {
    // With authentication on, a follower before 3.5.28 and 3.6.6 retries a forwarded promotion in a tight loop for 7 s.
    let leads = |member: &&ObservedMember| member.serving().is_some_and(|serving| serving.leader);
    let through = match subject.observed.members.iter().find(leads) {
        Some(leader) => vec![subject.target(leader.ordinal)?],
        None => subject.targets(),
    };
    if !world.admin.promote_member(&through, id).await? {
        return Ok(());
    }
    record_promotion(world, subject, ordinal, id).await
}

/// Records that etcd has confirmed the promotion of the member `id`.
pub(super) async fn record_promotion(world: &World, subject: &Subject<'_>, ordinal: u32, id: u64) -> Result<()> {
    let mut status = subject.status.value.clone();
    let identities = status.members.iter_mut().filter(|record| record.ordinal == ordinal);
    for identity in identities.filter_map(|record| record.identity.as_mut()).filter(|known| known.member_id == id) {
        identity.learner = false;
    }
    write_status(world, subject, &status).await
}

/// Removes the member from the cluster. The request goes to another member, because this one exits on removal.
///
/// A removed member keeps running for a second without warning its clients, whose requests are then lost. So it is
/// stopped first, as in a planned restart, if the others have a quorum without it. With two voters, neither can stop
/// before the removal.
pub(super) async fn remove(world: &World, subject: &Subject<'_>, ordinal: u32, id: u64) -> Result<()> {
    let mut through = subject.targets();
    if let Some(leaving) = subject.status.value.member(ordinal).filter(|_| through.len() > 1) {
        through.retain(|target| target.address().socket() != Some(leaving.client));
    }
    let peers = subject.observed.membership.as_deref().unwrap_or_default();
    let voters = peers.iter().filter(|peer| !peer.learner).count();
    let has_vote = |member: &&ObservedMember| member.serving().is_some_and(|serving| !serving.learner);
    // A member whose pod is being deleted may stop at any moment.
    let stays = |other: &&ObservedMember| other.ordinal != ordinal && !other.is_terminating();
    let others = subject.observed.members.iter().filter(stays).filter(has_vote).count();
    // A member whose data is gone could not restart if the removal failed, so it keeps running and votes on it.
    let can_return = subject.observed.member(ordinal).is_some_and(|member| member.data.is_present());
    if can_return && others >= quorum(voters) {
        stop_with_clients_paused(world, subject, ordinal).await?;
        return Ok(world.admin.remove_member(&through, id).await?);
    }
    // Clients are paused for both steps: a removed member fails every request until it exits.
    let leave = async {
        world.admin.remove_member(&through, id).await?;
        Ok(world.members.stop(&subject.instance.value.id, ordinal, Stop::Gracefully).await?)
    };
    endpoint::while_paused(world, subject, Disruption::MemberStop { ordinal }, leave).await
}

/// Stops a member's process while its clients are paused.
async fn stop_with_clients_paused(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let id = &subject.instance.value.id;
    if subject.observed.member(ordinal).is_some_and(|member| member.lacks_database) {
        Box::pin(super::salvage::save_deleted_database(world, subject)).await?;
    }
    let stop = async { Ok(world.members.stop(id, ordinal, Stop::Gracefully).await?) };
    endpoint::while_paused(world, subject, Disruption::MemberStop { ordinal }, stop).await
}

/// Restarts a member that is about to leave, so that its clients move to another. The start follows the stop without an
/// observation in between, because a cluster of two voters has no quorum meanwhile.
pub(super) async fn restart_to_move_clients(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    stop_with_clients_paused(world, subject, ordinal).await?;
    start_members(world, subject, &[ordinal], Start::Existing).await
}

/// Records the member's new configuration and stops its process. The planner then restarts it like any dead member.
pub(super) async fn stop_for_rolling_restart(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let instance = &subject.instance.value;
    let mut status = subject.status.value.clone();
    let wanted = status.run_config(&instance.spec);
    let record = status.members.iter_mut().find(|member| member.ordinal == ordinal);
    let record = required(record, &instance.id.member_name(ordinal))?;
    if record.run != wanted {
        // Remember the previous version until the member has served with the new one. If it was not serving before, a
        // failure proves nothing about the new version.
        let serves = subject.observed.member(ordinal).is_some_and(|member| member.serving().is_some());
        if serves && record.run.version != wanted.version && record.moved_from.is_none() {
            record.moved_from = Some(record.run.version.clone());
        }
        record.run = wanted;
        // A change that was reverted meanwhile must not restart a member, because etcd's data only migrates forward.
        let txn = subject.txn_if_unchanged().then(records::put_status(&instance.id, &status));
        require_committed(world.store.txn(txn).await?.succeeded, "the desired state")?;
    }
    stop_with_clients_paused(world, subject, ordinal).await
}

/// Records the failed upgrade with its cause and its outcome, then stops the member's process if it runs.
pub(super) async fn abandon_upgrade(
    world: &World,
    subject: &Subject<'_>,
    ordinal: u32,
    back_to: Option<&EtcdVersion>,
) -> Result<()> {
    let instance = &subject.instance.value;
    let name = instance.id.member_name(ordinal);
    let mut status = subject.status.value.clone();
    let (upgrade, version) = (instance.spec.requests.upgrades, instance.spec.cluster.version.clone());
    let record = status.members.iter_mut().find(|member| member.ordinal == ordinal);
    let record = required(record, &name)?;
    let outcome = match back_to {
        Some(former) => {
            record.run.version = former.clone();
            record.moved_from = None;
            if *former > version {
                Fact::DowngradeUndone { former: former.clone() }
            } else {
                Fact::UpgradeUndone { version: version.clone(), former: former.clone() }
            }
        }
        None => Fact::UpgradeStays { ordinal, version: version.clone() },
    };
    let cluster_id = status.cluster_id.unwrap_or_default();
    let why = subject.observed.member(ordinal).map_or_default(|member| why_down(&status, member, cluster_id));
    let reason = Reason::from(Fact::DoesNotServeWith { ordinal, version: version.clone() }).and(why).and(outcome);
    tracing::warn!(instance = %instance.id, %reason, "abandoning the upgrade");
    let back_to = back_to.cloned();
    let failed = FailedUpgrade { upgrade, version, back_to, reason, at: world.clock.now(), is_healed: false };
    status.upgrade = UpgradeState::Abandoned(failed);
    write_status(world, subject, &status).await?;
    Ok(world.members.stop(&instance.id, ordinal, Stop::Gracefully).await?)
}

/// Stops a member that does not serve. The attempt is counted first, so a repeat after a crash counts twice.
pub(super) async fn stop_unresponsive(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let id = &subject.instance.value.id;
    let mut status = subject.status.value.clone();
    let record = status.members.iter_mut().find(|member| member.ordinal == ordinal);
    let record = required(record, &id.member_name(ordinal))?;
    record.restarted_unresponsive = record.restarted_unresponsive.saturating_add(1);
    record.unresponsive_since = None;
    write_status(world, subject, &status).await?;
    // A frozen process cannot handle SIGTERM, so a grace period would only prolong the outage.
    let is_frozen = subject.observed.member(ordinal).is_some_and(ObservedMember::is_frozen);
    Ok(world.members.stop(id, ordinal, if is_frozen { Stop::AtOnce } else { Stop::Gracefully }).await?)
}

/// Marks the member as retired, so that it no longer counts towards the desired members.
pub(super) async fn retire(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let mut status = subject.status.value.clone();
    for record in status.members.iter_mut().filter(|record| record.ordinal == ordinal) {
        record.retired = true;
    }
    write_status(world, subject, &status).await
}

/// Deletes the record, addresses and certificates of a member that has left the cluster and has been cleaned up.
pub(super) async fn drop_record(world: &World, subject: &Subject<'_>, ordinal: u32) -> Result<()> {
    let id = &subject.instance.value.id;
    let mut status = subject.status.value.clone();
    let Some(place) = status.members.iter().position(|member| member.ordinal == ordinal) else { return Ok(()) };
    let gone = status.members.remove(place);
    let mut txn = subject.txn_if_unchanged().then(records::put_status(id, &status));
    for key in place::address_keys(gone.addresses()) {
        txn = txn.delete(key);
    }
    if let Some(issued) = subject.issued {
        let key = records::certificates_key(id);
        let mut all = issued.value.clone();
        if all.members.remove(&ordinal).is_some() {
            txn = txn.replace_secret(&world.sealer, &key, &records::encode(&all), issued.revision);
        }
    }
    require_committed(world.store.txn(txn).await?.succeeded, "the member")
}
