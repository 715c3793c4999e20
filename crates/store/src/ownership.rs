//! Decides which backup locations a store may change. See `docs/design/store.md#ownership-of-backup-storage`.
//!
//! A store that was recovered, or copied with its host, names the locations of another service, and that service may
//! still need them. To *ask* is to write a question into the storage, which that service answers if it is running. To
//! *yield* is to leave it the home, and to continue in a separate prefix.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use cetcd_core::recorded::backup::clone_prefix;
use serde::{Deserialize, Serialize};

use crate::{
    Error, Result, Store,
    generation::Generation,
    records::{self, Decode},
};

/// The key of the record.
pub const KEY: &str = "control/backup-ownership";

/// The record. Locations are named without their options, so that two spellings of one URL are equal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ownership {
    /// The location that this state of the store is copied to. Earlier releases did not record it.
    pub home: Option<String>,
    /// Present from a recovery, or a start that may be a copy's, until the service has uploaded a copy of its store.
    pub recovery: Option<Recovery>,
    /// The locations that stayed with an earlier service.
    pub inherited: BTreeSet<String>,
    /// The [site](StartCircumstances::site) of the last start. Earlier releases did not record it.
    pub site: Option<String>,
    /// The machine of the last start. A recovery clears it, because the owner has then chosen the next one.
    pub machine: Option<Machine>,
    /// Present once the service has yielded, until a person confirms that the original service is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<ClonePrefix>,
    /// The IDs of the prefixes that this service used earlier, each with the last copy of the store that it uploaded
    /// there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub left: BTreeMap<String, Generation>,
}

impl Decode for Ownership {}

/// The prefix in which a possible clone keeps its backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClonePrefix {
    /// A random name.
    pub id: String,
    /// The `backup.url` that it left to the original.
    pub below: String,
    /// The newest of the original service's copies that the store knows of.
    pub known: Generation,
    /// The location that the store was recovered from, if it yielded at its first start. It restores from there.
    pub recovered_from: Option<String>,
}

impl ClonePrefix {
    /// The identity of its location.
    pub fn location(&self) -> String {
        clone_prefix::location_below(&self.below, &self.id)
    }
}

/// The facts about an embedded store's machine that stay the same across a reboot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Machine {
    /// The setting `backup.machine`, or empty.
    pub name: String,
    /// The permanent addresses of its network adapters. Empty if they are unknown.
    pub adapters: BTreeSet<String>,
    /// The path of the data directory.
    pub directory: String,
    /// The creation time of that directory in nanoseconds, if its file system keeps it. A copy of the files has another.
    pub created: Option<u64>,
    /// The host name. It decides nothing, and helps a person to tell the services apart.
    pub host: String,
}

/// The circumstances in which a process starts to use the store.
#[derive(Debug, Clone, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is an independent observation")]
pub struct StartCircumstances {
    /// This machine. `None` for a store in etcd, which any replica may serve.
    pub machine: Option<Machine>,
    /// Whether the store is known to have been copied from the recorded machine.
    pub is_copy: bool,
    /// Identifies the data directory until the next reboot. A copy of the directory always has another value.
    pub site: Option<String>,
    /// Whether members or other processes of the previous run are alive.
    pub has_processes: bool,
    /// Whether this replica has followed a live leader of the same store.
    pub is_failover: bool,
    /// Whether `backup.url` is inside the data directory, so that no other service can be asked there.
    pub is_private: bool,
    /// The store's home, if the record has none.
    pub home: String,
    /// Every location outside the data directory that the records name.
    pub locations: BTreeSet<String>,
}

/// Why another service may be using the storage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The store was replaced by one of its copies.
    #[default]
    Recovered,
    /// The service started on a machine that may be a copy.
    Restarted,
    /// `backup.url` changed while the service's processes ran, so the earlier locations remain its own.
    Moved,
}

/// A recovery or a start after which the service has not yet taken over its home.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Recovery {
    /// The reason for this record.
    pub cause: Cause,
    /// The home that the store had.
    pub from: String,
    /// Every location that its records name.
    pub locations: BTreeSet<String>,
    /// The newest copy that backup storage had.
    pub newest_copy: Option<Generation>,
    /// Whether the earlier service may be running on another host.
    pub must_ask: bool,
    /// Whether the store is known to be a copy. The service then yields the location `from`, even if the original
    /// service does not answer.
    pub is_copy: bool,
    /// The location in which the earlier service was asked, and whether it answered. Only releases without prefixes
    /// recorded an answer.
    pub asked: Option<(String, bool)>,
}

impl Recovery {
    fn new(cause: Cause, from: String) -> Self {
        Self { cause, from, must_ask: true, ..Self::default() }
    }

    fn was_answered(&self) -> bool {
        matches!(self.asked, Some((_, true)))
    }
}

/// The limits on a service with a given `backup.url`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    /// The locations that stayed with another service.
    pub read_only: BTreeSet<String>,
    /// Whether it is unknown if another service uses its home. Nothing may be changed yet.
    pub must_ask: bool,
    /// Whether the service must yield without asking, because it is a known copy or another service has answered
    /// before.
    pub must_yield: bool,
    /// Its own prefix, while it is a possible clone.
    pub prefix: Option<ClonePrefix>,
    /// The IDs of the prefixes that it may change.
    pub own_prefixes: BTreeSet<String>,
}

impl Rights {
    /// Whether this service owns a location outside the data directory, once it no longer has to ask or yield.
    pub fn owns(&self, location: &str) -> bool {
        let is_own =
            clone_prefix::parse_clone_id(location).map_or(self.prefix.is_none(), |id| self.own_prefixes.contains(id));
        is_own && !self.read_only.contains(location)
    }
}

impl Ownership {
    /// The prefix that a service with the `backup.url` `configured` uses, if it is a possible clone there.
    pub fn clone_prefix_in(&self, configured: &str) -> Option<&ClonePrefix> {
        self.prefix.as_ref().filter(|prefix| prefix.below == configured)
    }

    /// The location that a service with the `backup.url` `configured` writes to.
    pub fn home_for(&self, configured: &str) -> String {
        self.clone_prefix_in(configured).map_or_else(|| configured.to_owned(), ClonePrefix::location)
    }

    /// Whether another service has answered in `configured`. Only cetcd releases without clone prefixes recorded that.
    pub fn was_answered_in(&self, configured: &str) -> bool {
        let pending = self.recovery.as_ref().filter(|pending| pending.must_ask);
        pending.is_some_and(|pending| pending.asked == Some((self.home_for(configured), true)))
    }

    /// The limits on a service whose `backup.url` is `configured`.
    pub fn rights(&self, configured: &str) -> Rights {
        let home = self.home_for(configured);
        let pending = self.recovery.as_ref();

        let mut read_only = self.inherited.clone();
        read_only.extend(self.prefix.iter().map(|prefix| prefix.below.clone()));
        if let Some(pending) = pending.filter(|pending| pending.from != home) {
            read_only.extend(pending.locations.iter().cloned());
        }
        read_only.remove(&home);

        let prefix = self.clone_prefix_in(configured).cloned();
        let earlier = self.left.keys().map(String::as_str).filter(|_| prefix.is_none());
        let own_prefixes = earlier.chain(clone_prefix::parse_clone_id(&home)).map(str::to_owned).collect();

        let is_known_copy = pending.is_some_and(|pending| pending.is_copy && pending.from == home);
        let silence = Some((home, false));
        Rights {
            read_only,
            must_ask: pending.is_some_and(|pending| pending.must_ask && pending.asked != silence),
            must_yield: is_known_copy || self.was_answered_in(configured),
            prefix,
            own_prefixes,
        }
    }

    /// Records a start with the `backup.url` `configured`, and decides whether the service must ask before it writes.
    ///
    /// A copy has the same files as its original, so only the circumstances of the start can tell them apart:
    ///
    /// - The *same site* is the same data directory in the same boot, or a failover between replicas. If the record has
    ///   no site, live processes of the previous run count as proof.
    /// - A *continuous* start is a failover, or a start at the same site with those processes still alive.
    /// - A *known copy* starts at another site, with evidence that it was copied from the recorded machine. It yields
    ///   the original's home without asking.
    ///
    /// Unless an earlier start is unresolved, an ordinary restart at the same site and with the same home needs no
    /// question. Neither does a new service, or one that keeps all its backups in its data directory.
    ///
    /// Every other start leaves a pending `Recovery`, which lasts until the store is uploaded. Its cause decides
    /// whether the store's locations are added to it, as locations that may belong to another service. `rights` makes
    /// those read-only if the home has changed.
    ///
    /// - `Moved` is also assumed if nothing was pending. Only a continuous start proves that the locations are still
    ///   this service's. Otherwise they are added, and the cause becomes `Restarted`.
    /// - `Restarted` means that an earlier start is unresolved. The locations are added if the site has changed, if
    ///   another service has answered, or if the record already has some.
    /// - `Recovered` needs no addition, because the recovery has listed the locations.
    ///
    /// Nobody can be asked in a home inside the data directory. That counts as silence, so the added locations become
    /// read-only at once. In any other home, silence is valid only for the site that heard it, and the service asks
    /// again at a new site. An answer is kept.
    pub fn record_start(&mut self, configured: &str, start: &StartCircumstances) {
        let previous = std::mem::replace(&mut self.site, start.site.clone());
        let is_same_site = start.is_failover || previous.map_or(start.has_processes, |site| Some(site) == start.site);
        // The directory alone is not enough to keep earlier locations: the service may have moved on to a copy of it.
        let is_continuous = start.is_failover || (is_same_site && start.has_processes);
        let is_copy = start.is_copy && !is_same_site && self.machine.is_some();
        self.machine.clone_from(&start.machine);

        // A possible clone that gets a `backup.url` of its own takes none of the original's locations along.
        let had_yielded = self.prefix.as_ref().is_some_and(|prefix| self.home == Some(prefix.location()));
        if had_yielded && self.clone_prefix_in(configured).is_none() {
            self.inherited.extend(start.locations.iter().cloned());
        }
        let here = self.home_for(configured);

        let has_nothing_to_share = start.locations.is_empty() && (start.is_private || self.home.is_none());
        if has_nothing_to_share && self.recovery.is_none() {
            return;
        }

        let home = self.home.as_ref().unwrap_or(&start.home);
        let mut pending = self.recovery.take().unwrap_or_else(|| Recovery::new(Cause::Moved, home.clone()));
        let inherits = match pending.cause {
            Cause::Moved if is_same_site && pending.from == here => return,
            Cause::Moved => !is_continuous,
            Cause::Restarted => !is_same_site || pending.was_answered() || !pending.locations.is_empty(),
            Cause::Recovered => false,
        };
        if inherits {
            pending.cause = Cause::Restarted;
            pending.locations.extend(start.locations.iter().cloned());
        }

        pending.is_copy |= is_copy && !start.is_private;
        if start.is_private {
            pending.asked = Some((here, false));
            self.inherited.extend(start.locations.iter().filter(|_| inherits).cloned());
        } else if !is_same_site && !pending.was_answered() {
            pending.asked = None;
        }
        self.recovery = Some(pending);
    }

    /// Records a recovery. An earlier one may still be pending, because the first uploaded copy of a recovered store
    /// contains that record.
    pub fn record_recovery(&mut self, recovery: Recovery) {
        let prefix = self.prefix.as_mut().filter(|prefix| prefix.location() == recovery.from);
        let configured = prefix.map_or(recovery.from.clone(), |prefix| {
            prefix.recovered_from = None;
            prefix.below.clone()
        });
        self.record_store_upload(&configured);
        self.recovery = Some(recovery);
        self.machine = None;
    }

    /// Records that no other service answered in this one's home.
    pub fn record_no_answer(&mut self, configured: &str) {
        let home = self.home_for(configured);
        let rights = self.rights(configured);
        if let Some(pending) = self.recovery.as_mut().filter(|_| rights.must_ask && !rights.must_yield) {
            pending.asked = Some((home, false));
        }
    }

    /// Leaves this service's home to another service, and continues in the new prefix `id`. `known` is the newest copy
    /// that the store knows of.
    pub fn yield_to_prefix(&mut self, configured: &str, id: String, known: Generation) {
        let is_recovered = self.recovery.as_ref().is_some_and(|pending| pending.cause == Cause::Recovered);
        let recovered_from = is_recovered.then(|| self.home_for(configured));
        let known = self.clone_prefix_in(configured).map_or(known, |earlier| earlier.known);

        self.record_store_upload(configured);
        self.prefix = Some(ClonePrefix { id, below: configured.to_owned(), known, recovered_from });
        self.home = Some(self.home_for(configured));
    }

    /// Moves the home from the clone prefix back to `configured`. `last` is the newest copy that the store knows of.
    pub fn leave_prefix(&mut self, configured: &str, last: Generation) -> Option<ClonePrefix> {
        self.clone_prefix_in(configured)?;
        self.record_store_upload(configured);

        let prefix = self.prefix.take()?;
        self.left.insert(prefix.id.clone(), last);
        self.inherited.remove(configured);
        self.home = Some(configured.to_owned());
        Some(prefix)
    }

    /// Records `store recover --keep-current`. The service asks again, unless the owner overrides a running one: with
    /// `is_forced`, or by confirming a recovery that has yielded.
    pub fn record_keep_current(&mut self, configured: &str, is_forced: bool, last: Generation) {
        let left = self.leave_prefix(configured, last);
        let had_recovered = left.as_ref().is_some_and(|prefix| prefix.recovered_from.as_deref() == Some(configured));
        let cause = if had_recovered { Cause::Recovered } else { Cause::Restarted };
        let restarted = self.home.clone().map(|home| Recovery::new(cause, home));
        self.recovery = self.recovery.take().or(restarted);
        self.machine = None;

        if let Some(pending) = &mut self.recovery {
            let was_confirmed = pending.cause == Cause::Recovered && (pending.was_answered() || !pending.must_ask);
            pending.must_ask = !is_forced && !had_recovered && !was_confirmed;
            // Until it has asked, the original's locations are inherited if `backup.url` changes.
            pending.locations.extend(left.map(|prefix| prefix.below));
            pending.is_copy = false;
            pending.asked = None;
        }
    }

    /// Records an upload of the store, which has fenced every earlier service in this one's home.
    pub fn record_store_upload(&mut self, configured: &str) {
        self.inherited = self.rights(configured).read_only;
        self.home = Some(self.home_for(configured));
        self.recovery = None;
    }

    /// Makes a read-only location writable. A possible clone must [leave its prefix](Self::leave_prefix) first.
    pub fn claim(&mut self, location: &str) {
        self.inherited.remove(location);
        self.prefix.take_if(|prefix| prefix.below == location);
        if let Some(recovery) = &mut self.recovery {
            recovery.locations.remove(location);
        }
        if let Some(id) = clone_prefix::parse_clone_id(location) {
            self.left.entry(id.to_owned()).or_default();
        }
    }
}

/// Reads the record.
pub async fn get(store: &dyn Store) -> Result<Ownership> {
    Ok(records::get(store, KEY).await?.map_or_default(|record| record.value))
}

/// Changes the record and returns the result. Writes nothing if `change` changes nothing.
pub async fn update(store: &dyn Store, change: &(dyn Fn(&mut Ownership) + Send + Sync)) -> Result<Ownership> {
    let updated = crate::update(store, KEY, |ownership: &mut Ownership| {
        let before = ownership.clone();
        change(ownership);
        *ownership != before
    });
    updated.await?.ok_or_else(|| Error::Backend {
        doing: "record the owner of the backups",
        source: "the record keeps changing".into(),
    })
}
