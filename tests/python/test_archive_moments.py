"""Random moments of an eventful history are restored and compared with what a recorder saw."""

import os

import grpc
import pytest
from support import archive
from support.command import cetcd
from support.etcd import Client, _field, _int_field
from support.members import client_url, member_processes
from support.moments import Archived, call, state
from support.server import installed, needs_own_members
from support.waiting import until

TARGETS = int(os.environ.get("CETCD_TEST_MOMENTS", "20"))
pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(600 + 30 * TARGETS)]


class Recorder:
    """Makes random changes. Each entry of `moments` is a target, its revision and the state that it must give."""

    def __init__(self, subject, chance):
        self.subject, self.chance, self.moments = subject, chance, []

    def change(self, client):
        key, number = f"key/{self.chance.randrange(12)}", self.chance.randrange(1, 2**40)
        match self.chance.randrange(6):
            case 0:
                call(client, "KV/DeleteRange", _field(1, key.encode()) + _field(2, key.encode() + b"~"))
            case 1:
                assert not client.swap(key, "never", "lost")[1]
            case 2:
                client.grant(number, 36_000)
                client.put_leased([key, f"{key}/leased"], number)
            case 3:
                client.add_role(f"role-{number}", [key])
            case _:
                client.put(key, str(number))

    def work(self):
        subject, points = self.subject, []
        subject.put("phase", str(len(self.moments)))
        with subject.client() as client:
            client.grant(1, seconds=2)
            client.put_leased(["expires"], 1)
            until("the lease expires", lambda: client.get("expires") is None)
            for step in range(4):
                for _ in range(8):
                    self.change(client)
                revision = client.put("step", str(step))
                points.append(({"Revision": revision}, revision, state(client)))
                if step == 1:
                    call(client, "KV/Compact", _int_field(1, revision))
        archive.archived(subject.server, subject.id, revision)
        described = subject.describe()
        points.append(({"Index": described["LatestIndex"]}, *points[-1][1:]))
        self.moments += [({**point, "Timeline": described["Timeline"]}, *rest) for point, *rest in points]
        self.moments.append(({"Time": subject.time()}, *points[-1][1:]))


def put_returning_previous(subject):
    """A transaction of a user who may write the key but not read it. 3.5.16 commits it, and 3.5.30 refuses it."""
    with Client(client_url(next(iter(member_processes(subject.server, subject.id).values()))), subject.certificates) as client:
        token = dict(call(client, "Auth/Authenticate", _field(1, b"writer") + _field(2, b"secret")))[2].decode()
        put = _field(1, b"write-only") + _field(2, b"committed") + _int_field(4, 1)
        client.channel.unary_unary("/etcdserverpb.KV/Txn")(_field(2, _field(2, put)), timeout=10, metadata=[("token", token)])


def move_leader(subject):
    urls = {}
    for member in member_processes(subject.server, subject.id).values():
        with Client(client_url(member), subject.certificates) as client:
            status = client.status()
        urls[status["member"]] = client_url(member)
    with Client(urls.pop(status["leader"]), subject.certificates) as client:
        call(client, "Maintenance/MoveLeader", _int_field(1, min(urls)))


def differences(recorded, restored, path=()):
    if isinstance(recorded, dict) and isinstance(restored, dict):
        for name in recorded.keys() | restored.keys():
            yield from differences(recorded.get(name), restored.get(name), (*path, name))
    elif recorded != restored:
        yield path, recorded, restored


def test_random_moments_equal_the_recorded_states(own_server, chance, tmp_path):
    subject = Archived(own_server, installed("v3.5.16"), tmp_path)
    recorder = Recorder(subject, chance)
    recorder.work()
    cetcd(own_server, "auth", "enable", subject.id, CETCD_ROOT_PASSWORD="root-secret")
    subject.ctl("user", "add", "writer:secret")
    subject.ctl("role", "add", "writer")
    subject.ctl("role", "grant-permission", "writer", "write", "write-only")
    subject.ctl("user", "grant-role", "writer", "writer")
    put_returning_previous(subject)
    recorder.work()
    needs_old_patch = recorder.moments[-1]
    assert "write-only" in needs_old_patch[2]["keys"]

    cetcd(own_server, "resize", subject.id, "3")
    move_leader(subject)
    recorder.work()
    cetcd(own_server, "upgrade", subject.id, installed("v3.5.30"))
    with pytest.raises(grpc.RpcError, match="permission denied"):
        put_returning_previous(subject)
    recorder.work()
    subject.restore("--at", needs_old_patch[0]["Time"], "--replace", "--restore-users")
    assert subject.state() == needs_old_patch[2]
    recorder.work()
    cetcd(own_server, "upgrade", subject.id, installed("v3.6"))
    subject.ctl("user", "delete", "writer")
    recorder.work()
    cetcd(own_server, "resize", subject.id, "1")
    recorder.work()
    while len(recorder.moments) < TARGETS:
        recorder.work()

    wrong = []
    for point, revision, recorded in chance.sample(recorder.moments, TARGETS):
        with subject.copy(**point) as (client, snapshot):
            found = list(differences({**recorded, "revision": revision}, {**state(client), "revision": snapshot["Revision"]}))
        # A copy from before `auth enable` gets authentication, and so the user and the role root.
        if b"root" not in recorded["User"]:
            found.remove((("Role", b"root"), None, []))
            found.remove((("User", b"root"), None, [(2, b"root")]))
        wrong += [(point, *difference) for difference in found]
    assert not wrong
