//! What the first start needs from the command line, which is its client of the API.

use std::path::Path;

use anyhow::Result;
use cetcd_api::actions::ModifyEtcdAttributeRequest;
use cetcd_core::EtcdVersion;
use cetcd_server::settings::ContainerAuth;
use serde_json::Value;

use crate::SettingChange;

/// An import into a new instance with one member and no TLS.
pub struct Import<'a> {
    /// The data directory or the snapshot.
    pub path: &'a Path,
    /// The name of the new instance.
    pub name: &'a str,
    /// How its clients authenticate.
    pub client_auth: ContainerAuth,
    /// Its etcd version. Without one, the service chooses.
    pub version: Option<EtcdVersion>,
    /// A quota above the default, in bytes.
    pub quota: Option<u64>,
}

/// Commands for the container's service. Each one prints its own progress, never prompts, and waits until it is done.
pub trait Commands: Send {
    /// Opens a client. This fails until the service has written its credentials.
    fn connect(&self) -> Result<Box<dyn Session>>;

    /// Runs `cetcd import`, also if data may be missing.
    fn import_accepting_loss(&self, import: &Import<'_>) -> Result<()>;

    /// Waits until the instance has no open task.
    fn await_idle(&self, id: &str) -> Result<()>;

    /// Applies flags of `cetcd settings`, without printing the settings.
    fn change_settings(&self, id: &str, flags: &[String]) -> Result<()>;

    /// Whether an error of [`Self::change_settings`] means that the instance cannot have the setting.
    fn is_refused_setting(&self, error: &anyhow::Error) -> bool;

    /// Turns deletion protection on.
    fn protect(&self, id: &str) -> Result<()>;

    /// Opens the public address to `networks`, which are separated by commas.
    fn open(&self, id: &str, networks: &str) -> Result<()>;

    /// Deletes the instance without a final snapshot.
    fn delete(&self, id: &str) -> Result<()>;
}

/// A client of the container's service.
pub trait Session {
    /// Returns the ID of the instance with this name, if there is one.
    fn find_instance(&self, name: &str) -> Result<Option<String>>;

    /// Requests the instance `name`, and returns its ID. `parameters` are those of `CreateEtcdInstance`, and get the
    /// defaults of `cetcd create`.
    fn create(&self, name: &str, parameters: Value) -> Result<String>;

    /// Returns the changes that the instance lacks, or all of them if its configuration cannot be read.
    fn missing_changes(&self, id: &str, changes: &[(String, SettingChange)]) -> Vec<(String, SettingChange)>;

    /// Sends the request, or joins the task of an earlier one, and waits for a limited time.
    fn modify_or_join(&self, id: &str, request: &ModifyEtcdAttributeRequest) -> Result<()>;

    /// Whether the instance has an open task other than a snapshot.
    fn is_changing(&self, id: &str) -> Result<bool>;

    /// Whether the instance has a public address or deletion protection.
    fn is_open_or_protected(&self, id: &str) -> Result<bool>;

    /// Makes a later deletion of the instance delete its backups too.
    fn delete_backups_with_instance(&self, id: &str) -> Result<()>;
}
