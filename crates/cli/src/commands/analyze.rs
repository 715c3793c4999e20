//! `cetcd analyze`: shows what takes the space in an instance or in a local snapshot.

use std::{
    fs::File,
    io,
    os::fd::AsFd,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    actions::{CreateEtcdSnapshotRequest, DescribeEtcdKeyspaceRequest},
    structures::{EtcdKeyspace, EtcdSpace, EtcdSpaceRow, EtcdSpaceTable},
};
use cetcd_etcd::{
    keyspace::{self, Analysis, Options, Report, ScanControl},
    snapshot_file::find_database_in,
};
use cetcd_service::{keyspace_options, to_api_keyspace};
use cetcd_text::command;
use serde_json::{Value, json};

use crate::{
    Global,
    backups::resolve_latest,
    client::Client,
    declaration::{CalledElsewhere, Examples, InstanceName, Parameters, Rare},
    ignored::{Ignores, With, warn},
    names,
    output::{Format, Ui, format_bytes, inform, say},
    waiting::{Poll, WaitLimit, poll_until},
};

/// The pause between two polls. Each poll adds an audit record, and blocks on the server while the analysis runs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Show what takes the space in an instance or a snapshot file
#[derive(Debug, clap::Args)]
#[command(add = Examples(&[
    ("Show what takes the space", "analyze shop"),
    ("Analyze a snapshot file, without a server", "analyze --file snapshot.db"),
]))]
#[command(add = Ignores(vec![warn(&["timeout"], With("file"), "a file is analyzed on this machine")]))]
pub struct Analyze {
    /// Name or ID of the instance
    #[arg(required_unless_present = "file", add = InstanceName)]
    id: Option<String>,
    /// Analyze a local snapshot, database file, data directory or archive, without a server. Use - for standard input
    #[arg(long, short, conflicts_with_all = ["id", "snapshot", "fresh"])]
    file: Option<PathBuf>,
    /// Snapshot to analyze [default: the newest]
    #[arg(long, value_name = "NAME")]
    #[arg(add = CalledElsewhere(&["from-snapshot"]), add = Parameters(&["SnapshotName"]))]
    snapshot: Option<String>,
    /// Take a snapshot first, and analyze it. The snapshot is kept
    #[arg(long, conflicts_with = "snapshot")]
    fresh: bool,
    /// Show the growth since an earlier snapshot. With --file, since an earlier file
    #[arg(long, value_name = "SNAPSHOT", add = Parameters(&["SinceSnapshotName"]))]
    since: Option<String>,
    /// Count only keys with this prefix. Write any byte as \xNN
    #[arg(long)]
    prefix: Option<String>,
    /// Number of key segments after the prefix that name a group [default: 2]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=16))]
    depth: Option<u64>,
    /// Character that separates the segments of a key [default: /]
    #[arg(long, value_name = "CHAR")]
    separator: Option<String>,
    /// Number of rows in each table, up to 200 [default: 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=200), add = Parameters(&["Rows"]))]
    top: Option<u64>,
    /// How long to wait for the server's analysis
    #[arg(long, default_value = "30m", value_name = "DURATION", value_parser = crate::duration::seconds, add = Rare)]
    timeout: u64,
}

pub fn run(global: &Global, analyze: &Analyze) -> Result<()> {
    let ui = &global.ui;
    let request = DescribeEtcdKeyspaceRequest {
        instance_id: analyze.id.clone().unwrap_or_default(),
        snapshot_name: analyze.snapshot.clone(),
        since_snapshot_name: analyze.since.clone(),
        prefix: analyze.prefix.clone(),
        depth: analyze.depth,
        separator: analyze.separator.clone(),
        rows: analyze.top,
    };
    // Checked here too, so that --fresh takes no snapshot for an invalid request.
    let (options, rows) = keyspace_options(&request)?;
    let (source, analysis, data) = if let Some(path) = &analyze.file {
        let read =
            |path: &Path| analyze_file(path, &options).with_context(|| format!("cannot analyze {}", path.display()));
        let (now, earlier) = (read(path)?, analyze.since.as_ref().map(|since| read(Path::new(since))).transpose()?);
        let analysis = to_api_keyspace(&Report::new(&now, earlier.as_ref(), rows));
        let data = json!({ "Analysis": analysis });
        (path.display().to_string(), analysis, data)
    } else {
        analyze_instance(&Client::open(global)?, analyze, request)?
    };
    if ui.format != Format::Table {
        return ui.print_data(&data);
    }
    print_summary(ui, &source, &analysis, analyze)?;
    analysis.tables.iter().try_for_each(|table| print_table(ui, table))
}

fn analyze_file(path: &Path, options: &Options) -> Result<Analysis> {
    let file = if path == Path::new("-") {
        File::from(io::stdin().as_fd().try_clone_to_owned()?)
    } else if path.is_dir() {
        File::open(
            find_database_in(path).context("it is not an etcd data directory, because it has no member/snap/db")?,
        )?
    } else {
        File::open(path)?
    };
    let temporary = std::env::temp_dir();
    let require_room = |bytes| {
        let advice = |error| io::Error::other(format!("{error}. Set TMPDIR to a directory with more space"));
        cetcd_host::files::require_free_space(&temporary, bytes).map_err(advice)
    };
    let file = keyspace::open(file, &temporary, &require_room)?;
    let state = || file.metadata().and_then(|metadata| Ok((metadata.len(), metadata.modified()?)));
    let before = state()?;
    let analysis = keyspace::analyze(&file, options, &ScanControl::default());
    ensure!(
        state()? == before,
        "it changed while it was being read. Stop the etcd that uses it, or run `etcdctl snapshot save`"
    );
    Ok(analysis?)
}

/// Returns a description of the snapshot, its analysis, and the server's response.
fn analyze_instance(
    client: &Client,
    analyze: &Analyze,
    mut request: DescribeEtcdKeyspaceRequest,
) -> Result<(String, EtcdKeyspace, Value)> {
    let ui = client.ui();
    let id = request.instance_id.clone();
    let looks_like_file = Path::new(&id).is_file();
    if looks_like_file {
        inform!(
            ui,
            "note: {id} is taken as an instance. To analyze the file, run `{}`",
            command!("analyze"; "--file" = id)
        );
    }
    names::include_deleted(client, &id)?;
    for name in [&mut request.snapshot_name, &mut request.since_snapshot_name].into_iter().flatten() {
        *name = resolve_latest(client, &id, name)?;
    }

    if analyze.fresh {
        let name = jiff::Timestamp::now().strftime("analyze-%Y%m%d-%H%M%S").to_string();
        request.snapshot_name = Some(name.clone());
        // Permissions and the server's settings are checked before the snapshot is looked up.
        if let Err(error) = client.call(&request)
            && !matches!(error.downcast_ref(), Some(cetcd_client::Error::Refused { code, .. }) if code == "ResourceNotFound")
        {
            return Err(error);
        }
        client.call(&CreateEtcdSnapshotRequest {
            instance_id: id.clone(),
            snapshot_name: name.clone(),
            ..Default::default()
        })?;
        inform!(
            ui,
            "{id}: taking snapshot {name}. To remove it later, run `{}`",
            command!("snapshot delete", id, name)
        );
    }

    poll_until(client, WaitLimit::from_secs(analyze.timeout).with_interval(POLL_INTERVAL), |progress| {
        let reply = client.call(&request)?;
        let name = &reply.snapshot_name;
        if let Some(analysis) = &reply.analysis {
            let source = format!("snapshot {name}, taken at {}", reply.taken_at);
            return Ok(Poll::Done((source, analysis.clone(), reply.json().clone())));
        }

        // A newer snapshot must not restart the analysis.
        request.snapshot_name = Some(name.clone());
        progress.show_with(&format!("The analysis is {}", reply.state), &format!(", {}%", reply.percent));
        Ok(Poll::Pending(format!(
            "the analysis of {name} is still {} after {} s. Check the snapshot with `{}`, or raise --timeout",
            reply.state,
            analyze.timeout,
            command!("snapshot list", id)
        )))
    })
}

fn format_size_change(bytes: i64) -> String {
    format!("{}{}", if bytes < 0 { '-' } else { '+' }, format_bytes(bytes.unsigned_abs()))
}

fn print_summary(ui: &Ui, source: &str, analysis: &EtcdKeyspace, analyze: &Analyze) -> Result<()> {
    let usage = &analysis.usage;
    say!(ui, "Source:         {source}")?;
    match analysis.compact_revision {
        0 => say!(ui, "Revision:       {}, never compacted", analysis.revision)?,
        compacted => say!(ui, "Revision:       {}, compacted at {compacted}", analysis.revision)?,
    }
    say!(ui, "Database:       {}", format_bytes(analysis.database_bytes))?;
    say!(ui, "Free space:     {} (a defragmentation returns about this much)", format_bytes(analysis.free_bytes))?;
    say!(ui, "Leases:         {}", analysis.lease_count)?;
    if let Some(prefix) = analyze.prefix.as_ref().filter(|prefix| !prefix.is_empty()) {
        say!(ui, "Prefix:         {prefix} (the figures below count only these keys)")?;
    }
    say!(
        ui,
        "Keys:           {} in {}, {} with a lease",
        format_bytes(usage.bytes),
        usage.key_count,
        usage.leased_count
    )?;
    say!(ui, "Old revisions:  {} in {} (a compaction frees them)", format_bytes(usage.old_bytes), usage.old_revisions)?;
    if let (Some(growth), Some(database), Some(since)) =
        (&analysis.growth, analysis.database_growth_bytes, &analyze.since)
    {
        let (bytes, keys, database) =
            (format_size_change(growth.bytes), growth.key_count, format_size_change(database));
        say!(ui, "Growth:         {bytes} and {keys:+} keys since {since}, database {database}")?;
    }
    Ok(())
}

fn print_table(ui: &Ui, table: &EtcdSpaceTable) -> Result<()> {
    const ALL_COLUMNS: &[&str] = &["total", "keys", "current", "old revisions", "old"];
    let (title, name, figures): (&str, &str, &[&str]) = match table.kind.as_str() {
        "resources" => ("Kubernetes resources", "resource", ALL_COLUMNS),
        "namespaces" => ("Kubernetes namespaces", "namespace", ALL_COLUMNS),
        "namespaced_resources" => ("Kubernetes resources by namespace", "resource", ALL_COLUMNS),
        "prefixes" => ("Prefixes", "prefix", ALL_COLUMNS),
        "largest_keys" => ("Largest keys", "key", &["size"]),
        "history" => ("Keys with the most history", "key", &["size", "old revisions"]),
        "leases" => ("Leases", "lease", &["size", "keys", "ttl"]),
        // A newer service may have more tables.
        other => (other, "name", ALL_COLUMNS),
    };
    let has = |is_set: fn(&EtcdSpaceRow) -> bool| table.rows.iter().any(is_set);
    let mut headings = figures.to_vec();
    if has(|row| row.growth.is_some()) {
        headings.splice(..0, ["growth", "new keys"]);
    }
    // Names come last, because a long one would push the figures off the screen.
    headings.push(name);
    headings.extend(has(|row| row.namespace.is_some()).then_some("in namespace"));
    let rest = EtcdSpaceRow { name: "(all others)".to_owned(), usage: table.rest.clone(), ..Default::default() };
    let rest = Some(&rest).filter(|rest| rest.usage != EtcdSpace::default());
    let rows = table.rows.iter().chain(rest).map(|row| headings.iter().map(|heading| cell(row, heading)).collect());
    match table.max_error_bytes {
        0 => say!(ui, "\n{title}")?,
        error => {
            say!(ui, "\n{title} (approximate: too many to track, so each size can be off by {})", format_bytes(error))?;
        }
    }
    ui.print(&Value::Null, &headings, rows.collect())
}

/// Formats one cell of a row. Names never contain a space, so no key can imitate a placeholder such as `(no prefix)`.
fn cell(row: &EtcdSpaceRow, heading: &str) -> String {
    let usage = &row.usage;
    let or = |name: &str, empty: &str| if name.is_empty() { empty } else { name }.to_owned();
    match heading {
        "total" | "size" => format_bytes(usage.bytes + usage.old_bytes),
        "keys" => usage.key_count.to_string(),
        "current" => format_bytes(usage.bytes),
        "old revisions" => usage.old_revisions.to_string(),
        "old" => format_bytes(usage.old_bytes),
        "ttl" => row.granted_seconds.map_or_default(|seconds| format!("{seconds} s")),
        "growth" => row.growth.as_ref().map_or_default(|growth| format_size_change(growth.bytes)),
        "new keys" => row.growth.as_ref().map_or_default(|growth| format!("{:+}", growth.key_count)),
        "in namespace" => row.namespace.as_ref().map_or_default(|name| or(name, "(cluster scope)")),
        "namespace" => or(&row.name, "(cluster scope)"),
        _ => or(&row.name, "(no prefix)"),
    }
}
