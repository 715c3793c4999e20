//! Decides whether the error of the last action is reported as a failure.

use cetcd_rules::record::failures::ActionResult;

use crate::Error;

/// This many calls in a row must go unanswered before that counts as a failure. A busy machine can miss one.
const MAX_UNANSWERED_CALLS: u32 = 3;

/// The failure of the last action.
#[derive(Debug, Default)]
pub(crate) struct LastActionFailure {
    reason: Option<String>,
    /// How many tries in a row got no answer.
    unanswered: u32,
    /// Whether `reason` is that a member rejected the login as root.
    is_login_rejected: bool,
    /// The last action's result, if it is definite and no status has it yet.
    unrecorded: Option<ActionResult>,
}

impl LastActionFailure {
    /// Records the outcome of an action. A lost race, or an action that came too early, is no failure. A single
    /// unanswered call proves nothing, so it leaves the reported failure as it is.
    pub fn record_outcome(&mut self, rule: &'static str, action: &'static str, outcome: Result<(), &Error>) {
        let result = |error| Some(ActionResult { rule, action, error });
        match outcome {
            Err(error) if error.is_member_unresponsive() => {
                self.unanswered = self.unanswered.saturating_add(1);
                if self.unanswered >= MAX_UNANSWERED_CALLS {
                    (self.reason, self.is_login_rejected) = (Some(error.to_string()), false);
                    self.unrecorded = result(Some(error.to_string()));
                }
            }
            Err(error) if !error.is_race() && !error.is_too_early() => {
                let is_login_rejected = matches!(error, Error::Etcd(cetcd_cluster::Error::NotRoot { .. }));
                let reason = Some(error.to_string());
                *self = Self { unrecorded: result(reason.clone()), reason, unanswered: 0, is_login_rejected };
            }
            Err(_) => self.clear(),
            Ok(()) => *self = Self { unrecorded: result(None), ..Self::default() },
        }
    }

    /// The result that the next status must take in.
    pub fn unrecorded_result(&self) -> Option<&ActionResult> {
        self.unrecorded.as_ref()
    }

    /// Notes that a status with that result was stored.
    pub fn mark_recorded(&mut self) {
        self.unrecorded = None;
    }

    /// Forgets the failure.
    pub fn clear(&mut self) {
        *self = Self::default();
    }

    /// Whether the action failed for lack of root's password.
    pub fn is_login_rejected(&self) -> bool {
        self.is_login_rejected
    }

    /// The failure to report, if any.
    pub fn reason(&self) -> Option<&str> {
        self.reason.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unanswered() -> Error {
        let address = std::net::SocketAddr::from(([127, 0, 0, 1], 2379)).into();
        cetcd_cluster::Error::NotServing { address, reason: "no response within 1500 ms".to_owned() }.into()
    }

    #[test]
    fn a_call_without_an_answer_is_a_failure_only_once_it_happened_three_times_in_a_row() {
        let (mut failure, missed) = (LastActionFailure::default(), unanswered());
        for answered in [false, false, true, false, false] {
            failure.record_outcome("roll", "roll_member", if answered { Ok(()) } else { Err(&missed) });
            assert_eq!(failure.reason(), None);
        }
        failure.record_outcome("roll", "roll_member", Err(&unanswered()));
        assert_eq!(failure.reason(), Some("127.0.0.1:2379 is not serving: no response within 1500 ms"));
    }

    #[test]
    fn what_was_refused_is_a_failure_at_once_and_a_call_without_an_answer_does_not_end_it() {
        let mut failure = LastActionFailure::default();
        failure.record_outcome("roll", "roll_member", Err(&cetcd_cluster::Error::Corrupt.into()));
        let refused = failure.reason().expect("it was refused").to_owned();
        failure.record_outcome("roll", "roll_member", Err(&unanswered()));
        assert_eq!(failure.reason(), Some(refused.as_str()));
        failure.record_outcome("roll", "roll_member", Ok(()));
        assert_eq!(failure.reason(), None);
    }
}
