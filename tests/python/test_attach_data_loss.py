"""An attached cluster that comes back wiped or restored, with the same cluster ID."""

import shutil
import subprocess

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.life import described
from support.members import health, problems
from support.migration import peer_flags
from support.server import VERSIONS, free_port
from support.source import ENVIRONMENT, Source
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_attach import served
from test_backups import backups, one, taken
from test_migrate import attach

pytestmark = pytest.mark.timeout(600)


def local_source(folder, version, size=1):
    return Source(folder, version, [f"127.0.0.{number + 1}" for number in range(size)], ports=(free_port(), free_port()))


def put(source, key, times=1):
    for _ in range(times):
        source.etcdctl("put", key, "value")


def start_all(source):
    for number in range(len(source.urls)):
        source.start(number)
    until("the source serves", lambda: not source.etcdctl("endpoint", "health", endpoints=source.urls, check=False).returncode, 60)


def kill_all(source):
    for number in list(source.processes):
        source.kill(number)


def rebuild(source, snapshot=None):
    """Restarts the source with the same flags, and with no data or that of `snapshot`."""
    kill_all(source)
    peers = ",".join(f"node-{number}={url}" for number, url in enumerate(source.peer_urls))
    tool = next(path for name in ("etcdutl", "etcdctl") if (path := VERSIONS / source.version / name).exists())
    for number, url in enumerate(source.peer_urls):
        data = source.folder / f"node-{number}"
        shutil.rmtree(data)
        if snapshot:
            flags = [f"--name={data.name}", f"--data-dir={data}", f"--initial-cluster={peers}", f"--initial-advertise-peer-urls={url}"]
            subprocess.run([tool, "snapshot", "restore", snapshot, *flags], check=True, capture_output=True, env=ENVIRONMENT)
    start_all(source)


def reported_loss(api, instance):
    until("the loss is reported", lambda: "HistoryKept" in problems(api, instance))
    return health(api, instance)["HistoryKept"]


def accept(server, source, instance):
    attach(server, source, "--update", "--accept-new-cluster")
    until("the loss is accepted", lambda: "HistoryKept" not in problems(Sdk(server), instance))


def test_fallen_revision_is_reported_until_it_is_accepted(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        put(source, "old", 3)
        taken(api, instance, "good")
        server.kill()
        rebuild(source)
        server.start()
        loss = reported_loss(api, instance)
        assert "fell from 4 to 1" in loss["Reason"] and "--accept-new-cluster" in str(loss)
        assert described(api, instance)["Status"] == "abnormal"

        put(source, "new", 5)
        attach(server, source, "--update")
        taken(api, instance, "later")
        assert "has lost data" in cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), code=3)
        accept(server, source, instance)
        assert described(api, instance)["Status"] == "running"


@pytest.mark.variant
def test_retention_keeps_the_good_snapshot_until_the_loss_is_accepted(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        put(source, "old", 3)
        settings = {"BackupInterval": 60, "MaxBackupCount": 1}
        api.call("CreateEtcdSnapshotPolicy", {"InstanceId": instance, "SnapshotPolicyName": "often", "BackupSettings": settings})

        def tested():
            return {each["Name"] for each in backups(api, instance) if each["Name"].startswith("often") and each["ProofState"] == "passed"}

        (good,) = until("a snapshot was tested", tested, RESTORE_TEST_TIMEOUT)
        rebuild(source)
        until("an empty snapshot was tested", lambda: tested() - {good}, RESTORE_TEST_TIMEOUT)
        # Retention runs before the next restore test.
        taken(api, instance, "later")
        until("another snapshot was tested", lambda: one(api, instance, "later")["ProofState"] == "passed", RESTORE_TEST_TIMEOUT)
        assert good in tested()
        accept(server, source, instance)
        until("retention continues", lambda: not one(api, instance, good), 150)
