"""An attached cluster on a service whose instances are pods."""

from support.bed import kubectl, needs_bed
from support.clients import Sdk
from support.command import cetcd
from support.server import free_port
from support.source import Source
from support.watched import Watched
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


def test_archive_of_an_attached_cluster_is_replayed_in_a_pod(pod_server, version, tmp_path):
    with Source(tmp_path / "source", version, ["127.0.0.1"], ports=(free_port(), free_port())) as source:
        subject = Watched(pod_server, source, tmp_path)
        revision = subject.put("key", "archived")
        source.etcdctl("compact", str(subject.put("key", "later")))
        cetcd(pod_server, "restore", "prod", "--revision", str(revision), "--new", "copy", "--size", "1")
        assert cetcd(pod_server, "kv", "get", "copy", "key").strip() == "archived"
