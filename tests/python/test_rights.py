"""A request needs the permissions for its effect, whichever action it calls."""

import itertools
import json
from urllib.parse import quote

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.life import DEFAULT_POLICY, creation, follow_creation
from support.raw import REGION
from support.server import server_fixture
from test_access import DENIED, As, document, refused
from test_backups import taken

OPERATOR = "QcloudCetcdOperatorAccess"
POLICY = {"SnapshotPolicyName": DEFAULT_POLICY}
COPY = {"SnapshotName": "manual", "NewInstance": {"Name": "copy"}}
NUMBERS = itertools.count()


server = server_fixture({"CETCD_CHARGING_ON_EXPIRY": "isolate", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}, scope="module")


@pytest.fixture(scope="module")
def instance(server, version):
    """A running instance with a snapshot. Its default policy keeps 24 backups and 7 daily ones."""
    api = Sdk(server)
    instance = api.call("CreateEtcdInstance", creation(version, 1))["InstanceId"]
    follow_creation(api, instance)
    taken(api, instance, "manual")
    api.extension("ModifyEtcdSnapshotRetention", {"InstanceId": instance, **POLICY, "KeepDaily": 7})
    return instance


def user(server, preset, denied=None, resource="*"):
    """Creates a user with a preset policy and an optional deny. Returns the user's name and key pair."""
    name = f"user-{next(NUMBERS)}"
    key = cetcd(server, "access", "user", "create", name, "--policy", preset, "--output", "json")
    if denied:
        cetcd(server, "access", "policy", "write", name, "-", stdin=document(f"cetcd:{denied}", resource, "deny"))
        cetcd(server, "access", "policy", "attach", name, name)
    return name, (key["SecretId"], key["SecretKey"])


def client(server, *policies):
    return As(server, *user(server, *policies)[1])


@pytest.mark.parametrize(
    ("action", "parameters", "permission"),
    [
        ("ModifyEtcdAttribute", {"Password": "the operator's own", "EnableAuth": True}, "DescribeEtcdCredentials"),
        ("ModifyEtcdAttribute", {"EnableDeleteCos": True}, "DeleteEtcdSnapshot"),
        ("ModifyEtcdSnapshotPolicy", {**POLICY, "BackupSettings": {"BackupInterval": 3600, "MaxBackupCount": 1}}, "DeleteEtcdSnapshot"),
        ("ModifyEtcdSnapshotPolicy", {**POLICY, "BackupSettings": {"BackupInterval": 60, "MaxBackupCount": 100}}, "DeleteEtcdSnapshot"),
        ("ModifyEtcdSnapshotRetention", {**POLICY, "KeepDaily": 0}, "DeleteEtcdSnapshot"),
        (
            "ModifyEtcdConfiguration",
            {"ChargeType": "PREPAID", "PrepaidConfig": {"Period": 1, "RenewFlag": "DISABLE_NOTIFY_AND_MANUAL_RENEW"}},
            "DeleteEtcdInstance",
        ),
    ],
)
def test_operator_cannot_gain_access_or_delete_through_a_parameter(server, instance, action, parameters, permission):
    operator, owner = client(server, OPERATOR), client(server, "QcloudCetcdFullAccess")
    for dry_run in (True, False):
        assert f"cetcd:{permission}" in refused(DENIED, operator.cetcd, action, InstanceId=instance, DryRun=dry_run, **parameters)
    refused("DryRunOperation", owner.cetcd, action, InstanceId=instance, DryRun=True, **parameters)


def test_request_denied_for_its_effect_records_no_allow_statement(server, instance):
    name, key = user(server, OPERATOR)
    operator = As(server, *key)
    refused("DryRunOperation", operator.cetcd, "ModifyEtcdAttribute", InstanceId=instance, Description="allowed", DryRun=True)
    refused(DENIED, operator.cetcd, "ModifyEtcdAttribute", InstanceId=instance, EnableDeleteCos=True)
    denied, allowed = cetcd(server, "audit", "list", "--user", name, "--output", "json")
    assert OPERATOR in allowed["Decided"]
    assert denied.get("Decided") is None and "cetcd:DeleteEtcdSnapshot" in denied["Message"]


def test_operator_can_raise_retention_but_not_lower_it_again(server, instance):
    _, (secret_id, secret_key) = user(server, OPERATOR)
    environment = {"TENCENTCLOUD_SECRET_ID": secret_id, "TENCENTCLOUD_SECRET_KEY": secret_key, "TENCENTCLOUD_REGION": REGION}
    cetcd(server, "backup-policy", "create", instance, "extra", "--interval", "86400", "--keep", "7", **environment)
    # The command resends the interval and the count.
    cetcd(server, "backup-policy", "modify", instance, "extra", "--keep-weekly", "4", **environment)
    cetcd(server, "backup-policy", "modify", instance, "extra", "--interval", "43200", "--keep", "14", **environment)
    operator = As(server, secret_id, secret_key)
    refused(DENIED, operator.cetcd, "ModifyEtcdSnapshotRetention", InstanceId=instance, SnapshotPolicyName="extra", KeepWeekly=3)
    [policy] = [one for one in operator.cetcd("DescribeEtcdBackups", InstanceId=instance)["Policies"] if one["Name"] == "extra"]
    assert (policy["BackupInterval"], policy["MaxBackupCount"], policy["KeepWeekly"]) == (43200, 14, 4)


@pytest.mark.parametrize(
    ("denied", "action", "parameters"),
    [
        ("DescribeEtcdCredentials", "RestoreEtcdSnapshot", COPY),
        ("DescribeEtcdKeys", "RestoreEtcdSnapshot", COPY),
        ("DescribeEtcdCredentials", "ShareEtcdSnapshot", {"SnapshotName": "manual", "AccountIds": ["100000000002"]}),
        ("DescribeEtcdCredentials", "IssueEtcdCertificate", {"CommonName": "app", "Days": 1}),
        ("DescribeEtcdCredentials", "SetEtcdUser", {"Name": "mine", "Password": "mine", "Roles": ["root"]}),
        ("DescribeEtcdCredentials", "ModifyEtcdAttribute", {"Password": "mine"}),
        ("DescribeEtcdCredentials", "DisableEtcdAuth", {}),
        ("DeleteEtcdSnapshot", "ModifyEtcdSnapshotRetention", {**POLICY, "KeepDaily": 1}),
        ("ResizeEtcdInstance", "ModifyEtcdConfiguration", {"InstanceConfig": {"Cpu": 1, "Mem": 1, "Size": 3}}),
        ("UpgradeEtcdInstance", "ModifyEtcdSettings", {"AutoUpgrade": "patch"}),
    ],
)
def test_deny_on_an_instance_holds_for_other_actions_with_that_effect(server, instance, denied, action, parameters):
    caller = client(server, "QcloudCetcdFullAccess", denied, f"qcs::cetcd:::instance/{instance}")
    message = refused(DENIED, caller.cetcd, action, InstanceId=instance, DryRun=True, **parameters)
    assert f"cetcd:{denied}" in message and "statement 1 of the policy `user-" in message


def test_restore_into_a_new_instance_needs_permission_to_create_one(server, instance):
    caller = client(server, "QcloudCetcdFullAccess", "CreateEtcdInstance")
    assert "cetcd:CreateEtcdInstance" in refused(DENIED, caller.cetcd, "RestoreEtcdSnapshot", InstanceId=instance, **COPY)
    assert caller.listed() == {instance}
    # A restore in place creates nothing.
    refused("DryRunOperation", caller.cetcd, "RestoreEtcdSnapshot", InstanceId=instance, SnapshotName="manual", DryRun=True)
    refused(
        "DryRunOperation", client(server, "QcloudCetcdFullAccess").cetcd, "RestoreEtcdSnapshot", InstanceId=instance, DryRun=True, **COPY
    )


def test_session_policy_cannot_be_bypassed_through_an_effect(server, instance):
    statements = [
        {"effect": "allow", "action": "cetcd:*", "resource": "*"},
        {"effect": "deny", "action": "cetcd:DescribeEtcdCredentials", "resource": "*"},
    ]
    policy = json.dumps({"version": "2.0", "statement": statements}, separators=(",", ":"))
    made = client(server, "QcloudCetcdFullAccess").sts("GetFederationToken", Name="build", Policy=quote(policy)).Credentials
    session = As(server, made.TmpSecretId, made.TmpSecretKey, token=made.Token)
    refused(DENIED, session.cetcd, "IssueEtcdCertificate", InstanceId=instance, Days=1)
    refused(DENIED, session.cetcd, "RestoreEtcdSnapshot", InstanceId=instance, **COPY)


def test_access_test_reports_a_deny_that_blocks_another_action(server, instance):
    name, _ = user(server, "QcloudCetcdFullAccess", "DescribeEtcdCredentials")
    admin = client(server, "AdministratorAccess")
    question = {
        "TargetUin": admin.cam("GetUser", Name=name).Uin,
        "ActionName": "IssueEtcdCertificate",
        "ResourceId": instance,
        "ResourceRegion": REGION,
    }
    answer = json.loads(admin.users.call("TestUserAccess", question))["Response"]
    assert not answer["Allowed"] and name in answer["Reason"]


def test_audit_log_of_a_restored_copy_starts_with_the_restore(server, instance):
    api = Sdk(server)
    copy = api.extension("RestoreEtcdSnapshot", {"InstanceId": instance, **COPY, "NewInstance": {"Name": "audited"}})["InstanceId"]
    (record,) = cetcd(server, "audit", "list", "--instance", copy, "--output", "json")
    assert (record["Action"], record["InstanceId"]) == ("RestoreEtcdSnapshot", instance)
    assert record in cetcd(server, "audit", "list", "--instance", instance, "--output", "json")
    cetcd(server, "wait", copy)
    cetcd(server, "delete", copy, "--yes")
