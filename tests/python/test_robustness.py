"""etcd's own robustness checker judges the traffic through the endpoint during planned changes and a crash."""

import json
import subprocess

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.life import SUBNETS, creation, wait_until_running
from support.members import member_processes
from support.server import needs_own_members
from support.waiting import until
from test_downgrade import newest
from test_other_sdks import prepared


def leader(server, instance):
    for process in member_processes(server, instance).values():
        with Client(process.flag("listen-client-urls"), None) as client:
            status = client.status()
            if status["leader"] == status["member"]:
                return process
    return None


@pytest.mark.variant
@pytest.mark.alone  # the checker gives each request 200 ms
@pytest.mark.timeout(1200)
@needs_own_members
def test_history_stays_linearizable_and_watches_complete(own_server):
    server, api, program, old, new = own_server, Sdk(own_server), prepared("robustness"), newest("3.5"), newest("3.6")
    # The checker's client has no TLS settings.
    settings = {"SecuritySettings": {"Https": False, "ClientCertAuth": False}}
    instance = api.call("CreateEtcdInstance", creation(old, SubnetIds=SUBNETS, AdvancedSettings=settings))["InstanceId"]
    endpoint = wait_until_running(api, instance)["Endpoint"]

    def kill_leader():
        killed = until("a member leads", lambda: leader(server, instance))
        killed.kill()
        until("it has another process", lambda: member_processes(server, instance).get(killed.flag("name"), killed) != killed)
        until_idle(api, instance, settling=60)

    steps = [
        lambda: cetcd(server, "resize", instance, "5"),
        lambda: cetcd(server, "resize", instance, "3"),
        kill_leader,
        lambda: cetcd(server, "defrag", instance),
        lambda: cetcd(server, "upgrade", instance, new),
        lambda: cetcd(server, "downgrade", instance, old),
    ]
    with subprocess.Popen([program, endpoint], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as checker:
        try:
            assert checker.stdout.readline() == "started\n"
            for step in [*steps, lambda: None]:
                with Client(endpoint, None) as client:
                    until("the traffic writes", client.answers, 30)
                    goal = client.status()["revision"] + 20
                    until("the traffic writes", lambda client=client, goal=goal: client.status()["revision"] > goal, 60)
                step()
            data = [member.flag("data-dir") for member in member_processes(server, instance).values()]
            output = checker.communicate("\n".join(data), timeout=600)[0]
        finally:
            checker.kill()
    print(output)
    # The checker first prints the events that a watch has missed.
    verdicts = json.loads(output.splitlines()[-1])
    assert verdicts["operations"] > 500 and verdicts["events"] > 500
    assert verdicts["recorded"] == dict.fromkeys(("assumptions", "linearization", "watch", "serializable"), "Success")
    # The controls: the same history, with one fault put in.
    assert verdicts["with_stale_read"]["linearization"].startswith("Failure")
    assert verdicts["with_lost_event"]["watch"].startswith("Failure")
