//! Actions that analyze the space that keys take in an instance.

use crate::structures::{EtcdKeyDifference, EtcdKeyspace};

action! {
    /// Reports what takes the space in a snapshot of an instance: keys and old revisions by prefix and by Kubernetes
    /// resource, the largest keys, leases and free space. It returns key names, but no values. The call waits up to 5
    /// seconds. Until State is `done`, repeat it with the returned SnapshotName. An analysis that nobody has asked for in
    /// 30 seconds is cancelled. Requires the server setting `console.keys` to allow reading.
    reads DescribeEtcdKeyspace in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS,
        effects: [READS_KEY_NAMES by ["InstanceId"]],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceInUse, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: DescribeEtcdKeyspaceRequest {
            /// ID of the instance. It may have been deleted, if its snapshots were kept.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Snapshot to analyze. Default: the newest usable one.
            "SnapshotName" snapshot_name: Option<String> => length(0, 1024), example("nightly");
            /// An earlier snapshot to compare with. Prefixes, resources and namespaces are then ordered by their change.
            "SinceSnapshotName" since_snapshot_name: Option<String> => length(0, 1024), example("last-week");
            /// Counts only keys with this prefix. Write any byte as `\xNN`, and a backslash as `\\`.
            "Prefix" prefix: Option<String> => length(0, 2048), key_name(), example("/registry/");
            /// Number of key segments after Prefix that name a group, 1 to 16. Default: 2.
            "Depth" depth: Option<u64> => range(1, 16), example("2");
            /// The byte that separates a key's segments, written as in Prefix. Default: `/`.
            "Separator" separator: Option<String> => length(0, 4), example("/");
            /// Maximum number of rows in each table, 1 to 200. Default: 10.
            "Rows" rows: Option<u64> => range(1, 200), example("10");
        }
        response: DescribeEtcdKeyspaceResponse {
            /// `waiting` while the snapshot is being taken or another analysis is running.
            "State" state: String => values(&["waiting", "running", "done"]), example("running");
            /// The snapshot that is analyzed.
            "SnapshotName" snapshot_name: String => example("nightly");
            /// When that snapshot was taken.
            "TakenAt" taken_at: String => example("2026-01-01T03:00:00Z");
            /// Progress, from 0 to 100.
            "Percent" percent: u64 => example("40");
            /// The result. Null until State is `done`.
            "Analysis" analysis: Option<EtcdKeyspace>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Prefix":"/registry/"}"#,
        example_response: r#"{"Response":{"State":"running","SnapshotName":"nightly","TakenAt":"2026-01-01T03:00:00Z","Percent":40,"Analysis":null,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Lists the keys that were added, changed or removed between two snapshots of an instance, in key order.
    /// The call waits up to 5 seconds. Repeat it until State is `done`. The server keeps a comparison for 30 seconds
    /// after each page.
    /// Requires the same access as DescribeEtcdKeyspace.
    reads DescribeEtcdSnapshotDiff in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS,
        effects: [READS_KEY_NAMES by ["InstanceId"]],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceInUse, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: DescribeEtcdSnapshotDiffRequest {
            /// ID of the instance. It may have been deleted, if its snapshots were kept.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The snapshot before the changes.
            "FromSnapshotName" from_snapshot_name: String => length(1, 1024), example("test");
            /// The snapshot after the changes.
            "ToSnapshotName" to_snapshot_name: String => length(1, 1024), example("test");
            /// Compares only keys with this prefix. Write any byte as `\xNN`, and a backslash as `\\`.
            "Prefix" prefix: Option<String> => length(0, 2048), key_name(), example("/registry/");
            /// To get the next page, pass the Next value of the previous response.
            "After" after: Option<String> => length(0, 2048), key_name(), example("2f61");
            /// Maximum number of keys to return, 1 to 5000. Default: 5000.
            "Limit" limit: Option<u64> => range(1, 5000), example("100");
            /// Also returns the first 64 KiB of each value. A page then has at most 100 keys. Default: false.
            "WithValues" with_values: Option<bool> => example("false");
        }
        response: DescribeEtcdSnapshotDiffResponse {
            /// `waiting` while a snapshot is being taken or another analysis is running.
            "State" state: String => values(&["waiting", "running", "done"]), example("done");
            /// The keys on this page. Null until State is `done`, like the counts.
            "Keys" keys: Option<Vec<EtcdKeyDifference>>;
            /// Number of added keys on all pages.
            "Added" added: Option<u64> => example("1");
            /// Number of changed keys on all pages.
            "Changed" changed: Option<u64> => example("0");
            /// Number of removed keys on all pages.
            "Removed" removed: Option<u64> => example("0");
            /// Value to pass as After to get the next page. Null on the last page.
            "Next" next: Option<String> => example("2f61");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","FromSnapshotName":"monday","ToSnapshotName":"tuesday"}"#,
        example_response: r#"{"Response":{"State":"done","Keys":[{"Key":"/a","Change":"added","Previous":null,"Value":null}],"Added":1,"Changed":0,"Removed":0,"Next":null,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
