"""A deny with wildcards also stops the requests that create what it names."""

import itertools

import pytest
from support.server import Server
from test_access import CREATION, DENIED, code_of, document
from test_policy_checks import policy, root_of, trust, user_with

NUMBERS = itertools.count()
PROMETHEUS = {"SubnetId": "subnet-abcd1234", "DataRetention": 15, "GrafanaUserName": "admin", "GrafanaPassword": "Grafana-pass-1"}


@pytest.fixture(scope="module")
def server():
    # Dry runs never start the Prometheus binary.
    with Server({"CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000", "CETCD_PROMETHEUS_BINARY": "/bin/true"}) as server:
        yield server.start()


def administrator_without(server, action, resource):
    text = policy({"effect": "allow", "action": "*", "resource": "*"}, {"effect": "deny", "action": action, "resource": resource})
    return user_with(server, root_of(server), f"user-{next(NUMBERS)}", text)


@pytest.mark.parametrize(
    ("action", "resource", "stopped"),
    [
        ("*", "*", {"instance", "prometheus", "role", "token"}),
        ("cetcd:*", "qcs::cetcd:::prometheus/*", {"prometheus"}),
        ("cetcd:*Prometheus*", "qcs::cetcd:ap-*::prometheus/prom-*", {"prometheus"}),
        ("*", "qcs::cetcd:::prometheus/prom-abcd1234", set()),
        ("cetcd:DeleteEtcdPrometheus", "qcs::cetcd:::prometheus/*", set()),
        ("*", "qcs::cetcd:::instance/etcd-*", {"instance", "prometheus"}),
        ("*", "qcs::cetcd:::instance/etcd-a*", set()),
        ("cam:*", "qcs::cam:::role/*", {"role"}),
        ("*", "qcs::cam:::roleName/*", {"role"}),
        ("sts:*", "*", {"token"}),
        ("sts:GetFederationToken", "*", {"token"}),
        ("*", "qcs::sts:::*", {"token"}),
    ],
)
def test_deny_stops_only_the_creations_that_it_names(server, version, action, resource, stopped):
    user = administrator_without(server, action, resource)
    plain = {**CREATION, "EtcdVersion": version, "DryRun": True}
    monitored = {**plain, "AdvancedSettings": {"MonitorSettings": {"PrometheusCreationParam": PROMETHEUS}}}
    codes = {
        "instance": code_of(lambda: user.cetcd("CreateEtcdInstance", **plain)),
        "prometheus": code_of(lambda: user.cetcd("CreateEtcdInstance", **monitored)),
        "role": code_of(lambda: user.cam("CreateRole", RoleName=f"role-{next(NUMBERS)}", PolicyDocument=policy(trust()))),
        "token": code_of(lambda: user.sts("GetFederationToken", Name="build", Policy=document("cetcd:*", "*"))),
    }
    assert {name: code for name, code in codes.items() if code not in ("OK", "DryRunOperation")} == dict.fromkeys(stopped, DENIED)
    user.sts("GetCallerIdentity")


def test_denied_roles_are_not_listed(server):
    for name in ("prod-deployer", "test-deployer"):
        root_of(server).cam("CreateRole", RoleName=name, PolicyDocument=policy(trust()))
    listed = administrator_without(server, "cam:*", "qcs::cam:::roleName/prod-*").cam("DescribeRoleList", Page=1, Rp=100)
    names = {role.RoleName for role in listed.List}
    assert "test-deployer" in names and "prod-deployer" not in names and listed.TotalNum == len(names)
