"""Mistakes in resources and edits of objects, on an API server without nodes. `test_pods_corrections.py` has running members."""

import json

import pytest
from support.clients import Sdk
from support.life import described
from support.light_bed import VERSION, needs_light_bed
from support.resources import Resources
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]
SMALL = {"version": VERSION, "size": 1, "deletionPolicy": "Delete"}
RETAINED = {**SMALL, "deletionPolicy": "Retain"}
EXTRA_PORT = {"name": "extra", "port": 9000}


@pytest.fixture
def etcd(kube, kube_server):
    yield Resources(kube.namespace, kube.environment)
    kube("delete", "etcdinstances", "--all", "--timeout=90s")


def created(etcd, name, spec):
    etcd.apply("EtcdInstance", name, spec)
    instance = etcd.instance_id(name)
    until("it has a pod", lambda: etcd.get("pod", f"{instance}-0"), 60, 0.5)
    return instance


def json_patch(etcd, kind, name, operation, path, value):
    etcd("patch", kind, name, "--type=json", "-p", json.dumps([{"op": operation, "path": path, "value": value}]))


@pytest.mark.parametrize("mistake", [{"storageClass": "fsat"}, {"diskSizeGB": 20000}], ids=["class", "disk"])
def test_a_corrected_resource_replaces_an_instance_that_never_started(etcd, mistake):
    name = next(iter(mistake)).lower()
    first = created(etcd, name, {**RETAINED, **mistake})
    advice = etcd.condition(name, "Progressing")
    etcd("delete", "etcdinstance", name)
    second = created(etcd, name, {**SMALL, "storageClass": "fast"} if "storageClass" in mistake else SMALL)
    assert second != first and "delete this resource" in advice
    claim = etcd.get("pvc", f"{second}-0")["spec"]
    assert claim.get("storageClassName") != "fsat" and claim["resources"]["requests"] == {"storage": "20G"}
    until("the first claim is gone", lambda: not etcd.of(first, "pvc"), 60, 0.5)


def test_the_deletion_policy_in_effect_is_shown(etcd, kube_server):
    instance = created(etcd, "race", RETAINED)
    assert kube_server.stop() == 0
    try:
        etcd.edit("race", deletionPolicy="Delete")
        etcd("delete", "etcdinstance", "race")
    finally:
        kube_server.start()
    until("the retention is an Event", lambda: ("Warning", "InstanceRetained") in etcd.events("race"), 30, 1)
    assert created(etcd, "race", RETAINED) == instance
    etcd.condition("race", "RetainInEffect", type_="DeletionPolicyApplied")
    assert "finalizers" not in etcd.get("etcdinstance", "race")["metadata"]
    etcd.edit("race", deletionPolicy="Delete")
    etcd("wait", "etcdinstance/race", "--for=condition=DeletionPolicyApplied")
    etcd("delete", "etcdinstance", "race")
    assert not described(Sdk(kube_server), instance)
    assert ("Normal", "DeleteInEffect") in etcd.events("race")


def test_a_late_bootstrap_is_reported_as_ignored(etcd):
    created(etcd, "late", SMALL)
    etcd.edit("late", bootstrap={"backup": "monday"})
    assert "spec.bootstrap" in etcd.condition("late", "BootstrapIgnored", type_="BootstrapApplied", patience=30)


def test_a_pending_pod_takes_corrected_resources(etcd):
    pod = created(etcd, "large", SMALL) + "-0"

    def memory():
        found = etcd.get("pod", pod)
        return found and found["spec"]["containers"][0]["resources"]["requests"]["memory"]

    killed = {"reason": "CrashLoopBackOff", "message": "back-off restarting failed container"}
    container = {"name": "member", "image": "etcd", "imageID": "", "ready": False, "restartCount": 3, "state": {"waiting": killed}}
    etcd.patch("pod", pod, {"status": {"containerStatuses": [container]}})
    etcd.edit("large", resources={"cpu": 1, "memoryGiB": 999})
    until("the crashing pod gets more", lambda: memory() == "999Gi", 60, 1)
    for kind, status, reason, message in (
        ("PodScheduled", "False", "Unschedulable", "3 Insufficient memory"),
        ("PodResizeInProgress", "True", "Error", "cannot set the limit"),
    ):
        etcd.patch("pod", pod, {"status": {"conditions": [{"type": kind, "status": status, "reason": reason, "message": message}]}})
        etcd.advice("large", message)
        # The error of a failed step replaces the first report, and must keep the cause.
        until(f"the failed step names {message}", lambda cause=message: cause in etcd.advice("large", "cannot reach"), 60, 1)
    etcd.edit("large", resources={"cpu": 1, "memoryGiB": 2})
    until("the pending pod gets less", lambda: memory() == "2Gi", 60, 1)


def test_foreign_fields_stay_and_owned_ones_are_repaired(etcd, kube_server):
    instance = created(etcd, "edited", {**SMALL, "size": 3})
    member, budget = f"{instance}-0", f"{instance}-member"
    json_patch(etcd, "service", instance, "add", "/spec/ports/0", EXTRA_PORT)
    etcd.patch("networkpolicy", instance, {"spec": {"policyTypes": ["Ingress", "Egress"], "egress": [{}]}})
    logged = len(kube_server.log.read_text())
    json_patch(etcd, "service", member, "add", "/spec/ports/-", EXTRA_PORT)
    json_patch(etcd, "service", member, "replace", "/spec/ports/0/port", 1234)
    etcd.patch("service", member, {"spec": {"selector": {"team": "none"}}})
    etcd.patch("pdb", budget, {"spec": {"minAvailable": None, "maxUnavailable": 3}})
    until("the selector is repaired", lambda: "team" not in etcd.get("service", member)["spec"]["selector"], 90, 1)
    until("the budget is repaired", lambda: etcd.get("pdb", budget)["spec"].get("minAvailable") == 2, 60, 1)
    ports = lambda name: {port["port"] for port in etcd.get("service", name)["spec"]["ports"]}
    assert (ports(instance), ports(member)) == ({2379, 9000}, {2379, 2380, 2381, 9000})
    assert etcd.get("networkpolicy", instance)["spec"]["policyTypes"] == ["Ingress", "Egress"]
    assert "apply NetworkPolicy" not in kube_server.log.read_text()[logged:]
