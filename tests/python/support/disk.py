"""Disks: detecting their stalls, which are not the service's fault, and mounting small ones."""

import contextlib
import ctypes
import os
import shutil
import subprocess
import threading
import time

import pytest

from .server import Server
from .waiting import RESTORE_TEST_TIMEOUT, until

CLONE_NEWNS = 0x20000
SLOW = 0.03  # seconds for a few bytes


class Disk(threading.Thread):
    """Syncs a few bytes into `folder` all the time and remembers when that took long."""

    def __init__(self, folder):
        super().__init__(daemon=True)
        self.file = folder / "disk"
        self.over = threading.Event()
        self.stalls = []

    def run(self):
        with self.file.open("wb", buffering=0) as file:
            while not self.over.wait(0.01):
                begun = time.monotonic()
                file.write(b"x")
                os.fdatasync(file.fileno())
                if time.monotonic() - begun > SLOW:
                    self.stalls.append((begun, time.monotonic()))

    def stood_still(self, begun, ended):
        """For how long of that time, in seconds."""
        return sum(max(0, min(ended, end) - max(begun, begin)) for begin, end in self.stalls)

    def end(self):
        self.over.set()
        self.join()


def mount(folder, size):
    """Mounts a file system that only this process and its later children see. Returns False without the privilege."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        return False
    subprocess.run(["mount", "--make-rslave", "/"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=0700", "small", folder], check=True)
    return True


@contextlib.contextmanager
def server_with_mount(size, path="", settings=None, required=True, make=Server):
    """Yields a started server that has a file system of its own at `path` in its data directory, and that folder."""
    with contextlib.ExitStack() as afterwards, make(settings) as server:
        folder = server.data_dir
        folder.mkdir(0o700)
        for name in filter(None, path.split("/")):
            folder /= name
            folder.mkdir(0o700)
        if mount(folder, size):
            afterwards.callback(shutil.rmtree, server.home, ignore_errors=True)
            afterwards.callback(subprocess.run, ["umount", "--lazy", folder], check=True)
        elif required:
            pytest.skip("mounting a disk that can be filled takes root")
        yield server.start(), folder


def leave_free(folder, free):
    """Resizes a file system from `mount` so that `free` bytes are left."""
    # A running restore test would free more when it ends.
    until("no restore test uses the disk", lambda: not any(folder.rglob("drill-*")), RESTORE_TEST_TIMEOUT)
    subprocess.run(["mount", "-o", f"remount,size={shutil.disk_usage(folder).used + free}", folder], check=True)
