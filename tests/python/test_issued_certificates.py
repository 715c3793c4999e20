"""Certificates for programs, with etcd's authentication on: one that stands for a user, and one that stands for none, with which
the JSON gateway works. And their end before their time."""

import base64
import json
import ssl
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.etcd import Client, etcdctl, write_credentials
from support.figures import target
from support.members import made
from support.server import newest_of_each_line

PASSWORD = "of-root-and-no-other"


@pytest.fixture
def guarded(server, version, tmp_path):
    """An instance with authentication on: its ID, its endpoint, root's certificate."""
    instance, etcd, root = made(server, version, tmp_path, size=1)
    Sdk(server).call("ModifyEtcdAttribute", {"InstanceId": instance, "EnableAuth": True, "Password": PASSWORD})
    until_idle(Sdk(server), instance)
    return instance, etcd["Endpoint"], root


def issued(server, instance, directory, **params):
    answer = Sdk(server).extension("IssueEtcdCertificate", {"InstanceId": instance, "Days": 30, **params})
    return answer["SerialNumber"], write_credentials(answer["Credential"], directory)


def by_gateway(endpoint, certificates, path, body, token=None):
    """Asks etcd's JSON gateway; the text of the refusal where it refuses."""
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    context.load_cert_chain(certificates / "client.pem", certificates / "client.key")
    request = urllib.request.Request(f"{endpoint}/v3/{path}", json.dumps(body).encode(), {"Authorization": token} if token else {})
    try:
        with urllib.request.urlopen(request, timeout=10, context=context) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as refused:
        return refused.read().decode()


def test_a_program_is_the_user_that_its_certificate_names_and_no_other(server, version, guarded, tmp_path):
    instance, endpoint, root = guarded
    for command in ("role add app", "role grant-permission app readwrite /app/ --prefix=true", "user add app:unused", "user grant-role app app"):
        etcdctl(version, endpoint, root, *command.split())
    serial, app = issued(server, instance, tmp_path / "app", CommonName="app", AcceptBypass=True)
    etcdctl(version, endpoint, app, "put", "/app/greeting", "hello")
    refused = etcdctl(version, endpoint, app, "put", "/other", "hello", check=False)
    assert "permission denied" in refused.stderr, refused
    listed = Sdk(server).extension("DescribeEtcdCertificates", {"InstanceId": instance})["Certificates"]
    assert [(one["SerialNumber"], one["CommonName"], one["State"]) for one in listed] == [(serial, "app", "valid")]


def test_the_json_gateway_takes_a_password_beside_a_certificate_that_names_no_user(server, guarded, tmp_path):
    instance, endpoint, root = guarded
    _, nameless = issued(server, instance, tmp_path / "nameless")
    entry = {"key": base64.b64encode(b"greeting").decode(), "value": base64.b64encode(b"hello").decode()}
    token = by_gateway(endpoint, nameless, "auth/authenticate", {"name": "root", "password": PASSWORD})["token"]
    assert "header" in by_gateway(endpoint, nameless, "kv/put", entry, token)
    assert "permission denied" in by_gateway(endpoint, nameless, "kv/put", entry), "it is no user until it signs in"
    # This is why such certificates are there.
    assert "CommonName" in by_gateway(endpoint, root, "kv/put", entry, token)


def states(server, instance):
    listed = Sdk(server).extension("DescribeEtcdCertificates", {"InstanceId": instance})["Certificates"]
    return {one["SerialNumber"]: one["State"] for one in listed}


@pytest.mark.e2e
@pytest.mark.measured
def test_a_revoked_certificate_is_refused_and_its_watch_ends(server, e2e, version, tmp_path):
    for each in newest_of_each_line() if e2e else [version]:
        instance, etcd, root = made(server, each, tmp_path / each, size=1)
        endpoint = etcd["Endpoint"]
        revoked, app = issued(server, instance, tmp_path / each / "app")
        kept, other = issued(server, instance, tmp_path / each / "other")
        with Client(endpoint, app) as client, ThreadPoolExecutor(1) as pool:
            client.put("/before", "yes")
            watch = client.watch("/", 1, [])
            assert next(watch)[1] == "/before"
            rest = pool.submit(list, watch)
            answer = Sdk(server).extension("RevokeEtcdCertificate", {"InstanceId": instance, "SerialNumber": revoked})
            answered = time.monotonic()
            refused = etcdctl(each, endpoint, app, "get", "/before", check=False)
            assert answer["State"] == "revoked" and refused.returncode != 0, (answer, refused)
            assert isinstance(rest.exception(timeout=60), grpc.RpcError)
            target("the watch of a revoked certificate is closed", time.monotonic() - answered, 10)
        for certificates in (other, root):
            etcdctl(each, endpoint, certificates, "put", "/after", "yes")
        assert states(server, instance) == {revoked: "revoked", kept: "valid"}
