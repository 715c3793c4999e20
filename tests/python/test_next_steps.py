"""The suggested restore works for each kind of instance, and steps arrive as data."""

import re
import shlex

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd, output_of
from support.members import health, problems
from support.server import needs_own_members
from support.waiting import until
from test_attach import served
from test_attach_data_loss import kill_all, local_source, put, rebuild, reported_loss
from test_backups import taken
from test_migrate import attach
from test_recovery_surfaces import Subject, gap

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(400)]


@pytest.fixture
def subject(own_server, version, tmp_path):
    return Subject(own_server, None, version, tmp_path, "orders")


def suggested(text):
    """The arguments of the first restore in a text."""
    found = re.search(r"cetcd ((?:--data-dir \S+ )?(?:snapshot )?restore [^`\n]+)", text)
    assert found, text
    return shlex.split(found[1].replace("--new NAME", "--new copy"))


def value(server, instance, key):
    return cetcd(server, "kv", "get", instance, key).strip()


def test_refused_copy_never_suggests_replacing_the_original(subject):
    gap(subject)
    refusal = cetcd(subject.server, "restore", subject.id, "--at", "latest", "--new", "second", code=3)
    assert suggested(refusal)[-2:] == ["--new", "second"] and "--replace" not in refusal, refusal
    cetcd(subject.server, *suggested(refusal))
    assert value(subject.server, "second", "key") == "value"


def test_deleted_instance_with_a_gap_gets_a_working_command(subject):
    gap(subject)
    subject.delete()
    until("the gap is recorded", lambda: subject.recovery(Refresh=True) and subject.recovery()["NeedsAcceptLoss"])
    listed = output_of(subject.server, "list", "--deleted").replace("restore ID", f"restore {subject.id}")
    cetcd(subject.server, *suggested(listed))
    assert value(subject.server, "copy", "key") == "value" and "Newer data may exist" in listed


def test_recover_without_a_survivor_suggests_the_restore_of_the_status(subject):
    server = subject.create().write().snapshot("only").lose().server
    command = suggested(cetcd(server, "recover", subject.id, code=1))
    assert command == suggested(cetcd(server, "status", subject.id))
    step = health(subject.api, subject.id)["Quorum"]["NextStep"]
    assert step["Kind"] == "restore" and step["Restore"] == subject.recovery()["Restore"] and step["Restore"]["InPlace"]
    cetcd(server, *command)
    assert value(server, subject.id, "key") == "value"


def test_status_of_a_wiped_attached_cluster_restores_the_lost_data(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        put(source, "old", 3)
        taken(api, instance, "good")
        rebuild(source)
        reported_loss(api, instance)
        put(source, "new", 5)
        taken(api, instance, "later")
        cetcd(server, *suggested(cetcd(server, "status", instance)), "--size", "1")
        assert value(server, "copy", "old") == "value"


def test_dead_attached_cluster_gets_a_restore_and_no_reassurance(tmp_path, version):
    with local_source(tmp_path, version) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        archive.enable(server, instance)
        put(source, "old", 3)
        archive.archived(server, instance, 4)
        kill_all(source)
        until("both problems are reported", lambda: {"ClusterAccessible", "ArchiveCurrent"} <= set(problems(api, instance)), 180)
        assert "not affected" not in str(health(api, instance))
        command = suggested(cetcd(server, "status", instance))
        assert command == suggested(cetcd(server, "recover", instance, code=3))
        cetcd(server, *command, "--size", "1")
        assert value(server, "copy", "old") == "value"
