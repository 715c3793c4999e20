"""Objects that someone else deletes or recreates, on a real API server without nodes."""

import contextlib
import json

import pytest
from support.clients import Sdk
from support.life import creation, wait_until_gone
from support.light_bed import VERSION, needs_light_bed
from support.members import health
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]


@pytest.fixture
def instance(kube, kube_server):
    api = Sdk(kube_server)
    instance = api.call("CreateEtcdInstance", creation(VERSION, 1))["InstanceId"]
    until("its pod exists", lambda: kube.of(instance, "pods", "cetcd/role=member"), 60)
    yield instance
    api.extension("DeleteEtcdInstance", {"InstanceId": instance})
    wait_until_gone(api, instance)
    until("deleting the instance removes every object", lambda: not kube.of(instance))


@contextlib.contextmanager
def stopped(server):
    server.stop()
    try:
        yield
    finally:
        server.start()


def metadata(kube, instance):
    found = kube.get("pods,services,secrets,networkpolicies", "-l", f"cetcd/instance={instance}")["items"]
    return {(one["kind"], one["metadata"]["name"]): one["metadata"] for one in found}


def owners(kube, instance):
    return {
        (kind, owner["kind"], owner["controller"])
        for (kind, _), one in metadata(kube, instance).items()
        for owner in one.get("ownerReferences", [])
    }


def delete_anyway(kube, kind, name, *flags):
    kube("label", kind, name, "cetcd/may-delete=true")
    kube("delete", kind, name, *flags)


def failing(server, instance, kind):
    condition = health(Sdk(server), instance).get(kind)
    return condition and not condition["Holds"] and condition["Reason"]


def address(kube, name):
    return (kube.get("service", name) or {}).get("spec", {}).get("clusterIP")


def test_deleting_the_anchor_deletes_nothing_else_even_after_an_upgrade(kube, kube_server, instance):
    assert "cetcd/may-delete" in kube("delete", "configmap", instance, "--dry-run=server", code=1)
    before = {key: one["uid"] for key, one in metadata(kube, instance).items()}
    # The owner that earlier releases gave to every object.
    anchor = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": instance,
        "uid": kube.get("configmap", instance)["metadata"]["uid"],
        "controller": True,
    }
    with stopped(kube_server):
        for kind, name in before:
            kube.patch(kind, name, {"metadata": {"ownerReferences": [anchor]}})
    until("only pods have an owner", lambda: owners(kube, instance) == {("Pod", "Namespace", True)}, 60)
    with stopped(kube_server):
        # This returns once the garbage collector has processed the dependents.
        delete_anyway(kube, "configmap", instance, "--cascade=foreground")
    until("the anchor is back", lambda: kube.get("configmap", instance), 60)
    assert {key: one["uid"] for key, one in metadata(kube, instance).items() if "deletionTimestamp" not in one} == before


def test_a_deleted_claim_is_reported_and_its_pod_is_kept(kube, kube_server, instance):
    pod = f"{instance}-0"
    # What the scheduler and the member's first start would do.
    binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": pod}, "target": {"kind": "Node", "name": "node1"}}
    kube("create", "-f", "-", stdin=json.dumps(binding))
    kube("label", "--overwrite", "pvc", pod, "cetcd/data=member")
    uid = kube.get("pod", pod)["metadata"]["uid"]
    delete_anyway(kube, "pvc", pod, "--wait=false")
    assert "member 0" in until("the claim is reported", lambda: failing(kube_server, instance, "ClaimsKept"), 60)
    budget = until("evictions are blocked", lambda: kube.get("pdb", f"{instance}-member"), 60)["spec"]
    assert budget["minAvailable"] > 1 and budget["unhealthyPodEvictionPolicy"] == "IfHealthyBudget"
    kept = kube.get("pod", pod)["metadata"]
    assert (kept["uid"], kept.get("deletionTimestamp")) == (uid, None)


def test_recreated_services_get_their_address_back_or_are_followed(kube, kube_server, instance):
    member = f"{instance}-0"
    before = {name: address(kube, name) for name in (instance, member)}
    with stopped(kube_server):
        services = kube.of(instance, "services")
        kube("delete", "service", *services)
        kube("create", "service", "clusterip", "squatter", "--tcp=80", f"--clusterip={before[instance]}")
        for service in services.values():
            spec = {field: value for field, value in service["spec"].items() if not field.startswith("clusterIP")}
            restored = {field: service["metadata"][field] for field in ("name", "labels")}
            kube("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "Service", "metadata": restored, "spec": spec}))
    until("the member has its former address", lambda: address(kube, member) == before[member], 60)

    def is_recorded():
        events = Sdk(kube_server).extension("DescribeEtcdEvents", {"InstanceId": instance})["Events"]
        return f"recreated with the address {address(kube, instance)}" in json.dumps(events)

    until("the endpoint's new address is recorded", is_recorded, 60)
    assert address(kube, "squatter") == before[instance]


def test_a_deleted_namespace_is_reported(kube, kube_server, instance):
    """It comes last: without the namespace controller, the namespace stays terminating."""
    kube("delete", "namespace", kube.namespace, "--wait=false")
    assert kube.namespace in until("the namespace is reported", lambda: failing(kube_server, instance, "NamespaceKept"), 60)
