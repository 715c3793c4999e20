//! One step of a requested operation or of the upkeep, running in the background.

use cetcd_cluster::{external::ExternalCluster, grant::Grant};
use cetcd_core::{
    Instance, Status,
    desired::operation::Operation,
    effects::action::Action,
    observed::job::{self, JobState},
    recorded::operation::OperationProgress,
    report::reason::Reason,
};
use futures::{FutureExt, future::RemoteHandle};
use jiff::Timestamp;

use super::world::ExternalWorld;
use crate::{Error, Result, error::required, world::snapshot_hold::SnapshotHold};

pub(super) struct Job {
    pub action: Action,
    pub because: Reason,
    pub started_at: Timestamp,
    /// The generation of the request that it works for.
    generation: u64,
    running: RemoteHandle<Result<()>>,
    result: Option<Result<()>>,
}

impl Job {
    /// Starts `action`. Fails unless the owner's open request or consent grants it.
    pub async fn start(
        world: &ExternalWorld,
        hold: &mut SnapshotHold,
        instance: &Instance,
        status: &Status,
        cluster: &ExternalCluster,
        action: &Action,
        because: Reason,
    ) -> Result<Self> {
        let (id, started_at) = (&instance.id, world.now());
        let external = required(status.external.as_ref(), "the member list")?;
        // Under a CORRUPT alarm no member serves, but each one can still disarm it.
        let own_urls =
            external.members.iter().filter(|member| !member.learner).filter_map(|member| member.url.as_ref());
        let endpoints = instance.spec.hosting.external().into_iter().flat_map(|attachment| &attachment.endpoints);
        let through = if external.serving.is_empty() {
            cluster.targets(own_urls.chain(endpoints))
        } else {
            cluster.targets(&external.serving)
        };
        let own_target = |ordinal: u32| {
            let member = external.members.iter().find(|member| member.ordinal == ordinal);
            required(member.and_then(|member| cluster.target(member.url.as_deref()?)), "the member's URL")
        };
        let mut hold_snapshots = || {
            let busy = || Error::Conflict { what: "the set of running snapshots".to_owned() };
            hold.take_backend_lock(world.slots(), id, started_at).ok_or_else(busy)
        };
        let work = match (world.grant(instance, status), action) {
            (Some(Grant::Defragment(handle)), Action::Defragment { ordinal }) => {
                let target = own_target(*ordinal)?;
                let snapshots_wait = hold_snapshots()?;
                async move {
                    let _snapshots_wait = snapshots_wait;
                    handle.defragment(&target).await
                }
                .boxed()
            }
            (Some(Grant::DefragmentFollower(handle)), Action::Defragment { ordinal }) => {
                let target = own_target(*ordinal)?;
                let snapshots_wait = hold_snapshots()?;
                async move {
                    let _snapshots_wait = snapshots_wait;
                    handle.defragment(&target).await
                }
                .boxed()
            }
            (Some(Grant::MoveLeader(handle)), &Action::MoveLeader { from, id: successor, .. }) => {
                let leader = own_target(from)?;
                async move { handle.move_leader(&leader, successor).await }.boxed()
            }
            (Some(Grant::Compact(handle)), Action::Compact) => async move { handle.compact(&through).await }.boxed(),
            (Some(Grant::Disarm(handle)), Action::DisarmSpace | Action::DisarmCorrupt) => {
                async move { handle.disarm(&through).await }.boxed()
            }
            _ => return Err(Error::NotGranted { action: action.name() }),
        };
        let running = world.spawn(id, async move { Ok(work.await?) }).await?;
        Ok(Self { action: action.clone(), because, started_at, generation: instance.generation, running, result: None })
    }

    /// Collects the result if there is one, and describes the job for the planner.
    pub fn poll(&mut self) -> job::Job {
        if self.result.is_none() {
            self.result = (&mut self.running).now_or_never();
        }
        let state = match self.result {
            None => JobState::Running,
            Some(Ok(())) => JobState::Succeeded,
            Some(Err(_)) => JobState::Failed,
        };
        job::Job { action: self.action.clone(), started_at: self.started_at, state }
    }

    pub fn error(&self) -> Option<&Error> {
        self.result.as_ref()?.as_ref().err()
    }

    pub fn failure(&self) -> Option<Reason> {
        self.error().map(|error| Reason::quoting(&error.to_string()))
    }

    /// The progress of the request after this finished job, or `None` if the request was cancelled. A failed step is not
    /// retried: the owner decides whether to ask again.
    pub fn progress(&self, instance: &Instance, status: &Status) -> Option<OperationProgress> {
        let operation = Operation::in_progress(instance, status).filter(|open| open.generation == self.generation)?;
        match self.failure() {
            Some(reason) => Some(operation.failed_progress(status, reason)),
            None => operation.progress_after(status, &self.action),
        }
    }
}
