//! Access that outlasts the user or role that granted it: client certificates, supplied CAs and snapshot shares.
//!
//! Deleting a user or role lists such access but does not revoke it, because running applications may depend on it.

use cetcd_api::{
    Action, ActionInfo, Error,
    actions::{
        DescribeEtcdBackups, DescribeEtcdCertificates, DescribeEtcdInstances, DescribeEtcdUsers, ListAccessKeys,
    },
    structures::{EtcdCertificate, RemainingAccess},
};
use cetcd_core::{Instance, InstanceId, security::grantor::Grantor};

use crate::accounts::people::{self, Credential, Person};
use crate::handlers::{credentials::user_ca::USER_CA_PREFIX, lookup::format_api_time};
use crate::{Context, Credentials as _, Service};

/// The most entries in a response.
const MAX_LISTED_ENTRIES: usize = 200;

/// The entries that the caller may see, and the number of all entries.
#[derive(Default)]
pub(super) struct RemainingAccessList {
    pub listed: Vec<RemainingAccess>,
    pub count: u64,
}

impl RemainingAccessList {
    /// Counts an entry. Also lists it if the caller may call `action`, the API action that would show the entry.
    fn add(&mut self, context: &Context, action: &'static ActionInfo, entry: RemainingAccess) {
        self.count += 1;
        let there = Context { region: entry.region.as_str().into(), ..context.clone() };
        if there.require_action(action, &there.instance_resource(&entry.instance_id)).is_ok() {
            self.listed.push(entry);
        }
    }
}

impl Service {
    /// The caller's identity, in the form that is stored with any access that the caller grants.
    pub(crate) fn grantor(&self, context: &Context) -> Grantor {
        let name = self.accounts.user_name(&context.account, &context.user).unwrap_or_else(|| context.user.to_string());
        match context.access.session().and_then(|session| Some((session, session.role.as_ref()?))) {
            Some((session, role)) => {
                let issuer = session.issuer.as_deref().and_then(|secret_id| self.accounts.find(secret_id));
                let login = role.login.clone();
                let name = if login.is_some() {
                    crate::audit::caller_display_name(context, self.accounts.as_ref())
                } else {
                    name
                };
                Grantor { user: issuer.map(|pair| pair.user.to_string()), role: Some(role.id), login, name }
            }
            None => Grantor { user: Some(context.user.to_string()), role: None, login: None, name },
        }
    }

    /// Finds the access to the caller's account, in all regions, whose grantor matches or is unknown. Returns `None` if the
    /// store cannot be read.
    async fn granted_access(
        &self,
        context: &Context,
        is_grantor: impl Fn(&Grantor) -> bool + Send + Sync,
    ) -> Option<RemainingAccessList> {
        let mut remaining = RemainingAccessList::default();
        let instances = self.view.instances_where(|instance| instance.account == *context.account);
        for instance in instances.iter().filter(|instance| !instance.spec.requests.deleting) {
            let certificates = self.listed_certificates(&instance.id, context.now).await.ok()?;
            for one in certificates {
                if one.is_accepted() && one.issued_by.as_ref().is_none_or(&is_grantor) {
                    remaining.add(context, DescribeEtcdCertificates::INFO, certificate_entry(instance, one.shown));
                }
            }
            for ca in self.user_cas(instance).await.ok()?.into_iter().filter(|ca| is_grantor(&ca.supplied_by)) {
                let authorities = self.client_cas(instance, context.now).await.ok()?;
                let entry = RemainingAccess {
                    ends_at: Some(format_api_time(authorities.effective_expiry(&ca.identity, ca.validity.until))),
                    rotation: Some(authorities.rotation_to_distrust(&ca.identity)),
                    name: ca.chain_fingerprint,
                    granted_by: Some(ca.supplied_by.name),
                    ..entry_for(instance, "ca")
                };
                remaining.add(context, DescribeEtcdCertificates::INFO, entry);
            }
        }
        // Snapshots outlast their instances.
        let ids: Vec<InstanceId> =
            instances.iter().map(|one| one.id.clone()).chain(self.view.deleted_ids_with_backups()).collect();
        let snapshots = ids.iter().flat_map(|id| self.view.snapshots_of(id));
        for snapshot in snapshots.filter(|snapshot| snapshot.account == *context.account && !snapshot.deleting) {
            for account in &snapshot.shared_with {
                let grantor = snapshot.shared_by.get(account);
                if grantor.is_none_or(&is_grantor) {
                    let share = RemainingAccess {
                        kind: "snapshot-share".to_owned(),
                        region: snapshot.region.clone(),
                        instance_id: snapshot.instance.to_string(),
                        name: snapshot.name.clone(),
                        grantee: account.clone(),
                        granted_by: grantor.map(|grantor| grantor.name.clone()),
                        ..RemainingAccess::default()
                    };
                    remaining.add(context, DescribeEtcdBackups::INFO, share);
                }
            }
        }
        remaining.listed.sort_by_key(|entry| entry.granted_by.is_none());
        remaining.listed.truncate(MAX_LISTED_ENTRIES);
        Some(remaining)
    }

    /// Like [`Self::remaining_access`], for the deleted sub-user or role `name`, whose record has this `login`.
    pub(super) async fn remaining_access_of_deleted(
        &self,
        context: &Context,
        login: &str,
        name: &str,
        is_grantor: impl Fn(&Grantor) -> bool + Send + Sync,
    ) -> Option<RemainingAccessList> {
        let all = people::list(self.account_store(), &people::local_scope(&context.account)).await.ok()?;
        let mut person = all.into_iter().find(|one| one.login == login).unwrap_or_default();
        person.names = vec![name.to_owned()];
        self.remaining_access(context, &person, is_grantor).await
    }

    /// The credentials that `person` received, and the access whose grantor matches. Returns `None` if the store cannot
    /// be read: the deletion or the sign-out has already succeeded, and must not be reported as failed.
    pub(super) async fn remaining_access(
        &self,
        context: &Context,
        person: &Person,
        is_grantor: impl Fn(&Grantor) -> bool + Send + Sync,
    ) -> Option<RemainingAccessList> {
        let mut remaining = RemainingAccessList::default();
        let holder = person.names.first().unwrap_or(&person.login);
        self.add_key_pairs(context, &mut remaining, person, holder);
        let is_reachable =
            |instance: &Instance| instance.account == *context.account && !instance.spec.requests.deleting;
        for instance in self.view.instances_where(is_reachable) {
            self.add_root_certificates(context, &mut remaining, &instance, person, holder).await.ok()?;
            add_access_without_certificate(context, &mut remaining, &instance, person, holder);
        }

        let granted = self.granted_access(context, is_grantor).await?;
        remaining.count += granted.count;
        remaining.listed.extend(granted.listed);
        remaining.listed.truncate(MAX_LISTED_ENTRIES);
        Some(remaining)
    }

    fn add_key_pairs(&self, context: &Context, remaining: &mut RemainingAccessList, person: &Person, holder: &str) {
        for credential in &person.credentials {
            let Credential::KeyPair { secret_id } = credential else { continue };
            let Some(pair) = self.accounts.find(secret_id).filter(|pair| pair.enabled) else { continue };
            remaining.count += 1;
            if context.require_admitted(ListAccessKeys::INFO).is_ok() {
                remaining.listed.push(RemainingAccess {
                    kind: "key-pair".to_owned(),
                    name: secret_id.clone(),
                    grantee: self.accounts.user_name(&pair.account, &pair.user).unwrap_or_default(),
                    granted_by: Some(holder.to_owned()),
                    ..RemainingAccess::default()
                });
            }
        }
    }

    /// Adds the person's `root` certificates that `instance` accepts.
    async fn add_root_certificates(
        &self,
        context: &Context,
        remaining: &mut RemainingAccessList,
        instance: &Instance,
        person: &Person,
        holder: &str,
    ) -> Result<(), Error> {
        let mut candidates = Vec::new();
        for credential in &person.credentials {
            let Credential::RootCertificate { instance: id, serial, authority, until } = credential else { continue };
            // Instances that share a user's CA accept each other's certificates.
            if *until > context.now && (*id == instance.id || authority.starts_with(USER_CA_PREFIX)) {
                candidates.push((serial, authority, *until));
            }
        }
        if candidates.is_empty() || !checks_certificates(instance) {
            return Ok(());
        }

        let authorities = self.client_cas(instance, context.now).await?;
        for (serial, authority, until) in candidates {
            if authorities.trusts(authority) {
                let entry = RemainingAccess {
                    name: serial.clone(),
                    grantee: "root".to_owned(),
                    granted_by: Some(holder.to_owned()),
                    ends_at: Some(format_api_time(authorities.effective_expiry(authority, until))),
                    rotation: Some(authorities.rotation_to_distrust(authority)),
                    ..entry_for(instance, "root-certificate")
                };
                remaining.add(context, DescribeEtcdCertificates::INFO, entry);
            }
        }
        Ok(())
    }

    /// The certificates for the etcd user `name` that members still accept.
    pub(crate) async fn accepted_user_certificates(
        &self,
        context: &Context,
        id: &InstanceId,
        name: &str,
    ) -> Result<Vec<EtcdCertificate>, Error> {
        context.require_action(DescribeEtcdCertificates::INFO, &context.instance_resource(id.as_str()))?;
        let all = self.listed_certificates(id, context.now).await?.into_iter();
        Ok(all.filter(|one| one.is_accepted() && one.user.as_deref() == Some(name)).map(|one| one.shown).collect())
    }
}

/// Adds the access to `instance` that needs no client certificate: etcd passwords that the person set, and an instance
/// that is open to everyone.
fn add_access_without_certificate(
    context: &Context,
    remaining: &mut RemainingAccessList,
    instance: &Instance,
    person: &Person,
    holder: &str,
) {
    for password in person.passwords.iter().filter(|password| password.instance == instance.id) {
        let entry = RemainingAccess {
            grantee: password.user.clone(),
            granted_by: Some(holder.to_owned()),
            ..entry_for(instance, "etcd-password")
        };
        remaining.add(context, DescribeEtcdUsers::INFO, entry);
    }

    let is_guarded = checks_certificates(instance) || instance.spec.cluster.auth.enabled == Some(true);
    if instance.spec.hosting.is_hosted() && !is_guarded {
        remaining.add(context, DescribeEtcdInstances::INFO, entry_for(instance, "open-instance"));
    }
}

fn checks_certificates(instance: &Instance) -> bool {
    let security = instance.spec.cluster.security;
    security.https && security.client_cert_auth
}

fn entry_for(instance: &Instance, kind: &str) -> RemainingAccess {
    RemainingAccess {
        kind: kind.to_owned(),
        region: instance.region.clone(),
        instance_id: instance.id.to_string(),
        ..RemainingAccess::default()
    }
}

fn certificate_entry(instance: &Instance, shown: EtcdCertificate) -> RemainingAccess {
    RemainingAccess {
        name: shown.serial_number,
        grantee: shown.common_name,
        granted_by: shown.issued_by,
        ends_at: Some(shown.expires_at),
        ..entry_for(instance, "certificate")
    }
}
