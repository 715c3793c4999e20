"""A count alone does not make retention delete the only copy of some data."""

import pytest
from support.ageing import Instance
from support.life import DEFAULT_POLICY
from support.production import put_many
from support.progress import caught_up
from support.server import needs_own_members
from support.shifted_clock import HOUR, ShiftedServer
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(600)]


@pytest.fixture
def shop(version):
    with ShiftedServer(12 * HOUR, {}) as server:
        yield Instance(server.start(), version, "shop")


def restored_keys(shop, snapshot, prefix):
    shop.run("snapshot restore", snapshot, "--replace", "--yes")
    until("the cluster serves", shop.client.answers, 60)
    return len(shop.client.prefix(prefix))


def test_empty_snapshots_do_not_replace_the_last_full_one(shop):
    # Daily retention would keep an extra snapshot if the clock passes midnight during the test.
    shop.run("backup-policy modify", DEFAULT_POLICY, "--keep", "2", "--keep-daily", "0", "--test-every", "0")
    put_many(shop.client, "/orders/", 2000)
    full = shop.next_snapshot()["Name"]

    shop.run("kv del", "--prefix", "/orders/", "--yes")
    empty = [shop.next_snapshot()["Name"] for _ in range(3)]
    until("retention has run", lambda: empty[0] not in [one["Name"] for one in shop.snapshots()], 60)

    assert [one["Name"] for one in shop.snapshots()] == [full, *empty[1:]]
    assert [(one["LiveKeys"], one["KeptFor"]) for one in shop.snapshots()] == [(2000, "keys_vanished"), (0, None), (0, None)]
    assert "the last before most keys vanished" in shop.run("snapshot list")
    assert restored_keys(shop, full, "/orders/") == 2000


def test_sixth_restore_keeps_the_first_safety_backup(shop):
    shop.run("backup-policy delete", DEFAULT_POLICY)
    shop.run("snapshot create", "earlier")
    shop.client.put("/late/key", "only in the first safety backup")

    assert restored_keys(shop, "earlier", "/late/") == 0
    (first,) = (one["Name"] for one in shop.snapshots() if one["Origin"] == "before_restore")
    for _ in range(5):
        restored_keys(shop, "earlier", "/late/")
    caught_up(shop.server, shop.id, "comparison", "backups", wake=True)

    assert restored_keys(shop, first, "/late/") == 1
