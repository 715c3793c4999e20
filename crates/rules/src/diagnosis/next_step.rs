//! The command that gets an instance out of a state that cetcd cannot fix by itself. See `docs/design/next-steps.md`.

use cetcd_core::{
    Instance, InstanceId, Status, Task,
    base::clock::is_over,
    desired::migration::Migration,
    recorded::{
        recovery::QuorumState,
        status::{Lack, MemberRecord},
    },
    report::{
        condition::{Condition, ConditionKind, for_instance, is_passing},
        reason::Fact,
        suggestion::{Data, RestoreStep, Suggestion},
    },
};
use jiff::{SignedDuration, Timestamp};

use crate::{changes::cancel::spec_without, diagnosis::restore_step, plan::restore::awaits_backup};

/// How long members that may have data are given to come back, before the status suggests giving up on them.
const MEMBERS_MAY_RETURN: SignedDuration = SignedDuration::from_secs(60);

/// What the owner should do next. The API accepts the request in the state that the step was computed for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NextStep {
    /// Wait for the restore or the forced recovery that is running.
    Wait,
    /// Wait for an election or the end of a planned stop.
    AwaitMembers,
    /// Wait until the intact database of a damaged member is stored as a snapshot.
    AwaitSalvage,
    /// Restore that snapshot, which has the newest data.
    RecoverSalvage,
    /// Find out why members that may still have data are down.
    ReadLogs,
    /// Save the data of members that belong to another cluster, because no backup may have it.
    SaveMemberData,
    /// Raise the memory limit at which members are killed.
    RaiseMemory,
    /// Cancel the open change, which blocks a higher memory limit.
    CancelForMemory {
        /// The ID of its task.
        task: String,
    },
    /// Find out why requests time out although the cluster has a leader.
    CheckLoad,
    /// Change the quota or policy by which Kubernetes refuses a member's pod.
    AdmitPod,
    /// Uncordon the node that an evicted member waits for.
    Uncordon,
    /// Look at both sides of the open migration.
    ReadMigration,
    /// Renew the prepaid period.
    Renew,
    /// End the pause.
    Resume,
    /// Supply the password of the etcd user root.
    SupplyPassword,
    /// Cancel a change that is failing.
    Cancel {
        /// The ID of its task.
        task: String,
    },
    /// Cancel a restore that fails before it has its safety backup.
    CancelRestore {
        /// The ID of its task.
        task: String,
    },
    /// Cancel a hibernation that fails before it has its final backup.
    CancelHibernation {
        /// The ID of its task.
        task: String,
    },
    /// Force a new cluster from the best survivor.
    Recover,
    /// The same while a restore waits for its safety backup. The recovery withdraws the restore.
    RecoverBeforeRestore,
    /// Restore a backup, because no member can serve the data.
    Restore(RestoreStep),
    /// Restore the writes that a serving cluster has lost.
    RestoreLostWrites(RestoreStep),
    /// The same for an attached cluster, whose data cetcd does not replace.
    CopyLostWrites(RestoreStep),
    /// Find out why an attached cluster cannot be reached. The restore is for a cluster that is lost for good.
    CheckAccess(RestoreStep),
    /// Continue without the writes that the cluster has lost, because no backup has them.
    AcceptLoss,
    /// Turn off deletion protection, so that the instance can be deleted.
    Unprotect,
    /// Delete the instance.
    Delete,
}

/// The facts from [`Restorable`](crate::backups::restorable::Restorable) that the next step depends on, apart from the snapshots.
#[derive(Debug, Clone, Copy, Default)]
pub struct Outlook<'a> {
    /// The restore of the newest data, if there is any.
    pub newest: Option<&'a RestoreStep>,
    /// Whether the archive has data, or may have some.
    pub has_archive: bool,
    /// The revision of the newest data, unless that was written after a rollback.
    pub before_fall: Option<i64>,
    /// Whether the newest data is the snapshot of a [salvaged](cetcd_core::recorded::salvage) database.
    pub is_salvaged: bool,
}

impl Outlook<'_> {
    fn needs_acceptance(self) -> bool {
        self.newest.is_some_and(RestoreStep::accepts_loss)
    }
}

/// Everything that the next step depends on.
#[derive(Debug, Clone, Copy)]
pub struct Situation<'a> {
    /// The desired state.
    pub instance: &'a Instance,
    /// The current status.
    pub status: &'a Status,
    /// The open task that changes the instance.
    pub task: Option<&'a Task>,
    /// The names of the instance's snapshots that can be restored in place.
    pub snapshots: &'a [&'a str],
    /// The rest of what can be restored.
    pub outlook: Outlook<'a>,
    /// The time.
    pub now: Timestamp,
}

impl Situation<'_> {
    /// Returns `None` if the instance needs nobody, or if the advice of its conditions says all.
    pub fn next_step(&self) -> Option<NextStep> {
        let spec = &self.instance.spec;
        if spec.requests.deleting {
            return None;
        }
        // Every request but a deletion is refused or has no effect while the instance is isolated or paused.
        match self.remedy() {
            Some(NextStep::Delete) if spec.meta.deletion_protection => Some(NextStep::Unprotect),
            Some(NextStep::Delete) => Some(NextStep::Delete),
            _ if self.status.isolated_since.is_some() => Some(NextStep::Renew),
            _ if spec.meta.pause.is_some() => Some(NextStep::Resume),
            remedy => remedy,
        }
    }

    fn remedy(&self) -> Option<NextStep> {
        let Self { instance, status, task, .. } = *self;
        // The source may be serving where cetcd cannot see it, so neither a recovery nor a restore is suggested.
        if Migration::with_source(instance, status).is_some() {
            return Some(NextStep::ReadMigration);
        }
        if let Some(halt) = status.halted(instance) {
            return Some(if halt.lacks == Lack::Data { self.without_data() } else { NextStep::Delete });
        }
        // Before quorum: members that reject the login can look as if they were down.
        if awaits_password(status) {
            return Some(NextStep::SupplyPassword);
        }
        // No recovery or restore can start a member that has no pod.
        if status.quorum != QuorumState::Held && refused_member(status).is_some_and(|member| member.identity.is_some())
        {
            return Some(NextStep::AdmitPod);
        }
        if let Some(step) = self.after_oom_kill() {
            return Some(step);
        }
        let is_restoring = status.restore_under_way(instance).is_some();
        // The safety backup is the only step of a restore that needs the old cluster.
        let needs_backup = awaits_backup(instance, status);
        if status.quorum != QuorumState::Held && (!is_restoring || needs_backup) {
            return match self.without_quorum() {
                Some(NextStep::ReadLogs) if crate::diagnosis::cordon::has_stranded_member(status) => {
                    Some(NextStep::Uncordon)
                }
                Some(NextStep::Recover) if needs_backup => Some(NextStep::RecoverBeforeRestore),
                step => step,
            };
        }
        let can_be_cancelled = |task: &&Task| task.is_failing() && spec_without(task, instance, Some(status)).is_ok();
        let cancel = task.filter(can_be_cancelled).map(|task| task.id.clone());
        let needs_final_backup =
            instance.spec.cluster.hibernate.is_some_and(|request| !request.skip_backup) && status.hibernation.is_none();
        let cancel = cancel.map(|task| match (needs_backup, needs_final_backup) {
            (true, _) => NextStep::CancelRestore { task },
            (_, true) => NextStep::CancelHibernation { task },
            _ => NextStep::Cancel { task },
        });
        let is_restarting = status.is_interrupted(ConditionKind::MembersHealthy);
        let step = cancel.or(refused_member(status).map(|_| NextStep::AdmitPod));
        step.or(is_restoring.then_some(NextStep::Wait))
            .or_else(|| if instance.spec.hosting.is_hosted() { self.after_fall() } else { self.for_attached() })
            .or(is_restarting.then_some(NextStep::AwaitMembers))
    }

    /// A recovery or a restore would start the members with the same memory limit.
    fn after_oom_kill(&self) -> Option<NextStep> {
        let Self { instance, status, task, .. } = *self;
        let failing = status.conditions.iter().filter(|one| !one.holds);
        failing.flat_map(|one| one.reason.facts()).find(|fact| matches!(fact, Fact::OomKilled { .. }))?;

        let Some(task) = task else { return Some(NextStep::RaiseMemory) };
        spec_without(task, instance, Some(status)).is_ok().then(|| NextStep::CancelForMemory { task: task.id.clone() })
    }

    fn after_fall(&self) -> Option<NextStep> {
        let Self { instance, status, snapshots, outlook, .. } = *self;
        // A hibernated instance cannot be restored in place.
        let can_choose = status.history.is_hosted() && instance.spec.cluster.hibernate.is_none();
        let fall = status.history.fall.as_ref().filter(|_| can_choose)?;
        // The archive may have more of the lost writes than that snapshot.
        let can_compare = outlook.has_archive && fall.snapshot().is_some_and(|name| snapshots.contains(&name));
        if outlook.before_fall.is_some_and(|revision| can_compare || fall.is_undone_by(revision)) {
            return Some(NextStep::RestoreLostWrites(self.restore_newest()));
        }
        match fall.snapshot().filter(|name| snapshots.contains(name)) {
            Some(name) => Some(NextStep::RestoreLostWrites(self.restore(Data::Snapshot(name.to_owned())))),
            None => (!outlook.needs_acceptance()).then_some(NextStep::AcceptLoss),
        }
    }

    fn for_attached(&self) -> Option<NextStep> {
        let Self { status, snapshots, outlook, .. } = *self;
        let Some(fall) = &status.history.fall else {
            let is_lost =
                status.conditions.iter().any(|one| one.kind == ConditionKind::ClusterAccessible && !one.holds);
            return outlook.newest.filter(|_| is_lost).cloned().map(NextStep::CheckAccess);
        };
        // The archive keeps the two histories apart even if their revisions do not.
        if outlook.before_fall.is_some_and(|revision| outlook.has_archive || fall.is_undone_by(revision)) {
            return Some(NextStep::CopyLostWrites(self.restore_newest()));
        }
        let name = fall.snapshot().filter(|name| snapshots.contains(name))?;
        Some(NextStep::CopyLostWrites(self.restore(Data::Snapshot(name.to_owned()))))
    }

    fn restore(&self, data: Data) -> RestoreStep {
        RestoreStep { data, into: restore_step::destination(Some((self.instance, self.status))) }
    }

    /// If the records show no data, the restore may still find some in storage.
    fn restore_newest(&self) -> RestoreStep {
        self.outlook.newest.cloned().unwrap_or_else(|| self.restore(Data::LATEST))
    }

    fn without_quorum(&self) -> Option<NextStep> {
        let Self { instance, status, now, .. } = *self;
        let Some(loss) = status.quorum.loss() else {
            let mut facts = status.activity.iter().flat_map(|activity| activity.reason.facts());
            let is_hopeless = facts.any(|fact| matches!(fact, Fact::SurvivorLostItsData { .. }));
            return Some(match (status.salvage(), status.recovery_failure()) {
                (Some(found), _) if found.snapshot.is_none() => NextStep::AwaitSalvage,
                (Some(_), _) if self.outlook.is_salvaged && !self.outlook.needs_acceptance() => {
                    NextStep::RecoverSalvage
                }
                (None, None) if !is_hopeless => NextStep::Wait,
                // The check of a large database may still be running.
                (None, Some(failed)) if !is_hopeless && !is_over(failed.at, MEMBERS_MAY_RETURN, now) => {
                    NextStep::ReadLogs
                }
                _ => self.without_data(),
            });
        };
        let reports = |fact: Fact| status.conditions.iter().any(|one| one.reason.facts().contains(&fact));
        if reports(Fact::DataOfLaterCluster) {
            return Some(NextStep::SaveMemberData);
        }
        if reports(Fact::DataOfOtherCluster) {
            // Without a backup, the members have the only data that is left.
            return Some(
                Some(self.without_data()).filter(|step| *step != NextStep::Delete).unwrap_or(NextStep::SaveMemberData),
            );
        }
        if status.is_interrupted(ConditionKind::Quorum) {
            return Some(NextStep::AwaitMembers);
        }
        match status.salvage().filter(|_| status.restore_under_way(instance).is_none()) {
            Some(found) if found.snapshot.is_none() => return Some(NextStep::AwaitSalvage),
            Some(_) if self.outlook.is_salvaged && !self.outlook.needs_acceptance() => {
                return Some(NextStep::RecoverSalvage);
            }
            Some(_) if loss.survivors.is_empty() && loss.unresponsive.len() == status.intact_databases.len() => {
                return Some(self.without_data());
            }
            _ => {}
        }
        // A forced recovery cannot start from damaged files.
        let is_damaged = |member: u32| {
            let mut facts = status.conditions.iter().flat_map(|condition| condition.reason.facts());
            facts.any(|fact| matches!(fact, Fact::EndsOverItsData { ordinal, .. } if *ordinal == member))
        };
        if !loss.survivors.iter().all(|survivor| is_damaged(survivor.ordinal)) {
            if loss.has_led_majority() {
                return Some(NextStep::CheckLoad);
            }
            let is_requested = status.is_recovery_requested(instance);
            return loss.is_recoverable().then_some(if is_requested { NextStep::Wait } else { NextStep::Recover });
        }
        let is_unknown = status.conditions.iter().any(|condition| {
            !condition.holds && matches!(condition.kind, ConditionKind::MembersObserved | ConditionKind::DataReadable)
        });
        let mut facts = status.conditions.iter().flat_map(|condition| condition.reason.facts());
        let is_busy = facts.any(|fact| matches!(fact, Fact::MakesProgress { .. } | Fact::BusyWithoutProgress { .. }));
        let is_lost = loss.is_total() || (!is_unknown && !is_busy && is_over(loss.since, MEMBERS_MAY_RETURN, now));
        Some(if is_lost { self.without_data() } else { NextStep::ReadLogs })
    }

    fn without_data(&self) -> NextStep {
        let Self { instance, status, snapshots, .. } = *self;
        // The owner has already chosen a snapshot, which need not be the newest.
        let waiting = status.restore_under_way(instance).filter(|_| awaits_backup(instance, status));
        let chosen = waiting.map(|restore| &restore.snapshot).filter(|name| snapshots.contains(&name.as_str()));
        match chosen {
            Some(name) => NextStep::Restore(RestoreStep::in_place(Data::Snapshot(name.clone()), true)),
            None if snapshots.is_empty() && !self.outlook.has_archive && self.outlook.newest.is_none() => {
                NextStep::Delete
            }
            None => NextStep::Restore(self.restore_newest()),
        }
    }
}

/// Whether the cluster rejects every root password that cetcd knows.
pub fn awaits_password(status: &Status) -> bool {
    let failing = status.conditions.iter().filter(|one| one.kind == ConditionKind::Reconciled && !one.holds);
    failing.flat_map(|condition| condition.reason.facts()).any(|fact| *fact == Fact::AwaitsRootPassword)
}

/// The member whose pod or claim Kubernetes refuses to create.
fn refused_member(status: &Status) -> Option<&MemberRecord> {
    let failing = status.conditions.iter().filter(|one| one.kind == ConditionKind::Reconciled && !one.holds);
    failing.flat_map(|condition| condition.reason.facts()).find_map(|fact| match fact {
        Fact::PodRefused { ordinal } => status.member(*ordinal),
        _ => None,
    })
}

impl NextStep {
    /// Returns the step that replaces the general advice of a failing condition. `step` is that of the whole instance.
    pub fn for_condition<'a>(condition: &Condition, step: Option<&'a Self>) -> Option<&'a Self> {
        if condition.is_planned() {
            return Some(&Self::AwaitMembers);
        }
        // Waiting does not help a member that has a fault of its own.
        step.filter(|step| {
            step.answers(condition.kind) && (**step != Self::AwaitMembers || is_passing(&condition.reason))
        })
    }

    /// Whether the step replaces the general advice of a failing condition. Causes such as a full disk keep their own.
    pub fn answers(&self, kind: ConditionKind) -> bool {
        let is_about_cluster = kind.is_about_serving() || kind == ConditionKind::Reconciled;
        match self {
            Self::ReadMigration => {
                is_about_cluster
                    || kind.is_vital()
                    || matches!(
                        kind,
                        ConditionKind::HistoryKept
                            | ConditionKind::QuotaLeft
                            | ConditionKind::Fragmentation
                            | ConditionKind::CertificatesFresh
                            | ConditionKind::ClientCertificatesValid
                            | ConditionKind::VersionSupported
                    )
            }
            Self::SupplyPassword | Self::AdmitPod | Self::Restore(_) | Self::Unprotect | Self::Delete => {
                is_about_cluster
            }
            Self::RestoreLostWrites(_) | Self::CopyLostWrites(_) | Self::AcceptLoss => {
                kind == ConditionKind::HistoryKept
            }
            Self::RaiseMemory | Self::CancelForMemory { .. } => kind.is_about_serving(),
            Self::Uncordon => is_about_cluster || kind == ConditionKind::MembersObserved,
            Self::CheckAccess(_) => kind == ConditionKind::ClusterAccessible,
            Self::AwaitMembers => matches!(kind, ConditionKind::Quorum | ConditionKind::MembersHealthy),
            Self::Wait
            | Self::AwaitSalvage
            | Self::RecoverSalvage
            | Self::ReadLogs
            | Self::SaveMemberData
            | Self::CheckLoad
            | Self::Renew
            | Self::Resume
            | Self::Recover
            | Self::RecoverBeforeRestore => kind == ConditionKind::Quorum,
            Self::Cancel { .. } | Self::CancelRestore { .. } | Self::CancelHibernation { .. } => {
                kind == ConditionKind::Reconciled
            }
        }
    }

    /// The step as data for clients.
    pub fn suggestion(&self) -> Suggestion {
        match self {
            Self::Wait => Suggestion::Tasks,
            Self::ReadLogs | Self::SaveMemberData | Self::CheckLoad | Self::AwaitMembers => Suggestion::Logs,
            Self::AdmitPod => Suggestion::Events,
            Self::CheckAccess(_) | Self::AwaitSalvage | Self::Uncordon => Suggestion::Status,
            Self::ReadMigration => Suggestion::MigrationStatus,
            Self::RaiseMemory => Suggestion::RaiseMemory,
            Self::Renew => Suggestion::Renew,
            Self::Resume => Suggestion::Resume,
            Self::SupplyPassword => Suggestion::SetPassword,
            Self::Cancel { task }
            | Self::CancelRestore { task }
            | Self::CancelHibernation { task }
            | Self::CancelForMemory { task } => Suggestion::Cancel(task.clone()),
            Self::Recover | Self::RecoverBeforeRestore | Self::RecoverSalvage => Suggestion::Recover,
            Self::Restore(restore) | Self::RestoreLostWrites(restore) | Self::CopyLostWrites(restore) => {
                Suggestion::Restore(restore.clone())
            }
            Self::AcceptLoss => Suggestion::AcceptLoss,
            Self::Unprotect => Suggestion::Unprotect,
            Self::Delete => Suggestion::Delete,
        }
    }

    /// The restore that the advice names.
    pub fn restore(&self) -> Option<&RestoreStep> {
        match self {
            Self::Restore(restore)
            | Self::RestoreLostWrites(restore)
            | Self::CopyLostWrites(restore)
            | Self::CheckAccess(restore) => Some(restore),
            _ => None,
        }
    }

    /// The command line.
    pub fn command(&self, id: &InstanceId) -> String {
        self.suggestion().command(id)
    }

    /// The command with its explanation, in English and in Chinese.
    pub fn advice(&self, id: &InstanceId) -> [String; 2] {
        let texts = match self {
            Self::Recover => [
                "If the members that are down cannot be brought back, run COMMAND{remark}. It shows which data a forced recovery would keep, and changes nothing until you add `--yes`.",
                "若故障成员无法恢复，请执行 COMMAND{remark}。它会显示强制恢复将保留哪些数据，加上 `--yes` 之后才会正式执行。",
            ],
            Self::Wait => [
                "A restore or a forced recovery is in progress. Follow it with COMMAND. If it keeps failing, fix the cause or restore another snapshot, which replaces it.",
                "正在从快照恢复或强制恢复，可用 COMMAND 查看进度。若持续失败，请排除原因，或恢复其他快照以取代它。",
            ],
            Self::AwaitMembers => [
                "No action is needed. cetcd reports a fault if this takes too long, and COMMAND shows the progress.",
                "无需处理。若耗时过长，cetcd 会报告故障。可用 COMMAND 查看进度。",
            ],
            Self::AwaitSalvage => [
                "Wait until the intact database is saved, and do not delete the member's files. If saving it fails, COMMAND shows why. It needs writable backup storage and disk space for one copy.",
                "请等待完好的数据库保存完成，不要删除该成员的文件。若保存失败，可用 COMMAND 查看原因。保存需要可写的备份存储，以及足够容纳一份副本的磁盘空间。",
            ],
            Self::RecoverSalvage => [
                "That database is the newest data. Run COMMAND to restart the cluster from it. The command changes nothing until you add `--yes`, and keeps the damaged files in quarantine.",
                "该数据库是最新的数据。请执行 COMMAND 以它重建集群。加上 `--yes` 之后才会正式执行，损坏的文件会被隔离保留。",
            ],
            Self::SaveMemberData => [
                "The members may have data that no backup has. Save a snapshot from one of them, and import it as a new instance. To find their client URLs, run COMMAND.",
                "成员可能持有任何备份都没有的数据。请从其中一个成员保存快照，并导入为新实例。可执行 COMMAND 查找成员的客户端地址。",
            ],
            Self::RaiseMemory => [
                "An OOM kill loses no data, and cetcd restarts the member. If it is killed again, raise its memory limit with COMMAND, and check that the host has that much free memory.",
                "被 OOM killer 终止不会丢失数据，cetcd 会重启该成员。若它再次被终止，请用 COMMAND 提高内存上限，并确认主机有足够的空闲内存。",
            ],
            Self::CancelForMemory { .. } => [
                "An OOM kill loses no data. If the current change raises the memory limit enough, wait for it. Otherwise cancel it with COMMAND, and then set a higher limit.",
                "被 OOM killer 终止不会丢失数据。若当前变更已将内存上限提高到足够的值，请等待它完成。否则请用 COMMAND 取消该变更，再设置更高的上限。",
            ],
            Self::ReadLogs => [
                "No member is reachable, but some may still have their data. Run COMMAND to see why they are down. If they are lost for good, restore a snapshot.",
                "所有成员都无法连接，但部分成员可能仍有数据。请用 COMMAND 查看原因。若它们已彻底丢失，请从快照恢复。",
            ],
            Self::CheckLoad => [
                "A majority of the members is reachable and reports a leader, so a forced recovery would not help. The members may be overloaded, defragmenting or waiting for a slow disk. If this lasts, run COMMAND.",
                "过半成员可以连接且已有 Leader，强制恢复无济于事。成员可能负载过高、正在整理碎片，或磁盘过慢。若持续如此，请执行 COMMAND。",
            ],
            Self::Uncordon => [
                "The member starts with its data once you uncordon its node. If that node is gone for good, delete the member's PVC and pod. COMMAND then shows how to restore a backup.",
                "解除节点封锁后，成员会带着原有数据启动。若该节点已彻底丢失，请删除该成员的 PVC 和 Pod，之后 COMMAND 会给出恢复备份的方法。",
            ],
            Self::AdmitPod => [
                "Kubernetes refuses to create a member's pod or claim. COMMAND shows its reason. Raise the ResourceQuota, or change the LimitRange or policy that the reason names. cetcd then continues by itself.",
                "Kubernetes 拒绝创建某个成员的 Pod 或 PVC，可用 COMMAND 查看原因。请提高 ResourceQuota，或修改原因中提到的 LimitRange 或策略，之后 cetcd 会自动继续。",
            ],
            Self::ReadMigration => [
                "A migration is open. cetcd restarts the hosted members, but not those of the source. COMMAND shows both sides and the ways to continue.",
                "迁移尚未结束。cetcd 会重启托管成员，但不会重启源集群的成员。可用 COMMAND 查看双方的状态和后续操作。",
            ],
            Self::Renew => [
                "The prepaid period has expired, so changes are refused. Run COMMAND first.",
                "预付费已到期，变更会被拒绝。请先执行 COMMAND。",
            ],
            Self::Resume => [
                "The instance is paused, so it cannot be repaired or restored. Run COMMAND first.",
                "实例已暂停托管，无法修复或恢复。请先执行 COMMAND。",
            ],
            Self::SupplyPassword => [
                "Authentication is on, and cetcd does not know the password of the etcd user root. Supply it with COMMAND{remark}. This also works while a task is open.",
                "认证已开启，但 cetcd 不知道 etcd 用户 root 的密码。请用 COMMAND{remark}提供密码。任务进行期间也可以提供。",
            ],
            Self::Cancel { .. } => [
                "The operation is retried automatically. If it keeps failing, fix the cause shown in the reason, or undo the change with COMMAND.",
                "系统会自动重试。若持续失败，请根据所示原因处理，或用 COMMAND 撤销此变更。",
            ],
            Self::CancelRestore { .. } => [
                "The restore is retried automatically, and replaces no data until the current data is backed up. If it keeps failing, fix the cause shown in the reason, or cancel it with COMMAND. If you do not need the current data, repeat the restore with `--skip-backup`.",
                "系统会自动重试恢复，备份好当前数据之前不会替换任何数据。若持续失败，请根据所示原因处理，或用 COMMAND 取消恢复。若不再需要当前数据，可加上 `--skip-backup` 重新恢复。",
            ],
            Self::CancelHibernation { .. } => [
                "The final backup is retried automatically, and no member stops until it succeeds. If it keeps failing, fix the cause shown in the reason, or cancel the hibernation with COMMAND. To hibernate without a backup, repeat the request with `--skip-backup`.",
                "系统会自动重试最终备份，备份成功之前不会停止任何成员。若持续失败，请根据所示原因处理，或用 COMMAND 取消休眠。若要不备份直接休眠，可加上 `--skip-backup` 重新请求。",
            ],
            Self::RecoverBeforeRestore => [
                "The restore cannot back up the current data, because quorum is lost. Run COMMAND to cancel the restore and restart the cluster from a surviving member, then repeat the restore. The recovery may lose the latest writes. If you do not need the current data, repeat the restore with `--skip-backup` instead.",
                "法定人数已丢失，恢复快照之前无法备份当前数据。请执行 COMMAND 取消此次恢复，并以幸存的成员重建集群，然后重新恢复快照。强制恢复可能丢失最近的写入。若不再需要当前数据，可改为加上 `--skip-backup` 重新恢复。",
            ],
            Self::Restore(restore) if restore.is_into_new() => [
                "No member can serve the instance's data, and its newest backup cannot be restored in place. Run COMMAND, then move the clients to the new instance. Later writes are lost.{caution}",
                "没有成员能够提供实例的数据，而最新的备份无法原地恢复。请执行 COMMAND，再将客户端切换到新实例。此后的写入将会丢失。{caution}",
            ],
            Self::Restore(restore) if restore.skips_backup() && !restore.accepts_loss() => [
                "No member can serve the instance's data, so it cannot be backed up before a restore. If the members cannot be brought back, run COMMAND to restore without that backup. Writes made after the snapshot are lost.",
                "没有成员能够提供实例的数据，因此无法在恢复快照之前备份。若成员无法恢复运行，请执行 COMMAND 跳过备份直接恢复。该快照之后的写入将会丢失。",
            ],
            Self::Restore(restore) if !restore.accepts_loss() => [
                "No member can serve the instance's data. Run COMMAND to restore the newest good snapshot, or the archive if it is newer. Later writes are lost.",
                "没有成员能够提供实例的数据。请执行 COMMAND 恢复最新的可用快照；若归档更新，则恢复归档。此后的写入将会丢失。",
            ],
            Self::Restore(_) => [
                "No member can serve the instance's data, and the backups may have newer data than can be restored now. To restore without that newer data, run COMMAND. Without `--accept-loss`, that command changes nothing and lists the causes, which you may be able to fix.",
                "没有成员能够提供实例的数据，而备份中可能存在目前无法恢复的更新数据。若要放弃那些更新的数据并恢复，请执行 COMMAND。去掉 `--accept-loss` 时，该命令不做任何更改，只列出原因，请尽量先排除。",
            ],
            Self::CheckAccess(restore) => {
                let [en, zh] = ConditionKind::ClusterAccessible.advice().map(|text| for_instance(text, id));
                let [restore_en, restore_zh] = restore.advice(id);
                return [format!("{en} {restore_en}"), format!("{zh}{restore_zh}")];
            }
            Self::CopyLostWrites(_) => [
                "To get the lost data back in a new instance, run COMMAND.{caution} To accept the cluster as it is now, run `cetcd attach ID --update --accept-new-cluster` with its credentials. Retention deletes no backup until then.",
                "若要将丢失的数据恢复到新实例，请执行 COMMAND。{caution}若要接受集群的现状，请带上凭证执行 `cetcd attach ID --update --accept-new-cluster`。在此之前，保留规则不会删除任何备份。",
            ],
            Self::RestoreLostWrites(restore) if restore.is_into_new() => [
                "The backup with the lost writes cannot be restored in place. To get them back in a new instance, run COMMAND.{caution} To continue without those writes, run ACCEPT. Retention deletes no backup until then.",
                "含有丢失写入的备份无法原地恢复。若要将其恢复到新实例，请执行 COMMAND。{caution}若要放弃这些写入，请执行 ACCEPT。在此之前，保留规则不会删除任何备份。",
            ],
            Self::RestoreLostWrites(_) => [
                "To get the lost writes back, run COMMAND. It backs up the present data, and replaces it with the newest data from before the loss.{caution} To continue without those writes, run ACCEPT. Retention deletes no backup until you decide.",
                "若要找回丢失的写入，请执行 COMMAND。它会先备份当前数据，再用丢失之前的最新数据替换。{caution}若要放弃这些写入，请执行 ACCEPT。在您做出选择之前，保留规则不会删除任何备份。",
            ],
            Self::AcceptLoss => [
                "No known backup has the lost writes. If you have a newer copy of the members' disks, bring it back first. Then run COMMAND to continue with the present data. Retention deletes no backup until then.",
                "已知的备份中都没有丢失的写入。若有更新的成员磁盘副本，请先将其恢复。然后执行 COMMAND，以当前数据继续运行。在此之前，保留规则不会删除任何备份。",
            ],
            Self::Unprotect => [
                "The instance cannot run and has no usable snapshot. If you cannot fix the cause, turn off deletion protection with COMMAND, then delete the instance.",
                "实例无法运行，也没有可用的快照。若无法排除原因，请用 COMMAND 关闭删除保护，再删除实例。",
            ],
            Self::Delete => [
                "The instance cannot run and has no usable snapshot. If backup storage has snapshots that are not listed, register them with `cetcd snapshot adopt`. If you cannot fix the cause, delete it with COMMAND.",
                "实例无法运行，也没有可用的快照。若备份存储中有未列出的快照，可用 `cetcd snapshot adopt` 重新登记。若无法排除原因，请用 COMMAND 删除实例。",
            ],
        };
        let command = format!("`{}`", self.command(id));
        let accept = format!("`{}`", Self::AcceptLoss.command(id));
        let (remark, caution) = (self.suggestion().remark(), self.restore().map_or(["", ""], RestoreStep::caution));
        [0, 1].map(|language| {
            let text = texts[language].replace("{remark}", remark[language]).replace("{caution}", caution[language]);
            for_instance(&text, id).replace("ACCEPT", &accept).replace("COMMAND", &command)
        })
    }
}

#[cfg(test)]
mod tests {
    use cetcd_core::recorded::{backup::testing::taken, lineage::detection::Evidence};
    use serde_json::json;

    use super::*;
    use crate::testing::{at, instance};

    #[test]
    fn next_step_restores_lost_writes_if_a_backup_has_them() {
        let instance = instance(1);
        let mut snapshot = taken("p", 100);
        snapshot.contents.as_mut().expect("taken").revision = 101;
        let evidence = Evidence::of_snapshots(&Status::default(), vec![&snapshot]);
        let observe = |status: &mut Status, revision, second| {
            let mut history = status.history.clone();
            assert!(history.follow(&instance, status, false, &evidence, at(second)));
            history.judge(revision, &instance, &evidence);
            status.history = history;
        };
        let step = |status: &Status, snapshots, before_fall| {
            let outlook = Outlook { before_fall, ..Outlook::default() };
            Situation { instance: &instance, status, task: None, snapshots, outlook, now: at(300) }.next_step()
        };
        let restore = |name: Option<&str>| {
            NextStep::RestoreLostWrites(RestoreStep::in_place(
                name.map_or(Data::LATEST, |name| Data::Snapshot(name.to_owned())),
                false,
            ))
        };
        let mut status = Status { cluster_id: Some(1), observed_generation: 1, ..Status::default() };
        observe(&mut status, 101, 110);
        assert_eq!(step(&status, &["p-100"], Some(101)), None);
        observe(&mut status, 50, 200);
        assert_eq!(step(&status, &["p-100"], Some(101)), Some(restore(None)));
        assert_eq!(step(&status, &["older"], Some(50)), Some(NextStep::AcceptLoss));
        // A snapshot of the new history may have the highest revision.
        let fall = json!({ "from": 101, "to": 500, "snapshot": "p-100" });
        status.history.fall = serde_json::from_value(fall).expect("a fall");
        assert_eq!(step(&status, &["later", "p-100"], Some(600)), Some(restore(Some("p-100"))));
    }
}
