"""An undo writes plain keys in transactions, and history lists restores and repeats long lists."""

import contextlib
import itertools
import threading

import pytest
from support import archive
from support.command import cetcd, output_of
from support.etcd import Client, _field
from support.load import fill
from support.members import made
from support.moments import call
from support.server import free_port, needs_own_members, server_fixture
from support.source import Source
from support.undo import reversal
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant]

server = server_fixture({"CETCD_CONSOLE_KEYS": "write", "CETCD_EXTERNAL_ALLOWED_NETWORKS": "127.0.0.0/8"}, scope="module")


@pytest.fixture
def hosted(server, version, tmp_path):
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    with Client(etcd["Endpoint"], certificates) as client:
        yield instance, client
    cetcd(server, "delete", instance)


def delete_folder(client, folder):
    call(client, "KV/DeleteRange", _field(1, folder.encode()) + _field(2, f"{folder[:-1]}0".encode()))
    return client.status()["revision"]


def history(server, instance, *words):
    return cetcd(server, "history", instance, *words, "-o", "json")


@pytest.mark.parametrize("is_archived", [False, True])
def test_batched_undo_is_one_line_and_its_reversal_reports_deletions(server, hosted, is_archived):
    instance, client = hosted
    if is_archived:
        archive.enable(server, instance)
    target = fill(client, "/a/", 200, "value")
    wanted = client.prefix("/a/")
    deletion = delete_folder(client, "/a/")

    output = output_of(server, "undo", instance, "--prefix", "/a/", "--deleted")
    assert "Put back 200 of 200 keys." in output
    assert (client.prefix("/a/"), client.status()["revision"]) == (wanted, deletion + 13)
    line, earlier, *_ = history(server, instance)["Changes"]
    assert line["Summary"] == f"undo to revision {target}: created 200 keys in /a/"
    assert earlier["Summary"] == "deleted 200 keys in /a/"

    client.put("/a/000007", "theirs")
    said = output_of(server, *reversal(output))
    assert "Deleted 199 of 199 keys." in said and "Put back" not in said
    assert client.prefix("/a/") == {"/a/000007": "theirs"}


def test_lagging_watcher_with_default_limits_gets_every_key(server, hosted):
    instance, client = hosted
    keys = 6000
    fill(client, "/w/", keys, "x" * 900)
    deletion = delete_folder(client, "/w/")
    cetcd(server, "undo", instance, "--prefix", "/w/", "--deleted")

    # The values exceed the 4 MiB that this client accepts in one message.
    calls = []
    timeout = threading.Timer(120, lambda: calls[0].cancel())
    timeout.start()
    try:
        with contextlib.closing(client.watch("/w/", deletion + 1, calls)) as events:
            seen = {key for _, key, _ in itertools.islice(events, keys)}
    finally:
        timeout.cancel()
        for running in calls:
            running.cancel()
    assert len(seen) == keys


@pytest.mark.parametrize("limit", ["--max-txn-ops=3", "--max-request-bytes=1024"])
def test_undo_finds_the_limits_of_an_attached_cluster(server, version, tmp_path, limit):
    source = Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port()), flags=(limit,))
    server.on_exit.enter_context(source)
    instance = cetcd(server, "attach", f"limited-{free_port()}", "--endpoints", source.urls[0]).strip()
    with Client(source.urls[0], None) as client:
        target = [client.put(f"/l/{number}", "x" * 200) for number in range(50)][-1]
        wanted = client.prefix("/l/")
        deletion = delete_folder(client, "/l/")
        cetcd(server, "undo", instance, "--prefix", "/l/", "--to", str(target))
        assert client.prefix("/l/") == wanted
        assert client.status()["revision"] - deletion < 50


def test_repeated_long_list_follows_later_writes(server, hosted):
    instance, client = hosted
    archive.enable(server, instance)
    fill(client, "/many/", 12_000, "value")
    archive.archived(server, instance, delete_folder(client, "/many/"))
    first = history(server, instance)
    assert history(server, instance)["Changes"] == first["Changes"]

    client.grant(7)
    client.put_leased(["/session"], 7)
    archive.archived(server, instance, client.status()["revision"])
    again = history(server, instance)
    assert (again["Changes"], again["HiddenCount"]) == (first["Changes"], first["HiddenCount"] + 1)

    archive.archived(server, instance, client.put("/later", "1"))
    assert history(server, instance)["Changes"][0]["Summary"] == "created /later"


def test_restore_has_a_row_and_a_rolled_back_revision_can_be_restored(server, hosted):
    instance, client = hosted
    archive.enable(server, instance)
    kept = client.put("/kept/a", "1")
    lost = client.put("/lost/a", "1")
    archive.archived(server, instance, lost)

    def restore(revision, timelines):
        cetcd(server, "restore", instance, "--revision", str(revision), "--replace")
        archive.wait(server, instance, "a new timeline", lambda found: len({span["Timeline"] for span in found["Spans"]}) == timelines)
        until("the client has reconnected", client.answers)
        return history(server, instance)

    listed = restore(kept, 2)
    assert [one["Summary"] for one in listed["Changes"]] == ["rolled back: created /lost/a", "created /kept/a"]
    assert [(one["Position"], one["Revision"]) for one in listed["Restores"]] == [(0, kept)]
    assert [one["RolledBack"] for one in history(server, instance, "/lost/a")["Changes"]] == [True]
    row = cetcd(server, "history", instance).splitlines()[1]
    assert row.startswith("-") and "cannot be undone" in row

    listed = restore(lost, 3)
    assert client.prefix("/") == {"/kept/a": "1", "/lost/a": "1"}
    assert [one["RolledBack"] for one in listed["Changes"]] == [False, False]
    assert [one["Revision"] for one in listed["Restores"]] == [lost, kept]


def test_undo_keeps_its_label_after_a_restore(server, hosted):
    instance, client = hosted
    archive.enable(server, instance)
    target = fill(client, "/a/", 200, "value")
    delete_folder(client, "/a/")
    cetcd(server, "undo", instance, "--prefix", "/a/", "--to", str(target))
    kept = client.put("/kept", "1")
    archive.archived(server, instance, client.put("/lost", "1"))

    cetcd(server, "restore", instance, "--revision", str(kept), "--replace")
    archive.wait(server, instance, "a new timeline", lambda found: len({span["Timeline"] for span in found["Spans"]}) == 2)
    until("the client has reconnected", client.answers)

    summaries = [one["Summary"] for one in history(server, instance)["Changes"]]
    assert f"undo to revision {target}: created 200 keys in /a/" in summaries
