"""The service's own state: what is lost of it is refused, not replaced; what cannot be written keeps nobody down."""

import contextlib
import os
import shutil
import signal
import sqlite3
import stat
import subprocess

import pytest
from support.changes import SteadyWriter
from support.clients import ApiError, Sdk
from support.command import cetcd
from support.etcd import Client
from support.members import health, made, member_processes, problems
from support.server import BINARY, VERSIONS, Server, needs_own_members
from support.waiting import until

STATE = ("cetcd.db", "cetcd.db-wal", "cetcd.db-shm", "cetcd.db-mark")


def starts_not(server, data_dir=None):
    """What a `serve` that refuses to start says. The directory is as it was before."""
    data_dir = data_dir or server.data_dir
    before = contents(data_dir)
    environment = {key: value for key, value in os.environ.items() if not key.startswith("CETCD_")}
    ended = subprocess.run([str(BINARY), "serve", "--data-dir", str(data_dir), "--listen", "127.0.0.1:0", "--config", str(server.config)],
                           capture_output=True, text=True, timeout=30, check=False,
                           env={**environment, "CETCD_ETCD_VERSIONS_DIR": str(VERSIONS), "CETCD_PROMETHEUS_BINARY": ""})
    said = ended.stderr + ended.stdout
    assert ended.returncode == 1, said
    assert contents(data_dir) == before, "a start that was refused changed something"
    return said


def contents(data_dir):
    """The files of the state with what is in them; -shm is no more than a cache."""
    names = [name for name in (*STATE, "master.key", "credentials.env") if name != "cetcd.db-shm"]
    return {name: (data_dir / name).read_bytes() for name in names if (data_dir / name).exists()}


@contextlib.contextmanager
def without(server, *names):
    """These files are away meanwhile; whatever took their place goes."""
    kept = server.home / "aside"
    kept.mkdir(exist_ok=True)
    moved = [name for name in names if (server.data_dir / name).exists()]
    for name in moved:
        shutil.move(server.data_dir / name, kept / name)
    try:
        yield
    finally:
        for name in moved:
            os.replace(kept / name, server.data_dir / name)


@pytest.fixture(scope="module")
def killed(version, tmp_path_factory):
    """A service that was killed while its three members run, with changes in the log of its store only. Each test puts
    back what it took."""
    with Server() as server:
        server.start()
        instance, _, _ = made(server, version, tmp_path_factory.mktemp("killed"))
        Sdk(server).call("ModifyEtcdAttribute", {"InstanceId": instance, "Name": "last-change"})
        server.kill()
        yield server, instance
        server.start()
        # All that was refused has left the members as they were, and the last change is there.
        assert Sdk(server).call("DescribeEtcdInstances", {"InstanceIds": [instance]})["Etcds"][0]["Name"] == "last-change"


@needs_own_members
def test_a_lost_master_key_is_not_replaced(killed):
    server, _ = killed
    key = server.data_dir / "master.key"
    with without(server, "master.key"):
        said = starts_not(server)
        assert all(word in said for word in (f"{key} is missing", "cetcd.db", "store recover")), said
        key.write_bytes(os.urandom(32))
        key.chmod(0o600)
        said = starts_not(server)
        assert all(word in said for word in (f"{key} is not the key that encrypts", "cetcd.db", "store recover")), said
        key.write_bytes(b"")
        assert f"{key} cannot be used" in starts_not(server)


def test_a_store_copied_without_its_key_does_not_start(killed, tmp_path):
    server, _ = killed
    for name in STATE:
        shutil.copy(server.data_dir / name, tmp_path / name)
    said = starts_not(server, tmp_path)
    assert f"{tmp_path}/master.key is missing" in said and not (tmp_path / "master.key").exists(), said


@needs_own_members
def test_a_lost_store_is_no_first_start(killed):
    server, _ = killed
    with without(server, *STATE):
        assert "cetcd.db is missing" in starts_not(server)
        with without(server, "master.key", "credentials.env"):
            said = starts_not(server)
            assert "cetcd.db is missing" in said and "runtime/" in said and not (server.data_dir / "master.key").exists(), said


@needs_own_members
def test_a_store_without_the_end_of_its_log_is_refused(killed):
    server, _ = killed
    log = server.data_dir / "cetcd.db-wal"
    whole = log.read_bytes()
    assert len(whole) > 5000, "nothing is in the log only: this proves nothing"
    changed = bytearray(whole)
    changed[32 + 24 + 100] ^= 1  # in the page of the first frame: SQLite drops all that follows, and says nothing
    for damaged in (b"", bytes(changed)):
        with without(server, "cetcd.db-wal", "cetcd.db-shm"):
            log.write_bytes(damaged)
            log.chmod(0o600)
            said = starts_not(server)
            # What was in the log only: the last changes, or all there is.
            assert ("has lost changes" in said or "cetcd.db is empty" in said) and "store recover" in said, said


def test_an_open_data_directory_is_closed_and_a_second_serve_kept_out(server):
    assert stat.S_IMODE(server.data_dir.stat().st_mode) == 0o700
    server.stop()
    assert not (server.data_dir / "cetcd.db-wal").exists(), "all is in one file after a stop"
    server.data_dir.chmod(0o755)
    (server.data_dir / "audit.log").chmod(0o644)
    server.start()
    modes = {path.name: stat.S_IMODE(path.stat().st_mode) for path in server.data_dir.iterdir() if path.is_file()}
    assert stat.S_IMODE(server.data_dir.stat().st_mode) == 0o700 and set(modes.values()) == {0o600}, modes
    (server.data_dir / "serve.lock").unlink()
    # Frozen, so that its own writes are not taken for those of the second one.
    server.process.send_signal(signal.SIGSTOP)
    try:
        os.waitpid(server.process.pid, os.WUNTRACED)
        assert "another `cetcd serve`" in starts_not(server)
    finally:
        server.process.send_signal(signal.SIGCONT)


def metric(server, name):
    return next(float(line.split()[1]) for line in server.get("/metrics")[1].splitlines() if line.startswith(f"{name} "))


def refused_change(api, instance):
    with pytest.raises(ApiError) as refused:
        api.call("ModifyEtcdAttribute", {"InstanceId": instance, "Name": "not-stored"})
    return refused.value.code


@pytest.mark.timeout(240)
def test_members_come_back_while_the_store_is_locked_and_everybody_is_told(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path)
    other = sqlite3.connect(server.data_dir / "cetcd.db", isolation_level=None)
    other.execute("BEGIN IMMEDIATE")
    before = member_processes(server, instance)
    for name in sorted(before)[:2]:
        before[name].kill()
    with Client(etcd["Endpoint"], certificates) as client:
        until("the killed members serve again", lambda: client.answers(1), 40, 0.2)
    until("two have come back", lambda: len(member_processes(server, instance)) == 3, 30)
    until("it is not ready", lambda: server.get("/readyz")[0] == 503, 20)
    assert metric(server, "cetcd_store_writable") == 0
    assert refused_change(api, instance) == "InternalError.UnexpectedInternal"
    told = health(api, instance)["Reconciled"]
    assert not told["Holds"] and f"{server.data_dir}/cetcd.db is locked by process {os.getpid()}" in told["Reason"], told
    assert "is locked by process" in server.log_tail(400)
    other.execute("ROLLBACK")
    other.close()
    until("it is ready again", lambda: server.get("/readyz")[0] == 200, 20)
    assert metric(server, "cetcd_store_writable") == 1 and api.call("ModifyEtcdAttribute", {"InstanceId": instance, "Name": "stored"})
    until("all is well", lambda: not problems(api, instance), 40)

    # The same service loses its store while it runs.
    with without(server, "cetcd.db"):
        assert refused_change(api, instance) == "InternalError.UnexpectedInternal"
        until("it is not ready", lambda: server.get("/readyz")[0] == 503, 10)
        victim = next(iter(member_processes(server, instance).values()))
        victim.kill()
        until("the killed member has come back", lambda: victim not in server.processes() and len(member_processes(server, instance)) == 3, 30)
        server.stop()
    server.start()
    assert api.call("DescribeEtcdInstances", {"InstanceIds": [instance]})["Etcds"][0]["Name"] == "stored"


@needs_own_members
def test_store_restored_without_its_settings_replaces_earlier_recoveries(tmp_path):
    storage, copy = tmp_path / "storage", tmp_path / "cetcd.copy"
    with Server({"CETCD_BACKUP_URL": f"file://{storage}"}) as server:
        cetcd(server.start(), "store", "backup", str(copy))
        server.stop()
        cetcd(server, "store", "restore", str(copy))
        server.start().stop()
        # The record of the settings is lost too, so the next command does not know the backup storage.
        shutil.rmtree(server.data_dir)
        cetcd(server, "store", "restore", str(copy))
        before = set(storage.glob("control-plane/store-*/*"))
        server.start().stop()
        assert set(storage.glob("control-plane/store-*/*")) - before, "the restored service does not write to backup storage"


@needs_own_members
@pytest.mark.timeout(300)
def test_what_is_left_of_a_data_directory_brings_the_service_back(version, tmp_path):
    server = Server({"CETCD_BACKUP_URL": f"file://{tmp_path}/storage", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"})
    writers = []
    with server:
        api = Sdk(server.start())
        instances = [made(server, version, tmp_path / name, size, Name=name) for name, size in (("one", 1), ("other", 1), ("three", 3))]
        for _, etcd, certificates in instances:
            writers.append(SteadyWriter([etcd["Endpoint"]], certificates))
            writers[-1].start()
            server.on_exit.callback(writers[-1].over.set)
        first = instances[0][0]
        api.call("CreateEtcdSnapshot", {"InstanceId": first, "SnapshotName": "kept"})
        snapshots = lambda api: [(one["Name"], one["Size"] > 0) for one in api.call("DescribeEtcdSnapshots", {"InstanceId": first})["Snapshots"] or []]  # noqa: E731
        until("the snapshot is taken", lambda: ("kept", True) in snapshots(api), 60)
        listed, keys = described_all(api), server.credentials()
        copy = tmp_path / "cetcd.copy"
        assert cetcd(server, "store", "backup", str(copy)).split() == [str(copy), f"{copy}.key"]
        assert {stat.S_IMODE(path.stat().st_mode) for path in (copy, tmp_path / "cetcd.copy.key")} == {0o600}
        server.kill()
        running = members(server)
        for attempt in ("by what is in runtime", "by the copy"):
            for path in server.data_dir.iterdir():
                if path.name != "runtime":
                    shutil.rmtree(path) if path.is_dir() else path.unlink()
            assert "cetcd.db is missing" in starts_not(server)
            if attempt == "by the copy":
                shutil.rmtree(server.data_dir / "runtime/recovery")
                cetcd(server, "store", "restore", str(copy))
            else:
                cetcd(server, "store", "recover")
            api = Sdk(server.start())
            assert server.credentials() == keys and ("kept", True) in snapshots(api), attempt
            until("the same instances are served", lambda api=api: described_all(api) == listed, 30)
            assert members(server) == running, f"{attempt}: a member was restarted"
            server.kill()
        server.start()
        for writer in writers:
            writer.wait_for(20)
            writer.over.set()
            writer.join(30)
            writer.nothing_lost()


def members(server):
    return [process for process in server.data_plane() if process.kind in ("etcd", "endpoint")]


def described_all(api):
    return sorted(api.call("DescribeEtcdInstances", {"Limit": 50})["Etcds"], key=lambda etcd: etcd["InstanceId"])
