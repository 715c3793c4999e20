//! TLS in which both sides present certificates of one authority.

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

/// What one side presents and trusts, PEM. It is never quoted in an error.
#[derive(Debug, Clone, Copy)]
pub struct Presents<'a> {
    /// The authorities whose certificates are let in.
    pub authorities: &'a [u8],
    /// What is presented.
    pub certificate: &'a [u8],
    /// The private key of that.
    pub key: &'a [u8],
}

/// Which of the three cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// [`Presents::authorities`].
    Authorities,
    /// [`Presents::certificate`].
    Certificate,
    /// [`Presents::key`].
    Key,
}

/// Why TLS cannot be spoken with what was given.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Unusable {
    /// Which part is at fault.
    pub part: Part,
    /// What is wrong with it.
    pub reason: String,
}

impl Unusable {
    fn of(part: Part) -> impl Fn(&dyn std::fmt::Display) -> Self {
        move |reason| Self { part, reason: reason.to_string() }
    }
}

impl Presents<'_> {
    /// The side that listens. It lets in only clients that present a certificate of the authorities.
    pub fn server(&self) -> Result<ServerConfig, Unusable> {
        let (provider, trusted) = (provider(), Arc::new(self.trusted()?));
        let verifier = WebPkiClientVerifier::builder_with_provider(trusted, Arc::clone(&provider)).build();
        let verifier = verifier.map_err(|error| Unusable::of(Part::Authorities)(&error))?;
        let (chain, key) = self.own()?;
        ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_client_cert_verifier(verifier).with_single_cert(chain, key))
            .map_err(|error| Unusable::of(Part::Certificate)(&error))
    }

    /// The side that connects. It talks only to a server that presents a certificate of the authorities for the address or name.
    pub fn client(&self) -> Result<ClientConfig, Unusable> {
        let trusted = self.trusted()?;
        let (chain, key) = self.own()?;
        ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_root_certificates(trusted).with_client_auth_cert(chain, key))
            .map_err(|error| Unusable::of(Part::Certificate)(&error))
    }

    fn trusted(&self) -> Result<RootCertStore, Unusable> {
        let unusable = Unusable::of(Part::Authorities);
        let mut trusted = RootCertStore::empty();
        for authority in CertificateDer::pem_slice_iter(self.authorities) {
            trusted.add(authority.map_err(|error| unusable(&error))?).map_err(|error| unusable(&error))?;
        }
        Ok(trusted)
    }

    fn own(&self) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), Unusable> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(self.certificate).collect();
        let chain = chain.map_err(|error| Unusable::of(Part::Certificate)(&error))?;
        // What the parser says may quote the key.
        let unreadable = |_| Unusable::of(Part::Key)(&"it is not a PEM private key");
        Ok((chain, PrivateKeyDer::from_pem_slice(self.key).map_err(unreadable)?))
    }
}

/// The client side of a connection without a client certificate. The server is verified as in [`Presents::client`].
pub fn anonymous_client(authorities: &[u8]) -> Result<ClientConfig, Unusable> {
    let trusted = Presents { authorities, certificate: &[], key: &[] }.trusted()?;
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map(|config| config.with_root_certificates(trusted).with_no_client_auth())
        .map_err(|error| Unusable::of(Part::Authorities)(&error))
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
