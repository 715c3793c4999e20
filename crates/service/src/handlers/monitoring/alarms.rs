//! The states of etcd's alarms.

use cetcd_api::structures::EtcdAlarm;
use cetcd_core::{
    recorded::alarms::RaisedAlarms,
    report::condition::{Condition, ConditionKind},
};

/// Returns the state of each alarm. `conditions` show whether the alarms can be read, which needs a quorum.
pub(super) fn alarm_states(raised: RaisedAlarms, conditions: &[Condition]) -> Vec<EtcdAlarm> {
    let find = |kind: ConditionKind| conditions.iter().find(|one| one.kind == kind);
    let has_quorum = find(ConditionKind::Quorum).is_some_and(|quorum| quorum.holds);

    let describe = |name: &str, is_raised: bool, kind: ConditionKind| {
        let state = if is_raised {
            "raised"
        } else if has_quorum && find(kind).is_some() {
            "clear"
        } else {
            "unknown"
        };
        EtcdAlarm { name: name.to_owned(), state: state.to_owned() }
    };
    vec![
        describe("NOSPACE", raised.no_space, ConditionKind::SpaceLeft),
        describe("CORRUPT", raised.corrupt, ConditionKind::DataConsistent),
    ]
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn state_follows_the_alarm_and_not_its_condition() {
        let states = |corrupt: bool, is_consistent: bool, has_quorum: bool| {
            let conditions = [
                (ConditionKind::Quorum, has_quorum),
                (ConditionKind::SpaceLeft, true),
                (ConditionKind::DataConsistent, is_consistent),
            ];
            let conditions = conditions.map(|(kind, holds)| Condition::new(kind, holds, "why", Timestamp::UNIX_EPOCH));
            let alarms = alarm_states(RaisedAlarms { no_space: false, corrupt }, &conditions);
            alarms.into_iter().map(|alarm| alarm.state).collect::<Vec<_>>()
        };

        assert_eq!(states(false, false, true), ["clear", "clear"], "members can differ without an alarm");
        assert_eq!(states(true, true, true), ["clear", "raised"], "a false alarm is raised until it is disarmed");
        assert_eq!(states(true, false, false), ["unknown", "raised"]);
    }
}
