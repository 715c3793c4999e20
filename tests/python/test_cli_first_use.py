"""The command line for a new user: guessed commands, reachable addresses, and errors that name a flag."""

import contextlib
import http.client
import http.server
import json
import os
import pty
import re
import ssl
import subprocess
import threading

import pytest
from support.command import cetcd, environment_of, following, output_of
from support.server import BINARY, Server, free_port
from support.waiting import until


@pytest.fixture(scope="module")
def server():
    port = free_port()
    with Server(
        {"CETCD_INTERNET_ADDRESS": "127.0.0.1", "CETCD_INTERNET_PORTS": f"{port}-{port}", "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000"}
    ) as started:
        started.public = f"https://127.0.0.1:{port}"
        yield started.start()


@pytest.fixture(scope="module")
def created(server, version):
    """The output of `create` without --allow."""
    return output_of(server, "create", "orders", "--size", "1", "--version", version)


@pytest.fixture(scope="module")
def orders(server, created):
    return cetcd(server, "get", "orders", "-o", "name").strip()


@contextlib.contextmanager
def on_terminal(server, *arguments):
    """Starts the command on a terminal. Yields its process and the terminal's other end."""
    screen, terminal = pty.openpty()
    with (
        open(screen, "r+b", buffering=0) as other_end,
        subprocess.Popen([BINARY, *arguments], stdin=terminal, stdout=terminal, stderr=terminal, env=environment_of(server)) as process,
    ):
        os.close(terminal)
        try:
            yield process, other_end
        finally:
            process.kill()


def read_screen(screen, is_enough=lambda _: False):
    """Reads until the text is enough or the command has exited."""
    text = ""
    with contextlib.suppress(OSError):  # Linux reports a closed terminal as EIO
        while not is_enough(text) and (more := screen.read(4096)):
            text += more.decode()
    return text


def shown_on_terminal(server, *arguments, code=0):
    with on_terminal(server, *arguments) as (process, screen):
        text = read_screen(screen)
        assert process.wait(30) == code, text
        return text


@contextlib.contextmanager
def serving(handler, tls=None):
    """Yields the port of an HTTP server on loopback."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as stub:
        if tls:
            stub.socket = tls.wrap_socket(stub.socket, server_side=True)
        threading.Thread(target=stub.serve_forever, daemon=True).start()
        try:
            yield stub.server_port
        finally:
            stub.shutdown()


def test_create_ends_with_the_endpoint_and_the_next_command(server, created, orders):
    endpoint = cetcd(server, "get", orders, "-o", "json")["Endpoint"]
    assert f"Endpoint: {endpoint} (reachable only from the server itself)" in created
    assert "cetcd internet enable orders --allow" in created
    cetcd(server, *created.splitlines()[-1].split("cetcd ", 1)[1].split())
    assert cetcd(server, "ctl", orders, "--", "get", "hello").split() == ["hello", "world"]
    (row,) = (line.split() for line in cetcd(server, "list").splitlines() if orders in line)
    assert row[-2:] == [endpoint, "-"]
    assert "has no open public address" in cetcd(server, "ctl", orders, "--address", "public", "--", "get", "hello", code=1)


def test_create_with_allow_opens_and_uses_the_public_address(server, version):
    assert "Use 127.0.0.0/8 for the network" in cetcd(server, "create", "open", "--allow", "127.0.0.1/8", code=2)
    printed = output_of(server, "create", "open", "--size", "1", "--version", version, "--allow", "127.0.0.0/8")
    assert f"Endpoint: {server.public} (public address, open to 127.0.0.0/8)" in printed
    assert f"--endpoints={server.public} " in cetcd(server, *printed.splitlines()[-1].split("cetcd ", 1)[1].split())
    assert cetcd(server, "ctl", "open", "--address", "public", "--", "put", "a", "b").strip() == "OK"
    private = cetcd(server, "get", "open", "-o", "json")["Endpoint"]
    (row,) = (line.split() for line in cetcd(server, "list").splitlines() if " open " in line)
    assert row[-2:] == [private, server.public]
    assert f"Public endpoint: {server.public}" in shown_on_terminal(server, "credentials", "open")
    assert "cetcd chose this address" not in printed + cetcd(server, "get", "open")

    # The only public port is taken, so nothing is created.
    failure = cetcd(server, "create", "second", "--size", "1", "--version", version, "--allow", "127.0.0.0/8", code=3)
    assert "public ports are in use" in failure
    cetcd(server, "get", "second", code=4)

    cetcd(server, "internet", "enable", "open", "--allow", "203.0.113.0/24")
    printed = output_of(server, "credentials", "open", "--write", "tls")
    assert f"etcdctl --endpoints={private} " in printed and f"203.0.113.0/24, use --endpoints={server.public}" in printed
    cetcd(server, "delete", "open")


def test_create_reads_values_as_other_commands_do(server, orders, version):
    def dry_run(*arguments, code=0):
        return output_of(server, "create", *arguments, "--size", "1", "--version", version, "--dry-run", code=code)

    assert "`DiskSize` appears twice" in dry_run("twice", "--json", '{"DiskSize": 20, "DiskSize": 30}', code=1)
    assert "would succeed" in dry_run("listed", "--allow", "127.0.0.0/8, 10.0.0.0/8\r")
    assert f"already used by {orders}" in dry_run(" orders\u200b", code=1)


def test_near_miss_of_a_name_is_pointed_out(server, orders):
    for typed, code in (("ORDERS", 4), ("orders ", 4), (orders.upper(), 4), ("orders\r", 3)):
        assert f"Did you mean `orders` ({orders})?" in cetcd(server, "get", typed, code=code)


def test_guessed_commands_work(server, orders):
    assert orders in cetcd(server, "ls") and orders in cetcd(server, "describe", "orders")
    assert "already in the desired state" in output_of(server, "scale", "orders", "1")
    assert cetcd(server, "version") == cetcd(server, "--version")
    assert cetcd(server, "console").startswith(f"{server.url}/#sign-in=")
    assert server.credentials()["TENCENTCLOUD_SECRET_ID"] in cetcd(server, "whoami")
    name = cetcd(server, "backup", "orders", "-o", "json")["Name"]
    assert re.fullmatch(r"manual-\d{8}-\d{6}", name)
    assert "would succeed" in output_of(server, "restore", "orders", name, "--new", "copy", "--dry-run")


def test_top_level_help_is_short_and_names_the_full_one(server):
    short, full = cetcd(server, "--help"), cetcd(server, "help", "--all")
    assert "cetcd help --all" in short and "Exit codes" not in short
    assert all(f"\n  {command} " in short.partition("More commands")[0] for command in ("history", "undo"))
    assert "Exit codes" in full and "--data-dir" in full and "list, ls" in full


def test_login_saves_only_a_working_key_pair(server, orders, tmp_path):
    elsewhere, key = {"CETCD_DATA_DIR": None, "XDG_CONFIG_HOME": str(tmp_path)}, server.credentials()
    assert "TENCENTCLOUD_SECRET_ID" in cetcd(server, "login", server.host, code=1, **elsewhere)
    cetcd(server, "login", server.host, code=3, **elsewhere, **{**key, "TENCENTCLOUD_SECRET_KEY": "wrong"})
    assert "Choose one with --region" in cetcd(server, "login", server.host, "--region", "mars-north", code=3, **elsewhere, **key)
    assert cetcd(server, "context", "list", "-o", "json", **elsewhere) == []
    cetcd(server, "login", server.host, **elsewhere, **key)
    assert orders in cetcd(server, "list", **elsewhere)
    assert cetcd(server, "whoami", "-o", "json", **elsewhere)["Endpoint"] == server.url


def test_private_key_is_printed_on_a_terminal_only_on_request(server, orders):
    hidden = shown_on_terminal(server, "credentials", orders)
    assert hidden.count("BEGIN CERTIFICATE") >= 2 and "--show-key" in hidden and "PRIVATE KEY" not in hidden
    assert "PRIVATE KEY" in shown_on_terminal(server, "credentials", orders, "--show-key")
    assert "PRIVATE KEY" in cetcd(server, "credentials", orders)
    assert "--write DIR" in shown_on_terminal(server, "credentials", "issue", orders, code=1)
    assert not cetcd(server, "credentials", "list", orders, "-o", "json")


def test_top_refreshes(server, orders):
    with on_terminal(server, "top", "--watch") as (_, screen):
        text = read_screen(screen, lambda text: text.count(f"{orders}-etcd-0") >= 2)
    assert text.count("\x1b[H") >= 2 and "\\u001b" not in text
    with following(server, "top", orders, "--watch", "-o", "json") as lines:
        assert [json.loads(next(lines))[0]["InstanceName"] for _ in range(2)] == ["orders", "orders"]


def test_audit_log_shows_user_names_instances_and_dry_runs(server, orders):
    key = cetcd(server, "access", "user", "create", "alice", "--policy", "QcloudCetcdFullAccess", "-o", "json")
    alice = {"TENCENTCLOUD_SECRET_ID": key["SecretId"], "TENCENTCLOUD_SECRET_KEY": key["SecretKey"]}
    assert cetcd(server, "whoami", **alice).splitlines()[1].split()[4:6] == ["alice", "sub-user"]
    cetcd(server, "protect", orders, "--dry-run", **alice)
    cetcd(server, "resize", orders, "1", **alice)
    cetcd(server, "access", "user", "delete", "alice")

    def rows(*options):
        return [line.split()[3:] for line in cetcd(server, "audit", "list", *options).splitlines()[1:]]

    until("both requests are recorded", lambda: len(rows("--user", "alice")) == 2, 10, 0.1)
    assert rows("--user", "alice") == [
        ["ResizeEtcdInstance", "OK", "alice", orders, "orders"],
        ["EnableEtcdInstanceDeletionProtection", "dry-run", "alice", orders, "orders"],
    ]
    assert rows("--instance", orders, "--limit", "1000")[-1] == ["CreateEtcdInstance", "OK", "root", orders, "orders"]
    for name, warns in (("odrers", True), ("orders", False)):
        assert ("no instance is named" in output_of(server, "audit", "list", "--instance", name)) == warns


@pytest.mark.parametrize("language", ["en-US", "zh-CN"])
def test_refusal_names_the_flag(server, version, language):
    refusal = cetcd(server, "create", "even", "--size", "2", "--version", version, "--language", language, code=3)
    assert "`--size`" in refusal and "`Size`" not in refusal


def test_server_without_etcd_suggests_versions_import(tmp_path):
    with Server({"CETCD_ETCD_VERSIONS_DIR": str(tmp_path), "CETCD_ETCD_SEARCH_PATH": "false", "CETCD_ETCD_DOWNLOAD": "false"}) as empty:
        empty.start()
        assert "cetcd versions import" in cetcd(empty, "create", "orders", code=1)
        assert "cetcd versions import" in cetcd(empty, "create", "orders", "--version", "v3.5.16", code=3)


def test_untrusted_certificate_suggests_ca_file(server, tmp_path):
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost", "-keyout", "key.pem", "-out", "cert.pem"],
        cwd=tmp_path,
        check=True,
        capture_output=True,
    )
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "cert.pem", tmp_path / "key.pem")
    with serving(http.server.BaseHTTPRequestHandler, tls) as port:
        error = cetcd(server, "list", "--endpoint", f"https://127.0.0.1:{port}", code=5)
    assert "--ca-file" in error and "cetcd serve" not in error


@pytest.mark.parametrize(("parameter", "flags"), [("Unconditional", []), ("Purpose", ["--address", "private"])])
def test_unknown_parameter_leads_to_no_write_as_root(server, orders, parameter, flags):
    class Refusing(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            if parameter in json.loads(body):
                error = {"Code": "UnknownParameter", "Message": f"The parameter `{parameter}` is not recognized."}
                response = json.dumps({"Response": {"Error": error, "RequestId": "1"}}).encode()
            else:
                with contextlib.closing(http.client.HTTPConnection(server.host, timeout=30)) as upstream:
                    upstream.request("POST", "/", body, dict(self.headers))
                    response = upstream.getresponse().read()
            self.send_response(200)
            self.send_header("Content-Length", str(len(response)))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(response)

    with serving(Refusing) as port:
        refusal = cetcd(server, "kv", "put", orders, parameter, "value", *flags, "--endpoint", f"http://127.0.0.1:{port}", code=3)
    assert "is not recognized" in refusal
    assert cetcd(server, "ctl", orders, "--", "get", parameter) == ""


def test_with_json_the_last_line_of_stderr_is_the_error(server, version):
    def failure(*words, code):
        return json.loads(cetcd(server, *words, "-o", "json", code=code).splitlines()[-1])

    refused = failure("create", "even", "--size", "2", "--version", version, code=3)
    assert refused["Error"]["Code"].startswith("InvalidParameter") and refused["RequestId"]
    assert "`--size`" in refused["Error"]["Message"]
    assert failure("list", "--no-such-flag", code=2)["Error"]["Code"] == "Usage"


@pytest.mark.parametrize(
    ("former", "arguments", "present"),
    [
        ("modify", "orders --description new", "`cetcd settings`"),
        ("policy", "list orders", "`cetcd backup-policy`"),
        ("key", "list", "`cetcd account key`"),
        ("snapshot prove", "orders latest", "`cetcd snapshot test`"),
        ("backup prove", "orders", "`cetcd snapshot test`"),
        ("backup prove", "orders latest", "`cetcd snapshot test`"),
        ("snapshot import", "saved.db --new copy", "`cetcd import`"),
        ("backup import", "saved.db", "`cetcd import`"),
        ("backup import", "saved.db --new copy", "`cetcd import`"),
        ("backup-policy create orders nightly --prove-every", "3", "--test-every"),
        ("backup-policy modify orders nightly --prove-every=3", "--keep 2", "--test-every"),
        ("auth grant orders app --read-prefix /app/ --write", "app", "--out"),
    ],
)
def test_error_for_a_former_name_gives_the_present_one(server, former, arguments, present):
    lines = [former, f"{former} {arguments}", f"{former} --help", f"{former} {arguments} --help", f"-o json {former} {arguments}"]
    if "--" not in former and not former.startswith("backup "):
        lines.append(f"help {former}")
    for line in lines:
        error, _, _ = cetcd(server, *line.split(), code=2).partition("Usage:")
        assert present in error, line


def test_change_of_settings_needs_no_permission_to_read_them(server, orders):
    statements = [{"effect": "allow", "action": ["cetcd:*"], "resource": ["*"]}]
    statements.append({"effect": "deny", "action": ["cetcd:DescribeEtcdConfiguration"], "resource": ["*"]})
    (server.home / "blind.json").write_text(json.dumps({"version": "2.0", "statement": statements}))
    cetcd(server, "access", "policy", "write", "blind", "blind.json")
    user = cetcd(server, "access", "user", "create", "blind", "--policy", "blind", "-o", "json")
    pair = {"TENCENTCLOUD_SECRET_ID": user["SecretId"], "TENCENTCLOUD_SECRET_KEY": user["SecretKey"]}

    cetcd(server, "settings", orders, "--description", "changed blindly", **pair)
    assert cetcd(server, "get", orders, "-o", "json")["Description"] == "changed blindly"
    cetcd(server, "settings", orders, code=3, **pair)
