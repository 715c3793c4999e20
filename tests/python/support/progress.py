"""The one wait for a server's background loops: `caught_up`."""

import contextlib
import json
import re
import sqlite3
import uuid
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

from .clients import Sdk
from .command import cetcd
from .server import Server
from .waiting import until

# Returns whether a loop has caught up, and the evidence for a failure's message.
Check = Callable[[], tuple[bool, object]]


def caught_up(
    server: Server, instance: str, *loops: str, revision: int | None = None, passes: int = 1, wake: bool = False, patience: float = 180
) -> None:
    """Waits until each of these loops, in turn, has seen what happened to the instance before the call.

    - `reconciler`, the default, and `backups` have finished `passes` passes that started after the call. A pass counts only
      if the loop pauses after it, so the actions that it could take at once are done. Jobs may still be running.
    - `comparison` has compared the cluster with its newest snapshot. Retention and thinning wait for that.
    - `archive`, `index` and `fingerprint` have reached `revision`.

    The wait starts no work in the service, unless you set `wake` or wait for `backups`, which can pause for ten minutes.
    Waking changes the instance's description, and thus adds tasks and audit records.
    """
    for loop in loops or ("reconciler",):
        if loop in _REVISIONS:
            assert revision is not None, f"the wait for {loop} needs a revision"
            check = _has_revision(server, instance, loop, revision)
        elif loop == "comparison":
            check = _has_compared(server, instance)
        else:
            assert loop in ("reconciler", "backups"), f"there is no loop {loop}"
            check = _has_passed(server, instance, loop, passes)
        _wait(server, instance, loop, check, wake or loop == "backups", patience)


def finished_passes(server: Server, instance: str, loop: str) -> int:
    """Returns how often the loop has paused after a pass. Only the leader counts, and it starts at zero."""
    status, text = server.get("/metrics")
    assert status == 200, f"/metrics returned {status}: {text}"
    found = re.search(rf'^cetcd_controller_passes_total\{{instance="{instance}",task="{loop}"\}} (\d+)', text, re.MULTILINE)
    return int(found[1]) if found else 0


def stored_history(server: Server, instance: str) -> Any:
    """The record with which the service detects rollbacks. No command shows it."""
    row = _select(server.data_dir / "cetcd.db", "SELECT value FROM entries WHERE key = ?", f"/status/{instance}")
    return json.loads(row[0]).get("history", {}) if row else {}


def _wait(server: Server, instance: str, loop: str, check: Check, wake: bool, patience: float) -> None:
    evidence: object = None

    def is_done() -> bool:
        nonlocal evidence
        done, evidence = check()
        if wake and not done:
            _run(server, "settings", instance, "--description", uuid.uuid4().hex)
        return done

    try:
        until(f"{loop} has caught up with {instance}", is_done, patience)
    except AssertionError as error:
        raise AssertionError(f"{error}: {evidence}") from None


def _has_passed(server: Server, instance: str, loop: str, passes: int) -> Check:
    # Passes never overlap, so only the next one to finish can have started before the call.
    more = passes + 1
    goal = finished_passes(server, instance, loop) + more

    def check() -> tuple[bool, object]:
        nonlocal goal
        count = finished_passes(server, instance, loop)
        # The count starts again if the instance's tasks are replaced, as in a migration.
        goal = min(goal, count + more)
        return count >= goal, f"{count} of {goal} passes"

    return check


def _has_compared(server: Server, instance: str) -> Check:
    request = json.dumps({"InstanceId": instance, "Limit": 100})
    snapshots = _run(server, "api", "call", "DescribeEtcdBackups", "--json", request, "-o", "json")["Backups"]
    newest = max((datetime.fromisoformat(one["StartedAt"]) for one in snapshots if one["State"] == "done"), default=None)

    def check() -> tuple[bool, object]:
        history = stored_history(server, instance)
        # Snapshots from before a restore are not compared.
        settled = [datetime.fromisoformat(at) for at in (history.get("compared_snapshot"), history.get("began_at")) if at]
        return newest is None or any(at >= newest for at in settled), f"the newest snapshot is from {newest}; {history}"

    return check


def _has_revision(server: Server, instance: str, loop: str, revision: int) -> Check:
    def check() -> tuple[bool, object]:
        at = _REVISIONS[loop](server, instance)
        return isinstance(at, int) and at >= revision, f"needs revision {revision}, has {at}"

    return check


def _run(server: Server, *arguments: str) -> Any:
    """Runs a command. On a `ShiftedServer`, its requests are signed with that server's clock."""
    clock = getattr(server, "clock", None)
    return cetcd(server, *arguments, **(clock.environment if clock else {}))


def _select(path: Path, query: str, *values: str) -> Any:
    with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
        return database.execute(query, values).fetchone()


def _archive(server: Server, instance: str) -> object:
    found = Sdk(server).extension("DescribeEtcdArchive", {"InstanceId": instance})
    return found["LatestRevision"] if found["State"] == "archiving" else found


def _index(server: Server, instance: str) -> object:
    try:
        return _select(server.data_dir / "history" / instance / "index-2.db", "SELECT max(revision) FROM parts")[0]
    except sqlite3.OperationalError as error:
        return error


def _fingerprint(server: Server, instance: str) -> object:
    return stored_history(server, instance).get("fingerprint", {}).get("revision")


# Each reader returns a revision, or the evidence that there is none.
_REVISIONS = {"archive": _archive, "index": _index, "fingerprint": _fingerprint}
