"""Times the everyday jobs in the CLI, the Python SDK and the console, beside the same jobs by hand."""

import argparse
import sys
import time

import pytest
from support.programs import prepared

from . import data, instances, machine, reads, writes
from .job import CLI, CONSOLE, HAND, WAYS, Job, measure
from .options import number, parse_with_common_options, publish
from .report import Result, table
from .site import Site

# Every write leaves history in the database, so the jobs that rewrite all keys follow those that copy it.
JOBS = [*instances.CREATIONS, *reads.JOBS, *instances.BACKUPS, *writes.JOBS, *instances.CHANGES, writes.UNDO_OBJECTS]
MAX_KEYS, MAX_VALUE_BYTES, MAX_ROUNDS = 5_000_000, 1_000_000, 1000
EPILOG = """\
rows: {rows}

A run without options, or with --full alone, replaces the table in bench/README.md.
The exit code is 2 if a job failed or had a wrong result.

examples:
  scripts/bench-everyday --rows ls-r --sizes 100000 --ways cli --cetcd target/release/cetcd
  scripts/bench-everyday --rows import,undo --sizes 3000 --values 4000-60000 --shape deep"""


def names(text: str, known: list[str]) -> list[str]:
    for name in text.split(","):
        if name not in known:
            raise argparse.ArgumentTypeError(f"expected some of {','.join(known)} (got {name!r})")
    return text.split(",")


def sizes(text: str) -> list[int]:
    return sorted({number(size, 2, MAX_KEYS) for size in text.split(",")})


def value_bytes(text: str) -> tuple[int, int]:
    least, dash, most = text.partition("-")
    smallest = number(least, 1, MAX_VALUE_BYTES)
    return smallest, number(most if dash else least, smallest, MAX_VALUE_BYTES)


def parse(arguments: list[str]) -> argparse.Namespace:
    rows = [job.name for job in JOBS]
    parser = argparse.ArgumentParser(
        prog="scripts/bench-everyday",
        description=__doc__,
        epilog=EPILOG.format(rows=" ".join(rows)),
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    option = parser.add_argument
    option("--rows", type=lambda text: names(text, rows), default=rows, help="jobs, separated by commas (default: all)")
    option("--ways", type=lambda text: names(text, list(WAYS[1:])), help="some of cli,sdk,console. The job by hand always runs")
    option("--sizes", type=sizes, default="1000,100000", help="numbers of keys (default: %(default)s)")
    option("--values", type=value_bytes, default="50-900", metavar="MIN[-MAX]", help="bytes in a value (default: %(default)s)")
    option("--shape", choices=data.SHAPES, default="folders", help="97 folders, none, 6 levels, or long names (default: %(default)s)")
    option("--rounds", type=lambda text: number(text, 1, MAX_ROUNDS), help="rounds of each way (default: fewer for slow jobs)")
    option("--full", action="store_true", help="also run the slow jobs through the SDK and the console, as --ways does")
    option("--check", action="store_true", help="exit with 1 if a target is missed")
    return parse_with_common_options(parser, arguments)


def ways_of(job: Job, size: int, options: argparse.Namespace, has_browser: bool) -> list[str]:
    is_slow = job.all_ways_up_to is not None and size > job.all_ways_up_to
    chosen = options.ways or ([CLI] if is_slow and not options.full else WAYS[1:])
    ours = [way for way in job.ways if way in chosen and (has_browser or way != CONSOLE)]
    return [HAND, *ours] if ours and HAND in job.ways else ours


def install_browser() -> bool:
    try:
        return bool(prepared("console") and prepared("chromium"))
    except pytest.skip.Exception as reason:
        print(f"The console is not measured: {reason}", file=sys.stderr)
        return False


def measure_size(size: int, options: argparse.Namespace, has_browser: bool) -> list[Result]:
    jobs = [job for job in JOBS if job.name in options.rows and (job.is_sized or size == options.sizes[0])]
    jobs = [job for job in jobs if ways_of(job, size, options, has_browser)]
    if not jobs:
        return []

    results = []
    with Site(options.etcd, data.generate(size, options.shape, options.values)) as site:
        site.start()
        for job in jobs:
            began = time.monotonic()
            series = measure(site, job, ways_of(job, size, options, has_browser), options.rounds)
            result = Result(job, size if job.is_sized else None, series)
            results.append(result)
            print(f"{result.title()} took {time.monotonic() - began:.0f} s", file=sys.stderr)
            for line in [*(" | ".join(row) for row in result.rows()), *result.failures()]:
                print(f"    {line}", file=sys.stderr)
    return results


def main(arguments: list[str]) -> int:
    options = parse(arguments)
    machine.prepare_process()
    has_browser = CONSOLE in (options.ways or WAYS) and install_browser()
    results = [result for size in options.sizes for result in measure_size(size, options, has_browser)]
    results.sort(key=lambda result: JOBS.index(result.job))

    publish(table(results), options)
    failures = [f"failed: {failure}" for result in results for failure in result.failures()]
    misses = [f"missed: {result.title()}" for result in results if result.is_met() is False]
    for line in failures + misses:
        print(line, file=sys.stderr)
    return 2 if failures else int(options.check and bool(misses))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
