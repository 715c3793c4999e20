//! Turns the earlier and the current state of each key into a step of the plan.
//!
//! A plain key is decided at once. Kubernetes objects are decided together, after all of them have been read.

use std::collections::BTreeMap;

use cetcd_etcd::keyspace::escape;
use cetcd_kube_storage::{
    content::{self, Edit},
    layout::{DEFAULT_ROOT, Roots, is_internal_key, kube_system_key},
    name::{Name, Pattern},
    object::{Body, Object, is_deleting},
    undo::{
        self, Caution, Change, Facts, Goal, Hazard, LiveReader, Place, Relation, STOP_DELETION_STAGE, Selector,
        Subject, UndoOptions,
    },
    value::{has_object_header, is_object, may_be_object},
};
use tempfile::NamedTempFile;

use super::{
    EarlierKeySource,
    gather::{ChangedKeys, KeyEffect},
    triage::{Triage, UnwrittenReason, skip_leaves_damage, triage},
};
use crate::{
    Error, MAX_OBJECTS, Operation, Options, Request, Result, Selection, Skip, State, Step, Summary,
    changes::WriteEffect,
    compare::{KeyStates, decide, is_lock},
    plan::Draft,
    reader::ClusterView,
    room::estimated_growth_bytes,
    roots::candidate_roots,
    step::Decision,
};

/// The maximum size of the unchanged keys that are copied from the cluster into the plan. With them, a later preview
/// can be built after the source revision is compacted.
const MAX_UNCHANGED_KEY_BYTES: usize = 32 << 20;
/// The maximum number of folders that are probed for a Kubernetes root.
const MAX_PROBED_ROOTS: usize = 256;

/// The parts of an object's step that are kept until all objects are known.
struct PendingStep {
    id: i64,
    decision: Decision,
    operation: Operation,
    cost: u64,
    /// Whether the step keeps fields that a controller has changed since.
    is_rebased: bool,
}

pub(super) struct PlanBuilder<'a> {
    options: Options,
    goal: Goal,
    /// The namespace or object to restore. `None` if the keys come from changes or from a reversed undo.
    subject: Option<&'a Subject>,
    gathered: Option<&'a ChangedKeys<'a>>,
    preview: ClusterView<'a>,
    draft: Draft,
    summary: Summary,
    spare_bytes: usize,
    leases: BTreeMap<i64, bool>,
    roots: Roots,
    /// Whether an API server uses each of these folders.
    tried_roots: BTreeMap<Vec<u8>, bool>,
    selector: Option<Selector<'a>>,
    /// Keys that are already in the draft, but that the selector may still reject.
    candidates: Vec<Vec<u8>>,
    objects: Vec<(Change, PendingStep)>,
    /// Keys that are not written, and that the summary lists only if the selector chooses them.
    asides: Vec<(Vec<u8>, UnwrittenReason)>,
    /// The exclusions that match an object which has no step.
    used: Vec<Pattern>,
}

impl<'a> PlanBuilder<'a> {
    pub fn new(
        request: &'a Request,
        earlier: &EarlierKeySource,
        gathered: Option<&'a ChangedKeys<'a>>,
        preview: ClusterView<'a>,
        draft: Draft,
    ) -> Self {
        let (subject, mut roots) = match &request.selection {
            Selection::Objects(subject, root) => (Some(subject), Roots::known_roots_with(root)),
            Selection::Key(_) | Selection::Prefix(_) => (None, Roots::default()),
        };
        for root in request.changes.spans.iter().filter_map(|span| span.root.as_deref()) {
            roots.add(root);
        }
        let goal = request.goal();
        let subject = subject.filter(|_| goal == Goal::Moment);
        let Options { by_dependencies, allow, .. } = request.options.clone();
        let is_reversal = request.reverse.is_some();
        let is_cheap = matches!(earlier, EarlierKeySource::Cluster) && subject.is_none();
        Self {
            options: if is_reversal {
                Options { by_dependencies, allow, ..Options::default() }
            } else {
                request.options.clone()
            },
            goal,
            subject,
            gathered,
            preview,
            draft,
            summary: Summary { preview: preview.revision, is_whole: goal == Goal::Moment, ..Summary::default() },
            spare_bytes: if is_cheap { MAX_UNCHANGED_KEY_BYTES } else { usize::MAX },
            leases: BTreeMap::new(),
            roots,
            tried_roots: BTreeMap::new(),
            selector: subject.map(Selector::new),
            candidates: Vec::new(),
            objects: Vec::new(),
            asides: Vec::new(),
            used: Vec::new(),
        }
    }

    /// Adds a key of the scope.
    pub fn add(&mut self, key: Vec<u8>, wanted: Option<State>, current: Option<State>) -> Result<()> {
        let is_in = |subject: &Subject| Name::from_key(&self.roots, &key).is_some_and(|name| subject.contains(&name));
        let is_added = wanted.is_none() && self.subject.is_some_and(is_in);
        if let Some(selector) = self.selector.as_mut().filter(|_| !is_added) {
            let Some((name, state)) = Name::from_key(&self.roots, &key).zip(wanted.as_ref()) else { return Ok(()) };
            let object = Object::parse_or_opaque(&state.value);
            if !selector.add(&key, &name, &object, (state.created, state.written)) {
                let is_routine = name.is_transient() || name.is_internal() || name.resource == "namespaces";
                let is_namespace = matches!(self.subject, Some(Subject::Namespace(_)));
                if is_namespace && current.is_none() && name.namespace.is_empty() && !is_routine {
                    self.summary.add_caution(Caution::NotIncluded, &|| name.display_name());
                }
                return Ok(());
            }
            self.candidates.push(key.clone());
        }
        self.plan_step(Step { key, wanted, current, ..Step::default() }, None)
    }

    /// Adds a step that reverses a step of an earlier undo. The key is skipped unless it still has the value that undo
    /// wrote.
    pub fn add_reversal(&mut self, step: Step, current: Option<State>) -> Result<()> {
        let uid = |state: Option<&State>| Some(Object::parse(&state?.value)?.uid()?.to_owned());
        let written = step.edited_value().or_else(|| Some(step.wanted.as_ref()?.value.clone()));
        // Controllers update an object's status at once, so compare only the content.
        let current_content = current.as_ref().and_then(|now| content::digest(&now.value));
        let is_same_object = current_content.is_some()
            && current_content == written.and_then(|value| content::digest(&value))
            && uid(current.as_ref()).is_some_and(|now| Some(now) == uid(step.wanted.as_ref()));
        let is_own = is_same_object
            || step.value_and_lease_to_write() == current.as_ref().map(|state| (state.value.as_slice(), state.lease));
        self.plan_step(Step { key: step.key, wanted: step.current, current, ..Step::default() }, Some(is_own))
    }

    fn plan_step(&mut self, mut step: Step, is_own: Option<bool>) -> Result<()> {
        self.summary.matched += 1;
        let mut touch = self.key_effect(&step.key);
        let is_rebased = match self.gathered.zip(touch.as_mut()) {
            Some((all, touch)) if !self.options.allows(Skip::ChangedSince) => {
                all.rebase(&self.roots, touch, &mut step)?
            }
            _ => false,
        };

        let mut pair = KeyStates {
            key: &step.key,
            wanted: step.wanted.as_ref(),
            current: step.current.as_ref(),
            is_lease_gone: false,
        };
        let is_marked = |state: &State| is_object(&state.value) && is_deleting(&state.value) == Some(true);
        let may_stay_marked = || (self.options.only_deleted || touch.is_some()) && pair.current.is_some_and(is_marked);
        let mut change = if pair.differs() || may_stay_marked() { self.object_change(&step)? } else { None };
        if !pair.differs() && change.is_none() {
            return self.store_unwritten(&step);
        }
        let is_superseded = touch.is_some_and(|touch| self.is_superseded(&touch, &step, change.as_mut()));
        // If a deleted plain key has been given a new value, report it, unless it did not exist before the change
        // either.
        let is_deletion =
            |touch: KeyEffect| touch.written == WriteEffect::Deleted && (change.is_some() || step.wanted.is_none());
        let only_deleted = self.options.only_deleted || touch.is_some_and(is_deletion);
        let Triage { is_step, edit, aside } = triage(&step, change.as_ref(), only_deleted, &self.options, self.goal);
        for pattern in self.options.exclude.iter().filter(|_| !is_step) {
            if change.as_ref().is_some_and(|one| pattern.matches(&one.name, one.kind())) && !self.used.contains(pattern)
            {
                self.used.push(pattern.clone());
            }
        }
        match aside.filter(|_| touch.is_none_or(|touch| touch.link.is_none())) {
            Some(aside) if self.selector.is_some() && aside != UnwrittenReason::Added => {
                self.asides.push((step.key.clone(), aside));
            }
            Some(aside) => self.list_in_summary(&step.key, aside),
            None => {}
        }
        pair.is_lease_gone = is_step && !self.is_lease_alive(pair.wanted.map_or(0, |wanted| wanted.lease))?;
        let Some(mut decision) = decide(pair, &self.options).filter(|_| is_step) else {
            return self.store_unwritten(&step);
        };
        decision.edit = edit;
        decision.skip = match (is_own, decision.skip) {
            (Some(false), _) => Some(Skip::Changed),
            (Some(true), Some(Skip::LiveLease)) => None,
            (_, None) if is_superseded && !self.options.allows(Skip::ChangedSince) => Some(Skip::ChangedSince),
            (_, skip) => skip,
        };
        let internal = Skip::Kubernetes(Hazard::Internal);
        if is_internal_key(&step.key)
            && !self.options.allows(internal)
            && self.preview.get(&kube_system_key(DEFAULT_ROOT))?.is_some()
        {
            decision.skip = Some(internal);
        }
        step.decision = decision;
        let edited = step.edited_value();
        step.decision.edit = edit.filter(|_| edited.is_some());
        if let (Some(change), Some(value), Some(Edit::Mark)) = (&mut change, &edited, edit) {
            (change.wanted, change.facts.backends) = (Object::parse(value), Vec::new());
        }
        let step_is_lock = step.wanted.iter().chain(&step.current).any(|state| is_lock(&step.key, state.lease));
        let pending = PendingStep {
            id: self.draft.add(&step.key, step.wanted.as_ref(), step.current.as_ref())?,
            operation: step.operation(),
            cost: estimated_growth_bytes(
                &step.key,
                edited.as_deref().unwrap_or(step.value_and_lease_to_write().unwrap_or_default().0),
            ),
            decision: step.decision,
            is_rebased,
        };
        let Some(change) = change else {
            if pending.decision.skip.is_some_and(|skip| skip_leaves_damage(skip, None, self.goal)) && !step_is_lock {
                self.summary.remaining.add_key(&step.key);
            }
            return self.store_step(&pending, Place::default(), &|| escape(&step.key));
        };
        if self.objects.len() == MAX_OBJECTS {
            return Err(Error::TooMany);
        }
        self.objects.push((Change { is_held: pending.decision.skip.is_some(), ..change }, pending));
        Ok(())
    }

    fn key_effect(&self, key: &[u8]) -> Option<KeyEffect> {
        self.gathered?.keys.get(key).copied()
    }

    /// Whether the key has changed again since the changes that are undone, so that reverting them would also revert
    /// that later change.
    fn is_superseded(&self, touch: &KeyEffect, step: &Step, change: Option<&mut Change>) -> bool {
        let is_intact = touch.is_unchanged_since(&self.roots, &step.key, step.current.as_ref());
        touch.is_interrupted
            || match change {
                Some(change) if touch.written == WriteEffect::Put => {
                    // The same ciphertext is the same object, even if an undo has created its key again.
                    change.is_replaced &= !is_intact || change.current.as_ref().and_then(Object::uid).is_some();
                    !is_intact || change.is_replaced
                }
                // A replaced object is reported as a conflict elsewhere. Once the replacement is deleted, the earlier
                // object can be restored.
                Some(change) if change.is_replaced || step.current.is_none() => false,
                _ => !is_intact,
            }
    }

    fn list_in_summary(&mut self, key: &[u8], aside: UnwrittenReason) {
        match aside {
            UnwrittenReason::Edited => self.summary.edited.add_key(key),
            UnwrittenReason::Added => self.summary.added.add_key(key),
            UnwrittenReason::Marked => {
                self.summary.marked.add_key(key);
                self.summary.remaining.add_key(key);
            }
        }
    }

    /// Stores the earlier state of a key that the undo does not write, so that this plan can be the source of another.
    fn store_unwritten(&mut self, step: &Step) -> Result<()> {
        let Some(wanted) = step.wanted.as_ref().filter(|_| self.summary.is_whole) else { return Ok(()) };
        match self.spare_bytes.checked_sub(200 + step.key.len() + wanted.value.len()) {
            Some(left) => {
                self.spare_bytes = left;
                self.draft.add(&step.key, Some(wanted), None)?;
            }
            None => self.summary.is_whole = false,
        }
        Ok(())
    }

    fn store_step(&mut self, pending: &PendingStep, place: Place, name: &dyn Fn() -> String) -> Result<()> {
        let PendingStep { id, decision, operation, cost, .. } = pending;
        self.summary.count_step(decision.kind.as_deref(), *operation, decision.skip, name);
        self.draft.add_step(*id, decision, if decision.skip.is_some() { 0 } else { *cost }, place)
    }

    fn is_lease_alive(&mut self, lease: i64) -> Result<bool> {
        if lease != 0 && !self.leases.contains_key(&lease) {
            let ClusterView { live, through, runtime, .. } = self.preview;
            self.leases.insert(lease, runtime.block_on(live.has_lease(through, lease))?);
        }
        Ok(self.leases.get(&lease).copied().unwrap_or(true))
    }

    fn is_kubernetes_root(&mut self, root: &[u8]) -> Result<bool> {
        if !self.tried_roots.contains_key(root) {
            let is_used = self.preview.get(&kube_system_key(root))?.is_some_and(|value| may_be_object(&value));
            self.tried_roots.insert(root.to_vec(), is_used);
        }
        Ok(self.tried_roots[root])
    }

    /// Describes how a Kubernetes object differs. Returns `None` for any other key.
    fn object_change(&mut self, step: &Step) -> Result<Option<Change>> {
        let states = [step.wanted.as_ref(), step.current.as_ref()];
        let is_declared = |state: &&State| is_object(&state.value) || has_object_header(&state.value);
        if self.roots.split_key(&step.key).is_none() && states.iter().flatten().any(is_declared) {
            for root in candidate_roots(&step.key) {
                if self.tried_roots.len() < MAX_PROBED_ROOTS && self.is_kubernetes_root(root)? {
                    self.roots.add(root);
                    break;
                }
            }
        }
        let Some(name) = Name::from_key(&self.roots, &step.key) else { return Ok(None) };

        // A live value without an object's header may be the damage itself, which only a plain write can repair.
        let [mut wanted, mut current] = states.map(|state| {
            let value = &state?.value;
            Object::parse(value).or_else(|| has_object_header(value).then(|| Object::parse_or_opaque(value)))
        });
        if wanted.is_none() && step.wanted.is_some() {
            if !self.is_kubernetes_root(&name.root)? {
                return Ok(None);
            }
            [wanted, current] = states.map(|state| Some(Object::parse_or_opaque(&state?.value)));
        }
        if wanted.is_none() && current.is_none() {
            return Ok(None);
        }

        let uids = wanted.as_ref().and_then(Object::uid).zip(current.as_ref().and_then(Object::uid));
        let is_new_key = states[0].zip(states[1]).is_some_and(|(then, now)| then.created != now.created);
        let is_replaced = uids.map_or(is_new_key && current.is_some(), |(then, now)| then != now);
        let revisions = states[0].map_or((0, 0), |state| (state.created, state.written));
        let [then, now] = states.map(|state| Some(state?.value.as_slice()));
        Ok(Some(Change {
            key: step.key.clone(),
            is_deliberate: self.goal == Goal::Reversal
                || self.gathered.is_some_and(|all| all.is_written_directly(&step.key, &name)),
            facts: Facts::from_values(&name, then, now),
            name,
            wanted,
            current,
            revisions,
            is_replaced,
            is_held: false,
            is_companion: false,
        }))
    }

    pub fn finish(mut self) -> Result<(Summary, NamedTempFile)> {
        let chosen = self.selector.take().map(Selector::finish).transpose().map_err(Error::Ambiguous)?;
        if let Some(chosen) = &chosen {
            self.candidates
                .iter()
                .filter(|key| !chosen.contains_key(*key))
                .try_for_each(|key| self.draft.remove_key(key))?;
            self.objects.retain(|(change, _)| chosen.contains_key(&change.key));
            for (key, aside) in std::mem::take(&mut self.asides) {
                if chosen.get(&key).is_some_and(|link| *link == Relation::Certain || aside == UnwrittenReason::Marked) {
                    self.list_in_summary(&key, aside);
                }
            }
            self.summary.matched = chosen.len() as u64;
        }
        let gathered = self.gathered;
        let link =
            |key: &[u8]| chosen.as_ref().map_or_else(|| gathered?.keys.get(key)?.link, |all| all.get(key).copied());
        let (mut changes, pending): (Vec<Change>, Vec<PendingStep>) =
            std::mem::take(&mut self.objects).into_iter().unzip();
        for change in &mut changes {
            let is_reclaimed =
                |one: &Object| matches!(one.body, Body::Volume { claim: Some(_), .. }) && one.loses_data_with_claim();
            let is_deleted = self.goal == Goal::Change && (change.current.is_none() || change.stops_deletion());
            change.is_companion = link(&change.key) == Some(Relation::Volume)
                || is_deleted && change.wanted.as_ref().is_some_and(is_reclaimed);
        }
        let Options { only_deleted, by_dependencies, exclude, .. } = &self.options;
        // Reject an unknown kind: a typo would restore the objects that the user wanted to exclude.
        let mut unknown = exclude.iter().filter(|pattern| {
            pattern.built_in_resource().is_none() && !changes.is_empty() && !self.used.contains(pattern)
        });
        if let Some(pattern) =
            unknown.find(|pattern| !changes.iter().any(|change| pattern.matches(&change.name, change.kind())))
        {
            return Err(Error::UnknownKind(pattern.to_string()));
        }
        let allow = self.options.allowed_hazards();
        let repeats = *only_deleted || self.goal == Goal::Change;
        let rules = UndoOptions {
            goal: self.goal,
            only_deleted: *only_deleted,
            in_key_order: !by_dependencies,
            exclude,
            allow: &allow,
        };
        let verdicts = undo::plan(&changes, rules, &mut self.preview)?;
        for ((change, mut pending), verdict) in changes.iter().zip(pending).zip(verdicts) {
            let (decision, name) = (&mut pending.decision, || change.name.display_name());
            decision.skip = verdict.hazard.map(Skip::Kubernetes).or(decision.skip);
            (decision.kind, decision.guard) = (Some(change.kind().to_owned()), verdict.guard);
            let is_guess = link(&change.key) == Some(Relation::Guess);
            self.summary.remedies.extend(verdict.remedy);
            if decision.skip.is_some_and(|skip| skip_leaves_damage(skip, Some(change), self.goal)) {
                self.summary.remaining.add_key(&change.key);
            }
            for caution in verdict
                .cautions
                .into_iter()
                .chain((is_guess && decision.skip.is_none()).then_some(Caution::OwnerUnknown))
                .chain((pending.is_rebased && decision.skip.is_none()).then_some(Caution::KeepsControlled))
            {
                self.summary.add_caution(caution, &name);
            }
            let is_written = decision.skip.is_none();
            self.summary.stops_deletion |=
                is_written && (verdict.place.stage == STOP_DELETION_STAGE || repeats && change.stops_deletion());
            self.summary.needs_check |= is_written && change.wanted.is_some();
            // A namespace whose step is skipped does not need the pause that follows the stop stage.
            let place =
                if is_written || verdict.place.stage != STOP_DELETION_STAGE { verdict.place } else { Place::default() };
            self.store_step(&pending, place, &name)?;
        }
        self.summary.sort();
        let file = self.draft.finish(&mut self.summary)?;
        Ok((self.summary, file))
    }
}
