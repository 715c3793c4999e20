//! Limits the duration of an upload's requests, and checks the merge of its parts.
//!
//! S3 and COS send the status 200 when a merge begins, and its result in the body, which can take minutes. opendal does
//! not check that body for COS.

use std::time::Duration;

use http::{Method, Request, Response};
use opendal::{Buffer, HttpBody, HttpTransport, HttpTransporter, raw::oio::ReadStream};
use serde::Deserialize;

use super::{classify::ErrorResponse, remote::REQUEST_TIMEOUT};

/// The limit for one attempt at a merge.
pub(super) const MERGE_TIMEOUT: Duration = Duration::from_mins(30);
/// The limit for a response, including the blanks that keep the connection open during a merge.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Sends the requests of uploads.
pub(super) struct WriteTransport(pub HttpTransporter);

/// The body of the response to a merge: its result, or an error.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct MergeResponse {
    #[serde(rename = "ETag")]
    etag: String,
    key: String,
    code: String,
    message: String,
}

impl HttpTransport for WriteTransport {
    async fn fetch(&self, request: Request<Buffer>) -> opendal::Result<Response<HttpBody>> {
        let is_merge = is_merge(&request);
        let limit = if is_merge { MERGE_TIMEOUT } else { REQUEST_TIMEOUT };
        let timed_out = |_| temporary_error(format!("no response within {} s", limit.as_secs()));
        let (head, body) = tokio::time::timeout(limit, self.exchange(request)).await.map_err(timed_out)??.into_parts();

        if is_merge && head.status.is_success() {
            require_merged(&body)?;
        }
        let body = futures::stream::iter((!body.is_empty()).then(|| Ok(Buffer::from(body))));
        Ok(Response::from_parts(head, HttpBody::new(body, None)))
    }
}

impl WriteTransport {
    /// Sends a request, and reads its whole response.
    async fn exchange(&self, request: Request<Buffer>) -> opendal::Result<Response<Vec<u8>>> {
        let (head, mut pieces) = self.0.fetch(request).await?.into_parts();
        let mut body = Vec::new();
        while body.len() <= MAX_RESPONSE_BYTES {
            let piece = pieces.read().await?;
            if piece.is_empty() {
                return Ok(Response::from_parts(head, body));
            }
            body.extend(piece.to_vec());
        }
        Err(temporary_error(format!("the response is larger than {MAX_RESPONSE_BYTES} bytes")))
    }
}

/// Whether a request is CompleteMultipartUpload.
fn is_merge(request: &Request<Buffer>) -> bool {
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    request.method() == Method::POST && parameters.any(|parameter| parameter.starts_with("uploadId="))
}

fn require_merged(body: &[u8]) -> opendal::Result<()> {
    let MergeResponse { etag, key, code, message } = quick_xml::de::from_reader(body.trim_ascii()).unwrap_or_default();
    if !code.is_empty() {
        // The status does not belong to this error.
        return Err(ErrorResponse { status: None, code, message }.into_opendal());
    }
    if etag.is_empty() && key.is_empty() {
        return Err(temporary_error("the storage did not confirm the merge of the parts".to_owned()));
    }
    Ok(())
}

fn temporary_error(message: String) -> opendal::Error {
    ErrorResponse { status: None, code: String::new(), message }.into_opendal()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MERGED: &str = "<CompleteMultipartUploadResult><Key>a</Key><ETag>1-2</ETag></CompleteMultipartUploadResult>";

    #[test]
    fn only_a_whole_result_confirms_a_merge() {
        assert!(require_merged(format!(" \n <?xml version=\"1.0\"?>\n {MERGED}").as_bytes()).is_ok());

        let failed = "<Error><Code>InternalError</Code><Key>a</Key></Error>";
        for body in ["", "  ", "<Error/>", failed, &MERGED[..45]] {
            assert!(require_merged(body.as_bytes()).is_err_and(|error| error.is_temporary()), "{body}");
        }
    }
}
