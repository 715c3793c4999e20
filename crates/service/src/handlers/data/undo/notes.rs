//! The notes that an undo's preview shows to the user.

use cetcd_api::{Text, text};
use cetcd_core::InstanceId;
use cetcd_etcd::keyspace::escape;
use cetcd_history::{
    Change,
    rows::{ChangeId, Write},
};
use cetcd_kube_storage::undo::{Caution, Hazard};
use cetcd_undo::{Group, Operation, Request, Sample, Skip, Summary, room::QuotaEstimate};

use super::super::{changes::CURRENT_TIMELINE, deletion::DeletionRow, history::format_time_millis};

pub(super) fn deletion_start(change: &Change, revision: u64, is_seen: bool) -> Text {
    let key = escape(&change.effect.key);
    let has_time = change.timeline != CURRENT_TIMELINE && change.effect.revision == revision;
    let time = if has_time { format!(" ({})", format_time_millis(change.origin.time)) } else { String::new() };
    if is_seen {
        text!(
            "The deletion of {key} began at revision {revision}{time}.",
            "{key} 的删除始于修订版本 {revision}{time}。"
        )
    } else {
        text!(
            "{key} was removed at revision {revision}{time}. Its value cannot be read, so its deletion may have begun earlier.",
            "{key} 在修订版本 {revision}{time} 被移除。其值无法读取，删除可能开始得更早。"
        )
    }
}

fn nearby_deletions(count: usize, revision: u64) -> Text {
    text!(
        "Deletions shortly before it are not included ({count}). To include them, add `--to {revision}`.",
        "在此之前不久的 {count} 次删除未包含在内。如需包含，请加上 `--to {revision}`。"
    )
}

/// The revision of a write, with its time if that is known.
fn revision_with_time(write: &Write) -> String {
    write
        .time()
        .map_or_else(|| write.revision.to_string(), |time| format!("{} ({})", write.revision, format_time_millis(time)))
}

pub(super) fn latest_deletions_used(row: &DeletionRow) -> Text {
    let (count, began) = (row.count, revision_with_time(&row.start));
    text!(
        "The most recent deletions are used ({count}). They began at revision {began}.",
        "将撤销最近的一批删除（{count} 个），其始于修订版本 {began}。"
    )
}

pub(super) fn marked_volumes_included(first: &Write) -> Text {
    let began = revision_with_time(first);
    text!(
        "Volumes of this namespace were marked for deletion just before, from revision {began}. They are included.",
        "该命名空间的卷紧接在此之前被标记删除（始于修订版本 {began}），已一并包含。"
    )
}

/// Suggests `--to` only if one revision has the last value of every key.
pub(super) fn earlier_deletions_excluded(row: &DeletionRow) -> Text {
    if let Some(revision) = row.before_neighbours {
        return nearby_deletions(row.neighbours.iter().map(|(_, count)| count).sum(), revision);
    }
    let named = &row.neighbours[..row.neighbours.len().min(20)];
    let count: usize = named.iter().map(|(_, count)| count).sum();
    let flags: Vec<String> =
        named.iter().map(|(id, _)| id).chain([&row.id]).map(|id| format!("--change {id}")).collect();
    let flags = flags.join(" ");
    text!(
        "The deletions of other changes shortly before it are not included ({count}). To include them, add `{flags}`.",
        "在此之前不久的其他变更还有 {count} 次删除，未包含在内。如需包含，请加上 `{flags}`。"
    )
}

pub(super) fn change_start(id: &ChangeId, first: &Write) -> Text {
    let Some(time) = first.time().map(format_time_millis) else {
        let revision = first.revision;
        return text!(
            "The change {id} began at revision {revision}. Its time is unknown, because it was read from the cluster.",
            "变更 {id} 始于修订版本 {revision}。它读取自集群，因此时间未知。"
        );
    };
    text!("The change {id} began at {time}.", "变更 {id} 始于 {time}。")
}

pub(super) fn neighbour_not_included(id: &ChangeId, summary: Text) -> Text {
    text!(
        [summary],
        "Not included, but made at about the same time: {id}, {summary}.",
        "以下变更大约同时发生，但未包含在内：{id}，{summary}。"
    )
}

pub(super) fn more_neighbours(instance: &InstanceId, count: usize) -> Text {
    text!(
        "`cetcd history {instance}` lists {count} more from about that time.",
        "同一时段还有 {count} 项变更，可用 `cetcd history {instance}` 查看。"
    )
}

pub(super) fn first_change_after_target(next: &Change) -> Text {
    let (revision, time) = (next.effect.revision - 1, format_time_millis(next.origin.time));
    text!("The changes after revision {revision} began at {time}.", "修订版本 {revision} 之后的变更始于 {time}。")
}

pub(super) fn deletion_start_unknown() -> Text {
    text!(
        "The start of the deletion cannot be seen, so the given target is used. Earlier, deliberate deletions may return.",
        "无法确定删除的起点，因此使用给定的目标。此前有意删除的内容可能会一并恢复。"
    )
}

pub(super) fn target_moved_before_deletion(given: u64, began: u64) -> Text {
    text!(
        "At revision {given}, the deletion was already under way. The undo returns to before its start at {began}.",
        "在修订版本 {given} 时删除已在进行。撤销将回到其起点 {began} 之前。"
    )
}

pub(super) fn target_precedes_deletion(began: u64) -> Text {
    text!(
        "The deletion began only at revision {began}. Earlier, deliberate deletions may return, and later edits are missing. \
             Without --to, the undo returns to just before it.",
        "删除直到修订版本 {began} 才开始。此前有意删除的内容可能会一并恢复，而目标之后的修改不会包含。不带 --to 时，撤销会回到删除开始前的一刻。"
    )
}

fn join_sample_names(sample: &Sample) -> String {
    let more = if sample.count > sample.names.len() as u64 { ", …" } else { "" };
    format!("{}{more}", sample.names.join(", "))
}

fn describe_skipped(skip: Skip, sample: &Sample) -> Text {
    let (count, names, word) = (sample.count, join_sample_names(sample), skip.as_str());
    let why = match skip {
        Skip::LeaseGone => {
            return text!(
                "Skipping {count} whose lease is gone ({names}). --drop-leases writes such keys without a lease.",
                "跳过 {count} 个租约已不存在的键（{names}）。--drop-leases 可不带租约写回这些键。"
            );
        }
        Skip::LiveLease => Text::new(
            "A client holds such a key with a live lease, as for a lock or a leader election.",
            "客户端正通过有效的租约持有这类键，例如锁或领导者选举。",
        ),
        Skip::Lock => Text::new(
            "Such a key is a lock or a candidacy that its client has released, and would not release again.",
            "这类键是客户端已经释放的锁或候选资格，写回后不会再被释放。",
        ),
        Skip::Changed => {
            Text::new("Such a key has changed since the undo wrote it.", "这类键在撤销写入之后又发生了变化。")
        }
        Skip::TooLarge => {
            Text::new("Such a key exceeds etcd's limit for a request.", "这类键超出了 etcd 的请求大小上限。")
        }
        Skip::Removed => Text::new("Kubernetes removed such an object again.", "Kubernetes 再次移除了这类对象。"),
        Skip::ChangedSince => Text::new(
            "A person or a controller, such as an autoscaler, changed such a key again, and reverting it would lose that edit.",
            "这类键之后又被他人或控制器（例如自动扩缩器）修改过，还原会丢失那次修改。",
        ),
        Skip::ChangedAgain => {
            Text::new("Another program changed such an object again.", "其他程序再次修改了这类对象。")
        }
        Skip::Kubernetes(Hazard::Recreated) => {
            Text::new("Its controller has already created such an object again.", "控制器已经重新创建了这类对象。")
        }
        Skip::Kubernetes(Hazard::Created) => Text::new(
            "Removing the key of a created object would bypass its finalizers, so kubectl should delete it.",
            "直接移除新建对象的键会绕过其 finalizer，因此应使用 kubectl 删除。",
        ),
        Skip::Kubernetes(Hazard::Helm) => Text::new(
            "Helm should revert its own release. Otherwise its hooks would not run, and two revisions could be marked as deployed.",
            "应由 Helm 回滚其 release，否则钩子不会运行，还可能出现两个处于 deployed 状态的版本。",
        ),
        Skip::Kubernetes(Hazard::Immutable) => Text::new(
            "The API server must check a change of a claim, a volume, a Pod's spec or the addresses of a Service or a Node, and refuses one of immutable data. `--values` shows the earlier state.",
            "PVC、卷、Pod 的 spec 以及 Service 或 Node 地址的修改必须经过 API 服务器校验，不可变的数据则不允许修改。`--values` 可显示先前的状态。",
        ),
        Skip::Kubernetes(Hazard::Opaque) => Text::new(
            "Such an object is encrypted or in an unknown form. Its generation cannot be raised, so its controller might ignore the update. Change it with kubectl.",
            "这类对象已加密或格式未知，无法递增其 generation，其控制器可能会忽略此次更新。请使用 kubectl 修改。",
        ),
        Skip::Kubernetes(Hazard::BackendMissing) => Text::new(
            "Such a webhook fails closed, and its backend is not known to be ready. It could block every Pod, including its own.",
            "这类 webhook 在调用失败时会拒绝请求，而其后端尚未确认就绪。它可能阻止创建任何 Pod，包括它自己的 Pod。",
        ),
        Skip::Kubernetes(Hazard::Excluded) => Text::new("They were excluded.", "这些对象已被排除。"),
        Skip::Kubernetes(Hazard::StaleState) => Text::new(
            "Controllers and kubelets keep Pods, ReplicaSets, expiring Jobs, endpoints, Events, Leases and Nodes current, so an old copy would be wrong.",
            "Pod、ReplicaSet、会过期的 Job、端点、Event、Lease 和 Node 由控制器和 kubelet 实时维护，旧副本与实际不符。",
        ),
        Skip::Kubernetes(Hazard::Internal) => Text::new(
            "The API server or the distribution maintains these records itself.",
            "这些记录由 API 服务器或发行版自行维护。",
        ),
        Skip::Kubernetes(Hazard::Conflict) => Text::new(
            "Conflict: a live object has the same name and another UID, because it was created again. It is kept.",
            "冲突：已有同名但 UID 不同的对象（被重新创建过），该对象会保留。",
        ),
        Skip::Kubernetes(Hazard::BeingDeleted) => Text::new(
            "At the target, such an object was already marked for deletion, so Kubernetes would delete it again. Choose an earlier target.",
            "这类对象在目标时刻已被标记删除，写回后会再次被 Kubernetes 删除。请选择更早的目标。",
        ),
        Skip::Kubernetes(Hazard::Terminating) => Text::new(
            "The namespace or the CRD is Terminating, so Kubernetes would delete the objects again. `--namespace NAME` or `--object crd/NAME` stops that deletion first.",
            "命名空间或 CRD 处于 Terminating 状态，对象写回后会再次被删除。`--namespace NAME` 或 `--object crd/NAME` 会先中止该删除。",
        ),
        Skip::Kubernetes(Hazard::Encryption) => Text::new(
            "No live object of that kind has the same encryption key or storage format, which may have been retired. One value that the API server cannot read fails every list of the kind. Add the key or the format to its configuration first.",
            "同类的现有对象都没有使用相同的加密密钥或存储格式，它可能已停用。只要有一个值无法读取，该类型的所有列表请求都会失败。请先把该密钥或格式加回 API 服务器的配置。",
        ),
        Skip::Kubernetes(Hazard::Version) => Text::new(
            "The CRD or the API server would not have the version that objects are stored in. One such object fails every list of its kind. Add the version to the CRD first.",
            "CRD 或 API 服务器将不支持对象的存储版本。只要有一个这样的对象，该类型的所有列表请求都会失败。请先把该版本加回 CRD。",
        ),
        Skip::Kubernetes(Hazard::NamespaceMissing) => Text::new(
            "The namespace does not exist. `--namespace NAME` brings it back with its objects.",
            "命名空间不存在。`--namespace NAME` 可将其连同对象一起恢复。",
        ),
        Skip::Kubernetes(Hazard::DefinitionMissing) => Text::new(
            "The CRD does not exist. `--object crd/NAME` brings it back with its resources.",
            "CRD 不存在。`--object crd/NAME` 可将其连同资源一起恢复。",
        ),
        Skip::Kubernetes(Hazard::OwnerMissing) => Text::new(
            "The owner would not exist, so the garbage collector would delete such an object. `--object KIND/NAME` brings back an owner with what it owned.",
            "其所有者将不存在，这类对象会被垃圾回收器删除。`--object KIND/NAME` 可将所有者连同其拥有的对象一起恢复。",
        ),
        Skip::Kubernetes(Hazard::ClaimMissing) => Text::new(
            "The volume's claim is missing or cannot be checked. Without it, Kubernetes would delete the volume's data at once. `--object pvc/NAME --allow volume-missing` puts back both.",
            "卷的 PVC 不存在或无法核实。缺少 PVC 时，Kubernetes 会立即删除卷中的数据。`--object pvc/NAME --allow volume-missing` 可将两者一起恢复。",
        ),
        Skip::Kubernetes(Hazard::VolumeMissing) => Text::new(
            "The claim's volume was deleted or has another claim. etcd cannot bring back a deleted volume's data. A StatefulSet will create a new, empty claim. If the disk still exists, put back the claim and its volume in this undo.",
            "PVC 对应的卷已被删除或已绑定其他 PVC。etcd 无法恢复已删除卷中的数据。StatefulSet 会创建新的空 PVC。如果磁盘仍在，请在本次撤销中将 PVC 与卷一起恢复。",
        ),
        Skip::Kubernetes(Hazard::VolumeData) => Text::new(
            "Removing such an object would make Kubernetes delete a volume's data, or leave a claim without its volume.",
            "移除这类对象会导致 Kubernetes 删除卷中的数据，或使 PVC 失去其卷。",
        ),
        Skip::Kubernetes(Hazard::NotEmpty) => Text::new(
            "Other objects would remain in the namespace or of the CRD, and could not be changed without it.",
            "该命名空间或 CRD 下还有其他对象，移除后这些对象将无法修改。",
        ),
        Skip::Kubernetes(Hazard::AddressInUse) => Text::new(
            "Another Service has its node port or its cluster IP. Change or delete that Service first.",
            "其节点端口或集群 IP 已被另一个 Service 占用。请先修改或删除那个 Service。",
        ),
    };
    let flag = if Skip::overridable_reasons().any(|allowable| allowable == skip) {
        text!(" `--allow {word}` overrides this.", "`--allow {word}` 可强制执行。")
    } else {
        Text::default()
    };
    text!([why, flag], "Leaving out {count} ({names}). {why}{flag}", "跳过 {count} 个（{names}）。{why}{flag}")
}

fn describe_caution(caution: Caution, sample: &Sample) -> Text {
    let (problem, advice) = match caution {
        Caution::RunsAgain => (
            Text::new("Unfinished Jobs would run again", "未完成的 Job 会再次运行"),
            Text::new("`--exclude jobs` leaves them out.", "`--exclude jobs` 可将其排除。"),
        ),
        Caution::Scheduled => (
            Text::new(
                "CronJobs would run again, and may start a missed run at once",
                "CronJob 会恢复调度，并可能立即补上错过的一次运行",
            ),
            Text::new("`--exclude cronjobs` leaves them out.", "`--exclude cronjobs` 可将其排除。"),
        ),
        Caution::StartsPods => (
            Text::new("Workloads and autoscalers would start or replace Pods", "工作负载和自动扩缩器会启动或替换 Pod"),
            Text::new("`--exclude KIND/NAME` leaves one out.", "`--exclude KIND/NAME` 可排除其中某个。"),
        ),
        Caution::Reconciled => (
            Text::new(
                "Operators would act on custom resources, and may repeat a task such as a backup or a restore",
                "Operator 会处理这些自定义资源，并可能重复执行备份、恢复等任务",
            ),
            Text::new("`--exclude KIND/NAME` leaves one out.", "`--exclude KIND/NAME` 可排除其中某个。"),
        ),
        Caution::Enforced => (
            Text::new(
                "Webhooks, APIServices, policies and quotas would apply again, and can refuse requests or traffic",
                "webhook、APIService、策略和配额将重新生效，可能拒绝请求或流量",
            ),
            Text::new("`--exclude KIND/NAME` leaves one out.", "`--exclude KIND/NAME` 可排除其中某个。"),
        ),
        Caution::Routes => (
            Text::new("Services and Ingresses would accept traffic again", "Service 和 Ingress 将重新接收流量"),
            Text::new("A load balancer may get another address.", "负载均衡器的地址可能会改变。"),
        ),
        Caution::Synced => (
            Text::new("Argo CD or Flux may apply the change again", "Argo CD 或 Flux 可能再次应用该变更"),
            Text::new("Revert it in Git, or suspend the sync first.", "请在 Git 中还原，或先暂停同步。"),
        ),
        Caution::KeepsControlled => (
            Text::new(
                "Replicas or automatic taints have changed since, and keep their current values",
                "副本数或自动污点在此之后发生了变化，将保持当前值",
            ),
            Text::new("The other fields are reverted.", "其余字段会被还原。"),
        ),
        Caution::MarkUnknown => (
            Text::new(
                "Objects that cannot be read may already have been marked for deletion",
                "无法读取的对象当时可能已被标记删除",
            ),
            Text::new(
                "Check their deletionTimestamp with kubectl afterwards. If it is set, reverse the undo and choose an earlier target.",
                "撤销后请用 kubectl 检查其 deletionTimestamp。如已设置，请反向执行此次撤销并选择更早的目标。",
            ),
        ),
        Caution::GrantsAccess => (
            Text::new("Roles, bindings, accounts and tokens would be valid again", "角色、绑定、账号和令牌将重新生效"),
            Text::new(
                "If one was deleted to end access, leave it out with `--exclude KIND/NAME`.",
                "如果其中有为收回权限而删除的，请用 `--exclude KIND/NAME` 排除。",
            ),
        ),
        Caution::Disk => (
            Text::new("etcd cannot bring back a deleted volume's data", "etcd 无法恢复已删除卷中的数据"),
            Text::new("Check that the disk still exists.", "请确认磁盘仍然存在。"),
        ),
        Caution::NodePort => (
            Text::new(
                "The API server reserves node ports again only after some minutes",
                "API 服务器要过几分钟才会重新预留节点端口",
            ),
            Text::new("Until then, a new Service can take them.", "在此之前，新的 Service 可能占用这些端口。"),
        ),
        Caution::Unverified => (
            Text::new(
                "It is unknown whether the API server can read these objects, because there is nothing to compare their encryption key or version with",
                "没有可供比对加密密钥或版本的对象，因此无法确定 API 服务器能否读取这些对象",
            ),
            Text::new(
                "If listing their kind fails afterwards, reverse the undo.",
                "如果之后该类型的列表请求失败，请反向执行此次撤销。",
            ),
        ),
        Caution::OwnerUnknown => (
            Text::new(
                "The owners of encrypted objects are unknown, so these are included because they have been deleted since",
                "加密对象的所有者无法得知；以下对象在目标时刻之后被删除，因此一并恢复",
            ),
            Text::new("`--exclude KIND/NAME` leaves one out.", "`--exclude KIND/NAME` 可排除其中某个。"),
        ),
        Caution::NotIncluded => (
            Text::new(
                "Cluster-scoped objects that were deleted since the target are not included",
                "目标时刻之后被删除的集群级对象不包含在内",
            ),
            Text::new("`--object KIND/NAME` brings one back.", "`--object KIND/NAME` 可恢复其中某个。"),
        ),
        Caution::BarePod => (
            Text::new("No controller will replace Pods without an owner", "没有所有者的 Pod 不会由控制器重建"),
            Text::new(
                "`--values` shows them, so that you can create them again.",
                "`--values` 可显示其内容，以便重新创建。",
            ),
        ),
        Caution::Owned => (
            Text::new(
                "The garbage collector remembers deleted owners, and may collect their objects later",
                "垃圾回收器会记住已删除的所有者，之后可能回收其对象",
            ),
            Text::new("Restart kube-controller-manager after the undo.", "请在撤销之后重启 kube-controller-manager。"),
        ),
        Caution::BeforeOwner => (
            Text::new(
                "In key order, the garbage collector may delete objects that arrive before their owners",
                "按键的顺序写入时，先于所有者写入的对象可能被垃圾回收器删除",
            ),
            Text::new("Use the Order `dependencies`.", "请将 Order 设为 `dependencies`。"),
        ),
    };
    let (count, names) = (sample.count, join_sample_names(sample));
    text!([advice, problem], "{problem} ({count}: {names}). {advice}", "{problem}（{count} 个：{names}）。{advice}")
}

pub(super) fn for_plan(summary: &Summary, request: &Request, room: QuotaEstimate) -> Vec<Text> {
    let sentence = |applies: bool, text: Text| applies.then_some(text);
    let is_recreated =
        |group: &Group| group.operation == Operation::Create && group.kind.is_none() && group.skip.is_none();
    let general = [
        sentence(
            summary.matched == 0 && request.reverse.is_none(),
            text!(
                "No key matched, neither now nor at the target. Check the key or the prefix.",
                "无论现在还是在目标时刻，都没有匹配的键。请检查键或前缀。"
            ),
        ),
        sentence(
            summary.stops_deletion,
            text!(
                "The deletion is still under way, and the undo stops it first. Do not remove finalizers to finish it: that may delete volumes. \
             If a namespace was terminating, restart kube-controller-manager afterwards, or its Pods may not be replaced.",
                "删除仍在进行，撤销会先将其中止。请勿通过移除 finalizer 来完成删除，那样可能会删除卷。如果命名空间曾处于 Terminating 状态，请在撤销后重启 kube-controller-manager，否则其中的 Pod 可能不会重建。"
            ),
        ),
        sentence(
            summary.groups.iter().any(is_recreated),
            text!(
                "Only the keys come back. If their program also deleted data outside etcd, such as the contents of files, restore that too.",
                "恢复的只有键。如果使用这些键的程序还删除了 etcd 之外的数据（例如文件内容），请一并恢复那些数据。"
            ),
        ),
        sentence(
            room.is_assumed && room.needed > 0,
            text!(
                "The cluster's quota is unknown, so the room for this undo was checked against etcd's default of 2 GiB.",
                "集群的配额未知，因此按 etcd 的默认配额 2 GiB 检查了此次撤销所需的空间。"
            ),
        ),
        sentence(
            room.free.is_none() && room.needed > 0,
            text!(
                "The cluster's quota is unknown, so the room for this undo was not checked.",
                "集群的配额未知，因此未检查此次撤销所需的空间。"
            ),
        ),
    ];
    let skipped = summary.skipped.iter().map(|(skip, sample)| describe_skipped(*skip, sample));
    let cautions = summary.cautions.iter().map(|(kind, sample)| describe_caution(*kind, sample));
    general.into_iter().flatten().chain(skipped).chain(cautions).chain(describe_untouched_keys(summary)).collect()
}

fn describe_untouched_keys(summary: &Summary) -> impl Iterator<Item = Text> {
    let named = |sample: &Sample| (sample.count > 0).then(|| (sample.count, join_sample_names(sample)));
    let marked = named(&summary.marked).map(|(count, names)| {
        text!(
            "Objects that were marked before the target are still being deleted ({count}: {names}). \
                 `--object KIND/NAME` without a target stops such a deletion, and `--exclude KIND/NAME` accepts it.",
            "在目标时刻之前已被标记的对象仍在删除中（{count} 个：{names}）。\
                 不指定目标的 `--object KIND/NAME` 可中止其删除，`--exclude KIND/NAME` 则表示接受该删除。"
        )
    });
    let edited = named(&summary.edited).map(|(count, names)| {
        text!(
            "Keys that were edited after the target differ, and are left alone ({count}: {names}).",
            "目标时刻之后被修改的键与目标不同，将保持不变（{count} 个：{names}）。"
        )
    });
    let added = named(&summary.added).map(|(count, names)| {
        text!(
            "Keys that were created after the target are left alone ({count}: {names}).",
            "目标时刻之后创建的键将保持不变（{count} 个：{names}）。"
        )
    });
    [marked, edited, added].into_iter().flatten()
}
