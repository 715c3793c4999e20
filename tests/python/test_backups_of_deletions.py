"""One request to delete an instance leaves every acknowledged write, for a limited time."""

import itertools
import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.deletions import blocked_storage, create, deleted, final_snapshots, restored_value
from support.etcd import Client
from support.life import wait_until_gone
from support.members import client_url, made, member_processes, wipe
from support.server import NO_RATE_LIMIT, needs_own_members, server_fixture
from support.shifted_clock import HOUR, ShiftedServer
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(300)]
server = server_fixture(NO_RATE_LIMIT, scope="module")
DAY = 24 * HOUR


def write_until_refused(client):
    """Returns the last number that was acknowledged."""
    for number in itertools.count(1):
        try:
            client.put("counter", str(number))
        except grpc.RpcError:
            return number - 1


def test_script_deletes_and_the_printed_restore_has_the_key(server, version):
    instance = create(server, version, "shop")
    printed = output_of(server, "delete", "shop")

    (final,) = final_snapshots(server, instance)
    assert (final["KeptFor"], final["KeptUntil"]) == ("deletion", deleted(server, instance)["KeptUntil"])
    cetcd(server, *re.search(r"cetcd (restore .* --new) NAME\s*$", printed)[1].split(), "again")
    assert cetcd(server, "kv", "get", "again", "k") == "v"

    assert "still exists" in cetcd(server, "snapshot", "delete", "again", "--all", code=3)
    cetcd(server, "snapshot", "delete", "shop", "--all")
    until("nothing is left", lambda: not deleted(server, instance))
    assert not [path for path in (server.data_dir / "backups" / instance).rglob("*") if path.is_file()]


@pytest.mark.variant
@pytest.mark.parametrize("flag", ["--no-final-snapshot", "--discard-data"])
def test_giving_up_the_data_keeps_nothing_new(server, version, flag):
    instance = create(server, version, f"given-up{flag}")
    cetcd(server, "snapshot", "create", instance, "earlier")
    cetcd(server, "delete", instance, flag)
    assert not final_snapshots(server, instance) and deleted(server, instance)["KeptUntil"] is None


@pytest.mark.variant
@pytest.mark.parametrize(("through", "named"), [("endpoint", False), ("endpoint", True), ("member", False)])
def test_busy_writer_loses_no_acknowledged_write(server, version, tmp_path, through, named):
    api = Sdk(server)
    instance, etcd, certificates = made(server, version, tmp_path, name=f"busy-{through}-{named}")
    url = etcd["Endpoint"] if through == "endpoint" else client_url(next(iter(member_processes(server, instance).values())))
    with Client(url, certificates) as client, ThreadPoolExecutor() as pool:
        client.put("counter", "0")
        writer = pool.submit(write_until_refused, client)
        if named:
            cetcd(server, "delete", instance, "--final-snapshot")
        else:
            api.extension("DeleteEtcdInstance", {"InstanceId": instance})
        wait_until_gone(api, instance, 120)

    assert writer.result() > 0
    assert int(restored_value(server, instance, "counter")) >= writer.result()
    assert {one["KeptUntil"] is None for one in final_snapshots(server, instance)} == {named}
    assert deleted(server, instance)["QuarantinedIn"] is None


@pytest.mark.variant
def test_empty_instance_needs_one_snapshot(server, version):
    instance = cetcd(server, "create", "empty", "--size", "1", "--version", version).strip()
    cetcd(server, "delete", instance)
    assert len(final_snapshots(server, instance)) == 1 and deleted(server, instance)["QuarantinedIn"] is None


@pytest.mark.variant
def test_deletion_survives_a_crash_of_everything(own_server, version):
    server = own_server
    instance = create(server, version, "shop", 3)
    members = member_processes(server, instance).values()
    for member in members:
        os.kill(member.pid, signal.SIGSTOP)
    cetcd(server, "delete", instance, "--no-wait")
    server.kill()
    for member in members:
        os.kill(member.pid, signal.SIGKILL)

    server.start()
    wait_until_gone(Sdk(server), instance, 120)
    assert restored_value(server, instance, "k") == "v"


@pytest.mark.variant
def test_survivor_of_a_lost_quorum_becomes_the_last_snapshot(server, version):
    instance = create(server, version, "down", 3)
    _, *lost = member_processes(server, instance).values()
    for process in lost:
        os.kill(process.pid, signal.SIGSTOP)
    for process in lost:
        wipe(process)
        os.kill(process.pid, signal.SIGKILL)

    printed = output_of(server, "delete", instance)
    assert "--accept-loss" not in printed
    assert restored_value(server, instance, "k") == "v"
    cetcd(server, "snapshot", "delete", instance, "--all")
    until("the data is removed", lambda: not (server.data_dir / "runtime/aside" / instance).exists() and not deleted(server, instance))


@pytest.mark.variant
def test_only_what_was_kept_automatically_expires(version):
    with ShiftedServer(10 * DAY) as server:
        server.start()
        saved, asked, blocked = (server.cetcd("create", name, "--size", "1", "--version", version).strip() for name in "abc")
        server.cetcd("delete", saved)
        server.cetcd("delete", asked, "--final-snapshot")

        def kept():
            return {one["InstanceId"]: one for one in server.cetcd("list", "--deleted", "-o", "json") if one["KeptUntil"]}

        with blocked_storage(server, blocked):
            server.cetcd("delete", blocked)
            place = Path(kept()[blocked]["QuarantinedIn"])
            assert "the final snapshot failed" in kept()[blocked]["QuarantineMsg"]
            server.run_for(6 * DAY)
            # The creation takes longer than a pass of every loop.
            server.cetcd("create", "later", "--size", "1", "--version", version)
            assert set(kept()) == {saved, blocked} and place.exists()

            server.run_for(2 * DAY)
            until("both have expired", lambda: not kept() and not place.exists(), 60)
        assert "final-" in server.cetcd("snapshot", "list", asked)
