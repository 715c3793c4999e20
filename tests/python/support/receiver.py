"""A webhook's receiver on this machine, that can be away."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Receiver:
    """Keeps the body of every notification, and what it was shown to let it in."""

    def __init__(self, decode=json.loads):
        self.decode = decode
        self.bodies, self.tokens, self.port = [], [], 0
        self.paths = []  # of GET requests
        self.server = None
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                receiver.tokens.append(self.headers["Authorization"])
                receiver.bodies.append(receiver.decode(body))
                self.send_response(200)
                self.end_headers()

            def do_GET(self):
                receiver.tokens.append(self.headers["Authorization"])
                receiver.paths.append(self.path)
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", self.port), Handler)
        self.port = self.server.server_address[1]  # the same when it comes back
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def stop(self):
        self.server.shutdown()
        self.server.server_close()

    def heard(self, condition):
        """What it was told of this condition, first thing first."""
        return [body["status"] for body in self.bodies if body["commonLabels"]["condition"] == condition]
