//! Adds an instance's restores to its history, and marks the writes that they rolled back.

use std::{collections::HashMap, time::Duration};

use cetcd_api::{
    Language, Text,
    actions::{DescribeEtcdChangesRequest, DescribeEtcdChangesResponse},
    structures::{EtcdChange, EtcdKeyChange, EtcdPastRestore},
    text,
};
use cetcd_core::{
    Instance,
    recorded::{
        lineage::Branch,
        past_restores::{PastRestore, is_rolled_back},
    },
};
use cetcd_history::Cursor;

use super::history::{format_time_millis, parse_period};
use crate::{Service, spans};

/// The timeout for the store. It is short because history also works without the record.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// An instance's restores, and the branches that its changes belong to.
#[derive(Default)]
pub(super) struct RestoreLog {
    /// Oldest first.
    restores: Vec<PastRestore>,
    /// The branch of the running cluster.
    present: Branch,
    /// The branches of timelines. A new timeline may not be listed yet.
    branches: HashMap<String, Branch>,
}

impl Service {
    pub(super) async fn restore_log(&self, instance: &Instance) -> RestoreLog {
        let Some(status) = self.view.status(&instance.id).filter(|status| !status.past_restores.is_empty()) else {
            return RestoreLog::default();
        };
        let record = self.with_timeout(STORE_TIMEOUT, self.archive_state(&instance.id)).await.and_then(Result::ok);
        let cached = || self.storage.archives()?.cached_record(&instance.id).map(|record| record.summary());
        let timelines = record.map(|record| record.summary()).or_else(cached).unwrap_or_default().timelines;

        // The newest timeline has no branch until its first base. An older one without a branch precedes all others.
        let newest = timelines.len().saturating_sub(1);
        let mut branches = HashMap::new();
        for (number, timeline) in timelines.into_iter().enumerate() {
            if number < newest || timeline.branch.is_some() {
                branches.insert(timeline.id, timeline.branch.unwrap_or_default());
            }
        }
        RestoreLog { restores: status.past_restores.clone(), present: status.branch().unwrap_or_default(), branches }
    }
}

impl RestoreLog {
    fn branch_of(&self, timeline: &str) -> &Branch {
        self.branches.get(timeline).unwrap_or(&self.present)
    }

    fn is_rolled_back(&self, timeline: &str, revision: u64) -> bool {
        is_rolled_back(&self.restores, self.branch_of(timeline), revision)
    }

    pub fn mark_writes(&self, writes: &mut [EtcdKeyChange]) {
        for write in writes {
            write.rolled_back = Some(self.is_rolled_back(&write.timeline, write.revision));
        }
    }

    fn mark_change(&self, change: &mut EtcdChange, language: Language) {
        if !self.is_rolled_back(&change.timeline, change.last_revision) {
            return;
        }

        let is_whole = self.is_rolled_back(&change.timeline, change.first_revision);
        let summary = &change.summary;
        let marked = if is_whole {
            text!("rolled back: {summary}", "已回滚：{summary}")
        } else {
            text!("partly rolled back: {summary}", "已部分回滚：{summary}")
        };
        change.summary = language.select(marked);
        change.rolled_back = Some(is_whole);
    }

    /// Marks the changes of a page, and adds the restores that lie between its cursors.
    pub fn add_to_list(
        &self,
        request: &DescribeEtcdChangesRequest,
        response: &mut DescribeEtcdChangesResponse,
        language: Language,
    ) {
        for change in &mut response.changes {
            self.mark_change(change, language);
        }
        if request.open.as_deref().is_some_and(|open| !open.is_empty()) || response.coverage.indexing {
            return;
        }

        let period = parse_period(request.from.as_deref(), request.to.as_deref()).unwrap_or_default();
        let [start, end] = [&request.after, &response.next].map(|cursor| cursor.as_deref().and_then(Cursor::parse));
        for restore in self.restores.iter().rev() {
            let follows = |timeline: &str, revision| restore.follows(self.branch_of(timeline), revision);
            let is_passed = |cursor: &Cursor| follows(&cursor.timeline, cursor.revision);
            let is_on_page = !start.as_ref().is_some_and(is_passed) && end.as_ref().is_none_or(is_passed);
            let is_in_period =
                period.from.is_none_or(|from| from <= restore.at) && period.to.is_none_or(|to| restore.at <= to);
            if !is_on_page || !is_in_period {
                continue;
            }

            let newer = response.changes.iter().take_while(|change| !follows(&change.timeline, change.first_revision));
            let position = newer.count() as u64;
            let summary = language.select(summarize(restore));
            response.restores.push(EtcdPastRestore {
                position,
                time: format_time_millis(restore.at),
                snapshot_name: restore.snapshot.clone(),
                revision: restore.data_revision,
                summary_spans: spans::of_time(&summary, restore.moment, 3),
                summary,
            });
        }
    }
}

fn summarize(restore: &PastRestore) -> Text {
    let PastRestore { snapshot, data_revision, .. } = restore;
    let data = match restore.moment.map(format_time_millis) {
        Some(time) => text!("the data of {time}", " {time} 的数据"),
        None => text!("snapshot {snapshot}", "快照 {snapshot}"),
    };
    let source = match &restore.other_instance {
        Some(other) => text!("revision {data_revision} of {other}", "{other} 的修订版本 {data_revision}"),
        None => text!("revision {data_revision}", "修订版本 {data_revision}"),
    };
    text!([data, source], "restored {data} ({source}); cannot be undone", "恢复了{data}（{source}），无法撤销")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The timeline `old` was restored to revision 5. The running cluster began at revision 100.
    fn log() -> RestoreLog {
        let branch = |number: u64| Branch { number, id: number.to_string(), ..Branch::default() };
        let restore = PastRestore {
            data_branch: Some(branch(1)),
            data_revision: 5,
            branch: branch(2),
            start_revision: 100,
            ..PastRestore::default()
        };
        RestoreLog { restores: vec![restore], present: branch(2), branches: [("old".to_owned(), branch(1))].into() }
    }

    fn page(after: Option<&str>, changes: &[(&str, u64, u64)], next: Option<&str>) -> DescribeEtcdChangesResponse {
        let request = DescribeEtcdChangesRequest { after: after.map(str::to_owned), ..Default::default() };
        let mut response = DescribeEtcdChangesResponse { next: next.map(str::to_owned), ..Default::default() };
        for &(timeline, first_revision, last_revision) in changes {
            let timeline = timeline.to_owned();
            response.changes.push(EtcdChange { timeline, first_revision, last_revision, ..Default::default() });
        }
        log().add_to_list(&request, &mut response, Language::default());
        response
    }

    #[test]
    fn a_restore_is_on_one_page_between_its_neighbours() {
        let pages = [
            page(None, &[("new", 102, 102)], Some("new/102/0")),
            page(Some("new/102/0"), &[("new", 101, 101), ("old", 8, 9), ("old", 4, 6)], Some("old/4/0")),
            page(Some("old/4/0"), &[("old", 2, 3)], None),
        ];
        let positions = pages.each_ref().map(|page| page.restores.iter().map(|one| one.position).collect::<Vec<_>>());
        assert_eq!(positions, [vec![], vec![1], vec![]]);

        let changes = pages.iter().flat_map(|page| &page.changes);
        let marks: Vec<_> = changes.map(|one| (one.rolled_back == Some(true), !one.summary.is_empty())).collect();
        assert_eq!(marks, [(false, false), (false, false), (true, true), (false, true), (false, false)]);
    }
}
