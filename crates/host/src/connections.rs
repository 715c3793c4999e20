//! Asks the kernel when a process last received data from the servers that it has connected to. See sock_diag(7).

use std::time::Duration;

/// For each address that the process has an outgoing connection to, returns the time since data last arrived from it.
///
/// Connections to itself are left out. Returns `None` if the system does not report this. Blocks.
pub fn peer_idle_times(pid: i32) -> Option<Vec<Duration>> {
    #[cfg(target_os = "linux")]
    return linux::silences(pid).ok();
    #[cfg(not(target_os = "linux"))]
    None
}

#[cfg(target_os = "linux")]
mod linux {
    use std::{
        collections::{BTreeMap, BTreeSet},
        fs::File,
        io::{self, Read, Write},
        net::{IpAddr, SocketAddr},
        time::Duration,
    };

    use rustix::net::{AddressFamily, SocketFlags, SocketType, netlink, socket_with, sockopt};

    use crate::open_files::socket_inodes;

    const AF_INET: u8 = 2;
    const AF_INET6: u8 = 10;
    const IPPROTO_TCP: u8 = 6;
    const TCP_ESTABLISHED: u8 = 1;
    const TCP_LISTEN: u8 = 10;

    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLMSG_DONE: u16 = 3;
    /// `NLM_F_REQUEST | NLM_F_DUMP`.
    const DUMP_REQUEST_FLAGS: u16 = 0x301;
    /// The attribute that contains `struct tcp_info`.
    const INET_DIAG_INFO: u16 = 2;

    /// The sizes of `struct nlmsghdr`, of a whole request, and of `struct inet_diag_msg`.
    const HEADER_BYTES: usize = 16;
    const REQUEST_BYTES: u32 = 72;
    const DIAG_MESSAGE_BYTES: usize = 72;
    /// The offset of `tcpi_last_data_recv` in `struct tcp_info`.
    const LAST_DATA_RECV_OFFSET: usize = 52;

    /// The kernel sends a dump in parts of at most 32 KiB.
    const BUFFER_BYTES: usize = 64 << 10;
    const TIMEOUT: Duration = Duration::from_secs(1);

    struct Socket {
        listens: bool,
        local: SocketAddr,
        remote: SocketAddr,
        inode: u32,
        silence: Option<Duration>,
    }

    pub fn silences(pid: i32) -> io::Result<Vec<Duration>> {
        let inodes = socket_inodes(pid)?;
        let mut own = dump_tcp_sockets(AF_INET, &inodes)?;
        // The host may have no IPv6.
        own.extend(dump_tcp_sockets(AF_INET6, &inodes).unwrap_or_default());

        let listening: BTreeSet<u16> = own.iter().filter(|one| one.listens).map(|one| one.local.port()).collect();
        let ends: BTreeSet<_> = own.iter().map(|one| (one.local, one.remote)).collect();
        let is_dialled =
            |one: &&Socket| !listening.contains(&one.local.port()) && !ends.contains(&(one.remote, one.local));

        let mut shortest = BTreeMap::new();
        for socket in own.iter().filter(is_dialled) {
            let silence = socket.silence.ok_or(io::ErrorKind::Unsupported)?;
            let known = shortest.entry(socket.remote).or_insert(silence);
            *known = silence.min(*known);
        }
        // If no listener is found, the server is in another network namespace, which the dump does not cover.
        if listening.is_empty() { Err(io::ErrorKind::NotFound.into()) } else { Ok(shortest.into_values().collect()) }
    }

    /// The established and the listening TCP sockets that have one of these inodes.
    fn dump_tcp_sockets(family: u8, inodes: &BTreeSet<u32>) -> io::Result<Vec<Socket>> {
        let socket =
            socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(netlink::SOCK_DIAG))?;
        sockopt::set_socket_timeout(&socket, sockopt::Timeout::Recv, Some(TIMEOUT))?;
        let mut kernel = File::from(socket);
        kernel.write_all(&build_dump_request(family))?;

        let mut buffer = vec![0; BUFFER_BYTES];
        let mut sockets = Vec::new();
        loop {
            let length = kernel.read(&mut buffer)?;
            let mut rest = &buffer[..length];
            loop {
                let (kind, body) = next_message(&mut rest).ok_or(io::ErrorKind::InvalidData)?;
                match kind {
                    NLMSG_DONE => return Ok(sockets),
                    SOCK_DIAG_BY_FAMILY => sockets.extend(parse(body).filter(|one| inodes.contains(&one.inode))),
                    _ => return Err(io::ErrorKind::Unsupported.into()),
                }
                if rest.is_empty() {
                    break;
                }
            }
        }
    }

    fn build_dump_request(family: u8) -> Vec<u8> {
        let states: u32 = (1 << TCP_ESTABLISHED) | (1 << TCP_LISTEN);
        let mut bytes = Vec::new();
        bytes.extend(REQUEST_BYTES.to_ne_bytes());
        bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        bytes.extend(DUMP_REQUEST_FLAGS.to_ne_bytes());
        bytes.resize(HEADER_BYTES, 0);

        bytes.extend([family, IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0]);
        bytes.extend(states.to_ne_bytes());
        bytes.resize(REQUEST_BYTES as usize, 0);
        bytes
    }

    /// Takes one message from `rest`, and returns its type and its body.
    fn next_message<'a>(rest: &mut &'a [u8]) -> Option<(u16, &'a [u8])> {
        let length = u32::from_ne_bytes(bytes_at(rest, 0)?) as usize;
        let kind = u16::from_ne_bytes(bytes_at(rest, 4)?);
        let body = rest.get(HEADER_BYTES..length)?;
        *rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, body))
    }

    /// Reads `struct inet_diag_msg` and its attributes.
    fn parse(body: &[u8]) -> Option<Socket> {
        let [family, state] = bytes_at(body, 0)?;
        let address = |port_at, ip_at| {
            let ip = match family {
                AF_INET => IpAddr::from(bytes_at::<4>(body, ip_at)?),
                _ => IpAddr::from(bytes_at::<16>(body, ip_at)?).to_canonical(),
            };
            Some(SocketAddr::new(ip, u16::from_be_bytes(bytes_at(body, port_at)?)))
        };
        let info = find_attribute(body.get(DIAG_MESSAGE_BYTES..)?, INET_DIAG_INFO);
        let millis = info.and_then(|info| bytes_at(info, LAST_DATA_RECV_OFFSET)).map(u32::from_ne_bytes);

        Some(Socket {
            listens: state == TCP_LISTEN,
            local: address(4, 8)?,
            remote: address(6, 24)?,
            inode: u32::from_ne_bytes(bytes_at(body, 68)?),
            silence: millis.map(|millis| Duration::from_millis(millis.into())),
        })
    }

    fn find_attribute(mut rest: &[u8], wanted: u16) -> Option<&[u8]> {
        loop {
            let length = usize::from(u16::from_ne_bytes(bytes_at(rest, 0)?));
            let value = rest.get(4..length)?;
            if u16::from_ne_bytes(bytes_at(rest, 2)?) == wanted {
                return Some(value);
            }
            rest = rest.get(length.next_multiple_of(4)..)?;
        }
    }

    fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
        bytes.get(offset..)?.first_chunk().copied()
    }

    #[cfg(test)]
    mod tests {
        #![allow(clippy::unwrap_used)]

        use std::{
            net::{TcpListener, TcpStream},
            os::fd::OwnedFd,
            process::Command,
        };

        use super::*;

        #[test]
        fn only_servers_that_the_process_has_dialled_count() {
            let [own, peer] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
            let to_peer = TcpStream::connect(peer.local_addr().unwrap()).unwrap();
            let _client = TcpStream::connect(own.local_addr().unwrap()).unwrap();
            let from_client = own.accept().unwrap().0;

            let mut child = Command::new("sleep")
                .arg("60")
                .stdin(OwnedFd::from(own))
                .stdout(OwnedFd::from(to_peer))
                .stderr(OwnedFd::from(from_client))
                .spawn()
                .unwrap();
            let found = silences(child.id().cast_signed());
            child.kill().unwrap();
            child.wait().unwrap();

            assert!(matches!(found.unwrap()[..], [silence] if silence < Duration::from_mins(1)));
        }
    }
}
