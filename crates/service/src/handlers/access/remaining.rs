//! Access that outlasts the user or role that granted it: client certificates, supplied CAs and snapshot shares.
//!
//! A deletion lists such access and does not end it, because running applications may depend on it.

use cetcd_api::{
    Action, ActionInfo, Error,
    actions::{DescribeEtcdBackups, DescribeEtcdCertificates, ListAccessKeys},
    structures::{EtcdCertificate, RemainingAccess},
};
use cetcd_core::{Instance, InstanceId, security::grantor::Grantor};

use crate::accounts::people::{Credential, Person};
use crate::handlers::credentials::certificates::trusted;
use crate::{Context, Credentials as _, Service};

/// The most entries in a response.
const MOST_LISTED: usize = 200;

/// The entries that the caller may see, and the number of all entries.
#[derive(Default)]
pub(super) struct Remaining {
    pub listed: Vec<RemainingAccess>,
    pub count: u64,
}

impl Remaining {
    /// Counts an entry, and lists it if the caller may call `action`, which shows such entries.
    fn add(&mut self, context: &Context, action: &'static ActionInfo, entry: RemainingAccess) {
        self.count += 1;
        let there = Context { region: entry.region.as_str().into(), ..context.clone() };
        if there.require_action(action, &there.instance(&entry.instance_id)).is_ok() {
            self.listed.push(entry);
        }
    }
}

impl Service {
    /// The caller, as it is recorded with the access that it grants.
    pub(crate) fn grantor(&self, context: &Context) -> Grantor {
        let name = self.accounts.user_name(&context.account, &context.user).unwrap_or_else(|| context.user.to_string());
        match context.access.session().and_then(|session| Some((session, session.role.as_ref()?))) {
            Some((session, role)) => {
                let issuer = session.issuer.as_deref().and_then(|secret_id| self.accounts.find(secret_id));
                let login = role.login.clone();
                let name = if login.is_some() { crate::audit::person(context, self.accounts.as_ref()) } else { name };
                Grantor { user: issuer.map(|pair| pair.user.to_string()), role: Some(role.id), login, name }
            }
            None => Grantor { user: Some(context.user.to_string()), role: None, login: None, name },
        }
    }

    /// Finds the access to the caller's account, in all regions, whose grantor matches or is unknown. Returns `None` if the
    /// store cannot be read: the deletion has already succeeded, and must not be reported as failed.
    pub(super) async fn remaining_access(
        &self,
        context: &Context,
        is_grantor: impl Fn(&Grantor) -> bool + Send + Sync,
    ) -> Option<Remaining> {
        let mut remaining = Remaining::default();
        let instances = self.view.instances_where(|instance| instance.account == *context.account);
        for instance in instances.iter().filter(|instance| !instance.spec.requests.deleting) {
            let certificates = self.listed_certificates(&instance.id, context.now).await.ok()?;
            for one in certificates {
                if one.is_accepted() && one.issued_by.as_ref().is_none_or(&is_grantor) {
                    remaining.add(context, DescribeEtcdCertificates::INFO, certificate(instance, one.shown));
                }
            }
            for ca in self.user_cas(instance).await.ok()?.into_iter().filter(|ca| is_grantor(&ca.supplied_by)) {
                let entry = RemainingAccess {
                    kind: "ca".to_owned(),
                    region: instance.region.clone(),
                    instance_id: instance.id.to_string(),
                    name: ca.chain_fingerprint,
                    grantee: String::new(),
                    granted_by: Some(ca.supplied_by.name),
                };
                remaining.add(context, DescribeEtcdCertificates::INFO, entry);
            }
        }
        // Snapshots outlast their instances.
        let ids: Vec<InstanceId> =
            instances.iter().map(|one| one.id.clone()).chain(self.view.backed_up_ids()).collect();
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
                    };
                    remaining.add(context, DescribeEtcdBackups::INFO, share);
                }
            }
        }
        remaining.listed.sort_by_key(|entry| entry.granted_by.is_none());
        remaining.listed.truncate(MOST_LISTED);
        Some(remaining)
    }

    /// The access that `person` granted, and the credentials that they received. `None` if the store cannot be read.
    pub(super) async fn remaining_access_of(&self, context: &Context, person: &Person) -> Option<Remaining> {
        let mut remaining = Remaining::default();
        let holder = person.names.first().unwrap_or(&person.login);
        for credential in &person.credentials {
            self.add_if_valid(context, &mut remaining, credential, holder).await.ok()?;
        }

        // An earlier release recorded only the role, so any of its sessions from a provider may have been this person.
        let is_grantor = |grantor: &Grantor| match &grantor.login {
            Some(login) => *login == person.login,
            None => grantor.user.is_none(),
        };
        let granted = self.remaining_access(context, is_grantor).await?;
        remaining.count += granted.count;
        remaining.listed.extend(granted.listed);
        remaining.listed.truncate(MOST_LISTED);
        Some(remaining)
    }

    async fn add_if_valid(
        &self,
        context: &Context,
        remaining: &mut Remaining,
        credential: &Credential,
        holder: &str,
    ) -> Result<(), Error> {
        let granted_by = Some(holder.to_owned());
        match credential {
            Credential::KeyPair { secret_id } => {
                let Some(pair) = self.accounts.find(secret_id).filter(|pair| pair.enabled) else { return Ok(()) };
                remaining.count += 1;
                if context.require_admitted(ListAccessKeys::INFO).is_ok() {
                    remaining.listed.push(RemainingAccess {
                        kind: "key-pair".to_owned(),
                        region: String::new(),
                        instance_id: String::new(),
                        name: secret_id.clone(),
                        grantee: self.accounts.user_name(&pair.account, &pair.user).unwrap_or_default(),
                        granted_by,
                    });
                }
            }
            Credential::RootCertificate { instance: id, serial, authority, until } => {
                let found =
                    self.view.instances_where(|instance| instance.id == *id && !instance.spec.requests.deleting);
                let Some(instance) = found.first() else { return Ok(()) };
                let Some(all) = self.certificates(id).await? else { return Ok(()) };
                if *until > context.now && trusted(id, &all.value)?.contains(authority) {
                    let entry = RemainingAccess {
                        kind: "root-certificate".to_owned(),
                        region: instance.region.clone(),
                        instance_id: id.to_string(),
                        name: serial.clone(),
                        grantee: "root".to_owned(),
                        granted_by,
                    };
                    remaining.add(context, DescribeEtcdCertificates::INFO, entry);
                }
            }
        }
        Ok(())
    }

    /// The certificates for the etcd user `name` that members still accept.
    pub(crate) async fn certificates_for(
        &self,
        context: &Context,
        id: &InstanceId,
        name: &str,
    ) -> Result<Vec<EtcdCertificate>, Error> {
        context.require_action(DescribeEtcdCertificates::INFO, &context.instance(id.as_str()))?;
        let all = self.listed_certificates(id, context.now).await?.into_iter();
        Ok(all.filter(|one| one.is_accepted() && one.shown.common_name == name).map(|one| one.shown).collect())
    }
}

fn certificate(instance: &Instance, shown: EtcdCertificate) -> RemainingAccess {
    RemainingAccess {
        kind: "certificate".to_owned(),
        region: instance.region.clone(),
        instance_id: instance.id.to_string(),
        name: shown.serial_number,
        grantee: shown.common_name,
        granted_by: shown.issued_by,
    }
}
