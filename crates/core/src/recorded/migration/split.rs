//! A source that has lost the history which it shared with the hosted members. See
//! `docs/design/external-clusters.md#a-source-that-loses-its-data`.

use crate::Status;

impl Status {
    /// Whether a hosted member is known to have a vote, so that a forced finish can be recovered. etcd cannot force a new
    /// cluster from a learner or from a member that was removed.
    pub fn can_continue_hosted(&self) -> bool {
        let Some(progress) = &self.migration else { return false };
        let mut hosted = self.members.iter().filter_map(|record| record.identity);
        hosted.any(|own| !own.learner && !progress.withdrawn.contains(&own.member_id))
    }
}
