"""The command line's tools for operators: files, contexts, confirmations, checks, reports, bundles."""

import json
import os
import stat
import subprocess
import tarfile

import pytest
from support.command import at_terminal, cetcd, environment_of
from support.server import BINARY, Server


@pytest.fixture(scope="module")
def orders(server, version):
    """The ID of an instance that a file has made."""
    cetcd(server, "apply", "-f", "-", stdin=f"Name: orders\nSize: 1\nEtcdVersion: {version}\nMaxTxnOps: 256\n")
    return cetcd(server, "get", "orders", "-o", "name").strip()


def test_a_file_is_applied_until_nothing_differs(server, orders):
    document = ("\ufeffName: orders\r\nMaxTxnOps: 256\r\nDescription: by a file\r\n"
                "AdvancedSettings: {AutoCompactionSettings: {AutoCompactionMode: periodic, AutoCompactionRetention: 2h}}\r\n")
    cetcd(server, "apply", "-f", "-", "--dry-run", stdin=document)
    cetcd(server, "diff", "-f", "-", stdin=document, code=6)
    applied, = cetcd(server, "apply", "-f", "-", "-o", "json", stdin=document)
    assert [one["Field"] for one in applied["Differences"]] == ["Description", "AutoCompactionSettings"]
    cetcd(server, "diff", "-f", "-", stdin=document)


@pytest.mark.parametrize(("wrong", "named", "code"), [("Members: 3", "Members", 1), ("VpcId: vpc-other123", "VpcId", 1), ("DiskSize: 1", "shrink", 3)])
def test_nothing_of_a_file_is_applied_where_one_document_is_wrong(server, orders, wrong, named, code):
    assert named in cetcd(server, "apply", "-f", "-", stdin=f"Name: another\n---\nName: orders\n{wrong}\n", code=code)
    assert cetcd(server, "list", "-o", "name").split() == [orders]


def test_a_context_names_a_service_without_its_data_directory(server, orders):
    cetcd(server, "context", "add", "wrong", code=3, TENCENTCLOUD_SECRET_KEY="wrong")
    cetcd(server, "context", "add", "staging")
    cetcd(server, "context", "use", "staging")
    assert cetcd(server, "list", "-o", "name", CETCD_DATA_DIR=None).split() == [orders]
    assert stat.S_IMODE((server.home / "config/cetcd/contexts.toml").stat().st_mode) == 0o600
    assert server.credentials()["TENCENTCLOUD_SECRET_KEY"] not in cetcd(server, "context", "list", "-o", "yaml")
    assert "context wrong does not exist" in cetcd(server, "list", "--context", "wrong", code=1)


@pytest.mark.parametrize(("typed", "options", "code"), [("yes", [], 1), ("orders", [], 0), ("", ["--yes"], 0)])
def test_at_a_terminal_what_destroys_takes_the_name(server, orders, typed, options, code):
    before = len(cetcd(server, "tasks", "-o", "name").split())
    exited = at_terminal(server, [BINARY, "compact", orders, *options], typed)
    assert (exited, len(cetcd(server, "tasks", "-o", "name").split()) - before) == (code, 1 - code)


@pytest.mark.parametrize("exported", [False, True])
def test_stray_token_is_not_sent_with_the_long_term_key(server, orders, exported):
    key = server.credentials() if exported else {}
    assert cetcd(server, "list", "-o", "name", TENCENTCLOUD_TOKEN="of-another-login", **key).split() == [orders]


def test_unknown_variables_are_warnings():
    unknown = {"CETCD_SERVICE_HOST": "10.96.0.7", "CETCD_STORE_PORT": "tcp://10.96.0.8:2379", "CETCD_LISTNE": "hunter2", "CETCD_BYTES": "\udcff"}
    with Server(unknown) as server:
        server.start()
        done = subprocess.run([BINARY, "store", "backup", server.home / "copy.db"], env=environment_of(server, **unknown), capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        doctor = subprocess.run([BINARY, "doctor", "-o", "json"], env=environment_of(server, **unknown), capture_output=True, text=True, check=False)
        assert json.loads(doctor.stdout), doctor.stderr
        for output in (server.log.read_text(), doctor.stderr):
            assert [output.count(f"warning: {name} is not a setting") for name in unknown] == [1] * len(unknown), output
            assert "The nearest setting is CETCD_LISTEN." in output and "hunter2" not in output


def test_names_of_instances_are_completed(server, orders):
    assert cetcd(server, "--", "cetcd", "snapshot", "list", "or", CETCD_COMPLETE="fish").split() == ["orders"]


def test_every_change_answers_a_program_with_data(server, orders):
    for command in ("protect orders --off", "resize orders 1", "resume orders", "settings orders --description x", "quota", "top", "alarm orders"):
        assert cetcd(server, *command.split(), "-o", "json"), command


def test_the_doctor_fails_where_the_master_key_is_lost(server, tmp_path):
    states = {check["Name"]: check["State"] for check in cetcd(server, "doctor", "-o", "json", CETCD_MONITOR_LOW_DISK_MIB="256")}
    assert states["store"] == states["ports"] == "ok", states
    cetcd(server, "store", "backup", str(tmp_path / "cetcd.db"))
    done = subprocess.run([BINARY, "doctor", "-o", "json", "--data-dir", tmp_path], capture_output=True, env=environment_of(server), check=False)
    store, = (check for check in json.loads(done.stdout) if check["Name"] == "store")
    assert (done.returncode, store["State"]) == (6, "failed") and not (tmp_path / "master.key").exists(), store


def test_a_report_has_the_instances_and_no_secret(server, orders):
    cetcd(server, "auth", "password", orders, CETCD_ROOT_PASSWORD="correct-horse")
    cetcd(server, "report", "--logs")
    with tarfile.open(server.home / "cetcd-report.tar.gz") as report:
        files = {name: report.extractfile(name).read().decode() for name in report.getnames()}
    assert {"doctor.json", f"{orders}/events.json", f"{orders}/log-{orders}-etcd-0.json"} <= set(files)
    for unwanted in ("correct-horse", "PRIVATE KEY", server.credentials()["TENCENTCLOUD_SECRET_KEY"], '"Error":'):
        assert [name for name, text in files.items() if unwanted in text] == []


def test_a_bundle_carries_a_version_to_another_host(server, version, tmp_path):
    cetcd(server, "versions", "export", "bundle.tar.gz", version, "--with", str(server.config))
    assert cetcd(server, "versions", "import", "bundle.tar.gz", "-o", "json", CETCD_ETCD_VERSIONS_DIR=str(tmp_path)) == [version]
    assert sorted(os.listdir(tmp_path)) == ["advisories.toml", version]
    assert version[1:] in subprocess.run([tmp_path / version / "etcd", "--version"], capture_output=True, text=True, check=True).stdout
