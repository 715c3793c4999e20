//! Finds a deletion, and the revision at which it began. Kubernetes first marks an object, and removes its key last.

use std::collections::{BTreeMap, BTreeSet};

use cetcd_api::Error;
use cetcd_history::{Change, Cursor, Effect, Keys, Query, is_routine};
use cetcd_kube_storage::{layout::Roots, name::Name, object::Object, resources, undo::Subject};
use futures::future::try_join_all;
use jiff::SignedDuration;

use super::changes::{CURRENT, Log, READS_AT_ONCE};

const PAGE: usize = 500;
/// The most changes that a search examines.
const MAX_CHANGES: usize = 20_000;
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

#[derive(Clone)]
pub(super) struct Found {
    pub change: Change,
    /// Whether it is an expiry or the work of a controller, and nothing else was found.
    pub is_routine: bool,
    /// The deletions shortly before it.
    pub burst: Burst,
}

/// A series of deletions that may be from one command.
#[derive(Clone, Default)]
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

/// Whether the change removes the key, or leaves it marked for deletion.
pub(super) fn is_deletion(effect: &Effect) -> bool {
    effect.size.is_none() || is_mark(effect)
}

fn is_mark(effect: &Effect) -> bool {
    effect.traits[0].is_marked() == Some(true)
}

fn is_owned(effect: &Effect) -> bool {
    effect.traits[usize::from(effect.size.is_none())].is_owned()
}

/// Reads the object that a change wrote or removed. That can take the download of a base.
async fn object(log: Log<'_>, change: &Change) -> Result<Option<Object>, Error> {
    let mut change = change.clone();
    log.complete(&mut change, true).await?;
    Ok(change.effect.values.iter().flatten().next().and_then(|value| Object::parse(value)))
}

impl Search<'_> {
    /// Whether a person may have made this deletion.
    fn is_wanted(&self, effect: &Effect) -> bool {
        let name = Name::of(self.roots, &effect.key);
        !is_routine(effect.lease, name.as_ref()) && (name.is_none() || !is_owned(effect))
    }

    /// Returns the most recent match that is older than `after`, and the oldest revision that was read from a cluster.
    pub async fn run(&self, log: Log<'_>, after: Option<Cursor>) -> Result<(Option<Found>, u64), Error> {
        // Each page from a cluster is a watch of its own.
        let limit = if matches!(log, Log::Live(_)) { MAX_CHANGES } else { PAGE };
        let query = Query { only_deletions: self.named.is_none(), after, ..Query::newest(self.keys.clone(), limit) };
        match self.named {
            Some(subject) => Box::pin(self.find_named(log, query, subject)).await,
            None => Box::pin(self.find_burst(log, query)).await,
        }
    }

    async fn find_named(
        &self,
        log: Log<'_>,
        mut query: Query,
        subject: &Subject,
    ) -> Result<(Option<Found>, u64), Error> {
        let is_custom = matches!(subject, Subject::Object(pattern, _) if pattern.built_in().is_none());
        let (mut examined, mut others) = (0, Vec::<(Name, Change)>::new());
        let first = loop {
            let page = log.page(&query).await?;
            examined += page.changes.len();
            for change in page.changes {
                let Some(name) = Name::of(self.roots, &change.effect.key).filter(|_| is_deletion(&change.effect))
                else {
                    continue;
                };
                if subject.is(&name, "") {
                    return Ok((Some(Found::new(change, false)), page.first));
                }
                let is_new = others.len() < MAX_TRACED && others.iter().all(|(known, _)| *known != name);
                others.extend(
                    (is_custom && is_new && resources::find(&name.resource).is_none()).then_some((name, change)),
                );
            }
            query.after = page.next;
            if query.after.is_none() || examined >= MAX_CHANGES {
                break page.first;
            }
        };
        // Only the value shows a kind whose plural is irregular.
        for (name, change) in others {
            if object(log, &change).await?.is_some_and(|one| subject.is(&name, &one.kind)) {
                return Ok((Some(Found::new(change, false)), first));
            }
        }
        Ok((None, first))
    }

    /// Reads the leases and the owners of the next deletions. That is needless in a revision that is known to be wanted.
    async fn complete(&self, log: Log<'_>, changes: &mut [Change], wanted: Option<u64>) -> Result<(), Error> {
        let mut reads = Vec::new();
        for change in changes.iter_mut().take(READS_AT_ONCE) {
            if Some(change.effect.revision) != wanted && self.is_wanted(&change.effect) {
                reads.push(log.complete(change, false));
            }
        }
        try_join_all(reads).await.map(drop)
    }

    async fn find_burst(&self, log: Log<'_>, mut query: Query) -> Result<(Option<Found>, u64), Error> {
        let (mut routine, mut first, mut examined) = (None, 0, 0);
        // The match, and the last deletion and the last wanted one of its burst.
        let mut found: Option<(Found, Mark, Mark)> = None;
        while examined < MAX_CHANGES {
            let page = log.page(&query).await?;
            (first, examined) = (page.first, examined + page.changes.len());
            let mut changes = page.changes.into_iter();
            for number in 0.. {
                if number % READS_AT_ONCE == 0 {
                    self.complete(log, changes.as_mut_slice(), found.as_ref().map(|(.., wanted)| wanted.1)).await?;
                }
                let Some(change) = changes.next() else { break };
                let (is_wanted, mark) = (self.is_wanted(&change.effect), Mark::of(&change));
                // The deletions before that of a namespace or a CRD are its contents, or were deliberate.
                if let Some((found, ..)) = found.take_if(|(found, ..)| is_container(self.roots, found.earliest())) {
                    return Ok((Some(found), first));
                }
                match found.take() {
                    None if is_wanted => found = Some((Found::new(change, false), mark.clone(), mark)),
                    None => routine = routine.or(Some(change)),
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
        if self.burst.slow.len() < MAX_TRACED && (is_release || later.effect.traits[1].is_marked() == Some(true)) {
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

    /// Whether deletions before `revision` may belong to the burst.
    pub fn may_begin_before(&self, revision: u64) -> bool {
        self.earliest().effect.revision < revision + BRIDGED.1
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
            let is_uninstall =
                write.effect.traits[0].is_uninstalling().unwrap_or_else(|| Mark::of(&write).is_within(NEAR, &earliest));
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
    if roots.object(&deletion.effect.key).is_none() {
        return Ok(Some(deletion.effect.revision));
    }
    let mut last = deletion.clone();
    log.complete(&mut last, false).await?;
    let mut effect = last.effect;
    for _ in 0..MAX_WRITES {
        // A gap in the history may hide the mark.
        if !is_deletion(&effect) {
            return Ok(None);
        }
        match effect.previous_size.map(|_| effect.traits[1].is_marked()) {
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
        let needs_owners = with_owners && cause.is_none() && is_owned(&deletion.effect);
        let deleted = if needs_owners { object(log, &deletion).await? } else { None };
        for owner in deleted.map(|one| one.owners().to_vec()).unwrap_or_default() {
            if cause.is_none() {
                let keys = Keys::Objects {
                    roots: roots.clone(),
                    prefix: name.root.clone(),
                    namespace: None,
                    name: Some(owner.name),
                };
                let after = Some(Cursor { timeline: deletion.timeline.clone(), revision, sub: 0 });
                let mut changes = log.page(&Query { after, ..Query::newest(keys, PAGE) }).await?.changes;
                // The last change of each life of a key shows its UID.
                let mut lives = BTreeSet::new();
                changes.retain(|one| {
                    one.effect.size.is_none() || lives.insert((one.effect.key.clone(), one.effect.created))
                });
                let count = changes.iter().rposition(|change| is_deletion(&change.effect)).map_or(0, |last| last + 1);
                for change in changes.into_iter().take(count) {
                    if object(log, &change).await?.is_some_and(|one| one.uid() == Some(&owner.uid)) {
                        cause =
                            Some(change).filter(|one| one.timeline == deletion.timeline && is_deletion(&one.effect));
                        break;
                    }
                }
            }
        }
        let Some(cause) = cause else { break };
        deletion = cause;
    }
    Ok(deletion)
}
