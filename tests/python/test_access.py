"""Who may do what: users, keys and policies by the official clients, and what the service then lets each of them do."""

import json
import subprocess
from urllib.parse import quote

import pytest
from support.clients import Tccli
from support.command import cetcd
from support.raw import REGION
from support.server import BINARY, server_fixture
from support.waiting import until
from tencentcloud.cam.v20190116 import cam_client
from tencentcloud.cam.v20190116 import models as cam
from tencentcloud.cetcd.v20220325 import cetcd_client
from tencentcloud.common import credential
from tencentcloud.common.exception.tencent_cloud_sdk_exception import TencentCloudSDKException
from tencentcloud.common.profile.client_profile import ClientProfile
from tencentcloud.common.profile.http_profile import HttpProfile
from tencentcloud.sts.v20180813 import models as sts
from tencentcloud.sts.v20180813 import sts_client

DENIED = "AuthFailure.UnauthorizedOperation"
CREATION = {"Name": "shared", "VpcId": "vpc-abcd1234", "ServiceSubnetId": "subnet-abcd1234", "SubnetIds": ["subnet-abcd1234"], "Size": 1}


class As:
    """The official clients of all three services with one key pair."""

    def __init__(self, server, secret_id, secret_key, sign_method="TC3-HMAC-SHA256", token=None):
        pair = credential.Credential(secret_id, secret_key, token)
        profile = ClientProfile(signMethod=sign_method, httpProfile=HttpProfile(protocol="http", endpoint=server.host), language="en-US")
        self.users = cam_client.CamClient(pair, "", profile)
        self.identity = sts_client.StsClient(pair, REGION, profile)
        self.etcd = cetcd_client.CetcdClient(pair, REGION, profile)

    def cam(self, action, **parameters):
        request = getattr(cam, f"{action}Request")()
        request.from_json_string(json.dumps(parameters))
        return getattr(self.users, action)(request)

    def cetcd(self, action, **parameters):
        return json.loads(self.etcd.call(action, parameters))["Response"]

    def sts(self, action, **parameters):
        request = getattr(sts, f"{action}Request")()
        request.from_json_string(json.dumps(parameters))
        return getattr(self.identity, action)(request)

    def listed(self):
        return {etcd["InstanceId"] for etcd in self.cetcd("DescribeEtcdInstances")["Etcds"]}


def refused(code, call, *arguments, **parameters):
    with pytest.raises(TencentCloudSDKException) as caught:
        call(*arguments, **parameters)
    assert caught.value.code == code, caught.value
    return caught.value.message


def code_of(call):
    try:
        call()
    except TencentCloudSDKException as error:
        return error.code
    return "OK"


# Room for more instances than an account has by default.
server = server_fixture({"CETCD_LIMITS_INSTANCES_PER_REGION": "20"}, scope="module")


@pytest.fixture
def root(server):
    mine = server.credentials()
    return As(server, mine["TENCENTCLOUD_SECRET_ID"], mine["TENCENTCLOUD_SECRET_KEY"])


def document(action, resource, effect="allow"):
    return json.dumps({"version": "2.0", "statement": [{"effect": effect, "action": action, "resource": resource}]})


@pytest.mark.parametrize("sign_method", ["TC3-HMAC-SHA256", "HmacSHA256"])
def test_a_user_may_do_with_an_instance_what_its_policies_say_until_they_are_taken_away(server, root, version, sign_method):
    mine, other = (root.cetcd("CreateEtcdInstance", EtcdVersion=version, **CREATION)["InstanceId"] for _ in range(2))
    name = f"ci-{sign_method}"
    made = root.cam("AddUser", Name=name, UseApi=1, ConsoleLogin=0)
    ci = As(server, made.SecretId, made.SecretKey, sign_method)
    caller = ci.sts("GetCallerIdentity")
    assert (caller.UserId, caller.Type) == (str(made.Uin), "CAMUser") and caller.AccountId != caller.UserId

    assert "no policy" in refused("UnauthorizedOperation.CamNoAuth", ci.listed)
    policy = root.cam("CreatePolicy", PolicyName=name, PolicyDocument=document("cetcd:*", f"qcs::cetcd:::instance/{mine}")).PolicyId
    root.cam("AttachUserPolicy", PolicyId=policy, AttachUin=made.Uin)
    assert ci.listed() == {mine} and {mine, other} <= root.listed()
    ci.cetcd("ModifyEtcdAttribute", InstanceId=mine, Description="by ci")
    told = refused(DENIED, ci.cetcd, "ModifyEtcdAttribute", InstanceId=other, Description="by ci")
    assert "cetcd:ModifyEtcdAttribute" in told and other in told
    refused(DENIED, ci.cetcd, "CreateEtcdInstance", EtcdVersion=version, **CREATION)
    refused(DENIED, ci.cam, "AttachUserPolicy", PolicyId=1, AttachUin=made.Uin)

    root.cam("UpdatePolicy", PolicyId=policy, PolicyDocument=document("cetcd:Describe*", "*"))
    assert {mine, other} <= ci.listed()
    refused(DENIED, ci.cetcd, "ModifyEtcdAttribute", InstanceId=mine, Description="again")
    reader = next(one.PolicyId for one in root.cam("ListPolicies", Scope="QCS").List if one.PolicyName == "QcloudCetcdReadOnlyAccess")
    root.cam("DetachUserPolicy", PolicyId=policy, DetachUin=made.Uin)
    root.cam("AttachUserPolicy", PolicyId=reader, AttachUin=made.Uin)
    assert {mine, other} <= ci.listed()
    refused(DENIED, ci.cetcd, "DescribeEtcdCredentials", InstanceId=mine)

    root.cam("UpdateAccessKey", AccessKeyId=made.SecretId, Status="Inactive", TargetUin=made.Uin)
    refused("AuthFailure.SecretIdNotFound", ci.listed)
    root.cam("UpdateAccessKey", AccessKeyId=made.SecretId, Status="Active", TargetUin=made.Uin)
    assert ci.listed()
    root.cam("DeletePolicy", PolicyId=[policy])
    root.cam("DeleteUser", Name=name, Force=1)
    refused("AuthFailure.SecretIdNotFound", ci.listed)


@pytest.mark.parametrize("sign_method", ["TC3-HMAC-SHA256", "HmacSHA256"])
def test_a_temporary_key_pair_may_do_less_than_its_user_and_ends(server, root, sign_method):
    def session(of, seconds, action="*"):
        made = of.sts("GetFederationToken", Name="build", Policy=quote(document(action, "*")), DurationSeconds=seconds).Credentials
        return As(server, made.TmpSecretId, made.TmpSecretKey, sign_method, made.Token), made

    reader, made = session(root, 600, "cetcd:Describe*")
    assert reader.listed() == root.listed()
    assert "no policy" in refused(DENIED, reader.cetcd, "DeleteEtcdInstance", InstanceId="etcd-abcd1234")
    assert reader.sts("GetCallerIdentity").UserId.endswith(":build")
    refused("OperationDenied", session, reader, 600)
    refused("AuthFailure.TokenFailure", As(server, made.TmpSecretId, made.TmpSecretKey, sign_method, made.Token[:-2]).listed)
    refused("AuthFailure.SecretIdNotFound", As(server, made.TmpSecretId, made.TmpSecretKey, sign_method).listed)
    refused("OperationDenied", session(root, 600)[0].cam, "CreateAccessKey")

    user = root.cam("AddUser", Name=f"temporary-{sign_method}", UseApi=1)
    ci = As(server, user.SecretId, user.SecretKey)
    everything, _ = session(ci, 600)
    refused("UnauthorizedOperation.CamNoAuth", everything.listed)
    root.cam("AttachUserPolicy", PolicyId=1, AttachUin=user.Uin)
    assert everything.listed() == root.listed()
    short, _ = session(ci, 1)
    until("it has ended", lambda: code_of(short.listed) == "AuthFailure.TokenFailure", 10, 0.2)
    root.cam("DeleteUser", Name=f"temporary-{sign_method}", Force=1)
    refused("AuthFailure.TokenFailure", everything.listed)


def test_a_role_is_taken_on_by_another_account_and_may_do_what_its_policies_say(server, root):
    """By the SDKs and by the command line, which prints what the environment of others takes."""
    team = cetcd(server, "account", "create", "guests", "--output", "json")
    guest = As(server, team["SecretId"], team["SecretKey"])
    until("the account is known", lambda: code_of(guest.listed) == "OK", 10, 0.2)
    cetcd(server, "access", "role", "write", "visitor", "--trust", team["Account"], "--policy", "QcloudCetcdReadOnlyAccess")
    role = root.cam("GetRole", RoleName="visitor").RoleInfo
    made = guest.sts("AssumeRole", RoleArn=role.RoleArn, RoleSessionName="visit", DurationSeconds=600).Credentials
    visitor = As(server, made.TmpSecretId, made.TmpSecretKey, token=made.Token)
    assert visitor.listed() == root.listed() and guest.listed() == set()
    refused(DENIED, visitor.cetcd, "DeleteEtcdInstance", InstanceId="etcd-abcd1234")
    caller = visitor.sts("GetCallerIdentity")
    assert (caller.Type, caller.UserId) == ("CAMRole", f"{role.RoleId}:visit") and caller.AccountId != team["Account"]

    environment = {"TENCENTCLOUD_SECRET_ID": team["SecretId"], "TENCENTCLOUD_SECRET_KEY": team["SecretKey"], "TENCENTCLOUD_REGION": REGION}
    lines = cetcd(server, "access", "role", "assume", role.RoleArn, **environment).split()
    environment.update(line.split("=", 1) for line in lines)
    assert {etcd["InstanceId"] for etcd in cetcd(server, "list", "--output", "json", **environment)} == root.listed()
    cetcd(server, "access", "role", "delete", "visitor")
    refused("UnauthorizedOperation.CamNoAuth", visitor.listed)
    refused("ResourceNotFound", guest.sts, "AssumeRole", RoleArn=role.RoleArn, RoleSessionName="visit")


def every_action(server):
    """Each action with the client of its service and the request that its own documentation shows."""
    for service, client in (("cetcd", "etcd"), ("cam", "users"), ("sts", "identity")):
        known = cetcd(server, "api", "schema", "--service", service, "--output", "json")
        yield from ((client, name, action["x-example-request"]) for name, action in known["x-actions"].items())


def answer(caller, client, name, parameters):
    try:
        response = json.loads(getattr(caller, client).call(name, parameters))["Response"]
        return "OK", json.dumps({**response, "RequestId": ""})
    except TencentCloudSDKException as error:
        return error.code, error.message


def test_no_action_is_open_to_an_ended_session_or_from_where_the_account_denies_it(server, root):
    made = root.sts("GetFederationToken", Name="short", Policy=quote(document("*", "*")), DurationSeconds=1).Credentials
    ended = As(server, made.TmpSecretId, made.TmpSecretKey, token=made.Token)
    team = cetcd(server, "account", "create", "elsewhere", "--output", "json")
    outside = As(server, team["SecretId"], team["SecretKey"])
    cetcd(server, "account", "sources", team["Account"], "--allow", "10.0.0.0/8")
    until("it may be used from elsewhere only", lambda: code_of(outside.listed) == "IpNotInWhitelist", 10, 0.2)
    cetcd(server, "account", "sources", team["Account"], "--deny", "127.0.0.0/8")
    until("it is denied here", lambda: code_of(outside.listed) == "IpInBlacklist", 10, 0.2)
    assert "all, except 127.0.0.0/8" in cetcd(server, "account", "list")
    until("it has ended", lambda: code_of(ended.listed) == "AuthFailure.TokenFailure", 10, 0.2)
    answers = {name: (answer(ended, *call)[0], answer(outside, *call)[0]) for call in every_action(server) for name in call[1:2]}
    assert len(answers) > 80
    assert {name: codes for name, codes in answers.items() if codes != ("AuthFailure.TokenFailure", "IpInBlacklist")} == {}


def test_what_belongs_to_another_account_is_answered_like_what_does_not_exist(server, root, version):
    mine = root.cetcd("CreateEtcdInstance", EtcdVersion=version, **CREATION)["InstanceId"]
    team = cetcd(server, "account", "create", "neighbours", "--output", "json")
    stranger = As(server, team["SecretId"], team["SecretKey"])
    until("the account is known", lambda: code_of(stranger.listed) == "OK", 10, 0.2)
    asked, example, nobody = 0, "etcd-abcd1234", "etcd-zzzz9999"
    for client, name, parameters in every_action(server):
        if client != "etcd" or example not in json.dumps(parameters):
            continue
        present, absent = (answer(stranger, client, name, json.loads(json.dumps(parameters).replace(example, id))) for id in (mine, nobody))
        assert (present[0], present[1].replace(mine, nobody)) == absent, name
        asked += 1
    assert asked > 30
    assert mine in root.listed()


def test_a_group_gives_its_policies_to_everyone_in_it(server, root):
    """By the command line, and as the SDK sees it."""
    key = cetcd(server, "access", "user", "create", "night", "--output", "json")
    night = As(server, key["SecretId"], key["SecretKey"])
    refused("UnauthorizedOperation.CamNoAuth", night.listed)
    cetcd(server, "access", "group", "create", "oncall", "--policy", "QcloudCetcdReadOnlyAccess", "--user", "night")
    assert night.listed() == root.listed()
    [group] = [group for group in root.cam("ListGroups").GroupInfo if group.GroupName == "oncall"]
    assert [user.Name for user in root.cam("ListUsersForGroup", GroupId=group.GroupId).UserInfo] == ["night"]
    assert "night" in cetcd(server, "access", "group", "list")
    cetcd(server, "access", "group", "detach", "QcloudCetcdReadOnlyAccess", "oncall")
    refused("UnauthorizedOperation.CamNoAuth", night.listed)
    cetcd(server, "access", "group", "attach", "QcloudCetcdReadOnlyAccess", "oncall")
    cetcd(server, "access", "group", "remove", "oncall", "night")
    refused("UnauthorizedOperation.CamNoAuth", night.listed)
    cetcd(server, "access", "group", "add", "oncall", "night")
    assert night.listed() == root.listed()
    cetcd(server, "access", "group", "delete", "oncall")
    refused("UnauthorizedOperation.CamNoAuth", night.listed)
    cetcd(server, "access", "user", "delete", "night")


def test_a_change_that_is_only_checked_changes_nothing(server, root, version):
    """By the SDK, by signature v1, and by the command line, whose exit code says whether it would succeed."""
    mine = root.cetcd("CreateEtcdInstance", EtcdVersion=version, **CREATION)["InstanceId"]
    before = root.listed()
    refused("DryRunOperation", root.cetcd, "CreateEtcdInstance", EtcdVersion=version, DryRun=True, **CREATION)
    mine_by_v1 = server.credentials()
    by_v1 = As(server, mine_by_v1["TENCENTCLOUD_SECRET_ID"], mine_by_v1["TENCENTCLOUD_SECRET_KEY"], "HmacSHA256")
    refused("DryRunOperation", by_v1.cetcd, "ModifyEtcdAttribute", InstanceId=mine, Description="checked", DryRun="true")
    refused("ResourceNotFound", root.cetcd, "DeleteEtcdInstance", InstanceId="etcd-zzzz9999", DryRun=True)
    assert cetcd(server, "--dry-run", "delete", mine) == ""
    cetcd(server, "--dry-run", "delete", "etcd-zzzz9999", code=4)
    assert "through the API" in cetcd(server, "--dry-run", "account", "disable", "100000000001", code=1)
    assert root.listed() == before
    assert not root.cetcd("DescribeEtcdInstances", InstanceIds=[mine])["Etcds"][0]["Description"]


def test_the_audit_log_says_who_did_what_by_which_statement_and_is_whole(server, root):
    key = cetcd(server, "access", "user", "create", "auditor", "--policy", "QcloudCetcdFullAccess", "--output", "json")
    auditor = As(server, key["SecretId"], key["SecretKey"])
    refused("ResourceNotFound", auditor.cetcd, "ModifyEtcdAttribute", InstanceId="etcd-zzzz9999", Description="x")
    number = str(root.cam("GetUser", Name="auditor").Uin)

    def of_user():
        return [(record["Action"], record["Outcome"], record["Decided"]) for record in cetcd(server, "audit", "list", "--user", number, "--output", "json")]
    until("it is written", of_user, 10, 0.1)
    assert of_user() == [("ModifyEtcdAttribute", "ResourceNotFound", "the request matches statement 1 of the policy `QcloudCetcdFullAccess`")]
    assert "auditor" in cetcd(server, "audit", "list", "--instance", "etcd-zzzz9999") and "last link: " in cetcd(server, "audit", "verify")
    log = server.data_dir / "audit.log"
    whole = log.read_text()
    log.write_text(whole.replace(number, "100000000001", 1))
    assert "the hash chain is broken" in cetcd(server, "audit", "verify", code=1)
    log.write_text(whole)
    cetcd(server, "access", "user", "delete", "auditor")


def test_a_prepaid_instance_is_renewed_by_the_month(server, root, version):
    charge = {"ChargeType": "PREPAID", "ChargePrepaid": {"Period": 1, "RenewFlag": "NOTIFY_AND_MANUAL_RENEW"}}
    mine = root.cetcd("CreateEtcdInstance", EtcdVersion=version, **charge, **CREATION)["InstanceId"]
    before = root.cetcd("DescribeEtcdCharge", InstanceId=mine)["ExpiresAt"]
    told = cetcd(server, "renew", mine, "--months", "2")
    after = root.cetcd("DescribeEtcdCharge", InstanceId=mine)["ExpiresAt"]
    assert after > before and after in told


def test_a_policy_that_says_anything_unknown_is_refused_with_what_to_do(root):
    bad = {"version": "2.0", "statement": [{"effect": "allow", "action": "*", "resource": "*", "condition": {"ip_equals": {"qcs:ip": "10.0.0.1"}}}]}
    assert "ip_equal, ip_not_equal" in refused("InvalidParameterValue", root.cam, "CreatePolicy", PolicyName="bad", PolicyDocument=json.dumps(bad))
    assert "matches no action" in refused("InvalidParameterValue", root.cam, "CreatePolicy", PolicyName="bad", PolicyDocument=document("cetcd:Destroy", "*"))


@pytest.mark.variant
def test_a_life_of_users_policies_and_roles_by_tccli(server):
    def tccli(pair, service, action, code=None, **parameters):
        """Runs it with a key pair; answers with what it printed, or checks the code that it was refused with."""
        flags = [word for name, value in parameters.items() for word in (f"--{name}", value if isinstance(value, str) else json.dumps(value))]
        done = subprocess.run([Tccli.program, service, action, *flags, "--endpoint", server.url], capture_output=True, text=True, timeout=60,
                              check=False, env={**server.client_environment(), **pair})
        if code:
            assert done.returncode and code in done.stderr + done.stdout, done.stderr + done.stdout
            return None
        assert done.returncode == 0, done.stderr + done.stdout
        return json.loads(done.stdout or "{}")

    def key(identifier, secret, token=""):
        return {"TENCENTCLOUD_SECRET_ID": identifier, "TENCENTCLOUD_SECRET_KEY": secret, "TENCENTCLOUD_TOKEN": token}

    made = tccli({}, "cam", "AddUser", Name="typed", UseApi=1)
    typed = key(made["SecretId"], made["SecretKey"])
    who = tccli(typed, "sts", "GetCallerIdentity")
    assert (who["Type"], who["UserId"]) == ("CAMUser", str(made["Uin"]))
    tccli(typed, "cetcd", "DescribeEtcdInstances", "UnauthorizedOperation.CamNoAuth")
    policy = tccli({}, "cam", "CreatePolicy", PolicyName="typed", PolicyDocument=document("cetcd:Describe*", "*"))["PolicyId"]
    tccli({}, "cam", "AttachUserPolicy", PolicyId=policy, AttachUin=made["Uin"])
    assert "Etcds" in tccli(typed, "cetcd", "DescribeEtcdInstances")

    principal = {"qcs": f"qcs::cam::uin/{who['AccountId']}:root"}
    trust = {"version": "2.0", "statement": {"effect": "allow", "action": "name/sts:AssumeRole", "principal": principal}}
    tccli({}, "cam", "CreateRole", RoleName="typed", PolicyDocument=json.dumps(trust))
    tccli({}, "cam", "AttachRolePolicy", PolicyId=policy, AttachRoleName="typed")
    arn = f"qcs::cam::uin/{who['AccountId']}:roleName/typed"

    def taken(seconds):
        made = tccli({}, "sts", "AssumeRole", RoleArn=arn, RoleSessionName="typed", DurationSeconds=seconds)["Credentials"]
        return key(made["TmpSecretId"], made["TmpSecretKey"], made["Token"])

    session = taken(600)
    assert "Etcds" in tccli(session, "cetcd", "DescribeEtcdInstances")
    tccli(session, "cam", "ListUsers", DENIED)
    short = taken(1)
    ended = As(server, short["TENCENTCLOUD_SECRET_ID"], short["TENCENTCLOUD_SECRET_KEY"], token=short["TENCENTCLOUD_TOKEN"])
    until("it has ended", lambda: code_of(ended.listed) == "AuthFailure.TokenFailure", 20, 0.2)
    tccli(short, "cetcd", "DescribeEtcdInstances", "AuthFailure.TokenFailure")

    tccli({}, "cam", "DeleteRole", RoleName="typed")
    tccli({}, "cam", "DeletePolicy", PolicyId=[policy])
    tccli({}, "cam", "DeleteUser", Name="typed", Force=1)


def test_the_command_line_makes_users_tests_what_they_may_and_makes_accounts(server, tmp_path):
    written = tmp_path / "policy.json"
    written.write_text(document("cetcd:DeleteEtcdInstance", "*", "deny"))
    cetcd(server, "access", "policy", "write", "keep", str(written))
    key = cetcd(server, "access", "user", "create", "ops", "--policy", "QcloudCetcdFullAccess", "--policy", "keep", "--output", "json")
    assert cetcd(server, "access", "test", "ops", "ResizeEtcdInstance", "etcd-abcd1234").startswith("allowed: ")
    told = cetcd(server, "access", "test", "ops", "DeleteEtcdInstance", "etcd-abcd1234")
    assert told.startswith("denied: the request matches statement 1 of the policy `keep`"), told
    environment = {"TENCENTCLOUD_SECRET_ID": key["SecretId"], "TENCENTCLOUD_SECRET_KEY": key["SecretKey"], "TENCENTCLOUD_REGION": REGION}
    cetcd(server, "list", **environment)
    assert DENIED in cetcd(server, "delete", "etcd-abcd1234", code=3, **environment)
    assert DENIED in cetcd(server, "access", "user", "list", code=3, **environment)
    assert key["SecretId"] in cetcd(server, "access", "key", "list", "ops")
    cetcd(server, "access", "user", "delete", "ops")
    cetcd(server, "access", "policy", "delete", "keep")

    team = cetcd(server, "account", "create", "team", "--output", "json")
    environment = {"TENCENTCLOUD_SECRET_ID": team["SecretId"], "TENCENTCLOUD_SECRET_KEY": team["SecretKey"], "TENCENTCLOUD_REGION": REGION}

    def seen():
        return subprocess.run([str(BINARY), "list", "--output", "json", "--endpoint", server.url], capture_output=True, text=True,
                              timeout=60, check=False, env=environment, cwd=server.home)
    until("the new account is known", lambda: seen().returncode == 0, 10, 0.2)
    assert json.loads(seen().stdout) == []
    cetcd(server, "account", "disable", team["Account"])
    until("the account is disabled", lambda: "is disabled" in seen().stderr, 10, 0.2)
    states = {account["account"]: account["enabled"] for account in cetcd(server, "account", "list", "--output", "json")}
    assert states[team["Account"]] is False
