"""A private Docker daemon in its own network namespace, and Compose projects on it."""

import contextlib
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.server import BINARY, ROOT
from support.waiting import until

# The daemon writes to /run and /etc/docker, which the namespace replaces.
START = """
mount -t tmpfs tmpfs /run && mount -t tmpfs tmpfs /etc/docker && "$1" link set lo up && echo '{}' >"$0/daemon.json" &&
exec dockerd --config-file "$0/daemon.json" --data-root "$0/data" --exec-root /run/docker -H "unix://$0/socket" \
    --iptables=false --cgroup-parent="$2"
"""


def program(name: str) -> str:
    """Returns the path that `scripts/test-env` prints, or skips the test."""
    done = subprocess.run([ROOT / "scripts/test-env", name], capture_output=True, text=True, check=False)
    if done.returncode == 3:
        pytest.skip(done.stderr.strip())
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


class Engine:
    """Runs Docker's clients against one daemon."""

    def __init__(self, home: Path, programs: str) -> None:
        self.home = home
        self.pid = 0
        self.environment = {
            "PATH": f"{programs}:/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME": str(home),
            "DOCKER_HOST": f"unix://{home}/socket",
        }

    def run(self, *command: str | Path, cwd: Path | None = None, check: bool = True) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            command, cwd=cwd, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=400, check=False
        )
        assert not check or done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return done

    def on_host(self, *command: str | Path) -> str:
        """Runs a command in the network in which the daemon publishes ports."""
        return self.run("nsenter", "--target", str(self.pid), "--net", *command).stdout

    def load(self, *arguments: str | Path, **variables: str) -> None:
        """Loads the image that `scripts/image` writes. `FILE` stands for its archive."""
        archive = self.home / "image.tar"
        command = [ROOT / "scripts/image", *(archive if word == "FILE" else word for word in arguments)]
        subprocess.run(command, env={**os.environ, "CETCD_DIST_LEVEL": "1", **variables}, check=True)
        self.run("docker", "load", "--input", archive)
        archive.unlink()

    def load_cetcd(self, etcd: Path, tag: str) -> None:
        """Loads an image of the binary under test, with the etcd in that folder."""
        stripped, sbom = self.home / "cetcd", self.home / "sbom.json"
        self.run("strip", "-o", stripped, BINARY)
        sbom.write_text('{"components": []}')
        architecture = self.run("dpkg", "--print-architecture").stdout.strip()
        self.load("--etcd", etcd, stripped, sbom, tag, architecture, "FILE")


@contextlib.contextmanager
def engine() -> Iterator[Engine]:
    """Starts a daemon. At the end, removes it with all its containers and files."""
    programs, ip = program("docker"), program("ip")
    if subprocess.run(["unshare", "--mount", "--net", "true"], check=False).returncode:
        pytest.skip("only where namespaces may be made, as by root")
    Path("/etc/docker").mkdir(exist_ok=True)

    # A socket's path must be short.
    with tempfile.TemporaryDirectory(prefix="cetcd-docker-") as folder, Path(folder, "log").open("w") as log:
        docker = Engine(Path(folder), programs)
        group = Path(folder).name
        command = ["unshare", "--net", "--mount", "sh", "-c", START, folder, ip, f"/{group}"]
        with subprocess.Popen(command, env=docker.environment, stdout=log, stderr=log) as daemon:
            docker.pid = daemon.pid
            try:
                until("the daemon responds", lambda: daemon.poll() or docker.run("docker", "info", check=False).returncode == 0, 120)
                assert daemon.poll() is None, Path(log.name).read_text()
                yield docker
            finally:
                if left := docker.run("docker", "ps", "--all", "--quiet", check=False).stdout.split():
                    docker.run("docker", "rm", "--force", *left, check=False)
                daemon.terminate()
        for leftover in [*Path("/sys/fs/cgroup").glob(group), *Path("/sys/fs/cgroup").glob(f"*/{group}")]:
            with contextlib.suppress(OSError):
                leftover.rmdir()
