//! The facts, each with its text in English and in Chinese. This is the one place for what people read about instances.
//!
//! A text names the object, its state, the cause with its evidence, and where there is one, the next command.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    Reason,
    value::{Folder, LostVoter, Value},
};
use crate::{EtcdVersion, certificates::Holder, presence::Doubt};

macro_rules! facts {
    ($($name:ident $({ $($field:ident: $type:ty),+ })? $english:literal / $chinese:literal,)+) => {
        /// A fact about an instance: what it is about and its evidence are fields, its texts say what they mean.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[allow(missing_docs, clippy::doc_markdown, reason = "a fact is documented by its text")]
        pub enum Fact {
            $(#[doc = $english] $name $({ $($field: $type),+ })?,)+
        }

        impl Fact {
            /// Its name.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$name $({ $($field: _),+ })? => stringify!($name),)+
                }
            }

            /// Its text in English.
            pub fn english(&self) -> String {
                match self {
                    $(Self::$name $({ $($field),+ })? => {
                        $($(let $field = Value::english($field);)+)?
                        format!($english)
                    })+
                }
            }

            /// Its text in Chinese.
            pub fn chinese(&self) -> String {
                match self {
                    $(Self::$name $({ $($field),+ })? => {
                        $($(let $field = Value::chinese($field);)+)?
                        format!($chinese)
                    })+
                }
            }
        }
    };
}

facts! {
    Words { words: String } "{words}" / "{words}",

    // Charging.
    LeaseEnds { at: Timestamp, days: i64 } "the prepaid period ends at {at}, in {days} days" / "预付费将于 {at} 到期，剩余 {days} 天",
    IsolatedSince { at: Timestamp } "clients are not let in since the prepaid period ended at {at}" / "预付费已于 {at} 到期，此后客户端无法连接",
    LeaseEnded { at: Timestamp } "the prepaid period ended at {at}" / "预付费已于 {at} 到期",

    // What a person asked for.
    Paused { since: Timestamp } "the instance was paused at {since}" / "实例已于 {since} 暂停托管",
    Requested "a person asked for it" / "用户请求了此操作",
    NoMemberLeads "no member of the instance is the leader" / "实例中没有成员是 Leader",

    // Versions.
    VersionEndOfLife { version: EtcdVersion, source: String }
        "etcd {version} gets no more fixes ({source})" / "etcd {version} 已停止维护（{source}）",
    VersionKnownBad { version: EtcdVersion, fixed: EtcdVersion, source: String }
        "etcd {version} has a serious fault that {fixed} fixes ({source})" / "etcd {version} 存在严重缺陷，已在 {fixed} 中修复（{source}）",

    // Members.
    NoProcess { ordinal: u32 } "member {ordinal} has no process" / "成员 {ordinal} 没有进程",
    Ended { ordinal: u32, error: String } "member {ordinal} has ended: {error}" / "成员 {ordinal} 已退出：{error}",
    EndedWithoutError { ordinal: u32 } "member {ordinal} has ended" / "成员 {ordinal} 已退出",
    KeepsEnding { ordinal: u32, times: u32, error: String }
        "member {ordinal} ended {times} times soon after its start: {error}"
        / "成员 {ordinal} 启动后很快退出，已连续 {times} 次：{error}",
    KeepsBeingEnded { ordinal: u32, times: u32 }
        "member {ordinal} ended {times} times soon after its start. Its log names no error, so it was ended from outside: `journalctl -k` shows whether for lack of memory"
        / "成员 {ordinal} 启动后很快退出，已连续 {times} 次。日志中没有错误，应是被外部终止：可用 `journalctl -k` 查看是否因内存不足",
    EndsOverItsData { ordinal: u32, times: u32, error: String }
        "member {ordinal} ended {times} times over its own data: {error}"
        / "成员 {ordinal} 因自身数据问题退出，已连续 {times} 次：{error}",
    ReplacedInVain { ordinal: u32, times: u32 }
        "member {ordinal} was replaced {times} times already: look for what damages its files"
        / "成员 {ordinal} 已被替换 {times} 次：请检查是什么损坏了它的文件",
    DoesNotServe { ordinal: u32, error: String } "member {ordinal} does not serve: {error}" / "成员 {ordinal} 无法提供服务：{error}",
    RestartedInVain { ordinal: u32, times: u32, minutes: i64 }
        "member {ordinal} was restarted {times} times in vain, and is restarted next after {minutes} minutes; log/etcd.log in its folder shows what it does"
        / "成员 {ordinal} 已重启 {times} 次仍未恢复，{minutes} 分钟后再次重启；其目录下的 log/etcd.log 记录了它的运行情况",
    Unresponsive { ordinal: u32, since: Timestamp } "member {ordinal} has been unresponsive since {since}" / "成员 {ordinal} 自 {since} 起无响应",
    NotAsked { ordinal: u32 } "member {ordinal} was not asked" / "尚未询问成员 {ordinal}",
    IsLearner { ordinal: u32 } "member {ordinal} is a learner" / "成员 {ordinal} 是 learner",
    InOtherCluster { ordinal: u32, cluster: String, wanted: String }
        "member {ordinal} belongs to another cluster ({cluster}, not {wanted})"
        / "成员 {ordinal} 属于另一个集群（{cluster}，而不是 {wanted}）",
    DataUnknown { ordinal: u32, doubt: Doubt }
        "member {ordinal} may have lost its data, or may not: {doubt}" / "无法确定成员 {ordinal} 的数据是否丢失：{doubt}",
    FilesUnreadable { ordinal: u32, doubt: Doubt } "member {ordinal}: {doubt}" / "成员 {ordinal}：{doubt}",
    LostItsData { ordinal: u32 }
        "member {ordinal} has lost its data and serves until its process ends" / "成员 {ordinal} 的数据已丢失，进程结束后将停止服务",
    DataOverLimit { ordinal: u32, bytes: u64, limit: u64 }
        "member {ordinal} keeps {bytes} bytes of {limit}" / "成员 {ordinal} 占用 {bytes} 字节，上限为 {limit}",
    ResourcesUnlimited { ordinal: u32, error: String } "member {ordinal}: {error}" / "成员 {ordinal}：{error}",

    // Orchestrators and their nodes.
    ObjectsDiffer { objects: String }
        "objects of Kubernetes are not as the instance needs them: {objects}" / "Kubernetes 对象与实例所需不符：{objects}",
    MemberUnobserved { ordinal: u32, doubt: Doubt } "member {ordinal}: {doubt}" / "成员 {ordinal}：{doubt}",
    NodeIsDrained { ordinal: u32 }
        "the node of member {ordinal} is cordoned, or its pod is being evicted" / "成员 {ordinal} 所在节点已被封锁，或其 Pod 正被驱逐",

    // Creation.
    AddressUnknown { ordinal: u32 }
        "member {ordinal} has data, and the store was restored from a copy that does not know its address: restore a snapshot of the instance, or delete it"
        / "成员 {ordinal} 有数据，但恢复所用的元数据副本中没有它的地址：请为实例恢复快照，或删除实例",
    NoAddresses "the instance has no addresses yet" / "实例尚未分配地址",
    NoCertificates "the instance lacks certificates" / "实例缺少证书",
    NotInstalled { version: EtcdVersion } "the binaries of etcd {version} are not installed" / "尚未安装 etcd {version}",
    NotFormed "the first members have not formed a cluster yet" / "首批成员尚未组成集群",
    FounderServes { ordinal: u32 } "member {ordinal} serves, so the cluster has formed" / "成员 {ordinal} 已提供服务，集群已形成",
    MayHaveFormed
        "the cluster may have formed after the copy was made that the store was restored from"
        / "恢复所用的元数据副本生成之后，集群可能已经形成",
    BackupsUnknown
        "the backup storage does not answer, so it is unknown whether the instance has backups"
        / "备份存储无响应，无法确定实例是否有备份",
    NoControlPlaneLeads { since: Timestamp }
        "no control plane has been the leader since {since}, so the status is out of date; start a `cetcd serve` that can lead"
        / "自 {since} 起没有控制面担任 Leader，状态已过时；请启动一个可以担任 Leader 的 `cetcd serve`",
    NotObservedSince { since: Timestamp }
        "the controller has not observed the instance since {since}, so the status is out of date; if this lasts, check the log of `cetcd serve`"
        / "控制器自 {since} 起未观测该实例，状态已过时；若持续如此，请查看 `cetcd serve` 的日志",
    MembersUnobserved { doubt: Doubt } "the members: {doubt}" / "成员：{doubt}",
    ClusterIdUnreadable { ordinal: u32 }
        "the cluster ID in the data of member {ordinal} cannot be read" / "无法读取成员 {ordinal} 数据中的集群 ID",
    NotMonitored "not every member's metrics are read yet" / "尚未读取全部成员的监控指标",
    NoBackupPolicy "the instance has no backup policy yet" / "实例尚无备份策略",
    IsDeleted "the instance is being deleted" / "实例正在删除",

    // The member list.
    MembersNotListed "the cluster does not list its members" / "集群未返回成员列表",
    NotInCluster { ordinal: u32 } "member {ordinal} is not in the cluster's member list" / "成员 {ordinal} 不在集群的成员列表中",
    NotNeeded { ordinal: u32 } "member {ordinal} is no longer needed" / "成员 {ordinal} 已不再需要",
    PlacesMissing { count: usize } "the instance is to have {count} more members" / "实例还需要增加 {count} 个成员",
    AddedWithVote { ordinal: u32 }
        "member {ordinal} was added with a vote, and the cluster has no quorum until it runs"
        / "成员 {ordinal} 以投票成员身份加入，启动之前集群没有法定人数",
    AddedAndNotStarted { ordinal: u32 } "member {ordinal} was added and has not started yet" / "成员 {ordinal} 已加入集群，尚未启动",
    HasCaughtUp { ordinal: u32 } "member {ordinal} has caught up" / "成员 {ordinal} 已追上数据",
    JoinsWithoutData { ordinal: u32 }
        "member {ordinal} lost its data and has to join again without it" / "成员 {ordinal} 的数据已丢失，需要重新加入",
    VoteUnconfirmed { ordinal: u32 }
        "member {ordinal} is listed as a voter, and etcd never confirmed its vote"
        / "成员 {ordinal} 被列为投票成员，但 etcd 从未确认其投票权",
    LeavesWithClients { ordinal: u32 }
        "member {ordinal} leaves the cluster soon; a restart moves its clients to another member"
        / "成员 {ordinal} 即将离开集群，重启可使其客户端转到其他成员",
    StrangerNeverStarted { id: String, urls: String, seconds: i64 }
        "a person added member {id} at {urls} with `member add`, and it has never started. It counts for the quorum, so it is removed unless it starts within {seconds} s"
        / "成员 {id}（{urls}）由人工执行 `member add` 添加，从未启动。它计入法定人数，若 {seconds} 秒内未启动将被移除",
    StrangerCounts { id: String, urls: String, instance: String }
        "the cluster lists member {id} at {urls}, which this service did not add and which counts for the quorum; remove it with `cetcd ctl {instance} -- member remove {id}`"
        / "集群中有成员 {id}（{urls}），它不是由本服务添加，且计入法定人数；可用 `cetcd ctl {instance} -- member remove {id}` 移除",
    PeerUrlEdited { ordinal: u32, urls: String, right: String }
        "a person changed the peer URL of member {ordinal} to {urls} with `member update`; it is changed back to {right}"
        / "成员 {ordinal} 的 peer URL 被人工执行 `member update` 改为 {urls}，将改回 {right}",
    PeerUrlTaken { ordinal: u32 }
        "the peer URL of member {ordinal} is used by a member that is not on record" / "成员 {ordinal} 的 peer URL 被未登记的成员占用",

    // What members run with.
    RunsOtherVersion { ordinal: u32, runs: EtcdVersion, wanted: EtcdVersion }
        "member {ordinal} runs {runs}, and {wanted} is desired" / "成员 {ordinal} 运行 {runs}，期望版本为 {wanted}",
    RunsWithOtherSettings { ordinal: u32 }
        "member {ordinal} runs with other settings than are desired" / "成员 {ordinal} 的运行参数与期望不符",
    StartedByEarlierRelease { ordinals: Vec<u32> }
        "an earlier release started members {ordinals}" / "成员 {ordinals} 由早期版本的服务启动",
    StillRefreshing "not every member is as this release starts it" / "仍有成员未按当前版本的方式启动",
    RestartsNow "members are being restarted" / "正在重启成员",
    RestartsAfterOthers "members are restarted after those of other instances" / "将在其他实例完成后重启成员",
    RestartsInWindow "members are restarted in the maintenance window" / "将在维护时段重启成员",
    NoneCanBeSpared "no member can be spared" / "目前没有可以暂停的成员",
    UpgradeNeedsSnapshot { version: EtcdVersion }
        "the upgrade to {version} begins with a snapshot" / "升级到 {version} 之前需要先创建快照",
    DoesNotServeWith { ordinal: u32, version: EtcdVersion }
        "member {ordinal} does not serve with {version}" / "成员 {ordinal} 无法以 {version} 提供服务",
    UpgradeUndone { version: EtcdVersion, former: EtcdVersion }
        "the upgrade to {version} is abandoned; every member runs {former} again" / "已放弃升级到 {version}，所有成员恢复为 {former}",
    UpgradeStays { ordinal: u32, version: EtcdVersion }
        "etcd cannot go back, since every other member runs {version} already; member {ordinal} is started again"
        / "其他成员已运行 {version}，etcd 无法回退；将重新启动成员 {ordinal}",

    // Space.
    QuotaUsedUp { members: usize }
        "{members} members have used up their backend quota; no key can be written" / "{members} 个成员的后端配额已用尽，无法写入",
    QuotaNearlyUsed { ordinal: u32, percent: u64 }
        "member {ordinal} has used {percent} % of its backend quota" / "成员 {ordinal} 已使用 {percent} % 的后端配额",
    SpaceIsBack "every backend has room again" / "所有成员的后端空间已恢复",
    SpaceNotFreed "space could not be freed; it is tried again" / "未能释放空间，将重试",
    MostlyFreePages { ordinals: Vec<u32> }
        "the databases of members {ordinals} hold mostly free pages" / "成员 {ordinals} 的数据库大部分为空闲页",

    // Data that differs.
    DataDiffers { ordinals: Vec<u32> }
        "the data of members {ordinals} differs from that of the majority; they are replaced one by one"
        / "成员 {ordinals} 的数据与多数成员不一致，将逐个替换",
    AllHoldTheSame { ordinals: Vec<u32>, revision: i64 }
        "members {ordinals} hold the same data up to revision {revision}; the alarm CORRUPT is disarmed"
        / "成员 {ordinals} 在修订版本 {revision} 之前的数据一致，将解除 CORRUPT 告警",
    NoMajorityAgrees
        "no majority of the voters holds the same data, so nothing is changed" / "没有多数成员的数据一致，因此不做任何更改",
    HoldsHash { ordinal: u32, hash: String, revision: i64 }
        "member {ordinal}: hash {hash} at revision {revision}" / "成员 {ordinal}：修订版本 {revision} 的哈希为 {hash}",
    HashesMissing { known: usize, voters: usize }
        "a member raised the alarm CORRUPT, and the data of only {known} of {voters} voters is known; nothing is changed until more is"
        / "有成员触发 CORRUPT 告警，但 {voters} 个投票成员中仅知道 {known} 个的数据；在了解更多之前不做任何更改",
    OnlyMemberMayDiffer
        "a member raised the alarm CORRUPT, and all others were removed by hand: the last one may be the one that differed. If its keys are right, `etcdctl alarm disarm` lets clients write again; else restore a snapshot"
        / "有成员触发 CORRUPT 告警，而其他成员已被手动移除：剩下的成员可能正是数据不一致的那个。若其数据正确，执行 `etcdctl alarm disarm` 即可恢复写入；否则请恢复快照",

    // The quorum.
    VotersServe { serving: usize, voters: usize } "{serving} of {voters} voters serve" / "{voters} 个投票成员中有 {serving} 个提供服务",
    NoneServes { since: Timestamp, answer: usize, voters: usize }
        "no member has served since {since}; {answer} of {voters} voters answer"
        / "自 {since} 起没有成员提供服务；{voters} 个投票成员中有 {answer} 个有响应",
    CannotComeBack { voter: LostVoter } "{voter} cannot come back" / "{voter}无法恢复",
    DoNotAnswer { ordinals: Vec<u32> } "members {ordinals} do not answer" / "成员 {ordinals} 无响应",
    DoNotFindEachOther { ordinals: Vec<u32> }
        "the peer URLs of members {ordinals} were changed by hand, and members that were started since do not find each other"
        / "成员 {ordinals} 的 peer URL 被手动修改，此后启动的成员无法互相连接",
    NoSurvivor "no member is left to continue with: restore a backup" / "没有可以继续运行的成员：请恢复备份",
    Keeps { ordinal: u32, revision: i64, index: u64 }
        "member {ordinal} keeps everything up to revision {revision} (log index {index})"
        / "成员 {ordinal} 保留修订版本 {revision}（日志索引 {index}）之前的全部数据",
    CompleteUntil { at: Timestamp }
        "it holds all that was acknowledged before {at}; what was acknowledged later may be lost"
        / "它包含 {at} 之前确认的全部写入，此后确认的写入可能丢失",
    LastWritesMayBeMissing
        "its process ended since it last served, so that the last writes before the loss may be missing"
        / "它的进程在最后一次提供服务后曾退出，丢失前的最后几次写入可能缺失",
    MembersMayReturn "members that may come back are waited for" / "正在等待可能恢复的成员",
    ContinuesWith { ordinal: u32 }
        "the quorum is lost, and the cluster continues with member {ordinal}" / "法定人数已丢失，集群将以成员 {ordinal} 继续",
    SurvivorStarts { ordinal: u32 } "member {ordinal} does not serve alone yet" / "成员 {ordinal} 尚未独立提供服务",
    SurvivorServes { ordinal: u32 } "the cluster serves again, with member {ordinal}" / "集群已由成员 {ordinal} 恢复服务",
    SurvivorLostItsData { ordinal: u32 }
        "member {ordinal}, with which the cluster was to continue, lost its data: restore a backup"
        / "集群原计划以成员 {ordinal} 继续，但它的数据已丢失：请恢复备份",
    RecoversSince { at: Timestamp }
        "since {at} the cluster is being made to continue without a quorum" / "自 {at} 起，正在使集群在没有法定人数的情况下继续",
    RecoveredAt { at: Timestamp }
        "at {at} the cluster was made to continue without a quorum" / "{at}，集群在没有法定人数的情况下恢复运行",

    NothingToRecover
        "members serve, or the instance has no cluster yet: there is nothing to recover" / "成员正在提供服务，或实例尚无集群：没有需要恢复的内容",

    // Restores.
    RestoreWanted { snapshot: String } "the snapshot {snapshot} is being restored" / "正在恢复快照 {snapshot}",
    RestoredMembersStart "not every restored member serves yet" / "仍有恢复的成员未提供服务",
    RestoredDataDamaged
        "the restored data is damaged; it is made again, and more and more seldom: check the disk and the memory of the machine"
        / "恢复的数据已损坏，将重新生成，间隔逐次加长：请检查机器的磁盘和内存",

    // The endpoint.
    EndpointClosed "the endpoint does not accept connections" / "入口不接受连接",
    EndpointOutdated
        "the endpoint passes connections to other members than it should" / "入口转发连接的成员与期望不符",
    ConnectionsNearlyUsed { limit: u64 }
        "nearly all of the {limit} connections that the endpoint lets in are open" / "入口允许的 {limit} 个连接即将用尽",
    ConnectionsRefused { limit: u64 }
        "connections were refused in the last minute: one address had as many of the {limit} as one may have"
        / "最近一分钟有连接被拒绝：某个地址占用的连接数已达到单个地址在 {limit} 个连接中的上限",
    PublicAddressMissing "the instance has no public address yet" / "实例尚无公网地址",
    PublicAddressNotNeeded "the public address is no longer needed" / "不再需要公网地址",
    PublicAddressClosed "the endpoint does not listen at the public address yet" / "入口尚未监听公网地址",
    PublicAddressUnguarded
        "etcd's authentication is not on yet, and clients need no certificate" / "etcd 认证尚未开启，且客户端不需要证书",
    PublicAddressNotCertified
        "members do not present a certificate with the public address yet" / "成员的证书尚未包含公网地址",

    // Certificates and authentication.
    AuthorityNotValid "the CA is not valid now" / "CA 当前无效",
    AuthorityChanges "the instance changes from one CA to the next" / "实例正在更换 CA",
    PeersShareAuthority
        "members accept clients at their port for peers, since an earlier release made one CA for both"
        / "早期版本的服务为成员和客户端使用同一个 CA，因此成员的 peer 端口会接受客户端",
    CertificateIsDue { holder: Holder, until: Timestamp } "{holder} ends at {until} and is due for renewal" / "{holder}将于 {until} 到期，需要更换",
    CertificateEndsFirst { holder: Holder, until: Timestamp } "{holder} ends first, at {until}" / "{holder}最先到期，时间为 {until}",
    CertificateNotValidYet { holder: Holder, from: Timestamp }
        "{holder} is valid only from {from} on: the clock was ahead when it was issued" / "{holder}自 {from} 起才有效：签发时系统时钟偏快",
    CertificateNamesDiffer { holder: Holder }
        "{holder} is for other names or addresses than it should be" / "{holder}的名称或地址与期望不符",
    CertificatesNotDelivered { ordinals: Vec<u32> }
        "members {ordinals} do not present the certificates that were issued last" / "成员 {ordinals} 尚未使用最新签发的证书",
    CertificateRevoked
        "a certificate was revoked, and connections from before are open" / "有证书被吊销，此前建立的连接仍未断开",
    FormerCredentialsValid { until: Timestamp }
        "the former credentials are valid until {until}: give clients the new ones, and restart those that read them only when they start"
        / "旧凭证在 {until} 之前有效：请向客户端分发新凭证，并重启只在启动时读取凭证的客户端",
    AuthUnknown "the cluster does not tell whether authentication is on" / "集群未返回认证是否开启",
    AuthIsOff "authentication is off, and is desired to be on" / "认证处于关闭状态，期望为开启",
    AuthIsOn "authentication is on, and is desired to be off" / "认证处于开启状态，期望为关闭",
    PasswordIsNew "root does not have its new password yet" / "root 的新密码尚未生效",

    // Quarantine.
    QuarantineIsOver { name: String } "the copy {name} was in quarantine for its time" / "副本 {name} 的隔离期已满",
    DiskNearlyFull { name: String }
        "the disk has little room left, and the copy {name} is not needed" / "磁盘空间不足，且副本 {name} 不再需要",
    MayHoldLostWrites { paths: String }
        "{paths} may hold writes that the cluster lost; `rm -r {paths}` once they are not needed"
        / "{paths} 中可能含有集群丢失的写入；确认不再需要后执行 `rm -r {paths}`",
    KeptUntil { path: String, until: Timestamp } "{path} is kept until {until}" / "{path} 保留至 {until}",

    // Backups.
    NoPolicyTakesBackups "no policy takes backups" / "没有自动备份策略",
    BackupAge { name: String, seconds: i64, policy: String, interval: i64 }
        "the newest good backup, {name}, is {seconds} s old; policy {policy} takes one every {interval} s"
        / "最近的有效备份 {name} 生成于 {seconds} 秒前；策略 {policy} 每 {interval} 秒备份一次",
    NoBackupYet { policy: String, interval: i64 }
        "there is no good backup yet; policy {policy} takes one every {interval} s" / "尚无有效备份；策略 {policy} 每 {interval} 秒备份一次",
    BackupFailed { name: String, error: String } "{name} failed: {error}" / "{name} 失败：{error}",
    RemovalRefused { count: usize, name: String, error: String }
        "the storage refuses to remove {count} snapshots, {name} the last: {error}" / "存储拒绝删除 {count} 个快照，最近一个是 {name}：{error}",
    StorageProbeFailed { error: String } "the storage probe failed: {error}" / "存储探测失败：{error}",
    BackupsMissing { count: usize, name: String, error: String }
        "missing snapshots: {count}; the newest is {name}: {error}" / "{count} 个快照缺失，最新的是 {name}：{error}",
    BackupsUnreadable { count: usize, name: String, error: String }
        "unreadable snapshots: {count}; the newest is {name}: {error}" / "{count} 个快照无法读取，最新的是 {name}：{error}",
    BackupsLeft { count: usize, error: String }
        "the instance is deleted, but {count} of its snapshots could not be removed and will be retried: {error}"
        / "实例已删除，但有 {count} 个快照未能删除，稍后会重试：{error}",
    RestoreTestBlocked { error: String } "the restore test could not run: {error}" / "恢复测试无法运行：{error}",
    DoesNotRestore { name: String, error: String } "{name} does not restore: {error}" / "{name} 无法恢复：{error}",
    AwaitsRestoreTest { name: String, hours: i64 }
        "{name} has waited for its restore test for more than {hours} hours" / "{name} 等待恢复测试已超过 {hours} 小时",
    RestoreTested { name: String, millis: u64 }
        "the restore test of {name} passed in {millis} ms" / "{name} 已通过恢复测试，用时 {millis} 毫秒",
    NoRestoreTestYet "no backup has had its restore test yet" / "尚无备份完成恢复测试",

    // Tasks that ended without success.
    OvertakenByDeletion "overtaken by deletion" / "已被删除操作取代",
    OvertakenByRecovery
        "the quorum was lost and a recovery requested; the change is made after it" / "法定人数丢失并已请求恢复，此变更将在恢复后完成",
    OvertakenByRestore
        "the quorum was lost and a restore was requested; the change continues after the restore" / "法定人数丢失并已请求从快照恢复，此变更将在恢复后继续",
    OvertakenByAnotherRestore "replaced by another restore" / "已被另一次恢复取代",
    OvertakenByConfiguration "overtaken by another configuration" / "已被另一次配置变更取代",
    OvertakenByPassword "overtaken by another password" / "已被另一个密码取代",
    PublicAddressAbandoned
        "the public address could not be opened, and is no longer desired" / "公网地址未能打开，且已不再需要",
    Cancelled
        "cancelled by a request; the instance goes back to what it was before" / "已按请求取消，实例将恢复到变更之前的状态",
    InstanceDeleted "the instance was deleted" / "实例已删除",
    SnapshotDeleted "the snapshot was deleted" / "快照已删除",
    RestoreRefused { error: String } "{error}; nothing was replaced" / "{error}；未替换任何数据",

    // Monitoring.
    PrometheusMissing { id: String } "there is no Prometheus instance {id}" / "Prometheus 实例 {id} 不存在",
    PrometheusNotServing { id: String, because: Reason } "Prometheus {id}: {because}" / "Prometheus {id}：{because}",
    PrometheusStarts "it does not serve yet" / "尚未提供服务",
    PrometheusNotSetUp { id: String } "{id} is not set up to scrape the instance yet" / "{id} 尚未配置为抓取该实例",
    PrometheusReads { id: String, up: u32, members: u32 } "{id} reads {up} of {members} members" / "{id} 读取了 {members} 个成员中的 {up} 个",
    LogWritesSlow { ordinal: u32, millis: u64 }
        "member {ordinal} takes {millis} ms to write its log" / "成员 {ordinal} 写日志需要 {millis} 毫秒",
    CommitsSlow { ordinal: u32, millis: u64 }
        "member {ordinal} takes {millis} ms to commit to its database" / "成员 {ordinal} 提交数据库需要 {millis} 毫秒",
    PeersSlow { ordinal: u32, millis: u64 }
        "member {ordinal} waits {millis} ms for its peers" / "成员 {ordinal} 等待其他成员需要 {millis} 毫秒",
    LeaderChangesOften { times: u64 } "the leader changed {times} times in 15 minutes" / "15 分钟内 Leader 变更了 {times} 次",
    MetricsUnread { ordinal: u32, at: Timestamp }
        "the metrics of member {ordinal} were last read at {at}" / "最近一次读取成员 {ordinal} 的指标是在 {at}",
    DiskIsReadOnly { path: Folder } "the file system of {path} can only be read" / "{path} 所在的文件系统为只读",
    DiskTakesFewFiles { path: Folder, files: u64 }
        "the file system of {path} has room for {files} more files only" / "{path} 所在的文件系统只能再创建 {files} 个文件",
    DiskHasLittleLeft { path: Folder, free: u64, size: u64 }
        "the file system of {path} has less than {free} MiB left of {size}" / "{path} 所在的文件系统剩余不足 {free} MiB，共 {size} MiB",
    PrometheusKnowsNoMembers "it has been given no members to scrape yet" / "尚未获得要抓取的成员",
    PrometheusNotReady "it is not set up yet" / "尚未配置",
    PrometheusLacksJobs "its configuration does not include the instance's jobs" / "其配置未包含该实例的抓取任务",
    MembersStillRestart "members that end are started again all the same" / "已退出的成员仍会被重新启动",
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fact_is_stored_by_its_name() {
        let fact = Fact::IsLearner { ordinal: 1 };
        let stored = serde_json::to_value(&fact).expect("plain data");
        assert!(stored.get(fact.name()).is_some(), "{stored}");
    }
}
