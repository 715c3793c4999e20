"""Makes fixtures/release-b9bbc185.tar.xz: a moved service with its backup folder, four kinds of instance, users and an undo.

Run with that release's binary: `CETCD_BIN=... python -m support.release_b9bbc185 FILE` in tests/python.
The binary must be named `cetcd`. Run it as root in a container with writable cgroups and no network adapters.
"""

import json
import shutil
import sys
from pathlib import Path
from typing import Any

from . import archive, processes
from .clients import Sdk
from .clones import PATIENCE, moving
from .command import cetcd
from .earlier import LONG_LIVED, VERSION, pack
from .etcd import Client, etcdctl, write_credentials
from .life import wait_until_gone
from .release_1114dc76 import HOME, OWNERSHIP, callers, stored
from .release_cac095d1 import Instance
from .server import NO_RATE_LIMIT, VERSIONS, Server
from .waiting import until

# The records and the encrypted copies of the store name this path, so a test must provide the folder there.
BUCKET = Path("/tmp/cetcd-fixture-b9bbc185")
SETTINGS = {"CETCD_RUNTIME_ADDRESS_BLOCK": "11", "CETCD_BACKUP_URL": str(BUCKET), "CETCD_BACKUP_MACHINE": "second", **NO_RATE_LIMIT}
FACTS = "facts.json"
ROOT_PASSWORD = {"CETCD_ROOT_PASSWORD": "root-of-the-fixture"}
ARCHIVED = ["orders", "moved", "deleted"]
LATE_KEYS = {f"/late/{number}": "written on the old host" for number in range(5)}
# Commands whose output later releases must reproduce.
LISTINGS = [
    "access user list",
    "access group list",
    "access policy show orders-only",
    "auth user list guarded",
    "auth role list guarded",
    "backup-policy list guarded",
    "settings orders",
    "settings guarded",
]


def keys(server: Server, name: str) -> list[dict[str, Any]]:
    """Returns every key with its value, revisions and version."""
    answer = cetcd(server, "ctl", name, "--", "get", "", "--prefix", "-w", "json", **ROOT_PASSWORD)
    return list(answer["kvs"])


def changes(server: Server) -> list[dict[str, Any]]:
    """Returns the list of changes of `orders`."""
    return list(cetcd(server, "history", "orders", "-o", "json")["Changes"])


def make(file: str) -> None:
    server = Server({**LONG_LIVED, **SETTINGS, "CETCD_BACKUP_MACHINE": "first"})
    try:
        server.home = server.home.rename(HOME)
        server.data_dir, server.log, server.config = (HOME / path.name for path in (server.data_dir, server.log, server.config))
        BUCKET.mkdir()
        # Keeps the user's cache directory out of the archive.
        (HOME / "versions").mkdir()
        (HOME / "versions" / VERSION).symlink_to(VERSIONS / VERSION)
        server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(HOME / "versions")
        server.start()
        assert not stored(server, OWNERSHIP)["machine"]["adapters"], "the fixture would name this machine: use a container"

        orders, moved, deleted = (Instance(server, name) for name in ARCHIVED)
        for instance in (orders, moved, deleted):
            archive.enable(server, instance.id)
        facts = {"users": _users(server, orders), "guarded": _guarded(server)}
        _limit_and_revoke(orders)
        _undo_a_deletion(orders, facts["users"]["alice"])
        _delete(deleted)
        _move_with_overlap(moved)

        facts |= {"orders": orders.facts, "moved": moved.facts, "deleted": deleted.facts}
        facts["outputs"] = {command: cetcd(server, *command.split(), "-o", "json") for command in LISTINGS}
        (HOME / FACTS).write_text(json.dumps(facts, indent=1))
        _pack(server, file)
    finally:
        processes.end_all(server.data_dir)
        server.end()
        shutil.rmtree(BUCKET, ignore_errors=True)


def _users(server: Server, orders: Instance) -> dict[str, Any]:
    """Alice may do anything with `orders`. Bob's group may read the keys of every instance. Returns their key pairs."""
    statement = {"effect": "allow", "action": "cetcd:*", "resource": f"qcs::cetcd:::instance/{orders.id}"}
    (HOME / "policy.json").write_text(json.dumps({"version": "2.0", "statement": [statement]}))
    cetcd(server, "access", "policy", "write", "orders-only", "policy.json")
    users = {
        "alice": cetcd(server, "access", "user", "create", "alice", "--policy", "orders-only", "-o", "json"),
        "bob": cetcd(server, "access", "user", "create", "bob", "-o", "json"),
    }
    cetcd(server, "access", "group", "create", "readers", "--policy", "QcloudCetcdKeyReadOnlyAccess", "--user", "bob")
    return {name: {"TENCENTCLOUD_SECRET_ID": one["SecretId"], "TENCENTCLOUD_SECRET_KEY": one["SecretKey"]} for name, one in users.items()}


def _guarded(server: Server) -> dict[str, Any]:
    """An instance with passwords instead of client certificates, the default backup policy and a second one."""
    cetcd(server, "create", "guarded", "--size", "1", "--version", VERSION, "--client-auth", "password", **ROOT_PASSWORD)
    cetcd(server, "auth", "grant", "guarded", "app", "--read-prefix", "/app/", "--out", "guarded", **ROOT_PASSWORD)
    cetcd(server, "backup-policy", "create", "guarded", "nightly", "--interval", "24h", "--keep", "7", "--keep-weekly", "4")
    for key, value in [("/app/mode", "first"), ("/app/mode", "second"), ("/private", "only for root")]:
        cetcd(server, "kv", "put", "guarded", key, value, **ROOT_PASSWORD)

    cetcd(server, "snapshot", "create", "guarded", "before")
    in_snapshot = keys(server, "guarded")
    cetcd(server, "kv", "put", "guarded", "/after", "the snapshot", **ROOT_PASSWORD)
    return {"snapshot": in_snapshot, "keys": keys(server, "guarded")}


def _limit_and_revoke(orders: Instance) -> None:
    """Sets limits that are enforced, and revokes a certificate. One that stayed valid would expire within ten years."""
    server = orders.server
    assert cetcd(server, "settings", "orders", "--limits", "cpu=1500m,memory=512Mi", "-o", "json")["LimitsEnforced"]

    issued = cetcd(server, "credentials", "issue", "orders", "--user", "leaked", "--days", "3650", "-o", "json")
    write_credentials(issued["Credential"], HOME / "orders/revoked")
    cetcd(server, "credentials", "revoke", "orders", issued["SerialNumber"])
    orders.facts["revoked"] = issued["SerialNumber"]


def _undo_a_deletion(orders: Instance, alice: dict[str, str]) -> None:
    """Alice writes a key, deletes a folder and undoes that. Only the archive has the moment between the last two."""
    server = orders.server
    orders.put("direct", "/app/a/one", "/app/a/two")
    cetcd(server, "kv", "put", orders.id, "/app/b", "by alice", CETCD_ENDPOINT=server.url, **alice)
    orders.snapshot("before")
    orders.facts["snapshot"] = keys(server, "orders")

    cetcd(server, "kv", "del", orders.id, "/app/a/", "--prefix", CETCD_ENDPOINT=server.url, **alice)
    revision = orders.put("deleted", "/marker")
    timeline = archive.archived(server, orders.id, revision)["Timeline"]
    orders.facts["moment"] = {"timeline": timeline, "revision": revision, "keys": keys(server, "orders")}

    cetcd(server, "undo", orders.id, "--prefix", "/app/a/", "--deleted", "--yes", CETCD_ENDPOINT=server.url, **alice)
    last = orders.put("undone", "/marker")
    archive.archived(server, orders.id, last)
    until("the changes are listed", lambda: any(one["Id"].endswith(str(last)) for one in changes(server)), PATIENCE, 0.5)
    orders.facts.update(keys=keys(server, "orders"), callers=callers(server, "orders"), changes=changes(server))


def _delete(deleted: Instance) -> None:
    """Leaves a snapshot, and a later write that only the archive has."""
    server = deleted.server
    deleted.put("in the snapshot", "/state")
    deleted.snapshot("before")
    archive.archived(server, deleted.id, deleted.put("only in the archive", "/state"))
    deleted.facts["keys"] = keys(server, "deleted")

    cetcd(server, "delete", "deleted", "--no-final-snapshot")
    wait_until_gone(Sdk(server), deleted.id)


def _move_with_overlap(moved: Instance) -> None:
    """The old host archives writes after the new one has started. The new one claims the storage, and has not restored them."""
    server = moved.server
    archive.archived(server, moved.id, moved.put("before the move", "/state"))

    with moving(server, HOME / "image", "second") as new:
        assert new.start()
        bases = f"_clones/*/archive/{moved.id}/*/bases/*/manifests/*"
        until("its archive has a base of its own", lambda: list(BUCKET.glob(bases)), PATIENCE, 0.5)
        with Client(moved.endpoint, moved.certificates) as client:
            revision = max(client.put(key, value) for key, value in LATE_KEYS.items())
        segments = f"archive/{moved.id}/*/log/*"
        until("the old host has archived them", lambda: archive.last_revision(BUCKET.glob(segments)) >= revision, PATIENCE)
        answer = etcdctl(VERSION, moved.endpoint, moved.certificates, "get", "", "--prefix", "-w", "json")
        moved.facts["keys"] = json.loads(answer.stdout)["kvs"]

    server.start()
    cetcd(server, "wait", "moved", "--for", "serving")
    cetcd(server, "store", "claim", "--all", **server.settings)
    until("the loss is reported", lambda: "--at latest" in cetcd(server, "status", "moved"), PATIENCE, 0.5)
    assert stored(server, f"/archives/{moved.id}")["handovers"]
    for name in ("orders", "guarded"):
        cetcd(server, "wait", name, "--for", "running")


def _pack(server: Server, file: str) -> None:
    server.stop()
    for archiver in server.processes("archiver"):
        archiver.kill()
    until("the folder does not change", lambda: not server.processes("archiver"))
    shutil.copytree(BUCKET, HOME / "bucket")
    pack(server, file, FACTS, "bucket", "orders", "guarded")


if __name__ == "__main__":
    make(sys.argv[1])
