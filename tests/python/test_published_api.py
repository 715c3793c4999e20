"""Details of the published API reference: method lists, feature gates, finance hosts and versions."""

import contextlib
import json

from support.clients import Sdk
from support.members import made
from support.server import Server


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
    assert {"v3.4.27", "v3.7.1"} <= {one["Version"] for one in offered}
