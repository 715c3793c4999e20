//! `cetcd store prepare`: the steps that the Helm chart runs before `serve`.

use std::path::PathBuf;

use anyhow::Result;
use cetcd_server::{
    serve,
    settings::{self, Flags},
};
use cetcd_store_admin::prepare;

use crate::Global;

/// One step, and the settings of the service.
#[derive(Debug, Clone, clap::Args)]
pub struct Prepare {
    /// Settings file of the service
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    store: settings::Store,
    #[command(subcommand)]
    step: Step,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum Step {
    /// Recover a lost store from its newest copy, once for each name
    Recover {
        /// Name of this recovery
        #[arg(long)]
        name: String,
        /// ID of the store to recover, if several installations share the storage and the master key
        #[arg(long, value_name = "STORE_ID")]
        from: Option<String>,
    },
    /// Move the records from the data directory to --store
    ToEtcd,
    /// Wait until --store has received the records
    AwaitEtcd,
    /// Move the records from --store to the data directory
    ToSqlite,
    /// Wait for SIGTERM in place of the service, so that commands can run while the service is stopped
    Maintenance,
}

pub(super) async fn run(global: &Global, Prepare { config, store, step }: Prepare) -> Result<()> {
    let installation = global.installation();
    let ui = installation.ui;
    let dir = &installation.dir;
    let flags = Flags { data_dir: Some(dir.clone()), store, ..Flags::default() };
    let settings = serve::load_settings(config.as_deref(), flags)?;

    match step {
        Step::Recover { name, from } => {
            Box::pin(prepare::recover_store(&installation, &settings, config.as_deref(), &name, from)).await
        }
        Step::ToEtcd => prepare::migrate_to_etcd(ui, dir, &settings).await,
        Step::AwaitEtcd => prepare::await_migration_to_etcd(ui, &settings).await,
        Step::ToSqlite => prepare::migrate_to_sqlite(ui, dir, &settings).await,
        Step::Maintenance => prepare::wait_in_maintenance(ui, dir, &settings).await,
    }
}
