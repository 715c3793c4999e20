"""The history index is ready before an accident, stays within its limit, and spares the cluster."""

import contextlib
import os
import random
import re
import shutil
import sqlite3
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from support import archive
from support.command import cetcd, output_of
from support.etcd import Client, _field, _fields, _int_field
from support.moments import Archived, call
from support.production import put_many
from support.progress import caught_up
from support.server import free_port, needs_own_members
from support.source import Source
from support.waiting import until
from support.watched import Watched
from test_attach import served
from test_attach_data_loss import local_source
from test_history import history, put_either

pytestmark = [pytest.mark.variant, needs_own_members]
both_kinds = pytest.mark.parametrize("kind", ["attached", "hosted"])
REFUSED = 3


@pytest.fixture
def archived(version, tmp_path):
    """Starts a server with one archived instance. Returns the server, the instance and a client."""
    with contextlib.ExitStack() as stack:

        def start(kind, **settings):
            server = stack.enter_context(served(**{"CETCD_CONSOLE_KEYS": "write", **settings}))
            if kind == "hosted":
                subject = Archived(server, version, tmp_path)
            else:
                subject = Watched(server, stack.enter_context(local_source(tmp_path / "source", version)), tmp_path)
            return server, subject, stack.enter_context(subject.client())

        yield start


@pytest.fixture
def plain(version, tmp_path):
    """An etcd without TLS, attached as `plain` without an archive."""
    source = Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port()))
    with source, served(CETCD_CONSOLE_KEYS="write") as server, Client(source.urls[0], None) as client:
        instance = cetcd(server, "attach", "plain", "--endpoints", source.urls[0]).strip()
        cetcd(server, "snapshot", "create", instance, "first")
        yield server, instance, source, client


def replays(server):
    return server.log_tail(100_000).count("replaying the archive for history")


def compact(subject, client):
    call(client, "KV/Compact", _int_field(1, subject.put("/compacted", "")))


def delete(client, key, end=""):
    call(client, "KV/DeleteRange", _field(1, key.encode()) + _field(2, end.encode()))


def stored(kind, name, *, is_marked=False, padding=0):
    mark = ',"deletionTimestamp":"2026-01-01T00:00:00Z"' * is_marked
    return f'{{"apiVersion":"v1","kind":"{kind}","metadata":{{"name":"{name}","uid":"{name}"{mark}}},"data":{{"a":"{"x" * padding}"}}}}'


def create_shop(client):
    for name in ("kube-system", "shop"):
        client.put(f"/registry/namespaces/{name}", stored("Namespace", name))
    # The large value is beyond what the index caches.
    for name, padding in (("small", 1), ("large", 100_000)):
        client.put(f"/registry/configmaps/shop/{name}", stored("ConfigMap", name, padding=padding))
    return shop(client)


def shop(client):
    return client.prefix("/registry/configmaps/shop/") | client.prefix("/registry/namespaces/")


def delete_shop(client):
    client.put("/registry/namespaces/shop", stored("Namespace", "shop", is_marked=True))
    for key in ("configmaps/shop/small", "configmaps/shop/large", "namespaces/shop"):
        delete(client, f"/registry/{key}")


def watch(client, first, last):
    """The revision, the key, the value and the previous value of each change below /r/, from etcd's own watch."""
    request = _field(1, _field(1, b"/r/") + _field(2, b"/r0") + _int_field(3, first) + _int_field(6, 1))
    stream, events = client.channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([request]), timeout=60), []
    while not events or events[-1][0] < last:
        for event in (dict(_fields(value)) for number, value in _fields(next(stream)) if number == 11):
            new, old = dict(_fields(event[2])), dict(_fields(event.get(3, b"")))
            value, previous = (pair.get(5, b"").decode() if pair.get(4) else None for pair in (new, old))
            events.append((new[3], new[1].decode(), value, previous))
    stream.cancel()
    return events


def listed(subject, *words):
    changes, after = [], []
    while after is not None:
        page = history(subject.server, subject.id, *words, "--values", "--limit", "200", *after)
        changes += page["Changes"]
        after = page["Next"] and ["--after", page["Next"]]
    return [(one["Revision"], one["Key"], *(one[it] and one[it]["Content"] for it in ("Value", "Previous"))) for one in reversed(changes)]


def write_at_random(client, chance, number, *, may_fail):
    """Unless `may_fail`, every request has an effect, so the log alone shows what happened."""
    key, value, lease = f"/r/{chance.randrange(12):02}", str(number), 1000 + number
    put = _field(1, key.encode())
    if not may_fail or chance.random() < 0.3:
        client.grant(lease)
        client.put_leased([key, f"{key}/a"], lease)
    with contextlib.suppress(grpc.RpcError):
        chance.choice(
            [
                lambda: client.put(key, value),
                lambda: client.swap(key, "", value),
                lambda: put_either(client, key.encode(), b"then"),
                lambda: call(client, "KV/Put", put + _int_field(5, 1)),
                lambda: call(client, "KV/Put", put + _field(2, value.encode()) + _int_field(6, 1)),
                lambda: call(client, "KV/Put", put + _field(2, value.encode()) + _int_field(3, lease)),
                lambda: client.revoke(lease),
                lambda: delete(client, key),
                lambda: delete(client, key, "/r/12"),
            ]
        )()


@pytest.mark.parametrize(("kind", "may_fail"), [("attached", True), ("hosted", True), ("hosted", False)])
def test_history_and_undo_equal_an_independent_watch(archived, kind, may_fail):
    server, subject, client = archived(kind)
    # The second timeline's base has the previous values of the first changes.
    cetcd(server, "archive", "disable", subject.id)
    first = [client.put(f"/r/{number:02}", f"base {number}") for number in range(12)][-1] + 1
    archive.enable(server, subject.id)
    chance, states = random.Random(os.environ["CETCD_TEST_SEED"]), {}
    for number in range(240):
        write_at_random(client, chance, number, may_fail=may_fail)
        if number % 80 == 40:
            states[client.status()["revision"]] = client.prefix("/r/")
            history(server, subject.id, "/r/00")
    expected = watch(client, first, subject.put("/r/end", "1"))
    assert listed(subject, "--prefix", "/r/") == expected
    assert replays(server) == 0

    compact(subject, client)
    shutil.rmtree(server.data_dir / "history")
    assert listed(subject, "--prefix", "/r/") == expected
    assert replays(server) == (kind == "hosted" and may_fail)
    for revision, keys in states.items():
        cetcd(server, "undo", subject.id, "--prefix", "/r/", "--to", str(revision), "--drop-leases", "--allow", "live-lease", "--yes")
        assert client.prefix("/r/") == keys


@both_kinds
def test_the_index_is_ready_without_a_query_or_a_replay(archived, kind):
    server, subject, client = archived(kind)
    former = server.data_dir / "history" / subject.id / "index-1.db"
    before = create_shop(client)
    delete_shop(client)
    compact(subject, client)
    server.stop()
    shutil.rmtree(former.parent, ignore_errors=True)
    former.parent.mkdir(parents=True)
    former.write_text("an earlier format")
    server.start()
    revision = [client.put("/registry/leases/nodes/a", str(number)) for number in range(1000)][-1]
    caught_up(server, subject.id, "index", revision=revision)
    assert not former.exists()

    compact(subject, client)
    server.kill()
    server.start()
    assert [value is None for _, _, value, _ in listed(subject, "--namespace", "shop")] == [False] * 4 + [True] * 3
    cetcd(server, "undo", subject.id, "--namespace", "shop", "--yes")
    assert (shop(client), replays(server)) == (before, 0)


def test_an_idle_instance_costs_no_indexing(archived):
    server, subject, _ = archived("hosted")
    revision = subject.put("/k", "1")
    caught_up(server, subject.id, "index", revision=revision)
    folder = server.data_dir / "history" / subject.id
    time.sleep(3)
    shutil.rmtree(folder)
    # Longer than the background collects changes. Any run would create the index again.
    time.sleep(35)
    assert not folder.exists()


def test_nothing_is_indexed_if_keys_are_off(archived):
    server, subject, _ = archived("hosted", CETCD_CONSOLE_KEYS="off")
    subject.put("/k", "1")
    cetcd(server, "history", subject.id, "/k", code=REFUSED)
    time.sleep(6)
    assert not (server.data_dir / "history").exists()


def test_undo_ends_although_every_replay_finishes_behind(archived):
    server, subject, client = archived("hosted")
    before, stop, comparing = create_shop(client), threading.Event(), threading.Event()

    def keep_ahead():
        while not stop.wait(0.02):
            # Only etcd knows the effects of a nested transaction, and they are compacted at once.
            call(client, "KV/Txn", _field(2, _field(4, _field(2, _field(2, _field(1, b"/nested"))))))
            if not comparing.is_set():
                call(client, "KV/Compact", _int_field(1, client.put("/busy", "")))

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(keep_ahead)
        try:
            until("the background has replayed", lambda: replays(server), 60)
            delete_shop(client)
            assert len(history(server, subject.id, "--namespace", "shop", "--deleted")["Changes"]) == 4, "three keys and a mark"
            request = {"InstanceId": subject.id, "Namespace": "shop"}
            with contextlib.closing(sqlite3.connect(server.data_dir / "history" / subject.id / "index-2.db", timeout=60)) as slow:
                slow.execute("BEGIN IMMEDIATE")
                waiting = subject.api.extension("DescribeEtcdUndo", request)
            assert waiting["Preparing"]
            assert waiting["Progress"]["Step"]
            client.put("/registry/namespaces/shop", stored("Namespace", "later"))
            delete(client, "/registry/namespaces/shop")
            comparing.set()
            preview = until("it is ready", lambda: (it := subject.api.extension("DescribeEtcdUndo", request))["Summary"] and it, 120)
            assert len(preview["Changes"]) == 3, "the deletion after the first request is not meant"
            pinned = {name: preview[name] for name in ("Revision", "PreviewRevision")}
            subject.api.extension("UndoEtcdKeys", request | pinned)
        finally:
            stop.set()
    writer.result()
    assert shop(client) == before


@both_kinds
def test_routine_writes_go_first_and_a_shortened_history_is_reported(archived, kind):
    server, subject, client = archived(kind, CETCD_LIMITS_HISTORY_MIB="16")
    before = create_shop(client)
    delete_shop(client)
    for number in range(1800):
        put_many(client, "/registry/leases/nodes/", 125, str(number).encode())
    compact(subject, client)
    found = history(server, subject.id, "--namespace", "shop")
    assert len(found["Changes"]) == 7
    assert "Routine writes" in " ".join(found["Coverage"]["Warnings"])
    assert history(server, subject.id, "/registry/leases/nodes/7", "--values")["Changes"][0]["Previous"]["Content"] == "1798"
    assert "/registry/leases/" in cetcd(server, "top", subject.id, "--keys")
    assert "history_mib" not in output_of(server, "status", subject.id)
    cetcd(server, "undo", subject.id, "--namespace", "shop", "--yes")
    assert shop(client) == before

    for number in range(20):
        put_many(client, f"/long/{'k' * 400}/{number}/", 1000)
        delete(client, "/long/", "/long0")
    compact(subject, client)
    assert "are missing" in " ".join(history(server, subject.id, "--namespace", "shop")["Coverage"]["Warnings"])
    until("the status reports it", lambda: "history_mib" in output_of(server, "status", subject.id))
    assert "history_mib" in output_of(server, "undo", subject.id, "--namespace", "shop", "--yes", code=REFUSED)


@pytest.mark.parametrize("has_archive", [False, True])
def test_a_preview_asks_the_cluster_only_for_its_scope(plain, has_archive):
    server, instance, source, client = plain
    if has_archive:
        archive.enable(server, instance)
    create_shop(client)
    delete(client, "/registry/configmaps/shop/small")
    for folder in ("configmaps", "example.com/widgets"):
        client.put(f"/registry/{folder}/other/kept", stored("Other", "kept"))
        for _ in range(20):
            client.put(f"/registry/{folder}/other/a", stored("Other", "a", padding=1_000_000))
            delete(client, f"/registry/{folder}/other/a")
    if has_archive:
        archive.archived(server, instance, client.status()["revision"])

    # A fingerprint reads the large writes too. A start takes one, and none follows while the revision stays.
    server.stop()
    server.start()
    caught_up(server, instance, "fingerprint", revision=client.status()["revision"])

    def sent():
        with urllib.request.urlopen(f"{source.urls[0]}/metrics", timeout=10) as response:
            return float(re.search(r"^etcd_network_client_grpc_sent_bytes_total (\S+)", response.read().decode(), re.MULTILINE)[1])

    before = sent()
    assert cetcd(server, "undo", instance, "--namespace", "shop", "--dry-run", "-o", "json")["TotalCount"] == 1
    assert len(cetcd(server, "history", instance, "--namespace", "shop", "-o", "json")["Changes"]) == 4
    assert sent() - before < 1_000_000


def test_etcd_gives_the_changes_that_the_archive_lacks(plain):
    server, instance, _, client = plain
    client.put("/early", "1")
    delete(client, "/early")
    archive.enable(server, instance)
    assert [one["Operation"] for one in history(server, instance, "/early")["Changes"]] == ["delete", "put"]
    cetcd(server, "undo", instance, "/early", "--deleted", "--yes")
    assert client.get("/early") == "1"

    revisions = [client.put("/k", "archived") for _ in range(2)]
    cetcd(server, "archive", "disable", instance)
    revisions += [client.put("/k", "later") for _ in range(3)]
    changes, after = [], []
    while after is not None:
        page = cetcd(server, "history", instance, "/k", "--limit", "2", *after, "-o", "json")
        changes += [(one["Revision"], bool(one["Time"])) for one in page["Changes"]]
        after = page["Next"] and ["--after", page["Next"]]
    assert changes[::-1] == [(revision, revision in revisions[:2]) for revision in revisions]
