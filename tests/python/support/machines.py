"""Two machines on one network, as network namespaces with no way out."""

import contextlib
import ctypes
import os
import subprocess

import pytest

from support.server import ROOT

CLONE_NEWNET = 0x40000000
CURRENT = "/proc/thread-self/ns/net"


def ip_program() -> str:
    """Returns the path of `ip`, or skips the test."""
    done = subprocess.run([ROOT / "scripts/test-env", "ip"], capture_output=True, text=True, timeout=600, check=False)
    if done.returncode == 3:
        pytest.skip(done.stderr.strip())
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@contextlib.contextmanager
def two_machines(ip, first, second):
    """Moves this thread and its later children to a machine with the address `first`.

    Yields the prefix that runs a command on another machine, which has the address `second`."""
    libc = ctypes.CDLL(None)
    with open(CURRENT, "rb") as original:
        if libc.unshare(CLONE_NEWNET) != 0:
            pytest.skip("only where namespaces may be made, as by root")
        try:
            with open(CURRENT, "rb") as other:
                assert libc.unshare(CLONE_NEWNET) == 0
                namespace = f"/proc/{os.getpid()}/fd/{other.fileno()}"
                on_other = ["nsenter", f"--net={namespace}"]
                subprocess.run([ip, "link", "add", "lan", "type", "veth", "peer", "name", "lan", "netns", namespace], check=True)
                for prefix, address in (([], first), (on_other, second)):
                    script = f"link set lo up\naddress add {address} dev lan\nlink set lan up\n"
                    subprocess.run([*prefix, ip, "-batch", "-"], input=script, text=True, check=True)
                yield on_other
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0
