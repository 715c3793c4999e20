"""Declares a job, and measures its ways in turns."""

import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pytest

from .machine import await_quiet, busy_seconds
from .site import Site

HAND, CLI, SDK, CONSOLE = WAYS = ("hand", "cli", "sdk", "console")
# A smaller difference from the baseline meets a target for a ratio.
NEGLIGIBLE_SECONDS = 0.2
# A job that keeps fewer cores busy spends its time waiting.
IDLE_CORES = 0.8
# By default, a way gets no further round once its rounds and their preparation took this long.
ROUNDS_SECONDS = 2.0


class NotOffered(Exception):
    """This way cannot do the job with this data."""


@dataclass
class Series:
    """The samples of one way."""

    seconds: list[float] = field(default_factory=list)
    cpu_seconds: float = 0.0
    # Whether a sample started while the cores were busy with something else.
    was_disturbed: bool = False
    failure: str | None = None

    def median(self) -> float:
        return statistics.median(self.seconds)

    def busy_cores(self) -> float | None:
        """None if the job is too short for the kernel's counters."""
        return self.cpu_seconds / sum(self.seconds) if self.median() >= NEGLIGIBLE_SECONDS else None

    def is_idle(self) -> bool:
        cores = self.busy_cores()
        return cores is not None and cores < IDLE_CORES


@dataclass(frozen=True)
class Target:
    text: str
    # Takes the seconds of the command and of the baseline.
    is_met: Callable[[float, float], bool]


def ratio(limit: float, negligible: float = NEGLIGIBLE_SECONDS) -> Target:
    return Target(f"at most {limit:g}", lambda ours, theirs: ours <= limit * theirs or ours - theirs < negligible)


def within(limit: float) -> Target:
    return Target(f"at most {limit:g} s", lambda ours, _: ours <= limit)


def longer_by(limit: float) -> Target:
    return Target(f"at most {limit:g} s more", lambda ours, theirs: ours - theirs <= limit)


# Runs the function, records its time as the sample, and returns its result.
Timed = Callable[[Callable[[], Any]], Any]


@dataclass(frozen=True)
class Job:
    name: str
    command: str
    # Prepares one sample, passes the work of one way to `Timed`, and checks the result.
    sample: Callable[[Site, str, Timed], None]
    baseline: str | None = None
    # Applies to the command.
    target: Target | None = None
    ways: tuple[str, ...] = WAYS
    # Work that all samples share. It does not count against ROUNDS_SECONDS.
    prepare: Callable[[Site], object] | None = None
    # The least and the most rounds of a default run.
    rounds: tuple[int, int] = (1, 3)
    # A job that does not depend on the keys is measured once.
    is_sized: bool = True
    # A default run leaves out the SDK and the console above this number of keys, to save time.
    all_ways_up_to: int | None = None


def measure(site: Site, job: Job, ways: list[str], rounds: int | None) -> dict[str, Series]:
    """Returns the series of each way that offers the job. A way that fails does not stop the others."""
    found = {way: Series() for way in ways}
    spent = dict.fromkeys(ways, 0.0)
    least, most = (rounds, rounds) if rounds else job.rounds
    for number in range(most):
        for way, series in list(found.items()):
            if series.failure or (number >= least and spent[way] > ROUNDS_SECONDS):
                continue

            try:
                spent[way] += _take_sample(site, job, way, series)
            except NotOffered:
                del found[way]
            # The tests' helpers skip if a program cannot be installed.
            except (Exception, pytest.skip.Exception) as error:  # noqa: BLE001
                series.failure = f"{type(error).__name__}: {error}"
                site.is_full = False
    return found


def _take_sample(site: Site, job: Job, way: str, series: Series) -> float:
    """Returns the seconds that the sample took, with its own preparation and its check."""
    if job.prepare:
        job.prepare(site)
    if way == CONSOLE:
        site.start_browser()

    began = time.monotonic()
    with site.sample:
        job.sample(site, way, _timer(site, series))
    return time.monotonic() - began


def _timer(site: Site, series: Series) -> Timed:
    def timed(work: Callable[[], Any]) -> Any:
        # If other programs keep the machine busy, a long wait before every sample would not help.
        site.was_quiet = await_quiet(10 if site.was_quiet else 0.5)
        series.was_disturbed |= not site.was_quiet
        cpu_before = busy_seconds()
        began = time.perf_counter()
        result = work()
        series.seconds.append(time.perf_counter() - began)
        series.cpu_seconds += busy_seconds() - cpu_before
        return result

    return timed
