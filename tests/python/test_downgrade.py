"""`cetcd downgrade` on real etcd, and its effects on backups, the archive and members that join."""

import re

import pytest
from support import archive
from support.changes import SteadyWriter, tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, etcdctl
from support.life import described, refused
from support.members import made, member_processes, settled, wipe
from support.restarts import without_outage
from support.server import installed_versions, needs_own_members
from support.waiting import until

pytestmark = needs_own_members


def newest(line):
    found = [version for version in installed_versions() if version.startswith(f"v{line}.")]
    if not found:
        pytest.skip(f"no etcd {line} here: scripts/versions --all")
    return found[-1]


def member_versions(server, instance):
    return sorted(member["Version"] for member in described(Sdk(server), instance)["Members"])


def test_only_a_downgrade_lowers_the_version(own_server, tmp_path):
    server, api = own_server, Sdk(own_server)
    new, old = newest("3.5"), next(version for version in installed_versions() if version.startswith("v3.5."))
    if old == new:
        pytest.skip("no second etcd 3.5 here: scripts/versions --all")
    instance, etcd, certificates = made(server, new, tmp_path, 1)
    cetcd(server, "backup", instance, "before")
    with Client(etcd["Endpoint"], certificates) as client:
        client.put("later", "write")
    assert "cetcd downgrade" in cetcd(server, "restore", instance, "before", "--replace", "--version", old, code=1)
    assert f"cetcd downgrade {instance} {old}" in cetcd(server, "upgrade", instance, old, code=3)

    cetcd(server, "settings", instance, "--auto-upgrade", "patch")
    assert f"skip the releases up to {new}" in output_of(server, "downgrade", instance, old)
    settled(server, instance, certificates, old, [1])
    assert (tasks_of(api, instance)[0]["TaskType"], tasks_of(api, instance)[0]["LifeState"]) == ("downgrade_instance", "done")
    assert cetcd(server, "settings", instance, "-o", "json")["SkippedPatch"] == new
    with Client(etcd["Endpoint"], certificates) as client:
        assert client.get("later") == "write"
    refused("OperationDenied", lambda: api.extension("DowngradeEtcdInstance", {"InstanceId": instance, "EtcdVersion": new}))


@pytest.mark.variant
@pytest.mark.alone  # a starved leader loses its leadership, which fails writes without any change
@pytest.mark.parametrize(("source", "target"), [("3.6", "3.5"), ("3.7", "3.6")])
def test_minor_downgrade_keeps_writes_backups_and_the_archive(own_server, tmp_path, source, target):
    server, new, old = own_server, newest(source), newest(target)
    instance, etcd, certificates = made(server, new, tmp_path)
    archive.enable(server, instance)
    cetcd(server, "backup", instance, "newer")
    with without_outage(server, instance, etcd["Endpoint"], certificates, restarts=3), Client(etcd["Endpoint"], certificates) as client:
        cetcd(server, "downgrade", instance, old, "--no-wait")
        # From now on the archive has entries of the earlier version, while its newest base is of the later one.
        until("the last member has been stopped", lambda: _runs(server, instance, new) == 0, 120, 0.02)
        between = client.put("during", "downgrade", 10)
        until_idle(Sdk(server), instance)
        archive.archived(server, instance, client.put("after", "downgrade"))
    settled(server, instance, certificates, old, [1, 2, 3])

    # The base of the earlier version can be stored before the last segment that leads up to it.
    until("the archive has no gap", lambda: len(archive.describe(server, instance)["Spans"]) == 1)
    copy = cetcd(server, "restore", instance, "--revision", str(between), "--new", "copy", "--size", "1").strip()
    assert cetcd(server, "kv", "get", copy, "during").strip() == "downgrade"
    cetcd(server, "delete", copy)
    assert "--new NAME" in cetcd(server, "restore", instance, "newer", "--replace", code=3)
    (last,) = re.findall(rf"(\S*after-{old}\S*) --replace", cetcd(server, "restore", instance, "--at", "latest", "--replace", code=3))
    cetcd(server, "restore", instance, last, "--replace")
    assert cetcd(server, "kv", "get", instance, "during").strip() == "downgrade"


def _runs(server, instance, version):
    return sum(process.argv[0].split("/")[-2] == version for process in member_processes(server, instance).values())


@pytest.mark.variant
def test_cancelled_downgrade_returns_and_a_lost_member_rejoins(own_server, tmp_path):
    server, api, new, old = own_server, Sdk(own_server), newest("3.6"), newest("3.5")
    instance, etcd, certificates = made(server, new, tmp_path)

    def begin():
        cetcd(server, "downgrade", instance, old, "--no-wait")
        until("a member runs the earlier version", lambda: _runs(server, instance, old), 120, 0.02)

    with SteadyWriter([etcd["Endpoint"]], certificates) as writer:
        begin()
        cetcd(server, "cancel", tasks_of(api, instance, "process")[0]["TaskID"])
        until_idle(api, instance)
        settled(server, instance, certificates, new, [1, 2, 3])
        assert '"enabled":true' not in etcdctl(new, etcd["Endpoint"], certificates, "endpoint", "status", "-w", "json").stdout

        begin()
        lost = next(process for process in member_processes(server, instance).values() if old in process.argv[0])
        wipe(lost)
        lost.kill()
        wipe(lost)
        until_idle(api, instance)
        settled(server, instance, certificates, old, [1, 2, 3])
        cetcd(server, "upgrade", instance, new)
    writer.nothing_lost()
    assert member_versions(server, instance) == [new] * 3
