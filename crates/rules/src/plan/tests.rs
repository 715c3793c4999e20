//! Tests the planner on every small state: it never takes a forbidden step, and following it always converges.
//!
//! This file covers the states before the cluster ID is recorded, and deletions. [`cluster`] covers all others.
//!
//! States are explored for 1, 3 and 5 members. With 5, states that differ only in the members' numbering count as one.
//! The ordered exploration with 3 shows that the numbering affects only the order of steps. Running members without a
//! health check are also left out with 5, because the planner treats them as not serving.
#![allow(clippy::unwrap_used, missing_docs)]

mod cancel;
mod cluster;
mod connections;
mod cordon;
mod defragment;
mod deletion;
mod diverged;
mod doubt;
mod downgrade;
mod external;
mod guarded;
mod halt;
pub(crate) mod healing;
mod hibernation;
mod host_faults;
mod internet;
mod interruption;
mod jobs;
mod last;
mod lease;
mod leaving;
mod liveness;
mod member_ports;
mod migration;
mod nodes;
mod objects;
mod planned_stop;
mod put_back;
mod recovery;
mod refused_login;
mod release;
mod remedies;
mod requested;
mod retirement;
mod reverted;
mod rollback;
mod rules;
mod safety_backup;
mod salvage;
mod space;
mod state;
mod trusted_files;
mod user_ca;
mod walk;

use cetcd_core::base::backoff::{MAX_RESTART_BACKOFF, restart_backoff};

use self::state::{Member, State};
use super::*;

#[test]
fn every_state_of_one_member_keeps_the_rules_and_arrives() {
    explore(1, &Member::ALL, true);
}

#[test]
#[ignore = "second tier"]
fn every_state_of_three_members_keeps_the_rules_and_arrives() {
    explore(3, &Member::ALL, true);
}

#[test]
#[ignore = "second tier"]
fn every_state_of_five_members_keeps_the_rules_and_arrives() {
    let distinguished: Vec<Member> = Member::ALL.into_iter().filter(|m| *m != Member::Unasked).collect();
    explore(5, &distinguished, false);
}

/// Checks every state. With `ordered`, that includes states that differ only in the members' numbering.
fn explore(size: u8, members: &[Member], ordered: bool) {
    let mut walker = walk::Walker::new(size);
    for combination in combinations(usize::from(size), members, ordered) {
        for state in State::all_with(&combination) {
            walker.arrives(state);
        }
    }
    assert!(walker.states() > 500, "{} states are too few to be all", walker.states());
}

fn combinations(size: usize, members: &[Member], ordered: bool) -> Vec<Vec<Member>> {
    let mut found = vec![Vec::new()];
    for _ in 0..size {
        found = found
            .iter()
            .flat_map(|so_far: &Vec<Member>| {
                let from = so_far.last().filter(|_| !ordered).copied().unwrap_or(members[0]);
                members.iter().filter(move |m| **m >= from).map(|m| [so_far.as_slice(), &[*m]].concat())
            })
            .collect();
    }
    found
}

#[test]
fn a_member_that_keeps_ending_is_started_after_growing_pauses() {
    let pauses: Vec<i64> = (0..12).map(|exits| restart_backoff(exits).as_secs()).collect();
    assert_eq!(pauses, [0, 0, 1, 2, 4, 8, 16, 32, 60, 60, 60, 60]);
    assert_eq!(restart_backoff(u32::MAX), MAX_RESTART_BACKOFF);
}
