"""`alerts.heartbeat_url` is called only while the service works and its backups are current."""

import shutil
import time
from pathlib import Path

import pytest
from support.command import cetcd, output_of
from support.members import made
from support.receiver import Receiver
from support.server import Server, needs_own_members
from support.sites import host, lose
from support.waiting import until

SECRET = "5f1c0e7a-secret-path"


def test_heartbeat_stops_while_backups_fail_and_never_shows_its_url(version: str, tmp_path: Path) -> None:
    with Receiver() as monitor:
        settings = {
            "CETCD_ALERTS_HEARTBEAT_URL": f"http://127.0.0.1:{monitor.port}/{SECRET}?key=1",
            "CETCD_ALERTS_HEARTBEAT_SECONDS": "1",
            "CETCD_ALERTS_BEARER_TOKEN": "for-webhooks-only",
        }
        with Server(settings) as server:

            def logged(text: str) -> int:
                return server.log.read_text().count(text)

            def beats_again() -> None:
                count = len(monitor.paths)
                until("the monitor is called twice more", lambda: len(monitor.paths) >= count + 2, 60)

            instance, _, _ = made(server.start(), version, tmp_path, 1)
            beats_again()
            assert set(monitor.paths) == {f"/{SECRET}?key=1"} and set(monitor.tokens) == {None}

            monitor.stop()
            until("the failure is logged", lambda: logged("the request failed"))
            monitor.start()
            beats_again()

            backups = server.data_dir / "backups"
            aside = backups.rename(tmp_path / "backups")
            backups.touch()
            cetcd(server, "backup", instance, "fails", "--no-wait")
            until("the cause is logged", lambda: logged(f'reason="{instance}: '), 60)
            count = len(monitor.paths)
            time.sleep(3)  # three intervals
            assert len(monitor.paths) == count
            backups.unlink()
            aside.rename(backups)
            beats_again()

            assert not logged(SECRET)
            assert not any(SECRET.encode() in file.read_bytes() for file in server.data_dir.iterdir() if file.is_file())


@needs_own_members
@pytest.mark.variant
@pytest.mark.parametrize("has_bucket", [True, False])
def test_service_that_came_back_empty_is_silent_and_fails_its_rehearsal(version: str, tmp_path: Path, has_bucket: bool) -> None:
    storage = {"CETCD_BACKUP_URL": str(tmp_path / "bucket")} if has_bucket else {}
    with Receiver() as monitor:
        heartbeat = {"CETCD_ALERTS_HEARTBEAT_URL": f"http://127.0.0.1:{monitor.port}/", "CETCD_ALERTS_HEARTBEAT_SECONDS": "1"}
        with host({**storage, **heartbeat}) as old:
            instance, _, _ = made(old.start(), version, tmp_path, 1)
            until("the monitor is called", lambda: monitor.paths, 60)
            assert old.stop() == 0
            lose(old)
            key = shutil.copy(old.data_dir / "master.key", tmp_path / "saved.key")
        count = len(monitor.paths)
        with host({**storage, **heartbeat}) as empty:
            empty.start()
            until("a heartbeat is due", lambda: "has no instances" in empty.log.read_text() or len(monitor.paths) > count, 60)
            assert empty.stop() == 0
            assert len(monitor.paths) == count
            said = output_of(empty, "store", "rehearse", code=1)
            assert "store recover --key KEYFILE" in said and ("another store" in said) == has_bucket
            if has_bucket:
                assert instance in cetcd(empty, "store", "recover", "--key", str(key))
                assert instance in cetcd(empty.start(), "list")
