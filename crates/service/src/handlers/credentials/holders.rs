//! Ties issued certificates to their etcd users: the first certificate of a user, the end of all of them when the user is
//! deleted, and their renewal.

use std::time::Duration;

use cetcd_api::{Action, Effect, Error, Text, actions::DescribeEtcdCertificates, refusal, text};
use cetcd_core::{Instance, InstanceId, security::users::ROOT};
use cetcd_store::{
    MAX_TXN_ITEMS, Txn,
    issued::{self, Holding, IssuedCertificate},
    records,
};
use jiff::Timestamp;

use super::{
    certificates::{still_creating_error, unusable_ca_error},
    user_ca::ca_identity,
};
use crate::{
    Context, Service,
    handlers::data::enforcement::{Choices, name_list},
};

/// How long the issue of a first certificate waits for a member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(5);

impl Service {
    /// The records of the certificates that were issued for the present user `name`, in any state.
    pub(crate) async fn certificates_of_user(
        &self,
        id: &InstanceId,
        name: &str,
    ) -> Result<Vec<IssuedCertificate>, Error> {
        let mut all = self.issued_client_certificates(id).await?;
        all.retain(|one| one.holder() == Some(name));
        Ok(all)
    }

    /// The serial numbers of the certificates for `name` that a member may accept.
    pub async fn accepted_serials(&self, id: &InstanceId, name: &str, now: Timestamp) -> Result<Vec<String>, Error> {
        let all = self.listed_certificates(id, now).await?.into_iter();
        let accepted = all.filter(|one| one.is_accepted() && one.user.as_deref() == Some(name));
        Ok(accepted.map(|one| one.shown.serial_number).collect())
    }

    /// Refuses the first certificate of a limited user if etcd would not enforce its limits. Returns whether the user is
    /// yet to be created.
    pub(super) async fn check_holder(
        &self,
        context: &Context,
        instance: &Instance,
        name: &str,
        choices: &Choices,
    ) -> Result<bool, Error> {
        let earlier = self.certificates_of_user(&instance.id, name).await?;
        if !earlier.is_empty() {
            return Ok(earlier.iter().all(|one| one.holding.precedes_user));
        }

        let asking = async { tokio::join!(self.roles_of_user(instance, name), self.auth_is_on(instance)) };
        let (roles, is_auth_on) = self.with_timeout(MEMBER_TIMEOUT, asking).await.unzip();
        let is_auth_on = is_auth_on.flatten().or(instance.spec.cluster.auth.enabled.filter(|on| *on));
        match roles {
            Some(Ok(None)) => Ok(true),
            Some(Ok(Some(roles))) if roles.iter().any(|role| role == ROOT) => Ok(false),
            _ => self.require_enforcement(context, instance, name, is_auth_on, choices).map(|()| false),
        }
    }

    /// Refuses to create a user that would revive the certificates of an earlier one. Certificates that were issued in
    /// advance of the name's first user are meant for it.
    pub(crate) async fn require_no_inherited_certificates(
        &self,
        context: &Context,
        instance: &Instance,
        name: &str,
    ) -> Result<(), Error> {
        if self.roles_of_user(instance, name).await?.is_some() {
            return Ok(());
        }
        let id = &instance.id;
        let earlier = self.certificates_of_user(id, name).await?;
        let is_first_user = !self.access_changes(id).await?.value.knows_user(name);
        if is_first_user && earlier.iter().all(|one| one.holding.precedes_user) {
            return Ok(());
        }
        self.require_no_valid_certificates(context, id, name).await
    }

    /// Refuses to create the user `name` while members accept a certificate for that name.
    pub(crate) async fn require_no_valid_certificates(
        &self,
        context: &Context,
        id: &InstanceId,
        name: &str,
    ) -> Result<(), Error> {
        let serials = self.accepted_serials(id, name, context.now).await?;
        if serials.is_empty() {
            return Ok(());
        }
        let which = describe_serials(context, id, &serials);
        let name = name_list(&[name]);
        Err(refusal!(
            OperationDenied,
            [which],
            "The user {name} is new, but valid certificates have its name and would get its access{which}. Revoke each with `cetcd credentials revoke {id} SERIAL`, or set `KeepCertificates`. Nothing was changed.",
            "用户 {name} 是新用户，但已有同名的有效证书，它们会获得该用户的权限{which}。请通过 `cetcd credentials revoke {id} SERIAL` 逐一吊销，或设置 `KeepCertificates`。未做任何修改。"
        ))
    }

    /// Revokes the certificates of a user that is about to be deleted, and returns their number.
    pub(crate) async fn end_certificates_of_user(
        &self,
        context: &Context,
        instance: &Instance,
        name: &str,
    ) -> Result<u64, Error> {
        let id = &instance.id;
        let serials = self.accepted_serials(id, name, context.now).await?;
        if !serials.is_empty() {
            context.require_effect(Effect::REVOKES_CERTIFICATES, &context.instance_resource(id.as_str()))?;
            match self.auth_is_on(instance).await {
                Some(true) => {}
                Some(false) => return Err(in_use_error(context, id, name, &serials)),
                None => return Err(unknown_auth_error(id)),
            }
        }

        let mut count = 0;
        let mut last_number = None;
        while let Some((revoked, number)) = self.end_some_certificates(context, id, name).await? {
            count += revoked;
            last_number = number.or(last_number);
        }
        if let Some(number) = last_number {
            self.await_revocation(id, number).await;
        }
        Ok(count)
    }

    /// Ends as many of the user's certificates as fit one transaction. Returns how many of them it revoked, and the
    /// number of that revocation. `None` if none was left.
    async fn end_some_certificates(
        &self,
        context: &Context,
        id: &InstanceId,
        name: &str,
    ) -> Result<Option<(u64, Option<u64>)>, Error> {
        self.retry_on_conflict(id.as_str(), || async {
            let _alone = self.queues.lock_instance(id.as_str()).await;
            let instance = self.load_instance_for_change(context, id.as_str()).await?;
            let known = self.issued_client_certificates(id).await?;
            let own = known.iter().filter(|one| one.holder() == Some(name)).take(MAX_TXN_ITEMS / 2);
            let ended = own.map(|one| IssuedCertificate {
                holding: Holding { has_lost_user: true, ..one.holding.clone() },
                ..one.clone()
            });
            let (live, dead): (Vec<_>, Vec<_>) =
                ended.partition(|one| one.revocation.is_none() && one.until > context.now);

            let (txn, number) = if !live.is_empty() {
                let (txn, number) = self.revocation(context, &instance, &known, &live).await?;
                (txn, Some(number))
            } else if dead.is_empty() {
                return Ok(Some(None));
            } else {
                // Rewriting this record makes the controller reload the issued certificates, and end their warnings.
                let all = self.instance_certificates(id).await?.ok_or_else(|| still_creating_error(id))?;
                let key = records::certificates_key(id);
                (Txn::new().replace_secret(&self.sealer, &key, &records::encode(&all.value), all.revision), None)
            };
            let txn = dead.iter().fold(txn, |txn, one| txn.then(issued::put(&self.sealer, id, one)));
            Ok(self.commit(txn).await?.then_some(Some((live.len() as u64, number))))
        })
        .await
    }

    /// Whether the certificate `serial` of the user `name` should be replaced now: it is unknown or revoked, its CA was
    /// rotated, or it is old and a new one would last longer.
    pub async fn needs_renewal(
        &self,
        id: &InstanceId,
        name: &str,
        serial: &str,
        now: Timestamp,
    ) -> Result<bool, Error> {
        let own = self.certificates_of_user(id, name).await?;
        let Some(certificate) = own.iter().find(|one| one.serial == serial && one.revocation.is_none()) else {
            return Ok(true);
        };
        let all = self.instance_certificates(id).await?.ok_or_else(|| still_creating_error(id))?.value;
        // No certificate can be issued until the next CA has taken over.
        if all.incoming.is_some() {
            return Ok(false);
        }

        let unusable = |error| unusable_ca_error(id, &error);
        let is_rotated = ca_identity(&all, &all.authority).map_err(unusable)? != certificate.authority;
        let ca_expiry = cetcd_pki::first_to_expire(all.authority.cert.as_bytes()).map(|ca| ca.not_after);
        Ok(is_rotated || (certificate.is_old(now) && ca_expiry.is_some_and(|expiry| expiry > certificate.until)))
    }
}

/// Lists serial numbers at the end of a sentence, if the caller may see them.
fn describe_serials(context: &Context, id: &InstanceId, serials: &[String]) -> Text {
    if !context.may_call(DescribeEtcdCertificates::INFO, &context.instance_resource(id.as_str())) {
        return Text::default();
    }
    let serials = name_list(serials);
    text!(": {serials}", "：{serials}")
}

fn in_use_error(context: &Context, id: &InstanceId, name: &str, serials: &[String]) -> Error {
    let which = describe_serials(context, id, serials);
    let name = name_list(&[name]);
    refusal!(
        OperationDenied,
        [which],
        "The user {name} was not deleted. Authentication is off, so the clients of its certificates would keep full access{which}. Revoke each with `cetcd credentials revoke {id} SERIAL`, and then delete the user.",
        "未删除用户 {name}。认证未开启，使用其证书的客户端仍会拥有全部权限{which}。请通过 `cetcd credentials revoke {id} SERIAL` 逐一吊销，然后再删除该用户。"
    )
}

fn unknown_auth_error(id: &InstanceId) -> Error {
    refusal!(
        ResourceUnavailable,
        "No member of the instance `{id}` is responding, so nothing was changed. To end the user's access meanwhile, revoke its certificates.",
        "实例 `{id}` 没有成员响应，因此未做任何修改。如需立即终止该用户的访问，请吊销其证书。"
    )
}
