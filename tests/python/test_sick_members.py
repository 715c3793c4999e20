"""Members that run and are sick: slow and stalled disks, failed links, and a reached limit of open files."""

import contextlib
import os
import socket
import ssl
import statistics
import subprocess
import sys
import tarfile
import time

import pytest
from support.changes import SteadyWriter
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.members import client_url, made, member_processes
from support.server import Server, free_port, needs_own_members
from support.sick import failing_disk, ordinal_of, own_network, slow_disk, wrapped_versions
from support.sick_cluster import FOUND_WITHIN, OFTEN, Cluster, Observed
from support.source import Source
from support.waiting import until

pytestmark = needs_own_members


@pytest.fixture
def cluster(version, tmp_path):
    with Server(OFTEN) as server:
        yield Cluster(server.start(), version, tmp_path)


@pytest.fixture
def linked(version, tmp_path):
    with own_network(tmp_path) as links, Server({**OFTEN, "CETCD_ETCD_VERSIONS_DIR": str(links.versions)}) as server:
        server.on_exit.callback(links.mend)
        yield Cluster(server.start(), version, tmp_path), links


def test_leader_with_a_slow_disk_loses_the_leadership_and_new_clients(cluster):
    slow, slow_id = cluster.leader, cluster.id_of(cluster.leader)
    with slow_disk(slow.pid, 400):
        cluster.write_once()
        [moved] = until("the leadership is moved", lambda: cluster.events("LeaderMoved"), FOUND_WITHIN)
        assert not cluster.leads(slow) and moved["Level"].lower() == "warning"
        assert slow_id not in cluster.given_to_new_clients()
        cause = cluster.failing("DiskFast")["Reason"]

    for text in (moved["Reason"], cause):
        assert f"ms on member {ordinal_of(slow)}, and at most" in text and slow.flag("data-dir") in text, text
    assert slow in member_processes(cluster.server, cluster.instance).values(), "it had no clients, so it was not restarted"


@pytest.mark.variant
@pytest.mark.alone  # a starved leader loses its leadership, which fails writes without any remedy
def test_connected_clients_leave_a_slow_member_without_a_failed_write(cluster):
    with cluster.writers() as writers, slow_disk(cluster.leader.pid, 200):
        until("the member is restarted", lambda: cluster.events("MemberRestarted"), 2 * FOUND_WITHIN)
        for writer in writers:
            writer.wait_for(40)
        assert [writer.failures for writer in writers] == [[], [], []]

    def finished():
        return [event for event in cluster.events("HighLatency") if event["StartTime"]]

    [period] = until("the period of high latency ends", finished, FOUND_WITHIN)
    assert f"WAL fsync latency on member {ordinal_of(cluster.leader)}" in period["Reason"]
    assert cluster.events("HighLatency") == [period]
    until("the finding is resolved", lambda: not cluster.failing("DiskFast"), FOUND_WITHIN)
    assert len(until("all members get clients", lambda: len(given := cluster.given_to_new_clients()) == 3 and given)) == 3


@pytest.mark.variant
def test_attached_cluster_with_a_slow_leader_is_only_reported(version, tmp_path):
    hosts = [f"127.251.{os.getpid() % 250}.{last}" for last in (1, 2, 3)]
    with Server(OFTEN) as server, Source(tmp_path, version, hosts, tls=False, ports=(free_port(), free_port())) as source:
        attached = Observed(server.start(), cetcd(server, "attach", "prod", "--endpoints", ",".join(source.urls)).strip())
        with Client(source.urls[0], None) as client, SteadyWriter(source.urls[:1], None, pause=0.2):
            leader = client.status()["leader"]
            place = next(place for place, url in enumerate(source.urls) if Client(url, None).status()["member"] == leader)
            with slow_disk(source.processes[place].pid, 200):
                cause = until("the disk is reported", lambda: attached.failing("DiskFast"), FOUND_WITHIN)["Reason"]
                assert "on a majority of the members" in cause
                assert client.status()["leader"] == leader and attached.events("LeaderMoved") == []


@pytest.mark.variant
def test_failed_link_moves_the_leadership_to_the_member_that_reaches_all(linked):
    cluster, links = linked
    cut, middle = cluster.followers
    before = member_processes(cluster.server, cluster.instance)
    links.cut(cut, [cluster.leader])

    [moved] = until("the leadership is moved", lambda: cluster.events("LeaderMoved"), FOUND_WITHIN)
    until("all members serve", lambda: not cluster.failing("MembersHealthy"))
    ends = sorted(map(ordinal_of, (cut, cluster.leader)))
    assert moved["Reason"] == cluster.failing("MembersConnected")["Reason"] == f"members {ends[0]} and {ends[1]} cannot reach each other"
    assert cluster.leads(middle) and member_processes(cluster.server, cluster.instance) == before

    assert "name a member" in cetcd(cluster.server, "move-leader", cluster.instance, code=1)
    assert cluster.leads(middle)


@pytest.mark.variant
def test_move_leader_does_not_wait_for_a_member_that_is_cut_off(linked):
    cluster, links = linked
    cut, middle = cluster.followers
    links.cut(cut, [cluster.leader, middle])
    until("the member is down", lambda: cluster.failing("MembersHealthy"))

    cetcd(cluster.server, "move-leader", cluster.instance)
    assert cluster.leads(middle)
    assert "is degraded" in cluster.status()


@pytest.mark.variant
def test_flapping_follower_loses_its_clients_and_its_events_fold(linked):
    cluster, links = linked
    flapping, other = cluster.followers
    flapping_id = cluster.id_of(flapping)

    def folded():
        return [event for event in cluster.events("MemberDown") if (event["Count"] or 0) >= 4]

    with Client(cluster.endpoint, cluster.certificates) as connected, links.flapping(flapping, [cluster.leader, other]):
        cause = until("the flapping is reported", lambda: cluster.failing("MembersConnected"), FOUND_WITHIN)["Reason"]
        assert f"member {ordinal_of(flapping)} is flapping" in cause
        assert "firewall" in cluster.failing("MembersConnected")["Advice"]

        [event] = until("the outages fold", folded, FOUND_WITHIN)
        assert f"This happened {event['Count']} times since" in event["Message"]
        assert len(cluster.events("MemberDown")) == 3

        until("the member serves for a moment", lambda: not cluster.failing("MembersHealthy"))
        assert flapping_id not in cluster.given_to_new_clients() | {connected.status()["member"]}
        assert not cluster.failing("LeaderStable") and cluster.events("LeaderChanged") == []


@pytest.mark.variant
def test_member_without_free_files_gets_no_new_clients(version, tmp_path):
    # etcd reserves 150 files, and accepts no more connections than the rest allows.
    limit = 190
    versions = wrapped_versions(tmp_path, f"prlimit --nofile={limit}")

    with Server({**OFTEN, "CETCD_ETCD_VERSIONS_DIR": str(versions)}) as server, contextlib.ExitStack() as stack:
        cluster = Cluster(server.start(), version, tmp_path)
        full = cluster.followers[0]
        full_id = cluster.id_of(full)
        host, port = client_url(full).removeprefix("https://").split(":")
        # Recent versions of etcd close a connection that does not complete its handshake.
        tls = ssl.create_default_context(cafile=cluster.certificates / "ca.pem")
        tls.load_cert_chain(cluster.certificates / "client.pem", cluster.certificates / "client.key")
        tls.check_hostname = False
        with pytest.raises(TimeoutError):
            for _ in range(limit):
                stack.enter_context(tls.wrap_socket(socket.create_connection((host, int(port)), timeout=5)))
        # These take the place of any connection that ends.
        for _ in range(30):
            stack.enter_context(socket.create_connection((host, int(port))))

        # The endpoint notices this by itself, long before the control plane does.
        assert full_id not in cluster.given_to_new_clients()
        assert not cluster.failing("MembersConnected")

        cause = until("the limit is reported", lambda: cluster.failing("MembersConnected"), FOUND_WITHIN)["Reason"]
        assert "new connections fail" in cause and f"member {ordinal_of(full)} is {limit}" in cause, cause


@pytest.mark.variant
@pytest.mark.parametrize(("millis", "with_leader"), [(5000, True), (120_000, False)])
def test_two_stalled_disks_are_named_and_recover_is_never_advised(cluster, millis, with_leader):
    stalled = [cluster.leader, cluster.followers[0]] if with_leader else cluster.followers
    seen = []

    def has_lasted():
        seen.append(cluster.status())
        return time.monotonic() > begun + 40 and "Members are waiting for their disks" in seen[-1]

    with (
        SteadyWriter([cluster.endpoint], cluster.certificates, pause=0.05),
        slow_disk(stalled[0].pid, millis),
        slow_disk(stalled[1].pid, millis),
    ):
        begun = time.monotonic()
        until("the disks are reported beyond the time for an election", has_lasted, FOUND_WITHIN)

    assert [member.flag("data-dir") in seen[-1] for member in stalled] == [True, True], seen[-1]
    assert [text for text in seen if "cetcd recover" in text or "lost quorum" in text] == []
    until("the cluster continues", lambda: not cluster.failing("MembersHealthy"), 60)


@pytest.mark.variant
def test_error_of_the_file_system_is_reported_with_its_path(cluster):
    member = cluster.followers[0]
    with Client(client_url(cluster.leader), cluster.certificates) as client, failing_disk(member.pid, "EIO"):
        client.put("key", "value")
        [down] = until("the member exits", lambda: cluster.events("MemberDown"))
    assert f"file system of member {ordinal_of(member)} at {member.flag('data-dir')}: input/output error" in down["Reason"]

    # A start fails on the log before etcd runs.
    until("the member is back", lambda: not cluster.failing("MembersHealthy"))
    log = cluster.server.data_dir / "runtime/members" / cluster.instance / str(ordinal_of(member)) / "log/etcd.log"
    log.unlink()
    log.mkdir()
    member_processes(cluster.server, cluster.instance)[member.flag("name")].kill()
    expected = f"cannot open the log {log}: Is a directory"
    until("the failed start names the log", lambda: expected in (cluster.failing("Reconciled") or {}).get("Reason", ""))
    log.rmdir()


@pytest.mark.variant
def test_packet_loss_is_blamed_on_the_member_that_has_it(linked):
    cluster, links = linked
    lossy, other = cluster.followers
    links.cut(lossy, [cluster.leader, other], percent=30)

    def blamed():
        return [
            one["Reason"] for one in (cluster.failing("PeersNear"), *cluster.events("HighLatency")) if one and "round-trip" in one["Reason"]
        ]

    for reason in until("the slow links are reported", blamed, 400):
        sentences = [part for part in reason.split(". ") if "round-trip" in part]
        assert all(str(ordinal_of(lossy)) in part.split(" is ")[0] for part in sentences), reason


def test_past_metrics_and_logs_survive_a_restart_and_reach_the_report(version, tmp_path):
    with Server({"CETCD_MONITOR_INTERVAL_SECONDS": "1"}) as server:
        instance, etcd, certificates = made(server.start(), version, tmp_path, size=1)

        def peak(metric, seconds):
            request = {"InstanceId": instance, "MetricNames": [metric], "Seconds": seconds}
            series = Sdk(server).extension("DescribeEtcdMetrics", request)["Series"] or []
            return max((value for one in series for value in one["Values"]), default=None)

        with Client(etcd["Endpoint"], certificates) as client:
            for lease in range(1, 8):
                client.grant(lease)
            until("the leases are counted", lambda: peak("Leases", 60) == 7 and peak("Watchers", 60) is not None)
            server.stop()
            for lease in range(1, 8):
                client.revoke(lease)

        (server.data_dir / "metrics.history").unlink()
        server.start()
        until("the leases are counted again", lambda: peak("Leases", 3600) == 0)
        assert peak("Leases", 7 * 86400) == 7

        bundle = tmp_path / "report.tar.gz"
        cetcd(server, "report", instance, "--since", "3d", "--logs", "--file", str(bundle))
        with tarfile.open(bundle) as archive:
            parts = {one.name: archive.extractfile(one).read().decode() for one in archive}
        assert "7.0" in parts[f"{instance}/metrics.json"] and "ready to serve" in parts[f"{instance}/log-{instance}-etcd-0.json"]
        assert "bootstrap" in parts["serve.log"], parts["serve.log"]
        assert "could not be collected" not in parts["endpoint.log"]
        assert not any(server.credentials()["TENCENTCLOUD_SECRET_KEY"] in text or "PRIVATE KEY" in text for text in parts.values())
        assert "must be in the past" in cetcd(server, "report", "--since", "2999-01-01T00:00:00Z", code=2)


@pytest.mark.e2e
@pytest.mark.timeout(1800)
def test_healthy_cluster_gets_no_remedy_on_a_busy_host(version, tmp_path, e2e):
    if not e2e:
        pytest.skip("only in the long form")
    with Server() as server, contextlib.ExitStack() as stack:
        cluster = Cluster(server.start(), version, tmp_path)
        for _ in range(2):
            stack.callback((busy := subprocess.Popen([sys.executable, "-c", "while True: pass"])).wait)
            stack.callback(busy.kill)
        writers = stack.enter_context(cluster.writers())

        begun, findings = time.monotonic(), []

        def watch(minutes):
            findings.extend(filter(None, map(cluster.failing, ("DiskFast", "MembersConnected"))))
            return time.monotonic() > begun + 60 * minutes

        for minutes, command in [(6, ["snapshot", "create"]), (12, ["defrag"])]:
            until(f"{minutes} minutes have passed", lambda minutes=minutes: watch(minutes), 1200, pause=5)
            cetcd(server, *command, cluster.instance)
        until("20 minutes have passed", lambda: watch(20), 1200, pause=5)

        remedies = [
            one for kind in ("LeaderMoved", "MemberRestarted", "EndpointChanged") for one in cluster.events(kind) if not one["TaskId"]
        ]
        print(
            f"{sum(len(writer.times) for writer in writers)} writes, median gap {statistics.median(writers[0].gaps(0, time.monotonic())):.3f} s"
        )
        assert (findings, [one for one in remedies if one["Reason"]]) == ([], [])
