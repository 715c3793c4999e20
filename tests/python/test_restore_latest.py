"""`--at latest` on an instance that serves."""

import re
import shlex

import pytest
from support.clients import ApiError, Sdk
from support.command import cetcd, output_of
from support.life import quiet
from support.members import made
from support.moments import Archived
from support.server import needs_own_members

pytestmark = needs_own_members


def snapshots(server, instance):
    return {one["Name"] for one in cetcd(server, "snapshot", "list", instance, "-o", "json")}


def copy(server, instance, name, *flags):
    return output_of(server, "restore", instance, "--at", "latest", "--new", name, "--size", "1", *flags)


def value(server, instance):
    return cetcd(server, "kv", "get", instance, "key").strip()


@pytest.fixture
def shop(own_server, version, tmp_path):
    """An instance without an archive or a policy, whose snapshot `older` has its current data."""
    instance, _, _ = made(own_server, version, tmp_path, 1)
    quiet(Sdk(own_server), instance)
    cetcd(own_server, "kv", "put", instance, "key", "older")
    cetcd(own_server, "snapshot", "create", instance, "older")
    return instance


def test_copy_has_the_current_data_and_in_place_is_refused(own_server, shop):
    server, before = own_server, snapshots(own_server, shop)
    cetcd(server, "kv", "put", shop, "key", "current")
    assert "starts with a new snapshot" in copy(server, shop, "copy", "--dry-run")
    refusal = cetcd(server, "restore", shop, "--at", "latest", "--replace", code=3)
    assert snapshots(server, shop) == before

    said = copy(server, shop, "copy")
    (fresh,) = snapshots(server, shop) - before
    assert fresh in said and value(server, "copy") == "current"

    (command,) = re.findall(r"run `cetcd (.*? older --replace)`", refusal)
    cetcd(server, *shlex.split(command))
    assert value(server, shop) == "older"


@pytest.mark.variant
def test_snapshot_is_reused_unless_users_may_have_changed(own_server, shop):
    server, before = own_server, snapshots(own_server, shop)
    assert "the snapshot older" in copy(server, shop, "first")
    assert (snapshots(server, shop), value(server, "first")) == (before, "older")

    cetcd(server, "auth", "enable", shop, CETCD_ROOT_PASSWORD="a long enough password")
    assert "starts with a new snapshot" in copy(server, shop, "second", "--dry-run")


@pytest.mark.variant
def test_refused_copy_leaves_no_snapshot(own_server, shop):
    before = snapshots(own_server, shop)
    cetcd(own_server, "kv", "put", shop, "key", "current")
    request = {"InstanceId": shop, "Latest": True, "NewInstance": {"Name": "copy", "Size": 2}}
    with pytest.raises(ApiError, match="Size"):
        Sdk(own_server).extension("RestoreEtcdSnapshot", request)
    assert snapshots(own_server, shop) == before


@pytest.mark.variant
def test_archive_is_copied_only_while_it_has_the_current_data(own_server, version, tmp_path):
    subject = Archived(own_server, version, tmp_path)
    subject.put("key", "archived")
    assert "restoring the archive" in copy(own_server, subject.id, "first")
    assert value(own_server, "first") == "archived"

    cetcd(own_server, "archive", "disable", subject.id)
    cetcd(own_server, "kv", "put", subject.id, "key", "current")
    with subject.copy(Latest=True) as (client, _):
        assert client.get("key") == "current"
