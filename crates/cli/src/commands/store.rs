//! `cetcd store`: backs up, recovers, migrates and rekeys the service's own state, on its host.

mod accept_folder;
mod claim;
mod discard_clone;
mod prepare;
mod recover;
mod rehearse;
mod rotate;

use std::path::{Path, PathBuf};

use anyhow::Result;
use cetcd_server::settings;
use cetcd_store_admin::{
    backup::{Copied, copy_key, copy_store},
    migrate::{Migrated, migrate_store},
    user::as_service_user,
};
use cetcd_text::command;
use clap::Subcommand;

use crate::{
    Global,
    declaration::{Audited, OnHost},
    output::{inform, say},
};

/// Back up, restore or recover cetcd's own state (run on the server)
#[derive(Debug, Clone, Subcommand)]
#[command(add = OnHost)]
pub enum Stores {
    /// Write a copy of the store to FILE and its master key to FILE.key (the service may be running)
    #[command(add = Audited)]
    Backup {
        /// File to write; an existing file is replaced once the copy is complete
        file: PathBuf,
        /// Do not write FILE.key; the copy is useless unless you keep master.key elsewhere
        #[arg(long)]
        without_key: bool,
    },
    /// Replace the store with the copy in FILE (stop the service first)
    #[command(add = Audited)]
    Restore(recover::Restore),
    /// Bring back a lost, damaged or rolled-back store from its newest copy (stop the service first)
    #[command(add = Audited)]
    Recover(recover::Recover),
    /// Restore and test every instance's newest data from the backup storage, and change nothing
    Rehearse(rehearse::Rehearse),
    /// List the backup locations that may belong to another service and are read-only, or make them writable after a move
    #[command(add = Audited)]
    Claim(claim::Claim),
    /// List the backups that clones of this service have stored below `backup.url`, or delete those of one
    DiscardClone(discard_clone::DiscardClone),
    /// Continue the backups in the folder of `backup.url` after its disk was replaced
    #[command(add = Audited)]
    AcceptFolder(accept_folder::AcceptFolder),
    /// Move all records to the etcd that --store names, or back to SQLite (stop every replica first)
    #[command(add = Audited)]
    Migrate {
        /// Move the records into the data directory
        #[arg(long, conflicts_with = "url", required_unless_present = "url")]
        to_sqlite: bool,
        #[command(flatten)]
        to: settings::Store,
    },
    /// Replace the master key; existing backups stay readable (stop every replica first)
    #[command(add = Audited)]
    RotateKey(rotate::RotateKey),
    /// Run one step of a recovery or a migration (started by the Helm chart)
    #[command(hide = true)]
    Prepare(prepare::Prepare),
}

pub fn run(global: &Global, command: &Stores) -> Result<()> {
    global.reject_api_only_options()?;
    let command = match command.clone() {
        Stores::Recover(options) if options.new_host => return recover::on_new_host(global, options),
        other => other,
    };

    cetcd_server::log::enable_omission_warnings();
    if let Stores::Claim(options) = &command {
        return claim::run(global, options);
    }

    match command {
        // These write at a path that the caller names.
        Stores::Backup { .. } | Stores::Rehearse(_) => run_to_end(global, command),
        _ => as_service_user(&global.data_dir(), || run_to_end(global, command)),
    }
}

fn run_to_end(global: &Global, command: Stores) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        match command {
            Stores::Backup { file, without_key } => backup(global, &file, !without_key).await,
            Stores::Restore(restore) => recover::restore(global, restore).await,
            Stores::Recover(recover) => recover::recover(global, recover).await,
            Stores::Rehearse(rehearse) => rehearse::run(global, rehearse).await,
            Stores::AcceptFolder(accept) => accept_folder::run(global, accept).await,
            Stores::Claim(_) => unreachable!("it has a runtime of its own"),
            Stores::DiscardClone(discard) => Box::pin(discard_clone::run(global, discard)).await,
            Stores::Migrate { to_sqlite, to } => {
                migrate(global, (!to_sqlite).then(|| to.or(settings::Store::default()))).await
            }
            Stores::Prepare(prepare) => Box::pin(prepare::run(global, prepare)).await,
            Stores::RotateKey(rotate) => rotate::run(global, rotate).await,
        }
    })
}

async fn backup(global: &Global, file: &Path, with_key: bool) -> Result<()> {
    let ui = &global.ui;
    let installation = global.installation();
    let Copied { revision, instances } = Box::pin(copy_store(&installation, file, with_key)).await?;
    say!(ui, "{}", file.display())?;
    inform!(ui, "Copied the store at revision {revision}, with {instances} instances. Its secrets are encrypted.");
    if with_key {
        let key = copy_key(&installation.dir, file)?;
        say!(ui, "{}", key.display())?;
        inform!(ui, "The key decrypts those secrets. Keep it apart from the copy.");
    }
    inform!(ui, "To restore it: {}", command!("store restore", file.display(); "--data-dir" = "DIR"));
    Ok(())
}

async fn migrate(global: &Global, to: Option<settings::Store>) -> Result<()> {
    let ui = &global.ui;
    let Migrated { count, key_file } = Box::pin(migrate_store(&global.installation(), to.as_ref())).await?;
    inform!(
        ui,
        "Moved {count} records. The service will no longer start on the old store. Next: {}",
        ui.command(command!("serve"))
    );
    if to.is_some() {
        inform!(ui, "Other control planes need the same --store and a copy of {}.", key_file.display());
    }
    Ok(())
}
