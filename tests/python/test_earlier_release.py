"""What an earlier release started goes on under this one: adopted as it runs, healed, and rolled while clients write."""

from pathlib import Path

import pytest
from support.changes import SteadyWriter, change, until_idle, window_in
from support.clients import Sdk
from support.command import cetcd
from support.earlier import KEYS, VERSION, Earlier, snapshots
from support.etcd import Client
from support.life import credentials_of, described, wait_until_running
from support.members import health, member_processes, problems
from support.peers import lets_in
from support.server import VERSIONS
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_prometheus import ELSEWHERE, running_elsewhere

ARCHIVE = Path(__file__).parent / "fixtures/release-0.1.tar.xz"


@pytest.fixture
def earlier():
    if not (VERSIONS / VERSION / "etcd").exists():
        pytest.skip(f"no etcd {VERSION} here: scripts/versions {VERSION}")
    with Earlier(ARCHIVE, {"CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000", "CETCD_MAINTENANCE_WINDOW": window_in(2)}) as server:
        assert server.store_schema() == 1
        server.start_data_plane()
        yield server


@pytest.mark.timeout(1500)  # Nine members restart three times. Each wait has its own timeout.
def test_instances_of_the_earlier_release_go_on_are_healed_and_rolled_without_a_failed_put(earlier, tmp_path):
    before = _running(earlier)
    assert len(before) == 1 + 3 + 5 + 1, "one, three and five members and an endpoint"
    with running_elsewhere(earlier, tmp_path / "jobs") as prometheus:
        earlier.start()
        _go_on(earlier, prometheus, before, tmp_path)


def _go_on(earlier, prometheus, before, tmp_path):
    api = Sdk(earlier)
    found = {len(etcd["Members"]): etcd["InstanceId"] for etcd in api.call("DescribeEtcdInstances", {"Limit": 50})["Etcds"]}
    assert sorted(found) == [1, 3, 5]
    certificates = {}
    for size, instance in found.items():
        etcd = wait_until_running(api, instance)
        assert (etcd["Name"], etcd["Version"]) == (f"of-{size}", VERSION)
        certificates[size] = credentials_of(api, instance, tmp_path / str(size))
        with Client(etcd["Endpoint"], certificates[size]) as client:
            assert client.prefix("before/") == KEYS
        assert "before" in snapshots(api, instance)
        _await_only_a_refresh(api, instance)
    assert before == _running(earlier), "nothing was started anew"
    assert "an early build of cetcd 0.1.0 started" in health(api, found[3])["MembersRefreshed"]["Reason"]
    serial = api.extension("IssueEtcdCertificate", {"InstanceId": found[3], "Days": 30})["SerialNumber"]
    assert f"cetcd restart {found[3]}" in cetcd(earlier, "credentials", "revoke", found[3], serial, "--yes", code=3)

    for size, instance in found.items():
        with SteadyWriter([described(api, instance)["Endpoint"]], certificates[size]) as writer:
            lost = next(iter(member_processes(earlier, instance).values()))
            lost.kill()
            until("the killed member is back", lambda instance=instance, lost=lost: _pids(earlier, instance) - {lost.pid}
                  and len(_pids(earlier, instance) - {lost.pid}) == size, 30)
            until(f"{instance} is healed", lambda instance=instance: health(api, instance)["MembersHealthy"]["Holds"], 30)
            writer.wait_for(20)
            unplanned, old = len(writer.failures), _pids(earlier, instance)
            settings = {"AutoCompactionSettings": {"AutoCompactionMode": "revision", "AutoCompactionRetention": "1000"}}
            change(api, instance, "ModifyEtcdConfiguration", settings, "modify_configuration", "updating")
            assert not old & _pids(earlier, instance), "every member was rolled"
            writer.wait_for(20)
        print(f"{size} members: {len(writer.times)} puts, {unplanned} failed as a member was killed")
        # A member that is alone is away for a moment: its clients wait, some for longer than this one.
        assert size == 1 or writer.failures[unplanned:] == [], "a planned restart fails no put"
        writer.nothing_lost()
    cetcd(earlier, "credentials", "revoke", found[3], serial, "--yes")
    _watch(earlier, api, prometheus, found[3], tmp_path / "jobs")
    _restarted_for_a_release(earlier, api, found, certificates)
    _old_backups_restore(earlier, api, found, certificates[1])


def _await_only_a_refresh(api, instance):
    """The fixture's backups are overdue, so this also waits for a snapshot."""
    try:
        until(f"{instance} only needs a refresh", lambda: problems(api, instance) == {"MembersRefreshed"}, RESTORE_TEST_TIMEOUT)
    except AssertionError as error:
        raise AssertionError(f"{error}: {health(api, instance)}") from None


def _old_backups_restore(server, api, found, certificates):
    for instance in found.values():
        cetcd(server, "snapshot", "verify", instance, "before")
    until_idle(api, found[1])
    cetcd(server, "snapshot", "restore", found[1], "before", "--replace")
    with Client(described(api, found[1])["Endpoint"], certificates) as client:
        assert client.prefix("before/") == KEYS and client.prefix("steady/") == {}


def _watch(server, api, prometheus, instance, jobs):
    """Lets a Prometheus watch the instance. No member accepts its certificate."""
    members = member_processes(server, instance)
    prometheus.targets = [{"labels": {"instance": instance, "member": name}, "health": "up", "lastError": ""} for name in members]
    api.call("ModifyEtcdConfiguration", {"InstanceId": instance, "MonitorSettings": {"ExistedPrometheusInstanceId": ELSEWHERE}})
    until_idle(api, instance)
    pair = [jobs / "instances" / instance / name for name in ("client.pem", "client.key")]
    assert not any(lets_in(member, *pair, "client") for member in members.values())


def _restarted_for_a_release(server, api, found, certificates):
    """As if this release had never started them: in the window they restart, one instance at a time, and trust no client as
    a peer any more."""
    old = {instance: _pids(server, instance) for instance in found.values()}
    server.stop()
    for known in server.data_dir.glob("runtime/members/*/*/started-with"):
        known.with_name("started-by-revision").write_text("0")
    server.start()
    for instance in found.values():
        until(f"{instance} says that its members wait for the window",
              lambda instance=instance: "MembersRefreshed" in health(api, instance), 30)
    assert old == {instance: _pids(server, instance) for instance in found.values()}, "no member is restarted before"
    assert _peers_of_clients(server, found, certificates) == {1: 1, 3: 3, 5: 5}

    server.stop()
    server.settings["CETCD_MAINTENANCE_WINDOW"] = window_in(-1)
    server.start()
    writers = {size: SteadyWriter([described(api, found[size])["Endpoint"]], certificates[size]) for size in (3, 5)}
    with writers[3], writers[5]:
        for left in reversed(range(sum(found))):
            # A CA rotation restarts each instance a second time before the next instance begins.
            until(f"at most {left} members await their restart", lambda left=left: _not_restarted(server, old) <= left, 180)
        for instance in found.values():
            until(f"{instance} says that its members are as this release starts them",
                  lambda instance=instance: "MembersRefreshed" not in health(api, instance), 180)
        assert _peers_of_clients(server, found, certificates) == {1: 0, 3: 0, 5: 0}
        writers[5].wait_for(20)
    for writer in writers.values():
        assert writer.failures == [], "a restart for a release fails no put"
        writer.nothing_lost()


def _peers_of_clients(server, found, certificates):
    """How many members of each instance take the holder of its client certificate for a peer."""
    def trusting(size):
        pair = [certificates[size] / name for name in ("client.pem", "client.key")]
        return sum(lets_in(member, *pair) for member in member_processes(server, found[size]).values())
    return {size: trusting(size) for size in sorted(found)}


def _not_restarted(server, old):
    """Counts the old processes, and checks that at most one instance has both old and new ones."""
    left = {instance: pids & _pids(server, instance) for instance, pids in old.items()}
    amid = [instance for instance, pids in left.items() if pids and pids != old[instance]]
    assert len(amid) <= 1, f"{amid} are restarted at once"
    return sum(map(len, left.values()))


def _running(server):
    """Members and the endpoint, without what restores a backup for proof meanwhile."""
    return {process.pid for process in server.processes() if process.kind in ("etcd", "endpoint")}


def _pids(server, instance):
    return {process.pid for process in member_processes(server, instance).values()}
