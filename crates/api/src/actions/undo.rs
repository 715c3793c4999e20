//! Putting keys back.

use crate::structures::EtcdKeyUndo;

action! {
    /// Previews an undo: compares up to 1000 keys with their state at an earlier time or revision. For further pages and
    /// for UndoEtcdKeys, pass the Revision, Timeline and PreviewRevision of the first page. A time or a compacted revision
    /// needs the WAL archive. The server setting `console.keys` must allow reading keys.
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
            /// The archive's timeline that Revision belongs to. Default: the newest that has it.
            "Timeline" timeline: Option<String> => length(0, 64), example("1-k2x9ab");
            /// The revision to return to.
            "Revision" revision: Option<u64> => range(1, 9_223_372_036_854_775_807), example("1000");
            /// A time (RFC 3339) in place of Revision.
            "Time" time: Option<String> => length(0, 64), example("2026-01-01T03:00:00Z");
            /// The revision to compare with. Default: the current one.
            "PreviewRevision" preview_revision: Option<u64> => range(1, 9_223_372_036_854_775_807), example("1001");
            /// Also returns the first 4 KiB of each value. Default: false.
            "WithValues" with_values: Option<bool> => example("false");
        }
        response: DescribeEtcdUndoResponse {
            /// Whether the earlier keys are still being rebuilt from the archive. If so, repeat the request.
            "Preparing" preparing: bool => example("false");
            /// Value to pass as After to continue. Null after the last key.
            "Next" next: Option<String> => example("L2E=");
            /// The revision to return to.
            "Revision" revision: u64 => example("1000");
            /// Its timeline, if it must be read from the archive.
            "Timeline" timeline: Option<String> => example("1-k2x9ab");
            /// The revision that it was compared with.
            "PreviewRevision" preview_revision: u64 => example("1001");
            /// The keys that differ, in key order. A page can be empty although more follow.
            "Changes" changes: Vec<EtcdKeyUndo>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Prefix":"/config/","Revision":1000}"#,
        example_response: r#"{"Response":{"Preparing":false,"Next":null,"Revision":1000,"Timeline":null,"PreviewRevision":1001,"Changes":[],"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Puts up to 1000 keys back as DescribeEtcdUndo previewed, each in its own transaction. A key that changed after the
    /// preview is skipped. A request is safe to repeat. The server setting `console.keys` must allow changing keys.
    changes UndoEtcdKeys in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: KEY_WRITE,
        effects: [READS_KEY_NAMES by ["InstanceId"], WRITES_KEYS by ["InstanceId"]],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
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
            /// The archive's timeline that Revision belongs to. Default: the newest that has it.
            "Timeline" timeline: Option<String> => length(0, 64), example("1-k2x9ab");
            /// The Revision of the preview.
            "Revision" revision: u64 => range(1, 9_223_372_036_854_775_807), example("1000");
            /// The PreviewRevision of the preview.
            "PreviewRevision" preview_revision: u64 => range(1, 9_223_372_036_854_775_807), example("1001");
        }
        response: UndoEtcdKeysResponse {
            /// Whether the earlier keys are still being rebuilt from the archive. If so, repeat the request.
            "Preparing" preparing: bool => example("false");
            /// Value to pass as After to continue. Null after the last key.
            "Next" next: Option<String> => example("L2E=");
            /// Number of keys in this batch that have their earlier state again.
            "DoneCount" done_count: u64 => example("1");
            /// The keys in this batch that were left alone.
            "Skipped" skipped: Vec<EtcdKeyUndo>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Prefix":"/config/","Revision":1000,"PreviewRevision":1001}"#,
        example_response: r#"{"Response":{"Preparing":false,"Next":null,"DoneCount":1,"Skipped":[],"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}
