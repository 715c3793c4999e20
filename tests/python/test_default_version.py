"""The etcd versions that users get. Most other suites run on one older version."""

import os
import subprocess
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.life import creation, described, wait_until_running
from support.lines import CHART_VERSIONS, HOST_LINE, LINES
from support.members import member_processes
from support.receiver import Receiver
from support.server import CACHE, DEFAULT_ARCHIVE, NO_RATE_LIMIT, ROOT, VERSIONS, Server, free_port, installed, needs_own_members
from support.waiting import until
from test_production import checks

pytestmark = [needs_own_members, pytest.mark.timeout(600)]

OWN_VERSIONS = CACHE / "default-versions"
OTHERS = sorted({*(line.default for line in LINES), *CHART_VERSIONS} - {HOST_LINE.default})


def install(server: Server, version: str) -> None:
    found = [folder / version for folder in (VERSIONS, OWN_VERSIONS) if (folder / version / "etcd").exists()]
    if not found:
        pytest.skip(f"needs etcd {version}; run `make test-tools`")
    Path(server.settings["CETCD_ETCD_VERSIONS_DIR"], version).symlink_to(found[0])


def new_installation(versions: Path, receiver: Receiver) -> Server:
    """Has the settings of `make up`. `receiver` gets the alerts, and stands in for the download site."""
    url = f"http://127.0.0.1:{receiver.port}"
    server = Server(
        {
            **NO_RATE_LIMIT,
            "CETCD_ETCD_VERSIONS_DIR": str(versions),
            "CETCD_ETCD_SEARCH_PATH": "false",
            "CETCD_ETCD_DOWNLOAD_URL": url + "/{version}",
            "CETCD_ALERTS_WEBHOOKS": url,
            "CETCD_ALERTS_AFTER_SECONDS": "0",
        }
    )
    server.config.write_text("")
    server.settings |= DEFAULT_ARCHIVE
    return server


def undo_repair_and_restore(server: Server, version: str) -> None:
    instance = cetcd(server, "create", "orders").strip()
    assert wait_until_running(Sdk(server), instance)["Version"] == version
    assert Sdk(server).extension("DescribeEtcdArchive", {"InstanceId": instance})["State"] == "archiving"

    cetcd(server, "kv", "put", "orders", "key", "value")
    cetcd(server, "ctl", "orders", "--", "del", "key", CETCD_ETCD_VERSIONS_DIR=server.settings["CETCD_ETCD_VERSIONS_DIR"])
    cetcd(server, "undo", "orders", "key", "--deleted", "--yes")
    assert cetcd(server, "kv", "get", "orders", "key").strip() == "value"

    cetcd(server, "restore", "orders", "--revision", "2", "--new", "copy", "--size", "1")
    assert cetcd(server, "kv", "get", "copy", "key").strip() == "value"

    name, killed = member_processes(server, instance).popitem()
    killed.kill(9)
    until("the member is restarted", lambda: member_processes(server, instance).get(name, killed).pid != killed.pid, 60)
    cetcd(server, "wait", "orders", "--for", "healthy", "--timeout", "100")


def test_host_without_etcd_downloads_the_default(tmp_path):
    with Receiver() as site, new_installation(tmp_path, site) as server:
        cetcd(server.start(), "create", "orders", "--size", "1", "--no-wait")
        assert until("a download starts", lambda: site.paths)[0] == f"/{HOST_LINE.default}"
        assert f"{HOST_LINE.default} is downloaded" in checks(server)["versions"]["Finding"]


@pytest.mark.parametrize("is_online", [True, pytest.param(False, marks=pytest.mark.variant)])
def test_etcd_with_a_bypass_is_the_default_only_if_no_fix_can_be_downloaded(tmp_path, is_online):
    line = next(line for line in LINES if line.default.startswith("v3.5."))
    fix = line.default if line.default == line.recommended else HOST_LINE.default
    with Receiver() as site, new_installation(tmp_path, site) as server:
        server.settings |= {"CETCD_ETCD_SEARCH_PATH": "true", "PATH": f"{VERSIONS / installed('v3.5.16')}:{os.environ['PATH']}"}
        if not is_online:
            server.settings["CETCD_ETCD_DOWNLOAD_URL"] = f"http://127.0.0.1:{free_port()}/{{version}}"
        instance = cetcd(server.start(), "create", "orders", "--size", "1", "--no-wait").strip()
        assert described(Sdk(server), instance)["Version"] == (fix if is_online else "v3.5.16")


def test_default_version_works_and_leads_to_the_recommended_patch(tmp_path):
    patch = HOST_LINE.recommended
    with Receiver() as receiver, new_installation(tmp_path, receiver) as server:
        install(server, HOST_LINE.default)
        undo_repair_and_restore(server.start(), HOST_LINE.default)

        if patch != HOST_LINE.default:
            found = checks(server)["versions"]
            assert found["State"] == "notice" and f"`cetcd versions add {patch}`" in found["Finding"]
            assert f"`cetcd versions add {patch}`" in cetcd(server, "status", "copy")
            install(server, patch)
            assert f"`cetcd upgrade copy {patch}`" in cetcd(server, "status", "copy")
            cetcd(server, "upgrade", "copy", patch)
            assert cetcd(server, "kv", "get", "copy", "key").strip() == "value"

        assert checks(server)["versions"]["State"] == "ok"
        assert receiver.heard("VersionSupported") == []


def test_instance_from_the_sdk_is_archived_and_sends_no_version_alert(tmp_path):
    with Receiver() as receiver, new_installation(tmp_path, receiver) as server:
        install(server, HOST_LINE.recommended)
        api = Sdk(server.start())
        instance = api.call("CreateEtcdInstance", creation(HOST_LINE.recommended, 1))["InstanceId"]
        wait_until_running(api, instance)
        until("it is archived", lambda: api.extension("DescribeEtcdArchive", {"InstanceId": instance})["State"] == "archiving", 90)

        # An alert about the version would be sent before this one resolves.
        for command, heard in [("pause", ["firing"]), ("resume", ["firing", "resolved"])]:
            cetcd(server, command, instance)
            until("the receiver is notified", lambda heard=heard: receiver.heard("Managed") == heard, 60)
        assert receiver.heard("VersionSupported") == []


@pytest.mark.e2e
@pytest.mark.variant
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("other", OTHERS)
def test_defaults_of_other_lines_and_of_the_chart_work(e2e, tmp_path, other):
    if not e2e:
        pytest.skip("only in the long form")
    if not (VERSIONS / other).exists():
        subprocess.run([ROOT / "scripts/versions", other], env=os.environ | {"CETCD_ETCD_VERSIONS_DIR": str(OWN_VERSIONS)}, check=False)
    with Receiver() as receiver, new_installation(tmp_path, receiver) as server:
        install(server, other)
        undo_repair_and_restore(server.start(), other)
