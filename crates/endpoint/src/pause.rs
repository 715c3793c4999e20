//! One pause: shuts the gate, waits until what was under way is answered, and opens it again in time.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::Notify,
    task::AbortHandle,
    time::{Instant, sleep, sleep_until},
};

use crate::{backends::Farewell, files::Pause, gate::Gate, sockets};

/// Answers that are not followed by another for this long were the last ones.
const QUIET: Duration = Duration::from_millis(25);

/// How often it is checked.
const POLL_EVERY: Duration = Duration::from_millis(2);

/// Watches may bring events all the time: they are not waited for.
const NOISY: Duration = Duration::from_millis(120);

/// How long a member that accepts no more connections may take for its goodbyes. On some connections it never says any, as where
/// a client of the JSON gateway watches.
const GOODBYES: Duration = Duration::from_millis(200);

/// What is paused.
pub trait Pausable: Send + Sync + 'static {
    /// Its gate.
    fn gate(&self) -> &Gate;

    /// A count that moves with every byte that members answered.
    fn answered(&self) -> u64;

    /// The connections of a member that is about to end.
    fn farewell(&self, member: SocketAddr) -> Farewell;

    /// That member has said goodbye on them, or had the time for it.
    fn parted(&self, member: SocketAddr);
}

/// A pause that began. It ends by itself, and when this is dropped.
pub struct Paused {
    pause: Pause,
    quiesced: Arc<AtomicBool>,
    task: AbortHandle,
    over: Box<dyn Fn() + Send + Sync>,
}

impl Paused {
    /// Shuts the gate of `route`. `news` is notified once it is quiesced.
    pub fn begin<R: Pausable>(pause: Pause, route: Arc<R>, news: Arc<Notify>) -> Self {
        let end = Instant::now() + pause.length();
        route.gate().shut();
        let quiesced = Arc::new(AtomicBool::new(false));
        let (said, over) = (Arc::clone(&quiesced), Arc::clone(&route));
        let task = tokio::spawn(async move {
            let quiesce = async {
                quiet(route.as_ref()).await;
                said.store(true, Ordering::Release);
                news.notify_one();
                match pause.leaving {
                    Some(member) => goodbye(route.as_ref(), member).await,
                    None => sleep_until(end).await,
                }
            };
            let _ = tokio::time::timeout_at(end, quiesce).await;
            route.gate().open();
            if let Some(member) = pause.leaving {
                route.parted(member);
            }
        });
        Self { pause, quiesced, task: task.abort_handle(), over: Box::new(move || over.gate().open()) }
    }

    /// What was asked for.
    pub fn pause(&self) -> Pause {
        self.pause
    }

    /// Its number, once everything is at rest.
    pub fn quiesced(&self) -> Option<u64> {
        self.quiesced.load(Ordering::Acquire).then_some(self.pause.number)
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        self.task.abort();
        (self.over)();
    }
}

/// Waits until the member has said goodbye on each of its connections. It closes its port first: what it says before is an
/// answer that took long, and the next request would meet its end.
async fn goodbye(route: &impl Pausable, member: SocketAddr) {
    let mut farewell = route.farewell(member);
    loop {
        let later = route.farewell(member);
        if !sockets::is_listened_at(member) {
            break;
        }
        farewell = later;
        sleep(POLL_EVERY).await;
    }
    let said = async {
        while !farewell.is_said() {
            sleep(POLL_EVERY).await;
        }
    };
    let _ = tokio::time::timeout(GOODBYES, said).await;
}

/// Waits until no answer came for a while.
async fn quiet(route: &impl Pausable) {
    let begun = Instant::now();
    let (mut last, mut since) = (route.answered(), begun);
    while since.elapsed() < QUIET && begun.elapsed() < NOISY {
        sleep(POLL_EVERY).await;
        let answered = route.answered();
        if answered != last {
            (last, since) = (answered, Instant::now());
        }
    }
}
