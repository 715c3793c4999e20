//! Records who wrote a revision through cetcd, and finds that person again. See `docs/design/history.md#callers-in-history`.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use cetcd_api::{Action, actions::DescribeEtcdAuditLog};
use cetcd_core::{Instance, InstanceId};
use cetcd_history::{Cause, Change, rows::Write};
use cetcd_store::callers::{self, Footprint, MAX_RANGES, Written};
use jiff::SignedDuration;
use sha2::{Digest, Sha256};

use super::changes::CURRENT_TIMELINE;
use crate::{Context, Service, audit};

/// The timeout for the store. It is short because the records only add names to changes.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
/// The tolerance when times are compared. The archiver may use another machine's clock, and may read a member that
/// lags.
const MAX_TIME_SKEW: SignedDuration = SignedDuration::from_secs(5);

fn key_hash(key: &[u8]) -> u32 {
    let digest = Sha256::digest(key);
    u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]])
}

/// The footprint of a put, or of a deletion if `value` is `None`.
pub(crate) fn key_footprint(key: &[u8], value: Option<&[u8]>) -> Footprint {
    Footprint::Key { hash: key_hash(key), size: value.map(|value| value.len() as u64) }
}

/// The footprint of changes to these keys or prefixes.
pub(crate) fn prefix_footprint(keys: &[&[u8]], has_puts: bool) -> Footprint {
    let first = keys.first().copied().unwrap_or_default();
    let shared = keys.iter().map(|key| key.iter().zip(first).take_while(|(a, b)| a == b).count());
    let length = shared.min().unwrap_or(0);
    Footprint::Prefix { length, hash: key_hash(&first[..length]), has_puts }
}

/// Whether the recorded request can have made the change. The revision alone is not enough: until a rollback is
/// noticed, a branch reuses revisions.
fn could_have_made_change(written: &Written, Change { timeline, effect, origin }: &Change) -> bool {
    let (began, ended) = written.period;
    let is_in_period =
        began.duration_since(origin.time) <= MAX_TIME_SKEW && origin.not_before.duration_since(ended) <= MAX_TIME_SKEW;
    if timeline != CURRENT_TIMELINE && !is_in_period {
        return false;
    }

    match written.footprint {
        Footprint::Key { hash, size } => size == effect.size && hash == key_hash(&effect.key),
        Footprint::Prefix { length, hash, has_puts } => {
            (has_puts || effect.size.is_none()) && effect.key.get(..length).map(key_hash) == Some(hash)
        }
        // Revoking a lease without keys returns the revision of somebody else's write.
        Footprint::Lease(lease) => origin.cause == Cause::Lease && effect.lease == lease,
    }
}

/// The recorded callers of one instance.
#[derive(Default)]
pub(crate) struct Callers {
    records: Vec<Written>,
    /// Maps the first revision of each range to its last revision and the index of its record.
    ranges: BTreeMap<u64, Vec<(u64, usize)>>,
    /// The largest distance between the ends of a range.
    longest: u64,
    /// The branch of the running cluster.
    present: String,
    /// The branches of timelines. A new timeline may not be listed yet.
    branches: HashMap<String, String>,
}

impl Callers {
    pub fn new(records: Vec<Written>, present: String, branches: HashMap<String, String>) -> Self {
        let mut callers = Self { present, branches, ..Self::default() };
        for (number, written) in records.iter().enumerate() {
            for &(first, last) in &written.ranges {
                callers.ranges.entry(first).or_default().push((last, number));
                callers.longest = callers.longest.max(last.saturating_sub(first));
            }
        }
        Self { records, ..callers }
    }

    /// A text that differs if any write could get another caller.
    pub fn fingerprint(&self) -> String {
        let branches: BTreeMap<&String, &String> = self.branches.iter().collect();
        format!("{:?} {} {branches:?}", self.records, self.present)
    }

    fn records_for_revision(&self, revision: u64) -> impl Iterator<Item = &Written> {
        let near = self.ranges.range(revision.saturating_sub(self.longest)..=revision);
        let covering = near.flat_map(|(_, ranges)| ranges).filter(move |(last, _)| *last >= revision);
        covering.map(|(_, number)| &self.records[*number])
    }

    /// The person that made a change. `None` unless the records name exactly one.
    pub fn caller_of(&self, change: &Change) -> Option<&str> {
        let branch = self.branches.get(&change.timeline).unwrap_or(&self.present);
        let mut fitting = self
            .records_for_revision(change.effect.revision)
            .filter(|written| written.branch == *branch && could_have_made_change(written, change));

        let caller = fitting.next()?.caller.as_str();
        fitting.all(|other| other.caller == caller).then_some(caller)
    }

    /// Sets the callers of writes from one timeline.
    pub fn annotate(&self, writes: &mut [Write], timeline: &str) {
        for write in writes.iter_mut().filter(|write| self.records_for_revision(write.revision).next().is_some()) {
            write.caller = self.caller_of(&write.to_change(timeline)).map(Arc::from);
        }
    }
}

/// Whether the viewer may see callers' names. That needs permission to read the audit log, which has the same names.
pub(super) fn may_see_callers(context: &Context, id: &InstanceId) -> bool {
    context.may_call(DescribeEtcdAuditLog::INFO, &context.instance_resource(id.as_str()))
}

/// A request that is about to write keys.
pub(super) struct CallerRecorder<'a> {
    service: &'a Service,
    context: &'a Context,
    id: &'a InstanceId,
    caller: String,
    branch: String,
}

impl CallerRecorder<'_> {
    /// The keys are already written, so a failure is only logged.
    pub async fn record(self, mut revisions: Vec<u64>, footprint: Footprint) {
        let Self { service, context, id, caller, branch } = self;
        let period = (context.now, service.clock.now());
        let mut written = Written { caller, branch, ranges: Vec::new(), footprint, period };

        revisions.sort_unstable();
        let runs = revisions.chunk_by(|earlier, later| earlier + 1 == *later);
        let ranges: Vec<(u64, u64)> = runs.map(|run| (run[0], run[run.len() - 1])).collect();

        let add = async {
            let _alone = service.queues.lock_instance(&callers::prefix(id)).await;
            for part in ranges.chunks(MAX_RANGES) {
                written.ranges = part.to_vec();
                if !matches!(callers::add(service.store.as_ref(), id, &written).await, Ok(true)) {
                    return false;
                }
            }
            true
        };
        if service.with_timeout(STORE_TIMEOUT, add).await != Some(true) {
            tracing::warn!(instance = %id, "cannot record who wrote a revision; only the audit log has the name");
        }
    }
}

impl Service {
    pub(super) fn current_branch(&self, instance: &Instance) -> String {
        let status = self.view.status(&instance.id).unwrap_or_default();
        status.branch().unwrap_or_default().id
    }

    /// Call this before the write, because a restore may begin another branch before the record is stored.
    pub(super) fn caller_recorder<'a>(&'a self, context: &'a Context, instance: &'a Instance) -> CallerRecorder<'a> {
        let caller = audit::caller_display_name(context, self.accounts.as_ref());
        CallerRecorder { service: self, context, id: &instance.id, caller, branch: self.current_branch(instance) }
    }

    /// Reads the instance's recorded callers. The result is empty if the store does not respond.
    pub(super) async fn recorded_callers(&self, instance: &Instance) -> Callers {
        let read = async {
            let records = callers::read(self.store.as_ref(), &instance.id).await.ok()?;
            if records.is_empty() {
                return None;
            }

            let archive = self.archive_state(&instance.id).await.ok()?.summary();
            let branches = archive.timelines.into_iter().filter_map(|one| Some((one.id, one.branch?.id)));
            Some(Callers::new(records, self.current_branch(instance), branches.collect()))
        };
        self.with_timeout(STORE_TIMEOUT, Box::pin(read)).await.flatten().unwrap_or_default()
    }

    /// Reads the instance's recorded callers. The result is empty if the viewer may not see their names.
    pub(super) async fn visible_callers(&self, context: &Context, instance: &Instance) -> Callers {
        if may_see_callers(context, &instance.id) { self.recorded_callers(instance).await } else { Callers::default() }
    }
}
