//! Events that wait for the next write of the status: finished actions, and changes between two observations.
//!
//! They wait in memory for the next reconciliation, which follows at once. A control plane that is killed in between
//! loses them. Storing them separately would cost a write for each action, and could still be wrong.

use cetcd_core::{
    Instance, InstanceId, Status, Task,
    effects::action::Action,
    observed::Observed,
    report::{
        event::{Event, EventKind},
        reason::Reason,
    },
};
use cetcd_rules::record::{action_events, journal::Journal};
use cetcd_store::{Op, events};
use jiff::Timestamp;

/// The most events that wait while writes keep failing. Later ones add little, and all must fit into one transaction.
const MAX_WAITING_EVENTS: usize = 32;

/// Events that are not recorded yet.
#[derive(Debug, Default)]
pub(crate) struct UnrecordedEvents {
    waiting: Vec<Event>,
    /// The leader that was last observed.
    leader: Option<u32>,
    journal: Journal,
    /// The journal as it will be if the last [`prepare_writes`](Self::prepare_writes) are stored.
    pending: Option<Journal>,
}

impl UnrecordedEvents {
    /// Adds an event if the leader has changed since the last observation.
    pub fn detect_leader_change(&mut self, observed: &Observed, now: Timestamp) {
        let leads = observed.members.iter().filter(|member| member.leads());
        let mut leads = leads.map(|member| member.ordinal);
        // Two members claim to lead while one does not know yet that it was replaced.
        let (Some(leader), None) = (leads.next(), leads.next()) else { return };
        if let Some(before) = self.leader.replace(leader).filter(|before| *before != leader) {
            let event = Event::new(EventKind::LeaderChanged, now).member(leader);
            self.add(event.detail(format!("{before} → {leader}")));
        }
    }

    /// Adds the event for an action that succeeded.
    pub fn add_action_event(
        &mut self,
        action: &Action,
        because: &Reason,
        instance: &Instance,
        status: &Status,
        now: Timestamp,
    ) {
        if let Action::MoveLeader { to, .. } = action {
            // A planned transfer must not also be reported as a change of leader.
            self.leader = Some(*to);
        }
        if let Some(event) = action_events::event_for_action(action, because, instance, status, now) {
            self.add(event);
        }
    }

    /// Queues an event for the next write of the status.
    pub fn add(&mut self, event: Event) {
        if self.waiting.len() < MAX_WAITING_EVENTS {
            self.waiting.push(event);
        }
    }

    /// Returns the operations that store the waiting events and the `new` ones, and counts them in the next status.
    pub fn prepare_writes(
        &mut self,
        id: &InstanceId,
        new: Vec<Event>,
        task: Option<&Task>,
        statuses: (&Status, &mut Status),
    ) -> Vec<Op> {
        let all = self.waiting.iter().cloned().chain(new);
        let all = all.map(|event| Event { task: task.map(|task| task.id.clone()), ..event }).collect();

        let journal = self.pending.insert(self.journal.clone());
        journal
            .number_and_fold(all, statuses, events::MAX_RECONCILER_EVENTS)
            .iter()
            .map(|event| events::put(id, event))
            .collect()
    }

    /// Notes that the last [`prepare_writes`](Self::prepare_writes) were stored.
    pub fn mark_writes_stored(&mut self, now: Timestamp) {
        self.waiting.clear();
        if let Some(journal) = self.pending.take() {
            self.journal = journal;
        }
        self.journal.expire(now);
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::observed::{Health, ObservedMember, Process, Serving};

    use super::*;

    /// Three serving members, of which `leaders` claim to lead.
    fn led_by(leaders: &[u32]) -> Observed {
        let serving = |ordinal| Serving {
            cluster_id: 1,
            member_id: u64::from(ordinal),
            leader: leaders.contains(&ordinal),
            learner: false,
            version: String::new(),
            database_bytes: 0,
            database_bytes_in_use: 0,
            revision: 1,
            downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
        };
        let member = |ordinal| ObservedMember {
            process: Process::Running,
            health: Health::Serving(serving(ordinal)),
            ..ObservedMember::absent(ordinal)
        };
        Observed { members: (0..3).map(member).collect(), ..Observed::default() }
    }

    fn events_of(observations: &[&[u32]]) -> Vec<String> {
        let mut pending = UnrecordedEvents::default();
        for leaders in observations {
            pending.detect_leader_change(&led_by(leaders), Timestamp::UNIX_EPOCH);
        }
        pending.waiting.iter().map(|event| event.detail.clone()).collect()
    }

    #[test]
    fn another_leader_is_reported_once_whatever_was_between_them() {
        assert_eq!(events_of(&[&[0], &[0]]), [""; 0]);
        assert_eq!(events_of(&[&[0], &[], &[0, 2], &[2], &[2]]), ["0 → 2"]);
    }

    #[test]
    fn what_is_reported_waits_in_bounded_numbers_until_it_is_recorded() {
        let mut pending = UnrecordedEvents::default();
        for round in 0..1000 {
            pending.detect_leader_change(&led_by(&[round % 2]), Timestamp::UNIX_EPOCH);
        }
        assert_eq!(pending.waiting.len(), MAX_WAITING_EVENTS);
        pending.mark_writes_stored(Timestamp::UNIX_EPOCH);
        assert_eq!(pending.waiting, []);
    }
}
