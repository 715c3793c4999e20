//! Checks the data that the first start imports. Nobody sees the warnings of an unattended import, so the user must
//! accept any data loss in advance.

use std::{
    fs::{File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail, ensure};
use cetcd_core::EtcdVersion;
use cetcd_etcd::snapshot_file::{self, DirectoryTarReader, Limits, Sink, Summary, find_database_in};
use cetcd_server::{
    command::password::{self, ROOT_PASSWORD_VARIABLE},
    settings::{Container, ContainerAuth},
};

/// A source that may be imported.
pub struct ImportSource {
    /// The data directory or the snapshot.
    pub path: PathBuf,
    /// The minor version that wrote it.
    version: Option<(u16, u16)>,
    /// Keeps etcd from opening the database until the import has finished.
    _lock: File,
}

struct DiscardSink;

impl Sink for DiscardSink {
    fn begin(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn write(&mut self, _: Vec<u8>) -> io::Result<()> {
        Ok(())
    }
}

impl ImportSource {
    /// Reads all of `path`, and changes nothing. The database must fit into `quota` bytes.
    pub fn check(path: &Path, settings: &Container, quota: u64) -> Result<Self> {
        let limits = Limits { database_bytes: quota, file_bytes: quota * 2 };
        let database = if path.is_dir() {
            find_database_in(path).context("it has no member/snap/db. Mount the old container's data volume there")?
        } else {
            path.to_owned()
        };
        let lock = open_with_shared_lock(&database)?;

        let summary = if path.is_dir() {
            snapshot_file::read(DirectoryTarReader::new(path, &database)?, None, limits, &mut DiscardSink)?
        } else {
            snapshot_file::read(&lock, None, limits, &mut DiscardSink)?
        };
        require_acceptable(&summary, settings)?;
        require_root_password(&summary)?;
        Ok(Self { path: path.to_owned(), version: summary.version, _lock: lock })
    }

    /// The closest of the `installed` versions that can read the source, so that nothing is downloaded.
    pub fn compatible_version(&self, installed: Vec<EtcdVersion>) -> Option<EtcdVersion> {
        let (major, minor) = self.version?;
        let writer = EtcdVersion::new(major, minor, 0);
        installed.into_iter().filter(|version| version.reads_data_of(&writer)).min_by_key(|version| version.minor)
    }
}

/// A running etcd holds an exclusive lock on its database.
fn open_with_shared_lock(database: &Path) -> Result<File> {
    let file = File::open(database)?;
    match file.try_lock_shared() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!("an etcd is still using it. Stop the old container first"),
        Err(TryLockError::Error(error)) => Err(error).context("cannot check whether an etcd is still using it"),
    }
}

/// Fails if the source has authentication on and root's password is wrong, because the import could then not finish.
fn require_root_password(summary: &Summary) -> Result<()> {
    let Some(hash) = summary.root_password.as_ref().filter(|_| summary.auth_enabled) else { return Ok(()) };
    let given = password::from_variable(ROOT_PASSWORD_VARIABLE)?.unwrap_or_default();
    ensure!(
        !matches!(bcrypt::verify(given, &hash.bcrypt), Ok(false)),
        "it has authentication on, and {ROOT_PASSWORD_VARIABLE} is not the password of its user root"
    );
    Ok(())
}

fn require_acceptable(summary: &Summary, settings: &Container) -> Result<()> {
    ensure!(
        !summary.auth_enabled || settings.client_auth == ContainerAuth::Password,
        "it has authentication on, which must stay on. Set CETCD_CONTAINER_CLIENT_AUTH to `password`, and \
         CETCD_ROOT_PASSWORD to root's password"
    );

    let losses = data_loss_warnings(summary);
    if losses.iter().all(|(code, _)| settings.accept.iter().any(|accepted| accepted == code)) {
        return Ok(());
    }
    let lines: Vec<String> = losses.iter().map(|(code, text)| format!("  {code}: {text}")).collect();
    let codes: Vec<&str> = losses.iter().map(|(code, _)| *code).collect();
    bail!(
        "data may be missing.\n{}\nTo import it anyway, set CETCD_CONTAINER_ACCEPT={}",
        lines.join("\n"),
        codes.join(",")
    )
}

/// The warnings that mean missing data, with the codes that `cetcd import` gives them.
fn data_loss_warnings(summary: &Summary) -> Vec<(&'static str, &'static str)> {
    let has_wal = summary.raft.last_index > 0;
    let all = [
        (
            summary.wal_entries_ahead().is_some(),
            "WalAhead",
            "The WAL has writes that the database lacks. To keep them, start the old container and stop it with `docker stop`.",
        ),
        (
            !summary.had_checksum && !has_wal,
            "MayLackLastWrites",
            "The database has no WAL beside it, so its last writes cannot be checked. Mount the whole data directory.",
        ),
        (summary.raft.has_v2_data(), "V2DataLeftOut", "The source has v2 keys or users, which cannot be imported."),
        (
            summary.alarms.contains("CORRUPT"),
            "Alarms",
            "The source has a CORRUPT alarm, so its members had different data.",
        ),
    ];
    all.into_iter().filter(|(applies, ..)| *applies).map(|(_, code, text)| (code, text)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stopped_cleanly() -> Summary {
        let mut summary = Summary { version: Some((3, 6)), ..Summary::default() };
        summary.info.consistent_index = 7;
        summary.raft.last_index = 7;
        summary.raft.last_change = 7;
        summary
    }

    #[test]
    fn each_loss_needs_its_own_acceptance() {
        let accepting = |code: &str| Container { accept: vec![code.to_owned()], ..Container::default() };
        let mut summary = stopped_cleanly();
        assert!(require_acceptable(&summary, &Container::default()).is_ok());

        summary.info.consistent_index = 6;
        assert!(require_acceptable(&summary, &accepting("V2DataLeftOut")).is_err());
        assert!(require_acceptable(&summary, &accepting("WalAhead")).is_ok());

        summary.alarms.insert("CORRUPT");
        assert!(require_acceptable(&summary, &accepting("WalAhead")).is_err());
    }

    #[test]
    fn database_without_a_wal_is_a_possible_loss() {
        assert!(matches!(data_loss_warnings(&Summary::default())[..], [("MayLackLastWrites", _)]));
        assert_eq!(data_loss_warnings(&Summary { had_checksum: true, ..Summary::default() }), []);
    }

    #[test]
    fn authentication_is_never_dropped() {
        let summary = Summary { auth_enabled: true, ..stopped_cleanly() };
        let open = Container { client_auth: ContainerAuth::None, ..Container::default() };
        assert!(require_acceptable(&summary, &open).is_err());
        assert!(require_acceptable(&summary, &Container::default()).is_ok());
    }
}
