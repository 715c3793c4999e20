"""Generates the etcd data of a Kubernetes cluster with 100 nodes, for tests and benchmarks."""

import contextlib
import subprocess

from .etcd import _field
from .moments import call
from .server import ROOT

NAMESPACES, OBJECTS_PER_NAMESPACE, RENEWALS = 300, 200, 924_000
DELETED = "team-001"
# Two steps stay below the backlog that a watched archive catches up on.
RENEWALS_PER_STEP = 9_240


class Production:
    """`scale` multiplies the namespaces and the renewals. Use it in a `with` block, which stops the writing program."""

    def __init__(self, endpoint, certificates, scale=1.0):
        program = subprocess.check_output([ROOT / "scripts/test-env", "go-clients"], text=True).strip()
        command = [program, "production", endpoint, *(certificates / name for name in ("ca.pem", "client.pem", "client.key"))]
        self.scale, self.process = scale, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def _run(self, step, number=0):
        print(step, number, file=self.process.stdin, flush=True)
        return int(self.process.stdout.readline())

    def create_objects(self):
        """Writes objects of 6 KB, and compacts their history."""
        self._run("namespaces", max(2, round(NAMESPACES * self.scale)))
        return self.compact()

    def compact(self):
        return self._run("compact", self._run("revision"))

    def live_a_day(self, wait_until_archived, days=1.0, batched=False):
        """Renews the nodes' Leases without pauses, compacts regularly, and deletes a namespace half-way. Returns the revision.

        `batched` puts 20 renewals into each transaction, which is faster but makes fewer revisions."""
        renewals = round(RENEWALS * self.scale * days)
        steps, revision = max(4, -(-renewals // RENEWALS_PER_STEP)), self._run("revision")
        for step in range(steps):
            if step == steps // 2:
                self._run("delete", int(DELETED.removeprefix("team-")))
            earlier, revision = revision, self._run("renew-batched" if batched else "renew", renewals // steps)
            wait_until_archived(earlier)
            self._run("compact", earlier)
        wait_until_archived(revision)
        return revision

    @contextlib.contextmanager
    def writing(self, per_second=100):
        self._run("start", per_second)
        yield
        self._run("stop")


def put_many(client, prefix, count, value=b"on"):
    """Writes numbered keys, 125 in each transaction."""
    for first in range(0, count, 125):
        puts = (_field(1, f"{prefix}{number}".encode()) + _field(2, value) for number in range(first, min(count, first + 125)))
        call(client, "KV/Txn", b"".join(_field(2, _field(2, put)) for put in puts))
