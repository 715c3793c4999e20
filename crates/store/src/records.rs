//! The typed keyspace: the key and the type of each record, with functions to read and write them.
//!
//! | key | record | written by |
//! |---|---|---|
//! | `/instances/{id}` | [`Instance`], desired state | the API |
//! | `/status/{id}` | [`Status`] | the controller |
//! | `/tasks/{id}/{task}` | [`Task`] | the API makes, the controller advances |
//! | `/policies/{id}/{name}` | [`SnapshotPolicy`] | both |
//! | `/snapshots/{id}/{name}` | [`Snapshot`]; outlives its instance | both |
//! | `/backup-keys/{id}` | the encryption key of its backups, sealed; outlives its instance | the controller |
//! | `/ancestry/{id}` | see [`crate::ancestry`]; outlives its instance | both |
//! | `/kept-archives/{id}` | [`KeptArchive`](crate::kept_archive::KeptArchive) | the controller |
//! | `/kept-data/{id}` | [`KeptData`](crate::kept_data::KeptData) | both |
//! | `/kept-passwords/{id}` | see [`crate::remains`], sealed | the controller |
//! | `/running-time` | see [`crate::running_time`] | the controller |
//! | `/backup-locations` | the backup locations that were used and their credentials, sealed | the controller |
//! | `/backup-storage` | [`StorageHealth`](cetcd_core::recorded::backup::StorageHealth) | the controller |
//! | `/events/{id}/{place}` | [`Event`](cetcd_core::Event)s, see [`crate::events`] | the controller |
//! | `/events/{id}` | the sharp falls in the number of keys | the monitor |
//! | `/alerts/{webhook}/{alert}` | an alert that a webhook received, until it is resolved | the delivery of alerts |
//! | `/secrets/{id}/{name}` | sealed bytes | both |
//! | `/secrets/{id}/issued/{serial}` | [`IssuedCertificate`], sealed | the API |
//! | `/secrets/{id}/user-ca` | [`SuppliedCa`](crate::user_ca::SuppliedCa), sealed | the API |
//! | `/addresses/{ip:port}` | ID of the instance, or of the Prometheus instance, that holds it; or `metrics-proxy` | the controller |
//! | `/prometheus/{prom}` | [`Prometheus`], desired state | the API |
//! | `/prometheus-status/{prom}` | [`PrometheusStatus`]; also for external ones | the controller |
//! | `/prometheus-secrets/{prom}` | [`PrometheusSecrets`], sealed | the API |
//! | `/metrics-proxy` | [`MetricsProxy`](crate::metrics_proxy::MetricsProxy), sealed | the controller |
//! | `auth/accounts/{account}`, `auth/users/{account}/{user}` | an account, a user with the IDs of its key pairs | `cetcd account key` and the first start |
//! | `auth/keys/{secret_id}` | a key pair of the API, its secret key sealed | the same |
//! | `seal/canary` | a known text, sealed, to test the master key | [`crate::state`] |
//! | `/usage/{month}/{account}/{id}` | [`UsageRecord`](cetcd_core::recorded::usage::UsageRecord), see [`crate::usage`] | the meter |
//! | `/quota/{account}/{region}` | written by every creation, so that two cannot both pass the limit | the API |

mod decode;
mod guarded;

use std::net::SocketAddr;

pub use cetcd_core::desired::policy::{DEFAULT_POLICY, Policy as SnapshotPolicy};
use cetcd_core::{
    Instance, InstanceId, PrometheusId, Status, Task,
    effects::member::{EMPTY_CRL, KeyPair, MemberCertificates},
    recorded::{
        backup::Snapshot,
        prometheus::{Prometheus, PrometheusStatus},
    },
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use zeroize::Zeroizing;

pub use self::decode::{Decode, Record, decode};
use crate::{
    Entry, Error, Op, Result, Store, issued::IssuedCertificate, passwords::RootPasswords, seal::Sealer, user_ca::UserCa,
};

/// Prefix of every instance.
pub const INSTANCES_PREFIX: &str = "/instances/";
/// Prefix of every status.
pub const STATUS_PREFIX: &str = "/status/";
/// Prefix of every task.
pub const TASKS_PREFIX: &str = "/tasks/";
/// Prefix of every snapshot policy.
pub const POLICIES_PREFIX: &str = "/policies/";
/// Prefix of every snapshot.
pub const SNAPSHOTS_PREFIX: &str = "/snapshots/";
/// Key of the backup locations that were used and their credentials, sealed.
pub const BACKUP_LOCATIONS_KEY: &str = "/backup-locations";
/// Key of the result of the latest storage probes.
pub const STORAGE_HEALTH_KEY: &str = "/backup-storage";
/// Prefix of every secret of an instance.
pub const SECRETS_PREFIX: &str = "/secrets/";
/// Prefix of every event.
pub const EVENTS_PREFIX: &str = "/events/";
/// Prefix of the alerts that webhooks have received.
pub const ALERTS_PREFIX: &str = "/alerts/";
/// Prefix of every reserved address.
pub const ADDRESSES_PREFIX: &str = "/addresses/";

/// Prefix of every Prometheus instance that cetcd runs.
pub const PROMETHEUS_PREFIX: &str = "/prometheus/";
/// Prefix of every status of a Prometheus instance.
pub const PROMETHEUS_STATUS_PREFIX: &str = "/prometheus-status/";

/// Prefix of every key pair of the API. Only one field of each is sealed.
pub const KEY_PAIRS_PREFIX: &str = "auth/keys/";
/// Prefix of all records of accounts: users, key pairs, policies.
pub const ACCOUNTS_PREFIX: &str = "auth/";
/// The last use of each key pair.
pub const KEY_USES_PREFIX: &str = "auth/used/";
/// The sessions that were signed out.
pub const SIGN_OUTS_PREFIX: &str = "auth/sign-outs/";

/// Key of an instance's desired state.
pub fn instance_key(id: &InstanceId) -> String {
    format!("{INSTANCES_PREFIX}{id}")
}

/// Key of an instance's status.
pub fn status_key(id: &InstanceId) -> String {
    format!("{STATUS_PREFIX}{id}")
}

/// Prefix of an instance's tasks. They stay when the instance is gone.
pub fn tasks_prefix(id: &InstanceId) -> String {
    format!("{TASKS_PREFIX}{id}/")
}

/// Key of a task.
pub fn task_key(task: &Task) -> String {
    format!("{TASKS_PREFIX}{}/{}", task.instance, task.id)
}

/// Prefix of an instance's policies.
pub fn policies_prefix(id: &InstanceId) -> String {
    format!("{POLICIES_PREFIX}{id}/")
}

/// Key of a policy.
pub fn policy_key(id: &InstanceId, name: &str) -> String {
    format!("{POLICIES_PREFIX}{id}/{name}")
}

/// Prefix of an instance's secrets.
pub fn secrets_prefix(id: &InstanceId) -> String {
    format!("{SECRETS_PREFIX}{id}/")
}

/// Key of an instance's certificates: [`InstanceCertificates`], sealed.
pub fn certificates_key(id: &InstanceId) -> String {
    format!("{SECRETS_PREFIX}{id}/certificates")
}

/// Returns the instance whose certificates are under `key`, or `None` for any other key.
pub fn parse_certificates_key(key: &str) -> Option<InstanceId> {
    InstanceId::parse(key.strip_prefix(SECRETS_PREFIX)?.strip_suffix("/certificates")?)
}

/// Key of the password that backups of the instance use, sealed.
pub fn backup_password_key(id: &InstanceId) -> String {
    format!("{SECRETS_PREFIX}{id}/backup-password")
}

/// Key of the client certificate with which a Prometheus scrapes the instance: [`PrometheusClient`], sealed.
pub fn prometheus_client_key(id: &InstanceId) -> String {
    format!("{SECRETS_PREFIX}{id}/prometheus-client")
}

/// Key of the passwords of the instance's user root: [`RootPasswords`], sealed.
pub fn root_passwords_key(id: &InstanceId) -> String {
    format!("{SECRETS_PREFIX}{id}/root-passwords")
}

/// Key of the password that a policy's backups use, sealed. That of [`DEFAULT_POLICY`] is written by the creation of
/// the instance, before the policy is.
pub fn policy_password_key(id: &InstanceId, policy: &str) -> String {
    if policy == DEFAULT_POLICY {
        backup_password_key(id)
    } else {
        format!("{SECRETS_PREFIX}{id}/policy-passwords/{policy}")
    }
}

/// Key of the password that one snapshot uses, sealed. It is deleted when the snapshot has finished or failed.
pub fn snapshot_password_key(id: &InstanceId, snapshot: &str) -> String {
    format!("{SECRETS_PREFIX}{id}/snapshot-passwords/{snapshot}")
}

/// Prefix of an instance's snapshots. They stay when the instance is gone.
pub fn snapshots_prefix(id: &InstanceId) -> String {
    format!("{SNAPSHOTS_PREFIX}{id}/")
}

/// Key of a snapshot.
pub fn snapshot_key(id: &InstanceId, name: &str) -> String {
    format!("{SNAPSHOTS_PREFIX}{id}/{name}")
}

/// Key of the sealed encryption key of an instance's backups. It is outside the instance's secrets, because backups
/// outlive the instance and still need it.
pub fn backup_key_key(id: &InstanceId) -> String {
    format!("/backup-keys/{id}")
}

/// Key of a reserved address.
pub fn address_key(address: &SocketAddr) -> String {
    format!("{ADDRESSES_PREFIX}{address}")
}

/// Key of a Prometheus instance's desired state.
pub fn prometheus_key(id: &PrometheusId) -> String {
    format!("{PROMETHEUS_PREFIX}{id}")
}

/// Key of a Prometheus instance's status.
pub fn prometheus_status_key(id: &PrometheusId) -> String {
    format!("{PROMETHEUS_STATUS_PREFIX}{id}")
}

/// Key of a Prometheus instance's [`PrometheusSecrets`], sealed.
pub fn prometheus_secrets_key(id: &PrometheusId) -> String {
    format!("/prometheus-secrets/{id}")
}

/// Key that is written whenever the account creates an instance in the region, so that concurrent creations conflict.
pub fn quota_key(account: &str, region: &str) -> String {
    format!("/quota/{account}/{region}")
}

/// The CA of an instance and all that it issued. Sealed as one record.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceCertificates {
    /// The CA of client certificates and of the members' server certificates.
    pub authority: KeyPair,
    /// The client with CN=root that the owner and the control plane use.
    pub client: KeyPair,
    /// Certificates of members, by ordinal.
    pub members: std::collections::BTreeMap<u32, MemberPairs>,
    /// The next CA. It is already trusted, but issues nothing yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incoming: Option<KeyPair>,
    /// The previous CA, which is still trusted. It issues the server certificates until its key is cleared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outgoing: Option<KeyPair>,
    /// The CA that an automatic rotation replaced. Members trust it until its last client certificate has expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retired: Option<RetiredCa>,
    /// The identity of the last retired CA whose certificates have all expired. Their expiry warnings continue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lapsed: Option<String>,
    /// The current CA, cross-signed by the previous one, in PEM. Empty if there was no previous CA, or it was cut off.
    ///
    /// Members send it with their certificate, so that a client that trusts only the previous CA keeps working.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub bridge: String,
    /// The CA of peer certificates. Absent if an earlier release created the instance: peers then share the client CA
    /// until the next rotation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<KeyPair>,
    /// The next peer CA. It is already trusted, but issues nothing yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers_incoming: Option<KeyPair>,
    /// The certificate of the previous peer CA, in PEM, while it is still trusted. Otherwise empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub peers_outgoing: String,
    /// The revoked client certificates.
    #[serde(default)]
    pub revocations: Revocations,
    /// The `root` certificate that a user downloaded last. `client` may have been renewed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downloaded: Option<IssuedCertificate>,
    /// The `root` certificates that were downloaded before that one and may still be in use, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_downloads: Vec<IssuedCertificate>,
    /// Those of `authority`, `incoming` and `outgoing` that a user supplied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub user_cas: Vec<UserCa>,
    /// The source's peer CA and the certificates from it, during a migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<crate::migration::SourceTrust>,
    /// The members' key for JWT tokens, if the instance was migrated from a source that used them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<cetcd_core::effects::member::JwtKey>,
    /// Fields that a newer release wrote. They survive a rewrite of the record.
    #[serde(flatten)]
    pub unknown: UnknownFields,
}

/// A client CA that an automatic rotation replaced.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetiredCa {
    /// The CA. Its key is kept to sign the bridge again after a clock change.
    pub ca: KeyPair,
    /// Whether it still issues the server certificates, because it cannot sign a bridge.
    pub serves: bool,
}

/// The client certificates that were revoked before their expiry.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Revocations {
    /// The total number of revocations.
    pub number: u64,
    /// The CRL with their serial numbers, in DER. Empty before the first revocation.
    pub list: Vec<u8>,
}

/// Fields of a sealed record that this release does not know. Those of other records are carried over by the store.
pub type UnknownFields = std::collections::BTreeMap<String, serde_json::Value>;

impl InstanceCertificates {
    /// Creates the record from the client CA, the peer CA and the first client certificate. No member has one yet.
    pub fn new(authority: KeyPair, peers: KeyPair, client: KeyPair) -> Self {
        Self {
            authority,
            client,
            members: std::collections::BTreeMap::new(),
            incoming: None,
            outgoing: None,
            retired: None,
            lapsed: None,
            bridge: String::new(),
            peers: Some(peers),
            peers_incoming: None,
            peers_outgoing: String::new(),
            revocations: Revocations::default(),
            downloaded: None,
            earlier_downloads: Vec::new(),
            user_cas: Vec::new(),
            source: None,
            jwt: None,
            unknown: UnknownFields::new(),
        }
    }

    /// The CA that issues the members' peer certificates.
    pub fn peer_authority(&self) -> &KeyPair {
        self.peers.as_ref().unwrap_or(&self.authority)
    }

    /// Whether the peer port may accept a client certificate: members trust its CA for peers, or did at their last
    /// start.
    pub fn peer_port_accepts_clients(&self) -> bool {
        let former = [Some(&self.authority), self.outgoing.as_ref()];
        self.peers.is_none() || former.into_iter().flatten().any(|ca| ca.cert == self.peers_outgoing)
    }

    /// The CA that issues the members' server certificates.
    pub fn server_authority(&self) -> &KeyPair {
        let outgoing = self.outgoing.as_ref().filter(|former| !former.key.is_empty());
        self.retired_issuer().or(outgoing).unwrap_or(&self.authority)
    }

    /// The retired CA, if it still issues the server certificates.
    pub fn retired_issuer(&self) -> Option<&KeyPair> {
        self.retired.as_ref().filter(|retired| retired.serves).map(|retired| &retired.ca)
    }

    /// The CAs whose clients the members accept, each once.
    pub fn client_authorities(&self) -> impl Iterator<Item = &KeyPair> {
        let retired = self.retired.as_ref().map(|retired| &retired.ca);
        let outgoing = self.outgoing.as_ref().filter(|ca| retired.is_none_or(|retired| retired.cert != ca.cert));
        [Some(&self.authority), self.incoming.as_ref(), outgoing, retired].into_iter().flatten()
    }

    /// Returns a member's certificates, CAs and CRL, or `None` if it has no certificates yet.
    pub fn member_certificates(&self, ordinal: u32) -> Option<MemberCertificates> {
        let pairs = self.members.get(&ordinal)?;
        let mut server = pairs.server.clone();
        server.cert.extend(self.user_ca(self.server_authority()).map(|user| user.served_chain.as_str()));
        // During an overlap, the bridge is still the one from the previous rotation. Only the clients of a retired CA
        // may rely on it.
        if self.server_authority() == &self.authority || self.retired.is_some() {
            server.cert.push_str(&self.bridge);
        }
        let for_source = self.source.as_ref().and_then(|source| source.members.get(&ordinal));
        Some(MemberCertificates {
            ca: self.trusted_client_cas_pem(),
            peer_ca: self.trusted_peer_cas_pem(),
            jwt: self.jwt.clone(),
            server,
            peer: for_source.map_or(&pairs.peer, |pair| &pair.peer).clone(),
            peer_client: for_source.map_or_default(|pair| pair.peer_client.clone()),
            revoked: if self.revocations.list.is_empty() { EMPTY_CRL } else { &self.revocations.list }.to_vec(),
        })
    }

    /// Every CA that peers trust, PEM.
    fn trusted_peer_cas_pem(&self) -> String {
        // An instance of an earlier release shares its client CAs with peers, but never a user's CA.
        let shared =
            || self.user_cas.iter().fold(self.trusted_client_cas_pem(), |all, user| all.replace(&user.cert, ""));
        let first = self.peers.as_ref().map_or_else(shared, |ca| ca.cert.clone());
        let next = self.peers_incoming.as_ref().map_or("", |ca| &ca.cert);
        let source = self.source.as_ref().map_or("", |source| &source.ca);
        [&first, next, &self.peers_outgoing, source].concat()
    }

    /// Every CA that is trusted on the client port, in PEM. The issuer of the server certificates comes first.
    pub fn trusted_client_cas_pem(&self) -> String {
        let first = self.server_authority();
        let others = self.client_authorities().filter(|ca| ca.cert != first.cert);
        std::iter::once(first).chain(others).map(|ca| ca.cert.as_str()).collect()
    }
}

impl std::fmt::Debug for InstanceCertificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InstanceCertificates(redacted)")
    }
}

/// The certificates of one member.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberPairs {
    /// The certificate that it presents to clients.
    pub server: KeyPair,
    /// The certificate that it presents to peers.
    pub peer: KeyPair,
}

/// The credentials of a Prometheus instance, for its users and for its requests to cetcd. Sealed as one record.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrometheusSecrets {
    /// The password of its one user.
    pub password: String,
    /// The bearer token with which it requests its targets.
    pub token: String,
    /// The password of Grafana's user.
    pub grafana_password: String,
}

impl std::fmt::Debug for PrometheusSecrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PrometheusSecrets(redacted)")
    }
}

/// The certificate by which a Prometheus reads the metrics of an instance. Sealed as one record.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrometheusClient {
    /// The certificate of the CA that issued it.
    pub issued_by: String,
    /// The certificate and its key.
    pub pair: KeyPair,
}

/// The stored form of a record.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    serde_json::to_vec(value).expect("records have string keys and no failing serializers")
}

/// Reads the record under `key`.
pub async fn get<T: Decode>(store: &dyn Store, key: &str) -> Result<Option<Record<T>>> {
    store.get(key).await?.as_ref().map(decode).transpose()
}

/// An operation that writes an instance's desired state.
pub fn put_instance(instance: &Instance) -> Op {
    Op::put(instance_key(&instance.id), encode(instance))
}

/// An operation that writes a status.
pub fn put_status(id: &InstanceId, status: &Status) -> Op {
    Op::put(status_key(id), encode(status))
}

/// An operation that writes a task.
pub fn put_task(task: &Task) -> Op {
    Op::put(task_key(task), encode(task))
}

/// An operation that writes a policy.
pub fn put_policy(id: &InstanceId, policy: &SnapshotPolicy) -> Op {
    Op::put(policy_key(id, &policy.name), encode(policy))
}

/// An operation that writes a snapshot.
pub fn put_snapshot(snapshot: &Snapshot) -> Op {
    Op::put(snapshot_key(&snapshot.instance, &snapshot.name), encode(snapshot))
}

/// An operation that seals and writes a secret.
pub fn put_secret(sealer: &Sealer, key: &str, plain: &[u8]) -> Op {
    Op::put(key, sealer.seal(key, plain))
}

/// Reads every snapshot of an instance, by name.
pub async fn snapshots(store: &dyn Store, id: &InstanceId) -> Result<Vec<Record<Snapshot>>> {
    store.range(&snapshots_prefix(id)).await?.entries.iter().map(decode).collect()
}

/// Reads every policy of an instance, by name.
pub async fn policies(store: &dyn Store, id: &InstanceId) -> Result<Vec<Record<SnapshotPolicy>>> {
    store.range(&policies_prefix(id)).await?.entries.iter().map(decode).collect()
}

/// Reads and opens the secret under `key`.
pub async fn secret(store: &dyn Store, sealer: &Sealer, key: &str) -> Result<Option<Zeroizing<Vec<u8>>>> {
    store.get(key).await?.map(|entry| sealer.open(key, &entry.value)).transpose()
}

/// Opens a sealed record. The parser's message is dropped, because it may quote the secret text.
pub(crate) fn unseal<T: DeserializeOwned>(sealer: &Sealer, key: &str, entry: &Entry, doing: &'static str) -> Result<T> {
    let plain = sealer.open(key, &entry.value)?;
    let unexpected = |_| Error::Backend { doing, source: "the record has an unexpected format".into() };
    serde_json::from_slice(&plain).map_err(unexpected)
}

/// Reads and opens the certificates of an instance, with the revision they were last written at.
pub async fn certificates(
    store: &dyn Store,
    sealer: &Sealer,
    id: &InstanceId,
) -> Result<Option<Record<InstanceCertificates>>> {
    let Some(entry) = store.get(&certificates_key(id)).await? else { return Ok(None) };
    Ok(Some(Record { value: open_certificates(sealer, id, &entry)?, revision: entry.mod_revision }))
}

/// Opens the certificates of an instance.
pub fn open_certificates(sealer: &Sealer, id: &InstanceId, entry: &Entry) -> Result<InstanceCertificates> {
    unseal(sealer, &certificates_key(id), entry, "read certificates")
}

/// Reads and opens root's passwords, with their revision. If there is no record, returns none at revision 0.
pub async fn root_passwords(store: &dyn Store, sealer: &Sealer, id: &InstanceId) -> Result<Record<RootPasswords>> {
    let key = root_passwords_key(id);
    let Some(entry) = store.get(&key).await? else {
        return Ok(Record { value: RootPasswords::default(), revision: 0 });
    };
    Ok(Record { value: open_root_passwords(sealer, id, &entry)?, revision: entry.mod_revision })
}

/// Opens the passwords of an instance's user root.
pub fn open_root_passwords(sealer: &Sealer, id: &InstanceId, entry: &Entry) -> Result<RootPasswords> {
    unseal(sealer, &root_passwords_key(id), entry, "read root's passwords")
}

/// An operation that seals and writes the passwords of an instance's user root.
pub fn put_root_passwords(sealer: &Sealer, id: &InstanceId, passwords: &RootPasswords) -> Op {
    let plain = Zeroizing::new(encode(passwords));
    put_secret(sealer, &root_passwords_key(id), &plain)
}

/// An operation that writes a Prometheus instance's desired state.
pub fn put_prometheus(prometheus: &Prometheus) -> Op {
    Op::put(prometheus_key(&prometheus.id), encode(prometheus))
}

/// An operation that writes a Prometheus instance's status.
pub fn put_prometheus_status(id: &PrometheusId, status: &PrometheusStatus) -> Op {
    Op::put(prometheus_status_key(id), encode(status))
}

/// An operation that seals and writes a Prometheus instance's secrets.
pub fn put_prometheus_secrets(sealer: &Sealer, id: &PrometheusId, secrets: &PrometheusSecrets) -> Op {
    let plain = Zeroizing::new(encode(secrets));
    put_secret(sealer, &prometheus_secrets_key(id), &plain)
}

/// An operation that seals and writes the certificate with which a Prometheus scrapes the instance.
pub fn put_prometheus_client(sealer: &Sealer, id: &InstanceId, client: &PrometheusClient) -> Op {
    let plain = Zeroizing::new(encode(client));
    put_secret(sealer, &prometheus_client_key(id), &plain)
}

/// Reads and opens the secrets of a Prometheus instance.
pub async fn prometheus_secrets(
    store: &dyn Store,
    sealer: &Sealer,
    id: &PrometheusId,
) -> Result<Option<PrometheusSecrets>> {
    read_sealed(store, sealer, &prometheus_secrets_key(id), "read secrets of a Prometheus").await
}

/// Reads and opens the certificate with which a Prometheus scrapes the instance.
pub async fn prometheus_client(
    store: &dyn Store,
    sealer: &Sealer,
    id: &InstanceId,
) -> Result<Option<PrometheusClient>> {
    read_sealed(store, sealer, &prometheus_client_key(id), "read a certificate for a Prometheus").await
}

async fn read_sealed<T: DeserializeOwned>(
    store: &dyn Store,
    sealer: &Sealer,
    key: &str,
    doing: &'static str,
) -> Result<Option<T>> {
    store.get(key).await?.map(|entry| unseal(sealer, key, &entry, doing)).transpose()
}
