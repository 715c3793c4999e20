//! A restore to a moment, compared with the restore of a snapshot of the same data.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::{
    Bench,
    backup::data::{self, FIRST_KEY},
    etcd::client,
    figures::{format_seconds_spread, median},
    instance::{Instance, poll_with_interval},
    report::{Row, Section, Target},
    server::Server,
};

const WRITERS: u64 = 50;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Fills a cluster, turns its archive on and writes the entries. Then alternates the two kinds of restore.
pub async fn measure(bench: &mut Bench) -> Result<Section> {
    let home = bench.create_part_dir("replay")?;
    let server = Server::start(&bench.cetcd, &home).await?;
    let version = bench.version();
    let (megabytes, entries, rounds) = if bench.quick { (50, 5000, 1) } else { (1000, 100_000, 3) };
    let instance = Instance::create(&server, "bench", 1, &version).await?;
    let (api, id) = (&server.api, json!({ "InstanceId": instance.id }));
    let with = |name: &str, value: Value| json!({ "InstanceId": instance.id, name: value });
    api.call("DeleteEtcdSnapshotPolicy", &with("SnapshotPolicyName", json!("default-backup-policy"))).await?;
    data::fill(&instance, megabytes * 1_000_000).await?;
    api.call("EnableEtcdArchive", &id).await?;
    await_archived(&server, &instance).await?;
    write_entries(&instance, entries).await?;
    await_archived(&server, &instance).await?;

    let (mut replayed, mut plain) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        let ours = time_restore(&server, with("PointInTime", json!({ "Latest": true }))).await?;
        let name = await_newest_backup_tested(&server, &id).await?;
        let theirs = time_restore(&server, with("SnapshotName", name.clone())).await?;
        api.call("DeleteEtcdSnapshot", &with("SnapshotName", name)).await?;
        bench.print_progress(&format!("replay, turn {round} of {rounds}: {ours:.2} s, from a snapshot {theirs:.2} s"));
        replayed.push(ours);
        plain.push(theirs);
    }
    instance.delete(&server).await?;
    server.stop().await?;

    let mut section = Section::new("replay");
    let measure = format!(
        "point-in-time restore of {megabytes} MB and {entries} entries → first read, 1 member, median of {rounds}"
    );
    let row = Row::new(measure, format_seconds_spread(&replayed))
        .with_baseline(format!("snapshot {}", format_seconds_spread(&plain)));
    let ratio = median(&replayed) / median(&plain);
    section.rows.push(if bench.quick {
        row.with_ratio(ratio)
    } else {
        row.with_ratio_target(ratio, Target::AtMost(2.0))
    });
    section.add_samples("moment_seconds", &replayed);
    section.add_samples("snapshot_seconds", &plain);
    Ok(section)
}

async fn time_restore(server: &Server, parameters: Value) -> Result<f64> {
    let restored = Instance::restore_with(server, parameters, FIRST_KEY).await?;
    let seconds = restored.first_answer.as_secs_f64();
    restored.delete(server).await?;
    Ok(seconds)
}

async fn write_entries(instance: &Instance, entries: u64) -> Result<()> {
    let (mut tasks, client) = (JoinSet::new(), client(instance.endpoint, &instance.credentials).await?);
    for writer in 0..WRITERS {
        let mut client = client.clone();
        tasks.spawn(async move {
            for number in (0..entries / WRITERS).map(|turn| turn * WRITERS + writer) {
                client.put(format!("bulk/{number:07}"), data::generate_value(number + 1), None).await?;
            }
            Ok::<_, anyhow::Error>(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}

async fn await_archived(server: &Server, instance: &Instance) -> Result<()> {
    let read = client(instance.endpoint, &instance.credentials).await?.get(FIRST_KEY, None).await?;
    let revision = read.header().context("a response without a header")?.revision();
    poll_with_interval(POLL_INTERVAL, "the archive to catch up", async || {
        let archive = server.api.call("DescribeEtcdArchive", &json!({ "InstanceId": instance.id })).await?;
        Ok((archive["State"] == "archiving" && archive["LatestRevision"].as_i64() >= Some(revision)).then_some(()))
    })
    .await
}

/// Waits for the restore test of the newest snapshot, which would slow the next restore down. Returns the snapshot's
/// name.
pub async fn await_newest_backup_tested(server: &Server, id: &Value) -> Result<Value> {
    poll_with_interval(POLL_INTERVAL, "the restore test", async || {
        let newest = &server.api.call("DescribeEtcdBackups", id).await?["Backups"][0];
        Ok((newest["ProofState"] == "passed").then(|| newest["Name"].clone()))
    })
    .await
}
