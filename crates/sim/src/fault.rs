//! Everything that goes wrong in a storm, in one table: how often each is drawn. What happened is counted.

use std::{collections::BTreeMap, fmt};

use crate::{Edit, sim::State};

/// One kind of thing that goes wrong. None of it is the control plane's doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fault {
    /// A member's process is killed.
    MemberKilled,
    /// All processes of an instance are killed.
    InstanceKilled,
    /// The endpoint process is killed.
    EndpointKilled,
    /// A member's process is frozen.
    MemberFrozen,
    /// A member is too slow to answer for a while.
    MemberSlow,
    /// A member and its peers do not reach each other for a while.
    MemberCutOff,
    /// A backend has no space left.
    BackendFull,
    /// A data directory is lost with its process.
    DataLost,
    /// A data directory is removed under its process.
    DataRemoved,
    /// The files of a member are damaged.
    FilesDamaged,
    /// Keys of a member change behind the others' backs.
    KeysDiffer,
    /// The files of a member can no longer be written.
    DiskReadOnly,
    /// The binaries are removed.
    BinariesLost,
    /// Data that is there is not found once or twice.
    LossClaimed,
    /// Data that is there is found and not found in turn.
    LossFlickers,
    /// Whether data is there cannot be read.
    DataUnreadable,
    /// What is observed of data is what was so one observation before.
    ObservationTorn,
    /// The clock is set, forward or back.
    ClockSet,
    /// Another process holds the lock of the store, so that it takes no change.
    StoreLocked,
    /// The store answers nothing until it is put back.
    StoreAway,
    /// The store is lost and put back as an older copy.
    StoreOlder,
    /// The control plane dies.
    Crashed,
    /// The machine starts again.
    Rebooted,
    /// The control plane dies, and the release that starts then starts members otherwise.
    Released,
    /// The control plane does nothing for a while.
    TimePasses,
    /// A person turns auth on or off with etcdctl.
    AuthTurned,
    /// A person changes the members of a cluster with etcdctl.
    Edited(Edit),
    /// An instance is deleted in the middle of it all.
    Deleted,
    /// The quorum is lost while the archive is slow, away or broken. The seed chooses this, so it is never drawn.
    ArchiveSlow,
}

/// Every one with its part in the draw. There is not always something that it can befall.
pub(crate) const FAULTS: [(Fault, u64); 38] = [
    (Fault::MemberKilled, 180),
    (Fault::InstanceKilled, 60),
    (Fault::EndpointKilled, 50),
    (Fault::MemberFrozen, 30),
    (Fault::MemberSlow, 50),
    (Fault::MemberCutOff, 50),
    (Fault::BackendFull, 40),
    (Fault::DataLost, 40),
    (Fault::DataRemoved, 20),
    (Fault::FilesDamaged, 30),
    (Fault::KeysDiffer, 30),
    (Fault::DiskReadOnly, 30),
    (Fault::BinariesLost, 20),
    (Fault::LossClaimed, 40),
    (Fault::LossFlickers, 30),
    (Fault::DataUnreadable, 30),
    (Fault::ObservationTorn, 40),
    (Fault::ClockSet, 20),
    (Fault::StoreLocked, 20),
    (Fault::StoreAway, 20),
    (Fault::StoreOlder, 10),
    (Fault::Crashed, 120),
    (Fault::Rebooted, 40),
    (Fault::Released, 30),
    (Fault::TimePasses, 110),
    (Fault::AuthTurned, 360),
    (Fault::Edited(Edit::UrlAdded), 6),
    (Fault::Edited(Edit::UrlReplaced), 5),
    (Fault::Edited(Edit::AllUrlsReplaced), 5),
    (Fault::Edited(Edit::UrlTaken), 14),
    (Fault::Edited(Edit::UrlsSwapped), 10),
    (Fault::Edited(Edit::VoterAdded), 15),
    (Fault::Edited(Edit::LearnerAdded), 9),
    (Fault::Edited(Edit::Removed), 10),
    (Fault::Edited(Edit::Promoted), 260),
    (Fault::Edited(Edit::FlagCleared), 30),
    (Fault::Deleted, 10),
    (Fault::ArchiveSlow, 0),
];

/// How often each happened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Faults(BTreeMap<Fault, u64>);

impl Faults {
    pub(crate) fn count(&mut self, fault: Fault) {
        *self.0.entry(fault).or_default() += 1;
    }

    /// Adds what happened elsewhere.
    pub(crate) fn add(&mut self, other: &Self) {
        for (fault, count) in &other.0 {
            *self.0.entry(*fault).or_default() += count;
        }
    }

    /// How often this one did.
    pub fn of(&self, fault: Fault) -> u64 {
        self.0.get(&fault).copied().unwrap_or_default()
    }
}

impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = FAULTS.map(|(fault, _)| format!("{fault:?} {}", self.of(fault)));
        f.write_str(&counts.join(", "))
    }
}

impl State {
    /// What goes wrong next.
    pub fn draw_fault(&mut self) -> Fault {
        let mut drawn = self.rng.below(FAULTS.iter().map(|(_, part)| part).sum());
        for (fault, part) in FAULTS {
            if drawn < part {
                return fault;
            }
            drawn -= part;
        }
        Fault::Crashed
    }

    /// Counts a fault that happened, and notes it in the trace.
    pub fn befell(&mut self, fault: Fault, what: fmt::Arguments<'_>) {
        self.faults.count(fault);
        self.note(what);
    }
}
