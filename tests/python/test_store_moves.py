"""A service that cannot tell a move from a copy, and a storage that gets a new address."""

import contextlib
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import archive
from support.clients import Sdk
from support.clones import PATIENCE, moving, reboot
from support.command import cetcd, output_of
from support.disk import leave_free, mount
from support.earlier import binary_of
from support.members import health
from support.minio import Minio
from support.moments import Archived
from support.release_1114dc76 import stored
from support.server import BINARY, free_port, needs_own_members
from support.sites import host, rehearse, wait_for_loss
from support.store import edit
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
MEGABYTE = 1_000_000
DAY = 86_400
REFUSED = 3


class Site:
    """A service with an archived instance, in which `key` is `shared`, and the snapshot `kept`."""

    def __init__(self, ends, version, folder, storage=None, binary=BINARY):
        self.ends, self.folder, self.bucket = ends, folder, folder / "bucket"
        self.storage = storage or {"CETCD_BACKUP_URL": str(self.bucket)}
        self.server = ends.enter_context(host({**self.storage, "CETCD_BACKUP_MACHINE": "first"}))
        self.server.binary = binary
        self.orders = Archived(self.server.start(), version, folder, name="orders")
        self.orders.put("key", "shared")
        self.run("snapshot", "create", "orders", "kept")

    def run(self, *words, **options):
        return cetcd(self.server, *words, **options)

    def power_off(self):
        self.server.stop()
        reboot(self.server)

    def boot(self, machine):
        self.server.settings["CETCD_BACKUP_MACHINE"] = machine
        self.server.start()
        with self.orders.client() as client:
            until("the cluster serves", client.answers, PATIENCE)

    def move(self):
        self.power_off()
        self.boot("second")
        self.await_own_location()

    def await_own_location(self):
        until("it reports the doubt", lambda: "may be a clone" in self.storage_problem(), PATIENCE, 0.5)
        until("its archive has a base there", self.timelines_of_clones, PATIENCE, 0.5)

    def timelines_of_clones(self):
        return sorted({path.relative_to(self.bucket).parts[4] for path in self.bucket.glob("_clones/*/archive/*/*/bases/*/manifests/*")})

    @contextlib.contextmanager
    def copy_in_place(self):
        """Runs a copy of the files at the same path, as a container does with a copied volume."""
        self.power_off()
        original = self.server.data_dir.rename(self.folder / "original")
        subprocess.run(["cp", "-a", "--sparse=always", original, self.server.data_dir], check=True)
        self.boot("")
        yield
        self.power_off()
        shutil.rmtree(self.server.data_dir)
        original.rename(self.server.data_dir)

    def storage_problem(self):
        return health(Sdk(self.server), self.orders.id)["BackupStorageUsable"]["Reason"]

    def originals(self):
        """The content of every file outside the clones' prefixes."""
        return {path: path.read_bytes() for path in self.bucket.rglob("*") if path.is_file() and "_clones" not in path.parts}

    def new_host(self, **storage):
        return self.ends.enter_context(host(storage or self.storage, key_of=self.server))

    def claim(self):
        """Returns the command's output."""
        return output_of(self.server, "store", "claim", "--all")

    def keys(self):
        with self.orders.client() as client:
            until("the cluster serves", client.answers, PATIENCE)
            return set(client.prefix("written/"))

    def write_without_service(self, name, count):
        """Returns the keys once the archiver has stored them."""
        keys = [f"written/{name}-{number}" for number in range(count)]
        with self.orders.client() as client:
            revision = max((client.put(key, "value") for key in keys), default=0)
        until("they are archived", lambda: archive.last_revision(self.bucket.glob("archive/*/*/log/*")) >= revision, PATIENCE)
        return set(keys)

    def move_with_overlap(self, before_start, on_new_host=0):
        """The old members take writes before the new service starts, and after it has left them. Returns those keys."""
        with moving(self.server, self.folder / "image", "second") as new:
            keys = self.write_without_service("early", before_start)
            assert new.start()
            until("its archive has a base there", self.timelines_of_clones, PATIENCE, 0.5)
            keys |= self.write_without_service("late", 20)
            for number in range(on_new_host):
                new.run("kv", "put", "orders", f"written/new-{number}", "value")
        self.boot("second")
        return keys

    def lose_members(self):
        self.power_off()
        shutil.rmtree(self.server.data_dir / "runtime/members")
        wait_for_loss(self.server.start(), self.orders.id)

    def printed_restore(self):
        def printed():
            return re.search(r"`cetcd (snapshot restore \S+ --at latest.*?)`", self.run("status", "orders"))

        return shlex.split(until("the status suggests a restore", printed, PATIENCE, 0.5)[1])

    def recovered_value(self, *flags, accepts_loss=False, **storage):
        """Follows the guide for a lost host, and returns that host and its value of `key`."""
        new = self.new_host(**storage)
        cetcd(new, "store", "recover", *flags, **new.settings)
        wait_for_loss(new.start(), self.orders.id)
        cetcd(new, "snapshot", "restore", "--all", "--yes", *["--accept-loss"] * accepts_loss)
        return new, cetcd(new, "kv", "get", "orders", "key").strip()

    def choices(self):
        """The locations that a recovery offers, by machine."""
        refusal = cetcd(self.new_host(), "store", "recover", code=1, **self.storage)
        found = re.findall(r"--from '?([^'\s]+)'?\n.*\n +machine: +([\w-]+).*\n +backups: .* to .*\n +instances: +orders", refusal)
        return {machine: location for location, machine in found}


@pytest.fixture
def ends():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def site(ends, version, tmp_path):
    return Site(ends, version, tmp_path)


def test_moved_production_is_backed_up_and_survives_its_host(site):
    site.move()
    site.orders.put("key", "after the move")
    site.power_off()

    choices = site.choices()
    assert set(choices) == {"first", "second"}
    (identity,) = (path.name for path in site.bucket.glob("control-plane/store-*"))
    assert "several services" in cetcd(site.new_host(), "store", "recover", f"--from={identity}", code=1, **site.storage)
    assert site.recovered_value(f"--from={choices['second']}")[1] == "after the move"


@pytest.mark.variant
def test_claim_after_a_move_ends_the_alarm_and_the_choice(site):
    site.move()
    revision = site.orders.put("key", "after the move")
    (timeline,) = site.timelines_of_clones()
    site.run("snapshot", "create", "orders", "meanwhile")
    site.power_off()
    site.boot("second")
    assert "read-only" in site.run("store", "claim")
    assert len(list(site.bucket.glob("_clones/*"))) == 1, "a reboot adds no location"

    status = " ".join(site.run("status", "orders").split())
    assert "moved or copied" in status and "is failing" not in status and "credentials are correct" not in status

    of_prefix = set(site.bucket.glob("_clones/*/etcd-*/data/*"))
    discard = shlex.split(re.search(r"cetcd (store discard-clone .*)", site.claim())[1])
    assert of_prefix and all(path.exists() for path in of_prefix)
    assert not site.storage_problem()
    doctor = output_of(site.server, "doctor")
    assert re.search(r"^backups +ok ", doctor, re.MULTILINE), doctor
    assert "clone" not in rehearse(site.server, site.storage, site.folder / "work")[1]
    site.run("snapshot", "delete", "orders", "kept")
    until("retention covers the old location", lambda: len(list(site.bucket.glob("etcd-*/data/*"))) == 1, PATIENCE, 0.5)

    site.run(*discard)
    site.orders.put("key", "after the claim")
    reboot(site.server)
    new, value = site.recovered_value()
    assert value == "after the claim"
    cetcd(new, "snapshot", "verify", "orders", "meanwhile")
    cetcd(new, "restore", "orders", f"--timeline={timeline}", f"--revision={revision}", "--new", "earlier")
    assert cetcd(new, "kv", "get", "earlier", "key").strip() == "after the move"


@pytest.mark.variant
def test_claim_without_a_running_service_is_finished_by_another(site):
    site.move()
    site.run("snapshot", "create", "orders", "meanwhile")
    site.server.stop()
    said = site.claim()
    assert "repeat: cetcd store claim --all" in said and "discard-clone" not in said

    site.server.start()
    assert "discard-clone" in site.claim()


@pytest.mark.variant
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to give the files to another user")
def test_claim_by_root_leaves_the_files_to_the_service(ends, version):
    folder = Path(ends.enter_context(tempfile.TemporaryDirectory()))
    site = Site(ends, version, folder)
    site.move()
    site.run("snapshot", "create", "orders", "meanwhile")
    site.power_off()
    subprocess.run(["chown", "-R", "nobody", folder, site.server.home], check=True)

    assert "copied and verified meanwhile" in site.claim()
    assert [path for top in (site.bucket, site.server.data_dir) for path in top.rglob("*") if path.lstat().st_uid == 0] == []


def run_policy(site):
    """Makes the policy `one` due, and waits until only its new snapshot is listed. Another interval gives another name."""

    def listed():
        return [one for one in site.run("snapshot", "list", "orders", "-o", "json") if one["Name"].startswith("one")]

    def make_due(record):
        record.update(created_at="2001-01-01T00:00:00Z", last_slot="2001-01-01T00:00:00Z")
        record["settings"]["interval_seconds"] -= 1

    before = {one["Name"] for one in listed()}
    site.server.stop()
    edit(site.server, f"/policies/{site.orders.id}/one", make_due)
    site.server.start()
    until("it has replaced the last", lambda: [(one["Name"] in before, one["State"]) for one in listed()] == [(False, "done")], PATIENCE)


@pytest.mark.variant
def test_snapshots_that_expired_before_the_claim_are_deleted(site):
    site.run("backup-policy", "create", "orders", "one", "--interval", "365d", "--keep", "1", "--test-every", "0")
    before = set(site.bucket.glob("etcd-*/data/*"))
    run_policy(site)
    (expired,) = set(site.bucket.glob("etcd-*/data/*")) - before
    site.move()
    run_policy(site)
    assert expired.exists()

    site.claim()
    # A start searches the storage for snapshots without a record.
    site.server.stop()
    site.server.start()
    until("retention deletes it", lambda: not expired.exists(), 60, 0.5)
    assert len(list(site.bucket.glob("etcd-*/data/*"))) == 2


@pytest.mark.variant
def test_archive_expires_after_a_move(site):
    def timelines():
        return {path.parts[-3] for path in site.bucket.glob("archive/*/*/log/*")}

    def age(record):
        record["window"]["seconds"] += (record["retention_days"] + 1) * DAY

    record, before_move = f"/archives/{site.orders.id}", timelines()
    site.move()
    site.orders.put("key", "after the move")
    site.claim()
    site.orders.put("key", "after the claim")
    earlier = before_move | set(site.timelines_of_clones())
    assert earlier < timelines()

    # A start begins with an upkeep, which dates the objects.
    site.server.stop()
    site.server.start()
    until("the timelines are dated", lambda: earlier < set(stored(site.server, record)["window"]["timelines"]), PATIENCE, 0.5)
    site.server.stop()
    edit(site.server, record, age)
    site.server.start()
    site.orders.put("key", "later")
    until("the earlier timelines are deleted", lambda: not timelines() & earlier, PATIENCE, 0.5)
    site.run("restore", "orders", "--at", "latest", "--new", "restored")
    assert site.run("kv", "get", "restored", "key").strip() == "later"


@pytest.mark.variant
def test_latest_after_an_overlapping_move_needs_the_claim(site):
    keys = site.move_with_overlap(before_start=10)
    restore = site.printed_restore()
    refusal = site.run(*restore, code=REFUSED)
    assert "store claim --all" in refusal and "--accept-loss" in refusal

    assert "were not moved" in site.claim()
    site.run(*restore)
    assert site.keys() == keys


@pytest.mark.variant
@pytest.mark.parametrize("is_claimed", [False, True])
def test_late_writes_of_the_old_host_survive_a_loss(site, is_claimed):
    keys = site.move_with_overlap(before_start=0)
    if not is_claimed:
        site.lose_members()
        assert "store claim --all" in site.run(*site.printed_restore(), code=REFUSED)
    site.claim()
    site.run(*site.printed_restore())
    assert site.keys() == keys


@pytest.mark.variant
def test_writes_on_both_hosts_are_a_conflict_after_the_claim(site):
    keys = site.move_with_overlap(before_start=0, on_new_host=30)
    assert "were not moved" in site.claim()
    site.lose_members()
    refusal = site.run("restore", "orders", "--at", "latest", "--replace", "--skip-backup", code=REFUSED)

    found = []
    for number, (timeline, index) in enumerate(re.findall(r"--timeline[ =](\S+) --index[ =](\d+)", refusal)):
        site.run("restore", "orders", f"--timeline={timeline}", f"--index={index}", "--new", f"side-{number}")
        found.append(set(re.findall(r"written/\S+", site.run("kv", "get", f"side-{number}", "written/", "--prefix"))))
    assert keys in found and {f"written/new-{number}" for number in range(30)} in found, refusal


@pytest.mark.variant
def test_rehearsal_saves_only_the_data_that_a_recovery_would_choose(site):
    site.move()
    revision = site.orders.put("key", "after the move")
    site.power_off()
    (own,) = site.bucket.glob("_clones/*")
    work, saved = site.folder / "work", site.folder / "saved"

    assert f"from the backups in file://{site.bucket}." in rehearse(site.server, site.storage, work)[1]
    refusal = rehearse(site.server, site.storage, work, f"--save={saved}", code=1)[1]
    assert "several services" in refusal and str(own) in refusal and not list(saved.glob("*.db"))
    rehearse(site.server, site.storage, work, f"--save={saved}", f"--from={own}")
    assert [path.name for path in saved.glob("*.db")] == [f"{site.orders.id}-{revision}.db"]


@pytest.mark.variant
def test_copied_files_change_nothing_while_production_is_stopped(site):
    site.server.stop()
    site.server.settings["CETCD_BACKUP_MACHINE"] = ""
    site.server.start()
    with site.copy_in_place():
        site.await_own_location()
        before = site.originals()
        site.orders.put("key", "test")
        site.run("snapshot", "create", "orders", "of-the-test")
        site.run("snapshot", "delete", "orders", "kept")
    assert site.originals() == before

    site.boot("")
    site.run("snapshot", "verify", "orders", "kept")
    site.orders.put("key", "production")
    assert "of-the-test" not in site.run("snapshot", "list", "orders")
    assert "discard-clone" in " ".join(output_of(site.server, "doctor").split())
    report, said = rehearse(site.server, site.storage, site.folder / "work")
    assert "orders" in report and "_clones" in said

    (test,) = site.run("store", "discard-clone", "-o", "json")
    site.run("store", "discard-clone", test["Location"])
    assert not list(site.bucket.glob("_clones/*"))
    site.power_off()
    assert site.recovered_value()[1] == "production"


@pytest.mark.variant
@pytest.mark.parametrize("wanted", ["original", "copy"])
def test_recovery_gives_the_chosen_services_data(site, wanted):
    with site.copy_in_place():
        site.await_own_location()
        site.orders.put("key", "copy")
    site.boot("first")
    site.orders.put("key", "older")
    site.orders.put("key", "original")
    site.run("snapshot", "create", "orders", "newest")
    site.power_off()

    (of_copy,) = site.bucket.glob("_clones/*")
    is_copy = wanted == "copy"
    assert site.recovered_value(f"--from={of_copy if is_copy else site.bucket}", accepts_loss=is_copy)[1] == wanted


@pytest.mark.variant
def test_moved_production_is_recovered_from_a_second_site(site):
    site.move()
    site.orders.put("key", "after the move")
    site.power_off()
    second = site.bucket.rename(site.folder / "second-site")
    (own,) = second.glob("_clones/*")

    storage = {"CETCD_BACKUP_URL": str(second)}
    assert "orders" in rehearse(site.server, storage, site.folder / "work", f"--from={own}")[0]
    new, value = site.recovered_value(f"--from={own}", **storage)
    assert value == "after the move"
    cetcd(new, "snapshot", "verify", "orders", "kept")


@pytest.mark.variant
def test_possible_clone_takes_no_empty_mount_point_for_storage(site):
    site.power_off()
    disk = site.bucket.rename(site.folder / "unmounted")
    site.bucket.mkdir()
    site.boot("second")
    until("it reports the folder", lambda: "is not the one that was in use" in site.storage_problem(), PATIENCE, 0.5)
    assert not list(site.bucket.iterdir())

    site.bucket.rmdir()
    disk.rename(site.bucket)
    until("the store is copied", lambda: list(site.bucket.glob("_clones/*/control-plane/store-*/0*")), PATIENCE, 0.5)


@pytest.mark.variant
def test_possible_clone_leaves_room_for_the_original(ends, version, tmp_path):
    bucket = tmp_path / "bucket"
    bucket.mkdir()
    if not mount(bucket, "1g"):
        pytest.skip("mounting a disk that can be filled takes root")
    ends.callback(subprocess.run, ["umount", "--lazy", bucket], check=True)
    site = Site(ends, version, tmp_path)
    site.move()
    site.orders.put("key", "fits")

    # An archive of the original would still have 100 MB.
    leave_free(bucket, 300 * MEGABYTE)
    with site.orders.client() as client:
        client.put("key", "does not fit")
    until("its archive stops", lambda: "for the original's backups" in site.run("archive", "status", "orders"), PATIENCE, 1)


@pytest.mark.variant
def test_upgrade_uploads_what_a_yielded_service_kept(ends, version, tmp_path):
    # Later releases back up to a prefix of their own when they yield, and keep nothing on the host.
    site = Site(ends, version, tmp_path, binary=binary_of("1114dc76"))
    site.power_off()
    site.boot("second")
    until("it yields", lambda: "still running" in site.storage_problem(), PATIENCE, 0.5)
    site.orders.put("key", "kept on the host")
    site.run("snapshot", "create", "orders", "on-the-host")
    until("its archive has a base", lambda: list(site.server.data_dir.glob("backups/archive/*/*/bases/*/manifests/*")), PATIENCE, 0.5)
    revision = site.orders.put("key", "archived on the host")
    site.server.stop()

    site.server.binary = BINARY
    site.server.start()
    until("its archive is uploaded", lambda: len(site.timelines_of_clones()) == 2, PATIENCE, 0.5)
    kept_timeline = site.timelines_of_clones()[0]
    site.orders.put("key", "after the upgrade")
    site.power_off()
    shutil.rmtree(site.server.data_dir / "backups")

    new, value = site.recovered_value(f"--from={site.choices()['second']}")
    assert value == "after the upgrade"
    for name in ("kept", "on-the-host"):
        cetcd(new, "snapshot", "verify", "orders", name)
    cetcd(new, "snapshot", "restore", "orders", f"--timeline={kept_timeline}", f"--revision={revision}", "--new", "earlier")
    assert cetcd(new, "kv", "get", "earlier", "key").strip() == "archived on the host"


def readdress(site, minio):
    """Restarts the storage on another port, and the service with that address."""
    site.server.stop()
    minio.stop()
    minio.port = free_port()
    minio.endpoint = f"http://127.0.0.1:{minio.port}"
    minio.start()
    site.server.settings |= minio.settings()
    site.server.start()
    until("the alarm names the command", lambda: "snapshot move" in site.run("status", "orders"), PATIENCE, 1)
    site.orders.put("key", "at the new address")


@contextlib.contextmanager
def listing(site):
    """Keeps the service listing the archive, as restores and its own upkeep do. The old address makes each listing slow."""
    is_over = threading.Event()

    def repeat():
        while not is_over.is_set():
            Sdk(site.server).extension("DescribeEtcdRecovery", {"InstanceId": site.orders.id, "Refresh": True})

    with ThreadPoolExecutor() as pool:
        repeated = pool.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
        repeated.result()


@pytest.mark.variant
@pytest.mark.parametrize("is_complete", [True, False])
def test_snapshot_move_ends_the_alarm_about_an_old_address(ends, version, tmp_path, is_complete):
    minio = ends.enter_context(Minio())
    site = Site(ends, version, tmp_path, minio.settings())
    revision = site.orders.put("key", "at the old address")
    if not is_complete:
        for name in minio.list():
            if "/archive/" in name and "/bases/" in name:
                minio.delete(name)
    readdress(site, minio)

    if is_complete:
        record = f"/archives/{site.orders.id}"
        until("the first upkeep is over", lambda: stored(site.server, record)["scan"]["merged_segments"], PATIENCE, 1)
        with listing(site):
            site.run("snapshot", "move")
    else:
        assert "--abandon" in site.run("snapshot", "move", code=1)
        assert "abandoned" in site.run("snapshot", "move", "--abandon")

    def problems():
        conditions = health(Sdk(site.server), site.orders.id)
        return [one["Reason"] for name, one in conditions.items() if name.startswith(("Archive", "Backup")) and not one["Holds"]]

    until("the alarm ends", lambda: not any("cannot be listed" in reason for reason in problems()), PATIENCE, 1)
    until(
        "only the abandoned moments are reported", lambda: ["gap" in reason for reason in problems()] == [True] * (not is_complete), 60, 1
    )
    assert archive.describe(site.server, site.orders.id)["State"] == "archiving"

    # A restore lists the archive, which would also end the alarm.
    if is_complete:
        until("no command is advised", lambda: "snapshot move" not in site.run("status", "orders"), PATIENCE, 1)
        assert not any("gap" in warning for warning in site.run("history", "orders", "-o", "json")["Coverage"]["Warnings"])
        site.run("snapshot", "restore", "orders", "--revision", str(revision), "--new", "earlier")
        assert site.run("kv", "get", "earlier", "key").strip() == "at the old address"
