//! The endpoint of the simulated machine.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_core::{
    InstanceId,
    desired::{instance::Internet, migration::Goal},
    observed::{ObservedPublic, member_ports::ObservedPorts},
    recorded::internet::{PublicAddress, requires_client_certificates},
};
use cetcd_runtime::{EndpointSpec, EndpointView, Endpoints, Error, Placement, Traffic};
use tokio::sync::broadcast;

use super::{injected_io_error, places::lowest_free_placement};
use crate::{
    Sim,
    host::{Member, Route},
    sim::State,
};

/// The machine's public address.
const PUBLIC_IP: Ipv4Addr = Ipv4Addr::new(127, 99, 0, 1);

pub(crate) struct SimEndpoints(pub Sim);

#[async_trait]
impl Endpoints for SimEndpoints {
    async fn find_address(&self, subnet_id: &str, taken: &BTreeSet<SocketAddr>) -> Result<Placement, Error> {
        lowest_free_placement(&self.0, subnet_id, taken).await
    }

    async fn find_public_address(&self, _: &Internet, taken: &BTreeSet<SocketAddr>) -> Result<PublicAddress, Error> {
        let apply = |_: &mut State| {
            // Always choose the lowest free port, so that instances collide as often as possible.
            let mut ports = (30_000..30_100).map(|port| SocketAddr::from((PUBLIC_IP, port)));
            let listen = ports.find(|listen| !taken.contains(listen));
            let none = || Error::NoPublicAddress { reason: "widen `internet.ports`".to_owned() };
            Ok(PublicAddress { advertised_alone: true, ..PublicAddress::new(listen.ok_or_else(none)?, None) })
        };
        let fault = |_: &mut State| injected_io_error("look for a public address".to_owned());
        self.0.run_effect("propose a public address".to_owned(), apply, fault).await
    }

    async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error> {
        let apply = |state: &mut State| {
            let foreign = |address: &&SocketAddr| state.audit.addresses.get(address) != Some(&spec.instance);
            let foreign: Vec<SocketAddr> =
                spec.backends.iter().chain([&spec.listen]).filter(foreign).copied().collect();
            for address in foreign {
                state.host.violations.push(format!("the endpoint of {} uses {address}", spec.instance));
            }
            state.check_public_route(spec);
            let mut dropped = BTreeMap::new();
            let mut revocations = 0;
            if let Some(former) = state.host.routes.get(&spec.instance) {
                revocations = former.revocations;
                let now_dropped = former.backends.iter().map(|backend| (*backend, state.now));
                dropped.extend(now_dropped.chain(former.dropped.clone()));
                dropped.retain(|backend, _| !spec.backends.contains(backend) || spec.avoided.contains(backend));
            }
            let (listen, backends, public) = (spec.listen, spec.backends.clone(), spec.public.clone());
            let (avoided, parting) = (spec.avoided.clone(), spec.parting.clone());
            let route = Route { listen, backends, avoided, parting, public, revocations, dropped };
            state.host.routes.insert(spec.instance.clone(), route);
            state.host.endpoint_runs = true;
            Ok(())
        };
        let fault = |_: &mut State| injected_io_error(format!("write the route of {}", spec.instance));
        let backends: Vec<String> = spec.backends.iter().map(ToString::to_string).collect();
        self.0.run_effect(format!("route {} to {}", spec.instance, backends.join(" ")), apply, fault).await
    }

    async fn pause(
        &self,
        instance: &InstanceId,
        _longest: Duration,
        _leaving: Option<SocketAddr>,
    ) -> Result<(), Error> {
        let fault = |_: &mut State| injected_io_error(format!("hold {instance}"));
        self.0.run_effect(format!("hold back the clients of {instance}"), |_| Ok(()), fault).await
    }

    async fn resume(&self, instance: &InstanceId) -> Result<(), Error> {
        let fault = |_: &mut State| injected_io_error(format!("release {instance}"));
        self.0.run_effect(format!("let the clients of {instance} go on"), |_| Ok(()), fault).await
    }

    async fn close_connections(&self, instance: &InstanceId, revocations: u64) -> Result<(), Error> {
        let apply = |state: &mut State| {
            state.host.routes.entry(instance.clone()).and_modify(|route| route.revocations = revocations);
            Ok(())
        };
        let fault = |_: &mut State| injected_io_error(format!("write the route of {instance}"));
        self.0.run_effect(format!("end the connections of {instance}"), apply, fault).await
    }

    async fn remove(&self, instance: &InstanceId) -> Result<(), Error> {
        let apply = |state: &mut State| {
            let migration = state.audit.instances.get(instance).and_then(|one| one.spec.requests.migration.as_ref());
            let is_aborted = migration.is_some_and(|open| matches!(open.goal, Goal::Abort | Goal::Abandon));
            if !state.is_deleting(instance)
                && !state.host.being_deleted.contains(instance)
                && !state.is_restore_committed(instance)
                && !state.is_dormant(instance)
                && !is_aborted
            {
                state.host.violations.push(format!("the endpoint of {instance} is closed though nobody deletes it"));
            }
            state.host.routes.remove(instance);
            Ok(())
        };
        let fault = |_: &mut State| injected_io_error(format!("remove the route of {instance}"));
        self.0.run_effect(format!("close the endpoint of {instance}"), apply, fault).await
    }

    async fn observe(&self, instance: &InstanceId) -> Result<Option<EndpointView>, Error> {
        let apply = |state: &mut State| {
            let view = state.host.routes.get(instance).map(|route| EndpointView {
                listen: route.listen,
                serving: state.host.endpoint_runs,
                trouble: None,
                crowded: None,
                busy: None,
                reached_file_limit: None,
                backends: route.backends.clone(),
                avoided: Some(route.avoided.clone()),
                draining: state.host.draining_backends(instance, route),
                public: route.public.clone().map(|public| ObservedPublic {
                    route: public,
                    serving: state.host.endpoint_runs,
                    error: None,
                }),
                revocations: Some(route.revocations),
                denied: 0,
                member_ports: ObservedPorts::default(),
            });
            Ok(view)
        };
        let fault = |_: &mut State| injected_io_error(format!("look at the endpoint of {instance}"));
        self.0.run_effect(format!("observe the endpoint of {instance}"), apply, fault).await
    }

    fn traffic(&self) -> BTreeMap<InstanceId, Traffic> {
        BTreeMap::new()
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        super::silent_change_receiver()
    }
}

impl State {
    /// Checks a public route. The instance must hold its address, the members' certificates must cover it, and clients
    /// must need a certificate or a password.
    fn check_public_route(&mut self, spec: &EndpointSpec) {
        let (Some(public), id) = (&spec.public, &spec.instance) else { return };
        let mut found = Vec::new();
        if self.audit.addresses.get(&public.listen) != Some(id) {
            found.push(format!("{id} is open at {}, which it does not hold", public.listen));
        }
        let was_open = self.host.routes.get(id).is_some_and(|route| route.public.is_some());
        let wanted = self.audit.instances.get(id).map(|instance| &instance.spec);
        let certificates = wanted.is_some_and(|spec| requires_client_certificates(spec.cluster.security));
        let auth = self.host.clusters.get(id).is_some_and(|cluster| cluster.auth);
        if !was_open && !certificates && !auth && self.host.faulted.get(id) <= self.host.last_observed.get(id) {
            found.push(format!("{id} is opened to whoever comes"));
        }
        let https = wanted.is_some_and(|spec| spec.cluster.security.https);
        let nameless = |member: &Member| {
            let files = member.files.as_ref().filter(|_| https && member.is_running());
            files.is_some_and(|files| !files.server.cert.contains(&public.listen.ip().to_string()))
        };
        if !was_open && self.host.members_of(id).any(|(_, member)| nameless(member)) {
            found.push(format!("{id} is opened before its members show the public address"));
        }
        self.host.violations.extend(found);
    }
}
