//! Keeps the etcd users in `spec.users`, with their roles, certificates, passwords and Secrets.
//!
//! The instance records which names the resource has created, before it creates them. Only those are ever changed or
//! deleted. A user's Secret is the source of its password, and has no owner, because it must outlive a retained resource.

use std::collections::BTreeMap;

use cetcd_api::{
    Code,
    actions::{
        DeleteEtcdRoleRequest, DeleteEtcdUserRequest, GrantEtcdAccessRequest, IssueEtcdCertificateRequest,
        RevokeEtcdCertificateRequest, SetEtcdUserRequest,
    },
    structures::EtcdPermission,
};
use cetcd_core::{Instance, Status, recorded::internet::requires_client_certificates, security::users::ROOT};
use k8s_openapi::{ByteString, api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use serde_json::json;
use tokio::time::Instant;

use super::{
    Error,
    connection::{self, RECHECK_INTERVAL, RESOURCE_ANNOTATION, instance_id_from_secret, secret_value},
    instance::Reconciler,
    requests::Request,
    schema::User,
    status::{NoteCondition, Report, USERS_APPLIED},
};
use crate::object::string_map;

/// Annotation: the etcd user that a Secret was created for.
const USER_ANNOTATION: &str = "cetcd.io/user";
const CERTIFICATE_DAYS: u64 = 365;

const ENDPOINT: &str = "endpoint";
const CA: &str = "ca.crt";
const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";
const USERNAME: &str = "username";
const PASSWORD: &str = "password";
const SECRET_KEYS: [&str; 6] = [ENDPOINT, CA, CERTIFICATE, KEY, USERNAME, PASSWORD];

/// The entries of a user's Secret.
type Data = BTreeMap<&'static str, String>;

#[derive(Default)]
pub struct UserChecks {
    /// When the users were last checked, in which circumstances, and the problems that were found.
    last: Option<(Instant, Circumstances, Vec<Problem>)>,
    /// The generation of the resource that was last applied completely.
    applied: Option<i64>,
    /// The credentials that are not in their Secrets yet. Without this, each attempt would draw new ones.
    unsaved: BTreeMap<String, Data>,
    /// The password that each user is known to have, and in which history of the cluster.
    passwords: BTreeMap<String, (Option<String>, String)>,
}

/// A change of any of these causes a check at once.
#[derive(PartialEq)]
struct Circumstances {
    generation: Option<i64>,
    phase: String,
    branch: Option<String>,
    has_auth: bool,
    /// The CAs that clients must trust.
    ca: Option<String>,
}

struct Problem {
    message: String,
    /// Whether it lasts until somebody acts.
    is_refusal: bool,
}

impl Problem {
    fn new(name: &str, error: &Error, is_running: bool) -> Self {
        let is_transient = match error {
            Error::Api(error) => error.code() == Code::ResourceUnavailable || !is_running,
            Error::Kubernetes(error) => !error.is_refusal(),
            Error::UsersPending | Error::Outdated => true,
            _ => false,
        };
        // The API names its parameters, and the resource has fields for only one of them.
        let message = match error {
            Error::Api(error) => error
                .text()
                .en
                .replace("`AcceptBypass`", "`acceptBypass` in the entry")
                .replace(", or set `KeepCertificates`", ""),
            error => error.to_string(),
        };
        Self { message: format!("`spec.users` {name}: {message}"), is_refusal: !is_transient }
    }
}

/// The request that gives the user exactly the entry's prefixes.
fn grant_request(instance: &Instance, user: &User) -> GrantEtcdAccessRequest {
    let permission = |kind: &str, prefix: &String| EtcdPermission {
        kind: kind.to_owned(),
        key: prefix.clone(),
        scope: Some("prefix".to_owned()),
        ..EtcdPermission::default()
    };
    let read = user.read_prefixes.iter().map(|prefix| permission("read", prefix));
    let write = user.write_prefixes.iter().map(|prefix| permission("readwrite", prefix));
    GrantEtcdAccessRequest {
        instance_id: instance.id.to_string(),
        name: user.name.clone(),
        permissions: read.chain(write).collect(),
        exclusive: Some(true),
        accept_bypass: Some(user.accept_bypass),
        ..Default::default()
    }
}

fn data_of(secret: &Secret) -> Data {
    SECRET_KEYS.into_iter().filter_map(|key| Some((key, secret_value(secret, key)?.to_owned()))).collect()
}

impl Reconciler<'_> {
    /// Applies `spec.users`, and adds the outcome to `report`. An absent list changes nothing.
    pub async fn apply_users(
        self,
        instance: &Instance,
        status: &Status,
        has_served: bool,
        report: &mut Report,
        memory: &mut UserChecks,
    ) {
        let Some(users) = &self.resource.spec.users else { return };
        let generation = self.resource.metadata.generation;
        let root = if has_served { self.root_credential(instance).await.ok() } else { None };
        if let Some(root) = root {
            let now = Circumstances {
                generation,
                phase: report.status.phase.clone(),
                branch: status.branch().map(|branch| branch.id),
                has_auth: status.auth_was_on,
                ca: root.and_then(|root| root.ca_cert),
            };
            if memory.last.as_ref().is_none_or(|(at, then, _)| at.elapsed() >= RECHECK_INTERVAL || *then != now) {
                let problems = self.check_users(instance, users, &now, memory).await;
                memory.applied = if problems.is_empty() { generation } else { memory.applied };
                memory.last = (!self.round.is_outdated()).then(|| (Instant::now(), now, problems));
            }
        }

        let problems = memory.last.as_ref().map_or_default(|(_, _, problems)| problems.as_slice());
        let message = problems.iter().map(|problem| problem.message.as_str()).collect::<Vec<_>>().join(" ");
        let is_applied = memory.applied == generation;
        let is_refused = problems.iter().any(|problem| problem.is_refusal);
        let (holds, reason) = match (is_refused, is_applied && problems.is_empty()) {
            (true, _) => (false, "Refused"),
            (false, false) => (false, "Progressing"),
            (false, true) => (true, "Applied"),
        };
        report.is_pending |= !is_applied;
        if is_refused {
            report.refusal.get_or_insert(Error::Earlier(message.clone()));
        }
        report.notes.push(NoteCondition { kind: USERS_APPLIED, holds, reason, message });
    }

    /// A problem with one user does not hold up the others. Removals come first.
    async fn check_users(
        self,
        instance: &Instance,
        users: &[User],
        now: &Circumstances,
        memory: &mut UserChecks,
    ) -> Vec<Problem> {
        let is_running = now.phase == "running";
        let mut problems = Vec::new();
        for name in instance.spec.meta.declared_users.iter().filter(|name| users.iter().all(|user| user.name != **name))
        {
            memory.unsaved.remove(name);
            memory.passwords.remove(name);
            problems.extend(
                self.remove_user(instance, name).await.err().map(|error| Problem::new(name, &error, is_running)),
            );
        }
        for user in users {
            let outcome = Box::pin(self.apply_user(instance, user, now, memory)).await;
            problems.extend(outcome.err().map(|error| Problem::new(&user.name, &error, is_running)));
        }
        problems
    }

    async fn apply_user(
        self,
        instance: &Instance,
        user: &User,
        now: &Circumstances,
        memory: &mut UserChecks,
    ) -> Result<(), Error> {
        let name = &user.name;
        if name == ROOT {
            return Err(Error::UserTaken);
        }
        let secret = self.user_secret(name).await?;
        if secret.as_ref().is_some_and(|secret| !self.is_secret_of(secret, name)) {
            return Err(Error::Foreign { kind: "Secret", name: self.user_secret_name(name) });
        }

        let has_certificates = requires_client_certificates(instance.spec.cluster.security);
        let mut data = memory.unsaved.remove(name).unwrap_or_else(|| secret.as_ref().map_or_default(data_of));
        data.retain(|key, _| match *key {
            PASSWORD => user.password || !has_certificates,
            CERTIFICATE | KEY => has_certificates,
            _ => false,
        });
        data.insert(ENDPOINT, connection::endpoint(instance));
        data.extend(now.ca.clone().map(|ca| (CA, ca)));
        if user.password || !has_certificates {
            data.insert(USERNAME, name.clone());
            data.entry(PASSWORD).or_insert_with(|| self.round.api.random_password());
        }

        // The credentials of a running application are renewed whatever keeps its entry from being applied.
        let granted = self.grant(instance, user, data.get(PASSWORD), now, memory).await;
        let is_in_use = secret.is_some() && instance.spec.meta.declared_users.contains(name);
        let mut saved = Ok(());
        if granted.is_ok() || is_in_use {
            let renewed =
                if has_certificates { self.renew_certificate(instance, user, &mut data).await } else { Ok(()) };
            // A pod that waits for the Secret must not start without a certificate.
            let may_save = renewed.is_ok() || secret.is_some();
            let written = if may_save { self.save_user_secret(name, secret.as_ref(), &data).await } else { Ok(()) };
            if may_save && written.is_ok() {
                return granted.and(renewed);
            }
            saved = renewed.and(written);
        }
        memory.unsaved.insert(name.clone(), data);
        granted.and(saved)
    }

    /// Makes the user and its role match the entry. Sends no change if they do.
    async fn grant(
        self,
        instance: &Instance,
        user: &User,
        password: Option<&String>,
        now: &Circumstances,
        memory: &mut UserChecks,
    ) -> Result<(), Error> {
        let api = self.round.api;
        let name = &user.name;
        let wants_auth = self.resource.spec.auth.as_ref().map_or(instance.spec.should_have_auth(), |auth| auth.enabled);
        if !now.has_auth && !wants_auth {
            return Err(Error::AuthOff);
        }
        if !now.has_auth || now.phase == "hibernated" {
            return Err(Error::UsersPending);
        }

        let request = GrantEtcdAccessRequest { initial_password: password.cloned(), ..grant_request(instance, user) };
        let (exists, differs) = api.compare_with_grant(instance, &request).await?;
        if !instance.spec.meta.declared_users.contains(name) {
            if exists {
                return Err(Error::UserTaken);
            }
            self.round.dry_run(&self.resource.key(), &Request::new(&request)).await?;
            self.round.confirm_cache_is_current().await?;
            api.set_declared(&instance.id, name, true).await?;
        }
        if differs {
            // A restore may have lost the user, while its application still has the certificate.
            self.send_change(Request::new(&GrantEtcdAccessRequest { keep_certificates: Some(true), ..request }))
                .await?;
        }

        let Some(password) = password else { return Ok(()) };
        let expected = (now.branch.clone(), password.clone());
        if memory.passwords.get(name) != Some(&expected) && !api.is_user_password(instance, name, password).await? {
            let instance_id = instance.id.to_string();
            let request = SetEtcdUserRequest {
                instance_id,
                name: name.clone(),
                password: Some(password.clone()),
                ..Default::default()
            };
            self.send_change(Request::new(&request)).await?;
        }
        memory.passwords.insert(name.clone(), expected);
        Ok(())
    }

    /// Puts a new certificate into `data` if it has none that will do. The old one stays valid.
    async fn renew_certificate(self, instance: &Instance, user: &User, data: &mut Data) -> Result<(), Error> {
        let present =
            data.get(CERTIFICATE).filter(|_| data.contains_key(KEY)).and_then(|pem| cetcd_pki::inspect(pem).ok());
        if let Some(present) = present.as_ref().filter(|present| present.common_name.is_none() == user.password)
            && !self.round.api.needs_renewal(&instance.id, &user.name, &present.serial, self.round.now()).await?
        {
            return Ok(());
        }

        let request = IssueEtcdCertificateRequest {
            instance_id: instance.id.to_string(),
            common_name: Some(user.name.clone()),
            days: CERTIFICATE_DAYS,
            omit_name: Some(user.password),
            replaces: present.map(|present| present.serial),
            accept_bypass: Some(user.accept_bypass),
            ..Default::default()
        };
        let credential = self.query_api(&request).await?.credential;
        data.extend(credential.ca_cert.map(|ca| (CA, ca)));
        data.insert(CERTIFICATE, credential.cert.unwrap_or_default());
        data.insert(KEY, credential.key.unwrap_or_default());
        Ok(())
    }

    /// Ends the user's access, and then forgets it.
    async fn remove_user(self, instance: &Instance, name: &str) -> Result<(), Error> {
        let api = self.round.api;
        let instance_id = || instance.id.to_string();
        let delete = || {
            self.send_change(Request::new(&DeleteEtcdUserRequest { instance_id: instance_id(), name: name.to_owned() }))
        };
        if delete().await.is_err() {
            // A revocation needs neither a member nor authentication.
            for serial_number in api.accepted_serials(&instance.id, name, self.round.now()).await? {
                self.send_change(Request::new(&RevokeEtcdCertificateRequest {
                    instance_id: instance_id(),
                    serial_number,
                }))
                .await?;
            }
            delete().await?;
        }
        self.send_change(Request::new(&DeleteEtcdRoleRequest { instance_id: instance_id(), name: name.to_owned() }))
            .await?;

        if let Some(secret) = self.user_secret(name).await?.filter(|secret| self.is_secret_of(secret, name)) {
            self.round.client.delete(self.resource.namespace(), &secret).await?;
        }
        api.set_declared(&instance.id, name, false).await
    }

    /// Deletes the users' Secrets once their instance is gone. A failure must not keep the resource.
    pub async fn delete_user_secrets(self) {
        let Some(id) = self.resource.status.instance_id.as_deref() else { return };
        for User { name, .. } in self.resource.spec.users.iter().flatten() {
            let is_ours = |secret: &Secret| {
                self.is_secret_of(secret, name) && instance_id_from_secret(secret).is_some_and(|own| own.as_str() == id)
            };
            let deletion = async {
                let Some(secret) = self.user_secret(name).await?.filter(is_ours) else { return Ok(()) };
                Ok::<_, Error>(self.round.client.delete(self.resource.namespace(), &secret).await?)
            };
            if let Err(error) = deletion.await {
                tracing::warn!(resource = self.resource.key(), %error, "cannot delete the Secret of a declared user");
            }
        }
    }

    fn user_secret_name(self, user: &str) -> String {
        format!("{}-user-{user}", self.resource.name())
    }

    async fn user_secret(self, user: &str) -> Result<Option<Secret>, Error> {
        Ok(self.round.client.get(self.resource.namespace(), &self.user_secret_name(user)).await?)
    }

    /// Whether a resource of this name created the Secret for this user.
    fn is_secret_of(self, secret: &Secret, user: &str) -> bool {
        let annotation = |key: &str| secret.metadata.annotations.as_ref()?.get(key).map(String::as_str);
        annotation(RESOURCE_ANNOTATION) == Some(self.resource.name()) && annotation(USER_ANNOTATION) == Some(user)
    }

    async fn save_user_secret(self, user: &str, found: Option<&Secret>, data: &Data) -> Result<(), Error> {
        let client = self.round.client;
        let namespace = self.resource.namespace();
        let bytes = |key: &str| data.get(key).map(|value| ByteString(value.clone().into_bytes()));
        match found {
            Some(found) if data_of(found) == *data => Ok(()),
            Some(found) => {
                let entries: BTreeMap<_, _> = SECRET_KEYS.into_iter().map(|key| (key, bytes(key))).collect();
                Ok(client.patch_secret(namespace, found, json!(entries)).await?)
            }
            None => {
                let annotations = string_map([(RESOURCE_ANNOTATION, self.resource.name()), (USER_ANNOTATION, user)]);
                let metadata = ObjectMeta {
                    name: Some(self.user_secret_name(user)),
                    annotations: Some(annotations),
                    ..Default::default()
                };
                let entries = SECRET_KEYS.into_iter().filter_map(|key| Some((key.to_owned(), bytes(key)?)));
                Ok(client
                    .create(namespace, &Secret { metadata, data: Some(entries.collect()), ..Default::default() })
                    .await?)
            }
        }
    }
}
