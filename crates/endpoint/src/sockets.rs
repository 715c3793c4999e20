//! Socket options of both sides of a connection.

use std::{
    io::{self, ErrorKind},
    net::SocketAddr,
    time::Duration,
};

use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// A peer that vanished without a word is noticed after idle + 3 intervals: one minute.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 3;

/// How long another machine may leave bytes unacknowledged.
#[cfg(target_os = "linux")]
const UNACKNOWLEDGED_MILLIS: u32 = 3000;

/// How many connections may wait to be accepted, where the system allows as many. A client that finds the queue full tries
/// again after a second.
const BACKLOG: u32 = 4096;

/// Listens where one client that opens thousands of connections at once leaves room for others.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Small messages go out at once, and a dead peer is noticed. What the system refuses is left as it is: the
/// connection works without.
pub fn tune(stream: &TcpStream) {
    let _ = stream.set_nodelay(true);
    let _ = sockopt::set_socket_keepalive(stream, true);
    let _ = sockopt::set_tcp_keepidle(stream, KEEPALIVE_IDLE);
    let _ = sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL);
    let _ = sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES);
}

/// The same for a connection to a member. It ends soon where the member's machine is cut off: the client's own connection is
/// well, so the client cannot tell.
pub fn tune_for_member(stream: &TcpStream) {
    tune(stream);
    #[cfg(target_os = "linux")]
    if stream.peer_addr().is_ok_and(|member| !member.ip().is_loopback()) {
        let _ = sockopt::set_tcp_user_timeout(stream, UNACKNOWLEDGED_MILLIS);
    }
}

/// Whether a process of this machine listens there, without a connection that it would have to answer. False where
/// that cannot be seen, as of another machine.
pub fn is_listened_at(address: SocketAddr) -> bool {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    // Open connections take no address from a socket that reuses it, and one that listens does.
    let bound = socket.and_then(|socket| socket.set_reuseaddr(true).and_then(|()| socket.bind(address)));
    bound.is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Lets this process have as many descriptors as the system allows: every connection takes one, and one more where it is passed on.
pub fn raise_descriptor_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
}
