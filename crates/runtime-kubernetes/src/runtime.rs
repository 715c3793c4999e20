//! The runtime of one instance: applies changes to its Kubernetes objects, and connects to the agents in its pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use async_trait::async_trait;
use cetcd_agent::AgentClient;
use cetcd_core::{
    EtcdVersion, Instance, InstanceId,
    desired::network::OnKubernetes,
    observed::{
        Drift, PodDrift,
        objects::{Expansion, ObservedObjects},
    },
};
use cetcd_runtime::{Error, ManagedObjects, ObjectInputs, Placement, Software};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Container;
use kube::api::ObjectMeta;
use tokio::time::{Instant, sleep};

use crate::{
    Shared,
    admission::Refusal,
    changes::{AgentObservations, Change, Verb, container_patch, has_exited, with_any_address},
    drain_taints::untaint_command,
    lock,
    manifests::{CLIENT_PORT, MEMBER_ROLE, Manifests, PEER_PORT, SIZE_ANNOTATION, object_name},
    object::{DATA_LABEL, InstanceObjects, Kind, Nodes, Object, QUARANTINED, QUARANTINED_AT_LABEL, string_map},
    orchestrator_error,
    webhooks::check_sidecars,
};

/// The delay before the same change is made again.
const CHANGE_RETRY_DELAY: Duration = Duration::from_secs(3);
/// The delay before an expansion that Kubernetes refused is retried.
const EXPAND_RETRY_DELAY: Duration = Duration::from_secs(30);
/// The delay before spreading members is retried, after Kubernetes refused the trial pod.
const SPREAD_RETRY_DELAY: Duration = Duration::from_mins(10);
/// How long to wait for the kubelet to report that it cannot resize a pod. The member may restart sooner.
const RESIZE_RESULT_TIMEOUT: Duration = Duration::from_secs(4);
/// After this many applies in a row, something else must be reverting the object.
const MAX_INEFFECTIVE_APPLIES: u32 = 3;
/// How often a starting pod is polled.
const POD_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct Runtime {
    pub shared: Arc<Shared>,
    pub id: InstanceId,
    pub on: OnKubernetes,
    /// The desired state as of the last observation, for the calls that get no [`ObjectInputs`].
    instance: Mutex<Arc<Instance>>,
    memory: Mutex<TransientState>,
}

/// State that is not persisted. A new leader starts without it, which only costs some time.
#[derive(Default)]
pub struct TransientState {
    /// The connections to the agents, by pod name.
    agents: BTreeMap<String, (IpAddr, Arc<AgentClient>)>,
    /// When each change was last attempted, and its error if it failed.
    tried: BTreeMap<String, (Instant, Option<Error>)>,
    /// The member whose pod was last resized, and when.
    resized: Option<(u32, Instant)>,
    /// How often each object that still differs was applied.
    applied: BTreeMap<String, u32>,
    /// When Kubernetes last refused the trial pod for spreading members.
    spread_refused_at: Option<Instant>,
    /// The expansion that Kubernetes last refused.
    refusal: Option<RefusedExpansion>,
    /// The Services whose recorded address was unavailable at the last attempt.
    displaced: BTreeSet<String>,
    /// When each member became unreachable or began terminating.
    pub unreachable: BTreeMap<u32, Timestamp>,
    /// The etcd versions that a pod has been seen to run.
    pub versions: BTreeSet<EtcdVersion>,
    /// See [`AgentObservations::proxies`].
    pub proxies: Option<BTreeSet<String>>,
    /// When a pod's serving label was last changed.
    pub routed_at: Option<Instant>,
    /// Held during a replay, because all replays of an instance use the same pod name.
    pub replaying: Arc<tokio::sync::Mutex<()>>,
}

struct RefusedExpansion {
    gb: u32,
    at: Instant,
    message: String,
}

impl Runtime {
    pub fn new(shared: Arc<Shared>, instance: &Instance, on: OnKubernetes) -> Self {
        let (id, instance) = (instance.id.clone(), Mutex::new(Arc::new(instance.clone())));
        Self { shared, id, on, instance, memory: Mutex::default() }
    }

    pub fn instance(&self) -> Arc<Instance> {
        Arc::clone(&lock(&self.instance))
    }

    pub fn transient_state(&self) -> MutexGuard<'_, TransientState> {
        lock(&self.memory)
    }

    pub fn cached_objects(&self) -> Result<InstanceObjects, Error> {
        self.shared.cluster.cache.instance_objects(&self.on.namespace, &self.id)
    }

    pub fn manifests<'a>(&'a self, present: &'a InstanceObjects) -> Manifests<'a> {
        Manifests { options: &self.shared.options, id: &self.id, on: &self.on, present }
    }

    /// The agent in a pod. Fails unless its heartbeats are arriving.
    pub fn agent(&self, pod: &str) -> Result<Arc<AgentClient>, Error> {
        let (present, doing) = (self.cached_objects()?, format!("reach {pod}"));
        let address_of =
            |name: &str| present.get(Kind::Pod, name)?.pod_status()?.pod_ip.as_ref()?.parse::<IpAddr>().ok();
        let mut memory = self.transient_state();
        memory.agents.retain(|name, (address, _)| address_of(name) == Some(*address));
        let Some(found) = present.get(Kind::Pod, pod) else {
            let refusal = memory.tried.values().find_map(|(_, error)| error.clone());
            return Err(refusal.unwrap_or_else(|| orchestrator_error(doing, "it has no pod")));
        };
        let unreachable =
            |reason: String| self.pod_starting_error(found).unwrap_or_else(|| orchestrator_error(&doing, reason));
        let describe_pod = || {
            self.manifests(&present)
                .explain_missing_storage_class(&self.instance(), found)
                .unwrap_or_else(|| found.describe_pod())
        };
        let address = address_of(pod).ok_or_else(|| unreachable(describe_pod()))?;
        let agent = match memory.agents.get(pod) {
            Some((_, agent)) => Arc::clone(agent),
            None => self.shared.agents.connect(found, address)?,
        };
        memory.agents.insert(pod.to_owned(), (address, Arc::clone(&agent)));
        agent.require_heartbeat().map_err(|error| unreachable(format!("{error}; {}", found.describe_pod())))?;
        Ok(agent)
    }

    /// Returns `Error::Starting` if the pod is starting normally.
    fn pod_starting_error(&self, pod: &Object) -> Option<Error> {
        pod.is_starting(self.shared.clock.now()).then(|| Error::Starting { pod: pod.name().to_owned() })
    }

    /// Replaces an unreachable error with `Error::Starting` if the pod is new and its agent may not be listening yet.
    pub fn replace_error_if_starting(&self, pod: &str, error: Error) -> Error {
        let present = self.cached_objects().unwrap_or_default();
        let found = present.get(Kind::Pod, pod).filter(|_| matches!(error, Error::Unreachable { .. }));
        found.and_then(|found| self.pod_starting_error(found)).unwrap_or(error)
    }

    /// Waits for the agent in a pod to run in the image of `version`.
    ///
    /// A terminating pod is refused. Its agent still responds, but any new process would be stopped with it.
    pub async fn wait_for_agent(
        &self,
        pod: &str,
        version: &EtcdVersion,
        longest: Duration,
    ) -> Result<Arc<AgentClient>, Error> {
        let began = Instant::now();
        loop {
            let found = async {
                if let Some(found) = self.cached_objects()?.get(Kind::Pod, pod).filter(|found| found.is_terminating()) {
                    return Err(orchestrator_error(format!("use {pod}"), found.describe_pod()));
                }
                let agent = self.agent(pod)?;
                let lacks = || {
                    orchestrator_error(
                        format!("use {pod}"),
                        format!("its image has no etcd {version}; see `kubernetes.images`"),
                    )
                };
                if agent.is_installed(version).await? { Ok(agent) } else { Err(lacks()) }
            };
            let found = found.await;
            // A missing pod is only created by a later action, so waiting for it is pointless.
            let may_come =
                self.cached_objects()?.get(Kind::Pod, pod).is_some_and(|pod| !pod.is_terminating() && !has_exited(pod));
            if found.is_ok() || !may_come || began.elapsed() >= longest {
                return found.map_err(|error| self.replace_error_if_starting(pod, error));
            }
            sleep(POD_POLL_INTERVAL).await;
        }
    }

    pub fn observe_agents(&self, present: &InstanceObjects) -> AgentObservations {
        let answering =
            present.all(Kind::Pod).map(Object::name).filter(|pod| self.agent(pod).is_ok()).map(str::to_owned).collect();
        let may_spread = self.transient_state().spread_refused_at.is_none_or(|at| at.elapsed() >= SPREAD_RETRY_DELAY);
        let nodes = if may_spread { self.shared.cluster.cache.nodes() } else { Nodes::default() };
        AgentObservations { answering, proxies: self.transient_state().proxies.clone(), nodes }
    }

    pub async fn ensure_anchor(&self, present: &mut InstanceObjects) -> Result<(), Error> {
        if present.anchor().is_none() {
            let anchor = self.manifests(present).anchor();
            present.insert(self.shared.cluster.apply(&anchor).await?);
        }
        Ok(())
    }

    /// Creates a Service, and the anchor before it. Kubernetes assigns the address.
    pub async fn place_service(&self, service: impl Fn(Manifests<'_>) -> Object) -> Result<Placement, Error> {
        let mut present = self.cached_objects()?;
        self.ensure_anchor(&mut present).await?;
        let service = self.shared.cluster.apply(&service(self.manifests(&present))).await?;
        let address = service
            .cluster_ip()
            .ok_or_else(|| orchestrator_error(format!("use the Service {}", service.name()), "it has no address"))?;
        Ok(Placement { client: (address, CLIENT_PORT).into(), peer: (address, PEER_PORT).into() })
    }

    /// Labels the claim of a member.
    pub async fn label_claim(&self, ordinal: u32, labels: &[(&str, &str)]) -> Result<(), Error> {
        let (present, name) = (self.cached_objects()?, object_name(&self.id, ordinal));
        let claim = present
            .get(Kind::PersistentVolumeClaim, &name)
            .ok_or_else(|| orchestrator_error(format!("label the claim {name}"), "it does not exist"))?;
        // The first quarantine time is kept: data that was quarantined in a recovery stays until a person removes it.
        let is_news = |(label, _): &(&str, &str)| *label != QUARANTINED_AT_LABEL || claim.label(label).is_empty();
        let labels: Vec<_> = labels.iter().copied().filter(is_news).collect();
        self.shared.cluster.label(claim, &labels).await
    }

    pub async fn apply_change(&self, change: &Change) -> Result<(), Error> {
        let (cluster, object) = (&self.shared.cluster, &change.object);
        match &change.verb {
            Verb::Create => self.create(object).await.map(drop),
            Verb::Apply => cluster.apply(object).await.map(drop),
            Verb::Reclaim => self.recreate_service(object).await,
            Verb::Own(owners) => cluster.set_owners(object, owners).await,
            Verb::Issue => {
                cluster.apply(&self.shared.agents.issue_certificate(object, self.shared.clock.now())?).await.map(drop)
            }
            Verb::Label(label, value) => {
                self.transient_state().routed_at = Some(Instant::now());
                cluster.label(object, &[(label, value)]).await
            }
            Verb::Patch(fields) | Verb::Grow(fields) => cluster.patch(object, None, fields).await.map(drop),
            Verb::Merge(patch) => cluster.patch(object, None, patch).await.map(drop),
            Verb::Resize(resources, size) | Verb::RetryResize(resources, size) => {
                let fields = container_patch(Container { resources: Some(resources.clone()), ..Default::default() });
                if let Err(error) = cluster.patch(object, Some("resize"), fields).await {
                    // A new pod would be refused too, and the member would stay down.
                    let is_refused = Refusal::from_error(&error).is_some_and(Refusal::is_amount_out_of_range);
                    if is_refused || matches!(change.verb, Verb::RetryResize(..)) {
                        return Err(error);
                    }
                    tracing::info!(instance = %self.id, %error, "recreating the pod with its new resources");
                    return cluster.delete(object, false).await;
                }
                self.transient_state().resized = object.ordinal().map(|ordinal| (ordinal, Instant::now()));
                cluster
                    .patch_metadata(
                        object,
                        ObjectMeta { annotations: Some(string_map([(SIZE_ANNOTATION, size)])), ..Default::default() },
                    )
                    .await
            }
            Verb::Delete => cluster.delete(object, false).await,
            Verb::ForceDelete => cluster.delete(object, true).await,
        }
    }

    /// Creates a Service with its recorded address. Falls back to any address only at the second refusal, because a
    /// Service that was just deleted may still have held it.
    async fn recreate_service(&self, service: &Object) -> Result<(), Error> {
        let cluster = &self.shared.cluster;
        if let Some(message) = cluster.try_apply(service).await? {
            if self.transient_state().displaced.insert(service.name().to_owned()) {
                return Err(orchestrator_error(
                    format!("create the Service {} with its former address", service.name()),
                    message,
                ));
            }
            cluster.apply(&with_any_address(service)).await?;
        }
        self.transient_state().displaced.remove(service.name());
        Ok(())
    }

    /// Returns Kubernetes' message if it would refuse any of the expansions. No claim is expanded then, so that the
    /// user can go back to the former size.
    async fn check_expansions(&self, changes: &[Change]) -> Result<Option<String>, Error> {
        for change in changes {
            if let Verb::Grow(fields) = &change.verb
                && let Some(message) = self.shared.cluster.check_expansion(&change.object, fields).await?
            {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }

    /// Makes a change. Before deleting the pod of a recorded member, reads its claim from the API server, because the
    /// cache may not show the claim's deletion yet.
    async fn apply_change_safely(&self, change: &Change, layout: ObjectInputs<'_>) -> Result<(), Error> {
        let pod = &change.object;
        if change.endangered_member().is_some_and(|ordinal| layout.status.member(ordinal).is_some()) && pod.pins_claim()
        {
            let claim = self.shared.cluster.get(Kind::PersistentVolumeClaim, pod.namespace(), pod.name()).await?;
            if claim.is_some_and(|claim| claim.is_deleted_with_data()) {
                return Err(orchestrator_error(
                    format!("replace the pod {}", pod.name()),
                    "its volume claim was deleted",
                ));
            }
        }
        self.apply_change(change).await
    }

    fn pending_changes(&self, layout: ObjectInputs<'_>) -> Result<Vec<Change>, Error> {
        let present = self.cached_objects()?;
        let mut changes =
            self.manifests(&present).changes(layout, &self.observe_agents(&present), self.shared.clock.now());
        if self
            .transient_state()
            .refused_expansion(layout)
            .is_some_and(|refusal| refusal.at.elapsed() < EXPAND_RETRY_DELAY)
        {
            changes.retain(|change| !is_expansion(change));
        }
        Ok(changes)
    }
}

fn is_expansion(change: &Change) -> bool {
    matches!(change.verb, Verb::Grow(_))
}

impl TransientState {
    /// A refusal of one of `changes` by a quota or a policy, and the member that cannot start because of it.
    fn admission_refusal(&self, changes: &[Change]) -> Option<(&Error, Option<u32>)> {
        let refused = changes.iter().filter_map(|change| {
            let error =
                self.tried.get(&change.to_string())?.1.as_ref().filter(|error| Refusal::from_error(error).is_some())?;
            Some((error, change.object.ordinal().filter(|_| change.verb == Verb::Create)))
        });
        refused.min_by_key(|(_, member)| member.is_none())
    }

    fn refused_expansion(&self, layout: ObjectInputs<'_>) -> Option<&RefusedExpansion> {
        self.refusal.as_ref().filter(|refusal| refusal.gb == layout.instance.spec.cluster.disk_size_gb)
    }

    fn is_due(&self, change: &str) -> bool {
        self.tried.get(change).is_none_or(|(at, _)| at.elapsed() >= CHANGE_RETRY_DELAY)
    }
}

#[async_trait]
impl ManagedObjects for Runtime {
    fn workloads(&self, ordinal: u32) -> Result<Arc<dyn cetcd_runtime::Workloads>, Error> {
        let agent = self.agent(&object_name(&self.id, ordinal))?;
        Ok(agent)
    }

    fn drift(&self, layout: ObjectInputs<'_>) -> Option<Drift> {
        if *self.instance() != *layout.instance {
            *lock(&self.instance) = Arc::new(layout.instance.clone());
        }
        let (planned, present) = (self.pending_changes(layout).ok()?, self.cached_objects().ok()?);
        let changes: Vec<String> = planned.iter().map(Change::to_string).collect();
        let (manifests, heard) = (self.manifests(&present), self.observe_agents(&present));
        let now = self.shared.clock.now();
        let proxy = || Some((manifests.describe_outdated_proxy(layout)?, PodDrift::default()));
        let (replacement, mut pods) =
            manifests.pending_replacement(layout, &heard, now).or_else(proxy).unwrap_or_default();
        pods.crowded = manifests.member_to_spread(layout, &heard);
        let mut memory = self.transient_state();
        if layout.status.is_asleep() {
            // The members of a hibernated instance have no pods, which does not mean that their nodes are unreachable.
            memory.unreachable.clear();
        }
        memory.tried.retain(|change, _| changes.contains(change));
        memory.applied.retain(|change, _| changes.contains(change));
        let refusal = memory.tried.values().find_map(|(_, error)| error.as_ref());
        let mut objects =
            if changes.is_empty() { replacement } else { refusal.map_or_else(|| changes.join(", "), Error::to_string) };
        if let Some((error, member)) = memory.admission_refusal(&planned) {
            (pods.trouble, pods.refused_member) = (Some(error.to_string()), member);
        }
        pods.unresized =
            memory.resized.filter(|(_, at)| at.elapsed() < RESIZE_RESULT_TIMEOUT).map(|(ordinal, _)| ordinal);
        manifests.check_resources(layout, &heard, &mut pods);
        check_sidecars(&present, layout, &heard, now, &mut pods);
        if let Some((change, _)) = memory.applied.iter().find(|(_, times)| **times >= MAX_INEFFECTIVE_APPLIES) {
            pods.trouble.get_or_insert(format!(
                "cannot {change}: a webhook or another controller keeps changing fields that cetcd owns. Exempt the objects with the label cetcd/instance from it"
            ));
        }
        if objects.is_empty() && pods != PodDrift::default() {
            objects = pods.trouble.clone().unwrap_or_else(|| "the pods of members".to_owned());
        }
        let is_due = changes.iter().any(|change| memory.is_due(change));
        (!objects.is_empty()).then_some(Drift { objects, is_due, pods })
    }

    fn observe(&self, layout: ObjectInputs<'_>) -> ObservedObjects {
        let nodes = self.shared.cluster.cache.nodes();
        let is_cordoned = |name: &str| nodes.get(name).is_some_and(|node| node.is_cordoned());
        let mut seen = self.manifests(&self.cached_objects().unwrap_or_default()).observe_objects(layout, is_cordoned);
        for member in &mut seen.cordoned {
            member.untaint = nodes.get(&member.node).and_then(|node| untaint_command(node));
        }
        if !seen.deleted_claims.is_empty() {
            let others = layout.status.members.iter().filter(|record| !seen.deleted_claims.contains(&record.ordinal));
            let mut errors = others.filter_map(|record| self.agent(&object_name(&self.id, record.ordinal)).err());
            seen.obstacle = errors.next().map(|error| error.to_string());
        }
        let mut memory = self.transient_state();
        if seen.expansion == Expansion::Done {
            memory.refusal = None;
        } else if let Some(refusal) = memory.refused_expansion(layout) {
            seen.expansion = Expansion::Refused(refusal.message.clone());
        }
        seen
    }

    fn draining_members(&self) -> Vec<u32> {
        let present = self.cached_objects().unwrap_or_default();
        present
            .pods(MEMBER_ROLE)
            .filter(|pod| self.shared.cluster.cache.is_being_evicted(pod))
            .filter_map(Object::ordinal)
            .collect()
    }

    async fn apply(&self, layout: ObjectInputs<'_>) -> Result<(), Error> {
        let mut outcomes = Vec::new();
        let mut changes = self.pending_changes(layout)?;
        changes.retain(|change| self.transient_state().is_due(&change.to_string()));
        let checked = self.check_expansions(&changes).await;
        if let Ok(Some(message)) = &checked {
            let gb = layout.instance.spec.cluster.disk_size_gb;
            self.transient_state().refusal =
                Some(RefusedExpansion { gb, at: Instant::now(), message: message.clone() });
        }
        // A refused change does not block the others.
        for change in changes {
            match &checked {
                Ok(Some(_)) if is_expansion(&change) => {}
                Err(error) if is_expansion(&change) => outcomes.push((change.to_string(), Some(error.clone()))),
                _ => {
                    let mut error = self.apply_change_safely(&change, layout).await.err();
                    if error.is_none() && change.verb == Verb::Apply {
                        *self.transient_state().applied.entry(change.to_string()).or_default() += 1;
                    }
                    if let Some(error) = error.take_if(|_| change.is_optional()) {
                        tracing::warn!(instance = %self.id, %error, "cannot try to move a member to a free node");
                        self.transient_state().spread_refused_at = Some(Instant::now());
                    }
                    outcomes.push((change.to_string(), error));
                }
            }
        }
        let failure = outcomes.iter().find_map(|(_, error)| error.clone());
        // The delay starts when all changes are done. Otherwise, with a slow API server, the first would already be due
        // again and nothing else would ever be done.
        self.transient_state()
            .tried
            .extend(outcomes.into_iter().map(|(change, error)| (change, (Instant::now(), error))));
        failure.map_or(Ok(()), Err)
    }

    async fn quarantine_volume(&self, ordinal: u32, label: &str) -> Result<(), Error> {
        self.label_claim(ordinal, &[(DATA_LABEL, QUARANTINED), (QUARANTINED_AT_LABEL, label)]).await
    }

    fn describe_volume(&self, ordinal: u32) -> Option<cetcd_runtime::VolumeDescription> {
        let present = self.cached_objects().ok();
        let name = object_name(&self.id, ordinal);
        let claim = present.as_ref().and_then(|present| present.get(Kind::PersistentVolumeClaim, &name));
        let user = claim.map_or_default(crate::manifests::Profile::from_object).user;
        Some(crate::volume_copy::describe(&self.on.namespace, &self.id, ordinal, user))
    }
}
