//! Admission of connections: where a connection and its requests come from, and when there is a place for it.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use cetcd_endpoint::places::{Place, Places};
use http::HeaderMap;
use ipnet::IpNet;
use ppp::{HeaderResult, PartialResult, v1, v2};
use tokio::{io::AsyncReadExt, net::TcpStream, sync::Mutex};

/// How often a connection that waits looks for a place, and for the rest of a proxy's header.
const POLL_EVERY: Duration = Duration::from_millis(10);
/// How long a proxy may take to name the client that it connects for: it sends that at once.
const SAID_WITHIN: Duration = Duration::from_secs(5);
/// The longest header of the PROXY protocol that is read, in bytes: addresses, and notes that are skipped.
const LONGEST: usize = 2048;
/// How a header of the PROXY protocol begins, in its two versions.
const BEGINNINGS: [&[u8]; 2] = [b"PROXY ", b"\r\n\r\n\0\r\nQUIT\n"];

/// The places for connections, and the proxies that are believed.
#[derive(Debug, Clone)]
pub(crate) struct Entrance {
    places: Arc<Places>,
    /// A connection that waits for a place takes one of as many here, so that one address cannot fill the queue either.
    door: Arc<Places>,
    /// Held by the one connection that looks for a place, of all from sources that have many: a thousand that look would keep
    /// the others waiting.
    first_in_line: Arc<Mutex<()>>,
    proxies: Arc<[IpNet]>,
}

impl Entrance {
    pub(crate) fn new(connections: usize, proxies: &[IpNet]) -> Self {
        let connections = connections.max(1);
        Self {
            places: Places::new(connections),
            door: Places::new(connections),
            first_in_line: Arc::default(),
            proxies: proxies.into(),
        }
    }

    /// Waits for a place, and tells where the connection comes from; `None` where it is to be closed.
    pub(crate) async fn admit(&self, stream: &mut TcpStream, peer: SocketAddr) -> Option<(Place, IpAddr)> {
        let mut source = peer.ip().to_canonical();
        if is_among(&self.proxies, source) {
            let said = tokio::time::timeout(SAID_WITHIN, announced(stream)).await;
            source = said.ok()?.ok()?.unwrap_or(source);
        }
        let waiting = self.door.take(source)?;
        let place = async {
            let _first = if self.places.has_few(source) { None } else { Some(self.first_in_line.lock().await) };
            loop {
                match self.places.take(source) {
                    Some(place) => return place,
                    None => tokio::time::sleep(POLL_EVERY).await,
                }
            }
        };
        tokio::select! {
            place = place => Some((place, source)),
            () = waiting.given_away() => None,
        }
    }

    /// Whether a connection from there is one of a proxy that is believed.
    pub(crate) fn is_proxy(&self, source: IpAddr) -> bool {
        is_among(&self.proxies, source)
    }

    /// Where a request comes from that came over a connection from `source`: the last address in `X-Forwarded-For` that no
    /// proxy has, where a proxy sent it. Clients can write what they like before that.
    pub(crate) fn source(&self, headers: &HeaderMap, source: IpAddr) -> IpAddr {
        let lists = headers.get_all("x-forwarded-for").iter().rev().filter_map(|list| list.to_str().ok());
        let mut addresses = lists.flat_map(|list| list.rsplit(',')).map(|address| read(address.trim()));
        let mut last = source;
        while is_among(&self.proxies, last) {
            let Some(Some(before)) = addresses.next() else { break };
            last = before;
        }
        last
    }
}

fn is_among(proxies: &[IpNet], address: IpAddr) -> bool {
    proxies.iter().any(|proxy| proxy.contains(&address))
}

/// An address with or without a port, as proxies write it.
fn read(text: &str) -> Option<IpAddr> {
    let address = text.parse().ok().or_else(|| text.parse().map(|socket: SocketAddr| socket.ip()).ok());
    address.or_else(|| text.strip_prefix('[')?.strip_suffix(']')?.parse().ok()).map(|address| address.to_canonical())
}

/// Takes the header of the PROXY protocol off a connection, where it begins with one, and answers the client's address in it.
async fn announced(stream: &mut TcpStream) -> io::Result<Option<IpAddr>> {
    let mut seen = vec![0; LONGEST];
    loop {
        let length = stream.peek(&mut seen).await?;
        let begun = &seen[..length];
        let may_be_one = BEGINNINGS.iter().any(|beginning| beginning.iter().zip(begun).all(|(a, b)| a == b));
        if length == 0 || !may_be_one {
            return Ok(None);
        }
        let parsed = HeaderResult::parse(begun);
        if parsed.is_incomplete() && length < LONGEST {
            tokio::time::sleep(POLL_EVERY).await;
            continue;
        }
        let (bytes, source) = match parsed {
            HeaderResult::V1(Ok(header)) => {
                let source = match header.addresses {
                    v1::Addresses::Tcp4(ip) => Some(ip.source_address.into()),
                    v1::Addresses::Tcp6(ip) => Some(ip.source_address.into()),
                    v1::Addresses::Unknown => None,
                };
                (header.header.len(), source)
            }
            HeaderResult::V2(Ok(header)) => {
                let source = match header.addresses {
                    v2::Addresses::IPv4(ip) => Some(ip.source_address.into()),
                    v2::Addresses::IPv6(ip) => Some(ip.source_address.into()),
                    v2::Addresses::Unspecified | v2::Addresses::Unix(_) => None,
                };
                (header.len(), source)
            }
            HeaderResult::V1(Err(_)) | HeaderResult::V2(Err(_)) => return Err(io::ErrorKind::InvalidData.into()),
        };
        stream.read_exact(&mut seen[..bytes]).await?;
        return Ok(source.map(|source: IpAddr| source.to_canonical()));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::{io::AsyncWriteExt, net::TcpListener};

    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn entrance() -> Entrance {
        Entrance::new(8, &["10.0.0.0/8".parse().unwrap(), "127.0.0.1/32".parse().unwrap()])
    }

    #[test]
    fn a_request_comes_from_the_last_address_that_no_proxy_has() {
        let from = |source, lists: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for list in lists {
                headers.append("x-forwarded-for", http::HeaderValue::from_static(list));
            }
            entrance().source(&headers, ip(source)).to_string()
        };
        assert_eq!(from("10.0.0.1", &["1.1.1.1, 2.2.2.2"]), "2.2.2.2");
        assert_eq!(from("10.0.0.1", &["1.1.1.1", "2.2.2.2:99, 10.9.9.9"]), "2.2.2.2");
        assert_eq!(from("10.0.0.1", &["[2001:db8::1]:99"]), "2001:db8::1");
        assert_eq!(from("10.0.0.1", &["1.1.1.1, nobody"]), "10.0.0.1", "nothing is guessed");
        assert_eq!(from("10.0.0.1", &[]), "10.0.0.1");
        assert_eq!(from("3.3.3.3", &["1.1.1.1"]), "3.3.3.3", "who is no proxy says nothing of others");
    }

    /// The source of a connection that begins with `parts`, and what is left on it.
    async fn admitted(parts: &[&[u8]]) -> Option<(IpAddr, Vec<u8>)> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut stream, peer) = listener.accept().await.unwrap();
        let say = async {
            for part in parts {
                client.write_all(part).await.unwrap();
                tokio::task::yield_now().await;
            }
            drop(client);
        };
        let entrance = entrance();
        let (admitted, ()) = tokio::join!(entrance.admit(&mut stream, peer), say);
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).await.unwrap();
        admitted.map(|(_, source)| (source, rest))
    }

    #[tokio::test]
    async fn a_proxy_reports_whom_it_connects_for_in_either_version_of_its_protocol() {
        let request = b"GET / HTTP/1.1\r\n\r\n";
        let (client, server) = ("[2001:db8::7]:9".parse::<SocketAddr>().unwrap(), "[::1]:8379".parse().unwrap());
        let binary =
            v2::Builder::with_addresses(v2::Version::Two | v2::Command::Proxy, v2::Protocol::Stream, (client, server))
                .build()
                .unwrap();
        let (source, rest) = admitted(&[b"PROXY TCP4 5.5.5.5 6.6.6.6", b" 9 8379\r\n", request]).await.unwrap();
        assert_eq!((source, rest.as_slice()), (ip("5.5.5.5"), request.as_slice()));
        let (source, rest) = admitted(&[&binary, request]).await.unwrap();
        assert_eq!((source, rest.as_slice()), (ip("2001:db8::7"), request.as_slice()));
        let (source, rest) = admitted(&[request]).await.unwrap();
        assert_eq!((source, rest.as_slice()), (ip("127.0.0.1"), request.as_slice()));
        assert!(admitted(&[b"PROXY TCP4 nobody\r\n", request]).await.is_none());
    }
}
