//! Unfinished multipart uploads. They take space until they are aborted, and opendal cannot list them.

use std::{sync::LazyLock, time::Duration};

use http::{Method, Request, StatusCode, request::Parts};
use jiff::Timestamp;
use opendal::{Buffer, HttpTransporter, Operator};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqsign_aws_v4 as aws;
use reqsign_core::{Context, OsEnv, Signer};
use reqsign_file_read_tokio::TokioFileRead;
use reqsign_tencent_cos as cos;
use serde::Deserialize;
use tokio::sync::watch;

use super::{
    Credentials,
    classify::{ErrorResponse, classify},
    credentials::AmbientCredentialProvider,
};
use crate::{Error, Result, location::Bucket};

/// The limit for one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The most pages of uploads that one sweep reads.
const MAX_PAGES: usize = 100;
pub(super) const QUERY_ENCODE_SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
pub(super) const PATH_ENCODE_SET: &AsciiSet = &QUERY_ENCODE_SET.remove(b'/');

/// Each abort that runs in the background holds a receiver.
static RUNNING_ABORTS: LazyLock<watch::Sender<()>> = LazyLock::new(|| watch::Sender::new(()));

/// Runs the abort of a dropped upload in the background.
pub(super) fn spawn_abort(abort: impl Future<Output = ()> + Send + 'static) {
    let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
    let running = RUNNING_ABORTS.subscribe();
    runtime.spawn(async move {
        abort.await;
        drop(running);
    });
}

/// Waits up to five seconds for dropped uploads to be aborted. Call it before the process exits.
pub async fn wait_for_aborts() {
    if tokio::time::timeout(Duration::from_secs(5), RUNNING_ABORTS.closed()).await.is_err() {
        tracing::warn!("timed out aborting an unfinished upload; the next cleanup removes it");
    }
}

#[derive(Debug, Clone)]
pub(super) enum BucketSigner {
    S3(Signer<aws::Credential>),
    Cos(Signer<cos::Credential>),
}

impl BucketSigner {
    /// Takes credentials from the same sources as the bucket's operator.
    pub fn s3(bucket: &Bucket, region: &str, credentials: Option<&Credentials>, http: &HttpTransporter) -> Self {
        let context = Context::new().with_file_read(TokioFileRead).with_env(OsEnv).with_http_send(http.clone());
        let signer = aws::RequestSigner::new("s3", region);
        let Some(credentials) = credentials else {
            return Self::S3(Signer::new(context, AmbientCredentialProvider::new(bucket), signer));
        };
        let mut given = aws::StaticCredentialProvider::new(&credentials.access_key_id, &credentials.secret_access_key);
        if let Some(token) = &credentials.session_token {
            given = given.with_session_token(token);
        }
        Self::S3(Signer::new(context, given, signer))
    }

    pub fn cos(credentials: &Credentials) -> Self {
        let (id, secret) = (&credentials.access_key_id, &credentials.secret_access_key);
        let given = match &credentials.session_token {
            Some(token) => cos::StaticCredentialProvider::with_security_token(id, secret, token),
            None => cos::StaticCredentialProvider::new(id, secret),
        };
        Self::Cos(Signer::new(Context::new(), given, cos::RequestSigner::new()))
    }

    pub async fn sign(&self, request: &mut Parts) -> reqsign_core::Result<()> {
        match self {
            Self::S3(signer) => signer.sign(request, None).await,
            Self::Cos(signer) => signer.sign(request, None).await,
        }
    }
}

/// Lists and aborts the multipart uploads under one location's prefix.
#[derive(Debug, Clone)]
pub(super) struct BucketClient {
    pub operator: Operator,
    /// The operator for uploads, which gives a merge of parts more time.
    pub writing: Operator,
    pub http: HttpTransporter,
    pub signing: BucketSigner,
    /// The location's prefix, without a slash at either end.
    pub root: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Page {
    is_truncated: bool,
    next_key_marker: String,
    next_upload_id_marker: String,
    upload: Vec<Upload>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Upload {
    key: String,
    #[serde(rename = "UploadId")]
    id: String,
    initiated: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct ErrorBody {
    pub code: String,
    pub message: String,
}

impl BucketClient {
    /// See [`ObjectStore::remove_unfinished_writes`](super::ObjectStore::remove_unfinished_writes).
    pub async fn abort_unfinished_uploads(&self, prefix: &str, before: Timestamp) -> Result<usize> {
        let doing = format!("abort unfinished uploads of {prefix}");
        let root: Vec<&str> = self.root.split('/').filter(|part| !part.is_empty()).collect();
        let wanted = [root.as_slice(), &[prefix]].concat().join("/");
        let bucket = self.bucket_url(root.len(), &doing).await?;
        let is_folder = prefix.ends_with('/');
        let mut uploads = self.list_unfinished_uploads(&bucket, &wanted, &doing).await?;
        if uploads.is_empty() && is_folder {
            // MinIO takes a prefix for a full name. Without one it lists the bucket, if the credentials allow that.
            uploads = self.list_unfinished_uploads(&bucket, "", &doing).await.unwrap_or_default();
        }
        let mut aborted = 0;
        for Upload { key, id, initiated } in uploads {
            let is_ours = if is_folder { key.starts_with(&wanted) } else { key == wanted };
            let started = initiated.and_then(|time| time.parse::<Timestamp>().ok());
            if is_ours && started.map_or(before == Timestamp::MAX, |started| started < before) {
                let (key, id) =
                    (utf8_percent_encode(&key, PATH_ENCODE_SET), utf8_percent_encode(&id, QUERY_ENCODE_SET));
                self.send(Method::DELETE, &format!("{bucket}/{key}?uploadId={id}"), &doing).await?;
                aborted += 1;
            }
        }
        Ok(aborted)
    }

    /// The bucket's URL, cut from a presigned URL so that it follows opendal's rules for endpoints and addressing styles.
    pub async fn bucket_url(&self, root_segments: usize, doing: &str) -> Result<String> {
        let presigned =
            self.operator.presign_stat("x", REQUEST_TIMEOUT).await.map_err(|error| classify(doing, &error))?;
        let url = presigned.uri().to_string();
        let object = url.split('?').next().unwrap_or_default();
        Ok(object.rsplitn(root_segments + 2, '/').last().unwrap_or_default().to_owned())
    }

    async fn list_unfinished_uploads(&self, bucket: &str, prefix: &str, doing: &str) -> Result<Vec<Upload>> {
        let (mut uploads, mut page) = (Vec::new(), Page::default());
        for _ in 0..MAX_PAGES {
            let parameters = [
                ("prefix", prefix),
                ("key-marker", &page.next_key_marker),
                ("upload-id-marker", &page.next_upload_id_marker),
            ];
            let given = parameters.into_iter().filter(|(_, value)| !value.is_empty());
            let query: Vec<String> = given
                .map(|(name, value)| format!("&{name}={}", utf8_percent_encode(value, QUERY_ENCODE_SET)))
                .collect();
            let url = format!("{bucket}/?uploads={}", query.concat());
            let Some(body) = self.send(Method::GET, &url, doing).await? else { break };
            page = quick_xml::de::from_reader(body.as_slice()).map_err(|error| unavailable_error(doing, &error))?;
            uploads.append(&mut page.upload);
            if !page.is_truncated {
                break;
            }
        }
        Ok(uploads)
    }

    /// Signs and sends a request without a body, and returns the response, whatever its status.
    pub async fn send_raw(&self, method: Method, url: &str, doing: &str) -> Result<http::Response<Buffer>> {
        let request =
            Request::builder().method(method).uri(url).body(()).map_err(|error| unavailable_error(doing, &error))?;
        let (mut parts, ()) = request.into_parts();
        let sent = tokio::time::timeout(REQUEST_TIMEOUT, async {
            self.signing.sign(&mut parts).await.map_err(|error| unavailable_error(doing, &error))?;
            self.http.send(Request::from_parts(parts, Buffer::new())).await.map_err(|error| classify(doing, &error))
        });
        sent.await.map_err(|error| unavailable_error(doing, &error))?
    }

    /// Returns the response body, or `None` if there is no such upload or setting.
    pub async fn send(&self, method: Method, url: &str, doing: &str) -> Result<Option<Vec<u8>>> {
        let response = self.send_raw(method, url, doing).await?;
        let (status, body) = (response.status(), response.into_body().to_vec());
        if status.is_success() {
            return Ok(Some(body));
        }
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let ErrorBody { code, message } = quick_xml::de::from_reader(body.as_slice()).unwrap_or_default();
        Err(ErrorResponse { status: Some(status), code, message }.into_error(doing))
    }
}

pub(super) fn unavailable_error(doing: &str, error: &dyn std::fmt::Display) -> Error {
    Error::Unavailable { doing: doing.to_owned(), reason: error.to_string() }
}
