"""`apply` and `diff` name every field of a manifest that differs, and no field that matches."""

import copy
import json
import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.command import cetcd, environment_of, output_of
from support.life import SUBNETS, VPC
from support.prometheus import programs
from support.server import BINARY, NO_RATE_LIMIT, Server, free_port, needs_own_members
from support.user_ca import Certificate

pytestmark = needs_own_members

BACKUP = "AdvancedSettings.BackupSettings"
COMPACTION = "AdvancedSettings.AutoCompactionSettings"
MONITOR = "AdvancedSettings.MonitorSettings"
NEW_PROMETHEUS = {"SubnetId": SUBNETS[0], "DataRetention": 10, "GrafanaUserName": "admin", "GrafanaPassword": "hunter2"}
APPLIED, NOT_APPLIED, NOT_COMPARED, REFUSED = "Differences", "NotApplied", "NotCompared", "refused"


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    port = free_port()
    with Server({**NO_RATE_LIMIT, "CETCD_INTERNET_ADDRESS": "127.255.0.1", "CETCD_INTERNET_PORTS": f"{port}-{port}"}) as started:
        yield started.start()


def edited(document: dict[str, Any], changes: dict[str, Any]) -> dict[str, Any]:
    result = copy.deepcopy(document)
    for path, value in changes.items():
        *parents, last = path.split(".")
        place = result
        for parent in parents:
            place = place.setdefault(parent, {})
        place[last] = value
    return result


def run(server: Server, command: str, document: dict[str, Any]) -> subprocess.CompletedProcess[str]:
    words = [str(BINARY), *command.split(), "-f", "-"]
    return subprocess.run(
        words, input=json.dumps(document), capture_output=True, text=True, timeout=300, check=False, env=environment_of(server)
    )


def accepted_fields(server: Server, path: str = "") -> list[str]:
    """Returns the paths of all fields that a manifest may have, from the refusals of an unknown one."""
    refusal = run(server, "diff", edited({}, {f"{path}unknown": 1})).stderr
    listed = re.search(r"The fields at this level are (.*)", refusal)
    return [leaf for name in listed[1].split(", ") for leaf in accepted_fields(server, f"{path}{name}.")] if listed else [path[:-1]]


def follow_advice(server: Server, document: dict[str, Any], folder: Path | None = None) -> None:
    (found,) = json.loads(run(server, "diff -o json", document).stdout)
    for command in dict.fromkeys(one["Command"] for one in found[NOT_APPLIED]):
        cetcd(server, *(str(folder) if word == "DIR" else word for word in shlex.split(command)[1:]), CETCD_GRAFANA_PASSWORD="hunter2")
    assert "No differences" in run(server, "diff", document).stderr


def test_every_field_is_named_only_if_it_differs(server: Server, version: str, tmp_path: Path) -> None:
    own, other = Certificate(tmp_path / "own"), Certificate(tmp_path / "other")
    # The instance's value, another value, and how that one is reported.
    fields: dict[str, tuple[Any, Any, str]] = {
        "Name": ("walked", "other", APPLIED),
        "VpcId": (VPC, "vpc-other123", REFUSED),
        "ServiceSubnetId": (SUBNETS[0], SUBNETS[1], REFUSED),
        "SubnetIds": (SUBNETS[:1], SUBNETS[:2], APPLIED),
        "EtcdVersion": (version, "v3.0.0", REFUSED),
        "Size": (1, 3, APPLIED),
        "Description": ("a", "", APPLIED),
        "AdvancedSettings.SecuritySettings.Https": (True, False, REFUSED),
        "AdvancedSettings.SecuritySettings.ClientCertAuth": (True, False, REFUSED),
        f"{COMPACTION}.AutoCompactionMode": ("periodic", "revision", APPLIED),
        f"{COMPACTION}.AutoCompactionRetention": ("2", "", APPLIED),
        f"{MONITOR}.ExistedPrometheusInstanceId": ("", "prom-abcd1234", NOT_APPLIED),
        f"{MONITOR}.PrometheusCreationParam": (None, NEW_PROMETHEUS, NOT_APPLIED),
        f"{BACKUP}.BackupInterval": (3600, 7200, NOT_APPLIED),
        f"{BACKUP}.MaxBackupCount": (5, 6, NOT_APPLIED),
        f"{BACKUP}.User": ("", "backup", NOT_APPLIED),
        f"{BACKUP}.Password": (None, "hunter2", NOT_COMPARED),
        f"{BACKUP}.CosBucketName": ("", "bucket-1", NOT_APPLIED),
        "AdvancedSettings.CustomDomains": ("a.example.com", "", APPLIED),
        "AdvancedSettings.CustomIPs": ("10.0.0.5", "", APPLIED),
        "ChargeType": ("PREPAID", "POSTPAID_BY_HOUR", APPLIED),
        "ChargePrepaid.Period": (1, 2, NOT_APPLIED),
        "ChargePrepaid.RenewFlag": ("NOTIFY_AND_MANUAL_RENEW", "NOTIFY_AND_AUTO_RENEW", NOT_APPLIED),
        "DiskSize": (20, 30, APPLIED),
        "DeletionProtection": (False, True, APPLIED),
        "AllowedNetworks": ([], ["127.0.0.1"], APPLIED),
        "ClientCa": (own.parameter(), other.parameter(), NOT_APPLIED),
        "PodSettings": ("", '{"labels":{"a":"b"}}', REFUSED),
        "StorageClass": ("", "ssd", REFUSED),
        "ServiceAnnotations": ("", '{"a":"b"}', REFUSED),
        "ClientAuth": (None, "certificate", NOT_COMPARED),
        "RootPassword": (None, "hunter2", NOT_COMPARED),
        "Archive": (False, True, APPLIED),
        "Options": ({"metrics": "basic"}, {}, APPLIED),
        "MaxRequestBytes": (1572864, 2 << 20, APPLIED),
        "MaxTxnOps": (128, 256, APPLIED),
        "SnapshotCount": (10000, 20000, APPLIED),
        "HeartbeatInterval": (100, 150, APPLIED),
        "ElectionTimeout": (1000, 2000, APPLIED),
        "LeaseCheckpoints": (True, False, APPLIED),
        "MaintenanceWindow": ("02:00-05:00", "", APPLIED),
        "AutoUpgrade": ("off", "patch", APPLIED),
    }
    parts = [f"ClientCa.{name}" for name in own.parameter()] + [f"{MONITOR}.PrometheusCreationParam.{name}" for name in NEW_PROMETHEUS]
    assert set(accepted_fields(server)) - set(fields) == {"InstanceId", *parts}
    base = edited({}, {path: value for path, (value, _, _) in fields.items()})
    cetcd(server, "apply", "-f", "-", stdin=json.dumps(base))
    assert output_of(server, "diff", "-f", "-", stdin=json.dumps(base)) == "No differences.\n"

    for path, (_, value, outcome) in fields.items():
        document, name = edited(base, {path: value}), path.rsplit(".", 1)[-1]
        done = run(server, "diff -o json", document)
        if outcome == REFUSED:
            assert done.returncode in (1, 3) and (name in done.stderr or str(value) in done.stderr), (path, done.stderr)
            continue
        assert done.returncode == (0 if outcome == NOT_COMPARED else 6), (path, done.stderr)
        (found,) = json.loads(done.stdout)
        assert found[outcome] and all(name in json.dumps(one) for one in found[outcome] + found.get(NOT_APPLIED, [])), (path, found)
        assert not re.search("hunter2|PRIVATE KEY", done.stdout + done.stderr)
        if outcome == NOT_APPLIED:
            said = output_of(server, "apply", "-f", "-", stdin=json.dumps(document), code=6)
            assert name in said and found[outcome][0]["Command"] in said and "No differences" not in said
    assert run(server, "diff", base).stderr == "No differences.\n"

    followed = [f"{BACKUP}.BackupInterval", f"{BACKUP}.MaxBackupCount", "ChargePrepaid.Period", "ClientCa"]
    blanks = dict.fromkeys(["Description", "Options", "MaintenanceWindow"])
    follow_advice(server, edited(base, {path: fields[path][1] for path in followed} | blanks), other.folder)
    assert cetcd(server, "settings", "walked", "-o", "json")["Options"] == []
    cetcd(server, "backup-policy", "delete", "walked", "default-backup-policy")
    follow_advice(server, edited({"Name": "walked", "Archive": False}, {BACKUP: {"BackupInterval": 600, "MaxBackupCount": 2}}))
    cetcd(server, "delete", "walked")


def test_archive_is_turned_on_and_off(server: Server, version: str) -> None:
    cetcd(server, "create", "archived", "--size", "1", "--version", version)
    for wanted, state in ((True, "archiving"), (False, "disabled")):
        document = {"Name": "archived", "Archive": wanted}
        done = run(server, "apply", document)
        assert done.returncode == 0, done.stderr
        assert cetcd(server, "archive", "status", "archived", "-o", "json")["State"] == state
        assert run(server, "diff", document).stderr == "No differences.\n"
    cetcd(server, "delete", "archived")


def test_emptied_networks_differ_and_close_nothing(server: Server, version: str) -> None:
    cetcd(server, "create", "open", "--size", "1", "--version", version, "--allow", "127.0.0.0/8")
    printed = cetcd(server, "get", "open", "-o", "json")
    emptied = [{"Name": "open", "AllowedNetworks": None}, edited(printed, {"Internet.AllowedNetworks": None})]
    for document in emptied:
        for command in ("diff", "apply", "apply --update-networks"):
            done = run(server, command, document)
            assert done.returncode == 6 and "AllowedNetworks" in done.stdout and "`cetcd internet disable open`" in done.stderr
    said = run(server, "diff", edited(printed, {"Internet.Enabled": False})).stderr
    assert "`cetcd internet disable open`" in said and "the file contradicts itself" in said
    assert "`cetcd resize open 3`" in run(server, "diff", edited(printed, {"Members": printed["Members"] * 3})).stderr
    assert run(server, "diff", printed).stderr == "No differences.\n"
    cetcd(server, "internet", "disable", "open")
    assert run(server, "diff", emptied[0]).stderr == "No differences.\n"
    cetcd(server, "delete", "open")


@pytest.mark.variant
def test_suggested_commands_attach_and_detach_a_prometheus(version: str) -> None:
    settings = {"CETCD_PROMETHEUS_BINARY": f"{programs()}/prometheus", "CETCD_PROMETHEUS_SCRAPE_INTERVAL_SECONDS": "3"}
    with Server(NO_RATE_LIMIT | settings) as server:
        cetcd(server.start(), "create", "watched", "--size", "1", "--version", version)
        for wanted in ({"PrometheusCreationParam": NEW_PROMETHEUS}, {"ExistedPrometheusInstanceId": ""}):
            follow_advice(server, edited({"Name": "watched"}, {MONITOR: wanted}))
        cetcd(server, "prometheus", "delete", cetcd(server, "prometheus", "list", "-o", "name").strip())
