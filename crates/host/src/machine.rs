//! Facts about this machine.

use std::{fs, path::PathBuf};

use procfs_core::{FromRead, Meminfo};

/// A mounted file system.
#[derive(Debug, PartialEq, Eq)]
pub struct Mount {
    /// Where it is mounted.
    pub point: PathBuf,
    /// Its type, such as `ext4`.
    pub kind: String,
}

/// The host name, or an empty text if it cannot be read.
pub fn host_name() -> String {
    fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

/// The kernel's estimate of the memory that new programs can use without swapping.
pub fn available_memory_bytes() -> Option<u64> {
    Meminfo::from_file("/proc/meminfo").ok()?.mem_available
}

/// The mounts of this process, in the order in which they were made.
pub fn mounts() -> Vec<Mount> {
    parse_mounts(&String::from_utf8_lossy(&fs::read("/proc/self/mounts").unwrap_or_default()))
}

/// Reads the content of `/proc/PID/mounts`. The parser of `procfs_core` leaves spaces escaped.
pub fn parse_mounts(table: &str) -> Vec<Mount> {
    let parse = |line: &str| {
        let mut fields = line.split(' ');
        let point = fields.nth(1)?.replace(r"\040", " ").into();
        Some(Mount { point, kind: fields.next()?.to_owned() })
    };
    table.lines().filter_map(parse).collect()
}
