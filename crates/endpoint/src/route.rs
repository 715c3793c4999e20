//! Serves one instance's route: its listeners, and the connections that they accept.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{Notify, watch},
    task::JoinHandle,
    time::Instant,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{debug, warn};

use crate::{
    Options,
    admission::Admission,
    backends::{Backend, Backends, ShutdownDetector},
    clients::{ByteCounters, Clients},
    descriptors::Shortage,
    files::{PublicStatus, Route, RouteStatus},
    gate::Gate,
    greeting,
    pause::{ActivePause, Pausable},
    places::{ConnectionSlot, ConnectionSlots, UsageTracker},
    relay::relay,
    select, sockets,
};

/// The pause before a retry if no backend accepts a connection.
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(20);

/// Serves one instance.
pub struct RouteServer {
    route: Route,
    listener: Option<Listener>,
    error: Option<String>,
    public: Option<Listener>,
    public_error: Option<String>,
    /// The private and the public listener of each ordinal.
    members: Vec<[Option<Listener>; 2]>,
    member_port_blocked: bool,
    pause: Option<ActivePause>,
    shared: Arc<Shared>,
}

/// A listening socket and its accept task.
struct Listener {
    at: SocketAddr,
    task: JoinHandle<()>,
}

impl Listener {
    fn listens_at(&self, at: SocketAddr) -> bool {
        self.at == at && !self.task.is_finished()
    }

    async fn close(self) {
        self.task.abort();
        // The socket is closed only once the task has finished.
        let _ = self.task.await;
    }
}

/// The address through which a connection arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AddressKind {
    Private,
    Public,
}

/// The members that a connection may go to.
#[derive(Debug, Clone, Copy)]
enum Target {
    Any,
    /// The member with this ordinal, or any member if there is none.
    Port(usize),
    /// Only the member with this ordinal.
    Selected(usize),
}

struct Shared {
    instance: String,
    options: Options,
    backends: Backends,
    /// The backends for connections to a particular member. Such connections stay open when the member fails health
    /// checks, which a defragmentation requires.
    pinned: Backends,
    /// The member of each ordinal.
    ordinals: watch::Sender<Vec<Option<SocketAddr>>>,
    gate: Gate,
    admission: Admission,
    places: Arc<ConnectionSlots>,
    shortage: Shortage,
    closed: CancellationToken,
    /// The number of certificate revocations. Connections that predate the last one are closed.
    revocations: watch::Sender<u64>,
    connections: TaskTracker,
    counters: Counters,
    clients: Arc<Clients>,
}

#[derive(Default)]
struct Counters {
    accepted: AtomicU64,
    refused: AtomicU64,
    failed: AtomicU64,
    bytes: ByteCounters,
}

impl Shared {
    fn candidates(&self, target: Target) -> Vec<Arc<Backend>> {
        let (Target::Port(ordinal) | Target::Selected(ordinal)) = target else {
            return self.backends.in_preference_order();
        };
        let member = self.ordinals.borrow().get(ordinal).copied().flatten();
        match (member, target) {
            (Some(member), _) => self.pinned.get(member).into_iter().collect(),
            (None, Target::Port(_)) => self.backends.in_preference_order(),
            (None, _) => Vec::new(),
        }
    }

    fn draining_addresses(&self) -> Vec<SocketAddr> {
        let mut draining = [self.backends.draining_addresses(), self.pinned.draining_addresses()].concat();
        draining.sort_unstable();
        draining.dedup();
        draining
    }
}

impl Pausable for Shared {
    fn gate(&self) -> &Gate {
        &self.gate
    }

    fn bytes_from_members(&self) -> u64 {
        self.counters.bytes.outwards.load(Ordering::Relaxed)
    }

    fn shutdown_detector(&self, member: SocketAddr) -> ShutdownDetector {
        self.backends.shutdown_detector(member).merge(self.pinned.shutdown_detector(member))
    }

    fn drain_after_shutdown(&self, member: SocketAddr) {
        self.backends.drain_after_shutdown(member, self.options.drain);
        self.pinned.drain_after_shutdown(member, self.options.drain);
    }
}

impl RouteServer {
    /// Creates a route that does not listen until [`apply`](Self::apply) is called.
    pub fn new(instance: &str, route: Route, options: &Options) -> Self {
        let shared = Arc::new(Shared {
            instance: instance.to_owned(),
            options: options.clone(),
            backends: Backends::default(),
            pinned: Backends::default(),
            ordinals: watch::Sender::new(Vec::new()),
            gate: Gate::default(),
            admission: Admission::new(options.max_connections / 2),
            places: ConnectionSlots::new(options.max_connections),
            shortage: Shortage::default(),
            closed: CancellationToken::new(),
            revocations: watch::Sender::new(route.revocations),
            connections: TaskTracker::new(),
            counters: Counters::default(),
            clients: Arc::new(Clients::new(std::time::Instant::now())),
        });
        Self {
            route,
            listener: None,
            error: None,
            public: None,
            public_error: None,
            members: Vec::new(),
            member_port_blocked: false,
            pause: None,
            shared,
        }
    }

    /// Applies `route`: updates the backends and the listeners.
    ///
    /// A listener that cannot be opened is retried at the next call. `news` is notified when a paused route has
    /// quiesced.
    pub async fn apply(&mut self, route: Route, news: &Arc<Notify>) {
        let is_same = self.route.backends == route.backends
            && self.route.parting == route.parting
            && self.route.members == route.members;
        if !is_same || self.listener.is_none() {
            self.shared.backends.set(&route.backends, &route.parting, self.shared.options.drain);
            let ordinals: Vec<_> = route.members.iter().map(|member| member.backend).collect();
            let staying: Vec<_> = ordinals.iter().flatten().copied().filter(|at| !route.parting.contains(at)).collect();
            self.shared.pinned.set(&staying, &route.parting, self.shared.options.drain);
            self.shared.ordinals.send_replace(ordinals);
        }
        self.shared.backends.set_avoided(&route.avoided);
        if self.pause.as_ref().map(ActivePause::request) != route.pause {
            // Drop the previous pause first, because that reopens the gate.
            self.pause = None;
            self.pause = route.pause.map(|pause| ActivePause::begin(pause, Arc::clone(&self.shared), Arc::clone(news)));
        }
        self.shared
            .revocations
            .send_if_modified(|known| std::mem::replace(known, route.revocations) != route.revocations);
        self.route = route;
        // Close the connections that are no longer allowed before changing the listeners.
        self.shared.admission.set_allowed_networks(self.route.public.as_ref().map_or(&[], |public| &public.allowed));
        self.error = reconcile_listener(
            &mut self.listener,
            Some(self.route.listen),
            AddressKind::Private,
            Target::Any,
            &self.shared,
        )
        .await
        .err();
        let public = self.route.public.as_ref().map(|public| public.listen);
        self.public_error =
            reconcile_listener(&mut self.public, public, AddressKind::Public, Target::Any, &self.shared).await.err();
        self.listen_for_members().await;
    }

    async fn listen_for_members(&mut self) {
        let route = &self.route;
        self.members.resize_with(self.members.len().max(route.members.len()), Default::default);
        self.member_port_blocked = false;
        for (ordinal, [private, public]) in self.members.iter_mut().enumerate() {
            let member = route.members.get(ordinal);
            let private_at = member.and_then(|member| Some(SocketAddr::new(route.listen.ip(), member.private?)));
            let public_at =
                member.and_then(|member| Some(SocketAddr::new(route.public.as_ref()?.listen.ip(), member.public?)));
            for (listener, at, way) in
                [(private, private_at, AddressKind::Private), (public, public_at, AddressKind::Public)]
            {
                let opened = reconcile_listener(listener, at, way, Target::Port(ordinal), &self.shared).await;
                // A blocked member port is not reported if the shared port failed too, because advertising the shared
                // port instead would not help.
                let error = if way == AddressKind::Private { &self.error } else { &self.public_error };
                self.member_port_blocked |= opened.is_err() && error.is_none();
            }
        }
    }

    /// Sets the maximum number of concurrent connections.
    pub fn set_limit(&self, limit: usize) {
        self.shared.places.set_limit(limit);
    }

    /// Reports that the newest route file is invalid. The last valid route stays in effect.
    pub fn reject_route_file(&mut self, reason: String) {
        self.error = Some(reason);
    }

    pub(crate) fn clients(&self) -> &Arc<Clients> {
        &self.shared.clients
    }

    /// Whether the route is listening at its desired address.
    pub fn is_serving(&self) -> bool {
        self.listener.as_ref().is_some_and(|listener| listener.listens_at(self.route.listen))
    }

    fn public_status(&self) -> Option<PublicStatus> {
        let public = self.route.public.clone()?;
        Some(PublicStatus {
            serving: self.public.as_ref().is_some_and(|listener| listener.listens_at(public.listen)),
            error: self.public_error.clone(),
            denied: self.shared.admission.denied_count(),
            public,
        })
    }

    /// Returns the route's current status.
    pub fn status(&self) -> RouteStatus {
        let counters = &self.shared.counters;
        RouteStatus {
            listen: self.route.listen,
            backends: self.shared.backends.addresses(),
            avoided: Some(self.route.avoided.clone()),
            draining: self.shared.draining_addresses(),
            serving: self.is_serving(),
            public: self.public_status(),
            members: self.route.members.clone(),
            member_port_blocked: self.member_port_blocked,
            quiesced: self.pause.as_ref().and_then(ActivePause::number_if_quiesced),
            revocations: Some(*self.shared.revocations.borrow()),
            error: self.error.clone(),
            connections: self.shared.places.slots_in_use() as u64,
            limit: self.shared.places.limit() as u64,
            crowded: self.shared.places.is_crowded(),
            reached_file_limit: self.shared.shortage.reached_limit(),
            accepted: counters.accepted.load(Ordering::Relaxed),
            refused: counters.refused.load(Ordering::Relaxed),
            failed: counters.failed.load(Ordering::Relaxed),
            bytes_in: counters.bytes.inwards.load(Ordering::Relaxed),
            bytes_out: counters.bytes.outwards.load(Ordering::Relaxed),
        }
    }

    /// Closes the listeners, and returns a future that drains the connections.
    ///
    /// That future finishes when the last connection has closed, and closes any that remain after `drain`.
    pub async fn close(mut self, drain: Duration) -> impl Future<Output = ()> + Send {
        self.members.push([self.listener.take(), self.public.take()]);
        let listeners: Vec<Listener> = self.members.drain(..).flatten().flatten().collect();
        for listener in listeners {
            listener.close().await;
        }
        let shared = Arc::clone(&self.shared);
        async move {
            shared.connections.close();
            if tokio::time::timeout(drain, shared.connections.wait()).await.is_err() {
                shared.closed.cancel();
                shared.connections.wait().await;
            }
        }
    }
}

/// Makes `listener` listen at `wanted`, or closes it for `None`. If the new address cannot be opened, the old listener
/// stays open.
async fn reconcile_listener(
    listener: &mut Option<Listener>,
    wanted: Option<SocketAddr>,
    way: AddressKind,
    target: Target,
    shared: &Arc<Shared>,
) -> Result<(), String> {
    let Some(at) = wanted else {
        if let Some(listener) = listener.take() {
            listener.close().await;
        }
        return Ok(());
    };
    if listener.as_ref().is_some_and(|listener| listener.listens_at(at)) {
        return Ok(());
    }
    match sockets::listen(at) {
        Ok(socket) => {
            let task = spawn_accept(socket, way, target, Arc::clone(shared));
            if let Some(before) = listener.replace(Listener { at, task }) {
                before.close().await;
            }
            Ok(())
        }
        Err(error) => {
            let text = format!("cannot listen on {at}: {error}");
            warn!(instance = shared.instance, "{text}");
            Err(text)
        }
    }
}

/// Not async, so that the relay is compiled in this crate, and optimised for speed.
/// See `docs/design/build-and-tests.md#release`.
fn spawn_accept(listener: TcpListener, way: AddressKind, target: Target, shared: Arc<Shared>) -> JoinHandle<()> {
    tokio::spawn(accept_loop(listener, way, target, shared))
}

/// Members advertise the public address, so local clients that sync the member list connect to it too.
fn is_from_this_host(client: &TcpStream, peer: SocketAddr) -> bool {
    peer.ip().to_canonical().is_loopback() || client.local_addr().is_ok_and(|local| local.ip() == peer.ip())
}

async fn accept_loop(listener: TcpListener, way: AddressKind, target: Target, shared: Arc<Shared>) {
    // On a loopback address every client is local, so exempting local clients would bypass the allowed networks.
    let admits_host = way == AddressKind::Public && listener.local_addr().is_ok_and(|at| !at.ip().is_loopback());
    loop {
        let accepted = listener.accept().await;
        let is_host = admits_host && accepted.as_ref().is_ok_and(|(client, peer)| is_from_this_host(client, *peer));
        let is_short = shared.shortage.detect_and_record(accepted.as_ref().map(|(client, _)| client));
        match accepted {
            Ok(_) if is_short => {
                shared.counters.accepted.fetch_add(1, Ordering::Relaxed);
                shared.counters.refused.fetch_add(1, Ordering::Relaxed);
            }
            Ok((_, peer)) if way == AddressKind::Public && !is_host && !shared.admission.admits(peer.ip()) => {
                debug!(instance = shared.instance, %peer, "its network is not allowed");
            }
            Ok((client, peer)) => {
                let Some(place) = shared.places.try_acquire(peer.ip().to_canonical()) else {
                    shared.counters.accepted.fetch_add(1, Ordering::Relaxed);
                    shared.counters.refused.fetch_add(1, Ordering::Relaxed);
                    continue;
                };
                let task = serve_connection(client, peer, place, target, Arc::clone(&shared));
                if way == AddressKind::Private {
                    shared.connections.spawn(task);
                } else if let Some(public_slot) = shared.admission.try_acquire_slot() {
                    let shared_too = Arc::clone(&shared);
                    shared.connections.spawn(async move {
                        let _public_slot = public_slot;
                        tokio::select! {
                            () = task => {}
                            () = shared_too.admission.wait_until_revoked(peer.ip()), if !is_host => {}
                            () = shared_too.admission.wait_until_closed(), if is_host => {}
                        }
                    });
                } else {
                    shared.counters.refused.fetch_add(1, Ordering::Relaxed);
                }
            }
            Err(error) => {
                // The error concerns either one aborted connection or the whole process, such as a lack of descriptors.
                // In the second case, an immediate retry would spin.
                warn!(instance = shared.instance, "cannot accept a connection: {error}");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

/// How long to wait for a client's first bytes before connecting to a member anyway, in case the server must speak
/// first.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_millis(100);

/// How long a connection may stay open without being used: with no data, or with an unfinished handshake.
const UNUSED_CONNECTION_TIMEOUT: Duration = Duration::from_secs(30);

async fn serve_connection(
    mut client: TcpStream,
    peer: SocketAddr,
    place: ConnectionSlot,
    mut target: Target,
    shared: Arc<Shared>,
) {
    sockets::tune(&client);
    let mut revocations = shared.revocations.subscribe();
    let mut buffer = [0; select::REQUEST_LEN];
    let mut length = match tokio::time::timeout(FIRST_BYTES_TIMEOUT, client.peek(&mut buffer)).await {
        // Health checks of this process close without sending data. Forwarding one would make a member log a failed
        // handshake.
        Ok(Ok(0) | Err(_)) => return,
        Ok(Ok(length)) => length,
        Err(_) => 0,
    };
    let opening = async {
        if let Some(ordinal) = select::parse(&buffer[..length]) {
            target = Target::Selected(ordinal);
            length = accept_selection(&mut client, &mut buffer).await.ok().filter(|length| *length > 0)?;
        }
        greeting::read(&mut client, &buffer[..length]).await.ok()
    };
    let greeting = tokio::select! {
        biased;
        greeting = opening => greeting,
        () = place.wait_for_eviction_or_idle_timeout(UNUSED_CONNECTION_TIMEOUT) => None,
        () = shared.closed.cancelled() => None,
    };
    let Some(mut greeting) = greeting else { return };
    let first = buffer[..length].first().copied();

    shared.counters.accepted.fetch_add(1, Ordering::Relaxed);
    let since = Instant::now();
    while !connect_and_relay(
        (&mut client, peer),
        &mut greeting,
        target,
        UsageTracker::new(&place, first),
        &mut revocations,
        &shared,
    )
    .await
    {
        if since.elapsed() >= shared.options.timeout {
            shared.counters.failed.fetch_add(1, Ordering::Relaxed);
            warn!(instance = shared.instance, %peer, "no backend accepts connections");
            break;
        }
        tokio::select! {
            () = shared.closed.cancelled() => break,
            () = tokio::time::sleep(CONNECT_RETRY_DELAY) => {}
        }
    }
}

/// Consumes and confirms a request for one member, then peeks at the client's next bytes.
async fn accept_selection(client: &mut TcpStream, buffer: &mut [u8; select::REQUEST_LEN]) -> io::Result<usize> {
    client.read_exact(buffer).await?;
    client.write_all(&[select::ACCEPTED]).await?;
    client.peek(buffer).await
}

/// Relays the connection to the first backend that responds, until it closes. Returns false if no backend accepts it.
async fn connect_and_relay(
    (client, peer): (&mut TcpStream, SocketAddr),
    greeting: &mut Vec<u8>,
    target: Target,
    usage: UsageTracker<'_>,
    revocations: &mut watch::Receiver<u64>,
    shared: &Arc<Shared>,
) -> bool {
    // Wait out a pause, because a member that is about to stop might accept the connection and never respond.
    tokio::select! {
        () = shared.closed.cancelled() => return true,
        () = shared.gate.wait_until_open() => {}
    }
    let mut candidates = shared.candidates(target).into_iter();
    while let Some(candidate) = candidates.next() {
        let counted = candidate.track_connection();
        let address = candidate.address;
        let connected = tokio::select! {
            () = shared.closed.cancelled() => return true,
            connected = connect(address, shared.options.connect_timeout) => connected,
        };
        // We are out of descriptors. That is not the member's fault, and trying another would not help.
        if shared.shortage.detect_and_record(connected.as_ref()) {
            shared.counters.refused.fetch_add(1, Ordering::Relaxed);
            return true;
        }
        let mut backend = match connected {
            Ok(backend) => backend,
            Err(error) => {
                debug!(instance = shared.instance, %peer, %address, "backend does not accept: {error}");
                candidate.record_failure(shared.options.avoid);
                continue;
            }
        };
        sockets::tune_for_member(&backend);

        // If all members are slow, the client waits for the last one that has not failed.
        let has_alternative = candidates.as_slice().iter().any(|other| !other.has_failed_recently(Instant::now()));
        let limit = has_alternative.then_some(shared.options.connect_timeout);
        let answered = tokio::select! {
            biased;
            answered = greeting::send(&mut backend, greeting, limit) => answered,
            () = shared.closed.cancelled() => return true,
        };
        if let Err(error) = answered {
            let is_silent = error.kind() == io::ErrorKind::TimedOut;
            if is_silent {
                warn!(instance = shared.instance, %address, "a member accepted a connection and did not answer; trying another");
            }
            candidate.record_failure(if is_silent { shared.options.avoid_silent } else { shared.options.avoid });
            continue;
        }
        candidate.record_success();

        let local = backend.local_addr().ok();
        let tracked = local.map(|local| shared.clients.track(peer.ip().to_canonical(), local, address));
        let source = tracked.as_ref().map(|tracked| &*tracked.bytes);
        let sent = std::mem::take(greeting).len() as u64;
        for bytes in [Some(&shared.counters.bytes), source].into_iter().flatten() {
            bytes.inwards.fetch_add(sent, Ordering::Relaxed);
        }
        let (idle, place) = (shared.options.half_closed_idle, usage.slot());
        let usage = usage.with_member_byte_counter(&counted.answered);
        tokio::select! {
            biased;
            ended = relay(client, &mut backend, &shared.gate, &shared.counters.bytes, source, idle, usage) => {
                if let Err(error) = ended {
                    debug!(instance = shared.instance, %peer, %address, "connection ended: {error}");
                }
            }
            () = place.wait_for_eviction_or_idle_timeout(UNUSED_CONNECTION_TIMEOUT) => {
                debug!(instance = shared.instance, %peer, "closing an unused client connection to free its slot");
            }
            () = candidate.closed.cancelled() => debug!(instance = shared.instance, %peer, %address, "drained"),
            () = wait_for_revocation(revocations, &counted.answered, shared.options.drain) => {
                debug!(instance = shared.instance, %peer, %address, "closing a connection that was opened before a certificate was revoked");
            }
            () = shared.closed.cancelled() => {}
        }
        drop(counted);
        return true;
    }
    false
}

/// If the member has sent nothing for this long, the connection probably has no request in flight.
const QUIET_PERIOD: Duration = Duration::from_millis(250);

/// Waits until the connection must be closed because a certificate was revoked after it opened.
///
/// All older connections are closed, including those of valid clients. So this waits for a quiet moment, for up to
/// `longest`, to avoid failing their requests.
async fn wait_for_revocation(revocations: &mut watch::Receiver<u64>, answered: &AtomicU64, longest: Duration) {
    // The sender lives as long as the route.
    let _ = revocations.changed().await;
    let quiet = async {
        let mut before = None;
        loop {
            let now = Some(answered.load(Ordering::Relaxed));
            if now == before {
                return;
            }
            before = now;
            tokio::time::sleep(QUIET_PERIOD).await;
        }
    };
    let _ = tokio::time::timeout(longest, quiet).await;
}

async fn connect(address: SocketAddr, limit: Duration) -> io::Result<TcpStream> {
    tokio::time::timeout(limit, TcpStream::connect(address)).await?
}
