//! Sends requests to one member, and logs in first if the member requires it.

use std::{
    fmt,
    future::Future,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use cetcd_core::security::users::AUTH_PROBE_USER;
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, GetOptions, MemberAddOptions};
use futures::future::BoxFuture;
use tokio::time::timeout;
use zeroize::Zeroizing;

use crate::{
    Alarm, AlarmKind, ClusterMember, Error, KvHash, MemberStatus, Result, Target,
    answers::{Failure, FailureKind},
    client::timeout_message,
    large,
    member::Member,
    watch::ReadQueues,
};

/// The timeout for a write. With its defaults, etcd times out a proposal after 7 s and reports that itself.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to poll whether a leadership transfer has finished.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(4);
/// The timeout for hashing or compacting, which both scan the whole database.
pub const SCAN_TIMEOUT: Duration = Duration::from_mins(2);
/// Defragmentation is reported to take 2 to 20 s per GB.
pub const DEFRAGMENT_TIMEOUT: Duration = Duration::from_mins(10);

/// The user and the role that may do everything.
pub const ROOT: &str = "root";
/// The shortest pause after all passwords were refused. By default, an attempt costs the member 0.1 s of CPU time.
const MIN_REFUSED_LOGIN_BACKOFF: Duration = Duration::from_secs(10);
const MAX_REFUSED_LOGIN_BACKOFF: Duration = Duration::from_mins(2);
/// Within those limits, the pause is this many times as long as the attempts took.
const REFUSED_LOGIN_BACKOFF_FACTOR: u32 = 10;

/// The key for reads whose only purpose is to require a quorum.
const QUORUM_READ_KEY: &str = "health";

/// The candidates for root's password, most likely first. Clones share the list and its order. Never log them.
#[derive(Clone, Default)]
pub struct Passwords(Arc<Mutex<PasswordState>>);

#[derive(Default)]
struct PasswordState {
    all: Vec<Zeroizing<String>>,
    /// The end of the pause after all of them were refused.
    refused_until: Option<Instant>,
}

impl Passwords {
    /// Creates a list whose passwords are tried in the given order.
    pub fn new(all: &[&str]) -> Self {
        let all = all.iter().map(|password| Zeroizing::new((*password).to_owned())).collect();
        Self(Arc::new(Mutex::new(PasswordState { all, ..PasswordState::default() })))
    }

    fn lock_state(&self) -> MutexGuard<'_, PasswordState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether there is a password to try, and no pause after a refusal is running.
    pub fn has_candidate(&self) -> bool {
        let known = self.lock_state();
        !known.all.is_empty() && known.refused_until.is_none_or(|until| Instant::now() >= until)
    }

    /// Whether this is the only password.
    pub fn is_only_candidate(&self, password: &str) -> bool {
        matches!(self.lock_state().all.as_slice(), [only] if **only == password)
    }

    pub fn candidates(&self) -> Vec<Zeroizing<String>> {
        self.lock_state().all.clone()
    }

    pub fn record_all_refused(&self, took: Duration) {
        let pause = (took * REFUSED_LOGIN_BACKOFF_FACTOR).clamp(MIN_REFUSED_LOGIN_BACKOFF, MAX_REFUSED_LOGIN_BACKOFF);
        self.lock_state().refused_until = Some(Instant::now() + pause);
    }

    /// Moves a correct password to the front. Returns whether it is in the list.
    pub fn mark_correct(&self, password: &str) -> bool {
        let mut known = self.lock_state();
        let all = &mut known.all;
        let place = all.iter().position(|known| **known == password);
        if let Some(place) = place {
            all[..=place].rotate_right(1);
            known.refused_until = None;
        }
        place.is_some()
    }

    /// Moves a wrong password to the back. The correct one thus reaches the front, even if no single call has time to
    /// try them all.
    pub fn mark_wrong(&self, password: &str) {
        let mut known = self.lock_state();
        let all = &mut known.all;
        if all.first().is_some_and(|first| **first == password) {
            all.rotate_left(1);
        }
    }
}

impl fmt::Debug for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passwords(redacted)")
    }
}

/// A connection to one member, with the credentials to log in.
pub struct Session {
    /// Sends the token of `member` with its requests.
    pub client: Client,
    pub(crate) member: Arc<Member>,
    pub target: Target,
    /// The user that `passwords` belong to.
    pub user: String,
    pub passwords: Passwords,
    /// The timeout for cheap reads.
    pub read_timeout: Duration,
    /// Whether this is the last member to try for a data request. If so, reads have a longer timeout.
    pub is_last_resort: bool,
    pub large: large::Connections,
    pub turns: ReadQueues,
}

impl Session {
    pub fn small_read_timeout(&self) -> Duration {
        if self.is_last_resort { self.read_timeout.max(large::LARGE_RESPONSE_TIMEOUT) } else { self.read_timeout }
    }

    /// Makes a call. If the member requires a login, logs in and repeats the call.
    pub async fn call<T, Answer>(&self, limit: Duration, call: impl Fn() -> Answer + Send + Sync) -> Result<T, Failure>
    where
        T: Send,
        Answer: Future<Output = Result<T, etcd_client::Error>> + Send,
    {
        // Pass the result through a cell, so that `call_with_login_retry` is not generic and is compiled only once.
        let result = Mutex::new(None);
        let keep = |value| *result.lock().unwrap_or_else(PoisonError::into_inner) = Some(value);
        self.call_with_login_retry(limit, &|| Box::pin(async { call().await.map(keep) })).await?;
        Ok(result
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
            .expect("a successful call has stored its result"))
    }

    async fn call_with_login_retry<'a>(
        &self,
        limit: Duration,
        call: &(dyn Fn() -> BoxFuture<'a, Result<(), etcd_client::Error>> + Sync),
    ) -> Result<(), Failure> {
        let sent = self.member.token_serial();
        let failure = match self.send_once(limit, call()).await {
            Err(failure) if failure.needs_login() => failure,
            result => return result,
        };

        if failure.is_token_rejected() {
            self.member.drop_rejected_token(sent);
        }
        if self.passwords.has_candidate() && !self.member.is_token_fresh(sent) {
            Box::pin(self.log_in(sent)).await?;
        } else if !failure.is_token_rejected() {
            return Err(failure);
        }
        self.send_once(limit, call()).await
    }

    /// Waits for a response for at most `limit`, and does not log in.
    pub async fn send_once<T>(
        &self,
        limit: Duration,
        request: BoxFuture<'_, Result<T, etcd_client::Error>>,
    ) -> Result<T, Failure> {
        let began = Instant::now();
        let Ok(response) = timeout(limit, request).await else {
            self.member.record_timeout(began);
            return Err(Failure::unresponsive(self.target.address(), timeout_message(limit)));
        };
        response.map_err(|error| Failure::from_request_error(&self.target, &error))
    }

    /// Makes a read that needs a quorum. The member's later responses are at least as recent as this read.
    pub async fn linearizable_read(&self) -> Result<(), Failure> {
        self.call(self.small_read_timeout(), || self.send_quorum_read()).await
    }

    /// The request of [`Self::linearizable_read`], without a timeout or a login.
    pub async fn send_quorum_read(&self) -> Result<(), etcd_client::Error> {
        let options = GetOptions::new().with_count_only();
        self.client.kv_client().get(QUORUM_READ_KEY, Some(options)).await.map(|_| ())
    }

    pub async fn members(&self) -> Result<Vec<ClusterMember>> {
        // Before 3.5, the member list is the member's local view, with no linearizable option. So catch up first.
        self.linearizable_read().await?;
        self.local_member_list().await
    }

    /// Returns this member's local view of the member list.
    pub async fn local_member_list(&self) -> Result<Vec<ClusterMember>> {
        let list = || async { self.client.cluster_client().member_list().await };
        let list = self.call(self.small_read_timeout(), list).await?;
        let member = |member: &etcd_client::Member| ClusterMember {
            id: member.id(),
            name: member.name().to_owned(),
            peer_urls: member.peer_urls().to_vec(),
            client_urls: member.client_urls().to_vec(),
            learner: member.is_learner(),
        };
        let mut members: Vec<_> = list.members().iter().map(member).collect();
        members.sort_by_key(|member| member.id);
        Ok(members)
    }

    async fn member_id_by_peer_url(&self, peer_url: &str) -> Result<Option<u64>> {
        let members = self.members().await?;
        Ok(members.iter().find(|member| member.peer_urls.iter().any(|url| url == peer_url)).map(|member| member.id))
    }

    pub async fn add_member(&self, peer_url: &str, learner: bool) -> Result<u64> {
        if let Some(id) = self.member_id_by_peer_url(peer_url).await? {
            return Ok(id);
        }
        let add = || async {
            let options = learner.then(|| MemberAddOptions::new().with_is_learner());
            self.client.cluster_client().member_add([peer_url.to_owned()], options).await
        };
        let unnamed = || {
            Failure::unresponsive(
                self.target.address(),
                "it added a member but did not return the member's ID".to_owned(),
            )
        };
        match self.call(WRITE_TIMEOUT, add).await {
            Ok(added) => Ok(added.member().map(etcd_client::Member::id).ok_or_else(unnamed)?),
            // An earlier attempt succeeded, but its response was lost.
            Err(failure) if failure.kind == FailureKind::UrlTaken => {
                Ok(self.member_id_by_peer_url(peer_url).await?.ok_or_else(|| Error::from(failure))?)
            }
            Err(failure) => Err(failure.into()),
        }
    }

    /// Promotes a learner, and returns whether we did so. `tried` records that another member got the request before,
    /// and may have applied it.
    pub async fn promote_member(&self, id: u64, tried: &AtomicBool) -> Result<bool> {
        let members = self.members().await?;
        let Some(member) = members.iter().find(|member| member.id == id) else {
            return Err(Error::NoSuchMember { id });
        };
        if !member.learner {
            return Ok(tried.load(Ordering::Relaxed));
        }
        let tried_before = tried.swap(true, Ordering::Relaxed);
        let promote = || async { self.client.cluster_client().member_promote(id).await };
        match self.call(WRITE_TIMEOUT, promote).await {
            Ok(_) => Ok(true),
            Err(failure) if failure.kind == FailureKind::NotALearner => Ok(tried_before),
            Err(failure) => Err(failure.into_member_error(id)),
        }
    }

    pub async fn remove_member(&self, id: u64) -> Result<()> {
        if self.members().await?.iter().all(|member| member.id != id) {
            return Ok(());
        }
        let remove = || async { self.client.cluster_client().member_remove(id).await };
        match self.call(WRITE_TIMEOUT, remove).await {
            Ok(_) => Ok(()),
            Err(failure) if failure.kind == FailureKind::NoSuchMember => Ok(()),
            Err(failure) => Err(failure.into_member_error(id)),
        }
    }

    pub async fn update_member(&self, id: u64, peer_url: &str) -> Result<()> {
        let update = || async { self.client.cluster_client().member_update(id, [peer_url.to_owned()]).await };
        match self.call(WRITE_TIMEOUT, update).await {
            Ok(_) => Ok(()),
            Err(failure) => Err(failure.into_member_error(id)),
        }
    }

    pub async fn move_leader(&self, to: u64) -> Result<()> {
        let status = self.status().await?;
        if status.leader_id == Some(to) {
            return Ok(());
        }
        if status.leader_id != Some(status.member_id) {
            return Err(Error::NotLeader { address: self.target.address().clone() });
        }
        let transfer_to = || async { self.client.maintenance_client().move_leader(to).await };
        let asked = Box::pin(self.call(WRITE_TIMEOUT, transfer_to));
        // Poll for the new leader ourselves. etcd checks only every 100 ms, and clients may be paused meanwhile.
        let done = Box::pin(async {
            loop {
                tokio::time::sleep(LEADER_POLL_INTERVAL).await;
                if self.status().await.is_ok_and(|status| status.leader_id == Some(to)) {
                    return;
                }
            }
        });
        tokio::select! {
            answer = asked => answer.map(|_| ()).map_err(|failure| failure.into_member_error(to)),
            () = done => Ok(()),
        }
    }

    pub async fn alarms(&self) -> Result<Vec<Alarm>> {
        // Listing alarms goes through Raft, so it needs the timeout of a write.
        let get = || async { self.client.maintenance_client().alarm(AlarmAction::Get, AlarmType::None, None).await };
        let answer = self.call(WRITE_TIMEOUT, get).await?;
        let alarm = |alarm: &etcd_client::AlarmMember| {
            let kind = match alarm.alarm() {
                AlarmType::Nospace => AlarmKind::NoSpace,
                AlarmType::Corrupt => AlarmKind::Corrupt,
                AlarmType::None => return None,
            };
            Some(Alarm { member_id: alarm.member_id(), kind })
        };
        Ok(answer.alarms().iter().filter_map(alarm).collect())
    }

    pub async fn disarm(&self, alarm: &Alarm) -> Result<()> {
        let kind = match alarm.kind {
            AlarmKind::NoSpace => AlarmType::Nospace,
            AlarmKind::Corrupt => AlarmType::Corrupt,
        };
        let disarm = || async {
            let mut options = AlarmOptions::new();
            options.with_member(alarm.member_id);
            self.client.maintenance_client().alarm(AlarmAction::Deactivate, kind, Some(options)).await
        };
        Ok(self.call(WRITE_TIMEOUT, disarm).await.map(|_| ())?)
    }

    pub async fn set_downgrade(&self, target: Option<&cetcd_core::EtcdVersion>) -> Result<()> {
        use etcd_client::DowngradeOptions::{Cancel, Enable};
        let request = || target.map_or(Cancel, |target| Enable(format!("{}.{}", target.major, target.minor)));
        let set = || async { self.client.maintenance_client().downgrade(request()).await };
        match self.call(WRITE_TIMEOUT, set).await {
            Err(failure) if failure.kind != FailureKind::DowngradeUnchanged => Err(failure.into()),
            _ => Ok(()),
        }
    }

    pub async fn compact(&self, revision: i64) -> Result<()> {
        // Detect an unresponsive member with a quick request first, because the compaction's timeout is long.
        self.status().await?;
        let compact = || async {
            let options = CompactionOptions::new().with_physical();
            self.client.kv_client().compact(revision, Some(options)).await
        };
        match self.call(SCAN_TIMEOUT, compact).await {
            Ok(_) => Ok(()),
            Err(failure) if failure.kind == FailureKind::Compacted => Ok(()),
            Err(failure) => Err(failure.into_revision_error(revision)),
        }
    }

    pub async fn defragment(&self) -> Result<()> {
        self.status().await?;
        let defragment = || async { self.client.maintenance_client().defragment().await };
        Ok(self.call(DEFRAGMENT_TIMEOUT, defragment).await.map(|_| ())?)
    }

    /// Hashes the keys up to `revision`, or up to the newest revision if it is 0.
    ///
    /// If the member is compacted at exactly `revision`, etcd 3.4 refuses the request, and later versions return a cached
    /// hash of the data before that compaction. A request for the newest revision has neither problem.
    pub async fn hash_kv(&self, revision: i64) -> Result<KvHash> {
        if self.status().await?.revision == revision {
            let newest = self.request_hash(0).await?;
            if newest.revision == revision {
                return Ok(newest);
            }
        }
        self.request_hash(revision).await
    }

    async fn request_hash(&self, revision: i64) -> Result<KvHash> {
        let hash = || async { self.client.maintenance_client().hash_kv(revision).await };
        let answer = self.call(SCAN_TIMEOUT, hash).await.map_err(|failure| failure.into_revision_error(revision))?;
        let revision = match (answer.hash_revision(), revision) {
            // etcd reports the hashed revision only from 3.6.
            (0, 0) => answer.header().map_or(0, etcd_client::ResponseHeader::revision),
            (0, asked) => asked,
            (answer, _) => answer,
        };
        Ok(KvHash { hash: answer.hash(), compact_revision: answer.compact_version(), revision })
    }

    pub async fn status(&self) -> Result<MemberStatus> {
        let status = || async { self.client.maintenance_client().status().await };
        let status = self.call(self.small_read_timeout(), status).await?;
        let (cluster_id, member_id, revision) =
            status.header().map_or((0, 0, 0), |header| (header.cluster_id(), header.member_id(), header.revision()));
        Ok(MemberStatus {
            cluster_id,
            member_id,
            leader_id: Some(status.leader()).filter(|id| *id != 0),
            raft_term: status.raft_term(),
            raft_index: status.raft_index(),
            applied_index: Some(status.raft_applied_index()).filter(|index| *index != 0),
            revision,
            database_bytes: u64::try_from(status.db_size()).unwrap_or(0),
            database_bytes_in_use: u64::try_from(status.raft_used_db_size()).ok().filter(|bytes| *bytes != 0),
            quota_bytes: u64::try_from(status.db_size_quota()).ok().filter(|bytes| *bytes != 0),
            learner: status.is_learner(),
            version: status.version().to_owned(),
            errors: status.errors().to_vec(),
        })
    }

    /// Tests for authentication by logging in as an unknown user, because `AuthStatus` exists only from 3.5.
    ///
    /// Every version needs a quorum for that, and has distinct errors for a wrong name and for authentication being
    /// off.
    pub async fn auth_enabled(&self) -> Result<bool> {
        // etcd hashes no password for an unknown user, so this need not wait for other logins.
        let log_in = || async {
            self.client.auth_client().authenticate(AUTH_PROBE_USER.to_owned(), AUTH_PROBE_USER.to_owned()).await
        };
        Ok(password_verdict(self.call(WRITE_TIMEOUT, log_in).await)?.is_some())
    }

    /// Whether root has this password, or `None` if authentication is off.
    pub async fn is_root_password(&self, password: &str) -> Result<Option<bool>> {
        self.check_password(ROOT, password).await
    }

    /// Whether the user has this password, or `None` if authentication is off.
    pub async fn check_password(&self, name: &str, password: &str) -> Result<Option<bool>> {
        password_verdict(self.try_login(name, password).await)
    }

    pub async fn ensure_root_user(&self, password: &str) -> Result<()> {
        let add_user = || async { self.client.auth_client().user_add(ROOT, password, None).await };
        match self.call(WRITE_TIMEOUT, add_user).await {
            Ok(_) => {}
            Err(failure) if failure.kind == FailureKind::UserTaken => self.set_root_password(password).await?,
            Err(failure) => return Err(failure.into()),
        }
        let add_role = || async { self.client.auth_client().role_add(ROOT).await };
        match self.call(WRITE_TIMEOUT, add_role).await {
            Ok(_) => {}
            Err(failure) if failure.kind == FailureKind::RoleTaken => {}
            Err(failure) => return Err(failure.into()),
        }
        // etcd ignores a repeated grant.
        let grant = || async { self.client.auth_client().user_grant_role(ROOT, ROOT).await };
        Ok(self.call(WRITE_TIMEOUT, grant).await.map(|_| ())?)
    }

    pub async fn set_root_password(&self, password: &str) -> Result<()> {
        let change = || async { self.client.auth_client().user_change_password(ROOT, password).await };
        Ok(self.call(WRITE_TIMEOUT, change).await.map(|_| ())?)
    }

    pub async fn enable_auth(&self) -> Result<()> {
        let enable = || async { self.client.auth_client().auth_enable().await };
        Ok(self.call(WRITE_TIMEOUT, enable).await.map(|_| ())?)
    }

    pub async fn disable_auth(&self) -> Result<()> {
        let disable = || async { self.client.auth_client().auth_disable().await };
        Ok(self.call(WRITE_TIMEOUT, disable).await.map(|_| ())?)
    }
}

/// Whether a login's password was correct, or `None` if authentication is off.
fn password_verdict<T>(login: Result<T, Failure>) -> Result<Option<bool>> {
    match login {
        Ok(_) => Ok(Some(true)),
        Err(failure) if failure.kind == FailureKind::AuthOff => Ok(None),
        Err(failure) if failure.kind == FailureKind::WrongPassword => Ok(Some(false)),
        Err(failure) => Err(failure.into()),
    }
}
