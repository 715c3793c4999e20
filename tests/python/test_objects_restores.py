"""Restores through custom resources. The members are processes. `test_pods_corrections.py` also starts a new instance in pods."""

from datetime import UTC, datetime, timedelta

import pytest
from support import archive, processes
from support.api_proxy import ApiProxy
from support.changes import tasks_of
from support.command import cetcd
from support.kubectl import CHART
from support.life import wait_until_gone
from support.light_bed import needs_light_bed
from support.members import member_processes, wipe
from support.moments import Archived
from support.owned import hand_over, resource_server
from support.resources import Resources
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]
KEYS = {f"/app/{number}": "kept" for number in range(20)}
LATEST = {"latest": True}


@pytest.fixture(scope="module")
def kube(kube):
    kube("create", "namespace", "blog")
    kube.run("helm", "upgrade", "cetcd", CHART, "-n", "cetcd", "--reuse-values", "--set", "resourceNamespaces={blog}")
    return kube


class Orders(Archived):
    """The resource `orders`. Its snapshot `empty` has no keys, and its archive has all."""

    def __init__(self, server, etcd, version, directory):
        super().__init__(server, version, directory)
        self.etcd, self.spec = etcd, {"version": version, "size": 1}
        cetcd(server, "snapshot", "create", self.id, "empty")
        with self.client() as client:
            self.revision = max(client.put(key, value) for key, value in KEYS.items())
        archive.archived(server, self.id, self.revision)
        hand_over(server, etcd, self.id, "orders", self.spec)
        etcd.condition("orders", "Running")

    def keys(self):
        with self.client() as client:
            until("the cluster serves", client.answers)
            return client.prefix("/app/")

    def lose_data(self):
        members = member_processes(self.server, self.id).values()
        self.server.kill()
        processes.end_all(self.server.data_dir)
        for member in members:
            wipe(member)

    def restores(self):
        return [task for task in tasks_of(self.api, self.id) if task["TaskType"] == "restore_remote_snapshot"]

    def outcome(self, reason):
        return self.etcd.condition("orders", reason, type_="RestoreApplied", patience=120)


@pytest.fixture
def orders(kube, version, tmp_path):
    with resource_server(kube, version, other_namespaces=["blog"]) as (server, etcd):
        yield Orders(server, etcd, version, tmp_path)


def test_the_advice_after_a_lost_volume_restores_the_archive(orders):
    etcd = orders.etcd
    orders.lose_data()
    orders.server.start()
    advice = etcd.advice("orders", "spec.bootstrap", 120)
    assert etcd.advised(advice, "bootstrap") == {"instanceId": orders.id, "pointInTime": LATEST}
    recovery = orders.api.extension("DescribeEtcdRecovery", {"InstanceId": orders.id})
    assert recovery["Newest"]["Revision"] == orders.revision
    assert etcd.newest("orders").items() <= recovery["Newest"].items()

    # A refused edit does not hide the loss.
    etcd.edit("orders", auth={"rootPasswordSecret": {"name": "absent"}})
    assert f"revision {orders.revision}" in etcd.condition("orders", "Refused")
    etcd.edit("orders", auth=None, restore=etcd.advised(advice, "restore"))
    orders.outcome("Restored")
    etcd.condition("orders", "Running")
    assert orders.keys() == KEYS


def test_a_gap_needs_the_field_that_accepts_the_loss(orders):
    etcd, log = orders.etcd, f"backups/archive/{orders.id}/*/log/*"
    before = set(orders.server.data_dir.glob(log))
    orders.put("/app/missing", "lost")
    missing = set(orders.server.data_dir.glob(log)) - before
    orders.put("/app/later", "lost")
    orders.lose_data()
    for segment in missing:
        segment.unlink()
    orders.server.start()
    etcd.advice("orders", "spec.restore", 120)
    etcd.apply("EtcdInstance", "copy", {**orders.spec, "bootstrap": {"instance": "orders", "pointInTime": LATEST}})
    etcd.edit("orders", restore={"token": etcd.recovery("orders")["restoreToken"], "pointInTime": LATEST})
    for name in ("orders", "copy"):
        assert "set `acceptLoss: true`" in etcd.condition(name, "Refused")
    assert not orders.restores() and "instanceId" not in etcd.status("copy")
    etcd.edit("orders", restore={"pointInTime": {"acceptLoss": True}})
    orders.outcome("Restored")
    assert orders.keys() == KEYS


def test_a_restore_in_place_runs_once(orders):
    etcd, token = orders.etcd, orders.etcd.recovery("orders")["restoreToken"]
    etcd.edit("orders", restore={"token": token, "pointInTime": LATEST})
    assert "has not lost data" in etcd.condition("orders", "Refused")
    orders.put("/app/mistake", "made")

    manifest = {**orders.spec, "restore": {"token": token, "pointInTime": {"revision": orders.revision}}}
    etcd.edit("orders", restore={"pointInTime": {"latest": None, "revision": orders.revision}})
    until("the restore is accepted", orders.restores, 60)
    # The resource has no record of the request, as after a crash that follows it at once.
    orders.server.kill()
    etcd.patch("etcdinstance", "orders", {"status": {"conditions": []}})
    orders.server.start()
    orders.outcome("Restored")
    assert orders.keys() == KEYS
    with orders.client() as client:
        client.put("/app/new", "kept")

    etcd("delete", "etcdinstance", "orders")
    etcd.apply("EtcdInstance", "orders", manifest)
    orders.outcome("Restored")
    assert orders.keys() == {**KEYS, "/app/new": "kept"} and len(orders.restores()) == 1

    # Git goes on to another restore, and that commit is then reverted.
    etcd.apply(
        "EtcdInstance", "orders", {**orders.spec, "restore": {"token": etcd.recovery("orders")["restoreToken"], "snapshot": "empty"}}
    )
    orders.outcome("Restored")
    etcd.apply("EtcdInstance", "orders", manifest)
    orders.outcome("RestoreIgnored")
    assert orders.keys() == {} and len(orders.restores()) == 2


@pytest.mark.parametrize("kind", ["time", "revision"])
def test_a_future_moment_stays_refused_after_it_has_passed(orders, kind):
    etcd, token = orders.etcd, orders.etcd.recovery("orders")["restoreToken"]
    time = datetime.now(UTC) + timedelta(seconds=30 if kind == "time" else 0)
    moment = {"time": f"{time:%Y-%m-%dT%H:%M:%SZ}", "revision": orders.revision + 1}[kind]
    manifest = {**orders.spec, "restore": {"token": token, "pointInTime": {kind: moment}}}
    etcd.apply("EtcdInstance", "orders", manifest)
    etcd.condition("orders", "Refused")
    until("the archive has passed the time", lambda: datetime.fromisoformat(orders.describe()["Latest"]) > time, 90)
    later = {"/app/a": "acknowledged", "/app/b": "acknowledged"}
    for key, value in later.items():
        orders.put(key, value)

    # Neither the process nor the resource remembers the refusal.
    etcd("delete", "etcdinstance", "orders")
    orders.server.kill()
    orders.server.start()
    etcd.apply("EtcdInstance", "orders", manifest)
    assert "was in the future" in etcd.condition("orders", "Refused")
    assert orders.restores() == [] and orders.keys() == KEYS | later

    etcd.edit("orders", restore={"pointInTime": {"time": None, "revision": orders.revision}})
    orders.outcome("Restored")
    assert orders.keys() == KEYS


def test_bootstrap_takes_a_moment_of_its_own_namespace(kube, orders):
    etcd, blog, time = orders.etcd, Resources("blog", kube.environment), orders.time()
    for name, point in {"latest": LATEST, "time": {"time": time}, "revision": {"revision": orders.revision}}.items():
        spec = {**orders.spec, "deletionPolicy": "Delete", "bootstrap": {"instanceId": orders.id, "pointInTime": point}}
        blog.apply("EtcdInstance", name, spec)
        refusal = blog.condition(name, "Refused")
        assert "its own namespace" in refusal and "revision" not in refusal
        blog("delete", "etcdinstance", name)
        etcd.apply("EtcdInstance", name, spec)
        assert f"Its data is that of {orders.id} at" in etcd.condition(name, "Bootstrapped", type_="BootstrapApplied")
    for wrong in ({"pointInTime": None}, {"pointInTime": {"latest": False}}, {"pointInTime": {"revision": 2}}, {"snapshot": "empty"}):
        assert "is invalid" in etcd.patch("etcdinstance", "latest", {"spec": {"bootstrap": wrong}}, code=1)

    # A restore in place would replace the data of the backup's instance.
    etcd.apply("EtcdBackup", "monday", {"instance": "orders"})
    etcd.condition("monday", "Completed", "etcdbackup")
    etcd.edit("latest", restore={"token": etcd.recovery("latest")["restoreToken"], "backup": "monday"})
    assert f"is of the instance {orders.id}" in etcd.condition("latest", "Refused")
    assert not orders.restores()


@pytest.mark.waits(60)
def test_a_backup_that_gets_the_name_later_is_not_restored(orders):
    etcd = orders.etcd
    restore = {"token": etcd.recovery("orders")["restoreToken"], "snapshot": "later"}
    etcd.edit("orders", restore=restore)
    etcd.condition("orders", "RestoreRefused", type_="RestoreApplied", patience=120)
    cetcd(orders.server, "snapshot", "create", orders.id, "later")
    orders.put("/app/a", "acknowledged")
    etcd.edit("orders", maintenanceWindow="02:00-05:00")
    assert "did not exist" in etcd.condition("orders", "Refused")
    assert orders.restores() == [] and orders.keys()["/app/a"] == "acknowledged"

    etcd.edit("orders", restore=None)
    etcd.condition("orders", "Running")
    etcd.edit("orders", restore=restore)
    orders.outcome("Restored")
    assert orders.keys() == KEYS


def test_recreated_resources_name_the_earlier_backups(orders):
    etcd, spec = orders.etcd, {**orders.spec, "deletionPolicy": "Delete"}

    def back_up():
        etcd.apply("EtcdBackup", "monday", {"instance": "orders"})
        etcd.condition("monday", "Completed", "etcdbackup")
        return etcd.status("monday", "etcdbackup")

    first = back_up()
    assert [condition["type"] for condition in first["conditions"]] == ["Ready"]
    etcd("delete", "etcdbackup", "monday")
    assert back_up()["snapshot"] != first["snapshot"]
    assert f"snapshot: {first['snapshot']}" in etcd.condition("monday", "NameReused", "etcdbackup", "NameUnique", 20)

    etcd.apply("EtcdInstance", "orders", spec)
    etcd.condition("orders", "DeleteInEffect", type_="DeletionPolicyApplied")
    etcd("delete", "etcdinstance", "orders", "--timeout=2m")
    wait_until_gone(orders.api, orders.id)
    etcd.apply("EtcdInstance", "orders", spec)
    bootstrap = etcd.advised(etcd.condition("orders", "StartedEmpty", type_="PredecessorRestored"), "bootstrap")
    assert bootstrap == {"instanceId": orders.id, "pointInTime": LATEST}
    until("it is an Event", lambda: ("Warning", "StartedEmpty") in etcd.events("orders"))
    etcd("delete", "etcdinstance", "orders", "--timeout=2m")
    etcd.apply("EtcdInstance", "orders", {**spec, "bootstrap": bootstrap})
    etcd.condition("orders", "PredecessorRestored", type_="PredecessorRestored")


def test_a_stale_cache_does_not_start_a_withdrawn_restore(kube, version, tmp_path):
    with (
        ApiProxy(kube.of_service, tmp_path) as proxy,
        resource_server(kube, version, {"CETCD_KUBERNETES_KUBECONFIG": proxy.kubeconfig}) as (server, etcd),
    ):
        orders = Orders(server, etcd, version, tmp_path)
        etcd.edit("orders", restore={"token": etcd.recovery("orders")["restoreToken"], "snapshot": "later"})
        orders.outcome("RestorePending")
        with proxy.stale():
            etcd.edit("orders", restore=None)
            cetcd(server, "snapshot", "create", orders.id, "later")
            etcd.condition("orders", "Running", patience=120)
        assert orders.restores() == []
