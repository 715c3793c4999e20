//! Describes a change in a few words. It reads no value, so it shows no secret.

use std::collections::BTreeSet;

use cetcd_api::{Language, structures::EtcdChange};
use cetcd_etcd::keyspace::escape;
use cetcd_history::{
    Aspect,
    rows::{Action, ObjectWrite, Only, Row, Write},
};
use cetcd_kube_storage::resources;

use super::super::history::precise;

/// The most keys that are named for each action, and the most users and tools.
const NAMED: usize = 2;
const MAX_AUTHORS: usize = 3;

fn label(write: &Write) -> String {
    let Some(name) = write.name() else { return escape(&write.key) };
    let kind = match resources::find(&name.resource) {
        Some(resource) if resource.name == resources::DEFINITIONS => "crd".to_owned(),
        Some(resource) => resource.kind.to_lowercase(),
        None => name.resource.split('.').next().unwrap_or_default().to_owned(),
    };
    escape(format!("{kind}/{}", name.name).as_bytes())
}

fn aspects(object: &ObjectWrite) -> String {
    let word = |aspect: &Aspect| match (aspect, object.name.resource.as_str()) {
        (Aspect::Image, _) => "image",
        (Aspect::Replicas, _) => "replicas",
        (Aspect::Labels, _) => "labels",
        (Aspect::Annotations, _) => "annotations",
        (Aspect::Body, "configmaps" | "secrets") => "data",
        (Aspect::Body, "roles" | "clusterroles") => "rules",
        (Aspect::Body, "rolebindings" | "clusterrolebindings") => "subjects",
        (Aspect::Body, _) => "spec",
    };
    object.aspects.iter().map(word).collect::<Vec<_>>().join(", ")
}

/// The deepest folder that has all keys.
fn common_folder<'a>(writes: &[&'a Write]) -> &'a [u8] {
    let first: &[u8] = writes.first().map_or(&[], |write| &write.key);
    let shared = writes.iter().map(|write| write.key.iter().zip(first).take_while(|(a, b)| a == b).count()).min();
    &first[..first[..shared.unwrap_or(0)].iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
}

/// Describes writes that have the same action.
fn part([verb, chinese]: [&str; 2], writes: &[&Write]) -> Option<[String; 2]> {
    let (first, count) = (*writes.first()?, writes.len());
    let names: Vec<String> = writes.iter().take(NAMED).map(|write| label(write)).collect();
    let (list, chinese_list, more) = (names.join(", "), names.join("、"), count - names.len());
    Some(match (first.object.as_deref(), count) {
        (Some(object), 1) if object.is_rescue => {
            [format!("stopped the deletion of {list}"), format!("中止了 {list} 的删除")]
        }
        (Some(object), 1) if !object.aspects.is_empty() => {
            [format!("{list}: {}", aspects(object)), format!("{list}：{}", aspects(object))]
        }
        (None, 2..) if !common_folder(writes).is_empty() => {
            let folder = escape(common_folder(writes));
            [format!("{verb} {count} keys in {folder}"), format!("在 {folder} 下{chinese} {count} 个键")]
        }
        _ if more == 0 => [format!("{verb} {list}"), format!("{chinese} {chinese_list}")],
        _ => [format!("{verb} {list} and {more} more"), format!("{chinese} {chinese_list} 等 {count} 项")],
    })
}

fn with_objects([english, chinese]: [String; 2], count: usize) -> [String; 2] {
    let plural = if count == 1 { "" } else { "s" };
    [format!("{english} ({count} object{plural})"), format!("{chinese}（{count} 个对象）")]
}

/// In English and in Chinese.
pub(in super::super) fn summary(row: &Row<'_>) -> [String; 2] {
    let (start, count) = (row.start(), row.writes.len());
    if row.is_running {
        let key = label(start);
        return [
            format!("updated {key} {count} times (the ID is the last)"),
            format!("更新了 {key} {count} 次（ID 为最后一次）"),
        ];
    }
    if let (Only::Release(release), Some(record)) = (&row.id.only, &start.object) {
        let command = format!("helm {} {}", record.helm_command.unwrap_or("release"), escape(release.as_bytes()));
        let objects = row.writes.iter().filter(|write| write.name().is_some_and(|name| name.helm_release().is_none()));
        return with_objects([command.clone(), command], objects.count());
    }
    if let Some(name) = start.name().filter(|name| name.resource == "namespaces" && start.is_mark()) {
        let name = escape(name.name.as_bytes());
        return with_objects([format!("deleted namespace {name}"), format!("删除了命名空间 {name}")], count - 1);
    }
    let verbs = [
        (Action::Delete, ["deleted", "删除了"]),
        (Action::Update, ["updated", "更新了"]),
        (Action::Create, ["created", "创建了"]),
    ];
    let of = |action| row.writes.iter().copied().filter(|write| write.action == action).collect::<Vec<_>>();
    let parts = verbs.into_iter().filter_map(|(action, verb)| part(verb, &of(action)));
    let (english, chinese): (Vec<String>, Vec<String>) = parts.map(|[english, chinese]| (english, chinese)).unzip();
    [english.join("; "), chinese.join("；")]
}

fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let names: BTreeSet<&str> = names.filter(|name| !name.is_empty()).collect();
    names.into_iter().take(MAX_AUTHORS).map(str::to_owned).collect()
}

pub(super) fn described(row: &Row<'_>, timeline: &str, language: Language) -> EtcdChange {
    let own = &row.writes[if row.is_running { row.writes.len() - 1 } else { 0 }..];
    let helm = matches!(row.id.only, Only::Release(_)).then_some("helm");
    EtcdChange {
        id: row.id.to_string(),
        timeline: timeline.to_owned(),
        time: row.start().time().map(precise),
        first_revision: row.id.first,
        last_revision: row.id.last,
        scope: row.id.scope.clone(),
        users: distinct(own.iter().flat_map(|write| &write.origin.users).map(String::as_str)),
        tools: distinct(own.iter().map(|write| write.tool()).chain(helm)),
        summary: language.of(summary(row)),
        created_count: row.count(Action::Create) as u64,
        updated_count: row.count(Action::Update) as u64,
        deleted_count: row.count(Action::Delete) as u64,
        running: row.is_running,
    }
}
