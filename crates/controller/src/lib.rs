//! The controllers of instances, backups, archives and Prometheus. Each observes, plans, records and acts in a loop.
//!
//! ```text
//! store ──read──► desired, recorded ─┐
//! runtime, members ──observe──► seen ┴─► plan (pure, in rules) ─► record ─► one action ─► again
//! ```
//!
//! A reconciler's only input is the instance's ID, and it has a single code path. It can be stopped after any step,
//! because the next reconciliation reads everything again. Time and randomness come from [`World`], so that the
//! simulation runs the same code.
//!
//! Each subject uses only those before it: `error`, `certificates`, `world`, `observe`, [`backups`], [`archives`],
//! `act`, `record`, `reconcile`, `external`, [`prometheus`] and `driver`.

mod act;
pub mod archives;
pub mod backups;
mod certificates;
mod driver;
mod error;
mod external;
mod observe;
pub mod prometheus;
mod reconcile;
mod record;
#[cfg(test)]
mod testing;
mod world;

pub use certificates::{CertificateDetails, CertificateIssuer, Names, PkiIssuer, Request, cache::CertificateCache};
pub use driver::{Controller, Options, kept_data::tend_kept_data, retention::TaskRetention};
pub use error::{Error, Result};
pub use external::ExternalReconciler;
pub use reconcile::{ReconcileOutcome, Reconciler};
pub use world::{
    BackupMetrics, BackupSlots, ExternalSupport, RecoveryArchive, Spawn, TokioSpawner, World,
    metrics::{Metrics, TaskMetrics},
    refresh::RefreshLimiter,
};
