"""Analyzing the data of a real kube-apiserver."""

import pytest
from support.apiserver import apiserver
from support.command import cetcd
from support.imports import Source
from support.light_bed import needs_light_bed

pytestmark = [*needs_light_bed, pytest.mark.variant]


def test_objects_are_grouped_by_resource_and_namespace(own_server, version, tmp_path):
    home = tmp_path / "kubernetes"
    home.mkdir()
    with apiserver(home, version, "default") as (kubectl, _):
        kubectl("create", "configmap", "marker", "--from-literal=a=b")
    # Starting etcd again replays the WAL.
    (home / "store/m0").rename(tmp_path / "source")
    with Source(tmp_path, version) as source:
        keys = source.ctl("get", "/registry/", "--prefix", "--keys-only").split()
        snapshot = source.save(tmp_path / "kubernetes.db")
    tables = cetcd(own_server, "analyze", "--file", str(snapshot), "--top", "200", "--output", "json")["Analysis"]["Tables"]
    (table,) = (table for table in tables if table["Kind"] == "namespaced_resources")
    counts = {(row["Name"], row["Namespace"]): row["Usage"]["KeyCount"] for row in table["Rows"]}
    for group, prefix in {
        ("configmaps", "default"): "configmaps/default/",
        ("clusterroles", ""): "clusterroles/",
        ("apiservices.apiregistration.k8s.io", ""): "apiregistration.k8s.io/apiservices/",
    }.items():
        assert counts.get(group, 0) == sum(key.startswith(f"/registry/{prefix}") for key in keys), group
    assert counts["configmaps", "default"] > 0
