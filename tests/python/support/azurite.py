"""Azurite, Microsoft's emulator of Azure Blob Storage, on loopback. It verifies keys, tokens and their permissions."""

import base64
import contextlib
import hmac
import http.client
import http.server
import os
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

import pytest

from .server import ROOT, free_port
from .waiting import until

ACCOUNT = "cetcdtests"
KEY = base64.b64encode(b"an account key for tests".ljust(64, b".")).decode()
PREFIX = "cetcd"
VERSION = "2022-11-02"


def in_days(days: float) -> str:
    return (datetime.now(UTC) + timedelta(days=days)).strftime("%Y-%m-%dT%H:%M:%SZ")


def signed(fields: dict[str, str], lines: list[str]) -> str:
    signature = hmac.digest(base64.b64decode(KEY), "\n".join(lines).encode(), "sha256")
    return urlencode({"sv": VERSION, **fields, "sig": base64.b64encode(signature).decode()})


@contextlib.contextmanager
def azurite() -> Iterator[int]:
    """Installs Azurite if necessary, starts it, and yields its port."""
    found = subprocess.run([ROOT / "scripts/test-env", "azurite"], capture_output=True, text=True, check=False)
    if found.returncode == 3:
        pytest.skip(found.stderr.strip())
    assert found.returncode == 0, found.stderr
    port = free_port()
    command = [found.stdout.strip(), "--blobHost", "127.0.0.1", "--blobPort", str(port), "--disableTelemetry", "--silent"]
    environment = {"PATH": os.environ["PATH"], "AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"}
    with (
        tempfile.TemporaryDirectory(prefix="cetcd-azurite-") as folder,
        Path(folder, "log").open("wb") as log,
        subprocess.Popen(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process,
    ):

        def is_ready() -> bool:
            said = Path(folder, "log").read_text()
            assert process.poll() is None, said
            return "successfully listens" in said

        try:
            until("Azurite is ready", is_ready, 180, 0.1)
            yield port
        finally:
            process.kill()


class Container:
    """A new, empty container."""

    def __init__(self, port: int) -> None:
        self.port, self.name = port, f"backups-{os.urandom(4).hex()}"
        self.request("PUT", restype="container")

    def url(self, port: int | None = None) -> str:
        return f"azblob://{self.name}/{PREFIX}?endpoint=http://127.0.0.1:{port or self.port}/{ACCOUNT}"

    def settings(self, secret: str = KEY, port: int | None = None) -> dict[str, str]:
        return {"CETCD_BACKUP_URL": self.url(port), "CETCD_BACKUP_ACCESS_KEY_ID": ACCOUNT, "CETCD_BACKUP_SECRET_ACCESS_KEY": secret}

    def token(self, permissions: str = "rcwdl", days: float = 365) -> str:
        expiry = in_days(days)
        lines = [permissions, "", expiry, f"/blob/{ACCOUNT}/{self.name}", "", "", "", VERSION, "c", *[""] * 7]
        return signed({"sr": "c", "sp": permissions, "se": expiry}, lines)

    def names(self, prefix: str = "") -> list[str]:
        """The names of the blobs, without the location's own prefix."""
        page = ElementTree.fromstring(self.request("GET", restype="container", comp="list", prefix=f"{PREFIX}/{prefix}"))
        assert not page.findtext("NextMarker")
        return [blob.findtext("Name", "").removeprefix(f"{PREFIX}/") for blob in page.iter("Blob")]

    def request(self, method: str, blob: str = "", **query: str) -> bytes:
        fields = {"sp": "rwdlac", "ss": "b", "srt": "sco"}
        expiry = in_days(1)
        token = signed({**fields, "se": expiry}, [ACCOUNT, *fields.values(), "", expiry, "", "", VERSION, "", ""])
        path = f"/{ACCOUNT}/{self.name}" + (f"/{PREFIX}/{blob}" if blob else "")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, f"{quote(path)}?{token}&{urlencode(query)}", headers={"x-ms-version": VERSION})
            response = connection.getresponse()
            content = response.read()
        assert response.status < 300, (response.status, content)
        return content


class Relay(http.server.ThreadingHTTPServer):
    """Stands before Azurite and records the requests.

    `fault` gets a request's method and path. It returns the path to forward it to, or the bytes of a response.
    """

    def __init__(self, target: int) -> None:
        super().__init__(("127.0.0.1", 0), Relayed)
        self.target = target
        self.seen: list[tuple[str, str]] = []
        self.fault: Callable[[str, str], str | bytes] | None = None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Relayed(http.server.BaseHTTPRequestHandler):
    server: Relay

    def relay(self) -> None:
        sent, fault = self.rfile.read(int(self.headers.get("Content-Length", 0))), self.server.fault
        outcome = fault(self.command, self.path) if fault else self.path
        self.server.seen.append((self.command, self.path))
        if isinstance(outcome, bytes):
            self.wfile.write(outcome)
            return
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.target, timeout=60)) as connection:
            connection.request(self.command, outcome, sent, dict(self.headers))
            response = connection.getresponse()
            body = response.read()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("transfer-encoding", "connection", "keep-alive"):
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


for method in ("GET", "HEAD", "PUT", "DELETE"):
    setattr(Relayed, f"do_{method}", Relayed.relay)
