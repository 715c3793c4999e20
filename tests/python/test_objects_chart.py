"""What the chart renders with and without access to a cluster, and what an upgrade keeps."""

import json
import re
import shutil
import subprocess
import tomllib

import pytest
from support.guides import blocks, commands
from support.kubectl import CHART
from support.light_bed import needs_light_bed
from support.lines import CHART_VERSIONS
from support.prometheus import programs
from support.schema_rows import fields_without_a_row
from support.server import ROOT

pytestmark = [*needs_light_bed, pytest.mark.variant]
OWN_SECRETS = {"masterKeySecret": "key", "tlsSecret": "api"}
ETCD = {"kind": "etcd", "clientSecret": "client", "peerSecret": "peer"}
BUCKET = {"backup": {"url": "s3://backups/cetcd"}}
# Renders the Deployment with init containers, the store and the Job.
EVERY_POD = {**OWN_SECRETS, **BUCKET, "store": {**ETCD, "migrateFrom": "sqlite", "recover": "first"}}
OPTIONS = {
    "tolerations": [{"key": "dedicated", "operator": "Exists"}],
    "nodeSelector": {"pool": "infra"},
    "priorityClassName": "critical",
    "affinity": {
        "nodeAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [
                {"weight": 1, "preference": {"matchExpressions": [{"key": "fast", "operator": "Exists"}]}}
            ]
        }
    },
    "imagePullSecrets": [{"name": "registry"}],
}
# The defaults of the first release, which `helm upgrade --reuse-values` uses in place of today's.
FIRST_DEFAULTS = {
    "registry": "localhost",
    "image": "",
    "etcd": {"versions": ["v3.5.30", "v3.6.17"], "images": {}},
    "networks": [
        {
            "id": "vpc-abcd1234",
            "namespace": "etcd",
            "storageClass": "",
            "endpoint": "service",
            "subnets": [{"id": "subnet-abcd1234", "zone": 1}],
        }
    ],
    "createNamespaces": True,
    "replaceAfter": "5m",
    "readNodes": True,
    "customResources": True,
    "labelledClients": False,
    "protectMembers": False,
    "store": {
        "kind": "sqlite",
        "replicas": 3,
        "url": "",
        "tlsSecret": "",
        "version": "v3.6.17",
        "joining": False,
        "size": "10Gi",
        "storageClass": "",
    },
    "backup": {"url": "", "secret": ""},
    "masterKeySecret": "",
    "tlsSecret": "",
    "settings": "",
    "resources": {"requests": {"cpu": "100m", "memory": "256Mi"}},
    "monitoring": {"enabled": False, "namespace": "monitoring"},
}


def render(kube, values, *flags, chart=CHART, code=0):
    return kube.run(
        "helm",
        "template",
        "other",
        chart,
        "-n",
        "default",
        "--set=createNamespaces=false",
        "-f",
        "-",
        *flags,
        stdin=json.dumps(values),
        code=code,
    )


def objects(kube, rendered, *kinds):
    text = kube("annotate", "--local", "--namespace=", "-f", "-", "unused-", "-o", "json", stdin=rendered)
    found = json.loads("[" + text.replace("\n}\n{", "\n},\n{") + "]")
    return [one for part in found for one in part.get("items", [part]) if one["kind"] in kinds]


def pods(kube, rendered):
    return {one["kind"]: one["spec"]["template"] for one in objects(kube, rendered, "Deployment", "StatefulSet", "Job")}


def access_modes(kube, rendered):
    claims = objects(kube, rendered, "PersistentVolumeClaim", "StatefulSet")
    return {mode for one in claims for mode in one["spec"].get("volumeClaimTemplates", [one])[0]["spec"]["accessModes"]}


@pytest.mark.parametrize(
    ("values", "missing"),
    [
        ({}, ["masterKeySecret", "tlsSecret"]),
        ({"masterKeySecret": "key"}, ["tlsSecret"]),
        ({**OWN_SECRETS, **BUCKET, "store": {"kind": "etcd"}}, ["store.clientSecret", "store.peerSecret"]),
        ({**OWN_SECRETS, "store": {"migrateFrom": "etcd", "clientSecret": "client"}}, ["store.peerSecret"]),
    ],
)
def test_rendering_without_a_cluster_names_the_missing_secrets(kube, values, missing):
    assert re.findall(r"^  ([\w.]+): ", render(kube, values, code=1), re.MULTILINE) == missing


@pytest.mark.parametrize("values", [OWN_SECRETS, EVERY_POD, {**OWN_SECRETS, **BUCKET, "store": {"kind": "etcd", "url": "etcd://a:2379"}}])
def test_rendering_twice_gives_the_same_output(kube, values):
    rendered = render(kube, values)
    assert rendered == render(kube, values) and not objects(kube, rendered, "Secret")


def test_bucket_secrets_are_mounted_so_that_a_rotation_arrives(kube):
    backup = {"secret": "own", "podSecret": "pods", "serverSideEncryption": "aws:kms", "kmsKeyId": "key", "checksum": False}
    found = pods(kube, render(kube, {**EVERY_POD, "backup": {**BUCKET["backup"], **backup}}))
    for pod in (found[kind]["spec"] for kind in ("Deployment", "Job")):
        secrets = {volume["name"]: volume.get("secret", {}).get("secretName") for volume in pod["volumes"]}
        for container in pod["containers"] + pod.get("initContainers", []):
            variables = {one["name"].removeprefix("CETCD_BACKUP_"): one.get("value") for one in container["env"]}
            mounted = {mount["mountPath"]: secrets[mount["name"]] for mount in container["volumeMounts"] if "subPath" not in mount}
            assert [mounted[variables[name]] for name in ("CREDENTIALS_DIR", "POD_CREDENTIALS_DIR")] == ["own", "pods"]
            assert [variables[name] for name in ("SERVER_SIDE_ENCRYPTION", "KMS_KEY_ID", "CHECKSUM")] == ["aws:kms", "key", "false"]


def test_sign_in_secret_is_mounted_only_if_named(kube):
    assert "sign-in" not in render(kube, OWN_SECRETS)
    pod = pods(kube, render(kube, {**OWN_SECRETS, "signInSecret": "clients"}))["Deployment"]["spec"]
    assert {"name": "sign-in", "mountPath": "/secrets/sign-in"} in pod["containers"][0]["volumeMounts"]
    assert [volume["secret"]["secretName"] for volume in pod["volumes"] if volume["name"] == "sign-in"] == ["clients"]


def test_the_pod_tests_edit_every_field_of_the_resource(kube):
    (crd,) = objects(kube, (CHART / "crds/etcdinstance.yaml").read_text(), "CustomResourceDefinition")
    schema = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    assert fields_without_a_row(schema) == [], "add a row to support/schema_rows.py"
    schema["properties"]["tuning"]["properties"]["new"] = {"type": "integer"}
    assert fields_without_a_row(schema) == [("tuning", "new")]


def test_the_service_account_takes_annotations(kube):
    annotations = {"eks.amazonaws.com/role-arn": "arn:aws:iam::111122223333:role/cetcd", "example.com/regional": True}
    (account,) = objects(kube, render(kube, OWN_SECRETS | {"serviceAccount": {"annotations": annotations}}), "ServiceAccount")
    assert account["metadata"]["annotations"] == annotations | {"example.com/regional": "true"}


def test_quickstart_values_name_an_official_image_for_every_version(kube):
    rendered = render(kube, EVERY_POD, "-f", CHART / "values-quickstart.yaml")
    (settings,) = objects(kube, rendered, "ConfigMap")
    images = tomllib.loads(settings["data"]["cetcd.toml"])["kubernetes"]["images"]
    assert images and images == {version: f"gcr.io/etcd-development/etcd:{version}" for version in images}
    store, service = (pods(kube, rendered)[kind]["spec"]["containers"][0]["image"] for kind in ("StatefulSet", "Deployment"))
    assert store in images.values()
    # The recipes build the image under the name that the chart expects.
    for page in ("README.md", "README.zh-CN.md", "docs/guides/containers.md"):
        assert set(re.findall(r"localhost/cetcd:[\w.]+", (ROOT / page).read_text())) == {service}, page


@pytest.mark.parametrize(
    ("values", "typo"),
    [
        ({"protectMember": True}, "protectMember"),
        ({"store": {"knid": "etcd"}}, "knid"),
        ({"store": {"startEmpty": "true"}}, "startEmpty"),
        ({"members": {"toleration": []}}, "toleration"),
        ({"resources": {"limit": {"cpu": 1}}}, "limit"),
        (
            {"networks": [{"id": "vpc-abcd1234", "namespace": "etcd", "subnets": [{"id": "subnet-abcd1234", "zone": 1, "nodezone": "a"}]}]},
            "nodezone",
        ),
    ],
)
def test_the_schema_refuses_typos(kube, values, typo):
    refusal = render(kube, {**OWN_SECRETS, **values}, code=1)
    assert "schema" in refusal and typo in refusal


def test_the_schema_accepts_options_for_members(kube):
    members = OPTIONS | {"labels": {"team": "a"}, "annotations": {"note": "b"}, "podUser": "platform"}
    network = FIRST_DEFAULTS["networks"][0] | {"members": members, "nodePorts": True}
    assert pods(kube, render(kube, OWN_SECRETS | {"members": members, "networks": [network], "resourceNamespaces": ["shop"]}))


def test_values_of_the_first_release_still_render(kube, tmp_path):
    chart = shutil.copytree(CHART, tmp_path / "cetcd")
    (chart / "values.yaml").write_text(json.dumps(FIRST_DEFAULTS))
    loose = {
        "global": {"team": "a"},
        "labelledClients": "true",
        "monitoring": {"enabled": True},
        **BUCKET,
        "store": ETCD | {"replicas": "2"},
    }
    for values in ({}, loose, EVERY_POD, {"maintenance": True}):
        template = pods(kube, render(kube, OWN_SECRETS | values, chart=chart))["Deployment"]
        assert template["spec"]["securityContext"]["runAsUser"] == 65532


def test_options_and_limits_reach_every_pod_of_the_chart(kube):
    limits = {"limits": {"cpu": "1", "memory": "1Gi"}}
    metadata = {"labels": {"team": "a", "app.kubernetes.io/instance": "ignored"}, "annotations": {"note": "b"}}
    store = {**EVERY_POD["store"], "resources": limits, "pods": {"nodeSelector": {"disk": "ssd"}}}
    rendered = render(kube, {**EVERY_POD, "store": store, "resources": limits, "controlPlane": OPTIONS | metadata})
    kube.run("kubectl", "apply", "--dry-run=server", "-f", "-", stdin=rendered)
    found = pods(kube, rendered)
    assert "--listen=[::]:8379" in found["Deployment"]["spec"]["containers"][0]["args"]
    assert len(found) == 3 and len(found["Deployment"]["spec"]["initContainers"]) == 2
    for kind, pod in found.items():
        assert {name: pod["spec"][name] for name in OPTIONS} == OPTIONS | (store["pods"] if kind == "StatefulSet" else {})
        labels, annotations = pod["metadata"]["labels"], pod["metadata"]["annotations"]
        assert (labels["team"], labels["app.kubernetes.io/instance"], annotations["note"]) == ("a", "other", "b")
        for container in pod["spec"]["containers"] + pod["spec"].get("initContainers", []):
            assert container["resources"]["limits"] == limits["limits"]


@pytest.mark.parametrize(
    ("user", "flags", "expected"),
    [
        ("auto", [], 65532),
        ("auto", ["--api-versions=security.openshift.io/v1"], None),
        ("platform", [], None),
        (1000680000, [], 1000680000),
    ],
)
def test_the_pod_user_follows_the_value_and_the_platform(kube, user, flags, expected):
    found = pods(kube, render(kube, {**EVERY_POD, "controlPlane": {"podUser": user}}, *flags)).values()
    assert {pod["spec"]["securityContext"].get(field) for pod in found for field in ("runAsUser", "runAsGroup", "fsGroup")} == {expected}


def test_new_claims_are_read_write_once_before_kubernetes_1_32(kube, tmp_path):
    # With access to a cluster, Helm ignores --kube-version.
    chart = shutil.copytree(CHART, tmp_path / "cetcd")
    helpers = chart / "templates/_control-plane.tpl"
    helpers.write_text(helpers.read_text().replace("$root.Capabilities.KubeVersion.Version", '"v1.31.4-eks-1"'))
    assert access_modes(kube, render(kube, EVERY_POD, "--dry-run=server", chart=chart)) == {"ReadWriteOnce"}
    assert access_modes(kube, render(kube, EVERY_POD, "--dry-run=server")) == {"ReadWriteOncePod"}
    # Under Argo CD, the claims may exist already.
    assert access_modes(kube, render(kube, EVERY_POD, "--kube-version=1.31.4")) == {"ReadWriteOncePod"}


def test_the_service_sees_the_store_peer_certificates_without_their_key(kube):
    pod = pods(kube, render(kube, EVERY_POD))["Deployment"]["spec"]
    (container,) = pod["containers"]
    (folder,) = (one["value"] for one in container["env"] if one["name"] == "CETCD_CERTIFICATES_STORE_PEER_DIR")
    (name,) = (mount["name"] for mount in container["volumeMounts"] if mount["mountPath"] == folder)
    (secret,) = (volume["secret"] for volume in pod["volumes"] if volume["name"] == name)
    assert (secret["secretName"], [item["key"] for item in secret["items"]]) == ("peer", ["ca.crt", "tls.crt"])


def test_the_documented_commands_renew_the_generated_certificates(kube):
    def secrets():
        found = kube.get("-n", "aged", "secrets", "--field-selector=type!=helm.sh/release.v1")["items"]
        return {secret["metadata"]["name"]: secret["data"] for secret in found}

    kube.run(
        "helm",
        "install",
        "aged",
        CHART,
        "-n",
        "aged",
        "--create-namespace",
        "--set",
        "createNamespaces=false,backup.url=s3://b,store.kind=etcd",
    )
    before = secrets()
    for line in commands("docs/reference/expiry.md"):
        words = re.sub(r"( |instance=)cetcd", r"\1aged", line).replace("deploy/helm/cetcd", str(CHART)).split()
        # kubectl refuses a second restart within one second.
        kube.run(*(["kubectl", "-n", "aged", "get", *words[-2:]] if "restart" in words else words))
    after = secrets()
    assert after.keys() == before.keys()
    assert [name for name in before if before[name] == after[name]] == ["aged-master-key"]


def test_an_upgrade_keeps_secrets_access_modes_and_the_user(kube):
    def helm(verb, values):
        kube.run(
            "helm", verb, "kept", CHART, "-n", "kept", "--create-namespace", "--set", f"createNamespaces=false,backup.url=s3://b,{values}"
        )
        secrets = kube.get("-n", "kept", "secrets", "--field-selector=type!=helm.sh/release.v1")["items"]
        return {secret["metadata"]["name"]: secret["data"] for secret in secrets}

    before = helm("install", "store.kind=etcd,store.migrateFrom=sqlite,store.accessMode=ReadWriteOnce,controlPlane.podUser=4711")
    assert len(before) == 4 and helm("upgrade", "store.kind=etcd,store.migrateFrom=sqlite,resources.requests.cpu=1") == before
    assert helm("upgrade", "store.migrateFrom=etcd") == before
    installed = kube.run("helm", "get", "manifest", "kept", "-n", "kept")
    assert access_modes(kube, installed) == {"ReadWriteOnce"}
    assert {pod["spec"]["securityContext"]["runAsUser"] for pod in pods(kube, installed).values()} == {4711}


def test_new_installation_offers_fixed_versions_and_upgrades_keep_theirs(kube):
    def images(verb, *flags):
        kube.run("helm", verb, "offers", CHART, "-n", "offers", "--create-namespace", "--set=createNamespaces=false", *flags)
        return tomllib.loads(kube.get("-n", "offers", "configmap", "offers")["data"]["cetcd.toml"])["kubernetes"]["images"]

    def number(version):
        return [int(part) for part in version[1:].split(".")]

    def store_image(*flags):
        images("upgrade", "--set=store.kind=etcd,store.migrateFrom=sqlite,backup.url=s3://b", *flags)
        return kube.get("-n", "offers", "statefulset", "offers-store")["spec"]["template"]["spec"]["containers"][0]["image"]

    new = images("install")
    assert list(new) == CHART_VERSIONS
    assert f'image: "{new[CHART_VERSIONS[-1]]}"' in render(kube, EVERY_POD, "--dry-run=server")
    assert f"[{', '.join(new)}]" in (CHART / "values.yaml").read_text()
    for bug in tomllib.loads((ROOT / "deploy/advisories.toml").read_text())["advisory"]:
        assert bug.get("rare") or not any(number(bug["from"]) <= number(version) < number(bug["fixed"]) for version in new), bug
    assert images("upgrade", "--reset-then-reuse-values") == new

    assert all(f"localhost/etcd:{version}" in render(kube, OWN_SECRETS) for version in new), "rendered as Argo CD does"

    earlier = FIRST_DEFAULTS["etcd"]["versions"]
    kube("-n", "offers", "annotate", "--overwrite", "configmap", "offers", f"cetcd/default-versions={','.join(earlier)}")
    assert list(images("upgrade", "--reset-then-reuse-values")) == earlier
    assert images("upgrade", "-f", CHART / "values-quickstart.yaml") == {one: f"gcr.io/etcd-development/etcd:{one}" for one in earlier}
    assert list(images("upgrade", "--set=etcd.versions={v3.7.5}")) == ["v3.7.5"]
    assert store_image() == "localhost/etcd:v3.6.17"
    assert store_image("--set=store.version=v3.7.5") == "localhost/etcd:v3.7.5"


def test_published_chart_pulls_official_images_unless_it_upgrades_another(kube, tmp_path):
    published = shutil.copytree(CHART, tmp_path / "cetcd")
    with (published / "Chart.yaml").open("a") as metadata:
        metadata.write("annotations: {image: example.com/cetcd:1}\n")

    def repositories(verb, release, chart):
        kube.run("helm", verb, release, chart, "-n", release, "--create-namespace", "--set=createNamespaces=false")
        images = tomllib.loads(kube.get("-n", release, "configmap", release)["data"]["cetcd.toml"])["kubernetes"]["images"]
        return {image.rpartition(":")[0] for image in images.values()}

    for verb, chart in (("install", published), ("upgrade", published), ("upgrade", CHART)):
        assert repositories(verb, "pulled", chart) == {"gcr.io/etcd-development/etcd"}

    assert repositories("install", "loaded", CHART) == {"localhost/etcd"}
    kube("-n", "loaded", "annotate", "configmap", "loaded", "cetcd/default-repository-")
    assert repositories("upgrade", "loaded", published) == {"localhost/etcd"}


@pytest.mark.parametrize("page", ["kubernetes.md", "kubernetes.zh-CN.md"])
def test_gitops_values_offer_the_versions_of_a_new_installation(kube, page, tmp_path):
    (values,) = [text for _, text in blocks(f"docs/guides/{page}") if "gitops-values.yaml" in text]
    (tmp_path / "values.yaml").write_text(values)
    rendered = render(kube, {**BUCKET, "store": {"kind": "etcd"}}, "-f", tmp_path / "values.yaml")
    (settings,) = objects(kube, rendered, "ConfigMap")
    images = tomllib.loads(settings["data"]["cetcd.toml"])["kubernetes"]["images"]
    assert images == {version: f"gcr.io/etcd-development/etcd:{version}" for version in CHART_VERSIONS}
    assert pods(kube, rendered)["StatefulSet"]["spec"]["containers"][0]["image"] == images[CHART_VERSIONS[-1]]


def test_an_installation_names_a_missing_default_storage_class(kube):
    def install(*flags, code=0):
        return kube.run(
            "helm", "install", "other", CHART, "-n", "default", "--dry-run=server", "--set=createNamespaces=false", *flags, code=code
        )

    assert "WARNING: Kubernetes has no default storage class" in install()
    gp2 = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "gp2"}, "provisioner": "example.com/disk"}
    kube("create", "-f", "-", stdin=json.dumps(gp2))
    try:
        assert "set store.storageClass, networks[0].storageClass" in install(code=1)
        assert "Make a class the default, or set networks[0].storageClass." in install("--set=store.storageClass=gp2")
        kube("annotate", "storageclass", "gp2", "storageclass.kubernetes.io/is-default-class=true")
        assert "default storage class" not in install()
    finally:
        kube("delete", "storageclass", "gp2")


def test_the_administrator_of_a_namespace_installs_and_upgrades(kube):
    kube("create", "namespace", "team")
    kube("-n", "team", "create", "rolebinding", "owner", "--clusterrole=cluster-admin", "--user=owner")
    values = {
        "createNamespaces": False,
        "readNodes": False,
        "networks": [{"id": "vpc-a", "namespace": "team", "subnets": [{"id": "a", "zone": 1}]}],
    }
    helm = lambda verb, *flags: kube.run(
        "helm", verb, "team", CHART, "-n", "team", "--kube-as-user=owner", "--skip-crds", "-f", "-", *flags, stdin=json.dumps(values)
    )
    assert "unless Kubernetes has a default storage class" in helm("install")

    # This user may manage the chart's ClusterRoles, and still cannot list storage classes.
    kube("create", "clusterrole", "roles", "--verb=*", "--resource=clusterroles,clusterrolebindings")
    kube("create", "clusterrolebinding", "roles", "--clusterrole=roles", "--user=owner")
    assert "has been upgraded" in helm("upgrade", "--set=readNodes=true")


def test_the_proxy_reaches_every_cetcd_container_without_its_password(kube):
    found = pods(kube, render(kube, {**EVERY_POD, "proxy": {"secret": "egress", "noProxy": ["10.0.0.0/8"]}}))
    for kind in ("Deployment", "Job"):
        for container in found[kind]["spec"].get("initContainers", []) + found[kind]["spec"]["containers"]:
            variables = {one["name"]: one for one in container["env"]}
            assert variables["https_proxy"]["valueFrom"] == {"secretKeyRef": {"name": "egress", "key": "url"}}
            assert {".svc", "169.254.0.0/16", "10.0.0.0/8"} <= set(variables["no_proxy"]["value"].split(","))
    assert "proxy" not in json.dumps(found["StatefulSet"])

    assert 'https_proxy, value: "http://proxy.example:3128"' in render(kube, {**OWN_SECRETS, "proxy": {"url": "http://proxy.example:3128"}})
    refusal = render(kube, {**OWN_SECRETS, "proxy": {"url": "http://user:hunter2@proxy.example"}}, code=1)
    assert "proxy.secret" in refusal and "hunter2" not in refusal


def test_the_notes_warn_if_backups_share_the_claim(kube):
    notes = lambda *flags: kube.run(
        "helm", "install", "other", CHART, "-n", "default", "--dry-run=server", "--set=createNamespaces=false", *flags
    )
    assert "same volume as the metadata store" in notes()
    assert "same volume as the metadata store" not in notes("--set=backup.url=s3://backups/cetcd")


@pytest.mark.parametrize(
    ("alert", "series"),
    [
        ("CetcdControlPlaneDown", {"up": "1x10 stale _x19 1x30"}),
        ("CetcdControlPlaneStale", {"cetcd_leader": "1x10 0x20 1x30"}),
        ("CetcdControlPlaneStale", {"cetcd_store_writable": "1x10 0x20 1x30"}),
        (
            "CetcdControlPlaneStale",
            {"cetcd_controller_reconciliations_total": "0+30x10 300x20 330+30x30", "cetcd_controller_instances": "1x60"},
        ),
    ],
)
def test_control_plane_alerts_fire_and_resolve(kube, tmp_path, alert, series):
    (rule,) = objects(kube, render(kube, {**OWN_SECRETS, "monitoring": {"enabled": True}}), "PrometheusRule")
    (tmp_path / "rules.json").write_text(json.dumps(rule["spec"]))
    firing = f'count(ALERTS{{alertname="{alert}",alertstate="firing"}}) or vector(0)'
    (tmp_path / "tests.json").write_text(
        json.dumps(
            {
                "rule_files": ["rules.json"],
                "tests": [
                    {
                        "interval": "1m",
                        "input_series": [
                            {"series": f'{name}{{job="other",namespace="default"}}', "values": values} for name, values in series.items()
                        ],
                        "promql_expr_test": [
                            {"expr": firing, "eval_time": time, "exp_samples": [{"labels": "{}", "value": value}]}
                            for time, value in (("9m", 0), ("25m", 1), ("40m", 0))
                        ],
                    }
                ],
            }
        )
    )
    done = subprocess.run([f"{programs()}/promtool", "test", "rules", tmp_path / "tests.json"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
