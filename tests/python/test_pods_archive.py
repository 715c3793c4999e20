"""The WAL archive of members in pods."""

import contextlib
import json

import grpc
from support import archive
from support.bed import CONTROL, config, kubectl, leading_pod, made, members, needs_bed, volume
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.minio import PREFIX
from support.server import NO_RATE_LIMIT, Server
from support.storage import Storage
from support.waiting import until

pytestmark = needs_bed


def test_pods_hand_over_without_serve_and_restore(version, tmp_path):
    with contextlib.ExitStack() as stack:
        storage = Storage(CONTROL)
        stack.callback(storage.end)
        server = stack.enter_context(Server({**NO_RATE_LIMIT, **storage.settings()}))
        server.config.write_text(config())
        api = Sdk(server.start())
        instance, endpoint, certificates = made(server, version, tmp_path)
        archive.enable(server, instance)

        def put(value):
            with contextlib.suppress(grpc.RpcError), Client(endpoint, certificates) as client:
                return client.put("key", value)
            return None

        archive.archived(server, instance, until("a write succeeds", lambda: put("first leader")))
        for pod in members(instance):
            files = until("the archiver is configured", lambda pod=pod: list(volume(pod).glob("workloads/*/archiver/config/storage")))
            assert all(path.read_bytes().startswith(b"CETCDAR") for path in files[0].parent.iterdir())
            (saved,) = json.loads((volume(pod) / "workloads.json").read_text())
            assert all(bytes(text).startswith(b"CETCDAR") for text in saved["files"].values())
        leader = until("a member leads", lambda: leading_pod(api, instance))
        server.kill()
        try:
            kubectl("delete", "pod", leader)
            revision = until("a write succeeds", lambda: put("second leader"), 60)
            until("another pod uploads it", lambda: archive.last_revision(storage.minio.list(f"{PREFIX}/archive/")) >= revision)
        finally:
            server.start()
        archive.archived(server, instance, until("a write succeeds", lambda: put("a mistake")))
        assert archive.verify(server, instance)["Problems"] == []
        cetcd(server, "snapshot", "restore", instance, "--revision", str(revision), "--replace", "--skip-backup", "--yes")
        with Client(endpoint, certificates) as client:
            until("the restored cluster serves", client.answers)
            assert client.get("key") == "second leader"
        assert len(archive.archived(server, instance, until("a write succeeds", lambda: put("restored")))["Spans"]) == 2
    until("no object is left", lambda: not kubectl("get", "pods,pvc,services,secrets", "-o", "name"), 60)
