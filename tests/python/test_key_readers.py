"""Read access to the keys of single instances, and `access test` for the actions on keys."""

import json
import re

import pytest
from support.callers import call, new_user, policy
from support.command import cetcd, output_of
from support.server import needs_own_members, server_fixture

pytestmark = [needs_own_members, pytest.mark.timeout(300)]

server = server_fixture({"CETCD_LIMITS_REQUESTS_PER_SECOND": "1000"}, scope="module")

REQUESTS = {
    "DescribeEtcdKeys": {},
    "DescribeEtcdLeases": {},
    "DescribeEtcdHistory": {},
    "DeleteEtcdKey": {"Key": "bm9uZQ==", "Unconditional": True},
}


@pytest.fixture(scope="module")
def instances(server):
    found = {}
    for name in ("shop", "billing"):
        cetcd(server, "create", name, "--size", "1")
        cetcd(server, "kv", "put", name, "hello", name)
        found[name] = cetcd(server, "get", name, "-o", "json")["InstanceId"]
    return found


def allowed(server, instances, name, caller):
    """Returns the pairs of an instance and an action that the caller may use. `access test` must say the same."""
    found = set()
    for instance, instance_id in instances.items():
        for action, parameters in REQUESTS.items():
            answer = call(server, caller, action, InstanceId=instance_id, **parameters)
            is_allowed = "Unauthorized" not in (answer.code or "")
            tested = cetcd(server, "access", "test", name, action, instance, "-o", "json")
            assert tested["Allowed"] == is_allowed, (instance, action, tested, answer.error)
            if is_allowed:
                found.add((instance, action))
    return found


def test_copy_of_the_preset_opens_only_its_instance(server, instances):
    document = cetcd(server, "access", "policy", "show", "QcloudCetcdKeyReadOnlyAccess", "-o", "json")
    document["statement"][0]["resource"] = f"qcs::cetcd:::instance/{instances['shop']}"
    reader = new_user(server, "reader", json.dumps(document))
    assert allowed(server, instances, "reader", reader) == {("shop", action) for action in REQUESTS if action != "DeleteEtcdKey"}
    assert cetcd(server, "kv", "get", "shop", "hello", **reader) == "shop"


def test_advice_opens_only_the_refused_instance(server, instances):
    viewer = new_user(server, "viewer", policy(["DescribeEtcdIn*", "DescribeEtcdKey*", "DescribeEtcdHist*", "DeleteEtcdKey*"], []))
    assert allowed(server, instances, "viewer", viewer) == set()

    advice = output_of(server, "access", "test", "viewer", "DescribeEtcdKeys", "shop")
    document, write, attach = re.search(r"`echo '(.*)' \| cetcd ([^`]*)` and then `cetcd ([^`]*) USER`", advice).groups()
    cetcd(server, *write.split(), stdin=document)
    cetcd(server, *attach.split(), "viewer")
    assert allowed(server, instances, "viewer", viewer) == {("shop", action) for action in REQUESTS if action != "DeleteEtcdKey"}
    assert not cetcd(server, "access", "test", "viewer", "DescribeEtcdKeys", "-o", "json")["Allowed"]


@pytest.mark.variant
def test_session_policy_passes_on_access_and_adds_none(server, instances):
    def may_read(caller):
        request = {"Name": "job", "Policy": policy(["DescribeEtcdKeys"], [])}
        given = call(server, caller, "sts:GetFederationToken", **request).response["Credentials"]
        session = {
            "TENCENTCLOUD_SECRET_ID": given["TmpSecretId"],
            "TENCENTCLOUD_SECRET_KEY": given["TmpSecretKey"],
            "TENCENTCLOUD_TOKEN": given["Token"],
        }
        return not call(server, session, "DescribeEtcdKeys", InstanceId=instances["shop"]).error

    assert may_read(server.credentials())
    assert not may_read(new_user(server, "wildcard", policy(["DescribeEtcdKey*"], [])))
