"""Who may use an instance and its resources: assignment, retention and roles. The API server is real and has no nodes."""

import re
import shutil

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.kubectl import CHART
from support.life import creation, refused, wait_until_gone
from support.light_bed import VERSION, needs_light_bed
from support.resources import Resources
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]
SMALL = {"version": VERSION, "size": 1}
REFUSED = 3


@pytest.fixture(scope="module")
def kube(kube):
    kube("create", "namespace", "shop")
    kube.run("helm", "upgrade", "cetcd", CHART, "-n", "cetcd", "--reuse-values", "--set", "resourceNamespaces={shop}")
    return kube


@pytest.fixture
def api(kube, kube_server):
    api = Sdk(kube_server)
    yield api

    def is_deleted(instance):
        return kube_server.raw().call("DeleteEtcdInstance", {"InstanceId": instance}).code is None

    kube.run("kubectl", "delete", "etcdinstances", "--all", "--all-namespaces")
    for instance in instances(api):
        until("the resource has released its instance", lambda instance=instance: is_deleted(instance), 60)
        wait_until_gone(api, instance)


@pytest.fixture
def shop(kube, api):
    return Resources("shop", kube.environment)


@pytest.fixture
def other(kube, api):
    return Resources(kube.namespace, kube.environment)


def instances(api):
    return [one["InstanceId"] for one in api.call("DescribeEtcdInstances", {})["Etcds"]]


def owner(api, instance):
    return api.extension("DescribeEtcdHealth", {"InstanceId": instance})["Owner"]


def claim(namespace, name, instance):
    namespace.apply("EtcdInstance", name, SMALL, annotations={"cetcd.io/instance-id": instance})


def test_only_an_administrator_gives_an_instance_to_a_namespace(kube_server, api, shop, other):
    # Its disk differs from the resource's. A resource would replace its own instance that never started.
    instance = api.call("CreateEtcdInstance", creation(VERSION, 1, DiskSize=10))["InstanceId"]
    claim(shop, "orders", instance)
    claim(shop, "typo", "orders; true")
    shop.apply("EtcdInstance", "copy", {**SMALL, "bootstrap": {"instanceId": instance, "snapshot": "imported"}})
    command = f"`cetcd assign {instance} shop`"
    assert command in shop.condition("orders", "InstanceUnknown")
    assert command in shop.condition("copy", "Refused")
    assert "must be an instance ID" in shop.condition("typo", "Refused")
    assert owner(api, instance) is None

    assert f"cetcd.io/instance-id: {instance}" in output_of(kube_server, "assign", instance, "shop")
    assert shop.instance_id("orders") == instance
    assert owner(api, instance) == {"Namespace": "shop", "Name": "orders", "Retained": False}
    until("the namespace may use the backups", lambda: command not in shop.condition("copy", "Refused"), 60)

    claim(shop, "second", instance)
    shop.condition("second", "InstanceUnknown")
    assert "shop/orders" in cetcd(kube_server, "assign", instance, other.namespace, code=REFUSED)
    assert instances(api) == [instance]


def test_an_assigned_instance_stays_in_its_namespace(kube_server, api, shop, other):
    instance = api.call("CreateEtcdInstance", creation(VERSION, 1))["InstanceId"]
    cetcd(kube_server, "assign", instance, "shop", "--dry-run")
    assert owner(api, instance) is None
    cetcd(kube_server, "assign", instance, "shop")
    claim(other, "orders", instance)
    other.condition("orders", "InstanceUnknown")
    assert "--none" in cetcd(kube_server, "assign", instance, other.namespace, code=REFUSED)
    assert owner(api, instance) == {"Namespace": "shop", "Name": None, "Retained": False}

    cetcd(kube_server, "assign", instance, "--none")
    cetcd(kube_server, "assign", instance, other.namespace)
    assert other.instance_id("orders") == instance


def test_retained_instances_are_named_where_they_fill_the_quota(kube_server, api, shop, other):
    for namespace in (shop, other):
        namespace.apply("EtcdInstance", "old", SMALL)
    own, foreign = shop.instance_id("old"), other.instance_id("old")
    for namespace in (shop, other):
        namespace("delete", "etcdinstance", "old")
    for _ in range(3):
        api.call("CreateEtcdInstance", creation(VERSION, 1))

    shop.apply("EtcdInstance", "new", SMALL)
    message = shop.advice("new", "retained after the deletion of their EtcdInstance: 2")
    assert f"{own} (shop/old)" in message and foreign not in message
    assert foreign in str(refused("LimitExceeded.QuotaEtcdLimit", lambda: api.call("CreateEtcdInstance", creation(VERSION, 1))))
    assert set(re.findall(r"(\S+) is retained", output_of(kube_server, "list"))) == {own, foreign}
    assert "retained after the deletion of EtcdInstance shop/old" in cetcd(kube_server, "get", own)


def test_a_resource_sets_and_removes_annotations_of_its_secret(shop):
    def annotations():
        found = shop.get("secret", "noted-connection")["metadata"]["annotations"]
        return {key: value for key, value in found.items() if not key.startswith("cetcd.io/")}

    shop.apply("EtcdInstance", "noted", {**SMALL, "connectionSecret": {"annotations": {"example.com/a": "1", "b": "2"}}})
    # cetcd creates the Secret only once the instance has served, which needs a node.
    shop("create", "secret", "generic", "noted-connection")
    shop("annotate", "secret", "noted-connection", "cetcd.io/resource=noted", "foreign=kept")
    until("they are set", lambda: annotations() == {"example.com/a": "1", "b": "2", "foreign": "kept"}, 60)

    for key in ("cetcd.io/resource", "not a key"):
        shop.edit("noted", connectionSecret={"annotations": {key: "x"}})
        assert "spec.connectionSecret.annotations" in shop.condition("noted", "Refused")
        shop.edit("noted", connectionSecret={"annotations": {key: None}})

    shop.edit("noted", connectionSecret=None)
    until("they are removed", lambda: annotations() == {"foreign": "kept"}, 60)


def test_a_resource_takes_back_a_restored_service(shop):
    def owners():
        found = shop.get("service", "restored")["metadata"].get("ownerReferences", [])
        return [one["uid"] for one in found]

    # Velero restores an object with its annotations and without its owners.
    shop("create", "service", "externalname", "restored", "--external-name=old.example.com")
    shop("annotate", "service", "restored", "cetcd.io/resource=restored")
    shop.apply("EtcdInstance", "restored", SMALL)
    uid = shop.get("etcdinstance", "restored")["metadata"]["uid"]
    until("the resource owns the Service", lambda: owners() == [uid], 60)


def test_a_new_installation_lets_a_namespace_use_its_resources(kube):
    def may(user, request, namespace="shop"):
        return kube.run("sh", "-c", f"kubectl auth can-i {request} -n {namespace} --as {user} || true").strip() == "yes"

    for role in ("admin", "view"):
        kube("-n", "shop", "create", "rolebinding", role, f"--clusterrole={role}", f"--user={role}")
    until("the roles apply", lambda: may("admin", "create etcdinstances") and may("view", "list etcdbackups"), 60)
    assert may("admin", "list etcdinstances")
    assert not may("admin", "list etcdinstances", kube.namespace)
    assert not may("admin", "patch etcdinstances --subresource=status")
    assert not may("view", "patch etcdinstances")


def test_an_upgrade_gives_the_roles_to_nobody(kube, tmp_path):
    def roles_after(chart, *values):
        """Whether each role is aggregated."""
        kube.run("helm", "upgrade", "--install", "old", chart, "-n", "default", "--set", ",".join(["createNamespaces=false", *values]))
        found = kube.get("clusterroles", "default-old-view", "default-old-edit") or {"items": []}
        return [any("aggregate-to" in label for label in role["metadata"]["labels"]) for role in found["items"]]

    without_roles = shutil.copytree(CHART, tmp_path / "chart", ignore=shutil.ignore_patterns("user-roles.yaml"))
    assert roles_after(without_roles) == []
    assert roles_after(CHART, "readNodes=false") == []
    assert roles_after(CHART) == [False, False]
    assert roles_after(CHART, "userRoles.aggregate=true") == [True, True]
