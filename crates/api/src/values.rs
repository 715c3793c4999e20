//! Enumerations that requests use.

enumeration! {
    /// An etcd alarm.
    AlarmType {
        /// A member has exhausted its backend quota.
        NoSpace = "NOSPACE",
        /// Members hold different data.
        Corrupt = "CORRUPT",
    }
}

enumeration! {
    /// Billing mode of an instance. cetcd records it but collects no payment.
    ChargeType {
        /// Billed by the hour, after use.
        PostpaidByHour = "POSTPAID_BY_HOUR",
        /// Billed by the month, in advance.
        Prepaid = "PREPAID",
    }
}

enumeration! {
    /// What happens when a prepaid period expires.
    RenewFlag {
        /// The user is notified and renews manually. This is the default.
        NotifyAndManualRenew = "NOTIFY_AND_MANUAL_RENEW",
        /// The period renews automatically.
        NotifyAndAutoRenew = "NOTIFY_AND_AUTO_RENEW",
        /// The user is not notified, and the period does not renew automatically.
        DisableNotifyAndManualRenew = "DISABLE_NOTIFY_AND_MANUAL_RENEW",
    }
}

enumeration! {
    /// Mode of etcd's automatic compaction.
    AutoCompactionMode {
        /// Keeps history for a length of time. The published API also spells it `period`.
        Periodic = "periodic" | "period",
        /// Keeps a number of revisions.
        Revision = "revision",
    }
}

enumeration! {
    /// State of a task step.
    StepState {
        /// Not started.
        Pending = "pending",
        /// In progress.
        Running = "running",
        /// Finished successfully.
        Success = "success",
        /// Failed. `FailedMsg` gives the reason.
        Failed = "failed",
    }
}

enumeration! {
    /// Which upgrades an instance gets automatically.
    AutoUpgrade {
        /// No automatic upgrades.
        Off = "off",
        /// Upgrades to new patch releases of the instance's minor version.
        Patch = "patch",
    }
}

enumeration! {
    /// The credentials that the clients of an instance need.
    ClientAuth {
        /// A certificate of the instance's CA.
        Certificate = "certificate",
        /// The name and password of an etcd user.
        Password = "password",
        /// None. Every client that reaches the instance has full access.
        None = "none",
    }
}

enumeration! {
    /// How the client connections end that were opened before access was narrowed. Until then, their watches receive
    /// new values.
    OpenConnections {
        /// The endpoint closes them within seconds.
        Closing = "closing",
        /// A plain Kubernetes Service cannot close them. A rolling restart does, once all members are healthy.
        RollingRestart = "rolling-restart",
        /// That rolling restart waits until the instance is resumed.
        NeedsResume = "needs-resume",
        /// The instance has one member behind a plain Kubernetes Service. Call RestartEtcdMembers to close them.
        NeedsRestart = "needs-restart",
    }
}

enumeration! {
    /// Access to the keys and leases of an attached cluster through cetcd.
    AllowKeys {
        /// No access.
        Off = "off",
        /// Keys, leases and their history can be read.
        Read = "read",
        /// Keys can also be written, deleted and undone, and leases revoked.
        Write = "write",
    }
}

enumeration! {
    /// The `cetcd kv` command for which root's credentials are downloaded.
    KeyCommand {
        /// Reads keys.
        Get = "kv get",
        /// Lists keys.
        List = "kv ls",
        /// Reads all keys with a prefix.
        Export = "kv export",
        /// Follows the changes of keys.
        Watch = "kv watch",
        /// Writes a key.
        Put = "kv put",
        /// Reads and writes the keys of a file.
        Import = "kv import",
        /// Also deletes the keys that the file lacks.
        Prune = "kv import --prune",
        /// Deletes keys.
        Delete = "kv del",
    }
}
