"""The guide "Undo for your Kubernetes cluster", on a plain etcd with kubeadm's TLS flags and encrypted Secrets."""

import json
import re
import shlex

import pytest
from support.apiserver import apiserver
from support.clients import Sdk
from support.command import cetcd, output_of
from support.guides import commands
from support.kubectl import Kubectl
from support.light_bed import needs_light_bed
from support.moments import now
from support.progress import caught_up
from support.server import DEFAULT_ARCHIVE, Server, free_port
from support.shop import CONTROLLERS, CRD, collect_garbage, create, definition, encryption, pods, populate, thing, uids
from support.source import Source
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant, pytest.mark.timeout(900)]

HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]


# Under load, a Deployment's controller can create its ReplicaSet before the undo puts it back.
@pytest.mark.alone
def test_a_namespace_comes_back_on_an_attached_cluster(version, tmp_path):
    settings = {"CETCD_EXTERNAL_ALLOWED_NETWORKS": "127.0.0.0/8", "CETCD_LIMITS_REQUESTS_PER_SECOND": "0"}
    steps = commands("docs/guides/undo.md", "Undo for your Kubernetes cluster")
    attach, status, history, difference, change, undo, one_object, earlier = steps
    with (
        Source(tmp_path / "etcd", version, HOSTS, ports=(free_port(), free_port())) as source,
        Server(settings | DEFAULT_ARCHIVE, remote=False) as server,
    ):
        pki = source.pki.folder
        source.pki.issue("apiserver-etcd-client")
        files = {"cafile": "ca.crt", "certfile": "apiserver-etcd-client.crt", "keyfile": "apiserver-etcd-client.key"}
        flags = [f"--etcd-servers={','.join(source.urls)}", *(f"--etcd-{flag}={pki / name}" for flag, name in files.items())]

        def typed(line):
            line = re.sub(r"https://10\S+", ",".join(source.urls), line).replace("/etc/kubernetes/pki/etcd", str(pki))
            output = output_of(server, *shlex.split(line)[1:])
            print(f"$ {line}\n{output}")
            return output

        def compact():
            revision = json.loads(source.etcdctl("put", "/marker", "1", "-w", "json").stdout)["header"]["revision"]
            # Kubernetes compacts only what is five minutes old.
            caught_up(server, Sdk(server).call("DescribeEtcdInstances", {})["Etcds"][0]["InstanceId"], "archive", revision=revision)
            source.etcdctl("compact", str(revision), "--physical")

        server.start()
        with apiserver(tmp_path, version, "shop", [*flags, encryption(tmp_path)], CONTROLLERS) as (shop, _):
            typed(attach)
            assert "archiving" in typed(status)
            other = Kubectl("default", shop.environment)
            create(other, definition(), thing("Secret", "edited"))
            other("wait", "--for=condition=Established", "crd", CRD)
            populate(shop, tmp_path / "disk")
            create(shop, thing("Deployment", "web", "apps/v1", spec={"selector": {"matchLabels": {"app": "web"}}, "template": pods("web")}))
            until("it has a ReplicaSet", lambda: shop.get("replicasets", "-l", "app=web")["items"], 60)
            before = uids(shop)
            assert "k8s:enc:aescbc" in source.etcdctl("get", "/registry/secrets/shop/secret-0", "-w", "fields").stdout
            shop("delete", "namespace", "shop")
            other("label", "secret", "edited", "later=yes")
            compact()

            (listed,) = re.findall(r"^(\S+) .* deleted namespace shop ", typed(history), re.MULTILINE)
            difference, change = (re.sub(r"shop\S*@\S+", listed, line) for line in (difference, change))
            assert "/registry/namespaces/shop" in typed(difference)
            for line in (undo, change):
                assert re.search(r"Secret +30 to create", typed(f"{line} --dry-run"))
            assert not shop.get("namespace", "shop")
            typed(change)
            collect_garbage(shop)
            assert uids(shop) == before
            assert shop.get("secret", "secret-7")["data"] == {"password": "c2hvcC03"}
            assert other.get("secret", "edited")["metadata"]["labels"] == {"later": "yes"}

            shop("delete", "deployment", "web", "--cascade=foreground")
            typed(one_object)
            shop("delete", "crd", CRD)
            until("the widgets' ConfigMaps are collected", lambda: len(uids(shop, "configmaps")) == 110, 120)
            compact()
            typed(f"cetcd undo prod --object crd/{CRD}")
            collect_garbage(shop)
            assert uids(shop) == before

            cetcd(server, "snapshot", "create", "prod", "nightly")
            shop("delete", "namespace", "shop")
            compact()
            typed(f"{undo} --from-snapshot latest")
            collect_garbage(shop)
            assert uids(shop) == before

            create(shop, thing("ConfigMap", "mode", data={"mode": "good"}))
            compact()
            moment = now()
            compact()
            shop("patch", "configmap", "mode", "-p", '{"data":{"mode":"bad"}}')
            create(shop, thing("ConfigMap", "newer"))
            typed(earlier.replace("10m", moment))
            assert shop.get("configmap", "mode")["data"] == {"mode": "good"}
            assert shop.get("configmap", "newer")
