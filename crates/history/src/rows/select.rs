//! Resolves an ID to its writes. The result depends only on the writes in its range, and never on their grouping.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::{
    Action, ChangeFilter, ChangeId, Row, Write, chunk_by_revision, common_folder,
    id::{ALL_SCOPE, MAX_ID_LENGTH, folder_scope, namespace_or_parent_scope, scope_of, short_form_scope},
    writes_between,
};

/// The keys that a revision changed, each with its operation.
type RevisionSignature<'a> = BTreeSet<(&'a [u8], Action)>;

fn signature<'a>(revision: &[&'a Write]) -> RevisionSignature<'a> {
    revision.iter().filter(|write| write.is_shown()).map(|write| (write.key.as_slice(), write.action)).collect()
}

impl ChangeId {
    /// Whether the ID includes this write, provided that it selects the write's revision.
    pub(super) fn covers(&self, write: &Write) -> bool {
        let is_in_scope = || self.scope == ALL_SCOPE || self.scope == scope_of(write);
        let is_in_short_scope = || {
            self.scope == ALL_SCOPE
                || self.scope == short_form_scope(write)
                || (self.first == self.last && is_in_scope())
        };
        let root = |scope: &str| scope.rsplit_once('/').map(|(root, _)| root.to_owned());
        if write.object.is_some() && !write.is_shown() {
            return false;
        }

        match &self.only {
            ChangeFilter::Shown => is_in_short_scope(),
            ChangeFilter::Deletions => write.action == Action::Delete && is_in_short_scope(),
            ChangeFilter::Import(number) => write.import == Some(*number),
            ChangeFilter::Each(_) => namespace_or_parent_scope(write).is_some_and(|place| place == self.scope),
            ChangeFilter::Burst { .. } => {
                self.folder().map_or_else(is_in_scope, |folder| write.key.starts_with(&folder))
            }
            ChangeFilter::Release(release) => {
                write.is_selected_by_short_id()
                    && !write.has_unknown_form
                    && self.namespace().is_some_and(|namespace| write.may_belong_to_helm_release(namespace, release))
                    && root(&self.scope) == root(&scope_of(write))
            }
        }
    }

    /// Whether `write`, which the ID [covers](Self::covers), is enough for the ID to select its revision.
    fn selects_revision_of(&self, write: &Write) -> bool {
        match &self.only {
            ChangeFilter::Shown | ChangeFilter::Deletions | ChangeFilter::Release(_) => {
                self.first == self.last || write.is_selected_by_short_id()
            }
            ChangeFilter::Import(_) => true,
            ChangeFilter::Each(action) => write.is_shown() && write.action == *action,
            ChangeFilter::Burst { actions, .. } => write.is_shown() && actions.contains(&write.action),
        }
    }

    /// For each revision that the filter selects, the writes that the ID covers. A burst's exceptions are not applied
    /// yet.
    fn matching_revisions<'a>(&self, writes: &'a [Write]) -> impl Iterator<Item = Vec<&'a Write>> {
        chunk_by_revision(writes_between(writes, self.first, self.last))
            .map(|revision| revision.iter().filter(|write| self.covers(write)).collect::<Vec<_>>())
            .filter(|covered| covered.iter().any(|write| self.selects_revision_of(write)))
    }

    /// Returns the writes that the ID selects, including those of leased keys.
    ///
    /// `writes` must cover at least the ID's range and scope, oldest first. The dependents of deleted objects are not
    /// added.
    pub fn select<'a>(&self, writes: &'a [Write]) -> Vec<&'a Write> {
        let mut excepted = HashSet::new();
        let mut selected = Vec::new();
        for revision in self.matching_revisions(writes) {
            if self.exceptions().contains(&revision[0].revision) {
                excepted.insert(signature(&revision));
            } else if excepted.is_empty() || !excepted.contains(&signature(&revision)) {
                selected.extend(revision);
            }
        }
        selected
    }

    /// The ID that selects exactly the revisions of these rows. `None` if there is none of an acceptable length.
    pub(super) fn for_burst(rows: &[&Row<'_>], writes: &[Write]) -> Option<Self> {
        let first = rows.first()?.id.first;
        let last = rows.iter().map(|row| row.id.last).max()?;
        let own: HashSet<u64> =
            rows.iter().flat_map(|row| row.first_write_per_revision()).map(|write| write.revision).collect();
        let has = |action: &Action| rows.iter().any(|row| row.count(*action) > 0);
        let actions: Vec<Action> = Action::SHOWN.into_iter().filter(has).collect();

        let is_in_first_scope =
            |row: &&Row<'_>| row.id.scope == rows[0].id.scope && !matches!(row.id.only, ChangeFilter::Release(_));
        let scope = if rows.iter().all(|row| row.is_plain_key_change()) {
            let whole = writes_between(writes, first, last).iter().filter(|write| own.contains(&write.revision));
            folder_scope(common_folder(whole.map(|write| write.key.as_slice())))
        } else if rows.iter().all(is_in_first_scope) {
            rows[0].id.scope.clone()
        } else {
            ALL_SCOPE.to_owned()
        };
        let wide =
            Self { scope, only: ChangeFilter::Burst { actions: actions.clone(), except: Vec::new() }, first, last };

        let mut excepted = HashSet::new();
        let mut except = Vec::new();
        for revision in wide.matching_revisions(writes) {
            let number = revision[0].revision;
            if !own.contains(&number) {
                except.extend(excepted.insert(signature(&revision)).then_some(number));
            } else if excepted.contains(&signature(&revision)) {
                return None;
            }
        }

        let id = Self { only: ChangeFilter::Burst { actions, except }, ..wide };
        (id.to_string().len() <= MAX_ID_LENGTH).then_some(id)
    }

    /// Groups the selected writes by two revisions: one with the state of their keys before the writes, and one with
    /// the state after them.
    ///
    /// No other change to those keys lies between the two revisions. `writes` must cover the ID's range, oldest first.
    pub fn group_by_revision_bounds<'a>(&self, writes: &'a [Write]) -> BTreeMap<(u64, u64), Vec<&'a Write>> {
        let mut own = self.select(writes);
        // Drop the writes that changed nothing, unless there are no others. In that case the undo plan needs their
        // keys, to report that nothing changed.
        if own.iter().any(|write| write.is_reverted_by_undo()) {
            own.retain(|write| write.is_reverted_by_undo());
        }

        let mut keys = BTreeMap::<&[u8], Vec<&Write>>::new();
        for write in own {
            keys.entry(&write.key).or_default().push(write);
        }
        let foreign = self.foreign_revisions(&keys, writes);

        let mut spans = BTreeMap::<_, Vec<_>>::new();
        for (key, own) in keys {
            let Some(foreign) = foreign.get(key) else {
                spans.entry((self.first - 1, self.last)).or_default().extend(own);
                continue;
            };
            for run in own.chunk_by(|a, b| foreign.range(a.revision..b.revision).next().is_none()) {
                spans.entry((run[0].revision - 1, run[run.len() - 1].revision)).or_default().extend_from_slice(run);
            }
        }
        spans
    }

    /// The revisions within the range at which others changed the keys of `own`.
    fn foreign_revisions<'a>(
        &self,
        own: &BTreeMap<&[u8], Vec<&Write>>,
        writes: &'a [Write],
    ) -> HashMap<&'a [u8], BTreeSet<u64>> {
        let mut foreign = HashMap::<&[u8], BTreeSet<u64>>::new();
        let mut seen = HashMap::<&[u8], u64>::new();
        for write in writes_between(writes, self.first, self.last) {
            let Some(own) = own.get(write.key.as_slice()) else { continue };
            if write.is_reverted_by_undo() && own.binary_search_by_key(&write.revision, |own| own.revision).is_err() {
                foreign.entry(&write.key).or_default().insert(write.revision);
            }

            // Routine puts of leased keys are not in `writes`, so detect them by the previous revision.
            let last_seen = seen.insert(&write.key, write.revision).unwrap_or(self.first - 1);
            if write.object.is_none() && write.previous_revision > last_seen {
                foreign.entry(&write.key).or_default().insert(write.previous_revision);
            }
        }
        foreign
    }
}
