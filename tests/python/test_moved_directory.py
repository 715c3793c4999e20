"""A data directory that is copied or moved while its members run, and `cetcd shutdown`."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client
from support.guides import section
from support.members import health, made
from support.processes import holding
from support.server import ROOT, Server
from support.waiting import until


def copy(source: Path, target: Path) -> None:
    subprocess.run(["cp", "-a", source, target], check=True)


def refusal(server: Server) -> str:
    """Starts `serve`, which must exit, and returns its error."""
    with pytest.raises(AssertionError, match="serve ended with 1"):
        server.start()
    return server.log_tail(1)


def test_shutdown_stops_only_its_own_directory_and_the_next_start_has_the_data(version: str, tmp_path: Path) -> None:
    with Server(remote=False) as server, Server(remote=False) as neighbour:
        # Its path begins with the path of the other.
        neighbour.data_dir = server.data_dir.with_name("data-2")
        _, etcd, certificates = made(server.start(), version, tmp_path, 1)
        made(neighbour.start(), version, tmp_path / "neighbour", 1)
        others = {one.pid for one in neighbour.processes() if one.kind in ("serve", "etcd", "endpoint")}
        with Client(etcd["Endpoint"], certificates) as client:
            client.put("kept", "value")
            assert "members: 1" in output_of(server, "shutdown")
            assert server.process.wait(10) == 0
            assert not holding(server.data_dir / "runtime")
            assert len(others) == 3 and others <= {one.pid for one in neighbour.processes()}
            assert "No process" in output_of(server, "shutdown")
            server.start()
            until("the cluster serves", client.answers, 60)
            assert client.get("kept") == "value"
        assert "shutdown" in cetcd(server, "audit", "list")
        assert "not a data directory" in cetcd(server, "--data-dir", str(tmp_path), "shutdown", code=1)
        neighbour.delete_everything()
        neighbour.expect_no_data_plane()


@pytest.mark.parametrize("place", ["same-path", pytest.param("new-path", marks=pytest.mark.variant)])
def test_copy_of_a_running_directory_is_refused_and_the_way_out_keeps_every_write(version: str, tmp_path: Path, place: str) -> None:
    with Server(remote=False) as server:
        _, etcd, certificates = made(server.start(), version, tmp_path, 1)
        started_as = original = server.data_dir
        assert server.stop() == 0
        if place == "same-path":
            original = original.rename(server.home / "original")
        else:
            server.data_dir = server.home / "copy"
        copy(original, server.data_dir)
        with Client(etcd["Endpoint"], certificates) as client:
            client.put("after-the-copy", "value")
            assert f"cetcd --data-dir {started_as} shutdown" in refusal(server)
            if place == "new-path":
                assert "another directory" in cetcd(server, "shutdown", code=1)
                assert client.answers(5)
            printed = output_of(server, "--data-dir", str(started_as), "shutdown")
            assert ("Copy the original directory again" in printed) == (place == "same-path")
            assert not holding(server.home)
            shutil.rmtree(server.data_dir)
            copy(original, server.data_dir)
            shutil.rmtree(original)
            server.start()
            until("the cluster serves", client.answers, 60)
            assert client.get("after-the-copy") == "value"


@pytest.mark.variant
def test_member_on_deleted_files_is_reported_and_stopped_only_by_force(version: str, tmp_path: Path) -> None:
    with Server(remote=False) as server:
        instance, etcd, certificates = made(server.start(), version, tmp_path, 1)
        wal = server.data_dir / "runtime/members" / instance / "0/data/member/wal"
        copy(wal, wal.with_name("copy"))
        shutil.rmtree(wal)
        wal.with_name("copy").rename(wal)
        until("the status has the cause", lambda: "former files" in health(Sdk(server), instance)["DataReadable"]["Reason"])
        assert server.stop() == 0
        assert "shutdown --force" in refusal(server)
        assert "--force" in cetcd(server, "shutdown", code=1)
        with Client(etcd["Endpoint"], certificates) as client:
            assert client.answers(5)
        cetcd(server, "shutdown", "--force", TMPDIR=str(tmp_path))
        server.start()


@pytest.mark.variant
def test_database_of_a_deleted_directory_is_saved_with_every_write(version: str, tmp_path: Path) -> None:
    with Server(remote=False) as server:
        _, etcd, certificates = made(server.start(), version, tmp_path, 1)
        assert server.stop() == 0
        members = server.data_dir / "runtime/members"
        copy(members, server.home / "copy")
        with Client(etcd["Endpoint"], certificates) as client:
            client.put("after-the-copy", "value")
        shutil.rmtree(members)
        (server.home / "copy").rename(members)
        [saved] = re.findall(r"cetcd import (\S+)", output_of(server, "shutdown", "--force", TMPDIR=str(tmp_path)))
        assert Path(saved).stat().st_mode & 0o077 == 0
        cetcd(server.start(), "import", saved, "--new", "rescued", "--size", "1")
        assert cetcd(server, "kv", "get", "rescued", "after-the-copy").split()[-1] == "value"


@pytest.mark.parametrize(("guide", "heading"), [("install.md", "Move the data directory"), ("install.zh-CN.md", "迁移数据目录")])
def test_guide_leaves_no_old_data_under_the_mount_point(guide: str, heading: str, tmp_path: Path) -> None:
    steps = re.findall(r"^ +sudo (.*/var/lib/cetcd.*)", section((ROOT / "docs/guides" / guide).read_text(), heading), re.MULTILINE)
    with Server(remote=False) as server:
        cetcd(server.start(), "access", "user", "create", "alice")
        assert server.stop() == 0
        place, disk = server.data_dir, tmp_path / "disk"
        commands = [step.replace("/var/lib/cetcd", str(place)).replace("/mnt/new", str(disk)) for step in steps]
        try:
            # Only root may run chattr.
            results = [subprocess.run(command, shell=True, check=not command.startswith("chattr")) for command in commands]
            assert list(place.iterdir()) == []
            if results[-1].returncode == 0:
                assert "not permitted" in refusal(server)
        finally:
            subprocess.run(f"chattr -i {place}", shell=True, check=False)
        copy(disk, place.with_name("mounted"))
        place.with_name("mounted").rename(place)
        assert "alice" in cetcd(server.start(), "access", "user", "list")
