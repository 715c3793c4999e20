//! One observation of the source of a migration.

use crate::{
    Status,
    desired::migration::Goal,
    observed::{ObservedMember, survey::Survey},
    recorded::lineage::detection::History,
    report::reason::{Fact, Reason},
};

impl ObservedSource {
    /// Whether a voting member serves its clients.
    pub fn has_quorum(&self) -> bool {
        !self.serving.is_empty() || self.rejects_credentials
    }

    /// Describes what the source has lost, by this observation or else by the status. Empty if it has lost nothing.
    pub fn describe_loss(&self, status: &Status) -> Reason {
        let recorded = status.migration.as_ref().map(|progress| &progress.forgotten);
        let forgotten = self.forgotten.as_ref().or(recorded).filter(|all| !all.is_empty()).cloned();
        let history = self.history.as_ref().unwrap_or(&status.history);
        history.describe_loss().and(forgotten.map(|ordinals| Fact::SourceForgotMembers { ordinals }))
    }
}

impl Goal {
    /// Whether a source that has lost data is treated as another cluster. An abort still continues with such a source
    /// if the abort is forced or deletes no data.
    pub fn distrusts_source(self, members: &[ObservedMember]) -> bool {
        match self {
            Self::Join | Self::Finish => true,
            Self::Abort => members.iter().any(|member| !member.data.is_absent()),
            Self::Abandon => false,
        }
    }
}

/// One observation of the source.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedSource {
    /// The voting members that served a linearizable read.
    pub serving: Vec<SourceContact>,
    /// Whether a voting member serves its clients, but rejects cetcd's credentials.
    pub rejects_credentials: bool,
    /// The IDs of the members that failed a health check at their own URL.
    pub down: Vec<u64>,
    /// The error of a failed health check.
    pub error: Option<String>,
    /// The IDs of the hosted members that every serving member has connected to.
    pub reaches: Vec<u64>,
    /// The IDs of the hosted members that are recorded as learners, but whose log shows that they vote.
    pub voting: Vec<u64>,
    /// The health checks and details from which the source's warnings follow.
    pub survey: Option<Survey>,
    /// The source's history, including this observation.
    pub history: Option<History>,
    /// The v2 data in a hosted member's files, also after the finish. `None` if that is unknown.
    pub v2_data: Option<crate::recorded::v2::V2Data>,
    /// The next value of [`forgotten`](crate::recorded::migration::MigrationStatus::forgotten), or `None` if it is unknown.
    pub forgotten: Option<Vec<u32>>,
}

/// A URL at which a member of the source served.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceContact {
    /// The client URL.
    pub url: String,
    /// The member's ID.
    pub id: u64,
    /// Whether the member is the leader, and the URL leads to no other member.
    pub leads: bool,
}
