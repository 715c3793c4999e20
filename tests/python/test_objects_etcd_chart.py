"""The chart `etcd` and the value `instance` of the service's chart. No node runs the pods, so instances stay `creating`."""

import json
import re

import pytest
from support.charts import ETCD_CHART, OLD_CHART, OLD_PASSWORD, helm, parent_of, printed_commands
from support.clients import Sdk
from support.guides import commands
from support.kubectl import CHART
from support.life import described, wait_until_gone
from support.light_bed import VERSION, needs_light_bed
from support.lines import CHART_VERSIONS
from support.resources import Resources
from support.waiting import until

pytestmark = [*needs_light_bed, pytest.mark.variant]
OWN_SECRETS = {"masterKeySecret": "key", "tlsSecret": "api"}
PASSWORD = {"enabled": True, "rootPasswordSecret": {"name": "gw-etcd", "key": "etcd-root-password"}}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@pytest.fixture(scope="module")
def kube(kube):
    kube("create", "namespace", "shop")
    kube.run("helm", "upgrade", "cetcd", CHART, "-n", "cetcd", "--reuse-values", "--set", "resourceNamespaces={shop}")
    return kube


@pytest.fixture
def shop(kube):
    shop = Resources("shop", kube.environment)
    yield shop
    for release in shop.run("helm", "list", "-n", "shop", "--short").split():
        shop.run("helm", "uninstall", release, "-n", "shop")
    shop("delete", "etcdinstances,pvc", "--all", "--timeout=90s")


@pytest.fixture
def api(kube_server):
    return Sdk(kube_server)


@pytest.fixture
def parent(tmp_path):
    return parent_of(ETCD_CHART, tmp_path / "parent")


def rendered(shop, chart, values, template="templates/instance.yaml"):
    """The resource, with the defaults of the API server, which also validates it."""
    text = helm(shop, "template", "gw", chart, values, "--show-only", template)
    return json.loads(shop.run("kubectl", "create", "--dry-run=server", "--validate=strict", "-f", "-", "-o", "json", stdin=text))


def spec_under(parent, shop, **etcd):
    return rendered(shop, parent, {"etcd": etcd}, "charts/etcd/templates/instance.yaml")["spec"]


def variables(**values):
    return [{"name": f"ETCD_{name}", "value": value} for name, value in values.items()]


def add_claim(shop, name):
    shop(
        "create",
        "-f",
        "-",
        stdin=json.dumps({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": CLAIM}),
    )


def delete_retained(shop, api, name, instance):
    until("the instance is retained", lambda: ("Warning", "InstanceRetained") in shop.events(name), 60)
    assert described(api, instance)["Status"] == "creating"
    api.extension("DeleteEtcdInstance", {"InstanceId": instance})
    wait_until_gone(api, instance)


def test_by_itself_the_chart_has_the_safe_defaults(shop):
    resource = rendered(shop, ETCD_CHART, {})
    assert resource["metadata"]["name"] == "gw-etcd"
    safe = {"clientAuth": "certificate", "tls": {"enabled": True}, "deletionPolicy": "Retain"}
    assert resource["spec"] == {"version": VERSION, "size": 3, "diskSizeGB": 20, **safe}


def test_a_parent_gets_plain_http_with_or_without_a_password(shop, parent):
    spec = spec_under(parent, shop)
    assert (spec["clientAuth"], spec["tls"], spec["compaction"]) == ("none", {"enabled": False}, {"mode": "periodic", "retention": "1h"})

    spec = spec_under(parent, shop, auth={"rbac": {"create": True, "rootPassword": 123456789}})
    assert (spec["clientAuth"], spec["auth"]) == ("password", PASSWORD)
    own = {"create": True, "existingSecret": "mine", "existingSecretPasswordKey": "word"}
    assert spec_under(parent, shop, auth={"rbac": own})["auth"]["rootPasswordSecret"] == {"name": "mine", "key": "word"}
    assert "etcd.auth.rbac.existingSecret" in helm(shop, "template", "gw", parent, {"etcd": {"auth": {"rbac": {"create": True}}}}, code=1)


def test_users_of_the_guide_are_rendered_and_need_roots_password(shop):
    users = [{"name": "web", "readPrefixes": ["/config/"], "writePrefixes": ["/web/"]}]
    auth = {"rbac": {"existingSecret": "orders-root", "existingSecretPasswordKey": "password"}}
    for listed in (users, [], None):
        assert rendered(shop, ETCD_CHART, {"auth": auth, "instance": {"users": listed}})["spec"].get("users") == listed
    assert "auth.rbac.existingSecret" in helm(shop, "template", "gw", ETCD_CHART, {"instance": {"users": users}}, code=1)


@pytest.mark.parametrize(
    ("values", "fields"),
    [
        ({"persistence": {"size": "8Gi", "storageClass": "fast"}}, {"diskSizeGB": 9, "storageClass": "fast"}),
        ({"image": {"tag": "3.5.21-debian-12-r5"}}, {"version": CHART_VERSIONS[0]}),
        (
            {"autoCompactionMode": "revision", "autoCompactionRetention": 1000000},
            {"compaction": {"mode": "revision", "retention": "1000000"}},
        ),
        ({"autoCompactionRetention": 2}, {"compaction": {"mode": "periodic", "retention": "2h"}}),
        ({"autoCompactionRetention": 0}, {"compaction": {"mode": "disabled"}}),
        (
            {"extraEnvVars": variables(ELECTION_TIMEOUT="2500", LOG_LEVEL="warn")},
            {"tuning": {"electionTimeoutMs": 2500}, "options": {"log-level": "warn"}},
        ),
        (
            {"extraEnvVars": variables(QUOTA_BACKEND_BYTES=str(16 << 30))},
            {"diskSizeGB": 35, "options": {"quota-backend-bytes": str(16 << 30)}},
        ),
        ({"resources": {"limits": {"memory": "1Gi", "ephemeral-storage": "1Gi"}}}, {"resources": {"limits": {"memory": "1Gi"}}}),
        ({"podLabels": {"release": "{{ .Release.Name }}", "shard": 1}}, {"pods": {"labels": {"release": "gw", "shard": "1"}}}),
        ({"auth": {"client": {"secureTransport": True}}}, {"clientAuth": "none", "tls": {"enabled": True}}),
        ({"instance": {"spec": {"size": 5, "backup": {"keepLast": 3}}}}, {"size": 5, "backup": {"keepLast": 3}}),
    ],
)
def test_common_values_become_fields(shop, parent, values, fields):
    spec = spec_under(parent, shop, **values)
    assert {name: spec.get(name) for name in fields} == fields


@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"auth": {"client": {"secureTransport": True, "existingSecret": "certs"}}}, "etcd.auth.client.existingSecret"),
        ({"auth": {"client": {"enableAuthentication": True}}}, "secureTransport"),
        ({"auth": {"rbac": {"allowNoneAuthentication": False}}}, "allowNoneAuthentication"),
        ({"networkPolicy": {"allowExternal": False}}, "labelledClients"),
        ({"persistence": {"existingClaim": "data"}}, "etcd.persistence.existingClaim"),
        ({"persistence": {"size": "much"}}, "such as 8Gi"),
        ({"persistence": {"size": "2Gi"}, "extraEnvVars": variables(QUOTA_BACKEND_BYTES=str(8 << 30))}, "needs 18G"),
        ({"persistentVolumeClaimRetentionPolicy": {"enabled": True, "whenDeleted": "Delete"}}, "would delete its PVCs"),
        ({"startFromSnapshot": {"enabled": True}}, "cetcd import"),
        ({"disasterRecovery": {"enabled": True}}, "backup.url"),
        ({"extraEnvVars": variables(ROOT_PASSWORD="hunter2")}, "ETCD_ROOT_PASSWORD"),
        ({"extraEnvVarsSecret": "settings"}, "etcd.extraEnvVarsSecret"),
        ({"service": {"port": 2479}}, "must be 2379"),
        ({"replicaCount": 2}, "1, 3, 5, 7 or 9"),
        ({"instance": {"id": "orders"}}, "etcd.instance.id"),
        ({"instance": {"spec": {"deletionPolicy": "Delete"}}}, "must be Retain"),
    ],
)
def test_values_that_cannot_be_ignored_are_refused(shop, parent, values, words):
    refusal = helm(shop, "template", "gw", parent, {"etcd": values}, code=1)
    assert words in refusal and "hunter2" not in refusal


def test_the_service_renders_the_resource_only_on_request(shop):
    assert "kind: EtcdInstance" not in helm(shop, "template", "gw", CHART, OWN_SECRETS)
    values = {**OWN_SECRETS, "etcd": {"versions": ["v3.6.9", "v3.6.10"]}, "instance": {"name": "orders"}}
    resource = rendered(shop, CHART, values)
    assert (resource["metadata"]["namespace"], resource["spec"]["version"]) == ("etcd", "v3.6.10")
    assert resource["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
    assert "customResources" in helm(shop, "template", "gw", CHART, {**values, "customResources": False}, code=1)


def test_helm_waits_until_the_resource_is_ready(shop, kube_server):
    assert kube_server.stop() == 0
    try:
        assert "slow-etcd" in helm(shop, "install", "slow", ETCD_CHART, {}, "--wait", "--timeout=3s", code=1)
        assert shop.status("slow-etcd") == {"observedGeneration": -1}

        ready = {"observedGeneration": 1, "conditions": [{"type": "Ready", "status": "True"}]}
        shop.patch("etcdinstance", "slow-etcd", {"status": ready})
        notes = helm(shop, "upgrade", "slow", ETCD_CHART, {}, "--wait", "--timeout=1m")
        shop.run(*re.search(r"kubectl .* wait .*", notes)[0].split())
    finally:
        # This does not need the service either.
        shop.run("helm", "uninstall", "slow", "-n", "shop", "--ignore-not-found", "--wait")
        kube_server.start()


def test_an_upgrade_keeps_the_version_and_uninstalling_keeps_the_instance(shop, api):
    values = {"replicaCount": 1, "auth": {"client": {"secureTransport": False}}}
    helm(shop, "install", "orders", ETCD_CHART, {**values, "image": {"tag": "3.5"}})
    instance, password = shop.instance_id("orders-etcd"), shop.secret("orders-etcd")
    helm(shop, "upgrade", "orders", ETCD_CHART, values)
    assert shop.get("etcdinstance", "orders-etcd")["spec"]["version"] == CHART_VERSIONS[0]
    assert shop.secret("orders-etcd") == password

    shop.run("helm", "uninstall", "orders", "-n", "shop", "--wait")
    delete_retained(shop, api, "orders-etcd", instance)


def test_the_command_of_the_guide_renders(shop):
    (line,) = commands("docs/guides/etcd-chart.md")
    assert "https://orders-etcd.shop.svc:2379" in shop.run(*line.split(), "--dry-run=server")


def test_a_swap_is_refused_while_the_old_data_exists(shop, parent, tmp_path):
    values = {"image": "client", "etcd": {"memberImage": "etcd", "auth": {"rbac": {"create": True}}}}
    helm(shop, "install", "gw", parent_of(OLD_CHART, tmp_path / "old"), values, "--no-hooks")

    def swap(code=0, **instance):
        return helm(shop, "upgrade", "gw", parent, {**values, "etcd": {**values["etcd"], "instance": instance}}, "--no-hooks", code=code)

    assert "The StatefulSet gw-etcd" in swap(code=1)
    add_claim(shop, "data-gw-etcd-0")
    refusal = swap(code=1)
    assert "The PVC data-gw-etcd-0" in refusal and "--set etcd.instance.id=" in refusal and OLD_PASSWORD not in refusal
    steps = "\n".join(printed_commands(refusal))
    assert f"--new gw-etcd --version {VERSION} --size 1 --disk-size 20 --client-auth password --no-tls --password-stdin" in steps
    assert "delete" not in steps

    policy = lambda name: shop.patch("statefulset", "gw-etcd", {"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": name}}})
    policy("Delete")
    assert "would delete its PVCs" in swap(code=1, id="etcd-zzzz9999")
    policy("Retain")
    assert shop.get("statefulset", "gw-etcd") and not shop.get("etcdinstance", "gw-etcd")

    swap(id="etcd-zzzz9999")
    assert shop.get("etcdinstance", "gw-etcd")["metadata"]["annotations"]["cetcd.io/instance-id"] == "etcd-zzzz9999"
    assert shop.secret("gw-etcd") == {"etcd-root-password": OLD_PASSWORD} and shop.get("pvc", "data-gw-etcd-0")


def test_the_controller_refuses_an_empty_start_that_the_chart_could_not_see(shop, parent, api):
    def sync(**instance):
        values = {"etcd": {"instance": instance}}
        text = helm(shop, "template", "gw", parent, values, "--show-only", "charts/etcd/templates/instance.yaml")
        shop("apply", "-f", "-", stdin=text)

    add_claim(shop, "data-gw-etcd-0")
    sync()
    message = shop.condition("gw-etcd", "Refused")
    assert "data-gw-etcd-0" in message and "--client-auth none --no-tls" in message and "cetcd assign ID shop" in message
    assert api.call("DescribeEtcdInstances", {})["TotalCount"] == 0 and not shop.get("service", "gw-etcd")

    sync(startEmpty=True)
    instance = shop.instance_id("gw-etcd")
    shop("delete", "etcdinstance", "gw-etcd")
    delete_retained(shop, api, "gw-etcd", instance)
    assert shop.get("pvc", "data-gw-etcd-0")


def test_a_claim_that_cannot_be_read_is_not_absent(shop, api):
    rules = shop.get("role", "cetcd-cetcd")["rules"]
    shop.patch("role", "cetcd-cetcd", {"rules": [rule for rule in rules if "persistentvolumeclaims" not in rule["resources"]]})
    try:
        shop.apply("EtcdInstance", "orders", {"version": VERSION, "size": 1})
        assert "permission to get PVCs" in shop.condition("orders", "Refused")
        shop("delete", "etcdinstance", "orders")
    finally:
        shop.patch("role", "cetcd-cetcd", {"rules": rules})
    assert api.call("DescribeEtcdInstances", {})["TotalCount"] == 0
