//! Asks members how far they have applied their log. The commit index in a WAL file lags behind.

use std::{sync::Arc, time::Duration};

use cetcd_cluster::{ClientCredentials, ClusterClient, ClusterReader, Error, Target, client::Options};
use cetcd_core::EtcdVersion;
use cetcd_wal::AppliedPosition;
use futures::{StreamExt, stream::FuturesUnordered};
use jiff::Timestamp;
use tokio::time::{Instant, timeout};

use super::Config;
use crate::Mark;

const TIMEOUT: Duration = Duration::from_secs(1);
/// How long metrics are used after a member refused to give its status without a password.
const METRICS_FALLBACK_DURATION: Duration = Duration::from_mins(10);

/// One response of a member.
#[derive(Debug, Clone)]
pub(super) struct MemberResponse {
    /// The member's position in [`Config::members`].
    pub member: usize,
    pub time: Timestamp,
    pub version: EtcdVersion,
    pub is_leader: bool,
    pub has_leader: bool,
    /// Changes if the member may have been restarted with other data.
    pub run: u64,
    applied: u64,
    committed: u64,
    revision: i64,
    /// Metrics do not have the term.
    term: Option<u64>,
}

impl MemberResponse {
    /// Whether the member has a leader, and has applied every entry that it knows to be committed.
    pub fn is_caught_up(&self) -> bool {
        self.has_leader && self.applied == self.committed
    }

    /// The entries that are known to be final. A leader's log has no entries that could still be overwritten, so its
    /// term need not be known.
    pub fn applied(&self) -> AppliedPosition {
        match self.term {
            Some(term) => AppliedPosition { index: self.applied, term },
            None if self.is_leader => AppliedPosition { index: self.applied, term: 0 },
            None => AppliedPosition::default(),
        }
    }
}

pub(super) struct Probe {
    client: ClusterClient,
    targets: Vec<Target>,
    cluster_id: u64,
    preferred: usize,
    refused_at: Option<Instant>,
}

impl Probe {
    pub fn new(config: &Config) -> Self {
        let credentials = config.tls.clone().map(|(ca, client)| Arc::new(ClientCredentials { ca, client }));
        let addresses = config.members.iter().map(|(_, address)| *address);
        let targets = addresses.map(|at| Target::hosted(config.instance.clone(), at, credentials.clone())).collect();
        let client = ClusterClient::new(Options::default());
        Self { client, targets, cluster_id: config.cluster_id, preferred: 0, refused_at: None }
    }

    /// Whether it reads metrics, which costs the member much more than a status.
    pub fn uses_metrics(&self) -> bool {
        self.refused_at.is_some_and(|at| at.elapsed() < METRICS_FALLBACK_DURATION)
    }

    /// Returns the leader's response, or else that of the member that is furthest ahead.
    pub async fn query_best_member(&mut self) -> Result<MemberResponse, String> {
        let mut best = self.query_member(self.preferred).await;
        let others = (0..self.targets.len()).filter(|member| *member != self.preferred);
        let mut others: FuturesUnordered<_> = others.map(|member| self.query_member(member)).collect();
        let rank =
            |look: &Result<MemberResponse, String>| look.as_ref().ok().map(|look| (look.is_leader, look.applied));
        while !best.as_ref().is_ok_and(|look| look.is_leader) {
            let Some(other) = others.next().await else { break };
            if rank(&other) > rank(&best) {
                best = other;
            }
        }
        drop(others);
        let look = best?;
        self.preferred = look.member;
        if look.term.is_none() && !self.uses_metrics() {
            self.refused_at = Some(Instant::now());
        }
        Ok(look)
    }

    /// Turns a response into a mark. Unless nothing has changed since `last`, a second request bounds the revision.
    pub async fn make_mark(&self, look: &MemberResponse, last: Option<Mark>) -> Option<Mark> {
        let (time, index, revision) = (look.time, look.applied, look.revision);
        let exact = Mark { time, index, min_revision: revision, max_revision: revision };
        if last.is_some_and(|last| Mark { time, ..last } == exact) {
            return Some(exact);
        }
        let again = self.query_member(look.member).await.ok().filter(|again| again.run == look.run)?;
        // An entry adds at most one revision. A status reads the revision first, but metrics are read in any order.
        let ahead = match look.term {
            Some(_) => i64::from(look.committed > index),
            None => i64::try_from(again.committed.saturating_sub(index)).ok()?,
        };
        Some(Mark { min_revision: (revision - ahead).max(1), max_revision: again.revision, ..exact })
    }

    async fn query_member(&self, member: usize) -> Result<MemberResponse, String> {
        let target = self.targets.get(member).ok_or("the instance has no member here")?;
        let address = target.address();
        match timeout(TIMEOUT, self.read_status_or_metrics(member, target)).await {
            Ok(Ok(Some(look))) => Ok(look),
            Ok(Ok(None)) => Err(format!("the member at {address} is starting, or belongs to another cluster")),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("the member at {address} does not respond")),
        }
    }

    async fn read_status_or_metrics(&self, member: usize, target: &Target) -> Result<Option<MemberResponse>, Error> {
        if !self.uses_metrics() {
            match self.client.status(target).await {
                Ok(status) => {
                    let version = status.version.parse().ok().filter(|_| status.cluster_id == self.cluster_id);
                    return Ok(version.zip(status.applied_index).map(|(version, applied)| MemberResponse {
                        member,
                        time: now(),
                        version,
                        is_leader: status.leader_id == Some(status.member_id),
                        has_leader: status.leader_id.is_some(),
                        run: status.member_id.wrapping_add(status.raft_term),
                        applied,
                        committed: status.raft_index,
                        revision: status.revision,
                        term: Some(status.raft_term),
                    }));
                }
                Err(Error::NotRoot { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(from_metrics(member, &self.client.metrics(target).await?))
    }
}

/// The time in whole microseconds, as segment names have it.
pub(super) fn now() -> Timestamp {
    Timestamp::from_microsecond(Timestamp::now().as_microsecond()).unwrap_or_default()
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "these gauges are below 2^53")]
fn from_metrics(member: usize, text: &str) -> Option<MemberResponse> {
    let after = |start: &str| text.lines().find_map(|line| line.strip_prefix(start));
    let number = |name: &str| after(name)?.parse::<f64>().ok().map(|value| value as u64);
    Some(MemberResponse {
        member,
        time: now(),
        version: after("etcd_server_version{server_version=\"")?.split('"').next()?.parse().ok()?,
        is_leader: number("etcd_server_is_leader ")? == 1,
        has_leader: number("etcd_server_has_leader ")? == 1,
        run: number("process_start_time_seconds ")?,
        applied: number("etcd_server_proposals_applied_total ")?,
        committed: number("etcd_server_proposals_committed_total ")?,
        revision: i64::try_from(number("etcd_debugging_mvcc_current_revision ")?).ok()?,
        term: None,
    })
}
