//! Property tests for `docs/design/history.md#the-list-of-changes`, on seeded scenarios. `CETCD_TEST_SCENES` sets their
//! number.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    scene::{Accident, Actor, Commit, Event, Request, Scene},
    *,
};
use crate::{Cause, WriteQuery};

/// The archiver observes the cluster this often, in milliseconds.
const OBSERVED_EVERY: u64 = 250;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// Provides times and requests.
    HostedArchive,
    /// Provides only times.
    WatchedArchive,
    /// Provides neither times nor requests.
    Cluster,
}

fn lease(event: &Event) -> i64 {
    event.new.as_ref().or(event.old.as_ref()).map_or(0, |(_, lease)| *lease)
}

fn origin(commit: &Commit, source: Source) -> Origin {
    let observation = commit.milliseconds / OBSERVED_EVERY + 1_000_000;
    let time = |number: u64| Timestamp::from_millisecond((number * OBSERVED_EVERY).cast_signed()).unwrap();
    let cause = match &commit.request {
        _ if source != Source::HostedArchive => Cause::Unknown,
        Request::Put(puts) if puts.len() > 1 => Cause::Txn,
        Request::Put(_) | Request::Delete(_) => Cause::Request,
        Request::DeletePrefix(_) => Cause::Range,
        Request::Expire(_) => Cause::Lease,
    };
    Origin { not_before: time(observation), time: time(observation + 1), cause, ..Origin::default() }
}

/// The writes as the product reads them.
fn observed(scene: &Scene, source: Source) -> Vec<Write> {
    let query = WriteQuery::new("", 0..=u64::MAX, &Roots::default());
    let mut recent = RecentWrites::new(&query);
    let mut writes = Vec::new();
    for commit in &scene.commits {
        let origin = Arc::new(origin(commit, source));
        for (sub, event) in (0..).zip(&commit.events) {
            let effect = Effect {
                revision: commit.revision,
                sub,
                key: event.key.clone().into(),
                lease: lease(event),
                was_permanent: event.was_permanent,
                is_unchanged: event.old == event.new,
                size: event.new.as_ref().map(|(value, _)| value.len() as u64),
                previous_size: event.old.as_ref().map(|(value, _)| value.len() as u64),
                previous_revision: event.old_revision,
                ..Effect::default()
            };
            if source == Source::Cluster {
                recent.add(Effect { was_permanent: matches!(event.old, Some((_, 0))), ..effect });
            } else {
                writes.extend(Write::from_effect(&query.roots, &effect, &origin));
            }
        }
    }
    writes.extend(recent.finish().0);
    reveal_explicit_deletions(&mut writes, |lease| !scene.expired.contains(&lease));
    writes
}

/// The IDs on two pages of the list and behind their lines, each with whether it is a burst.
fn reachable(writes: &[Write], mut listed: Vec<Row<'_>>, limit: usize) -> BTreeMap<String, bool> {
    let rest = listed.split_off(limit.min(listed.len()));
    let second_page = rest.first().map_or_default(|next| folded_rows(writes, next.position + 1));

    let mut ids = BTreeMap::new();
    for line in listed.iter().chain(&second_page) {
        ids.insert(line.id.to_string(), line.is_burst());
        assert!(
            line.id.select(writes).iter().all(|write| line.has_revision(write.revision)),
            "{} selects too much",
            line.id
        );
        if line.changes > 1 {
            let opened = ExpandedLine::from_id(&line.id, writes);
            let (first, last) = opened.range().into_inner();
            let parts = opened.rows(writes_between(writes, first, last), u64::MAX);
            ids.extend(parts.iter().map(|part| (part.id.to_string(), false)));
        }
    }
    ids
}

/// The changes of content that an undo of the ID takes back, as revisions and keys.
fn reverted<'a>(scene: &'a Scene, id: &ChangeId, writes: &[Write]) -> BTreeSet<(u64, &'a str)> {
    let mut reverted = BTreeSet::new();
    for ((before, after), own) in id.group_by_revision_bounds(writes) {
        let keys: BTreeSet<&[u8]> = own.iter().map(|write| write.key.as_slice()).collect();
        for revision in before + 1..=after {
            let events = changes(scene.commit(revision)).filter(|event| keys.contains(event.key.as_bytes()));
            reverted.extend(events.map(|event| (revision, event.key.as_str())));
        }
    }
    reverted
}

fn changes(commit: &Commit) -> impl Iterator<Item = &Event> {
    commit.events.iter().filter(|event| event.old != event.new)
}

/// Whether one actor made them, or several did the same in one folder with pauses under two seconds.
fn may_share_an_id(commits: &[&Commit]) -> bool {
    let events = commits.iter().flat_map(|commit| changes(commit));
    let kinds: BTreeSet<_> =
        events.map(|one| (one.key.rsplit_once('/').unwrap().0, one.old.is_some(), one.new.is_some())).collect();
    let is_chain = commits.windows(2).all(|pair| pair[1].milliseconds - pair[0].milliseconds < 2000);
    commits.iter().all(|commit| commit.actor == commits[0].actor) || (kinds.len() == 1 && is_chain)
}

fn is_routine(scene: &Scene, source: Source, commit: &Commit, event: &Event) -> bool {
    // Without the request, deleting one lease's keys looks like an expiry once the lease is gone.
    let looks_expired = source != Source::HostedArchive
        && scene.expired.contains(&lease(event))
        && commit.events.iter().all(|other| lease(other) == lease(event));
    let has_expired = matches!(commit.request, Request::Expire(_)) || looks_expired;
    let is_known_range = source == Source::HostedArchive && matches!(commit.request, Request::DeletePrefix(_));
    let is_release = event.key.contains("/lock/") && commit.events.len() == 1 && !is_known_range;
    lease(event) != 0 && !event.was_permanent && (event.new.is_some() || has_expired || is_release)
}

/// The properties that these IDs violate.
fn violations(scene: &Scene, source: Source, writes: &[Write], ids: &BTreeMap<String, bool>) -> BTreeSet<&'static str> {
    let mut violations = BTreeSet::new();
    let mut reached = BTreeSet::new();
    for (text, is_burst) in ids {
        let reverted = reverted(scene, &ChangeId::parse(text).unwrap(), writes);
        let mut commits: Vec<&Commit> = reverted.iter().map(|(revision, _)| scene.commit(*revision)).collect();
        commits.dedup_by_key(|commit| commit.revision);

        // The plan restores or names exactly the keys of the spans.
        let is_whole = commits.iter().flat_map(|commit| changes(commit)).count() == reverted.len();
        violations.extend((!is_whole).then_some("nothing silent"));
        if !is_burst {
            violations.extend((!may_share_an_id(&commits)).then_some("nothing foreign"));
            reached.extend(commits.iter().map(|commit| commit.revision));
        }
    }

    for commit in &scene.commits {
        let is_change = changes(commit).any(|event| !is_routine(scene, source, commit, event));
        match (is_change, reached.contains(&commit.revision)) {
            (true, false) => violations.extend(["nothing unreachable"]),
            (false, true) => violations.extend(["routine stays hidden"]),
            _ => {}
        }
    }
    violations
}

/// Whether a write of the crowd is in the script's folder, and too close to the script to be told from it.
fn is_inseparable(scene: &Scene, source: Source, commit: &Commit) -> bool {
    if scene.accident != Accident::FolderScript || commit.actor != Actor::Crowd(0) {
        return false;
    }

    let in_folder: Vec<&Commit> =
        scene.commits.iter().filter(|one| matches!(one.actor, Actor::Crowd(0) | Actor::Culprit)).collect();
    let is_close = |a: &&Commit, b: &&Commit| match source {
        Source::Cluster => b.revision - a.revision <= 20,
        _ => b.milliseconds - a.milliseconds < 3 * OBSERVED_EVERY,
    };
    let mut runs = in_folder.chunk_by(is_close);
    runs.any(|run| {
        run.iter().any(|one| one.revision == commit.revision) && run.iter().any(|one| one.actor == Actor::Culprit)
    })
}

/// The properties of bursts that these lines violate.
fn burst_violations(scene: &Scene, source: Source, listed: &[Row<'_>]) -> BTreeSet<&'static str> {
    let commits =
        |line: &Row<'_>| line.first_write_per_revision().map(|write| scene.commit(write.revision)).collect::<Vec<_>>();
    let is_own = |commit: &Commit| commit.actor == Actor::Culprit;
    let is_crowd = |commit: &Commit| matches!(commit.actor, Actor::Crowd(_)) && !is_inseparable(scene, source, commit);

    let mut violations = BTreeSet::new();
    for line in listed {
        let has_crowd = commits(line).into_iter().any(is_crowd);
        violations.extend((has_crowd && line.is_burst()).then_some("steady traffic is no burst"));
        violations.extend((line.id.to_string().len() > 80).then_some("an ID fits on a line"));
    }

    let mut own = listed.iter().map(commits).filter(|commits| commits.iter().any(|commit| is_own(commit)));
    let first = own.next().unwrap_or_default();
    let is_one_line = own.next().is_none();
    let is_exact = first.iter().all(|commit| is_own(commit) || is_inseparable(scene, source, commit));

    // Without times, nothing shows how fast the writes followed each other.
    let property = match scene.accident {
        _ if source == Source::Cluster => None,
        Accident::FolderScript => (!is_one_line || !is_exact).then_some("a script stays reachable"),
        Accident::RecursiveDeletion | Accident::SmallEngine | Accident::DisabledEngine | Accident::TwoTransactions => {
            (!is_one_line).then_some("one command is one line")
        }
        _ => None,
    };
    violations.extend(property);
    violations
}

fn check_scenes(scene_of: fn(u64) -> Scene, default_count: u64) {
    let count = std::env::var("CETCD_TEST_SCENES").map_or(default_count, |count| count.parse().unwrap());
    let mut failures = BTreeMap::<_, Vec<u64>>::new();
    let mut histogram = BTreeMap::<_, BTreeMap<usize, u32>>::new();
    for (seed, limit) in (0..count).zip([3, 7, 50, 12, 50].into_iter().cycle()) {
        let scene = scene_of(seed);
        for source in [Source::HostedArchive, Source::WatchedArchive, Source::Cluster] {
            let writes = observed(&scene, source);
            let listed = folded_rows(&writes, u64::MAX);
            let is_of_accident = |write: &&Write| scene.commit(write.revision).actor == Actor::Culprit;
            let needed = listed.iter().filter(|line| line.writes.iter().any(is_of_accident)).count();
            *histogram.entry((scene.accident, source)).or_default().entry(needed).or_default() += 1;

            let mut violated = burst_violations(&scene, source, &listed);
            violated.extend(violations(&scene, source, &writes, &reachable(&writes, listed, limit)));
            for property in violated {
                failures.entry((property, scene.accident, source)).or_default().push(seed);
            }
        }
    }

    for ((accident, source), scenes) in histogram {
        println!("{accident:?} from {source:?}, scenes by their number of lines: {scenes:?}");
    }
    for (failure, seeds) in &failures {
        println!("{failure:?} fails in {} scenes, first with seed {}", seeds.len(), seeds[0]);
    }
    assert!(failures.is_empty());
}

#[test]
fn no_undo_is_foreign_unreachable_or_silent() {
    check_scenes(Scene::of, 120);
}

#[test]
fn a_crowd_stays_out_of_the_line_of_an_accident() {
    check_scenes(Scene::crowded, 70);
}
