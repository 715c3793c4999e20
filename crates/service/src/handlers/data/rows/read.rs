//! Reads the writes that make up changes, from the index or from the cluster.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, Mutex, PoisonError},
};

use cetcd_api::Error;
use cetcd_cluster::{browse::FoundKey, recent::Filter};
use cetcd_history::{Keys, WriteQuery, Writes, rows::Write};

use super::super::{
    changes::{Cluster, Log, WINDOW, Window, effect, replaces},
    clusters::unresponsive,
    history::unreadable,
};

/// The newest writes of a watch.
#[derive(Default)]
struct Kept {
    writes: BTreeMap<(u64, u32), Write>,
    bytes: usize,
    /// The newest revision that lost a write to the size limit.
    dropped: u64,
    /// The newest revision whose previous values are compacted.
    compacted: u64,
}

impl Window<'_> {
    async fn writes(&self, query: &WriteQuery) -> Result<Writes, Error> {
        let (floor, last) = (self.first.max(*query.revisions.start()), self.last.min(*query.revisions.end()));
        if last < floor {
            return Ok(Writes { first: last + 1, end: last + 1, ..Writes::default() });
        }
        let start = last.saturating_sub(query.limit.clamp(1, WINDOW) - 1).max(floor);
        let (kept, origin) = (Mutex::new(Kept::default()), Arc::default());
        let visit = |sub: u32, new: FoundKey, old: Option<FoundKey>| {
            let kept = &mut *kept.lock().unwrap_or_else(PoisonError::into_inner);
            let mut effect = effect(sub, new, false);
            match old {
                Some(old) => replaces(&mut effect, &old, false),
                None if effect.created != effect.revision => kept.compacted = kept.compacted.max(effect.revision),
                None => {}
            }
            if let Some(write) = Write::of(&query.roots, &effect, &origin).filter(|one| query.keys.contains(&one.key)) {
                kept.bytes += write.weight();
                kept.bytes -= kept.writes.insert((write.revision, sub), write).as_ref().map_or(0, Write::weight);
            }
            while kept.bytes > query.max_bytes
                && let Some((_, oldest)) = kept.writes.pop_first()
            {
                (kept.bytes, kept.dropped) = (kept.bytes - oldest.weight(), kept.dropped.max(oldest.revision));
            }
            ControlFlow::Continue(())
        };
        let ranges = match &query.keys {
            Keys::Prefix(prefix) if self.ranges.is_empty() => cetcd_undo::ranges::without_busy(prefix, &query.roots),
            keys => self.watched(keys),
        };
        let filter = Filter { ranges, with_previous: true, only_deletions: query.only_deletions && !self.has_marks };
        let Cluster { id, live, through, .. } = self.cluster;
        let complete = live.changes(through, &filter, &(start..=last), &visit).await;
        let complete = complete.map_err(|error| unresponsive(id, &error))?;
        let Kept { mut writes, dropped, compacted, .. } = kept.into_inner().unwrap_or_else(PoisonError::into_inner);
        let first = complete.max(compacted + 1).max(dropped).min(last + 1);
        let (writes, is_cut) = (writes.split_off(&(first, 0)).into_values().collect(), dropped == first);
        let has_more = is_cut || (first == start && start > floor);
        Ok(Writes { writes, first, end: last + 1, since: None, has_more, is_cut })
    }
}

impl Log<'_> {
    /// Reads ever earlier writes until they are enough, or reach the size limit.
    pub(in super::super) async fn writes(
        &self,
        mut query: WriteQuery,
        is_enough: &(dyn Fn(&Writes) -> bool + Sync),
    ) -> Result<Writes, Error> {
        let mut later = Writes::default();
        loop {
            let mut all = match self {
                Self::Index(history, id) => history.writes(id, query.clone()).await.map_err(unreadable)?,
                Self::Live(window) => Box::pin(window.writes(&query)).await?,
            };
            query.max_bytes = query.max_bytes.saturating_sub(all.writes.iter().map(Write::weight).sum());
            all.writes.append(&mut later.writes);
            all.end = all.end.max(later.end);
            if !all.has_more || all.is_cut || query.max_bytes == 0 || is_enough(&all) {
                return Ok(all);
            }
            (query.revisions, query.limit) = (*query.revisions.start()..=all.first - 1, query.limit.saturating_mul(3));
            later = all;
        }
    }
}
