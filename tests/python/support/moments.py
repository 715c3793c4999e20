"""An archived instance, and a recorder of everything that its clients can see."""

import contextlib
import json
from datetime import UTC, datetime

from . import archive
from .changes import tasks_of, until_idle
from .clients import Sdk
from .command import cetcd
from .etcd import Client, _field, _fields, etcdctl
from .life import credentials_of, described, quiet
from .members import made
from .waiting import until


def call(client, method, request=b""):
    """The fields of the response, without its header."""
    response = client.channel.unary_unary(f"/etcdserverpb.{method}")(request, timeout=120)
    return [(number, value) for number, value in _fields(response) if number != 1]


def state(client):
    """Each key's create revision, mod revision, version, value and lease; the leases; the users; and the roles."""
    found = call(client, "KV/Range", _field(1, b"\0") + _field(2, b"\0"))
    pairs = [dict(_fields(value)) for number, value in found if number == 2]
    seen = {
        "keys": {pair[1].decode(): (pair[2], pair[3], pair[4], pair.get(5, b""), pair.get(6, 0)) for pair in pairs},
        "leases": sorted(call(client, "Lease/LeaseLeases")),
        **{
            kind: {name: call(client, f"Auth/{kind}Get", _field(1, name)) for _, name in call(client, f"Auth/{kind}List")}
            for kind in ("User", "Role")
        },
    }
    if b"root" in seen["Role"]:
        seen["Role"][b"root"] = []  # 3.6 lists its implicit permission, and 3.5 does not
    return seen


def now():
    return datetime.now(UTC).isoformat()


class Archived:
    """An instance that has an archive and no backup policy."""

    def __init__(self, server, version, directory, size=1, **others):
        self.server, self.version, self.directory, self.api = server, version, directory, Sdk(server)
        self.id, etcd, self.certificates = made(server, version, directory, size, **others)
        self.endpoint = etcd["Endpoint"]
        quiet(self.api, self.id)
        archive.enable(server, self.id)

    def client(self):
        return Client(self.endpoint, self.certificates)

    def ctl(self, *arguments, **options):
        return etcdctl(self.version, self.endpoint, self.certificates, *arguments, **options).stdout

    def state(self):
        with self.client() as client:
            return state(client)

    def describe(self):
        return archive.describe(self.server, self.id)

    def put(self, key, value):
        """Returns the revision once it is in the archive."""
        with self.client() as client:
            revision = client.put(key, value)
        archive.archived(self.server, self.id, revision)
        return revision

    def time(self):
        """Returns the present time once the archive covers it."""
        time = datetime.now(UTC)
        until("the archive covers the time", lambda: datetime.fromisoformat(self.describe()["Latest"]) > time)
        return time.isoformat()

    def restore(self, *flags, **options):
        return cetcd(self.server, "snapshot", "restore", self.id, *flags, **options)

    @contextlib.contextmanager
    def copy(self, settings=None, **point):
        """Restores a moment into a new instance. Yields a client of it, and the snapshot that was built."""
        request = {"InstanceId": self.id, "PointInTime": point, "NewInstance": {"Name": "copy", "Size": 1, **(settings or {})}}
        response = self.api.extension("RestoreEtcdSnapshot", request)
        copy = response["InstanceId"]
        until("the restore finishes", lambda: not tasks_of(self.api, copy, "process"), 180)
        (task,) = tasks_of(self.api, copy)
        assert task["LifeState"] == "done", json.dumps([point, self.api.extension("DescribeEtcdTaskSteps", {"TaskID": task["TaskID"]})])
        until_idle(self.api, copy)
        named = {"InstanceId": self.id, "Filters": [{"Name": "name", "Values": [response["SnapshotName"]]}]}
        (snapshot,) = self.api.extension("DescribeEtcdBackups", named)["Backups"]
        with Client(described(self.api, copy)["Endpoint"], credentials_of(self.api, copy, self.directory / copy)) as client:
            yield client, snapshot
        self.api.extension("DeleteEtcdInstance", {"InstanceId": copy})
        until("the copy is deleted", lambda: not described(self.api, copy), 60)
