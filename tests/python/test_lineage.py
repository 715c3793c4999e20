"""A host that is reverted to an image several times, or to an image from before a restore."""

import shutil

import pytest
import test_restore_histories
from support import archive
from support.command import cetcd, output_of
from support.members import health, problems
from support.server import needs_own_members
from support.waiting import until
from test_backups import taken
from test_restore_histories import keys, recovery, replace
from test_rollback import EVERYTHING, MEMBERS, Host, sockets

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(600)]
hosts = test_restore_histories.hosts


def save(host, prefix, count, archived):
    """Writes keys, and returns them once a backup has them."""
    revision = host.write(prefix, count)
    if archived:
        archive.wait(host.server, host.id, "the writes are archived", lambda found: found.get("LatestRevision") == revision)
    else:
        taken(host.api, host.id, prefix)
    return sorted(f"{prefix}/{number}" for number in range(count))


def accept_loss(host):
    host.loss()
    cetcd(host.server, "accept-loss", host.id)
    assert host.is_well()


def revert_disks(host, count, image="image"):
    """Returns the data directories that it has replaced with those of the image."""
    folders = []
    for wal in sorted((host.folder / image / MEMBERS).rglob("member/wal"))[:count]:
        folder = host.server.data_dir / wal.parents[1].relative_to(host.folder / image)
        shutil.rmtree(folder)
        folders.append(shutil.copytree(wal.parents[1], folder))
    return folders


def revert(host, store):
    """Reverts the members. The store is "untouched", "reverted" with them, or "recovered" from its newest copy."""
    host.power_off()
    part = MEMBERS if store == "untouched" else EVERYTHING
    shutil.rmtree(host.server.data_dir / part)
    shutil.copytree(host.folder / "image" / part, host.server.data_dir / part, symlinks=True)
    if part == EVERYTHING:
        cetcd(host.server, "store", "recover", *(["--keep-current"] if store == "reverted" else []), **host.server.settings)
    host.server.start()


@pytest.mark.parametrize("archived", [False, True])
def test_latest_follows_the_second_revert_to_one_image(hosts, version, tmp_path, archived):
    host = Host(hosts(), version, tmp_path)
    if archived:
        archive.enable(host.server, host.id)
    host.take_image()
    save(host, "first", 60, archived)
    for prefix, count in [("abandoned", 40), ("kept", 20)]:
        host.roll_back(EVERYTHING)
        accept_loss(host)
        written = save(host, prefix, count, archived)

    host.power_off()
    assert keys(replace(hosts, host), host.id) == written


def test_second_revert_offers_the_writes_since_the_accepted_loss(hosts, version, tmp_path):
    host = Host(hosts(), version, tmp_path)
    host.take_image()
    save(host, "abandoned", 60, False)
    host.roll_back(EVERYTHING)
    accept_loss(host)
    written = save(host, "kept", 20, False)

    host.roll_back(EVERYTHING)
    until("the lost snapshot is named", lambda: host.loss()["Reason"].endswith("kept"), 60)
    cetcd(host.server, *host.next_command())
    assert host.is_well() and keys(host.server, host.id) == written


@pytest.mark.parametrize(("store", "size", "archived"), [("untouched", 3, False), ("recovered", 1, True), ("reverted", 1, False)])
def test_image_from_before_a_restore_leads_to_the_newest_data(hosts, version, tmp_path, store, size, archived):
    host = Host(hosts(), version, tmp_path, size)
    if archived:
        archive.enable(host.server, host.id)
    taken(host.api, host.id, "empty")
    host.write("accident", 5)
    host.take_image()
    cetcd(host.server, "snapshot", "restore", host.id, "empty", "--replace")
    written = save(host, "kept", 20, archived)

    revert(host, store)
    until("a restore is suggested", lambda: "snapshot restore" in output_of(host.server, "status", host.id), 90)
    status = output_of(host.server, "status", host.id)
    assert "lost quorum" not in status and "cetcd recover" not in status
    cetcd(host.server, *host.next_command())
    assert host.is_well() and keys(host.server, host.id) == written


def test_second_revert_does_not_abandon_the_restored_cluster(hosts, version, tmp_path):
    host, written = Host(hosts(), version, tmp_path), []
    host.take_image()
    for prefix in ["first", "second"]:
        written += save(host, prefix, 20, False)
        host.roll_back(EVERYTHING)
        until("the lost snapshot is named", lambda name=prefix: host.loss()["Reason"].endswith(name), 60)
        cetcd(host.server, *host.next_command())
        assert host.is_well() and keys(host.server, host.id) == written


@pytest.mark.parametrize("part", [MEMBERS, EVERYTHING])
def test_writes_between_two_reverts_need_a_decision(hosts, version, tmp_path, part):
    host = Host(hosts(), version, tmp_path)
    host.take_image()
    for prefix, count in [("first", 60), ("between", 40)]:
        save(host, prefix, count, False)
        host.roll_back(part)
        host.loss()

    latest = ["snapshot", "restore", host.id, "--at", "latest", "--replace", "--dry-run"]
    until("the second revert is noticed", lambda: any(one["Blocking"] for one in recovery(host.server, host.id)["Omissions"]), 60)
    assert "between --replace" in cetcd(host.server, *latest, code=3)

    written = save(host, "kept", 20, False)
    accept_loss(host)
    host.power_off()
    assert keys(replace(hosts, host), host.id) == written


def test_member_with_the_restored_data_outlives_older_disks(hosts, version, tmp_path):
    host = Host(hosts(), version, tmp_path, 3)
    taken(host.api, host.id, "empty")
    host.take_image()
    cetcd(host.server, "snapshot", "restore", host.id, "empty", "--replace")
    written = save(host, "kept", 20, False)

    host.power_off()
    revert_disks(host, 2)
    host.server.start()

    until("a recovery is suggested", lambda: f"cetcd recover {host.id}" in output_of(host.server, "status", host.id), 90)
    cetcd(host.server, "recover", host.id, "--yes")
    until("all members are healthy", lambda: "MembersHealthy" not in problems(host.api, host.id), 180)
    assert host.is_well() and keys(host.server, host.id) == written


def test_one_disk_from_before_a_restore_is_quarantined_and_replaced(hosts, version, tmp_path):
    host = Host(hosts(), version, tmp_path, 3)
    taken(host.api, host.id, "empty")
    host.take_image()
    cetcd(host.server, "snapshot", "restore", host.id, "empty", "--replace")
    written = save(host, "kept", 20, False)

    host.power_off()
    (folder,) = revert_disks(host, 1)
    (folder / "reverted").touch()
    host.server.start()

    until("the data is moved", lambda: not (folder / "reverted").exists(), 120)
    until("all members are healthy", lambda: "MembersHealthy" not in problems(host.api, host.id), 180)
    assert host.is_well() and keys(host.server, host.id) == written
    assert len(list(host.server.data_dir.glob(f"runtime/aside/{host.id}/*/reverted"))) == 1


def test_one_disk_that_is_newer_than_the_store_waits_for_the_owner(hosts, version, tmp_path):
    host = Host(hosts(), version, tmp_path, 3)
    taken(host.api, host.id, "empty")
    host.take_image()
    cetcd(host.server, "snapshot", "restore", host.id, "empty", "--replace")
    host.take_image("newer")
    host.roll_back(EVERYTHING)

    host.power_off()
    (folder,) = revert_disks(host, 1, "newer")
    host.server.start()
    until("the disk is named", lambda: "may be older or newer" in health(host.api, host.id)["MembersHealthy"]["Reason"], 120)

    folder.rename(tmp_path / "aside")
    until("all members are healthy", lambda: "MembersHealthy" not in problems(host.api, host.id), 180)


def test_members_that_are_newer_than_the_store_are_not_replaced(hosts, version, tmp_path):
    host = Host(hosts(), version, tmp_path)
    taken(host.api, host.id, "empty")
    cetcd(host.server, "snapshot", "restore", host.id, "empty", "--replace")
    host.take_image()
    cetcd(host.server, "snapshot", "restore", host.id, "empty", "--replace")
    save(host, "newer", 1, False)

    host.power_off()
    shutil.rmtree(host.folder / "image" / MEMBERS)
    shutil.copytree(host.server.data_dir / MEMBERS, host.folder / "image" / MEMBERS, symlinks=True, ignore=sockets)
    host.server.start()
    revert(host, "reverted")
    until("the status warns", lambda: "Do not restore" in output_of(host.server, "status", host.id), 90)
    assert "restore" not in host.next_command()
