//! Signature v1: HmacSHA1, or HmacSHA256 if `SignatureMethod` selects it.
//!
//! The signed string is `METHOD + host + "/?" + k=v&…`. Its keys are sorted bytewise, its values are decoded once, and
//! `Signature` is left out.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use sha2::Sha256;

use crate::{Error, HostCandidates, constant_time_eq};

/// The hash function of the HMAC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Method {
    /// The default, also for an unknown `SignatureMethod`.
    #[default]
    HmacSha1,
    /// Only for `SignatureMethod=HmacSHA256`, in exactly this spelling.
    HmacSha256,
}

impl Method {
    /// The method that the parameter `SignatureMethod` chooses.
    pub fn from_name(name: &str) -> Self {
        if name == "HmacSHA256" { Self::HmacSha256 } else { Self::HmacSha1 }
    }
}

/// Which parameters are part of the string to sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EmptyValueHandling {
    Included,
    /// An old client left empty values out of the string but sent them.
    LeftOut,
}

/// Checks the signature among `params`: all parameters of the request, common ones too, each decoded once (`+` is a
/// space), in any order. `method` is `GET` or `POST`.
pub fn verify<K: AsRef<str>, V: AsRef<str>>(
    method: &str,
    hosts: &HostCandidates<'_>,
    params: &[(K, V)],
    secret: &str,
) -> Result<(), Error> {
    let value = |name| params.iter().find(|(key, _)| key.as_ref() == name).map(|(_, value)| value.as_ref());
    let received = value("Signature").ok_or(Error::Mismatch)?.trim_ascii().as_bytes();
    let algorithm = Method::from_name(value("SignatureMethod").unwrap_or_default());
    let has_empty = params.iter().any(|(_, value)| value.as_ref().is_empty());
    for empty in
        [Some(EmptyValueHandling::Included), has_empty.then_some(EmptyValueHandling::LeftOut)].into_iter().flatten()
    {
        let query = sorted_query(params, empty);
        for (path, host) in hosts.paths().flat_map(|path| hosts.candidates().map(move |host| (path, host))) {
            if constant_time_eq(hmac_base64(algorithm, secret, [method, &host, path, "?", &query]).as_bytes(), received)
            {
                return Ok(());
            }
        }
    }
    Err(Error::Mismatch)
}

/// The signature to send as the parameter `Signature` (which must then be percent-encoded like every other value).
/// A `SignatureMethod` among `params` chooses the method.
pub fn sign<K: AsRef<str>, V: AsRef<str>>(method: &str, host: &str, params: &[(K, V)], secret: &str) -> String {
    let algorithm = params
        .iter()
        .find(|(key, _)| key.as_ref() == "SignatureMethod")
        .map_or(Method::HmacSha1, |(_, value)| Method::from_name(value.as_ref()));
    hmac_base64(algorithm, secret, [method, host, "/", "?", &sorted_query(params, EmptyValueHandling::Included)])
}

fn sorted_query<K: AsRef<str>, V: AsRef<str>>(params: &[(K, V)], empty: EmptyValueHandling) -> String {
    let mut pairs: Vec<(&str, &str)> = params
        .iter()
        .map(|(key, value)| (key.as_ref(), value.as_ref()))
        .filter(|(key, value)| *key != "Signature" && (empty == EmptyValueHandling::Included || !value.is_empty()))
        .collect();
    pairs.sort_by_key(|(key, _)| *key);
    let mut text = String::with_capacity(pairs.iter().map(|(key, value)| key.len() + value.len() + 2).sum());
    for (key, value) in pairs {
        if !text.is_empty() {
            text.push('&');
        }
        text.push_str(key);
        text.push('=');
        text.push_str(value);
    }
    text
}

fn hmac_base64(algorithm: Method, secret: &str, parts: [&str; 5]) -> String {
    fn mac<M: Mac>(mac: M, parts: [&str; 5]) -> String {
        let mac = parts.into_iter().fold(mac, Mac::chain_update);
        STANDARD.encode(mac.finalize().into_bytes())
    }
    const ANY_LENGTH: &str = "HMAC takes a key of any length";
    let key = secret.as_bytes();
    match algorithm {
        Method::HmacSha1 => mac(<Hmac<Sha1> as KeyInit>::new_from_slice(key).expect(ANY_LENGTH), parts),
        Method::HmacSha256 => mac(<Hmac<Sha256> as KeyInit>::new_from_slice(key).expect(ANY_LENGTH), parts),
    }
}

#[cfg(test)]
mod tests;
