//! DescribeEtcdCredentials: the CA, certificate and key that a client needs.

use std::time::Duration;

use cetcd_api::{
    Effect, Error,
    actions::{DescribeEtcdCredentials, DescribeEtcdCredentialsRequest, DescribeEtcdCredentialsResponse},
    structures::EtcdCredential,
    values::KeyCommand,
};
use cetcd_core::InstanceId;
use cetcd_pki::inspect;
use cetcd_store::{
    MAX_CONFLICT_ATTEMPTS, Store, Txn,
    issued::{Holding, IssuedCertificate},
    records::{self, InstanceCertificates, Record},
};
use jiff::Timestamp;

use super::{certificates::trusted_ca_identities, user_ca::ca_identity};
use crate::{Context, Handler, Service, accounts::people::Credential};

/// How long a response waits for its download to be recorded.
const DOWNLOAD_RECORD_TIMEOUT: Duration = Duration::from_secs(2);

impl Handler<DescribeEtcdCredentials> for Service {
    /// The result is empty if TLS is off, or until the certificates are issued early in the creation. During a
    /// rotation, the PEM text has both CAs. This read goes to the store, because the view has no secrets.
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdCredentialsRequest,
    ) -> Result<DescribeEtcdCredentialsResponse, Error> {
        for effect in request.purpose.into_iter().flat_map(effects_of) {
            context.require_effect(effect, &context.instance_resource(&request.instance_id))?;
        }

        let instance = self.visible_instance(context, &request.instance_id)?;
        let issued =
            if instance.spec.cluster.security.https { self.instance_certificates(&instance.id).await? } else { None };
        if let Some(all) = issued.as_ref().filter(|_| request.temporary != Some(true)) {
            self.record_download(&instance.id, all, context.now).await;
        }
        if let Some(credential) = issued.as_ref().and_then(|all| root_certificate(&instance.id, &all.value)) {
            self.note_credential(context, credential).await;
        }
        let credentials = issued.map(|Record { value: all, .. }| EtcdCredential {
            ca_cert: Some(all.client_bundle()),
            cert: Some(all.client.cert),
            key: Some(all.client.key),
        });
        Ok(DescribeEtcdCredentialsResponse { credentials: Some(credentials.into_iter().collect()) })
    }
}

fn effects_of(command: KeyCommand) -> Vec<&'static Effect> {
    match command {
        KeyCommand::Get | KeyCommand::List | KeyCommand::Export | KeyCommand::Watch => vec![Effect::LISTS_KEYS],
        KeyCommand::Put => vec![Effect::SETS_KEYS],
        KeyCommand::Import => vec![Effect::LISTS_KEYS, Effect::SETS_KEYS],
        KeyCommand::Prune => vec![Effect::LISTS_KEYS, Effect::SETS_KEYS, Effect::DELETES_KEYS],
        KeyCommand::Delete => vec![Effect::DELETES_KEYS],
    }
}

fn root_certificate(id: &InstanceId, all: &InstanceCertificates) -> Option<Credential> {
    let client = inspect(&all.client.cert).ok()?;
    let authority = ca_identity(all, &all.authority).ok()?;
    Some(Credential::RootCertificate {
        instance: id.clone(),
        serial: client.serial,
        authority,
        until: client.not_after,
    })
}

impl Service {
    /// Records that a user has the current `root` certificate, for the warning before it expires. Writes only if the
    /// record changes. A failure is only logged, because users need credentials even if the store is read-only.
    async fn record_download(&self, id: &InstanceId, all: &Record<InstanceCertificates>, now: Timestamp) {
        let (Ok(client), Ok(authority)) =
            (inspect(&all.value.client.cert), ca_identity(&all.value, &all.value.authority))
        else {
            return;
        };
        let download = IssuedCertificate {
            serial: client.serial,
            common_name: client.common_name,
            issued_at: client.not_before,
            until: client.not_after,
            authority,
            revocation: None,
            issued_by: None,
            holding: Holding::default(),
        };
        let error =
            match self.with_timeout(DOWNLOAD_RECORD_TIMEOUT, self.write_download(id, all.clone(), download, now)).await
            {
                Some(Ok(true) | Err(cetcd_store::Error::DryRun)) => return,
                Some(Ok(false)) => "other requests kept changing the certificates".to_owned(),
                Some(Err(error)) => error.to_string(),
                None => "the metadata store did not respond in time".to_owned(),
            };
        tracing::warn!(instance = %id, error, "cannot record a download of credentials; the expiry warning may be missing or outdated");
    }

    /// Returns false if every attempt lost a race.
    async fn write_download(
        &self,
        id: &InstanceId,
        mut all: Record<InstanceCertificates>,
        download: IssuedCertificate,
        now: Timestamp,
    ) -> cetcd_store::Result<bool> {
        let key = records::certificates_key(id);
        for _ in 0..MAX_CONFLICT_ATTEMPTS {
            // An unreadable CA is logged, and another attempt would not help.
            let Ok(authorities) = trusted_ca_identities(id, &all.value) else { return Ok(true) };
            if !all.value.record_download(&download, &authorities, now) {
                return Ok(true);
            }
            let txn = Txn::new().replace_secret(&self.sealer, &key, &records::encode(&all.value), all.revision);
            if self.store.txn(txn).await?.succeeded {
                return Ok(true);
            }
            match records::certificates(self.store.as_ref(), &self.sealer, id).await? {
                Some(current) => all = current,
                // The instance was deleted.
                None => return Ok(true),
            }
        }
        Ok(false)
    }
}
