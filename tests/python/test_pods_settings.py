"""Certificate names, pod users, changed pod settings, quotas and monitoring, with members as pods."""

import contextlib
import json
import socket
import ssl
import subprocess

from support.bed import WITH_PROXY, kubectl, made, members, needs_bed
from support.changes import until_idle
from support.clients import Sdk
from support.etcd import Client
from support.life import SUBNETS, VPC, wait_until_running
from support.members import health
from support.prometheus import Prom, fetch, programs
from support.server import free_port
from support.waiting import until

pytestmark = needs_bed


def restart(server, **settings):
    server.stop()
    server.settings |= settings
    server.start()


def verifies(endpoint, certificates, name):
    """Whether the server certificate is valid for `name`."""
    context = ssl.create_default_context(cafile=certificates / "ca.pem")
    context.load_cert_chain(certificates / "client.pem", certificates / "client.key")
    host, port = endpoint.removeprefix("https://").rsplit(":", 1)
    try:
        with socket.create_connection((host, int(port)), 5) as plain, context.wrap_socket(plain, server_hostname=name):
            return True
    except ssl.SSLCertVerificationError:
        return False


def trouble(api, instance):
    return health(api, instance)["Reconciled"].get("Reason") or ""


def test_service_names_are_reissued_without_a_restart(pod_server, version, tmp_path):
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 1)
    for suffix in ("", ".members", ".members.svc", ".members.svc.cluster.local"):
        assert verifies(endpoint, certificates, instance + suffix), suffix
    restart(pod_server, CETCD_KUBERNETES_CLUSTER_DOMAIN="corp.example")
    until("the new domain is covered", lambda: verifies(endpoint, certificates, f"{instance}.members.svc.corp.example"), 60)
    assert kubectl("logs", f"{instance}-0").count("became leader") == 1


def test_node_ports_and_annotations_follow_the_network_settings(pod_server, version, tmp_path):
    defaults = pod_server.config.read_text()
    pod_server.config.write_text(
        defaults.replace(f'id = "{VPC}"', f'id = "{VPC}", node_ports = true, service_annotations = {{ internal = "true" }}')
    )
    restart(pod_server)
    instance, _, _ = made(pod_server, version, tmp_path, 1)
    api, name = Sdk(pod_server), f"{instance}-public"
    api.extension("EnableEtcdInternet", {"InstanceId": instance, "AllowedNetworks": ["198.18.0.0/24"]})
    service = until("the Service exists", lambda: kubectl.get("service", name))
    assert "nodePort" in service["spec"]["ports"][0] and service["metadata"]["annotations"]["internal"] == "true"
    kubectl.patch("service", name, {"status": {"loadBalancer": {"ingress": [{"ip": "198.18.0.201"}]}}})
    until_idle(api, instance)
    pod_server.config.write_text(defaults)
    restart(pod_server)
    until("the node port is released", lambda: "nodePort" not in kubectl.get("service", name)["spec"]["ports"][0], 60)
    until("the annotation is removed", lambda: "annotations" not in kubectl.get("service", name)["metadata"], 60)


def test_a_member_moves_to_another_user_and_node_after_a_trial(pod_server, version, tmp_path):
    pod_server.config.write_text(
        pod_server.config.read_text().replace('endpoint = "proxy"', 'endpoint = "proxy", instance_pod_settings = true')
    )
    restart(pod_server, CETCD_KUBERNETES_POD_USER="1000680000")
    api = Sdk(pod_server)
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 1, **WITH_PROXY)
    with Client(endpoint, certificates) as client:
        client.put("kept", "yes")

    def select(node):
        api.extension(
            "ModifyEtcdSettings", {"InstanceId": instance, "PodSettings": json.dumps({"nodeSelector": {"kubernetes.io/hostname": node}})}
        )

    def users():
        return {pod["spec"]["securityContext"]["runAsUser"] for pod in kubectl.of(instance, "pods", "cetcd/role!=job").values()}

    before = members(instance)
    assert users() == {1000680000}
    select("no-such-node")
    until("the failed trial is reported", lambda: "Unschedulable" in trouble(api, instance), 60)
    assert members(instance) == before

    # An evicted pod returns to its volume, although the desired node does not exist.
    kubectl("delete", "pod", f"{instance}-0")
    until("the member is back", lambda: members(instance) == before and health(api, instance)["MembersHealthy"]["Holds"], 90)

    other = next(node["metadata"]["name"] for node in kubectl.get("nodes")["items"] if node["metadata"]["name"] not in before.values())
    select(other)
    until_idle(api, instance, 180)
    until("only the successor is left", lambda: members(instance) == {f"{instance}-1": other}, 60)

    restart(pod_server, CETCD_KUBERNETES_POD_USER="4242")
    until("all pods have the new user", lambda: users() == {4242} and list(members(instance)) == [f"{instance}-2"], 180)
    wait_until_running(Sdk(pod_server), instance)
    with Client(endpoint, certificates) as client:
        until("the endpoint responds", lambda: client.answers(1))
        assert list(client.prefix("kept")) == ["kept"]


def test_a_quota_delays_a_resize_and_never_suggests_a_restore(pod_server, version, tmp_path):
    api = Sdk(pod_server)

    def limit(**hard):
        kubectl.patch("quota", "test", {"spec": {"hard": hard}})
        until("the quota applies", lambda: hard.items() <= kubectl.get("quota", "test")["status"].get("hard", {}).items(), 60)

    kubectl("create", "quota", "test", "--hard=limits.memory=1536Mi")
    try:
        limit(pods="5")
        instance, _, _ = made(pod_server, version, tmp_path, 1)
        api.extension("ModifyEtcdConfiguration", {"InstanceId": instance, "InstanceConfig": {"Cpu": 1, "Mem": 2, "Size": 1}})
        until(
            "the member serves while the resize is refused",
            lambda: "exceeded quota" in trouble(api, instance) and health(api, instance)["MembersHealthy"]["Holds"],
            90,
        )
        limit(**{"limits.memory": "8Gi"})
        until_idle(api, instance)
        assert kubectl.get("pod", f"{instance}-0")["spec"]["containers"][0]["resources"]["limits"]["memory"] == "2Gi"

        limit(pods="0")
        kubectl("delete", "pod", f"{instance}-0")
        until("the quota is named as the way back", lambda: "ResourceQuota" in (health(api, instance)["Quorum"].get("Advice") or ""), 90)
        limit(pods="5")
        wait_until_running(api, instance, 120)
        assert all(one["resources"]["limits"] for one in kubectl.get("pod", f"{instance}-0")["spec"]["initContainers"])
    finally:
        kubectl("delete", "quota", "test")


@contextlib.contextmanager
def cluster_prometheus(directory):
    """Runs a Prometheus whose targets are in `pods.json`. Debian's build has no Kubernetes discovery."""
    job = {"job_name": "podMonitor/cetcd/members/0", "file_sd_configs": [{"files": ["pods.json"], "refresh_interval": "1s"}]}
    (directory / "prometheus.yml").write_text(json.dumps({"global": {"scrape_interval": "3s"}, "scrape_configs": [job]}))
    address = f"127.0.0.1:{free_port()}"
    command = [f"{programs()}/prometheus", f"--web.listen-address={address}", "--config.file=prometheus.yml", "--storage.tsdb.path=samples"]
    with subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL) as process:
        try:
            until("Prometheus is ready", lambda: fetch(f"http://{address}/-/ready")[0] == 200, 60)
            yield f"http://{address}", job["job_name"]
        finally:
            process.terminate()


def discovered(pod):
    """The target that Kubernetes discovery makes of a member's pod."""
    labels = {f"__meta_kubernetes_pod_label_cetcd_{name}": pod["metadata"]["labels"][f"cetcd/{name}"] for name in ("instance", "ordinal")}
    port = next(port["containerPort"] for port in pod["spec"]["containers"][0]["ports"] if port["name"] == "metrics")
    return {"targets": [f"{pod['status']['podIP']}:{port}"], "labels": labels}


def test_the_published_create_example_is_scraped(pod_server, version, tmp_path):
    example = {
        "Name": "etcd-cluster-1",
        "Description": "examplecluster",
        "VpcId": VPC,
        "ServiceSubnetId": SUBNETS[0],
        "SubnetIds": SUBNETS[:1],
        "EtcdVersion": version,
        "Size": 3,
        "AdvancedSettings": {
            "MonitorSettings": {"ExistedPrometheusInstanceId": "prom-abcd1234"},
            "BackupSettings": {"BackupInterval": 300, "MaxBackupCount": 5},
        },
    }
    with cluster_prometheus(tmp_path) as (url, pool):
        with pod_server.config.open("a") as settings:
            settings.write(f'\n[[prometheus.external]]\nid = "prom-abcd1234"\nurl = "{url}"\nscrape_pool = "{pool}"\n')
        restart(pod_server, CETCD_PROMETHEUS_BINARY=f"{programs()}/prometheus", CETCD_PROMETHEUS_SCRAPE_INTERVAL_SECONDS="3")
        api = Sdk(pod_server)
        until("Prometheus is usable", lambda: api.extension("DescribeEtcdPrometheus", {})["Prometheus"][0]["Status"] == "running")
        instance = api.call("CreateEtcdInstance", example)["InstanceId"]
        until("all members serve", lambda: len(kubectl.of(instance, "pods", "cetcd/serving=true")) == 3, 120)
        assert not health(api, instance)["MonitoringServed"]["Holds"]
        (tmp_path / "pods.json").write_text(
            json.dumps([discovered(pod) for pod in kubectl.of(instance, "pods", "cetcd/role=member").values()])
        )
        wait_until_running(api, instance, 90)
        assert health(api, instance)["MonitoringServed"]["Holds"]

        # A service outside the cluster can also run a Prometheus of its own.
        own = {"SubnetId": SUBNETS[0], "DataRetention": 1, "GrafanaUserName": "admin", "GrafanaPassword": "correct horse"}
        api.call("ModifyEtcdConfiguration", {"InstanceId": instance, "MonitorSettings": {"PrometheusCreationParam": own}})
        until_idle(api, instance, 120)
        created = next(one["PrometheusId"] for one in api.extension("DescribeEtcdPrometheus", {})["Prometheus"] if not one["External"])
        assert Prom(api, created).value(f'sum(etcd_server_has_leader{{instance="{instance}"}})') == 3
