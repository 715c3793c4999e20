//! Restoring to before a deletion, and the fake history that other tests use.

use cetcd_api::structures::EtcdPointInTime;
use cetcd_cluster::{
    Target,
    browse::{KeyPage, KeyRange},
    recent::{ChangeVisitor, Filter},
    undo::{BatchOutcome, DatabaseUsage, KeyRevert, Outcome, UndoAccess},
};
use cetcd_history::{
    BusiestReport, BusyQuery, Change, Coverage, Cursor, Effect, Gap, Origin, Period, Query, WriteQuery, Writes,
};
use cetcd_undo::{Page, Summary};

use super::*;
use crate::{IndexScope, IndexingState, KeyHistory, ReadProgress, UndoJob, UndoPlanner};

/// The history of one key in a cluster that is empty now. Its times run backwards, so only revisions give the order.
#[derive(Default)]
pub struct FakeHistory {
    /// The revisions, oldest first, each with the size of the written value or `None` for a deletion.
    changes: Vec<(i64, Option<u64>)>,
    gap_at: Option<i64>,
    /// Whether the changes before the gap are still being indexed.
    is_filling: bool,
}

#[async_trait]
impl KeyHistory for FakeHistory {
    async fn refresh(&self, _: &InstanceId, _: std::time::Instant, reach: IndexScope, _: Duration) -> IndexingState {
        if !self.is_filling || reach == IndexScope::Newest {
            return IndexingState::Done;
        }
        IndexingState::Running(ReadProgress::default())
    }

    async fn writes(&self, _: &InstanceId, _: WriteQuery) -> cetcd_history::Result<Writes> {
        Ok(Writes::default())
    }

    async fn add_values(&self, _: &InstanceId, _: &mut Vec<Change>, _: Duration) -> IndexingState {
        IndexingState::Done
    }

    async fn coverage(&self, _: &InstanceId) -> cetcd_history::Result<Coverage> {
        let gap = |revision| Gap {
            period: at(100 - revision)..at(101 - revision),
            cursor: Cursor::parse(&format!("1-a/{revision}/0")).unwrap(),
        };
        let newest = Some(("1-a".to_owned(), self.gap_at.unwrap_or(0).unsigned_abs()..=100));
        let gaps = self.gap_at.into_iter().map(gap).collect();
        Ok(Coverage { period: Period { from: Some(at(0)), to: Some(at(100)) }, gaps, newest, ..Coverage::default() })
    }

    async fn busy_keys(&self, _: &InstanceId, _: BusyQuery) -> cetcd_history::Result<BusiestReport> {
        Ok(BusiestReport::default())
    }

    async fn changes(&self, _: &InstanceId, query: Query) -> cetcd_history::Result<(Vec<Change>, bool)> {
        let all = self.changes.iter().rev().map(|&(revision, size)| Change {
            timeline: "1-a".to_owned(),
            effect: Effect { revision: revision.unsigned_abs(), size, ..Effect::default() },
            origin: Origin { time: at(100 - revision), ..Origin::default() },
        });
        let is_wanted = |change: &Change| {
            query.after.as_ref().and(self.gap_at).is_none_or(|gap| change.effect.revision < gap.unsigned_abs())
                && (change.effect.size.is_none() || !query.only_deletions)
        };
        Ok((all.filter(is_wanted).take(query.limit).collect(), false))
    }
}

#[async_trait]
impl UndoPlanner for FakeHistory {
    fn live_clusters(&self) -> &dyn UndoAccess {
        self
    }

    async fn plan(&self, _: &UndoJob) -> Result<Option<Summary>, Arc<cetcd_undo::Error>> {
        Ok(Some(Summary { matched: 1, ..Summary::default() }))
    }

    async fn find_deletion_in_snapshots(
        &self,
        _: &crate::SnapshotDeletionSearch,
    ) -> Result<Option<crate::SnapshotDeletion>, ReadProgress> {
        Ok(None)
    }

    async fn is_planned(&self, _: &UndoJob) -> bool {
        false
    }

    fn progress(&self, _: &UndoJob) -> ReadProgress {
        ReadProgress::default()
    }

    async fn page(&self, _: &UndoJob, _: Option<Vec<u8>>) -> cetcd_undo::Result<(Page, u64)> {
        Ok(Default::default())
    }

    async fn record_progress(&self, _: &UndoJob, _: u64) -> cetcd_undo::Result<()> {
        Ok(())
    }
}

#[async_trait]
impl UndoAccess for FakeHistory {
    async fn keys_at(&self, _: &[Target], _: &KeyRange, _: u64) -> cetcd_cluster::Result<KeyPage> {
        Ok(KeyPage::default())
    }

    async fn cluster_id_and_revision(&self, _: &[Target]) -> cetcd_cluster::Result<(u64, u64)> {
        Ok((1, 1))
    }

    async fn database_usage(&self, _: &[Target]) -> cetcd_cluster::Result<DatabaseUsage> {
        Ok(DatabaseUsage::default())
    }

    async fn visit_changes(
        &self,
        _: &[Target],
        _: &Filter,
        _: &std::ops::RangeInclusive<u64>,
        _: &ChangeVisitor<'_>,
    ) -> cetcd_cluster::Result<u64> {
        Ok(2)
    }

    async fn has_lease(&self, _: &[Target], _: i64) -> cetcd_cluster::Result<bool> {
        Ok(false)
    }

    async fn revert_key(&self, _: &[Target], _: &KeyRevert<'_>) -> cetcd_cluster::Result<Outcome> {
        Ok(Outcome::Done)
    }

    async fn revert_keys(&self, _: &[Target], _: &[KeyRevert<'_>]) -> cetcd_cluster::Result<BatchOutcome> {
        Ok(BatchOutcome::TooLarge)
    }
}

#[tokio::test]
async fn restore_is_refused_if_a_gap_may_hide_the_deletion() {
    let (mut bench, id) = settled().await;
    let wanted = EtcdPointInTime { before_delete_of: Some("/a".to_owned()), ..Default::default() };
    for (gap_at, is_refused) in [(None, false), (Some(15), false), (Some(25), false), (Some(35), true)] {
        let changes = vec![(10, Some(1)), (20, None), (30, Some(1))];
        bench.service.history = Some(Arc::new(FakeHistory { changes, gap_at, is_filling: false }));
        let answer = bench.service.resolve_before_delete_of(&context(), &id, &wanted).await;
        if is_refused {
            assert!(refusal(answer, Code::OperationDenied).contains("--revision 19 --timeline 1-a"));
        } else {
            assert_eq!(answer.unwrap().revision, Some(19));
        }
    }
}

#[tokio::test]
async fn a_full_page_does_not_wait_for_older_parts() {
    use cetcd_api::actions::{DescribeEtcdHistory, DescribeEtcdHistoryRequest};
    let (mut bench, id) = settled().await;
    let changes = vec![(10, Some(1)), (20, None), (30, Some(1))];
    bench.service.history = Some(Arc::new(FakeHistory { changes, gap_at: Some(15), is_filling: true }));
    for (limit, is_waiting) in [(2, false), (3, true)] {
        let request =
            DescribeEtcdHistoryRequest { instance_id: id.to_string(), limit: Some(limit), ..Default::default() };
        let page = crate::Handler::<DescribeEtcdHistory>::handle(&bench.service, &context(), request).await.unwrap();
        assert_eq!((page.coverage.indexing, page.coverage.progress.is_some()), (is_waiting, is_waiting));
        assert_eq!(page.next.is_none(), is_waiting);
    }
}
