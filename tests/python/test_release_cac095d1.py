"""Everything that release cac095d1 stored opens whole: change IDs, an accepted loss and a restore."""

import json
import re
from pathlib import Path

import pytest
from support.command import cetcd, output_of
from support.earlier import VERSION, Earlier
from support.etcd import Client
from support.release_cac095d1 import FACTS, NAMES, SETTINGS, selected
from support.server import installed, needs_own_members
from support.store import edit
from support.waiting import until

pytestmark = needs_own_members
ARCHIVE = Path(__file__).parent / "fixtures/release-cac095d1.tar.xz"
CENTURY = 36500


def facts(server, name):
    return json.loads((server.home / FACTS).read_text())[name]


def client_of(server, name):
    return Client(facts(server, name)["endpoint"], server.home / name / "credentials")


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
            cetcd(server, "wait", name, "--for", "running")
        yield server


@pytest.mark.parametrize("name", ["archived", "plain"])
def test_change_ids_select_the_same_revisions(server, name):
    recorded = facts(server, name)["changes"]
    assert {change: selected(server, name, change) for change in recorded} == recorded


@pytest.mark.parametrize("name", ["accepted", "restored"])
def test_rejected_data_is_restored_only_by_name(server, name):
    assert "lost data" not in output_of(server, "status", name)
    refusal = cetcd(server, "snapshot", "restore", name, "--at", "latest", "--replace", "--yes", code=3)
    (newest,) = re.findall(r"its newest snapshot, `(.+?)`", refusal)
    for source, value in [(newest, "kept"), ("rejected", "rejected")]:
        cetcd(server, "snapshot", "restore", name, source, "--replace", "--yes")
        with client_of(server, name) as client:
            assert client.get("/state") == value
