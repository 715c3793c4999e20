//! The planner's rules, in the order in which they are tried. `docs/rules.md` is generated from this table.

use Scope::{Any, External, Hosted};
use cetcd_core::desired::instance::Hosting;
use cetcd_text::Text;

use super::{
    Action, Fact, Inputs, IntoPlan, Plan, auth, certificates, connections, cordon, corrupt, creation, defragment,
    deletion, diverged, downgrade, endpoint, external, hibernation, internet, jobs, maintenance, membership, migration,
    nodes, objects, peer_urls, recovery, release, remedies, requested, restart, restore, rollback, rolling, shrink,
    space, unresponsive, upkeep,
};

/// The clusters that a rule applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Every cluster. The rule changes only cetcd's own records.
    Any,
    /// Only clusters whose members cetcd runs.
    Hosted,
    /// Only external clusters. The rule changes a cluster only at its owner's request, or with the owner's consent.
    External,
}

impl Scope {
    /// Whether the planner tries rules of this scope on a cluster with this hosting.
    pub fn covers(self, hosting: &Hosting) -> bool {
        self == Any || (self == Hosted) == hosting.is_hosted()
    }
}

/// A planner rule. Its step is taken unless an earlier rule applies.
pub struct Rule {
    /// Its name in logs, records and the docs.
    pub name: &'static str,
    /// The clusters that it applies to.
    pub scope: Scope,
    /// Its description, in English and in Chinese.
    pub purpose: Text<&'static str>,
    pub(super) ask: fn(&Inputs<'_>) -> Option<Plan>,
}

impl Rule {
    /// The rule with this name. `None` if only another release has it.
    pub fn by_name(name: &str) -> Option<&'static Self> {
        RULES.iter().find(|rule| rule.name == name)
    }
}

impl PartialEq for Rule {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Rule {}

impl std::fmt::Debug for Rule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

const fn rule(
    name: &'static str,
    scope: Scope,
    english: &'static str,
    chinese: &'static str,
    ask: fn(&Inputs<'_>) -> Option<Plan>,
) -> Rule {
    Rule { name, scope, purpose: Text { en: english, zh: chinese }, ask }
}

fn wait_if_unobserved(inputs: &Inputs<'_>) -> Option<Plan> {
    let doubt = inputs.observed.unobserved.clone()?;
    Some(Plan::wait(None, Fact::MembersUnobserved { doubt }))
}

/// All rules, in order: repairs, then changes, then follow-up work. Restarts come before the endpoint, because a member
/// that is back is the better backend.
pub const RULES: &[Rule] = &[
    // A failed observation does not mean that anything is absent, but the later rules would assume so.
    rule(
        "observe",
        Any,
        "Waiting until the members can be checked again. Requested changes also wait.",
        "无法观测成员时不做任何操作，已提交的变更也会等待。",
        wait_if_unobserved,
    ),
    rule(
        "detach",
        External,
        "Detaching the external cluster: deleting its records and credentials. The cluster keeps running.",
        "解除接入外部集群：删除其记录和凭证。集群继续运行。",
        external::detach,
    ),
    // Before the deletion: released members belong to their owner, whatever an older store says.
    rule(
        "release",
        Hosted,
        "Releasing the instance: deleting its records. The members and the endpoint keep running.",
        "移交实例：删除其记录。成员和访问地址继续运行。",
        release::hand_over,
    ),
    // Dead members of an instance that is being deleted are not restarted.
    rule(
        "delete",
        Hosted,
        "Deleting the instance: closing the endpoint, stopping the members, then removing data and records.",
        "删除实例：先关闭访问地址，再停止成员，最后删除数据和记录。",
        creation::delete,
    ),
    rule(
        "finish-job",
        Any,
        "Recording the result of a background job, such as a download or a defragmentation.",
        "记录后台作业（如下载或碎片整理）的结果。",
        jobs::finish,
    ),
    rule(
        "save-before-deletion",
        Hosted,
        "Preparing the deletion: taking the final snapshot, then closing the endpoint and checking that no write is missing.",
        "准备删除：先创建最终快照，再关闭访问地址并确认没有遗漏写入。",
        deletion::save_data,
    ),
    rule(
        "protect-volumes",
        Hosted,
        "Requesting a backup because a volume claim or the namespace was deleted. Pods stay protected while the instance is paused.",
        "存储卷声明或命名空间被删除时立即发起备份。实例暂停期间，Pod 仍受保护。",
        objects::protect_volumes,
    ),
    rule(
        "back-up-before-drain",
        Hosted,
        "Requesting a snapshot because the node of the only member is cordoned.",
        "唯一成员所在的节点被封锁时，立即发起快照。",
        cordon::back_up,
    ),
    rule(
        "pause",
        Hosted,
        "Leaving the instance untouched while it is paused.",
        "人工操作期间不对实例做任何处理。",
        requested::plan_while_paused,
    ),
    rule(
        "apply-objects",
        Hosted,
        "Updating Kubernetes objects so that each member has its pod, volume claim and Service.",
        "创建、修改和删除 Kubernetes 对象，使每个成员都有自己的 Pod、存储卷声明和 Service。",
        nodes::apply_objects,
    ),
    rule(
        "hibernate",
        Hosted,
        "Closing the endpoint and stopping the members, then keeping them stopped until the instance is woken.",
        "关闭访问地址并停止所有成员，在实例被唤醒之前保持停止。",
        hibernation::plan_while_hibernated,
    ),
    rule(
        "follow-addresses",
        Hosted,
        "Recording the new addresses of Services that were recreated.",
        "记录重建后的 Service 的新地址。",
        objects::record_new_addresses,
    ),
    rule(
        "assign-resources",
        Hosted,
        "Giving the desired CPU and memory to a member whose pod cannot start.",
        "为 Pod 无法启动的成员分配期望的 CPU 和内存。",
        nodes::assign_resources,
    ),
    rule(
        "abort-migration",
        Hosted,
        "Aborting the migration: removing the hosted members from the source cluster, which is then external again.",
        "中止迁移：将托管成员移出源集群，之后实例重新成为外部集群。",
        migration::abort,
    ),
    // No later rule runs while the source has members.
    rule(
        "migrate",
        Hosted,
        "Migrating an attached cluster: joining it with hosted members, and removing its own members on request.",
        "迁移已接入的集群：让托管成员加入该集群，并按请求移除其原有成员。",
        migration::run,
    ),
    // Otherwise an empty cluster would be bootstrapped, or members with different data would be started.
    rule(
        "await-owner",
        Hosted,
        "Waiting for another restore or for deletion, because a restore failed and left no usable data.",
        "恢复失败且没有可用的数据，等待再次恢复或删除实例。",
        creation::await_owner,
    ),
    // Data that a restore is replacing is not repaired.
    rule(
        "restore",
        Hosted,
        "Restoring a snapshot. Clients cannot connect while the data is replaced.",
        "恢复快照。替换数据期间客户端无法连接。",
        restore::advance,
    ),
    rule(
        "create",
        Hosted,
        "Creating the cluster: reserving addresses, issuing certificates, installing etcd and starting the initial members.",
        "创建集群：预留地址、签发证书、安装 etcd 并启动首批成员。",
        creation::create,
    ),
    rule(
        "renew-certificates",
        Hosted,
        "Renewing certificates that expire soon or are not valid yet. Members reject a peer whose certificate has expired.",
        "重新签发即将到期或尚未生效的证书；出示过期证书的成员会被其他成员拒绝。",
        certificates::renew,
    ),
    // The repairs must not restart the members that a recovery has stopped.
    rule(
        "continue-recovery",
        Hosted,
        "Running a forced recovery after quorum loss. All other operations wait.",
        "法定人数丢失后执行强制恢复，期间不做其他操作。",
        recovery::advance,
    ),
    rule(
        "restore-peer-urls",
        Hosted,
        "Resetting manually changed peer URLs before any member is restarted.",
        "在重启成员之前，纠正被手动修改的 peer URL。",
        peer_urls::correct_peer_url,
    ),
    rule(
        "replace-bad-data",
        Hosted,
        "Quarantining the damaged data of a crash-looping member. The member then rejoins as a new member.",
        "成员因数据损坏反复崩溃时，隔离其数据，并让它重新加入。",
        corrupt::quarantine_bad_data,
    ),
    rule(
        "abandon-upgrade",
        Hosted,
        "Aborting the upgrade or downgrade, because a member did not become healthy on the new version.",
        "成员无法以新版本提供服务时，放弃升级或降级。",
        rollback::abandon_upgrade,
    ),
    rule(
        "restart",
        Hosted,
        "Restarting, with backoff, members that exited and still have their data.",
        "重新启动已退出且数据完好的成员，间隔逐次加长。",
        restart::restart_dead_members,
    ),
    rule(
        "join-without-list",
        Hosted,
        "Starting the second voting member, which the cluster needs before it can report its member list.",
        "无法获取成员列表时，启动以投票成员身份加入的第二个成员。",
        membership::start_added_voter,
    ),
    rule(
        "begin-recovery",
        Hosted,
        "Starting a forced recovery after permanent quorum loss, as requested by a user or by the recovery policy.",
        "法定人数永久丢失，且策略或用户要求时，开始恢复。",
        recovery::begin,
    ),
    rule(
        "repair-differing-data",
        Hosted,
        "Quarantining members whose data differs from the majority, one at a time, then disarming the CORRUPT alarm.",
        "逐个隔离与多数成员数据不一致的成员，然后解除 CORRUPT 告警。",
        corrupt::repair,
    ),
    rule(
        "restart-unresponsive",
        Hosted,
        "Restarting a member that is frozen, has been unresponsive for too long without making progress, or trusts only an expired CA.",
        "重启进程已冻结、长时间无响应且没有进展，或只信任已失效 CA 的成员。",
        unresponsive::restart,
    ),
    rule(
        "end-watches",
        Hosted,
        "Closing connections that were made before an etcd user lost access or authentication was turned on.",
        "断开在 etcd 用户失去权限或开启认证之前建立的连接。",
        connections::close_after_batch,
    ),
    rule(
        "rename-certificates",
        Hosted,
        "Reissuing certificates that do not list the expected names and addresses.",
        "重新签发名称或地址不符的证书。",
        certificates::reissue_for_new_names,
    ),
    rule(
        "free-space",
        Hosted,
        "Freeing space after the quota was exhausted: compacting, defragmenting, then disarming the NOSPACE alarm.",
        "为用尽配额的集群释放空间：压缩、整理碎片，然后解除 NOSPACE 告警。",
        space::free_space,
    ),
    rule(
        "trim-history",
        Hosted,
        "Compacting the oldest history, because it exceeds its budget, or the quota or the disk is nearly full.",
        "历史超出预算，或配额、磁盘即将用尽时，压缩最早的历史版本。",
        space::trim_history,
    ),
    rule(
        "reopen-endpoint",
        Hosted,
        "Pointing the endpoint at healthy members, because none of its current members is healthy.",
        "访问地址没有可用成员时，将其指向正在服务的成员。",
        endpoint::reopen,
    ),
    rule(
        "remove-stranger",
        Hosted,
        "Removing a member that was added manually and never started.",
        "移除由人工添加但从未启动的成员。",
        membership::remove_unknown_member,
    ),
    rule(
        "end-downgrade",
        Hosted,
        "Turning off etcd's downgrade mode, because it is no longer needed or a member has to join.",
        "不再需要 etcd 的降级模式，或有成员需要加入时，关闭该模式。",
        downgrade::end_downgrade_mode,
    ),
    rule(
        "finish-membership",
        Hosted,
        "Finishing the addition or removal of a member.",
        "完成进行到一半的成员变更：添加或移除成员。",
        membership::finish_change,
    ),
    rule(
        "leave-cordoned-node",
        Hosted,
        "Choosing a member that is sick or on a cordoned node for removal, because the cluster has more members than desired.",
        "成员数多于期望时，优先移除存在问题或位于已封锁节点上的成员。",
        shrink::hand_over_slot,
    ),
    rule(
        "remove-unneeded",
        Hosted,
        "Removing a surplus member that stays down, so that it does not block other changes.",
        "移除多余且无法恢复的成员，其他变更不必等待它。",
        membership::remove_failing_surplus,
    ),
    rule(
        "serve",
        Hosted,
        "Opening the endpoint and routing connections to the healthy members.",
        "打开访问地址，并将连接转发给正在服务的成员。",
        endpoint::update_route,
    ),
    rule(
        "replace-unreachable",
        Hosted,
        "Replacing a member whose node has been unreachable for too long. The other members must have quorum.",
        "成员所在节点长时间不可达且其余成员满足法定人数时，替换该成员。",
        nodes::replace_unreachable,
    ),
    rule(
        "retire-deleted-claim",
        Hosted,
        "Starting to replace a member whose volume claim was deleted.",
        "开始替换存储卷声明已被删除的成员。",
        objects::retire_for_deleted_claim,
    ),
    rule(
        "deliver-certificates",
        Hosted,
        "Deploying newly issued certificates to the running members.",
        "将新签发的证书分发给运行中的成员。",
        certificates::deliver,
    ),
    rule(
        "end-connections",
        Hosted,
        "Closing connections that were made before a certificate was revoked, or retrying to close other old connections.",
        "断开证书吊销之前建立的连接，或重试断开其他旧连接。",
        connections::close,
    ),
    rule(
        "reconfigure-failing",
        Hosted,
        "Applying the desired configuration to a crash-looping member, in case its old configuration causes the crashes.",
        "为反复退出的成员应用当前期望的配置：旧配置可能是退出的原因。",
        rolling::reconfigure_failing,
    ),
    rule(
        "prepare",
        Hosted,
        "Providing the certificates or etcd binaries that a member needs to start.",
        "准备启动成员所缺的证书或程序。",
        restart::prepare_stopped_members,
    ),
    rule(
        "remove-leftovers",
        Hosted,
        "Removing the temporary files of a failed defragmentation.",
        "删除碎片整理失败后留下的临时文件。",
        defragment::remove_leftovers,
    ),
    rule(
        "quarantine-old-data",
        Hosted,
        "Quarantining the old data of a member that missed a restore. The member then rejoins the restored cluster.",
        "隔离错过快照恢复的成员的旧数据，随后该成员会重新加入恢复后的集群。",
        restore::quarantine_old_data,
    ),
    rule(
        "prepare-restore",
        Hosted,
        "Preparing a restore while the cluster serves. Repairs continue, and the restore can still be cancelled.",
        "在集群提供服务的同时准备恢复快照。期间故障修复照常进行，恢复仍可取消。",
        restore::prepare_in_place,
    ),
    rule(
        "salvage",
        Hosted,
        "Saving the intact database of a member that cannot start, because no other member has that data.",
        "成员无法启动且其他成员没有这些数据时，保存其完好的数据库。",
        recovery::salvage_database,
    ),
    rule(
        "await-maintenance",
        Any,
        "Waiting for a defragmentation or compaction to finish. Repairs continue, and other changes wait.",
        "等待碎片整理或压缩完成。期间故障修复照常进行，其他变更需要等待。",
        jobs::await_maintenance,
    ),
    // A slow leader also slows the learner down.
    rule(
        remedies::MOVE_LEADER_RULE,
        Hosted,
        "Transferring leadership away from a member that has a slow disk, keeps missing health checks or cannot reach another member.",
        "Leader 所在成员磁盘过慢、多次未能通过健康检查或无法连接其他成员时，转移 Leader。",
        remedies::move_leader,
    ),
    rule(
        "compare-learner",
        Hosted,
        "Comparing a learner's revision with the voting members' before its promotion. A learner that lacks writes joins again.",
        "提升 learner 之前，比较它与投票成员的修订版本。缺少写入的 learner 会重新加入。",
        diverged::handle_differing_learner,
    ),
    rule(
        "await-termination",
        Hosted,
        "Waiting for a terminating pod to stop, after transferring leadership away from its member.",
        "等待正在终止的 Pod 停止，并先将 Leader 从其成员上转移出去。",
        nodes::await_termination,
    ),
    // A transfer stops no member, and may be the only way to bring one back.
    rule(
        "move-leader",
        Hosted,
        "Transferring leadership, as a user requested.",
        "按用户的请求转移 Leader。",
        requested::move_leader,
    ),
    rule(
        "await-members",
        Hosted,
        "Waiting for all members to become healthy.",
        "等待所有成员恢复健康。",
        restart::await_members,
    ),
    rule(
        "leave-deleted-claim",
        Hosted,
        "Moving a member off a deleted volume claim. Restarts and upgrades wait.",
        "将成员迁出已被删除的存储卷声明。期间重启和升级需要等待。",
        objects::move_off_deleted_claims,
    ),
    rule(
        "replace-diverged",
        Hosted,
        "Replacing a member whose revision is lower than the majority's at the same raft index.",
        "替换在相同 raft 索引处修订版本低于多数成员的成员。",
        diverged::replace_voter,
    ),
    rule(
        "await-expansion",
        Hosted,
        "Waiting for Kubernetes to accept or refuse a larger disk size.",
        "等待 Kubernetes 接受或拒绝更大的磁盘容量。",
        objects::await_expansion,
    ),
    rule(
        "separate-peers",
        Hosted,
        "Creating a separate CA for peer traffic, because an earlier cetcd release used one CA for peers and clients.",
        "早期版本的成员与客户端共用 CA 时，为成员启用独立的 CA。",
        certificates::separate_peer_ca,
    ),
    rule(
        "roll",
        Hosted,
        "Restarting members one at a time, to apply a new version or configuration, to close old connections, or because a user requested it.",
        "逐个重启版本或配置与期望不符的成员、需要断开旧连接的成员，以及用户要求重启的成员。",
        rolling::next_step,
    ),
    rule(
        "resize",
        Hosted,
        "Adding or removing members one at a time to reach the desired size and subnets.",
        "逐个增减成员，直到数量和子网符合期望。",
        membership::add_or_remove_members,
    ),
    rule(
        "await-roll",
        Hosted,
        "Waiting until the next member can be restarted safely.",
        "等待可以安全地重启下一个成员。",
        rolling::await_pending_restarts,
    ),
    rule(
        "back-up-downgraded",
        Hosted,
        "Taking a snapshot that the earlier version can restore, because the downgrade has reached all members.",
        "所有成员完成降级后，创建一份可由较低版本恢复的快照。",
        downgrade::back_up,
    ),
    rule(
        "complete-migration",
        Hosted,
        "Completing the migration: moving the members to their own peer addresses and peer CA.",
        "完成迁移：让成员改用自己的 peer 地址和 peer CA。",
        migration::complete,
    ),
    rule(
        "rotate-ca",
        Hosted,
        "Rotating the CA in stages, so that no client is rejected.",
        "分步更换 CA，期间不会拒绝任何客户端。",
        certificates::advance_ca_rotation,
    ),
    rule(
        "authentication",
        Hosted,
        "Turning etcd authentication on or off, or setting the root password.",
        "开启或关闭 etcd 认证，并设置 root 的密码。",
        auth::converge,
    ),
    rule("issue-certificates", Hosted, "Issuing missing certificates.", "签发缺少的证书。", |inputs| {
        (!inputs.observed.credentials).then(|| Action::IssueCredentials.because(Fact::NoCertificates))
    }),
    rule("install", Hosted, "Installing the desired version of etcd.", "安装期望版本的 etcd。", |inputs| {
        (!inputs.observed.installed).then(|| restart::install_missing_version(inputs))
    }),
    rule(
        "monitor",
        Hosted,
        "Setting up the attached Prometheus to scrape every member.",
        "配置指定的 Prometheus，使其抓取每个成员。",
        |inputs| (!inputs.observed.monitored).then(|| Action::StartMonitoring.because(Fact::NotMonitored)),
    ),
    rule(
        "backup-policy",
        Any,
        "Creating the default backup policy for a new instance.",
        "为新实例创建首个备份策略。",
        |inputs| (!inputs.observed.backup_policy).then(|| Action::CreateBackupPolicy.because(Fact::NoBackupPolicy)),
    ),
    rule(
        "public-address",
        Hosted,
        "Reserving or releasing the public address.",
        "预留或释放公网地址。",
        internet::converge_public_address,
    ),
    rule(
        "operate",
        Hosted,
        "Running a requested defragmentation or compaction, or waiting for a leader that can be moved.",
        "按用户的请求整理碎片或压缩历史版本，或等待选出可供转移的 Leader。",
        requested::run_operation,
    ),
    rule(
        "prepare-hibernation",
        Hosted,
        "Preparing to hibernate: taking the final backup while the cluster still serves.",
        "准备休眠：在集群仍提供服务时创建最终备份。",
        hibernation::prepare,
    ),
    rule(
        "operate-external",
        External,
        "Defragmenting, compacting or disarming an alarm of an external cluster, as its owner requested.",
        "按所有者的请求，为外部集群整理碎片、压缩历史版本或解除告警。",
        external::run_operation,
    ),
    rule(
        upkeep::RULE,
        External,
        "Defragmenting an external cluster during its maintenance window, as its owner allowed.",
        "经所有者同意，在维护时段内为外部集群整理碎片。",
        upkeep::next_step,
    ),
    // After every other rule that moves the leadership, or they would undo each other.
    rule(
        "vacate-node",
        Hosted,
        "Transferring leadership away from a node that is being drained.",
        "将 Leader 从正在排空的节点上转移出去。",
        nodes::move_leader_before_eviction,
    ),
    rule(
        remedies::MOVE_CLIENTS_RULE,
        Hosted,
        "Restarting a member with a slow disk once, so that its clients connect to other members.",
        "将磁盘过慢的成员重启一次，使其客户端改连其他成员。",
        remedies::move_clients,
    ),
    rule(
        "empty-quarantine",
        Hosted,
        "Deleting quarantined data, because its retention period has expired or the disk is nearly full.",
        "保留期满或磁盘空间不足时，删除隔离的数据。",
        maintenance::delete_expired_quarantine,
    ),
    rule(
        "defragment",
        Hosted,
        "Defragmenting heavily fragmented members during the maintenance window.",
        "在维护时段内，为碎片过多的成员整理碎片。",
        maintenance::defragment,
    ),
    rule(
        "await-repair",
        Hosted,
        "Waiting to find out which members have inconsistent data.",
        "等待确定哪些成员的数据不一致。",
        corrupt::wait_while_alarm_raised,
    ),
    rule(
        "await-space",
        Hosted,
        "Waiting before the next attempt to free space.",
        "等待再次尝试释放空间。",
        space::await_next_attempt,
    ),
    rule(
        "replace-outdated-pod",
        Hosted,
        "Replacing a member whose pod settings or storage class cannot be changed in place.",
        "替换 Pod 设置或存储类无法原地修改的成员。",
        nodes::replace_outdated,
    ),
    rule(
        "spread-members",
        Hosted,
        "Moving a member that shares its node with another member to a free node.",
        "将与其他成员位于同一节点的成员迁移到空闲节点。",
        nodes::spread_over_nodes,
    ),
    rule(
        "await-objects",
        Hosted,
        "Waiting to retry a change that Kubernetes rejected.",
        "等待重试被 Kubernetes 拒绝的变更。",
        nodes::await_objects,
    ),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_rule_has_a_name_of_its_own() {
        let names: BTreeSet<_> = RULES.iter().map(|rule| rule.name).collect();
        assert_eq!(names.len(), RULES.len());
    }
}
