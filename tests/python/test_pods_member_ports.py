"""`etcdctl --cluster` reaches each pod once, and a synced member list outlives the pods."""

import json

import pytest
from support.bed import WITH_PROXY, kubectl, made, needs_bed
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import etcdctl
from support.waiting import until
from test_member_ports import STATUS, advertised, responders

pytestmark = needs_bed


@pytest.mark.parametrize("network", [{}, WITH_PROXY], ids=["service", "proxy"])
def test_each_url_leads_to_its_member_and_outlives_it(pod_server, version, tmp_path, network):
    instance, endpoint, certificates = made(pod_server, version, tmp_path, **network)
    access = (version, endpoint, certificates)
    members = advertised(*access)
    assert len(members) == 3

    def reached():
        return responders(json.loads(etcdctl(*access, *STATUS, check=False).stdout or "[]") or [])

    until("kube-proxy has the ports", lambda: reached() == members, 60, 1)
    # Random backends would be right by chance in one run of 27.
    assert [reached() for _ in range(3)] == [members] * 3

    api = Sdk(pod_server)
    api.extension("ResizeEtcdInstance", {"InstanceId": instance, "Size": 1})
    until_idle(api, instance, 180)
    for url, _ in members:
        etcdctl(version, url, certificates, "put", "key", "value")


@pytest.mark.parametrize("network", [{}, WITH_PROXY], ids=["service", "proxy"])
def test_ctl_selects_members_through_a_load_balancer_or_warns(pod_server, version, tmp_path, network):
    api, size = Sdk(pod_server), 3 if network else 1
    instance, _, _ = made(pod_server, version, tmp_path, size, **network)
    api.extension("EnableEtcdInternet", {"InstanceId": instance, "AllowedNetworks": ["198.18.0.0/24"]})
    until("a load balancer is requested", lambda: kubectl.get("service", f"{instance}-public"))
    kubectl.patch("service", f"{instance}-public", {"status": {"loadBalancer": {"ingress": [{"ip": f"198.18.0.{200 + size}"}]}}})
    until_idle(api, instance, 240)
    for address in ("private", "public"):
        command = ("ctl", instance, "--address", address, "--", *STATUS)
        if network or address == "private":
            ids = [member for _, member in responders(cetcd(pod_server, *command))]
            assert len(ids) == len(set(ids)) == size
        else:
            assert "may repeat or miss members" in output_of(pod_server, *command)
