"""Members that apply the same log and hold different data."""

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, _field, _fields, _int_field, etcdctl
from support.life import creation, follow_creation
from support.members import health, member_processes
from support.server import VERSIONS, Server, installed_versions
from support.waiting import until

OLD, LENIENT, STRICT = "v3.4.23", "v3.5.16", "v3.5.30"
PASSWORD = "correct-horse"

pytestmark = [
    pytest.mark.timeout(400),
    pytest.mark.skipif(not {OLD, LENIENT, STRICT} <= set(installed_versions()), reason="needs etcd 3.4.23, 3.5.16 and 3.5.30"),
]


def server_with(tmp_path, scripts):
    """A server that runs a line of shell before it starts etcd. `scripts` has one for each version."""
    for version, line in scripts.items():
        folder = tmp_path / "versions" / version
        folder.mkdir(parents=True)
        for program in (VERSIONS / version).glob("etcd?*"):
            (folder / program.name).symlink_to(program)
        (folder / "etcd").write_text(f'#!/bin/sh\n{line}\nexec "{VERSIONS / version / "etcd"}" "$@"\n')
        (folder / "etcd").chmod(0o755)
    return Server({"CETCD_ETCD_VERSIONS_DIR": str(tmp_path / "versions"), "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"})


def strict_members(ordinals):
    """Makes these members run the stricter patch release without cetcd's knowledge."""
    return {LENIENT: f'case "$1" in --name=*-[{ordinals}]) exec "{VERSIONS / STRICT / "etcd"}" "$@" ;; esac'}


class Cluster:
    """An instance with password authentication, and the user `ann`, who may only write."""

    def __init__(self, server, version, size):
        self.server, self.api = server, Sdk(server)
        plain = {"SecuritySettings": {"Https": False, "ClientCertAuth": False}}
        self.id = self.api.call("CreateEtcdInstance", creation(version, size, AdvancedSettings=plain))["InstanceId"]
        follow_creation(self.api, self.id)
        cetcd(server, "auth", "enable", self.id, "--password-stdin", stdin=PASSWORD)
        cetcd(server, "auth", "role", "set", self.id, "writer", "--prefix", "write=/")
        self.set_user("ann", "--role", "writer", "--password-stdin")

    def set_user(self, *arguments, code=0):
        return cetcd(self.server, "auth", "user", "set", self.id, *arguments, stdin=PASSWORD, code=code)

    def urls(self):
        return [process.flag("listen-client-urls") for _, process in sorted(member_processes(self.server, self.id).items())]

    def send(self, ordinal, user, method, request):
        with Client(self.urls()[ordinal], None) as client:
            login = _field(1, user.encode()) + _field(2, PASSWORD.encode())
            token = dict(_fields(client.channel.unary_unary("/etcdserverpb.Auth/Authenticate")(login, timeout=30)))[2]
            client.channel.unary_unary(f"/etcdserverpb.{method}")(request, timeout=30, metadata=[("token", token.decode())])

    def write_with_prev_kv(self, ordinal):
        put = _field(1, b"/key") + _field(2, b"kept") + _int_field(4, 1)
        self.send(ordinal, "ann", "KV/Txn", _field(2, _field(2, put)))

    def values(self):
        read = ("--user", f"root:{PASSWORD}", "get", "/key", "--print-value-only")
        return [etcdctl(STRICT, url, None, *read).stdout.strip() for url in self.urls()]

    def resize(self, size):
        self.api.call("ResizeEtcdInstance", {"InstanceId": self.id, "Size": size})

    def inconsistency(self):
        condition = until("the check has a result", lambda: health(self.api, self.id).get("DataConsistent"), 60)
        return "" if condition["Holds"] else condition["Reason"]

    def quarantined(self):
        return list((self.server.data_dir / "runtime/aside" / self.id).glob("*"))


def test_members_that_join_after_an_upgrade_have_every_write(own_server):
    cluster = Cluster(own_server, LENIENT, 1)
    cluster.write_with_prev_kv(0)
    cetcd(own_server, "upgrade", cluster.id, STRICT)
    cluster.resize(3)
    until_idle(cluster.api, cluster.id, 240)
    assert cluster.values() == ["kept"] * 3
    assert not cluster.inconsistency() and not cluster.quarantined()


@pytest.mark.variant
def test_a_learner_that_dropped_a_write_joins_again(tmp_path):
    with server_with(tmp_path, strict_members("12")) as server:
        cluster = Cluster(server.start(), LENIENT, 1)
        cluster.write_with_prev_kv(0)
        cluster.resize(3)
        until_idle(cluster.api, cluster.id, 240)
        assert cluster.values() == ["kept"] * 3
        assert cluster.quarantined()


@pytest.mark.variant
def test_the_only_right_copy_is_reported_kept_and_restored(tmp_path):
    with server_with(tmp_path, strict_members("02")) as server:
        cluster = Cluster(server.start(), LENIENT, 3)
        cluster.write_with_prev_kv(1)
        cluster.resize(1)
        until("the difference is reported", lambda: "than on member 1" in cluster.inconsistency(), 60)
        assert cluster.values() == ["", "kept", ""]
        assert "raised" not in {alarm["State"] for alarm in cetcd(server, "alarm", cluster.id, "--output", "json")}
        activate, corrupt = 1, 2
        cluster.send(1, "root", "Maintenance/Alarm", _int_field(1, activate) + _int_field(3, corrupt))
        until("the alarm is seen", lambda: "raised a CORRUPT alarm" in cluster.inconsistency(), 60)
        cetcd(server, "snapshot", "create", cluster.id, "right")
        cetcd(server, "snapshot", "restore", cluster.id, "right", "--replace")
        until_idle(cluster.api, cluster.id)
        assert set(cluster.values()) == {"kept"} and not cluster.inconsistency()


@pytest.mark.variant
def test_passwords_are_guarded_between_3_4_and_3_5(tmp_path):
    first, waiting, hold = tmp_path / "first", tmp_path / "waiting", tmp_path / "hold"
    hold.touch()
    wait = f'touch "{waiting}"; while [ -e "{hold}" ]; do sleep 0.1; done'
    second_waits = f'case "$1" in --name=*) mkdir "{first}" 2>/dev/null || {{ {wait}; }} ;; esac'
    with server_with(tmp_path, {OLD: "", STRICT: second_waits}) as server:
        cluster = Cluster(server.start(), OLD, 3)
        try:
            output = output_of(server, "upgrade", cluster.id, STRICT, "--no-wait")
            until("one member runs each version", waiting.exists, 120)
            assert "empty password" in cluster.set_user("ann", "--password-stdin", code=3)
            assert "empty password" in cluster.set_user("bob", code=3)
            assert "must not add etcd users or change passwords" in output
            cluster.set_user("ann", "--role", "writer")
            upgraded = next(process for process in server.processes("etcd") if STRICT in process.argv[0])
            etcdctl(STRICT, upgraded.flag("listen-client-urls"), None, "--user", f"root:{PASSWORD}", "user", "add", "eve:secret")
        finally:
            hold.unlink()
        reason = until("the empty password is reported", cluster.inconsistency, 120)
        assert "`eve` has an empty password" in reason and "`ann`" not in reason
        cluster.set_user("eve", "--password-stdin")
        until("the report ends", lambda: not cluster.inconsistency(), 60)
