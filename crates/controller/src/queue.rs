//! One queue for what is done for each instance again and again: as many at a time as are good for the machine, the urgent
//! first, and each instance at most once.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    future::Future,
    time::Duration,
};

use cetcd_core::InstanceId;
use tokio::{
    sync::watch,
    task::{Id, JoinSet},
    time::Instant,
};

/// The time that pauses are measured by. The simulation has no queue: it drives reconcilers itself.
#[expect(clippy::disallowed_methods, reason = "the one place in this crate that measures pauses")]
fn now() -> Instant {
    Instant::now()
}

/// The most that are done at the same time. Most of them wait for members, for the disk or for a download.
const MOST_AT_ONCE: usize = 512;

/// The most of those at which nothing is expected to differ: others never wait for them.
const MOST_STEADY: usize = 16;

/// What is done for one instance.
pub(crate) trait Work: Sized + Send + 'static {
    /// Does it once. Answers when to do it again, unless it is woken before.
    fn reconcile(&mut self) -> impl Future<Output = Again> + Send;

    /// It is woken: what it waited for may have come.
    fn woken(&mut self);
}

/// When to do something again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Again {
    /// After a pause, in which something is expected to change.
    After(Duration),
    /// After a pause, only to see that nothing has changed.
    Steady(Duration),
    /// Never: there is nothing left of it.
    Never,
}

/// How soon something is to be done that could be done now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    /// Something has changed or ended.
    Now,
    /// Something is under way.
    Soon,
    /// Nothing is expected to differ.
    Steady,
}

struct Job<W> {
    /// Absent while it is being done.
    work: Option<W>,
    /// Moves when it is woken, also while it is being done.
    woken: watch::Sender<u64>,
    /// How often it was woken when it was last begun.
    seen: u64,
    /// Where it stands in the queue, while it is not being done.
    place: Option<(Instant, Urgency)>,
    is_steady: bool,
}

/// The work of all instances.
pub(crate) struct Queue<W: Work> {
    jobs: BTreeMap<InstanceId, Job<W>>,
    /// What waits for its time.
    later: BTreeSet<(Instant, Urgency, InstanceId)>,
    /// What could be done now.
    ready: BTreeSet<(Urgency, Instant, InstanceId)>,
    running: JoinSet<(W, Again)>,
    /// Which task does what.
    tasks: HashMap<Id, InstanceId>,
    steady: usize,
}

impl<W: Work> Queue<W> {
    pub fn new() -> Self {
        Self {
            jobs: BTreeMap::new(),
            later: BTreeSet::new(),
            ready: BTreeSet::new(),
            running: JoinSet::new(),
            tasks: HashMap::new(),
            steady: 0,
        }
    }

    /// Whether it has work for the instance.
    pub fn has(&self, id: &InstanceId) -> bool {
        self.jobs.contains_key(id)
    }

    /// Adds work for an instance that has none, to be done at once. It is given what moves when it is woken.
    pub fn add(&mut self, id: InstanceId, work: impl FnOnce(watch::Receiver<u64>) -> W) {
        let woken = watch::Sender::new(0);
        let work = Some(work(woken.subscribe()));
        self.jobs.insert(id.clone(), Job { work, woken, seen: 0, place: None, is_steady: false });
        self.place(&id, now(), Urgency::Now);
    }

    /// Something has changed for the instance: its work is done next, and once more where it is being done.
    pub fn wake(&mut self, id: &InstanceId) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        job.woken.send_modify(|count| *count += 1);
        if let Some(work) = &mut job.work {
            work.woken();
            self.place(id, now(), Urgency::Now);
        }
    }

    /// The same for all.
    pub fn wake_all(&mut self) {
        let all: Vec<InstanceId> = self.jobs.keys().cloned().collect();
        for id in &all {
            self.wake(id);
        }
    }

    fn place(&mut self, id: &InstanceId, at: Instant, urgency: Urgency) {
        let Some(job) = self.jobs.get_mut(id) else { return };
        if let Some((at, urgency)) = job.place.replace((at, urgency)) {
            self.later.remove(&(at, urgency, id.clone()));
            self.ready.remove(&(urgency, at, id.clone()));
        }
        if at <= now() {
            self.ready.insert((urgency, at, id.clone()));
        } else {
            self.later.insert((at, urgency, id.clone()));
        }
    }

    /// Begins what can be done now.
    fn begin(&mut self) {
        let begun = now();
        while let Some((at, urgency, id)) = self.later.pop_first() {
            if at > begun {
                self.later.insert((at, urgency, id));
                break;
            }
            self.ready.insert((urgency, at, id));
        }
        while self.running.len() < MOST_AT_ONCE
            && let Some((urgency, at, id)) = self.ready.pop_first()
        {
            let is_steady = urgency == Urgency::Steady;
            if is_steady && self.steady >= MOST_STEADY {
                self.ready.insert((urgency, at, id));
                break;
            }
            let Some(job) = self.jobs.get_mut(&id) else { continue };
            let Some(mut work) = job.work.take() else { continue };
            (job.place, job.is_steady, job.seen) = (None, is_steady, *job.woken.borrow());
            self.steady += usize::from(is_steady);
            let task = self.running.spawn(async move {
                let again = work.reconcile().await;
                (work, again)
            });
            self.tasks.insert(task.id(), id);
        }
    }

    /// Goes on until the work for one instance was done once, and answers for which. May be dropped at any moment.
    pub async fn next(&mut self) -> InstanceId {
        loop {
            self.begin();
            let due = self.later.first().map(|(at, ..)| *at);
            let time = async {
                match due {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let done = tokio::select! {
                Some(done) = self.running.join_next_with_id() => done,
                () = time => continue,
            };
            if let Some(id) = self.done(done) {
                return id;
            }
        }
    }

    fn done(&mut self, done: Result<(Id, (W, Again)), tokio::task::JoinError>) -> Option<InstanceId> {
        let task = done.as_ref().map_or_else(tokio::task::JoinError::id, |(task, _)| *task);
        let id = self.tasks.remove(&task)?;
        let job = self.jobs.get_mut(&id)?;
        self.steady -= usize::from(job.is_steady);
        let (mut work, again) = match done {
            Ok((_, done)) => done,
            Err(error) => {
                tracing::error!(instance = %id, %error, "work on an instance was interrupted; it will be retried");
                self.jobs.remove(&id);
                return Some(id);
            }
        };
        let was_woken = *job.woken.borrow() != job.seen;
        let (pause, urgency) = match again {
            Again::Never => {
                self.jobs.remove(&id);
                return Some(id);
            }
            Again::After(pause) => (pause, Urgency::Soon),
            Again::Steady(pause) => (pause, Urgency::Steady),
        };
        if was_woken {
            work.woken();
        }
        job.work = Some(work);
        if was_woken {
            self.place(&id, now(), Urgency::Now);
        } else {
            self.place(&id, now() + pause, urgency);
        }
        Some(id)
    }

    /// Ends all that is being done.
    pub async fn stop(mut self) {
        self.running.shutdown().await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use tokio::sync::Semaphore;

    use super::*;

    /// Work that waits for leave to end, and counts.
    struct Counted {
        leave: Arc<Semaphore>,
        begun: Arc<AtomicUsize>,
        again: Again,
    }

    impl Work for Counted {
        async fn reconcile(&mut self) -> Again {
            self.begun.fetch_add(1, Ordering::Relaxed);
            self.leave.acquire().await.unwrap().forget();
            self.again
        }

        fn woken(&mut self) {}
    }

    fn id(number: usize) -> InstanceId {
        InstanceId::parse(&format!("etcd-{number:08}")).unwrap()
    }

    struct Bench {
        queue: Queue<Counted>,
        leave: Arc<Semaphore>,
        begun: Arc<AtomicUsize>,
    }

    impl Bench {
        /// So many instances, whose work was done once.
        async fn with(count: usize, again: Again) -> Self {
            let (leave, begun) = (Arc::new(Semaphore::new(count)), Arc::new(AtomicUsize::new(0)));
            let mut queue = Queue::new();
            for number in 0..count {
                queue.add(id(number), |_| Counted { leave: Arc::clone(&leave), begun: Arc::clone(&begun), again });
            }
            for _ in 0..count {
                queue.next().await;
            }
            begun.store(0, Ordering::Relaxed);
            Self { queue, leave, begun }
        }

        /// How much is begun when nothing more can be.
        async fn begun(&mut self) -> usize {
            let rest = tokio::time::timeout(Duration::from_secs(1), self.queue.next()).await;
            assert!(rest.is_err(), "nothing has leave to end");
            self.begun.load(Ordering::Relaxed)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn steady_work_is_done_a_few_at_a_time_and_urgent_work_does_not_wait_for_it() {
        let mut bench = Bench::with(50, Again::Steady(Duration::ZERO)).await;
        assert_eq!(bench.begun().await, MOST_STEADY);
        bench.queue.wake(&id(49));
        assert_eq!(bench.begun().await, MOST_STEADY + 1);
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_woken_while_it_is_done_is_done_once_more_at_once() {
        let hour = Duration::from_secs(3600);
        let mut bench = Bench::with(1, Again::After(hour)).await;
        assert_eq!(bench.begun().await, 0, "it rests");
        bench.queue.wake(&id(0));
        assert_eq!(bench.begun().await, 1);
        bench.queue.wake(&id(0));
        bench.queue.wake(&id(0));
        assert_eq!(bench.begun().await, 1, "never twice at a time");
        bench.leave.add_permits(1);
        assert_eq!(bench.queue.next().await, id(0));
        assert_eq!(bench.begun().await, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn work_that_a_fault_cuts_off_leaves_the_queue_and_can_begin_again() {
        let mut bench = Bench::with(MOST_STEADY, Again::Steady(Duration::ZERO)).await;
        // Work that asks for leave panics from now on.
        bench.leave.close();
        for _ in 0..MOST_STEADY {
            let cut_off = bench.queue.next().await;
            assert!(!bench.queue.has(&cut_off));
        }
        let (leave, begun) = (Arc::new(Semaphore::new(1)), Arc::new(AtomicUsize::new(0)));
        let again = Again::Steady(Duration::ZERO);
        bench.queue.add(id(0), |_| Counted { leave, begun: Arc::clone(&begun), again });
        assert_eq!(bench.queue.next().await, id(0), "none of those that were cut off takes its place");
        assert_eq!(begun.load(Ordering::Relaxed), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn work_that_is_over_leaves_the_queue() {
        let bench = Bench::with(1, Again::Never).await;
        assert!(!bench.queue.has(&id(0)));
    }
}
