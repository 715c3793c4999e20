"""The output of a command is accepted by its counterpart, or comes with a warning."""

import json
import resource
import subprocess
from pathlib import Path

import pytest
from support.command import cetcd, environment_of, output_of
from support.server import BINARY, NO_RATE_LIMIT, Server, free_port, server_fixture
from support.source import Source

server = server_fixture(NO_RATE_LIMIT, scope="module")


@pytest.fixture(scope="module", autouse=True)
def orders(server: Server, version: str) -> None:
    cetcd(server, "create", "orders", "--size", "1", "--version", version)


def import_capped(server: Server, file: Path) -> subprocess.CompletedProcess[str]:
    """Imports standard input with at most 128 MiB of memory."""
    with file.open("rb") as source:
        return subprocess.run(
            [BINARY, "kv", "import", "orders", "-"],
            stdin=source,
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
            env=environment_of(server),
            preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_DATA, (128 << 20, 128 << 20)),
        )


@pytest.mark.parametrize("mebibytes", [48, pytest.param(270, marks=pytest.mark.variant)])
def test_large_import_validates_first_in_bounded_memory(server: Server, tmp_path: Path, mebibytes: int) -> None:
    file, prefix = tmp_path / "keys.json", f"/{mebibytes}/"

    def write(length: int, end: str) -> Path:
        with file.open("w") as out:
            out.writelines(("," if n else "[") + json.dumps({"Key": f"{prefix}{n}", "Value": "v" * length}) for n in range(mebibytes))
            out.write(end)
        return file

    assert "appears twice" in import_capped(server, write(1 << 20, f',{{"Key":"{prefix}0","Value":"other"}}]')).stderr
    assert cetcd(server, "kv", "ls", "orders", prefix) == ""
    assert f"Wrote {mebibytes} keys" in import_capped(server, write(1 << 20, "]")).stderr
    with file.open("w") as out:
        subprocess.run([BINARY, "kv", "export", "orders", prefix], stdout=out, env=environment_of(server), timeout=900, check=True)
    assert f"{mebibytes} unchanged" in import_capped(server, file).stderr
    # Here the large values are in the cluster, and the file is small.
    assert f"Wrote {mebibytes} keys" in import_capped(server, write(1, "]")).stderr


def test_misplaced_long_string_is_refused_in_bounded_memory(server: Server, tmp_path: Path) -> None:
    (tmp_path / "keys.json").write_text(json.dumps(["v" * (48 << 20)]))
    assert "long string at line 1 column 2" in import_capped(server, tmp_path / "keys.json").stderr


def test_export_warns_of_a_key_that_import_refuses(server: Server) -> None:
    cetcd(server, "kv", "put", "orders", "/full", stdin="v" * (1572864 - 64))
    assert "needs an instance with --max-request-bytes" in output_of(server, "kv", "export", "orders", "/full")[-300:]


def test_printed_attached_cluster_and_empty_list_are_accepted(server: Server, version: str, tmp_path: Path) -> None:
    cetcd(server, "apply", "-f", "-", stdin=cetcd(server, "list", "--vpc", "vpc-none1234", "-o", "yaml"))
    port = free_port()
    with Source(tmp_path / "source", version, ["127.0.0.1"], tls=False, ports=(port, free_port())):
        cetcd(server, "attach", "theirs", "--endpoints", f"http://127.0.0.1:{port}")
        for command in ("list", "get theirs"):
            printed = cetcd(server, *command.split(), "-o", "yaml")
            assert "No differences." in output_of(server, "apply", "-f", "-", stdin=printed)
        assert "`cetcd protect theirs`" in output_of(server, "diff", "-f", "-", stdin="{Name: theirs, DeletionProtection: true}", code=6)
        cetcd(server, "delete", "theirs")
    assert "cetcd attach" in cetcd(server, "apply", "-f", "-", stdin=printed, code=1)


@pytest.mark.parametrize("form", ["table", "json"])
def test_shown_policy_at_the_limit_can_be_written(server: Server, form: str) -> None:
    statement = {"effect": "allow", "action": ["cetcd:*"], "resource": ["*"]}
    document = json.dumps({"version": "2.0", "statement": [statement] * 100}, separators=(",", ":")).ljust(6144)
    cetcd(server, "access", "policy", "write", "full", "-", stdin=document)
    cetcd(server, "access", "policy", "write", "full", "-", stdin=cetcd(server, "access", "policy", "show", "full", f"--output={form}"))
    assert "reads only JSON" in output_of(server, "access", "policy", "show", "full", "-o", "yaml")


@pytest.mark.variant
@pytest.mark.parametrize(("name", "size", "cause"), [("two\nlines", 1, "line break"), ("sparse", 4 << 30, "4 GiB")])
def test_unreadable_bundle_is_not_written(server: Server, version: str, tmp_path: Path, name: str, size: int, cause: str) -> None:
    with (tmp_path / name).open("wb") as file:
        file.truncate(size)
    assert cause in cetcd(server, "versions", "export", str(tmp_path / "bundle"), version, "--with", str(tmp_path / name), code=1)
    assert not (tmp_path / "bundle").exists()


def test_get_warns_of_an_empty_value_that_put_refuses(server: Server) -> None:
    cetcd(server, "kv", "put", "orders", "/empty", "")
    assert cetcd(server, "kv", "get", "orders", "/empty") == ""
    assert "give it '' as the value" in output_of(server, "kv", "get", "orders", "/empty")
