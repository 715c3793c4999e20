//! `cetcd store`: the service's own state, on its host: copied while it runs, brought back where it was lost.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use cetcd_core::{Clock, Instance, InstanceId, Status, clock::SystemClock};
use cetcd_gateway::accounts::keys;
use cetcd_store::{
    Store,
    records::{self, INSTANCES},
    seal::MasterKey,
    sqlite::SqliteStore,
    state::{
        CREDENTIALS_FILE, KEY_FILE, STORE_FILE, State,
        recover::{self, Search, Source},
    },
};
use clap::Subcommand;

use super::{
    Global,
    output::{inform, say},
};
use crate::{
    copies, serve,
    settings::{self, Flags},
    state::{self, Backend, DataDir, shared},
    system::write_private,
};

/// The service's own state.
#[derive(Debug, Subcommand)]
pub enum Stores {
    /// Write a copy of the store to FILE, and its master key to FILE.key; the service may run
    Backup {
        /// File to be written; what is there is replaced once the copy is whole
        file: PathBuf,
        /// Write no FILE.key: without a copy of master.key from elsewhere, the copy is worth nothing
        #[arg(long)]
        without_key: bool,
    },
    /// Put the copy in FILE in the place of the store; the service must not run
    Restore {
        /// File that `cetcd store backup` wrote
        file: PathBuf,
        /// File with its master key [default: FILE.key, or the one in the data directory]
        #[arg(long, value_name = "KEYFILE")]
        key: Option<PathBuf>,
    },
    /// Bring a lost or damaged store back from the newest copy that there is; the service must not run
    Recover {
        /// Further copies to be considered, as `cetcd store backup` wrote them
        files: Vec<PathBuf>,
        /// File with the settings of the service, which say where its backups are
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Move all records to the etcd that --store names, or back to SQLite; no service may run
    Migrate {
        /// Move them into the data directory
        #[arg(long, conflicts_with = "url", required_unless_present = "url")]
        to_sqlite: bool,
        #[command(flatten)]
        to: settings::Store,
    },
}

/// Runs one of them.
pub fn run(global: &Global, command: Stores) -> Result<()> {
    let dir = global.data_dir();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        match command {
            Stores::Backup { file, without_key } => backup(&dir, &file, !without_key).await,
            Stores::Restore { file, key } => restore(&dir, &file, key).await,
            Stores::Migrate { to_sqlite, to } => {
                migrate(&dir, (!to_sqlite).then(|| to.or(settings::Store::default()))).await
            }
            Stores::Recover { files, config } => recover(&dir, &files, config.as_deref()).await,
        }
    })
}

/// `FILE.key`.
fn key_file_of(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(".key");
    PathBuf::from(name)
}

async fn backup(dir: &Path, file: &Path, with_key: bool) -> Result<()> {
    let state = state::open_present(dir).await?;
    let revision = match &state.backend {
        Backend::Embedded(State { store, .. }) => {
            let revision = store.copy_to(file).await?;
            // What is found without any file named is as new as this one.
            State::keep_copy(store, dir).await?;
            revision
        }
        Backend::Shared(store) => shared::copy_to(store, dir, file).await?,
    };
    let instances = state.store.range(INSTANCES).await?.entries.len();
    state.close().await?;
    say!("{}", file.display())?;
    inform!("the store at revision {revision}, with {instances} instances; its secrets are sealed");
    if with_key {
        let key = key_file_of(file);
        MasterKey::load_present(dir.join(KEY_FILE))?.save(&key)?;
        say!("{}", key.display())?;
        inform!("the key opens all of them: keep it in another place than the copy");
    }
    inform!("to bring it back: cetcd --data-dir DIR store restore {}", file.display());
    Ok(())
}

async fn migrate(dir: &Path, to: Option<settings::Store>) -> Result<()> {
    let dir = DataDir::claim(dir)?;
    let (from, now) = (state::open_present(&dir.path).await?, SystemClock.now());
    let is_embedded = matches!(from.backend, Backend::Embedded(_));
    let count = if let Some(to) = &to {
        if is_embedded {
            from.store.txn(cetcd_store::Txn::new().delete(shared::HOST)).await?;
            shared::is_host(&from.store, &dir.path).await?;
        }
        cetcd_store::migrate::migrate(&from.store, &shared::connect(to).await?, now).await?
    } else {
        anyhow::ensure!(!is_embedded, "the store of {} is SQLite already", dir.path.display());
        let to = SqliteStore::open(dir.path.join(STORE_FILE))?;
        let count = cetcd_store::migrate::migrate(&from.store, &to, now).await?;
        to.close().await?;
        count
    };
    shared::remember(&dir.path, to.as_ref())?;
    // It is of the former store, and `recover` would take it for newer than those to come.
    std::fs::remove_file(recover::kept_copy(&dir.path)).ok();
    from.close().await?;
    inform!("{count} records were moved, and the former store is not served any more. Start `cetcd serve`");
    if to.is_some() {
        inform!("other control planes need the same --store, and a copy of {}", dir.path.join(KEY_FILE).display());
    }
    Ok(())
}

async fn restore(dir: &Path, file: &Path, key: Option<PathBuf>) -> Result<()> {
    let dir = DataDir::claim(dir)?;
    let keys = match key {
        Some(key) => vec![key],
        None => [vec![key_file_of(file)], recover::keys_in(&dir.path)].concat(),
    };
    let found = recover::search(&[file.to_owned()], &keys);
    for (path, reason) in &found.useless {
        inform!("{}: {reason}", path.display());
    }
    let source = found.sources.first();
    let source = source.with_context(|| format!("{} cannot be brought back; nothing was changed", file.display()))?;
    put_in_place(&dir.path, Some(source), None).await?;
    report(&dir.path).await
}

async fn recover(dir: &Path, files: &[PathBuf], config: Option<&Path>) -> Result<()> {
    let dir = DataDir::claim(dir)?;
    if files.is_empty()
        && let Ok(state) = state::open_present(&dir.path).await
    {
        state.close().await?;
        inform!("nothing is lost: the store in {} is whole, and its key is there", dir.path.display());
        return Ok(());
    }
    if let Some(etcd) = shared::remembered(&dir.path)?.filter(|_| files.is_empty()) {
        let unknown =
            "the store may not be lost, and nothing was changed. If it is, name a copy, or recover in a new --data-dir";
        shared::connect(&etcd).await?.revision().await.context(unknown)?;
    }
    let settings = serve::settings(config, Flags { data_dir: Some(dir.path.clone()), ..Flags::default() })?;
    let fetched = tempfile::tempdir_in(&dir.path).context("cannot make a folder for copies")?;
    let mut keys = recover::keys_in(&dir.path);
    keys.extend(files.iter().map(|file| key_file_of(file)));
    keys.extend(settings.store.master_key.clone());
    // Beside a store in etcd, the database in the data directory is what a migration left.
    let own = if shared::remembered(&dir.path)?.is_some() {
        vec![recover::kept_copy(&dir.path)]
    } else {
        recover::stores_in(&dir.path)
    };
    let mut found = recover::search(&[own, files.to_vec()].concat(), &keys);
    if found.sources.is_empty() {
        // Older than what is here, if anything is: only where nothing is.
        match copies::fetch(&settings, &dir.path, fetched.path()).await {
            Ok(stored) => {
                let Search { sources, useless } = recover::search(&stored, &keys);
                found.sources = sources;
                found.useless.extend(useless);
            }
            Err(error) => inform!("the copies beside the backups cannot be read: {error:#}"),
        }
    }
    for (path, reason) in &found.useless {
        inform!("{} is of no use: {reason}", path.display());
    }
    if let Some(source) = found.sources.first() {
        inform!("the newest that opens is {}, at revision {}", source.store.display(), source.revision);
        put_in_place(&dir.path, Some(source), None).await?;
    } else {
        let key = keys.iter().find(|key| MasterKey::load_present(key).is_ok());
        let Some(key) = key else {
            bail!(
                "nothing in {} can be brought back: there is no copy of the store with its master key. Name one: \
                 `cetcd store recover FILE`, with its key in FILE.key. Nothing was changed, and members go on",
                dir.path.display()
            )
        };
        inform!("there is no copy of the store; an empty one begins, under the key in {}", key.display());
        put_in_place(&dir.path, None, Some(key)).await?;
        inform!("`cetcd snapshot adopt ID` makes the backups of an instance known again, from which a new one is made");
    }
    report(&dir.path).await
}

async fn put_in_place(dir: &Path, source: Option<&Source>, key: Option<&Path>) -> Result<()> {
    let now = SystemClock.now();
    let stamp = format!("{}-{:03}", now.strftime("%Y%m%dT%H%M%SZ"), now.subsec_millisecond());
    let quarantined = dir.join("lost-stores").join(stamp);
    let moved = recover::put_in_place(dir, source, key, &quarantined).await?;
    if shared::remembered(dir)?.is_some() {
        shared::remember(dir, None)?;
        inform!(
            "the store is SQLite now, and no control plane may run on the former etcd; `cetcd store migrate --store URL` moves it to an empty one"
        );
    }
    if !moved.is_empty() {
        inform!("what was there is kept in {}", quarantined.display());
    }
    Ok(())
}

/// Sees to it that the service has credentials, and prints what is known again and what is not.
async fn report(dir: &Path) -> Result<()> {
    let state = state::open_present(dir).await?;
    let store: &dyn Store = &state.store;
    let credentials = std::fs::read_to_string(dir.join(CREDENTIALS_FILE)).unwrap_or_default();
    let keys = keys::list_keys(store).await?;
    if !keys.iter().any(|key| credentials.contains(&key.secret_id)) {
        // The next start writes them.
        write_private(&dir.join(serve::CREDENTIALS_OWED_FILE), b"")?;
    }
    let mut known = Vec::new();
    for entry in store.range(INSTANCES).await?.entries {
        let instance: Instance = records::decode(&entry)?.value;
        let status: Option<records::Record<Status>> = records::get(store, &records::status_key(&instance.id)).await?;
        let status = status.map(|status| status.value).unwrap_or_default();
        let recorded: Vec<u32> = status.members.iter().map(|m| m.ordinal).collect();
        let found = members_of(dir, &instance.id);
        say!("{}  {}", instance.id, instance.spec.name)?;
        if status.may_have_formed && !instance.spec.deleting {
            inform!("  it was being created when the copy was made; that goes on, unless clients used it since");
        }
        if found != recorded && instance.spec.kubernetes.is_none() {
            inform!(
                "  its members changed after the copy was made: {recorded:?} are on record, and {found:?} in {}/runtime/members/{}. \
                 None is removed for that; `cetcd get {1}` says what does not fit",
                dir.display(),
                instance.id
            );
        }
        known.push(instance.id);
    }
    for id in all_with_members(dir).iter().filter(|id| !known.contains(id)) {
        inform!(
            "{id} is not in the store: it was made after the copy. Its members go on and are left alone; their data is in \
             {}/runtime/members/{id}",
            dir.display()
        );
    }
    state.close().await?;
    inform!("{} instances are known; start `cetcd serve`, which takes their members over as they run", known.len());
    Ok(())
}

fn names(path: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}

fn all_with_members(dir: &Path) -> Vec<InstanceId> {
    let ids = names(&dir.join("runtime/members")).into_iter().filter_map(|name| InstanceId::parse(&name));
    ids.filter(|id| !members_of(dir, id).is_empty()).collect()
}

fn members_of(dir: &Path, id: &InstanceId) -> Vec<u32> {
    let found = names(&dir.join("runtime/members").join(id.as_str()));
    let mut ordinals: Vec<u32> = found.iter().filter_map(|name| name.parse().ok()).collect();
    ordinals.sort_unstable();
    ordinals
}
