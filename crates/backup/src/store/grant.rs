//! Lets a process without storage credentials write under one prefix of an S3 bucket, with a signed POST policy.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use cetcd_http::{Client, Options, Trust};
use http::{Request, header::CONTENT_TYPE};
use jiff::{SignedDuration, Timestamp};
use reqsign_aws_v4 as aws;
use reqsign_core::{Context, OsEnv, ProvideCredential};
use reqsign_file_read_tokio::TokioFileRead;
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{
    Credentials, RemoteStore, checked,
    classify::{Response, classify},
    uploads::{ErrorBody, unavailable},
};
use crate::{Error, Location, Result};

/// Below S3's limit of seven days. Temporary credentials end a grant sooner.
const LIFE: SignedDuration = SignedDuration::from_hours(6 * 24);
const DOING: &str = "authorize uploads";

/// Permission to write under a prefix and to read one object. It has no `Debug`, because it is a secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct UploadGrant {
    url: String,
    /// The location's prefix, with a final slash unless it is empty.
    root: String,
    fields: Vec<(String, String)>,
    read_url: String,
    ca: Option<Vec<u8>>,
}

impl UploadGrant {
    /// Signs a grant. The storage is not contacted.
    pub async fn sign(
        location: &Location,
        credentials: Option<&Credentials>,
        prefix: &str,
        readable: &str,
        now: Timestamp,
    ) -> Result<Self> {
        let refused = |reason: &str| Error::Refused { doing: DOING.to_owned(), reason: reason.to_owned() };
        let Location::S3(bucket) = location else { return Err(refused("pods can upload only to an s3:// location")) };
        let uploads = RemoteStore::s3(bucket, credentials)?.uploads;
        let (id, secret, token) = if let Some(given) = credentials {
            let token = given.session_token.as_ref().map(|token| token.as_str().to_owned());
            (given.access_key_id.clone(), given.secret_access_key.as_str().to_owned(), token)
        } else {
            let context =
                Context::new().with_file_read(TokioFileRead).with_env(OsEnv).with_http_send(uploads.http.clone());
            let ambient = aws::DefaultCredentialProvider::builder();
            let ambient = if bucket.endpoint.is_some() { ambient.no_imds() } else { ambient }.build();
            let found = ambient.provide_credential(&context).await.map_err(|error| unavailable(DOING, &error))?;
            let found = found.ok_or_else(|| refused("no credentials were found"))?;
            (found.access_key_id, found.secret_access_key, found.session_token)
        };
        let parts: Vec<&str> = bucket.prefix.split('/').filter(|part| !part.is_empty()).collect();
        let root = [parts.as_slice(), &[""]].concat().join("/");
        let scope =
            format!("{}/{}/s3/aws4_request", now.strftime("%Y%m%d"), bucket.region.as_deref().unwrap_or("us-east-1"));
        let mut fields = vec![
            ("x-amz-algorithm", "AWS4-HMAC-SHA256".to_owned()),
            ("x-amz-credential", format!("{id}/{scope}")),
            ("x-amz-date", now.strftime("%Y%m%dT%H%M%SZ").to_string()),
        ];
        fields.extend(token.map(|token| ("x-amz-security-token", token)));
        let mut conditions =
            vec![json!({ "bucket": bucket.name }), json!(["starts-with", "$key", format!("{root}{prefix}")])];
        conditions.extend(fields.iter().map(|(name, value)| json!(["eq", format!("${name}"), value])));
        let expiration = (now + LIFE).strftime("%Y-%m-%dT%H:%M:%S.000Z").to_string();
        let policy = STANDARD.encode(json!({ "expiration": expiration, "conditions": conditions }).to_string());
        let signature =
            scope.split('/').chain([policy.as_str()]).fold(format!("AWS4{secret}").into_bytes(), |key, part| {
                hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
            });
        fields.extend([("policy", policy), ("x-amz-signature", hex::encode(signature))]);
        let fields: Vec<(String, String)> = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let url = format!("{}/", uploads.bucket_url(parts.len(), DOING).await?);
        let read = uploads.operator.presign_read(checked(readable)?, LIFE.unsigned_abs()).await;
        let read_url = read.map_err(|error| classify(DOING, &error))?.uri().to_string();
        let ca = bucket.ca_file.as_ref().map(std::fs::read).transpose().map_err(Error::io("read ca_file"))?;
        Ok(Self { url, root, fields, read_url, ca })
    }
}

/// Uses an [`UploadGrant`].
pub struct GrantedUploads {
    grant: UploadGrant,
    client: Client,
}

impl GrantedUploads {
    /// Connects to nothing yet.
    pub fn new(grant: UploadGrant) -> Result<Self> {
        let trust = match &grant.ca {
            Some(pem) => Trust::system().with_pem(pem).map_err(|error| unavailable("use ca_file", &error))?,
            None => Trust::system(),
        };
        let client = Client::new(Options {
            trust,
            proxies: cetcd_http::Proxies::ByScheme,
            connect_timeout: Some(Duration::from_secs(10)),
            total_timeout: Some(Duration::from_mins(1)),
            keep_alive: Some(Duration::from_mins(1)),
            max_body_bytes: Some(1 << 20),
            ..Options::default()
        });
        Ok(Self { grant, client })
    }

    /// Writes an object in one request.
    pub async fn put(&self, name: &str, bytes: &[u8]) -> Result<()> {
        // No content contains its own hash.
        let boundary = hex::encode(Sha256::digest(bytes));
        let part = format!("--{boundary}\r\nContent-Disposition: form-data; name=");
        let mut body = format!("{part}\"key\"\r\n\r\n{}{}\r\n", self.grant.root, checked(name)?).into_bytes();
        for (field, value) in &self.grant.fields {
            body.extend_from_slice(format!("{part}\"{field}\"\r\n\r\n{value}\r\n").as_bytes());
        }
        body.extend_from_slice(format!("{part}\"file\"; filename=\"object\"\r\n\r\n").as_bytes());
        body.extend_from_slice(bytes);
        body.extend_from_slice(format!("\r\n--{boundary}--\r\n").as_bytes());
        let request =
            Request::post(&self.grant.url).header(CONTENT_TYPE, format!("multipart/form-data; boundary={boundary}"));
        // S3 responds with 204. A 200 may be a proxy's page.
        self.send(request.body(body.into()), 204, &format!("write {name}")).await.map(drop)
    }

    /// Reads the one object that the grant names.
    pub async fn read(&self) -> Result<Vec<u8>> {
        self.send(Request::get(&self.grant.read_url).body(Bytes::new()), 200, "read an object").await
    }

    async fn send(&self, request: http::Result<Request<Bytes>>, expected: u16, doing: &str) -> Result<Vec<u8>> {
        let request = request.map_err(|error| unavailable(doing, &error))?;
        let response = self.client.fetch(request).await.map_err(|error| unavailable(doing, &error))?;
        let (status, body) = (response.status(), response.into_body().to_vec());
        if status.as_u16() == expected {
            return Ok(body);
        }
        let ErrorBody { code, message } = quick_xml::de::from_reader(body.as_slice()).unwrap_or_default();
        Err(Response { status: Some(status), code, message }.into_error(doing))
    }
}
