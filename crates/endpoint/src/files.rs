//! The files between the runtime and the endpoint process.

use std::{
    collections::BTreeMap,
    fs, io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// A larger route file is not read: the largest real one is a few hundred bytes.
const LARGEST_ROUTE: u64 = 64 * 1024;

/// Route files named `{instance}@{ordinal}.json` are for a process that predates [`Route::members`]. Later ones skip them.
pub const ORDINAL_SEPARATOR: char = '@';

/// One instance's route as it should be: `routes/{instance}.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// The members that connections are passed to. None: connections are closed.
    pub backends: Vec<SocketAddr>,
    /// Those of the backends that get a new connection only if no other accepts it. They keep their connections.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub avoided: Vec<SocketAddr>,
    /// Members that serve and get no new connections, since they are about to end. Those that they have last until then; to
    /// any other former backend they last for [`Options::drain`](crate::Options).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parting: Vec<SocketAddr>,
    /// Where else clients connect, and which of them; nowhere where absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<Public>,
    /// Until when what clients send is held back; absent in normal service.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "hold")]
    pub pause: Option<Pause>,
    /// How often certificates of clients were revoked. Connections from before the last time are ended.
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
    /// From `listen` to `backends`, and nothing else.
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

/// A second address, at which only some are let in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Public {
    /// Where clients connect.
    pub listen: SocketAddr,
    /// Where they may come from. Connections from elsewhere are closed at once.
    pub allowed: Vec<IpNet>,
}

/// What clients send rests in their connections for a moment: a request that met a change of leader would be lost
/// by etcd without an answer, and its client would wait for seconds. Answers go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// Tells one pause from the next.
    pub number: u64,
    /// How long at most, in milliseconds: the process that asked for it may not be there any more to end it. The endpoint
    /// process holds for no longer than [`Self::LONGEST`], however much is asked for.
    pub milliseconds: u64,
    /// The member that is about to end, by its address: once it has said goodbye on each of its connections, no client
    /// needs to be held back any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaving: Option<SocketAddr>,
}

impl Pause {
    /// The longest pause, whatever is asked for. It stays below etcd's own timeout for a request, which is 7 seconds.
    pub const LONGEST: Duration = Duration::from_secs(5);

    /// How long it may last.
    pub fn length(&self) -> Duration {
        Duration::from_millis(self.milliseconds).min(Self::LONGEST)
    }
}

/// What holds for all instances: `limits.json`. Processes of earlier releases do not read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// Connections of one instance at a time.
    pub connections: usize,
}

/// What the endpoint process does now: `status.json`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Status {
    /// The process that wrote it. A file of an earlier process says nothing.
    pub pid: u32,
    /// Whether it answers by itself a connection that is ended without a word, so that asking whether it lives
    /// disturbs no member. Those of earlier releases did not.
    #[serde(default)]
    pub answers: bool,
    /// Whether it reads [`Route::members`].
    #[serde(default)]
    pub member_ports: bool,
    /// The name of the abstract socket that lists its clients. Earlier releases have none.
    #[serde(default)]
    pub clients_socket: Option<String>,
    /// By instance.
    pub routes: BTreeMap<String, RouteStatus>,
}

/// What is done for one instance.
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
    /// What is done about the public address; absent where there is none, and none is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<PublicStatus>,
    /// The member ports that it serves, or tries to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Member>,
    /// Whether one of them could not be opened.
    #[serde(default)]
    pub member_port_blocked: bool,
    /// The number of the last pause under which everything was quiesced: each request that had been passed on was
    /// answered, as far as bytes tell, and the connections to members that are no backends any more were ended.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "rested")]
    pub quiesced: Option<u64>,
    /// The last revocation for which connections from before were, or are being, ended. An earlier release does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocations: Option<u64>,
    /// Why it does not listen, or why its newest route file is not followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Connections now.
    pub connections: u64,
    /// How many there may be at a time; 0 where an earlier release does not say.
    #[serde(default)]
    pub limit: u64,
    /// Whether next to no more can come, or some were refused in the last minute.
    #[serde(default)]
    pub crowded: bool,
    /// The limit of open files, if connections were recently refused because of it.
    #[serde(default)]
    pub reached_file_limit: Option<u64>,
    /// Connections accepted since the process began.
    pub accepted: u64,
    /// Connections closed since there were too many.
    pub refused: u64,
    /// Connections closed since no backend accepted.
    pub failed: u64,
    /// Bytes from clients to members.
    pub bytes_in: u64,
    /// Bytes from members to clients.
    pub bytes_out: u64,
}

/// What is done about a public address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicStatus {
    /// Where it listens, or tries to, and which networks are let in.
    #[serde(flatten)]
    pub public: Public,
    /// Whether it listens.
    pub serving: bool,
    /// Why it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Connections closed at once since the process began: they came from a network that is not allowed.
    pub denied: u64,
}

/// The folder of the routes.
pub fn routes_dir(dir: &Path) -> PathBuf {
    dir.join("routes")
}

/// The route of one instance.
pub fn route_path(dir: &Path, instance: &str) -> PathBuf {
    routes_dir(dir).join(format!("{instance}.json"))
}

/// What holds for all routes.
pub fn limits_path(dir: &Path) -> PathBuf {
    dir.join("limits.json")
}

/// What the process says.
pub fn status_path(dir: &Path) -> PathBuf {
    dir.join("status.json")
}

/// Every route file by instance: the route, or why the file cannot be followed.
pub fn read_routes(dir: &Path) -> io::Result<BTreeMap<String, io::Result<Route>>> {
    let mut routes = BTreeMap::new();
    for entry in fs::read_dir(routes_dir(dir))? {
        let name = entry?.file_name();
        // Anything else is a file on its way (`.name.tmp`), or none of ours.
        let Some(instance) = name.to_str().and_then(|name| name.strip_suffix(".json")) else { continue };
        if instance.is_empty() || instance.starts_with('.') || instance.contains(ORDINAL_SEPARATOR) {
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

/// The route of one instance; `None` where there is none.
pub fn read_route(dir: &Path, instance: &str) -> io::Result<Option<Route>> {
    read_json(&route_path(dir, instance))
}

/// What holds for all routes; `None` where nothing was set.
pub fn read_limits(dir: &Path) -> io::Result<Option<Limits>> {
    read_json(&limits_path(dir))
}

/// What the process says; `None` where it said nothing yet.
pub fn read_status(dir: &Path) -> io::Result<Option<Status>> {
    read_json(&status_path(dir))
}

fn read_json<T: for<'de> Deserialize<'de>>(path: &Path) -> io::Result<Option<T>> {
    let read = || -> io::Result<T> {
        // The status of hundreds of instances is larger than a route, and written by our own process.
        if path.parent().is_some_and(|parent| parent.ends_with("routes")) && fs::metadata(path)?.len() > LARGEST_ROUTE {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("larger than {LARGEST_ROUTE} bytes")));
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
