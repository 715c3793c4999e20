//! The certificates that authenticate servers.
//!
//! `openssl req -x509` marks its certificate as a CA, and by default names the host only in the common name. webpki rejects
//! both in a server certificate. So a certificate that is itself in the CA file, byte for byte, needs no chain. Its dates and
//! its host name are still checked, and the server must still prove that it has the key.

use std::{path::Path, sync::Arc};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};

/// The trusted certificates. The default is none, which is enough for plain HTTP.
#[derive(Debug, Clone)]
pub struct TrustedCertificates {
    roots: RootCertStore,
    from_file: Vec<CertificateDer<'static>>,
}

/// Why a CA file cannot be used. The caller adds the file's name and the setting that it came from.
#[derive(Debug, thiserror::Error)]
pub enum CaFileError {
    /// The file cannot be read.
    #[error(transparent)]
    Read(cetcd_text::TextError),
    /// A PEM section is malformed.
    #[error("the file is not in PEM format: {0}")]
    NotPem(String),
    /// A PEM section does not hold a valid certificate.
    #[error("the file contains an invalid certificate")]
    InvalidCertificate,
}

impl Default for TrustedCertificates {
    fn default() -> Self {
        Self { roots: RootCertStore::empty(), from_file: Vec::new() }
    }
}

impl TrustedCertificates {
    /// Reads the machine's CA certificates, and skips those that cannot be read.
    pub fn system() -> Self {
        let mut trust = Self::default();
        trust.roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        trust
    }

    /// Also trusts every certificate in a PEM file.
    pub fn with_ca_file(self, path: &Path) -> Result<Self, CaFileError> {
        self.with_pem(cetcd_text::read_pem(path).map_err(CaFileError::Read)?.as_bytes())
    }

    /// Also trusts every certificate in the content of a PEM file.
    pub fn with_pem(mut self, pem: &[u8]) -> Result<Self, CaFileError> {
        for certificate in CertificateDer::pem_slice_iter(pem) {
            let certificate = certificate.map_err(|error| CaFileError::NotPem(error.to_string()))?;
            self.roots.add(certificate.clone()).map_err(|_| CaFileError::InvalidCertificate)?;
            self.from_file.push(certificate);
        }
        Ok(self)
    }

    /// Whether no certificate is trusted, so that every HTTPS request fails.
    pub fn is_empty(&self) -> bool {
        self.roots.is_empty()
    }

    pub(crate) fn client_config(&self) -> ClientConfig {
        #[expect(deprecated, reason = "ring has no post-quantum key exchange, which is a documented limit")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default TLS versions");
        let roots = Arc::new(self.roots.clone());
        if self.from_file.is_empty() {
            return config.with_root_certificates(roots).with_no_client_auth();
        }
        let chains = WebPkiServerVerifier::builder_with_provider(roots, provider).build();
        let chains = chains.expect("the roots include the CA file's certificates");
        let verifier = Verifier { chains, trusted: self.from_file.clone() };
        config.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth()
    }
}

#[derive(Debug)]
struct Verifier {
    chains: Arc<WebPkiServerVerifier>,
    /// The certificates in the CA file.
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.trusted.iter().any(|trusted| trusted.as_ref() == presented.as_ref()) {
            return self.chains.verify_server_cert(presented, intermediates, name, ocsp, now);
        }
        let (_, parsed) = x509_parser::parse_x509_certificate(presented).map_err(|_| CertificateError::BadEncoding)?;
        let now = now.as_secs().cast_signed();
        if now < parsed.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet.into());
        }
        if now > parsed.validity().not_after.timestamp() {
            return Err(CertificateError::Expired.into());
        }
        let is_host = |common_name: &str| common_name.eq_ignore_ascii_case(&name.to_str());
        let named_by_subject = matches!(parsed.subject_alternative_name(), Ok(None))
            && parsed.subject().iter_common_name().any(|common_name| common_name.as_str().is_ok_and(is_host));
        if !named_by_subject {
            verify_server_name(&ParsedCertificate::try_from(presented)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
