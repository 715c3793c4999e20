"""Every published action, and details of the reference: method lists, feature gates, finance hosts and versions."""

import contextlib
import json

from support.changes import until_idle
from support.clients import Sdk
from support.etcd import Client
from support.life import described, unscheduled_snapshots, whole_life
from support.members import made, member_processes
from support.server import Server, installed


def test_every_published_action_works_through_the_sdk(own_server, tmp_path):
    called = set()

    class Recording(Sdk):
        def call(self, action, params=None):
            response = super().call(action, params)
            called.add(action)
            return response

    api, old, new = Recording(own_server), installed("v3.5.16"), installed("v3.5.30")
    whole_life(api, own_server, new, 3, tmp_path / "life")
    instance, etcd, certificates = made(own_server, old, tmp_path, 1)
    with Client(etcd["Endpoint"], certificates) as client:
        client.put("key", "kept")

    for action, count in (("CreateEtcdSnapshotPolicy", 3), ("ModifyEtcdSnapshotPolicy", 7)):
        settings = {"BackupInterval": 86400, "MaxBackupCount": count}
        api.call(action, {"InstanceId": instance, "SnapshotPolicyName": "nightly", "BackupSettings": settings})
        policies = api.call("DescribeEtcdSnapshotPolicies", {"InstanceId": instance})["SnapshotPolicies"]
        assert [one["BackupSettings"]["MaxBackupCount"] for one in policies if one["Name"] == "nightly"] == [count]

    compaction = {"AutoCompactionSettings": {"AutoCompactionMode": "revision", "AutoCompactionRetention": "4321"}}
    for action, parameters in (
        ("CreateEtcdSnapshot", {"SnapshotName": "first"}),
        ("ModifyEtcdConfiguration", compaction),
        ("UpgradeEtcdInstance", {"EtcdVersion": new}),
        ("ResizeEtcdInstance", {"Size": 3}),
    ):
        api.call(action, {"InstanceId": instance, **parameters})
        until_idle(api, instance)
    assert any(one["Name"] == "first" and one["Size"] > 0 for one in unscheduled_snapshots(api, instance))
    assert [member["Version"] for member in described(api, instance)["Members"]] == [new] * 3
    assert all("retention=4321" in "=".join(member.argv) for member in member_processes(own_server, instance).values())
    with Client(etcd["Endpoint"], certificates) as client:
        assert client.get("key") == "kept"
    assert called == {name for name in vars(type(api.client)) if name[0].isupper()}


def feature_gates(server):
    (gates,) = {region["FeatureGates"] for region in Sdk(server).call("DescribeEtcdRegions")["Regions"]}
    return json.loads(gates)


def test_method_list_includes_locks_and_elections(server, version, tmp_path):
    instance, _, _ = made(server, version, tmp_path, 1)
    methods = Sdk(server).call("DescribeRPCMethodList", {"InstanceId": instance, "PodName": f"{instance}-etcd-0"})["MethodList"]
    assert {"Lock", "Unlock", "Campaign", "Proclaim", "Leader", "Observe", "Resign", "Range"} <= {method["Name"] for method in methods}


def test_feature_gates_follow_the_settings(server):
    default = feature_gates(server)
    assert [default.get(name) for name in ("Prometheus", "Grafana", "Kubernetes", "ReadKeys", "WriteKeys")] == [False] * 5
    with Server({"CETCD_CONSOLE_KEYS": "read"}) as reading:
        assert feature_gates(reading.start()) == {**default, "ReadKeys": True}


def test_finance_host_serves_both_finance_regions(server):
    with contextlib.closing(server.raw()) as raw:
        # Only the signature and the Host header change. The connection still goes to the server under test.
        raw.host = "cetcd.ap-shanghai-fsi.tencentcloudapi.com"
        regions = ("ap-shanghai-fsi", "ap-shenzhen-fsi", "ap-shanghai")
        errors = [raw.call("DescribeEtcdQuota", region=region).code for region in regions]
    assert errors == [None, None, "UnsupportedRegion"]


def test_etcd_3_4_and_3_7_are_downloadable_by_default(tmp_path):
    with Server({"CETCD_ETCD_VERSIONS_DIR": str(tmp_path)}) as empty:
        offered = Sdk(empty.start()).call("DescribeEtcdAvailableVersions")["Versions"]
    assert {"v3.4.27", "v3.7.5"} <= {one["Version"] for one in offered}
