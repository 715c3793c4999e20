"""Every command and every program of the README and the guides, in their order, in a folder of its own."""

import os
import re
import shlex
import subprocess
import sys
from itertools import takewhile
from pathlib import Path

import pytest
from support.alertmanager import alertmanager
from support.clients import Sdk
from support.command import cetcd
from support.etcd import etcdctl
from support.guides import blocks, commands
from support.imports import Source
from support.life import described
from support.members import made
from support.prometheus import found
from support.server import DEFAULT_ARCHIVE, BINARY, ROOT, VERSIONS, Server, free_port, version_to_test
from support.terminal import on_screen
from support.waiting import until
from test_other_sdks import prepared

# What builds the whole project or runs these tests. `make test` is what runs them; `make up` is tried in a fresh clone.
NOT_HERE = ("make up", "make test")
ON_KUBERNETES = ("helm ", "kubectl ")  # test_chart.py types these
# test_single_sign_on.py types these.
WITH_PROVIDER = ("cetcd access role write", "cetcd access user sign-out", "cetcd login https://")
ENVIRONMENT = ". .cetcd/env.sh"
EXAMPLES = ("orders", "sessions")  # the names of instances in the guides
SDKS = ("docs/guides/automate.md", "Use the SDKs")
MIRROR = "etcdctl --endpoints OLD"  # it never ends, and has a test of its own
TESTED_ELSEWHERE = ("disaster-recovery", "attach", "migrate", "release", "undo")
# Sections of the other guides that have a test of their own.
SECTIONS_TESTED_ELSEWHERE = {
    "backups": ["Restore to a point in time"],
    "connect": ["Reach an instance"],
    "operate": ["Keep a prefix in Git"],
    "troubleshoot": ["Find out who loads a cluster"],
}
# These need a service that can archive. Each has a guide, its heading, and the sections to skip.
WITH_ARCHIVE = {
    "point-in-time": ("docs/guides/backups.md", "Restore to a point in time"),
    "history": ("docs/guides/undo.md", None, ["Undo for your Kubernetes cluster"]),
    "load": ("docs/guides/troubleshoot.md", "Find out who loads a cluster"),
}
ENGLISH = sorted({str(page.relative_to(ROOT)) for page in ROOT.glob("docs/*/*.md") if ".zh-CN" not in page.name})
PAGES = ["README.md", *(page for page in ENGLISH if page.startswith("docs/guides/"))]
REFERENCE = [page for page in ENGLISH if page.startswith("docs/reference/")]


class Shell:
    """Somebody who types the README's lines, each into the same shell. What the page calls by an example's name is made
    where it is not there yet."""

    def __init__(self, server):
        self.server, self.home = server, server.home
        (self.home / "elsewhere").mkdir()
        (self.home / ".cetcd").symlink_to(server.data_dir)
        self.state = self.home / "shell"
        clean = {key: value for key, value in os.environ.items() if not key.startswith(("CETCD_", "TENCENTCLOUD_"))}
        # Installed clients are on the PATH, and etcd versions in the cache folder. tccli writes its log to HOME.
        self.environment = {**clean, "HOME": str(self.home), "XDG_CONFIG_HOME": str(self.home / ".config"), "CETCD_ETCD_VERSIONS_DIR": str(VERSIONS),
                            "CETCD_MONITOR_LOW_DISK_MIB": "256", "PATH": f"{os.path.dirname(sys.executable)}:{clean['PATH']}"}
        self.state.write_text("")
        write_env = 'lib=$1; shift; . "$lib"; write_env "$@"'
        self.run(["bash", "-c", write_env, "env", str(ROOT / "scripts/lib.sh"), str(server.data_dir), server.host, str(BINARY)])

    def run(self, command, **more):
        done = subprocess.run(command, capture_output=True, text=True, timeout=240, check=False, cwd=self.home, env={**self.environment, **more})
        assert done.returncode == 0, f"{command}: {done.returncode}\n{done.stdout}{done.stderr}\n{self.server.log_tail(20)}"
        return done.stdout

    def instances(self) -> dict[str, str]:
        return {one["Name"]: one["InstanceId"] for one in cetcd(self.server, "list", "--output", "json")}

    def instance(self, name):
        """Returns the ID of the instance with this name. If there is none, a spare one is renamed or a new one created."""
        there = self.instances()
        if name in there:
            return there[name]
        spare = next((instance for other, instance in there.items() if other not in EXAMPLES), None)
        if not spare:
            return cetcd(self.server, "create", name, "--size", "1").strip()
        cetcd(self.server, "settings", spare, "--name", name)
        return spare

    def prepare(self, line: str) -> None:
        """Provides the instances that a line uses, and frees the name of one that it creates."""
        for name in (word for word in line.split() if word in EXAMPLES):
            if not line.startswith(f"cetcd create {name}"):
                self.instance(name)
            elif earlier := self.instances().get(name):
                cetcd(self.server, "settings", earlier, "--name", f"earlier-{earlier}")
        if deleted := re.fullmatch(r"cetcd snapshot delete (\S+) --all", line):
            self.server.request_deletion(self.instance(deleted[1]))
            until("the instance is deleted", lambda: deleted[1] not in self.instances(), 120)

    def task(self):
        """One that can be cancelled: adding two members takes longer than asking for it."""
        instance = self.instance("orders")
        cetcd(self.server, "resize", instance, "5", "--no-wait")
        return next(task["TaskID"] for task in cetcd(self.server, "tasks", instance, "--output", "json") if task["LifeState"] == "process")

    def serial(self):
        """The serial number of a certificate issued for the user `app`."""
        issued = cetcd(self.server, "credentials", "list", self.instance("orders"), "--output", "json")
        return next(certificate["SerialNumber"] for certificate in issued if certificate["CommonName"] == "app")

    def prometheus(self):
        return cetcd(self.server, "prometheus", "list", "--output", "json")[0]["PrometheusId"]

    def type(self, line):
        line = re.sub(r"\betcd-abcd1234\b", lambda _: self.instance("orders"), line)
        line = re.sub(r"\bTASK\b", lambda _: self.task(), line)
        line = re.sub(r"\bSERIAL\b", lambda _: self.serial(), line)
        line = re.sub(r"\bprom-abcd1234\b", lambda _: self.prometheus(), line)
        line = line.replace("127.0.0.1:8379", self.server.host).replace("/elsewhere", f"{self.home}/elsewhere").replace("=…", "=correct-horse")
        line = line.replace("VERSION", version_to_test()).removeprefix("sudo ").replace("/srv/", f"{self.home}/srv/")
        if line.startswith("cetcd downgrade"):  # the line before it upgrades to the next minor version
            line = f"{line.rpartition(' ')[0]} {self.first_version}"
        if line.startswith("cetcd upgrade"):
            self.first_version = described(Sdk(self.server), self.instance(line.split()[2]))["Version"]
            # Only a person is asked about a new minor version.
            words = shlex.split(line, comments=True)[1:]
            is_asked = "new minor version" in on_screen(self.server, *words, "--dry-run").text
            return on_screen(self.server, *words, answers=["y"] * is_asked).text
        if line.startswith("cetcd versions import"):  # on another host
            line = f"CETCD_ETCD_VERSIONS_DIR=elsewhere/versions {line}"
        if line.startswith("cetcd import"):  # the line before it saves the file from the old cluster
            with Source(self.home, version_to_test()) as old:
                old.save(self.home / "snapshot.db")
        line = line.replace("cetcd console", "cetcd console --no-open")
        print(line)
        # What the page says beside the line: with serve stopped, after a loss.
        is_recovery = line.startswith(("cetcd store recover", "cetcd store restore"))
        if is_recovery:
            assert self.server.stop() == 0
            for file in self.server.data_dir.glob("cetcd.db*"):
                file.unlink()
        # The password that `auth enable` asks for on a terminal.
        script = f'. "{self.state}"\n{line}\ncode=$?\nexport -p >"{self.state}"\nexit $code'
        said = self.run(["bash", "-c", script], CETCD_ROOT_PASSWORD="correct-horse")
        if is_recovery:
            self.server.start()
        return said


@pytest.fixture(scope="module")
def shell():
    folder, _ = found()
    settings = {"CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000", "CETCD_PROMETHEUS_BINARY": f"{folder}/prometheus" if folder else ""}
    settings |= {"CETCD_INTERNET_ADDRESS": "127.255.0.1", "CETCD_INTERNET_PORTS": f"{(port := free_port())}-{port}"}
    settings["CETCD_CONSOLE_KEYS"] = "read"
    settings["CETCD_LIMITS_INSTANCES_PER_REGION"] = "10"  # All pages share this server, and leave their instances.
    with alertmanager() as url:
        with Server({**settings, "CETCD_ALERTS_ALERTMANAGER": url}) as server:
            shell = Shell(server.start())
            # What needs a program that this machine does not have.
            shell.impossible = [f"cetcd prometheus {word}" for word in ("attach", "get", "detach", "delete") if not folder]
            shell.impossible += [] if url else ["cetcd silence"]
            shell.impossible += ["sudo "] if os.geteuid() else []
            yield shell


@pytest.mark.timeout(600)
@pytest.mark.parametrize("page", [page for page in PAGES if Path(page).stem not in TESTED_ELSEWHERE])
@pytest.mark.variant
def test_every_command_works_as_it_stands(shell, page):
    lines = commands(page, without=SECTIONS_TESTED_ELSEWHERE.get(Path(page).stem, ()))
    if ENVIRONMENT not in takewhile(lambda line: not line.startswith("cetcd "), lines):
        shell.type(ENVIRONMENT)
    for language, text in blocks(page):
        if language == "yaml":  # its first line names the file
            (shell.home / text.split()[1]).write_text(text)
    for line in lines:
        if line in NOT_HERE or line.startswith((*ON_KUBERNETES, *WITH_PROVIDER, MIRROR, *shell.impossible)):
            continue
        shell.prepare(line)
        shell.type(line)


@pytest.fixture
def fresh_shell():
    with Server(DEFAULT_ARCHIVE, remote=False) as server:  # There is no archive with `runtime.agent`.
        shell = Shell(server.start())
        shell.type(ENVIRONMENT)
        yield shell


def timeless_lines(text):
    return {" ".join(line.split()) for line in re.sub(r"\d{4}-\S+Z|\d+ seconds? ago", "TIME", text).splitlines()}


def test_the_readme_example_prints_what_it_shows(fresh_shell):
    fresh_shell.type("cetcd create demo --size 1 && cetcd kv put demo hello world")  # as after `make up`
    for step in dict(blocks("README.md"))["console"].split("$ ")[1:]:
        command, _, shown = step.partition("\n")
        answers = re.findall(r"(?:its number:|\[y/N\]) (\w+)$", shown, re.M)
        screen = on_screen(fresh_shell.server, *shlex.split(command)[1:], answers=answers)
        assert timeless_lines(shown) <= timeless_lines("\n".join(screen.lines))
    assert fresh_shell.type("cetcd kv get demo /config/mode") == "fast"


@pytest.mark.parametrize("guide", WITH_ARCHIVE)
@pytest.mark.variant
def test_guides_that_use_the_archive_work(fresh_shell, guide):
    if guide == "load":
        fresh_shell.type("cetcd create orders --size 1")
    page, output = blocks(*WITH_ARCHIVE[guide]), set()
    for line in "".join(text for language, text in page if language == "sh").splitlines():
        printed = fresh_shell.type(f"{line} 2>&1" if line.startswith("cetcd undo") else line)
        output |= timeless_lines(printed)
        if line.startswith("cetcd kv get"):  # Its comment is the expected value.
            assert printed == line.partition("# ")[2]
    if guide == "history":
        assert timeless_lines("".join(text for language, text in page if language == "text")) <= output


def test_the_python_program_writes_backs_up_and_resizes(fresh_shell):
    server, program = fresh_shell.server, "".join(text for language, text in blocks(*SDKS) if language == "python")
    (server.home / "program.py").write_text(program.replace("127.0.0.1:8379", server.host))
    created, *others = fresh_shell.type("python program.py").splitlines()
    assert re.match(r"etcd-\w{8} https://127\.", created)
    assert others == ["Wrote revision 2", "create_snapshot done", "resize_instance done"]
    assert cetcd(server, "kv", "get", "from-python", "hello") == "world"
    assert "first" in cetcd(server, "snapshot", "list", "from-python")
    assert len(cetcd(server, "get", "from-python", "-o", "json")["Members"]) == 5


@pytest.mark.variant
def test_the_go_program_lists_instances(shell):
    prepared("go")
    program, = (text for language, text in blocks(*SDKS) if language == "go")
    shell.type(ENVIRONMENT)
    (shell.home / "main.go").write_text(program.replace("127.0.0.1:8379", shell.server.host))
    # With the caches of whoever runs the tests.
    go = f"HOME={shlex.quote(os.environ['HOME'])} GOFLAGS=-mod=readonly go"
    assert '"Etcds"' in shell.type(f"cd {ROOT}/tests/go && {go} run {shell.home}/main.go")


@pytest.mark.variant
def test_keys_move_in_from_another_etcd(own_server, version, tmp_path):
    old = made(own_server, version, tmp_path / "old", 1)
    new = made(own_server, version, tmp_path / "new", 1, name="new")
    ctl = lambda cluster, *words: etcdctl(version, cluster[1]["Endpoint"], cluster[2], *words).stdout
    cetcd(own_server, "credentials", old[0], "--write", "old")
    cetcd(own_server, "credentials", new[0], "--write", "new")
    line, = (line for line in commands("docs/guides/import.md", "Copy only the keys") if line.startswith(MIRROR))
    line = line.replace("OLD", f"{old[1]['Endpoint']} --cacert old/ca.crt --cert old/client.crt --key old/client.key")
    ctl(old, "put", "before", "1")
    with subprocess.Popen(line.replace("ENDPOINT", new[1]["Endpoint"]).split(), executable=VERSIONS / version / "etcdctl", cwd=own_server.home) as mirror:
        try:
            until("what was there is copied", lambda: ctl(new, "get", "before"))
            ctl(old, "put", "last", "2")
            until("a change follows", lambda: ctl(new, "get", "last"))
        finally:
            mirror.kill()


def test_example_commands_name_their_instance() -> None:
    with_id = [line for page in [*PAGES, *REFERENCE] for line in commands(page) if re.search(r"\betcd-[a-z]{4}\d{4}\b", line)]
    # A policy can name an instance only by its ID.
    assert [line for line in with_id if "cetcd access " not in line] == []


def test_both_languages_have_the_same_commands_and_programs():
    files = lambda page: [(language, re.sub(r" +# .*", "", text)) for language, text in blocks(page) if language != "sh"]
    for page in [*PAGES, *REFERENCE]:
        chinese = page.replace(".md", ".zh-CN.md")
        assert commands(chinese) == commands(page)
        assert files(chinese) == files(page)


@pytest.mark.parametrize("page", [page for page in [*PAGES, *REFERENCE] if "toml" in dict(blocks(page))])
def test_the_settings_in_a_guide_are_valid(page, tmp_path):
    for language, text in blocks(page):
        if language == "toml":
            (tmp_path / "cetcd.toml").write_text(text)
            # This command loads and validates the settings, and contacts none of the addresses in them.
            command = [BINARY, "--data-dir", tmp_path, "versions", "--config", "cetcd.toml", "import", "no-such-bundle"]
            done = subprocess.run(command, cwd=tmp_path, env={"HOME": str(tmp_path)}, capture_output=True, text=True, check=False)
            assert "no-such-bundle" in done.stderr, done.stderr
