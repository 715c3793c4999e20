//! The restores that have replaced an instance's data. History lists them, and marks the writes that they rolled back.

use std::cmp::Ordering;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::lineage::Branch;
use crate::InstanceId;

/// The status keeps this many restores.
const MAX_RESTORES: usize = 10;

/// A restore in place that has finished.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PastRestore {
    /// When it was verified.
    pub at: Timestamp,
    /// The name of the restored snapshot.
    pub snapshot: String,
    /// The time of the restored moment, if the snapshot was built from the archive.
    pub moment: Option<Timestamp>,
    /// The instance that the data came from, if it is another one.
    pub other_instance: Option<InstanceId>,
    /// The branch of the restored data, if the snapshot has a record of it.
    pub data_branch: Option<Branch>,
    /// The revision of the restored data in that branch.
    pub data_revision: u64,
    /// The branch that the restore began.
    pub branch: Branch,
    /// The revision at which that branch began.
    pub start_revision: u64,
}

/// Orders branches by their age.
fn compare(one: &Branch, other: &Branch) -> Ordering {
    if one.id == other.id { Ordering::Equal } else { one.number.cmp(&other.number) }
}

impl PastRestore {
    /// Whether the restore came after this revision of a branch.
    pub fn follows(&self, branch: &Branch, revision: u64) -> bool {
        compare(branch, &self.branch).then(revision.cmp(&self.start_revision)).is_le()
    }

    /// Appends the restore to `restores`, and drops the oldest beyond the limit.
    pub fn record(self, restores: &mut Vec<Self>) {
        restores.push(self);
        restores.drain(..restores.len().saturating_sub(MAX_RESTORES));
    }
}

/// Whether `restores`, which are oldest first, are known to have removed a revision of a branch from the present data.
/// A later restore can bring back the writes that an earlier one rolled back.
pub fn is_rolled_back(restores: &[PastRestore], branch: &Branch, revision: u64) -> bool {
    // The newest branch that the present data descends from, among those that are not ruled out yet.
    let mut ancestor: Option<&Branch> = None;
    for restore in restores.iter().rev() {
        if ancestor.is_some_and(|ancestor| compare(&restore.branch, ancestor).is_gt()) {
            continue;
        }
        if compare(branch, &restore.branch).is_ge() {
            return false;
        }
        if restore.other_instance.is_some() {
            return true;
        }

        let Some(source) = &restore.data_branch else { return false };
        match compare(branch, source) {
            Ordering::Greater => return true,
            Ordering::Equal => return revision > restore.data_revision,
            Ordering::Less => ancestor = Some(source),
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn branch(number: u64) -> Branch {
        Branch { number, id: number.to_string(), ..Branch::default() }
    }

    /// The restore that began the branch `number`, with the data of the branch `from`.
    fn restore(number: u64, from: u64, data_revision: u64) -> PastRestore {
        PastRestore { branch: branch(number), data_branch: Some(branch(from)), data_revision, ..PastRestore::default() }
    }

    #[test]
    fn a_later_restore_decides_which_writes_hold() {
        let writes = [(1, 10), (1, 15), (1, 25), (2, 105), (2, 120), (3, 300)];
        let rolled_back = |restores: &[PastRestore]| {
            writes.map(|(number, revision)| is_rolled_back(restores, &branch(number), revision))
        };
        assert_eq!(rolled_back(&[]), [false; 6]);
        assert_eq!(rolled_back(&[restore(2, 1, 10)]), [false, true, true, false, false, false]);
        assert_eq!(rolled_back(&[restore(2, 1, 10), restore(3, 2, 110)]), [false, true, true, false, true, false]);
        assert_eq!(rolled_back(&[restore(2, 1, 10), restore(3, 1, 20)]), [false, false, true, true, true, false]);
    }

    #[test]
    fn data_of_unknown_origin_marks_no_write() {
        let unknown = PastRestore { data_branch: None, ..restore(2, 1, 10) };
        assert!(!is_rolled_back(&[unknown], &branch(1), 50));
    }
}
