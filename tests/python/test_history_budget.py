"""The history budget of new instances."""

import contextlib
import json
import re
import sqlite3

import pytest
from support import archive
from support.ageing import Instance
from support.life import DEFAULT_POLICY
from support.server import needs_own_members
from support.shifted_clock import HOUR, ShiftedServer
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600)]


@pytest.fixture
def server():
    with ShiftedServer(12 * HOUR, {"CETCD_CONSOLE_KEYS": "write"}) as server:
        yield server.start()


def costly(server, version, name="shop"):
    """An instance without backups, whose revision 2 is followed by 80 MB of history."""
    instance = Instance(server, version, name)
    instance.run("backup-policy delete", DEFAULT_POLICY)
    assert instance.client.put("/config", "first") == 2
    instance.client.put("/config", "second")
    instance.overwrite(400, 200_000, keys=2)
    instance.observed()
    return instance


def let_pass(instance, seconds):
    instance.server.clock.advance(seconds)
    instance.observed()


def eventually(instance, what, holds):
    """Waits while minutes pass, because the history is measured once a minute."""
    return until(what, lambda: let_pass(instance, 60) or holds(), 120)


def has_budget(server, name):
    return server.cetcd("settings", name, "-o", "json")["HistoryBudget"]


def test_old_history_is_compacted_and_stays_in_the_named_snapshot(server, version):
    shop = costly(server, version)
    let_pass(shop, 2 * HOUR)
    assert shop.has(2), "no backup has it"

    recent = shop.client.put("/recent", "")
    shop.overwrite(200, 200_000, keys=2)
    let_pass(shop, 120)
    shop.run("snapshot create", "kept")
    until("the compaction is reported", lambda: "The snapshot kept has them" in shop.run("events"), 180)
    assert not shop.has(2) and shop.has(recent)

    assert "--from-snapshot kept --to REVISION" in " ".join(shop.json("history")["Coverage"]["Warnings"])
    assert "--from-snapshot kept --to 2" in shop.run("undo", "/config", "--to", "2", "--yes", code=3)
    shop.run("undo", "/config", "--from-snapshot", "kept", "--to", "2", "--yes")
    assert shop.client.get("/config") == "first"


@pytest.mark.variant
def test_undo_of_a_compacted_deletion_leads_to_its_snapshot(server, version):
    shop = Instance(server, version, "shop")
    shop.run("backup-policy delete", DEFAULT_POLICY)
    shop.client.put("/app/unwanted", "")
    shop.client.delete("/app/unwanted")
    wanted = {f"/app/{number}": "value" for number in range(3)}
    for key, value in wanted.items():
        shop.client.put(key, value)
    shop.run("kv del", "/app/", "--prefix", "--yes")
    shop.overwrite(400, 200_000, keys=2)
    shop.observed()
    let_pass(shop, 2 * HOUR)
    shop.run("snapshot create", "kept")
    until("the compaction is reported", lambda: "The snapshot kept has them" in shop.run("events"), 180)
    shop.run("snapshot create", "newer")

    assert "No such deletion" in shop.run("undo", "/never", "--deleted", "--yes", code=3)
    for selection in (("/app/0",), ("--prefix", "/app/")):
        refusal = shop.run("undo", *selection, "--deleted", "--yes", code=3)
        said = shop.run("undo", *selection, "--deleted", "--yes", *re.search(r"`(--from-snapshot [^`]+)`", refusal)[1].split())
        assert "nothing to change" not in said.lower()
    assert shop.client.prefix("/app/") == wanted


@pytest.mark.variant
def test_setting_the_clock_ages_nothing_and_a_restart_forgets_nothing(server, version):
    shop = costly(server, version)
    shop.run("snapshot create", "kept")
    let_pass(shop, HOUR // 4)
    server.clock.set_forward(3 * HOUR)
    let_pass(shop, 120)
    assert shop.has(2)

    server.stop()
    server.clock.advance(HOUR)
    server.start()
    until("the history is compacted", lambda: not shop.has(2), 120)


@pytest.mark.variant
def test_archive_alone_lets_the_budget_compact(server, version):
    # The archiver keeps the real time, so only the uptime is shifted.
    server.clock.set_forward(server.clock.behind)
    shop = Instance(server, version, "shop")
    shop.run("backup-policy delete", DEFAULT_POLICY)
    archive.enable(server, shop.id)
    first = shop.client.put("/config", "first")
    shop.client.delete("/config")
    shop.overwrite(400, 200_000, keys=2)
    archive.archived(server, shop.id, shop.client.status()["revision"])
    shop.observed()
    server.clock.add_uptime(HOUR // 4)
    shop.observed()

    # The budget relies on the last listing of the archive, and a start lists it again.
    server.stop()
    server.clock.add_uptime(HOUR)
    server.start()
    until("the compaction is reported", lambda: "The archive has them" in shop.run("events"), 180)
    assert not shop.has(first)
    shop.run("undo", "/config", "--to", str(first), "--yes")
    assert shop.client.get("/config") == "first"


@pytest.mark.variant
def test_explicit_setting_wins_and_copies_inherit_it(server, version):
    shop = costly(server, version)
    shop.run("snapshot create", "kept")
    shop.run("snapshot restore", "kept", "--new", "bounded")
    shop.run("settings", "--keep-history", "all")
    shop.run("snapshot restore", "kept", "--new", "whole")
    assert [has_budget(server, name) for name in ("shop", "bounded", "whole")] == [False, True, False]

    for _ in range(3):
        let_pass(shop, HOUR)
    assert shop.has(2) and not shop.problem("HistoryBounded")


def test_stored_instance_keeps_its_history_and_a_new_one_gets_the_budget(server, version):
    shop = costly(server, version)

    # The store as releases before 0.5.0 wrote it.
    server.stop()
    with contextlib.closing(sqlite3.connect(server.data_dir / "cetcd.db")) as store, store:
        key, text = store.execute("SELECT key, value FROM entries WHERE key = ?", [f"/instances/{shop.id}"]).fetchone()
        record = json.loads(text)
        del record["spec"]["kept_history"]
        store.execute("UPDATE entries SET value = ? WHERE key = ?", [json.dumps(record).encode(), key])
    server.start()

    shop.run("snapshot create", "kept")
    let_pass(shop, 2 * HOUR)
    notice = eventually(shop, "the notice appears", lambda: shop.problem("HistoryBounded"))
    assert f"cetcd settings {shop.id} --keep-history auto" in notice["Advice"]
    assert shop.has(2) and not has_budget(server, "shop")

    server.cetcd("create", "later", "--size", "1", "--version", version)
    assert has_budget(server, "later")

    shop.run("settings", "--keep-history", "auto")
    eventually(shop, "the advice works", lambda: not shop.has(2) and not shop.problem("HistoryBounded"))
