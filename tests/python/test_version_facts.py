"""Known bugs and upgrade rules of etcd versions. Installed binaries stand in for older patch releases."""

import re

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.life import refused
from support.members import health, made
from support.server import VERSIONS, Server, installed
from support.waiting import until


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    versions = tmp_path_factory.mktemp("versions")
    (versions / "v3.6.4").symlink_to(VERSIONS / installed("v3.6"))
    (versions / "v3.7.1").symlink_to(VERSIONS / installed("v3.7"))
    with Server({"CETCD_ETCD_VERSIONS_DIR": str(versions), "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}) as server:
        yield server.start()


def test_advisories_report_corruption_and_with_auth_the_bypasses(server, tmp_path):
    api = Sdk(server)
    instance, _, _ = made(server, "v3.6.4", tmp_path, 1, name="advised")

    def reason():
        return health(api, instance).get("VersionSupported", {}).get("Reason", "")

    assert "fixed in v3.6.5" in reason() and "CVE" not in reason()
    cetcd(server, "auth", "enable", instance, CETCD_ROOT_PASSWORD="correct-horse")
    bypasses = ("CVE-2026-33413", "CVE-2026-33343", "GHSA-xg4h-6gfc-h4m8")
    until("the bypasses are reported", lambda: all(name in reason() for name in bypasses))
    cetcd(server, "wait", instance, "--for", "healthy", "--timeout", "60")


def test_upgrade_to_3_7_needs_3_6_11(server, tmp_path):
    instance, _, _ = made(server, "v3.6.4", tmp_path, 1, name="too-old")
    error = refused("OperationDenied", lambda: Sdk(server).call("UpgradeEtcdInstance", {"InstanceId": instance, "EtcdVersion": "v3.7.1"}))
    assert "requires v3.6.11 or later" in str(error)


def test_unknown_version_names_the_command_that_adds_it(server, tmp_path):
    instance, _, _ = made(server, "v3.6.4", tmp_path, 1, name="waiting")
    for command in (["create", "other", "--version", "3.6.999"], ["upgrade", instance, "v3.6.999"]):
        assert "`cetcd versions add v3.6.999`" in cetcd(server, *command, code=3)
    assert "versions add" not in cetcd(server, "create", "other", "--version", "v3.5.1", code=3)


def notice_of(server, name):
    """Checks that the instance looks healthy everywhere, and returns the one line about its version, if there is one."""
    cetcd(server, "wait", name, "--for", "healthy", "--timeout", "60")
    for command in ("list", "status"):
        assert not re.search(r"upgrade|etcd version|bug|info", output_of(server, command)), command
    status = cetcd(server, "status", name)
    notices = [line for line in status.splitlines() if re.search(r"upgrade|bug", line)]
    assert len(notices) <= 1 and all(line.startswith("Version ") for line in notices) and " is healthy" in status
    return "".join(notices)


def test_version_notice_is_quiet_and_advises_only_possible_upgrades(tmp_path):
    for version in map(installed, ("v3.5.16", "v3.6.18")):
        (tmp_path / version).symlink_to(VERSIONS / version)
    with Server({"CETCD_ETCD_VERSIONS_DIR": str(tmp_path), "CETCD_ETCD_DOWNLOAD": "false", "CETCD_ETCD_SEARCH_PATH": "false"}) as server:
        cetcd(server.start(), "create", "new", "--size", "1")
        assert notice_of(server, "new") == ""
        cetcd(server, "create", "old", "--size", "1", "--version", "v3.5.16")
        notice = notice_of(server, "old")
        assert "serious bug that is fixed in v3.5.33" in notice
        assert "`cetcd versions add v3.5.37` on the server, and then `cetcd upgrade old v3.5.37`" in notice

        (tmp_path / "v3.5.37").symlink_to(VERSIONS / installed("v3.5.30"))
        command = until("the upgrade is advised", lambda: re.search(r"(?<!then )`cetcd (upgrade old v3.5.37)`", notice_of(server, "old")))
        cetcd(server, *command[1].split(), "--dry-run")
