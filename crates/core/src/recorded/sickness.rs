//! The faults of members that still run, and the remedies that were applied. See `docs/design/diagnosis.md#sick-members`.

mod symptom;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::symptom::{CpuLoad, Symptom};
use crate::{
    InstanceId,
    report::reason::{Fact, Reason},
};

/// The lasting findings about a cluster's members, and the state that limits the remedies.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Sickness {
    /// The findings, oldest first.
    pub findings: Vec<Sick>,
    /// The members whose disks are slow, whether or not their peers' disks are faster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub slow_disks: Vec<DiskLatency>,
    /// When the last of those disks recovered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disks_recovered_at: Option<Timestamp>,
    /// The last automatic transfer of the leadership. It is recorded before the attempt.
    pub transfer: Option<Transfer>,
    /// When a member was last restarted to move its clients.
    pub moved_clients_at: Option<Timestamp>,
    /// The leader that the owner asked for.
    pub chosen: Option<Chosen>,
    /// The current period of high latency.
    pub slow_period: Option<SlowPeriod>,
}

/// One lasting finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sick {
    /// The fault and its evidence.
    pub ailment: Ailment,
    /// The time of the first evidence.
    pub since: Timestamp,
    /// Whether new clients are sent to other members.
    #[serde(default)]
    pub is_avoided: bool,
    /// The remedy that the fault needs now, if cetcd may not apply it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_back: Option<HeldBack>,
}

/// A remedy that cetcd may not apply now. The owner can apply it by hand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldBack {
    /// The remedy.
    pub remedy: Remedy,
    /// The state in which its command is refused, if the instance is in one.
    pub obstacle: Option<Obstacle>,
}

/// A remedy that disturbs the cluster, with the member that it relieves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Remedy {
    /// A transfer of the leadership.
    Transfer(u32),
    /// A restart, which moves the member's clients.
    Restart(u32),
}

/// A state in which no transfer or restart can be requested.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// The instance is paused.
    Pause,
    /// A change is open.
    Change,
}

/// The latencies of one member's disk that are too high, in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskLatency {
    /// The member.
    pub ordinal: u32,
    /// The time of the first evidence.
    pub since: Timestamp,
    /// The mean of its WAL fsyncs.
    pub fsync_mean: Option<u64>,
    /// Their 99th percentile.
    pub fsync_p99: Option<u64>,
    /// The 99th percentile of its backend commits.
    pub commit_p99: Option<u64>,
    /// Its data directory, if cetcd runs it.
    pub directory: Option<String>,
}

/// A fault of a member that still runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ailment {
    /// Its WAL fsync is far slower than that of a majority.
    SlowDisk {
        /// The member.
        ordinal: u32,
        /// Its mean latency.
        millis: u64,
        /// The highest mean latency in that majority.
        peer_millis: u64,
        /// Its data directory, if cetcd runs it.
        directory: Option<String>,
    },
    /// Two members cannot reach each other.
    FailedLink {
        /// The member with the lower ordinal.
        ordinal: u32,
        /// The other member.
        other: u32,
    },
    /// It keeps failing health checks and recovering.
    #[serde(rename = "Flapping")]
    MissesChecks {
        /// The member.
        ordinal: u32,
        /// The number of its outages.
        times: u32,
        /// The evidence from the last of them. `None` if its process cannot be measured.
        #[serde(default)]
        symptom: Option<Symptom>,
    },
    /// It serves its open connections, and new ones fail.
    RefusesConnections {
        /// The member.
        ordinal: u32,
        /// The error of a new connection.
        error: String,
        /// Its limit of open files, if that is known.
        file_limit: Option<u64>,
    },
}

/// Identifies a finding, whatever its evidence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// A member's disk.
    Disk(u32),
    /// The link between two members, the lower ordinal first.
    Link(u32, u32),
    /// Whether a member serves without interruptions.
    Stability(u32),
    /// Whether a member accepts connections.
    Connections(u32),
}

/// An automatic transfer of the leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// When it was decided.
    pub at: Timestamp,
    /// How many transfers there were without a long pause between them, including this one.
    pub times: u32,
}

/// The result of the owner's `move-leader`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chosen {
    /// The new leader.
    pub ordinal: u32,
    /// When it was chosen.
    pub at: Timestamp,
}

/// A period of high latency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowPeriod {
    /// Its start.
    pub since: Timestamp,
    /// The measurements that show it.
    pub cause: Reason,
    /// The number of its event, which is rewritten at its end.
    pub event: Option<u64>,
}

impl Topic {
    /// The members that it concerns. Both are the same unless it is a link.
    pub fn members(self) -> [u32; 2] {
        match self {
            Self::Disk(ordinal) | Self::Stability(ordinal) | Self::Connections(ordinal) => [ordinal; 2],
            Self::Link(ordinal, other) => [ordinal, other],
        }
    }
}

impl Ailment {
    /// The subject of the fault.
    pub fn topic(&self) -> Topic {
        match *self {
            Self::SlowDisk { ordinal, .. } => Topic::Disk(ordinal),
            Self::FailedLink { ordinal, other } => Topic::Link(ordinal, other),
            Self::MissesChecks { ordinal, .. } => Topic::Stability(ordinal),
            Self::RefusesConnections { ordinal, .. } => Topic::Connections(ordinal),
        }
    }

    /// Whether the member fails requests again and again, so that its clients are better off elsewhere.
    pub fn is_flapping(&self) -> bool {
        matches!(self, Self::MissesChecks { symptom, .. } if !symptom.is_some_and(Symptom::is_overload))
    }

    /// Whether there is evidence that the network is at fault.
    pub fn is_network_fault(&self) -> bool {
        matches!(self, Self::FailedLink { .. } | Self::MissesChecks { symptom: Some(Symptom::CutOff), .. })
    }

    /// The evidence, for people.
    pub fn reason(&self) -> Reason {
        match self.clone() {
            Self::SlowDisk { ordinal, millis, peer_millis, directory } => {
                let place = directory.map(|path| Fact::DataDirectory { ordinal, path });
                Reason::from(Fact::DiskSlowerThanPeers { ordinal, millis, peer_millis }).and(place)
            }
            Self::FailedLink { ordinal, other } => Fact::LinkFailed { ordinal, other }.into(),
            Self::MissesChecks { ordinal, times, symptom } => {
                let headline = match symptom {
                    None | Some(Symptom::CutOff) => Fact::KeepsLeaving { ordinal, times },
                    Some(_) => Fact::KeepsMissingChecks { ordinal, times },
                };
                Reason::from(headline).and(symptom.map_or_default(|symptom| symptom.reason(ordinal)))
            }
            Self::RefusesConnections { ordinal, error, file_limit } => {
                let limit = file_limit.map(|limit| Fact::FileLimit { ordinal, limit });
                Reason::from(Fact::RefusesConnections { ordinal, error }).and(limit)
            }
        }
    }
}

impl Sick {
    /// A new finding.
    pub fn new(ailment: Ailment, since: Timestamp) -> Self {
        Self { ailment, since, is_avoided: false, held_back: None }
    }
}

impl HeldBack {
    /// The command, and what must be done before it.
    fn reason(self, id: &InstanceId) -> Reason {
        let instance = id.to_string();
        let command = match self.remedy {
            Remedy::Transfer(ordinal) => Fact::TransferHeldBack { ordinal, instance: instance.clone() },
            Remedy::Restart(ordinal) => Fact::RestartHeldBack { ordinal, instance: instance.clone() },
        };
        Reason::from(command).and(self.obstacle.map(|obstacle| match obstacle {
            Obstacle::Pause => Fact::RemedyAwaitsResume { instance },
            Obstacle::Change => Fact::RemedyAwaitsChange { instance },
        }))
    }
}

impl Sickness {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The finding about a topic.
    pub fn finding(&self, topic: Topic) -> Option<&Sick> {
        self.findings.iter().find(|sick| sick.ailment.topic() == topic)
    }

    /// The evidence of the findings whose topic matches.
    pub fn reason(&self, is_wanted: impl Fn(Topic) -> bool) -> Reason {
        let wanted = self.findings.iter().filter(|sick| is_wanted(sick.ailment.topic()));
        wanted.flat_map(|sick| sick.ailment.reason().into_facts()).collect()
    }

    /// The commands for the remedies that are held back, for the findings whose topic matches.
    pub fn remedy_commands(&self, id: &InstanceId, is_wanted: impl Fn(Topic) -> bool) -> Reason {
        let wanted = self.findings.iter().filter(|sick| is_wanted(sick.ailment.topic()));
        wanted.filter_map(|sick| sick.held_back).flat_map(|held| held.reason(id).into_facts()).collect()
    }

    /// The times that decisions depend on.
    pub(crate) fn timestamps_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let transfer = self.transfer.as_mut().map(|transfer| &mut transfer.at);
        let chosen = self.chosen.as_mut().map(|chosen| &mut chosen.at);
        let findings = self.findings.iter_mut().map(|sick| &mut sick.since);
        let disks = self.slow_disks.iter_mut().map(|disk| &mut disk.since);

        findings.chain(disks).chain(transfer).chain(chosen).chain(self.moved_clients_at.as_mut())
    }
}
