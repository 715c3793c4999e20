//! `cetcd access`: manages the API's users, groups, roles, key pairs and policies, through the API itself.

mod denies;
mod group;
mod policy;
mod remaining;
mod role;
mod trust;
mod user;

use anyhow::Result;
use cetcd_api::actions::{GetUserRequest, TestUserAccessRequest};
use clap::Subcommand;

use crate::{
    Global,
    client::Client,
    declaration::{Examples, InstanceName, Parameters},
    output::{Format, say},
};

/// Manage sub-users, groups, roles, key pairs and access policies
#[derive(Debug, Subcommand)]
pub enum Access {
    /// Manage sub-users, and sign out people from an identity provider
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
    /// Check whether a user or a role may call an action, and show the deciding policy statement
    #[command(add = Examples(&[("Check whether a user may call an action", "access test ann DescribeEtcdInstances")]))]
    Test(Test),
}

/// A request that is only asked about.
#[derive(Debug, clap::Args)]
pub struct Test {
    /// Name of the user. With --role, name or ARN of the role
    user: String,
    /// Test the policies of a role instead of a user's
    #[arg(long, add = Parameters(&["RoleName"]))]
    role: bool,
    /// The action, such as DeleteEtcdInstance
    #[arg(add = Parameters(&["ActionName"]))]
    action: String,
    /// Name or ID of the instance, ID of the Prometheus instance, or name or ARN of the role
    #[arg(add = InstanceName, add = Parameters(&["ResourceId"]))]
    resource: Option<String>,
    /// Source address to test with [default: this machine's address]
    #[arg(long, value_name = "IP", add = Parameters(&["SourceIp"]))]
    from: Option<String>,
}

pub fn run(global: &Global, command: &Access) -> Result<()> {
    let client = &Client::open(global)?;
    match command {
        Access::User(command) => user::run(client, command),
        Access::Group(command) => group::run(client, command),
        Access::Key(command) => user::run_keys(client, command),
        Access::Policy(command) => policy::run(client, command),
        Access::Role(command) => role::run(client, command, global),
        Access::Test(test) => test_access(client, test),
    }
}

fn test_access(client: &Client, test: &Test) -> Result<()> {
    let ui = client.ui();
    let answer = client.call(&TestUserAccessRequest {
        target_uin: (!test.role).then(|| uin_by_name(client, &test.user)).transpose()?,
        target_role: test.role.then(|| test.user.clone()),
        action_name: test.action.clone(),
        resource_id: test.resource.clone(),
        resource_region: None,
        source_ip: test.from.clone(),
    })?;
    if let Some(actions) = &answer.bypasses {
        denies::warn_of_credentials(ui, &test.user, actions);
    }
    if ui.format != Format::Table {
        return ui.print_data(answer.json());
    }
    let allowed = if answer.allowed { "allowed" } else { "denied" };
    say!(ui, "{allowed}: {} ({})", answer.reason, answer.resource)
}

/// Returns the UIN (the numeric ID) of the user with this name.
fn uin_by_name(client: &Client, name: &str) -> Result<u64> {
    Ok(client.call(&GetUserRequest { name: name.into() })?.uin)
}
