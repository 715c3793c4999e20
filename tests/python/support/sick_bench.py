"""Compares cetcd with three members behind HAProxy while the leader's disk is slow. `scripts/bench-sick` runs it."""

import contextlib
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import grpc

from support.by_hand import ByHand
from support.etcd import Client
from support.members import client_url, made, member_processes
from support.server import Server, free_port
from support.sick import program, slow_disk
from support.waiting import until

DELAY_MILLIS = 200
# Writes count from this time after the fault began, and until the second.
SETTLED_SECONDS = 120
TOTAL_SECONDS = 150
WRITERS = 3
PAUSE_SECONDS = 0.05
TARGET = 0.2


class Writer(threading.Thread):
    """Writes over one connection, and records the start and the duration of each write."""

    def __init__(self, url: str, certificates: Path | None) -> None:
        super().__init__()
        self.client = Client(url, certificates)
        self.client.put("sick", "first")
        self.writes: list[tuple[float, float]] = []
        self.failures = 0
        self.over = threading.Event()

    def run(self) -> None:
        with self.client:
            while not self.over.wait(PAUSE_SECONDS):
                begun = time.monotonic()
                try:
                    self.client.put("sick", "value", timeout=15)
                except grpc.RpcError:
                    self.failures += 1
                else:
                    self.writes.append((begun, time.monotonic() - begun))


@contextlib.contextmanager
def writing(url: str, certificates: Path | None) -> Iterator[list[Writer]]:
    writers = [Writer(url, certificates) for _ in range(WRITERS)]
    for writer in writers:
        writer.start()
    try:
        yield writers
    finally:
        for writer in writers:
            writer.over.set()
            writer.join()


@contextlib.contextmanager
def haproxy(directory: Path, members: list[str]) -> Iterator[str]:
    """Balances by connections and checks etcd's /health. Yields its URL."""
    url = f"http://127.0.0.1:{free_port()}"
    servers = "".join(f"  server m{place} {member.removeprefix('http://')} check\n" for place, member in enumerate(members))
    config = directory / "haproxy.cfg"
    config.write_text(
        "defaults\n  mode tcp\n  timeout connect 1s\n  timeout client 1h\n  timeout server 1h\n"
        f"listen etcd\n  bind {url.removeprefix('http://')}\n  balance leastconn\n  option httpchk GET /health\n{servers}"
    )
    with subprocess.Popen([program("haproxy"), "-db", "-q", "-f", config]) as process:
        try:
            with Client(url, None) as client:
                until("HAProxy serves", client.answers)
            yield url
        finally:
            process.kill()


def median_ms(writers: list[Writer], since: float, before: float) -> float:
    return 1000 * statistics.median(took for writer in writers for begun, took in writer.writes if since <= begun < before)


def leads(url: str, certificates: Path | None) -> bool:
    with Client(url, certificates) as client:
        status = client.status()
    return bool(status["leader"] == status["member"])


def main(version: str) -> int:
    """Runs both at the same time, so that they share the machine's noise."""
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        server = stack.enter_context(Server()).start()
        instance, etcd, certificates = made(server, version, directory)
        our_leader = next(one for one in member_processes(server, instance).values() if leads(client_url(one), certificates))

        by_hand = stack.enter_context(ByHand(directory / "by-hand", version))
        their_leader = next(process for process, url in zip(by_hand.processes, by_hand.urls(), strict=True) if leads(url, None))
        balancer = stack.enter_context(haproxy(directory, by_hand.urls()))

        with writing(etcd["Endpoint"], certificates) as ours, writing(balancer, None) as theirs:
            time.sleep(10)
            begun = time.monotonic()
            with slow_disk(our_leader.pid, DELAY_MILLIS), slow_disk(their_leader.pid, DELAY_MILLIS):
                time.sleep(TOTAL_SECONDS)

    print("| | Median write before | From two minutes on | Slowest client's median | Failed writes |\n|---|---|---|---|---|")
    settled = (begun + SETTLED_SECONDS, begun + TOTAL_SECONDS)
    for name, writers in (("cetcd", ours), ("HAProxy", theirs)):
        slowest = max(median_ms([writer], *settled) for writer in writers)
        figures = (median_ms(writers, 0, begun), median_ms(writers, *settled), slowest)
        print(f"| {name} | {' | '.join(f'{figure:.1f} ms' for figure in figures)} | {sum(one.failures for one in writers)} |")

    ratio = median_ms(ours, *settled) / median_ms(theirs, *settled)
    print(f"\nRatio: {ratio:.3f}. The target is {TARGET} or less, with no failed write.")
    return int(ratio > TARGET or any(writer.failures for writer in ours))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
