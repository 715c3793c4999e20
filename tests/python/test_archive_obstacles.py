"""Restores from an archive that is read-only, damaged, or written by a vendor's build of etcd."""

import os
import shutil

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.minio import Minio
from support.moments import Archived
from support.server import VERSIONS, needs_own_members
from support.sites import contents, host, lose, wait_for_loss
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_archive_losses import folder_of, lose_all_members, value_of

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(400)]


def value_in(server, name):
    return cetcd(server, "ctl", name, "--", "get", "key", "--print-value-only").strip()


def test_lost_host_is_restored_with_read_only_credentials(version, tmp_path):
    with Minio() as minio, host(minio.settings()) as old:
        subject = Archived(old.start(), version, tmp_path, name="orders")
        earlier = subject.put("key", "earlier")
        subject.put("key", "newest")
        old.stop()
        lose(old)
        before, settings = contents(minio), minio.settings() | minio.credentials_for("s3:GetObject", "s3:ListBucket")
        with host(settings, key_of=old) as new:
            cetcd(new, "store", "recover", **settings)
            wait_for_loss(new.start(), subject.id)
            cetcd(new, "snapshot", "restore", "--all")
            assert value_in(new, "orders") == "newest"
            said = output_of(new, "snapshot", "restore", "orders", "--revision", str(earlier), "--new", "copy")
            assert "may not be kept as a snapshot" in said
            assert value_in(new, "copy") == "earlier"
            assert not Sdk(new).extension("DescribeEtcdBackups", {"InstanceId": subject.id})["Backups"]
        assert contents(minio) == before


def test_moment_that_was_not_stored_is_built_again_after_a_crash(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    revision = subject.put("key", "wanted")
    subject.put("key", "later")
    # This also holds the restore at its safety backup.
    obstacle = own_server.data_dir / "backups" / subject.id / "data"
    obstacle.symlink_to("nowhere")
    subject.restore("--revision", str(revision), "--replace", "--no-wait")
    backups = {"InstanceId": subject.id}
    until("the safety backup is tried", lambda: subject.api.extension("DescribeEtcdBackups", backups)["Backups"], 60)
    own_server.kill()
    obstacle.unlink()
    until_idle(Sdk(own_server.start()), subject.id)
    assert value_of(subject) == "wanted"


@pytest.mark.parametrize("damaged", ["empty segment", "last segment", "base"])
def test_failed_replay_withdraws_the_damaged_moments(damaged, own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    revisions = [subject.put("key", "0")]
    cetcd(own_server, "snapshot", "create", subject.id, "older")
    kept = {"empty segment": 1, "last segment": 2, "base": 0}[damaged]
    revisions += [subject.put("key", str(number)) for number in range(1, kept + 1)]
    # The revision in a segment's name is only a lower bound, so it does not show which segment has the next write.
    earlier = set(folder_of(subject).glob("*/log/0*"))
    revisions += [subject.put("key", str(number)) for number in range(kept + 1, 4)]
    cetcd(own_server, "delete", subject.id, "--no-final-snapshot")
    victim = min(set(folder_of(subject).glob("*/log/0*")) - earlier)
    if damaged == "base":
        (victim,) = folder_of(subject).glob("*/bases/*/data/*")
    intact = victim.read_bytes()
    spoiled = b"" if damaged == "empty segment" else intact[:-1] + bytes([intact[-1] ^ 1])
    victim.write_bytes(spoiled)

    def offered():
        return subject.api.extension("DescribeEtcdRecovery", {"InstanceId": subject.id})["Newest"]["Revision"]

    assert "damaged" in subject.restore("--at", "latest", "--new", "failed", code=1)
    until("the moments are withdrawn", lambda: offered() == revisions[kept], 20)
    assert "--accept-loss" in subject.restore("--at", "latest", "--new", "partial", code=3)
    subject.restore("--at", "latest", "--new", "partial", "--accept-loss")
    assert value_in(own_server, "partial") == str(kept)

    assert victim.read_bytes() == spoiled
    victim.write_bytes(intact)
    cetcd(own_server, "archive", "verify", subject.id)
    subject.restore("--at", "latest", "--new", "whole")
    assert value_in(own_server, "whole") == "3"


@pytest.mark.parametrize("official", ["absent", "unfit"])
def test_archive_of_a_vendors_build_is_replayed_with_that_build(official, version, tmp_path):
    versions, build = tmp_path / "versions", f"{version}.tke.2"
    shutil.copytree(VERSIONS / version, versions / build, copy_function=os.symlink)
    if official == "unfit":
        shutil.copytree(VERSIONS / version, versions / version, copy_function=lambda _, to: os.symlink(shutil.which("false"), to))
    with host({"CETCD_ETCD_VERSIONS_DIR": str(versions), "CETCD_ETCD_DOWNLOAD": "false", "CETCD_ETCD_SEARCH_PATH": "false"}) as server:
        subject = Archived(server.start(), build, tmp_path, name="orders")
        subject.put("key", "archived")
        lose_all_members(server)
        wait_for_loss(server.start(), subject.id)
        subject.restore("--at", "latest", "--replace")
        with subject.client() as client:
            assert client.get("key") == "archived"
        if official == "absent":
            cetcd(server, "snapshot", "create", "orders", "tested")
            backups = lambda: Sdk(server).extension("DescribeEtcdBackups", {"InstanceId": subject.id})["Backups"]
            until("the snapshots are tested", lambda: {one["ProofState"] for one in backups()} == {"passed"}, RESTORE_TEST_TIMEOUT)
