"""Everything that release 1114dc76 stored still opens: branches, backup ownership, defaults, callers and a failing condition."""

import json
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.earlier import VERSION, Earlier
from support.etcd import Client
from support.members import problems
from support.release_1114dc76 import FACTS, NAMES, OWNERSHIP, SETTINGS, callers, loss_report, stored
from support.server import installed, needs_own_members
from support.store import edit
from support.waiting import until

pytestmark = needs_own_members
ARCHIVE = Path(__file__).parent / "fixtures/release-1114dc76.tar.xz"
CENTURY = 36500


def facts(server, name):
    return json.loads((server.home / FACTS).read_text())[name]


def client_of(server, name):
    return Client(facts(server, name)["endpoint"], server.home / name / "credentials")


def branch(server, name):
    return stored(server, f"/status/{facts(server, name)['id']}")["branch"]


def state_after_restore(server, name, source):
    cetcd(server, "snapshot", "restore", name, source, "--replace", "--yes")
    with client_of(server, name) as client:
        return client.get("/state")


@pytest.fixture(scope="module")
def server():
    """The built server on the release's data directory, as after a reboot. The archive never expires."""
    installed(VERSION)
    with Earlier(ARCHIVE, SETTINGS) as server:
        archived = facts(server, "archived")["id"]
        edit(server, f"/instances/{archived}", lambda record: record["spec"].update(archive_days=CENTURY))
        edit(server, f"/archives/{archived}", lambda record: record.update(retention_days=CENTURY))
        server.start()
        for name in NAMES:
            with client_of(server, name) as client:
                until(f"{name} serves", client.answers, 120)
        for name in ("restored", "archived"):
            cetcd(server, "wait", name, "--for", "running")
        yield server


def test_stored_loss_keeps_its_advice_and_the_advice_works(server):
    lost = facts(server, "lost")
    until("the loss is the only problem", lambda: problems(Sdk(server), lost["id"]) == {"HistoryKept"}, 120)
    # The suggested command has another spelling now.
    command = lost["report"]["command"].replace("--latest", "--at latest")
    assert loss_report(server, lost["id"]) == {**lost["report"], "command": command}
    assert branch(server, "lost") == lost["branch"]

    assert state_after_restore(server, "lost", "--at=latest") == "newer"
    until("the loss is repaired", lambda: "HistoryKept" not in problems(Sdk(server), lost["id"]), 120)


def test_latest_follows_the_recorded_branch(server):
    assert branch(server, "restored") == facts(server, "restored")["branch"]
    newest = Sdk(server).extension("DescribeEtcdRecovery", {"InstanceId": facts(server, "restored")["id"]})["Snapshots"][0]
    assert state_after_restore(server, "restored", newest["SnapshotName"]) == "continued"
    assert state_after_restore(server, "restored", "rejected") == "rejected"


def test_history_names_the_recorded_callers(server):
    recorded = facts(server, "archived")["callers"]
    assert [caller for _, _, caller in recorded] == [None, None, "alice", "alice", "alice"]
    assert callers(server, "archived") == recorded


def test_instance_keeps_its_budget_and_a_user_keeps_access_to_keys(server):
    assert cetcd(server, "settings", "archived", "-o", "json")["HistoryBudget"]
    cetcd(server, "kv", "put", "archived", "/later", "value", CETCD_ENDPOINT=server.url, **facts(server, "archived")["alice"])


def test_named_machine_keeps_its_backup_storage(server):
    cetcd(server, "snapshot", "create", "archived", "later")
    ownership = stored(server, OWNERSHIP)
    assert ownership["machine"]["name"] == "fixture" and not ownership["inherited"]
