//! `cetcd store rotate-key`: replaces the master key.

use std::path::PathBuf;

use anyhow::Result;
use cetcd_store_admin::rotate::{self, Rotated};

use crate::{
    Global,
    output::{Ui, inform, say},
};

/// Replaces the master key.
#[derive(Debug, Clone, clap::Args)]
pub struct RotateKey {
    /// File with the 32 bytes of the new key [default: a random key]
    #[arg(long, value_name = "KEYFILE")]
    new_key: Option<PathBuf>,
    /// Settings file of the service, which names its backup storage
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

const KEY_LEAK_ADVICE: &str = "\
If the old key leaked, assume that its holder has read every copy of the store and every backup made so far. These secrets did \
not change, so replace them too:
  API keys                  cetcd account key create, then cetcd account key delete
  each instance's CA        cetcd credentials rotate NAME
  etcd passwords            cetcd auth password NAME
  backup storage keys       at the storage provider
Each existing instance keeps its backup encryption key. The guide on disaster recovery explains how to replace it.";

pub(super) async fn run(global: &Global, RotateKey { new_key, config }: RotateKey) -> Result<()> {
    let installation = global.installation();
    let print = |rotated: Rotated| report(&global.ui, rotated);
    Box::pin(rotate::run(&installation, new_key.as_deref(), config.as_deref(), print)).await
}

fn report(ui: &Ui, Rotated { key, retired, is_shared }: Rotated) -> Result<()> {
    say!(ui, "{}", key.display())?;
    inform!(ui, "Rotated the master key. Copy it to a safe place now: the old key can no longer recover this service.");
    if is_shared {
        inform!(ui, "Start every other control plane with the new key in --master-key.");
    }
    inform!(
        ui,
        "The old key is kept in {}. You need it to restore files that `cetcd store backup` wrote earlier.\n{KEY_LEAK_ADVICE}",
        retired.display()
    );
    Ok(())
}
