"""Roles taken on by a login elsewhere: a real OpenID provider signs the token, and the official SDK hands it over."""

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import requests
from support.command import cetcd
from support.server import ROOT, Server
from test_access import As, refused
from test_other_sdks import prepared, run

ACTION = "AssumeRoleWithWebIdentity"


@contextlib.contextmanager
def provider(**environment):
    """An identity provider with the clients `deploy` and `other`, which are the subjects of their tokens; gives its issuer."""
    command = ["node", str(ROOT / "tests/node/oidc.mjs")]
    environment = {**os.environ, "NODE_PATH": prepared("node"), **environment}
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            yield process.stdout.readline().strip()
        finally:
            process.stdin.close()


@pytest.fixture(scope="module")
def issuer():
    with provider() as issuer:
        yield issuer


@pytest.fixture(scope="module")
def server(issuer):
    with Server({"CETCD_IDENTITY_PROVIDERS": f"ci={issuer}"}) as server:
        yield server.start()


def token(issuer, client, audience="cetcd"):
    form = {"grant_type": "client_credentials", "resource": f"urn:{audience}", "scope": "api"}
    answer = requests.post(f"{issuer}/token", data=form, auth=(client, f"secret-of-{client}"), timeout=10)
    answer.raise_for_status()
    return answer.json()["access_token"]


def test_a_job_with_a_token_of_its_provider_takes_on_a_role_and_nobody_else_does(server, issuer):
    mine = server.credentials()
    root = As(server, mine["TENCENTCLOUD_SECRET_ID"], mine["TENCENTCLOUD_SECRET_KEY"])
    nobody = As(server, "unused", "unused")
    cetcd(server, "access", "role", "write", "deployer", "--login", "ci=dep*", "--policy", "QcloudCetcdReadOnlyAccess")
    role = root.cam("GetRole", RoleName="deployer").RoleInfo.RoleArn

    def login(given, arn=role, provider="ci", seconds=600):
        wanted = {"ProviderId": provider, "WebIdentityToken": given, "RoleArn": arn, "RoleSessionName": "job-7", "DurationSeconds": seconds}
        return nobody.identity.call_json(ACTION, wanted, options={"SkipSign": True})["Response"]["Credentials"]

    made = login(token(issuer, "deploy"))
    job = As(server, made["TmpSecretId"], made["TmpSecretKey"], token=made["Token"])
    assert job.listed() == root.listed()
    refused("AuthFailure.UnauthorizedOperation", job.cetcd, "DeleteEtcdInstance", InstanceId="etcd-abcd1234")
    assert job.sts("GetCallerIdentity").UserId.endswith(":job-7")

    refused("ResourceNotFound", login, token(issuer, "other"))
    refused("ResourceNotFound", login, token(issuer, "deploy"), role.replace("deployer", "nothing"))
    refused("AuthFailure.TokenFailure", login, token(issuer, "deploy", "somebody-else"))
    refused("AuthFailure.TokenFailure", login, token(issuer, "deploy")[:-4])
    refused("InvalidParameterValue", login, token(issuer, "deploy"), provider="unheard")
    with pytest.raises(Exception, match="unsigned requests are not accepted"):
        nobody.etcd.call_json("DescribeEtcdInstances", {}, options={"SkipSign": True})
    told = cetcd(server, "audit", "list", "--output", "json")
    assert [(record["Action"], record["Outcome"]) for record in told if record["Action"] == ACTION] == [(ACTION, "OK")]
    assert {record["Actor"] for record in told if record["Action"] in (ACTION, "DeleteEtcdInstance")} == {"oidc/ci/deploy"}
    assert made["Token"] not in json.dumps(told) and "eyJ" not in json.dumps(told)

    cetcd(server, "access", "role", "write", "deployer", "--login", "ci=other")
    assert "trust policy" in refused("AuthFailure.TokenFailure", job.listed)
    cetcd(server, "access", "role", "write", "deployer", "--login", "ci=deploy")
    assert job.listed() == root.listed()

    cetcd(server, "access", "role", "delete", "deployer")
    refused("UnauthorizedOperation.CamNoAuth", job.listed)


@pytest.mark.timeout(600)
def test_the_go_sdk_and_tccli_take_on_a_role_by_a_token(server, issuer, version):
    cetcd(server, "access", "role", "write", "others", "--login", "ci=deploy", "--policy", "QcloudCetcdReadOnlyAccess")
    role, given = "qcs::cam::uin/100000000001:roleName/others", token(issuer, "deploy")
    command = [Path(sys.executable).with_name("tccli"), "sts", ACTION, "--endpoint", server.url, "--ProviderId", "ci",
               "--WebIdentityToken", given, "--RoleArn", role, "--RoleSessionName", "shell"]
    done = subprocess.run(command, env={**server.client_environment(), "HOME": str(server.home)}, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    made = json.loads(done.stdout)["Credentials"]
    assert As(server, made["TmpSecretId"], made["TmpSecretKey"], token=made["Token"]).sts("GetCallerIdentity").UserId.endswith(":shell")
    run(server, version, [prepared("go"), "-test.run", "TokenOfAProvider"], CETCD_TEST_TOKEN=given, CETCD_TEST_ROLE=role)


def test_a_role_for_a_provider_has_to_say_for_whom(server):
    trust = {"effect": "allow", "action": "name/sts:AssumeRoleWithWebIdentity", "principal": {"federated": "qcs::cam::uin/100000000001:oidc-provider/ci"}}
    document = json.dumps({"version": "2.0", "statement": [trust]})
    told = cetcd(server, "api", "call", "CreateRole", "--json", json.dumps({"RoleName": "open", "PolicyDocument": document}), code=3)
    assert "oidc:sub" in told


@pytest.mark.timeout(600)
def test_a_life_by_the_typed_go_clients_of_cam_and_sts(own_server, version):
    mine = own_server.client_environment()
    account = As(own_server, mine["TENCENTCLOUD_SECRET_ID"], mine["TENCENTCLOUD_SECRET_KEY"]).sts("GetCallerIdentity").AccountId
    run(own_server, version, [Path(prepared("go")).with_name("cam.test"), "-test.v"], CETCD_TEST_ACCOUNT=account)
