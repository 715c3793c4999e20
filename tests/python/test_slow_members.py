"""Members that are slow, and not down: the status names the cause that has evidence, and no remedy makes things worse."""

import contextlib
import re
import shlex
import threading
import time

import grpc
import pytest
from support import overload
from support.command import cetcd
from support.etcd import Client
from support.members import member_processes
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, Server, needs_own_members
from support.sick import ordinal_of, own_network, slow_disk, starved, wrapped_versions
from support.sick_cluster import FOUND_WITHIN, OFTEN, Cluster
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant]

SETTINGS = {**OFTEN, **NO_RATE_LIMIT}


@pytest.fixture
def cluster(version, tmp_path):
    with Server(SETTINGS) as server:
        yield Cluster(server.start(), version, tmp_path)


@contextlib.contextmanager
def slow_disks(members, millis):
    with contextlib.ExitStack() as stack:
        for member in members:
            stack.enter_context(slow_disk(member.pid, millis))
        yield


def reports_during(cluster, seconds, then=lambda _: True):
    """The failing conditions with their advice, as text, for at least that long and until one matches `then`."""
    seen, end = [], time.monotonic() + seconds

    def is_over():
        failing = [one for one in cluster.health()["Conditions"] if not one["Holds"]]
        seen.append("\n".join(f"{one['Type']}: {one['Title']}: {one['Reason']}. {one['Advice']}" for one in failing))
        return time.monotonic() > end and then(seen[-1])

    until("the fault has lasted and is reported", is_over, seconds + FOUND_WITHIN, pause=0.5)
    return seen


def containing(texts, *phrases):
    return [text for text in texts if any(phrase in text for phrase in phrases)][:1]


@pytest.mark.alone  # the overloaded member needs a core of its own
@pytest.mark.parametrize("size", [3, 1])
def test_overloading_client_stays_with_its_member(version, tmp_path, size):
    versions = wrapped_versions(tmp_path, "env GOMAXPROCS=1")
    with Server({**NO_RATE_LIMIT, "CETCD_ETCD_VERSIONS_DIR": str(versions)}) as server:
        cluster = Cluster(server.start(), version, tmp_path, size)
        busy = [*cluster.followers, cluster.leader][0]
        busy_id = cluster.id_of(busy)

        with cluster.client_of(busy) as client, cluster.writers(6):
            overload.fill(client)
            with overload.overloading(client, burst=6 if size > 1 else 25) as errors:
                seen = reports_during(cluster, 70 if size > 1 else 30, lambda text: "cetcd slow" in text)
                if size > 1:
                    assert busy_id not in cluster.given_to_new_clients()
            assert client.status(timeout=10)["member"] == busy_id

        assert [error for error in errors if "etcdserver" not in error] == []
        assert containing(seen, "flapping", "firewall", "cetcd recover", "its disk", "fsync") == []
        assert f"member {ordinal_of(busy)} responds slowly" in seen[-1].lower(), seen[-1]
        assert cluster.events("MemberRestarted") == []


@pytest.mark.alone
def test_busy_member_that_is_cut_off_loses_its_clients(version, tmp_path):
    with own_network(tmp_path) as links, Server({**SETTINGS, "CETCD_ETCD_VERSIONS_DIR": str(links.versions)}) as server:
        server.on_exit.callback(links.mend)
        cluster = Cluster(server.start(), version, tmp_path)
        cut, other = cluster.followers
        cut_id = cluster.id_of(cut)

        with cluster.client_of(cut) as client, Client(cluster.endpoint, cluster.certificates) as filler:
            overload.fill(filler)
            with overload.overloading(client, work=0.2, pause=0, is_serializable=True):
                links.cut(cut, [cluster.leader, other])
                until("the client has moved", lambda: client.answers() and client.status(timeout=10)["member"] != cut_id, 30)


def test_member_is_not_restarted_after_its_disk_has_recovered(version, tmp_path):
    with Server() as server:
        cluster = Cluster(server.start(), version, tmp_path)
        with cluster.writers(6):
            with slow_disk(cluster.followers[0].pid, 100):
                until("the disk is reported", lambda: cluster.failing("DiskFast"), FOUND_WITHIN)
            until("the finding is resolved", lambda: not cluster.failing("DiskFast"), FOUND_WITHIN)
        assert cluster.events("MemberRestarted") == []


def test_slow_followers_are_no_loss_of_quorum(cluster):
    with cluster.writers(6), slow_disks(cluster.followers, 400):
        seen = reports_during(cluster, 40, lambda text: all(member.flag("data-dir") in text for member in cluster.followers))
    assert containing(seen, "cetcd recover", "firewall", "Quorum: None") == []


def test_shared_slowness_is_a_notice_without_an_alert_or_a_remedy(version, tmp_path):
    with Receiver() as receiver:
        alerts = {"CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/", "CETCD_ALERTS_AFTER_SECONDS": "0"}
        with Server({**SETTINGS, **alerts}) as server:
            cluster = Cluster(server.start(), version, tmp_path)
            with cluster.writers(), slow_disks(cluster.members, 55):
                reports_during(cluster, 45, lambda text: all(member.flag("data-dir") in text for member in cluster.members))
                until("the instance is healthy", lambda: cluster.health()["Healthy"])
                status = cluster.status()
                assert "WAL fsync" in status and " is healthy" in status, status
                assert len(cluster.given_to_new_clients()) == 3

                [period] = cluster.events("HighLatency")
                assert period["Reason"].count("WAL fsync latency on member") == 3

            until("the notice ends", lambda: not cluster.failing("DiskFast"), FOUND_WITHIN)
            assert (receiver.heard("DiskFast"), cluster.events("LeaderMoved"), cluster.events("MemberRestarted")) == ([], [], [])


def test_stalling_disk_is_not_blamed_on_the_network(cluster):
    member, over = cluster.followers[0], threading.Event()

    def stall():
        while not over.is_set():
            with slow_disk(member.pid, 60_000):
                over.wait(5)
            over.wait(8)

    thread = threading.Thread(target=stall)
    with cluster.writers():
        thread.start()
        try:
            seen = reports_during(cluster, 0, lambda text: "MembersConnected" in text)
        finally:
            over.set()
            thread.join()

    assert containing(seen, "firewall", "flapping") == []
    for phrase in (f"member {ordinal_of(member)} responds slowly", "waiting for its disk", "cetcd slow"):
        assert phrase in seen[-1].lower(), seen[-1]


def test_starved_member_is_not_blamed_on_the_network(cluster):
    with cluster.writers(6), starved(cluster.followers[0].pid):
        seen = reports_during(cluster, 30, lambda text: "cetcd slow" in text and "waited for one" in text)
    assert containing(seen, "firewall", "flapping") == []


def test_shrinking_cluster_removes_its_slow_members(version, tmp_path):
    with Server(SETTINGS) as server:
        cluster = Cluster(server.start(), version, tmp_path, 5)
        with slow_disks(cluster.members[:2], 200):
            cluster.write_once()
            reports_during(cluster, 0, lambda text: text.count("on a majority of the members") == 2)
            cetcd(server, "resize", cluster.instance, "3")
        assert sorted(map(ordinal_of, member_processes(server, cluster.instance).values())) == [2, 3, 4]


def test_status_reports_the_health_after_its_wait(cluster):
    def has_stalled():
        try:
            client.put("key", "value", timeout=0.3)
        except grpc.RpcError:
            return True
        return False

    with cluster.client_of(cluster.leader) as client, slow_disks(cluster.members, 120_000):
        until("writes have stopped", has_stalled)
        status = cetcd(cluster.server, "status", cluster.instance, "-o", "json")
    assert not status["Health"]["Healthy"]
    until("the cluster continues", lambda: cluster.health()["Healthy"], 60)


def test_slow_leader_is_relieved_while_a_resize_waits_for_a_learner(version, tmp_path):
    gate = tmp_path / "gate"
    gate.touch()
    held = f"""sh -c 'while [ "$0" = 3 ] && [ -e {gate} ]; do sleep 0.1; done; exec "$@"' "$ordinal" """
    with Server({**SETTINGS, "CETCD_ETCD_VERSIONS_DIR": str(wrapped_versions(tmp_path, held))}) as server:
        server.on_exit.callback(gate.unlink, missing_ok=True)
        cluster = Cluster(server.start(), version, tmp_path)
        cetcd(server, "resize", cluster.instance, "5", "--no-wait")

        with slow_disk(cluster.leader.pid, 200):
            until("the leadership is moved", lambda: cluster.events("LeaderMoved"), FOUND_WITHIN)
            assert not cluster.leads(cluster.leader)
        gate.unlink()
        cetcd(server, "wait", cluster.instance, "--for", "task")


def test_status_gives_the_command_for_a_transfer_that_backs_off(cluster):
    with slow_disk(cluster.leader.pid, 200):
        cluster.write_once()
        until("the leadership is moved", lambda: cluster.events("LeaderMoved"), FOUND_WITHIN)
    second = next(filter(cluster.leads, cluster.followers))

    with slow_disk(second.pid, 200):
        [command] = until("the status has a command", lambda: re.findall(r"`cetcd (move-leader[^`]*)`", cluster.status()), 90)
        cetcd(cluster.server, *shlex.split(command))
        assert not cluster.leads(second)
        until("the command is withdrawn", lambda: "move-leader" not in cluster.status())
