"""Hosts that share or copy a backup bucket."""

import contextlib
import hashlib
import json
import subprocess

import pytest

from . import processes
from .clients import Sdk
from .command import environment_of
from .minio import ACCESS_KEY, BUCKET
from .server import BINARY, NO_RATE_LIMIT, ROOT, Server
from .waiting import until


@contextlib.contextmanager
def host(settings, key_of=None):
    """A host with nothing but the master key of `key_of`. Whatever it runs is killed at the end."""
    with Server({**NO_RATE_LIMIT, **settings}) as server:
        server.on_exit.callback(lose, server)
        if key_of:
            server.data_dir.mkdir(0o700)
            (server.data_dir / "master.key").touch(0o600)
            (server.data_dir / "master.key").write_bytes((key_of.data_dir / "master.key").read_bytes())
        yield server


def lose(server):
    if server.running():
        server.kill()
    processes.end_all(server.data_dir)


def wait_for_loss(server, instance):
    until("the loss is confirmed", lambda: Sdk(server).extension("DescribeEtcdHealth", {"InstanceId": instance})["DataLost"], 60)


def contents(minio, bucket=BUCKET):
    """The hash of every object."""
    return {name: hashlib.sha256(minio.get(name, bucket)).hexdigest() for name in minio.list(bucket=bucket)}


def rclone_environment(**remotes):
    """Variables that put rclone on the PATH, and define a remote for each MinIO server."""
    found = subprocess.run([str(ROOT / "scripts/test-env"), "rclone"], capture_output=True, text=True, check=False)
    if found.returncode == 3:
        pytest.skip(found.stderr.strip())
    assert found.returncode == 0, found.stderr
    variables = {"PATH": f"{found.stdout.strip().rpartition('/')[0]}:/usr/bin:/bin", "RCLONE_CONFIG": "/dev/null"}
    for name, minio in remotes.items():
        options = {"TYPE": "s3", "PROVIDER": "Minio", "ENDPOINT": minio.endpoint, "ACCESS_KEY_ID": ACCESS_KEY}
        options["SECRET_ACCESS_KEY"] = minio.secret
        variables |= {f"RCLONE_CONFIG_{name.upper()}_{option}": value for option, value in options.items()}
    return variables


def rehearsal(server, settings, work_dir, *flags):
    """Starts `store rehearse` on a machine that has only these settings and the server's master key."""
    work_dir.mkdir(exist_ok=True)
    command = [BINARY, "store", "rehearse", "--key", server.data_dir / "master.key", "--work-dir", work_dir, "-o", "json", *flags]
    environment = environment_of(server, CETCD_DATA_DIR=str(work_dir / "no-data-directory"), **settings)
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=environment)


def rehearse(server, settings, work_dir, *flags, code=0):
    """Returns the report's lines by instance name, and the messages."""
    with rehearsal(server, settings, work_dir, *flags) as process:
        report, said = process.communicate(timeout=240)
    assert process.returncode == code, report + said
    assert list(work_dir.iterdir()) == []
    return {line["Name"]: line for line in json.loads(report or "[]")}, said
