"""The client tests of `make test`, from tests/scenarios.txt."""

from fnmatch import fnmatchcase
from pathlib import Path

LINES = (Path(__file__).resolve().parents[2] / "scenarios.txt").read_text().splitlines()
SUBJECTS = [line.removesuffix(":") for line in LINES if line.endswith(":") and not line.startswith("#")]
PATTERNS = [line.strip() for line in LINES if line.startswith(" ")]


def includes(test):
    return any(fnmatchcase(test, pattern) for pattern in PATTERNS)
