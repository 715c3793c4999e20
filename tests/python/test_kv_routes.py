"""`cetcd kv` through the API and on the direct route: policies, the audit log, and a machine that reaches only the API."""

import base64
import contextlib
import json
import select
import socket
import socketserver
import subprocess
import threading

import pytest
from support.callers import call, new_user, policy
from support.command import cetcd, environment_of, output_of
from support.etcd import Client
from support.machines import ip_program, two_machines
from support.members import made
from support.server import BINARY, NO_RATE_LIMIT, Server, server_fixture
from support.waiting import until

REFUSED = 3
READ, WRITE, DELETE, CREDENTIALS = "DescribeEtcdKeys", "SetEtcdKey", "DeleteEtcdKey", "DescribeEtcdCredentials"
BASIC = ["DescribeEtcdInstances", "DescribeEtcdConfiguration", CREDENTIALS]
# The action of each command, and its arguments after the instance. KEY stands for a key with the value `old`.
COMMANDS = {
    "get": (READ, ["KEY"]),
    "ls": (READ, ["KEY"]),
    "export": (READ, ["KEY"]),
    "watch": (READ, ["KEY", "--rev", "1"]),
    "put": (WRITE, ["KEY", "new"]),
    "import": (WRITE, ["-"]),
    "del": (DELETE, ["KEY"]),
}
VALUE_AFTER = {"put": b"new", "import": b"new", "del": None}

server = server_fixture(NO_RATE_LIMIT, scope="module")


@pytest.fixture(scope="module")
def shop(server, version, tmp_path_factory):
    instance, described, files = made(server, version, tmp_path_factory.mktemp("shop"), 1, name="shop")
    with Client(described["Endpoint"], files) as client:
        client.id = instance
        yield client


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def run(server, command, key, caller, *flags, prefix=()):
    """Returns the exit code and the output. A watch counts as successful at its first change."""
    words = [key if word == "KEY" else word for word in COMMANDS[command][1]]
    arguments = [*prefix, BINARY, "kv", command, "shop", *words, *flags]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(arguments, text=True, env=environment_of(server, **caller), **pipes) as process:
        if command == "watch" and (change := process.stdout.readline()):
            process.kill()
            return 0, change
        printed = process.communicate(json.dumps([{"Key": key, "Value": "new"}]), timeout=60)
        return process.returncode, "".join(printed)


def records(server, user, *flags):
    return cetcd(server, "audit", "list", "--user", user, *flags, "-o", "json")


def parameters(record):
    return json.loads(record["Parameters"])


@pytest.mark.parametrize("route", ["chosen", "direct"])
@pytest.mark.parametrize("statement", ["allow", "none", "deny"])
@pytest.mark.parametrize("command", COMMANDS)
def test_only_an_explicit_deny_stops_a_command(server, shop, command, statement, route):
    action, name = COMMANDS[command][0], f"{command}-{statement}-{route}"
    allowed = BASIC if statement == "none" else [*BASIC, READ, WRITE, DELETE]
    caller = new_user(server, name, policy(allowed, [action] if statement == "deny" else []))
    shop.put(f"/{name}", "old")

    code, output = run(server, command, f"/{name}", caller, *(["--address", "private"] if route == "direct" else []))
    value = call(server, server.credentials(), READ, InstanceId=shop.id, Key=encoded(f"/{name}")).response["Keys"]
    value = value[0]["Value"].encode() if value else None
    downloads = [one for one in records(server, name) if one["Action"] == CREDENTIALS and one["Outcome"] == "OK"]
    if statement == "deny":
        assert (code, value, downloads) == (REFUSED, b"old", []), output
        assert f"cetcd:{action}" in output and "statement 2" in output
        return

    assert (code, value) == (0, VALUE_AFTER.get(command, b"old")), output
    assert action != READ or ("old" if command == "get" else f"/{name}") in output
    is_direct = statement == "none" or route == "direct" or command == "watch"
    assert {parameters(one)["Purpose"] for one in downloads} == ({f"kv {command}"} if is_direct else set())
    assert is_direct or action in [one["Action"] for one in records(server, name)]


def test_large_value_does_not_get_around_a_deny(server, shop):
    caller = new_user(server, "large", policy(["*"], [WRITE]))
    assert f"cetcd:{WRITE}" in cetcd(server, "kv", "put", "shop", "/large", stdin="v" * 70_000, code=REFUSED, **caller)
    cetcd(server, "kv", "get", "shop", "/large", code=4)


def test_direct_write_is_a_change_but_its_preview_is_not(server, shop):
    caller = new_user(server, "dana", policy(BASIC, []))
    cetcd(server, "kv", "del", "shop", "/previewed", "--dry-run", **caller)
    cetcd(server, "kv", "del", "shop", "/deleted", **caller)
    (change,) = records(server, "dana", "--changes")
    assert (parameters(change)["Purpose"], parameters(change)["PurposeKey"]) == ("kv del", encoded("/deleted"))


def test_administrator_is_told_that_credentials_get_around_a_deny(server, shop):
    def write(denied):
        return output_of(server, "access", "policy", "write", "guard", "-", stdin=policy(["*"], denied))

    assert "get around" in write([DELETE])
    cetcd(server, "access", "user", "create", "erin", "--policy", "guard")
    cetcd(server, "access", "role", "write", "guarded", "--trust", "100000000001", "--policy", "guard")
    tests = [["access", "test", *who, DELETE, "shop"] for who in (["erin"], ["--role", "guarded"])]
    for test in tests:
        assert cetcd(server, *test).startswith("denied: the request matches statement 2")
        assert CREDENTIALS in output_of(server, *test)
    assert cetcd(server, "access", "test", "--role", "guarded", WRITE, "shop").startswith("allowed")
    cetcd(server, "access", "test", "--role", "erin", WRITE, "shop", code=4)

    assert "get around" not in write([DELETE, CREDENTIALS])
    assert not any("get around" in output_of(server, *test) for test in tests)


def test_pages_keep_the_revision_of_the_first(server, shop):
    for number in range(40):
        revision = shop.put(f"/pinned/{number:02}", "v" * 400_000)

    # The export waits for its reader within the first page.
    with subprocess.Popen([BINARY, "kv", "export", "shop", "/pinned/"], stdout=subprocess.PIPE, env=environment_of(server)) as export:
        start = export.stdout.read(1)
        shop.put("/pinned/38", "later")
        shop.delete("/pinned/39")
        exported = json.loads(start + export.stdout.read())
    assert [one["Value"] for one in exported] == ["v" * 400_000] * 40
    assert cetcd(server, "kv", "get", "shop", "/pinned/39", "--rev", str(revision)) == "v" * 400_000
    assert "future revision" in cetcd(server, "kv", "ls", "shop", "--rev", str(revision + 1000), code=1)


def test_contradictory_ranges_are_refused(server, shop):
    a, b = ({"Start": encoded(key)} for key in "ab")
    for request, named in [
        ({"Ranges": [b, a]}, "Ranges.1"),
        ({"Ranges": [{**b, "End": a["Start"]}]}, "Ranges.0"),
        ({"Ranges": [{"Start": "not base64"}]}, "Ranges.0.Start"),
        ({"Ranges": [a], "Prefix": "a"}, "Prefix"),
        ({"Revision": 1}, "Ranges"),
    ]:
        assert named in call(server, server.credentials(), READ, InstanceId=shop.id, **request).message


@contextlib.contextmanager
def forwarded(server, address):
    """Makes the API, and nothing else, reachable at another address. Yields its URL there."""

    class Forward(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", server.port)) as api:
                other = {api: self.request, self.request: api}
                while data := (ready := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                    other[ready].sendall(data)

    with socketserver.ThreadingTCPServer((address, 0), Forward) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield f"http://{address}:{proxy.server_address[1]}"
        finally:
            proxy.shutdown()


def test_laptop_that_reaches_only_the_api(version, tmp_path):
    with two_machines(ip_program(), "10.0.0.5/24", "10.0.0.9/24") as on_laptop, Server(dict(NO_RATE_LIMIT), remote=False) as server:
        made(server.start(), version, tmp_path, 1, name="shop")
        large = "值" * 100_000
        cetcd(server, "kv", "put", "shop", "/large", stdin=large)

        with forwarded(server, "10.0.0.5") as url:
            there = {"CETCD_ENDPOINT": url, "CETCD_DATA_DIR": None, "NO_PROXY": "*"}
            laptop = {**new_user(server, "laptop", policy(["*"], [])), **there}
            for command in COMMANDS:
                cetcd(server, "kv", "put", "shop", "/key", "old")
                code, output = run(server, command, "/key", laptop, prefix=on_laptop)
                if command == "watch":
                    assert code == 1 and "needs a direct connection" in output and "internet enable" in output
                else:
                    assert code == 0, output
                    left = [one["Value"].encode() for one in cetcd(server, "kv", "get", "shop", "/key", "--prefix", "-o", "json")]
                    assert (left or [None]) == [VALUE_AFTER.get(command, b"old")]
            assert run(server, "get", "/large", laptop, prefix=on_laptop) == (0, large)

            denied = {**new_user(server, "denied", policy(["*"], [DELETE])), **there}
            code, output = run(server, "del", "/large", denied, prefix=on_laptop)
            assert code == REFUSED and "internet enable" not in output

        actions = until("the reads are recorded", lambda: [one["Action"] for one in records(server, "laptop")])
        assert set(actions) == {READ, WRITE, DELETE}
