"""What members' metrics say, from the service's own memory, as charts take it."""

import pytest
from support.changes import SteadyWriter
from support.clients import Sdk
from support.life import refused
from support.members import made, member_processes
from support.server import server_fixture
from support.waiting import until


quick_server = server_fixture({"CETCD_MONITOR_INTERVAL_SECONDS": "1"})


def series(api, instance, name):
    """The metric's points by member."""
    answer = api.extension("DescribeEtcdMetrics", {"InstanceId": instance, "MetricNames": [name], "Seconds": 600})
    return {one["Member"]: list(zip(one["Timestamps"], one["Values"])) for one in answer["Series"] or []}


def last(api, instance, name):
    return {member: points[-1][1] for member, points in series(api, instance, name).items() if points}


def test_every_member_has_its_metrics_and_a_dead_one_is_named(quick_server, version, tmp_path):
    server, api = quick_server, Sdk(quick_server)
    instance, etcd, certificates = made(server, version, tmp_path)
    members = {f"{instance}-etcd-{ordinal}" for ordinal in range(3)}
    with SteadyWriter([etcd["Endpoint"]], certificates):
        until("every member's writes show", lambda: set(last(api, instance, "Commits")) == members
              and min(last(api, instance, "Commits").values()) > 1, 60)
        until("every member's disk shows", lambda: set(last(api, instance, "FsyncLatency")) == members, 60)
    assert all(0 < seconds < 60 for seconds in last(api, instance, "FsyncLatency").values())
    # A point is the largest of ten seconds: after an election it shows two leaders.
    until("one member leads", lambda: sum(last(api, instance, "Leads").values()) == 1)
    sizes = last(api, instance, "DatabaseSize")
    assert set(sizes) == members and min(sizes.values()) >= 16384
    refused("InvalidParameterValue", lambda: series(api, instance, "Disk"))
    # A member that does not answer has no newer points; the others go on.
    frozen = f"{instance}-etcd-2"
    api.extension("PauseEtcdInstance", {"InstanceId": instance})  # or the frozen member would be restarted
    member_processes(server, instance)[frozen].kill(19)
    try:
        stands = series(api, instance, "OpenFiles")[frozen][-1][0]
        others = members - {frozen}

        def moved():
            now = series(api, instance, "OpenFiles")
            return all(now[member][-1][0] > stands + 5 for member in others)

        until("the others are read on", moved, 90)
    finally:
        member_processes(server, instance)[frozen].kill(18)
        api.extension("ResumeEtcdInstance", {"InstanceId": instance})


@pytest.mark.variant
def test_metrics_survive_a_restart_and_a_damaged_history_file(quick_server, version, tmp_path):
    server = quick_server
    instance, _, _ = made(server, version, tmp_path, 1)

    def seconds():
        # A new client each time, because the server restarts.
        request = {"InstanceId": instance, "MetricNames": ["DatabaseSize"], "Seconds": 600}
        answer = Sdk(server).extension("DescribeEtcdMetrics", request)
        return {second for one in answer["Series"] or [] for second in one["Timestamps"]}

    until("two points are collected", lambda: len(seconds()) >= 2, 60)
    before = seconds()
    assert server.stop() == 0
    server.start()
    until("the old points are back, with a newer one", lambda: seconds() > before, 60)

    assert server.stop() == 0
    history = server.data_dir / "metrics.history"
    history.write_bytes(history.read_bytes()[:-1])
    server.start()
    assert min(until("samples are collected again", seconds, 60)) >= max(before)
    assert "cannot load the metrics history" in server.log.read_text()
