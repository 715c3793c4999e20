//! Actions that list the history of changes to keys.

use crate::structures::{EtcdChange, EtcdHistoryCoverage, EtcdKeyChange, EtcdPastRestore};

action! {
    /// Lists who wrote or deleted a key or the keys of a prefix, newest first. It needs the WAL archive, and waits up to 5
    /// seconds for new changes to be indexed. The server setting `console.keys` must allow reading keys.
    reads DescribeEtcdHistory in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS,
        effects: [READS_KEY_NAMES by ["InstanceId"]],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: DescribeEtcdHistoryRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// One key. Write any byte as `\xNN`, and a backslash as `\\`.
            "Key" key: Option<String> => length(0, 16_384), key_name(), example("/config/a");
            /// A prefix in place of Key, written in the same way. Default: all keys.
            "Prefix" prefix: Option<String> => length(0, 16_384), key_name(), example("/config/");
            /// Start of the period (RFC 3339).
            "From" from: Option<String> => length(0, 64), example("2026-01-01T03:00:00Z");
            /// End of the period (RFC 3339).
            "To" to: Option<String> => length(0, 64), example("2026-01-01T04:00:00Z");
            /// Returns only deletions, and the puts that mark a Kubernetes object for deletion. Default: false.
            "OnlyDeletions" only_deletions: Option<bool> => example("false");
            /// Also returns the first 64 KiB of each value. Default: false.
            "WithValues" with_values: Option<bool> => example("false");
            /// Returns only the Kubernetes objects of this namespace.
            "Namespace" namespace: Option<String> => length(0, 63), key_name(), example("shop");
            /// Leaves out keys with a lease, and state that Kubernetes keeps current, such as Pods. Default: false.
            "WithoutRoutine" without_routine: Option<bool> => example("false");
            /// Where the archive has nothing, returns the changes that etcd has not compacted. Their Time and NotBefore are
            /// empty. With an archive, From or To turns this off. Without one, they do not apply.
            /// A page can be empty although more follow. Default: false.
            "IncludeUncompacted" include_uncompacted: Option<bool> => example("false");
            /// Returns the writes of this change from DescribeEtcdChanges, oldest first. It needs no archive.
            "ChangeId" change_id: Option<String> => length(0, 512), key_name(), example("shop@612-630");
            /// The Timeline of that change. It is required if several have its revisions.
            "Timeline" timeline: Option<String> => length(0, 64), example("1-k2x9ab");
            /// Maximum number of changes to return, 1 to 1000. A page of large values has fewer. Default: 50.
            "Limit" limit: Option<u64> => range(1, 1000), example("50");
            /// To get the next page, pass the Next value of the previous response.
            "After" after: Option<String> => length(0, 128), example("1-k2x9ab/1001/0");
        }
        response: DescribeEtcdHistoryResponse {
            /// The changes.
            "Changes" changes: Vec<EtcdKeyChange>;
            /// Value to pass as After to get the next page. Null on the last page.
            "Next" next: Option<String> => example("1-k2x9ab/1001/0");
            /// The period whose changes are known.
            "Coverage" coverage: EtcdHistoryCoverage;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Prefix":"/config/"}"#,
        example_response: r#"{"Response":{"Changes":[],"Next":null,"Coverage":{"Indexing":true,"Progress":null,"Earliest":null,"Latest":null,"Warnings":[]},"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Lists changes as people think of them, newest first, and hides routine writes. Without the WAL archive, it has the
    /// changes that etcd has not compacted. The server setting `console.keys` must allow reading keys.
    reads DescribeEtcdChanges in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS,
        effects: [READS_KEY_NAMES by ["InstanceId"]],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: DescribeEtcdChangesRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Start of the period (RFC 3339). A period needs the archive.
            "From" from: Option<String> => length(0, 64), example("2026-01-01T03:00:00Z");
            /// End of the period (RFC 3339).
            "To" to: Option<String> => length(0, 64), example("2026-01-01T04:00:00Z");
            /// Returns only deletions of at least this many keys.
            "MinDeletions" min_deletions: Option<u64> => range(1, 50_000), example("10");
            /// Returns only the lines that changed a key with this prefix. A line can also have other keys. Write any byte as
            /// `\xNN`, and a backslash as `\\`.
            "Prefix" prefix: Option<String> => length(0, 16_384), key_name(), example("/config/");
            /// Returns only the lines that deleted a key, and with Prefix one of those keys. Default: false.
            "OnlyDeletions" only_deletions: Option<bool> => example("false");
            /// Lists the changes that the line with this Id folds. For the Id of a single revision, it lists that change and the
            /// earlier changes of its keys.
            "Open" open: Option<String> => length(0, 512), key_name(), example("/app/:burst.updates@612-930");
            /// The Timeline of that line. It is required if several have its revisions.
            "Timeline" timeline: Option<String> => length(0, 64), example("1-k2x9ab");
            /// Maximum number of changes to return, 1 to 1000. Default: 50.
            "Limit" limit: Option<u64> => range(1, 1000), example("50");
            /// To get the next page, pass the Next value of the previous response.
            "After" after: Option<String> => length(0, 128), key_name(), example("1-k2x9ab/1001/0");
        }
        response: DescribeEtcdChangesResponse {
            /// The changes. A page can be short or empty although more follow.
            "Changes" changes: Vec<EtcdChange>;
            /// The restores among these changes, newest first. Only a period filters them.
            "Restores" restores: Vec<EtcdPastRestore>;
            /// Number of the revisions on this page that have only hidden writes. It is 0 with Prefix or OnlyDeletions.
            "HiddenCount" hidden_count: u64 => example("999");
            /// Value to pass as After to get the next page. Null on the last page.
            "Next" next: Option<String> => example("1-k2x9ab/1001/0");
            /// The period whose changes are known.
            "Coverage" coverage: EtcdHistoryCoverage;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Changes":[],"Restores":[],"HiddenCount":0,"Next":null,"Coverage":{"Indexing":true,"Progress":null,"Earliest":null,"Latest":null,"Warnings":[]},"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}
