"""What an operator does by hand, on real etcd: restarts, leadership, space, the pause, logs, patches."""

import datetime
import json
import os
import signal

import pytest
from support.changes import SteadyWriter, tasks_of
from support.clients import Sdk
from support.command import cetcd, following
from support.etcd import Client
from support.members import health, made, member_processes
from support.server import installed_versions
from support.waiting import until


@pytest.fixture(scope="module")
def cluster(patient_server, version, tmp_path_factory):
    instance, etcd, certificates = made(patient_server, version, tmp_path_factory.mktemp("operations"))
    return patient_server, instance, etcd["Endpoint"], certificates


def pids(server, instance):
    return {name: process.pid for name, process in member_processes(server, instance).items()}


def members(server, instance):
    return cetcd(server, "members", instance, "--output", "json")


@pytest.mark.variant
def test_members_restart_on_request_and_no_write_is_lost(cluster):
    server, instance, endpoint, certificates = cluster
    with SteadyWriter([endpoint], certificates) as writer:
        for named, expected in ((f"{instance}-etcd-1", [1]), (instance, [0, 1, 2])):
            before = pids(server, instance)
            task, = cetcd(server, "restart", named, "--output", "json")["Tasks"]
            assert (task["TaskType"], task["LifeState"]) == ("restart_members", "done")
            assert sorted(int(name[-1]) for name, pid in pids(server, instance).items() if pid != before[name]) == expected
    writer.nothing_lost()


def test_leadership_goes_to_the_member_that_is_named(cluster):
    server, instance, *_ = cluster
    follower = [one["Name"] for one in members(server, instance) if one["Role"] == "Voter"][-1]
    cetcd(server, "move-leader", instance, follower)
    assert [one["Name"] for one in members(server, instance) if one["Role"] == "Leader"] == [follower]


def test_compacting_and_defragmenting_give_the_space_of_history_back(cluster):
    server, instance, endpoint, certificates = cluster
    with Client(endpoint, certificates) as client:
        for _ in range(30):
            client.put("large", "x" * 200_000)
    cetcd(server, "compact", instance)
    assert min(one["DatabaseSize"] for one in members(server, instance)) > 5_000_000
    cetcd(server, "defrag", instance)
    assert max(one["DatabaseSize"] for one in members(server, instance)) < 2_000_000


def test_a_member_of_a_paused_instance_stays_down_over_a_restart_of_the_service(cluster):
    server, instance, *_ = cluster
    member = f"{instance}-etcd-2"
    cetcd(server, "pause", instance, "--note", "a new disk")
    os.kill(pids(server, instance)[member], signal.SIGKILL)
    until("its end is observed", lambda: not health(Sdk(server), instance)["MembersHealthy"]["Holds"])
    server.kill()
    server.start()  # it is ready once it has reconciled every instance
    assert member not in pids(server, instance)
    status = cetcd(server, "status", instance)
    assert "a new disk" in status and f"cetcd resume {instance}" in status, status
    assert "暂停托管" in cetcd(server, "status", instance, "--language", "zh-CN")
    assert len(cetcd(server, "logs", member, "--tail", "5").splitlines()) == 5
    cetcd(server, "resume", instance)
    cetcd(server, "wait", instance, "--for", "running")


def test_logs_events_and_the_list_are_followed(cluster):
    server, instance, *_ = cluster
    with (following(server, "logs", instance, "0", "-f", "-n", "1") as log,
          following(server, "events", instance, "-f", "--limit", "1", "-o", "json") as events,
          following(server, "list", "-w", "-o", "json") as lists):
        for lines in (log, events, lists):
            next(lines)
        cetcd(server, "restart", instance, "0")
        cetcd(server, "settings", instance, "--name", "renamed")
        assert any("ready to serve client requests" in line for line in log)
        assert any(json.loads(line)["Type"] == "MemberRestarted" for line in events)
        assert any(json.loads(line)[0]["Name"] == "renamed" for line in lists)


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_an_instance_is_patched_in_its_own_window_after_a_restore_test(own_server):
    server, api = own_server, Sdk(own_server)
    patches = [version for version in installed_versions() if version.startswith("v3.5.")]
    if len(patches) < 2:
        pytest.skip("no two patches of etcd 3.5 here: scripts/versions --all")
    now = datetime.datetime.now(datetime.timezone.utc)
    instances = {}
    for name, hours in (("later", (5, 6)), ("now", (-1, 1))):
        instances[name] = cetcd(server, "create", name, "--size", "1", "--version", patches[0]).strip()
        window = "-".join(f"{now + datetime.timedelta(hours=hour):%H:%M}" for hour in hours)
        cetcd(server, "settings", name, "--auto-upgrade", "patch", "--window", window)
    until("an upgrade begins", lambda: tasks_of(api, instances["now"])[0]["TaskType"] == "upgrade_instance", 200, 1)
    assert "passed" in [backup["ProofState"] for backup in cetcd(server, "snapshot", "list", "now", "--output", "json")]
    cetcd(server, "wait", "now", "--for", "task")
    assert [one["Members"][0]["Version"] for one in cetcd(server, "list", "--output", "json")] == [patches[0], patches[-1]]
