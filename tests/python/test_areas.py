"""Every test of the second tier belongs to an area, and CI runs every phase."""

import os
import subprocess
from collections import Counter

from support.server import ROOT
from support.skips import SECOND_TIER

SUITES = ROOT / "tests/python"


def test_every_suite_is_in_exactly_one_area():
    lines = [line.split(":") for line in (ROOT / "tests/areas.txt").read_text().splitlines() if line and not line.startswith("#")]
    listed = Counter()
    for area, patterns in lines:
        for pattern in patterns.split():
            files = [path.name for path in SUITES.glob(f"test_{pattern}.py")]
            assert files, f"{pattern} matches no suite"
            listed.update(files if area != "agent" else [])
    assert [path.name for path in SUITES.glob("test_*.py") if listed[path.name] != 1] == [], "correct tests/areas.txt"


def test_second_tier_rust_tests_are_in_the_simulation_area():
    files = [path for path in ROOT.glob("crates/**/*.rs") if f'#[ignore = "{SECOND_TIER}"]' in path.read_text()]
    assert {path.relative_to(ROOT).parts[1] for path in files} == {"core", "sim"}


def test_ci_reports_every_phase_after_a_failure(tmp_path):
    make = tmp_path / "make"
    make.write_text('#!/bin/sh\n[ "$1" != lint ]\n')
    make.chmod(0o755)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}", "CETCD_TEST_PICTURES": str(tmp_path)}
    done = subprocess.run(["bash", ROOT / ".ci/run"], env=environment, capture_output=True, text=True, check=False)
    lint, test, area = (line.split(" s  ")[1] for line in done.stdout.splitlines()[-4:-1])
    assert (done.returncode, lint, test) == (1, "make lint: FAILED", "make test: passed")
    assert area.startswith("make test-all AREA=") and area.endswith(": passed")
