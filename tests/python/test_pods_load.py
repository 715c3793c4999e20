"""Clients, slow requests and undo for an instance whose members are pods."""

import pytest
from support.bed import WITH_PROXY, kubectl, made, needs_bed
from support.command import cetcd
from support.etcd import Client
from support.load import LARGE, fill, read_until_logged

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
