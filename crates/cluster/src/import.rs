//! Divides the changes of an import into transactions. No I/O: the caller sends each one, and reports how it ended.
//!
//! A transaction that fails as a whole is halved, so a key that somebody else has changed holds back no other. That
//! also finds a cluster's limits on operations and bytes, which an attached cluster does not report.

use crate::edit::CompareAndSwap;

/// etcd's default limit on the operations of a transaction.
const MAX_KEYS: usize = 128;
/// A transaction of this size fits etcd's default request limit.
const MAX_BYTES: usize = 1 << 20;

/// The outcome of the transactions that were sent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Imported {
    /// The revision of each transaction that succeeded.
    pub revisions: Vec<u64>,
    /// The number of created keys.
    pub created: u64,
    /// The number of updated keys.
    pub updated: u64,
    /// The number of deleted keys.
    pub deleted: u64,
    /// The keys that were left alone, because they had changed.
    pub skipped: Vec<Vec<u8>>,
}

/// The transactions of some changes. No key may occur twice, and a deletion needs a revision above 0.
pub struct Transactions<'a> {
    /// The next one is last.
    waiting: Vec<&'a [CompareAndSwap]>,
    /// The outcome so far.
    pub imported: Imported,
}

/// Whether etcd refused a request for its size or its number of operations, or a response exceeded our limit.
pub fn is_too_large(message: &str) -> bool {
    ["request is too large", "larger than max", "too many operations", "message length too large"]
        .iter()
        .any(|text| message.contains(text))
}

impl<'a> Transactions<'a> {
    /// Keeps the order of `changes`.
    pub fn new(mut changes: &'a [CompareAndSwap]) -> Self {
        let mut waiting = Vec::new();
        while !changes.is_empty() {
            let mut bytes = 0;
            let fitting = changes.iter().take(MAX_KEYS).take_while(|change| {
                // The key is in the comparison too.
                bytes += 2 * change.key.len() + change.value.as_ref().map_or(0, Vec::len);
                bytes <= MAX_BYTES
            });
            let (first, rest) = changes.split_at(fitting.count().max(1));
            waiting.push(first);
            changes = rest;
        }
        waiting.reverse();
        Self { waiting, imported: Imported::default() }
    }

    /// Takes the next transaction to send.
    pub fn pop(&mut self) -> Option<&'a [CompareAndSwap]> {
        self.waiting.pop()
    }

    /// Records etcd's response: the transaction's revision, or `None` if a comparison failed.
    pub fn settle(&mut self, changes: &'a [CompareAndSwap], revision: Option<u64>) {
        let Some(revision) = revision else {
            if !self.halve(changes) {
                self.imported.skipped.extend(changes.iter().map(|change| change.key.clone()));
            }
            return;
        };

        self.imported.revisions.push(revision);
        for change in changes {
            match (&change.value, change.mod_revision) {
                (None, _) => self.imported.deleted += 1,
                (Some(_), 0) => self.imported.created += 1,
                (Some(_), _) => self.imported.updated += 1,
            }
        }
    }

    /// Returns true if smaller transactions replace one that failed with this message. After any other failure, the
    /// transaction may have been made, and must not be repeated.
    pub fn retry_smaller(&mut self, changes: &'a [CompareAndSwap], message: &str) -> bool {
        is_too_large(message) && self.halve(changes)
    }

    fn halve(&mut self, changes: &'a [CompareAndSwap]) -> bool {
        let (first, second) = changes.split_at(changes.len() / 2);
        if !first.is_empty() {
            self.waiting.extend([second, first]);
        }
        !first.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn puts(count: usize, bytes: usize) -> Vec<CompareAndSwap> {
        let put = |number: usize| CompareAndSwap {
            key: number.to_string().into_bytes(),
            value: Some(vec![0; bytes]),
            mod_revision: 0,
        };
        (0..count).map(put).collect()
    }

    /// Sends the changes to a cluster with this limit on operations, in which the key `edited` has changed.
    fn send(changes: &[CompareAndSwap], limit: usize, edited: &[u8]) -> (Imported, u64) {
        let mut transactions = Transactions::new(changes);
        let mut requests = 0;
        while let Some(next) = transactions.pop() {
            requests += 1;
            if next.len() > limit {
                assert!(transactions.retry_smaller(next, "etcdserver: too many operations in txn request"));
            } else {
                transactions.settle(next, next.iter().all(|change| change.key != edited).then_some(requests));
            }
        }
        (transactions.imported, requests)
    }

    #[test]
    fn ten_times_the_keys_take_at_most_ten_times_the_requests() {
        assert_eq!([100, 1000, 10_000].map(|count| send(&puts(count, 10), 128, b"").1), [1, 8, 79]);
        assert_eq!(send(&puts(3, MAX_BYTES), 128, b"").1, 3);
    }

    #[test]
    fn a_changed_key_or_a_low_limit_holds_back_no_other_key() {
        for limit in [1, 5, 128] {
            let (imported, _) = send(&puts(300, 10), limit, b"200");
            assert_eq!((imported.created, imported.skipped), (299, vec![b"200".to_vec()]));
        }
    }

    #[test]
    fn a_transaction_without_a_response_is_not_repeated() {
        let changes = puts(2, 1);
        let mut transactions = Transactions::new(&changes);
        let first = transactions.pop().unwrap();
        assert!(!transactions.retry_smaller(first, "request timed out"));
        assert!(transactions.pop().is_none());
    }
}
