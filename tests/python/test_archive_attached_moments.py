"""Random moments of an attached cluster are restored and compared with what a recorder read from the cluster itself."""

import os

import pytest
from support import archive
from support.etcd import _field, _int_field
from support.moments import call
from support.server import free_port, newest_of_each_line
from support.source import Source
from support.waiting import until
from support.watched import Watched, pairs
from test_attach import served

TARGETS = int(os.environ.get("CETCD_TEST_MOMENTS", "20"))
BULK_KEYS, KEYS_PER_TXN = 50_000, 1000
# Beside other tests, etcd itself times out on the large transactions.
pytestmark = [pytest.mark.variant, pytest.mark.alone, pytest.mark.timeout(600 + 30 * TARGETS)]


def pytest_generate_tests(metafunc):
    lines = [line for line in newest_of_each_line() if not line.startswith("v3.3.")]
    # The oldest line hides deletions at a compacted revision.
    metafunc.parametrize("line", lines if metafunc.config.getoption("--e2e") else lines[:1])


def put(key, value=b"", lease=0):
    return _field(2, _field(2, _field(1, key.encode()) + _field(2, value) + _int_field(3, lease)))


def delete(prefix):
    return _field(2, _field(3, _field(1, prefix.encode()) + _field(2, prefix.encode() + b"~")))


class Recorder:
    """Makes random changes. Each entry of `moments` is a target, its revision and the keys that it must give."""

    def __init__(self, subject, chance):
        self.subject, self.chance, self.moments, self.leases = subject, chance, [], []

    def change(self, client):
        key, number = f"key/{self.chance.randrange(12)}", self.chance.randrange(1, 2**40)
        match self.chance.randrange(6):
            case 0:
                call(client, "KV/Txn", put("counter", str(number).encode()) + delete(key))
            case 1:
                nested = _field(2, _field(4, put(f"{key}/nested", self.chance.randbytes(100))))
                call(client, "KV/Txn", nested + put(key))
            case 2:
                client.grant(number, 36_000)
                client.put_leased([key, f"{key}/leased"], number)
                self.leases.append(number)
            case 3 if self.leases:
                client.revoke(self.leases.pop(0))
            case _:
                client.put(key, str(number))

    def record(self, client):
        revision, _ = client.read("counter")
        self.moments.append(({"Revision": revision}, revision, pairs(client, revision)))
        return revision

    def work(self, member=0):
        """Returns the last revision."""
        with self.subject.client(member) as client:
            until("the source serves", client.answers)
            for _ in range(4):
                for _ in range(5):
                    self.change(client)
                client.put("step", str(len(self.moments)))
                revision = self.record(client)
        return revision

    def settle(self, revision):
        archive.archived(self.subject.server, self.subject.id, revision)
        self.moments.append(({"Time": self.subject.time()}, *self.moments[-1][1:]))
        return revision


def test_random_moments_equal_the_recorded_states(line, chance, tmp_path):
    hosts, flags = ["127.0.0.1", "127.0.0.2", "127.0.0.3"], [f"--max-txn-ops={KEYS_PER_TXN}", "--bcrypt-cost=4"]
    with Source(tmp_path / "source", line, hosts, ports=(free_port(), free_port()), flags=flags) as source, served() as server:
        source.enable_auth("cetcd", "secret")
        subject = Watched(server, source, tmp_path, ETCDCTL_USER="cetcd", ETCDCTL_PASSWORD="secret")
        recorder = Recorder(subject, chance)
        with subject.client() as client:
            client.grant(1, seconds=2)
            client.put_leased(["expires/a", "expires/b"], 1)
            until("the lease expires", lambda: client.get("expires/a") is None)
            source.etcdctl("compact", str(recorder.settle(recorder.work())))
            for start in range(0, BULK_KEYS, KEYS_PER_TXN):
                call(client, "KV/Txn", b"".join(put(f"bulk/{number:05}") for number in range(start, start + KEYS_PER_TXN)))
            recorder.record(client)
            call(client, "KV/Txn", delete("bulk/"))
            archive.archived(server, subject.id, recorder.record(client))
            required = recorder.moments[-2:]

        # The watch is on one of the two members that are killed in turn, because it avoids the leader.
        with subject.client() as client:
            leader_id = client.status()["leader"]
        members = {}
        for number in range(3):
            with subject.client(number) as client:
                members[number] = client.status()["member"] == leader_id
        *followers, leader = sorted(members, key=members.get)
        for number in followers:
            source.kill(number)
            recorder.settle(recorder.work(leader))
            source.start(number)
            with subject.client(number) as client:
                until("the member is back", client.answers)

        # A compaction at the last archived revision loses nothing.
        source.etcdctl("compact", str(recorder.moments[-1][1]))
        server.kill()
        revision = recorder.work()
        server.start()
        before_gap = recorder.settle(revision)
        required.append(recorder.moments[-2])
        assert not subject.describe()["Gaps"]

        # One revision later, it may hide the deletions of a transaction.
        server.stop()
        with subject.client() as client:
            call(client, "KV/Txn", put("counter") + delete("step"))
            source.etcdctl("compact", str(before_gap + 1))
            after_gap = client.put("unseen", "value")
        server.start()
        gaps = archive.wait(server, subject.id, "the gap is closed", lambda found: len(found["Spans"]) == 2 and found["Gaps"])["Gaps"]
        assert [(gap["FirstRevision"], gap["LastRevision"]) for gap in gaps] == [(before_gap, after_gap)]
        assert str(after_gap) in subject.restore("--revision", str(before_gap + 1), "--new", "copy", code=3)
        source.etcdctl("compact", str(recorder.settle(recorder.work())))
        required.append(recorder.moments[-1])
        while len(recorder.moments) < TARGETS:
            recorder.settle(recorder.work())
        assert subject.describe()["Gaps"] == gaps
        for number in range(3):
            source.kill(number)

        others = [moment for moment in recorder.moments if moment not in required]
        for point, revision, recorded in [*required, *chance.sample(others, max(0, TARGETS - len(required)))]:
            with subject.copy(**point) as (client, snapshot):
                assert (snapshot["Revision"], pairs(client)) == (revision, recorded), point
