//! The API's own certificate. It is configured, or generated if the API listens beyond loopback.

use std::{
    fmt, fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use anyhow::{Context, Result};
use cetcd_core::{Clock, security::certificates::Validity};
use cetcd_driver::{Driver, NextRun, OnStop, Task};
use cetcd_host::files::{private_dir, write_private};
use cetcd_pki::{Authority, CA_LIFETIME, LeafRequest, inspect};
use jiff::Timestamp;
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::{api_certificate, settings::Settings};

/// How often the files are checked for a new certificate, such as one that another program has renewed.
const POLL_INTERVAL: Duration = Duration::from_mins(1);

/// The CA's certificate before its renewal. The operator deletes it once every client has the new one.
pub(crate) const FORMER_CA_FILE: &str = "former-ca.crt";

/// The certificate that the API presents, and its source.
pub struct ApiCertificate {
    files: Option<(PathBuf, PathBuf)>,
    dir: PathBuf,
    address: SocketAddr,
    clock: Arc<dyn Clock>,
    current: RwLock<(ChainAndKeyPem, Arc<CertifiedKey>, Option<Validity>)>,
}

/// A chain and its key.
type ChainAndKeyPem = (Vec<u8>, Vec<u8>);

impl ApiCertificate {
    /// Returns the configured certificate, or else a generated one. Loopback and container mode get `None`, for plain HTTP.
    pub fn read(
        settings: &Settings,
        dir: &Path,
        address: SocketAddr,
        clock: Arc<dyn Clock>,
    ) -> Result<Option<Arc<Self>>> {
        let files = settings.tls.cert.clone().zip(settings.tls.key.clone());
        if files.is_none() && (address.ip().is_loopback() || settings.container.is_enabled()) {
            return Ok(None);
        }
        let dir = dir.join("tls");
        let pem = read_or_generate_pem(files.as_ref(), &dir, address, clock.now())?;
        let key = parse_certified_key(&pem)?;
        let validity = api_certificate::validity(&pem.0);
        Ok(Some(Arc::new(Self { files, dir, address, clock, current: RwLock::new((pem, Arc::new(key), validity)) })))
    }

    /// When the certificate in use is valid.
    pub fn validity(&self) -> Option<Validity> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).2
    }

    /// The TLS configuration that presents this certificate.
    pub fn server_config(self: &Arc<Self>) -> Result<Arc<ServerConfig>> {
        let config = ServerConfig::builder_with_provider(cetcd_pki::tls::provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(self) as Arc<dyn ResolvesServerCert>);
        Ok(Arc::new(config))
    }

    /// Reloads the certificate from its files, and returns whether it changed. If they are unusable, the old one stays.
    fn reload(&self) -> Result<bool> {
        let pem = read_or_generate_pem(self.files.as_ref(), &self.dir, self.address, self.clock.now())?;
        if self.current.read().unwrap_or_else(PoisonError::into_inner).0 == pem {
            return Ok(false);
        }
        let key = parse_certified_key(&pem)?;
        let validity = api_certificate::validity(&pem.0);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = (pem, Arc::new(key), validity);
        tracing::info!("the API now serves a new certificate");
        Ok(true)
    }
}

impl fmt::Debug for ApiCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Presented").field("files", &self.files).finish_non_exhaustive()
    }
}

impl ResolvesServerCert for ApiCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner).1))
    }
}

/// Reloads the certificate on request and every minute, until `stop`. Calls `renewed` after each change.
pub async fn run_certificate_reloader(
    presented: Option<Arc<ApiCertificate>>,
    renewed: impl Fn() -> Result<()> + Send + Sync + 'static,
    reload: Arc<Notify>,
    stop: CancellationToken,
) {
    let renewed: RenewalCallback = Arc::new(renewed);
    let renewal = move || RenewalTask {
        presented: presented.clone(),
        renewed: Arc::clone(&renewed),
        is_unannounced: false,
        logged: String::new(),
    };
    let driver =
        Driver::new("API certificate renewal", renewal).with_initial_delay(POLL_INTERVAL).with_wake_signal(reload);
    driver.on_stop(OnStop::Finish).run(stop).await;
}

type RenewalCallback = Arc<dyn Fn() -> Result<()> + Send + Sync>;

struct RenewalTask {
    presented: Option<Arc<ApiCertificate>>,
    renewed: RenewalCallback,
    /// Whether the certificate has changed since `renewed` last succeeded.
    is_unannounced: bool,
    /// The error of the last step, which is not logged again.
    logged: String,
}

impl Task for RenewalTask {
    async fn step(&mut self) -> NextRun {
        let Some(presented) = self.presented.clone() else { return NextRun::After(POLL_INTERVAL) };
        let reloaded = cetcd_driver::spawn_blocking(move || presented.reload()).await;
        let mut trouble = String::new();
        match reloaded.map_err(anyhow::Error::from).flatten() {
            Ok(is_another) => self.is_unannounced |= is_another,
            Err(error) => {
                trouble =
                    format!("the API keeps its current certificate, because the new one cannot be used: {error:#}");
            }
        }
        if self.is_unannounced {
            match (self.renewed)() {
                Ok(()) => self.is_unannounced = false,
                Err(error) => trouble = format!("cannot give the API's new certificate to Prometheus yet: {error:#}"),
            }
        }
        if !trouble.is_empty() && trouble != self.logged {
            tracing::error!("{trouble}");
        }
        self.logged = trouble;
        NextRun::After(POLL_INTERVAL)
    }

    /// An operator who asks for a reload sees its error, even if that was logged before.
    fn on_wake(&mut self) {
        self.logged.clear();
    }
}

fn read_or_generate_pem(
    files: Option<&(PathBuf, PathBuf)>,
    dir: &Path,
    address: SocketAddr,
    now: Timestamp,
) -> Result<ChainAndKeyPem> {
    let read = |path: &Path| cetcd_text::read_pem(path).map(String::into_bytes);
    match files {
        Some((cert, key)) => Ok((read(cert)?, read(key)?)),
        None => ensure_generated_certificate(dir, address, now),
    }
}

fn parse_certified_key((cert, key): &ChainAndKeyPem) -> Result<CertifiedKey> {
    let chain = CertificateDer::pem_slice_iter(cert)
        .collect::<Result<Vec<_>, _>>()
        .context("tls.cert is not a PEM certificate")?;
    let key = PrivateKeyDer::from_pem_slice(key).context("tls.key is not a PEM private key")?;
    CertifiedKey::from_der(chain, key, &cetcd_pki::tls::provider()).context("tls.cert and tls.key do not match")
}

/// Returns the generated certificate under `dir`. It and its CA are created if they are missing or expire soon. The
/// certificate is also replaced if it is for another address.
fn ensure_generated_certificate(dir: &Path, address: SocketAddr, now: Timestamp) -> Result<(Vec<u8>, Vec<u8>)> {
    let (ca_cert, ca_key) = (dir.join("ca.crt"), dir.join("ca.key"));
    let (cert, key) = (dir.join("server.crt"), dir.join("server.key"));
    private_dir(dir)?;
    let present = (fs::read_to_string(&ca_cert), fs::read_to_string(&ca_key));
    let authority = if let (Ok(cert), Ok(key)) = present {
        let known = Authority::from_pem(&cert, &key)?;
        let validity = Validity { from: known.info().not_before, until: known.info().not_after };
        match validity.is_due_for_renewal(now).then(|| renew_ca(&known, dir, now)) {
            None => known,
            Some(Err(error)) if validity.is_valid_at(now) => {
                tracing::warn!("cannot renew the API's CA yet: {error:#}");
                known
            }
            Some(renewed) => renewed?,
        }
    } else {
        let authority = Authority::create("cetcd API", now, CA_LIFETIME)?;
        write_private(&ca_key, authority.key_pem().as_bytes())?;
        write_private(&ca_cert, authority.cert_pem().as_bytes())?;
        tracing::info!(ca = %ca_cert.display(), "created a CA for the API; give it to clients that verify the API");
        authority
    };
    let mut ips = vec![std::net::IpAddr::from([127, 0, 0, 1])];
    if !address.ip().is_unspecified() {
        ips.push(address.ip());
    }
    let mut keep_until = None;
    if let (Ok(present), Ok(present_key)) = (fs::read_to_string(&cert), fs::read(&key))
        && let Ok(info) = inspect(&present)
    {
        let validity = Validity { from: info.not_before, until: info.not_after };
        if !validity.is_due_for_renewal(now) && ips.iter().all(|ip| info.ips.contains(ip)) {
            return Ok((present.into_bytes(), present_key));
        }
        keep_until = validity.expiry_to_keep(now);
    }
    let names = ["localhost".to_owned(), cetcd_host::host_name()];
    let names = names.into_iter().filter(|name| cetcd_pki::check_dns_name(name).is_ok());
    let leaf = authority.issue_server(&LeafRequest::new(now).dns(names).ips(ips).valid_at_least_until(keep_until))?;
    write_private(&key, leaf.key_pem.as_bytes())?;
    write_private(&cert, leaf.cert_pem.as_bytes())?;
    Ok((leaf.cert_pem.into_bytes(), leaf.key_pem.as_bytes().to_vec()))
}

/// Renews the CA with the same name and key, so that the clients' copies work until they expire.
fn renew_ca(known: &Authority, dir: &Path, now: Timestamp) -> Result<Authority> {
    let former = dir.join(FORMER_CA_FILE);
    // An existing file is kept: it has an even older certificate, which expires first.
    if known.info().not_before <= now && !former.try_exists()? {
        write_private(&former, known.cert_pem().as_bytes())?;
    }

    let renewed = known.with_extended_validity(now, CA_LIFETIME)?;
    let path = dir.join("ca.crt");
    write_private(&path, renewed.cert_pem().as_bytes())?;
    tracing::warn!(ca = %path.display(), "the API's CA has been renewed; give it to clients that verify the API");
    Ok(renewed)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::system::MachineClock;

    fn write(cert: &Path, key: &Path) {
        let now = Timestamp::now();
        let authority = Authority::create("of a test", now, CA_LIFETIME).unwrap();
        let leaf = authority.issue_server(&LeafRequest::new(now).dns(["localhost".to_owned()])).unwrap();
        fs::write(cert, leaf.cert_pem).unwrap();
        fs::write(key, leaf.key_pem.as_bytes()).unwrap();
    }

    #[test]
    fn clock_that_went_back_shortens_no_certificate() {
        let dir = tempfile::tempdir().unwrap();
        let expiries = |time: &str| {
            let now: Timestamp = time.parse().unwrap();
            ensure_generated_certificate(dir.path(), "0.0.0.0:8379".parse().unwrap(), now).unwrap();
            ["ca.crt", "server.crt"].map(|name| {
                let info = inspect(&fs::read_to_string(dir.path().join(name)).unwrap()).unwrap();
                assert!(info.not_before <= now, "{name} at {time}");
                info.not_after
            })
        };

        let first = expiries("2026-12-01T00:00:00Z");
        assert_eq!(expiries("2022-01-01T00:00:00.5Z"), first);
        assert_eq!(expiries("1970-01-01T00:01:00Z"), first);
        assert_eq!(expiries("2026-12-02T00:00:00Z")[0], first[0]);
        assert!(!dir.path().join(FORMER_CA_FILE).exists());
    }

    #[test]
    fn a_renewed_certificate_is_presented_and_one_that_does_not_fit_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let (cert, key) = (folder.path().join("tls.crt"), folder.path().join("tls.key"));
        write(&cert, &key);
        let mut settings = Settings::default();
        (settings.tls.cert, settings.tls.key) = (Some(cert.clone()), Some(key.clone()));
        let address = "127.0.0.1:8379".parse().unwrap();
        let presented =
            ApiCertificate::read(&settings, folder.path(), address, Arc::new(MachineClock)).unwrap().unwrap();
        let shown = || presented.current.read().unwrap().1.cert.clone();
        let first = shown();
        write(&cert, &key);
        presented.reload().unwrap();
        let second = shown();
        assert_ne!(first, second);
        // A half-finished renewal: the certificate is new, and the key is not.
        write(&cert, &folder.path().join("not yet there"));
        assert!(format!("{:#}", presented.reload().unwrap_err()).contains("tls.cert and tls.key do not match"));
        assert_eq!(shown(), second);
    }
}
