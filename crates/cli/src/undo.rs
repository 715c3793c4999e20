//! `cetcd undo`: puts keys back as they were.

use std::{collections::BTreeMap, io};

use anyhow::{Context, Result, ensure};
use cetcd_api::{
    actions::{DescribeEtcdUndoRequest, UndoEtcdKeysRequest},
    structures::EtcdKeyUndo,
};
use cetcd_core::shell::quote;
use clap::builder::NonEmptyStringValueParser;
use serde_json::json;

use super::{
    client::Client,
    confirm::is_interactive,
    history::when_ready,
    output::{Format, inform, print_data, say},
    progress::Progress,
    value_display::{ValueDisplay, without_objects},
};

/// Puts keys back.
#[derive(Debug, clap::Args)]
pub struct Undo {
    /// Name or ID of the instance
    id: String,
    /// The key. Write any byte as \xNN, and a backslash as \\
    #[arg(required_unless_present = "prefix", value_parser = NonEmptyStringValueParser::new())]
    key: Option<String>,
    /// Put back all keys with this prefix
    #[arg(long, conflicts_with = "key", value_parser = NonEmptyStringValueParser::new())]
    prefix: Option<String>,
    /// A revision, or a time such as "10 minutes ago". A time or a compacted revision needs the WAL archive
    #[arg(long, value_name = "TIME|REVISION", value_parser = target)]
    to: Target,
    /// The archive's timeline [default: the newest that has the time or revision]
    #[arg(long)]
    timeline: Option<String>,
    /// Do not delete keys that were created later
    #[arg(long)]
    keep_new: bool,
    /// Also write keys whose lease is gone. They get no lease, and never expire
    #[arg(long)]
    drop_leases: bool,
    /// Apply an earlier preview, and skip the keys that changed after it
    #[arg(long, value_name = "REVISION")]
    preview_revision: Option<u64>,
    /// Show the values in the preview
    #[arg(long)]
    values: bool,
    #[command(flatten)]
    display: ValueDisplay,
    /// Number of keys to list in the preview. It does not limit the undo
    #[arg(long, value_name = "N", default_value_t = 100)]
    show: usize,
}

#[derive(Debug, Clone)]
enum Target {
    Revision(u64),
    Time(String),
}

fn target(text: &str) -> Result<Target, String> {
    text.parse().map(Target::Revision).or_else(|_| crate::moment::time(text).map(Target::Time))
}

struct Preview {
    /// The request that applies it.
    request: UndoEtcdKeysRequest,
    shown: Vec<EtcdKeyUndo>,
    /// The number of keys for each operation.
    counts: BTreeMap<String, u64>,
}

/// Previews the difference, asks a person, and applies it.
pub fn run(client: &Client, undo: &Undo, format: Format) -> Result<()> {
    let Preview { request, shown, counts } = preview(client, undo)?;
    for change in shown.iter().filter(|_| format == Format::Table) {
        say!("{}", line(change))?;
        if undo.values {
            undo.display.print(change.current.as_ref(), change.wanted.as_ref())?;
        }
    }
    let [create, update, delete, skip] =
        ["create", "update", "delete", "skip"].map(|name| counts.get(name).copied().unwrap_or(0));
    let total = create + update + delete;
    if total + skip > shown.len() as u64 {
        inform!("Showing {} of {} keys. Use --show for more.", shown.len(), total + skip);
    }
    inform!("To return to revision {}: {create} to create, {update} to update, {delete} to delete.", request.revision);
    if skip > 0 {
        inform!("Skipping {skip} whose lease is gone. --drop-leases writes such keys without a lease.");
    }
    let mut data = json!({
        "Revision": request.revision, "Timeline": request.timeline, "PreviewRevision": request.preview_revision,
        "Changes": without_objects(json!(shown)), "TotalCount": total + skip,
    });
    let (command, mut done, mut skipped) = (command(&request), 0, Vec::new());
    let pinned = format!("{command} --preview-revision {}", request.preview_revision);
    if total > 0 {
        if client.is_dry_run() {
            inform!("Nothing was changed. To apply this preview, run: {pinned}");
        } else {
            confirm(client)?;
            inform!("If this is interrupted, continue with: {pinned}");
            (done, skipped) = apply(client, request.clone(), total)
                .with_context(|| format!("the undo is incomplete (`{command}` previews the rest)"))?;
            inform!("Put back {done} of {total} keys.");
        }
    }
    (data["DoneCount"], data["Skipped"]) = (json!(done), json!(skipped));
    if format == Format::Table {
        skipped.iter().filter(|change| !shown.contains(change)).try_for_each(|change| say!("{}", line(change)))?;
    } else {
        print_data(format, &data)?;
    }
    if client.is_dry_run() {
        // Checks that the user may also apply it.
        return client.call(&request).map(drop);
    }
    ensure!(done >= total, "some previewed keys were skipped. To preview them again, run: {command} --dry-run");
    Ok(())
}

fn preview(client: &Client, undo: &Undo) -> Result<Preview> {
    let mut request = DescribeEtcdUndoRequest {
        instance_id: undo.id.clone(),
        key: undo.key.clone(),
        prefix: undo.prefix.clone(),
        keep_new: Some(undo.keep_new),
        drop_leases: Some(undo.drop_leases),
        timeline: undo.timeline.clone(),
        preview_revision: undo.preview_revision,
        ..Default::default()
    };
    match &undo.to {
        Target::Revision(revision) => request.revision = Some(*revision),
        Target::Time(time) => request.time = Some(time.clone()),
    }
    let (mut shown, mut counts, mut progress) = (Vec::new(), BTreeMap::<String, u64>::new(), Progress::default());
    loop {
        request.with_values = Some(undo.values && shown.len() < undo.show);
        let page = when_ready(|| client.call(&request), |page| !page.preparing)?;
        for change in &page.changes {
            *counts.entry(operation(change).to_owned()).or_default() += 1;
        }
        shown.extend(page.changes.iter().take(undo.show - shown.len()).cloned());
        if page.next.is_none() {
            let request = UndoEtcdKeysRequest {
                instance_id: request.instance_id,
                key: request.key,
                prefix: request.prefix,
                keep_new: request.keep_new,
                drop_leases: request.drop_leases,
                after: None,
                timeline: page.timeline.clone(),
                revision: page.revision,
                preview_revision: page.preview_revision,
            };
            return Ok(Preview { request, shown, counts });
        }
        (request.time, request.revision, request.preview_revision) =
            (None, Some(page.revision), Some(page.preview_revision));
        (request.timeline, request.after) = (page.timeline.clone(), page.next.clone());
        progress.show_with("Comparing keys", &format!(": {} differ", counts.values().sum::<u64>()));
    }
}

fn confirm(client: &Client) -> Result<()> {
    if !is_interactive(client) {
        return Ok(());
    }
    inform!("Make these changes? [y/N]");
    let mut typed = String::new();
    io::stdin().read_line(&mut typed)?;
    ensure!(matches!(typed.trim().to_lowercase().as_str(), "y" | "yes"), "nothing was changed");
    Ok(())
}

/// Returns the number of keys that were put back, and the skipped ones.
fn apply(client: &Client, mut request: UndoEtcdKeysRequest, total: u64) -> Result<(u64, Vec<EtcdKeyUndo>)> {
    let (mut done, mut skipped, mut progress) = (0, Vec::new(), Progress::default());
    loop {
        let batch = when_ready(|| client.call(&request), |batch| !batch.preparing)?;
        done += batch.done_count;
        skipped.extend_from_slice(&batch.skipped);
        request.after.clone_from(&batch.next);
        if request.after.is_none() {
            return Ok((done, skipped));
        }
        progress.show(&format!("{done} of {total} keys"));
    }
}

/// The same undo with a revision, because a relative time moves on.
fn command(request: &UndoEtcdKeysRequest) -> String {
    let mut words = vec![format!("cetcd undo {}", quote(&request.instance_id))];
    // A key that starts with a dash would be taken for an option.
    let argument =
        |key: &String| quote(&key.strip_prefix('-').map_or_else(|| key.clone(), |rest| format!(r"\x2d{rest}")));
    words.extend(request.key.as_ref().map(argument));
    words.extend(request.prefix.as_ref().map(|prefix| format!("--prefix {}", argument(prefix))));
    words.push(format!("--to {}", request.revision));
    words.extend(request.timeline.as_ref().map(|timeline| format!("--timeline {}", quote(timeline))));
    words.extend((request.keep_new == Some(true)).then(|| "--keep-new".to_owned()));
    words.extend((request.drop_leases == Some(true)).then(|| "--drop-leases".to_owned()));
    words.join(" ")
}

fn operation(change: &EtcdKeyUndo) -> &str {
    if change.skip_reason.is_some() { "skip" } else { &change.operation }
}

fn line(change: &EtcdKeyUndo) -> String {
    let reason = match change.skip_reason.as_deref() {
        Some("changed") => "  (it changed after the preview)",
        Some("lease-gone") => "  (its lease is gone)",
        Some("too-large") => "  (it exceeds etcd's max-request-bytes)",
        _ => "",
    };
    format!("{:6}  {}{reason}", operation(change), change.key)
}
