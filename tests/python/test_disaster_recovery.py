"""Recovery from the loss of a host: the guide as written, and the corner cases of `snapshot restore --all`."""

import contextlib
import json
import os
import re
import shutil
import subprocess

import pytest
from support import processes
from support.changes import SteadyWriter, until_idle
from support.clients import Sdk
from support.command import cetcd, environment_of, new_account
from support.etcd import Client, etcdctl
from support.life import credentials_of, described, quiet
from support.members import made, member_processes
from support.minio import ACCESS_KEY, Minio
from support.server import BINARY, ROOT, Server, needs_own_members
from support.waiting import until

pytestmark = needs_own_members
GUIDE = ROOT / "docs/guides/disaster-recovery.md"
# test_store_new_host.py follows these sections.
LONG_WAY = "Recover a lost host step by step"
ONLY_DATA = "Get the data without a service"
SECOND_SITE = "Keep a second site"  # test_second_site.py follows it.
CLONES = ("Test an image or clone production", "Which service keeps the backups")  # test_store_clones.py follows them.
PASSWORD = "correct-horse"


def blocks(heading, language):
    """The fenced blocks in one section of the guide."""
    (section,) = (part for part in GUIDE.read_text().split("\n## ") if part.startswith(f"{heading}\n"))
    return re.findall(rf"^```{language}\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


class Operator:
    """Types the guide's commands. The package's paths, user and unit are mapped to those of a test server."""

    def __init__(self, server, **variables):
        self.server, self.followed, self.variables = server, [], variables
        (server.home / "safe").mkdir()

    def follow(self, heading):
        """Runs every command of a section. Returns the output of each, by its text in the guide."""
        self.followed.append(heading)
        return {line: self.type(line) for block in blocks(heading, "sh") for line in block.splitlines()}

    def type(self, line):
        server = self.server
        print(line)
        if verb := re.fullmatch(r"sudo systemctl (start|stop|restart) cetcd", line):
            if verb[1] != "start" and server.running():
                assert server.stop() == 0
            return server.start() if verb[1] != "stop" else None
        line = re.sub(r"^sudo (-u cetcd )?", "", line)
        for example, own in {
            "/var/lib/cetcd": server.data_dir,
            "/etc/cetcd": server.home,
            "/mnt/safe": server.home / "safe",
            "127.0.0.1:8379": server.host,
            "root:cetcd": f"{os.getuid()}:{os.getgid()}",
            "-o cetcd": f"-o {os.getuid()}",
            "-g cetcd": f"-g {os.getgid()}",
        }.items():
            line = line.replace(example, str(own))
        line = re.sub(r"(^|&& +)cetcd ", rf"\1{BINARY} ", line)
        environment = environment_of(server, AWS_EC2_METADATA_DISABLED="true", CETCD_MONITOR_LOW_DISK_MIB="256", **self.variables)
        done = subprocess.run(
            ["bash", "-c", line],
            capture_output=True,
            text=True,
            stdin=subprocess.DEVNULL,
            timeout=300,
            check=False,
            cwd=server.home,
            env=environment,
        )
        assert done.returncode == 0, f"{line}: {done.returncode}\n{done.stdout}{done.stderr}\n{server.log_tail(30)}"
        if "--new-host" in line:
            # test_package.py has the real package, for which the command does these two steps itself.
            assert not server.running() and f"cetcd serve --data-dir {server.data_dir} " in done.stderr
            shutil.copy(server.home / "safe/cetcd.toml", server.config)
            server.start()
        return done.stdout


def kill_everything(server):
    server.kill()
    processes.end_all(server.data_dir)


@contextlib.contextmanager
def writing(endpoint, certificates):
    writer = SteadyWriter([endpoint], certificates)
    writer.start()
    try:
        until("the writer's puts are acknowledged", lambda: len(writer.acknowledged) > 20)
        yield writer
    finally:
        writer.over.set()
        writer.join()


@pytest.fixture
def minio():
    with Minio() as started:
        yield started


@pytest.fixture
def server(minio):
    with Server({"AWS_EC2_METADATA_DISABLED": "true"}) as started:
        started.start()
        yield started


@pytest.mark.timeout(900)
def test_the_guide_brings_back_a_host_from_its_bucket_and_key(server, minio, version, tmp_path):
    (settings,) = blocks("Prepare", "toml")
    settings = re.sub(r's3://[^"]+', minio.url(), settings).replace("ACCESS_KEY", ACCESS_KEY).replace("SECRET_KEY", minio.secret)
    follow_the_guide(server, settings, version, tmp_path)


def follow_the_guide(server, settings, version, tmp_path):
    """Runs every section, with `settings` as the `[backup]` table."""
    operator, api = Operator(server), Sdk(server)
    sizes = {"orders": 3, "payments": 3, "sessions": 1}
    instances = {name: made(server, version, tmp_path / name, size, name=name) for name, size in sizes.items()}
    cetcd(server, "snapshot", "create", "orders", "in-the-data-directory")
    server.config.write_text(f"{server.config.read_text()}\n{settings}")
    assert re.search(r"^backups +ok ", operator.follow("Prepare")["sudo cetcd doctor"], re.MULTILINE)
    cetcd(server, "auth", "enable", "payments", CETCD_ROOT_PASSWORD=PASSWORD)
    keys = server.credentials()

    saved = {}
    with contextlib.ExitStack() as load:
        writers = {name: load.enter_context(writing(etcd["Endpoint"], files)) for name, (_, etcd, files) in instances.items()}
        # The store's copy in the bucket must know the instances. It need not know the snapshots that follow.
        assert server.stop() == 0
        server.start()
        for name, writer in writers.items():
            saved[name] = dict(writer.acknowledged)
            cetcd(server, "snapshot", "create", name, "last")
        kill_everything(server)
    shutil.rmtree(server.data_dir)
    server.config.write_text("")
    (rehearsed,) = operator.follow("Rehearse").values()
    assert rehearsed.count(" passed ") == 3 and not server.data_dir.exists()

    server.start()  # as the package does when it is installed
    said = operator.follow("Recover a lost host")
    assert said["sudo cetcd snapshot restore --all --dry-run"].count(" would-restore ") == 3
    assert said["sudo cetcd snapshot restore --all"].count(" restored ") == 3
    cetcd(server, "wait", "orders", "--for", "healthy")
    assert server.credentials() == keys
    for name, (instance, etcd, files) in instances.items():
        now = described(api, instance)
        assert (now["Status"], now["Endpoint"], len(now["Members"])) == ("running", etcd["Endpoint"], sizes[name])
        assert "cetcd upgrade" not in cetcd(server, "events", instance, "--limit", "100")
        with Client(etcd["Endpoint"], files) as client:
            found = client.prefix("steady/")
            assert [key for key, number in saved[name].items() if int(found.get(key, 0)) < number] == []
            assert client.put("after", "the recovery") > writers[name].revision
    _, payments, files = instances["payments"]
    status = etcdctl(version, payments["Endpoint"], files, "--user", f"root:{PASSWORD}", "auth", "status").stdout
    assert "Authentication Status: true" in status
    assert {line["Result"] for line in cetcd(server, "snapshot", "restore", "--all", "-o", "json")} == {"skipped"}

    orders, etcd, files = instances["orders"]
    members = member_processes(server, orders)
    assert server.stop() == 0
    os.truncate(server.data_dir / "cetcd.db", 5000)
    operator.follow("Recover a lost store")
    assert member_processes(server, orders) == members
    with Client(etcd["Endpoint"], files) as client:
        assert client.get("after") == "the recovery"
        cetcd(server, "snapshot", "create", "orders", "good")
        cetcd(server, "backup-policy", "delete", "orders", "frequent")
    operator.follow("Restore one instance")
    assert member_processes(server, orders) != members

    cetcd(server, "settings", "sessions", "--name", "invoices")
    cetcd(server, "delete", "invoices")
    (again,) = operator.follow("Restore a deleted or unknown instance").values()
    with Client(described(api, again.strip())["Endpoint"], credentials_of(api, again.strip(), tmp_path / "again")) as client:
        assert client.prefix("steady/").keys() >= saved["sessions"].keys()
    key = (server.data_dir / "master.key").read_bytes()
    operator.follow("Rotate the master key")
    assert (server.home / "safe/master.key").read_bytes() == (server.data_dir / "master.key").read_bytes() != key
    cetcd(server, "snapshot", "verify", "orders", "good")
    sections = [part.partition("\n")[0] for part in GUIDE.read_text().split("\n## ") if "```sh" in part]
    assert operator.followed == [section for section in sections if section not in (LONG_WAY, ONLY_DATA, SECOND_SITE, *CLONES)]


def restore_all(server, *options, code=0, **environment):
    """The report's lines by instance name."""
    done = subprocess.run(
        [BINARY, "snapshot", "restore", "--all", "-o", "json", *options],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
        env=environment_of(server, **environment),
    )
    assert done.returncode == code, done.stdout + done.stderr
    return {line["Name"]: line for line in json.loads(done.stdout)}


def results(lines):
    return {name: (line["Result"], line["Snapshot"]) for name, line in lines.items()}


def lose_members(server, instance):
    """Call it while serve is stopped."""
    for process in member_processes(server, instance).values():
        process.kill()
    until("the members are dead", lambda: not member_processes(server, instance))
    shutil.rmtree(server.data_dir / "runtime/members" / instance)


def snapshot_of(server, instance, client, name):
    """Takes a snapshot in which the key `state` has the snapshot's name. Returns its data file."""
    folder = server.data_dir / "backups" / instance / "data"
    before = set(folder.glob("*"))
    client.put("state", name)
    cetcd(server, "snapshot", "create", instance, name)
    cetcd(server, "snapshot", "test", instance, name)
    (file,) = set(folder.glob("*")) - before
    return file


def damage(file):
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1
    file.write_bytes(content)


@pytest.mark.timeout(600)
@pytest.mark.variant
def test_all_restores_each_lost_instance_from_its_newest_usable_snapshot(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instances = {name: made(server, version, tmp_path / name, 1, name=name) for name in ("bare", "lost", "alive")}
    for instance, _, _ in instances.values():
        quiet(api, instance)
    with contextlib.ExitStack() as stack:
        lost, alive = (stack.enter_context(Client(instances[name][1]["Endpoint"], instances[name][2])) for name in ("lost", "alive"))
        snapshot_of(server, instances["alive"][0], alive, "old")
        alive.put("state", "newer than any snapshot")
        snapshot_of(server, instances["lost"][0], lost, "recorded")
        cetcd(server, "store", "backup", str(tmp_path / "copy"))
        _, damaged, missing = (snapshot_of(server, instances["lost"][0], lost, name) for name in ("unrecorded", "damaged", "missing"))
        assert server.stop() == 0
        damage(damaged)
        missing.unlink()
        for name in ("bare", "lost"):
            lose_members(server, instances[name][0])
        cetcd(server, "store", "restore", str(tmp_path / "copy"))
        server.start()

        refused = restore_all(server, code=1)["lost"]
        assert refused["Result"] == "failed" and "The snapshot missing is newer" in refused["Detail"]
        assert restore_all(server, "--dry-run", "--accept-loss", code=1)["lost"]["Result"] == "would-restore"
        assert not member_processes(server, instances["lost"][0])
        lines = restore_all(server, "--accept-loss", code=1)
        assert results(lines) == {"bare": ("failed", None), "lost": ("restored", "unrecorded"), "alive": ("skipped", None)}
        assert "no good snapshot" in lines["bare"]["Detail"]
        until("the restored instance serves", lost.answers)
        assert (lost.get("state"), alive.get("state")) == ("unrecorded", "newer than any snapshot")
    assert f"cetcd delete {instances['bare'][0]}" in cetcd(server, "status"), "a restore would be refused without a snapshot"


@pytest.mark.timeout(600)
@pytest.mark.variant
def test_all_covers_other_accounts_and_regions_and_continues_after_an_interruption(own_server, version, tmp_path):
    server = own_server
    tenant = new_account(server, "tenant")
    theirs = {"TENCENTCLOUD_SECRET_ID": tenant["SecretId"], "TENCENTCLOUD_SECRET_KEY": tenant["SecretKey"]}
    theirs["TENCENTCLOUD_REGION"] = "ap-shanghai"
    own, _, _ = made(server, version, tmp_path, 1, name="own")
    other = cetcd(server, "create", "other", "--size", "1", "--version", version, **theirs).strip()
    try:
        cetcd(server, "snapshot", "create", own, "one")
        cetcd(server, "snapshot", "create", other, "two", **theirs)
        cetcd(server, "resize", own, "3", "--no-wait")
        kill_everything(server)
        shutil.rmtree(server.data_dir / "runtime/members")
        server.start()

        assert list(restore_all(server, "--dry-run", **theirs)) == ["other"]
        assert {line["Result"] for line in restore_all(server, "--no-wait").values()} == {"started"}
        assert {line["Result"] for line in restore_all(server).values()} <= {"restored", "skipped"}
        until_idle(Sdk(server), own)
        assert len(member_processes(server, own)) == 3
        cetcd(server, "wait", other, "--for", "running", "--timeout", "60", **theirs)
        for instance, environment in ((own, {}), (other, theirs)):
            tasks = cetcd(server, "tasks", instance, "-o", "json", **environment)
            assert [task["LifeState"] for task in tasks if task["TaskType"].startswith("restore")] == ["done"]
    finally:
        if server.running():
            cetcd(server, "delete", other, **theirs)


@pytest.mark.timeout(600)
@pytest.mark.variant
def test_all_keeps_a_survivor_and_latest_falls_back_for_a_new_instance(own_server, version, tmp_path):
    server, api = own_server, Sdk(own_server)
    instance, etcd, files = made(server, version, tmp_path, 3, name="orders")
    quiet(api, instance)
    with Client(etcd["Endpoint"], files) as client:
        snapshot_of(server, instance, client, "good")
        damage(snapshot_of(server, instance, client, "damaged"))
    assert server.stop() == 0
    survivor, *others = member_processes(server, instance).values()
    for process in others:
        process.kill()
    until("only one member runs", lambda: len(member_processes(server, instance)) == 1)
    for process in others:
        shutil.rmtree(process.flag("data-dir"))
    server.start()
    until("the quorum is lost", lambda: "has lost quorum" in cetcd(server, "status"))
    line = restore_all(server, "--timeout", "2", code=1)["orders"]
    assert line["Result"] == "failed" and "newer data than any snapshot" in line["Detail"]
    assert list(member_processes(server, instance).values()) == [survivor]

    copy = cetcd(server, "snapshot", "restore", "orders", "--at", "latest", "--new", "copy", "--size", "1").strip()
    with Client(described(api, copy)["Endpoint"], credentials_of(api, copy, tmp_path / "copy")) as client:
        assert client.get("state") == "good"
    until("the failed attempt is deleted", lambda: sorted(cetcd(server, "list", "-o", "name").split()) == sorted([instance, copy]))


@pytest.mark.parametrize(
    "arguments",
    ["", "orders", "--at latest", "orders one --at latest", "orders --latest", "orders --all", "--all --new copy", "--all --size 1"],
)
def test_contradictory_restore_arguments_are_refused(arguments):
    done = subprocess.run([BINARY, "snapshot", "restore", *arguments.split()], capture_output=True, text=True, check=False)
    assert done.returncode == 2, done.stderr
