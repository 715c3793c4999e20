"""Hibernating and waking an instance whose members are processes."""

import pytest
from support.changes import tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.life import credentials_of, described
from support.members import health, made, member_processes, problems, wipe
from support.waiting import until
from test_backups import backups, restored


@pytest.mark.timeout(180)
def test_instance_sleeps_through_a_restart_and_wakes_unchanged(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path)
    with Client(etcd["Endpoint"], certificates) as client:
        client.grant(7)
        client.put_leased(["leased"], 7)
        revision, cluster = client.put("key", "kept"), client.status()["cluster"]
    first = member_processes(server, instance)[f"{instance}-etcd-0"]

    (task,) = cetcd(server, "hibernate", instance, "--output", "json")["Tasks"]
    assert (task["TaskType"], task["LifeState"]) == ("hibernate_instance", "done")
    assert cetcd(server, "hibernate", instance, "--output", "json")["Tasks"] == []
    server.expect_no_data_plane()
    server.kill()
    server.start()
    assert not server.data_plane()

    asleep = described(api, instance)
    assert (asleep["Status"], {member["Status"] for member in asleep["Members"]}) == ("hibernated", {"Stopped"})
    (final,) = [backup["Name"] for backup in backups(api, instance) if backup["Origin"] == "before_hibernation"]
    report = api.extension("DescribeEtcdHealth", {"InstanceId": instance})
    assert (report["Healthy"], report["FinalBackup"], report["FinalBackupComplete"]) == (False, final, True)
    assert not problems(api, instance) and not {"Quorum", "EndpointServing", "BackupsRecent"} & health(api, instance).keys()
    status = cetcd(server, "status", instance)
    assert f"cetcd wake {instance}" in status and " is healthy" not in status, status
    assert "healthy" not in cetcd(server, "list")
    cetcd(server, "wait", instance, "--for", "hibernated")
    for refused in (["resize", instance, "5"], ["snapshot", "restore", instance, final, "--replace"]):
        assert f"cetcd wake {instance}" in cetcd(server, *refused, code=3)
    assert f"cetcd wake {instance}" in cetcd(server, "ctl", instance, "--", "get", "key", code=1)

    copy = restored(api, {"InstanceId": instance, "SnapshotName": final, "NewInstance": {"Name": "copy", "Size": 1}})
    until_idle(api, copy)
    with Client(described(api, copy)["Endpoint"], credentials_of(api, copy, tmp_path / "copy")) as client:
        assert client.get("key") == "kept"
    cetcd(server, "hibernate", copy, "--skip-backup")
    cetcd(server, "delete", copy)
    assert "before_deletion" in [backup["Origin"] for backup in backups(api, copy)]

    wipe(first)
    until("the missing data is reported", lambda: problems(api, instance) == {"HibernatedDataPresent"})
    assert not member_processes(server, instance)
    cetcd(server, "wake", instance)
    awake = described(api, instance)
    assert (awake["Status"], awake["Endpoint"], len(awake["Members"])) == ("running", etcd["Endpoint"], 3)
    assert not problems(api, instance)

    # A wake that arrives while the instance is still hibernating.
    api.extension("HibernateEtcdInstance", {"InstanceId": instance, "SkipBackup": True})
    cetcd(server, "wake", instance)
    assert not tasks_of(api, instance, "process")
    with Client(etcd["Endpoint"], certificates) as client:
        assert (client.read("key"), client.status()["cluster"]) == ((revision, "kept"), cluster)
        client.revoke(7)
        assert client.prefix("leased") == {}
