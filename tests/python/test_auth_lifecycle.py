"""An application's access ends for good, and is limited from the start, whichever client asks."""

import json
import subprocess

import pytest
from support.callers import call, new_user
from support.command import cetcd, output_of
from support.server import VERSIONS, installed, needs_own_members
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(400)]
# The version under test may have a permission bypass.
LIMITS = ["--write-prefix", "/app/", "--accept-bypass"]


@pytest.fixture
def server(own_server):
    return own_server


def create(server, version, name):
    return cetcd(server, "create", name, "--size", "1", "--version", version).strip()


def can_read(server, version, folder):
    files = server.home / folder
    flags = [f"--endpoints={(files / 'endpoint').read_text().strip()}", "--cacert=ca.crt", "--cert=client.crt", "--key=client.key"]
    command = [VERSIONS / version / "etcdctl", *flags, "--command-timeout=3s", "get", "/app/key"]
    return subprocess.run(command, cwd=files, capture_output=True, check=False).returncode == 0


def allowing(*actions, denied=()):
    statements = [
        {"effect": effect, "action": [f"cetcd:{name}" for name in names], "resource": "*"}
        for effect, names in (("allow", actions), ("deny", denied))
        if names
    ]
    return json.dumps({"version": "2.0", "statement": statements})


def test_certificate_of_a_deleted_user_never_works_again(server, version):
    create(server, version, "shop")
    cetcd(server, "auth", "grant", "shop", "app", *LIMITS, "--out", "first", "--enable-auth")
    cetcd(server, "auth", "user", "delete", "shop", "app")
    cetcd(server, "auth", "grant", "shop", "app", *LIMITS, "--out", "second")
    until("the new certificate works", lambda: can_read(server, version, "second"))
    assert not can_read(server, version, "first")

    # cetcd does not see this deletion.
    cetcd(server, "ctl", "shop", "--", "user", "delete", "app")
    (serial,) = (one["SerialNumber"] for one in cetcd(server, "credentials", "list", "shop", "-o", "json") if one["State"] == "valid")
    grant = ["auth", "grant", "shop", "app", *LIMITS, "--out", "third"]
    for command in (grant, ["auth", "user", "set", "shop", "app", "--role", "app"]):
        refusal = cetcd(server, *command, code=3)
        assert serial in refusal and "--keep-certificates" in refusal
    cetcd(server, *grant, "--keep-certificates")
    until("the kept certificate works", lambda: can_read(server, version, "second"))


@pytest.mark.variant
def test_password_of_a_deleted_user_never_works_again(server, version):
    known = {"CETCD_ROOT_PASSWORD": "secret"}
    cetcd(server, "create", "shop", "--size=1", f"--version={version}", "--client-auth=password", **known)

    def granted_password():
        cetcd(server, "auth", "grant", "shop", "app", "--write-prefix=/app/", "--out=app", "--accept-bypass")
        return (server.home / "app/password").read_text()

    first = granted_password()
    cetcd(server, "auth", "user", "delete", "shop", "app")
    second = granted_password()
    assert second != first and granted_password() == second

    # A user that cetcd did not delete, as after a restore, keeps the password that its application has.
    cetcd(server, "ctl", "shop", "--", "user", "delete", "app", **known)
    assert granted_password() == second


def test_limited_user_gets_no_first_certificate_with_full_access(server, version):
    instance = create(server, version, "open")
    cetcd(server, "auth", "role", "set", "open", "app", "--prefix", "readwrite=/app/")
    cetcd(server, "auth", "user", "set", "open", "app", "--role", "app")
    request = {"InstanceId": instance, "CommonName": "app", "Days": 30, "AcceptBypass": True}
    issue = {key: value for key, value in request.items() if key != "AcceptBypass"}
    assert call(server, server.credentials(), "IssueEtcdCertificate", **issue).code == "OperationDenied"
    first = call(server, server.credentials(), "IssueEtcdCertificate", **request, EnableAuthLater=True).response["SerialNumber"]

    refusal = cetcd(server, "auth", "user", "delete", "open", "app", code=3)
    assert first in refusal and "Authentication is off" in refusal

    # A renewal needs no choice, although the earlier record has ended and others were issued since.
    cetcd(server, "credentials", "revoke", "open", first)
    cetcd(server, "credentials", "rotate", "open", "--overlap", "0")
    cetcd(server, "credentials", "issue", "open", "--user", "planned")
    second = call(server, server.credentials(), "IssueEtcdCertificate", **issue).response["SerialNumber"]

    # A later user of the name is another one.
    cetcd(server, "credentials", "revoke", "open", second)
    cetcd(server, "auth", "user", "delete", "open", "app")
    for name in ("app", "planned"):
        cetcd(server, "auth", "user", "set", "open", name, "--role", "app")
    assert call(server, server.credentials(), "IssueEtcdCertificate", **issue).code == "OperationDenied"
    cetcd(server, "credentials", "issue", "open", "--user", "app", "--write", "enabled", "--enable-auth", "--accept-bypass")
    assert call(server, server.credentials(), "DescribeEtcdUsers", InstanceId=instance).response["AuthEnabled"]
    until("the certificate works", lambda: can_read(server, version, "enabled"))


@pytest.mark.variant
def test_grant_needs_the_permissions_of_the_actions_that_it_replaces(server, version):
    instance = create(server, version, "granted")
    permissions = [{"Type": "read", "Key": "/a/", "Scope": "prefix"}]
    request = {"InstanceId": instance, "Name": "app", "Permissions": permissions, "Days": 1, "EnableAuthLater": True, "AcceptBypass": True}
    replaced = ["SetEtcdUser", "SetEtcdRole", "IssueEtcdCertificate"]
    for missing in replaced:
        caller = new_user(server, f"no-{missing}", allowing("GrantEtcdAccess", *(name for name in replaced if name != missing)))
        assert missing in call(server, caller, "GrantEtcdAccess", **request).error["Message"]
    assert cetcd(server, "auth", "role", "list", "granted", "-o", "json") == []

    caller = new_user(server, "granter", allowing(*replaced))
    answers = [call(server, caller, "GrantEtcdAccess", **request).response for _ in range(2)]
    assert [(one["Created"], one["Roles"], len(one["Permissions"])) for one in answers] == [(True, ["app"], 1), (False, ["app"], 1)]


@pytest.mark.variant
def test_job_imports_and_undoes_without_roots_certificate(server, version):
    instance = cetcd(server, "create", "config", "--size", "1", "--version", version, "--archive").strip()
    cetcd(server, "kv", "put", "config", "/app/mode", "slow")
    export = server.home / "keys.json"
    export.write_text(cetcd(server, "kv", "export", "config", "/app/").replace("slow", "fast"))
    reads = ["DescribeEtcdInstances", "DescribeEtcdKeys", "DescribeEtcdHistory", "DescribeEtcdUndo"]
    writes = ["SetEtcdKey", "DeleteEtcdKey", "RecordEtcdKeyImport", "UndoEtcdKeys"]
    job = new_user(server, "job", allowing(*reads, *writes))

    said = output_of(server, "kv", "import", "config", str(export), "--yes", **job)
    assert cetcd(server, "kv", "get", "config", "/app/mode") == "fast"
    undo = said[said.index("cetcd undo") :].splitlines()[0].split("`")[0].split()[1:]
    cetcd(server, *undo, "--yes", **job)
    assert cetcd(server, "kv", "get", "config", "/app/mode") == "slow"

    def is_refused(caller, action, **parameters):
        return "Unauthorized" in (call(server, caller, action, InstanceId=instance, **parameters).code or "")

    put, delete = {"Key": "aw==", "Content": "", "Unconditional": True}, {"Key": "aw==", "Unconditional": True}
    assert is_refused(job, "DescribeEtcdCredentials")
    setter = new_user(server, "setter", allowing("SetEtcdKey", "Delete*"))
    assert [is_refused(setter, "SetEtcdKey", **put), is_refused(setter, "DeleteEtcdKey", **delete)] == [False, True]
    assert is_refused(new_user(server, "denied", allowing(*writes, denied=["DescribeEtcdCredentials"])), "SetEtcdKey", **put)


@pytest.mark.variant
def test_deleting_a_user_lists_the_root_certificate_that_it_downloaded(server, version):
    instance = create(server, version, "downloaded")
    cetcd(server, "credentials", "downloaded", **new_user(server, "leaver", allowing("Describe*")))
    new_user(server, "idler", allowing("Describe*"))
    assert f"The root certificate of {instance}, downloaded by leaver" in output_of(server, "access", "user", "delete", "leaver", "--yes")
    assert "The root certificate of" not in output_of(server, "access", "user", "delete", "idler", "--yes")


@pytest.mark.variant
def test_bypass_is_reported_if_etcdctl_turned_authentication_on(server):
    create(server, installed("v3.5.16"), "by-hand")
    for words in ("user add root:secret", "role add root", "user grant-role root root", "auth enable"):
        cetcd(server, "ctl", "by-hand", "--", *words.split())
    until("the bypass is reported", lambda: "permission bypass" in output_of(server, "status", "by-hand"), 60, 1)


@pytest.mark.variant
def test_checks_for_authentication_stay_out_of_the_log(server, version):
    instance = create(server, version, "quiet")
    cetcd(server, "auth", "enable", "quiet", CETCD_ROOT_PASSWORD="secret")
    (log,) = (server.data_dir / "runtime/members").glob(f"{instance}*/**/etcd.log")
    until("a check is logged", lambda: "cetcd-asks-whether-auth-is-on" in log.read_text(), 60)
    assert "cetcd-asks-whether-auth-is-on" not in cetcd(server, "logs", "quiet")
