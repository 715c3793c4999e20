//! Compares a snapshot to local storage with `etcdctl snapshot save` to the same disk, and measures its memory.

use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use super::{BackupFixture, data::bytes_per_second, remove_file, tools::follower_address};
use crate::{
    Bench,
    figures::{format_seconds, format_throughput_spread, median, min_and_max, to_f64},
    instance::{poll_until, poll_with_interval},
    processes::{ResidentMemory, resident_memory},
    report::{Row, Section, Target},
    server::Server,
};

/// How often the snapshot's state and the memory of `serve` are polled. The baseline needs no polling.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The last round's snapshots, which the restores use.
pub struct SavedSnapshots {
    /// The name of cetcd's snapshot.
    pub snapshot: String,
    /// The file that etcdctl saved.
    pub file: PathBuf,
}

/// The measurements of one snapshot.
pub struct SnapshotMeasurement {
    /// The time from the request until the snapshot is reported as done.
    pub seconds: f64,
    /// Bytes of the plain snapshot.
    pub bytes: u64,
    /// Bytes in storage.
    pub stored: u64,
}

/// Alternates cetcd and the baseline, after a warm-up round.
pub async fn compare(bench: &Bench, section: &mut Section, subject: &BackupFixture<'_>) -> Result<SavedSnapshots> {
    let BackupFixture { server, instance, .. } = subject;
    let (mut ours, mut theirs, mut grown) = (Vec::new(), Vec::new(), Vec::new());
    let (mut bytes, mut stored, mut verification) = (0, 0, 0.0);
    let file = subject.baseline_path("saved.db");
    for round in 0..=subject.rounds {
        let name = format!("taken-{round}");
        let mut by_hand = 0.0;
        // Alternate the order, because the first may find a busier or a quieter disk.
        if round % 2 == 1 {
            by_hand = time_etcdctl_save(subject, &file).await?;
        }
        let (taken, growth) =
            with_memory_growth(server, take_snapshot(server, &instance.id, &name, POLL_INTERVAL)).await?;
        if round < subject.rounds {
            // This also cancels the restore test, which would compete with the baseline.
            delete_snapshot(server, &instance.id, &name).await?;
        } else {
            verification = await_restore_test(server, &instance.id, &name).await?;
        }
        if round % 2 == 0 {
            by_hand = time_etcdctl_save(subject, &file).await?;
        }
        let saved_bytes = std::fs::metadata(&file)?.len();
        let (our_speed, their_speed) =
            (bytes_per_second(taken.bytes, taken.seconds), bytes_per_second(saved_bytes, by_hand));
        bench.print_progress(&format!(
            "backup, snapshot, turn {round} of {}: {:.2} s, by hand {by_hand:.2} s; serve grew by {growth}",
            subject.rounds, taken.seconds
        ));
        if round > 0 {
            ours.push(our_speed);
            theirs.push(their_speed);
        }
        // Memory counts in the warm-up round too, because later rounds reuse what it allocated.
        grown.push(growth);
        (bytes, stored) = (taken.bytes, taken.stored);
        if round < subject.rounds {
            remove_file(&file)?;
        }
    }
    let size = format!("{:.2} GB", to_f64(bytes) / 1e9);
    section.rows.push(
        Row::new(
            format!("snapshot of {size} to local storage, median of {}", subject.rounds),
            format_throughput_spread(&ours),
        )
        .with_baseline(format!("etcdctl snapshot save {}", format_throughput_spread(&theirs)))
        .with_ratio_target(median(&ours) / median(&theirs), Target::AtLeast(0.9)),
    );
    let (all, anonymous): (Vec<_>, Vec<_>) = grown.iter().map(|growth| (growth.all, growth.anonymous)).unzip();
    let most = ResidentMemory { all: min_and_max(&all).1, anonymous: min_and_max(&anonymous).1 };
    section.rows.push(
        Row::new("peak memory growth of serve during the snapshot", most.to_string()).with_figure_target(
            most.all,
            "MiB",
            Target::AtMost(64.0),
        ),
    );
    section.rows.push(Row::new(
        "stored size; restore test time on one core",
        format!("{:.2} GB; {}", to_f64(stored) / 1e9, format_seconds(verification)),
    ));
    section.add_samples("snapshot_bytes_per_second", &ours);
    section.add_samples("by_hand_snapshot_bytes_per_second", &theirs);
    section.add_samples("serve_grown_mib", &all);
    section.add_samples("serve_grown_anonymous_mib", &anonymous);
    section.add_samples("proof_seconds", &[verification]);
    Ok(SavedSnapshots { snapshot: format!("taken-{}", subject.rounds), file })
}

/// Takes one snapshot with cetcd and one with `etcdctl`, and waits for the restore test so that it disturbs no measurement.
pub async fn take_both_snapshots(subject: &BackupFixture<'_>) -> Result<SavedSnapshots> {
    let saved = SavedSnapshots { snapshot: "taken".to_owned(), file: subject.baseline_path("saved.db") };
    take_snapshot(subject.server, &subject.instance.id, &saved.snapshot, POLL_INTERVAL).await?;
    time_etcdctl_save(subject, &saved.file).await?;
    await_restore_test(subject.server, &subject.instance.id, &saved.snapshot).await?;
    Ok(saved)
}

async fn time_etcdctl_save(subject: &BackupFixture<'_>, file: &Path) -> Result<f64> {
    let member = follower_address(subject.server, subject.instance).await?;
    subject.tools.time_snapshot_save(member, &subject.files, file).await
}

/// Takes a snapshot through the API, and polls every `pause` until it is done.
pub async fn take_snapshot(server: &Server, id: &str, name: &str, pause: Duration) -> Result<SnapshotMeasurement> {
    let began = Instant::now();
    server.api.call("CreateEtcdSnapshot", &json!({ "InstanceId": id, "SnapshotName": name })).await?;
    let backup = poll_with_interval(pause, &format!("the snapshot {name}"), async || {
        let backup = describe_backup(server, id, name).await?;
        match backup["State"].as_str() {
            Some("done") => Ok(Some(backup)),
            Some("failed") => bail!("the snapshot {name} failed: {}", backup["FailedMsg"]),
            // A failed attempt would distort the time.
            _ if backup["FailedMsg"].as_str().is_some_and(|message| !message.is_empty()) => {
                bail!("a try of the snapshot {name} failed: {}", backup["FailedMsg"])
            }
            _ => Ok(None),
        }
    })
    .await?;
    let seconds = began.elapsed().as_secs_f64();
    let bytes = |field: &str| backup[field].as_u64().with_context(|| format!("the snapshot {name} without {field}"));
    Ok(SnapshotMeasurement { seconds, bytes: bytes("Size")?, stored: bytes("StoredSize")? })
}

/// Waits for the snapshot's automatic restore test, and returns its duration in seconds.
async fn await_restore_test(server: &Server, id: &str, name: &str) -> Result<f64> {
    let backup = poll_until(&format!("the proof of {name}"), async || {
        let backup = describe_backup(server, id, name).await?;
        match backup["ProofState"].as_str() {
            Some("passed") => Ok(Some(backup)),
            Some("failed") => bail!("{name} does not restore: {}", backup["ProofMsg"]),
            _ => Ok(None),
        }
    })
    .await?;
    Ok(to_f64(backup["ProofMillis"].as_u64().unwrap_or_default()) / 1000.0)
}

/// Deletes a snapshot, and waits until its bytes are gone.
pub async fn delete_snapshot(server: &Server, id: &str, name: &str) -> Result<()> {
    server.api.call("DeleteEtcdSnapshot", &json!({ "InstanceId": id, "SnapshotName": name })).await?;
    poll_until(&format!("the end of {name}"), async || {
        Ok(describe_backup(server, id, name).await?.is_null().then_some(()))
    })
    .await
}

/// Returns the backup with this name, or null.
async fn describe_backup(server: &Server, id: &str, name: &str) -> Result<Value> {
    let wanted = json!({ "InstanceId": id, "Filters": [{ "Name": "name", "Values": [name] }] });
    let answer = server.api.call("DescribeEtcdBackups", &wanted).await?;
    Ok(answer["Backups"].get(0).cloned().unwrap_or_default())
}

/// Runs `work`, and returns its result with the peak growth of the memory of `serve`, in MiB.
async fn with_memory_growth<T>(server: &Server, work: impl Future<Output = Result<T>>) -> Result<(T, ResidentMemory)> {
    let before = resident_memory(server.pid())?;
    let mut most = before;
    let mut work = std::pin::pin!(work);
    let mut observe = tokio::time::interval(POLL_INTERVAL);
    loop {
        tokio::select! {
            done = &mut work => {
                return Ok((done?, ResidentMemory { all: most.all - before.all, anonymous: most.anonymous - before.anonymous }));
            }
            _ = observe.tick() => {
                let now = resident_memory(server.pid())?;
                most = ResidentMemory { all: most.all.max(now.all), anonymous: most.anonymous.max(now.anonymous) };
            }
        }
    }
}
