"""What "latest" restores, and what status and prompts say, when part of an archive cannot be used."""

import contextlib
import json
import os
import secrets
import shutil

import pytest
from support import archive, processes
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client
from support.life import described, quiet, wait_until_gone
from support.members import health, made, member_processes, wipe
from support.moments import Archived
from support.server import NO_RATE_LIMIT, VERSIONS, Server, installed, needs_own_members
from support.terminal import on_screen
from support.waiting import until
from test_disaster_recovery import restore_all

pytestmark = [needs_own_members, pytest.mark.timeout(400)]


def folder_of(subject):
    return subject.server.data_dir / "backups/archive" / subject.id


def lose_all_members(server):
    server.stop()
    processes.end_all(server.data_dir)
    shutil.rmtree(server.data_dir / "runtime/members")


def wait_for_loss(server, instance):
    until("the loss is confirmed", lambda: Sdk(server).extension("DescribeEtcdHealth", {"InstanceId": instance})["DataLost"], 60)


def value_of(subject):
    return subject.ctl("get", "key", "--print-value-only").strip()


@pytest.mark.parametrize("lost", ["segment", pytest.param("base", marks=pytest.mark.variant)])
def test_missing_object_after_a_lost_host_needs_acceptance(lost, version, tmp_path):
    bucket = tmp_path / "bucket"
    settings = {**NO_RATE_LIMIT, "CETCD_BACKUP_URL": f"file://{bucket}"}
    with Server(settings) as old, Server(old.settings) as new:
        subject = Archived(old.start(), version, tmp_path, name="gap")
        other, _, _ = made(old, version, tmp_path / "other", 1, name="whole")
        quiet(subject.api, other)
        cetcd(old, "snapshot", "create", other, "only")
        subject.put("key", "0")
        cetcd(old, "snapshot", "create", subject.id, "older")
        revisions = [subject.put("key", str(number)) for number in range(1, 7)]
        old.stop()
        processes.end_all(old.data_dir)
        segments = sorted(bucket.glob(f"archive/{subject.id}/*/log/0*"))
        if lost == "segment":
            archive.segment_with(segments, revisions[3]).unlink()
        else:
            next(bucket.glob(f"archive/{subject.id}/*/bases/**/data/*")).unlink()
        new.data_dir.mkdir(0o700)
        (new.data_dir / "master.key").touch(0o600)
        (new.data_dir / "master.key").write_bytes((old.data_dir / "master.key").read_bytes())
        cetcd(new, "store", "recover", **settings)
        wait_for_loss(new.start(), subject.id)

        refusal = cetcd(new, "snapshot", "restore", subject.id, "--at", "latest", "--replace", code=3)
        assert "--accept-loss" in refusal and f"reached revision {revisions[-1]}" in refusal
        assert "gap" in output_of(new, "archive", "verify", subject.id, code=1).lower()
        assert archive.describe(new, subject.id)["Gaps"]
        lines = restore_all(new, code=1)
        assert (lines["gap"]["Result"], lines["whole"]["Result"]) == ("failed", "restored")
        assert "--accept-loss" in lines["gap"]["Detail"]

        cetcd(new, "snapshot", "restore", subject.id, "--at", "latest", "--replace", "--accept-loss")
        with Client(described(Sdk(new), subject.id)["Endpoint"], subject.certificates) as client:
            assert client.get("key") == ("3" if lost == "segment" else "0")
        if lost == "segment":
            cetcd(new, "wait", subject.id, "--for", "healthy", "--timeout", "60")


def test_unreadable_archive_blocks_latest_only_after_a_loss(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    subject.put("key", "in the snapshot")
    cetcd(own_server, "snapshot", "create", subject.id, "older")
    subject.put("key", "in the archive")
    assert "older --replace" in subject.restore("--at", "latest", "--replace", "--dry-run", code=3)

    lose_all_members(own_server)
    folder, away = folder_of(subject), tmp_path / "away"
    folder.rename(away)
    folder.symlink_to(folder.name)
    wait_for_loss(own_server.start(), subject.id)
    for flags in ([], ["--dry-run"]):
        refusal = subject.restore("--at", "latest", "--replace", *flags, code=3)
        assert "--accept-loss" in refusal and "newer data may exist" in refusal

    folder.unlink()
    away.rename(folder)
    subject.restore("--at", "latest", "--replace")
    assert value_of(subject) == "in the archive"


@pytest.mark.variant
@pytest.mark.parametrize("is_reported", [True, False])
def test_latest_includes_the_writes_that_waited_for_storage(is_reported, own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    subject.put("key", "uploaded")
    (report,) = own_server.data_dir.glob(f"runtime/**/{subject.id}/archiver/report.json")
    earlier = until("the spool is empty", lambda: json.loads(text := report.read_text())["shipped"]["spool_bytes"] == 0 and text)
    folder, away = folder_of(subject), tmp_path / "away"
    folder.rename(away)
    folder.touch()
    subject.ctl("put", "key", "spooled")
    # The spool may have a small, earlier segment. Only this later write makes it large.
    subject.ctl("put", "padding", secrets.token_hex(40_000))
    archive.wait(own_server, subject.id, "the write is in the spool", lambda found: found["SpoolBytes"] > 40_000)
    with contextlib.nullcontext() if is_reported else archive.frozen(own_server):
        if not is_reported:
            report.write_text(earlier)
            archive.wait(own_server, subject.id, "the earlier report is read", lambda found: found["SpoolBytes"] == 0)
        for member in member_processes(own_server, subject.id).values():
            wipe(member)
            member.kill()
            wipe(member)
        wait_for_loss(own_server, subject.id)
        folder.unlink()
        away.rename(folder)
        if not is_reported:
            assert "may have later writes" in subject.restore("--at", "latest", "--replace", code=3)
    subject.restore("--at", "latest", "--replace")
    assert value_of(subject) == "spooled"


@pytest.mark.variant
def test_archive_of_a_deleted_instance_has_its_last_write(own_server, version, tmp_path):
    for attempt in range(5):
        subject = Archived(own_server, version, tmp_path / str(attempt))
        with subject.client() as client:
            revision = client.put("key", "last")
            subject.api.extension("DeleteEtcdInstance", {"InstanceId": subject.id})
        wait_until_gone(subject.api, subject.id)
        assert subject.api.extension("DescribeEtcdRecovery", {"InstanceId": subject.id, "Refresh": True})["Latest"]["Revision"] == revision


def test_status_and_the_prompt_of_delete_name_the_newest_data(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    revision = subject.put("key", "archived")
    status = cetcd(own_server, "status", subject.id)
    assert "any moment of the last" in status and "no usable backup" not in status
    assert cetcd(own_server, "status", subject.id, "-o", "json")["Recovery"]["Newest"]["Revision"] == revision

    cetcd(own_server, "archive", "disable", subject.id)
    archive.wait(own_server, subject.id, "the archive has stopped", lambda found: found["State"] == "disabled")
    subject.ctl("put", "key", "not archived")
    prompt = on_screen(own_server, "delete", subject.id, "--no-final-snapshot", columns=500, answers=[""], code=1).text
    assert f"the archive at revision {revision}" in prompt and "lack any later writes" in prompt


def test_missing_patch_version_is_named_before_a_restore(tmp_path):
    versions = tmp_path / "versions"
    for version in map(installed, ("v3.5.16", "v3.5.30")):
        shutil.copytree(VERSIONS / version, versions / version, copy_function=os.symlink)
    settings = {"CETCD_ETCD_VERSIONS_DIR": str(versions), "CETCD_ETCD_DOWNLOAD": "false", "CETCD_ETCD_SEARCH_PATH": "false"}
    with Server({**NO_RATE_LIMIT, **settings}) as server:
        subject = Archived(server.start(), "v3.5.16", tmp_path)
        flags = ["--revision", str(subject.put("key", "before")), "--replace"]
        subject.put("key", "after")
        cetcd(server, "upgrade", subject.id, "v3.5.30")
        subject.put("key", "upgraded")
        server.stop()
        (versions / "v3.5.16").rename(tmp_path / "removed")
        server.start()

        advice = "cetcd versions add v3.5.16"
        until("the version is missed", lambda: not health(subject.api, subject.id)["ArchiveIntact"]["Holds"], 60)
        for said in (
            subject.restore(*flags, "--dry-run", code=3),
            subject.restore(*flags, code=3),
            output_of(server, "status", subject.id),
            output_of(server, "archive", "verify", subject.id, code=1),
            output_of(server, "doctor", **settings),
        ):
            assert advice in " ".join(said.split())
        assert value_of(subject) == "upgraded"

        (tmp_path / "removed").rename(versions / "v3.5.16")
        subject.restore(*flags)
        assert value_of(subject) == "before"
