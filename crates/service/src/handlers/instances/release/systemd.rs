//! The systemd units of released process members and of their endpoint.

use std::{net::SocketAddr, path::Path};

use cetcd_core::{
    Instance, InstanceId, Status,
    base::shell::quote,
    effects::{member::MemberSpec, release::ProcessSite},
};

use super::files::{MemberHandover, join_lines};

/// The commands that install all units.
pub(super) fn install_commands() -> Vec<String> {
    vec!["install -m 644 systemd/*.service /etc/systemd/system/".to_owned(), "systemctl daemon-reload".to_owned()]
}

pub(super) fn member_handover(spec: &MemberSpec, site: &ProcessSite) -> MemberHandover {
    let name = spec.name();
    // Without its data, the member must not start under its old identity.
    let conditions = [format!("AssertPathIsDirectory={}", escape_unit_path(&site.dir.join("data/member")))];
    let mut settings = vec![format!("WorkingDirectory={}", escape_unit_path(&site.dir))];
    let limits = site.resources.map_or_default(|resources| resources.limits);
    settings.extend(limits.millicores.map(|millicores| format!("CPUQuota={}%", millicores.div_ceil(10))));
    settings.extend(limits.memory_bytes.map(|bytes| match bytes % (1 << 30) {
        0 => format!("MemoryMax={}G", bytes >> 30),
        _ => format!("MemoryMax={bytes}"),
    }));
    settings.extend(limits.cores().map(|cores| format!("Environment=GOMAXPROCS={}", cores.max(1))));
    let text = render_unit(&format!("etcd member {name}"), &conditions, &settings, site, &site.arguments);

    let restart = vec![
        // The brackets keep the pattern from matching a shell or sudo that runs this command.
        format!("pkill -f '[-]-name={name} '"),
        format!("systemctl enable --now {name}"),
        health_check_command(spec, site),
    ];
    let install = ["server.crt", "peer.crt"].map(|file| {
        let [staged, target] =
            [format!("{file}.new"), file.to_owned()].map(|to| shell_quote_path(&site.dir.join("tls").join(to)));
        format!("install -m 600 -o {} -g {} {name}/tls/{file} {staged}\nmv {staged} {target}", site.user, site.group)
    });
    MemberHandover {
        arguments: site.arguments.clone(),
        definition: (format!("systemd/{name}.service"), text),
        restart,
        install: install.into(),
    }
}

/// Uses etcdctl if the member takes client certificates. Otherwise etcdctl would need root's password, so this requests
/// `/health`, which needs no login.
fn health_check_command(spec: &MemberSpec, site: &ProcessSite) -> String {
    let (security, address) = (spec.run.security, spec.client);
    if security.https && security.client_cert_auth {
        let etcdctl = shell_quote_path(&site.program.with_file_name("etcdctl"));
        let credentials = "--cacert client/ca.crt --cert client/client.crt --key client/client.key";
        return format!("ETCDCTL_API=3 {etcdctl} --endpoints https://{address} {credentials} endpoint health");
    }
    let (scheme, ca) = if security.https { ("https", " --cacert client/ca.crt") } else { ("http", "") };
    format!("curl -fsS --noproxy '*' --max-time 5 --retry 3 --retry-connrefused{ca} '{scheme}://{address}/health'")
}

/// The paths and texts of the units that serve the instance's addresses with etcd's own TCP proxy.
pub(super) fn gateway_units(instance: &Instance, status: &Status, site: &ProcessSite) -> Vec<(String, String)> {
    let id = &instance.id;
    let backends: Vec<String> = status.members.iter().map(|member| member.client.to_string()).collect();
    let gateway = |name: &str, listen: SocketAddr, dependencies: &[String], mut settings: Vec<String>| {
        let arguments = [
            "gateway".to_owned(),
            "start".to_owned(),
            format!("--listen-addr={listen}"),
            format!("--endpoints={}", backends.join(",")),
            "--retry-delay=1s".to_owned(),
        ];
        // cetcd's endpoint process frees the address when this file is removed. The unit keeps restarting until the
        // address is free.
        settings.push(format!("ExecStartPre=-/bin/rm -f {}", quote_unit_argument(&site.route.to_string_lossy())));
        let text = render_unit(&format!("etcd gateway of {id} on {listen}"), dependencies, &settings, site, &arguments);
        (format!("systemd/{id}-{name}.service"), text)
    };
    let (mut units, mut dependencies) = (Vec::new(), Vec::new());
    if let Some((public, internet)) = status.public.as_ref().zip(instance.spec.cluster.internet.as_ref()) {
        let mut filter = vec!["IPAddressDeny=any".to_owned(), "IPAddressAllow=localhost".to_owned()];
        filter.extend(internet.allowed.iter().map(|network| format!("IPAddressAllow={network}")));
        units.push(gateway("public", public.listen, &[], filter));
        // One route file serves both addresses, so both gateways must start together.
        dependencies.push(format!("Wants={id}-public.service"));
    }
    units.extend(status.endpoint.map(|listen| gateway("endpoint", listen, &dependencies, Vec::new())));
    units
}

/// The commands that start those units.
pub(super) fn gateway_start_commands(id: &InstanceId) -> Vec<String> {
    vec![format!("systemctl enable --now {id}-endpoint")]
}

fn render_unit(
    description: &str,
    unit: &[String],
    service: &[String],
    site: &ProcessSite,
    arguments: &[String],
) -> String {
    let program = site.program.to_string_lossy();
    let words = std::iter::once(&*program).chain(arguments.iter().map(String::as_str));
    let command = words.map(quote_unit_argument).collect::<Vec<_>>().join(" \\\n    ");
    let (description, unit, service) = (description.replace('%', "%%"), join_lines(unit), join_lines(service));
    // etcd before 3.5 refuses to start on arm64 without this variable.
    let arch = if cfg!(target_arch = "aarch64") { "Environment=ETCD_UNSUPPORTED_ARCH=arm64\n" } else { "" };
    format!(
        "[Unit]\nDescription={description}\nAfter=network-online.target\nWants=network-online.target\n\
         StartLimitIntervalSec=0\n{unit}\n\
         [Service]\nUser={user}\nGroup={group}\n{arch}{service}ExecStart={command}\n\
         Restart=always\nRestartSec=1\nUMask=0077\nLimitNOFILE=1048576\nNoNewPrivileges=yes\n\n\
         [Install]\nWantedBy=multi-user.target\n",
        user = site.user,
        group = site.group,
    )
}

/// Quotes one word of a unit's command line.
fn quote_unit_argument(text: &str) -> String {
    let escaped = text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    format!("\"{}\"", escaped.replace('%', "%%").replace('$', "$$"))
}

/// A path in a setting that takes no quotes.
fn escape_unit_path(path: &Path) -> String {
    path.to_string_lossy().replace('%', "%%")
}

/// A path as one word of a shell command.
fn shell_quote_path(path: &Path) -> String {
    quote(&path.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_survive_systemd_expansion() {
        assert_eq!(
            quote_unit_argument(r#"--data-dir=/a b/50%/$HOME/"x"\"#),
            r#""--data-dir=/a b/50%%/$$HOME/\"x\"\\""#
        );
    }
}
