"""History that fills the quota or the disk is trimmed before writes fail."""

import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.disk import leave_free, server_with_mount
from support.etcd import Client, etcdctl
from support.members import health, made
from support.server import Server, needs_own_members
from support.waiting import until

MB = 1_000_000
QUOTA = 500 * MB  # of the smallest disk size
VALUE = "x" * (MB // 5)


class Subject:
    """An instance of one member with the smallest quota, and otherwise the defaults."""

    def __init__(self, server: Server, version: str, folder: Path) -> None:
        self.server, self.version, self.api = server, version, Sdk(server)
        self.id, etcd, self.certificates = made(server, version, folder, 1, DiskSize=1)
        self.endpoint = etcd["Endpoint"]
        self.client = server.on_exit.enter_context(Client(self.endpoint, self.certificates))

    def write(self, megabytes: int, key: Callable[[int], str] = lambda _: "hot") -> list[int]:
        """Returns one revision of each megabyte."""
        return [self.client.put(key(number), VALUE, timeout=30) for number in range(5 * megabytes)][::5]

    def has(self, revision: int) -> bool:
        done = etcdctl(self.version, self.endpoint, self.certificates, "get", "absent", f"--rev={revision}", check=False)
        assert done.returncode == 0 or "compacted" in done.stderr, done.stderr
        return bool(done.returncode == 0)

    def attempts(self) -> int:
        return self.server.log.read_text().count('action="trim_history"')


def test_oldest_history_is_trimmed_before_the_quota_is_full(own_server: Server, version: str, tmp_path: Path) -> None:
    subject = Subject(own_server, version, tmp_path)
    revisions = subject.write(405)
    until("the oldest revision is gone", lambda: not subject.has(revisions[0]), 40)
    until("the event is there", lambda: "were discarded" in cetcd(own_server, "events", subject.id))
    assert subject.has(revisions[200]), "most of the history fits"
    until("nobody is warned", lambda: health(subject.api, subject.id).get("QuotaLeft", {}).get("Holds"))


@pytest.mark.variant
def test_history_is_trimmed_before_a_small_disk_is_full(version: str, tmp_path: Path) -> None:
    with server_with_mount("1g", "runtime/members") as (server, members):
        subject = Subject(server, version, tmp_path)
        revisions = subject.write(100)
        assert subject.has(revisions[0])
        leave_free(members, 270 * MB)
        until("the oldest revision is gone", lambda: not subject.has(revisions[0]), 40)
        until("the attempt has finished", subject.attempts)
        assert subject.has(revisions[70])


@pytest.mark.variant
def test_large_live_data_keeps_its_history_and_its_warning(own_server: Server, version: str, tmp_path: Path) -> None:
    subject = Subject(own_server, version, tmp_path)
    revisions = subject.write(415, lambda number: f"key/{number}")
    until("the history was measured", subject.attempts, 40)
    assert subject.has(revisions[0])
    assert "automatic compaction" not in health(subject.api, subject.id)["QuotaLeft"]["Advice"]
    assert not health(subject.api, subject.id)["QuotaLeft"]["Holds"]


@pytest.mark.variant
@needs_own_members
def test_source_of_a_running_undo_is_not_trimmed(own_server: Server, version: str, tmp_path: Path) -> None:
    subject = Subject(own_server, version, tmp_path)
    first = subject.write(10)[0]
    target = subject.client.put("config", "good")
    subject.client.put("config", "bad")
    undo = ["undo", subject.id, "--prefix", "config", "--to", str(target)]
    for _ in range(8):
        cetcd(own_server, *undo)
        subject.write(50)
    until("the history before the target is gone", lambda: not subject.has(first), 40)
    until("the attempt has finished", subject.attempts)
    cetcd(own_server, *undo, "--yes")
    assert subject.client.get("config") == "good"


@pytest.mark.variant
@pytest.mark.timeout(1200)
def test_five_times_the_quota_in_overwrites_meets_no_nospace(version: str, tmp_path: Path) -> None:
    writers, value = 4, os.urandom(25_000).hex()
    count = 5 * QUOTA // len(value) // writers
    # etcd keeps its latest entries in memory, so the tests' lazy garbage collection would need gigabytes.
    with Server({"GOGC": "50"}) as server:
        subject = Subject(server.start(), version, tmp_path)
        began = time.monotonic()

        def overwrite(writer: int) -> int:
            revision, last = 0, began
            for _ in range(count):
                # The quota fills in a minute at most, also after a pause.
                last = max(last + 5 * 60 / count, time.monotonic())
                time.sleep(max(0.0, last - time.monotonic()))
                revision = subject.client.put(f"hot/{writer}", value, timeout=30)
            return revision

        with ThreadPoolExecutor(writers) as pool:
            newest = max(pool.map(overwrite, range(writers)))
        print(f"wrote {5 * QUOTA // MB} MB in {time.monotonic() - began:.0f} s, with {subject.attempts()} attempts to trim")
        assert subject.has(newest - QUOTA // 2 // len(value)), "half of the quota is still history"
        assert "NOSPACE" not in cetcd(server, "events", subject.id)
