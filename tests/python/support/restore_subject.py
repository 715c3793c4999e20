"""An instance that a test restores in place."""

import grpc

from .changes import tasks_of
from .clients import Sdk
from .etcd import Client, etcdctl
from .life import quiet
from .members import made
from .snapshots import fill, taken


class Subject:
    """An instance whose key is `before` in the snapshot `s` and `after` now."""

    def __init__(self, server, version, directory, size, megabytes=0):
        self.api = Sdk(server)
        self.id, etcd, self.certificates = made(server, version, directory, size)
        self.endpoint = etcd["Endpoint"]
        self.request = {"InstanceId": self.id, "SnapshotName": "s"}
        quiet(self.api, self.id)
        etcdctl(version, self.endpoint, self.certificates, "put", "key", "before")
        taken(self.api, self.id, "s")
        etcdctl(version, self.endpoint, self.certificates, "put", "key", "after")
        fill(self.endpoint, self.certificates, megabytes)

    def restore(self):
        self.api.extension("RestoreEtcdSnapshot", self.request)

    def task(self):
        return next(task for task in tasks_of(self.api, self.id) if task["TaskType"] == "restore_remote_snapshot")

    def serves(self, value):
        try:
            with Client(self.endpoint, self.certificates) as client:
                return client.get("key", 1) == value
        except grpc.RpcError:
            return False
