"""The tools of the baselines: etcdctl, a script that writes through the JSON gateway, and a cluster without cetcd."""

import base64
import http.client
import json
import os
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

from support.etcd import Client, _field
from support.moments import call
from support.server import VERSIONS, free_port
from support.source import Source
from support.waiting import until

from .data import PREFIX, Pairs, batches, end_of

PATIENCE = 1800
CONNECTIONS = 4
POLL_SECONDS = 0.06
READ_PAGE_KEYS = 50_000
HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]


def run(*command: object, environment: dict[str, str] | None = None) -> str:
    """Runs a program that must succeed, and returns its standard output."""
    words = [str(word) for word in command]
    environment = environment or {"PATH": os.environ["PATH"]}
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE, check=False, env=environment)
    assert done.returncode == 0, f"{' '.join(words)} exited with {done.returncode}: {done.stderr[-2000:].decode(errors='replace')}"
    return done.stdout.decode()


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decoded(text: str) -> str:
    """Keeps bytes that are not UTF-8, as in Kubernetes' objects."""
    return base64.b64decode(text).decode(errors="surrogateescape")


def pairs_of(output: str) -> Pairs:
    """Reads the output of `etcdctl get -w json`."""
    return {decoded(pair["key"]): decoded(pair.get("value", "")) for pair in json.loads(output).get("kvs", [])}


@dataclass(frozen=True)
class Etcd:
    """A cluster as its clients reach it. `certificates` has ca.pem, client.pem and client.key."""

    version: str
    url: str
    certificates: Path

    def files(self) -> list[Path]:
        return [self.certificates / name for name in ("ca.pem", "client.pem", "client.key")]

    def ctl(self, *words: object) -> str:
        tls = (f"--{flag}={file}" for flag, file in zip(("cacert", "cert", "key"), self.files(), strict=True))
        return run(VERSIONS / self.version / "etcdctl", f"--endpoints={self.url}", *tls, "--command-timeout=10m", *words)

    def json(self, *words: object) -> Any:
        return json.loads(self.ctl(*words, "-w", "json"))

    def revision(self) -> int:
        return self.json("get", "any")["header"]["revision"]

    def read(self, prefix: str = PREFIX) -> Pairs:
        """Returns the stored pairs. Each page starts with the last key of the previous one."""
        pairs: Pairs = {}
        start = prefix
        while True:
            page = pairs_of(self.ctl("get", start, end_of(prefix), f"--limit={READ_PAGE_KEYS}", "-w", "json"))
            pairs.update(page)
            if len(page) < READ_PAGE_KEYS:
                return pairs
            start = max(page)

    def fill(self, pairs: Pairs) -> None:
        """Writes the pairs through gRPC, to prepare a job."""

        def write(batch: list[tuple[str, str]]) -> None:
            puts = (_field(1, key.encode()) + _field(2, value.encode()) for key, value in batch)
            call(client, "KV/Txn", b"".join(_field(2, _field(2, put)) for put in puts))

        with Client(self.url, self.certificates) as client, ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(write, batches(pairs)))

    def run_script(self, pairs: Pairs) -> None:
        """The baseline of an import or an undo: transactions of 128 puts to the JSON gateway, on four connections."""
        ca, certificate, private_key = self.files()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.load_verify_locations(ca)
        tls.load_cert_chain(certificate, private_key)
        transactions = list(batches(pairs))

        def write(first: int) -> None:
            connection = http.client.HTTPSConnection(self.url.removeprefix("https://"), context=tls, timeout=PATIENCE)
            for batch in transactions[first::CONNECTIONS]:
                puts = [{"requestPut": {"key": encoded(key), "value": encoded(value)}} for key, value in batch]
                connection.request("POST", "/v3/kv/txn", json.dumps({"success": puts}).encode())
                response = connection.getresponse()
                body = response.read()
                assert response.status == 200, body[:500]
            connection.close()

        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(write, range(CONNECTIONS)))


class PlainCluster(Source):
    """Up to three members with mTLS. Their certificates exist at once, and each method starts the members that it needs."""

    def __init__(self, folder: Path, version: str) -> None:
        super().__init__(folder, version, HOSTS, ports=(free_port(), free_port()), flags=[f"--quota-backend-bytes={8 << 30}"])
        self.certificates = folder / "client"
        self.certificates.mkdir()
        for name, file in {"ca.pem": "ca.crt", "client.pem": "healthcheck-client.crt", "client.key": "healthcheck-client.key"}.items():
            (self.certificates / name).symlink_to(self.pki.folder / file)

    def __enter__(self) -> Self:
        return self

    def etcd(self, number: int = 0) -> Etcd:
        return Etcd(self.version, self.urls[number], self.certificates)

    def create(self, size: int) -> None:
        self.flags.append(self._initial_cluster(size))
        for number in range(size):
            self.start(number)
        for number in range(size):
            self._await_member(number)

    def restore(self, snapshot: Path) -> None:
        def unpack(number: int) -> None:
            place = [f"--name=node-{number}", f"--data-dir={self.folder}/node-{number}"]
            peers = [self._initial_cluster(len(HOSTS)), f"--initial-advertise-peer-urls={self.peer_urls[number]}"]
            run(VERSIONS / self.version / "etcdutl", "snapshot", "restore", snapshot, *place, *peers)

        with ThreadPoolExecutor() as pool:
            list(pool.map(unpack, range(len(HOSTS))))
        self.create(len(HOSTS))

    def grow(self) -> None:
        """Adds the other members to the first, each as a learner that is then promoted."""
        for number in range(1, len(HOSTS)):
            added = self._retry("member", "add", f"node-{number}", "--learner", f"--peer-urls={self.peer_urls[number]}", "-w", "json")
            # The last value of a repeated flag counts.
            self.flags += [self._initial_cluster(number + 1), "--initial-cluster-state=existing"]
            self.start(number)
            self._retry("member", "promote", f"{json.loads(added)['member']['ID']:x}")
            self._await_member(number)

    def upgrade(self, version: str) -> None:
        self.version = version
        for number in list(self.processes):
            self.stop(number)
            self.start(number)
            self._await_member(number)

    def stop(self, number: int) -> None:
        process = self.processes.pop(number)
        process.terminate()
        process.wait()

    def _initial_cluster(self, size: int) -> str:
        return "--initial-cluster=" + ",".join(f"node-{number}={self.peer_urls[number]}" for number in range(size))

    def _await_member(self, number: int) -> None:
        with Client(self.urls[number], self.certificates) as client:
            until(f"member {number} serves", client.answers, 300, POLL_SECONDS)

    def _retry(self, *words: str) -> str:
        """etcd refuses a change of its members until the last one has settled."""

        def attempt() -> str | None:
            done = self.etcdctl(*words, check=False)
            return done.stdout if done.returncode == 0 else None

        return until(f"etcd accepts `{' '.join(words[:2])}`", attempt, 300, 0.25)
