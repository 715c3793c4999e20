//! The evidence of why a running member has failed a health check.

use serde::{Deserialize, Serialize};

use crate::report::reason::{Fact, Reason};

/// What a member's process was doing when it failed a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Symptom {
    /// It used the CPU, did not wait for its disk, and heard its peers. The cause may be a client, which would overload
    /// any other member too.
    Overloaded(CpuLoad),
    /// It needed much CPU time, without proof that it was working otherwise.
    ShortOfCpu(CpuLoad),
    /// It waited for its disk.
    WaitsForDisk,
    /// It was suspended.
    Suspended,
    /// Messages from peers that serve did not reach it.
    CutOff,
    /// The measurement shows none of these.
    Unexplained,
}

/// A process's demand for the CPU, in percent of one core.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CpuLoad {
    /// The time that its threads ran.
    pub used: u32,
    /// The time that they waited for a core, or for their CPU limit.
    pub waited: u32,
}

impl Symptom {
    /// Whether the member is known to be working. It then keeps its connections.
    pub fn is_overload(self) -> bool {
        matches!(self, Self::Overloaded(_))
    }

    /// Whether the member is waiting for the CPU or its disk, and is therefore slow and not down.
    pub fn is_slowness(self) -> bool {
        matches!(self, Self::Overloaded(_) | Self::ShortOfCpu(_) | Self::WaitsForDisk)
    }

    /// The evidence, for people.
    pub fn reason(self, ordinal: u32) -> Reason {
        // Rounded, so that the status is not rewritten at each observation.
        let load = |cpu: CpuLoad| {
            let used = cpu.used.saturating_add(5) / 10 * 10;
            let waited = (cpu.waited.min(100) + 5) / 10 * 10;
            Reason::from(Fact::CpuLoad { ordinal, used, waited })
        };
        match self {
            Self::Overloaded(cpu) | Self::ShortOfCpu(cpu) => load(cpu),
            Self::WaitsForDisk => Fact::DiskStalled { ordinal }.into(),
            Self::Suspended => Fact::ProcessFrozen { ordinal }.into(),
            Self::CutOff => Fact::MissesPeers { ordinal }.into(),
            Self::Unexplained => Reason::default(),
        }
    }
}
