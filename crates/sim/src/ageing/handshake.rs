//! Verifies both sides of a TLS handshake with rustls, at a simulated time.

use std::{sync::Arc, time::Duration};

use cetcd_api::structures::EtcdCredential;
use jiff::Timestamp;
use rustls::{
    RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::WebPkiClientVerifier,
};

use super::Outcome;

/// The files that a client was given. It never reads them again.
#[derive(Debug, Clone)]
pub struct ClientFiles {
    ca: String,
    cert: String,
    /// The certificate's serial number.
    pub serial: String,
    /// The certificate's expiry.
    pub until: Timestamp,
}

impl ClientFiles {
    pub(super) fn new(credential: EtcdCredential) -> Outcome<Self> {
        let (ca, cert) = credential.ca_cert.zip(credential.cert).ok_or("the credentials are incomplete")?;
        let info = cetcd_pki::inspect(&cert)?;
        Ok(Self { ca, cert, serial: info.serial, until: info.not_after })
    }

    /// The expiry of the first CA.
    pub fn ca_expiry(&self) -> Outcome<Timestamp> {
        Ok(cetcd_pki::inspect(&self.ca)?.not_after)
    }

    /// Connects to a member that presents the chain `served` and trusts the CAs `trusted`. Each side has its own clock.
    pub(super) fn connect(
        &self,
        served: &str,
        trusted: &str,
        client_now: Timestamp,
        member_now: Timestamp,
    ) -> Outcome<()> {
        let provider = cetcd_pki::tls::provider();

        let chain = certificates(served)?;
        let (leaf, bridges) = chain.split_first().ok_or("the member has no certificate")?;
        let client =
            WebPkiServerVerifier::builder_with_provider(roots(&self.ca, client_now)?, Arc::clone(&provider)).build()?;
        client.verify_server_cert(leaf, bridges, &ServerName::try_from("localhost")?, &[], unix_time(client_now)?)?;

        let member = WebPkiClientVerifier::builder_with_provider(roots(trusted, member_now)?, provider).build()?;
        member.verify_client_cert(
            &CertificateDer::from_pem_slice(self.cert.as_bytes())?,
            &[],
            unix_time(member_now)?,
        )?;
        Ok(())
    }
}

fn unix_time(time: Timestamp) -> Outcome<UnixTime> {
    Ok(UnixTime::since_unix_epoch(Duration::from_secs(time.as_second().try_into()?)))
}

fn certificates(pem: &str) -> Outcome<Vec<CertificateDer<'static>>> {
    Ok(CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>()?)
}

/// Leaves out expired CAs. rustls would accept them, but Go and OpenSSL do not.
fn roots(pem: &str, now: Timestamp) -> Outcome<Arc<RootCertStore>> {
    let mut roots = RootCertStore::empty();
    for ca in certificates(pem)? {
        if cetcd_pki::validity(&ca).is_some_and(|(from, until)| from <= now && now <= until) {
            roots.add(ca)?;
        }
    }
    Ok(Arc::new(roots))
}
