//! Hibernating and waking an instance. Both are extensions.

action! {
    /// Stops all members of a running instance, and keeps their data and addresses. A final backup is taken first, while
    /// the cluster still serves. Until the instance is woken, clients cannot connect, no backups are taken and changes to
    /// the cluster are refused. Repeating the request changes nothing.
    changes HibernateEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        states: CHANGE except [Deleting, Recovering]
            and [Hibernating, Hibernated]
            and [Recovering] if Unchanged
            and [Busy, Waking, Recovering] if ResolvesTask,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: HibernateEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Whether to stop the members without a final backup, for example while the backup storage is down. Also
            /// applies to a hibernation that is waiting for its backup. Default: false.
            "SkipBackup" skip_backup: Option<bool> => example("false");
        }
        response: HibernateEtcdInstanceResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}

action! {
    /// Starts the members of a hibernated instance, with the same endpoint, credentials and data. Also reverses a
    /// hibernation that has not finished. For any other instance, the request changes nothing.
    changes WakeEtcdInstance in "etcd" {
        access: Write on Instance("InstanceId"),
        states: CHANGE except [Deleting] and [Expired, Hibernating, Hibernated] and [Busy] if ResolvesTask,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: WakeEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
        }
        response: WakeEtcdInstanceResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
