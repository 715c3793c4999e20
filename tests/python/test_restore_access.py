"""A restore in place keeps the present users, and the writes that no backup has."""

import contextlib
import os
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from support.auth_cluster import Cluster
from support.changes import tasks_of
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client
from support.members import health, member_processes, wipe
from support.progress import caught_up
from support.restore_subject import Subject
from support.server import installed
from support.snapshots import taken
from support.waiting import until

pytestmark = pytest.mark.timeout(400)
ROOT = "root:root-now"


def with_changed_users(server, version, directory, mode, size=1):
    """An instance whose users and roles were all changed after the snapshot `s`, except for `steady`."""
    cluster = Cluster(server, version, directory, mode, size)
    cluster.ctl("put", "key", "before")
    for role in ("writer", "narrowed", "dropped"):
        cluster.ctl("role", "add", role)
        cluster.ctl("role", "grant-permission", role, "readwrite", "greeting")
    for user, role in (("contractor", "writer"), ("app", "writer"), ("steady", "writer"), ("viewer", "narrowed")):
        cluster.ctl("user", "add", f"{user}:old")
        cluster.ctl("user", "grant-role", user, role)
    cluster.change(EnableAuth=True, Password="root-then")
    taken(Sdk(server), cluster.instance, "s")

    cluster.change(Password="root-now")
    for command in (
        ["put", "key", "after"],
        ["user", "delete", "contractor"],
        ["role", "delete", "dropped"],
        ["role", "grant-permission", "narrowed", "read", "greeting"],
        ["user", "add", "hired:new"],
        ["user", "grant-role", "hired", "writer"],
        ["user", "add", "machine", "--no-password"],
    ):
        cluster.ctl(*command, user=ROOT)
    cetcd(server, "auth", "user", "set", cluster.instance, "app", "--password-stdin", stdin="new")
    return cluster


def admitted(cluster):
    """The logins that may write."""
    logins = ("contractor:old", "app:old", "app:new", "steady:old", "viewer:old", "hired:new", "root:root-then", ROOT)
    return {login for login in logins if cluster.lets_in(login)}


def listed(cluster):
    return [cetcd(cluster.server, "auth", kind, "list", cluster.instance, "-o", "json") for kind in ("user", "role")]


def restore(cluster, *flags):
    output = output_of(cluster.server, "restore", cluster.instance, "s", "--replace", *flags)
    assert cluster.ctl("get", "key", "--print-value-only", user=ROOT).stdout == "before\n"
    return output


@pytest.mark.parametrize(
    ("line", "mode", "size", "flags"),
    [
        ("v3.5", "plain", 1, []),
        pytest.param("v3.6", "certificates", 3, ["--skip-backup"], marks=pytest.mark.variant),
    ],
)
def test_users_stay_unless_the_flag_takes_the_backups(own_server, tmp_path, line, mode, size, flags):
    cluster = with_changed_users(own_server, installed(line), tmp_path, mode, size)
    before = listed(cluster)

    assert "The users are" not in restore(cluster, *flags)
    assert admitted(cluster) == {"app:new", "steady:old", "hired:new", ROOT}
    assert listed(cluster) == before

    assert "The users are: app, contractor, root, steady, viewer" in restore(cluster, "--restore-users")
    assert admitted(cluster) == {"contractor:old", "app:old", "steady:old", "viewer:old", ROOT}


@pytest.mark.variant
def test_changed_passwords_are_random_and_named_on_3_4(own_server, tmp_path):
    cluster = with_changed_users(own_server, installed("v3.4"), tmp_path, "plain")
    before = listed(cluster)

    assert "until you set one: app, hired." in restore(cluster)
    assert admitted(cluster) == {"steady:old", ROOT}
    assert listed(cluster) == before
    for user in ("app", "hired"):
        assert cluster.ctl("--user", user, "--password", "", "put", "greeting", "x", check=False).returncode


@pytest.mark.variant
def test_after_a_loss_the_backups_users_are_listed(own_server, version, tmp_path):
    cluster = with_changed_users(own_server, version, tmp_path, "plain")
    (member,) = member_processes(own_server, cluster.instance).values()
    wipe(member)
    member.kill()
    until("the loss is seen", lambda: not health(Sdk(own_server), cluster.instance)["Quorum"]["Holds"])

    assert "The users are: app, contractor, root, steady, viewer" in restore(cluster, "--skip-backup")
    assert "contractor:old" in admitted(cluster)


def quarantined(server, instance):
    return list((server.data_dir / "runtime/aside" / instance).glob("*"))


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.variant)])
def test_writes_after_the_safety_backup_are_quarantined(own_server, version, tmp_path, size):
    subject = Subject(own_server, version, tmp_path, size)
    command = ["restore", subject.id, "s", "--replace"]
    assert "quarantined" not in output_of(own_server, *command)
    assert not quarantined(own_server, subject.id)

    acknowledged = []

    def write_until_refused():
        with Client(subject.endpoint, subject.certificates) as client:
            try:
                while True:
                    value = f"late-write-{len(acknowledged):08}"
                    client.put("busy", value, timeout=30)
                    acknowledged.append(value)
            except grpc.RpcError:
                return

    writer = threading.Thread(target=write_until_refused, daemon=True)
    writer.start()
    until("the client writes", lambda: acknowledged)
    output = output_of(own_server, *command)
    writer.join()

    ordinal = re.search(r"the replaced data of member (\d) was quarantined", output)[1]
    taken(subject.api, subject.id, "next")
    caught_up(own_server, subject.id, "backups", "reconciler")
    (copy,) = quarantined(own_server, subject.id)
    assert copy.name.endswith(f"-{ordinal}")
    assert acknowledged[-1].encode() in (copy / "member/snap/db").read_bytes()
    assert str(copy) in health(subject.api, subject.id)["QuarantineSettled"]["Reason"]


@pytest.mark.variant
def test_late_writes_that_the_archive_has_are_not_quarantined(own_server, version, tmp_path):
    subject = Subject(own_server, version, tmp_path, 1)
    cetcd(own_server, "archive", "enable", subject.id)
    # A file in place of the staged data holds the restore between its safety backup and its commit.
    (member,) = (own_server.data_dir / "runtime/members" / subject.id).glob("0")
    obstacle = member / "data.making"
    obstacle.write_text("")
    subject.restore()
    until(
        "the safety backup is taken",
        lambda: any(
            one["Name"].startswith("before-restore") and one["State"] == "done"
            for one in subject.api.extension("DescribeEtcdBackups", {"InstanceId": subject.id})["Backups"]
        ),
        60,
        0.02,
    )
    with Client(subject.endpoint, subject.certificates) as client:
        revision = client.put("key", "late")
    caught_up(own_server, subject.id, "archive", revision=revision)
    assert subject.serves("late")
    obstacle.unlink()

    until("the restore finishes", lambda: subject.task()["LifeState"] == "done", 120)
    assert subject.serves("before") and not quarantined(own_server, subject.id)


@pytest.mark.variant
def test_deletion_during_a_restore_revives_no_user(own_server, version, tmp_path):
    cluster = Cluster(own_server, version, tmp_path, "certificates")
    api, instance = Sdk(own_server), cluster.instance
    # An archive would have the present users too, and hide a wrong choice among the snapshots.
    api.extension("DisableEtcdArchive", {"InstanceId": instance})
    cluster.ctl("put", "key", "before")
    cluster.ctl("user", "add", "dismissed:old")
    cluster.ctl("user", "grant-role", "dismissed", "root")
    cluster.change(EnableAuth=True, Password="root-now")
    taken(api, instance, "s")
    cluster.ctl("user", "delete", "dismissed")
    cluster.ctl("user", "add", "hired:new")

    def is_replaced():
        task = next(task for task in tasks_of(api, instance) if task["TaskType"] == "restore_remote_snapshot")
        steps = api.extension("DescribeEtcdTaskSteps", {"TaskID": task["TaskID"]})["Steps"]
        return any(step["Step"] == "restore_etcd" and step["LifeState"] == "success" for step in steps)

    api.extension("RestoreEtcdSnapshot", {"InstanceId": instance, "SnapshotName": "s"})
    until("the data is replaced", is_replaced, 60, 0.01)
    # The restored member cannot pass its check before the deletion is accepted.
    (member,) = until("the restored member runs", lambda: member_processes(own_server, instance), 60, 0.01).values()
    os.kill(member.pid, signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        deletion = pool.submit(output_of, own_server, "delete", instance)
        try:
            until("the deletion is accepted", lambda: "delete_instance" in {one["TaskType"] for one in tasks_of(api, instance)})
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.kill(member.pid, signal.SIGCONT)
        printed = deletion.result()

    cetcd(own_server, *re.search(r"cetcd (restore .* --new) NAME\s*$", printed)[1].split(), "again")
    users = cetcd(own_server, "auth", "user", "list", "again", "-o", "json")
    assert sorted(user["Name"] for user in users) == ["hired", "root"]
    assert cetcd(own_server, "kv", "get", "again", "key") == "before"
