"""Every change has one audit record, also if its process is killed before it has finished."""

import contextlib
import json
import os
import signal
import sqlite3
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from support.command import cetcd, environment_of
from support.server import BINARY, Server
from support.waiting import until
from test_audit import CAM, ok, records


def kill_before_the_record(server: Server, prefix: str) -> None:
    """Creates groups, and kills `serve` at a moment when the store has one that the log lacks."""
    raw, name = server.raw(), ""

    def create() -> None:
        nonlocal name
        with contextlib.suppress(Exception):
            for number in range(60):
                name = f"{prefix}-{number:02}"
                raw.call("CreateGroup", {"GroupName": name}, **CAM)

    def is_caught() -> bool:
        server.process.send_signal(signal.SIGSTOP)
        os.waitpid(server.process.pid, os.WUNTRACED)
        stored, logged = ((server.data_dir / file).read_bytes() for file in ("cetcd.db-wal", "audit.log"))
        return bool(name) and name.encode() in stored and name.encode() not in logged

    with ThreadPoolExecutor(1) as pool:
        creating = pool.submit(create)
        while not is_caught() and not creating.done():
            server.process.send_signal(signal.SIGCONT)
            time.sleep(0.0005)
        server.kill()


def test_changes_during_a_kill_have_exactly_one_record(own_server: Server) -> None:
    server = own_server
    for prefix in ("first", "second", "third"):
        kill_before_the_record(server, prefix)
        server.start()
    groups = {one["GroupName"] for one in ok(server.raw(), "ListGroups", {"Rp": 200}, **CAM)["GroupInfo"]}
    cetcd(server, "audit", "list")
    logged = [json.loads(line) for line in (server.data_dir / "audit.log").read_text().splitlines()]
    recorded = [one["parameters"]["GroupName"] for one in logged if one["action"] == "CreateGroup" and one["outcome"] in ("OK", "Unknown")]
    assert groups and groups <= set(recorded) and len(recorded) == len(set(recorded))
    assert cetcd(server, "audit", "verify", "-o", "json")["records"] == len(logged)
    until("the journal is empty", lambda: not (server.data_dir / "audit.attempts").stat().st_size)


def test_killed_host_command_is_recorded_as_unknown(own_server: Server) -> None:
    server = own_server
    key = cetcd(server, "account", "key", "create", "-o", "json")["SecretId"]
    with contextlib.closing(sqlite3.connect(server.data_dir / "cetcd.db", isolation_level=None, timeout=30)) as store:
        # The command waits for this lock.
        store.execute("BEGIN IMMEDIATE")
        with subprocess.Popen([BINARY, "account", "key", "disable", key], env=environment_of(server)) as command:
            until("the attempt is noted", lambda: list(server.data_dir.glob("audit.inbox/*.attempt")), 10, 0.01)
            command.kill()
    [record] = records(server.raw(), "key disable")
    assert record["Outcome"] == "Unknown" and key in record["Parameters"]


def test_change_runs_if_its_attempt_cannot_be_written(own_server: Server) -> None:
    journal = own_server.data_dir / "audit.attempts"
    os.mkdir(journal)
    ok(own_server.raw(), "CreateGroup", {"GroupName": "anyway"}, **CAM)
    assert [record["Outcome"] for record in records(own_server.raw(), "CreateGroup")] == ["OK"]
    assert "cannot note this attempt" in own_server.log.read_text()
