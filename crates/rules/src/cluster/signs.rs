//! Turns observations and rounds of metrics into lasting evidence about sick members.
//!
//! The evidence is kept only in memory. A new control plane collects it again, and the recorded findings stay meanwhile.

mod checks;
pub mod disks;
mod round;
mod streak;
mod symptom;
#[cfg(test)]
mod tests;

use cetcd_core::{
    Instance, Status,
    base::{clock::has_elapsed, quorum::quorum},
    observed::{
        Observed, Process,
        vitals::{Latency, MemberVitals, SicknessSigns, Vitals},
    },
    recorded::{
        sickness::{Ailment, DiskLatency, Topic},
        status::MemberPhase,
    },
    report::{
        margin,
        reason::{Fact, Reason},
    },
};
use jiff::{SignedDuration, Timestamp};

use self::{
    checks::HealthCheckHistory,
    disks::DiskTracker,
    round::{Round, Voter},
    streak::{Sample, Streak},
    symptom::VoterCounts,
};

/// A round of metrics that is older than this no longer counts as evidence.
const MAX_ROUND_AGE: SignedDuration = SignedDuration::from_secs(20);
/// An overload can outlast its last failed health check by this long.
const OVERLOAD_LINGER_TIME: SignedDuration = SignedDuration::from_secs(10);
/// After one slow sample, the disks are sampled for as long as their percentiles are averaged.
const SLOW_SAMPLE_LINGER_TIME: SignedDuration = SignedDuration::from_mins(5);

/// The evidence about one cluster.
#[derive(Debug, Default)]
pub struct SicknessTracker {
    last_round: Option<Timestamp>,
    streaks: Vec<(Topic, Streak<Ailment>)>,
    latency: Option<Streak<Reason>>,
    fit: Vec<u32>,
    members: Vec<HealthCheckHistory>,
    disks: DiskTracker,
    slow_disks: Option<Vec<DiskLatency>>,
    /// The members whose disks were far slower than their peers' in the last round.
    outliers: Vec<u32>,
    /// The hosted voters whose current process has served. Other voters are not judged, because starting up needs the
    /// CPU.
    started: Vec<u32>,
    /// When each member last failed a health check because it was overloaded.
    overloads: Vec<(u32, Timestamp)>,
    /// The last round in which any disk was slow.
    slow_sample_at: Option<Timestamp>,
}

impl SicknessTracker {
    /// Takes in an observation and the latest metrics, and adds the conclusions to `observed`.
    pub fn observe(
        &mut self,
        (instance, status): (&Instance, &Status),
        observed: &mut Observed,
        vitals: Option<&Vitals>,
        now: Timestamp,
    ) {
        if status.is_expected_down() {
            *self = Self::default();
            return;
        }

        let fresh = vitals.filter(|vitals| self.last_round != Some(vitals.at));
        // Without the members of a migration's source, there is no majority to compare with.
        let is_compared = instance.spec.requests.migration.is_none();
        if is_compared {
            self.assign_symptoms(status, observed, now);
        }

        let fresh = fresh.map(|vitals| self.without_overloads(vitals, now));
        let voters = if is_compared { round::voters(status, observed, fresh.as_ref()) } else { Vec::new() };
        if let Some(vitals) = &fresh {
            self.add_round(status, &voters, vitals);
        }
        self.add_health_checks(status, &voters, now);

        observed.signs = self.signs(status, now);
        for member in &mut observed.members {
            let checks = self.members.iter().find(|checks| checks.ordinal == member.ordinal);
            member.has_stalled_disk = checks.is_some_and(HealthCheckHistory::has_stalled_disk);
        }
    }

    /// Whether a fault is suspected or recorded. Raising or resolving it, and choosing a new leader, then need an fsync
    /// in every round, which an idle cluster does not make by itself.
    pub fn needs_disk_samples(&self, status: &Status, now: Timestamp) -> bool {
        let recorded = &status.sickness;
        let is_recorded =
            !recorded.findings.is_empty() || !recorded.slow_disks.is_empty() || recorded.slow_period.is_some();
        let was_slow = self.slow_sample_at.is_some_and(|at| !has_elapsed(at, SLOW_SAMPLE_LINGER_TIME, now));
        let has_streak = !self.streaks.is_empty() || self.latency.is_some();

        is_recorded || was_slow || has_streak || self.members.iter().any(HealthCheckHistory::has_recent_trouble)
    }

    fn assign_symptoms(&mut self, status: &Status, observed: &mut Observed, now: Timestamp) {
        let listed = round::voters(status, observed, None);
        let voters = VoterCounts { all: listed.len(), serving: listed.iter().filter(|voter| voter.serves()).count() };

        let has_started = |voter: &&Voter<'_>| {
            let Some(record) = status.member(voter.ordinal) else { return false };
            let is_slow =
                |fact: &Fact| matches!(fact, Fact::RespondsSlowly { ordinal, .. } if *ordinal == voter.ordinal);
            let has_served = record.phase == MemberPhase::Running
                || self.started.contains(&voter.ordinal)
                || margin::has_failing_fact(&status.conditions, is_slow);
            voter.member.process == Process::Running && record.planned_stop.is_none() && has_served
        };
        self.started = listed.iter().filter(has_started).map(|voter| voter.ordinal).collect();

        for member in &mut observed.members {
            let is_judged = self.started.contains(&member.ordinal) && !status.is_defragmenting(member.ordinal);
            let inspection = member.inspection.as_ref().filter(|_| is_judged);
            member.symptom = inspection.map(|inspection| symptom::classify(inspection, voters));

            if member.is_overloaded() {
                self.overloads.retain(|(ordinal, _)| *ordinal != member.ordinal);
                self.overloads.push((member.ordinal, now));
            }
        }
    }

    /// Returns the round without the disk latencies of overloaded members. Those include the wait for the CPU after each
    /// fsync.
    fn without_overloads(&mut self, vitals: &Vitals, now: Timestamp) -> Vitals {
        let began = self.last_round.unwrap_or(vitals.at);
        self.overloads.retain(|(_, at)| began.duration_since(*at) < OVERLOAD_LINGER_TIME && *at <= now);

        let mut members = vitals.members.clone();
        for member in members.iter_mut().filter(|member| self.was_overloaded(member.ordinal)) {
            member.fsync_micros = None;
            member.fsync_p99_millis = None;
            member.commit_p99_millis = None;
        }
        Vitals { members, at: vitals.at, distant: vitals.distant.clone() }
    }

    fn was_overloaded(&self, member: u32) -> bool {
        self.overloads.iter().any(|(ordinal, _)| *ordinal == member)
    }

    fn add_round(&mut self, status: &Status, voters: &[Voter<'_>], vitals: &Vitals) {
        let at = vitals.at;
        let recorded = &status.sickness;

        if vitals.members.iter().any(disks::is_slow_sample) {
            self.slow_sample_at = Some(at);
        }

        let ordinals: Vec<u32> = voters.iter().map(|voter| voter.ordinal).collect();
        let disks = self.disks.add_round(at, &vitals_per_member(status, vitals), &ordinals, recorded);
        self.slow_disks = Some(self.disks.slow_disks(at, &disks, recorded));
        self.outliers = disks.iter().filter(|disk| disk.is_outlier_now).map(|disk| disk.ordinal).collect();

        let overloaded: Vec<u32> = self.overloads.iter().map(|(ordinal, _)| *ordinal).collect();
        let round = Round { voters, vitals, disks: &disks, overloaded: &overloaded };
        let mut before = std::mem::take(&mut self.streaks);
        for (topic, sample) in round.samples() {
            let former = before.iter().position(|(other, _)| *other == topic).map(|place| before.swap_remove(place).1);
            let is_recorded = recorded.finding(topic).is_some();
            self.streaks.extend(Streak::after_sample(former, sample, is_recorded, at).map(|streak| (topic, streak)));
        }

        let is_slow = recorded.slow_period.is_some();
        self.latency = Streak::after_sample(self.latency.take(), round.latency_sample(is_slow), is_slow, at);
        self.latency.take_if(|_| voters.is_empty());
        self.fit = round.fit_voters();
        self.last_round = Some(at);
    }

    fn add_health_checks(&mut self, status: &Status, voters: &[Voter<'_>], now: Timestamp) {
        let others_serve = voters.iter().filter(|voter| voter.serves()).count() >= quorum(voters.len());
        self.members.retain(|checks| voters.iter().any(|voter| voter.ordinal == checks.ordinal));

        for voter in voters {
            match self.members.iter_mut().find(|checks| checks.ordinal == voter.ordinal) {
                Some(checks) => checks.add(status, voter, others_serve, now),
                None => self.members.push(HealthCheckHistory::from_first_check(voter, now)),
            }
        }
    }

    fn signs(&self, status: &Status, now: Timestamp) -> SicknessSigns {
        let mut signs =
            SicknessSigns { fit: self.fit.clone(), slow_disks: self.slow_disks.clone(), ..SicknessSigns::default() };
        let is_recent = self.last_round.is_some_and(|at| !has_elapsed(at, MAX_ROUND_AGE, now));

        for (topic, streak) in &self.streaks {
            match streak.sustained_sample() {
                Some((Sample::Bad(ailment), since)) => {
                    let is_milder = matches!(topic, Topic::Disk(ordinal) if !self.outliers.contains(ordinal));
                    if is_recent && streak.is_current() && !is_milder {
                        signs.present.push((ailment.clone(), since));
                    }
                    signs.ailing.push((ailment.clone(), since));
                }
                Some(_) => signs.sound.push(*topic),
                None => {}
            }
        }

        for checks in &self.members {
            let topic = Topic::Stability(checks.ordinal);
            if checks.is_stable(now) {
                signs.sound.extend(status.sickness.finding(topic).map(|_| topic));
            } else {
                signs.present.extend(checks.ailment().filter(|_| checks.is_unsteady(now)));
                signs.ailing.extend(checks.ailment());
            }
        }

        signs.latency = self.latency.as_ref().and_then(Streak::sustained_sample).map(|(sample, since)| match sample {
            Sample::Bad(cause) => Latency::High(since, cause.clone()),
            Sample::Good | Sample::Unknown => Latency::Normal(since),
        });
        signs
    }
}

/// The figures of each hosted or attached member. They are empty for one that was not read.
fn vitals_per_member(status: &Status, vitals: &Vitals) -> Vec<MemberVitals> {
    let hosted = status.members.iter().map(|record| record.ordinal);
    let attached = status.external_members().iter().map(|member| member.ordinal);
    let figures = |ordinal| {
        let read = vitals.members.iter().find(|member| member.ordinal == ordinal);
        read.cloned().unwrap_or(MemberVitals { ordinal, ..MemberVitals::default() })
    };
    hosted.chain(attached).map(figures).collect()
}
