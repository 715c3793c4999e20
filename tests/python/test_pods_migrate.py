"""Migrating an attached cluster to members that are pods."""

from support.bed import CONTROL, needs_bed
from support.clients import Sdk
from support.command import cetcd
from support.etcd import etcdctl
from support.life import credentials_of, described
from support.members import listed
from support.migration import peer_flags, roles
from support.server import free_port
from support.source import Source

pytestmark = needs_bed


def test_migration_to_a_pod_can_be_aborted_and_finished(pod_server, version, tmp_path):
    api = Sdk(pod_server)
    with Source(tmp_path, version, [CONTROL], ports=(free_port(), free_port())) as source:
        source.etcdctl("put", "key", "value")
        before = source.state()
        instance = cetcd(pod_server, "attach", "kubeadm", "--endpoints", source.urls[0], *source.pki.flags()).strip()
        start = ["migrate", "start", "kubeadm", *peer_flags(source, None), "--size=1", f"--version={version}"]
        cetcd(pod_server, *start)
        assert roles(api, instance, "hosted") == ["learner"]
        cetcd(pod_server, "migrate", "abort", "kubeadm")
        assert source.state() == before

        cetcd(pod_server, *start)
        cetcd(pod_server, "migrate", "finish", "kubeadm")
        endpoint, certificates = described(api, instance)["Endpoint"], credentials_of(api, instance, tmp_path / "credentials")
        ((name, _, is_learner),) = listed(version, endpoint, certificates)
        assert name.startswith(instance) and not is_learner
        assert etcdctl(version, endpoint, certificates, "get", "key", "--print-value-only").stdout.strip() == "value"
        cetcd(pod_server, "delete", "kubeadm")
