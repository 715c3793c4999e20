"""How many tests this machine can run at once."""

import contextlib
import math
import os
from pathlib import Path

MEMORY_PER_WORKER = 1536 * 2**20
# These keep a core busy, with a browser or a compressor. Other tests mostly wait.
BUSY_SUITES = ("test_console", "test_package", "test_night")


def _limit(*files):
    """The numbers in these files of a container's control group. Empty if it has no such limit."""
    with contextlib.suppress(OSError, ValueError):
        numbers = [int(word) for file in files for word in Path("/sys/fs/cgroup", file).read_text().split()]
        return numbers if min(numbers) > 0 else []
    return []


def cores():
    usable = len(os.sched_getaffinity(0))
    quota, period = _limit("cpu.max") or _limit("cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us") or (usable, 1)
    return min(usable, math.ceil(quota / period))


def memory():
    return min([os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"), *_limit("memory.max"), *_limit("memory/memory.limit_in_bytes")])


def workers(cores, memory, is_long=False):
    return max(1, min((1 if is_long else 2) * cores + 1, memory // MEMORY_PER_WORKER, 16))
