"""The machines of a drill: cetcd's host, the source cluster and the backup storage. It also keeps the transcript."""

import contextlib
import json
import re
import shlex
import shutil
import signal
import subprocess
import textwrap
import time
from dataclasses import dataclass
from pathlib import Path

import pytest
from support.clones import SAME_MACHINE, reboot
from support.command import environment_of
from support.disk import mount
from support.minio import Minio
from support.receiver import Receiver
from support.server import BINARY, VERSIONS, free_port, installed_versions
from support.shifted_clock import DAY, ShiftedClock
from support.sites import host
from support.source import Source
from support.waiting import RESTORE_TEST_TIMEOUT, until

from .buckets import S3, Directory

SETTINGS = {
    **SAME_MACHINE,
    "CETCD_ALERTS_AFTER_SECONDS": "2",
    "CETCD_MONITOR_INTERVAL_SECONDS": "300",
    "CETCD_MAINTENANCE_WINDOW": "",
    "CETCD_ETCD_DOWNLOAD": "false",
}
# Seconds. This only guards against hangs.
PATIENCE = 150
DISK_SIZE = "8G"
# etcd keeps the real time, and refuses certificates from its future. So a drill with a wrong clock runs in the past.
CLOCK_BEHIND = 30 * DAY
SLOW_START_SECONDS = 3


def copy(original, target):
    """Replaces the directory `target`. Most of a WAL file is unused space, which is not copied."""
    shutil.rmtree(target, ignore_errors=True)
    target.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["cp", "-a", "--sparse=always", original, target], check=True)


@dataclass
class Image:
    """The disks at one instant, with the owner's instance and the model's history at that instant."""

    folder: Path
    instance: str
    history: list
    incarnation: str

    def path(self, original):
        return self.folder / original.relative_to("/")


class Site:
    def __init__(self, ends, folder, plan, transcript):
        """`ends` is an ExitStack, which stops everything."""
        self.ends, self.folder, self._transcript = ends, folder, transcript
        self._began, self._gists = time.monotonic(), {}
        # The faults that do not stop the drill. They fail it at its end.
        self.objections = []
        # What the owner's commands have printed, apart from polls.
        self.outputs = []
        # The variables that the owner has exported.
        self.variables = {}
        self._obstacles = None

        self.bucket = S3(ends.enter_context(Minio())) if "s3" in plan.options else Directory(folder / "bucket")
        self.receiver = ends.enter_context(Receiver())
        webhook = {"CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{self.receiver.port}/"}
        afterwards = ends.enter_context(contextlib.ExitStack())
        self.server = ends.enter_context(host({**SETTINGS, **self.bucket.settings, **webhook}))
        self.clock = ShiftedClock(folder, CLOCK_BEHIND) if plan.has("clock") else None
        if self.clock:
            self.server.settings |= self.clock.environment
        if plan.has("disk"):
            self._mount_disk(afterwards)
        self.slow_starts = folder / "slow-starts"
        if plan.has("block-member"):
            self._wrap_etcd()

        self.source = None
        self.images = []
        # Whether a recovery may have to ask which service was production.
        self.has_other_writers = False
        self.power_on()
        self.key = shutil.copy(self.server.data_dir / "master.key", folder)

    def _mount_disk(self, afterwards):
        home = self.server.home
        config = self.server.config.read_text()
        if not mount(home, DISK_SIZE):
            pytest.skip("mounting a disk that can be filled takes root")
        afterwards.callback(shutil.rmtree, home, ignore_errors=True)
        afterwards.callback(subprocess.run, ["umount", "--lazy", home], check=True)
        self.server.config.write_text(config)

    def spare(self, name=""):
        """A path for a data directory that is put aside. It is on the host's disk, so that a move keeps the files themselves."""
        folder = self.server.home / "spare"
        folder.mkdir(exist_ok=True)
        return folder / name

    def _wrap_etcd(self):
        """Makes each start of a member slow while the file `slow_starts` exists."""
        versions = self.folder / "versions"
        delay = f'[ "$1" != --version ] && [ -e {self.slow_starts} ] && sleep {SLOW_START_SECONDS}'
        for version in installed_versions():
            shutil.copytree(VERSIONS / version, versions / version, copy_function=lambda source, link: Path(link).symlink_to(source))
            etcd = versions / version / "etcd"
            etcd.unlink()
            etcd.write_text(f'#!/bin/sh\n{delay}\nexec {VERSIONS / version / "etcd"} "$@"\n')
            etcd.chmod(0o755)
        self.server.settings["CETCD_ETCD_VERSIONS_DIR"] = str(versions)

    @property
    def is_obstructed(self):
        """Whether a small disk or absent storage is in the way, so that cetcd may refuse a change or wait."""
        return self._obstacles is not None

    def obstruct(self):
        """Returns the ExitStack that `remove_obstacles` closes."""
        self._obstacles = self._obstacles or contextlib.ExitStack()
        return self._obstacles

    def remove_obstacles(self):
        if self.is_obstructed:
            self.note("The owner frees the disk, or brings the storage back.")
            obstacles, self._obstacles = self._obstacles, None
            obstacles.close()

    def object(self, text):
        if text not in self.objections:
            self.objections.append(text)
            self.note(f"OBJECTION: {text}")

    def note(self, text):
        line = f"{time.strftime('%H:%M:%S', time.gmtime())} {time.monotonic() - self._began:4.0f}s {text}".rstrip()
        print(line)
        print(line, file=self._transcript, flush=True)

    def environment(self, **variables):
        return environment_of(self.server, **(self.server.settings | self.variables | variables))

    def run(self, *words, check=True, polled=False, **variables):
        """Runs cetcd. The result's `text` has both streams. A polled command is recorded only if its output has changed."""
        options = {"env": self.environment(**variables), "cwd": self.folder, "timeout": RESTORE_TEST_TIMEOUT}
        done = subprocess.run([BINARY, *words], input="", capture_output=True, text=True, check=False, **options)
        self.record(words, done, polled)
        assert not (check and done.returncode), f"`cetcd {shlex.join(words)}` failed: {done.text}"
        return done

    def record(self, words, done, polled=False):
        done.text = done.stdout + done.stderr
        gist = re.sub(r"\d+( (s|min)\b)?|\s", "", done.text)
        if not polled or self._gists.get(words) != gist:
            self.note(f"$ cetcd {shlex.join(words)}  # exit code {done.returncode}\n{textwrap.indent(done.text, '    ')}")
        self._gists[words] = gist
        if not polled:
            self.outputs.append(done.text)
        return done

    def ask(self, action, **parameters):
        now = int(time.time()) - (self.clock.behind if self.clock else 0)
        with contextlib.closing(self.server.raw()) as api:
            response = api.call(action, parameters, now=now).response
        assert "Error" not in response, f"{action}: {json.dumps(response)}"
        return response

    def power_off(self):
        reboot(self.server)

    def power_on(self):
        self.server.start(PATIENCE)

    @contextlib.contextmanager
    def frozen(self):
        """Stops the host and the source, so that changes to several files happen at one instant for them."""
        stopped, sources = set(), list(self.source.processes.values()) if self.source else []
        while running := set(self.server.processes()) - stopped:
            for process in running:
                process.kill(signal.SIGSTOP)
            stopped |= running
        for process in sources:
            process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for process in stopped:
                process.kill(signal.SIGCONT)
            for process in sources:
                process.send_signal(signal.SIGCONT)

    def member_directories(self, instance):
        return sorted(self.server.data_dir.glob(f"runtime/members/{instance}/*/data"))

    def source_directories(self):
        return [self.source.folder / f"node-{number}" for number in range(len(self.source.urls))]

    def take_image(self, instance, history):
        self.images.append(Image(self.folder / f"image-{len(self.images)}", instance, list(history), self.incarnation()))
        with self.frozen():
            for directory in [self.server.data_dir, *(self.source_directories() if self.source else [])]:
                copy(directory, self.in_image(directory))

    def incarnation(self):
        """Changes whenever the store is recovered or kept."""
        return max(name.rpartition("-")[0] for name in self.bucket.names("control-plane") if name.startswith("control-plane/store-"))

    def in_image(self, path):
        return self.images[-1].path(path)

    def outdate(self, directory):
        copy(self.in_image(directory), directory)

    def create_source(self, version, size):
        hosts = [f"127.0.0.{number + 1}" for number in range(size)]
        self.source = self.ends.enter_context(Source(self.folder / "source", version, hosts, ports=(free_port(), free_port())))

    def stop_source(self):
        for number in list(self.source.processes):
            self.source.kill(number)

    def restart_source(self, change):
        """Calls `change` with each member's data directory while all members are down."""
        self.stop_source()
        for number, directory in enumerate(self.source_directories()):
            change(directory)
            self.source.start(number)
        until("the source serves", lambda: not self.source.etcdctl("endpoint", "health", check=False).returncode, PATIENCE, 1)
