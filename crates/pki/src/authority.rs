//! An instance's CA, which issues certificates and revocation lists.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    RevokedCertParams, SanType, SerialNumber,
};
use zeroize::Zeroizing;

use crate::der::{self, CERTIFICATE_ISSUER_INDEX, CERTIFICATE_SUBJECT_INDEX, CRL_ISSUER_INDEX};
use crate::inspect::{key_id, with_certificate};
use crate::names::{check_common_name, check_host_name};
use crate::{Error, Info, LEAF_LIFETIME, Result, first_forbidden_name, inspect};

/// Certificates are backdated by this much, for clocks that are behind ours, even by a time zone.
///
/// The backdating is capped at a tenth of the lifetime, so that a new certificate has at least two thirds of it left.
const MAX_BACKDATING: SignedDuration = SignedDuration::from_hours(24);
/// The maximum number of names and addresses in one certificate. Each handshake sends them all.
const MAX_NAMES: usize = 256;
/// The latest expiry that all parsers accept: 9998-12-31T23:59:59Z.
const MAX_EXPIRY_UNIX_SECONDS: i64 = 253_370_764_799;

/// A certificate authority with its private key.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    cert_pem: String,
    /// The subject, in DER.
    name: Vec<u8>,
    /// The subject key identifier, if the certificate has one.
    key_id: Option<Vec<u8>>,
    info: Info,
}

/// Prints the certificate's subject and expiry, and never the key.
impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority")
            .field("subject", &self.info.subject)
            .field("not_after", &self.info.not_after)
            .field("key", &"[redacted]")
            .finish_non_exhaustive()
    }
}

/// The names and validity of a server or peer certificate.
#[derive(Debug, Clone)]
pub struct LeafRequest {
    /// The subject's common name. etcd's servers must have none (see the crate's documentation).
    pub common_name: Option<String>,
    /// DNS names, which may be wildcards such as `*.abc.com`.
    pub dns: Vec<String>,
    /// IP addresses.
    pub ips: Vec<IpAddr>,
    /// The time of issue; the certificate starts up to a day earlier.
    pub now: Timestamp,
    /// The lifetime from `now`, in whole seconds. The certificate never outlives the CA.
    pub validity: SignedDuration,
}

impl LeafRequest {
    /// Creates a request without names, valid for [`LEAF_LIFETIME`] from `now`.
    pub fn new(now: Timestamp) -> Self {
        Self { common_name: None, dns: Vec::new(), ips: Vec::new(), now, validity: LEAF_LIFETIME }
    }

    /// Adds domain names.
    #[must_use]
    pub fn dns(mut self, names: impl IntoIterator<Item: Into<String>>) -> Self {
        self.dns.extend(names.into_iter().map(Into::into));
        self
    }

    /// Adds addresses.
    #[must_use]
    pub fn ips(mut self, addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        self.ips.extend(addresses);
        self
    }

    /// Sets the subject's common name.
    #[must_use]
    pub fn common_name(mut self, name: impl Into<String>) -> Self {
        self.common_name = Some(name.into());
        self
    }

    /// Sets how long it is valid.
    #[must_use]
    pub fn validity(mut self, validity: SignedDuration) -> Self {
        self.validity = validity;
        self
    }

    /// Lengthens the validity, if necessary, so that the certificate does not expire before `expiry`.
    #[must_use]
    pub fn valid_at_least_until(mut self, expiry: Option<Timestamp>) -> Self {
        if let Some(expiry) = expiry {
            self.validity = self.validity.max(validity_until(self.now, expiry));
        }
        self
    }
}

/// A certificate with its key.
#[derive(Clone)]
pub struct Leaf {
    /// The certificate, without the CA's.
    pub cert_pem: String,
    /// Its private key, PKCS#8.
    pub key_pem: Zeroizing<String>,
    /// Valid until.
    pub not_after: Timestamp,
}

impl fmt::Debug for Leaf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leaf")
            .field("not_after", &self.not_after)
            .field("key_pem", &"[redacted]")
            .finish_non_exhaustive()
    }
}

impl Authority {
    /// Creates a self-signed CA with the common name `{name} CA`, valid for `validity` (usually [`crate::CA_LIFETIME`])
    /// from `now`.
    ///
    /// It may sign leaf certificates, and one level of intermediate CAs.
    pub fn create(name: &str, now: Timestamp, validity: SignedDuration) -> Result<Self> {
        let common_name = format!("{name} CA");
        check_common_name(name).and_then(|()| check_common_name(&common_name))?;
        Self::new_self_signed(&common_name, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?, now, validity)
    }

    /// Reissues the CA's certificate with the same name and key, valid for `validity` from `now`.
    ///
    /// Either certificate verifies everything that the CA issues, for as long as it is valid. A later expiry is kept,
    /// so a clock that went back cannot shorten the CA's life.
    pub fn with_extended_validity(&self, now: Timestamp, validity: SignedDuration) -> Result<Self> {
        let validity = validity.max(validity_until(now, self.info.not_after));
        let key = read_key("authority's key", &self.key_pem())?;
        Self::new_self_signed(self.info.common_name.as_deref().unwrap_or_default(), key, now, validity)
    }

    fn new_self_signed(common_name: &str, key: KeyPair, now: Timestamp, validity: SignedDuration) -> Result<Self> {
        let mut params = base_params(now, expiry_after(now, validity)?);
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.use_authority_key_identifier_extension = false;
        Self::from_cert_and_key(params.self_signed(&key)?.pem(), key)
    }

    fn from_cert_and_key(cert_pem: String, key: KeyPair) -> Result<Self> {
        let (name, key_id) = with_certificate(&cert_pem, |certificate| {
            Ok((certificate.subject().as_raw().to_vec(), key_id(certificate).map(<[u8]>::to_vec)))
        })?;
        // The issuer's name is left out here, and is inserted into each certificate after rcgen has signed it. Key
        // usages are left out too: rcgen would refuse a revocation list without cRLSign, which cert-manager's CAs lack
        // and etcd does not check.
        let mut params = CertificateParams::default();
        params.key_identifier_method = key_id_method(key_id.as_deref());
        Ok(Self { issuer: Issuer::new(params, key), info: inspect(&cert_pem)?, cert_pem, name, key_id })
    }

    /// Signs a certificate for `key` and returns it in PEM. `subject`, in DER, replaces the subject in `params`.
    fn sign(&self, mut params: CertificateParams, key: &KeyPair, subject: Option<&[u8]>) -> Result<String> {
        params.use_authority_key_identifier_extension = self.key_id.is_some();
        let mut names = vec![(CERTIFICATE_ISSUER_INDEX, self.name.as_slice())];
        names.extend(subject.map(|subject| (CERTIFICATE_SUBJECT_INDEX, subject)));
        let draft = params.signed_by(key, &self.issuer)?;
        Ok(der::certificate_pem(&der::replace_names_and_sign(draft.der(), &names, self.issuer.key())?))
    }

    /// Cross-signs `next`, so that clients that trust only this CA can verify what `next` issues. Returns the
    /// certificate in PEM.
    ///
    /// Returns `None` if this CA may sign only leaves, like those that earlier releases created.
    pub fn cross_sign(&self, next: &Self, now: Timestamp) -> Result<Option<String>> {
        let most = with_certificate(&self.cert_pem, |certificate| {
            let constraints = certificate.basic_constraints().ok().flatten();
            Ok(constraints.and_then(|constraints| constraints.value.path_len_constraint))
        })?;
        if most == Some(0) {
            return Ok(None);
        }
        let mut params = base_params(now, self.info.not_after.min(next.info.not_after));
        params.key_identifier_method = key_id_method(next.key_id.as_deref());
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        self.sign(params, next.issuer.key(), Some(&next.name)).map(Some)
    }

    /// Loads a CA from its certificate and PKCS#8 key, as returned by [`Authority::cert_pem`] and
    /// [`Authority::key_pem`].
    ///
    /// If `cert_pem` has several certificates, the first is the CA's. The others are its issuers, whose name
    /// constraints also apply.
    pub fn from_pem(cert_pem: &str, key_pem: &str) -> Result<Self> {
        let key = read_key("authority's key", key_pem)?;
        let (may_sign, public_key) = with_certificate(cert_pem, |certificate| {
            let usage = certificate.key_usage().ok().flatten();
            let may_sign = certificate.is_ca() && usage.is_none_or(|usage| usage.value.key_cert_sign());
            let public_key = certificate.public_key().subject_public_key.data.to_vec();
            Ok((may_sign, public_key))
        })?;
        if !may_sign {
            return Err(Error::NotAnAuthority);
        }
        if public_key != key.public_key_raw() {
            return Err(Error::KeyMismatch);
        }
        Self::from_cert_and_key(cert_pem.to_owned(), key)
    }

    /// The certificate that clients and members trust.
    pub fn cert_pem(&self) -> &str {
        &self.cert_pem
    }

    /// The private key, PKCS#8. Secret: seal it before it is stored.
    pub fn key_pem(&self) -> Zeroizing<String> {
        Zeroizing::new(self.issuer.key().serialize_pem())
    }

    /// The fields of the CA's certificate.
    pub fn info(&self) -> &Info {
        &self.info
    }

    /// Issues a certificate for an etcd member's client listener, or for another server.
    pub fn issue_server(&self, request: &LeafRequest) -> Result<Leaf> {
        self.issue_server_or_peer(request, None)
    }

    /// Issues a certificate for an etcd member's peer listener. The member also uses it to connect to its peers.
    pub fn issue_peer(&self, request: &LeafRequest) -> Result<Leaf> {
        self.issue_server_or_peer(request, None)
    }

    /// Renews a server or peer certificate for its existing private key (PKCS#8).
    ///
    /// Keeping the key means that a process that reads the two files separately never sees a mismatched pair.
    pub fn renew(&self, request: &LeafRequest, key_pem: &str) -> Result<Leaf> {
        self.issue_server_or_peer(request, Some(key_pem))
    }

    /// Issues a client certificate.
    ///
    /// With etcd's authentication, the common name is the user, and `root` may do everything. Without a common name,
    /// the client must log in. Clients of the JSON gateway need that, because etcd refuses their requests if the
    /// certificate has a common name.
    pub fn issue_client<'a>(
        &self,
        common_name: impl Into<Option<&'a str>>,
        now: Timestamp,
        validity: SignedDuration,
    ) -> Result<Leaf> {
        let mut request = LeafRequest::new(now).validity(validity);
        request.common_name = common_name.into().map(str::to_owned);
        self.issue(&request, None, vec![ExtendedKeyUsagePurpose::ClientAuth])
    }

    /// A client certificate for an existing private key (PKCS#8).
    pub fn renew_client(&self, request: &LeafRequest, key_pem: &str) -> Result<Leaf> {
        self.issue(request, Some(key_pem), vec![ExtendedKeyUsagePurpose::ClientAuth])
    }

    /// Returns a revocation list in DER for `serials`, in the format of [`Info::serial`].
    ///
    /// `number` is the list's sequence number, which must be greater than the previous one.
    pub fn sign_revocation_list(&self, serials: &[String], number: u64, now: Timestamp) -> Result<Vec<u8>> {
        // Revocation must also work while a user's CA has expired and awaits its renewal.
        let valid = base_params(now, self.info.not_after.max(expiry_after(now, MAX_BACKDATING)?));
        let revoked = |serial: &String| {
            let bytes = hex::decode(serial)
                .map_err(|error| Error::Parse { what: "serial number", reason: error.to_string() })?;
            Ok(RevokedCertParams {
                serial_number: SerialNumber::from_slice(&bytes),
                revocation_time: valid.not_before,
                reason_code: None,
                invalidity_date: None,
            })
        };
        let list = CertificateRevocationListParams {
            this_update: valid.not_before,
            next_update: valid.not_after,
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect::<Result<_>>()?,
            key_identifier_method: key_id_method(self.key_id.as_deref()),
        };
        der::replace_names_and_sign(
            list.signed_by(&self.issuer)?.der(),
            &[(CRL_ISSUER_INDEX, &self.name)],
            self.issuer.key(),
        )
    }

    fn issue_server_or_peer(&self, request: &LeafRequest, key_pem: Option<&str>) -> Result<Leaf> {
        if request.dns.is_empty() && request.ips.is_empty() {
            return Err(Error::NoNames);
        }
        let usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(request, key_pem, usages)
    }

    fn issue(
        &self,
        request: &LeafRequest,
        key_pem: Option<&str>,
        usages: Vec<ExtendedKeyUsagePurpose>,
    ) -> Result<Leaf> {
        if request.now < self.info.not_before || request.now >= self.info.not_after {
            return Err(Error::OutsideAuthority { not_before: self.info.not_before, not_after: self.info.not_after });
        }
        let not_after = expiry_after(request.now, request.validity)?.min(self.info.not_after);
        let mut params = base_params(request.now, not_after);
        if let Some(name) = &request.common_name {
            check_common_name(name)?;
            params.distinguished_name.push(DnType::CommonName, name.as_str());
        }
        params.subject_alt_names = alternative_names(request)?;
        if let Some(name) = first_forbidden_name(&self.cert_pem, &request.dns, &request.ips)? {
            return Err(Error::NameNotPermitted { name });
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        let key = match key_pem {
            Some(pem) => read_key("certificate's key", pem)?,
            None => KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?,
        };
        Ok(Leaf { cert_pem: self.sign(params, &key, None)?, key_pem: Zeroizing::new(key.serialize_pem()), not_after })
    }
}

fn key_id_method(key_id: Option<&[u8]>) -> KeyIdMethod {
    key_id.map_or(KeyIdMethod::Sha256, |id| KeyIdMethod::PreSpecified(id.to_vec()))
}

/// Validates the request's names and addresses, and returns them in order without duplicates.
fn alternative_names(request: &LeafRequest) -> Result<Vec<SanType>> {
    let mut names = Vec::new();
    let mut add = |name: SanType| {
        if !names.contains(&name) {
            names.push(name);
        }
    };
    let count = request.dns.len() + request.ips.len();
    if count > MAX_NAMES {
        return Err(Error::TooManyNames { count, limit: MAX_NAMES });
    }
    for name in &request.dns {
        check_host_name(name)?;
        let lower = name.to_ascii_lowercase();
        add(SanType::DnsName(lower.try_into()?));
    }
    for address in &request.ips {
        add(SanType::IpAddress(*address));
    }
    Ok(names)
}

/// The certificate parameters that CAs and leaves share.
fn base_params(now: Timestamp, not_after: Timestamp) -> CertificateParams {
    let tenth = SignedDuration::from_secs(not_after.duration_since(now).as_secs() / 10);
    let not_before = now.saturating_sub(MAX_BACKDATING.min(tenth)).unwrap_or(now);
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    let date_time = |time: Timestamp| {
        let seconds = u64::try_from(time.as_second()).unwrap_or(0);
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds)
    };
    params.not_before = date_time(not_before);
    params.not_after = date_time(not_after);
    params.serial_number = Some(serial_number());
    params
}

/// The validity for which [`expiry_after`] returns `expiry`.
fn validity_until(now: Timestamp, expiry: Timestamp) -> SignedDuration {
    SignedDuration::from_secs(expiry.as_second() - now.as_second())
}

/// The expiry for a lifetime, in whole seconds as certificates store it.
fn expiry_after(now: Timestamp, validity: SignedDuration) -> Result<Timestamp> {
    let seconds = validity.as_secs();
    let second = now.as_second().saturating_add(seconds);
    if seconds < 1 || now.as_second() < 0 || second > MAX_EXPIRY_UNIX_SECONDS {
        return Err(Error::InvalidValidity { seconds });
    }
    Timestamp::from_second(second).map_err(|_| Error::InvalidValidity { seconds })
}

/// Parses a private key. The parser's error is discarded, because it may quote the key.
fn read_key(what: &'static str, pem: &str) -> Result<KeyPair> {
    let reason = "it is not a PKCS#8 PEM private key of a supported type";
    KeyPair::from_pem(pem).map_err(|_| Error::Parse { what, reason: reason.to_owned() })
}

/// Returns 20 random bytes, the most that RFC 5280 allows. The top bits make the number positive and of constant
/// length.
fn serial_number() -> SerialNumber {
    let mut bytes: [u8; 20] = rand::random();
    bytes[0] = bytes[0] & 0x7f | 0x40;
    SerialNumber::from_slice(&bytes)
}
