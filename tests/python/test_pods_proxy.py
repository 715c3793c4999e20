"""The chart behind a proxy, and resources whose clients have no certificate."""

import contextlib
import json
import os
import subprocess

import pytest
from support.bed import CONTROL, needs_bed
from support.etcd import Client, write_credentials
from support.forward_proxy import ForwardProxy
from support.kubectl import CHART, Kubectl
from support.lines import CHART_VERSIONS
from support.minio import Minio
from support.resources import Resources
from support.server import VERSIONS
from support.waiting import until

pytestmark = needs_bed
service, etcd = Kubectl("cetcd"), Resources("etcd")
VERSION = CHART_VERSIONS[-1]
# No name server knows it.
BUCKET_HOST = "bucket.test"


@pytest.fixture(scope="module")
def proxy():
    """Installs the chart with a bucket that only this proxy reaches."""
    with contextlib.ExitStack() as stack:
        minio = Minio()
        stack.callback(minio.end)
        proxy = ForwardProxy(CONTROL, BUCKET_HOST, minio.port)
        stack.callback(proxy.end)
        settings = minio.settings(endpoint=f"http://{BUCKET_HOST}")
        values = {"backup": {"url": settings.pop("CETCD_BACKUP_URL"), "secret": "backups"}, "proxy": {"secret": "proxy"}}

        service("create", "namespace", "cetcd")
        stack.callback(service, "delete", "namespace", "cetcd", "etcd", "--ignore-not-found")
        stack.callback(service.run, "helm", "uninstall", "cetcd", "-n", "cetcd", "--ignore-not-found")
        service.run("kubectl", "apply", "--server-side", "--force-conflicts", "-f", CHART / "crds")
        service("create", "secret", "generic", "backups", *(f"--from-literal={name}={value}" for name, value in settings.items()))
        service("create", "secret", "generic", "proxy", f"--from-literal=url={proxy.url}")
        service.run("helm", "install", "cetcd", CHART, "-n", "cetcd", "--wait", "-f", "-", stdin=json.dumps(values))
        yield proxy
        print(service("logs", "deploy/cetcd", "--tail=40"))


def cetcd(*words):
    return service("exec", "deploy/cetcd", "--", "cetcd", *words)


def test_members_archive_through_the_proxy_and_nothing_else_uses_it(proxy, tmp_path):
    etcd.apply("EtcdInstance", "orders", {"version": VERSION, "size": 3, "archive": {"enabled": True}})
    etcd.condition("orders", "Running", patience=240)
    instance, secret = etcd.instance_id("orders"), etcd.secret("orders-connection")
    certificates = write_credentials({"CACert": secret["ca.crt"], "Cert": secret["tls.crt"], "Key": secret["tls.key"]}, tmp_path)
    archive = lambda verb: json.loads(cetcd("archive", verb, instance, "-o", "json"))
    until("the archive has started", lambda: archive("status")["State"] == "archiving", 120, 2)

    with Client(etcd.status("orders")["endpoint"], certificates) as client:
        until("the endpoint serves", client.answers)
        revision = client.put("order", "1")
    until("the write is archived", lambda: archive("status")["LatestRevision"] >= revision, 120, 2)
    assert archive("verify")["Problems"] == []

    pods = etcd.of(instance, "pods", "cetcd/role=member")
    uploaders = {source for source, method, _ in proxy.requests if method == "POST"}
    assert uploaders & {pod["status"]["podIP"] for pod in pods.values()}
    assert {host for _, _, host in proxy.requests} == {BUCKET_HOST}

    shown = [json.dumps(pods), service("get", "deploy,configmaps", "-o", "json"), service("logs", "deploy/cetcd")]
    assert not any(proxy.password in text for text in shown + [etcd("logs", pod) for pod in pods])
    volumes = [etcd.get("pv", claim["spec"]["volumeName"])["spec"]["local"]["path"] for claim in etcd.of(instance, "pvc").values()]
    assert subprocess.run(["grep", "-rlF", proxy.password, *volumes], check=False).returncode == 1

    etcd.edit("orders", deletionPolicy="Delete")
    etcd.condition("orders", "DeleteInEffect", type_="DeletionPolicyApplied")
    etcd("delete", "etcdinstance", "orders", "--timeout=2m")


@pytest.mark.parametrize("tls", [True, False], ids=["tls", "plain"])
def test_a_resource_admits_only_clients_with_the_password(proxy, tls, tmp_path):
    name = "with-tls" if tls else "plain"
    etcd.put_secret(name, {"password": "hunter2"})
    spec = {
        "version": VERSION,
        "size": 1,
        "clientAuth": "password",
        "tls": {"enabled": tls},
        "auth": {"rootPasswordSecret": {"name": name}},
    }
    etcd.apply("EtcdInstance", name, spec)
    etcd.condition(name, "Running", patience=240)
    secret = until("the Secret exists", lambda: etcd.get("secret", f"{name}-connection") and etcd.secret(f"{name}-connection"), 60)
    assert secret.keys() == ({"endpoint", "ca.crt"} if tls else {"endpoint"})
    assert secret["endpoint"].startswith("https://" if tls else "http://")
    (tmp_path / "ca.crt").write_text(secret.get("ca.crt", ""))

    def etcdctl(resource, *words):
        command = [VERSIONS / VERSION / "etcdctl", f"--endpoints={etcd.status(resource)['endpoint']}", *words]
        trust = {"ETCDCTL_CACERT": str(tmp_path / "ca.crt")} if tls else {}
        return subprocess.run(command, capture_output=True, text=True, check=False, env={**os.environ, **trust})

    until("the password is accepted", lambda: etcdctl(name, "--user=root:hunter2", "put", "order", "kept").returncode == 0, 60)
    assert "user name is empty" in etcdctl(name, "get", "order").stderr
    if tls:
        return

    etcd.apply("EtcdBackup", name, {"instance": name})
    etcd.apply("EtcdInstance", "copy", {**spec, "bootstrap": {"backup": name}})
    etcd.condition("copy", "Running", patience=240)
    until("the copy has the data", lambda: "kept" in etcdctl("copy", "--user=root:hunter2", "get", "order").stdout, 60)
    assert "user name is empty" in etcdctl("copy", "get", "order").stderr
