"""The chart, the objects of instances and the custom resource, on a real API server without nodes. The service has the chart's
settings and rights."""

import json

import pytest
from support.clients import Sdk
from support.kubectl import CHART
from support.life import creation, described, refused, wait_until_gone
from support.light_bed import VERSION, needs_light_bed
from support.members import health
from support.waiting import until

pytestmark = needs_light_bed


@pytest.fixture(scope="module")
def server(kube_server):
    return kube_server


@pytest.fixture(scope="module")
def instance(kube, server):
    instance = Sdk(server).call("CreateEtcdInstance", creation(VERSION))["InstanceId"]
    until("its pods pass the standard `restricted`", lambda: len(kube.of(instance, "pods")) == 3, 60)
    return instance


def until_reported(server, instance, words):
    until(f"{words} is reported", lambda: words in health(Sdk(server), instance).get("Reconciled", {}).get("Reason", ""), 60)


def test_the_chart_is_valid_with_every_option(kube):
    replicas = ["--set", "store.kind=etcd,backup.url=s3://backups/cetcd,backup.secret=s3,labelledClients=true"]
    kube.run("helm", "lint", "--strict", CHART, *replicas, "--set", "monitoring.enabled=true")
    for store in (["--dry-run=server"], ["--set", "store.url=etcd://a:2379,store.tlsSecret=a,masterKeySecret=b,tlsSecret=c"]):
        rendered = kube.run("helm", "template", "other", CHART, "-n", "etcd", *replicas, *store)
        kube("apply", "--dry-run=server", "--warnings-as-errors", "-f", "-", stdin=rendered)
    assert "needs backup.url" in kube.run("helm", "template", CHART, "--set", "store.kind=etcd,masterKeySecret=b,tlsSecret=c", code=1)


def test_an_upgrade_of_the_chart_keeps_its_keys(kube):
    keys = lambda: [secret["data"] for secret in kube.get("-n", "cetcd", "secret", "cetcd-master-key", "cetcd-tls")["items"]]
    before = keys()
    kube.run("helm", "upgrade", "cetcd", CHART, "-n", "cetcd", "--reuse-values")
    assert keys() == before


def test_the_service_reads_no_secret_of_another_namespace(kube):
    assert "forbidden" in kube("--kubeconfig", kube.of_service, "-n", "default", "get", "secrets", code=1)


def test_claims_have_no_owner_and_the_budget_keeps_a_quorum(kube, server, instance):
    assert [claim["metadata"].get("ownerReferences") for claim in kube.of(instance, "pvc").values()] == [None] * 3
    assert kube.get("pdb", f"{instance}-member")["spec"]["minAvailable"] == 2


def test_a_service_that_a_person_deleted_comes_back_with_its_address(kube, server, instance):
    address = kube.get("service", f"{instance}-1")["spec"]["clusterIP"]
    kube("delete", "service", f"{instance}-1")
    assert until("it is back", lambda: kube.get("service", f"{instance}-1"), 60)["spec"]["clusterIP"] == address


def test_a_person_cannot_delete_a_claim_by_mistake(kube, server, instance):
    assert "cetcd/may-delete" in kube("delete", "pvc", f"{instance}-0", code=1)


def test_a_pod_that_its_kubelet_ended_is_made_again(kube, server, instance):
    uid = lambda: (kube.get("pod", f"{instance}-2") or {}).get("metadata", {}).get("uid")
    before = uid()
    kube.patch("pod", f"{instance}-2", {"status": {"phase": "Failed", "reason": "Evicted"}})
    until("there is another", lambda: uid() not in (None, before), 60)


def test_why_a_pod_does_not_run_is_reported(kube, server, instance):
    pending = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "pod has unbound PersistentVolumeClaims"}
    kube.patch("pod", f"{instance}-0", {"status": {"conditions": [pending]}})
    until_reported(server, instance, "unbound PersistentVolumeClaims")


def test_a_quota_is_reported_and_the_creation_goes_on_once_it_is_raised(kube, server):
    kube("create", "quota", "none", "--hard=pods=0")
    until("the quota counts", lambda: kube.get("quota", "none")["status"].get("used"), 60)
    instance = Sdk(server).call("CreateEtcdInstance", creation(VERSION, 1))["InstanceId"]
    until_reported(server, instance, "exceeded quota")
    kube("delete", "quota", "none")
    until("its pod is made", lambda: kube.of(instance, "pods", "cetcd/role=member"), 60)


def applied(kube, name, **spec):
    """The status of the resource, once the service has answered it."""
    resource = {"apiVersion": "cetcd.io/v1alpha1", "kind": "EtcdInstance", "metadata": {"name": name}, "spec": {"version": VERSION, "size": 1, **spec}}
    kube("apply", "-f", "-", stdin=json.dumps(resource))

    def answered():
        status = kube.get("etcdinstance", name)["status"]
        return "conditions" in status and ("instanceId" in status or status["conditions"][0]["reason"] == "Refused") and status
    return until(f"{name} has a status", answered, 60)


def test_a_resource_owns_its_instance_and_retains_it_unless_it_says_otherwise(kube, server):
    api, instance = Sdk(server), applied(kube, "orders")["instanceId"]
    for action, params in (("ResizeEtcdInstance", {"Size": 3}), ("DeleteEtcdInstance", {})):
        assert "etcd/orders" in str(refused("OperationDenied", lambda: api.extension(action, {"InstanceId": instance, **params})))
    kube("delete", "etcdinstance", "orders")
    assert described(api, instance)["Status"] == "creating"
    assert applied(kube, "orders", deletionPolicy="Delete")["instanceId"] == instance
    kube("delete", "etcdinstance", "orders")
    wait_until_gone(api, instance, 1)


def test_a_resource_says_why_the_api_refuses_it(kube, server):
    assert "v3.9.9" in applied(kube, "future", version="v3.9.9")["conditions"][0]["message"]
