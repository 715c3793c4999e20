"""Everything that release 7abda6c stored opens whole: instances, backups, users, policies and the audit log."""

import json
from pathlib import Path

import pytest
from support.changes import until_idle, window_in
from support.clients import Sdk
from support.command import cetcd
from support.earlier import KEYS, VERSION, Earlier, restricted_to
from support.etcd import Client, etcdctl
from support.life import credentials_of, described, wait_until_running
from support.members import member_processes
from support.release_7abda6c import BLOCK, FACTS, READER_PASSWORD, ROOT_PASSWORD
from support.server import VERSIONS
from support.waiting import until

ARCHIVE = Path(__file__).parent / "fixtures/release-7abda6c.tar.xz"
DENIED = "AuthFailure.UnauthorizedOperation"


@pytest.fixture(scope="module")
def server():
    """The built server on the release's data directory, whose members are already running."""
    if not (VERSIONS / VERSION / "etcd").exists():
        pytest.skip(f"needs etcd {VERSION}; run scripts/versions {VERSION}")
    settings = {"CETCD_RUNTIME_ADDRESS_BLOCK": str(BLOCK), "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}
    with Earlier(ARCHIVE, {**settings, "CETCD_MAINTENANCE_WINDOW": window_in(2)}) as server:
        assert server.store_schema() == 2
        server.start_data_plane()
        server.start()
        for name in ("orders", "guarded"):
            wait_until_running(Sdk(server), read_facts(server)["instances"][name], 120)
        yield server


def read_facts(server):
    return json.loads((server.home / FACTS).read_text())


@pytest.fixture
def facts(server):
    return read_facts(server)


@pytest.fixture
def certificates(facts, tmp_path):
    """The client certificate that the release issued for `orders`."""
    for name, text in facts["certificates"].items():
        (tmp_path / name).write_text(text)
    return tmp_path


def with_key(key):
    return {"TENCENTCLOUD_SECRET_ID": key["SecretId"], "TENCENTCLOUD_SECRET_KEY": key["SecretKey"]}


def test_listings_are_unchanged(server, facts):
    for command, old in facts["outputs"].items():
        words = command.replace("policy list orders", "backup-policy list orders").split()
        assert restricted_to(old, cetcd(server, *words, "-o", "json")) == old, command


def test_members_are_adopted_without_a_restart(server, facts):
    running = {process.pid for name in ("orders", "guarded") for process in member_processes(server, facts["instances"][name]).values()}
    assert len(running) == 4 and running < {process.pid for process in server.started}


def test_keys_authenticate_and_policies_apply(server, facts):
    ids, keys = facts["instances"], {name: with_key(key) for name, key in facts["keys"].items()}

    def visible(key):
        return set(cetcd(server, "list", "-o", "name", **key).split())

    def modify(name, key, code):
        return cetcd(server, "settings", ids[name], "--description", "changed", code=code, **key)

    assert visible(keys["deployer"]) == {ids["orders"]}
    modify("orders", keys["deployer"], 0)
    assert DENIED in cetcd(server, "protect", ids["guarded"], code=3, **keys["deployer"])
    assert visible(keys["viewer"]) >= {ids["orders"], ids["guarded"]}
    assert DENIED in modify("orders", keys["viewer"], 3)
    assert "AuthFailure.SecretIdNotFound" in cetcd(server, "list", code=3, **keys["disabled"])
    assert visible(keys["account"]) == set()
    lines = cetcd(server, "access", "role", "assume", facts["role"], **keys["account"]).split()
    assert visible(dict(line.split("=", 1) for line in lines)) == {ids["orders"]}


def test_deletion_protection_applies(server):
    assert "protect" in cetcd(server, "delete", "orders", code=3).lower()


def test_audit_log_verifies_and_continues(server):
    cetcd(server, "access", "user", "create", "later")
    cetcd(server, "access", "user", "delete", "later")
    assert {"CreateRole", "DeleteUser"} <= {record["Action"] for record in cetcd(server, "audit", "list", "--limit", "1000", "-o", "json")}
    cetcd(server, "audit", "verify")


def test_passwords_guard_the_data(server, facts):
    endpoint = described(Sdk(server), facts["instances"]["guarded"])["Endpoint"]

    def run(user, *arguments):
        return etcdctl(VERSION, endpoint, None, *(["--user", user] if user else []), *arguments, check=False)

    for user in (f"root:{ROOT_PASSWORD}", f"reader:{READER_PASSWORD}"):
        assert run(user, "get", "--prefix", "before/", "--print-value-only").stdout.splitlines() == list(KEYS.values())
    assert "permission denied" in run(f"reader:{READER_PASSWORD}", "put", "before/000", "changed").stderr
    assert "authentication failed" in run("root:wrong", "get", "after").stderr
    assert "user name is empty" in run(None, "get", "after").stderr
    # The service logs in with the password that the release sealed.
    cetcd(server, "snapshot", "create", "guarded", "later")


def test_killed_member_restarts_and_old_certificates_work(server, facts, certificates):
    api, orders = Sdk(server), facts["instances"]["orders"]
    name, victim = min(member_processes(server, orders).items())
    victim.kill()
    until("the member is restarted", lambda: member_processes(server, orders).get(name, victim).pid != victim.pid, 60)
    until_idle(api, orders, settling=60)
    with Client(described(api, orders)["Endpoint"], certificates) as client:
        until("the cluster serves", client.answers)
        assert client.prefix("before/") == KEYS and client.get("after") == "the snapshot"


@pytest.mark.parametrize("name", ["orders", "guarded", "deleted"])
def test_backup_verifies(server, facts, name):
    cetcd(server, "snapshot", "verify", facts["instances"][name], "before")


def test_backup_restores_in_place_with_authentication(server, facts):
    cetcd(server, "snapshot", "restore", "guarded", "before", "--replace")
    endpoint = described(Sdk(server), facts["instances"]["guarded"])["Endpoint"]
    keys = etcdctl(VERSION, endpoint, None, "--user", f"root:{ROOT_PASSWORD}", "get", "--prefix", "", "--keys-only").stdout.split()
    assert keys == list(KEYS)


def test_backup_of_a_deleted_instance_restores(server, facts, tmp_path):
    network = ["--vpc", "vpc-abcd1234", "--subnet", "subnet-abcd1234", "--size", "1", "--version", VERSION]
    cetcd(server, "snapshot", "restore", facts["instances"]["deleted"], "before", "--new", "revived", *network)
    etcd = cetcd(server, "get", "revived", "-o", "json")
    with Client(etcd["Endpoint"], credentials_of(Sdk(server), etcd["InstanceId"], tmp_path)) as client:
        assert client.prefix("before/") == KEYS and client.get("after") is None
