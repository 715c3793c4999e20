//! Access to the keys of one attached cluster.

use crate::values::AllowKeys;

action! {
    /// Allows reading or changing the keys of an attached cluster, or takes that back. It applies to every caller whose
    /// policies allow the actions on keys. If the server sets `console.keys`, that is the upper limit. Write access to the
    /// etcd of a Kubernetes cluster is full control of that cluster. The choice ends when a migration finishes.
    changes ModifyEtcdKeyAccess in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: RECORDS except [Hosted] and [Hosted] if MigrationOpen,
        effects: [GIVES_DATA_ACCESS by ["AllowKeys"]],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, OperationDenied, ResourceNotFound],
        request: ModifyEtcdKeyAccessRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The access to allow.
            "AllowKeys" allow_keys: AllowKeys => example("read");
        }
        response: ModifyEtcdKeyAccessResponse {
            /// The access that is in effect. It is less than AllowKeys if the server's settings limit it.
            "KeyAccess" key_access: AllowKeys => example("read");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","AllowKeys":"read"}"#,
        example_response: r#"{"Response":{"KeyAccess":"read","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
