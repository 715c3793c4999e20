"""All members of a cluster at once: killed, alone or with all else, or given other data. Clients are without it until enough of
them serve."""

import time

import pytest
from support.clients import Sdk
from support.etcd import Client
from support.figures import recovered, target
from support.life import quiet
from support.members import made, member_processes, settled
from support.waiting import until
from test_backups import one, restored, taken


def first_put(endpoint, certificates, begun):
    """Seconds from `begun` until a client has written a key."""
    with Client(endpoint, certificates) as client:
        until("a put is acknowledged", lambda: client.answers(0.2) and client.put("after", "all"), 60, 0.01)
    return time.monotonic() - begun


@pytest.mark.e2e
@pytest.mark.timeout(300)
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.variant
def test_a_cluster_whose_members_all_end_or_are_restored_takes_writes_again_within_seconds(own_server, version, tmp_path, size):
    server, api = own_server, Sdk(own_server)
    instance, etcd, certificates = made(server, version, tmp_path, size)
    quiet(api, instance)
    with Client(etcd["Endpoint"], certificates) as client:
        for number in range(5):
            client.put(f"key/{number}", "value")
    begun = time.monotonic()
    for process in member_processes(server, instance).values():
        process.kill()
    killed = first_put(etcd["Endpoint"], certificates, begun)
    recovered(f"all {size} members are killed", "a write is acknowledged", killed, killed)
    begun = time.monotonic()
    for process in server.processes():
        process.kill()
    server.process.wait()
    server.start()
    rebooted = first_put(etcd["Endpoint"], certificates, begun)
    recovered(f"simulated reboot: all processes are killed and `cetcd serve` restarts, {size} members", "a write is acknowledged", rebooted, rebooted)
    taken(api, instance, "small")
    begun = time.monotonic()
    restored(api, {"InstanceId": instance, "SnapshotName": "small"})
    replaced = first_put(etcd["Endpoint"], certificates, begun)
    recovered(f"a small snapshot is restored in place, {size} members", "a write is acknowledged", replaced, replaced)
    settled(server, instance, certificates, version, [n % 3 + 1 for n in range(size)])
    print(f"{size} members: killed {killed:.2f} s, rebooted {rebooted:.2f} s, restored {replaced:.2f} s")
    target(f"all {size} members are killed", killed, 4)
    target(f"a reboot with {size} members", rebooted, 5)
    target(f"a restore with {size} members", replaced, 4 if size == 3 else 5)
