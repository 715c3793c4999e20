"""A mock OpenID provider that signs any claims. It serves one issuer under each first path segment."""

import base64
import contextlib
import hashlib
import json
import secrets
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

from Crypto.Hash import SHA256
from Crypto.PublicKey import ECC
from Crypto.Signature import DSS

CLIENT = "console"


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def challenge(verifier: str) -> str:
    return encoded(hashlib.sha256(verifier.encode()).digest())


class Provider(ThreadingHTTPServer):
    """A browser is signed in at once, with the claims in `person`. A code works once, and only with its PKCE verifier.

    `user_info` has the UserInfo response for each code, which is also that sign-in's access token."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.key = ECC.generate(curve="P-256")
        self.person: dict[str, Any] = {}
        self.challenges: dict[str, str] = {}
        self.user_info: dict[str, dict[str, Any]] = {}
        self.client_authorization: str | None = None  # of the last exchange of a code

    def token(self, issuer: str, /, **claims: Any) -> str:
        now = int(time.time())
        claims = {"iss": f"{self.url}/{issuer}", "sub": secrets.token_hex(8), "aud": CLIENT, "iat": now, "exp": now + 3600, **claims}
        signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "ES256", "kid": "one"}, claims))
        signature = DSS.new(self.key, "fips-186-3").sign(SHA256.new(signed.encode()))
        return f"{signed}.{encoded(signature)}"


class Handler(BaseHTTPRequestHandler):
    server: Provider

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        name, _, path = url.path[1:].partition("/")
        issuer = f"{self.server.url}/{name}"
        if path == "keys":
            x, y = (encoded(int(part).to_bytes(32)) for part in self.server.key.pointQ.xy)
            self.reply(200, {"keys": [{"kty": "EC", "crv": "P-256", "kid": "one", "alg": "ES256", "use": "sig", "x": x, "y": y}]})
        elif path == "authorize":
            query = dict(parse_qsl(url.query))
            code = secrets.token_hex(8)
            self.server.challenges[code] = query["code_challenge"]
            self.reply(302, {}, Location=f"{query['redirect_uri']}?{urlencode({'code': code, 'state': query['state']})}")
        elif path == "userinfo":
            claims = self.server.user_info.get(self.headers["Authorization"].removeprefix("Bearer "))
            self.reply(401 if claims is None else 200, claims or {})
        else:
            endpoints = {"authorization_endpoint": f"{issuer}/authorize", "token_endpoint": f"{issuer}/token"}
            self.reply(200, {"issuer": issuer, "jwks_uri": f"{issuer}/keys", "userinfo_endpoint": f"{issuer}/userinfo", **endpoints})

    def do_POST(self) -> None:
        form = dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        if self.server.challenges.pop(form["code"], None) == challenge(form["code_verifier"]):
            self.server.client_authorization = self.headers["Authorization"]
            token = self.server.token(self.path.split("/")[1], **self.server.person)
            self.reply(200, {"id_token": token, "access_token": form["code"]})
        else:
            self.reply(400, {"error": "invalid_grant"})

    def reply(self, status: int, document: dict[str, Any], **headers: str) -> None:
        body = json.dumps(document).encode()
        self.send_response_only(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def serving() -> Iterator[Provider]:
    with Provider() as provider:
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        try:
            yield provider
        finally:
            provider.shutdown()
