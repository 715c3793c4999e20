"""Everything that release 13cf3529 stored opens whole: a watched archive, history indexes, an undo's plan and etcd options."""

import json
from pathlib import Path

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd
from support.earlier import VERSION, Earlier
from support.etcd import Client
from support.imports import keys_of
from support.life import credentials_of
from support.members import member_processes
from support.release_13cf3529 import FACTS, LOST_KEYS, LOST_VALUE, OPTIONS, SETTINGS, changes, source_of
from support.server import installed, needs_own_members
from support.store import edit
from support.waiting import until

pytestmark = needs_own_members
ARCHIVE = Path(__file__).parent / "fixtures/release-13cf3529.tar.xz"
KINDS = ["attached", "hosted"]
CENTURY = 36500


def facts(server, name):
    return json.loads((server.home / FACTS).read_text())[name]


def client_of(server, kind):
    return Client(facts(server, kind)["endpoint"], server.home / "credentials" if kind == "hosted" else None)


@pytest.fixture(scope="module")
def server():
    """The built server on the release's data directory, as after a reboot. The archives never expire."""
    installed(VERSION)
    with Earlier(ARCHIVE, SETTINGS) as server, source_of(server):
        for instance in (facts(server, kind)["id"] for kind in KINDS):
            assert any((server.data_dir / "history" / instance).iterdir())
            edit(server, f"/instances/{instance}", lambda record: record["spec"].update(archive_days=CENTURY))
            edit(server, f"/archives/{instance}", lambda record: record.update(retention_days=CENTURY))
        server.start()
        until("the member runs", lambda: member_processes(server, facts(server, "hosted")["id"]), 120)
        cetcd(server, "ctl", "hosted", "--", "--dial-timeout=60s", "--command-timeout=60s", "get", "/marker")
        cetcd(server, "wait", "hosted", "--for", "running")
        yield server


def test_options_reach_the_restarted_member(server):
    assert {one["Name"]: one["Value"] for one in cetcd(server, "settings", "hosted", "-o", "json")["Options"]} == OPTIONS
    (member,) = member_processes(server, facts(server, "hosted")["id"]).values()
    assert all(f"--{name}={value}" in "=".join(member.argv) for name, value in OPTIONS.items())


def test_interrupted_undo_continues_from_its_plan(server):
    request = facts(server, "undo")
    with client_of(server, "hosted") as client:
        assert 0 < len(client.prefix("/lost/")) < LOST_KEYS
        while request["After"]:
            request["After"] = Sdk(server).extension("UndoEtcdKeys", request)["Next"]
        assert client.prefix("/lost/") == {f"/lost/{number:06}": LOST_VALUE for number in range(LOST_KEYS)}


@pytest.mark.parametrize("kind", KINDS)
def test_history_is_unchanged_and_its_deletion_is_undone(server, kind):
    recorded = facts(server, kind)["changes"]
    assert [{field: one[field] for field in recorded[0]} for one in changes(server, kind, len(recorded))] == recorded
    cetcd(server, "undo", kind, "--prefix", "/app/", "--deleted", "--yes")
    with client_of(server, kind) as client:
        assert client.prefix("/app/") == {"/app/old": "in the base", "/app/new": "second"}


def test_watched_timeline_restores_and_continues_without_a_gap(server, tmp_path):
    moment = facts(server, "attached")
    cetcd(server, "restore", "attached", "--revision", str(moment["revision"]), "--new", "copy", "--size", "1", "--version", VERSION)
    copy = cetcd(server, "get", "copy", "-o", "json")
    assert keys_of(VERSION, copy["Endpoint"], credentials_of(Sdk(server), copy["InstanceId"], tmp_path))[1] == moment["keys"]
    with client_of(server, "attached") as client:
        found = archive.archived(server, moment["id"], client.put("/later", ""))
    assert (found["Timeline"], found["Gaps"]) == (moment["changes"][0]["Timeline"], [])
    cetcd(server, "archive", "verify", "attached")
