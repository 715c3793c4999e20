"""A restore has the users and the password that it needs, or says what it lacks."""

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.deletions import create
from support.etcd import Client
from support.life import credentials_of
from support.server import NO_RATE_LIMIT, needs_own_members, newest_of_each_line, server_fixture
from support.store import forget
from support.terminal import on_screen
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(400)]
server = server_fixture(NO_RATE_LIMIT, scope="module")
PASSWORD = "first-password-1"
KNOWN = {"CETCD_ROOT_PASSWORD": PASSWORD}


def ctl(server, name, *arguments, **options):
    return cetcd(server, "ctl", name, "--", *arguments, **options)


def create_with_password(server, version, name):
    instance = cetcd(server, "create", name, "--size=1", f"--version={version}", "--client-auth=password", **KNOWN).strip()
    ctl(server, name, "put", "k", "v", **KNOWN)
    return instance


def test_revoked_permission_of_the_role_root_does_not_hold_a_restore(server):
    create(server, newest_of_each_line()[-1], "roles")
    cetcd(server, "auth", "enable", "roles", "--yes", **KNOWN)
    ctl(server, "roles", "role", "grant-permission", "root", "read", "--prefix", "app/")
    cetcd(server, "snapshot", "create", "roles", "granted")
    ctl(server, "roles", "role", "revoke-permission", "root", "--prefix", "app/")

    cetcd(server, "restore", "roles", "granted", "--replace", "--timeout=60s")
    assert cetcd(server, "kv", "get", "roles", "k") == "v"


def test_dry_run_reports_roles_that_are_too_large_to_keep(server, version):
    instance = create(server, version, "large")
    cetcd(server, "snapshot", "create", "large", "small")
    endpoint = cetcd(server, "get", instance, "-o", "json")["Endpoint"]
    with Client(endpoint, credentials_of(Sdk(server), instance, server.home / instance)) as client:
        client.add_role("wide", [f"{number}{'k' * 10_000}" for number in range(70)])

    restore = ("restore", "large", "small", "--replace", "--dry-run")
    assert "more than 640 KiB" in cetcd(server, *restore, code=3)
    cetcd(server, *restore, "--restore-users")


def test_printed_restore_of_a_deleted_instance_has_the_password(server, version):
    instance = create_with_password(server, version, "gone")
    cetcd(server, "delete", instance)
    assert "password" not in output_of(server, "restore", instance, "--at=latest", "--new=again", "--dry-run")

    cetcd(server, "restore", instance, "--at=latest", "--new=again", "--timeout=60s")
    assert ctl(server, "again", "get", "k", "--print-value-only", **KNOWN).strip() == "v"


def test_unknown_password_is_named_asked_for_and_can_be_done_without(own_server, version):
    server = own_server
    instance = create_with_password(server, version, "gone")
    cetcd(server, "delete", instance)
    server.stop()
    forget(server, f"/kept-passwords/{instance}")
    server.start()
    restore = ("restore", instance, "--at=latest")
    assert "does not know the password" in output_of(server, *restore, "--new=again", "--dry-run")

    on_screen(server, *restore, "--new=asked", answers=[PASSWORD])
    assert ctl(server, "asked", "get", "k", "--print-value-only", **KNOWN).strip() == "v"

    cetcd(server, *restore, "--new=waiting", "--no-wait")
    until("the status names a way in", lambda: "cetcd import FILE" in output_of(server, "status", "waiting"), 90, 1)
    cetcd(server, "snapshot", "download", instance, "latest", "--to=saved.db")
    cetcd(server, "import", "saved.db", "--new=imported", "--size=1", "--yes")
    assert cetcd(server, "kv", "get", "imported", "k") == "v"
