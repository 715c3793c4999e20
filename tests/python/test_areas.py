"""Which tests `make test` and CI run, and how many at once."""

import os
import re
import subprocess
import sys
from collections import Counter
from fnmatch import fnmatchcase

import pytest
from support import capacity, cpu_time, scenarios
from support.server import ROOT
from support.skips import SECOND_TIER

SUITES = ROOT / "tests/python"
CI_PHASES = ["lint", "test", "test-rest"]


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
    assert {path.relative_to(ROOT).parts[1] for path in files} == {"rules", "sim"}


def test_every_feature_in_the_readme_has_a_scenario():
    features = re.findall(r"^- \*\*(.+?)\.\*\*", (ROOT / "README.md").read_text().split("## Features")[1].split("\n## ")[0], re.MULTILINE)
    assert features and set(features) <= set(scenarios.SUBJECTS)
    tests = [f"{path.name}::{name}" for path in SUITES.glob("test_*.py") for name in re.findall(r"def (test_\w+)", path.read_text())]
    assert [pattern for pattern in scenarios.PATTERNS if not any(fnmatchcase(test, pattern) for test in tests)] == []


@pytest.mark.parametrize(("cores", "gibibytes", "workers"), [(1, 8, 3), (2, 24, 5), (8, 4, 2), (2, 1, 1), (64, 256, 16)])
def test_workers_fit_the_cores_and_the_memory(cores, gibibytes, workers):
    assert capacity.workers(cores, gibibytes * 2**30) == workers


@pytest.mark.parametrize("failing", [None, *CI_PHASES])
def test_ci_runs_every_phase_whichever_fails(failing, tmp_path):
    (tmp_path / "make").write_text(f'#!/bin/sh\n[ "$1" != {failing} ]\n')
    (tmp_path / "make").chmod(0o755)
    environment = os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}", "CETCD_TEST_PICTURES": str(tmp_path)}
    done = subprocess.run(["bash", ROOT / ".ci/run"], env=environment, capture_output=True, text=True, check=False)
    assert re.findall(r" s  make (.*)", done.stdout) == [f"{name}: {'FAILED' if name == failing else 'passed'}" for name in CI_PHASES]
    assert done.returncode == (1 if failing else 0)


def test_weekly_workflow_runs_the_whole_second_tier():
    commands = re.findall(r"^ *- make test-all (.*)", (ROOT / ".github/workflows/weekly.yml").read_text(), re.MULTILINE)
    assert set(commands) >= {"FORM=short", "FORM=agent", "FORM=long", "AREA=simulation"}


def test_readme_says_what_each_area_covers():
    section = (ROOT / "tests/README.md").read_text().split("## Choosing the areas")[1].split("\n## ")[0]
    areas = re.findall(r"^(\w+):", (ROOT / "tests/areas.txt").read_text(), re.MULTILINE)
    assert set(re.findall(r"^\| `(\w+)` \|", section, re.MULTILINE)) == set(areas)


def test_groups_with_the_most_cpu_time_share_one_lane_for_each_core():
    seconds = dict.fromkeys("abcdefgh", 10)
    cpu_seconds = {"a": 1, "b": 9, "c": 1, "d": 8, "e": 7, "f": 6, "g": 2}
    assert capacity.lanes(seconds, cpu_seconds, cores=2, workers=4) == {"b": "core-0", "d": "core-1", "e": "core-0", "f": "core-1"}
    assert capacity.lanes(seconds, cpu_seconds, cores=2, workers=2) == {}
    assert capacity.lanes(seconds | {"test_console.py": 500}, {}, cores=2, workers=4) == {"test_console.py": "core-0"}


def test_cpu_time_includes_a_grandchild_that_still_runs():
    work = "import sys, time\nwhile time.process_time() < 0.6: pass\nprint(flush=True)\nsys.stdin.read()"
    meter = cpu_time.Meter()
    meter.sample()
    meter.take()
    with subprocess.Popen(
        ["sh", "-c", '"$@"; :', "sh", sys.executable, "-c", work], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as shell:
        shell.stdout.readline()
        meter.sample()
        assert meter.take() >= 0.5
