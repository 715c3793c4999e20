"""Faults of the host that destroy no data: the status and the alert name them, and nothing advises or starts a recovery."""

import contextlib
import itertools
import json
import socket
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import pytest
from support.clients import Sdk
from support.command import cetcd
from support.disk import leave_free, server_with_mount
from support.etcd import Client
from support.life import quiet
from support.members import health, made, member_processes, problems
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, Server, needs_own_members
from support.sick import wrapped_versions
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(300)]


@dataclass
class Host:
    server: Server
    instance: str
    members: list[Any]
    client: Client
    acknowledged: dict[str, str]
    # The members' binary, and a file with the command that it is started through.
    binary: Path
    wrapper: Path
    receiver: Receiver

    def put(self, key: str, value: str) -> None:
        self.client.put(key, value)
        self.acknowledged[key] = value

    @contextlib.contextmanager
    def down(self) -> Iterator[None]:
        """Stops the service and kills the members. The service starts again when the block ends."""
        self.server.stop()
        for member in member_processes(self.server, self.instance).values():
            member.kill()
        until("the members have exited", lambda: not member_processes(self.server, self.instance))
        yield
        self.server.start()


@contextlib.contextmanager
def running(version: str, folder: Path, size: int, has_small_disk: bool = False, alert_after: int = 10) -> Iterator[Host]:
    wrapper = folder / "wrapper"
    wrapper.touch()
    versions = wrapped_versions(folder, f'$(cat "{wrapper}")')
    with Receiver() as receiver, contextlib.ExitStack() as stack:
        settings = {
            **NO_RATE_LIMIT,
            "CETCD_ETCD_VERSIONS_DIR": str(versions),
            "CETCD_ETCD_SEARCH_PATH": "false",
            "CETCD_ETCD_DOWNLOAD": "false",
            "CETCD_RECOVERY_POLICY": "automatic",
            "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}",
            # The first observation of an outage precedes the member's start, and so its error.
            "CETCD_ALERTS_AFTER_SECONDS": str(alert_after),
            "CETCD_MONITOR_INTERVAL_SECONDS": "1",
        }
        if has_small_disk:
            server, _ = stack.enter_context(server_with_mount("2g", "runtime/members", settings))
        else:
            server = stack.enter_context(Server(settings)).start()
        instance, etcd, certificates = made(server, version, folder, size)
        quiet(Sdk(server), instance)
        client = stack.enter_context(Client(etcd["Endpoint"], certificates))
        members = list(member_processes(server, instance).values())
        host = Host(server, instance, members, client, {}, versions / version / "etcd", wrapper, receiver)
        for number in range(20):
            host.put(f"kept/{number}", "value")
        yield host


def listen_as(member: Any) -> socket.socket:
    address, port = member.flag("listen-peer-urls").removeprefix("https://").split(":")

    def listen() -> socket.socket | None:
        # A killed process can hold its port for a moment after it is no longer listed.
        with contextlib.suppress(OSError):
            return socket.create_server((address, int(port)))
        return None

    listener: socket.socket = until("the member's port is free", listen)
    return listener


@contextlib.contextmanager
def taken_port(host: Host) -> Iterator[None]:
    with contextlib.ExitStack() as squatters:
        with host.down():
            for member in host.members:
                squatters.enter_context(listen_as(member))
        yield


@contextlib.contextmanager
def wrong_permission(host: Host) -> Iterator[None]:
    databases = [Path(member.flag("data-dir")) / "member/snap/db" for member in host.members]
    with host.down():
        for database in databases:
            database.chmod(0o400)
        # Permissions apply to root only without this capability.
        if databases[0].stat().st_uid == 0:
            host.wrapper.write_text("setpriv --bounding-set=-dac_override --inh-caps=-dac_override")
    yield
    for database in databases:
        database.chmod(0o600)


@contextlib.contextmanager
def file_limit(host: Host) -> Iterator[None]:
    with host.down():
        host.wrapper.write_text("prlimit --nofile=100")
    yield
    host.wrapper.write_text("")


@contextlib.contextmanager
def full_disk(host: Host) -> Iterator[None]:
    disk = host.server.data_dir / "runtime/members"
    leave_free(disk, 0)
    # The WAL is preallocated, so the members fail only when their databases grow.
    with pytest.raises(grpc.RpcError):
        for number in range(200):
            host.put(f"kept/large/{number}", "x" * 100_000)

    # A member frees some space when it restarts, which could end the outage before its alert is due.
    def keep_full() -> None:
        for number in itertools.count():
            with contextlib.suppress(subprocess.CalledProcessError, grpc.RpcError):
                leave_free(disk, 0)
                host.put(f"kept/later/{number}", "x" * 100_000)
            if is_over.wait(0.2):
                return

    is_over = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        filling = pool.submit(keep_full)
        try:
            yield
        finally:
            is_over.set()
        filling.result()
    leave_free(disk, 1 << 30)


@contextlib.contextmanager
def missing_binary(host: Host) -> Iterator[None]:
    away = host.binary.with_name("away")
    with host.down():
        host.binary.rename(away)
    yield
    away.rename(host.binary)


# Each fault, with the words that name it in the reason, and those of its remedy in the advice.
FAULTS = [
    (taken_port, "address already in use", "Free the address"),
    (wrong_permission, "permission denied", "Correct the owner and the permissions"),
    (file_limit, "file descriptor limit", "Raise the limit"),
    (full_disk, "no space left", "Free up space"),
    (missing_binary, "is not installed", "cetcd versions import"),
]


def cases() -> Iterator[Any]:
    for fault, cause, remedy in FAULTS:
        for size in (1, 3):
            marks = [] if (fault, size) == (taken_port, 1) else [pytest.mark.variant]
            yield pytest.param(fault, cause, remedy, size, id=f"{fault.__name__}-{size}", marks=marks)


@pytest.mark.parametrize(("fault", "cause", "remedy", "size"), list(cases()))
def test_host_fault_is_named_and_loses_no_write(version: str, tmp_path: Path, fault: Any, cause: str, remedy: str, size: int) -> None:
    with running(version, tmp_path, size, has_small_disk=fault is full_disk) as host:
        server, instance, api = host.server, host.instance, Sdk(host.server)

        def is_named() -> bool:
            quorum = health(api, instance)["Quorum"]
            assert quorum["Holds"] or quorum["NextStep"]["Kind"] not in ("recover", "restore", "delete"), quorum
            return not quorum["Holds"] and cause in quorum["Reason"] and remedy in quorum["Advice"]

        def is_alerted() -> bool:
            alerts = [json.dumps(body) for body in host.receiver.bodies if body["commonLabels"]["condition"] == "Quorum"]
            return any(cause in alert and remedy in alert for alert in alerts)

        with fault(host):
            until("the cause is named", is_named, 60)
            status = " ".join(cetcd(server, "status", instance).split())
            assert cause in status and remedy in status and "cetcd recover" not in status, status
            assert "--accept-loss" in cetcd(server, "recover", instance, "--yes", code=1)
            until("the alert names the cause", is_alerted, 60)

        until("all members serve", lambda: not {"Quorum", "MembersHealthy"} & problems(api, instance), 120)
        until("the cluster serves", host.client.answers, 60)
        assert host.acknowledged.items() <= host.client.prefix("kept/").items()
        assert not list((server.data_dir / "runtime/aside" / instance).glob("*"))


@pytest.mark.variant
def test_accept_loss_recovers_from_the_member_that_can_start(version: str, tmp_path: Path) -> None:
    with running(version, tmp_path, 3) as host, contextlib.ExitStack() as squatters:
        server, instance, api = host.server, host.instance, Sdk(host.server)
        *blocked, sound = sorted(host.members, key=lambda member: member.flag("name"))
        with host.down():
            for member in blocked:
                squatters.enter_context(listen_as(member))

        def survivors() -> list[str]:
            plan = api.extension("RecoverEtcdInstance", {"InstanceId": instance, "DryRun": True})
            return [one["Member"] for one in plan["Survivors"]] if plan["NeedsAcceptLoss"] else []

        until("both ports are reported", lambda: survivors() == [sound.flag("name")], 60)
        cetcd(server, "recover", instance, "--accept-loss", "--yes", "--no-wait")
        until("the cluster serves", host.client.answers, 90)
        assert host.client.prefix("kept/")


@pytest.mark.variant
def test_alert_of_a_member_that_never_starts_keeps_firing(version: str, tmp_path: Path) -> None:
    with running(version, tmp_path, 3, alert_after=0) as host:
        starts = tmp_path / "starts"
        starts.touch()
        slow = tmp_path / "slow"
        slow.write_text(f'#!/bin/sh\ncase "$*" in *--name*) echo >> "{starts}"; sleep 3;; esac\nexec "$@"\n')
        slow.chmod(0o755)

        def await_starts(more: int) -> None:
            wanted = len(starts.read_text()) + more
            until("the member was started again", lambda: len(starts.read_text()) >= wanted, 120)

        host.server.stop()
        host.members[0].kill()
        host.wrapper.write_text(str(slow))
        with listen_as(host.members[0]):
            host.server.start()
            until("the alert fires", lambda: host.receiver.heard("Reconciled"), 60)
            await_starts(2)
            host.server.kill()
            host.server.start()
            await_starts(1)
            assert host.receiver.heard("Reconciled") == ["firing"]
            assert host.receiver.heard("MembersHealthy") == ["firing"]

        until("the alert resolves", lambda: host.receiver.heard("Reconciled") == ["firing", "resolved"], 120)
        assert "MembersHealthy" not in problems(Sdk(host.server), host.instance)
