//! Sub-users and their key pairs.

use anyhow::Result;
use clap::Subcommand;
use serde_json::{Value, json};

use super::{policy, uin};
use crate::{
    client::Client,
    output::{Format, inform, print, print_data, say, text},
};

/// Sub-users.
#[derive(Debug, Subcommand)]
pub enum Users {
    /// Create a user and a key pair. The user has no permissions until a policy is attached
    Create {
        /// Name of the user
        name: String,
        /// Name of a policy to attach (repeatable)
        #[arg(long, value_name = "NAME")]
        policy: Vec<String>,
        /// A note about the user
        #[arg(long)]
        remark: Option<String>,
    },
    /// List users
    List,
    /// Delete a user and its key pairs
    Delete {
        /// Name of the user
        name: String,
    },
}

/// Key pairs of sub-users.
#[derive(Debug, Subcommand)]
pub enum Keys {
    /// Create a key pair (at most two per user)
    Create {
        /// Name of the user
        user: String,
    },
    /// List the key pairs of a user, without their secret keys
    List {
        /// Name of the user
        user: String,
    },
    /// Disable a key pair
    Disable {
        /// Name of the user
        user: String,
        /// Secret ID of the key pair
        secret_id: String,
    },
    /// Enable a disabled key pair
    Enable {
        /// Name of the user
        user: String,
        /// Secret ID of the key pair
        secret_id: String,
    },
    /// Delete a key pair permanently
    Delete {
        /// Name of the user
        user: String,
        /// Secret ID of the key pair
        secret_id: String,
    },
}

/// Runs a command about users.
pub fn run(client: &Client, command: &Users, format: Format) -> Result<()> {
    match command {
        Users::Create { name, policy, remark } => {
            // A policy that does not exist is said before there is a user without it.
            let policies = policy.iter().map(|name| policy::id(client, name)).collect::<Result<Vec<_>>>()?;
            let made = client.call("AddUser", &json!({ "Name": name, "Remark": remark, "UseApi": 1 }))?;
            for id in policies {
                client.call("AttachUserPolicy", &json!({ "PolicyId": id, "AttachUin": made["Uin"] }))?;
            }
            if policy.is_empty() {
                inform!("{name} has no permissions yet. Grant some with `cetcd access policy attach POLICY {name}`.");
            }
            show_key(format, &made["SecretId"], &made["SecretKey"])
        }
        Users::List => {
            let answer = client.call("ListUsers", &json!({}))?;
            let rows = answer["Data"].as_array().into_iter().flatten();
            let rows =
                rows.map(|user| ["Name", "Uin", "Remark", "CreateTime"].map(|field| text(&user[field])).to_vec());
            print(format, &answer["Data"], &["name", "number", "remark", "created"], rows.collect())
        }
        Users::Delete { name } => {
            client.call("DeleteUser", &json!({ "Name": name, "Force": 1 }))?;
            inform!("Deleted user {name}. Its key pairs no longer work.");
            Ok(())
        }
    }
}

/// Runs a command about key pairs.
pub fn run_keys(client: &Client, command: &Keys, format: Format) -> Result<()> {
    let change = |user: &str, secret_id: &str, status: &str| {
        let wanted = json!({ "TargetUin": uin(client, user)?, "AccessKeyId": secret_id, "Status": status });
        client.call("UpdateAccessKey", &wanted).map(drop)
    };
    match command {
        Keys::Create { user } => {
            let made = client.call("CreateAccessKey", &json!({ "TargetUin": uin(client, user)? }))?;
            show_key(format, &made["AccessKey"]["AccessKeyId"], &made["AccessKey"]["SecretAccessKey"])
        }
        Keys::List { user } => {
            let answer = client.call("ListAccessKeys", &json!({ "TargetUin": uin(client, user)? }))?;
            let rows = answer["AccessKeys"].as_array().into_iter().flatten();
            let rows = rows.map(|key| ["AccessKeyId", "Status", "CreateTime"].map(|field| text(&key[field])).to_vec());
            print(format, &answer["AccessKeys"], &["secret id", "status", "created"], rows.collect())
        }
        Keys::Disable { user, secret_id } => change(user, secret_id, "Inactive"),
        Keys::Enable { user, secret_id } => change(user, secret_id, "Active"),
        Keys::Delete { user, secret_id } => {
            client.call("DeleteAccessKey", &json!({ "TargetUin": uin(client, user)?, "AccessKeyId": secret_id }))?;
            Ok(())
        }
    }
}

/// Prints a new key pair as the environment of other clients has it.
fn show_key(format: Format, id: &Value, secret: &Value) -> Result<()> {
    match format {
        // The secret is shown only this once.
        Format::Table | Format::Name => {
            say!("TENCENTCLOUD_SECRET_ID={}\nTENCENTCLOUD_SECRET_KEY={}", text(id), text(secret))?;
        }
        Format::Json | Format::Yaml => print_data(format, &json!({ "SecretId": id, "SecretKey": secret }))?,
    }
    inform!("Save the secret key now. It will not be shown again.");
    Ok(())
}
