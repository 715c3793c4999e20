//! How long connected clients stall while three members are defragmented, against `etcdctl defrag --cluster`, and during
//! a rolling restart.

use std::{
    error::Error,
    iter::successors,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use jiff::Timestamp;
use serde_json::json;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    Bench,
    backup::{
        data,
        tools::{Files, Tools},
    },
    etcd::client,
    figures::{median, number, spread_seconds},
    instance::{Instance, until_every},
    report::{Row, Section, Target},
    server::Server,
};

const CLIENTS: usize = 24;
/// The pause between two puts of one client.
const PAUSE: Duration = Duration::from_millis(20);

/// What the clients saw in one round.
#[derive(Default)]
struct Round {
    /// The longest time that a client went without an acknowledged put, apart from its own pause.
    longest_stall: Duration,
    failed_puts: Vec<FailedPut>,
    /// Puts that a stopping member declined with GOAWAY, and that were sent again.
    resent_puts: u64,
}

struct FailedPut {
    /// The wall-clock time, for comparison with the logs of the service and the members.
    sent_at: Timestamp,
    took: Duration,
    key: String,
    error: String,
}

impl Round {
    /// Prints the result and every failed put, oldest first.
    fn print(mut self, bench: &Bench, name: &str) -> Self {
        let (stall, failed) = (self.longest_stall, self.failed_puts.len());
        bench.say(&format!("{name}: longest stall {stall:.2?}, {failed} failed puts"));
        self.failed_puts.sort_by_key(|put| put.sent_at);
        for FailedPut { sent_at, took, key, error } in &self.failed_puts {
            bench.say(&format!("  {sent_at:.3} put {key} failed after {took:.2?}: {error}"));
        }
        self
    }
}

/// Fills a cluster. Each round then defragments it in both ways and restarts it.
pub async fn measure(bench: &mut Bench) -> Result<Section> {
    let home = bench.home("defrag")?;
    let server = Server::start(&bench.cetcd, &home).await?;
    let version = bench.version(&server).await?;
    let instance = Instance::create(&server, "bench", 3, &version).await?;
    // A snapshot would delay one side and prolong the stall of the other.
    let policy = json!({ "InstanceId": instance.id, "SnapshotPolicyName": "default-backup-policy" });
    server.api.call("DeleteEtcdSnapshotPolicy", &policy).await?;
    let (bytes, rounds) = if bench.quick { (50_000_000, 1) } else { (1_000_000_000, 3) };
    data::fill(&instance, bytes).await?;
    let tools = Tools::of_members(&instance.members(&server))?;
    let files = Files::write(&home.join("by-hand"), &instance.credentials)?;
    let members = instance.addresses(&server)?;

    let (mut ours, mut by_hand, mut restarts) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=rounds {
        let name = |what: &str| format!("{what}, round {round} of {rounds}");
        let seen = while_writing(&instance, operate(&server, &instance.id, "DefragmentEtcdMembers")).await?;
        ours.push(seen.print(bench, &name("cetcd defrag")));
        let seen = while_writing(&instance, tools.defragment(&members, &files)).await?;
        by_hand.push(seen.print(bench, &name("etcdctl defrag")));
        let seen = while_writing(&instance, operate(&server, &instance.id, "RestartEtcdMembers")).await?;
        restarts.push(seen.print(bench, &name("cetcd restart")));
    }
    instance.delete(&server).await?;
    server.stop().await?;

    let stalls = |rounds: &[Round]| rounds.iter().map(|round| round.longest_stall.as_secs_f64()).collect::<Vec<_>>();
    let failed = |rounds: &[Round]| rounds.iter().map(|round| round.failed_puts.len() as u64).sum::<u64>();
    let what =
        format!("longest stall of {CLIENTS} clients while 3 members with {} MB are defragmented", bytes / 1_000_000);
    let mut section = Section::new("defrag");
    section.rows.push(
        Row::new(format!("{what}, median of {rounds}"), spread_seconds(&stalls(&ours)))
            .against(format!("etcdctl defrag --cluster {}", spread_seconds(&stalls(&by_hand))))
            .ratio_to_hold(median(&stalls(&ours)) / median(&stalls(&by_hand)), Target::AtMost(0.1)),
    );
    section.rows.push(
        Row::new("failed puts in all rounds", failed(&ours).to_string())
            .against(format!("etcdctl defrag --cluster {}", failed(&by_hand)))
            .figure_to_hold(number(failed(&ours)), "puts", Target::AtMost(0.0)),
    );
    let resent = |rounds: &[Round]| rounds.iter().map(|round| round.resent_puts).sum::<u64>().to_string();
    section.rows.push(Row::new("puts sent again after a GOAWAY, in all rounds", resent(&ours)));
    section.rows.push(Row::new(
        format!("longest stall of the same clients during a rolling restart, median of {rounds}"),
        spread_seconds(&stalls(&restarts)),
    ));
    let row = Row::new("failed puts in all rolling restarts", failed(&restarts).to_string());
    section.rows.push(row.figure_to_hold(number(failed(&restarts)), "puts", Target::AtMost(0.0)));
    section.rows.push(Row::new("puts sent again after a GOAWAY, in all rolling restarts", resent(&restarts)));
    section.sample("restart_stall_seconds", &stalls(&restarts));
    section.sample("defrag_stall_seconds", &stalls(&ours));
    section.sample("by_hand_defrag_stall_seconds", &stalls(&by_hand));
    Ok(section)
}

/// Calls `action` for all members and waits for its task.
async fn operate(server: &Server, id: &str, action: &str) -> Result<()> {
    server.api.call(action, &json!({ "InstanceId": id })).await?;
    let filter = json!({ "Filters": [{ "Name": "resourceId", "Values": [id] }] });
    until_every(Duration::from_millis(250), action, async || {
        let answer = server.api.call("DescribeEtcdTasks", &filter).await?;
        let newest = &answer["Tasks"][0];
        match newest["LifeState"].as_str() {
            Some("done") => Ok(Some(())),
            Some("process") => Ok(None),
            _ => bail!("{action} failed: {newest}"),
        }
    })
    .await
}

/// Connects the clients through the endpoint, then runs `work` while they write.
async fn while_writing<T>(instance: &Instance, work: impl Future<Output = Result<T>>) -> Result<Round> {
    let stop = CancellationToken::new();
    let mut writers = JoinSet::new();
    for number in 0..CLIENTS {
        let (mut client, key) = (client(instance.endpoint, &instance.credentials).await?, format!("defrag/{number}"));
        client.put(key.as_str(), "connected", None).await?;
        writers.spawn(write(client, key, stop.clone()));
    }
    work.await?;
    stop.cancel();
    let mut all = Round::default();
    while let Some(round) = writers.join_next().await {
        let round = round?;
        all.longest_stall = all.longest_stall.max(round.longest_stall);
        all.failed_puts.extend(round.failed_puts);
        all.resent_puts += round.resent_puts;
    }
    Ok(all)
}

async fn write(mut client: etcd_client::Client, key: String, stop: CancellationToken) -> Round {
    let (mut round, mut waiting_since) = (Round::default(), Instant::now());
    while !stop.is_cancelled() {
        let (sent_at, began) = (Timestamp::now(), Instant::now());
        let mut result = client.put(key.as_str(), [b'v'; 256], None).await;
        if result.as_ref().is_err_and(was_not_processed) {
            round.resent_puts += 1;
            result = client.put(key.as_str(), [b'v'; 256], None).await;
        }
        let is_acknowledged = result.is_ok();
        round.longest_stall = round.longest_stall.max(waiting_since.elapsed());
        if let Err(error) = result {
            round.failed_puts.push(FailedPut {
                sent_at,
                took: began.elapsed(),
                key: key.clone(),
                error: error.to_string(),
            });
        }
        tokio::time::sleep(PAUSE).await;
        if is_acknowledged {
            waiting_since = Instant::now();
        }
    }
    round
}

/// Whether the member's GOAWAY says that it never processed the request. The official gRPC libraries send such a request
/// once more by themselves (a "transparent retry"). tonic leaves that to its caller.
fn was_not_processed(error: &etcd_client::Error) -> bool {
    let etcd_client::Error::GRpcStatus(status) = error else { return false };
    successors(status.source(), |&cause| cause.source())
        .filter_map(|cause| cause.downcast_ref::<h2::Error>())
        .any(|cause| cause.is_go_away() && cause.is_remote() && cause.reason() == Some(h2::Reason::NO_ERROR))
}
