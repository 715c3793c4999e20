//! The client URL of a member.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    str::FromStr,
    sync::Arc,
};

use rustls::pki_types::DnsName;

/// A member's client URL: `http://HOST:PORT` or `https://HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ClientUrl {
    /// Whether the member serves TLS.
    pub scheme: Scheme,
    /// The host and port.
    pub address: Address,
}

/// The scheme of a client URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Scheme {
    /// Plain text.
    Http,
    /// TLS.
    Https,
}

/// A DNS name or an IP address, and a port. Displayed as `HOST:PORT`, with an IPv6 address in brackets.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Address {
    host: Host,
    port: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Host {
    Ip(IpAddr),
    /// A valid DNS name in lower case.
    Name(Arc<str>),
}

/// Why a text is not a client URL. The messages do not quote the text, which may contain a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The scheme is missing or unsupported.
    #[error("the URL must start with http:// or https://")]
    Scheme,
    /// The URL has more than a scheme, a host and a port.
    #[error("the URL must not contain a user, a path, a query or a fragment")]
    Extra,
    /// The host is missing or invalid.
    #[error("the URL's host must be a DNS name, an IPv4 address or an IPv6 address in brackets")]
    Host,
    /// The port is missing or invalid.
    #[error("the URL must end with a port from 1 to 65535, such as :2379")]
    Port,
}

impl Address {
    /// Returns the socket address, or `None` if the host is a DNS name.
    pub fn socket(&self) -> Option<SocketAddr> {
        match self.host {
            Host::Ip(ip) => Some(SocketAddr::new(ip, self.port)),
            Host::Name(_) => None,
        }
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the name that the member's certificate must be valid for. An IPv6 address has no brackets.
    pub fn host(&self) -> String {
        match &self.host {
            Host::Ip(ip) => ip.to_string(),
            Host::Name(name) => name.to_string(),
        }
    }
}

impl From<SocketAddr> for Address {
    fn from(socket: SocketAddr) -> Self {
        Self { host: Host::Ip(socket.ip()), port: socket.port() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Ip(ip) => write!(f, "{}", SocketAddr::new(*ip, self.port)),
            Host::Name(name) => write!(f, "{name}:{}", self.port),
        }
    }
}

impl fmt::Display for ClientUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.scheme {
            Scheme::Http => write!(f, "http://{}", self.address),
            Scheme::Https => write!(f, "https://{}", self.address),
        }
    }
}

impl FromStr for ClientUrl {
    type Err = UrlError;

    fn from_str(text: &str) -> Result<Self, UrlError> {
        let (scheme, rest) = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (Scheme::Http, rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (Scheme::Https, rest),
            _ => return Err(UrlError::Scheme),
        };
        let authority = rest.strip_suffix('/').unwrap_or(rest);
        if authority.contains(['@', '/', '?', '#']) {
            return Err(UrlError::Extra);
        }
        // etcd requires the port too: the scheme's default is never the one that is meant.
        let (host, port) = authority.rsplit_once(':').ok_or(UrlError::Port)?;
        let is_decimal = port.bytes().all(|byte| byte.is_ascii_digit());
        let port = port.parse::<u16>().ok().filter(|port| is_decimal && *port != 0).ok_or(UrlError::Port)?;
        Ok(Self { scheme, address: Address { host: Host::parse(host).ok_or(UrlError::Host)?, port } })
    }
}

impl Host {
    fn parse(text: &str) -> Option<Self> {
        if let Some(bracketed) = text.strip_prefix('[') {
            return Some(Self::Ip(bracketed.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?.into()));
        }
        if let Ok(ip) = text.parse::<Ipv4Addr>() {
            return Some(Self::Ip(ip.into()));
        }
        DnsName::try_from(text).is_ok().then(|| Self::Name(text.to_ascii_lowercase().into()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn names_and_ip_addresses_parse_to_a_canonical_form() {
        for (text, canonical, host) in [
            ("http://10.0.0.1:2379", "http://10.0.0.1:2379", "10.0.0.1"),
            ("https://[2001:DB8:0::1]:2379", "https://[2001:db8::1]:2379", "2001:db8::1"),
            ("HTTPS://Etcd-0.Example.com:443/", "https://etcd-0.example.com:443", "etcd-0.example.com"),
            ("http://localhost:65535", "http://localhost:65535", "localhost"),
        ] {
            let url: ClientUrl = text.parse().unwrap();
            assert_eq!(url.to_string(), canonical);
            assert_eq!(url.address.host(), host);
            assert_eq!(canonical.parse(), Ok(url));
        }
    }

    #[test]
    fn invalid_urls_are_refused_with_the_faulty_part() {
        let too_long = format!("http://{}com:2379", "a.".repeat(127));
        for (text, error) in [
            ("", UrlError::Scheme),
            ("localhost:2379", UrlError::Scheme),
            ("unix://etcd:0", UrlError::Scheme),
            ("https://root:secret@etcd:2379", UrlError::Extra),
            ("https://etcd:2379/v3", UrlError::Extra),
            ("https://etcd:2379?a=b", UrlError::Extra),
            ("https://etcd", UrlError::Port),
            ("https://[::1]", UrlError::Port),
            ("https://etcd:0", UrlError::Port),
            ("https://etcd:+1", UrlError::Port),
            ("https://etcd:65536", UrlError::Port),
            ("https://:2379", UrlError::Host),
            ("https://::1:2379", UrlError::Host),
            ("https://[etcd]:2379", UrlError::Host),
            ("https://10.0.0.256:2379", UrlError::Host),
            ("https://my etcd:2379", UrlError::Host),
            (too_long.as_str(), UrlError::Host),
        ] {
            assert_eq!(text.parse::<ClientUrl>(), Err(error), "{text}");
        }
    }

    #[test]
    fn a_socket_address_is_displayed_unchanged() {
        for text in ["127.0.1.2:2379", "[::1]:2379"] {
            let socket: SocketAddr = text.parse().unwrap();
            assert_eq!(Address::from(socket).to_string(), text);
            assert_eq!(Address::from(socket).socket(), Some(socket));
        }
    }
}
