"""`etcdctl --cluster` reaches each member once, and a synced member list outlives the members."""

import json
import os
import random
import signal
import socket
from urllib.parse import urlsplit

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client, etcdctl
from support.life import SUBNETS, creation, credentials_of, described
from support.members import folders, made, member_processes
from support.server import Server
from support.waiting import until

STATUS = ("endpoint", "status", "--cluster", "-w", "json")


def advertised(version, endpoint, certificates):
    """The pairs of URL and member ID in the member list."""
    members = json.loads(etcdctl(version, endpoint, certificates, "member", "list", "-w", "json").stdout)["members"]
    return sorted((url, member["ID"]) for member in members for url in member["clientURLs"])


def responders(statuses):
    """The pairs of URL and member ID in the output of `endpoint status`."""
    return sorted((one["Endpoint"], one["Status"]["header"]["member_id"]) for one in statuses)


def defragmentations(server, instance):
    logs = [(folder / "log/etcd.log").read_text() for _, folder in folders(server, instance)]
    return [log.count("starting defragment") + log.count("starting to defragment") for log in logs]


def public_server(**settings):
    address = f"127.{random.SystemRandom().randrange(251, 255)}.{random.SystemRandom().randrange(256)}.1"
    return Server({"CETCD_INTERNET_ADDRESS": address, "CETCD_INTERNET_PORTS": "32000-32009", **settings})


def public_instance(server, version, directory):
    api = Sdk(server)
    instance = api.extension("CreateEtcdInstance", creation(version, AllowedNetworks=["127.0.0.1/32"]))["InstanceId"]
    cetcd(server, "wait", instance, "--for", "idle")
    public = api.extension("DescribeEtcdInternet", {"InstanceId": instance})["Endpoint"]
    return instance, public, credentials_of(api, instance, directory / "credentials")


def test_cluster_flag_reaches_each_member_once_and_reports_a_dead_one(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path)
    access = (version, etcd["Endpoint"], certificates)
    etcdctl(*access, "defrag", "--cluster")
    assert defragmentations(own_server, instance) == [1, 1, 1]
    statuses = json.loads(etcdctl(*access, *STATUS).stdout)
    members = advertised(*access)
    assert responders(statuses) == members

    follower = next(one["Endpoint"] for one in statuses if one["Status"]["leader"] != one["Status"]["header"]["member_id"])
    cetcd(own_server, "wait", instance, "--for", "idle")
    cetcd(own_server, "pause", instance)
    processes = member_processes(own_server, instance).values()
    os.kill(next(one.pid for one in processes if one.flag("advertise-client-urls") == follower), signal.SIGKILL)
    api = Sdk(own_server)
    until("the member is down", lambda: any(one["Status"] != "Running" for one in described(api, instance)["Members"]), 60)
    done = etcdctl(*access, *STATUS, check=False)
    assert done.returncode != 0
    assert responders(json.loads(done.stdout)) == [member for member in members if member[0] != follower]
    cetcd(own_server, "resume", instance)


@pytest.mark.variant
def test_advertised_url_outlives_its_member(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path, size=1)
    [(url, first)] = advertised(version, etcd["Endpoint"], certificates)
    cetcd(own_server, "wait", instance, "--for", "idle")
    # The first move leaves ordinal 0 empty, and the second gives it to a new member.
    for subnet in SUBNETS[1:3]:
        cetcd(own_server, "settings", instance, "--subnet", subnet)
        [(_, successor)] = advertised(version, url, certificates)
        assert successor != first
        etcdctl(version, url, certificates, "put", "subnet", subnet)


@pytest.mark.variant
def test_members_stop_advertising_ports_if_one_is_taken(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path, size=1)
    [(url, _)] = advertised(version, etcd["Endpoint"], certificates)
    cetcd(own_server, "wait", instance, "--for", "idle")
    cetcd(own_server, "hibernate", instance)
    with socket.create_server((urlsplit(url).hostname, urlsplit(url).port)):
        cetcd(own_server, "wake", instance)
        urls = dict(advertised(version, etcd["Endpoint"], certificates))
        assert etcd["Endpoint"] in urls and url not in urls


def test_ctl_reaches_each_member_behind_one_public_port(version, tmp_path):
    with public_server() as server:
        instance, public, certificates = public_instance(server.start(), version, tmp_path)
        assert [url for url, _ in advertised(version, public, certificates)] == [public] * 3
        # The shared port avoids the member that has this client.
        with Client(public, certificates, connect_ms=20_000) as client:
            client.put("key", "value", timeout=20)
            for count, address in enumerate(["public", "private"], 1):
                cetcd(server, "ctl", instance, "--address", address, "--", "defrag", "--cluster")
                assert defragmentations(server, instance) == [count] * 3


@pytest.mark.variant
def test_public_member_ports_follow_the_public_address(version, tmp_path):
    with public_server(CETCD_INTERNET_MEMBER_PORTS="6") as server:
        instance, public, certificates = public_instance(server.start(), version, tmp_path)
        members = advertised(version, public, certificates)
        assert [urlsplit(url).port for url, _ in members] == [32001, 32002, 32003]
        assert responders(json.loads(etcdctl(version, public, certificates, *STATUS).stdout)) == members
        assert "public ports are in use" in cetcd(server, "create", "second", "--allow", "127.0.0.1", code=3)

        port = (urlsplit(public).hostname, 32001)
        with socket.create_connection(port, 20, source_address=("127.0.0.9", 0)) as not_allowed:
            assert not_allowed.recv(1) == b""
        cetcd(server, "internet", "disable", instance)
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(port, 20)
