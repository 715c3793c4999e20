"""Makes fixtures/release-dffe2377.tar.xz: an attached, a hibernated and an imported instance, and encrypted store copies.

Run with that release's binary: `CETCD_BIN=... python -m support.release_dffe2377 FILE` in tests/python.
"""

import json
import sys

from . import processes
from .changes import until_idle
from .clients import Sdk
from .command import cetcd
from .earlier import KEYS, LONG_LIVED, VERSION, pack
from .etcd import Client
from .imports import keys_of
from .members import made
from .server import VERSIONS, Server
from .source import Source

# The other fixtures use the blocks 252 and 253 of 127.0.0.0/8, and other tests stay below 250.
SETTINGS = {"CETCD_RUNTIME_ADDRESS_BLOCK": "251", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}
SOURCE_HOST = "127.250.0.1"
FACTS = "facts.json"
USER, PASSWORD = "backup", "backup-of-the-fixture"


def source_of(server):
    """The attached cluster. It has a password and no certificates, which would expire."""
    return Source(server.home / "source", VERSION, [SOURCE_HOST], tls=False)


def make(archive):
    server = Server({**LONG_LIVED, **SETTINGS})
    try:
        # Keeps the user's cache directory out of the archive.
        (server.home / "versions").mkdir()
        (server.home / "versions" / VERSION).symlink_to(VERSIONS / VERSION)
        server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(server.home / "versions")
        with source_of(server) as source:
            facts = _instances(server.start(), source)
            server.stop()
        (source.folder / "node-0.log").unlink()
        (server.home / FACTS).write_text(json.dumps(facts, indent=1))
        pack(server, archive, FACTS, "source", "credentials")
    finally:
        processes.end_all(server.data_dir)
        server.end()


def _fill(endpoint, certificates):
    with Client(endpoint, certificates) as client:
        for key, value in KEYS.items():
            client.put(key, value)


def _instances(server, source):
    """Each instance has KEYS and the snapshot `before`. Returns the facts that the tests compare."""
    _fill(source.urls[0], None)
    source_keys = keys_of(VERSION, source.urls[0])
    source.etcdctl("snapshot", "save", server.home / "saved.db")
    cetcd(server, "snapshot", "import", "saved.db", "--new", "imported", "--size", "1", "--version", VERSION)
    source.enable_auth(USER, PASSWORD)
    cetcd(server, "attach", "attached", "--endpoints", source.urls[0], ETCDCTL_USER=f"{USER}:{PASSWORD}")
    _, etcd, certificates = made(server, VERSION, server.home, 3, name="hibernated")
    _fill(etcd["Endpoint"], certificates)
    ids = {one["Name"]: one["InstanceId"] for one in cetcd(server, "list", "-o", "json")}
    for name in ids:
        cetcd(server, "snapshot", "create", name, "before")
        cetcd(server, "snapshot", "prove", name, "before")
    until_idle(Sdk(server), ids["hibernated"])
    cetcd(server, "hibernate", "hibernated")
    return {
        "instances": ids,
        "source": source_keys,
        "endpoint": etcd["Endpoint"],
        "snapshots": {name: cetcd(server, "snapshot", "list", name, "-o", "json") for name in ids},
    }


if __name__ == "__main__":
    make(sys.argv[1])
