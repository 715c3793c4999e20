//! Actions about the data that can be restored, from snapshots and from the WAL archive.

use crate::structures::{EtcdArchiveSpan, EtcdRecoveryOmission, EtcdRecoveryPoint, EtcdRestoreStep, EtcdTextSpan};

action! {
    /// Returns everything that can be restored of an instance, its newest data, and what a restore of that data leaves out.
    reads DescribeEtcdRecovery in "etcd" {
        access: Read on Instance("InstanceId"),
        states: RECORDS,
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound],
        request: DescribeEtcdRecoveryRequest {
            /// ID of the instance. It may have been deleted.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Reads the backup storage, as a restore does. Without it, the response is based on the service's records
            /// and costs no storage request.
            "Refresh" refresh: Option<bool> => example("false");
        }
        response: DescribeEtcdRecoveryResponse {
            /// `lost` if the cluster is down or has lost writes, so that its newest data may exist only in backups.
            "State" state: String => values(&["serving", "lost", "deleted"]), example("serving");
            /// A sentence about Newest, or about its absence.
            "Summary" summary: String => example("No usable backup yet.");
            /// The times in Summary.
            "SummarySpans" summary_spans: Option<Vec<EtcdTextSpan>>;
            /// The newest data that can be restored. Null if nothing can.
            "Newest" newest: Option<EtcdRecoveryPoint>;
            /// The same as Newest. RestoreEtcdSnapshot restores it with Latest, unless the cluster serves newer data.
            "Latest" latest: Option<EtcdRecoveryPoint>;
            /// Whether RestoreEtcdSnapshot refuses Latest without AcceptLoss, because newer data may exist.
            "NeedsAcceptLoss" needs_accept_loss: bool => example("false");
            /// Whether a restore into a new instance needs RootPassword, because clients log in with passwords and the
            /// service does not know root's.
            "NeedsRootPassword" needs_root_password: bool => example("false");
            /// The restore of the newest data, in a form that the instance accepts. Null if nothing can be restored.
            "Restore" restore: Option<EtcdRestoreStep>;
            /// The data that Newest lacks or may lack, and the obstacles to restoring it.
            "Omissions" omissions: Vec<EtcdRecoveryOmission>;
            /// The ends of other histories, which have writes that Newest lacks.
            "Alternatives" alternatives: Vec<EtcdRecoveryPoint>;
            /// The snapshots that can be restored, newest data first.
            "Snapshots" snapshots: Vec<EtcdRecoveryPoint>;
            /// The periods of the archive in which every moment can be restored, oldest first.
            "Ranges" ranges: Vec<EtcdArchiveSpan>;
            /// The periods of the archive that cannot be restored.
            "Gaps" gaps: Vec<EtcdArchiveSpan>;
            /// Whether new writes are being archived.
            "Archiving" archiving: bool => example("true");
            /// When the archive was last listed in storage. Empty if it never was.
            "CheckedAt" checked_at: String => example("2026-01-02T09:00:00Z");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"State":"serving","Summary":"No usable backup yet.","Newest":null,"Latest":null,"NeedsAcceptLoss":false,"NeedsRootPassword":false,"Restore":null,"Omissions":[],"Alternatives":[],"Snapshots":[],"Ranges":[],"Gaps":[],"Archiving":false,"CheckedAt":"","RequestId":"51abd77d-f503-41e7-ab28-010083e02a78"}}"#,
    }
}
