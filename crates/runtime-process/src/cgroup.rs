//! Enforces CPU and memory limits with cgroups: v2 if its controllers are available, otherwise v1.

use std::{
    fs, io,
    path::{Component, Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use cetcd_core::desired::instance::Resources;
use serde::{Deserialize, Serialize};

use super::{
    delegation::UnitCgroup,
    files,
    untried_limit::{MemoryLimit, UntriedLimit},
};

/// The CPU quota period in microseconds. This is the kernel's default.
const CPU_PERIOD_MICROS: u64 = 100_000;

const TURNED_OFF: &str = "limits are turned off. To enforce them, set `runtime.enforce_limits = true` and restart the \
    service. The members keep running";
const HOW_TO_DELEGATE: &str = "The service needs its own cgroup. Run it with the package's systemd unit, or add \
    `Delegate=yes` and `DelegateSubgroup=serve` to your unit (systemd 254 or later)";

/// Manages the cgroups of one runtime's members.
#[derive(Debug)]
pub struct Cgroups {
    /// The cgroup mount point, usually `/sys/fs/cgroup`.
    root: PathBuf,
    /// `cetcd/{hash}`, which is unique to this data directory.
    own: PathBuf,
    /// The setting `runtime.enforce_limits`.
    allows_limits: bool,
    /// The systemd unit below which v2 groups are created. Without one, they are at the top of the hierarchy.
    unit: Option<UnitCgroup>,
    /// Held while processes are moved, so that emptying the unit's group cannot move a member out of the member's own
    /// group.
    moving: Mutex<()>,
}

/// A member's cgroups. They are recorded in its folder, because a later service process might compute other paths.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Limits {
    /// The group of each hierarchy.
    pub groups: Vec<PathBuf>,
    /// The reason why the requested limits are not enforced, if they are not.
    pub unlimited: Option<String>,
    /// The requested limits. Earlier releases did not record them.
    #[serde(default)]
    pub resources: Option<Resources>,
    /// The confirmations that came with those limits.
    #[serde(default)]
    pub confirmations: u64,
    /// The last memory limit that the member ran without. It stays while other limits apply, because their change may
    /// be cancelled.
    #[serde(default)]
    pub untried: Option<UntriedLimit>,
}

impl Limits {
    /// The requested memory limit.
    pub fn memory_limit(&self) -> Option<MemoryLimit> {
        let bytes = self.resources?.limits.memory_bytes?;
        Some(MemoryLimit { bytes, confirmations: self.confirmations })
    }

    /// The requested memory limit, if it is held back.
    pub fn held(&self) -> Option<UntriedLimit> {
        self.untried.filter(|untried| Some(untried.limit) == self.memory_limit())
    }

    /// The limits to write to the cgroups.
    pub fn enforced(&self) -> Option<Resources> {
        let mut resources = self.resources?;
        if self.held().is_some() {
            resources.limits.memory_bytes = None;
        }
        Some(resources)
    }

    /// Whether the process is in one of the groups.
    pub fn contains(&self, pid: i32) -> bool {
        self.groups.iter().any(|group| has_process(group, pid))
    }

    /// Whether the limits were dropped because a cgroup v2 group lost its controllers. With most versions of systemd,
    /// the controllers have to be disabled whenever the service stops.
    ///
    /// A group outlives its process. If the member was restarted without limits, `pid` is not in the group and has no
    /// limits to lose.
    pub fn were_dropped(&self, pid: i32) -> bool {
        self.groups.iter().filter(|group| has_process(group, pid)).any(|group| {
            fs::read_to_string(group.join("cgroup.controllers"))
                .is_ok_and(|on| !contains_word(&on, "cpu") || !contains_word(&on, "memory"))
        })
    }
}

/// A group to create, and the values to write to its files.
struct GroupSpec {
    group: PathBuf,
    settings: Vec<(&'static str, String)>,
    /// Whether this is cgroup v2, in which every ancestor must enable the controllers for its children.
    is_unified: bool,
}

impl Cgroups {
    /// Groups beneath `root` for the runtime whose folder is `runtime_root`.
    pub fn new(root: &Path, runtime_root: &Path, allows_limits: bool) -> Self {
        let hash = fnv1a(runtime_root.as_os_str().as_encoded_bytes());
        Self {
            root: root.to_owned(),
            own: Path::new("cetcd").join(format!("{hash:016x}")),
            allows_limits,
            unit: UnitCgroup::of_this_process(root),
            moving: Mutex::default(),
        }
    }

    /// The cgroup mount point.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Lets systemd start the service again. See [`UnitCgroup::disable_controllers`].
    pub fn release_unit(&self) -> io::Result<()> {
        self.unit.as_ref().map_or(Ok(()), |unit| unit.disable_controllers(&self.own))
    }

    /// Puts a process into groups with these limits. `remember` is called before the groups are created, and `prepared`
    /// before the process enters them.
    pub fn apply_limits(
        &self,
        member: &str,
        pid: i32,
        resources: Resources,
        remember: impl FnOnce(&Limits) -> io::Result<()>,
        prepared: impl FnOnce(&[PathBuf]),
    ) -> Limits {
        let mut limits = Limits { resources: Some(resources), ..Limits::default() };
        let wanted = match self.group_specs(member, resources) {
            Ok(wanted) => wanted,
            Err(reason) => return Limits { unlimited: Some(reason), ..limits },
        };
        limits.groups = wanted.iter().map(|wanted| wanted.group.clone()).collect();

        let enforce = || {
            remember(&limits)
                .map_err(|error| format!("cannot save the paths of the member's cgroups to disk: {error}"))?;

            let _moving = self.moving.lock().unwrap_or_else(PoisonError::into_inner);
            wanted.iter().try_for_each(|wanted| self.create_group(wanted, cpu_and_io_weight(resources)))?;
            prepared(&limits.groups);
            limits.groups.iter().try_for_each(|group| write_control_file(&group.join("cgroup.procs"), &pid.to_string()))
        };
        limits.unlimited = enforce().err();
        limits
    }

    fn group_specs(&self, member: &str, resources: Resources) -> Result<Vec<GroupSpec>, String> {
        if !self.allows_limits {
            return Err(TURNED_OFF.to_owned());
        }

        let quota = resources.limits.millicores.map(|millicores| millicores * CPU_PERIOD_MICROS / 1000);
        let weight = cpu_and_io_weight(resources);
        let bytes = resources.limits.memory_bytes;
        let or = |limit: Option<u64>, none: &str| limit.map_or_else(|| none.to_owned(), |limit| limit.to_string());
        if let Ok(controllers) = fs::read_to_string(self.root.join("cgroup.controllers")) {
            if !contains_word(&controllers, "cpu") || !contains_word(&controllers, "memory") {
                return Err("the cpu and memory cgroup controllers are not available on this machine".to_owned());
            }
            return Ok(vec![GroupSpec {
                group: self.unit.as_ref().map_or(&self.root, |unit| &unit.group).join(&self.own).join(member),
                settings: vec![
                    ("cpu.max", format!("{} {CPU_PERIOD_MICROS}", or(quota, "max"))),
                    ("cpu.weight", weight.to_string()),
                    ("memory.max", or(bytes, "max")),
                ],
                is_unified: true,
            }]);
        }
        let hierarchy = |name: &str| {
            let mounted = self.root.join(name);
            let present = mounted.join("cgroup.procs").exists();
            present
                .then(|| v1_parent_group(&mounted, name).join(&self.own).join(member))
                .ok_or_else(|| format!("{} is not a cgroup hierarchy", mounted.display()))
        };
        Ok(vec![
            GroupSpec {
                group: hierarchy("cpu")?,
                settings: vec![
                    ("cpu.cfs_period_us", CPU_PERIOD_MICROS.to_string()),
                    ("cpu.cfs_quota_us", or(quota, "-1")),
                    ("cpu.shares", (weight * 1024 / 100).to_string()),
                ],
                is_unified: false,
            },
            GroupSpec {
                group: hierarchy("memory")?,
                settings: vec![("memory.limit_in_bytes", or(bytes, "-1"))],
                is_unified: false,
            },
        ])
    }

    fn create_group(&self, wanted: &GroupSpec, weight: u64) -> Result<(), String> {
        let group = &wanted.group;
        fs::create_dir_all(group)
            .map_err(|error| format!("cannot create {}: {error}. {HOW_TO_DELEGATE}", group.display()))?;

        if let Some(unit) = &self.unit {
            unit.move_processes_to_leaf()
                .map_err(|error| format!("cannot move processes out of {}: {error}", unit.group.display()))?;
        }
        if wanted.is_unified {
            let mut above: Vec<_> = group.ancestors().skip(1).take_while(|dir| dir.starts_with(&self.root)).collect();
            above.reverse();
            // Enable the controllers in each ancestor group that lacks them. Above the service's group only root may
            // write, but systemd has already enabled them there.
            let hand_down = |names: &[&str]| {
                let files = above.iter().map(|dir| dir.join("cgroup.subtree_control"));
                let is_done = |file: &PathBuf| {
                    fs::read_to_string(file).is_ok_and(|on| names.iter().all(|name| contains_word(&on, name)))
                };
                files
                    .filter(|file| !is_done(file))
                    .try_for_each(|file| write_control_file(&file, &format!("+{}", names.join(" +"))))
            };
            // Ignore errors: many kernels and disks do not support I/O weights, and the limits work without them.
            let _ = hand_down(&["io"]).and_then(|()| write_control_file(&group.join("io.weight"), &weight.to_string()));
            hand_down(&["cpu", "memory"])?;
        }
        for (file, text) in &wanted.settings {
            write_control_file(&group.join(file), text)?;
        }
        // The group outlives its process. If it was frozen, the next process would freeze on entering it.
        if fs::read_to_string(group.join("cgroup.freeze")).is_ok_and(|frozen| frozen.trim() == "1") {
            write_control_file(&group.join("cgroup.freeze"), "0")?;
        }
        Ok(())
    }

    /// Removes the groups of a member that has exited, and our parent groups if they are then empty.
    pub fn remove(&self, limits: &Limits) -> io::Result<()> {
        for group in limits.groups.iter().filter(|group| self.is_own_group(group)) {
            remove_group(group)?;
            for above in group.ancestors().skip(1).take(2) {
                // This fails harmlessly while another member or data directory has groups there.
                let _ = fs::remove_dir(above);
            }
        }
        Ok(())
    }

    /// Whether `group` belongs to this runtime. A tampered record must not make us remove another group.
    fn is_own_group(&self, group: &Path) -> bool {
        group.starts_with(&self.root)
            && group.parent().is_some_and(|parent| parent.ends_with(&self.own))
            && group.components().all(|component| component != Component::ParentDir)
    }
}

fn has_process(group: &Path, pid: i32) -> bool {
    fs::read_to_string(group.join("cgroup.procs")).is_ok_and(|pids| contains_word(&pids, &pid.to_string()))
}

fn write_control_file(path: &Path, text: &str) -> Result<(), String> {
    fs::write(path, text).map_err(|error| format!("cannot write {text:?} to {}: {error}", path.display()))
}

fn contains_word(controllers: &str, name: &str) -> bool {
    controllers.split_ascii_whitespace().any(|found| found == name)
}

/// A member's CPU and I/O weight: the kernel's default of 100 per requested core, up to the kernel's maximum.
fn cpu_and_io_weight(resources: Resources) -> u64 {
    (resources.requests.millicores.unwrap_or(1000) / 10).clamp(1, 10_000)
}

/// Removes a group, with retries because it stays busy for a moment after its last process exits.
#[allow(clippy::disallowed_methods, reason = "on a blocking thread, for a state that no event tells")]
fn remove_group(group: &Path) -> io::Result<()> {
    let mut tries = 0;
    loop {
        match files::ignore_not_found(fs::remove_dir(group)) {
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy && tries < 20 => {
                tries += 1;
                std::thread::sleep(Duration::from_millis(50));
            }
            other => return other,
        }
    }
}

/// Returns the parent for v1 groups. It is our own group, so that limits on the service also apply to its members.
fn v1_parent_group(mounted: &Path, controller: &str) -> PathBuf {
    let own = cetcd_host::Cgroups::own().v1(controller).map(|own| mounted.join(own));
    // In a container, the path may be the host's and not mounted. Use the mount point then.
    own.filter(|dir| dir.is_dir()).unwrap_or_else(|| mounted.to_owned())
}

/// FNV-1a, used because the name derived from a path must be the same in every release.
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const RESOURCES: Resources = Resources::from_cores_and_gib(2, 3);

    /// A folder of plain files that imitates a cgroup v2 mount.
    fn version_2() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("cgroup.controllers"), "cpuset cpu io memory pids\n").unwrap();
        root
    }

    fn limit(cgroups: &Cgroups) -> Limits {
        cgroups.apply_limits("etcd-abcd1234-etcd-0", 42, RESOURCES, |_| Ok(()), |_| ())
    }

    #[test]
    fn fractions_are_enforced_and_an_absent_limit_is_lifted() {
        let of_cpu = |cpu| cetcd_core::desired::instance::Quantities::parse(Some(cpu), None).unwrap();
        let (root, resources) = (version_2(), Resources::new(of_cpu("250m"), of_cpu("500m")).unwrap().unwrap());
        let limits = Cgroups::new(root.path(), Path::new("/data/runtime"), true).apply_limits(
            "member",
            42,
            resources,
            |_| Ok(()),
            |_| (),
        );
        let read = |file| fs::read_to_string(limits.groups[0].join(file)).unwrap();
        assert_eq!([read("cpu.max"), read("cpu.weight"), read("memory.max")], ["50000 100000", "25", "max"]);
    }

    #[test]
    fn a_process_is_put_into_a_group_with_its_limits() {
        let root = version_2();
        let cgroups = Cgroups::new(root.path(), Path::new("/data/runtime"), true);
        let limits = limit(&cgroups);
        assert_eq!(limits.unlimited, None);
        let read = |file| fs::read_to_string(limits.groups[0].join(file)).unwrap();
        assert_eq!([read("cpu.max"), read("memory.max"), read("cgroup.procs")], ["200000 100000", "3221225472", "42"]);
        assert_eq!(fs::read_to_string(root.path().join("cgroup.subtree_control")).unwrap(), "+cpu +memory");
    }

    #[test]
    fn limits_are_enforced_below_the_unit_unless_turned_off() {
        for (allows_limits, has_subgroup, leaf) in
            [(true, false, Some("main")), (true, true, Some("serve")), (false, true, None)]
        {
            let root = version_2();
            let group = root.path().join("cetcd.service");
            fs::create_dir(&group).unwrap();
            fs::write(group.join("cgroup.procs"), "7\n").unwrap();

            let unit = Some(UnitCgroup { group: group.clone(), has_subgroup });
            let limits = limit(&Cgroups { unit, ..Cgroups::new(root.path(), Path::new("/data"), allows_limits) });

            if let Some(leaf) = leaf {
                assert!(limits.contains(42) && limits.groups[0].starts_with(&group));
                assert!(has_process(&group.join(leaf), 7), "the leftover process was moved");
            } else {
                assert!(limits.unlimited.unwrap().contains("runtime.enforce_limits = true"));
                assert_eq!(fs::read_dir(&group).unwrap().count(), 1);
            }
        }
    }

    #[test]
    fn frozen_group_is_thawed_for_the_next_process() {
        let root = version_2();
        let cgroups = Cgroups::new(root.path(), Path::new("/data/runtime"), true);
        let freeze = limit(&cgroups).groups[0].join("cgroup.freeze");
        fs::write(&freeze, "1\n").unwrap();
        limit(&cgroups);
        assert_eq!(fs::read_to_string(freeze).unwrap(), "0");
    }

    #[test]
    fn a_member_has_a_share_of_processor_and_disk_by_its_cores() {
        let root = version_2();
        let limits = limit(&Cgroups::new(root.path(), Path::new("/data/runtime"), true));
        let read = |file| fs::read_to_string(limits.groups[0].join(file)).unwrap();
        assert_eq!(["cpu.weight", "io.weight"].map(read), ["200", "200"]);
    }

    #[test]
    fn a_group_above_that_hands_the_controllers_down_already_is_not_written_to() {
        let root = version_2();
        let control = root.path().join("cgroup.subtree_control");
        fs::write(&control, "cpu io memory\n").unwrap();
        assert_eq!(limit(&Cgroups::new(root.path(), Path::new("/data/runtime"), true)).unlimited, None);
        assert_eq!(fs::read_to_string(control).unwrap(), "cpu io memory\n");
    }

    #[test]
    fn version_1_is_used_where_version_2_is_not_mounted() {
        let root = tempfile::tempdir().unwrap();
        for controller in ["cpu", "memory"] {
            fs::create_dir(root.path().join(controller)).unwrap();
            fs::write(root.path().join(controller).join("cgroup.procs"), "").unwrap();
        }
        let limits = limit(&Cgroups::new(root.path(), Path::new("/data/runtime"), true));
        assert_eq!(limits.unlimited, None);
        let read = |group: usize, file| fs::read_to_string(limits.groups[group].join(file)).unwrap();
        assert_eq!(read(0, "cpu.cfs_quota_us"), "200000");
        assert_eq!(read(1, "memory.limit_in_bytes"), "3221225472");
        assert_eq!(read(1, "cgroup.procs"), "42");
    }

    #[test]
    fn without_control_groups_the_reason_is_reported() {
        let root = tempfile::tempdir().unwrap();
        let limits = limit(&Cgroups::new(root.path(), Path::new("/data/runtime"), true));
        assert!(limits.unlimited.unwrap().contains("not a cgroup hierarchy"));
    }

    #[test]
    fn the_group_is_removed_and_another_owners_is_not() {
        let root = tempfile::tempdir().unwrap();
        let cgroups = Cgroups::new(root.path(), Path::new("/data/runtime"), true);
        let group = |own: &Cgroups| root.path().join(&own.own).join("member");
        let another = Cgroups::new(root.path(), Path::new("/other/runtime"), true);
        fs::create_dir_all(group(&cgroups)).unwrap();
        fs::create_dir_all(group(&another)).unwrap();
        let groups = vec![group(&cgroups), group(&another), root.path().join("cetcd")];
        cgroups.remove(&Limits { groups, ..Limits::default() }).unwrap();
        assert!(!root.path().join(&cgroups.own).exists());
        assert!(group(&another).exists());
    }
}
