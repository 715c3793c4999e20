//! Prepares the cgroup v2 group that systemd delegates to the service. See
//! `docs/design/processes.md#running-under-systemd`.
//!
//! A group can have processes or pass controllers to its children, but not both. The service and all its processes
//! without limits therefore run in a leaf below the unit's group.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use cetcd_host::Cgroups;
use rustix::io::Errno;

/// The leaf in which systemd starts the service with `DelegateSubgroup=serve`.
const SYSTEMD_LEAF: &str = "serve";
/// The leaf that the service otherwise moves itself into. `deploy/systemd/release-cgroups` looks for this name.
const OWN_LEAF: &str = "main";
/// Set by a systemd unit that runs `release-cgroups`. Without that script, a unit whose service has moved itself into a
/// leaf could not start again after a crash.
const RELEASE_VARIABLE: &str = "_CETCD_RELEASES_CGROUPS";
/// The maximum number of passes to empty the unit's group. A process can fork before it is moved.
const MAX_MOVE_PASSES: usize = 10;

/// The cgroup of the service's unit.
#[derive(Debug, PartialEq, Eq)]
pub struct UnitCgroup {
    /// Its directory.
    pub group: PathBuf,
    /// Whether systemd starts the service in a leaf.
    pub has_subgroup: bool,
}

impl UnitCgroup {
    /// Returns the unit of this process, if members' groups belong below it.
    pub fn of_this_process(root: &Path) -> Option<Self> {
        // Root creates the groups at the top of the hierarchy, where a restart of the unit does not affect them.
        let may_move = std::env::var_os(RELEASE_VARIABLE).is_some() && !rustix::process::geteuid().is_root();

        Self::containing(root, Cgroups::own().v2()?, may_move).filter(|unit| unit.group.is_dir())
    }

    fn containing(root: &Path, own: &str, may_move: bool) -> Option<Self> {
        let unit = match own.rsplit_once('/')? {
            (unit, SYSTEMD_LEAF) => return Some(Self { group: root.join(unit), has_subgroup: true }),
            (unit, OWN_LEAF) => unit,
            _ => own,
        };

        may_move.then(|| Self { group: root.join(unit), has_subgroup: false })
    }

    /// Moves every process from the unit's own group into the leaf. The processes keep running.
    pub fn move_processes_to_leaf(&self) -> io::Result<()> {
        let leaf = self.group.join(if self.has_subgroup { SYSTEMD_LEAF } else { OWN_LEAF });
        fs::create_dir_all(&leaf)?;

        for _ in 0..MAX_MOVE_PASSES {
            let pids = fs::read_to_string(self.group.join("cgroup.procs"))?;
            if pids.is_empty() {
                break;
            }

            for pid in pids.lines() {
                match fs::write(leaf.join("cgroup.procs"), pid) {
                    Err(error) if Errno::from_io_error(&error) == Some(Errno::SRCH) => {}
                    moved => moved?,
                }
            }
        }
        Ok(())
    }

    /// Disables the controllers from the group `own` up to the unit's group, because systemd could not otherwise start
    /// the service again. Does nothing if systemd starts the service in a leaf.
    pub fn disable_controllers(&self, own: &Path) -> io::Result<()> {
        if self.has_subgroup {
            return Ok(());
        }

        for group in own.ancestors() {
            let control = self.group.join(group).join("cgroup.subtree_control");
            let enabled = cetcd_host::files::ignore_not_found(fs::read_to_string(&control))?;
            let disable: Vec<_> = enabled.split_ascii_whitespace().map(|name| format!("-{name}")).collect();
            if !disable.is_empty() {
                fs::write(control, disable.join(" "))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn unit_needs_a_subgroup_or_a_release_script() {
        let unit = |has_subgroup| Some(UnitCgroup { group: "/cg/system.slice/cetcd.service".into(), has_subgroup });
        let parse = |leaf, may_move| {
            UnitCgroup::containing(Path::new("/cg"), &format!("system.slice/cetcd.service{leaf}"), may_move)
        };

        assert_eq!(parse("/serve", false), unit(true));
        assert_eq!(parse("", true), unit(false));
        assert_eq!(parse("/main", true), unit(false));
        assert_eq!(parse("", false), None);
        assert_eq!(UnitCgroup::containing(Path::new("/cg"), "", true), None);
    }

    #[test]
    fn controllers_are_released_only_without_a_subgroup() {
        for (has_subgroup, expected) in [(true, "cpu memory\n"), (false, "-cpu -memory")] {
            let dir = tempfile::tempdir().unwrap();
            let control = dir.path().join("cgroup.subtree_control");
            fs::write(&control, "cpu memory\n").unwrap();

            UnitCgroup { group: dir.path().to_owned(), has_subgroup }
                .disable_controllers(Path::new("cetcd/removed"))
                .unwrap();
            assert_eq!(fs::read_to_string(control).unwrap(), expected);
        }
    }
}
