"""The archive on real storage: a distant bucket, a small disk, a size limit, denied deletions and versioning."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import pytest
from support import archive
from support.command import cetcd, environment_of
from support.disk import leave_free, server_with_mount
from support.members import health
from support.minio import ACCESS_KEY, BUCKET, PREFIX, SECRET_KEY, Minio
from support.moments import Archived
from support.server import BINARY, NO_RATE_LIMIT, ROOT, Server, needs_own_members
from support.storage import Storage
from support.waiting import until
from test_archiver import expect_restorable, failing, folder, problems, restart, wait
from test_backup_proxy import proxy
from test_store_recovery import lose

pytestmark = [needs_own_members, pytest.mark.timeout(400)]

MB = 1_000_000
REFUSED = 3


class Distant(Storage):
    """Delays each request by `latency` seconds."""

    latency = 0.0

    def _pass(self, source, target):
        if source.getsockname()[1] == self.port:
            source = Delayed(source, self)
        super()._pass(source, target)


class Delayed:
    def __init__(self, connection, storage):
        self.connection, self.storage = connection, storage

    def recv(self, size):
        part = self.connection.recv(size)
        if b" HTTP/1.1\r\n" in part:
            time.sleep(self.storage.latency)
        return part

    def __getattr__(self, name):
        return getattr(self.connection, name)


def on_disk(subject):
    with contextlib.suppress(FileNotFoundError):
        return sum(path.stat().st_size for path in folder(subject).rglob("*") if path.is_file())


def write(subject, count, compact=False):
    """Writes `count` values that take 100 KB each in the archive. Returns the last revision."""
    with subject.client() as client:
        for number in range(1, count + 1):
            revision = client.put("key", os.urandom(100_000).hex(), timeout=30)
            if compact and number % 5 == 0:
                subject.ctl("compact", "--physical", str(revision))
    return revision


def turn_on_versioning(minio):
    status = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    minio.request("PUT", BUCKET, query={"versioning": ""}, body=status)


def documented(heading, language):
    """The first code block under a heading of the reference page."""
    section = (ROOT / "docs/reference/backups.md").read_text().split(f"## {heading}\n")[1]
    return section.split(f"```{language}\n")[1].split("```")[0]


def xml(value):
    if isinstance(value, dict):
        return "".join(f"<{name}>{xml(inner)}</{name}>" for name, inner in value.items())
    return value if isinstance(value, str) else json.dumps(value)


def doctor(server, settings):
    """The output, whatever the checks of this machine find."""
    done = subprocess.run([BINARY, "doctor"], env=environment_of(server, **settings), capture_output=True, text=True, check=False)
    assert "backups" in done.stdout, done.stderr
    return " ".join(done.stdout.split())


@pytest.mark.variant
def test_many_objects_in_a_distant_bucket_are_listed_and_restored(version, tmp_path, request):
    storage = Distant()
    request.addfinalizer(storage.end)
    minio = storage.minio
    with Server({**NO_RATE_LIMIT, **storage.settings()}) as server:
        subject = Archived(server.start(), version, tmp_path)
        subject.put("key", "latest")
        (manifest,) = [name for name in minio.list(f"{PREFIX}/archive/") if "/manifests/" in name]
        timeline, bases, content = manifest.split("/bases/")[0], manifest.split("/manifests/")[0], minio.get(manifest)
        # A copied manifest is read like any other, and then fails its check. The numbers get denser, as in a real log.
        added = {f"{bases}/{part}/snap-{number}": content for number in range(240) for part in ("data", "manifests")}
        added |= {f"{timeline}/log/{number:020}_x": b"x" for number in [*range(0, 10**6, 1000), *range(10**6, 10**6 + 1300)]}
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(minio.put, added, added.values()))
        storage.latency = 0.1
        expect_restorable(subject)

        def is_counted():
            own = sum(len(minio.get(name)) for name in minio.list(f"{PREFIX}/archive/") if subject.id in name and name not in added)
            return subject.describe()["Bytes"] == own + sum(map(len, added.values()))

        until("every object is counted once", is_counted, 30, 1)


def test_size_is_current_and_a_limit_shortens_the_window(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    first, timeline = subject.put("key", "first"), subject.describe()["Timeline"]
    cetcd(own_server, "archive", "disable", subject.id)
    archive.enable(own_server, subject.id)
    archive.archived(own_server, subject.id, write(subject, 60, compact=True))
    wait(subject, "the size is true", lambda found: found["Bytes"] == on_disk(subject) > 6 * MB)

    cetcd(own_server, "archive", "enable", subject.id, "--max-size", "5MiB")
    archive.archived(own_server, subject.id, write(subject, 30, compact=True))
    found = wait(subject, "the archive fits", lambda found: found["Bytes"] == on_disk(subject) <= 5 << 20)
    assert (found["MaxSizeMiB"], found["Shortened"], found["Gaps"], len(found["Spans"])) == (5, True, [], 1)
    failing(subject, "ArchiveWindowKept")
    assert health(subject.api, subject.id)["ArchiveIntact"]["Holds"]
    assert "the size limit of 5 MiB keeps less than" in cetcd(own_server, "archive", "status", subject.id)
    assert found["Spans"][0]["FirstRevision"] > first
    assert not (folder(subject) / timeline).exists()
    expect_restorable(subject)
    cetcd(own_server, "archive", "enable", subject.id, "--max-size", "none")
    assert subject.describe()["MaxSizeMiB"] == 0


@pytest.mark.variant
def test_local_archive_stops_at_the_reserve_and_catches_up(version, tmp_path):
    with server_with_mount("1g", settings=NO_RATE_LIMIT) as (server, disk):
        subject = Archived(server, version, tmp_path)
        leave_free(disk, 215 * MB)
        revision = write(subject, 200)
        assert "for the members" in wait(subject, "the archive stops", lambda found: found["State"] == "failing", 30)["Message"]
        failing(subject, "ArchiveCurrent")
        assert on_disk(subject) < 15 * MB
        assert subject.describe()["SpoolBytes"] < 5 * MB

        # A snapshot still fits, but the member of its restore test does not.
        cetcd(server, "snapshot", "create", subject.id)
        until("the test is refused", lambda: "not enough disk space" in cetcd(server, "snapshot", "list", subject.id, "-o", "yaml"))
        assert shutil.disk_usage(disk).free > 100 * MB
        leave_free(disk, 1000 * MB)
        assert archive.archived(server, subject.id, revision)["Gaps"] == []


@pytest.mark.variant
def test_import_counts_its_backup_copy(version, tmp_path):
    with server_with_mount("1g", settings=NO_RATE_LIMIT) as (server, disk):
        subject, file = Archived(server, version, tmp_path), tmp_path / "large.db"
        cetcd(server, "archive", "disable", subject.id)
        write(subject, 400)
        subject.ctl("snapshot", "save", str(file), "--command-timeout=25s")
        # Enough for the plain copy, one member with its WAL, and the reserve.
        leave_free(disk, 2 * file.stat().st_size + 245 * MB)
        command = ("import", str(file), "--new", "imported", "--size", "1", "--version", version)
        refusal = cetcd(server, *command, code=REFUSED)
        assert "imported" not in cetcd(server, "list")
        leave_free(disk, sum(map(int, re.findall(r"(\d+) MB", refusal))) * MB + MB)
        cetcd(server, *command)


@pytest.mark.variant
def test_denied_deletion_stores_one_merged_copy(version, tmp_path):
    deletions = []

    def count(method, path):
        if method == "DELETE" and "/log/" in path:
            deletions.append(path)

    with Minio() as minio, proxy(minio, count) as url:
        turn_on_versioning(minio)
        allowed = {**NO_RATE_LIMIT, **minio.settings(endpoint=url)}
        denied = allowed | minio.credentials_for("s3:ListBucket", "s3:GetObject", "s3:PutObject")

        def log(kind):
            return [name for name in minio.list(f"{PREFIX}/archive/") if re.search(rf"/log/.*_{kind}\w+$", name)]

        with Server(denied) as server:
            subject = Archived(server.start(), version, tmp_path)
            for value in "abc":
                subject.put("key", value)
                assert server.stop() == 0
                deletions.clear()
                server.start()
                until("a merge tries to delete", lambda: deletions)
                wait(subject, "the refusal is reported", lambda found: "AccessDenied" in found["Message"])
            assert len(log("m")) == 1
            parts = set(log("s"))
            server.settings.update(minio.credentials_for("s3:*"))
            restart(server)
            until("the parts are deleted", lambda: not parts & set(log("s")))
            assert problems(subject) == []
            expect_restorable(subject)


@pytest.mark.variant
def test_doctor_wants_the_documented_lifecycle_rule():
    with Minio() as minio, Server(minio.settings()) as server:
        server.start()
        assert "versioning" not in doctor(server, minio.settings())
        turn_on_versioning(minio)
        assert "no lifecycle rule expires noncurrent versions" in doctor(server, minio.settings())
        minio.put(f"{PREFIX}/control-plane/versioned", b"x")
        limited = minio.settings() | minio.credentials_for("s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject")
        assert "lifecycle rules cannot be read" in doctor(server, limited)
        (rule,) = json.loads(documented("Versioned buckets", "json"))["Rules"]
        minio.request("PUT", BUCKET, query={"lifecycle": ""}, body=xml({"LifecycleConfiguration": {"Rule": rule}}).encode())
        assert "versioning" not in doctor(server, minio.settings())


@pytest.mark.variant
def test_recipe_recovers_deleted_objects_from_their_versions(version, tmp_path):
    found = subprocess.run([ROOT / "scripts/test-env", "rclone"], capture_output=True, text=True, check=False)
    if found.returncode == 3:
        pytest.skip(found.stderr.strip())
    with Minio() as minio:
        turn_on_versioning(minio)
        recovered = minio.settings(bucket="recovered")
        with Server({**NO_RATE_LIMIT, **minio.settings()}) as old, Server({**NO_RATE_LIMIT, **recovered}) as new:
            old.on_exit.callback(lose, old)
            new.on_exit.callback(lose, new)
            subject = Archived(old.start(), version, tmp_path)
            cetcd(old, "snapshot", "create", subject.id)
            subject.put("k1", "only in the archive")
            restart(old)
            until("the segments are merged", lambda: any("_m" in name for name in minio.list(f"{PREFIX}/archive/")))
            assert old.stop() == 0
            (archiver,) = old.processes("archiver")
            archiver.kill(signal.SIGSTOP)
            # The recipe's time has whole seconds.
            time.sleep(1.1)
            before = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
            time.sleep(1.1)
            for name in minio.list():
                minio.delete(name)
            archiver.kill(signal.SIGCONT)
            with subject.client() as client:
                revision = client.put("k2", "after the deletion")
            until("the last write is stored", lambda: archive.last_revision(minio.list()) == revision)
            lose(old)

            recipe = documented("Recover deleted objects", "sh").replace("backups/cetcd", f"{BUCKET}/{PREFIX}")
            remote = {"TYPE": "s3", "PROVIDER": "Minio", "ENDPOINT": minio.endpoint, "ACCESS_KEY_ID": ACCESS_KEY}
            environment = {f"RCLONE_CONFIG_S3_{name}": value for name, value in (remote | {"SECRET_ACCESS_KEY": SECRET_KEY}).items()}
            environment |= {"PATH": os.path.dirname(found.stdout.strip()), "HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true"}
            subprocess.run(["/bin/sh", "-ec", re.sub(r"BEFORE=\S+", f"BEFORE={before}", recipe)], env=environment, check=True)

            new.data_dir.mkdir(0o700)
            shutil.copy(old.data_dir / "master.key", new.data_dir)
            cetcd(new, "store", "recover", **recovered)
            new.start()
            cetcd(new, "snapshot", "restore", "--all", "--yes")
            with subject.client() as client:
                assert (client.get("k1"), client.get("k2")) == ("only in the archive", "after the deletion")
