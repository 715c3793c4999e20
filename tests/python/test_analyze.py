"""Keyspace analysis, compared with the figures of etcd's own API."""

import base64
import gzip
import json
from types import SimpleNamespace

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client, etcdctl
from support.members import made
from support.server import server_fixture
from test_backups import taken
from test_rights import user

REFUSED, NOT_FOUND = 3, 4  # exit codes
HOSTILE = "evil\x1b[2J\n\u202e/key"


server = server_fixture({"CETCD_CONSOLE_KEYS": "read", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000"}, scope="module")


@pytest.fixture(scope="module")
def cluster(server, version, tmp_path_factory):
    """An instance with the snapshots `before` and `after`, and the size of each key at their revisions."""
    directory = tmp_path_factory.mktemp("analyze")
    instance, etcd, certificates = made(server, version, directory, 1)
    ctl = lambda *words: etcdctl(version, etcd["Endpoint"], certificates, *words).stdout

    def sizes():
        pairs = json.loads(ctl("get", "", "--prefix", "-w", "json"))["kvs"]
        keys = [base64.b64decode(pair["key"]).decode() for pair in pairs]
        return {key: len(key.encode()) + len(base64.b64decode(pair.get("value", ""))) for key, pair in zip(keys, pairs, strict=True)}

    with Client(etcd["Endpoint"], certificates) as client:
        for number in range(40):
            client.put(f"/app/users/{number}", "hidden value" * number)
        client.put(HOSTILE, "x")
        client.grant(0xABC, 900)
        client.put_leased(["/app/locks/a", "/app/locks/b"], 0xABC)
        before = sizes()
        taken(Sdk(server), instance, "before")
        client.put("/app/users/39", "short")
        revision = client.put("/app/files/large", "v" * 100_000)
    taken(Sdk(server), instance, "after")
    ctl("snapshot", "save", str(directory / "snapshot.db"))
    return SimpleNamespace(id=instance, before=before, after=sizes(), revision=revision, file=directory / "snapshot.db")


def analysis(server, *words):
    return cetcd(server, "analyze", *words, "--output", "json")["Analysis"]


def rows(found, kind):
    return {row["Name"]: row for table in found["Tables"] if table["Kind"] == kind for row in table["Rows"]}


def test_figures_equal_those_of_etcd(server, cluster):
    found, sizes, old = analysis(server, cluster.id, "--since", "before"), cluster.after, cluster.before["/app/users/39"]
    assert (found["Revision"], found["LeaseCount"]) == (cluster.revision, 1)
    assert found["Usage"] == {"KeyCount": len(sizes), "Bytes": sum(sizes.values()), "OldRevisions": 1, "OldBytes": old, "LeasedCount": 2}
    assert found["Growth"] == {"KeyCount": 1, "Bytes": sum(sizes.values()) + old - sum(cluster.before.values())}
    prefixes = rows(found, "prefixes")
    assert prefixes["/app/users/"]["Usage"]["Bytes"] == sum(size for key, size in sizes.items() if key.startswith("/app/users/"))
    assert next(iter(prefixes.values()))["Growth"] == {"KeyCount": 1, "Bytes": sizes["/app/files/large"]}
    assert list(rows(found, "largest_keys")) == sorted(sizes, key=sizes.get, reverse=True)[:10]
    assert rows(found, "leases")["0000000000000abc"]["GrantedSeconds"] == 900


def test_local_file_and_fresh_snapshot_give_the_same_tables(server, cluster):
    packed = cluster.file.with_suffix(".gz")
    packed.write_bytes(gzip.compress(cluster.file.read_bytes()))
    fresh = analysis(server, cluster.id, "--fresh")
    for path in (cluster.file, packed):
        local = cetcd(server, "analyze", "--file", str(path), "--output", "json", CETCD_DATA_DIR=None)["Analysis"]
        assert (local["Usage"], local["Tables"]) == (fresh["Usage"], fresh["Tables"])
    packed.write_bytes(cluster.file.read_bytes()[:20_000])
    assert "truncated" in cetcd(server, "analyze", "--file", str(packed), code=1)


def test_output_has_no_values_and_escapes_names(server, cluster):
    text = cetcd(server, "analyze", cluster.id, "--snapshot", "before", "--top", "200")
    escaped = r"evil\x1b[2J\x0a\xe2\x80\xae/"
    assert escaped in text and "\x1b" not in text and "hidden value" not in text
    assert analysis(server, cluster.id, "--prefix", escaped)["Usage"]["KeyCount"] == 1
    assert "no snapshot" in cetcd(server, "analyze", cluster.id, "--since", "never", code=NOT_FOUND)


def test_permission_to_read_keys_is_needed_and_attempts_are_audited(server, cluster):
    for policies in (["QcloudCetcdReadOnlyAccess"], ["QcloudCetcdFullAccess", "DescribeEtcdKeys"]):
        name, (secret_id, secret_key) = user(server, *policies)
        as_user = {"TENCENTCLOUD_SECRET_ID": secret_id, "TENCENTCLOUD_SECRET_KEY": secret_key}
        assert "DescribeEtcdKeys" in cetcd(server, "analyze", cluster.id, code=REFUSED, **as_user)
        records = server.raw().call("DescribeEtcdAuditLog", {"Limit": 100}).response["Records"]
        assert ("DescribeEtcdKeyspace", name) in [(record["Action"], record["UserName"]) for record in records]
