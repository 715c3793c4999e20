"""The chart's store on a real Kubernetes: lost, recovered and migrated while a cluster keeps serving."""

import json

import pytest
from support.bed import CONTROL, needs_bed
from support.kubectl import CHART, Kubectl
from support.storage import Storage
from support.waiting import until

pytestmark = needs_bed
service, instances = Kubectl("cetcd"), Kubectl("etcd")
SERVE, STORE = "app.kubernetes.io/name=cetcd", "app.kubernetes.io/name=cetcd-store"
USER = 1000680000


@pytest.fixture
def installed():
    """The chart under a quota on limits, with an arbitrary user and with backups in MinIO."""
    storage = Storage(CONTROL)
    try:
        settings, limits = storage.settings(), {"limits": {"cpu": "2", "memory": "1Gi"}}
        values = {
            "backup": {"url": settings.pop("CETCD_BACKUP_URL"), "secret": "backups"},
            "controlPlane": {"podUser": USER},
            "resources": limits,
            "store": {"resources": limits, "replicas": 2},
        }
        service("create", "namespace", "cetcd")
        service("create", "quota", "limits", "--hard=limits.cpu=100,limits.memory=100Gi")
        service("create", "secret", "generic", "backups", *(f"--from-literal={name}={value}" for name, value in settings.items()))
        service.run("helm", "install", "cetcd", CHART, "-n", "cetcd", "-f", "-", "--wait", stdin=json.dumps(values))
        yield
    finally:
        print(service("get", "pods", "-A", "-o", "wide"))
        for pod in service("get", "pods", "-l", "app.kubernetes.io/name in (cetcd,cetcd-migration)", "-o", "name").split():
            print(service("describe", pod))
        service.run("helm", "uninstall", "cetcd", "-n", "cetcd", "--ignore-not-found")
        service("delete", "namespace", "cetcd", "etcd", "--ignore-not-found")
        storage.end()


def upgrade(values):
    service.run("helm", "upgrade", "cetcd", CHART, "-n", "cetcd", "--reuse-values", "--set", values)


def serve_pods():
    return (service.get("pods", "-l", SERVE) or {"items": []})["items"]


def roll_out(values):
    upgrade(values)
    service("rollout", "status", "deploy/cetcd", "--timeout=4m")
    until("the former pods are gone", lambda: not any("deletionTimestamp" in pod["metadata"] for pod in serve_pods()), 90)


def cetcd(*words):
    return service("exec", "deploy/cetcd", "-c", "cetcd", "--", "cetcd", *words)


def expect_refusal(instance):
    def messages():
        statuses = [status for pod in serve_pods() for status in pod["status"].get("containerStatuses", [])]
        return " ".join(status[state].get("terminated", {}).get("message", "") for status in statuses for state in ("state", "lastState"))

    until("the start is refused", lambda: f"PersistentVolumeClaims exist for etcd/{instance}" in messages(), 180)


def expect_managed(instance):
    """A restart needs the agents to accept both the certificate and the epoch of the service."""
    cetcd("wait", instance, "--for", "idle", "--timeout", "120")
    cetcd("restart", instance, "--yes", "--timeout", "120")


def test_a_lost_store_is_refused_recovered_and_migrated(installed):
    instance = cetcd("create", "orders", "--size", "1").strip()
    member = instances.get("pod", f"{instance}-0")["metadata"]["uid"]
    assert serve_pods()[0]["spec"]["securityContext"]["runAsUser"] == USER

    service("delete", "pvc", "cetcd", "--wait=false")
    service("delete", "pods", "-l", SERVE)
    until("the claim is gone", lambda: not service.get("pvc", "cetcd"), 90)
    upgrade("store.kind=sqlite")
    expect_refusal(instance)
    roll_out("store.recover=first")
    expect_managed(instance)

    upgrade("store.kind=etcd")
    expect_refusal(instance)
    roll_out("store.migrateFrom=sqlite")
    expect_managed(instance)

    service("scale", "statefulset/cetcd-store", "--replicas=0")
    service("delete", "pvc", "-l", STORE)
    service("scale", "statefulset/cetcd-store", "--replicas=3")
    upgrade("store.migrateFrom=,store.recover=")
    expect_refusal(instance)
    roll_out("store.recover=second")
    expect_managed(instance)

    roll_out("store.kind=sqlite,store.migrateFrom=etcd")
    expect_managed(instance)
    assert instances.get("pod", f"{instance}-0")["metadata"]["uid"] == member

    roll_out("maintenance=true")
    assert instance in cetcd("store", "recover", "--keep-current")
    roll_out("maintenance=false")
    expect_managed(instance)
    cetcd("delete", instance, "--yes")
