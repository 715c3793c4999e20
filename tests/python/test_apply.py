"""Manifests as people write them, names that look like IDs, and users' text in the CLI's output."""

import json
import re
import resource
import shlex
import subprocess

import pytest
from support.command import at_terminal, cetcd, environment_of, output_of
from support.server import BINARY

NAME = "etcd-postgres"  # has the form of an ID


@pytest.fixture(scope="module")
def server(patient_server):
    return patient_server


@pytest.fixture(scope="module")
def manifest(version):
    return f"""\
name: "{NAME} "
Size: "1"
EtcdVersion: {version[1:]}
Description: "12:30"
AutoUpgrade: Off
MaintenanceWindow: 2:00-5:00 utc
AdvancedSettings:
  CustomDomains: B.example.com, a.example.com
  CustomIPs: [10.0.0.5, "0:0:0:0:0:0:0:1"]
  AutoCompactionSettings: {{AutoCompactionMode: Period, AutoCompactionRetention: 2}}
"""


@pytest.fixture(scope="module")
def instance(server, manifest):
    cetcd(server, "apply", "-f", "-", stdin=manifest)
    return cetcd(server, "list", "-o", "name").strip()


def differences(server, text):
    return [field for one in cetcd(server, "apply", "-f", "-", "-o", "json", stdin=text) for field in one["Differences"]]


def output_of_diff(server, text):
    (server.home / "edited").write_text(text)
    return output_of(server, "diff", "-f", "edited", code=6)


def capped(server, text):
    """Runs `diff` with at most 512 MiB of memory and 30 seconds of CPU time."""

    def limit():
        resource.setrlimit(resource.RLIMIT_DATA, (512 << 20, 512 << 20))
        resource.setrlimit(resource.RLIMIT_CPU, (30, 30))

    return subprocess.run(
        [BINARY, "diff", "-f", "-", "-o", "name"],
        input=text,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
        env=environment_of(server),
        preexec_fn=limit,
    )


def test_second_apply_changes_nothing(server, instance, manifest):
    assert differences(server, manifest) == []
    respelled = manifest.replace("B.example.com, a.example.com", "[a.example.com, b.example.com]").replace(
        "Retention: 2", "Retention: 120m"
    )
    assert differences(server, respelled) == []


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_manifest_saved_on_windows_has_the_same_meaning(server, instance, manifest, encoding, tmp_path):
    (tmp_path / "saved.yaml").write_bytes(manifest.replace("\n", "\r\n").encode(encoding))
    assert "No differences" in output_of(server, "diff", "-f", str(tmp_path / "saved.yaml"))


@pytest.mark.parametrize("command", [f"get {NAME} --output=yaml", f"get {NAME} --output=json", "list --output=yaml"])
def test_printed_instances_are_accepted(server, instance, command):
    printed = cetcd(server, *command.split())
    assert differences(server, printed) == []
    assert "Description" in output_of_diff(server, printed.replace("12:30", "edited"))


def test_network_ids_may_differ_in_letter_case(server, instance):
    vpc = cetcd(server, "get", instance, "-o", "json")["VpcId"]
    assert differences(server, f"Name: {NAME}\nVpcId: {vpc.upper()}\n") == []


@pytest.mark.parametrize(
    ("rest", "cause", "code"),
    [
        ("Name: second", "`Name` appears twice", 1),
        ("---\nName: first", "described twice", 1),
        ("MaintenanceWindow: 22:00 - 23:00", "MaintenanceWindow", 1),
        ("MaintenanceWindow: 22:00-23:00 Mars/Olympus", "MaintenanceWindow", 3),
        ("HeartbeatInterval: 500", "ElectionTimeout", 1),
        ("".join(f"---\nName: n{index}\n" for index in range(4)), "quota", 3),
    ],
    ids=["key", "instance", "window", "zone", "timeout", "quota"],
)
def test_mistake_is_found_before_anything_is_created(server, instance, rest, cause, code):
    assert cause in cetcd(server, "apply", "-f", "-", stdin=f"Size: 1\nName: first\n{rest}\n", code=code)
    assert cetcd(server, "list", "-o", "name").split() == [instance]


@pytest.mark.parametrize(
    ("make", "limit"),
    [
        (lambda: "#" * (17 << 20), "16 MiB"),
        (lambda: "[" * 1_000_000, "16 levels"),
        (lambda: "Name: a\n---\n" * 10_001, "10000 instances"),
        (lambda: f"a: &a [{'x,' * 20_000}]\nb: [{'*a,' * 20_000}]", "1000000 keys and values"),
        (lambda: "k0: &k0 x\n" + "".join(f"k{n + 1}: &k{n + 1} [{f'*k{n},' * 10}]\n" for n in range(12)), "1000000 keys and values"),
        (lambda: f"a: &a {'x' * 100_000}\nb: [{'*a,' * 100_000}]", "16 MiB"),
    ],
    ids=["size", "depth", "instances", "wide-aliases", "nested-aliases", "long-alias"],
)
def test_file_beyond_a_limit_is_refused_cheaply(server, make, limit):
    done = capped(server, make())
    assert done.returncode == 1 and f"limit of {limit}" in done.stderr, done.stderr


def test_similar_documents_share_their_requests(server, instance):
    def requests():
        return sum(map(float, re.findall(r"^cetcd_api_requests_total\{.*\} (\S+)$", server.get("/metrics")[1], re.MULTILINE)))

    before = requests()
    done = capped(server, json.dumps([{"Name": f"n{index}"} for index in range(10_000)]))
    assert (done.returncode, len(done.stdout.split())) == (6, 10_000), done.stderr
    assert 0 < requests() - before < 20


def test_name_that_looks_like_an_id_is_resolved(server, instance):
    assert cetcd(server, "get", NAME, "-o", "name").strip() == instance
    assert cetcd(server, "tasks", NAME, "-o", "name").split()
    cetcd(server, "snapshot", "list", NAME)
    assert "does not exist" in cetcd(server, "get", "etcd-mysql123", code=4)


def test_printed_text_stays_text(server, instance, tmp_path):
    directory = tmp_path.resolve() / "Bob's $HOME; files"
    assert f"--cacert={directory}/ca.crt" in shlex.split(cetcd(server, "credentials", NAME, "--write", str(directory)))
    assert 'Description: "12:30"' in cetcd(server, "get", NAME, "-o", "yaml")
    assert 'AutoUpgrade: "off"' in cetcd(
        server, "api", "call", "DescribeEtcdConfiguration", "--json", json.dumps({"InstanceId": NAME}), "-o", "yaml"
    )
    assert "one\\ntwo\\u202e" in output_of_diff(server, json.dumps({"Name": NAME, "Description": "one\ntwo\u202e"}))
    assert "\\u001b[2J" in cetcd(server, "diff", "-f", "a\x1b[2J", code=1)


def test_name_of_another_instance_is_refused(server, instance):
    create = ["create", NAME, "--size", "1", "--no-wait"]
    for flags in ([], ["--yes"], ["--dry-run"]):
        assert f"already used by {instance}" in cetcd(server, *create, *flags, code=1)
    assert at_terminal(server, [BINARY, *create], "y") == 1
    cetcd(server, "backup", instance, "copied")
    assert "already used" in cetcd(server, "restore", instance, "copied", "--new", NAME, "--yes", code=1)
    assert cetcd(server, "list", "-o", "name").split() == [instance]

    second = cetcd(server, "create", "second", "--size", "1").strip()
    assert "already used" in cetcd(server, "settings", second, "--name", NAME, "--yes", code=1)
    cetcd(server, "settings", second, "--name", "second")
    # An ID takes precedence over a name.
    cetcd(server, "settings", second, "--name", instance)
    assert cetcd(server, "get", instance, "-o", "name").strip() == instance
    cetcd(server, "delete", second)
