"""Every way to install cetcd has the defaults of `cetcd serve`, apart from the differences that are listed here."""

import json
import re
import shlex
import tomllib

import pytest
from support.kubectl import CHART
from support.light_bed import needs_light_bed
from support.server import ROOT

pytestmark = [*needs_light_bed, pytest.mark.variant]

DATA_DIR = {"data_dir": "Each installation has its own place for its data."}
DIFFERENCES = {
    "make up": DATA_DIR | {"listen": "It passes the default address, so that CETCD_LISTEN can change it."},
    "package": DATA_DIR | {"etcd_versions_dir": "The service's user has no home directory."},
    "compose": {
        "container_name": "It turns on container mode.",
        "container_client_auth": "The example is for clients without credentials, and says so.",
        "listen": "A published port does not arrive on the loopback address.",
        "internet_name": "Other containers reach etcd by the service's name.",
        "internet_ports": "They expect etcd's usual port.",
        "internet_anonymous": "It follows container.client_auth.",
        "backup_url": "Backups must outlive the data volume.",
        "store_master_key": "So must the key that opens them.",
    },
    "chart": {
        "listen": "A Service does not reach the loopback address.",
        "tls_cert": "The API's certificate is in a Secret.",
        "tls_key": "So is its key.",
        "store_master_key": "The master key must outlive the volume.",
        "master_key": "That is the flag for the same setting.",
        "networks": "Members run as pods.",
        "kubernetes": "These settings exist only for pods.",
    },
}
# Variables for the command line, and flags that name a source of settings.
NO_SETTINGS = {"endpoint", "ca_file", "config"}


def in_toml(text):
    for section, value in tomllib.loads(text).items():
        is_whole = section in ("networks", "kubernetes") or not isinstance(value, dict)
        yield from [section] if is_whole else (f"{section}_{name}" for name in value)


def in_flags(words):
    return {word[2:].split("=")[0].replace("-", "_") for word in words if word.startswith("--")}


def in_variables(names):
    return {name.removeprefix("CETCD_").lower() for name in names if name.startswith("CETCD_")}


def of_make_up():
    script = (ROOT / "scripts/up").read_text()
    assert not re.search(r"(install|cp|>).*cetcd\.toml\"?$|export CETCD_", script, re.MULTILINE)
    (command,) = re.findall(r'"\$cetcd" serve (.*) \\$', script, re.MULTILINE)
    return in_flags(command.split())


def of_package():
    unit = (ROOT / "deploy/systemd/cetcd.service").read_text()
    (command,) = re.findall(r"^ExecStart=(.*)", unit, re.MULTILINE)
    variables = re.findall(r"^Environment=(\w+)", unit, re.MULTILINE)
    return in_flags(shlex.split(command)) | in_variables(variables) | set(in_toml((ROOT / "deploy/deb/cetcd.toml").read_text()))


def of_compose():
    variables = re.findall(r"^ +(CETCD_\w+):", (ROOT / "deploy/compose/compose.yaml").read_text(), re.MULTILINE)
    (implied,) = re.findall(r"toml! \{(.*?)\n        \}", (ROOT / "crates/server/src/settings/container.rs").read_text(), re.DOTALL)
    return in_variables(variables) | set(in_toml(re.sub(r"= .*", "= 0", implied)))


def of_chart(kube):
    secrets = "--set=masterKeySecret=key,tlsSecret=api,createNamespaces=false"
    rendered = kube.run("helm", "template", "other", CHART, "-n", "default", secrets)
    text = kube("annotate", "--local", "--namespace=", "-f", "-", "unused-", "-o", "json", stdin=rendered)
    found = json.loads("[" + text.replace("\n}\n{", "\n},\n{") + "]")
    by_kind = {one["kind"]: one for part in found for one in part.get("items", [part])}

    (container,) = by_kind["Deployment"]["spec"]["template"]["spec"]["containers"]
    variables = in_variables(one["name"] for one in container["env"])
    return in_flags(container["args"]) | variables | set(in_toml(by_kind["ConfigMap"]["data"]["cetcd.toml"]))


def test_installations_differ_only_in_the_listed_settings(kube):
    found = {"make up": of_make_up(), "package": of_package(), "compose": of_compose(), "chart": of_chart(kube)}
    assert {way: names - NO_SETTINGS for way, names in found.items()} == {way: set(reasons) for way, reasons in DIFFERENCES.items()}
