"""A migration keeps the newest copy of the data, and a forced end leaves the source its quorum."""

import contextlib
import re
import shutil

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd
from support.life import described
from support.members import problems
from support.migration import migration, peer_flags
from support.waiting import until
from test_attach import served
from test_attach_data_loss import accept, kill_all, local_source, put, rebuild, reported_loss, start_all
from test_migrate import attach

pytestmark = pytest.mark.timeout(600)


@contextlib.contextmanager
def migrating(folder, version, members, size=1, archived=False):
    """A ready migration. The key `newest` was written after the snapshot old.db was saved in `folder`."""
    with local_source(folder, version, members) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        put(source, "old")
        source.etcdctl("snapshot", "save", str(folder / "old.db"))
        put(source, "newest")
        until("the source was observed", lambda: described(api, instance)["Status"] == "running")
        if archived:
            archive.enable(server, instance)
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), f"--size={size}")
        try:
            yield source, server, api, instance
        finally:
            # The server's cleanup cannot delete an instance with an open migration.
            with contextlib.suppress(AssertionError):
                cetcd(server, "migrate", "abort", "prod", "--force")


def follow(server, start, *more):
    """Runs the command that `cetcd migrate status` suggests and that begins with `start`."""
    (command,) = re.findall(f"`cetcd ({start}[^`]*)`", cetcd(server, "migrate", "status", "prod"))
    return cetcd(server, *command.split(), *more)


def has_newest(server, name):
    return "value" in cetcd(server, "ctl", name, "--", "get", "newest")


def test_learner_keeps_the_data_of_a_wiped_source(tmp_path, version):
    with migrating(tmp_path, version, 1) as (source, server, api, instance):
        rebuild(source)
        assert "fell from 3 to 1" in reported_loss(api, instance)["Reason"]
        assert "--force" in cetcd(server, "migrate", "abort", "prod", "--no-wait", code=3)
        follow(server, "snapshot create")
        follow(server, "snapshot restore")
        assert has_newest(server, "rescued")

        cetcd(server, "migrate", "finish", "prod", "--force", "--no-wait")
        follow(server, "migrate abort")
        reported_loss(api, instance)
        accept(server, source, instance)


@pytest.mark.variant
def test_hosted_voter_continues_after_the_source_was_restored(tmp_path, version):
    with migrating(tmp_path, version, 2, size=3) as (source, server, api, instance):
        rebuild(source, tmp_path / "old.db")
        reported_loss(api, instance)
        follow(server, "migrate finish")
        kill_all(source)
        plan = {"InstanceId": instance, "DryRun": True}
        until("a recovery is offered", lambda: api.extension("RecoverEtcdInstance", plan)["Recoverable"], 60)
        follow(server, "recover", "--yes")
        assert migration(api, instance)["State"] == "finished" and has_newest(server, "prod")
        assert "HistoryKept" not in problems(api, instance)


@pytest.mark.variant
def test_wiped_source_with_a_higher_revision_is_noticed(tmp_path, version):
    with migrating(tmp_path, version, 1) as (source, server, api, instance):
        server.kill()
        rebuild(source)
        put(source, "other", 10)
        server.start()
        assert "no longer lists" in reported_loss(api, instance)["Reason"]
        (path,) = re.findall(r"\S*members/\S+/data", cetcd(server, "migrate", "status", "prod"))
        cetcd(server, "import", str(server.data_dir / path), "--new=rescued", "--size=1")
        assert has_newest(server, "rescued")


@pytest.mark.variant
def test_migration_continues_when_the_original_data_returns(tmp_path, version):
    with migrating(tmp_path, version, 1) as (source, server, api, instance):
        kill_all(source)
        (tmp_path / "node-0").rename(tmp_path / "unmounted")
        start_all(source)
        reported_loss(api, instance)
        kill_all(source)
        shutil.rmtree(tmp_path / "node-0")
        (tmp_path / "unmounted").rename(tmp_path / "node-0")
        start_all(source)
        follow(server, "attach", *source.pki.flags())
        until("the migration is ready", lambda: migration(api, instance)["State"] == "ready", 60)


@pytest.mark.variant
def test_manually_removed_learner_joins_again(tmp_path, version):
    with migrating(tmp_path, version, 1) as (source, _, api, instance):

        def learners():
            return {member["MemberId"] for member in migration(api, instance)["Members"] if member["Role"] == "learner"}

        (removed,) = learners()
        source.etcdctl("member", "remove", removed)
        until("another learner has joined", lambda: learners() - {removed}, 60)
        assert "HistoryKept" not in problems(api, instance)


@pytest.mark.variant
def test_forced_abort_leaves_a_reachable_source_its_quorum(tmp_path, version):
    with migrating(tmp_path, version, 3) as (source, server, api, instance):
        source.kill(2)
        cetcd(server, "migrate", "abort", "prod", "--force")
        put(source, "afterwards")
        assert len(source.state()[1]) == 3 and not migration(api, instance)["NextSteps"]


@pytest.mark.variant
def test_forced_abort_ends_without_the_source(tmp_path, version):
    with migrating(tmp_path, version, 1) as (source, server, _, _):
        kill_all(source)
        cetcd(server, "migrate", "abort", "prod", "--force")
        assert "etcdctl member remove" in cetcd(server, "migrate", "status", "prod")


@pytest.mark.variant
def test_deletion_during_a_stuck_finish_spares_the_source(tmp_path, version):
    with migrating(tmp_path, version, 2) as (source, server, _, _):
        kill_all(source)
        cetcd(server, "migrate", "finish", "prod", "--force", "--no-wait")
        assert "--discard-data" in cetcd(server, "delete", "prod", code=3)
        cetcd(server, "pause", "prod")
        start_all(source)
        cetcd(server, "delete", "prod", "--discard-data")
        assert len(source.state()[1]) == 2
