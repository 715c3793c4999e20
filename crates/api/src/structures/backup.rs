//! Backup structures that extend the published API.

use super::{EtcdCaInput, EtcdOption, EtcdRestoreStep};
use crate::format::Format;

structure! {
    /// Details of a backup. This structure is a cetcd extension.
    out EtcdBackup {
        /// Name of the snapshot.
        "Name" name: String => example("test");
        /// State of the snapshot. `missing` means that it was taken, but its objects are not found in the storage. It
        /// returns to `done` when they are found again.
        "State" state: String => values(&["pending", "running", "done", "failed", "deleting", "missing"]),
            example("done");
        /// What triggered the backup. `before_upgrade` also stands for the snapshots before and after a downgrade.
        /// `before_drain` also stands for the one before the restart of a member whose database file was deleted.
        /// A `copy` was taken or built only to restore it into a new instance.
        "Origin" origin: String => values(&["manual", "policy", "before_upgrade", "before_restore", "before_hibernation", "import", "before_drain", "before_deletion", "copy"]),
            example("manual");
        /// Name of the policy that took the backup. Null if no policy took it.
        "Policy" policy: Option<String> => example("default-backup-policy");
        /// The etcd version that wrote the snapshot. Null until the backup is complete.
        "Version" version: Option<String> => example("v3.5.16");
        /// The etcd revision of the snapshot. Null until the backup is complete.
        "Revision" revision: Option<i64> => example("4711");
        /// Number of key revisions in the snapshot, including deletions. Null until the backup is complete.
        "Keys" keys: Option<u64> => example("1200");
        /// Size of the snapshot in bytes. Null until the backup is complete.
        "Size" size: Option<u64> => example("1048576");
        /// Size in backup storage in bytes, after compression and encryption. Null until the backup is complete.
        "StoredSize" stored_size: Option<u64> => example("204800");
        /// SHA-256 of the snapshot, in hexadecimal. Null until the backup is complete.
        "Sha256" sha256: Option<String> => example("");
        /// Bytes transferred so far. Null unless the backup is running.
        "TransferredBytes" transferred_bytes: Option<u64> => example("524288");
        /// Estimated total size in bytes. Null unless the backup is running.
        "ExpectedBytes" expected_bytes: Option<u64> => example("1048576");
        /// When the backup was requested or scheduled, RFC 3339 in UTC.
        "RequestedAt" requested_at: String => example("2026-11-23T10:00:00Z");
        /// When the last attempt started, RFC 3339 in UTC. Null before the first attempt. For a complete backup, this
        /// is the time of its data.
        "StartedAt" started_at: Option<String> => example("2026-11-23T10:00:00Z");
        /// When the last attempt finished, RFC 3339 in UTC. Null until it finishes.
        "EndedAt" ended_at: Option<String> => example("2026-11-23T10:00:02Z");
        /// IDs of the other accounts that may create instances from this backup.
        "SharedWith" shared_with: Vec<String> => example("[]");
        /// Number of attempts.
        "Attempts" attempts: u64 => example("1");
        /// The error from the last attempt. Empty if there was none.
        "FailedMsg" failed_msg: String => example("");
        /// Result of the last restore test, or `none` if the backup has not been tested.
        "ProofState" proof_state: String => values(&["none", "passed", "failed"]), example("passed");
        /// Time of the last restore test, RFC 3339 in UTC. Null if the backup has not been tested.
        "ProvedAt" proved_at: Option<String> => example("2026-11-23T10:00:09Z");
        /// Milliseconds that the restore test took until the restored member was serving. Null if the backup has not
        /// been tested.
        "ProofMillis" proof_millis: Option<u64> => example("4200");
        /// The problem that the restore test found. Empty if there was none.
        "ProofMsg" proof_msg: String => example("");
        /// Where the snapshot's objects were written or last found. `$DATA_DIR` stands for the service's data directory.
        /// Null until they were found.
        "Location" location: Option<String> => example("s3://backups/cetcd");
        /// Why the snapshot's objects cannot be found, read or deleted at present; empty otherwise.
        "StorageMsg" storage_msg: String => example("");
        /// Why the last attempt at a restore test could not run; empty otherwise. The test is retried.
        "ProofBlockedMsg" proof_blocked_msg: String => example("");
        /// Whether the snapshot is built from a moment of the archive. Once it is complete, StartedAt is that moment.
        "FromArchive" from_archive: bool => example("false");
        /// Whether the snapshot was adopted, or was put back into storage after it had expired. Retention neither
        /// deletes nor counts it.
        "Adopted" adopted: bool => example("false");
        /// Number of keys that exist in the snapshot. Null if they were not counted.
        "LiveKeys" live_keys: Option<u64> => example("800");
        /// Why retention keeps the snapshot whatever its count says. `keys_vanished`: it is the last one before most keys
        /// vanished. `replaced_writes`: it is the last one of data that a restore replaced. `deletion`: the deletion of
        /// the instance took it. `copy`: a restore into a new instance took it. These two are deleted after KeptUntil,
        /// unless they are still needed. Null otherwise.
        "KeptFor" kept_for: Option<String> => values(&["keys_vanished", "replaced_writes", "deletion", "copy"]), example("keys_vanished");
        /// When KeptFor ends, RFC 3339 in UTC. Null without KeptFor.
        "KeptUntil" kept_until: Option<String> => example("2026-11-30T11:00:00Z");
    }
}

structure! {
    /// Progress of a snapshot download from backup storage during a restore. This structure is a cetcd extension.
    out EtcdRestoreTransfer {
        /// ID of the instance that the snapshot was taken from.
        "InstanceId" instance_id: String => example("etcd-abcd1234");
        /// Name of the snapshot.
        "SnapshotName" snapshot_name: String => example("test");
        /// Bytes downloaded so far.
        "TransferredBytes" transferred_bytes: u64 => example("524288");
        /// Total size in bytes. Null until it is known.
        "ExpectedBytes" expected_bytes: Option<u64> => example("1048576");
    }
}

structure! {
    /// A deleted instance that still has backups. This structure is a cetcd extension.
    out EtcdDeletedInstance {
        /// ID that the instance had.
        "InstanceId" instance_id: String => example("etcd-abcd1234");
        /// Its last known name. Null if an earlier release deleted the instance.
        "Name" name: Option<String> => example("orders");
        /// Time of its newest restorable data, in a snapshot or in the archive, RFC 3339 in UTC. Null if it has none.
        "LastBackupAt" last_backup_at: Option<String> => example("2026-11-23T10:00:00Z");
        /// The restore of that data. Null if nothing can be restored.
        "Restore" restore: Option<EtcdRestoreStep>;
        /// Until when the final snapshots and the quarantined data stay at least that the deletion kept by itself, RFC 3339
        /// in UTC. Null if there are none, or if only the newest snapshot is left, which outlasts the other backups.
        "KeptUntil" kept_until: Option<String> => example("2026-11-30T10:00:00Z");
        /// Where a member's data is quarantined, because it may have writes that no backup has: a path on the members'
        /// machine, or on Kubernetes the namespace and the volume claim. Null if none is.
        "QuarantinedIn" quarantined_in: Option<String> => example("/var/lib/cetcd/runtime/aside/etcd-abcd1234/20261123T100000Z-0");
        /// Why it is quarantined. Empty without QuarantinedIn.
        "QuarantineMsg" quarantine_msg: String => example("no member serves, so the final snapshot cannot be taken");
        /// The shell commands that copy the quarantined data into a new instance. Empty without QuarantinedIn.
        "QuarantineSteps" quarantine_steps: Option<Vec<String>> => example("[\"cetcd import /var/lib/cetcd/runtime/aside/etcd-abcd1234/20261123T100000Z-0 --new NAME\"]");
        /// When its deletion finished, RFC 3339 in UTC. Null once the task of the deletion has expired.
        "DeletedAt" deleted_at: Option<String> => example("2026-11-23T10:00:05Z");
    }
}

structure! {
    /// Details of a backup policy. This structure is a cetcd extension.
    out EtcdBackupPolicy {
        /// Name of the policy.
        "Name" name: String => example("default-backup-policy");
        /// Interval between backups in seconds.
        "BackupInterval" backup_interval: u64 => example("3600");
        /// Number of most recent backups to keep.
        "MaxBackupCount" max_backup_count: u64 => example("24");
        /// Number of hourly backups to keep in addition (the newest of each hour).
        "KeepHourly" keep_hourly: u64 => example("0");
        /// Number of daily backups to keep in addition (the newest of each day).
        "KeepDaily" keep_daily: u64 => example("7");
        /// Number of weekly backups to keep in addition (the newest of each week).
        "KeepWeekly" keep_weekly: u64 => example("4");
        /// Every Nth backup gets a restore test. 0 means no restore tests.
        "ProveEvery" prove_every: u64 => example("1");
        /// Whether the policy deletes snapshots early if the backup folder has no room for a new one.
        "ThinsWhenFull" thins_when_full: Option<bool> => example("true");
        /// The time at which the policy runs, with its time zone unless that is UTC. Null if it has none.
        "TimeOfDay" time_of_day: Option<String> => example("02:30 Asia/Shanghai");
        /// Scheduled time of the last backup that was started, RFC 3339 in UTC. Null before the first backup.
        "LastSlot" last_slot: Option<String> => example("2026-11-23T10:00:00Z");
        /// Scheduled time of the next backup, RFC 3339 in UTC.
        "NextSlot" next_slot: String => example("2026-11-23T11:00:00Z");
    }
}

structure! {
    /// A new instance to restore a snapshot into. This structure is a cetcd extension. Omitted fields are taken from the
    /// original instance, also if it was deleted. If it is unknown or belongs to another account, the defaults are three
    /// members in all subnets of the region's first VPC, with the snapshot's etcd version.
    in EtcdRestoreTarget {
        /// Name of the new instance, 1 to 60 characters. White space around it is removed.
        "Name" name: String => length(1, 60), example("restored");
        /// Code of the region to create the instance in. Default: the region of the request.
        "Region" region: Option<String> => length(0, 64), example("ap-guangzhou");
        /// ID of the VPC.
        "VpcId" vpc_id: Option<String> => length(0, 64), example("vpc-abcd1234");
        /// ID of the subnet for the client endpoint.
        "ServiceSubnetId" service_subnet_id: Option<String> => length(0, 64), example("subnet-abcd1234");
        /// IDs of the subnets to spread the members across.
        "SubnetIds" subnet_ids: Option<Vec<String>> => items(0, 10), example("[\"subnet-abcd1234\"]");
        /// etcd version. Must be in the same minor version as the snapshot, or in the next one.
        "EtcdVersion" etcd_version: Option<String> => length(0, 32), example("v3.5.16");
        /// Number of members: 1, 3, 5, 7 or 9.
        "Size" size: Option<u64> => one_of(&[1, 3, 5, 7, 9]), example("3");
        /// Disk size per member in GB, 1 to 32000. The database quota is half the disk size, up to 8 GiB or the
        /// option `quota-backend-bytes`.
        "DiskSize" disk_size: Option<u64> => range(1, 32_000), example("50");
        /// Whether to turn on the WAL archive. Default: true if the archive can work, unless the original has none and
        /// the server's setting `backup.archive` is off.
        "Archive" archive: Option<bool> => example("true");
        /// Additional domain names in the server certificate, comma-separated.
        "CustomDomains" custom_domains: Option<String> => format(Format::Domains), example("*.abc.com");
        /// Additional IP addresses in the server certificate, comma-separated.
        "CustomIPs" custom_ips: Option<String> => format(Format::IpAddresses), example("127.0.0.1");
        /// Maximum size of an etcd request in bytes, 1024 to 10485760 (10 MiB).
        "MaxRequestBytes" max_request_bytes: Option<u64> => range(1024, 10_485_760), example("1572864");
        /// Maximum number of operations in a transaction, 1 to 10000.
        "MaxTxnOps" max_txn_ops: Option<u64> => range(1, 10_000), example("128");
        /// Number of log entries between Raft snapshots, 1000 to 100000.
        "SnapshotCount" snapshot_count: Option<u64> => range(1000, 100_000), example("10000");
        /// Interval between leader heartbeats in milliseconds, 10 to 10000.
        "HeartbeatInterval" heartbeat_interval: Option<u64> => range(10, 10_000), example("100");
        /// Time in milliseconds without a heartbeat before the members elect a new leader. Must be at least five times
        /// HeartbeatInterval and at most 50000.
        "ElectionTimeout" election_timeout: Option<u64> => range(50, 50_000), example("1000");
        /// Whether leases longer than five minutes keep their remaining TTL across restarts and leader changes. On by default.
        /// Takes effect from etcd 3.4.31 and 3.5.13.
        "LeaseCheckpoints" lease_checkpoints: Option<bool> => example("true");
        /// On Kubernetes: the storage class of the members' volumes. Default: that of the original instance, if the VPC is
        /// the same.
        "StorageClass" storage_class: Option<String> => length(0, 253), example("ssd");
        /// On Kubernetes: settings for the pods, in the form that ModifyEtcdSettings takes. Default: those of the original
        /// instance, if the VPC is the same.
        "PodSettings" pod_settings: Option<String> => length(0, 16_384), multiline(), example("{}");
        /// Your own CA, as in CreateEtcdInstance. By default, cetcd generates one, even if the original instance uses yours.
        "ClientCa" client_ca: Option<EtcdCaInput>;
        /// Changes to the original instance's options of etcd, at most 32, as in ModifyEtcdSettings.
        "Options" options: Option<Vec<EtcdOption>> => items(0, 32);
    }
}

structure! {
    /// A moment in an instance's archive. Set exactly one of Time, Latest, Index, Revision and BeforeDeleteOf.
    in EtcdPointInTime {
        /// A time in RFC 3339 form, with `Z` or an offset. Selects the last state that the archiver observed at or before it.
        "Time" time: Option<String> => length(1, 64), example("2026-11-29T20:15:00Z");
        /// Selects the newest state in the archive. If newer data may exist there, this needs AcceptLoss. In a restore
        /// without Timeline, it is the same as the parameter Latest.
        "Latest" latest: Option<bool> => example("true");
        /// Selects the state after the Raft entry with this index.
        "Index" index: Option<u64> => example("1042");
        /// Selects the state in which this revision was created.
        "Revision" revision: Option<i64> => example("980");
        /// Selects the revision before the last deletion of this key, 1 to 4096 characters. Needs the permission to read keys.
        "BeforeDeleteOf" before_delete_of: Option<String> => length(1, 4096), key_name(), example("/config/a");
        /// The timeline, as DescribeEtcdArchive lists it. Default: for a time, the one that was serving then. For a revision
        /// from before the last restore, the one that has it. Otherwise the newest.
        "Timeline" timeline: Option<String> => length(1, 64), example("1-k2x9ab");
    }
}
