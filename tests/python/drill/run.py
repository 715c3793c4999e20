"""Runs one drill."""

import contextlib
import os
import random
import time
from pathlib import Path

from support.server import ROOT, installed

from .access import AccessChanges
from .actions import SENT_BY
from .changes import Changes
from .checks import check_access, check_leases, check_watch, planned
from .conditions import Conditions
from .crossings import Crossings
from .disasters import Disasters
from .imports import Imports
from .owner import Owner
from .plan import name_of
from .reports import StatusMonitor
from .site import Site

TRANSCRIPTS = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target") / "test-logs/drills"
# After a disaster, cetcd needs a few observations to notice a loss, or to report one wrongly.
QUIET_POLLS = 3
PLANNED = (Changes, AccessChanges, Imports)
STEP_CLASSES = (*PLANNED, Conditions, Crossings, Disasters)
# The cluster does not serve after these, or the next step meets a damaged object before the owner has had a chance to react.
UNSETTLED = ("hibernate", "damage-snapshot", "damage-segment")
RENEW_MEMBERS = ("roll-back", "rewind")


def run(plan, name, folder, version):
    """Raises an AssertionError if the drill fails. Prints the transcript, and writes it to NAME.log."""
    TRANSCRIPTS.mkdir(parents=True, exist_ok=True)
    version = installed(plan.version) if plan.version else version
    with contextlib.ExitStack() as ends:
        site = Site(ends, folder, plan, ends.enter_context((TRANSCRIPTS / f"{name}.log").open("w")))
        site.note(f"make drill STEPS='{plan}'")
        owner = Owner(site, plan)
        monitor = StatusMonitor(owner)
        monitor.start()
        ends.callback(monitor.end)
        try:
            owner.begin(version, "auth" in plan.options)
            _take_steps(plan, owner)
            assert all(thread.is_alive() for thread in (monitor, *owner.clients.threads)), "a thread of the drill has crashed"
            assert not site.objections, "; ".join(site.objections)
        except Exception as error:
            error.add_note(f"To repeat it: make drill STEPS='{plan}'")
            site.note(f"FAILED: {error}")
            _record_evidence(site, owner.id)
            raise
        site.note("PASSED")


def _take_steps(plan, owner):
    chance = random.Random(str(plan))
    changes = Changes(owner, chance)
    access = AccessChanges(changes)
    actors = (changes, access, Imports(owner), Conditions(owner), Crossings(changes, access, chance), Disasters(changes, chance))

    for step in plan.steps:
        owner.site.note(f"==== {step}, at {owner.model.now}")
        name = name_of(step)
        actor = next(one for one in actors if hasattr(one, name.replace("-", "_")))
        take = getattr(actor, name.replace("-", "_"))
        arguments = step.rstrip("&").split(":")[1:]

        if step.endswith("&"):
            take(*arguments, wait=False)
            time.sleep(chance.uniform(0, 2))
        elif isinstance(actor, PLANNED):
            with planned(owner, name in RENEW_MEMBERS), _audited(owner, name):
                take(*arguments)
                _check(owner, name, 1)
        else:
            take(*arguments)
            _check(owner, name, 1 if isinstance(actor, Conditions) else QUIET_POLLS)
        if name != "rehearse":
            changes.rehearsed = None


def _check(owner, name, quiet_polls):
    if name in UNSETTLED:
        return
    owner.follower.settle(quiet_polls)
    check_access(owner)
    check_leases(owner)
    check_watch(owner)


@contextlib.contextmanager
def _audited(owner, name):
    """Keeps the table of actions true: the step sends the actions that are listed for it."""
    wanted = {action for action, step in SENT_BY.items() if step == name}
    earlier = owner.commands.audited_changes() if wanted else {}
    yield
    # With a clock that went back, the newest records are not the first.
    if wanted and not owner.site.clock:
        sent = {action for request, action in owner.commands.audited_changes().items() if request not in earlier}
        assert sent >= wanted, f"the audit log does not have {sorted(wanted - sent)}"


def _record_evidence(site, instance):
    if instance and site.server.running():
        for command in ("status", "snapshot list", "archive status", "tasks", "events"):
            site.run(*command.split(), instance, check=False)
    site.note("The bucket:\n" + "\n".join(sorted(site.bucket.names(f"archive/{instance}") | site.bucket.names(str(instance)))[-60:]))
    site.note(f"The service's log:\n{site.server.log_tail(300)}")
