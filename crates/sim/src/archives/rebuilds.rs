//! Restores and snapshots that rebuild the oldest moment of an archive, while retention and a size limit compete for it.
//!
//! - Invariant 30: the moment stays restorable, with the same data, for as long as it is being rebuilt.
//! - A request that has its snapshot, or that cannot continue, does not hold up upkeep.
//! - The archive of a deleted instance expires, or is discarded, and is then forgotten.

use cetcd_core::{
    Instance, InstanceId, Status,
    desired::{
        instance::{Moment, Restore},
        operation::Pause,
    },
    recorded::{
        backup::{Origin, Snapshot},
        status::{Halt, Lack},
    },
    report::reason::Reason,
};

use super::{
    Bug, EventCounts, ROUND_DURATION, ROUNDS_PER_DAY, count_event,
    host::Host,
    keeper::Keeper,
    world::{World, WriteId},
};

/// The number of requests before the instance is deleted.
const REQUEST_COUNT: u32 = 5;
/// The chance of a crash before each change, per mille.
const CRASH_PER_MILLE: u64 = 15;
/// The name of the snapshot that every request builds.
const SNAPSHOT_NAME: &str = "moment";

/// Runs the scenario of `seed`. The error names the seed and the first violation.
pub fn run(seed: u64, bug: Bug, counts: &mut EventCounts) -> Result<(), String> {
    let mut world = World::new(seed);
    let id = InstanceId::parse("etcd-archived").ok_or("the instance ID is malformed")?;
    let mut host = Host::new(&mut world, id, 1);
    host.instance.spec.meta.archive_max_mib = world.rng.chance(400).then(|| world.rng.between(4, 12));

    let mut scenario = Scenario { world, host, bug, counts };
    scenario.play().map_err(|violation| format!("rebuilds seed {seed}: {violation}"))
}

#[derive(Debug, Clone, Copy)]
enum Request {
    Snapshot,
    RestoreInPlace,
    RestoreElsewhere,
}

struct Scenario<'a> {
    world: World,
    host: Host,
    bug: Bug,
    counts: &'a mut EventCounts,
}

impl Scenario<'_> {
    fn play(&mut self) -> Result<(), String> {
        for _ in 0..REQUEST_COUNT {
            self.pass_round(0)?;
            for _ in 0..self.world.rng.between(2, 12) {
                self.pass_round(CRASH_PER_MILLE)?;
            }

            let requests = [Request::Snapshot, Request::RestoreInPlace, Request::RestoreElsewhere];
            let request = self.world.rng.pick(&requests).unwrap_or(Request::Snapshot);
            let moment = self.request_oldest_moment(request)?;
            self.rebuild(&moment).map_err(|violation| format!("{request:?}: {violation}"))?;

            let reason = self.make_request_inactive(request, &moment);
            count_event(self.counts, reason);
            if !self.has_upkeep_in_round()? {
                return Err(format!("{request:?} still holds up upkeep: {reason}"));
            }
            self.withdraw_requests();
        }
        self.delete_instance()
    }

    fn pass_round(&mut self, crashes: u64) -> Result<(), String> {
        self.world.now += ROUND_DURATION;
        self.host.serve(&mut self.world, true, false);
        self.host.supervise();

        let Self { world, host, bug, counts } = self;
        Keeper { host, world, counts, bug: *bug, crashes, foreign: Vec::new() }.run()
    }

    fn has_upkeep_in_round(&mut self) -> Result<bool, String> {
        let before = self.counts.get("upkeep").copied();
        self.pass_round(0)?;
        Ok(self.counts.get("upkeep").copied() != before)
    }

    /// Requests the oldest moment in the storage, which is the next to expire.
    fn request_oldest_moment(&mut self, request: Request) -> Result<Moment, String> {
        let catalog = self.world.list(&self.host.record).unwrap_or_default();
        let oldest = catalog.timelines.iter().find_map(|timeline| Some((timeline, timeline.bases.first()?)));
        let (timeline, base) = oldest.ok_or("the archive has no base")?;
        let moment = Moment { timeline: timeline.id.clone(), time: base.time, index: base.index, revision: None };

        match request {
            Request::Snapshot => self.host.moments.push(self.pending_moment_snapshot(&moment)),
            Request::RestoreInPlace => self.host.instance.spec.requests.restore = Some(self.restore_request(&moment)),
            Request::RestoreElsewhere => {
                let id = InstanceId::parse("etcd-restored").ok_or("the instance ID is malformed")?;
                let mut instance = Instance { id, ..self.host.instance.clone() };
                instance.spec.requests.deleting = false;
                instance.spec.requests.restore = Some(self.restore_request(&moment));
                self.host.neighbour = Some((instance, Status::default()));
            }
        }
        Ok(moment)
    }

    fn pending_moment_snapshot(&self, moment: &Moment) -> Snapshot {
        Snapshot { moment: Some(Box::new(moment.clone())), ..self.snapshot() }
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::new_pending(
            &self.host.instance,
            SNAPSHOT_NAME.to_owned(),
            Origin::Manual,
            self.world.now,
            SNAPSHOT_NAME.to_owned(),
        )
    }

    fn restore_request(&self, moment: &Moment) -> Restore {
        Restore {
            id: "restore".to_owned(),
            source: self.host.instance.id.clone(),
            snapshot: SNAPSHOT_NAME.to_owned(),
            object: None,
            restores_users: false,
            skip_backup: false,
            moment: Some(Box::new(moment.clone())),
            recovery: None,
        }
    }

    /// Lets the rebuild take up to twice the retention period, and checks its moment after each round.
    fn rebuild(&mut self, moment: &Moment) -> Result<(), String> {
        let expected = self.replay(moment).ok_or("the requested moment does not restore")?;
        for _ in 0..self.world.rng.between(1, u64::from(2 * ROUNDS_PER_DAY)) {
            self.pass_round(CRASH_PER_MILLE)?;
            if self.replay(moment) != Some(expected) {
                return Err(format!("index {} is removed while it is being rebuilt", moment.index));
            }
        }
        Ok(())
    }

    fn replay(&self, moment: &Moment) -> Option<WriteId> {
        let catalog = self.world.list(&self.host.record)?;
        self.world.replay(catalog.timeline(&moment.timeline)?, moment.index).ok()?
    }

    /// Leaves the request open, in a state in which it no longer reads the archive. Returns the name of that state.
    fn make_request_inactive(&mut self, request: Request, moment: &Moment) -> &'static str {
        let (built, restore) = (self.snapshot(), self.restore_request(moment));
        let pause = Pause { since: self.world.now, note: String::new() };
        let Host { instance, status, moments, neighbour, .. } = &mut self.host;
        let (restoring, its_status) = match neighbour {
            Some((instance, status)) => (instance, status),
            None => (instance, status),
        };

        match (request, self.world.rng.below(3)) {
            (Request::Snapshot, 0) => {
                restoring.spec.requests.restore = Some(Restore { moment: None, ..restore });
                "snapshot suspended by a restore"
            }
            (Request::Snapshot, _) => {
                for snapshot in moments.iter_mut() {
                    snapshot.deleting = true;
                }
                "snapshot deleted"
            }
            (_, 0) => {
                restoring.spec.meta.pause = Some(pause);
                "restore paused"
            }
            (_, 1) => {
                its_status.halt = Some(Halt { generation: 1, lacks: Lack::Binaries, reason: Reason::default() });
                "restore halted"
            }
            _ => {
                moments.push(built);
                "restore has its snapshot"
            }
        }
    }

    fn withdraw_requests(&mut self) {
        let Host { instance, status, moments, neighbour, .. } = &mut self.host;
        instance.spec.requests.restore = None;
        instance.spec.meta.pause = None;
        status.halt = None;
        moments.clear();
        *neighbour = None;
    }

    /// Deletes the instance. Its archive outlives it, and another instance restores from the archive before the archive
    /// expires or is discarded.
    fn delete_instance(&mut self) -> Result<(), String> {
        self.host.instance.spec.requests.deleting = true;
        self.host.is_deleted = true;
        self.host.cluster = None;
        self.pass_round(0)?;
        if !self.has_upkeep_in_round()? {
            count_event(self.counts, "deleted instance's archive rests");
        }

        let moment = self.request_oldest_moment(Request::RestoreElsewhere)?;
        self.rebuild(&moment).map_err(|violation| format!("after the deletion: {violation}"))?;
        self.withdraw_requests();

        let is_discarded = self.world.rng.chance(500);
        self.host.record.is_discarded = is_discarded;
        count_event(self.counts, if is_discarded { "archive discarded" } else { "archive left to expire" });
        for _ in 0..if is_discarded { 1 } else { 3 * ROUNDS_PER_DAY } {
            self.pass_round(0)?;
        }

        match self.world.objects.keys().next() {
            Some(name) => Err(format!("{name} outlives the archive")),
            None if self.host.record.locations.is_empty() => Ok(()),
            None => Err("the empty archive is not forgotten".to_owned()),
        }
    }
}
