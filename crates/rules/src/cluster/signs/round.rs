//! Judges one round of metrics.

use cetcd_core::{
    Status,
    observed::{
        Observed, ObservedMember, Process,
        vitals::{MemberVitals, Vitals},
    },
    recorded::sickness::{Ailment, Topic},
    report::reason::{Fact, Reason},
};

use super::{
    disks::{FsyncComparison, Verdict},
    streak::{Sample, threshold_with_hysteresis},
};

/// A member is reported as slow from this rate of slow requests. A few slow requests are normal.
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
        self.member.serves_reads()
    }

    pub fn fsync_micros(&self) -> Option<u64> {
        self.vitals?.fsync_micros
    }

    fn has_metrics(&self) -> bool {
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
    pub disks: &'a [Verdict],
    /// The members that were overloaded in this round. They were slow to answer their peers and the monitor too.
    pub overloaded: &'a [u32],
}

impl Round<'_> {
    /// One sample for each topic.
    pub fn samples(&self) -> Vec<(Topic, Sample<Ailment>)> {
        let mut samples = Vec::new();
        for voter in self.voters {
            samples.push((Topic::Disk(voter.ordinal), self.disk_sample(voter)));
            samples.push((Topic::Connections(voter.ordinal), self.connections_sample(voter)));

            for other in self.voters.iter().filter(|other| other.ordinal > voter.ordinal) {
                samples.push((Topic::Link(voter.ordinal, other.ordinal), self.link_sample(voter, other)));
            }
        }
        samples
    }

    /// The voters that are known to have no slow disk and to reach all others.
    pub fn fit_voters(&self) -> Vec<u32> {
        let is_fit = |voter: &&Voter<'_>| {
            let has_fast_disk =
                voter.fsync_micros().is_some() && self.disk_verdict(voter).is_some_and(|disk| !disk.is_outlier_now);
            let is_linked = |other: &Voter<'_>| {
                self.reaches(voter, other) == Some(true) && self.reaches(other, voter) != Some(false)
            };
            has_fast_disk && self.others(voter).all(is_linked)
        };
        self.voters.iter().filter(is_fit).map(|voter| voter.ordinal).collect()
    }

    /// Whether any disk, link or kind of request is slow. Unlike a finding, this needs no healthy peers.
    pub fn latency_sample(&self, is_raised: bool) -> Sample<Reason> {
        let slow_disks = self.voters.iter().filter_map(|voter| {
            let Sample::Bad(millis) = self.disk_verdict(voter)?.steady else { return None };
            Some(Fact::LogWritesSlow { ordinal: voter.ordinal, millis })
        });
        let mut cause = slow_disks.collect::<Reason>().and(self.vitals.distant.clone());

        // A slow disk or link makes requests slow too, so they are named only if nothing else is.
        if cause.is_empty() {
            let slow_requests = self.voters.iter().filter_map(|voter| {
                let per_minute = voter.vitals?.slow_requests_per_minute?;
                let is_many = per_minute >= threshold_with_hysteresis(SLOW_REQUESTS_PER_MINUTE, is_raised);
                is_many.then_some(Fact::SlowRequests { ordinal: voter.ordinal, per_minute })
            });
            cause = slow_requests.collect();
        }

        // A member that is down must not keep the slow period open, but every serving member must have been measured.
        let mut serving = self.voters.iter().filter(|voter| voter.serves()).peekable();
        let is_known = serving.peek().is_some() && serving.all(Voter::has_metrics);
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

    fn disk_verdict(&self, voter: &Voter<'_>) -> Option<&Verdict> {
        self.disks.iter().find(|verdict| verdict.ordinal == voter.ordinal)
    }

    fn disk_sample(&self, voter: &Voter<'_>) -> Sample<Ailment> {
        match self.disk_verdict(voter).map(|verdict| &verdict.outlier) {
            None | Some(Sample::Unknown) => Sample::Unknown,
            Some(Sample::Good) => Sample::Good,
            Some(&Sample::Bad(FsyncComparison { millis, peer_millis })) => {
                let directory = voter.member.directory.clone();
                Sample::Bad(Ailment::SlowDisk { ordinal: voter.ordinal, millis, peer_millis, directory })
            }
        }
    }

    fn was_overloaded(&self, voter: &Voter<'_>) -> bool {
        self.overloaded.contains(&voter.ordinal)
    }

    /// Judges the link between two voters. It counts as failed only if both are known to run, because a member that is
    /// down has no failed links.
    fn link_sample(&self, one: &Voter<'_>, other: &Voter<'_>) -> Sample<Ailment> {
        let is_alive = |end: &Voter<'_>| {
            let runs = !end.is_hosted || (end.member.process == Process::Running && !end.member.is_frozen());
            // A member that restarts without a leader offers no metrics. One that serves without them may be out of files.
            let is_seen_by_peer = || self.others(end).any(|third| third.hears(end) == Some(true));
            runs && (end.has_metrics() || (!end.serves() && is_seen_by_peer()))
        };

        let reports = [self.reaches(one, other), self.reaches(other, one)];
        if !reports.contains(&Some(false)) {
            return if reports.contains(&Some(true)) { Sample::Good } else { Sample::Unknown };
        }
        if [one, other].into_iter().any(|end| !is_alive(end) || self.was_overloaded(end)) {
            return Sample::Unknown;
        }
        Sample::Bad(Ailment::FailedLink { ordinal: one.ordinal, other: other.ordinal })
    }

    /// Judges whether the voter accepts new connections. Health checks reuse their connection, but each metrics request
    /// opens a new one.
    fn connections_sample(&self, voter: &Voter<'_>) -> Sample<Ailment> {
        let Some(vitals) = voter.vitals else { return Sample::Unknown };
        let Some(error) = vitals.error.clone() else { return Sample::Good };

        // An attached cluster need not offer metrics. If all members fail, the control plane may be at fault.
        let is_singled_out = self.voters.len() == 1 || self.others(voter).any(Voter::has_metrics);
        if !voter.is_hosted || !voter.serves() || !is_singled_out || self.was_overloaded(voter) {
            return Sample::Unknown;
        }
        Sample::Bad(Ailment::RefusesConnections { ordinal: voter.ordinal, error, file_limit: voter.member.file_limit })
    }
}
