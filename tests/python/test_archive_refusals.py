"""Transactions that only the receiving member refuses (https://github.com/etcd-io/etcd/issues/18667)."""

import contextlib
import os
import signal

import grpc
import pytest
from support import archive
from support.command import cetcd
from support.etcd import Client, _field, _int_field
from support.members import client_url, health, member_processes, settled
from support.moments import Archived, call, state
from support.server import NO_RATE_LIMIT, needs_own_members, newest_of_each_line, server_fixture, version_to_test
from support.waiting import until
from test_cluster_users import issued
from test_history import history

pytestmark = [needs_own_members, pytest.mark.timeout(400)]
OTHER_VERSIONS = [one for one in newest_of_each_line() if one != version_to_test() and not one.startswith("v3.3")]
THEN, ELSE = 2, 3
FUTURE = 1_000_000

server = server_fixture({**NO_RATE_LIMIT, "CETCD_CONSOLE_KEYS": "write"})


def put(key, value):
    return _field(2, _field(1, key.encode()) + _field(2, value.encode()))


def get(key, revision=0, end=""):
    return _field(1, _field(1, key.encode()) + _field(2, end.encode()) + _int_field(4, revision))


def nested(operation):
    return _field(4, _field(THEN, operation))


def claim(client, key, value, read=None, branch=THEN, read_branch=None):
    """Creates the key unless it exists. The put is in `branch`. Returns whether etcd accepted the transaction."""
    equal, greater = 0, 1
    compare = _int_field(1, equal if branch == THEN else greater) + _field(3, key.encode()) + _int_field(4, 0)
    request = _field(1, compare) + _field(branch, put(key, value)) + (_field(read_branch or branch, read) if read else b"")
    try:
        call(client, "KV/Txn", request)
    except grpc.RpcError as error:
        assert error.code() in (grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.OUT_OF_RANGE), error
        return False
    return True


def refuse_and_repeat(client, key):
    assert not claim(client, key, "refused", get(key, FUTURE))
    assert claim(client, key, "acknowledged")


@contextlib.contextmanager
def between_two_marks(server):
    (archiver,) = [process for process in server.processes() if "archiver" in process.argv]
    os.kill(archiver.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(archiver.pid, signal.SIGCONT)


def members(subject):
    """Clients of the followers by ordinal, and then of the leader."""
    processes = sorted(member_processes(subject.server, subject.id).items())
    clients = [Client(client_url(process), subject.certificates) for _, process in processes]
    return sorted(clients, key=lambda client: (status := client.status())["leader"] == status["member"])


def await_repair(subject, key, value):
    """Waits until the member that differed has been replaced, and the archive has a base of the kept copy."""
    until("a member is quarantined", lambda: list(subject.server.data_dir.glob(f"runtime/aside/{subject.id}/*")), 120)

    def is_repaired():
        with contextlib.suppress(grpc.RpcError, AssertionError):
            settled(subject.server, subject.id, subject.certificates, subject.version, zones)
            return health(subject.api, subject.id).get("DataConsistent", {}).get("Holds")

    described = subject.api.call("DescribeEtcdInstances", {"InstanceIds": [subject.id]})["Etcds"][0]
    zones = [int(member["Zone"].rsplit("-", 1)[1]) for member in described["Members"]]
    until("the member has joined again", is_repaired, 120)
    assert [client.get(key) for client in members(subject)] == [value] * 3
    until("a new base is taken", lambda: len(bases(subject)) > 1, 60)
    assert any("keys of members that differ" in line and key in line for line in subject.server.log_tail(5000).splitlines())


def bases(subject):
    return list(subject.server.data_dir.glob(f"backups/archive/{subject.id}/*/bases/**/manifests/*"))


@pytest.mark.parametrize("release", [version_to_test(), *(pytest.param(one, marks=pytest.mark.variant) for one in OTHER_VERSIONS)])
def test_restore_and_history_leave_out_refused_transactions(server, release, tmp_path):
    subject = Archived(server, release, tmp_path)
    cetcd(server, "auth", "enable", subject.id, "--password-stdin", stdin="correct-horse\n")
    cetcd(server, "auth", "role", "set", subject.id, "app", "--prefix", "readwrite=/app/")
    cetcd(server, "auth", "user", "set", subject.id, "ann", "--role", "app", "--password-stdin", stdin="hunter2\n")
    subject.certificates = issued(server, subject.id, tmp_path, "--user", "root")
    subject.put("/app/old", "1")
    compacted = subject.put("/app/old", "2")
    subject.ctl("compact", str(compacted))
    cases = {
        "forbidden": ({"read": get("/other")}, False),
        "forbidden-range": ({"read": get("/app/", end="\0"), "branch": ELSE}, False),
        "forbidden-other-branch": ({"read": get("/other"), "read_branch": ELSE}, False),
        "compacted": ({"read": get("/app/old", compacted - 1)}, False),
        "compacted-nested": ({"read": nested(get("/app/old", compacted - 1))}, False),
        "future": ({"read": get("/app/old", FUTURE), "branch": ELSE}, False),
        "future-other-branch": ({"read": get("/app/old", FUTURE), "read_branch": ELSE}, True),
        "allowed": ({"read": get("/app/", compacted, "/app0")}, True),
        # Only later patch releases check permissions in nested transactions.
        "forbidden-nested": ({"read": nested(get("/other"))}, None),
    }
    with Client(subject.endpoint, issued(server, subject.id, tmp_path, "--user", "ann")) as ann, between_two_marks(server):
        for name, (options, is_accepted) in cases.items():
            assert is_accepted in (claim(ann, f"/app/{name}", "first", **options), None), name
            assert claim(ann, f"/app/{name}", "second")
        assert not claim(ann, "/app/not-repeated", "first", get("/other"))
    # History is read from a replay once the cluster has compacted it.
    subject.ctl("compact", str(subject.put("/end", "last")))
    subject.put("/end", "compacted")
    wanted = subject.state()

    with subject.copy(Latest=True) as (client, _):
        assert state(client) == wanted
    changes = history(server, subject.id, "--prefix", "/app/", "--values")["Changes"]
    written = {change["Key"]: change["Value"]["Content"].encode() for change in changes if change["Key"] != "/app/old"}
    assert written == {f"/app/{name}": wanted["keys"][f"/app/{name}"][3] for name in cases}


def test_history_and_undo_survive_a_read_of_a_compacted_revision(server, version, tmp_path):
    subject = Archived(server, version, tmp_path)
    old = subject.put("/app/a", "1")
    subject.ctl("compact", str(subject.put("/app/a", "2")))
    with subject.client() as client:
        assert not claim(client, "/app/refused", "1", get("/app/a", old))
    target = subject.put("/app/b", "kept")
    subject.put("/app/b", "mistake")
    subject.ctl("compact", str(subject.put("/end", "1")))

    changes = history(server, subject.id, "--prefix", "/app/")["Changes"]
    assert [change["Key"] for change in changes] == ["/app/b", "/app/b", "/app/a", "/app/a"]
    cetcd(server, "undo", subject.id, "--prefix", "/app/", "--to", str(target))
    with subject.client() as client:
        assert [client.get(f"/app/{name}") for name in ("a", "b", "refused")] == ["2", "kept", None]


@pytest.mark.variant
def test_history_lists_the_changes_before_members_diverged(server, version, tmp_path):
    subject = Archived(server, version, tmp_path, 3)
    old = subject.put("/app/a", "1")
    subject.ctl("compact", str(subject.put("/app/a", "2")))
    assert not claim(members(subject)[-1], "/app/refused", "1", get("/app/a", old))
    archive.archived(server, subject.id, members(subject)[-1].put("/end", "1"))
    assert [change["Revision"] for change in history(server, subject.id, "/app/a")["Changes"]] == [old + 1, old]


@pytest.mark.variant
def test_archive_follows_the_copy_that_the_repair_keeps(server, version, tmp_path):
    subject = Archived(server, version, tmp_path, 3)
    before = subject.put("key", "before")
    assert not claim(members(subject)[-1], "owner", "refused by the leader", get("key", FUTURE))
    await_repair(subject, "owner", "refused by the leader")
    archive.wait(server, subject.id, "the leader's marks are withdrawn", lambda found: found["Gaps"], 120)
    subject.put("key", "after")
    with subject.copy(Latest=True) as (client, _):
        assert state(client) == subject.state()
    with subject.copy(Revision=before) as (client, _):
        assert (client.get("key"), client.get("owner")) == ("before", None)


@pytest.mark.variant
def test_base_of_the_replaced_member_is_withdrawn(server, version, tmp_path):
    subject = Archived(server, version, tmp_path, 3)
    cetcd(server, "archive", "disable", subject.id)
    cetcd(server, "archive", "delete", subject.id, "--yes")
    until("the archive is deleted", lambda: subject.describe()["State"] == "disabled" and not bases(subject), 90)
    source = members(subject)[0]
    refuse_and_repeat(source, "owner")
    archive.enable(server, subject.id)
    stray = subject.put("key", "equal revisions")
    source.raise_corrupt()
    await_repair(subject, "owner", "refused")
    revision = subject.put("key", "after")
    archive.wait(server, subject.id, "the base is withdrawn", lambda found: "damaged" in found["Message"], 120)
    assert "does not cover" in subject.restore("--revision", str(stray - 1), "--replace", code=3)
    with subject.copy(Revision=revision) as (client, _):
        assert client.get("owner") == "refused"


@pytest.mark.variant
def test_data_without_a_majority_is_refused_until_the_next_base(server, version, tmp_path):
    subject = Archived(server, version, tmp_path, 3)
    with between_two_marks(server):
        refuse_and_repeat(members(subject)[1], "one")
        assert claim(members(subject)[0], "harmless", "applied everywhere", get("one", 1))
    agreed = subject.put("key", "two of three agree")
    with between_two_marks(server):
        refuse_and_repeat(members(subject)[2], "two")
    disputed = subject.put("key", "all three differ")

    refusal = subject.restore("--revision", str(disputed), "--replace", code=1)
    assert "no majority" in refusal and "--at 20" in refusal
    archive.wait(server, subject.id, "the log is withdrawn", lambda found: found["Gaps"])
    until("a new base is taken", lambda: len(bases(subject)) > 1, 60)
    with subject.copy(Revision=agreed) as (client, _):
        assert client.get("one") == "refused"
