//! How handlers write: one transaction with preconditions, retried if it loses a race.

pub(crate) mod admission;
pub(crate) mod commit;
pub(crate) mod converge;
pub(crate) mod effects;
pub(crate) mod ownership;
pub(crate) mod queue;
pub(crate) mod waiting;
