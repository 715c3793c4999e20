"""The built server under test, started, killed and started again as its launch contract says."""

import contextlib
import fcntl
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import termios
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from . import processes
from .raw import REGION, Raw
from .waiting import until

ROOT = Path(__file__).resolve().parents[3]
BINARY = Path(os.environ.get("CETCD_BIN", ROOT / "target/debug/cetcd"))
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "cetcd"
# Whether members run under an agent: `make e2e-remote`.
REMOTE = os.environ.get("CETCD_TEST_REMOTE") == "1"
# For tests of what holds only where the server itself runs its members: an agent works in the data directory too and
# keeps the members' processes.
needs_own_members = pytest.mark.skipif(REMOTE, reason="members run under an agent here")
VERSIONS = Path(os.environ.get("CETCD_ETCD_VERSIONS_DIR") or CACHE / "versions")
# The use of each version that the tests are written for.
PINNED = {f"v{row[0]}": row[2] for row in map(str.split, (ROOT / "tests/etcd-versions.txt").read_text().splitlines()) if row[0] != "#"}
# An archiver costs CPU, so a server has none unless its test asks for one or passes this, which is the product's default.
DEFAULT_ARCHIVE = {"CETCD_BACKUP_ARCHIVE": None}
NO_RATE_LIMIT = {"CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}

# The document's own network, and a second VPC for the requests that mix the two up.
CONFIG = """\
[[networks]]
id = "vpc-abcd1234"
subnets = [{ id = "subnet-abcd1234", zone = 1 }, { id = "subnet-abcd2345", zone = 2 }, { id = "subnet-abcd3456", zone = 3 }]

[[networks]]
id = "vpc-other123"
subnets = [{ id = "subnet-other123", zone = 1 }]
"""


def _reserve_ports():
    """Yields free ports. A lock on byte N of a shared file keeps port N from other workers until this process exits."""
    try:
        first_outgoing = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    except OSError:
        first_outgoing = 32768
    # MinIO refuses 13333, its console's default port. Tests of public addresses use ports from 32000.
    ports = range(13334, min(max(first_outgoing, 20000), 32000))
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "ports.lock").open("a") as locks:
        for port in random.SystemRandom().sample(ports, len(ports)):
            try:
                fcntl.lockf(locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            except OSError:
                continue
            yield port
    raise RuntimeError("every port is reserved by a test or in use")


_ports, _ports_mutex = _reserve_ports(), threading.Lock()


def free_port():
    """Returns a port that no other test or outgoing connection takes, even while its server restarts."""
    with _ports_mutex:
        return next(_ports)


def _number(version):
    return tuple(int(part) for part in version.lstrip("v").split("."))


def installed_versions():
    """Versions of which the binaries are on this machine, oldest first."""
    found = [entry.parent.name for entry in VERSIONS.glob("v*/etcd")]
    return sorted((name for name in found if name.count(".") == 2), key=_number)


def newest_of_each_line():
    """The newest version of each minor release that is installed, such as 3.5, oldest first."""
    return list({version.rsplit(".", 1)[0]: version for version in installed_versions()}.values())


def installed(name):
    """Returns the version `v3.5.16`, or the newest one of the line `v3.5`. Skips the test if it is not installed."""
    found = [version for version in installed_versions() if f"{version}.".startswith(f"{name}.")]
    return found[-1] if found else pytest.skip(f"needs etcd {name}; run `make versions`")


def version_to_test():
    """CETCD_TEST_ETCD_VERSION, or the pinned default, or the newest 3.5 that is installed, or the newest of all."""
    chosen = os.environ.get("CETCD_TEST_ETCD_VERSION")
    if chosen:
        return chosen
    versions = installed_versions()
    assert versions, f"no etcd in {VERSIONS}: run scripts/versions --quick first"
    default = [name for name in versions if PINNED.get(name) == "default"]
    return (default or [name for name in versions if name.startswith("v3.5.")] or versions)[-1]


def _reserve_address_block():
    """Returns the B of 127.B.0.0/16 for one server's members, and an open file that reserves it until it is closed.

    The lock keeps parallel workers and separate test runs apart."""
    locks = CACHE / "address-blocks"
    locks.mkdir(parents=True, exist_ok=True)
    # The least recently used block comes first, because a killed run may have left members in its block.
    for path in sorted((locks / str(block) for block in range(16, 250)), key=lambda path: path.exists() and path.stat().st_mtime):
        lock = path.open("a")
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.close()
            continue
        path.touch()
        return path.name, lock
    raise RuntimeError("every address block is reserved by another test server")


class Server:
    """One data directory and the `cetcd serve` on it. A `with` block calls `end` on exit."""

    def __init__(self, settings=None, remote=REMOTE):
        self.remote = remote
        self.binary = BINARY
        self.home = Path(tempfile.mkdtemp(prefix="cetcd-test-")).resolve()
        self.data_dir = self.home / "data"
        self.log = self.home / "serve.log"
        self.config = self.home / "cetcd.toml"
        self.config.write_text(CONFIG)
        block, self._block_lock = _reserve_address_block()
        self.settings = {"CETCD_RUNTIME_ADDRESS_BLOCK": block, **(settings or {})}
        self.port = None
        self.process = None
        self.agent = None  # what runs the members, where serve does not
        self.agent_address = None
        self.agent_environment = None
        self.terminal = None  # what it is started in, where that is more than a test
        self.regions = {REGION}  # where a suite may have left an instance
        self.on_exit = contextlib.ExitStack()  # callbacks that a `with` block runs before `end`

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            print(self.log_tail())
        try:
            self.on_exit.close()
        finally:
            self.end()

    @property
    def host(self):
        return f"127.0.0.1:{self.port}"

    @property
    def url(self):
        return f"http://{self.host}"

    def start(self, patience=30.0):
        """Starts serve and waits until it is ready. A port that someone else took meanwhile is drawn again."""
        assert BINARY.exists(), f"{BINARY} is not there: build it first, or name another by CETCD_BIN"
        for _ in range(5):
            self.port = self.port or free_port()
            self._spawn()
            if self._ready(patience):
                return self
            self.port = None
        raise AssertionError(f"serve found no port: {self.log_tail()}")

    def _spawn(self):
        environment = {key: value for key, value in os.environ.items() if not key.startswith(("CETCD_", "TENCENTCLOUD_"))}
        environment["CETCD_ETCD_VERSIONS_DIR"] = str(VERSIONS)
        environment["CETCD_MONITOR_LOW_DISK_MIB"] = "256"  # nor is it how full the machine's disk is
        environment["CETCD_PROMETHEUS_BINARY"] = ""  # whether the machine has one is no matter, but for its own tests
        environment.setdefault("GOGC", "400")  # members with so little data would collect garbage all the time
        environment["CETCD_BACKUP_ARCHIVE"] = "false"
        environment.update(self.settings)
        environment = {name: value for name, value in environment.items() if value is not None}
        if self.remote:
            environment.update(self._run_agent(environment))
        session = {} if self.terminal is None else {
            "start_new_session": True, "preexec_fn": lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0)}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [str(self.binary), "serve", "--data-dir", str(self.data_dir), "--listen", self.host, "--config", str(self.config)],
                stdin=self.terminal or subprocess.DEVNULL, stdout=log, stderr=log, env=environment, cwd=self.home, **session)

    def _run_agent(self, environment):
        """Sees to it that an agent runs the members of the data directory, by the settings of `environment`. Answers what
        serve needs to find it."""
        certificates = self.home / "agent-certificates"
        if self.agent_address is None:
            self.agent_address = f"127.0.0.1:{free_port()}"
            subprocess.run([str(BINARY), "agent-certificates", str(certificates), "127.0.0.1"], check=True)
        if self.agent is not None and self.agent.poll() is None and self.agent_environment != environment:
            self._end_agent()
        if self.agent is None or self.agent.poll() is not None:
            self.agent_environment = dict(environment)
            with open(self.home / "agent.log", "ab") as log:
                self.agent = subprocess.Popen(
                    [str(BINARY), "agent", "--data-dir", str(self.data_dir), "--listen", self.agent_address, "--config", str(self.config),
                     "--certificates", str(certificates / "agent")], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, cwd=self.home)
        return {"CETCD_RUNTIME_AGENT": self.agent_address, "CETCD_RUNTIME_AGENT_CERTIFICATES": str(certificates / "control-plane")}

    def start_agent_again(self):
        """After it was killed, while serve goes on. Answers what a serve needs to find it."""
        return self._run_agent(self.agent_environment)

    def _end_agent(self):
        self.agent.terminate()
        self.agent.wait(20)

    def _ready(self, patience):
        end = time.monotonic() + patience
        while True:
            if self.process.poll() is not None:
                tail = self.log_tail()
                assert "in use" in tail.lower(), f"serve ended with {self.process.returncode}: {tail}"
                return False
            if self.get("/readyz")[0] == 200:
                return True
            assert time.monotonic() < end, f"serve was not ready within {patience:g} s: {self.log_tail()}"
            time.sleep(0.02)

    def get(self, path):
        """Status and text of an unsigned GET; status 0 where nobody listens."""
        try:
            with urllib.request.urlopen(self.url + path, timeout=5) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as refused:
            return refused.code, refused.read().decode()
        except OSError:
            return 0, ""

    def kill(self):
        """kill -9 of serve alone."""
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def stop(self):
        """SIGTERM, as `make down` and a supervisor do."""
        self.process.terminate()
        try:
            return self.process.wait(20)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"serve did not end within 20 s of SIGTERM: {self.log_tail()}") from None

    def running(self):
        return self.process is not None and self.process.poll() is None

    def log_tail(self, lines=60):
        """The end of the log, without the requests that succeeded: a test that waits makes hundreds of them."""
        text = self.log.read_text(errors="replace") if self.log.exists() else ""
        telling = [line for line in text.splitlines() if not (" request_id=" in line and 'code="OK"' in line)]
        return "\n".join(telling[-lines:])

    def credentials(self):
        """What DIR/credentials.env says."""
        lines = (self.data_dir / "credentials.env").read_text().splitlines()
        pairs = [line.removeprefix("export ").split("=", 1) for line in lines if "=" in line and not line.startswith("#")]
        return {key.strip(): value.strip().strip("'\"") for key, value in pairs}

    def raw(self):
        mine = self.credentials()
        return Raw(self.host, mine["TENCENTCLOUD_SECRET_ID"], mine["TENCENTCLOUD_SECRET_KEY"])

    def client_environment(self):
        """The environment that a client in another process gets. HOME is ours: tccli writes its log there."""
        return {**os.environ, **self.credentials(), "HOME": str(self.home), "CETCD_TEST_ENDPOINT": self.host}

    def processes(self, kind=None):
        everyone = processes.holding(self.data_dir)
        return [process for process in everyone if kind is None or process.kind == kind]

    def request_deletion(self, instance, region=REGION, **options):
        """Lifts the protection and asks for the deletion. A retained instance is released only after its resource is gone."""

        def is_released():
            raw.call("DisableEtcdInstanceDeletionProtection", {"InstanceId": instance}, region=region)
            answer = raw.call("DeleteEtcdInstance", {"InstanceId": instance, **options}, region=region)
            return " EtcdInstance `" not in answer.message

        with contextlib.closing(self.raw()) as raw:
            until(f"no resource manages {instance}", is_released, 60)

    def delete_everything(self):
        """Deletes every instance, then every Prometheus, through the API and waits until none is listed."""
        raw = self.raw()

        def read(action, params, region):
            """The test may have used up the rate limit."""
            def admitted():
                answer = raw.call(action, params, region=region)
                return None if (answer.code or "").startswith("RequestLimitExceeded") else answer
            response = until(f"{action} is admitted", admitted, 10).response
            assert "Error" not in response, response
            return response

        for region in sorted(self.regions):
            def listed(region=region):
                return read("DescribeEtcdInstances", {"Limit": 50}, region)["Etcds"]
            for etcd in listed():
                self.request_deletion(etcd["InstanceId"], region, DiscardData=True)
            try:
                until(f"no instance is listed in {region}", lambda listed=listed: not listed(), 60)
            except AssertionError as left:
                raise AssertionError(f"{left}: {self.log_tail()}") from None

            def watching(region=region):
                found = read("DescribeEtcdPrometheus", {}, region)["Prometheus"]
                return [one["PrometheusId"] for one in found if not one["External"]]
            for prometheus in watching():
                raw.call("DeleteEtcdPrometheus", {"PrometheusId": prometheus}, region=region)
            until(f"no Prometheus is listed in {region}", lambda watching=watching: not watching(), 60)
        raw.close()

    def data_plane(self):
        """Members and the endpoint."""
        return [process for process in self.processes() if process.kind not in ("serve", "agent")]

    def expect_no_data_plane(self):
        # The endpoint ends with its last route, a moment after the instance is gone from the list.
        try:
            until("no member and no endpoint runs once all instances are deleted", lambda: not self.data_plane(), 30)
        except AssertionError as left:
            raise AssertionError(f"{left}: {self.data_plane()}; {self.log_tail()}") from None

    def end(self):
        """Deletes all instances, stops serve and proves that nothing is left. Whatever is left is killed."""
        try:
            if self.running():
                self.delete_everything()
                self.expect_no_data_plane()
                assert self.stop() == 0, f"serve ended with {self.process.returncode}: {self.log_tail()}"
            if self.agent is not None:
                self._end_agent()
            left = self.processes()
            assert not left, f"serve is stopped, yet these run: {left}"
        finally:
            if self.running():
                self.kill()
            processes.end_all(self.data_dir)
            shutil.rmtree(self.home, ignore_errors=True)
            self._block_lock.close()


def server_fixture(settings=None, *, scope="function", **options):
    """Returns a fixture that provides a started server with these settings."""

    @pytest.fixture(scope=scope)
    def started():
        with Server(settings, **options) as server:
            yield server.start()

    return started
