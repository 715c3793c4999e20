//! Divides the changes of an import into transactions. No I/O: the caller sends each one, and reports how it ended.
//!
//! A transaction that fails as a whole is halved, so a key that somebody else has changed holds back no other. That
//! also finds a cluster's limits on operations and bytes, which an attached cluster does not report.
//!
//! The sender can be killed between a transaction and the record of its revision. So a [`Report`] announces each
//! transaction by its [`Digest`] before it is sent.

use std::fmt;

use sha2::{Digest as _, Sha256};

use crate::edit::CompareAndSwap;

/// etcd's default limit on the operations of a transaction.
pub const MAX_KEYS: usize = 128;
/// A transaction of this size fits etcd's default request limit.
const MAX_BYTES: usize = 1 << 20;
/// The most transactions that one report announces.
const MAX_ANNOUNCED: usize = 32;

/// Identifies the revision of a transaction in a cluster's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digest {
    /// The wrapping sum of [`Self::of_write`] for all its keys.
    pub writes: u64,
    /// [`Self::of_value`] for its lowest key. A deletion has an empty value.
    pub value: u16,
}

impl Digest {
    fn of_transaction(changes: &[CompareAndSwap]) -> Self {
        let of_change = |change: &CompareAndSwap| {
            Self::of_write(&change.key, change.value.as_ref().map(|value| value.len() as u64))
        };
        let lowest = changes.iter().min_by_key(|change| &change.key);
        Self {
            writes: changes.iter().map(of_change).fold(0, u64::wrapping_add),
            value: Self::of_value(lowest.and_then(|change| change.value.as_deref()).unwrap_or_default()),
        }
    }

    /// The hash of a key and the size of its new value, which is `None` for a deletion.
    pub fn of_write(key: &[u8], size: Option<u64>) -> u64 {
        let hash = Sha256::new().chain_update(size.unwrap_or(u64::MAX).to_be_bytes()).chain_update(key).finalize();
        u64::from_be_bytes(std::array::from_fn(|place| hash[place]))
    }

    /// The hash of a value. It is too short to confirm a guess.
    pub fn of_value(value: &[u8]) -> u16 {
        let hash = Sha256::digest(value);
        u16::from_be_bytes([hash[0], hash[1]])
    }

    /// Reads the form that `Display` writes.
    pub fn parse(text: &str) -> Option<Self> {
        let (writes, value) = text.split_at_checked(16)?;
        Some(Self { writes: u64::from_str_radix(writes, 16).ok()?, value: u16::from_str_radix(value, 16).ok()? })
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}{:04x}", self.writes, self.value)
    }
}

/// The additions to the record of an import since the previous report.
#[derive(Debug, Default)]
pub struct Report {
    /// The transactions that succeeded, without the skipped keys.
    pub written: Imported,
    /// The digests of the transactions that may be sent from now on.
    pub sending: Vec<String>,
    /// The digests from earlier reports whose outcome is known, or that will not be sent.
    pub settled: Vec<String>,
}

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
    /// The part of `imported` that no report has yet.
    unreported: Imported,
    /// The digests that were reported as being sent, and not as settled.
    announced: Vec<Digest>,
    /// The transaction that was taken last, until its outcome is known.
    in_flight: Option<&'a [CompareAndSwap]>,
}

impl Imported {
    fn add(&mut self, changes: &[CompareAndSwap], revision: u64) {
        self.revisions.push(revision);
        for change in changes {
            match (&change.value, change.mod_revision) {
                (None, _) => self.deleted += 1,
                (Some(_), 0) => self.created += 1,
                (Some(_), _) => self.updated += 1,
            }
        }
    }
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
        let nothing = Imported::default();
        Self { waiting, imported: nothing.clone(), unreported: nothing, announced: Vec::new(), in_flight: None }
    }

    /// Returns the report that must be recorded before the next transaction is sent, unless that is already announced.
    pub fn announce(&mut self) -> Option<Report> {
        if self.announced.contains(&Digest::of_transaction(self.waiting.last()?)) {
            return None;
        }
        let next = self.waiting.iter().rev().take(MAX_ANNOUNCED).map(|changes| Digest::of_transaction(changes));
        Some(self.report(next.collect()))
    }

    /// Returns the last report. A transaction without a response stays announced.
    pub fn finish(&mut self) -> Report {
        self.report(self.in_flight.map(Digest::of_transaction).into_iter().collect())
    }

    fn report(&mut self, announced: Vec<Digest>) -> Report {
        let only_in = |one: &[Digest], other: &[Digest]| {
            one.iter().filter(|digest| !other.contains(digest)).map(Digest::to_string).collect()
        };
        let earlier = std::mem::replace(&mut self.announced, announced);
        Report {
            written: std::mem::take(&mut self.unreported),
            sending: only_in(&self.announced, &earlier),
            settled: only_in(&earlier, &self.announced),
        }
    }

    /// Takes the next transaction to send.
    pub fn pop(&mut self) -> Option<&'a [CompareAndSwap]> {
        self.in_flight = self.waiting.pop();
        self.in_flight
    }

    /// Records etcd's response: the transaction's revision, or `None` if a comparison failed.
    pub fn settle(&mut self, changes: &'a [CompareAndSwap], revision: Option<u64>) {
        self.in_flight = None;
        if let Some(revision) = revision {
            self.imported.add(changes, revision);
            self.unreported.add(changes, revision);
        } else if !self.halve(changes) {
            self.imported.skipped.extend(changes.iter().map(|change| change.key.clone()));
        }
    }

    /// Returns true if smaller transactions replace one that failed with this message. After any other failure, the
    /// transaction may have been made, and must not be repeated.
    pub fn retry_smaller(&mut self, changes: &'a [CompareAndSwap], message: &str) -> bool {
        if !is_too_large(message) {
            return false;
        }
        self.in_flight = None;
        self.halve(changes)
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
    fn only_a_transaction_without_a_response_stays_announced() {
        let changes = puts(300, 1);
        let mut transactions = Transactions::new(&changes);
        let mut announced = Vec::new();
        let mut record = |report: Report| {
            announced.retain(|digest| !report.settled.contains(digest));
            announced.extend(report.sending);
            announced.clone()
        };

        // The first succeeds, the second has a conflict, and its first half gets no response.
        let mut known = Vec::new();
        for response in [Some(Some(5)), Some(None), None] {
            known = transactions.announce().map_or(known, &mut record);
            let next = transactions.pop().unwrap();
            assert!(known.contains(&Digest::of_transaction(next).to_string()));
            if let Some(revision) = response {
                transactions.settle(next, revision);
            }
        }

        let left: Vec<_> = record(transactions.finish()).iter().map(|text| Digest::parse(text)).collect();
        assert_eq!(left, [Some(Digest::of_transaction(&changes[128..192]))]);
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
