//! The errors and warnings of an import.

use cetcd_api::{Error, Language, Text, refusal, structures::EtcdImportWarning, text};
use cetcd_core::{
    EtcdVersion,
    desired::instance::{MAX_RECOMMENDED_QUOTA_BYTES, Spec},
    report::suggestion::Suggestion,
};
use cetcd_etcd::snapshot_file::{Error as FileError, Summary};

use super::uploads::{ImportFailure, MAX_UPLOADS, MAX_UPLOADS_PER_ACCOUNT};
use crate::steps::SuggestionExt;

/// From this share of the quota on, the database is reported as nearly full.
const NEAR_QUOTA_PERCENT: u64 = 80;

pub(super) fn import_error(failure: ImportFailure) -> Error {
    match failure {
        ImportFailure::File(error) => file_error(&error),
        ImportFailure::Full(reason) => refusal!(
            ResourceInsufficient,
            "There is not enough space for the import: {reason}. Free some space, then import the file again.",
            "空间不足，无法导入：{reason}。请释放空间后重新导入。"
        ),
        ImportFailure::Storage(reason) => refusal!(
            ResourceUnavailable,
            "The snapshot could not be stored: {reason}. Fix the backup storage, then import the file again.",
            "无法保存快照：{reason}。请修复备份存储后重新导入。"
        ),
    }
}

pub(super) fn file_error(error: &FileError) -> Error {
    let create =
        Text::new("Create a snapshot with `etcdctl snapshot save`.", "请使用 `etcdctl snapshot save` 创建快照。");
    let again = Text::new("Copy it again, or take a new snapshot.", "请重新复制该文件，或重新创建快照。");
    let unpack = Text::new("Unpack it, and import the snapshot itself.", "请先解包，再导入其中的快照。");
    match error {
        FileError::Empty => {
            refusal!(InvalidParameterValue, [create], "The file is empty. {create}", "文件为空。{create}")
        }
        FileError::Foreign => refusal!(
            InvalidParameterValue,
            [create],
            "The file is not an etcd snapshot, or a gzip, zlib, zstd, xz, zip or tar file that contains one. {create}",
            "该文件既不是 etcd 快照，也不是包含快照的 gzip、zlib、zstd、xz、zip 或 tar 文件。{create}"
        ),
        FileError::NotEtcd => refusal!(
            InvalidParameterValue,
            [create],
            "The file is a bbolt database, but not one of etcd. {create}",
            "该文件是 bbolt 数据库，但不是 etcd 的数据库。{create}"
        ),
        FileError::Unsupported(what) => refusal!(
            InvalidParameterValue,
            [unpack],
            "The file uses {what}, which is not supported. {unpack}",
            "不支持该文件的压缩或打包方式（{what}）。{unpack}"
        ),
        FileError::NoDatabase => refusal!(
            InvalidParameterValue,
            "The archive contains no etcd database. It must contain a snapshot or `member/snap/db`.",
            "压缩包中没有 etcd 数据库，其中必须包含快照或 `member/snap/db`。"
        ),
        FileError::SeveralDatabases => refusal!(
            InvalidParameterValue,
            [unpack],
            "The archive contains more than one database. {unpack}",
            "压缩包中有多个数据库。{unpack}"
        ),
        FileError::Truncated => {
            refusal!(InvalidParameterValue, [again], "The file is truncated. {again}", "文件不完整。{again}")
        }
        FileError::Damaged(reason) => {
            refusal!(
                InvalidParameterValue,
                [again],
                "The file is damaged: {reason}. {again}",
                "文件已损坏：{reason}。{again}"
            )
        }
        FileError::Torn(reason) => refusal!(
            InvalidParameterValue,
            "The file is damaged: {reason}. This happens if a database was copied while etcd was writing. Stop etcd and copy it again, or use `etcdctl snapshot save`.",
            "文件已损坏：{reason}。在 etcd 写入期间复制数据库会导致此问题。请停止 etcd 后重新复制，或使用 `etcdctl snapshot save`。"
        ),
        FileError::Padded(bytes) => refusal!(
            InvalidParameterValue,
            [again],
            "The file continues far beyond the {bytes} bytes that the database's header states. {again}",
            "文件的长度远超数据库头部声明的 {bytes} 字节。{again}"
        ),
        FileError::DatabaseTooLarge(quota @ MAX_RECOMMENDED_QUOTA_BYTES..) => {
            let gibibytes = quota >> 30;
            refusal!(
                InvalidParameterValue,
                "The database is larger than the limit of {gibibytes} GiB. Compact and defragment the source, or raise the limit with `--option quota-backend-bytes=SIZE` and a `--disk-size` of twice that.",
                "数据库超过 {gibibytes} GiB 的上限。请对源集群进行压缩和碎片整理，或用 `--option quota-backend-bytes=SIZE` 提高上限，并将 `--disk-size` 设为其两倍。"
            )
        }
        FileError::DatabaseTooLarge(quota) => {
            let megabytes = quota / 1_000_000;
            refusal!(
                InvalidParameterValue,
                "The database is larger than the new instance's quota of {megabytes} MB, which is half of its disk. Raise or omit `NewInstance.DiskSize` (`--disk-size`).",
                "数据库超过新实例 {megabytes} MB 的配额（磁盘容量的一半）。请调大或省略 `NewInstance.DiskSize`（`--disk-size`）。"
            )
        }
        FileError::FileTooLarge(limit) => {
            let gibibytes = limit >> 30;
            refusal!(
                InvalidParameterValue,
                [create],
                "The file or its unpacked content is larger than the limit of {gibibytes} GiB. {create}",
                "文件或其解包后的内容超过 {gibibytes} GiB 的上限。{create}"
            )
        }
        FileError::Input(reason) => refusal!(
            InvalidRequest,
            "The upload was interrupted: {reason}. Import the file again.",
            "上传中断：{reason}。请重新导入。"
        ),
        FileError::Output(reason) => import_error(ImportFailure::Storage(reason.to_string())),
    }
}

pub(super) fn needs_password() -> Error {
    refusal!(
        OperationDenied,
        "The snapshot has authentication on, which stays on, so `ClientAuth` cannot be `none`. Use `certificate`, or `password` with root's password.",
        "快照中已开启认证，导入后会保持开启，因此 `ClientAuth` 不能为 `none`。请使用 `certificate`，或使用 `password` 并提供 root 的密码。"
    )
}

pub(super) fn not_base64() -> Error {
    refusal!(
        InvalidParameterValue,
        "The parameter `FileStart` must be in Base64.",
        "参数 `FileStart` 必须是 Base64 编码。"
    )
}

pub(super) fn invalid_ticket() -> Error {
    refusal!(
        AuthFailureTokenFailure,
        "The upload ticket is invalid, expired or already used. Request a new one with ImportEtcdSnapshot.",
        "上传凭证无效、已过期或已被使用。请通过 ImportEtcdSnapshot 重新获取。"
    )
    .with_suggested_action(Suggestion::Import, "ImportEtcdSnapshot")
}

pub(super) fn key_pair_no_longer_valid() -> Error {
    refusal!(
        AuthFailureTokenFailure,
        "The key pair that requested the upload ticket is no longer valid, or its token is missing from the X-TC-Token header. Import the file again with a valid key pair.",
        "申请上传凭证的密钥对已失效，或 X-TC-Token 请求头中缺少其令牌。请使用有效的密钥对重新导入。"
    )
}

pub(super) fn too_many_uploads() -> Error {
    refusal!(
        ResourceInUse,
        "Too many imports are running. The limit is {MAX_UPLOADS} at a time, and {MAX_UPLOADS_PER_ACCOUNT} for each account. Try again when one has finished.",
        "正在进行的导入过多：最多同时进行 {MAX_UPLOADS} 个，每个账号最多 {MAX_UPLOADS_PER_ACCOUNT} 个。请在其他导入完成后重试。"
    )
}

pub(super) fn unknown_version() -> Error {
    refusal!(
        InvalidParameterValue,
        "The file does not record its etcd version. Set `NewInstance.EtcdVersion` (`--version`) to a version with the source's minor version.",
        "文件中没有记录 etcd 版本。请将 `NewInstance.EtcdVersion`（`--version`）设为与源集群次版本相同的版本。"
    )
}

pub(super) fn wal_ahead(entries: u64) -> Error {
    let start = "etcd --data-dir COPY";
    refusal!(
        OperationDenied,
        "Nothing was imported, because the WAL is {entries} entries ahead of the database, and their writes would be lost. To keep them, run `{start}` on a copy of the data directory, save a snapshot of that etcd with `etcdctl snapshot save`, and import the snapshot. If the source had several members, start a majority of them instead, or add `--force-new-cluster`, which can drop the very last writes. To import without those writes, set `AcceptLoss`.",
        "未导入任何数据：WAL 比数据库多 {entries} 个条目，其中的写入将会丢失。若要保留它们，请对数据目录的副本运行 `{start}`，用 `etcdctl snapshot save` 保存该 etcd 的快照，再导入这个快照。若源集群有多个成员，请改为启动其中的多数成员，或加上 `--force-new-cluster`（它可能丢弃最后几次写入）。若要放弃这些写入并继续导入，请设置 `AcceptLoss`。"
    )
}

pub(super) fn unsupported_version(major: u16, minor: u16) -> Error {
    refusal!(
        InvalidParameterValue,
        "The file was written by etcd {major}.{minor}. Only snapshots of etcd 3.3 to 3.7 can be imported.",
        "该文件由 etcd {major}.{minor} 生成，只能导入 etcd 3.3 至 3.7 的快照。"
    )
}

pub(super) fn wrong_version(major: u16, minor: u16, requested: &EtcdVersion) -> Error {
    refusal!(
        OperationDenied,
        "The file was written by etcd {major}.{minor} and cannot be restored with {requested}. Use the same minor version or the next one.",
        "该文件由 etcd {major}.{minor} 生成，只能以相同或下一个次版本恢复，不能使用 {requested}。"
    )
}

pub(super) fn no_compatible_version(source: Option<(u16, u16)>) -> Error {
    let source = source.map_or_default(|(major, minor)| format!(" {major}.{minor}"));
    refusal!(
        OperationDenied,
        "The server offers no version that can restore a snapshot of etcd{source}. Run `cetcd versions import BUNDLE` on the server, or add an image to the Helm chart.",
        "服务器没有可恢复 etcd{source} 快照的版本。请在服务器上运行 `cetcd versions import BUNDLE`，或在 Helm chart 中添加镜像。"
    )
}

/// The warnings for a snapshot that was imported into an instance with this desired state.
pub(super) fn warnings(summary: &Summary, spec: &Spec, language: Language) -> Vec<EtcdImportWarning> {
    let mut all = Vec::new();
    let mut warn = |code: &str, text: Text| {
        let message = language.select(text);
        all.push(EtcdImportWarning { code: code.to_owned(), message });
    };
    let version = &spec.cluster.version;
    if !summary.had_checksum {
        warn(
            "MayLackLastWrites",
            text!(
                "The file is a copy of a member's database. It may lack the last writes, because the WAL is not replayed, and it has no checksum. If etcd was running during the copy, old keys may be missing too, so compare the number of keys. If the source still runs, prefer `etcdctl snapshot save`.",
                "该文件是成员数据库的副本：由于不会重放 WAL，它可能缺少最后的写入，并且没有校验和。如果复制时 etcd 正在运行，较早的键也可能丢失，请核对键的数量。如果源集群仍在运行，建议使用 `etcdctl snapshot save`。"
            ),
        );
    }
    if let Some(entries) = summary.wal_entries_ahead() {
        warn(
            "WalAhead",
            text!(
                "The WAL is {entries} entries ahead of the database, and their writes were not imported.",
                "WAL 比数据库多 {entries} 个条目，其中的写入未被导入。"
            ),
        );
    }
    if summary.raft.has_v2_data() {
        warn(
            "V2DataLeftOut",
            text!(
                "The source has v2 keys or users, which are left out. Hosted instances do not serve the v2 API. Keep the source until its clients have moved to the v3 API.",
                "源集群中的 v2 键或用户未被导入，托管实例不提供 v2 API。请保留源集群，直到其客户端切换到 v3 API。"
            ),
        );
    } else if summary.census.is_some_and(|census| census.keys == 0) {
        warn(
            "NoKeys",
            text!(
                "The file has no keys. If the source's clients use the v2 API, its v2 keys are left out, because no snapshot or database file contains them.",
                "文件中没有任何键。如果源集群的客户端使用 v2 API，其 v2 键不会被导入，因为快照和数据库文件都不包含它们。"
            ),
        );
    }
    if let Some(revision) = summary.census.and_then(|census| census.missing_revision) {
        warn(
            "RevisionGap",
            text!(
                "The snapshot matches its checksum, but lacks revision {revision}. The source itself may have lost keys.",
                "快照与其校验和一致，但缺少修订版本 {revision}。源集群本身可能已丢失部分键。"
            ),
        );
    }
    if !summary.alarms.is_empty() {
        let alarms = summary.alarms.iter().copied().collect::<Vec<_>>().join(", ");
        let advice = if summary.alarms.contains("CORRUPT") {
            Text::new(
                " The source's members had different data, so check the keys.",
                "源集群各成员的数据不一致，请检查键值。",
            )
        } else {
            Text::new("", "")
        };
        warn(
            "Alarms",
            text!(
                [advice],
                "The source had active alarms: {alarms}. They are cleared in the new instance.{advice}",
                "源集群存在未解除的告警：{alarms}。新实例会清除这些告警。{advice}"
            ),
        );
    }
    if summary.auth_enabled && !spec.cluster.security.client_cert_auth {
        warn(
            "AuthEnabled",
            text!(
                "Authentication is on in the snapshot, and stays on. Users, roles and passwords are kept. The import finishes only if the given password is root's.",
                "快照中已开启认证，新实例将保持开启，用户、角色和密码均会保留。只有提供的密码是 root 的密码，导入才能完成。"
            ),
        );
    } else if summary.auth_enabled {
        warn(
            "AuthEnabled",
            text!(
                "Authentication is on in the snapshot, and stays on. Users, roles and passwords are kept. cetcd connects as root with a client certificate, and does not need root's password.",
                "快照中已开启认证，新实例将保持开启，用户、角色和密码均会保留。cetcd 使用客户端证书以 root 身份连接，不需要 root 的密码。"
            ),
        );
    }
    if let Some((major, minor)) = summary.version.filter(|(_, minor)| *minor != version.minor) {
        warn(
            "NewerMinorVersion",
            text!(
                "The source ran etcd {major}.{minor}, and the new instance runs {version}.",
                "源集群运行的是 etcd {major}.{minor}，新实例运行 {version}。"
            ),
        );
    }
    if matches!((version.minor, version.patch), (3, _) | (4, ..27) | (5, ..10)) {
        warn(
            "RevisionNotBumped",
            text!(
                "etcd {version} cannot bump the revision in a restore. Restart the clients that watch keys.",
                "etcd {version} 无法在恢复时提升修订版本号，请重启正在监听键的客户端。"
            ),
        );
    }
    if let Some(text) = spec.cluster.options.ineffective_options_warning(spec.cluster.security.https) {
        warn("OptionWithoutEffect", text);
    }
    let percent = summary.info.bytes * 100 / spec.quota_bytes().max(1);
    if percent >= NEAR_QUOTA_PERCENT {
        warn(
            "NearQuota",
            text!(
                "The database uses {percent}% of the instance's quota. Compact and defragment it soon.",
                "数据库已占用实例配额的 {percent}%，请尽快进行压缩和碎片整理。"
            ),
        );
    }
    all
}
