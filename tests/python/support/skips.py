"""Decides which skipped tests CI accepts, and counts the results in logs of `cargo test`.

`python3 skips.py LOG...` prints the passed, failed and skipped counts of those logs, and lists the skips on stderr.
"""

import os
import re
import sys
from collections import Counter
from fnmatch import fnmatchcase
from pathlib import Path

ALLOWED = Path(__file__).resolve().parents[2] / "allowed-skips.txt"
# The reason of the Rust tests that the area `simulation` runs. They are deselected, not skipped.
SECOND_TIER = "second tier"


def objection(test, reason):
    """The error message if this run must not skip the test, otherwise None."""
    if os.environ.get("CI") != "true":
        return None
    rules = [line.split(" | ", 1) for line in ALLOWED.read_text().splitlines() if line and not line.startswith("#")]
    if any(fnmatchcase(test, pattern.strip()) and reason.startswith(start) for pattern, start in rules):
        return None
    return f"UNEXPECTED SKIP in CI: {test}: {reason}\nInstall what the test needs, or add it to tests/{ALLOWED.name}."


def count_cargo_results(log):
    """Returns the passed, failed and skipped counts, and one message for each skipped test."""
    counts, messages = Counter(), []
    for passed, failed in re.findall(r"^test result: \w+\. (\d+) passed; (\d+) failed;", log, re.MULTILINE):
        counts.update(passed=int(passed), failed=int(failed))
    # The harness counts a test that skipped itself at run time as passed.
    at_run_time = re.findall(r"^SKIPPED (.+?): (.*)$", log, re.MULTILINE)
    counts["passed"] -= len(at_run_time)
    ignored = re.findall(r"^test (.+?) \.\.\. ignored(?:, (.*))?$", log, re.MULTILINE)
    ignored = [(test, reason) for test, reason in ignored if reason != SECOND_TIER]
    for test, reason in at_run_time + ignored:
        error = objection(test, reason)
        counts["failed" if error else "skipped"] += 1
        messages.append(error or f"skipped: {test}: {reason}")
    return (counts["passed"], counts["failed"], counts["skipped"]), messages


if __name__ == "__main__":
    totals, skips = count_cargo_results("\n".join(Path(name).read_text(errors="replace") for name in sys.argv[1:]))
    print(*skips, sep="\n", file=sys.stderr)
    print(*totals)
