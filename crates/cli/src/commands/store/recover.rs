//! `cetcd store recover` and `cetcd store restore`.

use std::path::{Path, PathBuf};

use anyhow::Result;
use cetcd_store_admin::recover::{self as recovery, Options, new_host};

use crate::{Global, client::Client};

/// Restores a named copy.
#[derive(Debug, Clone, clap::Args)]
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
#[derive(Debug, Clone, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Recover {
    /// Further copies to consider, as `cetcd store backup` wrote them
    files: Vec<PathBuf>,
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// File with the master key [default: the one in the data directory]
    #[arg(long, value_name = "KEYFILE")]
    key: Option<PathBuf>,
    /// Store ID or location to recover from, as a refusal of this command lists it
    #[arg(long, value_name = "STORE_ID", conflicts_with_all = ["keep_current", "empty"])]
    from: Option<String>,
    /// Continue from the store as it is, although it was rolled back or superseded; newer changes are lost
    #[arg(long, conflicts_with_all = ["files", "key", "empty"])]
    keep_current: bool,
    /// With --keep-current: take the backup storage even from a service that is still running
    #[arg(long, requires = "keep_current")]
    force: bool,
    /// Start an empty store if backup storage holds nothing that the master key can read
    #[arg(long)]
    empty: bool,
    /// Replace a lost host with this one: set its unused installation aside, put the saved key and settings in place, and
    /// start the package's service. A used installation is refused
    #[arg(long, requires_all = ["config", "key"], conflicts_with_all = ["files", "keep_current", "empty"])]
    pub(super) new_host: bool,
}

impl Recover {
    fn into_options(self) -> Options {
        let Self { files, config, key, from, keep_current, force, empty, .. } = self;
        Options { files, config, key, from, keep_current, force, empty }
    }
}

pub(super) async fn restore(global: &Global, Restore { file, key, config }: Restore) -> Result<()> {
    Box::pin(recovery::restore(&global.installation(), &file, key, config.as_deref())).await
}

pub(super) async fn recover(global: &Global, wanted: Recover) -> Result<()> {
    Box::pin(recovery::recover(&global.installation(), wanted.into_options())).await
}

pub(super) fn on_new_host(global: &Global, wanted: Recover) -> Result<()> {
    let is_ready = |dir: &Path| -> Result<bool> {
        let local = Global { data_dir: Some(dir.to_owned()), endpoint: None, ..global.clone() };
        let client = Client::open(&local)?;
        Ok(client.api().is_ready()?)
    };
    new_host::run(&global.installation(), global.data_dir.is_some(), wanted.into_options(), &is_ready)
}
