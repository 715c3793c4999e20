//! Implements the custom resources `EtcdInstance` and `EtcdBackup`.
//!
//! A resource is translated to API requests, and the responses become its status. This module makes no decisions about
//! clusters itself.
//!
//! `requests`, `advice`, `recovery` and `status` do no I/O. `follow` keeps the `cache` current, and each resource has a
//! `worker`. The other modules do the I/O for one resource.

mod advice;
mod annotations;
mod backup;
mod ca;
mod cache;
mod client;
mod client_auth;
mod connection;
mod data_loss;
mod deletion;
mod events;
mod follow;
mod instance;
mod old_claim;
mod recovery;
mod requests;
mod restore;
mod schema;
mod status;
mod subject;
mod takeover;
mod users;
mod worker;

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use async_trait::async_trait;
use cetcd_api::{
    Action,
    actions::{CreateEtcdInstance, GrantEtcdAccessRequest},
};
use cetcd_core::{
    EtcdVersion, Instance, InstanceId, Status,
    desired::{owner::Owner, policy::Policy},
    recorded::backup::{Outline, Snapshot},
};
use cetcd_rules::diagnosis::next_step::NextStep;
use jiff::Timestamp;
use serde_json::Value;

pub use self::worker::run;
use self::{
    cache::CachedResource,
    client::{Client, RequestError},
    requests::Request,
    schema::EtcdBackup,
};
use crate::Kubernetes;

/// Why a resource cannot be reconciled. The text goes into its status.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The service refused a request.
    #[error(transparent)]
    Api(#[from] cetcd_api::Error),
    /// A request to Kubernetes failed.
    #[error(transparent)]
    Kubernetes(#[from] RequestError),
    /// The resource had an instance, but the store has no record of that instance for this resource.
    #[error(
        "The metadata store has no record of instance {id} for this resource. Its members may still be running, so the \
         connection Secret is kept and no new instance is created. If the instance was imported or created through the API, \
         an administrator can run `cetcd assign {id} {namespace}`. If the store was lost, recover it with \
         `cetcd store recover`. See \"If the instance is unknown\" in docs/guides/kubernetes-resources.md."
    )]
    InstanceUnknown {
        /// The instance's ID.
        id: String,
        /// The resource's namespace.
        namespace: String,
    },
    /// The annotation does not have the form of an ID.
    #[error(
        "The annotation `cetcd.io/instance-id` must be an instance ID, such as etcd-abcd1234. Correct or remove it."
    )]
    InvalidInstanceId,
    /// The resource would own two instances.
    #[error(
        "A resource of this name already has the instance {0}. To take over the assigned instance, apply a resource with \
         another name."
    )]
    NameInUse(InstanceId),
    /// An empty instance would take the name of an etcd whose data still exists.
    #[error(
        "No instance was created, because the PVC data-{name}-0 has the data of an earlier etcd with this name. To import \
         it: 1. If the old members are gone, bring them back with the old chart. 2. Stop their writers, and run `etcdctl \
         snapshot save snapshot.db`. 3. In cetcd's pod, run `cetcd import - --new {name} {flags}` with that file as input, \
         and then `cetcd assign ID {namespace}`. 4. Set the chart value `instance.id`, or the annotation \
         `cetcd.io/instance-id`, to that ID. Keep the PVC until you have checked the data. To start without the data, set \
         `instance.startEmpty`, or the annotation `cetcd.io/start-empty: \"true\"`. See \
         docs/guides/etcd-chart.md#keep-the-data"
    )]
    OldClaim {
        /// The resource's name.
        name: String,
        /// The resource's namespace.
        namespace: String,
        /// The flags of `cetcd import` that match the resource.
        flags: String,
    },
    /// The resource sets an annotation that cetcd uses itself.
    #[error("`spec.connectionSecret.annotations` cannot set {0}. The prefix `cetcd.io/` is reserved.")]
    ReservedAnnotation(String),
    /// The resource is in a namespace that cetcd does not serve.
    #[error(
        "cetcd does not serve the namespace {0}. Add it to the chart value `resourceNamespaces` (the setting \
         `kubernetes.resource_namespaces`)."
    )]
    NotServed(String),
    /// The resource names a network that it may not use.
    #[error(
        "`vpcId` does not match any network that this namespace may use. Available: {0}. The field cannot be edited, so \
         delete this resource and apply a corrected one."
    )]
    NoNetwork(String),
    /// An object that cetcd did not create has the name of the connection Secret or of the Service.
    #[error("The {kind} {name} has another owner and was not changed. Delete it, or give this resource another name.")]
    Foreign {
        /// `Secret` or `Service`.
        kind: &'static str,
        /// The object's name.
        name: String,
    },
    /// An etcd user or role that the resource did not create has the name of an entry in `spec.users`.
    #[error("An etcd user or role of this name exists and was not changed. Delete it, or give the entry another name.")]
    UserTaken,
    /// `spec.users` has entries, but etcd would not enforce their prefixes.
    #[error(
        "Authentication is off, so every client would have full access. Turn it on with `spec.auth`, once all clients \
         have a user."
    )]
    AuthOff,
    /// Authentication is still being turned on, or the members are stopped.
    #[error("The user is applied when the instance is running with authentication.")]
    UsersPending,
    /// The resource's name is not a valid name for a Service.
    #[error(
        "No Service can have this resource's name. A Service name starts with a letter, has no dots, and has at most 63 \
         characters."
    )]
    NoServiceName,
    /// The server certificate does not have the names of the Service yet.
    #[error("The names of the Service are added to the server certificate when the instance is running.")]
    NamesPending,
    /// The resource refers to something that does not exist.
    #[error(
        "`spec.{field}` refers to {missing}, which does not exist in this namespace. Create it, or change the field."
    )]
    Missing {
        /// The field that has the reference.
        field: &'static str,
        /// The kind and name of the missing object.
        missing: String,
    },
    /// The backup to restore has no snapshot yet.
    #[error("The EtcdBackup {0} has not completed. The restore starts when it has.")]
    BackupIncomplete(String),
    /// The source of `pointInTime.latest` has no usable backup.
    #[error("The instance {instance} has no data that can be restored.{cause}")]
    NothingToRestore {
        /// Its ID.
        instance: String,
        /// An explanation in whole sentences, or an empty string.
        cause: String,
    },
    /// `pointInTime.latest` would leave out data that may still exist.
    #[error(
        "Newer data may exist than can be restored: {obstacles}. To accept the loss and restore {newest}, set \
         `acceptLoss: true` in `pointInTime`.{others}"
    )]
    NewerDataMayExist {
        /// The signs that newer data may exist.
        obstacles: String,
        /// The newest restorable data.
        newest: String,
        /// A sentence for each other history.
        others: String,
    },
    /// `spec.restore` asks for the newest data of an instance that has lost none.
    #[error(
        "The instance has not lost data, so `pointInTime.latest` could only discard its latest writes. To go back, set a \
         time, a revision or a snapshot."
    )]
    HasNewestData,
    /// The restore point was in the future. Waiting for it would discard the writes between it and the next attempt.
    #[error(
        "The moment in `spec.restore.pointInTime` was in the future when cetcd first saw it, so this restore is not \
         retried. A time that ends in `Z` is in UTC. Correct or remove `spec.restore`."
    )]
    PrematureRestore,
    /// The backup did not exist. A backup that gets this name later must not replace the data.
    #[error(
        "The backup or snapshot in `spec.restore` did not exist for a minute, so this restore is not retried. Correct \
         `spec.restore`, or remove it and add it again."
    )]
    NoSuchBackup,
    /// `spec.restore.backup` names a snapshot of another instance.
    #[error("The EtcdBackup is of the instance {0}. Only a new resource can start from it, with `spec.bootstrap`.")]
    OtherInstance(String),
    /// The error of the previous attempt. It is reported again until the next attempt is due.
    #[error("{0}")]
    Earlier(String),
    /// The resource took over an instance that authenticates clients differently.
    #[error(
        "The existing instance has {0}, which cannot be changed. Set `spec.deletionPolicy: Retain`, delete this resource, \
         and apply it with those values."
    )]
    ClientAuthDiffers(String),
    /// An instance restored from the source would authenticate clients differently than the resource describes.
    #[error(
        "No instance was created, because it would inherit {0} from the source in `spec.bootstrap`. Delete this resource, \
         and apply it with those values."
    )]
    SourceClientAuthDiffers(String),
    /// The members went back to their former version.
    #[error("The upgrade to {wanted} failed. Set `spec.version` back to {running}, or to another version.")]
    UpgradeFailed {
        /// The version in the resource.
        wanted: EtcdVersion,
        /// The version that the members run.
        running: String,
    },
    /// The resource does not have the form that its CRD declares.
    #[error("The resource cannot be read: {0}")]
    Unreadable(#[from] serde_json::Error),
    /// The cache is behind the API server. This is never shown: the step is repeated.
    #[error("The resource has changed.")]
    Outdated,
    /// A refusal, with the edit that resolves it.
    #[error("{cause} {advice}")]
    Advised {
        /// The refusal.
        cause: Box<Error>,
        /// The advice, in whole sentences.
        advice: String,
    },
}

impl Error {
    fn with_advice(self, advice: impl Into<String>) -> Self {
        Self::Advised { cause: Box::new(self), advice: advice.into() }
    }

    /// Whether the instance's state forbids the request.
    fn is_denial(&self) -> bool {
        match self {
            Self::Api(error) => error.code() == cetcd_api::Code::OperationDenied,
            Self::Advised { cause, .. } => cause.is_denial(),
            _ => false,
        }
    }
}

/// The controller's progress with an instance.
#[derive(Default)]
pub struct Progress {
    /// The recorded status.
    pub status: Arc<Status>,
    /// The open task that changes the instance.
    pub task: Option<Arc<cetcd_core::Task>>,
    /// The step that API users are advised to take.
    pub next_step: Option<NextStep>,
}

/// The operations of the service that resources need. `owner` is an `EtcdInstance`'s `namespace/name`.
#[async_trait]
pub trait Api: Send + Sync {
    /// The instances that belong to a namespace, including retained and assigned ones.
    async fn instances(&self) -> Result<Vec<Arc<Instance>>, Error>;

    /// The deleted instances that still have backups, each with its owner.
    fn deleted_instances(&self) -> Vec<(InstanceId, String)>;

    /// The settings that an instance inherits if it is restored from the backups of this deleted instance.
    fn inherited_settings(&self, id: &InstanceId) -> Option<Outline>;

    /// Calls an API action, and returns the content of the `Response` field of its result.
    async fn call(&self, owner: &str, action: &str, parameters: Value) -> Result<Value, Error>;

    /// Records which fields the resource owns, or that it has released the instance.
    async fn set_owner(&self, instance: &Instance, owner: Owner) -> Result<(), Error>;

    /// Whether `password` is the one that the instance's root user should have.
    async fn is_root_password(&self, instance: &Instance, password: &str) -> Result<bool, Error>;

    /// Whether an etcd user or role has the grant's name, and whether the grant would change either.
    async fn compare_with_grant(
        &self,
        instance: &Instance,
        grant: &GrantEtcdAccessRequest,
    ) -> Result<(bool, bool), Error>;

    /// Whether the etcd user can log in with this password.
    async fn is_user_password(&self, instance: &Instance, name: &str, password: &str) -> Result<bool, Error>;

    /// Records whether the resource manages the etcd user and the role `name`.
    async fn set_declared(&self, id: &InstanceId, name: &str, is_declared: bool) -> Result<(), Error>;

    /// Whether the user's certificate `serial` should be replaced now.
    async fn needs_renewal(&self, id: &InstanceId, name: &str, serial: &str, now: Timestamp) -> Result<bool, Error>;

    /// The serial numbers of the user's certificates that a member may accept.
    async fn accepted_serials(&self, id: &InstanceId, name: &str, now: Timestamp) -> Result<Vec<String>, Error>;

    /// Draws a password.
    fn random_password(&self) -> String;

    /// The instance's status and open task.
    fn progress(&self, instance: &Instance, now: Timestamp) -> Progress;

    /// Whether the backup storage is of a kind that pods can archive to.
    fn can_archive(&self) -> bool;

    /// The instance's default backup policy.
    fn default_policy(&self, id: &InstanceId) -> Option<Arc<Policy>>;

    /// The snapshots of an instance, if it belongs to `namespace`.
    fn snapshots(&self, namespace: &str, id: &InstanceId) -> Vec<Arc<Snapshot>>;

    /// The snapshot with this name.
    fn snapshot(&self, namespace: &str, id: &InstanceId, name: &str) -> Option<Arc<Snapshot>> {
        self.snapshots(namespace, id).into_iter().find(|snapshot| snapshot.name == name)
    }
}

/// The inputs of one reconciliation of one resource.
#[derive(Clone, Copy)]
struct ReconcileContext<'a> {
    kubernetes: &'a Kubernetes,
    api: &'a dyn Api,
    client: &'a Client,
    instances: &'a [Arc<Instance>],
    /// The result of [`Api::deleted_instances`].
    deleted: &'a [(InstanceId, String)],
    /// The backups that the resource names.
    backups: &'a [EtcdBackup],
    /// The resource and those backups, as the cache had them.
    seen: &'a [CachedResource],
    /// Set once the API server has shown that one of them has changed.
    outdated: &'a AtomicBool,
    /// Held while an empty instance is created. Creations share a quota, so concurrent ones would only force each other
    /// to retry.
    creating: &'a tokio::sync::Mutex<()>,
}

impl<'a> ReconcileContext<'a> {
    fn serves_namespace(self, namespace: &str) -> bool {
        let options = &self.kubernetes.0.options;
        options.namespaces.contains(namespace) || options.resource_namespaces.contains(namespace)
    }

    /// The instances that the resource `namespace/name` created.
    fn instances_owned_by(self, owner: &str) -> impl Iterator<Item = &'a Instance> {
        let all = self.instances.iter().map(AsRef::as_ref);
        all.filter(move |one: &&Instance| one.spec.meta.owner.as_ref().is_some_and(|known| known.name == owner))
    }

    fn now(self) -> Timestamp {
        self.kubernetes.0.clock.now()
    }

    /// Fails if the request would be refused.
    async fn dry_run(self, owner: &str, request: &Request) -> Result<(), Error> {
        let mut parameters = request.parameters.clone();
        parameters[cetcd_api::DRY_RUN.name] = true.into();
        self.api.call(owner, request.action, parameters).await.map(drop)
    }

    /// Sends a change after a successful dry run. A change that is refused in every round would otherwise flood the
    /// logs.
    async fn send_after_dry_run(self, owner: &str, request: Request) -> Result<(), Error> {
        self.dry_run(owner, &request).await?;
        self.confirm_cache_is_current().await?;
        let _turn =
            if request.action == CreateEtcdInstance::INFO.name { Some(self.creating.lock().await) } else { None };
        self.api.call(owner, request.action, request.parameters).await.map(drop)
    }

    /// Fails unless the API server has exactly the objects that this round has seen, so that no change is based on the
    /// cache alone.
    async fn confirm_cache_is_current(self) -> Result<(), Error> {
        for seen in self.seen {
            if self.is_outdated() || !self.client.is_current(seen).await? {
                self.outdated.store(true, Ordering::Relaxed);
                return Err(Error::Outdated);
            }
        }
        Ok(())
    }

    /// Whether the results of this round must be discarded.
    fn is_outdated(self) -> bool {
        self.outdated.load(Ordering::Relaxed)
    }
}
