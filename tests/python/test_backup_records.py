"""Steps that depend on a backup check its stored bytes, and not only its record."""

import os
import re

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.life import quiet
from support.members import made
from support.store import edit, never_due
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_backups import backups, one, taken


def data_files(server, instance):
    return set((server.data_dir / "backups" / instance / "data").glob("snap-*"))


def wait_for_tests(api, instance):
    until(
        "all restore tests have passed",
        lambda: all(backup["ProofState"] == "passed" for backup in backups(api, instance)),
        RESTORE_TEST_TIMEOUT,
    )


def truncate(file):
    os.truncate(file, file.stat().st_size // 2)


def flip_bit(file):
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    file.write_bytes(data)


@pytest.mark.timeout(300)
@pytest.mark.variant
@pytest.mark.parametrize("damage", [None, truncate, flip_bit, os.remove])
def test_hibernated_instance_is_deleted_only_with_an_intact_backup(own_server, version, tmp_path, damage):
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    quiet(api, instance)
    with Client(etcd["Endpoint"], certificates) as client:
        client.put("key", "kept")
    cetcd(server, "hibernate", instance)
    until("the final backup is tested", lambda: backups(api, instance)[0]["ProofState"] == "passed", RESTORE_TEST_TIMEOUT)
    if damage:
        damage(max(data_files(server, instance), key=os.path.getmtime))

    cetcd(server, "delete", instance)
    assert backups(api, instance)[0]["Origin"] == ("before_deletion" if damage else "before_hibernation")
    cetcd(server, "restore", instance, "--at", "latest", "--new", "copy")
    assert cetcd(server, "kv", "get", "copy", "key") == "kept"


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_retention_keeps_a_good_backup_over_newer_damaged_ones(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instance, _, _ = made(server, version, tmp_path, 1)
    quiet(api, instance)
    settings = {"BackupInterval": 30 * 86_400, "MaxBackupCount": 9}
    api.call("CreateEtcdSnapshotPolicy", {"InstanceId": instance, "SnapshotPolicyName": "one", "BackupSettings": settings})
    files = {}
    for name in ("good", "flipped", "truncated"):
        taken(api, instance, name)
    wait_for_tests(api, instance)
    server.stop()

    def give_to_policy(record):
        record["origin"] = {"kind": "policy", "policy": "one"}
        files[record["name"]] = server.data_dir / "backups" / instance / "data" / record["object"]

    for name in ("good", "flipped", "truncated"):
        edit(server, f"/snapshots/{instance}/{name}", give_to_policy)
    edit(server, f"/policies/{instance}/one", lambda record: record["settings"].update(max_count=1))
    never_due(server, instance, "one")
    flip_bit(files["flipped"])
    truncate(files["truncated"])
    api = Sdk(server.start())
    until("retention has kept one", lambda: len(backups(api, instance, policy="one")) == 1, 120)
    assert one(api, instance, "good")


def test_backup_is_shown_with_the_time_of_its_data(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instance, _, _ = made(server, version, tmp_path, 1)
    quiet(api, instance)
    first, late = taken(api, instance, "interrupted"), taken(api, instance, "late")
    server.stop()
    edit(server, f"/snapshots/{instance}/late", lambda record: record.update(requested_at="2020-01-01T00:00:00Z"))
    # As after a crash between the upload and its record.
    edit(server, f"/snapshots/{instance}/interrupted", lambda record: record.update(state="running", contents=None, ended_at=None))
    api = Sdk(server.start())
    until("the record is completed", lambda: one(api, instance, "interrupted")["State"] == "done")
    newest = cetcd(server, "status", instance, "-o", "json")["Recovery"]["Snapshots"][0]
    assert (newest["SnapshotName"], newest["Time"]) == ("late", late["StartedAt"])
    assert re.search(r"snapshot \d+ (second|minute)s? ago", cetcd(server, "status", instance))
    assert backups(api, instance)[0]["Name"] == "late"
    assert one(api, instance, "interrupted")["StartedAt"] <= first["EndedAt"]
