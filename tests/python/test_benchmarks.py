"""The benchmark of the everyday jobs: its verdicts, and a small run of each job. No test judges a time."""

import os
import subprocess
import sys

import pytest
from benchmarks import data
from benchmarks.everyday import JOBS
from benchmarks.job import CLI, HAND, Series
from benchmarks.report import Result
from support.programs import prepared
from support.server import BINARY, ROOT, installed, needs_own_members

JOB = {job.name: job for job in JOBS}


@pytest.mark.parametrize(
    ("name", "ours", "theirs", "is_met"),
    [
        ("import", 3.0, 2.0, True),
        ("import", 3.1, 2.0, False),
        ("import", 0.25, 0.1, True),
        ("get", 0.012, 0.01, False),
        ("create-archive", 1.75, 0.8, True),
        ("create-archive", 1.9, 0.8, False),
    ],
)
def test_small_differences_meet_a_target_except_for_get(name, ours, theirs, is_met):
    assert Result(JOB[name], 1000, {HAND: Series([theirs]), CLI: Series([ours])}).is_met() is is_met


def test_wrong_result_has_no_figure_and_waiting_is_flagged():
    wrong = Result(JOB["import"], 1000, {HAND: Series([1.0]), CLI: Series([0.1], failure="a key is missing")})
    assert wrong.is_met() is None and wrong.rows()[0][3] == "**failed**"
    waiting, working = (Result(JOB["import"], 1000, {CLI: Series([2.0], cpu_seconds=cpu)}) for cpu in (0.4, 3.0))
    assert (waiting.rows()[0][6], working.rows()[0][6]) == ("0.2, **idle**", "1.5")


@pytest.mark.variant
@pytest.mark.parametrize("shape", data.SHAPES)
def test_batches_have_every_key_and_fit_a_request(shape):
    pairs = data.generate(300, shape, (1, 30_000))
    batches = list(data.batches(pairs))
    assert len(pairs) == 300 and [pair for batch in batches for pair in batch] == sorted(pairs.items())
    assert all(sum(len(key + value) for key, value in batch) <= data.BATCH_BYTES for batch in batches)


@pytest.mark.variant
@pytest.mark.alone
@needs_own_members
@pytest.mark.timeout(1200)
def test_every_job_gets_a_checked_result_in_every_way():
    for program in ("console", "chromium", "go-clients"):
        prepared(program)
    installed("v3.5")
    options = ["--full", "--sizes=200", "--rounds=1", f"--etcd={installed('v3.6')}"]
    command = [sys.executable, "-m", "benchmarks.everyday", *options]
    environment = {**os.environ, "CETCD_BIN": str(BINARY)}
    done = subprocess.run(command, cwd=ROOT / "tests/python", env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    rows = [line for line in done.stdout.splitlines() if line.startswith("| `")]
    assert len(rows) == sum(len(set(job.ways) - {HAND}) for job in JOBS)
