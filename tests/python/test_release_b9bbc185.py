"""Everything that release b9bbc185 stored opens whole: a moved service, four kinds of instance, users and an undo."""

import fcntl
import json
import shutil
from pathlib import Path

import pytest
from support.clones import PATIENCE
from support.command import cetcd, output_of
from support.earlier import VERSION, Earlier, restricted_to
from support.etcd import Client
from support.release_1114dc76 import callers
from support.release_b9bbc185 import ARCHIVED, BUCKET, FACTS, LATE_KEYS, SETTINGS, changes, keys
from support.server import installed, needs_own_members
from support.sites import host
from support.store import edit
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
ARCHIVE = Path(__file__).parent / "fixtures/release-b9bbc185.tar.xz"
CENTURY = 36500
REFUSED = 3


def facts(server, name):
    return json.loads((server.home / FACTS).read_text())[name]


def preserve_archives(server):
    for name in ARCHIVED:
        instance = facts(server, name)["id"]
        edit(server, f"/archives/{instance}", lambda record: record.update(retention_days=CENTURY))
        if name != "deleted":
            edit(server, f"/instances/{instance}", lambda record: record["spec"].update(archive_days=CENTURY))


@pytest.fixture(scope="module")
def server():
    """The built server on the release's files, as after a reboot. The lock keeps other runs from the backup folder's path."""
    installed(VERSION)
    with BUCKET.with_suffix(".lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(BUCKET, ignore_errors=True)
        try:
            with Earlier(ARCHIVE, SETTINGS) as server:
                shutil.copytree(server.home / "bucket", BUCKET)
                preserve_archives(server)
                server.start()
                with Client(facts(server, "orders")["endpoint"], server.home / "orders/credentials") as client:
                    until("the release's certificate works", client.answers, PATIENCE)
                for name, state in [("orders", "running"), ("guarded", "running"), ("moved", "serving")]:
                    cetcd(server, "wait", name, "--for", state)
                yield server
        finally:
            shutil.rmtree(BUCKET, ignore_errors=True)


def restored_keys(server, source, *words):
    """Restores into a new instance, and returns its keys."""
    cetcd(server, "restore", source, *words, "--new", "copy", "--size", "1", "--version", VERSION)
    try:
        return keys(server, "copy")
    finally:
        cetcd(server, "delete", "copy", "--no-final-snapshot")


@pytest.mark.parametrize("name", ["orders", "guarded"])
def test_instance_has_its_keys_and_revisions(server, name):
    assert keys(server, name) == facts(server, name)["keys"]


def test_listings_are_unchanged(server):
    for command, old in facts(server, "outputs").items():
        assert restricted_to(old, cetcd(server, *command.split(), "-o", "json")) == old, command


def test_history_has_the_recorded_changes_and_callers(server):
    recorded = facts(server, "orders")
    assert [caller for _, _, caller in recorded["callers"]] == [None, None, *["alice"] * 5]
    assert callers(server, "orders") == recorded["callers"]

    listed = changes(server)
    assert restricted_to(recorded["changes"], listed) == recorded["changes"]
    assert [one["Callers"] for one in listed if "undo" in one["Summary"].lower()] == [["alice"]]


def test_limits_stay_enforced_if_this_host_can_enforce_any(server):
    can_enforce = cetcd(server, "settings", "moved", "--limits", "memory=1Gi", "-o", "json")["LimitsEnforced"]
    assert can_enforce is not None
    assert cetcd(server, "settings", "orders", "-o", "json")["LimitsEnforced"] is can_enforce


def test_users_keep_their_access_to_keys(server):
    alice, bob = ({"CETCD_ENDPOINT": server.url, **facts(server, "users")[name]} for name in ("alice", "bob"))
    for user in (alice, bob):
        assert cetcd(server, "kv", "get", "orders", "/app/b", **user).strip() == "by alice"
    assert cetcd(server, "list", "-o", "name", **alice).split() == [facts(server, "orders")["id"]]
    assert "UnauthorizedOperation" in cetcd(server, "kv", "put", "orders", "/app/b", "by bob", code=REFUSED, **bob)


def test_granted_password_reads_only_its_prefix(server):
    login = ":".join((server.home / "guarded" / name).read_text().strip() for name in ("user", "password"))
    get = ("ctl", "guarded", "--", "--user", login, "get", "--print-value-only")
    assert cetcd(server, *get, "/app/mode").strip() == "second"
    assert "permission denied" in cetcd(server, *get, "/private", code=1)


def test_revoked_certificate_stays_revoked(server):
    orders = facts(server, "orders")
    with Client(orders["endpoint"], server.home / "orders/revoked") as client:
        assert not client.answers(5)
    assert cetcd(server, "credentials", "revoke", "orders", orders["revoked"], "-o", "json")["State"] == "revoked"


def test_audit_log_verifies_and_continues(server):
    cetcd(server, "access", "role", "write", "later", "--trust", "100000000001")
    actions = {record["Action"] for record in cetcd(server, "audit", "list", "--limit", "1000", "-o", "json")}
    assert {"RevokeEtcdCertificate", "UndoEtcdKeys", "CreateRole"} <= actions
    cetcd(server, "audit", "verify")


@pytest.mark.parametrize("name", ["orders", "guarded"])
def test_snapshot_restores_to_the_recorded_keys(server, name):
    assert restored_keys(server, name, "before") == facts(server, name)["snapshot"]


def test_moment_before_the_undo_restores(server):
    moment = facts(server, "orders")["moment"]
    assert restored_keys(server, "orders", f"--timeline={moment['timeline']}", f"--revision={moment['revision']}") == moment["keys"]


def test_deleted_instance_restores_with_its_last_write(server):
    deleted = facts(server, "deleted")
    assert restored_keys(server, deleted["id"], "--at", "latest") == deleted["keys"]


def test_late_writes_of_the_old_host_are_restored(server):
    moved = facts(server, "moved")
    assert len(keys(server, "moved")) == len(moved["keys"]) - len(LATE_KEYS)
    until("the status suggests a restore", lambda: "--at latest" in cetcd(server, "status", "moved"), PATIENCE, 0.5)

    cetcd(server, "restore", "moved", "--at", "latest", "--replace", "--yes")
    assert keys(server, "moved") == moved["keys"]


def test_store_is_recovered_from_the_releases_copy(server):
    # The running service uploads copies of its own, so the recovery reads the folder as it was unpacked.
    bucket = server.home / "bucket"
    with host({"CETCD_BACKUP_URL": str(bucket)}, key_of=server) as new:
        report = output_of(new, "store", "recover", **new.settings)
        assert all(facts(server, name)["id"] in report for name in ("orders", "moved"))
        assert facts(server, "users")["alice"]["TENCENTCLOUD_SECRET_ID"] in cetcd(new, "account", "key", "list")
