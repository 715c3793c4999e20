"""Describes the machine, and measures how busy its cores are."""

import os
import re
import signal
import time
from pathlib import Path

QUIET_CORES = 0.35
# Long enough for the rate limit to admit the requests of the next sample.
QUIET_SECONDS = 0.1


def prepare_process() -> None:
    """Keeps requests away from proxies, and makes SIGTERM clean up as Ctrl-C does."""
    os.environ["NO_PROXY"] = os.environ["no_proxy"] = "127.0.0.0/8,127.0.0.1,localhost"
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def busy_seconds() -> float:
    """The CPU time that all programs have used on the cores that this process may use."""
    ours = {f"cpu{core}" for core in os.sched_getaffinity(0)}
    ticks = 0
    for name, *fields in map(str.split, Path("/proc/stat").read_text().splitlines()):
        if name in ours:
            user, nice, system, _idle, _iowait, irq, softirq = map(int, fields[:7])
            ticks += user + nice + system + irq + softirq
    return ticks / os.sysconf("SC_CLK_TCK")


def await_quiet(seconds: float) -> bool:
    """Waits for the end of background work, such as indexing. Returns False if the cores stay busy."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        before = busy_seconds()
        time.sleep(QUIET_SECONDS)
        if busy_seconds() - before < QUIET_CORES * QUIET_SECONDS:
            return True
    return False


def describe(version: str) -> str:
    processor = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    name = processor[1] if processor else os.uname().machine
    gibibytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE") / 2**30
    return f"Machine: {len(os.sched_getaffinity(0))} cores ({name}), {gibibytes:.1f} GiB of memory, etcd {version}."
