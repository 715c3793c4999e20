//! The branches whose ID is derived from the status: `{cluster}-{last recovery}-{accepted losses}-{1 after a loss}`.
//!
//! A cluster has such a branch until it first forks. Earlier releases had no others, and their labels are converted
//! when they are read. No stored object is rewritten.

use serde::Deserialize;

use super::{Branch, Loss, NUMBERS_PER_INCARNATION};
use crate::Status;

/// A stored branch of any release.
#[derive(Deserialize)]
pub(super) struct Label {
    number: u64,
    id: String,
    cluster_id: Option<u64>,
    #[serde(default)]
    incarnation: u64,
    loss: Option<Box<Loss>>,
    outdated_by: Option<Box<Branch>>,
}

impl From<Label> for Branch {
    fn from(Label { number, id, cluster_id, incarnation, loss, outdated_by }: Label) -> Self {
        let Some(cluster_id) = cluster_id else { return branch_from_derived_id(number, &id) };
        Self { number, id, cluster_id, incarnation, loss, outdated_by }
    }
}

/// The branch with a derived ID.
pub fn branch_from_derived_id(number: u64, id: &str) -> Branch {
    let cluster_id = id.split('-').next().and_then(|hex| u64::from_str_radix(hex, 16).ok()).unwrap_or(0);
    let plain = Branch { number, id: id.to_owned(), cluster_id, ..Branch::default() };
    let loss = id.strip_suffix("-1").zip(loss_id(&plain)).map(|(rest, id)| {
        let parent = Branch { id: format!("{rest}-0"), ..plain.clone() };
        Box::new(Loss { id, parent, revision: 0 })
    });
    Branch { loss, ..plain }
}

/// The branch of a cluster that has not forked under this release. Its number is above those of earlier releases, and
/// below all recorded ones.
pub(super) fn unrecorded_branch(status: &Status) -> Option<Branch> {
    let recovered = status.recovered.as_ref().map_or(0, |recovered| recovered.at.as_microsecond());
    let has_fallen = u8::from(status.has_lost_history());
    let id = format!("{:x}-{recovered:x}-{}-{has_fallen}", status.cluster_id?, status.history.accepted);
    Some(branch_from_derived_id(NUMBERS_PER_INCARNATION / 2, &id))
}

/// The number of losses that had been accepted before a derived branch.
pub fn losses_accepted_before(branch: &Branch) -> Option<u64> {
    branch.id.split('-').nth(2)?.parse().ok()
}

/// The ID of the loss that a derived branch follows, or that would end it.
pub fn loss_id(branch: &Branch) -> Option<String> {
    Some(format!("{:x}-{}", branch.cluster_id, losses_accepted_before(branch)?))
}
