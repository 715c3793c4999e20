"""The store's copies in backup storage: recovery on another host, the fence against the old one, and key rotation."""

import contextlib
import os
import re
import shutil

import pytest
from support import processes
from support.command import cetcd, output_of
from support.members import made
from support.minio import PREFIX, Minio
from support.server import Server, needs_own_members
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(300)]


@pytest.fixture(scope="module")
def minio():
    with Minio() as running:
        yield running


class Storage:
    """A prefix of its own in the bucket, and the hosts that use it."""

    def __init__(self, minio, prefix, ends):
        self.minio, self.prefix, self.ends = minio, f"{PREFIX}/{prefix}", ends
        self.settings = minio.settings(prefix=self.prefix)

    def host(self, key=None):
        """A host that has nothing but this master key. Whatever it runs is killed at the end."""
        server = Server(self.settings)
        self.ends.enter_context(server)
        self.ends.callback(lose, server)
        if key:
            server.data_dir.mkdir(0o700)
            (server.data_dir / "master.key").touch(0o600)
            (server.data_dir / "master.key").write_bytes(key)
        return server

    def store(self, server, *arguments, code=0, **settings):
        return output_of(server, "store", *arguments, code=code, **{**self.settings, **settings})

    def objects(self, part=""):
        return self.minio.list(f"{self.prefix}/{part}")

    def copies(self):
        return self.objects("control-plane/store-")


@pytest.fixture
def storage(minio, request):
    with contextlib.ExitStack() as ends:
        yield Storage(minio, request.node.name, ends)


def lose(server):
    if server.running():
        server.kill()
    processes.end_all(server.data_dir)


def key_of(server):
    return (server.data_dir / "master.key").read_bytes()


def files(server):
    return {path.name: path.read_bytes() for path in server.data_dir.rglob("*") if path.is_file() and path.name != "serve.lock"}


def users(server):
    return cetcd(server, "access", "user", "list")


def test_a_change_reaches_the_bucket_encrypted_with_its_audit_record(storage):
    old = storage.host().start()
    first = until("the store is copied", storage.copies)[-1]
    cetcd(old, "access", "user", "create", "created-before-the-crash")
    until("the change is copied", lambda: storage.copies()[-1] > first and storage.objects("control-plane/audit/"), 60)
    old.kill()
    for name in storage.objects("control-plane/"):
        content = storage.minio.get(name)
        assert b"SQLite" not in content and b"created-before" not in content, name

    new = storage.host(key_of(old))
    storage.store(new, "recover")
    assert "created-before-the-crash" in users(new.start())
    assert "created-before-the-crash" in (new.data_dir / "audit.log").read_text()
    cetcd(new, "access", "user", "create", "created-before-the-stop")
    assert new.stop() == 0
    cetcd(new, "audit", "verify")

    last = storage.host(key_of(old))
    storage.store(last, "recover")
    assert "created-before-the-stop" in users(last.start())
    assert cetcd(last, "audit", "list", "-o", "json")[0]["Action"] == "store recover"
    assert (last.data_dir / "audit.log").read_text().splitlines()[:-1] == (new.data_dir / "audit.log").read_text().splitlines()


@pytest.mark.variant
def test_recovery_with_wrong_settings_fails_and_changes_nothing(storage):
    old = storage.host().start()
    cetcd(old, "access", "user", "create", "alice")
    old.stop()
    new, before = storage.host(key_of(old)), storage.objects()
    wrong = [
        ({"CETCD_BACKUP_SECRET_ACCESS_KEY": "wrong"}, "cannot read the copies"),
        ({"CETCD_BACKUP_URL": storage.minio.url(bucket="no-such-bucket")}, "cannot read the copies"),
        ({"CETCD_BACKUP_URL": storage.minio.url(prefix="mistyped")}, "Check the bucket and the prefix"),
    ]
    for settings, cause in wrong:
        assert cause in storage.store(new, "recover", code=1, **settings)
        assert files(new) == {"master.key": key_of(old)}
    stranger = storage.host(os.urandom(32))
    assert "decrypts none of them" in storage.store(stranger, "recover", code=1)
    assert list(files(stranger)) == ["master.key"] and storage.objects() == before


def test_a_truncated_database_points_to_recovery(storage):
    server = storage.host().start()
    cetcd(server, "access", "user", "create", "alice")
    server.stop()
    os.truncate(server.data_dir / "cetcd.db", 5000)
    assert "store recover" in cetcd(server, "serve", "--listen", server.host, code=1, **storage.settings)
    assert "store recover" in cetcd(server, "account", "key", "list", code=1)
    storage.store(server, "recover")
    assert "alice" in users(server.start())


def test_a_data_directory_that_was_rolled_back_is_refused(storage, tmp_path):
    server = storage.host().start()
    cetcd(server, "access", "user", "create", "alice")
    server.stop()
    shutil.copytree(server.data_dir, tmp_path / "older")
    cetcd(server.start(), "access", "user", "delete", "alice", "--yes")
    server.stop()
    shutil.rmtree(server.data_dir)
    shutil.copytree(tmp_path / "older", server.data_dir)
    copies = storage.copies()
    assert "older than its copy" in cetcd(server, "serve", "--listen", server.host, code=1, **storage.settings)
    assert storage.copies() == copies
    storage.store(server, "recover")
    assert "alice" not in users(server.start())


def rolled_back_without_storage(storage, older, is_in_place):
    """A stopped host that lost the user alice in a rollback, and then served while its storage refused it."""
    server = storage.host().start()
    server.stop()
    shutil.copytree(server.data_dir, older)
    cetcd(server.start(), "access", "user", "create", "alice")
    server.stop()
    # A disk snapshot keeps the directory's creation time. Restored files do not.
    for path in list(server.data_dir.iterdir()) if is_in_place else [server.data_dir]:
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    shutil.copytree(older, server.data_dir, dirs_exist_ok=True)

    settings = server.settings
    server.settings = {**settings, "CETCD_BACKUP_SECRET_ACCESS_KEY": "wrong"}
    server.start()
    for number in range(15):
        cetcd(server, "access", "user", "create", f"diverged-{number}")
    server.stop()
    server.settings = settings
    return server


@pytest.mark.variant
def test_rolled_back_store_that_kept_running_is_not_taken_for_the_newest(storage, tmp_path):
    server = rolled_back_without_storage(storage, tmp_path / "older", is_in_place=True)
    assert "older than its copy" in cetcd(server, "serve", "--listen", server.host, code=1, **storage.settings)
    said = storage.store(server, "recover")
    assert "alice" in users(server.start()) and "is not used" in said


@pytest.mark.variant
def test_restored_files_that_kept_running_cannot_claim_the_newer_store(storage, tmp_path):
    server = rolled_back_without_storage(storage, tmp_path / "older", is_in_place=False)
    server.start()
    said = cetcd(server, "store", "claim", "--all", "--yes", code=1, **storage.settings)
    assert "may have written newer backups" in said
    server.stop()

    new = storage.host(key_of(server))
    original, _clone = re.findall(r"--from '(.*)'", storage.store(new, "recover", code=1))
    storage.store(new, "recover", "--from", original)
    assert "alice" in users(new.start())


@pytest.mark.variant
def test_an_old_host_that_comes_back_changes_nothing_in_the_storage(storage, version, tmp_path):
    old = storage.host().start()
    instance, _, _ = made(old, version, tmp_path, 1)
    cetcd(old, "snapshot", "create", instance, "kept")
    old.stop()
    lose(old)
    new = storage.host(key_of(old))
    assert instance in storage.store(new, "recover")
    new.start().stop()
    before = storage.objects()

    old.start()
    until("it says why", lambda: "this service is superseded" in old.log.read_text())
    assert "stop this one and run `cetcd store recover`." in old.log.read_text()
    cetcd(old, "snapshot", "delete", instance, "kept", "--yes")
    until("the status says why", lambda: "superseded" in output_of(old, "get", instance), 60)
    assert old.stop() == 0 and storage.objects() == before
    cetcd(new, "snapshot", "verify", instance, "kept", **storage.settings)

    # A person can decide for the old host.
    storage.store(old, "recover", "--keep-current")
    old.start()
    until("it copies its store again", lambda: storage.copies()[-1] not in before)


@pytest.mark.variant
def test_recovery_lists_backups_that_have_no_record(storage, version, tmp_path):
    old = storage.host().start()
    first = until("the store is copied", storage.copies)[-1]
    content = storage.minio.get(first)
    instance, _, _ = made(old, version, tmp_path, 1)
    cetcd(old, "snapshot", "create", instance, "kept")
    lose(old)
    for name in storage.copies():
        storage.minio.delete(name)
    storage.minio.put(first, content)
    assert f"cetcd snapshot adopt {instance}" in storage.store(storage.host(key_of(old)), "recover")


def test_after_a_rotation_only_the_new_key_reads_store_and_old_backups(storage, version, tmp_path):
    server = storage.host().start()
    instance, _, _ = made(server, version, tmp_path, 1)
    cetcd(server, "snapshot", "create", instance, "before")
    leaked = key_of(server)
    assert "another `cetcd serve`" in storage.store(server, "rotate-key", code=1)
    server.stop()
    assert "nothing was changed" in storage.store(server, "rotate-key", code=1, CETCD_BACKUP_SECRET_ACCESS_KEY="wrong")
    assert key_of(server) == leaked

    said = storage.store(server, "rotate-key")
    assert key_of(server) != leaked and "credentials rotate" in said
    assert (server.data_dir / "runtime/recovery/master.key").read_bytes() == key_of(server)
    cetcd(server, "snapshot", "verify", instance, "before")
    cetcd(server.start(), "ctl", instance, "--", "put", "after", "the rotation")
    server.stop()

    thief = storage.host(leaked)
    assert "decrypts none of them" in storage.store(thief, "recover", code=1)
    assert "no record" not in storage.store(thief, "recover", "--empty")
    assert instance in storage.store(storage.host(key_of(server)), "recover")
    for name in storage.copies():
        storage.minio.delete(name)
    without_copies = storage.host(key_of(server))
    assert f"cetcd snapshot adopt {instance}" in storage.store(without_copies, "recover")
    cetcd(without_copies, "snapshot", "verify", instance, "before", **storage.settings)


@pytest.mark.variant
def test_a_rotation_that_was_interrupted_is_finished(storage):
    server = storage.host().start()
    cetcd(server, "access", "user", "create", "alice")
    server.stop()
    new = os.urandom(32)
    (server.data_dir / "master.key.next").touch(0o600)
    (server.data_dir / "master.key.next").write_bytes(new)
    assert "rotate-key" in cetcd(server, "account", "key", "list", code=1)
    assert "alice" in users(server.start()) and key_of(server) == new
    server.stop()
    assert "Finishing an interrupted rotation" in storage.store(server, "rotate-key")
    assert key_of(server) == new and not (server.data_dir / "master.key.previous").exists()
