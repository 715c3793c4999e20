//! Clocks that are set while clusters run.

use crate::support::go_on_until;
use cetcd_core::InstanceId;
use cetcd_sim::{Schedule, Sim};
use serde_json::Value;

/// Forward and back: by an hour, and by most of a year.
const SET_BY: [i64; 4] = [1, -1, 300 * 24, -300 * 24];

fn accepted() -> (Sim, Schedule, InstanceId) {
    crate::support::accepted(7, "etcd-clock000", 3)
}

fn running(seen: &Value) -> bool {
    let serves = |ordinal: u32| seen["members"][format!("etcd-clock000-etcd-{ordinal}")]["serves"] == true;
    seen["status"]["etcd-clock000"]["phase"] == "running" && (0..3).all(serves)
}

#[test]
fn a_frozen_member_is_given_its_time_however_the_clock_is_set_meanwhile() {
    for hours in SET_BY {
        let (sim, mut schedule, id) = accepted();
        go_on_until(&sim, &mut schedule, running);
        sim.freeze_member(&id, 0);
        go_on_until(&sim, &mut schedule, |seen| !running(seen) && seen["status"][id.as_str()]["phase"] == "abnormal");
        let since = sim.seconds();
        sim.set_clock(hours);
        go_on_until(&sim, &mut schedule, running);
        let took = sim.seconds() - since;
        assert!((50..120).contains(&took), "set by {hours} hours, it was ended after {took} s");
    }
}

#[test]
fn a_creation_goes_on_when_the_clock_is_set_in_its_middle() {
    for hours in SET_BY {
        for steps in [5, 20, 60] {
            let (sim, mut schedule, _) = accepted();
            (0..steps).for_each(|_| schedule.step());
            sim.set_clock(hours);
            go_on_until(&sim, &mut schedule, running);
            assert!(sim.seconds() < 300, "set by {hours} hours after {steps} steps, it took {} s", sim.seconds());
        }
    }
}
