//! Compares cetcd's restores with manual ones: the time to restore into a new instance of one member, and the client
//! downtime of a restore in place.

use std::time::Instant;

use anyhow::{Context, Result};
use futures::future::try_join_all;
use serde_json::json;

use super::{BackupFixture, SavedSnapshots, data::FIRST_KEY};
use crate::{
    Bench, by_hand,
    etcd::{await_first_read, client},
    figures::{format_seconds_spread, median},
    instance::{Instance, poll_until},
    processes::Process,
    report::{Row, Section, Target},
};

/// The flags of a member that the restore tool needs too.
const RESTORE_TOOL_FLAGS: [&str; 5] =
    ["data-dir", "name", "initial-cluster", "initial-cluster-token", "initial-advertise-peer-urls"];

/// Alternates cetcd and the baseline, after a warm-up round. The order alternates too: the second one gets memory that
/// was just freed, which a virtual machine provides faster than memory from its host.
pub async fn compare(
    bench: &Bench,
    section: &mut Section,
    subject: &BackupFixture<'_>,
    saved: &SavedSnapshots,
) -> Result<()> {
    let (mut ours, mut theirs, mut tool) = (Vec::new(), Vec::new(), Vec::new());
    // The baseline uses the command lines of the members that cetcd restored last.
    let (_, mut members) = time_restore(subject, saved).await?;
    time_by_hand(subject, saved, &members, 0).await?;
    for round in 1..=subject.rounds {
        let (first, by_hand, by_tool);
        if round % 2 == 0 {
            (by_hand, by_tool) = time_by_hand(subject, saved, &members, round).await?;
            (first, members) = time_restore(subject, saved).await?;
        } else {
            (first, members) = time_restore(subject, saved).await?;
            (by_hand, by_tool) = time_by_hand(subject, saved, &members, round).await?;
        }
        bench.print_progress(&format!(
            "backup, restore, turn {round} of {}: {first:.2} s, by hand {by_hand:.2} s ({by_tool:.2} s of it etcdutl)",
            subject.rounds
        ));
        ours.push(first);
        theirs.push(by_hand);
        tool.push(by_tool);
    }
    section.rows.push(
        Row::new(format!("restore → first read, 1 member, median of {}", subject.rounds), format_seconds_spread(&ours))
            .with_baseline(format!("by hand {}", format_seconds_spread(&theirs)))
            .with_ratio_target(median(&ours) / median(&theirs), Target::AtMost(1.15)),
    );
    section.add_samples("restore_seconds", &ours);
    section.add_samples("by_hand_restore_seconds", &theirs);
    section.add_samples("by_hand_restore_tool_seconds", &tool);
    Ok(())
}

/// Compares how long clients are down. By hand, `etcdutl` runs either before or after the old cluster is stopped.
pub async fn compare_downtime(
    bench: &Bench,
    section: &mut Section,
    subject: &BackupFixture<'_>,
    saved: &SavedSnapshots,
) -> Result<()> {
    let (mut ours, mut prepared, mut stopped_first) = (Vec::new(), Vec::new(), Vec::new());
    let members: Vec<_> = subject.instance.members(subject.server).into_iter().map(without_corruption_check).collect();
    for round in 1..=subject.rounds {
        let down = measure_restore_downtime(subject, saved).await?;
        let (by_hand, by_tool) = time_by_hand(subject, saved, &members, round).await?;
        bench.print_progress(&format!(
            "restore in place, turn {round} of {}: down for {down:.2} s, by hand {by_hand:.2} s ({by_tool:.2} s of it etcdutl)",
            subject.rounds
        ));
        ours.push(down);
        prepared.push(by_hand - by_tool);
        stopped_first.push(by_hand);
    }

    let measure = format!("restore in place, client downtime, 3 members, median of {}", subject.rounds);
    let row = Row::new(measure, format_seconds_spread(&ours));
    let row = row.with_baseline(format!("by hand, prepared beforehand {}", format_seconds_spread(&prepared)));
    section.rows.push(row.with_ratio(median(&ours) / median(&prepared)));

    let row = Row::new("the same", format_seconds_spread(&ours));
    let row = row.with_baseline(format!("by hand, stopped first {}", format_seconds_spread(&stopped_first)));
    let ratio = median(&ours) / median(&stopped_first);
    // The target is for 1 GB. With little data, starting the members takes most of the time.
    section.rows.push(if bench.quick {
        row.with_ratio(ratio)
    } else {
        row.with_ratio_target(ratio, Target::AtMost(0.2))
    });

    section.add_samples("in_place_downtime_seconds", &ours);
    section.add_samples("by_hand_prepared_downtime_seconds", &prepared);
    section.add_samples("by_hand_downtime_seconds", &stopped_first);
    Ok(())
}

/// Turns off etcd's initial corruption check, which makes members that start together wait 7 s for each peer.
fn without_corruption_check(mut member: Process) -> Process {
    member.arguments.retain(|argument| !argument.starts_with("--experimental-initial-corrupt-check"));
    for argument in &mut member.arguments {
        *argument = argument.replace("InitialCorruptCheck=true", "InitialCorruptCheck=false");
    }
    member
}

/// Restores in place. Returns the seconds between the last read from the old cluster and the first from the new one.
async fn measure_restore_downtime(subject: &BackupFixture<'_>, saved: &SavedSnapshots) -> Result<f64> {
    let (api, instance) = (&subject.server.api, subject.instance);
    let mut reader = client(instance.endpoint, &instance.credentials).await?;
    let old = reader.get(FIRST_KEY, None).await?.header().context("a response without a header")?.cluster_id();
    // The safety backup is taken before the downtime, and would only make the run longer.
    let request = json!({ "InstanceId": instance.id, "SnapshotName": saved.snapshot, "SkipBackup": true });
    api.call("RestoreEtcdSnapshot", &request).await?;
    let mut last_read = Instant::now();
    let down = poll_until("a read from the restored cluster", async || {
        match reader.get(FIRST_KEY, None).await {
            Ok(read) if read.header().is_some_and(|header| header.cluster_id() != old) => {
                return Ok(Some(last_read.elapsed()));
            }
            Ok(_) => last_read = Instant::now(),
            Err(_) => reader = client(instance.endpoint, &instance.credentials).await?,
        }
        Ok(None)
    })
    .await?;
    poll_until("the end of the restore in place", async || {
        let answer = api.call("DescribeEtcdInstances", &json!({ "InstanceIds": [instance.id] })).await?;
        Ok((answer["Etcds"][0]["Status"] == "running").then_some(()))
    })
    .await?;
    Ok(down.as_secs_f64())
}

/// Returns the seconds from the request to the first read, and the members' processes, which have exited by then.
async fn time_restore(subject: &BackupFixture<'_>, saved: &SavedSnapshots) -> Result<(f64, Vec<Process>)> {
    let restored = Instance::restore(subject.server, &subject.instance.id, &saved.snapshot, FIRST_KEY).await?;
    let first = restored.first_answer.as_secs_f64();
    let members = restored.members(subject.server);
    restored.delete(subject.server).await?;
    Ok((first, members))
}

/// Returns the seconds from the start of `etcdutl` to the first linearizable read, and the part of them that `etcdutl`
/// took. It runs for all members at once. The certificates already exist.
async fn time_by_hand(
    subject: &BackupFixture<'_>,
    saved: &SavedSnapshots,
    members: &[Process],
    round: usize,
) -> Result<(f64, f64)> {
    let dir = subject.baseline_path(&format!("restored-{round}"));
    let mut prepared = by_hand::prepare(members, &dir)?;
    let flag = |ordinal: usize, name: &str| {
        let value = prepared.flag(ordinal, name).with_context(|| format!("a restored member without --{name}"))?;
        Ok(format!("--{name}={value}"))
    };
    let flags_of =
        |ordinal| RESTORE_TOOL_FLAGS.into_iter().map(|name| flag(ordinal, name)).collect::<Result<Vec<String>>>();
    let flags: Vec<_> = (0..members.len()).map(flags_of).collect::<Result<_>>()?;
    let began = Instant::now();
    try_join_all(flags.iter().map(|flags| subject.tools.time_snapshot_restore(&saved.file, flags, &dir))).await?;
    let tool = began.elapsed().as_secs_f64();
    let running = prepared.start()?;
    await_first_read(prepared.addresses[0], &prepared.credentials, FIRST_KEY).await?;
    let seconds = began.elapsed().as_secs_f64();
    drop(running);
    std::fs::remove_dir_all(dir)?;
    Ok((seconds, tool))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn baseline_drops_only_the_initial_corruption_check() {
        let arguments = [
            "--name=a",
            "--experimental-initial-corrupt-check=true",
            "--feature-gates=CompactHashCheck=true,InitialCorruptCheck=true",
        ];
        let arguments = arguments.map(str::to_owned).to_vec();
        let member = Process { pid: 1, program: "etcd".into(), arguments, environment: Vec::new() };

        let expected = ["--name=a", "--feature-gates=CompactHashCheck=true,InitialCorruptCheck=false"];
        assert_eq!(without_corruption_check(member).arguments, expected);
    }
}
