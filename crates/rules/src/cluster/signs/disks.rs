//! Decides whether a member's disk is slow. `judge_disk` is the only place that does.
//!
//! | Slowness | Evidence | Consequence |
//! |---|---|---|
//! | Steady | The mean of each round | A notice |
//! | In bursts, or severe | The 99th percentile over five minutes | A warning |
//! | Far beyond that of a majority | The mean of each round | A warning, and remedies |

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use cetcd_core::{
    base::quorum::quorum,
    observed::vitals::MemberVitals,
    recorded::sickness::{DiskLatency, Sickness, Topic},
    report::margin,
};
use jiff::Timestamp;

use super::streak::{Sample, Streak, threshold_with_hysteresis};

/// A lower mean fsync latency is never reported. etcd asks for 10 ms, and busy hosts exceed that by chance.
const SLOW_FSYNC_MICROS: u64 = 50_000;
/// A disk that deserves a remedy takes this many times as long as those of a majority.
const OUTLIER_FACTOR: u64 = 5;

/// etcd's own alerts begin at these 99th percentiles.
const FSYNC_P99_MILLIS: u64 = 500;
const COMMIT_P99_MILLIS: u64 = 250;
/// Percentiles are averaged over this time, so that a transient fault raises no alert.
const WINDOW_SECONDS: u16 = 300;
/// The part of the window that the samples must cover, in seconds.
const MIN_COVERED_SECONDS: u32 = 200;
const MAX_ROUND_SECONDS: i64 = 150;

/// The verdict on one disk after one round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Verdict {
    pub ordinal: u32,
    /// Its mean fsync latency in milliseconds, if that is too high.
    pub steady: Sample<u64>,
    /// Whether its mean fsync latency is far higher than that of a majority.
    pub outlier: Sample<FsyncComparison>,
    /// Like `outlier`, but without the hysteresis that keeps a recorded finding.
    pub is_outlier_now: bool,
    fsync_p99: Sample<u64>,
    commit_p99: Sample<u64>,
}

/// The mean fsync latency of a member, and the highest among the fastest majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FsyncComparison {
    pub millis: u64,
    pub peer_millis: u64,
}

/// The recent figures of all disks of one cluster.
#[derive(Debug, Default)]
pub struct DiskTracker {
    last_round: Option<Timestamp>,
    members: Vec<Disk>,
}

#[derive(Debug)]
struct Disk {
    ordinal: u32,
    steady: Option<Streak<u64>>,
    fsyncs: PercentileWindow,
    commits: PercentileWindow,
}

/// The 99th percentiles of the last rounds, oldest first.
#[derive(Debug, Default)]
struct PercentileWindow(VecDeque<Percentile>);

#[derive(Debug, Clone, Copy)]
struct Percentile {
    /// The age and the length of its round, in seconds.
    age: u16,
    seconds: u16,
    millis: u32,
}

/// The fsync latency of the other voters, with which a member's disk is compared.
#[derive(Debug, Clone, Copy)]
enum PeerLatency {
    /// Avoiding the member would not help, because no majority can commit without it.
    TooFew,
    Unknown,
    /// The highest mean of the fastest majority, in microseconds.
    Majority(u64),
}

impl DiskTracker {
    /// Judges a round of members that are not compared with each other, and returns their slow disks.
    pub fn add_uncompared_round(
        &mut self,
        at: Timestamp,
        figures: &[MemberVitals],
        recorded: &Sickness,
    ) -> Vec<DiskLatency> {
        let verdicts = self.add_round(at, figures, &[], recorded);
        self.slow_disks(at, &verdicts, recorded)
    }

    /// Judges a round. `figures` has an entry for each member, and `voters` are the ordinals of the voting members.
    pub(super) fn add_round(
        &mut self,
        at: Timestamp,
        figures: &[MemberVitals],
        voters: &[u32],
        recorded: &Sickness,
    ) -> Vec<Verdict> {
        let elapsed = self.last_round.replace(at).map_or(0, |last| at.as_second() - last.as_second());
        // After a change of the clock, one round must not fill the window.
        let elapsed = u16::try_from(elapsed.clamp(0, MAX_ROUND_SECONDS)).unwrap_or_default();
        let mut before = std::mem::take(&mut self.members);

        let mut verdicts = Vec::new();
        for own in figures {
            let ordinal = own.ordinal;
            let known = before.iter().position(|disk| disk.ordinal == ordinal).map(|place| before.swap_remove(place));
            let mut disk = known.unwrap_or_else(|| Disk::new(ordinal));
            disk.fsyncs.add(own.fsync_p99_millis, elapsed);
            disk.commits.add(own.commit_p99_millis, elapsed);

            let verdict = judge_disk(own, &disk, peer_latency(ordinal, figures, voters), recorded);
            let is_recorded = recorded_latency(recorded, ordinal).is_some_and(|known| known.fsync_mean.is_some());
            disk.steady = Streak::after_sample(disk.steady.take(), verdict.steady.clone(), is_recorded, at);

            self.members.push(disk);
            verdicts.push(verdict);
        }
        verdicts
    }

    /// The slow disks after the round of `verdicts`. A latency without new evidence stays as it is recorded.
    pub(super) fn slow_disks(&self, at: Timestamp, verdicts: &[Verdict], recorded: &Sickness) -> Vec<DiskLatency> {
        let one = |(disk, verdict): (&Disk, &Verdict)| {
            let known = recorded_latency(recorded, disk.ordinal);
            let lasting = disk.steady.as_ref().and_then(Streak::sustained_sample);
            let steady = lasting.map_or(&Sample::Unknown, |(sample, _)| sample);
            let began = lasting.filter(|_| matches!(steady, Sample::Bad(_))).map_or(at, |(_, since)| since);

            let latency = DiskLatency {
                ordinal: disk.ordinal,
                since: known.map_or(began, |known| known.since),
                fsync_mean: latency_to_record(known.and_then(|known| known.fsync_mean), steady),
                fsync_p99: latency_to_record(known.and_then(|known| known.fsync_p99), &verdict.fsync_p99),
                commit_p99: latency_to_record(known.and_then(|known| known.commit_p99), &verdict.commit_p99),
                directory: known.and_then(|known| known.directory.clone()),
            };
            latency.fsync_mean.or(latency.fsync_p99).or(latency.commit_p99).map(|_| latency)
        };
        self.members.iter().zip(verdicts).filter_map(one).collect()
    }
}

/// Whether the figures of one round would raise a finding if they lasted.
pub(super) fn is_slow_sample(figures: &MemberVitals) -> bool {
    figures.fsync_micros.is_some_and(|micros| micros >= SLOW_FSYNC_MICROS)
        || figures.fsync_p99_millis.is_some_and(|millis| millis > FSYNC_P99_MILLIS)
        || figures.commit_p99_millis.is_some_and(|millis| millis > COMMIT_P99_MILLIS)
}

fn judge_disk(figures: &MemberVitals, disk: &Disk, peers: PeerLatency, recorded: &Sickness) -> Verdict {
    let ordinal = figures.ordinal;
    let known = recorded_latency(recorded, ordinal);

    let is_steady = known.is_some_and(|known| known.fsync_mean.is_some());
    let steady = match figures.fsync_micros {
        None => Sample::Unknown,
        Some(own) if own < threshold_with_hysteresis(SLOW_FSYNC_MICROS, is_steady) => Sample::Good,
        Some(own) => Sample::Bad(own / 1000),
    };

    let contrast = |is_raised| match (figures.fsync_micros, peers) {
        (Some(own), _) if own < threshold_with_hysteresis(SLOW_FSYNC_MICROS, is_raised) => Sample::Good,
        (Some(_), PeerLatency::TooFew) => Sample::Good,
        (None, _) | (_, PeerLatency::Unknown) => Sample::Unknown,
        (Some(own), PeerLatency::Majority(theirs))
            if own < threshold_with_hysteresis(theirs.saturating_mul(OUTLIER_FACTOR), is_raised) =>
        {
            Sample::Good
        }
        (Some(own), PeerLatency::Majority(theirs)) => {
            Sample::Bad(FsyncComparison { millis: own / 1000, peer_millis: theirs.div_ceil(1000) })
        }
    };

    Verdict {
        ordinal,
        steady,
        outlier: contrast(recorded.finding(Topic::Disk(ordinal)).is_some()),
        is_outlier_now: matches!(contrast(false), Sample::Bad(_)),
        fsync_p99: disk.fsyncs.judge(FSYNC_P99_MILLIS, known.is_some_and(|known| known.fsync_p99.is_some())),
        commit_p99: disk.commits.judge(COMMIT_P99_MILLIS, known.is_some_and(|known| known.commit_p99.is_some())),
    }
}

fn peer_latency(ordinal: u32, figures: &[MemberVitals], voters: &[u32]) -> PeerLatency {
    let needed = quorum(voters.len());
    if !voters.contains(&ordinal) || voters.len() <= needed {
        return PeerLatency::TooFew;
    }

    let others = figures.iter().filter(|other| other.ordinal != ordinal && voters.contains(&other.ordinal));
    let mut means: Vec<u64> = others.filter_map(|other| other.fsync_micros).collect();
    means.sort_unstable();
    means.get(needed - 1).map_or(PeerLatency::Unknown, |mean| PeerLatency::Majority(*mean))
}

fn recorded_latency(recorded: &Sickness, ordinal: u32) -> Option<&DiskLatency> {
    recorded.slow_disks.iter().find(|disk| disk.ordinal == ordinal)
}

/// The figure to record.
fn latency_to_record(recorded: Option<u64>, sample: &Sample<u64>) -> Option<u64> {
    match *sample {
        Sample::Good => None,
        Sample::Bad(millis) => recorded.filter(|old| !differs_twofold(*old, millis)).or(Some(millis)),
        Sample::Unknown => recorded,
    }
}

/// Whether one latency is at least twice the other. Latencies vary with each round, and smaller changes must not
/// rewrite the status.
pub(crate) fn differs_twofold(one: u64, other: u64) -> bool {
    one.max(other) / 2 >= one.min(other)
}

impl Disk {
    fn new(ordinal: u32) -> Self {
        Self { ordinal, steady: None, fsyncs: PercentileWindow::default(), commits: PercentileWindow::default() }
    }
}

impl PercentileWindow {
    /// Adds a round that took `seconds`.
    fn add(&mut self, millis: Option<u64>, seconds: u16) {
        for earlier in &mut self.0 {
            earlier.age = earlier.age.saturating_add(seconds);
        }
        self.0.retain(|earlier| earlier.age < WINDOW_SECONDS);

        let millis = millis.filter(|_| seconds > 0).map(|millis| u32::try_from(millis).unwrap_or(u32::MAX));
        self.0.extend(millis.map(|millis| Percentile { age: 0, seconds, millis }));
    }

    fn judge(&self, threshold: u64, is_raised: bool) -> Sample<u64> {
        let Some(last) = self.0.back() else { return Sample::Unknown };
        let mean = self.0.iter().map(|one| u64::from(one.millis)).sum::<u64>() / self.0.len() as u64;
        let covered: u32 = self.0.iter().map(|one| u32::from(one.seconds)).sum();

        // The mean stays high for minutes after a fault, which must not raise the warning.
        let has_lasted = covered >= MIN_COVERED_SECONDS && u64::from(last.millis) > threshold;
        // An idle member has few samples, and they must be able to resolve the warning.
        let is_high = mean > margin::LATENCY.upper_limit(threshold, is_raised);
        if is_high && (has_lasted || is_raised) { Sample::Bad(mean) } else { Sample::Good }
    }
}
