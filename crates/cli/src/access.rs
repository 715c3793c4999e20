//! `cetcd access`: sub-users, their key pairs and policies, through the API like everyone else.

mod group;
mod policy;
mod role;
mod user;

use anyhow::Result;
use clap::Subcommand;
use serde_json::{Value, json};

use super::{
    client::Client,
    output::{Format, print_data, say, text},
};

/// The most entries that one answer has.
const PAGE: u64 = 200;

/// Who may do what.
#[derive(Debug, Subcommand)]
pub enum Access {
    /// Create, list and delete sub-users
    #[command(subcommand)]
    User(user::Users),
    /// Manage groups of sub-users and their policies
    #[command(subcommand)]
    Group(group::Groups),
    /// Manage the key pairs of sub-users
    #[command(subcommand)]
    Key(user::Keys),
    /// Manage access policies and attach them to users
    #[command(subcommand)]
    Policy(policy::Policies),
    /// Manage roles, which grant temporary access
    #[command(subcommand)]
    Role(role::Roles),
    /// Check whether a user may call an action, and show the deciding policy statement
    Test(Test),
}

/// A request that is only asked about.
#[derive(Debug, clap::Args)]
pub struct Test {
    /// Name of the user
    user: String,
    /// The action, such as DeleteEtcdInstance
    action: String,
    /// Name or ID of the instance
    resource: Option<String>,
    /// Source address to test with [default: this machine's address]
    #[arg(long, value_name = "IP")]
    from: Option<String>,
}

/// Runs one of them.
pub fn run(client: &Client, command: &Access, format: Format) -> Result<()> {
    match command {
        Access::User(command) => user::run(client, command, format),
        Access::Group(command) => group::run(client, command, format),
        Access::Key(command) => user::run_keys(client, command, format),
        Access::Policy(command) => policy::run(client, command, format),
        Access::Role(command) => role::run(client, command, format),
        Access::Test(test) => ask(client, test, format),
    }
}

fn ask(client: &Client, test: &Test, format: Format) -> Result<()> {
    let parameters = json!({
        "TargetUin": uin(client, &test.user)?,
        "ActionName": test.action,
        "ResourceId": test.resource,
        "SourceIp": test.from,
    });
    let answer = client.call("TestUserAccess", &parameters)?;
    if format != Format::Table {
        return print_data(format, &answer);
    }
    let allowed = if answer["Allowed"] == true { "allowed" } else { "denied" };
    say!("{allowed}: {} ({})", text(&answer["Reason"]), text(&answer["Resource"]))
}

/// The number of the user with this name.
fn uin(client: &Client, name: &str) -> Result<Value> {
    Ok(client.call("GetUser", &json!({ "Name": name }))?["Uin"].take())
}

/// All that an action lists in this field of its answers, from every page.
fn listed(client: &Client, action: &str, field: &str) -> Result<Vec<Value>> {
    let mut all = Vec::new();
    for page in 1.. {
        let mut answer = client.call(action, &json!({ "Page": page, "Rp": PAGE }))?;
        let Value::Array(list) = answer[field].take() else { break };
        let is_last = (list.len() as u64) < PAGE;
        all.extend(list);
        if is_last {
            break;
        }
    }
    Ok(all)
}
