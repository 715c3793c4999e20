//! An API client. It signs requests with TC3 and sends JSON over one persistent connection.

use std::{collections::BTreeMap, fmt::Write, fs, path::Path};

use anyhow::{Context, Result};
use bytes::Bytes;
use cetcd_signature::tc3::{RequestToSign, sign};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper_util::{
    client::legacy::{self, connect::HttpConnector},
    rt::TokioExecutor,
};
use jiff::Timestamp;
use serde_json::Value;

/// An error response of the API.
#[derive(Debug, thiserror::Error)]
#[error("{action}: {code}: {message}")]
pub struct ApiError {
    /// The action that was called.
    pub action: String,
    /// Its code.
    pub code: String,
    /// Its text.
    pub message: String,
}

/// Calls one service as its root account.
pub struct ApiClient {
    client: legacy::Client<HttpConnector, Full<Bytes>>,
    /// `ADDRESS:PORT`.
    pub host: String,
    region: String,
    secret_id: String,
    secret_key: String,
}

impl ApiClient {
    /// Creates a client of the service with this data directory. Returns `None` until it has published its address.
    pub fn from_data_dir(data: &Path) -> Option<Self> {
        let url = fs::read_to_string(data.join("api.url")).ok()?;
        let host = url.trim().strip_prefix("http://")?.to_owned();
        let text = fs::read_to_string(data.join("credentials.env")).ok()?;
        let mut pairs: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once('=')).collect();
        let mut take = |name: &str| pairs.remove(name).map(str::to_owned);
        Some(Self {
            client: legacy::Client::builder(TokioExecutor::new()).build_http(),
            host,
            region: take("TENCENTCLOUD_REGION")?,
            secret_id: take("TENCENTCLOUD_SECRET_ID")?,
            secret_key: take("TENCENTCLOUD_SECRET_KEY")?,
        })
    }

    /// Signs a request and returns its headers, which are valid for five minutes.
    fn signed_headers(&self, action: &str, body: &[u8]) -> Vec<(&'static str, String)> {
        let request = RequestToSign {
            method: "POST",
            host: &self.host,
            query: "",
            content_type: "application/json",
            body,
            sign_body: true,
            action,
            version: cetcd_api::VERSION,
            region: &self.region,
            service: cetcd_api::SERVICE,
            timestamp: Timestamp::now().as_second(),
        };
        sign(&request, &self.secret_id, &self.secret_key)
    }

    /// Returns a whole signed HTTP/1.1 request for an action without parameters.
    pub fn signed_request(&self, action: &str) -> Vec<u8> {
        let body = "{}";
        let mut text = "POST / HTTP/1.1\r\n".to_owned();
        for (name, value) in self.signed_headers(action, body.as_bytes()) {
            let _ = write!(text, "{name}: {value}\r\n");
        }
        let _ = write!(text, "Content-Length: {}\r\n\r\n{body}", body.len());
        text.into_bytes()
    }

    /// Calls an action and returns the JSON under `Response`.
    pub async fn call(&self, action: &str, parameters: &Value) -> Result<Value> {
        let body = serde_json::to_vec(parameters)?;
        let mut request = Request::post(format!("http://{}/", self.host));
        for (name, value) in self.signed_headers(action, &body) {
            request = request.header(name, value);
        }
        let answer = self.client.request(request.body(Full::new(body.into()))?).await;
        let answer = answer.with_context(|| format!("{action}: no answer from {}", self.host))?;
        let body = answer.into_body().collect().await?.to_bytes();
        let mut answer: Value = serde_json::from_slice(&body).with_context(|| format!("{action}: not JSON"))?;
        let response = answer["Response"].take();
        if let Some(error) = response.get("Error") {
            let text = |name: &str| error[name].as_str().unwrap_or_default().to_owned();
            return Err(ApiError { action: action.to_owned(), code: text("Code"), message: text("Message") }.into());
        }
        Ok(response)
    }

    /// Whether `/readyz` reports that the service is ready.
    pub async fn is_ready(&self) -> bool {
        let Ok(request) = Request::get(format!("http://{}/readyz", self.host)).body(Full::default()) else {
            return false;
        };
        self.client.request(request).await.is_ok_and(|answer| answer.status().is_success())
    }
}
