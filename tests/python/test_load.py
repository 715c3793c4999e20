"""Finding the clients, keys and requests that load a cluster."""

import contextlib

from support.command import cetcd, output_of
from support.etcd import Client, _field
from support.load import LARGE, client_at, fill, read_until_logged
from support.members import made
from support.server import needs_own_members

WRITER, READER = "127.0.1.101", "127.0.1.102"


@needs_own_members
def test_each_heavy_client_is_first_among_twenty_quiet_ones(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path, 1)

    def top(*words):
        return cetcd(own_server, "top", instance, *words, "--limit", "100", "--output", "json")

    with Client(etcd["Endpoint"], certificates) as client:
        fill(client, LARGE, 30_000)
    assert "cetcd archive enable" in cetcd(own_server, "top", instance, "--keys", code=3)
    cetcd(own_server, "archive", "enable", instance)
    with contextlib.ExitStack() as stack:
        addresses = [WRITER, READER, *(f"127.0.1.{number}" for number in range(1, 21))]
        writer, reader, *quiet = (stack.enter_context(client_at(address, etcd["Endpoint"], certificates)) for address in addresses)
        for number, client in enumerate(quiet):
            client.put(f"/quiet/{number}/key", "1")
        for number in range(100):
            writer.put(f"/app/hot/{number % 10}", "x" * 20_000)
        clients = top("--clients", "--sort", "in")["Clients"]
        assert clients[0]["Address"] == WRITER

        slowest = read_until_logged(own_server, instance, reader)[0]
        assert (slowest["Operation"], slowest["Prefix"], slowest["Clients"][0]["Address"]) == ("Range", LARGE, READER)
        assert slowest["MaxResponseBytes"] > 2000 * len(LARGE)
        clients = top("--clients", "--sort", "out")["Clients"]
        assert clients[0]["Address"] == READER
        assert {(address, 1) for address in addresses} <= {(client["Address"], client["Connections"]) for client in clients}
        assert READER in cetcd(own_server, "top", instance, "--clients")

    prefixes = top("--keys", "--since", "1h")["Prefixes"]
    assert (prefixes[0], len(prefixes)) == ({"Name": "/app/hot/", "Puts": 100, "Deletes": 0, "Bytes": 100 * 20_010}, 21)
    hottest = top("--keys", "--since", "1h")["Keys"][:10]
    assert [(key["Name"], key["Puts"]) for key in hottest] == [(f"/app/hot/{number}", 10) for number in range(10)]
    assert "/app/hot/7" in cetcd(own_server, "top", instance, "--keys")
    # The endpoint remembers closed connections.
    table = output_of(own_server, "slow", instance)
    assert READER in table
    assert "Fast reads are not visible" in table
    assert "streamed reads" in table
    # A socket file would outlast the endpoint, and break copies of the data directory.
    assert not [path for path in (own_server.data_dir / "runtime" / "endpoint").iterdir() if path.is_socket()]
    assert READER not in own_server.get("/metrics")[1]


def test_each_slow_read_counts_once(own_server, version, tmp_path):
    instance, etcd, certificates = made(own_server, version, tmp_path, 1)
    with Client(etcd["Endpoint"], certificates) as client:
        fill(client, LARGE, 25_000, "x" * 100)
        read = client.channel.unary_unary("/etcdserverpb.KV/Range")
        request = _field(1, LARGE.encode()) + _field(2, LARGE[:-1].encode() + b"0")
        for call in [read.future(request, timeout=120) for _ in range(48)]:
            call.result()
    # etcd writes this line once for each slow read, and a second one if the read took over 300 ms.
    log = cetcd(own_server, "logs", instance, "0", "--tail", "1000").splitlines()
    logged = sum("took too long" in line and "read-only range" in line and LARGE in line for line in log)
    groups = cetcd(own_server, "slow", instance, "--output", "json")["Groups"]
    assert sum(group["Count"] for group in groups if (group["Operation"], group["Prefix"]) == ("Range", LARGE)) == logged
