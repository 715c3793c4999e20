//! Chooses between the services that have written to one `backup.url`: the original and its possible clones.
//!
//! They share a store ID, and their positions cannot be compared. The choice therefore needs evidence on this host, or
//! a person's decision.

use std::collections::BTreeSet;

use cetcd_backup::ObjectStore;
use cetcd_core::recorded::backup::clone_prefix;
use cetcd_store::{
    ownership::{self, Machine, Ownership},
    state::recover::Source,
};
use jiff::Timestamp;

use super::choice::StoreHints;
use crate::{Error, Result, clones, fetch, files::HostFiles};

/// One store in one location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Writer {
    /// The prefix of a clone, or empty for `backup.url` itself.
    pub prefix: String,
    /// The ID of the store.
    pub identity: String,
    /// The newest copy in that location, or `None` if none can be read.
    pub source: Option<Source>,
    /// The machine that wrote that copy, if it was recorded.
    pub machine: Option<Machine>,
    /// When the oldest and the newest backup were written.
    pub written: (Timestamp, Timestamp),
}

impl Writer {
    /// An unreadable store counts as used, because it may have instances.
    fn may_have_instances(&self) -> bool {
        self.source.as_ref().is_none_or(|source| source.is_used)
    }
}

/// The ownership record of a copy.
pub fn ownership_record_of(files: &dyn HostFiles, source: &Source) -> Option<Ownership> {
    let entry = files.read_record(source, ownership::KEY).ok()??;
    Some(cetcd_store::records::decode(&entry).ok()?.value)
}

/// The prefix that the service with this copy writes to, if its `backup.url` is `configured`.
pub fn clone_prefix_of(files: &dyn HostFiles, source: &Source, configured: &str) -> String {
    let record = ownership_record_of(files, source).unwrap_or_default();
    record.clone_prefix_in(configured).map_or_default(|prefix| clone_prefix::for_clone(&prefix.id))
}

/// Finds the writers whose stores the keys can decrypt. If no clone has written, returns an empty list without
/// downloading anything.
pub async fn find(storage: &dyn ObjectStore, files: &dyn HostFiles) -> Result<Vec<Writer>> {
    let prefixes = clones::list(storage).await?;
    if prefixes.is_empty() {
        return Ok(Vec::new());
    }

    let main = fetch::newest_copies(storage, files).await?;
    // Listing fails if the bucket has too many snapshots. The times of the store's copies are used instead.
    let objects = storage.list("").await.unwrap_or_default();
    let backups = objects.iter().filter(|object| !object.name.starts_with("probe/"));
    let times: BTreeSet<Timestamp> = backups.map(|object| object.modified_at).collect();

    let mut writers = Vec::new();
    let mut records = Vec::new();
    for (copy, source) in main.opened {
        let record = ownership_record_of(files, &source).unwrap_or_default();
        let or_copy = |time: Option<&Timestamp>| time.copied().unwrap_or(copy.modified_at);
        writers.push(Writer {
            prefix: String::new(),
            written: (or_copy(times.first()), or_copy(times.last())),
            identity: copy.identity,
            source: Some(source),
            machine: record.machine.clone(),
        });
        records.push(record);
    }

    for contents in prefixes.iter().filter(|contents| !records.iter().any(|record| contents.was_left_by(record))) {
        let Some(copy) = &contents.newest_copy else { continue };
        let prefix = clone_prefix::for_clone(&contents.id);
        let source = match fetch::newest_copies_in_prefix(storage, &prefix, files).await {
            Err(Error::Storage(error)) if error.is_unreadable_object() => None,
            fetched => fetched?.sources_best_first().into_iter().next(),
        };

        // The clones of an installation with another master key do not matter.
        if source.is_some() || writers.iter().any(|writer| writer.identity == copy.identity) {
            let machine = source.as_ref().and_then(|source| ownership_record_of(files, source)?.machine);
            let identity = copy.identity.clone();
            writers.push(Writer { prefix, identity, source, machine, written: contents.written });
        }
    }
    Ok(writers)
}

/// Returns the prefix to recover from, or the writers that a person must choose from.
///
/// `own` is the store ID and the prefix recorded in a used copy on this host.
pub fn choose_prefix(
    writers: &[Writer],
    own: Option<(&str, &str)>,
    clues: StoreHints<'_>,
) -> Result<String, Vec<Writer>> {
    if let Some(prefix) = clues.prefix {
        return Ok(prefix.to_owned());
    }
    let is_wanted = |identity: &str| clues.id.is_none_or(|id| id == identity);
    if let Some((_, prefix)) = own.filter(|(identity, _)| is_wanted(identity)) {
        return Ok(prefix.to_owned());
    }

    let mut candidates: Vec<&Writer> = writers.iter().filter(|writer| is_wanted(&writer.identity)).collect();
    // The members' data identifies the store but not the location, because a clone may have the same instances.
    let has_volumes = |source: &&Source| clues.volumes.iter().any(|id| source.instances.contains_key(id));
    let sources = candidates.iter().filter_map(|writer| writer.source.as_ref());
    let stores: BTreeSet<&String> = sources.filter(has_volumes).map(|source| &source.identity).collect();
    if !stores.is_empty() {
        candidates.retain(|writer| stores.contains(&writer.identity));
    }
    if candidates.iter().any(|writer| writer.may_have_instances()) {
        candidates.retain(|writer| writer.may_have_instances());
    }

    let prefix = candidates.first().map_or_default(|writer| writer.prefix.clone());
    if candidates.iter().all(|writer| writer.prefix == prefix) {
        return Ok(prefix);
    }
    Err(candidates.into_iter().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recover::choice::tests::{id, source};

    fn writer(prefix: &str, identity: &str, instances: Option<&[u8]>) -> Writer {
        Writer {
            prefix: prefix.to_owned(),
            identity: identity.to_owned(),
            source: instances.map(|instances| source(identity, instances)),
            machine: None,
            written: Default::default(),
        }
    }

    #[test]
    fn store_id_and_volumes_do_not_choose_a_location() {
        for of_clone in [Some(&[1, 2][..]), None] {
            let writers = [writer("", "a", Some(&[1])), writer("clone/", "a", of_clone)];
            for clues in [StoreHints::default(), StoreHints { id: Some("a"), prefix: None, volumes: &[id(2)] }] {
                assert_eq!(choose_prefix(&writers, None, clues).map_err(|all| all.len()), Err(2));
            }
            assert_eq!(choose_prefix(&writers, Some(("a", "clone/")), StoreHints::default()).unwrap(), "clone/");
            let named = StoreHints { prefix: Some(""), ..StoreHints::default() };
            assert_eq!(choose_prefix(&writers, Some(("a", "clone/")), named).unwrap(), "");
        }
    }

    #[test]
    fn unused_stores_and_other_installations_need_no_choice() {
        let moved_early = [writer("", "a", Some(&[])), writer("clone/", "a", Some(&[1]))];
        assert_eq!(choose_prefix(&moved_early, None, StoreHints::default()).unwrap(), "clone/");

        let shared = [writer("", "a", Some(&[1])), writer("", "b", Some(&[2])), writer("clone/", "b", Some(&[2]))];
        assert!(choose_prefix(&shared, None, StoreHints::default()).is_err());
        assert_eq!(
            choose_prefix(&shared, None, StoreHints { volumes: &[id(1)], ..StoreHints::default() }).unwrap(),
            ""
        );
        assert_eq!(choose_prefix(&shared, None, StoreHints { id: Some("a"), ..StoreHints::default() }).unwrap(), "");
    }
}
