//! Reads a CA's private key in PKCS#1, SEC1 or PKCS#8.

use rcgen::KeyPair;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject};
use zeroize::Zeroizing;

use super::{CaFile, CaRefusal};
use crate::der::{self, OCTET_STRING, SEQUENCE};

/// The contents of PKCS#8 algorithm identifiers.
const RSA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";
const P256: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";
const P384: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x05\x2b\x81\x04\x00\x22";

const VERSION_0: &[u8] = b"\x02\x01\x00";

pub(super) fn read(pem: &str) -> Result<KeyPair, CaRefusal> {
    if pem.contains("-----BEGIN ENCRYPTED PRIVATE KEY-----") || pem.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(CaRefusal::EncryptedKey);
    }
    let keys: Result<Vec<_>, _> = PrivateKeyDer::pem_slice_iter(pem.as_bytes()).collect();
    let mut keys = keys.map_err(|_| CaRefusal::Unreadable(CaFile::Key))?;
    keys.dedup();
    let pair = match keys.as_slice() {
        [] => return Err(CaRefusal::Missing(CaFile::Key)),
        [PrivateKeyDer::Pkcs1(key)] => wrapped(RSA, key.secret_pkcs1_der()),
        [PrivateKeyDer::Sec1(key)] => [P256, P384].into_iter().find_map(|curve| wrapped(curve, key.secret_sec1_der())),
        [key] => KeyPair::try_from(key).ok(),
        _ => return Err(CaRefusal::SeveralKeys),
    };
    pair.ok_or(CaRefusal::UnsupportedKey)
}

/// Wraps a key in PKCS#8, the only format that rcgen reads with ring.
fn wrapped(algorithm: &[u8], key: &[u8]) -> Option<KeyPair> {
    let key = Zeroizing::new(der::value(OCTET_STRING, &[key]));
    let pkcs8 = Zeroizing::new(der::value(SEQUENCE, &[VERSION_0, &der::value(SEQUENCE, &[algorithm]), &key]));
    KeyPair::try_from(&PrivatePkcs8KeyDer::from(pkcs8.as_slice())).ok()
}
