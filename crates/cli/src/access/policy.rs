//! Policies, and which users they are attached to.

use std::{io::Read, path::PathBuf};

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use serde_json::{Value, json};

use super::{listed, uin};
use crate::{
    client::Client,
    output::{Format, inform, print, print_data, say, text},
};

/// Policies.
#[derive(Debug, Subcommand)]
pub enum Policies {
    /// Create a policy, or update the policy with this name
    Write {
        /// Name of the policy
        name: String,
        /// File with the policy document, or `-` for standard input
        file: PathBuf,
    },
    /// List preset and custom policies
    List,
    /// Show a policy document
    Show {
        /// Name of the policy
        name: String,
    },
    /// Delete a policy, with immediate effect wherever it is attached
    Delete {
        /// Name of the policy
        name: String,
    },
    /// Attach a policy to a user, effective from the user's next request
    Attach {
        /// Name of the policy
        policy: String,
        /// Name of the user
        user: String,
    },
    /// Detach a policy from a user
    Detach {
        /// Name of the policy
        policy: String,
        /// Name of the user
        user: String,
    },
}

/// Runs one of them.
pub fn run(client: &Client, command: &Policies, format: Format) -> Result<()> {
    match command {
        Policies::Write { name, file } => write(client, name, file),
        Policies::List => {
            let all = Value::Array(listed(client, "ListPolicies", "List")?);
            let fields = ["PolicyName", "Attachments", "UpdateTime", "Description"];
            let rows = all.as_array().into_iter().flatten();
            let rows = rows.map(|policy| fields.map(|field| text(&policy[field])).to_vec()).collect();
            print(format, &all, &["name", "users", "changed", "description"], rows)
        }
        Policies::Show { name } => {
            let answer = client.call("GetPolicy", &json!({ "PolicyId": id(client, name)? }))?;
            let document = text(&answer["PolicyDocument"]);
            match format {
                Format::Table => say!("{document}"),
                Format::Json | Format::Yaml | Format::Name => print_data(format, &serde_json::from_str(&document)?),
            }
        }
        Policies::Delete { name } => {
            client.call("DeletePolicy", &json!({ "PolicyId": [id(client, name)?] }))?;
            inform!("Deleted policy {name}.");
            Ok(())
        }
        Policies::Attach { policy, user } => {
            let wanted = json!({ "PolicyId": id(client, policy)?, "AttachUin": uin(client, user)? });
            client.call("AttachUserPolicy", &wanted).map(drop)
        }
        Policies::Detach { policy, user } => {
            let wanted = json!({ "PolicyId": id(client, policy)?, "DetachUin": uin(client, user)? });
            client.call("DetachUserPolicy", &wanted).map(drop)
        }
    }
}

fn write(client: &Client, name: &str, file: &PathBuf) -> Result<()> {
    let document = if file.as_os_str() == "-" {
        let mut text = String::new();
        std::io::stdin().read_to_string(&mut text).context("cannot read standard input")?;
        text
    } else {
        std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?
    };
    if let Some(present) = found(client, name)? {
        client.call("UpdatePolicy", &json!({ "PolicyId": present, "PolicyDocument": document }))?;
        inform!("Updated policy {name}. The change applies immediately wherever the policy is attached.");
    } else {
        client.call("CreatePolicy", &json!({ "PolicyName": name, "PolicyDocument": document }))?;
        inform!("Created policy {name}. Attach it to a user with `cetcd access policy attach {name} USER`.");
    }
    Ok(())
}

/// The ID of the policy with this name.
pub fn id(client: &Client, name: &str) -> Result<Value> {
    let Some(id) = found(client, name)? else {
        bail!("policy {name} does not exist. List the policies with `cetcd access policy list`");
    };
    Ok(id)
}

fn found(client: &Client, name: &str) -> Result<Option<Value>> {
    let mut all = listed(client, "ListPolicies", "List")?.into_iter();
    Ok(all.find(|policy| policy["PolicyName"] == name).map(|mut policy| policy["PolicyId"].take()))
}
