"""The owner's steps for `kv import --prune` and its undo. Each public method is a step, with `-` in place of `_`."""

import json
from dataclasses import dataclass

from .advice import printed_undo
from .model import PREFIX, below, difference, outside
from .relay import Interrupted

OLD_KEYS = 20
FEW_KEYS = 50
# An import of so many writes them in two requests, and prunes in a third.
MANY_KEYS = 1100


@dataclass
class KeyChange:
    """A command that changes the keys below a prefix in several requests."""

    words: tuple[str, ...]
    prefix: str
    before: dict[str, str]
    goal: dict[str, str]

    def is_partly_done(self, keys, before):
        """Whether each key is as it was or as it should be."""
        return all(keys.get(key) in (before.get(key), self.goal.get(key)) for key in {*keys, *before, *self.goal})


def prepare_import(owner, folder, count):
    """Writes old keys below a prefix if it has none, and a file with other keys that replaces them."""
    prefix, number = f"{PREFIX}{folder}/", next(owner.numbers)
    if not below(owner.model.now.keys, prefix):
        old = {f"{prefix}old-{index}": "old" for index in range(OLD_KEYS)}
        with owner.client() as client:
            owner.model.advance(owner.model.now.keys | old, client.put_all(old))

    goal = {f"{prefix}{number}-{index}": f"imported-{number}" for index in range(count)}
    file = owner.site.folder / f"import-{number}.json"
    file.write_text(json.dumps(goal))
    words = ("kv", "import", owner.id, str(file), f"--prefix={prefix}", "--prune", "--show=0", "--yes")
    return KeyChange(words, prefix, below(owner.model.now.keys, prefix), goal)


def undo_of(change, output):
    """The undo that an import has printed, or None."""
    words = printed_undo(output)
    return words and KeyChange((*words, "--show=0", "--yes"), change.prefix, change.goal, change.before)


def run_to_end(owner, change):
    """Runs the command, whose exit code 0 promises the goal. Returns its output."""
    done = owner.site.run(*change.words, check=not owner.site.is_obstructed)
    if done.returncode:
        owner.site.remove_obstacles()
        done = owner.site.run(*change.words)

    view = owner.await_view()
    served = below(view.keys, change.prefix)
    assert served == change.goal, f"`cetcd {' '.join(change.words)}` succeeded, but {difference(served, change.goal)}"
    owner.model.advance(outside(owner.model.now.keys, change.prefix) | change.goal, view.revision)
    return done.text


class Imports:
    def __init__(self, owner):
        self._owner, self._site = owner, owner.site
        self._undo = None

    def import_keys(self, interruption=None):
        """With `killed` or `service-killed`, the import is cut off. The owner then undoes it if it says how, or repeats it."""
        owner = self._owner
        change = prepare_import(owner, "imported", MANY_KEYS if interruption else FEW_KEYS)
        owner.commands.preview(*change.words, "--dry-run")
        if interruption:
            self._interrupt(change, interruption)
        else:
            self._undo = undo_of(change, run_to_end(owner, change))
            assert self._undo, "the import printed no undo"
        owner.await_archive()

    def _interrupt(self, change, how):
        done = Interrupted(self._site, change.words, how, at=2).finish()
        assert done.returncode, "the interrupted import succeeded"
        if how == "service-killed":
            self._site.power_on()

        served = below(self._owner.await_view().keys, change.prefix)
        assert change.is_partly_done(served, change.before), "the interrupted import wrote keys that its file does not have"
        run_to_end(self._owner, undo_of(change, done.text) or change)

    def undo_import(self):
        """Runs the undo that the last `import-keys` has printed."""
        self._owner.commands.preview(*self._undo.words, "--dry-run")
        run_to_end(self._owner, self._undo)
        self._owner.await_archive()
