//! Handles one scrape: checks that the client may read the instance, and forwards the request to the member.

use std::{os::fd::AsRawFd, path::Path, time::Duration};

use bytes::Bytes;
use cetcd_core::{InstanceId, effects::member::METRICS_SOCKET};
use http_body_util::{Either, Empty, Full};
use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    client::conn::http1,
    header::{ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, HOST, HeaderMap},
};
use hyper_util::rt::TokioIo;
use tokio::{fs::File, net::UnixStream, time::timeout};

/// The timeout for a member's response headers.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(10);

type Body = Either<Incoming, Full<Bytes>>;
type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Handles a request from a client whose certificate is for the instance `allowed`.
pub async fn handle_scrape(request: Request<Incoming>, allowed: &InstanceId, members: &Path) -> Response<Body> {
    let Some((instance, ordinal)) = parse_member_path(request.uri().path()) else {
        return error_response(
            StatusCode::NOT_FOUND,
            "not found; the only path is /INSTANCE/ORDINAL/metrics".to_owned(),
        );
    };
    if request.method() != Method::GET {
        return error_response(StatusCode::METHOD_NOT_ALLOWED, "metrics are read-only; use GET".to_owned());
    }
    if instance != *allowed {
        return error_response(StatusCode::FORBIDDEN, format!("this certificate allows only the metrics of {allowed}"));
    }
    let folder = members.join(instance.as_str()).join(ordinal.to_string());
    let unavailable = |reason: String| {
        error_response(
            StatusCode::BAD_GATEWAY,
            format!("cannot read the metrics of {}: {reason}", instance.member_name(ordinal)),
        )
    };
    match timeout(SCRAPE_TIMEOUT, fetch_member_metrics(&folder, request.headers())).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) => unavailable(error.to_string()),
        Err(_) => unavailable(format!("no response within {} s", SCRAPE_TIMEOUT.as_secs())),
    }
}

/// Parses `/{instance}/{ordinal}/metrics`.
fn parse_member_path(path: &str) -> Option<(InstanceId, u32)> {
    let (instance, ordinal) = path.strip_prefix('/')?.strip_suffix("/metrics")?.split_once('/')?;
    Some((InstanceId::parse(instance)?, ordinal.parse().ok()?))
}

/// Requests the metrics from the socket in a member's folder.
async fn fetch_member_metrics(folder: &Path, wanted: &HeaderMap) -> Result<Response<Body>, AnyError> {
    // A socket's path is limited to 107 bytes, which a path in the data directory may exceed.
    let folder = File::open(folder).await?;
    let socket = UnixStream::connect(format!("/proc/self/fd/{}/{METRICS_SOCKET}", folder.as_raw_fd())).await?;
    drop(folder);

    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
    // The task finishes with the response, or when the client disconnects.
    tokio::spawn(connection);
    let mut request = Request::get("/metrics").header(HOST, "localhost").body(Empty::<Bytes>::new())?;
    copy_headers(wanted, request.headers_mut(), &[ACCEPT, ACCEPT_ENCODING]);
    let (head, body) = sender.send_request(request).await?.into_parts();
    let mut answer = Response::new(Either::Left(body));
    *answer.status_mut() = head.status;
    copy_headers(&head.headers, answer.headers_mut(), &[CONTENT_TYPE, CONTENT_ENCODING]);
    Ok(answer)
}

fn copy_headers(from: &HeaderMap, to: &mut HeaderMap, names: &[hyper::header::HeaderName]) {
    for name in names {
        if let Some(value) = from.get(name) {
            to.insert(name, value.clone());
        }
    }
}

fn error_response(status: StatusCode, reason: String) -> Response<Body> {
    let mut answer = Response::new(Either::Right(Full::from(format!("{reason}\n"))));
    *answer.status_mut() = status;
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_a_member_or_nothing() {
        let id = InstanceId::parse("etcd-abcd1234").expect("an ID");
        assert_eq!(parse_member_path("/etcd-abcd1234/2/metrics"), Some((id, 2)));
        for path in [
            "/",
            "/metrics",
            "/etcd-abcd1234/metrics",
            "/etcd-abcd1234/x/metrics",
            "/../0/metrics",
            "/etcd-abcd1234/0/metrics/",
        ] {
            assert_eq!(parse_member_path(path), None, "{path}");
        }
    }
}
