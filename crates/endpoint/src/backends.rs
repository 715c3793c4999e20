//! The members behind one route: the order in which they are tried, and the draining of removed ones.

use std::{
    collections::{BTreeMap, HashMap},
    net::SocketAddr,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::{task::AbortHandle, time::Instant};
use tokio_util::sync::CancellationToken;

/// How long the connections to a route's only member stay open after it has announced its shutdown.
const LAST_MEMBER_GRACE: Duration = Duration::from_millis(250);

/// One member.
#[derive(Debug)]
pub struct Backend {
    /// The member's client address.
    pub address: SocketAddr,
    /// Cancelled to close the member's connections, once it has been removed and drained.
    pub closed: CancellationToken,
    connections: AtomicUsize,
    /// The number of bytes that the member has sent on each connection.
    answers: Mutex<BTreeMap<u64, Arc<AtomicU64>>>,
    failed_until: Mutex<Option<Instant>>,
}

/// A guard that counts one connection to a backend until it is dropped.
#[derive(Debug)]
pub struct ConnectionGuard {
    backend: Arc<Backend>,
    number: u64,
    /// The number of bytes that the backend has sent on this connection.
    pub answered: Arc<AtomicU64>,
}

/// A snapshot of the bytes sent on each connection of a member that is about to stop. It detects the member's shutdown
/// notice.
#[derive(Debug, Default)]
pub struct ShutdownDetector(Vec<(Weak<AtomicU64>, u64)>);

impl ShutdownDetector {
    /// Adds the connections of `other`.
    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Whether the member has sent more bytes on each connection, or closed it. No request is in flight, so those bytes
    /// must be its shutdown notice (GOAWAY).
    pub fn is_announced(&self) -> bool {
        self.0.iter().all(|(answered, before)| {
            answered.upgrade().is_none_or(|answered| answered.load(Ordering::Relaxed) > *before)
        })
    }
}

impl Backend {
    fn new(address: SocketAddr) -> Arc<Self> {
        Arc::new(Self {
            address,
            closed: CancellationToken::new(),
            connections: AtomicUsize::new(0),
            answers: Mutex::default(),
            failed_until: Mutex::new(None),
        })
    }

    /// Counts a connection before it is opened, so that simultaneous connections spread evenly.
    pub fn track_connection(self: &Arc<Self>) -> ConnectionGuard {
        self.connections.fetch_add(1, Ordering::Relaxed);
        let answered = Arc::new(AtomicU64::new(0));
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        let number = answers.last_key_value().map_or(0, |(last, _)| last + 1);
        answers.insert(number, Arc::clone(&answered));
        ConnectionGuard { backend: Arc::clone(self), number, answered }
    }

    fn shutdown_detector(&self) -> ShutdownDetector {
        let answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        ShutdownDetector(answers.values().map(|count| (Arc::downgrade(count), count.load(Ordering::Relaxed))).collect())
    }

    /// Clears a recorded failure, after the member has accepted a connection.
    pub fn record_success(&self) {
        *self.failed_until.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Records a failure, so that the member is tried last for the time `avoid`.
    pub fn record_failure(&self, avoid: Duration) {
        *self.failed_until.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now() + avoid);
    }

    /// Whether it has recently failed to accept or to answer a connection.
    pub fn has_failed_recently(&self, now: Instant) -> bool {
        self.failed_until.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|until| until > now)
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.backend.connections.fetch_sub(1, Ordering::Relaxed);
        self.backend.answers.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.number);
    }
}

/// The members of one route.
#[derive(Debug, Default)]
pub struct Backends {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    current: Vec<Arc<Backend>>,
    /// The current members that should get no new connections if another member can take them.
    avoided: Vec<SocketAddr>,
    draining: HashMap<SocketAddr, DrainingBackend>,
    rotation: usize,
}

/// A removed member, which keeps its connections but gets no new ones.
#[derive(Debug)]
struct DrainingBackend {
    backend: Arc<Backend>,
    /// The task that closes its connections.
    timer: Option<AbortHandle>,
}

impl DrainingBackend {
    /// Closes its connections after `drain`, unless that is already scheduled.
    fn close_after(&mut self, drain: Duration) {
        let closed = self.backend.closed.clone();
        self.timer.get_or_insert_with(|| {
            let timer = tokio::spawn(async move {
                tokio::time::sleep(drain).await;
                closed.cancel();
            });
            timer.abort_handle()
        });
    }
}

impl Backends {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the members with `addresses`.
    ///
    /// Connections to a removed member stay open for `drain`. If it is in `parting`, that period starts only when it
    /// [shuts down](Self::drain_after_shutdown). A member that returns before the end keeps its connections.
    pub fn set(&self, addresses: &[SocketAddr], parting: &[SocketAddr], drain: Duration) {
        let mut state = self.lock();
        let old = std::mem::take(&mut state.current);
        let (kept, dropped): (Vec<_>, Vec<_>) = old.into_iter().partition(|b| addresses.contains(&b.address));
        state.draining.retain(|_, former| !former.backend.closed.is_cancelled());
        state
            .draining
            .extend(dropped.into_iter().map(|backend| (backend.address, DrainingBackend { backend, timer: None })));
        for address in addresses {
            if state.current.iter().any(|backend| backend.address == *address) {
                continue;
            }
            let known = kept.iter().find(|backend| backend.address == *address).cloned();
            let returned = state.draining.remove(address).map(|former| {
                former.timer.as_ref().inspect(|timer| timer.abort());
                former.backend
            });
            // The timer may have fired before it was aborted. A closed backend cannot be reused.
            let returned = returned.filter(|backend| !backend.closed.is_cancelled());
            state.current.push(known.or(returned).unwrap_or_else(|| Backend::new(*address)));
        }
        for former in state.draining.values_mut().filter(|former| !parting.contains(&former.backend.address)) {
            former.close_after(drain);
        }
    }

    /// Makes these members the last choice among those that accept connections.
    pub fn set_avoided(&self, addresses: &[SocketAddr]) {
        self.lock().avoided = addresses.to_vec();
    }

    /// Records that the member at `address` has announced its shutdown, and closes its connections after `drain`.
    ///
    /// If it is the only member, the delay is just [`LAST_MEMBER_GRACE`]. etcd waits for its connections to close, and no client
    /// is served until it has restarted.
    pub fn drain_after_shutdown(&self, address: SocketAddr, drain: Duration) {
        let mut state = self.lock();
        if let Some(former) = state.draining.get_mut(&address) {
            former.close_after(drain);
        } else if let [only] = state.current.as_mut_slice()
            && only.address == address
        {
            // New connections belong to the restarted process, so give them a new backend.
            let mut former = DrainingBackend { backend: std::mem::replace(only, Backend::new(address)), timer: None };
            former.close_after(LAST_MEMBER_GRACE);
        }
    }

    /// The member at `address`, if it takes new connections.
    pub fn get(&self, address: SocketAddr) -> Option<Arc<Backend>> {
        self.lock().current.iter().find(|backend| backend.address == address).cloned()
    }

    /// The members' addresses.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        let state = self.lock();
        state.current.iter().map(|backend| backend.address).collect()
    }

    /// The former and the avoided members that still have connections.
    pub fn draining_addresses(&self) -> Vec<SocketAddr> {
        let state = self.lock();
        let dropped = state.draining.values().map(|former| &former.backend);
        let avoided = state.current.iter().filter(|backend| state.avoided.contains(&backend.address));
        let mut draining: Vec<SocketAddr> = dropped
            .chain(avoided)
            .filter(|backend| backend.connections.load(Ordering::Relaxed) > 0)
            .map(|backend| backend.address)
            .collect();
        draining.sort_unstable();
        draining
    }

    /// Snapshots the connections to the member at `address`, whether it is current or draining.
    pub fn shutdown_detector(&self, address: SocketAddr) -> ShutdownDetector {
        let state = self.lock();
        let current = state.current.iter().find(|backend| backend.address == address);
        let backend = current.or_else(|| state.draining.get(&address).map(|former| &former.backend));
        backend.map_or_default(|backend| backend.shutdown_detector())
    }

    /// Returns the members in the order in which to try them.
    ///
    /// Recently failed members come last, and avoided ones just before them. Otherwise the member with the fewest
    /// connections comes first, and ties are broken round-robin.
    pub fn in_preference_order(&self) -> Vec<Arc<Backend>> {
        let mut state = self.lock();
        let mut order = state.current.clone();
        if !order.is_empty() {
            let rotation = state.rotation % order.len();
            order.rotate_left(rotation);
            state.rotation = state.rotation.wrapping_add(1);
        }
        let now = Instant::now();
        order.sort_by_cached_key(|backend| {
            let is_avoided = state.avoided.contains(&backend.address);
            (backend.has_failed_recently(now), is_avoided, backend.connections.load(Ordering::Relaxed))
        });
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    fn first(backends: &Backends) -> u16 {
        backends.in_preference_order()[0].address.port()
    }

    const DRAIN: Duration = Duration::from_secs(5);

    /// Members 1 and 2.
    fn two() -> (Backends, Vec<Arc<Backend>>) {
        let backends = Backends::default();
        backends.set(&[address(1), address(2)], &[], DRAIN);
        let mut both = backends.in_preference_order();
        both.sort_by_key(|backend| backend.address);
        (backends, both)
    }

    #[tokio::test(start_paused = true)]
    async fn the_member_with_the_fewest_connections_is_first_and_equals_take_turns() {
        let backends = Backends::default();
        backends.set(&[address(1), address(2), address(3)], &[], DRAIN);
        assert_eq!([first(&backends), first(&backends), first(&backends), first(&backends)], [1, 2, 3, 1]);
        let busy: Vec<_> = backends
            .in_preference_order()
            .iter()
            .filter(|b| b.address.port() != 3)
            .map(Backend::track_connection)
            .collect();
        assert_eq!([first(&backends), first(&backends)], [3, 3]);
        drop(busy);
        assert_ne!([first(&backends), first(&backends)], [3, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_failed_is_last_until_it_was_avoided_for_long_enough() {
        let backends = Backends::default();
        backends.set(&[address(1), address(2)], &[], DRAIN);
        backends
            .in_preference_order()
            .iter()
            .find(|b| b.address.port() == 1)
            .expect("set")
            .record_failure(Duration::from_secs(2));
        assert_eq!([first(&backends), first(&backends)], [2, 2]);
        tokio::time::advance(Duration::from_secs(3)).await;
        let mut firsts = [first(&backends), first(&backends)];
        firsts.sort_unstable();
        assert_eq!(firsts, [1, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn avoided_member_keeps_its_connections_and_is_the_last_resort() {
        let (backends, both) = two();
        let _connections = [both[0].track_connection(), both[1].track_connection(), both[1].track_connection()];
        backends.set_avoided(&[address(1)]);
        assert_eq!([first(&backends), first(&backends)], [2, 2]);
        assert_eq!(backends.draining_addresses(), [address(1)]);

        tokio::time::sleep(DRAIN * 10).await;
        assert!(!both[0].closed.is_cancelled());
        both[1].record_failure(Duration::from_secs(2));
        assert_eq!(first(&backends), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_dropped_member_is_closed_after_the_drain_unless_it_came_back() {
        let (backends, both) = two();
        backends.set(&[], &[], DRAIN);
        assert_eq!(backends.draining_addresses(), [], "nobody is connected");
        let connection = both[1].track_connection();
        assert_eq!(backends.draining_addresses(), [address(2)]);
        drop(connection);
        tokio::time::sleep(Duration::from_secs(3)).await;
        backends.set(&[address(2)], &[], DRAIN);
        both[0].closed.cancelled().await;
        tokio::time::sleep(DRAIN).await;
        assert!(!both[1].closed.is_cancelled());
        assert!(Arc::ptr_eq(&both[1], &backends.in_preference_order()[0]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_is_about_to_end_keeps_its_connections_until_it_has_said_goodbye() {
        let (backends, both) = two();
        backends.set(&[address(2)], &[address(1)], DRAIN);
        tokio::time::sleep(DRAIN * 10).await;
        assert!(!both[0].closed.is_cancelled());
        backends.drain_after_shutdown(address(1), DRAIN);
        both[0].closed.cancelled().await;
        // For the last member, new connections must get a fresh backend.
        backends.drain_after_shutdown(address(2), DRAIN);
        both[1].closed.cancelled().await;
        assert!(!backends.in_preference_order()[0].closed.is_cancelled());
    }
}
