//! Checks a key with which etcd is to sign JWT tokens.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rustls::{
    SignatureScheme,
    crypto::ring::sign::any_supported_type,
    pki_types::{PrivateKeyDer, pem::PemObject},
};

const METHODS: [(&str, SignatureScheme); 8] = [
    ("RS256", SignatureScheme::RSA_PKCS1_SHA256),
    ("RS384", SignatureScheme::RSA_PKCS1_SHA384),
    ("RS512", SignatureScheme::RSA_PKCS1_SHA512),
    ("PS256", SignatureScheme::RSA_PSS_SHA256),
    ("PS384", SignatureScheme::RSA_PSS_SHA384),
    ("PS512", SignatureScheme::RSA_PSS_SHA512),
    ("ES256", SignatureScheme::ECDSA_NISTP256_SHA256),
    ("ES384", SignatureScheme::ECDSA_NISTP384_SHA384),
];

/// Why a key cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The text is not a supported key.
    #[error("expected one unencrypted private key in PEM: RSA with 2048 to 4096 bits, P-256 or P-384")]
    Unreadable,
    /// The source's token was signed with another key.
    #[error("the source signs its tokens with another key")]
    Mismatch,
}

/// Returns the signing method for `key`. `sample` is the method and the text of a token from the source. Only RS
/// signatures are deterministic, so only those are compared.
pub fn method_for(key: &str, sample: Option<(&str, &str)>) -> Result<&'static str, Refusal> {
    // etcd reads only the first block.
    let der = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok().filter(|_| key.matches("-----BEGIN").count() == 1);
    let key = der.and_then(|der| any_supported_type(&der).ok()).ok_or(Refusal::Unreadable)?;
    let mut methods = METHODS.into_iter().filter(|(name, _)| sample.is_none_or(|(method, _)| method == *name));
    let found = methods.find_map(|(name, scheme)| Some((name, key.choose_scheme(&[scheme])?)));
    let (name, signer) = found.ok_or(if sample.is_some() { Refusal::Mismatch } else { Refusal::Unreadable })?;
    if let Some((message, signature)) = sample.and_then(|(_, token)| token.rsplit_once('.'))
        && name.starts_with("RS")
        && !signer.sign(message.as_bytes()).is_ok_and(|own| URL_SAFE_NO_PAD.encode(own) == signature)
    {
        return Err(Refusal::Mismatch);
    }
    Ok(name)
}
