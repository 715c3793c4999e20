"""Upgrades the last release's chart and image while a client writes.

Then revokes a certificate, opens the maintenance window, and drains every node."""

import contextlib
import json
import re
import threading
import time
from pathlib import Path

import pytest
from support import processes
from support.bed import CONTROL, DIST, bed, needs_bed
from support.changes import SteadyWriter, window_in
from support.etcd import Client, write_credentials
from support.kubectl import CHART, Kubectl
from support.lines import CHART_VERSIONS
from support.resources import Resources
from support.storage import Storage
from support.waiting import until

pytestmark = needs_bed
service, etcd = Kubectl("cetcd"), Resources("etcd")
NODES = ("node1", "node2", "node3")
FORMER_IMAGE = "localhost/cetcd:former"
# An older patch than the chart's, which instances keep after the upgraded chart stops offering it.
FORMER_VERSION = "v3.5.30"
ALARMS = re.compile(r"spec\.resources|lost quorum|cetcd\.io/recover|is down|abnormal")


def apply_crds(chart):
    service("apply", "--server-side", "--force-conflicts", "-f", chart / "crds")
    service("wait", "-f", chart / "crds", "--for=condition=Established")


def helm(verb, chart, values, *flags):
    service.run("helm", verb, "cetcd", chart, "-n", "cetcd", "--wait", "-f", "-", *flags, stdin=json.dumps(values))


def window(hours):
    return f'[maintenance]\nwindow = "{window_in(hours)}"'


def cetcd(*words):
    return service("exec", "deploy/cetcd", "--", "cetcd", *words)


@pytest.fixture
def former_release():
    former = Path(DIST) / "former"
    bed("images", former / "image.tar")
    with contextlib.ExitStack() as stack:
        storage = Storage(CONTROL)
        stack.callback(storage.end)
        settings = storage.settings()
        values = {
            "image": FORMER_IMAGE,
            "etcd": {"versions": [FORMER_VERSION]},
            "backup": {"url": settings.pop("CETCD_BACKUP_URL"), "secret": "backups"},
            "settings": window(6),
        }

        service("create", "namespace", "cetcd")
        stack.callback(service, "delete", "namespace", "cetcd", "etcd", "--ignore-not-found")
        stack.callback(service.run, "helm", "uninstall", "cetcd", "-n", "cetcd", "--ignore-not-found")
        stack.callback(service, "uncordon", *NODES)
        service("create", "secret", "generic", "backups", *(f"--from-literal={name}={value}" for name, value in settings.items()))
        apply_crds(former / "chart")
        helm("install", former / "chart", values)
        yield
        print(
            service("get", "pods", "-A", "-o", "wide"),
            service("logs", "-l", "app.kubernetes.io/name=cetcd", "--tail=100", "--ignore-errors"),
        )


@contextlib.contextmanager
def recorded_conditions():
    """Gives a list that receives the conditions of every version of the resources."""
    conditions = []
    process, events = etcd.stream("etcdinstances")

    def record():
        for event in events:
            conditions.extend(event["object"]["status"]["conditions"])

    recorder = threading.Thread(target=record, daemon=True)
    with process:
        try:
            recorder.start()
            until("the watch has started", lambda: conditions, 60)
            yield conditions
            assert recorder.is_alive()
        finally:
            process.kill()
            recorder.join(30)


def members(instance):
    return etcd.of(instance, "pods", "cetcd/role=member").values()


def images(instance, kind="containers"):
    return [pod["spec"][kind][0]["image"] for pod in members(instance)]


def running(instance):
    """Every pod, claim and etcd process of an instance. A restart or a replacement changes one of them."""
    uids = {one["metadata"]["uid"] for kind in ("pods", "pvc") for one in etcd.of(instance, kind, "cetcd/role=member").values()}
    return uids, {one.pid for one in processes.holding(f"--name={instance}-etcd-") if one.kind == "etcd"}


def wait_until_running():
    for name in ("orders", "single"):
        etcd.condition(name, "Running", patience=300)


def wait_until_settled():
    """The resource's status alone may be from before the control plane's restart."""
    service("rollout", "status", "deploy/cetcd", "--timeout=4m")
    until("all members serve", lambda: len(etcd("get", "pods", "-l", "cetcd/serving=true", "-o", "name").split()) == 4, 240, 2)
    etcd("wait", "pods", "-l", "cetcd/role=member", "--for=condition=Ready", "--timeout=4m")
    wait_until_running()


def call(action, **parameters):
    return json.loads(cetcd("api", "call", action, "--json", json.dumps(parameters), "-o", "json"))


def issue(instance, user, folder):
    """Returns the serial number of a new client certificate, and the folder of its files."""
    issued = call("IssueEtcdCertificate", InstanceId=instance, CommonName=user, Days=30)
    return issued["SerialNumber"], write_credentials(issued["Credential"], folder / user)


def is_admitted(certificates):
    """Whether a new connection to `single` can read."""
    with Client(etcd.status("single")["endpoint"], certificates) as client:
        return client.answers(5)


def awaits_refresh(instance):
    health = call("DescribeEtcdHealth", InstanceId=instance)
    return any(one["Type"] == "MembersRefreshed" and not one["Holds"] for one in health["Conditions"])


def revoke_before_the_refresh(instance, serial, leaked, kept):
    """The member still runs under the last release's agent. Three members would be restarted to end open watches."""
    until("the member waits for the maintenance window", lambda: awaits_refresh(instance), 120, 2)
    until("the certificate works", lambda: is_admitted(leaked), 60, 1)

    # A refusal fails at once. On a busy machine, the response may come before the member has the new list.
    until("it is revoked", lambda: call("RevokeEtcdCertificate", InstanceId=instance, SerialNumber=serial)["State"] == "revoked", 120, 2)

    assert not is_admitted(leaked)
    until("the other certificate works", lambda: is_admitted(kept), 60, 1)
    assert awaits_refresh(instance)


def drain(node, instance, writer):
    (evicted,) = [pod["metadata"]["uid"] for pod in members(instance) if pod["spec"]["nodeName"] == node]
    service("drain", node, "--delete-emptydir-data", "--timeout=3m")
    assert evicted not in [pod["metadata"]["uid"] for pod in members(instance)]
    writer.wait_for(20)

    service("uncordon", node)
    wait_until_settled()


@pytest.mark.timeout(1800)
def test_chart_upgrade_and_drains_lose_no_write(former_release, tmp_path):
    assert FORMER_VERSION not in CHART_VERSIONS
    etcd.apply("EtcdInstance", "orders", {"version": FORMER_VERSION, "size": 3, "archive": {"enabled": True}})
    etcd.apply("EtcdInstance", "single", {"version": FORMER_VERSION, "size": 1, "storageClass": "disk"})
    wait_until_running()
    instance, single = etcd.instance_id("orders"), etcd.instance_id("single")
    assert images(instance, "initContainers") == [FORMER_IMAGE] * 3
    secret = etcd.secret("orders-connection")
    certificates = write_credentials({"CACert": secret["ca.crt"], "Cert": secret["tls.crt"], "Key": secret["tls.key"]}, tmp_path)
    serial, leaked = issue(single, "leaked", tmp_path)
    _, kept = issue(single, "kept", tmp_path)

    before = {each: running(each) for each in (instance, single)}
    assert [len(pids) for _, pids in before.values()] == [3, 1]

    began = time.monotonic()
    with SteadyWriter([etcd.status("orders")["endpoint"]], certificates, pause=0.05) as writer:
        # A changed CRD closes the watches of its resources.
        apply_crds(CHART)
        with recorded_conditions() as conditions:
            helm("upgrade", CHART, {"image": "", "etcd": {"versions": CHART_VERSIONS}}, "--reset-then-reuse-values")
            image = service.get("deployment", "cetcd")["spec"]["template"]["spec"]["containers"][0]["image"]
            assert image != FORMER_IMAGE
            wait_until_settled()
            revoke_before_the_refresh(single, serial, leaked, kept)
            for each in (instance, single):
                # The task ends only when the new control plane has nothing left to do for the instance.
                cetcd("settings", each, "--custom-ips", "192.0.2.1")
                assert running(each) == before[each]

            helm("upgrade", CHART, {"settings": window(-1)}, "--reset-then-reuse-values")
            agents = lambda: images(instance, "initContainers") + images(single, "initContainers")
            until("all members have the new agent", lambda: agents() == [image] * 4, 600, 2)
            wait_until_settled()
        alarms = [one["message"] for one in conditions if one["reason"] == "Degraded" or ALARMS.search(one["message"])]
        assert not alarms, "\n".join(dict.fromkeys(alarms))
        for each in (instance, single):
            assert not ALARMS.search(events := cetcd("events", each)), events

        for node in NODES:
            drain(node, instance, writer)
        assert images(instance) == [f"localhost/etcd:{FORMER_VERSION}"] * 3

        etcd.edit("orders", version=CHART_VERSIONS[0])
        wait_until_running()
        assert images(instance) == [f"localhost/etcd:{CHART_VERSIONS[0]}"] * 3
        writer.wait_for(20)

    writer.nothing_lost()
    print(f"{len(writer.times)} writes, {len(writer.failures)} failed, longest gap {writer.longest_gap(began, time.monotonic()):.1f} s")
    archive = lambda verb: json.loads(cetcd("archive", verb, instance, "-o", "json"))
    until("every write is archived", lambda: archive("status")["LatestRevision"] >= writer.revision, 120, 2)
    assert archive("verify")["Problems"] == []
