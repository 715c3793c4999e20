"""Lets hours or years pass for a running `serve`.

etcd keeps the real time, so a test starts in the past and ends at the present. The monotonic clock is not shifted, because
every timeout would fire. Timers therefore keep their real length.
"""

import ctypes
import math
import mmap
import struct
import subprocess
import time
from pathlib import Path

from .command import cetcd
from .server import NO_RATE_LIMIT, Server
from .store import add_running_time

HOUR = 3600
DAY = 24 * HOUR


class ShiftedClock:
    """The clock of the processes that have `environment`. It starts `behind` seconds in the past."""

    def __init__(self, folder, behind):
        library = folder / "shifted_clock.so"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_suffix(".c")], check=True)
        offsets = folder / "clock-offsets"
        offsets.write_bytes(bytes(8))
        with offsets.open("r+b") as file:
            self._shared = ctypes.c_int64.from_buffer(mmap.mmap(file.fileno(), 8))
        self.environment = {"LD_PRELOAD": str(library), "SHIFTED_CLOCK": str(offsets)}
        self.behind = behind
        self.passed = 0
        self.advance(0)

    def advance(self, seconds):
        """Lets time pass: the wall clock and the uptime move together."""
        self.passed += seconds
        self.set_forward(seconds)

    def advance_to(self, moment):
        """Lets time pass until `moment`, unless it has passed."""
        self.advance(max(0, math.ceil(moment.timestamp() - time.time() + self.behind)))

    def add_uptime(self, seconds):
        self.passed += seconds
        self.set_forward(0)

    def set_forward(self, seconds):
        """Sets only the wall clock, as `date --set` does."""
        self.behind -= seconds
        # One store, so that no reader sees only one of the new offsets.
        (self._shared.value,) = struct.unpack("q", struct.pack("ii", -self.behind, self.passed))


class ShiftedServer(Server):
    """A server on a shifted clock. Requests must be signed with that clock, so send them with `cetcd`."""

    def __init__(self, behind, settings=None):
        super().__init__({**NO_RATE_LIMIT, **(settings or {})})
        self.clock = ShiftedClock(self.home, behind)
        self.settings.update(self.clock.environment)

    def cetcd(self, *arguments, **options):
        return cetcd(self, *arguments, **options, **self.clock.environment)

    def run_for(self, seconds):
        """Lets time pass as if the service had run all along. It is restarted for that."""
        self.kill()
        self.clock.advance(seconds)
        add_running_time(self, seconds)
        self.start()

    def end(self):
        # The clean-up signs its requests with the real time.
        self.clock.set_forward(self.clock.behind)
        super().end()
