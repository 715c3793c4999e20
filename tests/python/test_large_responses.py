"""Responses from etcd that exceed gRPC's default limit of 4 MiB, and key lists on the newest etcd."""

import base64

import pytest
from support.changes import until_idle
from support.clients import ApiError, Sdk
from support.etcd import Client
from support.members import made
from support.server import installed_versions, server_fixture

MIB = 1 << 20


class Cluster:
    """One member, seen through the API and by an etcd client."""

    def __init__(self, server, version, folder, **creation):
        self.api = Sdk(server)
        self.instance, etcd, certificates = made(server, version, folder, 1, name=folder.name, **creation)
        self.endpoint, self.certificates = etcd["Endpoint"], certificates

    def call(self, action, **request):
        return self.api.extension(action, {"InstanceId": self.instance, **request})


server = server_fixture({"CETCD_CONSOLE_KEYS": "read", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000"}, scope="module")


@pytest.fixture(scope="module")
def cluster(server, tmp_path_factory):
    cluster = Cluster(server, installed_versions()[-1], tmp_path_factory.mktemp("large"))
    cluster.call("ModifyEtcdSettings", MaxRequestBytes=10 * MIB, MaxTxnOps=1000)
    until_idle(cluster.api, cluster.instance)
    return cluster


@pytest.fixture
def client(cluster):
    with Client(cluster.endpoint, cluster.certificates) as client:
        yield client


@pytest.fixture
def lease(client):
    client.grant(0xABC)
    yield 0xABC
    client.revoke(0xABC)


def test_value_of_five_megabytes_is_read(cluster, client):
    client.put("/large", "v" * 5_000_000, timeout=30)
    [key] = cluster.call("DescribeEtcdKeys", Key=base64.b64encode(b"/large").decode())["Keys"]
    assert (key["ValueSize"], key["Truncated"]) == (5_000_000, True)


@pytest.mark.variant
def test_lease_with_fifty_thousand_keys_is_listed(cluster, client, lease):
    keys = [f"/many/{number:094}" for number in range(50_000)]
    for start in range(0, len(keys), 1000):
        client.put_leased(keys[start : start + 1000], lease)
    [listed] = cluster.call("DescribeEtcdLeases")["Leases"]
    assert (listed["KeyCount"], listed["Keys"]) == (50_000, keys[:5])


def test_key_list_shows_leases(cluster, client, lease):
    """etcd 3.7 omits the lease from a list without values."""
    for key, value in ("/mixed/a", "z"), ("/mixed/c", "y"), ("/mixed/e", "x"):
        client.put(key, value)
    client.put_leased(["/mixed/b", "/mixed/d"], lease)
    first = cluster.call("DescribeEtcdKeys", Prefix="/mixed/", Limit=3)
    second = cluster.call("DescribeEtcdKeys", Prefix="/mixed/", Limit=3, After=first["Next"])
    listed = [(key["Key"][-1], key["Lease"]) for key in first["Keys"] + second["Keys"]]
    assert listed == [("a", None), ("b", "abc"), ("c", None), ("d", "abc"), ("e", None)]
    assert (first["Count"], second["Next"]) == (5, None)


@pytest.mark.variant
def test_long_keys_shorten_the_page_and_an_oversized_lease_is_named(cluster, client, lease):
    for number in range(65):
        client.put_leased([f"/long/{number:02}".ljust(MIB, "k")], lease)
    page = cluster.call("DescribeEtcdKeys", Prefix="/long/", Limit=50)
    assert [(key["Key"][:8], key["Lease"]) for key in page["Keys"]] == [(f"/long/{number:02}", "abc") for number in range(3)]
    assert page["Count"] == 65 and page["Next"]
    with pytest.raises(ApiError, match="lease `abc`.*64 MiB") as refusal:
        cluster.call("DescribeEtcdLeases")
    assert refusal.value.code == "ResponseSizeLimitExceeded"


@pytest.mark.variant
def test_role_with_five_megabytes_of_permissions_is_listed(cluster, client):
    client.add_role("wide", [letter * MIB for letter in "abcde"])
    [role] = [role for role in cluster.call("DescribeEtcdRoles")["Roles"] if role["Name"] == "wide"]
    assert len(role["Permissions"]) == 5
