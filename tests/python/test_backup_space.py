"""Scheduled snapshots on a disk that is too small for their retention."""

import pytest
from support.ageing import Instance
from support.disk import leave_free, server_with_mount
from support.life import DEFAULT_POLICY
from support.server import needs_own_members
from support.shifted_clock import HOUR, ShiftedServer
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
MB = 1_000_000


@pytest.fixture
def shop(version):
    """An instance with 20 MB of keys, on a disk with room for a restore and a few snapshots."""
    with server_with_mount("2g", make=lambda settings: ShiftedServer(24 * HOUR, settings)) as (server, disk):
        shop = Instance(server, version, "shop")
        shop.run("backup-policy modify", DEFAULT_POLICY, "--keep", "30", "--test-every", "0")
        shop.overwrite(100, 200_000)
        shop.client.put("/config", "good")
        leave_free(disk, 450 * MB)
        yield shop


def stored(shop):
    return [one["Name"] for one in shop.snapshots() if one["State"] == "done"]


def assert_restores(shop):
    shop.client.put("/config", "bad")
    newest = max((one for one in shop.snapshots() if one["State"] == "done"), key=lambda one: one["Revision"])
    shop.run("snapshot restore", newest["Name"], "--replace", "--yes")
    until("the cluster serves", shop.client.answers, 60)
    assert shop.client.get("/config") == "good"


def test_default_policy_thins_and_a_restore_still_fits(shop):
    shop.next_snapshot()
    oldest = stored(shop)[0]
    warning = until("the first snapshot causes a warning", lambda: shop.problem("BackupSpaceLeft"), 60)
    assert "deleted snapshots early" not in warning["Reason"]

    taken = [shop.next_snapshot() for _ in range(10)]
    assert {one["State"] for one in taken} == {"done"}
    kept = stored(shop)
    assert (kept[0], kept[-1]) == (oldest, taken[-1]["Name"]) and 3 <= len(kept) <= 7
    assert "deleted snapshots early" in shop.problem("BackupSpaceLeft")["Reason"]
    assert_restores(shop)
    assert shop.next_snapshot()["State"] == "done"

    leave_free(shop.server.data_dir, 2000 * MB)
    shop.server.clock.advance(2 * HOUR)
    until("the warning clears", lambda: not shop.problem("BackupSpaceLeft"), 60)


@pytest.mark.variant
def test_other_policy_keeps_its_snapshots_and_room_for_a_restore(shop):
    shop.run("backup-policy delete", DEFAULT_POLICY)
    shop.run("backup-policy create", "own", "--test-every", "0")
    taken = []
    while (last := shop.next_snapshot("own"))["State"] == "done":
        taken.append(last["Name"])
    assert "for this snapshot and a restore" in last["FailedMsg"]
    assert len(taken) >= 5 and set(taken) <= set(stored(shop))
    assert_restores(shop)
