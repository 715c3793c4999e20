"""A damaged WAL beside an intact database, and the quarantine of data that no backup has."""

import os
from pathlib import Path
from typing import Any

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, etcdctl
from support.members import health, made, member_processes
from support.server import Server
from support.waiting import until
from test_backups import taken
from test_evidence import KEYS, break_a_wal_checksum, empty_the_wal, quarantined, zero_a_page


def damaged(server: Server, version: str, folder: Path, size: int, damage: Any) -> tuple[str, Client]:
    """An instance with the snapshot `older`, whose members all have later writes and the damage."""
    api = Sdk(server)
    instance, etcd, certificates = made(server, version, folder, size)
    client = server.on_exit.enter_context(Client(etcd["Endpoint"], certificates))
    taken(api, instance, "older")
    for key, value in KEYS.items():
        client.put(key, value)
    # A defragmentation writes the database and leaves no stale pages.
    etcdctl(version, etcd["Endpoint"], certificates, "defrag")
    cetcd(server, "pause", instance)
    members = list(member_processes(server, instance).values())
    for member in members:
        member.kill()
    until("the members have exited", lambda: not member_processes(server, instance))
    for member in members:
        damage(Path(member.flag("data-dir")) / "member")
    cetcd(server, "resume", instance)
    return instance, client


def next_command(server: Server, instance: str) -> str:
    [summary] = Sdk(server).extension("DescribeEtcdHealthSummary", {"InstanceIds": [instance]})["Instances"]
    return str(summary["NextCommand"])


def await_salvage(server: Server, instance: str) -> None:
    def is_saved() -> bool:
        quorum = health(Sdk(server), instance)["Quorum"]
        assert "snapshot restore" not in quorum["Advice"]
        return "was saved as the snapshot" in quorum["Reason"]

    until("the database is saved", is_saved, 50)


def assert_survives_the_next_backup(server: Server, instance: str, count: int) -> None:
    api = Sdk(server)
    until_idle(api, instance)
    taken(api, instance, "next")
    taken(api, instance, "and-another")
    assert sum((copy / "member/snap/db").exists() for copy in quarantined(server, instance)) == count
    assert not health(api, instance)["QuarantineSettled"]["Holds"]


def test_every_surface_offers_the_intact_database_and_recover_keeps_all_keys(own_server: Server, version: str, tmp_path: Path) -> None:
    server = own_server
    instance, client = damaged(server, version, tmp_path, 1, break_a_wal_checksum)
    await_salvage(server, instance)
    found = Sdk(server).extension("DescribeEtcdRecovery", {"InstanceId": instance})
    name = found["Latest"]["SnapshotName"]
    assert name.startswith("salvaged-") and found["Latest"]["Revision"] == len(KEYS) + 1 and not found["Omissions"]
    assert next_command(server, instance) == f"cetcd recover {instance}"
    status = cetcd(server, "status", instance)
    assert f"in the snapshot {name}" in status and "--skip-backup" not in status and "restore a snapshot" not in status
    assert name in output_of(server, "recover", instance)
    assert name in output_of(server, "restore", instance, "--latest", "--replace", "--skip-backup", "--dry-run")

    cetcd(server, "recover", instance, "--yes")
    until("the cluster serves", client.answers, 60)
    assert client.prefix("kept/") == KEYS
    assert_survives_the_next_backup(server, instance, 1)


@pytest.mark.variant
def test_latest_restores_the_newest_database_if_all_wals_are_lost(own_server: Server, version: str, tmp_path: Path) -> None:
    server = own_server
    instance, client = damaged(server, version, tmp_path, 3, empty_the_wal)
    await_salvage(server, instance)
    until("all databases are compared", lambda: next_command(server, instance) == f"cetcd recover {instance}")
    cetcd(server, "restore", instance, "--latest", "--replace", "--skip-backup", "--yes")
    until("the cluster serves", client.answers, 60)
    assert client.prefix("kept/") == KEYS
    assert_survives_the_next_backup(server, instance, 3)


@pytest.mark.variant
def test_damaged_database_is_not_offered_and_stays_in_quarantine(own_server: Server, version: str, tmp_path: Path) -> None:
    def both(member: Path) -> None:
        zero_a_page(member)
        os.truncate(next((member / "wal").glob("*.wal")), 0)

    server = own_server
    instance, client = damaged(server, version, tmp_path, 1, both)
    until("the damage is found", lambda: "its data is damaged" in health(Sdk(server), instance)["Quorum"]["Reason"], 60)
    assert "cannot recover" in cetcd(server, "recover", instance, code=1)
    cetcd(server, "restore", instance, "--latest", "--replace", "--skip-backup", "--yes")
    until("the cluster serves", client.answers, 60)
    assert not client.prefix("kept/")
    assert_survives_the_next_backup(server, instance, 1)
