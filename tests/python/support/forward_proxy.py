"""An HTTP proxy that needs a password, and is the only way to one host."""

import base64
import http.client
import http.server
import secrets
import threading
from urllib.parse import urlsplit


class _Forwarding(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: ForwardProxy

    def forward(self) -> None:
        target = urlsplit(self.path)
        self.server.requests.append((self.client_address[0], self.command, target.netloc or self.path))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.headers.get("Proxy-Authorization") != self.server.login:
            return self.send_error(407)
        if target.netloc != self.server.host:
            return self.send_error(403)

        del self.headers["Proxy-Authorization"]
        upstream = http.client.HTTPConnection("127.0.0.1", self.server.upstream_port, timeout=60)
        upstream.request(self.command, self.path.partition(target.netloc)[2], body, dict(self.headers))
        response = upstream.getresponse()
        content = response.read()
        upstream.close()

        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() != "transfer-encoding":
                self.send_header(name, value)
        if response.getheader("Transfer-Encoding"):
            self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)
        return None

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_CONNECT = forward


class ForwardProxy(http.server.ThreadingHTTPServer):
    """Forwards requests for `host` to a port of this machine. Records the source, method and host of every request."""

    def __init__(self, address: str, host: str, upstream_port: int) -> None:
        super().__init__((address, 0), _Forwarding)
        self.host, self.upstream_port = host, upstream_port
        self.requests: list[tuple[str, str, str]] = []
        self.password = secrets.token_hex(12)
        self.login = "Basic " + base64.b64encode(f"cetcd:{self.password}".encode()).decode()
        self.url = f"http://cetcd:{self.password}@{address}:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def end(self) -> None:
        self.shutdown()
        self.server_close()
