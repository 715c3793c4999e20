"""The data that the owner is entitled to. The model never asks cetcd what can be restored."""

from dataclasses import dataclass, field

ARCHIVE, MEMBERS = "the archive", "the members' files"


@dataclass(eq=False)
class Moment:
    keys: dict[str, str]
    revision: int
    # The intact copies: ARCHIVE, MEMBERS and the names of snapshots.
    copies: set[str] = field(default_factory=set)

    def __str__(self):
        return f"revision {self.revision} ({len(self.keys)} keys)"


class Model:
    def __init__(self):
        # The history that the owner wants, oldest first. Rejected and lost moments are only in `seen`.
        self.history = [Moment({}, 1, {MEMBERS})]
        self.seen = list(self.history)

    @property
    def now(self):
        return self.history[-1]

    def advance(self, keys, revision):
        self.history.append(Moment(keys, revision))
        self.seen.append(self.now)
        self.members_have(self.now)

    def members_have(self, moment):
        """Records the newest moment in any member's files. None means that the files are lost."""
        for one in self.seen:
            one.copies.discard(MEMBERS)
        if moment:
            moment.copies.add(MEMBERS)

    def return_to(self, moment):
        """Gives up all later moments."""
        del self.history[self.history.index(moment) + 1 :]
        self.members_have(moment)

    def newest_intact(self):
        return next(moment for moment in reversed(self.history) if moment.copies)

    def acceptable(self, keys):
        """The moment with these keys, unless it is rejected or too old. cetcd may have a newer copy than the model knows."""
        candidates = self.history[self.history.index(self.newest_intact()) :]
        return next((moment for moment in reversed(candidates) if moment.keys == keys), None)

    def had(self, keys, revision):
        return any(moment.keys == keys and moment.revision == revision for moment in self.seen)

    def objection(self, keys):
        """Explains why these keys are not acceptable. None means that nothing serves."""
        wanted = self.newest_intact()
        expected = f"expected {wanted}, which is intact in {' and '.join(sorted(wanted.copies))}"
        if keys is None:
            return f"{expected}, but the cluster does not serve"
        for moments, verdict in ((self.history, "the older"), (self.seen, "the rejected")):
            if found := [moment for moment in moments if moment.keys == keys]:
                return f"{expected}, but got {verdict} {found[-1]}"
        return f"{expected}, but got data that never existed: {keys}"
