"""Deleted claims, recreated Services and volumes that cannot grow, with members that run."""

import json
import subprocess

import pytest
from support.bed import kubectl, made, members, needs_bed
from support.changes import SteadyWriter, tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd, environment_of
from support.deletions import blocked_storage, deleted
from support.etcd import Client
from support.life import described, refused
from support.members import health, listed, problems
from support.server import BINARY
from support.waiting import until
from test_backups import backups

pytestmark = needs_bed


def failing(api, instance, kind):
    condition = health(api, instance).get(kind)
    return condition and not condition["Holds"] and condition["Reason"]


def until_moved(api, instance, size, former):
    def has_moved():
        pods = members(instance).keys()
        return len(pods) == size and not pods & former and described(api, instance)["Status"] == "running"

    until("every member has a new claim", has_moved, 240, 1)


def test_the_only_member_is_backed_up_and_moved_off_its_deleted_claim(pod_server, version, tmp_path):
    api = Sdk(pod_server)
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 1)
    pod = f"{instance}-0"
    with SteadyWriter([endpoint], certificates) as writer:
        kubectl("delete", "configmap", instance, "--cascade=foreground")
        until("the anchor is back", lambda: kubectl.get("configmap", instance))
        cetcd(pod_server, "pause", instance)
        kubectl("delete", "pvc", pod, "--wait=false")
        until("the pause is named as the obstacle", lambda: "cetcd resume" in (failing(api, instance, "ClaimsKept") or ""))
        assert described(api, instance)["Status"] == "abnormal"
        until(
            "the backup is stored",
            lambda: any(one["State"] == "done" and "emergency-" in json.dumps(one) for one in backups(api, instance)),
            60,
        )
        until("a budget exists", lambda: kubectl.get("pdb", f"{instance}-member"))
        assert "disruption budget" in kubectl(
            "drain",
            members(instance)[pod],
            "--delete-emptydir-data",
            "--dry-run=server",
            "--timeout=3s",
            f"--pod-selector=cetcd/instance={instance},cetcd/role=member",
            code=1,
        )
        # A control plane that has just started has not heard from the agent yet.
        pod_server.stop()
        pod_server.start()
        cetcd(pod_server, "resume", instance)
        api.extension("RestartEtcdMembers", {"InstanceId": instance})
        until_moved(api, instance, 1, {pod})
        writer.wait_for(20)
    writer.nothing_lost()
    until("the old claim is gone", lambda: not kubectl.get("pvc", pod), 60)
    assert not failing(api, instance, "ClaimsKept")


def test_three_members_survive_losing_all_claims_and_then_all_addresses(pod_server, version, tmp_path):
    api = Sdk(pod_server)
    instance, endpoint, certificates = made(pod_server, version, tmp_path)
    with SteadyWriter([endpoint], certificates) as writer:
        former = members(instance).keys()
        kubectl("delete", "pvc", *former, "--wait=false")
        until_moved(api, instance, 3, former)
        writer.wait_for(20)
    writer.nothing_lost()
    with Client(endpoint, certificates) as client:
        written = client.prefix("steady/")

    # As after a restore of the namespace: new pods and Services, and other Services have the old addresses.
    pod_server.stop()
    services = kubectl.of(instance, "services")
    kubectl("delete", "services,pods", "-l", f"cetcd/instance={instance}")
    squatters = [f"squatter-{number}" for number in range(len(services))]
    try:
        for squatter, service in zip(squatters, services.values(), strict=True):
            kubectl("create", "service", "clusterip", squatter, "--tcp=80", f"--clusterip={service['spec']['clusterIP']}")
        pod_server.start()
        until("the endpoint has a new address", lambda: described(api, instance)["Endpoint"] != endpoint, 60)
        moved = described(api, instance)["Endpoint"]
        assert moved == f"https://{kubectl.get('service', instance)['spec']['clusterIP']}:2379"
        with Client(moved, certificates) as client:
            until("it serves there", lambda: client.answers(1), 180)
        until(
            "it is healthy",
            lambda: described(api, instance)["Status"] == "running" and problems(api, instance) <= {"QuarantineSettled"},
            180,
        )
        with Client(moved, certificates) as client:
            assert client.prefix("steady/") == written
        assert len(listed(version, moved, certificates)) == 3
    finally:
        kubectl("delete", "service", *squatters, "--ignore-not-found")


@pytest.fixture
def without_expansion():
    kubectl.patch("storageclass", "disk", {"allowVolumeExpansion": False})
    yield
    kubectl.patch("storageclass", "disk", {"allowVolumeExpansion": True})


def test_a_refused_expansion_blocks_nothing_and_can_be_undone(pod_server, version, tmp_path, without_expansion):
    api = Sdk(pod_server)
    instance, _, _ = made(pod_server, version, tmp_path, 1)

    def ask(size):
        api.extension("ModifyEtcdSettings", {"InstanceId": instance, "DiskSize": size})
        until_idle(api, instance, 30)

    ask(30)
    assert len(tasks_of(api, instance, "failed")) == 1
    assert "back to 20 GB" in failing(api, instance, "VolumesExpanded")
    api.extension("RestartEtcdMembers", {"InstanceId": instance})
    until_idle(api, instance)
    ask(20)
    assert not failing(api, instance, "VolumesExpanded")
    ask(30)
    kubectl.patch("storageclass", "disk", {"allowVolumeExpansion": True})
    until("the volume grows by itself", lambda: kubectl.get("pvc", f"{instance}-0")["status"]["capacity"] == {"storage": "30G"}, 90)
    until("the condition clears", lambda: not failing(api, instance, "VolumesExpanded"))
    assert "cannot shrink" in str(refused("OperationDenied", lambda: ask(20)))


def test_printed_steps_load_the_data_that_a_deletion_quarantined(pod_server, version, tmp_path):
    instance, *_ = made(pod_server, version, tmp_path, 1)
    cetcd(pod_server, "snapshot", "create", instance, "earlier")
    cetcd(pod_server, "kv", "put", instance, "late", "only on the volume")
    with blocked_storage(pod_server, instance):
        cetcd(pod_server, "delete", instance)

    assert "--accept-loss" in cetcd(pod_server, "restore", instance, "--at=latest", "--new=stale", code=3)
    kept = deleted(pod_server, instance)
    assert kubectl.get("pvc", kept["QuarantinedIn"].split("/")[1])
    for step in kept["QuarantineSteps"]:
        command = step.replace("cetcd import", f"{BINARY} import --yes --size=1").replace("NAME", "again")
        subprocess.run(command, shell=True, check=True, cwd=tmp_path, env=environment_of(pod_server))
    assert cetcd(pod_server, "kv", "get", "again", "late") == "only on the volume"
    cetcd(pod_server, "snapshot", "delete", instance, "--all")
