//! Issues and lists client certificates for the programs that use an instance.

use std::collections::BTreeSet;

use cetcd_api::{
    Error,
    actions::{
        DescribeEtcdCertificates, DescribeEtcdCertificatesRequest, DescribeEtcdCertificatesResponse,
        IssueEtcdCertificate, IssueEtcdCertificateRequest, IssueEtcdCertificateResponse,
    },
    refusal,
    structures::{EtcdCertificate, EtcdCredential},
};
use cetcd_core::{
    Instance, InstanceId,
    effects::member::KeyPair,
    report::suggestion::Suggestion,
    security::{expiry, grantor::Grantor, users::ROOT},
};
use cetcd_pki::Authority;
use cetcd_store::{
    Txn,
    issued::{self, Holding, IssuedCertificate},
    records::{self, InstanceCertificates, Record},
};
use jiff::{SignedDuration, Timestamp};

use super::{
    revoke,
    user_ca::{self, USER_CA_PREFIX},
};
use crate::{
    Context, Handler, Service,
    changes::commit::store_error,
    dry_run,
    handlers::{data::enforcement::Choices, lookup::format_api_time},
    steps::SuggestionExt,
};

/// The most unexpired certificates of an instance.
const MAX_CERTIFICATES: usize = 500;

const STATE_VALID: &str = "valid";

/// A client certificate to issue.
#[derive(Default)]
pub(crate) struct NewCertificate {
    common_name: Option<String>,
    holding: Holding,
    days: u64,
    /// The serial number of the certificate that it replaces.
    replaces: Option<String>,
}

impl NewCertificate {
    pub fn for_user(name: &str, days: u64) -> Self {
        Self { common_name: Some(name.to_owned()), days, ..Self::default() }
    }
}

impl Handler<IssueEtcdCertificate> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: IssueEtcdCertificateRequest,
    ) -> Result<IssueEtcdCertificateResponse, Error> {
        let id = &request.instance_id;
        let choices = Choices {
            enables_auth: request.enable_auth == Some(true),
            leaves_auth_off: request.enable_auth_later == Some(true),
            accepts_bypass: request.accept_bypass == Some(true),
            root_password: request.root_password,
        };
        choices.check(context, id)?;
        let instance = self.visible_instance(context, id)?;

        let user = request.common_name.filter(|name| !name.is_empty());
        let omits_name = request.omit_name == Some(true);
        let mut new = NewCertificate {
            common_name: user.clone().filter(|_| !omits_name),
            holding: Holding { unnamed_user: user.clone().filter(|_| omits_name), ..Holding::default() },
            days: request.days,
            replaces: request.replaces.as_deref().map(revoke::normalized_serial),
        };

        // A certificate must not slip between the revocations and the deletion of its user.
        let _alone = self.lock_users(&instance.id).await;
        dry_run::require_accepted(self.issue_certificate(context, id, &new)).await?;
        if let Some(name) = user.as_deref().filter(|name| *name != ROOT) {
            new.holding.precedes_user = self.check_holder(context, &instance, name, &choices).await?;
        }
        let enabling = self.prepare_enabling_auth(context, &instance, &choices).await?;
        self.enable_auth(context, enabling).await?;
        self.issue_certificate(context, id, &new).await
    }
}

impl Service {
    pub(crate) async fn issue_certificate(
        &self,
        context: &Context,
        id: &str,
        new: &NewCertificate,
    ) -> Result<IssueEtcdCertificateResponse, Error> {
        let common_name = &new.common_name;
        let life = SignedDuration::from_hours(24 * i64::try_from(new.days).unwrap_or(i64::MAX / 24));
        self.retry_on_conflict(id, || async {
            let _alone = self.queues.lock_instance(id).await;
            let instance = self.load_instance_for_change(context, id).await?.value;
            let id = &instance.id;
            let Record { value: all, revision } = self.certificates_ready_to_issue(&instance).await?;
            let unusable = |error| unusable_ca_error(id, &error);
            let authority = Authority::from_pem(&all.authority.cert, &all.authority.key).map_err(unusable)?;
            let leaf = authority.issue_client(common_name.as_deref(), context.now, life);
            let leaf = leaf.map_err(|error| correctable_issue_error(id, &error).unwrap_or_else(|| unusable(error)))?;
            let issued = IssuedCertificate {
                serial: cetcd_pki::inspect(&leaf.cert_pem).map_err(unusable)?.serial,
                common_name: common_name.clone(),
                issued_at: context.now,
                until: leaf.not_after,
                authority: user_ca::ca_identity(&all, &all.authority).map_err(unusable)?,
                revocation: None,
                issued_by: Some(self.grantor(context)),
                holding: new.holding.clone(),
            };
            let trusted = trusted_ca_identities(id, &all)?;
            // A user's CA can be supplied again. Its certificates then work again, and must still be listed or revoked.
            let has_ended = |known: &IssuedCertificate| {
                let is_gone = !trusted.contains(&known.authority) && !known.authority.starts_with(USER_CA_PREFIX);
                known.until <= context.now || is_gone
            };
            let known = self.issued_client_certificates(id).await?;
            let mut reported = serials_for_expiry_warning(&known, &trusted, context.now);
            reported.extend(last_serials_of_other_users(&known, issued.holder()));
            let (mut ended, good): (Vec<_>, Vec<_>) = known.into_iter().partition(has_ended);
            ended.retain(|one| !reported.contains(&one.serial));
            if good.iter().filter(|known| trusted.contains(&known.authority)).count() >= MAX_CERTIFICATES {
                return Err(too_many_certificates_error(id));
            }
            let is_replaced = |one: &&IssuedCertificate| {
                Some(&one.serial) == new.replaces.as_ref() && one.holder() == issued.holder()
            };
            let replaced = good.iter().find(is_replaced).map(|one| IssuedCertificate {
                holding: Holding { is_replaced: true, ..one.holding.clone() },
                ..one.clone()
            });
            // Commit only if the issuing CA has not changed meanwhile.
            let txn = replaced
                .iter()
                .fold(Txn::new(), |txn, one| txn.then(issued::put(&self.sealer, id, one)))
                .then(issued::put(&self.sealer, id, &issued))
                // The content is unchanged. Rewriting it bumps the revision, which makes the controller reload the
                // issued certificates.
                .replace_secret(&self.sealer, &records::certificates_key(id), &records::encode(&all), revision);
            // A transaction has a size limit. The next request removes more of the old records.
            let txn = ended
                .iter()
                .take(cetcd_store::MAX_TXN_ITEMS / 2)
                .fold(txn, |txn, known| txn.then(issued::delete(id, &known.serial)));
            let credential = EtcdCredential {
                ca_cert: Some(all.client_bundle()),
                cert: Some(leaf.cert_pem),
                key: Some(leaf.key_pem.to_string()),
            };
            let (serial_number, expires_at) = (issued.serial, format_api_time(issued.until));
            let answer = IssueEtcdCertificateResponse { credential, serial_number, expires_at };
            Ok(self.commit(txn).await?.then_some(answer))
        })
        .await
    }
}

/// The serial number of the last certificate of each user except `except`, for the most recent users. That record shows
/// that the user's next certificate is a renewal.
fn last_serials_of_other_users(known: &[IssuedCertificate], except: Option<&str>) -> Vec<String> {
    let mut newest_first: Vec<&IssuedCertificate> = known.iter().collect();
    newest_first.sort_by_key(|one| std::cmp::Reverse(one.issued_at));

    let mut seen = BTreeSet::from([None, except, Some(ROOT)]);
    let last = newest_first.into_iter().filter(|one| seen.insert(one.holder()));
    last.take(MAX_CERTIFICATES).map(|one| one.serial.clone()).collect()
}

/// The serial numbers whose records the expiry warning still needs, even if they have expired. These are all
/// certificates of any user who has an unreplaced one. If the record of a replaced certificate were dropped, its
/// replacement would be taken for the replacement of another certificate.
fn serials_for_expiry_warning(
    known: &[IssuedCertificate],
    trusted: &BTreeSet<String>,
    now: Timestamp,
) -> BTreeSet<String> {
    let clients: Vec<_> =
        known.iter().filter(|one| trusted.contains(&one.authority)).map(IssuedCertificate::as_client).collect();
    let due: BTreeSet<&str> =
        expiry::certificates_needing_replacement(&clients, None, now).iter().map(|one| one.serial.as_str()).collect();
    let users: BTreeSet<_> =
        known.iter().filter(|one| due.contains(one.serial.as_str())).map(|one| &one.common_name).collect();
    let mut needed: Vec<_> =
        known.iter().filter(|one| trusted.contains(&one.authority) && users.contains(&one.common_name)).collect();
    needed.sort_by_key(|one| {
        (!due.contains(one.serial.as_str()), std::cmp::Reverse(one.until.duration_since(one.issued_at)))
    });
    needed.into_iter().take(MAX_CERTIFICATES).map(|one| one.serial.clone()).collect()
}

impl Handler<DescribeEtcdCertificates> for Service {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeEtcdCertificatesRequest,
    ) -> Result<DescribeEtcdCertificatesResponse, Error> {
        let instance = self.visible_instance(context, &request.instance_id)?;
        let all = self.listed_certificates(&instance.id, context.now).await?;
        let issued =
            if instance.spec.cluster.security.https { self.instance_certificates(&instance.id).await? } else { None };
        let client_ca = issued.map(|issued| user_ca::describe_client_ca(&issued.value)).transpose();
        Ok(DescribeEtcdCertificatesResponse {
            certificates: Some(all.into_iter().map(|one| one.shown).collect()),
            client_ca: client_ca.map_err(|error| unusable_ca_error(&instance.id, &error))?,
            requested_ca_fingerprint: self.supplied_ca(&instance).await?.map(|ca| ca.chain_fingerprint),
        })
    }
}

/// An issued certificate as the API shows it, and who requested it.
pub(crate) struct ListedCertificate {
    pub shown: EtcdCertificate,
    pub issued_by: Option<Grantor>,
    /// The etcd user that it names, or for whom it was issued.
    pub user: Option<String>,
}

impl ListedCertificate {
    /// Whether any member may still accept the certificate.
    pub fn is_accepted(&self) -> bool {
        [STATE_VALID, revoke::revocation_state(false)].contains(&self.shown.state.as_str())
    }
}

impl Service {
    /// The certificates that were issued for an instance, newest first.
    pub(crate) async fn listed_certificates(
        &self,
        id: &InstanceId,
        now: Timestamp,
    ) -> Result<Vec<ListedCertificate>, Error> {
        let mut all = self.issued_client_certificates(id).await?;
        if all.is_empty() {
            return Ok(Vec::new());
        }
        let trusted = match self.instance_certificates(id).await? {
            Some(certificates) => trusted_ca_identities(id, &certificates.value)?,
            None => BTreeSet::new(),
        };
        all.sort_by(|a, b| (b.issued_at, &b.serial).cmp(&(a.issued_at, &a.serial)));
        let state = |known: &IssuedCertificate| match known.revocation {
            Some(_) if known.until <= now => revoke::revocation_state(true),
            _ if known.until <= now => "expired",
            _ if !trusted.contains(&known.authority) => "withdrawn",
            Some(number) => revoke::revocation_state(self.is_revocation_enforced(id, number)),
            None => STATE_VALID,
        };
        let listed = all.into_iter().map(|known| ListedCertificate {
            user: known.common_name.clone().or_else(|| known.holding.unnamed_user.clone()),
            shown: EtcdCertificate {
                state: state(&known).to_owned(),
                serial_number: known.serial,
                common_name: known.common_name.unwrap_or_default(),
                issued_at: format_api_time(known.issued_at),
                expires_at: format_api_time(known.until),
                issued_by: known.issued_by.as_ref().map(|grantor| grantor.name.clone()),
            },
            issued_by: known.issued_by,
        });
        Ok(listed.collect())
    }

    /// Returns the instance's certificates, or an error if its CA cannot issue a client certificate now.
    async fn certificates_ready_to_issue(&self, instance: &Instance) -> Result<Record<InstanceCertificates>, Error> {
        let id = &instance.id;
        if !(instance.spec.cluster.security.https && instance.spec.cluster.security.client_cert_auth) {
            return Err(client_certs_off_error(id));
        }
        match self.instance_certificates(id).await? {
            None => Err(still_creating_error(id)),
            // The certificate would stop working with the CA that is being replaced.
            Some(all) if all.value.incoming.is_some() => Err(ca_rotating_error(id)),
            Some(all) => Ok(all),
        }
    }

    pub(crate) async fn instance_certificates(
        &self,
        id: &InstanceId,
    ) -> Result<Option<Record<InstanceCertificates>>, Error> {
        let all = records::certificates(self.store.as_ref(), &self.sealer, id).await;
        all.map_err(|error| store_error("read the certificates of an instance", &error))
    }

    pub(crate) async fn issued_client_certificates(&self, id: &InstanceId) -> Result<Vec<IssuedCertificate>, Error> {
        let all = issued::all(self.store.as_ref(), &self.sealer, id).await;
        all.map_err(|error| store_error("read the issued client certificates", &error))
    }
}

/// Converts a failure to issue a certificate into an API error, if the user can correct it.
fn correctable_issue_error(id: &InstanceId, error: &cetcd_pki::Error) -> Option<Error> {
    if let cetcd_pki::Error::OutsideAuthority { not_before, not_after } = error {
        return Some(
            refusal!(
                OperationDenied,
                "The CA of the instance `{id}` is valid only from {not_before} to {not_after}. If it is your own CA, supply a renewed one with RotateEtcdCredentials.",
                "实例 `{id}` 的 CA 仅在 {not_before} 至 {not_after} 期间有效。若该 CA 由你提供，请通过 RotateEtcdCredentials 提供续期后的 CA。"
            )
            .with_suggested_action(Suggestion::RotateCredentials, "RotateEtcdCredentials"),
        );
    }
    let cetcd_pki::Error::InvalidCommonName { reason, .. } = error else { return None };
    Some(refusal!(
        InvalidParameterValue,
        "`CommonName`: {reason}.",
        "`CommonName`：须为 1 至 64 个字符，且不含控制字符。"
    ))
}

/// The identities of the CAs that members trust, and of a retired CA whose certificates have all expired.
pub(crate) fn trusted_ca_identities(id: &InstanceId, all: &InstanceCertificates) -> Result<BTreeSet<String>, Error> {
    let key = |ca: &KeyPair| user_ca::ca_identity(all, ca);
    let identities = all.client_authorities().map(key).chain(all.lapsed.clone().map(Ok));
    identities.collect::<Result<_, _>>().map_err(|error| unusable_ca_error(id, &error))
}

/// The error for a CA that cannot be used. The cause goes only to the log.
pub(crate) fn unusable_ca_error(id: &InstanceId, error: &cetcd_pki::Error) -> Error {
    tracing::error!(instance = %id, %error, "cannot use the instance's CA");
    Error::internal()
}

fn client_certs_off_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` does not use client certificates: `Https` or `ClientCertAuth` is off. To give an application a user and a password, run `cetcd auth grant {id} USER --write-prefix PREFIX --out DIR --enable-auth`.",
        "实例 `{id}` 不使用客户端证书：`Https` 或 `ClientCertAuth` 未开启。如需为应用分配用户和密码，请执行 `cetcd auth grant {id} USER --write-prefix PREFIX --out DIR --enable-auth`。"
    )
}

pub(crate) fn still_creating_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` is still being created. Try again when it is running. DescribeEtcdCreatingProgress shows the progress.",
        "实例 `{id}` 仍在创建中，请在其运行后重试，可通过 DescribeEtcdCreatingProgress 查看进度。"
    )
    .with_suggested_action(Suggestion::Status, "DescribeEtcdCreatingProgress")
}

fn ca_rotating_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The CA of the instance `{id}` is being rotated, so a certificate issued now would stop working with the old CA. Try again when the task `rotate_credentials` has finished. DescribeEtcdTasks shows its progress.",
        "实例 `{id}` 的 CA 正在轮换，现在签发的证书会随旧 CA 一起失效。请在 `rotate_credentials` 任务结束后重试，可通过 DescribeEtcdTasks 查看。"
    )
    .with_suggested_action(Suggestion::Tasks, "DescribeEtcdTasks")
}

fn too_many_certificates_error(id: &InstanceId) -> Error {
    refusal!(
        OperationDenied,
        "The instance `{id}` has reached the limit of {MAX_CERTIFICATES} unexpired client certificates. Wait for some to expire, or invalidate them all with RotateEtcdCredentials.",
        "实例 `{id}` 未到期的客户端证书已达 {MAX_CERTIFICATES} 个的上限。请等待部分证书到期，或通过 RotateEtcdCredentials 使其全部失效。"
    )
    .with_suggested_action(Suggestion::RotateCredentials, "RotateEtcdCredentials")
}
