"""Judges the samples of a job, and formats them as rows of a table."""

import statistics
from dataclasses import dataclass

from support.figures import _markdown

from .job import CLI, HAND, Job, Series

HEADER = ("job", "keys", "through", "cetcd", "by hand", "ratio", "busy cores", "target", "")
WAY_NAMES = {"hand": "by hand", "cli": "CLI", "sdk": "SDK", "console": "console"}


def format_seconds(samples: list[float]) -> str:
    """The median, with the range if there are several samples."""
    median = statistics.median(samples)
    scale, unit, digits = (1000, "ms", 1) if median < 0.1 else (1, "s", 2)
    low, middle, high = (f"{value * scale:.{digits}f}" for value in (min(samples), median, max(samples)))
    return f"{middle} {unit}" + (f" ({low} to {high})" if len(samples) > 1 else "")


@dataclass(frozen=True)
class Result:
    job: Job
    # None if the job does not depend on the keys.
    size: int | None
    series: dict[str, Series]

    def valid(self, way: str) -> Series | None:
        """A way whose result was wrong has no figure."""
        series = self.series.get(way)
        return series if series and not series.failure else None

    def is_met(self) -> bool | None:
        """None if the job has no target, or if a side was not measured."""
        ours, theirs = self.valid(CLI), self.valid(HAND)
        if not self.job.target or not ours or (self.job.baseline and not theirs):
            return None
        return self.job.target.is_met(ours.median(), theirs.median() if theirs else 0)

    def title(self) -> str:
        return self.job.name + (f" at {self.size:,} keys" if self.size else "")

    def failures(self) -> list[str]:
        return [f"{self.title()}, {WAY_NAMES[way]}: {series.failure}" for way, series in self.series.items() if series.failure]

    def rows(self) -> list[tuple[str, ...]]:
        size = f"{self.size:,}" if self.size else ""
        return [(self.job.command, size, WAY_NAMES[way], *self._figures(way)) for way in self.series if way != HAND]

    def _figures(self, way: str) -> tuple[str, ...]:
        ours, theirs = self.valid(way), self.valid(HAND)
        if not ours:
            return ("**failed**", "", "", "", "", "")

        baseline = f"{self.job.baseline} {format_seconds(theirs.seconds)}" if theirs else ""
        ratio = f"{ours.median() / theirs.median():.2f}" if theirs else ""
        cores = ours.busy_cores()
        load = "" if cores is None else f"{cores:.1f}" + (", **idle**" if ours.is_idle() else "")
        target = self.job.target.text if self.job.target and way == CLI else ""
        remarks = [{True: "met", False: "**missed**", None: "not judged"}[self.is_met()]] if target else []
        if ours.was_disturbed or (theirs and theirs.was_disturbed):
            remarks.append("busy machine")
        return (format_seconds(ours.seconds), baseline, ratio, load, target, ", ".join(remarks))


def table(results: list[Result]) -> str:
    return "\n".join(_markdown([HEADER, *(row for result in results for row in result.rows())]))
