//! The findings that need minutes of metrics: slow links, changes of the leader, unread metrics and full file systems.

use std::{collections::BTreeMap, time::Duration};

use cetcd_core::report::{
    condition::{Condition, ConditionKind, Severity},
    disk::LowWatermark,
    finding::Finding,
    margin,
    reason::{Fact, Reason},
};
use jiff::Timestamp;

use crate::{Disk, history::History, links, metric::Metric};

/// The period over which latency is judged. It is long, so that a transient problem wakes nobody.
const WINDOW_SECONDS: i64 = 300;
/// How long a link must have been slow within that window.
const MIN_SLOW_TIME: Duration = Duration::from_secs(200);
/// More leader changes than this in a quarter of an hour count as flapping.
const MAX_LEADER_CHANGES: u64 = 3;
const FLAPPING_WINDOW_SECONDS: i64 = 900;
/// How long a member's metrics may stay unread.
const MAX_UNREAD_SECONDS: i64 = 60;

/// How many seconds of monitoring a condition of `kind` needs before it can be reported as passing.
pub fn required_monitoring_seconds(kind: ConditionKind) -> i64 {
    match kind {
        ConditionKind::DiskFast | ConditionKind::PeersNear => WINDOW_SECONDS,
        ConditionKind::LeaderStable => FLAPPING_WINDOW_SECONDS,
        ConditionKind::MetricsRead => MAX_UNREAD_SECONDS,
        _ => 0,
    }
}

/// Updates `conditions` from the histories of an instance's members. Leader changes count only from `calm_since`, the
/// end of the last planned change. `round` is the time between two readings of a member.
pub fn update_metric_conditions<'a>(
    members: impl Iterator<Item = (u32, Option<&'a History>)>,
    watched_since: impl Fn(u32) -> Timestamp,
    calm_since: Option<Timestamp>,
    (round, now): (Duration, Timestamp),
    conditions: &mut Vec<Condition>,
) {
    let (mut unread, mut changes, mut read) = (Vec::new(), Vec::new(), Vec::new());
    for (ordinal, history) in members {
        read.extend(history.map(|history| (ordinal, history)));

        if let (Some(history), Some(calm)) = (history, calm_since) {
            let from = (now.as_second() - FLAPPING_WINDOW_SECONDS).max(calm.as_second());
            let seen =
                history.points_since_restart(Metric::LeaderChanges, from, now.as_second()).map(|point| point.value);
            changes.extend(seen.reduce(|sum, more| sum + more).map(round_to_u64));
        }

        let since = watched_since(ordinal);
        let last = history.and_then(History::last_read_at).filter(|at| *at <= now).unwrap_or(since).max(since);
        if now.as_second() - last.as_second() > MAX_UNREAD_SECONDS.max(seconds(round * 3)) {
            unread.push(Fact::MetricsUnread { ordinal, at: last });
        }
    }

    // Take the median: a member also counts a change when it finds the same leader again, but a majority sees a real
    // one.
    changes.sort_unstable();
    let times = changes.get(changes.len().saturating_sub(1) / 2).copied().unwrap_or_default();
    let was_flapping = margin::failing_condition(conditions, ConditionKind::LeaderStable).is_some();
    let flapping = (times > margin::LEADER_CHANGES.upper_limit(MAX_LEADER_CHANGES, was_flapping))
        .then_some(Fact::LeaderChangesOften { times });

    for (kind, reason) in [
        (
            ConditionKind::PeersNear,
            links::describe_slow_links(&read, |link| link.until - link.since >= seconds(MIN_SLOW_TIME)),
        ),
        (ConditionKind::LeaderStable, flapping.into()),
        (ConditionKind::MetricsRead, unread.into_iter().collect()),
    ] {
        Finding::from_problems(reason).record(kind, conditions, now);
    }
}

/// Whether the member has a recent sample of the metric that the condition depends on.
pub fn has_recent_sample(kind: ConditionKind, history: &History, now: Timestamp) -> bool {
    let metric = match kind {
        ConditionKind::DiskFast => Metric::FsyncLatency,
        ConditionKind::LeaderStable => Metric::LeaderChanges,
        _ => return true,
    };
    history.points_since_restart(metric, now.as_second() - 2 * WINDOW_SECONDS, now.as_second()).next().is_some()
}

/// The problem of each file system at its last measurement, by the file system's ID.
pub type DiskProblems = BTreeMap<String, (Severity, Fact)>;

/// Judges the file systems that all instances share, and updates `problems` and `conditions`.
pub fn update_disk_conditions(
    disks: &[Disk],
    low: LowWatermark,
    now: Timestamp,
    problems: &mut DiskProblems,
    conditions: &mut Vec<Condition>,
) {
    if disks.is_empty() {
        return;
    }

    let before = std::mem::take(problems);
    for disk in disks {
        if let Some(problem) = disk.problem_with_hysteresis(low, before.get(&disk.id)) {
            problems.insert(disk.id.clone(), problem);
        }
    }

    let reason: Reason = problems.values().map(|(_, fact)| fact.clone()).collect();
    let grade = problems.values().map(|(severity, _)| *severity).max();
    Finding::from_problems(reason).with_severity(grade).record(ConditionKind::HostDiskLeft, conditions, now);
}

fn seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive figure for people")]
pub fn round_to_u64(figure: f64) -> u64 {
    figure.round() as u64
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::text::Reading;

    const ROUND: Duration = Duration::from_secs(10);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// Builds a history from pages of metrics that are ten seconds apart, starting at second 0.
    fn recorded(texts: impl Iterator<Item = String>) -> (History, Timestamp) {
        let mut history = History::default();
        let mut now = at(0);
        for (scrape_all, text) in (0..).zip(texts) {
            now = at(scrape_all * 10);
            history.add(now, Reading::parse(&text), 720);
        }
        (history, now)
    }

    fn said(history: &History, now: Timestamp, conditions: &mut Vec<Condition>) -> Vec<ConditionKind> {
        update_metric_conditions([(1, Some(history))].into_iter(), |_| at(0), Some(at(0)), (ROUND, now), conditions);
        conditions.iter().filter(|condition| !condition.holds).map(|condition| condition.kind).collect()
    }

    /// The reason of a condition of three members, whose pages come from the member's ordinal and the round.
    fn of_three(kind: ConditionKind, rounds: u32, page: impl Fn(u32, u32) -> String) -> String {
        let with_id = |ordinal, round| format!("etcd_server_id{{server_id=\"{ordinal}\"}} 1\n{}", page(ordinal, round));
        let all = [0, 1, 2].map(|ordinal| recorded((0..rounds).map(|round| with_id(ordinal, round))));

        let mut conditions = Vec::new();
        let members = (0..).zip(all.iter().map(|(history, _)| Some(history)));
        update_metric_conditions(members, |_| at(0), Some(at(0)), (ROUND, all[0].1), &mut conditions);
        conditions.iter().find(|one| one.kind == kind).unwrap().reason.english()
    }

    /// Round trips that take `seconds(from, to, round)`, sampled in every third round as etcd does.
    fn peers_near(rounds: u32, seconds: impl Fn(u32, u32, u32) -> f64) -> String {
        of_three(ConditionKind::PeersNear, rounds, |from, round| {
            let family = "etcd_network_peer_round_trip_time_seconds";
            let link = |to| {
                let sum: f64 = (0..round / 3).map(|sample| seconds(from, to, sample * 3)).sum();
                format!("{family}_sum{{To=\"{to}\"}} {sum}\n{family}_count{{To=\"{to}\"}} {}\n", round / 3)
            };
            (0..3).filter(|to| *to != from).map(link).collect()
        })
    }

    #[test]
    fn slow_links_name_a_member_only_if_they_single_it_out() {
        let slow_if = |is_slow: bool| if is_slow { 0.4 } else { 0.001 };
        let towards_2 = peers_near(40, |_, to, _| slow_if(to == 2));
        assert_eq!(towards_2, "the round-trip time from member 2 to its peers is 400 ms");

        let one_link = peers_near(40, |from, to, _| slow_if((from, to) == (0, 2)));
        assert_eq!(one_link, "the round-trip time between members 0 and 2 is 400 ms");
        assert_eq!(peers_near(15, |_, _, _| 0.4), "");
    }

    #[test]
    fn slow_link_clears_only_beyond_its_margin() {
        let is_raised =
            [0.14, 0.11].map(|later| !peers_near(80, |_, _, round| if round < 40 { 0.16 } else { later }).is_empty());
        assert_eq!(is_raised, [true, false]);
        assert_eq!(peers_near(80, |_, _, _| 0.14), "");
    }

    #[test]
    fn follower_that_keeps_finding_the_leader_again_is_no_change_of_leader() {
        let seen_by = |members: u32| {
            let changes = move |ordinal, round| if ordinal < members { round } else { 0 };
            of_three(ConditionKind::LeaderStable, 7, |ordinal, round| {
                format!("etcd_server_leader_changes_seen_total {}\n", changes(ordinal, round))
            })
        };
        assert_eq!([1, 2].map(seen_by), ["", "the leader changed 6 times in 15 minutes"]);
    }

    #[test]
    fn a_leader_that_changes_often_is_said_until_it_has_stayed() {
        let changes = |scrape_all: usize| format!("etcd_server_leader_changes_seen_total {}\n", scrape_all.min(5));
        let mut conditions = Vec::new();
        let (history, now) = recorded((0..7).map(changes));
        assert_eq!(said(&history, now, &mut conditions), [ConditionKind::LeaderStable]);
        let (history, now) = recorded((0..120).map(changes));
        assert_eq!(said(&history, now, &mut conditions), []);
    }

    #[test]
    fn changes_of_the_leader_that_were_planned_are_not_counted() {
        let (history, now) =
            recorded((0..7).map(|scrape_all| format!("etcd_server_leader_changes_seen_total {scrape_all}\n")));
        let mut conditions = Vec::new();
        update_metric_conditions([(1, Some(&history))].into_iter(), |_| at(0), None, (ROUND, now), &mut conditions);
        update_metric_conditions(
            [(1, Some(&history))].into_iter(),
            |_| at(0),
            Some(now),
            (ROUND, now),
            &mut conditions,
        );
        assert!(conditions.iter().all(|condition| condition.holds), "{conditions:?}");
    }

    #[test]
    fn a_member_whose_metrics_stay_unread_is_named() {
        let (history, now) = recorded(["process_open_fds 1".to_owned()].into_iter());
        let mut conditions = Vec::new();
        assert_eq!(said(&history, now, &mut conditions), []);
        assert_eq!(said(&history, at(now.as_second() + 61), &mut conditions), [ConditionKind::MetricsRead]);
        assert!(conditions.iter().any(|condition| condition.reason.english().contains("member 1")), "{conditions:?}");
        let mut history = history;
        history.add(at(now.as_second() + 70), Reading::default(), 720);
        assert_eq!(said(&history, at(now.as_second() + 71), &mut conditions), []);
    }

    #[test]
    fn what_holds_for_want_of_knowledge_takes_as_long_to_be_known_as_it_takes_to_be_said() {
        let long = [ConditionKind::DiskFast, ConditionKind::PeersNear].map(required_monitoring_seconds);
        assert_eq!(long, [WINDOW_SECONDS; 2]);
        assert_eq!(
            (
                required_monitoring_seconds(ConditionKind::LeaderStable),
                required_monitoring_seconds(ConditionKind::Quorum)
            ),
            (FLAPPING_WINDOW_SECONDS, 0)
        );
    }

    /// The severity after each measurement of a 2 GiB disk, given as its free MiB and its free inodes.
    fn disk_grades<const N: usize>(measurements: [(u64, u64); N]) -> [Option<Severity>; N] {
        let mut problems = DiskProblems::new();
        let mut conditions = Vec::new();
        measurements.map(|(mib, files)| {
            let disk = Disk {
                id: "disk".to_owned(),
                holds: "data".to_owned(),
                path: "/data".into(),
                room: cetcd_core::report::disk::Room { size: 2 << 30, free: mib << 20 },
                free_files: Some(files),
                read_only: false,
            };
            update_disk_conditions(&[disk], LowWatermark::default(), at(0), &mut problems, &mut conditions);
            conditions[0].grade
        })
    }

    #[test]
    fn each_disk_threshold_clears_only_beyond_its_margin() {
        let warning = Some(Severity::Warning);
        let critical = Some(Severity::Critical);
        let of_space = |free: [u64; 5]| disk_grades(free.map(|mib| (mib, 9000)));
        assert_eq!(of_space([258, 254, 258, 320, 258]), [None, warning, warning, None, None]);
        assert_eq!(of_space([130, 126, 130, 192, 130]), [warning, critical, critical, warning, warning]);
        assert_eq!(disk_grades([1001, 999, 1001, 1500].map(|files| (258, files))), [None, critical, critical, None]);
    }

    #[test]
    fn leader_changes_clear_only_beyond_their_margin() {
        let mut conditions = Vec::new();
        let raised = [3, 4, 3, 1].map(|changes| {
            let page = |round: u32| format!("etcd_server_leader_changes_seen_total {}\n", round.min(changes));
            let (history, now) = recorded((0..7).map(page));
            !said(&history, now, &mut conditions).is_empty()
        });
        assert_eq!(raised, [false, true, true, false]);
    }
}
