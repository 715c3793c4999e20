//! The result of an import.

structure! {
    /// An imported snapshot. This structure is a cetcd extension.
    out EtcdImport {
        /// Name of the snapshot among those of the new instance.
        "SnapshotName" snapshot_name: String => example("imported");
        /// Minor version of the cluster that wrote the file. Null if the file does not record it.
        "SourceVersion" source_version: Option<String> => example("3.5");
        /// etcd version of the new instance.
        "EtcdVersion" etcd_version: String => example("v3.5.16");
        /// Revision of the snapshot. The new instance starts at a higher one.
        "Revision" revision: i64 => example("4711");
        /// Number of keys at that revision.
        "Keys" keys: Option<u64> => example("1200");
        /// The first 20 files of the archive that were not imported. The WAL and Raft snapshots are covered by Warnings.
        "FilesLeftOut" files_left_out: Option<Vec<String>> => example("[\"cluster.rkestate\"]");
        /// Number of all such files.
        "FilesLeftOutCount" files_left_out_count: Option<u64> => example("0");
        /// Size of the unpacked snapshot in bytes.
        "Size" size: u64 => example("20512");
        /// Facts to check before clients use the instance.
        "Warnings" warnings: Vec<EtcdImportWarning>;
    }
}

structure! {
    /// A fact about an imported snapshot that needs attention. This structure is a cetcd extension.
    out EtcdImportWarning {
        /// Kind of the warning.
        "Code" code: String => values(&[
            "MayLackLastWrites", "Alarms", "AuthEnabled", "NewerMinorVersion", "RevisionNotBumped", "NearQuota",
            "WalAhead", "V2DataLeftOut", "NoKeys", "RevisionGap", "OptionWithoutEffect",
        ]), example("AuthEnabled");
        /// The warning in the language of the request.
        "Message" message: String => example("Authentication is on in the snapshot.");
    }
}
