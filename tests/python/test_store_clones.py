"""Images and clones of a host beside the original, and installations that share a prefix."""

import contextlib
import re
import shutil
import subprocess

import pytest
from support.clients import Sdk
from support.clones import PATIENCE, SAME_MACHINE, cloned, reboot, take_image
from support.command import cetcd, output_of
from support.disk import leave_free, mount
from support.guides import blocks, commands
from support.members import health, made
from support.moments import Archived
from support.server import needs_own_members
from support.sites import host, lose
from support.strict_bucket import StrictBucket
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
GUIDE = "docs/guides/disaster-recovery.md"


class Production:
    """A running service with an archived instance and the snapshot `kept`."""

    def __init__(self, ends, version, folder, settings=SAME_MACHINE):
        self.ends, self.folder, self.bucket = ends, folder, folder / "bucket"
        self.server = ends.enter_context(host({"CETCD_BACKUP_URL": str(self.bucket), **settings})).start()
        self.orders = Archived(self.server, version, folder, name="orders")
        self.orders.put("key", "production")
        self.back_up("kept")

    def clone(self, **settings):
        image = take_image(self.server, self.folder / "image")
        return self.ends.enter_context(cloned(image, self.server.settings | settings))

    def back_up(self, name):
        cetcd(self.server, "snapshot", "create", "orders", name)

    def objects(self):
        return {path for path in self.bucket.rglob("*") if path.is_file() and not {"probe", "_clones"} & set(path.parts)}

    def snapshots(self):
        return set(self.bucket.glob(f"{self.orders.id}/data/*"))

    def await_cluster(self):
        with self.orders.client() as client:
            until("production serves", client.answers, PATIENCE)
            assert client.get("key") == "production"

    def check_backups(self):
        cetcd(self.server, "snapshot", "verify", "orders", "kept")
        self.orders.put("later", "production")
        self.back_up("later")
        cetcd(self.server, "archive", "verify", "orders")


@pytest.fixture
def ends():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def production(ends, version, tmp_path):
    return Production(ends, version, tmp_path)


def guide(heading):
    """The commands under a heading of the guide, as lists of words. test_readme.py compares them with the Chinese guide."""
    assert len(blocks(GUIDE, "Test an image or clone production") + blocks(GUIDE, "Which service keeps the backups")) == 4
    lines = commands(GUIDE, heading)
    return [re.sub(r"^sudo (-u cetcd )?|--data-dir /var/lib/cetcd ", "", line).split() for line in lines]


def follow(server, heading):
    for program, *words in guide(heading):
        if program == "systemctl":
            {"stop cetcd": server.stop, "start cetcd": server.start}[" ".join(words)]()
        else:
            assert program == "cetcd"
            cetcd(server, *words)


def write_on(clone):
    until("the clone serves", lambda: not clone.run("kv", "put", "orders", "key", "clone", check=False).returncode, PATIENCE, 1)


def delete_with_backups(clone):
    clone.run("settings", "orders", "--delete-backups", "on")
    clone.run("delete", "orders", "--discard-data")


def await_yield(clone):
    until("the clone yields", lambda: "was still running" in clone.run("status", "orders").stdout, PATIENCE, 1)


def test_clone_with_its_own_url_changes_nothing_of_a_silent_original(production, tmp_path):
    production.server.stop()
    lose(production.server)
    before = production.objects()
    clone = production.clone(CETCD_BACKUP_URL=str(tmp_path / "staging"))
    assert clone.start()
    write_on(clone)
    clone.run("snapshot", "create", "orders", "staging")
    status, locations = (clone.run(*words[1:]).stdout for words in guide("Start the copy"))
    assert "orders" in status and re.search(rf"{re.escape(str(production.bucket))}\S* +read-only", locations)
    delete_with_backups(clone)
    clone.server.stop()
    assert production.objects() == before
    assert str(production.bucket) in clone.run("store", "claim").stdout


@pytest.mark.variant
def test_known_copy_changes_nothing_while_production_is_down(ends, version, tmp_path):
    production = Production(ends, version, tmp_path, settings={})
    production.server.stop()
    reboot(production.server)
    before = production.objects()

    clone = production.clone()
    assert clone.start()
    write_on(clone)
    clone.run("snapshot", "create", "orders", "of-the-clone")
    delete_with_backups(clone)
    clone.server.stop()
    assert production.objects() == before

    production.server.start()
    production.await_cluster()
    production.check_backups()


@pytest.mark.variant
def test_production_on_another_machine_gets_its_storage_by_the_guide(production):
    server = production.server
    server.stop()
    reboot(server)
    before = production.snapshots()
    server.settings["CETCD_BACKUP_MACHINE"] = "replacement"
    server.start()
    production.await_cluster()
    until("the status has the remedy", lambda: "store claim --all" in cetcd(server, "status", "orders"), PATIENCE, 1)
    production.back_up("meanwhile")
    assert production.snapshots() == before

    follow(server, "Give the storage to production")
    assert production.snapshots() > before
    production.check_backups()


@pytest.mark.variant
def test_clone_yields_and_production_reboots_beside_it(production):
    production.server.stop()
    clone = production.clone()
    production.server.start()
    assert clone.start()
    write_on(clone)
    await_yield(clone)
    assert "only reads the backup storage" in clone.run("store", "claim").stdout
    assert "is running" in clone.run("store", "claim", "--all", check=False).stdout
    (location,) = (one["Location"] for one in cetcd(production.server, "store", "discard-clone", "-o", "json"))
    assert "a running service uses" in cetcd(production.server, "store", "discard-clone", location, code=1)
    assert "only the original" in clone.run("store", "discard-clone", location, check=False).stdout
    before = production.snapshots()
    clone.run("snapshot", "create", "orders", "of-the-clone")
    delete_with_backups(clone)
    assert production.snapshots() == before

    reboot(production.server)
    production.server.start()
    production.await_cluster()
    production.check_backups()


@pytest.mark.variant
@pytest.mark.parametrize("flags", [(), ("--keep-current",)])
def test_recovery_on_an_image_does_not_supersede_production(production, flags):
    clone = production.clone()
    production.server.stop()
    production.server.start().stop()
    production.server.start()
    clone.run("store", "recover", *flags)
    assert clone.start()
    await_yield(clone)
    production.check_backups()


@pytest.mark.variant
def test_key_rotation_on_a_clone_leaves_the_originals_keys(production, tmp_path):
    key = production.bucket / production.orders.id / "key"
    before = key.read_bytes()
    clone = production.clone()
    assert "nothing was changed" in clone.run("store", "rotate-key", check=False).stdout
    clone.server.settings["CETCD_BACKUP_URL"] = str(tmp_path / "staging")
    clone.run("store", "rotate-key")
    assert key.read_bytes() == before


@pytest.mark.variant
def test_image_from_before_a_move_yields_in_the_earlier_location(production, tmp_path):
    production.server.stop()
    clone = production.clone()
    production.server.settings["CETCD_BACKUP_URL"] = str(tmp_path / "moved")
    production.server.start()
    assert clone.start()
    await_yield(clone)
    delete_with_backups(clone)
    production.check_backups()


@pytest.mark.variant
@pytest.mark.parametrize("clone_runs", [True, False])
def test_production_takes_its_storage_back_after_an_outage(production, clone_runs):
    server = production.server
    server.stop()
    reboot(server)
    clone = production.clone()
    assert clone.start()
    write_on(clone)
    clone.run("snapshot", "create", "orders", "of-the-clone")
    clone.run("delete", "orders")

    if clone_runs:
        server.start()
        production.await_cluster()
        until("it alerts", lambda: "may be a clone" in health(Sdk(server), production.orders.id)["BackupStorageUsable"]["Reason"], 60)
        assert "is running" in cetcd(server, "store", "claim", "--all", code=1)
        clone.server.stop()
        assert "store recover --keep-current" in cetcd(server, "store", "claim", "--all", code=1)
        server.stop()
    else:
        clone.server.stop()
    refusal = cetcd(server, "store", "recover", code=1)
    assert re.search(r"this host: .*orders.*\n.*backup storage: .*no instances", refusal), refusal

    follow(server, "If another service has written to the storage")
    production.await_cluster()
    until("the clone's write counts as lost", lambda: "accept-loss" in cetcd(server, "status", "orders"), PATIENCE, 1)
    cetcd(server, "accept-loss", "orders")
    production.check_backups()
    cetcd(server, "snapshot", "restore", "orders", "--at", "latest", "--new", "restored")
    assert cetcd(server, "kv", "get", "restored", "key").strip() == "production"


@pytest.mark.variant
def test_full_storage_after_a_reboot_has_a_remedy(ends, version, tmp_path):
    bucket = tmp_path / "bucket"
    bucket.mkdir()
    if not mount(bucket, "1g"):
        pytest.skip("mounting a disk that can be filled takes root")
    ends.callback(subprocess.run, ["umount", "--lazy", bucket], check=True)
    production = Production(ends, version, tmp_path)
    server = production.server
    server.stop()
    reboot(server)
    leave_free(bucket, 0)
    before = production.snapshots()

    server.start()
    until("the status has the remedy", lambda: "--keep-current --force" in cetcd(server, "status", "orders"), PATIENCE, 1)
    server.stop()
    cetcd(server, "store", "recover", "--keep-current", "--force")
    cetcd(server.start(), "snapshot", "delete", "orders", "kept")
    until("the snapshot is deleted", lambda: before - production.snapshots(), PATIENCE, 1)


@pytest.mark.variant
def test_repeated_reboots_keep_an_immutable_bucket(ends):
    bucket = ends.enter_context(StrictBucket())
    bucket.immutable = True
    server = ends.enter_context(host(bucket.settings()))
    for _ in range(3):
        before = bucket.names("control-plane/store-.*")
        server.start()
        until("the store is copied", lambda before=before: bucket.names("control-plane/store-.*") - before, PATIENCE, 0.5)
        server.stop()
        reboot(server)


@pytest.mark.variant
def test_recovery_never_guesses_between_two_installations(production, ends, version, tmp_path):
    server = production.server
    (own,) = (path.name for path in production.bucket.glob("control-plane/store-*"))
    server.stop()
    key = shutil.copy(server.data_dir / "master.key", tmp_path)
    staging = ends.enter_context(host({"CETCD_STORE_MASTER_KEY": key})).start()
    made(staging, version, tmp_path / "staging", 1, name="staging")
    staging.stop()
    shared = {"CETCD_BACKUP_URL": str(production.bucket)}
    staging.settings |= shared
    staging.start().stop()

    new = ends.enter_context(host(shared, key_of=server))
    refusal = cetcd(new, "store", "recover", code=1, **shared)
    assert re.search(rf"{own} .* orders", refusal) and "staging" in refusal
    assert "no store with that ID" in cetcd(new, "store", "recover", "--from=store-0", code=1, **shared)
    assert "orders" in cetcd(new, "store", "recover", f"--from={own}", **shared)

    other = re.search(r"(store-\w+) .* staging", refusal)[1]
    assert "staging" in cetcd(server, "store", "recover", f"--from={other}", **shared)
    assert f"store recover --from {own}" in " ".join(output_of(server, "doctor", code=6, **shared).split())
    for file in server.data_dir.rglob("cetcd.db*"):
        file.unlink()
    assert "orders" in cetcd(server, "store", "recover", **shared)
