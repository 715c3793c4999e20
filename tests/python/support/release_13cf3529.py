"""Makes fixtures/release-13cf3529.tar.xz: a watched archive, history indexes, an interrupted undo and etcd options.

Run with that release's binary: `CETCD_BIN=... python -m support.release_13cf3529 FILE` in tests/python.
"""

import json
import sys

from . import archive, processes
from .clients import Sdk
from .command import cetcd
from .earlier import LONG_LIVED, VERSION, pack
from .etcd import Client, etcdctl
from .imports import keys_of
from .life import quiet
from .load import fill
from .members import made
from .server import NO_RATE_LIMIT, VERSIONS, Server
from .source import Source
from .waiting import until

# The other fixtures use the blocks 250 to 254 of 127.0.0.0/8, and other tests use 16 to 249.
SETTINGS = {"CETCD_RUNTIME_ADDRESS_BLOCK": "15", "CETCD_CONSOLE_KEYS": "write", **NO_RATE_LIMIT}
FACTS = "facts.json"
OPTIONS = {"log-level": "warn", "max-concurrent-streams": "500", "metrics": "extensive"}
LOST_KEYS, LOST_VALUE = 2500, "only in the plan"


def source_of(server):
    """The attached cluster. It has no certificates, which would expire."""
    return Source(server.home / "source", VERSION, ["127.250.0.2"], tls=False)


def changes(server, name, count):
    """The history of /app/, once it has that many changes."""

    def complete():
        found = cetcd(server, "history", name, "--prefix", "/app/", "--values", "-o", "json")["Changes"]
        return len(found) >= count and found

    return until(f"the history of {name} is indexed", complete, 120)


def make(file):
    server = Server({**LONG_LIVED, **SETTINGS})
    try:
        # Keeps the user's cache directory out of the archive.
        (server.home / "versions").mkdir()
        (server.home / "versions" / VERSION).symlink_to(VERSIONS / VERSION)
        server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(server.home / "versions")
        with source_of(server) as source:
            attached = cetcd(server.start(), "attach", "attached", "--endpoints", source.urls[0]).strip()
            hosted, etcd, certificates = made(server, VERSION, server.home, 1, name="hosted")
            cetcd(server, "settings", hosted, *(f"--option={name}={value}" for name, value in OPTIONS.items()))
            facts = {
                "undo": _interrupted_undo(server, hosted, etcd["Endpoint"], certificates),
                "attached": _history(server, attached, source.urls[0], None),
                "hosted": _history(server, hosted, etcd["Endpoint"], certificates),
            }
            server.stop()
        (source.folder / "node-0.log").unlink()
        (server.home / FACTS).write_text(json.dumps(facts, indent=1))
        pack(server, file, FACTS, "source", "credentials")
    finally:
        processes.end_all(server.data_dir)
        server.end()


def _interrupted_undo(server, instance, endpoint, certificates):
    """Returns the request that continues an undo. The archive starts later, so only the plan has the remaining keys."""
    api = Sdk(server)
    quiet(api, instance)
    with Client(endpoint, certificates) as client:
        target = fill(client, "/lost/", LOST_KEYS, LOST_VALUE)
        etcdctl(VERSION, endpoint, certificates, "del", "--prefix", "/lost/")
        request = {"InstanceId": instance, "Prefix": "/lost/", "Revision": target, "PreviewRevision": target + 1}
        batch = until("the first batch is written", lambda: (one := api.extension("UndoEtcdKeys", request))["DoneCount"] and one)
        etcdctl(VERSION, endpoint, certificates, "compact", str(client.status()["revision"]), "--physical")
    return {**request, "After": batch["Next"]}


def _history(server, instance, endpoint, certificates):
    """Archives, indexes and compacts four changes. One deleted value is only in the base."""
    with Client(endpoint, certificates) as client:
        client.put("/app/old", "in the base")
        archive.enable(server, instance)
        client.put("/app/new", "first")
        client.put("/app/new", "second")
        revision, keys = keys_of(VERSION, endpoint, certificates)
        etcdctl(VERSION, endpoint, certificates, "del", "--prefix", "/app/")
        last = client.put("/marker", "")
    archive.archived(server, instance, last)
    etcdctl(VERSION, endpoint, certificates, "compact", str(last), "--physical")
    return {"id": instance, "endpoint": endpoint, "revision": revision, "keys": keys, "changes": changes(server, instance, 4)}


if __name__ == "__main__":
    make(sys.argv[1])
