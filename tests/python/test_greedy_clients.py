"""Clients of one address that ask too much of the API, without a signature: no other client waits for them."""

import http.client
import multiprocessing
import resource
import socket
import statistics
import time
from contextlib import contextmanager

import pytest
from support.server import Server

OTHER, GREEDY, PROXY = "127.0.0.2", "127.0.0.3", "127.0.0.4"
DELAY = 0.1  # seconds that a request may take longer while they are at work
BODY = 10_000_000


def connect(port, source, proxied):
    """From `source`, or through a proxy that tells the API so, as HAProxy's `send-proxy` does."""
    connection = socket.create_connection(("127.0.0.1", port), 10, source_address=(PROXY if proxied else source, 0))
    if proxied:
        connection.sendall(f"PROXY TCP4 {source} 127.0.0.1 40000 {port}\r\n".encode())
    return connection


class Connection(http.client.HTTPConnection):
    def __init__(self, port, proxied):
        super().__init__("127.0.0.1", port, timeout=60)
        self.proxied = proxied

    def connect(self):
        self.sock = connect(self.port, OTHER, self.proxied)


def idle(port, proxied, ready):
    """2,000 connections that say nothing, opened again as they are closed."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    connections = [connect(port, GREEDY, proxied) for _ in range(2000)]
    ready.set()
    while True:
        for place, connection in enumerate(connections):
            connection.setblocking(False)
            try:
                if connection.recv(1) == b"":
                    raise ConnectionResetError
            except BlockingIOError:
                continue
            except OSError:
                connection.close()
                connections[place] = connect(port, GREEDY, proxied)
        time.sleep(0.05)


def slow(port, proxied, ready):
    """200 requests whose head comes byte by byte."""
    head = b"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n" + b"X-Padding: " + b"x" * 4000
    connections = {}
    while True:
        for place in range(200):
            try:
                connection, sent = connections.get(place) or (connect(port, GREEDY, proxied), 0)
                connection.sendall(head[sent:sent + 1])
                connections[place] = (connection, sent + 1)
            except OSError:
                connections.pop(place, None)
        ready.set()
        time.sleep(0.1)


def large(port, proxied, ready):
    """20 requests with a body of ten megabytes, of which the last byte does not come."""
    head = f"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {BODY}\r\n\r\n".encode()
    connections = []
    while True:
        while len(connections) < 20:
            connection = connect(port, GREEDY, proxied)
            connections.append(connection)
            try:
                connection.settimeout(0.5)
                connection.sendall(head + b"x" * (BODY - 1))
            except OSError:
                pass  # refused, or not read any further
        ready.set()
        time.sleep(0.5)
        for connection in connections[:5]:
            connection.close()
        del connections[:5]


@contextmanager
def at_work(attack, port, proxied):
    context = multiprocessing.get_context("fork")
    ready = context.Event()
    process = context.Process(target=attack, args=(port, proxied, ready), daemon=True)
    process.start()
    try:
        assert ready.wait(60), f"{attack.__name__} does not begin"
        yield
        assert process.is_alive(), f"{attack.__name__} ended"
    finally:
        process.kill()
        process.join()


def latencies(raw, seconds):
    """Of signed requests, each on a connection of its own."""
    taken, end = [], time.monotonic() + seconds
    while time.monotonic() < end:
        begun = time.monotonic()
        answer = raw.call("DescribeEtcdInstances")
        taken.append(time.monotonic() - begun)
        assert answer.code is None, answer.raw
        raw.close()
    return taken


@pytest.fixture
def usual_limit():
    """Processes that are started may have as few files open as most systems allow at first."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, hard))
    yield
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


@pytest.mark.e2e
@pytest.mark.alone
@pytest.mark.parametrize("proxied", [False, True], ids=["directly", "by_proxy"])
def test_idle_slow_and_large_clients_of_one_address_delay_no_other(proxied, usual_limit, e2e):
    if not e2e:
        pytest.skip("half a minute of measuring: in the long form only")
    with Server({"CETCD_TRUSTED_PROXIES": PROXY, "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}) as server:
        server.start()
        raw = server.raw()
        raw.connection = Connection(server.port, proxied)
        usual = statistics.median(latencies(raw, 1))
        for attack in (slow, large, idle):
            with at_work(attack, server.port, proxied):
                taken = latencies(raw, 10)
            print(f"{attack.__name__}: {len(taken)} requests, usually {usual * 1000:.1f} ms, at most {max(taken) * 1000:.1f} ms")
            assert max(taken) <= usual + DELAY, attack.__name__
