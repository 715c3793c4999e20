//! Releasing an instance from cetcd. This is an extension.

use crate::structures::EtcdReleaseFile;

action! {
    /// Hands an instance over to its owner. The members keep running, but cetcd no longer repairs, monitors or backs
    /// them up. This takes two calls. The first, without Checksum, changes nothing and returns the files that run the
    /// members without cetcd, including private keys. The second, with Checksum, releases the instance and cannot be
    /// undone. Both are refused while deletion protection is on.
    changes ReleaseEtcdInstance in "etcd" {
        access: Destroy on Instance("InstanceId"),
        states: NONE and [Hosted] and [Releasing] if Unchanged,
        effects: [TAKES_CLUSTER by ["InstanceId"]],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, OperationDenied, ResourceInUse, ResourceNotFound, ResourceUnavailable,
            UnsupportedOperation,
        ],
        request: ReleaseEtcdInstanceRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The Checksum of the first call. Send it only after the files are stored safely. The request is refused
            /// if the files are out of date.
            "Checksum" checksum: Option<String> => length(0, 64), example("9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08");
        }
        response: ReleaseEtcdInstanceResponse {
            /// The files to store. README.md explains the others. Null in the second call.
            "Files" files: Option<Vec<EtcdReleaseFile>>;
            /// Identifies the files. Null in the second call.
            "Checksum" checksum: Option<String> => example("9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08");
            /// URL path of a current, unencrypted snapshot. Send a GET request with the ticket in the X-Cetcd-Ticket
            /// header and, for a temporary key pair, its token in X-TC-Token. A response of the type application/json
            /// is an error. Null in the second call.
            "SnapshotPath" snapshot_path: Option<String> => example("/release-snapshot");
            /// Ticket for the snapshot. The download must start within five minutes, and before the second call. Keep
            /// the ticket secret. Null in the second call.
            "Ticket" ticket: Option<String> => sensitive(), example("AZ3f9c");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Files":[{"Path":"README.md","Content":"IyBldGNkCg=="}],"Checksum":"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08","SnapshotPath":"/release-snapshot","Ticket":"AZ3f9c","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
