"""The steps of a drill, as one line of text, and how a seed chooses them."""

import itertools
import random
from dataclasses import dataclass

from .crossings import OPERATIONS

KINDS = ("hosted", "attached", "migrating")
# Consecutive seeds take these in turn. Hosted instances count twice, because they have the most disasters.
SETUPS = list(itertools.product((1, 3), (False, True), (*KINDS, "hosted")))

OLD_VERSIONS = ("v3.4.23", "v3.5.16")
OPTIONS = ("archive", "s3", "auth", "password", *OLD_VERSIONS)

TO_HOSTED = "-attached -migrating hosted"
# Each row has the facts that must hold, the steps, and the facts that they change. A step with `?` is left out half of the time.
CHANGES = [
    ("", "write delete-keys back-up? undo", ""),
    ("", "write back-up rehearse?", ""),
    ("hosted", "write back-up delete-keys back-up roll-back write?", ""),
    ("hosted archive", "write delete-keys back-up? rewind write?", ""),
    ("hosted", "write back-up? image write back-up accept-loss write?", ""),
    ("attached", "write back-up? image write back-up accept-loss write back-up?", ""),
    ("hosted", "write image write back-up revert-host:any write back-up?", ""),
    ("hosted", "write image write back-up revert-host write write back-up revert-host write back-up", ""),
    ("hosted", "write image write back-up accept-loss:host write write back-up accept-loss:host write back-up", ""),
    ("hosted", "write image write back-up delete-keys roll-back write back-up revert-host write back-up", ""),
    ("folder", "write back-up image boot-copy:own-url", ""),
    ("folder", "write back-up image boot-copy power-cut?", ""),
    ("folder", "image write back-up boot-copy:any", ""),
    ("hosted", "write back-up copy-files write discard-copies?", ""),
    ("hosted", "write back-up? move-host write back-up claim-storage", ""),
    ("hosted 1", "resize write", "-1 3"),
    ("hosted 3", "resize write", "-3 1"),
    ("hosted", "write upgrade write? upgrade?", ""),
    ("hosted", "write hibernate wake write?", ""),
    ("archive", "storage:away write all-clear rehearse?", ""),
    ("hosted archive", "write back-up renew-archive write", ""),
    ("", "lease back-up? lease end-lease", ""),
    ("", "lease? write copy", ""),
    ("hosted", "import-keys undo-import?", ""),
    ("hosted", "import-keys back-up? import-keys undo-import", ""),
    ("hosted", "import-keys:service-killed", ""),
    ("hosted", "import-keys:killed", ""),
    ("hosted", "grant grant? back-up dismiss copy?", ""),
    ("hosted", "grant back-up delete-keys dismiss grant? roll-back", ""),
    ("hosted", "write back-up delete-keys grant roll-back", ""),
    ("hosted certificates", "grant back-up? revoke", ""),
    ("hosted certificates", "grant back-up? dismiss grant:again back-up", ""),
    ("hosted certificates", "issue-early grant?", ""),
    ("hosted", "storage:away delete-neighbours all-clear", ""),
    ("hosted", "disk:small delete-neighbours all-clear", ""),
    ("hosted", "grant back-up? change-password back-up?", ""),
    ("hosted", "grant back-up delete-keys change-password roll-back", ""),
    ("hosted", "grant grant-root back-up delete-keys grant-root:revoked roll-back", ""),
    ("hosted", "grant? back-up? rotate write", ""),
    ("hosted", "write back-up delete-keys rotate roll-back", ""),
    ("attached", "lease? write import-snapshot upgrade upgrade?", TO_HOSTED),
    ("migrating", "lease? write finish upgrade upgrade?", TO_HOSTED),
]
DISASTERS = [
    ("", "write back-up&? power-cut", ""),
    ("", "write lose-store", ""),
    ("", "write? rehearse? lose-host", ""),
    ("hosted", "write? rehearse? lose-members", ""),
    ("hosted", "write? lose-members:storage-away", ""),
    ("hosted", "write move-host write back-up lose-host claim-storage", ""),
    ("hosted", "write move-host:files write back-up lose-host claim-storage", ""),
    ("hosted archive folder", "write back-up? move-with-overlap", ""),
    ("hosted archive folder", "write back-up? move-with-overlap:late", ""),
    ("hosted", "write back-up copy-files write back-up? lose-host", ""),
    ("hosted", "write hibernate lose-host", ""),
    ("hosted", "write damage-snapshot lose-host", ""),
    ("hosted", "write back-up? old-host-returns lose-members?", ""),
    ("hosted", "write image write back-up? outdate-members", ""),
    ("hosted certificates", "grant image write back-up outdate-members:dismiss", ""),
    ("hosted", "grant back-up dismiss lose-members", ""),
    ("hosted", "write image write back-up? outdate-host:any", ""),
    ("hosted", "write image write back-up outdate-host write back-up? outdate-host:any", ""),
    ("hosted", "write image write back-up delete-keys roll-back write back-up? outdate-host", ""),
    ("hosted", "write back-up delete-keys roll-back& power-cut", ""),
    ("hosted", "write back-up? delete-instance", ""),
    ("hosted", "grant back-up dismiss grant? delete-instance", ""),
    ("hosted own-clock", "clock:right write back-up? write delete-instance:wrong-clock", ""),
    ("hosted own-clock", "clock:right write back-up write delete-instance:a-week", "-own-clock"),
    ("hosted", "write back-up disk:full write delete-instance all-clear", ""),
    ("hosted", "write back-up storage:away write delete-instance all-clear", ""),
    ("hosted 1", "write back-up lose-database", ""),
    ("hosted 3", "write image write outdate-wal", ""),
    ("hosted", "block-member", ""),
    ("hosted", "write damage-wal", ""),
    ("hosted", "write upgrade& lose-members", ""),
    ("hosted archive", "write damage-segment lose-members", ""),
    ("hosted archive", "write damage-segment lose-host", ""),
    ("hosted s3", "write rehearse? lose-host:read-only", ""),
    ("hosted s3", "write lose-members:read-only", ""),
    ("hosted 1", "write outdate-database", ""),
    ("hosted 1", "write resize& power-cut", "-1 3"),
    ("hosted 3", "write resize& lose-members", "-3 1"),
    ("hosted 3", "write lose-member", ""),
    ("hosted 3", "write lose-quorum", ""),
    ("hosted 3", "write image write back-up? lose-quorum:outdated", ""),
    ("attached", "write? wipe-source", TO_HOSTED),
    ("attached", "write back-up? wipe-source:detached", TO_HOSTED),
    ("attached", "image write back-up write? outdate-source", TO_HOSTED),
    ("attached", "write? rehearse? lose-source", TO_HOSTED),
    ("attached", "write damage-snapshot lose-source", TO_HOSTED),
    ("attached archive", "write damage-segment lose-source", TO_HOSTED),
    ("attached", "write? rehearse? lose-site", TO_HOSTED),
    ("attached", "write back-up? delete-instance", TO_HOSTED),
    ("migrating", "write wipe-source", TO_HOSTED),
    ("migrating", "write lose-source", TO_HOSTED),
    ("migrating", "write image write back-up? lose-source:outdated", TO_HOSTED),
    ("migrating", "write back-up? lose-site", TO_HOSTED),
    ("migrating", "write finish& power-cut", TO_HOSTED),
    ("migrating", "write abort write lose-source", TO_HOSTED),
]
PAIRS = list(itertools.permutations(OPERATIONS, 2))
CROSSINGS = [
    *(("hosted" + " 3" * (first == "recover"), f"cross:{first}:{second}", "") for first, second in PAIRS if first != "finish"),
    *(("migrating", f"cross:{first}:{second}", TO_HOSTED) for first, second in PAIRS if first == "finish"),
]
CROSSING_SHARE = 0.4
# These drills go on after their first disaster or crossing, with a second change and a second disaster.
LONG_SHARE = 0.25

# A condition lasts for one row, if all of its steps can be taken under it.
CONDITION_SHARE = 0.5
CHANGING = "write lease end-lease back-up delete-keys undo roll-back rewind resize upgrade hibernate wake import-keys undo-import"
CHANGING += " grant dismiss revoke change-password rotate delete-instance"
CONDITIONS = [
    ("hosted", "disk:small", f"{CHANGING} power-cut lose-member lose-quorum"),
    ("hosted", "disk:full", CHANGING),
    ("", "storage:away", f"{CHANGING} lose-member"),
    ("hosted own-clock", "clock:ahead", f"{CHANGING} copy power-cut lose-member lose-quorum lose-members lose-host"),
    ("hosted own-clock", "clock:behind", f"{CHANGING} copy power-cut lose-member lose-quorum lose-members lose-host"),
    ("", "cli:killed", f"{CHANGING} finish"),
    ("", "cli:suspended", f"{CHANGING} finish"),
]


def name_of(step):
    return step.rstrip("&").partition(":")[0]


@dataclass(frozen=True)
class Plan:
    """Written as `hosted 3 archive s3: write back-up lose-host`. The words between the size and the colon are optional."""

    kind: str
    size: int
    options: tuple[str, ...]
    steps: tuple[str, ...]

    @classmethod
    def parse(cls, line):
        setup, _, steps = line.partition(":")
        match setup.split():
            case [kind, "1" | "3" as size, *options] if kind in KINDS and set(options) <= set(OPTIONS) and steps.split():
                return cls(kind, int(size), tuple(options), tuple(steps.split()))
        optional = " ".join(f"[{option}]" for option in OPTIONS)
        raise ValueError(f"a drill is `{'|'.join(KINDS)} 1|3 {optional}: STEP...` (got `{line}`)")

    @classmethod
    def of_seed(cls, seed):
        chance = random.Random(seed)
        size, archive, kind = SETUPS[seed % len(SETUPS)]
        options = ["archive"] * archive + _choose_options(chance, kind)
        facts = {kind, str(size), *options, *["folder"] * ("s3" not in options), *["certificates"] * ("password" not in options)}
        # A source's certificates and an S3 server have the real time.
        if {"hosted", "folder"} <= facts:
            facts.add("own-clock")

        steps = []
        for table in (CHANGES, DISASTERS) * (2 if chance.random() < LONG_SHARE else 1):
            if table is DISASTERS and "attached" not in facts and chance.random() < CROSSING_SHARE:
                table = CROSSINGS
            _, words, effects = chance.choice([row for row in table if facts.issuperset(row[0].split())])
            if table is CROSSINGS:
                words = f"{'grant? import-keys? ' * ('hosted' in facts)}write back-up {words}"
            row = [word.rstrip("?") for word in words.split() if not word.endswith("?") or chance.random() < 0.5]
            steps += _under_condition(chance, facts, row)
            for effect in effects.split():
                facts = facts - {effect[1:]} if effect.startswith("-") else facts | {effect}
        return cls(kind, size, tuple(options), tuple(steps))

    @property
    def version(self):
        """The etcd version to begin with, or None for the tests' default."""
        return next((option for option in self.options if option in OLD_VERSIONS), None)

    def has(self, name):
        return name in map(name_of, self.steps)

    def __str__(self):
        return f"{' '.join([self.kind, str(self.size), *self.options])}: {' '.join(self.steps)}"


def _choose_options(chance, kind):
    options = ["s3"] * (chance.random() < 0.2)
    if chance.random() < 0.3:
        options.append("password" if kind == "hosted" else "auth")
    if chance.random() < (0.25 if kind == "hosted" else 0.6):
        # etcd 3.4 cannot take over a password in a restore.
        options.append(chance.choice(OLD_VERSIONS[1:] if "password" in options else OLD_VERSIONS))
    return options


def _under_condition(chance, facts, row):
    fitting = [step for needs, step, bearable in CONDITIONS if facts.issuperset(needs.split()) and set(row) <= set(bearable.split())]
    if not fitting or chance.random() >= CONDITION_SHARE:
        return row
    return [chance.choice(fitting), *row, "all-clear"]
