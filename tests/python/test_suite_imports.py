"""The lint rule against importing from a suite."""

import subprocess

import pytest
from support.server import ROOT

FILE = "tests/python/test_new.py"


def lint(root, source, exempt=""):
    for path, text in {FILE: source, "tools/suite-imports-exempt.txt": f"# A comment\n{exempt}\n"}.items():
        (root / path).parent.mkdir(parents=True)
        (root / path).write_text(text)
    done = subprocess.run([ROOT / "scripts/suite-imports"], cwd=root, capture_output=True, text=True, check=False)
    return done.returncode, done.stderr


@pytest.mark.parametrize(
    "source", ["from test_life import made", "import os, test_life as life", "from . import test_life", "def late(): import test_life"]
)
def test_import_of_a_suite_fails(source, tmp_path):
    assert lint(tmp_path, source) == (1, f"{FILE}:1: imports the suite test_life. Move the helper to tests/python/support.\n")


def test_import_of_a_helper_passes(tmp_path):
    assert lint(tmp_path, "from support.life import test_data\ntext = 'import test_life'") == (0, "")


def test_exempt_file_may_import_a_suite(tmp_path):
    assert lint(tmp_path, "import test_life", exempt=FILE) == (0, "")


@pytest.mark.parametrize("entry", [FILE, "tests/python/test_deleted.py"])
def test_unneeded_exemption_fails(entry, tmp_path):
    code, message = lint(tmp_path, "import os", exempt=entry)
    assert code == 1 and f"{entry} imports no suite" in message
