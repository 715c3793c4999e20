//! Checks a private key that etcd will use to sign JWT tokens.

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
pub enum JwtKeyError {
    /// The text is not a supported key.
    #[error(
        "the file must start with an unencrypted private key in PEM: RSA with 2048, 3072 or 4096 bits, or P-256 or P-384 \
         with its public point"
    )]
    Unreadable,
    /// The source's token was signed with another key.
    #[error("the source signs its tokens with another key")]
    Mismatch,
}

/// etcd reads only the first PEM block, and finds the key's encoding from its content instead of its label.
fn first_key(pem: &str) -> Option<PrivateKeyDer<'static>> {
    let end = pem.match_indices("-----BEGIN").nth(1).map_or(pem.len(), |(second, _)| second);
    let labelled = PrivateKeyDer::from_pem_slice(pem.get(..end)?.as_bytes()).ok()?;
    PrivateKeyDer::try_from(labelled.secret_der()).ok().map(|key| key.clone_key())
}

/// Returns the JWT signing method for `key`, and checks the key against a sample if possible.
///
/// `sample` is the method and the text of a token from the source. Only RS signatures are deterministic, so only those
/// are compared.
pub fn signing_method_for(key: &str, sample: Option<(&str, &str)>) -> Result<&'static str, JwtKeyError> {
    let key = first_key(key).and_then(|der| any_supported_type(&der).ok()).ok_or(JwtKeyError::Unreadable)?;
    let mut methods = METHODS.into_iter().filter(|(name, _)| sample.is_none_or(|(method, _)| method == *name));
    let found = methods.find_map(|(name, scheme)| Some((name, key.choose_scheme(&[scheme])?)));
    let (name, signer) = found.ok_or(if sample.is_some() { JwtKeyError::Mismatch } else { JwtKeyError::Unreadable })?;
    if let Some((message, signature)) = sample.and_then(|(_, token)| token.rsplit_once('.'))
        && name.starts_with("RS")
        && !signer.sign(message.as_bytes()).is_ok_and(|own| URL_SAFE_NO_PAD.encode(own) == signature)
    {
        return Err(JwtKeyError::Mismatch);
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_block_decides_whatever_its_label() {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let (key, public) = (pair.serialize_pem(), pair.public_key_pem());
        let other = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap().serialize_pem();
        for file in [format!("{key}{public}"), format!("{key}{other}"), key.replace("PRIVATE", "EC PRIVATE")] {
            assert_eq!(signing_method_for(&file, None), Ok("ES256"));
        }
        assert_eq!(signing_method_for(&format!("{public}{key}"), None), Err(JwtKeyError::Unreadable));
    }
}
