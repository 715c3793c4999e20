//! Brings a CA that a user supplied into an instance's certificates.

use cetcd_core::{Instance, Status, effects::member::KeyPair, security::certificates::RotationStage};
use cetcd_pki::inspect;
use cetcd_store::{
    Store,
    records::InstanceCertificates,
    seal::Sealer,
    user_ca::{self, SuppliedCa},
};
use jiff::Timestamp;

use super::{
    CertificateIssuer, advance_rotation_step, client_request, next_ca_name, peer_ca_name, reissue_servers,
    rotation_step,
};
use crate::{Error, Result};

/// Returns the user's CA that the instance should use, or `None` if cetcd is to generate one.
pub(crate) async fn load_supplied_ca(
    store: &dyn Store,
    sealer: &Sealer,
    instance: &Instance,
) -> Result<Option<SuppliedCa>> {
    if !instance.spec.requests.credentials.user_ca {
        return Ok(None);
    }
    let supplied = user_ca::read(store, sealer, &instance.id).await?;
    supplied.map(Some).ok_or_else(|| Error::Missing { what: "the user's CA".to_owned() })
}

/// The name under which issued certificates record `ca`. Empty if its certificate cannot be read.
pub(super) fn ca_identity(all: &InstanceCertificates, ca: &KeyPair) -> String {
    let own = || inspect(&ca.cert).map_or_default(|info| info.key_id);
    all.user_ca(ca).map_or_else(own, |user| user.identity.clone())
}

/// A change of an instance's client CA.
pub(crate) struct CaChange<'a> {
    pub issuer: &'a dyn CertificateIssuer,
    pub instance: &'a Instance,
    pub status: &'a Status,
    /// The result of [`load_supplied_ca`].
    pub supplied: Option<&'a SuppliedCa>,
    pub now: Timestamp,
}

impl CaChange<'_> {
    /// The first certificates of an instance that is created with a user's CA.
    pub fn initial_certificates(&self) -> Result<Option<InstanceCertificates>> {
        let Some(supplied) = self.supplied else { return Ok(None) };
        let peers = self.issuer.create_ca(&peer_ca_name(self.instance.id.as_str()), self.now)?;
        let mut all = InstanceCertificates::new(KeyPair::default(), peers, KeyPair::default());
        all.authority = all.add_user_ca(supplied);
        all.client = self.issuer.issue_leaf(&all.authority, &client_request(), None, self.now)?;
        Ok(Some(all))
    }

    /// Takes a rotation to the step `to`, as [`advance_rotation_step`] does, with the user's CA as the next one.
    pub fn advance_rotation(
        &self,
        present: &InstanceCertificates,
        to: RotationStage,
        last_expiry: Timestamp,
    ) -> Result<(InstanceCertificates, Status)> {
        let Self { issuer, instance, status, supplied, now } = *self;
        let current = present.user_ca(&present.authority);
        let is_renewal = current.zip(supplied).is_some_and(|(current, next)| current.identity == next.ca.identity);
        let incoming = present.incoming.as_ref().and_then(|ca| present.user_ca(ca));
        let is_outdated = incoming != supplied.map(|supplied| &supplied.ca);
        let (mut all, status) = match (rotation_step(present), to) {
            (RotationStage::None, RotationStage::Introduced) | (RotationStage::Introduced, RotationStage::Overlap)
                if is_renewal =>
            {
                self.replace_client_ca(present)?
            }
            // Another CA was requested while the members restarted. They must trust the new CA before it issues
            // certificates.
            (RotationStage::Introduced, RotationStage::Overlap) if is_outdated => {
                let mut all = present.clone();
                all.incoming = Some(self.next_ca(&mut all)?);
                // A rotation begun by an earlier cetcd release has no next peer CA. Create one, because peers must not
                // share the user's CA.
                if all.peers_incoming.is_none() {
                    all.peers_incoming = Some(issuer.create_ca(&peer_ca_name(&next_ca_name(instance, status)), now)?);
                }
                (all, self.status_with_rotation_begun(true))
            }
            _ => {
                let (mut all, mut status) =
                    advance_rotation_step(issuer, instance, status, present, to, last_expiry, now)?;
                if let Some(supplied) = supplied.filter(|_| to == RotationStage::Introduced) {
                    all.incoming = Some(all.add_user_ca(supplied));
                    status.rotation.automatic = false;
                }
                (all, status)
            }
        };
        all.forget_unused_user_cas();
        Ok((all, status))
    }

    /// Replaces a user's CA that is not valid, if another one was requested. No client can connect, so an overlap would
    /// gain nothing, and a rolling restart could not begin.
    pub fn replace_invalid_ca(&self, present: &InstanceCertificates) -> Result<Option<(InstanceCertificates, Status)>> {
        let is_requested = self.instance.spec.requests.credentials.rotations > self.status.rotation.begun;
        let is_due = present.user_ca(&present.authority).is_some()
            && (is_requested || present.incoming.is_some())
            && !self.issuer.parse_certificate(&present.authority.cert)?.validity.is_valid_at(self.now);
        is_due.then(|| self.replace_client_ca(present)).transpose()
    }

    /// Makes the next CA the client CA in one step. Members keep their keys.
    fn replace_client_ca(&self, present: &InstanceCertificates) -> Result<(InstanceCertificates, Status)> {
        let mut all = present.clone();
        all.authority = self.next_ca(&mut all)?;
        all.incoming = None;
        if ca_identity(&all, &all.authority) != ca_identity(present, &present.authority) {
            all.bridge.clear();
        }
        all.forget_unused_user_cas();
        if all.authority != present.authority {
            all.client = self.issuer.issue_leaf(&all.authority, &client_request(), None, self.now)?;
            reissue_servers(self.issuer, self.instance, self.status, &mut all, self.now)?;
        }
        let status = self.status_with_rotation_begun(all.trusted_client_cas_pem() != present.trusted_client_cas_pem());
        Ok((all, status))
    }

    /// The user's CA, or else the generated one that members already trust, or else a new one.
    fn next_ca(&self, all: &mut InstanceCertificates) -> Result<KeyPair> {
        match (self.supplied, all.incoming.clone().filter(|ca| all.user_ca(ca).is_none())) {
            (Some(supplied), _) => Ok(all.add_user_ca(supplied)),
            (None, Some(generated)) => Ok(generated),
            (None, None) => self.issuer.create_ca(&next_ca_name(self.instance, self.status), self.now),
        }
    }

    /// The status once the requested rotation has begun. Members read their CAs only at start.
    fn status_with_rotation_begun(&self, restarts_members: bool) -> Status {
        let mut status = self.status.clone();
        status.rotation.begun = self.instance.spec.requests.credentials.rotations;
        status.rotation.automatic = false;
        // Two, because an odd number means that a rotation is in progress.
        status.rotation.trust += if restarts_members { 2 } else { 0 };
        status
    }
}
