"""Roles by group, address and domain, `cetcd login` without a key pair, and signing out, against a mock provider."""

import contextlib
import json
import re
import shlex
import subprocess
import time
import uuid

import pytest
import requests
from support.command import cetcd, environment_of, output_of
from support.console import visit
from support.guides import blocks, commands
from support.identity_provider import CLIENT, challenge, serving
from support.server import BINARY, CONFIG, NO_RATE_LIMIT, Server
from support.waiting import until
from test_access import As, refused
from test_readme import WITH_PROVIDER

ARN = "qcs::cam::uin/100000000001"
READER = "QcloudCetcdReadOnlyAccess"
ENDED = "AuthFailure.TokenFailure"
PROVIDERS = ["company", "google", "entra", "okta"]
GROUP_IDS = [str(uuid.UUID(int=number)) for number in range(200)]
# The mock does not have Google's issuer, for which `hd` is the default.
SETTINGS = f"""
[identity.sign_in]
company = {{ client_id = "{CLIENT}", title = "Company" }}
google = {{ client_id = "{CLIENT}" }}
entra = {{ client_id = "{CLIENT}" }}
okta = {{ client_id = "{CLIENT}", scopes = ["groups"] }}
[identity.claims]
google = {{ domain = "hd" }}
entra = {{ email_verified = "xms_edov" }}
"""


@pytest.fixture(scope="module")
def provider():
    with serving() as provider:
        yield provider


@pytest.fixture(scope="module")
def server(provider):
    issuers = ",".join(f"{name}={provider.url}/{name}" for name in PROVIDERS)
    with Server({"CETCD_IDENTITY_PROVIDERS": issuers, "NO_PROXY": "127.0.0.1", **NO_RATE_LIMIT}) as server:
        server.config.write_text(CONFIG + SETTINGS)
        server.start()
        write_role(server, "staff", "--group", "company=staff", "--policy", READER)
        write_role(server, "admins", "--group", "company=admins", "--policy", "AdministratorAccess")
        write_role(server, "by-group", "--group", f"entra={GROUP_IDS[-1]}", "--group", "okta=Site Reliability")
        write_role(server, "by-domain", *(f"--domain={name}=Example.com" for name in PROVIDERS[1:]))
        write_role(server, "by-email", *(f"--email={name}=ann@example.com" for name in PROVIDERS[1:]))
        yield server


@pytest.fixture
def laptop(tmp_path):
    """The environment of a machine without a key pair."""
    return {"CETCD_DATA_DIR": None, "XDG_CONFIG_HOME": str(tmp_path)}


def write_role(server, *arguments, **options):
    return output_of(server, "access", "role", "write", *arguments, **options)


def write_trust(server, role, *rules):
    common = {"action": "name/sts:AssumeRoleWithWebIdentity", "principal": {"federated": f"{ARN}:oidc-provider/company"}}
    statements = [{**common, "effect": effect, "condition": {"string_equal": condition}} for effect, condition in rules]
    write_role(server, role, "--document", "-", stdin=json.dumps({"version": "2.0", "statement": statements}))


def unsigned(server, action, **parameters):
    return As(server, "unused", "unused").identity.call_json(action, parameters, options={"SkipSign": True})["Response"]


def signed(session, action, **parameters):
    return session.identity.call_json(action, parameters)["Response"]


def session_of(server, given):
    return As(server, given["TmpSecretId"], given["TmpSecretKey"], token=given["Token"])


def assume(server, token, role="staff"):
    request = {"ProviderId": "company", "WebIdentityToken": token, "RoleArn": f"{ARN}:roleName/{role}", "RoleSessionName": "console"}
    return session_of(server, unsigned(server, "AssumeRoleWithWebIdentity", **request)["Credentials"])


def member(provider, name, **claims):
    return provider.token("company", **{"sub": f"id-{name}", "preferred_username": name, "groups": ["staff"], **claims})


ANN = "ann@example.com"
OVERAGE = {"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": "https://graph.invalid/getMemberObjects"}}}
CLAIMS = {
    "google-workspace": ({"email": "Ann@example.com", "email_verified": "true", "hd": "example.com"}, ANN, ["by-domain", "by-email"]),
    "google-personal": ({"email": "bob@example.com", "email_verified": True}, "bob@example.com", []),
    "google-unverified": ({"email": ANN, "email_verified": False, "name": "Ann"}, "Ann", []),
    "entra-groups": ({"ver": "2.0", "preferred_username": ANN, "email": ANN, "groups": GROUP_IDS}, ANN, ["by-group"]),
    "entra-overage": ({"ver": "2.0", "preferred_username": ANN, **OVERAGE}, ANN, []),
    "entra-verified": ({"ver": "2.0", "email": ANN, "xms_edov": True}, ANN, ["by-domain", "by-email"]),
    "entra-verified-as-text": ({"ver": "2.0", "email": ANN, "xms_edov": "1"}, ANN, ["by-domain", "by-email"]),
    "entra-unverified-as-text": ({"ver": "2.0", "email": ANN, "xms_edov": "0"}, None, []),
    "okta-thin": ({"ver": 1, "preferred_username": ANN, "email": ANN, "groups": ["Everyone", "Site Reliability"]}, ANN, ["by-group"]),
    "okta-other-domain": ({"ver": 1, "email": "ann@notexample.com", "email_verified": True}, "ann@notexample.com", []),
    "okta-group-of-another-provider": ({"ver": 1, "groups": ["admins"]}, None, []),
}


@pytest.mark.parametrize("case", CLAIMS)
def test_claims_decide_the_name_and_the_roles(server, provider, case):
    claims, name, roles = CLAIMS[case]
    offer = unsigned(server, "ListWebIdentityRoles", WebIdentityToken=provider.token(case.split("-")[0], **claims))
    assert (offer["LoginName"], [role["RoleName"] for role in offer["Roles"]]) == (name, roles)


def test_missing_or_truncated_groups_match_a_deny(server, provider):
    write_trust(server, "employees", ("allow", {"oidc:sub": "one"}), ("deny", {"oidc:groups": "contractors"}))
    assume(server, provider.token("company", sub="one", groups=[]), "employees")
    for claims in {}, OVERAGE, {"groups": ["a"], "hasgroups": True}, {"groups": ["a", "contractors"]}:
        refused("ResourceNotFound", assume, server, provider.token("company", sub="one", **claims), "employees")


def test_session_with_many_groups_is_small_and_follows_a_new_deny(server, provider):
    allow = ("allow", {"oidc:groups": GROUP_IDS[-1]})
    write_trust(server, "crowded", allow)
    many, few = (assume(server, provider.token("company", groups=groups), "crowded") for groups in (GROUP_IDS, GROUP_IDS[-2:]))
    assert len(many.identity.credential.token) < 2048
    assert signed(many, "GetCallerIdentity")["RoleName"] == "crowded"

    write_trust(server, "crowded", allow, ("deny", {"oidc:groups": GROUP_IDS[0]}))
    refused(ENDED, signed, many, "GetCallerIdentity")
    assert signed(few, "GetCallerIdentity")["RoleName"] == "crowded"


def test_refusal_logs_the_claims_but_not_the_token(server, provider):
    token = member(provider, "guest", groups=["/staff", "two\nlines"])
    refused("ResourceNotFound", assume, server, token)
    line = until("the refusal is logged", lambda: re.search(r"refused a sign-in.*id-guest.*", server.log.read_text()))[0]
    assert "/staff" in line and "lines" in line
    assert token.split(".")[2] not in server.log.read_text()


def test_providers_code_works_once(server, provider):
    offers = {one["Provider"]: one for one in requests.get(f"{server.url}/console/sign-in", timeout=30).json()["Providers"]}
    assert offers["okta"]["Scope"] == "openid profile email groups"

    provider.challenges["code"] = challenge("verifier")
    body = {"Provider": "okta", "Code": "code", "Verifier": "verifier", "RedirectUri": f"{server.url}/sign-in"}
    first, replayed = (requests.post(f"{server.url}/console/sign-in", json=body, timeout=30).json() for _ in range(2))
    assert list(first) == ["Token"]
    assert list(replayed) == ["Error"] and "invalid_grant" in replayed["Error"]


def test_job_signs_in_with_a_token_file(server, provider, laptop, tmp_path):
    token = provider.token("company", sub="job", groups=["staff", "admins"])
    (tmp_path / "token").write_text(f"{token}\r\n", encoding="utf-16")
    login = ("login", server.url, "--token-file", str(tmp_path / "token"))
    assert f"{ARN}:roleName/admins\n  {ARN}:roleName/staff" in cetcd(server, *login, code=1, **laptop)
    assert "only a JWT" in cetcd(server, "login", server.url, "--token-file", "-", stdin=json.dumps({"value": token}), code=1, **laptop)

    cetcd(server, *login, "--role", "staff", **laptop)
    caller = cetcd(server, "whoami", "-o", "json", **laptop)
    assert (caller["Login"], caller["RoleName"]) == ("company/job", "staff")
    assert token not in (tmp_path / "cetcd/contexts.toml").read_text()


def test_temporary_login_keeps_a_saved_key_pair(server, provider, laptop):
    cetcd(server, "login", server.url, **laptop, **server.credentials())
    login = ("login", "--token-file", "-")
    assert "long-term key pair" in cetcd(server, *login, stdin=member(provider, "first"), code=1, **laptop)

    cetcd(server, *login, "--name", "work", stdin=member(provider, "first"), **laptop)
    cetcd(server, *login, stdin=member(provider, "second"), **laptop)
    assert cetcd(server, "whoami", "--context", "work", "-o", "json", **laptop)["LoginName"] == "second"
    assert cetcd(server, "whoami", "--context", server.host, "-o", "json", **laptop)["UserName"] == "root"


@contextlib.contextmanager
def browser_login(server, laptop):
    command = [BINARY, "login", server.url, "--browser", "--no-open"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=environment_of(server, **laptop)) as process:
        try:
            yield process, next(line.strip() for line in process.stderr or () if "/device?code=" in line)
        finally:
            process.kill()


def test_approved_login_gets_the_consoles_role_and_expiry(server, provider, laptop):
    console = assume(server, member(provider, "remote"))
    with browser_login(server, laptop) as (process, link):
        code = link.removeprefix(f"{server.url}/device?code=")
        shown = signed(console, "DescribeDeviceSignIn", UserCode=code.lower().replace("-", " "))
        assert (shown["UserCode"], shown["SourceIp"]) == (code, "127.0.0.1")
        signed(console, "ApproveDeviceSignIn", UserCode=code, Approve=True)
        assert process.wait(60) == 0

    caller = cetcd(server, "whoami", "-o", "json", **laptop)
    assert (caller["LoginName"], caller["RoleName"]) == ("remote", "staff")
    assert caller["Expiration"] == signed(console, "GetCallerIdentity")["Expiration"]

    cetcd(server, "access", "user", "sign-out", "company/remote")
    assert "session was signed out" in cetcd(server, "list", code=3, **laptop)


def test_device_code_needs_approval_and_works_once(server, provider):
    console = assume(server, member(provider, "approver"))
    root = As(server, server.credentials()["TENCENTCLOUD_SECRET_ID"], server.credentials()["TENCENTCLOUD_SECRET_KEY"])
    approved, denied = (unsigned(server, "CreateDeviceSignIn") for _ in range(2))

    def redeem(code):
        return unsigned(server, "RedeemDeviceSignIn", DeviceCode=code)["Credentials"]

    refused("OperationDenied", signed, root, "ApproveDeviceSignIn", UserCode=approved["UserCode"], Approve=True)
    assert redeem(approved["DeviceCode"]) is None

    signed(console, "ApproveDeviceSignIn", UserCode=denied["UserCode"], Approve=False)
    refused("ResourceNotFound", signed, console, "ApproveDeviceSignIn", UserCode=denied["UserCode"], Approve=True)
    refused("OperationDenied", redeem, denied["DeviceCode"])

    signed(console, "ApproveDeviceSignIn", UserCode=approved["UserCode"], Approve=True)
    refused(ENDED, redeem, approved["DeviceCode"][:-1])
    assert signed(session_of(server, redeem(approved["DeviceCode"])), "GetCallerIdentity")["LoginName"] == "approver"
    refused(ENDED, redeem, approved["DeviceCode"])


def test_sign_out_ends_one_persons_sessions_and_tokens(server, provider):
    # The provider's clock is ahead.
    issued = int(time.time()) + 600
    token = member(provider, "leaver", groups=["staff", "admins"], iat=issued)
    sessions = [assume(server, token, role) for role in ("staff", "admins")]
    colleague = assume(server, member(provider, "colleague"))
    cetcd(server, "access", "user", "sign-out", "leaver", "--dry-run")
    sessions[0].listed()

    cetcd(server, "access", "user", "sign-out", "Leaver")
    write_role(server, "staff", "--group", "company=staff", "--replace")
    for session in sessions:
        refused(ENDED, session.listed)
    refused(ENDED, assume, server, token)
    refused(ENDED, assume, server, member(provider, "leaver", iat=None))
    colleague.listed()

    returned = assume(server, member(provider, "leaver", iat=issued + 1))
    returned.listed()
    cetcd(server, "access", "user", "sign-out", "id-leaver")
    refused(ENDED, returned.listed)


def test_sign_out_refuses_an_unknown_or_shared_name(server, provider):
    first, second = (assume(server, member(provider, "twin", sub=subject)) for subject in ("twin-1", "twin-2"))
    assert "Similar names: `twin`." in cetcd(server, "access", "user", "sign-out", "twin@example.com", code=4)
    assert "oidc/company/twin-2" in cetcd(server, "access", "user", "sign-out", "twin", code=3)
    assert "Check the spelling" in output_of(server, "access", "user", "sign-out", "oidc/company/twin-3")

    cetcd(server, "access", "user", "sign-out", "oidc/company/twin-2")
    first.listed()
    refused(ENDED, second.listed)


def test_name_cannot_steer_a_terminal(server, provider, laptop):
    token = member(provider, "<b>张三</b>\x1b[2J\nroot", sub="odd")
    for output in (
        output_of(server, "login", server.url, "--token-file", "-", stdin=token, **laptop),
        output_of(server, "whoami", **laptop),
        output_of(server, "audit", "list", "--user", "oidc/company/odd"),
        output_of(server, "access", "user", "sign-out", "odd"),
    ):
        assert "<b>张三</b>\ufffd[2J\ufffdroot" in output


@pytest.mark.variant
def test_commands_of_the_access_guide_work(provider, laptop):
    guide = "docs/guides/access.md"
    settings = next(text for _, text in blocks(guide) if "identity.sign_in" in text)
    issuers = f'company={provider.url}/company", "github={provider.url}/github'
    alice = provider.token("company", aud="cetcd", email="alice@example.com", email_verified=True)
    with Server({"NO_PROXY": "127.0.0.1", **NO_RATE_LIMIT}) as server:
        server.config.write_text(CONFIG + re.sub(r'company=[^"]+', issuers, settings))
        server.start()
        (server.home / "token.jwt").write_text(provider.token("github", aud="cetcd", sub="repo:me@123/app@456:ref:refs/heads/main"))

        for line in (line for line in commands(guide) if line.startswith(WITH_PROVIDER)):
            arguments = shlex.split(re.sub(r"https://\S+", server.url, line))[1:]
            if arguments == ["login", server.url, "--browser"]:
                with browser_login(server, laptop) as (process, link):
                    signed(assume(server, alice, "viewers"), "ApproveDeviceSignIn", UserCode=link.split("=")[1], Approve=True)
                    assert process.wait(60) == 0
            else:
                cetcd(server, *arguments, **(laptop if arguments[0] == "login" else {}))
        assert cetcd(server, "whoami", "-o", "json", **laptop)["RoleName"] == "deployer"


@pytest.mark.timeout(600)
def test_console_refuses_a_foreign_state_and_a_replayed_code(server, provider, version):
    provider.person = {"name": "<b id=injected>Ann</b>", "groups": ["staff", "admins"]}
    visit(server, version, "provider.test.js", CETCD_TEST_NAME=provider.person["name"])


@pytest.mark.variant
@pytest.mark.timeout(600)
def test_sign_out_lists_credentials_until_they_are_ended(server, provider, version):
    cetcd(server, "create", "shop", "--size", "1", "--version", version)
    holder, other = (assume(server, member(provider, name, groups=["admins"]), "admins") for name in ("holder", "other"))
    (instance,) = holder.listed()
    holder.cetcd("DescribeEtcdCredentials", InstanceId=instance, Temporary=True)
    holder.cetcd("IssueEtcdCertificate", InstanceId=instance, CommonName="app", Days=1)
    other.cetcd("IssueEtcdCertificate", InstanceId=instance, CommonName="unrelated", Days=1)
    holder.cam("AddUser", Name="robot", UseApi=1)

    sign_out = ("access", "user", "sign-out", "holder")
    listed = [(one["Type"], one["Grantee"]) for one in cetcd(server, *sign_out, "-o", "json")["RemainingAccess"]]
    assert listed == [("key-pair", "robot"), ("root-certificate", "root"), ("certificate", "app")]

    server.stop()
    server.start()
    refused(ENDED, holder.listed)

    for command in re.findall(r"^ +cetcd (.*)", output_of(server, *sign_out), re.MULTILINE):
        cetcd(server, *shlex.split(command))
    assert cetcd(server, *sign_out, "-o", "json")["RemainingAccess"] == []
