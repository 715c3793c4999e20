"""Behind a proxy and at a path: each configuration of docs/guides/connect.md as it stands there, but for places."""

import contextlib
import os
import re
import subprocess

import pytest
import requests
from requests.adapters import HTTPAdapter
from support.command import cetcd
from support.guides import blocks
from support.server import CONFIG, ROOT, Server, free_port
from support.waiting import until
from test_logins import provider
from test_other_sdks import prepared, run

SIGN_IN = """
[identity.sign_in.company]
title = "Company"
client_id = "console"
client_secret = "secret-of-console"
role = "qcs::cam::uin/100000000001:roleName/people"
"""


def configuration(language):
    return dict(blocks("docs/guides/connect.md", "Behind a reverse proxy"))[language]


@pytest.fixture(scope="module")
def certificate(tmp_path_factory):
    """A folder with a certificate for this machine, in each of the forms that a proxy wants."""
    folder = tmp_path_factory.mktemp("certificate")
    pem, key = folder / "etcd.pem", folder / "etcd.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2", "-subj", "/CN=cetcd",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE", "-keyout", str(key), "-out", str(pem)], check=True, capture_output=True)
    (folder / "etcd.both").write_text(pem.read_text() + key.read_text())
    return folder


@pytest.fixture(scope="module")
def place():
    """Where the proxies listen, one after the other."""
    return f"127.0.0.1:{free_port()}"


@pytest.fixture(scope="module")
def issuer(place):
    """A company's login, which sends browsers back to the console at its path."""
    with provider(CETCD_TEST_RETURN_TO=f"https://{place}/etcd/sign-in") as issuer:
        yield issuer


@pytest.fixture(scope="module")
def server(issuer):
    with Server({"CETCD_TRUSTED_PROXIES": "127.0.0.1", "CETCD_CONSOLE_PATH": "/etcd/", "CETCD_METRICS_NETWORKS": "127.0.0.9",
                 "CETCD_IDENTITY_PROVIDERS": f"company={issuer}"}) as server:
        server.config.write_text(CONFIG + SIGN_IN)
        yield server.start()


def command(program, folder, text):
    """How the program is run with the text, and with nothing of its own outside the folder."""
    file = folder / program
    if program == "nginx":
        paths = "".join(f"{kind}_temp_path {folder}/{kind};\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        file.write_text(f"daemon off;\npid {folder}/pid;\nerror_log stderr;\nevents {{}}\nhttp {{\naccess_log off;\n{paths}{text}}}\n")
        return ["nginx", "-p", str(folder), "-c", str(file)]
    if program == "haproxy":
        file.write_text(text)
        return ["haproxy", "-db", "-f", str(file)]
    file.write_text(f"{{\nadmin off\nauto_https disable_redirects\nstorage file_system {folder}\n}}\n{text}")
    return ["caddy", "run", "--adapter", "caddyfile", "--config", str(file)]


@contextlib.contextmanager
def proxy(program, server, place, certificate, folder):
    """The program with the configuration of the documentation."""
    prepared(program)
    text = configuration("caddy" if program == "caddy" else program)
    port = place.rpartition(":")[2]
    for written, here in (("etcd.example.com {", f"{place} {{"), ("listen 443", f"listen {place}"), ("bind :443", f"bind {place}"),
                          ("127.0.0.1:8379", server.host), ("/etc/ssl/", f"{certificate}/")):
        text = text.replace(written, here)
    assert port in text
    with open(folder / "log", "w") as log, \
            subprocess.Popen(command(program, folder, text), stdout=log, stderr=log, env={**os.environ, "HOME": str(folder)}) as process:
        try:
            url = f"https://{place}/etcd"
            until(f"{program} to serve", lambda: answers(url, certificate) or process.poll() is not None, 20)
            assert process.poll() is None, (folder / "log").read_text()
            yield url
        finally:
            process.terminate()


def answers(url, certificate):
    try:
        return requests.get(f"{url}/readyz", verify=certificate / "etcd.pem", timeout=5).ok
    except requests.ConnectionError:
        return False


class From(HTTPAdapter):
    """Asks from another address of this machine."""

    def __init__(self, address):
        self.address = address
        super().__init__()

    def init_poolmanager(self, *args, **kwargs):
        super().init_poolmanager(*args, source_address=(self.address, 0), **kwargs)


@pytest.mark.parametrize("program", ["nginx", "haproxy", "caddy"])
def test_the_api_and_the_console_are_served_at_a_path_by(program, server, place, certificate, tmp_path):
    with proxy(program, server, place, certificate, tmp_path) as url:
        pem = certificate / "etcd.pem"
        assert cetcd(server, "list", "--output", "json", "--endpoint", url, "--ca-file", str(pem)) == []
        page = requests.get(f"{url}/instances", headers={"Accept": "text/html"}, verify=pem, timeout=5)
        script = re.search(r'src="(/etcd/assets/[^"]+)"', page.text)[1]
        assert requests.get(f"https://{place}{script}", verify=pem, timeout=5).ok

        def metrics(address):
            with requests.Session() as session:
                session.mount("https://", From(address))
                return session.get(f"{url}/metrics", verify=pem, timeout=5).status_code

        assert (metrics("127.0.0.9"), metrics("127.0.0.8")) == (200, 404), "who asks is not told"


@pytest.mark.timeout(300)
def test_people_sign_in_by_the_login_of_their_company(server, version, place, certificate, tmp_path):
    modules, browser = prepared("console"), prepared("chromium")
    cetcd(server, "access", "role", "write", "people", "--login", "company=ann", "--policy", "QcloudCetcdReadOnlyAccess")
    with proxy("nginx", server, place, certificate, tmp_path) as url:
        run(server, version, ["node", "--test", str(ROOT / "tests/console/login.test.js")], NODE_PATH=modules, CETCD_TEST_URL=url,
            CETCD_TEST_ENDPOINT=server.host, CETCD_TEST_CHROMIUM=browser)
    told = cetcd(server, "audit", "list", "--output", "json")
    assert ("AssumeRoleWithWebIdentity", "OK") in [(record["Action"], record["Outcome"]) for record in told]
