"""The audit log is complete, cannot be flushed by a flood, and shows each user only what its policies allow."""

import base64
import json
from typing import Any

import pytest
from support.command import cetcd, output_of
from support.raw import REGION, Raw
from support.server import Server, server_fixture
from support.waiting import until

ROOT_ACCOUNT = "100000000001"
OTHER_REGION = "ap-shanghai"
INSTANCE = "etcd-zzzz9999"
CAM: dict[str, Any] = {"version": "2019-01-16", "scope": "cam"}
STS: dict[str, Any] = {"version": "2018-08-13", "scope": "sts"}


small_log = server_fixture({"CETCD_AUDIT_MAX_MIB": "1", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"})


def ok(raw: Raw, action: str, parameters: dict[str, Any], **options: Any) -> Any:
    answer = raw.call(action, parameters, **options)
    assert answer.code is None, answer.message
    return answer.response


def signer(server: Server, key: dict[str, str]) -> Raw:
    return Raw(server.host, key["SecretId"], key["SecretKey"])


def new_account(server: Server, name: str) -> tuple[dict[str, str], Raw]:
    key = cetcd(server, "account", "create", name, "-o", "json")
    raw = signer(server, key)
    until("the server knows the account", lambda: raw.call("DescribeEtcdQuota").code is None)
    return key, raw


def new_user(server: Server, owner: Raw, name: str, *statements: dict[str, Any]) -> Raw:
    user = ok(owner, "AddUser", {"Name": name, "UseApi": 1}, **CAM)
    if statements:
        document = json.dumps({"version": "2.0", "statement": statements})
        policy = ok(owner, "CreatePolicy", {"PolicyName": name, "PolicyDocument": document}, **CAM)
        ok(owner, "AttachUserPolicy", {"PolicyId": policy["PolicyId"], "AttachUin": user["Uin"]}, **CAM)
    return signer(server, user)


def records(raw: Raw, action: str, region: str = REGION) -> list[Any]:
    page = ok(raw, "DescribeEtcdAuditLog", {"Limit": 100}, region=region)
    return [record for record in page["Records"] if record["Action"] == action]


def log_size(server: Server) -> int:
    return sum(path.stat().st_size for path in server.data_dir.glob("audit.log*"))


def test_huge_refused_request_leaves_a_small_record(server: Server) -> None:
    nobody, before = new_user(server, server.raw(), "padder"), log_size(server)
    assert "Unauthorized" in nobody.call("SetEtcdUser", {"InstanceId": INSTANCE, "Name": "app", "Roles": ["x" * 1024] * 100}).code
    assert log_size(server) - before < 5000
    record = records(server.raw(), "SetEtcdUser")[0]
    assert record["Truncated"]


def test_flood_of_refusals_displaces_no_change_and_is_reported(small_log: Server) -> None:
    server, root = small_log, small_log.raw()
    new_user(server, root, "evidence")
    key, other = new_account(server, "noisy")
    flooder, sent = new_user(server, other, "flooder"), 1500
    for _ in range(sent):
        assert "Unauthorized" in flooder.call("DeleteEtcdInstance", {"InstanceId": "x" * 900}).code

    assert log_size(server) < 1.05 * 2**20
    assert len(records(root, "AddUser")) == 1
    assert "dropped" not in output_of(server, "audit", "list")
    as_other = {"TENCENTCLOUD_SECRET_ID": key["SecretId"], "TENCENTCLOUD_SECRET_KEY": key["SecretKey"]}
    actions = [record["Action"] for record in cetcd(server, "audit", "list", "--limit", "2000", "-o", "json", **as_other)]
    assert actions[-2:] == ["AddUser", "account create"]
    (dropped,) = cetcd(server, "audit", "verify", "-o", "json")["dropped"]
    assert (dropped["account"], dropped["reason"]) == (key["Account"], "RefusalsOverBudget")
    assert dropped["records"] + actions.count("DeleteEtcdInstance") == sent
    for report in (output_of(server, "audit", "verify"), output_of(server, "audit", "list", **as_other)):
        assert f"{dropped['records']} records from" in report and "refused requests" in report


@pytest.mark.parametrize("action", ["DescribeEtcdCredentials", "DescribeEtcdKeys", "DescribeEtcdLeases"])
def test_attempt_to_read_a_secret_is_recorded(server: Server, action: str) -> None:
    answer = server.raw().call(action, {"InstanceId": "etcd-yyyy8888"})
    (record,) = [one for one in records(server.raw(), action) if one["Request"] == answer.response["RequestId"]]
    assert (record["Outcome"], record["InstanceId"], record["UserName"]) == (answer.code, "etcd-yyyy8888", "root")


def test_host_commands_are_recorded_also_while_the_server_is_stopped(own_server: Server) -> None:
    server = own_server
    key = cetcd(server, "account", "key", "create", "-o", "json", USER="ann", SUDO_USER=None)
    (created,) = records(server.raw(), "key create")
    assert created["UserName"] == "host/ann" and key["SecretId"] in created["Parameters"]
    assert server.stop() == 0
    account = cetcd(server, "account", "create", "second", "-o", "json")
    for command in ("disable", "enable", "sources"):
        cetcd(server, "account", command, account["Account"])
    for command in ("disable", "enable", "delete"):
        cetcd(server, "account", "key", command, key["SecretId"])
    cetcd(server, "store", "backup", str(server.home / "store.copy"))
    server.start()

    def actions(raw: Raw) -> list[str]:
        return [record["Action"] for record in reversed(ok(raw, "DescribeEtcdAuditLog", {})["Records"])]

    on_account = ["account create", "account disable", "account enable", "account sources"]
    assert actions(server.raw()) == ["key create", *on_account, "key disable", "key enable", "key delete", "store backup"]
    assert actions(signer(server, account)) == on_account
    log = (server.data_dir / "audit.log").read_text()
    assert key["SecretKey"] not in log and account["SecretKey"] not in log
    assert cetcd(server, "audit", "verify", "-o", "json")["records"] == len(log.splitlines())


def test_role_owner_sees_who_assumed_the_role_and_acted(server: Server) -> None:
    key, partner = new_account(server, "partner")
    mallory = new_user(server, partner, "mallory", {"effect": "allow", "action": "sts:AssumeRole", "resource": "*"})
    cetcd(server, "access", "role", "write", "helper", "--trust", key["Account"], "--policy", "QcloudCetcdFullAccess")
    wanted = {"RoleArn": f"qcs::cam::uin/{ROOT_ACCOUNT}:roleName/helper", "RoleSessionName": "alice"}
    assert mallory.call("AssumeRole", {**wanted, "RoleArn": f"{wanted['RoleArn']}s"}, **STS).code == "ResourceNotFound"
    granted = ok(mallory, "AssumeRole", wanted, **STS)["Credentials"]
    session = Raw(server.host, granted["TmpSecretId"], granted["TmpSecretKey"])
    assert session.call("PauseEtcdInstance", {"InstanceId": INSTANCE}, headers={"X-TC-Token": granted["Token"]}).code

    actor = f"{key['Account']}/mallory"
    listed = cetcd(server, "audit", "list", "--user", actor, "-o", "json")
    assert [(record["Action"], record["UserName"], record["Actor"]) for record in listed] == [
        ("PauseEtcdInstance", "role/helper:alice", actor),
        ("AssumeRole", actor, actor),
    ]
    assert f"role/helper:alice (by {actor})" in cetcd(server, "audit", "list")
    assert [record["Outcome"] for record in records(partner, "AssumeRole")] == ["OK", "ResourceNotFound"]


def test_record_behind_40_mib_of_other_records_is_listed(own_server: Server) -> None:
    server = own_server
    new_user(server, server.raw(), "long-ago")
    assert server.stop() == 0
    log = server.data_dir / "audit.log"
    record = json.loads(log.read_text())
    del record["link"]
    filler = json.dumps({**record, "account": "2", "user": "2", "parameters": {"Name": "x" * 800_000}}, separators=(",", ":"))
    log.rename(server.data_dir / "audit.log.3")
    for name in ("audit.log", "audit.log.1", "audit.log.2"):
        (server.data_dir / name).write_text(f"{filler}\n" * 18)
    server.start()
    assert [record["Action"] for record in cetcd(server, "audit", "list", "-o", "json")] == ["AddUser"]


def test_instance_filter_includes_a_creation_recorded_by_an_earlier_release(own_server: Server, version: str) -> None:
    server = own_server
    network = {"VpcId": "vpc-abcd1234", "ServiceSubnetId": "subnet-abcd1234", "SubnetIds": ["subnet-abcd1234"]}
    instance = ok(server.raw(), "CreateEtcdInstance", {"Name": "early", "EtcdVersion": version, "Size": 1, **network})["InstanceId"]
    assert server.stop() == 0
    log = server.data_dir / "audit.log"
    record = json.loads(log.read_text())
    del record["link"], record["created_instance"]
    log.write_text(json.dumps(record) + "\n")
    server.start()
    assert [one["Action"] for one in cetcd(server, "audit", "list", "--instance", instance, "-o", "json")] == ["CreateEtcdInstance"]


@pytest.mark.parametrize("by", ["resource", "condition"])
def test_deny_for_a_region_holds_when_asking_in_another(server: Server, by: str) -> None:
    root = server.raw()
    for region in (REGION, OTHER_REGION):
        root.call("ResumeEtcdInstance", {"InstanceId": INSTANCE}, region=region)
    scopes: dict[str, dict[str, Any]] = {
        "resource": {"resource": f"qcs::cetcd:{OTHER_REGION}::*"},
        "condition": {"resource": "*", "condition": {"string_equal": {"qcs:request_region": OTHER_REGION}}},
    }
    allow, deny = {"effect": "allow", "action": "cetcd:*", "resource": "*"}, {"effect": "deny", "action": "cetcd:*", **scopes[by]}
    limited = new_user(server, root, f"limited-by-{by}", allow, deny)
    assert {record["Region"] for record in records(root, "ResumeEtcdInstance")} == {REGION, OTHER_REGION}
    assert {record["Region"] for record in records(limited, "ResumeEtcdInstance")} == {REGION}


def test_read_only_user_sees_neither_key_names_nor_cam_parameters(server: Server) -> None:
    root, name = server.raw(), base64.b64encode(b"/customers/acme").decode()
    key = cetcd(server, "access", "user", "create", "viewer", "--policy", "QcloudCetcdReadOnlyAccess", "-o", "json")
    viewer = signer(server, key)
    root.call("DeleteEtcdKey", {"InstanceId": INSTANCE, "Key": name, "ModRevision": 2})
    root.call("ResizeEtcdInstance", {"InstanceId": INSTANCE, "Size": 5})
    assert name in records(root, "DeleteEtcdKey")[0]["Parameters"]
    assert name not in json.dumps(ok(viewer, "DescribeEtcdAuditLog", {}))
    for action in ("DeleteEtcdKey", "AddUser"):
        record = records(viewer, action)[0]
        assert (record["Withheld"], record.get("Parameters"), record.get("Message")) == (True, None, None)
    assert json.loads(records(viewer, "ResizeEtcdInstance")[0]["Parameters"])["Size"] == 5


def test_deny_of_credentials_also_hides_key_names(server: Server) -> None:
    root, name = server.raw(), base64.b64encode(b"/customers/hidden").decode()
    allow = {"effect": "allow", "action": "cetcd:*", "resource": "*"}
    deny = {"effect": "deny", "action": "cetcd:DescribeEtcdCredentials", "resource": "*"}
    allowed, denied = new_user(server, root, "with-data", allow), new_user(server, root, "without-data", allow, deny)
    root.call("DeleteEtcdKey", {"InstanceId": INSTANCE, "Key": name, "ModRevision": 2})
    assert name in records(allowed, "DeleteEtcdKey")[0]["Parameters"]
    assert records(denied, "DeleteEtcdKey")[0]["Withheld"]
    assert name not in json.dumps(ok(denied, "DescribeEtcdAuditLog", {}))


@pytest.mark.parametrize(
    ("action", "parameters"),
    [
        ("RestoreEtcdSnapshot", {"PointInTime": {"BeforeDeleteOf": "/customers/acme"}}),
        ("DescribeEtcdBusyKeys", {"Prefix": "/customers/"}),
        ("DescribeEtcdSlowRequests", {"Prefix": "/customers/"}),
        ("DescribeEtcdKeyspace", {"Prefix": "/customers/"}),
        ("DescribeEtcdSnapshotDiff", {"FromSnapshotName": "a", "ToSnapshotName": "b", "Prefix": "/customers/"}),
    ],
)
def test_key_names_in_any_parameter_need_the_permission_for_keys(server: Server, action: str, parameters: dict[str, Any]) -> None:
    root = server.raw()
    allow = {"effect": "allow", "action": "cetcd:*", "resource": "*"}
    deny = {"effect": "deny", "action": "cetcd:DescribeEtcdKeys", "resource": "*"}
    denied = new_user(server, root, f"no-keys-{action}", allow, deny)
    root.call(action, {"InstanceId": INSTANCE, **parameters})
    assert "/customers/" in records(root, action)[0]["Parameters"]
    assert records(denied, action)[0]["Withheld"]
    assert "/customers/" not in json.dumps(ok(denied, "DescribeEtcdAuditLog", {}))
    root.call("RestoreEtcdSnapshot", {"InstanceId": INSTANCE, "PointInTime": {"Revision": 7}})
    assert not records(denied, "RestoreEtcdSnapshot")[0]["Withheld"]
