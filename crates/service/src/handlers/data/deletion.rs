//! Finds a deletion, and the revision at which it began. Kubernetes first marks an object, and removes its key last.

use std::collections::BTreeMap;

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
const NEAR: Distance = (SignedDuration::from_secs(10), 20);
/// The work of controllers can fill a pause between them up to this length.
const BRIDGED: Distance = (SignedDuration::from_secs(60), 1000);
/// The most deletions of one command whose own start is looked up.
const MAX_TRACED: usize = 200;

type Distance = (SignedDuration, u64);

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
    /// The deletions shortly before it.
    pub burst: Burst,
}

/// A series of deletions that may be from one command.
#[derive(Default)]
pub(super) struct Burst {
    /// Their number, without the last.
    pub count: usize,
    /// Whether it may begin before the revisions that were read from a cluster.
    pub is_cut: bool,
    /// The earliest of them.
    first: Option<Change>,
    /// Those that may have begun before their removal.
    slow: Vec<Change>,
}

/// A change's place in history.
#[derive(Clone)]
struct Mark(String, u64, jiff::Timestamp);

impl Mark {
    fn of(change: &Change) -> Self {
        Self(change.timeline.clone(), change.effect.revision, change.origin.time)
    }

    fn is_within(&self, (time, revisions): Distance, later: &Self) -> bool {
        self.0 == later.0
            && if self.0 == CURRENT { self.1 + revisions >= later.1 } else { later.2.duration_since(self.2) <= time }
    }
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
        // The match, and the last deletion and the last wanted one of its burst.
        let mut found: Option<(Found, Mark, Mark)> = None;
        for _ in 0..MAX_PAGES {
            let page = log.page(&query).await?;
            first = page.first;
            for change in page.changes {
                let (is_wanted, mark) = (self.is_wanted(&change.effect), Mark::of(&change));
                // The deletions before that of a namespace or a CRD are its contents, or were deliberate.
                if let Some((found, ..)) = found.take_if(|(found, ..)| is_container(self.roots, found.earliest())) {
                    return Ok((Some(found), first));
                }
                match found.take() {
                    None if is_wanted && self.named.is_some() => return Ok((Some(Found::new(change, false)), first)),
                    None if is_wanted => found = Some((Found::new(change, false), mark.clone(), mark)),
                    None => routine = routine.or(self.named.is_none().then_some(change)),
                    Some((found, last, wanted))
                        if !mark.is_within(NEAR, &last) || !mark.is_within(BRIDGED, &wanted) =>
                    {
                        return Ok((Some(found), first));
                    }
                    Some((mut burst, _, wanted)) => {
                        if is_wanted {
                            burst.add(change, self.roots);
                        }
                        found = Some((burst, mark.clone(), if is_wanted { mark } else { wanted }));
                    }
                }
            }
            query.after = page.next;
            if query.after.is_none() || found.as_ref().is_some_and(|(_, last, _)| first > 0 && first + NEAR.1 < last.1)
            {
                break;
            }
        }
        let Some((mut found, last, _)) = found else {
            return Ok((routine.map(|change| Found::new(change, true)), first));
        };
        found.burst.is_cut = first > 2 && first + NEAR.1 >= last.1;
        Ok((Some(found), first))
    }
}

pub(super) fn is_container(roots: &Roots, change: &Change) -> bool {
    Name::of(roots, &change.effect.key).is_some_and(|name| name.is_container())
}

impl Found {
    fn new(change: Change, is_routine: bool) -> Self {
        Self { change, is_routine, burst: Burst::default() }
    }

    /// Adds an earlier deletion to the burst.
    fn add(&mut self, change: Change, roots: &Roots) {
        self.burst.count += usize::from(change.effect.revision < self.change.effect.revision);
        let Some(later) = self.burst.first.replace(change) else { return };
        let is_release = Name::of(roots, &later.effect.key).is_some_and(|name| name.helm_release().is_some());
        if self.burst.slow.len() < MAX_TRACED
            && (is_release || previous(&later.effect).and_then(is_deleting) == Some(true))
        {
            self.burst.slow.push(later);
        }
    }

    /// The deletion or the mark of the namespace that caused the burst, or else its earliest deletion.
    pub async fn origin(&self, log: Log<'_>, roots: &Roots) -> Result<Change, Error> {
        let (earliest, mut revision) = (self.earliest(), self.change.effect.revision);
        // A deletion that was stopped can go on for some seconds.
        if let Some(key) = Name::of(roots, &earliest.effect.key).and_then(|name| name.namespace_key()) {
            while revision > earliest.effect.revision
                && let Some(change) = log.change_before(&key, &earliest.timeline, revision).await?
            {
                if is_mark(&change.effect) {
                    return Ok(change);
                }
                revision = change.effect.revision;
            }
        }
        first_cause(log, roots, earliest.clone(), false).await
    }

    /// The earliest deletion of the burst.
    fn earliest(&self) -> &Change {
        self.burst.first.as_ref().unwrap_or(&self.change)
    }

    /// The revision of the first write that belongs to the burst.
    pub async fn burst_start(&self, log: Log<'_>, roots: &Roots) -> Result<u64, Error> {
        let (earliest, mut releases) = (Mark::of(self.earliest()), BTreeMap::<String, (u64, bool)>::new());
        let (mut first, all): (_, Vec<&Change>) =
            (earliest.1, self.burst.slow.iter().chain(&self.burst.first).chain([&self.change]).collect());
        for change in all {
            first = first.min(start(log, roots, change).await?.unwrap_or(first));
            let Some(release) =
                Name::of(roots, &change.effect.key).and_then(|name| Some(name.helm_release()?.to_owned()))
            else {
                continue;
            };
            let Some(write) = log.change_before(&change.effect.key, &change.timeline, change.effect.revision).await?
            else {
                continue;
            };
            // The status is in a label. If that is encrypted, the write must be close to the deletions.
            let is_uninstall = match object(&write.effect).and_then(|one| one.meta) {
                Some(_) => {
                    value(&write.effect).is_some_and(|value| value.windows(12).any(|word| word == b"uninstalling"))
                }
                None => Mark::of(&write).is_within(NEAR, &earliest),
            };
            let newest = releases.entry(release).or_default();
            *newest = (write.effect.revision, is_uninstall).max(*newest);
        }
        Ok(releases
            .into_values()
            .filter(|(_, is_uninstall)| *is_uninstall)
            .map(|(revision, _)| revision)
            .fold(first, u64::min))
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
