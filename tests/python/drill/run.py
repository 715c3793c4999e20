"""Runs one drill."""

import contextlib
import os
import random
import time
from pathlib import Path

from support.server import ROOT, installed

from .changes import Changes
from .disasters import Disasters
from .owner import Owner
from .site import Site

TRANSCRIPTS = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target") / "test-logs/drills"
UPGRADED_FROM = "v3.5.16"
# After a disaster, cetcd needs a few observations to notice a loss, or to report one wrongly.
QUIET_POLLS = 3


def run(plan, name, folder, version):
    """Raises an AssertionError if the drill fails. Prints the transcript, and writes it to NAME.log."""
    TRANSCRIPTS.mkdir(parents=True, exist_ok=True)
    with contextlib.ExitStack() as ends:
        site = Site(ends, folder, plan.s3, ends.enter_context((TRANSCRIPTS / f"{name}.log").open("w")))
        site.note(f"make drill STEPS='{plan}'")
        owner = Owner(site, plan)
        try:
            owner.begin(installed(UPGRADED_FROM) if any(step.startswith("upgrade") for step in plan.steps) else version)
            _take_steps(plan, owner, version)
        except Exception as error:
            error.add_note(f"To repeat it: make drill STEPS='{plan}'")
            site.note(f"FAILED: {error}")
            _record_evidence(site, owner.id)
            raise
        site.note("PASSED")


def _take_steps(plan, owner, version):
    chance = random.Random(str(plan))
    changes = Changes(owner, chance, version)
    disasters = Disasters(changes, chance)
    for step in plan.steps:
        owner.site.note(f"==== {step}, at {owner.model.now}")
        name, *arguments = step.replace("&", ":--no-wait").split(":")
        name = name.replace("-", "_")
        is_disaster = hasattr(Disasters, name)
        getattr(disasters if is_disaster else changes, name)(*arguments)
        if step.endswith("&"):
            time.sleep(chance.uniform(0, 2))
        # The next step meets a damaged object before the owner has had a chance to react.
        elif name not in ("hibernate", "damage_snapshot", "damage_segment"):
            owner.settle(QUIET_POLLS if is_disaster else 1)
        if name != "rehearse":
            changes.rehearsed = None


def _record_evidence(site, instance):
    if instance and site.server.running():
        for command in ("status", "snapshot list", "archive status", "tasks", "events"):
            site.run(*command.split(), instance, check=False)
    site.note("The bucket:\n" + "\n".join(sorted(site.bucket.names(f"archive/{instance}") | site.bucket.names(str(instance)))))
    site.note(f"The service's log:\n{site.server.log_tail(300)}")
