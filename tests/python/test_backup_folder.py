"""A `file://` location whose disk is away, outdated or replaced."""

import contextlib
import shutil

import pytest
from support import archive
from support.command import cetcd, output_of
from support.members import health
from support.moments import Archived
from support.server import needs_own_members
from support.sites import host, rehearse
from support.waiting import until
from support.watched import Watched
from test_attach import served
from test_attach_data_loss import local_source

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(400)]

ACCEPT = "cetcd store accept-folder"


def mount(directory, disk):
    """Makes the path of the backups lead to a disk, in one step. Returns the settings."""
    (directory / disk).mkdir(exist_ok=True)
    (directory / "next").symlink_to(disk)
    (directory / "next").replace(directory / "mounted")
    return {"CETCD_BACKUP_URL": f"file://{directory}/mounted"}


def write(subject, key):
    with subject.client() as client:
        return client.put(key, "value")


def wait_for_alert(subject):
    until("the folder is missed", lambda: ACCEPT in health(subject.api, subject.id)["BackupStorageUsable"]["Reason"], 30)
    archive.wait(subject.server, subject.id, "the write is in the spool", lambda found: found["SpoolBytes"] > 0)
    assert ACCEPT in " ".join(output_of(subject.server, "status", subject.id).split())


@pytest.mark.parametrize("other", ["empty", "older copy", "empty at a restart"])
def test_writes_wait_in_the_spool_until_the_folder_returns(other, version, tmp_path):
    settings = mount(tmp_path, "disk")
    with host(settings) as server:
        subject = Archived(server.start(), version, tmp_path, name="orders")
        if other == "older copy":
            # The service removes files meanwhile.
            with contextlib.suppress(shutil.Error):
                shutil.copytree(tmp_path / "disk", tmp_path / "other")
        subject.put("before", "value")
        if other == "empty at a restart":
            server.stop()
        mount(tmp_path, "other")
        revision = write(subject, "meanwhile")
        if not server.running():
            assert ACCEPT in " ".join(output_of(server, "doctor", code=6).split())
            server.start()
        wait_for_alert(subject)
        assert archive.last_revision((tmp_path / "other").rglob("*")) < revision

        mount(tmp_path, "disk")
        assert "Nothing was changed" in output_of(server, *ACCEPT.split()[1:])
        revision = subject.put("after", "value")
        line = rehearse(server, settings, tmp_path / "work")[0]["orders"]
        assert (line["Revision"], line["Keys"]) == (revision, 3)
        cetcd(server, "wait", subject.id, "--for", "healthy", "--timeout", "90")


def test_accepted_disk_gets_everything_that_a_recovery_needs(version, tmp_path):
    settings = mount(tmp_path, "disk")
    with host(settings) as server:
        subject = Archived(server.start(), version, tmp_path, name="orders")
        subject.put("before", "value")
        mount(tmp_path, "new")
        write(subject, "meanwhile")
        wait_for_alert(subject)

        cetcd(server, *ACCEPT.split()[1:])
        for pattern in ("archive/*/*/bases/*/manifests/snap-*", "control-plane/store-*/0*", "control-plane/audit/*/*/*"):
            until(f"the disk has {pattern}", lambda pattern=pattern: list((tmp_path / "new").glob(pattern)), 90)
        revision = subject.put("after", "value")
        line = rehearse(server, settings, tmp_path / "work")[0]["orders"]
        assert (line["Revision"], line["Keys"]) == (revision, 3)
        until("the alert is resolved", lambda: health(subject.api, subject.id)["BackupStorageUsable"]["Holds"], 30)

        mount(tmp_path, "disk")
        write(subject, "on the old disk")
        wait_for_alert(subject)


def test_watched_archive_waits_for_the_folder(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served(**mount(tmp_path, "disk")) as server:
        subject = Watched(server, source, tmp_path)
        subject.put("before", "value")
        mount(tmp_path, "other")
        write(subject, "meanwhile")
        wait_for_alert(subject)
        mount(tmp_path, "disk")
        assert subject.restored("meanwhile", Revision=subject.put("after", "value")) == "value"
