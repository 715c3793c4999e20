//! The order of an instance's copies. It never depends on a clock. See `docs/design/recovery.md`.

use serde::{Deserialize, Serialize};

use crate::{Instance, Status};

/// One history of an instance, in which revisions only rise. A restore, a forced recovery and a rollback each start a
/// new branch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// Later branches have higher numbers. The first is 1.
    pub number: u64,
    /// Equal for two copies of the same history.
    pub id: String,
}

impl Branch {
    /// The ID of the history that the cluster `cluster_id` has now.
    pub fn id_of(instance: &Instance, status: &Status, cluster_id: u64) -> String {
        let recovered = status.recovered.as_ref().map_or(0, |recovered| recovered.at.as_microsecond());
        let (accepted, has_fallen) = (instance.spec.requests.rebuilds_accepted, u8::from(status.has_lost_history()));
        format!("{cluster_id:x}-{recovered:x}-{accepted}-{has_fallen}")
    }

    /// The ID that the history `id` has if no loss is reported.
    pub fn without_loss(id: &str) -> String {
        id.strip_suffix("-1").map_or_else(|| id.to_owned(), |rest| format!("{rest}-0"))
    }

    /// If it began with a loss, the number of losses that had been accepted before.
    pub fn loss(&self) -> Option<u64> {
        loss_of(&self.id)
    }

    /// Whether it has the same cluster ID as the history `id`.
    pub fn shares_cluster(&self, id: &str) -> bool {
        self.id.split('-').next() == id.split('-').next()
    }

    /// Whether it follows the loss that the history `id` follows. A forced recovery may lie between the two.
    pub fn shares_loss(&self, id: &str) -> bool {
        self.id == id || (self.shares_cluster(id) && self.loss().is_some() && self.loss() == loss_of(id))
    }

    /// Whether the loss that the history `id` follows came after it. A forced recovery may lie between the two.
    pub fn precedes_loss(&self, id: &str) -> bool {
        let accepted = self.id.strip_suffix("-0").and_then(last_number);
        self.shares_cluster(id) && accepted.is_some() && accepted == loss_of(id)
    }

    /// The branch for a new copy of the history `id`. It is never before the branch of a `known` copy.
    pub fn next<'a>(id: String, known: impl IntoIterator<Item = &'a Self>) -> Self {
        let last = known.into_iter().max_by_key(|branch| (branch.number, branch.id != id));
        Self { number: last.map_or(1, |last| last.number.saturating_add(u64::from(last.id != id))), id }
    }
}

fn loss_of(id: &str) -> Option<u64> {
    last_number(id.strip_suffix("-1")?)
}

fn last_number(text: &str) -> Option<u64> {
    text.rsplit('-').next()?.parse().ok()
}

/// The place of a snapshot in its instance's history, apart from its revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Its branch.
    pub branch: Branch,
    /// Its last Raft index, or 0 if that is unknown.
    pub index: u64,
}

/// The state of a member that a snapshot, a base or a hash could be read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Donor {
    /// Whether it lacks writes that other members have, or lags far behind them.
    pub is_behind: bool,
    /// Whether it leads.
    pub is_leader: bool,
}

impl Donor {
    /// Chooses an up-to-date follower, because reading a whole database slows a member down. The leader comes next.
    pub fn choose<T>(members: impl IntoIterator<Item = (T, Self)>) -> Option<T> {
        members.into_iter().min_by_key(|(_, donor)| (donor.is_behind, donor.is_leader)).map(|(member, _)| member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_copy_is_never_before_a_known_one() {
        let branch = |number, id: &str| Branch { number, id: id.to_owned() };
        for (known, expected) in [
            (vec![], 1),
            (vec![branch(1, "a"), branch(2, "live")], 2),
            (vec![branch(1, "live"), branch(2, "a")], 3),
            (vec![branch(2, "a"), branch(2, "live")], 3),
        ] {
            assert_eq!(Branch::next("live".to_owned(), &known).number, expected, "{known:?}");
        }
    }
}
