//! Compacts the oldest history before space runs out. [`cetcd_core::trim`] makes the decisions.

use cetcd_cluster::{Target, browse::KeyRange, external::gauge};
use cetcd_core::{
    Event,
    event::EventKind,
    reason::Fact,
    trim::{Outcome, Search, Trimmed, Usage, stored_bytes},
};
use cetcd_store::holds;
use futures::future::join_all;

use super::{Subject, required, settled, with_event, write_status};
use crate::{Result, World};

/// How much of the live data is read to estimate its size.
const SAMPLE_BYTES: u64 = 16 << 20;
const SAMPLE_PAGES: usize = 16;
/// The first page is small, because its values may be large.
const PAGE_KEYS: [u32; 2] = [8, 2000];

/// A finished attempt.
pub(crate) struct Done {
    outcome: Outcome,
    /// The revision that the history was compacted to, if it was.
    revision: Option<i64>,
}

pub(super) async fn run(world: &World, subject: &Subject<'_>) -> Result<Done> {
    let (instance, targets) = (&subject.instance.value, subject.targets());
    let mut usage = required(Usage::of(instance, &subject.status.value, subject.observed), "a serving member")?;
    let first = required(targets.first(), "a serving member")?;
    let live = live_bytes(world, &targets).await?;
    if !usage.is_worthwhile(live) {
        return Ok(Done { outcome: Outcome::Live { bytes: usage.used }, revision: None });
    }
    let mut search = Search::new(usage, oldest(world, first).await?, world.admin.status(first).await?.revision, live);
    let mut revision = None;
    while let Some(next) =
        search.step(usage.used, &holds::held(world.store.as_ref(), &instance.id, world.clock.now()).await?)
    {
        // etcd counts freed pages only after a later commit, which an idle cluster does not make. Each compaction commits.
        for to in [next - 1, next] {
            world.admin.compact(&targets, to).await?;
        }
        revision = Some(next);
        let statuses = join_all(targets.iter().map(|target| world.admin.status(target))).await;
        let used = statuses.into_iter().filter_map(|status| status.ok()?.database_bytes_in_use).min();
        usage.used = required(used, "the size in use")?;
    }
    Ok(Done { outcome: search.outcome(usage), revision })
}

/// The oldest revision that can be read. If the member does not report it, the search finds it at the cost of more steps.
#[allow(clippy::cast_possible_truncation, reason = "a revision is a whole number")]
async fn oldest(world: &World, member: &Target) -> Result<i64> {
    let metrics = world.admin.metrics(member).await?;
    Ok(gauge(&metrics, "etcd_debugging_mvcc_compact_revision").map_or(1, |revision| (revision as i64).max(1)))
}

/// Estimates the space that the current keys take, from their number and the size of the first ones.
async fn live_bytes(world: &World, targets: &[Target]) -> Result<u64> {
    let (mut bytes, mut keys, mut unread) = (0, 0, 0);
    let (mut after, mut limit) = (None, PAGE_KEYS[0]);
    for _ in 0..SAMPLE_PAGES {
        let range = KeyRange { values: true, ..KeyRange::page(Vec::new(), after.as_deref(), limit) };
        let mut page = world.admin.keys(targets, &range).await?;
        bytes += page.keys.iter().map(|one| stored_bytes((one.key.len() + one.value.len()) as u64)).sum::<u64>();
        keys += page.keys.len() as u64;
        unread = page.count.saturating_sub(page.keys.len() as u64);
        after = page.keys.pop().map(|last| last.key);
        if !page.more || bytes >= SAMPLE_BYTES {
            break;
        }
        limit =
            u32::try_from(SAMPLE_BYTES / 4 * keys / bytes.max(1)).unwrap_or(u32::MAX).clamp(PAGE_KEYS[0], PAGE_KEYS[1]);
    }
    Ok(bytes + unread * (bytes / keys.max(1)))
}

/// Records an attempt. `done` is absent if it failed.
pub(super) async fn note(world: &World, subject: &Subject<'_>, done: Option<&Done>) -> Result<()> {
    let (mut status, at) = (subject.status.value.clone(), world.clock.now());
    let file = Usage::of(&subject.instance.value, &status, subject.observed).map_or(0, |usage| usage.file);
    status.trimmed = Some(Trimmed { at, file, outcome: done.map_or(Outcome::Postponed, |done| done.outcome) });
    let Some(revision) = done.and_then(|done| done.revision) else {
        return write_status(world, subject, &status).await;
    };
    let event = Event::new(EventKind::Compacted, at).reason(Fact::HistoryTrimmed { revision });
    settled(world.store.txn(with_event(subject, status, event)).await?.succeeded, "the status")
}
