"""Policies that can never match, roles as resources, and requests as Tencent's SDKs write them."""

import json
from urllib.parse import quote, quote_plus

import pytest
from support.command import cetcd, output_of
from support.server import server_fixture
from support.store import edit
from test_access import CREATION, DENIED, As, document, refused

ACCOUNT = "100000000001"
INVALID = "InvalidParameterValue"


server = server_fixture(
    {"CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000", "CETCD_IDENTITY_PROVIDERS": "ci=https://ci.example.test"}, scope="module"
)


def root_of(server):
    mine = server.credentials()
    return As(server, mine["TENCENTCLOUD_SECRET_ID"], mine["TENCENTCLOUD_SECRET_KEY"])


@pytest.fixture(scope="module")
def root(server):
    return root_of(server)


@pytest.fixture(scope="module")
def instances(root, version):
    """IDs by name. The second name has the form of an ID."""
    create = lambda name: root.cetcd("CreateEtcdInstance", EtcdVersion=version, **{**CREATION, "Name": name})["InstanceId"]
    return {name: create(name) for name in ("orders", "etcd-postgres")}


def policy(*statements):
    return json.dumps({"version": "2.0", "statement": statements})


def conditional(condition):
    return policy({"effect": "allow", "action": "cetcd:*", "resource": "*", "condition": condition})


def trust(**more):
    return {"effect": "allow", "action": "name/sts:AssumeRole", "principal": {"qcs": f"qcs::cam::uin/{ACCOUNT}:root"}, **more}


def user_with(server, root, name, text):
    user = root.cam("AddUser", Name=name, UseApi=1)
    root.cam("AttachUserPolicy", AttachUin=user.Uin, PolicyId=root.cam("CreatePolicy", PolicyName=name, PolicyDocument=text).PolicyId)
    return As(server, user.SecretId, user.SecretKey)


def test_policies_and_session_policies_that_never_match_are_refused(root, instances):
    stored = root.cam("CreatePolicy", PolicyName="valid", PolicyDocument=document("*", "*")).PolicyId
    root.cam("CreateRole", RoleName="valid", PolicyDocument=policy(trust()))
    arn = f"qcs::cam::uin/{ACCOUNT}:roleName/valid"
    for text, cause in (
        (document("*", "qcs::cetcd:ap-guangzhuo::instance/*", "deny"), "this server's regions"),
        (document("*", f"qcs::cetcd:ap-shanghai::instance/{instances['orders']}", "deny"), "is in `ap-guangzhou`"),
        (document("*", "qcs::cetcd:::instance/etcd-postgres", "deny"), instances["etcd-postgres"]),
        (document("*", "qcs::cetcd:::instance/orders", "deny"), "by its ID"),
        (document("*", "qcs::cetcd:::instance/etcd-ABCD1234", "deny"), "by its ID"),
        (document("cetcd:DeleteEtcdInstance", "qcs::cetcd:::prometheus/*", "deny"), "none of the statement's resources"),
        (conditional({"ip_equals": {}}), "restricts nothing"),
        (conditional({"string_not_equal": {"qcs:request_region": "ap-guangzhuo"}}), "this server's regions"),
        (conditional({"ip_not_equal": {"qcs:ip": "::ffff:127.0.0.1"}}), "IPv4 notation"),
    ):
        assert cause in refused(INVALID, root.cam, "CreatePolicy", PolicyName="invalid", PolicyDocument=text)
        assert cause in refused(INVALID, root.cam, "UpdatePolicy", PolicyId=stored, PolicyDocument=text)
        assert cause in refused(INVALID, root.sts, "GetFederationToken", Name="build", Policy=quote(text))
        assert cause in refused(INVALID, root.sts, "AssumeRole", RoleArn=arn, RoleSessionName="build", Policy=quote(text))


def test_session_policy_does_not_reveal_hidden_instances(server, root, instances):
    user = root.cam("AddUser", Name="nobody", UseApi=1)
    text = document("*", "qcs::cetcd:::instance/etcd-postgres", "deny")
    assert instances["etcd-postgres"] in refused(INVALID, root.sts, "GetFederationToken", Name="build", Policy=quote(text))
    assert As(server, user.SecretId, user.SecretKey).sts("GetFederationToken", Name="build", Policy=quote(text)).Credentials.Token


def test_trust_policies_that_never_match_are_refused(root):
    def deny_login(provider, condition):
        principal = {"federated": f"qcs::cam::uin/{ACCOUNT}:oidc-provider/{provider}"}
        return {"effect": "deny", "action": "name/sts:AssumeRoleWithWebIdentity", "principal": principal, "condition": condition}

    root.cam("CreateRole", RoleName="trusting", PolicyDocument=policy(trust(), deny_login("ci", {"string_like": {"oidc:sub": "fork/*"}})))
    for statement, cause in (
        (trust(condition={"ip_equals": {}}), "restricts nothing"),
        (trust(effect="deny", principal={"qcs": f"qcs::cam::uin/{ACCOUNT}:uin/999999999999"}), "no user with this ID"),
        (deny_login("cj", {}), "identity.providers"),
        (deny_login("ci", {"string_equal": {"oidc:sub": "fork/*"}}), "string_like"),
    ):
        assert cause in refused(INVALID, root.cam, "CreateRole", RoleName="invalid", PolicyDocument=policy(statement))
        assert cause in refused(INVALID, root.cam, "UpdateAssumeRolePolicy", RoleName="trusting", PolicyDocument=policy(statement))


def test_access_test_resolves_names_and_regions(server, root, instances):
    resources = [f"qcs::cetcd:ap-guangzhou::instance/{instance}" for instance in instances.values()]
    user_with(server, root, "deleter", document("cetcd:DeleteEtcdInstance", resources))
    for name, instance in instances.items():
        answer = cetcd(server, "access", "test", "deleter", "DeleteEtcdInstance", name)
        assert answer.startswith("allowed: ") and instance in answer, answer
    assert "does not exist" in cetcd(server, "access", "test", "deleter", "DeleteEtcdInstance", "odrers", code=4)
    # The CAM client sends no region.
    question = {"TargetUin": root.cam("GetUser", Name="deleter").Uin, "ActionName": "DeleteEtcdInstance", "ResourceId": instances["orders"]}
    assert json.loads(root.users.call("TestUserAccess", question))["Response"]["Allowed"]
    refused(INVALID, root.users.call, "TestUserAccess", {**question, "ResourceRegion": "ap-guangzhuo"})


def test_policy_names_a_role_by_its_name_or_its_id(server, root):
    prefix = f"qcs::cam::uin/{ACCOUNT}"
    ids = {
        name: root.cam("CreateRole", RoleName=name, PolicyDocument=policy(trust())).RoleId for name in ("app-a", "app-b", "app-c", "admin")
    }
    actions = ["sts:AssumeRole", "cam:GetRole", "cam:CreateRole", "cam:DeleteRole"]
    user = user_with(
        server,
        root,
        "assumer",
        policy(
            {"effect": "allow", "action": actions, "resource": f"{prefix}:roleName/app-*"},
            {"effect": "deny", "action": actions, "resource": [f"{prefix}:roleName/app-b", f"{prefix}:role/{ids['app-c']}"]},
        ),
    )
    for arn in (f"{prefix}:roleName/app-a", f"{prefix}:role/{ids['app-a']}"):
        assert user.sts("AssumeRole", RoleArn=arn, RoleSessionName="build").Credentials.Token
    assert user.cam("GetRole", RoleId=ids["app-a"]).RoleInfo.RoleName == "app-a"
    assert cetcd(server, "access", "test", "assumer", "AssumeRole", "app-a").startswith("allowed: ")
    for name in ("app-b", "app-c", "admin"):
        for arn in (f"{prefix}:roleName/{name}", f"{prefix}:role/{ids[name]}"):
            refused(DENIED, user.sts, "AssumeRole", RoleArn=arn, RoleSessionName="build")
        refused(DENIED, user.cam, "DeleteRole", RoleName=name)
        refused(DENIED, user.cam, "DeleteRole", RoleName="app-a", RoleId=ids[name])
        assert cetcd(server, "access", "test", "assumer", "AssumeRole", name).startswith("denied: ")
    refused(DENIED, user.cam, "GetRole", RoleName="absent")
    refused(DENIED, user.cam, "CreateRole", RoleName="other", PolicyDocument=policy(trust()))

    whole_service = user_with(server, root, "any-role", document("sts:AssumeRole", "qcs::sts:::*"))
    assert whole_service.sts("AssumeRole", RoleArn=f"{prefix}:roleName/admin", RoleSessionName="build").Credentials.Token


@pytest.mark.parametrize("encode", [quote_plus, quote, lambda text: quote(text, safe="+:,*")], ids=["Go", "Python", "encodeURI"])
def test_session_policy_is_decoded_from_every_url_encoding(server, root, encode):
    text = conditional({"date_greater_than": {"qcs:current_time": "2020-01-01T00:00:00+08:00"}})
    made = root.sts("GetFederationToken", Name="build", Policy=encode(text)).Credentials
    assert As(server, made.TmpSecretId, made.TmpSecretKey, token=made.Token).listed() == root.listed()


def test_values_that_the_sdk_allows_are_accepted(server, root):
    root.cam("AddUser", Name="defaults", ConsoleLogin=0, NeedResetPassword=0)
    root.cam("CreateRole", RoleName="defaults", PolicyDocument=policy(trust()), SessionDuration=0, ConsoleLogin=0)
    role = root.cam("GetRole", RoleName="defaults").RoleInfo
    assert role.SessionDuration == 7200
    name = "n" * 128
    for made in (
        root.sts("AssumeRole", RoleArn=role.RoleArn, RoleSessionName=name),
        root.sts("GetFederationToken", Name=name, Policy=document("*", "*")),
    ):
        session = As(server, made.Credentials.TmpSecretId, made.Credentials.TmpSecretKey, token=made.Credentials.Token)
        assert session.sts("GetCallerIdentity").UserId.endswith(f":{name}")
    refused(INVALID, root.sts, "AssumeRole", RoleArn=role.RoleArn, RoleSessionName=name + "n")

    root.cam("AttachRolePolicy", AttachRoleName="defaults", PolicyName="QcloudCetcdReadOnlyAccess")
    count = lambda **filters: root.cam("ListAttachedRolePolicies", RoleName="defaults", Page=1, Rp=20, **filters).TotalNum
    assert (count(PolicyType="QCS", Keyword="ReadOnly"), count(PolicyType="User"), count(Keyword="Full")) == (1, 0, 0)


def test_stored_invalid_policies_still_apply_and_are_reported(own_server):
    def doctor():
        checks = cetcd(own_server, "doctor", "-o", "json", CETCD_MONITOR_LOW_DISK_MIB="256")
        return next(check for check in checks if check["Name"] == "policies")

    root = root_of(own_server)
    user = root.cam("AddUser", Name="ci", UseApi=1)
    stored = root.cam("CreatePolicy", PolicyName="office-only", PolicyDocument=document("cetcd:*", "*")).PolicyId
    root.cam("AttachUserPolicy", PolicyId=stored, AttachUin=user.Uin)
    role = root.cam("CreateRole", RoleName="visitor", PolicyDocument=policy(trust())).RoleId
    own_server.stop()
    edit(own_server, f"auth/policies/{ACCOUNT}/{stored}", lambda record: record.update(document=conditional({"ip_equals": {}})))
    edit(own_server, f"auth/roles/{ACCOUNT}/{role}", lambda record: record.update(trust=policy(trust(condition={"ip_equals": {}}))))
    root = root_of(own_server.start())

    assert As(own_server, user.SecretId, user.SecretKey).listed() == set()
    assert root.sts("AssumeRole", RoleArn=f"qcs::cam::uin/{ACCOUNT}:role/{role}", RoleSessionName="visit").Credentials.Token
    log = own_server.log.read_text()
    assert "policy `office-only`" in log and "role `visitor`" in log
    problems = json.loads(root.users.call("ListPolicyProblems", {}))["Response"]["Problems"]
    assert [(problem["Kind"], problem["Name"]) for problem in problems] == [("Policy", "office-only"), ("Role", "visitor")]
    assert "ip_equals" in output_of(own_server, "access", "policy", "check", code=1)
    assert "policy office-only is invalid" in output_of(own_server, "access", "policy", "list")
    assert "role visitor is invalid" in output_of(own_server, "access", "role", "list")
    found = doctor()
    assert found["State"] == "warning" and "office-only" in found["Finding"], found

    root.cam("UpdatePolicy", PolicyId=stored, PolicyDocument=document("cetcd:*", "*"))
    root.cam("DeleteRole", RoleId=role)
    assert cetcd(own_server, "access", "policy", "check", "-o", "json") == [] and doctor()["State"] == "ok"
