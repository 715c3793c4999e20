"""Every kind of instance goes through the everyday jobs. The commands and samples that cetcd prints on the way are run."""

import contextlib
import itertools
import json
import os
import re
import stat
import subprocess

import pytest
from support import container
from support.callers import call, new_user, policy
from support.command import cetcd, environment_of, output_of
from support.samples import connect_page, run_sample
from support.server import BINARY, VERSIONS, free_port, needs_own_members
from support.sites import host
from support.source import Source
from support.terminal import on_screen
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(900)]

PASSWORD, NEW_PASSWORD = "first: 'secret'", "second-secret"
READER = "QcloudCetcdKeyReadOnlyAccess"
QUICK, ALL = ("etcdctl", "Python", "Go"), ("etcdctl", "Python", "Go", "Java", "Rust")
PLACEHOLDERS = {"CIDR": "127.0.0.0/8", "NAME": "printed", "USER": "printed", "PREFIX": "/printed/", "DIR": "printed", "SNAPSHOT": "first"}
# A command is quoted in a sentence, or ends a line.
PRINTED = re.compile(r"`(cetcd [^`]+)`|(?:^ *|: )((?:cetcd|etcdctl --|ETCDCTL_PASSWORD=)[^:\n].*)", re.MULTILINE)


class Person:
    """Has a shell with cetcd and etcdctl, and knows root's password."""

    def __init__(self, server, version, name):
        self.server, self.name = server, name
        tools = server.home / "bin"
        tools.mkdir()
        (tools / "cetcd").symlink_to(BINARY)
        self.variables = {"PATH": f"{tools}:{VERSIONS / version}:{os.environ['PATH']}"}
        # Sentences use these as the names of the server and of a group of commands.
        self.followed = {"cetcd serve", "cetcd kv"}

    def type(self, line, code=0, **variables):
        """Returns the output of a command. INSTANCE stands for the instance's name."""
        command = ["bash", "-e", "-c", line.replace("INSTANCE", self.name)]
        environment = environment_of(self.server, **self.variables | variables)
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        done = subprocess.run(command, cwd=self.server.home, env=environment, text=True, timeout=120, check=False, **streams)
        print(f"$ {line}\n{done.stdout}")
        assert done.returncode == code, done.stdout
        assert PASSWORD not in done.stdout and NEW_PASSWORD not in done.stdout
        return done.stdout

    def do(self, line, code=0, key="hello"):
        """Types a command, and then each command in its output. An indented etcdctl runs in the directory that was written."""
        output = self.type(line, code)
        folder = "".join(re.findall(r"--(?:write|out) (\w+)", line))
        for found in PRINTED.finditer(output):
            command = " ".join((found[1] or found[2]).split())
            command = re.sub("|".join(rf"\b{word}\b" for word in PLACEHOLDERS), lambda word: PLACEHOLDERS[word[0]], command)
            if "etcdctl --" in command:
                self.connect(command, output, key, folder if found[0].startswith("  ") else ".")
            elif command not in self.followed:
                self.followed.add(command)
                self.follow(command)
        return output

    def connect(self, command, output, key, folder):
        password = self.variables.get("CETCD_ROOT_PASSWORD") if "unless ETCDCTL_PASSWORD is set" in " ".join(output.split()) else None
        arguments = "" if " put " in command else f"put {key} world"
        assert "OK" in self.type(f"cd {folder}; {command} {arguments}", ETCDCTL_PASSWORD=password)

    def follow(self, command):
        if command.endswith("--password"):
            on_screen(self.server, *command.split()[1:], answers=[NEW_PASSWORD] * 2)
        elif command.startswith("cetcd auth grant"):
            self.type(f"{command} --accept-bypass")
        elif command.startswith("cetcd undo") or command.endswith("--allow-keys off"):
            # These would take back the job that was just done.
            self.type(f"{command} --dry-run")
        elif command.startswith("cetcd auth password"):
            self.type(command, CETCD_ROOT_PASSWORD=PASSWORD)
        elif command.startswith("cetcd credentials issue"):
            assert "PRIVATE KEY" in self.type(f"{command} --accept-bypass")
        else:
            self.do(command)


def hosted(*flags):
    def prepare(cleanup, version):
        port = free_port()
        settings = {"CETCD_INTERNET_ADDRESS": "127.0.0.1", "CETCD_INTERNET_PORTS": f"{port}-{port}", "CETCD_INTERNET_ANONYMOUS": "true"}
        person = Person(cleanup.enter_context(host(settings)).start(), version, "shop")
        if "--client-auth=password" in flags:
            person.variables["CETCD_ROOT_PASSWORD"] = PASSWORD
        person.do(f"cetcd create INSTANCE --size=1 --version={version} {' '.join(flags)}")
        return person

    return prepare


def in_container(cleanup, version):
    server = cleanup.enter_context(container.container(CETCD_ROOT_PASSWORD=PASSWORD))
    container.start(server)
    person = Person(server, version, container.NAME)
    person.variables["CETCD_ROOT_PASSWORD"] = PASSWORD
    return person


def attached(cleanup, version):
    server = cleanup.enter_context(host({})).start()
    source = Source(server.home / "source", version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port()))
    person = Person(server, version, "shop")
    person.do(f"cetcd attach INSTANCE --archive --endpoints {cleanup.enter_context(source).urls[0]}")
    person.source = source
    return person


def kind(name, prepare, samples=QUICK, is_first_tier=False):
    return pytest.param(name.split("-")[0], prepare, samples, id=name, marks=() if is_first_tier else pytest.mark.variant)


KINDS = [
    kind("certificate", hosted(), is_first_tier=True),
    kind("password", hosted("--client-auth=password"), is_first_tier=True),
    kind("certificate-all-samples", hosted(), ALL),
    kind("password-all-samples", hosted("--client-auth=password"), ALL),
    kind("password-plain", hosted("--client-auth=password", "--no-tls"), ALL),
    kind("none", hosted("--client-auth=none"), ALL),
    kind("none-plain", hosted("--client-auth=none", "--no-tls"), ALL),
    kind("password-container", in_container),
    kind("attached", attached),
]


def connect(person, needs, samples):
    if needs == "attached":
        for line in ("credentials INSTANCE --write tls", "env INSTANCE", "ctl INSTANCE -- get hello"):
            assert "--allow-keys" in person.do(f"cetcd {line}", code=3 if "credentials" in line else 1)
        return

    person.do("cetcd credentials INSTANCE --write tls")
    login = re.findall(r"^  (export .*)", person.type("cetcd env INSTANCE"), re.MULTILINE)
    assert bool(login) == (needs == "password")
    assert "OK" in person.type("; ".join(['eval "$(cetcd env INSTANCE)"', *login, "etcdctl put hello world"]))
    assert "world" in person.do("cetcd ctl INSTANCE -- get hello")

    folder = person.server.home / "downloads"
    folder.mkdir()
    page = connect_page(person.server, cetcd(person.server, "get", person.name, "-o", "json")["InstanceId"], folder)
    assert set(page["samples"]) == set(ALL)
    assert (folder / "client.key").exists() == (needs == "certificate")
    for name in samples:
        printed = run_sample(name, page["samples"][name], folder, person.variables)
        assert printed.split()[-1] == ("OK" if name == "etcdctl" else "world"), name
    for command in page["commands"]:
        person.do(f"echo '{command}'")


def watch(person, needs):
    if needs == "attached":
        assert "Run etcdctl with your own" in person.do("cetcd kv watch INSTANCE /app/mode", code=1)
        assert "fast" in person.source.etcdctl("get", "/app/mode").stdout
        return

    command = [BINARY, "kv", "watch", person.name, "/app/mode", "--rev=1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment_of(person.server, **person.variables)) as watcher:
        line = watcher.stdout.readline()
        watcher.kill()
    assert line == "PUT /app/mode fast\n"


def undo(person):
    person.do("cetcd kv del INSTANCE /app/mode")
    until("history has the deletion", lambda: "/app/" in person.type("cetcd history INSTANCE --deleted || true"), 120)
    person.do("cetcd history INSTANCE /app/mode")
    person.do("cetcd undo INSTANCE /app/mode --deleted --yes")
    assert person.type("cetcd kv get INSTANCE /app/mode") == "fast"


def restore(person, needs):
    person.do("cetcd backup INSTANCE first")
    person.do("cetcd kv put INSTANCE /app/mode slow")
    if needs == "attached":
        assert "--new" in person.do("cetcd restore INSTANCE first --replace --yes", code=3)
        person.do("cetcd restore INSTANCE first --new copy --size 1")
    else:
        person.do("cetcd restore INSTANCE first --replace --yes")
    assert person.type(f"cetcd kv get {'copy' if needs == 'attached' else 'INSTANCE'} /app/mode") == "fast"


def add_user(person, needs):
    grant = "cetcd auth grant INSTANCE app --write-prefix /app/ --out app --enable-auth --accept-bypass"
    if needs == "attached":
        assert "`etcdctl user add`" in person.do(grant, code=3)
        person.source.etcdctl("user", "add", "app", "--interactive=false", stdin=PASSWORD.split()[-1])
        return

    output = person.do(grant, key="/app/own")
    command = re.search("^(etcdctl|ETCDCTL_PASSWORD).*", output, re.MULTILINE)[0]
    assert "permission denied" in person.type(f"{command} put /other/key value", code=1)

    # The application keeps working when it gets another prefix.
    person.type(f"cp -r app running; {grant} --read-prefix /other/")
    person.type(f"{command.replace('/app/', '/running/')} get /other/key")
    person.do("cetcd auth user set INSTANCE second")


def change_password(person, needs):
    change = f"echo {NEW_PASSWORD} | cetcd auth password INSTANCE --password-stdin"
    if needs == "attached":
        assert "`etcdctl user passwd`" in person.do(change, code=3)
        person.source.etcdctl("user", "passwd", "app", "--interactive=false", stdin=NEW_PASSWORD)
        return

    person.do(change)
    person.variables["CETCD_ROOT_PASSWORD"] = NEW_PASSWORD
    assert "fast" in person.do("cetcd ctl INSTANCE -- get /app/mode")
    if needs != "certificate":
        assert "CETCD_ROOT_PASSWORD" in person.type("cetcd ctl INSTANCE -- get /app/mode", code=2, CETCD_ROOT_PASSWORD=PASSWORD)


@pytest.mark.parametrize(("needs", "prepare", "samples"), KINDS)
def test_everyday_jobs_work_as_printed(version, needs, prepare, samples):
    with contextlib.ExitStack() as cleanup:
        person = prepare(cleanup, version)
        connect(person, needs, samples)
        person.do("cetcd kv put INSTANCE /app/mode fast")
        assert person.do("cetcd kv get INSTANCE /app/mode") == "fast"
        watch(person, needs)
        undo(person)
        restore(person, needs)
        add_user(person, needs)
        change_password(person, needs)


@pytest.fixture(scope="module")
def shop(version):
    """A server with a password instance that has one key."""
    with host({}) as server:
        flags = ("--size=1", f"--version={version}", "--client-auth=password")
        cetcd(server.start(), "create", "shop", *flags, CETCD_ROOT_PASSWORD=PASSWORD)
        cetcd(server, "kv", "put", "shop", "hello", "world")
        yield server


def test_without_the_variable_a_person_is_asked_and_a_script_is_told(shop):
    assert "world" in on_screen(shop, "ctl", "shop", "--", "get", "hello", answers=[PASSWORD]).text
    assert "Set CETCD_ROOT_PASSWORD" in output_of(shop, "ctl", "shop", "--", "get", "hello", code=1)
    assert "world" in cetcd(shop, "ctl", "shop", "--", f"--user=root:{PASSWORD}", "get", "hello", CETCD_ROOT_PASSWORD="wrong")


def test_script_can_pass_its_own_login_after_env(shop, version):
    script = f'eval "$({BINARY} env shop)"; {VERSIONS / version}/etcdctl --user="root:$CETCD_ROOT_PASSWORD" get hello'
    environment = environment_of(shop, CETCD_ROOT_PASSWORD=PASSWORD)
    assert "world" in subprocess.check_output(["bash", "-e", "-c", script], env=environment, text=True, timeout=120)


def test_present_password_in_the_variable_changes_nothing_silently(shop):
    assert "nothing was changed" in output_of(shop, "auth", "password", "shop", CETCD_ROOT_PASSWORD=PASSWORD)

    on_screen(shop, "auth", "password", "shop", answers=[NEW_PASSWORD] * 2, CETCD_ROOT_PASSWORD=PASSWORD)
    assert "world" in cetcd(shop, "ctl", "shop", "--", "get", "hello", CETCD_ROOT_PASSWORD=NEW_PASSWORD)
    assert "is the value of CETCD_ROOT_PASSWORD" in output_of(shop, "auth", "password", "shop", CETCD_ROOT_PASSWORD=PASSWORD)


def test_saving_credentials_again_keeps_their_readers(shop, tmp_path):
    if os.geteuid():
        pytest.skip("giving files away takes root")

    for owner, again in itertools.product(("1001:7", ":7"), ("credentials", "env")):
        folder = tmp_path / f"{again}{owner}"

        def access(folder=folder):
            return {file.name: (file.stat().st_uid, file.stat().st_gid, stat.S_IMODE(file.stat().st_mode)) for file in folder.iterdir()}

        cetcd(shop, "credentials", "shop", "--write", str(folder), f"--owner={owner}")
        before = access()
        cetcd(shop, again, "shop", "--write", str(folder))
        assert access() == before and "client.key" in before


def test_advice_lets_a_colleague_read_one_instance(shop):
    named = new_user(shop, "named", policy(["Describe*"], []))
    viewer = new_user(shop, "viewer", policy(["DescribeEtcdInstances"], []))
    everything = new_user(shop, "everything", policy(["*"], []))
    denied = new_user(shop, "denied", policy(["Describe*"], ["DescribeEtcdCredentials"]))
    instance = cetcd(shop, "get", "shop", "-o", "json")["InstanceId"]

    for name, caller in (("named", named), ("viewer", viewer), ("everything", everything)):
        refusal = output_of(shop, "kv", "get", "shop", "hello", code=3 if caller is viewer else 1, **caller)
        document, write, attach = re.search(r"`echo '(.*)' \| cetcd ([^`]*)` and then `cetcd ([^`]*) USER`", refusal).groups()
        assert [one["resource"] for one in json.loads(document)["statement"]] == [f"qcs::cetcd:::instance/{instance}"]
        cetcd(shop, *write.split(), stdin=document)
        cetcd(shop, *attach.split(), name)
        assert cetcd(shop, "kv", "get", "shop", "hello", **caller) == "world"
        assert "hello" in cetcd(shop, "history", "shop", **caller)

    for caller in (viewer, everything):
        assert "Unauthorized" in call(shop, caller, "DeleteEtcdKey", InstanceId=instance, Key="aGVsbG8=", Unconditional=True).code
    assert "Unauthorized" in call(shop, viewer, "DescribeEtcdCredentials", InstanceId=instance).code

    cetcd(shop, "access", "policy", "attach", READER, "denied")
    assert "Unauthorized" in call(shop, denied, "DescribeEtcdKeys", InstanceId=instance).code
