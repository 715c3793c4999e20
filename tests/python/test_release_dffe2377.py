"""Everything that release dffe2377 stored opens whole: attached, hibernated and imported instances, and store copies."""

import json
import shutil
from pathlib import Path

import pytest
from support.changes import window_in
from support.clients import Sdk
from support.command import cetcd, output_of
from support.earlier import KEYS, VERSION, Earlier
from support.etcd import Client
from support.imports import BUMP, keys_of
from support.life import credentials_of, described, wait_until_running
from support.members import member_processes
from support.release_dffe2377 import FACTS, PASSWORD, SETTINGS, USER, source_of
from support.server import VERSIONS

ARCHIVE = Path(__file__).parent / "fixtures/release-dffe2377.tar.xz"


@pytest.fixture(scope="module")
def server():
    """The built server on the release's data directory. The imported instance and the attached cluster are already running."""
    if not (VERSIONS / VERSION / "etcd").exists():
        pytest.skip(f"needs etcd {VERSION}; run scripts/versions {VERSION}")
    with Earlier(ARCHIVE, {**SETTINGS, "CETCD_MAINTENANCE_WINDOW": window_in(2)}) as server:
        source = source_of(server)
        source.login = f"{USER}:{PASSWORD}"
        server.start_data_plane()
        with source:
            yield server.start()


@pytest.fixture
def facts(server):
    return json.loads((server.home / FACTS).read_text())


def test_hibernated_instance_wakes_with_its_keys_address_and_certificates(server, facts):
    instance = facts["instances"]["hibernated"]
    assert described(Sdk(server), instance)["Status"] == "hibernated" and not member_processes(server, instance)
    cetcd(server, "wake", instance)
    with Client(facts["endpoint"], server.home / "credentials") as client:
        assert client.prefix("before/") == KEYS
    assert len(member_processes(server, instance)) == 3


def test_imported_instance_keeps_its_keys_and_its_process(server, facts, tmp_path):
    api, instance = Sdk(server), facts["instances"]["imported"]
    endpoint = wait_until_running(api, instance, 120)["Endpoint"]
    cetcd(server, "snapshot", "create", instance, "later")
    revision, keys = keys_of(VERSION, endpoint, credentials_of(api, instance, tmp_path))
    source_revision, source_keys = facts["source"]
    assert keys == source_keys and revision >= source_revision + BUMP
    (member,) = member_processes(server, instance).values()
    assert member.pid in {process.pid for process in server.started}


def test_attached_cluster_is_backed_up_with_the_sealed_password(server, facts):
    assert "external" in cetcd(server, "get", "attached")
    cetcd(server, "snapshot", "create", "attached", "later")
    assert not member_processes(server, facts["instances"]["attached"])


def test_snapshot_of_the_attached_cluster_restores(server, facts, tmp_path):
    cetcd(server, "snapshot", "restore", "attached", "before", "--new", "copy", "--size", "1", "--version", VERSION)
    etcd = cetcd(server, "get", "copy", "-o", "json")
    assert keys_of(VERSION, etcd["Endpoint"], credentials_of(Sdk(server), etcd["InstanceId"], tmp_path))[1] == facts["source"][1]


def test_snapshot_records_are_unchanged(server, facts):
    def essentials(snapshots):
        return {tuple(one[field] for field in ("Name", "State", "Origin", "Revision", "Size")) for one in snapshots}

    for name, snapshots in facts["snapshots"].items():
        assert essentials(snapshots) <= essentials(cetcd(server, "snapshot", "list", name, "-o", "json"))


def test_store_is_recovered_from_its_encrypted_copy(facts):
    # This second data directory is never served, because its members would take the first one's addresses.
    with Earlier(ARCHIVE, SETTINGS) as host:
        secret_id, audit_log = host.credentials()["TENCENTCLOUD_SECRET_ID"], (host.data_dir / "audit.log").read_text()
        lost = host.data_dir.rename(host.home / "lost")
        host.data_dir.mkdir(0o700)
        for name in ("master.key", "backups"):
            shutil.move(lost / name, host.data_dir)
        report = output_of(host, "store", "recover")
        assert "control-plane/store-" in report
        assert secret_id in cetcd(host, "account", "key", "list")
        assert (host.data_dir / "audit.log").read_text().startswith(audit_log)
        for name, instance in facts["instances"].items():
            assert instance in report
            for snapshot in facts["snapshots"][name]:
                cetcd(host, "snapshot", "verify", instance, snapshot["Name"])
