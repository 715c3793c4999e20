//! Creates or imports the container's instance through the API, and applies a changed password.

use std::{sync::Arc, thread, time::Duration};

use anyhow::{Context, Result, ensure};
use cetcd_core::{base::shell::quote, desired::instance::MAX_RECOMMENDED_QUOTA_BYTES};
use cetcd_etcd::versions::Installer;
use cetcd_server::{
    command::{
        Output,
        password::{self, ROOT_PASSWORD_VARIABLE},
    },
    inform,
    settings::Settings,
};
use serde_json::json;

use super::{
    change::SettingChange,
    commands::{Commands, Import, Session},
    obstacles::StartupProblems,
    old_data,
    progress::{FirstStartProgress, Stage},
    root_password::{self, PasswordRecord},
    source::ImportSource,
    variables::VariableReview,
};

/// Docker may choose any private subnet at each `up`.
const PRIVATE_NETWORKS: &str = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// After this many attempts, the log says why the API cannot be used.
const ATTEMPTS_BEFORE_WARNING: u32 = 600;
/// The pause after a failure to apply a password. It doubles each time, up to [`MAX_RETRY_DELAY`].
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_mins(1);

/// The remaining work of the first start.
pub struct FirstStart {
    ui: Arc<dyn Output>,
    commands: Box<dyn Commands>,
    settings: Settings,
    name: String,
    progress: FirstStartProgress,
    stage: Stage,
    source: Option<ImportSource>,
    review: VariableReview,
    /// Whether `CETCD_ROOT_PASSWORD` has changed since the last start.
    has_new_password: bool,
}

impl FirstStart {
    /// Makes the checks that need no service, so that a refusal leaves no store and no backups behind.
    pub fn plan(
        ui: Arc<dyn Output>,
        commands: Box<dyn Commands>,
        settings: &Settings,
        review: VariableReview,
    ) -> Result<Self> {
        let container = &settings.container;
        let progress = FirstStartProgress::from_settings(settings);
        let stage = progress.read()?;
        ensure!(
            stage != Stage::Importing || container.import.is_some(),
            "an import was not finished, so the instance will not start empty. Set CETCD_CONTAINER_IMPORT again"
        );

        let mut source = None;
        if let Some(path) = container.import.as_ref().filter(|_| stage < Stage::Imported) {
            let checked =
                ImportSource::check(path, container, requested_quota(&review).unwrap_or(MAX_RECOMMENDED_QUOTA_BYTES));
            source = Some(checked.with_context(|| format!("cannot import {}", path.display()))?);
        }

        let has_new_password = record_password(ui.as_ref(), settings);
        let name = container.name.clone().unwrap_or_default();
        Ok(Self { ui, commands, settings: settings.clone(), name, progress, stage, source, review, has_new_password })
    }

    /// Waits for the service, and does what the container's variables ask for.
    pub fn run(self) -> Result<()> {
        self.provide_instance()?;
        if self.has_new_password {
            self.apply_password();
        }
        Ok(())
    }

    /// Creates or imports the instance. If an earlier start has done that, only warns of the settings that have no
    /// effect.
    fn provide_instance(&self) -> Result<()> {
        self.report_variables();
        if self.stage == Stage::Served {
            if let Err(error) = self.progress.write(Stage::Served) {
                inform!(self.ui, "warning: {error:#}");
            }
            let (client, existing) = self.await_service();
            self.warn_of_ignored_settings(client.as_ref(), existing.as_deref());
            return Ok(());
        }

        let (client, existing) = self.await_service();
        match (self.stage, existing) {
            (Stage::Imported, Some(id)) => self.protect_and_open(&id)?,
            // The instance was recovered or deleted, or an earlier start was stopped before it could record it.
            (Stage::New, existing @ Some(_)) | (Stage::Imported, existing) => {
                self.warn_of_ignored_settings(client.as_ref(), existing.as_deref());
            }
            (_, unfinished) => self.create_or_import(client.as_ref(), unfinished)?,
        }
        self.progress.write(Stage::Served)
    }

    /// Retries until root has the variable's value. A failure must not stop an instance that serves, so it only keeps the
    /// container unhealthy.
    fn apply_password(&self) {
        const VARIABLE: &str = ROOT_PASSWORD_VARIABLE;

        let ui = &self.ui;
        inform!(ui, "{VARIABLE} has changed since the last start. Applying it.");

        let mut delay = FIRST_RETRY_DELAY;
        while let Err(error) = self.try_apply_password() {
            inform!(
                ui,
                "warning: the container is unhealthy until {VARIABLE} is applied or removed. Retrying after this error: {error:#}"
            );
            thread::park_timeout(delay);
            delay = MAX_RETRY_DELAY.min(delay * 2);
        }
        inform!(ui, "Authentication is on, and the password of root is the value of {VARIABLE}.");
    }

    fn try_apply_password(&self) -> Result<()> {
        let (client, existing) = self.await_service();
        let id = existing.with_context(|| format!("no instance is named {}", self.name))?;
        let request = root_password::request(&id)?;

        // An earlier start or attempt may have made the same request.
        client.modify_or_join(&id, &request)?;
        // A password also joins tasks of other kinds, such as a restore.
        let is_changing = client.is_changing(&id)?;
        ensure!(!is_changing, "another change of {} has not finished", self.name);

        PasswordRecord::from_settings(&self.settings).settle(request.password.as_deref())
    }

    fn report_variables(&self) {
        let ui = &self.ui;
        let container = &self.settings.container;
        for warning in &self.review.warnings {
            inform!(ui, "warning: {warning}.");
        }
        if !self.review.unneeded.is_empty() {
            inform!(ui, "These variables are not needed, and have no effect: {}.", self.review.unneeded.join(", "));
        }
        if !container.accept.is_empty() && container.import.is_none() {
            inform!(ui, "warning: CETCD_CONTAINER_ACCEPT has no effect without CETCD_CONTAINER_IMPORT.");
        }
    }

    /// Warns of everything that only a first start would have applied or refused.
    fn warn_of_ignored_settings(&self, client: &dyn Session, id: Option<&str>) {
        let ui = &self.ui;
        let name = &self.name;
        let Some(id) = id else {
            return inform!(
                ui,
                "warning: the instance {name} was deleted or renamed, and will not be created again. `cetcd list \
                 --deleted` shows its backups."
            );
        };

        for (_, danger) in &self.review.dangers {
            inform!(ui, "warning: {danger}.");
        }
        if let Some(path) = &self.settings.container.import {
            inform!(
                ui,
                "warning: CETCD_CONTAINER_IMPORT has no effect: {name} exists already, so {} was not imported at this start.",
                path.display()
            );
        } else if let Some(old) = old_data::find(&self.settings, self.review.data_dir.as_deref()) {
            let path = quote(&old.path.to_string_lossy());
            inform!(
                ui,
                "warning: {name} does not use the data of an etcd in {path}. If it was never imported, `cetcd import \
                 {path} --new old --size 1` copies it into another instance."
            );
        }

        for (variable, change) in client.missing_changes(id, &self.review.changes) {
            let flags = change.flags().join(" ");
            inform!(
                ui,
                "warning: {variable} has no effect after the first start. To apply it, run `cetcd settings {id} {flags}`."
            );
        }
    }

    /// Returns a client, and the ID of the instance if it exists.
    fn await_service(&self) -> (Box<dyn Session>, Option<String>) {
        let ask = || {
            let client = self.commands.connect()?;
            let id = client.find_instance(&self.name)?;
            anyhow::Ok((client, id))
        };

        for _ in 0..ATTEMPTS_BEFORE_WARNING {
            if let Ok(found) = ask() {
                return found;
            }
            thread::park_timeout(POLL_INTERVAL);
        }
        loop {
            match ask() {
                Ok(found) => return found,
                Err(error) => inform!(self.ui, "warning: cannot look up the instance {}: {error:#}", self.name),
            }
            thread::park_timeout(POLL_INTERVAL * ATTEMPTS_BEFORE_WARNING);
        }
    }

    /// Creates or imports the instance. `unfinished` is the ID of the instance that an interrupted start left behind.
    fn create_or_import(&self, client: &dyn Session, unfinished: Option<String>) -> Result<()> {
        // A store may exist before the instance does, and the checks before the service started then skipped the
        // first-start problems.
        StartupProblems::check_mounts(&self.settings)?
            .with_first_start_checks(&self.settings, &self.review)?
            .require_none()?;

        let id = match (&self.source, unfinished) {
            (Some(source), unfinished) => {
                unfinished.map(|id| self.delete_unfinished_import(client, &id)).transpose()?;
                self.import(source)?
            }
            (None, None) if self.review.changes.is_empty() => return self.create(client, true).map(drop),
            (None, None) => {
                self.progress.write(Stage::Creating)?;
                self.create(client, false)?
            }
            (None, Some(id)) => id,
        };

        // The instance gets its address only after the stage is recorded. Until then, it cannot have any new data.
        self.configure(&id)?;
        self.progress.write(Stage::Imported)?;
        self.protect_and_open(&id)
    }

    /// Creates the instance and returns its ID. If `is_complete` is false, the instance stays closed to clients.
    fn create(&self, client: &dyn Session, is_complete: bool) -> Result<String> {
        let parameters = json!({
            "Name": self.name,
            "Size": 1,
            "ClientAuth": self.settings.container.client_auth.as_str(),
            "RootPassword": password::new_from_variable(ROOT_PASSWORD_VARIABLE)?,
            "AdvancedSettings": { "SecuritySettings": { "Https": false } },
            "AllowedNetworks": is_complete.then(|| PRIVATE_NETWORKS.split(',').collect::<Vec<_>>()),
            "DeletionProtection": is_complete,
        });

        let id = client.create(&self.name, parameters)?;
        inform!(self.ui, "Creating the instance {} ({id}).", self.name);
        Ok(id)
    }

    /// Imports `source`, and returns the ID of the new instance.
    fn import(&self, source: &ImportSource) -> Result<String> {
        self.progress.write(Stage::Importing)?;

        let installed = cetcd_server::serve::versions(&self.settings)?.installed();
        let import = Import {
            path: &source.path,
            name: &self.name,
            client_auth: self.settings.container.client_auth,
            version: source.compatible_version(installed),
            quota: requested_quota(&self.review),
        };
        // `ImportSource::check` has refused each loss that the settings do not accept.
        self.commands.import_accepting_loss(&import).context("the import failed, and the next start will retry it")?;

        self.await_service().1.context("the imported instance was deleted")
    }

    /// Applies the limits and timers of etcd's variables.
    fn configure(&self, id: &str) -> Result<()> {
        let ui = &self.ui;
        self.commands.await_idle(id)?;

        let changes = self.review.changes.iter();
        let (options, limits): (Vec<_>, Vec<_>) =
            changes.partition(|(_, one)| matches!(one, SettingChange::Option { .. }));
        let mut flags: Vec<String> = limits.iter().flat_map(|(_, change)| change.flags()).collect();
        // An import keeps all history by default.
        if !limits.iter().any(|(_, change)| matches!(change, SettingChange::History(_))) {
            flags.push("--keep-history=auto".to_owned());
        }
        self.commands
            .change_settings(id, &flags)
            .context("cannot apply the limits, and the next start will retry that")?;

        for (variable, option) in options {
            match self.commands.change_settings(id, &option.flags()) {
                // The etcd version of an imported instance may lack the option.
                Err(error) if self.commands.is_refused_setting(&error) => {
                    inform!(ui, "warning: {variable} has no effect: {error:#}");
                }
                result => result?,
            }
        }
        for (variable, change) in &self.review.changes {
            inform!(ui, "{variable} is read as {}.", change.flags().join(" "));
        }
        Ok(())
    }

    fn protect_and_open(&self, id: &str) -> Result<()> {
        self.commands.protect(id)?;
        self.commands.open(id, PRIVATE_NETWORKS)
    }

    /// Deletes the instance of an unfinished import. Its backups are deleted too, so that retries cannot fill the
    /// backup storage.
    fn delete_unfinished_import(&self, client: &dyn Session, id: &str) -> Result<()> {
        ensure!(
            !client.is_open_or_protected(id)?,
            "the import of {id} is recorded as unfinished, but clients may have used it, so it was not replaced. To keep \
             it, delete the file container-instance in the key folder and in the data directory"
        );
        inform!(self.ui, "Replacing {id}, whose import was not finished.");
        client.delete_backups_with_instance(id)?;
        self.commands.delete(id)
    }
}

/// Records this start's password variable, and returns whether it must be applied. This precedes the service, so that
/// the container is never healthy with the old password. A full disk must not stop the start.
fn record_password(ui: &dyn Output, settings: &Settings) -> bool {
    let warn = |error: &anyhow::Error| {
        inform!(ui, "warning: cannot keep track of {ROOT_PASSWORD_VARIABLE}: {error:#}");
    };
    let record = PasswordRecord::from_settings(settings);
    let password = root_password::from_environment();
    let Ok(has_changed) = record.differs_from(password.as_deref()).inspect_err(warn) else { return false };

    let written = if has_changed { record.mark_pending() } else { record.settle(password.as_deref()) };
    if let Err(error) = written {
        warn(&error);
    }
    has_changed
}

/// The quota that etcd's variables ask for, if it is above the default.
fn requested_quota(review: &VariableReview) -> Option<u64> {
    review
        .changes
        .iter()
        .find_map(|(_, change)| if let SettingChange::Quota(bytes) = change { Some(*bytes) } else { None })
}
