//! Decides whether a write matters to the list of changes, and keeps the facts that grouping needs.

use std::sync::Arc;

use cetcd_kube_storage::{layout::Roots, name::Name};
use jiff::{SignedDuration, Timestamp};

use crate::{
    Aspect, Cause, Change, Effect, Origin, is_routine,
    outline::{Outline, release_hash},
};

/// A distance between writes: a duration, and the number of revisions to use instead if times are unknown.
pub type WriteDistance = (SignedDuration, u64);

/// The kind of operation that a write performs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// Creates a key.
    Create,
    /// Overwrites a key, or removes an object's deletion mark.
    Update,
    /// Begins a deletion: marks an object for deletion, or removes a key that was not marked.
    Delete,
    /// Removes an object that was marked for deletion.
    Finish,
}

impl Action {
    /// The actions that the list shows.
    pub const SHOWN: [Self; 3] = [Self::Create, Self::Update, Self::Delete];

    fn for_plain_key(effect: &Effect) -> Self {
        match (effect.size, effect.previous_size) {
            (None, _) => Self::Delete,
            (_, None) => Self::Create,
            _ => Self::Update,
        }
    }

    /// Returns `None` for puts by Kubernetes itself, and for updates that do not change the content.
    pub(crate) fn for_object(effect: &Effect) -> Option<Self> {
        let ([new, old], action) = (&effect.traits, Self::for_plain_key(effect));
        let (now, then) = (&new.outline, &old.outline);
        match (action, new.is_marked_for_deletion() == Some(true), old.is_marked_for_deletion() == Some(true)) {
            (Self::Delete, _, true) => Some(Self::Finish),
            (Self::Update, true, false) => Some(Self::Delete),
            (Self::Update, true, true) => None,
            (Self::Create, ..) if now.by_others.bytes == 0 && now.by_kubernetes.bytes > 0 => None,
            (Self::Update, false, false) if new.is_readable() && old.is_readable() && now.uid == then.uid => {
                let is_same = (now.aspects, now.owners) == (then.aspects, then.owners);
                (!is_same && !is_by_kubernetes(now, then)).then_some(action)
            }
            _ => Some(action),
        }
    }
}

fn is_by_kubernetes(new: &Outline, old: &Outline) -> bool {
    let is_autoscaled = new.by_kubernetes.scale_bytes > 0 && new.changed_aspects(old) == [Aspect::Replicas];
    !new.by_others.has_advanced_from(old.by_others)
        && (is_autoscaled || new.by_kubernetes.has_advanced_from(old.by_kubernetes))
}

/// Returns the field manager that made a put. It is unknown if the put only removed fields, or came in the same second
/// as the previous one.
fn field_manager_of_put(new: &Outline, old: &Outline) -> String {
    if new.by_others.scale_bytes > 0 && new.changed_aspects(old) == [Aspect::Replicas] {
        "scale".to_owned()
    } else if new.by_others.has_advanced_from(old.by_others) {
        // Helm writes its own records under a second spelling.
        Some(new.tool_name()).filter(|tool| tool != "Helm").unwrap_or_else(|| "helm".to_owned())
    } else {
        String::new()
    }
}

/// The facts about the write of a Kubernetes object.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct ObjectWrite {
    /// The object.
    pub name: Name,
    /// The field manager. Empty if it is unknown, as for every deletion.
    pub tool: String,
    /// The parts that an update changed, as far as they are known.
    pub aspects: Vec<Aspect>,
    /// Whether an update took the deletion mark off.
    pub is_rescue: bool,
    /// For the record of a Helm release, the command that is running.
    pub helm_command: Option<&'static str>,
    pub(super) uid: i64,
    pub(super) owners: [i64; 2],
    pub(super) is_readable: bool,
    release: i64,
    /// Whether the write is hidden, and is kept only to link the deletions of other objects.
    is_quiet: bool,
    /// Whether it is a person's write of an object that Kubernetes maintains.
    pub is_manual: bool,
}

/// How the list treats a write, judging only by its lease and its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Visibility {
    Change,
    /// A put that kept the value and the lease of a plain key.
    Unchanged,
    /// The write is hidden from the list, but an undo of its revision reverts it.
    Routine,
    /// A key with a lease was removed by an unknown request.
    MaybeExpired,
}

impl Visibility {
    fn for_plain_key(effect: &Effect, cause: Cause) -> Self {
        if effect.is_routine_lease_change(cause) {
            Self::Routine
        } else if effect.is_unchanged {
            Self::Unchanged
        } else if effect.lease != 0 && !effect.was_permanent && cause == Cause::Unknown {
            Self::MaybeExpired
        } else {
            Self::Change
        }
    }
}

/// A write that is not routine, or a routine one that may be part of a change.
#[derive(Debug, Clone)]
pub struct Write {
    /// The revision.
    pub revision: u64,
    /// The key.
    pub key: Vec<u8>,
    /// The kind of operation.
    pub action: Action,
    /// Who made the write, and when. It has the default value if the write was read from a cluster instead of an
    /// archive.
    pub origin: Arc<Origin>,
    /// `None` for a plain key.
    pub object: Option<Box<ObjectWrite>>,
    /// Identifies the undo that made the write. The user of this crate sets it, because etcd does not record it.
    pub undo: Option<usize>,
    /// The number of the import that made the write. It is set like `undo`.
    pub import: Option<u64>,
    /// The API user who made the write through cetcd. It is set like `undo`.
    pub caller: Option<Arc<str>>,
    /// Whether the value is an object in an unknown encoding. A short-form ID treats it as a plain key.
    pub(super) has_unknown_form: bool,
    pub(super) role: Visibility,
    pub(super) lease: i64,
    pub(super) previous_revision: u64,
    /// The sizes of the new and the previous value.
    sizes: [Option<u64>; 2],
}

impl Write {
    /// The etcd users and the API caller. Writes that differ in these are not from one command.
    pub(super) fn author(&self) -> (&[String], Option<&str>) {
        (&self.origin.users, self.caller.as_deref())
    }

    /// Returns `None` for a write that never belongs to a change. `effect` must have its previous state filled in.
    pub fn from_effect(roots: &Roots, effect: &Effect, origin: &Arc<Origin>) -> Option<Self> {
        let ([new, old], name) = (&effect.traits, Name::from_key(roots, &effect.key));
        let last = if effect.size.is_some() { new } else { old };
        let is_routine = is_routine(0, name.as_ref()) || last.is_transient();
        let name = name.filter(|_| new.is_object() || old.is_object());
        let action = if name.is_some() { Action::for_object(effect)? } else { Action::for_plain_key(effect) };
        let is_put = matches!(action, Action::Create | Action::Update);
        let is_generated = |name: &Name| match name.resource.as_str() {
            "replicasets" | "controllerrevisions" | "jobs" => last.is_owned() || (last.is_expiring_job() && !is_put),
            "serviceaccounts" => action == Action::Create && name.name == "default",
            resource => resource == "certificatesigningrequests",
        };
        let is_maintained = is_routine || name.as_ref().is_some_and(is_generated);
        let is_manual = is_maintained && name.as_ref().is_some_and(|name| effect.is_manual(name));
        let is_quiet = is_maintained && !is_manual;
        if (effect.lease != 0 && name.is_some()) || effect.key == b"compact_rev_key" || (is_quiet && is_put) {
            return None;
        }
        let is_compared = action == Action::Update && new.is_readable() && old.is_readable();
        let object = name.map(|name| ObjectWrite {
            name,
            tool: if is_put { field_manager_of_put(&new.outline, &old.outline) } else { String::new() },
            aspects: if is_compared { new.outline.changed_aspects(&old.outline) } else { Vec::new() },
            is_rescue: action == Action::Update && old.is_marked_for_deletion() == Some(true),
            helm_command: new.helm_command(),
            uid: last.outline.uid,
            owners: last.outline.owners,
            is_readable: last.is_readable(),
            release: last.outline.release,
            is_quiet,
            is_manual,
        });
        Some(Self {
            revision: effect.revision,
            key: effect.key.clone(),
            action,
            origin: Arc::clone(origin),
            undo: None,
            import: None,
            caller: None,
            has_unknown_form: object.is_some()
                && effect.traits.iter().all(|one| one.has_unknown_encoding() || !one.is_object()),
            role: if object.is_some() { Visibility::Change } else { Visibility::for_plain_key(effect, origin.cause) },
            lease: effect.lease,
            object: object.map(Box::new),
            previous_revision: effect.previous_revision,
            sizes: [effect.size, effect.previous_size],
        })
    }

    /// Whether the list shows it.
    pub fn is_shown(&self) -> bool {
        self.role == Visibility::Change
            && self.action != Action::Finish
            && self.object.as_ref().is_none_or(|object| !object.is_quiet)
    }

    /// Whether this deletion may have been a lease expiry. It is hidden unless the lease turns out to be alive.
    pub fn may_have_expired(&self) -> bool {
        self.role == Visibility::MaybeExpired
    }

    /// Whether this write may be the start of a deletion by a person.
    ///
    /// An object with an owner is usually garbage-collected. Endpoints are deleted with their Service, and the deletion
    /// of a Node or a Pod cannot be undone. None of these may hide an earlier deletion.
    pub fn may_begin_deletion(&self) -> bool {
        let is_owned = |object: &ObjectWrite| object.owners[0] != 0 && object.name.resource != "persistentvolumes";
        self.action == Action::Delete
            && (self.is_shown() || self.may_have_expired())
            && !self.object.as_deref().is_some_and(|object| is_owned(object) || object.is_manual)
    }

    /// Whether an undo of this write's revision reverts this write.
    pub fn is_reverted_by_undo(&self) -> bool {
        if self.object.is_some() { self.is_shown() } else { self.role != Visibility::Unchanged }
    }

    /// Whether a short-form ID selects this write's revision. People save such IDs, so a later release must never
    /// select more.
    pub(super) fn is_selected_by_short_id(&self) -> bool {
        self.object.as_ref().map_or(self.lease == 0, |object| self.is_shown() && !object.is_manual)
    }

    /// The object's name.
    pub fn name(&self) -> Option<&Name> {
        self.object.as_ref().map(|object| &object.name)
    }

    /// The field manager, or an empty text.
    pub fn tool(&self) -> &str {
        self.object.as_ref().map_or("", |object| &object.tool)
    }

    /// When it was observed, if it is from an archive.
    pub fn time(&self) -> Option<Timestamp> {
        Some(self.origin.time).filter(|time| *time != Timestamp::UNIX_EPOCH)
    }

    /// Whether the two writes are at most this far apart.
    pub fn is_within(&self, (duration, revisions): WriteDistance, other: &Self) -> bool {
        match self.time().zip(other.time()) {
            Some((own, other)) => own.duration_since(other).abs() <= duration,
            None => self.revision.abs_diff(other.revision) <= revisions,
        }
    }

    /// Whether the observations prove that less than `pause` passed since `earlier`. After an outage of the archiver,
    /// all writes have the same time.
    pub(super) fn surely_follows_within(&self, pause: SignedDuration, earlier: &Self) -> bool {
        self.time().is_some_and(|time| time.duration_since(earlier.origin.not_before).abs() < pause)
    }

    /// The bytes by which the value shrank.
    pub(super) fn shrunk_bytes(&self) -> u64 {
        let [size, previous_size] = self.sizes.map(Option::unwrap_or_default);
        previous_size.saturating_sub(size)
    }

    pub(super) fn marks_namespace_for_deletion(&self) -> bool {
        self.is_deletion_mark() && self.name().is_some_and(|name| name.resource == "namespaces")
    }

    /// Whether the write marks an object for deletion without removing it.
    pub fn is_deletion_mark(&self) -> bool {
        self.action == Action::Delete && self.sizes[0].is_some()
    }

    /// Whether Helm may have made this write as part of a command on `release`.
    pub(super) fn may_belong_to_helm_release(&self, namespace: &str, release: &str) -> bool {
        let Some(object) = &self.object else { return false };
        match object.name.helm_release() {
            Some(own) => (object.name.namespace.as_str(), own) == (namespace, release),
            None if !object.is_readable => self.action == Action::Delete && object.name.namespace == namespace,
            None => {
                matches!(self.tool(), "" | "helm")
                    && object.release == release_hash(namespace.as_bytes(), release.as_bytes())
            }
        }
    }

    /// The approximate memory size in bytes.
    pub fn estimated_bytes(&self) -> usize {
        if self.object.is_some() { 600 + 3 * self.key.len() } else { 200 + self.key.len() }
    }

    /// Converts the write to a `Change`, whose values can then be looked up.
    pub fn to_change(&self, timeline: &str) -> Change {
        let Self { revision, lease, previous_revision, sizes: [size, previous_size], .. } = *self;
        let effect = Effect {
            revision,
            key: self.key.clone(),
            lease,
            size,
            previous_size,
            previous_revision,
            ..Effect::default()
        };
        Change { timeline: timeline.to_owned(), effect, origin: Origin::clone(&self.origin) }
    }
}
