"""Settings of an instance, changes that are taken back, and what is done about a full database."""

import ssl
import time

import grpc
import pytest
from support.changes import tasks_of, until_idle
from support.clients import Sdk
from support.etcd import Client, etcdctl
from support.figures import target
from support.life import described, refused
from support.members import health, made, member_processes
from support.waiting import until
from test_backups import backups
from test_auth import Cluster

PASSWORD = "first-of-all"


def settings(api, instance):
    return api.extension("DescribeEtcdConfiguration", {"InstanceId": instance})


def names(endpoint):
    """The names in the certificate that an endpoint shows."""
    host, port = endpoint.removeprefix("https://").split(":")
    return ssl.get_server_certificate((host, int(port)))


@pytest.mark.timeout(300)
def test_settings_are_in_force_once_the_task_is_done_and_a_change_can_be_cancelled(server, version, tmp_path):
    api = Sdk(server)
    instance, etcd, certificates = made(server, version, tmp_path)
    before = settings(api, instance)
    assert before["Applied"] and before["MaxRequestBytes"] == 3 << 19, before
    large = "v" * 3_000_000
    with Client(etcd["Endpoint"], certificates) as client, pytest.raises(grpc.RpcError, match="larger than max"):
        client.put("large", large)
    refused("OperationDenied", lambda: api.extension("ModifyEtcdSettings", {"InstanceId": instance, "DiskSize": before["DiskSize"] - 1}))
    api.extension("ModifyEtcdSettings", {"InstanceId": instance, "MaxRequestBytes": 4 << 20, "HeartbeatInterval": 150, "CustomDomains": "keys.example.com"})
    until_idle(api, instance, 120)
    after = settings(api, instance)
    assert (after["Applied"], after["MaxRequestBytes"], after["CustomDomains"]) == (True, 4 << 20, "keys.example.com"), after
    assert all(process.flag("heartbeat-interval") == "150" for process in member_processes(server, instance).values())
    with Client(etcd["Endpoint"], certificates) as client:
        client.put("large", large)
        assert client.get("large") == large

    api.call("ResizeEtcdInstance", {"InstanceId": instance, "Size": 5})
    task, = tasks_of(api, instance, "process")
    back = api.extension("CancelEtcdTask", {"TaskID": task["TaskID"]})["TaskID"]
    until_idle(api, instance, 120)
    ended = {one["TaskID"]: one["LifeState"] for one in tasks_of(api, instance)}
    assert (ended[task["TaskID"]], ended[back]) == ("failed", "done"), ended
    assert api.extension("DescribeEtcdAuditLog", {"InstanceId": instance})["Records"][0]["Action"] == "CancelEtcdTask"
    assert len(described(api, instance)["Members"]) == 3 and described(api, instance)["Status"] == "running"


@pytest.mark.timeout(300)
@pytest.mark.parametrize("mode", ["certificates", "tls"])
@pytest.mark.variant
def test_a_snapshot_with_a_wrong_password_fails_and_says_so(server, version, tmp_path, mode):
    cluster, api = Cluster(server, version, tmp_path, mode), Sdk(server)
    cluster.change(EnableAuth=True, Password=PASSWORD)
    for name, user, password, state in (("right", "root", PASSWORD, "done"), ("wrong", "root", "guessed", "failed"), ("unknown", "nobody", PASSWORD, "failed")):
        api.call("CreateEtcdSnapshot", {"InstanceId": cluster.instance, "SnapshotName": name, "User": user, "Password": password})
        found = until(f"{name} has ended", lambda name=name: next((one for one in backups(api, cluster.instance, name=name) if one["State"] in ("done", "failed")), None), 60)
        assert found["State"] == state and (state == "done" or user in found["FailedMsg"]), found


@pytest.mark.e2e
@pytest.mark.measured
@pytest.mark.timeout(900)
@pytest.mark.variant
def test_a_full_database_takes_writes_again_within_seconds_of_a_deletion_each_time(own_server, version, tmp_path, e2e):
    if not e2e:
        pytest.skip("writes gigabytes: only in the long form")
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path, DiskSize=1)

    def fill():
        with Client(etcd["Endpoint"], certificates) as client, pytest.raises(grpc.RpcError, match="space"):
            for number in range(1000):
                client.put(f"big/{number}", "v" * 1_400_000, 30)
        until("that is a condition", lambda: not api.extension("DescribeEtcdHealth", {"InstanceId": instance})["Healthy"], 20)

    def writes():
        try:
            with Client(etcd["Endpoint"], certificates) as client:
                return client.put("small", "value")
        except grpc.RpcError:
            return False

    for turn in range(2):
        fill()
        begun = time.monotonic()
        etcdctl(version, etcd["Endpoint"], certificates, "--command-timeout=60s", "del", "--prefix", "big/")
        until("it takes writes", writes, 60, 0.1)
        took = time.monotonic() - begun
        print(f"turn {turn}: writes again {took:.1f} s after the deletion")
        target("a full database accepts writes after a deletion", took, 25)
    fill()
    api.extension("ModifyEtcdSettings", {"InstanceId": instance, "DiskSize": 2})
    until("it takes writes with more storage", writes, 90, 0.1)
    until_idle(api, instance, 60)
    assert health(api, instance)["SpaceLeft"]["Holds"]
