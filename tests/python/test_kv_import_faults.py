"""Imports, undos and exports that meet a restore, a killed service, or the end of their own command."""

import base64
import contextlib
import hashlib
import json
import signal
import socket
import socketserver
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.callers import call
from support.command import cetcd, environment_of, output_of
from support.etcd import Client
from support.members import made
from support.server import BINARY, DEFAULT_ARCHIVE, NO_RATE_LIMIT, Server
from support.undo import suggested
from support.waiting import until

ROUTES = {"api": [], "direct": ["--address", "private"]}
EARLY_UNDO, FINAL_UNDO = "If this is interrupted, undo it with", "To undo the import, run"

pytestmark = pytest.mark.variant


class Shop:
    """One instance, and the commands for it."""

    def __init__(self, server, version, directory):
        self.server, self.directory = server, directory
        self.id, described, self.files = made(server, version, directory, 1, name="shop")
        self.url = described["Endpoint"]

    def call(self, action, **parameters):
        return call(self.server, self.server.credentials(), action, InstanceId=self.id, **parameters)

    def client(self):
        client = Client(self.url, self.files)
        until("the instance serves", client.answers)
        return client

    def keys(self, prefix):
        with self.client() as client:
            return client.prefix(prefix)

    def importing(self, prefix, count, value, *words):
        source = self.directory / "keys.json"
        source.write_text(json.dumps({f"{value[:3]}/{number:06}": value for number in range(count)}))
        return ["kv", "import", "shop", str(source), "--prefix", prefix, "--show", "0", *words]

    @contextlib.contextmanager
    def running(self, arguments, **environment):
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen([BINARY, *arguments], text=True, env=environment_of(self.server, **environment), **pipes) as process:
            try:
                yield process
            finally:
                process.kill()

    def await_key(self, key):
        with self.client() as client:
            while client.get(key) is None:
                pass

    def back_up(self):
        """Returns a function that restores the present keys in place."""
        name = f"at-{len(cetcd(self.server, 'snapshot', 'list', 'shop').splitlines())}"
        cetcd(self.server, "snapshot", "create", "shop", name)
        return lambda: cetcd(self.server, "snapshot", "restore", "shop", name, "--replace")


@pytest.fixture(scope="module")
def shop(version, tmp_path_factory):
    with Server(NO_RATE_LIMIT) as server:
        yield Shop(server.start(), version, tmp_path_factory.mktemp("shop"))


@pytest.fixture(scope="module")
def archived(version, tmp_path_factory):
    with Server(NO_RATE_LIMIT | DEFAULT_ARCHIVE) as server:
        yield Shop(server.start(), version, tmp_path_factory.mktemp("archived"))


@contextlib.contextmanager
def held(shop, arguments, *markers):
    """Runs a command until it sends a request with all `markers`. Yields a function that resumes it and returns its result."""
    arrived, released = threading.Event(), threading.Event()

    def copy(source, target, is_gate):
        request = b""
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                request = data if data.startswith(b"POST ") else request + data
                if is_gate and all(marker in request for marker in markers):
                    arrived.set()
                    released.wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    class Forwarder(socketserver.BaseRequestHandler):
        def handle(self):
            # The service would close a connection that stays idle, so each is opened for its first request.
            self.request.recv(1, socket.MSG_PEEK)
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", shop.server.port)) as service:
                threading.Thread(target=copy, args=(self.request, service, True), daemon=True).start()
                copy(service, self.request, False)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Forwarder) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        environment = shop.server.credentials() | {"CETCD_ENDPOINT": f"http://127.0.0.1:{proxy.server_address[1]}"}
        try:
            with shop.running(arguments, **environment) as process:

                def resume():
                    released.set()
                    said = process.communicate(timeout=120)[1]
                    return process.returncode, said

                until("the request is held", lambda: arrived.is_set() or process.poll() is not None)
                assert arrived.is_set(), process.communicate()
                yield resume
        finally:
            released.set()
            proxy.shutdown()


@pytest.mark.parametrize("request_of", [(b"DeleteEtcdKey", b'"ImportId":'), (b"DescribeEtcdKeys", b'"Lasting":true')], ids=["prune", "end"])
def test_import_fails_if_a_restore_follows_its_writes(shop, request_of):
    prefix = f"/restored-{request_of[0].decode()}/"
    cetcd(shop.server, *shop.importing(prefix, 100, "old"))
    before, restore = shop.keys(prefix), shop.back_up()

    with held(shop, shop.importing(prefix, 1000, "new", "--prune"), *request_of) as resume:
        restore()
        code, said = resume()
    assert (code, shop.keys(prefix)) == (1, before), said
    assert "may be lost" in said and FINAL_UNDO not in said
    assert "no record" in cetcd(shop.server, *suggested(said, EARLY_UNDO), code=4)


def test_direct_import_fails_if_it_spans_a_restore(shop):
    restore = shop.back_up()
    with shop.running(shop.importing("/direct/", 20_000, "new", *ROUTES["direct"])) as process:
        shop.await_key("/direct/new/000000")
        process.send_signal(signal.SIGSTOP)
        restore()
        process.send_signal(signal.SIGCONT)
        said = process.communicate(timeout=120)[1]
    assert process.returncode == 1 and "may be lost" in said and FINAL_UNDO not in said, said


def test_import_is_confirmed_by_a_restarted_service(shop):
    with held(shop, shop.importing("/restarted/", 10, "new"), b"DescribeEtcdKeys", b'"Lasting":true') as resume:
        shop.server.kill()
        shop.server.start()
        code, said = resume()
    assert code == 0, said


def test_import_continues_after_a_task_that_keeps_the_history(shop):
    with held(shop, shop.importing("/waited/", 1000, "new"), b"SetEtcdKey", b'"ImportId":') as resume:
        cetcd(shop.server, "restart", "shop", "--no-wait")
        code, said = resume()
    assert (code, len(shop.keys("/waited/"))) == (0, 1000), said


def test_undo_fails_if_it_spans_a_restore(shop):
    command = suggested(output_of(shop.server, *shop.importing("/half/", 1500, "new")), FINAL_UNDO)
    before, restore = shop.keys("/half/"), shop.back_up()
    with held(shop, command, b"UndoEtcdKeys", b'"After":"') as resume:
        restore()
        code, said = resume()
    assert (code, shop.keys("/half/")) == (1, before), said
    assert "may be lost" in said and "To continue" not in said


def test_export_fails_if_its_pages_span_a_restore(shop):
    cetcd(shop.server, *shop.importing("/paged/", 150, "v" * 60_000))
    restore = shop.back_up()
    arguments = ["kv", "export", "shop", "/paged/", "--dir", str(shop.directory / "paged")]
    with held(shop, arguments, b"DescribeEtcdKeys", b'"BasedOn":{') as resume:
        restore()
        code, said = resume()
    assert code == 1 and "was replaced" in said, said


def test_request_based_on_a_replaced_history_is_refused(shop):
    def send(action, basis, **parameters):
        return shop.call(action, BasedOn=basis, **parameters).code

    restore = shop.back_up()
    page = shop.call("DescribeEtcdKeys").response
    basis = {"Branch": page["Branch"], "Revision": page["Revision"]}
    requests = {
        "DescribeEtcdKeys": {},
        "SetEtcdKey": {"Key": "L2E=", "Content": "", "ModRevision": 0},
        "DeleteEtcdKey": {"Key": "L2E=", "AsPrefix": True, "Unconditional": True},
        "RecordEtcdKeyImport": {"ImportId": 7},
    }

    def codes(basis):
        return {send(action, basis, **parameters) for action, parameters in requests.items()}

    assert codes(basis) == {None}
    assert codes(basis | {"Revision": page["Revision"] + 100}) == {"FailedOperation"}
    restore()
    assert codes(basis) == {"FailedOperation"}


@pytest.mark.parametrize("instance", ["shop", "archived"])
def test_undo_after_a_killed_service_leaves_only_foreign_keys(request, instance):
    shop = request.getfixturevalue(instance)

    def write(prefix, stop):
        with shop.client() as client:
            written = {}
            while not written or not stop.is_set():
                written[key := f"{prefix}other/{len(written)}"] = "own"
                client.put(key, "own", timeout=30)
            return written

    for attempt in range(2):
        prefix, stop = f"/killed-{attempt}/", threading.Event()
        with ThreadPoolExecutor(1) as pool, shop.running(shop.importing(prefix, 20_000, "new")) as process:
            writer = pool.submit(write, prefix, stop)
            try:
                shop.await_key(f"{prefix}new/{attempt * 4000:06}")
                shop.server.kill()
                said = process.communicate(timeout=120)[1]
            finally:
                stop.set()
        shop.server.start()
        assert process.returncode != 0, said

        for _ in range(2):
            cetcd(shop.server, *suggested(said, FINAL_UNDO))
            assert shop.keys(prefix).keys() == writer.result().keys()


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("stop", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "suspended"])
def test_first_undo_reverts_a_command_that_does_not_end(shop, route, stop):
    prefix = f"/{route}-{stop.name}/"
    with shop.running(shop.importing(prefix, 30_000, "new", *ROUTES[route])) as process:
        shop.await_key(f"{prefix}new/000000")
        process.send_signal(stop)
        command = suggested(next(line for line in process.stderr if EARLY_UNDO in line), EARLY_UNDO)
        cetcd(shop.server, *command)
        assert shop.keys(prefix) == {}

        process.send_signal(signal.SIGCONT)
        said = process.stderr.read()
        assert process.wait() != 0, said
    if stop == signal.SIGSTOP:
        assert "being undone" in said
        cetcd(shop.server, *suggested(said, FINAL_UNDO))
    assert shop.keys(prefix) == {}


@pytest.mark.parametrize("instance", ["shop", "archived"])
def test_unconfirmed_transaction_is_told_from_a_similar_foreign_write(request, instance):
    shop = request.getfixturevalue(instance)

    def digest(key, value):
        return hashlib.sha256(len(value).to_bytes(8) + key.encode()).hexdigest()[:16] + hashlib.sha256(value.encode()).hexdigest()[:4]

    sending = [digest(f"/lost/{name}", "new") for name in ("made", "foreign", "dropped")]
    change = shop.call("RecordEtcdKeyImport", ImportId=8, Sending=sending).response["ChangeId"]
    assert "no key" in cetcd(shop.server, "undo", "shop", "--change", change, code=4)
    with shop.client() as client:
        client.put("/lost/foreign", "own")
        client.put("/lost/made", "new")
        revision = client.put("/later", "1")
    if instance == "archived":
        cetcd(shop.server, "ctl", "shop", "--", "compaction", str(revision))
        until("the archive has the writes", lambda: "/later" in cetcd(shop.server, "history", "shop", "/later"))

    cetcd(shop.server, "undo", "shop", "--change", change)
    assert shop.keys("/lost/") == {"/lost/foreign": "own"}


@pytest.mark.parametrize("route", ROUTES)
def test_previews_change_nothing_and_are_audited_as_dry_runs(shop, route):
    def state():
        revision = shop.call("DescribeEtcdKeys").response["Revision"]
        return revision, cetcd(shop.server, "audit", "list", "--changes", "--limit", "5", "-o", "json")

    prefix = f"/previewed-{route}/"
    command = suggested(output_of(shop.server, *shop.importing(prefix, 3, "old")), FINAL_UNDO)
    before = state()
    assert base64.b64encode(f"{prefix}old/000000".encode()).decode() in json.dumps(before)

    arguments = shop.importing(prefix, 3, "new", "--prune", "--dry-run", *ROUTES[route])
    cetcd(shop.server, *arguments)
    cetcd(shop.server, *arguments, "--exit-code", code=6)
    cetcd(shop.server, *command, "--dry-run")
    assert state() == before
