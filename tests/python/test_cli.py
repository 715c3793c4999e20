"""The project's own command line, run as a user runs it, against the server's data directory."""

import json
import os
import re
import shutil
import stat
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.command import cetcd
from support.life import nothing_left
from support.raw import Raw
from support.server import BINARY, VERSIONS, installed_versions
from support.waiting import until


def test_a_life_by_the_command_line(server, version, tmp_path):
    made = cetcd(server, "create", "by-hand", "--size", "3", "--version", version, "--description", "typed", "--protect", "--output", "json")
    instance = made["InstanceId"]

    listed, = cetcd(server, "list", "--output", "json")
    shown = cetcd(server, "get", instance, "--output", "json")
    assert listed["InstanceId"] == shown["InstanceId"] == instance and shown["Status"] == "running"
    assert (shown["Name"], shown["Description"], shown["DeletionProtection"], len(shown["Members"])) == ("by-hand", "typed", True, 3)
    assert len({member["Zone"] for member in shown["Members"]}) == 3, "members are spread over the zones by themselves"
    assert instance in cetcd(server, "list") and "3/3" in cetcd(server, "list")
    assert f"InstanceId: {instance}" in cetcd(server, "get", instance, "--output", "yaml")

    line = cetcd(server, "credentials", instance, "--write", str(tmp_path / "mine")).strip()
    for file in (tmp_path / "mine").iterdir():
        assert stat.S_IMODE(file.stat().st_mode) == 0o600, file
    pasted = subprocess.run(["bash", "-c", f"{line} put pasted works"], capture_output=True, text=True, timeout=30, check=False,
                            env={"PATH": f"{VERSIONS / version}:{os.environ['PATH']}"})
    assert pasted.returncode == 0, pasted.stderr
    assert cetcd(server, "ctl", instance, "--", "get", "--print-value-only", "pasted").strip() == "works"
    cetcd(server, "ctl", instance, "--", "no-such-command", code=1)

    told = cetcd(server, "events", instance, "--output", "json")
    assert {"TaskBegun", "ClusterFormed", "TaskDone"} <= {event["Type"] for event in told}, told
    task, = cetcd(server, "tasks", instance, "--output", "json")
    assert (task["TaskType"], task["LifeState"]) == ("create_instance", "done")
    table = cetcd(server, "tasks", instance)
    assert "Create instance" in table and "create_instance" not in table

    assert "OperationDenied" in cetcd(server, "delete", instance, code=3)
    cetcd(server, "delete", instance, "--unprotect")
    assert cetcd(server, "list", "--output", "json") == []
    assert "ResourceNotFound" in cetcd(server, "get", instance, code=4)
    nothing_left(server, instance)


def test_authentication_is_turned_on_and_off_without_a_password_on_the_command_line(server, version):
    instance = cetcd(server, "create", "guarded", "--size", "1", "--version", version).strip()
    assert "--password-stdin" in cetcd(server, "auth", "enable", instance, code=3)
    assert "CETCD_ROOT_PASSWORD" in cetcd(server, "auth", "password", instance, code=1)
    cetcd(server, "auth", "password", instance, CETCD_ROOT_PASSWORD="first")
    cetcd(server, "auth", "enable", instance)
    cetcd(server, "ctl", instance, "--", "--user", "root:first", "put", "x", "z")
    cetcd(server, "auth", "password", instance, "--password-stdin", stdin="second\n")
    cetcd(server, "ctl", instance, "--", "--user", "root:second", "put", "x", "y")
    assert cetcd(server, "ctl", instance, "--", "get", "--print-value-only", "x").strip() == "y"
    cetcd(server, "auth", "disable", instance)
    assert "Authentication Status: false" in cetcd(server, "ctl", instance, "--", "auth", "status")
    cetcd(server, "delete", instance)


def test_a_change_that_failed_is_told_with_its_reason_and_an_exit_code(server, version):
    instance = cetcd(server, "create", "overtaken", "--size", "1", "--version", version).strip()
    until("the list tells its health", lambda: " healthy " in cetcd(server, "list"), 20, 0.5)
    with ThreadPoolExecutor() as pool:
        resize = pool.submit(cetcd, server, "resize", instance, "3", code=1)
        begun = lambda: cetcd(server, "tasks", instance, "--output", "json")[0]["TaskType"] == "resize_instance"
        until("the resize has begun", begun, 20, 0.1)
        cetcd(server, "delete", instance)
        told = resize.result(30)
    assert 'task "Resize" failed' in told and not re.search(r"has \d+ members?", told), told
    assert "cancelled because the instance is being deleted" in told, told


def test_an_upgrade_without_a_version_goes_as_far_as_one_step_leads(server):
    step = [[version for version in installed_versions() if version.startswith(line)][-1:] for line in ("v3.6.", "v3.7.")]
    if not all(step):
        pytest.skip("no etcd 3.6 and 3.7 here: scripts/versions --all")
    instance = cetcd(server, "create", "behind", "--size", "1", "--version", *step[0]).strip()
    for flags in ([], ["--yes"], ["--dry-run"]):
        assert f"`cetcd upgrade {instance} {step[1][0]}`" in cetcd(server, "upgrade", instance, *flags, code=1)
    assert [cetcd(server, "get", instance, "--output", "json")["Version"]] == step[0]

    for named in (step[1], []):  # the second has nothing left to do
        cetcd(server, "upgrade", instance, *named)
        assert [cetcd(server, "get", instance, "--output", "json")["Version"]] == step[1]
    cetcd(server, "delete", instance)


def test_progress_goes_to_stderr_and_the_answer_alone_to_stdout(server, version):
    instance = cetcd(server, "create", "quiet", "--size", "1", "--version", version).strip()
    assert instance.startswith("etcd-") and "\n" not in instance
    cetcd(server, "delete", instance)


def test_the_contract_is_printed_as_data(server):
    actions = cetcd(server, "api", "actions", "--output", "json")
    names = {action["Name"] for action in actions}
    assert sum(not action["Extension"] for action in actions) == 20 and {"CreateEtcdInstance", "DeleteEtcdInstance"} <= names
    schema = json.loads(cetcd(server, "api", "schema"))
    assert names <= {word for word in json.dumps(schema).replace('"', " ").replace("/", " ").split()}
    assert "$schema" in schema or "$defs" in schema


def test_any_action_can_be_called_with_json(server):
    answer = json.loads(cetcd(server, "api", "call", "DescribeEtcdQuota"))
    assert answer["QuotaLimit"] == 5
    found = json.loads(cetcd(server, "api", "call", "DescribeEtcdInstances", "--json", '{"InstanceIds": ["etcd-00000000"]}'))
    assert found["TotalCount"] == 0
    assert "UnknownParameter" in cetcd(server, "api", "call", "DescribeEtcdQuota", "--json", '{"Colour": "red"}', code=3)
    cetcd(server, "api", "call", "DescribeEtcdQuota", "--json", "[", code=1)


def test_a_service_that_is_not_there_is_said_to_be_so(server):
    assert "cannot reach the service at" in cetcd(server, "list", "--endpoint", "http://127.0.0.1:1", code=5)


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completions_are_printed(server, shell):
    text = cetcd(server, "completions", shell)
    assert "cetcd" in text and "credentials" in text
    if shutil.which(shell):
        assert subprocess.run([shell, "-n"], input=text, text=True, capture_output=True, timeout=20, check=False).returncode == 0


def test_key_pairs_are_made_disabled_and_deleted_on_the_host(server):
    new = cetcd(server, "account", "key", "create", "--output", "json")
    client = Raw(server.host, new["SecretId"], new["SecretKey"])

    def code():
        time.sleep(0.05)
        return client.call("DescribeEtcdQuota").code

    until("the new pair is let in", lambda: code() is None, 5)
    cetcd(server, "account", "key", "create", code=1)  # a user has two at most
    assert new["SecretKey"] not in cetcd(server, "account", "key", "list", "--output", "yaml")
    cetcd(server, "account", "key", "disable", new["SecretId"])
    until("the disabled pair is refused", lambda: (code() or "").startswith("AuthFailure."), 5)
    cetcd(server, "account", "key", "enable", new["SecretId"])
    until("the enabled pair is let in again", lambda: code() is None, 5)
    cetcd(server, "account", "key", "delete", new["SecretId"])
    until("the deleted pair is unknown", lambda: code() == "AuthFailure.SecretIdNotFound", 5)
    client.close()


def test_a_reader_that_goes_away_is_no_failure(server):
    read, write = os.pipe()
    os.close(read)
    clean = {key: value for key, value in os.environ.items() if not key.startswith(("CETCD_", "TENCENTCLOUD_"))}
    for arguments in (["api", "schema"], ["completions", "bash"], ["list"]):
        done = subprocess.run([str(BINARY), *arguments], stdout=write, stderr=subprocess.PIPE, text=True, timeout=60, check=False,
                              env={**clean, "CETCD_DATA_DIR": str(server.data_dir)})
        assert (done.returncode, done.stderr) == (0, ""), arguments
    os.close(write)


def test_an_instance_is_found_by_its_name_unless_two_are_called_so(server, version):
    first = cetcd(server, "create", "by-name", "--size", "1", "--version", version).strip()
    cetcd(server, "wait", "by-name", "--for", "healthy")
    assert cetcd(server, "get", "by-name", "--output", "json")["InstanceId"] == first
    told = cetcd(server, "status", "by-name")
    assert told.startswith("by-name is healthy"), told
    assert [one["InstanceId"] for one in cetcd(server, "status", "--output", "json")] == [first]
    cetcd(server, "protect", "by-name")
    assert "protect" in cetcd(server, "delete", "by-name", code=3)
    cetcd(server, "protect", "by-name", "--off")
    assert "cannot recover by-name" in cetcd(server, "recover", "by-name", code=1)
    second = cetcd(server, "create", "other", "--size", "1", "--version", version).strip()
    # Only the API accepts a name twice.
    cetcd(server, "api", "call", "ModifyEtcdAttribute", "--json", json.dumps({"InstanceId": second, "Name": "by-name"}))
    told = cetcd(server, "get", "by-name", code=1)
    assert first in told and second in told
    cetcd(server, "delete", second)
    cetcd(server, "delete", "by-name")
    assert "not-there" in cetcd(server, "get", "not-there", code=4)
