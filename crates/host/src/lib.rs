//! Finds and measures processes on this machine, and writes private files.
//!
//! cetcd marks each process that it starts with an environment variable, and finds it by that marker after a crash. All
//! searches for processes belong in this crate, because they are easy to get wrong. `/proc` shows a new process only in
//! part, and an overlooked process would run for ever or be started twice.

mod cgroups;
mod connections;
mod directory;
pub mod files;
mod machine;
mod marked;
mod memory;
mod open_files;
mod processes;
mod usage;

pub use cgroups::Cgroups;
pub use connections::peer_idle_times;
pub use directory::{sync_directory, write_files};
pub use machine::{Mount, available_memory_bytes, host_name, mounts, parse_mounts};
pub use marked::Marked;
pub use memory::{SharedMemoryLimit, exceeded_memory_limit, memory_limit_shared_with, prefer_for_oom_kill};
pub use open_files::{FileId, OpenFile, find_open_file, is_systemd_service, processes_with_file_open};
pub use processes::{boot_id, is_stopped, listening_loopback_blocks, listens, marked, start_time};
pub use usage::{Usage, move_out_of_frozen_cgroup, open_file_limit, peak_memory_bytes, usage};
