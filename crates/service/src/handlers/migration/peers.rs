//! Checks the credentials for the source's peer network, without connecting to it.

use std::net::IpAddr;

use cetcd_api::{Error, refusal, structures::EtcdPeerCredentials};
use cetcd_core::{EtcdVersion, InstanceId, effects::member::KeyPair};
use cetcd_pki::{Authority, CaRefusal, CheckedCa, LeafRequest, inspect, tls::TlsMaterial};
use cetcd_store::migration::{PeerCredentials, PeerIdentity};
use jiff::{SignedDuration, Timestamp};

use crate::handlers::{credentials::user_ca::parse_client_key_pair, lookup::format_api_time};

/// A certificate that expires sooner is refused, because it cannot be replaced during a migration.
const MIN_REMAINING_VALIDITY: SignedDuration = SignedDuration::from_hours(24);

/// Credentials that are valid by themselves.
pub(super) struct CheckedPeerCredentials {
    pub credentials: PeerCredentials,
    /// When the supplied certificate or CA expires.
    pub until: Option<Timestamp>,
}

/// Returns only the certificates of a PEM text. etcd refuses a CA file that contains anything else.
fn extract_certificates(pem: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let bodies = pem.split(BEGIN).skip(1).filter_map(|rest| Some(rest.split_once(END)?.0));
    bodies.flat_map(|body| [BEGIN, body, END, "\n"]).collect()
}

fn unusable_credentials_error(error: impl std::fmt::Display) -> Error {
    refusal!(
        InvalidParameterValue,
        "`PeerCredentials` cannot be used: {error}.",
        "无法使用 `PeerCredentials`：{error}。"
    )
}

impl CheckedPeerCredentials {
    /// `address` is the one that a supplied certificate must be valid for. Plain peers have no credentials.
    pub fn parse(given: Option<&EtcdPeerCredentials>, address: Option<IpAddr>, now: Timestamp) -> Result<Self, Error> {
        let Some(given) = given else {
            let credentials = PeerCredentials { ca: String::new(), identity: PeerIdentity::Plain, jwt: None };
            return Ok(Self { credentials, until: None });
        };
        let ca = extract_certificates(&given.ca);
        inspect(&ca).map_err(|_| {
            refusal!(
                InvalidParameterValue,
                "`PeerCredentials.Ca` contains no PEM certificate.",
                "`PeerCredentials.Ca` 中没有 PEM 格式的证书。"
            )
        })?;
        let (identity, until) = match given.certificate.as_deref().filter(|pem| !pem.is_empty()) {
            Some(pem) => identity_from_certificate(
                &ca,
                parse_client_key_pair("PeerCredentials", extract_certificates(pem), &given.key)?,
                address,
            )?,
            None => identity_from_ca(&ca, &given.key, now)?,
        };
        if until.duration_since(now) < MIN_REMAINING_VALIDITY {
            let until = format_api_time(until);
            return Err(refusal!(
                InvalidParameterValue,
                "`PeerCredentials` are valid only until {until}. They must be valid for at least a day.",
                "`PeerCredentials` 的有效期截至 {until}，剩余有效期须至少为一天。"
            ));
        }
        Ok(Self { credentials: PeerCredentials { ca, identity, jwt: None }, until: Some(until) })
    }

    /// A certificate like the one with which a hosted member will connect to the source.
    pub fn trial_certificate(
        &self,
        id: &InstanceId,
        version: &EtcdVersion,
        address: Option<IpAddr>,
        now: Timestamp,
    ) -> Result<Option<KeyPair>, Error> {
        let (signer, chain) = match &self.credentials.identity {
            PeerIdentity::Certificate(pair) => return Ok(Some(pair.clone())),
            PeerIdentity::Plain => return Ok(None),
            PeerIdentity::Authority { signer, chain } => (signer, chain),
        };
        let authority = Authority::from_pem(&signer.cert, &signer.key).map_err(unusable_credentials_error)?;
        let (name, life) = (id.member_name(0), SignedDuration::from_mins(10));
        let ips = address.into_iter().chain([IpAddr::from([127, 0, 0, 1])]);
        let request = LeafRequest::new(now).validity(life).common_name(name.clone()).dns(["localhost"]).ips(ips);
        // Always issue a peer certificate, even if it is not used, to detect name constraints of the CA that forbid it.
        let mut leaf = authority.issue_peer(&request).map_err(unusable_credentials_error)?;
        if version.at_least(3, 5) {
            leaf = authority.issue_client(name.as_str(), now, life).map_err(unusable_credentials_error)?;
        }
        Ok(Some(KeyPair { cert: format!("{}{chain}", leaf.cert_pem), key: leaf.key_pem.to_string() }))
    }
}

fn identity_from_ca(ca: &str, key: &str, now: Timestamp) -> Result<(PeerIdentity, Timestamp), Error> {
    let checked = CheckedCa::read(ca, key, "", now).map_err(|refusal| {
        if matches!(refusal, CaRefusal::KeyMismatch) {
            return refusal!(
                InvalidParameterValue,
                "The private key does not belong to the peer CA. Without a peer certificate, the key must be the CA's own.",
                "私钥与 peer CA 不匹配。未提供 peer 证书时，必须使用该 CA 自己的私钥。"
            );
        }
        refusal!(
            InvalidParameterValue,
            [cause = refusal.text()],
            "The peer CA and its key cannot be used. {cause}",
            "无法使用该 peer CA 及其私钥。{cause}"
        )
    })?;
    let signer = KeyPair { cert: format!("{}{}", checked.cert, checked.issuers), key: checked.key.to_string() };
    Ok((PeerIdentity::Authority { signer, chain: checked.served_chain.clone() }, checked.not_after))
}

fn identity_from_certificate(
    ca: &str,
    pair: KeyPair,
    address: Option<IpAddr>,
) -> Result<(PeerIdentity, Timestamp), Error> {
    let Some(address) = address else {
        return Err(refusal!(
            InvalidParameterValue,
            "`PeerCredentials.Certificate` needs `PeerAddress`. On Kubernetes the members' addresses are not known in advance, so give the CA's key instead.",
            "`PeerCredentials.Certificate` 需要同时提供 `PeerAddress`。在 Kubernetes 上无法预先知道成员的地址，请改为提供 CA 的私钥。"
        ));
    };
    let presents =
        TlsMaterial { authorities: ca.as_bytes(), certificate: pair.cert.as_bytes(), key: pair.key.as_bytes() };
    presents.client_config().map_err(unusable_credentials_error)?;
    let info = inspect(&pair.cert).map_err(unusable_credentials_error)?;
    if !info.ips.contains(&address) {
        return Err(refusal!(
            InvalidParameterValue,
            "`PeerCredentials.Certificate` is not valid for {address}. Issue one with that IP address as a subject alternative name.",
            "`PeerCredentials.Certificate` 对 {address} 无效。请签发一张主题备用名称中包含该 IP 地址的证书。"
        ));
    }
    Ok((PeerIdentity::Certificate(pair), info.not_after))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_comments_are_dropped_from_a_ca_file() {
        let one = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
        let file = format!("# comment\n{one}\n-----BEGIN PRIVATE KEY-----\nBBBB\n-----END PRIVATE KEY-----\n{one}");
        assert_eq!(extract_certificates(&file), format!("{one}\n{one}\n"));
    }
}
