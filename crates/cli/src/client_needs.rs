//! The files, flags and login that a client needs to connect to an instance. Every command that prints or runs a
//! client's command line gets them from here.

use std::path::PathBuf;

use anyhow::Result;
use cetcd_api::{actions::DescribeEtcdConfigurationRequest, values::ClientAuth};
use cetcd_core::base::shell::quote;

use crate::client::{Client, unless_refused};

/// Looks up how clients authenticate. Assumes certificates if the request is denied.
pub fn fetch_client_auth(client: &Client, id: &str) -> Result<ClientAuth> {
    let configuration = unless_refused(client.call(&DescribeEtcdConfigurationRequest { instance_id: id.into() }))?;
    Ok(configuration.and_then(|found| found.client_auth).unwrap_or(ClientAuth::Certificate))
}

/// Explains how clients authenticate, unless they use certificates.
pub fn auth_explanation(auth: ClientAuth) -> Option<&'static str> {
    match auth {
        ClientAuth::Certificate => None,
        ClientAuth::Password => Some(
            "Clients log in with a user and a password. etcdctl asks for root's password, unless ETCDCTL_PASSWORD is set.",
        ),
        ClientAuth::None => Some("Every client that can connect has full access."),
    }
}

/// An etcd user whose password is in a file.
#[derive(Debug, Clone)]
pub struct Login {
    pub user: String,
    /// `None` if cetcd does not know the password.
    pub password_file: Option<PathBuf>,
}

/// The settings with which one client connects.
pub struct Connection {
    pub auth: ClientAuth,
    /// The URL of the instance.
    pub endpoint: String,
    /// The CA, the certificate and its key. `None` without TLS.
    pub files: Option<[PathBuf; 3]>,
    /// The etcd user to log in as, if that is not root.
    pub login: Option<Login>,
}

impl Connection {
    /// The files that the client reads.
    pub fn needed_files(&self) -> Vec<&PathBuf> {
        let count = if self.auth == ClientAuth::Certificate { 3 } else { 1 };
        let password = self.login.as_ref().and_then(|login| login.password_file.as_ref());
        self.files.iter().flatten().take(count).chain(password).collect()
    }

    /// The flags of etcdctl for the address and TLS.
    pub fn etcdctl_flags(&self) -> Vec<String> {
        let mut flags = vec![format!("--endpoints={}", self.endpoint)];
        let Some([ca, cert, key]) = &self.files else { return flags };

        flags.push(format!("--cacert={}", ca.display()));
        if self.auth == ClientAuth::Certificate {
            flags.push(format!("--cert={}", cert.display()));
            flags.push(format!("--key={}", key.display()));
        }
        flags
    }

    /// The etcdctl command for a shell. It has no password, because every user of a machine can read arguments.
    pub fn etcdctl_command(&self) -> String {
        let root = (self.auth == ClientAuth::Password).then_some("root");
        let user = self.login.as_ref().map(|login| login.user.as_str()).or(root);
        let flags = self.etcdctl_flags().into_iter().chain(user.map(|user| format!("--user={user}")));
        let command = format!("etcdctl {}", flags.map(|flag| quote(&flag)).collect::<Vec<_>>().join(" "));

        match self.login.as_ref().and_then(|login| login.password_file.as_ref()) {
            Some(file) => format!("ETCDCTL_PASSWORD=\"$(cat {})\" {command}", quote(&file.to_string_lossy())),
            None => command,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_has_only_what_the_kind_needs() {
        let app = Login { user: "app".to_owned(), password_file: Some("a b".into()) };
        for (auth, login, expected) in [
            (ClientAuth::Certificate, None, "etcdctl --endpoints=e --cacert=ca --cert=crt --key=key"),
            (ClientAuth::Password, None, "etcdctl --endpoints=e --cacert=ca --user=root"),
            (ClientAuth::None, None, "etcdctl --endpoints=e --cacert=ca"),
            (
                ClientAuth::Password,
                Some(app),
                r#"ETCDCTL_PASSWORD="$(cat 'a b')" etcdctl --endpoints=e --cacert=ca --user=app"#,
            ),
        ] {
            let files = Some(["ca", "crt", "key"].map(PathBuf::from));
            assert_eq!(Connection { auth, endpoint: "e".to_owned(), files, login }.etcdctl_command(), expected);
        }
    }
}
