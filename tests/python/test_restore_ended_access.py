"""A restore that takes the backup's users revives no access that cetcd has taken away."""

import shutil
from pathlib import Path

import pytest
from support import processes
from support.callers import call
from support.clients import Sdk
from support.command import cetcd, output_of
from support.members import problems
from support.server import needs_own_members
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(400)]


def users(server):
    return {one["Name"]: one["Roles"] for one in cetcd(server, "auth", "user", "list", "shop", "-o", "json")}


def with_members_stopped(server, work):
    server.stop()
    processes.end_all(server.data_dir)
    work(server.data_dir / "runtime/members")
    server.start()


def rolled_back_shop(server, version, image):
    """The member is older than the snapshot `newest`, and access has changed since the rollback."""
    instance = cetcd(server, "create", "shop", "--size", "1", "--version", version, "--no-archive").strip()
    for role in ("app", "ops"):
        cetcd(server, "auth", "role", "set", "shop", role, "--prefix", f"readwrite=/{role}/")
    for name in ("contractor", "app", "returned", "namesake"):
        cetcd(server, "auth", "user", "set", "shop", name, "--role", "app", "--role", "ops", "--password-stdin", stdin="first")
    cetcd(server, "auth", "enable", "shop", CETCD_ROOT_PASSWORD="secret")
    cetcd(server, "auth", "user", "delete", "shop", "returned")
    cetcd(server, "ctl", "shop", "--", "user", "add", "returned:by-hand")
    for _ in range(2):
        cetcd(server, "kv", "put", "shop", "k", "old")

    with_members_stopped(server, lambda members: replace_folder(members, image))
    until("the cluster serves", lambda: not call(server, server.credentials(), "DescribeEtcdKeys", InstanceId=instance).error, 60)
    for _ in range(5):
        cetcd(server, "kv", "put", "shop", "k", "new")
    cetcd(server, "backup", "shop", "newest")
    with_members_stopped(server, lambda members: replace_folder(image, members))
    until("the loss is reported", lambda: "HistoryKept" in problems(Sdk(server), instance), 90, 1)

    cetcd(server, "auth", "user", "delete", "shop", "contractor")
    cetcd(server, "auth", "user", "set", "shop", "app", "--role", "app", "--password-stdin", stdin="second")
    cetcd(server, "auth", "role", "set", "shop", "app", "--prefix", "read=/app/public/")
    cetcd(server, "auth", "user", "delete", "shop", "namesake")
    cetcd(server, "auth", "user", "set", "shop", "namesake", "--role", "ops", "--password-stdin", stdin="second")
    cetcd(server, "auth", "user", "set", "shop", "hired", "--role", "ops")


def replace_folder(source, target):
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target, symlinks=True, ignore=lambda folder, names: [one for one in names if Path(folder, one).is_socket()])


def test_restore_after_a_rollback_takes_access_away_again(own_server, version, tmp_path):
    server = own_server
    rolled_back_shop(server, version, tmp_path / "image")
    restore = ["restore", "shop", "--at", "latest", "--replace", "--yes"]
    preview = " ".join(output_of(server, *restore, "--dry-run").split())
    said = " ".join(output_of(server, *restore).split())

    assert cetcd(server, "kv", "get", "shop", "k") == "new"
    assert users(server) == {"root": ["root"], "app": ["app"], "returned": [], "namesake": ["ops"]}
    (role,) = (one for one in cetcd(server, "auth", "role", "list", "shop", "-o", "json") if one["Name"] == "app")
    assert [(one["Type"], one["Key"]) for one in role["Permissions"]] == [("read", "/app/public/")]

    assert "authentication failed" in cetcd(server, "ctl", "shop", "--", "--user=namesake:first", "get", "/ops/k", code=2)

    assert "deleted again by the restore: user contractor." in preview
    assert "limited again by the restore: user app, role app." in preview
    assert "afterwards for: user hired, user namesake." in preview and "password in the backup: user app." in preview
    assert "until you set one: user namesake." in preview and "until you set one: namesake." in said
    assert "deleted or limited again: app, contractor" in said


@pytest.mark.variant
def test_restore_users_brings_back_what_its_dry_run_names(own_server, version, tmp_path):
    server = own_server
    rolled_back_shop(server, version, tmp_path / "image")
    restore = ["restore", "shop", "newest", "--replace", "--yes", "--restore-users"]
    assert "back if it has them: user contractor." in " ".join(output_of(server, *restore, "--dry-run").split())
    cetcd(server, *restore)
    assert users(server)["contractor"] == ["app", "ops"]
