//! Automatic maintenance of one attached cluster.

action! {
    /// Allows or forbids the automatic defragmentation of an attached cluster, and sets its maintenance window. Omitted
    /// parameters are not changed. For a hosted instance, use ModifyEtcdSettings.
    changes ModifyEtcdMaintenance in "etcd" {
        access: Write on Instance("InstanceId"),
        states: RECORDS except [Hosted] and [Hosted] if MigrationOpen,
        effects: [ENABLES_DEFRAGMENTATION by ["AutoDefrag"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, InvalidParameterParam, OperationDenied, ResourceNotFound],
        request: ModifyEtcdMaintenanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Whether cetcd defragments heavily fragmented members in the maintenance window, one at a time, and first
            /// transfers the leadership away from each. A member serves no requests while it is defragmented. Off for a
            /// newly attached cluster. Turning it off does not interrupt a step that has begun.
            "AutoDefrag" auto_defrag: Option<bool> => example("true");
            /// Daily window for that work, such as `02:00-05:00 Asia/Shanghai`. The time zone defaults to UTC. An empty
            /// string selects the server's default window.
            "MaintenanceWindow" maintenance_window: Option<String> => length(0, 64), example("02:00-05:00");
        }
        response: ModifyEtcdMaintenanceResponse {
            /// Whether automatic defragmentation is on.
            "AutoDefrag" auto_defrag: bool => example("true");
            /// Maintenance window of the instance. Empty if it uses the server's default window.
            "MaintenanceWindow" maintenance_window: String => example("02:00-05:00");
            /// Why automatic defragmentation cannot start although it is on. Null if no lasting obstacle is known.
            "Warnings" warnings: Option<Vec<String>>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","AutoDefrag":true}"#,
        example_response: r#"{"Response":{"AutoDefrag":true,"MaintenanceWindow":"","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
