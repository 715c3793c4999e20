//! The operations on a running cluster, split by what they may change.
//!
//! Every operation is bounded in time and can be repeated after any failure. [`Error::is_retryable`] reports whether a
//! retry can help. The members in `through` are tried in order until one responds, so put healthy members first. One
//! that has just failed is tried last. A learner serves only its status and snapshots.

use std::{net::SocketAddr, time::Duration};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    effects::{member::MemberCertificates, user_step::UserStep},
    observed::{Serving, divergence::UserCopy, tally::Position},
    recorded::{fingerprint::Reading, v2::V2Data},
    security::certificates::Validity,
};

use crate::{
    Alarm, ClusterMember, Error, KvHash, Login, MemberStatus, SnapshotStream, Target,
    browse::{FoundLease, KeyPage, KeyRange},
    edit::{Edit, EditOutcome},
    feed::Feed,
    search::{Matches, Search},
    users::{Change, Page, PageRequest, Permission, Role, User},
};

/// Operations that change nothing in a cluster.
#[async_trait]
pub trait ClusterReader: Send + Sync + 'static {
    /// Sets the candidates for root's password on `instance`. An empty list forgets them.
    ///
    /// They are needed if the control plane's certificate does not count as root, because HTTPS or client certificates
    /// are off. They are tried in order, and the correct one is tried first from then on. They are used only after a
    /// member refuses a request, so they may be set before authentication is on.
    fn set_password_candidates(&self, instance: &InstanceId, root_passwords: &[&str]);

    /// Drops every connection to the instance's members, and the passwords that it was given for them.
    fn forget_instance(&self, instance: &InstanceId);

    /// Drops the tokens for the instance's members. Call it when the instance's cluster is replaced, because the new
    /// one may wait for the Raft index in an old token instead of rejecting it.
    fn drop_tokens(&self, _instance: &InstanceId) {}

    /// Whether the member's last health check showed that it has no alarm, and that it permits our linearizable reads.
    ///
    /// Its local member list is then at least as recent as that check. Always false for etcd 3.3, whose status has no
    /// alarms.
    fn was_last_probe_clear(&self, _target: &Target) -> bool {
        false
    }

    /// Runs a health check on one member: its status and a linearizable read, over a pooled connection.
    ///
    /// A member that accepts the connection but does not respond causes a timeout error. If the check needs a login,
    /// it waits for that as long as the member serves reads.
    ///
    /// [`Error::NotRoot`] and [`Error::Rejected`] prove that the member is a voter with a quorum.
    async fn probe(&self, target: &Target) -> Result<Serving, Error>;

    /// Like `probe`, but fails after `longest`. Use it if the quorum is known to be in doubt.
    async fn probe_with_timeout(&self, target: &Target, longest: Duration) -> Result<Serving, Error>;

    /// The member's own metrics, in Prometheus text format, at most 8 MiB.
    async fn metrics(&self, target: &Target) -> Result<String, Error>;

    /// The validity of the member's server certificate, from a new handshake. `None` without TLS.
    async fn server_certificate_validity(&self, _target: &Target) -> Result<Option<Validity>, Error> {
        Ok(None)
    }

    /// The kind of token that an external member issues.
    async fn token_kind(&self, _target: &Target) -> Result<crate::TokenKind, Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Asks the member's v2 API whether it has data. `None` if that API is off or does not respond.
    async fn find_v2_data(&self, _target: &Target) -> Option<V2Data> {
        None
    }

    /// Reads the facts that identify the history of the cluster `cluster_id`, including the writes at `revisions`.
    ///
    /// Needs a quorum. A reader whose clusters have no keys returns `None`.
    async fn history_fingerprint(
        &self,
        _target: &Target,
        _cluster_id: u64,
        _revisions: &[i64],
    ) -> Result<Option<Reading>, Error> {
        Ok(None)
    }

    /// Opens a connection of its own for following all writes of the cluster `cluster_id`.
    async fn open_feed(&self, _target: &Target, _cluster_id: u64) -> Result<Box<dyn Feed>, Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Requests `/version` at a member's peer URL, and presents the target's certificate as a peer certificate.
    async fn check_peer(&self, target: &Target) -> Result<(), Error>;

    /// Lists the members by ascending ID, after a read that needs a quorum.
    async fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>, Error>;

    /// Lists the members by ascending ID, from one member's local view. Needs no quorum, so the list may be stale.
    async fn local_member_list(&self, target: &Target) -> Result<Vec<ClusterMember>, Error>;

    /// Lists the active alarms. Needs a quorum, and adds an entry to the Raft log.
    async fn alarms(&self, through: &[Target]) -> Result<Vec<Alarm>, Error>;

    /// Returns the hash of the member's keys up to `revision`.
    ///
    /// 0 means the member's current revision, which may differ between members. Compare only hashes with the same
    /// `revision` and `compact_revision`. Fails with [`Error::Compacted`] or [`Error::FutureRevision`] if the member
    /// does not have that revision.
    async fn hash_kv(&self, target: &Target, revision: i64) -> Result<KvHash, Error>;

    /// Returns the member's own status. Needs no quorum, so it may be stale.
    async fn status(&self, target: &Target) -> Result<MemberStatus, Error>;

    /// The applied index and the revision of the member `id`, which must have been probed. Returns `None` while it is
    /// applying entries, or if another member responds.
    async fn position(&self, target: &Target, id: u64) -> Result<Option<Position>, Error>;

    /// Whether authentication is on. Needs a quorum.
    async fn auth_enabled(&self, through: &[Target]) -> Result<bool, Error>;

    /// Whether the user has this password. Returns `None` if authentication is off, because passwords cannot be checked
    /// then.
    async fn check_password(&self, through: &[Target], login: &Login) -> Result<Option<bool>, Error>;

    /// Starts a snapshot of the member's database, over a new connection.
    ///
    /// Uses `login`, if given, when the member does not accept the control plane's certificate as root. The stream
    /// fails with [`Error::BadSnapshot`] after 30 s without data. Verify the whole stream with a
    /// [`SnapshotCheck`](cetcd_etcd::SnapshotCheck).
    async fn snapshot(&self, target: &Target, login: Option<&Login>) -> Result<SnapshotStream, Error>;

    /// Reads keys linearizably. Returns fewer than the limit if a full page is too large or times out.
    async fn keys(&self, through: &[Target], range: &KeyRange) -> Result<KeyPage, Error>;

    /// Counts the keys that existed at `revision`. The member makes one pass over its index, and loads one value.
    async fn count_keys_at(&self, _target: &Target, _revision: i64) -> Result<u64, Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Examines a bounded number of keys, and returns those whose names match.
    async fn search_keys(&self, _through: &[Target], _search: &Search) -> Result<Matches, Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Lists leases by ascending ID. A lease that expires during the call is left out.
    async fn leases(&self, through: &[Target], part: PageRequest) -> Result<Page<FoundLease>, Error>;

    /// Lists users with their roles.
    async fn users(&self, through: &[Target], part: PageRequest) -> Result<Page<User>, Error>;

    /// Lists the names of the users that one member has.
    async fn user_names(&self, target: &Target) -> Result<Vec<String>, Error>;

    /// Reads a user from one member, and tries to log in there with an empty password.
    async fn user_copy(&self, target: &Target, name: &str) -> Result<UserCopy, Error>;

    /// Lists roles with their permissions.
    async fn roles(&self, through: &[Target], part: PageRequest) -> Result<Page<Role>, Error>;

    /// The roles of one user. `None` if it does not exist.
    async fn user_roles(&self, through: &[Target], name: &str) -> Result<Option<Vec<String>>, Error> {
        let all = self.users(through, PageRequest::ALL).await?.items;
        Ok(all.into_iter().find(|user| user.name == name).map(|user| user.roles))
    }

    /// The permissions of one role. `None` if it does not exist.
    async fn role_permissions(&self, through: &[Target], name: &str) -> Result<Option<Vec<Permission>>, Error> {
        let all = self.roles(through, PageRequest::ALL).await?.items;
        Ok(all.into_iter().find(|role| role.name == name).map(|role| role.permissions))
    }
}

/// Changes to a cluster's own data: keys, leases, users and roles. These are the only changes that handlers make
/// directly.
#[async_trait]
pub trait DataWriter: Send + Sync + 'static {
    /// Changes keys or revokes a lease. Returns `None` if a key was modified since it was read.
    async fn edit(&self, through: &[Target], edit: &Edit) -> Result<Option<EditOutcome>, Error>;

    /// Changes a user or a role. Fails with [`Error::NoSuchRole`], and changes nothing, if a user is given an unknown
    /// role.
    async fn change_users(&self, through: &[Target], change: &Change) -> Result<(), Error>;
}

/// Changes to the cluster itself (membership, leadership, alarms, space and authentication), and the waits that they
/// need.
#[async_trait]
pub trait ClusterAdmin: ClusterReader {
    /// Waits until the member responds at its peer address `peer`. Returns false if it does not within `longest`.
    /// `certificates` are the member's own.
    async fn wait_until_serving_peers(
        &self,
        peer: SocketAddr,
        certificates: &MemberCertificates,
        longest: Duration,
    ) -> bool;

    /// Waits until `members` have finished the client requests that they are working on. Returns false if that takes
    /// longer than `longest`. Watches, locks and elections do not count.
    async fn await_in_flight_requests(&self, members: &[Target], longest: Duration) -> bool;

    /// Adds a member with the peer URL `peer_url`, and returns its ID.
    ///
    /// If a member with that URL exists, returns its ID, whether or not it is a learner. etcd 3.3 has no learners and
    /// adds a voter, so a single-member cluster serves no clients until the new member has started.
    ///
    /// Fails with [`Error::TooManyLearners`] for a second learner. Fails with [`Error::UnsafeReconfiguration`] if a
    /// voter is down, or came back less than 5 s ago.
    async fn add_member(&self, through: &[Target], peer_url: &str, learner: bool) -> Result<u64, Error>;

    /// Promotes a learner to a voter, and returns whether it did.
    ///
    /// Returns false if the member is already listed as a voter. Before 3.6, that does not prove that it has a vote.
    /// Fails with [`Error::NotInSync`] while the learner lags or has not started, and with [`Error::NoSuchMember`] if
    /// it is not in the cluster.
    async fn promote_member(&self, through: &[Target], id: u64) -> Result<bool, Error>;

    /// Removes a member from the cluster.
    ///
    /// Fails with [`Error::UnsafeReconfiguration`] if the others would have no quorum. Move the leadership away from
    /// the member first, and send the request through another one.
    async fn remove_member(&self, through: &[Target], id: u64) -> Result<(), Error>;

    /// Sets the member's only peer URL to `peer_url`. Fails with [`Error::NoSuchMember`] if it is not in the cluster.
    ///
    /// Do not use this for a learner: before 3.5.31 and 3.6.12, etcd then forgets that the member is one.
    async fn update_member(&self, through: &[Target], id: u64, peer_url: &str) -> Result<(), Error>;

    /// Transfers leadership from `leader` to the voter `to`, and waits until that member leads.
    ///
    /// Fails with [`Error::NotLeader`] if `leader` is no longer the leader. Look up the leader again in that case.
    async fn move_leader(&self, leader: &Target, to: u64) -> Result<(), Error>;

    /// Disarms one alarm without checking its cause. If the cause remains, etcd raises the alarm again.
    async fn disarm(&self, through: &[Target], alarm: &Alarm) -> Result<(), Error>;

    /// Makes all `members` take a new Raft snapshot, by proposing log entries that change nothing.
    ///
    /// This takes seconds, and clients are served meanwhile. All members must be serving voters that take a Raft
    /// snapshot at least every `snapshot_count` entries.
    /// [`upgrade_needs_raft_snapshot`](crate::upgrade_needs_raft_snapshot) says when it is needed.
    async fn force_raft_snapshot(&self, members: &[Target], snapshot_count: u64) -> Result<(), Error>;

    /// Turns etcd's downgrade mode on for the minor version of `target`, or off. etcd refuses to turn it on unless the
    /// cluster's version is the next minor version.
    async fn set_downgrade(&self, through: &[Target], target: Option<&EtcdVersion>) -> Result<(), Error>;

    /// Compacts the history before `revision`, and waits up to two minutes until the contacted member has finished.
    ///
    /// Returns at once if the revision is already compacted. Fails with [`Error::FutureRevision`] if it does not exist
    /// yet.
    async fn compact(&self, through: &[Target], revision: i64) -> Result<(), Error>;

    /// Defragments the member's database, and waits up to ten minutes.
    ///
    /// The member serves no clients meanwhile. etcd finishes the work even if the caller stops waiting.
    async fn defragment(&self, target: &Target) -> Result<(), Error>;

    /// Creates the user root with this password and the role root, and turns authentication on.
    ///
    /// If it is already on, only sets the password. Later requests use the password, as after
    /// [`set_password_candidates`](ClusterReader::set_password_candidates).
    async fn enable_auth(&self, through: &[Target], root_password: &str) -> Result<(), Error>;

    /// Makes the member write every acknowledged change to its database file, which otherwise lags by up to 100 ms.
    async fn flush_database(&self, _target: &Target) -> Result<(), Error> {
        Ok(())
    }

    /// Applies one change of the users or roles of a restored cluster.
    async fn apply_user_step(&self, _through: &[Target], _step: &UserStep) -> Result<(), Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Turns auth off. Users and roles stay.
    async fn disable_auth(&self, through: &[Target]) -> Result<(), Error>;

    /// Sets root's password. Fails with [`Error::NoRootUser`] if that user does not exist.
    ///
    /// Clients that use root must log in again, unless authentication is on and the password is unchanged.
    async fn set_root_password(&self, through: &[Target], password: &str) -> Result<(), Error>;
}
