//! `cetcd pause`, `resume`, `restart`, `move-leader`, `defrag` and `compact`.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;

use super::{
    change::{Wait, change},
    client::Client,
    output::{inform, items},
};

/// Between two looks at whether a pause is in force.
const POLL_EVERY: Duration = Duration::from_millis(100);
/// A step that has begun is completed before a pause, and the longest take minutes.
const LONGEST_STEP: Duration = Duration::from_secs(600);

/// What an operator does by hand.
#[derive(Debug, clap::Subcommand)]
pub enum Operate {
    /// Pause automatic repair and changes while you work on an instance
    Pause {
        /// Name or ID of the instance
        id: String,
        /// Reason for the pause, shown to other operators
        #[arg(long)]
        note: Option<String>,
    },
    /// Resume automatic repair and changes
    Resume {
        /// Name or ID of the instance
        id: String,
    },
    /// Restart one member, or all members one at a time
    Restart(OnMember),
    /// Transfer leadership to another member
    MoveLeader(OnMember),
    /// Defragment one member, or all members one at a time
    Defrag(OnMember),
    /// Discard the key history before the current revision
    Compact {
        /// Name or ID of the instance
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
}

/// An operation that may name a member.
#[derive(Debug, clap::Args)]
pub struct OnMember {
    /// Name or ID of the instance, or the name of a member
    id: String,
    /// Number or name of the member
    member: Option<String>,
    #[command(flatten)]
    wait: Wait,
}

/// Asks for it, and waits for its outcome.
pub fn run(client: &Client, command: &Operate) -> Result<()> {
    let on_member = |action, on: &OnMember| {
        let (id, member) = super::names::member(&on.id, on.member.as_deref());
        change(client, action, id, &json!({ "InstanceId": id, "Member": member }), &on.wait)
    };
    match command {
        Operate::Restart(on) => on_member("RestartEtcdMembers", on),
        Operate::MoveLeader(on) => on_member("MoveEtcdLeader", on),
        Operate::Defrag(on) => on_member("DefragmentEtcdMembers", on),
        Operate::Compact { id, wait } => change(client, "CompactEtcdHistory", id, &json!({ "InstanceId": id }), wait),
        Operate::Pause { id, note } => {
            client.call("PauseEtcdInstance", &json!({ "InstanceId": id, "Note": note }))?;
            until_paused(client, id, true)?;
            inform!("Paused automatic repair of {id}. Resume it with `cetcd resume {id}`.");
            Ok(())
        }
        Operate::Resume { id } => {
            client.call("ResumeEtcdInstance", &json!({ "InstanceId": id }))?;
            until_paused(client, id, false)?;
            inform!("Resumed automatic repair of {id}.");
            Ok(())
        }
    }
}

/// Waits until the controller itself says so.
fn until_paused(client: &Client, id: &str, is_paused: bool) -> Result<()> {
    let began = Instant::now();
    for poll in 0.. {
        let health = client.call("DescribeEtcdHealth", &json!({ "InstanceId": id }))?;
        if items(&health["Conditions"]).iter().any(|one| one["Type"] == "Managed" && one["Holds"] == false) == is_paused
        {
            break;
        }
        if poll == 10 {
            inform!("Waiting for the current step to finish.");
        }
        ensure!(
            began.elapsed() < LONGEST_STEP,
            "the request was accepted but has not taken effect yet. See `cetcd status {id}` for the reason"
        );
        std::thread::park_timeout(POLL_EVERY);
    }
    Ok(())
}
