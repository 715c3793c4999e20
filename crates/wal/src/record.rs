//! The records of a WAL.

use std::fmt;

use crate::proto::{self, Value, numbers, put_field};

const METADATA: u64 = 1;
const ENTRY: u64 = 2;
const STATE: u64 = 3;
const SNAPSHOT: u64 = 5;

/// A Raft log entry.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Entry {
    /// Its position in the log.
    pub index: u64,
    /// The term of the leader that proposed it.
    pub term: u64,
    /// 0 for a request, 1 or 2 for a membership change. The entry of a [`Revision`](crate::Revision) has another.
    pub kind: u8,
    /// The request. It can contain a password.
    pub data: Vec<u8>,
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry({} in term {}, {} bytes redacted)", self.index, self.term, self.data.len())
    }
}

impl Entry {
    /// The field number and the body of the request in etcd's `InternalRaftRequest`. `None` for an empty entry, a
    /// membership change and a v2 request.
    pub fn request(&self) -> Option<(u64, &[u8])> {
        const HEADER: u64 = 100;
        // A wrapped v2 request, or the method of a bare one.
        const V2: u64 = 2;
        let first = proto::fields(&self.data).find_map(|field| match field {
            Ok((field, Value::Bytes(body))) if field != HEADER => Some((field, body)),
            _ => None,
        });
        first.filter(|(field, _)| self.kind == 0 && *field != V2)
    }

    /// Whether it can change keys, leases, alarms, users or roles. An unknown request is assumed to.
    pub fn changes_data(&self) -> bool {
        self.request().is_some_and(|(field, body)| match field {
            // Action 0 lists the alarms.
            10 => proto::number(body, 1).ok() != Some(0),
            // Reads and logins, then the cluster's version and the members' attributes.
            3 | 1012 | 1013 | 1102 | 1106 | 1107 | 1202 | 1300..=1302 | 9900 => false,
            _ => true,
        })
    }

    /// Whether it is a put, a delete, a transaction or a lease revocation. Each raises the revision by at most one.
    pub fn may_raise_revision(&self) -> bool {
        matches!(self.request(), Some((4..=6 | 9, _)))
    }

    /// The revision at which it compacts the history of the keys, if it is a compaction.
    pub fn compaction(&self) -> Option<i64> {
        let (7, body) = self.request()? else { return None };
        proto::number(body, 1).ok().map(u64::cast_signed)
    }

    /// Its change to the members of the cluster.
    pub fn membership_change(&self) -> Option<MembershipChange> {
        let number = |field| proto::number(&self.data, field).ok();
        match (self.kind == 1).then(|| number(2).zip(number(3)))?? {
            (0, id) => Some(MembershipChange::Voter(id)),
            (1, id) => Some(MembershipChange::Removed(id)),
            (3, id) => Some(MembershipChange::Learner(id)),
            _ => None,
        }
    }
}

/// The new role of the member with this ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipChange {
    /// It was added as a voter, or promoted.
    Voter(u64),
    /// It was added without a vote.
    Learner(u64),
    /// It was removed.
    Removed(u64),
}

/// Raft's persistent state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HardState {
    /// The current term.
    pub term: u64,
    /// The member that got this member's vote.
    pub vote: u64,
    /// The commit index. It lags, because etcd flushes it only with the next entry.
    pub commit: u64,
}

/// The owner of a WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Metadata {
    /// The member's ID.
    pub member_id: u64,
    /// The cluster's ID.
    pub cluster_id: u64,
}

/// A record, other than the checksum at the start of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// Starts each file.
    Metadata(Metadata),
    /// Replaces all earlier entries from its index on.
    Entry(Entry),
    /// Follows the entries that it commits.
    State(HardState),
    /// The member took or received a Raft snapshot.
    Snapshot {
        /// The last index in it.
        index: u64,
        /// That entry's term.
        term: u64,
        /// The encoded membership, from 3.5 on.
        conf_state: Option<Vec<u8>>,
    },
}

impl Record {
    pub(crate) fn decode(kind: u64, data: &[u8]) -> Option<Self> {
        let number = |field| proto::number(data, field).ok();
        let bytes = |field| proto::bytes(data, field).map(<[u8]>::to_vec);
        Some(match kind {
            METADATA => Self::Metadata(Metadata { member_id: number(1)?, cluster_id: number(2)? }),
            ENTRY => Self::Entry(Entry {
                kind: u8::try_from(number(1)?).ok()?,
                term: number(2)?,
                index: number(3)?,
                data: bytes(4).unwrap_or_default(),
            }),
            STATE => Self::State(HardState { term: number(1)?, vote: number(2)?, commit: number(3)? }),
            SNAPSHOT => Self::Snapshot { index: number(1)?, term: number(2)?, conf_state: bytes(3) },
            _ => return None,
        })
    }

    pub(crate) fn encode(&self) -> (u64, Vec<u8>) {
        match self {
            Self::Metadata(ids) => (METADATA, numbers(&[ids.member_id, ids.cluster_id])),
            Self::State(state) => (STATE, numbers(&[state.term, state.vote, state.commit])),
            Self::Entry(entry) => {
                let mut message = numbers(&[entry.kind.into(), entry.term, entry.index]);
                if !entry.data.is_empty() {
                    put_field(&mut message, 4, &Value::Bytes(&entry.data));
                }
                (ENTRY, message)
            }
            Self::Snapshot { index, term, conf_state } => {
                let mut message = numbers(&[*index, *term]);
                if let Some(members) = conf_state {
                    put_field(&mut message, 3, &Value::Bytes(members));
                }
                (SNAPSHOT, message)
            }
        }
    }
}
