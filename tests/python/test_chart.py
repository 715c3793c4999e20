"""The chart on a real Kubernetes: the commands of the README and the guide as they stand, and three replicas."""

import base64
import http.client
import json
import os
import re
import ssl
import subprocess

import pytest
from support.admission import add_sidecar, mutating_webhook
from support.bed import CONTROL, needs_bed
from support.etcd import Client, write_credentials
from support.guides import commands
from support.kubectl import CHART, Kubectl
from support.raw import Raw
from support.server import BINARY, VERSIONS
from support.storage import Storage
from support.waiting import until
from test_readme import ON_KUBERNETES

pytestmark = needs_bed
instances = Kubectl("etcd")


@pytest.fixture
def service():
    kubectl = Kubectl("cetcd", {**os.environ, "REGISTRY": "localhost"})
    yield kubectl
    print(kubectl("get", "pods", "-A", "-o", "wide"), kubectl("logs", "-l", "app.kubernetes.io/name=cetcd", "--tail=5", "--ignore-errors"))
    instances("delete", "etcdinstances", "--all", "--timeout=30s")
    kubectl.run("helm", "uninstall", "cetcd", "-n", "cetcd", "--ignore-not-found")
    kubectl("delete", "namespace", "cetcd", "etcd", "--ignore-not-found")


def typed(kubectl, page, heading=None, without=()):
    lines = [line for line in commands(page, heading, without) if line.startswith(ON_KUBERNETES)]
    assert lines
    for line in lines:
        print(line)
        kubectl.run("bash", "-c", line)


def credentials(name, directory):
    secret = {key: base64.b64decode(text).decode() for key, text in instances.get("secret", f"{name}-connection")["data"].items()}
    return write_credentials({"CACert": secret["ca.crt"], "Cert": secret["tls.crt"], "Key": secret["tls.key"]}, directory)


def test_the_readme_ends_in_a_written_key(service, tmp_path):
    typed(service, "README.md")
    service.run("helm", "uninstall", "cetcd", "-n", "cetcd", "--wait")
    assert instances.get("service", "orders")
    with Client(instances.get("etcdinstance", "orders")["status"]["endpoint"], credentials("orders", tmp_path)) as client:
        assert client.get("/greeting") == "hello"


def test_the_quick_start_makes_clusters_that_outlive_the_chart(service, tmp_path):
    typed(service, "README.md")
    typed(service, "docs/guides/kubernetes-resources.md")
    certificates = credentials("sessions", tmp_path)
    typed(service, "docs/guides/kubernetes.md", without=["High availability"])
    status = instances.get("etcdinstance", "sessions")["status"]
    assert len(instances.of(status["instanceId"], "pods", "cetcd/serving=true")) == 5
    instances("delete", "etcdinstance", "sessions")
    service.run("helm", "uninstall", "cetcd", "-n", "cetcd", "--wait")
    with Client(status["endpoint"], certificates) as client:
        client.put("still", "there")


def static_version():
    """The service's image has no dynamic loader, so it cannot run Debian's builds of etcd."""
    programs = sorted(VERSIONS.glob("v*/etcdctl"))
    return next(one.parent.name for one in programs if subprocess.run(["ldd", one], capture_output=True, check=False).returncode)


def test_commands_work_in_the_pod_with_downloads_off(service, tmp_path):
    version = static_version()
    values = {"etcd": {"versions": [version]}, "settings": "[etcd]\ndownload = false"}
    service("create", "namespace", "cetcd")
    # The documented commands name no container.
    with mutating_webhook(service, tmp_path, add_sidecar):
        service.run("helm", "install", "cetcd", CHART, "-n", "cetcd", "--wait", "-f", "-", stdin=json.dumps(values))
    in_pod = ["kubectl", "-n", "cetcd", "exec", "deploy/cetcd", "--", "cetcd"]
    cetcd = lambda *words, code=0: service.run(*in_pod, *words, code=code)
    created = subprocess.run([*in_pod, "create", "orders", "--size", "1"], capture_output=True, text=True, timeout=300, check=True)
    assert "failed" not in created.stderr and "refused" not in created.stderr, created.stderr
    cetcd("kv", "put", "orders", "key", "value")
    cetcd("snapshot", "create", "orders", "first")
    checks = {check["Name"]: check for check in json.loads(cetcd("doctor", "-o", "json"))}
    assert version in checks["versions"]["Finding"]

    advice = re.search(r"`(kubectl .*?)`", cetcd("ctl", "orders", "--", "get", "key", code=1))[1]
    until("the rehearsal gives the same advice", lambda: advice in cetcd("store", "rehearse", code=1), 90, 2)
    bundle = tmp_path / "bundle.tar.gz"
    service.run("env", f"CETCD_ETCD_VERSIONS_DIR={VERSIONS}", BINARY, "--data-dir", tmp_path, "versions", "export", bundle, version)
    service.run("bash", "-c", advice.replace("BUNDLE", str(bundle)))
    assert "value" in cetcd("ctl", "orders", "--", "get", "key")
    assert [line["Result"] for line in json.loads(cetcd("store", "rehearse", "-o", "json"))] == ["passed"]


def test_three_replicas_are_restarted_without_a_failed_request(service, request):
    storage = Storage(CONTROL)
    request.addfinalizer(storage.end)
    service.environment |= {name.removeprefix("CETCD_"): value for name, value in storage.settings().items()}
    typed(service, "docs/guides/kubernetes.md", "High availability")
    cetcd = lambda *words: service("exec", "deploy/cetcd", "--", "cetcd", *words)
    instance = cetcd("create", "orders", "--size", "1").strip()
    pair = json.loads(cetcd("account", "key", "create", "--output", "json"))
    raw = Raw(service.get("service", "cetcd")["spec"]["clusterIP"] + ":8379", pair["SecretId"], pair["SecretKey"])
    trusted = ssl.create_default_context(cadata=base64.b64decode(service.get("secret", "cetcd-tls")["data"]["ca.crt"]).decode())
    trusted.check_hostname = False

    def call(action, params):
        """On a connection of its own, as the SDKs do."""
        raw.connection = http.client.HTTPSConnection(raw.host, timeout=10, context=trusted)
        answer = raw.call(action, params)
        assert not answer.code, answer.message
        return answer.response

    former = service("get", "pods", "-l", "app.kubernetes.io/name=cetcd", "-o", "name").split()
    service("rollout", "restart", "deploy/cetcd")
    written = []
    with subprocess.Popen(["kubectl", "-n", "cetcd", "wait", "--for=delete", "--timeout=3m", *former]) as restart:
        def write_and_read():
            written.append(f"number {len(written)}")
            call("ModifyEtcdAttribute", {"InstanceId": instance, "Description": written[-1]})
            assert call("DescribeEtcdInstances", {})["Etcds"][0]["Description"] == written[-1]
            return restart.poll() == 0
        until("all replicas are new", write_and_read, 180, 0.06)
    print(f"{2 * len(written)} requests during the restart, none failed")
    cetcd("snapshot", "create", instance, "after")
    assert storage.stored(instance, "data")
