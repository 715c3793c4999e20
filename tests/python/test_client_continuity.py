"""What clients notice of restores, resizes and a full endpoint: old password tokens, promotions, leases and file descriptors."""

import resource
import socket
import threading
from contextlib import ExitStack

import grpc
import pytest
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client, _field, _fields
from support.members import health, made, member_processes
from support.server import installed
from support.waiting import until
from test_auth import Cluster

PASSWORD = "first-of-all"


@pytest.mark.timeout(300)
def test_token_from_before_a_restore_is_refused_at_once(own_server, version, tmp_path):
    cluster = Cluster(own_server, version, tmp_path, "plain")
    cluster.change(EnableAuth=True, Password=PASSWORD)
    cetcd(own_server, "snapshot", "create", cluster.instance, "early")
    for _ in range(2):
        with Client(cluster.endpoint, None) as client:
            log_in = client.channel.unary_unary("/etcdserverpb.Auth/Authenticate")
            put = client.channel.unary_unary("/etcdserverpb.KV/Put")
            login, write = _field(1, b"root") + _field(2, PASSWORD.encode()), _field(1, b"key") + _field(2, b"value")
            token = dict(_fields(log_in(login, timeout=20)))[2].decode()
            # The next token carries an index that a new log would not reach by itself.
            for _ in range(200):
                put(write, metadata=[("token", token)], timeout=20)
            token = dict(_fields(log_in(login, timeout=20)))[2].decode()
            cetcd(own_server, "snapshot", "restore", cluster.instance, "early", "--replace", "--yes")
            with pytest.raises(grpc.RpcError) as refusal:
                put(write, metadata=[("token", token)], timeout=20, wait_for_ready=True)
            assert "invalid auth token" in refusal.value.details()
    cluster.guarded_by(PASSWORD)


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_slow_requests_survive_a_rolling_restart(own_server, tmp_path):
    instance, etcd, certificates = made(own_server, installed("v3.5.16"), tmp_path, size=3)
    failures, answers, over = [], [], threading.Event()
    with Client(etcd["Endpoint"], certificates) as client:
        # etcd hashes the password for tens of milliseconds, and sends nothing meanwhile.
        request = _field(1, b"somebody") + _field(2, PASSWORD.encode())
        client.channel.unary_unary("/etcdserverpb.Auth/UserAdd")(request, timeout=20)
        change_password = client.channel.unary_unary("/etcdserverpb.Auth/UserChangePassword")

        def keep_asking():
            while not over.is_set():
                try:
                    answers.append(change_password(request, timeout=20))
                except grpc.RpcError as failure:
                    failures.append(failure.details())

        asking = threading.Thread(target=keep_asking)
        asking.start()
        try:
            cetcd(own_server, "restart", instance)
        finally:
            over.set()
            asking.join()
    assert answers and failures == []


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_learners_are_promoted_through_the_leader(own_server, tmp_path):
    cluster = Cluster(own_server, installed("v3.5.16"), tmp_path, "certificates", size=3)
    cluster.change(EnableAuth=True, Password=PASSWORD)
    members = member_processes(own_server, cluster.instance)
    cetcd(own_server, "move-leader", cluster.instance, max(members))
    cetcd(own_server, "resize", cluster.instance, "5")
    logs = list((own_server.data_dir / "runtime/members" / cluster.instance).glob("*/log/*"))
    assert len(logs) >= 5, logs
    assert not [log for log in logs if "failed to promote a member" in log.read_text()]


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_lease_checkpoints_are_on_until_turned_off(own_server, version, tmp_path):
    instance, _, _ = made(own_server, version, tmp_path, size=1)

    def state():
        (member,) = member_processes(own_server, instance).values()
        return cetcd(own_server, "settings", instance, "-o", "json")["LeaseCheckpoints"], "checkpoint" in " ".join(member.argv[1:]).lower()

    assert state() == (True, True)
    cetcd(own_server, "settings", instance, "--lease-checkpoints", "off")
    assert state() == (False, False)


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_endpoint_out_of_file_descriptors_is_reported(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path, size=1)
    api, (endpoint,) = Sdk(own_server), own_server.processes("endpoint")
    host, port = etcd["Endpoint"].split("://")[1].rsplit(":", 1)
    soft, hard = resource.prlimit(endpoint.pid, resource.RLIMIT_NOFILE)
    with Client(etcd["Endpoint"], certificates) as connected, ExitStack() as crowd:
        connected.put("before", "1", timeout=20)
        resource.prlimit(endpoint.pid, resource.RLIMIT_NOFILE, (64, hard))
        for _ in range(64):
            crowd.enter_context(socket.create_connection((host, int(port)), 10))
        until("the shortage is reported", lambda: "file descriptors (limit 64" in health(api, instance)["ConnectionsLeft"]["Reason"], 30)
        connected.put("during", "1", timeout=20)
    resource.prlimit(endpoint.pid, resource.RLIMIT_NOFILE, (soft, hard))
    until("the condition clears", lambda: health(api, instance)["ConnectionsLeft"]["Holds"], 30)
    assert [process.pid for process in own_server.processes("endpoint")] == [endpoint.pid]
