//! Creates or imports the container's instance through the API.

use std::{thread, time::Duration};

use anyhow::{Context, Result, ensure};
use cetcd_api::actions::{DescribeEtcdInternetRequest, ModifyEtcdAttributeRequest};
use cetcd_client::Document;
use cetcd_etcd::versions::Installer;
use cetcd_server::settings::{ContainerAuth, Settings};
use clap::Parser;
use serde_json::json;

use super::{
    progress::{Progress, Stage},
    source::Source,
};
use crate::{Arguments, Global, auth, client::Client, create, names, output::inform, password};

/// Docker may choose any private subnet at each `up`.
const PRIVATE_NETWORKS: &str = "10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,100.64.0.0/10";
/// How long each step of an import may take.
const STEP_TIMEOUT: &str = "1h";
const POLL_EVERY: Duration = Duration::from_millis(100);
/// After this many attempts, the log says why the API cannot be used.
const QUIET_ATTEMPTS: u32 = 600;

/// The remaining work of the first start.
pub struct FirstStart {
    global: Global,
    settings: Settings,
    name: String,
    progress: Progress,
    stage: Stage,
    source: Option<Source>,
}

impl FirstStart {
    /// Makes the checks that need no service, so that a refusal leaves no store and no backups behind.
    pub fn plan(global: &Global, settings: &Settings) -> Result<Self> {
        let container = &settings.container;
        let progress = Progress::of(settings);
        let stage = progress.read()?;

        let mut source = None;
        if stage < Stage::Imported {
            require_matching_password(container.client_auth)?;
            ensure!(
                stage == Stage::New || container.import.is_some(),
                "an import was not finished, so the instance will not start empty. Set CETCD_CONTAINER_IMPORT again"
            );
            if let Some(path) = &container.import {
                let checked = Source::check(path, container);
                source = Some(checked.with_context(|| format!("cannot import {}", path.display()))?);
            }
        }

        let global = Global { data_dir: Some(settings.data_dir.clone()), endpoint: None, yes: true, ..global.clone() };
        let name = container.name.clone().unwrap_or_default();
        Ok(Self { global, settings: settings.clone(), name, progress, stage, source })
    }

    /// Waits for the service, and does the work. Once the instance has served, this only reports its loss.
    pub fn run(self) -> Result<()> {
        if self.stage == Stage::Served {
            self.report();
            return Ok(());
        }

        let (client, existing) = self.await_service();
        match (self.stage, &self.source, existing) {
            (Stage::New, None, None) => self.create(&client)?,
            (Stage::New | Stage::Importing, Some(source), None) => self.import(source)?,
            (Stage::Importing, Some(source), Some(unfinished)) => {
                self.discard(&client, &unfinished)?;
                self.import(source)?;
            }
            (Stage::Imported, _, Some(_)) => self.open()?,
            (Stage::New, Some(source), Some(_)) => {
                inform!("warning: {} exists already, so {} was not imported.", self.name, source.path.display());
            }
            // An earlier start created it, and was stopped before it could record that.
            _ => {}
        }
        self.progress.write(Stage::Served)
    }

    fn report(&self) {
        if let Err(error) = self.progress.write(Stage::Served) {
            inform!("warning: {error:#}");
        }
        if self.await_service().1.is_none() {
            inform!(
                "warning: the instance {} was deleted or renamed, and will not be created again. `cetcd list --deleted` \
                 shows its backups.",
                self.name
            );
        }
    }

    /// Returns a client, and the ID of the instance if it exists.
    fn await_service(&self) -> (Client, Option<String>) {
        let ask = || {
            let client = Client::open(&self.global)?;
            let all = names::instances(&client)?;
            let id = all.iter().find(|one| one.name == self.name).map(|one| one.instance_id.clone());
            anyhow::Ok((client, id))
        };

        for _ in 0..QUIET_ATTEMPTS {
            if let Ok(found) = ask() {
                return found;
            }
            thread::park_timeout(POLL_EVERY);
        }
        loop {
            match ask() {
                Ok(found) => return found,
                Err(error) => inform!("warning: cannot look up the instance {}: {error:#}", self.name),
            }
            thread::park_timeout(POLL_EVERY * QUIET_ATTEMPTS);
        }
    }

    fn create(&self, client: &Client) -> Result<()> {
        let parameters = json!({
            "Name": self.name,
            "Size": 1,
            "ClientAuth": self.settings.container.client_auth.as_str(),
            "RootPassword": password::new_from_variable(auth::VARIABLE)?,
            "AdvancedSettings": { "SecuritySettings": { "Https": false } },
            "AllowedNetworks": PRIVATE_NETWORKS.split(',').collect::<Vec<_>>(),
            "DeletionProtection": true,
        });
        let request = create::completed(client, Document::new(serde_json::from_value(parameters)?))?;

        let reply = client.call(&request).with_context(|| format!("cannot create the instance {}", self.name))?;
        inform!("Creating the instance {} ({}).", self.name, reply.instance_id);
        Ok(())
    }

    /// The instance gets its address only after the stage is recorded. Until then, it cannot have any new data.
    fn import(&self, source: &Source) -> Result<()> {
        self.progress.write(Stage::Importing)?;

        let path = source.path.to_string_lossy();
        let installed = cetcd_server::serve::versions(&self.settings)?.installed();
        let version = source.reader(installed).map(|version| format!("--version={version}"));
        let mut words = vec!["import", &path, "--new", &self.name, "--timeout", STEP_TIMEOUT];
        words.extend(["--size", "1", "--no-tls", "--client-auth", self.settings.container.client_auth.as_str()]);
        words.extend(version.as_deref());
        self.command(&words).context("the import failed, and the next start will retry it")?;
        self.command(&["settings", &self.name, "--keep-history", "auto", "--timeout", STEP_TIMEOUT])?;

        self.progress.write(Stage::Imported)?;
        self.open()
    }

    fn open(&self) -> Result<()> {
        self.command(&["protect", &self.name])?;
        self.command(&["internet", "enable", &self.name, "--allow", PRIVATE_NETWORKS, "--timeout", STEP_TIMEOUT])
    }

    /// Deletes the instance of an unfinished import. Its backups go too, so that retries cannot fill their storage.
    fn discard(&self, client: &Client, id: &str) -> Result<()> {
        let internet = client.call(&DescribeEtcdInternetRequest { instance_id: id.into() })?;
        let is_protected = client.instance(id)?.deletion_protection == Some(true);
        ensure!(
            !internet.enabled && !is_protected,
            "the import of {id} is recorded as unfinished, but clients may have used it, so it was not replaced. To keep \
             it, delete the file container-instance in the key folder and in the data directory"
        );
        inform!("Replacing {id}, whose import was not finished.");
        client.call(&ModifyEtcdAttributeRequest {
            instance_id: id.into(),
            enable_delete_cos: Some(true),
            ..Default::default()
        })?;
        self.command(&["delete", id, "--no-final-snapshot"])
    }

    fn command(&self, words: &[&str]) -> Result<()> {
        let parsed = Arguments::try_parse_from(["cetcd"].iter().chain(words))?;
        crate::run(Arguments { global: self.global.clone(), ..parsed }, None).map(drop)
    }
}

fn require_matching_password(client_auth: ContainerAuth) -> Result<()> {
    let has_password = password::from_variable(auth::VARIABLE)?.is_some_and(|password| !password.is_empty());
    match client_auth {
        ContainerAuth::Password => ensure!(
            has_password,
            "set CETCD_ROOT_PASSWORD to the password of etcd's user root. To let clients in private networks connect \
             without one, set CETCD_CONTAINER_CLIENT_AUTH to `none`"
        ),
        ContainerAuth::None => ensure!(
            !has_password,
            "CETCD_ROOT_PASSWORD is set, but CETCD_CONTAINER_CLIENT_AUTH is `none`. Remove one of them"
        ),
    }
    Ok(())
}
