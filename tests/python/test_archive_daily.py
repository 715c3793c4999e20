"""The archive's daily test on an idle instance, its temporary etcd, and the report of a test that cannot run."""

import contextlib
from pathlib import Path

import pytest
from support.members import health
from support.moments import Archived
from support.server import NO_RATE_LIMIT, Server, needs_own_members
from support.waiting import RESTORE_TEST_TIMEOUT, until

pytestmark = [pytest.mark.variant, needs_own_members, pytest.mark.timeout(900)]
SETTINGS = NO_RATE_LIMIT | {"CETCD_BACKUP_ARCHIVE_TEST_SECONDS": "2"}


def test_idle_instance_compacted_at_its_newest_revision_passes(version, tmp_path):
    with Server(SETTINGS) as server:
        subject = Archived(server.start(), version, tmp_path)
        subject.put("key", "compacted")
        subject.ctl("compact", "--physical", str(subject.put("key", "kept")))

        for _ in range(2):  # the first may have sampled an earlier moment
            last = subject.describe()["TestedAt"]
            until("the archive is tested", lambda last=last: subject.describe()["TestedAt"] != last, RESTORE_TEST_TIMEOUT)
            assert not subject.describe()["TestError"]


def test_overdue_test_is_reported_until_it_runs(version, tmp_path):
    with Server(SETTINGS) as server:
        subject = Archived(server.start(), version, tmp_path)
        # A file takes the place of the folder for the temporary members.
        obstacle = Path(server.data_dir) / "backup-work" / "drills"
        obstacle.parent.mkdir(exist_ok=True)
        if obstacle.exists():
            obstacle.rename(obstacle.with_name("drills-aside"))
        obstacle.touch()

        def condition():
            # An idle archiver would upload the sampled entry only after a minute.
            subject.put("key", "value")
            return health(subject.api, subject.id)["ArchiveIntact"]

        until("the test is overdue", lambda: "restore test has been postponed since" in condition()["Reason"], 120)
        assert condition()["Title"] == "the WAL archive's restore test is overdue"

        obstacle.unlink()
        until("the report ends", lambda: condition()["Holds"], RESTORE_TEST_TIMEOUT)
        assert subject.describe()["TestedAt"] and not subject.describe()["TestError"]


def test_kernel_kills_the_temporary_etcd_first(version, tmp_path):
    with Server(SETTINGS) as server:
        subject = Archived(server.start(), version, tmp_path)

        def is_temporary_etcd_preferred():
            subject.ctl("put", "key", "value")
            for process in Path("/proc").glob("[0-9]*"):
                with contextlib.suppress(OSError):
                    if (process / "comm").read_text() == "etcd\n" and (process / "cwd").readlink().is_relative_to(folder):
                        return (process / "oom_score_adj").read_text() == "1000\n"
            return False

        folder = Path(server.data_dir).resolve() / "backup-work" / "drills"
        until("a temporary etcd has the highest score", is_temporary_etcd_preferred, 120, 0.02)
