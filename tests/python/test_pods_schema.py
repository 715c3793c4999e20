"""Edits every field of an `EtcdInstance` while clients write, in a namespace with rules and slow pods."""

import base64
import contextlib
import json
import os
import subprocess
import threading
import time

import pytest
from support import archive, processes
from support.bed import CONTROL, bed, needs_bed
from support.changes import SteadyWriter, tasks_of, window_in
from support.clients import Sdk
from support.etcd import Client, write_credentials
from support.life import SUBNETS
from support.pod_watch import PodWatch
from support.schema_rows import BASE, BOOTSTRAPS, EDITS, IMMUTABLE, NAME, RESTORES, TOLERATION, edited
from support.server import BINARY, ROOT, installed_versions
from support.strict_namespace import DEFAULT_LIMITS, apply, limit_containers, strict, strict_service
from support.user_ca import Certificate, ca_of
from support.waiting import until

pytestmark = needs_bed
ETCD_DEFAULTS = {"max-request-bytes": "1572864", "max-txn-ops": "128", "heartbeat-interval": "100", "election-timeout": "1000"}


def wait_until_ready():
    """kubectl accepts only a condition of the current generation, and returns as soon as it sees one."""
    try:
        strict("wait", "--for=condition=Ready", f"etcdinstance/{NAME}", "--timeout=290s")
    except AssertionError as error:
        raise AssertionError(f"{error}: {strict.status(NAME)}") from None


class Orders:
    """The resource, its pods, and a folder that follows its connection Secret as a mounted one does."""

    def __init__(self, server, storage, spec, cas, folder):
        self.server, self.storage, self.api, self.base, self.cas = server, storage, Sdk(server), spec, cas
        self.folder, self.certificates = folder, folder / "credentials"
        strict.apply("EtcdInstance", NAME, spec)
        wait_until_ready()
        self.spec = spec
        self.id, self.endpoint = (strict.status(NAME)[field] for field in ("instanceId", "endpoint"))
        self.watch = PodWatch(self.id)

    def follow_secret(self, events):
        for event in events:
            if event["type"] != "DELETED":
                data = {name: base64.b64decode(text).decode() for name, text in event["object"]["data"].items()}
                files = self.folder / event["object"]["metadata"]["resourceVersion"]
                write_credentials({"CACert": data["ca.crt"], "Cert": data["tls.crt"], "Key": data["tls.key"]}, files)
                (self.folder / "next").symlink_to(files)
                (self.folder / "next").replace(self.certificates)

    def members(self):
        return list(strict.of(self.id, "pods", "cetcd/role=member").values())

    def etcd(self, pod):
        name = f"{self.id}-etcd-{pod['metadata']['labels']['cetcd/ordinal']}"
        (process,) = [one for one in processes.holding(f"--name={name}\0") if one.kind == "etcd"]
        return process

    def change_to(self, spec):
        """Waits for Ready, and then checks at once that every field is in effect."""
        self.spec = None
        strict.apply("EtcdInstance", NAME, spec)
        wait_until_ready()
        # The pod of a member that was removed may still be terminating.
        recorded = {one["Name"].replace("-etcd-", "-") for one in self.ask("DescribeEtcdMembers")["Members"]}
        pods = [pod for pod in self.members() if pod["metadata"]["name"] in recorded]
        assert len(pods) == spec["size"]
        claims = strict.of(self.id, "pvc")
        for pod in pods:
            check_pod(pod, spec)
            check_etcd(self.etcd(pod), spec)
            claim = claims[pod["metadata"]["name"]]
            assert claim["spec"]["resources"]["requests"]["storage"] == f"{spec['diskSizeGB']}G"
        zones = {pod["spec"]["nodeSelector"]["topology.kubernetes.io/zone"] for pod in pods}
        assert zones == {f"zone-{SUBNETS.index(subnet) + 1}" for subnet in spec["subnetIds"]}
        self.check_settings(spec)
        self.spec = spec

    def ask(self, action):
        return self.api.extension(action, {"InstanceId": self.id})

    def check_settings(self, spec):
        assert self.ask("DescribeEtcdConfiguration")["MaintenanceWindow"] == spec["maintenanceWindow"]
        (policy,) = self.ask("DescribeEtcdBackups")["Policies"]
        fields = ("BackupInterval", "MaxBackupCount", "KeepHourly", "KeepDaily", "KeepWeekly")
        assert [policy[field] for field in fields] == list(spec["backup"].values())
        found, wanted = self.ask("DescribeEtcdArchive"), spec["archive"]
        assert (found["State"] not in ("disabled", "stopping")) == wanted["enabled"], found
        if wanted["enabled"]:
            assert (found["RetentionDays"], found["MaxSizeMiB"]) == (wanted["retentionDays"], wanted["maxSizeMiB"])
        annotations = strict.get("secret", f"{NAME}-connection")["metadata"]["annotations"]
        assert ("example.com/note" in annotations) == ("connectionSecret" in spec)
        assert ca_of(self.api, self.id)["Fingerprint"] == self.cas[spec["tls"]["caSecret"]].fingerprint()
        assert bool(strict.get("etcdinstance", NAME)["metadata"].get("finalizers")) == (spec["deletionPolicy"] == "Delete")
        with Client(self.endpoint, self.certificates) as client:
            until("the endpoint serves", client.answers)
            # AuthStatus has the field `enabled` only if it is true.
            is_on = b"\x10\x01" in client.channel.unary_unary("/etcdserverpb.Auth/AuthStatus")(b"", timeout=10)[-6:]
        assert is_on == spec["auth"]["enabled"]

    @contextlib.contextmanager
    def under_writes(self, at_least_up=2):
        began = time.monotonic()
        with SteadyWriter([self.endpoint], self.certificates, pause=0.05) as writer:
            yield writer
            writer.wait_for(20)
        writer.nothing_lost()
        print(f"{len(writer.times)} writes, {len(writer.failures)} failed, longest gap {writer.longest_gap(began, time.monotonic()):.1f} s")
        assert len(self.watch.fewest_up(began)) >= at_least_up

    def check_connections(self):
        assert self.watch.refused_by_policy() == []
        assert {port for _, port in self.watch.incoming()} >= {2379, 2380, 2382}
        # The egress that docs/guides/kubernetes.md lists.
        assert self.watch.outgoing() == {("member", "member", 2380), ("member", CONTROL, self.storage.port)}


def reported_resources(pod):
    """The kubelet reports a new container's resources only after its postStart hook, when etcd may already serve."""
    reported = lambda pod: pod["status"]["containerStatuses"][0].get("resources")

    def reported_later():
        later = strict.get("pod", pod["metadata"]["name"])
        assert later["spec"] == pod["spec"] and later["metadata"]["uid"] == pod["metadata"]["uid"]
        return reported(later)

    return reported(pod) or until("the kubelet reports the container's resources", reported_later)


def check_pod(pod, spec):
    metadata, has, wanted = pod["metadata"], pod["spec"], spec["pods"]
    assert "deletionTimestamp" not in metadata
    resources = spec["resources"]
    if "cpu" in resources:
        both = {"cpu": str(resources["cpu"]), "memory": f"{resources['memoryGiB']}Gi"}
        resources = {"requests": both, "limits": both}
    assert reported_resources(pod) == resources
    assert has["containers"][0]["image"].endswith(spec["version"])
    assert metadata["labels"].get("team") == wanted.get("labels", {}).get("team")
    assert metadata["annotations"].get("example.com/note") == wanted.get("annotations", {}).get("example.com/note")
    assert (TOLERATION in has["tolerations"]) == ("tolerations" in wanted)
    assert has["nodeSelector"].get("kubernetes.io/os") == wanted.get("nodeSelector", {}).get("kubernetes.io/os")
    for field in ("affinity", "priorityClassName", "imagePullSecrets"):
        assert has.get(field) == wanted.get(field)


def check_etcd(process, spec):
    tuning = spec["tuning"]
    flags = {
        "max-request-bytes": tuning["maxRequestBytes"],
        "max-txn-ops": tuning["maxTxnOps"],
        "snapshot-count": tuning["snapshotCount"],
        "heartbeat-interval": tuning["heartbeatIntervalMs"],
        "election-timeout": tuning["electionTimeoutMs"],
        "auto-compaction-mode": spec["compaction"]["mode"],
        "auto-compaction-retention": spec["compaction"]["retention"],
    }
    has = {name: process.flag(name) or ETCD_DEFAULTS.get(name) for name in flags}
    assert has == {name: str(value) for name, value in flags.items()}
    assert (process.flag("tls-min-version") == "TLS1.3") == bool(spec["options"])
    assert any("checkpoint" in word.lower() for word in process.argv) == tuning["leaseCheckpoints"]
    assert spec["version"][1:] in subprocess.check_output([f"/proc/{process.pid}/exe", "--version"], text=True)


@pytest.fixture(scope="module")
def orders(version, tmp_path_factory):
    folder = tmp_path_factory.mktemp("strict")
    with contextlib.ExitStack() as stack:
        server, storage = stack.enter_context(strict_service(folder))
        apply("PriorityClass", "strict-test", "scheduling.k8s.io/v1", value=1)
        stack.callback(strict, "delete", "priorityclass", "strict-test")
        strict.put_secret("root", {"first": "a-password"})
        cas = {name: Certificate(folder / name) for name in ("first-ca", "second-ca")}
        for name, ca in cas.items():
            strict.put_secret(name, {file: (ca.folder / file).read_text() for file in ("tls.crt", "tls.key", "ca.crt")})
        orders = Orders(server, storage, {**BASE, "version": version}, cas, folder)
        stack.enter_context(orders.watch)
        process, events = strict.stream("secret", f"{NAME}-connection")
        stack.enter_context(process)
        stack.callback(process.kill)
        threading.Thread(target=orders.follow_secret, args=(events,), daemon=True).start()
        until("the credentials are there", orders.certificates.exists)
        until("the watch sees all members", lambda: any(len(up) == 3 for _, up in orders.watch.samples), 60)
        yield orders


@pytest.fixture
def settled(orders):
    """Keeps a failed test from failing the next one."""
    if orders.spec != orders.base:
        orders.change_to(orders.base)
    yield orders
    print(orders.server.log_tail(20))


@pytest.mark.parametrize("row", EDITS)
def test_an_edit_and_its_reversal_keep_two_members_up(settled, row):
    with settled.under_writes():
        settled.change_to(edited(settled.base, EDITS[row]))
        settled.change_to(settled.base)
    settled.check_connections()


def test_an_upgrade_and_a_downgrade_keep_two_members_up(settled, version):
    later = next(one for one in sorted(installed_versions()) if int(one.split(".")[1]) == int(version.split(".")[1]) + 1)
    with settled.under_writes():
        settled.change_to({**settled.base, "version": later})
        settled.change_to({**settled.base, "downgradeTo": version})
    settled.check_connections()


def test_a_larger_disk_keeps_two_members_up(settled):
    settled.base = {**settled.base, "diskSizeGB": 30}
    with settled.under_writes():
        settled.change_to(settled.base)


def test_ineffective_and_immutable_fields_disturb_nothing(settled):
    tasks = tasks_of(settled.api, settled.id)
    with settled.under_writes(at_least_up=3):
        for field, value in IMMUTABLE.items():
            assert "cannot be changed" in strict.patch("etcdinstance", NAME, {"spec": {field: value}}, code=1)
        for bootstrap, restore in zip(BOOTSTRAPS, RESTORES, strict=True):
            settled.change_to({**settled.base, "bootstrap": bootstrap, "restore": restore})
            strict.condition(NAME, "BootstrapIgnored", type_="BootstrapApplied")
            strict.condition(NAME, "RestoreIgnored", type_="RestoreApplied")
    assert tasks_of(settled.api, settled.id) == tasks


def test_hibernation_stops_all_members_and_keeps_every_write(settled):
    with settled.under_writes(at_least_up=0):
        strict.edit(NAME, hibernate=True)
        strict.condition(NAME, "Hibernated", patience=180)
        # The wake meets pods that are still terminating.
        strict.edit(NAME, hibernate=False)
        settled.change_to(settled.base)


def test_new_images_of_cetcd_and_etcd_keep_two_members_up(settled, version, tmp_path):
    architecture = strict.get("node", "node1")["status"]["nodeInfo"]["architecture"]
    subprocess.run([ROOT / "scripts/image", BINARY, os.devnull, "next", architecture, tmp_path / "next.tar"], check=True)
    bed("images", tmp_path / "next.tar")
    server, mirror = settled.server, f"gcr.io/etcd-development/etcd:{version}"
    images = lambda kind: [pod["spec"][kind][0]["image"] for pod in settled.members()]
    with settled.under_writes():
        server.stop()
        server.settings |= {"CETCD_KUBERNETES_AGENT_IMAGE": "localhost/cetcd:next", "CETCD_MAINTENANCE_WINDOW": window_in(-1)}
        server.start()
        until("all pods have the new agent", lambda: images("initContainers") == ["localhost/cetcd:next"] * 3, 300, 1)
        server.stop()
        server.config.write_text(server.config.read_text().replace(f"localhost/etcd:{version}", mirror))
        server.start()
        # The new image of the same version arrives with the next restart.
        settled.change_to(edited(settled.base, EDITS["snapshot-count"]))
        assert images("containers") == [mirror] * 3


def test_a_restore_to_a_moment_gets_its_memory_or_names_it(settled):
    with Client(settled.endpoint, settled.certificates) as client:
        for number in range(100):
            revision = client.put("large", f"{number:03}" + os.urandom(500_000).hex(), 30)
        archive.archived(settled.server, settled.id, client.put("large", "a mistake"))
    small = {"memory": "128Mi"}
    limit_containers({"default": DEFAULT_LIMITS["default"] | small, "defaultRequest": DEFAULT_LIMITS["defaultRequest"], "max": small})
    try:
        token = strict.recovery(NAME)["restoreToken"]
        strict.edit(NAME, restore={"token": token, "pointInTime": {"revision": revision}, "skipBackup": True})
        failure = until("the restore fails", lambda: "memory" in (text := json.dumps(strict.status(NAME))) and text, 240, 2)
        assert "ran out of memory at its limit of 128Mi" in failure and "LimitRange" in failure
    finally:
        strict("delete", "limitrange", "rules")
        limit_containers(DEFAULT_LIMITS)
    strict.condition(NAME, "Restored", type_="RestoreApplied", patience=400)
    with Client(settled.endpoint, settled.certificates) as client:
        until("the restored cluster serves", client.answers)
        assert client.get("large").startswith("099")
    strict.edit(NAME, restore=None)
    settled.check_connections()


def test_a_single_member_is_ready_only_in_its_new_pod(settled):
    single = {**settled.base, "size": 1, "subnetIds": list(SUBNETS[:1])}
    with settled.under_writes(at_least_up=0):
        settled.change_to(single)
        before = {pod["metadata"]["uid"] for pod in settled.members()}
        settled.change_to(edited(single, EDITS["requests"]))
        assert not before & {pod["metadata"]["uid"] for pod in settled.members()}
