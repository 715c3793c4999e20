//! End-to-end tests of undos against an in-memory cluster.

#![allow(clippy::unwrap_used)]

mod actors;
mod applying;
mod batches;
mod objects;
mod planning;

use std::ops::RangeInclusive;

use cetcd_kube_storage::{layout::DEFAULT_ROOT, object::is_deleting};

use crate::{
    memory::{InMemoryCluster, Report, UndoHarness, request_for},
    *,
};

/// All writes of some revisions.
fn span(etcd: &InMemoryCluster, revisions: RangeInclusive<u64>) -> Span {
    let root = etcd
        .keys_at_revision(0)
        .contains_key(b"/registry/namespaces/kube-system".as_slice())
        .then(|| DEFAULT_ROOT.to_vec());
    let mut span = Span::new(revisions.start() - 1, *revisions.end(), root);
    for (_, new, _) in etcd.events().into_iter().filter(|(_, new, _)| revisions.contains(&new.mod_revision)) {
        span.add(new.key, new.version == 0 || is_deleting(&new.value) == Some(true));
    }
    span
}

/// The request that reverts exactly these revisions.
fn reverting(etcd: &InMemoryCluster, revisions: &[u64]) -> Request {
    request_for(revisions.iter().map(|revision| span(etcd, *revision..=*revision)).collect())
}

/// The request that returns all keys to a revision.
fn returning_to(revision: u64) -> Request {
    Request { revision, ..request_for(Vec::new()) }
}

fn undo(etcd: &InMemoryCluster, request: &Request) -> Report {
    UndoHarness::new().unwrap().undo(etcd, request).unwrap()
}

fn revert(etcd: &InMemoryCluster, revisions: &[u64]) -> Report {
    undo(etcd, &reverting(etcd, revisions))
}

/// The current keys, as `KEY=VALUE` or `KEY=VALUE@LEASE`.
fn contents(etcd: &InMemoryCluster) -> Vec<String> {
    let mut all = Vec::new();
    for found in etcd.keys_at_revision(0).into_values() {
        let lease = if found.lease == 0 { String::new() } else { format!("@{}", found.lease) };
        all.push(format!("{}={}{lease}", found.key.escape_ascii(), found.value.escape_ascii()));
    }
    all
}

/// The keys that were left out, as `KEY REASON`.
fn left_out(report: &Report) -> Vec<String> {
    let line =
        |(key, skip): &(Vec<u8>, Option<Skip>)| skip.map(|skip| format!("{} {}", key.escape_ascii(), skip.as_str()));
    report.outcomes.iter().filter_map(line).collect()
}
