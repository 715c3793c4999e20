"""Measures the longest stall of clients while cetcd defragments an attached cluster, beside `etcdctl defrag --cluster`."""

import argparse
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from support.changes import window_in
from support.figures import _markdown
from support.life import DEFAULT_POLICY
from support.programs import prepared
from support.waiting import until

from . import machine
from .by_hand import PATIENCE, Etcd, PlainCluster
from .options import number, parse_with_common_options, publish
from .report import format_seconds
from .site import Site

LIVE_VALUE_BYTES, GARBAGE_VALUE_BYTES = 1000, 100_000


@dataclass(frozen=True)
class Round:
    longest_stall: float
    failed_puts: int
    seconds: float


def write_megabytes(etcd: Etcd, prefix: str, megabytes: int, value_bytes: int) -> None:
    drawn = random.Random(0)
    for part in range(megabytes):
        keys = (f"{prefix}{part:05}/{key:04}" for key in range(1_000_000 // value_bytes))
        etcd.fill({key: drawn.randbytes(value_bytes // 2).hex() for key in keys})


def file_sizes(cluster: PlainCluster) -> list[int]:
    """Looking at the files does not disturb the members."""
    return [(cluster.folder / f"node-{number}/member/snap/db").stat().st_size for number in cluster.processes]


def save_fragmented(site: Site, megabytes: int, snapshot: Path) -> None:
    """Saves a database of which more than half is free, which is above cetcd's threshold. A snapshot keeps the free pages."""
    with site.sample:
        cluster = site.plain_cluster()
        cluster.create(1)
        etcd = cluster.etcd()
        write_megabytes(etcd, "/live/", megabytes, LIVE_VALUE_BYTES)
        write_megabytes(etcd, "/garbage/", max(file_sizes(cluster)) * 13 // 10_000_000, GARBAGE_VALUE_BYTES)
        etcd.ctl("del", "--prefix", "/garbage/")
        etcd.ctl("compact", "--physical", etcd.revision())
        etcd.ctl("snapshot", "save", snapshot)


def start_fragmented(site: Site, snapshot: Path) -> PlainCluster:
    cluster = site.plain_cluster()
    cluster.restore(snapshot)
    etcd = cluster.etcd()

    def is_mostly_free() -> bool:
        # etcd counts the free pages when it commits.
        etcd.ctl("put", "/commit", "")
        members = [member["Status"] for member in etcd.json("endpoint", "status", "--cluster")]
        return all(2 * member["dbSizeInUse"] < member["dbSize"] for member in members)

    until("the databases are mostly free", is_mostly_free, 300, 1)
    # Otherwise the kernel would write the restored files during the round.
    os.sync()
    return cluster


def while_writing(cluster: PlainCluster, defragment: Callable[[Callable[[], bool]], object]) -> Round:
    """Runs `defragment` under the clients. It gets a function that tells whether every database has shrunk."""
    before = file_sizes(cluster)

    def has_shrunk() -> bool:
        return all(now < 0.75 * earlier for now, earlier in zip(file_sizes(cluster), before, strict=True))

    command = [prepared("go-clients"), "stalls", ",".join(cluster.urls), *cluster.etcd().files()]
    machine.await_quiet(60)
    # The clients stop when their standard input closes.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as clients:
        assert clients.stdout.readline() == "connected\n", "the Go clients did not connect"
        began = time.monotonic()
        defragment(has_shrunk)
        cluster.etcd().ctl("endpoint", "health", "--cluster")
        seconds = time.monotonic() - began
        seen = json.loads(clients.communicate()[0])
    assert has_shrunk(), f"the databases had {before} bytes, and have {file_sizes(cluster)}"
    return Round(seen["longest_stall_seconds"], len(seen["failed_puts"]), seconds)


def by_hand(cluster: PlainCluster) -> Round:
    return while_writing(cluster, lambda _: cluster.etcd().ctl("defrag", "--cluster"))


def by_cetcd(site: Site, cluster: PlainCluster) -> Round:
    name = site.name("attached")
    site.cetcd("attach", name, "--endpoints", ",".join(cluster.urls), *cluster.pki.flags(), "--no-archive")
    (instance,) = site.instances()
    site.call("DeleteEtcdSnapshotPolicy", InstanceId=instance, SnapshotPolicyName=DEFAULT_POLICY)

    def is_backed_up() -> bool:
        return {one["ProofState"] for one in site.call("DescribeEtcdBackups", InstanceId=instance)["Backups"]} == {"passed"}

    def consent_and_wait(has_shrunk: Callable[[], bool]) -> None:
        def is_done() -> bool:
            stops = site.call("DescribeEtcdEvents", InstanceId=instance, Filters=[{"Name": "type", "Values": ["UpkeepStopped"]}])
            assert not stops["TotalCount"], f"cetcd gave up: {stops}"
            return has_shrunk()

        site.cetcd("settings", name, "--auto-defrag", "on", "--window", window_in(-1))
        until("cetcd has defragmented every member", is_done, PATIENCE, 1)

    until("the first snapshot is tested", is_backed_up, PATIENCE, 1)
    os.sync()
    seen = while_writing(cluster, consent_and_wait)
    site.server.delete_everything()
    return seen


def table(ours: list[Round], theirs: list[Round], megabytes: int) -> str:
    our_stalls, their_stalls = ([one.longest_stall for one in rounds] for rounds in (ours, theirs))
    stall = f"longest stall of 24 Go clients while 3 attached members with {megabytes} MB are defragmented, median of {len(ours)}"
    ratio = statistics.median(our_stalls) / statistics.median(their_stalls)
    rows = [
        ("measured", "cetcd", "etcdctl defrag --cluster", "ratio"),
        (stall, format_seconds(our_stalls), format_seconds(their_stalls), f"{ratio:.2f}"),
        ("failed puts in all rounds", *(str(sum(one.failed_puts for one in rounds)) for rounds in (ours, theirs)), ""),
        ("duration", *(format_seconds([one.seconds for one in rounds]) for rounds in (ours, theirs)), ""),
    ]
    return "\n".join(_markdown(rows))


def main(arguments: list[str]) -> None:
    epilog = "A run without options replaces the table in bench/README.md."
    parser = argparse.ArgumentParser(prog="scripts/bench-upkeep", description=__doc__, epilog=epilog, allow_abbrev=False)
    parser.add_argument("--megabytes", type=lambda text: number(text, 100, 2000), default=500, help="live data (default: %(default)s)")
    parser.add_argument("--rounds", type=lambda text: number(text, 1, 20), default=3, help="rounds of each side (default: %(default)s)")
    options = parse_with_common_options(parser, arguments)
    machine.prepare_process()

    ours, theirs = [], []
    with Site(options.etcd, {}) as site:
        site.start()
        snapshot = Path(site.enter_context(tempfile.TemporaryDirectory(prefix="cetcd-bench-"))) / "fragmented.db"
        save_fragmented(site, options.megabytes, snapshot)

        def measure(defragment: Callable[[PlainCluster], Round]) -> Round:
            with site.sample:
                cluster = start_fragmented(site, snapshot)
                seen = defragment(cluster)
                keys = cluster.etcd().json("get", "--prefix", "/live/", "--limit=1")["count"]
            assert keys == options.megabytes * 1_000_000 // LIVE_VALUE_BYTES, f"{keys} keys are left"
            return seen

        for round_number in range(1, options.rounds + 1):
            ours.append(measure(lambda cluster: by_cetcd(site, cluster)))
            theirs.append(measure(by_hand))
            print(f"round {round_number}: cetcd {ours[-1]}, by hand {theirs[-1]}", file=sys.stderr)
    publish(table(ours, theirs, options.megabytes), options)


if __name__ == "__main__":
    main(sys.argv[1:])
