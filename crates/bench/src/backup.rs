//! Backs up and restores one gigabyte, also under writes, and compares that with etcd's own tools.

pub mod data;
mod restore;
pub mod take;
pub mod tools;
mod writers;

use std::path::{Path, PathBuf};

use anyhow::Result;
use serde_json::json;

use self::{
    take::SavedSnapshots,
    tools::{CredentialFiles, EtcdTools},
};
use crate::{Bench, instance::Instance, report::Section, server::Server};

const MEMBERS: u64 = 3;

/// The cluster and tools that all comparisons of this part share.
pub struct BackupFixture<'a> {
    server: &'a Server,
    instance: &'a Instance,
    tools: EtcdTools,
    files: CredentialFiles,
    /// The folder for the baseline's files, on the same disk as cetcd's.
    by_hand: PathBuf,
    rounds: usize,
}

/// Fills a cluster, then takes snapshots, writes while some are taken, and restores the last.
pub async fn measure(bench: &mut Bench) -> Result<Section> {
    with_filled_cluster(bench, "backup", 5, async |bench, section, subject| {
        let saved = take::compare(bench, section, subject).await?;
        writers::compare(bench, section, subject).await?;
        restore::compare(bench, section, subject, &saved).await
    })
    .await
}

/// Fills a cluster, and measures the client downtime of a restore in place.
pub async fn measure_downtime(bench: &mut Bench) -> Result<Section> {
    with_filled_cluster(bench, "downtime", 3, async |bench, section, subject| {
        let saved = take::take_both_snapshots(subject).await?;
        restore::compare_downtime(bench, section, subject, &saved).await
    })
    .await
}

async fn with_filled_cluster(
    bench: &mut Bench,
    part: &'static str,
    rounds: usize,
    compare: impl AsyncFnOnce(&Bench, &mut Section, &BackupFixture<'_>) -> Result<()>,
) -> Result<Section> {
    let home = bench.create_part_dir(part)?;
    let server = Server::start(&bench.cetcd, &home).await?;
    let version = bench.version();
    let instance = Instance::create(&server, "bench", MEMBERS, &version).await?;
    // A scheduled backup would disturb the measurements.
    let policy = json!({ "InstanceId": instance.id, "SnapshotPolicyName": "default-backup-policy" });
    server.api.call("DeleteEtcdSnapshotPolicy", &policy).await?;
    let bytes = if bench.quick { 50_000_000 } else { 1_000_000_000 };
    let took = data::fill(&instance, bytes).await?;
    bench.print_progress(&format!("{part}, {} MB of values written in {took:.1} s", bytes / 1_000_000));

    let by_hand = home.join("by-hand");
    let subject = BackupFixture {
        server: &server,
        instance: &instance,
        tools: EtcdTools::of_members(&instance.members(&server))?,
        files: CredentialFiles::write(&by_hand, &instance.credentials)?,
        by_hand,
        rounds: if bench.quick { 2 } else { rounds },
    };
    let mut section = Section::new(part);
    compare(bench, &mut section, &subject).await?;
    instance.delete(&server).await?;
    server.stop().await?;
    Ok(section)
}

impl BackupFixture<'_> {
    /// A path for one of the baseline's files.
    fn baseline_path(&self, name: &str) -> PathBuf {
        self.by_hand.join(name)
    }
}

fn remove_file(path: &Path) -> Result<()> {
    Ok(std::fs::remove_file(path)?)
}
