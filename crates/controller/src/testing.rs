//! Sample members for the tests of this crate.

use cetcd_core::{
    EtcdVersion,
    base::presence::Presence,
    desired::instance::{RunConfig, Security},
    observed::{Health, ObservedMember, Process, Serving},
    recorded::status::{MemberPhase, MemberRecord},
};
use jiff::Timestamp;

pub fn observed_member(data: bool, serves: bool) -> ObservedMember {
    let serving = Serving {
        cluster_id: 1,
        member_id: 1,
        leader: false,
        learner: false,
        version: String::new(),
        database_bytes: 0,
        database_bytes_in_use: 0,
        revision: 1,
        downgrade: cetcd_core::recorded::downgrade::DowngradeReadiness::default(),
    };
    ObservedMember {
        process: Process::Running,
        footprint: true,
        data: Presence::from_bool(data),
        health: if serves { Health::Serving(serving) } else { Health::NotAsked },
        ..ObservedMember::absent(0)
    }
}

pub fn member_record(served_at: Option<Timestamp>) -> MemberRecord {
    let run = RunConfig {
        version: EtcdVersion::new(3, 5, 30),
        security: Security::default(),
        auto_compaction: None,
        quota_bytes: 0,
        resources: None,
        limit_confirmations: 0,
        trust: 0,
        tuning: cetcd_core::desired::tuning::Tuning::default(),
        options: cetcd_core::desired::options::EtcdOptions::default(),
    };
    let at = [2379, 2380].map(|port| ([127, 0, 0, 1], port).into());
    let placed = MemberRecord::new_pending(0, String::new(), String::new(), run, at);
    MemberRecord { phase: MemberPhase::Running, served_at, ..placed }
}
