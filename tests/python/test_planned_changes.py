"""A healthy instance shows no fault while it is being changed."""

import re
import threading
import time
from pathlib import Path

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd
from support.members import member_processes
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, Server, installed, needs_own_members
from support.sick import held_defragmentation, wrapped_versions
from support.terminal import on_screen
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant]

ALARMS = re.compile(
    r"\b((?<!the cluster )is down|are down|degraded|abnormal|not serving|no member is serving|lost quorum|needs attention|cetcd recover|slowly)\b"
)

# Longer than the grace periods of an election, an alert, an unresponsive member, an outage and a planned restart.
LONG_DEFRAGMENTATION_SECONDS = 130


class Watcher(threading.Thread):
    """Collects everything that looks like a fault in the status, the list and the API's health."""

    def __init__(self, server):
        super().__init__()
        self.server, self.api, self.over = server, Sdk(server), threading.Event()
        self.step, self.faults, self.rounds = "", {}, 0

    def note(self, step, fault):
        self.faults.setdefault(f"{step}: {re.sub(r'[0-9]+', 'N', fault)}", fault)

    def run(self):
        while not self.over.wait(0.05):
            step = self.step
            for summary in self.api.extension("DescribeEtcdHealthSummary", {})["Instances"]:
                if summary["Severity"] in ("warning", "critical"):
                    self.note(step, f"{summary['Trouble']}: {summary['Reason']}")
                if self.rounds % 4 == 0:
                    self.read_screens(step)
            self.rounds += 1

    def read_screens(self, step):
        screens = [on_screen(self.server, *command, columns=400).text for command in (["list"], ["status", "shop"])]
        for line in "\n".join(screens).splitlines():
            if ALARMS.search(line.lower()):
                self.note(step, line)


def defragment_slowly(server, name):
    """Defragments one member, which takes longer than every grace period."""
    api, instance = Sdk(server), cetcd(server, "get", name, "-o", "json")["InstanceId"]
    member, process = min(member_processes(server, instance).items())
    folder = Path(process.flag("data-dir")) / "member/snap"

    def is_shown():
        return "is being defragmented" in cetcd(server, "status", name)

    with held_defragmentation(process.pid):
        api.extension("DefragmentEtcdMembers", {"InstanceId": instance, "Member": member})
        until("the copy is being written", lambda: list(folder.glob("db.tmp*")), 60)
        time.sleep(LONG_DEFRAGMENTATION_SECONDS)
        assert list(folder.glob("db.tmp*")) and is_shown()
        assert not api.extension("RecoverEtcdInstance", {"InstanceId": instance, "DryRun": True})["Recoverable"]
    until_idle(api, instance)
    assert member_processes(server, instance)[member] == process


@pytest.mark.timeout(1100)
@pytest.mark.alone  # a starved member misses health checks, which is a fault
@pytest.mark.parametrize(("size", "other_size"), [(1, 3), (3, 5)])
def test_no_fault_is_shown_during_planned_changes(size, other_size, tmp_path):
    old, new = installed("v3.5"), installed("v3.6")
    # After the upgrade, a single member takes as long to start as one with a large database.
    delay = f"""sh -c 'case "$0 $1" in [0-9]*{new}*) sleep {8 if size == 1 else 0};; esac; exec "$@"' "$ordinal" """
    versions = {"CETCD_ETCD_VERSIONS_DIR": str(wrapped_versions(tmp_path, delay))}
    steps = [
        ["create", "shop", "--size", str(size), "--version", old, "--archive"],
        ["kv", "put", "shop", "key", "kept"],
        ["resize", "shop", str(other_size)],
        ["resize", "shop", str(size)],
        ["upgrade", "shop", new],
        ["restart", "shop"],
        ["defrag", "shop"],
        ["credentials", "rotate", "shop"],
        ["credentials", "rotate", "shop", "--end-overlap"],
        ["snapshot", "create", "shop", "before"],
        ["restore", "shop", "before", "--replace"],
        ["hibernate", "shop"],
        ["wake", "shop"],
    ]

    with Receiver() as receiver:
        alerts = {"CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/", "CETCD_ALERTS_AFTER_SECONDS": "0"}
        with Server({**NO_RATE_LIMIT, **alerts, **versions}) as server:
            watcher = Watcher(server.start())
            watcher.start()
            try:
                for step in steps:
                    watcher.step = " ".join(step)
                    cetcd(server, *step, *(["--yes"] if "--yes" in cetcd(server, *step, "--help") else []))
                    if step[0] == "defrag":
                        watcher.step = "a long defragmentation"
                        defragment_slowly(server, "shop")
                until("the archive runs again", lambda: cetcd(server, "archive", "status", "shop", "-o", "json")["State"] == "archiving")
                assert watcher.is_alive()
            finally:
                watcher.over.set()
                watcher.join()

            events = cetcd(server, "events", "shop", "--level", "warning", "-o", "json")
            fired = [alert["labels"]["alertname"] for body in receiver.bodies for alert in body["alerts"]]
            shown = [*watcher.faults, *(f"event: {event['Message']}" for event in events), *fired]
            assert [one for one in shown if "Version" not in one and "etcd version" not in one] == [], "\n".join(shown)
            assert cetcd(server, "kv", "get", "shop", "key").split()[-1] == "kept"
