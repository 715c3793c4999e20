//! Abandons an observation if a member exits during it.
//!
//! A request that is in flight when the leader exits gets no response, and is then tried at each member in turn. The
//! restart must not wait for that. See `docs/design/membership.md#restarting-failed-members`.

use cetcd_core::InstanceId;
use tokio::sync::broadcast::{Receiver, error::RecvError};

use crate::{Error, Result};

/// At most this many observations in a row are abandoned, so that crash-looping members cannot prevent all of them.
const MAX_CONSECUTIVE_ABANDONED: u8 = 3;

/// The exits of an instance's processes since an observation began.
pub(super) struct ProcessExits<'a> {
    pub id: &'a InstanceId,
    pub changes: &'a mut Receiver<InstanceId>,
    /// How many observations before this one were abandoned in a row.
    pub in_a_row: &'a mut u8,
}

impl ProcessExits<'_> {
    /// Returns the result of `asking`, or [`Error::Conflict`] if a process exits first.
    pub async fn unless_process_exits<T>(&mut self, asking: impl Future<Output = T>) -> Result<T> {
        let end = async {
            loop {
                match self.changes.recv().await {
                    Ok(id) if id == *self.id => return true,
                    Ok(_) | Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return false,
                }
            }
        };
        tokio::select! {
            biased;
            answer = asking => Ok(answer),
            true = end, if *self.in_a_row < MAX_CONSECUTIVE_ABANDONED => {
                *self.in_a_row += 1;
                Err(Error::Conflict { what: "a member's process".to_owned() })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use futures::{FutureExt, future::pending};
    use tokio::sync::broadcast::Sender;

    use super::*;

    /// Whether a pending request is abandoned when a process of the instance `ended` exits.
    fn gives_way(ended: &str, in_a_row: &mut u8) -> bool {
        let (id, sender) = (InstanceId::parse("etcd-abcd1234").unwrap(), Sender::new(4));
        let mut ends = ProcessExits { id: &id, changes: &mut sender.subscribe(), in_a_row };
        sender.send(InstanceId::parse(ended).unwrap()).unwrap();
        ends.unless_process_exits(pending::<()>()).now_or_never().is_some_and(|outcome| outcome.unwrap_err().is_race())
    }

    #[test]
    fn three_observations_in_a_row_give_way_and_the_fourth_is_completed() {
        let mut in_a_row = 0;
        assert_eq!([(); 4].map(|()| gives_way("etcd-abcd1234", &mut in_a_row)), [true, true, true, false]);
    }

    #[test]
    fn none_gives_way_to_another_instance() {
        assert!(!gives_way("etcd-bbbb2222", &mut 0));
    }
}
