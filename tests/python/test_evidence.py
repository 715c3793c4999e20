"""Repairs that depend on evidence: damaged files are replaced, frozen members are restarted, and busy ones are left alone."""

import contextlib
import os
import re
import signal
import socket
import sys
import time
from pathlib import Path

import pytest
from support.changes import SteadyWriter, until_idle
from support.clients import Sdk
from support.etcd import Client, etcdctl
from support.figures import recovered, target
from support.life import described
from support.members import client_url, health, listed, made, member_processes, settled
from support.server import VERSIONS, Server
from support.waiting import until
from test_healing import a_follower

PAGE = os.sysconf("SC_PAGE_SIZE")
KEYS = {f"kept/{number}": f"value {number:03} " + "x" * 100 for number in range(200)}
FROZEN_TARGET = 20  # seconds until a frozen member serves again
IDLE_TIMEOUT = 60  # seconds after which a member is restarted if it shows no progress

# Stands in for a slow phase of etcd while the file `hold` exists, then becomes the real etcd in the same process.
SLOW_START = """
import os, sys, time
from pathlib import Path

hold, command = Path(sys.argv[1]), sys.argv[2:]
with open(hold.with_name("starts"), "a") as starts:
    print(os.getpid(), file=starts)
receives = hold.read_text() == "receive"
data = next(word for word in command if word.startswith("--data-dir=")).split("=", 1)[1]
snapshot = Path(data, "member/snap/tmp1")
os.umask(0o077)
snapshot.parent.mkdir(parents=True, exist_ok=True)
while hold.exists():
    if receives:
        with open(snapshot, "ab") as file:
            file.write(bytes(100))
    else:
        end = time.process_time() + 0.03
        while time.process_time() < end:
            pass
    time.sleep(0.1)
snapshot.unlink(missing_ok=True)
os.execv(command[0], command)
"""


def why_down(api, instance):
    return health(api, instance)["MembersHealthy"]["Reason"]


def quarantined(server, instance):
    return list((server.data_dir / "runtime/aside" / instance).glob("*"))


@contextlib.contextmanager
def stopped(server, instance, member):
    """Kills the member and keeps it down until the block ends."""
    api = Sdk(server)
    api.extension("PauseEtcdInstance", {"InstanceId": instance})
    until("the pause is in force", lambda: not health(api, instance).get("Managed", {"Holds": True})["Holds"])
    member.kill()
    until("the member is reported as exited", lambda: "has exited" in why_down(api, instance))
    yield
    api.extension("ResumeEtcdInstance", {"InstanceId": instance})


def zero_a_page(member):
    database = member / "snap/db"
    content = bytearray(database.read_bytes())
    start = content.index(b"value 100 ") // PAGE * PAGE
    content[start : start + PAGE] = bytes(PAGE)
    database.write_bytes(content)


def empty_the_wal(member):
    for file in (member / "wal").glob("*.wal"):
        os.truncate(file, 0)


def break_a_wal_checksum(member):
    [file] = (member / "wal").glob("*.wal")
    with open(file, "r+b") as wal:
        wal.seek(wal.read(1 << 20).index(b"value 100 "))
        wal.write(b"V")


def truncate_the_database(member):
    os.truncate(member / "snap/db", 4 * PAGE)


@pytest.mark.parametrize(
    ("damage", "finding"),
    [
        (zero_a_page, "the database file has a corrupt page"),
        (empty_the_wal, ".wal is empty"),
        (break_a_wal_checksum, ".wal has a corrupt record"),
        (truncate_the_database, "the database file is truncated"),
    ],
    ids=["bad-page", "empty-wal", "wal-checksum", "truncated-database"],
)
@pytest.mark.variant
def test_follower_with_damaged_files_is_replaced(own_server, version, tmp_path, damage, finding):
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path)
    with Client(etcd["Endpoint"], certificates) as client:
        for key, value in KEYS.items():
            client.put(key, value)
    victim = a_follower(server, instance, certificates)
    [old_id] = [number for name, number, _ in listed(version, etcd["Endpoint"], certificates) if name == victim.flag("name")]
    # The read makes the member catch up. The defragmentation writes its database and leaves no stale pages.
    etcdctl(version, client_url(victim), certificates, "get", "kept/0")
    etcdctl(version, client_url(victim), certificates, "defrag")
    with stopped(server, instance, victim):
        damage(Path(victim.flag("data-dir")) / "member")

    until("the data is quarantined", lambda: quarantined(server, instance), 90)
    until_idle(api, instance, settling=90)
    settled(server, instance, certificates, version, [1, 2, 3])
    assert old_id not in {number for _, number, _ in listed(version, etcd["Endpoint"], certificates)}
    [copy] = quarantined(server, instance)
    assert (copy / "member/snap/db").exists()
    log = server.log.read_text()
    assert finding in log and "out-of-memory" not in log
    for process in member_processes(server, instance).values():
        with Client(client_url(process), certificates) as client:
            assert client.prefix("kept/") == KEYS


@pytest.mark.variant
def test_follower_whose_port_is_taken_keeps_its_data(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path)
    victim = a_follower(server, instance, certificates)
    members = listed(version, etcd["Endpoint"], certificates)
    host, port = victim.flag("listen-peer-urls").split("://")[1].rsplit(":", 1)

    def crashes():
        found = re.search(r"\((\d+) crashes in a row\).*address already in use", why_down(api, instance))
        return int(found[1]) if found else 0

    with stopped(server, instance, victim):
        squatter = socket.create_server((host, int(port)))
    with squatter:
        until("the member has crashed more often than a replacement takes", lambda: crashes() > 5, 90)
    until_idle(api, instance, settling=90)
    assert not quarantined(server, instance)
    assert sorted(listed(version, etcd["Endpoint"], certificates)) == sorted(members)


def freeze_until_restarted(server, instance, member):
    """Returns the seconds until the instance is healthy again."""
    api, begun = Sdk(server), time.monotonic()
    member.kill(signal.SIGSTOP)
    until("the status announces the restart", lambda: "is frozen and will be restarted by" in why_down(api, instance), 30, 0.1)
    name = member.flag("name")
    until("the member has a new process", lambda: member_processes(server, instance).get(name, member) != member, 30, 0.1)
    until("the instance is running", lambda: described(api, instance)["Status"] == "running", 60, 0.1)
    return time.monotonic() - begun


@pytest.mark.e2e
@pytest.mark.variant
def test_frozen_follower_is_restarted(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path)
    victim = a_follower(own_server, instance, certificates)
    with SteadyWriter([etcd["Endpoint"]], certificates) as writer:
        begun = time.monotonic()
        took = freeze_until_restarted(own_server, instance, victim)
        writer.wait_for(5)
    recovered("a follower is frozen", "it serves", took, writer.longest_gap(begun, begun + took))
    target("a frozen follower serves again", took, FROZEN_TARGET)
    writer.nothing_lost()
    settled(own_server, instance, certificates, version, [1, 2, 3])


@pytest.mark.e2e
def test_frozen_only_member_is_restarted(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path, size=1)
    with Client(etcd["Endpoint"], certificates) as client:
        client.put("kept", "yes")
    [victim] = member_processes(own_server, instance).values()
    took = freeze_until_restarted(own_server, instance, victim)
    recovered("the only member is frozen", "it serves", took)
    target("a frozen only member serves again", took, FROZEN_TARGET)
    with Client(etcd["Endpoint"], certificates) as client:
        assert client.get("kept") == "yes"
    settled(own_server, instance, certificates, version, [1])


@pytest.fixture
def slow_server(version, tmp_path):
    """A server whose members go through SLOW_START if they start while the file `hold` exists."""
    hold, script, folder = tmp_path / "hold", tmp_path / "slow.py", tmp_path / "versions" / version
    folder.mkdir(parents=True)
    script.write_text(SLOW_START)
    for program in (VERSIONS / version).glob("etcd?*"):
        (folder / program.name).symlink_to(program)
    real = f'"{VERSIONS / version / "etcd"}" "$@"'
    slow = f'case "$*" in *--name=etcd-*-etcd-*) [ -e "{hold}" ] && exec "{sys.executable}" "{script}" "{hold}" {real} ;; esac'
    (folder / "etcd").write_text(f"#!/bin/sh\n{slow}\nexec {real}\n")
    (folder / "etcd").chmod(0o755)
    with Server({"CETCD_ETCD_VERSIONS_DIR": str(folder.parent), "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}) as server:
        server.on_exit.callback(hold.unlink, missing_ok=True)
        yield server.start()


def expect_no_restart(api, instance, directory, status, e2e):
    """The long form outlasts the timeout for an idle member, and the short form the timeout for a frozen one."""
    starts = directory / "starts"
    until("the slow member has started", lambda: starts.exists() and starts.read_text(), 60)
    end = time.monotonic() + (IDLE_TIMEOUT + 20 if e2e else 20)

    def has_lasted():
        assert len(starts.read_text().split()) == 1, why_down(api, instance)
        return time.monotonic() > end and status in why_down(api, instance)

    until(f"the status says {status!r}", has_lasted, IDLE_TIMEOUT + 60)
    (directory / "hold").unlink()
    until_idle(api, instance, settling=60)
    assert Path("/proc", starts.read_text().strip()).exists(), "the same process serves"


@pytest.mark.e2e
@pytest.mark.variant
def test_busy_member_is_not_restarted(slow_server, version, tmp_path, e2e):
    instance, _, certificates = made(slow_server, version, tmp_path)
    victim = a_follower(slow_server, instance, certificates)
    (tmp_path / "hold").write_text("compute")
    victim.kill()
    expect_no_restart(Sdk(slow_server), instance, tmp_path, "is busy. It will be restarted by", e2e)


@pytest.mark.e2e
@pytest.mark.variant
def test_learner_receiving_the_database_is_not_restarted(slow_server, version, tmp_path, e2e):
    api = Sdk(slow_server)
    instance, _, _ = made(slow_server, version, tmp_path, 1)
    (tmp_path / "hold").write_text("receive")
    api.call("ResizeEtcdInstance", {"InstanceId": instance, "Size": 3})
    expect_no_restart(api, instance, tmp_path, "will not be restarted while it makes progress", e2e)
    assert len(described(api, instance)["Members"]) == 3
