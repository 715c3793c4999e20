"""A single member whose node is drained, on a real Kubernetes with local volumes."""

import contextlib

from support.bed import kubectl, members, needs_bed
from support.clients import Sdk
from support.command import output_of
from support.progress import caught_up
from support.waiting import until
from test_backups import backups
from test_pods_corrections import backup_settings, connect, create, etcd, ready, server  # noqa: F401

pytestmark = needs_bed
KARPENTER = "karpenter.sh/disrupted:NoSchedule"
CANDIDATE = "DeletionCandidateOfClusterAutoscaler:PreferNoSchedule"


def test_a_drained_single_member_is_backed_up_and_can_be_moved(server, version, tmp_path):  # noqa: F811
    def saved():
        return [one for one in backups(Sdk(server), instance) if (one["Origin"], one["State"]) == ("before_drain", "done")]

    instance = create(version)
    (node,) = members(instance).values()
    with connect(tmp_path) as client:
        client.put("order", "1")

    kubectl("drain", node, "--delete-emptydir-data", f"--pod-selector=cetcd/instance={instance}", "--timeout=90s")
    message = etcd.advice("orders", f"run `kubectl uncordon {node}`")
    events = output_of(server, "events", instance)
    print(message, events, sep="\n")
    assert len(message) < 600 and "spec.resources" not in message
    assert "restore a snapshot" not in events
    until("the snapshot is stored", saved, 60)

    kubectl("uncordon", node)
    ready()
    kubectl("cordon", node)
    until("the status explains the move", lambda: "`spec.size`" in etcd.condition("orders", "Observed", type_="NodesSchedulable"), 60)
    until("the next cordon gets a snapshot too", lambda: len(saved()) == 2, 60)
    for size in (3, 1):
        etcd.edit("orders", size=size)
        ready()

    until("the cordoned node is empty", lambda: node not in members(instance).values(), 60)
    with connect(tmp_path) as client:
        assert client.get("order") == "1"


def test_an_autoscaler_s_taint_counts_as_a_cordon(server, version):  # noqa: F811
    def snapshots():
        return [one["State"] for one in backups(Sdk(server), instance) if one["Origin"] == "before_drain"]

    instance = create(version)
    (node,) = members(instance).values()
    with contextlib.ExitStack() as stack:
        kubectl("taint", "node", node, CANDIDATE)
        stack.callback(kubectl, "taint", "node", node, f"{CANDIDATE}-")
        caught_up(server, instance, passes=2)
        assert snapshots() == []

        kubectl("taint", "node", node, KARPENTER)
        stack.callback(kubectl, "taint", "node", node, f"{KARPENTER}-")
        until("the snapshot is stored", lambda: snapshots() == ["done"], 60)
        until("the node is named", lambda: node in etcd.condition("orders", "Observed", type_="NodesSchedulable"), 60)

        kubectl("delete", "pod", f"{instance}-0")
        assert "kubectl uncordon" not in etcd.advice("orders", f"run `kubectl taint node {node} {KARPENTER}-`")
    ready()
