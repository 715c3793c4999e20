"""The owner of an attached cluster allows access to its keys, and takes it back."""

import contextlib
import re

import pytest
from support.command import cetcd, output_of
from support.server import NO_RATE_LIMIT, Server, free_port
from support.source import Source
from test_sign_in_link import call, policy, user_with

REFUSED = 3


@contextlib.contextmanager
def served(version, tmp_path, **settings):
    with (
        Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port())) as source,
        Server({**NO_RATE_LIMIT, **settings}, remote=False) as server,
    ):
        yield server.start(), source


def access(server, name="prod"):
    return cetcd(server, "get", name, "-o", "json")["Attachment"]["KeyAccess"]


def suggested(server, *words):
    """The arguments of the command that the refusal names."""
    return re.search(r"`cetcd (settings \S+ --allow-keys \w+)`", cetcd(server, *words, code=REFUSED))[1].split()


def test_refusals_name_the_command_that_allows_access(version, tmp_path):
    with served(version, tmp_path) as (server, source):
        source.etcdctl("put", "/a", "first")
        source.etcdctl("put", "/a", "second")
        cetcd(server, "attach", "prod", "--endpoints", source.urls[0])
        undo = ["undo", "prod", "/a", "--to", "2"]
        for words, needed in (
            ("analyze prod", "read"),
            ("history prod /a", "read"),
            ("kv put prod /a x", "write"),
            ("kv del prod /a", "write"),
        ):
            assert suggested(server, *words.split())[-1] == needed

        cetcd(server, *suggested(server, "kv", "get", "prod", "/a"))
        assert cetcd(server, "kv", "get", "prod", "/a") == "second"
        cetcd(server, *suggested(server, *undo))
        cetcd(server, *undo)
        cetcd(server, "kv", "put", "prod", "/b", stdin="\x01\n")
        assert [(one["Key"], one["Value"]) for one in cetcd(server, "kv", "get", "prod", "/", "--prefix", "-o", "json")] == [
            ("/a", "first"),
            ("/b", "\x01\n"),
        ]
        for key in ("/app/x/1", "/app/x/2", "/app/y"):
            source.etcdctl("put", key, "1")
        assert cetcd(server, "kv", "ls", "prod", "/").split() == ["/a", "/app/", "/b"]
        assert cetcd(server, "kv", "ls", "prod", "/app").split() == ["/app/x/", "/app/y"]
        assert cetcd(server, "kv", "ls", "prod", "/app/", "--recursive", "--limit", "2").split() == ["/app/x/1", "/app/x/2"]
        assert "--rev does not work" in cetcd(server, "kv", "ls", "prod", "--rev", "2", code=1)
        assert [cetcd(server, "kv", "del", "prod", "/b", "-o", "json")["Deleted"] for _ in range(2)] == [1, 0]
        assert "64 KiB" in cetcd(server, "kv", "put", "prod", "/large", stdin="x" * 70_000, code=1)
        source.etcdctl("put", "/large", stdin="x" * 70_000)
        assert "64 KiB" in cetcd(server, "kv", "get", "prod", "/large", code=1)

        cetcd(server, "attach", "prod", "--update", "--endpoints", source.urls[0].replace("127.0.0.1", "localhost"))
        assert access(server) == "write"
        assert "is off" in output_of(server, "attach", "prod", "--update", "--accept-new-cluster")
        cetcd(server, "attach", "prod", "--update", "--allow-keys", "read")
        assert access(server) == "read"
        cetcd(server, "settings", "prod", "--allow-keys", "off")
        cetcd(server, "kv", "get", "prod", "/a", code=REFUSED)


def test_kv_reports_as_for_a_hosted_instance(version, tmp_path):
    with served(version, tmp_path) as (server, source):
        cetcd(server, "attach", "prod", "--endpoints", source.urls[0], "--allow-keys", "write")
        written = cetcd(server, "kv", "put", "prod", "/a", "1", "-o", "json")
        assert written.pop("RequestId") and written == {"Revision": 2, "Lease": None, "TtlSeconds": None, "Imported": None}

        assert "Dry run: /a was not written." in output_of(server, "kv", "put", "prod", "/a", "2", "--dry-run")
        for key, found in (("/a", 1), ("/absent", 0)):
            assert cetcd(server, "kv", "del", "prod", key, "--dry-run", "-o", "json") == {"Deleted": 0, "Found": found}
        assert cetcd(server, "kv", "get", "prod", "/a", "-o", "json") == [
            {"CreateRevision": 2, "ModRevision": 2, "Version": 1, "Lease": None, "Key": "/a", "Value": "1"}
        ]
        assert cetcd(server, "kv", "del", "prod", "/a", "-o", "json") == {"Deleted": 1, "Revision": 3}
        assert "Wrote /a at revision 4." in output_of(server, "kv", "put", "prod", "/a", "")
        assert "The value is empty" in output_of(server, "kv", "get", "prod", "/a")


def test_kv_reads_in_pages_and_keeps_the_limits_of_an_attached_cluster(version, tmp_path):
    with served(version, tmp_path) as (server, source):
        keys = [f"/k/{number:03}" for number in range(125)]
        source.etcdctl("txn", stdin="\n" + "".join(f"put {key} {key}\n" for key in keys) + "\n\n")
        cetcd(server, "attach", "prod", "--endpoints", source.urls[0], "--allow-keys", "write")

        get = ["kv", "get", "prod", "/k/", "--prefix"]
        assert [(one["Key"], one["Value"]) for one in cetcd(server, *get, "-o", "json")] == [(key, key) for key in keys]
        assert cetcd(server, *get, "--keys-only", "--limit", "120").split() == keys[:120]
        assert "More keys match" in output_of(server, *get, "--keys-only", "--limit", "124")
        assert "More keys match" not in output_of(server, *get, "--keys-only", "--limit", "125")
        assert cetcd(server, "kv", "ls", "prod", "/k/").split() == keys

        assert "does not exist" in cetcd(server, "kv", "get", "prod", "/absent", code=4)
        for words in ("get prod /k/000 --rev 2", "put prod /a 1 --ttl 60s", "del prod /k/ --prefix --yes"):
            assert "Run etcdctl" in cetcd(server, "kv", *words.split(), code=1)
        cetcd(server, "settings", "prod", "--allow-keys", "read")
        for words in ("put prod /k/000 1 --dry-run", "del prod /k/000 --dry-run", "del prod /k/000"):
            assert suggested(server, "kv", *words.split())[-1] == "write"


@pytest.mark.variant
def test_allowing_needs_its_own_permission_and_survives_a_recovery(version, tmp_path):
    with served(version, tmp_path) as (server, source):
        request = {"Name": "prod", "Endpoints": source.urls, "AllowKeys": "write"}
        _, attacher = user_with(server, "attacher", policy("allow", ["cetcd:AttachEtcdCluster", "cetcd:DescribeEtcdKeys"]))
        assert call(server, "AttachEtcdCluster", request, **attacher).code == "AuthFailure.UnauthorizedOperation"
        named = {"InstanceId": cetcd(server, "attach", "prod", "--endpoints", source.urls[0], "--allow-keys", "write").strip()}
        assert call(server, "ModifyEtcdKeyAccess", {**named, "AllowKeys": "read"}, **attacher).code == "AuthFailure.UnauthorizedOperation"
        assert not call(server, "DescribeEtcdKeys", named, **attacher).error

        cetcd(server, "store", "backup", "copy.db")
        cetcd(server, "settings", "prod", "--allow-keys", "off")
        assert server.stop() == 0
        for file in server.data_dir.glob("cetcd.db*"):
            file.unlink()
        assert f"cetcd settings {named['InstanceId']} --allow-keys off" in output_of(server, "store", "restore", "copy.db")


@pytest.mark.variant
def test_explicit_setting_is_the_default_and_the_ceiling(version, tmp_path):
    with served(version, tmp_path, CETCD_CONSOLE_KEYS="read") as (server, source):
        cetcd(server, "attach", "prod", "--endpoints", source.urls[0])
        assert access(server) == "read"
        assert "limits access to keys to `read`" in output_of(server, "settings", "prod", "--allow-keys", "write")
        refusal = cetcd(server, "kv", "put", "prod", "/a", "1", code=REFUSED)
        assert 'console.keys = "write"' in refusal and "--allow-keys" not in refusal
        cetcd(server, "settings", "prod", "--allow-keys", "off")
        assert suggested(server, "kv", "get", "prod", "/a")[-1] == "read"
