"""A reboot and `cetcd shutdown` are reported as planned while the members start, and hide no fault."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from support.clients import Sdk
from support.clones import reboot
from support.command import cetcd
from support.earlier import snapshots
from support.members import health, made
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, VERSIONS, Server
from support.waiting import until

FALSE_ALARMS = ("lost quorum", "cetcd recover", "may be lost", "is down", "are down", "abnormal", "no member is serving")


class Host:
    """A server whose members do not start while the file `gate` exists."""

    def __init__(self, server: Server, version: str, receiver: Receiver) -> None:
        self.server = server
        self.receiver = receiver
        self.gate = server.home / "gate"

        versions = server.home / "versions"
        shutil.copytree(VERSIONS / version, versions / version, copy_function=lambda source, link: Path(link).symlink_to(source))
        [etcd] = versions.rglob("etcd")
        real = etcd.readlink()
        etcd.unlink()
        etcd.write_text(f'#!/bin/sh\nwhile [ "$1" != --version ] && [ -e {self.gate} ]; do sleep 0.1; done\nexec {real} "$@"\n')
        etcd.chmod(0o755)
        server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(versions)
        server.on_exit.callback(self.gate.unlink, missing_ok=True)

    def stop(self, how: str) -> None:
        """Stops everything by a `shutdown`, a `power cut`, or an orderly `reboot`."""
        self.gate.touch()
        if how != "power cut":
            cetcd(self.server, "shutdown")
            self.server.process.wait(30)
        if how == "shutdown":
            return

        reboot(self.server)
        for path in (self.server.data_dir / "runtime").rglob("process.json"):
            record = json.loads(path.read_text())
            record.get("identity", {})["boot_id"] = "an earlier boot"
            path.write_text(json.dumps(record))


@pytest.fixture
def host(version: str) -> Iterator[Host]:
    with Receiver() as receiver:
        alerts = {"CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/", "CETCD_ALERTS_AFTER_SECONDS": "0"}
        with Server(NO_RATE_LIMIT, remote=False) as server:
            slow = Host(server, version, receiver)
            server.start()
            # Alerts begin with the second start, after the creation.
            server.settings.update(alerts)
            yield slow


def await_failed_check(api: Sdk, instance: str) -> None:
    """Waits until the controller has found a member that runs and does not serve."""

    def statuses() -> list[str]:
        [etcd] = api.call("DescribeEtcdInstances", {"InstanceIds": [instance]})["Etcds"]
        return [member["Status"] for member in etcd["Members"]]

    until("a member fails its health check", lambda: "Unhealthy" in statuses(), 60)


@pytest.mark.parametrize(
    ("how", "size", "cause"),
    [
        ("reboot", 1, "host restarted"),
        pytest.param("power cut", 3, "host restarted", marks=pytest.mark.variant),
        pytest.param("shutdown", 1, "`cetcd shutdown`", marks=pytest.mark.variant),
    ],
)
def test_slow_start_raises_no_alarm_and_a_snapshot_waits(host: Host, version: str, how: str, size: int, cause: str) -> None:
    server = host.server
    instance, _, _ = made(server, version, server.home, size)
    earlier = set(cetcd(server, "events", instance).splitlines())
    host.stop(how)

    api = Sdk(server.start())
    api.call("CreateEtcdSnapshot", {"InstanceId": instance, "SnapshotName": "pending"})
    await_failed_check(api, instance)
    status = cetcd(server, "status", instance)
    assert "is updating" in status and cause in status, status
    assert not api.extension("DescribeEtcdHealth", {"InstanceId": instance})["Healthy"]
    assert not api.extension("RecoverEtcdInstance", {"InstanceId": instance, "DryRun": True})["Recoverable"]
    assert cause in cetcd(server, "recover", instance, "--yes", code=1)
    overview = cetcd(server, "status")
    assert cause in overview, overview
    assert not host.receiver.heard("Quorum") and not host.receiver.heard("MembersHealthy")

    host.gate.unlink()
    cetcd(server, "wait", instance, "--for", "running")
    until("the snapshot is taken", lambda: "pending" in snapshots(api, instance), 60)
    events = "\n".join(line for line in cetcd(server, "events", instance).splitlines() if line not in earlier)
    assert cause in events, events
    for text in (status, overview, events):
        assert not [alarm for alarm in FALSE_ALARMS if alarm in text], text


@pytest.mark.variant
@pytest.mark.parametrize("size", [1, 3])
def test_reboot_does_not_hide_missing_data(host: Host, version: str, size: int) -> None:
    server = host.server
    instance, _, _ = made(server, version, server.home, size)
    host.stop("reboot")
    shutil.rmtree(min((server.data_dir / "runtime/members").glob("**/data/member")))

    api = Sdk(server.start())
    until("the loss is reported", lambda: "missing" in health(api, instance).get("MembersHealthy", {}).get("Reason", ""), 60)
    status = cetcd(server, "status", instance)
    assert cetcd(server, "get", instance, "-o", "json")["Status"] == "abnormal"
    assert " is healthy" not in status and "missing" in status, status
    assert ("lost quorum" in status) == (size == 1), status
    until("an alert fires", lambda: host.receiver.heard("MembersHealthy"), 60)
