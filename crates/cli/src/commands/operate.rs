//! `cetcd pause`, `resume`, `restart`, `move-leader`, `defrag` and `compact`.

use std::time::{Duration, Instant};

use anyhow::Result;
use cetcd_api::{
    Action, RequestOf,
    actions::{
        CompactEtcdHistoryRequest, DefragmentEtcdMembersRequest, DescribeEtcdHealthRequest, DescribeEtcdMembersRequest,
        MoveEtcdLeaderRequest, PauseEtcdInstanceRequest, RestartEtcdMembersRequest, ResumeEtcdInstanceRequest,
    },
};
use cetcd_text::command;

use crate::{
    Global,
    change::{Wait, not_in_effect_message, request_and_wait},
    client::Client,
    declaration::InstanceName,
    output::{format_bytes, inform},
    waiting::{Poll, WaitLimit, poll_until},
};

/// A pause waits for the step in progress, and the longest steps take minutes.
const PAUSE_TIMEOUT: Duration = Duration::from_mins(10);

/// Pause automatic repair and changes while you work on an instance
#[derive(Debug, clap::Args)]
pub struct Pause {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    /// Reason for the pause, shown to other operators
    #[arg(long)]
    note: Option<String>,
}

/// Resume automatic repair and changes
#[derive(Debug, clap::Args)]
pub struct Resume {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
}

/// Restart one member, or all members one at a time
#[derive(Debug, clap::Args)]
pub struct Restart {
    #[command(flatten)]
    on: OnMember,
}

/// Transfer leadership to another member
#[derive(Debug, clap::Args)]
pub struct MoveLeader {
    #[command(flatten)]
    on: OnMember,
}

/// Defragment one member, or all members one at a time
#[derive(Debug, clap::Args)]
pub struct Defrag {
    #[command(flatten)]
    on: OnMember,
}

/// Discard the key history before the current revision
#[derive(Debug, clap::Args)]
pub struct Compact {
    /// Name or ID of the instance
    #[arg(add = InstanceName)]
    id: String,
    #[command(flatten)]
    wait: Wait,
}

/// An operation that may name a member.
#[derive(Debug, clap::Args)]
pub struct OnMember {
    /// Name or ID of the instance, or the name of a member
    #[arg(add = InstanceName)]
    id: String,
    /// Number or name of the member
    member: Option<String>,
    #[command(flatten)]
    wait: Wait,
}

impl OnMember {
    /// Sends the request for the instance and the member, and waits.
    fn run<A: Action, R: RequestOf<A>>(
        &self,
        global: &Global,
        request: impl FnOnce(String, Option<String>) -> R,
    ) -> Result<()> {
        let client = &Client::open(global)?;
        let (id, member) = crate::names::resolve_member(client, &self.id, self.member.as_deref())?;
        request_and_wait(client, id, &request(id.to_owned(), member.map(str::to_owned)), &self.wait)
    }
}

pub fn restart(global: &Global, Restart { on }: &Restart) -> Result<()> {
    on.run(global, |instance_id, member| RestartEtcdMembersRequest { instance_id, member })
}

pub fn move_leader(global: &Global, MoveLeader { on }: &MoveLeader) -> Result<()> {
    on.run(global, |instance_id, member| MoveEtcdLeaderRequest { instance_id, member })
}

pub fn defrag(global: &Global, Defrag { on }: &Defrag) -> Result<()> {
    let client = &Client::open(global)?;
    let (id, member) = crate::names::resolve_member(client, &on.id, on.member.as_deref())?;
    let request = DefragmentEtcdMembersRequest { instance_id: id.to_owned(), member: member.map(str::to_owned) };
    if on.wait.no_wait {
        return request_and_wait(client, id, &request, &on.wait);
    }

    let before = database_sizes(client, id);
    request_and_wait(client, id, &request, &on.wait)?;
    for (name, after) in database_sizes(client, id) {
        if let Some((_, before)) = before.iter().find(|(known, _)| *known == name) {
            inform!(global.ui, "  {name}: {} before, {} after", format_bytes(*before), format_bytes(after));
        }
    }
    Ok(())
}

/// The name and the database size of each member that reports one. Empty if the caller may not read them.
fn database_sizes(client: &Client, id: &str) -> Vec<(String, u64)> {
    let Ok(reply) = client.call(&DescribeEtcdMembersRequest { instance_id: id.into() }) else { return Vec::new() };
    let members = reply.members.iter().flatten();
    members.filter_map(|member| Some((member.name.clone(), member.database_size?))).collect()
}

pub fn compact(global: &Global, Compact { id, wait }: &Compact) -> Result<()> {
    request_and_wait(&Client::open(global)?, id, &CompactEtcdHistoryRequest { instance_id: id.into() }, wait)
}

pub fn pause(global: &Global, Pause { id, note }: &Pause) -> Result<()> {
    let client = &Client::open(global)?;
    client.call(&PauseEtcdInstanceRequest { instance_id: id.into(), note: note.clone() })?;
    await_pause_state(client, id, true)?;
    inform!(global.ui, "Paused automatic repair of {id}. Resume it with `{}`.", command!("resume", id));
    Ok(())
}

pub fn resume(global: &Global, Resume { id }: &Resume) -> Result<()> {
    let client = &Client::open(global)?;
    client.call(&ResumeEtcdInstanceRequest { instance_id: id.into() })?;
    await_pause_state(client, id, false)?;
    inform!(global.ui, "Resumed automatic repair of {id}.");
    Ok(())
}

/// Waits until the controller reports that it is paused, or that it has resumed.
fn await_pause_state(client: &Client, id: &str, is_paused: bool) -> Result<()> {
    let began = Instant::now();
    poll_until(client, WaitLimit::new(PAUSE_TIMEOUT), |progress| {
        let health = client.call(&DescribeEtcdHealthRequest { instance_id: id.into() })?;
        if health.conditions.iter().flatten().any(|one| one.kind == "Managed" && !one.holds) == is_paused {
            return Ok(Poll::Done(()));
        }

        if began.elapsed() > Duration::from_secs(1) {
            progress.show("Waiting for the current step to finish.");
        }
        Ok(Poll::Pending(not_in_effect_message(id)))
    })
}
