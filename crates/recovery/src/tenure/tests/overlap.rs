//! Moves a host while its old members keep archiving. After a loss, a restore to "latest" must include every archived
//! write or be refused.
//!
//! The test uses the real rights, archive record and [`Restorable`]. Only the archive's objects are modelled.

use cetcd_archive::{
    Catalog, Object, Point, SegmentInfo,
    handover::{ListedLocation, keep_single_writer},
    record::{self, ArchiveRecord, Current, Place},
};
use cetcd_backup::{About, Contents, Manifest, SnapshotId};
use cetcd_core::{EtcdVersion, InstanceId, recorded::lineage::derived};
use cetcd_rules::backups::restorable::{Cluster, Restorable, RestorePoint, Sources, State};

use super::*;

const VERSION: EtcdVersion = EtcdVersion::new(3, 6, 5);
const CLUSTER_ID: u64 = 7;
const FIRST_TIMELINE: &str = "1-a";

/// A Raft entry. Its number is unique among all hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Entry {
    Write(i64),
    /// An election or a lease, which changes no revision.
    Other(i64),
}

/// A segment, or the two objects of a base.
struct Piece {
    location: String,
    timeline: String,
    objects: Vec<Object>,
    manifest: Option<Manifest>,
    /// The entries by Raft index. A base has all entries up to its own index.
    entries: BTreeMap<u64, Entry>,
}

/// One host's cluster, and the place that its archiver writes to.
#[derive(Clone)]
struct Member {
    log: Vec<Entry>,
    location: String,
    timeline: String,
}

#[derive(Default)]
struct Archive {
    pieces: Vec<Piece>,
    /// The storage's clock, in seconds.
    now: i64,
}

fn folder(timeline: &str) -> String {
    format!("archive/etcd-00000001/{timeline}/")
}

impl Archive {
    fn tick(&mut self) -> Timestamp {
        self.now += 1;
        Timestamp::from_second(self.now).unwrap()
    }

    fn end_of(&mut self, member: &Member) -> Point {
        let writes = member.log.iter().filter(|entry| matches!(entry, Entry::Write(_))).count();
        Point { time: self.tick(), index: member.log.len() as u64, revision: 1 + i64::try_from(writes).unwrap() }
    }

    fn put(&mut self, member: &Member, names: Vec<String>, manifest: Option<Manifest>, first: u64) {
        let modified_at = self.tick();
        self.pieces.push(Piece {
            location: member.location.clone(),
            timeline: member.timeline.clone(),
            objects: names.into_iter().map(|name| Object { name, modified_at, ..Object::default() }).collect(),
            manifest,
            entries: (1..).zip(member.log.iter().copied()).filter(|(index, _)| *index >= first).collect(),
        });
    }

    /// Commits up to four entries, and archives them as one segment.
    fn commit(&mut self, world: &World, member: &mut Member) {
        let first = member.log.len() as u64 + 1;
        let has_writes = world.below(3) > 0;
        for _ in 0..=world.below(4) {
            let number = self.tick().as_second();
            member.log.push(if has_writes { Entry::Write(number) } else { Entry::Other(number) });
        }

        let end = self.end_of(member);
        let name = SegmentInfo::object_name(&folder(&member.timeline), first, end.time, end, &VERSION, "s");
        self.put(member, vec![name], None, first);
    }

    fn take_base(&mut self, member: &Member) {
        let Point { time, index, revision } = self.end_of(member);
        let about = About {
            id: SnapshotId::parse("base").unwrap(),
            name: "base".to_owned(),
            instance: InstanceId::parse("etcd-00000001").unwrap(),
            account: String::new(),
            region: String::new(),
            cluster_id: CLUSTER_ID,
            etcd_version: VERSION,
            labels: BTreeMap::new(),
        };
        let manifest = Manifest {
            format: 1,
            about: about.with_branch(Some(&derived::branch_from_derived_id(1, "7-0-0-0"))),
            contents: Contents { revision, consistent_index: index, ..Contents::default() },
            compressed_bytes: 0,
            stored_bytes: 0,
            started_at: time,
            finished_at: time,
        };
        let names = ["manifests", "data"].map(|part| format!("{}bases/{part}/base", folder(&member.timeline)));
        self.put(member, names.into(), Some(manifest), 1);
    }

    /// Lists the archive as a service with this record and these rights does.
    fn list(&self, record: &ArchiveRecord, rights: &Rights) -> Catalog {
        let mut objects = Vec::new();
        let mut listed = Vec::new();
        for (storage, place) in record.locations.iter().enumerate() {
            let pieces = self.pieces.iter().filter(|piece| piece.location == place.name);
            objects.extend(pieces.flat_map(|piece| &piece.objects).map(|one| Object { storage, ..one.clone() }));
            let until = record.left_at.get(&place.name).copied().filter(|_| !rights.owns(&place.name));
            listed.push(ListedLocation { name: &place.name, until });
        }

        let handovers = keep_single_writer(&mut objects, &listed, &record.handovers);
        let mut catalog = Catalog::from_objects(objects, &BTreeSet::new(), &BTreeMap::new());
        for timeline in &mut catalog.timelines {
            let manifest =
                self.pieces.iter().filter(|one| one.timeline == timeline.id).find_map(|one| one.manifest.clone());
            let bases = manifest.into_iter().zip(timeline.unread_bases()).collect();
            timeline.add_bases(bases);
        }
        let locations = record.locations.iter().map(|place| place.name.clone()).collect();
        Catalog { locations, handovers, ..catalog }
    }

    /// Returns the entries up to `index`, or `None` if two segments disagree.
    fn replay(&self, catalog: &Catalog, timeline: &str, index: u64) -> Option<BTreeSet<Entry>> {
        let mut log = BTreeMap::new();
        let listed =
            self.pieces.iter().filter(|piece| piece.timeline == timeline && catalog.has_object(&piece.objects[0].name));
        for (index, entry) in listed.flat_map(|piece| piece.entries.range(..=index)) {
            if log.insert(*index, *entry).is_some_and(|other| other != *entry) {
                return None;
            }
        }
        Some(log.into_values().collect())
    }
}

struct Run {
    archive: Archive,
    record: ArchiveRecord,
    tenure: Arc<Tenure>,
    new: Member,
    /// Whether the record remembers what listings have revealed about the old host.
    tracks_handovers: bool,
}

impl Run {
    fn list(&mut self) -> Catalog {
        let catalog = self.archive.list(&self.record, &self.tenure.rights());
        self.record.record_listing(&catalog, Point::default(), self.archive.tick());
        self.record.handovers.retain(|_, _| self.tracks_handovers);
        catalog
    }

    /// Continues in the service's present home, as the controller does.
    fn start_timeline(&mut self, timeline: &str) {
        let rights = self.tenure.rights();
        let catalog = self.archive.list(&self.record, &rights);
        let names = self.record.locations.iter().map(|place| place.name.clone());
        let foreign: Vec<String> = names.filter(|name| !rights.owns(name)).collect();
        self.record.record_foreign_locations(&catalog, &foreign);

        self.new.location = self.tenure.home_location();
        timeline.clone_into(&mut self.new.timeline);
        let current = Current {
            timeline: timeline.to_owned(),
            since: self.archive.tick(),
            cluster_id: CLUSTER_ID,
            recovered_at: None,
            start: None,
            branch: Some(derived::branch_from_derived_id(1, "7-0-0-0")),
        };
        let place = Place { name: self.new.location.clone(), bucket: None };
        self.record.start_timeline(record::TimelineStart {
            bumped_from: None,
            current,
            place,
            incarnation: 0,
            forked: None,
            catalog: &catalog,
        });
        self.archive.take_base(&self.new);
    }

    async fn claim(&mut self) {
        let listed = self.archive.list(&self.record, &self.tenure.rights()).handovers;
        self.record.record_handovers(&listed);
        self.tenure.leave_prefix().await.unwrap();
        self.start_timeline("3-c");
    }

    /// Requests the latest data as if the cluster were lost now, without recording anything. `copied` is the log at the
    /// time of the move, and `old` is the old host's log.
    fn check_latest(&mut self, copied: &[Entry], old: &[Entry]) -> Result<(), String> {
        let recorded = self.record.clone();
        let catalog = self.list();
        let archive = std::mem::replace(&mut self.record, recorded).summary();
        let cluster = Cluster::new(State::Lost);
        let found =
            Restorable::from_sources(&Sources { snapshots: &[], unlisted: &[], archive: &archive, cluster: &cluster });
        let mut restorable = Vec::new();
        for choice in found.latest().into_iter().chain(found.alternatives()) {
            let RestorePoint::Archive { timeline, point } = choice else { continue };
            let entries = self.archive.replay(&catalog, timeline, point.index);
            restorable.push(entries.ok_or_else(|| format!("timeline {timeline} mixes two writers"))?);
        }
        if found.needs_acceptance() {
            let writes = |log: &[Entry]| log.iter().filter(|entry| matches!(entry, Entry::Write(_))).count();
            let is_fork = writes(old) > writes(copied) && writes(&self.new.log) > writes(copied);
            let is_ignored = old.len() > copied.len() && self.tenure.rights().prefix.is_some();
            return if is_fork || is_ignored { Ok(()) } else { Err(format!("refused in vain: {:?}", found.omissions)) };
        }

        let restored = restorable.first().ok_or("nothing is offered")?;
        let mut archived = self.archive.pieces.iter().flat_map(|piece| piece.entries.values());
        if archived.any(|entry| matches!(entry, Entry::Write(_)) && !restored.contains(entry)) {
            return Err("\"latest\" lacks an archived write".to_owned());
        }
        Ok(())
    }
}

async fn simulate(seed: u64, tracks_handovers: bool) -> Result<(), String> {
    let mut host = Host::new(seed).await;
    let world = host.world.clone();
    let new = Member { log: vec![Entry::Other(0)], location: String::new(), timeline: String::new() };
    let tenure = host.serve().await;
    let mut run = Run { archive: Archive::default(), record: ArchiveRecord::default(), tenure, new, tracks_handovers };
    run.start_timeline(FIRST_TIMELINE);
    for _ in 0..world.below(3) {
        run.archive.commit(&world, &mut run.new);
    }
    run.list();

    let copied = run.new.log.clone();
    let mut old = run.new.clone();
    let mut moved = host.image();
    moved.start.is_copy = true;
    run.tenure = moved.serve().await;

    // The new archiver continues the original's timeline until its own has a base.
    let continues = world.below(2) == 0;
    if continues {
        run.new.location = run.tenure.home_location();
        run.archive.commit(&world, &mut run.new);
    }
    run.start_timeline("2-b");

    for _ in 0..8 {
        let is_claimed = run.tenure.rights().prefix.is_none();
        match world.below(6) {
            // After a claim, a listing cannot tell the segments of two writers of one timeline apart.
            0 | 1 if !(is_claimed && continues) => run.archive.commit(&world, &mut old),
            2 => run.archive.commit(&world, &mut run.new),
            3 => drop(run.list()),
            4 if !is_claimed => run.claim().await,
            _ => {}
        }
        run.check_latest(&copied, &old.log)?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn latest_after_an_overlapping_move_is_whole_or_refused() {
    for seed in seeds(200) {
        assert_eq!(simulate(seed, true).await, Ok(()), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn simulation_finds_ignored_writes_of_the_old_host() {
    let mut findings = BTreeSet::new();
    for seed in 0..10 {
        findings.extend(simulate(seed, false).await.err());
    }
    assert!(findings.contains("\"latest\" lacks an archived write"), "{findings:?}");
}
