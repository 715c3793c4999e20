//! The result of a keyspace analysis.

structure! {
    /// The use of space in a snapshot. This structure is a cetcd extension.
    out EtcdKeyspace {
        /// Revision of the snapshot.
        "Revision" revision: i64 => example("4711");
        /// Revision of the last compaction, or 0.
        "CompactRevision" compact_revision: i64 => example("4000");
        /// Size of the database in bytes.
        "DatabaseBytes" database_bytes: u64 => example("1048576");
        /// Size of the free pages in bytes. A defragmentation returns about this much.
        "FreeBytes" free_bytes: u64 => example("65536");
        /// Number of leases, including those without keys.
        "LeaseCount" lease_count: u64 => example("3");
        /// The sum over all keys with the requested prefix. Always exact.
        "Usage" usage: EtcdSpace;
        /// Change of Usage since the earlier snapshot. Null without a comparison.
        "Growth" growth: Option<EtcdSpaceGrowth>;
        /// Change of DatabaseBytes since the earlier snapshot. Null without a comparison.
        "DatabaseGrowthBytes" database_growth_bytes: Option<i64> => example("4096");
        /// The tables that have rows.
        "Tables" tables: Vec<EtcdSpaceTable>;
    }
}

structure! {
    /// The space that some keys take. Sizes are those of keys plus values. This structure is a cetcd extension.
    out EtcdSpace {
        /// Number of keys that exist.
        "KeyCount" key_count: u64 => example("120");
        /// Size of their current revisions in bytes.
        "Bytes" bytes: u64 => example("480000");
        /// Number of revisions that a compaction would remove: overwritten values, deleted values and tombstones.
        "OldRevisions" old_revisions: u64 => example("700");
        /// Size of those revisions in bytes.
        "OldBytes" old_bytes: u64 => example("280000");
        /// Number of keys that are attached to a lease.
        "LeasedCount" leased_count: u64 => example("3");
    }
}

structure! {
    /// The change since an earlier snapshot. This structure is a cetcd extension.
    out EtcdSpaceGrowth {
        /// Change in the number of keys.
        "KeyCount" key_count: i64 => example("-2");
        /// Change in the size of current and old revisions, in bytes.
        "Bytes" bytes: i64 => example("4096");
    }
}

structure! {
    /// The largest groups of one kind. This structure is a cetcd extension.
    out EtcdSpaceTable {
        /// The subject of the rows. The first three are for Kubernetes. `largest_keys` and `leases` count only current
        /// revisions, and `history` counts only the old revisions of each key.
        "Kind" kind: String => values(&[
            "resources", "namespaces", "namespaced_resources", "prefixes", "largest_keys", "history", "leases",
        ]), example("prefixes");
        /// The rows, largest first.
        "Rows" rows: Vec<EtcdSpaceRow>;
        /// The usage that is in no row.
        "Rest" rest: EtcdSpace;
        /// 0 if the table is exact. Otherwise there were too many groups to track: counts are lower bounds, and each size
        /// and growth can be wrong by up to this many bytes.
        "MaxErrorBytes" max_error_bytes: u64 => example("0");
    }
}

structure! {
    /// One group of keys. In names, a byte that is not visible text is written as `\xNN` and a backslash as `\\`. A name
    /// that was cut after 512 bytes ends with `…`. This structure is a cetcd extension.
    out EtcdSpaceRow {
        /// The prefix, resource, namespace, key or hexadecimal lease ID. Empty for keys without a prefix, and for the
        /// namespace of cluster-scoped objects.
        "Name" name: String => example("pods");
        /// The namespace, in `namespaced_resources`. Empty for a cluster-scoped resource.
        "Namespace" namespace: Option<String> => example("default");
        /// The prefix to request for a closer look at this group. Null if the group has none.
        "Prefix" prefix: Option<String> => example("/registry/pods/");
        /// The granted TTL in seconds, in `leases`.
        "GrantedSeconds" granted_seconds: Option<i64> => example("60");
        /// The space that the group takes.
        "Usage" usage: EtcdSpace;
        /// The change since the earlier snapshot. Null without a comparison, and for keys and leases.
        "Growth" growth: Option<EtcdSpaceGrowth>;
    }
}

structure! {
    /// A key that differs between two snapshots. This structure is a cetcd extension.
    out EtcdKeyDifference {
        /// The key. Bytes that are not visible text are written as `\xNN`, and a key over 512 bytes is cut.
        "Key" key: String => example("/a");
        /// How the key differs. `changed` means that its value differs.
        "Change" change: String => values(&["added", "changed", "removed"]), example("added");
        /// The value in the first snapshot. Null for an added key, and without WithValues.
        "Previous" previous: Option<super::EtcdValue>;
        /// The value in the second snapshot. Null for a removed key, and without WithValues.
        "Value" value: Option<super::EtcdValue>;
    }
}
