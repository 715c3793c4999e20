"""Custom resources in application namespaces, with the chart's permissions. No node runs the pods, so instances stay `creating`."""

import json

import pytest
from support.clients import Sdk
from support.kubectl import CHART
from support.life import described, refused, wait_until_gone
from support.light_bed import VERSION, needs_light_bed
from support.resources import Resources
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]
SERVED = ("shop", "blog", "doomed")
SMALL = {"version": VERSION, "size": 1, "deletionPolicy": "Delete"}
UNKNOWN = "etcd-zzzz9999"
NETWORK = {
    "id": "vpc-abcd1234",
    "namespace": "etcd",
    "subnets": [{"id": "subnet-abcd1234", "zone": 1}],
    "instanceServiceAnnotations": ["example.com/*"],
}


@pytest.fixture(scope="module")
def kube(kube):
    for namespace in SERVED:
        kube("create", "namespace", namespace)
    values = f"resourceNamespaces={{{','.join(SERVED)}}},instancePodSettings=true"
    kube.run(
        "helm",
        "upgrade",
        "cetcd",
        CHART,
        "-n",
        "cetcd",
        "--reuse-values",
        "--set",
        values,
        "--set-json",
        f"networks={json.dumps([NETWORK])}",
    )
    return kube


@pytest.fixture
def api(kube_server):
    return Sdk(kube_server)


@pytest.fixture
def shop(kube, kube_server):
    yield Resources("shop", kube.environment)
    kube.run("kubectl", "delete", "etcdinstances,etcdbackups", "--all", "--all-namespaces", "--timeout=90s")


def instance_count(api):
    return api.call("DescribeEtcdInstances", {})["TotalCount"]


def delete(api, instance):
    api.extension("DeleteEtcdInstance", {"InstanceId": instance})
    wait_until_gone(api, instance)


def test_cetcd_has_only_the_permissions_that_resources_need(kube):
    def may(verb, kind, namespace):
        account = "system:serviceaccount:cetcd:cetcd"
        return kube.run("sh", "-c", f"kubectl auth can-i {verb} {kind} -n {namespace} --as {account} || true").strip() == "yes"

    assert may("get", "secrets", "shop")
    assert not any(
        may(*request)
        for request in (
            ("list", "secrets", "shop"),
            ("delete", "secrets", "default"),
            ("list", "storageclasses", "shop"),
            ("create", "pods", "shop"),
            ("get", "secrets", "default"),
            ("create", "etcdinstances", "shop"),
        )
    )


def test_a_resource_in_an_application_namespace_gets_an_instance_and_a_service(kube, shop, api):
    shop.apply(
        "EtcdInstance",
        "orders",
        {**SMALL, "storageClass": "fast", "pods": {"labels": {"team": "shop"}}, "maintenanceWindow": "02:00-05:00"},
    )
    instance = shop.instance_id("orders")
    until("its pod is in the network's namespace", lambda: kube.of(instance, "pods", "cetcd/role=member,team=shop"), 60)
    assert kube.get("pvc", f"{instance}-0")["spec"]["storageClassName"] == "fast"
    shop.edit("orders", storageClass="slow")
    storage_class = lambda: (kube.get("pvc", f"{instance}-0") or {}).get("spec", {}).get("storageClassName")
    until("the pending claim has the corrected class", lambda: storage_class() == "slow", 60)

    shop.condition("orders", "Created", type_="ServiceReady")
    assert shop.status("orders")["address"] == "https://orders.shop.svc:2379"
    shop("delete", "service", "orders")
    service = until("the Service is back", lambda: shop.get("service", "orders"), 60)
    assert service["spec"]["externalName"] == f"{instance}.etcd.svc.cluster.local"
    configuration = lambda: api.extension("DescribeEtcdConfiguration", {"InstanceId": instance})
    assert "orders.shop.svc" in configuration()["CustomDomains"].split(",")
    until("the creation is an Event", lambda: ("Normal", "TaskBegun") in shop.events("orders"))
    assert shop.status("orders")["lastHeartbeatTime"] and "HEARTBEAT" in shop("get", "etcdinstances")

    until("the window is set", lambda: configuration()["MaintenanceWindow"] == "02:00-05:00")
    modify = lambda **settings: api.extension("ModifyEtcdSettings", {"InstanceId": instance, **settings})
    assert "spec.maintenanceWindow" in str(refused("OperationDenied", lambda: modify(MaintenanceWindow="03:00-04:00")))
    assert "spec.storageClass" in str(refused("OperationDenied", lambda: modify(StorageClass="fast")))
    assert "shop/orders" in str(refused("OperationDenied", lambda: modify(CustomDomains="etcd.example.com")))
    shop.patch("etcdinstance", "orders", {"spec": {"maintenanceWindow": None}})
    shop.condition("orders", "Progressing")
    modify(MaintenanceWindow="03:00-04:00")

    # The API decides about a smaller disk, and the user can undo the edit.
    shop.patch("etcdinstance", "orders", {"spec": {"diskSizeGB": 1}})
    assert shop.condition("orders", "Refused")
    shop.patch("etcdinstance", "orders", {"spec": {"diskSizeGB": 20}})
    shop.condition("orders", "Progressing")
    assert configuration()["MaintenanceWindow"] == "03:00-04:00"


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"tls": {"enabled": False}}, "client certificates need TLS"),
        ({"clientAuth": "certificate", "tls": {"enabled": False}}, "client certificates need TLS"),
        ({"clientAuth": "password"}, "rootPasswordSecret"),
        ({"clientAuth": "password", "auth": {"enabled": False}}, "auth must be enabled"),
        ({"clientAuth": "none", "tls": {"enabled": False, "caSecret": "ca"}}, "caSecret needs TLS"),
    ],
)
def test_contradictory_client_credentials_are_rejected(shop, fields, words):
    with pytest.raises(AssertionError, match=words):
        shop.apply("EtcdInstance", "orders", {**SMALL, **fields})


def test_a_resource_chooses_the_credentials_of_its_clients_once(shop, api):
    shop.apply("EtcdInstance", "open", {**SMALL, "clientAuth": "none", "tls": {"enabled": False}})
    instance = shop.instance_id("open")
    security = api.extension("DescribeEtcdConfiguration", {"InstanceId": instance})["SecuritySettings"]
    assert security == {"Https": False, "ClientCertAuth": False}
    until("the address has no TLS", lambda: shop.status("open").get("address") == "http://open.shop.svc:2379", 60)
    for edit in ({"tls": {"enabled": True}}, {"clientAuth": "certificate", "tls": None}):
        assert "cannot be changed" in shop.patch("etcdinstance", "open", {"spec": edit}, code=1)

    shop.apply("EtcdInstance", "copy", {**SMALL, "clientAuth": "certificate", "bootstrap": {"instance": "open", "snapshot": "monday"}})
    assert "would inherit `clientAuth: none` and `tls.enabled: false`" in shop.condition("copy", "Refused")
    assert instance_count(api) == 1


def test_a_resource_sets_only_the_annotations_that_its_network_allows(kube, shop):
    shop.apply("EtcdInstance", "orders", {**SMALL, "serviceAnnotations": {"example.com/internal": "true"}})
    instance = shop.instance_id("orders")
    annotations = lambda: (kube.get("service", instance) or {}).get("metadata", {}).get("annotations", {})
    until("the Service is annotated", lambda: annotations().get("example.com/internal") == "true", 60)

    shop.edit("orders", serviceAnnotations={"example.com/internal": "false"})
    until("the value has changed", lambda: annotations()["example.com/internal"] == "false", 60)
    shop.edit("orders", serviceAnnotations={"example.com/internal": None})
    until("it is removed", lambda: annotations() == {}, 60)

    shop.apply("EtcdInstance", "other", {**SMALL, "serviceAnnotations": {"example.org/other": "true"}})
    assert "instanceServiceAnnotations" in shop.condition("other", "Refused")


def test_a_foreign_secret_or_service_is_left_alone(shop):
    shop.put_secret("taken-connection", {"endpoint": "mine"})
    shop("create", "service", "externalname", "taken", "--external-name=etcd.example.com")
    shop.apply("EtcdInstance", "taken", SMALL)
    assert "Secret taken-connection has another owner" in shop.condition("taken", "Refused")
    assert "Service taken has another owner" in shop.condition("taken", "Refused", type_="ServiceReady")
    assert shop.secret("taken-connection") == {"endpoint": "mine"}
    assert shop.get("service", "taken")["spec"]["externalName"] == "etcd.example.com"


def test_an_optional_archive_does_not_need_a_bucket(shop):
    shop.apply("EtcdInstance", "orders", {**SMALL, "archive": {"enabled": True, "optional": True}})
    assert "s3://" in shop.condition("orders", "NoBucket", type_="ArchiveSupported")
    assert "Refused" not in [one["reason"] for one in shop.status("orders")["conditions"]]


def test_an_option_without_effect_is_reported(shop):
    shop.apply("EtcdInstance", "orders", {**SMALL, "options": {"grpc-keepalive-timeout": "30s"}})
    assert "grpc-keepalive-timeout" in shop.condition("orders", "NoEffect", type_="OptionsEffective")


def test_a_resource_that_is_not_served_says_why(kube, shop, api):
    elsewhere = Resources("default", kube.environment)
    elsewhere.apply("EtcdInstance", "orders", SMALL)
    elsewhere.apply("EtcdBackup", "monday", {"instance": "orders"})
    shop.apply("EtcdBackup", "monday", {"instance": "absent"})
    cases = {
        "network": ({"vpcId": "vpc-absent12"}, "vpc-abcd1234"),
        "value": ({"compaction": {"mode": "revision", "retention": "5m"}}, "5m"),
        "password": ({"auth": {"rootPasswordSecret": {"name": "absent"}}}, "Secret absent"),
        "authority": ({"tls": {"caSecret": "absent"}}, "Secret absent"),
        "backup": ({"bootstrap": {"backup": "absent"}}, "EtcdBackup absent"),
    }
    for name, (spec, _) in cases.items():
        shop.apply("EtcdInstance", name, {**SMALL, **spec})
    for name, (_, words) in cases.items():
        assert words in shop.condition(name, "Refused")
    until("the refusal is an Event", lambda: ("Warning", "Refused") in shop.events("network"))
    assert "resourceNamespaces" in elsewhere.condition("orders", "NotServed")
    assert "resourceNamespaces" in elsewhere.condition("monday", "NotServed", "etcdbackup")
    assert "instance absent" in shop.condition("monday", "Refused", "etcdbackup")
    assert instance_count(api) == 0


def test_a_namespace_cannot_bootstrap_from_another_one(kube, shop, api):
    shop.apply("EtcdInstance", "orders", SMALL)
    instance, blog = shop.instance_id("orders"), Resources("blog", kube.environment)
    blog.apply("EtcdInstance", "by-id", {**SMALL, "bootstrap": {"instanceId": instance, "snapshot": "monday"}})
    blog.apply("EtcdInstance", "by-name", {**SMALL, "bootstrap": {"instance": "orders", "snapshot": "monday"}})
    assert "its own namespace" in blog.condition("by-id", "Refused")
    assert "does not exist in this namespace" in blog.condition("by-name", "Refused")
    assert instance_count(api) == 1


def test_an_unknown_instance_is_never_replaced_by_an_empty_one(shop, api):
    connection = {"endpoint": f"https://{UNKNOWN}.etcd.svc:2379", "tls.key": "old"}
    shop.apply("EtcdInstance", "by-status", {**SMALL, "version": "v3.9.9"})
    shop.condition("by-status", "Refused")
    shop.patch("etcdinstance", "by-status", {"status": {"instanceId": UNKNOWN}})
    shop.patch("etcdinstance", "by-status", {"spec": {"version": VERSION}})
    shop.apply("EtcdInstance", "by-annotation", SMALL, annotations={"cetcd.io/instance-id": UNKNOWN})
    shop.put_secret("by-secret-connection", connection)
    shop.apply("EtcdInstance", "by-secret", SMALL)
    for name in ("by-status", "by-annotation", "by-secret"):
        message = shop.condition(name, "InstanceUnknown")
        assert UNKNOWN in message and "cetcd store recover" in message and "apply" not in message
    assert shop.secret("by-secret-connection") == connection
    assert instance_count(api) == 0


def test_a_restored_resource_finds_its_instance(kube_server, shop, api):
    shop.apply("EtcdInstance", "kept", {**SMALL, "deletionPolicy": "Retain"})
    instance = shop.instance_id("kept")
    annotations = {"cetcd.io/instance-id": shop.get("etcdinstance", "kept")["metadata"]["annotations"]["cetcd.io/instance-id"]}
    assert kube_server.stop() == 0
    try:
        shop("delete", "etcdinstance", "kept", "--timeout=20s")
        shop.apply("EtcdInstance", "kept", SMALL, annotations=annotations)
    finally:
        kube_server.start()
    assert shop.instance_id("kept") == instance and instance_count(Sdk(kube_server)) == 1


def test_deleting_a_namespace_finishes_and_follows_the_deletion_policy(kube, api):
    doomed = Resources("doomed", kube.environment)
    for name, policy in (("retained", "Retain"), ("protected", "Delete"), ("deleted", "Delete")):
        doomed.apply("EtcdInstance", name, {**SMALL, "deletionPolicy": policy})
    retained, protected, deleted = (doomed.instance_id(name) for name in ("retained", "protected", "deleted"))
    api.call("EnableEtcdInstanceDeletionProtection", {"InstanceId": protected})
    doomed("delete", "etcdinstance", "protected", "--wait=false")
    assert "protected from deletion" in doomed.condition("protected", "Refused")

    # Kubernetes may delete the RoleBinding before the resources.
    doomed("delete", "rolebinding", "--all")
    kube("delete", "namespace", "doomed", "--timeout=90s")
    wait_until_gone(api, deleted)
    api.call("DisableEtcdInstanceDeletionProtection", {"InstanceId": protected})
    for instance in (retained, protected):
        assert described(api, instance)["Status"] == "creating"
        delete(api, instance)


def test_instances_are_served_without_the_backup_crd_or_cluster_wide_permissions(kube, shop):
    kube("delete", "crd", "etcdbackups.cetcd.io")
    try:
        kube("delete", "clusterrolebinding", "cetcd-cetcd-resources")
        shop.apply("EtcdInstance", "orders", SMALL)
        assert shop.instance_id("orders")
    finally:
        kube("apply", "--server-side", "-f", CHART / "crds/etcdbackup.yaml")
        kube("wait", "crd/etcdbackups.cetcd.io", "--for=condition=Established")
