//! `cetcd audit`: who asked for which change.

use std::process::ExitCode;

use anyhow::{Context, Result};
use cetcd_service::{AuditOptions, audit};
use clap::Subcommand;
use serde_json::{Value, json};

use super::{
    Global,
    client::Client,
    output::{Format, inform, print, print_data, say, text},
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
        /// Show only requests made by the user with this numeric ID
        #[arg(long, value_name = "NUMBER")]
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
            list(
                &Client::open(global)?,
                &json!({ "InstanceId": instance, "User": user, "Limit": limit }),
                global.output,
            )?;
            Ok(ExitCode::SUCCESS)
        }
        Audit::Verify => verify(global),
    }
}

fn list(client: &Client, wanted: &Value, format: Format) -> Result<()> {
    let answer = client.call("DescribeEtcdAuditLog", wanted)?;
    let rows = answer["Records"].as_array().into_iter().flatten();
    let fields = ["Time", "User", "SourceIp", "Action", "Outcome"];
    let rows = rows.map(|record| fields.map(|field| text(&record[field])).to_vec()).collect();
    print(format, &answer["Records"], &["time", "user", "from", "action", "outcome"], rows)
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
