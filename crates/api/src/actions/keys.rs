//! Actions that read and edit the keys and leases of a cluster. All are extensions.

use crate::limits::{MAX_IMPORT_KEYS, MAX_KEY_BYTES, MAX_VALUE_BYTES, encoded};

use crate::structures::{
    EtcdImportedKeys, EtcdKey, EtcdKeyBasis, EtcdKeyDeletion, EtcdKeyRange, EtcdKeyWrite, EtcdLease,
};

action! {
    /// Lists the keys of an instance in key order, one page at a time, or returns a single key with its value.
    /// Requires the server setting `console.keys` to allow reading.
    reads DescribeEtcdKeys in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: MEMBERS,
        effects: [GIVES_DATA_ACCESS],
        extension: true,
        errors: [
            FailedOperation, InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: DescribeEtcdKeysRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Returns only keys with this prefix, at most 1024 characters. Default: all keys.
            "Prefix" prefix: Option<String> => length(0, 1024), key_name(), example("/registry/");
            /// Groups the keys that contain this text after Prefix, and returns each group once in Prefixes. At most 16
            /// characters. A page may then have fewer than Limit entries without being the last.
            "Delimiter" delimiter: Option<String> => length(0, 16), example("/");
            /// To get the next page, pass the Next value of the previous response.
            "After" after: Option<String> => length(0, 2_200_000), key_name(), example("L2E=");
            /// A base64-encoded key. Returns only this key, with its value.
            "Key" key: Option<String> => length(0, 2_200_000), key_name(), example("L2E=");
            /// Maximum number of keys to return, 1 to 100. Default: 50.
            "Limit" limit: Option<u64> => range(1, 100), example("50");
            /// Also returns the values of the listed keys. Cannot be combined with Delimiter. Default: false.
            "WithValues" with_values: Option<bool> => example("false");
            /// Returns only keys whose names contain this text, ignoring case. At most 1024 characters. One call
            /// examines at most 50,000 keys, so a page may be empty without being the last. Cannot be combined with
            /// Key, Delimiter or WithValues.
            "Contains" contains: Option<String> => length(0, 1024), key_name(), example("nginx");
            /// Returns the keys in 1 to 64 ascending ranges of a hosted instance, all at one revision. With WithValues,
            /// each value is complete and base64-encoded. A page ends after 8 MiB. Cannot be combined with Prefix,
            /// Delimiter, After, Key, Limit or Contains.
            "Ranges" ranges: Option<Vec<EtcdKeyRange>> => items(1, 64);
            /// Maximum number of keys to return from Ranges, 1 to 1000, or to 100,000 with Packed. Default: 100.
            "RangeLimit" range_limit: Option<u64> => range(1, 100_000), example("100");
            /// Reads Ranges at this revision, such as the Revision of the first page. Default: the current revision.
            "Revision" revision: Option<u64> => range(1, 9_223_372_036_854_775_807), example("1001");
            /// Returns PackedKeys instead of Keys, which is faster for many keys. Requires Ranges with one range. Default:
            /// false.
            "Packed" packed: Option<bool> => example("false");
            /// Lists folders. A key with a `/` after its first FolderOffset bytes is returned only up to and including that
            /// `/`, once for the whole folder, and with the version 0. Requires Packed.
            "FolderOffset" folder_offset: Option<u64> => range(0, 2_200_000), example("1");
            /// Fails unless the cluster still has this history.
            "BasedOn" based_on: Option<EtcdKeyBasis>;
        }
        response: DescribeEtcdKeysResponse {
            /// The keys. Null with Packed.
            "Keys" keys: Option<Vec<EtcdKey>>;
            /// The keys as etcd's protobuf message RangeResponse, base64-encoded, with only the field `kvs`. Null without
            /// Packed.
            "PackedKeys" packed_keys: Option<String> => example("EgQKAi9h");
            /// The groups of keys, each up to and including Delimiter. Null without Delimiter.
            "Prefixes" prefixes: Option<Vec<String>>;
            /// Number of matching keys on this and all later pages. Contains does not reduce it. Of Ranges, only those
            /// that this page reached are counted. With Packed, the number of keys and folders on this page.
            "Count" count: u64 => example("1");
            /// Number of keys that this call examined. Null without Contains.
            "Searched" searched: Option<u64> => example("1");
            /// Value to pass as After to get the next page. With Ranges, the next page starts after this key or folder.
            /// Null on the last page.
            "Next" next: Option<String> => example("L2E=");
            /// The revision at which the keys were read.
            "Revision" revision: u64 => example("1001");
            /// The ID of the cluster's history, for BasedOn. Null if cetcd has not recorded one.
            "Branch" branch: Option<String> => example("5f2c9e1a7b3d4c68-0-0-0");
            /// Whether the server setting `console.keys` lets the caller change keys.
            "Writable" writable: bool => example("false");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Prefix":"/","Limit":10}"#,
        example_response: r#"{"Response":{"Keys":[{"Key":"/a","Encoded":"L2E=","Version":1,"CreateRevision":2,"ModRevision":2,"Lease":null,"Value":null,"ValueEncoding":null,"ValueSize":null,"Truncated":null,"Object":null}],"Count":1,"Next":null,"Revision":2,"Branch":"5f2c9e1a7b3d4c68-0-0-0","Writable":false,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Writes a key. By default, the key must be unchanged since you read it, and it keeps its lease. History names the
    /// caller. Requires the server setting `console.keys` to allow writing.
    changes SetEtcdKey in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: KEY_WRITE,
        effects: [GIVES_DATA_ACCESS],
        extension: true,
        errors: [
            FailedOperation, InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceInUse,
            ResourceNotFound, ResourceUnavailable, UnauthorizedOperation,
        ],
        request: SetEtcdKeyRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The base64-encoded key, at most 4096 characters.
            "Key" key: String => length(1, encoded(MAX_KEY_BYTES)), key_name(), example("L2E=");
            /// The base64-encoded value, at most 64 KiB before encoding.
            "Content" content: String => length(0, encoded(MAX_VALUE_BYTES)), sensitive(), example("MQ==");
            /// The ModRevision that the key had when you read it. Pass 0 to create a key that must not exist yet.
            /// Required unless Unconditional is true.
            "ModRevision" mod_revision: Option<u64> => example("0");
            /// Writes the key whatever its state, and detaches it from its lease, as `etcdctl put` does. Cannot be combined
            /// with ModRevision. Default: false.
            "Unconditional" unconditional: Option<bool> => example("false");
            /// Attaches the key to a new lease of 1 to 9,000,000,000 seconds. Requires Unconditional, or a ModRevision of 0
            /// without OtherKeys.
            "TtlSeconds" ttl_seconds: Option<u64> => range(1, 9_000_000_000), example("60");
            /// Up to 63 other keys to write in the same transaction. If any key has changed, none is written. Cannot be
            /// combined with Unconditional. With ImportId, up to 1999.
            "OtherKeys" other_keys: Option<Vec<EtcdKeyWrite>> => items(0, MAX_IMPORT_KEYS - 1);
            /// A random number, 1 to 4,294,967,295, that all requests of one import share. History lists them as one
            /// change. The keys are written in several transactions, and one that has changed is skipped. Requires
            /// ModRevision.
            "ImportId" import_id: Option<u64> => range(1, 4_294_967_295), example("7");
            /// Fails unless the cluster still has this history.
            "BasedOn" based_on: Option<EtcdKeyBasis>;
        }
        response: SetEtcdKeyResponse {
            /// The revision of the write.
            "Revision" revision: Option<u64> => example("2");
            /// ID of the new lease, in hexadecimal. Null without TtlSeconds.
            "Lease" lease: Option<String> => example("694d7c1e");
            /// The TTL of that lease. etcd raises one that is shorter than an election.
            "TtlSeconds" ttl_seconds: Option<u64> => example("60");
            /// The outcome. Null without ImportId.
            "Imported" imported: Option<EtcdImportedKeys>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Key":"L2E=","Content":"MQ==","ModRevision":0}"#,
        example_response: r#"{"Response":{"Revision":2,"Lease":null,"TtlSeconds":null,"Imported":null,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Deletes a key, or all keys with a prefix. By default, none may have been written since you read it. History names
    /// the caller. Requires the server setting `console.keys` to allow writing.
    changes DeleteEtcdKey in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: KEY_WRITE,
        effects: [GIVES_DATA_ACCESS],
        extension: true,
        errors: [
            FailedOperation, InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceInUse,
            ResourceNotFound, ResourceUnavailable, UnauthorizedOperation,
        ],
        request: DeleteEtcdKeyRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The base64-encoded key, at most 4096 characters. It is empty only with AllKeys.
            "Key" key: String => length(0, encoded(MAX_KEY_BYTES)), key_name(), example("L2E=");
            /// The ModRevision that the key had when you read it. With AsPrefix, the Revision at which you listed the keys.
            /// Required unless Unconditional is true.
            "ModRevision" mod_revision: Option<u64> => example("2");
            /// Deletes all keys that start with Key, in one transaction. Default: false.
            "AsPrefix" as_prefix: Option<bool> => example("false");
            /// Deletes the keys whatever their state, as `etcdctl del` does. Cannot be combined with ModRevision.
            /// Default: false.
            "Unconditional" unconditional: Option<bool> => example("false");
            /// Deletes every key of a hosted instance. Requires AsPrefix and an empty Key. Default: false.
            "AllKeys" all_keys: Option<bool> => example("false");
            /// Up to 1999 other keys to delete. Requires ImportId.
            "OtherKeys" other_keys: Option<Vec<EtcdKeyDeletion>> => items(0, MAX_IMPORT_KEYS - 1);
            /// Makes the deletions part of this import, as in SetEtcdKey. Requires a ModRevision above 0, and cannot be
            /// combined with AsPrefix.
            "ImportId" import_id: Option<u64> => range(1, 4_294_967_295), example("7");
            /// Fails unless the cluster still has this history.
            "BasedOn" based_on: Option<EtcdKeyBasis>;
        }
        response: DeleteEtcdKeyResponse {
            /// The cluster's revision after the request.
            "Revision" revision: Option<u64> => example("3");
            /// Number of deleted keys.
            "DeletedCount" deleted_count: Option<u64> => example("1");
            /// The outcome. Null without ImportId.
            "Imported" imported: Option<EtcdImportedKeys>;
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","Key":"L2E=","ModRevision":2}"#,
        example_response: r#"{"Response":{"Revision":3,"DeletedCount":1,"Imported":null,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Adds revisions that you wrote directly to etcd to an import of keys, so that history lists them as one change. It
    /// changes no key. Without Revisions, Sending and Settled, it only returns the import's ID.
    changes RecordEtcdKeyImport in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: MEMBERS,
        effects: [GIVES_DATA_ACCESS, SETS_KEYS],
        extension: true,
        errors: [
            FailedOperation, InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: RecordEtcdKeyImportRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// The import, as in SetEtcdKey. Only the user who began it can add to it.
            "ImportId" import_id: u64 => range(1, 4_294_967_295), example("7");
            /// Up to 2000 revisions.
            "Revisions" revisions: Option<Vec<u64>> => items(0, MAX_IMPORT_KEYS), range(2, 9_223_372_036_854_775_807), example("[2]");
            /// Number of keys that they created, 0 to 2000. Default: 0.
            "CreatedCount" created_count: Option<u64> => range(0, 2000), example("1");
            /// Number of keys that they updated, 0 to 2000. Default: 0.
            "UpdatedCount" updated_count: Option<u64> => range(0, 2000), example("0");
            /// Number of keys that they deleted, 0 to 2000. Default: 0.
            "DeletedCount" deleted_count: Option<u64> => range(0, 2000), example("0");
            /// The digests of up to 32 transactions that you are about to send. If you never report their outcome, an undo
            /// searches the history for them.
            "Sending" sending: Option<Vec<String>> => items(0, 32), length(20, 20), example("[\"9c1185a5c5e9fc546128\"]");
            /// Up to 32 digests from an earlier Sending whose outcome you know.
            "Settled" settled: Option<Vec<String>> => items(0, 32), length(20, 20), example("[\"9c1185a5c5e9fc546128\"]");
            /// Fails unless the cluster still has this history.
            "BasedOn" based_on: Option<EtcdKeyBasis>;
        }
        response: RecordEtcdKeyImportResponse {
            /// The ID of the whole import so far, for DescribeEtcdUndo. Null if it has written nothing, or if the
            /// revisions could not be recorded.
            "ChangeId" change_id: Option<String> => example("_all:import.7@2");
            /// Number of keys that ChangeId covers.
            "KeyCount" key_count: u64 => example("1");
            /// Whether an undo of the import has begun. If so, send no further transaction.
            "Undone" undone: bool => example("false");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234","ImportId":7,"Revisions":[2],"CreatedCount":1}"#,
        example_response: r#"{"Response":{"ChangeId":"_all:import.7@2","KeyCount":1,"Undone":false,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Lists the leases of an instance, sorted by ID, with the keys attached to each. Requires the server setting
    /// `console.keys` to allow reading.
    reads DescribeEtcdLeases in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: MEMBERS,
        effects: [GIVES_DATA_ACCESS, LISTS_KEYS],
        extension: true,
        errors: [InternalErrorUnexpectedInternal, ResourceNotFound, ResourceUnavailable, UnauthorizedOperation],
        request: DescribeEtcdLeasesRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// Number of leases to skip. Default: 0.
            "Offset" offset: Option<u64> => example("0");
            /// Maximum number of leases to return, 1 to 100. Default: 100.
            "Limit" limit: Option<u64> => range(1, 100), example("20");
        }
        response: DescribeEtcdLeasesResponse {
            /// The leases.
            "Leases" leases: Option<Vec<EtcdLease>>;
            /// Total number of leases.
            "TotalCount" total_count: u64 => example("1");
        }
        example_request: r#"{"InstanceId":"etcd-abcd1234"}"#,
        example_response: r#"{"Response":{"Leases":[{"Lease":"694d7c1e","GrantedSeconds":60,"RemainingSeconds":42,"KeyCount":1,"Keys":["/a"],"EncodedKeys":["L2E="]}],"TotalCount":1,"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}

action! {
    /// Revokes a lease and deletes all keys attached to it. Succeeds if the lease has already expired. Requires the
    /// server setting `console.keys` to allow writing.
    changes RevokeEtcdLease in "etcd" {
        access: Secret on Instance("InstanceId"),
        states: KEY_WRITE,
        effects: [GIVES_DATA_ACCESS, DELETES_KEYS],
        extension: true,
        errors: [
            InternalErrorUnexpectedInternal, InvalidParameterValue, OperationDenied, ResourceNotFound,
            ResourceUnavailable, UnauthorizedOperation,
        ],
        request: RevokeEtcdLeaseRequest {
            /// ID of the instance.
            "InstanceId" instance_id: String => example("etcd-abcd1234");
            /// ID of the lease, in hexadecimal.
            "Lease" lease: String => length(1, 16), example("694d7c1e");
        }
        response: RevokeEtcdLeaseResponse {}
        example_request: r#"{"InstanceId":"etcd-abcd1234","Lease":"694d7c1e"}"#,
        example_response: r#"{"Response":{"RequestId":"84d7d7eb-ba89-45fa-b1ee-9d45698ed2b2"}}"#,
    }
}
