"""Options of etcd change what a member does, or cause a warning. test_options.py has the TLS options."""

import json
import socket
import time
from contextlib import closing
from pathlib import Path

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.http2 import DATA, GOAWAY, MAX_CONCURRENT_STREAMS, Watch
from support.members import member_processes
from support.server import NO_RATE_LIMIT, Server, needs_own_members, newest_of_each_line, server_fixture

server = server_fixture(NO_RATE_LIMIT, scope="module")

LINES = [version for version in newest_of_each_line() if not version.startswith("v3.3.")]
PLAIN = ("--json", json.dumps({"AdvancedSettings": {"SecuritySettings": {"Https": False}}}))
PINGING = ("--option=grpc-keepalive-interval=1s", "--option=grpc-keepalive-timeout=1s")
WARNING = "no effect on an instance with TLS"


def metrics_of(server: Server, instance: str) -> str:
    (member,) = member_processes(server, instance).values()
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile() as response:
        connection.settimeout(60)
        connection.connect(f"/proc/{member.pid}/cwd/metrics:0")
        connection.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        return response.read()


def test_every_way_to_set_keepalive_warns_once(server: Server, version: str) -> None:
    options = [{"Name": "grpc-keepalive-min-time", "Value": "2s"}]

    def warnings(command: str, *words: str, stdin: str = "", code: int = 0) -> int:
        return int(output_of(server, *command.split(), *words, stdin=stdin, code=code).count(WARNING))

    assert warnings(f"create kept --size 1 --version {version}", *PINGING) == 1
    assert warnings("create other --dry-run --json", json.dumps({"Options": options})) == 1
    assert warnings("create other --dry-run", *PLAIN, *PINGING) == 0
    assert "no effect on the clients" in output_of(server, "create", "other", "--dry-run", *PLAIN, "--option=tls-min-version=TLS1.3")
    assert warnings("settings kept") == warnings("settings kept", *PINGING) == 1
    assert warnings("settings kept --dry-run --option=grpc-keepalive-timeout=") == 0
    for name in ("kept", "other"):
        assert warnings("diff -f -", stdin=json.dumps({"Name": name, "Options": options}), code=6) == 1
    cetcd(server, "backup", "kept", "saved")
    cetcd(server, "snapshot", "download", "kept", "saved")
    for command in ("restore kept saved --new copy", "import saved.db --size 1 --new copy"):
        assert warnings(command, "--dry-run", *PINGING) == warnings(command, *PINGING) == 1
        cetcd(server, "delete", "copy")
    request = {"InstanceId": cetcd(server, "get", "kept", "-o", "name").strip(), "Options": options}
    assert "grpc-keepalive-min-time" in Sdk(server).extension("ModifyEtcdSettings", request)["Warnings"][0]
    cetcd(server, "delete", "kept")


@needs_own_members
@pytest.mark.variant
@pytest.mark.parametrize("line", LINES)
@pytest.mark.parametrize("tls", [True, False], ids=["tls", "plain"])
def test_options_have_their_documented_effect(server: Server, line: str, tls: bool, tmp_path: Path) -> None:
    creation = ("create", "probed", "--size", "1", "--version", line, "--disk-size", "40", "--option=grpc-keepalive-min-time=1s")
    instance = cetcd(server, *creation, *(() if tls else PLAIN)).strip()
    url = cetcd(server, "env", instance, "--write", str(tmp_path), "-o", "json")["ETCDCTL_ENDPOINTS"]
    assert "grpc_server_handling_seconds_bucket" not in metrics_of(server, instance)
    assert '"level":"debug"' not in cetcd(server, "logs", instance, "--since", "1h")
    with closing(Watch(url, tmp_path)) as watch:
        # gRPC hangs up after three early pings. Its default minimum is 5 s, and with TLS there is none.
        for _ in range(6):
            assert watch.ping()
            time.sleep(0 if tls else 1.2)

    options = [
        "log-level=debug",
        "max-concurrent-streams=500",
        "metrics=extensive",
        "quota-backend-bytes=16GiB",
        "watch-progress-notify-interval=1s",
    ]
    cetcd(server, "settings", instance, *(f"--option={option}" for option in options))
    cetcd(server, "kv", "put", instance, "b", "v")
    metrics = metrics_of(server, instance)
    assert "grpc_server_handling_seconds_bucket" in metrics and f"etcd_server_quota_backend_bytes {16 << 30:.10e}" in metrics
    assert '"level":"debug"' in cetcd(server, "logs", instance, "--since", "1h")
    with closing(Watch(url, tmp_path)) as watch:
        assert watch.settings[MAX_CONCURRENT_STREAMS] == 500
        watch.ask_for_progress()
        # By default, the first notification comes after ten minutes.
        assert all(watch.receive(DATA) for _ in range(3))

    cetcd(server, "settings", instance, *PINGING)
    with closing(Watch(url, tmp_path)) as watch:
        if tls:
            time.sleep(4)
            assert watch.ping() and watch.pings == 0
        else:
            # The default timeout is 20 s.
            watch.socket.settimeout(18)
            assert watch.receive(GOAWAY) is None and watch.pings > 0
    cetcd(server, "delete", instance)
