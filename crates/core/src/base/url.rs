//! Finds the host in a URL.

use std::net::IpAddr;

use http::Uri;

/// The host of a URL or of `HOST:PORT`, without the brackets of an IPv6 address. Other text is returned unchanged.
pub fn host(url: &str) -> &str {
    let parsed = url.parse::<Uri>().unwrap_or_default();
    let Some(host) = parsed.host() else { return url };

    // `Uri` has its own copy of the text, which cannot be returned.
    url.matches(host.trim_matches(['[', ']'])).next().unwrap_or(url)
}

/// Whether the host of a URL is `localhost` or a loopback address.
pub fn is_loopback(url: &str) -> bool {
    let host = host(url);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_found_in_every_form_of_url() {
        let urls = ["https://[::1]:8379/x", "http://a.example:1", "https://a.example/api:v1", "10.0.0.5:8379"];
        assert_eq!(urls.map(host), ["::1", "a.example", "a.example", "10.0.0.5"]);
        assert_eq!(["http://:2379", "not a URL"].map(host), ["", "not a URL"]);
    }

    #[test]
    fn a_user_name_is_not_taken_for_the_host() {
        assert!(is_loopback("http://me@LocalHost:1"));
        assert!(!is_loopback("http://localhost:secret@a.example"));
    }
}
