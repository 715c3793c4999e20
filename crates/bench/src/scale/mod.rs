//! Measures a service with thousands of simulated instances: its resources, its reaction time and its API latency. The
//! store, view, controller, monitor and gateway are the real ones.

mod copies;
mod etcd;
mod members;
pub mod service;
mod store;

use std::{
    fs::File,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Child, ChildStdin, Command, Stdio},
    sync::mpsc::{Receiver, channel},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail};
use clap::Args;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    api::ApiClient,
    figures::{Latencies, median, to_f64},
    load,
    machine::Machine,
    processes::{self, processor_seconds, resident_memory},
    report::{Report, Row, Section, Target},
    server::log_tail,
};

/// Measures a service with thousands of instances.
#[derive(Debug, Args)]
pub struct Scale {
    /// How many instances, one run after the other
    #[arg(long, value_delimiter = ',', default_value = "1000,10000")]
    instances: Vec<usize>,
}

/// How long the service settles before it is measured at rest, and how long that measurement takes.
const SETTLE_TIME: Duration = Duration::from_secs(30);
const IDLE_MEASUREMENT_TIME: Duration = Duration::from_secs(30);

/// The timeout of every wait.
const WAIT_TIMEOUT: Duration = Duration::from_mins(3);

/// The number of changes that are timed, one after another.
const TIMED_CHANGES: usize = 10;

/// The most members that are killed at once.
const MAX_KILLED_MEMBERS: usize = 1000;

/// The results for one number of instances.
struct Figures {
    store: &'static str,
    instances: usize,
    resident: f64,
    cores: f64,
    ready: f64,
    acted: Vec<f64>,
    restarted: f64,
    describe: f64,
    tasks: f64,
}

/// Measures each size and makes the table.
pub async fn measure(scale: &Scale, dir: &Path, revision: Option<String>) -> Result<Report> {
    let machine = Machine::detect(dir, revision)?;
    eprintln!("{machine}");
    let mut all = Vec::new();
    for count in &scale.instances {
        let home = dir.join(count.to_string());
        let log = home.join("serve.log");
        all.push(
            measure_instance_count(*count, &home, None)
                .await
                .with_context(|| format!("the service's log ends with:\n{}", log_tail(&log)))?,
        );
    }
    let mut section = Section::new("scale");
    for figures in &all {
        section.rows.extend(rows(figures));
    }
    if let [first, .., last] = &all[..] {
        let each = |figures: &Figures| figures.cores / to_f64(figures.instances as u64);
        let ratio = each(last) / each(first);
        let measure = format!("CPU time per instance, {} against {}", last.instances, first.instances);
        section.rows.push(Row::new(measure, "").with_ratio_target(ratio, Target::AtMost(1.2)));
    }
    if let Some(count) = scale.instances.last() {
        let home = dir.join("with-etcd");
        let store = store::Store::start(&home)?;
        section.rows.extend(rows(&measure_instance_count(*count, &home, Some(&store.address)).await?));
    }
    Ok(Report { machine, quick: false, sections: vec![section] })
}

fn rows(figures: &Figures) -> Vec<Row> {
    let Figures { store, instances, resident, cores, ready, acted, restarted, describe, tasks } = figures;
    let killed = MAX_KILLED_MEMBERS.min(*instances);
    let row = |measure: &str, value: f64, unit: &'static str, limit: f64| {
        let shown = if value < 10.0 { format!("{value:.2} {unit}") } else { format!("{value:.0} {unit}") };
        Row::new(format!("{instances} instances, {store}: {measure}"), shown).with_figure_target(
            value,
            unit,
            Target::AtMost(limit),
        )
    };
    vec![
        row("resident memory at rest", *resident, "MiB", 400.0),
        row("CPU at rest", cores * 100.0, "% of a core", 25.0),
        row("start → ready", *ready, "s", 5.0),
        row("a change → its first effect, median", median(acted), "ms", 200.0),
        row(&format!("{killed} members crash at once → all restarted"), *restarted, "s", 10.0),
        row("DescribeEtcdInstances, p99", *describe, "ms", 5.0),
        row("DescribeEtcdTasks, p99", *tasks, "ms", 10.0),
    ]
}

async fn measure_instance_count(count: usize, home: &Path, etcd: Option<&str>) -> Result<Figures> {
    std::fs::create_dir_all(home)?;
    eprintln!("{count} instances: making them");
    let mut service = Service::start(home, etcd).await?;
    let id = service.create_first_instance().await?;
    let began = Instant::now();
    service.send_command(&format!("copy {id} {}", count - 1))?;
    service.read_report("copied")?;
    let (seconds, used) = (began.elapsed().as_secs_f64(), processor_seconds(service.pid())?);
    eprintln!("{count} instances: made in {seconds:.0} s, with {used:.0} s of the service's CPU time");
    service.stop().await?;
    eprintln!("{count} instances: starting");
    let began = Instant::now();
    let mut service = Service::start(home, etcd).await?;
    let ready = began.elapsed().as_secs_f64();
    eprintln!("{count} instances: ready after {ready:.1} s; leaving them alone");
    tokio::time::sleep(SETTLE_TIME).await;
    let before = processor_seconds(service.pid())?;
    tokio::time::sleep(IDLE_MEASUREMENT_TIME).await;
    let cores = (processor_seconds(service.pid())? - before) / IDLE_MEASUREMENT_TIME.as_secs_f64();
    let held = resident_memory(service.pid())?.all;
    eprintln!("{count} instances: {held:.0} MiB, {:.1} % of a core", cores * 100.0);
    let describe = service.p99_latency_ms("DescribeEtcdInstances").await?;
    let tasks = service.p99_latency_ms("DescribeEtcdTasks").await?;
    let mut acted = Vec::new();
    for number in 0..TIMED_CHANGES.min(count - 1) {
        acted.push(service.time_change(&format!("etcd-{number:08}")).await?);
    }
    eprintln!("{count} instances: changes acted on after {acted:.0?} ms");
    service.send_command(&format!("kill {}", MAX_KILLED_MEMBERS.min(count)))?;
    let restarted = service.read_report("restarted")?.trim().parse::<f64>()? / 1000.0;
    service.stop().await?;
    let store = if etcd.is_some() { "etcd" } else { "SQLite" };
    Ok(Figures { store, instances: count, resident: held, cores, ready, acted, restarted, describe, tasks })
}

/// The service's process, with the pipes for its commands and reports.
struct Service {
    child: Child,
    input: Option<ChildStdin>,
    heard: Receiver<String>,
    api: ApiClient,
}

impl Service {
    async fn start(home: &Path, etcd: Option<&str>) -> Result<Self> {
        let data = home.join("data");
        let _ = std::fs::remove_file(data.join("api.url"));
        let log = File::create(home.join("serve.log"))?;
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("simulated").arg(&data).args(etcd).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut child = command.spawn().context("cannot start the service")?;
        let output = child.stdout.take().context("it has no output")?;
        let (send, heard) = channel();
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let _ = send.send(line);
            }
        });
        let input = child.stdin.take();
        let began = Instant::now();
        let api = loop {
            if let Some(api) = ApiClient::from_data_dir(&data)
                && api.is_ready().await
            {
                break api;
            }
            if child.try_wait()?.is_some() || began.elapsed() > WAIT_TIMEOUT {
                processes::kill_and_wait(&mut child);
                bail!("the service is not ready");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        Ok(Self { child, input, heard, api })
    }

    fn pid(&self) -> u32 {
        self.child.id()
    }

    fn send_command(&mut self, line: &str) -> Result<()> {
        let input = self.input.as_mut().context("it is being stopped")?;
        writeln!(input, "{line}").context("the service has ended")
    }

    /// Returns the rest of the next line that begins with `word`. Fails if the service is silent for [`WAIT_TIMEOUT`].
    fn read_report(&self, word: &str) -> Result<String> {
        loop {
            let line = self
                .heard
                .recv_timeout(WAIT_TIMEOUT)
                .with_context(|| format!("the service did not report \"{word}\""))?;
            if let Some(rest) = line.strip_prefix(word) {
                return Ok(rest.to_owned());
            }
        }
    }

    async fn create_first_instance(&self) -> Result<String> {
        let parameters = json!({
            "Name": "first", "VpcId": "vpc-abcd1234", "ServiceSubnetId": "subnet-abcd1234",
            "SubnetIds": ["subnet-abcd1234"], "EtcdVersion": etcd::VERSION.to_string(), "Size": 3,
        });
        let answer = self.api.call("CreateEtcdInstance", &parameters).await?;
        let id = answer["InstanceId"].as_str().context("CreateEtcdInstance gave no InstanceId")?.to_owned();
        self.wait_until_settled(&id).await?;
        Ok(id)
    }

    async fn wait_until_settled(&self, id: &str) -> Result<()> {
        let began = Instant::now();
        while began.elapsed() < WAIT_TIMEOUT {
            let answer = self.api.call("DescribeEtcdInstances", &json!({ "InstanceIds": [id] })).await?;
            let of_it = json!({ "Filters": [{ "Name": "resourceId", "Values": [id] }] });
            let tasks = self.api.call("DescribeEtcdTasks", &of_it).await?;
            let is_open = |task: &Value| task["LifeState"] == "process";
            let open = tasks["Tasks"].as_array().is_some_and(|tasks| tasks.iter().any(is_open));
            if answer["Etcds"][0]["Status"] == "running" && !open {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        bail!("{id} does not run")
    }

    /// The 99th percentile in milliseconds of an action without parameters, one request after the other.
    async fn p99_latency_ms(&self, action: &str) -> Result<f64> {
        let address = self.api.host.parse().context("where the API is served")?;
        let request = self.api.signed_request(action);
        let repeat = move || load::repeat(address, &request, Duration::from_secs(5));
        let latencies = tokio::task::spawn_blocking(repeat).await??;
        Ok(Latencies::new(latencies).quantile_ms(990))
    }

    /// Returns the milliseconds from the response to a change until a member is stopped for it.
    async fn time_change(&self, id: &str) -> Result<f64> {
        self.api.call("ModifyEtcdSettings", &json!({ "InstanceId": id, "SnapshotCount": 20_000 })).await?;
        let answered = Timestamp::now().as_microsecond();
        let acted = self.read_report("acted")?;
        let at: i64 = acted.split_whitespace().next().context("no time was said")?.parse()?;
        self.wait_until_settled(id).await?;
        while self.heard.try_recv().is_ok() {}
        Ok(to_f64(u64::try_from(at - answered).unwrap_or_default()) / 1000.0)
    }

    async fn stop(mut self) -> Result<()> {
        drop(self.input.take());
        let began = Instant::now();
        while self.child.try_wait()?.is_none() {
            if began.elapsed() > WAIT_TIMEOUT {
                bail!("the service does not end");
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        processes::kill_and_wait(&mut self.child);
    }
}
