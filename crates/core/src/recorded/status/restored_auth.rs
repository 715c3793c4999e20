//! Whether restored data still has etcd's authentication on. A snapshot from before `auth enable` turns it off.

use jiff::Timestamp;

use super::Status;
use crate::{
    Instance,
    report::{
        condition::{self, ConditionKind},
        reason::Fact,
    },
};

impl Status {
    /// The ID of the last restore, if its data should have authentication on and was not seen to have it yet.
    pub fn restore_awaiting_auth(&self, instance: &Instance) -> Option<&str> {
        let restore = self.restored.as_ref().filter(|_| instance.spec.requests.expects_auth)?;
        (self.auth_seen_after.as_ref() != Some(&restore.id)).then_some(&restore.id)
    }

    /// Whether `AuthKept` fails.
    pub fn has_lost_auth(&self) -> bool {
        self.conditions.iter().any(|condition| condition.kind == ConditionKind::AuthKept && !condition.holds)
    }

    /// Sets `AuthKept`, which is listed only after its first failure. `is_on` is `None` if it is unknown.
    pub fn report_restored_auth(&mut self, instance: &Instance, is_on: Option<bool>, now: Timestamp) {
        let is_lost = match (self.restore_awaiting_auth(instance).map(str::to_owned), is_on) {
            (Some(_), None) => return,
            (Some(restore), Some(true)) => {
                self.auth_seen_after = Some(restore);
                false
            }
            // If the owner has asked for authentication, cetcd turns it on before it opens the endpoint.
            (Some(_), Some(false)) => instance.spec.cluster.auth.enabled != Some(true) || self.has_lost_auth(),
            (None, _) => false,
        };
        if is_lost || self.has_lost_auth() {
            let needs_certificate = instance.spec.cluster.security.client_cert_auth;
            let fact = if needs_certificate { Fact::RestoredWithoutAuth } else { Fact::RestoredOpenToAll };
            condition::set(&mut self.conditions, ConditionKind::AuthKept, !is_lost, is_lost.then_some(fact), now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        recorded::status::Restored,
        testing::{self, at},
    };

    fn restored() -> (Instance, Status) {
        let mut instance = testing::instance(1);
        instance.spec.requests.expects_auth = true;
        let restored = Restored { id: "r".to_owned(), at: at(0), left_behind: Vec::new(), is_recovery: false };
        (instance, Status { restored: Some(restored), ..Status::default() })
    }

    #[test]
    fn loss_is_reported_until_authentication_was_seen_once() {
        let (instance, mut status) = restored();
        for (is_on, is_lost) in
            [(None, false), (Some(false), true), (None, true), (Some(true), false), (Some(false), false)]
        {
            status.report_restored_auth(&instance, is_on, at(1));
            assert_eq!(status.has_lost_auth(), is_lost);
        }
    }

    #[test]
    fn authentication_that_cetcd_turns_on_is_not_reported() {
        let (mut instance, mut status) = restored();
        instance.spec.cluster.auth.enabled = Some(true);
        status.report_restored_auth(&instance, Some(false), at(1));
        assert_eq!(status.conditions, []);
    }
}
