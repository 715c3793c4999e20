"""A policy with an interval of whole days runs at its time of day."""

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from support.ageing import Instance
from support.server import needs_own_members
from support.shifted_clock import DAY, ShiftedServer
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(300)]
ZONE = "Asia/Shanghai"


def test_nightly_policy_keeps_its_time_and_makes_up_for_missed_nights_once(version):
    with ShiftedServer(10 * DAY) as server:
        shop = Instance(server.start(), version, "shop")
        assert "whole days" in shop.run("backup-policy create", "hourly", "--interval=1h", "--at=02:30", code=3)
        assert "Mars/Base" in shop.run("backup-policy create", "far", "--at=02:30 Mars/Base", code=3)
        shop.run("backup-policy create", "nightly", f"--at=02:30 {ZONE}")

        def next_slot():
            (policy,) = (one for one in shop.json("backup-policy list") if one["Name"] == "nightly")
            return datetime.fromisoformat(policy["NextSlot"]).astimezone(ZoneInfo(ZONE))

        def taken():
            return [one for one in shop.snapshots() if one["Name"].startswith("nightly") and one["State"] == "done"]

        assert f"{next_slot():%H:%M}" == "02:30"
        assert shop.next_snapshot("nightly")["State"] == "done"
        before = len(taken())
        server.run_for(3 * DAY)
        until("the missed night is made up", lambda: len(taken()) > before, 90)
        shop.observed()
        assert (len(taken()), f"{next_slot():%H:%M}") == (before + 1, "02:30")
