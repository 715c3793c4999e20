"""The controller of the custom resources: many of them, a slow one, a stale cache, and requests and limits."""

import json
import statistics
import time

import pytest
from support.api_proxy import ApiProxy
from support.clients import ApiError, Sdk
from support.command import cetcd
from support.figures import target
from support.life import described, refused
from support.light_bed import VERSION, needs_light_bed
from support.minio import ACCESS_KEY, SECRET_KEY
from support.resources import Resources
from support.server import NO_RATE_LIMIT, Server
from support.strict_bucket import Rules, StrictBucket, write_credentials
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]
SMALL = {"version": VERSION, "size": 1, "deletionPolicy": "Delete"}
# No instance is created for it.
REFUSED = {"version": VERSION, "vpcId": "vpc-absent12"}


@pytest.fixture
def proxy(kube, tmp_path):
    with ApiProxy(kube.of_service, tmp_path) as proxy:
        yield proxy


@pytest.fixture
def etcd(kube):
    return Resources(kube.namespace, kube.environment)


@pytest.fixture
def server(kube, proxy, etcd):
    """Not started yet."""
    settings = {**NO_RATE_LIMIT, "CETCD_KUBERNETES_KUBECONFIG": proxy.kubeconfig, "CETCD_LIMITS_INSTANCES_PER_REGION": "400"}
    with Server(settings, remote=False) as server:
        server.config.write_text(kube.get("-n", "cetcd", "configmap", "cetcd")["data"]["cetcd.toml"])
        server.on_exit.callback(until, "no resource is left", lambda: not etcd("get", "etcdinstances", "-o", "name"), 600, 1)
        server.on_exit.callback(etcd, "delete", "--raw", "/apis/cetcd.io/v1alpha1/namespaces/etcd/etcdinstances")
        yield server


def create(etcd, names, spec):
    items = [{"apiVersion": "cetcd.io/v1alpha1", "kind": "EtcdInstance", "metadata": {"name": name}, "spec": spec} for name in names]
    etcd("create", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    phases = lambda: etcd("get", "etcdinstances", "-o", "jsonpath={.items[*].status.phase}").split()
    until("each has a status", lambda: len(phases()) == len(etcd("get", "etcdinstances", "-o", "name").split()), 600, 2)


def lists(kube):
    """How often the API server has listed the custom resources."""
    lines = kube("get", "--raw", "/metrics").splitlines()
    counts = [line for line in lines if line.startswith("apiserver_request_total") and 'group="cetcd.io"' in line and 'verb="LIST"' in line]
    assert counts
    return sum(int(line.split()[-1]) for line in counts)


def time_to_notice(etcd, api, instance):
    """The median time from an edit of the resource `edited` until its instance has the new value."""
    times = []
    for hour in range(5):
        window = f"0{hour}:00-09:00"
        etcd.edit("edited", maintenanceWindow=window)
        began = time.monotonic()
        shown = lambda: api.extension("DescribeEtcdConfiguration", {"InstanceId": instance})["MaintenanceWindow"]
        until("the edit is applied", lambda window=window, shown=shown: shown() == window, 120, 0.01)
        times.append(time.monotonic() - began)
    return statistics.median(times)


@pytest.mark.e2e
@pytest.mark.timeout(1800)
def test_300_unchanged_resources_cause_no_list(kube, server, etcd, e2e):
    # The proxy would be the bottleneck.
    server.settings["CETCD_KUBERNETES_KUBECONFIG"] = kube.of_service
    api = Sdk(server.start())
    create(etcd, ["edited", "second", "third"], SMALL)
    instance = etcd.instance_id("edited")
    with_few = time_to_notice(etcd, api, instance)
    create(etcd, [f"idle-{number}" for number in range(297)], SMALL if e2e else REFUSED)
    before = lists(kube)
    time.sleep(60 if e2e else 10)
    listed = lists(kube) - before
    # The long form may include one resync of each kind.
    assert listed <= (2 if e2e else 0)
    with_many = time_to_notice(etcd, api, instance)
    print(f"{listed} lists; an edit is applied after {with_few:.3f} s with 3 resources, {with_many:.3f} s with 300")
    target("an edit among 300 resources is applied", with_many, 2 * with_few + 0.1)


def test_a_slow_resource_delays_no_other(server, proxy, etcd):
    server.start()
    waiting = lambda: [path for _, path in proxy.requests if "/secrets/a-slow-" in path]
    with proxy.slow("/secrets/a-slow-"):
        # One after another, their requests would time out only after more than two minutes.
        for number in range(30):
            etcd.apply("EtcdInstance", f"a-slow-{number}", REFUSED)
        until("their requests wait", waiting)
        etcd.apply("EtcdInstance", "quick", SMALL)
        assert etcd.instance_id("quick")


def test_a_stale_cache_deletes_nothing(server, proxy, etcd):
    api = Sdk(server.start())
    etcd.apply("EtcdInstance", "orders", SMALL)
    instance = etcd.instance_id("orders")
    api.call("EnableEtcdInstanceDeletionProtection", {"InstanceId": instance})
    etcd("delete", "etcdinstance", "orders", "--wait=false")
    assert "protected from deletion" in etcd.condition("orders", "Refused")
    with proxy.stale():
        etcd.edit("orders", deletionPolicy="Retain")
        api.call("DisableEtcdInstanceDeletionProtection", {"InstanceId": instance})
        until("the resource is gone", lambda: not etcd.get("etcdinstance", "orders"), 60)
    assert described(api, instance)["Status"] == "creating"


def test_a_stale_cache_creates_nothing(server, proxy, etcd):
    api = Sdk(server.start())
    etcd.apply("EtcdInstance", "orders", {**SMALL, "auth": {"rootPasswordSecret": {"name": "late"}}})
    assert "Secret late" in etcd.condition("orders", "Refused")
    with proxy.stale():
        etcd.edit("orders", version="v3.9.9")
        etcd.put_secret("late", {"password": "Correct-Horse-1"})
        assert "3.9.9" in etcd.condition("orders", "Refused")
    assert api.call("DescribeEtcdInstances", {})["TotalCount"] == 0


def test_a_pod_gets_requests_and_limits(server, etcd):
    api = Sdk(server.start())
    etcd.apply("EtcdInstance", "small", SMALL)
    instance = etcd.instance_id("small")
    until("the pod exists", lambda: etcd.get("pod", f"{instance}-0"), 60)
    # Only a pod that cannot start gets new resources while its instance is being created.
    waiting = {"reason": "CrashLoopBackOff", "message": "back-off restarting failed container"}
    container = {"name": "member", "image": "etcd", "imageID": "", "ready": False, "restartCount": 3, "state": {"waiting": waiting}}
    etcd.patch("pod", f"{instance}-0", {"status": {"containerStatuses": [container]}})
    etcd.edit("small", resources={"requests": {"cpu": 0.25, "memory": "512Mi"}, "limits": {"memory": "1G"}})
    expected = {"requests": {"cpu": "250m", "memory": "512Mi"}, "limits": {"memory": "1G"}}
    resources = lambda: (pod := etcd.get("pod", f"{instance}-0")) and pod["spec"]["containers"][0]["resources"]
    until("the pod has them", lambda: resources() == expected, 90, 1)
    shown = api.extension("DescribeEtcdConfiguration", {"InstanceId": instance})
    assert (shown["Cpu"], shown["Mem"], shown["Resources"]["CpuRequest"]) == (None, 1, "250m")
    assert "spec.resources" in cetcd(server, "settings", instance, "--limits", "cpu=500m,memory=512Mi", code=3)

    etcd.edit("small", resources={"limits": {"memory": "256Mi"}})
    assert "request 512Mi must not exceed its limit 256Mi" in etcd.condition("small", "Refused")
    assert "either requests and limits" in etcd.patch("etcdinstance", "small", {"spec": {"resources": {"cpu": 1, "memoryGiB": 1}}}, code=1)


def test_an_archive_in_pods_needs_post_uploads_or_credentials(server, etcd, tmp_path):
    with StrictBucket(Rules(forms=False)) as bucket:
        server.settings |= bucket.settings()
        server.start()
        etcd.apply("EtcdInstance", "orders", {**SMALL, "archive": {"enabled": True}})
        instance = etcd.instance_id("orders")
        message = etcd.condition("orders", "Refused")
        assert "HTTP 501" in message and "`backup.podSecret`" in message
        etcd.edit("orders", archive=None)
        etcd.condition("orders", "Progressing")

        assert server.stop() == 0
        server.settings["CETCD_BACKUP_POD_CREDENTIALS_DIR"] = write_credentials(tmp_path / "pods", ACCESS_KEY, "wrong")
        server.start()
        enable = lambda: Sdk(server).extension("EnableEtcdArchive", {"InstanceId": instance})
        assert "but not those in `backup.pod_credentials_dir`" in str(refused("OperationDenied", enable))
        write_credentials(tmp_path / "pods", ACCESS_KEY, SECRET_KEY)
        until("the corrected credentials are used", lambda: not refused_by(enable))
        server.on_exit.close()


def refused_by(call):
    try:
        call()
    except ApiError as error:
        return error
    return None
