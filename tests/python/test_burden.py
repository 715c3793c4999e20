"""The requests, Raft entries and logins that cetcd costs a cluster, as etcd's own metrics count them."""

import base64
import re
import ssl
import urllib.request

import pytest
from support.command import cetcd
from support.etcd import Client, _field, _fields
from support.members import client_url, member_processes, problems
from support.server import Server, needs_own_members
from support.sick import slow_disk
from support.sick_cluster import FOUND_WITHIN, OFTEN, Cluster, Observed
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(420)]

# The hash of `secret` with the cost 15. Checking it takes about two seconds.
SLOW_HASH = b"$2a$15$abcdefghijklmnopqrstuuB1A/ENTI1pzO2sjUa3mRvMw8Yfwf38."
# A minute has this many observations.
OBSERVATIONS = 30


def metrics(url, certificates=None):
    context = None
    if certificates:
        context = ssl.create_default_context(cafile=certificates / "ca.pem")
        context.load_cert_chain(certificates / "client.pem", certificates / "client.key")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(f"{url}/metrics", timeout=30) as response:
        return response.read().decode()


def total(text, start):
    return sum(float(value) for value in re.findall(rf"^{re.escape(start)}.* (\S+)$", text, re.MULTILINE))


def requests(text, method=None):
    return total(text, f'grpc_server_started_total{{grpc_method="{method}"' if method else "grpc_server_started_total{")


def test_idle_instance_gets_few_requests_and_one_entry_a_minute(version, tmp_path):
    with Server({"CETCD_BACKUP_ARCHIVE": "true"}) as server:
        cluster = Cluster(server.start(), version, tmp_path)

        def read():
            return "".join(metrics(client_url(member), cluster.certificates) for member in cluster.members)

        def cost_of_a_minute():
            before = read()
            # Each observation lists the members once.
            goal = requests(before, "MemberList") + OBSERVATIONS
            until("the members were observed", lambda: requests(read(), "MemberList") >= goal, 120, pause=1)
            after = read()
            committed = "etcd_server_proposals_committed_total"
            return requests(after) - requests(before), (total(after, committed) - total(before, committed)) / 3

        # The first backup and its test come first.
        costs = []
        for _ in range(3):
            costs.append(cost_of_a_minute())
            if costs[-1][0] <= 275 and costs[-1][1] <= 2:
                return
        pytest.fail(f"requests and Raft entries in each minute: {costs}")


def test_slow_disk_of_an_idle_instance_is_reported(version, tmp_path):
    with Server(OFTEN) as server:
        cluster = Cluster(server.start(), version, tmp_path, 1)
        with slow_disk(cluster.leader.pid, 200):
            until("the disk is reported", lambda: cluster.failing("DiskFast"), FOUND_WITHIN)


def test_slow_password_costs_one_login_and_is_backed_up(version):
    with Server() as server:
        flags = ("--size=1", f"--version={version}", "--client-auth=password", "--no-tls", "--password-stdin")
        cetcd(server.start(), "create", "app", *flags, stdin="secret\n")
        [(name, member)] = member_processes(server, "etcd-").items()
        instance, url = Observed(server, name.removesuffix("-etcd-0")), member.flag("listen-client-urls").split(",")[0]

        def logins():
            # The check of whether authentication is on fails with this code, and hashes nothing.
            text = metrics(url)
            return requests(text, "Authenticate") - total(
                text, 'grpc_server_handled_total{grpc_code="InvalidArgument",grpc_method="Authenticate"'
            )

        with Client(url, None) as client:
            reply = client.channel.unary_unary("/etcdserverpb.Auth/Authenticate")(_field(1, b"root") + _field(2, b"secret"), timeout=30)
            before = logins()
            change = client.channel.unary_unary("/etcdserverpb.Auth/UserChangePassword")
            token = dict(_fields(reply))[2].decode()
            change(_field(1, b"root") + _field(3, base64.b64encode(SLOW_HASH)), metadata=[("token", token)], timeout=30)

        until("cetcd logs in again", lambda: logins() > before)
        cetcd(server, "snapshot", "create", "app")
        cetcd(server, "kv", "put", "app", "key", "value")
        assert logins() - before == 1
        assert not {"Quorum", "MembersHealthy"} & problems(instance.api, instance.instance)
        assert instance.events("MemberDown") == []
