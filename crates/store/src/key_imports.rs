//! Records which revisions each import of keys has written. See `docs/design/history.md#imports`.
//!
//! An undo of an import reverts exactly these revisions, so a record is dropped whole and never shortened.

use cetcd_core::InstanceId;
use serde::{Deserialize, Serialize};

use crate::{Result, Store, records, update};

/// The prefix of all records.
pub const PREFIX: &str = "/key-imports/";

/// The oldest imports of an instance are forgotten beyond this many, or beyond this many ranges of revisions.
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

    fn absorb(&mut self, part: &Self) {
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
    fn add(&mut self, part: &KeyImport) -> bool {
        let place = self.0.iter().position(|known| known.number == part.number && known.branch == part.branch);
        let mut whole = match place {
            Some(place) => self.0[place].clone(),
            None => KeyImport { ranges: Vec::new(), created: 0, updated: 0, deleted: 0, ..part.clone() },
        };
        whole.absorb(part);
        if part.ranges.is_empty() || whole.user != part.user || whole.ranges.len() > MAX_RANGES {
            return false;
        }

        if let Some(place) = place {
            self.0.remove(place);
        }
        self.0.push(whole);
        while self.0.len() > MAX_IMPORTS || self.0.iter().map(|import| import.ranges.len()).sum::<usize>() > MAX_RANGES
        {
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

/// Adds a part to its import, and returns the whole import. Returns `None` unless that has the part.
pub async fn add(store: &dyn Store, id: &InstanceId, part: &KeyImport) -> Result<Option<KeyImport>> {
    let imports = update(store, &key(id), |imports: &mut KeyImports| imports.add(part)).await?;
    let whole = imports.as_ref().and_then(|imports| imports.get(&part.branch, part.number));
    let has_part = |whole: &&KeyImport| part.ranges.iter().all(|(first, _)| whole.has_revision(*first));
    Ok(whole.filter(|whole| whole.user == part.user).filter(has_part).cloned())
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
        assert!(imports.add(&part(1, [10, 9])) && imports.add(&part(1, [5, 6])));
        assert!(!imports.add(&KeyImport { user: "other".to_owned(), ..part(1, [7]) }));

        let found: Vec<u64> = (0..20).filter(|revision| imports.find("a", *revision).is_some()).collect();
        assert_eq!(found, [5, 6, 9, 10]);
        assert_eq!(imports.get("a", 1).map(|whole| (whole.bounds(), whole.key_count())), Some(((5, 10), 2)));
        assert_eq!(imports.find("b", 5), None);
    }

    #[test]
    fn an_import_is_forgotten_whole_and_never_shortened() {
        let mut imports = KeyImports::default();
        assert!(imports.add(&part(1, [2, 4])));
        assert!(imports.add(&part(2, (10..).step_by(2).take(MAX_RANGES - 1))));
        assert_eq!(imports.get("a", 1), None);

        assert!(!imports.add(&part(2, [1 << 30, 1 << 31])));
        assert_eq!(imports.get("a", 2).unwrap().ranges.len(), MAX_RANGES - 1);
    }
}
