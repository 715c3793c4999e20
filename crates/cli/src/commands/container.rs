//! `cetcd serve` in container mode: gives [`cetcd_container`] the commands and the client that its first start uses.

use std::sync::Arc;

use anyhow::{Context, Result, bail};
use cetcd_api::{
    Code,
    actions::{
        DescribeEtcdConfigurationRequest, DescribeEtcdConfigurationResponse, DescribeEtcdInternetRequest,
        ModifyEtcdAttributeRequest,
    },
};
use cetcd_client::{Document, Reply};
use cetcd_container::{Commands, Import, Session, SettingChange};
use cetcd_server::settings::Settings;
use clap::Parser;
use serde_json::Value;

use super::{
    Command, create,
    kv::connection,
    settings::{self, compaction_settings},
};
use crate::{
    Arguments, Global,
    change::{Wait, change_or_join, tasks},
    client::{Client, is_refusal},
    names,
};

/// How long each step of the first start may take.
const STEP_TIMEOUT: &str = "1h";
/// How long one attempt waits for a change of the password.
const PASSWORD_TIMEOUT_SECS: u64 = 60;

/// Runs the container until SIGTERM or SIGINT, or until the service cannot start.
pub fn run(global: &Global, settings: &Settings) -> Result<()> {
    let unattended = Global { data_dir: Some(settings.data_dir.clone()), endpoint: None, yes: true, ..global.clone() };
    cetcd_container::run(Arc::new(global.ui.clone()), Box::new(CommandLine(unattended)), settings)
}

/// Makes a linearizable read through the listener that other containers use. It needs no running service.
pub fn check_health(settings: &Settings) -> Result<()> {
    let endpoint = cetcd_container::health_endpoint(settings)?;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let read = runtime.block_on(connection::check_linearizable_read(&endpoint, None));
    read.with_context(|| format!("a read through {endpoint} failed. See the container's log and `cetcd status`"))
}

/// Runs commands with these global options.
struct CommandLine(Global);

impl CommandLine {
    fn run(&self, words: &[&str]) -> Result<()> {
        let parsed = Arguments::try_parse_from(["cetcd"].iter().chain(words))?;
        parsed.command.run(&self.0)
    }
}

impl Commands for CommandLine {
    fn connect(&self) -> Result<Box<dyn Session>> {
        Ok(Box::new(ApiSession(Client::open(&self.0)?)))
    }

    fn import_accepting_loss(&self, import: &Import<'_>) -> Result<()> {
        let path = import.path.to_string_lossy();
        let version = import.version.as_ref().map(|version| format!("--version={version}"));
        let quota = import.quota.map_or_default(|bytes| SettingChange::Quota(bytes).flags());

        let mut words = vec!["import", &path, "--new", import.name, "--timeout", STEP_TIMEOUT];
        words.extend(["--size", "1", "--no-tls", "--client-auth", import.client_auth.as_str()]);
        words.push("--accept-loss");
        words.extend(version.iter().chain(&quota).map(String::as_str));
        self.run(&words)
    }

    fn await_idle(&self, id: &str) -> Result<()> {
        self.run(&["wait", id, "--for", "idle", "--timeout", STEP_TIMEOUT])
    }

    fn change_settings(&self, id: &str, flags: &[String]) -> Result<()> {
        let words = ["cetcd", "settings", id, "--timeout", STEP_TIMEOUT];
        let parsed = Arguments::try_parse_from(words.into_iter().chain(flags.iter().map(String::as_str)))?;
        // The command itself would print all settings into the container's log.
        let Command::Settings(wanted) = &parsed.command else { bail!("`cetcd settings` was not recognized") };
        settings::apply(&Client::open(&self.0)?, wanted).map(drop)
    }

    fn is_refused_setting(&self, error: &anyhow::Error) -> bool {
        is_refusal(error, Code::InvalidParameterParam) || is_refusal(error, Code::OperationDenied)
    }

    fn protect(&self, id: &str) -> Result<()> {
        self.run(&["protect", id])
    }

    fn open(&self, id: &str, networks: &str) -> Result<()> {
        self.run(&["internet", "enable", id, "--allow", networks, "--timeout", STEP_TIMEOUT])
    }

    fn delete(&self, id: &str) -> Result<()> {
        self.run(&["delete", id, "--no-final-snapshot"])
    }
}

struct ApiSession(Client);

impl Session for ApiSession {
    fn find_instance(&self, name: &str) -> Result<Option<String>> {
        let all = names::instances(&self.0)?;
        Ok(all.iter().find(|one| one.name == name).map(|one| one.instance_id.clone()))
    }

    fn create(&self, name: &str, parameters: Value) -> Result<String> {
        let request = create::fill_in_defaults(&self.0, Document::new(serde_json::from_value(parameters)?))?;
        let reply = self.0.call(&request).with_context(|| format!("cannot create the instance {name}"))?;
        Ok(reply.instance_id.clone())
    }

    fn missing_changes(&self, id: &str, changes: &[(String, SettingChange)]) -> Vec<(String, SettingChange)> {
        let Ok(actual) = self.0.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() }) else {
            return changes.to_vec();
        };
        changes.iter().filter(|(_, change)| !is_applied(change, &actual)).cloned().collect()
    }

    fn modify_or_join(&self, id: &str, request: &ModifyEtcdAttributeRequest) -> Result<()> {
        change_or_join(&self.0, id, "modify_attribute", request, &Wait::at_most(PASSWORD_TIMEOUT_SECS))
    }

    fn is_changing(&self, id: &str) -> Result<bool> {
        let all = tasks(&self.0, id)?;
        Ok(all.iter().any(|task| task.life_state == "process" && task.task_type != "create_snapshot"))
    }

    fn is_open_or_protected(&self, id: &str) -> Result<bool> {
        let internet = self.0.call(&DescribeEtcdInternetRequest { instance_id: id.into() })?;
        let is_protected = self.0.instance(id)?.deletion_protection == Some(true);
        Ok(internet.enabled || is_protected)
    }

    fn delete_backups_with_instance(&self, id: &str) -> Result<()> {
        let request =
            ModifyEtcdAttributeRequest { instance_id: id.into(), enable_delete_cos: Some(true), ..Default::default() };
        self.0.call(&request).map(drop)
    }
}

/// Whether the instance's configuration already has `change`.
fn is_applied(change: &SettingChange, actual: &Reply<DescribeEtcdConfigurationResponse>) -> bool {
    match change {
        SettingChange::Number { parameter, value, .. } => actual.json()[*parameter] == *value,
        SettingChange::History(kept) if kept == "all" => {
            actual.auto_compaction_settings.is_none() && actual.history_budget != Some(true)
        }
        SettingChange::History(kept) => actual.auto_compaction_settings.as_ref() == Some(&compaction_settings(kept)),
        SettingChange::Quota(bytes) => actual.quota_bytes >= *bytes,
        SettingChange::Option { name, value } => {
            actual.options.iter().flatten().any(|option| option.name == *name && option.value == *value)
        }
    }
}
