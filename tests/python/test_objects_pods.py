"""Quotas, pod settings and storage classes, on a real API server without nodes."""

import contextlib
import json
import tomllib

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.kubectl import CHART
from support.life import SUBNETS, creation, refused, wait_until_gone
from support.light_bed import VERSION, needs_light_bed
from support.members import health
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]
NETWORK = {"id": "vpc-abcd1234", "namespace": "etcd", "subnets": [{"id": SUBNETS[0], "zone": 1}]}
DEDICATED = {"key": "dedicated", "operator": "Exists"}


@pytest.fixture
def install(kube, kube_server):
    """Restarts the service with other chart values. The defaults return after the test."""
    defaults = kube_server.config.read_text()

    def restart(settings):
        kube_server.stop()
        kube_server.config.write_text(settings)
        kube_server.start()

    def with_values(**values):
        kube.run("helm", "upgrade", "cetcd", CHART, "-n", "cetcd", "--reset-values", "-f", "-", stdin=json.dumps(values))
        restart(kube.get("-n", "cetcd", "configmap", "cetcd")["data"]["cetcd.toml"])

    yield with_values
    restart(defaults)


@contextlib.contextmanager
def created(kube, server, **parameters):
    instance = Sdk(server).extension("CreateEtcdInstance", creation(VERSION, 1, **parameters))["InstanceId"]
    try:
        yield instance
    finally:
        Sdk(server).extension("DeleteEtcdInstance", {"InstanceId": instance})
        wait_until_gone(Sdk(server), instance)
        until("its pods are gone", lambda: not kube.of(instance, "pods"), 60)


@contextlib.contextmanager
def policy(kube, kind, spec):
    kube("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": kind, "metadata": {"name": "test"}, "spec": spec}))
    try:
        if kind == "ResourceQuota":
            until("the quota counts", lambda: kube.get("quota", "test").get("status", {}).get("used"), 60)
        yield
    finally:
        kube("delete", kind, "test")


def pod_of(kube, instance, holds=bool, name="0"):
    def found():
        pod = kube.get("pod", f"{instance}-{name}")
        return pod if pod and holds(pod) else None

    return until(f"the pod {instance}-{name} is as expected", found, 60)


def containers(pod):
    return pod["spec"]["initContainers"] + pod["spec"]["containers"]


@pytest.mark.parametrize(
    ("kind", "spec"),
    [
        ("ResourceQuota", {"hard": {"limits.cpu": "8", "limits.memory": "16Gi"}}),
        (
            "LimitRange",
            {
                "limits": [
                    {
                        "type": "Container",
                        "min": {"cpu": "200m"},
                        "max": {"cpu": "2", "memory": "2Gi"},
                        "maxLimitRequestRatio": {"cpu": "2"},
                    }
                ]
            },
        ),
    ],
    ids=["quota", "limit-range"],
)
def test_a_member_without_resources_is_admitted_with_limits(kube, kube_server, kind, spec):
    with policy(kube, kind, spec), created(kube, kube_server) as instance:
        assert all(one["resources"]["limits"].keys() == {"cpu", "memory"} for one in containers(pod_of(kube, instance)))


def test_an_exceeded_quota_is_explained_and_creation_continues(kube, kube_server):
    with policy(kube, "ResourceQuota", {"hard": {"limits.memory": "100Mi"}}), created(kube, kube_server) as instance:

        def explained():
            condition = health(Sdk(kube_server), instance).get("Reconciled", {})
            return condition if "ResourceQuota" in (condition.get("Advice") or "") else None

        condition = until("the refusal is explained", explained, 60)
        assert "exceeded quota" in condition["Reason"] and "restore" not in condition["Advice"].lower()
        kube.patch("quota", "test", {"spec": {"hard": {"limits.memory": "4Gi"}}})
        assert containers(pod_of(kube, instance))[1]["resources"]["limits"]["memory"] == "1Gi"


def test_instance_pod_settings_need_permission_and_are_validated(kube_server):
    def create(**parameters):
        return lambda: Sdk(kube_server).extension("CreateEtcdInstance", creation(VERSION, 1, **parameters))

    assert "instancePodSettings" in str(refused("OperationDenied", create(PodSettings=json.dumps({"tolerations": [DEDICATED]}))))
    assert "reserved" in str(refused("InvalidParameter.Param", create(PodSettings='{"labels": {"cetcd/serving": "true"}}')))
    assert "StorageClass" in str(refused("InvalidParameter.Param", create(StorageClass="Fast SSD")))


def test_settings_of_all_levels_reach_the_pods(kube, kube_server, install):
    kube("create", "priorityclass", "etcd", "--value=1000")
    apart = {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"cetcd/role": "member"}}}
            ]
        }
    }
    install(
        instancePodSettings=True,
        accessMode="ReadWriteOnce",
        members={"tolerations": [DEDICATED], "labels": {"team": "all"}, "imagePullSecrets": [{"name": "registry"}], "podUser": 1000},
        networks=[
            {
                **NETWORK,
                "endpoint": "proxy",
                "storageClass": "slow",
                "members": {"nodeSelector": {"pool": "etcd"}, "priorityClassName": "etcd", "podUser": "platform"},
            }
        ],
    )
    own = {"labels": {"team": "orders"}, "annotations": {"example.com/note": "a b"}, "affinity": apart}
    with created(kube, kube_server, PodSettings=json.dumps(own), StorageClass="fast") as instance:
        member, proxy = pod_of(kube, instance), pod_of(kube, instance, name="proxy-0")
        for pod in (member, proxy):
            spec, metadata = pod["spec"], pod["metadata"]
            assert DEDICATED in spec["tolerations"]
            assert (spec["nodeSelector"], spec["priority"], spec["imagePullSecrets"]) == ({"pool": "etcd"}, 1000, [{"name": "registry"}])
            assert (metadata["labels"]["team"], metadata["annotations"]["example.com/note"]) == ("orders", "a b")
            assert not {"runAsUser", "runAsGroup", "fsGroup"} & spec["securityContext"].keys()
        assert (member["spec"]["affinity"], proxy["spec"].get("affinity")) == (apart, None)
        claim = kube.get("pvc", f"{instance}-0")["spec"]
        assert (claim["storageClassName"], claim["accessModes"]) == ("fast", ["ReadWriteOnce"])
        shown = Sdk(kube_server).extension("DescribeEtcdConfiguration", {"InstanceId": instance})
        assert (json.loads(shown["PodSettings"]), shown["StorageClass"]) == (own, "fast")

        # The creation is still open, and accepts corrections.
        cetcd(
            kube_server,
            "settings",
            instance,
            "--no-wait",
            "--pod-settings",
            json.dumps({"affinity": apart, "tolerations": [{"key": "spot"}]}),
        )
        updated = pod_of(kube, instance, lambda pod: pod["metadata"]["labels"]["team"] == "all")
        assert updated["metadata"]["uid"] == member["metadata"]["uid"] and "example.com/note" not in updated["metadata"]["annotations"]
        assert "spot" in [one.get("key") for one in updated["spec"]["tolerations"]]
        cetcd(kube_server, "settings", instance, "--no-wait", "--pod-settings", '{"nodeSelector": {"pool": "other"}}')
        pod_of(kube, instance, lambda pod: pod["spec"]["nodeSelector"] == {"pool": "other"})


def test_a_missing_default_storage_class_is_explained_and_corrected(kube, kube_server, install):
    def claim_class(instance):
        return (kube.get("pvc", f"{instance}-0") or {}).get("spec", {}).get("storageClassName")

    with created(kube, kube_server) as instance:
        pod_of(kube, instance)
        message = "0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims."
        condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
        kube.patch("pod", f"{instance}-0", {"status": {"conditions": [condition]}})
        reason = lambda: health(Sdk(kube_server), instance).get("Reconciled", {}).get("Reason") or ""
        until("the cause is named", lambda: "no default storage class" in reason(), 90)
        assert f"`cetcd settings {instance} --storage-class NAME`" in reason()

        install(networks=[{**NETWORK, "storageClass": "gp2"}])
        until("the claim has the network's class", lambda: claim_class(instance) == "gp2", 60)
        cetcd(kube_server, "settings", instance, "--no-wait", "--storage-class", "gp3")
        until("the claim has the instance's class", lambda: claim_class(instance) == "gp3", 60)


def test_services_get_the_annotations_of_the_network_and_the_instance(kube, kube_server, install):
    network = {**NETWORK, "serviceAnnotations": {"example.com/internal": True}, "instanceServiceAnnotations": ["example.org/*"]}
    install(networks=[network])
    with created(kube, kube_server, ServiceAnnotations='{"example.org/subnet": "a \\"b\\""}') as instance:
        found = lambda: (kube.get("service", instance) or {}).get("metadata", {}).get("annotations", {})
        ours = lambda: {key: value for key, value in found().items() if key.startswith("example.")}
        until("both are set", lambda: ours() == {"example.com/internal": "true", "example.org/subnet": 'a "b"'}, 60)
        pod_of(kube, instance)
        assert "annotations" not in kube.get("service", f"{instance}-0")["metadata"]

        modify = lambda text: Sdk(kube_server).extension("ModifyEtcdSettings", {"InstanceId": instance, "ServiceAnnotations": text})
        assert "example.com/internal" in str(refused("OperationDenied", lambda: modify('{"example.com/internal": "false"}')))
        assert "reserved" in str(refused("InvalidParameter.Param", lambda: modify('{"cetcd/annotations": ""}')))

        kube("annotate", "service", instance, "example.net/foreign=kept")
        cetcd(kube_server, "settings", instance, "--no-wait", "--service-annotations", '{"example.org/zone": "b"}')
        expected = {"example.com/internal": "true", "example.org/zone": "b", "example.net/foreign": "kept"}
        until("one is replaced", lambda: ours() == expected, 60)

        install(networks=[NETWORK])
        until("those that are no longer allowed are removed", lambda: found() == {"example.net/foreign": "kept"}, 60)


def test_the_chart_renders_access_mode_node_ports_and_prometheus(kube):
    def settings(*arguments):
        rendered = kube.run("helm", "template", "cetcd", CHART, "-n", "cetcd", "--set", "masterKeySecret=a,tlsSecret=b", *arguments)
        line = next(line for line in rendered.splitlines() if line.startswith("  cetcd.toml: "))
        return tomllib.loads(json.loads(line.partition(": ")[2]))

    assert settings("--kube-version", "1.31.4")["kubernetes"]["access_mode"] == "ReadWriteOnce"
    network = "networks[0].id=a,networks[0].namespace=a,networks[0].nodePorts=true"
    assert settings("--set", network)["networks"][0]["node_ports"]
    chosen = settings("--set", "drainTaints={example.com/retiring},jobs.storage=20Gi,jobs.storageClass=fast")["kubernetes"]
    assert (chosen["drain_taints"], chosen["job_storage"], chosen["job_storage_class"]) == (["example.com/retiring"], "20Gi", "fast")
    assert "access_mode" not in settings("--kube-version", "1.32.0", "--set", "members=null")["kubernetes"]
    assert settings("--set", "monitoring.enabled=true,monitoring.prometheusUrl=http://prometheus:9090")["prometheus"]["external"] == [
        {"id": "prom-abcd1234", "url": "http://prometheus:9090", "scrape_pool": "podMonitor/cetcd/cetcd-members/0"}
    ]
