//! Records which revisions each undo has written. etcd does not record that, and cetcd's list of changes needs it.

use cetcd_core::InstanceId;
use serde::{Deserialize, Serialize};

use crate::{
    Result, Store,
    records::{self, Record},
    update,
};

/// The oldest undos of an instance are forgotten beyond this many, or beyond this many ranges of revisions.
const MAX_UNDOS: usize = 64;
const MAX_RANGES: usize = 2000;

/// The subject of an undo.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    /// The ID of a change, and the number of further changes.
    Changes(String, usize),
    /// A return to this revision.
    Revision(u64),
    /// A return to this snapshot.
    Snapshot(String),
}

/// Identifies an undo. All batches of one undo have the same value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    /// The cluster's branch. After a restore, the same revision may name another write.
    pub branch: String,
    /// The revision of its preview.
    pub preview: u64,
    /// Its subject.
    pub subject: Subject,
    /// Whether it reversed an undo of that subject.
    pub is_reversal: bool,
}

/// The undos of an instance, oldest first, each with the sorted first and last revisions of its ranges.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Undos(Vec<(Undo, Vec<(u64, u64)>)>);

impl records::Decode for Undos {}

impl Undos {
    /// The number of the undo that wrote a revision.
    pub fn find(&self, branch: &str, revision: u64) -> Option<usize> {
        self.0.iter().position(|(undo, ranges)| {
            let range = ranges.get(ranges.partition_point(|(_, last)| *last < revision));
            range.is_some_and(|(first, _)| *first <= revision) && undo.branch == branch
        })
    }

    /// The undo with a number from [`Self::find`].
    pub fn get(&self, number: usize) -> Option<&Undo> {
        self.0.get(number).map(|(undo, _)| undo)
    }

    fn add(&mut self, undo: &Undo, revisions: &[u64]) {
        let known = self.0.iter().position(|(known, _)| known == undo);
        let mut ranges = known.map_or_default(|number| self.0.remove(number).1);
        ranges.extend(revisions.iter().map(|revision| (*revision, *revision)));
        ranges.sort_unstable();
        ranges.dedup_by(|next, kept| {
            let is_adjacent = next.0 <= kept.1 + 1;
            if is_adjacent {
                kept.1 = kept.1.max(next.1);
            }
            is_adjacent
        });
        ranges.truncate(MAX_RANGES);
        self.0.push((undo.clone(), ranges));

        while self.0.len() > MAX_UNDOS || self.0.iter().map(|(_, ranges)| ranges.len()).sum::<usize>() > MAX_RANGES {
            self.0.remove(0);
        }
    }
}

/// The key of an instance's record.
pub fn key(id: &InstanceId) -> String {
    format!("/undos/{id}")
}

/// Returns an instance's undos, and the version of their record.
pub async fn read(store: &dyn Store, id: &InstanceId) -> Result<(Undos, u64)> {
    let found: Option<Record<Undos>> = records::get(store, &key(id)).await?;
    Ok(found.map_or_else(Default::default, |found| (found.value, found.revision)))
}

/// Records that an undo wrote `revisions`. Returns false if other requests kept changing the record.
pub async fn add(store: &dyn Store, id: &InstanceId, undo: &Undo, revisions: &[u64]) -> Result<bool> {
    let add = |undos: &mut Undos| {
        undos.add(undo, revisions);
        true
    };
    Ok(update(store, &key(id), add).await?.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn undo(preview: u64) -> Undo {
        Undo { branch: "a".to_owned(), preview, subject: Subject::Revision(2), is_reversal: false }
    }

    #[test]
    fn an_undo_has_only_its_own_revisions_of_its_own_history() {
        let mut undos = Undos::default();
        undos.add(&undo(4), &[6, 5, 9]);
        undos.add(&undo(4), &[10, 6]);
        let found: Vec<u64> = (0..20).filter(|revision| undos.find("a", *revision) == Some(0)).collect();
        assert_eq!(found, [5, 6, 9, 10]);
        assert_eq!(undos.find("b", 5), None);
    }

    #[test]
    fn the_oldest_undos_are_forgotten() {
        let mut undos = Undos::default();
        (0..100).for_each(|preview| undos.add(&undo(preview), &[preview + 1]));
        assert_eq!((undos.find("a", 36), undos.find("a", 37)), (None, Some(0)));

        undos.add(&undo(200), &(201..9000).step_by(2).collect::<Vec<_>>());
        assert_eq!((undos.0.len(), undos.0[0].1.len()), (1, MAX_RANGES));
    }
}
