"""Commands on a host where the service has its own user, as with the package."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

import pytest
from support.server import BINARY

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="running as another user needs root")
SERVICE, PERSON = 64001, 64002


@pytest.fixture
def host():
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        root.chmod(0o755)
        for folder in ("data", "cache"):
            (root / folder).mkdir(0o700)
            os.chown(root / folder, SERVICE, SERVICE)
        yield root


def run(host, *arguments, versions="cache/versions", **options):
    environment = {"CETCD_DATA_DIR": str(host / "data"), "CETCD_ETCD_VERSIONS_DIR": str(host / versions), "HOME": str(host)}
    # The build directory may be closed to other users.
    with BINARY.open("rb") as program:
        command = [f"/proc/self/fd/{program.fileno()}", *arguments]
        return subprocess.run(
            command, pass_fds=[program.fileno()], env=environment, cwd=host, capture_output=True, text=True, check=False, **options
        )


@pytest.mark.parametrize("command", ["list", "account key list", "store backup copy", "snapshot verify a b", "versions import bundle"])
def test_missing_permission_suggests_sudo(host, command):
    done = run(host, *command.split(), user=PERSON, group=PERSON)
    assert done.returncode == 1 and "sudo" in done.stderr, done.stderr


def test_doctor_skips_what_it_may_not_read(host):
    done = run(host, "doctor", "-o", "json", user=PERSON, group=PERSON)
    assert [check for check in json.loads(done.stdout) if check["State"] == "failed"] == []
    assert done.returncode == 0 and "sudo cetcd doctor" in done.stdout


@pytest.mark.parametrize("versions", ["cache/versions", "opt/etcd/versions"])
def test_service_can_run_versions_imported_under_a_strict_umask(host, versions):
    etcd = host / "source/v3.5.30/etcd"
    etcd.parent.mkdir(parents=True)
    etcd.write_text("#!/bin/sh\n")
    etcd.chmod(0o755)
    for done in (
        run(host, "versions", "export", "bundle", versions="source"),
        run(host, "versions", "import", "bundle", versions=versions, umask=0o077),
    ):
        assert done.returncode == 0, done.stderr
    subprocess.run([host / versions / "v3.5.30/etcd"], user=SERVICE, group=SERVICE, check=True)
    assert (host / versions).stat().st_uid == (SERVICE if versions.startswith("cache") else 0)
