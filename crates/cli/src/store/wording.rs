//! The texts for the warnings and refusals of a store recovery.

use std::path::Path;

use cetcd_backup::Location;
use cetcd_controller::backups::STILL_RUNNING;
use cetcd_recovery::{
    copies::StoredCopy,
    recover::{Refusal, Warning},
};

use crate::output::inform;

/// Names a copy by its object in backup storage, or else by its file.
pub(super) fn copy_name(file: &Path, origin: Option<&StoredCopy>) -> String {
    origin.map_or_else(|| file.display().to_string(), stored_name)
}

pub(super) fn stored_name(copy: &StoredCopy) -> String {
    format!("{} of {}", copy.name, copy.modified_at.strftime("%Y-%m-%d %H:%M:%S UTC"))
}

pub(super) fn warn(warning: Warning) {
    let text = match warning {
        Warning::Unchecked(error) => format!("cannot read backup storage to check for a newer copy: {error}"),
        Warning::StorageUnreadable(error) => format!(
            "cannot read backup storage, so only the copies on this host are considered: {:#}",
            anyhow::Error::new(error)
        ),
        Warning::Unusable(path, reason) => format!("cannot use {}: {reason}", path.display()),
        Warning::Skipped(copy) => format!("{} is damaged or needs another master key", copy.name),
        Warning::Diverged(path, copy) => format!(
            "{} is not used, because it continued from a state that is older than {}. Its own changes are not recovered",
            path.display(),
            stored_name(&copy)
        ),
        Warning::OtherStore(file, origin) => format!(
            "the master key also decrypts {}, a copy of another store. To restore that copy instead, run \
             `cetcd store restore FILE`",
            copy_name(&file, origin.as_ref())
        ),
        Warning::SharedStorage(copy) => format!(
            "backup storage also has {}, a copy of another store. If this service had that store before it lost its data \
             directory, recover in an empty data directory, with the earlier master key in --key KEYFILE",
            stored_name(&copy)
        ),
    };
    inform!("warning: {text}");
}

/// `key` is the first master key that can be read.
pub(super) fn refusal(refusal: Refusal, dir: &Path, location: &Location, key: Option<&Path>) -> String {
    const EMPTY: &str = "Nothing was changed. To start an empty store anyway, add --empty";
    let key = key.map(|key| key.display().to_string()).unwrap_or_default();
    match refusal {
        Refusal::Yielded => format!(
            "nothing was changed: {STILL_RUNNING}. To recover the newest state instead, use an empty data directory"
        ),
        Refusal::EtcdUnreachable(reason) => format!(
            "cannot tell whether the store is lost, so nothing was changed. If it is lost, restore a copy with \
             `cetcd store restore FILE`, or recover in a new --data-dir: {reason}"
        ),
        Refusal::StorageUnreadable(error) => format!(
            "cannot read the copies of the store in {location}, and nothing was changed: {:#}",
            anyhow::Error::new(error)
        ),
        Refusal::NoKey => format!(
            "there is no master key in {}, so nothing can be recovered. Name it with --key KEYFILE. Nothing was changed, \
             and clusters keep serving",
            dir.display()
        ),
        Refusal::WrongKey { listed } => format!(
            "{location} has {listed} copies of a store, but the master key {key} decrypts none of them. If the master key \
             was rotated, pass the newest key with --key KEYFILE. {EMPTY}"
        ),
        Refusal::WrongLocation => format!(
            "nothing to recover was found in {location}: it has neither a copy of the store nor a snapshot that the \
             master key {key} can decrypt. Check the bucket and the prefix in `backup.url`. {EMPTY}"
        ),
        Refusal::Unattended { listed } => format!(
            "{location} has {listed} copies of a store, and none that the master key decrypts. Nothing was changed. Check \
             the values backup.url and masterKeySecret. If no copy is left, unset store.recover"
        ),
    }
}
