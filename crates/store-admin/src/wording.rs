//! The texts for the warnings and refusals of a store recovery.

use std::path::Path;

use cetcd_backup::Location;
use cetcd_core::base::{shell::quote, visible::one_line};
use cetcd_recovery::{
    copies::StoredCopy,
    recover::{Refusal, Warning, writers::Writer},
};
use cetcd_server::{command::Output, inform};
use cetcd_store::state::recover::Source;
use jiff::Timestamp;

use super::source::location_for_prefix;

/// The maximum number of instances that the description of a store names.
const MAX_LISTED_INSTANCES: usize = 10;

/// A time as the messages of these commands give it.
pub fn format_utc(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// The instances of a copy. Those that `other` lacks come first.
fn describe_instances(source: &Source, other: Option<&Source>) -> String {
    let mut instances: Vec<_> = source.instances.iter().collect();
    instances.sort_by_key(|(id, _)| other.is_some_and(|other| other.instances.contains_key(*id)));
    let names: Vec<String> =
        instances.iter().take(MAX_LISTED_INSTANCES).map(|(id, name)| format!("{name} ({id})")).collect();
    match instances.len() {
        0 => "no instances".to_owned(),
        1..=MAX_LISTED_INSTANCES => names.join(", "),
        count => format!("{} and {} more", names.join(", "), count - MAX_LISTED_INSTANCES),
    }
}

/// The time and the instances of a copy.
fn summary(source: &Source, other: Option<&Source>) -> String {
    let names = describe_instances(source, other);
    match source.modified.and_then(|time| Timestamp::try_from(time).ok()) {
        Some(time) => format!("written {}, with {names}", format_utc(time)),
        None => format!("with {names}"),
    }
}

/// Describes one of `all`, beginning with the option that chooses it. `main` is the identity of `backup.url`.
fn describe_writer(one: &Writer, all: &[Writer], main: &str) -> String {
    let location = location_for_prefix(&one.prefix, main);
    let is_shared = all.iter().any(|other| other.prefix == one.prefix && other.identity != one.identity);
    let from = if is_shared { format!("{}@{location}", one.identity) } else { location };

    let role = if one.prefix.is_empty() { "the original" } else { "a clone, or the original after a move" };
    let machine = one.machine.iter().flat_map(|machine| {
        [&machine.name, &machine.host, machine.adapters.first().unwrap_or(&machine.name), &machine.directory]
    });
    let mut facts: Vec<String> = Vec::new();
    for fact in machine.map(|fact| one_line(fact)) {
        facts.extend((!fact.is_empty() && !facts.contains(&fact)).then_some(fact));
    }
    let machine = if facts.is_empty() { "not recorded".to_owned() } else { facts.join(", ") };

    let names = one.source.as_ref().map(|source| describe_instances(source, None));
    format!(
        "  --from {}\n      service:    {role}\n      machine:    {machine}\n      backups:    {} to {}\n      instances:  {}",
        quote(&from),
        format_utc(one.written.0),
        format_utc(one.written.1),
        names.as_deref().unwrap_or("unknown, because its store is damaged, cold or needs another master key")
    )
}

fn several_writers_message(all: &[Writer], main: &str) -> String {
    let lines: Vec<String> = all.iter().map(|one| describe_writer(one, all, main)).collect();
    format!(
        "several services have stored backups in {main}, and only you can tell which one was production:\n{}\n\
         Nothing was changed. Run the command again with one of these options, or set store.recoverFrom in the Helm chart",
        lines.join("\n")
    )
}

fn store_choices_message(stores: &[Source]) -> String {
    let lines: Vec<String> = stores.iter().map(|one| format!("  {}  {}", one.identity, summary(one, None))).collect();
    format!(
        "{}\nNothing was changed. Run the command again with --from STORE_ID, or set store.recoverFrom in the Helm chart. \
         Give each installation its own prefix in `backup.url`",
        lines.join("\n")
    )
}

fn forked_store_message(present: &Source, stored: &Source, has_yielded: bool) -> String {
    let problem = if has_yielded {
        "another service with a copy of this store was still running, or this data directory was copied from another \
         machine or path. The other service keeps the backup storage"
    } else {
        "the newest copy in backup storage lacks instances that this host has, so a clone may have written it"
    };
    format!(
        "{problem}. Nothing was changed.\n  this host:       {}\n  backup storage:  {}\n\
         If this host is a test or a clone, give it its own `backup.url`. Otherwise stop any other service, and choose:\n  \
         `cetcd store recover --keep-current` keeps this host's store.\n  \
         `cetcd store recover --from {}` replaces it with the copy.",
        summary(present, Some(stored)),
        summary(stored, Some(present)),
        stored.identity
    )
}

/// Names a copy by its object in backup storage, or else by its file.
pub(super) fn copy_name(file: &Path, origin: Option<&StoredCopy>) -> String {
    origin.map_or_else(|| file.display().to_string(), stored_copy_name)
}

pub(super) fn stored_copy_name(copy: &StoredCopy) -> String {
    format!("{} of {}", copy.name, format_utc(copy.modified_at))
}

pub(super) fn warn(ui: &dyn Output, warning: Warning) {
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
            stored_copy_name(&copy)
        ),
        Warning::OtherStore(other) => format!(
            "the master key also decrypts a copy of another store, {}. To recover that one instead, add --from {}",
            summary(&other, None),
            other.identity
        ),
        Warning::SharedStorage(copy) => format!(
            "backup storage also has {}, a copy of another store. If this service had that store before it lost its data \
             directory, recover in an empty data directory, with the earlier master key in --key KEYFILE",
            stored_copy_name(&copy)
        ),
    };
    inform!(ui, "warning: {text}");
}

/// `key` is the first master key that can be read.
pub(super) fn refusal_message(refusal: Refusal, dir: &Path, location: &Location, key: Option<&Path>) -> String {
    const START_EMPTY_ADVICE: &str = "Nothing was changed. To start an empty store anyway, add --empty";
    let key = key.map_or_default(|key| key.display().to_string());
    let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    match refusal {
        Refusal::Forked { present, stored, has_yielded } => forked_store_message(&present, &stored, has_yielded),
        Refusal::SeveralStores(stores) => format!(
            "the master key decrypts several stores in {location}, and no member's data shows which one belongs here:\n{}",
            store_choices_message(&stores)
        ),
        Refusal::NoSuchStore(stores) => {
            format!(
                "no store with that ID was found. The master key decrypts these:\n{}",
                store_choices_message(&stores)
            )
        }
        Refusal::SeveralWriters(all) => several_writers_message(&all, &location.identity(&absolute)),
        Refusal::NoCopyThere => {
            "the location in --from has no copy of a store that the master key decrypts. Nothing was \
                                 changed. Without --from, the command lists the choices"
                .to_owned()
        }
        Refusal::Yielded => {
            "this service may be a clone, and the original's store cannot be read. Nothing was changed. If \
                             the original is gone for good, run `cetcd store recover --keep-current`. To recover the \
                             newest state instead, use an empty data directory"
                .to_owned()
        }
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
             was rotated, pass the newest key with --key KEYFILE. {START_EMPTY_ADVICE}"
        ),
        Refusal::WrongLocation => format!(
            "nothing to recover was found in {location}: it has neither a copy of the store nor a snapshot that the \
             master key {key} can decrypt. Check the bucket and the prefix in `backup.url`. {START_EMPTY_ADVICE}"
        ),
        Refusal::Unattended { listed } => format!(
            "{location} has {listed} copies of a store, and none that the master key decrypts. Nothing was changed. Check \
             the values backup.url and masterKeySecret. If no copy is left, unset store.recover"
        ),
    }
}
