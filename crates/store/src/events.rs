//! Stores the events of instances, and limits their number.
//!
//! The reconciler's events form a ring of keys, indexed by an event number that the status keeps. An event is written
//! in the same transaction as the status, needs no read, and overwrites the oldest one.
//!
//! Events of backups are few and have two writers, so they share one record that is read before it is written. Sharp
//! falls in the number of keys have such a record too.

use cetcd_core::{Event, InstanceId, report::event::EventKind};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    Compare, Op, Result, Store, Txn,
    records::{self, EVENTS_PREFIX, Record},
};

/// How many of the reconciler's events are kept for each instance.
pub const MAX_RECONCILER_EVENTS: u64 = 512;
/// How many events of backups are kept for each instance.
pub const MAX_BACKUP_EVENTS: usize = 128;

const BACKUP_EVENTS_SUFFIX: &str = "backups";

/// The events of an instance. Each list is sorted by event number.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Events {
    /// The reconciler's events.
    pub instance: Vec<Event>,
    /// The events of its backups.
    pub backups: Vec<Event>,
    /// The sharp falls in the number of keys.
    pub key_drops: Vec<Event>,
}

/// The stored form of a list of events that is one record.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct List {
    next: u64,
    kept: Vec<Event>,
}

impl records::Decode for List {}

/// The prefix of an instance's events. They are deleted with the instance.
pub fn prefix(id: &InstanceId) -> String {
    format!("{EVENTS_PREFIX}{id}/")
}

/// The key of the record that lists sharp drops in an instance's number of keys. It is outside [`prefix`], because
/// cetcd 0.2.0 would try to read it as an event there, and fail.
pub fn key_drops_key(id: &InstanceId) -> String {
    format!("{EVENTS_PREFIX}{id}")
}

/// An operation that writes an event of the reconciler over the oldest one.
pub fn put(id: &InstanceId, event: &Event) -> Op {
    Op::put(
        format!("{EVENTS_PREFIX}{id}/{:03}", event.number % MAX_RECONCILER_EVENTS),
        records::encode(&to_stored_form(event)),
    )
}

/// The condition name under which a period of high latency is stored, as a failing condition. cetcd 0.5.0 reads none of
/// an instance's events if one has an unknown kind, so this keeps them readable after a downgrade.
const HIGH_LATENCY: &str = "HighLatency";

fn to_stored_form(event: &Event) -> Event {
    match event.kind {
        EventKind::HighLatency => Event { kind: EventKind::ConditionRaised, ..event.clone() }.detail(HIGH_LATENCY),
        _ => event.clone(),
    }
}

/// The inverse of [`to_stored_form`].
fn from_stored_form(event: Event) -> Event {
    match (event.kind, event.detail.as_str()) {
        (EventKind::ConditionRaised, HIGH_LATENCY) => Event { kind: EventKind::HighLatency, ..event }.detail(""),
        _ => event,
    }
}

/// Reads all stored events of an instance.
pub async fn read(store: &dyn Store, id: &InstanceId) -> Result<Events> {
    let range = store.range(&prefix(id)).await?;
    let key_drops: Option<Record<List>> = records::get(store, &key_drops_key(id)).await?;
    let mut events = Events { key_drops: key_drops.map_or_default(|list| list.value.kept), ..Events::default() };
    for entry in &range.entries {
        if entry.key.ends_with(BACKUP_EVENTS_SUFFIX) {
            events.backups = records::decode::<List>(entry)?.value.kept;
        } else {
            events.instance.push(from_stored_form(records::decode(entry)?.value));
        }
    }
    events.instance.sort_by_key(|event: &Event| event.number);
    Ok(events)
}

/// Adds the write of a backup event to `txn`, unless the instance is gone.
pub async fn with_backup_event(store: &dyn Store, id: &InstanceId, txn: Txn, event: Event) -> Result<Txn> {
    append_to_event_list(store, id, prefix(id) + BACKUP_EVENTS_SUFFIX, txn, event).await
}

/// Records a fall in the number of keys that began at `since`, unless an event from after that time is recorded. Another
/// leader may have reported the same fall. Returns false after a concurrent write.
pub async fn record_key_drop(store: &dyn Store, id: &InstanceId, since: Timestamp, event: Event) -> Result<bool> {
    let stored: Option<Record<List>> = records::get(store, &key_drops_key(id)).await?;
    let last = stored.and_then(|mut record| record.value.kept.pop());
    // An event from far in the future was recorded under a wrong clock.
    if last.is_some_and(|last| last.at > since && last.at.duration_since(event.at).as_secs() < 600) {
        return Ok(true);
    }
    Ok(store.txn(append_to_event_list(store, id, key_drops_key(id), Txn::new(), event).await?).await?.succeeded)
}

async fn append_to_event_list(store: &dyn Store, id: &InstanceId, key: String, txn: Txn, event: Event) -> Result<Txn> {
    let instance = records::instance_key(id);
    if store.get(&instance).await?.is_none() {
        return Ok(txn);
    }
    let stored: Option<Record<List>> = records::get(store, &key).await?;
    let (mut events, revision) = stored.map_or((List::default(), 0), |record| (record.value, record.revision));
    events.kept.push(Event { number: events.next, ..event });
    events.next += 1;
    let surplus = events.kept.len().saturating_sub(MAX_BACKUP_EVENTS);
    events.kept.drain(..surplus);
    let op = Op::put(key.clone(), records::encode(&events));
    Ok(txn.when(Compare::present(instance)).when(Compare::mod_revision(key, revision)).then(op))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::memory::MemoryStore;

    fn id() -> InstanceId {
        InstanceId::parse("etcd-abcd1234").unwrap()
    }

    fn event(number: u64) -> Event {
        Event { number, ..Event::new(EventKind::MemberDown, Timestamp::UNIX_EPOCH) }
    }

    #[tokio::test]
    async fn the_newest_take_the_places_of_the_oldest() {
        let store = MemoryStore::default();
        for number in 0..MAX_RECONCILER_EVENTS + 3 {
            store.txn(Txn::new().then(put(&id(), &event(number)))).await.unwrap();
        }
        let kept = read(&store, &id()).await.unwrap().instance;
        assert_eq!(kept.len() as u64, MAX_RECONCILER_EVENTS);
        assert_eq!((kept[0].number, kept.last().unwrap().number), (3, MAX_RECONCILER_EVENTS + 2));
    }

    #[tokio::test]
    async fn high_latency_is_stored_with_a_kind_that_earlier_releases_know() {
        let store = MemoryStore::default();
        let event = Event::new(EventKind::HighLatency, Timestamp::UNIX_EPOCH);
        store.txn(Txn::new().then(put(&id(), &event))).await.unwrap();

        let entries = store.range(&prefix(&id())).await.unwrap().entries;
        assert_eq!(records::decode::<Event>(&entries[0]).unwrap().value.kind, EventKind::ConditionRaised);
        assert_eq!(read(&store, &id()).await.unwrap().instance, [event]);
    }

    #[tokio::test]
    async fn of_backups_so_many_are_kept_and_none_of_what_is_gone() {
        let store = MemoryStore::default();
        let gone = with_backup_event(&store, &id(), Txn::new(), event(0)).await.unwrap();
        assert_eq!(gone, Txn::new());
        store.txn(Txn::new().put(records::instance_key(&id()), "")).await.unwrap();
        for _ in 0..MAX_BACKUP_EVENTS + 2 {
            let txn = with_backup_event(&store, &id(), Txn::new(), event(0)).await.unwrap();
            assert!(store.txn(txn).await.unwrap().succeeded);
        }
        let kept = read(&store, &id()).await.unwrap().backups;
        assert_eq!((kept.len(), kept[0].number), (MAX_BACKUP_EVENTS, 2));
    }

    #[tokio::test]
    async fn a_fall_in_keys_is_stored_outside_the_prefix() {
        let store = MemoryStore::default();
        store.txn(Txn::new().put(records::instance_key(&id()), "")).await.unwrap();
        assert!(record_key_drop(&store, &id(), Timestamp::UNIX_EPOCH, event(0)).await.unwrap());
        assert_eq!(read(&store, &id()).await.unwrap().key_drops, [event(0)]);
        assert_eq!(store.range(&prefix(&id())).await.unwrap().entries, []);
    }

    #[tokio::test]
    async fn two_who_report_at_once_do_not_overwrite_each_other() {
        let store = MemoryStore::default();
        store.txn(Txn::new().put(records::instance_key(&id()), "")).await.unwrap();
        let one = with_backup_event(&store, &id(), Txn::new(), event(0)).await.unwrap();
        let other = with_backup_event(&store, &id(), Txn::new(), event(0)).await.unwrap();
        assert!(store.txn(one).await.unwrap().succeeded);
        assert!(!store.txn(other).await.unwrap().succeeded);
    }
}
