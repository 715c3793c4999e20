//! The members behind one route: which to try first, and what happens to those that are dropped.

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

/// How long what is left on the connections of the only member may go on once it has said goodbye.
const MOMENT: Duration = Duration::from_millis(250);

/// One member.
#[derive(Debug)]
pub struct Backend {
    /// Where it serves.
    pub address: SocketAddr,
    /// Ends the connections to it, after the drain that follows its being dropped.
    pub closed: CancellationToken,
    connections: AtomicUsize,
    /// How many bytes it has sent on each of its connections.
    answers: Mutex<BTreeMap<u64, Arc<AtomicU64>>>,
    failed_until: Mutex<Option<Instant>>,
}

/// Counts one connection to a backend for as long as it lives.
#[derive(Debug)]
pub struct Connection {
    backend: Arc<Backend>,
    number: u64,
    /// How many bytes the backend has sent on it.
    pub answered: Arc<AtomicU64>,
}

/// The connections of a member that is about to end, each with what had been sent on it.
#[derive(Debug, Default)]
pub struct Farewell(Vec<(Weak<AtomicU64>, u64)>);

impl Farewell {
    /// Adds the connections of `other`.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Whether the member has said something more on each of them, or ended it. Nothing is under way there: it is a goodbye.
    pub fn is_said(&self) -> bool {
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

    /// Counts a connection, from before it is made: connections that begin together then spread evenly.
    pub fn count(self: &Arc<Self>) -> Connection {
        self.connections.fetch_add(1, Ordering::Relaxed);
        let answered = Arc::new(AtomicU64::new(0));
        let mut answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        let number = answers.last_key_value().map_or(0, |(last, _)| last + 1);
        answers.insert(number, Arc::clone(&answered));
        Connection { backend: Arc::clone(self), number, answered }
    }

    fn farewell(&self) -> Farewell {
        let answers = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        Farewell(answers.values().map(|count| (Arc::downgrade(count), count.load(Ordering::Relaxed))).collect())
    }

    /// It accepted: it is as good as any.
    pub fn succeeded(&self) {
        *self.failed_until.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// It did not accept: it is tried after the others for a while.
    pub fn failed(&self, avoid: Duration) {
        *self.failed_until.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now() + avoid);
    }

    /// Whether it has recently failed to accept or to answer a connection.
    pub fn has_failed(&self, now: Instant) -> bool {
        self.failed_until.lock().unwrap_or_else(PoisonError::into_inner).is_some_and(|until| until > now)
    }
}

impl Drop for Connection {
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
    /// Those of the current members that the control plane wants to get no new connections.
    avoided: Vec<SocketAddr>,
    draining: HashMap<SocketAddr, Former>,
    rotation: usize,
}

/// A member that gets no new connections.
#[derive(Debug)]
struct Former {
    backend: Arc<Backend>,
    /// Ends the connections that it has.
    timer: Option<AbortHandle>,
}

impl Former {
    /// Ends its connections after `drain`, unless that is to happen already.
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

    /// Makes `addresses` the members. Connections to one that is no longer among them may go on for `drain`, and to one of
    /// `parting` until it [says goodbye](Self::part); one that comes back before keeps them.
    pub fn set(&self, addresses: &[SocketAddr], parting: &[SocketAddr], drain: Duration) {
        let mut state = self.lock();
        let old = std::mem::take(&mut state.current);
        let (kept, dropped): (Vec<_>, Vec<_>) = old.into_iter().partition(|b| addresses.contains(&b.address));
        state.draining.retain(|_, former| !former.backend.closed.is_cancelled());
        state.draining.extend(dropped.into_iter().map(|backend| (backend.address, Former { backend, timer: None })));
        for address in addresses {
            if state.current.iter().any(|backend| backend.address == *address) {
                continue;
            }
            let known = kept.iter().find(|backend| backend.address == *address).cloned();
            let returned = state.draining.remove(address).map(|former| {
                former.timer.as_ref().inspect(|timer| timer.abort());
                former.backend
            });
            // The timer may have fired before it was aborted: such a backend is at its end.
            let returned = returned.filter(|backend| !backend.closed.is_cancelled());
            state.current.push(known.or(returned).unwrap_or_else(|| Backend::new(*address)));
        }
        for former in state.draining.values_mut().filter(|former| !parting.contains(&former.backend.address)) {
            former.close_after(drain);
        }
    }

    /// Makes these members the last choice among those that accept connections.
    pub fn avoid(&self, addresses: &[SocketAddr]) {
        self.lock().avoided = addresses.to_vec();
    }

    /// The member at `address` has said goodbye: what is left on its connections may go on for `drain`. The only
    /// member serves no client until it has restarted, and etcd waits for what is left: there it is [`MOMENT`].
    pub fn part(&self, address: SocketAddr, drain: Duration) {
        let mut state = self.lock();
        if let Some(former) = state.draining.get_mut(&address) {
            former.close_after(drain);
        } else if let [only] = state.current.as_mut_slice()
            && only.address == address
        {
            // New connections are to the process that comes after it.
            let mut former = Former { backend: std::mem::replace(only, Backend::new(address)), timer: None };
            former.close_after(MOMENT);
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
    pub fn draining(&self) -> Vec<SocketAddr> {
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

    /// The connections to the member at `address`, whether it is still among the members or was dropped.
    pub fn farewell(&self, address: SocketAddr) -> Farewell {
        let state = self.lock();
        let current = state.current.iter().find(|backend| backend.address == address);
        let backend = current.or_else(|| state.draining.get(&address).map(|former| &former.backend));
        backend.map(|backend| backend.farewell()).unwrap_or_default()
    }

    /// The members in the order to try them. Those that failed recently are last, and avoided ones come before them.
    /// Otherwise the one with the fewest connections is first, and equals take turns.
    pub fn in_order(&self) -> Vec<Arc<Backend>> {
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
            (backend.has_failed(now), is_avoided, backend.connections.load(Ordering::Relaxed))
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
        backends.in_order()[0].address.port()
    }

    const DRAIN: Duration = Duration::from_secs(5);

    /// Members 1 and 2.
    fn two() -> (Backends, Vec<Arc<Backend>>) {
        let backends = Backends::default();
        backends.set(&[address(1), address(2)], &[], DRAIN);
        let mut both = backends.in_order();
        both.sort_by_key(|backend| backend.address);
        (backends, both)
    }

    #[tokio::test(start_paused = true)]
    async fn the_member_with_the_fewest_connections_is_first_and_equals_take_turns() {
        let backends = Backends::default();
        backends.set(&[address(1), address(2), address(3)], &[], DRAIN);
        assert_eq!([first(&backends), first(&backends), first(&backends), first(&backends)], [1, 2, 3, 1]);
        let busy: Vec<_> = backends.in_order().iter().filter(|b| b.address.port() != 3).map(Backend::count).collect();
        assert_eq!([first(&backends), first(&backends)], [3, 3]);
        drop(busy);
        assert_ne!([first(&backends), first(&backends)], [3, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_failed_is_last_until_it_was_avoided_for_long_enough() {
        let backends = Backends::default();
        backends.set(&[address(1), address(2)], &[], DRAIN);
        backends.in_order().iter().find(|b| b.address.port() == 1).expect("set").failed(Duration::from_secs(2));
        assert_eq!([first(&backends), first(&backends)], [2, 2]);
        tokio::time::advance(Duration::from_secs(3)).await;
        let mut firsts = [first(&backends), first(&backends)];
        firsts.sort_unstable();
        assert_eq!(firsts, [1, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn avoided_member_keeps_its_connections_and_is_the_last_resort() {
        let (backends, both) = two();
        let _connections = [both[0].count(), both[1].count(), both[1].count()];
        backends.avoid(&[address(1)]);
        assert_eq!([first(&backends), first(&backends)], [2, 2]);
        assert_eq!(backends.draining(), [address(1)]);

        tokio::time::sleep(DRAIN * 10).await;
        assert!(!both[0].closed.is_cancelled());
        both[1].failed(Duration::from_secs(2));
        assert_eq!(first(&backends), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_dropped_member_is_closed_after_the_drain_unless_it_came_back() {
        let (backends, both) = two();
        backends.set(&[], &[], DRAIN);
        assert_eq!(backends.draining(), [], "nobody is connected");
        let connection = both[1].count();
        assert_eq!(backends.draining(), [address(2)]);
        drop(connection);
        tokio::time::sleep(Duration::from_secs(3)).await;
        backends.set(&[address(2)], &[], DRAIN);
        both[0].closed.cancelled().await;
        tokio::time::sleep(DRAIN).await;
        assert!(!both[1].closed.is_cancelled());
        assert!(Arc::ptr_eq(&both[1], &backends.in_order()[0]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_is_about_to_end_keeps_its_connections_until_it_has_said_goodbye() {
        let (backends, both) = two();
        backends.set(&[address(2)], &[address(1)], DRAIN);
        tokio::time::sleep(DRAIN * 10).await;
        assert!(!both[0].closed.is_cancelled());
        backends.part(address(1), DRAIN);
        both[0].closed.cancelled().await;
        // The last one: those that come next are not its.
        backends.part(address(2), DRAIN);
        both[1].closed.cancelled().await;
        assert!(!backends.in_order()[0].closed.is_cancelled());
    }
}
