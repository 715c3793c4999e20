//! The client for live members: its pool of connections, and the health check.

use std::{
    collections::HashMap,
    error::Error as _,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cetcd_core::{
    EtcdVersion, InstanceId,
    observed::{Serving, tally::Position},
    recorded::downgrade::DowngradeReadiness,
};
use etcd_client::{Certificate, Client, GetOptions, Identity, TlsOptions};

use crate::{
    Error, Result, Target,
    answers::{Failure, FailureKind},
    bulk,
    dial::{self, PreparedChannel},
    large,
    member::{Member, Members},
    metrics,
    session::{Passwords, Session, WRITE_TIMEOUT},
    target::ConnectionKey,
    watch::ReadQueues,
};

/// The key that a health check reads to test for a quorum. It need not exist.
const HEALTH_CHECK_KEY: &str = "health";

pub(crate) const TCP_KEEPALIVE: Duration = Duration::from_secs(30);

/// The message that replaces the parser's error, because that error may quote the PEM.
pub(crate) const UNREADABLE_CREDENTIALS: &str =
    "cannot read the control plane's certificate, key or CA for this member";

/// The settings of a `ClusterClient`.
#[derive(Debug, Clone)]
pub struct Options {
    /// The timeout for a request, including the time to connect.
    pub timeout: Duration,
}

impl Default for Options {
    /// The default timeout is 1.5 s. That is longer than an election with etcd's defaults, and shorter than the 2 s
    /// between observations.
    fn default() -> Self {
        Self { timeout: Duration::from_millis(1500) }
    }
}

/// The client for real etcd members.
///
/// It keeps one connection per address and purpose. A connection is replaced when the credentials change, and dropped
/// when the member does not respond. All connections to a member share one token, which outlives them.
#[derive(Default)]
pub struct ClusterClient {
    pub(crate) options: Options,
    connections: Mutex<HashMap<(ConnectionPurpose, ConnectionKey), Connection>>,
    pub(crate) member_states: Members,
    pub(crate) passwords: Mutex<HashMap<InstanceId, Passwords>>,
    /// The cached TLS configurations for reading metrics.
    pub(crate) connectors: metrics::TlsConfigCache,
    pub(crate) large: large::Connections,
    pub(crate) turns: ReadQueues,
}

/// The purpose of a connection. Health checks have their own, so that other requests cannot delay them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum ConnectionPurpose {
    Probes,
    Operations,
    /// For streaming a snapshot. Such a connection is never pooled.
    Snapshots,
}

struct Connection {
    target: Target,
    /// The state whose token `client` sends.
    member: Arc<Member>,
    client: Client,
}

impl ClusterClient {
    /// Creates a client. Connections are opened on first use.
    pub fn new(options: Options) -> Self {
        Self { options, ..Self::default() }
    }

    fn connections(&self) -> MutexGuard<'_, HashMap<(ConnectionPurpose, ConnectionKey), Connection>> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a session on the pooled connection, or on a new one that connects on first use.
    pub(crate) async fn pooled_session(&self, target: &Target, used_for: ConnectionPurpose) -> Result<Session> {
        let member = self.member_states.get(target);
        let key = (used_for, target.connection_key());
        let is_usable =
            |kept: &&Connection| kept.target.can_share_connection(target) && Arc::ptr_eq(&kept.member, &member);
        let kept = self.connections().get(&key).filter(is_usable).map(|kept| kept.client.clone());
        if let Some(client) = kept {
            return Ok(self.session_from_client(target, client, member));
        }

        let session = self.connect(target, used_for, Arc::clone(&member)).await?;
        self.connections().insert(key, Connection { target: target.clone(), member, client: session.client.clone() });
        Ok(session)
    }

    /// Returns a session on a new connection that is not pooled, and that sends the token of `member`.
    pub(crate) async fn connect(
        &self,
        target: &Target,
        used_for: ConnectionPurpose,
        member: Arc<Member>,
    ) -> Result<Session> {
        let is_probe = used_for == ConnectionPurpose::Probes;
        // The health check's own timeout comes first, because its message is clearer.
        let handshake_timeout = if is_probe { self.options.timeout * 3 / 2 } else { WRITE_TIMEOUT };
        let endpoint = dial::endpoint(target, self.options.timeout, handshake_timeout);
        let endpoint = endpoint.map_err(|reason| not_serving(target, reason))?;
        let channel = match used_for {
            ConnectionPurpose::Snapshots => bulk::channel(endpoint, target),
            ConnectionPurpose::Probes | ConnectionPurpose::Operations => dial::channel(&endpoint, target),
        };

        // `etcd-client` requires a URL but never connects to it. `https` would make it load a TLS configuration.
        let unused_url = format!("http://{}", target.address());
        let prepared = PreparedChannel { channel, member: Arc::clone(&member) };
        let connected = Box::pin(Client::connect_with_balanced_channel([unused_url], None, prepared)).await;
        let client = connected.map_err(|error| not_serving(target, error.to_string()))?;
        Ok(self.session_from_client(target, client, member))
    }

    /// Drops the pooled connection, so that the next request opens a new one.
    pub(crate) fn drop_connection(&self, target: &Target, used_for: ConnectionPurpose) {
        self.connections().remove(&(used_for, target.connection_key()));
    }

    /// Drops all kept connections to the members of an instance.
    pub(crate) fn drop_connections(&self, instance: &InstanceId) {
        self.connections().retain(|_, connection| connection.target.instance != *instance);
    }

    pub(crate) async fn run_health_check(&self, target: &Target) -> Result<Serving> {
        let session = self.pooled_session(target, ConnectionPurpose::Probes).await?;
        match self.check_with_login(&session).await {
            Ok(PassedCheck { serving, is_clear }) => {
                session.member.record_passed_probe(is_clear);
                Ok(serving)
            }
            Err(failure) => {
                session.member.record_failure();
                if failure.is_login_refused() {
                    return Err(Box::pin(self.check_without_login(&session, failure)).await);
                }
                Err(self.fail_health_check(target, failure))
            }
        }
    }

    /// Returns the error for a member that refuses the login. That is `refusal` only if the member has a quorum.
    ///
    /// A member refuses its status at once, with or without a quorum. It checks the permission for a linearizable read
    /// only after the quorum has responded.
    async fn check_without_login(&self, session: &Session, refusal: Failure) -> Error {
        let read = async {
            let result = match session.send_quorum_read().await {
                Err(error) if is_leader_change(&error) => session.send_quorum_read().await,
                result => result,
            };
            result.or_else(|error| if is_permission_error(&error) { Ok(()) } else { Err(error) })
        };

        match session.send_once(self.options.timeout, Box::pin(read)).await {
            Err(failure) if failure.kind == FailureKind::Learner => {
                Error::LearnerNeedsLogin { address: session.target.address().clone() }
            }
            Err(failure) if !failure.needs_login() => self.fail_health_check(&session.target, failure),
            _ => self.fail_health_check(&session.target, refusal),
        }
    }

    async fn check_with_login(&self, session: &Session) -> Result<PassedCheck, Failure> {
        let check = || session.send_once(self.options.timeout, Box::pin(check_status_and_read(session)));
        let sent = session.member.token_serial();
        let mut result = check().await;
        // The check may pass without a token, and must then not depend on a login.
        if result.as_ref().is_err_and(Failure::is_token_rejected) {
            session.member.drop_rejected_token(sent);
            result = check().await;
        }

        // From 3.5.28, a member reports its status only to root, so log in and try again.
        let is_refused = result.as_ref().is_err_and(Failure::needs_login);
        if !is_refused || !session.passwords.has_candidate() || session.member.is_token_fresh(sent) {
            return result;
        }
        match Box::pin(session.log_in(sent)).await {
            Err(failure) if failure.kind == FailureKind::Learner && session.target.external.is_none() => {
                Box::pin(self.log_in_through_another_member(session)).await?;
            }
            login => login?,
        }
        check().await
    }

    /// Reads the member's applied index and revision, over the health check connection.
    pub(crate) async fn read_position(&self, target: &Target, id: u64) -> Result<Option<Position>> {
        let session = self.pooled_session(target, ConnectionPurpose::Probes).await?;
        let mut maintenance = session.client.maintenance_client();
        let status = session.send_once(self.options.timeout, Box::pin(maintenance.status())).await;
        let status = status.map_err(|failure| self.fail_health_check(target, failure))?;
        let index = status.raft_applied_index();
        // While an entry or a snapshot is being applied, the revision can be ahead of the applied index.
        let header = status.header().filter(|header| header.member_id() == id && index == status.raft_index());
        Ok(header.map(|header| Position { index, revision: header.revision().unsigned_abs() }))
    }

    /// Gets a token for a learner, which accepts one from any member but issues none.
    ///
    /// The token must be new: a learner that joined with a snapshot does not know the earlier ones.
    async fn log_in_through_another_member(&self, learner: &Session) -> Result<(), Failure> {
        let mut why = Failure::unresponsive(
            learner.target.address(),
            "it is a learner, and no other member is known that can authenticate requests".to_owned(),
        );
        for other in self.other_probed_members(&learner.target) {
            let Ok(session) = self.pooled_session(&other, ConnectionPurpose::Probes).await else { continue };
            let before = session.member.token_serial();
            match session.log_in(before).await {
                Ok(()) if session.member.has_newer_token(before) => {
                    learner.member.set_token(session.member.token());
                    return Ok(());
                }
                Ok(()) if !session.passwords.has_candidate() => why = Failure::without_password(other.address()),
                Ok(()) => {}
                Err(failure) => why = failure,
            }
        }
        Err(why)
    }

    /// The other members of the instance that responded to their last health check. Those of a migration's source come
    /// last.
    fn other_probed_members(&self, target: &Target) -> Vec<Target> {
        let mut others = Vec::new();
        for ((used_for, _), kept) in &*self.connections() {
            let is_other = kept.target.instance == target.instance && kept.target.url != target.url;
            if is_other && *used_for == ConnectionPurpose::Probes {
                others.push(kept.target.clone());
            }
        }
        others.sort_by_key(|other| other.external.is_some());
        others
    }

    /// Drops the connection if the member did not respond, and returns one of two errors: the member rejects our login,
    /// or it is not serving.
    fn fail_health_check(&self, target: &Target, failure: Failure) -> Error {
        if failure.kind == FailureKind::Unresponsive {
            self.drop_connection(target, ConnectionPurpose::Probes);
        }
        match failure.into() {
            error @ (Error::NotRoot { .. } | Error::NotServing { .. }) => target.reword_login_error(error),
            other => not_serving(target, other.to_string()),
        }
    }
}

/// The result of a health check that passed.
struct PassedCheck {
    serving: Serving,
    /// See [`ClusterReader::was_last_probe_clear`](crate::ClusterReader::was_last_probe_clear).
    is_clear: bool,
}

/// Returns the TLS options for a member that must present a certificate for `name`, or `None` for plain HTTP.
pub(crate) fn tls_options(target: &Target, name: &str) -> Result<Option<TlsOptions>, String> {
    Ok(target.tls_credentials()?.map(|credentials| {
        let tls = TlsOptions::new().ca_certificate(Certificate::from_pem(&credentials.ca)).domain_name(name);
        match &credentials.client {
            Some(client) => tls.identity(Identity::from_pem(&client.cert, &client.key)),
            None => tls,
        }
    }))
}

pub(crate) fn timeout_message(longest: Duration) -> String {
    format!("no response within {} ms", longest.as_millis())
}

/// Returns the member's status if it serves a linearizable read. The caller sets the timeout.
///
/// etcd fails the pending reads when a new leader is elected. That is no loss of quorum, so the check is repeated.
async fn check_status_and_read(session: &Session) -> Result<PassedCheck, etcd_client::Error> {
    match check_once(session).await {
        Err(error) if is_leader_change(&error) => check_once(session).await,
        result => result,
    }
}

fn is_leader_change(error: &etcd_client::Error) -> bool {
    matches!(error, etcd_client::Error::GRpcStatus(status) if status.message() == "etcdserver: leader changed")
}

async fn check_once(session: &Session) -> Result<PassedCheck, etcd_client::Error> {
    let status = session.client.maintenance_client().status().await?;
    let (cluster_id, member_id) = status.header().map_or((0, 0), |header| (header.cluster_id(), header.member_id()));
    session.member.record_cluster(cluster_id);

    let mut options = GetOptions::new().with_count_only();
    if status.is_learner() {
        // A learner does not serve linearizable reads.
        options = options.with_serializable();
    }
    let was_permitted = match session.client.kv_client().get(HEALTH_CHECK_KEY, Some(options)).await {
        Ok(_) => true,
        // This still proves a quorum, because etcd checks permissions only after the quorum has responded.
        Err(error) if is_permission_error(&error) => false,
        Err(error) => return Err(error),
    };
    let reports_alarms = !status.version().starts_with("3.3.");
    let is_clear = was_permitted && !status.is_learner() && reports_alarms && status.errors().is_empty();

    let database_bytes = u64::try_from(status.db_size()).unwrap_or(0);
    let serving = Serving {
        cluster_id,
        member_id,
        leader: member_id != 0 && status.leader() == member_id,
        learner: status.is_learner(),
        version: status.version().to_owned(),
        database_bytes,
        // etcd 3.3 does not report the size in use, so assume the whole file.
        database_bytes_in_use: u64::try_from(status.raft_used_db_size())
            .ok()
            .filter(|bytes| *bytes != 0)
            .unwrap_or(database_bytes),
        revision: status.header().map_or(0, etcd_client::ResponseHeader::revision),
        downgrade: DowngradeReadiness {
            is_enabled: status.downgrade_info().is_some_and(etcd_client::DowngradeInfo::enabled),
            storage_minor: status.storage_version().parse::<EtcdVersion>().ok().map(|version| version.minor),
        },
    };
    Ok(PassedCheck { serving, is_clear })
}

/// Whether etcd refused a read because authentication is on and the client lacks a user or a permission.
fn is_permission_error(error: &etcd_client::Error) -> bool {
    match error {
        etcd_client::Error::GRpcStatus(status) if status.source().is_none() => {
            let message = status.message();
            message.contains("etcdserver: permission denied") || message.contains("etcdserver: user name is empty")
        }
        _ => false,
    }
}

pub(crate) fn not_serving(target: &Target, reason: String) -> Error {
    Error::NotServing { address: target.address().clone(), reason }
}
