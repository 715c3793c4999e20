"""Less processor time for the same work, where several tests and their members share a machine.

See docs/design/build-and-tests.md#tests-that-share-a-machine.
Tests that hold a time against a limit run without workers, and so without this.
"""

import contextlib
import os
from pathlib import Path

TIMER_SLACK_NANOSECONDS = 1_000_000


def share_the_machine():
    """Applies to this process and to all that it starts. Call it in the main thread, before there are others."""
    # Each time that a Go program wakes up, its other threads look for work too.
    os.environ.setdefault("GOMAXPROCS", "1")
    # It also watches itself with sleeps of 20 µs, hundreds a second in an idle member. Linux lets timers end a little late.
    with contextlib.suppress(OSError):
        Path("/proc/self/timerslack_ns").write_text(str(TIMER_SLACK_NANOSECONDS))
