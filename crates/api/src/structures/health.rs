//! Structures for the metrics and health of an instance. All are extensions.

use super::{EtcdNextStep, EtcdTextSpan};

structure! {
    /// The time series of one metric for one member. This structure is a cetcd extension.
    out EtcdMetricSeries {
        /// Name of the metric, such as FsyncLatency.
        "MetricName" metric_name: String => example("DatabaseSize");
        /// Unit of the values: bytes, count, cores, per second, or seconds (99th percentile).
        "Unit" unit: String => example("bytes");
        /// Name of the member.
        "Member" member: String => example("etcd-abcd1234-etcd-0");
        /// Unix timestamps in seconds, in ascending order. Times without data are omitted.
        "Timestamps" timestamps: Vec<i64> => example("[1790000000]");
        /// The value at each timestamp.
        "Values" values: Vec<f64> => example("[20480]");
    }
}

structure! {
    /// A health condition of an instance. This structure is a cetcd extension.
    out EtcdCondition {
        /// Type of the condition, such as MembersHealthy or Quorum.
        "Type" kind: String => example("MembersHealthy");
        /// True if the condition is met, which is the healthy state.
        "Holds" holds: bool => example("true");
        /// Explanation with the affected members and measurements, in the language of the request. May be empty.
        "Reason" reason: String => example("member 2 has exited");
        /// True if Reason describes a pause. It can then end with a user's note, which must not be formatted.
        "ReasonIsPause" reason_is_pause: Option<bool> => example("false");
        /// The sentences and the times in Reason.
        "ReasonSpans" reason_spans: Option<Vec<EtcdTextSpan>>;
        /// When the condition entered its current state, RFC 3339 in UTC.
        "Since" since: String => example("2026-11-23T10:00:00Z");
        /// How to fix the problem, in the language of the request. Empty if the condition is met.
        "Advice" advice: String => example("");
        /// The step to take first. Null if the condition is met.
        "NextStep" next_step: Option<EtcdNextStep>;
        /// Type of another failing condition, if this one merely follows from it. Otherwise null.
        "CausedBy" caused_by: Option<String> => example("Quorum");
        /// The problem in a few words, if the usual title of the type would mislead, such as during an election. Otherwise null.
        "Title" title: Option<String> => example("the cluster is electing a leader");
        /// True if the condition is not met only because of a planned step, such as a restart or a member that joins.
        "Planned" planned: Option<bool> => example("false");
    }
}

structure! {
    /// The state of one of etcd's alarms. This structure is a cetcd extension.
    out EtcdAlarm {
        /// Name of the alarm.
        "Name" name: String => values(&["NOSPACE", "CORRUPT"]), example("NOSPACE");
        /// If the alarms cannot be read, a raised alarm stays `raised`, and any other is `unknown`.
        "State" state: String => values(&["raised", "clear", "unknown"]), example("clear");
    }
}

structure! {
    /// What cetcd is doing or waiting for on an instance, and why. This structure is a cetcd extension.
    out EtcdActivity {
        /// The controller rule that made the decision. `docs/rules.md` lists the rules.
        "Rule" rule: String => example("restart");
        /// Purpose of that rule, in the language of the request.
        "Purpose" purpose: String => example("Restarting, with backoff, members that exited and still have their data.");
        /// Whether the controller is waiting for something.
        "Waiting" waiting: bool => example("false");
        /// Reason for the activity, with evidence, in the language of the request.
        "Reason" reason: String => example("member 2 has exited");
        /// True if Reason describes a pause. It can then end with a user's note, which must not be formatted.
        "ReasonIsPause" reason_is_pause: Option<bool> => example("false");
        /// The sentences and the times in Reason.
        "ReasonSpans" reason_spans: Option<Vec<EtcdTextSpan>>;
        /// When the activity started, RFC 3339 in UTC.
        "Since" since: String => example("2026-11-23T10:00:00Z");
    }
}

structure! {
    /// A host or Kubernetes node that runs several members of an instance. This structure is a cetcd extension.
    out EtcdSharedHost {
        /// Name of the Kubernetes node. Null if the members are processes on one host.
        "Node" node: Option<String> => example("node-1");
        /// Names of the members.
        "Members" members: Option<Vec<String>> => example("[\"etcd-abcd1234-etcd-0\",\"etcd-abcd1234-etcd-1\"]");
        /// Whether the cluster loses quorum if this host fails.
        "LosesQuorum" loses_quorum: bool => example("true");
        /// The same facts as a sentence, in the language of the request.
        "Summary" summary: String => example("2 of 3 members run on the node node-1. If it fails, the cluster loses quorum.");
    }
}

structure! {
    /// A one-line health summary of an instance. This structure is a cetcd extension.
    out EtcdHealthSummary {
        /// ID of the instance.
        "InstanceId" instance_id: String => example("etcd-abcd1234");
        /// True if no problem affects clients or needs an operator. False for a hibernated instance.
        "Healthy" healthy: bool => example("false");
        /// The health in one word, as in DescribeEtcdHealth.
        "State" state: Option<String> =>
            values(&["healthy", "planned", "degraded", "needs_attention", "not_serving", "data_lost", "unknown"]),
            example("degraded");
        /// Severity of the most serious problem: info, warning or critical. Empty if there is no problem.
        "Severity" severity: String => example("warning");
        /// Short title of the most serious problem, in the language of the request. Empty if there is no problem.
        "Trouble" trouble: String => example("1 of 3 members is down");
        /// Cause of that problem, with the affected members and measurements, in the language of the request. Empty if
        /// there is no problem.
        "Reason" reason: String => example("member 2 has exited");
        /// True if Reason describes a pause. It can then end with a user's note, which must not be formatted.
        "ReasonIsPause" reason_is_pause: Option<bool> => example("false");
        /// The sentences and the times in Reason.
        "ReasonSpans" reason_spans: Option<Vec<EtcdTextSpan>>;
        /// The command to run first. Empty if there is no problem. DescribeEtcdHealth returns the full advice.
        "NextCommand" next_command: String => example("cetcd logs etcd-abcd1234");
        /// NextCommand as data. Null if there is no problem.
        "NextStep" next_step: Option<EtcdNextStep>;
        /// Time of the newest restorable data, in a snapshot or in the archive, RFC 3339 in UTC. Null if there is none.
        "LastBackupAt" last_backup_at: Option<String> => example("2026-11-23T10:00:00Z");
        /// Last measured size of the largest member database, in bytes. Null if it is unknown.
        "DatabaseSize" database_size: Option<u64> => example("20480");
        /// Since when the status is out of date because no controller observes the instance, RFC 3339 in UTC. Null if the
        /// status is current.
        "StaleSince" stale_since: Option<String> => example("2026-11-23T10:00:00Z");
        /// URL of the public endpoint. Null unless it is open. DescribeEtcdInternet returns the details.
        "PublicEndpoint" public_endpoint: Option<String> => example("https://etcd.example.com:32000");
        /// `hibernating`, `hibernated` or `waking`. Null for any other instance.
        "Hibernation" hibernation: Option<String> => values(&["hibernating", "hibernated", "waking"]),
            example("hibernated");
        /// The Kubernetes namespace and resource that the instance belongs to. Null if it belongs to none.
        "Owner" owner: Option<EtcdOwner>;
    }
}

structure! {
    /// The Kubernetes namespace that an instance belongs to, and its EtcdInstance resource there.
    out EtcdOwner {
        /// Name of the namespace.
        "Namespace" namespace: String => example("shop");
        /// Name of the resource. Null if the instance was assigned to the namespace, and no resource has taken it over.
        "Name" name: Option<String> => example("orders");
        /// True if the resource was deleted. The instance keeps running, and counts towards the quota.
        "Retained" retained: bool => example("false");
    }
}

structure! {
    /// A member that still has its data and responds after the cluster has lost quorum. This structure is a cetcd
    /// extension.
    out EtcdSurvivor {
        /// Name of the member.
        "Member" member: String => example("etcd-abcd1234-etcd-0");
        /// The last Raft log index that the member knows to be committed.
        "LogIndex" log_index: u64 => example("1042");
        /// The etcd revision of the member.
        "Revision" revision: i64 => example("980");
        /// The member has every write that was acknowledged before this time (RFC 3339 in UTC). Null if the member was
        /// never seen serving.
        "CompleteUntil" complete_until: Option<String> => example("2026-11-23T10:00:00Z");
        /// Whether recovery would restart the cluster from this member.
        "Chosen" chosen: bool => example("true");
    }
}

structure! {
    /// An event of an instance: something that cetcd observed or did, with the reason. This structure is a cetcd
    /// extension.
    out EtcdEvent {
        /// ID of the event, unique within the instance.
        "EventId" event_id: String => example("c17");
        /// Time of the event, RFC 3339 in UTC. If the event has a StartTime, this is its last occurrence or its end.
        "Time" time: String => example("2026-11-23T10:00:00.25Z");
        /// First occurrence of a repeated event, or start of a period that is over. Null for other events.
        "StartTime" start_time: Option<String> => example("2026-11-23T09:40:00Z");
        /// Number of occurrences that a repeated event stands for. Null for other events.
        "Count" count: Option<u64> => example("12");
        /// Type of the event, such as MemberDown or TaskDone.
        "Type" kind: String => example("MemberDown");
        /// Severity of the event: info, warning or error.
        "Level" level: String => example("warning");
        /// Description of the event, in the language of the request.
        "Message" message: String => example("etcd-abcd1234-etcd-2 is down.");
        /// The times in Message.
        "MessageSpans" message_spans: Option<Vec<EtcdTextSpan>>;
        /// Reason for the event. May be empty.
        "Reason" reason: String => example("member 2 has exited");
        /// True if Reason describes a pause. It can then end with a user's note, which must not be formatted.
        "ReasonIsPause" reason_is_pause: Option<bool> => example("false");
        /// The sentences and the times in Reason.
        "ReasonSpans" reason_spans: Option<Vec<EtcdTextSpan>>;
        /// Name of the affected member. Empty if the event concerns the whole instance.
        "Member" member: String => example("etcd-abcd1234-etcd-2");
        /// ID of the related task. Empty if there is none.
        "TaskId" task_id: String => example("");
    }
}

structure! {
    /// A period during which the Alertmanager sends no notifications for an instance's alerts. This structure is a
    /// cetcd extension.
    out EtcdSilence {
        /// ID of the silence in the Alertmanager.
        "SilenceId" silence_id: String => example("7d8eb77e-00f9-4e0e-9f20-047695569296");
        /// The health condition whose alerts are silenced. Null if all alerts of the instance are silenced.
        "Condition" condition: Option<String> => example("MembersHealthy");
        /// Start of the silence, RFC 3339 in UTC.
        "StartsAt" starts_at: String => example("2026-11-23T10:00:00Z");
        /// End of the silence, RFC 3339 in UTC.
        "EndsAt" ends_at: String => example("2026-11-23T12:00:00Z");
        /// The user who created the silence.
        "CreatedBy" created_by: String => example("100000000001");
        /// Reason for the silence.
        "Note" note: String => example("a disk is replaced");
    }
}
