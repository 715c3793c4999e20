"""The real Kubernetes of `make e2e-kubernetes`, within whose network these tests run."""

import contextlib
import os
import signal
import subprocess
from pathlib import Path

import pytest

from .clients import Sdk
from .kubectl import Kubectl
from .life import SUBNETS, creation, credentials_of, wait_until_running
from .server import ROOT, Server, installed_versions
from .waiting import until

DIST = os.environ.get("CETCD_TEST_BED")
needs_bed = [pytest.mark.skipif(not DIST, reason="members as pods: make e2e-kubernetes"), pytest.mark.timeout(900)]
CONTROL = "198.18.0.1"
REPLACE_AFTER = 45
# Its image is on no node.
UNPULLABLE = "v3.6.99"
WITH_PROXY = {"VpcId": "vpc-proxy123", "ServiceSubnetId": "subnet-proxy123", "SubnetIds": ["subnet-proxy123"]}
kubectl = Kubectl("members")


def bed(*words):
    subprocess.run([ROOT / "scripts/bed/bed", *words], check=True, capture_output=True)


def config():
    """Settings of a service beside the cluster, with one network of each kind of endpoint."""
    if not kubectl.get("namespace", kubectl.namespace):
        kubectl("create", "namespace", kubectl.namespace)
        kubectl("label", "namespace", kubectl.namespace, "pod-security.kubernetes.io/enforce=restricted")
    images = ", ".join(f'"{version}" = "localhost/etcd:{version}"' for version in [*installed_versions(), UNPULLABLE] if version >= "v3.4")
    subnets = ", ".join(f'{{ id = "{subnet}", zone = {zone} }}' for zone, subnet in enumerate(SUBNETS, 1))
    image = next(Path(DIST).glob("*.oci.tar")).name.split("-")[1]
    pods = f'runtime = "kubernetes", namespace = "{kubectl.namespace}"'
    return f"""
networks = [
  {{ id = "vpc-abcd1234", {pods}, subnets = [{subnets}] }},
  {{ id = "vpc-proxy123", {pods}, endpoint = "proxy", subnets = [{{ id = "subnet-proxy123", zone = 1 }}] }},
]
[kubernetes]
agent_image = "localhost/cetcd:{image}"
replace_after = {REPLACE_AFTER}
images = {{ {images} }}
"""


@pytest.fixture
def pod_server():
    """It runs processes too, in a third network."""
    with Server({"CETCD_LIMITS_REQUESTS_PER_SECOND": "0"}) as server:
        server.config.write_text(config().replace("\n]", '\n{ id = "vpc-other123", subnets = [{ id = "subnet-other123", zone = 1 }] }]'))
        yield server.start()
    until("no object is left", lambda: not kubectl("get", "pods,pvc,services,secrets", "-o", "name"), 60)


def made(server, version, directory, size=3, **others):
    """A running instance, its endpoint, and the folder of its credentials."""
    api = Sdk(server)
    instance = api.call("CreateEtcdInstance", creation(version, size, **others))["InstanceId"]
    return instance, wait_until_running(api, instance, 120)["Endpoint"], credentials_of(api, instance, directory / instance)


def members(instance):
    """The node of each member's pod."""
    return {name: pod["spec"].get("nodeName") for name, pod in kubectl.of(instance, "pods", "cetcd/role=member").items()}


def leading_pod(api, instance):
    found = api.extension("DescribeEtcdMembers", {"InstanceId": instance})["Members"]
    return next((member["Name"].replace("-etcd-", "-") for member in found if member["Role"] == "Leader"), None)


def volume(pod):
    """Where its agent works, on this machine."""
    return Path(kubectl.get("pv", kubectl.get("pvc", pod)["spec"]["volumeName"])["spec"]["local"]["path"]) / "cetcd/runtime"


def kill_etcd(pod):
    instance, _, ordinal = pod.rpartition("-")
    subprocess.run(["pkill", "-9", "-f", "--", f"--name={instance}-etcd-{ordinal} "], check=True)


@contextlib.contextmanager
def go_clients(endpoint, certificates):
    """24 official clients with a deadline of two seconds. Gives a list that has their failures at the end."""
    files = (certificates / name for name in ("ca.pem", "client.pem", "client.key"))
    failures = []
    with subprocess.Popen([f"{DIST}/clients", endpoint, *files, "2s"], stdout=subprocess.PIPE, text=True) as clients:
        try:
            yield failures
        finally:
            clients.send_signal(signal.SIGTERM)
            lines = clients.communicate(timeout=30)[0].splitlines()
    print(", ".join(lines[-2:]))
    assert int(lines[-1].split()[0]) > 100, lines
    failures += lines[:-2]
