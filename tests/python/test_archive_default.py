"""The archive that every new instance gets, and the harm that it must not do."""

import os
import shutil
import urllib.request

import pytest
from support import archive
from support.ageing import Instance
from support.command import cetcd, output_of
from support.disk import leave_free, server_with_mount
from support.migration import peer_flags
from support.minio import Minio
from support.moments import Archived
from support.server import DEFAULT_ARCHIVE, NO_RATE_LIMIT, Server, free_port, needs_own_members
from support.shifted_clock import HOUR, ShiftedServer
from support.source import Source
from support.waiting import RESTORE_TEST_TIMEOUT, until
from support.watched import Watched

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
MB = 1_000_000
SETTINGS = DEFAULT_ARCHIVE | NO_RATE_LIMIT


def create(server, version, name, *flags):
    return cetcd(server, "create", name, "--size", "1", "--version", version, *flags).strip()


def state(server, name):
    return cetcd(server, "archive", "status", name, "-o", "json")


def daily_snapshots(server, name):
    (policy,) = cetcd(server, "backup-policy", "list", name, "-o", "json")
    return policy["KeepDaily"]


def test_new_instances_and_copies_are_archived_within_a_limit(version):
    with Server(SETTINGS) as server:
        shop = create(server.start(), version, "shop")
        found = state(server, "shop")
        assert (found["State"], found["RetentionDays"]) == ("archiving", 7)
        assert 64 <= found["MaxSizeMiB"] <= shutil.disk_usage(server.data_dir).total >> 22
        assert daily_snapshots(server, "shop") == 7

        cetcd(server, "archive", "enable", "shop", "--retention-days", "9")
        assert archive.describe(server, shop)["MaxSizeMiB"] == found["MaxSizeMiB"]

        settings = '{"AdvancedSettings": {"BackupSettings": {"BackupInterval": 3600, "MaxBackupCount": 24}}}'
        create(server, version, "plain", "--no-archive", "--json", settings)
        assert (state(server, "plain")["State"], state(server, "plain")["Message"]) == ("disabled", "")
        assert daily_snapshots(server, "plain") == 0

        cetcd(server, "snapshot", "create", "plain", "first")
        cetcd(server, "restore", "plain", "first", "--new", "copy")
        until("the copy is archived", lambda: state(server, "copy")["State"] == "archiving", 60)


@pytest.mark.variant
def test_imports_and_copies_can_leave_the_archive_off(version, tmp_path):
    with Server(SETTINGS) as server:
        create(server.start(), version, "shop")
        cetcd(server, "snapshot", "create", "shop", "first")
        cetcd(server, "ctl", "shop", "--", "snapshot", "save", str(tmp_path / "shop.db"))

        cetcd(server, "restore", "shop", "first", "--new", "copy", "--no-archive")
        cetcd(server, "import", str(tmp_path / "shop.db"), "--new", "without", "--size", "1", "--no-archive")
        cetcd(server, "import", str(tmp_path / "shop.db"), "--new", "imported", "--size", "1")
        assert [state(server, name)["State"] for name in ("copy", "without")] == ["disabled"] * 2
        until("the import is archived", lambda: state(server, "imported")["State"] == "archiving", 60)


@pytest.mark.variant
def test_archive_stays_off_in_a_bucket_that_denies_deletion(version):
    with Minio() as minio:
        allowed = minio.credentials_for("s3:GetObject", "s3:PutObject", "s3:ListBucket")
        with Server(SETTINGS | minio.settings() | allowed) as server:
            said = output_of(server.start(), "create", "shop", "--size", "1", "--version", version)
            for text in (said, output_of(server, "status", "shop"), output_of(server, "archive", "status", "shop")):
                assert "would never expire" in text
            assert state(server, "shop")["State"] == "disabled"

        with Server(SETTINGS | minio.settings(prefix="other")) as server:
            create(server.start(), version, "shop")
            assert (state(server, "shop")["State"], state(server, "shop")["MaxSizeMiB"]) == ("archiving", 0)


@pytest.mark.variant
def test_archive_that_was_left_off_says_when_the_cause_has_gone(version):
    with server_with_mount("1g", settings=SETTINGS) as (server, disk):
        leave_free(disk, 190 * MB)
        create(server, version, "shop")
        assert "nearly full" in output_of(server, "archive", "status", "shop")

        leave_free(disk, 800 * MB)
        said = output_of(server, "archive", "status", "shop")
        assert "nearly full" not in said and "a cause that has gone" in said
        cetcd(server, *said.split("`cetcd ")[1].split("`")[0].split())
        until("the instance is archived", lambda: state(server, "shop")["State"] == "archiving", 60)


def local_source(folder, version, flags=()):
    return Source(folder / "source", version, ["127.0.0.1"], ports=(free_port(), free_port()), flags=flags)


def hash_requests(metrics_url):
    with urllib.request.urlopen(f"{metrics_url}/metrics", timeout=10) as answer:
        lines = answer.read().decode().splitlines()
    (count,) = (float(line.split()[-1]) for line in lines if 'started_total{grpc_method="HashKV"' in line)
    return count


@pytest.mark.variant
def test_attached_cluster_is_archived_and_tested_without_a_hash(version, tmp_path):
    metrics = f"http://127.0.0.1:{free_port()}"
    source = local_source(tmp_path, version, [f"--listen-metrics-urls={metrics}"])
    with source, Server(SETTINGS | {"CETCD_BACKUP_ARCHIVE_TEST_SECONDS": "2"}) as server:
        subject = Watched(server.start(), source, tmp_path, flags=())
        assert subject.restored("key", Revision=subject.put("key", "value")) == "value"
        until("the archive is tested", lambda: subject.describe()["TestedAt"], RESTORE_TEST_TIMEOUT)
        assert (subject.describe()["TestError"], hash_requests(metrics)) == ("", 0)

        cetcd(server, "archive", "enable", "prod")
        until("the owner's archive is compared", lambda: hash_requests(metrics), RESTORE_TEST_TIMEOUT)


@pytest.mark.variant
def test_archive_ends_with_a_migration_to_members_that_cannot_have_it(version, tmp_path):
    with local_source(tmp_path, version) as source, Server(SETTINGS, remote=True) as server:
        subject = Watched(server.start(), source, tmp_path, flags=())
        said = output_of(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1")
        assert "The archive stops when the migration is finished" in said
        revision = subject.put("key", "migrating")

        cetcd(server, "migrate", "finish", "prod", "--yes", "--ignore-clients")
        found = archive.wait(server, subject.id, "the archive is off", lambda it: it["State"] == "disabled")
        assert "runtime.agent" in found["Message"] and found["LatestRevision"] >= revision


@pytest.mark.variant
def test_scheduled_snapshots_leave_a_small_disk_to_the_archive(version):
    with server_with_mount("300m", "backups", SETTINGS, make=lambda settings: ShiftedServer(24 * HOUR, settings)) as (server, disk):
        shop = Instance(server, version, "shop")
        shop.run("backup-policy modify", "default-backup-policy", "--test-every", "0")
        for number in range(45):
            shop.client.put(f"/key/{number}", os.urandom(200_000).hex())

        for hour in range(10):
            assert shop.next_snapshot()["State"] == "done"
            revision = shop.client.put(f"/later/{hour}", os.urandom(400_000).hex())
            until("the write is archived", lambda goal=revision: shop.call("DescribeEtcdArchive")["LatestRevision"] >= goal, 60)
            assert shutil.disk_usage(disk).free > 200 * MB


@pytest.mark.variant
def test_archive_leaves_the_space_of_a_restore(version, tmp_path):
    with server_with_mount("1600m", settings=SETTINGS) as (server, disk):
        shop = Archived(server, version, tmp_path, 3, name="shop")
        for number in range(20):
            shop.put(f"/key/{number}", os.urandom(500_000).hex())
        cetcd(server, "snapshot", "create", "shop", "full")

        def room():
            return max((int(path.read_text()) for path in disk.glob("backup-folders/*.room")), default=0)

        # That is more than the quarter of the disk that an archive always leaves.
        needed = until("the space of a restore is recorded", lambda: room() > 540 * MB and room(), 60)
        leave_free(disk, needed - MB)
        cetcd(server, "kv", "put", "shop", "key", "later")
        until("the archive stops", lambda: "for a restore" in state(server, "shop")["Message"], 90)

        leave_free(disk, needed + 100 * MB)
        until("the archive continues", lambda: state(server, "shop")["State"] == "archiving", 60)
