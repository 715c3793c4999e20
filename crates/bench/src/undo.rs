//! Times `cetcd undo` of a deleted prefix. It is compared with writing the same keys with 32 Go clients, and with an
//! undo of a tenth as many keys.

use std::{path::Path, time::Instant};

use anyhow::{Context, Result, ensure};
use etcd_client::{DeleteOptions, GetOptions};
use tokio::process::Command;

use crate::{
    Bench,
    backup::tools::CredentialFiles,
    figures::{format_seconds_spread, median},
    instance::Instance,
    report::{Row, Section, Target},
    server::Server,
};

struct UndoFixture<'a> {
    bench: &'a Bench,
    go_clients: &'a Path,
    server: Server,
    instance: Instance,
    files: CredentialFiles,
}

pub async fn measure(bench: &mut Bench) -> Result<Section> {
    let go_clients = bench.go_clients.clone().context("it needs etcd's Go client: install Go, or pass --go-clients")?;
    let home = bench.create_part_dir("undo")?;
    let server = Server::start_with(&bench.cetcd, &home, &[("CETCD_CONSOLE_KEYS", "write")]).await?;
    let version = bench.version();
    let instance = Instance::create(&server, "bench", 3, &version).await?;
    let files = CredentialFiles::write(&home.join("by-hand"), &instance.credentials)?;
    let (keys, rounds) = if bench.quick { (2_000, 1) } else { (20_000, 3) };
    let subject = UndoFixture { bench, go_clients: &go_clients, server, instance, files };
    let (mut written, mut undone, mut tenth) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=rounds {
        tenth.push(subject.run_round(&format!("/small-{round}/"), keys / 10).await?.1);
        let (write, undo) = subject.run_round(&format!("/large-{round}/"), keys).await?;
        subject.bench.print_progress(&format!(
            "undo, round {round} of {rounds}: written in {write:.2} s, undone in {undo:.2} s"
        ));
        written.push(write);
        undone.push(undo);
    }
    subject.instance.delete(&subject.server).await?;
    subject.server.stop().await?;

    let (what, mut section) = (format!("undo of {keys} deleted keys of 1 KiB on 3 members"), Section::new("undo"));
    section.rows.push(
        Row::new(format!("{what}, median of {rounds}"), format_seconds_spread(&undone))
            .with_baseline(format!("writing them with 32 Go clients {}", format_seconds_spread(&written)))
            .with_ratio_target(median(&undone) / median(&written), Target::AtMost(2.0)),
    );
    section.rows.push(
        Row::new("undo of ten times the keys", format_seconds_spread(&undone))
            .with_baseline(format!("{} keys {}", keys / 10, format_seconds_spread(&tenth)))
            .with_ratio_target(median(&undone) / median(&tenth), Target::AtMost(12.0)),
    );
    section.add_samples("undo_seconds", &undone);
    section.add_samples("write_seconds", &written);
    Ok(section)
}

impl UndoFixture<'_> {
    /// Writes, deletes and undoes a prefix. Returns the seconds of the writes, and of the whole command with its preview.
    async fn run_round(&self, prefix: &str, keys: i64) -> Result<(f64, f64)> {
        let mut fill = Command::new(self.go_clients);
        fill.arg("fill").arg(format!("https://{}", self.instance.endpoint)).args(self.files.paths());
        let filled = fill.args([prefix, &keys.to_string()]).output().await?;
        ensure!(filled.status.success(), "the Go clients failed: {}", String::from_utf8_lossy(&filled.stderr));
        let written: f64 = String::from_utf8_lossy(&filled.stdout).trim().parse()?;

        let mut client = crate::etcd::client(self.instance.endpoint, &self.instance.credentials).await?;
        let deleted = client.delete(prefix, Some(DeleteOptions::new().with_prefix())).await?;
        let deleted_at = deleted.header().context("etcd sent no header")?.revision();
        let mut undo = Command::new(&self.bench.cetcd);
        undo.args(["undo", &self.instance.id, "--yes", "--prefix", prefix, "--to", &(deleted_at - 1).to_string()]);
        // Clear the caller's environment, which could point to another service.
        undo.env_clear().env("HOME", self.server.data_dir()).env("CETCD_DATA_DIR", self.server.data_dir());
        let began = Instant::now();
        let done = undo.output().await?;
        let undone = began.elapsed().as_secs_f64();
        ensure!(done.status.success(), "the undo failed: {}", String::from_utf8_lossy(&done.stderr));

        let after = client.get(prefix, Some(GetOptions::new().with_prefix().with_count_only())).await?;
        let revisions = after.header().context("etcd sent no header")?.revision() - deleted_at;
        ensure!(
            (after.count(), revisions) == (keys, keys),
            "{} keys came back in {revisions} revisions",
            after.count()
        );
        Ok((written, undone))
    }
}
