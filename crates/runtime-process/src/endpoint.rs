//! Manages the host's endpoint process: writes its routes, and keeps it running while there are any.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::Duration,
};

use cetcd_core::{
    Backoff, Clock, InstanceId,
    observed::{ObservedPublic, Process, member_ports::ObservedPorts},
    recorded::internet::PublicRoute,
};
use cetcd_endpoint::files::{self as shared, Limits, Pause, Public, Route, RouteStatus, Status};
use rustix::process::Signal;
use tokio::{
    sync::{Mutex, Notify},
    time::Instant,
};
use tracing::warn;

use super::{
    CommandLine,
    changes::ExitNotifier,
    files,
    heartbeat::{self, CheckSchedule, HealthTracker},
    member::blocking,
    member_ports, peer_relays,
    supervised::SupervisedProcess,
};
use cetcd_runtime::{EndpointSpec, EndpointView, Error};

/// How long the process may take to apply a route file.
const ROUTE_APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the process may take to report on a public address.
const PUBLIC_STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// How often its status is polled during a wait.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The polling interval during a pause. It is short because clients are blocked.
const QUIESCE_POLL_INTERVAL: Duration = Duration::from_millis(3);

/// The maximum backoff before restarting a crash-looping process.
const MAX_RESTART_BACKOFF: Duration = Duration::from_secs(5);

/// The endpoint process and its routes.
pub struct Endpoint {
    command: CommandLine,
    session_wrapper: Option<CommandLine>,
    grace: Duration,
    limits: Limits,
    process: Arc<SupervisedProcess>,
    heartbeat: HealthTracker,
    changes: Arc<ExitNotifier>,
    ended: Arc<Notify>,
    /// Each pause uses the current time as its number.
    clock: Arc<dyn Clock>,
    /// Held during any change of the routes or the process.
    changing: Mutex<()>,
}

/// Reads the status file, unless a process other than `pid` wrote it.
fn read_status_of_pid(dir: &Path, pid: i32) -> Option<Status> {
    let status = shared::read_status(dir).ok().flatten();
    status.filter(|status| i64::from(status.pid) == i64::from(pid))
}

/// The absolute path of the endpoint's folder in a runtime's root. The endpoint's command line must name it.
pub fn endpoint_dir(root: &Path) -> PathBuf {
    std::path::absolute(root).unwrap_or_else(|_| root.to_owned()).join("endpoint")
}

impl Endpoint {
    /// Creates the handle for the runtime at `root`, without looking for a running process.
    pub fn new(
        root: &Path,
        command: CommandLine,
        session_wrapper: Option<CommandLine>,
        grace: Duration,
        limits: Limits,
        clock: Arc<dyn Clock>,
        changes: &Arc<ExitNotifier>,
    ) -> Arc<Self> {
        let dir = endpoint_dir(root);
        let log = dir.join("log").join("endpoint.log");
        let ended = Arc::new(Notify::new());
        let notify = Arc::clone(&ended);
        // Identify the process by its subcommand, because the next release may have another binary name.
        let program = command.arguments.first().cloned().unwrap_or_default();
        let report = move || notify.notify_one();
        Arc::new(Self {
            command,
            session_wrapper,
            grace,
            limits,
            process: SupervisedProcess::new("endpoint".to_owned(), program, dir, log, Arc::clone(&clock), report),
            heartbeat: HealthTracker::default(),
            clock,
            changes: Arc::clone(changes),
            ended,
            changing: Mutex::new(()),
        })
    }

    /// Adopts the process if it is running, and keeps it running from then on.
    pub fn supervise(self: &Arc<Self>, marked: &[cetcd_host::Marked]) {
        // If a running process is missed, it still holds the folder's lock. A second one exits at once, and the retry
        // finds the first.
        self.process.adopt_running(marked);
        // Trigger one check now, because the process may have exited while nothing was watching it.
        self.ended.notify_one();
        let ended = Arc::clone(&self.ended);
        cetcd_driver::spawn(keep_running(Arc::downgrade(self), ended));
        cetcd_driver::spawn(run_health_checks(Arc::downgrade(self)));
    }

    /// Runs one health check of the process, through a different route in each `round`. Returns the delay until the
    /// next.
    ///
    /// A process that misses too many checks is killed, and then restarted like any that exits.
    async fn check_health(&self, round: usize) -> Duration {
        let Some(pid) = self.process.pid() else { return CheckSchedule::NORMAL.every };
        let status = self.status(pid).await;
        if status.as_ref().is_some_and(|status| !status.member_ports) {
            self.stop_unsupported_process(pid).await;
            return CheckSchedule::NORMAL.every;
        }

        let rhythm = match &status {
            _ if cetcd_host::is_stopped(pid) => CheckSchedule::STOPPED,
            None => CheckSchedule::STARTING,
            Some(_) => CheckSchedule::NORMAL,
        };
        let begun = Instant::now();
        let answered = if let Some(status) = status {
            let serving: Vec<_> = status.routes.iter().filter(|(_, route)| route.serving).collect();
            let Some((instance, route)) = serving.get(round % serving.len().max(1)) else { return rhythm.every };
            match heartbeat::probe(route.listen, rhythm.within).await {
                Ok(answered) => answered || self.accepted_connections(pid, instance).await > route.accepted,
                Err(_) => return rhythm.every,
            }
        } else {
            tokio::time::sleep(rhythm.within).await;
            self.status(pid).await.is_some()
        };
        if !answered && begun.elapsed() > rhythm.within * 2 {
            // The check took far longer than its timeout, so our own process was stalled. Do not count it.
            return Duration::ZERO;
        }
        let misses = self.heartbeat.record_check(pid, answered);
        if answered {
            return rhythm.every;
        }
        if let Some(trouble) = self.heartbeat.describe_problem(pid) {
            for instance in self.routed_instances().await.unwrap_or_default() {
                self.changes.notify(&instance);
            }
            if misses >= rhythm.misses && self.process.pid() == Some(pid) {
                warn!("{trouble}; restarting it");
                if let Err(error) = self.process.signal(Signal::KILL) {
                    warn!("{error}");
                }
                return rhythm.every;
            }
        }
        Duration::ZERO
    }

    /// Stops a process that would ignore parts of its routes. It is then restarted like any that exits.
    async fn stop_unsupported_process(&self, pid: i32) {
        let _changing = self.changing.lock().await;
        if self.process.pid() != Some(pid) {
            return;
        }

        warn!(pid, "the endpoint process is from cetcd 0.1.0; restarting it, which makes all clients reconnect");
        if let Err(error) = self.process.stop(self.grace).await {
            warn!("{error}");
        }
        self.ended.notify_one();
    }

    /// The number of connections that the process reports as accepted for an instance.
    async fn accepted_connections(&self, pid: i32, instance: &str) -> u64 {
        let status = self.status(pid).await;
        status.and_then(|status| Some(status.routes.get(instance)?.accepted)).unwrap_or_default()
    }

    /// Describes the problem if the process is running but fails its health checks.
    fn health_problem(&self) -> Option<String> {
        self.heartbeat.describe_problem(self.process.pid()?)
    }

    /// Writes the route for `spec`, starts the process if necessary, and waits until the route is served.
    pub async fn ensure(&self, spec: &EndpointSpec) -> Result<(), Error> {
        let public =
            spec.public.as_ref().map(|public| Public { listen: public.listen, allowed: public.allowed.clone() });
        let (backends, parting) = (spec.backends.clone(), spec.parting.clone());
        let members = member_ports::to_file_entries(&spec.members);
        let mut route =
            Route { avoided: spec.avoided.clone(), parting, public, members, ..Route::new(spec.listen, backends) };
        {
            let _changing = self.changing.lock().await;
            route.revocations = self.read_route(&spec.instance).await?.map_or(0, |present| present.revocations);
            self.write_route(&spec.instance, &route).await?;
            let (dir, of, members) = (self.dir(), spec.instance.clone(), spec.members.clone());
            blocking(move || peer_relays::write(&dir, &of, &members))
                .await
                .map_err(Error::io("write the peer relays"))?;
            self.start().await?;
        }
        let mut last = None;
        let applied = async {
            loop {
                let (status, ports) = self.reported_status(&spec.instance, &route).await;
                let applied = status.as_ref().is_some_and(|status| status.serving && is_route_applied(status, &route));
                if applied
                    && ports.is_some_and(|ports| ports.routes.as_ref() == Some(&spec.members))
                    && self.health_problem().is_none()
                {
                    return;
                }
                last = status;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(ROUTE_APPLY_TIMEOUT, applied).await.is_ok() {
            // A timeout here is no failure, because the private address works without the public one.
            let _ = tokio::time::timeout(
                PUBLIC_STATUS_TIMEOUT,
                self.wait_for_public_address(&spec.instance, route.public.as_ref()),
            )
            .await;
            return Ok(());
        }
        let reason = match (last.and_then(|status| status.error), self.process.pid()) {
            (Some(reason), _) => reason,
            (None, Some(_)) => "it did not respond".to_owned(),
            (None, None) => "its process is not running".to_owned(),
        };
        Err(Error::Timeout {
            what: format!("the endpoint of {} did not listen on {} ({reason})", spec.instance, spec.listen),
            seconds: ROUTE_APPLY_TIMEOUT.as_secs(),
        })
    }

    /// Waits until the process's status shows this public address.
    async fn wait_for_public_address(&self, instance: &InstanceId, public: Option<&Public>) {
        while self
            .route_statuses()
            .await
            .remove(instance.as_str())
            .and_then(|said| said.public)
            .map(|said| said.public)
            .as_ref()
            != public
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Holds back the instance's client traffic, and waits until it has quiesced.
    pub async fn pause(
        &self,
        instance: &InstanceId,
        longest: Duration,
        leaving: Option<SocketAddr>,
    ) -> Result<(), Error> {
        let milliseconds = u64::try_from(longest.as_millis()).unwrap_or(u64::MAX);
        let number = u64::try_from(self.clock.now().as_microsecond()).unwrap_or_default();
        {
            let _changing = self.changing.lock().await;
            let Some(route) = self.read_route(instance).await? else { return Ok(()) };
            self.write_route(instance, &Route { pause: Some(Pause { number, milliseconds, leaving }), ..route })
                .await?;
        }
        let quiesced = async {
            while self.route_statuses().await.remove(instance.as_str()).and_then(|status| status.quiesced)
                != Some(number)
            {
                tokio::time::sleep(QUIESCE_POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(longest.min(Pause::MAX_DURATION), quiesced).await.map_err(|_| Error::Timeout {
            what: format!("the endpoint of {instance} did not finish its in-flight requests"),
            seconds: longest.as_secs(),
        })
    }

    /// Ends a pause.
    pub async fn resume(&self, instance: &InstanceId) -> Result<(), Error> {
        let _changing = self.changing.lock().await;
        match self.read_route(instance).await? {
            Some(route) if route.pause.is_some() => self.write_route(instance, &Route { pause: None, ..route }).await,
            _ => Ok(()),
        }
    }

    /// Closes the connections that predate revocation number `revocations`.
    pub async fn close_connections(&self, instance: &InstanceId, revocations: u64) -> Result<(), Error> {
        {
            let _changing = self.changing.lock().await;
            let Some(route) = self.read_route(instance).await? else { return Ok(()) };
            self.write_route(instance, &Route { revocations, ..route }).await?;
        }
        let begun = async {
            while self.route_statuses().await.remove(instance.as_str()).and_then(|said| said.revocations)
                != Some(revocations)
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(ROUTE_APPLY_TIMEOUT, begun).await.map_err(|_| Error::Timeout {
            what: format!("the endpoint of {instance} did not start closing its connections"),
            seconds: ROUTE_APPLY_TIMEOUT.as_secs(),
        })
    }

    /// Closes the route of an instance. Removing the last route stops the process.
    pub async fn remove(&self, instance: &InstanceId) -> Result<(), Error> {
        let _changing = self.changing.lock().await;
        let path = shared::route_path(&self.dir(), instance.as_str());
        let failed = Error::io(format!("remove {}", path.display()));
        let (dir, of) = (self.dir(), instance.clone());
        blocking(move || peer_relays::write(&dir, &of, &[]).and_then(|()| files::remove(&path)))
            .await
            .map_err(failed)?;
        if self.routed_instances().await?.is_empty() {
            self.process.stop(self.grace).await?;
            let dir = self.dir();
            let failed = Error::io(format!("remove {}", dir.display()));
            return blocking(move || files::remove_tree(&dir)).await.map_err(failed);
        }
        let closed = async {
            while self.process.pid().is_some() && self.route_statuses().await.contains_key(instance.as_str()) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(ROUTE_APPLY_TIMEOUT, closed).await.map_err(|_| Error::Timeout {
            what: format!("the endpoint of {instance} was not closed"),
            seconds: ROUTE_APPLY_TIMEOUT.as_secs(),
        })
    }

    /// Observes the route of an instance. Returns `None` if it has none.
    pub async fn observe_route(&self, instance: &InstanceId) -> Result<Option<EndpointView>, Error> {
        let Some(route) = self.read_route(instance).await? else { return Ok(None) };
        let (status, ports) = self.reported_status(instance, &route).await;
        let said = status.as_ref().and_then(|status| status.public.as_ref());
        let asked = route.public.as_ref().or(said.map(|said| &said.public));
        let public = asked.map(|asked| {
            let said = said.filter(|said| said.public == *asked);
            ObservedPublic {
                route: PublicRoute { listen: asked.listen, allowed: asked.allowed.clone() },
                serving: said.is_some_and(|said| said.serving),
                error: said.map_or_else(|| missing_public_status_message(status.as_ref()), |said| said.error.clone()),
            }
        });
        let denied = said.map_or(0, |said| said.denied);
        let listen = route.listen;
        let status = status.filter(|status| status.listen == listen);
        let trouble = self.health_problem().or_else(|| match &status {
            Some(status) if status.serving => None,
            Some(status) => status.error.clone(),
            None if self.process.pid().is_none() => Some("the endpoint process is not running".to_owned()),
            None => Some(format!("the endpoint process has not reported yet that it listens on {listen}")),
        });
        let connections = status.as_ref().map(|status| (status.connections, status.limit));
        Ok(Some(EndpointView {
            listen,
            serving: status.as_ref().is_some_and(|status| status.serving) && trouble.is_none(),
            crowded: status.as_ref().filter(|status| status.crowded).map(|status| (status.connections, status.limit)),
            busy: connections
                .filter(|&(open, limit)| open > cetcd_core::report::margin::connection_threshold(limit, true)),
            reached_file_limit: status.as_ref().and_then(|status| status.reached_file_limit),
            avoided: status.as_ref().map_or(Some(route.avoided), |status| status.avoided.clone()),
            draining: status.as_ref().map_or_default(|status| status.draining.clone()),
            revocations: status.as_ref().and_then(|status| status.revocations),
            backends: status.map_or(route.backends, |status| status.backends),
            trouble,
            public,
            denied,
            member_ports: ports.unwrap_or(ObservedPorts { routes: Some(Vec::new()), blocked: None }),
        }))
    }

    /// Returns the running process's status of a route, and of its member ports once it has applied them.
    async fn reported_status(
        &self,
        instance: &InstanceId,
        route: &Route,
    ) -> (Option<RouteStatus>, Option<ObservedPorts>) {
        let Some(pid) = self.process.pid() else { return (None, None) };
        let Some(mut status) = self.status(pid).await else { return (None, None) };
        let ports = member_ports::observe(instance, route, &status);
        (status.routes.remove(instance.as_str()), ports)
    }

    async fn read_route(&self, instance: &InstanceId) -> Result<Option<Route>, Error> {
        let (dir, of) = (self.dir(), instance.clone());
        let read = blocking(move || shared::read_route(&dir, of.as_str())).await;
        read.map_err(Error::io(format!("read the route of {instance}")))
    }

    async fn write_route(&self, instance: &InstanceId, route: &Route) -> Result<(), Error> {
        let (dir, path) = (self.dir(), shared::route_path(&self.dir(), instance.as_str()));
        let text = serde_json::to_vec(route).map_err(|error| Error::io("write a route")(error.into()))?;
        let failed = Error::io(format!("write {}", path.display()));
        let write = move || {
            files::private_dir(&shared::routes_dir(&dir))?;
            files::write_if_changed(&path, &text)
        };
        blocking(write).await.map_err(failed)
    }

    /// Every instance that has a route.
    pub async fn routed_instances(&self) -> Result<Vec<InstanceId>, Error> {
        let routes = shared::routes_dir(&self.dir());
        let failed = Error::io(format!("read {}", routes.display()));
        let names = blocking(move || files::list_names(&routes)).await.map_err(failed)?;
        Ok(names.iter().filter_map(|name| InstanceId::parse(name.strip_suffix(".json")?)).collect())
    }

    /// The path of the process's log.
    pub fn log_path(&self) -> &Path {
        self.process.log_path()
    }

    fn dir(&self) -> PathBuf {
        self.process.dir().to_owned()
    }

    /// Writes the connection limit for the process. On failure, the previous limit stays in effect.
    async fn write_limits(&self) {
        let (path, limits) = (shared::limits_path(&self.dir()), self.limits);
        let write = move || {
            let is_there = path.parent().is_some_and(Path::is_dir);
            if is_there { files::write_if_changed(&path, &serde_json::to_vec(&limits)?) } else { Ok(()) }
        };
        if let Err(error) = blocking(write).await {
            warn!("cannot write the limits of the endpoint: {error}");
        }
    }

    async fn start(&self) -> Result<(), Error> {
        let logs = self.dir().join("log");
        let failed = Error::io(format!("create {}", logs.display()));
        blocking(move || files::private_dir(&logs)).await.map_err(failed)?;
        self.write_limits().await;
        self.process.start(&self.command, self.session_wrapper.as_ref(), None).await.map(drop)
    }

    /// The status of each route. Empty if the process is not running or has not written a status yet.
    async fn route_statuses(&self) -> BTreeMap<String, RouteStatus> {
        match self.process.pid() {
            Some(pid) => self.status(pid).await.map_or_else(BTreeMap::new, |status| status.routes),
            None => BTreeMap::new(),
        }
    }

    /// The last status that the process `pid` wrote.
    async fn status(&self, pid: i32) -> Option<Status> {
        let dir = self.dir();
        blocking(move || Ok(read_status_of_pid(&dir, pid))).await.ok().flatten()
    }

    /// The status of the running process. Blocks briefly to read a small file.
    pub fn running_status(&self) -> Option<Status> {
        read_status_of_pid(&self.dir(), self.process.pid()?)
    }

    /// Reports the process's exit, and restarts it after a backoff if any route exists.
    async fn restart(&self) -> Result<(), Error> {
        if let Process::Exited { quick_exits, .. } = self.process.process_state() {
            for instance in self.routed_instances().await? {
                self.changes.notify(&instance);
            }
            tokio::time::sleep(restart_backoff(quick_exits)).await;
        }
        let _changing = self.changing.lock().await;
        if self.process.pid().is_some() || self.routed_instances().await?.is_empty() {
            return Ok(());
        }
        self.start().await
    }
}

/// Whether `status` shows that `route` is applied. The order of the backends is ignored.
fn is_route_applied(status: &RouteStatus, route: &Route) -> bool {
    let sorted = |backends: &[_]| {
        let mut backends = backends.to_vec();
        backends.sort_unstable();
        backends.dedup();
        backends
    };
    if status.avoided.as_ref().is_some_and(|avoided| *avoided != route.avoided) {
        return false;
    }
    let said = status.public.as_ref().map(|said| &said.public);
    let no_other = said.is_none() || said == route.public.as_ref();
    status.listen == route.listen && sorted(&status.backends) == sorted(&route.backends) && no_other
}

/// The message for a public address on which a running endpoint process has not reported.
fn missing_public_status_message(status: Option<&RouteStatus>) -> Option<String> {
    status?;
    Some("the endpoint process has not reported on the public address yet".to_owned())
}

fn restart_backoff(quick_exits: u32) -> Duration {
    match quick_exits {
        // Restart at once after the first quick exit. It may have been a kill, and clients are waiting.
        0 | 1 => Duration::ZERO,
        _ => Backoff::new(Duration::from_millis(200), MAX_RESTART_BACKOFF).pause(quick_exits - 2),
    }
}

async fn run_health_checks(endpoint: Weak<Endpoint>) {
    if let Some(endpoint) = endpoint.upgrade() {
        // An adopted process may have been started with other limits.
        endpoint.write_limits().await;
    }
    for round in 0.. {
        let Some(asked) = endpoint.upgrade() else { return };
        let pause = asked.check_health(round).await;
        drop(asked);
        tokio::time::sleep(pause).await;
    }
}

async fn keep_running(endpoint: Weak<Endpoint>, ended: Arc<Notify>) {
    loop {
        ended.notified().await;
        let Some(endpoint) = endpoint.upgrade() else { return };
        if let Err(error) = endpoint.restart().await {
            warn!("cannot start the endpoint process: {error}");
            let ended = Arc::clone(&ended);
            cetcd_driver::spawn(async move {
                tokio::time::sleep(MAX_RESTART_BACKOFF).await;
                ended.notify_one();
            });
        }
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        // Wakes the supervisor, which then finds that there is nothing left to supervise.
        self.ended.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_quick_end_costs_no_pause_and_no_number_of_them_a_long_one() {
        assert_eq!(restart_backoff(0), Duration::ZERO);
        assert_eq!(restart_backoff(1), Duration::ZERO);
        assert!(restart_backoff(2) < Duration::from_millis(500));
        assert_eq!(restart_backoff(u32::MAX), MAX_RESTART_BACKOFF);
    }
}
