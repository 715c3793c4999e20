"""All that is done to instances, with members as pods."""

import os
import shutil
import subprocess
import time

import pytest
from support.bed import UNPULLABLE, WITH_PROXY, bed, kubectl, made, members, needs_bed, pod_server, volume  # noqa: F401
from support.by_hand import ByHand
from support.changes import SteadyWriter, said, tasks_of, until_idle, window_in
from support.clients import Sdk
from support.command import cetcd
from support.etcd import Client
from support.figures import target
from support.life import credentials_of, described, whole_life
from support.members import health
from support.replicas import url_of
from support.server import BINARY, ROOT, newest_of_each_line
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_backups import one, restored, taken

pytestmark = needs_bed


def test_a_whole_life_by_the_official_sdk(pod_server, version, tmp_path):
    whole_life(Sdk(pod_server), pod_server, version, 3, tmp_path)


@pytest.mark.parametrize(("network", "limit"), [({}, 1.0), (WITH_PROXY, 0.5)], ids=["service", "proxy"])
def test_planned_changes_lose_no_write_and_keep_no_client_waiting(pod_server, tmp_path, network, limit):
    api, (first, *later) = Sdk(pod_server), newest_of_each_line()[-3:]
    instance, endpoint, certificates = made(pod_server, first, tmp_path, 1, **network)
    longest, everything = [], []
    # Behind a plain Service a request that meets a transfer of leadership gets no answer: its deadline is the gap.
    with SteadyWriter([endpoint], certificates, tmp_path, deadline=0.5) as writer:
        for action, params in (
            *(("ResizeEtcdInstance", {"Size": size}) for size in (3, 5, 3)),
            *(("UpgradeEtcdInstance", {"EtcdVersion": version}) for version in later),
            ("RotateEtcdCredentials", {"OverlapSeconds": 3600}),
            ("ModifyEtcdAttribute", {"EnableAuth": True, "Password": "Kubernetes-1"}),
            ("DisableEtcdAuth", {}),
        ):
            begun = time.monotonic()
            api.extension(action, {"InstanceId": instance, **params})
            until_idle(api, instance, 180)
            ended = time.monotonic()
            writer.wait_for(2)
            longest.append(writer.longest_gap(begun, ended))
            everything += writer.gaps(begun, ended)
            print(f"{action} {params}: {ended - begun:.1f} s, longest gap {longest[-1] * 1000:.0f} ms")
    writer.nothing_lost()
    assert {task["LifeState"] for task in tasks_of(api, instance)} == {"done"}
    assert {member["Version"] for member in described(api, instance)["Members"]} == {later[-1]}
    assert kubectl.of(instance, "pvc").keys() == members(instance).keys()
    said(f"{len(writer.failures)} failed tries", longest, everything)
    assert max(longest) <= limit, writer.failures
    if network:
        target("planned changes behind the proxy: longest gap between writes", max(longest), 0.1)


@pytest.mark.parametrize("network", [{}, WITH_PROXY], ids=["service", "proxy"])
def test_a_snapshot_under_load_is_tested_and_restored_in_place_and_elsewhere(pod_server, version, tmp_path, network):
    api = Sdk(pod_server)
    instance, endpoint, certificates = made(pod_server, version, tmp_path, **network)
    with SteadyWriter([endpoint], certificates) as writer:
        before = dict(writer.acknowledged)
        taken(api, instance, "whole")
        until("its restore test has passed", lambda: one(api, instance, "whole")["ProofState"] == "passed", RESTORE_TEST_TIMEOUT)
        with Client(endpoint, certificates) as client:
            client.put("later", "than the snapshot")
        # Once as pods, once as processes.
        elsewhere = {"VpcId": "vpc-other123", "ServiceSubnetId": "subnet-other123", "SubnetIds": ["subnet-other123"]} if network else {}
        twin = restored(api, {"InstanceId": instance, "SnapshotName": "whole", "NewInstance": {"Name": "twin", "Size": 1, **elsewhere}})
        assert not writer.wrong
        restored(api, {"InstanceId": instance, "SnapshotName": "whole"})
        writer.wait_for(2)
        writer.acknowledged, writer.wrong = {}, []
        writer.wait_for(50)
    writer.nothing_lost()
    for each in (instance, twin):
        with Client(described(api, each)["Endpoint"], credentials_of(api, each, tmp_path / each)) as client:
            assert client.get("later") is None and before.keys() <= client.prefix("steady/").keys()


def test_a_pod_gets_resources_in_place_and_its_claim_grows(pod_server, tmp_path):
    api = Sdk(pod_server)
    instance, _, _ = made(pod_server, newest_of_each_line()[-4], tmp_path, 1)
    before = kubectl.get("pod", f"{instance}-0")
    for action, params in (("ModifyEtcdConfiguration", {"InstanceConfig": {"Cpu": 1, "Mem": 2, "Size": 1}}), ("ModifyEtcdSettings", {"DiskSize": 30})):
        api.extension(action, {"InstanceId": instance, **params})
        until_idle(api, instance)
    pod = kubectl.get("pod", f"{instance}-0")
    assert (pod["metadata"]["uid"], pod["spec"]["containers"][0]["resources"]["limits"]) == (before["metadata"]["uid"], {"cpu": "1", "memory": "2Gi"})
    until("the volume has grown", lambda: kubectl.get("pvc", f"{instance}-0")["status"]["capacity"] == {"storage": "30G"})
    assert "became leader" in kubectl("logs", f"{instance}-0")


def test_a_load_balancer_lets_in_only_the_networks_that_are_named(pod_server, version, tmp_path):
    api = Sdk(pod_server)
    instance, _, certificates = made(pod_server, version, tmp_path, 1)

    def answers():
        with Client("https://198.18.0.200:2379", certificates) as client:
            return client.answers(1)

    api.extension("EnableEtcdInternet", {"InstanceId": instance, "AllowedNetworks": ["198.18.0.0/24"]})
    until("a load balancer is asked for", lambda: kubectl.get("service", f"{instance}-public"))
    kubectl.patch("service", f"{instance}-public", {"status": {"loadBalancer": {"ingress": [{"ip": "198.18.0.200"}]}}})
    until_idle(api, instance)
    until("it answers there", answers)
    api.extension("EnableEtcdInternet", {"InstanceId": instance, "AllowedNetworks": ["192.0.2.0/24"]})
    until_idle(api, instance)
    until("it answers no longer", lambda: not answers())
    api.extension("DisableEtcdInternet", {"InstanceId": instance})
    until_idle(api, instance)
    assert not kubectl.get("service", f"{instance}-public")


def test_no_member_is_stopped_for_an_image_that_cannot_be_pulled(pod_server, version, tmp_path):
    api = Sdk(pod_server)
    instance, _, _ = made(pod_server, version, tmp_path, 1)
    api.call("UpgradeEtcdInstance", {"InstanceId": instance, "EtcdVersion": UNPULLABLE})
    until("the cause is shown", lambda: "ImagePull" in health(api, instance)["Reconciled"]["Reason"], 60)
    api.extension("CancelEtcdTask", {"TaskID": tasks_of(api, instance, "process")[0]["TaskID"]})
    until_idle(api, instance)
    assert " stop " not in (volume(f"{instance}-0") / "journal.log").read_text()
    until("no pod tries to pull it", lambda: not kubectl.get("pod", f"{instance}-pull"), 60)


def test_members_and_proxies_get_the_agent_of_a_new_release_while_clients_write(pod_server, version, tmp_path):
    instance, endpoint, certificates = made(pod_server, version, tmp_path, **WITH_PROXY)
    architecture = kubectl.get("node", "node1")["status"]["nodeInfo"]["architecture"]
    subprocess.run([ROOT / "scripts/image", BINARY, os.devnull, "next", architecture, tmp_path / "next.tar"], check=True)
    bed("images", tmp_path / "next.tar")
    pod_server.stop()
    pod_server.settings |= {"CETCD_KUBERNETES_AGENT_IMAGE": "localhost/cetcd:next", "CETCD_MAINTENANCE_WINDOW": window_in(-1)}
    images = lambda: [pod["spec"]["initContainers"][0]["image"] for pod in kubectl.of(instance, "pods", "cetcd/serving=true").values()]
    with SteadyWriter([endpoint], certificates) as writer:
        begun = time.monotonic()
        pod_server.start()
        until("all pods are new", lambda: images() == ["localhost/cetcd:next"] * 5, 120, 1)
    writer.nothing_lost()
    assert writer.longest_gap(begun, time.monotonic()) <= 1, writer.failures


def test_pods_are_taken_over_with_nothing_but_the_master_key_and_the_backups(pod_server, version, tmp_path):
    server, backups = pod_server, {"CETCD_BACKUP_URL": f"file://{tmp_path}/backups"}
    instance, _, _ = made(server, version, tmp_path, 1)
    server.stop()
    server.settings |= backups
    server.start()
    until("the store is copied", lambda: list(tmp_path.glob("backups/control-plane/*/*[0-9]")))
    server.kill()
    key = shutil.move(server.data_dir / "master.key", tmp_path)
    shutil.rmtree(server.data_dir)
    server.data_dir.mkdir(0o700)
    shutil.move(key, server.data_dir)
    assert instance in cetcd(server, "store", "recover", **backups)
    with ByHand(tmp_path / "store", version, 1) as store:
        cetcd(server, "store", "migrate", "--store", url_of(store))
        cetcd(server.start(), "resize", instance, "3")
        assert len(members(instance)) == 3 and " stop " not in (volume(f"{instance}-0") / "journal.log").read_text()
        server.delete_everything()
        server.stop()
