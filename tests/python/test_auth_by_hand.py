"""Changes with etcdctl that lock cetcd out: the status reports that, and no outage, while clients are served."""

import contextlib
import signal
import subprocess

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd
from support.life import described
from support.members import health, member_processes, problems, wipe
from support.migration import migration, peer_flags
from support.progress import caught_up
from support.receiver import Receiver
from support.server import NO_RATE_LIMIT, VERSIONS, Server, free_port, installed_versions, needs_own_members
from support.source import Source
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(300)]

# From 3.5.28 on, etcd reports even its status only after a login.
OPEN_STATUS, HIDDEN_STATUS = "v3.5.16", "v3.5.30"
OUTAGES = {"Quorum", "MembersHealthy", "EndpointServing"}


def etcd_version(version, *marks):
    is_missing = version not in installed_versions()
    return pytest.param(version, marks=[pytest.mark.skipif(is_missing, reason=f"needs etcd {version}"), *marks])


both_versions = pytest.mark.parametrize("etcd", [etcd_version(OPEN_STATUS), etcd_version(HIDDEN_STATUS)])


@pytest.fixture
def receiver():
    with Receiver() as receiver:
        yield receiver


@pytest.fixture
def service(receiver):
    settings = {
        **NO_RATE_LIMIT,
        "CETCD_RECOVERY_POLICY": "automatic",
        "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}",
        "CETCD_ALERTS_AFTER_SECONDS": "0",
    }
    with Server(settings, remote=False) as server:
        yield server.start()


class LockedOut:
    """An instance whose root got the password `second` from etcdctl."""

    def __init__(self, server, version, size):
        self.server, self.version, self.api = server, version, Sdk(server)
        flags = (f"--size={size}", f"--version={version}", "--client-auth=password", "--no-tls")
        self.id = cetcd(server, "create", "shop", *flags, CETCD_ROOT_PASSWORD="first").strip()
        self.endpoint = described(self.api, self.id)["Endpoint"]
        self.ctl("user", "passwd", "root", "--interactive=false", password="first", stdin="second\n")
        until("the refused login is reported", lambda: "Reconciled" in problems(self.api, self.id), 60)

    def ctl(self, *arguments, password="second", stdin=""):
        command = [VERSIONS / self.version / "etcdctl", f"--endpoints={self.endpoint}", f"--user=root:{password}", "--dial-timeout=15s"]
        return subprocess.run([*command, *arguments], input=stdin, stdout=subprocess.PIPE, text=True, timeout=60, check=True, env={}).stdout

    def pids(self):
        return {name: process.pid for name, process in member_processes(self.server, self.id).items()}

    def outages(self):
        return OUTAGES & problems(self.api, self.id)

    def supply_password(self):
        (summary,) = self.api.extension("DescribeEtcdHealthSummary", {"InstanceIds": [self.id]})["Instances"]
        assert summary["NextCommand"] == f"cetcd auth password {self.id}", summary
        cetcd(self.server, "auth", "password", self.id, "--password-stdin", stdin="second\n")
        until_idle(self.api, self.id)
        until("nothing fails", lambda: not problems(self.api, self.id), 60)


@pytest.mark.parametrize("etcd", [etcd_version(OPEN_STATUS, pytest.mark.variant), etcd_version(HIDDEN_STATUS)])
def test_changed_root_password_is_no_outage(service, receiver, etcd):
    shop = LockedOut(service, etcd, 1)
    pids = shop.pids()

    def assert_served():
        shop.ctl("put", "key", "value")
        assert not shop.outages()
        assert [one["Status"] for one in described(shop.api, shop.id)["Members"]] == ["Running"]
        status = " ".join(cetcd(service, "status", "shop").split())
        assert "cannot log in" in status and "clients are served" in status and "cetcd auth password" in status, status
        assert "recover " not in status and "lost quorum" not in status, status

    assert_served()
    until("the alert fires", lambda: receiver.heard("Reconciled"))
    service.kill()
    service.start()
    caught_up(service, shop.id, "reconciler")
    assert_served()
    cetcd(service, "recover", "shop", "--yes", code=1)
    assert "rejected this password" in cetcd(service, "auth", "password", "shop", "--password-stdin", stdin="first\n", code=3)
    # A kill just after a delivery repeats it.
    fired = receiver.heard("Reconciled")
    assert fired in (["firing"], ["firing", "firing"])

    shop.supply_password()
    cetcd(service, "snapshot", "create", "shop", "after")
    until("the alert resolves", lambda: receiver.heard("Reconciled") == [*fired, "resolved"])
    assert not [kind for kind in OUTAGES if receiver.heard(kind)]
    assert "MemberDown" not in str(cetcd(service, "events", "shop", "--output", "json"))
    assert shop.pids() == pids


@pytest.mark.variant
@both_versions
def test_crashes_and_a_lost_quorum_are_handled_without_a_login(service, receiver, etcd):
    shop = LockedOut(service, etcd, 3)
    before = shop.pids()
    first, *others = member_processes(service, shop.id).values()

    first.kill()
    until("the member is restarted", lambda: len(set(shop.pids().values()) - set(before.values())) == 1, 60)
    until("all members serve", lambda: not shop.outages(), 60)
    shop.ctl("put", "key", "value")

    for member in others:
        member.kill(signal.SIGSTOP)
    until("the loss of quorum is reported", lambda: "Quorum" in shop.outages(), 60)
    assert "clients are served" not in health(shop.api, shop.id)["Reconciled"]["Reason"]
    for member in others:
        member.kill(signal.SIGCONT)
    until("the quorum is back", lambda: not shop.outages(), 60)
    assert receiver.heard("Reconciled") == ["firing"]

    shop.supply_password()
    assert shop.ctl("get", "key", "--print-value-only") == "value\n"
    assert not list((service.data_dir / "runtime/aside" / shop.id).glob("*"))


@pytest.mark.variant
@both_versions
def test_recovery_from_a_real_loss_continues_with_the_password(service, etcd):
    shop = LockedOut(service, etcd, 3)
    shop.ctl("put", "key", "value")
    _, *lost = member_processes(service, shop.id).values()
    service.stop()
    for member in lost:
        member.kill()
        wipe(member)
    service.start()

    def awaits_password():
        conditions = health(shop.api, shop.id)
        return not conditions.get("MembersHealthy", {"Holds": True})["Holds"] and "wait until" in conditions["Reconciled"]["Reason"]

    until("the loss is reported", lambda: "Quorum" in shop.outages(), 60)
    until("the survivor is forced", awaits_password, 120)
    shop.supply_password()
    assert shop.ctl("get", "key", "--print-value-only") == "value\n"


@pytest.mark.variant
@both_versions
def test_changed_password_of_a_migrating_source_is_no_outage(service, tmp_path, etcd):
    hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]
    with Source(tmp_path, etcd, hosts, ports=(free_port(), free_port())) as source:
        source.enable_auth("backup", "first")
        api = Sdk(service)
        attach = ("attach", "prod", "--endpoints", ",".join(source.urls), *source.pki.flags())
        instance = cetcd(service, *attach, ETCDCTL_USER="backup:first").strip()
        until("the source was observed", lambda: described(api, instance)["Status"] == "running", 60)
        cetcd(service, "migrate", "start", "prod", *peer_flags(source, None))
        try:
            source.etcdctl("user", "passwd", "backup", "--interactive=false", stdin="second\n")
            until("the refused login is reported", lambda: "ClusterAccessible" in problems(api, instance), 90)
            assert not OUTAGES & problems(api, instance), health(api, instance)

            cetcd(service, *attach, "--update", "--user=backup", "--password-stdin", stdin="second\n")
            until("the migration is ready", lambda: migration(api, instance)["State"] == "ready", 60)
            until("the login works", lambda: "ClusterAccessible" not in problems(api, instance), 90)
        finally:
            # The server's cleanup cannot delete an instance with an open migration.
            with contextlib.suppress(AssertionError):
                cetcd(service, "migrate", "abort", "prod", "--force")
