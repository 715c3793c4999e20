//! Works with systemd, which by default kills all of a unit's processes when the service stops.

use std::{path::Path, process::Stdio, time::Duration};

use cetcd_host::Cgroups;
use tokio::process::Command;

/// How long systemd may take to answer.
const SYSTEMCTL_TIMEOUT: Duration = Duration::from_secs(5);

/// A unit, and whether it belongs to a user's own systemd.
#[derive(Debug, PartialEq, Eq)]
struct Unit {
    name: String,
    is_of_user: bool,
}

/// Warns if stopping the service would kill every cluster. Stays silent if that cannot be determined.
pub async fn warn_of_kill_mode() {
    if std::env::var_os("INVOCATION_ID").is_none() {
        return;
    }
    let Some(unit) = unit_from_cgroups(&Cgroups::own()) else { return };
    let mut command = Command::new("systemctl");
    if unit.is_of_user {
        command.arg("--user");
    }
    command.args(["show", "--property=KillMode", "--value", &unit.name]).stdin(Stdio::null()).kill_on_drop(true);
    let Ok(Ok(answer)) = tokio::time::timeout(SYSTEMCTL_TIMEOUT, command.output()).await else { return };
    let mode = String::from_utf8_lossy(&answer.stdout).trim().to_owned();
    if !["", "process", "none"].contains(&mode.as_str()) {
        tracing::warn!(
            unit = unit.name,
            "stopping this unit would kill every cluster, because its KillMode is {mode}; set KillMode=process and \
             Delegate=yes"
        );
    }
}

/// Prepares the unit's cgroup for the next start. The unit's script does this after a crash, but a rollback of the package
/// replaces that script with one that does not.
pub fn release_cgroups(data_dir: &Path) {
    let options = cetcd_runtime_process::Options::new(
        data_dir.join("runtime"),
        cetcd_core::desired::network::Networks::default(),
    );
    if let Err(error) = options.release_cgroups() {
        tracing::warn!(%error, "cannot disable the controllers of the unit's cgroup");
    }
}

/// The unit that a process belongs to, according to its cgroups.
fn unit_from_cgroups(groups: &Cgroups) -> Option<Unit> {
    let path = groups.v1("name=systemd").or(groups.v2())?;
    let name = path.split('/').rfind(|part| part.ends_with(".service") && !part.starts_with("user@"))?;
    Some(Unit { name: name.to_owned(), is_of_user: path.contains("/user@") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unit_is_read_from_the_control_groups() {
        let of = |groups: &str| unit_from_cgroups(&Cgroups::parse(groups)).map(|unit| (unit.name, unit.is_of_user));
        assert_eq!(of("0::/system.slice/cetcd.service\n"), Some(("cetcd.service".to_owned(), false)));
        let own = "0::/user.slice/user-1000.slice/user@1000.service/app.slice/etcds.service\n";
        assert_eq!(of(own), Some(("etcds.service".to_owned(), true)));
        assert_eq!(
            of("1:name=systemd:/system.slice/cetcd.service\n").map(|unit| unit.0),
            Some("cetcd.service".to_owned())
        );
        assert_eq!(of("0::/user.slice/user-0.slice/session-1.scope\n"), None);
        assert_eq!(of("0::/\n"), None);
    }
}
