//! The messages of the calls in [`crate::large`] and [`crate::watch`], with only the fields that are used.
//!
//! Source: `api/etcdserverpb/rpc.proto`, `api/mvccpb/kv.proto` and `api/authpb/auth.proto` in etcd.

use prost::Message;

use crate::browse::FoundKey;

/// The request of a unary gRPC method.
pub trait UnaryRequest: Message + Clone + 'static {
    const PATH: &'static str;
    type Response: Message + Default + 'static;
}

macro_rules! calls {
    ($($request:ty => $response:ty, $path:literal;)*) => {$(
        impl UnaryRequest for $request {
            const PATH: &'static str = $path;
            type Response = $response;
        }
    )*};
}

calls! {
    CountKey => Counted, "/etcdserverpb.KV/Range";
    ListLeases => LeaseIds, "/etcdserverpb.Lease/LeaseLeases";
    GetLease => Lease, "/etcdserverpb.Lease/LeaseTimeToLive";
    ListUsers => Names, "/etcdserverpb.Auth/UserList";
    GetUser => Names, "/etcdserverpb.Auth/UserGet";
    ListRoles => Names, "/etcdserverpb.Auth/RoleList";
    GetRole => Permissions, "/etcdserverpb.Auth/RoleGet";
    SetPasswordHash => Done, "/etcdserverpb.Auth/UserChangePassword";
}

#[derive(Clone, Message)]
pub struct ListLeases {}

#[derive(Message)]
pub struct LeaseIds {
    #[prost(message, repeated, tag = "2")]
    pub leases: Vec<LeaseId>,
}

#[derive(Message)]
pub struct LeaseId {
    #[prost(int64, tag = "1")]
    pub id: i64,
}

#[derive(Clone, Message)]
pub struct GetLease {
    #[prost(int64, tag = "1")]
    pub id: i64,
    #[prost(bool, tag = "2")]
    pub with_keys: bool,
}

#[derive(Message)]
pub struct Lease {
    /// -1 if the lease has expired.
    #[prost(int64, tag = "3")]
    pub ttl: i64,
    #[prost(int64, tag = "4")]
    pub granted_ttl: i64,
    #[prost(bytes = "vec", repeated, tag = "5")]
    pub keys: Vec<Vec<u8>>,
}

#[derive(Clone, Message)]
pub struct ListUsers {}

#[derive(Clone, Message)]
pub struct GetUser {
    #[prost(string, tag = "1")]
    pub name: String,
}

/// A change of a password that gives only its hash. etcd has that field from 3.5.
#[derive(Clone, Message)]
#[prost(skip_debug)]
pub struct SetPasswordHash {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "3")]
    pub base64: String,
}

/// A response that has only a header.
#[derive(Message)]
pub struct Done {}

#[derive(Clone, Message)]
pub struct ListRoles {}

/// All users, all roles, or the roles of one user. The three responses have the same layout.
#[derive(Message)]
pub struct Names {
    #[prost(string, repeated, tag = "2")]
    pub names: Vec<String>,
}

#[derive(Clone, Message)]
pub struct GetRole {
    #[prost(string, tag = "1")]
    pub name: String,
}

#[derive(Message)]
pub struct Permissions {
    #[prost(message, repeated, tag = "2")]
    pub permissions: Vec<Permission>,
}

#[derive(Message)]
pub struct Permission {
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(bytes = "vec", tag = "2")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub range_end: Vec<u8>,
}

#[derive(Clone, Message)]
pub struct CountKey {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// 0 for the current one.
    #[prost(uint64, tag = "4")]
    pub revision: u64,
    #[prost(bool, tag = "9")]
    pub count_only: bool,
}

#[derive(Message)]
pub struct Counted {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
}

#[derive(Message)]
pub struct Header {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    #[prost(uint64, tag = "3")]
    pub revision: u64,
}

#[derive(Clone, Message)]
pub struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    pub create: Option<CreateWatch>,
    #[prost(message, optional, tag = "2")]
    pub cancel: Option<CancelWatch>,
    #[prost(message, optional, tag = "3")]
    pub progress: Option<RequestProgress>,
}

#[derive(Clone, Message)]
pub struct CancelWatch {
    #[prost(int64, tag = "1")]
    pub watch_id: i64,
}

#[derive(Clone, Message)]
pub struct RequestProgress {}

#[derive(Clone, Message)]
pub struct CreateWatch {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub start_revision: u64,
    #[prost(int32, repeated, tag = "5")]
    pub filters: Vec<i32>,
    #[prost(bool, tag = "6")]
    pub with_previous: bool,
}

impl CreateWatch {
    pub const NO_PUTS: i32 = 0;

    pub fn all_keys(start_revision: u64) -> Self {
        Self { key: vec![0], range_end: vec![0], start_revision, ..Self::default() }
    }
}

/// etcd's `WatchResponse`, without its events.
#[derive(Message)]
pub struct WatchResponseHead {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(int64, tag = "2")]
    pub watch_id: i64,
    #[prost(bool, tag = "3")]
    pub created: bool,
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
}

impl WatchResponseHead {
    pub fn revision(&self) -> u64 {
        self.header.as_ref().map_or(0, |header| header.revision)
    }
}

#[derive(Message)]
pub struct Event {
    /// 0 for a put, 1 for a deletion.
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(message, optional, tag = "2")]
    pub pair: Option<KeyValuePair>,
    #[prost(message, optional, tag = "3")]
    pub previous: Option<KeyValuePair>,
}

#[derive(Message)]
pub struct KeyValuePair {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub create_revision: u64,
    #[prost(uint64, tag = "3")]
    pub mod_revision: u64,
    #[prost(uint64, tag = "4")]
    pub version: u64,
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

impl From<KeyValuePair> for FoundKey {
    fn from(KeyValuePair { key, create_revision, mod_revision, version, value, lease }: KeyValuePair) -> Self {
        Self { key, value, version, create_revision, mod_revision, lease }
    }
}
