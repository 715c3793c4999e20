"""A second site: its guide with rclone and two MinIO servers, and what a recovered service may change."""

import contextlib
import re
import shutil

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client
from support.guides import blocks
from support.life import described
from support.members import health, made
from support.minio import ACCESS_KEY, BUCKET, PREFIX, Minio
from support.moments import Archived
from support.server import needs_own_members
from support.sites import contents, host, lose, rclone_environment, wait_for_loss
from support.store import edit, never_due
from support.waiting import until
from test_disaster_recovery import Operator, restore_all, writing

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
GUIDE = "docs/guides/disaster-recovery.md"


@pytest.fixture
def ends():
    with contextlib.ExitStack() as stack:
        yield stack


def value_at(server, subject, key="key"):
    with Client(described(Sdk(server), subject.id)["Endpoint"], subject.certificates) as client:
        return client.get(key)


def snapshots(server, instance):
    return {one["Name"]: one for one in Sdk(server).extension("DescribeEtcdBackups", {"InstanceId": instance})["Backups"]}


def delete_snapshot(server, instance, name):
    cetcd(server, "snapshot", "delete", instance, name)
    until(f"{name} is deleted", lambda: name not in snapshots(server, instance), 60)


def files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


class Sites:
    """A first site with an archived instance, and the commands of the guide."""

    def __init__(self, ends, version, directory):
        self.ends = ends
        self.first, self.second = ends.enter_context(Minio()), ends.enter_context(Minio(secret="another-secret"))
        self.old = ends.enter_context(host(self.first.settings())).start()
        self.subject = Archived(self.old, version, directory, name="orders")
        self.operator = Operator(self.old, **rclone_environment(first=self.first, second=self.second))
        shutil.copy(self.old.data_dir / "master.key", self.old.home / "safe")
        settings = f'[backup]\nurl = "{self.second.url()}"\naccess_key_id = "{ACCESS_KEY}"\nsecret_access_key = "{self.second.secret}"\n'
        (self.old.home / "safe/second.toml").write_text(settings)

    def type(self, operator, heading, block=0):
        """Returns the output of the block's last command."""
        scripts = [text for language, text in blocks(GUIDE, heading) if language == "sh"]
        lines = scripts[block].replace(":backups/", f":{BUCKET}/").replace("&&\n", "&&").splitlines()
        return [operator.type(line) for line in lines][-1]

    def recover(self):
        new = self.ends.enter_context(host(self.second.settings(), key_of=self.old))
        assert "is treated as a copy" in output_of(new, "store", "recover", **self.second.settings())
        return new.start()


def test_failover_leaves_the_first_site_unchanged(ends, version, tmp_path):
    sites = Sites(ends, version, tmp_path)
    subject, old = sites.subject, sites.old
    cetcd(old, "snapshot", "create", "orders", "manual")
    revision = subject.put("key", "only in the archive")
    assert old.stop() == 0
    lose(old)
    before = contents(sites.first)

    sites.type(sites.operator, "Copy the backups")
    copied = contents(sites.second)
    report = sites.type(sites.operator, "Rehearse at the second site")
    assert report.splitlines()[1].split()[:5] == ["orders", subject.id, "passed", "1", str(revision)]
    assert (contents(sites.first), contents(sites.second)) == (before, copied)

    new = sites.recover()
    assert restore_all(new)["orders"]["Result"] == "restored"
    assert value_at(new, subject) == "only in the archive"
    cetcd(new, "snapshot", "create", "orders", "at-the-second-site")
    assert {one["Location"] for one in snapshots(new, subject.id).values()} == {sites.second.url()}
    stored = len(sites.second.list(f"{PREFIX}/{subject.id}/data/"))
    delete_snapshot(new, subject.id, "manual")
    assert len(sites.second.list(f"{PREFIX}/{subject.id}/data/")) == stored - 1
    cetcd(new, "settings", "orders", "--delete-backups", "on")
    cetcd(new, "delete", "orders")
    assert new.stop() == 0
    assert contents(sites.first) == before


@pytest.mark.variant
def test_planned_move_loses_no_write(ends, version, tmp_path):
    sites = Sites(ends, version, tmp_path)
    subject = sites.subject
    with writing(subject.endpoint, subject.certificates) as writer:
        assert " passed " in sites.type(sites.operator, "Move without losing a write")
    sites.first.stop()

    new = sites.recover()
    assert "cetcd wake" in restore_all(new, code=1)["orders"]["Detail"]
    assert " restored " in sites.type(Operator(new), "Move without losing a write", 1)
    with Client(described(Sdk(new), subject.id)["Endpoint"], subject.certificates) as client:
        found = client.prefix("steady/")
    assert [key for key, number in writer.acknowledged.items() if int(found.get(key, 0)) < number] == []
    cetcd(new, "wait", "orders", "--for", "healthy")


@pytest.mark.variant
def test_move_with_an_unfinished_copy_is_refused_until_it_is_finished(ends, version, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    old = ends.enter_context(host({"CETCD_BACKUP_URL": str(first)})).start()
    subject = Archived(old, version, tmp_path, name="orders")
    subject.put("key", "earlier")
    revision = subject.put("key", "last")
    cetcd(old, "hibernate", "orders", "--skip-backup")
    assert old.stop() == 0
    shutil.copytree(first, second, ignore=lambda folder, names: [n for n in names if archive.last_revision([f"{folder}/{n}"]) >= revision])

    new = ends.enter_context(host({"CETCD_BACKUP_URL": str(second)}, key_of=old))
    cetcd(new, "store", "recover", **new.settings)
    cetcd(new.start(), "wake", "orders", "--no-wait")
    assert "newer data may exist" in restore_all(new, code=1)["orders"]["Detail"]
    shutil.copytree(first / "archive", second / "archive", dirs_exist_ok=True)
    assert restore_all(new)["orders"]["Result"] == "restored"
    assert value_at(new, subject) == "last"


@pytest.mark.variant
def test_own_bucket_is_read_only_until_it_is_claimed(ends, version, tmp_path):
    minio = ends.enter_context(Minio())
    for bucket in ("own-bucket", "renamed"):
        minio.make_bucket(bucket)
    old = ends.enter_context(host(minio.settings())).start()
    backup = {"BackupInterval": 86400, "MaxBackupCount": 5, "CosBucketName": "own-bucket"}
    instance, _, _ = made(old, version, tmp_path, 1, name="orders", AdvancedSettings={"BackupSettings": backup})
    for name in ("one", "two"):
        cetcd(old, "snapshot", "create", instance, name)
    assert old.stop() == 0
    lose(old)
    for name in minio.list():
        minio.put(name, minio.get(name), "renamed")
    before = contents(minio, "own-bucket")

    new = ends.enter_context(host(minio.settings("renamed"), key_of=old))
    cetcd(new, "store", "recover", **new.settings)
    assert restore_all(new.start())["orders"]["Result"] == "restored"
    cetcd(new, "snapshot", "create", instance, "three")
    delete_snapshot(new, instance, "one")
    assert snapshots(new, instance)["three"]["Location"] == minio.url("renamed")
    assert contents(minio, "own-bucket") == before

    listed = {one["Location"] for one in cetcd(new, "store", "claim", "-o", "json")}
    assert listed == {minio.url(), minio.url("own-bucket")}
    assert "not read-only" in cetcd(new, "store", "claim", minio.url("other"), code=1)
    cetcd(new, "store", "claim", "--all")
    delete_snapshot(new, instance, "two")
    assert len(contents(minio, "own-bucket")) < len(before)
    cetcd(new, "snapshot", "create", instance, "four")
    assert snapshots(new, instance)["four"]["Location"] == minio.url("own-bucket")


@pytest.mark.variant
def test_url_that_changes_before_the_first_start_protects_the_original(ends, version, tmp_path):
    first = tmp_path / "first"
    old = ends.enter_context(host({"CETCD_BACKUP_URL": str(first)})).start()
    subject = Archived(old, version, tmp_path, name="orders")
    cetcd(old, "snapshot", "create", "orders", "manual")
    cetcd(old, "backup-policy", "create", "orders", "weekly", "--interval", "7d", "--keep", "2")
    for name in ("expires", "kept"):
        cetcd(old, "snapshot", "create", "orders", name)
    subject.put("key", "archived")
    assert old.stop() == 0
    never_due(old, subject.id, "weekly")
    for name in ("expires", "kept"):
        edit(old, f"/snapshots/{subject.id}/{name}", lambda record: record.update(origin={"kind": "policy", "policy": "weekly"}))
    assert old.start().stop() == 0
    lose(old)
    before = files(first)

    new = ends.enter_context(host({"CETCD_BACKUP_URL": str(tmp_path / "empty")}, key_of=old))
    cetcd(new, "store", "recover", CETCD_BACKUP_URL=str(first))
    assert restore_all(new.start())["orders"]["Result"] == "restored"
    assert value_at(new, subject) == "archived"
    delete_snapshot(new, subject.id, "manual")
    cetcd(new, "backup-policy", "modify", "orders", "weekly", "--keep", "1")
    until("retention drops the older snapshot", lambda: "expires" not in snapshots(new, subject.id), 120)
    cetcd(new, "archive", "disable", "orders")
    cetcd(new, "archive", "delete", "orders")
    until("its own archive is deleted", lambda: not list((tmp_path / "empty").glob("archive/*/*/bases/*/data/*")), 60)
    assert files(first) == before


def test_recovery_beside_a_running_service_leaves_it_its_backups(ends, version, tmp_path):
    settings = {"CETCD_BACKUP_URL": str(tmp_path / "bucket")}
    production = ends.enter_context(host(settings)).start()
    subject = Archived(production, version, tmp_path, name="orders")
    subject.put("key", "before the rehearsal")
    production.stop()
    production.start()

    rehearsal = ends.enter_context(host(settings, key_of=production))
    cetcd(rehearsal, "store", "recover", **settings)
    rehearsal.start()
    cetcd(production, "snapshot", "create", "orders", "during")
    # The instance's addresses are in use on this machine, so the rehearsal restores into a new instance.
    wait_for_loss(rehearsal, subject.id)
    cetcd(rehearsal, "snapshot", "restore", subject.id, "--at", "latest", "--new", "copy")
    assert cetcd(rehearsal, "kv", "get", "copy", "key").strip() == "before the rehearsal"
    assert "still running" in health(Sdk(rehearsal), subject.id)["BackupStorageUsable"]["Reason"]

    production.stop()
    rehearsal.stop()
    delete_snapshot(rehearsal.start(), subject.id, "during")
    rehearsal.stop()
    assert "--keep-current" in cetcd(rehearsal, "store", "recover", code=1, **settings)
    lose(rehearsal)
    cetcd(production.start(), "snapshot", "create", "orders", "after")
    (left_behind,) = cetcd(production, "store", "discard-clone", "-o", "json")
    cetcd(production, "store", "discard-clone", left_behind["Location"])
    cetcd(production, "snapshot", "verify", "orders", "during")
    subject.put("key", "after the rehearsal")
    lose(production)

    new = ends.enter_context(host(settings, key_of=production))
    cetcd(new, "store", "recover", **settings)
    assert restore_all(new.start())["orders"]["Result"] == "restored"
    assert value_at(new, subject) == "after the rehearsal"


@pytest.mark.variant
def test_rehearsal_during_an_outage_is_not_restored_over_later_writes(ends, version, tmp_path):
    settings = {"CETCD_BACKUP_URL": str(tmp_path / "bucket")}
    production = ends.enter_context(host(settings)).start()
    subject = Archived(production, version, tmp_path, name="orders")
    subject.put("key", "shared")
    production.stop()
    lose(production)

    rehearsal = ends.enter_context(host(settings, key_of=production))
    cetcd(rehearsal, "store", "recover", **settings)
    restore_all(rehearsal.start())
    with subject.client() as client:
        archive.archived(rehearsal, subject.id, client.put("key", "rehearsal"))
    cetcd(rehearsal, "snapshot", "create", "orders", "of-the-rehearsal")
    rehearsal.stop()
    lose(rehearsal)

    production.start()
    until("production serves again", subject.client().answers, 60)
    with subject.client() as client:
        revision = client.put("key", "production")
    until("its archiver stores the write", lambda: archive.last_revision(tmp_path.glob("bucket/archive/*/1-*/log/0*")) >= revision, 60)
    lose(production)

    new = ends.enter_context(host(settings, key_of=production))
    cetcd(new, "store", "recover", **settings)
    refusal = restore_all(new.start(), code=1)["orders"]["Detail"]
    command = re.search(r"cetcd (snapshot restore \S+ --timeline 1-\S+ --index \d+ --replace)", refusal)
    cetcd(new, *command[1].split())
    assert value_at(new, subject) == "production"


@pytest.mark.variant
def test_person_can_take_over_from_a_running_service(ends, tmp_path):
    settings = {"CETCD_BACKUP_URL": str(tmp_path / "bucket")}
    old = ends.enter_context(host(settings)).start()
    until("the store is copied", lambda: list(tmp_path.glob("bucket/control-plane/store-*/0*")))
    new = ends.enter_context(host(settings, key_of=old))
    cetcd(new, "store", "recover", **settings)
    new.start()
    until("it yields", lambda: "was still running" in new.log.read_text())
    new.stop()
    cetcd(new, "store", "recover", "--keep-current", **settings)
    new.start()
    until("it has the storage", lambda: len({path.name[:12] for path in tmp_path.glob("bucket/control-plane/store-*/0*")}) == 2)
    cetcd(old, "access", "user", "create", "alice")
    until("the old one is fenced", lambda: "this service is superseded" in old.log.read_text())


@pytest.mark.variant
def test_repeated_recovery_takes_the_copy_that_arrived_meanwhile(ends, tmp_path):
    settings = {"CETCD_BACKUP_URL": str(tmp_path / "bucket")}
    old = ends.enter_context(host(settings)).start()
    old.stop()
    new = ends.enter_context(host(settings, key_of=old))
    cetcd(new, "store", "recover", **settings)
    cetcd(old.start(), "access", "user", "create", "alice")
    old.stop()
    cetcd(new, "store", "recover", **settings)
    assert "alice" in cetcd(new.start(), "access", "user", "list")
