//! `cetcd archive`: the WAL archive of an instance.

use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use cetcd_api::actions::{
    DeleteEtcdArchiveRequest, DescribeEtcdArchiveRequest, DisableEtcdArchiveRequest, EnableEtcdArchiveRequest,
    VerifyEtcdArchiveRequest,
};
use cetcd_text::command;

use crate::{
    Global,
    change::Wait,
    client::Client,
    declaration::{Examples, InstanceName, Rare},
    output::{Format, Ui, format_bytes, inform, one_line, say},
    waiting::{Poll, WaitLimit, poll_until},
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The interval while archiving starts. It stays under the limit of 20 requests a second.
const START_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a command waits for a failing archive to recover.
const FAILURE_GRACE_PERIOD: Duration = Duration::from_secs(15);

/// Archive every write, so that any moment can be restored
#[derive(Debug, clap::Subcommand)]
pub enum Archive {
    /// Start archiving every write, or change how long writes are kept
    #[command(add = Examples(&[
        ("Keep every moment of two weeks restorable", "archive enable shop --retention-days 14"),
    ]))]
    Enable {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        /// Number of days that stay restorable, up to 365 [default: the current value, or 7]
        #[arg(long, value_name = "DAYS", value_parser = crate::duration::days)]
        retention_days: Option<u64>,
        /// Size above which the oldest moments are deleted early, such as 500MiB or 20GiB, or `none` [default: the current value, or none]
        #[arg(long, value_name = "SIZE", value_parser = parse_mebibytes)]
        max_size: Option<u64>,
        #[command(flatten)]
        wait: Wait,
    },
    /// Stop archiving. Archived writes stay restorable until their retention ends
    Disable {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
        #[command(flatten)]
        wait: Wait,
    },
    /// Delete the archive of an instance that was deleted or is no longer archived. Snapshots stay
    Delete {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// Show the archive's lag and the periods that can be restored
    Status {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
    /// Download and check the whole archive
    Verify {
        /// Name or ID of the instance
        #[arg(add = InstanceName)]
        id: String,
    },
}

/// The flags that turn a new instance's archive on or off.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct ArchiveFlags {
    /// Fail unless every write can be archived, and set no size limit [default: archive if possible]
    #[arg(long, add = Rare)]
    archive: bool,
    /// Do not archive writes. A restore then loses those after the last snapshot
    #[arg(long, conflicts_with = "archive")]
    no_archive: bool,
}

impl ArchiveFlags {
    /// The value of the parameter `Archive`.
    pub fn choice(self) -> Option<bool> {
        (self.archive || self.no_archive).then_some(self.archive)
    }
}

/// Waits until a new instance's writes are archived, or says why they are not. The instance exists, so a failure is
/// only a warning: an error could make a script create it again.
pub fn await_start_of_new_instance(client: &Client, id: &str, timeout: Duration) {
    let Ok(archive) = client.call(&DescribeEtcdArchiveRequest { instance_id: id.into() }) else { return };
    let ui = client.ui();
    if archive.state == "disabled" {
        if !archive.message.is_empty() {
            inform!(ui, "note: {}", one_line(&archive.message));
        }
    } else if let Err(error) = await_archiving(client, id, timeout) {
        inform!(
            ui,
            "warning: the writes of {} are not archived yet: {}",
            ui.name_of(id),
            one_line(&format!("{error:#}"))
        );
    }
}

/// Parses a size into MiB, rounded down. `none` gives 0.
fn parse_mebibytes(text: &str) -> Result<u64, String> {
    let text = cetcd_text::normalize_keyword(text).to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|one: char| !one.is_ascii_digit()).unwrap_or(text.len()));
    let unit: Option<u64> = match unit.trim() {
        _ if text == "none" || text == "0" => return Ok(0),
        "mib" | "mi" => Some(1 << 20),
        "gib" | "gi" => Some(1 << 30),
        "tib" | "ti" => Some(1 << 40),
        "mb" => Some(1_000_000),
        "gb" => Some(1_000_000_000),
        "tb" => Some(1_000_000_000_000),
        _ => None,
    };
    let mib = unit.zip(number.parse().ok()).and_then(|(unit, count)| unit.checked_mul(count)).map(|bytes| bytes >> 20);
    mib.filter(|mib| (1..=1 << 30).contains(mib)).ok_or_else(|| {
        "expected a whole number with a unit, from 1MiB to 1024TiB, such as 500MiB or 20GiB, or `none`".to_owned()
    })
}

pub fn run(global: &Global, command: &Archive) -> Result<()> {
    let client = &Client::open(global)?;
    if let Archive::Delete { id } | Archive::Status { id } | Archive::Verify { id } = command {
        crate::names::include_deleted(client, id)?;
    }
    match command {
        Archive::Enable { id, retention_days, max_size, wait } => {
            let (retention_days, max_size_mib) = (*retention_days, *max_size);
            client.call(&EnableEtcdArchiveRequest { instance_id: id.into(), retention_days, max_size_mib })?;
            if wait.no_wait { Ok(()) } else { await_archiving(client, id, Duration::from_secs(wait.timeout)) }
        }
        Archive::Disable { id, wait } => {
            client.call(&DisableEtcdArchiveRequest { instance_id: id.into() })?;
            if wait.no_wait { Ok(()) } else { await_stop(client, id, Duration::from_secs(wait.timeout)) }
        }
        Archive::Delete { id } => {
            client.call(&DeleteEtcdArchiveRequest { instance_id: id.into() })?;
            inform!(
                global.ui,
                "The archive can no longer be restored. Its objects are being deleted in the background."
            );
            Ok(())
        }
        Archive::Status { id } => status(client, id),
        Archive::Verify { id } => verify(client, id),
    }
}

/// Returns once new writes are being archived.
pub fn await_archiving(client: &Client, id: &str, timeout: Duration) -> Result<()> {
    let ui = client.ui();
    let next = format!("cetcd keeps trying; see `{}`", command!("archive status", id));
    let mut failing_since = None;
    inform!(ui, "Waiting for a base snapshot and the first archived entries.");

    poll_until(client, WaitLimit::new(timeout).with_interval(START_POLL_INTERVAL), |_| {
        let earlier_failure = failing_since.take();
        let archive = client.call(&DescribeEtcdArchiveRequest { instance_id: id.into() })?;
        match archive.state.as_str() {
            "archiving" => {
                inform!(
                    ui,
                    "{} is being archived. The earliest restorable time is {}.",
                    ui.name_of(id),
                    ui.format_precise_time(&archive.earliest)
                );
                print_limits(ui, archive.limits.as_deref());
                return Ok(Poll::Done(()));
            }
            "idle" => {
                inform!(ui, "{} is hibernated. Archiving starts when it wakes.", ui.name_of(id));
                return Ok(Poll::Done(()));
            }
            "disabled" | "stopping" | "deleting" => bail!("the archive was turned off again"),
            "failing" => {
                let since = failing_since.insert(earlier_failure.unwrap_or_else(Instant::now));
                ensure!(since.elapsed() < FAILURE_GRACE_PERIOD, "{}. {next}", archive.message);
            }
            _ => {}
        }
        Ok(Poll::Pending(format!("archiving has not started after {} s. {next}", timeout.as_secs())))
    })
}

/// Prints the limitations of an archive that is fed by a watch, if the user may read its state.
pub fn fetch_and_print_limits(client: &Client, id: &str) {
    if let Ok(archive) = client.call(&DescribeEtcdArchiveRequest { instance_id: id.into() }) {
        print_limits(client.ui(), archive.limits.as_deref());
    }
}

fn print_limits(ui: &Ui, limits: Option<&[String]>) {
    for limit in limits.unwrap_or_default() {
        inform!(ui, "note: {}", one_line(limit));
    }
}

/// Returns once the archiver has stopped.
pub fn await_stop(client: &Client, id: &str, timeout: Duration) -> Result<()> {
    let next =
        format!("Archiving stops once the earlier writes are uploaded; see `{}`", command!("archive status", id));
    let mut failing_since = None;

    poll_until(client, WaitLimit::new(timeout).with_interval(POLL_INTERVAL), |_| {
        let earlier_failure = failing_since.take();
        let archive = client.call(&DescribeEtcdArchiveRequest { instance_id: id.into() })?;
        let message = match archive.state.as_str() {
            "disabled" | "deleting" => return Ok(Poll::Done(())),
            "stopping" if archive.message.is_empty() => {
                format!("the archiver is still running after {} s. {next}", timeout.as_secs())
            }
            "stopping" => {
                let since = failing_since.insert(earlier_failure.unwrap_or_else(Instant::now));
                let message = format!("{}. {next}", archive.message);
                ensure!(since.elapsed() < FAILURE_GRACE_PERIOD, message);
                message
            }
            _ => bail!("the archive was turned on again"),
        };
        Ok(Poll::Pending(message))
    })?;
    inform!(client.ui(), "Archiving is turned off. Archived writes stay restorable until their retention ends.");
    Ok(())
}

fn status(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let archive = client.call(&DescribeEtcdArchiveRequest { instance_id: id.into() })?;
    if ui.format != Format::Table {
        return ui.print_data(archive.json());
    }
    let is_off = archive.state == "disabled";
    if is_off && archive.spans.is_empty() {
        if client.instance(id).is_err_and(|error| crate::client::is_refusal(&error, cetcd_api::Code::ResourceNotFound))
        {
            return say!(
                ui,
                "No archive of this deleted instance is recorded. `{}` also searches backup storage for one.",
                command!("snapshot restore", id; "--at" = "latest", "--new" = "NAME")
            );
        }
        if !archive.message.is_empty() {
            return say!(ui, "{}", one_line(&archive.message));
        }
        return say!(ui, "The archive is turned off. Turn it on with `{}`.", command!("archive enable", id));
    }
    let outcome = if archive.test_error.is_empty() { "passed" } else { "failed" };
    let lines = [
        ("State", archive.state.clone(), true),
        ("Source", "a watch on the attached cluster".to_owned(), archive.source.as_deref() == Some("watch")),
        ("Problem", archive.message.clone(), !archive.message.is_empty()),
        ("Lag", format!("{} s", archive.lag_seconds), !is_off && archive.state != "deleting"),
        ("Not uploaded", format_bytes(archive.spool_bytes), archive.spool_bytes > 0),
        ("Retention", format!("{} d", archive.retention_days), true),
        ("Size limit", format_bytes(archive.max_size_mib << 20), archive.max_size_mib > 0),
        ("Stored", format!("{} in {}", format_bytes(archive.bytes), archive.location), !archive.location.is_empty()),
        ("Restore test", format!("{outcome} at {}", archive.tested_at), !archive.tested_at.is_empty()),
    ];
    for (label, value, _) in lines.iter().filter(|(_, _, is_shown)| *is_shown) {
        say!(ui, "{label:<14}{}", one_line(value))?;
    }
    let mut rows = Vec::new();
    for (spans, restorable) in [(&archive.spans, "yes"), (&archive.gaps, "no (gap)")] {
        for span in spans {
            let revisions = format!("{} to {}", span.first_revision, span.last_revision);
            rows.push(vec![
                span.from.clone(),
                span.to.clone(),
                revisions,
                span.timeline.clone(),
                restorable.to_owned(),
            ]);
        }
    }
    if !rows.is_empty() {
        rows.sort();
        say!(ui, "")?;
        ui.print(archive.json(), &["FROM", "TO", "REVISIONS", "TIMELINE", "RESTORABLE"], rows)?;
    }
    print_limits(ui, archive.limits.as_deref());
    Ok(())
}

fn verify(client: &Client, id: &str) -> Result<()> {
    let ui = client.ui();
    let request = VerifyEtcdArchiveRequest { instance_id: id.into() };
    let mut result = client.call(&request)?;
    while !result.finished {
        inform!(ui, "Still reading the archive.");
        result = client.call(&request)?;
    }
    if ui.format == Format::Table {
        say!(
            ui,
            "Intact bases: {}. Intact segments: {}, with {} entries.",
            result.bases,
            result.segments,
            result.entries
        )?;
    } else {
        ui.print_data(result.json())?;
    }
    ensure!(result.problems.is_empty(), "{}", result.problems.join("\n"));
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn sizes_need_a_unit_and_never_round_to_no_limit() {
        for (text, mib) in [("500MiB", 500), (" 2 gib ", 2048), ("1GB", 953), ("None", 0), ("0", 0)] {
            assert_eq!(super::parse_mebibytes(text), Ok(mib), "{text}");
        }
        for text in ["", "500", "1MB", "0GiB", "1.5GiB", "-1GiB", "2000TiB", "99999999999999999999GiB"] {
            assert!(super::parse_mebibytes(text).is_err(), "{text}");
        }
    }
}
