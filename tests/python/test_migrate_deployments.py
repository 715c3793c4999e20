"""Migrating sources that run with the flags of Bitnami's chart, k3s and Patroni, under a writer and a watch."""

import contextlib
import json
import shlex
import ssl
import subprocess
import sys
import urllib.error
import urllib.request

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.guides import commands
from support.life import credentials_of, described
from support.members import member_processes
from support.migration import Writer, client_ca_flags, migration, peer_flags, roles, words_of
from support.server import VERSIONS
from support.source import ENVIRONMENT, HOSTS, Pki, Source, another_machine
from support.waiting import until
from test_attach import served
from test_migrate import attach, keys_in
from test_other_sdks import prepared

pytestmark = pytest.mark.timeout(600)
PLAIN = ["--plain-peers", "--peer-address=10.0.0.5", "--default-limits"]
ROOT = "root:password-of-root"


@pytest.fixture
def elsewhere():
    with another_machine(prepared("ip")) as prefix:
        yield prefix


@contextlib.contextmanager
def attached(source, **environment):
    with served() as server:
        api, instance = Sdk(server), attach(server, source, **environment)
        until("the source was observed", lambda: described(api, instance)["Status"] == "running", 60)
        try:
            yield server, api, instance
        finally:
            # The server's cleanup cannot delete an instance with an open migration.
            with contextlib.suppress(AssertionError):
                cetcd(server, "migrate", "abort", "prod", "--force")


def recipe(name, folder=""):
    """The flags with which the guide migrates the instance `name`."""
    recipes = commands("docs/guides/migrate.md", "Recipes for other deployments")
    (line,) = (line for line in recipes if line.startswith(f"cetcd migrate start {name} "))
    return shlex.split(line.replace("$TLS", str(folder)))[4:]


def jwt_flag(key):
    subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
    return f"--auth-token=jwt,priv-key={key},sign-method=RS256,ttl=10m"


def run(command, *arguments):
    return subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=60, check=False, env=ENVIRONMENT)


@contextlib.contextmanager
def moved(source, server, instance, flags):
    """Starts a migration, yields when it is ready, and finishes it. The clients move in between."""
    api, etcdctl = Sdk(server), [VERSIONS / source.version / "etcdctl", "--dial-timeout=15s"]
    etcdctl += [f"--user={source.login}"] if source.login else []
    client = [*etcdctl, f"--endpoints={','.join(source.urls)}", *(source.pki.flags() if source.pki else [])]

    def watching(revision):
        return words_of([*client, "watch", "--prefix", "key/", f"--rev={revision}"], source.folder / f"watch-{revision}", ENVIRONMENT)

    with contextlib.ExitStack() as stack:
        with Writer(lambda number: not run(client, "put", f"key/{number}", "value").returncode) as writer:
            with watching(1) as before:
                cetcd(server, "migrate", "start", "prod", *flags)
                yield
                writer.makes_progress()
                early = keys_in(before())
            files = credentials_of(api, instance, source.folder / "credentials")
            tls = [f"--cacert={files}/ca.pem", f"--cert={files}/client.pem", f"--key={files}/client.key"]
            client[:] = [*etcdctl, f"--endpoints={described(api, instance)['Endpoint']}", *tls]
            last = json.loads(source.etcdctl("get", early[-1], "-w", "json").stdout)["kvs"][0]["mod_revision"]
            after = stack.enter_context(watching(last + 1))
            writer.makes_progress()
            # Some sources have no metrics, so their clients cannot be counted.
            cetcd(server, "migrate", "finish", "prod", "--ignore-clients")
            writer.makes_progress()
        keys = run(client, "get", "--prefix", "key/", "--sort-by=MODIFY", "--keys-only").stdout.split()
        assert {f"key/{number}" for number in writer.acknowledged} <= set(keys)
        until("the watch has every event once and in order", lambda: early + keys_in(after()) == keys)
    assert "http://" not in run(client, "member", "list").stdout
    assert all("http://" not in process.flag("listen-peer-urls") for process in member_processes(server, instance).values())


def reaches(prefix, address, url):
    """Whether a request from `address` on the source's machine gets a response."""
    script = (
        "import http.client, sys; connection = http.client.HTTPConnection(sys.argv[1], timeout=10, source_address=(sys.argv[2], 0));"
        "connection.request('GET', '/version'); connection.getresponse()"
    )
    return not run([*prefix, sys.executable, "-c", script], url.removeprefix("http://"), address).returncode


def hosted_url(api, instance):
    return next(member["PeerUrl"] for member in migration(api, instance)["Members"] if member["Side"] == "hosted")


@pytest.mark.variant
def test_bitnami_source_moves_with_plain_peers_and_jwt(elsewhere, tmp_path, version, e2e):
    flags = [jwt_flag(tmp_path / "jwt.pem"), "--bcrypt-cost=4"]
    with Source(tmp_path, version, HOSTS if e2e else HOSTS[:2], prefix=elsewhere, tls=False, flags=flags) as source:
        source.enable_auth("backup", "first")
        with attached(source, ETCDCTL_USER=ROOT) as (server, api, instance):
            with moved(source, server, instance, [*recipe("bitnami"), f"--size={3 if e2e else 1}"]):
                url = hosted_url(api, instance)
                assert reaches(elsewhere, HOSTS[0], url) and reaches(elsewhere, HOSTS[2], url) == e2e
            until("the peer port is closed", lambda: not reaches(elsewhere, HOSTS[0], url))
            for process in member_processes(server, instance).values():
                assert process.flag("auth-token").startswith("jwt,") and process.flag("auth-token").endswith("ttl=10m")


@pytest.mark.variant
def test_patroni_source_moves_after_an_abort(elsewhere, tmp_path, version):
    with Source(tmp_path, version, HOSTS, prefix=elsewhere, tls=False) as source, attached(source) as (server, api, instance):
        before = source.state()
        assert "/8" in cetcd(server, "migrate", "start", "prod", *PLAIN, "--peer-allow=0.0.0.0/0", code=3)
        assert "neither encrypted" in output_of(server, "migrate", "start", "prod", *PLAIN, "--size=1")
        url = hosted_url(api, instance)
        cetcd(server, "migrate", "abort", "prod")
        assert source.state() == before and not reaches(elsewhere, HOSTS[0], url)
        with moved(source, server, instance, recipe("patroni")):
            assert roles(api, instance, "hosted") == ["learner", "voter", "voter"]


class K3s(Source):
    """Has a separate peer CA, and serves HTTP and metrics only on loopback unless `metrics_port` is set."""

    def __init__(self, folder, version, hosts, prefix, metrics_port=None):
        super().__init__(folder, version, hosts, prefix=prefix)
        self.peers, self.metrics_port = Pki(folder / "peers", hosts).folder, metrics_port
        for ending in ("crt", "key"):
            (folder / f"peer-ca.{ending}").symlink_to(self.peers / f"ca.{ending}")
            (folder / f"server-ca.{ending}").symlink_to(self.pki.folder / f"ca.{ending}")

    def start(self, number):
        self.flags = [
            f"--listen-client-http-urls=https://127.0.0.{number + 1}:2382",
            f"--peer-cert-file={self.peers}/peer.crt",
            f"--peer-key-file={self.peers}/peer.key",
            f"--peer-trusted-ca-file={self.peers}/ca.crt",
            "--heartbeat-interval=500",
            "--election-timeout=5000",
            *([f"--listen-metrics-urls=http://{HOSTS[number]}:{self.metrics_port}"] if self.metrics_port else []),
        ]
        super().start(number)


def supervisor(source):
    """Promotes every learner. `acknowledged` has one entry for each promotion."""

    def promote(_):
        lines = source.etcdctl("member", "list", check=False).stdout.splitlines()
        learners = [line.split(",")[0] for line in lines if line.endswith("true")]
        return any(not source.etcdctl("member", "promote", learner, check=False).returncode for learner in learners)

    return Writer(promote)


@pytest.mark.variant
def test_k3s_source_moves_beside_its_supervisor(elsewhere, tmp_path, version):
    with K3s(tmp_path, version, HOSTS, elsewhere) as source, attached(source) as (server, api, instance), supervisor(source) as promoter:
        flags = recipe("k3s", tmp_path)
        assert "is healthy" in cetcd(server, "migrate", "start", "prod", *flags[:-2], code=3)
        with moved(source, server, instance, flags):
            assert roles(api, instance, "hosted") == ["pending", "voter", "voter"] and len(promoter.acknowledged) <= 2
            assert "cannot be counted" in cetcd(server, "migrate", "finish", "prod", code=3)


@pytest.mark.variant
@pytest.mark.parametrize("port", [2381, 9379])
def test_metrics_of_k3s_are_found_or_given(elsewhere, tmp_path, version, port):
    with K3s(tmp_path, version, HOSTS[:1], elsewhere, port) as source, attached(source) as (server, _, _):
        given = [] if port == 2381 else [f"--metrics-urls=http://{HOSTS[0]}:{port}/metrics"]
        cetcd(server, "migrate", "start", "prod", *recipe("k3s", tmp_path)[:-2], *given, "--size=1")
        assert len(source.state()[1]) == 1 and "cannot be counted" not in cetcd(server, "migrate", "status", "prod")


@pytest.mark.variant
def test_learner_promoted_into_a_tie_leaves_until_the_finish(elsewhere, tmp_path, version):
    with Source(tmp_path, version, HOSTS[:1], prefix=elsewhere) as source, attached(source) as (server, api, instance):
        source.etcdctl("put", "key", "value")
        printed = output_of(server, "migrate", "start", "prod", *peer_flags(source), "--size=1")
        with supervisor(source) as promoter:
            until("the member has left", lambda: roles(api, instance, "hosted") == ["pending"])
            until("the migration is ready", lambda: migration(api, instance)["State"] == "ready")
            assert len(source.state()[1]) == len(promoter.acknowledged) == 1
            cetcd(server, "migrate", "finish", "prod")
        assert "value" in cetcd(server, "ctl", "prod", "--", "get", "key") and "kubeadm join" in printed


@pytest.mark.variant
def test_source_with_auto_tls_moves_through_plain_peer_urls(elsewhere, tmp_path, version):
    source = Source(tmp_path, version, HOSTS[:2], prefix=elsewhere, tls=False, flags=["--peer-auto-tls"])
    source.peer_urls = [f"https://{host}:2380" for host in HOSTS[:2]]
    with source:
        for number, host in enumerate(HOSTS[:2]):
            source.kill(number)
            source.flags = ["--peer-auto-tls", f"--listen-peer-urls=https://{host}:2380,http://{host}:2390"]
            source.start(number)
            until("the source serves", lambda: not source.etcdctl("put", "key", "value", check=False).returncode, 60)
            (member,) = (line.split(",")[0] for line in source.state()[1] if host in line)
            source.etcdctl("member", "update", member, f"--peer-urls=http://{host}:2390")
        with attached(source) as (server, _, _):
            cetcd(server, "migrate", "start", "prod", *PLAIN, "--size=1")
            cetcd(server, "migrate", "finish", "prod")
            assert "value" in cetcd(server, "ctl", "prod", "--", "get", "key")


@pytest.mark.variant
def test_source_on_all_addresses_of_this_host_moves(elsewhere, tmp_path, version):
    flags = ["--listen-client-urls=https://0.0.0.0:2379", "--listen-peer-urls=https://0.0.0.0:2380"]
    with Source(tmp_path, version, ["10.0.0.5"], flags=flags) as source, attached(source) as (server, _, _):
        source.etcdctl("put", "key", "value")
        cetcd(server, "migrate", "start", "prod", *peer_flags(source), "--size=1", "--timeout=60")
        cetcd(server, "migrate", "finish", "prod")
        assert "value" in cetcd(server, "ctl", "prod", "--", "get", "key")


def gateway(source, url, path, body, token=None):
    """Calls etcd's JSON gateway with a certificate that names no user. Returns None if the request is refused."""
    context = ssl.create_default_context(cafile=source.pki.folder / "ca.crt")
    context.verify_flags = ssl.VERIFY_DEFAULT
    context.load_cert_chain(source.pki.folder / "nameless.crt", source.pki.folder / "nameless.key")
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    request = urllib.request.Request(f"{url}/v3/{path}", json.dumps(body).encode(), {"Authorization": token} if token else {})
    try:
        with opener.open(request, timeout=20) as response:
            return json.load(response)
    except urllib.error.HTTPError as refusal:
        refusal.close()
        return None


@pytest.mark.variant
@pytest.mark.parametrize("shares_key", [False, True])
def test_jwt_login_registers_no_simple_token(elsewhere, tmp_path, version, shares_key):
    with Source(tmp_path, version, HOSTS[:2], prefix=elsewhere, flags=[jwt_flag(tmp_path / "jwt.pem")]) as source:
        source.pki.issue("nameless", subject="/O=clients")
        source.enable_auth("kube-etcd-healthcheck-client", "unused")
        # Without a password, cetcd logs in with its certificate and never sees a token.
        with attached(source, ETCDCTL_USER=ROOT if shares_key else None) as (server, api, instance):
            start = ["migrate", "start", "prod", *peer_flags(source), *client_ca_flags(source), "--size=1"]
            if shares_key:
                assert "another key" in cetcd(server, *start, f"--jwt-key={source.pki.folder}/peer.key", code=3)
                start.append(f"--jwt-key={tmp_path}/jwt.pem")
            cetcd(server, *start)
            token = gateway(source, source.urls[0], "auth/authenticate", {"name": "root", "password": "password-of-root"})["token"]
            index = int(gateway(source, source.urls[0], "maintenance/status", {}, token)["raftIndex"])
            hosted = described(api, instance)["Endpoint"]
            assert not any(gateway(source, hosted, "kv/range", {"key": "YQ=="}, f".{one}") for one in range(index - 10, index + 1))
            assert bool(gateway(source, hosted, "kv/range", {"key": "YQ=="}, token)) == shares_key
