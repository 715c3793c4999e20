"""An attached cluster on a service whose instances are pods."""

from support.bed import kubectl, needs_bed
from support.clients import Sdk
from support.command import cetcd
from support.server import free_port
from support.source import Source
from test_attach import restore_tested

pytestmark = needs_bed


def test_restore_test_of_an_attached_cluster_runs_in_a_pod(pod_server, version, tmp_path):
    with Source(tmp_path, version, ["127.0.0.1"], ports=(free_port(), free_port())) as source:
        source.etcdctl("put", "key", "value")
        before = source.state()
        instance = cetcd(pod_server, "attach", "kubeadm", "--endpoints", source.urls[0], *source.pki.flags()).strip()
        restore_tested(Sdk(pod_server), instance, "in-a-pod")
        # The pod is gone by now. Its Secret stays until the cluster is detached, which the fixture checks.
        assert kubectl.get("secret", f"{instance}-test")
        cetcd(pod_server, "delete", "kubeadm")
        assert source.state() == before
