//! A data directory whose store is an etcd cluster.
//!
//! ```text
//! DIR/store.json    how that is reached, for commands on this host; and the evidence that it once held records
//! DIR/master.key    the same for every control plane
//! DIR/runtime/host  what the store knows this directory by, where members are processes in it
//! ```

use std::{fs, io, path::Path, sync::Arc};

use anyhow::{Context, Result, ensure};
use cetcd_core::Entropy;
use cetcd_store::{
    Compare, Store, Txn, migrate,
    records::ACCOUNTS,
    seal::{MasterKey, Sealer},
    state::{self, CREDENTIALS_FILE, KEY_FILE, STORE_FILE},
};
use cetcd_store_etcd::EtcdStore;

use super::{Backend, State};
use crate::{
    serve::CREDENTIALS_OWED_FILE,
    settings,
    system::{SystemEntropy, private_dir, write_private},
};

const SETTINGS_FILE: &str = "store.json";

/// The key that names the data directory whose processes are members.
pub const HOST: &str = "control/host";

fn read_if_there(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// The etcd that the service in `dir` last used.
pub fn remembered(dir: &Path) -> Result<Option<settings::Store>> {
    let path = dir.join(SETTINGS_FILE);
    let read = |text: Vec<u8>| serde_json::from_slice(&text).with_context(|| format!("{} is damaged", path.display()));
    read_if_there(&path)?.map(read).transpose()
}

/// From now on the store of `dir` is this etcd, or SQLite.
pub fn remember(dir: &Path, settings: Option<&settings::Store>) -> Result<()> {
    let path = dir.join(SETTINGS_FILE);
    let done = match settings {
        _ if remembered(dir)?.as_ref() == settings => Ok(()),
        Some(settings) => write_private(&path, &serde_json::to_vec(settings)?),
        None => fs::remove_file(&path),
    };
    done.with_context(|| format!("cannot write {}", path.display()))
}

/// The store that the settings name, whatever it holds.
pub async fn connect(settings: &settings::Store) -> Result<EtcdStore> {
    Ok(EtcdStore::open(&settings.etcd()?.context("--store names no etcd")?).await?)
}

/// Opens it with its own master key only. An empty one is begun only by a data directory that never had a store.
pub async fn open(dir: &Path, settings: &settings::Store, given: Option<MasterKey>) -> Result<State> {
    let (store, key_file, is_known) = (connect(settings).await?, dir.join(KEY_FILE), remembered(dir)?.is_some());
    ensure!(
        is_known || !dir.join(STORE_FILE).try_exists()?,
        "{} has a store of its own, and nothing was changed: `cetcd store migrate --store URL` moves its records to etcd",
        dir.display()
    );
    let is_sealed = state::is_sealed(&store).await?;
    if !is_sealed {
        migrate::require_settled(&store).await?;
        let had_one = is_known || dir.join(CREDENTIALS_FILE).try_exists()?;
        // Another control plane may have begun it since.
        let is_begun =
            || async { anyhow::Ok(store.range(ACCOUNTS).await?.entries.is_empty() || state::is_sealed(&store).await?) };
        ensure!(
            !had_one && is_begun().await?,
            "the etcd of --store has lost the records of this service, or is another one. Nothing was changed, and members go on. \
             `cetcd store recover` brings back the newest copy, and `cetcd store migrate --store URL` moves that to an empty etcd"
        );
    }
    let key = match given {
        _ if key_file.try_exists()? => Some(MasterKey::load_present(&key_file)?),
        None if !is_sealed => Some(MasterKey::load_or_create(&key_file)?),
        given => given,
    };
    let advice = format!(
        "all control planes of a store have one master key: put it at {}, or name it with --master-key",
        key_file.display()
    );
    let key = key.with_context(|| format!("the master key is missing; {advice}"))?;
    let sealer = Sealer::new(&key);
    state::seal(&store, &sealer).await?;
    ensure!(state::has_canary_of(&store, &sealer).await?, "the store is sealed with another key; {advice}");
    if !key_file.try_exists()? {
        key.save(&key_file)?;
    }
    if !is_known {
        write_private(&dir.join(CREDENTIALS_OWED_FILE), b"")?;
    }
    remember(dir, Some(settings))?;
    Ok(State { store: Arc::new(store.clone()), sealer, backend: Backend::Shared(store) })
}

/// Whether members that are processes are those of `dir`: the first directory that asks has them. Any other would find none
/// of their data.
pub async fn is_host(store: &dyn Store, dir: &Path) -> Result<bool> {
    let path = dir.join("runtime/host");
    if !path.try_exists()? {
        private_dir(&dir.join("runtime"))?;
        write_private(&path, SystemEntropy.uuid().as_bytes())?;
    }
    let own = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
    store.txn(Txn::new().when(Compare::absent(HOST)).put(HOST, own.clone())).await?;
    Ok(store.get(HOST).await?.is_some_and(|host| host.value == own))
}

/// Writes the records to a file that `cetcd store restore` takes. Answers a revision that it has all of.
pub async fn copy_to(store: &dyn Store, dir: &Path, file: &Path) -> Result<u64> {
    let work = tempfile::tempdir_in(dir).with_context(|| format!("cannot write to {}", dir.display()))?;
    let revision = store.revision().await?;
    state::recover::copy_of(store, work.path(), file, jiff::Timestamp::now()).await?;
    Ok(revision)
}
