"""What people do to a cluster's member list with etcdctl, and members that a change does not need to wait for."""

import json
import socket
from pathlib import Path

import pytest
from support.changes import SteadyWriter, tasks_of, until_idle
from support.clients import Sdk
from support.etcd import Client, etcdctl
from support.members import client_url, health, made, member_processes, problems
from support.waiting import until

ELSEWHERE = "https://127.0.0.9"


def peers(version, endpoint, certificates):
    """The cluster's own list: peer URLs by hexadecimal ID; nothing while nobody answers."""
    answer = etcdctl(version, endpoint, certificates, "member", "list", "-w", "json", check=False)
    members = json.loads(answer.stdout)["members"] if answer.returncode == 0 else []
    return {f"{member['ID']:x}": member.get("peerURLs", []) for member in members}


def data_of(server, instance):
    """Which directory each member has its data in: another one in its place has another number."""
    paths = {name: Path(process.flag("data-dir"), "member") for name, process in member_processes(server, instance).items()}
    return {name: path.stat().st_ino for name, path in paths.items()}


def changes_urls(server, version, directory, size):
    """Every way to change peer URLs: of one member beside the right one, of one in its place, of all. The URLs are as
    they were a moment later; no process ends, no data goes, and clients notice nothing."""
    api = Sdk(server)
    instance, etcd, certificates = made(server, version, directory, size)
    endpoint = etcd["Endpoint"]
    right = peers(version, endpoint, certificates)
    processes = {name: process.pid for name, process in member_processes(server, instance).items()}
    data = data_of(server, instance)
    first, url = next((member, urls[0]) for member, urls in right.items())
    edits = [{first: f"{ELSEWHERE}:2380,{url}"}, {first: f"{ELSEWHERE}:2380"},
             {member: f"{ELSEWHERE}:{2380 + place}" for place, member in enumerate(right)}]
    with SteadyWriter([endpoint], certificates) as writer:
        for edit in edits:
            for member, urls in edit.items():
                etcdctl(version, endpoint, certificates, "member", "update", member, f"--peer-urls={urls}")
            until("the peer URLs are right again", lambda: peers(version, endpoint, certificates) == right, 30, 0.1)
        writer.wait_for(5)
    writer.nothing_lost()
    assert {name: process.pid for name, process in member_processes(server, instance).items()} == processes
    assert data_of(server, instance) == data
    until("nothing is wrong", lambda: not problems(api, instance), 30, 0.2)
    told = api.extension("DescribeEtcdEvents", {"InstanceId": instance})["Events"]
    assert any("member update" in event.get("Reason", "") for event in told), told


@pytest.mark.variant
def test_peer_urls_that_a_person_changed_are_put_back_and_no_member_is_touched(patient_server, version, tmp_path):
    changes_urls(patient_server, version, tmp_path, 3)


@pytest.mark.variant
def test_the_only_member_goes_on_when_a_person_changes_its_peer_url(patient_server, version, tmp_path):
    changes_urls(patient_server, version, tmp_path, 1)


@pytest.mark.variant
def test_a_voter_that_a_person_added_and_never_started_is_removed(patient_server, version, tmp_path):
    api = Sdk(patient_server)
    instance, etcd, certificates = made(patient_server, version, tmp_path)
    before = peers(version, etcd["Endpoint"], certificates)

    def added():
        # etcd takes nobody in before its voters have known each other for some seconds.
        answer = etcdctl(version, etcd["Endpoint"], certificates, "member", "add", "x", f"--peer-urls={ELSEWHERE}:2380", check=False)
        return answer.returncode == 0

    until("it is added", added, 30, 0.5)
    until("it is told", lambda: "never" in health(api, instance).get("MembersKnown", {}).get("Reason", "")
          or "was added manually" in health(api, instance).get("MembersKnown", {}).get("Reason", ""), 20, 0.1)
    until("it is removed", lambda: peers(version, etcd["Endpoint"], certificates) == before, 90, 0.5)
    until("nothing is wrong", lambda: health(api, instance).get("MembersKnown", {}).get("Holds"), 20, 0.2)


def test_a_member_that_a_person_removed_joins_anew(patient_server, version, tmp_path):
    instance, etcd, certificates = made(patient_server, version, tmp_path)
    endpoint = etcd["Endpoint"]
    before = peers(version, endpoint, certificates)
    with SteadyWriter([endpoint], certificates) as writer:
        removed = next(iter(before))

        def gone():
            # The answer may be lost with the member that gave it: the list tells.
            etcdctl(version, endpoint, certificates, "member", "remove", removed, check=False)
            now = peers(version, endpoint, certificates)
            return now and removed not in now

        until("it is removed", gone, 30, 0.5)

        def three_again():
            now = peers(version, endpoint, certificates)
            return removed not in now and sorted(now.values()) == sorted(before.values())

        until("another has its place", three_again, 60, 0.2)
        until_idle(Sdk(patient_server), instance)
        writer.wait_for(5)
    writer.nothing_lost()


def listening(host, port):
    """A listener there; nothing while a process that was killed still has the port: it loses its name before its files."""
    try:
        return socket.create_server((host, port))
    except OSError:
        return None


@pytest.mark.variant
def test_five_members_shrink_to_three_though_two_cannot_start(own_server, version, tmp_path):
    api = Sdk(own_server)
    instance, etcd, certificates = made(own_server, version, tmp_path, 5)
    processes = member_processes(own_server, instance)
    # One that would stay, and one that would leave: something else has their ports.
    dead = [f"{instance}-etcd-{ordinal}" for ordinal in (0, 4)]
    own_server.stop()
    taken = []
    try:
        for name in dead:
            processes[name].kill()
            until("it has ended", lambda name=name: name not in member_processes(own_server, instance), 20, 0.05)
            host, port = processes[name].flag("listen-peer-urls").removeprefix("https://").rsplit(":", 1)
            taken.append(until(f"the port of {name} is free", lambda host=host, port=port: listening(host, int(port)), 20, 0.02))
        own_server.start()
        api.call("ResizeEtcdInstance", {"InstanceId": instance, "Size": 3})
        until("it has three members", lambda: tasks_of(api, instance)[0]["LifeState"] == "done", 90, 0.2)
    finally:
        for listener in taken:
            listener.close()
    left = member_processes(own_server, instance)
    assert sorted(left) == [f"{instance}-etcd-{ordinal}" for ordinal in (1, 2, 3)], left
    with Client(etcd["Endpoint"], certificates) as client:
        client.put("after", "it")


@pytest.mark.variant
def test_an_alarm_over_equal_data_is_disarmed_while_clients_go_on_writing(patient_server, version, tmp_path):
    api = Sdk(patient_server)
    instance, etcd, certificates = made(patient_server, version, tmp_path)
    processes = member_processes(patient_server, instance)
    with SteadyWriter([etcd["Endpoint"]], certificates) as writer:
        writer.wait_for(50)
        with Client(client_url(next(iter(processes.values()))), certificates) as client:
            client.raise_corrupt()
        writer.wait_for(50)
    writer.nothing_lost()
    told = api.extension("DescribeEtcdEvents", {"InstanceId": instance})["Events"]
    assert not any("DataConsistent" in json.dumps(event) for event in told), told
    assert {name: p.pid for name, p in member_processes(patient_server, instance).items()} == {name: p.pid for name, p in processes.items()}
