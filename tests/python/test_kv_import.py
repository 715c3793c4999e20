"""`cetcd kv import`: its batches, its one line in the history, and keys in files."""

import base64
import json
import os
import random
import re
import shlex
import signal
import ssl
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest
from support.callers import new_user, policy
from support.command import cetcd, environment_of, output_of
from support.etcd import Client
from support.guides import commands
from support.members import made
from support.server import BINARY, NO_RATE_LIMIT, server_fixture
from support.terminal import on_screen
from support.waiting import until

USAGE, REFUSED, DIFFERS = 2, 3, 6
ROUTES = {"api": [], "direct": ["--address", "private"]}

server = server_fixture(NO_RATE_LIMIT, scope="module")


@pytest.fixture(scope="module")
def orders(server, version, tmp_path_factory):
    _, described, files = made(server, version, tmp_path_factory.mktemp("orders"), 1, name="orders")
    with Client(described["Endpoint"], files) as client:
        client.url, client.files = described["Endpoint"], files
        yield client


def kv(server, command, *words, **options):
    return cetcd(server, "kv", command, "orders", *words, **options)


def load(server, prefix, pairs, *words, **options):
    return kv(server, "import", "-", "--prefix", prefix, *words, stdin=json.dumps(pairs), **options)


def numbered(count, value):
    return {f"{number % 7}/{number:06}": value for number in range(count)}


def undo(server, printed):
    """Runs the printed commands. An undo that skips a key may exit with 1."""
    for command in printed:
        words = shlex.split(command.removeprefix("sudo "))[1:]
        done = subprocess.run(
            [BINARY, *words], input="", capture_output=True, text=True, env=environment_of(server), timeout=300, check=False
        )
        assert done.returncode == 0 or "skip" in done.stdout + done.stderr, done.stderr


def test_guide_keeps_a_prefix_in_git(server, orders, tmp_path):
    orders.put("/config/mode", "fast")
    orders.put("/config/db/url", "订单\r\n")
    identity = {f"GIT_{role}_{field}": "test@example.com" for role in ("AUTHOR", "COMMITTER") for field in ("NAME", "EMAIL")}
    environment = environment_of(server, PATH=f"{os.path.dirname(BINARY)}:{os.environ['PATH']}", HOME=str(tmp_path), **identity)

    def run(line):
        return subprocess.run(
            ["bash", "-c", line], input="", capture_output=True, text=True, cwd=tmp_path, env=environment, timeout=120, check=False
        )

    lines = commands("docs/guides/operate.md", "Keep a prefix in Git")
    assert lines == commands("docs/guides/operate.zh-CN.md", "用 Git 管理一个前缀")
    (check,) = (line for line in lines if "--exit-code" in line)
    modes = []
    for line in lines:
        done = run(line)
        assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
        if line.startswith("cetcd kv import") and line != check:
            modes.append(orders.get("/config/mode"))
    assert modes == ["safe", "fast"]
    assert orders.prefix("/config/") == {"/config/mode": "fast", "/config/db/url": "订单\r\n"}

    orders.put("/config/mode", "drifted")
    orders.put("/config/extra", "1")
    drift = run(check)
    assert drift.returncode == DIFFERS
    assert drift.stdout.splitlines() == ["update  /config/mode", "  - drifted", "  + fast", "delete  /config/extra", "  - 1"]


@pytest.mark.variant
@pytest.mark.parametrize("route", ROUTES)
def test_ten_times_the_keys_cost_at_most_ten_times_the_requests(server, orders, route):
    context = ssl.create_default_context(cafile=orders.files / "ca.pem")
    context.load_cert_chain(orders.files / "client.pem", orders.files / "client.key")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))

    def requests():
        with opener.open(f"{orders.url}/metrics", timeout=30) as response:
            found = re.findall(r'^grpc_server_started_total\{.*"etcdserverpb.KV".* (\S+)$', response.read().decode(), re.MULTILINE)
        return sum(map(float, found))

    def cost(count):
        """The requests that create the keys, and then update one half and delete the other."""
        prefix, before = f"/counted-{route}-{count}/", requests()
        load(server, prefix, numbered(count, "1"), *ROUTES[route])
        assert load(server, prefix, numbered(count // 2, "2"), "--prune", *ROUTES[route], "-o", "json")["DoneCount"] == count
        return requests() - before

    small, large = cost(600), cost(6000)
    assert 0 < large <= 10 * small
    assert large < 6000 / 10


@pytest.mark.variant
@pytest.mark.parametrize("route", ROUTES)
def test_import_is_one_change_that_its_command_undoes(server, orders, route):
    prefix = f"/whole-{route}/"
    load(server, prefix, numbered(900, "old"))
    before = orders.prefix(prefix)

    wanted = dict(list(numbered(1440, "new").items())[300:])
    report = load(server, prefix, wanted, "--prune", *ROUTES[route], "-o", "json")
    assert orders.prefix(prefix) == {prefix + name: value for name, value in wanted.items()}

    (command,) = report["UndoCommands"]
    change = command.split()[-1]
    until("the history lists the import", lambda: change in cetcd(server, "history", "orders"))
    (line,) = (line for line in cetcd(server, "history", "orders").splitlines() if change in line)
    assert all(words in line for words in ("import:", "deleted 300", "updated 600", "created 540")), line
    undo(server, [command])
    assert orders.prefix(prefix) == before


@pytest.mark.variant
def test_import_that_is_not_recorded_can_still_be_undone(server, orders):
    caller = new_user(server, "unrecorded", policy(["Describe*"], []))
    report = load(server, "/unrecorded/", numbered(600, "1"), "-o", "json", **caller)
    assert "import" not in "".join(report["UndoCommands"]) and len(orders.prefix("/unrecorded/")) == 600
    undo(server, report["UndoCommands"])
    assert orders.prefix("/unrecorded/") == {}


@pytest.mark.variant
def test_interrupted_import_prints_its_undo(server, orders, tmp_path):
    (tmp_path / "keys.json").write_text(json.dumps(numbered(60_000, "1")))
    arguments = [BINARY, "kv", "import", "orders", tmp_path / "keys.json", "--prefix", "/stopped/", "--show", "0"]
    with subprocess.Popen(arguments, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, env=environment_of(server)) as process:
        assert any("Writing keys" in line for line in process.stderr)
        process.send_signal(signal.SIGTERM)
        said = process.stderr.read()
    assert process.returncode == 1 and "interrupted" in said, said

    orders.put("/stopped/other", "kept")
    undo(server, re.findall(r"To undo the import, run: (.*)", said))
    assert orders.prefix("/stopped/") == {"/stopped/other": "kept"}


@pytest.mark.variant
@pytest.mark.parametrize("route", ROUTES)
def test_no_later_write_is_lost_to_an_import_or_its_undo(server, orders, chance, route):
    """The second writer begins after the preview, and continues until the undo has ended."""

    def write(prefix, names, seed, stop):
        choices, written = random.Random(seed), {}
        while not written or not stop.is_set():
            key = prefix + choices.choice(names)
            written[key] = f"later {choices.random()}"
            orders.put(key, written[key], timeout=30)
        return written

    for attempt in range(3):
        prefix, names = f"/crossed-{route}-{attempt}/", list(numbered(1500, ""))
        load(server, prefix, dict.fromkeys(chance.sample(names, 1000), "old"))
        before = orders.prefix(prefix)
        source = {name: chance.choice(["old", "new"]) for name in chance.sample(names, 1000)}
        contested, stop = chance.sample(names, 150), Event()

        arguments = [BINARY, "kv", "import", "orders", "-", "--prefix", prefix, "--prune", *ROUTES[route], "-o", "json"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with ThreadPoolExecutor(1) as pool, subprocess.Popen(arguments, text=True, env=environment_of(server), **pipes) as process:
            process.stdin.write(json.dumps(source))
            process.stdin.close()
            assert any("to create" in line for line in process.stderr)
            writer = pool.submit(write, prefix, contested, chance.random(), stop)
            try:
                report = json.load(process.stdout)
                imported = orders.prefix(prefix)
                undo(server, report["UndoCommands"])
            finally:
                stop.set()

        assert orders.prefix(prefix) == before | writer.result()
        assert all(imported.get(prefix + name) == source.get(name) for name in set(names) - set(contested))
        assert {one["Key"] for one in report["Skipped"]} <= writer.result().keys()


@pytest.mark.variant
def test_directory_has_exact_bytes_in_private_files(server, orders, tmp_path):
    values = {"bom": b"\xef\xbb\xbfa\r\n", "a/utf16": b"\xff\xfea\0", "a/empty": b"", "订单": b"\n"}
    entries = [{"Key": f"/bytes/{name}", "ValueBase64": base64.b64encode(value).decode()} for name, value in values.items()]
    kv(server, "import", "-", stdin=json.dumps(entries))
    kv(server, "put", "/bytes/lock", "held", "--ttl", "1h")
    folder = tmp_path / "keys"

    assert "Left out 1 key" in output_of(server, "kv", "export", "orders", "/bytes/", "--dir", str(folder))
    assert {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()} == values
    assert not any(path.stat().st_mode & 0o077 for path in [folder, *folder.rglob("*")])
    assert "not empty" in kv(server, "export", "/bytes/", "--dir", str(folder), code=1)

    assert "--prefix" in kv(server, "import", str(folder), code=USAGE)
    kv(server, "import", str(folder), "--prefix", "/copy/")
    exported = kv(server, "export", "/bytes/")
    assert exported.isascii()
    kv(server, "import", "-", "--prefix", "/copy/", "--prune", "--dry-run", "--exit-code", stdin=exported)


@pytest.mark.variant
@pytest.mark.parametrize("name", ["..", "b/.git/config", "b/", "a"])
def test_export_of_an_unsafe_key_writes_nothing(server, orders, tmp_path, name):
    prefix = f"/unsafe-{name.encode().hex()}/"
    load(server, prefix, {"a/file": "1", name: "2"})
    assert f"the key {prefix}{name} cannot" in kv(server, "export", prefix, "--dir", str(tmp_path / "keys"), code=1)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.variant
def test_prune_refuses_or_keeps_what_it_cannot_judge(server, orders, tmp_path):
    load(server, "/pruned/", {"a": "1", "b": "2", "folder/": "3"})
    kv(server, "put", "/pruned/lock", "held", "--ttl", "1h")
    before = orders.prefix("/pruned/")

    def refusal(source, **options):
        return kv(server, "import", "-", "--prefix", "/pruned/", "--prune", stdin=json.dumps(source), **{"code": 1, **options})

    assert "has no keys" in refusal([])
    assert "has no keys" in kv(server, "import", str(tmp_path), "--prefix", "/pruned/", "--prune", code=1)
    assert "--limit" in refusal(cetcd(server, "ctl", "orders", "--", "get", "/pruned/", "--prefix", "--limit", "1", "-w", "json"))
    assert "may lack keys" in refusal(kv(server, "get", "/pruned/", "--prefix", "--limit", "1", "-o", "json"))
    assert "ends in /" in load(server, "/pruned", {"a": "1"}, "--prune", code=USAGE)
    assert "DeleteEtcdKey" in refusal({"a": "9"}, code=REFUSED, **new_user(server, "keeper", policy(["*"], ["DeleteEtcdKey"])))
    orders.put("/pruned/pods/shop/web", "k8s\0pod")
    assert "Kubernetes" in refusal({"a": "9"})
    orders.delete("/pruned/pods/shop/web")
    assert orders.prefix("/pruned/") == before

    load(server, "/pruned/", {"a": "1"}, "--prune")
    assert sorted(orders.prefix("/pruned/")) == ["/pruned/a", "/pruned/folder/", "/pruned/lock"]


@pytest.mark.variant
def test_reader_sees_drift_and_surplus_keys_but_no_secret(server, orders):
    secret = json.dumps({"apiVersion": "v1", "kind": "Secret", "data": {"password": "aHVudGVyMg=="}})
    load(server, "/drift/", {"a": "1", "extra": "2"})
    reader = new_user(server, "reader", policy(["DescribeEtcdInstances", "DescribeEtcdKeys"], []))

    check = ["kv", "import", "orders", "-", "--prefix", "/drift/", "--dry-run", "--exit-code"]
    said = output_of(server, *check, stdin=json.dumps({"a": "1", "secret": secret}), code=DIFFERS, **reader)
    assert "a Secret" in said and "aHVudGVyMg" not in said
    assert "/drift/extra" in output_of(server, *check, stdin="a: 1\n", **reader)


@pytest.mark.variant
def test_preview_of_a_deletion_names_keys_of_each_folder(server, orders):
    load(server, "/app", {f"/{number:04}": "1" for number in range(2500)} | {"s-old/a": "1"})
    said = on_screen(server, "kv", "del", "orders", "/app", "--prefix", "--dry-run").text
    assert "/app/0000, /app/0001, /app/0002 and more" in said and "/apps-old/a" in said
