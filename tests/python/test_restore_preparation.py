"""A restore in place prepares while the cluster serves, and then needs only a majority."""

import pytest
from support.changes import until_idle
from support.disk import leave_free, server_with_mount
from support.members import health, member_processes, one_cluster
from support.restore_subject import Subject
from support.server import NO_RATE_LIMIT
from support.waiting import until
from test_backups import restored, taken

pytestmark = pytest.mark.timeout(240)
MB = 1_000_000


@pytest.mark.variant
def test_members_are_restarted_while_the_safety_backup_fails(version, tmp_path):
    with server_with_mount("2g", "backups", NO_RATE_LIMIT) as (server, backups):
        subject = Subject(server, version, tmp_path, 3, megabytes=4)
        leave_free(backups, MB)
        subject.restore()
        until("the safety backup fails", lambda: "space" in health(subject.api, subject.id)["Reconciled"]["Reason"], 60)

        killed = list(member_processes(server, subject.id).values())[:2]
        for process in killed:
            process.kill()

        def restarted():
            pids = {process.pid for process in member_processes(server, subject.id).values()}
            return len(pids - {process.pid for process in killed}) == 3

        until("both members are restarted", restarted, 30)
        until("the old data is served", lambda: subject.serves("after"), 30)
        subject.api.extension("CancelEtcdTask", {"TaskID": subject.task()["TaskID"]})
        until_idle(subject.api, subject.id)
        assert subject.task()["LifeState"] == "failed"
        assert subject.serves("after")


def test_small_disk_fails_the_restore_without_downtime(version, tmp_path):
    with server_with_mount("2g", "runtime/members", NO_RATE_LIMIT) as (server, members):
        subject = Subject(server, version, tmp_path, 1)
        (before,) = member_processes(server, subject.id).values()
        leave_free(members, 150 * MB)
        subject.restore()
        until_idle(subject.api, subject.id)
        assert subject.task()["LifeState"] == "failed"
        assert "not enough disk space" in str(subject.api.extension("DescribeEtcdTaskSteps", {"TaskID": subject.task()["TaskID"]}))
        assert [process.pid for process in member_processes(server, subject.id).values()] == [before.pid]
        assert subject.serves("after")
        assert not list(members.glob("*/*/data.making"))

        leave_free(members, 1000 * MB)
        restored(subject.api, subject.request)
        assert subject.serves("before")
        assert list(members.glob("*/0/.kept/replaced/*/0/member"))
        taken(subject.api, subject.id, "next")
        until("the replaced data is removed", lambda: not list(members.glob("*/0/.kept/replaced")), 30)


@pytest.mark.variant
def test_endpoint_opens_with_a_majority_and_old_data_never_rejoins(version, tmp_path):
    with server_with_mount("2g", "runtime/members", NO_RATE_LIMIT) as (server, members):
        subject = Subject(server, version, tmp_path, 3)
        # A file in this place makes every move of the member's old data fail.
        obstacle = members / subject.id / "2/.kept"
        obstacle.touch()
        subject.restore()
        until("the restored data is served", lambda: subject.serves("before"), 90)
        assert sorted(member_processes(server, subject.id)) == [f"{subject.id}-etcd-{ordinal}" for ordinal in (0, 1)]

        obstacle.unlink()
        until_idle(subject.api, subject.id)
        assert subject.task()["LifeState"] == "done"
        one_cluster(server, subject.id, 3, subject.certificates)
        assert list(obstacle.glob("aside/*/member"))
