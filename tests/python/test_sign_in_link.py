"""The link of `cetcd console`: single use, no trace in logs, and no more rights than its creator has."""

import contextlib
import json
import re
import urllib.parse
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.command import cetcd, new_account
from support.server import server_fixture
from support.waiting import until

STS, CAM = "2018-08-13", "2019-01-16"
USED, DENIED = "AuthFailure.TokenFailure", "AuthFailure.UnauthorizedOperation"

server = server_fixture({"CETCD_LOG_LEVEL": "trace", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000"}, scope="module")


def call(server, action, parameters=None, **options):
    scope = {STS: "sts", CAM: "cam"}.get(options.get("version"), "cetcd")
    with contextlib.closing(server.raw()) as raw:
        return raw.call(action, parameters, scope=scope, **options)


def redeem(server, code):
    return call(server, "RedeemSignInCode", {"SignInCode": code}, version=STS, headers={"Authorization": "SKIP"})


def session_of(answer):
    given = answer.response["Credentials"]
    return {"secret_id": given["TmpSecretId"], "secret_key": given["TmpSecretKey"], "headers": {"X-TC-Token": given["Token"]}}


def policy(effect, action):
    return json.dumps({"version": "2.0", "statement": [{"effect": effect, "action": action, "resource": "*"}]})


def user_with(server, name, document):
    """Returns the new user's ID and key pair."""
    user = call(server, "AddUser", {"Name": name, "UseApi": 1}, version=CAM).response
    created = call(server, "CreatePolicy", {"PolicyName": name, "PolicyDocument": document}, version=CAM).response
    assert not call(server, "AttachUserPolicy", {"PolicyId": created["PolicyId"], "AttachUin": user["Uin"]}, version=CAM).error
    return user["Uin"], {"secret_id": user["SecretId"], "secret_key": user["SecretKey"]}


def new_code(server):
    printed = cetcd(server, "console", "-o", "json")
    link = urllib.parse.urlsplit(printed["SignInUrl"])
    assert (printed["Url"], link.path, link.query) == (f"{server.url}/", "/", "")
    return urllib.parse.parse_qs(link.fragment)["sign-in"][0]


def test_link_works_once_even_in_a_race_or_after_a_crash(server):
    code = new_code(server)
    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda _: redeem(server, code), range(8)))
    assert [answer.code for answer in answers if answer.error] == [USED] * 7
    server.kill()
    server.start()
    for again in (code, code + "=", code[:-1], "值"):
        assert redeem(server, again).code == USED


def test_sign_in_is_audited_and_no_file_has_its_secrets(server):
    code = new_code(server)
    answer = redeem(server, code)
    repeated = redeem(server, code)
    assert repeated.code == USED
    records = call(server, "DescribeEtcdAuditLog", **session_of(answer)).response["Records"]
    assert [(one["Action"], one["UserName"]) for one in records[:2]] == [("RedeemSignInCode", "root"), ("CreateSignInCode", "root")]
    until("both requests are logged", lambda: repeated.response["RequestId"] in server.log.read_text())
    written = server.log.read_bytes() + b"".join(file.read_bytes() for file in server.data_dir.rglob("*") if file.is_file())
    for secret in (code, answer.response["Credentials"]["TmpSecretKey"], answer.response["Credentials"]["Token"]):
        assert secret.encode() not in written


def test_session_has_its_creators_rights_and_ends_with_its_key(server):
    uin, key = user_with(server, "reader", policy("allow", "cetcd:DescribeEtcdQuota"))
    first, second = (call(server, "CreateSignInCode", version=STS, **key).response["SignInCode"] for _ in range(2))
    session = session_of(redeem(server, first))
    assert not call(server, "DescribeEtcdQuota", **session).error
    assert call(server, "ListUsers", version=CAM, **session).code == DENIED
    assert call(server, "CreateSignInCode", version=STS, **session).code == "OperationDenied"
    disable = {"AccessKeyId": key["secret_id"], "Status": "Inactive", "TargetUin": uin}
    assert not call(server, "UpdateAccessKey", disable, version=CAM).error
    assert call(server, "DescribeEtcdQuota", **session).code.startswith("AuthFailure")
    assert redeem(server, second).code == USED


def test_deny_attached_after_the_link_was_created_applies(server):
    uin, key = user_with(server, "demoted", policy("allow", "*"))
    code = call(server, "CreateSignInCode", version=STS, **key).response["SignInCode"]
    deny = call(server, "CreatePolicy", {"PolicyName": "nothing", "PolicyDocument": policy("deny", "*")}, version=CAM).response
    assert not call(server, "AttachUserPolicy", {"PolicyId": deny["PolicyId"], "AttachUin": uin}, version=CAM).error
    assert call(server, "ListUsers", version=CAM, **session_of(redeem(server, code))).code == DENIED


@pytest.mark.parametrize("action", ["GetFederationToken", "CreateSignInCode", "*"])
def test_deny_of_temporary_credentials_covers_links(server, action):
    _, key = user_with(server, f"no-{action.replace('*', 'sts')}", policy("deny", f"sts:{action}"))
    assert call(server, "CreateSignInCode", version=STS, **key).code == DENIED
    assert call(server, "CreateSignInCode", version=STS, headers={"Authorization": "SKIP"}).code.startswith("AuthFailure")


def test_sign_out_ends_only_that_session_also_after_a_crash(server):
    ended, other = (session_of(redeem(server, new_code(server))) for _ in range(2))
    assert call(server, "EndCallerSession", {"DryRun": True}, version=STS, **ended).code == "DryRunOperation"
    assert not call(server, "EndCallerSession", version=STS, **ended).error
    assert call(server, "DescribeEtcdQuota", **ended).code == USED

    server.kill()
    server.start()
    assert call(server, "DescribeEtcdQuota", **ended).code == USED
    assert not call(server, "DescribeEtcdQuota", **other).error
    assert call(server, "EndCallerSession", version=STS).code == "OperationDenied"


def test_root_keeps_one_enabled_key_pair(server):
    account = new_account(server, "team")
    leaked = {"secret_id": account["SecretId"], "secret_key": account["SecretKey"]}

    def disable(key):
        return call(server, "UpdateAccessKey", {"AccessKeyId": key["secret_id"], "Status": "Inactive"}, version=CAM, **key)

    refusal = disable(leaked)
    assert refusal.code == "OperationDenied"
    assert call(server, "DeleteAccessKey", {"AccessKeyId": leaked["secret_id"]}, version=CAM, **leaked).code == "OperationDenied"
    for command in ("disable", "delete"):
        assert "only enabled key pair" in cetcd(server, "account", "key", command, leaked["secret_id"], code=1)

    step = re.search(r"`cetcd (account key create [^`]*)`", refusal.error["Message"])[1]
    created = cetcd(server, *step.split(), "-o", "json")
    new = {"secret_id": created["SecretId"], "secret_key": created["SecretKey"]}
    until("the server knows the new key pair", lambda: not call(server, "DescribeEtcdQuota", **new).error)

    with ThreadPoolExecutor(2) as pool:
        assert {answer.code for answer in pool.map(disable, [leaked, new])} == {None, "OperationDenied"}
