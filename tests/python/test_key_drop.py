"""A sharp fall in the number of keys is an event and an optional alert, and no problem of health."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client, etcdctl
from support.load import fill
from support.members import health, made
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, Server, free_port, needs_own_members
from support.source import Source
from support.waiting import until


@pytest.fixture
def receiver() -> Iterator[Receiver]:
    with Receiver() as receiver:
        yield receiver


def settings(receiver: Receiver, **more: str) -> dict[str, str]:
    hook = f"http://127.0.0.1:{receiver.port}/hook"
    return {**NO_RATE_LIMIT, "CETCD_MONITOR_INTERVAL_SECONDS": "1", "CETCD_ALERTS_WEBHOOKS": hook, **more}


def drops(server: Server, instance: str) -> list[Any]:
    request = {"InstanceId": instance, "Filters": [{"Name": "type", "Values": ["KeysDropped"]}]}
    return list(Sdk(server).extension("DescribeEtcdEvents", request)["Events"])


def await_count(server: Server, instance: str, keys: int) -> None:
    def is_read() -> bool:
        series = Sdk(server).extension("DescribeEtcdMetrics", {"InstanceId": instance, "MetricNames": ["Keys"], "Period": 10})["Series"]
        # etcd also counts the entry that a restore writes to raise the revision.
        return any(one["Values"][-1:] in ([keys], [keys + 1]) for one in series)

    until(f"the monitor counts {keys} keys", is_read, 60)


@needs_own_members
def test_deletion_is_reported_and_a_restore_is_not(receiver: Receiver, version: str, tmp_path: Path) -> None:
    with Server(settings(receiver, CETCD_ALERTS_KEY_DROP="true")) as server:
        server.start()
        instance, etcd, certificates = made(server, version, tmp_path, 1)
        with Client(etcd["Endpoint"], certificates) as client:
            fill(client, "/app/", 200)
            cetcd(server, "snapshot", "create", instance, "small")
            fill(client, "/later/", 400)
        await_count(server, instance, 600)
        cetcd(server, "snapshot", "restore", instance, "small", "--replace")
        cetcd(server, "archive", "enable", instance)
        # The detection ignores a round that began during the restore. The round that reads the second count began later.
        with Client(etcd["Endpoint"], certificates) as client:
            for added in (10, 20):
                fill(client, "/after/", added)
                await_count(server, instance, 200 + added)

        etcdctl(version, etcd["Endpoint"], certificates, "del", "--prefix", "/app/0001")
        (event,) = until("the event is recorded", lambda: drops(server, instance), 60)
        assert re.search("from 220 to 120", event["Reason"])
        command = re.findall(r"`cetcd (history .*)`", event["Reason"])[0]
        until("the command lists the deletion", lambda: "deleted 100 keys in /app/" in cetcd(server, *command.split()))
        writes = cetcd(server, *command.split(), "--values", "-n", "200")
        assert len(set(re.findall(r"/app/0001\d+", writes))) == 100
        until("the alert fires", lambda: receiver.heard("KeysKept") == ["firing"])
        assert any(command in body["commonAnnotations"]["description"] for body in receiver.bodies)
        assert "KeysKept" not in health(Sdk(server), instance)

        with Client(etcd["Endpoint"], certificates) as client:
            fill(client, "/app/", 200)
        until("the alert resolves", lambda: receiver.heard("KeysKept") == ["firing", "resolved"])
        assert len(drops(server, instance)) == 1


@pytest.mark.variant
def test_attached_cluster_gets_the_event_and_by_default_no_alert(receiver: Receiver, version: str, tmp_path: Path) -> None:
    source = Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port()))
    with source, Server(settings(receiver, CETCD_EXTERNAL_ALLOWED_NETWORKS="127.0.0.1/32"), remote=False) as server:
        server.start()
        with Client(source.urls[0], None) as client:
            fill(client, "/app/", 200)
        instance = cetcd(server, "attach", "legacy", "--endpoints", source.urls[0]).strip()
        await_count(server, instance, 200)
        source.kill(0)
        source.start(0)
        until("the member serves again", lambda: source.etcdctl("endpoint", "health", check=False).returncode == 0, 60)
        source.etcdctl("put", "/restarted", "1")
        await_count(server, instance, 201)
        source.etcdctl("del", "--prefix", "/app/")
        (event,) = until("the event is recorded", lambda: drops(server, instance), 60)
        assert "from 201 to 1" in event["Reason"]
        await_count(server, instance, 1)
        assert receiver.heard("KeysKept") == []
