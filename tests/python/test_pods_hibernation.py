"""Hibernating and waking an instance whose members are pods."""

from support.bed import WITH_PROXY, kubectl, made, needs_bed
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.life import described
from support.members import problems
from support.waiting import until

pytestmark = needs_bed


def kept(instance):
    """The UIDs of the objects that a hibernation must leave alone."""
    return {one["metadata"]["uid"] for kind in ("pvc", "services") for one in kubectl.of(instance, kind).values()}


def test_pods_are_removed_and_claims_and_services_stay(pod_server, version, tmp_path):
    api = Sdk(pod_server)
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 1, **WITH_PROXY)
    with Client(endpoint, certificates) as client:
        revision, cluster = client.put("key", "kept"), client.status()["cluster"]
    before = kept(instance)

    def hibernate():
        cetcd(pod_server, "hibernate", instance)
        until("no member or proxy has a pod", lambda: not kubectl.of(instance, "pods", "cetcd/role in (member,proxy)"), 60)

    hibernate()
    pod_server.kill()
    pod_server.start()
    assert described(api, instance)["Status"] == "hibernated"
    assert not problems(api, instance) and not kubectl.of(instance, "poddisruptionbudgets")

    cetcd(pod_server, "wake", instance)
    assert kept(instance) == before
    with Client(endpoint, certificates) as client:
        until("the endpoint serves", client.answers, 20)
        assert (client.read("key"), client.status()["cluster"]) == ((revision, "kept"), cluster)

    # The final backup is complete, so the deletion needs no flag. The fixture checks that no object is left.
    hibernate()
    cetcd(pod_server, "delete", instance)
