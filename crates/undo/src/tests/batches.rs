//! Tests of writing plain keys in transactions.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use super::*;
use crate::apply::batch::{MAX_EVENT_BYTES, MAX_KEYS};

fn key(number: usize) -> Vec<u8> {
    format!("/app/{number:05}").into_bytes()
}

/// A cluster whose keys were all deleted, with the plan that puts them back.
fn after_deletion(rig: &UndoHarness, count: usize, value: &[u8]) -> (InMemoryCluster, Plan) {
    let etcd = InMemoryCluster::default();
    let target = etcd.commit((0..count).map(|number| (key(number), Some((value.to_vec(), 0)))));
    etcd.delete_prefix("/");
    let plan = rig.plan(&etcd, &returning_to(target)).unwrap();
    (etcd, plan)
}

/// The keys that each revision after `revision` wrote.
fn keys_by_revision(etcd: &InMemoryCluster, revision: u64) -> Vec<Vec<String>> {
    let mut revisions = BTreeMap::<u64, Vec<String>>::new();
    for (_, new, _) in etcd.events().into_iter().filter(|(_, new, _)| new.mod_revision > revision) {
        revisions.entry(new.mod_revision).or_default().push(new.key.escape_ascii().to_string());
    }
    revisions.into_values().collect()
}

#[test]
fn ten_times_the_keys_take_at_most_ten_times_the_transactions() {
    let [few, many] = [200, 2000].map(|count| {
        let rig = UndoHarness::new().unwrap();
        let (etcd, plan) = after_deletion(&rig, count, b"value");
        assert!(rig.apply(&etcd, &plan).unwrap().is_complete());
        let first = etcd.transactions();

        assert!(rig.apply(&etcd, &plan).unwrap().is_complete());
        assert_eq!(etcd.transactions(), 2 * first, "continuing an undo costs no more than its first run");
        first
    });
    assert_eq!(few, 200_usize.div_ceil(MAX_KEYS));
    assert!(many <= 10 * few, "{many} transactions");
}

#[test]
fn a_thousand_revisions_fit_in_one_message_to_a_watcher() {
    let rig = UndoHarness::new().unwrap();
    let (etcd, plan) = after_deletion(&rig, 100, &[b'x'; 900]);
    rig.apply(&etcd, &plan).unwrap();

    let largest = keys_by_revision(&etcd, plan.summary.preview).iter().map(Vec::len).max().unwrap();
    assert!(largest > 1 && largest * 900 <= MAX_EVENT_BYTES, "{largest} keys");
}

#[test]
fn a_changed_key_holds_back_no_other_key_of_its_transaction() {
    let rig = UndoHarness::new().unwrap();
    let (etcd, plan) = after_deletion(&rig, MAX_KEYS, b"old");
    etcd.put(key(3), "theirs", 0);
    etcd.put(key(4), "old", 0);

    let report = rig.apply(&etcd, &plan).unwrap();

    assert_eq!(left_out(&report), ["/app/00003 changed"]);
    assert_eq!(contents(&etcd).iter().filter(|entry| entry.ends_with("=old")).count(), MAX_KEYS - 1);
    assert_eq!(etcd.transactions(), 2);
}

#[test]
fn a_transaction_is_halved_until_the_cluster_accepts_it() {
    for limit in [1, 3] {
        let rig = UndoHarness::new().unwrap();
        let (etcd, plan) = after_deletion(&rig, 50, b"old");
        etcd.limit_operations(limit);

        assert!(rig.apply(&etcd, &plan).unwrap().is_complete());
        assert_eq!(contents(&etcd).len(), 50);
        assert!(etcd.transactions() < 2 * 50);
    }
}

#[test]
fn leased_keys_and_possible_objects_keep_a_revision_each_and_their_order() {
    let etcd = InMemoryCluster::default();
    etcd.grant(7);
    for (key, value, lease) in [
        ("/a/1", "plain", 0),
        ("/a/2", "plain", 0),
        ("/b/1", "leased", 7),
        ("/b/2", "leased", 7),
        ("/c/1", "k8s:enc:aescbc:v1:key:data", 0),
        ("/c/2", r#"{"apiVersion":"v1"}"#, 0),
        ("/registry/things/1", "unknown", 0),
        ("/registry/things/2", "unknown", 0),
    ] {
        etcd.put(key, value, lease);
    }
    let target = etcd.revision();
    let deletion = etcd.delete_prefix("/");

    assert!(undo(&etcd, &returning_to(target)).is_complete());

    let written: Vec<String> = keys_by_revision(&etcd, deletion).iter().map(|keys| keys.join(" ")).collect();
    assert_eq!(written, ["/a/1 /a/2", "/b/1", "/b/2", "/c/1", "/c/2", "/registry/things/1", "/registry/things/2"]);
}

/// A number below `bound` that depends only on `inputs`.
fn chosen(inputs: (u64, &str, usize), bound: usize) -> usize {
    let mut hasher = DefaultHasher::new();
    inputs.hash(&mut hasher);
    usize::try_from(hasher.finish() % bound as u64).unwrap()
}

#[test]
fn an_undo_loses_no_write_of_a_second_writer() {
    const KEYS: usize = 120;
    const RIVAL: &[u8] = b"theirs";

    for seed in 0..24 {
        let etcd = InMemoryCluster::default();
        let rig = UndoHarness::new().unwrap();
        // Writes or deletes each key, or leaves it alone.
        let write_all = |name: &str| {
            let change = |number: usize| {
                let value = name.repeat(1 + chosen((seed, "size", number), 100)).into_bytes();
                match chosen((seed, name, number), 4) {
                    0 => None,
                    1 => Some((key(number), None)),
                    _ => Some((key(number), Some((value, 0)))),
                }
            };
            etcd.commit((0..KEYS).filter_map(change))
        };
        let target = write_all("good");
        let preview = write_all("bad");
        let plan = rig.plan(&etcd, &returning_to(target)).unwrap();

        etcd.limit_operations(1 + chosen((seed, "limit", 0), 2 * MAX_KEYS));
        let rival = |turn: usize| {
            let is_put = chosen((seed, "operation", turn), 4) > 0;
            (key(chosen((seed, "key", turn), KEYS)), is_put.then(|| (RIVAL.to_vec(), 0)))
        };
        etcd.interleave((0..10 * KEYS).map(rival));
        let report = rig.apply(&etcd, &plan).unwrap();

        let last_writes: BTreeMap<_, _> = (0..etcd.transactions()).map(rival).collect();
        let [earlier, previewed, present] = [target, preview, 0].map(|revision| etcd.keys_at_revision(revision));
        for name in (0..KEYS).map(key) {
            let expected = match last_writes.get(&name) {
                None => earlier.get(&name).map(|found| found.value.as_slice()),
                Some(Some(_)) => Some(RIVAL),
                Some(None) if previewed.contains_key(&name) => None,
                // etcd has no trace of the deletion of a key that was missing at the preview.
                Some(None) => continue,
            };
            let found = present.get(&name).map(|found| found.value.as_slice());
            assert_eq!(found, expected, "seed {seed}, {}", name.escape_ascii());
        }
        let mut skipped = report.outcomes.iter().filter(|(_, skip)| skip.is_some());
        assert!(skipped.all(|(name, _)| last_writes.contains_key(name)), "seed {seed}");
    }
}
