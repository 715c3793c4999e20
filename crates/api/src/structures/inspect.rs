//! Structures for the actions that inspect an instance. All are extensions.

use crate::limits::{MAX_KEY_BYTES, MAX_VALUE_BYTES, encoded};

use crate::values::StepState;

structure! {
    /// The live status of a member. If the member does not respond, the fields that it reports itself are null. This
    /// structure is a cetcd extension.
    out EtcdMemberState {
        /// Name of the member.
        "Name" name: String => example("etcd-abcd1234-etcd-0");
        /// The name that the member of an external cluster has in etcd. Null for a hosted member.
        "EtcdName" etcd_name: Option<String> => example("control-plane-1");
        /// Availability zone of the member.
        "Zone" zone: String => example("ap-guangzhou-1");
        /// Pending, Running, Learner, Unhealthy or Stopped.
        "Status" status: String => example("Running");
        /// Client address of the member.
        "Endpoint" endpoint: String => example("https://127.74.1.1:2379");
        /// Leader, Voter or Learner.
        "Role" role: Option<String> => example("Leader");
        /// The etcd version that the member is running.
        "Version" version: Option<String> => example("v3.5.16");
        /// The current Raft term of the member.
        "RaftTerm" raft_term: Option<u64> => example("2");
        /// The last Raft log index that the member knows to be committed.
        "RaftIndex" raft_index: Option<u64> => example("1042");
        /// Number of log entries by which the member trails the most advanced member. The members are not queried at
        /// exactly the same instant, so a small value is normal under load.
        "Lag" lag: Option<u64> => example("0");
        /// The etcd revision of the member.
        "Revision" revision: Option<u64> => example("1001");
        /// Size of the member's database in bytes.
        "DatabaseSize" database_size: Option<u64> => example("20480");
        /// Bytes of the database that are in use. etcd versions before 3.4 do not report this.
        "DatabaseInUse" database_in_use: Option<u64> => example("16384");
        /// True if the member is confirmed to have lost its data. Null for an external cluster, or if the status is out
        /// of date.
        "DataLost" data_lost: Option<bool> => example("false");
    }
}

structure! {
    /// A step of any task. Tencent Cloud's API has steps only for instance creation.
    /// This structure is a cetcd extension.
    out EtcdTaskStep {
        /// Name of the step, such as resize_etcd.
        "Step" step: String => example("resize_etcd");
        /// State of the step: pending, running, success or failed.
        "LifeState" life_state: StepState => example("running");
        /// When the step started, RFC 3339 in UTC. Null until it starts.
        "StartAt" start_at: Option<String> => example("2022-03-29T11:30:17Z");
        /// When the step finished, RFC 3339 in UTC. Null until it finishes.
        "EndAt" end_at: Option<String> => example("2022-03-29T11:30:17Z");
        /// Why the step failed.
        "FailedMsg" failed_msg: Option<String> => example("error");
    }
}

structure! {
    /// A key stored in an instance. This structure is a cetcd extension.
    out EtcdKey {
        /// The key as text. Bytes that are not valid UTF-8 are replaced.
        "Key" key: String => example("/a");
        /// The exact key, base64-encoded.
        "Encoded" encoded: String => example("L2E=");
        /// Number of times the key has been written since it was created.
        "Version" version: u64 => example("1");
        /// The revision at which the key was created.
        "CreateRevision" create_revision: u64 => example("2");
        /// The revision at which the key was last modified.
        "ModRevision" mod_revision: u64 => example("2");
        /// ID of the key's lease, in hexadecimal. Null if the key has no lease.
        "Lease" lease: Option<String> => example("694d8f2c9c3a1b02");
        /// The value, truncated to 65,536 bytes unless it was read with Ranges. Null when keys are listed without WithValues.
        "Value" value: Option<String> => example("1");
        /// Encoding of Value: utf-8, or base64 for binary data.
        "ValueEncoding" value_encoding: Option<String> => example("utf-8");
        /// Size of the complete value in bytes.
        "ValueSize" value_size: Option<u64> => example("1");
        /// Whether Value was truncated.
        "Truncated" truncated: Option<bool> => example("false");
        /// The value as a Kubernetes object. Null if it is none, and when keys are listed.
        "Object" object: Option<super::EtcdKubernetesObject>;
    }
}

structure! {
    /// An audit record of a change or of a read of a secret. This structure is a cetcd extension.
    out EtcdAuditRecord {
        /// When the request arrived, RFC 3339 in UTC.
        "Time" time: String => example("2022-03-29T11:30:17.5Z");
        /// The action that was called, or the command that was run on the server, such as `key create`.
        "Action" action: String => example("DeleteEtcdInstance");
        /// OK, or the error code. Unknown if the request was interrupted, so that it may have taken effect.
        "Outcome" outcome: String => example("OK");
        /// The error message, if the request was refused. It is in the language of this request, except in the records of
        /// earlier releases.
        "Message" message: Option<String> => example("error");
        /// Numeric ID of the user who made the request, `role ID:session` for a role, or `uid:N` for a command on the
        /// server.
        "User" user: String => example("100000000001");
        /// SecretId of the key pair that signed the request.
        "SecretId" secret_id: String => example("AKIDexample");
        /// Region of the request.
        "Region" region: String => example("ap-guangzhou");
        /// Source IP address of the request.
        "SourceIp" source_ip: String => example("127.0.0.1");
        /// The policy statement that allowed the request, if policies restrict the user. For a denied request, Message
        /// gives the reason.
        "Decided" decided: Option<String> => example("the request matches statement 1 of the policy `one-instance`");
        /// The request parameters as JSON, with secrets redacted, truncated to 4,096 characters. Null if they could not
        /// be parsed or are withheld.
        "Parameters" parameters: Option<String> => example("{}");
        /// Duration of the request in milliseconds.
        "Milliseconds" milliseconds: u64 => example("3");
        /// RequestId of the request.
        "Request" request: String => example("51abd77d-f503-41e7-ab28-010083e02a78");
        /// Name of the user: `root`, the name of a sub-user, or `role/NAME:session` for a role. A sub-user whose
        /// name is `root` or contains `/` appears as `user/NAME`. Null if it is unknown.
        "UserName" user_name: Option<String> => example("root");
        /// ID of the instance that the request named or created. Null if there is none.
        "InstanceId" instance_id: Option<String> => example("etcd-abcd1234");
        /// Whether the request was a dry run, which changes nothing.
        "DryRun" dry_run: Option<bool> => example("false");
        /// Who assumed the role: `ACCOUNT/NAME` for a user, or `oidc/PROVIDER/SUBJECT` for an OIDC token. Null if no
        /// role is involved.
        "Actor" actor: Option<String> => example("100000000002/alice");
        /// Numeric ID of the user who assumed the role.
        "ActorId" actor_id: Option<String> => example("100000000012");
        /// Whether Parameters was shortened.
        "Truncated" truncated: Option<bool> => example("false");
        /// Whether Parameters and Message are withheld, because the caller lacks permission for the recorded action or
        /// for the keys that it names.
        "Withheld" withheld: Option<bool> => example("false");
        /// The readable name that the identity provider gave the Actor. Unlike Actor, it may change and need not be unique.
        "ActorName" actor_name: Option<String> => example("alice@example.com");
        /// The present name of the instance. Null if the caller may not list it, or if it was deleted and has no backups.
        "InstanceName" instance_name: Option<String> => example("orders");
        /// The first key or prefix that the request names. A byte that is not visible text is written as `\xNN`, and a
        /// backslash as `\\`. Null if there is none, or if it is withheld.
        "KeyName" key_name: Option<String> => example("/config/a");
        /// Whether KeyName is known to be a prefix. Null without KeyName.
        "KeyIsPrefix" key_is_prefix: Option<bool> => example("false");
    }
}

structure! {
    /// The audit records of an account that were dropped for one reason. This structure is a cetcd extension.
    out EtcdAuditDropped {
        /// Expired, OverBudget, RefusalsOverBudget or NotWritten.
        "Reason" reason: String => example("Expired");
        /// The reason as a sentence.
        "Message" message: String => example("The log was full, and they were older than `audit.keep_days`.");
        /// Number of dropped records.
        "Count" count: u64 => example("120");
        /// Time of the oldest dropped record, RFC 3339 in UTC.
        "From" from: String => example("2022-03-29T11:30:17.5Z");
        /// Time of the newest dropped record, RFC 3339 in UTC.
        "To" to: String => example("2022-04-02T08:12:40.1Z");
    }
}

structure! {
    /// An etcd lease. This structure is a cetcd extension.
    out EtcdLease {
        /// ID of the lease, in hexadecimal.
        "Lease" lease: String => example("694d7c1e");
        /// The TTL in seconds that the lease gets when it is granted or renewed.
        "GrantedSeconds" granted_seconds: u64 => example("60");
        /// Seconds until the lease expires unless it is renewed.
        "RemainingSeconds" remaining_seconds: u64 => example("42");
        /// Number of keys attached to the lease.
        "KeyCount" key_count: u64 => example("1");
        /// The first five attached keys, as text.
        "Keys" keys: Vec<String> => example("[\"/a\"]");
        /// The same keys exactly, base64-encoded.
        "EncodedKeys" encoded_keys: Option<Vec<String>> => example("[\"L2E=\"]");
    }
}

structure! {
    /// A key to write if it is unchanged. This structure is a cetcd extension.
    in EtcdKeyWrite {
        /// The base64-encoded key, at most 4096 characters.
        "Key" key: String => length(1, encoded(MAX_KEY_BYTES)), key_name(), example("L2I=");
        /// The base64-encoded value, at most 64 KiB before encoding.
        "Content" content: String => length(0, encoded(MAX_VALUE_BYTES)), sensitive(), example("MQ==");
        /// The ModRevision that the key had when you read it, or 0 if it must not exist yet.
        "ModRevision" mod_revision: u64 => example("0");
    }
}

structure! {
    /// A key to delete. This structure is a cetcd extension.
    in EtcdKeyDeletion {
        /// The base64-encoded key, at most 4096 characters.
        "Key" key: String => length(1, encoded(MAX_KEY_BYTES)), key_name(), example("L2I=");
        /// The ModRevision that the key had when you read it.
        "ModRevision" mod_revision: u64 => range(1, 9_223_372_036_854_775_807), example("2");
    }
}

structure! {
    /// The outcome of one request of an import of keys. This structure is a cetcd extension.
    out EtcdImportedKeys {
        /// The base64-encoded keys that were left alone, because they changed after you read them.
        "SkippedKeys" skipped_keys: Vec<String> => example("[\"L2I=\"]");
        /// The revisions that this request wrote.
        "Revisions" revisions: Vec<u64> => example("[2]");
        /// The ID of the whole import so far, for DescribeEtcdUndo. Null if it has written nothing, or if this request
        /// could not be recorded.
        "ChangeId" change_id: Option<String> => example("_all:import.7@2");
        /// Number of keys that ChangeId covers.
        "KeyCount" key_count: u64 => example("1");
    }
}

structure! {
    /// The history that the earlier requests of a long read or change have seen. A request with it fails with
    /// FailedOperation if a restore, a forced recovery or a rollback has replaced that history. This structure is a cetcd
    /// extension.
    in EtcdKeyBasis {
        /// The Branch of the first response.
        "Branch" branch: String => length(1, 128), example("5f2c9e1a7b3d4c68-0-0-0");
        /// The highest revision that you have read or written.
        "Revision" revision: u64 => range(1, 9_223_372_036_854_775_807), example("1001");
        /// Also fails while a restore or a forced recovery is under way. Use it to confirm a change after its last write.
        /// Default: false.
        "Lasting" lasting: Option<bool> => example("false");
    }
}

structure! {
    /// A key, or a range of keys. This structure is a cetcd extension.
    in EtcdKeyRange {
        /// The base64-encoded first key, at most 2,200,000 characters.
        "Start" start: String => length(1, 2_200_000), key_name(), example("L2Ev");
        /// The base64-encoded end of the range, which is not part of it. A single zero byte (`AA==`) means all keys from
        /// Start on. Default: only the key Start.
        "End" end: Option<String> => length(1, 2_200_000), key_name(), example("L2Ew");
    }
}
