"""Client and server certificates from the user's own CA."""

import contextlib
import json
import time

import grpc
import pytest
from support.certificates import shown
from support.changes import SteadyWriter, tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, etcdctl, write_credentials
from support.figures import target
from support.life import creation, credentials_of, described, refused, wait_until_running
from support.members import folders, health, made, member_processes
from support.user_ca import CA, CLIENT, ED25519, PKCS1, YEAR, Certificate, ca_of
from support.waiting import until


@pytest.fixture
def root(tmp_path):
    return Certificate(tmp_path / "root", seconds=10 * YEAR)


def create(server, version, ca):
    instance = cetcd(server, "create", "own-ca", "--size", "1", "--version", version, "--client-ca", str(ca.folder)).strip()
    return instance, wait_until_running(Sdk(server), instance)["Endpoint"]


def connects(endpoint, credentials, timeout=5.0):
    with Client(endpoint, credentials) as client:
        return client.answers(timeout)


def rotate(api, instance, **parameters):
    api.extension("RotateEtcdCredentials", {"InstanceId": instance, **parameters})
    until_idle(api, instance)


def test_members_trust_only_the_signing_ca_and_serve_its_chain(own_server, version, root, tmp_path):
    server, api = own_server, Sdk(own_server)
    team = Certificate(tmp_path / "team", Certificate(tmp_path / "unit", root, seconds=2 * YEAR), PKCS1)
    for name in ("tls.crt", "tls.key", "ca.crt"):
        file = team.folder / name
        file.write_bytes(b"\xef\xbb\xbfexported on Windows\r\n" + file.read_bytes().replace(b"\n", b"\r\n"))
    instance, endpoint = create(server, version, team)
    found = cetcd(server, "credentials", "ca", instance, "--output", "json")
    assert (found["Source"], found["Fingerprint"]) == ("user", team.fingerprint())

    direct, downloaded = team.client("app"), credentials_of(api, instance, tmp_path / "downloaded")
    for credentials in (direct, downloaded):
        etcdctl(version, endpoint, credentials, "put", "key", "value")
        assert (("commonName", "team"),) in shown(endpoint, credentials)["issuer"]
    assert not connects(endpoint, Certificate(tmp_path / "sibling", root).client("app"))
    for _, folder in folders(server, instance):
        files = [path for path in folder.rglob("*") if path.suffix in (".pem", ".crt")]
        assert any(path.read_text() == team.cert for path in files)
        assert not any(team.cert in path.read_text() for path in files if "peer" in path.name)

    issued = api.extension("IssueEtcdCertificate", {"InstanceId": instance, "CommonName": "job", "Days": 730})
    job = write_credentials(issued["Credential"], tmp_path / "job")
    assert issued["ExpiresAt"] == found["ExpiresAt"], "it does not outlive the CA"
    assert connects(endpoint, job)
    cetcd(server, "credentials", "revoke", instance, issued["SerialNumber"])
    assert not connects(endpoint, job)
    until("other clients still connect", lambda: connects(endpoint, direct))
    assert "nothing was revoked" in cetcd(server, "credentials", "revoke", instance, "4f1d02c8", code=4)

    before = tasks_of(api, instance)
    rotate(api, instance, ClientCa=team.parameter())
    assert len(tasks_of(api, instance)) == len(before), "the same CA in other files changes nothing"
    assert "--generated-ca" in str(refused("OperationDenied", lambda: rotate(api, instance)))

    cetcd(server, "snapshot", "create", instance, "first")
    other = Certificate(tmp_path / "other", root, ED25519)
    copy = cetcd(
        server,
        "snapshot",
        "restore",
        instance,
        "first",
        "--new",
        "copy",
        "--client-ca-cert",
        str(other.folder / "tls.crt"),
        "--client-ca-key",
        str(other.folder / "tls.key"),
    ).strip()
    assert "value" in etcdctl(version, described(api, copy)["Endpoint"], other.client("app"), "get", "key").stdout

    secret = team.key.splitlines()[5]
    audit = json.dumps(api.extension("DescribeEtcdAuditLog", {}))
    assert "ClientCa" in audit and secret not in audit + server.log_tail(100_000)
    assert not [path for path in server.data_dir.glob("*") if path.is_file() and secret.encode() in path.read_bytes()]


@pytest.mark.e2e
@pytest.mark.measured
@pytest.mark.timeout(400)
@pytest.mark.variant
def test_rotation_to_between_and_from_user_cas_keeps_clients_connected(own_server, version, root, tmp_path):
    api = Sdk(own_server)
    instance, etcd, generated = made(own_server, version, tmp_path)
    endpoint = etcd["Endpoint"]
    first, second = (Certificate(tmp_path / name, root) for name in ("first", "second"))
    assert ca_of(api, instance)["Source"] == "cetcd"

    def move(old, name, **choice):
        """Rotates while a client with the old credentials writes, then ends the overlap under one with the new."""
        with SteadyWriter([endpoint], old) as writer:
            rotate(api, instance, **choice)
            writer.wait_for(2)
        new = credentials_of(api, instance, tmp_path / f"{name}-credentials")
        with SteadyWriter([endpoint], new) as after:
            rotate(api, instance, EndOverlap=True)
            after.wait_for(2)
        after.nothing_lost()
        assert not writer.wrong
        target(f"rotation to the {name} CA: longest gap", max(writer.gaps(0, writer.times[-1]) + after.gaps(0, after.times[-1])), 5)
        assert not connects(endpoint, old)
        return new

    current = move(generated, "first", ClientCa=first.parameter())
    direct = first.client("app")
    assert connects(endpoint, direct)

    pids = {process.pid for process in member_processes(own_server, instance).values()}
    first.renew(2 * YEAR)
    rotate(api, instance, ClientCa=first.parameter())
    assert ca_of(api, instance)["Fingerprint"] == first.fingerprint()
    assert not pids & {process.pid for process in member_processes(own_server, instance).values()}, "members read their CA at start"
    assert connects(endpoint, direct) and connects(endpoint, current)

    current = move(current, "second", ClientCa=second.parameter())
    assert not connects(endpoint, direct), "the common root gives no access"
    move(current, "generated", GeneratedCa=True)
    assert ca_of(api, instance)["Source"] == "cetcd"


def ca_problem(api, instance):
    return health(api, instance).get("ClientCaValid", {}).get("Reason") or ""


def write_before_expiry(server, version, root, folder, seconds):
    """Creates an instance whose CA expires in `seconds`, waits for the warning and writes a key. Returns None if the CA expires first."""
    api, expiry = Sdk(server), time.time() + seconds
    # The CA is old, so its warning begins at once.
    team = Certificate(folder, root, seconds=seconds, age=YEAR)
    direct = team.client("app")
    instance = api.extension("CreateEtcdInstance", creation(version, 1, Name=folder.name, ClientCa=team.parameter()))["InstanceId"]

    def is_written():
        etcd = described(api, instance)
        if not etcd["Endpoint"] or "cetcd cannot renew it" not in ca_problem(api, instance) or not tasks_of(api, instance, "done"):
            return False
        with contextlib.suppress(grpc.RpcError), Client(etcd["Endpoint"], direct) as client:
            return client.put("written", "before")

    until("a key is written or the CA expires", lambda: time.time() > expiry or is_written(), seconds + 60)
    return (instance, team, direct) if time.time() <= expiry else None


@pytest.mark.waits(25)
@pytest.mark.variant
def test_expired_ca_is_reported_kept_and_renewable(own_server, version, tmp_path):
    api, root = Sdk(own_server), Certificate(tmp_path / "root", seconds=10 * YEAR, age=2 * YEAR)
    # etcd's clock cannot be set, so a machine that is too slow for one lifetime gets a longer one.
    attempts = (write_before_expiry(own_server, version, root, tmp_path / f"team-{seconds}", seconds) for seconds in (20, 60, 180))
    instance, team, direct = next(filter(None, attempts))
    endpoint = described(api, instance)["Endpoint"]
    until("the CA expires", lambda: "clients cannot connect" in ca_problem(api, instance), 240)
    assert ca_of(api, instance)["Fingerprint"] == team.fingerprint()
    team.renew(YEAR)
    output_of(own_server, "credentials", "rotate", instance, "--client-ca", str(team.folder))
    until("the old client certificate works again", lambda: connects(endpoint, direct, 1.0), 60)
    until("the warning clears", lambda: health(api, instance)["ClientCaValid"]["Holds"])
    with Client(endpoint, direct) as client:
        assert client.get("written") == "before"


def test_unusable_cas_are_refused_with_the_cause(server, version, root, tmp_path):
    api, team = Sdk(server), Certificate(tmp_path / "team", root)
    constrained = Certificate(tmp_path / "constrained", root, extensions=f"{CA}\nnameConstraints=critical,permitted;DNS:example.com")
    plain = {"AdvancedSettings": {"SecuritySettings": {"Https": False, "ClientCertAuth": False}}}
    for ca, others, cause in (
        (Certificate(tmp_path / "leaf", root, extensions=CLIENT).parameter(), {}, "is not a CA"),
        (Certificate(tmp_path / "old", root, seconds=-1).parameter(), {}, "expired at"),
        ({**team.parameter(), "Key": root.key}, {}, "does not belong"),
        ({**team.parameter(), "Root": Certificate(tmp_path / "stranger").cert}, {}, "chain is broken"),
        ({**team.parameter(), "Certificate": team.key * 1000}, {}, "65536"),
        (constrained.parameter(), {}, "exclude `localhost`"),
        (team.parameter(), plain, "needs `Https`"),
    ):
        request = creation(version, 1, ClientCa=ca, **others)
        message = str(refused("InvalidParameterValue", lambda request=request: api.extension("CreateEtcdInstance", request)))
        assert cause in message and "PRIVATE KEY" not in message, message
    assert "tls.crt" in cetcd(server, "create", "own-ca", "--client-ca", str(tmp_path), code=1)
