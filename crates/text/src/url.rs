//! The host of a URL that may lack its scheme.

use std::net::IpAddr;

/// The host of a URL, without its port or the brackets of an IPv6 address.
pub fn host(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    match rest.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next(),
        None => rest.split([':', '/']).next(),
    }
    .unwrap_or_default()
}

/// Whether the host of a URL is `localhost` or a loopback address.
pub fn is_loopback(url: &str) -> bool {
    host(url) == "localhost" || host(url).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_found_in_every_form_of_url() {
        let urls = ["https://[::1]:8379/x", "http://a.example:1", "https://a.example/api:v1", "10.0.0.5:8379"];
        assert_eq!(urls.map(host), ["::1", "a.example", "a.example", "10.0.0.5"]);
    }
}
