"""Snapshots that their owner copies back into the storage after they have expired."""

import shutil

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.life import quiet
from support.members import made
from support.store import edit
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_backups import backups


class Shelf:
    """An instance whose policy keeps one snapshot, and a tape."""

    def __init__(self, server, version, directory):
        self.server, self.tape = server, directory / "tape"
        self.id, _, _ = made(server, version, directory, 1)
        self.folder = server.data_dir / "backups" / self.id
        quiet(Sdk(server), self.id)
        cetcd(server, "backup-policy", "create", self.id, "one", "--interval", "365d", "--keep", "1", "--test-every", "0")

    def listed(self):
        return {one["Name"]: one for one in backups(Sdk(self.server), self.id)}

    def run_policy(self):
        """Makes the policy due, and returns the name of its snapshot. Another interval gives another slot and name."""

        def make_due(record):
            record.update(created_at="2001-01-01T00:00:00Z", last_slot="2001-01-01T00:00:00Z")
            record["settings"]["interval_seconds"] -= 1

        before = self.listed()
        self.server.stop()
        edit(self.server, f"/policies/{self.id}/one", make_due)
        self.server.start()
        return until(
            "the policy has run", lambda: [name for name, one in self.listed().items() if name not in before and one["State"] == "done"], 60
        )[0]

    def await_expiry(self, name):
        until(f"{name} has expired", lambda: name not in self.listed(), RESTORE_TEST_TIMEOUT)

    def bring_back(self):
        for part in ("data", "manifests"):
            for file in (self.tape / part).iterdir():
                file.rename(self.folder / part / file.name)


@pytest.mark.parametrize(
    "finder", ["adopt", *(pytest.param(way, marks=pytest.mark.variant) for way in ("restart", "scan", "check", "test"))]
)
def test_expired_snapshot_stays_after_it_is_brought_back(own_server, version, tmp_path, finder):
    server, shelf = own_server, Shelf(own_server, version, tmp_path)
    old = shelf.run_policy()
    shutil.copytree(shelf.folder, shelf.tape)
    is_missing = finder in ("check", "test")
    if is_missing:
        for file in shelf.folder.glob("data/*"):
            file.unlink()
    middle = shelf.run_policy()
    if is_missing:
        assert shelf.listed()[old]["State"] == "missing"
    else:
        shelf.await_expiry(old)

    shelf.bring_back()
    if finder == "adopt":
        assert cetcd(server, "snapshot", "adopt", shelf.id).split() == [old]
    elif finder == "test":
        cetcd(server, "snapshot", "test", shelf.id, old)
    elif finder == "scan":
        assert Sdk(server).extension("ScanEtcdBackups", {"InstanceId": shelf.id})["Registered"] == [old]
    else:
        server.stop()
        server.start()
    until("the snapshot is found", lambda: shelf.listed().get(old, {}).get("State") == "done", 60)

    # Retention deletes the oldest snapshot first.
    new = shelf.run_policy()
    shelf.await_expiry(middle)
    assert {name: one["Adopted"] for name, one in shelf.listed().items()} == {old: True, new: False}
    cetcd(server, "snapshot", "verify", shelf.id, old)
    cetcd(server, "snapshot", "delete", shelf.id, old)
    shelf.await_expiry(old)


@pytest.mark.variant
def test_adopted_snapshot_gets_a_free_name(own_server, version, tmp_path):
    server, shelf = own_server, Shelf(own_server, version, tmp_path)
    cetcd(server, "snapshot", "create", shelf.id, "nightly")
    cetcd(server, "snapshot", "test", shelf.id, "nightly")
    shutil.copytree(shelf.folder, shelf.tape)
    cetcd(server, "snapshot", "delete", shelf.id, "nightly")
    shelf.await_expiry("nightly")
    cetcd(server, "snapshot", "create", shelf.id, "nightly")

    shelf.bring_back()
    (name,) = cetcd(server, "snapshot", "adopt", shelf.id).split()
    assert name.startswith("nightly-snap-") and cetcd(server, "snapshot", "adopt", shelf.id) == ""
    cetcd(server, "snapshot", "verify", shelf.id, name)
