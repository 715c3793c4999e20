"""What deleted instances and the default archive keep does not take a small disk from the living."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from support import archive
from support.ageing import Instance
from support.clients import Sdk
from support.command import cetcd, environment_of, output_of
from support.deletions import blocked_storage, create, deleted, restored_value
from support.disk import leave_free, server_with_mount
from support.etcd import Client
from support.life import credentials_of
from support.members import member_processes
from support.moments import Archived
from support.server import BINARY, NO_RATE_LIMIT, Server, needs_own_members
from support.shifted_clock import HOUR, ShiftedServer
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(1200)]
DEFAULTS = {**NO_RATE_LIMIT, "CETCD_BACKUP_ARCHIVE": None}
ROUNDS = int(os.environ.get("CETCD_TEST_ROUNDS", "8"))
MB = 1 << 20


def client_of(server, instance):
    endpoint = cetcd(server, "get", instance, "-o", "json")["Endpoint"]
    return Client(endpoint, credentials_of(Sdk(server), instance, server.home / instance))


def test_quarantine_keeps_no_reserved_space(own_server, version):
    server = own_server
    instance = create(server, version, "shop")
    with blocked_storage(server, instance):
        cetcd(server, "delete", instance)
        files = Path(deleted(server, instance)["QuarantinedIn"]).rglob("*")
        assert sum(file.stat().st_blocks * 512 for file in files) < 5 * MB
    assert restored_value(server, instance, "k") == "v"


def test_rounds_of_deleted_instances_never_harm_a_neighbour(version):
    with server_with_mount("500m", settings=DEFAULTS) as (server, disk):
        live = create(server, version, "live")
        members = member_processes(server, live)
        created = refused = 0
        with client_of(server, live) as neighbour:
            for number in range(ROUNDS):
                command = [BINARY, "create", "tenant", "--size=1", f"--version={version}", "--yes"]
                done = subprocess.run(command, env=environment_of(server), capture_output=True, text=True, check=False)
                if done.returncode:
                    refused += 1
                    cetcd(server, *re.search(r"`cetcd (snapshot delete etcd-\w+ --all)`", done.stderr)[1].split(), "--yes")
                else:
                    created += 1
                    with client_of(server, done.stdout.strip()) as tenant:
                        for key in range(20):
                            tenant.put(f"key/{key}", os.urandom(500_000).hex(), 30)
                    cetcd(server, "delete", done.stdout.strip())
                neighbour.put("round", str(number), 30)
                assert shutil.disk_usage(disk).free > 64 * MB

        print(f"{created} rounds were created, and {refused} were refused")
        assert created >= ROUNDS // 3
        assert member_processes(server, live) == members


def test_empty_instance_is_refused_on_a_small_disk_and_a_restore_is_not(version):
    with server_with_mount("1g", settings=NO_RATE_LIMIT) as (server, disk):
        create(server, version, "live")
        gone = create(server, version, "gone")
        cetcd(server, "delete", gone)
        leave_free(disk, 170 * MB)

        refusal = cetcd(server, "create", "third", "--size=1", f"--version={version}", code=3)
        assert "the running members need" in refusal and f"cetcd snapshot delete {gone} --all" in refusal
        cetcd(server, "restore", gone, "--at=latest", "--new=again", "--dry-run")


def test_archive_of_a_deleted_instance_gives_way_and_a_stopped_one_resumes(version, tmp_path):
    with server_with_mount("1g", settings=DEFAULTS) as (server, disk):
        live, gone = (Archived(server, version, tmp_path / name, name=name) for name in ("live", "gone"))
        with gone.client() as client:
            for _ in range(60):
                client.put("key", os.urandom(500_000).hex())
        gone.put("k", "v")
        cetcd(server, "delete", gone.id)

        leave_free(disk, 100 * MB)
        with live.client() as client:
            revision = client.put("key", "on the small disk")
        until("an event says so", lambda: f"the archive of the deleted instance {gone.id}" in cetcd(server, "events", "live"), 90, 1)
        until("the space is free", lambda: shutil.disk_usage(disk).free > 120 * MB, 90, 1)

        leave_free(disk, 800 * MB)
        archive.archived(server, live.id, revision)
        assert restored_value(server, gone.id, "k") == "v"


def test_default_archive_leaves_room_for_the_snapshots(version):
    with server_with_mount("800m", settings=DEFAULTS, make=lambda settings: ShiftedServer(24 * HOUR, settings)) as (server, _):
        shop = Instance(server, version, "shop")
        for hour in range(12):
            shop.overwrite(160, 100_000, keys=10)
            assert shop.next_snapshot()["State"] == "done", f"no snapshot in hour {hour}"


def test_default_archive_does_not_fill_the_quota_of_a_fast_writer(version):
    with Server(DEFAULTS) as server:
        instance = cetcd(server.start(), "create", "shop", "--size=1", "--disk-size=1", f"--version={version}").strip()
        value = os.urandom(500_000).hex()
        with client_of(server, instance) as client:
            for _ in range(500):
                client.put("key", value, 30)
        assert "NOSPACE" not in output_of(server, "events", instance)
