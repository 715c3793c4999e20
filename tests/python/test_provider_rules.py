"""Sign-in and discovery against a mock provider that enforces the rules of Okta, GitLab and Kubernetes."""

import base64
import contextlib
import json
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, unquote_plus

import pytest
import requests
from Crypto.Hash import SHA256
from Crypto.PublicKey import ECC
from Crypto.Signature import DSS
from support.command import cetcd
from support.server import CONFIG, Server
from test_access import As, refused

KEY = ECC.generate(curve="P-256")
SECRET, DISCOVERY_TOKEN = "gloas-0123_abcd", "token-of-the-pod"
SUBJECT = "system:serviceaccount:apps:deployer"
DISCOVERY, KUBERNETES_KEYS = ".well-known/openid-configuration", "openid/v1/jwks"


def encoded(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Provider(BaseHTTPRequestHandler):
    """Serves one issuer under each first path segment. `okta`, `gitlab` and `public` are open, the others need the token."""

    def do_GET(self):
        name, _, path = self.path[1:].partition("/")
        issuer, elsewhere = f"{self.server.url}/{name}", self.server.elsewhere
        self.server.tokens.append(self.headers["Authorization"])
        if name not in ("okta", "gitlab", "public") and self.headers["Authorization"] != f"Bearer {DISCOVERY_TOKEN}":
            self.reply(403, {"kind": "Status", "reason": "Forbidden"})
        elif name == "moved":
            self.reply(302, {}, Location=f"{elsewhere}/public/{DISCOVERY}")
        elif path == DISCOVERY:
            keys = f"{elsewhere}/{KUBERNETES_KEYS}" if name == "cluster" else f"{elsewhere}/public/keys"
            self.reply(200, {"issuer": issuer, "jwks_uri": keys, "authorization_endpoint": issuer, "token_endpoint": f"{issuer}/token"})
        else:
            x, y = (encoded(int(part).to_bytes(32)) for part in KEY.pointQ.xy)
            self.reply(200, {"keys": [{"kty": "EC", "crv": "P-256", "kid": "one", "alg": "ES256", "use": "sig", "x": x, "y": y}]})

    def do_POST(self):
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        pair = base64.b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode()
        is_okta = self.path.startswith("/okta/")
        if is_okta and "client_id" in form:
            self.reply(400, {"error": "invalid_request", "error_description": "Cannot supply multiple client credentials."})
        elif (unquote_plus(pair) if is_okta else pair) != f"console:{SECRET}":
            self.reply(401, {"error": "invalid_client", "error_description": "Client authentication failed."})
        elif form["code"] != ["good"]:
            self.reply(400, {"error": "invalid_grant", "error_description": "The authorization code has expired."})
        else:
            self.reply(200, {"id_token": "signed"})

    def reply(self, status, document, **headers):
        body = json.dumps(document).encode()
        self.send_response_only(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


@contextlib.contextmanager
def serving(tls=None, elsewhere=None):
    with ThreadingHTTPServer(("127.0.0.1", 0), Provider) as mock:
        if tls:
            mock.socket = tls.wrap_socket(mock.socket, server_side=True)
        mock.url, mock.elsewhere, mock.tokens = f"{'https' if tls else 'http'}://127.0.0.1:{mock.server_port}", elsewhere, []
        threading.Thread(target=mock.serve_forever, daemon=True).start()
        try:
            yield mock
        finally:
            mock.shutdown()


@contextlib.contextmanager
def started(issuer, names, settings):
    with Server({"CETCD_IDENTITY_PROVIDERS": ",".join(f"{name}={issuer}/{name}" for name in names), "NO_PROXY": "127.0.0.1"}) as server:
        server.config.write_text(CONFIG + settings)
        yield server.start()


@pytest.fixture(scope="module")
def plain():
    with serving() as mock:
        mock.elsewhere = mock.url
        yield mock


@pytest.fixture(scope="module")
def sign_in(plain):
    """Returns a function that redeems a code as the console does."""
    client = f'client_id = "console"\nclient_secret = "{SECRET}"\nrole = "qcs::cam::uin/100000000001:roleName/people"\n'
    names = ["okta", "gitlab"]
    with started(plain.url, names, "".join(f"[identity.sign_in.{name}]\n{client}" for name in names)) as server:

        def redeem(provider, code):
            body = {"Provider": provider, "Code": code, "Verifier": "v", "RedirectUri": f"{server.url}/sign-in"}
            return requests.post(f"{server.url}/console/sign-in", json=body, timeout=30).json()

        yield redeem


@pytest.mark.parametrize("provider", ["okta", "gitlab"])
def test_sign_in_with_a_client_secret(sign_in, provider):
    assert sign_in(provider, "good") == {"Token": "signed"}


def test_refused_sign_in_shows_the_providers_description(sign_in):
    assert sign_in("okta", "old")["Error"].endswith("invalid_grant: The authorization code has expired.")


def test_discovery_uses_the_token_and_ca_only_for_their_issuer(plain, tmp_path):
    key, ca, token = tmp_path / "key.pem", tmp_path / "ca.pem", tmp_path / "token"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=127.0.0.1", "-keyout", key, "-out", ca],
        check=True,
        capture_output=True,
    )
    token.write_text(f"{DISCOVERY_TOKEN}\n")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(ca, key)
    both = f'ca_file = "{ca}"\ntoken_file = "{token}"\n'
    files = {"cluster": both, "split": both, "moved": both, "tokenless": f'ca_file = "{ca}"\n', "untrusted": ""}
    settings = "".join(f"[identity.discovery.{name}]\n{lines}" for name, lines in files.items())
    plain.tokens.clear()
    with serving(tls, plain.url) as issuer, started(issuer.url, files, settings) as server:

        def log_in(name):
            claims = {"iss": f"{issuer.url}/{name}", "sub": SUBJECT, "aud": ["cetcd"], "exp": int(time.time()) + 600}
            signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "ES256", "kid": "one"}, claims))
            signature = DSS.new(KEY, "fips-186-3").sign(SHA256.new(signed.encode()))
            request = {
                "ProviderId": name,
                "WebIdentityToken": f"{signed}.{encoded(signature)}",
                "RoleArn": f"qcs::cam::uin/100000000001:roleName/{name}",
                "RoleSessionName": "pod",
            }
            anonymous = As(server, "unused", "unused").identity
            return anonymous.call_json("AssumeRoleWithWebIdentity", request, options={"SkipSign": True})["Response"]

        for name in "cluster", "split":
            cetcd(server, "access", "role", "write", name, "--login", f"{name}={SUBJECT}", "--policy", "QcloudCetcdReadOnlyAccess")
            assert log_in(name)["Credentials"]["Token"]
        refused("ResourceUnavailable", log_in, "moved")
        for name, setting in ("tokenless", "token_file"), ("untrusted", "ca_file"):
            with pytest.raises(Exception, match=f"set `identity.discovery.{name}.{setting}`"):
                log_in(name)
    assert plain.tokens == [None], "the other host got one request, for the keys of `split`, without the token"
