"""History and the audit log name the person who changed keys through cetcd."""

import base64
import json
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from support.callers import new_user, policy
from support.command import cetcd, output_of
from support.etcd import Client
from support.identity_provider import CLIENT, serving
from support.members import made
from support.server import CONFIG, NO_RATE_LIMIT, Server, free_port, needs_own_members, server_fixture
from support.source import Source
from support.waiting import until
from test_history import history
from test_rollback import MEMBERS, Host
from test_sign_in_link import call, user_with
from test_single_sign_on import ARN, member, unsigned

REFUSED = 3
DIRECT = "directly to etcd"

server = server_fixture(NO_RATE_LIMIT, scope="module")


def person(server, name, denied=None):
    """Returns the environment of a new user who may do everything but `denied`."""
    statements = [{"effect": "allow", "action": "*", "resource": "*"}]
    if denied:
        statements.append({"effect": "deny", "action": f"cetcd:{denied}", "resource": "*"})
    _, pair = user_with(server, name, json.dumps({"version": "2.0", "statement": statements}))
    return {"TENCENTCLOUD_SECRET_ID": pair["secret_id"], "TENCENTCLOUD_SECRET_KEY": pair["secret_key"], "CETCD_ENDPOINT": server.url}


@pytest.fixture(scope="module")
def shop(server, version, tmp_path_factory):
    instance, described, files = made(server, version, tmp_path_factory.mktemp("shop"), 1, name="shop")
    with Client(described["Endpoint"], files) as client:
        client.id = instance
        yield client


@pytest.fixture(scope="module")
def alice(server):
    return person(server, "alice")


@pytest.fixture(scope="module")
def bob(server):
    return person(server, "bob")


def callers(server, instance, prefix):
    """The callers of the writes under a prefix, oldest first."""
    return [change["Caller"] for change in reversed(history(server, instance, "--prefix", prefix, "-n", "1000")["Changes"])]


def actions(server, *options):
    return [record["Action"] for record in cetcd(server, "audit", "list", *options, "-o", "json")]


def test_one_person_deletes_and_another_sees_the_name_and_undoes(server, shop, alice, bob):
    shop.put("/team/a", "1")
    assert DIRECT not in output_of(server, "kv", "del", "shop", "/team/", "--prefix", **alice)
    assert callers(server, "shop", "/team/") == [None, "alice"]

    change, _, by = cetcd(server, "history", "shop", **bob).splitlines()[1].split()[:3]
    assert by == "alice"
    assert "by alice" in cetcd(server, "history", "shop", "--change", change, **bob)
    cetcd(server, "undo", "shop", "--change", change, **bob)
    assert [line.split()[-1] for line in cetcd(server, "history", "shop", "/team/a").splitlines()] == ["CALLER", "bob", "alice", "-"]

    outsider = person(server, "outsider", denied="DescribeEtcdAuditLog")
    for words in ([], ["/team/a"], ["--change", change]):
        seen = cetcd(server, "history", "shop", *words, "-o", "json", **outsider)
        assert seen["Changes"] and "alice" not in json.dumps(seen)


def test_audit_log_tells_a_deletion_from_a_read(server, shop):
    carol = person(server, "carol")
    shop.put("/audited", "1")
    cetcd(server, "kv", "get", "shop", "/audited", **carol)
    cetcd(server, "kv", "del", "shop", "/audited", **carol)
    assert until("it is recorded", lambda: actions(server, "--user", "carol", "--changes")) == ["DeleteEtcdKey"]
    assert "DescribeEtcdKeys" in actions(server, "--user", "carol")


def test_tasks_and_audit_end_with_the_instance_name(server, shop):
    for command in (["tasks", "shop"], ["audit", "list", "--instance", "shop"]):
        row = cetcd(server, *command).splitlines()[1].split()
        assert shop.id in row and row[-1] == "shop"


def test_deleting_nothing_claims_no_revision(server, shop, alice):
    shop.put("/gone", "1")
    cetcd(server, "ctl", "shop", "--", "del", "/gone")
    for flags in ([], ["--prefix"]):
        assert cetcd(server, "kv", "del", "shop", "/gone", *flags, "-o", "json", **alice)["Deleted"] == 0
    assert callers(server, "shop", "/gone") == [None, None]


@pytest.mark.variant
def test_put_is_unconditional_and_removes_a_lease(server, shop, alice, bob):
    leased = cetcd(server, "kv", "put", "shop", "/put", "1", "--ttl", "1h", "-o", "json", **alice)
    assert cetcd(server, "kv", "get", "shop", "/put", "-o", "json")[0]["Lease"] == leased["Lease"]

    def put(name):
        return cetcd(server, "kv", "put", "shop", "/put", "2", "-o", "json", **{"alice": alice, "bob": bob}[name])["Revision"], name

    with ThreadPoolExecutor(6) as pool:
        written = sorted(pool.map(put, ["alice", "bob"] * 3))
    assert cetcd(server, "kv", "get", "shop", "/put", "-o", "json")[0]["Lease"] is None
    assert callers(server, "shop", "/put") == ["alice", *(name for _, name in written)]


@pytest.mark.variant
def test_import_is_named_and_its_values_are_not_logged(server, shop, alice):
    pairs = [{"Key": f"/imported/{number}", "Value": "confidential"} for number in range(70)]
    cetcd(server, "kv", "import", "shop", "-", stdin=json.dumps(pairs), **alice)
    assert callers(server, "shop", "/imported/") == ["alice"] * 70

    def log():
        return json.dumps(cetcd(server, "audit", "list", "-o", "json"))

    until("it is recorded", lambda: "OtherKeys" in log())
    assert base64.b64encode(b"confidential").decode() not in log()


def test_writes_that_the_api_would_refuse_go_directly(server, shop, alice):
    limited = new_user(server, "limited", policy(["Describe*"], []))
    assert DIRECT in output_of(server, "kv", "put", "shop", "/direct/not-allowed", "v", **limited)
    assert DIRECT in output_of(server, "kv", "put", "shop", "/direct/large", stdin="v" * 65537, **alice)
    assert DIRECT not in output_of(server, "kv", "put", "shop", "/direct/fits", stdin="v" * 65536, **alice)
    assert callers(server, "shop", "/direct/") == [None, None, "alice"]


@pytest.mark.variant
def test_a_write_whose_response_is_lost_is_not_repeated(server, shop, alice):
    class LosesResponse(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            with urllib.request.urlopen(urllib.request.Request(server.url, body, dict(self.headers)), timeout=60) as response:
                reply = response.read()
            if b"Unconditional" not in body or b"DryRun" in body:
                self.send_response(200)
                self.end_headers()
                self.wfile.write(reply)

    with ThreadingHTTPServer(("127.0.0.1", 0), LosesResponse) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        behind_proxy = {**alice, "CETCD_ENDPOINT": f"http://127.0.0.1:{proxy.server_port}"}
        try:
            assert "outcome is unknown" in cetcd(server, "kv", "put", "shop", "/once", "v", code=5, **behind_proxy)
        finally:
            proxy.shutdown()
    assert callers(server, "shop", "/once") == ["alice"]


def test_contradictory_parameters_change_nothing(server, shop):
    other = {"Key": "L2E=", "Content": "", "ModRevision": 0}
    before = shop.put("/before", "1")
    for action, parameters, named in [
        ("SetEtcdKey", {}, "ModRevision"),
        ("SetEtcdKey", {"ModRevision": 0, "Unconditional": True}, "Unconditional"),
        ("SetEtcdKey", {"ModRevision": 2, "TtlSeconds": 60}, "TtlSeconds"),
        ("SetEtcdKey", {"ModRevision": 0, "OtherKeys": [other]}, "OtherKeys"),
        ("SetEtcdKey", {"Unconditional": True, "OtherKeys": [other]}, "OtherKeys"),
        ("SetEtcdKey", {"Unconditional": True, "ImportId": 7}, "ImportId"),
        ("SetEtcdKey", {"ModRevision": 0, "OtherKeys": [other] * 64}, "at most 63"),
        ("DeleteEtcdKey", {"ModRevision": 0, "ImportId": 7}, "ImportId"),
        ("DeleteEtcdKey", {"ModRevision": 2, "OtherKeys": [{"Key": "L2I=", "ModRevision": 2}]}, "ImportId"),
        ("DeleteEtcdKey", {"Unconditional": False}, "ModRevision"),
        ("DeleteEtcdKey", {"Unconditional": True, "AsPrefix": True, "Key": ""}, "Key"),
        ("DeleteEtcdKey", {"Unconditional": True, "AsPrefix": True, "AllKeys": True}, "AllKeys"),
    ]:
        request = {"InstanceId": shop.id, "Key": "L2E=", **({"Content": ""} if action == "SetEtcdKey" else {}), **parameters}
        assert named in call(server, action, request).error["Message"], parameters
    assert shop.put("/before", "2") == before + 1


@pytest.mark.variant
@needs_own_members
def test_names_stay_with_their_timeline_after_a_restore(server, version, tmp_path, alice, bob):
    instance, _, _ = made(server, version, tmp_path, 1)
    cetcd(server, "archive", "enable", instance)
    cetcd(server, "snapshot", "create", instance, "empty")
    cetcd(server, "kv", "put", instance, "/r/a", "1", **alice)
    cetcd(server, "kv", "put", instance, "/r/b", "1", **bob)
    cetcd(server, "kv", "del", instance, "", "--prefix", "--all", **alice)
    rows = history(server, instance)["Changes"]
    assert [(row["Users"], row["Callers"]) for row in rows] == [(["root"], [name]) for name in ("alice", "bob", "alice")]

    cetcd(server, "snapshot", "restore", instance, "empty", "--replace")
    cetcd(server, "archive", "enable", instance)
    cetcd(server, "ctl", instance, "--", "put", "/r/a", "1")
    cetcd(server, "kv", "put", instance, "/r/a", "2", **bob)
    until("both timelines are listed", lambda: len(callers(server, instance, "/r/a")) == 4, 120)
    assert callers(server, instance, "/r/a") == ["alice", "alice", None, "bob"]


@pytest.mark.variant
@needs_own_members
def test_a_revision_used_again_after_a_rollback_loses_its_name(own_server, version, tmp_path):
    server, host = own_server, Host(own_server, version, tmp_path)
    alice, bob = person(server, "alice"), person(server, "bob")
    host.take_image()
    revision = cetcd(server, "kv", "put", host.id, "/same/0", "value", "-o", "json", **alice)["Revision"]
    assert callers(server, host.id, "/same/") == ["alice"]
    host.write("/more", 10)
    cetcd(server, "snapshot", "create", host.id, "newer")

    host.roll_back(MEMBERS)
    assert host.write("/same", 1) == revision
    host.loss()
    cetcd(server, "kv", "put", host.id, "/same/1", "value", **bob)
    assert callers(server, host.id, "/same/") == [None, "bob"]


@pytest.mark.variant
def test_attached_cluster_needs_consent_and_then_names_the_person(server, version, tmp_path, alice):
    with Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port())) as source:
        cetcd(server, "attach", "theirs", "--endpoints", source.urls[0])
        assert "--allow-keys" in cetcd(server, "history", "theirs", code=REFUSED, **alice)
        cetcd(server, "settings", "theirs", "--allow-keys", "write")
        cetcd(server, "archive", "enable", "theirs")
        cetcd(server, "kv", "put", "theirs", "/a", "1", **alice)
        (change,) = history(server, "theirs", "/a")["Changes"]
        assert change["Time"] and change["Caller"] == "alice"


@pytest.mark.variant
def test_people_from_a_provider_have_readable_names(version, tmp_path):
    people = {"ann": {"email": "ann@example.com", "email_verified": True}, "root": {}}
    shown = ["ann@example.com", "company/root"]
    with serving() as provider, Server({"CETCD_IDENTITY_PROVIDERS": f"company={provider.url}/company", **NO_RATE_LIMIT}) as server:
        server.config.write_text(f'{CONFIG}\n[identity.sign_in.company]\nclient_id = "{CLIENT}"\n')
        instance, _, _ = made(server.start(), version, tmp_path, 1)
        cetcd(server, "access", "role", "write", "staff", "--group", "company=staff", "--policy", "QcloudCetcdFullAccess")
        role = {"ProviderId": "company", "RoleArn": f"{ARN}:roleName/staff", "RoleSessionName": "console"}
        for name, claims in people.items():
            given = unsigned(server, "AssumeRoleWithWebIdentity", WebIdentityToken=member(provider, name, **claims), **role)["Credentials"]
            session = {"secret_id": given["TmpSecretId"], "secret_key": given["TmpSecretKey"], "headers": {"X-TC-Token": given["Token"]}}
            key = base64.b64encode(f"/{name}".encode()).decode()
            assert not call(server, "SetEtcdKey", {"InstanceId": instance, "Key": key, "Content": "", "ModRevision": 0}, **session).error
            assert not call(server, "IssueEtcdCertificate", {"InstanceId": instance, "CommonName": "app", "Days": 1}, **session).error

        assert callers(server, instance, "/") == shown
        certificates = call(server, "DescribeEtcdCertificates", {"InstanceId": instance}).response["Certificates"]
        assert sorted(one["IssuedBy"] for one in certificates if one["CommonName"] == "app") == shown
        until("all is recorded", lambda: actions(server).count("IssueEtcdCertificate") == 2)
        for name in [*shown, "Ann@Example.com", "oidc/company/id-ann"]:
            assert actions(server, "--user", name, "--changes") == ["IssueEtcdCertificate", "SetEtcdKey"]
        assert "role/staff:console (by ann@example.com)" in cetcd(server, "audit", "list")
