//! Snapshots and the policies that take them.

structure! {
    /// Backup schedule and retention.
    both EtcdBackupSettings {
        /// Interval between backups in seconds, 60 to 31536000 (one year).
        "BackupInterval" backup_interval: i64 => nullable(true), range(60, 31_536_000), example("3600");
        /// Number of backups to keep, 1 to 1000.
        "MaxBackupCount" max_backup_count: i64 => nullable(true), range(1, 1000), example("12");
        /// Name of the etcd user that takes the backups if authentication is on.
        "User" user: Option<String> => length(0, 64), example("user");
        /// Password of that user.
        "Password" password: Option<String> => length(0, 128), sensitive(), example("password");
        /// Name of the bucket to store the backups in. The server setting `backup.allowed_buckets` must allow it for the
        /// account.
        "CosBucketName" cos_bucket_name: Option<String> => length(0, 128),
            example("tencentcloud-tke-etcd-backups-ap-guangzhou-1234567");
    }
}

structure! {
    /// A snapshot of an instance.
    out EtcdSnapshot {
        /// Name of the snapshot.
        "Name" name: String => example("test-snapshot");
        /// Size of the snapshot in bytes.
        "Size" size: u64 => example("1024");
    }
}

structure! {
    /// A backup policy, which takes snapshots on a schedule.
    out EtcdSnapshotPolicy {
        /// Name of the policy.
        "Name" name: String => example("default-backup-policy");
        /// Backup schedule and retention.
        "BackupSettings" backup_settings: EtcdBackupSettings;
    }
}
