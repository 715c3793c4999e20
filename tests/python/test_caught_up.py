"""The wait for a server's background loops."""

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.life import quiet
from support.members import made, member_processes
from support.progress import caught_up, finished_passes, stored_history
from support.server import NO_RATE_LIMIT, needs_own_members, server_fixture
from support.waiting import until

server = server_fixture(NO_RATE_LIMIT, scope="module")


class Counting:
    """Stands in for a server whose reconciler of `etcd-1` reports these counts in turn. Its other loops are busy."""

    def __init__(self, *counts):
        self.counts, self.requests = counts, 0

    def get(self, path):
        own = self.counts[min(self.requests, len(self.counts) - 1)]
        self.requests += 1
        series = [("etcd-2", "reconciler", 10 * self.requests), ("etcd-1", "backups", 10 * self.requests), ("etcd-1", "reconciler", own)]
        return 200, "".join(f'cetcd_controller_passes_total{{instance="{id}",task="{task}"}} {count}\n' for id, task, count in series)


@pytest.mark.parametrize(
    ("counts", "passes"),
    [
        pytest.param((7, 7, 8, 8, 9), 1, id="the running pass does not count"),
        pytest.param((7, 8, 9, 10), 2, id="several passes"),
        pytest.param((7, 8, 0, 1, 2), 1, id="the count starts again"),
    ],
)
def test_wait_ends_with_the_first_count_that_proves_it(counts, passes):
    counting = Counting(*counts)
    caught_up(counting, "etcd-1", passes=passes, patience=30)
    assert counting.requests == len(counts)


def test_other_loops_do_not_hide_a_stuck_one():
    with pytest.raises(AssertionError, match="reconciler has caught up with etcd-1.*8 of 9 passes"):
        caught_up(Counting(7, 8), "etcd-1", patience=0.3)


@pytest.mark.parametrize(("loop", "message"), [("backup", "there is no loop"), ("archive", "needs a revision")])
def test_wrong_arguments_fail_at_once(loop, message):
    with pytest.raises(AssertionError, match=message):
        caught_up(Counting(0), "etcd-1", loop)


@pytest.fixture(scope="module")
def instance(server, version, tmp_path_factory):
    instance, _, _ = made(server, version, tmp_path_factory.mktemp("instance"), 1)
    quiet(Sdk(server), instance)
    return instance


@needs_own_members
def test_reconciler_has_reported_a_killed_member(server, instance):
    (member,) = member_processes(server, instance).values()
    member.kill()
    until("the member has exited", lambda: member not in server.processes("etcd"))
    caught_up(server, instance)
    events = Sdk(server).extension("DescribeEtcdEvents", {"InstanceId": instance})["Events"]
    assert "MemberDown" in [event["Type"] for event in events]
    cetcd(server, "wait", instance, "--for", "running")


def test_idle_backup_controller_is_woken(server, instance):
    before = finished_passes(server, instance, "backups")
    caught_up(server, instance, "backups", patience=60)
    assert finished_passes(server, instance, "backups") >= before + 2


def test_comparison_follows_a_snapshot(server, instance):
    before = stored_history(server, instance).get("compared_snapshot")
    cetcd(server, "snapshot", "create", instance, "compared")
    caught_up(server, instance, "comparison")
    assert stored_history(server, instance).get("compared_snapshot") not in (None, before)
