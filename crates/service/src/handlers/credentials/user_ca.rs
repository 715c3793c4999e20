//! Accepts a user's own CA for an instance, and describes the CA in use.

use std::net::{IpAddr, Ipv4Addr};

use cetcd_api::{
    Effect, Error, refusal,
    structures::{EtcdCa, EtcdCaInput},
};
use cetcd_core::{Instance, effects::member::KeyPair, security::certificates::Validity};
use cetcd_pki::{CaChain, CaRefusal, CheckedCa, RenewalImpact, first_forbidden_name, inspect};
use cetcd_store::{
    records::InstanceCertificates,
    user_ca::{self, SuppliedCa, UserCa},
};
use jiff::Timestamp;

use super::certificates::unusable_ca_error;
use crate::{Context, Service, changes::commit::store_error, handlers::lookup::format_api_time};

/// The prefix of the identity of a user's CA. The identity of a generated CA is its key identifier.
pub(crate) const USER_CA_PREFIX: &str = "user:";

/// A user's CA from a request. It is valid by itself, but may not fit the instance.
pub(crate) struct RequestedCa {
    pub supplied: SuppliedCa,
    is_ed25519: bool,
    /// The parameter's path, for messages.
    parameter: &'static str,
}

impl RequestedCa {
    /// Refuses a CA that cannot issue working certificates for `instance`. `issued` has the exact names of its members.
    pub fn require_compatible(
        &self,
        instance: &Instance,
        issued: Option<&InstanceCertificates>,
        cluster_domain: &str,
    ) -> Result<(), Error> {
        let (id, cluster, parameter) = (&instance.id, &instance.spec.cluster, self.parameter);
        if !cluster.security.https {
            return Err(refusal!(
                InvalidParameterValue,
                "`{parameter}` needs `Https`: without TLS, the instance has no client or server certificates.",
                "`{parameter}` 需要开启 `Https`：未使用 TLS 的实例没有客户端证书和服务端证书。"
            ));
        }
        // Go verifies Ed25519 certificates since 1.13, and etcd 3.4 began with Go 1.12.
        if self.is_ed25519 && cluster.version.minor < 5 {
            return Err(refusal!(
                InvalidParameterValue,
                "`{parameter}`: an Ed25519 CA needs etcd 3.5 or later. Use an RSA or ECDSA CA.",
                "`{parameter}`：Ed25519 的 CA 需要 etcd 3.5 或更高版本。请使用 RSA 或 ECDSA 的 CA。"
            ));
        }
        // The controller checks the names again whenever it issues. Addresses are assigned only after creation.
        let mut dns = vec!["localhost".to_owned(), format!("{id}.{}.cetcd.local", instance.region)];
        if let Some(on) = instance.spec.hosting.kubernetes() {
            dns.extend(on.service_names(id.as_str(), cluster_domain));
        }
        dns.extend(cluster.custom_domains.iter().cloned());
        let mut ips = vec![IpAddr::from(Ipv4Addr::LOCALHOST)];
        ips.extend(&cluster.custom_ips);
        for pairs in issued.iter().flat_map(|all| all.members.values()) {
            let server = inspect(&pairs.server.cert).map_err(|error| unusable_ca_error(id, &error))?;
            dns.extend(server.dns);
            ips.extend(server.ips);
        }
        let ca = &self.supplied.ca;
        let chain = format!("{}{}{}", ca.cert, ca.issuers, ca.served_chain);
        let forbidden = first_forbidden_name(&chain, &dns, &ips).map_err(|error| unusable_ca_error(id, &error))?;
        forbidden.map_or(Ok(()), |name| Err(invalid_ca_error(parameter, &CaRefusal::NameExcluded { name })))
    }

    /// Returns the CA to store in place of the one in `issued`. New certificates for the same CA get no overlap, so they are
    /// refused if they can lock out clients, unless the caller wants no overlap.
    pub fn prepare_replacement(
        &self,
        issued: Option<&InstanceCertificates>,
        overlap_seconds: u64,
        now: Timestamp,
    ) -> Result<SuppliedCa, Error> {
        let mut supplied = self.supplied.clone();
        let present = issued.and_then(|all| all.user_ca(&all.authority));
        let Some(present) = present.filter(|ca| ca.identity == supplied.ca.identity) else { return Ok(supplied) };
        let [old, new] = [present, &self.supplied.ca].map(|ca| CaChain {
            cert: &ca.cert,
            issuers: &ca.issuers,
            served: &ca.served_chain,
        });
        let renewal =
            RenewalImpact::between(old, new, now).map_err(|refusal| invalid_ca_error(self.parameter, &refusal))?;
        if let Some(lockout) = renewal.lockout.filter(|_| overlap_seconds > 0 && present.validity.is_valid_at(now)) {
            return Err(refusal!(
                OperationDenied,
                [cause = lockout.text()],
                "{cause} You can also supply a CA with a new key, which gets an overlap period. If no client is affected, set `OverlapSeconds` to 0 (--overlap 0).",
                "{cause}也可以提供使用新密钥的 CA，这样会有重叠期。如果没有客户端受影响，请将 `OverlapSeconds` 设为 0（--overlap 0）。"
            ));
        }
        supplied.ca.served_chain = renewal.served_chain;
        Ok(supplied)
    }
}

impl Service {
    /// Reads and checks the CA in the request's `parameter`.
    pub(crate) fn requested_ca(
        &self,
        context: &Context,
        input: &EtcdCaInput,
        parameter: &'static str,
    ) -> Result<RequestedCa, Error> {
        let checked = CheckedCa::read(&input.certificate, &input.key, input.root.as_deref().unwrap_or(""), context.now);
        let checked = checked.map_err(|refusal| invalid_ca_error(parameter, &refusal))?;
        let ca = UserCa {
            cert: checked.cert,
            issuers: checked.issuers,
            served_chain: checked.served_chain,
            identity: format!("{USER_CA_PREFIX}{}", checked.identity),
            chain_fingerprint: checked.chain_fingerprint,
            validity: Validity { from: checked.not_before, until: checked.not_after },
            supplied_by: self.grantor(context),
        };
        let supplied = SuppliedCa { ca, key: checked.key.to_string() };
        Ok(RequestedCa { supplied, is_ed25519: checked.is_ed25519, parameter })
    }

    /// Authorizes and reads the CA that a request names for a new instance, if any.
    pub(crate) fn ca_of_new_instance(
        &self,
        context: &Context,
        input: Option<&EtcdCaInput>,
        parameter: &'static str,
    ) -> Result<Option<RequestedCa>, Error> {
        let Some(input) = input else { return Ok(None) };
        context.require_effect(Effect::CHOOSES_CA, &context.instance_resource("*"))?;
        self.requested_ca(context, input, parameter).map(Some)
    }

    /// The CA that was last supplied for the instance. A rotation to it may still be in progress.
    pub(crate) async fn supplied_ca(&self, instance: &Instance) -> Result<Option<UserCa>, Error> {
        if !instance.spec.requests.credentials.user_ca {
            return Ok(None);
        }
        let supplied = user_ca::read(self.store.as_ref(), &self.sealer, &instance.id).await;
        Ok(supplied.map_err(|error| store_error("read the user's CA", &error))?.map(|supplied| supplied.ca))
    }

    /// The user's CAs that members trust or are about to trust.
    pub(crate) async fn user_cas(&self, instance: &Instance) -> Result<Vec<UserCa>, Error> {
        let mut all = self.instance_certificates(&instance.id).await?.map_or_default(|all| all.value.user_cas);
        let next = self.supplied_ca(instance).await?.filter(|next| !all.contains(next));
        all.extend(next);
        Ok(all)
    }
}

/// The identity of `ca`, as the records of issued certificates store it.
pub(super) fn ca_identity(all: &InstanceCertificates, ca: &KeyPair) -> cetcd_pki::Result<String> {
    all.user_ca(ca).map_or_else(|| Ok(inspect(&ca.cert)?.key_id), |user| Ok(user.identity.clone()))
}

/// The CA that issues client certificates.
pub(super) fn describe_client_ca(all: &InstanceCertificates) -> cetcd_pki::Result<EtcdCa> {
    let (info, user) = (inspect(&all.authority.cert)?, all.user_ca(&all.authority));
    Ok(EtcdCa {
        source: if user.is_some() { "user" } else { "cetcd" }.to_owned(),
        subject: info.subject,
        chain_fingerprint: user.map_or(&info.fingerprint, |user| &user.chain_fingerprint).clone(),
        fingerprint: info.fingerprint,
        expires_at: format_api_time(user.map_or(info.not_after, |user| user.validity.until)),
    })
}

/// Reads a certificate and key with which cetcd will connect to somebody else's cluster.
pub(crate) fn parse_client_key_pair(parameter: &str, cert: String, key: &str) -> Result<KeyPair, Error> {
    let key = cetcd_pki::key_for_tls(&cert, key).map_err(|refusal| invalid_ca_error(parameter, &refusal))?;
    Ok(KeyPair { cert, key })
}

fn invalid_ca_error(parameter: &str, refusal: &CaRefusal) -> Error {
    refusal!(
        InvalidParameterValue,
        [cause = refusal.text()],
        "`{parameter}` cannot be used. {cause}",
        "无法使用 `{parameter}`。{cause}"
    )
}
