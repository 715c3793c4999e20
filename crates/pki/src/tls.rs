//! Builds client and server configurations for mutual TLS.

mod files;
mod listener;
mod pinned;

use std::sync::Arc;

use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::{CryptoProvider, ring},
    pki_types::{PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};

pub use files::{Contents, FileError, Files};
pub use listener::serve;
pub use pinned::etcd_verifier;
pub use rustls::pki_types::CertificateDer;

/// One side's TLS material, in PEM. Errors never quote it.
#[derive(Debug, Clone, Copy)]
pub struct TlsMaterial<'a> {
    /// The trusted CAs.
    pub authorities: &'a [u8],
    /// This side's certificate chain.
    pub certificate: &'a [u8],
    /// This side's private key.
    pub key: &'a [u8],
}

/// One of the three inputs of a TLS configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MaterialPart {
    /// [`TlsMaterial::authorities`].
    Authorities,
    /// [`TlsMaterial::certificate`].
    Certificate,
    /// [`TlsMaterial::key`].
    Key,
}

/// Why a TLS configuration cannot be built from the given material.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct TlsMaterialError {
    /// Which part is at fault.
    pub part: MaterialPart,
    /// The problem.
    pub reason: String,
}

impl TlsMaterialError {
    fn for_part(part: MaterialPart) -> impl Fn(&dyn std::fmt::Display) -> Self {
        move |reason| Self { part, reason: reason.to_string() }
    }
}

impl TlsMaterial<'_> {
    /// Builds a server configuration that requires a client certificate from one of the CAs.
    pub fn server_config(&self) -> Result<ServerConfig, TlsMaterialError> {
        let (provider, trusted) = (provider(), Arc::new(self.root_store()?));
        let verifier = WebPkiClientVerifier::builder_with_provider(trusted, Arc::clone(&provider)).build();
        let verifier = verifier.map_err(|error| TlsMaterialError::for_part(MaterialPart::Authorities)(&error))?;
        let (chain, key) = self.chain_and_key()?;
        ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_client_cert_verifier(verifier).with_single_cert(chain, key))
            .map_err(|error| TlsMaterialError::for_part(MaterialPart::Certificate)(&error))
    }

    /// Builds a client configuration that requires a server certificate from one of the CAs, valid for the server's
    /// address or name.
    pub fn client_config(&self) -> Result<ClientConfig, TlsMaterialError> {
        let trusted = self.root_store()?;
        let (chain, key) = self.chain_and_key()?;
        ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_root_certificates(trusted).with_client_auth_cert(chain, key))
            .map_err(|error| TlsMaterialError::for_part(MaterialPart::Certificate)(&error))
    }

    fn root_store(&self) -> Result<RootCertStore, TlsMaterialError> {
        let unusable = TlsMaterialError::for_part(MaterialPart::Authorities);
        let mut trusted = RootCertStore::empty();
        for authority in CertificateDer::pem_slice_iter(self.authorities) {
            trusted.add(authority.map_err(|error| unusable(&error))?).map_err(|error| unusable(&error))?;
        }
        Ok(trusted)
    }

    fn chain_and_key(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), TlsMaterialError> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(self.certificate).collect();
        let chain = chain.map_err(|error| TlsMaterialError::for_part(MaterialPart::Certificate)(&error))?;
        // Discard the parser's error, because it may quote the key.
        let unreadable = |_| TlsMaterialError::for_part(MaterialPart::Key)(&"it is not a PEM private key");
        Ok((chain, PrivateKeyDer::from_pem_slice(self.key).map_err(unreadable)?))
    }
}

/// The client side of a connection without a client certificate. The server is verified as in
/// [`TlsMaterial::client_config`].
pub fn anonymous_client_config(authorities: &[u8]) -> Result<ClientConfig, TlsMaterialError> {
    let trusted = TlsMaterial { authorities, certificate: &[], key: &[] }.root_store()?;
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map(|config| config.with_root_certificates(trusted).with_no_client_auth())
        .map_err(|error| TlsMaterialError::for_part(MaterialPart::Authorities)(&error))
}

/// The cryptography of TLS. See docs/design/build-and-tests.md#one-tls-provider.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, which is a documented limit")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
