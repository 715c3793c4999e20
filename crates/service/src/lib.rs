//! The handlers of the API's actions, with their authorization and the audit log.
//!
//! ```text
//!   dispatch ──► decode ──► authorize ──► check the state ──► handler
//!     reads     View (in memory, no I/O) ──► response
//!     changes   read the store ──► check ──► one transaction with preconditions ──► wait for the View ──► response
//! ```
//!
//! A handler writes desired state and tasks. It never writes a status: the controller does that. Waiting for the view lets
//! every caller read its own write.
//!
//! Nothing here knows HTTP. Time, randomness and clusters are reached through traits, so the simulation runs the same
//! handlers.

pub mod accounts;
pub mod audit;
mod authorize;
mod changes;
mod context;
mod dispatch;
mod dry_run;
mod error;
#[expect(clippy::unused_async_trait_impl, reason = "all handlers have one form, and start only when they are polled")]
mod handlers;
mod host_routes;
mod member_logs;
mod service;
mod spans;
mod states;
mod steps;
#[cfg(test)]
mod tests;
mod tickets;
mod timer;
pub mod upkeep;

pub use accounts::{Accounts, Credentials, KeyPair, Rights};
pub use audit::AuditOptions;
pub use authorize::Access;
pub use cetcd_core::desired::key_access::KeyAccess;
pub use changes::queue::Queues;
pub use context::Context;
pub use dispatch::{AdmissionCheck, BoxedHandler, Dispatch, Handler, InstanceStateCheck, Outcome, Parameters, route};
pub use dry_run::RequestStore;
pub use error::Error;
pub use handlers::{
    archive::Archives,
    backups::buckets::AllowedBuckets,
    backups::import::{
        IMPORT_PATH, ImportPermit, TicketRequest,
        uploads::{
            FileUpload, ImportFailure, ImportStorage, Imports, IncomingSnapshot, PublishedSnapshot, ReceivedSnapshot,
        },
    },
    backups::storage::{BackupStorage, ListingError, TransferProgress, VerificationError},
    billing::usage::{Charging, Prices},
    data::history_cache::HistoryCache,
    data::index::{IndexScope, IndexingState, KeyHistory, ReadProgress, ReadStep},
    data::keyspace::{AnalysisRequest, AnalysisState, keyspace_options, to_api_keyspace},
    data::polls::Polls,
    data::undo::{SnapshotDeletion, SnapshotDeletionSearch, UndoJob, UndoPlanner},
    instances::recover::automatic::RestoreNotStarted,
    instances::release::{
        MemberSites, SiteError,
        snapshot::{RELEASE_SNAPSHOT_PATH, SnapshotPermit},
    },
    monitoring::{
        clients::EndpointClients,
        discovery::{Discovery, StoredTargets},
        prometheus::PrometheusCatalogue,
    },
};
pub use host_routes::HostRoutes;
pub use member_logs::{LogError, MemberLogs};
pub use service::{Limits, Service};
pub use tickets::{STREAM_PATH, Tickets};
pub use timer::{Timer, TokioTimer};
