//! `cetcd store recover` and `cetcd store restore`. They carry out the plans of [`cetcd_recovery::recover`].

pub mod new_host;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result, anyhow, bail};
use cetcd_backup::{ObjectStore, store::with_prefix};
use cetcd_backup_storage::RecoveredFrom;
use cetcd_cluster::ClusterClient;
use cetcd_container::key_copy::KeyCopy;
use cetcd_core::{Clock, base::clock::SystemClock};
use cetcd_recovery::{
    audit::AuditLogs,
    files::{DiskFiles, HostFiles},
    recover::{
        self as planning, Backend, ChosenCopy, Plan, Planner, Refusal, StoreCondition, Warning, choice::StoreHints,
    },
};
use cetcd_server::{
    command::{Installation, Output, audit},
    copies, inform,
    serve::AUDIT_FILE,
    settings::Settings,
    state::{self, DataDir, shared},
    storage, tenure,
};
use cetcd_service::accounts::ROOT_ACCOUNT;
use cetcd_store::{
    Store,
    seal::{MasterKey, Sealer},
    state::recover,
};

use super::{backup::key_file_of, report::report, source::StoreSelector, wording};

/// What a person has asked of a recovery.
#[derive(Debug, Default)]
pub struct Options {
    /// Further copies to consider.
    pub files: Vec<PathBuf>,
    /// The settings file of the service.
    pub config: Option<PathBuf>,
    /// The file with the master key.
    pub key: Option<PathBuf>,
    /// The store ID or location to recover from.
    pub from: Option<String>,
    /// Whether to continue from the store as it is.
    pub keep_current: bool,
    /// Whether `keep_current` takes the backup storage even from a service that is still running.
    pub force: bool,
    /// Whether to start an empty store if backup storage has nothing that the master key can read.
    pub empty: bool,
}

/// The inputs of a recovery.
struct Recovery {
    /// The command's name in the audit log.
    command: &'static str,
    dir: PathBuf,
    /// The file that `settings` were read from.
    config: Option<PathBuf>,
    settings: Settings,
    storage: Arc<dyn ObjectStore>,
    keys: Vec<PathBuf>,
    work: tempfile::TempDir,
    /// Whether the report ends with the next commands.
    advises: bool,
}

/// Replaces the store with the copy in `file`.
pub async fn restore(
    installation: &Installation<'_>,
    file: &Path,
    key: Option<PathBuf>,
    config: Option<&Path>,
) -> Result<()> {
    let ui = installation.ui;
    let dir = DataDir::claim(&installation.dir)?;
    let keys =
        key.map_or_else(|| [vec![key_file_of(file)], recover::key_paths_in(&dir.path)].concat(), |key| vec![key]);
    let recovery = Recovery::new("store restore", installation, &dir, config, keys)?;
    let files = recovery.files();
    let warn = |warning| wording::warn(ui, warning);
    let choice = recovery.planner(&files, &warn)?.plan_restore(recovery.decrypted(file)?, SystemClock.now()).await;
    let choice = choice.with_context(|| format!("{} cannot be restored; nothing was changed", file.display()))?;
    recovery.replace_store(ui, Some(&choice)).await
}

/// A recovery that the Helm chart's value `store.recover` asks for.
pub(super) struct HelmRecoveryRequest<'a> {
    pub config: Option<&'a Path>,
    /// The file with the master key.
    pub key: &'a Path,
    /// The key of the store record which shows that this request has been handled.
    pub record: &'a str,
    /// The ID of the store to recover.
    pub from: Option<String>,
}

/// Brings back a lost, damaged or rolled-back store from its newest copy.
pub async fn recover(installation: &Installation<'_>, options: Options) -> Result<()> {
    recover_once(installation, options, None, true).await.map(drop)
}

/// Recovers the store, and never starts an empty one. Returns `false`, with nothing changed, if the request was handled
/// before.
pub(super) async fn recover_on_request(
    installation: &Installation<'_>,
    request: &HelmRecoveryRequest<'_>,
) -> Result<bool> {
    let (config, key) = (request.config.map(Path::to_owned), Some(request.key.to_owned()));
    let options = Options { config, key, from: request.from.clone(), ..Options::default() };
    recover_once(installation, options, Some(request.record), true).await
}

/// Recovers the store. Returns `false`, with nothing changed, if the newest copy of the store already has the record
/// `request`. If `advises` is set, the report ends with the next commands.
async fn recover_once(
    installation: &Installation<'_>,
    options: Options,
    request: Option<&str>,
    advises: bool,
) -> Result<bool> {
    let ui = installation.ui;
    let dir = DataDir::claim(&installation.dir)?;
    if let Some(key) = &options.key {
        MasterKey::load_operator_provided(key)?;
    }
    let beside_files = options.files.iter().map(|file| key_file_of(file));
    let keys = options.key.iter().cloned().chain(recover::key_paths_in(&dir.path)).chain(beside_files).collect();
    let mut recovery = Recovery::new("store recover", installation, &dir, options.config.as_deref(), keys)?;
    recovery.advises = advises;
    recovery.keys.extend(recovery.settings.store.master_key.clone());
    recovery.keys.extend(
        KeyCopy::from_settings(&recovery.settings).map(|copy| copy.next_key_file()).filter(|file| file.exists()),
    );
    if let Err(error) = state::finish_key_switch(&dir.path).await {
        inform!(ui, "warning: {error:#}");
    }
    if options.keep_current {
        return recovery.keep_current(ui, options.force).await.map(|()| true);
    }
    let named: Vec<_> = options.files.iter().map(|file| recovery.decrypted(file)).collect::<Result<_>>()?;
    let from = StoreSelector::from_flag(options.from.as_deref(), &recovery.settings, &dir.path)?;
    let volumes = state::members::instances_in(&dir.path);
    let clues = from.clues(&volumes);
    let wanted = planning::Request { named: &named, accepts_empty: options.empty, once: request, clues };
    let mut plan = recovery.plan(ui, wanted).await?;
    // Kubernetes is asked only now, so that no other recovery depends on its API server.
    if matches!(plan, Plan::Refuse(Refusal::SeveralStores(_) | Refusal::SeveralWriters(_))) {
        match state::instances_with_volumes(&dir.path, &recovery.settings).await {
            Ok(volumes) if volumes == clues.volumes => {}
            Ok(volumes) => {
                let clues = StoreHints { volumes: &volumes, ..clues };
                plan = recovery.plan(ui, planning::Request { clues, ..wanted }).await?;
            }
            Err(error) => inform!(ui, "warning: {error:#}"),
        }
    }

    match plan {
        Plan::Intact => inform!(
            ui,
            "there is nothing to recover: the store in {} is intact and its master key is present",
            dir.path.display()
        ),
        Plan::AlreadyHandled => {
            inform!(
                ui,
                "Nothing was recovered: this value of store.recover has already been used. Set it to a new name."
            );
            return Ok(false);
        }
        Plan::Recover(choice) => recovery.recover_from(ui, &choice).await?,
        Plan::StartEmpty => recovery.start_empty(ui).await?,
        Plan::Refuse(refusal) => {
            bail!(wording::refusal_message(refusal, &dir.path, &recovery.location()?, recovery.first_readable_key()))
        }
    }
    Ok(true)
}

impl Recovery {
    fn new(
        command: &'static str,
        installation: &Installation<'_>,
        dir: &DataDir,
        config: Option<&Path>,
        keys: Vec<PathBuf>,
    ) -> Result<Self> {
        let (settings, dir) = (installation.settings(config)?, dir.path.clone());
        let work = tempfile::tempdir_in(&dir).with_context(|| format!("cannot write to {}", dir.display()))?;
        Ok(Self {
            command,
            config: config.map(Path::to_owned),
            storage: storage::open_object_store(&settings, &dir)?,
            settings,
            keys,
            work,
            dir,
            advises: true,
        })
    }

    fn location(&self) -> Result<cetcd_backup::Location> {
        storage::location(&self.settings, &self.dir)
    }

    fn files(&self) -> DiskFiles<'_> {
        DiskFiles { keys: &self.keys, work: self.work.path() }
    }

    fn first_readable_key(&self) -> Option<&Path> {
        self.keys.iter().map(PathBuf::as_path).find(|key| MasterKey::load_operator_provided(key).is_ok())
    }

    fn decrypted(&self, file: &Path) -> Result<PathBuf> {
        self.files().decrypt_if_sealed(file).map_err(|error| anyhow!("{error}; nothing was changed"))
    }

    fn planner<'a>(&'a self, files: &'a dyn HostFiles, warn: &'a dyn Fn(Warning)) -> Result<Planner<'a>> {
        Ok(Planner {
            dir: &self.dir,
            files,
            storage: Arc::clone(&self.storage),
            location: storage::identity(&self.settings, &self.dir)?,
            is_configured: self.settings.backup.url.is_some(),
            warn,
        })
    }

    async fn plan(&self, ui: &dyn Output, request: planning::Request<'_>) -> Result<Plan> {
        let files = self.files();
        let warn = |warning| wording::warn(ui, warning);
        let planner = self.planner(&files, &warn)?;
        let mut present = StoreCondition::Lost;
        if let Ok(state) = state::open_existing(&self.dir).await {
            present = planner.assess_store(&state.store).await?;
            state.close().await?;
        }
        let backend = shared::saved_store_settings(&self.dir)?.map_or(Backend::Sqlite, |etcd| {
            let probe = async move { anyhow::Ok(Store::revision(&shared::connect(&etcd).await?).await?) };
            Backend::Etcd(Box::pin(async { probe.await.map(drop).map_err(|error| format!("{error:#}")) }))
        });
        Ok(planner.plan_recover(present, backend, request).await?)
    }

    async fn recover_from(&self, ui: &dyn Output, choice: &ChosenCopy) -> Result<()> {
        let name = wording::copy_name(&choice.source.store, choice.origin.as_ref());
        inform!(ui, "Recovering from {name}, the newest copy of the store that can be decrypted.");
        if choice.has_read_storage && !std::fs::metadata(self.dir.join(AUDIT_FILE)).is_ok_and(|log| log.len() > 0) {
            let logs = AuditLogs::new(with_prefix(&self.storage, choice.prefix.clone()), &choice.source.identity);
            let logs = logs.download(&self.files().sealers(), self.work.path()).await;
            let logs = logs.context("cannot read the audit log in backup storage, and nothing was changed")?;
            copies::install_audit_logs(&self.dir, &logs)?;
        }
        if !choice.prefix.is_empty() {
            inform!(
                ui,
                "This is the store of a possible clone, and it stays one. If the original is gone for good, start the \
                 service and run `cetcd store claim --all`."
            );
        }
        self.replace_store(ui, Some(choice)).await
    }

    async fn keep_current(&self, ui: &dyn Output, is_forced: bool) -> Result<()> {
        let state = state::open_unguarded(&self.dir).await?;
        let seen = shared::last_incarnation(&self.dir)?;
        let newest = match planning::newest_stored_incarnation(&state.store, &self.storage).await {
            Err(cetcd_recovery::Error::Storage(error)) => {
                return Err(error).context("cannot read the copies in backup storage, and nothing was changed");
            }
            newest => newest?,
        };
        // The service keeps owning the prefix that it leaves, so no other service may be using that prefix.
        let tenure = Box::pin(tenure::load_for_command(&self.settings, &self.dir, &state.store, &state.sealer)).await?;
        if tenure.rights().prefix.is_some() && !is_forced {
            Box::pin(tenure.resolve_ownership()).await.context("nothing was changed")?;
        }

        let configured = storage::identity(&self.settings, &self.dir)?;
        cetcd_backup_storage::ancestry::abandon_other_hosts_branches(state.store.as_ref(), newest).await?;
        planning::keep_current(state.store.as_ref(), &configured, newest.max(seen), is_forced, SystemClock.now())
            .await?;
        audit::record(
            ui,
            &self.dir,
            self.command,
            ROOT_ACCOUNT,
            serde_json::json!({ "KeepCurrent": true, "Force": is_forced }),
        );
        state.close().await?;
        inform!(
            ui,
            "Kept the current store. Its lost changes were not recovered, so deleted or disabled credentials may \
             work again. Check `cetcd account key list` and `cetcd access user list`.\n\
             If a clone has used the storage, its writes may be reported as lost. Do not restore them: accept that loss."
        );
        report(ui, &self.dir, Some(self.storage.as_ref()), self.advises).await
    }

    async fn start_empty(&self, ui: &dyn Output) -> Result<()> {
        let (location, key) = (self.location()?, self.first_readable_key().context("cannot read the master key")?);
        inform!(
            ui,
            "There is no copy of the store in {location}. Starting an empty one with the key in {}.",
            key.display()
        );
        if self.settings.backup.url.is_none() {
            inform!(ui, "If the service kept its backups elsewhere, run this command again with --config FILE.");
        }
        self.replace_store(ui, None).await
    }

    async fn record_recovery(
        &self,
        store: Arc<dyn Store>,
        sealer: &Sealer,
        from: RecoveredFrom,
    ) -> Result<Option<String>> {
        let reader = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
        let backups = storage::open_backups(&self.settings, &self.dir, &store, sealer, reader).await?;
        Ok(backups.mark_store_recovered(from).await?)
    }

    /// Replaces the store with `choice`, or with an empty one, and reports the result.
    async fn replace_store(&self, ui: &dyn Output, choice: Option<&ChosenCopy>) -> Result<()> {
        let (source, key) = (choice.map(|choice| &choice.source), self.first_readable_key());
        let from = choice.map(|choice| RecoveredFrom {
            is_storage: choice.origin.is_some(),
            is_clone: !choice.prefix.is_empty(),
            newest_copy: choice.newest_copy,
        });
        let now = SystemClock.now();
        let stamp = format!("{}-{:03}", now.strftime("%Y%m%dT%H%M%SZ"), now.subsec_millisecond());
        let quarantined = self.dir.join("lost-stores").join(stamp);
        let replaced = choice.map_or(0, |choice| choice.replaced).max(shared::last_incarnation(&self.dir)?);
        if let Some(config) = &self.config {
            cetcd_server::settings::start::record_config_if_none(&self.dir, config)?;
        }

        let mut original = None;
        let prepare = async |store, sealer| {
            let noted = self.record_recovery(Arc::new(store), &sealer, from.unwrap_or_default()).await;
            let failed = |error: anyhow::Error| cetcd_store::Error::Backend {
                doing: "record its recovery",
                source: error.into(),
            };
            noted.map(|copied| original = copied).map_err(failed)
        };
        let moved = recover::replace_store_with(&self.dir, source, key, replaced, &quarantined, prepare).await?;
        if let Some(original) = original.filter(|original| !original.starts_with(cetcd_backup::DATA_DIR_PLACEHOLDER)) {
            inform!(
                ui,
                "The store was written to {original}, so {} is treated as a copy of it. Stop any replication into the \
                 copy. This service will change nothing in the original, and does not stop a service that still uses it. \
                 If the storage was only renamed, run `cetcd store claim --all`.",
                self.location()?
            );
        }
        let from = source.map(|source| source.store.to_string_lossy());
        audit::record(ui, &self.dir, self.command, ROOT_ACCOUNT, serde_json::json!({ "From": from }));
        if shared::saved_store_settings(&self.dir)?.is_some() {
            shared::save_store_settings(&self.dir, None)?;
            inform!(
                ui,
                "The store is now SQLite. Do not start a control plane on the former etcd. To move the store to an empty etcd: \
                 cetcd store migrate --store URL"
            );
        }
        if !moved.is_empty() {
            inform!(ui, "The replaced files are kept in {}.", quarantined.display());
        }
        let home = with_prefix(&self.storage, choice.map_or_default(|choice| choice.prefix.clone()));
        let storage = choice.is_none_or(|choice| choice.has_read_storage).then_some(home.as_ref());
        report(ui, &self.dir, storage, self.advises).await
    }
}
