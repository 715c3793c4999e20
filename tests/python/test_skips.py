"""Skipped tests are reported as skipped, and fail CI unless tests/allowed-skips.txt lists them."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from support.skips import count_cargo_results

CARGO_LOG = """\
running 4 tests
test stores_a_key ... ok

SKIPPED watches_a_key: needs etcd; run `make versions`
test watches_a_key ... ok
test tests::acts_as_an_endpoint ... ignored, no test: the endpoint process of the other tests
test walks_every_state ... ignored, second tier
test forgotten ... ignored

test result: ok. 2 passed; 0 failed; 3 ignored; 0 measured; 0 filtered out; finished in 0.01s
"""


@pytest.mark.parametrize(("ci", "counts"), [("", (1, 0, 3)), ("true", (1, 2, 1))])
def test_skipped_rust_tests_do_not_count_as_passed(monkeypatch, ci, counts):
    monkeypatch.setenv("CI", ci)
    assert count_cargo_results(CARGO_LOG)[0] == counts


def run_pytest(folder, name, source, ci):
    """Runs one file under this suite's conftest.py."""
    (folder / name).write_text(f"import pytest\n{source}\n")
    environment = {key: value for key, value in os.environ.items() if not key.startswith(("PYTEST_", "CETCD_TEST_"))}
    environment |= {"CI": ci, "PYTHONPATH": str(Path(__file__).parent), "XDG_CACHE_HOME": str(folder)}
    command = [sys.executable, "-m", "pytest", "-p", "conftest", "-p", "no:cacheprovider", "--rootdir", folder, name]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    "source",
    [
        "def test_one(): pytest.skip('no such program')",
        "@pytest.mark.skipif(True, reason='no such program')\ndef test_one(): pass",
        "@pytest.mark.xfail(reason='no such program')\ndef test_one(): assert False",
        "pytest.skip('no such program', allow_module_level=True)",
    ],
    ids=["call", "marker", "xfail", "module"],
)
def test_unlisted_skip_fails_in_ci(tmp_path, source):
    done = run_pytest(tmp_path, "test_pods.py", source, "true")
    assert done.returncode != 0 and "UNEXPECTED SKIP in CI: test_pods.py" in done.stdout, done.stdout + done.stderr
    assert done.stdout.endswith("0 passed, 1 failed, 0 skipped\n")


@pytest.mark.parametrize(("reason", "ci"), [("members as pods: make e2e-kubernetes", "true"), ("no such program", "")])
def test_skip_is_accepted_if_listed_or_outside_ci(tmp_path, reason, ci):
    done = run_pytest(tmp_path, "test_pods.py", f"def test_one(): pytest.skip({reason!r})", ci)
    assert done.returncode == 0 and done.stdout.endswith("0 passed, 0 failed, 1 skipped\n"), done.stdout + done.stderr
