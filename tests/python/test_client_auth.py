"""Instances for clients without certificates, and saved credentials for a container's user."""

import os
import re
import stat
import subprocess

import pytest
from support.command import cetcd, output_of
from support.server import VERSIONS, free_port, needs_own_members
from support.sites import host
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(300)]


@pytest.fixture
def server():
    port = free_port()
    with host({"CETCD_INTERNET_ADDRESS": "127.0.0.1", "CETCD_INTERNET_PORTS": f"{port}-{port}"}) as server:
        yield server


def create(server, version, *flags, **options):
    return output_of(server, "create", "app", "--size=1", f"--version={version}", *flags, **options)


def works(version, said, *flags):
    """Whether the etcdctl command that `create` printed succeeds."""
    words = re.search(r"Next: etcdctl (.*)", said)[1].split()
    words = [word for word in words if not word.startswith("--user")]
    command = [VERSIONS / version / "etcdctl", *words, *flags, "--dial-timeout=2s", "--command-timeout=3s"]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def test_one_command_gives_a_password_and_the_owner_has_undo(server, version):
    said = create(server.start(), version, "--client-auth=password", "--no-tls", "--allow=127.0.0.0/8")
    password = re.search(r"show it again:\s+(\w{32})", said)[1]
    assert "warning" not in said
    assert not works(version, said)
    assert works(version, said, f"--user=root:{password}")
    assert password not in server.log.read_text() + (server.data_dir / "audit.log").read_text()

    cetcd(server, "kv", "del", "app", "hello")
    cetcd(server, "undo", "app", "hello", "--deleted", "--yes")
    assert cetcd(server, "kv", "get", "app", "hello").strip() == "world"


@pytest.mark.variant
def test_other_users_are_told_the_setting_for_keys(server, version):
    server.settings["CETCD_CONSOLE_KEYS"] = "off"
    said = create(server.start(), version, "--client-auth=password", "--password-stdin", stdin="chosen\n")
    assert "console.keys" in said and "chosen" not in said
    cetcd(server, "credentials", "app", "--write", "tls")
    assert works(version, said.replace("=tls/", f"={server.home}/tls/"), "--user=root:chosen")


def test_anonymous_instance_needs_the_owner_and_the_administrator(server, version):
    anonymous = ("--client-auth=none", "--no-tls")
    assert "internet.anonymous" in create(server.start(), version, *anonymous, "--allow=127.0.0.0/8", code=3)
    server.stop()
    server.settings["CETCD_INTERNET_ANONYMOUS"] = "true"
    assert "only to private networks" in create(server.start(), version, *anonymous, "--allow=10.0.0.0/7", code=3)
    implicit = '--json={"AdvancedSettings":{"SecuritySettings":{"Https":false}}}'
    assert "anonymous clients" in create(server, version, implicit, "--allow=127.0.0.0/8", code=3)

    said = create(server, version, *anonymous, "--allow=127.0.0.0/8")
    assert works(version, said)
    for command in (("status", "app"), ("doctor",)):
        assert "open to every client in 127.0.0.0/8" in " ".join(output_of(server, *command).split())

    wider = server.home / "wider.yaml"
    wider.write_text("Name: app\nAllowedNetworks: [127.0.0.0/8, 10.0.0.0/8]\n")
    assert "cetcd internet enable" in output_of(server, "apply", "-f", str(wider), "--update-networks", code=1)

    server.stop()
    server.settings["CETCD_INTERNET_ANONYMOUS"] = "false"
    server.start()
    until("the address is closed", lambda: "internet.anonymous" in cetcd(server, "status", "app"), 60)
    assert not works(version, said)


@pytest.mark.variant
def test_restored_copy_and_authentication_end_the_choice(server, version):
    server.settings["CETCD_INTERNET_ANONYMOUS"] = "true"
    create(server.start(), version, "--client-auth=none", "--no-tls")
    cetcd(server, "snapshot", "create", "app", "first")
    cetcd(server, "snapshot", "restore", "app", "first", "--new", "copy")
    assert "anonymous clients" in cetcd(server, "internet", "enable", "copy", "--allow=127.0.0.0/8", code=3)

    cetcd(server, "auth", "enable", "app", CETCD_ROOT_PASSWORD="secret")
    cetcd(server, "auth", "disable", "app")
    assert "anonymous clients" in cetcd(server, "internet", "enable", "app", "--allow=127.0.0.0/8", code=3)


@pytest.mark.variant
def test_copy_of_a_password_instance_is_known_to_need_a_password(server, version):
    create(server.start(), version, "--client-auth=password", "--no-tls", CETCD_ROOT_PASSWORD="secret")
    cetcd(server, "kv", "put", "app", "/private", "value")
    cetcd(server, "snapshot", "create", "app", "first")
    cetcd(server, "snapshot", "restore", "app", "first", "--new", "copy")

    assert cetcd(server, "settings", "copy", "-o", "json")["ClientAuth"] == "password"
    assert "value" in cetcd(server, "ctl", "copy", "--", "get", "/private", CETCD_ROOT_PASSWORD="secret")


@pytest.mark.variant
def test_saved_credentials_go_to_a_containers_user_or_group(server, version, tmp_path):
    if os.geteuid():
        pytest.skip("giving files away takes root")
    create(server.start(), version)

    def saved(owner):
        folder = tmp_path / owner
        cetcd(server, "credentials", "app", "--write", str(folder), f"--owner={owner}")
        return {(found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode)) for found in map(os.stat, [folder, *folder.iterdir()])}

    assert saved("1001:7") == saved("1001:7") == {(1001, 7, 0o700), (1001, 7, 0o600)}
    assert saved(":7") == {(0, 7, 0o750), (0, 7, 0o640)}
    assert "other files" in cetcd(server, "credentials", "app", "--write", str(tmp_path), "--owner=1001", code=1)
    assert tmp_path.stat().st_uid == 0
