"""Ending access ends it, or lists the access that remains. A signed read of a secret cannot be replayed."""

import json
import shlex
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import etcdctl, write_credentials
from support.members import made, member_processes
from support.raw import REGION
from support.waiting import until
from test_access import As, refused

ACCOUNT = "100000000001"
READER, FULL = "QcloudCetcdReadOnlyAccess", "QcloudCetcdFullAccess"


@pytest.fixture(scope="module")
def cluster(server, version, tmp_path_factory):
    """The ID and the endpoint of a running instance."""
    instance, etcd, _ = made(server, version, tmp_path_factory.mktemp("cluster"), size=1)
    return instance, etcd["Endpoint"]


@pytest.fixture
def paused(server, cluster):
    cetcd(server, "pause", cluster[0])
    yield cluster
    cetcd(server, "resume", cluster[0])


def new_user(server, name):
    """The clients and the numeric ID of a new administrator."""
    key = cetcd(server, "access", "user", "create", name, "--policy", "AdministratorAccess", "--output", "json")
    user = As(server, key["SecretId"], key["SecretKey"])
    return user, user.sts("GetCallerIdentity").UserId


def assume(server, user, role):
    pair = user.sts("AssumeRole", RoleArn=f"qcs::cam::uin/{ACCOUNT}:roleName/{role}", RoleSessionName="job").Credentials
    return As(server, pair.TmpSecretId, pair.TmpSecretKey, token=pair.Token)


def issue(caller, instance, name):
    return caller.cetcd("IssueEtcdCertificate", InstanceId=instance, CommonName=name, Days=30)["SerialNumber"]


def listed(server, instance):
    return {one["SerialNumber"]: one for one in cetcd(server, "credentials", "list", instance, "--output", "json")}


def run_suggestions(server, output):
    """Runs the indented commands of `output`, and returns their number."""
    commands = [shlex.split(line)[1:] for line in output.splitlines() if line.startswith(" ") and line.split()[0] == "cetcd"]
    for command in commands:
        cetcd(server, *command)
    return len(commands)


def test_revocation_takes_effect_during_a_pause(server, version, paused, tmp_path):
    instance, endpoint = paused
    answer = Sdk(server).extension("IssueEtcdCertificate", {"InstanceId": instance, "Days": 30})
    files = write_credentials(answer["Credential"], tmp_path / "app")
    etcdctl(version, endpoint, files, "get", "key")
    told = cetcd(server, "credentials", "revoke", instance, answer["SerialNumber"])
    assert etcdctl(version, endpoint, files, "get", "key", check=False).returncode != 0
    assert "is revoked. Existing connections will be closed" in told


def test_revoke_fails_until_the_members_have_the_list(server, paused):
    instance = paused[0]
    serial = Sdk(server).extension("IssueEtcdCertificate", {"InstanceId": instance, "Days": 30})["SerialNumber"]
    [member] = member_processes(server, instance).values()
    # No file can replace a directory.
    revoked = Path(member.flag("client-crl-file"))
    revoked.unlink()
    revoked.mkdir()
    try:
        assert "may still accept the certificate" in cetcd(server, "credentials", "revoke", instance, serial, "--output", "json", code=1)
    finally:
        revoked.rmdir()
    until("the revocation takes effect", lambda: listed(server, instance)[serial]["State"] == "revoked", 60, 0.2)
    cetcd(server, "credentials", "revoke", instance, serial)


def test_only_sessions_that_lose_their_trust_end(server):
    (ann, ann_id), (bob, bob_id) = new_user(server, "trusted-ann"), new_user(server, "trusted-bob")
    cetcd(
        server, "access", "role", "write", "shift", "--trust", f"{ACCOUNT}:{ann_id}", "--trust", f"{ACCOUNT}:{bob_id}", "--policy", READER
    )
    of_ann, of_bob = assume(server, ann, "shift"), assume(server, bob, "shift")
    before = of_ann.listed()
    cetcd(server, "access", "role", "write", "shift", "--trust", f"{ACCOUNT}:{bob_id}")
    assert "trust policy" in refused("AuthFailure.TokenFailure", of_ann.listed)
    refused("AuthFailure.TokenFailure", of_ann.sts, "GetCallerIdentity")
    assert of_bob.listed() == before


def test_role_write_reports_the_policies_that_it_keeps(server):
    def policies():
        return next(
            role["Policies"] for role in cetcd(server, "access", "role", "list", "--output", "json") if role["RoleName"] == "narrowed"
        )

    write = ("access", "role", "write", "narrowed", "--trust", ACCOUNT, "--policy")
    assert "warning" not in output_of(server, *write, FULL)
    assert f"`cetcd access role detach {FULL} narrowed`" in output_of(server, *write, READER)
    assert set(cetcd(server, *write, READER, "--output", "json")["Policies"]) == {FULL, READER}
    assert FULL in cetcd(server, "access", "role", "list")
    cetcd(server, "access", "role", "detach", FULL, "narrowed")
    assert policies() == [READER]
    cetcd(server, "access", "role", "attach", FULL, "narrowed")
    assert set(policies()) == {FULL, READER}


def test_deleting_a_user_lists_its_certificates_and_shares(server, cluster):
    instance = cluster[0]
    leaver, stayer = new_user(server, "leaver")[0], new_user(server, "stayer")[0]
    serial, other = issue(leaver, instance, "app"), issue(stayer, instance, "app")
    cetcd(server, "snapshot", "create", instance, "handed-over")
    leaver.cetcd("ShareEtcdSnapshot", InstanceId=instance, SnapshotName="handed-over", AccountIds=["100000000002"])

    told = output_of(server, "access", "user", "delete", "leaver")
    assert serial in told and "handed-over" in told and "100000000002" in told and other not in told, told
    assert "root certificate" in told
    assert run_suggestions(server, told) == 2
    certificate = listed(server, instance)[serial]
    assert (certificate["State"], certificate["IssuedBy"]) == ("revoked", "leaver")
    assert "100000000002" not in json.dumps(stayer.cetcd("DescribeEtcdBackups", InstanceId=instance))


def test_a_certificate_from_a_role_session_is_listed_for_user_and_role(server, cluster):
    instance = cluster[0]
    cetcd(server, "access", "role", "write", "issuer", "--trust", ACCOUNT, "--policy", FULL)
    serial = issue(assume(server, new_user(server, "contractor")[0], "issuer"), instance, "batch")
    expected = {
        "Type": "certificate",
        "Region": REGION,
        "InstanceId": instance,
        "Name": serial,
        "Grantee": "batch",
        "GrantedBy": "role/issuer:job",
        "EndsAt": listed(server, instance)[serial]["ExpiresAt"],
        "Rotation": None,
    }
    for kind, name in (("user", "contractor"), ("role", "issuer")):
        answer = cetcd(server, "access", kind, "delete", name, "--output", "json")
        assert (answer.get("RemainingAccess"), answer.get("RemainingAccessCount")) == ([expected], 1), kind


def test_etcd_user_with_certificates_is_not_deleted_while_authentication_is_off(server, cluster):
    instance = cluster[0]
    admin = new_user(server, "etcd-admin")[0]
    serial, other = issue(admin, instance, "billing"), issue(admin, instance, "search")
    cetcd(server, "auth", "user", "set", instance, "billing")
    told = cetcd(server, "auth", "user", "delete", instance, "billing", code=3)
    assert serial in told and other not in told, told
    cetcd(server, "credentials", "revoke", instance, serial)
    assert serial not in output_of(server, "auth", "user", "delete", instance, "billing")


def test_v1_requests_cannot_be_replayed_across_a_crash(server, cluster):
    raw, about = server.raw(), {"InstanceId": cluster[0]}
    read, change = raw.form("DescribeEtcdCredentials", about), raw.form("DisableEtcdInstanceDeletionProtection", about)
    assert b"PRIVATE KEY" in raw.post_form(read).raw and raw.post_form(change).code is None
    assert "rejected as a replay" in raw.post_form(read).message
    raw.close()
    server.kill()
    server.start()
    for form in (read, change):
        assert "rejected as a replay" in raw.post_form(form).message
    assert b"PRIVATE KEY" in raw.post_form(raw.form("DescribeEtcdCredentials", about)).raw
    raw.close()


@pytest.mark.parametrize("sign_method", ["TC3-HMAC-SHA256", "HmacSHA256"])
def test_the_sdk_can_read_a_secret_several_times_a_second(server, cluster, sign_method):
    api = Sdk(server, sign_method)
    keys = {api.call("DescribeEtcdCredentials", {"InstanceId": cluster[0]})["Credentials"][0]["Key"] for _ in range(4)}
    assert len(keys) == 1 and "PRIVATE KEY" in keys.pop()
