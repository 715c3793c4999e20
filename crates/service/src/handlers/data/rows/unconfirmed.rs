//! Finds the transactions of an import whose outcome was never reported. See `docs/design/history.md#imports`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use cetcd_api::{Error, refusal};
use cetcd_cluster::import::Digest;
use cetcd_history::{Cursor, Effect, KeySelector, Query, rows::ChangeId};
use cetcd_store::key_imports::KeyImport;

use super::{
    super::{
        changes::{ChangeSource, LiveCluster, MAX_WATCH_DEPTH, REVISIONS_PER_WATCH, RevisionWindow},
        index::ReadProgress,
    },
    named::{ChangeLookup, HistoryRange},
};

/// A transaction is searched for among this many revisions after its announcement. etcd makes or drops it within
/// seconds.
const MAX_SEARCHED_REVISIONS: u64 = MAX_WATCH_DEPTH;
const INDEX_PAGE_CHANGES: usize = 5000;

/// The writes of one revision.
struct RevisionWrites {
    /// As in [`Digest::writes`].
    digest: u64,
    lowest_key: Vec<u8>,
    /// Whether that key was put.
    is_put: bool,
}

impl ChangeLookup<'_> {
    /// Returns the revisions of those unconfirmed transactions that etcd has made.
    pub(super) async fn find_unconfirmed(
        &self,
        id: &ChangeId,
        import: &KeyImport,
    ) -> Result<Result<BTreeSet<u64>, ReadProgress>, Error> {
        let mut found = BTreeSet::new();
        let mut missing: Vec<(RangeInclusive<u64>, Digest)> = Vec::new();
        for transaction in &import.unconfirmed {
            let revisions = transaction.after + 1..=id.last.min(transaction.after + MAX_SEARCHED_REVISIONS);
            missing.extend(Digest::parse(&transaction.digest).map(|digest| (revisions, digest)));
        }

        let mut next = id.first;
        loop {
            missing.retain(|(revisions, _)| revisions.contains(&next.max(*revisions.start())));
            let Some(earliest) = missing.iter().map(|(revisions, _)| *revisions.start()).min() else { break };
            let cluster = self.cluster.ok_or_else(|| needs_cluster_error(id))?;
            next = next.max(earliest);
            if next > cluster.current {
                break;
            }

            let stretch = match Box::pin(self.find_history_range(id, next)).await? {
                Ok(stretch) => stretch,
                Err(progress) => return Ok(Err(progress)),
            };
            let last = (next + REVISIONS_PER_WATCH - 1).min(cluster.current).min(*stretch.revisions.end());
            for (revision, writes) in Box::pin(self.read_revisions(id, &stretch, next..=last)).await? {
                let fits = |(revisions, digest): &(RangeInclusive<u64>, Digest)| {
                    digest.writes == writes.digest && revisions.contains(&revision)
                };
                // A later import of the same file has the same transactions.
                if let Some(place) = missing.iter().position(fits)
                    && self.imports.find(&import.branch, revision).is_none()
                    && may_have_value(cluster, revision, &writes, missing[place].1).await?
                {
                    missing.swap_remove(place);
                    found.insert(revision);
                }
            }
            next = last + 1;
        }
        Ok(Ok(found))
    }

    /// Narrows an open ID to the revisions that the import has written so far.
    pub(super) fn close_import_id(
        &self,
        id: &ChangeId,
        import: &KeyImport,
        unrecorded: &BTreeSet<u64>,
    ) -> Result<ChangeId, Error> {
        let recorded = import.ranges.iter().flat_map(|(first, last)| [*first, *last]);
        let own: BTreeSet<u64> = recorded.chain(unrecorded.iter().copied()).collect();
        let current = self.cluster.map_or(u64::MAX, |cluster| cluster.current);
        let first = own.first().map_or(u64::MAX, |first| id.first.max(*first));
        let last = own.last().map_or(0, |last| current.min(*last));

        if first > last {
            return Err(refusal!(
                ResourceNotFound,
                "The import {id} has written no key, so there is nothing to undo.",
                "导入 {id} 没有写入任何键，无需撤销。"
            ));
        }
        Ok(ChangeId { first, last, ..id.clone() })
    }

    /// Reads every change, because the writes of the list of changes leave out the routine ones.
    async fn read_revisions(
        &self,
        id: &ChangeId,
        stretch: &HistoryRange<'_>,
        revisions: RangeInclusive<u64>,
    ) -> Result<BTreeMap<u64, RevisionWrites>, Error> {
        let (first, last) = revisions.into_inner();
        let (log, limit) = match stretch.log {
            ChangeSource::Live(window) => (ChangeSource::Live(RevisionWindow { first, last, ..window }), usize::MAX),
            index @ ChangeSource::Index(..) => (index, INDEX_PAGE_CHANGES),
        };
        let mut query = Query::newest(KeySelector::Prefix(Vec::new()), limit);
        query.after = Some(Cursor { timeline: stretch.timeline.clone(), revision: last + 1, sub: 0 });

        let mut all = BTreeMap::<u64, RevisionWrites>::new();
        while query.after.is_some() {
            let page = log.page(&query).await?;
            if page.first > first {
                return Err(self.history_gap_error(id, first));
            }
            for change in page.changes {
                let Effect { revision, key, size, .. } = change.effect;
                if revision < first || change.timeline != stretch.timeline {
                    return Ok(all);
                }

                let is_put = size.is_some();
                let writes = all.entry(revision).or_insert_with(|| RevisionWrites {
                    digest: 0,
                    lowest_key: key.clone(),
                    is_put,
                });
                writes.digest = writes.digest.wrapping_add(Digest::of_write(&key, size));
                if key < writes.lowest_key {
                    writes.lowest_key = key;
                    writes.is_put = is_put;
                }
            }
            query.after = page.next.filter(|next| (next.revision, next.sub) > (first, 0));
        }
        Ok(all)
    }
}

/// Returns false if the revision gave its lowest key another value than the transaction would have.
async fn may_have_value(
    cluster: LiveCluster<'_>,
    revision: u64,
    writes: &RevisionWrites,
    digest: Digest,
) -> Result<bool, Error> {
    if !writes.is_put {
        return Ok(true);
    }
    // After a compaction, the value is readable only while it is the key's present one.
    let written = match cluster.key_at(&writes.lowest_key, revision).await? {
        Some(written) => written,
        None => cluster.key_at(&writes.lowest_key, 0).await?.flatten(),
    };
    let written = written.filter(|written| written.mod_revision == revision);
    Ok(written.is_none_or(|written| Digest::of_value(&written.value) == digest.value))
}

fn needs_cluster_error(id: &ChangeId) -> Error {
    refusal!(
        ResourceUnavailable,
        "The import {id} was interrupted, and its last writes can be found only while the cluster responds. Try again then.",
        "导入 {id} 曾被中断，只有在集群有响应时才能找到它最后的写入。请届时重试。"
    )
}
