//! Implements an instance's endpoint: a Service that selects either the serving members, or two proxies in front of
//! them.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use cetcd_agent::AgentClient;
use cetcd_core::{
    InstanceId,
    desired::{instance::Internet, network::EndpointKind},
    observed::{ObservedPublic, member_ports::ObservedPorts},
    recorded::internet::PublicAddress,
};
use cetcd_runtime::{EndpointSpec, EndpointView, Endpoints, Error, Placement, Traffic, clients};
use futures::future::join_all;
use serde_json::json;
use tokio::{
    net::TcpStream,
    sync::broadcast,
    time::{sleep, sleep_until, timeout},
};

use crate::{
    manifests::{CLIENT_PORT, PROXY_ROLE, object_name},
    object::{InstanceObjects, Kind, Object, ROUTE_KEY, Route},
    orchestrator_error,
    runtime::Runtime,
};

/// How long a label takes to reach the rules of every node: kube-proxy writes them at most once a second.
const LABEL_PROPAGATION_DELAY: Duration = Duration::from_millis(1500);
/// How long to wait for a newly opened endpoint to accept connections.
const ENDPOINT_OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Runtime {
    /// Runs `call` on the agent of every proxy that responds. A proxy that does not respond gets no new connections.
    async fn call_each_proxy<F: Future<Output = Result<(), Error>>>(
        &self,
        call: impl Fn(Arc<AgentClient>) -> F,
    ) -> Result<(), Error> {
        let agents: Vec<_> =
            self.cached_objects()?.pods(PROXY_ROLE).filter_map(|pod| self.agent(pod.name()).ok()).collect();
        join_all(agents.into_iter().map(call)).await.into_iter().collect()
    }

    /// Observes the proxies that respond, and records which of them new connections should go to.
    async fn observe_proxies(&self, present: &InstanceObjects) -> Vec<Option<EndpointView>> {
        let pods: Vec<&Object> = present.pods(PROXY_ROLE).collect();
        let mut asked = Vec::new();
        for pod in &pods {
            asked.push(async { self.agent(pod.name()).ok()?.observe(&self.id).await.ok() });
        }
        let views = join_all(asked).await;
        let serves = |view: &Option<Option<EndpointView>>| matches!(view, Some(Some(view)) if view.serving);
        let serving = pods.iter().zip(&views).filter(|(pod, view)| serves(view) && !pod.is_terminating());
        let serving: BTreeSet<String> = serving.map(|(pod, _)| pod.name().to_owned()).collect();
        // If no proxy responds, this control plane may be the one that is cut off.
        self.transient_state().proxies = Some(serving).filter(|serving| !serving.is_empty());
        views.into_iter().flatten().collect()
    }

    /// Records the route in the anchor, then updates the pod labels and the load balancer to match.
    async fn apply_route(&self, route: Option<Route>) -> Result<(), Error> {
        let mut present = self.cached_objects()?;
        if present.route() != route {
            self.ensure_anchor(&mut present).await?;
            let anchor = present
                .anchor()
                .ok_or_else(|| orchestrator_error(format!("change the ConfigMap {}", self.id), "it does not exist"))?;
            // A null removes the key, which the type of a ConfigMap cannot express.
            let fields = json!({ "data": { ROUTE_KEY: route.as_ref().map(|route| json!(route).to_string()) } });
            let anchor = self.shared.cluster.patch(anchor, None, fields).await?;
            present.insert(anchor);
        }
        self.observe_proxies(&present).await;
        let manifests = self.manifests(&present);
        let public = manifests.public_service(&self.instance(), route.and_then(|route| route.public).as_ref());
        let public = present.get(Kind::Service, public.name()).and_then(|_| manifests.ensure_object(public));
        let address = present.get(Kind::Service, self.id.as_str()).and_then(Object::cluster_ip);
        let ports = address
            .and_then(|address| manifests.ensure_object(manifests.endpoint_service(&self.instance(), Some(address))));
        for change in
            public.into_iter().chain(manifests.serving_label_changes(&self.observe_agents(&present))).chain(ports)
        {
            self.apply_change(&change).await?;
        }
        Ok(())
    }

    async fn wait_for_route_propagation(&self) {
        let routed_at = self.transient_state().routed_at;
        if let Some(at) = routed_at {
            sleep_until(at + LABEL_PROPAGATION_DELAY).await;
        }
    }
}

#[async_trait]
impl Endpoints for Runtime {
    async fn find_address(&self, _: &str, _: &BTreeSet<SocketAddr>) -> Result<Placement, Error> {
        self.place_service(|manifests| manifests.endpoint_service(&self.instance(), None)).await
    }

    async fn find_public_address(&self, _: &Internet, _: &BTreeSet<SocketAddr>) -> Result<PublicAddress, Error> {
        let service = self
            .shared
            .cluster
            .apply(&self.manifests(&self.cached_objects()?).public_service(&self.instance(), None))
            .await?;
        let command = format!("kubectl -n {} describe service {}", service.namespace(), service.name());
        service.public_address().ok_or_else(|| Error::NoPublicAddress {
            reason: format!("no load balancer has assigned an address yet; see `{command}`"),
        })
    }

    async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error> {
        let opens = self.cached_objects()?.route().is_none() && !spec.backends.is_empty();
        let any: IpAddr =
            if spec.listen.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let in_pod = &EndpointSpec { listen: (any, CLIENT_PORT).into(), public: None, ..spec.clone() };
        self.call_each_proxy(|proxy| async move { proxy.ensure(in_pod).await }).await?;
        if self.on.endpoint == EndpointKind::Proxy {
            self.agent(&object_name(&self.id, "proxy-0")).or_else(|_| self.agent(&object_name(&self.id, "proxy-1")))?;
        }
        self.apply_route(Some(Route {
            backends: spec.backends.clone(),
            avoided: spec.avoided.clone(),
            public: spec.public.clone(),
            members: spec.members.clone(),
        }))
        .await?;
        if spec.backends.is_empty() {
            self.wait_for_route_propagation().await;
        }
        if self.cached_objects()?.get(Kind::Service, self.id.as_str()).and_then(Object::cluster_ip)
            != Some(spec.listen.ip())
        {
            return Err(orchestrator_error(
                format!("route the Service {}", self.id),
                format!("it does not have the address {}", spec.listen.ip()),
            ));
        }
        let accepts = async {
            while opens && !matches!(timeout(LABEL_PROPAGATION_DELAY, TcpStream::connect(spec.listen)).await, Ok(Ok(_)))
            {
                sleep(POLL_INTERVAL).await;
            }
        };
        let what = format!("the Service {} did not accept connections", self.id);
        timeout(ENDPOINT_OPEN_TIMEOUT, accepts)
            .await
            .map_err(|_| Error::Timeout { what, seconds: ENDPOINT_OPEN_TIMEOUT.as_secs() })
    }

    async fn pause(&self, id: &InstanceId, longest: Duration, leaving: Option<SocketAddr>) -> Result<(), Error> {
        if self.on.endpoint == EndpointKind::Proxy {
            return self.call_each_proxy(|proxy| async move { proxy.pause(id, longest, leaving).await }).await;
        }
        // Clients of a member that stops reconnect at once, and must not be sent back to it.
        self.wait_for_route_propagation().await;
        Err(orchestrator_error("pause clients", "a Service cannot pause connections; use `endpoint = \"proxy\"`"))
    }

    async fn resume(&self, id: &InstanceId) -> Result<(), Error> {
        self.call_each_proxy(|proxy| async move { proxy.resume(id).await }).await
    }

    async fn close_connections(&self, id: &InstanceId, revocations: u64) -> Result<(), Error> {
        self.call_each_proxy(|proxy| async move { proxy.close_connections(id, revocations).await }).await
    }

    async fn remove(&self, id: &InstanceId) -> Result<(), Error> {
        self.call_each_proxy(|proxy| async move { proxy.remove(id).await }).await?;
        self.apply_route(None).await?;
        self.wait_for_route_propagation().await;
        Ok(())
    }

    async fn observe(&self, id: &InstanceId) -> Result<Option<EndpointView>, Error> {
        let present = self.cached_objects()?;
        let Some(route) = present.route() else { return Ok(None) };
        let proxies = self.observe_proxies(&present).await;
        let address = present.get(Kind::Service, id.as_str()).and_then(Object::cluster_ip);
        let no_proxy = self.on.endpoint == EndpointKind::Proxy && self.transient_state().proxies.is_none();
        let trouble = match address {
            None => Some(format!("the Service {id} does not exist")),
            Some(_) => no_proxy.then(|| {
                format!("no proxy pod is ready; see `kubectl -n {} get pods -l cetcd/instance={id}`", self.on.namespace)
            }),
        };
        // The route is sent again if even one proxy differs.
        let mut of_proxies = proxies.iter().map(|view| view.as_ref().map_or_default(|view| view.backends.clone()));
        let public = route.public.map(|route| {
            let given = present.get(Kind::Service, &object_name(id, "public")).and_then(Object::public_address);
            let serving = given.is_some_and(|given| given.listen == route.listen);
            let error = (!serving).then(|| {
                format!("the load balancer no longer has {}; disable internet access and enable it again", route.listen)
            });
            ObservedPublic { route, serving, error }
        });
        let views = || proxies.iter().flatten();
        let mut routes = views().filter_map(|view| view.member_ports.routes.clone());
        let member_ports = ObservedPorts {
            routes: Some(routes.find(|routes| *routes != route.members).unwrap_or(route.members)),
            blocked: views().filter_map(|view| view.member_ports.blocked).max(),
        };
        let avoided = (self.on.endpoint == EndpointKind::Proxy).then(|| {
            let differing = views().map(|view| view.avoided.clone()).find(|seen| seen.as_ref() != Some(&route.avoided));
            differing.unwrap_or(Some(route.avoided))
        });
        Ok(Some(EndpointView {
            avoided: avoided.flatten(),
            listen: (address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), CLIENT_PORT).into(),
            serving: trouble.is_none(),
            trouble,
            crowded: views().find_map(|view| view.crowded),
            busy: views().find_map(|view| view.busy),
            reached_file_limit: views().find_map(|view| view.reached_file_limit),
            backends: of_proxies.find(|backends| *backends != route.backends).unwrap_or(route.backends),
            draining: views().flat_map(|view| view.draining.clone()).collect(),
            public,
            revocations: views().filter_map(|view| view.revocations).min(),
            denied: 0,
            member_ports,
        }))
    }

    async fn clients(&self, instance: &InstanceId, part: clients::Part) -> Result<Option<clients::Report>, Error> {
        if self.on.endpoint != EndpointKind::Proxy {
            return Ok(None);
        }
        let pods: Vec<String> = self.cached_objects()?.pods(PROXY_ROLE).map(|pod| pod.name().to_owned()).collect();
        let mut all = clients::Report::default();
        for pod in pods {
            let report = async { self.agent(&pod).ok()?.clients(instance, part).await.ok()? }.await;
            match report {
                Some(report) => {
                    all.clients.extend(report.clients);
                    all.links.extend(report.links);
                }
                None => all.missing.push(pod),
            }
        }
        Ok(Some(all))
    }

    /// A Service has no traffic counters.
    fn traffic(&self) -> BTreeMap<InstanceId, Traffic> {
        BTreeMap::new()
    }

    fn changes(&self) -> broadcast::Receiver<InstanceId> {
        self.shared.agents.changes.subscribe()
    }
}
