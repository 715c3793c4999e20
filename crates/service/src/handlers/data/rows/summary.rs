//! Describes a change in a few words. It reads no value, so it shows no secret.

use std::collections::BTreeSet;

use cetcd_api::{Language, Text, structures::EtcdChange, text};
use cetcd_etcd::keyspace::escape;
use cetcd_history::{
    Aspect,
    rows::{Action, ChangeFilter, ObjectWrite, Row, Write, common_folder},
};
use cetcd_kube_storage::resources;
use cetcd_store::undos::{Subject, Undo, Undos};

use super::super::history::format_time_millis;

/// The most keys that are named for each action, and the most users and tools.
const MAX_NAMED_KEYS: usize = 2;
const MAX_AUTHORS: usize = 3;

fn key_label(write: &Write) -> String {
    let Some(name) = write.name() else { return escape(&write.key) };
    let kind = match resources::find(&name.resource) {
        Some(resource) if resource.name == resources::CRD_RESOURCE => "crd".to_owned(),
        Some(resource) => resource.kind.to_lowercase(),
        None => name.resource.split('.').next().unwrap_or_default().to_owned(),
    };
    escape(format!("{kind}/{}", name.name).as_bytes())
}

fn describe_aspects(object: &ObjectWrite) -> String {
    let word = |aspect: &Aspect| match (aspect, object.name.resource.as_str()) {
        (Aspect::Image, _) => "image",
        (Aspect::Replicas, _) => "replicas",
        (Aspect::Labels, _) => "labels",
        (Aspect::Annotations, _) => "annotations",
        (Aspect::Body, "configmaps" | "secrets") => "data",
        (Aspect::Body, "roles" | "clusterroles") => "rules",
        (Aspect::Body, "rolebindings" | "clusterrolebindings") => "subjects",
        (Aspect::Body, "endpoints" | "endpointslices") => "addresses",
        (Aspect::Body, _) => "spec",
    };
    object.aspects.iter().map(word).collect::<Vec<_>>().join(", ")
}

pub(in super::super) fn action_verb(action: Action) -> Text<&'static str> {
    match action {
        Action::Create => Text::new("created", "创建了"),
        Action::Update => Text::new("updated", "更新了"),
        Action::Delete | Action::Finish => Text::new("deleted", "删除了"),
    }
}

/// Describes the writes of a row that have this action.
fn describe_action(row: &Row<'_>, action: Action) -> Option<Text> {
    let mut keys = BTreeSet::new();
    let mut writes = row.writes.clone();
    writes.retain(|&write| write.action == action && keys.insert(write.key.as_slice()));
    let first = *writes.first()?;
    let count = writes.len();
    let folder = escape(common_folder(keys));

    let verb = action_verb(action);
    let names: Vec<String> = writes.iter().take(MAX_NAMED_KEYS).map(|write| key_label(write)).collect();
    let (list, chinese_list, more) = (names.join(", "), names.join("、"), count - names.len());
    Some(match (first.object.as_deref(), count) {
        (Some(object), 1) if object.is_rescue => {
            text!("stopped the deletion of {list}", "中止了 {list} 的删除")
        }
        (Some(object), 1) if !object.aspects.is_empty() => {
            text!("{list}: {}", "{list}：{}", describe_aspects(object))
        }
        (None, 2..) if !folder.is_empty() => {
            text!([verb], "{verb} {count} keys in {folder}", "在 {folder} 下{verb} {count} 个键")
        }
        _ if more == 0 => text!([verb], "{verb} {list}", "{verb} {chinese_list}"),
        _ => text!([verb], "{verb} {list} and {more} more", "{verb} {chinese_list} 等 {count} 项"),
    })
}

fn with_object_count(subject: Text, count: usize) -> Text {
    let plural = if count == 1 { "" } else { "s" };
    text!([subject], "{subject} ({count} object{plural})", "{subject}（{count} 个对象）")
}

/// Summarizes a row, in English and in Chinese.
pub(in super::super) fn summarize_row(row: &Row<'_>) -> Text {
    let count = row.changes;
    if row.is_running {
        let key = key_label(row.first_write());
        let others = if row.writes.len() > count { Text::new(" and other keys", "等键 ") } else { Text::new("", "") };
        return text!(
            [others],
            "updated {key}{others} {count} times (this ID undoes only the last update)",
            "更新了 {key} {others}{count} 次（此 ID 只撤销最后一次更新）"
        );
    }
    let effects = describe_effects(row);
    if count > 1 { text!([effects], "{count} changes: {effects}", "{count} 项变更：{effects}") } else { effects }
}

/// The summary of the writes that an undo made.
fn summarize_undo(row: &Row<'_>, undo: &Undo) -> Text {
    let subject = match &undo.subject {
        Subject::Changes(id, 0) => text!("undo of {id}", "撤销 {id}"),
        Subject::Changes(id, more) => text!("undo of {id} and {more} more", "撤销 {id} 及另外 {more} 项"),
        Subject::Revision(revision) => text!("undo to revision {revision}", "撤销至修订版本 {revision}"),
        Subject::Snapshot(name) => text!("undo from snapshot {name}", "从快照 {name} 撤销"),
    };
    let effects = describe_effects(row);
    if undo.is_reversal {
        text!([subject, effects], "reversal of the {subject}: {effects}", "还原“{subject}”：{effects}")
    } else {
        text!([subject, effects], "{subject}: {effects}", "{subject}：{effects}")
    }
}

fn describe_effects(row: &Row<'_>) -> Text {
    let start = row.first_write();
    let count = row.writes.len();
    if let (ChangeFilter::Release(release), Some(record)) = (&row.id.only, &start.object) {
        let command = format!("helm {} {}", record.helm_command.unwrap_or("release"), escape(release.as_bytes()));
        let objects = row.writes.iter().filter(|write| write.name().is_some_and(|name| name.helm_release().is_none()));
        return with_object_count(Text::new(command.clone(), command), objects.count());
    }
    if let Some(name) = start.name().filter(|name| name.resource == "namespaces" && start.is_deletion_mark()) {
        let name = escape(name.name.as_bytes());
        return with_object_count(text!("deleted namespace {name}", "删除了命名空间 {name}"), count - 1);
    }
    let parts = Action::SHOWN.into_iter().rev().filter_map(|action| describe_action(row, action));
    let (english, chinese): (Vec<String>, Vec<String>) = parts.map(|part| (part.en, part.zh)).unzip();
    Text::new(english.join("; "), chinese.join("；"))
}

fn distinct_authors<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let names: BTreeSet<&str> = names.filter(|name| !name.is_empty()).collect();
    names.into_iter().take(MAX_AUTHORS).map(str::to_owned).collect()
}

pub(super) fn to_api_row(row: &Row<'_>, timeline: &str, undos: &Undos, language: Language) -> EtcdChange {
    let undo = row.first_write().undo.and_then(|number| undos.get(number));
    let own = &row.writes[if row.is_running { row.writes.len() - 1 } else { 0 }..];
    let helm = matches!(row.id.only, ChangeFilter::Release(_)).then_some("helm");
    EtcdChange {
        id: row.id.to_string(),
        timeline: timeline.to_owned(),
        time: row.first_write().time().map(format_time_millis),
        first_revision: row.id.first,
        last_revision: row.id.last,
        scope: row.scope(),
        users: distinct_authors(own.iter().flat_map(|write| &write.origin.users).map(String::as_str)),
        callers: Some(distinct_authors(own.iter().filter_map(|write| write.caller.as_deref()))),
        tools: distinct_authors(own.iter().map(|write| write.tool()).chain(helm)),
        summary: language.select(undo.map_or_else(|| summarize_row(row), |undo| summarize_undo(row, undo))),
        created_count: row.count(Action::Create) as u64,
        updated_count: row.count(Action::Update) as u64,
        deleted_count: row.count(Action::Delete) as u64,
        change_count: row.changes as u64,
        running: row.is_running,
        rolled_back: Some(false),
    }
}
