//! Revokes client certificates that were issued for programs.

use std::time::Duration;

use cetcd_api::{
    Error,
    actions::{RevokeEtcdCertificate, RevokeEtcdCertificateRequest, RevokeEtcdCertificateResponse},
    refusal,
};
use cetcd_core::{
    Instance, InstanceId,
    desired::narrowing::Closing,
    report::{condition::ConditionKind, suggestion::Suggestion},
};
use cetcd_pki::Authority;
use cetcd_store::{
    Txn,
    issued::{self, IssuedCertificate},
    records::{self, InstanceCertificates, Record, Revocations},
};
use jiff::SignedDuration;

use super::certificates::{still_creating_error, unusable_ca_error};
use crate::{
    Context, Handler, Service,
    handlers::{data::narrowing::open_connections, lookup::format_api_time},
    steps::SuggestionExt,
};

/// How long a response waits for members to refuse the certificate.
const ENFORCEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long existing connections may last after that. The endpoint closes them in half this time.
const CONNECTION_GRACE: SignedDuration = SignedDuration::from_secs(10);

impl Handler<RevokeEtcdCertificate> for Service {
    /// Responds once the members refuse the certificate. After a timeout, reports that the revocation is still in
    /// progress.
    async fn handle(
        &self,
        context: &Context,
        request: RevokeEtcdCertificateRequest,
    ) -> Result<RevokeEtcdCertificateResponse, Error> {
        let (id, number) = self.revoke_certificate(context, &request).await?;
        let is_in_force = self.await_revocation(&id, number).await;
        let closes_connections = self.view.status(&id).is_some_and(|status| status.revocations >= number);
        let end_by = context.now.saturating_add(CONNECTION_GRACE).unwrap_or(context.now);

        let instance = self.visible_instance(context, &request.instance_id)?;
        let awaits_restart = self.view.status(&id).is_some_and(|status| !status.old_connections.members.is_empty());
        let may_remain = !is_in_force || awaits_restart || instance.spec.closing() == Closing::ByEndpoint;
        Ok(RevokeEtcdCertificateResponse {
            open_connections: may_remain.then(|| open_connections(&instance)),
            state: revocation_state(is_in_force).to_owned(),
            connections_end_by: closes_connections.then(|| format_api_time(end_by)),
        })
    }
}

/// The API's word for the state of a revoked certificate.
pub(crate) fn revocation_state(is_in_force: bool) -> &'static str {
    if is_in_force { "revoked" } else { "revoking" }
}

/// Also accepts the form that openssl and browsers print.
pub(super) fn normalized_serial(text: &str) -> String {
    text.replace(':', "").to_ascii_lowercase()
}

impl Service {
    /// Waits a few seconds for the members to enforce the revocation `number`, and returns whether they do.
    pub(super) async fn await_revocation(&self, id: &InstanceId, number: u64) -> bool {
        let mut moved = self.view.subscribe_to_revision();
        let in_force = async { while !self.is_revocation_enforced(id, number) && moved.changed().await.is_ok() {} };
        self.with_timeout(ENFORCEMENT_TIMEOUT, in_force).await.is_some()
    }

    /// Whether members enforce the instance's revocations up to `number`.
    pub(crate) fn is_revocation_enforced(&self, id: &InstanceId, number: u64) -> bool {
        self.view.status(id).is_some_and(|status| status.enforced_revocations() >= number)
    }

    /// Adds the certificate to the instance's revocation list, unless it is listed. Returns the number of its
    /// revocation.
    async fn revoke_certificate(
        &self,
        context: &Context,
        request: &RevokeEtcdCertificateRequest,
    ) -> Result<(InstanceId, u64), Error> {
        let serial = normalized_serial(&request.serial_number);
        self.retry_on_conflict(&request.instance_id, || async {
            let _alone = self.queues.lock_instance(&request.instance_id).await;
            let Record { value: instance, revision } =
                self.load_instance_for_change(context, &request.instance_id).await?;
            let id = &instance.id;
            let known = self.issued_client_certificates(id).await?;
            let Some(certificate) = known.iter().find(|one| one.serial == serial) else {
                let has_user_ca = !self.user_cas(&instance).await?.is_empty();
                return Err(if has_user_ca {
                    issued_elsewhere_error(id, &serial)
                } else {
                    unknown_serial_error(id, &serial)
                });
            };
            if let Some(number) = certificate.revocation {
                return Ok(Some((instance.id, number)));
            }
            self.require_state_allows(context, &instance, &[])?;
            let record = Record { value: instance.clone(), revision };
            let (txn, number) = self.revocation(context, &record, &known, std::slice::from_ref(certificate)).await?;
            Ok(self.commit(txn).await?.then_some((instance.id, number)))
        })
        .await
    }

    /// The transaction that stores `chosen` as revoked, and the number of that revocation. `known` are all records.
    pub(super) async fn revocation(
        &self,
        context: &Context,
        Record { value: instance, revision }: &Record<Instance>,
        known: &[IssuedCertificate],
        chosen: &[IssuedCertificate],
    ) -> Result<(Txn, u64), Error> {
        let id = &instance.id;
        self.require_revocation_support(instance)?;
        let all = self.instance_certificates(id).await?.ok_or_else(|| still_creating_error(id))?;
        let number = all.value.revocations.number + 1;
        let revoked = known.iter().filter(|one| one.revocation.is_some() && one.until > context.now);
        let serials: Vec<String> = revoked.chain(chosen).map(|one| one.serial.clone()).collect();
        let authority = &all.value.authority;
        let list = Authority::from_pem(&authority.cert, &authority.key)
            .and_then(|authority| authority.sign_revocation_list(&serials, number, context.now))
            .map_err(|error| unusable_ca_error(id, &error))?;

        let next = InstanceCertificates { revocations: Revocations { number, list }, ..all.value };
        let txn = Txn::new()
            .if_instance_at(id, *revision)
            .replace_secret(&self.sealer, &records::certificates_key(id), &records::encode(&next), all.revision)
            // The instance is unchanged. Rewriting its record makes the controller reconcile it.
            .then(records::put_instance(instance));
        let put = |txn: Txn, one: &IssuedCertificate| {
            txn.then(issued::put(&self.sealer, id, &IssuedCertificate { revocation: Some(number), ..one.clone() }))
        };
        Ok((chosen.iter().fold(txn, put), number))
    }

    /// Refuses a revocation that members would ignore, because they are too old to read the revocation list.
    fn require_revocation_support(&self, instance: &Instance) -> Result<(), Error> {
        let id = &instance.id;
        let Some(status) = self.view.status(id) else { return Ok(()) };

        // The record of a stopped member stays as it was, but that member gets the list when it starts.
        let is_refreshed = status
            .conditions
            .iter()
            .all(|condition| condition.kind != ConditionKind::MembersRefreshed || condition.holds);
        match status.members.iter().find(|member| !is_refreshed && !member.metrics_socket) {
            Some(member) => Err(member_too_old_error(id, member.ordinal)),
            None => Ok(()),
        }
    }
}

fn unknown_serial_error(id: &InstanceId, serial: &str) -> Error {
    refusal!(
        ResourceNotFound,
        "The instance `{id}` has no client certificate with the serial number `{serial}`. It was never issued, or it expired long ago. List the certificates with DescribeEtcdCertificates.",
        "实例 `{id}` 没有序列号为 `{serial}` 的客户端证书：该证书从未签发，或早已到期。可通过 DescribeEtcdCertificates 查看证书列表。"
    )
    .with_suggested_action(Suggestion::ListCertificates, "DescribeEtcdCertificates")
}

fn issued_elsewhere_error(id: &InstanceId, serial: &str) -> Error {
    refusal!(
        ResourceNotFound,
        "cetcd has no record of a client certificate with the serial number `{serial}` for the instance `{id}`, so nothing was revoked. A certificate that your CA issued elsewhere works until it expires. To end its access, rotate to a CA with another key.",
        "cetcd 没有为实例 `{id}` 签发序列号为 `{serial}` 的客户端证书的记录，因此未吊销任何证书。你的 CA 在别处签发的证书在到期前一直有效。如需终止其访问，请轮换到使用其他密钥的 CA。"
    )
}

fn member_too_old_error(id: &InstanceId, ordinal: u32) -> Error {
    let member = id.member_name(ordinal);
    refusal!(
        OperationDenied,
        "Nothing was revoked: an early build of cetcd 0.1.0 started the member `{member}`, which therefore reads no revocation list. Restart the members with RestartEtcdMembers, and revoke the certificate again.",
        "未吊销任何证书：成员 `{member}` 由 cetcd 0.1.0 的早期版本启动，不读取吊销列表。请通过 RestartEtcdMembers 重启成员，然后重新吊销该证书。"
    )
    .with_suggested_action(Suggestion::Restart, "RestartEtcdMembers")
}
