"""Finding and undoing a deletion behind a running Kubernetes API server."""

import pytest
from support.apiserver import apiserver
from support.command import cetcd
from support.light_bed import needs_light_bed
from support.members import made
from support.migration import words_of
from support.server import needs_own_members
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]

PREFIX = "/registry/configmaps/shop/"
NAMES = ["a", "b", "c"]


@needs_own_members
def test_deleted_config_maps_return_to_a_running_informer(own_server, version, tmp_path):
    instance, etcd, pki = made(own_server, version, tmp_path, 1)
    cetcd(own_server, "archive", "enable", instance)
    flags = [
        f"--etcd-servers={etcd['Endpoint']}",
        f"--etcd-cafile={pki}/ca.pem",
        f"--etcd-certfile={pki}/client.pem",
        f"--etcd-keyfile={pki}/client.key",
    ]
    with apiserver(tmp_path, version, "shop", flags) as (kubectl, _):

        def objects():
            return [(one["metadata"]["uid"], one["data"]) for one in kubectl.get("configmaps")["items"]]

        def informer_has(count):
            """The quota controller counts the objects in its informer's cache whenever the quota changes."""
            quota = kubectl.get("quota", "counter")
            kubectl.patch("quota", "counter", {"spec": {"hard": {"configmaps": str(int(quota["spec"]["hard"]["configmaps"]) + 1)}}})
            return quota["status"].get("used") == {"configmaps": str(count)}

        kubectl("create", "namespace", "shop")
        for name in NAMES:
            kubectl("create", "configmap", name, f"--from-literal=name={name}")
        kubectl("create", "quota", "counter", "--hard=configmaps=10")
        before = objects()
        watch = ["kubectl", "-n", "shop", "get", "configmaps", "--watch", "--output-watch-events", '--output=jsonpath={.type}{"\\n"}']
        with words_of(watch, tmp_path / "watch", kubectl.environment) as events:
            until("the informer and the watch have the objects", lambda: informer_has(3) and len(events()) == 3, 90, 1)
            kubectl("delete", "configmaps", "--all")
            until("the informer has seen the deletions", lambda: informer_has(0), 60, 1)

            deletions = cetcd(own_server, "history", instance, "--prefix", PREFIX, "--deleted", "--output", "json")["Changes"]
            assert sorted((one["Key"], one["Cause"]) for one in deletions) == [(PREFIX + name, "txn-success") for name in NAMES]
            cetcd(own_server, "undo", instance, "--prefix", PREFIX, "--to", str(deletions[-1]["Revision"] - 1))

            until("the watch has seen them return", lambda: events() == ["ADDED"] * 3 + ["DELETED"] * 3 + ["ADDED"] * 3)
            until("the informer has them again", lambda: informer_has(3), 60, 1)
        assert objects() == before
        kubectl("label", "configmap", "a", "still=writable")
