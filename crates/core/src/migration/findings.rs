//! Facts about both sides that a later observation cannot show again.

use std::cmp::Ordering;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Census, Goal, Migration, MigrationStep, warnings};
use crate::{
    Status,
    action::Action,
    condition::Condition,
    plan::{Inputs, Step},
    reason::{Fact, Reason},
};

/// The recorded findings of a migration.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Findings {
    /// The ID of the learner that cetcd last decided to promote.
    pub promoting: Option<u64>,
    /// The ID of the last hosted learner that somebody else promoted, and when that was noticed.
    pub promoted_by_source: Option<(u64, Timestamp)>,
    /// Whether the source has ever connected to a hosted member whose revision matched its own.
    pub proven: bool,
    /// Whether the whole cluster is or was down.
    pub outage: Option<Outage>,
    /// The IDs of the hosted members whose revision differs from the source's at the same applied index.
    pub differing: Vec<u64>,
    /// The conditions that the source would fail if it were only attached.
    pub warnings: Vec<Condition>,
}

/// A time in which no voter of either side served. The source may be restored during one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outage {
    /// It continues.
    Ongoing,
    /// It is over, but the two sides have not been compared since.
    Unchecked,
}

impl Findings {
    /// Adds an observation and the step that follows it.
    pub(super) fn note(&mut self, inputs: &Inputs<'_>, migration: &Migration, step: &Step) {
        if let Step::Act(Action::Migrate(MigrationStep::Promote { id, .. })) = step {
            self.promoting = Some(*id);
        }
        if let Some(found) = warnings::of_source(inputs, migration) {
            self.warnings = found;
        }
        let census = Census::of(inputs);
        let is_checked =
            |census: &Census<'_>| census.hosted_voters() == 0 || census.voter_orders().any(|o| o.is_some());
        self.outage = match &census {
            None if inputs.observed.source.serving.is_empty() => Some(Outage::Ongoing),
            Some(census) if is_checked(census) => None,
            _ => self.outage.and(Some(Outage::Unchecked)),
        };
        let Some(census) = census else { return };
        self.promoted_by_source = census.promoted_by_source();
        self.proven = census.is_proven();
        self.differing = census.hosted.iter().map(|(_, peer)| peer.id).filter(|id| census.differs(*id)).collect();
    }
}

impl Census<'_> {
    fn findings(&self) -> Option<&Findings> {
        self.inputs.status.migration.as_ref().map(|progress| &progress.findings)
    }

    /// See [`Findings::promoted_by_source`].
    pub fn promoted_by_source(&self) -> Option<(u64, Timestamp)> {
        let known = self.findings()?;
        let promoted = self.hosted.iter().find(|(record, peer)| {
            let was_learner = record.identity.is_some_and(|own| own.learner && own.member_id == peer.id);
            let is_known = [known.promoting, known.promoted_by_source.map(|(id, _)| id)].contains(&Some(peer.id));
            was_learner && !peer.learner && !is_known
        });
        let now = self.inputs.now;
        promoted.map(|(_, peer)| (peer.id, now)).or(known.promoted_by_source.map(|(id, at)| (id, at.min(now))))
    }

    /// See [`Findings::proven`].
    pub fn is_proven(&self) -> bool {
        let matches = |id: u64| !self.differs(id) && self.orders(id).any(|order| order.is_some());
        self.findings().is_some_and(|known| known.proven)
            || self.hosted.iter().any(|(_, peer)| self.is_reached(peer.id) && matches(peer.id))
    }

    /// How the revision of a hosted member compares with that of each member of the source.
    fn orders(&self, id: u64) -> impl Iterator<Item = Option<Ordering>> {
        let all = crate::divergence::against_voters(self.inputs.observed, id);
        all.filter(move |(other, _)| self.source.iter().any(|peer| peer.id == *other)).map(|(_, order)| order)
    }

    fn voter_orders(&self) -> impl Iterator<Item = Option<Ordering>> {
        self.hosted.iter().filter(|(_, peer)| !peer.learner).flat_map(move |(_, peer)| self.orders(peer.id))
    }

    fn differed(&self, id: u64) -> bool {
        self.findings().is_some_and(|known| known.differing.contains(&id))
    }

    /// A difference stays until the member matches every member of the source that it is compared with.
    pub(super) fn differs(&self, id: u64) -> bool {
        let matches = self.orders(id).next().is_some() && self.orders(id).all(|order| order == Some(Ordering::Equal));
        self.orders(id).flatten().any(Ordering::is_ne) || (self.differed(id) && !matches)
    }

    /// Names the hosted members that differ from the source, if there are any.
    pub fn difference(&self, with_learner: bool) -> Option<Fact> {
        let differing = self.hosted.iter().filter(|(_, peer)| (with_learner || !peer.learner) && self.differs(peer.id));
        let ordinals: Vec<u32> = differing.map(|(record, _)| record.ordinal).collect();
        (!ordinals.is_empty()).then_some(Fact::SidesDiffer { ordinals })
    }

    /// Whether voters of both sides were sampled without any result.
    pub fn is_uncompared(&self) -> bool {
        self.voter_orders().next().is_some() && self.voter_orders().all(|order| order.is_none())
    }

    /// Whether the sides have not been compared since an outage.
    pub fn follows_outage(&self) -> bool {
        self.findings().is_some_and(|known| known.outage.is_some())
    }

    /// Whether a new difference means that the hosted voters may have the only right copy. A restored source that elects
    /// a hosted leader lists every member again, and applies the log on top of its snapshot.
    pub fn suspects_restore(&self) -> bool {
        let Inputs { instance, status, observed, .. } = self.inputs;
        let Some(migration) = Migration::with_source(instance, status) else { return false };
        let contacts = observed.source.survey.iter().flat_map(|survey| &survey.contacts);
        let hosted = instance.spec.cluster.version.bare();
        let mut members = contacts.filter_map(crate::external::survey::Contact::serving);
        let may_drop_writes = migration.source.auth_enabled && members.any(|member| member.version != hosted);
        // A finish continues with the hosted data after a loss, so it needs the outage as evidence.
        let is_explained = |order: Ordering| migration.goal == Goal::Finish || (order.is_lt() && may_drop_writes);
        let voters = self.hosted.iter().filter(|(_, peer)| !peer.learner && !self.differed(peer.id));
        let mut orders = voters.flat_map(|(_, peer)| self.orders(peer.id)).flatten();
        orders.any(|order| order.is_ne() && (self.follows_outage() || !is_explained(order)))
    }
}

impl Status {
    /// Names the hosted members that differ from the source. Empty if there are none.
    pub fn difference_from_source(&self) -> Reason {
        let differs = |id: u64| self.migration.as_ref().is_some_and(|known| known.findings.differing.contains(&id));
        let records = self.members.iter().filter(|record| record.identity.is_some_and(|own| differs(own.member_id)));
        let ordinals: Vec<u32> = records.map(|record| record.ordinal).collect();
        (!ordinals.is_empty()).then_some(Fact::SidesDiffer { ordinals }).into()
    }

    /// Whether no voter of either side of a migration serves.
    pub fn is_source_down(&self) -> bool {
        self.migration.as_ref().is_some_and(|progress| progress.findings.outage == Some(Outage::Ongoing))
    }

    /// Whether the source is down and there is no hosted voter to recover from.
    pub fn is_stranded(&self) -> bool {
        self.is_source_down() && !self.can_continue_hosted()
    }

    /// Whether a finish may be unable to end, so that a forced abort is still accepted.
    pub fn can_undo_finish(&self) -> bool {
        self.has_lost_history() || self.is_stranded() || !self.difference_from_source().is_empty()
    }
}
