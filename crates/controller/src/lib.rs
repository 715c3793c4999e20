//! The loop: observe, plan, act, record.
//!
//! ```text
//!   store ──read──► desired, recorded ─┐
//!   runtime, members ──observe──► seen ┴─► plan (pure, in core) ─► record ─► one action ─► again
//! ```
//!
//! A reconciler takes no input but the instance's ID, has one path, and may be stopped after any step: the
//! next reconciliation reads everything anew. Time and randomness come from [`World`], so that the simulation drives
//! the very same code.

mod absences;
mod act;
mod archive_end;
pub mod archives;
pub mod backups;
mod certificate_cache;
mod certificates;
mod crashes;
mod driver;
mod error;
mod external;
mod failure;
mod fence;
mod halt;
mod history_budget;
mod history_size;
mod jobs;
mod metrics;
mod observe;
mod operation;
mod place;
pub mod prometheus;
mod reading;
mod reconcile;
mod record;
mod refresh;
mod rollback;
mod snapshot_hold;
mod spawn;
mod status_overlay;
mod targets;
#[cfg(test)]
mod testing;
mod transfers;
mod unrecorded;
mod world;

pub use archive_end::RecoveryArchive;
pub use certificate_cache::CertificateCache;
pub use certificates::{Facts, Issue, Names, PkiIssuer, Request};
pub use driver::{Controller, Options, retention::Retention};
pub use error::{Error, Result};
pub use external::{ExternalReconciler, ExternalSupport};
pub use metrics::{Metrics, TaskMetrics};
pub use reconcile::{Reconciled, Reconciler};
pub use refresh::Refreshes;
pub use spawn::{Spawn, TokioSpawner};
pub use world::World;
