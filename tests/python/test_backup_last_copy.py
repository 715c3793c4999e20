"""The newest data of an instance is found, and neither an expiry nor a wrong clock takes it."""

import os
import re
import shutil
from pathlib import Path

import pytest
from support import archive
from support.command import cetcd, output_of
from support.deletions import blocked_storage, create, deleted
from support.disk import leave_free, server_with_mount
from support.members import member_processes
from support.moments import Archived
from support.progress import caught_up
from support.server import NO_RATE_LIMIT, needs_own_members, newest_of_each_line
from support.shifted_clock import DAY, ShiftedServer
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(400)]
MB = 1 << 20


@pytest.fixture
def shifted(request):
    with ShiftedServer(getattr(request, "param", 60 * DAY)) as server:
        yield server.start()


def create_shifted(server, version, name):
    return create(server, version, name, **server.clock.environment)


def snapshots(server, instance):
    return {one["Name"]: one for one in server.cetcd("snapshot", "list", instance, "-o", "json")}


def let_every_loop_run(server, version):
    server.cetcd("create", f"later-{os.urandom(4).hex()}", "--size", "1", "--version", version)


def end_members(server, instance, change):
    """Kills the members, and changes their data directories before the service restarts them."""
    server.kill()
    for member in member_processes(server, instance).values():
        member.kill()
        until("the member has exited", lambda member=member: member not in server.processes("etcd"))
        change(Path(member.flag("data-dir")))
    server.start()


def test_deletion_on_a_full_disk_keeps_every_write(version):
    with server_with_mount("1g", settings=NO_RATE_LIMIT) as (server, disk):
        instance = create(server, version, "shop")
        cetcd(server, "snapshot", "create", instance, "earlier")
        # A very small snapshot may use the disk's reserve.
        for number in range(4):
            cetcd(server, "kv", "put", instance, f"large/{number}", stdin=os.urandom(MB // 2).hex())
        leave_free(disk, 60 * MB)
        for number in range(20):
            cetcd(server, "kv", "put", instance, f"late/{number}", "v")
        printed = output_of(server, "delete", instance)
        assert "quarantined" in printed

        leave_free(disk, 800 * MB)
        cetcd(server, *re.search(r"cetcd (restore .* --new) NAME", printed)[1].split(), "again")
        assert len(cetcd(server, "ctl", "again", "--", "get", "--prefix", "late/", "--keys-only").split()) == 20
        until("the folder is dropped", lambda: not deleted(server, instance)["QuarantinedIn"], 90)


def test_latest_is_refused_while_no_backup_has_the_quarantined_data(shifted, version):
    instance = create_shifted(shifted, version, "shop")
    shifted.cetcd("snapshot", "create", instance, "earlier")
    shifted.cetcd("kv", "put", instance, "k", "late")
    restore = ("restore", instance, "--at", "latest", "--new", "again")

    with blocked_storage(shifted, instance):
        assert "--accept-loss" not in output_of(shifted, "delete", instance, **shifted.clock.environment)
        (kept,) = shifted.cetcd("list", "--deleted", "-o", "json")
        shifted.run_for(8 * DAY)
        until("the data has expired", lambda: not Path(kept["QuarantinedIn"]).exists(), 60)

    assert "--accept-loss" in shifted.cetcd(*restore, code=3)
    shifted.cetcd(*restore, "--accept-loss")
    assert shifted.cetcd("kv", "get", "again", "k") == "v"


def test_printed_step_imports_the_quarantined_data(own_server, version):
    instance = create(own_server, version, "shop")
    with blocked_storage(own_server, instance):
        cetcd(own_server, "delete", instance)
        (step,) = deleted(own_server, instance)["QuarantineSteps"]
        cetcd(own_server, *step.replace("NAME", "again").split()[1:], "--size=1", "--yes")
    assert cetcd(own_server, "kv", "get", "again", "k") == "v"


def test_member_without_its_database_is_not_preferred_to_the_archive(own_server, version, tmp_path):
    server = own_server
    shop = Archived(server, version, tmp_path, name="shop")
    cetcd(server, "snapshot", "create", "shop", "earlier")
    with shop.client() as client:
        for number in range(10_200):
            revision = client.put("counter", str(number))
    archive.archived(server, shop.id, revision)
    end_members(server, shop.id, lambda data: (data / "member/snap/db").unlink())

    def advice():
        done = output_of(server, "status", "shop")
        return re.search(r"cetcd ((?:recover|restore|snapshot restore) [^`\n]+)", done)

    command = until("the status advises a way out", advice, 120, 1)[1].split()
    assert "earlier" not in command
    assert "--at latest" in cetcd(server, "recover", "shop", code=1)
    cetcd(server, *command)
    assert cetcd(server, "kv", "get", "shop", "counter") == "10199"


def test_member_whose_database_file_is_gone_is_reported_and_saved_before_a_restart(own_server, version):
    server = own_server
    instance = create(server, version, "shop")
    (member,) = member_processes(server, instance).values()
    Path(member.flag("data-dir"), "member/snap/db").unlink()
    until("the status says so", lambda: "database file of member 0 was deleted" in output_of(server, "status", "shop"), 90, 1)

    cetcd(server, "restart", "shop", "--no-wait")
    names = lambda: [one["Name"] for one in cetcd(server, "snapshot", "list", "shop", "-o", "json") if one["State"] == "done"]
    (saved,) = until("a snapshot is taken", lambda: [name for name in names() if name.startswith("before-restart")], 60)
    cetcd(server, "restore", "shop", saved, "--new", "copy")
    assert cetcd(server, "kv", "get", "copy", "k") == "v"


def test_final_snapshot_stays_as_long_as_older_backups(shifted, version):
    instance = create_shifted(shifted, version, "shop")
    shifted.cetcd("snapshot", "create", instance, "earlier")
    shifted.cetcd("kv", "put", instance, "k", "late")
    shifted.cetcd("delete", instance)
    shifted.run_for(8 * DAY)
    let_every_loop_run(shifted, version)

    shifted.cetcd("restore", instance, "--at", "latest", "--new", "again")
    assert shifted.cetcd("kv", "get", "again", "k") == "late"


def test_survivor_whose_database_is_ahead_of_its_wal_is_salvaged(own_server, tmp_path):
    server = own_server
    instance = create(server, newest_of_each_line()[-1], "shop", 3)
    survivor, *_ = member_processes(server, instance).values()
    wal = Path(survivor.flag("data-dir"), "member/wal")
    shutil.copytree(wal, tmp_path / "wal", ignore=shutil.ignore_patterns("*.tmp"))
    for number in range(20):
        cetcd(server, "kv", "put", "shop", "k", str(number))
    # A snapshot makes each member commit its database.
    cetcd(server, "ctl", "shop", "--", "defrag", "--cluster")

    def damage(data):
        if data == wal.parent.parent:
            shutil.rmtree(wal)
            shutil.copytree(tmp_path / "wal", wal)
        else:
            shutil.rmtree(data)

    end_members(server, instance, damage)
    until("the database is salvaged", lambda: "salvage" in cetcd(server, "snapshot", "list", "shop"), 150, 1)
    status = until(
        "the status advises a way out",
        lambda: re.search(r"cetcd ((?:recover|restore|snapshot restore) [^`\n]+)", output_of(server, "status", "shop")),
        60,
        1,
    )
    command = status[1].split()
    cetcd(server, *command, *["--yes"] * (command[0] == "recover"))
    assert cetcd(server, "kv", "get", "shop", "k") == "19"


def test_clock_that_is_a_month_ahead_deletes_nothing(shifted, version):
    saved, blocked = (create_shifted(shifted, version, name) for name in ("saved", "blocked"))
    shifted.cetcd("delete", saved)
    with blocked_storage(shifted, blocked):
        shifted.cetcd("delete", blocked)
        shifted.kill()
        shifted.clock.set_forward(30 * DAY)
        shifted.start()
        let_every_loop_run(shifted, version)
        shifted.kill()
        shifted.clock.set_forward(-30 * DAY)
    shifted.start()

    for instance in (saved, blocked):
        shifted.cetcd("restore", instance, "--at", "latest", "--new", f"copy-{instance}")
        assert shifted.cetcd("kv", "get", f"copy-{instance}", "k") == "v"


# Restore tests come before an expiry. etcd keeps the real time, and accepts their certificates only if the clock is close.
@pytest.mark.parametrize("shifted", [9 * DAY], indirect=True)
def test_snapshot_for_a_copy_is_labelled_and_expires(shifted, version):
    instance = create_shifted(shifted, version, "shop")
    shifted.cetcd("restore", instance, "--at", "latest", "--new", "copy")
    (name,) = (name for name, one in snapshots(shifted, instance).items() if one["Origin"] == "copy")
    assert snapshots(shifted, instance)[name]["KeptUntil"] is None

    shifted.cetcd("kv", "put", instance, "k", "later")
    shifted.cetcd("snapshot", "create", instance, "mine")
    shifted.cetcd("delete", "copy", "--no-final-snapshot")
    shifted.run_for(0)
    until("its week begins", lambda: snapshots(shifted, instance)[name]["KeptUntil"], 90, 1)
    shifted.run_for(8 * DAY)
    caught_up(shifted, instance, "comparison", "backups", wake=True)
    until("it has expired", lambda: name not in snapshots(shifted, instance), 90, 1)
    assert "mine" in snapshots(shifted, instance)
