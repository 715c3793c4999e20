//! `cetcd store recover` and `cetcd store restore`. Both read everything that they need before they change anything.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_backup::ObjectStore;
use cetcd_cluster::ClusterClient;
use cetcd_controller::backups::{RecoveredFrom, STILL_RUNNING};
use cetcd_core::{Clock, clock::SystemClock};
use cetcd_recovery::{StoreCopies, audit::AuditLogs, copies::StoredCopy};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    Store, migrate,
    ownership::{self, Succession},
    seal::{MasterKey, Sealer},
    state::recover::{self, Source},
};

use super::{key_file_of, report::report};
use crate::{Global, audit, output::inform};
use cetcd_server::{
    copies::{self, fetch},
    serve::AUDIT_FILE,
    settings::Settings,
    state::{self, DataDir, shared},
    storage,
};

/// Restores a named copy.
#[derive(Debug, clap::Args)]
pub struct Restore {
    /// File that `cetcd store backup` wrote, or a copy downloaded from backup storage
    file: PathBuf,
    /// File with its master key [default: FILE.key, or the one in the data directory]
    #[arg(long, value_name = "KEYFILE")]
    key: Option<PathBuf>,
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Recovers from the newest copy.
#[derive(Debug, clap::Args)]
pub struct Recover {
    /// Further copies to consider, as `cetcd store backup` wrote them
    files: Vec<PathBuf>,
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// File with the master key [default: the one in the data directory]
    #[arg(long, value_name = "KEYFILE")]
    key: Option<PathBuf>,
    /// Continue from the store as it is, although it was rolled back or superseded; newer changes are lost
    #[arg(long, conflicts_with_all = ["files", "key", "empty"])]
    keep_current: bool,
    /// Start an empty store if backup storage holds nothing that the master key can read
    #[arg(long)]
    empty: bool,
}

/// What a recovery works with.
struct Recovery {
    /// The command's name in the audit log.
    command: &'static str,
    dir: PathBuf,
    settings: Settings,
    storage: Arc<dyn ObjectStore>,
    keys: Vec<PathBuf>,
    work: tempfile::TempDir,
}

pub(super) async fn restore(global: &Global, Restore { file, key, config }: Restore) -> Result<()> {
    let dir = DataDir::claim(&global.data_dir())?;
    let keys = key.map_or_else(|| [vec![key_file_of(&file)], recover::keys_in(&dir.path)].concat(), |key| vec![key]);
    let recovery = Recovery::new("store restore", global, &dir, config.as_deref(), keys)?;
    let source = recovery.search(&[fetch::decrypted(&file, &recovery.keys, recovery.work.path())?]);
    let source =
        source.first().with_context(|| format!("{} cannot be restored; nothing was changed", file.display()))?;
    let stored = cetcd_recovery::copies::list_all(recovery.storage.as_ref()).await;
    if let Err(error) = &stored {
        inform!("warning: cannot read backup storage: {error}");
    }
    let own = recover::search(&recover::stores_in(&dir.path), &recovery.keys).sources;
    let listed = stored.as_deref().unwrap_or_default();
    let mut replaced = newest_incarnation(source, &own, listed);
    if !listed.iter().any(|copy| copy.identity == source.identity) {
        // The service's storage is unknown or unreachable, and may hold copies of an earlier recovery. Incarnations are
        // numbered by their start time, so this replaces all of them.
        replaced = replaced.max(SystemClock.now().as_second().try_into().unwrap_or_default());
    }
    recovery.put_in_place(Some((source, circumstances(source, &own, listed))), None, replaced).await?;
    report(&dir.path, stored.is_ok().then_some(recovery.storage.as_ref())).await
}

/// A recovery that the Helm chart's value `store.recover` asks for.
pub(super) struct Request<'a> {
    pub config: Option<&'a Path>,
    /// The file with the master key.
    pub key: &'a Path,
    /// The key that a store has once this request has been handled.
    pub record: &'a str,
}

pub(super) async fn recover(global: &Global, options: Recover) -> Result<()> {
    recover_once(global, options, None).await.map(drop)
}

/// Recovers the store, and never starts an empty one. Returns `false`, with nothing changed, if the request was handled before.
pub(super) async fn on_request(global: &Global, request: &Request<'_>) -> Result<bool> {
    let (config, key) = (request.config.map(Path::to_owned), Some(request.key.to_owned()));
    let options = Recover { files: Vec::new(), config, key, keep_current: false, empty: false };
    recover_once(global, options, Some(request.record)).await
}

/// Returns `false` if the newest copy has the key `request`.
async fn recover_once(global: &Global, options: Recover, request: Option<&str>) -> Result<bool> {
    let dir = DataDir::claim(&global.data_dir())?;
    if let Some(key) = &options.key {
        MasterKey::load_given(key)?;
    }
    let beside_files = options.files.iter().map(|file| key_file_of(file));
    let keys = options.key.iter().cloned().chain(recover::keys_in(&dir.path)).chain(beside_files).collect();
    let mut recovery = Recovery::new("store recover", global, &dir, options.config.as_deref(), keys)?;
    recovery.keys.extend(recovery.settings.store.master_key.clone());
    if let Err(error) = state::finish_key_switch(&dir.path).await {
        inform!("warning: {error:#}");
    }
    if options.keep_current {
        return recovery.keep_current().await.map(|()| true);
    }
    let is_outdated = recovery.is_outdated().await?;
    if options.files.is_empty() && !is_outdated && recovery.is_intact().await? {
        inform!(
            "there is nothing to recover: the store in {} is intact and its master key is present",
            dir.path.display()
        );
        return Ok(true);
    }
    let etcd = shared::remembered(&dir.path)?;
    if let Some(etcd) = etcd.as_ref().filter(|_| options.files.is_empty()) {
        let unknown = "cannot tell whether the store is lost, so nothing was changed. If it is lost, restore a copy \
                       with `cetcd store restore FILE`, or recover in a new --data-dir";
        cetcd_store::Store::revision(&shared::connect(etcd).await?).await.context(unknown)?;
    }
    // Beside a store in etcd, the database in the data directory is what a migration left.
    let mut files = if etcd.is_some() { vec![recover::kept_copy(&dir.path)] } else { recover::stores_in(&dir.path) };
    if is_outdated {
        files.clear();
    }
    let own = recover::search(&files, &recovery.keys).sources;
    for file in &options.files {
        files.push(fetch::decrypted(file, &recovery.keys, recovery.work.path())?);
    }
    let fetched = match fetch::copies(recovery.storage.as_ref(), &recovery.keys, recovery.work.path()).await {
        Ok(fetched) => Some(fetched),
        // A host with SQLite has its newest copy itself. With etcd, another replica may have uploaded a newer one.
        Err(error)
            if (etcd.is_none() || !options.files.is_empty())
                && !recover::search(&files, &recovery.keys).sources.is_empty() =>
        {
            inform!("warning: cannot read backup storage, so only the copies on this host are considered: {error:#}");
            None
        }
        Err(error) => {
            bail!("cannot read the copies of the store in {}, and nothing was changed: {error:#}", recovery.location()?)
        }
    };
    let storage = fetched.is_some().then_some(recovery.storage.as_ref());
    let fetched = fetched.unwrap_or_default();
    for copy in &fetched.skipped {
        inform!("warning: {} is damaged or needs another master key", copy.name);
    }
    files.extend(fetched.files.iter().map(|(_, file)| file.clone()));
    let sources = recovery.search(&files);
    let Some(source) = sources.first() else {
        ensure!(
            request.is_none(),
            "{} has {} copies of a store, and none that the master key decrypts. Nothing was changed. Check the \
             values backup.url and masterKeySecret. If no copy is left, unset store.recover",
            recovery.location()?,
            fetched.listed.len()
        );
        recovery.start_empty(&fetched.listed, options.empty).await?;
        return report(&dir.path, storage).await.map(|()| true);
    };
    if request.map_or(Ok(false), |key| source.contains(key))? {
        inform!("Nothing was recovered: this value of store.recover has already been used. Set it to a new name.");
        return Ok(false);
    }
    let name = |source: &Source| match fetched.files.iter().find(|(_, file)| *file == source.store) {
        Some((copy, _)) => format!("{} of {}", copy.name, copy.modified_at.strftime("%Y-%m-%d %H:%M:%S UTC")),
        None => source.store.display().to_string(),
    };
    inform!("Recovering from {}, the newest copy of the store that can be decrypted.", name(source));
    for other in sources.iter().filter(|other| other.identity != source.identity && other.is_used) {
        inform!(
            "warning: the master key also decrypts {}, a copy of another store. To restore that copy instead, run \
             `cetcd store restore FILE`",
            name(other)
        );
    }
    let mut audit_logs = Vec::new();
    if storage.is_some() && !std::fs::metadata(dir.path.join(AUDIT_FILE)).is_ok_and(|log| log.len() > 0) {
        let logs = AuditLogs::new(Arc::clone(&recovery.storage), &source.identity);
        let downloaded = logs.download(&fetch::sealers(&recovery.keys), recovery.work.path()).await;
        audit_logs = downloaded.context("cannot read the audit log in backup storage, and nothing was changed")?;
    }
    copies::put_audit_logs(&dir.path, &audit_logs)?;
    let is_storage = fetched.files.iter().any(|(_, file)| *file == source.store);
    let from = RecoveredFrom { is_storage, ..circumstances(source, &own, &fetched.listed) };
    recovery.put_in_place(Some((source, from)), None, newest_incarnation(source, &sources, &fetched.listed)).await?;
    report(&dir.path, storage).await.map(|()| true)
}

/// `own` are the copies in the data directory. If one of them has run here, the earlier service is known to be stopped.
fn circumstances(source: &Source, own: &[Source], stored: &[StoredCopy]) -> RecoveredFrom {
    let has_run_here = |copy: &Source| {
        let is_unsettled = copy.ownership().is_ok_and(|record| record.recovery.is_some_and(|earlier| earlier.must_ask));
        copy.identity == source.identity && !is_unsettled
    };
    let newest = stored.iter().find(|copy| copy.identity == source.identity);
    RecoveredFrom {
        is_storage: false,
        is_other_host: !own.iter().any(has_run_here),
        newest_copy: newest.map(|copy| copy.generation.unwrap_or_default()),
    }
}

/// The highest incarnation that the store of `source` is known to have had.
fn newest_incarnation(source: &Source, others: &[Source], stored: &[StoredCopy]) -> u64 {
    let local = others.iter().filter(|other| other.identity == source.identity).map(|other| other.position.incarnation);
    let stored = stored.iter().filter(|copy| copy.identity == source.identity).filter_map(|copy| copy.generation);
    local.chain(stored.map(|generation| generation.incarnation)).max().unwrap_or_default()
}

impl Recovery {
    fn new(
        command: &'static str,
        global: &Global,
        dir: &DataDir,
        config: Option<&Path>,
        keys: Vec<PathBuf>,
    ) -> Result<Self> {
        let (settings, dir) = (global.settings(config)?, dir.path.clone());
        let work = tempfile::tempdir_in(&dir).with_context(|| format!("cannot write to {}", dir.display()))?;
        Ok(Self { command, storage: storage::storage(&settings, &dir)?, settings, keys, work, dir })
    }

    fn location(&self) -> Result<cetcd_backup::Location> {
        storage::location(&self.settings, &self.dir)
    }

    /// The usable copies among `files`, the best first. Prints why the others are not usable.
    fn search(&self, files: &[PathBuf]) -> Vec<Source> {
        let found = recover::search(files, &self.keys);
        for (path, reason) in &found.useless {
            inform!("warning: cannot use {}: {reason}", path.display());
        }
        found.sources
    }

    /// Whether the store was recovered, has not been served since, and backup storage has received a newer copy meanwhile.
    async fn is_outdated(&self) -> Result<bool> {
        let Ok(state) = state::open_present(&self.dir).await else { return Ok(false) };
        let record = ownership::get(state.store.as_ref()).await?;
        let stored = StoreCopies::new(Arc::clone(&state.store), Arc::clone(&self.storage));
        let unserved = record.recovery.as_ref().filter(|recovery| recovery.must_ask && recovery.asked.is_none());
        let is_outdated = match unserved {
            Some(recovery) => stored.list().await?.first().and_then(|copy| copy.generation) > recovery.newest_copy,
            None => false,
        };
        state.close().await?;
        ensure!(
            record.rights(&storage::identity(&self.settings, &self.dir)?).succession != Succession::Yielded,
            "nothing was changed: {STILL_RUNNING}. To recover the newest state instead, use an empty data directory"
        );
        Ok(is_outdated)
    }

    /// Whether the store opens and backup storage has nothing better.
    async fn is_intact(&self) -> Result<bool> {
        let Ok(state) = state::open_present(&self.dir).await else { return Ok(false) };
        let is_intact = match StoreCopies::new(Arc::clone(&state.store), Arc::clone(&self.storage)).check().await {
            Err(cetcd_recovery::Error::Behind(_) | cetcd_recovery::Error::Superseded(_)) => false,
            Err(error) => {
                inform!("warning: cannot check for a newer copy in backup storage: {error}");
                true
            }
            // An earlier attempt with the wrong settings may have started an empty store under this key.
            Ok(()) if !recover::is_used(state.store.as_ref()).await? => {
                let identity = cetcd_store::state::identity(&state.store).await?;
                let fetched = fetch::copies(self.storage.as_ref(), &self.keys, self.work.path()).await?;
                let files: Vec<_> = fetched.files.into_iter().map(|(_, file)| file).collect();
                !recover::search(&files, &self.keys)
                    .sources
                    .iter()
                    .any(|other| other.identity != identity && other.is_used)
            }
            Ok(()) => true,
        };
        state.close().await?;
        Ok(is_intact)
    }

    async fn keep_current(&self) -> Result<()> {
        let state = state::open_unguarded(&self.dir).await?;
        migrate::require_settled(state.store.as_ref()).await?;
        let stored = StoreCopies::new(Arc::clone(&state.store), Arc::clone(&self.storage)).list().await;
        let stored = stored.context("cannot read the copies in backup storage, and nothing was changed")?;
        let newest = stored.first().and_then(|copy| copy.generation).unwrap_or_default().incarnation;
        recover::keep_current(
            state.store.as_ref(),
            newest.max(shared::last_incarnation(&self.dir)?),
            SystemClock.now(),
        )
        .await?;
        ownership::update(state.store.as_ref(), &ownership::Ownership::insist).await?;
        audit::record(&self.dir, self.command, ROOT_ACCOUNT, serde_json::json!({ "KeepCurrent": true }));
        state.close().await?;
        inform!(
            "Kept the current store. Its lost changes were not recovered, so deleted or disabled credentials may \
             work again. Check `cetcd account key list` and `cetcd access user list`."
        );
        report(&self.dir, Some(self.storage.as_ref())).await
    }

    /// Starts an empty store, unless that would hide a wrong key or a wrong location.
    async fn start_empty(&self, listed: &[StoredCopy], is_wanted: bool) -> Result<()> {
        let Some(key) = self.keys.iter().find(|key| MasterKey::load_given(key).is_ok()) else {
            bail!(
                "there is no master key in {}, so nothing can be recovered. Name it with --key KEYFILE. Nothing was changed, and \
                 clusters keep serving",
                self.dir.display()
            )
        };
        let location = self.location()?;
        let next = "Nothing was changed. To start an empty store anyway, add --empty";
        if !is_wanted {
            ensure!(
                listed.is_empty(),
                "{location} has {} copies of a store, but the master key {} decrypts none of them. If the master key \
                 was rotated, pass the newest key with --key KEYFILE. {next}",
                listed.len(),
                key.display()
            );
            let sealers = fetch::sealers(&self.keys);
            ensure!(
                self.settings.backup.url.is_none()
                    || !fetch::instances_with_backups(self.storage.as_ref(), &sealers).await?.is_empty(),
                "nothing to recover was found in {location}: it has neither a copy of the store nor a snapshot that the \
                 master key {} can decrypt. Check the bucket and the prefix in `backup.url`. {next}",
                key.display()
            );
        }
        inform!(
            "There is no copy of the store in {location}. Starting an empty one with the key in {}.",
            key.display()
        );
        if self.settings.backup.url.is_none() {
            inform!("If the service kept its backups elsewhere, run this command again with --config FILE.");
        }
        self.put_in_place(None, Some(key), 0).await
    }

    async fn note_recovery(
        &self,
        store: Arc<dyn Store>,
        sealer: &Sealer,
        from: RecoveredFrom,
    ) -> Result<Option<String>> {
        let reader = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
        let backups = storage::backups(&self.settings, &self.dir, &store, sealer, reader).await?;
        Ok(backups.note_recovery(from).await?)
    }

    async fn put_in_place(
        &self,
        source: Option<(&Source, RecoveredFrom)>,
        key: Option<&Path>,
        replaced: u64,
    ) -> Result<()> {
        let (source, from) = source.unzip();
        let now = SystemClock.now();
        let stamp = format!("{}-{:03}", now.strftime("%Y%m%dT%H%M%SZ"), now.subsec_millisecond());
        let quarantined = self.dir.join("lost-stores").join(stamp);
        let replaced = replaced.max(shared::last_incarnation(&self.dir)?);
        let mut original = None;
        let prepare = async |store, sealer| {
            let noted = self.note_recovery(Arc::new(store), &sealer, from.unwrap_or_default()).await;
            let failed = |error: anyhow::Error| cetcd_store::Error::Backend {
                doing: "record its recovery",
                source: error.into(),
            };
            noted.map(|copied| original = copied).map_err(failed)
        };
        let moved = recover::put_in_place_with(&self.dir, source, key, replaced, &quarantined, prepare).await?;
        if let Some(original) = original.filter(|original| !original.starts_with(cetcd_backup::DATA_DIR)) {
            inform!(
                "The store was written to {original}, so {} is treated as a copy of it. Stop any replication into the \
                 copy. This service will change nothing in the original, and does not stop a service that still uses it. \
                 If the storage was only renamed, run `cetcd store claim --all`.",
                self.location()?
            );
        }
        let from = source.map(|source| source.store.to_string_lossy());
        audit::record(&self.dir, self.command, ROOT_ACCOUNT, serde_json::json!({ "From": from }));
        if shared::remembered(&self.dir)?.is_some() {
            shared::remember(&self.dir, None)?;
            inform!(
                "The store is now SQLite. Do not start a control plane on the former etcd. To move the store to an empty etcd: \
                 cetcd store migrate --store URL"
            );
        }
        if !moved.is_empty() {
            inform!("The replaced files are kept in {}.", quarantined.display());
        }
        Ok(())
    }
}
