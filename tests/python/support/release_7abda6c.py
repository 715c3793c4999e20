"""Makes fixtures/release-7abda6c.tar.xz: a data directory with instances, backups, users and policies.

Run with that release's binary: `CETCD_BIN=... python -m support.release_7abda6c FILE` in tests/python.
"""

import json
import sys

from . import processes
from .changes import until_idle
from .clients import Sdk
from .command import cetcd
from .earlier import KEYS, LONG_LIVED, VERSION, pack
from .etcd import Client, etcdctl
from .life import wait_until_gone
from .members import made
from .server import VERSIONS, Server

BLOCK = 252  # of 127.0.0.0/8; the fixture of 81f6eec has 253, and other tests stay below 250
FACTS = "facts.json"
ROOT_PASSWORD, READER_PASSWORD = "root-of-the-fixture", "reader-of-the-fixture"


def make(archive):
    server = Server({**LONG_LIVED, "CETCD_RUNTIME_ADDRESS_BLOCK": str(BLOCK), "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"})
    try:
        # Keeps the user's cache directory out of the archive.
        (server.home / "versions").mkdir()
        (server.home / "versions" / VERSION).symlink_to(VERSIONS / VERSION)
        server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(server.home / "versions")
        server.start()
        instances = _instances(server)
        facts = {"instances": instances, "keys": _users(server, instances["orders"])}
        facts["role"] = cetcd(server, "access", "role", "list", "-o", "json")[0]["RoleArn"]
        facts["outputs"] = {command: cetcd(server, *command.split(), "-o", "json") for command in _listings(instances)}
        facts["certificates"] = {path.name: path.read_text() for path in (server.home / "orders/credentials").iterdir()}
        (server.home / FACTS).write_text(json.dumps(facts, indent=1))
        pack(server, archive, FACTS)
    finally:
        processes.end_all(server.data_dir)
        server.end()


def _instances(server):
    """`orders` has three members and client certificates, `guarded` has passwords, and `deleted` has only its backup."""
    api, ids = Sdk(server), {}
    plain = {"AdvancedSettings": {"SecuritySettings": {"Https": False, "ClientCertAuth": False}}}
    for name, size, options in (("orders", 3, {}), ("guarded", 1, plain), ("deleted", 1, {})):
        ids[name], etcd, certificates = _made(server, name, size, options)
        with Client(etcd["Endpoint"], certificates) as client:
            for key, value in KEYS.items():
                client.put(key, value)
        if name == "guarded":
            cetcd(server, "auth", "role", "set", name, "reading", "--prefix", "read=before/")
            cetcd(server, "auth", "user", "set", name, "reader", "--role", "reading", "--password-stdin", stdin=READER_PASSWORD)
            cetcd(server, "auth", "enable", name, CETCD_ROOT_PASSWORD=ROOT_PASSWORD)
        until_idle(api, ids[name])
        cetcd(server, "snapshot", "create", name, "before")
        login = ["--user", f"root:{ROOT_PASSWORD}"] if name == "guarded" else []
        etcdctl(VERSION, etcd["Endpoint"], certificates, *login, "put", "after", "the snapshot")
    cetcd(server, "snapshot", "prove", "orders", "before")
    cetcd(server, "policy", "create", "orders", "daily", "--interval", "86400", "--keep", "7", "--keep-weekly", "4")
    cetcd(server, "protect", "orders")
    cetcd(server, "delete", "deleted")
    wait_until_gone(api, ids["deleted"])
    return ids


def _made(server, name, size, options):
    if not options:
        return made(server, VERSION, server.home / name, size, name=name)
    cetcd(server, "create", name, "--size", str(size), "--version", VERSION, "--json", json.dumps(options))
    etcd = cetcd(server, "get", name, "-o", "json")
    return etcd["InstanceId"], etcd, None


def _users(server, orders):
    """Returns the key pairs by owner."""
    statement = {"effect": "allow", "action": "cetcd:*", "resource": f"qcs::cetcd:::instance/{orders}"}
    (server.home / "policy.json").write_text(json.dumps({"version": "2.0", "statement": [statement]}))
    cetcd(server, "access", "policy", "write", "orders-only", "policy.json")
    keys = {"account": cetcd(server, "account", "create", "guests", "-o", "json")}
    for name, options in (("deployer", ["--policy", "orders-only"]), ("viewer", []), ("disabled", ["--policy", "orders-only"])):
        keys[name] = cetcd(server, "access", "user", "create", name, *options, "-o", "json")
    cetcd(server, "access", "key", "disable", "disabled", keys["disabled"]["SecretId"])
    cetcd(server, "access", "group", "create", "oncall", "--policy", "QcloudCetcdReadOnlyAccess", "--user", "viewer")
    cetcd(server, "access", "role", "write", "visitor", "--trust", keys["account"]["Account"], "--policy", "orders-only")
    return keys


def _listings(instances):
    """Commands whose output later releases must reproduce."""
    return [
        "access user list",
        "access group list",
        "access role list",
        "access key list disabled",
        "access policy show orders-only",
        "account list",
        "auth user list guarded",
        "auth role list guarded",
        "policy list orders",
        "settings orders",
        f"snapshot list {instances['deleted']}",
    ]


if __name__ == "__main__":
    make(sys.argv[1])
