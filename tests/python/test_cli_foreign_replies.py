"""A reply that a proxy wrote in the service's place is never a success."""

import contextlib
import http.client
import http.server
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from support.command import cetcd
from support.server import NO_RATE_LIMIT, Server, server_fixture

server = server_fixture(NO_RATE_LIMIT, scope="module")

UNKNOWN = "outcome is unknown"
NO_UPSTREAM = (502, b'{"message":"no upstream"}')


@pytest.fixture(scope="module")
def shop(server: Server, version: str) -> str:
    cetcd(server, "create", "shop", "--size", "1", "--version", version)
    cetcd(server, "kv", "put", "shop", "/flag", "old")
    return str(cetcd(server, "get", "shop", "-o", "json")["InstanceId"])


@contextlib.contextmanager
def proxy(server: Server, answers_itself: Callable[[str], bool], reply: tuple[int, bytes] = NO_UPSTREAM) -> Iterator[str]:
    """Yields its URL. `answers_itself` gets each request's action, `DryRun`, or its method if it has no action."""

    def serve(request: http.server.BaseHTTPRequestHandler) -> None:
        body = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        (status, content), content_type = reply, "application/json"
        if not answers_itself("DryRun" if b'"DryRun"' in body else request.headers.get("X-TC-Action", request.command)):
            with contextlib.closing(http.client.HTTPConnection(server.host, timeout=60)) as connection:
                connection.request(request.command, request.path, body, dict(request.headers))
                response = connection.getresponse()
                status, content, content_type = response.status, response.read(), response.getheader("Content-Type", "")
        request.send_response_only(status)
        request.send_header("Content-Type", content_type)
        request.send_header("Content-Length", str(len(content)))
        request.end_headers()
        request.wfile.write(content)

    handler = type("Handler", (http.server.BaseHTTPRequestHandler,), {f"do_{method}": serve for method in ("GET", "POST", "PUT")})
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as listener:
        threading.Thread(target=listener.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{listener.server_port}"
        finally:
            listener.shutdown()


@pytest.mark.parametrize("reply", [NO_UPSTREAM, (200, b'{"Response":{}}')], ids=["502", "200"])
def test_no_command_succeeds_without_the_service(server: Server, shop: str, reply: tuple[int, bytes]) -> None:
    reads = ["list -o json", "list --deleted", "get ID", "status ID", "members ID", "events ID --follow", "logs ID", "tasks ID"]
    reads += ["kv get ID /flag", "kv export ID", "history ID", "snapshot list ID", "wait ID", "whoami", "api call DescribeEtcdQuota"]
    changes = ["kv put ID /flag new", "kv del ID /flag", "protect ID", "delete ID", "backup ID", "create other", "restore --all"]
    with proxy(server, lambda _: True, reply) as url:
        for command in reads + changes:
            said = cetcd(server, *command.replace("ID", shop).split(), code=5, CETCD_ENDPOINT=url)
            assert f"HTTP {reply[0]}" in said, command
            assert command in changes or UNKNOWN not in said, command


def test_change_without_a_response_has_an_unknown_outcome(server: Server, shop: str) -> None:
    with proxy(server, lambda action: not action.startswith(("Describe", "DryRun"))) as url:
        for command in ("kv put ID /flag new", "protect ID", "delete ID", "api call OfALaterRelease"):
            assert cetcd(server, *command.replace("ID", shop).split(), code=5, CETCD_ENDPOINT=url).count(UNKNOWN) == 1, command
    with proxy(server, lambda action: action == "DryRun") as url:
        assert UNKNOWN not in cetcd(server, "protect", shop, "--dry-run", code=5, CETCD_ENDPOINT=url)
    assert cetcd(server, "kv", "get", shop, "/flag").strip() == "old"


def test_upload_and_download_fail(server: Server, shop: str, tmp_path: Path) -> None:
    cetcd(server, "backup", shop, "saved")
    cetcd(server, "snapshot", "download", shop, "saved")
    with proxy(server, lambda action: action in ("PUT", "GET")) as url:
        assert UNKNOWN in cetcd(server, "import", "saved.db", "--new", "copy", "--size", "1", code=5, CETCD_ENDPOINT=url)
        assert "was not released" in cetcd(server, "release", shop, "--write", str(tmp_path), code=5, CETCD_ENDPOINT=url)
    assert cetcd(server, "list", "-o", "name").split() == [shop]
