"""Restores in place: of the same snapshot again, with authentication on, and while the snapshot is deleted."""

import json
import threading

import grpc
import pytest
from support.changes import tasks_of, until_idle
from support.clients import Sdk
from support.etcd import Client
from support.life import described, quiet
from support.waiting import until
from test_auth import Cluster
from test_backups import bumps, one, restored, taken

PASSWORD = "first-of-all"


class Intruder:
    """Reads a key without a login, again and again."""

    def __init__(self, cluster, key):
        self.cluster, self.key = cluster, key
        self.read, self.refused = [], 0
        self.over = threading.Event()
        self.thread = threading.Thread(target=self._try)

    def _try(self):
        while not self.over.is_set():
            try:
                with Client(self.cluster.endpoint, self.cluster.certificates) as client:
                    self.read.append(client.get(self.key, 1))
            except grpc.RpcError:
                self.refused += 1

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join()


def with_snapshot(server, version, directory, mode, name, value):
    """An instance with one key and a snapshot of it, which no policy backs up."""
    cluster, api = Cluster(server, version, directory, mode), Sdk(server)
    quiet(api, cluster.instance)
    cluster.ctl("put", "key", value)
    taken(api, cluster.instance, name)
    return cluster, api


def revision(cluster):
    answer = cluster.ctl("get", "key", "-w", "json", user=f"root:{PASSWORD}")
    return json.loads(answer.stdout)["header"]["revision"]


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_a_snapshot_is_restored_twice_and_nobody_reads_without_a_login_or_sees_a_revision_again(server, version, tmp_path):
    cluster, api = with_snapshot(server, version, tmp_path, "tls", "open", "from before auth was on")
    cluster.change(EnableAuth=True, Password=PASSWORD)
    seen = revision(cluster)
    for turn in range(2):
        with Intruder(cluster, "key") as intruder:
            restored(api, {"InstanceId": cluster.instance, "SnapshotName": "open"})
            until("the intruder was refused after the restore", lambda: intruder.refused > 2, 20)
        assert intruder.read == [], f"restore {turn}"
        assert not bumps(version) or revision(cluster) > seen, f"restore {turn} began below {seen}"
        cluster.ctl("put", "key", f"written after restore {turn}", user=f"root:{PASSWORD}")
        seen = revision(cluster)


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_a_snapshot_that_is_deleted_while_it_is_restored_stops_nobody(server, version, tmp_path):
    cluster, api = with_snapshot(server, version, tmp_path, "certificates", "short", "value")
    api.extension("RestoreEtcdSnapshot", {"InstanceId": cluster.instance, "SnapshotName": "short"})
    api.extension("DeleteEtcdSnapshot", {"InstanceId": cluster.instance, "SnapshotName": "short"})
    until_idle(api, cluster.instance, 120)
    until("the instance runs", lambda: described(api, cluster.instance)["Status"] == "running", 60)
    assert cluster.ctl("get", "key", "--print-value-only").stdout == "value\n"
    until("the snapshot is gone", lambda: one(api, cluster.instance, "short") is None, 60)
    restore, = (task for task in tasks_of(api, cluster.instance) if task["TaskType"] == "restore_remote_snapshot")
    assert restore["LifeState"] in ("done", "failed"), restore
