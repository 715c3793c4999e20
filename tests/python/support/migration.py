"""The commands of a migration, and the clients that use a cluster while it is migrated."""

import contextlib
import itertools
import subprocess
import threading

from .server import VERSIONS
from .source import ENVIRONMENT
from .waiting import until


def peer_flags(source, address="10.0.0.5"):
    """The flags of `cetcd migrate start` with which cetcd issues the peer certificates."""
    pki = source.pki.folder
    return [
        f"--peer-ca={pki}/ca.crt",
        f"--peer-ca-key={pki}/ca.key",
        "--default-limits",
        *([f"--peer-address={address}"] if address else []),
    ]


def client_ca_flags(source):
    """The flags with which the source's clients can use the hosted members too."""
    return [f"--client-ca-cert={source.pki.folder}/ca.crt", f"--client-ca-key={source.pki.folder}/ca.key"]


def migration(api, instance):
    return api.extension("DescribeEtcdMigration", {"InstanceId": instance})


def roles(api, instance, side):
    return sorted(member["Role"] for member in migration(api, instance)["Members"] if member["Side"] == side)


class Writer:
    """Calls `write` with 0, 1, 2 and so on in a thread, and keeps the numbers for which it returned true."""

    def __init__(self, write):
        self.acknowledged = []
        self._write, self._stop = write, threading.Event()
        self._thread = threading.Thread(target=self._run)

    def _run(self):
        for number in itertools.count():
            if self._write(number):
                self.acknowledged.append(number)
            if self._stop.wait(0.1):
                return

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join()

    def makes_progress(self):
        before = len(self.acknowledged)
        until("more writes are acknowledged", lambda: len(self.acknowledged) >= before + 2, 60)


@contextlib.contextmanager
def words_of(command, path, environment):
    """Runs a command that watches something. Yields a function that returns the words that it has printed so far."""
    with open(path, "wb") as output, subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, env=environment) as process:

        def words():
            assert process.poll() is None, f"the watch has ended: {command}"
            return path.read_text().split()

        try:
            yield words
        finally:
            process.kill()


def watch(source, endpoints, path):
    """Watches the keys below `key/` from the first revision. etcd's client resumes the watch at another endpoint by itself."""
    command = [VERSIONS / source.version / "etcdctl", f"--endpoints={','.join(endpoints)}", *source.pki.flags()]
    return words_of([*command, "watch", "--prefix", "key/", "--rev=1"], path, ENVIRONMENT)
