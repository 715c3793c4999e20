"""Walks the blocked states of a resource with kubectl alone. In each, the status names the edit or deletion that resolves it."""

import contextlib
import json
import os
import re
import signal
from pathlib import Path

import grpc
import pytest
from support import archive
from support.bed import CONTROL, REPLACE_AFTER, UNPULLABLE, config, kubectl, members, needs_bed
from support.command import cetcd
from support.etcd import Client, etcdctl, write_credentials
from support.kubectl import CHART
from support.resources import Resources
from support.server import Server
from support.storage import Storage
from support.user_ca import YEAR, Certificate
from support.waiting import until

pytestmark = needs_bed
etcd = Resources(kubectl.namespace)


@pytest.fixture
def backup_settings():
    return {}


@pytest.fixture
def server(backup_settings):
    kubectl("apply", "--server-side", "--force-conflicts", "-f", CHART / "crds")
    kubectl("wait", "-f", CHART / "crds", "--for=condition=Established")
    with Server({"CETCD_LIMITS_REQUESTS_PER_SECOND": "0", **backup_settings}) as server:
        server.config.write_text(f"{config()}custom_resources = true\n")
        yield server.start()
        kubectl("uncordon", "node1", "node2", "node3")
        if etcd.get("etcdinstance", "orders"):
            etcd.edit("orders", deletionPolicy="Retain")
        etcd("delete", "etcdinstances,etcdbackups", "--all")
        etcd("delete", "secrets,services", "-l", "!cetcd/instance")
    until("no object is left", lambda: not kubectl("get", "pods,pvc,services,secrets", "-o", "name"), 60, 1)


def ready():
    etcd.condition("orders", "Running", patience=180)
    return etcd.status("orders")["instanceId"]


def create(version, **spec):
    etcd.apply("EtcdInstance", "orders", {"version": version, "size": 1, **spec})
    return ready()


def delete():
    etcd("delete", "etcdinstance", "orders", "--timeout=2m")
    until("the connection Secret is gone", lambda: not etcd.get("secret", "orders-connection"), 60, 0.5)


def credentials(directory):
    secret = etcd.secret("orders-connection")
    return write_credentials({"CACert": secret["ca.crt"], "Cert": secret["tls.crt"], "Key": secret["tls.key"]}, directory)


def connect(directory, url=None):
    client = Client(url or etcd.status("orders")["endpoint"], credentials(directory), connect_ms=2000)
    until("it serves", lambda: client.answers(2), 60)
    return client


def test_stuck_changes_are_corrected_or_undone(server, version):
    instance = create(version, resources={"cpu": 1, "memoryGiB": 1}, compaction={"mode": "periodic", "retention": "1h"})
    etcd.edit("orders", resources={"memoryGiB": 999})
    # The advice follows the planned restart.
    assert "does not get its CPU and memory" in etcd.advice("orders", "spec.resources")
    kubectl("delete", "pod", f"{instance}-0")
    assert "spec.resources" in etcd.advice("orders", "Insufficient memory")
    etcd.edit("orders", resources={"memoryGiB": 2}, compaction={"mode": "disabled"})
    ready()
    assert not [word for word in etcd_processes(instance).popitem()[1] if "auto-compaction" in word]

    for mistake in ("v3.9.9", UNPULLABLE):
        etcd.edit("orders", version=mistake)
        etcd.advice("orders", "spec.version", 90)
        etcd.edit("orders", version=version)
        ready()


def test_an_extra_service_port_stays_and_blocks_no_change(server, version):
    instance = create(version)
    extra = [{"op": "add", "path": "/spec/ports/-", "value": {"name": "extra", "port": 9000}}]
    kubectl("patch", "service", instance, "--type=json", "-p", json.dumps(extra))
    etcd.edit("orders", tuning={"maxTxnOps": 256})
    etcd.condition("orders", "Running", patience=90)
    assert "--max-txn-ops=256" in etcd_processes(instance).popitem()[1]
    assert 9000 in [port["port"] for port in kubectl.get("service", instance)["spec"]["ports"]]


def test_a_second_ca_waits_for_the_overlap_or_ends_it(server, version, tmp_path):
    def supply(ca):
        etcd.put_secret("team-ca", {name: (ca.folder / name).read_text() for name in ("tls.crt", "tls.key", "ca.crt")})

    def until_trusted(ca):
        until("the Secret has the CA", lambda: ca.root.strip() in etcd.secret("orders-connection")["ca.crt"], 120, 1)
        ready()

    first, second = Certificate(tmp_path / "first"), Certificate(tmp_path / "second", Certificate(tmp_path / "root"))
    supply(first)
    create(version, tls={"caSecret": "team-ca"})
    supply(second)
    until_trusted(second)
    # The same key under another root locks out clients, so it is accepted only without an overlap.
    second.issuer = Certificate(tmp_path / "next-root")
    second.renew(YEAR)
    supply(second)
    assert "spec.tls.overlapSeconds: 0" in etcd.condition("orders", "AwaitingOverlap", type_="CaApplied", patience=30)
    ready()
    etcd.edit("orders", tls={"overlapSeconds": 1})
    etcd.advice("orders", "spec.tls.overlapSeconds: 0", 90)
    etcd.edit("orders", tls={"overlapSeconds": 0})
    until_trusted(second)
    assert first.root.strip() not in etcd.secret("orders-connection")["ca.crt"]


def test_a_hibernated_instance_is_backed_up_and_deleted(server, version, tmp_path):
    instance = create(version, deletionPolicy="Delete")
    with connect(tmp_path / "first") as client:
        etcd.edit("orders", hibernate=True)
        last = write_until_refused(client)
    advice = etcd.condition("orders", "Hibernated")
    delete()
    assert "spec.hibernate: false" in advice

    newest = cetcd(server, "snapshot", "list", instance, "-o", "name").split()[0]
    bootstrap = {"instanceId": instance, "snapshot": newest}
    copy = create(version, bootstrap=bootstrap)
    etcd.condition("orders", "Bootstrapped", type_="BootstrapApplied")
    with connect(tmp_path / "copy") as client:
        assert int(client.get("counter")) >= last

    # An instance with data is taken over, whatever the new resource says.
    delete()
    etcd.apply("EtcdInstance", "orders", {"version": version, "size": 1, "clientAuth": "none"})
    etcd.advice("orders", "has `clientAuth: certificate`")
    delete()
    assert create(version, bootstrap=bootstrap) == copy
    etcd.condition("orders", "BootstrapIgnored", type_="BootstrapApplied")


def write_until_refused(client):
    """Returns the last value that was acknowledged."""
    written = [0]

    def is_refused():
        try:
            client.put("counter", str(written[0] + 1))
        except grpc.RpcError:
            return True
        written[0] += 1
        return False

    until("the members stop", is_refused, 120, 0.01)
    return written[0]


def etcd_processes(instance):
    """The arguments of the instance's members, by process ID."""
    found = {}
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            words = path.read_text(errors="replace").split("\0")
            if any(word.startswith(f"--name={instance}-etcd-") for word in words):
                found[int(path.parent.name)] = words
    return found


def test_new_addresses_after_a_crash_lose_no_write(server, version, tmp_path):
    instance = create(version, size=3)
    services, pids, endpoint = kubectl.of(instance, "services"), etcd_processes(instance), etcd.status("orders")["endpoint"]
    with connect(tmp_path / "before") as client:
        server.stop()
        client.put("last", "acknowledged")
        # Frozen first, because their agents would restart them at their old addresses.
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
    kubectl("delete", "services", *services)
    for number, service in enumerate(services.values()):
        kubectl("create", "service", "clusterip", f"squatter-{number}", "--tcp=80", f"--clusterip={service['spec']['clusterIP']}")
    kubectl("delete", "pods", "-l", f"cetcd/instance={instance}", "--grace-period=1")
    server.start()
    until("the endpoint has a new address", lambda: etcd.status("orders")["endpoint"] != endpoint, 90, 1)
    with connect(tmp_path / "after") as client:
        assert client.get("last") == "acknowledged"
    ready()


def test_lost_quorum_and_lost_data_are_resolved_through_the_resource(server, version, tmp_path):
    instance = create(version, size=3, deletionPolicy="Delete")
    with connect(tmp_path / "first") as client:
        client.put("key", "kept")
    etcd.apply("EtcdBackup", "monday", {"instance": "orders"})
    etcd.condition("monday", "Completed", "etcdbackup")

    def destroy(*pods):
        server.stop()
        kubectl("delete", "pvc,pod", *pods, "--grace-period=1")
        server.start()

    destroy(f"{instance}-1", f"{instance}-2")
    code = re.search(r"cetcd.io/recover: ([\w-]+)", etcd.advice("orders", "cetcd.io/recover"))[1]
    etcd("annotate", "etcdinstance", "orders", f"cetcd.io/recover={code}")
    ready()

    destroy(*members(instance))
    source = etcd.advised(etcd.advice("orders", "spec.bootstrap", 120), "bootstrap")
    delete()
    create(version, bootstrap=source)
    with connect(tmp_path / "restored") as client:
        assert client.get("key") == "kept"


class TestArchived:
    @pytest.fixture
    def backup_settings(self):
        storage = Storage(CONTROL)
        yield storage.settings()
        storage.end()

    def test_a_lost_volume_comes_back_from_the_archive(self, server, version, tmp_path):
        """First in place, then as a new instance."""
        spec, keys = {"deletionPolicy": "Delete", "archive": {"enabled": True}}, {}
        instance = create(version, **spec)
        for field in ("restore", "bootstrap"):
            archive.archived(server, instance, 1)
            keys |= {f"/{field}/{number}": "kept" for number in range(20)}
            with connect(tmp_path / f"before-{field}") as client:
                archive.archived(server, instance, max(client.put(key, value) for key, value in keys.items()))
            server.stop()
            kubectl("delete", "pvc,pod", *members(instance), "--grace-period=1")
            server.start()
            advised = etcd.advised(etcd.advice("orders", "spec.bootstrap", 120), field)
            if field == "restore":
                etcd.edit("orders", restore=advised)
                etcd.condition("orders", "Restored", type_="RestoreApplied", patience=240)
                ready()
            else:
                delete()
                assert create(version, bootstrap=advised, **spec) != instance
            with connect(tmp_path / f"after-{field}") as client:
                assert client.prefix("/") == keys


def test_members_spread_again_and_keep_one_url_each(server, version, tmp_path):
    def reached():
        output = etcdctl(version, etcd.status("orders")["endpoint"], certificates, "endpoint", "status", "--cluster", "-w", "json")
        return [(one["Endpoint"], one["Status"]["header"]["member_id"]) for one in json.loads(output.stdout)]

    instance = create(version, size=3)
    certificates, node = credentials(tmp_path / "root"), members(instance)[f"{instance}-2"]
    first = reached()
    kubectl("drain", node, "--delete-emptydir-data", "--timeout=60s")
    assert "2 of 3" in etcd.condition("orders", "SharedNode", type_="MembersSpread", patience=REPLACE_AFTER + 60)
    ready()
    assert not kubectl.get("pod", f"{instance}-trial")
    kubectl("uncordon", node)
    etcd.condition("orders", "SeparateNodes", type_="MembersSpread", patience=180)
    ready()
    until("each node has one member", lambda: sorted(members(instance).values()) == ["node1", "node2", "node3"], 60, 1)
    for answers in (first, reached()):
        assert len(answers) == len({member for _, member in answers}) == 3
    for number, (url, _) in enumerate(first):
        connect(tmp_path / f"synced-{number}", url).close()

    # An idle resource is written only for its heartbeat.
    def is_quiet():
        return len(etcd("get", "etcdinstance", "orders", "--watch-only", "--request-timeout=10s", "-o", "name").split()) <= 1

    until("the status rests", is_quiet, 60)
