//! Observes one member: its state in the runtime, and whether it serves.

use std::{sync::Arc, time::Duration};

use cetcd_cluster::Target;
use cetcd_core::{
    Instance, Status,
    base::presence::{Doubt, Presence},
    desired::migration::Migration,
    observed::{Health, ObservedMember, Process, Serving},
    recorded::status::{MemberPhase, MemberRecord},
    security::certificates::CertificateFileState,
};
use cetcd_runtime::MemberView;

use super::is_root_login_rejected;
use crate::{World, certificates::cache::Certificates, observe::crashes::CrashEvidence, world::targets::target};

/// The health check's timeout just after the leader has exited. An election takes a second or two, and the leader can
/// be restarted meanwhile. See `docs/design/membership.md#restarting-failed-members`.
const ELECTION_PROBE_TIMEOUT: Duration = Duration::from_millis(300);

/// Returns the member's observation, and its error if it rejected the control plane's login.
///
/// `view` is an error if the runtime does not list the member. If the member may exist anyway, the error contains the
/// reason why it could not be observed.
pub(super) async fn observe(
    world: &World,
    instance: &Instance,
    status: &Status,
    ordinal: u32,
    view: Result<MemberView, Option<&Doubt>>,
    certificates: Option<Arc<Certificates>>,
    is_electing: bool,
) -> (ObservedMember, Option<String>) {
    let mut refused = None;
    let (view, unseen) = match view {
        Ok(view) => (Some(view), None),
        Err(unseen) => (None, unseen),
    };
    let process = match (&view, unseen) {
        (Some(view), _) => view.process,
        (None, Some(Doubt::Unobserved { .. })) => Process::Unknown,
        (None, _) => Process::Absent,
    };
    // Clients are routed to a cut-off member for as long as its health check lasts, so that check is kept short.
    let is_cut_off = view.is_some() && process == Process::Unknown;
    let is_dismantled = instance.spec.requests.deleting && Migration::while_source_remains(instance, status).is_none();
    let health = match status.member(ordinal) {
        // Members of a deleted or hibernated instance are not checked, because the result would change nothing.
        Some(record) if process.may_run() && !status.is_asleep() && !is_dismantled => {
            match target(instance, record.client, certificates.as_deref()) {
                Some(target) => match probe(world, &target, is_electing || is_cut_off).await {
                    Ok(serving) => Health::Serving(serving),
                    Err(error) if is_root_login_rejected(&error) => {
                        refused = Some(error.to_string());
                        if has_data_of_other_cluster(world, instance, status, record).await {
                            Health::NotServing(error.message_without_address())
                        } else {
                            Health::RefusesLogin { learner: false }
                        }
                    }
                    Err(cetcd_cluster::Error::LearnerNeedsLogin { .. }) => Health::RefusesLogin { learner: true },
                    Err(error) => Health::NotServing(error.message_without_address()),
                },
                None => Health::NotServing("its certificates are not in the store".to_owned()),
            }
        }
        _ => Health::NotAsked,
    };
    let presents = view.as_ref().filter(|_| !is_cut_off).and_then(|view| {
        let wanted = certificates.as_ref()?.prints.get(&ordinal)?;
        let compared =
            view.presents.as_ref().map_or(CertificateFileState::OtherKeys, |presents| presents.compare(wanted));
        let is_invalid = view.shown.is_some_and(|shown| !shown.is_valid_at(world.clock.now()));
        Some(if is_invalid && compared != CertificateFileState::Same { CertificateFileState::Ended } else { compared })
    });
    let words = view.as_ref().and_then(|view| view.last_words.as_deref());
    let crash = status
        .member(ordinal)
        .zip(view.as_ref())
        .map_or_default(|(record, view)| CrashEvidence::from_member(record, view));
    let seen = ObservedMember {
        ordinal,
        process,
        stopped_by: view.as_ref().and_then(|view| view.stopped_by),
        footprint: view.is_some() || unseen.is_some(),
        data: match (&view, unseen) {
            (Some(view), _) => view.data.clone(),
            (None, Some(doubt)) => Presence::Unknown(doubt.clone()),
            (None, None) => Presence::Absent,
        },
        restored: view.as_ref().and_then(|view| view.restored.clone()),
        outdated: view.as_ref().is_some_and(|view| view.outdated),
        started_with: view.as_ref().and_then(|view| view.started_with.clone()),
        advertised: view.as_ref().and_then(|view| view.advertised.clone()),
        node: view.as_ref().and_then(|view| view.node.clone()),
        doubt: view.as_ref().and_then(|view| view.doubt.clone()),
        presents: presents.unwrap_or_default(),
        health,
        disk_bytes: view.as_ref().map_or(0, |view| view.disk_bytes),
        space: view.as_ref().and_then(|view| view.space),
        trusts_no_ca: view
            .as_ref()
            .and_then(|view| view.trusted)
            .is_some_and(|trusted| !trusted.is_valid_at(world.clock.now())),
        last_error: words.and_then(cetcd_etcd::words::exit_message),
        host_error: words.and_then(cetcd_etcd::words::host_error),
        file_system_error: words.and_then(cetcd_etcd::words::file_system_error).map(str::to_owned),
        inspection: None,
        symptom: None,
        has_stalled_disk: false,
        directory: view.as_ref().and_then(|view| view.directory.clone()),
        file_limit: view.as_ref().and_then(|view| view.file_limit),
        bad_data: crash.bad_data,
        unexplained_crash: crash.unexplained,
        lacks_database: view.as_ref().is_some_and(|view| view.lacks_database),
        liveness: view.as_ref().and_then(|view| view.liveness),
        oom_kill: view.as_ref().and_then(|view| view.oom_kill),
        held_memory_limit: view.as_ref().and_then(|view| view.held_memory_limit),
        unlimited: view.and_then(|view| view.unlimited),
    };
    (seen, refused)
}

/// A member that refuses the login does not name its cluster, so its disk is read whenever it begins to serve.
async fn has_data_of_other_cluster(world: &World, instance: &Instance, status: &Status, record: &MemberRecord) -> bool {
    let is_replaced =
        status.restore.in_progress().is_some_and(|begun| !begun.is_reversible()) || status.quorum.recovery().is_some();
    if record.phase == MemberPhase::Running || status.cluster_id.is_none() || is_replaced {
        return false;
    }

    let found = world.members.examine_data_dir(&instance.id, record.ordinal).await;
    found.is_ok_and(|data| Some(data.cluster_id) != status.cluster_id)
}

/// If other voters accept the login, a member that refuses it has other users, and refuses its clients too.
pub(super) fn mark_refusing_members_not_serving(members: &mut [ObservedMember]) {
    if !members.iter().filter_map(ObservedMember::serving).any(|serving| !serving.learner) {
        return;
    }
    for member in members.iter_mut().filter(|member| matches!(member.health, Health::RefusesLogin { .. })) {
        member.health = Health::NotServing("it refuses cetcd's login, which other members accept".to_owned());
    }
}

async fn probe(world: &World, target: &Target, is_urgent: bool) -> Result<Serving, cetcd_cluster::Error> {
    if is_urgent {
        world.reader.probe_with_timeout(target, ELECTION_PROBE_TIMEOUT).await
    } else {
        world.reader.probe(target).await
    }
}
