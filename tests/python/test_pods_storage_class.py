"""Changes the storage class of running members while a client writes, and sizes the disk of jobs."""

import json
import os
import signal
from pathlib import Path

import pytest
from support.bed import kubectl, made, needs_bed
from support.changes import SteadyWriter, tasks_of, until_idle
from support.clients import Sdk
from support.command import cetcd
from support.life import VPC
from support.members import health
from support.waiting import until

pytestmark = needs_bed
FAST = "disk-fast"
STATE = Path(os.environ.get("BED_STATE") or Path(os.environ.get("TMPDIR", "/tmp"), "cetcd-bed"))


@pytest.fixture(autouse=True)
def fast_class():
    fields = {"metadata": {"name": FAST}, "provisioner": "disk", "volumeBindingMode": "WaitForFirstConsumer"}
    kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", **fields}))
    yield
    kubectl("delete", "storageclass", FAST)


def classes(instance):
    return {name: claim["spec"]["storageClassName"] for name, claim in kubectl.of(instance, "pvc").items()}


def settle_on(server, instance, expected):
    until_idle(Sdk(server), instance, 400)
    until(f"the claims have {expected}", lambda: sorted(classes(instance).values()) == expected, 60, 0.5)


def cancel(server, instance):
    (task,) = tasks_of(Sdk(server), instance, "process")
    Sdk(server).extension("CancelEtcdTask", {"TaskID": task["TaskID"]})


def reconfigure(server, old, new):
    server.stop()
    server.config.write_text(server.config.read_text().replace(old, new))
    server.start()


def test_one_member_moves_only_on_request_and_after_a_trial(pod_server, version, tmp_path):
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 1)
    before = classes(instance)
    with SteadyWriter([endpoint], certificates, pause=0.05) as writer:
        reconfigure(pod_server, f'id = "{VPC}"', f'id = "{VPC}", storage_class = "{FAST}"')
        cetcd(pod_server, "settings", instance, "--no-wait", "--storage-class", "no-such-class")
        reason = lambda: health(Sdk(pod_server), instance)["Reconciled"].get("Reason") or ""
        until("the failed trial is reported", lambda: "the members keep their volumes" in reason(), 90, 1)
        assert classes(instance) == before

        # The network's new class moves nothing either.
        cancel(pod_server, instance)
        until_idle(Sdk(pod_server), instance)
        assert classes(instance) == before == {f"{instance}-0": "disk"}

        cetcd(pod_server, "settings", instance, "--no-wait", "--storage-class", FAST)
        settle_on(pod_server, instance, [FAST])
        writer.wait_for(20)
    writer.nothing_lost()


def test_three_members_move_back_after_a_cancel_and_then_move(pod_server, version, tmp_path):
    instance, endpoint, certificates = made(pod_server, version, tmp_path, 3)
    with SteadyWriter([endpoint], certificates, pause=0.05) as writer:
        cetcd(pod_server, "settings", instance, "--no-wait", "--storage-class", FAST)
        until("the first member has left its volume", lambda: f"{instance}-0" not in classes(instance), 240, 0.5)
        cancel(pod_server, instance)
        assert {"disk", FAST} == set(classes(instance).values())
        settle_on(pod_server, instance, ["disk"] * 3)
        assert f"{instance}-2" in classes(instance)
        writer.wait_for(20)

        cetcd(pod_server, "settings", instance, "--no-wait", "--storage-class", FAST)
        settle_on(pod_server, instance, [FAST] * 3)
        writer.wait_for(20)
    writer.nothing_lost()
    print(f"{len(writer.times)} writes, {len(writer.failures)} failed")


def test_a_restore_test_gets_the_chosen_disk_space(pod_server, version, tmp_path):
    def pod_of_a_restore_test(name):
        process, events = kubectl.stream("pods", "-l", f"cetcd/instance={instance}")
        with process:
            try:
                next(events)
                cetcd(pod_server, "snapshot", "create", instance, name)
                cetcd(pod_server, "snapshot", "test", instance, name)
                return next(event["object"]["spec"] for event in events if event["object"]["metadata"]["name"] == f"{instance}-test")
            finally:
                process.kill()

    reconfigure(pod_server, "[kubernetes]", '[kubernetes]\njob_storage = "2Gi"')
    instance, _, _ = made(pod_server, version, tmp_path, 1)
    resources = pod_of_a_restore_test("on-the-node")["containers"][0]["resources"]
    assert (resources["requests"]["ephemeral-storage"], resources["limits"]["ephemeral-storage"]) == ("2Gi", "2Gi")
    until("the test's pod is gone", lambda: not kubectl.get("pod", f"{instance}-test"), 60)

    reconfigure(pod_server, "[kubernetes]", f'[kubernetes]\njob_storage_class = "{FAST}"')
    (data,) = [volume for volume in pod_of_a_restore_test("on-a-volume")["volumes"] if volume["name"] == "data"]
    claim = data["ephemeral"]["volumeClaimTemplate"]["spec"]
    assert (claim["storageClassName"], claim["resources"]["requests"]) == (FAST, {"storage": "2Gi"})


def test_an_eviction_for_disk_space_names_its_cause(pod_server, version, tmp_path):
    instance, _, _ = made(pod_server, version, tmp_path, 1)
    cetcd(pod_server, "snapshot", "create", instance, "monday")
    cetcd(pod_server, "snapshot", "test", instance, "monday")
    until("the first test's pod is gone", lambda: not kubectl.get("pod", f"{instance}-test"), 60)
    reconfigure(pod_server, "[kubernetes]", '[kubernetes]\njob_storage = "64Mi"')

    Sdk(pod_server).extension("VerifyEtcdSnapshot", {"InstanceId": instance, "SnapshotName": "monday"})
    until("the test has its pod", lambda: kubectl.get("pod", f"{instance}-test"), 60, 0.01)
    # The kubelet measures volumes once a minute, and the test of a small database would end before that.
    pod_server.process.send_signal(signal.SIGSTOP)
    try:
        uid = kubectl.get("pod", f"{instance}-test")["metadata"]["uid"]
        (data,) = until("the volume exists", lambda: list(STATE.glob(f"node*/kubelet/pods/{uid}/volumes/*empty-dir/data")), 60)
        (data / "ballast").write_bytes(bytes(65 << 20))
        until("the pod is evicted", lambda: kubectl.get("pod", f"{instance}-test")["status"]["phase"] in ("Succeeded", "Failed"), 170, 1)
    finally:
        pod_server.process.send_signal(signal.SIGCONT)

    shown = lambda: json.dumps(Sdk(pod_server).extension("DescribeEtcdBackups", {"InstanceId": instance}))
    message = until("the cause is named", lambda: "`jobs.storage`" in (text := shown()) and text, 60)
    assert "64Mi" in message
