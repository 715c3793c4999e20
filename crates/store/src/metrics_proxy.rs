//! What the metrics proxy of this service presents, which certificates it lets in, and where it listens.

use std::{fmt, net::SocketAddr};

use cetcd_core::effects::member::KeyPair;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{
    Op, Result, Store,
    records::{self, Record, Unknown},
    seal::Sealer,
};

/// Key of the record, which is sealed. There is none while no member is to be read through the proxy.
pub const KEY: &str = "/metrics-proxy";

/// The record.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetricsProxy {
    /// The CA whose certificates it lets in. Nothing else trusts that.
    pub authority: KeyPair,
    /// What it presents, of the same CA.
    pub server: KeyPair,
    /// Where it listens.
    pub listen: SocketAddr,
    /// What a newer release wrote beside them.
    #[serde(flatten)]
    pub unknown: Unknown,
}

impl fmt::Debug for MetricsProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetricsProxy").field("listen", &self.listen).finish_non_exhaustive()
    }
}

/// Reads and opens the record.
pub async fn read(store: &dyn Store, sealer: &Sealer) -> Result<Option<Record<MetricsProxy>>> {
    let Some(entry) = store.get(KEY).await? else { return Ok(None) };
    let value = records::unseal(sealer, KEY, &entry, "read the record of the metrics proxy")?;
    Ok(Some(Record { value, revision: entry.mod_revision }))
}

/// An operation that seals and writes the record.
pub fn put(sealer: &Sealer, proxy: &MetricsProxy) -> Op {
    records::put_secret(sealer, KEY, &Zeroizing::new(records::encode(proxy)))
}
