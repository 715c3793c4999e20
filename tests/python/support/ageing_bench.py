"""Measures whether a lock keeps its cost after a million clients have held it. `scripts/ageing` runs it."""

import sys
from pathlib import Path

from .ageing import Instance
from .etcd import _field, _int_field
from .life import DEFAULT_POLICY
from .server import version_to_test
from .shifted_clock import HOUR, ShiftedServer

MIB = 1 << 20
HOLDERS, EARLY_HOLDERS, HOLDERS_AN_HOUR = 1_000_000, 200_000, 5 * HOUR
LOCKS = 20
LEASE = 7
LIMIT = 1.5
# The test server's own value would multiply the member's memory.
SETTINGS = {"GOGC": "100"}


def cpu_seconds(pid):
    return sum(int(file.read_text().split()[0]) for file in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def resident_mib(pid):
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS:")) / 1024


def lock_milliseconds(instance, pid):
    """The member's median CPU time for taking the lock."""
    lock = instance.client.channel.unary_unary("/v3lockpb.Lock/Lock")
    times = []
    for _ in range(LOCKS):
        instance.client.grant(LEASE)
        before = cpu_seconds(pid)
        lock(_field(1, b"/lock") + _int_field(2, LEASE), timeout=60)
        times.append(cpu_seconds(pid) - before)
        instance.client.revoke(LEASE)
    return sorted(times)[LOCKS // 2] * 1000


def create(server):
    instance = Instance(server.start(), version_to_test(), "locks")
    # Restore tests leave nothing behind, and their certificates expire by etcd's real clock.
    instance.run("backup-policy modify", DEFAULT_POLICY, "--test-every", "0")
    return instance


def finish_hour(instance):
    snapshot = instance.next_snapshot()
    assert snapshot["State"] == "done", snapshot
    instance.observed()
    return snapshot


def locks():
    hours = -(-HOLDERS // HOLDERS_AN_HOUR)
    with ShiftedServer(hours * HOUR, SETTINGS) as server:
        instance = create(server)
        (member,) = server.processes("etcd")
        for _ in range(hours):
            instance.leave_lock_keys(HOLDERS_AN_HOUR)
            yield {
                "CPU time of a lock, ms": lock_milliseconds(instance, member.pid),
                "Member's memory, MiB": resident_mib(member.pid),
                "Snapshot, MiB": finish_hour(instance)["Size"] / MIB,
            }


def main():
    """Prints the peaks of the early hours and of all hours. Exits with 1 if a ratio exceeds the limit."""
    hours, early_hours = [], EARLY_HOLDERS // HOLDERS_AN_HOUR
    for figures in locks():
        hours.append(figures)
        print(f"hour {len(hours)}:", *(f"{value:.1f}" for value in figures.values()), file=sys.stderr)
    print(f"| Peak | First {early_hours} hours | All {len(hours)} hours | Ratio | Target |\n|---|---|---|---|---|")
    ratios = []
    for name in hours[0]:
        early = max(one[name] for one in hours[:early_hours])
        peak = max(one[name] for one in hours)
        ratios.append(peak / early)
        print(f"| {name} | {early:.1f} | {peak:.1f} | {peak / early:.2f} | ≤ {LIMIT} |")
    sys.exit(max(ratios) > LIMIT)


if __name__ == "__main__":
    main()
