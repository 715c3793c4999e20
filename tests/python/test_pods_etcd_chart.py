"""The chart `etcd` under a parent that was written for Bitnami's chart, and the example for cert-manager."""

import os
import re
import subprocess

import pytest
from support.bed import needs_bed
from support.charts import ETCD_CHART, IMAGE, OLD_CHART, OLD_PASSWORD, helm, parent_of, printed_commands
from support.etcd import etcdctl, write_credentials
from support.kubectl import CHART, Kubectl
from support.lines import CHART_VERSIONS
from support.resources import Resources
from support.server import ROOT, VERSIONS, free_port
from support.user_ca import Certificate
from support.waiting import until

pytestmark = needs_bed
VERSION = CHART_VERSIONS[-1]
service, shop, members = Kubectl("cetcd"), Resources("shop"), Resources("etcd")


@pytest.fixture(scope="module", autouse=True)
def installed():
    shop("create", "namespace", "shop")
    try:
        shop("apply", "--server-side", "--force-conflicts", "-f", CHART / "crds")
        helm(service, "install", "cetcd", CHART, {"resourceNamespaces": ["shop"]}, "--create-namespace", "--wait")
        yield
    finally:
        print(shop("get", "pods,etcdinstances", "-A", "-o", "wide"))
        service.run("helm", "uninstall", "cetcd", "-n", "cetcd", "--ignore-not-found")
        service("delete", "namespace", "cetcd", "etcd", "shop", "--ignore-not-found")


def values(has_password, **etcd):
    return {"image": IMAGE, "etcd": {"auth": {"rbac": {"create": has_password}}, **etcd}}


def keys(endpoint, *login):
    return etcdctl(VERSION, endpoint, None, *login, "get", "/gateway/", "--prefix", "--keys-only").stdout.split()


def is_open(endpoint):
    return etcdctl(VERSION, endpoint, None, "get", "/gateway/1", check=False).returncode == 0


@pytest.mark.parametrize("has_password", [False, True])
def test_a_parent_reaches_its_etcd_and_uninstalling_keeps_the_key(has_password, tmp_path):
    release = "closed" if has_password else "open"
    # The parent's hook writes the key, by the Service's name.
    helm(shop, "install", release, parent_of(ETCD_CHART, tmp_path / "parent"), values(has_password), "--wait")
    endpoint = shop.status(f"{release}-etcd")["endpoint"]
    login = [f"--user=root:{shop.secret(f'{release}-etcd')['etcd-root-password']}"] if has_password else []

    shop.run("helm", "uninstall", release, "-n", "shop", "--wait")
    assert keys(endpoint, *login) == ["/gateway/1"]
    assert is_open(endpoint) != has_password


def test_a_swap_is_refused_and_its_steps_keep_the_keys_and_the_name(tmp_path):
    old, new = parent_of(OLD_CHART, tmp_path / "old"), parent_of(ETCD_CHART, tmp_path / "new")
    helm(shop, "install", "gw", old, values(True, memberImage=IMAGE), "--wait")
    for words in (["user", "add", f"root:{OLD_PASSWORD}"], ["user", "grant-role", "root", "root"], ["auth", "enable"]):
        shop("exec", "gw-etcd-0", "--", "etcdctl", *words)
    uid = lambda kind, name: shop.get(kind, name)["metadata"]["uid"]
    pod, claim = uid("pod", "gw-etcd-0"), uid("pvc", "data-gw-etcd-0")

    refusal = helm(shop, "upgrade", "gw", new, values(True), "--wait", code=1)
    assert uid("pod", "gw-etcd-0") == pod and not shop.get("etcdinstance", "gw-etcd")

    forward, *steps = printed_commands(refusal.replace("23790", str(free_port())))
    flag = re.search(r"Repeat this Helm command with (--set \S+),", refusal)[1]
    script = "\n".join(["set -eo pipefail", f'cd "{tmp_path}"', *steps, f"echo {flag}"])
    with subprocess.Popen(forward.split(), stdout=subprocess.PIPE, text=True) as forwarding:
        try:
            assert "Forwarding from" in forwarding.stdout.readline()
            printed = shop.run("env", f"PATH={VERSIONS / VERSION}:{os.environ['PATH']}", "bash", "-c", script)
        finally:
            forwarding.terminate()
    helm(shop, "upgrade", "gw", new, values(True), "--wait", *printed.splitlines()[-1].split())

    # The hook has written the second key under the old name, with the password in the old Secret.
    endpoint = shop.status("gw-etcd")["endpoint"]
    assert keys(endpoint, f"--user=root:{OLD_PASSWORD}") == ["/gateway/1", "/gateway/2"] and not is_open(endpoint)
    assert shop.get("service", "gw-etcd")["spec"]["type"] == "ExternalName" and not shop.get("statefulset", "gw-etcd")
    assert uid("pvc", "data-gw-etcd-0") == claim
    # The old claim is no obstacle once the resource has its instance.
    helm(shop, "upgrade", "gw", new, values(True), "--dry-run=server")


def test_a_ca_that_is_renewed_with_a_new_key_is_rotated_with_an_overlap(tmp_path):
    """openssl stands in for cert-manager, which keeps the CA's subject."""

    def issue(name):
        ca = Certificate(tmp_path / name, subject="/CN=ledger CA")
        members.put_secret("ledger-ca", {file: (ca.folder / file).read_text() for file in ("tls.crt", "tls.key", "ca.crt")})
        return ca

    def connection(name):
        secret = members.secret("ledger-connection")
        return write_credentials({"CACert": secret["ca.crt"], "Cert": secret["tls.crt"], "Key": secret["tls.key"]}, tmp_path / name)

    def is_issued_by(ca):
        verify = ["openssl", "verify", "-CAfile", ca.folder / "ca.crt", connection("current") / "client.pem"]
        return subprocess.run(verify, capture_output=True, check=False).returncode == 0

    first = issue("first")
    resource = (ROOT / "deploy/examples/cert-manager-ca.yaml").read_text().split("---\n")[-1]
    members("apply", "-f", "-", stdin=f"{resource}  size: 1\n")
    members.condition("ledger", "Running", patience=180)
    endpoint, before = members.status("ledger")["endpoint"], connection("before")
    reads = lambda files: "kept" in etcdctl(VERSION, endpoint, files, "get", "key", check=False).stdout
    until("the key is written", lambda: etcdctl(VERSION, endpoint, before, "put", "key", "kept", check=False).returncode == 0, 60)
    assert is_issued_by(first)

    second = issue("second")
    until("the Secret has a certificate of the new key", lambda: is_issued_by(second), 180, 1)
    after = connection("after")
    until("old and new clients are served", lambda: reads(before) and reads(after), 120, 1)

    members.edit("ledger", tls={"overlapSeconds": 0})
    until("only new clients are served", lambda: reads(after) and not reads(before) and reads(after), 180, 1)
