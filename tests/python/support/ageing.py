"""An instance on a shifted clock, and the writes that age it."""

import itertools
import json
import os
from datetime import datetime

from .etcd import Client, _field, etcdctl
from .life import DEFAULT_POLICY, credentials_of
from .progress import caught_up
from .waiting import until


def put(key, value=b""):
    return _field(2, _field(2, _field(1, key.encode()) + _field(2, value)))


class Instance:
    """One member with the defaults, on a `ShiftedServer`."""

    def __init__(self, server, version, name):
        self.server, self.version, self.name = server, version, name
        self.id = server.cetcd("create", name, "--size", "1", "--version", version).strip()
        self.endpoint = self.json("get")["Endpoint"]
        self.certificates = credentials_of(self, self.id, server.home / name)
        self.client = server.on_exit.enter_context(Client(self.endpoint, self.certificates, connect_ms=1000))
        self._numbers = itertools.count()

    def run(self, command, *arguments, **options):
        return self.server.cetcd(*command.split(), self.name, *arguments, **options)

    def json(self, command, *arguments):
        return self.run(command, *arguments, "-o", "json")

    def call(self, action, parameters=None):
        return self.server.cetcd("api", "call", action, "--json", json.dumps({"InstanceId": self.id, **(parameters or {})}), "-o", "json")

    def problem(self, kind):
        """The condition, if it fails."""
        return next((one for one in self.call("DescribeEtcdHealth")["Conditions"] if one["Type"] == kind and not one["Holds"]), None)

    def has(self, revision):
        done = etcdctl(self.version, self.endpoint, self.certificates, "get", "absent", f"--rev={revision}", check=False)
        assert done.returncode == 0 or "compacted" in done.stderr, done.stderr
        return done.returncode == 0

    def transact(self, transactions):
        """Sends the transactions, several at a time."""
        txn = self.client.channel.unary_unary("/etcdserverpb.KV/Txn")
        transactions = iter(transactions)
        while calls := [txn.future(one, timeout=60) for one in itertools.islice(transactions, 16)]:
            for call in calls:
                call.result()

    def overwrite(self, writes, size, keys=700):
        """Overwrites `keys` keys in turn, with values that do not compress."""
        numbers = itertools.islice(self._numbers, writes)
        self.transact(put(f"/steady/{number % keys}", os.urandom(size)) for number in numbers)

    def leave_lock_keys(self, holders):
        """Creates and deletes one key for each holder of the lock `/lock`, a hundred at a time."""
        groups = [f"/lock/{next(self._numbers):014x}" for _ in range(holders // 100)]
        self.transact(b"".join(put(f"{group}{number:02}") for number in range(100)) for group in groups)
        self.transact(_field(2, _field(3, _field(1, group.encode()) + _field(2, f"{group}~".encode()))) for group in groups)

    def wake(self):
        """Makes the controllers look at the clock, because their timers keep the real time."""
        self.run("settings", "--description", str(next(self._numbers)))

    def observed(self):
        """Waits for two observations, because the history is measured between one and the next."""
        caught_up(self.server, self.id, passes=2, wake=True)

    def snapshots(self):
        return sorted(self.call("DescribeEtcdBackups", {"Limit": 100})["Backups"], key=lambda one: one["Name"])

    def next_snapshot(self, policy=DEFAULT_POLICY):
        """Lets time pass until the policy's next run. Returns its snapshot once it is stored or has failed twice.

        The following run is then a whole interval away, so it cannot start before the test asks for it."""
        self.observed()
        caught_up(self.server, self.id, "comparison", wake=True)
        (slot,) = (datetime.fromisoformat(one["NextSlot"]) for one in self.json("backup-policy list") if one["Name"] == policy)
        self.server.clock.advance_to(slot)
        self.wake()

        def finished():
            new = [one for one in self.snapshots() if one["Name"] == f"{policy}-{slot:%Y%m%dT%H%M%SZ}"]
            stored = [one for one in new if one["State"] == "done"]
            failed = [one for one in new if one["State"] in ("pending", "failed") and one["Attempts"] > 1]
            return next(iter(stored + failed), None)

        return until("the policy runs", finished, 180, 0.5)
