//! Recognises a timeline that continued with the writes after a rollback.
//!
//! An archiver notices a rollback only if the cluster lacks the last archived entry. Otherwise, its timeline keeps the
//! earlier branch until the controller reports the loss, and can overtake a backup that has the lost writes.

use std::cmp::Ordering;

use super::order::{Place, Standing};
use crate::{backup::timeline::Point, external::history::Fall};

/// How likely a copy of the branch before a rollback was written after that rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Suspicion {
    None,
    Possible,
    Likely,
}

impl Suspicion {
    /// Judges a point of a timeline of the branch that `fall` ended.
    pub fn of(fall: &Fall, point: Point, is_watched: bool) -> Self {
        if is_watched {
            // A watch has exact revisions, and the lost history never reached this one.
            let has_followed = fall.progress().is_gt() && point.revision >= fall.noticed_revision();
            return if has_followed { Self::Likely } else { Self::None };
        }
        match point.revision.cmp(&fall.noticed_revision()) {
            _ if fall.was_noticed_by(point.time) => Self::Likely,
            Ordering::Greater => Self::None,
            // Clients have written past the loss, so both histories may have this revision.
            Ordering::Less if fall.progress().is_ge() => Self::Possible,
            Ordering::Less | Ordering::Equal => Self::Likely,
        }
    }
}

/// Whether `other` may have lost writes that `chosen` lacks, whatever their positions are.
pub(super) fn may_hide(fall: &Fall, chosen: &Place<'_>, other: &Place<'_>) -> bool {
    other.suspicion < chosen.suspicion
        && other.standing == Standing::Wanted
        && other.is_same_branch(chosen)
        && !other.is_replaced
        && other.revision > fall.last_kept()
}

/// Whether the `hidden` copy is the better guess. If its time is after the report of the loss, a clock was wrong, and only
/// the revisions count.
pub(super) fn prefers_hidden(fall: &Fall, chosen: &Place<'_>, hidden: &Place<'_>) -> bool {
    chosen.suspicion == Suspicion::Likely && (!fall.was_noticed_by(hidden.time) || chosen.revision < hidden.revision)
}
