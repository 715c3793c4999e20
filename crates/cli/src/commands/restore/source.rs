//! Decides which data a restore takes, if the arguments leave that open.

use anyhow::{Result, ensure};
use cetcd_api::actions::DescribeEtcdRecoveryResponse;
use cetcd_text::command;

use super::Restore;
use crate::{
    Global,
    client::Client,
    confirm::{self, choice, print_wrapped},
    duration::relative,
    exit::UsageError,
    moment::Moment,
    names,
    output::inform,
    recovery,
};

const MAX_LISTED_SNAPSHOTS: usize = 8;

/// The data to restore.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Source {
    Snapshot(String),
    Moment { timeline: String, index: u64 },
}

impl Restore {
    fn with_source(&self, source: Source) -> Self {
        let bare = Self { name: None, point: Moment::default(), ..self.clone() };
        match source {
            Source::Snapshot(name) => Self { name: Some(name), accept_loss: false, ..bare },
            Source::Moment { timeline, index } => {
                Self { point: Moment::at_index(index), timeline: Some(timeline), accept_loss: false, ..bare }
            }
        }
    }
}

/// If the arguments name no data to restore, asks a person for the data and the destination. Returns the completed
/// arguments.
pub(super) fn prompt_for_missing_arguments(global: &Global, wanted: &Restore, id: &str) -> Result<Restore> {
    let ui = &global.ui;
    if wanted.name.is_some() || wanted.point.to_point_in_time(ui, None).is_some() {
        return Ok(wanted.clone());
    }

    let found = Client::open(global).and_then(|client| fetch_restorable_data(&client, id));
    if !choice::can_prompt(global) {
        // The command line is invalid whether or not the backups can be listed.
        if let Ok(found) = found {
            choice::list(ui, &HEADINGS, choices(&found).into_iter().map(|(_, row)| row).collect());
        }
        let example = command!("restore", id; "--at" = "latest", "--new" = "NAME");
        return Err(UsageError(format!("the restore needs the name of a snapshot or --at, as in `{example}`")).into());
    }

    let (sources, rows): (Vec<_>, Vec<_>) = choices(&found?).into_iter().unzip();
    let mut chosen = wanted.with_source(sources[choice::ask(ui, "Which data?", &HEADINGS, rows)?].clone());
    if chosen.new.is_none() && !chosen.replace {
        print_wrapped(ui, &format!("The data goes into a new instance. To overwrite {id} instead, add --replace."));
        let name = confirm::read_answer(ui, "Name of the new instance:")?;
        ensure!(!name.is_empty(), "no name was given, so nothing was changed");
        chosen.new = Some(name);
    }
    Ok(chosen)
}

/// Looks up the data that can be restored, and prints notes on what the list of choices omits. Fails if there is
/// nothing to restore.
fn fetch_restorable_data(client: &Client, id: &str) -> Result<DescribeEtcdRecoveryResponse> {
    let ui = client.ui();
    names::include_deleted(client, id)?;
    let found = recovery::fetch_report(client, id, true)?;
    ensure!(found.newest.is_some(), "{id} has nothing to restore. {}", recovery::summary_with_omissions(&found));

    for omission in &found.omissions {
        print_wrapped(ui, &format!("warning: {}", omission.message));
    }
    if let Some(range) = found.ranges.last() {
        print_wrapped(
            ui,
            &format!("With --at TIME, you can also restore any moment from {} to {}.", range.from, range.to),
        );
    }
    if found.snapshots.len() > MAX_LISTED_SNAPSHOTS {
        inform!(ui, "These are the newest snapshots. `{}` lists all.", command!("snapshot list", id));
    }
    Ok((*found).clone())
}

const HEADINGS: [&str; 3] = ["data", "from", "revision"];

/// Lists the choices. The archive's newest moment is pinned, so that a person gets the data that the list showed.
fn choices(found: &DescribeEtcdRecoveryResponse) -> Vec<(Source, Vec<String>)> {
    let archived = found.newest.iter().filter(|newest| newest.snapshot_name.is_empty());
    let points = archived.chain(found.snapshots.iter().take(MAX_LISTED_SNAPSHOTS));
    let choices = points.map(|point| {
        let (source, name) = match point.snapshot_name.as_str() {
            "" => (Source::Moment { timeline: point.timeline.clone(), index: point.index }, "the end of the archive"),
            name => (Source::Snapshot(name.to_owned()), name),
        };
        (source, vec![name.to_owned(), relative(&point.time), point.revision.to_string()])
    });
    choices.collect()
}
