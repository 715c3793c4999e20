//! Slow requests from the logs of members.

use crate::structures::EtcdSlowGroup;

action! {
    /// Groups the slow requests that the members logged, by operation and key prefix. etcd logs only requests that take
    /// over 100 ms, so fast reads are not visible, however large or frequent. Neither are watches and the streamed reads of
    /// etcd 3.7. The server setting `console.keys` must allow reading keys.
    reads DescribeEtcdSlowRequests in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS except [External],
        effects: [READS_KEY_NAMES by ["InstanceId"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterValue, ResourceNotFound, UnauthorizedOperation],
        request: DescribeEtcdSlowRequestsRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Length of the period that ends now, up to 30 days. Default: 3600.
            "Seconds" seconds: Option<u64> => range(1, 2_592_000), example("3600");
            /// Counts only requests whose first key has this prefix. Write any byte as `\xNN`, and a backslash as `\\`.
            "Prefix" prefix: Option<String> => length(0, 2048), key_name(), example("/registry/");
            /// Number of key segments after Prefix that name a group, 1 to 16. Default: 2.
            "Depth" depth: Option<u64> => range(1, 16), example("2");
            /// The byte that separates a key's segments, written as in Prefix. Default: `/`.
            "Separator" separator: Option<String> => length(0, 4), example("/");
            /// Sorts by the total `time` (the default), the `count`, or the `size` of the largest response.
            "SortBy" sort_by: Option<String> => values(&["time", "count", "size"]), example("time");
            /// Maximum number of groups to return, 1 to 1000. Default: 20.
            "Limit" limit: Option<u64> => range(1, 1000), example("20");
        }
        response: DescribeEtcdSlowRequestsResponse {
            /// The groups.
            "Groups" groups: Vec<EtcdSlowGroup>;
            /// Number of groups, including those beyond Limit.
            "TotalCount" total_count: u64 => example("0");
            /// Sentences about the logs and addresses that are missing from the result.
            "Warnings" warnings: Vec<String> => example("[]");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Groups":[],"TotalCount":0,"Warnings":[],"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}
