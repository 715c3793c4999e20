"""Planned restarts cause no outage and make no member hash its database. Short defragmentations need no restart."""

import contextlib

import pytest
from support.changes import SteadyWriter, until_idle
from support.clients import Sdk
from support.command import cetcd
from support.members import made, member_processes
from support.restarts import without_outage
from support.server import installed, needs_own_members
from support.waiting import until


@pytest.fixture(scope="module")
def cluster(patient_server, version, tmp_path_factory):
    instance, etcd, certificates = made(patient_server, version, tmp_path_factory.mktemp("planned-restarts"))
    return patient_server, instance, etcd["Endpoint"], certificates


def checks(server, instance):
    """Counts the initial corruption checks in the members' logs."""
    logs = list((server.data_dir / "runtime/members" / instance).glob("*/log/etcd.log"))
    assert len(logs) == 3
    return sum(log.read_text().count("starting initial corruption check") for log in logs)


def test_short_defragmentation_restarts_no_member(cluster):
    server, instance, endpoint, certificates = cluster
    before = member_processes(server, instance)
    with contextlib.ExitStack() as stack:
        # The endpoint gives each member one of them.
        writers = [stack.enter_context(SteadyWriter([endpoint], certificates, deadline=30)) for _ in range(3)]
        for writer in writers:
            writer.wait_for(1)
        cetcd(server, "defrag", instance)
    assert member_processes(server, instance) == before
    assert [writer.failures for writer in writers] == [[], [], []]


def test_corruption_check_follows_a_crash_but_no_rolling_restart(cluster):
    server, instance, *_ = cluster
    before, earlier = member_processes(server, instance), checks(server, instance)
    cetcd(server, "restart", instance)
    restarted = set(member_processes(server, instance).values()) - set(before.values())
    assert len(restarted) == 3
    assert checks(server, instance) == earlier

    restarted.pop().kill()
    until("the killed member checks its data", lambda: checks(server, instance) > earlier, 60)
    until_idle(Sdk(server), instance, settling=60)


@pytest.mark.alone  # a starved leader loses its leadership, which fails writes without any change
@needs_own_members
def test_writes_continue_between_the_restarts_of_planned_changes(own_server, tmp_path):
    server, patches = own_server, [installed("v3.5.16"), installed("v3.5.30")]
    instance, etcd, certificates = made(server, patches[0], tmp_path)
    changes = [(["settings", instance, "--option", "metrics=extensive"], 3)]
    changes += [(["upgrade", instance, patches[-1]], 3), (["downgrade", instance, patches[0]], 3)]
    # The logs of removed members are deleted with them.
    changes += [(["resize", instance, "5"], 0), (["resize", instance, "3"], 0)]
    for command, restarts in changes:
        with without_outage(server, instance, etcd["Endpoint"], certificates, restarts):
            cetcd(server, *command)
