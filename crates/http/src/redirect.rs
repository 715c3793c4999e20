//! Following redirects. Neither credentials nor a request body are sent to the new location.

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, Uri, header};

use crate::{Error, Result};

pub(crate) const MAX_REDIRECTS: usize = 10;

pub(crate) fn is_redirect(status: StatusCode) -> bool {
    matches!(status.as_u16(), 301..=303 | 307 | 308)
}

/// Builds the request that follows `redirect`. It keeps only the headers that cannot hold a secret.
pub(crate) fn next_request<B>(previous: Request<Bytes>, redirect: &Response<B>) -> Result<Request<Bytes>> {
    let is_read = matches!(*previous.method(), Method::GET | Method::HEAD);
    if !is_read && matches!(redirect.status(), StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT) {
        return Err(Error::Redirect("a request body is not sent to another URL; use the final URL"));
    }
    let location = redirect.headers().get(header::LOCATION).and_then(|location| location.to_str().ok());
    let uri = location.and_then(|location| resolve(previous.uri(), location));
    let mut next = Request::builder()
        .method(if is_read { previous.method() } else { &Method::GET })
        .uri(uri.ok_or(Error::Redirect("its Location header is missing or invalid"))?);
    for name in [header::USER_AGENT, header::ACCEPT] {
        if let Some(value) = previous.headers().get(&name) {
            next = next.header(name, value);
        }
    }
    Ok(next.body(Bytes::new())?)
}

/// Resolves a `Location` header against the request's URL (RFC 3986, section 5.2).
fn resolve(base: &Uri, location: &str) -> Option<Uri> {
    let (scheme, authority) = (base.scheme_str()?, base.authority()?);
    let (path, query) = location.split_at(location.find(['?', '#']).unwrap_or(location.len()));
    if path.split('/').next().is_some_and(|first| first.contains(':')) {
        return location.parse().ok();
    }
    if path.starts_with("//") {
        return format!("{scheme}:{location}").parse().ok();
    }
    let path = match path.chars().next() {
        None => base.path().to_owned(),
        Some('/') => path.to_owned(),
        Some(_) => format!("{}/{path}", base.path().rsplit_once('/')?.0),
    };
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => segments.truncate(segments.len().saturating_sub(1)),
            _ => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    format!("{scheme}://{authority}/{}{query}", segments.join("/")).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_resolve_against_the_request_url() {
        let base = Uri::from_static("https://host/a/b/c?old");
        for (location, expected) in [
            ("http://other/x?y", "http://other/x?y"),
            ("//other/x", "https://other/x"),
            ("/x?next=http://y/../z", "https://host/x?next=http://y/../z"),
            ("x", "https://host/a/b/x"),
            ("../x/", "https://host/a/x/"),
            ("..", "https://host/a/"),
            ("?new", "https://host/a/b/c?new"),
        ] {
            assert_eq!(resolve(&base, location).unwrap().to_string(), expected);
        }
        assert_eq!(resolve(&base, "/a b"), None);
    }
}
