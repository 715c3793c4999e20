"""The settings of `cetcd serve` across `cetcd shutdown` and the next start."""

import re
import shlex
import subprocess
from pathlib import Path

from support.command import environment_of, output_of
from support.server import BINARY, Server, free_port
from support.waiting import until

REUSED = "using the settings file of the last start"


def start_with(server: Server, arguments: list[str]) -> str:
    """Starts `cetcd` with these arguments in another directory, and returns its log once it is ready."""
    environment = environment_of(server, CETCD_DATA_DIR=None, CETCD_PROMETHEUS_BINARY="", **server.settings)
    with open(server.log, "wb") as log:
        server.process = subprocess.Popen(
            [str(BINARY), *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, cwd="/"
        )
    until("the server is ready", lambda: server.get("/readyz")[0] == 200)
    return server.log.read_text()


def printed_command(text: str) -> list[str]:
    (command,) = re.findall(r"`cetcd (serve [^`]+)`", text)
    return shlex.split(command)


def test_shutdown_prints_the_command_that_starts_the_same_service() -> None:
    with Server({"CETCD_ALERTS_BEARER_TOKEN": "hunter2"}, remote=False) as server:
        server.config = server.config.rename(server.home / "my settings.toml").relative_to(server.home)
        printed = output_of(server.start(), "shutdown", SUDO_USER=None)
        assert server.process.wait(10) == 0

        command = printed_command(printed)
        assert command == [
            "serve",
            "--data-dir",
            str(server.data_dir),
            "--config",
            str(server.home / server.config),
            "--listen",
            server.host,
        ]
        assert "CETCD_ALERTS_BEARER_TOKEN" in printed
        assert "hunter2" not in printed + (server.data_dir / "serve.json").read_text()
        assert printed_command(output_of(server, "list", code=5, SUDO_USER=None)) == command
        assert str(server.home) not in output_of(server, "list", "--endpoint", f"http://127.0.0.1:{free_port()}", code=5)
        assert REUSED not in start_with(server, command)


def with_own_region(server: Server) -> Server:
    server.config.write_text('regions = ["ap-guangzhou", "own-region"]\n')
    return server


def start_bare(server: Server, *flags: str) -> bool:
    """Starts without `--config`, and stops again. Returns whether the file of `with_own_region` applied."""
    start_with(server, ["serve", "--data-dir", str(server.data_dir), "--listen", server.host, *flags])
    regions = output_of(server, "api", "call", "DescribeEtcdRegions")
    assert server.stop() == 0
    return "own-region" in regions


def test_start_without_config_uses_the_recorded_file_until_it_is_dropped() -> None:
    with Server(remote=False) as server:
        assert with_own_region(server).start().stop() == 0
        assert start_bare(server) and REUSED in server.log.read_text()
        server.data_dir = server.data_dir.rename(server.home / "moved")
        assert start_bare(server)

        assert not start_bare(server, "--config", "/dev/null")
        assert not start_bare(server)


def test_start_is_refused_if_the_recorded_file_is_gone_or_unknown() -> None:
    with Server(remote=False) as server:
        assert with_own_region(server).start().stop() == 0
        elsewhere = server.config.rename(server.home / "elsewhere.toml")
        refusal = output_of(server, "serve", "--listen", server.host, code=1)
        assert str(server.config) in refusal and "--config /dev/null" in refusal

        for record in server.data_dir.rglob("serve.json"):
            record.write_text("{")
        assert "serve.json" in output_of(server, "serve", "--listen", server.host, code=1)
        assert start_bare(server, "--config", str(elsewhere))
        assert start_bare(server)


def test_recovered_directory_keeps_its_settings_file() -> None:
    with Server(remote=False) as server:
        assert with_own_region(server).start().stop() == 0
        output_of(server, "store", "backup", "saved.db")
        for file in filter(Path.is_file, list(server.data_dir.iterdir())):
            file.unlink()
        output_of(server, "store", "recover")
        assert start_bare(server)

        server.data_dir = server.home / "new"
        output_of(server, "store", "restore", "saved.db", "--config", str(server.config))
        assert start_bare(server)


def test_refused_second_server_does_not_replace_the_record() -> None:
    with Server(remote=False) as server:
        assert "is using" in output_of(server.start(), "serve", "--listen", server.host, code=1)
        assert str(server.config) in printed_command(output_of(server, "shutdown", SUDO_USER=None))
