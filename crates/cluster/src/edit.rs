//! Changes that a person makes by hand to a key, a folder or a lease.

use etcd_client::{Compare, CompareOp, DeleteOptions, PutOptions, Txn, TxnOp};

use crate::{
    Result,
    browse::KeyRange,
    session::{CHANGE_TIMEOUT, Session},
};

/// One change of a cluster's data. Done twice, it does nothing the second time. It has no `Debug`: a value may be a secret.
#[derive(Clone, PartialEq, Eq)]
pub enum Edit {
    /// Writes or deletes a key, unless it was written since it was read.
    Key {
        /// The key.
        key: Vec<u8>,
        /// Its new value; absent to delete it.
        value: Option<Vec<u8>>,
        /// When it was last written; 0 for one that does not exist.
        mod_revision: u64,
    },
    /// Deletes all keys with a prefix, unless one of them was written after `revision`.
    DeletePrefix {
        /// The prefix.
        prefix: Vec<u8>,
        /// The revision at which the keys were listed.
        revision: u64,
    },
    /// Ends the lease with this ID, and with it its keys.
    Revoke(i64),
}

impl Session {
    pub async fn swap(&self, key: &[u8], value: Option<&[u8]>, mod_revision: u64) -> Result<bool> {
        let Ok(mod_revision) = i64::try_from(mod_revision) else { return Ok(false) };
        let swap = || async {
            // A plain put would part the key from its lease, and a lock would never end.
            let keep_lease = (mod_revision > 0).then(|| PutOptions::new().with_ignore_lease());
            let change = value.map_or_else(|| TxnOp::delete(key, None), |value| TxnOp::put(key, value, keep_lease));
            let txn = Txn::new().when([Compare::mod_revision(key, CompareOp::Equal, mod_revision)]).and_then([change]);
            self.client.kv_client().txn(txn).await
        };
        Ok(self.ask(CHANGE_TIMEOUT, swap).await?.succeeded())
    }

    pub async fn delete_prefix(&self, prefix: &[u8], revision: u64) -> Result<bool> {
        let Ok(next) = i64::try_from(revision.saturating_add(1)) else { return Ok(false) };
        let KeyRange { from, to, .. } = KeyRange::page(prefix.to_vec(), None, 0);
        let delete = || async {
            let unchanged = Compare::mod_revision(from.clone(), CompareOp::Less, next).with_range(to.clone());
            let deletion = TxnOp::delete(from.clone(), Some(DeleteOptions::new().with_range(to.clone())));
            self.client.kv_client().txn(Txn::new().when([unchanged]).and_then([deletion])).await
        };
        Ok(self.ask(CHANGE_TIMEOUT, delete).await?.succeeded())
    }

    pub async fn revoke(&self, lease: i64) -> Result<()> {
        let revoke = || async {
            match self.client.lease_client().revoke(lease).await {
                Err(etcd_client::Error::GRpcStatus(status)) if status.code() == tonic::Code::NotFound => Ok(()),
                answer => answer.map(drop),
            }
        };
        Ok(self.ask(CHANGE_TIMEOUT, revoke).await?)
    }
}
