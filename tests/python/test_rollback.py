"""A hosted cluster whose disks, or whose whole host, come back from an older image."""

import shutil
import signal
from pathlib import Path

import pytest
from support import archive, processes
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client
from support.life import described, quiet
from support.members import client_url, health, made, member_processes, problems, wipe
from support.server import NO_RATE_LIMIT, Server, installed, needs_own_members
from support.waiting import until
from test_backups import backups, taken

pytestmark = [needs_own_members, pytest.mark.timeout(400)]
MEMBERS, EVERYTHING = "runtime/members", "."


def sockets(folder, names):
    return [name for name in names if Path(folder, name).is_socket()]


class Host:
    """A server with one instance, whose backups are outside the data directory."""

    def __init__(self, server, version, folder, size=1):
        self.server, self.api, self.folder = server, Sdk(server), folder
        self.id, etcd, self.certificates = made(server, version, folder, size)
        self.endpoint = etcd["Endpoint"]
        quiet(self.api, self.id)

    def power_off(self):
        self.server.stop()
        processes.end_all(self.server.data_dir)

    def power_on(self):
        self.server.start()
        with Client(self.endpoint, self.certificates) as client:
            until("the cluster serves", client.answers, 120)

    def take_image(self, name="image"):
        self.power_off()
        shutil.copytree(self.server.data_dir, self.folder / name, symlinks=True, ignore=sockets)
        self.power_on()

    def roll_back(self, part, name="image"):
        self.power_off()
        shutil.rmtree(self.server.data_dir / part)
        shutil.copytree(self.folder / name / part, self.server.data_dir / part, symlinks=True)
        if part == EVERYTHING:
            # The service refuses a store that is older than its copy. Keeping that store hides the newer backups from it.
            cetcd(self.server, "store", "recover", "--keep-current", **self.server.settings)
        self.power_on()

    def write(self, prefix, count):
        """Returns the last revision."""
        with Client(self.endpoint, self.certificates) as client:
            return [client.put(f"{prefix}/{number}", "value") for number in range(count)][-1]

    def has(self, key):
        with Client(self.endpoint, self.certificates) as client:
            return client.get(key) is not None

    def loss(self):
        until("the loss is reported", lambda: "HistoryKept" in problems(self.api, self.id), 60)
        return health(self.api, self.id)["HistoryKept"]

    def next_command(self):
        (summary,) = self.api.extension("DescribeEtcdHealthSummary", {"InstanceIds": [self.id]})["Instances"]
        return summary["NextCommand"].split()[1:]

    def is_well(self):
        until("the instance runs", lambda: described(self.api, self.id)["Status"] == "running", 120)
        return "HistoryKept" not in problems(self.api, self.id)


@pytest.fixture
def server(tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_BACKUP_URL": f"file://{tmp_path}/bucket"}) as started:
        yield started.start()


def test_rolled_back_host_is_reported_and_its_data_restored(server, version, tmp_path):
    host = Host(server, version, tmp_path)
    host.take_image()
    host.write("old", 100)
    taken(host.api, host.id, "good")
    host.roll_back(EVERYTHING)

    assert "fell from 101 to 1" in (reason := host.loss()["Reason"]) and reason.endswith("good")
    status = output_of(server, "status", host.id)
    assert " is healthy" not in status and f"cetcd accept-loss {host.id}" in status
    taken(host.api, host.id, "empty")
    cetcd(server, *host.next_command())
    assert host.is_well() and host.has("old/99")


@pytest.mark.variant
def test_retention_keeps_the_lost_data_until_the_loss_is_accepted(server, version, tmp_path):
    host = Host(server, version, tmp_path)

    def revisions():
        return sorted(one["Revision"] for one in backups(host.api, host.id) if one["State"] == "done")

    host.take_image()
    host.write("old", 100)
    cetcd(server, "backup-policy", "create", host.id, "minutely", "--interval", "60s", "--keep", "1", "--test-every", "0")
    until("the policy takes a snapshot", lambda: revisions() == [101], 90)
    host.roll_back(MEMBERS)
    until("the policy takes two more", lambda: revisions().count(1) >= 2 or 101 not in revisions(), 200)
    assert 101 in revisions() and "fell from 101 to 1" in host.loss()["Reason"]

    assert "fell from 101 to 1" in output_of(server, "accept-loss", host.id)
    assert host.is_well()
    until("retention continues", lambda: revisions() == [1], 60)
    assert "nothing was changed" in output_of(server, "accept-loss", host.id)


@pytest.mark.variant
def test_newer_archive_reveals_a_rolled_back_host(server, version, tmp_path):
    host = Host(server, version, tmp_path)
    archive.enable(server, host.id)
    host.take_image()
    archive.archived(server, host.id, host.write("old", 100))
    host.roll_back(EVERYTHING)
    assert "fell from 101 to 1" in host.loss()["Reason"]
    until("the archive is offered", lambda: "restore" in host.next_command(), 60)
    cetcd(server, *host.next_command())
    assert host.is_well() and host.has("old/99")


@pytest.mark.variant
def test_loss_without_a_backup_can_only_be_accepted(server, version, tmp_path):
    host = Host(server, version, tmp_path, 3)
    host.take_image()
    host.write("old", 100)
    # The task makes the controller store the revision.
    cetcd(server, "move-leader", host.id)
    host.roll_back(MEMBERS)
    host.loss()
    assert host.next_command() == ["accept-loss", host.id]
    cetcd(server, *host.next_command())
    assert host.is_well()


@pytest.mark.variant
@pytest.mark.parametrize("part", [MEMBERS, EVERYTHING])
def test_cluster_that_wrote_past_the_old_revision_is_reported(server, version, tmp_path, part):
    host = Host(server, version, tmp_path)
    host.take_image()
    host.write("new", 50)
    # Stands for an image whose clients wrote before the service looked.
    host.take_image("caught-up")
    host.roll_back(EVERYTHING)
    host.write("old", 20)
    taken(host.api, host.id, "good")
    host.roll_back(part, "caught-up")
    reason = host.loss()["Reason"]
    assert "no longer has the history that it had at revision 21" in reason and reason.endswith("good")


@pytest.mark.variant
def test_archive_that_followed_the_rollback_does_not_hide_a_snapshot(server, version, tmp_path):
    host, stored = Host(server, version, tmp_path), tmp_path / "bucket" / "archive"
    host.take_image()
    archive.enable(server, host.id)
    archive.archived(server, host.id, host.write("new", 200))
    # Stands for an image whose clients wrote, and whose archiver ran, before the service looked.
    host.power_off()
    shutil.copytree(server.data_dir, tmp_path / "caught-up", symlinks=True, ignore=sockets)
    stored.rename(tmp_path / "archive")
    host.roll_back(EVERYTHING)
    host.write("old", 20)
    taken(host.api, host.id, "good")
    host.power_off()
    (tmp_path / "archive").rename(stored)
    host.roll_back(EVERYTHING, "caught-up")
    host.loss()

    refused = cetcd(server, "snapshot", "restore", host.id, "--at", "latest", "--replace", code=3)
    assert "Another history" in refused and "good --replace" in refused
    cetcd(server, *host.next_command())
    assert host.is_well() and host.has("old/19")


@pytest.mark.variant
def test_own_restore_and_recovery_raise_no_alarm(server, tmp_path):
    """etcd 3.4 restores without a revision bump."""
    version = installed("v3.4")
    host = Host(server, version, tmp_path, 3)
    taken(host.api, host.id, "empty")
    host.write("replaced", 30)
    taken(host.api, host.id, "replaced")
    cetcd(server, "snapshot", "restore", host.id, "empty", "--replace")
    cetcd(server, "hibernate", host.id)
    cetcd(server, "wake", host.id)

    survivor, *others = member_processes(server, host.id).values()
    survivor.kill(signal.SIGSTOP)
    with Client(client_url(others[0]), host.certificates) as client:
        until("the others serve", client.answers, 60)
        for number in range(10):
            client.put(f"lost/{number}", "value")
    taken(host.api, host.id, "ahead")
    host.power_off()
    for member in others:
        wipe(member)
    server.start()
    until("a recovery is suggested", lambda: host.next_command() == ["recover", host.id], 60)
    cetcd(server, "recover", host.id, "--yes")
    taken(host.api, host.id, "behind")
    assert host.is_well() and not host.has("lost/9")
    assert "HistoryKept" not in health(host.api, host.id), "it is listed from its first failure on"
