//! Distinguishes a copy of the data directory from a reboot, by facts that are not on the disk. See
//! `docs/design/store.md#known-copies`.

use std::{collections::BTreeSet, fs, io::ErrorKind, os::unix::fs::MetadataExt, path::Path, time::UNIX_EPOCH};

use cetcd_store::{ownership::Machine, state::STORE_FILE};

use crate::settings::Settings;

/// The `addr_assign_type` of a permanent hardware address. Other addresses are random, or were set by software.
const NET_ADDR_PERM: &str = "0";
/// Bounds the size of the record.
const MAX_ADAPTERS: usize = 32;
/// The file systems that keep a directory's creation time across reboots, by their magic numbers: ext4, XFS, Btrfs and ZFS.
const FILE_SYSTEMS_WITH_CREATION_TIMES: [u32; 4] = [0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1];

/// Describes this machine. Returns `None` if the store is in etcd.
pub(super) fn describe_machine(settings: &Settings, dir: &Path) -> Option<Machine> {
    if settings.store.url.is_some() || !dir.join(STORE_FILE).exists() {
        return None;
    }

    Some(Machine {
        name: settings.backup.machine.clone(),
        adapters: if has_stable_adapters() {
            permanent_mac_addresses(Path::new("/sys/class/net"))
        } else {
            BTreeSet::new()
        },
        directory: dir.canonicalize().ok()?.to_string_lossy().into_owned(),
        created: creation_time_nanos(dir).filter(|_| keeps_creation_times(dir)),
        host: cetcd_host::host_name(),
    })
}

fn creation_time_nanos(dir: &Path) -> Option<u64> {
    let since_epoch = fs::metadata(dir).ok()?.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    u64::try_from(since_epoch.as_nanos()).ok().filter(|nanos| *nanos > 0)
}

fn keeps_creation_times(dir: &Path) -> bool {
    let kind = rustix::fs::statfs(dir).ok().and_then(|found| u32::try_from(found.f_type).ok());
    kind.is_some_and(|kind| FILE_SYSTEMS_WITH_CREATION_TIMES.contains(&kind))
}

/// Whether a store that was last used on `recorded` has been copied to `own`.
pub(super) fn is_copy(recorded: &Machine, own: &Machine) -> bool {
    if !recorded.name.is_empty() && !own.name.is_empty() {
        return recorded.name != own.name;
    }

    let are_known = !recorded.adapters.is_empty() && !own.adapters.is_empty();
    let is_other_hardware = are_known && recorded.adapters.is_disjoint(&own.adapters);
    // The files may have been copied to any file system.
    let times = recorded.created.zip(creation_time_nanos(Path::new(&own.directory)));
    let is_other_directory = times.is_some_and(|(before, now)| before != now);
    is_other_hardware || is_other_directory || may_have_other_store(&recorded.directory, &own.directory)
}

/// Whether the original may remain at the `recorded` path. A move leaves nothing there, or a link to the `own` path.
fn may_have_other_store(recorded: &str, own: &str) -> bool {
    let store_in = |dir: &str| fs::metadata(Path::new(dir).join(STORE_FILE)).map(|file| (file.dev(), file.ino()));
    match store_in(recorded) {
        Ok(found) => store_in(own).ok() != Some(found),
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
}

/// A container or a WSL guest may get new adapters at an ordinary restart.
fn has_stable_adapters() -> bool {
    let is_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    let is_container = ["/.dockerenv", "/run/.containerenv"].iter().any(|marker| Path::new(marker).exists());
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    !is_pod && !is_container && !kernel.to_lowercase().contains("microsoft")
}

fn permanent_mac_addresses(interfaces: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(interfaces).into_iter().flatten().flatten();
    let sorted: BTreeSet<String> = entries.filter_map(|entry| permanent_address(&entry.path())).collect();
    sorted.into_iter().take(MAX_ADAPTERS).collect()
}

fn permanent_address(interface: &Path) -> Option<String> {
    // Bridges and tunnels have no device. Their addresses may be derived from files that a copy has too.
    if !interface.join("device").exists() {
        return None;
    }

    let read = |name: &str| fs::read_to_string(interface.join(name)).ok().map(|text| text.trim().to_owned());
    let is_permanent = read("addr_assign_type")? == NET_ADDR_PERM;
    read(if is_permanent { "address" } else { "bonding_slave/perm_hwaddr" }).filter(|address| !address.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(name: &str, adapters: &str, directory: &Path) -> Machine {
        Machine {
            name: name.to_owned(),
            adapters: adapters.split_whitespace().map(str::to_owned).collect(),
            directory: directory.display().to_string(),
            ..Machine::default()
        }
    }

    #[test]
    fn copy_has_another_name_or_none_of_the_adapters() {
        let dir = tempfile::tempdir().unwrap();
        let recorded = machine("pair", "a b", dir.path());
        let cases =
            [("", "b c", false), ("", "", false), ("", "c", true), ("pair", "c", false), ("other", "a b", true)];
        for (name, adapters, expected) in cases {
            assert_eq!(is_copy(&recorded, &machine(name, adapters, dir.path())), expected, "{name}: {adapters}");
        }
    }

    #[test]
    fn moved_or_linked_directory_is_no_copy() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [recorded, own] = dirs.each_ref().map(|dir| machine("", "a", dir.path()));
        let [old, new] = dirs.each_ref().map(|dir| dir.path().join(STORE_FILE));
        fs::write(&old, "").unwrap();
        fs::copy(&old, &new).unwrap();
        assert!(is_copy(&recorded, &own));

        fs::remove_file(&old).unwrap();
        assert!(!is_copy(&recorded, &own));

        std::os::unix::fs::symlink(&new, &old).unwrap();
        assert!(!is_copy(&recorded, &own));
    }

    #[test]
    fn directory_with_another_creation_time_is_a_copy() {
        let dir = tempfile::tempdir().unwrap();
        let own = machine("", "", dir.path());
        let time = creation_time_nanos(dir.path());
        assert!(!is_copy(&Machine { created: time, ..own.clone() }, &own));
        assert!(!is_copy(&Machine { created: None, ..own.clone() }, &own));
        assert_eq!(is_copy(&Machine { created: Some(1), ..own.clone() }, &own), time.is_some());
    }

    #[test]
    fn only_permanent_addresses_of_devices_count() {
        let dir = tempfile::tempdir().unwrap();
        for (name, kind, folder) in
            [("eth0", 0, "device"), ("random", 1, "device"), ("bonded", 3, "device"), ("lo", 0, "queues")]
        {
            let interface = dir.path().join(name);
            fs::create_dir_all(interface.join(folder)).unwrap();
            fs::write(interface.join("addr_assign_type"), format!("{kind}\n")).unwrap();
            fs::write(interface.join("address"), format!("{name}\n")).unwrap();
        }
        fs::create_dir(dir.path().join("bonded/bonding_slave")).unwrap();
        fs::write(dir.path().join("bonded/bonding_slave/perm_hwaddr"), "original\n").unwrap();

        assert_eq!(Vec::from_iter(permanent_mac_addresses(dir.path())), ["eth0", "original"]);
    }
}
