"""`cetcd snapshot move` and the WAL archive."""

import shutil

import pytest
from support import archive
from support.command import cetcd, output_of
from support.moments import Archived
from support.server import needs_own_members
from support.sites import host

pytestmark = [needs_own_members, pytest.mark.timeout(600)]


@pytest.mark.parametrize("state", ["archiving", pytest.param("hibernated", marks=pytest.mark.variant)])
def test_earlier_moments_survive_the_deletion_of_the_old_location(state, version, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    with host({"CETCD_BACKUP_URL": str(old)}) as server:
        subject = Archived(server.start(), version, tmp_path, name="orders")
        revision = subject.put("key", "before the move")
        subject.put("key", "later")
        if state == "hibernated":
            cetcd(server, "hibernate", "orders")
        server.stop()
        server.settings["CETCD_BACKUP_URL"] = str(new)
        server.start()

        (line,) = (one for one in cetcd(server, "snapshot", "move", "-o", "json") if one.get("Archive"))
        assert (line["Result"], line["From"]) == ("moved", f"file://{old}")
        shutil.rmtree(old)
        if state == "hibernated":
            cetcd(server, "wake", "orders")
        subject.put("key", "after the move")
        assert archive.verify(server, subject.id)["Problems"] == []
        with subject.copy(Revision=revision) as (copy, _):
            assert copy.get("key") == "before the move"
        assert "WAL archive" not in output_of(server, "snapshot", "move")
        # A restore test that began before the move may still store its result there.
        assert [path for path in old.rglob("*") if path.is_file() and path.parent.name != "drills"] == []


@pytest.mark.variant
def test_archive_that_is_still_written_to_the_old_location_is_not_reported_as_moved(version, tmp_path):
    with host({"CETCD_BACKUP_URL": str(tmp_path / "old")}) as server:
        Archived(server.start(), version, tmp_path)
        server.stop()
        said = cetcd(server, "snapshot", "move", code=1, CETCD_BACKUP_URL=str(tmp_path / "new"))
        assert "still writes to" in said and "Keep the old storage" in said


def test_create_turns_the_archive_on_only_when_asked(own_server, version):
    for name, flags in {"with": ["--archive"], "without": []}.items():
        instance = cetcd(own_server, "create", name, "--size", "1", "--version", version, *flags).strip()
        wanted = "archiving" if flags else "disabled"
        archive.wait(own_server, instance, f"it is {wanted}", lambda found, wanted=wanted: found["State"] == wanted)
