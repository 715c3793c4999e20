"""Everything that release 2edcf47b stored still opens: a final snapshot, quarantined data, and the record of an import."""

import json
from pathlib import Path

import pytest
from support.command import cetcd
from support.deletions import deleted, restored_value
from support.earlier import VERSION, Earlier
from support.release_2edcf47b import FACTS, SETTINGS
from support.server import installed, needs_own_members
from support.store import edit, keys_in_store
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(300)]
ARCHIVE = Path(__file__).parent / "fixtures/release-2edcf47b.tar.xz"
CENTURY = 36500


def test_deleted_instances_outlast_their_stored_expiry_and_the_import_can_be_undone():
    installed(VERSION)
    with Earlier(ARCHIVE, SETTINGS) as server:
        facts = json.loads((server.home / FACTS).read_text())
        saved, blocked, orders = facts["saved"], facts["blocked"], facts["id"]
        edit(server, f"/archives/{orders}", lambda record: record.update(retention_days=CENTURY))
        edit(server, f"/instances/{orders}", lambda record: record["spec"].update(archive_days=CENTURY))
        for key in (*keys_in_store(server, f"/snapshots/{saved}/final-"), f"/kept-data/{blocked}"):
            edit(server, key, lambda record: record.update(expires_at="2020-01-01T00:00:00Z"))
        server.start()

        assert restored_value(server, saved, "k") == "v"
        assert "--accept-loss" in cetcd(server, "restore", blocked, "--at=latest", "--new=stale", code=3)
        folder = server.data_dir / "runtime/aside" / blocked / Path(deleted(server, blocked)["QuarantinedIn"]).name
        cetcd(server, "import", str(folder), "--new=rescued", "--size=1", "--yes")
        assert cetcd(server, "kv", "get", "rescued", "k") == "only in quarantine"

        until("the cluster serves", lambda: cetcd(server, "get", "orders", "-o", "json")["Status"] == "running", 60)
        cetcd(server, *facts["undo"], "--yes")
        assert cetcd(server, "ctl", "orders", "--", "get", "--prefix", "/config/").splitlines() == ["/config/a", "before the import"]
