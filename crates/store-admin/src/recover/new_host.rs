//! `cetcd store recover --new-host`: turns a fresh installation into the service of a lost host.
//!
//! ```text
//!   check the key, the storage and this host ─ stop ─ set aside ─ install the key and the settings ─ recover ─ start
//! ```
//!
//! Until the recovered store is in place, the directory counts as unused, so a repeated run begins again. Afterwards it
//! only starts the service.

mod package;

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use cetcd_backup::jobs::{self, JobFolder};
use cetcd_core::base::shell::quote;
use cetcd_host::files::write_private;
use cetcd_recovery::{
    fetch,
    files::DiskFiles,
    recover::{
        Refusal, choice,
        writers::{self, Writer},
    },
    tenure::possible_clone_message,
};
use cetcd_server::{
    command::{INSTALLED_CONFIG, Installation, Output},
    inform,
    serve::{ADDRESS_FILE, CREDENTIALS_PENDING_FILE},
    settings::{Settings, kept::KeptSettings},
    state::{DataDir, moved::DataDirProcesses, open_existing, shared},
    storage,
};
use cetcd_store::{
    ownership::{self, ClonePrefix},
    seal::MasterKey,
    state::{
        KEY_FILE, STORE_FILE,
        recover::{self, Source},
        unused,
    },
};
use tokio::runtime::{Builder, Runtime};

use self::package::PackagedService;
use super::Options;
use crate::{
    source::{StoreSelector, location_for_prefix},
    user::{self, User},
    wording,
};

/// Records that this command has cleared the data directory, so that a store there is the recovered one.
const MARKER_FILE: &str = "new-host";
/// The name prefixes of the other files that belong to a store.
const STORE_FILE_PREFIXES: [&str; 5] =
    ["audit.", "settings.sealed", "backup-folders", ADDRESS_FILE, cetcd_server::settings::start::FILE];
const FORMER_SETTINGS_FILE: &str = "former-settings.toml";
const WORK_DIR_PREFIX: &str = "cetcd-new-host-";
const UNFINISHED_MESSAGE: &str =
    "The recovery is unfinished, and the service is stopped. Fix the cause and repeat the command.";
const UNCHANGED_MESSAGE: &str = "Nothing was changed";

struct NewHost<'a> {
    ui: &'a dyn Output,
    dir: PathBuf,
    /// The saved settings.
    config: PathBuf,
    /// The saved master key.
    key: PathBuf,
    package: Option<PackagedService>,
}

/// Recovers a lost host's service on this host. `is_dir_chosen` says whether a person has named the data directory.
/// `is_ready` asks the API of the service in a data directory whether that service is ready.
pub fn run(
    installation: &Installation<'_>,
    is_dir_chosen: bool,
    options: Options,
    is_ready: &dyn Fn(&Path) -> Result<bool>,
) -> Result<()> {
    let ui = installation.ui;
    let host = NewHost::new(installation, is_dir_chosen, &options)?;
    let settings = host.installation().settings(Some(&host.config))?;
    require_startable(&settings, &host.config)?;

    // The runtime owns the pooled connections to the storage, which the recovery may use again.
    let runtime = runtime()?;
    let named = StoreSelector::from_flag(options.from.as_deref(), &settings, &host.dir)?;
    let (stores, writers) = runtime.block_on(host.stores_in_storage(&settings))?;
    if host.has_recovered(&settings, &stores, &named)? {
        inform!(ui, "The store in {} is already recovered. It and its settings were not changed.", host.dir.display());
    } else {
        host.require_unused()?;
        host.require_one_store(&settings, &stores, &writers, &named)?;
        host.stop_service()?;
        host.replace_installation(options, &settings).map_err(|error| anyhow!("{error:#}\n{UNFINISHED_MESSAGE}"))?;
    }

    host.start_service(is_ready)?;
    if let Some(prefix) = runtime.block_on(host.current_clone_prefix(&settings))? {
        inform!(ui, "warning: {}.", possible_clone_message(&prefix));
    }
    Ok(())
}

fn runtime() -> std::io::Result<Runtime> {
    Builder::new_multi_thread().worker_threads(2).enable_all().build()
}

/// Refuses settings with which the recovered service would not start on this host.
fn require_startable(settings: &Settings, config: &Path) -> Result<()> {
    let config = config.display();
    ensure!(
        settings.store.url.is_none(),
        "{config} keeps the store in etcd, where it outlives a host. {UNCHANGED_MESSAGE}. Start `cetcd serve` with these settings \
         and the master key. If that etcd is lost too, remove `store.url` and repeat the command"
    );

    let files = [
        ("tls.cert", &settings.tls.cert),
        ("tls.key", &settings.tls.key),
        ("store.master_key", &settings.store.master_key),
    ];
    for (setting, file) in files {
        if let Some(file) = file.as_ref().filter(|file| !file.exists()) {
            bail!(
                "`{setting}` in {config} names {}, which this host does not have. {UNCHANGED_MESSAGE}. Copy that file here, or \
                 remove the setting",
                file.display()
            );
        }
    }
    Ok(())
}

/// Returns the absolute path of a saved file. It is read more than once, so it cannot be a pipe.
fn resolve_saved_file(path: Option<&Path>, flag: &str) -> Result<PathBuf> {
    let path = path.with_context(|| format!("--new-host needs {flag}"))?;
    let found = fs::metadata(path).with_context(|| format!("cannot read {flag} {}", path.display()))?;
    ensure!(found.is_file(), "{flag} must name a regular file (got {})", path.display());
    Ok(path.canonicalize()?)
}

impl<'a> NewHost<'a> {
    fn new(installation: &Installation<'a>, is_dir_chosen: bool, options: &Options) -> Result<Self> {
        let package = PackagedService::detect(&installation.dir, is_dir_chosen)?;
        let dir = if package.is_some() { package::DATA_DIR.into() } else { std::path::absolute(&installation.dir)? };
        let config = resolve_saved_file(options.config.as_deref(), "--config")?;
        let key = resolve_saved_file(options.key.as_deref(), "--key")?;
        MasterKey::load_operator_provided(&key)?;

        Ok(Self { ui: installation.ui, dir, config, key, package })
    }

    fn installation(&self) -> Installation<'a> {
        Installation { dir: self.dir.clone(), ui: self.ui }
    }

    /// Returns the stores in `backup.url` that the saved key opens, and the writers if clones have used it. Fails if
    /// there is no such store.
    async fn stores_in_storage(&self, settings: &Settings) -> Result<(Vec<Source>, Vec<Writer>)> {
        let location = storage::location(settings, &self.dir)?;
        let objects = storage::open_object_store(settings, &self.dir)?;
        let parent = std::env::temp_dir();
        jobs::remove_abandoned(&parent, WORK_DIR_PREFIX)?;

        let work = JobFolder::create_with_prefix(&parent, WORK_DIR_PREFIX)?;
        let files = DiskFiles { keys: std::slice::from_ref(&self.key), work: work.path() };
        let fetched = fetch::newest_copies(objects.as_ref(), &files).await;
        let writers = writers::find(objects.as_ref(), &files).await;
        work.remove().await;

        let unreadable = || format!("cannot read {location}, and nothing was changed");
        let fetched = fetched.with_context(unreadable)?;
        let writers = writers.with_context(unreadable)?;
        if !writers.is_empty() {
            return Ok((writers.iter().filter_map(|writer| writer.source.clone()).collect(), writers));
        }
        ensure!(
            !fetched.listed.is_empty(),
            "{location} has no copy of a store. {UNCHANGED_MESSAGE}. Check `backup.url` in {}, or finish copying the storage",
            self.config.display()
        );
        ensure!(
            !fetched.opened.is_empty(),
            "the master key {} decrypts no copy of a store in {location}. {UNCHANGED_MESSAGE}. Check `backup.url`. If the key \
             was rotated, pass the newest one",
            self.key.display()
        );
        Ok((fetched.sources_best_first(), writers))
    }

    /// Fails unless one store can be chosen. The recovery makes the same choice, but only after the service was
    /// stopped.
    fn require_one_store(
        &self,
        settings: &Settings,
        stores: &[Source],
        all: &[Writer],
        named: &StoreSelector,
    ) -> Result<()> {
        let clues = named.clues(&[]);
        let refusal = match writers::choose_prefix(all, None, clues) {
            Err(writers) => Refusal::SeveralWriters(writers),
            Ok(prefix) => {
                let there = all.iter().filter(|one| one.prefix == prefix).filter_map(|one| one.source.clone());
                let mut stores = if all.is_empty() && prefix.is_empty() { stores.to_vec() } else { there.collect() };
                recover::sort_best_first(&mut stores);
                match choice::choose_store(&stores, &[], clues) {
                    Ok(_) => return Ok(()),
                    Err(stores) if stores.is_empty() => Refusal::NoCopyThere,
                    Err(stores) if clues.id.is_some() => Refusal::NoSuchStore(stores),
                    Err(stores) => Refusal::SeveralStores(stores),
                }
            }
        };
        bail!(wording::refusal_message(refusal, &self.dir, &storage::location(settings, &self.dir)?, Some(&self.key)))
    }

    /// The service's clone prefix, if the service runs and has left the main backup location to the old host.
    async fn current_clone_prefix(&self, settings: &Settings) -> Result<Option<ClonePrefix>> {
        if DataDirProcesses::find(&self.dir)?.services.is_empty() {
            return Ok(None);
        }

        let state = open_existing(&self.dir).await?;
        let record = ownership::get(state.store.as_ref()).await?;
        state.close().await?;
        Ok(record.clone_prefix_in(&storage::identity(settings, &self.dir)?).cloned())
    }

    /// Whether an earlier run has put one of `stores` in place, and that is the one which is `named`.
    fn has_recovered(&self, settings: &Settings, stores: &[Source], named: &StoreSelector) -> Result<bool> {
        let configured = storage::identity(settings, &self.dir)?;
        let files = DiskFiles { keys: std::slice::from_ref(&self.key), work: &self.dir };
        let present = || recover::find_recoverable_stores(&[self.dir.join(STORE_FILE)], files.keys).sources;
        let is_from = |own: &Source, prefix: &str| {
            let record = writers::ownership_record_of(&files, own).unwrap_or_default();
            let yielded_in = record.clone_prefix_in(&configured).and_then(|prefix| prefix.recovered_from.clone());
            yielded_in.unwrap_or_else(|| record.home_for(&configured)) == location_for_prefix(prefix, &configured)
        };
        let is_meant = |own: &Source| {
            stores.iter().any(|stored| stored.identity == own.identity)
                && named.id.as_ref().is_none_or(|id| *id == own.identity)
                && named.prefix.as_ref().is_none_or(|prefix| is_from(own, prefix))
        };
        Ok(self.dir.join(MARKER_FILE).exists() && present().iter().any(is_meant))
    }

    fn require_unused(&self) -> Result<()> {
        let dir = self.dir.display();
        let unknown = || format!("cannot tell whether the installation in {dir} was used, so it was not replaced");
        let sign = match shared::saved_store_settings(&self.dir).with_context(unknown)? {
            Some(_) => Some("a store in etcd"),
            None => unused::sign_of_use(&self.dir).with_context(unknown)?,
        };

        let Some(sign) = sign else { return Ok(()) };
        bail!(
            "the installation in {dir} is in use: it has {sign}. --new-host replaces only an unused one. {UNCHANGED_MESSAGE}. \
             Recover on another host or into another --data-dir. If you no longer need this installation, stop its \
             service, run `cetcd shutdown` and move the directory away"
        )
    }

    fn stop_service(&self) -> Result<()> {
        if let Some(package) = &self.package {
            package.stop()?;
        }
        // Somebody may have created an instance meanwhile, and its members must keep running.
        self.require_unused().map_err(|error| anyhow!("{error:#}\nIf its service has stopped, start it again."))?;

        let processes = DataDirProcesses::find(&self.dir)?;
        processes.require_unsupervised()?;
        processes.stop().map(drop)
    }

    fn replace_installation(&self, options: Options, settings: &Settings) -> Result<()> {
        let key = MasterKey::load_operator_provided(&self.key)?;
        let user = match &self.package {
            Some(package) => Some(package.prepare_data_dir()?),
            None => User::owner_of(&self.dir),
        };
        user::run_as(user.as_ref(), || self.clear_data_dir(&key))?;

        // Install the settings only now: with them, the unused service could have written to the lost host's storage.
        if let Some(package) = &self.package {
            package.install_settings(self.ui, &self.config)?;
        }

        let options = Options { config: Some(self.settings_file().to_owned()), key: None, ..options };
        let installation = self.installation();
        user::run_as(user.as_ref(), || {
            let runtime = runtime()?;
            runtime.block_on(super::recover_once(&installation, options, None, false))?;
            if let Err(error) = runtime.block_on(self.save_former_settings(settings)) {
                inform!(self.ui, "warning: the lost host's settings could not be saved: {error:#}");
            }
            Ok(())
        })
    }

    /// Writes the settings that the recovered store has kept to a private file, and names those that differ.
    async fn save_former_settings(&self, settings: &Settings) -> Result<()> {
        let state = open_existing(&self.dir).await?;
        let kept = KeptSettings::read(state.store.as_ref(), &state.sealer).await;
        state.close().await?;
        let Some(kept) = kept? else { return Ok(()) };

        let file = self.dir.join(FORMER_SETTINGS_FILE);
        write_private(&file, kept.toml.as_bytes()).with_context(|| format!("cannot write {}", file.display()))?;
        inform!(self.ui, "Saved the lost host's settings as {}. None of them was applied.", file.display());

        let keys: Vec<String> = kept.keys_that_differ(settings)?.into_iter().collect();
        if !keys.is_empty() {
            inform!(self.ui, "warning: these settings differ from the lost host's: {}", keys.join(", "));
        }
        Ok(())
    }

    /// Leaves the data directory with the saved key and no store. A service refuses to start on that.
    fn clear_data_dir(&self, key: &MasterKey) -> Result<()> {
        let dir = DataDir::claim(&self.dir)?;
        self.require_unused()?;

        let mut names = STORE_FILE_PREFIXES.to_vec();
        // The owner may have put the saved key into the directory, and needs it there for a repeated run.
        if self.key.parent() != Some(&dir.path) {
            names.push(KEY_FILE);
        }
        let stamp = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ-%3f");
        let aside = dir.path.join(format!("lost-stores/unused-{stamp}"));
        if unused::set_aside(&dir.path, &names, &aside)? {
            inform!(self.ui, "Moved the unused installation to {}.", aside.display());
        }

        for file in [MARKER_FILE, CREDENTIALS_PENDING_FILE] {
            let path = dir.path.join(file);
            write_private(&path, b"").with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(key.save(dir.path.join(KEY_FILE))?)
    }

    /// The settings that the recovered service runs with.
    fn settings_file(&self) -> &Path {
        if self.package.is_some() { Path::new(INSTALLED_CONFIG) } else { &self.config }
    }

    fn start_service(&self, is_ready: &dyn Fn(&Path) -> Result<bool>) -> Result<()> {
        let ui = self.ui;
        let dir = quote(&self.dir.to_string_lossy());
        let restore = "snapshot restore --all";
        if self.package.as_ref().is_some_and(|package| package.has_systemd) {
            package::start(ui, &|| is_ready(&self.dir))?;
            inform!(ui, "The service is running. To bring back the instances' data, run: sudo cetcd {restore}");
            return Ok(());
        }

        if DataDirProcesses::find(&self.dir)?.services.is_empty() {
            let config = quote(&self.settings_file().to_string_lossy());
            inform!(
                ui,
                "Start the service as the owner of its directory: cetcd serve --data-dir {dir} --config {config}"
            );
        }
        inform!(
            ui,
            "To bring back the instances' data once the service is ready, run: cetcd --data-dir {dir} {restore}"
        );
        Ok(())
    }
}
