"""The intact database of a member that cannot start, and the quarantine of data that no backup has."""

import os
import socket
from pathlib import Path
from typing import Any

import pytest
from support.changes import tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, etcdctl
from support.members import health, made, member_processes
from support.server import Server
from support.waiting import until
from test_backups import taken
from test_evidence import KEYS, break_a_wal_checksum, empty_the_wal, quarantined, stopped, zero_a_page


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
    assert name in output_of(server, "restore", instance, "--at", "latest", "--replace", "--skip-backup", "--dry-run")

    cetcd(server, "recover", instance, "--yes")
    until("the cluster serves", client.answers, 60)
    assert client.prefix("kept/") == KEYS
    assert_survives_the_next_backup(server, instance, 1)


@pytest.mark.variant
def test_refusal_names_the_storage_that_a_salvage_needs(own_server: Server, version: str, tmp_path: Path) -> None:
    server = own_server
    folder, away = server.data_dir / "backups", tmp_path / "away"

    def damage(member: Path) -> None:
        break_a_wal_checksum(member)
        folder.rename(away)
        folder.touch()

    instance, client = damaged(server, version, tmp_path, 1, damage)
    until("the database is found", lambda: next_command(server, instance) == f"cetcd status {instance}", 60)
    assert "needs writable backup storage" in cetcd(server, "recover", instance, "--yes", code=1)
    until("the status shows the error", lambda: f"{folder}/{instance}/key" in cetcd(server, "status", instance))
    folder.unlink()
    away.rename(folder)
    await_salvage(server, instance)
    cetcd(server, "recover", instance, "--yes")
    until("the cluster serves", client.answers, 60)
    assert client.prefix("kept/") == KEYS


@pytest.mark.variant
def test_latest_restores_the_newest_database_if_all_wals_are_lost(own_server: Server, version: str, tmp_path: Path) -> None:
    server = own_server
    instance, client = damaged(server, version, tmp_path, 3, empty_the_wal)
    await_salvage(server, instance)
    until("all databases are compared", lambda: next_command(server, instance) == f"cetcd recover {instance}")
    cetcd(server, "restore", instance, "--at", "latest", "--replace", "--skip-backup", "--yes")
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
    cetcd(server, "restore", instance, "--at", "latest", "--replace", "--skip-backup", "--yes")
    until("the cluster serves", client.answers, 60)
    assert not client.prefix("kept/")
    assert_survives_the_next_backup(server, instance, 1)


@pytest.mark.variant
def test_database_older_than_the_raft_snapshot_is_recovered(own_server: Server, version: str, tmp_path: Path) -> None:
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    api.extension("ModifyEtcdSettings", {"InstanceId": instance, "SnapshotCount": 1000})
    until_idle(api, instance)
    taken(api, instance, "older")
    [member] = member_processes(server, instance).values()
    database = Path(member.flag("data-dir")) / "member/snap/db"
    with Client(etcd["Endpoint"], certificates) as client:
        for key, value in KEYS.items():
            client.put(key, value)
        etcdctl(version, etcd["Endpoint"], certificates, "defrag")
        before_the_power_cut = database.read_bytes()
        for number in range(1000):
            client.put("later", str(number))
        with stopped(server, instance, member):
            database.write_bytes(before_the_power_cut)
        until("the database is saved", lambda: "was saved as the snapshot" in health(api, instance)["Quorum"]["Reason"], 60)
        until("the cause is named", lambda: "older than the last Raft snapshot" in health(api, instance)["Quorum"]["Reason"])
        assert next_command(server, instance) == f"cetcd recover {instance}"
        cetcd(server, "recover", instance, "--yes")
        until("the cluster serves", client.answers, 60)
        assert client.prefix("kept/") == KEYS


@pytest.mark.variant
def test_database_is_saved_although_no_check_explains_the_crashes(own_server: Server, version: str, tmp_path: Path) -> None:
    def lose_the_start_of_the_wal(member: Path) -> None:
        [file] = (member / "wal").glob("*.wal")
        file.rename(file.with_name(f"{1:016x}-{100:016x}.wal"))

    instance, client = damaged(own_server, version, tmp_path, 1, lose_the_start_of_the_wal)
    await_salvage(own_server, instance)
    cetcd(own_server, "recover", instance, "--yes")
    until("the cluster serves", client.answers, 60)
    assert client.prefix("kept/") == KEYS


@pytest.mark.variant
@pytest.mark.parametrize("recovers_again", [False, True])
def test_recovery_fails_if_its_survivor_keeps_crashing(own_server: Server, version: str, tmp_path: Path, recovers_again: bool) -> None:
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    client = server.on_exit.enter_context(Client(etcd["Endpoint"], certificates))
    client.put("kept/key", "value")
    etcdctl(version, etcd["Endpoint"], certificates, "defrag")
    [member] = member_processes(server, instance).values()
    host, port = member.flag("listen-peer-urls").removeprefix("https://").split(":")
    with stopped(server, instance, member):
        squatter = socket.create_server((host, int(port)))
    with squatter:
        request = {"InstanceId": instance, "AcceptLoss": True}
        until("the port is reported", lambda: api.extension("RecoverEtcdInstance", {**request, "DryRun": True})["NeedsAcceptLoss"], 60)
        until("the recovery is possible", lambda: api.extension("RecoverEtcdInstance", {**request, "DryRun": True})["Recoverable"], 60)
        api.extension("RecoverEtcdInstance", request)
        until("the recovery ends", lambda: not tasks_of(api, instance, "process"), 60)
        steps = str(api.extension("DescribeEtcdTaskSteps", {"TaskID": tasks_of(api, instance)[0]["TaskID"]}))
        assert "the forced recovery failed" in steps and "address already in use" in steps
        await_salvage(server, instance)
        assert next_command(server, instance) == f"cetcd logs {instance}"
        assert "--accept-loss" in cetcd(server, "recover", instance, "--yes", code=1)
        if recovers_again:
            api.extension("RecoverEtcdInstance", request)
            until("the data is replaced", lambda: quarantined(server, instance), 60)
    until("the cluster serves", client.answers, 90)
    until_idle(api, instance, settling=60)
    assert client.prefix("kept/") == {"kept/key": "value"}
