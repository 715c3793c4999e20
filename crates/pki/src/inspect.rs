//! Extracts names, validity and other fields from certificates.

use std::net::IpAddr;

use jiff::Timestamp;
use serde::Serialize;
use sha2::{Digest, Sha256};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::pem::Pem;
use x509_parser::time::ASN1Time;

use crate::{Error, Result};

/// The fields of a certificate. None of them is secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Info {
    /// The subject, as `CN=…, O=…`; empty for a server certificate without a common name.
    pub subject: String,
    /// The subject's common name.
    pub common_name: Option<String>,
    /// The issuer's subject.
    pub issuer: String,
    /// Valid from.
    pub not_before: Timestamp,
    /// Valid until.
    pub not_after: Timestamp,
    /// Its DNS names.
    pub dns: Vec<String>,
    /// Its IP addresses.
    pub ips: Vec<IpAddr>,
    /// The serial number in lower-case hex, with two digits per byte.
    pub serial: String,
    /// The subject key identifier in the same format, or empty if there is none. A renewed CA keeps it.
    pub key_id: String,
    /// The SHA-256 of the certificate in DER, in lower-case hexadecimal digits.
    pub fingerprint: String,
    /// Whether it may issue certificates.
    pub is_authority: bool,
}

/// Parses the first certificate in `cert_pem`, without verifying it.
pub fn inspect(cert_pem: &str) -> Result<Info> {
    with_certificate(cert_pem, |certificate| {
        let mut dns = Vec::new();
        let mut ips = Vec::new();
        let names = certificate.subject_alternative_name().map_err(|error| parse_error(&error))?;
        for name in names.iter().flat_map(|extension| &extension.value.general_names) {
            match name {
                GeneralName::DNSName(name) => dns.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => ips.push(ip_from_bytes(bytes)?),
                // We issue no other kinds of name, and etcd ignores them.
                _ => {}
            }
        }
        let common_name = certificate.subject().iter_common_name().next();
        Ok(Info {
            subject: certificate.subject().to_string(),
            common_name: common_name.and_then(|name| name.as_str().ok()).map(str::to_owned),
            issuer: certificate.issuer().to_string(),
            not_before: timestamp(certificate.validity().not_before),
            not_after: timestamp(certificate.validity().not_after),
            dns,
            ips,
            serial: format_serial(certificate.raw_serial()),
            key_id: key_id(certificate).map_or_default(format_serial),
            fingerprint: hex::encode(Sha256::digest(certificate.as_raw())),
            is_authority: certificate.is_ca(),
        })
    })
}

/// Returns the certificate of a PEM chain that expires first, or `None` if none can be read.
pub fn first_to_expire(chain: &[u8]) -> Option<Info> {
    inspect_all(chain).into_iter().min_by_key(|info| info.not_after)
}

/// Returns the certificate of a PEM bundle that expires last, or `None` if none can be read.
pub fn last_to_expire(bundle: &[u8]) -> Option<Info> {
    inspect_all(bundle).into_iter().max_by_key(|info| info.not_after)
}

fn inspect_all(pem: &[u8]) -> Vec<Info> {
    let pem = String::from_utf8_lossy(pem);
    pem.match_indices("-----BEGIN CERTIFICATE-----").filter_map(|(at, _)| inspect(&pem[at..]).ok()).collect()
}

/// The common name of a DER certificate.
pub fn common_name(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    certificate.subject().iter_common_name().next()?.as_str().ok().map(str::to_owned)
}

/// Returns the first and the last second in which a DER certificate is valid.
pub fn validity(certificate: &[u8]) -> Option<(Timestamp, Timestamp)> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    Some((timestamp(certificate.validity().not_before), timestamp(certificate.validity().not_after)))
}

/// Runs `read` on the first certificate in `pem`.
pub(crate) fn with_certificate<T>(pem: &str, read: impl FnOnce(&X509Certificate<'_>) -> Result<T>) -> Result<T> {
    for block in Pem::iter_from_buffer(pem.as_bytes()) {
        let block = block.map_err(|error| parse_error(&error))?;
        if block.label == "CERTIFICATE" {
            let certificate = block.parse_x509().map_err(|error| parse_error(&error))?;
            return read(&certificate);
        }
    }
    Err(Error::Parse { what: "certificate", reason: "there is no CERTIFICATE block".to_owned() })
}

/// The subject key identifier.
pub(crate) fn key_id<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a [u8]> {
    certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0),
        _ => None,
    })
}

fn parse_error(reason: &impl ToString) -> Error {
    Error::Parse { what: "certificate", reason: reason.to_string() }
}

fn ip_from_bytes(bytes: &[u8]) -> Result<IpAddr> {
    if let Ok(bytes) = <[u8; 4]>::try_from(bytes) {
        Ok(IpAddr::from(bytes))
    } else if let Ok(bytes) = <[u8; 16]>::try_from(bytes) {
        Ok(IpAddr::from(bytes))
    } else {
        Err(parse_error(&format!("an address of {} bytes", bytes.len())))
    }
}

/// A certificate that never expires names the last second of 9999, which is later than any [`Timestamp`].
pub(crate) fn timestamp(time: ASN1Time) -> Timestamp {
    Timestamp::from_second(time.timestamp().min(Timestamp::MAX.as_second())).unwrap_or(Timestamp::MIN)
}

fn format_serial(bytes: &[u8]) -> String {
    // A leading zero byte only marks the number as positive.
    let digits = match bytes {
        [0, rest @ ..] if !rest.is_empty() => rest,
        all => all,
    };
    hex::encode(digits)
}
