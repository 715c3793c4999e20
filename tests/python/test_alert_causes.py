"""An alert has the cause and the step of the status, and a fault that recurs is one alert."""

import shutil
import signal
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.members import health, made, member_processes
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, Server, needs_own_members
from support.waiting import until

pytestmark = [needs_own_members]


def alerting_server(receiver: Receiver, after_seconds: int) -> Server:
    alerts = {"CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/", "CETCD_ALERTS_AFTER_SECONDS": str(after_seconds)}
    return Server({**NO_RATE_LIMIT, **alerts})


def annotations(receiver: Receiver, condition: str) -> list[dict[str, str]]:
    return [body["commonAnnotations"] for body in receiver.bodies if body["commonLabels"]["condition"] == condition]


@pytest.mark.variant
def test_alert_has_the_step_of_the_status(version: str, tmp_path: Path) -> None:
    with Receiver() as receiver, alerting_server(receiver, 10) as server:
        api = Sdk(server.start())
        instance, _, _ = made(server, version, tmp_path, 1)
        cetcd(server, "snapshot", "create", instance, "good")

        [member] = member_processes(server, instance).values()
        data = Path(member.flag("data-dir"))
        member.kill(signal.SIGSTOP)
        shutil.rmtree(data / "member")
        member.kill()

        [alert] = until("the outage is an alert", lambda: annotations(receiver, "Quorum"), 90)
        shown = health(api, instance)["Quorum"]
        assert alert["advice"] == shown["Advice"]
        assert "restore" in alert["advice"] and "cetcd recover" not in alert["advice"]
        assert "missing" in alert["description"]


def test_member_that_keeps_exiting_is_one_alert_and_blocks_nothing(version: str, tmp_path: Path) -> None:
    with Receiver() as receiver, alerting_server(receiver, 0) as server:
        api = Sdk(server.start())
        instance, _, _ = made(server, version, tmp_path, 1)

        def kill_and_await_restart() -> None:
            [member] = member_processes(server, instance).values()
            member.kill()
            until("the member is restarted", lambda: set(member_processes(server, instance).values()) - {member}, 60)
            cetcd(server, "wait", instance, "--timeout", "60s")

        for _ in range(3):
            assert "InstanceStable" not in health(api, instance)
            kill_and_await_restart()
        [alert] = until("the recurrence is an alert", lambda: annotations(receiver, "InstanceStable"))
        warning = health(api, instance)["InstanceStable"]
        assert "failed 3 times" in alert["description"] and alert["advice"] == warning["Advice"]
        assert "needs attention" in cetcd(server, "status", instance)

        cetcd(server, "restart", instance, *(["--yes"] if "--yes" in cetcd(server, "restart", "--help") else []))
        assert health(api, instance)["InstanceStable"] == warning, "a planned restart is no failure"
        assert receiver.heard("InstanceStable") == ["firing"]
