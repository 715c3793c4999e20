//! Records which revisions each import of keys has written. See `docs/design/history.md#imports`.
//!
//! An undo of an import reverts exactly these revisions, so a record is dropped whole and never shortened.

use cetcd_core::InstanceId;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Result, Store, records, update};

/// The prefix of all records.
pub const PREFIX: &str = "/key-imports/";

/// The oldest imports of an instance are forgotten beyond this many, or beyond this many ranges of revisions and
/// unconfirmed transactions.
const MAX_IMPORTS: usize = 200;
const MAX_RANGES: usize = 10_000;

/// An import, or a part of one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyImport {
    /// The number that the client chose.
    pub number: u64,
    /// The cluster's branch. After a restore, the same revision may name another write.
    pub branch: String,
    /// The ID of the user who began it. Nobody else can add to it.
    pub user: String,
    /// The first and the last revision of each range. They are sorted once they are recorded.
    pub ranges: Vec<(u64, u64)>,
    /// The number of created keys.
    pub created: u64,
    /// The number of updated keys.
    pub updated: u64,
    /// The number of deleted keys.
    pub deleted: u64,
    /// The transactions that were announced, and whose outcome was not reported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed: Vec<Unconfirmed>,
    /// When the last transaction was announced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub announced_at: Option<Timestamp>,
    /// Whether an undo of it has begun. It then announces no further transaction.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undone: bool,
}

/// A transaction that may have been made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unconfirmed {
    /// A revision that the cluster had before the transaction was sent.
    pub after: u64,
    /// The digest of its writes.
    pub digest: String,
}

impl KeyImport {
    /// Whether it wrote this revision.
    pub fn has_revision(&self, revision: u64) -> bool {
        let range = self.ranges.get(self.ranges.partition_point(|(_, last)| *last < revision));
        range.is_some_and(|(first, _)| *first <= revision)
    }

    /// Its first and its last revision.
    pub fn bounds(&self) -> (u64, u64) {
        (self.ranges.first().map_or(0, |range| range.0), self.ranges.last().map_or(0, |range| range.1))
    }

    /// The number of keys that it changed.
    pub fn key_count(&self) -> u64 {
        self.created + self.updated + self.deleted
    }

    fn entry_count(&self) -> usize {
        self.ranges.len() + self.unconfirmed.len()
    }

    fn absorb(&mut self, part: &Self, settled: &[String]) {
        self.unconfirmed.retain(|transaction| !settled.contains(&transaction.digest));
        if !self.is_undone && !part.unconfirmed.is_empty() {
            self.unconfirmed.extend_from_slice(&part.unconfirmed);
            self.announced_at = part.announced_at;
        }

        self.created += part.created;
        self.updated += part.updated;
        self.deleted += part.deleted;

        self.ranges.extend(&part.ranges);
        self.ranges.sort_unstable();
        self.ranges.dedup_by(|next, kept| {
            let is_adjacent = next.0 <= kept.1 + 1;
            if is_adjacent {
                kept.1 = kept.1.max(next.1);
            }
            is_adjacent
        });
    }
}

/// The imports of an instance. The one that wrote most recently is last.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct KeyImports(Vec<KeyImport>);

impl records::Decode for KeyImports {}

impl KeyImports {
    /// The import with this number.
    pub fn get(&self, branch: &str, number: u64) -> Option<&KeyImport> {
        self.0.iter().find(|import| import.number == number && import.branch == branch)
    }

    /// The import that wrote a revision.
    pub fn find(&self, branch: &str, revision: u64) -> Option<&KeyImport> {
        self.0.iter().find(|import| import.has_revision(revision) && import.branch == branch)
    }

    /// Returns false, and changes nothing, if the part is empty or cannot be recorded.
    fn add(&mut self, part: &KeyImport, settled: &[String]) -> bool {
        let place = self.0.iter().position(|known| known.number == part.number && known.branch == part.branch);
        let mut whole = match place {
            Some(place) => self.0[place].clone(),
            None => KeyImport {
                number: part.number,
                branch: part.branch.clone(),
                user: part.user.clone(),
                ..KeyImport::default()
            },
        };
        whole.absorb(part, settled);
        let is_empty = part.entry_count() == 0 && (settled.is_empty() || place.is_none());
        if is_empty || whole.user != part.user || whole.entry_count() > MAX_RANGES {
            return false;
        }

        if let Some(place) = place {
            self.0.remove(place);
        }
        self.0.push(whole);
        while self.0.len() > MAX_IMPORTS || self.0.iter().map(KeyImport::entry_count).sum::<usize>() > MAX_RANGES {
            self.0.remove(0);
        }
        true
    }
}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("{PREFIX}{id}")
}

/// Returns an instance's imports.
pub async fn read(store: &dyn Store, id: &InstanceId) -> Result<KeyImports> {
    let found = records::get::<KeyImports>(store, &key(id)).await?;
    Ok(found.map_or_default(|found| found.value))
}

/// Adds a part to its import, and drops the unconfirmed transactions with the digests `settled`. Returns the whole
/// import, or `None` unless that has the part.
pub async fn add(
    store: &dyn Store,
    id: &InstanceId,
    part: &KeyImport,
    settled: &[String],
) -> Result<Option<KeyImport>> {
    let imports = update(store, &key(id), |imports: &mut KeyImports| imports.add(part, settled)).await?;
    let whole = imports.as_ref().and_then(|imports| imports.get(&part.branch, part.number));
    let has_part = |whole: &&KeyImport| {
        part.ranges.iter().all(|(first, _)| whole.has_revision(*first))
            && (whole.is_undone || part.unconfirmed.iter().all(|one| whole.unconfirmed.contains(one)))
    };
    Ok(whole.filter(|whole| whole.user == part.user).filter(has_part).cloned())
}

/// Records that an undo of these imports has begun. Returns false if other requests kept changing the record.
pub async fn mark_undone(store: &dyn Store, id: &InstanceId, branch: &str, numbers: &[u64]) -> Result<bool> {
    let mark = |imports: &mut KeyImports| {
        let mut has_changed = false;
        for import in imports.0.iter_mut().filter(|import| import.branch == branch && numbers.contains(&import.number))
        {
            has_changed |= !import.is_undone;
            import.is_undone = true;
        }
        has_changed
    };
    Ok(update(store, &key(id), mark).await?.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(number: u64, revisions: impl IntoIterator<Item = u64>) -> KeyImport {
        let ranges = revisions.into_iter().map(|revision| (revision, revision)).collect();
        KeyImport { number, branch: "a".to_owned(), ranges, created: 1, ..KeyImport::default() }
    }

    #[test]
    fn an_import_has_only_its_own_revisions_in_any_order() {
        let mut imports = KeyImports::default();
        assert!(imports.add(&part(1, [10, 9]), &[]) && imports.add(&part(1, [5, 6]), &[]));
        assert!(!imports.add(&KeyImport { user: "other".to_owned(), ..part(1, [7]) }, &[]));

        let found: Vec<u64> = (0..20).filter(|revision| imports.find("a", *revision).is_some()).collect();
        assert_eq!(found, [5, 6, 9, 10]);
        assert_eq!(imports.get("a", 1).map(|whole| (whole.bounds(), whole.key_count())), Some(((5, 10), 2)));
        assert_eq!(imports.find("b", 5), None);
    }

    #[test]
    fn an_undone_import_records_its_revisions_but_announces_nothing() {
        let announcing = |digest: &str, part: KeyImport| KeyImport {
            unconfirmed: vec![Unconfirmed { after: 4, digest: digest.to_owned() }],
            ..part
        };
        let mut imports = KeyImports::default();
        assert!(imports.add(&announcing("first", part(1, [])), &[]));
        imports.0[0].is_undone = true;

        assert!(imports.add(&announcing("second", part(1, [5])), &["first".to_owned()]));
        assert_eq!(imports.get("a", 1).map(|whole| (whole.bounds(), whole.unconfirmed.len())), Some(((5, 5), 0)));
    }

    #[test]
    fn an_import_is_forgotten_whole_and_never_shortened() {
        let mut imports = KeyImports::default();
        assert!(imports.add(&part(1, [2, 4]), &[]));
        assert!(imports.add(&part(2, (10..).step_by(2).take(MAX_RANGES - 1)), &[]));
        assert_eq!(imports.get("a", 1), None);

        assert!(!imports.add(&part(2, [1 << 30, 1 << 31]), &[]));
        assert_eq!(imports.get("a", 2).unwrap().ranges.len(), MAX_RANGES - 1);
    }
}
