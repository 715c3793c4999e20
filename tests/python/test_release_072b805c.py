"""Everything that release 072b805c stored still opens: a backup folder with a claimed and an unclaimed clone, and their stores."""

import fcntl
import json
import shutil
from pathlib import Path

import pytest
from support.clients import Sdk
from support.clones import PATIENCE
from support.command import cetcd
from support.earlier import VERSION, Earlier
from support.etcd import Client
from support.members import health
from support.release_072b805c import BUCKET, CLAIMED, FACTS, SETTINGS, UNCLAIMED
from support.server import installed, needs_own_members
from support.sites import rehearse
from support.store import edit
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
ARCHIVE = Path(__file__).parent / "fixtures/release-072b805c.tar.xz"
CENTURY = 36500
SHARED_STAGES = ["before-the-move", "before-the-claim", "after-the-claim"]


@pytest.fixture
def server():
    """The release's files, with the backup folder at its recorded path. The lock keeps other tests from that path."""
    installed(VERSION)
    with BUCKET.with_suffix(".lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(BUCKET, ignore_errors=True)
        try:
            with Earlier(ARCHIVE, SETTINGS) as server:
                shutil.move(server.home / "bucket", BUCKET)
                yield server
        finally:
            shutil.rmtree(BUCKET, ignore_errors=True)


def facts(server):
    return json.loads((server.home / FACTS).read_text())


def prefix(server, machine):
    return BUCKET / "_clones" / facts(server)[machine]


def boot(server, machine):
    """Starts one of the two services, as after a reboot. Its archive never expires."""
    if machine == CLAIMED:
        shutil.rmtree(server.data_dir)
        (server.home / CLAIMED).rename(server.data_dir)
    orders = facts(server)["id"]
    edit(server, f"/instances/{orders}", lambda record: record["spec"].update(archive_days=CENTURY))
    edit(server, f"/archives/{orders}", lambda record: record.update(retention_days=CENTURY))
    server.settings["CETCD_BACKUP_MACHINE"] = machine
    server.start()
    with Client(facts(server)["endpoint"], server.home / "orders/credentials") as client:
        until("the cluster serves", client.answers, PATIENCE)
    cetcd(server, "wait", "orders", "--for", "running")


def storage(server):
    return health(Sdk(server), facts(server)["id"])["BackupStorageUsable"]


def check_backups(server, stages):
    for stage in stages:
        cetcd(server, "snapshot", "verify", "orders", stage)
        moment = facts(server)[stage]
        cetcd(server, "restore", "orders", f"--timeline={moment['timeline']}", f"--revision={moment['revision']}", "--new", stage)
        assert cetcd(server, "kv", "get", stage, "/state").strip() == f"archived {stage}"


def test_claimed_clone_keeps_the_storage_and_all_its_backups(server):
    boot(server, CLAIMED)
    cetcd(server, "snapshot", "create", "orders", "later")
    assert storage(server)["Holds"]
    assert "snapshot move" in cetcd(server, "store", "discard-clone", str(prefix(server, CLAIMED)), code=1)
    check_backups(server, SHARED_STAGES)


def test_unclaimed_clone_continues_in_its_prefix(server):
    boot(server, UNCLAIMED)
    until("it names its prefix", lambda: str(prefix(server, UNCLAIMED)) in storage(server)["Reason"], PATIENCE, 0.5)
    check_backups(server, [*SHARED_STAGES, "on-the-clone"])
    assert len(list(BUCKET.glob("_clones/*"))) == 2


def test_recovery_offers_both_services_and_reads_their_copies(server, tmp_path):
    shutil.copy(server.data_dir / "master.key", tmp_path)
    new_host = {**SETTINGS, "CETCD_DATA_DIR": str(tmp_path / "new")}
    recover = ("store", "recover", f"--key={tmp_path / 'master.key'}")
    refusal = cetcd(server, *recover, code=1, **new_host)
    assert facts(server)[UNCLAIMED] in refusal and facts(server)[CLAIMED] not in refusal
    assert "orders" in cetcd(server, *recover, f"--from={BUCKET}", **new_host)

    report, _ = rehearse(server, SETTINGS, tmp_path / "work", f"--from={prefix(server, UNCLAIMED)}", "--max-age=36500d")
    assert report["orders"]["Revision"] == facts(server)["on-the-clone"]["revision"]
