//! The steps that cetcd advises, with their commands and texts.

use cetcd_core::{
    InstanceId,
    recorded::host_fault::HostCause,
    report::{
        condition::{ConditionKind, insert_instance_id},
        suggestion::{Loss, RestoreStep, Suggestion},
    },
};
use cetcd_text::Text;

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
    /// Read the logs, because no safe command is known.
    Investigate,
    /// Find out why members that may still have data are down.
    ReadLogs,
    /// Find out why a majority is down. A recovery is possible, but nothing shows that it is needed.
    FindCause,
    /// Remove the fault of the host that keeps members from starting.
    RemoveHostFault(HostCause),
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
    /// Find out why one member responds slowly.
    CheckRequests,
    /// Find out why the members' disks do not respond.
    CheckDisks,
    /// Find out why members lose their connections to each other.
    CheckNetwork,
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
    /// Turn on authentication, without which the public address stays closed.
    EnableAuth,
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

impl NextStep {
    /// The step as data for clients.
    pub fn suggestion(&self) -> Suggestion {
        match self {
            Self::Wait => Suggestion::Tasks,
            Self::Investigate
            | Self::ReadLogs
            | Self::FindCause
            | Self::RemoveHostFault(_)
            | Self::SaveMemberData
            | Self::CheckDisks
            | Self::AwaitMembers => Suggestion::Logs,
            Self::CheckLoad | Self::CheckRequests => Suggestion::SlowRequests,
            Self::AdmitPod | Self::CheckNetwork => Suggestion::Events,
            Self::CheckAccess(_) | Self::AwaitSalvage | Self::Uncordon => Suggestion::Status,
            Self::ReadMigration => Suggestion::MigrationStatus,
            Self::RaiseMemory => Suggestion::RaiseMemory,
            Self::Renew => Suggestion::Renew,
            Self::Resume => Suggestion::Resume,
            Self::SupplyPassword => Suggestion::SetPassword,
            Self::EnableAuth => Suggestion::EnableAuth,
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

    /// How following the advice can lose data, or `None` if it is harmless.
    pub fn loss(&self) -> Option<Loss> {
        self.restore().map(|_| Loss::Restore).or_else(|| self.suggestion().loss())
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
    pub fn advice(&self, id: &InstanceId) -> Text {
        let texts = match self {
            Self::Recover => Text::new(
                "If the members that are down cannot be brought back, run COMMAND{remark}. It shows which data a forced recovery would keep, and changes nothing until you add `--yes`.",
                "若故障成员无法恢复，请执行 COMMAND{remark}。它会显示强制恢复将保留哪些数据，加上 `--yes` 之后才会正式执行。",
            ),
            Self::Wait => Text::new(
                "A restore or a forced recovery is in progress. Follow it with COMMAND. If it keeps failing, fix the cause or restore another snapshot, which replaces it.",
                "正在从快照恢复或强制恢复，可用 COMMAND 查看进度。若持续失败，请排除原因，或恢复其他快照以取代它。",
            ),
            Self::AwaitMembers => Text::new(
                "No action is needed. cetcd reports a fault if this takes too long, and COMMAND shows the progress.",
                "无需处理。若耗时过长，cetcd 会报告故障。可用 COMMAND 查看进度。",
            ),
            Self::AwaitSalvage => Text::new(
                "Wait until the intact database is saved, and do not delete the member's files. If saving it fails, COMMAND shows why. It needs writable backup storage and disk space for one copy.",
                "请等待完好的数据库保存完成，不要删除该成员的文件。若保存失败，可用 COMMAND 查看原因。保存需要可写的备份存储，以及足够容纳一份副本的磁盘空间。",
            ),
            Self::RecoverSalvage => Text::new(
                "That database is the newest data. Run COMMAND to restart the cluster from it. The command changes nothing until you add `--yes`, and keeps the damaged files in quarantine.",
                "该数据库是最新的数据。请执行 COMMAND 以它重建集群。加上 `--yes` 之后才会正式执行，损坏的文件会被隔离保留。",
            ),
            Self::SaveMemberData => Text::new(
                "The members may have data that no backup has. Save a snapshot from one of them, and import it as a new instance. To find their client URLs, run COMMAND.",
                "成员可能持有任何备份都没有的数据。请从其中一个成员保存快照，并导入为新实例。可执行 COMMAND 查找成员的客户端地址。",
            ),
            Self::RaiseMemory => Text::new(
                "An OOM kill loses no data, and cetcd restarts the member. If it is killed again, raise its memory limit with COMMAND, and check that the host has that much free memory.",
                "被 OOM killer 终止不会丢失数据，cetcd 会重启该成员。若它再次被终止，请用 COMMAND 提高内存上限，并确认主机有足够的空闲内存。",
            ),
            Self::CancelForMemory { .. } => Text::new(
                "An OOM kill loses no data. If the current change raises the memory limit enough, wait for it. Otherwise cancel it with COMMAND, and then set a higher limit.",
                "被 OOM killer 终止不会丢失数据。若当前变更已将内存上限提高到足够的值，请等待它完成。否则请用 COMMAND 取消该变更，再设置更高的上限。",
            ),
            Self::Investigate => Text::new(
                "cetcd knows no safe remedy for this state. Run COMMAND to investigate it.",
                "cetcd 无法为此状态给出安全的处理办法。请执行 COMMAND 排查。",
            ),
            Self::ReadLogs => Text::new(
                "No member is reachable, but some may still have their data. Run COMMAND to see why they are down. Only if they are lost for good, restore a snapshot.",
                "所有成员都无法连接，但部分成员可能仍有数据。请用 COMMAND 查看原因。仅当它们已彻底丢失时，才从快照恢复。",
            ),
            Self::FindCause => Text::new(
                "Nothing shows that a majority has lost its data, and cetcd keeps restarting the members. Run COMMAND to see why they are down, and check their machines, disks and network. A forced recovery can lose writes, and is right only if a majority cannot be brought back. In that case, `cetcd recover ID` shows which data it would keep.",
                "没有迹象表明过半成员已丢失数据，cetcd 会继续重启成员。请用 COMMAND 查看原因，并检查成员所在的机器、磁盘和网络。强制恢复可能丢失写入，仅在过半成员无法恢复时才应使用。届时可用 `cetcd recover ID` 查看它将保留哪些数据。",
            ),
            Self::RemoveHostFault(cause) => remedy(*cause),
            Self::CheckLoad => Text::new(
                "A majority of the members is running, so a forced recovery would not help. The members may be overloaded, defragmenting or waiting for a slow disk. If this lasts, run COMMAND to see the expensive requests and their clients.",
                "过半成员仍在运行，强制恢复无济于事。成员可能负载过高、正在整理碎片，或磁盘过慢。若持续如此，请执行 COMMAND 查看高开销的请求及其客户端。",
            ),
            Self::CheckRequests => Text::new(
                "The other members serve, and no data is lost. Run COMMAND to see the slow requests and their clients. If no request is expensive, check the member's CPU limit, and the other programs that use its CPU and its storage.",
                "其他成员仍在提供服务，数据没有丢失。请执行 COMMAND 查看慢请求及其客户端。若没有高开销的请求，请检查该成员的 CPU 上限，以及与它争用 CPU 和存储的其他程序。",
            ),
            Self::CheckDisks => Text::new(
                "No data is lost, and the cluster continues by itself when the disks respond. Check the storage of the named directories, other programs that write to it, and the kernel's log. COMMAND shows the members' own warnings.",
                "数据没有丢失，磁盘恢复响应后集群会自行继续服务。请检查所列目录所在的存储、向其写入的其他程序以及内核日志。可用 COMMAND 查看成员自身的警告。",
            ),
            Self::CheckNetwork => Text::new(
                "Check the firewall and the network between the named members. Restarting them is unlikely to help. COMMAND shows when it began, and whether the leadership or the clients were moved.",
                "请检查所列成员之间的防火墙和网络。重启这些成员通常无济于事。可用 COMMAND 查看问题开始的时间，以及 Leader 或客户端是否已被转移。",
            ),
            Self::Uncordon => Text::new(
                "The member starts with its data once you uncordon its node, or remove the taint that drains it. If that node is gone for good, delete the member's PVC and pod. COMMAND then shows how to restore a backup.",
                "解除节点封锁或去掉排空污点后，成员会带着原有数据启动。若该节点已彻底丢失，请删除该成员的 PVC 和 Pod，之后 COMMAND 会给出恢复备份的方法。",
            ),
            Self::AdmitPod => Text::new(
                "Kubernetes refuses to create a member's pod or claim. COMMAND shows its reason. Raise the ResourceQuota, or change the LimitRange or policy that the reason names. cetcd then continues by itself.",
                "Kubernetes 拒绝创建某个成员的 Pod 或 PVC，可用 COMMAND 查看原因。请提高 ResourceQuota，或修改原因中提到的 LimitRange 或策略，之后 cetcd 会自动继续。",
            ),
            Self::ReadMigration => Text::new(
                "A migration is open. cetcd restarts the hosted members, but not those of the source. COMMAND shows both sides and the ways to continue.",
                "迁移尚未结束。cetcd 会重启托管成员，但不会重启源集群的成员。可用 COMMAND 查看双方的状态和后续操作。",
            ),
            Self::Renew => Text::new(
                "The prepaid period has expired, so changes are refused. Run COMMAND first.",
                "预付费已到期，变更会被拒绝。请先执行 COMMAND。",
            ),
            Self::Resume => Text::new(
                "The instance is paused, so it cannot be repaired or restored. Run COMMAND first.",
                "实例已暂停托管，无法修复或恢复。请先执行 COMMAND。",
            ),
            Self::EnableAuth => Text::new(
                "Turn on authentication with COMMAND. The address then opens again, and clients need a password. To serve them without one, set `internet.anonymous` to true, or in a container `CETCD_CONTAINER_CLIENT_AUTH` to `none`.",
                "请用 COMMAND 开启认证，地址随后会重新开放，客户端需要密码。如需继续免密码访问，请将 `internet.anonymous` 设为 true；在容器中则将 `CETCD_CONTAINER_CLIENT_AUTH` 设为 `none`。",
            ),
            Self::SupplyPassword => Text::new(
                "Authentication is on, and cetcd does not know the password of the etcd user root. Supply it with COMMAND{remark}. This also works while a task is open. If the password is lost, save a snapshot of this data with `cetcd snapshot download`, and load it with `cetcd import FILE --new NAME`. That instance uses client certificates, which need no password.",
                "认证已开启，但 cetcd 不知道 etcd 用户 root 的密码。请用 COMMAND{remark}提供密码。任务进行期间也可以提供。若密码已丢失，请用 `cetcd snapshot download` 保存这些数据的快照，再用 `cetcd import FILE --new NAME` 导入。新实例使用客户端证书，无需密码。",
            ),
            Self::Cancel { .. } => Text::new(
                "The operation is retried automatically. If it keeps failing, fix the cause shown in the reason, or undo the change with COMMAND.",
                "系统会自动重试。若持续失败，请根据所示原因处理，或用 COMMAND 撤销此变更。",
            ),
            Self::CancelRestore { .. } => Text::new(
                "The restore is retried automatically, and replaces no data until the current data is backed up. If it keeps failing, fix the cause shown in the reason, or cancel it with COMMAND. If you do not need the current data, repeat the restore with `--skip-backup`.",
                "系统会自动重试恢复，备份好当前数据之前不会替换任何数据。若持续失败，请根据所示原因处理，或用 COMMAND 取消恢复。若不再需要当前数据，可加上 `--skip-backup` 重新恢复。",
            ),
            Self::CancelHibernation { .. } => Text::new(
                "The final backup is retried automatically, and no member stops until it succeeds. If it keeps failing, fix the cause shown in the reason, or cancel the hibernation with COMMAND. To hibernate without a backup, repeat the request with `--skip-backup`.",
                "系统会自动重试最终备份，备份成功之前不会停止任何成员。若持续失败，请根据所示原因处理，或用 COMMAND 取消休眠。若要不备份直接休眠，可加上 `--skip-backup` 重新请求。",
            ),
            Self::RecoverBeforeRestore => Text::new(
                "The restore cannot back up the current data, because quorum is lost. Run COMMAND to cancel the restore and restart the cluster from a surviving member, then repeat the restore. The recovery may lose the latest writes. If you do not need the current data, repeat the restore with `--skip-backup` instead.",
                "法定人数已丢失，恢复快照之前无法备份当前数据。请执行 COMMAND 取消此次恢复，并以幸存的成员重建集群，然后重新恢复快照。强制恢复可能丢失最近的写入。若不再需要当前数据，可改为加上 `--skip-backup` 重新恢复。",
            ),
            Self::Restore(restore) if restore.creates_instance() => Text::new(
                "No member can serve the instance's data, and its newest backup cannot be restored in place. Run COMMAND, then move the clients to the new instance. Later writes are lost.{caution}",
                "没有成员能够提供实例的数据，而最新的备份无法原地恢复。请执行 COMMAND，再将客户端切换到新实例。此后的写入将会丢失。{caution}",
            ),
            Self::Restore(restore) if restore.skips_backup() && !restore.accepts_loss() => Text::new(
                "No member can serve the instance's data, so it cannot be backed up before a restore. If the members cannot be brought back, run COMMAND to restore without that backup. Writes made after the snapshot are lost.",
                "没有成员能够提供实例的数据，因此无法在恢复快照之前备份。若成员无法恢复运行，请执行 COMMAND 跳过备份直接恢复。该快照之后的写入将会丢失。",
            ),
            Self::Restore(restore) if !restore.accepts_loss() => Text::new(
                "No member can serve the instance's data. Run COMMAND to restore the newest good snapshot, or the archive if it is newer. Later writes are lost.",
                "没有成员能够提供实例的数据。请执行 COMMAND 恢复最新的可用快照；若归档更新，则恢复归档。此后的写入将会丢失。",
            ),
            Self::Restore(_) => Text::new(
                "No member can serve the instance's data, and the backups may have newer data than can be restored now. To restore without that newer data, run COMMAND. Without `--accept-loss`, that command changes nothing and lists the causes, which you may be able to fix.",
                "没有成员能够提供实例的数据，而备份中可能存在目前无法恢复的更新数据。若要放弃那些更新的数据并恢复，请执行 COMMAND。去掉 `--accept-loss` 时，该命令不做任何更改，只列出原因，请尽量先排除。",
            ),
            Self::CheckAccess(restore) => {
                let advice = ConditionKind::ClusterAccessible.advice().map(|text| insert_instance_id(text, id));
                return advice.followed_by(restore.advice(id));
            }
            Self::CopyLostWrites(_) => Text::new(
                "To get the lost data back in a new instance, run COMMAND.{caution} To accept the cluster as it is now, run `cetcd attach ID --update --accept-new-cluster` with its credentials. Retention deletes no backup until then.",
                "若要将丢失的数据恢复到新实例，请执行 COMMAND。{caution}若要接受集群的现状，请带上凭证执行 `cetcd attach ID --update --accept-new-cluster`。在此之前，保留规则不会删除任何备份。",
            ),
            Self::RestoreLostWrites(restore) if restore.creates_instance() => Text::new(
                "The backup with the lost writes cannot be restored in place. To get them back in a new instance, run COMMAND.{caution} To continue without those writes, run ACCEPT. Retention deletes no backup until then.",
                "含有丢失写入的备份无法原地恢复。若要将其恢复到新实例，请执行 COMMAND。{caution}若要放弃这些写入，请执行 ACCEPT。在此之前，保留规则不会删除任何备份。",
            ),
            Self::RestoreLostWrites(_) => Text::new(
                "To get the lost writes back, run COMMAND. It backs up the present data, and replaces it with the newest data from before the loss.{caution} To continue without those writes, run ACCEPT. Retention deletes no backup until you decide.",
                "若要找回丢失的写入，请执行 COMMAND。它会先备份当前数据，再用丢失之前的最新数据替换。{caution}若要放弃这些写入，请执行 ACCEPT。在你做出选择之前，保留规则不会删除任何备份。",
            ),
            Self::AcceptLoss => Text::new(
                "No known backup has the lost writes. If you have a newer copy of the members' disks, bring it back first. Then run COMMAND to continue with the present data. Retention deletes no backup until then.",
                "已知的备份中都没有丢失的写入。若有更新的成员磁盘副本，请先将其恢复。然后执行 COMMAND，以当前数据继续运行。在此之前，保留规则不会删除任何备份。",
            ),
            Self::Unprotect => Text::new(
                "The instance cannot run and has no usable snapshot. If you cannot fix the cause, turn off deletion protection with COMMAND, then delete the instance.",
                "实例无法运行，也没有可用的快照。若无法排除原因，请用 COMMAND 关闭删除保护，再删除实例。",
            ),
            Self::Delete => Text::new(
                "The instance cannot run and has no usable snapshot. If backup storage has snapshots that are not listed, register them with `cetcd snapshot adopt`. If you cannot fix the cause, delete it with COMMAND.",
                "实例无法运行，也没有可用的快照。若备份存储中有未列出的快照，可用 `cetcd snapshot adopt` 重新登记。若无法排除原因，请用 COMMAND 删除实例。",
            ),
        };
        let command = format!("`{}`", self.command(id));
        let accept = format!("`{}`", Self::AcceptLoss.command(id));
        let (remark, caution) =
            (self.suggestion().api_hint(), self.restore().map_or(Text::new("", ""), RestoreStep::loss_warning));
        Text::from_fn(|language| {
            let text = language
                .select(texts)
                .replace("{remark}", language.select(remark))
                .replace("{caution}", language.select(caution));
            insert_instance_id(&text, id).replace("ACCEPT", &accept).replace("COMMAND", &command)
        })
    }
}

/// The advice for a fault of the host.
fn remedy(cause: HostCause) -> Text<&'static str> {
    macro_rules! remedy {
        ($en:literal, $zh:literal) => {
            Text::new(
                concat!($en, " cetcd then restarts the members with their data. COMMAND shows their errors."),
                concat!($zh, "之后 cetcd 会用原有数据重启成员。可用 COMMAND 查看成员的错误。"),
            )
        };
    }
    match cause {
        HostCause::Address => remedy!(
            "Free the address in the reason: `ss -ltnp` shows the program that holds it. If the host has lost that address, add it again.",
            "请释放原因中的地址，可用 `ss -ltnp` 查看占用它的程序。若主机已没有该地址，请重新添加。"
        ),
        HostCause::Permission => remedy!(
            "Correct the owner and the permissions of the path in the reason, so that the service's user can use it.",
            "请修正原因中路径的属主和权限，使服务的用户可以使用它。"
        ),
        HostCause::Limit => remedy!(
            "Raise the limit of open files or processes for the service, such as LimitNOFILE or TasksMax under systemd, and restart the service.",
            "请提高服务的打开文件数或进程数上限（例如 systemd 的 LimitNOFILE 或 TasksMax），然后重启服务。"
        ),
        HostCause::DiskFull => remedy!(
            "Free up space on the members' disk, or enlarge it. Do not delete the members' files.",
            "请在成员所在的磁盘上释放空间或扩容，不要删除成员的文件。"
        ),
        HostCause::FileSystem => remedy!(
            "Repair or remount the members' file system, so that it can be written. `journalctl -k` shows its errors.",
            "请修复或重新挂载成员所在的文件系统，使其可以写入。可用 `journalctl -k` 查看其错误。"
        ),
        HostCause::Binary => remedy!(
            "If that version of etcd cannot be downloaded, put its binaries back or install them with `cetcd versions import`.",
            "若无法下载该版本的 etcd，请放回其程序文件，或用 `cetcd versions import` 安装。"
        ),
        HostCause::Other => remedy!("Fix the error of the host that the reason shows.", "请排除原因中所示的主机错误。"),
    }
}
