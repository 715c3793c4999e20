"""Reads an instance's Connect page in a browser, and runs its samples."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from support.docker import program
from support.server import ROOT, Server


def connect_page(server: Server, instance: str, folder: Path) -> Any:
    """Downloads the page's files into `folder`. Returns its `samples` by name, and its other `commands`."""
    environment = server.client_environment() | {
        "NODE_PATH": program("console"),
        "CETCD_TEST_CHROMIUM": program("chromium"),
        "CETCD_TEST_ENDPOINT": server.host,
    }
    return json.loads(_run(["node", ROOT / "tests/console/connect-page.js", instance, folder], folder, environment))


def run_sample(name: str, code: str, folder: Path, variables: dict[str, str]) -> str:
    """Runs a sample in `folder`, and returns what it printed."""
    prepare = {"etcdctl": _shell, "Python": _python, "Go": _go, "Java": _java, "Rust": _rust}[name]
    return _run(prepare(code, folder), folder, {**os.environ, **variables}).strip()


def _run(command: list[str | Path], folder: Path, environment: dict[str, str] | None = None) -> str:
    done = subprocess.run(
        command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False
    )
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def _shell(code: str, _: Path) -> list[str | Path]:
    return ["bash", "-c", code]


def _python(code: str, _: Path) -> list[str | Path]:
    return [program("etcd3gw"), "-c", code]


def _go(code: str, folder: Path) -> list[str | Path]:
    # Building that program fills Go's caches with the same modules.
    program("go-clients")
    for name in ("go.mod", "go.sum"):
        shutil.copy(ROOT / "tests/go-clients" / name, folder)
    (folder / "main.go").write_text(code)
    return ["env", "GOTOOLCHAIN=local", "GOFLAGS=-mod=mod", "GOPROXY=off", "go", "run", "-ldflags=-s -w", "main.go"]


def _java(code: str, folder: Path) -> list[str | Path]:
    (folder / "Hello.java").write_text(code)
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{program('jetcd')}/*", "Hello.java"]


def _rust(code: str, folder: Path) -> list[str | Path]:
    """Links against the crates of the debug build, which has etcd-client too."""
    built = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug/build"
    client = max(built.glob("etcd-client/*/out/*.rlib"), key=os.path.getmtime, default=None)
    if not client:
        pytest.skip("the Rust sample needs the debug build")
    # Each profile builds its own Tokio. A library's metadata has the suffixes of its dependencies.
    metadata = client.with_suffix(".rmeta").read_bytes()
    tokio = next(found for found in built.glob("tokio/*/out/*.rlib") if found.stem.removeprefix("libtokio").encode() in metadata)

    command: list[str | Path] = ["rustc", "--edition=2024", "-o", folder / "hello", folder / "hello.rs"]
    command += [f"-Ldependency={out}" for out in built.glob("*/*/out")]
    for name, library in {"etcd_client": client, "tokio": tokio}.items():
        command += [f"--extern={name}={library}", f"--extern={name}={library.with_suffix('.rmeta')}"]

    (folder / "hello.rs").write_text(code)
    _run(command, ROOT)
    return [folder / "hello"]
