//! The control groups that a process belongs to.

use procfs_core::{FromRead, ProcessCGroup, ProcessCGroups};

/// The groups of one process. Each path is relative to the root of its hierarchy. An unreadable list has no groups.
#[derive(Debug)]
pub struct Cgroups(Vec<ProcessCGroup>);

impl Cgroups {
    /// The groups of this process.
    pub fn own() -> Self {
        Self::from_file("/proc/self/cgroup")
    }

    /// The groups of another process.
    pub fn of(pid: i32) -> Self {
        Self::from_file(&format!("/proc/{pid}/cgroup"))
    }

    /// Reads the content of `/proc/PID/cgroup`.
    pub fn parse(text: &str) -> Self {
        Self(ProcessCGroups::from_read(text.as_bytes()).map_or_default(|groups| groups.0))
    }

    /// The group in cgroup v2.
    pub fn v2(&self) -> Option<&str> {
        self.0.iter().find(|group| group.hierarchy == 0)?.pathname.strip_prefix('/')
    }

    /// The group in the hierarchy of cgroup v1 that has `controller`.
    pub fn v1(&self, controller: &str) -> Option<&str> {
        let group = self.0.iter().find(|group| group.controllers.iter().any(|name| name == controller))?;
        group.pathname.strip_prefix('/')
    }

    fn from_file(path: &str) -> Self {
        Self::parse(&std::fs::read_to_string(path).unwrap_or_default())
    }
}
