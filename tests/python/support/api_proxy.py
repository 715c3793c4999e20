"""A proxy in front of a Kubernetes API server, which records requests, delays some, and holds back watch events."""

import contextlib
import http.client
import http.server
import json
import ssl
import threading
from pathlib import Path
from urllib.parse import urlsplit

from .apiserver import kubeconfig


class ApiProxy(contextlib.ExitStack):
    """Forwards with the identity in the kubeconfig `original`. Clients use `self.kubeconfig`."""

    def __init__(self, original, directory):
        super().__init__()
        config = json.loads(Path(original).read_text())
        cluster, self._token = config["clusters"][0]["cluster"], config["users"][0]["user"]["token"]
        self._address, self._tls = urlsplit(cluster["server"]).netloc, ssl.create_default_context(cafile=cluster["certificate-authority"])
        self._tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self.requests, self._slow = [], None
        self._flowing, self._answering = threading.Event(), threading.Event()
        self._flowing.set()
        methods = {f"do_{method}": lambda request: self._serve(request) for method in ("GET", "PUT", "POST", "PATCH", "DELETE")}
        handler = type("Handler", (http.server.BaseHTTPRequestHandler,), methods)
        listener = type("Listener", (http.server.ThreadingHTTPServer,), {"request_queue_size": 256})
        server = self.enter_context(listener(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)
        self.kubeconfig = kubeconfig(directory / "proxied", {"server": f"http://127.0.0.1:{server.server_port}"}, self._token)

    @contextlib.contextmanager
    def stale(self):
        """Holds back the watch events of the custom resources."""
        self._flowing.clear()
        try:
            yield
        finally:
            self._flowing.set()

    @contextlib.contextmanager
    def slow(self, part):
        """Holds back the requests whose path contains `part`."""
        self._answering.clear()
        self._slow = part
        try:
            yield
        finally:
            self._slow = None
            self._answering.set()

    def _serve(self, request):
        sent, path, slow = request.rfile.read(int(request.headers.get("Content-Length", 0))), request.path, self._slow
        self.requests.append((request.command, path))
        if slow and slow in path:
            self._answering.wait()
        connection = http.client.HTTPSConnection(self._address, context=self._tls)
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
            connection.request(request.command, path, sent, dict(request.headers))
            response = connection.getresponse()
            request.send_response_only(response.status)
            request.send_header("Content-Type", response.getheader("Content-Type"))
            request.end_headers()
            while part := response.read1():
                if "watch=true" in path and "/cetcd.io/" in path:
                    self._flowing.wait()
                request.wfile.write(part)
