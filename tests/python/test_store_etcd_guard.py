"""A metadata etcd that is emptied, rolled back, abandoned or shared is refused, and its copies are kept."""

import contextlib
import os
import shutil
import subprocess

import pytest
from support.by_hand import ByHand
from support.command import cetcd, output_of
from support.etcd import etcdctl
from support.members import made
from support.replicas import leader, url_of
from support.server import VERSIONS, Server, free_port, needs_own_members
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(300)]


class Bed:
    """One etcd, one master key and one folder of backups."""

    def __init__(self, folder, version, ends):
        self.folder, self.version, self.ends = folder, version, ends
        self.etcd = ends.enter_context(ByHand(folder / "store", version, 1))
        (folder / "master.key").write_bytes(os.urandom(32))
        self.backups = {"CETCD_BACKUP_URL": f"file://{folder}/backups"}
        self.settings = {**self.backups, "CETCD_STORE_URL": url_of(self.etcd), "CETCD_STORE_MASTER_KEY": str(folder / "master.key")}

    def replica(self):
        server = Server(self.settings)
        self.ends.enter_context(server)
        self.ends.callback(lambda: server.running() and server.kill())
        return server

    def refusal(self, server):
        return cetcd(server, "serve", "--listen", f"127.0.0.1:{free_port()}", code=1, **self.settings)

    def ctl(self, *arguments):
        return etcdctl(self.version, self.etcd.urls()[0], None, *arguments).stdout

    def copies(self):
        return {path.name: path.read_bytes() for path in self.folder.glob("backups/control-plane/store-*/[0-9]*")}

    def replace_data(self, snapshot=None, *options):
        """Restarts etcd empty, or from a snapshot."""
        self.etcd.kill(0)
        data, peer = self.folder / "store/m0", f"http://{self.etcd.host}:2380"
        shutil.rmtree(data)
        if snapshot:
            subprocess.run(
                [
                    str(VERSIONS / self.version / "etcdutl"),
                    "snapshot",
                    "restore",
                    str(snapshot),
                    "--data-dir",
                    str(data),
                    "--name",
                    "m0",
                    "--initial-cluster",
                    f"m0={peer}",
                    "--initial-advertise-peer-urls",
                    peer,
                    *options,
                ],
                check=True,
                capture_output=True,
            )
        self.etcd.revive(0)


@pytest.fixture
def bed(version, tmp_path):
    with contextlib.ExitStack() as ends:
        yield Bed(tmp_path, version, ends)


def readiness(server):
    return server.get("/readyz")[0]


def code_for(server, pair):
    return server.raw().call("DescribeEtcdQuota", secret_id=pair["SecretId"], secret_key=pair["SecretKey"]).code


def test_an_etcd_that_comes_back_empty_is_neither_led_nor_copied(bed):
    server = bed.replica().start()
    cetcd(server, "access", "user", "create", "alice")
    server.stop()
    before = bed.copies()
    server.start()
    until("the store is copied", lambda: max(bed.copies()) > max(before))
    bed.replace_data()
    until("it is not ready", lambda: readiness(server) == 503 and "has lost the records" in server.log.read_text())
    until("it no longer leads", lambda: "\ncetcd_leader 0" in server.get("/metrics")[1])
    before = bed.copies()
    assert server.stop() == 0
    assert bed.ctl("get", "--prefix", "") == "" and bed.copies() == before
    cetcd(server, "store", "recover", **bed.backups)
    cetcd(server, "store", "migrate", "--store", url_of(bed.etcd))
    assert "alice" in cetcd(server.start(), "access", "user", "list")


@pytest.mark.parametrize("options", [[], ["--bump-revision", "1000000", "--mark-compacted"]], ids=["plain", "bumped"])
@pytest.mark.variant
def test_an_etcd_restored_from_an_older_snapshot_is_refused(bed, options):
    server = bed.replica().start()
    pair = cetcd(server, "account", "key", "create", "--output", "json")
    assert not code_for(server, pair)
    bed.ctl("snapshot", "save", str(bed.folder / "older.db"))
    cetcd(server, "account", "key", "disable", pair["SecretId"])
    server.stop()
    server.start()
    bed.replace_data(bed.folder / "older.db", *options)
    assert code_for(server, pair) == "ServiceUnavailable"
    until("it is not ready", lambda: readiness(server) == 503 and "went back" in server.log.read_text())
    before = bed.copies()
    server.stop()
    assert "went back" in bed.refusal(server)
    assert "older than its copy" in bed.refusal(bed.replica()), "a replica with a new data directory"
    assert bed.copies() == before

    if options:
        cetcd(server, "store", "recover", "--keep-current", **bed.backups)
        assert not code_for(server.start(), pair)
    else:
        cetcd(server, "store", "recover", **bed.backups)
        bed.replace_data()
        cetcd(server, "store", "migrate", "--store", url_of(bed.etcd))
        assert code_for(server.start(), pair).startswith("AuthFailure")


def test_an_etcd_with_another_programs_keys_is_refused(bed):
    bed.ctl("put", "/registry/secrets/default/token", "a value of another program")
    assert "/registry/secrets/default/token" in bed.refusal(bed.replica())
    assert bed.ctl("get", "--prefix", "", "--keys-only").split() == ["/registry/secrets/default/token"]
    assert not bed.copies()


@pytest.mark.variant
def test_readiness_follows_an_etcd_that_refuses_and_accepts_again(bed):
    servers = [bed.replica().start() for _ in range(2)]
    bed.ctl("user", "add", "root:secret")
    bed.ctl("user", "grant-role", "root", "root")
    bed.ctl("auth", "enable")
    until("no replica is ready", lambda: [readiness(server) for server in servers] == [503, 503])
    bed.ctl("--user", "root:secret", "auth", "disable")
    until("all replicas are ready", lambda: [readiness(server) for server in servers] == [200, 200])


@pytest.mark.variant
def test_a_migration_stops_other_replicas_and_its_copies_are_the_newest(bed, version, tmp_path):
    host, other = bed.replica().start(), bed.replica().start()
    made(host, version, tmp_path, 1)
    host.stop()
    cetcd(host, "store", "migrate", "--to-sqlite")
    until("the other replica stops", lambda: not other.running())
    assert "were moved" in other.log_tail()

    del host.settings["CETCD_STORE_URL"]
    cetcd(host.start(), "access", "user", "create", "after-the-migration")
    host.delete_everything()
    host.expect_no_data_plane()
    host.stop()
    new = bed.replica()
    del new.settings["CETCD_STORE_URL"]
    cetcd(new, "store", "recover", "--key", str(tmp_path / "master.key"), **bed.backups)
    assert "after-the-migration" in cetcd(new.start(), "access", "user", "list")


@pytest.mark.variant
def test_after_a_recovery_in_another_directory_the_host_of_the_members_leads(bed, version, tmp_path):
    host, other = bed.replica().start(), bed.replica().start()
    instance, _, _ = made(host, version, tmp_path, 1)
    host.stop()
    other.stop()
    bed.replace_data()
    assert "backup storage has its copy" in bed.refusal(bed.replica()), "a replica with a new data directory"

    scratch = bed.replica()
    assert instance in cetcd(scratch, "store", "recover", "--key", str(tmp_path / "master.key"), **bed.backups)
    cetcd(scratch, "store", "migrate", "--store", url_of(bed.etcd))
    assert leader([other.start(), host.start()]) is host
    host.delete_everything()
    host.expect_no_data_plane()


@pytest.mark.variant
def test_the_key_of_a_store_in_etcd_is_rotated_once_no_replica_leads(bed):
    first, second = bed.replica().start(), bed.replica().start()
    cetcd(first, "access", "user", "create", "alice")
    leader([first])
    second.stop()
    new = bed.folder / "new.key"
    new.write_bytes(os.urandom(32))
    assert "was not changed" in cetcd(second, "store", "rotate-key", "--new-key", str(new), code=1, **bed.backups)
    first.stop()
    assert "every other control plane" in output_of(second, "store", "rotate-key", "--new-key", str(new), **bed.backups)
    assert "encrypted with another master key" in bed.refusal(first)
    shutil.copy(new, bed.folder / "master.key")
    for server in (first, second):
        assert "alice" in cetcd(server.start(), "access", "user", "list")
        server.stop()
