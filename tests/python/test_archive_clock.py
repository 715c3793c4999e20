"""A wrong clock deletes no backup, and does not change which data is restored."""

import contextlib
from datetime import UTC, datetime, timedelta

import pytest
from support import archive
from support.command import cetcd
from support.moments import Archived
from support.server import NO_RATE_LIMIT, Server, needs_own_members
from support.waiting import until
from test_archive_losses import folder_of, lose_all_members, value_of, wait_for_loss
from test_history_clock import put_under_wrong_clock
from test_other_sdks import prepared

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(300)]


@contextlib.contextmanager
def wrong_clock(server, shift):
    """Restarts the server with a shifted clock. Yields the variables that shift a command's clock too."""
    clock, settings = {"LD_PRELOAD": prepared("libfaketime"), "FAKETIME": shift, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}, server.settings
    server.stop()
    server.settings = settings | clock
    try:
        server.start()
        yield clock
    finally:
        server.stop()
        server.settings = settings
        server.start()


@pytest.mark.parametrize("is_enabled", [True, False])
def test_clock_a_year_ahead_expires_nothing(is_enabled, version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_CERTIFICATES_LEAF_DAYS": "1000"}, remote=False) as server:
        subject = Archived(server.start(), version, tmp_path)
        revision = subject.put("key", "wanted")
        subject.put("key", "later")
        if not is_enabled:
            cetcd(server, "archive", "disable", subject.id)
            archive.wait(server, subject.id, "the archive has stopped", lambda found: found["State"] == "disabled")
        small = list(folder_of(subject).glob("*/log/*_s*"))
        with wrong_clock(server, "+365d"):
            # Expiry comes before the merge of a timeline.
            until("the upkeep has run", lambda: not any(one.exists() for one in small), 60)
        subject.restore("--revision", str(revision), "--replace")
        assert value_of(subject) == "wanted"


def test_snapshot_from_the_future_is_not_the_latest_data(version, tmp_path):
    with Server(NO_RATE_LIMIT, remote=False) as server:
        subject = Archived(server.start(), version, tmp_path)
        subject.put("key", "oldest")
        with wrong_clock(server, "+8h") as clock:
            cetcd(server, "snapshot", "create", subject.id, "misdated", **clock)
        subject.put("key", "newer")
        cetcd(server, "snapshot", "create", subject.id, "newer")
        assert "newest snapshot, `newer`" in subject.restore("--at", "latest", "--replace", code=3)

        subject.put("key", "newest")
        lose_all_members(server)
        wait_for_loss(server.start(), subject.id)
        subject.restore("--at", "latest", "--replace")
        assert value_of(subject) == "newest"


def test_write_under_a_slow_clock_is_not_restored_for_an_earlier_time(version, tmp_path):
    with Server(NO_RATE_LIMIT, remote=False) as server:
        subject = Archived(server.start(), version, tmp_path)
        subject.put("key", "wanted")
        time = subject.time()
        put_under_wrong_clock(subject, "-1d", "key", "misdated")
        subject.put("key", "later")
        yesterday = (datetime.now(UTC) - timedelta(days=1)).isoformat()
        assert "earliest usable" in subject.restore("--at", yesterday, "--replace", code=3)
        subject.restore("--at", time, "--replace")
        assert value_of(subject) == "wanted"
