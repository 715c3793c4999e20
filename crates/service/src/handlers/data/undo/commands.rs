//! Builds the follow-up commands that are suggested for keys which an undo does not write.

use std::collections::BTreeMap;

use cetcd_api::{Language, Text, actions::UndoEtcdKeysRequest, structures::EtcdUndoCommand, text};
use cetcd_etcd::keyspace::escape;
use cetcd_kube_storage::undo::{Hazard, MAX_REMEDIES, Remedy};
use cetcd_undo::{Skip, Summary};

/// The maximum number of edited keys, and of created keys, that get a suggested command. The notes name more.
const MAX_OPTIONAL_COMMANDS_PER_KIND: usize = 10;

/// A request that undoes only `key`, however that key differs from the target.
fn single_key_undo(undo: &UndoEtcdKeysRequest, key: String, allowed: Option<Hazard>) -> UndoEtcdKeysRequest {
    UndoEtcdKeysRequest {
        instance_id: undo.instance_id.clone(),
        key: Some(key),
        change_ids: undo.change_ids.clone(),
        snapshot_name: undo.snapshot_name.clone(),
        timeline: undo.timeline.clone(),
        revision: undo.revision,
        allow: allowed.map(|hazard| vec![hazard.api_name().to_owned()]),
        ..UndoEtcdKeysRequest::default()
    }
}

fn describe_deletion(removes: &BTreeMap<String, u64>, is_conflict: bool, loses_data: bool) -> Text {
    let list = removes.iter().map(|(resource, count)| format!("{resource} ({count})")).collect::<Vec<_>>().join(", ");
    let parts = [
        (
            is_conflict,
            text!("To get the earlier object back, delete its replacement", "如需找回先前的对象，请删除取代它的对象"),
        ),
        (!is_conflict, text!("Delete the created object", "删除新建的对象")),
        (removes.is_empty(), text!(" with anything that it owns.", "及其拥有的所有对象。")),
        (!removes.is_empty(), text!(". This also removes: {list}.", "。这会同时移除：{list}。")),
        (loses_data, text!(" Warning: this can destroy the data of a volume.", "警告：这可能销毁卷中的数据。")),
    ];
    let chosen = || parts.iter().filter(|(applies, _)| *applies).map(|(_, part)| part.as_ref());
    Text::from_fn(|language| chosen().map(|part| language.select(part).as_str()).collect())
}

fn command_for_remedy(remedy: &Remedy, undo: &UndoEtcdKeysRequest) -> (String, Text) {
    let again = |key: &[u8], allowed| single_key_undo(undo, escape(key), allowed).to_command_line().to_string();
    let (command, purpose) = match remedy {
        Remedy::Delete { command, removes, is_conflict, loses_data, .. } => {
            return (command.clone(), describe_deletion(removes, *is_conflict, *loses_data));
        }
        Remedy::Rollback(command) => (
            command.clone(),
            text!(
                "Roll the release back. This also reverts any later upgrade.",
                "回滚该 release。之后的升级也会一并还原。"
            ),
        ),
        Remedy::Uninstall(command) => (
            command.clone(),
            text!(
                "Uninstall the new release. This deletes all its objects, including its claims.",
                "卸载新的 release。这会删除它的所有对象，包括 PVC。"
            ),
        ),
        Remedy::Patch(command) => {
            (command.clone(), text!("Revert the spec through the API server.", "通过 API 服务器还原 spec。"))
        }
        Remedy::Register(command) => (
            command.clone(),
            text!(
                "If the machine still exists, create its Node again with its labels and taints. Then restart its kubelet.",
                "如果机器仍然存在，请连同标签和污点重新创建其 Node，然后重启该机器上的 kubelet。"
            ),
        ),
        Remedy::Relabel(command) => (
            command.clone(),
            text!(
                "The Node has been registered again. Give it the labels and taints that it lost.",
                "该 Node 已重新注册。请补回它丢失的标签和污点。"
            ),
        ),
        Remedy::Show(key) => (
            single_key_undo(undo, escape(key), None).to_command_line().flag("--values").flag("--dry-run").to_string(),
            text!(
                "Show the earlier object. Then create or edit it with kubectl, without its status.",
                "显示先前的对象，然后用 kubectl 重新创建或修改它（不含 status）。"
            ),
        ),
        Remedy::Overwrite(key) => (
            again(key, Some(Hazard::Conflict)),
            text!(
                "If the earlier data is the right one, overwrite the live object. This can be reversed.",
                "如果先前的数据才是正确的，请覆盖现有对象。此操作可以还原。"
            ),
        ),
        Remedy::AwaitBackend(key) => (
            again(key, None),
            text!(
                "Put the webhook back when its Service has a ready Pod.",
                "待其 Service 有就绪的 Pod 后，恢复该 webhook。"
            ),
        ),
        Remedy::CheckBackend(key) => (
            again(key, Some(Hazard::BackendMissing)),
            text!(
                "Check that the webhook's server responds, which cetcd cannot do. Then put the webhook back.",
                "请先确认 webhook 的服务端能够响应（cetcd 无法检查），再恢复该 webhook。"
            ),
        ),
    };
    (command, purpose)
}

/// The command that also reverts keys which were edited later. The list of changes hides a controller's writes, so a
/// later edit may have no change ID of its own.
fn command_for_later_edits(summary: &Summary, undo: &UndoEtcdKeysRequest) -> Option<(String, Text)> {
    if summary.skipped.iter().all(|(skip, _)| *skip != Skip::ChangedSince) {
        return None;
    }

    let mut overriding = undo.clone();
    overriding.allow.get_or_insert_default().push(Skip::ChangedSince.as_str().to_owned());
    let purpose = text!(
        "Only if the later edits are unwanted too, revert those keys anyway. Add `--values --dry-run` to see the difference first.",
        "仅当之后的修改也不需要保留时，才强制还原这些键。加上 `--values --dry-run` 可先查看差异。"
    );
    Some((overriding.to_command_line().to_string(), purpose))
}

/// The follow-up commands for a plan. `undo` must have the target that the preview found.
pub(super) fn commands_for_plan(
    summary: &Summary,
    undo: &UndoEtcdKeysRequest,
    language: Language,
) -> Vec<EtcdUndoCommand> {
    // A reversal has a different target than its request names, so no commands can be built from the request.
    if undo.reverse.is_some() {
        return Vec::new();
    }
    let mut required: Vec<_> = summary.remedies.iter().map(|remedy| command_for_remedy(remedy, undo)).collect();
    let is_cut = required.len() == MAX_REMEDIES;
    if is_cut || summary.remedies.iter().any(|remedy| matches!(remedy, Remedy::Delete { is_conflict: true, .. })) {
        // Undoing to the same moment again would also revert the edits that are made in the meantime.
        let is_moment = undo.change_ids.as_ref().is_none_or(Vec::is_empty);
        let only_deleted = undo.only_deleted.max((is_moment && !is_cut).then_some(true));
        let command = UndoEtcdKeysRequest { only_deleted, ..undo.clone() }.to_command_line().to_string();
        required.push((command, text!("Then undo the rest.", "然后撤销其余部分。")));
    }
    let left_alone = [
        (
            &summary.edited,
            text!("Only if the edit is unwanted too, revert it.", "仅当这次修改也是误操作时，才需还原。"),
        ),
        (
            &summary.added,
            text!("Only if the new key is unwanted too, remove it.", "仅当新建的键也是误操作时，才需移除。"),
        ),
    ];
    let optional = left_alone.iter().flat_map(|(sample, purpose)| {
        // Skip truncated names, because they are not the real keys.
        sample.names.iter().filter(|key| !key.ends_with('…')).take(MAX_OPTIONAL_COMMANDS_PER_KIND).map(move |key| {
            (
                UndoEtcdKeysRequest { change_ids: None, ..single_key_undo(undo, key.clone(), None) }
                    .to_command_line()
                    .to_string(),
                purpose.clone(),
            )
        })
    });
    let optional = command_for_later_edits(summary, undo).into_iter().chain(optional);
    let described = |required: bool| {
        move |(command, purpose): (String, Text)| EtcdUndoCommand {
            command,
            purpose: language.select(purpose),
            required,
        }
    };
    required.into_iter().map(described(true)).chain(optional.map(described(false))).collect()
}
