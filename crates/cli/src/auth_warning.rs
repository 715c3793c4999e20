//! Warns that users and roles have no effect while etcd's authentication is off.

use cetcd_api::actions::DescribeEtcdUsersRequest;
use cetcd_core::shell::quote;

use super::{client::Client, output::inform};

/// Warns that users and roles have no effect, unless authentication is on. `subject` names what has full access then.
pub fn warn_if_off(client: &Client, id: &str, subject: &str) {
    match client.call(&DescribeEtcdUsersRequest { instance_id: id.into(), limit: Some(1), offset: None }) {
        Ok(users) if users.auth_enabled => {}
        Ok(_) => warn_off(id, subject),
        Err(_) => inform!(
            "warning: cannot check whether authentication is on. While it is off, {subject} can read, write and delete \
             every key."
        ),
    }
}

/// The warning itself.
pub fn warn_off(id: &str, subject: &str) {
    inform!(
        "warning: authentication is off, so {subject} can read, write and delete every key, whatever its roles are. \
         Turn it on with `cetcd auth enable {}`.",
        quote(id)
    );
}
