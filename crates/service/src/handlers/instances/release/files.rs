//! The files that the owner of a released instance gets. They depend only on their inputs, so a checksum can confirm them.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use cetcd_api::structures::EtcdReleaseFile;
use cetcd_core::{
    Instance, Status,
    effects::{member::MemberSpec, release::Site},
};
use cetcd_store::records::InstanceCertificates;
use sha2::{Digest, Sha256};

use super::{RELEASED_RETENTION, pods, systemd};

/// The start of `renew.sh`.
const RENEW_SCRIPT_HEADER: &str = r#"#!/bin/sh
# Renews the certificates in this directory for one year, with their keys and names, and installs those of the members.
# etcd reads certificates at each handshake, so no member restarts. Needs OpenSSL 3.
set -eu
umask 077
cd "$(dirname "$0")"

renew() { # CERTIFICATE CA
    request=$(openssl x509 -x509toreq -in "$1" -key "${1%.crt}.key" -copy_extensions copy)
    echo "$request" | openssl x509 -req -copy_extensions copy -CA "ca/$2.crt" -CAkey "ca/$2.key" \
        -set_serial "0x$(openssl rand -hex 16)" -days 365 -out "$1.new"
    # Keep the chain that follows the certificate.
    sed '1,/END CERTIFICATE/d' "$1" >>"$1.new"
    mv "$1.new" "$1"
}

"#;

/// Makes `renew.sh` sign server certificates with the retired CA while its key is present. If that CA did not
/// cross-sign its successor, its clients can verify only the server certificates that it signed.
const CHOOSE_SERVER_CA_SCRIPT: &str =
    "server_ca=client-ca\n[ ! -e ca/former-client-ca.key ] || server_ca=former-client-ca\n";

/// A member, and where it runs.
pub(super) struct Member {
    pub spec: MemberSpec,
    pub site: Site,
}

/// The parts of a member's files that depend on its runtime.
pub(super) struct MemberHandover {
    /// etcd's arguments.
    pub arguments: Vec<String>,
    /// The path and text of its unit or manifest.
    pub definition: (String, String),
    /// The commands that restart it under its new supervisor.
    pub restart: Vec<String>,
    /// The commands that install its renewed certificates.
    pub install: Vec<String>,
}

/// File contents by relative path.
#[derive(Default)]
pub(super) struct ReleaseFiles(BTreeMap<String, Vec<u8>>);

impl ReleaseFiles {
    pub fn render(instance: &Instance, status: &Status, issued: &InstanceCertificates, members: &[Member]) -> Self {
        let (id, https) = (&instance.id, instance.spec.cluster.security.https);
        let mut files = Self::default();
        let mut renew = vec![RENEW_SCRIPT_HEADER.to_owned()];
        let mut readme = vec![format!(
            "# {id} without cetcd\n\nThese files run the members of {id} without cetcd. They include private keys.\n\n\
             The members and the endpoint keep running after the release, but they are not supervised until you finish \
             the steps below. Run the commands in this directory.\n"
        )];

        if instance.spec.measures_history() {
            readme.push(format!(
                "cetcd no longer compacts the history. Once restarted, the members do that themselves, and keep \
                 {RELEASED_RETENTION} of it. If clients need older revisions, first change `--auto-compaction-retention`.\n"
            ));
        }

        files.add_ca_files(issued);
        let mut server_ca = "client-ca";
        if let Some(retired) = issued.retired_issuer() {
            files.add("ca/former-client-ca.crt", retired.cert.as_str());
            files.add("ca/former-client-ca.key", retired.key.as_str());
            renew.push(CHOOSE_SERVER_CA_SCRIPT.to_owned());
            server_ca = "\"$server_ca\"";
        }
        if https {
            files.add("client/ca.crt", issued.client_bundle());
            files.add("client/client.crt", issued.client.cert.as_str());
            files.add("client/client.key", issued.client.key.as_str());
            renew.push("renew client/client.crt client-ca\n".to_owned());
        }
        let host = members.iter().find_map(|member| match &member.site {
            Site::Process(site) => Some(site),
            Site::Pod(_) => None,
        });
        if host.is_some() {
            readme.push(readme_section(
                "Install the units",
                "Run all commands as root on the members' host.",
                &systemd::install_commands(),
            ));
        }
        for Member { spec, site } in members {
            let name = spec.name();
            let MemberHandover { arguments, definition, restart, install } = match site {
                Site::Process(site) => systemd::member_handover(spec, site),
                Site::Pod(site) => pods::member_handover(spec, site),
            };
            files.add_tls(spec);
            files.add(format!("{name}/flags"), join_lines(&arguments));
            files.add(definition.0, definition.1);
            let advice = "Continue only when the last command succeeds. If it fails, repeat it.";
            readme.push(readme_section(&format!("Restart {name}"), advice, &restart));
            renew.push(format!("renew {name}/tls/server.crt {server_ca}\nrenew {name}/tls/peer.crt peer-ca\n"));
            renew.push(join_lines(&install));
        }
        if let Some(host) = host {
            for (path, unit) in systemd::gateway_units(instance, status, host) {
                files.add(path, unit);
            }
            let advice = "`etcd gateway` takes over the address that clients use. They reconnect once. \
                          The ports that led to single members close, so first restart clients that read the member \
                          list only at startup, such as Vault.";
            readme.push(readme_section("Replace the endpoint", advice, &systemd::gateway_start_commands(id)));
        }
        let own_ca = if issued.user_ca(&issued.authority).is_some() {
            " cetcd never returns the key of a CA that you supplied, so first copy it to ca/client-ca.key."
        } else {
            ""
        };
        let advice =
            format!("Nothing renews the certificates any more. Run this now, and then every few months.{own_ca}");
        readme.push(readme_section("Renew the certificates", &advice, &["sh renew.sh".to_owned()]));
        if let Some(retirement) = status.rotation.retirement {
            readme.push(format!(
                "Some clients may still have files from an earlier CA, which the members trust too. Give them client/ca.crt \
                 and a certificate from ca/client-ca.crt before {:.0}.\n",
                retirement.until
            ));
        }
        if issued.retired_issuer().is_some() {
            readme.push("Then delete ca/former-client-ca.key, and renew the certificates again.\n".to_owned());
        }
        files.add("README.md", readme.join("\n"));
        files.add("renew.sh", renew.concat());
        files
    }

    fn add(&mut self, path: impl Into<String>, content: impl Into<Vec<u8>>) {
        self.0.insert(path.into(), content.into());
    }

    /// Leaves out the key of a user's CA, which may sign for more than this instance.
    fn add_ca_files(&mut self, issued: &InstanceCertificates) {
        for (name, ca) in [("client-ca", &issued.authority), ("peer-ca", issued.peer_authority())] {
            self.add(format!("ca/{name}.crt"), ca.cert.as_str());
            if issued.user_ca(ca).is_none() {
                self.add(format!("ca/{name}.key"), ca.key.as_str());
            }
        }
    }

    /// The files have the same names as in a member's own `tls` directory.
    fn add_tls(&mut self, member: &MemberSpec) {
        let all = &member.certificates;
        if let Some(jwt) = &all.jwt {
            self.add(format!("{}/tls/jwt.key", member.name()), jwt.key.as_str());
        }
        for (file, content) in [
            ("ca.crt", all.ca.as_bytes()),
            ("peer-ca.crt", all.peer_ca.as_bytes()),
            ("server.crt", all.server.cert.as_bytes()),
            ("server.key", all.server.key.as_bytes()),
            ("peer.crt", all.peer.cert.as_bytes()),
            ("peer.key", all.peer.key.as_bytes()),
            ("revoked.crl", all.revoked.as_slice()),
        ] {
            self.add(format!("{}/tls/{file}", member.name()), content);
        }
    }

    /// The SHA-256 of all paths and contents, in hexadecimal.
    pub fn checksum(&self) -> String {
        let mut hash = Sha256::new();
        for (path, content) in &self.0 {
            hash.update(format!("{path}\0{}\0", content.len()));
            hash.update(content);
        }
        hex::encode(hash.finalize())
    }

    pub fn into_api_files(self) -> Vec<EtcdReleaseFile> {
        self.0.into_iter().map(|(path, content)| EtcdReleaseFile { path, content: STANDARD.encode(content) }).collect()
    }
}

pub(super) fn join_lines(lines: &[String]) -> String {
    lines.iter().flat_map(|line| [line.as_str(), "\n"]).collect()
}

fn readme_section(title: &str, advice: &str, commands: &[String]) -> String {
    format!("## {title}\n\n{advice}\n\n```sh\n{}```\n", join_lines(commands))
}
