//! The rules of the planner, in the one order in which they are asked. `docs/rules.md` is made of this table.

use super::{
    Action, Fact, Inputs, Plan, auth, certificates, corrupt, creation, endpoint, internet, maintenance, membership,
    nodes, peer_urls, recovery, requested, restart, restore, rollback, rolling, space, unresponsive,
};

/// A rule: what it says is done, unless a rule before it has anything to say.
pub struct Rule {
    /// What logs, records and the page call it.
    pub name: &'static str,
    /// What it does, for people: in English and in Chinese.
    pub purpose: [&'static str; 2],
    pub(super) ask: fn(&Inputs<'_>) -> Option<Plan>,
}

impl Rule {
    /// The rule of that name; absent where only another release has it.
    pub fn named(name: &str) -> Option<&'static Self> {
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
    english: &'static str,
    chinese: &'static str,
    ask: fn(&Inputs<'_>) -> Option<Plan>,
) -> Rule {
    Rule { name, purpose: [english, chinese], ask }
}

fn unobserved(inputs: &Inputs<'_>) -> Option<Plan> {
    let doubt = inputs.observed.unobserved.clone()?;
    Some(Plan::wait(None, Fact::MembersUnobserved { doubt }))
}

/// All of them. What heals comes first, then what changes, then what only follows. Restarts come before the endpoint: a member
/// that is back is the better backend.
pub const RULES: &[Rule] = &[
    // Not seen is not absent: whatever follows would go by what was not observed.
    rule(
        "observe",
        "Does nothing while the members cannot be observed, not even what was asked for.",
        "无法观测成员时不做任何操作，已提交的变更也会等待。",
        unobserved,
    ),
    // A dead member of an instance that is deleted stays dead.
    rule(
        "delete",
        "Deletes the instance: its endpoint closes, its members end, then data and records go.",
        "删除实例：先关闭入口，再停止成员，最后删除数据和记录。",
        creation::delete,
    ),
    rule(
        "pause",
        "Does nothing while a person works on the instance.",
        "人工操作期间不对实例做任何处理。",
        requested::pause,
    ),
    rule(
        "apply-objects",
        "Creates, changes and deletes objects of Kubernetes, so that each member has its pod, claim and Service.",
        "创建、修改和删除 Kubernetes 对象，使每个成员都有自己的 Pod、存储卷声明和 Service。",
        nodes::apply_objects,
    ),
    // What is replaced is not repaired.
    rule(
        "restore",
        "Restores a snapshot, step by step. No client is let in before it is done.",
        "逐步恢复快照，完成前客户端不能连接。",
        restore::go_on,
    ),
    rule(
        "create",
        "Creates the cluster, until it has an ID: addresses, certificates, binaries, the first members.",
        "创建集群，直到集群有 ID：地址、证书、程序和首批成员。",
        creation::create,
    ),
    rule(
        "renew-certificates",
        "Renews certificates that end soon or are not valid yet. A member that presents an expired one is refused by all others.",
        "重新签发即将到期或尚未生效的证书；出示过期证书的成员会被其他成员拒绝。",
        certificates::renew,
    ),
    // What a recovery takes apart must not be put together again.
    rule(
        "continue-recovery",
        "Continues a recovery from a lost quorum. Nothing else is done meanwhile.",
        "继续从法定人数丢失中恢复，期间不做其他操作。",
        recovery::go_on,
    ),
    rule(
        "restore-peer-urls",
        "Corrects peer URLs that a person changed, before any member is restarted.",
        "在重启成员之前，纠正被手动修改的 peer URL。",
        peer_urls::put_back,
    ),
    rule(
        "replace-bad-data",
        "Quarantines the data of a member that keeps ending over its own files. The member joins again without data.",
        "隔离因自身文件反复退出的成员的数据，并让它重新加入。",
        corrupt::bad_data,
    ),
    rule(
        "abandon-upgrade",
        "Abandons an upgrade to a version with which a member does not serve.",
        "成员无法以新版本提供服务时，放弃升级。",
        rollback::abandon,
    ),
    rule(
        "restart",
        "Restarts members that ended and have their data, with growing pauses.",
        "重新启动已退出且数据完好的成员，间隔逐次加长。",
        restart::dead_members,
    ),
    rule(
        "join-without-list",
        "Starts a second member that was added with a vote, where no member can list the cluster.",
        "无法获取成员列表时，启动以投票成员身份加入的第二个成员。",
        membership::join_blindly,
    ),
    rule(
        "begin-recovery",
        "Begins a recovery where the quorum is lost for good and policy or a person asks for it.",
        "法定人数永久丢失，且策略或用户要求时，开始恢复。",
        recovery::begin,
    ),
    rule(
        "repair-differing-data",
        "Quarantines members whose data differs from that of the majority, one at a time, then disarms the alarm CORRUPT.",
        "逐个隔离与多数成员数据不一致的成员，然后解除 CORRUPT 告警。",
        corrupt::repair,
    ),
    rule(
        "restart-unresponsive",
        "Restarts a member that runs and has not answered for long.",
        "重启仍在运行但长时间无响应的成员。",
        unresponsive::restart,
    ),
    rule(
        "rename-certificates",
        "Renews certificates that are for other names or addresses than they should be.",
        "重新签发名称或地址不符的证书。",
        certificates::rename,
    ),
    rule(
        "free-space",
        "Frees space in a cluster that has used its quota up: compacts, defragments, then disarms the alarm NOSPACE.",
        "为用尽配额的集群释放空间：压缩、整理碎片，然后解除 NOSPACE 告警。",
        space::relieve,
    ),
    rule(
        "reopen-endpoint",
        "Gives an endpoint without any serving member those that serve.",
        "入口没有可用成员时，将其指向正在服务的成员。",
        endpoint::reopen,
    ),
    rule(
        "remove-stranger",
        "Removes a member that a person added and that never started.",
        "移除由人工添加但从未启动的成员。",
        membership::remove_stranger,
    ),
    rule(
        "finish-membership",
        "Completes a change of members that is half done: adding or removing one.",
        "完成进行到一半的成员变更：添加或移除成员。",
        membership::finish,
    ),
    rule(
        "remove-unneeded",
        "Removes a member that is one too many and does not come back. No change waits for it.",
        "移除多余且无法恢复的成员，其他变更不必等待它。",
        membership::let_go,
    ),
    rule(
        "serve",
        "Opens the endpoint, and passes connections to the members that serve.",
        "打开入口，并将连接转发给正在服务的成员。",
        endpoint::serve,
    ),
    rule(
        "replace-unreachable",
        "Replaces a member whose node has been unreachable for long, where the others have a quorum.",
        "成员所在节点长时间不可达且其余成员满足法定人数时，替换该成员。",
        nodes::replace_unreachable,
    ),
    rule(
        "deliver-certificates",
        "Gives members that run the certificates that were issued for them.",
        "将新签发的证书分发给运行中的成员。",
        certificates::deliver,
    ),
    rule(
        "end-connections",
        "Ends the connections from before a certificate was revoked.",
        "断开证书吊销之前建立的连接。",
        certificates::end_connections,
    ),
    rule(
        "reconfigure-failing",
        "Gives a member that keeps ending the configuration that is desired now: the former one may be why it ends.",
        "为反复退出的成员应用当前期望的配置：旧配置可能是退出的原因。",
        rolling::renew_failing,
    ),
    rule(
        "prepare",
        "Brings what a member lacks to be started: certificates or binaries.",
        "准备启动成员所缺的证书或程序。",
        restart::prepare,
    ),
    rule(
        "await-members",
        "Waits until every member serves and all is known of each. Nothing that follows is done before.",
        "等待所有成员提供服务且状态明确，在此之前不进行后续操作。",
        restart::await_members,
    ),
    rule(
        "separate-peers",
        "Gives peers a CA of their own, where an earlier release made one for peers and clients.",
        "早期版本的成员与客户端共用 CA 时，为成员启用独立的 CA。",
        certificates::part_peers,
    ),
    rule(
        "roll",
        "Restarts members that run with another version or configuration than is desired, or whose restart was asked for, one at a time.",
        "逐个重启版本或配置与期望不符的成员，以及用户要求重启的成员。",
        rolling::roll,
    ),
    rule(
        "resize",
        "Adds and removes members, one at a time, until size and subnets are as desired.",
        "逐个增减成员，直到数量和子网符合期望。",
        membership::change,
    ),
    rule(
        "await-roll",
        "Waits until members that should restart can be spared.",
        "等待需要重启的成员可以暂停服务。",
        rolling::unfinished,
    ),
    rule(
        "rotate-ca",
        "Changes from one CA to the next, in steps that refuse no client.",
        "分步更换 CA，期间不会拒绝任何客户端。",
        certificates::change_authority,
    ),
    rule(
        "authentication",
        "Turns etcd's authentication on or off, and gives root its password.",
        "开启或关闭 etcd 认证，并设置 root 的密码。",
        auth::converge,
    ),
    rule("issue-certificates", "Issues certificates that are missing.", "签发缺少的证书。", |inputs| {
        (!inputs.observed.credentials).then(|| Action::IssueCredentials.because(Fact::NoCertificates))
    }),
    rule("install", "Installs the binaries of the desired version.", "安装期望版本的程序。", |inputs| {
        (!inputs.observed.installed).then(|| restart::install(inputs))
    }),
    rule(
        "monitor",
        "Makes sure that the desired Prometheus reads every member.",
        "确保指定的 Prometheus 读取每个成员。",
        |inputs| (!inputs.observed.monitored).then(|| Action::StartMonitoring.because(Fact::NotMonitored)),
    ),
    rule(
        "backup-policy",
        "Gives a new instance its first backup policy.",
        "为新实例创建首个备份策略。",
        |inputs| (!inputs.observed.backup_policy).then(|| Action::CreateBackupPolicy.because(Fact::NoBackupPolicy)),
    ),
    rule("public-address", "Reserves a public address, or releases it.", "预留或释放公网地址。", internet::settle),
    rule(
        "operate",
        "Transfers leadership, defragments or compacts, where a person asked for it.",
        "按用户的请求转移 Leader、整理碎片或压缩历史版本。",
        requested::operate,
    ),
    // After all that moves leadership for reasons of its own: the two would undo each other.
    rule(
        "vacate-node",
        "Transfers leadership away from a node that is being drained.",
        "将 Leader 从正在排空的节点上转移出去。",
        nodes::vacate,
    ),
    rule(
        "empty-quarantine",
        "Removes quarantined data once its time is over, or where the disk has little room left.",
        "保留期满或磁盘空间不足时，删除隔离的数据。",
        maintenance::empty_quarantine,
    ),
    rule(
        "defragment",
        "Defragments members whose database is mostly empty, in the maintenance window.",
        "在维护时段内，为大部分为空闲页的成员整理碎片。",
        maintenance::defragment,
    ),
    rule(
        "await-repair",
        "Waits until it is known which members' data differs.",
        "等待确定哪些成员的数据不一致。",
        corrupt::unresolved,
    ),
    rule("await-space", "Waits before it tries to free space again.", "等待再次尝试释放空间。", space::unresolved),
    rule(
        "await-objects",
        "Waits before it tries again what Kubernetes refused.",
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
