"""Faults that leave a member running: a slow or failing disk, too little CPU time, and links that drop packets."""

import contextlib
import ctypes
import os
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.machines import CLONE_NEWNET, CURRENT
from support.processes import Process
from support.server import ROOT, VERSIONS
from support.waiting import until

# A member's group ID is this plus its ordinal.
FIRST_GROUP = 61000


def program(name: str) -> str:
    """Returns the path of a program that `scripts/test-env` installs, or skips the test."""
    done = subprocess.run([ROOT / "scripts/test-env", name], capture_output=True, text=True, timeout=600, check=False)
    if done.returncode == 3:
        pytest.skip(done.stderr.strip())
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@contextlib.contextmanager
def _injected(pid: int, fault: str, call: str = "fdatasync") -> Iterator[None]:
    command = [program("strace"), "-f", "-qq", "-o", os.devnull, "-p", str(pid), "-e", f"trace={call}", "-e", f"inject={call}:{fault}"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as tracer:

        def is_attached() -> bool:
            status = Path(f"/proc/{pid}/status")
            return tracer.poll() is not None or f"TracerPid:\t{tracer.pid}\n" in status.read_text()

        try:
            until("strace has attached", is_attached, 10)
            yield
        finally:
            tracer.kill()


def slow_disk(pid: int, millis: int) -> contextlib.AbstractContextManager[None]:
    """Delays each fsync of the process."""
    return _injected(pid, f"delay_exit={millis * 1000}")


def held_defragmentation(pid: int) -> contextlib.AbstractContextManager[None]:
    """Keeps a defragmentation from finishing. It grows its copy with `fsync`, whereas commits and the WAL use `fdatasync`."""
    return _injected(pid, f"delay_exit={600 * 1_000_000}", "fsync")


def failing_disk(pid: int, error: str) -> contextlib.AbstractContextManager[None]:
    """Fails each fsync of the process with an error such as EIO."""
    return _injected(pid, f"error={error}")


@contextlib.contextmanager
def starved(pid: int) -> Iterator[None]:
    """Limits the process to 1 ms of CPU time in every 200."""
    root = Path("/sys/fs/cgroup")
    if (root / "cpu/cpu.cfs_quota_us").exists():
        root, limits, controller = root / "cpu", {"cpu.cfs_period_us": "200000", "cpu.cfs_quota_us": "1000"}, "cpu"
    else:
        limits, controller = {"cpu.max": "1000 200000"}, ""
    entries = (line.split(":", 2) for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines())
    former = next(root / path.lstrip("/") for _, names, path in entries if controller in names.split(","))

    group = root / f"cetcd-test-starved-{pid}"
    with contextlib.ExitStack() as stack:
        try:
            group.mkdir()
            stack.callback(group.rmdir)
            for name, value in limits.items():
                (group / name).write_text(value)
            (group / "cgroup.procs").write_text(str(pid))
        except OSError as error:
            pytest.skip(f"needs a cgroup with a CPU limit: {error}")
        try:
            yield
        finally:
            for left in (group / "cgroup.procs").read_text().split():
                (former / "cgroup.procs").write_text(left)


def ordinal_of(member: Process) -> int:
    return int(str(member.flag("name")).rsplit("-", 1)[1])


def wrapped_versions(directory: Path, wrapper: str) -> Path:
    """Returns a folder of etcd versions that start through `wrapper`, a shell command that may use `$ordinal`."""
    versions = directory / "versions"
    for version in VERSIONS.glob("v*"):
        (versions / version.name).mkdir(parents=True)
        for original in version.iterdir():
            copy = versions / version.name / original.name
            if original.name != "etcd":
                copy.symlink_to(original)
                continue
            copy.write_text(f"""#!/bin/sh
ordinal=$(echo "$*" | sed -n 's/.*--name[= ][^ ]*-etcd-\\([0-9]*\\).*/\\1/p')
exec {wrapper} "{original}" "$@"
""")
            copy.chmod(0o755)
    return versions


class Links:
    """The links between members. All dial from one address, so each runs under a group ID that the packet filter can match."""

    def __init__(self, directory: Path, nft: str) -> None:
        self.nft = nft
        self.versions = wrapped_versions(directory, f"setpriv --regid=$(({FIRST_GROUP} + ${{ordinal:-99}})) --keep-groups")

    def cut(self, member: Process, others: list[Process], percent: int = 100) -> None:
        """Drops this share of the packets between `member` and each of `others`."""
        rules = []
        for sender, receiver in [(member, other) for other in others] + [(other, member) for other in others]:
            address, port = str(receiver.flag("listen-peer-urls")).split("//")[1].rsplit(":", 1)
            rules.append(f"meta skgid {FIRST_GROUP + ordinal_of(sender)} ip daddr {address} tcp dport {port} ct mark set 1")
        # On the way in, a loss is as silent for the sender as on a real network.
        table = f"""table inet sick {{
  chain out {{ type filter hook output priority 0; {"; ".join(rules)}; }}
  chain in {{ type filter hook input priority 0; ct mark 1 numgen random mod 100 <= {percent - 1} drop; }}
}}"""
        subprocess.run([self.nft, "-f", "-"], input=f"flush ruleset\n{table}", text=True, check=True)

    def mend(self) -> None:
        subprocess.run([self.nft, "flush", "ruleset"], check=True)

    @contextlib.contextmanager
    def flapping(self, member: Process, others: list[Process], down: float = 4, up: float = 6) -> Iterator[None]:
        """Cuts the member off for `down` seconds and reconnects it for `up` seconds, in turns."""
        over = threading.Event()

        def flap() -> None:
            while not over.is_set():
                self.cut(member, others)
                over.wait(down)
                self.mend()
                over.wait(up)

        thread = threading.Thread(target=flap)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()


@contextlib.contextmanager
def own_network(directory: Path) -> Iterator[Links]:
    """Moves this thread and its later children to a network namespace, whose packet filter affects nobody else."""
    ip, nft = program("ip"), program("nft")
    libc = ctypes.CDLL(None)
    with open(CURRENT, "rb") as original:
        if libc.unshare(CLONE_NEWNET) != 0:
            pytest.skip("only where namespaces may be made, as by root")
        try:
            subprocess.run([ip, "link", "set", "lo", "up"], check=True)
            yield Links(directory, nft)
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0
