//! Puts a CA's certificates in order, and checks that clients will accept the chain.

use jiff::Timestamp;
use x509_parser::{
    certificate::X509Certificate,
    error::X509Error,
    extensions::ParsedExtension,
    oid_registry::{OID_PKCS1_MD5WITHRSAENC, OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA},
    public_key::PublicKey,
};

use super::{CaRefusal, MAX_CHAIN};
use crate::{
    constraints,
    inspect::{key_id, timestamp},
};

const ECDSA_WITH_SHA1: &str = "1.2.840.10045.4.1";

/// Returns the certificate in `own` that has `public_key`, followed by its issuers. `roots` may be a bundle with unrelated CAs.
pub(super) fn build<'a, 'der>(
    own: &'a [X509Certificate<'der>],
    roots: &'a [X509Certificate<'der>],
    public_key: &[u8],
    now: Timestamp,
) -> Result<Vec<&'a X509Certificate<'der>>, CaRefusal> {
    // A file may have both the old and the renewed certificate of a CA.
    let preference = |ca: &&X509Certificate<'_>| {
        let (from, until) = validity(ca);
        (from <= now && now < until, is_root(ca), until)
    };
    let signing = own.iter().filter(|ca| key_of(ca) == public_key).max_by_key(preference);
    let mut last = signing.ok_or(CaRefusal::KeyMismatch)?;
    let mut chain = vec![last];
    check(last, 0, now)?;
    while !is_root(last) {
        let issuers = own.iter().chain(roots).filter(|ca| !includes(&chain, ca) && has_signed(ca, last));
        let Some(issuer) = issuers.max_by_key(preference) else { break };
        if chain.len() == MAX_CHAIN {
            return Err(CaRefusal::ChainTooLong { limit: MAX_CHAIN });
        }
        check(issuer, chain.len(), now)?;
        chain.push(issuer);
        last = issuer;
    }
    if let Some(stray) = own.iter().find(|ca| !includes(&chain, ca)) {
        return Err(CaRefusal::NotInChain { subject: subject(stray), signing: subject(chain[0]) });
    }
    if !roots.is_empty() && !roots.iter().any(|root| includes(&chain, root)) {
        return Err(CaRefusal::RootNotReached { subject: subject(last), issuer: shown(last.issuer()) });
    }
    Ok(chain)
}

/// Checks a CA that has `below` other CAs between itself and the certificates that cetcd issues.
fn check(ca: &X509Certificate<'_>, below: usize, now: Timestamp) -> Result<(), CaRefusal> {
    let subject = subject(ca);
    let Some(basic) = ca.basic_constraints().ok().flatten().filter(|basic| basic.value.ca) else {
        return Err(CaRefusal::NotACa { subject });
    };
    if !ca.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign())) {
        return Err(CaRefusal::NoCertSign { subject });
    }
    if ca.subject().iter().next().is_none() {
        return Err(CaRefusal::EmptySubject);
    }
    let (from, until) = validity(ca);
    if now >= until {
        return Err(CaRefusal::Expired { subject, until });
    }
    if now < from {
        return Err(CaRefusal::NotYetValid { subject, from });
    }
    check_key(ca)?;
    let algorithm = &ca.signature_algorithm.algorithm;
    let is_weak = [OID_PKCS1_MD5WITHRSAENC, OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA].contains(algorithm)
        || algorithm.to_id_string() == ECDSA_WITH_SHA1;
    // Nobody verifies the signature of a root.
    if is_weak && !is_root(ca) {
        return Err(CaRefusal::WeakSignature { subject });
    }
    if basic.value.path_len_constraint.is_some_and(|most| usize::try_from(most).is_ok_and(|most| most < below)) {
        return Err(CaRefusal::PathTooLong { subject });
    }
    if let Ok(Some(usage)) = ca.extended_key_usage() {
        // Members verify clients against the signing CA alone, so its issuers need not allow clientAuth.
        let usages = [("serverAuth", usage.value.server_auth), ("clientAuth", usage.value.client_auth || below > 0)];
        if let Some((usage, _)) = usages.into_iter().find(|(_, is_allowed)| !is_allowed) {
            return Err(CaRefusal::UsageExcluded { subject, usage });
        }
    }
    if constraints::has_unsupported(ca) {
        return Err(CaRefusal::UnsupportedConstraints { subject });
    }
    let unknown = ca
        .iter_extensions()
        .find(|one| one.critical && (one.parsed_extension().unsupported() || one.parsed_extension().error().is_some()));
    unknown.map_or(Ok(()), |one| Err(CaRefusal::UnknownExtension { subject, oid: one.oid.to_id_string() }))
}

/// Refuses RSA keys of less than 2048 bits, and curves of less than 256.
pub(super) fn check_key(ca: &X509Certificate<'_>) -> Result<(), CaRefusal> {
    let (bits, least) = match ca.public_key().parsed() {
        Ok(PublicKey::RSA(key)) => (key.modulus.iter().skip_while(|byte| **byte == 0).count() * 8, 2048),
        Ok(PublicKey::EC(point)) if point.key_size() > 0 => (point.key_size(), 256),
        _ => return Ok(()),
    };
    if bits < least { Err(CaRefusal::WeakKey { subject: subject(ca), bits }) } else { Ok(()) }
}

/// Whether the certificate is self-signed.
pub(super) fn is_root(ca: &X509Certificate<'_>) -> bool {
    has_signed(ca, ca)
}

fn has_signed(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    if issuer.subject().as_raw() != certificate.issuer().as_raw() {
        return false;
    }
    match certificate.verify_signature(Some(issuer.public_key())) {
        Ok(()) => true,
        // ring cannot verify some real roots, such as P-521 ones. The key identifiers decide then.
        Err(X509Error::SignatureUnsupportedAlgorithm) => {
            let named = certificate.iter_extensions().find_map(|one| match one.parsed_extension() {
                ParsedExtension::AuthorityKeyIdentifier(id) => id.key_identifier.as_ref().map(|id| id.0),
                _ => None,
            });
            named.zip(key_id(issuer)).is_none_or(|(named, own)| named == own)
        }
        // ring also rejects the signatures of weak keys, which `check` then reports as such.
        Err(_) => check_key(issuer).is_err(),
    }
}

/// Whether the chain has a certificate with this name and key.
fn includes(chain: &[&X509Certificate<'_>], ca: &X509Certificate<'_>) -> bool {
    chain.iter().any(|one| one.subject().as_raw() == ca.subject().as_raw() && key_of(one) == key_of(ca))
}

fn key_of<'a>(ca: &'a X509Certificate<'_>) -> &'a [u8] {
    &ca.public_key().subject_public_key.data
}

pub(super) fn validity(ca: &X509Certificate<'_>) -> (Timestamp, Timestamp) {
    (timestamp(ca.validity().not_before), timestamp(ca.validity().not_after))
}

fn subject(ca: &X509Certificate<'_>) -> String {
    shown(ca.subject())
}

/// A name for a message.
fn shown(name: &impl ToString) -> String {
    name.to_string().chars().filter(|c| !c.is_control()).take(200).collect()
}
