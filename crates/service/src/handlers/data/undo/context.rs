//! The notes of a preview on the contents of a burst, and on the changes around the chosen ones. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_api::{Text, text};
use cetcd_core::InstanceId;
use cetcd_etcd::keyspace::escape;
use cetcd_history::rows::{Action, ChangeId, Row, Write, parent_folder};
use cetcd_undo::Source;

use super::super::rows::summary::{action_verb, summarize_row};

/// If an operation has more folders, their parents are listed.
const MAX_FOLDERS: usize = 12;
/// The most keys that are named as left out of a burst.
const MAX_EXCLUDED_KEYS: usize = 20;

/// The number of writes in each folder.
fn count_writes_by_folder<'a>(writes: impl Iterator<Item = &'a Write>) -> BTreeMap<&'a [u8], usize> {
    let mut counts = BTreeMap::<&[u8], usize>::new();
    for write in writes {
        *counts.entry(parent_folder(&write.key)).or_default() += 1;
    }
    while counts.len() > MAX_FOLDERS {
        for (folder, count) in std::mem::take(&mut counts) {
            *counts.entry(parent_folder(folder.strip_suffix(b"/").unwrap_or(folder))).or_default() += count;
        }
    }
    counts
}

/// Lists each folder and operation of a burst, and the keys that its ID leaves out. `writes` are those of its range.
pub(super) fn burst_notes(instance: &InstanceId, id: &ChangeId, writes: &[Write]) -> Vec<Text> {
    let command = format!("cetcd history {instance} --open {id}");
    let mut notes = vec![text!(
        "This ID has several changes, which may be from different people. `{command}` lists them.",
        "此 ID 包含多项变更，它们可能出自不同的人。可用 `{command}` 逐项查看。"
    )];

    let selected = id.select(writes);
    for action in Action::SHOWN {
        let counts = count_writes_by_folder(
            selected.iter().copied().filter(|write| write.is_reverted_by_undo() && write.action == action),
        );
        let entry = |(folder, count): (&[u8], usize)| format!("{}* ({count})", escape(folder));
        let list = counts.into_iter().map(entry).collect::<Vec<_>>().join(", ");
        let verb = action_verb(action);
        notes.extend((!list.is_empty()).then(|| text!([verb], "They {verb} {list}.", "它们{verb} {list}。")));
    }

    let excepted = writes.iter().filter(|write| id.exceptions().contains(&write.revision));
    let keys: BTreeSet<&[u8]> = excepted.map(|write| write.key.as_slice()).collect();
    if !keys.is_empty() {
        let more = (keys.len() > MAX_EXCLUDED_KEYS).then(|| "…".to_owned());
        let list = keys.into_iter().take(MAX_EXCLUDED_KEYS).map(escape).chain(more).collect::<Vec<_>>().join(", ");
        notes.push(text!(
            "Other writes in that range are not included: {list}.",
            "该范围内的其他写入未包含在内：{list}。"
        ));
    }
    notes
}

/// Gives the command for the burst of which only a part is undone.
pub(super) fn whole_burst_note(instance: &InstanceId, source: &Source, burst: &Row<'_>) -> Text {
    let timeline =
        if let Source::Timeline(timeline) = source { format!(" --timeline {timeline}") } else { String::new() };
    let command = format!("cetcd undo {instance} --change {}{timeline}", burst.id);
    let summary = summarize_row(burst);
    text!(
        [summary],
        "This is only a part of {summary}, which may be from different people. To undo them all, run `{command}`.",
        "这只是以下内容的一部分：{summary}。它们可能出自不同的人。如需全部撤销，请执行 `{command}`。"
    )
}
