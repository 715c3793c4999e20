"""The data and the access that the owner is entitled to. The model never asks cetcd what can be restored."""

import threading
from dataclasses import dataclass, field, replace

ARCHIVE, MEMBERS = "the archive", "the members' files"
# The keys that the steps write, and those of the writer that never stops.
PREFIX, WRITER_PREFIX = "key/", "live/"
# Its value has a rising number.
LAST_WRITE = f"{PREFIX}last"


@dataclass(frozen=True)
class View:
    """What a cluster served at one time."""

    keys: dict[str, str]
    revision: int
    # The revision of each of the writer's writes, by its number.
    writes: dict[int, int] = field(default_factory=dict)
    # Writes after this one were acknowledged too late to be in the view.
    last_write: int = 0
    users: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Access:
    """Who may use the cluster, and whose access the owner has ended."""

    is_on: bool = False
    users: frozenset[str] = frozenset()
    deleted_users: frozenset[str] = frozenset()
    root_password: str | None = None
    # Triples of a description, an address and a key that it can read, or must never read again.
    granted: frozenset[tuple] = frozenset()
    ended: frozenset[tuple] = frozenset()


@dataclass(eq=False)
class Moment:
    keys: dict[str, str]
    revision: int
    # The numbers of the writer's acknowledged writes.
    writes: frozenset[int] = frozenset()
    access: Access = field(default_factory=Access)
    # The intact copies: ARCHIVE, MEMBERS and the names of snapshots.
    copies: set[str] = field(default_factory=set)

    def __str__(self):
        return f"revision {self.revision} ({len(self.keys)} keys, {len(self.writes)} writes)"


class Model:
    def __init__(self):
        # The history that the owner wants, oldest first. Rejected and lost moments are only in `seen`.
        self.history = [Moment({}, 1, copies={MEMBERS})]
        self.seen = list(self.history)
        self.access = Access()
        # Whether the cluster must have every acknowledged write. After a loss, it needs only those of the newest intact copy.
        self.is_whole = True
        # The data of a restore that was accepted and then superseded. It may have taken effect.
        self.alternative = None
        # Whether a restore may have raised the revision without any client seeing it.
        self.has_unseen_jump = False
        # For each prefix that an interrupted command was changing: a test of its keys, which also gets the keys before.
        self.undecided = {}
        self._lock = threading.Lock()
        self._owed = set()
        self._last_revision = 0

    @property
    def now(self):
        return self.history[-1]

    def acknowledge(self, number, revision):
        """Records a write of the writer. This is the only method that its thread calls."""
        with self._lock:
            self._owed.add(number)
            self._last_revision = revision

    def change_access(self, **changes):
        self.access = replace(self.access, **changes)

    def advance(self, keys, revision):
        with self._lock:
            self._append(Moment(keys, max(revision, self._last_revision), frozenset(self._owed), self.access))
        return self.now

    def mark(self):
        """Returns a moment with the writes that are acknowledged by now. A copy that is taken afterwards must have them."""
        return self.advance(self.now.keys, self.now.revision)

    def _append(self, moment):
        self.history.append(moment)
        self.seen.append(moment)
        self._move_members_to(moment)

    def _move_members_to(self, moment):
        for one in self.seen:
            one.copies.discard(MEMBERS)
        if moment:
            moment.copies.add(MEMBERS)

    def members_have(self, moment):
        """Records a loss. `moment` is the newest one that is surely in a member's files, or None if the files are gone."""
        self._move_members_to(moment)
        self.is_whole = False

    def return_to(self, moment):
        """The owner gives up all later data by name. The access stays as it is."""
        del self.history[self.history.index(moment) + 1 :]
        with self._lock:
            self._owed = set(moment.writes)
        self._append(Moment(moment.keys, moment.revision, moment.writes, self.access))
        self.is_whole = True

    def adopt(self, moment, view):
        """Continues from a view, for which `acceptable` has returned `moment`."""
        if moment in self.history:
            del self.history[self.history.index(moment) + 1 :]
        else:
            del self.history[max(index for index, one in enumerate(self.history) if one.keys == moment.keys) + 1 :]
        with self._lock:
            self._owed = set(view.writes) | {number for number in self._owed if number > view.last_write}

        self.change_access(users=view.users)
        self._append(Moment(view.keys, view.revision, frozenset(view.writes), self.access))
        self.is_whole, self.alternative, self.undecided = True, None, {}
        self.has_unseen_jump = False

    def newest_intact(self):
        return next(moment for moment in reversed(self.history) if moment.copies)

    def newest_copy(self):
        """The newest moment that is intact outside the members."""
        return next(moment for moment in reversed(self.history) if moment.copies - {MEMBERS})

    def acceptable(self, view):
        """The moment that the view shows, unless it is rejected or too old, or lacks a write."""
        moment = view and self._moment_with(view)
        return moment if moment and not self._missing_writes(moment, view) else None

    def _moment_with(self, view):
        # cetcd may have a newer copy than the model knows.
        candidates = [*self.history[self.history.index(self.newest_intact()) :], *filter(None, [self.alternative])]
        matching = [moment for moment in reversed(candidates) if self._has_keys(moment, view.keys)]
        return next((moment for moment in matching if moment.access.users == view.users), next(iter(matching), None))

    def _has_keys(self, moment, keys):
        prefixes = tuple(self.undecided)
        if any(not is_right(below(keys, prefix), below(moment.keys, prefix)) for prefix, is_right in self.undecided.items()):
            return False
        return outside(keys, prefixes) == outside(moment.keys, prefixes)

    def _missing_writes(self, moment, view):
        if moment is self.alternative:
            return moment.writes - view.writes.keys()
        with self._lock:
            owed = self._owed if self.is_whole else self.newest_intact().writes
            return {number for number in owed if number <= view.last_write} - view.writes.keys()

    def restored_revisions(self, view, last_write):
        """The revisions that a restore with this result can have had, if they are known. Writes after `last_write` came after it."""
        if self.has_unseen_jump:
            return set()
        written = max((revision for number, revision in view.writes.items() if number <= last_write), default=0)
        return {max(moment.revision, written) for moment in self.seen if moment.keys == view.keys}

    def objection(self, view):
        """Explains why a view is not acceptable. None means that nothing serves."""
        wanted = self.newest_intact()
        expected = f"expected {wanted}, which is intact in {' and '.join(sorted(wanted.copies))}"
        if view is None:
            return f"{expected}, but the cluster does not serve"
        if moment := self._moment_with(view):
            return f"{expected}, but these acknowledged writes are missing: {sorted(self._missing_writes(moment, view))}"
        for prefix, is_right in self.undecided.items():
            if not is_right(below(view.keys, prefix), below(wanted.keys, prefix)):
                return f"the {len(below(view.keys, prefix))} keys below {prefix} are not what the exit code of their command promised"
        for moments, verdict in ((self.history, "the older"), (self.seen, "the rejected")):
            if found := [moment for moment in moments if moment.keys == view.keys]:
                return f"{expected}, but got {verdict} {found[-1]}"
        return f"{expected}, but got data that never existed: {difference(view.keys, wanted.keys)}"

    def user_objections(self, moment, view, named):
        """`named` has the users that a restore into a new instance has named, and may therefore bring back."""
        missing = (moment.access.users & self.access.users) - view.users
        revived = (view.users & self.access.deleted_users) - (moment.access.users & named)
        return [*(f"the user {name} is missing" for name in missing), *(f"the deleted user {name} is back" for name in revived)]


def below(keys, prefix):
    return {key: value for key, value in keys.items() if key.startswith(prefix)}


def outside(keys, prefixes):
    return {key: value for key, value in keys.items() if not key.startswith(prefixes)}


def difference(keys, wanted):
    groups = {
        "missing": wanted.keys() - keys.keys(),
        "surplus": keys.keys() - wanted.keys(),
        "different": {key for key in keys.keys() & wanted.keys() if keys[key] != wanted[key]},
    }
    return ", ".join(f"{len(found)} keys are {name} ({' '.join(sorted(found)[:3])})" for name, found in groups.items() if found)
