//! `cetcd access user` and `cetcd access key`: sub-users and their key pairs.

use anyhow::Result;
use cetcd_api::actions::{
    AddUserRequest, AttachUserPolicyRequest, CreateAccessKeyRequest, DeleteAccessKeyRequest, DeleteUserRequest,
    ListAccessKeysRequest, ListUsersRequest, SignOutWebIdentityRequest, UpdateAccessKeyRequest,
};
use cetcd_text::command;
use clap::Subcommand;
use serde_json::{Value, json};

use super::{policy, remaining, uin_by_name};
use crate::{
    client::Client,
    declaration::{Examples, Parameters},
    output::{Format, Ui, cells, inform, one_line, say, text},
};

/// Sub-users.
#[derive(Debug, Subcommand)]
pub enum Users {
    /// Create a user and a key pair. The user has no permissions until a policy is attached
    #[command(add = Examples(&[
        ("A colleague who may read instances and keys", "access user create bo --policy QcloudCetcdKeyReadOnlyAccess"),
        ("A colleague with full access", "access user create ann --policy QcloudCetcdFullAccess"),
    ]))]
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
    /// Delete a user and its key pairs, and list the certificates and snapshot shares that remain
    Delete {
        /// Name of the user
        name: String,
    },
    /// End all sessions of a person or job from an identity provider, and list the credentials that remain
    SignOut {
        /// Name, subject or `oidc/PROVIDER/SUBJECT`, as shown by `cetcd audit list`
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
        #[arg(add = Parameters(&["AccessKeyId"]))]
        secret_id: String,
    },
    /// Enable a disabled key pair
    Enable {
        /// Name of the user
        user: String,
        /// Secret ID of the key pair
        #[arg(add = Parameters(&["AccessKeyId"]))]
        secret_id: String,
    },
    /// Delete a key pair permanently
    Delete {
        /// Name of the user
        user: String,
        /// Secret ID of the key pair
        #[arg(add = Parameters(&["AccessKeyId"]))]
        secret_id: String,
    },
}

pub fn run(client: &Client, command: &Users) -> Result<()> {
    let ui = client.ui();
    match command {
        Users::Create { name, policy, remark } => {
            // Look up the policies first, so that an unknown one fails the command before the user is created.
            let policies = policy.iter().map(|name| policy::id_by_name(client, name)).collect::<Result<Vec<_>>>()?;
            let made = client.call(&AddUserRequest {
                name: name.clone(),
                remark: remark.clone(),
                use_api: Some(1),
                ..Default::default()
            })?;
            for policy_id in policies {
                client.call(&AttachUserPolicyRequest { policy_id, attach_uin: made.uin })?;
            }
            if policy.is_empty() {
                inform!(
                    ui,
                    "{name} has no permissions yet. Grant some with `{}`.",
                    command!("access policy attach", "POLICY", name)
                );
            }
            show_key(ui, made.json_of(|f| f.secret_id), made.json_of(|f| f.secret_key))?;
            inform!(ui, "To sign in with this key pair, {name} runs `{}`.", command!("login", client.endpoint()));
            Ok(())
        }
        Users::List => {
            let answer = client.call(&ListUsersRequest {})?;
            let headings = ["name", "number", "remark", "created"];
            ui.print_items(&answer, |f| f.data, headings, |user| cells!(user; name, uin, remark, create_time))
        }
        Users::SignOut { name } => sign_out(client, name),
        Users::Delete { name } => {
            let answer = client.call(&DeleteUserRequest { name: name.clone(), force: Some(1) })?;
            inform!(ui, "Deleted user {name}. Its key pairs no longer work.");
            remaining::report(ui, name, answer.remaining_access.as_deref(), answer.remaining_access_count);
            Ok(())
        }
    }
}

fn sign_out(client: &Client, name: &str) -> Result<()> {
    let ui = client.ui();
    let answer = client.call(&SignOutWebIdentityRequest { name: name.to_owned() })?;
    let login = one_line(&format!("oidc/{}", answer.login));
    let person =
        answer.login_name.as_deref().map_or_else(|| login.clone(), |name| format!("{} ({login})", one_line(name)));
    inform!(ui, "Ended all sessions of {person} in this account. Other accounts are not affected.");
    if !answer.known {
        inform!(ui, "warning: this account has no record of a sign-in by {login}. Check the spelling.");
    }
    inform!(ui, "They can sign in again unless you have removed them at the identity provider.");

    remaining::print_entries(ui, &person, answer.remaining_access.as_deref(), answer.remaining_access_count);
    remaining::report_access_expiry(ui, answer.remaining_access.as_deref(), answer.remaining_access_count);
    inform!(
        ui,
        "cetcd cannot list credentials that they got in another way, such as from a colleague or with a key \
         pair that they created. Their changes to users, roles and policies also remain. Review their \
         requests with `{}`.",
        command!("audit list"; "--user" = login)
    );
    Ok(())
}

pub fn run_keys(client: &Client, command: &Keys) -> Result<()> {
    let ui = client.ui();
    let change = |user: &str, secret_id: &str, status: &str| {
        let target_uin = Some(uin_by_name(client, user)?);
        client
            .call(&UpdateAccessKeyRequest { target_uin, access_key_id: secret_id.into(), status: status.into() })
            .map(drop)
    };
    match command {
        Keys::Create { user } => {
            let made = client.call(&CreateAccessKeyRequest { target_uin: Some(uin_by_name(client, user)?) })?;
            let key = made.part(|f| f.access_key);
            show_key(ui, key.json_of(|f| f.access_key_id), key.json_of(|f| f.secret_access_key))
        }
        Keys::List { user } => {
            let answer = client.call(&ListAccessKeysRequest { target_uin: Some(uin_by_name(client, user)?) })?;
            let headings = ["secret id", "status", "created"];
            ui.print_items(&answer, |f| f.access_keys, headings, |key| cells!(key; access_key_id, status, create_time))
        }
        Keys::Disable { user, secret_id } => change(user, secret_id, "Inactive"),
        Keys::Enable { user, secret_id } => change(user, secret_id, "Active"),
        Keys::Delete { user, secret_id } => {
            let target_uin = Some(uin_by_name(client, user)?);
            client.call(&DeleteAccessKeyRequest { target_uin, access_key_id: secret_id.clone() })?;
            Ok(())
        }
    }
}

/// Prints a new key pair. The default format is the environment variables that other API clients read.
fn show_key(ui: &Ui, id: &Value, secret: &Value) -> Result<()> {
    match ui.format {
        // The secret is shown only this once.
        Format::Table | Format::Name => {
            say!(ui, "TENCENTCLOUD_SECRET_ID={}\nTENCENTCLOUD_SECRET_KEY={}", text(id), text(secret))?;
        }
        Format::Json | Format::Yaml => ui.print_data(&json!({ "SecretId": id, "SecretKey": secret }))?,
    }
    inform!(ui, "Save the secret key now. It will not be shown again.");
    Ok(())
}
