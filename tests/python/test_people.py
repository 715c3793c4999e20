"""People from an identity provider: their claims at a browser's sign-in, their limits, and their removal."""

import base64
import os
import re
import secrets
import subprocess
import time

import pytest
import requests
from support.callers import call, new_session
from support.command import cetcd, environment_of, output_of
from support.etcd import etcdctl, write_credentials
from support.identity_provider import CLIENT, challenge, serving
from support.members import made
from support.server import BINARY, CONFIG, NO_RATE_LIMIT, Server
from support.user_ca import Certificate
from support.waiting import until

ENDED = "AuthFailure.TokenFailure"
TRUST = """{"version": "2.0", "statement": [
  {"effect": "allow", "action": "name/sts:AssumeRoleWithWebIdentity", "principal": {"federated": "PROVIDER"},
   "condition": {"string_equal": {"oidc:sub": "ann"}}},
  {"effect": "deny", "action": "name/sts:AssumeRoleWithWebIdentity", "principal": {"federated": "PROVIDER"},
   "condition": {"string_equal": {"oidc:groups": "contractors"}}}
]}""".replace("PROVIDER", "qcs::cam::uin/100000000001:oidc-provider/lookup")


@pytest.fixture(scope="module")
def provider():
    with serving() as provider:
        yield provider


def configured(provider, names, settings="", limits=NO_RATE_LIMIT):
    issuers = ",".join(f"{name}={provider.url}/{name}" for name in names)
    server = Server({"CETCD_IDENTITY_PROVIDERS": issuers, "NO_PROXY": "127.0.0.1", **limits})
    server.config.write_text(f'{CONFIG}\n[identity.sign_in]\ncompany = {{ client_id = "{CLIENT}" }}\n{settings}')
    return server


@pytest.fixture(scope="module")
def server(provider):
    with configured(provider, ["company"]) as server:
        cetcd(server.start(), "access", "role", "write", "admins", "--group", "company=admins", "--policy", "AdministratorAccess")
        yield server


@pytest.fixture(scope="module")
def opted_in(provider):
    """A server whose provider `lookup` has its groups in UserInfo and its secret in the file `secret`."""
    settings = f'lookup = {{ client_id = "{CLIENT}", userinfo_groups = true, client_secret_file = "secret" }}'
    with configured(provider, ["company", "lookup"], settings) as server:
        (server.home / "secret").write_text("first\n")
        cetcd(server.start(), "access", "role", "write", "staff", "--group", "company=staff", "--group", "lookup=staff")
        cetcd(server, "access", "role", "write", "employees", "--document", "-", stdin=TRUST)
        yield server


def sign_in(server, provider, name, user_info=None, **claims):
    """Exchanges a code as the console does."""
    code = f"access-{secrets.token_hex(8)}"
    provider.person, provider.challenges[code] = {"sub": "ann", **claims}, challenge("verifier")
    if user_info is not None:
        provider.user_info[code] = user_info
    body = {"Provider": name, "Code": code, "Verifier": "verifier", "RedirectUri": f"{server.url}/sign-in"}
    response = requests.post(f"{server.url}/console/sign-in", json=body, timeout=30)
    assert code not in response.text
    return response.json()


def roles(server, token):
    return [role["RoleName"] for role in call(server, None, "sts:ListWebIdentityRoles", WebIdentityToken=token).response["Roles"]]


def test_userinfo_gives_groups_only_after_opting_in(opted_in, provider):
    staff = {"sub": "ann", "groups": ["staff"]}
    assert roles(opted_in, sign_in(opted_in, provider, "lookup", staff)["Token"]) == ["employees", "staff"]
    assert roles(opted_in, sign_in(opted_in, provider, "company", staff)["Token"]) == []


@pytest.mark.parametrize("user_info", [None, {"sub": "bob", "groups": ["staff"]}, {"groups": ["staff"]}, {"sub": "ann"}])
def test_unusable_userinfo_grants_nothing_and_matches_a_deny(opted_in, provider, user_info):
    assert roles(opted_in, sign_in(opted_in, provider, "lookup", user_info, groups=["staff"])["Token"]) == []


def test_access_token_belongs_to_its_own_sign_in(opted_in, provider):
    earlier, later = (
        sign_in(opted_in, provider, "lookup", {"sub": "ann", "groups": groups}, groups=[], jti=str(groups))["Token"].split("~")
        for groups in (["staff"], ["contractors"])
    )
    assert roles(opted_in, later[0]) == roles(opted_in, f"{later[0]}~{earlier[1]}") == []


def test_client_secret_follows_its_file(opted_in, provider):
    file = opted_in.home / "secret"
    file.write_text("")
    assert "client_secret_file" in sign_in(opted_in, provider, "lookup")["Error"]

    file.write_text("second\n")
    assert "Token" in sign_in(opted_in, provider, "lookup")
    assert provider.client_authorization == "Basic " + base64.b64encode(f"{CLIENT}:second".encode()).decode()


def test_browser_refuses_a_token_for_another_party(server, provider):
    assert "`azp`" in sign_in(server, provider, "company", azp="another-client").get("Error", "")
    assert "Token" in sign_in(server, provider, "company", azp=CLIENT)
    assert roles(server, provider.token("company", aud="cetcd", azp="a-job", groups=["admins"])) == ["admins"]


def test_console_learns_how_to_ask_for_another_identity(server):
    (offer,) = requests.get(f"{server.url}/console/sign-in", timeout=30).json()["Providers"]
    assert offer["Prompt"] == "login"


def test_each_person_in_a_role_has_one_rate_limit(provider):
    with configured(provider, ["company"], limits={"CETCD_LIMITS_REQUESTS_PER_SECOND": "3"}) as server:
        cetcd(server.start(), "access", "role", "write", "staff", "--group", "company=staff")
        ann, ann_again, bob = (
            new_session(server, provider.token("company", sub=person, groups=["staff"]), "staff", session)
            for person, session in (("ann", "console"), ("ann", "other"), ("bob", "console"))
        )

        def within_one_second():
            second = int(time.time())
            codes = [call(server, caller, "sts:GetCallerIdentity").code for caller in [ann] * 4 + [ann_again, bob]]
            return int(time.time()) == second and codes[3:]

        assert until("the requests fit into one second", within_one_second, pause=1) == ["RequestLimitExceeded"] * 2 + [None]


def test_each_person_in_a_role_gets_stream_tickets(server, provider):
    ann, bob = (new_session(server, provider.token("company", groups=["admins"]), "admins") for _ in range(2))
    codes = [call(server, caller, "OpenEtcdEventStream").code for caller in [ann] * 9 + [bob]]
    assert [code is None for code in codes] == [True] * 8 + [False, True]


def run_printed(server, output):
    for command in re.findall(r"^    (\S.*)", output, re.MULTILINE):
        environment = environment_of(server, PATH=f"{BINARY.parent}:{os.environ['PATH']}")
        subprocess.run(["sh", "-ec", command], env=environment, stdin=subprocess.DEVNULL, timeout=300, check=True)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("is_rotating", [False, pytest.param(True, marks=pytest.mark.variant)])
def test_printed_steps_end_every_way_in(server, provider, version, tmp_path, is_rotating):
    name = f"leaver-{is_rotating}"
    instance, described, _ = made(server, version, tmp_path, 1)
    cetcd(server, "auth", "enable", instance, CETCD_ROOT_PASSWORD="known to the owner")
    cetcd(server, "auth", "role", "set", instance, "writer", "--prefix", "readwrite=/")

    token = provider.token("company", sub=name, groups=["admins"])
    console = new_session(server, token, "admins")
    laptop = {"CETCD_DATA_DIR": None, "XDG_CONFIG_HOME": str(tmp_path)}
    cetcd(server, "login", server.url, "--token-file", "-", stdin=token, **laptop)
    cetcd(server, "auth", "user", "set", instance, "o'wn", "--role", "writer", "--password-stdin", stdin="their password", **laptop)

    def certificate(caller, user, folder):
        if user == "root":
            credential = call(server, caller, "DescribeEtcdCredentials", InstanceId=instance).response["Credentials"][0]
        else:
            issued = call(server, caller, "IssueEtcdCertificate", InstanceId=instance, CommonName=user, Days=1, AcceptBypass=True)
            credential = issued.response["Credential"]
        return write_credentials(credential, tmp_path / folder)

    def deletes(files, *flags):
        return etcdctl(version, described["Endpoint"], files, *flags, "del", "/key", check=False).returncode == 0

    held = [certificate(console, "root", "root"), certificate(console, "o'wn", "issued")]
    if is_rotating:
        cetcd(server, "credentials", "rotate", instance)
        held.append(certificate(console, "root", "new-root"))
    shared = certificate(server.credentials(), "billing", "shared")
    login = ("--user", "o'wn:their password")
    assert all(deletes(files) for files in held[-2:]) and deletes(shared, *login)

    output = output_of(server, "access", "user", "sign-out", name)
    run_printed(server, output)
    fresh = certificate(server.credentials(), "root", "fresh")
    # With the new CA file, only the server can refuse these certificates.
    for files in held:
        (files / "ca.pem").write_bytes((fresh / "ca.pem").read_bytes())

    assert not any(deletes(files) for files in held)
    assert deletes(fresh) and not deletes(fresh, *login)
    assert call(server, console, "DescribeEtcdInstances").code == ENDED
    cetcd(server, "kv", "del", instance, "/key", code=3, **laptop)

    assert "has not ended" in output and "issued for: billing" in output
    assert "Their access has ended" in output_of(server, "access", "user", "sign-out", name)


@pytest.mark.variant
def test_sign_out_names_an_instance_that_needs_no_credentials(provider, version):
    settings = '{"AdvancedSettings": {"SecuritySettings": {"Https": false, "ClientCertAuth": false}}}'
    with configured(provider, ["company"]) as server:
        cetcd(server.start(), "create", "open", "--size", "1", "--version", version, "--json", settings)
        output = output_of(server, "access", "user", "sign-out", "oidc/company/anybody")
        assert "asks for no certificate" in output and "has not ended" in output


@pytest.mark.variant
@pytest.mark.timeout(600)
def test_root_certificate_is_ended_wherever_its_ca_is_trusted(provider, version, tmp_path):
    ca = Certificate(tmp_path / "company-ca")
    with configured(provider, ["company"]) as server:
        cetcd(server.start(), "access", "role", "write", "admins", "--group", "company=admins", "--policy", "AdministratorAccess")
        for name in ("one", "two"):
            cetcd(server, "create", name, "--size", "1", "--version", version, "--client-ca", str(ca.folder))
        ann = new_session(server, provider.token("company", sub="ann", groups=["admins"]), "admins")
        cetcd(server, "credentials", "one", "--write", "kept", **ann)

        sign_out = ("access", "user", "sign-out", "ann")
        output = output_of(server, *sign_out)
        assert output.count("--overlap 0 --generated-ca") == 2
        run_printed(server, output)
        assert cetcd(server, *sign_out, "-o", "json")["RemainingAccess"] == []
