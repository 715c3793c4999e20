"""Keys and leases of a real cluster, changed by the API."""

import base64

import pytest
from support.etcd import etcdctl
from support.members import made
from support.server import server_fixture


def encoded(data):
    return base64.b64encode(data).decode()


server = server_fixture({"CETCD_CONSOLE_KEYS": "write", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000"}, scope="module")


class Cluster:
    def __init__(self, server, version, folder):
        self.raw = server.raw()
        self.instance, etcd, certificates = made(server, version, folder, 1)
        self.ctl = lambda *words: etcdctl(version, etcd["Endpoint"], certificates, *words).stdout

    def call(self, action, **request):
        return self.raw.call(action, {"InstanceId": self.instance, **request}).response

    def refusal(self, action, **request):
        return self.call(action, **request).get("Error", {}).get("Code")

    def read(self, key):
        return next(iter(self.call("DescribeEtcdKeys", Key=encoded(key))["Keys"]), None)


@pytest.fixture(scope="module")
def cluster(server, version, tmp_path_factory):
    return Cluster(server, version, tmp_path_factory.mktemp("keys"))


@pytest.mark.parametrize(("key", "value"), [(b"\xff\x00", b"\x00\xfe" * 32768), (b"empty", b"")], ids=["bytes", "empty"])
def test_any_bytes_are_written_as_they_are(cluster, key, value):
    assert cluster.refusal("SetEtcdKey", Key=encoded(key), Content=encoded(value), ModRevision=0) is None
    assert cluster.read(key)["Value"] == encoded(value)


def test_prefix_is_deleted_only_as_it_was_listed(cluster):
    for key in ("/f/a", "/f/b", "/f0"):
        cluster.ctl("put", key, "v")
    listed = cluster.call("DescribeEtcdKeys", Prefix="/f/", WithValues=True, Limit=1)
    assert [key["Value"] for key in listed["Keys"]] == ["v"] and listed["Next"]
    cluster.ctl("put", "/f/c", "v")
    folder = {"Key": encoded(b"/f/"), "AsPrefix": True, "ModRevision": listed["Revision"]}
    for dry_run in (True, False):
        assert cluster.refusal("DeleteEtcdKey", **folder, DryRun=dry_run) == "ResourceInUse"
    folder["ModRevision"] += 1
    assert cluster.refusal("DeleteEtcdKey", **folder, DryRun=True) == "DryRunOperation" and cluster.read(b"/f/a")
    assert cluster.refusal("DeleteEtcdKey", **folder) is None
    assert cluster.ctl("get", "/f", "--prefix", "--keys-only").split() == ["/f0"]


def test_a_newer_write_is_neither_overwritten_nor_deleted(cluster):
    cluster.ctl("put", "a", "seen")
    seen = {"Key": encoded(b"a"), "ModRevision": cluster.read(b"a")["ModRevision"]}
    cluster.ctl("put", "a", "newer")
    assert cluster.refusal("SetEtcdKey", Content="", **seen) == cluster.refusal("DeleteEtcdKey", **seen) == "ResourceInUse"
    assert cluster.read(b"a")["Value"] == "newer"


def test_a_dry_run_writes_nothing(cluster):
    assert cluster.refusal("SetEtcdKey", Key=encoded(b"dry"), Content="", ModRevision=0, DryRun=True) == "DryRunOperation"
    assert cluster.read(b"dry") is None


def test_an_edited_key_still_ends_with_its_lease(cluster):
    cluster.ctl("put", "lock", "one", "--lease", cluster.ctl("lease", "grant", "600").split()[1])
    assert cluster.refusal("SetEtcdKey", Key=encoded(b"lock"), Content=encoded(b"two"), ModRevision=cluster.read(b"lock")["ModRevision"]) is None
    [lease] = cluster.call("DescribeEtcdLeases")["Leases"]
    assert (lease["Keys"], lease["GrantedSeconds"]) == (["lock"], 600)
    assert [cluster.refusal("RevokeEtcdLease", Lease=lease["Lease"]) for _ in range(2)] == [None, None]
    assert cluster.read(b"lock") is None


def test_the_audit_log_has_the_change_without_its_value(cluster):
    cluster.call("SetEtcdKey", Key=encoded(b"password"), Content=encoded(b"correct-horse"), ModRevision=0)
    log = str(cluster.raw.call("DescribeEtcdAuditLog", {}).response)
    assert "SetEtcdKey" in log and encoded(b"correct-horse") not in log
