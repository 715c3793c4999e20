//! Structures that describe the changes of keys.

use super::EtcdTextSpan;

structure! {
    /// Writes that probably belong together, such as those of one command. This structure is a cetcd extension.
    out EtcdChange {
        /// Names the writes by a scope and a range of revisions, for DescribeEtcdHistory and DescribeEtcdUndo.
        "Id" id: String => example("shop@612-630");
        /// The timeline in the archive, or `current` for a change that was read from the cluster.
        "Timeline" timeline: String => example("1-k2x9ab");
        /// When the change began, RFC 3339 in UTC. Null if it was read from the cluster.
        "Time" time: Option<String> => example("2026-01-01T03:00:00.250Z");
        /// The first revision of the range.
        "FirstRevision" first_revision: u64 => example("612");
        /// The last revision of the range.
        "LastRevision" last_revision: u64 => example("630");
        /// A namespace or a top folder. `_cluster` has cluster-scoped objects, `_top` keys without a folder, and `_all`
        /// the writes of several scopes.
        "Scope" scope: String => example("shop");
        /// Up to three of the etcd users that made or may have made the writes.
        "Users" users: Vec<String> => example("[]");
        /// Up to three of the people that made the writes through cetcd, as in the Caller of EtcdKeyChange.
        "Callers" callers: Option<Vec<String>> => example("[]");
        /// Up to three of the field managers. Kubernetes records none for a deletion.
        "Tools" tools: Vec<String> => example("[]");
        /// A description for people. It contains no value.
        "Summary" summary: String => example("deleted namespace shop (18 objects)");
        /// Number of created keys.
        "CreatedCount" created_count: u64 => example("0");
        /// Number of updates.
        "UpdatedCount" updated_count: u64 => example("0");
        /// Number of keys that were deleted or marked for deletion, with their dependents.
        "DeletedCount" deleted_count: u64 => example("19");
        /// Number of changes on this line. If it is above 1, they may be from different people, and the parameter Open of
        /// DescribeEtcdChanges lists them.
        "ChangeCount" change_count: u64 => example("1");
        /// Whether it stands for the frequent updates of one key. Id and Time are then those of the last.
        "Running" running: bool => example("false");
        /// Whether a restore has removed all of its writes from the instance's data.
        "RolledBack" rolled_back: Option<bool> => example("false");
    }
}

structure! {
    /// A restore that replaced the instance's data. It has no Id, because it cannot be undone. This structure is a cetcd
    /// extension.
    out EtcdPastRestore {
        /// Its place in the list: the number of the page's changes that are newer.
        "Position" position: u64 => example("0");
        /// When it finished, RFC 3339 in UTC.
        "Time" time: String => example("2026-01-01T03:00:00.250Z");
        /// The restored snapshot. A restore to a moment builds one from the archive.
        "SnapshotName" snapshot_name: String => example("nightly");
        /// The revision of the restored data.
        "Revision" revision: u64 => example("980");
        /// A description for people.
        "Summary" summary: String => example("restored snapshot nightly (revision 980); cannot be undone");
        /// The times in Summary.
        "SummarySpans" summary_spans: Option<Vec<EtcdTextSpan>>;
    }
}

structure! {
    /// A write or a deletion of one key. This structure is a cetcd extension.
    out EtcdKeyChange {
        /// When the archiver first saw the change, RFC 3339 in UTC.
        "Time" time: String => example("2026-01-01T03:00:00.250Z");
        /// Its last observation before the change. That is usually 250 ms earlier, but more if the archiver was down.
        "NotBefore" not_before: String => example("2026-01-01T03:00:00.000Z");
        /// The timeline in the archive, or `current` for a change that was read from the cluster.
        "Timeline" timeline: String => example("1-k2x9ab");
        /// The Raft index of the request. Null if several requests may have made the change.
        "Index" index: Option<u64> => example("1042");
        /// The revision. All changes of one request have the same.
        "Revision" revision: u64 => example("1001");
        /// Whether the key was written or deleted.
        "Operation" operation: String => values(&["put", "delete"]), example("delete");
        /// Whether it is a put that marks a Kubernetes object for deletion.
        "MarksDeletion" marks_deletion: bool => example("false");
        /// Whether a restore has removed it from the instance's data.
        "RolledBack" rolled_back: Option<bool> => example("false");
        /// A `request` for this key, the deletion of a `range`, an expired or revoked `lease`, or the branch of a
        /// transaction that ran. `txn` means that both branches have this effect.
        "Cause" cause: String => values(&["request", "range", "lease", "txn-success", "txn-failure", "txn", "unknown"]),
            example("range");
        /// The key. Bytes that are not visible text are written as `\xNN`. It is cut after 512 bytes.
        "Key" key: String => example("/config/a");
        /// The exact key, base64-encoded.
        "Encoded" encoded: String => example("L2NvbmZpZy9h");
        /// The Kubernetes object, as RESOURCE/NAME. Only a request with Namespace, WithoutRoutine or ChangeId gets it.
        "Object" object: Option<String> => example("configmaps/settings");
        /// The namespace that this object is in, or that it is.
        "Namespace" namespace: Option<String> => example("shop");
        /// The etcd user, written as in Key. Null if the log names none, as without authentication or for an expired lease.
        "User" user: Option<String> => example("alice");
        /// If several users sent equivalent requests at once, their names, and User is null. An empty name is no user.
        "PossibleUsers" possible_users: Vec<String> => example("[]");
        /// The person that made the change through cetcd. Null if there is no record of that, or if you may not read the
        /// instance's audit log.
        "Caller" caller: Option<String> => example("alice@example.com");
        /// The key's lease, in hexadecimal.
        "LeaseId" lease_id: Option<String> => example("694d7c1e");
        /// The new value. Null for a deletion.
        "Value" value: Option<EtcdValue>;
        /// The previous value. Null if the key was created.
        "Previous" previous: Option<EtcdValue>;
    }
}

structure! {
    /// The value of a key. This structure is a cetcd extension.
    out EtcdValue {
        /// Size of the whole value in bytes.
        "Size" size: u64 => example("2");
        /// The value or its start. Null if values were not requested, or this one cannot be read from the archive.
        "Content" content: Option<String> => example("on");
        /// The encoding of Content: `utf-8` or `base64`.
        "Encoding" encoding: Option<String> => example("utf-8");
        /// Whether Content is only the start of the value.
        "Truncated" truncated: bool => example("false");
        /// The value as a Kubernetes object. Null if it is none, or if Content is null.
        "Object" object: Option<EtcdKubernetesObject>;
    }
}

structure! {
    /// A readable form of a value that Kubernetes stored. This structure is a cetcd extension.
    out EtcdKubernetesObject {
        /// How the object is stored.
        "Format" format: String => values(&["protobuf", "json", "cbor", "encrypted"]), example("protobuf");
        /// The provider and the name of the key, if the object is encrypted.
        "EncryptedWith" encrypted_with: Option<String> => example("aescbc:key1");
        /// The object without `metadata.managedFields`, and with the data of a Secret hidden. Null for an encrypted object
        /// and for CBOR.
        "Yaml" yaml: Option<String> => example("apiVersion: v1\nkind: Namespace\n");
        /// For a Secret, the same with its data. Otherwise null.
        "SecretYaml" secret_yaml: Option<String> => sensitive(), example("apiVersion: v1\nkind: Secret\n");
        /// Whether the YAML has only the start of the object.
        "Truncated" truncated: bool => example("false");
    }
}

structure! {
    /// The period whose changes are known. This structure is a cetcd extension.
    out EtcdHistoryCoverage {
        /// Whether the archive is still being indexed. If so, the result is incomplete: repeat the request.
        "Indexing" indexing: bool => example("false");
        /// The work that the request waits for. Null unless Indexing is true.
        "Progress" progress: Option<EtcdReadProgress>;
        /// Start of the period, RFC 3339 in UTC. Null if nothing is indexed.
        "Earliest" earliest: Option<String> => example("2026-01-01T03:00:00.000Z");
        /// End of the period.
        "Latest" latest: Option<String> => example("2026-01-02T03:00:00.000Z");
        /// Sentences about changes that are missing from the result: gaps, restores and failures.
        "Warnings" warnings: Vec<String> => example("[]");
    }
}

structure! {
    /// The progress of reading earlier keys. This structure is a cetcd extension.
    out EtcdReadProgress {
        /// The current step. `download` and `scan` count bytes of a snapshot, `log` counts entries of the archive, and
        /// `compare` counts keys. `wait` and `replay` count nothing.
        "Step" step: String => values(&["wait", "download", "scan", "log", "replay", "compare"]), example("log");
        /// The finished part of the step.
        "Done" done: u64 => example("250");
        /// The size of the step. Null if it is unknown.
        "Total" total: Option<u64> => example("1000");
    }
}
