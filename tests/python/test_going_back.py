"""The last release runs on the store, the members and the backups that this build leaves."""

import os
import re
from pathlib import Path

import pytest
from support.command import cetcd
from support.earlier import binary_of
from support.members import member_processes
from support.moments import Archived
from support.server import BINARY, ROOT, needs_own_members

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(600)]
LAST_RELEASE = re.search(r"^last_release=(\w+)$", (ROOT / "scripts/lib.sh").read_text(), re.MULTILINE)[1]


@pytest.fixture
def former_binary():
    named = os.environ.get("CETCD_TEST_FORMER_BIN")
    return Path(named) if named else binary_of(LAST_RELEASE)


def restart_with(server, binary):
    assert server.stop() == 0
    server.binary = binary
    server.start()


def value_at(orders, revision):
    with orders.copy(Revision=revision) as (client, _):
        return client.get("key")


def test_last_release_continues_on_the_same_store(former_binary, own_server, version, tmp_path):
    server = own_server
    orders = Archived(server, version, tmp_path, name="orders")
    cetcd(server, "settings", "orders", "--limits", "memory=1Gi")
    before = orders.put("key", "before going back")
    cetcd(server, "snapshot", "create", "orders", "before")
    members = member_processes(server, orders.id)

    restart_with(server, former_binary)
    meanwhile = orders.put("key", "under the last release")
    assert value_at(orders, before) == "before going back"
    cetcd(server, "snapshot", "verify", "orders", "before")

    # The last release gives a history budget only if it finds its own defaults in the store.
    cetcd(server, "create", "created", "--size", "1", "--version", version)
    assert cetcd(server, "settings", "created", "-o", "json")["HistoryBudget"]

    restart_with(server, BINARY)
    orders.put("key", "after the second upgrade")
    assert value_at(orders, meanwhile) == "under the last release"
    assert orders.describe()["Gaps"] == []
    assert member_processes(server, orders.id) == members
