"""Clients, slow requests, history and undo for an instance whose members are pods."""

import contextlib

import pytest
from support import archive
from support.bed import CONTROL, WITH_PROXY, config, kubectl, made, needs_bed
from support.command import cetcd
from support.etcd import Client, etcdctl
from support.load import LARGE, fill, read_until_logged
from support.server import NO_RATE_LIMIT, Server
from support.storage import Storage
from support.waiting import until

pytestmark = needs_bed


@pytest.mark.parametrize("network", [{}, WITH_PROXY], ids=["service", "proxy"])
def test_slow_requests_name_the_client_and_listing_needs_proxies(pod_server, version, tmp_path, network):
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 1, **network)
    with Client(endpoint, certificates) as client:
        revision = fill(client, LARGE, 30_000)
        address = read_until_logged(pod_server, instance, client)[0]["Clients"][0]["Address"]
        assert address not in {None, *(pod["status"].get("podIP") for pod in kubectl.of(instance, "pods").values())}
        if network:
            listed = cetcd(pod_server, "top", instance, "--clients", "--output", "json")
            assert (listed["Clients"][0]["Address"], listed["MissingProxies"]) == (address, [])
        else:
            assert "proxy pods" in cetcd(pod_server, "top", instance, "--clients", code=3)
        client.put("/mistake", "1")
        cetcd(pod_server, "undo", instance, "/mistake", "--to", str(revision))
        assert client.get("/mistake") is None


def test_history_and_undo_reach_compacted_revisions(version, tmp_path):
    with contextlib.ExitStack() as stack:
        storage = Storage(CONTROL)
        stack.callback(storage.end)
        server = stack.enter_context(Server({**NO_RATE_LIMIT, **storage.settings(), "CETCD_CONSOLE_KEYS": "write"}))
        server.config.write_text(config())
        instance, endpoint, certificates = made(server.start(), version, tmp_path, 1)
        archive.enable(server, instance)
        client = stack.enter_context(Client(endpoint, certificates))

        def operations():
            archive.archived(server, instance, client.status()["revision"])
            return [one["Operation"] for one in cetcd(server, "history", instance, "/app/key", "--output", "json")["Changes"]]

        revision = client.put("/app/key", "wanted")
        assert operations() == ["put"]
        etcdctl(version, endpoint, certificates, "del", "/app/key")
        etcdctl(version, endpoint, certificates, "compact", str(client.put("/other", "1")))
        assert operations() == ["delete", "put"]
        assert cetcd(server, "top", instance, "--keys", "--output", "json")["Prefixes"][0]["Name"] == "/app/"
        cetcd(server, "undo", instance, "/app/key", "--to", str(revision))
        assert client.get("/app/key") == "wanted"
    until("no object is left", lambda: not kubectl("get", "pods,pvc,services,secrets", "-o", "name"), 60)
