//! Tests of the evidence about sick members. The simulation covers its use over time.

use cetcd_core::{
    observed::{Health, liveness::Liveness, vitals::MemberVitals},
    recorded::membership::Identity,
};

use super::*;
use crate::{plan::tests::healing::well, testing::at};

struct Cluster {
    instance: Instance,
    status: Status,
    observed: Observed,
    tracker: SicknessTracker,
    second: i64,
}

impl Cluster {
    fn of(size: u8) -> Self {
        let (instance, mut status, observed) = well(size);
        for record in &mut status.members {
            record.identity = Some(Identity { cluster_id: 1, member_id: record.ordinal.into(), learner: false });
        }
        Self { instance, status, observed, tracker: SicknessTracker::default(), second: 0 }
    }

    fn observe(&mut self, seconds: i64, members: Option<Vec<MemberVitals>>) {
        self.second += seconds;
        let vitals = members.map(|members| Vitals { at: at(self.second), members, distant: Reason::default() });
        self.tracker.observe((&self.instance, &self.status), &mut self.observed, vitals.as_ref(), at(self.second));
    }

    /// Returns the topics of the findings after `rounds` with these fsync latencies in milliseconds.
    fn after(&mut self, rounds: u32, millis: &[Option<u64>]) -> Vec<Topic> {
        let member = |(ordinal, millis): (u32, &Option<u64>)| MemberVitals {
            ordinal,
            fsync_micros: millis.map(|millis| millis * 1000),
            ..MemberVitals::default()
        };
        for _ in 0..rounds {
            self.observe(10, Some((0..).zip(millis).map(member).collect()));
        }
        self.observed.signs.ailing.iter().map(|(ailment, _)| ailment.topic()).collect()
    }
}

#[test]
fn one_slow_fsync_asks_for_more_samples() {
    let needs_samples = |cluster: &Cluster| cluster.tracker.needs_disk_samples(&cluster.status, at(cluster.second));
    let mut cluster = Cluster::of(3);
    cluster.after(1, &[Some(2); 3]);
    cluster.after(5, &[None; 3]);
    assert!(!needs_samples(&cluster));

    cluster.after(1, &[Some(400), Some(2), Some(2)]);
    assert!(needs_samples(&cluster));

    cluster.after(31, &[Some(2); 3]);
    assert!(!needs_samples(&cluster));
}

#[test]
fn slow_disk_needs_a_floor_a_factor_and_a_fast_majority() {
    for (millis, expected) in [
        (vec![200, 5, 5], vec![0]),
        (vec![40, 1, 1], vec![]),
        (vec![200, 60, 5], vec![]),
        (vec![200, 200, 5], vec![]),
        (vec![200, 200, 5, 5, 5], vec![0, 1]),
        (vec![200, 200, 200, 5, 5], vec![]),
        (vec![200], vec![]),
    ] {
        let mut cluster = Cluster::of(millis.len().try_into().expect("few"));
        let found = cluster.after(4, &millis.iter().copied().map(Some).collect::<Vec<_>>());
        assert_eq!(found, expected.into_iter().map(Topic::Disk).collect::<Vec<_>>(), "{millis:?}");
    }
}

#[test]
fn finding_needs_four_rounds_and_missing_samples_do_not_count() {
    let slow = [Some(200), Some(5), Some(5)];
    let mut cluster = Cluster::of(3);
    assert_eq!(cluster.after(3, &slow), []);
    assert_eq!(cluster.after(10, &[Some(200), None, Some(5)]), []);
    assert_eq!(cluster.after(3, &slow), []);
    assert_eq!(cluster.after(1, &slow), [Topic::Disk(0)]);
}

#[test]
fn member_that_is_down_has_no_failed_links() {
    let mut cluster = Cluster::of(3);
    let reaching = |ordinal, peer| MemberVitals { ordinal, peers: Some(vec![peer]), ..MemberVitals::default() };
    for _ in 0..10 {
        cluster.observe(10, Some(vec![reaching(1, 2), reaching(2, 1)]));
    }
    assert_eq!(cluster.observed.signs.ailing, []);
}

#[test]
fn silence_shows_a_failed_link_while_etcd_reports_all_peers_as_active() {
    for (middle_hears, expected, fit) in
        [(vec![0, 2], vec![Topic::Link(0, 2)], vec![1]), (vec![2], vec![Topic::Link(0, 1), Topic::Link(0, 2)], vec![])]
    {
        let mut cluster = Cluster::of(3);
        cluster.observed.members[0].health = Health::NotServing("no leader".to_owned());
        let member = |(ordinal, heard)| MemberVitals {
            ordinal,
            fsync_micros: Some(1000),
            peers: Some(vec![0, 1, 2]),
            heard: Some(heard),
            ..MemberVitals::default()
        };
        for _ in 0..4 {
            cluster.observe(10, Some((0..).zip([vec![], middle_hears.clone(), vec![1]]).map(member).collect()));
        }

        let signs = &cluster.observed.signs;
        assert_eq!(signs.ailing.iter().map(|(ailment, _)| ailment.topic()).collect::<Vec<_>>(), expected);
        assert_eq!(signs.fit, fit);
    }
}

#[test]
fn only_repeated_outages_of_a_running_member_are_flapping() {
    let after_outages = |process, pause, others_serve| {
        let mut cluster = Cluster::of(3);
        let healthy = cluster.observed.members.clone();
        for _ in 0..3 {
            cluster.observed.members.clone_from(&healthy);
            cluster.observe(4, None);
            cluster.observed.members[0].process = process;
            for member in cluster.observed.members.iter_mut().take(if others_serve { 1 } else { 3 }) {
                member.health = Health::NotServing("timeout".to_owned());
            }
            cluster.observe(pause, None);
        }
        cluster.observed.signs.ailing.len()
    };

    assert_eq!(after_outages(Process::Running, 6, true), 1);
    assert_eq!(after_outages(Process::Running, 90, true), 0);
    assert_eq!(after_outages(Process::Running, 6, false), 0);
    assert_eq!(after_outages(Process::Exited { at: at(0), quick_exits: 0 }, 6, true), 0);
}

#[test]
fn wait_for_the_disk_is_a_stall_only_while_health_checks_keep_failing() {
    let mut cluster = Cluster::of(3);
    cluster.observed.members[0].liveness = Some(Liveness { waits_for_disk: true, ..Liveness::default() });
    let mut seen = Vec::new();
    for round in 0..4 {
        if round == 2 {
            cluster.observed.members[0].health = Health::NotServing("timeout".to_owned());
        }
        cluster.observe(2, None);
        seen.push(cluster.observed.members[0].has_stalled_disk);
    }
    assert_eq!(seen, [false, false, false, true]);
}
