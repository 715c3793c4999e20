//! Changes that a person makes by hand to keys or to a lease.

use etcd_client::{Compare, CompareOp, DeleteOptions, PutOptions, ResponseHeader, Txn, TxnOp, TxnOpResponse};

use crate::{
    ClusterClient, Error, Result, Target,
    browse::KeyRange,
    session::{Session, WRITE_TIMEOUT},
};

/// One change of a cluster's data. It has no `Debug`, because a value may be a secret.
#[derive(Clone, PartialEq, Eq)]
pub enum Edit {
    /// Writes or deletes keys in one transaction, unless one was written since it was read. They keep their leases.
    Swap(Vec<CompareAndSwap>),
    /// Deletes all keys with a prefix, unless one of them was written after `revision`.
    DeletePrefix {
        /// The prefix.
        prefix: Vec<u8>,
        /// The revision at which the keys were listed.
        revision: u64,
    },
    /// Writes a key unconditionally, and detaches it from its lease.
    Put {
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
        /// The seconds of a new lease for the key.
        ttl: Option<i64>,
    },
    /// Creates a key with a new lease, unless the key exists.
    CreateLeased {
        /// The key.
        key: Vec<u8>,
        /// The value.
        value: Vec<u8>,
        /// The seconds of the lease.
        ttl: i64,
    },
    /// Deletes keys unconditionally.
    Delete {
        /// The key.
        key: Vec<u8>,
        /// Whether all keys that start with it are meant.
        is_prefix: bool,
    },
    /// Revokes the lease with this ID, which deletes its keys.
    Revoke(i64),
}

/// The conditional change of one key.
#[derive(Clone, PartialEq, Eq)]
pub struct CompareAndSwap {
    /// The key.
    pub key: Vec<u8>,
    /// The new value. `None` deletes the key.
    pub value: Option<Vec<u8>>,
    /// The revision of its last write, or 0 if it must not exist.
    pub mod_revision: u64,
}

/// The result of an [`Edit`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EditOutcome {
    /// The cluster's revision afterwards. If the edit changed no key, that revision comes from another write.
    pub revision: u64,
    /// The number of deleted keys. etcd does not report it for a lease.
    pub deleted: u64,
    /// The ID and the TTL of a new lease.
    pub lease: Option<(i64, i64)>,
}

impl EditOutcome {
    fn from_header(header: Option<&ResponseHeader>) -> Self {
        Self { revision: header.map_or(0, ResponseHeader::revision).unsigned_abs(), ..Self::default() }
    }
}

impl Edit {
    /// Its keys, or its prefix.
    pub fn keys(&self) -> Vec<&[u8]> {
        match self {
            Self::Swap(swaps) => swaps.iter().map(|swap| swap.key.as_slice()).collect(),
            Self::DeletePrefix { prefix: key, .. }
            | Self::Put { key, .. }
            | Self::CreateLeased { key, .. }
            | Self::Delete { key, .. } => {
                vec![key.as_slice()]
            }
            Self::Revoke(_) => Vec::new(),
        }
    }

    /// The range of a cheap read that shows whether a member is able to serve the edit.
    pub fn probe_range(&self) -> KeyRange {
        let key = self.keys().into_iter().find(|key| !key.is_empty());
        KeyRange { values: false, ..KeyRange::single_key(key.map_or_else(|| vec![0], <[u8]>::to_vec)) }
    }
}

impl ClusterClient {
    /// Finds a member that serves, and sends a change of keys only once. A second attempt after a timeout could
    /// overwrite a later write, or report the first attempt as a conflict.
    pub(crate) async fn send_edit(&self, through: &[Target], edit: &Edit) -> Result<Option<EditOutcome>> {
        let send = |member: Session| async move { Box::pin(member.apply_edit(edit)).await };
        if matches!(edit, Edit::Revoke(_)) {
            return self.run_data_request(through, send).await;
        }

        let probe = |member: Session| async move {
            member.read_page_at(edit.probe_range(), 0).await?;
            Ok(member.target)
        };
        let serving = self.run_data_request(through, probe).await?;

        self.run_on_member(&serving, send).await.map_err(|error| match error {
            // gRPC refuses such a request before etcd sees it.
            Error::NotServing { address, reason } if reason.contains("larger than max") => {
                Error::Refused { address, reason }
            }
            error => error,
        })
    }
}

impl Session {
    async fn apply_edit(&self, edit: &Edit) -> Result<Option<EditOutcome>> {
        match edit {
            Edit::Swap(swaps) => self.compare_and_swap(swaps).await,
            Edit::DeletePrefix { prefix, revision } => self.delete_prefix(prefix, *revision).await,
            Edit::Put { key, value, ttl } => self.put_key(key, value, *ttl).await.map(Some),
            Edit::CreateLeased { key, value, ttl } => self.create_leased_key(key, value, *ttl).await,
            Edit::Delete { key, is_prefix } => self.delete_keys(key, *is_prefix).await.map(Some),
            Edit::Revoke(lease) => self.revoke(*lease).await.map(Some),
        }
    }

    async fn compare_and_swap(&self, swaps: &[CompareAndSwap]) -> Result<Option<EditOutcome>> {
        let mut conditions = Vec::new();
        let mut changes = Vec::new();
        for CompareAndSwap { key, value, mod_revision } in swaps {
            let Ok(mod_revision) = i64::try_from(*mod_revision) else { return Ok(None) };
            conditions.push(Compare::mod_revision(key.clone(), CompareOp::Equal, mod_revision));

            // A plain put would detach the key from its lease, and a lock would never expire.
            let keep_lease = (mod_revision > 0).then(|| PutOptions::new().with_ignore_lease());
            changes.push(match value {
                Some(value) => TxnOp::put(key.clone(), value.clone(), keep_lease),
                None => TxnOp::delete(key.clone(), None),
            });
        }
        self.transact(Txn::new().when(conditions).and_then(changes)).await
    }

    async fn delete_prefix(&self, prefix: &[u8], revision: u64) -> Result<Option<EditOutcome>> {
        let Ok(next) = i64::try_from(revision.saturating_add(1)) else { return Ok(None) };
        let KeyRange { from, to, .. } = KeyRange::page(prefix.to_vec(), None, 0);
        let unchanged = Compare::mod_revision(from.clone(), CompareOp::Less, next).with_range(to.clone());
        let deletion = TxnOp::delete(from, Some(DeleteOptions::new().with_range(to)));
        self.transact(Txn::new().when([unchanged]).and_then([deletion])).await
    }

    async fn transact(&self, txn: Txn) -> Result<Option<EditOutcome>> {
        let send = || async { self.client.kv_client().txn(txn.clone()).await };
        let response = self.call(WRITE_TIMEOUT, send).await?;

        let mut edited = EditOutcome::from_header(response.header());
        for part in response.op_responses() {
            if let TxnOpResponse::Delete(deletion) = part {
                edited.deleted += deletion.deleted().unsigned_abs();
            }
        }
        Ok(response.succeeded().then_some(edited))
    }

    /// If the write fails, its lease is left to expire: after a timeout, the key may be attached to it.
    async fn put_key(&self, key: &[u8], value: &[u8], ttl: Option<i64>) -> Result<EditOutcome> {
        let mut lease = None;
        if let Some(ttl) = ttl {
            let grant = || async { self.client.lease_client().grant(ttl, None).await };
            let granted = self.call(WRITE_TIMEOUT, grant).await?;
            lease = Some((granted.id(), granted.ttl()));
        }

        let options = lease.map(|(id, _)| PutOptions::new().with_lease(id));
        let send = || async { self.client.kv_client().put(key, value, options.clone()).await };
        let response = self.call(WRITE_TIMEOUT, send).await?;
        Ok(EditOutcome { lease, ..EditOutcome::from_header(response.header()) })
    }

    async fn create_leased_key(&self, key: &[u8], value: &[u8], ttl: i64) -> Result<Option<EditOutcome>> {
        let grant = || async { self.client.lease_client().grant(ttl, None).await };
        let granted = self.call(WRITE_TIMEOUT, grant).await?;
        let lease = (granted.id(), granted.ttl());

        let is_absent = Compare::mod_revision(key, CompareOp::Equal, 0);
        let put = TxnOp::put(key, value, Some(PutOptions::new().with_lease(lease.0)));
        let created = self.transact(Txn::new().when([is_absent]).and_then([put])).await?;
        if created.is_none() {
            // The lease has no key. If this fails, it expires by itself.
            let _ = self.revoke(lease.0).await;
        }
        Ok(created.map(|outcome| EditOutcome { lease: Some(lease), ..outcome }))
    }

    async fn delete_keys(&self, key: &[u8], is_prefix: bool) -> Result<EditOutcome> {
        let KeyRange { from, to, .. } = KeyRange::page(key.to_vec(), None, 0);
        let options = is_prefix.then(|| DeleteOptions::new().with_range(to));

        let send = || async { self.client.kv_client().delete(from.clone(), options.clone()).await };
        let response = self.call(WRITE_TIMEOUT, send).await?;
        Ok(EditOutcome { deleted: response.deleted().unsigned_abs(), ..EditOutcome::from_header(response.header()) })
    }

    /// Returns revision 0 if the lease has already expired.
    async fn revoke(&self, lease: i64) -> Result<EditOutcome> {
        let revoke = || async {
            match self.client.lease_client().revoke(lease).await {
                Err(etcd_client::Error::GRpcStatus(status)) if status.code() == tonic::Code::NotFound => {
                    Ok(EditOutcome::default())
                }
                response => response.map(|response| EditOutcome::from_header(response.header())),
            }
        };
        Ok(self.call(WRITE_TIMEOUT, revoke).await?)
    }
}
