"""Migrating the etcd of a Kubernetes API server while it is in use."""

import subprocess

import pytest
from support.apiserver import apiserver
from support.clients import Sdk
from support.command import cetcd
from support.life import described
from support.light_bed import needs_light_bed
from support.migration import Writer, client_ca_flags, peer_flags, words_of
from support.server import free_port
from support.source import Source
from support.waiting import until
from test_attach import served

pytestmark = [*needs_light_bed, pytest.mark.variant]


def test_api_server_keeps_its_objects_and_its_watch(version, tmp_path):
    hosts = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]
    with Source(tmp_path / "source", version, hosts, ports=(free_port(), free_port())) as source, served() as server:
        pki = source.pki.folder
        instance = cetcd(server, "attach", "kubeadm", "--endpoints", ",".join(source.urls), *source.pki.flags()).strip()
        cetcd(server, "migrate", "start", "kubeadm", *peer_flags(source, None), *client_ca_flags(source))
        servers = ",".join([*source.urls, described(Sdk(server), instance)["Endpoint"]])
        flags = [
            f"--etcd-servers={servers}",
            f"--etcd-cafile={pki}/ca.crt",
            f"--etcd-certfile={pki}/healthcheck-client.crt",
            f"--etcd-keyfile={pki}/healthcheck-client.key",
        ]
        with apiserver(tmp_path, version, "default", flags) as (kubectl, _):

            def run(*words):
                return subprocess.run(["kubectl", *words], capture_output=True, text=True, timeout=90, check=False, env=kubectl.environment)

            watch = ["kubectl", "get", "configmaps", "--watch", "--output=name"]
            with words_of(watch, tmp_path / "watch", kubectl.environment) as watched:
                with Writer(lambda number: not run("create", "configmap", f"number-{number}").returncode) as writer:
                    writer.makes_progress()
                    cetcd(server, "migrate", "finish", "kubeadm", "--ignore-clients")
                    writer.makes_progress()
                stored = run("get", "configmaps", "--output=name").stdout.split()
                assert {f"configmap/number-{number}" for number in writer.acknowledged} <= set(stored)
                until("the watch has reported every object once", lambda: sorted(watched()) == sorted(stored))
        assert all(process.poll() is not None for process in source.processes.values())
