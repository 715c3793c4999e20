//! An object store in a remote bucket, accessed through opendal.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use jiff::Timestamp;
use opendal::{
    HttpTransporter, Operator,
    layers::{RetryLayer, TimeoutLayer},
    services::{Cos, S3},
};
use reqsign_core::ProvideCredentialChain;

use super::{
    BucketRules, Credentials, ObjectInfo, ObjectStore, ObjectWriter, UploadOptions,
    amazon::DEFAULT_REGION,
    classify::{classify, is_not_found},
    credentials::AmbientCredentialProvider,
    http::Transport,
    listing::Listing,
    options::EncryptionHeaderTransport,
    uploads::{BucketClient, BucketSigner, spawn_abort},
    validate_object_name,
    writes::{MERGE_TIMEOUT, WriteTransport},
};
use crate::{Error, Result, location::Bucket};

/// The timeout for a request without data, and for each piece of data.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// The number of retries. The delay doubles each time.
const MAX_RETRIES: usize = 4;
const MIN_RETRY_DELAY: Duration = Duration::from_millis(300);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
/// The usual part size of multipart uploads.
pub(super) const UPLOAD_PART_BYTES: usize = 8 << 20;
/// S3 and COS allow 10,000 parts. The others are spare, because data that does not compress grows a little.
const MAX_PLANNED_PARTS: u64 = 9_500;
/// Bounds the memory that an announced size can claim.
const MAX_PART_BYTES: usize = 64 << 20;

/// A bucket.
#[derive(Debug, Clone)]
pub(super) struct RemoteStore {
    operator: Operator,
    uploads: Option<BucketClient>,
}

impl RemoteStore {
    pub fn new(uploads: BucketClient) -> Self {
        Self { operator: uploads.operator.clone(), uploads: Some(uploads) }
    }

    /// For a storage that discards unfinished uploads by itself.
    pub fn without_multipart(operator: Operator) -> Self {
        Self { operator, uploads: None }
    }
}

/// An S3 bucket. Without credentials, it uses the [`AmbientCredentialProvider`] ones.
pub(super) fn open_s3(
    bucket: &Bucket,
    credentials: Option<&Credentials>,
    options: &UploadOptions,
) -> Result<BucketClient> {
    let region = bucket.region.as_deref().unwrap_or(DEFAULT_REGION);
    let mut builder = S3::default().bucket(&bucket.name).root(&bucket.prefix).region(region);
    if !options.omits_checksum {
        builder = builder.checksum_algorithm("crc32c");
    }
    if bucket.virtual_host {
        builder = builder.enable_virtual_host_style();
    }
    if let Some(endpoint) = &bucket.endpoint {
        builder = builder.endpoint(endpoint);
    }
    if let Some(credentials) = credentials {
        builder = builder
            .access_key_id(&credentials.access_key_id)
            .secret_access_key(&credentials.secret_access_key)
            .disable_ec2_metadata()
            .disable_config_load();
        if let Some(token) = &credentials.session_token {
            builder = builder.session_token(token);
        }
    } else {
        builder = builder
            .credential_provider_chain(ProvideCredentialChain::new().push(AmbientCredentialProvider::new(bucket)));
    }
    build_client(bucket, Operator::new(builder), options, |http| BucketSigner::s3(bucket, region, credentials, http))
}

/// Opens a Tencent COS bucket. Its credentials must be explicit, because the usual environment variables have the keys
/// of cetcd's own API clients.
pub(super) fn open_cos(bucket: &Bucket, credentials: Option<&Credentials>) -> Result<BucketClient> {
    let bad = |reason: &str| Error::Url { url: bucket.name.clone(), reason: reason.to_owned() };
    let credentials =
        credentials.ok_or_else(|| bad("COS needs `backup.access_key_id` and `backup.secret_access_key`"))?;
    let endpoint = match (&bucket.endpoint, &bucket.region) {
        (Some(endpoint), _) => endpoint.clone(),
        (None, Some(region)) => format!("https://cos.{region}.myqcloud.com"),
        (None, None) => return Err(bad("COS needs a region (or an endpoint): ?region=ap-guangzhou")),
    };
    let mut builder = Cos::default()
        .bucket(&bucket.name)
        .root(&bucket.prefix)
        .endpoint(&endpoint)
        .secret_id(&credentials.access_key_id)
        .secret_key(&credentials.secret_access_key)
        .disable_config_load();
    if let Some(token) = &credentials.session_token {
        builder = builder.security_token(token);
    }
    build_client(bucket, Operator::new(builder), &UploadOptions::default(), |_| BucketSigner::cos(credentials))
}

fn build_client(
    bucket: &Bucket,
    operator: opendal::Result<Operator>,
    options: &UploadOptions,
    signing: impl FnOnce(&HttpTransporter) -> BucketSigner,
) -> Result<BucketClient> {
    let bad = |reason: String| Error::Url { url: bucket.name.clone(), reason };
    let operator = operator.map_err(|error| bad(error.message().to_owned()))?;
    let transport = Transport::new(bucket).map_err(|error| bad(error.to_string()))?;
    let http = HttpTransporter::new(transport);
    let signing = signing(&http);
    let transport = if options.encryption.is_some() {
        HttpTransporter::new(EncryptionHeaderTransport {
            http: http.clone(),
            signing: signing.clone(),
            options: options.clone(),
        })
    } else {
        http.clone()
    };

    // Finishing an upload sends its last two parts, and then merges all of them.
    let finish_timeout = MERGE_TIMEOUT + 2 * REQUEST_TIMEOUT;
    let writing =
        configure_operator(operator.clone(), HttpTransporter::new(WriteTransport(transport.clone())), finish_timeout);
    let operator = configure_operator(operator, transport, REQUEST_TIMEOUT);
    Ok(BucketClient { operator, writing, signing, http, root: bucket.prefix.clone() })
}

/// The part size for an object of at most `bytes`. It is chosen in advance, because R2 requires parts of equal size.
fn part_bytes(bytes: u64) -> usize {
    let needed = bytes.div_ceil(MAX_PLANNED_PARTS).next_multiple_of(1 << 20);
    usize::try_from(needed).unwrap_or(usize::MAX).clamp(UPLOAD_PART_BYTES, MAX_PART_BYTES)
}

/// Gives an operator its transport, timeouts and retries. `io_timeout` applies to each call of a reader or a writer.
pub(super) fn configure_operator(operator: Operator, transport: HttpTransporter, io_timeout: Duration) -> Operator {
    let context = operator.base_context().with_http_transport(transport);
    let retry = RetryLayer::new()
        .with_max_times(MAX_RETRIES)
        .with_min_delay(MIN_RETRY_DELAY)
        .with_max_delay(MAX_RETRY_DELAY)
        .with_factor(2.0)
        .with_jitter();
    // The timeout applies to each attempt.
    let limit = TimeoutLayer::new().with_timeout(REQUEST_TIMEOUT).with_io_timeout(io_timeout);
    operator.with_context(context).layer(limit).layer(retry)
}

#[async_trait]
impl ObjectStore for RemoteStore {
    async fn create(&self, name: &str) -> Result<Box<dyn ObjectWriter>> {
        let doing = format!("write {}", validate_object_name(name)?);
        let operator = self.uploads.as_ref().map_or(&self.operator, |uploads| &uploads.writing);
        let upload = Upload {
            operator: operator.clone(),
            writer: None,
            name: name.to_owned(),
            part_bytes: UPLOAD_PART_BYTES,
            bytes: 0,
            uploads: self.uploads.clone(),
        };
        Ok(Box::new(Writer { upload: Some(upload), doing }))
    }

    async fn read(&self, name: &str, offset: u64) -> Result<BoxStream<'static, Result<Bytes>>> {
        let doing = format!("read {}", validate_object_name(name)?);
        let missing = name.to_owned();
        let explain = move |error: opendal::Error| {
            if is_not_found(&error) { Error::NotFound { path: missing.clone() } } else { classify(&doing, &error) }
        };
        let reader = self.operator.reader(name).await.map_err(&explain)?;
        let stream = reader.into_bytes_stream(offset..).await.map_err(&explain)?;
        let mut stream = stream.map_err(move |error| {
            let inner = error.kind();
            let unknown = |reason: String| Error::Unavailable { doing: "read".to_owned(), reason };
            let Some(source) = error.into_inner() else { return unknown(inner.to_string()) };
            match source.downcast::<opendal::Error>() {
                Ok(error) => explain(*error),
                Err(error) => unknown(error.to_string()),
            }
        });
        // opendal sends the request lazily. Read the first part now, so that a missing object is reported at once.
        let Some(first) = stream.next().await else { return Ok(stream.boxed()) };
        let first = first?;
        Ok(futures::stream::iter([Ok(first)]).chain(stream).boxed())
    }

    async fn stat(&self, name: &str) -> Result<ObjectInfo> {
        let doing = format!("check {}", validate_object_name(name)?);
        match self.operator.stat(name).await {
            Ok(metadata) => object_info(name.to_owned(), &metadata, &doing),
            Err(error) if is_not_found(&error) => Err(Error::NotFound { path: name.to_owned() }),
            Err(error) => Err(classify(&doing, &error)),
        }
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ObjectInfo>> {
        let folder = format!(
            "{}/",
            if prefix.is_empty() { prefix } else { validate_object_name(prefix.trim_end_matches('/'))? }
        );
        Listing { operator: &self.operator, prefix, folder }.read().await
    }

    async fn delete(&self, name: &str) -> Result<()> {
        let doing = format!("remove {}", validate_object_name(name)?);
        self.operator.delete(name).await.map_err(|error| classify(&doing, &error))
    }

    async fn remove_unfinished_writes(&self, prefix: &str, before: Timestamp) -> Result<usize> {
        validate_object_name(prefix.trim_end_matches('/'))?;
        let Some(uploads) = &self.uploads else { return Ok(0) };
        uploads.abort_unfinished_uploads(prefix, before).await
    }

    async fn bucket_rules(&self) -> Result<Option<BucketRules>> {
        let Some(uploads) = &self.uploads else { return Ok(None) };
        uploads.bucket_rules().await.map(Some)
    }
}

struct Writer {
    /// `None` once it is finished or abandoned.
    upload: Option<Upload>,
    doing: String,
}

struct Upload {
    operator: Operator,
    /// `None` until the first write, which fixes the part size.
    writer: Option<opendal::Writer>,
    name: String,
    part_bytes: usize,
    bytes: usize,
    uploads: Option<BucketClient>,
}

#[async_trait]
impl ObjectWriter for Writer {
    fn expect_size(&mut self, bytes: u64) {
        if let Some(upload) = self.upload.as_mut().filter(|upload| upload.writer.is_none()) {
            upload.part_bytes = part_bytes(bytes);
        }
    }

    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        let Some(upload) = &mut self.upload else { return Ok(()) };
        upload.bytes += bytes.len();
        let failed = |error: opendal::Error| classify(&self.doing, &error);
        upload.open().await.map_err(failed)?.write(bytes).await.map_err(failed)
    }

    async fn finish(mut self: Box<Self>) -> Result<()> {
        let Some(upload) = &mut self.upload else { return Ok(()) };
        let closed = async { upload.open().await?.close().await }.await;
        closed.map_err(|error| classify(&self.doing, &error))?;
        self.upload = None;
        Ok(())
    }

    async fn abort(mut self: Box<Self>) {
        if let Some(upload) = &mut self.upload {
            upload.abort().await;
        }
        self.upload = None;
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Some(mut upload) = self.upload.take() {
            spawn_abort(async move { upload.abort().await });
        }
    }
}

impl Upload {
    async fn open(&mut self) -> opendal::Result<&mut opendal::Writer> {
        let writer = match self.writer.take() {
            Some(writer) => writer,
            None => self.operator.writer_with(&self.name).chunk(self.part_bytes).await?,
        };
        Ok(self.writer.insert(writer))
    }

    async fn abort(&mut self) {
        // A smaller object is sent in one request, so the storage has nothing of it.
        let Some(writer) = self.writer.as_mut().filter(|_| self.bytes >= self.part_bytes) else { return };
        // opendal's writer cannot abort once one of its calls was cancelled. The upload is then found by its name.
        if writer.abort().await.is_err()
            && let Some(uploads) = &self.uploads
            && let Err(error) = uploads.abort_unfinished_uploads(&self.name, Timestamp::MAX).await
        {
            tracing::warn!(object = self.name, %error, "cannot abort an upload; it uses space until the next cleanup");
        }
    }
}

pub(super) fn object_info(name: String, metadata: &opendal::Metadata, doing: &str) -> Result<ObjectInfo> {
    let untold = || Error::Refused {
        doing: doing.to_owned(),
        reason: "the storage did not report its modification time".to_owned(),
    };
    let modified_at = metadata.last_modified().ok_or_else(untold)?.into();
    Ok(ObjectInfo { name, bytes: metadata.content_length(), modified_at })
}

#[cfg(test)]
mod tests {
    use cetcd_core::desired::{instance::MAX_RECOMMENDED_QUOTA_BYTES, options::MAX_QUOTA_BYTES};

    use super::*;

    #[test]
    fn parts_reach_the_largest_quota_and_stay_small_for_the_usual_one() {
        let capacity = part_bytes(MAX_QUOTA_BYTES) as u64 * 10_000;
        assert!(capacity > MAX_QUOTA_BYTES + MAX_QUOTA_BYTES / 20);
        assert_eq!([0, MAX_RECOMMENDED_QUOTA_BYTES].map(part_bytes), [UPLOAD_PART_BYTES; 2]);
        assert_eq!(part_bytes(u64::MAX), MAX_PART_BYTES);
    }
}
