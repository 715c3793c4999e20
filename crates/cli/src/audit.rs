//! `cetcd audit`: who asked for which change.

use std::process::ExitCode;

use anyhow::{Context, Result};
use cetcd_api::{Code, actions::DescribeEtcdAuditLogRequest, structures::EtcdAuditRecord};
use cetcd_client::Reply;
use cetcd_service::{AuditOptions, audit};
use clap::Subcommand;
use serde_json::json;

use super::{
    Global,
    client::Client,
    output::{Format, cells, inform, print_data, print_items, say},
};
use cetcd_server::serve::AUDIT_FILE;

/// The audit log.
#[derive(Debug, Subcommand)]
pub enum Audit {
    /// List requests that attempted a change, newest first
    List {
        /// Show only requests about this instance
        #[arg(long, value_name = "ID")]
        instance: Option<String>,
        /// Show only requests made by the user with this name or numeric ID
        #[arg(long)]
        user: Option<String>,
        /// Maximum number of records to show
        #[arg(long, default_value_t = 50, value_parser = super::values::up_to::<100>)]
        limit: u16,
    },
    /// Verify that no record was changed or removed, and print the last hash of the chain (run on the server)
    Verify,
}

/// Runs one of them. A log that is not whole is a failure.
pub fn run(global: &Global, command: &Audit) -> Result<ExitCode> {
    match command {
        Audit::List { instance, user, limit } => {
            let request = DescribeEtcdAuditLogRequest {
                instance_id: instance.clone(),
                user: user.clone(),
                before: None,
                limit: Some((*limit).into()),
            };
            list(&Client::open(global)?, &request, global.output)?;
            Ok(ExitCode::SUCCESS)
        }
        Audit::Verify => verify(global),
    }
}

fn list(client: &Client, request: &DescribeEtcdAuditLogRequest, format: Format) -> Result<()> {
    let headings = ["time", "user", "from", "action", "outcome", "user name", "instance"];
    let row = |one: &Reply<EtcdAuditRecord>| {
        let [time, user, from, action] = cells!(one; time, user, source_ip, action);
        let [name, instance] =
            cells!(one; user_name, instance_id).map(|cell| if cell.is_empty() { "-".to_owned() } else { cell });
        [time, user, from, action, outcome(one), name, instance]
    };
    print_items(format, &client.call(request)?, |f| f.records, headings, row)
}

/// The outcome for the table, in which a dry run must not look like a change.
fn outcome(record: &EtcdAuditRecord) -> String {
    match record.outcome.as_str() {
        code if record.dry_run != Some(true) => code.to_owned(),
        code if code == audit::OK || code == Code::DryRunOperation.as_str() => "dry-run".to_owned(),
        code => format!("dry-run:{code}"),
    }
}

fn verify(global: &Global) -> Result<ExitCode> {
    let dir = global.data_dir();
    let path = dir.join(AUDIT_FILE);
    let checked = audit::check(&AuditOptions::new(&path)).with_context(|| format!("cannot read {}", path.display()))?;
    if global.output != Format::Table {
        print_data(global.output, &json!(checked))?;
    } else if checked.broken.is_empty() {
        say!("Verified {} records. The hash chain is intact.", checked.records)?;
        if let Some(link) = &checked.last_link {
            say!("last link: {link}")?;
        }
    }
    for place in &checked.broken {
        inform!("{place}: the hash chain is broken. A record was changed or removed here.");
    }
    Ok(if checked.broken.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
