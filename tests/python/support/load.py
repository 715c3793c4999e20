"""Clients with source addresses of their own, and requests that etcd logs as slow."""

import contextlib
import socket
import socketserver
import threading

from .command import cetcd
from .etcd import Client, _field, _int_field

LARGE = "/large/table/"


def _copy(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def client_at(address, url, certificates):
    """A client that connects from `address`. gRPC cannot choose its source, so a relay on the endpoint's IP address does."""
    host, port = url.split("://")[1].rsplit(":", 1)

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection((host, int(port)), source_address=(address, 0)) as endpoint:
                for end in (endpoint, self.request):
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=_copy, args=(self.request, endpoint), daemon=True).start()
                _copy(endpoint, self.request)

    with socketserver.ThreadingTCPServer((host, 0), Relay) as relay:
        threading.Thread(target=relay.serve_forever, args=(0.05,), daemon=True).start()
        try:
            with Client(f"https://{host}:{relay.server_address[1]}", certificates) as client:
                yield client
        finally:
            relay.shutdown()


def fill(client, prefix, count, value=""):
    """Writes `count` keys, and returns the revision."""
    txn = client.channel.unary_unary("/etcdserverpb.KV/Txn")
    for first in range(0, count, 100):
        puts = (_field(1, f"{prefix}{number:06}".encode()) + _field(2, value.encode()) for number in range(first, min(first + 100, count)))
        txn(b"".join(_field(2, _field(2, put)) for put in puts), timeout=30)
    return client.status()["revision"]


def read_until_logged(server, instance, client):
    """Sorts the keys below LARGE by value, with more reads at once until etcd logs their address. Returns the slow groups."""
    sorted_by_value = _int_field(3, 2000) + _int_field(5, 1) + _int_field(6, 4)
    request = _field(1, LARGE.encode()) + _field(2, LARGE[:-1].encode() + b"0") + sorted_by_value
    read = client.channel.unary_unary("/etcdserverpb.KV/Range")
    for at_once in (16, 32, 64, 128, 256):
        for call in [read.future(request, timeout=120) for _ in range(at_once)]:
            call.result()
        groups = cetcd(server, "slow", instance, "--output", "json")["Groups"]
        if any(group["Operation"] == "Range" and group["Prefix"] == LARGE and group["MaxMilliseconds"] > 400 for group in groups):
            return groups
    raise AssertionError(f"etcd logged no read that took over 400 ms: {groups}")
