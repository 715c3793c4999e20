"""Files and values give the same result however they were saved, or an error that names the cause."""

import json
import resource
import subprocess

from support.command import cetcd, environment_of
from support.etcd import etcdctl
from support.members import made
from support.server import BINARY, CONFIG, Server

MEMORY_BYTES = 1 << 30
SECONDS = 20


def saved_forms(text):
    """Yields `text` as editors and shells save it."""
    yield text.rstrip("\n").encode()
    yield (text + "\n \n").encode()
    yield text.replace("\n", "\r").encode()
    for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
        yield ("\ufeff" + text.replace("\n", "\r\n")).encode(encoding)


def _cap_memory():
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))


def run(server, *arguments, stdin=b"", code=0, **environment):
    """Runs the CLI under a cap on memory and time. Returns stdout, or stderr if the command is expected to fail."""
    done = subprocess.run(
        [BINARY, *arguments],
        input=stdin,
        capture_output=True,
        timeout=SECONDS,
        check=False,
        cwd=server.home,
        env=environment_of(server, **environment),
        preexec_fn=_cap_memory,
    )
    assert done.returncode == code, f"{arguments} with {stdin[:80]!r} exited with {done.returncode}: {done.stderr.decode()}"
    return (done.stderr if code else done.stdout).decode()


def policy(*resources, effect="allow"):
    return {"version": "2.0", "statement": [{"effect": effect, "action": "cetcd:*", "resource": name} for name in resources]}


def test_password_is_the_same_in_every_saved_form(server, version, tmp_path):
    instance, etcd, certificates = made(server, version, tmp_path, 1)
    password = "pass word-密"

    def assert_login(user):
        etcdctl(version, etcd["Endpoint"], certificates, "--user", f"{user}:{password}", "user", "get", user)

    cetcd(server, "auth", "enable", instance, "--password-stdin", stdin=f"\ufeff{password}\r\n")
    assert_login("root")
    for number, form in enumerate(saved_forms(password + "\n")):
        run(server, "auth", "user", "set", instance, f"user{number}", "--password-stdin", stdin=form)
        assert_login(f"user{number}")

    for form, cause in ((b"hunter2 \n", "a space"), ("hunter2\u200b".encode(), "U+200B"), (b"hunter2\xe9\n", "not UTF-8")):
        error = run(server, "auth", "password", instance, "--password-stdin", stdin=form, code=1)
        assert cause in error and "hunter2" not in error
    assert "U+00A0" in run(server, "auth", "password", instance, code=1, CETCD_ROOT_PASSWORD="hunter2\u00a0")
    assert_login("root")


def test_policy_is_the_same_in_every_saved_form(server, tmp_path):
    document = policy("qcs::cetcd:::instance/etcd-abcd1234")
    for number, form in enumerate(saved_forms(json.dumps(document, indent=2) + "\n")):
        (tmp_path / "policy.json").write_bytes(form)
        run(server, "access", "policy", "write", f"form{number}", str(tmp_path / "policy.json"))
        assert json.loads(run(server, "access", "policy", "show", f"form{number}", "--output", "JSON")) == document


def test_refused_policy_names_the_cause(server):
    for text, cause in (
        (json.dumps(policy("qcs::cetcd:::instance/billing", effect="deny")), "names an instance by its ID"),
        (json.dumps(policy(*["*"] * 150)), "6144 characters"),
        (f"```json\n{json.dumps(policy('*'))}\n```\n", "code fence"),
        (json.dumps(policy("*")).replace(" ", "\u00a0"), "no-break space"),
        ('{"statement":' + "[" * 3000, "recursion limit"),
    ):
        assert cause in run(server, "access", "policy", "write", "refused", "-", stdin=text.encode(), code=3)


def test_api_parameters_are_the_same_in_every_saved_form(server):
    call = ("api", "call", "DescribeEtcdInstances", "--json", "-")
    for form in saved_forms('{\n  "Limit": 1\n}\n'):
        assert "TotalCount" in json.loads(run(server, *call, stdin=form))
    assert "UTF-16 without a byte-order mark" in run(server, *call, stdin="{}".encode("utf-16-le"), code=1)
    assert "`Limit` appears twice" in run(server, *call, stdin=b'{"Limit": 1, "Limit": 2}', code=1)


def test_credentials_are_read_as_a_shell_reads_them(server, tmp_path):
    command = ("--data-dir", str(tmp_path), "--endpoint", server.url, "list")
    file = tmp_path / "credentials.env"
    for form in saved_forms("# keys\n" + "".join(f'export {name}="{value}" # note\n' for name, value in server.credentials().items())):
        file.write_bytes(form)
        run(server, *command)
    for text, cause in (("", "does not set TENCENTCLOUD_SECRET_ID"), ("\nTENCENTCLOUD_SECRET_ID=$ID\n", "line 2")):
        file.write_text(text)
        assert cause in run(server, *command, code=1)
    # A shell that sources a file with CRLF keeps the CR.
    run(server, *command, **{name: value + "\r" for name, value in server.credentials().items()})


def test_settings_accept_utf16_tilde_and_level_warning(tmp_path):
    with Server({"HOME": str(tmp_path)}) as server:
        server.config.write_bytes(f'log.level = "Warning"\n{CONFIG}'.replace("\n", "\r\n").encode("utf-16"))
        server.start()
        assert " INFO " not in server.log.read_text()
        assert "`log.level`" in run(
            server, "serve", "--data-dir", str(tmp_path / "other"), "--listen", "127.0.0.1:0", code=1, CETCD_LOG_LEVEL="cetcd=loud"
        )
        (tmp_path / "tilde.toml").write_text('data_dir = "~/file/data"\n')
        (tmp_path / "file").write_text("not a directory")
        error = run(
            server,
            "serve",
            "--config",
            str(tmp_path / "tilde.toml"),
            "--listen",
            "127.0.0.1:0",
            code=1,
            HOME=str(tmp_path),
            CETCD_DATA_DIR=None,
        )
        assert str(tmp_path / "file") in error and not (server.home / "~").exists()


def test_ca_file_is_read_in_every_saved_form(server, tmp_path):
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=test -keyout ca.key -out ca.pem"
    subprocess.run(["openssl", *request.split()], cwd=tmp_path, check=True, capture_output=True)
    file = tmp_path / "ca.pem"
    indented = "".join(f"  {line}\n" for line in file.read_text().splitlines())
    for form in saved_forms(indented):
        file.write_bytes(form)
        run(server, "list", "--ca-file=~/ca.pem", HOME=str(tmp_path))
    file.write_bytes(b"\x30\x82\x01\x00")
    assert "not PEM" in run(server, "list", "--ca-file", str(file), code=1)


def test_allowed_source_with_host_bits_is_refused(server):
    assert "Use 10.0.0.0/8 for the network" in run(server, "account", "sources", "1", "--allow", "10.1.2.3/8", code=2)


def test_input_beyond_a_limit_is_refused_quickly(server, tmp_path):
    (tmp_path / "credentials.env").symlink_to("/dev/zero")
    (tmp_path / "deep.toml").write_text("x = " + ("{" + "a." * 70 + "b = ") * 70 + "1" + "}" * 70)
    call = ("api", "call", "DescribeEtcdInstances", "--json", "-")
    for arguments, stdin, limit in (
        (("access", "policy", "write", "endless", "/dev/zero"), b"", "1 MiB"),
        (("serve", "--config", "/dev/zero"), b"", "1 MiB"),
        (("serve", "--config", str(tmp_path / "deep.toml")), b"", "32 levels"),
        (("list", "--ca-file", "/dev/zero"), b"", "4 MiB"),
        (("list", "--data-dir", str(tmp_path)), b"", "64 KiB"),
        (("auth", "password", "etcd-abcd1234", "--password-stdin"), b"x" * 5000, "4 KiB"),
        (call, b" " * (11 << 20), "10 MiB"),
        (call, b"[" * 100_000, "16 levels"),
    ):
        assert f"the limit of {limit}" in run(server, *arguments, stdin=stdin, code=1)
