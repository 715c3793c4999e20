"""The status and the events name an election and a planned restart for what they are."""

import signal
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.members import client_url, health, made, member_processes
from support.server import Server
from support.waiting import until


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.variant)])
def test_planned_restart_reports_no_member_as_down(own_server: Server, version: str, tmp_path: Path, size: int) -> None:
    instance, _, _ = made(own_server, version, tmp_path, size)
    cetcd(own_server, "restart", instance, "--yes")
    events = cetcd(own_server, "events", instance)
    assert events.count("stopped for a rolling restart") == size
    assert "is down" not in events and "lost quorum" not in events, events


@pytest.mark.variant
def test_election_is_not_reported_as_a_lost_quorum(own_server: Server, version: str, tmp_path: Path) -> None:
    server, api = own_server, Sdk(own_server)
    instance, _, certificates = made(server, version, tmp_path, 3)
    # A long election timeout makes the election last long enough to be seen.
    cetcd(server, "settings", instance, "--heartbeat-interval", "500", "--election-timeout", "8000", "--yes")

    def leads(process: object) -> bool:
        with Client(client_url(process), certificates) as client:
            status = client.status()
        return bool(status["member"] == status["leader"])

    [leader] = filter(leads, member_processes(server, instance).values())
    cetcd(server, "pause", instance)
    leader.kill(signal.SIGKILL)
    until("no member serves", lambda: not health(api, instance)["Quorum"]["Holds"])
    status = cetcd(server, "status", instance)
    assert "recover" not in status and "lost quorum" not in status and "no backup has" not in status, status
    cetcd(server, "resume", instance)
    until("the cluster has a leader", lambda: health(api, instance)["Quorum"]["Holds"], 60)
