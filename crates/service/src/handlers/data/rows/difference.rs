//! DescribeEtcdHistory with `ChangeId`: the writes of one change.

use std::collections::HashSet;

use cetcd_api::{
    Error,
    actions::{DescribeEtcdHistoryRequest, DescribeEtcdHistoryResponse},
    structures::EtcdKeyChange,
    text,
};
use cetcd_core::Instance;
use cetcd_history::{
    Change, KeySelector, MAX_VALUE_BYTES, MAX_WRITE_BYTES, Period,
    rows::{Action, ChangeId, Write, deletion_causes},
    truncate_for_display,
};
use futures::future::try_join_all;

use super::{
    super::{
        changes::{ChangeSource, LiveCluster, MAX_CONCURRENT_READS, MAX_PAGE_BYTES},
        etcd_users::invalid_parameter,
        history::{bad_cursor, parse_key_selection, parse_period, to_api_change, unreadable_values_warning},
        index::{INDEX_WAIT_TIMEOUT, IndexingState},
    },
    named::{ChangeLookup, parse_change_id},
};
use crate::{Context, Service, handlers::lookup::page_range};

fn matches_request(request: &DescribeEtcdHistoryRequest, keys: &KeySelector, write: &Write) -> bool {
    let namespace = request.namespace.as_deref().filter(|namespace| !namespace.is_empty());
    keys.contains(&write.key)
        && namespace.is_none_or(|wanted| write.name().is_some_and(|name| name.effective_namespace() == wanted))
        && (write.action == Action::Delete || request.only_deletions != Some(true))
}

/// The writes that an ID selects, with the deletions of their dependents.
fn select_with_dependents<'a>(id: &ChangeId, writes: &'a [Write]) -> Vec<&'a Write> {
    let place = |write: &'a Write| (write.revision, write.key.as_slice());
    let selected: HashSet<_> = id.select(writes).into_iter().map(place).collect();
    let is_own = |&(write, cause): &(&'a Write, usize)| {
        selected.contains(&place(write)) || (write.is_shown() && selected.contains(&place(&writes[cause])))
    };
    writes.iter().zip(deletion_causes(writes)).filter(is_own).map(|(write, _)| write).collect()
}

/// Adds the values to a page of changes, and shortens the page if they are large.
async fn add_values(log: ChangeSource<'_>, page: &mut Vec<Change>) -> Result<IndexingState, Error> {
    let mut bytes = 0;
    page.retain(|Change { effect, .. }| {
        let has_room = bytes < MAX_PAGE_BYTES as u64;
        bytes += effect
            .size
            .into_iter()
            .chain(effect.previous_size)
            .map(|size| size.min(MAX_VALUE_BYTES as u64))
            .sum::<u64>();
        has_room
    });
    let cluster = match log {
        ChangeSource::Index(history, id) => return Ok(history.add_values(id, page, INDEX_WAIT_TIMEOUT).await),
        ChangeSource::Live(window) => window.cluster,
    };
    for changes in page.chunks_mut(MAX_CONCURRENT_READS) {
        let mut reads = Vec::new();
        for change in changes {
            reads.push(add_live_values(&cluster, change));
        }
        try_join_all(reads).await?;
    }
    Ok(IndexingState::Done)
}

/// Reads the values after and before a change from the cluster.
async fn add_live_values(cluster: &LiveCluster<'_>, change: &mut Change) -> Result<(), Error> {
    let effect = &mut change.effect;
    for (value, revision) in effect.values.iter_mut().zip([effect.revision, effect.revision - 1]) {
        let found = cluster.key_at(&effect.key, revision).await?.flatten();
        *value = found.map(|found| truncate_for_display(&found.value).to_vec());
    }
    Ok(())
}

impl Service {
    pub(in super::super) async fn writes_of_change(
        &self,
        context: &Context,
        instance: &Instance,
        request: &DescribeEtcdHistoryRequest,
        id: &str,
    ) -> Result<DescribeEtcdHistoryResponse, Error> {
        let (id, keys) =
            (parse_change_id("ChangeId", id)?, parse_key_selection(request.key.as_deref(), request.prefix.as_deref())?);
        if parse_period(request.from.as_deref(), request.to.as_deref())? != Period::default() {
            return Err(invalid_parameter("ChangeId", text!("cannot be combined with a period", "不能与时段同时使用")));
        }
        let after = request.after.as_deref().filter(|after| !after.is_empty());
        let skipped: usize = after.map_or(Ok(0), str::parse).map_err(|_| bad_cursor())?;
        let mut poll = self.polls.start_or_resume(context, request);
        let through = self.member_targets(instance).await.unwrap_or_default();
        let (cluster, histories, roots) = Box::pin(self.load_history_sources(context, instance, &through)).await;
        let timeline = request.timeline.as_deref().filter(|timeline| !timeline.is_empty());
        let source = histories.source_for_changes(timeline, std::slice::from_ref(&id))?;
        let (history, since) = (self.history.as_deref(), poll.known.since);
        let lookup = ChangeLookup {
            instance: &instance.id,
            history,
            cluster,
            histories: &histories,
            source: &source,
            roots: &roots,
            imports: &self.recorded_imports(&instance.id).await,
            since,
        };
        let mut response = DescribeEtcdHistoryResponse::default();
        let indexing = match Box::pin(lookup.read_range(&id, MAX_WRITE_BYTES)).await? {
            Err(progress) => IndexingState::Running(progress),
            Ok(range) => {
                let mut own = select_with_dependents(&id, &range.writes);
                own.retain(|write| matches_request(request, &keys, write));
                own.drain(..skipped.min(own.len()));
                let first = own.first().map_or(0, |write| write.revision);
                let Some(stretch) = range.stretches.iter().find(|one| one.revisions.contains(&first)) else {
                    return Ok(response);
                };
                let count = own.partition_point(|write| stretch.revisions.contains(&write.revision));
                let count = count.min(page_range(None, request.limit, 50, 1000).end);
                let mut page: Vec<Change> =
                    own[..count].iter().map(|write| write.to_change(&stretch.timeline)).collect();
                let with_values = request.with_values == Some(true);
                let indexing =
                    if with_values { add_values(stretch.log, &mut page).await? } else { IndexingState::Done };
                response.next = (page.len() < own.len()).then(|| (skipped + page.len()).to_string());
                let callers = self.visible_callers(context, instance).await;
                let describe = |(change, write): (Change, &Write)| EtcdKeyChange {
                    marks_deletion: write.is_deletion_mark(),
                    ..to_api_change(change, write.name(), &callers)
                };
                response.changes = page.into_iter().zip(own).map(describe).collect();
                indexing
            }
        };
        let coverage = &mut response.coverage;
        match indexing {
            IndexingState::Running(progress) => {
                (coverage.indexing, coverage.progress) = (true, Some(poll.request_repeat(progress)));
            }
            IndexingState::Failed(reason) => {
                coverage.warnings.push(context.language.select(unreadable_values_warning(&reason)));
            }
            IndexingState::Done | IndexingState::Behind => {}
        }
        Ok(response)
    }
}
