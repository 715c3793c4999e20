//! `cetcd doctor`: checks whether the host is suitable for etcd, and whether the service has what it needs.

mod bucket;
mod member_limits;
mod production;
mod screen;
mod sharing;
mod test_alert;
mod versions;

use std::{
    fs,
    io::Write,
    net::TcpListener,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_api::actions::{DescribeEtcdHealthRequest, DescribeEtcdHealthSummaryRequest};
use cetcd_backup::{Location, store::probe};
use cetcd_backup_storage::StoredBackups;
use cetcd_cluster::ClusterClient;
use cetcd_core::{
    base::shell::quote,
    desired::policy::Policy,
    recorded::backup::{Snapshot, StorageHealth},
    report::{
        condition::Severity,
        reason::{Fact, Reason},
    },
};
use cetcd_etcd::Installer;
use cetcd_recovery::StoreCopies;
use cetcd_store::{Store, ownership, records, state::STORE_FILE};
use cetcd_store_admin::user;
use cetcd_text::command;
use serde_json::{Value, json};

use crate::{
    Exit, Global,
    client::Client,
    declaration::Works,
    exit,
    output::{format_bytes, target::Reach, text},
    permissions,
};
use cetcd_server::{backup_credentials, disks, policies, serve, settings::Settings, state, storage};

/// etcd's recommended limit for the 99th percentile of WAL fsync latency.
const FSYNC_P99_LIMIT: Duration = Duration::from_millis(10);
/// The time limit for the disk benchmark.
const DISK_BENCHMARK_LIMIT: Duration = Duration::from_secs(3);
/// How long a service that has just started may take for its first copy of the store.
const FIRST_STORE_COPY_TIMEOUT: Duration = Duration::from_secs(5);

/// The suffix of a check's finding if the check was skipped because the store is unreadable.
const NO_STORE_SUFFIX: &str = "not checked, because there is no readable store";
const BACKUPS_IN_DATA_DIR_WARNING: &str =
    "backups are in the data directory and would be lost with it. Set `backup.url`, then run `cetcd snapshot move`";

/// Names the settings.
#[derive(Debug, clap::Args)]
pub struct Doctor {
    /// The server's configuration file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Check this server's clock, disks, limits, store, backups, versions and ports
#[derive(Debug, clap::Args)]
#[command(add = Works(Reach::Host))]
pub struct Command {
    #[command(flatten)]
    doctor: Doctor,
    /// Send a test alert to each webhook and to the Alertmanager, instead of making the checks
    #[arg(long)]
    test_alert: bool,
}

/// The result of a check that did not fail.
enum CheckOutcome {
    Well(String),
    /// Nothing is wrong, but something could be better.
    Notice(String),
    Warning(String),
}

impl CheckOutcome {
    /// Passes with `seen` if `is_well`. Otherwise warns with `seen` and `advice`.
    fn pass_or_warn(is_well: bool, seen: String, advice: &str) -> Self {
        if is_well { Self::Well(seen) } else { Self::Warning(format!("{seen}; {advice}")) }
    }
}

pub fn run(global: &Global, command: &Command) -> Result<()> {
    let ui = &global.ui;
    global.reject_api_only_options()?;
    let doctor = &command.doctor;
    let all = if command.test_alert { test_alert::send(global, doctor)? } else { checks(global, doctor)? };
    if ui.is_terminal() && !command.test_alert {
        screen::print_checks(ui, &all)?;
    } else {
        let rows = all.iter().map(|check| ["Name", "State", "Finding"].map(|field| text(&check[field])).to_vec());
        ui.print(&json!(all), &["check", "state", "finding"], rows.collect())?;
    }
    exit::with_code(if all.iter().any(|check| check["State"] == "failed") { Exit::Differs } else { Exit::Done })
}

/// Runs every check. A check that cannot be run counts as failed.
pub fn checks(global: &Global, doctor: &Doctor) -> Result<Vec<Value>> {
    if permissions::needs_sudo(&global.data_dir()) {
        return Ok(unprivileged_checks(&global.data_dir()));
    }
    let settings = global.settings(doctor.config.as_deref())?;
    let dir = std::path::absolute(&settings.data_dir)?;
    // Before the first start the data directory does not exist, so check the disk of its nearest existing parent.
    let on_disk = dir.ancestors().find(|folder| folder.exists()).unwrap_or(&dir);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let all = [
        ("host", check_host()),
        ("clock", check_clock(&dir)),
        ("limits", Ok(check_open_file_limit(&settings))),
        ("member limits", runtime.block_on(member_limits::check(&settings, &dir))),
        ("disk space", check_disk_space(&settings, on_disk)),
        ("disk speed", check_disk_speed(on_disk)),
        ("store", runtime.block_on(check_store(&dir))),
        ("policies", runtime.block_on(check_access_policies(&settings, &dir))),
        ("backups", runtime.block_on(check_backups(&settings, &dir))),
        (versions::CHECK_NAME, versions::check(&settings)),
        ("ports", check_ports(settings.container.is_enabled())),
        ("certificate", check_certificate(&settings, &dir)),
        ("service", check_service(&Global { data_dir: Some(dir.clone()), ..global.clone() }, &settings)),
    ];
    let production = runtime.block_on(production::checks(&settings, &dir));
    Ok(all.into_iter().chain(production).map(check_to_json).collect())
}

/// Runs the checks that need neither the service's files nor its settings.
fn unprivileged_checks(dir: &Path) -> Vec<Value> {
    let rest =
        format!("the other checks were skipped, because you cannot read {}. Run `sudo cetcd doctor`", dir.display());
    [
        ("host", check_host()),
        ("clock", check_clock(dir)),
        ("ports", check_ports(false)),
        ("permissions", Ok(CheckOutcome::Warning(rest))),
    ]
    .map(check_to_json)
    .into()
}

fn check_to_json((name, found): (&str, Result<CheckOutcome>)) -> Value {
    let (state, finding) = match found {
        Ok(CheckOutcome::Well(seen)) => ("ok", seen),
        Ok(CheckOutcome::Notice(seen)) => ("notice", seen),
        Ok(CheckOutcome::Warning(seen)) => ("warning", seen),
        Err(error) => ("failed", format!("{error:#}").replace('\n', ". ")),
    };
    json!({ "Name": name, "State": state, "Finding": finding })
}

fn check_host() -> Result<CheckOutcome> {
    let cores = std::thread::available_parallelism()?;
    let available =
        cetcd_host::available_memory_bytes().context("cannot read the available memory from /proc/meminfo")?;
    let mib = available >> 20;
    Ok(CheckOutcome::pass_or_warn(
        mib >= 512,
        format!("{cores} cores, {} of memory available", format_bytes(mib << 20)),
        "the kernel kills members if memory runs out",
    ))
}

fn check_clock(dir: &Path) -> Result<CheckOutcome> {
    if let Ok(written) = fs::metadata(dir.join(STORE_FILE)).and_then(|file| file.modified()) {
        let ahead = written.elapsed().err().map_or(0, |future| future.duration().as_secs());
        ensure!(
            ahead < 60,
            "the store was last written {ahead} s in the future, so the clock was set back. Check `timedatectl`"
        );
    }
    let asked =
        std::process::Command::new("timedatectl").args(["show", "--property=NTPSynchronized", "--value"]).output();
    let advice = "enable NTP, because request signatures and certificates need the correct time";
    Ok(match asked.map_or_default(|answer| answer.stdout).trim_ascii() {
        b"yes" => CheckOutcome::Well("the clock is synchronized".to_owned()),
        b"no" => CheckOutcome::Warning(format!("the clock is not synchronized; {advice}")),
        _ => {
            CheckOutcome::Warning(format!("`timedatectl` does not report whether the clock is synchronized; {advice}"))
        }
    })
}

fn check_open_file_limit(settings: &Settings) -> CheckOutcome {
    let hard = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
    // The endpoint has two descriptors for each client.
    let is_enough = hard.is_none_or(|most| most / 2 >= settings.limits.connections_per_instance as u64);
    let hard = hard.map_or_else(|| "unlimited".to_owned(), |most| most.to_string());
    let advice =
        "that is too low for `limits.connections_per_instance`. Raise `ulimit -Hn`, or LimitNOFILE in the systemd unit";
    CheckOutcome::pass_or_warn(is_enough, format!("the open file limit of this shell is {hard}"), advice)
}

fn check_disk_space(settings: &Settings, dir: &Path) -> Result<CheckOutcome> {
    let all = cetcd_runtime_process::measure_disks(&disks::monitored_folders(settings, dir));
    let least = all.iter().map(|disk| disk.room.free).min().context("cannot measure any file system")?;
    match all
        .iter()
        .filter_map(|disk| disk.problem(settings.monitor.low_disk_threshold()))
        .max_by_key(|(severity, _)| *severity)
    {
        Some((Severity::Critical, fact)) => bail!("{}; members crash if they cannot write", fact.english()),
        Some((_, fact)) => Ok(CheckOutcome::Warning(fact.english())),
        None => {
            let needed = |room| settings.monitor.low_disk_threshold().bytes_to_clear_warning(room);
            let close = all.iter().find(|disk| disk.room.free < needed(disk.room));
            let hint = close.map(|disk| {
                format!(
                    "; an earlier warning about {} clears at {} free",
                    disk.path.display(),
                    format_bytes(needed(disk.room))
                )
            });
            Ok(CheckOutcome::Well(format!("{} free{}", format_bytes(least), hint.unwrap_or_default())))
        }
    }
}

fn check_disk_speed(dir: &Path) -> Result<CheckOutcome> {
    let mut file = tempfile::tempfile_in(dir).with_context(|| format!("cannot write to {}", dir.display()))?;
    let (began, mut took) = (Instant::now(), Vec::new());
    while took.is_empty() || (took.len() < 200 && began.elapsed() < DISK_BENCHMARK_LIMIT) {
        let write = Instant::now();
        file.write_all(&[0xe7; 4096])?;
        file.sync_data()?;
        took.push(write.elapsed());
    }
    took.sort();
    let p99 = took[took.len() * 99 / 100];
    let seen = format!("fdatasync takes {p99:.1?} at the 99th percentile");
    Ok(CheckOutcome::pass_or_warn(
        p99 <= FSYNC_P99_LIMIT,
        seen,
        "etcd needs 10ms or less. Use a faster or dedicated disk",
    ))
}

async fn check_store(dir: &Path) -> Result<CheckOutcome> {
    if fs::read_dir(dir)
        .map_or_else(|error| error.kind() == std::io::ErrorKind::NotFound, |mut all| all.next().is_none())
    {
        return Ok(CheckOutcome::Warning(format!("{} has no store yet; `cetcd serve` creates it", dir.display())));
    }
    let problem = user::find_file_of_root(dir)?.map(|file| {
        let (file, dir) = (file.display(), quote(&dir.to_string_lossy()));
        format!(
            "{file} belongs to root, so a service that runs as the directory's owner cannot use it. For such a service, \
             run `sudo chown -R --reference={dir} {dir}`"
        )
    });
    if let Some(problem) = problem.as_ref().filter(|_| !user::was_served_by_root(dir)) {
        bail!("{problem}");
    }

    state::open_existing(dir).await?;
    if let Some(problem) = problem {
        return Ok(CheckOutcome::Warning(problem));
    }
    Ok(CheckOutcome::Well("the store is readable, and the master key decrypts it".to_owned()))
}

async fn check_access_policies(settings: &Settings, dir: &Path) -> Result<CheckOutcome> {
    // The `store` check reports why a store does not open.
    let Ok(state) = state::open_existing(dir).await else {
        return Ok(CheckOutcome::Warning(format!("access policies were {NO_STORE_SUFFIX}")));
    };
    let problems = policies::problems(settings, state.store.as_ref()).await?;
    Ok(match problems.first() {
        None => CheckOutcome::Well("all stored access policies are valid".to_owned()),
        Some(first) => CheckOutcome::Warning(format!(
            "invalid access policies: {}, such as {first} List an account's with `cetcd access policy check`",
            problems.len()
        )),
    })
}

async fn check_backups(settings: &Settings, dir: &Path) -> Result<CheckOutcome> {
    let location = settings.backup.url.as_deref().map(Location::parse).transpose().context("`backup.url`")?;
    let is_default = location.is_none();
    let is_bucket = matches!(location, Some(Location::Bucket(_)));
    if let Some(folder) = storage::known_folder(settings, dir)? {
        folder.check().await?;
    }
    // A folder that this user created might not be writable for the service.
    let may_probe = match location.unwrap_or_else(|| Location::in_data_dir(dir)) {
        Location::Folder(folder) => folder.exists(),
        Location::Bucket(_) => true,
    };
    let mut warnings = Vec::new();
    let mut of_buckets = bucket::Findings::default();
    // The `store` check reports a store that does not open.
    if let Ok(state) = state::open_existing(dir).await {
        let admin = Arc::new(ClusterClient::new(cetcd_cluster::client::Options::default()));
        let backups = storage::open_backups(settings, dir, &state.store, &state.sealer, admin).await?;
        let sharing = Box::pin(sharing::other_store_warning(settings, dir, &state)).await?;
        if may_probe && let Err(failure) = backups.check_storage(None).await {
            bail!("{}", failure.reason);
        }
        if let Some(prefix) = backups.tenure().rights().prefix {
            bail!(cetcd_recovery::tenure::possible_clone_message(&prefix));
        }
        let health = records::get::<StorageHealth>(state.store.as_ref(), records::STORAGE_HEALTH_KEY).await?;
        let health = health.map_or_default(|record| record.value);
        if let Some(failure) = health.failures.first() {
            bail!("the service's last storage probe failed: {}", failure.reason);
        }
        warnings = snapshot_warnings(&backups, state.store.as_ref()).await?;
        warnings.extend(sharing);
        warnings.extend(sharing::clone_warning(settings, dir, &state).await?);
        warnings.extend(store_copy_warning(settings, dir, &state.store, health).await?);
        warnings.extend(location_warnings(&backups, state.store.as_ref()).await?);
        warnings.extend(archive_warnings(settings, state.store.as_ref()).await?);
        if is_bucket {
            of_buckets.check_all(&backups, state.store.as_ref()).await?;
        }
    } else if may_probe {
        let token = format!("doctor-{}", rand::random::<u64>());
        let objects = storage::open_object_store(settings, dir)?;
        probe(objects.as_ref(), &token, jiff::Timestamp::now()).await.map_err(|failure| failure.error)?;
        if is_bucket {
            of_buckets.check_without_store(objects.as_ref()).await?;
        }
    }
    warnings.append(&mut of_buckets.warnings);
    warnings.extend(backup_credentials::warnings(settings, dir, jiff::Timestamp::now())?);
    if is_default {
        warnings.push(BACKUPS_IN_DATA_DIR_WARNING.to_owned());
    } else if !may_probe {
        warnings.push("the folder of `backup.url` does not exist; the service creates it when it starts".to_owned());
    }
    Ok(if warnings.is_empty() {
        let passed = "a test object was written to `backup.url`, read back and deleted".to_owned();
        CheckOutcome::Well([vec![passed], of_buckets.notes].concat().join(". "))
    } else {
        CheckOutcome::Warning([warnings, of_buckets.notes].concat().join(". "))
    })
}

/// Warns if the service has tried to copy its store to this storage, and the copy is missing or cannot be updated.
async fn store_copy_warning(
    settings: &Settings,
    dir: &Path,
    store: &Arc<dyn Store>,
    health: StorageHealth,
) -> Result<Option<String>> {
    if ownership::get(store.as_ref()).await?.home != Some(storage::identity(settings, dir)?) {
        return Ok(None);
    }
    let (copies, began) =
        (StoreCopies::new(Arc::clone(store), storage::open_object_store(settings, dir)?), Instant::now());
    // The storage probe reports a listing that fails.
    while copies.list().await.is_ok_and(|listed| listed.is_empty()) {
        if began.elapsed() > FIRST_STORE_COPY_TIMEOUT {
            let advice = "backup storage has no copy of the store, which the recovery of a lost host needs. The service \
                          retries while it runs, and its log has the cause";
            return Ok(Some(advice.to_owned()));
        }
        tokio::time::sleep(FIRST_STORE_COPY_TIMEOUT / 10).await;
    }
    Ok(health.store_copy.map(|failure| Reason::from(Fact::StoreNotCopied { error: failure.reason }).english()))
}

/// Reports the snapshots that are missing, unreadable or still in an earlier backup location.
async fn snapshot_warnings(backups: &StoredBackups, store: &dyn Store) -> Result<Vec<String>> {
    let (mut troubled, mut elsewhere) = (Vec::new(), Vec::new());
    for entry in &store.range(records::SNAPSHOTS_PREFIX).await?.entries {
        let snapshot = records::decode::<Snapshot>(entry)?.value;
        let configured = backups.write_location_name(snapshot.bucket.as_deref()).ok();
        match (snapshot.is_stored(), snapshot.trouble, snapshot.location) {
            (true, Some(trouble), _) => {
                troubled.push(format!("{} of {}: {}", snapshot.name, snapshot.instance, trouble.reason));
            }
            (true, None, Some(location)) if Some(&location) != configured.as_ref() => elsewhere.push(location),
            _ => {}
        }
    }
    let troubled =
        troubled.first().map(|first| format!("missing or unreadable snapshots: {}, such as {first}", troubled.len()));
    let elsewhere = elsewhere.first().map(|first| {
        format!("some snapshots are still in earlier backup locations such as {first} ({} in total); run `cetcd snapshot move`", elsewhere.len())
    });
    Ok(troubled.into_iter().chain(elsewhere).collect())
}

/// Reports the archives that are partly in an earlier backup location, and the buckets that take no new backups because
/// of a recovery.
async fn location_warnings(backups: &StoredBackups, store: &dyn Store) -> Result<Vec<String>> {
    let (mut elsewhere, mut diverted) = (Vec::new(), Vec::new());
    for (id, archive) in cetcd_archive::record::all(store).await? {
        let configured =
            backups.write_location_name(archive.locations.first().and_then(|place| place.bucket.as_deref())).ok();
        let earlier = archive.locations.into_iter().find(|place| Some(&place.name) != configured.as_ref());
        elsewhere.extend(earlier.filter(|_| !archive.is_discarded).map(|place| (id, place.name)));
    }
    for entry in &store.range(records::POLICIES_PREFIX).await?.entries {
        let bucket = records::decode::<Policy>(entry)?.value.settings.cos_bucket_name;
        diverted.extend(bucket.filter(|bucket| backups.is_inherited(bucket)));
    }
    let elsewhere = elsewhere.first().map(|(id, location)| {
        format!(
            "part of the archive of {id} is still in the earlier backup location {location}; run `cetcd snapshot move`"
        )
    });
    let diverted = diverted.first().map(|bucket| {
        format!("the bucket {bucket} is read-only because another service may use it, so its backups go to `backup.url`; see `cetcd store claim`")
    });
    Ok(elsewhere.into_iter().chain(diverted).collect())
}

/// Reports the etcd versions that WAL archives need and that are not installed.
async fn archive_warnings(settings: &Settings, store: &dyn Store) -> Result<Vec<String>> {
    let (installer, mut warnings) = (serve::versions(settings)?, Vec::new());
    let (mut images, _) = cetcd_server::images::read_recorded_images(store).await?;
    images.extend(settings.kubernetes.images.clone());
    for (id, record) in cetcd_archive::record::all(store).await? {
        for version in record.needed_versions() {
            if installer.binaries(&version).is_none() && !images.contains_key(&version) {
                warnings.push(format!(
                    "part of the archive of {id} needs etcd {version}, which is not installed; run `{}`",
                    command!("versions add", version)
                ));
            }
        }
    }
    Ok(warnings)
}

fn check_certificate(settings: &Settings, dir: &Path) -> Result<CheckOutcome> {
    let all = cetcd_server::expiry::conditions(settings, dir, jiff::Timestamp::now())?;
    if all.is_empty() {
        return Ok(CheckOutcome::Well(
            "`tls.cert` is not set, so the API has no certificate for you to renew".to_owned(),
        ));
    }

    let findings = all.iter().map(|condition| {
        let seen = condition.reason.english();
        let advice = condition.kind.advice().en;
        if condition.holds { seen } else { format!("{seen}. {}", advice.trim_end_matches('.')) }
    });
    let seen = findings.collect::<Vec<_>>().join("; ");
    ensure!(all.iter().all(|condition| condition.severity() != Severity::Critical), "{seen}");
    Ok(if all.iter().all(|condition| condition.holds) { CheckOutcome::Well(seen) } else { CheckOutcome::Warning(seen) })
}

/// Each member has its own loopback address, so only a program that listens on all addresses can block its ports.
fn check_ports(is_container: bool) -> Result<CheckOutcome> {
    if is_container {
        return bind_ports([12379, 12380])
            .map(|()| CheckOutcome::Well("members can listen on ports 12379 and 12380".to_owned()));
    }
    let Err(error) = bind_ports([2379, 2380]) else {
        return Ok(CheckOutcome::Well("members can listen on ports 2379 and 2380".to_owned()));
    };
    bind_ports([12379, 12380])?;
    Ok(CheckOutcome::Warning(format!("{error}. Until it stops, new members use ports 12379 and 12380")))
}

fn bind_ports(ports: [u16; 2]) -> Result<()> {
    for port in ports {
        let advice = || {
            format!(
                "members cannot listen on port {port}. Find the process that uses it with `ss -ltnp sport = {port}`"
            )
        };
        TcpListener::bind((std::net::Ipv4Addr::new(127, 255, rand::random(), 254), port)).with_context(advice)?;
    }
    Ok(())
}

fn check_service(global: &Global, settings: &Settings) -> Result<CheckOutcome> {
    if ![STORE_FILE, serve::ADDRESS_FILE].iter().any(|file| settings.data_dir.join(file).exists()) {
        let listen = settings.listen;
        TcpListener::bind(listen)
            .with_context(|| format!("the service cannot listen on {listen}. Choose another address with --listen"))?;
        return Ok(CheckOutcome::Warning(format!(
            "the service has not been started yet; its address {listen} is free"
        )));
    }
    let client = Client::open(global)?;
    let answer = client.call(&DescribeEtcdHealthSummaryRequest::default())?;
    let all = answer.instances.as_deref().unwrap_or_default();
    if let Some(stale) = all.iter().find(|one| one.stale_since.is_some()) {
        let health = client.call(&DescribeEtcdHealthRequest { instance_id: stale.instance_id.clone() })?;
        if let Some(unobserved) =
            health.conditions.iter().flatten().find(|one| one.kind == "MembersObserved" && !one.holds)
        {
            bail!("the state of {} is unknown: {}", stale.instance_id, unobserved.reason);
        }
    }
    let well = all.iter().filter(|one| one.healthy).count();
    let hibernated =
        all.iter().filter(|one| !one.healthy && one.hibernation.is_some() && one.severity.is_empty()).count();
    // Only a planned stop makes an instance unhealthy at this severity.
    let starting = all.iter().filter(|one| !one.healthy && one.hibernation.is_none() && one.severity == "info").count();
    let note = |count: usize, state: &str| if count == 0 { String::new() } else { format!(" ({count} {state})") };
    let others = note(hibernated, "hibernated") + &note(starting, "starting after a planned stop");
    Ok(CheckOutcome::pass_or_warn(
        well + hibernated + starting == all.len(),
        format!("the service responds, and {well} of {} instances are healthy{others}", all.len()),
        "see `cetcd status`",
    ))
}
