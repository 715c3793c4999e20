"""The storage requests of a steady hour.

Each kind of periodic work runs once, and its requests are counted for an hour. No limit depends on how fast it runs.
"""

import itertools
import os
import time
from collections import Counter

import pytest
from support import archive
from support.command import cetcd
from support.moments import Archived
from support.progress import caught_up
from support.server import needs_own_members
from support.sites import host
from support.strict_bucket import StrictBucket
from support.waiting import RESTORE_TEST_TIMEOUT, until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(900)]

PROBE = r"^probe/\w+$"
SEGMENT = r"/log/.*_s\w+$"
# An hour has two full probes and eight copies of the store, each with two more listings. Its 4,800 segments take 16 more pages.
OTHER_LISTS = 2 * 2 + 8 * 2 + 16


def backups(subject):
    return subject.api.extension("DescribeEtcdBackups", {"InstanceId": subject.id})["Backups"]


def wait_for_tests(subject, count):
    until(
        "the snapshots are tested and retention has run",
        lambda: [one["ProofState"] for one in backups(subject)] == ["passed"] * count,
        RESTORE_TEST_TIMEOUT,
        pause=1,
    )


def schedule_one(subject, bucket):
    """Lets the policy take a snapshot. The next one is then a month away, however long this one's test takes."""
    before = len(bucket.requests("PUT", f"^{subject.id}/data/"))
    cetcd(subject.server, "backup-policy", "modify", subject.id, "one", "--interval", "60s")
    until("a snapshot is stored", lambda: len(bucket.requests("PUT", f"^{subject.id}/data/")) > before, 180)
    cetcd(subject.server, "backup-policy", "modify", subject.id, "one", "--interval", "30d")
    wait_for_tests(subject, 1)


def test_scheduled_snapshot_is_downloaded_once(version, tmp_path):
    with StrictBucket() as bucket, host(bucket.settings()) as server:
        subject = Archived(server.start(), version, tmp_path)
        subject.put("key", os.urandom(300_000).hex())
        cetcd(server, "backup-policy", "create", subject.id, "one", "--interval", "30d", "--keep", "1")
        schedule_one(subject, bucket)

        def compare_first(request, name):
            """Retention reads the snapshot again if its test ends before the comparison, as that of a tiny one can."""
            if request.method == "GET" and name.startswith(f"{subject.id}/data/"):
                caught_up(server, subject.id, "comparison")

        bucket.fault = compare_first
        bucket.log.clear()
        schedule_one(subject, bucket)

        own = bucket.requests(pattern=f"^{subject.id}/")
        downloaded = sum(one.downloaded for one in own if one.kind == "GET")
        uploaded = sum(one.uploaded for one in own)
        print(f"{downloaded / uploaded=}", Counter((one.kind, one.name[:20]) for one in bucket.log.copy()))
        assert uploaded * 0.9 <= downloaded <= uploaded * 1.1

        (read,) = [one for one in bucket.requests("GET", f"^{subject.id}/data/") if one.downloaded > 1]
        assert read.at < bucket.requests("DELETE", f"^{subject.id}/")[0].at


def write_segment(client, bucket):
    """Writes one value and waits for its segment, so that segments have the same size on every machine."""

    def stored():
        return [one.name for one in bucket.requests("PUT", SEGMENT) if one.uploaded > 4000]

    before = len(stored())
    client.put("key", os.urandom(4000).hex())
    return until("a segment is stored", lambda: stored()[before:], 120)[0]


def wait_for_index(bucket, segment):
    until("the index has read the segment", lambda: any(one.downloaded > 1 for one in bucket.requests("GET", segment)), 180)


def periodic_lists(requests, instance):
    """Counts the service's own listings, without the two for each copy of the store. A slow machine changes the status more often."""
    copies = sum(one.kind == "PUT" and one.name.startswith("control-plane/store-") for one in requests)
    return sum(one.kind == "LIST" and instance not in one.name for one in requests) - 2 * copies


def test_busy_and_deleted_instances_stay_within_their_budgets(version, tmp_path):
    with StrictBucket() as bucket, host(bucket.settings()) as server:
        deleted = Archived(server.start(), version, tmp_path / "deleted", name="deleted")
        deleted.put("key", "value")
        cetcd(server, "delete", deleted.id, "--final-snapshot")
        busy = Archived(server, version, tmp_path, name="busy")
        with busy.client() as client:
            wait_for_index(bucket, write_segment(client, bucket))

            bucket.log.clear()
            started = time.monotonic()
            cetcd(server, "snapshot", "create", busy.id, "first")
            wait_for_tests(busy, 1)
            # The fence and the copies of the store list for each change. Deleting a snapshot takes no more than storing it.
            listings = len(bucket.requests("LIST", f"^{busy.id}/")) - int(time.monotonic() - started) // 60
            for_snapshot = 2 * (listings + len(bucket.requests("PUT", f"^{busy.id}/")) + 3 * 2)

            earlier_segments = sum(len(bucket.minio.get(f"cetcd/{name}")) for name in bucket.names(f"{busy.id}.*{SEGMENT}"))
            bucket.log.clear()
            started = time.monotonic()
            while len(probes := bucket.requests("DELETE", PROBE)) < 3:
                last = write_segment(client, bucket)
            wait_for_index(bucket, last)

        steady = bucket.log.copy()
        minutes = (time.monotonic() - started) / 60
        print(f"{minutes=}", Counter((one.kind, one.name[:22]) for one in steady))
        assert [one for one in steady if deleted.id in one.name and one.at > probes[0].at] == []
        assert len(bucket.requests("LIST", f"^{busy.id}/")) <= minutes + 1
        # The index may list once more, if its first listing preceded the service's own.
        assert len(bucket.requests("LIST", f"^archive/{busy.id}/")) <= 1
        cycles = [[one for one in steady if start.at < one.at <= end.at] for start, end in itertools.pairwise(probes)]
        for_probe = max(1, min(periodic_lists(cycle, busy.id) for cycle in cycles))

        # A shorter retention starts the hourly merge.
        bucket.log.clear()
        busy.api.extension("EnableEtcdArchive", {"InstanceId": busy.id, "RetentionDays": 1})
        until("the merge finishes", lambda: any("uploads" in one.query for one in bucket.requests("LIST", f"^archive/{busy.id}")), 180)
        assert bucket.requests("DELETE", last)
        merge = bucket.log.copy()
        # The merged segment, the deletions and the search for abandoned uploads each pass the fence.
        for_merge = len(bucket.requests("LIST", f"^archive/{busy.id}")) + 3

        own = [one for one in steady + merge if one.name.startswith(f"archive/{busy.id}/")]
        segments = earlier_segments + sum(one.uploaded for one in steady if one.name.startswith(f"archive/{busy.id}/"))
        ratio = sum(one.downloaded for one in own) / segments
        hourly = 60 * (for_probe + 1) + for_snapshot + for_merge + OTHER_LISTS
        print(f"{ratio=} {hourly=} {for_snapshot=} {for_merge=}", Counter((one.kind, one.name[:22]) for one in merge))
        assert ratio <= 3.5
        assert hourly <= 200
        assert archive.verify(server, busy.id)["Problems"] == []
