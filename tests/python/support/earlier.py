"""What an earlier release left on a machine: its data directory, and how its members and endpoint were started.

`python -m support.earlier keep BINARY FILE` makes such an archive with that release's binary (PYTHONPATH=tests/python).
A test unpacks it elsewhere and starts the same processes, as if that release had started them there."""

import contextlib
import json
import os
import shutil
import socket
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import pytest

from . import processes, server
from .clients import Sdk
from .etcd import Client
from .life import SUBNETS
from .members import made
from .server import BINARY, CACHE, VERSIONS, Server
from .waiting import until

BLOCK = 253  # of 127.0.0.0/8: above those that a server draws from, so that no other test gets it
VERSION = "v3.5.16"
KEYS = {f"before/{number:03}": f"written under the earlier release, {number}" for number in range(100)}
# Written out in command lines, environments and files, and named differently on each machine.
DATA, ETCD = "@DATA_DIR@", "@VERSIONS_DIR@"
COMMANDS = "commands.json"
LONG_LIVED = {"CETCD_CERTIFICATES_LEAF_DAYS": "36500", "CETCD_CERTIFICATES_AUTHORITY_DAYS": "36501"}
# Fields of listings that change with time, with the machine, with new patches of etcd, or with better wording.
VOLATILE = {"RequestId", "LastSlot", "NextSlot", "ProvedAt", "ProofMillis", "LimitsEnforced", "Warnings", "Summary",
            "UpgradeVersions", "DefaultUpgradeVersion", "DowngradeVersions"}


class Earlier(Server):
    """The data directory of an earlier release, with its members and endpoint running and no `serve`."""

    def __init__(self, archive, settings=None):
        super().__init__({"CETCD_RUNTIME_ADDRESS_BLOCK": str(BLOCK), **(settings or {})})
        with tarfile.open(archive) as packed:
            # Keeps the modes of our own archive. Debian 12's Python lacks the argument `filter`.
            packed.extraction_filter = lambda member, _: member
            packed.extractall(self.home)
        self.commands = json.loads((self.home / COMMANDS).read_text())
        self.started = []

    def store_schema(self):
        """The schema version of the archived store. It is read from a copy, because opening a store checkpoints its WAL."""
        with tempfile.TemporaryDirectory() as folder:
            for file in self.data_dir.glob("cetcd.db*"):
                shutil.copy(file, folder)
            with contextlib.closing(sqlite3.connect(Path(folder, "cetcd.db"))) as store:
                return store.execute("PRAGMA user_version").fetchone()[0]

    def start_data_plane(self):
        """Starts what ran, by the command lines of that release."""
        for command in self.commands:
            argv, environment = (_put(self, text) for text in (command["argv"], command["environment"]))
            log = self.home / "data-plane.log"
            with open(log, "ab") as out:
                self.started.append(subprocess.Popen(
                    argv, cwd=_put(self, command["place"]), stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                    env={**environment, "PATH": os.environ["PATH"]}, start_new_session=True))

    def end(self):
        try:
            super().end()
        finally:
            for process in self.started:  # children of ours, which nobody else can take off the list
                process.kill()
                process.wait()


def binary_of(release):
    """A build takes too long for a test, so the test is skipped unless the binary is cached."""
    binary = CACHE / f"release-{release}" / "cetcd"
    if not binary.exists():
        pytest.skip(f"needs an earlier release: run `scripts/release-binary {release}`")
    return binary


def restricted_to(old, new):
    """`new` without the fields that were added since `old`, and with the old values of volatile fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        return {name: old[name] if name in VOLATILE else restricted_to(old[name], value) for name, value in new.items() if name in old}
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [restricted_to(*pair) for pair in zip(old, new, strict=True)]
    return new


def snapshots(api, instance):
    """The names of those that are whole."""
    found = api.call("DescribeEtcdSnapshots", {"InstanceId": instance})["Snapshots"]
    return [one["Name"] for one in found if one["Size"] > 0]


def _put(home, text):
    """`text`, or everything in it, with this machine's folders."""
    if isinstance(text, list):
        return [_put(home, one) for one in text]
    if isinstance(text, dict):
        return {name: _put(home, value) for name, value in text.items()}
    return str(BINARY) if text == "@CETCD@" else text.replace(DATA, str(home.data_dir)).replace(ETCD, str(VERSIONS))


def _taken(home, text):
    """The reverse."""
    return text.replace(str(home.data_dir), DATA).replace(home.settings.get("CETCD_ETCD_VERSIONS_DIR", str(VERSIONS)), ETCD)


def keep(binary, archive):
    """Makes instances of one, three and five members with `binary`, and packs what is there once the machine stops."""
    server.BINARY = Path(binary).resolve()
    home = Server({**LONG_LIVED, "CETCD_RUNTIME_ADDRESS_BLOCK": str(BLOCK)})
    try:
        home.start()
        for size in (1, 3, 5):
            with tempfile.TemporaryDirectory() as directory:
                instance, etcd, certificates = made(home, VERSION, Path(directory), size, name=f"of-{size}", SubnetIds=SUBNETS)
                with Client(etcd["Endpoint"], certificates) as client:
                    for key, value in KEYS.items():
                        client.put(key, value)
            api = Sdk(home)
            api.call("CreateEtcdSnapshot", {"InstanceId": instance, "SnapshotName": "before"})
            until("its snapshot is there", lambda api=api, instance=instance: snapshots(api, instance) == ["before"], 60)
        pack(home, archive)
    finally:
        processes.end_all(home.data_dir)


def _command(home, process):
    argv = [_taken(home, word) for word in process.argv]
    if process.kind in ("endpoint", "archiver"):
        argv[0] = "@CETCD@"
    pairs = Path(f"/proc/{process.pid}/environ").read_bytes().rstrip(b"\0").split(b"\0")
    environment = dict(os.fsdecode(pair).split("=", 1) for pair in pairs)
    kept = {name: _taken(home, value) for name, value in environment.items() if name.startswith(("CETCD_", "GOMAXPROCS"))}
    return {"argv": argv, "environment": kept, "place": _taken(home, os.readlink(f"/proc/{process.pid}/cwd"))}


def pack(home, archive, *more):
    """Stops everything and archives the data directory, the command lines and the files `more`.

    The archive is sparse, because a WAL file is 64 MB of mostly zeros. Process logs and sockets are left out."""
    home.stop()
    commands = [_command(home, process) for process in home.data_plane()]
    for process in home.data_plane():
        process.kill()
    until("nothing runs", lambda: not home.data_plane(), 10)
    (home.home / COMMANDS).write_text(json.dumps(commands, indent=1))
    left_out = [f"--exclude={name}" for name in ("data/log/*", "data/runtime/*/log/*", "*.sock", "api.url", "serve.lock")]
    for path in home.data_dir.rglob("*"):
        if path.is_socket():
            with socket.socket(socket.AF_UNIX):
                path.unlink()
    subprocess.run(["tar", "--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", *left_out,
                    "-cJf", str(Path(archive).resolve()), "data", COMMANDS, *more], cwd=home.home, check=True)


if __name__ == "__main__":
    word, *arguments = sys.argv[1:]
    assert word == "keep", __doc__
    keep(*arguments)
