//! The archive that a new instance gets without asking. See `docs/design/archive.md#the-default-archive`.

use serde::{Deserialize, Serialize};

use super::instance::Meta;

/// The retention of an archive, unless its owner chooses another.
pub const DEFAULT_RETENTION_DAYS: u32 = 7;

/// A default archive in a folder may use the free space divided by this.
const FREE_SPACE_DIVISOR: u64 = 4;
/// The smallest default size limit. A lower one would cause a new base after every few writes.
const MIN_LIMIT_MIB: u64 = 64;
/// The space that an archive needs for its first base and segments.
const MIN_USABLE_BYTES: u64 = 16 << 20;

/// Why an instance cannot have the default archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    /// Its etcd is older than 3.4.
    OldEtcd,
    /// Its pods cannot upload to the kind of storage that the service uses.
    NoBucket,
    /// Its members run under `runtime.agent`.
    Agent,
    /// The storage refused a trial upload.
    UploadRefused,
    /// The storage refused to delete, so the archive would never expire.
    DeletionRefused,
    /// The disk of the backup folder is nearly full.
    NoSpace,
}

impl Obstacle {
    /// A clause in English and one in Chinese that follow "because".
    pub fn cause(self) -> (&'static str, &'static str) {
        match self {
            Self::OldEtcd => ("it needs etcd 3.4 or later", "归档需要 etcd 3.4 或更高版本"),
            Self::NoBucket => {
                ("pods need a bucket in `backup.url` to upload to", "Pod 需要 `backup.url` 指向可上传的存储桶")
            }
            Self::Agent => ("the members run under `runtime.agent`", "成员通过 `runtime.agent` 运行"),
            Self::UploadRefused => ("the backup storage refused a trial upload", "备份存储拒绝了试传"),
            Self::DeletionRefused => (
                "the backup storage denied a deletion, so the archive would never expire",
                "备份存储拒绝删除对象，归档将无法过期",
            ),
            Self::NoSpace => ("the disk of the backups was nearly full", "备份所在的磁盘几乎已满"),
        }
    }
}

/// The disk of a backup folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    /// The free bytes.
    pub free: u64,
    /// The free bytes below which archives stop.
    pub reserve: u64,
}

impl Disk {
    /// The size limit of a default archive that starts on this disk.
    pub fn default_limit_mib(self) -> Result<u64, Obstacle> {
        if self.free < self.reserve.saturating_add(MIN_USABLE_BYTES) {
            return Err(Obstacle::NoSpace);
        }
        Ok(((self.free / FREE_SPACE_DIVISOR) >> 20).max(MIN_LIMIT_MIB))
    }
}

impl Meta {
    /// Records that the owner has turned the archive on for `days`, or off.
    pub fn choose_archive(&mut self, days: Option<u32>) {
        self.archive_days = days;
        self.is_archive_unrequested = false;
        self.archive_obstacle = None;
    }

    /// Turns off an archive that nobody asked for, if an obstacle was recorded for it.
    pub fn yield_to_archive_obstacle(&mut self) {
        if self.is_archive_unrequested && self.archive_obstacle.is_some() {
            self.archive_days = None;
        }
    }

    /// Whether the archive is on with a size limit, and the owner has chosen neither.
    pub fn has_default_archive_limit(&self) -> bool {
        self.is_archive_unrequested && self.archive_days.is_some() && self.archive_max_mib.is_some()
    }

    /// Why the archive is off, unless that was the owner's choice.
    pub fn archive_off_because(&self) -> Option<Obstacle> {
        self.archive_obstacle.filter(|_| self.archive_days.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_a_quarter_of_the_free_space() {
        let limit = |free_mib: u64| Disk { free: free_mib << 20, reserve: 200 << 20 }.default_limit_mib();
        assert_eq!([limit(40_000), limit(220), limit(210)], [Ok(10_000), Ok(64), Err(Obstacle::NoSpace)]);
    }

    #[test]
    fn only_an_unrequested_archive_yields_to_an_obstacle() {
        let archive_obstacle = Some(Obstacle::NoBucket);
        let mut meta =
            Meta { archive_days: Some(7), is_archive_unrequested: true, archive_obstacle, ..Meta::default() };
        let mut requested = meta.clone();
        requested.choose_archive(Some(7));
        assert_eq!(meta.archive_off_because(), None);

        meta.yield_to_archive_obstacle();
        requested.yield_to_archive_obstacle();
        assert_eq!((meta.archive_off_because(), requested.archive_days), (archive_obstacle, Some(7)));
    }
}
