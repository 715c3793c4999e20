//! Turns pairs of states into steps. A plain key is decided at once, and Kubernetes objects when all are known.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_etcd::keyspace::escape;
use cetcd_kube_storage::{
    layout::{DEFAULT_ROOT, Roots, is_internal_key, marker},
    name::Name,
    object::Object,
    undo::{self, Caution, Change, Hazard, Link, Live, Place, Rules, STOP_STAGE, Selector, Subject},
    value::is_object,
};
use tempfile::NamedTempFile;

use super::Earlier;
use crate::{
    Error, MAX_OBJECTS, Operation, Options, Request, Result, Selection, Skip, State, Step, Summary,
    compare::{Pair, decide},
    plan::Draft,
    reader::View,
    room::cost,
    roots::candidates,
    step::Decision,
};

/// Keys that do not differ are copied from the cluster up to this size, so that a later preview needs no source.
const MAX_SPARE_BYTES: usize = 32 << 20;
/// The most folders that are tried as roots.
const MAX_TRIED_ROOTS: usize = 256;

/// The stored part of an object's step.
struct Pending {
    id: i64,
    decision: Decision,
    operation: Operation,
    cost: u64,
}

pub(super) struct Planning<'a> {
    options: Options,
    /// Whether the selection is a namespace or an object, whose deletion may still be under way.
    stops_deletions: bool,
    is_namespace: bool,
    preview: View<'a>,
    draft: Draft,
    summary: Summary,
    spare_bytes: usize,
    leases: BTreeMap<i64, bool>,
    roots: Roots,
    tried_roots: BTreeSet<Vec<u8>>,
    selector: Option<Selector<'a>>,
    /// The stored keys that the selector may still drop.
    candidates: Vec<Vec<u8>>,
    objects: Vec<(Change, Pending)>,
}

impl<'a> Planning<'a> {
    pub fn new(request: &'a Request, earlier: &Earlier, preview: View<'a>, draft: Draft) -> Self {
        let (subject, roots) = match &request.selection {
            Selection::Objects(subject, root) => (Some(subject), Roots::with(root)),
            Selection::Key(_) | Selection::Prefix(_) => (None, Roots::default()),
        };
        let Options { by_dependencies, allow, .. } = request.options.clone();
        let is_reversal = request.reverse.is_some();
        let is_cheap = matches!(earlier, Earlier::Cluster) && subject.is_none();
        Self {
            options: if is_reversal {
                Options { by_dependencies, allow, ..Options::default() }
            } else {
                request.options.clone()
            },
            stops_deletions: subject.is_some(),
            is_namespace: matches!(subject, Some(Subject::Namespace(_))),
            preview,
            draft,
            summary: Summary { preview: preview.revision, is_whole: !is_reversal, ..Summary::default() },
            spare_bytes: if is_cheap { MAX_SPARE_BYTES } else { usize::MAX },
            leases: BTreeMap::new(),
            roots,
            tried_roots: BTreeSet::new(),
            selector: subject.filter(|_| !is_reversal).map(Selector::new),
            candidates: Vec::new(),
            objects: Vec::new(),
        }
    }

    /// Adds a key of the scope.
    pub fn add(&mut self, key: Vec<u8>, wanted: Option<State>, current: Option<State>) -> Result<()> {
        if let Some(selector) = &mut self.selector {
            let Some(((name, object), state)) = wanted
                .as_ref()
                .and_then(|state| Name::of(&self.roots, &key).zip(Object::parse(&state.value)).zip(Some(state)))
            else {
                return Ok(());
            };
            if !selector.add(&key, &name, &object, (state.created, state.written)) {
                let is_routine = name.is_transient() || name.is_internal() || name.resource == "namespaces";
                if self.is_namespace && current.is_none() && name.namespace.is_empty() && !is_routine {
                    self.summary.caution(Caution::NotIncluded, &|| name.label());
                }
                return Ok(());
            }
            self.candidates.push(key.clone());
        }
        self.compare(Step { key, wanted, current, ..Step::default() }, None)
    }

    /// Adds a step of the undo that is reversed. A key is left alone unless it is still what that undo wrote.
    pub fn reverse(&mut self, step: Step, current: Option<State>) -> Result<()> {
        let uid = |state: Option<&State>| Some(Object::parse(&state?.value)?.uid()?.to_owned());
        // Controllers update the status of an object at once.
        let is_same_object =
            step.current.is_none() && uid(current.as_ref()).is_some_and(|now| Some(now) == uid(step.wanted.as_ref()));
        let is_own =
            is_same_object || step.written() == current.as_ref().map(|state| (state.value.as_slice(), state.lease));
        self.compare(Step { key: step.key, wanted: step.current, current, ..Step::default() }, Some(is_own))
    }

    fn compare(&mut self, mut step: Step, is_own: Option<bool>) -> Result<()> {
        self.summary.matched += 1;
        let mut pair =
            Pair { key: &step.key, wanted: step.wanted.as_ref(), current: step.current.as_ref(), is_lease_gone: false };
        let change = if pair.differs() { self.change(&step)? } else { None };
        let is_deleted = |change: &Change| change.is_replaced || (self.stops_deletions && change.stops_deletion());
        let is_wanted = !self.options.only_deleted || step.current.is_none() || change.as_ref().is_some_and(is_deleted);
        if is_wanted && pair.differs() {
            pair.is_lease_gone = !self.has_lease(pair.wanted.map_or(0, |wanted| wanted.lease))?;
        }
        let Some(mut decision) = decide(pair, &self.options).filter(|_| is_wanted) else { return self.spare(&step) };
        decision.skip = match (is_own, decision.skip) {
            (Some(false), _) => Some(Skip::Changed),
            (Some(true), Some(Skip::LiveLease)) => None,
            (_, skip) => skip,
        };
        let internal = Skip::Kubernetes(Hazard::Internal);
        if is_internal_key(&step.key)
            && !self.options.allows(internal)
            && self.preview.get(&marker(DEFAULT_ROOT))?.is_some()
        {
            decision.skip = Some(internal);
        }
        step.decision = decision;
        let pending = Pending {
            id: self.draft.add(&step.key, step.wanted.as_ref(), step.current.as_ref())?,
            operation: step.operation(),
            cost: cost(&step.key, step.written().unwrap_or_default().0),
            decision: step.decision,
        };
        let Some(change) = change else { return self.store(&pending, Place::default(), &|| escape(&step.key)) };
        if self.objects.len() == MAX_OBJECTS {
            return Err(Error::TooMany);
        }
        self.objects.push((Change { is_held: pending.decision.skip.is_some(), ..change }, pending));
        Ok(())
    }

    /// Keeps the earlier state of a key that is not part of the undo.
    fn spare(&mut self, step: &Step) -> Result<()> {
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

    fn store(&mut self, pending: &Pending, place: Place, name: &dyn Fn() -> String) -> Result<()> {
        let Pending { id, decision, operation, cost } = pending;
        self.summary.count(decision.kind.as_deref(), *operation, decision.skip, name);
        self.draft.decide(*id, decision, if decision.skip.is_some() { 0 } else { *cost }, place)
    }

    fn has_lease(&mut self, lease: i64) -> Result<bool> {
        if lease != 0 && !self.leases.contains_key(&lease) {
            let View { live, through, runtime, .. } = self.preview;
            self.leases.insert(lease, runtime.block_on(live.has_lease(through, lease))?);
        }
        Ok(self.leases.get(&lease).copied().unwrap_or(true))
    }

    /// Returns `None` unless the key is that of a Kubernetes object.
    fn change(&mut self, step: &Step) -> Result<Option<Change>> {
        let states = [step.wanted.as_ref(), step.current.as_ref()];
        if self.roots.object(&step.key).is_none() && states.iter().flatten().any(|state| is_object(&state.value)) {
            for root in candidates(&step.key) {
                let is_new = self.tried_roots.len() < MAX_TRIED_ROOTS && self.tried_roots.insert(root.to_vec());
                if is_new && self.preview.get(&marker(root))?.is_some_and(|value| is_object(&value)) {
                    self.roots.add(root);
                    break;
                }
            }
        }
        let Some(name) = Name::of(&self.roots, &step.key) else { return Ok(None) };
        let [wanted, current] = states.map(|state| Object::parse(&state?.value));
        if wanted.is_some() != step.wanted.is_some() || (wanted.is_none() && current.is_none()) {
            return Ok(None);
        }
        let uids = wanted.as_ref().and_then(Object::uid).zip(current.as_ref().and_then(Object::uid));
        let is_new_key = states[0].zip(states[1]).is_some_and(|(then, now)| then.created != now.created);
        let is_replaced = uids.map_or(is_new_key && current.is_some(), |(then, now)| then != now);
        let revisions = states[0].map_or((0, 0), |state| (state.created, state.written));
        Ok(Some(Change {
            key: step.key.clone(),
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
                .try_for_each(|key| self.draft.forget(key))?;
            self.objects.retain(|(change, _)| chosen.contains_key(&change.key));
            for (change, _) in &mut self.objects {
                change.is_companion = chosen.get(&change.key) == Some(&Link::Volume);
            }
            self.summary.matched = chosen.len() as u64;
        }
        let (changes, pending): (Vec<Change>, Vec<Pending>) = std::mem::take(&mut self.objects).into_iter().unzip();
        let Options { only_deleted, by_dependencies, exclude, .. } = &self.options;
        // A misspelt kind would bring back what the user wanted to leave out.
        let mut unknown = exclude.iter().filter(|pattern| pattern.built_in().is_none() && !changes.is_empty());
        if let Some(pattern) =
            unknown.find(|pattern| !changes.iter().any(|change| pattern.matches(&change.name, change.kind())))
        {
            return Err(Error::UnknownKind(pattern.to_string()));
        }
        let allow = self.options.hazards();
        let rules = Rules { only_deleted: *only_deleted, in_key_order: !by_dependencies, exclude, allow: &allow };
        let verdicts = undo::plan(&changes, rules, &mut self.preview)?;
        for ((change, mut pending), verdict) in changes.iter().zip(pending).zip(verdicts) {
            let (decision, name) = (&mut pending.decision, || change.name.label());
            decision.skip = verdict.hazard.map(Skip::Kubernetes).or(decision.skip);
            (decision.kind, decision.guard) = (Some(change.kind().to_owned()), verdict.guard);
            let is_guess = chosen.as_ref().is_some_and(|chosen| chosen.get(&change.key) == Some(&Link::Guess));
            for caution in verdict
                .cautions
                .into_iter()
                .chain((is_guess && decision.skip.is_none()).then_some(Caution::OwnerUnknown))
            {
                self.summary.caution(caution, &name);
            }
            let is_written = decision.skip.is_none();
            self.summary.stops_deletion |= is_written && verdict.place.stage == STOP_STAGE;
            self.summary.needs_check |= is_written && change.wanted.is_some();
            // A namespace that is left alone needs no pause.
            let place = if is_written || verdict.place.stage != STOP_STAGE { verdict.place } else { Place::default() };
            self.store(&pending, place, &name)?;
        }
        self.summary.sort();
        let file = self.draft.finish(&mut self.summary)?;
        Ok((self.summary, file))
    }
}
