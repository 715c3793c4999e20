"""The latest data is never data that the owner has rolled back, given up or abandoned."""

import contextlib
import re
import shutil
import signal

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd, output_of
from support.members import member_processes, problems
from support.server import NO_RATE_LIMIT, Server, needs_own_members
from support.waiting import until
from test_attach import served
from test_attach_data_loss import accept, kill_all, local_source, put, rebuild, reported_loss
from test_backups import backups, taken
from test_migrate import attach
from test_migrate_data_loss import migrating
from test_rollback import MEMBERS, Host
from test_store_recovery import key_of, lose

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(500)]


@pytest.fixture
def hosts(tmp_path):
    """Starts servers that share a bucket. Given an old server, the new one recovers its store."""
    settings = {**NO_RATE_LIMIT, "CETCD_BACKUP_URL": f"file://{tmp_path}/bucket"}
    with contextlib.ExitStack() as ends:

        def start(old=None):
            server = ends.enter_context(Server(settings))
            ends.callback(lose, server)
            if old:
                server.data_dir.mkdir(0o700)
                (server.data_dir / "master.key").touch(0o600)
                (server.data_dir / "master.key").write_bytes(key_of(old))
                cetcd(server, "store", "recover", **settings)
            return server.start()

        yield start


def keys(server, name):
    return cetcd(server, "ctl", name, "--", "get", "", "--prefix", "--keys-only").split()


def recovery(server, instance):
    return Sdk(server).extension("DescribeEtcdRecovery", {"InstanceId": instance, "Refresh": True})


def replace(hosts, host):
    """Follows the guide for a lost host."""
    new = hosts(host.server)
    until("the loss is seen", lambda: recovery(new, host.id)["State"] == "lost", 90)
    cetcd(new, "snapshot", "restore", "--all")
    return new


def test_rollback_survives_a_lost_host_and_an_older_store(hosts, version, tmp_path):
    host = Host(hosts(), version, tmp_path)
    host.write("good", 20)
    taken(host.api, host.id, "good")
    cetcd(host.server, "ctl", host.id, "--", "del", "good/", "--prefix")
    taken(host.api, host.id, "accident")
    host.server.stop()
    copies = tmp_path / "bucket/control-plane"
    shutil.copytree(copies, tmp_path / "earlier")
    cetcd(host.server.start(), "snapshot", "restore", host.id, "good", "--replace")
    host.power_off()
    shutil.rmtree(copies)
    shutil.copytree(tmp_path / "earlier", copies)

    rehearsal = output_of(host.server, "store", "rehearse", "--key", str(host.server.data_dir / "master.key"), **host.server.settings)
    assert len(keys(replace(hosts, host), host.id)) == 20
    assert "good" in rehearsal and "accident" not in rehearsal


def test_rollback_is_stored_once_the_storage_accepts_it(hosts, version, tmp_path):
    host = Host(hosts(), version, tmp_path)
    taken(host.api, host.id, "good")
    host.write("accident", 1)
    taken(host.api, host.id, "accident")
    stored = tmp_path / "bucket" / host.id / "ancestry"
    (stored / "in-the-way").mkdir(parents=True)
    cetcd(host.server, "snapshot", "restore", host.id, "good", "--replace")
    assert recovery(host.server, host.id)["Newest"]["SnapshotName"] == "good"
    shutil.rmtree(stored)
    until("the rollback is stored", stored.is_file)

    cetcd(host.server, "snapshot", "delete", host.id, "good", "--yes")
    cetcd(host.server, "delete", host.id, "--yes", "--no-final-snapshot")
    assert "given up" in cetcd(host.server, "snapshot", "restore", host.id, "--at", "latest", "--new=copy", code=3)
    for snapshot in backups(host.api, host.id):
        cetcd(host.server, "snapshot", "delete", host.id, snapshot["Name"], "--yes")
    until("the record is deleted with the last snapshot", lambda: not stored.exists())


@pytest.mark.parametrize("has_policy", [True, False])
def test_accepted_loss_survives_a_lost_host(hosts, version, tmp_path, has_policy):
    host = Host(hosts(), version, tmp_path)
    host.take_image()
    host.write("lost", 20)
    taken(host.api, host.id, "lost")
    host.roll_back(MEMBERS)
    host.loss()
    host.write("kept", 1)
    if has_policy:
        cetcd(host.server, "backup-policy", "create", host.id, "daily", "--interval", "24h")
    cetcd(host.server, "accept-loss", host.id)
    until("no snapshot is pending", lambda: all(one["State"] == "done" for one in backups(host.api, host.id)))
    host.power_off()
    if has_policy:
        assert keys(replace(hosts, host), host.id) == ["kept/0"]
    else:
        with pytest.raises(AssertionError, match="only data that was given up"):
            replace(hosts, host)


@pytest.mark.parametrize(("archived", "ran_superseded"), [(False, False), (False, True), (True, True)])
def test_kept_host_ignores_the_abandoned_one(hosts, version, tmp_path, archived, ran_superseded):
    host = Host(hosts(), version, tmp_path)
    if archived:
        archive.enable(host.server, host.id)
    taken(host.api, host.id, "shared")
    host.power_off()
    new = replace(hosts, host)
    cetcd(new, "ctl", host.id, "--", "put", "abandoned", "value")
    cetcd(new, "snapshot", "create", host.id, "abandoned")
    new.stop()
    lose(new)

    if ran_superseded:
        host.power_on()
        host.loss()
        host.server.stop()
    cetcd(host.server, "store", "recover", "--keep-current", **host.server.settings)
    host.power_on()
    until("the other snapshot is found", lambda: "abandoned" in [one["Name"] for one in backups(host.api, host.id)])
    assert recovery(host.server, host.id)["Newest"]["Revision"] == 1
    revision = host.write("kept", 20)
    if archived:
        archive.wait(host.server, host.id, "the writes are archived", lambda found: found["LatestRevision"] == revision)
    else:
        taken(host.api, host.id, "kept")
    assert "HistoryKept" not in problems(host.api, host.id) and host.is_well()
    # The abandoned host had this revision too.
    assert "kept/1" in output_of(host.server, "undo", host.id, "--prefix=kept/", "--to=2", "--dry-run")
    host.power_off()
    assert len(keys(replace(hosts, host), host.id)) == 20


@pytest.mark.parametrize(("archived", "accepted"), [(False, False), (True, False), (False, True)])
def test_detached_cluster_remembers_its_loss(version, tmp_path, archived, accepted):
    with local_source(tmp_path, version) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        put(source, "old", 5)
        if archived:
            archive.enable(server, instance)
        else:
            taken(api, instance, "good")
        rebuild(source)
        reported_loss(api, instance)
        put(source, "new")
        if accepted:
            accept(server, source, instance)
            until("no snapshot is pending", lambda: all(one["State"] == "done" for one in backups(api, instance)))
        else:
            taken(api, instance, "wiped")
        before = recovery(server, instance)["Latest"]["Revision"]
        cetcd(server, "delete", "prod", "--yes")
        cetcd(server, "snapshot", "restore", instance, "--at", "latest", "--new=copy", "--size=1")
        assert (keys(server, "copy"), before) == ((["new"], 2) if accepted else (["old"], 6))


def test_detaching_before_the_next_base_does_not_block_the_restore(version, tmp_path):
    with local_source(tmp_path, version) as source, served() as server:
        instance = attach(server, source)
        put(source, "old", 5)
        archive.enable(server, instance)
        rebuild(source)
        # Polls the log in order to detach before the base snapshot. An API request could make the service list the archive.
        watching = f'watching the cluster for its archive instance={instance} timeline="2-'
        until("the rebuilt cluster is watched", lambda: watching in server.log.read_text(), 60, 0.01)
        put(source, "new")
        cetcd(server, "delete", "prod", "--yes")
        cetcd(server, "snapshot", "restore", instance, "--at", "latest", "--new=copy", "--size=1")
        assert keys(server, "copy") == ["old"]


def test_recovery_of_a_migration_leads_to_the_watched_writes(version, tmp_path):
    with migrating(tmp_path, version, 2, archived=True) as (source, server, api, instance):
        cetcd(server, "pause", "prod")
        for member in member_processes(server, instance).values():
            member.kill(signal.SIGKILL)
        put(source, "watched", 5)
        archive.archived(server, instance, source.state()[0])
        kill_all(source)
        cetcd(server, "resume", "prod")
        cetcd(server, "migrate", "finish", "prod", "--force", "--no-wait")
        plan = {"InstanceId": instance, "DryRun": True, "SkipArchive": True}
        until("a recovery is offered", lambda: api.extension("RecoverEtcdInstance", plan)["Recoverable"], 120)

        (restore,) = re.findall("cetcd (snapshot restore [^`]*) --new NAME", cetcd(server, "recover", "prod", "--yes", code=3))
        assert restore.split(maxsplit=3)[3] in cetcd(server, "migrate", "status", "prod")
        cetcd(server, *restore.split(), "--new=copy", "--size=1")
        assert "watched" in keys(server, "copy")
        cetcd(server, "recover", "prod", "--yes", "--skip-archive")
        assert "watched" not in keys(server, "prod")
        cetcd(server, *restore.split(), "--replace")
        assert "watched" in keys(server, "prod")
