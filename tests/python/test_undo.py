"""Putting keys back while the cluster serves."""

import datetime
from types import SimpleNamespace

import pytest
from support.clients import Sdk
from support.command import at_terminal, cetcd, output_of
from support.etcd import Client, etcdctl
from support.load import fill
from support.members import made
from support.progress import caught_up
from support.server import BINARY, needs_own_members


@pytest.fixture(scope="module")
def cluster(patient_server, version, tmp_path_factory):
    instance, etcd, certificates = made(patient_server, version, tmp_path_factory.mktemp("undo"), 1)

    def undo(prefix, to, *words, code=0):
        return cetcd(patient_server, "undo", instance, "--prefix", prefix, "--to", str(to), *map(str, words), "--output", "json", code=code)

    def ctl(*words):
        return etcdctl(version, etcd["Endpoint"], certificates, *map(str, words)).stdout

    with Client(etcd["Endpoint"], certificates) as client:
        yield SimpleNamespace(server=patient_server, id=instance, client=client, undo=undo, ctl=ctl)


def test_undo_previews_and_spares_keys_that_changed_afterwards(cluster):
    client = cluster.client
    for name in ("changed", "deleted", "same", "raced-put", "raced-delete", "raced-create"):
        revision = client.put(f"/a/{name}", "old")
    for key in ("/a/changed", "/a/new", "/a/raced-put", "/a/raced-delete", "/a0"):
        client.put(key, "bad")
    cluster.ctl("del", "/a/deleted")
    cluster.ctl("del", "/a/raced-create")
    before, words = client.prefix("/a"), ["undo", cluster.id, "--prefix", "/a/", "--to", str(revision)]
    preview = cluster.undo("/a/", revision, "--dry-run")
    assert [change["Operation"] for change in preview["Changes"]] == ["update", "create", "delete", "create", "update", "update"]
    assert at_terminal(cluster.server, [BINARY, *words], "n") == 1
    assert client.prefix("/a") == before

    later = dict.fromkeys(("/a/raced-put", "/a/raced-create", "/a/same", "/a/newer"), "later")
    for key, value in later.items():
        client.put(key, value)
    cluster.ctl("del", "/a/raced-delete")
    output = output_of(cluster.server, *words, "--preview-revision", str(preview["PreviewRevision"]), code=1)
    assert output.count("it changed after the preview") == 3
    assert " ".join(output.split()).count("deleted data outside etcd") == 1
    assert client.prefix("/a") == {"/a/changed": "old", "/a/deleted": "old", "/a0": "bad", **later}


def test_keys_get_their_lease_back_or_are_reported(cluster):
    client = cluster.client
    for lease, key in ((1, "/b/alive"), (2, "/b/gone")):
        client.grant(lease)
        client.put_leased([key], lease)
    revision = client.status()["revision"]
    cluster.ctl("del", "--prefix", "/b/")
    client.revoke(2)
    client.put("/b/new", "")
    skipped = cluster.undo("/b/", revision, "--keep-new")["Skipped"]
    assert [(one["Key"], one["SkipReason"]) for one in skipped] == [("/b/gone", "lease-gone")]
    assert set(client.prefix("/b/")) == {"/b/alive", "/b/new"}
    cluster.undo("/b/", revision, "--drop-leases")
    client.revoke(1)
    assert set(client.prefix("/b/")) == {"/b/gone"}


def test_unusable_revisions_are_refused_with_a_next_step(cluster):
    first, _, last = (cluster.client.put("/c/key", value) for value in "123")
    cluster.ctl("compact", last)
    assert "cetcd archive" in cluster.undo("/c/", first, code=3)
    assert "new preview" in cluster.undo("/c/", last, "--preview-revision", first, code=3)
    assert "has not reached" in cluster.undo("/c/", last + 1000, code=3)
    cluster.undo("", last, code=2)
    assert cluster.client.get("/c/key") == "3"


@pytest.mark.variant
@needs_own_members
def test_large_undo_to_a_compacted_time_continues_after_a_crash(cluster):
    server, client = cluster.server, cluster.client
    fill(client, "/d/", 1200, "from the base")
    cetcd(server, "archive", "enable", cluster.id)
    revision = fill(client, "/d/x", 1100, "from the log")
    wanted = client.prefix("/d/")
    # This returns once the archiver has seen the writes.
    cetcd(server, "history", cluster.id, "/d/x000000")
    moment = datetime.datetime.now(datetime.UTC).isoformat()
    cluster.ctl("del", "--prefix", "/d/")
    broken = fill(client, "/d/0005", 300, "stray")
    caught_up(server, cluster.id, "archive", revision=broken)
    cluster.ctl("compact", broken, "--physical")
    preview = cluster.undo("/d/", moment, "--dry-run")
    assert (preview["Revision"], preview["TotalCount"]) == (revision, 2600)

    request = {"InstanceId": cluster.id, "Prefix": "/d/", "Revision": revision, "PreviewRevision": broken}
    assert Sdk(server).extension("UndoEtcdKeys", request)["DoneCount"] == 1000
    server.kill()
    server.start()
    output = output_of(server, "undo", cluster.id, "--prefix", "/d/", "--to", str(revision), "--preview-revision", str(broken))
    assert "2000 of 2600 keys" in output
    assert client.prefix("/d/") == wanted
    assert client.status()["revision"] - broken == 63 + 63 + 38, "16 keys share a revision, and none is written twice"
    assert cluster.undo("/d/", revision)["TotalCount"] == 0


def test_an_undo_that_would_change_nothing_says_so_first(cluster):
    revision = cluster.client.put("/unchanged/a", "good")
    words = ["undo", cluster.id, "--prefix", "/unchanged/", "--to", str(revision)]
    for flags in ([], ["--dry-run"]):
        assert output_of(cluster.server, *words, *flags).startswith("This undo would change nothing: the keys already have")
    cluster.client.put("/unchanged/new", "theirs")
    assert output_of(cluster.server, *words, "--keep-new").startswith("This undo would change nothing: every key")
    assert "would change nothing" not in output_of(cluster.server, *words, "--dry-run")
