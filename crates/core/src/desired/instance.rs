//! The desired state of an instance: what the API writes and the controller only reads.

mod resources;
mod spec;

use ipnet::IpNet;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{
    resources::{InvalidResources, Quantities, Resources},
    spec::{ClusterSpec, Hosting, Meta, Requests, Spec},
};
use crate::{
    EtcdVersion, InstanceId,
    desired::{options::EtcdOptions, tuning::Tuning},
};

/// The number of members if none is requested.
pub const DEFAULT_SIZE: u8 = 3;

/// An instance as its owner wants it. Stored as one record, changed only by the API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// Its name for machines.
    pub id: InstanceId,
    /// The account that owns it; others do not see it.
    pub account: String,
    /// The region it lives in; it is not seen from another.
    pub region: String,
    /// When the request that made it was accepted.
    pub created_at: Timestamp,
    /// Counts the changes of `spec` that the controller has to act upon, from 1.
    pub generation: u64,
    /// What is wanted.
    pub spec: Spec,
}

/// The instance can be reached from the internet, from those networks and from no others.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Internet {
    /// Each once, in order.
    pub allowed: Vec<IpNet>,
}

/// A snapshot that takes the place of the instance's data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// A UUID: the same snapshot restored twice is two restores.
    pub id: String,
    /// The instance that the snapshot is of.
    pub source: InstanceId,
    /// The snapshot's name.
    pub snapshot: String,
    /// What it is stored as ([`crate::recorded::backup::Snapshot::object`]): another may have the name by the time that the restore
    /// begins. Absent where an earlier release accepted the restore.
    #[serde(default)]
    pub object: Option<String>,
    /// Whether what is replaced is not backed up first.
    pub skip_backup: bool,
    /// Set if the restore first builds the snapshot from the source's archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moment: Option<Box<crate::desired::instance::Moment>>,
    /// The last entry of the archive or of a salvaged database, if the restore takes the place of a forced recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<crate::base::log_end::LogEnd>,
}

/// What a member's process is started with, as far as it follows from what is wanted. A member that runs with
/// another one is restarted, one at a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunConfig {
    /// The version that it runs.
    pub version: EtcdVersion,
    /// How clients reach it.
    pub security: Security,
    /// Automatic compaction.
    pub auto_compaction: Option<AutoCompaction>,
    /// Backend quota in bytes.
    pub quota_bytes: u64,
    /// Limits of its process.
    pub resources: Option<Resources>,
    /// Which CAs it trusts: [`crate::recorded::status::Rotation::trust`].
    #[serde(default)]
    pub trust: u32,
    /// What takes the place of etcd's defaults.
    #[serde(default)]
    pub tuning: Tuning,
    /// Further flags of etcd.
    #[serde(default, skip_serializing_if = "EtcdOptions::is_empty")]
    pub options: EtcdOptions,
}

impl RunConfig {
    /// One line that two configurations share exactly when they are equal: what a runtime keeps beside a process
    /// to tell what that was started with.
    pub fn line(&self) -> String {
        let compaction = self.auto_compaction.as_ref();
        let compaction = compaction.map_or_else(String::new, |c| format!("{}:{}", c.mode.as_str(), c.retention));
        let limits = self.resources.map_or_else(String::new, Resources::word);
        // Nothing of the first CA: so it was written before there could be another.
        let trust = if self.trust == 0 { String::new() } else { format!(" trust={}", self.trust) };
        // So is what was not chosen.
        let tuning: Vec<String> = self.tuning.flags().map(|(flag, value)| format!(" {flag}={value}")).collect();
        let checkpoints = self.tuning.lease_checkpoints.map(|on| format!(" lease-checkpoints={on}"));
        let options: Vec<String> = self.options.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        let tuning = tuning.concat() + &checkpoints.unwrap_or_default() + &options.concat();
        format!(
            "{} https={} client-cert-auth={} compaction={compaction} quota={} limits={limits}{trust}{tuning}",
            self.version, self.security.https, self.security.client_cert_auth, self.quota_bytes
        )
    }

    /// The same for a process that was started with `--force-new-cluster`: never what is wanted for good, so that the
    /// flag goes with the next roll.
    pub fn forced_line(&self) -> String {
        format!("{} force-new-cluster", self.line())
    }

    /// Whether `line` is of a process with this configuration, started with force or without.
    pub fn is_described_by(&self, line: &str) -> bool {
        line == self.line() || line == self.forced_line()
    }
}

/// What is wanted of the instance's CA. Every count only grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CredentialsSpec {
    /// How many rotations were asked for.
    pub rotations: u32,
    /// How long both CAs are good in a rotation, in seconds.
    pub overlap_seconds: u64,
    /// The overlap that is to end at once, by [`crate::recorded::status::Rotation::trust`]; 0 for none.
    pub end_overlap: u32,
    /// Whether the client CA is to be the user's own. That CA is stored with the instance's secrets.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub user_ca: bool,
}

/// How long both CAs are good in a rotation where the request does not say: a day, in seconds.
pub const DEFAULT_OVERLAP_SECONDS: u64 = 24 * 3600;

impl Default for CredentialsSpec {
    fn default() -> Self {
        Self { rotations: 0, overlap_seconds: DEFAULT_OVERLAP_SECONDS, end_overlap: 0, user_ca: false }
    }
}

/// How clients reach the members. Peers always use mTLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Security {
    /// TLS for clients.
    pub https: bool,
    /// Clients must show a certificate of the instance's CA; needs `https`.
    pub client_cert_auth: bool,
}

impl Default for Security {
    fn default() -> Self {
        Self { https: true, client_cert_auth: true }
    }
}

/// What the owner wants of etcd's own authentication. What he never asked for is his own business: he may run it with
/// etcdctl.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Auth {
    /// Whether it is to be on; absent where that was never said, or where it was turned off since. (An earlier release
    /// wrote `false` for that.)
    pub enabled: Option<bool>,
    /// The generation at which it was last to be turned off; 0 where it never was. That is done once and not kept so:
    /// where it is turned on by hand later, the data is to be closed.
    #[serde(default)]
    pub off_asked: u64,
    /// Which of the passwords given for the user root is the last one, counted from 1; 0 where none was given. The
    /// passwords themselves are sealed in the store, not here.
    pub password_generation: u64,
    /// Whether the instance was created for clients without any credentials. Turning authentication on clears it for good.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_anonymous: bool,
}

impl Auth {
    /// Whether the owner wants anything of it.
    pub fn is_managed(&self) -> bool {
        self.enabled == Some(true) || self.password_generation > 0 || self.off_asked > 0
    }

    /// Whether it is to be on now, where that matters to the owner; the instance converged on `observed_generation` last.
    pub fn wanted(&self, observed_generation: u64) -> Option<bool> {
        if self.off_asked > observed_generation { Some(false) } else { self.enabled.filter(|on| *on) }
    }
}

/// Automatic compaction as etcd takes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoCompaction {
    /// By age or by revisions.
    pub mode: CompactionMode,
    /// A duration such as `5m` for periodic (a bare number is hours), a count for revision; as etcd reads it.
    pub retention: String,
}

/// What automatic compaction goes by.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CompactionMode {
    /// Keeps the history of the last so long.
    Periodic,
    /// Keeps the last so many revisions.
    Revision,
}

impl CompactionMode {
    /// The word that etcd's flag and the API use.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Periodic => "periodic",
            Self::Revision => "revision",
        }
    }
}

/// When backups are made and how many are kept. A password, if any, is sealed in the store, not here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSettings {
    /// Seconds between two backups.
    pub interval_seconds: u64,
    /// How many are kept.
    pub max_count: u32,
    /// User that the backup is made as where auth is on.
    pub user: Option<String>,
    /// Bucket that backups go to; the service's default where absent.
    pub cos_bucket_name: Option<String>,
}

impl Default for BackupSettings {
    /// Hourly, 24 kept.
    fn default() -> Self {
        Self { interval_seconds: 3600, max_count: 24, user: None, cos_bucket_name: None }
    }
}

/// Which Prometheus watches the instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MonitorSettings {
    /// By its ID. What an earlier release accepted need not be one of those there are.
    #[serde(alias = "existing_prometheus")]
    pub prometheus: Option<String>,
}

/// Billing mode; what follows from it is in [`crate::desired::lease`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    /// `PREPAID` or `POSTPAID_BY_HOUR`.
    pub kind: String,
    /// Months of a prepaid period.
    pub period: Option<i64>,
    /// How a prepaid period is renewed.
    pub renew_flag: Option<String>,
    /// The end of the paid time, not counting later automatic renewals. `None` means one period after the creation.
    /// An instance that switched to hourly billing keeps it for a switch back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paid_until: Option<Timestamp>,
}

impl Default for Charge {
    fn default() -> Self {
        Self { kind: "POSTPAID_BY_HOUR".to_owned(), period: None, renew_flag: None, paid_until: None }
    }
}

/// DiskSize where the request names none, in GB.
pub const DEFAULT_DISK_SIZE_GB: u32 = 20;

/// The largest backend that etcd's own documentation recommends: 8 GiB.
pub const LARGEST_QUOTA: u64 = 8 * 1024 * 1024 * 1024;

/// A position in an instance's archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// The timeline that the index and the revision belong to.
    pub timeline: String,
    /// When the archiver observed it.
    pub time: Timestamp,
    /// The last Raft index to apply.
    pub index: u64,
    /// Stops the replay earlier, at the entry that creates this revision.
    pub revision: Option<i64>,
}

/// The request to hibernate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hibernate {
    /// Whether the members are stopped without a final backup.
    pub skip_backup: bool,
}
