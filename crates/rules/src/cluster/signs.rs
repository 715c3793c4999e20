//! Turns observations and rounds of metrics into lasting evidence about sick members.
//!
//! The evidence is kept only in memory. A new control plane collects it again, and the recorded findings stay meanwhile.

mod round;
mod streak;
#[cfg(test)]
mod tests;

use cetcd_core::{
    Instance, Status,
    base::{clock::is_over, quorum::quorum},
    observed::{
        Observed, Process,
        vitals::{Latency, Signs, Vitals},
    },
    recorded::sickness::{Ailment, Topic},
    report::reason::Reason,
};
use jiff::{SignedDuration, Timestamp};

use self::{
    round::{Round, Voter},
    streak::{Sample, Streak},
};

/// So many outages in a row make a member a flapping one.
const FLAPS: u32 = 3;
/// Outages are in a row if the member served for less than this between them.
const BETWEEN_FLAPS: SignedDuration = SignedDuration::from_secs(60);
/// How long a flapping member must serve without an outage.
const STABLE: SignedDuration = SignedDuration::from_mins(2);

/// A disk that takes an election timeout for one fsync has stalled.
const STALLED_MICROS: u64 = 1_000_000;
/// A member with a stalled disk is idle between two elections, so the evidence counts for this long.
const STALL_COUNTS: SignedDuration = SignedDuration::from_secs(60);

/// The evidence about one cluster. For a healthy cluster, it has only the last round.
#[derive(Debug, Default)]
pub struct SignTracker {
    last_round: Option<Timestamp>,
    streaks: Vec<(Topic, Streak<Ailment>)>,
    latency: Option<Streak<Reason>>,
    fit: Vec<u32>,
    members: Vec<Tracked>,
}

/// The recent health checks of one voter.
#[derive(Debug)]
struct Tracked {
    ordinal: u32,
    /// Since when it has served without an interruption.
    serves_since: Option<Timestamp>,
    /// The number of its outages in a row, and the start of the first.
    outages: Option<(u32, Timestamp)>,
    /// The last evidence of a stalled disk.
    stalled_at: Option<Timestamp>,
}

impl SignTracker {
    /// Takes in an observation and the latest metrics, and adds the conclusions to `observed`.
    pub fn observe(
        &mut self,
        (instance, status): (&Instance, &Status),
        observed: &mut Observed,
        vitals: Option<&Vitals>,
        now: Timestamp,
    ) {
        // Without the members of a migration's source, there is no majority to compare with.
        if instance.spec.requests.migration.is_some() || status.expects_no_service() {
            *self = Self::default();
            return;
        }

        let fresh = vitals.filter(|vitals| self.last_round != Some(vitals.at));
        let voters = round::voters(status, observed, fresh);
        if let Some(vitals) = fresh {
            self.add_round(status, &Round { voters: &voters, vitals });
        }
        self.add_health_checks(status, &voters, now);

        observed.signs = self.signs(status, now);
        for member in &mut observed.members {
            let tracked = self.members.iter().find(|tracked| tracked.ordinal == member.ordinal);
            member.has_stalled_disk = tracked.is_some_and(|tracked| tracked.stalled_at.is_some());
        }
    }

    fn add_round(&mut self, status: &Status, round: &Round<'_>) {
        let at = round.vitals.at;
        let mut before = std::mem::take(&mut self.streaks);
        for (topic, sample) in round.samples(&status.sickness) {
            let former = before.iter().position(|(other, _)| *other == topic).map(|place| before.swap_remove(place).1);
            let is_recorded = status.sickness.finding(topic).is_some();
            self.streaks.extend(Streak::after(former, sample, is_recorded, at).map(|streak| (topic, streak)));
        }

        let is_slow = status.sickness.slow_period.is_some();
        self.latency = Streak::after(self.latency.take(), round.latency(is_slow), is_slow, at);
        self.fit = round.fit();
        self.last_round = Some(at);
    }

    fn add_health_checks(&mut self, status: &Status, voters: &[Voter<'_>], now: Timestamp) {
        let others_serve = voters.iter().filter(|voter| voter.serves()).count() >= quorum(voters.len());
        self.members.retain(|tracked| voters.iter().any(|voter| voter.ordinal == tracked.ordinal));

        for voter in voters {
            let ordinal = voter.ordinal;
            let Some(tracked) = self.members.iter_mut().find(|tracked| tracked.ordinal == ordinal) else {
                let serves_since = voter.serves().then_some(now);
                self.members.push(Tracked { ordinal, serves_since, outages: None, stalled_at: None });
                continue;
            };

            tracked.note_stall(voter, now);
            if voter.serves() {
                let since = *tracked.serves_since.get_or_insert(now);
                tracked.outages.take_if(|_| is_over(since, STABLE, now));
            } else if let Some(since) = tracked.serves_since.take() {
                let is_planned = status.member(ordinal).is_some_and(|record| record.planned_stop.is_some());
                let is_excused = is_planned || status.is_defragmenting(ordinal) || !voter.member.process.may_run();
                if others_serve && !is_excused {
                    tracked.note_outage(status, since, now);
                }
            }
        }
    }

    fn signs(&self, status: &Status, now: Timestamp) -> Signs {
        let mut signs = Signs { fit: self.fit.clone(), ..Signs::default() };
        for (topic, streak) in &self.streaks {
            match streak.lasting() {
                Some((Sample::Bad(ailment), since)) => signs.ailing.push((ailment.clone(), since)),
                Some(_) => signs.sound.push(*topic),
                None => {}
            }
        }

        for &Tracked { ordinal, serves_since, outages, .. } in &self.members {
            let topic = Topic::Stability(ordinal);
            if serves_since.is_some_and(|since| is_over(since, STABLE, now)) {
                signs.sound.extend(status.sickness.finding(topic).map(|_| topic));
            } else if let Some((times @ FLAPS.., since)) = outages {
                signs.ailing.push((Ailment::Flapping { ordinal, times }, since));
            }
        }

        signs.latency = self.latency.as_ref().and_then(Streak::lasting).map(|(sample, since)| match sample {
            Sample::Bad(cause) => Latency::High(since, cause.clone()),
            Sample::Good | Sample::Unknown => Latency::Normal(since),
        });
        signs
    }
}

impl Tracked {
    /// Counts an outage of a member that had served `since` that time.
    fn note_outage(&mut self, status: &Status, since: Timestamp, now: Timestamp) {
        let recorded = status.sickness.findings.iter().find_map(|sick| match sick.ailment {
            Ailment::Flapping { ordinal, times } if ordinal == self.ordinal => Some((times, sick.since)),
            _ => None,
        });
        let in_a_row = self.outages.filter(|_| !is_over(since, BETWEEN_FLAPS, now));

        let (times, first) = recorded.or(in_a_row).unwrap_or((0, now));
        self.outages = Some((times.saturating_add(1), first));
    }

    /// Must be called before the health check is noted.
    fn note_stall(&mut self, voter: &Voter<'_>, now: Timestamp) {
        // The process is sampled before the health check, and a member that serves often waits for its disk.
        let has_kept_failing = self.serves_since.is_none() && !voter.serves();
        let waits = has_kept_failing && voter.member.liveness.is_some_and(|liveness| liveness.waits_for_disk);
        let is_slow = voter.fsync_micros().map(|micros| micros >= STALLED_MICROS);

        let has_exited = matches!(voter.member.process, Process::Exited { .. } | Process::Absent);
        if waits || is_slow == Some(true) {
            self.stalled_at = Some(now);
        } else if has_exited || (voter.serves() && is_slow == Some(false)) {
            self.stalled_at = None;
        }
        self.stalled_at.take_if(|at| is_over(*at, STALL_COUNTS, now));
    }
}
