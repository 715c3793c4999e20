//! Judges one round of metrics.

use cetcd_core::{
    Status,
    base::quorum::quorum,
    observed::{
        Observed, ObservedMember, Process,
        vitals::{MemberVitals, Vitals},
    },
    recorded::sickness::{Ailment, Sickness, Topic},
    report::reason::{Fact, Reason},
};

use super::streak::Sample;

/// A lower mean fsync latency is never a finding. etcd asks for 10 ms, and busy hosts exceed that by chance.
const SLOW_MICROS: u64 = 50_000;
/// A slow disk takes this many times as long as those of a majority.
const SLOW_FACTOR: u64 = 5;
/// A few slow requests are usual.
const SLOW_REQUESTS_PER_MINUTE: u64 = 30;

/// A voting member of a hosted or an attached cluster.
pub(super) struct Voter<'a> {
    pub ordinal: u32,
    pub member: &'a ObservedMember,
    id: u64,
    is_hosted: bool,
    /// Its metrics, if there is a new round.
    vitals: Option<&'a MemberVitals>,
}

/// Lists the voters. An attached member without a URL of its own cannot be judged, but counts for the majority.
pub(super) fn voters<'a>(status: &Status, observed: &'a Observed, vitals: Option<&'a Vitals>) -> Vec<Voter<'a>> {
    let hosted = status.members.iter().filter_map(|record| {
        let identity = record.identity.filter(|identity| !identity.learner)?;
        Some((record.ordinal, identity.member_id, true))
    });
    let attached = status.external_members().iter().filter(|member| !member.learner);
    let attached = attached.map(|member| (member.ordinal, member.id, false));

    let voter = |(ordinal, id, is_hosted)| {
        let vitals = vitals.and_then(|vitals| vitals.members.iter().find(|member| member.ordinal == ordinal));
        Some(Voter { ordinal, member: observed.member(ordinal)?, id, is_hosted, vitals })
    };
    hosted.chain(attached).filter_map(voter).collect()
}

impl Voter<'_> {
    pub fn serves(&self) -> bool {
        self.member.serving().is_some()
    }

    pub fn fsync_micros(&self) -> Option<u64> {
        self.vitals?.fsync_micros
    }

    fn was_read(&self) -> bool {
        self.vitals.is_some_and(|vitals| vitals.error.is_none())
    }

    fn hears(&self, other: &Self) -> Option<bool> {
        Some(self.vitals?.heard.as_ref()?.contains(&other.id))
    }
}

/// The voters with the metrics of one round.
pub(super) struct Round<'a> {
    pub voters: &'a [Voter<'a>],
    pub vitals: &'a Vitals,
}

impl Round<'_> {
    /// One sample for each topic.
    pub fn samples(&self, recorded: &Sickness) -> Vec<(Topic, Sample<Ailment>)> {
        let mut samples = Vec::new();
        for voter in self.voters {
            let disk = Topic::Disk(voter.ordinal);
            samples.push((disk, self.disk(voter, recorded.finding(disk).is_some())));
            samples.push((Topic::Connections(voter.ordinal), self.connections(voter)));

            for other in self.voters.iter().filter(|other| other.ordinal > voter.ordinal) {
                samples.push((Topic::Link(voter.ordinal, other.ordinal), self.link(voter, other)));
            }
        }
        samples
    }

    /// The voters that are known to have no slow disk and to reach all others.
    pub fn fit(&self) -> Vec<u32> {
        let is_fit = |voter: &&Voter<'_>| {
            let has_fast_disk = voter.fsync_micros().is_some() && !matches!(self.disk(voter, false), Sample::Bad(_));
            let is_linked = |other: &Voter<'_>| {
                self.reaches(voter, other) == Some(true) && self.reaches(other, voter) != Some(false)
            };
            has_fast_disk && self.others(voter).all(is_linked)
        };
        self.voters.iter().filter(is_fit).map(|voter| voter.ordinal).collect()
    }

    /// Whether any disk, link or kind of request is slow. Unlike a finding, this needs no healthy peers.
    pub fn latency(&self, is_raised: bool) -> Sample<Reason> {
        let slow_disks = self.voters.iter().filter_map(|voter| {
            let micros = voter.fsync_micros().filter(|micros| *micros >= limit(SLOW_MICROS, is_raised))?;
            Some(Fact::LogWritesSlow { ordinal: voter.ordinal, millis: micros / 1000 })
        });
        let mut cause = slow_disks.collect::<Reason>().and(self.vitals.distant.clone());

        // A slow disk or link makes requests slow too, so they are named only if nothing else is.
        if cause.is_empty() {
            let slow_requests = self.voters.iter().filter_map(|voter| {
                let per_minute = voter.vitals?.slow_requests_per_minute?;
                let is_many = per_minute >= limit(SLOW_REQUESTS_PER_MINUTE, is_raised);
                is_many.then_some(Fact::SlowRequests { ordinal: voter.ordinal, per_minute })
            });
            cause = slow_requests.collect();
        }

        // A member that is down must not keep the period open, and one that serves must have been measured.
        let mut serving = self.voters.iter().filter(|voter| voter.serves()).peekable();
        let is_known = serving.peek().is_some() && serving.all(Voter::was_read);
        match (cause.is_empty(), is_known) {
            (false, _) => Sample::Bad(cause),
            (true, true) => Sample::Good,
            (true, false) => Sample::Unknown,
        }
    }

    /// Whether `voter` reports a working link to `other`.
    fn reaches(&self, voter: &Voter<'_>, other: &Voter<'_>) -> Option<bool> {
        // A leader sends heartbeats to all, and a member without heartbeats asks all for their votes.
        let lacks_leader = self.others(other).any(|third| third.member.leads() && other.hears(third) == Some(false));
        let sends_to_all = other.member.leads() || (lacks_leader && !other.serves());
        if sends_to_all && voter.hears(other) == Some(false) {
            return Some(false);
        }
        Some(voter.vitals?.peers.as_ref()?.contains(&other.id))
    }

    fn others(&self, voter: &Voter<'_>) -> impl Iterator<Item = &Voter<'_>> {
        let ordinal = voter.ordinal;
        self.voters.iter().filter(move |other| other.ordinal != ordinal)
    }

    /// Compares the member with the fastest majority. Avoiding it helps only if that majority can commit without it.
    fn disk(&self, voter: &Voter<'_>, is_raised: bool) -> Sample<Ailment> {
        let Some(own) = voter.fsync_micros() else { return Sample::Unknown };
        let needed = quorum(self.voters.len());
        if own < limit(SLOW_MICROS, is_raised) || self.voters.len() <= needed {
            return Sample::Good;
        }

        let mut others: Vec<u64> = self.others(voter).filter_map(Voter::fsync_micros).collect();
        others.sort_unstable();
        let Some(&majority) = others.get(needed - 1) else { return Sample::Unknown };
        if own < limit(majority.saturating_mul(SLOW_FACTOR), is_raised) {
            return Sample::Good;
        }

        Sample::Bad(Ailment::SlowDisk {
            ordinal: voter.ordinal,
            millis: own / 1000,
            peer_millis: majority.div_ceil(1000),
            directory: voter.member.directory.clone(),
        })
    }

    /// A member that is down has no failed links, so both ends must be known to run.
    fn link(&self, one: &Voter<'_>, other: &Voter<'_>) -> Sample<Ailment> {
        let is_alive = |end: &Voter<'_>| {
            let runs = !end.is_hosted || (end.member.process == Process::Running && !end.member.is_frozen());
            // A member that restarts without a leader offers no metrics. One that serves without them may be out of files.
            let is_seen_by_peer = || self.others(end).any(|third| third.hears(end) == Some(true));
            runs && (end.was_read() || (!end.serves() && is_seen_by_peer()))
        };

        let reports = [self.reaches(one, other), self.reaches(other, one)];
        if !reports.contains(&Some(false)) {
            return if reports.contains(&Some(true)) { Sample::Good } else { Sample::Unknown };
        }
        if !is_alive(one) || !is_alive(other) {
            return Sample::Unknown;
        }
        Sample::Bad(Ailment::FailedLink { ordinal: one.ordinal, other: other.ordinal })
    }

    /// Health checks keep their connection, and each request for metrics opens a new one.
    fn connections(&self, voter: &Voter<'_>) -> Sample<Ailment> {
        let Some(vitals) = voter.vitals else { return Sample::Unknown };
        let Some(error) = vitals.error.clone() else { return Sample::Good };

        // An attached cluster need not offer metrics. If all members fail, the control plane may be at fault.
        let is_singled_out = self.voters.len() == 1 || self.others(voter).any(Voter::was_read);
        if !voter.is_hosted || !voter.serves() || !is_singled_out {
            return Sample::Unknown;
        }
        Sample::Bad(Ailment::RefusesConnections { ordinal: voter.ordinal, error, file_limit: voter.member.file_limit })
    }
}

/// A raised finding stays until the value is below half of its threshold.
fn limit(threshold: u64, is_raised: bool) -> u64 {
    if is_raised { threshold / 2 } else { threshold }
}
