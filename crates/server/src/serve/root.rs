//! Creates the root account and its first key pair.

use std::sync::Arc;

use anyhow::Result;
use cetcd_service::{
    Accounts, Credentials,
    accounts::{ROOT_ACCOUNT, keys},
};
use cetcd_store::state::CREDENTIALS_FILE;
use secrecy::ExposeSecret;
use tokio_util::sync::CancellationToken;

use super::{CREDENTIALS_PENDING_FILE, SharedDependencies};
use cetcd_host::files::write_private;

/// Creates the root account at the first start, and writes its key pair to a file. After a crash between the two, a
/// marker makes the next start write the file.
pub(super) async fn open_accounts(base: &SharedDependencies, stop: &CancellationToken) -> Result<Arc<Accounts>> {
    let SharedDependencies { dir, store, sealer, .. } = base;
    let owed = dir.join(CREDENTIALS_PENDING_FILE);
    if keys::list_keys(store.as_ref()).await?.is_empty() {
        write_private(&owed, b"")?;
        keys::ensure_root(store.as_ref(), base.entropy.as_ref(), sealer, base.clock.now()).await?;
    }
    let accounts = Accounts::open(Arc::clone(store), sealer.clone(), stop.clone()).await?;
    if owed.exists() {
        let all = keys::list_keys(store.as_ref()).await?;
        let first = all
            .iter()
            .filter(|key| key.user == ROOT_ACCOUNT && key.enabled)
            .find_map(|key| accounts.find(&key.secret_id));
        let Some(pair) = first else {
            tracing::warn!("the root account has no enabled key pair; create one with `cetcd account key create`");
            return Ok(accounts);
        };
        let text = format!(
            "TENCENTCLOUD_SECRET_ID={}\nTENCENTCLOUD_SECRET_KEY={}\nTENCENTCLOUD_REGION={}\n",
            pair.secret_id,
            pair.secret_key.expose_secret(),
            cetcd_core::desired::network::preferred_region(&base.settings.regions)
        );
        let path = dir.join(CREDENTIALS_FILE);
        write_private(&path, text.as_bytes())?;
        std::fs::remove_file(&owed)?;
        tracing::info!(file = %path.display(), "wrote the root account's key pair");
    }
    Ok(accounts)
}
