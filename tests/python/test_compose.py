"""The guide to containers, with Docker Engine and Compose: cetcd replaces a plain etcd container."""

import copy
import json
import os
import re
import shlex
import signal
import sys
from pathlib import Path

import pytest
from support.docker import engine, program
from support.guides import blocks
from support.server import ROOT, VERSIONS, installed
from support.waiting import until

pytestmark = [pytest.mark.variant, pytest.mark.timeout(1800)]

GUIDE = "docs/guides/containers.md"
EXAMPLE = (ROOT / "deploy/compose/compose.yaml").read_text()
IMAGE = re.findall(r"image: (.*)", EXAMPLE)[0]
OLD, BUNDLED, NEXT = "v3.5.30", "v3.6.18", "v3.7.5"
PLAIN = "localhost/plain:latest"
VAULT = """
disable_mlock = true
storage "etcd" { address = "http://etcd:2379" }
listener "tcp" {
  address = "127.0.0.1:8200"
  tls_disable = true
}
"""


@pytest.fixture(scope="module")
def docker():
    old = VERSIONS / installed(OLD)
    with engine() as docker:
        docker.load_cetcd(VERSIONS / installed(BUNDLED), IMAGE.rpartition(":")[2])
        docker.load("--programs", "FILE", PLAIN, old / "etcd", old / "etcdctl", "/usr/bin/sleep", LIBRARIES_OF=program("vault"))
        yield docker


class Project:
    """A Compose file with the service `etcd`, and `app`, from which the clients connect."""

    def __init__(self, docker, folder):
        self.docker, self.folder = docker, folder
        app = {"image": PLAIN, "command": ["sleep", "infinity"], "stop_signal": "SIGKILL"}
        # Compose merges these: the example, lines of the guide, and the test's own changes.
        self.texts = [EXAMPLE]
        self.file = {"services": {"app": app, "etcd": {}}, "volumes": {"etcd-data": {}}}
        self.acknowledged = {}
        self.login = []

    @property
    def key_folder(self):
        return self.docker.home / ".cetcd-compose" / self.folder.name / "etcd-key"

    @property
    def etcd(self):
        return self.file["services"]["etcd"]

    def compose(self, line, check=True):
        files = []
        for number, text in enumerate([*self.texts, json.dumps(self.file)]):
            (self.folder / f"{number}.yaml").write_text(text)
            files.append(f"--file={number}.yaml")
        return self.docker.run("docker-compose", *files, *shlex.split(line), cwd=self.folder, check=check)

    def cetcd(self, line):
        return self.compose(f"exec etcd cetcd {line}").stdout

    def etcdctl(self, line, check=True):
        return self.compose(f"exec app etcdctl --endpoints http://etcd:2379 {shlex.join(self.login)} {line}", check)

    def follow(self, heading):
        """Runs the first block under a heading of the guide. Returns the last command's output."""
        for line in blocks(GUIDE, heading)[0][1].splitlines():
            if "cetcd restore" in line:
                until("the service runs", lambda: self.compose("exec etcd cetcd list", check=False).returncode == 0, 120)
                line += " --yes"
            output = self.compose(line.removeprefix("docker compose ")).stdout
        return output

    def write(self, key):
        self.etcdctl(f"put /test/{key} {key}")
        self.acknowledged[f"/test/{key}"] = key

    def check_writes(self):
        lines = self.etcdctl("get --prefix /test/").stdout.split()
        assert dict(zip(lines[::2], lines[1::2], strict=True)) == self.acknowledged

    def await_etcd(self):
        until("etcd serves", lambda: self.etcdctl("get /test/none", check=False).returncode == 0, 90)

    def start_plain_etcd(self, volume, data_dir, user, *flags):
        listen = ["--listen-client-urls", "http://0.0.0.0:2379", "--advertise-client-urls", "http://etcd:2379"]
        plain = {"image": PLAIN, "command": ["etcd", "--data-dir", data_dir, *listen, *flags], "user": user, "volumes": [volume]}
        self.texts = [json.dumps({"services": {"etcd": plain}})]
        self.compose("up --detach")
        self.await_etcd()

    def use_cetcd_with_import(self, volume="etcd-data"):
        added = blocks(GUIDE, "Replace an etcd container")[0][1].replace("etcd-data", volume)
        self.texts = [EXAMPLE, f"services:\n  etcd:\n{added}"]

    def processes(self):
        """The ID on the host, the state and the command line of each process in the container of `etcd`."""
        container = self.compose("ps --quiet etcd").stdout.strip()
        lines = self.docker.run("docker", "top", container, "-o", "pid,stat,args").stdout.splitlines()[1:]
        return [line.split(maxsplit=2) for line in lines]

    def refusal(self):
        """The output of a start that fails."""
        done = self.compose("run --rm etcd", check=False)
        assert done.returncode == 1, done
        return done.stdout + done.stderr


@pytest.fixture
def project(docker, tmp_path):
    project = Project(docker, tmp_path)
    yield project
    print(project.compose("logs --tail 150 etcd", check=False).stdout)
    project.compose("down --volumes --timeout 0")


class Vault:
    """Runs in the service `app`. It syncs the member list when it starts."""

    def __init__(self, project):
        self.project = project
        (project.folder / "vault.hcl").write_text(VAULT)
        project.file["services"]["app"] |= {
            "command": ["/vault", "server", "-config=/vault.hcl"],
            "environment": {"VAULT_ADDR": "http://127.0.0.1:8200", "HOME": "/"},
            "volumes": [f"{program('vault')}:/vault:ro", "./vault.hcl:/vault.hcl:ro"],
            "restart": "on-failure",
        }
        self.keys = {"root_token": ""}

    def run(self, line, check=True):
        return self.project.compose(f"exec --env VAULT_TOKEN={self.keys['root_token']} app /vault {line}", check).stdout

    def unseal(self):
        until("Vault responds", lambda: "Sealed" in self.run("status", check=False), 120)
        if not self.keys["root_token"]:
            self.keys = json.loads(self.run("operator init -key-shares=1 -key-threshold=1 -format=json"))
        self.run(f"operator unseal {self.keys['unseal_keys_hex'][0]}")

    def secret(self):
        self.unseal()
        return self.run("read -field=value kv/door").strip()


def test_example_serves_and_a_deleted_instance_never_returns_empty(project):
    project.texts.append("services:\n  app:\n" + blocks(GUIDE, "Run with Compose")[1][1])
    link = project.follow("Run with Compose").strip()
    assert link.startswith("http://localhost:8379/#sign-in=")
    fetch = "import sys, urllib.request as r; print(r.urlopen(r.Request(sys.argv[1], headers={'Accept': 'text/html'})).read())"
    assert "<html" in project.docker.on_host(sys.executable, "-c", fetch, link)

    project.write("first")
    assert (project.key_folder / "master.key").exists() and not list(project.folder.rglob("master.key"))
    assert "http://etcd:2379" in project.etcdctl("member list").stdout
    project.compose(f"cp etcd:/usr/share/doc {project.folder}/doc")
    assert json.loads((project.folder / "doc/cetcd/sbom.cdx.json").read_text())["components"][0]["version"] == BUNDLED
    assert "Apache License" in (project.folder / "doc/etcd/LICENSE").read_text()

    project.cetcd("backup etcd")
    project.cetcd("delete etcd --unprotect --yes")
    project.compose("restart etcd")
    until("the log explains it", lambda: "will not be created again" in project.compose("logs etcd").stdout, 120)
    assert project.compose("exec etcd cetcd serve --health-check", check=False).returncode == 1

    project.follow("Recover a deleted instance")
    project.check_writes()


def test_replaced_container_keeps_every_write(project):
    vault = Vault(project)
    project.start_plain_etcd("etcd-data:/etcd-data", "/etcd-data", "0")
    vault.unseal()
    vault.run("secrets enable kv")
    vault.run("write kv/door value=sesame")
    project.write("before-import")

    project.use_cetcd_with_import()
    assert "still using it" in project.refusal()
    project.compose("stop")
    project.file["services"]["app"]["depends_on"] = {"etcd": {"condition": "service_healthy"}}
    project.compose("up --wait")
    project.check_writes()
    assert vault.secret() == "sesame"

    until("the archive runs", lambda: project.compose("exec etcd cetcd history etcd", check=False).returncode == 0, 120)
    project.write("undone")
    revision = json.loads(project.etcdctl("del --prefix /test/ -w json").stdout)["header"]["revision"]
    project.cetcd(f"undo etcd /test/ --prefix --to {revision - 1} --yes")
    project.check_writes()

    project.write("before-restart")
    project.compose("restart etcd")
    project.compose("up --wait")
    project.check_writes()
    events = project.cetcd("events etcd")
    assert "cetcd shutdown" in events and "quorum" not in events.lower(), events

    project.write("before-kill")
    project.compose("kill etcd")
    project.compose("up --wait")
    project.check_writes()

    project.write("before-move")
    project.compose("down")
    project.file["networks"] = {"default": {"ipam": {"config": [{"subnet": "10.213.7.0/24"}]}}}
    project.compose("up --wait")
    project.check_writes()

    project.write("before-upgrade")
    project.docker.load_cetcd(VERSIONS / installed(NEXT), "next")
    project.etcd["image"] = "localhost/cetcd-etcd:next"
    project.compose("up --wait")
    project.check_writes()
    assert BUNDLED.removeprefix("v") in project.etcdctl("endpoint status").stdout
    project.etcd["image"] = IMAGE

    key = project.key_folder / "master.key"
    before = key.read_bytes()
    project.compose("stop etcd")
    project.etcd["volumes"] = [f"{project.key_folder}:/key:ro"]
    refused = project.compose("run --rm etcd store rotate-key", check=False)
    del project.etcd["volumes"]
    assert "cannot save the new key" in refused.stderr and key.read_bytes() == before
    project.follow("Rotate the master key")
    assert key.read_bytes() != before

    project.write("before-loss")
    project.compose("down --volumes")
    assert project.compose("up --wait", check=False).returncode == 1
    assert "store recover" in project.compose("logs etcd").stdout
    project.follow("Recover a lost volume")
    project.check_writes()
    assert vault.secret() == "sesame"


def test_member_outlives_a_crashed_service_and_is_reaped(project):
    project.compose("up --wait")
    container = project.compose("ps --quiet etcd").stdout.strip()
    first = project.docker.run("docker", "inspect", "--format={{.State.Pid}}", container).stdout.strip()
    (service,) = (pid for pid, _, line in project.processes() if line.endswith("cetcd serve") and pid != first)
    (member,) = (pid for pid, _, line in project.processes() if "/etcd " in f"{line} " and "etcd-0" in line)

    os.kill(int(service), signal.SIGKILL)
    project.write("without-service")
    until("the service is back", lambda: project.compose("exec etcd cetcd list", check=False).returncode == 0, 60)

    os.kill(int(member), signal.SIGKILL)
    until("the orphan is reaped", lambda: not os.path.exists(f"/proc/{member}"))
    project.await_etcd()
    project.check_writes()


def test_import_stops_at_a_loss_and_repeats_after_a_kill(project):
    project.start_plain_etcd("etcd-data:/etcd-data", "/etcd-data", "0", "--backend-batch-interval=1h")
    project.write("only-in-wal")
    project.compose("kill etcd")
    plain = project.texts
    project.use_cetcd_with_import()
    assert "CETCD_CONTAINER_ACCEPT=WalAhead" in project.refusal()

    project.texts = plain
    project.compose("up --detach")
    project.await_etcd()
    project.compose("stop etcd")

    project.use_cetcd_with_import()
    project.compose("up --detach")
    until("the data is uploaded", lambda: "Starting etcd" in project.compose("logs etcd").stdout, 120, 0.01)
    project.compose("kill etcd")
    assert (project.key_folder / "container-instance").read_text() == "importing\n"
    project.compose("up --wait")
    project.check_writes()
    assert "whose import was not finished" in project.compose("logs etcd").stdout


def test_import_keeps_authentication_and_refuses_a_wrong_password(project):
    # Bitnami's image runs as user 1001, and keeps its data one level below the volume.
    (project.folder / "bitnami").mkdir()
    (project.folder / "bitnami").chmod(0o777)
    project.start_plain_etcd("./bitnami:/bitnami/etcd", "/bitnami/etcd/data", "1001")
    for line in ("user add root:secret", "user grant-role root root", "auth enable"):
        project.etcdctl(line)
    project.login = ["--user", "root:secret"]
    project.write("guarded")
    project.compose("stop etcd")

    project.use_cetcd_with_import("./bitnami")
    assert "authentication on" in project.refusal()
    project.texts[0] = re.sub(r".*CETCD_CONTAINER_CLIENT_AUTH:.*\n", "", EXAMPLE)
    project.etcd["environment"] = {"CETCD_ROOT_PASSWORD": "wrong"}
    assert "CETCD_ROOT_PASSWORD is not" in project.refusal()

    project.etcd["environment"]["CETCD_ROOT_PASSWORD"] = "secret"
    project.compose("up --wait")
    project.check_writes()
    project.login = []
    assert "user name is empty" in project.etcdctl("get /test/guarded", check=False).stderr

    refused = project.compose("exec etcd cetcd import /old --new open --client-auth none --no-tls", check=False)
    assert refused.returncode != 0 and "has authentication on" in refused.stderr


HEALTH = {"test": ["CMD", "etcdctl", "endpoint", "health"], "interval": "1s", "timeout": "20s", "retries": 300}
LISTEN = {"ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379"}
MILVUS = {
    "environment": {
        "ETCD_AUTO_COMPACTION_MODE": "revision",
        "ETCD_AUTO_COMPACTION_RETENTION": "1000",
        "ETCD_QUOTA_BACKEND_BYTES": "4294967296",
        "ETCD_SNAPSHOT_COUNT": "50000",
    },
    "volumes": ["./volumes/etcd:/etcd"],
    "command": "etcd -advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 --data-dir /etcd",
    "healthcheck": HEALTH,
}
# Bitnami's image sets the data directory and the command itself.
BITNAMI = {"command": "etcd --data-dir /bitnami/etcd/data"}
APISIX = {
    "environment": {
        "ETCD_ENABLE_V2": "true",
        "ALLOW_NONE_AUTHENTICATION": "yes",
        "ETCD_ADVERTISE_CLIENT_URLS": "http://etcd:2379",
        **LISTEN,
    },
    "volumes": ["etcd-data:/bitnami/etcd"],
}
PATRONI = {
    "environment": {
        "ETCD_INITIAL_CLUSTER": "etcd=http://etcd:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380",
        "ETCD_INITIAL_CLUSTER_STATE": "new",
        "ETCD_LISTEN_PEER_URLS": "http://0.0.0.0:2380",
        **LISTEN,
    },
    "command": "etcd --name etcd --initial-advertise-peer-urls http://etcd:2380",
}


def start_with_data(project, service):
    project.texts = []
    project.file["services"]["etcd"] = {**service, "image": PLAIN}
    project.compose("up --detach")
    project.await_etcd()
    project.write("old")


def convert(project, service):
    """Changes the image, and then does only what the log says. Returns the number of failed starts, and the last log."""
    project.texts = []
    project.file["services"]["etcd"] = {**copy.deepcopy(service), "image": IMAGE}

    def verdict():
        log = project.compose("logs --no-log-prefix etcd").stdout
        is_running = bool(project.compose("ps --quiet --status running etcd").stdout)
        if "does not replace an etcd container yet" in log or ("cannot start" in log and not is_running):
            return log
        return is_running and project.compose("exec etcd cetcd serve --health-check", check=False).returncode == 0 and log

    for failed in range(7):
        project.compose("up --detach --force-recreate etcd")
        log = until("the start has an outcome", verdict, 300)
        print(log)
        if "cannot start" not in log and "does not replace" not in log:
            return failed, log

        before = json.dumps([project.texts, project.file])
        if "Remove `command:`" in log:
            del project.etcd["command"]
        if "set CETCD_CONTAINER_CLIENT_AUTH to `none`" in log:
            project.etcd.setdefault("environment", {})["CETCD_CONTAINER_CLIENT_AUTH"] = "none"
        if "change the target of the old mount to /old:ro" in log:
            project.etcd["volumes"] = [re.sub(":.*", ":/old:ro", mount) for mount in project.etcd["volumes"]]
        project.texts += re.findall(r"^services:\n(?:(?:  |volumes:).*\n)*", log, re.MULTILINE)
        if json.dumps([project.texts, project.file]) == before:
            return failed + 1, log
    raise AssertionError("the messages do not lead to an end")


def test_milvus_file_is_converted_with_its_data_and_limits(project):
    start_with_data(project, MILVUS)
    assert convert(project, MILVUS)[0] == 1
    project.compose("up --wait")
    project.check_writes()

    settings = json.loads(project.cetcd("settings etcd -o json"))
    assert settings["AutoCompactionSettings"] == {"AutoCompactionMode": "revision", "AutoCompactionRetention": "1000"}
    assert settings["SnapshotCount"] == 50000 and settings["QuotaBytes"] >= 4294967296


def test_apisix_file_is_converted_with_its_data(project):
    start_with_data(project, APISIX | BITNAMI)
    failed, log = convert(project, APISIX)
    assert failed == 1 and "ETCD_ENABLE_V2=true has no effect" in log
    project.check_writes()


def test_patroni_file_with_three_members_is_refused(project):
    failed, log = convert(project, PATRONI)
    assert failed == 2 and "ETCD_INITIAL_CLUSTER asks for several members" in log


def test_old_volume_at_the_data_directory_is_imported(project):
    start_with_data(project, APISIX | BITNAMI)
    mounts = ["etcd-data:/var/lib/cetcd", "./backups:/backups", "./key:/key"]
    variables = {"CETCD_CONTAINER_NAME": "etcd", "CETCD_CONTAINER_CLIENT_AUTH": "none"}
    project.texts = []
    project.file["services"]["etcd"] = {"image": IMAGE, "user": "0:0", "environment": variables, "volumes": mounts}
    project.compose("stop etcd")

    said = project.refusal()
    assert "change the target of the old mount to /old:ro" in said
    mounts[0] = "etcd-data:/old:ro"
    project.texts = [said[said.index("services:") :]]
    project.compose("up --detach")
    project.await_etcd()
    project.check_writes()


def test_service_for_tests_keeps_nothing_and_may_have_underscores(project):
    project.texts = [
        blocks(GUIDE, "Run without keeping anything")[0][1].replace("NAME: etcd", "NAME: My_etcd").replace("  etcd:", "  my_etcd:")
    ]
    project.file["services"]["etcd"] = project.file["services"]["app"]
    etcdctl = "exec app etcdctl --endpoints http://my_etcd:2379"

    for _ in range(2):
        project.compose("up --wait")
        assert project.compose(f"{etcdctl} get key").stdout == ""
        project.compose(f"{etcdctl} put key value")
        assert "http://My_etcd:2379" in project.compose(f"{etcdctl} member list").stdout
        project.compose("stop my_etcd")


def test_public_subnet_is_named_as_the_cause(project):
    project.file["networks"] = {"default": {"ipam": {"config": [{"subnet": "172.38.0.0/24"}]}}}
    project.compose("up --wait")
    assert project.etcdctl("--dial-timeout=1s --command-timeout=2s get key", check=False).returncode != 0
    until("the status names it", lambda: "172.38.0.0/24" in project.cetcd("status etcd"), 60)
    assert "172.38.0.0/24" in project.compose("logs etcd").stdout

    project.compose("down")
    project.file["networks"]["default"]["ipam"]["config"] = [{"subnet": "172.28.0.0/24"}]
    project.compose("up --wait")
    project.write("reachable")
    project.cetcd("wait etcd --for healthy")


FILL = """
import base64, http.client, json, os, sys
connection = http.client.HTTPConnection(sys.argv[1], 2379)
for first in range(0, 400_000, 100):
    pairs = [(b"/fill/%08d" % number, os.urandom(96)) for number in range(first, first + 100)]
    puts = [{"requestPut": {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}} for key, value in pairs]
    connection.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
    response = connection.getresponse()
    assert response.status == 200, response.read()
    response.read()
"""


def test_backup_under_a_memory_limit_gets_no_process_killed(project):
    def checked(name):
        (snapshot,) = (one for one in json.loads(project.cetcd("snapshot list etcd -o json")) if one["Name"] == name)
        return (snapshot["ProofState"] != "none" or snapshot["ProofBlockedMsg"]) and snapshot

    def inspect(field):
        return project.docker.run("docker", "inspect", f"--format={field}", container).stdout.strip()

    project.etcd.update(mem_limit="512m", memswap_limit="512m")
    project.compose("up --wait")
    container = project.compose("ps --quiet etcd").stdout.strip()
    project.cetcd("settings etcd --auto-upgrade patch")
    project.docker.on_host(sys.executable, "-c", FILL, inspect("{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"))
    lasting = {pid for pid, _, line in project.processes() if "/runtime/" in line or line.endswith("cetcd serve")}

    project.cetcd("backup etcd large")
    snapshot = until("the snapshot is checked", lambda: project.write("during") or checked("large"), 300)
    assert snapshot["ProofState"] == "none" and "only read back" in snapshot["ProofBlockedMsg"]
    assert lasting <= {pid for pid, _, _ in project.processes()}
    health = json.loads(project.cetcd("status etcd -o json"))["Health"]
    (notice,) = (one for one in health["Conditions"] if one["Type"] == "RestoreTestsFit")
    assert health["Healthy"] and not notice["Holds"]

    needed = re.search(r"limit of about (\d+) MiB", notice["Reason"])[1]
    project.docker.run("docker", "update", f"--memory={needed}m", f"--memory-swap={needed}m", container)
    project.cetcd("snapshot test etcd large")
    assert lasting <= {pid for pid, _, _ in project.processes()}
    assert "read back" not in project.cetcd("status etcd")


OVERWRITE = """
import base64, http.client, json, os, sys
connection = http.client.HTTPConnection(sys.argv[1], 2379)
for number in range(600):
    key, value = (base64.b64encode(text).decode() for text in (b"/busy/%d" % (number % 10), os.urandom(100_000)))
    connection.request("POST", "/v3/kv/put", json.dumps({"key": key, "value": value}))
    response = connection.getresponse()
    assert response.status == 200, response.read()
    response.read()
"""


def test_archives_test_after_many_overwrites_waits_or_fits_the_memory_limit(project):
    def inspect(field):
        return project.docker.run("docker", "inspect", f"--format={field}", container).stdout.strip()

    def tested_at():
        return json.loads(project.cetcd("archive status etcd -o json"))["TestedAt"]

    project.etcd.update(environment={"CETCD_BACKUP_ARCHIVE_TEST_SECONDS": "20"})
    project.compose("up --wait")
    container = project.compose("ps --quiet etcd").stdout.strip()
    project.docker.on_host(sys.executable, "-c", OVERWRITE, inspect("{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"))
    project.cetcd("compact etcd")
    project.cetcd("defrag etcd")

    lasting = {pid for pid, _, line in project.processes() if "/runtime/" in line or line.endswith("cetcd serve")}
    used_kib = sum(int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) for pid in lasting)
    limit = f"{used_kib // 1024 + 100}m"
    project.docker.run("docker", "update", f"--memory={limit}", f"--memory-swap={limit}", container)
    before = tested_at()
    until("the archive is checked", lambda: tested_at() != before or "only read back" in project.cetcd("status etcd -o json"), 300, 2)
    assert inspect("{{.State.OOMKilled}}") == "false" and lasting <= {pid for pid, _, _ in project.processes()}
