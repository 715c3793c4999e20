//! Containers of Azure Blob Storage.

mod response;
mod secret;

use http::{Request, Response, StatusCode, Uri};
use opendal::{
    Buffer, ErrorKind, HttpBody, HttpTransport, HttpTransporter, Operator, raw::oio::ReadStream, services::Azblob,
};

pub(super) use self::response::{is_success, parse_error_response};
pub(crate) use self::secret::{Secret, Token};
use super::{
    Credentials,
    http::Transport,
    remote::{REQUEST_TIMEOUT, configure_operator},
};
use crate::{Error, Result, location::Bucket};

/// The most bytes of an error response that are read.
const MAX_ERROR_BODY_BYTES: usize = 16 << 10;

/// Checks a container's name and endpoint.
pub(crate) fn validate_container(container: &Bucket) -> Result<(), &'static str> {
    let is_word = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if !container.name.split('-').all(is_word) {
        return Err("a container name must have 3 to 63 characters: a-z, 0-9, and single hyphens between them");
    }
    let has_host = |url: &str| url.parse::<Uri>().is_ok_and(|uri| uri.host().is_some_and(|host| !host.is_empty()));
    if !container.endpoint.as_deref().is_some_and(|url| has_host(url) && !url.contains(['?', '#', '@'])) {
        return Err(
            "Azure needs the storage account's address, in the form ?endpoint=https://ACCOUNT.blob.core.windows.net",
        );
    }
    Ok(())
}

pub(super) fn endpoint(container: &Bucket) -> &str {
    container.endpoint.as_deref().unwrap_or_default().trim_end_matches('/')
}

/// Requires credentials, because opendal would otherwise search for some, even in the machine's metadata service.
pub(super) fn open(container: &Bucket, credentials: Option<&Credentials>) -> Result<Operator> {
    let bad = |reason: String| Error::Credentials { bucket: container.name.clone(), reason };
    let credentials = credentials.ok_or_else(|| {
        bad("none were given. Azure needs the storage account's name as `access_key_id`, and an account key or a SAS \
             token as `secret_access_key`"
            .to_owned())
    })?;
    let builder = Azblob::default().endpoint(endpoint(container)).container(&container.name).root(&container.prefix);
    let secret = Secret::from_credentials(credentials).map_err(bad)?;
    let builder = match &secret {
        Secret::Key(key) => builder.account_name(&credentials.access_key_id).account_key(key),
        Secret::Token(_) => builder.skip_signature(),
    };
    let unusable = |reason: String| Error::Url { url: container.name.clone(), reason };
    let operator = Operator::new(builder).map_err(|error| unusable(error.message().to_owned()))?;
    let http = Transport::new(container).map_err(|error| unusable(error.to_string()))?;
    let transport = HttpTransporter::new(AzureTransport { http, token: secret.token() });
    Ok(configure_operator(operator, transport, REQUEST_TIMEOUT))
}

/// Adds the SAS token to requests, and turns unsuccessful responses into errors. opendal never sees the token, so it
/// cannot log or presign it.
struct AzureTransport {
    http: Transport,
    token: Option<Token>,
}

impl HttpTransport for AzureTransport {
    async fn fetch(&self, mut request: Request<Buffer>) -> opendal::Result<Response<HttpBody>> {
        if let Some(token) = &self.token {
            let invalid = |_| opendal::Error::new(ErrorKind::ConfigInvalid, "the URL with the SAS token is invalid");
            *request.uri_mut() = token.append_to_url(&request.uri().to_string()).parse().map_err(invalid)?;
        }
        let (head, mut body) = self.http.fetch(request).await?.into_parts();
        if is_success(&head) {
            return Ok(Response::from_parts(head, body));
        }
        let mut text = Vec::new();
        while text.len() < MAX_ERROR_BODY_BYTES {
            let piece = body.read().await?;
            if piece.is_empty() {
                break;
            }
            text.extend(piece.to_vec());
        }
        let failure = parse_error_response(&head, &text, self.token.as_ref());
        // opendal takes any 404 for a missing blob, so a deletion in a missing container would succeed.
        if head.status == StatusCode::NOT_FOUND && failure.code == "BlobNotFound" {
            return Ok(Response::from_parts(head, HttpBody::new(futures::stream::empty(), None)));
        }
        Err(failure.into_opendal())
    }
}
