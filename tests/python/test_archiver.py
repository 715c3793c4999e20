"""The archiver: its commands, killed processes, unavailable storage, gaps, retention, a second writer and its requests."""

import collections
import contextlib
import os
import shutil
import signal
import time

import pytest
from support import archive
from support.changes import SteadyWriter, until_idle
from support.command import cetcd
from support.etcd import Client
from support.life import wait_until_gone
from support.members import client_url, health, made, member_processes
from support.minio import PREFIX, SECRET_KEY, Minio
from support.moments import Archived, state
from support.server import NO_RATE_LIMIT, Server, needs_own_members, newest_of_each_line
from support.storage import Storage
from support.waiting import until
from test_backup_proxy import proxy
from test_store_recovery import lose

pytestmark = [needs_own_members, pytest.mark.timeout(400)]


def folder(subject):
    return subject.server.data_dir / "backups/archive" / subject.id


def segments(subject):
    # A name with `#` is an unfinished upload.
    return sorted(path for path in folder(subject).glob("*/log/0*") if "#" not in path.name)


def is_merged(segment):
    return segment.name.rsplit("_", 1)[1].startswith("m")


def wait(subject, what, holds, patience=60):
    return archive.wait(subject.server, subject.id, what, holds, patience)


def problems(subject):
    return archive.verify(subject.server, subject.id)["Problems"]


def failing(subject, condition):
    until(f"{condition} fails", lambda: not health(subject.api, subject.id).get(condition, {"Holds": True})["Holds"], 60)


def restart(server):
    """A starting service merges and expires at once."""
    assert server.stop() == 0
    server.start()


@contextlib.contextmanager
def uploads_failing(subject):
    log, aside = segments(subject)[-1].parent, subject.directory / "log"
    log.rename(aside)
    log.touch()
    yield
    if log.exists():
        log.unlink()
        aside.rename(log)


def spooled(subject, value):
    """Writes a value that cannot be uploaded, and returns its revision once it is in the spool."""
    with subject.client() as client:
        revision = client.put("key", value)
    spool = subject.server.data_dir / "runtime/archivers" / subject.id / "archiver/spool"
    until("the write is spooled", lambda: archive.last_revision(name.replace("+", "/") for name in os.listdir(spool)) == revision)
    return revision


def delete_snapshots(subject):
    def listed():
        return subject.api.extension("DescribeEtcdBackups", {"InstanceId": subject.id})["Backups"]

    for snapshot in listed():
        subject.api.extension("DeleteEtcdSnapshot", {"InstanceId": subject.id, "SnapshotName": snapshot["Name"]})
    until("no snapshot is left", lambda: not listed())


def expect_restorable(subject, **point):
    with subject.client() as client, subject.copy(**point or {"Latest": True}) as (copy, _):
        assert copy.prefix("k") == client.prefix("k")


def test_commands_archive_without_serve_and_merge(own_server, version, tmp_path):
    server = own_server
    subject = Archived(server, version, tmp_path, name="orders")
    cetcd(server, "archive", "enable", "orders", "--retention-days", "3")
    assert cetcd(server, "archive", "status", "orders", "-o", "json")["RetentionDays"] == 3
    (archiver,) = server.processes("archiver")
    server.kill()
    with subject.client() as client:
        revision = client.put("key", "a value in plain text")
    until("the write is stored", lambda: archive.last_revision(segments(subject)) == revision)
    assert not any(b"plain text" in path.read_bytes() for path in segments(subject))
    # The upkeep after `enable` may already have merged the first segment, which is then not merged again.
    earlier = set(filter(is_merged, segments(subject)))
    small = set(segments(subject)) - earlier
    server.start()
    until("the segments are merged", lambda: small.isdisjoint(segments(subject)))
    (merged,) = set(filter(is_merged, segments(subject))) - earlier
    assert archive.last_revision([merged]) == revision
    archive.archived(server, subject.id, revision)
    assert server.processes("archiver") == [archiver]
    assert "Intact bases: 1" in cetcd(server, "archive", "verify", "orders")
    assert f'cetcd_archive_gaps{{instance="{subject.id}"}} 0' in server.get("/metrics")[1]
    cetcd(server, "archive", "disable", "orders")
    wait(subject, "the timeline ends", lambda found: not found["Timeline"] and found["LatestRevision"] == revision)
    assert not server.processes("archiver")
    assert f"1 to {revision}" in cetcd(server, "archive", "status", "orders")
    again = archive.enable(server, subject.id)
    assert (again["RetentionDays"], [span["Timeline"][0] for span in again["Spans"]]) == (3, ["1", "2"])
    subject.api.extension("DeleteEtcdInstance", {"InstanceId": subject.id})
    wait_until_gone(subject.api, subject.id)
    assert not server.processes("archiver")


@pytest.mark.variant
def test_disabling_waits_for_storage_and_deletion_does_not(own_server, version, tmp_path):
    server, subject = own_server, Archived(own_server, version, tmp_path)
    with uploads_failing(subject):
        revision = spooled(subject, "before disabling")
        assert "once the earlier writes are uploaded" in cetcd(server, "archive", "disable", subject.id, "--timeout", "5", code=1)
        server.kill()
        server.processes("archiver")[0].kill()
        server.start()
        wait(subject, "the spool still waits", lambda found: found["State"] == "stopping" and found["SpoolBytes"] and found["Message"])
        failing(subject, "ArchiveCurrent")
    wait(subject, "archiving stops", lambda found: found["State"] == "disabled" and found["LatestRevision"] == revision)
    assert not server.processes("archiver")
    expect_restorable(subject)

    archive.enable(server, subject.id)
    assert "archive disable" in cetcd(server, "archive", "delete", subject.id, code=3)
    with uploads_failing(subject):
        spooled(subject, "unwanted")
        cetcd(server, "archive", "disable", subject.id, "--no-wait")
        cetcd(server, "archive", "delete", subject.id)
        wait(subject, "the archive is gone", lambda found: found["State"] == "disabled" and not found["Location"])
        assert not server.processes("archiver")
        assert not folder(subject).exists()


@pytest.mark.variant
def test_deleted_instance_without_snapshots_keeps_its_archive(own_server, version, tmp_path):
    server, subject = own_server, Archived(own_server, version, tmp_path, name="orders")
    delete_snapshots(subject)
    with uploads_failing(subject):
        revision = spooled(subject, "last")
        subject.api.extension("DeleteEtcdInstance", {"InstanceId": subject.id})
        wait_until_gone(subject.api, subject.id)
    wait(subject, "the spool is uploaded", lambda found: found["State"] == "disabled" and found["LatestRevision"] == revision)
    assert "orders" in cetcd(server, "list", "--deleted")
    cetcd(server, "snapshot", "restore", "orders", "--at", "latest", "--new", "again")
    # That restore has made a snapshot. The last one must not take the archive's key with it.
    delete_snapshots(subject)
    restart(server)
    with subject.copy(Latest=True) as (copy, _):
        assert copy.get("key") == "last"
    delete_snapshots(subject)
    cetcd(server, "archive", "delete", "orders")
    until("the instance is forgotten", lambda: "orders" not in cetcd(server, "list", "--deleted"))
    assert [path for path in (server.data_dir / "backups").rglob("*") if path.is_file() and subject.id in str(path)] == []


@pytest.mark.variant
def test_files_are_sealed_and_follow_a_new_master_key(version, tmp_path):
    with Minio() as minio, Server({**NO_RATE_LIMIT, **minio.settings()}) as server:
        subject = Archived(server.start(), version, tmp_path)
        home = server.data_dir / "runtime/archivers" / subject.id / "archiver"
        before = {path: path.read_bytes() for path in [*home.glob("config/*"), *home.glob("*.json"), *home.glob("log/*")]}
        assert not [path for path, text in before.items() for secret in (SECRET_KEY, "PRIVATE KEY", '"key"') if secret.encode() in text]
        assert server.stop() == 0
        cetcd(server, "store", "rotate-key", **minio.settings())
        server.start()
        until("the files are sealed again", lambda: (home / "config/storage").read_bytes() != before[home / "config/storage"])
        subject.put("key", "after the rotation")
        assert problems(subject) == []


@pytest.mark.variant
def test_killed_archiver_leader_and_storage_leave_no_gap(version, tmp_path):
    with contextlib.ExitStack() as stack:
        storage = Storage()
        stack.callback(storage.end)
        server = stack.enter_context(Server({**NO_RATE_LIMIT, **storage.settings()})).start()
        subject = Archived(server, version, tmp_path, 3)

        def leads(member):
            with Client(client_url(member), subject.certificates) as client:
                status = client.status()
            return status["member"] == status["leader"]

        def kill_archiver():
            (old,) = until("an archiver runs", lambda: server.processes("archiver"))
            old.kill()
            until("it is restarted", lambda: server.processes("archiver") not in ([], [old]))

        with SteadyWriter([subject.endpoint], subject.certificates, tmp_path) as writer:
            kill_archiver()
            subject.put("k1", "after the archiver's crash")
            server.kill()
            members = list(member_processes(server, subject.id).values())
            leader = until("a member leads", lambda: next(filter(leads, members), None))
            leader.kill()
            members.remove(leader)
            leader = until("another member leads", lambda: next(filter(leads, members), None))
            with Client(client_url(leader), subject.certificates) as client:
                revision = client.put("k2", "after the leader's crash")
            until("another member is read", lambda: archive.last_revision(storage.minio.list(f"{PREFIX}/archive/")) >= revision)
            server.start()
            storage.down()
            wait(subject, "the outage is reported", lambda found: found["State"] == "failing" and found["SpoolBytes"])
            failing(subject, "ArchiveCurrent")
            kill_archiver()
            writer.wait_for(20)
            storage.up()
        subject.put("k3", "after the outage")
        assert problems(subject) == []
        assert len(subject.describe()["Spans"]) == 1
        with subject.copy(Latest=True) as (copy, _):
            assert state(copy) == subject.state()


@pytest.mark.variant
def test_full_spool_and_purged_wal_give_a_reported_gap(version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_BACKUP_ARCHIVE_SPOOL_MIB": "1"}) as server:
        subject = Archived(server.start(), version, tmp_path)
        before = subject.put("key", "before")
        log = segments(subject)[0].parent
        log.rename(tmp_path / "log")
        log.touch()
        with subject.client() as client:
            for _ in range(70):
                client.put("large", os.urandom(500_000).hex(), timeout=30)
        assert wait(subject, "the spool is full", lambda found: "spool is full" in found["Message"])["SpoolBytes"] < 5 << 20
        # etcd purges a file in the same way, but only when it has more than five.
        first, *_ = sorted(server.data_dir.glob("runtime/members/*/0/data/member/wal/*.wal"))
        (archiver,) = server.processes("archiver")
        archiver.kill(signal.SIGSTOP)
        first.unlink()
        log.unlink()
        (tmp_path / "log").rename(log)
        archiver.kill()
        subject.put("key", "after")
        (gap,) = wait(subject, "the gap is reported", lambda found: found["Gaps"] and len(found["Spans"]) == 2)["Gaps"]
        assert before <= gap["FirstRevision"] < gap["LastRevision"]
        failing(subject, "ArchiveIntact")
        with subject.copy(Revision=before) as (copy, _):
            assert copy.get("key") == "before"


@pytest.mark.variant
def test_removed_and_damaged_segments_are_gaps_and_snapshots_do_not_matter(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    before = subject.put("key", "before")
    delete_snapshots(subject)
    for count, (spoil, word) in enumerate([(os.unlink, "gap"), (lambda path: os.truncate(path, 60), "damaged")], 1):
        earlier = set(segments(subject))
        subject.put("key", "lost")
        for path in set(segments(subject)) - earlier:
            spoil(path)
        subject.put("key", word)
        assert word in cetcd(own_server, "archive", "verify", subject.id, code=1)
        wait(subject, "a base ends the gap", lambda found, count=count: len(found["Gaps"]) == count == len(found["Spans"]) - 1)
    failing(subject, "ArchiveIntact")
    with subject.copy(Revision=before) as (copy, _):
        assert copy.get("key") == "before"
    subject.put("key", "last")
    expect_restorable(subject)


@pytest.mark.variant
def test_second_writer_is_reported_and_loses_nothing(version, tmp_path):
    settings = {**NO_RATE_LIMIT, "CETCD_BACKUP_URL": str(tmp_path / "bucket")}
    with Server(settings) as old, Server(settings) as new:
        old.on_exit.callback(lose, old)
        new.on_exit.callback(lose, new)
        subject = Archived(old.start(), version, tmp_path)
        subject.put("key", "shared")
        timeline = subject.describe()["Timeline"]
        log = tmp_path / "bucket/archive" / subject.id / timeline / "log"
        assert old.stop() == 0
        written = {path: path.read_bytes() for path in log.glob("0*")}
        new.data_dir.mkdir(0o700)
        shutil.copy(old.data_dir / "master.key", new.data_dir)
        cetcd(new, "store", "recover", CETCD_BACKUP_URL=settings["CETCD_BACKUP_URL"])
        new.start()

        def is_reported():
            with subject.client() as client:
                client.put("key", "from the old host")
            return f"another service is writing timeline {timeline}" in str(archive.verify(new, subject.id)["Problems"])

        until("the old host's archiver is noticed", is_reported, 60, 1)
        restart(new)
        until("it is noticed again", is_reported, 60, 1)
        assert {path: path.read_bytes() for path in written} == written
        assert not list(log.glob("*_m*"))


@pytest.mark.variant
def test_reused_name_gets_its_own_archive_and_deletion_removes_one(version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_BACKUP_ARCHIVE": "true"}) as server:
        first = Archived(server.start(), version, tmp_path, name="orders")
        cetcd(server, "snapshot", "create", "orders")
        revision = first.put("key", "first")
        first.api.extension("DeleteEtcdInstance", {"InstanceId": first.id})
        wait_until_gone(first.api, first.id)
        second, _, _ = made(server, version, tmp_path / "second", 1, name="orders")
        assert archive.archived(server, second, 1)["LatestRevision"] == 1
        with first.copy(Revision=revision) as (copy, _):
            assert copy.get("key") == "first"
        first.api.call("ModifyEtcdAttribute", {"InstanceId": second, "EnableDeleteCos": True})
        first.api.extension("DeleteEtcdInstance", {"InstanceId": second})
        until("its archive goes with its backups", lambda: not (folder(first).parent / second).exists(), 60)
        assert problems(first) == []


@pytest.mark.variant
def test_earlier_location_stays_restorable(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    revision, timeline = subject.put("key", "before the move"), subject.describe()["Timeline"]
    own_server.settings["CETCD_BACKUP_URL"] = str(tmp_path / "elsewhere")
    restart(own_server)
    wait(subject, "a timeline starts there", lambda found: "elsewhere" in found["Location"] and found["State"] == "archiving")
    subject.put("key", "after the move")
    assert problems(subject) == []
    with subject.copy(Revision=revision, Timeline=timeline) as (copy, _):
        assert copy.get("key") == "before the move"


@pytest.mark.variant
def test_password_only_cluster_is_archived_across_hibernation(own_server, tmp_path):
    security = {"SecuritySettings": {"Https": True, "ClientCertAuth": False}}
    subject = Archived(own_server, newest_of_each_line()[-1], tmp_path, AdvancedSettings=security)
    subject.api.call("ModifyEtcdAttribute", {"InstanceId": subject.id, "EnableAuth": True, "Password": "Archive-pass-1"})
    until_idle(subject.api, subject.id)
    subject.ctl("--user", "root:Archive-pass-1", "put", "key", "one")
    archive.archived(own_server, subject.id, 2)
    cetcd(own_server, "hibernate", subject.id, "--yes")
    until("the archiver stops", lambda: not own_server.processes("archiver"))
    assert subject.describe()["State"] == "idle"
    cetcd(own_server, "wake", subject.id)
    subject.ctl("--user", "root:Archive-pass-1", "put", "key", "two")
    assert len(archive.archived(own_server, subject.id, 3)["Spans"]) == 1


@pytest.mark.variant
def test_hibernated_archive_becomes_idle_when_storage_returns(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    for value in "ab":
        subject.put("key", value)
    with uploads_failing(subject):
        # Adds a log entry that changes nothing.
        subject.ctl("alarm", "list")
        (archiver,) = own_server.processes("archiver")
        archiver.kill(signal.SIGSTOP)
        cetcd(own_server, "hibernate", subject.id, "--yes")
        # The delay is the fault: the archiver notices the stopped member later than the service does.
        time.sleep(2)
        archiver.kill(signal.SIGCONT)
        # The outage outlasts the last upload attempts of a stopping archiver.
        wait(subject, "the upload fails", lambda found: found["SpoolBytes"] and found["LagSeconds"] > 15)
    assert wait(subject, "the archive is idle", lambda found: found["State"] == "idle")["SpoolBytes"] == 0
    until("the archiver stops", lambda: not own_server.processes("archiver"))


@pytest.mark.variant
def test_storage_requests_of_a_busy_and_an_idle_instance(version, tmp_path):
    requests, reads = [], []

    def count(method, path):
        if "archive" in path:
            kind = "LIST" if "list-type" in path else method
            (reads if kind == "GET" else requests).append(kind)

    # The history index reads each new segment. test_history_index.py checks that it rests while the instance is idle.
    settings = {**NO_RATE_LIMIT, "CETCD_CONSOLE_KEYS": "off"}
    with Minio() as minio, proxy(minio, count) as url, Server({**settings, **minio.settings(endpoint=url)}) as server:
        subject = Archived(server.start(), version, tmp_path)
        for value in "abc":
            subject.put("key", value)
        requests.clear()
        reads.clear()
        began = counted_from = time.monotonic()
        with subject.client() as client:
            while len(requests) < 20:
                client.put("key", "busy")
                subject.describe()
        subject.put("key", "last")
        busy, seconds = collections.Counter(requests), time.monotonic() - began
        print(f"busy: {busy} in {seconds:.1f} s")
        assert set(busy) == {"PUT"}
        assert busy["PUT"] <= seconds / 0.625 + 2
        requests.clear()
        began = time.monotonic()
        until("a sign of life is stored", lambda: subject.time() and time.monotonic() - began > 65 and requests, 120, 2)
        assert requests == ["PUT"]
        # The only reads are the spot checks, once a minute.
        assert len(reads) <= 4 * ((time.monotonic() - counted_from) // 60 + 1)
