"""Root's commands leave nothing in the data directory that the service's user cannot open."""

import os
import subprocess

import pytest
from support.command import cetcd, environment_of
from support.deletions import create
from support.server import BINARY, Server, needs_own_members

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.skipif(os.geteuid() != 0, reason="changing an owner takes root")]
USER = 65534


def files_of_root(server):
    return [str(path) for path in server.data_dir.rglob("*") if path.lstat().st_uid == 0]


def store_check(server):
    done = subprocess.run([BINARY, "doctor"], env=environment_of(server), capture_output=True, text=True, check=False)
    return next(line for line in done.stdout.splitlines() if line.startswith("store"))


def test_root_writes_as_the_owner_of_the_data_directory(version, tmp_path):
    with Server() as server:
        instance = create(server.start(), version, "shop")
        cetcd(server, "delete", instance)
        assert server.stop() == 0
        server.home.chmod(0o755)
        subprocess.run(["chown", "-R", f"{USER}:{USER}", server.data_dir], check=True)
        copy = tmp_path / "copy.db"

        cetcd(server, "store", "backup", str(copy))
        assert (copy.stat().st_uid, files_of_root(server)) == (0, [])
        for file in server.data_dir.glob("cetcd.db*"):
            file.unlink()
        for command in (
            ("store", "recover"),
            ("store", "restore", str(copy)),
            ("store", "rotate-key", "--yes"),
            ("snapshot", "adopt", instance),
            ("snapshot", "download", instance, "latest", "--to", str(tmp_path / "saved.db")),
        ):
            cetcd(server, *command)
            assert not files_of_root(server), command
        assert "chown" not in store_check(server) and not files_of_root(server)

        os.chown(server.data_dir / "cetcd.db", 0, 0)
        assert "cetcd.db belongs to root" in store_check(server)


def test_service_that_runs_as_root_in_a_user_s_directory_can_be_recovered():
    with Server() as server:
        assert server.start().stop() == 0
        os.chown(server.data_dir, USER, USER)
        (server.data_dir / "cetcd.db").unlink()
        cetcd(server, "store", "recover")
        assert "failed" not in store_check(server)
        server.start()
