//! Implements `Endpoints` with a single proxy process on this machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::SocketAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_core::{InstanceId, desired::instance::Internet, recorded::internet::PublicAddress};
use cetcd_endpoint::files::{Limits, RouteStatus};
use tokio::sync::broadcast;

use super::{
    CommandLine, Options, addresses::AddressScheme, changes::ExitNotifier, endpoint::Endpoint, logs, member::blocking,
    spawn,
};
use cetcd_runtime::{EndpointSpec, EndpointView, Endpoints, Error, Placement, Traffic, clients};

/// Serves all endpoints of this machine from one process.
pub struct ProcessEndpoints {
    options: Options,
    addresses: AddressScheme,
    changes: Arc<ExitNotifier>,
    pub(super) endpoint: Arc<Endpoint>,
}

impl ProcessEndpoints {
    /// Opens the folder, and adopts the endpoint process if it is running.
    ///
    /// `command` is the complete command line, and must name the root's [`endpoint_dir`](super::endpoint_dir). Only one
    /// `ProcessEndpoints` may use a folder at a time.
    pub async fn open(options: Options, command: CommandLine) -> Result<Arc<Self>, Error> {
        let root = options.open_root().await?;
        let marked = blocking(spawn::marked_processes).await.map_err(Error::io("list the processes"))?;
        // An exit is announced for all instances at once, so the channel may overflow. That is harmless, because a
        // receiver that misses messages observes all instances.
        let changes = Arc::new(ExitNotifier::with_capacity(256));
        let endpoint = Endpoint::new(
            &root,
            command,
            options.session_wrapper.clone(),
            options.grace,
            Limits { connections: options.connections },
            Arc::clone(&options.clock),
            &changes,
        );
        endpoint.supervise(&marked);
        let (of, log_bytes) = (Arc::downgrade(&endpoint), options.log_bytes);
        cetcd_driver::spawn(logs::rotate_periodically(log_bytes, move || {
            Some(vec![Weak::upgrade(&of)?.log_path().to_owned()])
        }));
        let addresses = AddressScheme::open_async(&root, options.addresses).await?;
        Ok(Arc::new(Self { addresses, changes, endpoint, options: Options { root, ..options } }))
    }
}

#[async_trait]
impl Endpoints for ProcessEndpoints {
    async fn find_address(&self, subnet_id: &str, taken: &BTreeSet<SocketAddr>) -> Result<Placement, Error> {
        self.addresses.find_free_placement(&self.options.networks, subnet_id, taken, self.options.internet.as_ref())
    }

    async fn find_public_address(
        &self,
        wanted: &Internet,
        taken: &BTreeSet<SocketAddr>,
    ) -> Result<PublicAddress, Error> {
        let none = || Error::NoPublicAddress { reason: "`internet.enabled` is false".to_owned() };
        self.options.internet.as_ref().ok_or_else(none)?.find_free_address(&wanted.allowed, taken)
    }

    async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error> {
        self.endpoint.ensure(spec).await
    }

    async fn pause(&self, instance: &InstanceId, longest: Duration, leaving: Option<SocketAddr>) -> Result<(), Error> {
        self.endpoint.pause(instance, longest, leaving).await
    }

    async fn resume(&self, instance: &InstanceId) -> Result<(), Error> {
        self.endpoint.resume(instance).await
    }

    async fn close_connections(&self, instance: &InstanceId, revocations: u64) -> Result<(), Error> {
        self.endpoint.close_connections(instance, revocations).await
    }

    async fn remove(&self, instance: &InstanceId) -> Result<(), Error> {
        self.endpoint.remove(instance).await
    }

    async fn observe(&self, instance: &InstanceId) -> Result<Option<EndpointView>, Error> {
        self.endpoint.observe_route(instance).await
    }

    async fn clients(&self, instance: &InstanceId, part: clients::Part) -> Result<Option<clients::Report>, Error> {
        let report = match self.endpoint.running_status().map(|status| status.clients_socket) {
            Some(Some(socket)) => clients::request_report(&socket, instance.as_str(), part).await,
            Some(None) => Err(io::Error::other("it has no socket for listing its clients; its log has the cause")),
            None => Err(io::Error::other("it is not running")),
        };
        report.map(Some).map_err(Error::io("ask the endpoint process"))
    }

    fn traffic(&self) -> BTreeMap<InstanceId, Traffic> {
        // A status file from a process that has exited is ignored.
        let status = self.endpoint.running_status().unwrap_or_default();
        let traffic = |(id, route): (String, RouteStatus)| {
            let traffic = Traffic {
                connections: route.connections,
                limit: route.limit,
                accepted: route.accepted,
                too_many: route.refused,
                no_backend: route.failed,
                not_allowed: route.public.map_or(0, |public| public.denied),
                received: route.bytes_in,
                sent: route.bytes_out,
            };
            Some((InstanceId::parse(&id)?, traffic))
        };
        status.routes.into_iter().filter_map(traffic).collect()
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.changes.subscribe()
    }
}
