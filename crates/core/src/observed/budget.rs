//! One observation of the history budget.

use crate::{
    recorded::ledger::{Cut, Ledger},
    report::reason::Reason,
};

/// The budget's part of an observation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObservedBudget {
    /// The ledger to record.
    pub ledger: Ledger,
    /// The compaction that is due.
    pub cut: Option<Cut>,
    /// The notice for the owner, which is empty if there is none. `None` if the cost is unknown.
    pub notice: Option<Reason>,
}
