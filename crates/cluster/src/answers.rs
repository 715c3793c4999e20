//! Classifies the errors that etcd returns.
//!
//! Errors are matched by text, because the texts are unchanged since 3.3 (`api/v3rpc/rpctypes/error.go`) while the gRPC
//! codes are not. Some errors of the maintenance service have the prefix of an inner package.

use std::error::Error as StdError;

use crate::{Address, Error, Target};

/// The meaning of an error, independent of the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// The member did not respond, or cannot serve at the moment. Another member may.
    Unresponsive,
    /// The client is not an etcd user, or is not root.
    NotRoot,
    /// The token predates a change of users or roles. A retry gets a new one.
    OldToken,
    /// A member with that peer URL already exists.
    UrlTaken,
    NotInSync,
    /// The member to promote is already a voter.
    NotALearner,
    TooManyLearners,
    UnsafeReconfiguration,
    NoSuchMember,
    NoSuchLease,
    NotLeader,
    CannotLead,
    Compacted,
    FutureRevision,
    AuthOff,
    WrongPassword,
    UserTaken,
    RoleTaken,
    NoSuchUser,
    NoSuchRole,
    Corrupt,
    /// Downgrade mode is already in the requested state.
    DowngradeUnchanged,
    /// The member is a learner, and learners do not serve this request.
    Learner,
    /// The response exceeds this many bytes, and tonic did not read it.
    TooLarge(usize),
    /// etcd rejected the request for any other reason.
    Refused,
}

const INVALID_TOKEN: &str = "invalid auth token";

/// etcd's error texts and their meanings. The first match wins.
const ERROR_PATTERNS: &[(&str, FailureKind)] = &[
    ("Peer URLs already exists", FailureKind::UrlTaken),
    ("can only promote a learner member which is in sync with leader", FailureKind::NotInSync),
    ("can only promote a learner member", FailureKind::NotALearner),
    ("too many learner members", FailureKind::TooManyLearners),
    ("unhealthy cluster", FailureKind::UnsafeReconfiguration),
    ("not enough started members", FailureKind::UnsafeReconfiguration),
    ("member not found", FailureKind::NoSuchMember),
    ("requested lease not found", FailureKind::NoSuchLease),
    ("not leader", FailureKind::NotLeader),
    ("bad leader transferee", FailureKind::CannotLead),
    ("revision has been compacted", FailureKind::Compacted),
    ("revision is a future revision", FailureKind::FutureRevision),
    ("authentication is not enabled", FailureKind::AuthOff),
    ("authentication failed", FailureKind::WrongPassword),
    ("user name already exists", FailureKind::UserTaken),
    ("role name already exists", FailureKind::RoleTaken),
    ("user name not found", FailureKind::NoSuchUser),
    ("role name not found", FailureKind::NoSuchRole),
    ("corrupt cluster", FailureKind::Corrupt),
    ("has a downgrade job in progress", FailureKind::DowngradeUnchanged),
    ("no inflight downgrade job", FailureKind::DowngradeUnchanged),
    ("auth store is old", FailureKind::OldToken),
    ("user name is empty", FailureKind::NotRoot),
    ("permission denied", FailureKind::NotRoot),
    (INVALID_TOKEN, FailureKind::NotRoot),
    ("no leader", FailureKind::Unresponsive),
    ("leader changed", FailureKind::Unresponsive),
    ("request timed out", FailureKind::Unresponsive),
    ("too many requests", FailureKind::Unresponsive),
    ("server stopped", FailureKind::Unresponsive),
    ("rpc not supported for learner", FailureKind::Learner),
];

/// The prefixes of etcd's own errors. Any other error comes from the transport.
const ETCD_ERROR_PREFIXES: [&str; 4] = ["etcdserver: ", "auth: ", "raft: ", "unknown "];

impl FailureKind {
    fn from_message(message: &str) -> Self {
        if let Some(limit) = exceeded_size_limit(message) {
            return Self::TooLarge(limit);
        }
        if !ETCD_ERROR_PREFIXES.iter().any(|prefix| message.starts_with(prefix)) {
            return Self::Unresponsive;
        }
        ERROR_PATTERNS.iter().find(|(text, _)| message.contains(text)).map_or(Self::Refused, |(_, kind)| *kind)
    }
}

/// Returns the limit if `message` is tonic's refusal of a large response. Its status code, `OutOfRange`, is not enough:
/// etcd uses the same for a compacted revision.
fn exceeded_size_limit(message: &str) -> Option<usize> {
    let sizes = message.strip_prefix("Error, decoded message length too large")?;
    sizes.strip_suffix(" bytes")?.rsplit(' ').next()?.parse().ok()
}

/// A failed request to one member.
#[derive(Debug)]
pub struct Failure {
    pub kind: FailureKind,
    address: Address,
    reason: String,
}

impl Failure {
    /// Classifies the error that the client got from the member at `address`.
    pub fn new(address: &Address, error: &etcd_client::Error) -> Self {
        let kind = match error {
            etcd_client::Error::GRpcStatus(status) if status.source().is_none() => {
                FailureKind::from_message(status.message())
            }
            _ => FailureKind::Unresponsive,
        };
        Self { kind, address: address.clone(), reason: root_cause_message(error) }
    }

    /// Like [`Self::new`], for a request that a login may fix. Without a token, etcd takes the common name of the
    /// client certificate for the user. For an external cluster, that user need not exist.
    pub fn from_request_error(target: &Target, error: &etcd_client::Error) -> Self {
        let failure = Self::new(target.address(), error);
        let is_unknown_user = failure.kind == FailureKind::NoSuchUser || failure.reason == "auth: user not found";
        if is_unknown_user && target.external.is_some() {
            Self { kind: FailureKind::NotRoot, ..failure }
        } else {
            failure
        }
    }

    /// A failure for a member that did not respond.
    pub fn unresponsive(address: &Address, reason: String) -> Self {
        Self { kind: FailureKind::Unresponsive, address: address.clone(), reason }
    }

    /// A failure for a member that needs a login, while no password is left to try.
    pub fn without_password(address: &Address) -> Self {
        Self { kind: FailureKind::NotRoot, address: address.clone(), reason: "no password is accepted".to_owned() }
    }

    /// Whether the member refused the request because of who sent it.
    pub fn needs_login(&self) -> bool {
        matches!(self.kind, FailureKind::NotRoot | FailureKind::OldToken)
    }

    /// Whether the member refused the request, and no login helped.
    pub fn is_login_refused(&self) -> bool {
        matches!(self.kind, FailureKind::NotRoot | FailureKind::WrongPassword)
    }

    /// Whether the member no longer accepts the request's token, as opposed to its user lacking a permission.
    pub fn is_token_rejected(&self) -> bool {
        self.kind == FailureKind::OldToken || self.reason.contains(INVALID_TOKEN)
    }

    /// Converts the failure of a request about the member `id`.
    pub fn into_member_error(self, id: u64) -> Error {
        match self.kind {
            FailureKind::NotInSync => Error::NotInSync { id },
            FailureKind::NoSuchMember => Error::NoSuchMember { id },
            FailureKind::CannotLead => Error::CannotLead { id },
            _ => self.into(),
        }
    }

    /// Converts the failure of a request for the keys of the lease `id`.
    pub fn into_lease_error(self, id: i64) -> Error {
        match self.kind {
            FailureKind::TooLarge(limit) => Error::TooLarge { address: self.address, limit, lease: Some(id) },
            _ => self.into(),
        }
    }

    /// Converts the failure of a request at `revision`.
    pub fn into_revision_error(self, revision: i64) -> Error {
        match self.kind {
            FailureKind::Compacted => Error::Compacted { revision },
            FailureKind::FutureRevision => Error::FutureRevision { revision },
            _ => self.into(),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        let Failure { kind, address, reason } = failure;
        match kind {
            FailureKind::Unresponsive | FailureKind::OldToken | FailureKind::Learner => {
                Self::NotServing { address, reason }
            }
            FailureKind::NotRoot | FailureKind::WrongPassword => Self::NotRoot { address, reason },
            FailureKind::TooManyLearners => Self::TooManyLearners,
            FailureKind::UnsafeReconfiguration => Self::UnsafeReconfiguration { reason },
            FailureKind::NotLeader => Self::NotLeader { address },
            FailureKind::NoSuchUser => Self::NoRootUser,
            FailureKind::Corrupt => Self::Corrupt,
            FailureKind::TooLarge(limit) => Self::TooLarge { address, limit, lease: None },
            _ => Self::Refused { address, reason },
        }
    }
}

/// Returns the innermost cause of an error, which is the most informative one.
pub fn root_cause_message(error: &etcd_client::Error) -> String {
    let outermost: &(dyn StdError + 'static) = match error {
        etcd_client::Error::GRpcStatus(status) if status.source().is_none() => {
            return truncated_first_line(status.message());
        }
        etcd_client::Error::GRpcStatus(status) => status,
        etcd_client::Error::TransportError(transport) => transport,
        other => other,
    };
    innermost_message(outermost)
}

/// Formats the last error in the chain as one line of at most 200 characters.
pub fn innermost_message(error: &(dyn StdError + 'static)) -> String {
    let mut last = error;
    while let Some(source) = last.source() {
        last = source;
    }
    truncated_first_line(&last.to_string())
}

fn truncated_first_line(text: &str) -> String {
    text.lines().next().unwrap_or_default().chars().take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_that_lags_is_distinguished_from_a_voter() {
        let lagging = "etcdserver: can only promote a learner member which is in sync with leader";
        assert_eq!(FailureKind::from_message(lagging), FailureKind::NotInSync);
        assert_eq!(
            FailureKind::from_message("etcdserver: can only promote a learner member"),
            FailureKind::NotALearner
        );
    }

    #[test]
    fn what_only_this_member_cannot_do_may_be_asked_of_another() {
        for text in ["etcdserver: no leader", "etcdserver: request timed out, possibly due to connection lost"] {
            assert_eq!(FailureKind::from_message(text), FailureKind::Unresponsive);
        }
        assert_eq!(FailureKind::from_message("transport is closing"), FailureKind::Unresponsive);
        assert_eq!(FailureKind::from_message("etcdserver: something new"), FailureKind::Refused);
    }

    #[test]
    fn oversized_response_is_not_an_unresponsive_member() {
        let text = "Error, decoded message length too large: found 5000042 bytes, the limit is: 4194304 bytes";
        let address = std::net::SocketAddr::from(([127, 0, 0, 1], 2379)).into();
        let error = Error::from(Failure::new(&address, &tonic::Status::out_of_range(text).into()));
        assert_eq!(error.to_string(), "the response from 127.0.0.1:2379 is larger than the limit of 4 MiB");
        assert!(!error.is_retryable());
    }

    #[test]
    fn an_error_says_which_member_it_is_about() {
        let failure = |kind| Failure {
            kind,
            address: std::net::SocketAddr::from(([127, 0, 0, 1], 2379)).into(),
            reason: "why".to_owned(),
        };
        assert!(matches!(failure(FailureKind::NotInSync).into_member_error(7), Error::NotInSync { id: 7 }));
        assert!(failure(FailureKind::UnsafeReconfiguration).into_member_error(7).is_retryable());
        assert!(!failure(FailureKind::Refused).into_member_error(7).is_retryable());
    }
}
