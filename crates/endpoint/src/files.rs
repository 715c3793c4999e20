//! The files through which the runtime configures the endpoint process, and reads its status.

use std::{
    collections::BTreeMap,
    fs, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// The maximum size of a route file. Real ones have a few hundred bytes.
const MAX_ROUTE_FILE_BYTES: u64 = 64 * 1024;

/// The desired route of one instance, stored in `routes/{instance}.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// The members that receive connections. If the list is empty, connections are closed.
    pub backends: Vec<SocketAddr>,
    /// Those of the backends that get a new connection only if no other accepts it. They keep their connections.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub avoided: Vec<SocketAddr>,
    /// Members that are about to stop. They get no new connections, and keep their existing ones until they shut down.
    ///
    /// Connections to any other removed backend are closed after [`Options::drain`](crate::Options).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parting: Vec<SocketAddr>,
    /// The public address and its allowed networks, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<Public>,
    /// A request to hold back client traffic. `None` in normal operation.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "hold")]
    pub pause: Option<Pause>,
    /// Changes with each revocation of a certificate or of other access. Connections that predate the last change are
    /// closed.
    #[serde(default)]
    pub revocations: u64,
    /// The ports that lead to one member each, by ordinal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Member>,
}

/// The ports of one ordinal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The port on the route's own IP address.
    pub private: Option<u16>,
    /// The port on the public IP address, if the route has one.
    pub public: Option<u16>,
    /// The member, whether or not it is healthy. Without one, the ports lead to the route's backends.
    pub backend: Option<SocketAddr>,
}

impl Route {
    /// Creates a route from `listen` to `backends`, with no other features.
    pub fn new(listen: SocketAddr, backends: Vec<SocketAddr>) -> Self {
        Self {
            listen,
            backends,
            avoided: Vec::new(),
            parting: Vec::new(),
            public: None,
            pause: None,
            revocations: 0,
            members: Vec::new(),
        }
    }
}

/// A second address that admits only clients from the allowed networks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Public {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// The allowed client networks. Connections from elsewhere are closed at once.
    pub allowed: Vec<IpNet>,
}

/// A short pause during which the endpoint stops reading from clients, while responses still flow.
///
/// etcd drops a request that coincides with a leader change without responding, so its client would wait for seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// Distinguishes this pause from the previous one.
    pub number: u64,
    /// The maximum length in milliseconds, in case the requester crashes before ending the pause. It is capped at
    /// [`Self::MAX_DURATION`].
    pub milliseconds: u64,
    /// The member that is about to stop. The pause ends once it has announced its shutdown on all its connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaving: Option<SocketAddr>,
}

impl Pause {
    /// The longest possible pause. It is below etcd's own request timeout of 7 seconds.
    pub const MAX_DURATION: Duration = Duration::from_secs(5);

    /// The maximum length of this pause.
    pub fn max_duration(&self) -> Duration {
        Duration::from_millis(self.milliseconds).min(Self::MAX_DURATION)
    }
}

/// The limits for all instances, stored in `limits.json`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The maximum number of concurrent connections per instance.
    pub connections: usize,
}

/// The current state of the endpoint process, stored in `status.json`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Status {
    /// The process that wrote the file. Ignore a file from an earlier process.
    pub pid: u32,
    /// Whether it reads [`Route::members`]. The runtime replaces a process that does not.
    #[serde(default)]
    pub member_ports: bool,
    /// The name of the abstract socket that lists its clients, unless that could not be opened.
    #[serde(default)]
    pub clients_socket: Option<String>,
    /// The status of each instance's route.
    pub routes: BTreeMap<String, RouteStatus>,
}

/// The status of one instance's route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteStatus {
    /// Where it listens, or tries to.
    pub listen: SocketAddr,
    /// Where it passes connections to.
    pub backends: Vec<SocketAddr>,
    /// See [`Route::avoided`]. `None` from an earlier release, which ignores that list.
    #[serde(default)]
    pub avoided: Option<Vec<SocketAddr>>,
    /// Former and avoided backends that still have clients. An earlier release does not report them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub draining: Vec<SocketAddr>,
    /// Whether it listens.
    pub serving: bool,
    /// The status of the public address, if the route has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<PublicStatus>,
    /// The member ports that it serves, or tries to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Member>,
    /// Whether one of them could not be opened.
    #[serde(default)]
    pub member_port_blocked: bool,
    /// The number of the pause that has quiesced. Judging by the traffic, all forwarded requests have been answered.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "rested")]
    pub quiesced: Option<u64>,
    /// The last revocation whose older connections have been, or are being, closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocations: Option<u64>,
    /// Why the route is not listening, or why its newest route file was rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The number of open connections.
    pub connections: u64,
    /// The connection limit.
    #[serde(default)]
    pub limit: u64,
    /// Whether the route is close to its connection limit, or refused a connection in the last minute.
    #[serde(default)]
    pub crowded: bool,
    /// The limit of open files, if connections were recently refused because of it.
    #[serde(default)]
    pub reached_file_limit: Option<u64>,
    /// Connections accepted since the process started.
    pub accepted: u64,
    /// Connections closed because there were too many.
    pub refused: u64,
    /// Connections closed because no backend accepted them.
    pub failed: u64,
    /// Bytes from clients to members.
    pub bytes_in: u64,
    /// Bytes from members to clients.
    pub bytes_out: u64,
}

/// The status of a public address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicStatus {
    /// The address that it listens on, or tries to, and the allowed networks.
    #[serde(flatten)]
    pub public: Public,
    /// Whether it listens.
    pub serving: bool,
    /// Why it is not listening.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Connections denied because of their network, since the process started.
    pub denied: u64,
}

/// The path of the folder with the route files.
pub fn routes_dir(dir: &Path) -> PathBuf {
    dir.join("routes")
}

/// The path of one instance's route file.
pub fn route_path(dir: &Path, instance: &str) -> PathBuf {
    routes_dir(dir).join(format!("{instance}.json"))
}

/// The path of the limits file.
pub fn limits_path(dir: &Path) -> PathBuf {
    dir.join("limits.json")
}

/// The path of the status file.
pub fn status_path(dir: &Path) -> PathBuf {
    dir.join("status.json")
}

/// Reads all route files, and returns each instance's route or the error from reading it.
pub fn read_routes(dir: &Path) -> io::Result<BTreeMap<String, io::Result<Route>>> {
    let mut routes = BTreeMap::new();
    for entry in fs::read_dir(routes_dir(dir))? {
        let name = entry?.file_name();
        // Skip temporary files (`.name.tmp`), unrelated ones, and the `{instance}@{ordinal}.json` that releases up to
        // 0.7.0 may have left. Those would take the members' ports.
        let Some(instance) = name.to_str().and_then(|name| name.strip_suffix(".json")) else { continue };
        if instance.is_empty() || instance.starts_with('.') || instance.contains('@') {
            continue;
        }
        match read_route(dir, instance) {
            Ok(Some(route)) => drop(routes.insert(instance.to_owned(), Ok(route))),
            Ok(None) => {}
            Err(error) => drop(routes.insert(instance.to_owned(), Err(error))),
        }
    }
    Ok(routes)
}

/// Reads one instance's route, if it has one.
pub fn read_route(dir: &Path, instance: &str) -> io::Result<Option<Route>> {
    read_json(&route_path(dir, instance))
}

/// Reads the limits, if any were set.
pub fn read_limits(dir: &Path) -> io::Result<Option<Limits>> {
    read_json(&limits_path(dir))
}

/// Reads the status, if the process has written one.
pub fn read_status(dir: &Path) -> io::Result<Option<Status>> {
    read_json(&status_path(dir))
}

fn read_json<T: for<'de> Deserialize<'de>>(path: &Path) -> io::Result<Option<T>> {
    let read = || -> io::Result<T> {
        // Limit only route files. The status can be larger with hundreds of instances, and our own process writes it.
        if path.parent().is_some_and(|parent| parent.ends_with("routes"))
            && fs::metadata(path)?.len() > MAX_ROUTE_FILE_BYTES
        {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("larger than {MAX_ROUTE_FILE_BYTES} bytes"),
            ));
        }
        Ok(serde_json::from_slice(&fs::read(path)?)?)
    };
    match read() {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_malformed_or_oversize_route_is_reported_and_the_others_are_read() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(routes_dir(dir.path())).unwrap();
        let route = Route::new(([127, 0, 0, 1], 1).into(), vec![]);
        fs::write(route_path(dir.path(), "good"), serde_json::to_vec(&route).unwrap()).unwrap();
        fs::write(route_path(dir.path(), "bad"), "{").unwrap();
        fs::write(route_path(dir.path(), "big"), vec![b' '; 70_000]).unwrap();
        fs::write(routes_dir(dir.path()).join(".good.json.tmp"), "{").unwrap();
        let routes = read_routes(dir.path()).unwrap();
        assert_eq!(routes.len(), 3);
        assert_eq!(routes["good"].as_ref().unwrap(), &route);
        assert!(routes["bad"].is_err() && routes["big"].is_err());
    }
}
