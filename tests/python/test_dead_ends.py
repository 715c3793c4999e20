"""States that need a person: the status names a command, the command is accepted, and it helps."""

import signal

import pytest
from support.changes import tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd
from support.etcd import etcdctl
from support.life import described, id_of, quiet, wait_until_gone, wait_until_running
from support.members import health, made, member_processes, wipe
from support.server import VERSIONS, Server, free_port, needs_own_members, server_fixture
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_auth import Cluster
from test_backups import flip, one, stored_data, taken
from test_charging import PREPAID, end_lease

pytestmark = needs_own_members
PASSWORD = "set-with-etcdctl"


isolating_server = server_fixture({"CETCD_CHARGING_ON_EXPIRY": "isolate"})


@pytest.fixture
def offline_server(tmp_path, version):
    """Has no etcd binaries in `tmp_path / "versions"`, and its mirror refuses connections."""
    (tmp_path / "versions").mkdir()
    with Server(
        {
            "CETCD_ETCD_VERSIONS_DIR": str(tmp_path / "versions"),
            "CETCD_ETCD_SEARCH_PATH": "false",
            "CETCD_ETCD_DOWNLOAD": "true",
            "CETCD_ETCD_DOWNLOAD_URL": f"http://127.0.0.1:{free_port()}/etcd-{{version}}-{{os}}-{{arch}}.tar.gz",
        }
    ) as server:
        # A version is offered for download only if its checksum is known.
        server.config.write_text(f'{server.config.read_text()}\n[etcd.sums]\n"{version}" = "{"0" * 64}"\n')
        yield server.start()


def until_suggested(api, instance, command):
    """Waits until the status suggests this command. Returns its arguments."""

    def is_suggested():
        (summary,) = api.extension("DescribeEtcdHealthSummary", {"InstanceIds": [instance]})["Instances"]
        return summary["NextCommand"] == command

    until(f"the status suggests `{command}`", is_suggested, 60, 0.1)
    return command.split()[1:]


@pytest.mark.variant
def test_restore_ends_a_rotation_that_lost_all_data(patient_server, version, tmp_path):
    server, api = patient_server, Sdk(patient_server)
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    etcdctl(version, etcd["Endpoint"], certificates, "put", "key", "kept")
    taken(api, instance, "good")
    (member,) = member_processes(server, instance).values()
    member.kill(signal.SIGSTOP)
    api.extension("RotateEtcdCredentials", {"InstanceId": instance})
    (rotation,) = (task for task in tasks_of(api, instance, "process") if task["TaskType"] == "rotate_credentials")
    wipe(member)
    member.kill(signal.SIGKILL)

    until_suggested(api, instance, f"cetcd snapshot restore {instance} --at latest --replace")
    assert "cetcd recover" not in cetcd(server, "status", instance)
    cetcd(server, "snapshot", "restore", instance, "good", "--replace")
    until_idle(api, instance)
    assert etcdctl(version, etcd["Endpoint"], certificates, "get", "key", "--print-value-only").stdout == "kept\n"
    steps = api.extension("DescribeEtcdTaskSteps", {"TaskID": rotation["TaskID"]})["Steps"]
    assert any("interrupted by a restore" in (step["FailedMsg"] or "") for step in steps), steps


def test_resize_accepts_the_root_password_that_it_awaits(patient_server, version, tmp_path):
    api, cluster = Sdk(patient_server), Cluster(patient_server, version, tmp_path, "tls")
    cluster.ctl("user", "add", f"root:{PASSWORD}")
    cluster.ctl("auth", "enable")
    api.call("ResizeEtcdInstance", {"InstanceId": cluster.instance, "Size": 3})
    until_suggested(api, cluster.instance, f"cetcd auth password {cluster.instance}")

    cluster.ask(EnableAuth=True, Password=PASSWORD)
    until_idle(api, cluster.instance)
    assert len(described(api, cluster.instance)["Members"]) == 3
    cluster.guarded_by(PASSWORD)


@pytest.mark.variant
def test_new_instance_with_a_damaged_snapshot_fails_and_is_deleted(patient_server, version, tmp_path, chance):
    server, api = patient_server, Sdk(patient_server)
    source, _, _ = made(server, version, tmp_path, 1)
    quiet(api, source)
    taken(api, source, "damaged")
    until("its restore test has passed", lambda: one(api, source, "damaged")["ProofState"] == "passed", RESTORE_TEST_TIMEOUT, 0.2)
    for data in stored_data(server, source):
        flip(data, data.stat().st_size // 2, chance)

    error = cetcd(server, "snapshot", "restore", source, "damaged", "--new", "copy", code=1)
    assert "`cetcd delete copy`" in error, error
    new = id_of(api, "copy")
    assert described(api, new)["Status"] == "abnormal" and not member_processes(server, new)
    cetcd(server, "--yes", *until_suggested(api, new, f"cetcd delete {new}"))
    wait_until_gone(api, new)


@pytest.mark.variant
def test_failed_download_ends_create_and_binaries_resume_it(offline_server, version, tmp_path):
    server, api = offline_server, Sdk(offline_server)
    error = cetcd(server, "create", "offline", "--size", "1", "--version", version, code=1)
    assert "cannot create" in error and "cetcd versions import" in error, error
    instance = cetcd(server, "get", error.rsplit("`cetcd delete ", 1)[1].split("`")[0], "--output", "json")["InstanceId"]
    assert described(api, instance)["Status"] == "abnormal"

    (tmp_path / "versions" / version).symlink_to(VERSIONS / version)
    until("the creation continues", lambda: described(api, instance)["Status"] != "abnormal", 60, 0.1)
    wait_until_running(api, instance)
    assert [task["LifeState"] for task in tasks_of(api, instance) if task["TaskType"] == "create_instance"] == ["done", "failed"]


@pytest.mark.variant
def test_expiry_does_not_end_a_pause(isolating_server, version, tmp_path):
    server, api = isolating_server, Sdk(isolating_server)
    instance, _, _ = made(server, version, tmp_path, 1, **PREPAID)
    cetcd(server, "pause", instance)
    (member,) = member_processes(server, instance).values()
    member.kill(signal.SIGKILL)
    end_lease(server, instance)

    def is_waiting_in_isolation():
        activity = api.extension("DescribeEtcdHealth", {"InstanceId": instance})["Activity"] or {}
        return described(api, instance)["Status"] == "isolated" and (activity.get("Rule"), activity.get("Waiting")) == ("pause", True)

    until("the isolated instance is still paused", is_waiting_in_isolation, 30, 0.1)
    assert not health(api, instance)["Managed"]["Holds"] and not member_processes(server, instance)
    cetcd(server, "renew", instance, "--months", "1")
    until("the isolation ends", lambda: described(api, instance)["Status"] != "isolated", 30, 0.1)
    cetcd(server, "resume", instance)
    until_idle(api, instance)
