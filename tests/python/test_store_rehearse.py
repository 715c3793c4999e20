"""`cetcd store rehearse`."""

import os
import shutil
import signal
import stat
import subprocess

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd
from support.disk import mount
from support.etcd import etcdctl
from support.life import quiet
from support.members import made
from support.minio import Minio
from support.moments import Archived
from support.server import VERSIONS, free_port, needs_own_members
from support.shifted_clock import DAY, ShiftedServer
from support.sites import contents, host, lose, rehearsal, rehearse
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600)]


def keys_in_plain_etcd(version, snapshot, folder):
    """Restores a file with etcd's own tools. Returns its keys and values."""
    tool = next(path for name in ("etcdutl", "etcdctl") if (path := VERSIONS / version / name).exists())
    subprocess.run([tool, "snapshot", "restore", snapshot, "--data-dir", folder], check=True)
    client, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    urls = ["--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer]
    with subprocess.Popen([VERSIONS / version / "etcd", "--data-dir", folder, *urls], stderr=subprocess.DEVNULL) as etcd:
        try:
            return until("etcd serves", lambda: etcdctl(version, client, None, "get", "", "--prefix", check=False).stdout.split(), 60)
        finally:
            etcd.kill()


def test_newest_data_is_restored_with_read_only_credentials(version, tmp_path):
    with Minio() as minio, host(minio.settings()) as server:
        subject = Archived(server.start(), version, tmp_path, name="archived")
        plain, _, _ = made(server, version, tmp_path / "plain", 1, name="plain")
        quiet(Sdk(server), plain)
        cetcd(server, "kv", "put", "plain", "key", "value")
        cetcd(server, "snapshot", "create", "plain", "only")
        for key in ("a", "b", "a"):
            revision = subject.put(key, "value")
        assert server.stop() == 0
        lose(server)
        before = contents(minio)

        settings = {**minio.settings(), **minio.credentials_for("s3:GetObject", "s3:ListBucket")}
        lines, _ = rehearse(server, settings, tmp_path / "work", "--save", tmp_path / "saved")
        found = {name: (line["Result"], line["Source"], line["Keys"], line["Revision"]) for name, line in lines.items()}
        assert found == {"archived": ("passed", "archive", 2, revision), "plain": ("passed", "snapshot only", 1, 2)}
        files = {"archived": tmp_path / f"saved/{subject.id}-{revision}.db", "plain": tmp_path / f"saved/{plain}-2.db"}
        assert {file: stat.S_IMODE(file.stat().st_mode) for file in (tmp_path / "saved").iterdir()} == dict.fromkeys(files.values(), 0o600)
        served = {name: keys_in_plain_etcd(version, line["File"], tmp_path / f"etcd-{name}") for name, line in lines.items()}
        assert served == {"archived": ["a", "value", "b", "value"], "plain": ["key", "value"]}

        lines, said = rehearse(server, minio.settings(), tmp_path / "work", "plain", "--max-age", "1s", code=1)
        assert (list(lines), lines["plain"]["Result"]) == (["plain"], "incomplete") and "--max-age" in said
        assert contents(minio) == before


def test_backup_that_is_overdue_under_its_policy_is_incomplete(version, tmp_path):
    settings = {"CETCD_BACKUP_URL": str(tmp_path / "bucket")}
    with ShiftedServer(30 * DAY, settings) as server:
        server.on_exit.callback(lose, server)
        server.start().cetcd("create", "orders", "--size", "1", "--version", version)
        server.cetcd("backup-policy", "create", "orders", "hourly", "--interval", "1h", "--keep", "3")
        server.cetcd("snapshot", "create", "orders", "only")
        assert server.stop() == 0
        lose(server)

        lines, said = rehearse(server, settings, tmp_path / "work", code=1)
        assert lines["orders"]["Result"] == "incomplete" and "takes a backup every" in said, said
        assert rehearse(server, settings, tmp_path / "work", "--max-age", "31d")[0]["orders"]["Result"] == "passed"


def test_store_without_instances_fails(tmp_path):
    settings = {"CETCD_BACKUP_URL": str(tmp_path / "bucket")}
    with host(settings) as server:
        assert server.start().stop() == 0
        lines, said = rehearse(server, settings, tmp_path / "work", code=1)
        assert lines == {} and "nothing was tested" in said


@pytest.fixture(scope="module")
def lost(version, tmp_path_factory):
    """A stopped host whose backups are in a folder."""
    folder = tmp_path_factory.mktemp("lost")
    with host({"CETCD_BACKUP_URL": str(folder / "bucket")}) as server:
        subject = Archived(server.start(), version, folder, name="orders")
        subject.put("key", "0")
        cetcd(server, "snapshot", "create", "orders", "older")
        revisions = [subject.put("key", str(number)) for number in range(1, 4)]
        assert server.stop() == 0
        lose(server)
        yield server, folder / "bucket", revisions


def flip(path):
    content = bytearray(path.read_bytes())
    content[len(content) // 2] ^= 1
    path.write_bytes(content)


@pytest.mark.variant
@pytest.mark.parametrize("fault", ["segment", "base", "snapshot", "half a snapshot", "damaged segment", "store", "damaged store"])
def test_unfinished_or_damaged_copy_fails(lost, fault, tmp_path):
    server, bucket, revisions = lost
    copy = shutil.copytree(bucket, tmp_path / "copy")
    segment = archive.segment_with(copy.glob("archive/*/*/log/0*"), revisions[1])
    snapshot, stores = next(copy.glob("etcd-*/data/*")), sorted(copy.glob("control-plane/store-*/0*"))
    break_it, cause = {
        "segment": (segment.unlink, "gap"),
        "base": (next(copy.glob("archive/*/*/bases/*/data/*")).unlink, "gap"),
        "snapshot": (snapshot.unlink, "missing or incomplete"),
        "half a snapshot": (lambda: os.truncate(snapshot, 100), "missing or incomplete"),
        "damaged segment": (lambda: flip(segment), "damaged"),
        "store": (lambda: shutil.rmtree(copy / "control-plane"), "no copy of a store"),
        "damaged store": (lambda: flip(stores[-1]), "damaged or needs another master key"),
    }[fault]
    break_it()
    _, said = rehearse(server, {"CETCD_BACKUP_URL": str(copy)}, tmp_path / "work", code=1)
    assert cause in said


@pytest.mark.variant
@pytest.mark.parametrize("ending", [signal.SIGTERM, signal.SIGKILL])
def test_interrupted_rehearsal_keeps_its_files_private_and_they_are_removed(lost, ending, tmp_path):
    server, bucket, _ = lost
    settings, work = {"CETCD_BACKUP_URL": str(bucket)}, tmp_path / "work"
    with rehearsal(server, settings, work) as process:
        until("a member runs", lambda: list(work.glob("*/backup-work/drills/*/etcd.log")), 60, 0.005)
        assert [stat.S_IMODE(folder.stat().st_mode) for folder in work.iterdir()] == [0o700]
        process.send_signal(ending)
        process.communicate()
    assert len(list(work.iterdir())) == (ending == signal.SIGKILL)
    lines, _ = rehearse(server, settings, work)
    assert lines["orders"]["Result"] == "passed"


@pytest.mark.variant
def test_small_disk_is_refused_before_any_restore(lost, tmp_path):
    server, bucket, _ = lost
    (work := tmp_path / "work").mkdir()
    if not mount(work, "150m"):
        pytest.skip("mounting a disk that can be filled takes root")
    try:
        lines, said = rehearse(server, {"CETCD_BACKUP_URL": str(bucket)}, work, code=1)
    finally:
        subprocess.run(["umount", "--lazy", work], check=True)
    assert lines == {} and "Nothing was tested" in said and "--work-dir" in said


@pytest.mark.variant
def test_saving_to_a_full_disk_fails_and_leaves_no_file(lost, tmp_path):
    server, bucket, _ = lost
    (saved := tmp_path / "saved").mkdir()
    if not mount(saved, "1m"):
        pytest.skip("mounting a disk that can be filled takes root")
    try:
        lines, said = rehearse(server, {"CETCD_BACKUP_URL": str(bucket)}, tmp_path / "work", "--save", saved, code=1)
        assert list(saved.iterdir()) == []
    finally:
        subprocess.run(["umount", "--lazy", saved], check=True)
    assert lines["orders"]["File"] is None and "not enough disk space" in said


@pytest.mark.variant
def test_snapshot_is_saved_without_an_etcd_binary(lost, version, tmp_path):
    server, bucket, _ = lost
    copy = shutil.copytree(bucket, tmp_path / "copy", ignore=shutil.ignore_patterns("archive"))
    settings = {"CETCD_BACKUP_URL": str(copy), "CETCD_ETCD_VERSIONS_DIR": str(tmp_path / "none"), "CETCD_ETCD_DOWNLOAD": "false"}
    lines, said = rehearse(server, settings, tmp_path / "work", "--save", tmp_path / "saved", code=1)
    assert "was not tested" in said
    assert keys_in_plain_etcd(version, lines["orders"]["File"], tmp_path / "etcd") == ["key", "0"]
