"""The YAML of objects that a real API server stored equals what that server returns."""

import json
from pathlib import Path
from typing import Any

import pytest
from support.apiserver import apiserver
from support.command import cetcd
from support.light_bed import needs_light_bed
from support.members import made
from support.server import Server

pytestmark = [*needs_light_bed, pytest.mark.variant]

CONTAINER = {
    "name": "app",
    "image": "app:1",
    "envFrom": [{"configMapRef": {"name": "settings"}}],
    "readinessProbe": {"httpGet": {"port": "http"}},
    "livenessProbe": {"tcpSocket": {"port": 80}},
    "resources": {"limits": {"memory": "1Gi"}},
}
POD = {"containers": [CONTAINER], "volumes": [{"name": "tmp", "emptyDir": {}}, {"name": "settings", "configMap": {"name": "settings"}}]}
SPEC = {"replicas": 0, "selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {"labels": {"a": "b"}}, "spec": POD}}
KINDS = (
    "deployments,services,ingresses,secrets,configmaps,cronjobs,roles,rolebindings,clusterroles,clusterrolebindings,serviceaccounts,"
    "namespaces,poddisruptionbudgets,priorityclasses,flowschemas,prioritylevelconfigurations,ipaddresses,servicecidrs"
)


def essence(value: Any) -> Any:
    """Leaves out the empty values, which protobuf and JSON omit by different rules."""
    if isinstance(value, dict):
        members = {name: essence(member) for name, member in value.items() if name != "resourceVersion"}
        return {name: member for name, member in members.items() if member}
    return [essence(item) for item in value] if isinstance(value, list) else value


def test_decoded_objects_equal_those_of_kubectl(own_server: Server, version: str, tmp_path: Path) -> None:
    instance, etcd, pki = made(own_server, version, tmp_path, 1)
    files = {"cafile": "ca.pem", "certfile": "client.pem", "keyfile": "client.key"}
    flags = [f"--etcd-servers={etcd['Endpoint']}", *(f"--etcd-{flag}={pki}/{name}" for flag, name in files.items())]
    with apiserver(tmp_path, version, "shop", flags) as (kubectl, _):
        kubectl("create", "namespace", "shop")
        kubectl(
            "apply", "-f", "-", stdin=json.dumps({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": SPEC})
        )
        for words in [
            ["service", "nodeport", "web", "--tcp=80:8080"],
            ["ingress", "web", "--rule=shop.test/*=web:80"],
            ["secret", "generic", "web", "--from-literal=password=hunter2"],
            ["configmap", "settings", "--from-literal=file=a:\n  b: 1\n\nc: 2\n", "--from-literal=on=off"],
            ["cronjob", "nightly", "--image=app:1", "--schedule=0 3 * * *"],
            ["pdb", "web", "--selector=a=b", "--min-available=50%"],
        ]:
            kubectl("create", *words)
        wanted = kubectl.get(KINDS, "--all-namespaces")["items"]
        decoded = cetcd(own_server, "kv", "get", instance, "/registry/", "--prefix", "--decode", "--show-secrets")
        manifests = "---\n".join(text for text in decoded.split("---\n") if "\n  uid: " in text)
        parsed = kubectl.run("kubectl", "label", "--local", "-f", "-", "absent-", '--output=jsonpath={@}{"\\n"}', stdin=manifests)
    documents = map(json.loads, parsed.splitlines())
    found = {document["metadata"]["uid"]: document for document in documents}
    assert len(wanted) > 100
    for one in wanted:
        assert essence(found[one["metadata"]["uid"]]) == essence(one)
