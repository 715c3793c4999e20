//! Checks whether the settings are ready for production.

use std::path::Path;

use cetcd_backup::Location;
use cetcd_core::{base::url::is_loopback, desired::production::Setup};
use cetcd_host::Mount;

use crate::settings::Settings;

/// The types of file systems whose data is on another machine, as the kernel lists them.
const NETWORK_FILE_SYSTEMS: &[&str] = &[
    "ceph",
    "cifs",
    "fuse.ceph-fuse",
    "fuse.cosfs",
    "fuse.gcsfuse",
    "fuse.glusterfs",
    "fuse.juicefs",
    "fuse.rclone",
    "fuse.s3fs",
    "fuse.sshfs",
    "lustre",
    "nfs",
    "nfs4",
    "smb3",
];

/// Reads the settings and this machine's mounts.
pub fn inspect_setup(settings: &Settings) -> Setup {
    let location = settings.backup.url.as_deref().and_then(|url| Location::parse(url).ok());
    Setup {
        has_remote_backups: location.is_some_and(is_remote),
        archives_by_default: settings.backup.archive,
        has_alert_receiver: !settings.alerts.receivers().is_empty(),
    }
}

fn is_remote(location: Location) -> bool {
    match location {
        Location::Bucket(bucket) => !bucket.endpoint.as_deref().is_some_and(is_loopback),
        Location::Folder(folder) => {
            let mounts = cetcd_host::mounts();
            let is_mounted = |path: &Path| is_on_network_mount(path, &mounts);
            // Links are resolved last, because that blocks while a file server is down.
            is_mounted(&folder) || folder.canonicalize().is_ok_and(|resolved| is_mounted(&resolved))
        }
    }
}

fn is_on_network_mount(folder: &Path, mounts: &[Mount]) -> bool {
    let containing = mounts.iter().filter(|mount| folder.starts_with(&mount.point));
    // Of two mounts at one place, this picks the later one, which hides the other.
    let innermost = containing.max_by_key(|mount| mount.point.as_os_str().len());
    innermost.is_some_and(|mount| NETWORK_FILE_SYSTEMS.contains(&mount.kind.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_on_this_machine_is_not_remote() {
        let is_elsewhere = |query: &str| is_remote(Location::parse(&format!("s3://backups{query}")).unwrap());
        assert!(is_elsewhere("") && is_elsewhere("?endpoint=https://storage.example.com"));
        for host in ["localhost", "127.0.0.1:9000", "[::1]:9000"] {
            assert!(!is_elsewhere(&format!("?endpoint=https://{host}")), "{host}");
        }
    }

    #[test]
    fn folder_is_remote_only_on_a_network_file_system() {
        let mounts = "/dev/sda / ext4 rw 0 0\n\
                      systemd-1 /mnt/my\\040nas autofs rw 0 0\n\
                      nas:/export /mnt/my\\040nas nfs4 rw 0 0\n\
                      /dev/sdb /mnt/my\\040nas/disk xfs rw 0 0\n";
        let mounts = cetcd_host::parse_mounts(mounts);
        let folders = ["/mnt/my nas/backups", "/mnt/my nas2", "/mnt/my nas/disk/backups", "/backups"];
        assert_eq!(folders.map(|folder| is_on_network_mount(Path::new(folder), &mounts)), [true, false, false, false]);
    }
}
