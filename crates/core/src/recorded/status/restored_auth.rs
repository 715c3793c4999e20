//! Whether restored data still has etcd's authentication on. A snapshot from before `auth enable` turns it off.

use super::Status;
use crate::{Instance, report::condition::ConditionKind};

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
}
