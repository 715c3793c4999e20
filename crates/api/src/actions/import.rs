//! Creating an instance from a snapshot of another etcd cluster.

use crate::structures::{EtcdImport, EtcdRestoreTarget};
use crate::values::ClientAuth;

action! {
    /// Creates an instance from a snapshot of any etcd cluster, 3.3 to 3.7. The call checks the request and returns a
    /// ticket. Then send the file as the body of a PUT request to UploadPath, with the ticket in the X-Cetcd-Ticket header
    /// and, for a temporary key pair, its token in X-TC-Token. The upload creates the instance, and returns this action's
    /// response with InstanceId and Imported. The file may be the output of `etcdctl snapshot save`, a copy of
    /// `member/snap/db`, or a gzip, zlib, zstd, xz, zip or tar file that contains one. The database may have up to 8 GiB,
    /// or the size in the option `quota-backend-bytes`. The file may have twice that, also after unpacking.
    changes ImportEtcdSnapshot in "etcd" {
        access: Write on NewInstance,
        effects: [
            CREATES_INSTANCE by ["NewInstance"], SETS_ROOT_PASSWORD by ["RootPassword"],
            STARTS_ARCHIVE by ["NewInstance.Archive"], OMITS_ARCHIVE by ["NewInstance.Archive"],
        ],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterParam, InvalidParameterValue, LimitExceededQuotaEtcdLimit,
            OperationDenied, ResourceInUse, ResourceInsufficient, ResourceUnavailable,
        ],
        request: ImportEtcdSnapshotRequest {
            /// The instance to create. By default it runs the newest patch of the minor version that wrote the file.
            /// ClientCa is not accepted: supply the CA with RotateEtcdCredentials after the import.
            "NewInstance" new_instance: EtcdRestoreTarget;
            /// Size of the file in bytes, so that an oversized or truncated file is refused before its upload.
            "FileSize" file_size: Option<u64> => example("20512");
            /// Up to 12288 bytes from the start of the file, in Base64, so that a file of another kind is refused before
            /// its upload.
            "FileStart" file_start: Option<String> => length(0, 16_384), sensitive(), example("H4sIAAAAAAAA");
            /// The credentials that clients need, as in CreateEtcdInstance. Default: `certificate`. `none` is refused for
            /// a snapshot that has authentication on.
            "ClientAuth" client_auth: Option<ClientAuth> => example("password");
            /// With `ClientAuth` set to `password`: the password of the etcd user root, at most 72 bytes. If the snapshot
            /// has authentication on, this must be root's password in it. Needs permission for DescribeEtcdCredentials
            /// on all instances.
            "RootPassword" root_password: Option<String> => length(1, 72), sensitive(), example("123");
            /// Whether clients connect with TLS. Default: true. False needs `ClientAuth` set to `password` or `none`.
            "Https" https: Option<bool> => example("true");
            /// Imports a data directory although its WAL has writes that its database lacks. Those writes are left out.
            /// Default: false, which refuses such an upload.
            "AcceptLoss" accept_loss: Option<bool> => example("false");
        }
        response: ImportEtcdSnapshotResponse {
            /// URL path for the upload. Null in the response to the upload.
            "UploadPath" upload_path: Option<String> => example("/import");
            /// Ticket that creates one instance. The upload must start within an hour. Keep the ticket secret. Null in
            /// the response to the upload.
            "UploadTicket" upload_ticket: Option<String> => sensitive(), example("AZ3f9c");
            /// ID of the new instance. Null until the upload.
            "InstanceId" instance_id: Option<String> => example("etcd-abcd1234");
            /// The snapshot that was found in the file. Null until the upload.
            "Imported" imported: Option<EtcdImport>;
        }
        example_request: r#"{"NewInstance":{"Name":"orders"},"FileSize":20512}"#,
        example_response: r#"{"Response":{"UploadPath":"/import","UploadTicket":"AZ3f9c","InstanceId":null,"Imported":null,"RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
