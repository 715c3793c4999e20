//! `cetcd audit`: lists and verifies the audit log.

use std::path::Path;

use anyhow::{Context, Result};
use cetcd_api::{Code, actions::DescribeEtcdAuditLogRequest, structures::EtcdAuditRecord};
use cetcd_client::Reply;
use cetcd_core::{InstanceId, base::shell::quote};
use cetcd_service::{
    AuditOptions,
    audit::{self, Dropped, HostAttempt},
};
use clap::Subcommand;
use jiff::Timestamp;
use serde_json::json;

use crate::{
    Exit, Global,
    client::Client,
    declaration::{Audited, InstanceName, Invocation},
    exit,
    output::{Format, cells, inform, say},
};
pub use cetcd_server::command::audit::{record, record_snapshot};
use cetcd_server::serve::AUDIT_FILE;

/// The largest page of DescribeEtcdAuditLog.
const MAX_PAGE_SIZE: usize = 100;

/// List or verify the audit log
#[derive(Debug, Subcommand)]
pub enum Audit {
    /// List changes and reads of secrets, newest first
    List {
        /// Show only requests about this instance
        #[arg(long, value_name = "ID", add = InstanceName)]
        instance: Option<String>,
        /// Show only requests made by the user with this name, address or numeric ID, also through a role
        #[arg(long)]
        user: Option<String>,
        /// Show only requests whose action contains this text, such as DeleteEtcdKey
        #[arg(long, value_name = "TEXT")]
        action: Option<String>,
        /// Show only requests about a key that contains this text, or about a prefix that covers it
        #[arg(long, value_name = "TEXT")]
        key: Option<String>,
        /// Show only changes and refused changes, without reads, dry runs and sign-ins
        #[arg(long)]
        changes: bool,
        /// Show only requests made before this time, such as 24h or 2026-12-24T18:00:00Z
        #[arg(long, value_name = "TIME")]
        before: Option<String>,
        /// Show only requests made since this time, such as 5m
        #[arg(long, value_name = "TIME", value_parser = crate::moment::timestamp)]
        since: Option<Timestamp>,
        /// Maximum number of records to show
        #[arg(long, default_value_t = 50, value_parser = crate::values::up_to::<10_000>)]
        limit: u16,
    },
    /// Verify the hash chain, and report the records that retention dropped (run on the server)
    Verify,
}

/// Runs a subcommand. `verify` fails if the log is not intact.
pub fn run(global: &Global, command: &Audit) -> Result<()> {
    match command {
        Audit::List { instance, user, action, key, changes, before, since, limit } => {
            let request = DescribeEtcdAuditLogRequest {
                instance_id: instance.clone(),
                user: user.clone(),
                instance_name: None,
                action_name: action.clone(),
                key_contains: key.clone(),
                only_changes: changes.then_some(true),
                // Text that is not a time may be a page cursor.
                before: before.clone().map(|text| crate::moment::rfc3339_or_original(&global.ui, text)),
                limit: None,
            };
            list(&Client::open(global)?, request, *since, (*limit).into())?;
            Ok(())
        }
        Audit::Verify => verify(global),
    }
}

/// Prints up to `limit` records, and reports the records that were dropped.
fn list(
    client: &Client,
    mut request: DescribeEtcdAuditLogRequest,
    since: Option<Timestamp>,
    limit: usize,
) -> Result<()> {
    let ui = client.ui();
    let mut records = Vec::new();
    let is_wanted = |one: &Reply<EtcdAuditRecord>| {
        one.time.parse().ok().zip(since).is_none_or(|(time, since): (Timestamp, _)| time >= since)
    };
    let (last, has_more) = loop {
        request.limit = Some((limit - records.len()).min(MAX_PAGE_SIZE) as u64);
        let page = client.call(&request)?;
        let found = page.items(|f| f.records);
        let is_past = !found.last().is_none_or(is_wanted);
        records.extend(found.into_iter().filter(is_wanted));
        if is_past || page.next.is_none() || records.len() >= limit {
            break (page, !is_past);
        }
        request.before.clone_from(&page.next);
    };
    let is_unknown =
        |name: &&String| InstanceId::parse(name).is_none() && !client.instance_id_cache().contains_key(*name);
    if let Some(name) = request.instance_id.as_ref().filter(is_unknown).filter(|_| records.is_empty()) {
        inform!(ui, "warning: no instance is named {}. For a deleted instance, pass its ID.", quote(name));
    }

    let headings = ["time", "user", "from", "action", "outcome", "user name", "instance", "instance name"];
    let row = |one: &Reply<EtcdAuditRecord>| {
        let [time, user, from, action] = cells!(one; time, user, source_ip, action);
        let instance = one.instance_id.clone().unwrap_or_else(|| "-".to_owned());
        let name = one.instance_name.clone().unwrap_or_else(|| "-".to_owned());
        [ui.format_time(&time), user, from, action, outcome_label(one), user_name(one), instance, name]
    };
    let chosen = ["time", "user name", "action", "outcome", "instance name", "from"];
    let rows = records.iter().map(|record| row(record).into()).collect();
    ui.print_wide(&serde_json::to_value(&records)?, &headings, rows, &chosen)?;
    for dropped in last.dropped.iter().flatten() {
        inform!(
            ui,
            "{} records from {} to {} were dropped. {}",
            dropped.count,
            dropped.from,
            dropped.to,
            dropped.message
        );
    }
    if let Some(next) = last.next.as_ref().filter(|_| has_more && ui.format == Format::Table) {
        inform!(ui, "There are older records. To list them, add --before {}", quote(next));
    }
    Ok(())
}

/// The user's name for the table. A caller chooses the name of a role session, so the actor is shown with it.
fn user_name(record: &EtcdAuditRecord) -> String {
    match (record.user_name.as_ref(), record.actor_name.as_ref().or(record.actor.as_ref())) {
        (Some(name), Some(actor)) if name.starts_with("role/") => format!("{name} (by {actor})"),
        // Without the prefix, a name from an identity provider could be mistaken for a user of the account.
        (None, Some(name)) if record.actor_name.is_some() => format!("oidc:{name}"),
        (Some(name), _) | (None, Some(name)) => name.clone(),
        (None, None) => "-".to_owned(),
    }
}

/// The outcome for the table, in which a dry run must not look like a change.
fn outcome_label(record: &EtcdAuditRecord) -> String {
    match record.outcome.as_str() {
        code if record.dry_run != Some(true) => code.to_owned(),
        code if code == audit::OK || code == Code::DryRunOperation.as_str() => "dry-run".to_owned(),
        code => format!("dry-run:{code}"),
    }
}

fn verify(global: &Global) -> Result<()> {
    let ui = &global.ui;
    let dir = global.data_dir();
    let path = dir.join(AUDIT_FILE);
    let checked = audit::check(&AuditOptions::new(&path)).with_context(|| format!("cannot read {}", path.display()))?;
    if ui.format == Format::Table {
        if checked.broken.is_empty() {
            say!(ui, "Verified {} records. The hash chain is intact.", checked.records)?;
            if let Some(link) = &checked.last_link {
                say!(ui, "last link: {link}")?;
            }
        }
        for Dropped { account, reason, records, from, to } in &checked.dropped {
            say!(ui, "Account {account}: {records} records from {from} to {to} were dropped. {}", reason.english())?;
        }
    } else {
        ui.print_data(&json!(checked))?;
    }
    if checked.start_is_missing {
        inform!(
            ui,
            "warning: the oldest records are missing. An earlier release rotated them out, or they were removed by hand."
        );
    }
    if let Some(time) = checked.found_broken_at {
        inform!(
            ui,
            "warning: the hash chain was broken when the log was rotated at {time}. Older records may have been changed."
        );
    }
    for place in &checked.broken {
        inform!(ui, "{place}: the hash chain is broken. A record was changed, added or removed here.");
    }
    exit::with_code(if checked.broken.is_empty() { Exit::Done } else { Exit::Failed })
}

/// Records that an audited command is about to change the state in `dir`. Keep the result until it has finished.
pub fn record_attempt(dir: &Path, invoked: &Invocation<'_>) -> Option<HostAttempt> {
    invoked.declared::<Audited>()?;
    let [.., group, command] = invoked.path[..] else { return None };

    let given = |name| invoked.matches.try_get_one::<String>(name).ok().flatten();
    let parameters = json!({ "Account": given("account"), "SecretId": given("secret_id") });
    let name = format!("{} {}", group.get_name(), command.get_name());
    cetcd_server::command::audit::record_attempt(dir, &name, parameters)
}
