//! Cordoned nodes: the snapshot of a single member, and the members that a shrinking cluster keeps.

use cetcd_core::base::presence::Doubt;

use super::{Action, Because, Fact, Inputs, MemberRecord, Plan, SignedDuration, diverged};
use crate::cluster::{
    objects::only_member,
    slots::{Slots, slots},
};

/// An eviction gets a snapshot of its own if the one from the cordon is older than this.
const SNAPSHOT_IS_FRESH: SignedDuration = SignedDuration::from_secs(60);

/// Requests a snapshot of a single member at the cordon, and again at a later eviction. The drain does not wait for it.
pub(super) fn back_up(inputs: &Inputs<'_>) -> Option<Plan> {
    let Inputs { instance, status, observed, .. } = *inputs;
    let cordoned = only_member(status, observed)?;
    let (_, member) = inputs.serving().into_iter().next()?;
    if status.hibernation.is_some() || status.restore_under_way(instance).is_some() {
        return None;
    }

    let is_due = match (&status.objects.drain_snapshot, member.data.doubt()) {
        (None, _) => true,
        (Some(last), Some(Doubt::Terminating { since })) => {
            inputs.now.min(*since).duration_since(last.at) > SNAPSHOT_IS_FRESH
        }
        (Some(_), _) => false,
    };
    is_due.then(|| Action::RequestDrainSnapshot.because(Fact::OnlyMemberCordoned { node: cordoned.node.clone() }))
}

/// Gives the place of a member on a cordoned node to a healthy surplus member, which would otherwise be removed.
pub(super) fn hand_over(inputs: &Inputs<'_>) -> Option<Plan> {
    let seen = &inputs.observed.objects;
    if seen.cordoned.is_empty() || inputs.observed.membership.is_none() {
        return None;
    }

    let Slots { kept, surplus, .. } = slots(inputs.instance, inputs.status);
    kept.iter().find_map(|leaving| {
        let cordoned = seen.cordoned_member(leaving.ordinal)?;
        let others_in_subnet = |record: &MemberRecord| {
            kept.iter().filter(|other| other.ordinal != leaving.ordinal && other.subnet_id == record.subnet_id).count()
        };
        let candidates = surplus.iter().filter(|record| may_stay(inputs, record));
        let successor = candidates.min_by_key(|record| others_in_subnet(record))?;

        // A cordon is temporary, so it must not leave the cluster unable to survive the loss of a zone.
        if cordoned.has_zone && others_in_subnet(successor) > others_in_subnet(leaving) {
            return None;
        }
        let action = Action::HandOverPlace { from: leaving.ordinal, to: successor.ordinal };
        Some(action.because(Fact::NodeIsDrained { ordinal: leaving.ordinal }))
    })
}

fn may_stay(inputs: &Inputs<'_>, record: &MemberRecord) -> bool {
    let seen = &inputs.observed.objects;
    let is_healthy =
        inputs.staying().iter().any(|(other, member)| other.ordinal == record.ordinal && member.data.is_present());

    is_healthy
        && !record.retired
        && inputs.peer(record).is_some_and(|peer| !peer.learner)
        && !diverged::is_behind(inputs, record)
        && seen.cordoned_member(record.ordinal).is_none()
        && !seen.deleted_claims.contains(&record.ordinal)
        && inputs.instance.spec.cluster.subnet_ids.contains(&record.subnet_id)
}

/// The places, with the surplus members on cordoned nodes last. Members are removed from the end of that list.
pub(super) fn removal_order<'a>(inputs: &Inputs<'a>) -> Slots<'a> {
    let mut places = slots(inputs.instance, inputs.status);
    places.surplus.sort_by_key(|record| inputs.observed.objects.cordoned_member(record.ordinal).is_some());
    places
}
