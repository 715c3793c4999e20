//! The main loop of the endpoint process: holds the lock, applies the route files and writes the status.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    future::Future,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::Path,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use rustix::fs::{FlockOperation, flock};
use tokio::sync::Notify;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::{
    Error, Options, clients,
    files::{self, Limits, Route, Status},
    route::RouteServer,
    sockets,
    watch::Watch,
};

/// How soon a listener that could not be opened is tried again.
const LISTEN_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Serves the routes in `options.dir` until `shutdown` completes. Then stops accepting, drains the connections and
/// returns.
pub async fn run(options: Options, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
    let dir = options.dir.clone();
    let routes = files::routes_dir(&dir);
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&routes)
        .map_err(Error::io(format!("create {}", routes.display())))?;
    let _lock = lock(&dir)?;
    sockets::raise_descriptor_limit();
    let mut watch = Watch::new(&routes).map_err(Error::io(format!("watch {}", routes.display())))?;
    let (queries, clients_socket) =
        clients::listen().inspect_err(|error| warn!("clients cannot be listed: {error}")).ok().unzip();
    let mut server = Server {
        options,
        routes: BTreeMap::new(),
        closing: TaskTracker::new(),
        news: Arc::default(),
        written: None,
        clients_socket,
    };
    let news = Arc::clone(&server.news);
    let mut shutdown = pin!(shutdown);
    info!(dir = %dir.display(), "the endpoint process is serving");
    loop {
        server.apply_route_files().await;
        server.write_status().await;
        server.routes.values().for_each(|route| route.clients().sample(std::time::Instant::now()));
        let again = if server.routes.values().all(RouteServer::is_serving) {
            server.options.refresh
        } else {
            LISTEN_RETRY_DELAY
        };
        tokio::select! {
            () = &mut shutdown => break,
            changed = watch.changed() => if let Err(error) = changed {
                warn!("cannot watch {}: {error}; polling it every {again:?}", routes.display());
                tokio::time::sleep(again).await;
            },
            query = clients::accept(queries.as_ref()) => {
                let all = server.routes.iter().map(|(instance, route)| (instance.clone(), Arc::clone(route.clients())));
                // Errors are ignored here, because the querying process reports them.
                tokio::spawn(clients::respond(query, all.collect()));
            }
            () = news.notified() => {}
            () = tokio::time::sleep(again) => {}
        }
    }
    info!("the endpoint process is exiting");
    server.close().await;
    Ok(())
}

/// Takes the directory's lock. The kernel releases it when the file is closed, even after a crash.
fn lock(dir: &Path) -> Result<File, Error> {
    let path = dir.join("lock");
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(0o600)
        .open(&path)
        .map_err(Error::io(format!("open {}", path.display())))?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(Error::Locked { dir: dir.to_owned() }),
        Err(error) => Err(Error::io(format!("lock {}", path.display()))(error.into())),
    }
}

struct Server {
    options: Options,
    routes: BTreeMap<String, RouteServer>,
    closing: TaskTracker,
    /// Notified when the status changes without a change of the route files.
    news: Arc<Notify>,
    written: Option<Status>,
    clients_socket: Option<String>,
}

impl Server {
    /// Applies the route files and the limits.
    async fn apply_route_files(&mut self) {
        let dir = self.options.dir.clone();
        let read = move || files::read_routes(&dir).map(|routes| (routes, files::read_limits(&dir)));
        let read = tokio::task::spawn_blocking(read).await;
        let (wanted, limits) = match read.map_err(std::io::Error::from).flatten() {
            Ok(read) => read,
            Err(error) => {
                // Keep serving the current routes if the folder is briefly unreadable.
                warn!("cannot read the routes in {}: {error}", self.options.dir.display());
                return;
            }
        };
        let gone: Vec<_> = self.routes.keys().filter(|instance| !wanted.contains_key(*instance)).cloned().collect();
        for instance in gone {
            if let Some(route) = self.routes.remove(&instance) {
                info!(instance, "route closed");
                let draining = route.close(self.options.removal_drain).await;
                self.closing.spawn(draining);
            }
        }
        for (instance, route) in wanted {
            match route {
                Ok(route) => self.apply(&instance, route).await,
                Err(reason) => {
                    warn!(instance, "cannot apply the route file: {reason}");
                    if let Some(server) = self.routes.get_mut(&instance) {
                        server.reject_route_file(reason.to_string());
                    }
                }
            }
        }
        self.apply_limits(limits);
    }

    fn apply_limits(&mut self, limits: std::io::Result<Option<Limits>>) {
        match limits {
            Ok(limits) => {
                let limit = limits.map_or(self.options.max_connections, |limits| limits.connections);
                self.routes.values().for_each(|route| route.set_limit(limit));
            }
            // The previous limits stay in effect.
            Err(error) => warn!("cannot read the limits in {}: {error}", self.options.dir.display()),
        }
    }

    async fn apply(&mut self, instance: &str, route: Route) {
        let options = &self.options;
        let server = self.routes.entry(instance.to_owned()).or_insert_with(|| {
            info!(instance, listen = %route.listen, "route opened");
            RouteServer::new(instance, route.clone(), options)
        });
        server.apply(route, &self.news).await;
    }

    /// Writes the status file if the status has changed.
    async fn write_status(&mut self) {
        let routes = self.routes.iter().map(|(instance, route)| (instance.clone(), route.status())).collect();
        let status =
            Status { pid: std::process::id(), member_ports: true, clients_socket: self.clients_socket.clone(), routes };
        if self.written.as_ref() == Some(&status) {
            return;
        }
        let path = files::status_path(&self.options.dir);
        let text = serde_json::to_vec_pretty(&status).map_err(std::io::Error::from);
        let write = move || cetcd_host::files::write_atomically(&path, &text?, false);
        match tokio::task::spawn_blocking(write).await.map_err(std::io::Error::from).flatten() {
            Ok(()) => self.written = Some(status),
            Err(error) => warn!("cannot write the status in {}: {error}", self.options.dir.display()),
        }
    }

    async fn close(mut self) {
        // The shutdown signal may have arrived before the removal of the last route was noticed.
        self.apply_route_files().await;
        let routes = std::mem::take(&mut self.routes);
        for (_, route) in routes {
            let draining = route.close(self.options.drain).await;
            self.closing.spawn(draining);
        }
        self.write_status().await;
        self.closing.close();
        self.closing.wait().await;
    }
}
