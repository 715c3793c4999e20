"""Releasing an instance whose members are pods."""

import re
import subprocess

from support.bed import WITH_PROXY, kubectl, made, needs_bed
from support.command import cetcd
from support.etcd import Client
from support.kubectl import KINDS
from support.waiting import until

pytestmark = needs_bed


def test_released_member_survives_the_deletion_of_its_pod(pod_server, version, tmp_path):
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 1, **WITH_PROXY)
    with Client(endpoint, certificates) as client:
        revision, cluster = client.put("key", "kept"), client.status()["cluster"]

    def expect_same_cluster():
        with Client(endpoint, certificates) as client:
            until("the endpoint serves", client.answers, 120)
            assert (client.read("key"), client.status()["cluster"]) == ((revision, "kept"), cluster)

    def pods():
        return {name: pod["metadata"]["uid"] for name, pod in kubectl.of(instance, "pods", "cetcd/role=member").items()}

    before, written = pods(), tmp_path / "released"
    try:
        cetcd(pod_server, "release", instance, "--write", str(written))
        until("the proxies are gone", lambda: not kubectl.of(instance, "pods", "cetcd/role=proxy"), 60)
        assert cetcd(pod_server, "list", "--output", "json") == [] and (written / "snapshot.db").exists()
        # A store without instances is refused while claims of unknown members exist.
        pod_server.kill()
        pod_server.start()
        assert pod_server.stop() == 0
        assert pods() == before
        expect_same_cluster()

        for script in re.findall(r"^```sh\n(.*?)^```$", (written / "README.md").read_text(), re.MULTILINE | re.DOTALL):
            subprocess.run(["sh", "-ec", script], cwd=written, check=True, timeout=400)
        expect_same_cluster()
        ((name, uid),) = pods().items()
        assert "initContainers" not in kubectl.get("pod", name)["spec"]
        kubectl("delete", "pod", name)
        until("Kubernetes has replaced the pod", lambda: pods().get(name, uid) != uid, 60)
        expect_same_cluster()
    finally:
        for kinds in ("statefulsets", KINDS):
            kubectl("delete", kinds, "-l", f"cetcd/instance={instance},cetcd/released")
        kubectl("delete", "secrets", *(f"{name}-tls" for name in before), "--ignore-not-found")
