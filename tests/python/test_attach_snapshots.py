"""An attached cluster has a snapshot from the start, and keeps the ones that it may still need."""

import shutil

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.members import health, problems
from support.migration import peer_flags
from support.server import free_port
from support.waiting import until
from test_attach import served
from test_attach_data_loss import accept, kill_all, local_source, put, rebuild, reported_loss, start_all
from test_backups import backups, one, taken
from test_migrate import attach

pytestmark = pytest.mark.timeout(600)


def roll_back(source, copy):
    kill_all(source)
    shutil.rmtree(source.folder / "node-0")
    copy.rename(source.folder / "node-0")
    start_all(source)


def first_of_short_policy(api, instance):
    settings = {"BackupInterval": 60, "MaxBackupCount": 1}
    api.call("CreateEtcdSnapshotPolicy", {"InstanceId": instance, "SnapshotPolicyName": "often", "BackupSettings": settings})
    return until("a snapshot is taken", lambda: backups(api, instance, policy="often", state="done"), 90, 1)[0]


def test_attach_and_migrate_start_take_a_snapshot(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        put(source, "key")
        api, instance = Sdk(server), attach(server, source)
        assert one(api, instance, "attached")["Revision"] == 2
        put(source, "key")
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1", "--no-wait")
        try:
            (name,) = (each["Name"] for each in backups(api, instance) if each["Name"].startswith("migration-"))
            until("the snapshot is taken", lambda: one(api, instance, name)["Revision"] == 3, 90)
        finally:
            cetcd(server, "migrate", "abort", "prod")


@pytest.mark.variant
def test_cluster_without_quorum_is_backed_up(tmp_path, version):
    with local_source(tmp_path, version, 2) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        put(source, "last")
        source.kill(1)
        until("quorum loss is reported", lambda: "Quorum" in problems(api, instance))
        assert taken(api, instance, "survivor", 40)["Revision"] == 2
        assert "survivor" in output_of(server, "snapshot", "restore", "prod", "--at", "latest", "--new", "copy", "--size", "1")
        assert "value" in cetcd(server, "ctl", "copy", "--", "get", "last")


@pytest.mark.parametrize("loss", ["wiped", *(pytest.param(loss, marks=pytest.mark.variant) for loss in ("restored", "rolled-back"))])
def test_loss_is_noticed_after_the_revision_has_caught_up(tmp_path, version, loss):
    """Each case leaves only one kind of evidence: an old key, the Raft index, or the last write."""
    with local_source(tmp_path, version) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        source.etcdctl("snapshot", "save", str(tmp_path / "old.db"))
        shutil.copytree(tmp_path / "node-0", tmp_path / "old")
        for _ in range(6 if loss == "restored" else 0):
            source.etcdctl("lease", "grant", "600")
        put(source, "old", 2)
        taken(api, instance, "good")
        server.kill()
        if loss == "rolled-back":
            roll_back(source, tmp_path / "old")
        else:
            rebuild(source, tmp_path / "old.db" if loss == "restored" else None)
        put(source, "first" if loss == "wiped" else "new")
        put(source, "new", 3)
        if loss != "rolled-back":
            source.etcdctl("compaction", "5")
        server.start()
        assert "no longer has the history" in reported_loss(api, instance)["Reason"]
        assert "may lack the data" in output_of(server, "snapshot", "restore", "prod", "--at", "latest", "--new", "copy", "--dry-run")
        accept(server, source, instance)


@pytest.mark.variant
def test_loss_without_evidence_is_reported_and_its_snapshot_kept(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        for number in range(17):
            put(source, f"early/{number}")
        shutil.copytree(tmp_path / "node-0", tmp_path / "old")
        put(source, "lost")
        api, instance = Sdk(server), attach(server, source)
        good = first_of_short_policy(api, instance)
        server.kill()
        roll_back(source, tmp_path / "old")
        put(source, "new", 4)
        for _ in range(6):
            source.etcdctl("lease", "grant", "600")
        source.etcdctl("compaction", "22")
        server.start()
        until("the doubt is reported", lambda: "HistoryConfirmed" in problems(api, instance))
        kept = health(api, instance)["HistoryConfirmed"]["Reason"].split("are kept: ")[1].split(", ")
        later = until("a backup", lambda: [each for each in backups(api, instance, policy="often") if each["Revision"] == 22], 90, 1)
        until("retention continues", lambda: not one(api, instance, later[0]["Name"]), 150, 1)
        assert {one(api, instance, name)["Revision"] for name in kept} == {good["Revision"]}
        for name in kept:
            cetcd(server, "snapshot", "delete", "prod", name)
        until("the condition passes", lambda: "HistoryConfirmed" not in problems(api, instance))


@pytest.mark.variant
def test_ordinary_changes_are_no_loss_and_retention_continues(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        put(source, "deleted")
        put(source, "rewritten")
        first = first_of_short_policy(api, instance)
        server.kill()
        for command in ("del deleted", "put rewritten again", "compaction 5", "defrag"):
            source.etcdctl(*command.split())
        server.start()
        taken(api, instance, "compacted")
        assert "HistoryConfirmed" not in problems(api, instance)
        until("retention continues", lambda: not one(api, instance, first["Name"]), 150, 1)
        server.kill()
        kill_all(source)
        server.start()
        until("the outage is reported", lambda: "ClusterAccessible" in problems(api, instance))
        start_all(source)
        until("the cluster serves", lambda: (quorum := health(api, instance).get("Quorum")) and quorum["Holds"])
        assert not {"HistoryKept", "HistoryConfirmed"} & set(problems(api, instance))


@pytest.mark.variant
def test_commands_claim_nothing_that_they_did_not_check(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        closed = f"https://127.0.0.1:{free_port()}"
        for more in ([], ["--update"]):
            printed = output_of(server, "attach", "prod", f"--endpoints={source.urls[0]},{closed}", *source.pki.flags(), *more)
            assert f"failed its health check: {closed}" in printed
        assert "Upgrading" not in output_of(server, "upgrade", "prod", code=3)
