"""Makes fixtures/release-1114dc76.tar.xz: recorded branches, backup ownership, defaults, callers and a failing condition.

Run with that release's binary: `CETCD_BIN=... python -m support.release_1114dc76 FILE` in tests/python.
The binary must be named `cetcd`. Run it in a container, where the store records no addresses of network adapters.
"""

import contextlib
import json
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path
from typing import Any

from . import archive, processes
from .clients import Sdk
from .command import cetcd
from .earlier import LONG_LIVED, VERSION, pack
from .members import problems
from .release_cac095d1 import Instance
from .server import NO_RATE_LIMIT, VERSIONS, Server
from .waiting import until

# With the same machine name, the unpacked directory never counts as a copy.
SETTINGS = {"CETCD_RUNTIME_ADDRESS_BLOCK": "13", "CETCD_BACKUP_MACHINE": "fixture", **NO_RATE_LIMIT}
FACTS = "facts.json"
NAMES = ["lost", "restored", "archived"]
OWNERSHIP = "control/backup-ownership"
# The store and its copies record the path of the data directory.
HOME = Path("/tmp/cetcd-fixture")


def stored(server: Server, key: str) -> Any:
    """Returns a record of the store."""
    with contextlib.closing(sqlite3.connect(f"file:{server.data_dir / 'cetcd.db'}?mode=ro", uri=True)) as store:
        return json.loads(store.execute("SELECT value FROM entries WHERE key = ?", (key,)).fetchone()[0])


def callers(server: Server, name: str) -> list[list[Any]]:
    """Returns the revision, the key and the caller of each write under /app/, oldest first."""
    changes = cetcd(server, "history", name, "--prefix", "/app/", "-o", "json")["Changes"]
    return sorted([one["Revision"], one["Key"], one["Caller"]] for one in changes)


def loss_report(server: Server, instance: str) -> dict[str, Any]:
    """Returns the failing conditions and the advice, without the wording that later releases may improve."""
    api = Sdk(server)
    (summary,) = api.extension("DescribeEtcdHealthSummary", {"InstanceIds": [instance]})["Instances"]
    return {"problems": sorted(problems(api, instance)), "command": summary["NextCommand"], "step": summary["NextStep"]["Kind"]}


def make(file: str) -> None:
    server = Server({**LONG_LIVED, **SETTINGS})
    try:
        server.home = server.home.rename(HOME)
        server.data_dir, server.log, server.config = (HOME / path.name for path in (server.data_dir, server.log, server.config))
        # Keeps the user's cache directory out of the archive.
        (server.home / "versions").mkdir()
        (server.home / "versions" / VERSION).symlink_to(VERSIONS / VERSION)
        server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(server.home / "versions")
        server.start()
        assert not stored(server, OWNERSHIP)["machine"]["adapters"], "the fixture would name this machine: use a container"
        facts = {}
        for name, prepare in zip(NAMES, [_lose_writes, _restore, _write_as_alice], strict=True):
            instance = Instance(server, name)
            prepare(server, instance)
            facts[name] = instance.facts
        (server.home / FACTS).write_text(json.dumps(facts, indent=1))
        pack(server, file, FACTS, *NAMES)
    finally:
        processes.end_all(server.data_dir)
        server.end()


def _copy_while_off(server: Server, source: str, target: str) -> None:
    server.stop()
    processes.end_all(server.data_dir)
    shutil.rmtree(server.home / target, ignore_errors=True)
    subprocess.run(["cp", "-a", source, target], cwd=server.home, check=True)
    server.start()


def _lose_writes(server: Server, instance: Instance) -> None:
    """Rolls the member back and leaves the loss unaccepted, so the status has a failing condition."""
    instance.put("older", "/state")
    _copy_while_off(server, "data/runtime/members", "image")
    instance.put("newer", *["/state"] * 20)
    instance.snapshot("newer")
    _copy_while_off(server, "image", "data/runtime/members")
    until("the loss is the only problem", lambda: problems(Sdk(server), instance.id) == {"HistoryKept"}, 120)
    instance.facts["report"] = loss_report(server, instance.id)
    instance.facts["branch"] = stored(server, f"/status/{instance.id}")["branch"]


def _restore(server: Server, instance: Instance) -> None:
    """Leaves snapshots of two branches. The rejected branch has the higher revision."""
    instance.put("kept", "/state")
    instance.snapshot("kept")
    instance.put("rejected", *["/state"] * 20)
    instance.snapshot("rejected")
    cetcd(server, "snapshot", "restore", instance.id, "kept", "--replace", "--yes")
    instance.put("continued", "/state")
    instance.snapshot("continued")
    instance.facts["branch"] = stored(server, f"/status/{instance.id}")["branch"]


def _write_as_alice(server: Server, instance: Instance) -> None:
    """Without the setting `console.keys`, only the defaults of a new installation let a user write keys."""
    archive.enable(server, instance.id)
    with contextlib.closing(server.raw()) as raw:

        def cam(action: str, **parameters: Any) -> Any:
            answer = raw.call(action, parameters, version="2019-01-16", scope="cam")
            assert not answer.error, answer.raw
            return answer.response

        user = cam("AddUser", Name="alice", UseApi=1)
        document = {"version": "2.0", "statement": [{"effect": "allow", "action": "*", "resource": "*"}]}
        policy = cam("CreatePolicy", PolicyName="everything", PolicyDocument=json.dumps(document))
        cam("AttachUserPolicy", PolicyId=policy["PolicyId"], AttachUin=user["Uin"])
    alice = {"TENCENTCLOUD_SECRET_ID": user["SecretId"], "TENCENTCLOUD_SECRET_KEY": user["SecretKey"]}

    instance.put("direct", "/app/a/one", "/app/a/two")
    cetcd(server, "kv", "put", instance.id, "/app/b", "by alice", CETCD_ENDPOINT=server.url, **alice)
    cetcd(server, "kv", "del", instance.id, "/app/a/", "--prefix", CETCD_ENDPOINT=server.url, **alice)
    archive.archived(server, instance.id, instance.put("", "/marker"))
    instance.facts.update(alice=alice, callers=callers(server, instance.id))


if __name__ == "__main__":
    make(sys.argv[1])
