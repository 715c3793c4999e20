"""Recovering from the archive after all disks, the host or the quorum were lost."""

import contextlib
import os
import re
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from support import archive, processes
from support.changes import tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, _field, _int_field, _revision
from support.life import described
from support.members import client_url, health, member_processes, wipe
from support.moments import Archived, state
from support.server import NO_RATE_LIMIT, Server, needs_own_members, newest_of_each_line
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(400)]
LEASE = 7


def write(subject, history):
    """Records each write before it is sent, and checks its revision. Stops at the first failure."""
    with subject.client() as client, contextlib.suppress(grpc.RpcError):
        put = client.channel.unary_unary("/etcdserverpb.KV/Put")
        while True:
            number = len(history)
            key, value, lease = f"key/{number % 37}", b"%d" % number, LEASE * (number % 2)
            history.append((key, value, lease))
            assert _revision(put(_field(1, key.encode()) + _field(2, value) + _int_field(3, lease), timeout=20)) == number + 2


def keys_after(history):
    keys = {}
    for revision, (key, value, lease) in enumerate(history, 2):
        created, _, version, *_ = keys.get(key, (revision, 0, 0))
        keys[key] = (created, revision, version + 1, value, lease)
    return keys


@pytest.mark.parametrize("line", [version for version in newest_of_each_line() if not version.startswith("v3.3.")])
def test_all_disks_lost_under_writes_gives_an_exact_prefix(own_server, line, tmp_path):
    subject, history = Archived(own_server, line, tmp_path, 3), []
    members = member_processes(own_server, subject.id).values()
    own_server.kill()
    with subject.client() as client:
        client.grant(LEASE)
        client.add_role("reader", ["key/1"])
    subject.ctl("user", "add", "alice:secret")
    subject.ctl("user", "grant-role", "alice", "reader")
    before = subject.state()

    def segments():
        return len(list(own_server.data_dir.glob(f"backups/archive/{subject.id}/*/log/*")))

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write, subject, history)
        try:
            until("writes are acknowledged", lambda: len(history) > 100, 60)
            safe, goal = len(history) - 1, segments() + 4
            until("segments are uploaded without serve", lambda: segments() >= goal, 60)
        finally:
            processes.end_all(own_server.data_dir)
        writer.result()
    for member in members:
        wipe(member)
    (spool,) = own_server.data_dir.rglob("spool")
    shutil.rmtree(spool)

    own_server.start()
    until("the loss is confirmed", lambda: subject.api.extension("DescribeEtcdHealth", {"InstanceId": subject.id})["DataLost"], 60)
    assert "--at latest --replace" in str(subject.api.extension("DescribeEtcdHealthSummary", {"InstanceIds": [subject.id]}))
    subject.restore("--at", "latest", "--replace")
    restored = subject.state()
    kept = max(revision for _, revision, *_ in restored["keys"].values()) - 1
    print(f"{line}: {kept} of {len(history) - 1} acknowledged writes were restored")
    assert kept >= safe
    assert restored == {**before, "keys": keys_after(history[:kept])}


def test_new_host_restores_the_archive(version, tmp_path):
    settings = {**NO_RATE_LIMIT, "CETCD_BACKUP_URL": f"file://{tmp_path}/bucket"}
    with Server(settings) as old, Server(old.settings) as new:
        subject = Archived(old.start(), version, tmp_path)
        cetcd(old, "snapshot", "create", subject.id, "older")
        subject.put("key", "only in the archive")
        wanted = subject.state()
        old.stop()
        processes.end_all(old.data_dir)
        new.data_dir.mkdir(0o700)
        (new.data_dir / "master.key").touch(0o600)
        (new.data_dir / "master.key").write_bytes((old.data_dir / "master.key").read_bytes())
        cetcd(new, "store", "recover", **settings)
        assert "from the archive" in cetcd(new.start(), "snapshot", "restore", "--all")
        with Client(described(Sdk(new), subject.id)["Endpoint"], subject.certificates) as client:
            assert state(client) == wanted


def lose_quorum(subject, is_survivor_behind, meanwhile=lambda: None):
    """Archives a last write, crashes all members and moves the data of two away. Returns the last state and their directories."""

    def leads(member):
        with Client(client_url(member), subject.certificates) as client:
            status = client.status()
            return status["member"] == status["leader"]

    server = subject.server
    survivor, follower, leader = sorted(member_processes(server, subject.id).values(), key=leads)
    if is_survivor_behind:
        os.kill(survivor.pid, signal.SIGSTOP)
    with Client(client_url(leader if is_survivor_behind else survivor), subject.certificates) as client:
        wanted = {**state(client), "keys": keys_after([("key", b"last", 0)])}
        archive.archived(server, subject.id, client.put("key", "last"))
    server.kill()
    for member in (survivor, follower, leader):
        member.kill()
    lost = [Path(member.flag("data-dir")) for member in (follower, leader)]
    for data in lost:
        data.rename(server.data_dir / f"lost-{data.parent.name}")
    meanwhile()
    server.start()
    return wanted, lost


def preview(subject):
    request = {"InstanceId": subject.id, "DryRun": True}
    return until("the loss is seen", lambda: (plan := subject.api.extension("RecoverEtcdInstance", request))["Recoverable"] and plan, 60)


@pytest.mark.parametrize("policy", ["manual", "automatic"])
def test_lost_quorum_is_recovered_from_a_newer_archive(policy, version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_RECOVERY_POLICY": policy}) as server:
        subject = Archived(server.start(), version, tmp_path, 3)
        wanted, _ = lose_quorum(subject, is_survivor_behind=True)
        if policy == "manual":
            preview(subject)
            assert "will be kept" in output_of(server, "recover", subject.id, "--skip-archive")
            assert "The archive is newer" in output_of(server, "recover", subject.id, "--yes")
        until("the restore starts", lambda: tasks_of(subject.api, subject.id)[0]["TaskType"] == "restore_remote_snapshot", 60)
        until_idle(subject.api, subject.id)
        assert subject.state() == wanted
        (kept,) = server.data_dir.rglob(f"aside/{subject.id}/*/member")
        assert f"rm -r {kept.parent}" in str(subject.api.extension("DescribeEtcdHealth", {"InstanceId": subject.id}))


@contextlib.contextmanager
def quorum_lost_and_archive_unreadable(subject):
    """Yields the last state, which only the archive has."""
    folder, aside = subject.server.data_dir / "backups/archive" / subject.id, subject.server.data_dir / "unreadable"

    def hide():
        processes.end_all(subject.server.data_dir)
        folder.rename(aside)
        folder.symlink_to(folder)

    wanted, _ = lose_quorum(subject, is_survivor_behind=True, meanwhile=hide)
    until("the loss is confirmed", lambda: "cannot come back" in health(subject.api, subject.id)["Quorum"]["Reason"], 60)
    yield wanted
    folder.unlink()
    aside.rename(folder)


def test_automatic_recovery_waits_for_an_archive_that_is_away(version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_RECOVERY_POLICY": "automatic"}) as server:
        subject = Archived(server.start(), version, tmp_path, 3)
        with quorum_lost_and_archive_unreadable(subject) as wanted:
            time.sleep(40)  # the length of the outage is what is tested
        until("the cluster serves", lambda: health(subject.api, subject.id)["Quorum"]["Holds"], 90)
        until_idle(subject.api, subject.id, settling=90)
        assert subject.state() == wanted


def test_automatic_recovery_gives_up_on_the_archive_and_reports_its_timeline(version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_RECOVERY_POLICY": "automatic"}) as server:
        subject = Archived(server.start(), version, tmp_path, 3)
        (timeline,) = (log.parent.name for log in server.data_dir.glob(f"backups/archive/{subject.id}/*/bases"))
        with quorum_lost_and_archive_unreadable(subject) as wanted:
            until("the cluster serves", lambda: health(subject.api, subject.id)["Quorum"]["Holds"], 200)
            assert "The archive may have later writes" in health(subject.api, subject.id)["Quorum"]["Reason"]
        until(
            "the timeline is reported",
            lambda: f"{timeline} may have writes" in health(subject.api, subject.id)["ArchiveIntact"]["Reason"],
            120,
        )
        until_idle(subject.api, subject.id, settling=90)
        assert not subject.state()["keys"]
        subject.api.extension("RestoreEtcdSnapshot", {"InstanceId": subject.id, "PointInTime": {"Timeline": timeline, "Latest": True}})
        until_idle(subject.api, subject.id)
        assert subject.state() == wanted


def test_survivor_whose_uncommitted_tail_reaches_the_archive_is_kept(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path, 3)
    wanted, _ = lose_quorum(subject, is_survivor_behind=False)
    assert [survivor["Chosen"] for survivor in preview(subject)["Survivors"]] == [True]
    cetcd(own_server, "recover", subject.id, "--yes")
    assert subject.state() == wanted


@pytest.mark.variant
def test_recovery_is_refused_until_the_archiver_has_reported(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path, 3)
    with contextlib.ExitStack() as stack:
        wanted, _ = lose_quorum(subject, is_survivor_behind=False, meanwhile=lambda: stack.enter_context(archive.frozen(own_server)))
        # The archiver may have been suspended during an upload, which alone would refuse the recovery.
        (report,) = own_server.data_dir.glob(f"runtime/**/{subject.id}/archiver/report.json")
        report.write_text(re.sub(r'"spool_bytes":\d+', '"spool_bytes":0', report.read_text()))
        archive.wait(own_server, subject.id, "the spool looks empty", lambda found: found["SpoolBytes"] == 0)
        plan = {"InstanceId": subject.id, "DryRun": True, "SkipArchive": True}
        until("the loss is seen", lambda: subject.api.extension("RecoverEtcdInstance", plan)["Recoverable"], 60)
        assert "may have later writes" in cetcd(own_server, "recover", subject.id, "--yes", code=3)
    cetcd(own_server, "recover", subject.id, "--yes")
    assert subject.state() == wanted


def test_returning_members_stop_a_recovery_from_the_archive(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path, 3)
    wanted, lost = lose_quorum(subject, is_survivor_behind=True)
    preview(subject)
    assert subject.api.extension("RecoverEtcdInstance", {"InstanceId": subject.id})["ArchiveUntil"]
    own_server.kill()
    for data in lost:
        (own_server.data_dir / f"lost-{data.parent.name}").rename(data)
    own_server.start()
    until("the restore ends", lambda: not tasks_of(subject.api, subject.id, "process"), 90)
    steps = subject.api.extension("DescribeEtcdTaskSteps", {"TaskID": tasks_of(subject.api, subject.id)[0]["TaskID"]})
    assert "the archive was not restored" in str(steps)
    with subject.client() as client:
        until("the cluster serves", client.answers, 60)
        assert state(client) == wanted


def test_recovery_beside_an_unreadable_archive_names_the_flag_that_works(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path, 3)
    with quorum_lost_and_archive_unreadable(subject):
        assert "--skip-archive" in cetcd(own_server, "recover", subject.id, "--yes", code=3)
        cetcd(own_server, "recover", subject.id, "--yes", "--skip-archive")
        assert health(subject.api, subject.id)["Quorum"]["Holds"]
