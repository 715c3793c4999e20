//! Finds a deletion, and the revision at which it began. Kubernetes first marks an object, and removes its key last.

use cetcd_api::Error;
use cetcd_history::{Change, Cursor, Effect, Keys, Query};
use cetcd_kube_storage::{
    layout::Roots,
    name::Name,
    object::{Object, is_deleting},
    undo::Subject,
};
use jiff::SignedDuration;

use super::changes::{CURRENT, Log};

const PAGE: usize = 500;
const MAX_PAGES: usize = 40;
/// The most writes of an object between its mark and its removal, and the most owners above it.
const MAX_WRITES: usize = 1000;
const MAX_CAUSES: usize = 16;
/// Deletions that are this close, in time or else in revisions, may be from one command.
const NEAR: (SignedDuration, u64) = (SignedDuration::from_secs(10), 20);

/// The deletion to look for.
pub(super) struct Search<'a> {
    pub keys: Keys,
    pub roots: &'a Roots,
    /// The one object whose deletion or mark is wanted. Otherwise any deletion that a person may have made.
    pub named: Option<&'a Subject>,
}

pub(super) struct Found {
    pub change: Change,
    /// Whether it is an expiry or the work of a controller, and nothing else was found.
    pub is_routine: bool,
    /// The number of deletions shortly before it, and the revision of the first.
    pub nearby: Option<(usize, u64)>,
}

fn value(effect: &Effect) -> Option<&[u8]> {
    effect.size.and(effect.values.as_ref()).map(|values| values[0].as_slice())
}

fn previous(effect: &Effect) -> Option<&[u8]> {
    effect.previous_size.and(effect.values.as_ref()).map(|values| values[1].as_slice())
}

/// Whether the change removes the key, or leaves it marked for deletion.
pub(super) fn is_deletion(effect: &Effect) -> bool {
    effect.size.is_none() || is_mark(effect)
}

fn is_mark(effect: &Effect) -> bool {
    value(effect).and_then(is_deleting) == Some(true)
}

fn object(effect: &Effect) -> Option<Object> {
    Object::parse(value(effect).or(previous(effect))?)
}

/// Whether keys like this one come and go in a healthy cluster.
pub(super) fn is_routine(effect: &Effect, name: Option<&Name>) -> bool {
    let is_managed = |name: &Name| matches!(name.resource.as_str(), "endpoints" | "endpointslices");
    effect.lease != 0 || name.is_some_and(|name| name.is_transient() || name.is_internal() || is_managed(name))
}

impl Search<'_> {
    fn is_wanted(&self, effect: &Effect) -> bool {
        let name = Name::of(self.roots, &effect.key);
        match (self.named, &name) {
            (Some(subject), Some(name)) => {
                is_deletion(effect) && subject.is(name, &object(effect).map(|one| one.kind).unwrap_or_default())
            }
            (Some(_), None) => false,
            (None, _) => {
                !is_routine(effect, name.as_ref())
                    && (name.is_none() || object(effect).is_none_or(|one| one.owners().is_empty()))
            }
        }
    }

    /// Returns the most recent match, and the oldest revision that was read from a cluster.
    pub async fn run(&self, log: Log<'_>) -> Result<(Option<Found>, u64), Error> {
        let mut query =
            Query { only_deletions: self.named.is_none(), with_values: true, ..Query::newest(self.keys.clone(), PAGE) };
        let (mut routine, mut first) = (None, 0);
        for _ in 0..MAX_PAGES {
            let mut page = log.page(&query).await?;
            first = page.first;
            let found = page.changes.iter().position(|change| self.is_wanted(&change.effect));
            if let Some(position) = found {
                let nearby = self.nearby(&page.changes[position..]);
                return Ok((
                    Some(Found { change: page.changes.swap_remove(position), is_routine: false, nearby }),
                    first,
                ));
            }
            routine = routine.or(page.changes.into_iter().next().filter(|_| self.named.is_none()));
            query.after = page.next;
            if query.after.is_none() {
                break;
            }
        }
        Ok((routine.map(|change| Found { change, is_routine: true, nearby: None }), first))
    }

    /// `changes` begin with the deletion that was found.
    fn nearby(&self, changes: &[Change]) -> Option<(usize, u64)> {
        let (found, mut count) = (changes.first().filter(|_| self.named.is_none())?, 0);
        let mut last = found;
        for change in changes
            .iter()
            .filter(|change| change.effect.revision < found.effect.revision && self.is_wanted(&change.effect))
        {
            let is_near = if change.timeline == CURRENT {
                last.effect.revision - change.effect.revision <= NEAR.1
            } else {
                change.timeline == found.timeline && last.origin.time.duration_since(change.origin.time) <= NEAR.0
            };
            if !is_near {
                break;
            }
            (last, count) = (change, count + 1);
        }
        (count > 0).then_some((count, last.effect.revision))
    }
}

/// The revision that marked the object, or that deleted an unmarked key. `None` if that cannot be seen.
pub(super) async fn start(log: Log<'_>, roots: &Roots, deletion: &Change) -> Result<Option<u64>, Error> {
    let mut effect = deletion.effect.clone();
    if roots.object(&effect.key).is_none() {
        return Ok(Some(effect.revision));
    }
    for _ in 0..MAX_WRITES {
        // A gap in the history may hide the mark.
        if !is_deletion(&effect) {
            return Ok(None);
        }
        match effect.previous_size.map(|_| previous(&effect).and_then(is_deleting)) {
            Some(Some(false)) => return Ok(Some(effect.revision)),
            Some(None) => return Ok(None),
            // An earlier undo may have created the object with its mark.
            Some(Some(true)) | None => {}
        }
        let Some(earlier) = log.change_before(&effect.key, &deletion.timeline, effect.revision).await? else {
            return Ok(None);
        };
        effect = earlier.effect;
    }
    Ok(None)
}

/// Follows a deletion back to the one that caused it: that of its namespace, of its CRD or, if `with_owners`, of an owner.
pub(super) async fn first_cause(
    log: Log<'_>,
    roots: &Roots,
    mut deletion: Change,
    with_owners: bool,
) -> Result<Change, Error> {
    for _ in 0..MAX_CAUSES {
        let Some(name) = Name::of(roots, &deletion.effect.key) else { break };
        let revision = start(log, roots, &deletion).await?.unwrap_or(deletion.effect.revision);
        let mut cause = None;
        for key in [name.namespace_key(), name.definition_key().filter(|_| with_owners)].into_iter().flatten() {
            if cause.is_none() {
                cause = log
                    .change_before(&key, &deletion.timeline, revision)
                    .await?
                    .filter(|change| is_mark(&change.effect));
            }
        }
        let owners =
            object(&deletion.effect).filter(|_| with_owners).map(|one| one.owners().to_vec()).unwrap_or_default();
        for owner in owners {
            if cause.is_none() {
                let keys = Keys::Objects {
                    roots: roots.clone(),
                    prefix: name.root.clone(),
                    namespace: None,
                    name: Some(owner.name),
                };
                let after = Some(Cursor { timeline: deletion.timeline.clone(), revision, sub: 0 });
                let changes = log.page(&Query { after, with_values: true, ..Query::newest(keys, PAGE) }).await?.changes;
                let last = changes
                    .into_iter()
                    .find(|change| object(&change.effect).is_some_and(|one| one.uid() == Some(&owner.uid)));
                cause = last.filter(|change| change.timeline == deletion.timeline && is_deletion(&change.effect));
            }
        }
        let Some(cause) = cause else { break };
        deletion = cause;
    }
    Ok(deletion)
}
