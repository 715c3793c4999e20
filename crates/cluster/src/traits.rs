//! The operations on a running cluster, split by what they may change.
//!
//! Every operation is bounded in time and can be repeated after any failure. [`Error::is_retryable`] reports whether a
//! retry can help. The members in `through` are tried in order until one responds, so put healthy members first. A learner
//! serves only its status and snapshots.

use std::{net::SocketAddr, time::Duration};

use async_trait::async_trait;
use cetcd_core::{
    EtcdVersion, InstanceId,
    effects::member::MemberCertificates,
    observed::{Serving, divergence::UserCopy, tally::Position},
    recorded::{fingerprint::Reading, v2::V2Data},
    security::certificates::Validity,
};

use crate::{
    Alarm, ClusterMember, Error, KvHash, Login, MemberStatus, SnapshotStream, Target,
    browse::{FoundLease, KeyPage, KeyRange},
    edit::{Edit, Edited},
    feed::Feed,
    search::{Matches, Search},
    users::{Change, Page, Part, Role, User},
};

/// Operations that change nothing in a cluster.
#[async_trait]
pub trait ClusterReader: Send + Sync + 'static {
    /// The passwords with which members of `instance` are asked as root where they do not take the control
    /// plane's certificate for root, that is where https or client certificates are off: each in turn, until
    /// one is right, which is the first from then on. None forgets them. They are used only once a member
    /// refuses without, so that they may be given before auth is on.
    fn log_in_with(&self, instance: &InstanceId, root_passwords: &[&str]);

    /// Drops every connection to the instance's members, and the passwords that it was given for them.
    fn forget(&self, instance: &InstanceId);

    /// Asks one member for its status and a linearizable read, over a connection kept for the next time.
    /// Bounded in time: a member that accepts connections without answering is an error, not a wait.
    async fn probe(&self, target: &Target) -> Result<Serving, Error>;

    /// The same, where it is known that a quorum may not answer soon: an error once `longest` has passed.
    async fn probe_briefly(&self, target: &Target, longest: Duration) -> Result<Serving, Error>;

    /// The member's own metrics, in Prometheus text format, at most 8 MiB.
    async fn metrics(&self, target: &Target) -> Result<String, Error>;

    /// The validity of the member's server certificate, from a new handshake. `None` without TLS.
    async fn server_certificate(&self, _target: &Target) -> Result<Option<Validity>, Error> {
        Ok(None)
    }

    /// The kind of token that an external member issues.
    async fn tokens(&self, _target: &Target) -> Result<crate::Tokens, Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Asks the member's v2 API whether it has data. `None` if that API is off or does not respond.
    async fn v2_data(&self, _target: &Target) -> Option<V2Data> {
        None
    }

    /// Reads what identifies the history of the cluster `cluster_id`, including the writes at `revisions`. Needs a quorum.
    /// `None` from a reader whose clusters have no keys.
    async fn history(&self, _target: &Target, _cluster_id: u64, _revisions: &[i64]) -> Result<Option<Reading>, Error> {
        Ok(None)
    }

    /// Opens a connection of its own for following all writes of the cluster `cluster_id`.
    async fn feed(&self, _target: &Target, _cluster_id: u64) -> Result<Box<dyn Feed>, Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Requests `/version` at a member's peer URL, with the target's certificate as a peer's.
    async fn check_peer(&self, target: &Target) -> Result<(), Error>;

    /// The members of the cluster by rising ID, after a read that took a quorum.
    async fn members(&self, through: &[Target]) -> Result<Vec<ClusterMember>, Error>;

    /// The members as the asked one knows them, by rising ID; no quorum is needed, and nothing of it is linearizable.
    async fn known_members(&self, target: &Target) -> Result<Vec<ClusterMember>, Error>;

    /// The alarms that are raised, as agreed by a quorum.
    async fn alarms(&self, through: &[Target]) -> Result<Vec<Alarm>, Error>;

    /// The hash of the member's keys up to `revision`; 0 is what it has now, which differs between members
    /// that are asked at different times. Compare only hashes with the same `revision` and `compact_revision`.
    /// [`Error::Compacted`] or [`Error::FutureRevision`] where the member has not (or no more) that revision.
    async fn hash_kv(&self, target: &Target, revision: i64) -> Result<KvHash, Error>;

    /// What the member says of itself; no quorum is needed, and nothing of it is linearizable.
    async fn status(&self, target: &Target) -> Result<MemberStatus, Error>;

    /// The applied index and the revision of the member `id`, which must have been probed. Returns `None` while it is
    /// applying entries, or if another member responds.
    async fn position(&self, target: &Target, id: u64) -> Result<Option<Position>, Error>;

    /// Whether auth is on, as agreed by a quorum.
    async fn auth_enabled(&self, through: &[Target]) -> Result<bool, Error>;

    /// Whether the user has this password; `None` where auth is off, which makes every login as good as another.
    async fn is_password(&self, through: &[Target], login: &Login) -> Result<Option<bool>, Error>;

    /// Begins a snapshot of the member's database, over a connection of its own; as `login`, where there is one and the
    /// member does not take the control plane's certificate for root. Its parts fail with
    /// [`Error::BadSnapshot`] after 30 s without a byte. Whether it is whole tells a
    /// [`SnapshotCheck`](cetcd_etcd::SnapshotCheck) of all parts.
    async fn snapshot(&self, target: &Target, login: Option<&Login>) -> Result<SnapshotStream, Error>;

    /// Reads keys linearizably. Returns fewer than the limit if a full page is too large or times out.
    async fn keys(&self, through: &[Target], range: &KeyRange) -> Result<KeyPage, Error>;

    /// Examines a bounded number of keys, and returns those whose names match.
    async fn search_keys(&self, _through: &[Target], _search: &Search) -> Result<Matches, Error> {
        Err(Error::NoMemberToAsk)
    }

    /// Lists leases by ascending ID. A lease that expires during the call is left out.
    async fn leases(&self, through: &[Target], part: Part) -> Result<Page<FoundLease>, Error>;

    /// Lists users with their roles.
    async fn users(&self, through: &[Target], part: Part) -> Result<Page<User>, Error>;

    /// Lists the names of the users that one member has.
    async fn user_names(&self, target: &Target) -> Result<Vec<String>, Error>;

    /// Reads a user from one member, and tries to log in there with an empty password.
    async fn user_copy(&self, target: &Target, name: &str) -> Result<UserCopy, Error>;

    /// Lists roles with their permissions.
    async fn roles(&self, through: &[Target], part: Part) -> Result<Page<Role>, Error>;
}

/// Changes to a cluster's own data: keys, leases, users and roles. These are the only changes that handlers make directly.
#[async_trait]
pub trait DataWriter: Send + Sync + 'static {
    /// Changes keys or revokes a lease. Returns `None` if a key was modified since it was read.
    async fn edit(&self, through: &[Target], edit: &Edit) -> Result<Option<Edited>, Error>;

    /// Changes a user or a role. Fails with [`Error::NoSuchRole`], and changes nothing, if a user is given an unknown role.
    async fn change_users(&self, through: &[Target], change: &Change) -> Result<(), Error>;
}

/// Changes to the cluster itself (membership, leadership, alarms, space and authentication), and the waits that they need.
#[async_trait]
pub trait ClusterAdmin: ClusterReader {
    /// Waits until the member serves its peers at `peer`; false where it does not within `longest`. `certificates` are its
    /// own.
    async fn serves_peers(&self, peer: SocketAddr, certificates: &MemberCertificates, longest: Duration) -> bool;

    /// Waits until `members` have finished the client requests that they are working on. Returns false if that takes
    /// longer than `longest`. Watches, locks and elections do not count.
    async fn await_requests(&self, members: &[Target], longest: Duration) -> bool;

    /// Adds a member that serves its peers at `peer_url`, and answers its ID. Where a member with that URL is
    /// there already, its ID, whether it is a learner or not. etcd 3.3 has no learners and adds a voter: a cluster of one
    /// serves no client from then until the second has started.
    ///
    /// etcd refuses with [`Error::TooManyLearners`] a second learner, and with
    /// [`Error::UnsafeReconfiguration`] where a voter is away, or came back less than 5 s ago.
    async fn add_member(&self, through: &[Target], peer_url: &str, learner: bool) -> Result<u64, Error>;

    /// Makes a learner a voter, and answers whether it did; not where the member is listed as a voter already, which
    /// before 3.6 is no proof that it has a vote. [`Error::NotInSync`] while it lags behind the leader or did not start yet,
    /// [`Error::NoSuchMember`] where it is not in the cluster.
    async fn promote_member(&self, through: &[Target], id: u64) -> Result<bool, Error>;

    /// Takes a member out of the cluster. [`Error::UnsafeReconfiguration`] where the others would have no
    /// quorum. Ask another member than the one that goes, and move leadership away from it first.
    async fn remove_member(&self, through: &[Target], id: u64) -> Result<(), Error>;

    /// Makes `peer_url` the only one at which the cluster looks for the member. [`Error::NoSuchMember`] where it is not in
    /// the cluster. Not for learners: etcd before 3.5.31 and 3.6.12 forgets that they are.
    async fn update_member(&self, through: &[Target], id: u64, peer_url: &str) -> Result<(), Error>;

    /// Hands leadership from the member at `leader` to the voter `to`, and waits until it leads.
    /// [`Error::NotLeader`] where `leader` does not lead (any more): ask again which member does.
    async fn move_leader(&self, leader: &Target, to: u64) -> Result<(), Error>;

    /// Clears one alarm. Its cause is not looked at: etcd raises it again with the next write that is too much.
    async fn disarm(&self, through: &[Target], alarm: &Alarm) -> Result<(), Error>;

    /// Makes all `members` keep a raft snapshot of a moment after this call began, by entries in the log that change
    /// nothing. It takes seconds; clients go on meanwhile. All must serve, have a vote, and make a raft snapshot after
    /// `snapshot_count` entries at the latest. See [`must_age`](crate::must_age) for why.
    async fn age_log(&self, members: &[Target], snapshot_count: u64) -> Result<(), Error>;

    /// Turns etcd's downgrade mode on for the minor version of `target`, or off. etcd refuses to turn it on unless the
    /// cluster's version is the next minor version.
    async fn set_downgrade(&self, through: &[Target], target: Option<&EtcdVersion>) -> Result<(), Error>;

    /// Drops the history before `revision`, and waits up to two minutes until the asked member has freed it;
    /// where it was compacted before, nothing is waited for. [`Error::FutureRevision`] for one that is not
    /// there yet.
    async fn compact(&self, through: &[Target], revision: i64) -> Result<(), Error>;

    /// Gives the free pages of the member's database back to the file system, in up to ten minutes. It serves no
    /// client meanwhile; etcd finishes it even where the answer is not waited for.
    async fn defragment(&self, target: &Target) -> Result<(), Error>;

    /// Makes the user root with this password and the role root, and turns auth on. Where auth is on, sets
    /// the password. The password is also used as by [`log_in_with`](ClusterReader::log_in_with) from then on.
    async fn enable_auth(&self, through: &[Target], root_password: &str) -> Result<(), Error>;

    /// Turns auth off. Users and roles stay.
    async fn disable_auth(&self, through: &[Target]) -> Result<(), Error>;

    /// Gives the user root this password; [`Error::NoRootUser`] where there is none yet. Root's clients log in
    /// anew, unless auth is on and it is the password already.
    async fn set_root_password(&self, through: &[Target], password: &str) -> Result<(), Error>;
}
