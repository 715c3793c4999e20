//! The desired state of an instance, which the API writes and the controller reads.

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

/// An instance with its desired state. It is stored as one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// Its ID.
    pub id: InstanceId,
    /// The account that owns it. Other accounts cannot see it.
    pub account: String,
    /// Its region. Requests for another region cannot see it.
    pub region: String,
    /// When the request to create it was accepted.
    pub created_at: Timestamp,
    /// Counts the changes of `spec` that the controller has to act upon, from 1.
    pub generation: u64,
    /// The desired state.
    pub spec: Spec,
}

/// The request for a public address, which only the allowed networks may use.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Internet {
    /// The networks, in order and without duplicates.
    pub allowed: Vec<IpNet>,
}

/// The request to replace the instance's data with a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// A UUID, which distinguishes two restores of the same snapshot.
    pub id: String,
    /// The instance that the snapshot belongs to.
    pub source: InstanceId,
    /// The snapshot's name.
    pub snapshot: String,
    /// The snapshot's [`crate::recorded::backup::Snapshot::object`], because its name may be reused before the restore
    /// starts. Absent if an earlier release accepted the restore.
    #[serde(default)]
    pub object: Option<String>,
    /// Whether to skip the safety backup of the replaced data.
    pub skip_backup: bool,
    /// Whether the backup's users and roles replace the present ones, although the cluster has lost nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restores_users: bool,
    /// Set if the restore first builds the snapshot from the source's archive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moment: Option<Box<crate::desired::instance::Moment>>,
    /// The last entry of the archive or of a salvaged database, if the restore takes the place of a forced recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<crate::base::log_end::LogEnd>,
}

/// The part of the desired state that a member's process is started with. Members with another configuration are
/// restarted one at a time.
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
    /// How often the owner has set the memory limit while it was held back. A runtime holds back a limit that never
    /// applied, and enforces it once this number changes.
    #[serde(default, skip_serializing_if = "spec::is_zero")]
    pub limit_confirmations: u64,
    /// The generation of the CAs that it trusts: [`crate::recorded::status::Rotation::trust`].
    #[serde(default)]
    pub trust: u32,
    /// Overrides of etcd's defaults.
    #[serde(default)]
    pub tuning: Tuning,
    /// Further flags of etcd.
    #[serde(default, skip_serializing_if = "EtcdOptions::is_empty")]
    pub options: EtcdOptions,
}

impl RunConfig {
    /// Encodes the configuration as one line, which is equal exactly for equal configurations. A runtime stores it
    /// beside a process to record how that was started.
    pub fn config_line(&self) -> String {
        let compaction = self.auto_compaction.as_ref();
        let compaction = compaction.map_or_else(String::new, |c| format!("{}:{}", c.mode.as_str(), c.retention));
        let limits = self.resources.map_or_else(String::new, Resources::config_token);
        // Omitted for the first CA, so that the line equals that of releases without rotations.
        let trust = if self.trust == 0 { String::new() } else { format!(" trust={}", self.trust) };
        // Unset options are omitted for the same reason.
        let confirmed = match self.limit_confirmations {
            0 => String::new(),
            count => format!(" confirmed={count}"),
        };
        let tuning: Vec<String> = self.tuning.flags().map(|(flag, value)| format!(" {flag}={value}")).collect();
        let checkpoints = self.tuning.lease_checkpoints.map(|on| format!(" lease-checkpoints={on}"));
        let options: Vec<String> = self.options.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        let tuning = tuning.concat() + &checkpoints.unwrap_or_default() + &options.concat();
        format!(
            "{} https={} client-cert-auth={} compaction={compaction} quota={} limits={limits}{confirmed}{trust}{tuning}",
            self.version, self.security.https, self.security.client_cert_auth, self.quota_bytes
        )
    }

    /// The line of a process that was started with `--force-new-cluster`. It never equals the desired line, so the next
    /// rolling restart removes the flag.
    pub fn forced_config_line(&self) -> String {
        format!("{} force-new-cluster", self.config_line())
    }

    /// Whether `line` describes this configuration, with or without `--force-new-cluster`.
    pub fn is_described_by(&self, line: &str) -> bool {
        line == self.config_line() || line == self.forced_config_line()
    }
}

/// The requested changes of the instance's CA. The counters only grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CredentialsSpec {
    /// The number of requested rotations.
    pub rotations: u32,
    /// How long both CAs are valid during a rotation, in seconds.
    pub overlap_seconds: u64,
    /// The overlap to end immediately, identified by [`crate::recorded::status::Rotation::trust`]. 0 for none.
    pub end_overlap: u32,
    /// Whether the client CA is to be the user's own. That CA is stored with the instance's secrets.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub user_ca: bool,
}

/// The default overlap of a rotation: one day.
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
    /// Whether clients must present a certificate from the instance's CA. Requires `https`.
    pub client_cert_auth: bool,
}

impl Default for Security {
    fn default() -> Self {
        Self { https: true, client_cert_auth: true }
    }
}

/// The desired state of etcd's own authentication. cetcd manages only what the owner has requested, so the owner may
/// also use etcdctl.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Auth {
    /// Whether it should be on. Absent if that was never requested, or if it has been turned off since. An earlier
    /// release wrote `false` for that.
    pub enabled: Option<bool>,
    /// The generation at which turning it off was last requested, or 0. That is done once and not enforced, so
    /// authentication that is later turned on by hand keeps protecting the data.
    #[serde(default)]
    pub off_asked: u64,
    /// The number of the latest password for root, counted from 1, or 0 if none was given. The passwords themselves are
    /// sealed in the store.
    pub password_generation: u64,
    /// Whether the instance was created for clients without any credentials. Turning authentication on clears it for good.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_anonymous: bool,
}

impl Auth {
    /// Whether the owner has ever made a request about authentication.
    pub fn is_managed(&self) -> bool {
        self.enabled == Some(true) || self.password_generation > 0 || self.off_asked > 0
    }

    /// Whether authentication should be on now, or `None` if cetcd leaves it alone. `observed_generation` is the last
    /// generation that the instance converged on.
    pub fn desired_state(&self, observed_generation: u64) -> Option<bool> {
        if self.off_asked > observed_generation { Some(false) } else { self.enabled.filter(|on| *on) }
    }
}

/// The settings of etcd's automatic compaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoCompaction {
    /// By age or by revisions.
    pub mode: CompactionMode,
    /// A duration such as `5m` for periodic (a bare number is hours), a count for revision; as etcd reads it.
    pub retention: String,
}

/// The mode of automatic compaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CompactionMode {
    /// Keeps the history of a period.
    Periodic,
    /// Keeps a number of revisions.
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
    /// The etcd user that takes the backup if authentication is on.
    pub user: Option<String>,
    /// The bucket for the backups. Without one, the service's default is used.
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
    /// The ID of the Prometheus. An earlier release may have accepted one that does not exist.
    #[serde(alias = "existing_prometheus")]
    pub prometheus: Option<String>,
}

/// The billing mode. [`crate::desired::lease`] derives the paid period from it.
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

/// The default `DiskSize`, in GB.
pub const DEFAULT_DISK_SIZE_GB: u32 = 20;

/// The largest backend that etcd's own documentation recommends: 8 GiB.
pub const MAX_RECOMMENDED_QUOTA_BYTES: u64 = 8 * 1024 * 1024 * 1024;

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
