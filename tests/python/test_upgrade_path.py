"""Upgrades of clusters that grew, lost members and were moved on the way: all of that goes by learners, which 3.5 and 3.6 keep in
different places."""

import pytest
from support.changes import SteadyWriter, tasks_of, until_idle
from support.clients import Sdk
from support.life import SUBNETS, described
from support.members import listed, made, member_processes, settled, wipe
from support.server import installed_versions
from support.waiting import until


def releases(*lines):
    """The first and the last installed version of each line; skips where one is not there."""
    found = []
    for line in lines:
        versions = [version for version in installed_versions() if version.startswith(f"v{line}.")]
        if not versions:
            pytest.skip(f"no etcd {line} here: scripts/versions --all")
        found += sorted({versions[0], versions[-1]}, key=versions.index)
    return found


def changed(api, instance, action, **params):
    api.call(action, {"InstanceId": instance, **params})
    until_idle(api, instance, 240)
    task = next(task for task in tasks_of(api, instance) if task["TaskType"] != "create_snapshot")
    assert task["LifeState"] == "done", task


def replaced(server, instance, etcd, certificates, version):
    """One member loses its data; another takes its place."""
    lost = sorted(member_processes(server, instance).items())[1][1]
    wipe(lost)
    lost.kill()
    wipe(lost)  # what it wrote meanwhile

    def whole():
        members = listed(version, etcd["Endpoint"], certificates)
        return described(Sdk(server), instance)["Status"] == "running" and len(members) == 5 and not any(learner for *_, learner in members)

    until("another member votes", whole, 120, 0.5)


@pytest.mark.e2e
@pytest.mark.timeout(900)
@pytest.mark.variant
def test_a_cluster_that_ever_had_learners_is_upgraded_through_every_version(own_server, tmp_path, e2e):
    server, api = own_server, Sdk(own_server)
    path = releases("3.4", "3.5", "3.6", "3.7") if e2e else releases("3.5", "3.6")
    instance, etcd, certificates = made(server, path[0], tmp_path, 3, SubnetIds=SUBNETS)
    with SteadyWriter([etcd["Endpoint"]], certificates) as writer:
        for turn, version in enumerate(path):
            if version != path[0]:
                changed(api, instance, "UpgradeEtcdInstance", EtcdVersion=version)
            if turn == 0 or e2e:
                changed(api, instance, "ResizeEtcdInstance", Size=5)
            if e2e:
                replaced(server, instance, etcd, certificates, version)
                changed(api, instance, "ModifyEtcdAttribute", SubnetIds=SUBNETS[:2] if turn % 2 else SUBNETS)
                changed(api, instance, "ResizeEtcdInstance", Size=3)
        writer.wait_for(5)
    writer.nothing_lost()
    assert not any(learner for *_, learner in listed(path[-1], etcd["Endpoint"], certificates))
    if not e2e:
        settled(server, instance, certificates, path[-1], [1, 1, 2, 2, 3])
