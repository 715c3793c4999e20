//! Lists an import of keys as one line, also if a page has read only a part of it.

use cetcd_api::{Text, structures::EtcdChange, text};
use cetcd_history::{
    Period,
    rows::{Action, ChangeFilter, Row},
};
use cetcd_store::key_imports::KeyImport;

use super::{
    super::key_imports::change_id,
    PageBuilder,
    summary::{action_verb, summarize_row},
};

impl PageBuilder<'_> {
    /// Gives the line of an import the ID and the totals of all of it. Returns `None` if that line was already listed.
    /// Earlier pages have listed the revisions from `listed_from` on.
    pub(super) fn with_whole_import(
        &self,
        row: &Row<'_>,
        change: EtcdChange,
        listed_from: Option<u64>,
    ) -> Option<EtcdChange> {
        let ChangeFilter::Import(number) = row.id.only else { return Some(change) };
        let Some(import) = self.imports.get(&self.histories.branch, number) else { return Some(change) };
        let Some(id) = change_id(import).map(|id| id.to_string()) else { return Some(change) };
        let (first_revision, last_revision) = import.bounds();

        // With a filter, an earlier page may have left out the import's later writes.
        let is_filtered = self.filter.is_some() || self.min_deletions.is_some() || self.period != Period::default();
        let is_on_earlier_page = !is_filtered && listed_from.is_some_and(|revision| revision <= last_revision);
        if is_on_earlier_page || self.response.changes.iter().any(|listed| listed.id == id) {
            return None;
        }

        let is_whole = row.writes.len() as u64 >= import.key_count();
        let summary = if is_whole { summarize_row(row) } else { describe_totals(import) };
        Some(EtcdChange {
            id,
            first_revision,
            last_revision,
            summary: self.language.select(text!([summary], "import: {summary}", "导入：{summary}")),
            created_count: change.created_count.max(import.created),
            updated_count: change.updated_count.max(import.updated),
            deleted_count: change.deleted_count.max(import.deleted),
            ..change
        })
    }
}

fn describe_totals(import: &KeyImport) -> Text {
    let totals = [(Action::Delete, import.deleted), (Action::Update, import.updated), (Action::Create, import.created)];
    let describe = |(action, count): (Action, u64)| {
        let Text { en, zh } = action_verb(action);
        let plural = if count == 1 { "" } else { "s" };
        (format!("{en} {count} key{plural}"), format!("{zh} {count} 个键"))
    };

    let (english, chinese): (Vec<String>, Vec<String>) =
        totals.into_iter().filter(|(_, count)| *count > 0).map(describe).unzip();
    Text::new(english.join("; "), chinese.join("；"))
}
