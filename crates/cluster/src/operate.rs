//! Implements the cluster traits for `ClusterClient`, and fails over from one member to the next.

use std::{
    collections::HashMap,
    future::Future,
    net::SocketAddr,
    path::Path,
    sync::{
        Arc, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    effects::{member::MemberCertificates, user_step::UserStep},
    observed::{Serving, divergence::UserCopy, tally::Position},
    recorded::{fingerprint::Reading, v2::V2Data},
    security::certificates::Validity,
};
use cetcd_etcd::SnapshotInfo;
use futures::future::join_all;

use crate::{
    Alarm, ClusterAdmin, ClusterClient, ClusterMember, ClusterReader, DataWriter, Error, KvHash, Login, MemberStatus,
    Result, SnapshotStream, Target,
    browse::{FoundLease, KeyPage, KeyRange},
    client::{ConnectionPurpose, not_serving, timeout_message},
    edit::{Edit, EditOutcome},
    member::Member,
    metrics::{self, FetchError},
    search::{Matches, Search},
    session::{Passwords, ROOT, Session, WRITE_TIMEOUT},
    snapshot,
    users::{Change, Page, PageRequest, Permission, Role, User},
};

impl ClusterClient {
    fn passwords(&self) -> MutexGuard<'_, HashMap<InstanceId, Passwords>> {
        self.passwords.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a session on a new connection, for operations that move much data or take minutes.
    async fn dedicated_session(&self, target: &Target) -> Result<Session> {
        self.connect(target, ConnectionPurpose::Operations, self.member_states.get(target)).await
    }

    pub(crate) fn session_from_client(
        &self,
        target: &Target,
        client: etcd_client::Client,
        member: Arc<Member>,
    ) -> Session {
        let login = target.external.as_ref().map(|access| access.login.as_ref());
        Session {
            client,
            member,
            passwords: match login {
                Some(Some(login)) => self.shared_passwords(&target.instance, login),
                Some(None) => Passwords::default(),
                None => self.passwords().get(&target.instance).cloned().unwrap_or_default(),
            },
            target: target.clone(),
            user: login.flatten().map_or(ROOT, |login| &login.user).to_owned(),
            read_timeout: self.options.timeout,
            is_last_resort: false,
            large: self.large.clone(),
            turns: self.turns.clone(),
        }
    }

    /// All sessions of an external cluster share one entry, so that a rejected login is not repeated at once.
    fn shared_passwords(&self, instance: &InstanceId, login: &Login) -> Passwords {
        let mut all = self.passwords();
        let known = all.entry(instance.clone()).or_default();
        if !known.is_only_candidate(&login.password) {
            *known = Passwords::new(&[&login.password]);
        }
        known.clone()
    }

    /// Runs an operation on one member, and drops its connections if it does not respond.
    pub(crate) async fn run_on_member<T, Answer>(
        &self,
        target: &Target,
        operation: impl Fn(Session) -> Answer,
    ) -> Result<T>
    where
        Answer: Future<Output = Result<T>>,
    {
        let answer = operation(self.pooled_session(target, ConnectionPurpose::Operations).await?).await;
        if let Err(Error::NotServing { reason, .. }) = &answer {
            tracing::debug!(address = %target.address(), %reason, "an operation was not answered");
            self.drop_connection(target, ConnectionPurpose::Operations);
            self.large.close(target);
            self.member_states.get(target).record_failure();
        }
        answer.map_err(|error| target.reword_login_error(error))
    }

    /// Tries the members until one returns a definite result. If none does, returns the most informative error.
    ///
    /// A member that has just failed is tried last, so that a series of requests does not wait for it each time.
    pub(crate) fn run_with_failover<T, Answer>(
        &self,
        through: &[Target],
        operation: impl Fn(Session) -> Answer,
    ) -> impl Future<Output = Result<T>>
    where
        Answer: Future<Output = Result<T>>,
    {
        self.try_in_order(self.member_states.failed_last(through), operation)
    }

    async fn try_in_order<T, Answer>(&self, ordered: Vec<&Target>, operation: impl Fn(Session) -> Answer) -> Result<T>
    where
        Answer: Future<Output = Result<T>>,
    {
        let mut worst = None;
        for target in ordered {
            match self.run_on_member(target, &operation).await {
                // This refusal depends on the member's own peer connections and their age, so another member may
                // accept.
                Err(error @ Error::UnsafeReconfiguration { .. }) => worst = Some(error),
                Err(error @ Error::NotServing { .. }) => worst = worst.or(Some(error)),
                decided => return decided,
            }
        }
        Err(worst.unwrap_or(Error::NoMemberToAsk))
    }

    /// Tries each member in turn, like [`Self::run_with_failover`], but gives the last member a longer read timeout.
    /// Requests for keys, leases, users and roles use this to survive a short stall.
    pub(crate) fn run_data_request<T, Answer>(
        &self,
        through: &[Target],
        operation: impl Fn(Session) -> Answer,
    ) -> impl Future<Output = Result<T>>
    where
        Answer: Future<Output = Result<T>>,
    {
        let ordered = self.member_states.failed_last(through);
        let last = ordered.last().copied();
        self.try_in_order(ordered, move |member: Session| {
            let is_last_resort = last.is_some_and(|last| last.url == member.target.url);
            operation(Session { is_last_resort, ..member })
        })
    }

    /// Writes a snapshot of the member's database to `into`, with mode 0600, and returns its [`SnapshotInfo`].
    ///
    /// `into` is replaced only after the snapshot is complete and its hash is verified. Fails after 30 s without data.
    /// `etcdutl snapshot restore` accepts the file.
    pub async fn snapshot_to_file(&self, target: &Target, into: &Path) -> Result<SnapshotInfo> {
        Box::pin(snapshot::to_file(self.dedicated_session(target).await?, into)).await
    }

    fn remember_root_password(&self, through: &[Target], password: &str) {
        let Some(target) = through.first() else { return };
        let known = self.passwords().get(&target.instance).is_some_and(|passwords| passwords.mark_correct(password));
        if !known {
            self.set_password_candidates(&target.instance, &[password]);
        }
    }
}

#[async_trait]
impl ClusterReader for ClusterClient {
    fn set_password_candidates(&self, instance: &InstanceId, root_passwords: &[&str]) {
        let mut passwords = self.passwords();
        if root_passwords.is_empty() {
            passwords.remove(instance);
        } else {
            passwords.insert(instance.clone(), Passwords::new(root_passwords));
        }
    }

    fn forget_instance(&self, instance: &InstanceId) {
        self.drop_connections(instance);
        self.member_states.forget(instance);
        self.passwords().remove(instance);
        self.connectors.forget(instance);
        self.large.close_all_of_instance(instance);
        self.turns.forget(instance);
    }

    fn drop_tokens(&self, instance: &InstanceId) {
        self.member_states.drop_tokens(instance);
    }

    fn was_last_probe_clear(&self, target: &Target) -> bool {
        self.member_states.get(target).was_last_probe_clear()
    }

    async fn probe(&self, target: &Target) -> Result<Serving> {
        Box::pin(self.run_health_check(target)).await
    }

    async fn probe_with_timeout(&self, target: &Target, longest: Duration) -> Result<Serving> {
        let answer = tokio::time::timeout(longest, self.probe(target)).await;
        answer.unwrap_or_else(|_| Err(not_serving(target, timeout_message(longest))))
    }

    async fn metrics(&self, target: &Target) -> Result<String> {
        tokio::time::timeout(self.options.timeout, metrics::get(target, &self.connectors))
            .await
            .unwrap_or_else(|_| Err(timeout_message(self.options.timeout).into()))
            .map_err(|unread| match unread {
                FetchError::TooLarge => {
                    Error::TooLarge { address: target.address().clone(), limit: metrics::MAX_PAGE_BYTES, lease: None }
                }
                FetchError::Failed(reason) => not_serving(target, reason),
            })
    }

    async fn server_certificate_validity(&self, target: &Target) -> Result<Option<Validity>> {
        let read = tokio::time::timeout(self.options.timeout, metrics::server_certificate_validity(target)).await;
        read.unwrap_or_else(|_| Err(timeout_message(self.options.timeout)))
            .map_err(|reason| not_serving(target, reason))
    }

    async fn token_kind(&self, target: &Target) -> Result<crate::TokenKind> {
        Box::pin(self.run_on_member(target, |session| async move { session.detect_token_kind().await })).await
    }

    async fn find_v2_data(&self, target: &Target) -> Option<V2Data> {
        tokio::time::timeout(self.options.timeout, crate::v2::read(target, &self.connectors)).await.ok()?
    }

    async fn history_fingerprint(
        &self,
        target: &Target,
        cluster_id: u64,
        revisions: &[i64],
    ) -> Result<Option<Reading>> {
        let reading = self
            .run_on_member(target, |member| async move {
                Box::pin(member.read_history_fingerprint(cluster_id, revisions)).await
            })
            .await?;
        if target.external.is_none() {
            return Ok(Some(reading));
        }
        // Read the metrics last, so that they reveal a restart during the other reads.
        let read =
            tokio::time::timeout(crate::fingerprint::METRICS_TIMEOUT, metrics::get(target, &self.connectors)).await;
        let metrics = match read {
            Ok(Ok(text)) => text,
            _ => crate::external_metrics::read_from_other_ports(self, target, &[]).await.unwrap_or_default(),
        };
        Ok(Some(Reading { process: crate::fingerprint::process_identity(&metrics), ..reading }))
    }

    async fn open_feed(&self, target: &Target, cluster_id: u64) -> Result<Box<dyn crate::feed::Feed>> {
        Ok(crate::feed::open(self.dedicated_session(target).await?, cluster_id))
    }

    async fn check_peer(&self, target: &Target) -> Result<()> {
        let checked = tokio::time::timeout(self.options.timeout, crate::peer::check(target)).await;
        checked
            .unwrap_or_else(|_| Err(timeout_message(self.options.timeout)))
            .map_err(|reason| not_serving(target, reason))
    }

    async fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>> {
        self.run_with_failover(through, |member| async move { member.members().await }).await
    }

    async fn local_member_list(&self, target: &Target) -> Result<Vec<ClusterMember>> {
        self.run_on_member(target, |member| async move { member.local_member_list().await }).await
    }

    async fn alarms(&self, through: &[Target]) -> Result<Vec<Alarm>> {
        self.run_with_failover(through, |member| async move { member.alarms().await }).await
    }

    async fn hash_kv(&self, target: &Target, revision: i64) -> Result<KvHash> {
        self.run_on_member(target, |member| async move { member.hash_kv(revision).await }).await
    }

    async fn status(&self, target: &Target) -> Result<MemberStatus> {
        self.run_on_member(target, |member| async move { member.status().await }).await
    }

    async fn position(&self, target: &Target, id: u64) -> Result<Option<Position>> {
        Box::pin(self.read_position(target, id)).await
    }

    async fn auth_enabled(&self, through: &[Target]) -> Result<bool> {
        self.run_with_failover(through, |member| async move { member.auth_enabled().await }).await
    }

    async fn check_password(&self, through: &[Target], login: &Login) -> Result<Option<bool>> {
        self.run_with_failover(
            through,
            |member| async move { member.check_password(&login.user, &login.password).await },
        )
        .await
    }

    async fn snapshot(&self, target: &Target, login: Option<&Login>) -> Result<SnapshotStream> {
        let shared = self.member_states.get(target);
        let member = if login.is_some() { Arc::new(shared.for_another_user()) } else { shared };
        let mut session = self.connect(target, ConnectionPurpose::Snapshots, member).await?;
        if let Some(login) = login {
            session.user.clone_from(&login.user);
            session.passwords = Passwords::new(&[&login.password]);
        }
        snapshot::stream(session).await.map_err(|error| target.reword_login_error(error))
    }

    async fn keys(&self, through: &[Target], range: &KeyRange) -> Result<KeyPage> {
        let tries = AtomicU32::new(0);
        let ask = |member: Session| {
            let range = range.shrunk_for_retry(tries.fetch_add(1, Ordering::Relaxed));
            async move { member.keys(&range).await }
        };
        self.run_data_request(through, ask).await
    }

    async fn count_keys_at(&self, target: &Target, revision: i64) -> Result<u64> {
        let first = || KeyRange::page(Vec::new(), None, 1);
        let page = self.run_on_member(target, |member| async move { member.read_page_at(first(), revision).await });
        Ok(page.await?.count)
    }

    async fn search_keys(&self, through: &[Target], search: &Search) -> Result<Matches> {
        self.run_data_request(through, |member| async move { member.search_keys(search).await }).await
    }

    async fn leases(&self, through: &[Target], part: PageRequest) -> Result<Page<FoundLease>> {
        self.run_data_request(through, |member| async move { member.leases(part).await }).await
    }

    async fn users(&self, through: &[Target], part: PageRequest) -> Result<Page<User>> {
        self.run_data_request(through, |member| async move { member.users(part).await }).await
    }

    async fn user_roles(&self, through: &[Target], name: &str) -> Result<Option<Vec<String>>> {
        self.run_data_request(through, |member| async move { member.roles_of(name).await }).await
    }

    async fn role_permissions(&self, through: &[Target], name: &str) -> Result<Option<Vec<Permission>>> {
        self.run_data_request(through, |member| async move { member.permissions_of(name).await }).await
    }

    async fn user_names(&self, target: &Target) -> Result<Vec<String>> {
        self.run_on_member(target, |member| async move { member.user_names().await }).await
    }

    async fn user_copy(&self, target: &Target, name: &str) -> Result<UserCopy> {
        self.run_on_member(target, |member| async move { member.user_copy(name).await }).await
    }

    async fn roles(&self, through: &[Target], part: PageRequest) -> Result<Page<Role>> {
        self.run_data_request(through, |member| async move { member.roles(part).await }).await
    }
}

#[async_trait]
impl DataWriter for ClusterClient {
    async fn edit(&self, through: &[Target], edit: &Edit) -> Result<Option<EditOutcome>> {
        self.send_edit(through, edit).await
    }

    async fn change_users(&self, through: &[Target], change: &Change) -> Result<()> {
        self.run_data_request(through, |member| async move {
            match change {
                Change::SetUser(user) => member.set_user(user).await,
                Change::DeleteUser(name) => member.delete_user(name).await,
                Change::SetRole(role) => member.set_role(role).await,
                Change::DeleteRole(name) => member.delete_role(name).await,
                Change::Check(roles) => member.require_roles(roles).await,
            }
        })
        .await
    }
}

#[async_trait]
impl ClusterAdmin for ClusterClient {
    async fn wait_until_serving_peers(
        &self,
        peer: SocketAddr,
        certificates: &MemberCertificates,
        longest: Duration,
    ) -> bool {
        crate::peer::wait_until_serving_peers(peer, certificates, longest).await
    }

    async fn await_in_flight_requests(&self, members: &[Target], longest: Duration) -> bool {
        tokio::time::timeout(longest, join_all(members.iter().map(|member| self.await_in_flight(member)))).await.is_ok()
    }

    async fn add_member(&self, through: &[Target], peer_url: &str, learner: bool) -> Result<u64> {
        self.run_with_failover(through, |member| async move { member.add_member(peer_url, learner).await }).await
    }

    async fn promote_member(&self, through: &[Target], id: u64) -> Result<bool> {
        // One member may promote it without responding. The next then finds it already promoted.
        let tried = &AtomicBool::new(false);
        self.run_with_failover(through, |member| async move { member.promote_member(id, tried).await }).await
    }

    async fn remove_member(&self, through: &[Target], id: u64) -> Result<()> {
        self.run_with_failover(through, |member| async move { member.remove_member(id).await }).await
    }

    async fn update_member(&self, through: &[Target], id: u64, peer_url: &str) -> Result<()> {
        self.run_with_failover(through, |member| async move { member.update_member(id, peer_url).await }).await
    }

    async fn move_leader(&self, leader: &Target, to: u64) -> Result<()> {
        self.run_on_member(leader, |member| async move { member.move_leader(to).await }).await
    }

    async fn disarm(&self, through: &[Target], alarm: &Alarm) -> Result<()> {
        self.run_with_failover(through, |member| async move { member.disarm(alarm).await }).await
    }

    async fn force_raft_snapshot(&self, members: &[Target], snapshot_count: u64) -> Result<()> {
        self.fill_log_until_snapshot(members, snapshot_count).await
    }

    async fn set_downgrade(&self, through: &[Target], target: Option<&EtcdVersion>) -> Result<()> {
        self.run_with_failover(through, |member| async move { member.set_downgrade(target).await }).await
    }

    async fn compact(&self, through: &[Target], revision: i64) -> Result<()> {
        self.run_with_failover(through, |member| async move { member.compact(revision).await }).await
    }

    async fn defragment(&self, target: &Target) -> Result<()> {
        self.dedicated_session(target).await?.defragment().await.map_err(|error| target.reword_login_error(error))
    }

    async fn enable_auth(&self, through: &[Target], root_password: &str) -> Result<()> {
        if self.auth_enabled(through).await? {
            return self.set_root_password(through, root_password).await;
        }
        let enable = |mut member: Session| async move {
            // An earlier member may have enabled authentication although its response was lost.
            member.passwords = Passwords::new(&[root_password]);
            member.ensure_root_user(root_password).await?;
            member.enable_auth().await
        };
        self.run_with_failover(through, enable).await?;
        self.remember_root_password(through, root_password);
        Ok(())
    }

    async fn flush_database(&self, target: &Target) -> Result<()> {
        let flush = async {
            let member = self.dedicated_session(target).await?;
            member.linearizable_read().await?;
            // etcd has no request for this alone, but commits before it sends the first part of a snapshot.
            snapshot::stream(member).await.map(drop)
        };
        let outcome = tokio::time::timeout(WRITE_TIMEOUT, Box::pin(flush)).await;
        outcome.unwrap_or_else(|_| Err(not_serving(target, timeout_message(WRITE_TIMEOUT))))
    }

    async fn apply_user_step(&self, through: &[Target], step: &UserStep) -> Result<()> {
        self.run_data_request(through, |member| async move { Box::pin(member.apply_user_step(step)).await }).await
    }

    async fn disable_auth(&self, through: &[Target]) -> Result<()> {
        let disable = |member: Session| async move {
            if member.auth_enabled().await? { member.disable_auth().await } else { Ok(()) }
        };
        self.run_with_failover(through, disable).await
    }

    async fn set_root_password(&self, through: &[Target], password: &str) -> Result<()> {
        let set = |member: Session| async move {
            match member.is_root_password(password).await? {
                Some(true) => Ok(()),
                Some(false) | None => member.set_root_password(password).await,
            }
        };
        self.run_with_failover(through, set).await?;
        self.remember_root_password(through, password);
        Ok(())
    }
}
