//! Actions that preview and apply an undo of changes to keys.

use cetcd_text::CommandLine;

use crate::limits::MAX_UNDO_CHANGES;
use crate::structures::{EtcdKeyBasis, EtcdKeyUndo, EtcdReadProgress, EtcdUndoSummary};

/// The checks that `Allow` can override.
const OVERRIDABLE_CHECKS: &[&str] = &[
    "no-room",
    "live-lease",
    "lock",
    "changed-since",
    "stale-state",
    "internal",
    "conflict",
    "being-deleted",
    "terminating",
    "encryption",
    "version",
    "namespace-missing",
    "crd-missing",
    "owner-missing",
    "claim-missing",
    "volume-missing",
    "volume-data",
    "not-empty",
    "address-in-use",
    "re-created",
    "created",
    "helm",
    "immutable",
    "opaque",
    "backend-missing",
];

action! {
    /// Previews an undo: lists up to 1000 keys that differ from their earlier state. For further pages and for UndoEtcdKeys,
    /// pass the Revision, Timeline and PreviewRevision of the first page. A time needs the WAL archive, and a compacted
    /// revision needs the archive or a snapshot. The server setting `console.keys` must allow reading keys.
    reads DescribeEtcdUndo in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: MEMBERS,
        effects: [READS_KEY_NAMES by ["InstanceId"]],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: DescribeEtcdUndoRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// One key. Write any byte as `\xNN`, and a backslash as `\\`.
            "Key" key: Option<String> => length(0, 16_384), key_name(), example("/config/a");
            /// A prefix in place of Key, written in the same way.
            "Prefix" prefix: Option<String> => length(0, 16_384), key_name(), example("/config/");
            /// Does not delete keys that were created later. Default: false.
            "KeepNew" keep_new: Option<bool> => example("false");
            /// Writes keys whose lease is gone without a lease, so that they never expire. Default: false, which skips them.
            "DropLeases" drop_leases: Option<bool> => example("false");
            /// To continue, pass the Next value of the previous response.
            "After" after: Option<String> => length(0, 2_200_000), key_name(), example("L2E=");
            /// Puts back the deleted objects of this Kubernetes namespace. Prefix can then name the API server's
            /// `--etcd-prefix`.
            "Namespace" namespace: Option<String> => length(0, 63), key_name(), example("shop");
            /// Puts back one Kubernetes object, as KIND/NAME, with what it owned. A CRD includes its resources.
            "Object" object: Option<String> => length(0, 1024), key_name(), example("deployment/web");
            /// Reverts these changes of DescribeEtcdChanges. Key, Prefix, Namespace and Object then narrow them.
            "ChangeIds" change_ids: Option<Vec<String>> => items(0, MAX_UNDO_CHANGES), length(1, 512), key_name(), example("[\"shop@612-630\"]");
            /// Kubernetes objects to leave out, each as KIND or KIND/NAME.
            "Exclude" exclude: Option<Vec<String>> => items(0, 100), length(1, 1024), key_name(), example("[\"jobs\"]");
            /// Only creates missing keys, and removes deletion marks. Default: false.
            "OnlyDeleted" only_deleted: Option<bool> => example("false");
            /// Reads the earlier keys from this snapshot of the instance.
            "SnapshotName" snapshot_name: Option<String> => length(0, 256), example("nightly");
            /// `dependencies` writes Kubernetes objects after their owners and after what else they need. Namespace,
            /// Object and ChangeIds always use it. Default: `keys`.
            "Order" order: Option<String> => values(&["keys", "dependencies"]), example("dependencies");
            /// Checks to override: `no-room`, or a SkipReason. Each of them can cause an outage or lose data.
            "Allow" allow: Option<Vec<String>> => items(0, 32), values(OVERRIDABLE_CHECKS), example("[\"conflict\"]");
            /// Reverses the undo that had these parameters and this PreviewRevision.
            "Reverse" reverse: Option<u64> => range(1, 9_223_372_036_854_775_807), example("1001");
            /// The archive's timeline that Revision belongs to, or `current` for the running cluster. It is required if
            /// several have that revision.
            "Timeline" timeline: Option<String> => length(0, 64), example("1-k2x9ab");
            /// The revision to return to. With SnapshotName, the default is the snapshot's. With OnlyDeleted, Namespace or
            /// Object, it is the one before the most recent deletion began.
            "Revision" revision: Option<u64> => range(1, 9_223_372_036_854_775_807), example("1000");
            /// A time (RFC 3339) in place of Revision.
            "Time" time: Option<String> => length(0, 64), example("2026-01-01T03:00:00Z");
            /// The revision to compare with. Default: the current one.
            "PreviewRevision" preview_revision: Option<u64> => range(1, 9_223_372_036_854_775_807), example("1001");
            /// Also returns the first 4 KiB of each value. Default: false.
            "WithValues" with_values: Option<bool> => example("false");
            /// After UndoEtcdKeys: lists only the objects that were removed or changed again. Default: false.
            "Check" check: Option<bool> => example("false");
        }
        response: DescribeEtcdUndoResponse {
            /// Whether the earlier keys are still being read. If so, repeat the request.
            "Preparing" preparing: bool => example("false");
            /// The work that the request waits for. Null unless Preparing is true.
            "Progress" progress: Option<EtcdReadProgress>;
            /// Value to pass as After to continue. Null after the last key.
            "Next" next: Option<String> => example("L2E=");
            /// The revision to return to. 0 while it is not known yet.
            "Revision" revision: u64 => example("1000");
            /// Its timeline, if the revision alone does not name it.
            "Timeline" timeline: Option<String> => example("1-k2x9ab");
            /// The revision that it was compared with.
            "PreviewRevision" preview_revision: u64 => example("1001");
            /// The ID of the cluster's history, for BasedOn. Null if cetcd has not recorded one.
            "Branch" branch: Option<String> => example("5f2c9e1a7b3d4c68-0-0-0");
            /// The keys that differ, in the order of their writes. A page can be empty although more follow.
            "Changes" changes: Vec<EtcdKeyUndo>;
            /// The totals of the whole undo. Only the first page has them.
            "Summary" summary: Option<EtcdUndoSummary>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Prefix":"/config/","Revision":1000}"#,
        example_response: r#"{"Response":{"Preparing":false,"Progress":null,"Next":null,"Revision":1000,"Timeline":null,"PreviewRevision":1001,"Branch":"5f2c9e1a7b3d4c68-0-0-0","Changes":[],"Summary":null,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Creates, updates or deletes up to 1000 keys as DescribeEtcdUndo previewed. Several plain keys can share a revision.
    /// A key that changed after the preview is skipped. The request is refused if the rest of the undo does not fit the
    /// quota. It is safe to repeat. The server setting `console.keys` must allow changing keys.
    changes UndoEtcdKeys in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: KEY_WRITE,
        effects: [READS_KEY_NAMES by ["InstanceId"], WRITES_KEYS by ["InstanceId"]],
        extension: true,
        errors: [
            FailedOperation, InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: UndoEtcdKeysRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// One key. Write any byte as `\xNN`, and a backslash as `\\`.
            "Key" key: Option<String> => length(0, 16_384), key_name(), example("/config/a");
            /// A prefix in place of Key, written in the same way.
            "Prefix" prefix: Option<String> => length(0, 16_384), key_name(), example("/config/");
            /// Does not delete keys that were created later. Default: false.
            "KeepNew" keep_new: Option<bool> => example("false");
            /// Writes keys whose lease is gone without a lease, so that they never expire. Default: false, which skips them.
            "DropLeases" drop_leases: Option<bool> => example("false");
            /// To continue, pass the Next value of the previous response.
            "After" after: Option<String> => length(0, 2_200_000), key_name(), example("L2E=");
            /// Puts back the deleted objects of this Kubernetes namespace. Prefix can then name the API server's
            /// `--etcd-prefix`.
            "Namespace" namespace: Option<String> => length(0, 63), key_name(), example("shop");
            /// Puts back one Kubernetes object, as KIND/NAME, with what it owned. A CRD includes its resources.
            "Object" object: Option<String> => length(0, 1024), key_name(), example("deployment/web");
            /// Reverts these changes of DescribeEtcdChanges. Key, Prefix, Namespace and Object then narrow them.
            "ChangeIds" change_ids: Option<Vec<String>> => items(0, MAX_UNDO_CHANGES), length(1, 512), key_name(), example("[\"shop@612-630\"]");
            /// Kubernetes objects to leave out, each as KIND or KIND/NAME.
            "Exclude" exclude: Option<Vec<String>> => items(0, 100), length(1, 1024), key_name(), example("[\"jobs\"]");
            /// Only creates missing keys, and removes deletion marks. Default: false.
            "OnlyDeleted" only_deleted: Option<bool> => example("false");
            /// Reads the earlier keys from this snapshot of the instance.
            "SnapshotName" snapshot_name: Option<String> => length(0, 256), example("nightly");
            /// `dependencies` writes Kubernetes objects after their owners and after what else they need. Namespace,
            /// Object and ChangeIds always use it. Default: `keys`.
            "Order" order: Option<String> => values(&["keys", "dependencies"]), example("dependencies");
            /// Checks to override: `no-room`, or a SkipReason. Each of them can cause an outage or lose data.
            "Allow" allow: Option<Vec<String>> => items(0, 32), values(OVERRIDABLE_CHECKS), example("[\"conflict\"]");
            /// Reverses the undo that had these parameters and this PreviewRevision.
            "Reverse" reverse: Option<u64> => range(1, 9_223_372_036_854_775_807), example("1001");
            /// The archive's timeline that Revision belongs to, or `current` for the running cluster. It is required if
            /// several have that revision.
            "Timeline" timeline: Option<String> => length(0, 64), example("1-k2x9ab");
            /// The Revision of the preview.
            "Revision" revision: u64 => range(1, 9_223_372_036_854_775_807), example("1000");
            /// The PreviewRevision of the preview.
            "PreviewRevision" preview_revision: u64 => range(1, 9_223_372_036_854_775_807), example("1001");
            /// Fails unless the cluster still has this history.
            "BasedOn" based_on: Option<EtcdKeyBasis>;
        }
        response: UndoEtcdKeysResponse {
            /// Whether the earlier keys are still being read. If so, repeat the request.
            "Preparing" preparing: bool => example("false");
            /// The work that the request waits for. Null unless Preparing is true.
            "Progress" progress: Option<EtcdReadProgress>;
            /// Value to pass as After to continue. Null after the last key.
            "Next" next: Option<String> => example("L2E=");
            /// Number of keys in this batch that have their earlier state again.
            "DoneCount" done_count: u64 => example("1");
            /// Number of the keys in DoneCount that were deleted.
            "DeletedCount" deleted_count: u64 => example("0");
            /// The keys in this batch that were left alone.
            "Skipped" skipped: Vec<EtcdKeyUndo>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Prefix":"/config/","Revision":1000,"PreviewRevision":1001}"#,
        example_response: r#"{"Response":{"Preparing":false,"Progress":null,"Next":null,"DoneCount":1,"DeletedCount":0,"Skipped":[],"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

impl UndoEtcdKeysRequest {
    /// The command that previews and applies the same undo.
    pub fn to_command_line(&self) -> CommandLine {
        // Keys are escaped, so a leading dash can be too. That lets a user append a flag.
        let key = |key: &String| key.strip_prefix('-').map_or_else(|| key.clone(), |rest| format!(r"\x2d{rest}"));
        let changes = self.change_ids.as_deref().unwrap_or_default();
        let implies_deleted = changes.is_empty() && (self.namespace.is_some() || self.object.is_some());

        let command = CommandLine::new("undo").argument(&self.instance_id);
        let command = self.key.iter().map(key).fold(command, CommandLine::argument);
        command
            .options("--prefix", self.prefix.as_ref().map(key))
            .options("--namespace", &self.namespace)
            .options("--object", &self.object)
            .flag_if("--deleted", self.only_deleted == Some(true) && !implies_deleted)
            .options("--from-snapshot", &self.snapshot_name)
            .options("--to", changes.is_empty().then_some(self.revision))
            .options("--timeline", &self.timeline)
            .flag_if("--keep-new", self.keep_new == Some(true))
            .flag_if("--drop-leases", self.drop_leases == Some(true))
            .options("--change", changes)
            .options("--exclude", self.exclude.iter().flatten())
            .options("--allow", self.allow.iter().flatten())
            .options("--reverse", self.reverse)
    }
}
