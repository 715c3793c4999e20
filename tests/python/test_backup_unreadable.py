"""Each kind of stored object becomes cold, is denied or is deleted. Backups and recovery continue, or name the object."""

import contextlib

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd, output_of
from support.members import health
from support.moments import Archived
from support.server import needs_own_members
from support.sites import host, lose, rehearse, wait_for_loss
from support.strict_bucket import StrictBucket
from support.waiting import until
from test_backup_requests import wait_for_tests

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(900)]

KEY = r"^etcd-\w+/key$"
ANCESTRY = r"^etcd-\w+/ancestry$"
DATA = r"^etcd-\w+/data/"
MANIFESTS = r"^etcd-\w+/manifests/"
TEST_RESULTS = r"^etcd-\w+/drills/"
BASE_DATA = r"/bases/.*/data/"
BASE_MANIFESTS = r"/bases/.*/manifests/"
SEGMENTS = r"/log/0"
STORE = r"^control-plane/store-"
AUDIT = r"^control-plane/audit/"
REMEDY = "transition rules"


@contextlib.contextmanager
def backed_up(version, directory):
    """Yields a bucket, and an instance with a snapshot of one key and an archive of two."""
    with StrictBucket() as bucket, host(bucket.settings()) as server:
        subject = Archived(server.start(), version, directory, name="orders")
        subject.put("a", "1")
        cetcd(server, "snapshot", "create", "orders", "old")
        wait_for_tests(subject, 1)
        subject.put("b", "2")
        yield bucket, subject


def stored(bucket, kind):
    return until(f"{kind} is stored", lambda: bucket.names(kind), 180, pause=1)


def check_now(subject):
    """A restart runs the checks that are otherwise a minute apart."""
    subject.server.stop()
    subject.api = Sdk(subject.server.start())


def reported(subject, condition, names):
    """Waits until a failing condition names one of the objects, and returns its reason."""

    def reason():
        found = health(subject.api, subject.id).get(condition)
        return found and not found["Holds"] and any(name in found["Reason"] for name in names) and found["Reason"]

    return until(f"{condition} names one of {names}", reason, 180, pause=0.5)


def wait_until_holds(subject, condition):
    until(f"{condition} holds", lambda: health(subject.api, subject.id)[condition]["Holds"], 180, pause=0.5)


def offered(subject):
    found = subject.api.extension("DescribeEtcdRecovery", {"InstanceId": subject.id})
    return [one["SnapshotName"] for one in found["Snapshots"]]


def recovered_keys(bucket, subject):
    with host(bucket.settings(), key_of=subject.server) as new:
        said = output_of(new, "store", "recover", **bucket.settings())
        assert ("audit log file is recovered only" in said) == bool(bucket.names(AUDIT) & bucket.cold), said
        wait_for_loss(new.start(), subject.id)
        cetcd(new, "snapshot", "restore", "--all")
        return cetcd(new, "ctl", "orders", "--", "get", "", "--prefix", "--keys-only").split()


def test_backups_continue_and_unreadable_snapshots_are_reported(version, tmp_path):
    with backed_up(version, tmp_path) as (bucket, subject):
        old = [stored(bucket, kind) for kind in (DATA, MANIFESTS)]
        for name, withheld in (("cold", bucket.cold), ("denied", bucket.unreadable)):
            withheld |= stored(bucket, KEY) | stored(bucket, TEST_RESULTS)
            cetcd(subject.server, "snapshot", "create", "orders", name, "--no-wait")
            until("the key is stored again", lambda withheld=withheld: f"{subject.id}/key" not in withheld, 60)
        wait_for_tests(subject, 3)

        for names in old:
            bucket.cold = set(names)
            check_now(subject)
            assert REMEDY in reported(subject, "BackupsPresent", names)
            assert offered(subject) == ["denied", "cold"]
            assert REMEDY in subject.restore("old", "--new", "copy", "--dry-run", code=3)
            subject.restore("--at", "latest", "--new", "copy", "--dry-run")

        bucket.cold = set()
        wait_until_holds(subject, "BackupsPresent")
        assert offered(subject) == ["denied", "cold", "old"]


def test_archive_reports_unreadable_objects_and_takes_a_new_base(version, tmp_path):
    with backed_up(version, tmp_path) as (bucket, subject):
        cases = [(kind, bucket.cold, REMEDY) for kind in (SEGMENTS, BASE_DATA, BASE_MANIFESTS)]
        for kind, withheld, remedy in [*cases, (BASE_MANIFESTS, bucket.unreadable, "credentials")]:
            bases = stored(bucket, BASE_MANIFESTS)
            withheld |= stored(bucket, kind)
            # A new snapshot makes the service check the archive at once.
            cetcd(subject.server, "snapshot", "create", "orders", f"check-{len(bases)}", "--no-wait")
            assert remedy in reported(subject, "ArchiveIntact", withheld)
            until("a base is taken", lambda bases=bases: bucket.names(BASE_MANIFESTS) - bases, 180, pause=0.5)
            subject.put("b", kind)
            assert any(remedy in problem for problem in archive.verify(subject.server, subject.id)["Problems"])

            withheld.clear()
            until("the archive is whole", lambda: archive.verify(subject.server, subject.id)["Problems"] == [], 60)


def test_recovery_needs_only_the_store_and_the_newest_data(version, tmp_path):
    with backed_up(version, tmp_path) as (bucket, subject):
        subject.server.stop()
        lose(subject.server)
        for kind in (STORE, BASE_DATA, BASE_MANIFESTS, SEGMENTS):
            bucket.cold = stored(bucket, kind)
            lines, said = rehearse(subject.server, bucket.settings(), tmp_path / "work", code=1)
            assert REMEDY in f"{lines}{said}" and any(name in f"{lines}{said}" for name in bucket.cold)

        bucket.cold = set(sorted(stored(bucket, STORE))[:-1])
        for kind in (KEY, DATA, MANIFESTS, TEST_RESULTS, AUDIT):
            bucket.cold |= stored(bucket, kind)
        lines, _ = rehearse(subject.server, bucket.settings(), tmp_path / "work")
        assert lines["orders"]["Keys"] == 2
        assert recovered_keys(bucket, subject) == ["a", "b"]


def test_running_service_replaces_all_that_a_recovery_needs(version, tmp_path):
    with backed_up(version, tmp_path) as (bucket, subject):
        subject.restore("old", "--replace")
        subject.put("c", "3")
        stored(bucket, ANCESTRY)
        wait_for_tests(subject, 2)

        bucket.cold = bucket.names()
        for kind in (ANCESTRY, STORE, KEY, BASE_MANIFESTS):
            until(f"{kind} is stored again", lambda kind=kind: bucket.names(kind) - bucket.cold, 240, pause=1)
        subject.put("d", "4")
        subject.server.stop()
        lose(subject.server)

        lines, _ = rehearse(subject.server, bucket.settings(), tmp_path / "work")
        assert lines["orders"]["Keys"] == 3
        assert recovered_keys(bucket, subject) == ["a", "c", "d"]


def test_idle_service_replaces_its_cold_copy_of_the_store():
    with StrictBucket() as bucket, host(bucket.settings()) as server:
        server.start()
        bucket.fault = lambda request, name: (403, "InvalidObjectState") if request.method == "GET" and "/0" in name else None
        refused = until("the copy is checked", lambda: [one for one in bucket.requests("GET", STORE) if one.status == 403], 180)
        until("it is replaced", lambda: max(bucket.names(STORE)) > refused[0].name, 60)


def test_archive_gets_a_new_base_after_its_objects_were_deleted(version, tmp_path):
    with backed_up(version, tmp_path) as (bucket, subject):
        for name in bucket.names(subject.id):
            bucket.minio.delete(f"cetcd/{name}")
        cetcd(subject.server, "snapshot", "delete", "orders", "old", "--record-only")
        cetcd(subject.server, "snapshot", "create", "orders", "new")
        until("a base is taken", lambda: bucket.names(BASE_MANIFESTS), 90, pause=0.5)

        revision = subject.put("c", "3")
        subject.server.stop()
        lines, _ = rehearse(subject.server, bucket.settings(), tmp_path / "work")
        assert (lines["orders"]["Keys"], lines["orders"]["Revision"]) == (3, revision)
