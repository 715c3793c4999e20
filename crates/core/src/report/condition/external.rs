//! What to do about a failing condition of an external cluster, where cetcd repairs nothing.

use cetcd_text::Text;

use crate::report::{condition::ConditionKind, suggestion::Suggestion};

impl ConditionKind {
    /// The advice in English and in Chinese, for a hosted or an external cluster.
    pub fn advice_for(self, is_external: bool) -> Text<&'static str> {
        self.external_step_and_advice().filter(|_| is_external).map_or_else(|| self.advice(), |(_, advice)| advice)
    }

    /// The first step, for a hosted or an external cluster.
    pub fn first_step_for(self, is_external: bool) -> Suggestion {
        self.external_step_and_advice().filter(|_| is_external).map_or_else(|| self.first_step(), |(step, _)| step)
    }

    /// The step and the advice, if those for a hosted cluster do not apply.
    fn external_step_and_advice(self) -> Option<(Suggestion, Text<&'static str>)> {
        let advice = match self {
            Self::HistoryKept => Text::new(
                "Retention deletes no snapshot until you accept the loss. The latest snapshots may lack the data. If an earlier snapshot or the archive has it, `cetcd status ID` shows the command that restores it into a new instance. To accept the cluster as it is now, run `cetcd attach ID --update --accept-new-cluster` with its credentials.",
                "在你接受这次丢失之前，保留规则不会删除任何快照。最新的快照可能缺少这些数据。若更早的快照或归档中有这些数据，`cetcd status ID` 会给出将其恢复到新实例的命令。若要接受集群的现状，请带上凭证执行 `cetcd attach ID --update --accept-new-cluster`。",
            ),
            Self::MembersHealthy => Text::new(
                "cetcd does not restart the members of an external cluster. Check the member on its own host, and the network between that host and the cetcd server.",
                "cetcd 不会重启外部集群的成员。请在该成员所在的主机上排查，并检查该主机与 cetcd 服务器之间的网络。",
            ),
            Self::Quorum => Text::new(
                "cetcd does not repair an external cluster. Bring back a majority of the members on their own hosts. If they are lost for good, save a survivor's data with `cetcd snapshot create ID survivor`. Then run `cetcd snapshot restore ID --at latest --new NAME` to restore the newest data into a hosted instance.",
                "cetcd 不会修复外部集群。请在各自的主机上恢复过半成员。若它们已彻底丢失，请先用 `cetcd snapshot create ID survivor` 保存幸存成员的数据，再执行 `cetcd snapshot restore ID --at latest --new NAME`，将最新的数据恢复到新的托管实例。",
            ),
            Self::MembersObserved => Text::new(
                "cetcd cannot tell whether a member is healthy unless it can connect to that member. To check every member, run `cetcd attach ID --update` with all credentials, and with one URL for each member in `--endpoints`. Backups need only one reachable member.",
                "只有能直接连接某个成员时，cetcd 才能判断它是否健康。如需检查所有成员，请带上全部凭证执行 `cetcd attach ID --update`，并在 `--endpoints` 中为每个成员提供一个 URL。备份只需要一个可连接的成员。",
            ),
            Self::MembersConnected => Text::new(
                "If the reason names a failed link, check the network between those members. Otherwise read the member's log on its own host, and check the load and the disk there.",
                "若原因中提到链路故障，请检查相关成员之间的网络。否则请在该成员所在的主机上查看其日志，并检查那里的负载和磁盘。",
            ),
            Self::SpaceLeft => Text::new(
                "Delete keys, or raise `--quota-backend-bytes` on the members. Then run `cetcd compact ID`, `cetcd defrag ID` and `cetcd disarm ID NOSPACE`, in that order. If history fills the database, set etcd's `--auto-compaction-retention`.",
                "请删除部分键，或调高各成员的 `--quota-backend-bytes`，然后依次执行 `cetcd compact ID`、`cetcd defrag ID` 和 `cetcd disarm ID NOSPACE`。若数据库主要被历史版本占用，请设置 etcd 的 `--auto-compaction-retention`。",
            ),
            Self::QuotaLeft => Text::new(
                "Writes are rejected once the quota is reached. Delete keys and run `cetcd compact ID` and `cetcd defrag ID`, or raise `--quota-backend-bytes` on the members. If history fills the database, set etcd's `--auto-compaction-retention`.",
                "配额用尽后将无法写入。请删除部分键并执行 `cetcd compact ID` 和 `cetcd defrag ID`，或调高各成员的 `--quota-backend-bytes`。若数据库主要被历史版本占用，请设置 etcd 的 `--auto-compaction-retention`。",
            ),
            Self::Fragmentation => Text::new(
                "Run `cetcd defrag ID` at a quiet time, because each member stops serving while it is defragmented. cetcd does that by itself in the maintenance window only with `cetcd settings ID --auto-defrag on`.",
                "成员在整理期间无法提供服务，请在业务低峰期执行 `cetcd defrag ID`。只有执行过 `cetcd settings ID --auto-defrag on`，cetcd 才会在维护时段内自动整理。",
            ),
            Self::DataConsistent => Text::new(
                "Find the members whose data differs with `etcdctl endpoint hashkv --cluster`, and replace them. Then run `cetcd disarm ID CORRUPT`.",
                "请用 `etcdctl endpoint hashkv --cluster` 找出数据不一致的成员并替换它们，然后执行 `cetcd disarm ID CORRUPT`。",
            ),
            Self::CertificatesFresh => Text::new(
                "cetcd does not renew the certificates of an external cluster. Renew them with the tool that issued them, such as `kubeadm certs renew`.",
                "cetcd 不会为外部集群续期证书。请使用签发证书的工具续期，例如 `kubeadm certs renew`。",
            ),
            Self::ClientCertificatesValid => Text::new(
                "Health checks and backups stop when the certificate expires. Renew it, then run `cetcd attach ID --update` with the new files.",
                "证书过期后，健康检查和备份将会停止。请续期证书，然后使用新文件执行 `cetcd attach ID --update`。",
            ),
            Self::V2DataAbsent => Text::new(
                "Backups of the v3 keys continue. List the v2 keys with `ETCDCTL_API=2 etcdctl ls --recursive`. Move their clients to the v3 API, then delete the keys and their directories. Until then, back them up with `ETCDCTL_API=2 etcdctl backup` on a member's host.",
                "v3 键仍会继续备份。可用 `ETCDCTL_API=2 etcdctl ls --recursive` 列出 v2 键。请将相关客户端切换到 v3 API，再删除这些键及其目录。在此之前，请在成员主机上用 `ETCDCTL_API=2 etcdctl backup` 备份它们。",
            ),
            Self::VersionSupported => Text::new(
                "cetcd does not upgrade an external cluster. Upgrade it with the tool that runs it.",
                "cetcd 不会升级外部集群。请使用部署该集群的工具进行升级。",
            ),
            Self::MetricsRead => Text::new(
                "cetcd reads `/metrics` on the member's client port. Check that the member is up and serves HTTP on that port.",
                "cetcd 从成员的客户端端口读取 `/metrics`。请确认该成员正在运行，并且在该端口上提供 HTTP 服务。",
            ),
            _ => return None,
        };
        let step = match self {
            Self::Fragmentation => Suggestion::Defragment,
            Self::HistoryKept => Suggestion::ListSnapshots,
            _ => Suggestion::Status,
        };
        Some((step, advice))
    }
}
