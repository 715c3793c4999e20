"""Makes fixtures/release-2edcf47b.tar.xz: a final snapshot, the quarantined data of a deletion, and an import of keys.

Run with that release's binary: `CETCD_BIN=... python -m support.release_2edcf47b FILE` in tests/python.
The binary must be named `cetcd`.
"""

import json
import re
import sys
from pathlib import Path

from . import archive, processes
from .command import cetcd, output_of
from .deletions import blocked_storage, create
from .earlier import LONG_LIVED, VERSION, pack
from .release_cac095d1 import Instance
from .server import NO_RATE_LIMIT, VERSIONS, Server

HOME = Path("/tmp/cetcd-fixture")
SETTINGS = {"CETCD_RUNTIME_ADDRESS_BLOCK": "10", **NO_RATE_LIMIT}
FACTS = "facts.json"


def make(file: str) -> None:
    server = Server({**LONG_LIVED, **SETTINGS})
    try:
        server.home = server.home.rename(HOME)
        server.data_dir, server.log, server.config = (HOME / path.name for path in (server.data_dir, server.log, server.config))
        # Keeps the user's cache directory out of the archive.
        (HOME / "versions").mkdir()
        (HOME / "versions" / VERSION).symlink_to(VERSIONS / VERSION)
        server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(HOME / "versions")
        server.start()

        facts = {"saved": create(server, VERSION, "saved"), "blocked": create(server, VERSION, "blocked")}
        cetcd(server, "delete", "saved")
        cetcd(server, "snapshot", "create", "blocked", "earlier")
        cetcd(server, "kv", "put", "blocked", "k", "only in quarantine")

        orders = Instance(server, "orders")
        archive.enable(server, orders.id)
        orders.put("before the import", "/config/a")
        (HOME / "keys.json").write_text(json.dumps({"/config/a": "imported", "/config/b": "imported"}))
        printed = output_of(server, "kv", "import", "orders", "keys.json", "--yes")
        facts |= {**orders.facts, "undo": re.search(r"cetcd (undo [^`\n]+)", printed)[1].split()}
        archive.archived(server, orders.id, orders.put("later", "/other"))

        with blocked_storage(server, facts["blocked"]):
            cetcd(server, "delete", "blocked")
        (HOME / FACTS).write_text(json.dumps(facts, indent=1))
        pack(server, file, FACTS)
    finally:
        processes.end_all(server.data_dir)
        server.end()


if __name__ == "__main__":
    make(sys.argv[1])
